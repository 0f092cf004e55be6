"""Checks an application while it runs. Scenarios and searches wrap every application in a `CheckedApp`.

All servers must reach equal states, so `apply` may depend only on its arguments. The wrapper therefore makes each call
twice: on a fresh copy that has never been called, as in a restarted server, and on the application itself. If the copy
keeps data on `self`, it is called once more with the same arguments. If any results differ, `ApplicationError` is
raised.

The call on the same copy finds most such data at the first `apply` of a run. The application itself has been called in
all runs of a search, so a difference that only it shows may be missing when one run is replayed.

This finds data kept on `self`, clocks, random numbers, and results that depend on the order of a set. Both calls get
copies of the state, so that neither can change what the other sees.
"""

from __future__ import annotations

import copy
from typing import Any, Final

from raftframe.api.app import AppAPI, Applied, SupportsChunkedState, SupportsReadOnlyOperations
from raftframe.values import copy_of, key_of, text_of

WHAT_TO_DO: Final = "keep all data in the state, and do not depend on clocks, random numbers or set order"


class ApplicationError(Exception):
    """An application breaks the contract of `AppAPI`. The message names the method, and says what to write instead."""


class CheckedApp:
    """Implements `AppAPI` and `SupportsReadOnlyOperations` by calling *app* and checking the results."""

    def __init__(self, app: AppAPI) -> None:
        self.app = app
        try:
            self._unused = copy.deepcopy(app)  # no pickle: the module may be gone when it is to be copied again
        except Exception:  # copying raises what it likes; then the application itself makes the second call, too
            self._unused = app
        self._reader = app if isinstance(app, SupportsReadOnlyOperations) else None  # asking a protocol is slow
        self._has_nothing = type(app).__new__ is object.__new__ and app.__getstate__() is None

    def __getattr__(self, name: str) -> Any:  # Any: what the application has beside the methods of the API
        """Return other attributes of the application, which a user's own rules may call."""
        if name == "app" or name.startswith("_"):  # pickle asks for them before there is an application
            raise AttributeError(name)
        return getattr(self.app, name)

    def initial_state(self) -> object:
        """Return the application's initial state. Raises ApplicationError if it differs between two calls."""
        state, again = copy_of(self._another().initial_state()), self._another().initial_state()
        if key_of(state) != key_of(again):
            raise ApplicationError(
                f"{self._named('initial_state')} returns {text_of(state)}, and then {text_of(again)}: {WHAT_TO_DO}"
            )
        return state

    def problem_with(self, operation: Any) -> str | None:
        """Return the application's result. Raises ApplicationError if it is neither None nor a sentence."""
        problem: object = self.app.problem_with(operation)
        if problem is None or (isinstance(problem, str) and problem):
            return problem
        raise ApplicationError(f"{self._named('problem_with')} returns {problem!r:.100}; return None or a sentence")

    def apply(self, state: Any, operation: Any) -> Applied:
        """Return the application's result. Raises ApplicationError if another call with equal arguments gives another
        result.
        """
        copied = self._another()
        applied = self._applied(copied, state, operation)
        callees = (self.app,) if copied.__getstate__() is None else (copied, self.app)
        for callee in callees:
            again = self._applied(callee, state, operation)
            if applied != again:
                results = " and ".join(
                    f"{text_of(each.state)} with the answer {text_of(each.answer)}" for each in (applied, again)
                )
                raise ApplicationError(
                    f"{self._named('apply')} gives two results for {text_of(operation)} on the state {text_of(state)}:"
                    f" {results}; {WHAT_TO_DO}"
                )
        return applied

    def _applied(self, app: AppAPI, state: object, operation: object) -> Applied:
        """Call *app* with a copy of *state*, and return a copy of the result."""
        given = copy_of(state)
        applied: Any = app.apply(given, operation)
        if not isinstance(applied, Applied):
            raise ApplicationError(
                f"{self._named('apply')} returns {text_of(applied):.100}; write `return Applied(state, answer)`"
            )
        if self.only_reads(operation) and not key_of(state) == key_of(given) == key_of(applied.state):
            raise ApplicationError(
                f"{self._named('apply')} changes the state {text_of(state)} on {text_of(operation)}, although "
                "only_reads calls it read-only"
            )
        kept: Applied = copy_of(applied)
        return kept

    def only_reads(self, operation: Any) -> bool:
        """Return the application's result, or False if it does not have this method."""
        return self._reader is not None and self._reader.only_reads(operation)

    def _another(self) -> AppAPI:
        """Return the application as it was before the first call."""
        if self._has_nothing:
            return object.__new__(type(self.app))  # most have nothing: what deepcopy would do, at a tenth of the time
        return self._unused if self._unused is self.app else copy.deepcopy(self._unused)

    def _named(self, method: str) -> str:
        """Return the method's name and place, such as `Dice.apply (dice.py:12)`."""
        code = getattr(getattr(self.app, method), "__code__", None)
        place = f" ({code.co_filename.rpartition('/')[2]}:{code.co_firstlineno})" if code is not None else ""
        return f"{type(self.app).__name__}.{method}{place}"


class CheckedInParts(CheckedApp):
    """A `CheckedApp` for an application that implements `SupportsChunkedState`."""

    def parts_of(self, state: Any) -> tuple[object, ...]:
        """Call the application."""
        parts: tuple[object, ...] = self.app.parts_of(state)  # type: ignore[attr-defined]  # see `checked`
        return parts

    def joined(self, parts: tuple[Any, ...]) -> object:
        """Call the application."""
        state: object = self.app.joined(parts)  # type: ignore[attr-defined]  # see `checked`
        return state


def checked(app: AppAPI) -> CheckedApp:
    """Wrap *app*. The result implements `SupportsChunkedState` if *app* does."""
    return CheckedInParts(app) if isinstance(app, SupportsChunkedState) else CheckedApp(app)


def own_app(app: AppAPI) -> AppAPI:
    """Return the user's application, without the wrapper that `checked` adds."""
    return app.app if isinstance(app, CheckedApp) else app
