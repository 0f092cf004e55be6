"""Compares steps of the search with their replay in a fresh process, and names the state that has escaped."""

from __future__ import annotations

import importlib
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from checker.errors import USER_ERRORS, UsageError
from checker.model.caveats import Remedy, untried
from checker.model.environment import is_environment
from checker.model.forward import FORWARD
from checker.model.late_threads import REQUESTS
from checker.model.support.own_code import top_level
from checker.model.system import ActorId, Local
from checker.objects.audit import fresh
from checker.objects.audit.differences import differences, likely_cause, readable, text_of_event
from checker.objects.ground.choices import NodeEvent, without_options
from checker.objects.ground.libraries import CARRIERS
from checker.objects.memory.paths import contents, is_compared, text_or_digest
from checker.objects.steps.runner import History, ObjectRunner, Reaction
from checker.objects.world.boundary import LIBRARY_HOOKS
from checker.objects.world.guard import BlockingCallError
from checker.objects.world.node import Node

Observation = dict[str, str]  # the texts of a node's values, by path
_OUTCOME: Final = "the step"
_LIBRARIES: Final = CARRIERS | {"asyncio", "fastapi"}  # the schemas of its routes name each model by its address


class Judge:
    """The fresh process of one runner. It must be made before the runner's first step."""

    def __init__(self, runner: ObjectRunner) -> None:
        self._runner = runner
        self._process = fresh.start(partial(_answer, runner), partial(_prepare, runner), runner.driver.program.key)
        self.gaps: set[str] = set() if hasattr(os, "fork") else {fresh.NO_FORK_GAP}
        self._deaths: dict[ActorId, BlockingCallError | None] = {}  # why the object of a node cannot be made

    def try_to_make(self, actor: ActorId) -> None:
        """Raise BlockingCallError if making the object of *actor* would crash or hang the process."""
        if actor not in self._deaths:
            self._deaths[actor] = None
            try:
                self._ask(actor, (), may_wait=False)
            except BlockingCallError as error:
                self._deaths[actor] = error
        if (death := self._deaths[actor]) is not None:
            raise type(death)(str(death))

    def replay(self, history: History, event: NodeEvent) -> Observation | None:
        """Return the result of a new step in a fresh process, or None if the step is not in the sample.

        Raise BlockingCallError if it does not end there.
        """
        if self._process is None:
            return None
        bare = without_options(event)
        if isinstance(bare, Local) and is_environment(bare.kind):  # it runs no code, and each duration is a new kind
            return None
        actor = None if FORWARD.is_on else history.actor  # there, all actors are replicas that run the same code
        kind: Any = bare.kind if isinstance(bare, Local) else type(bare)
        if not self._process.is_due((actor, kind)):
            return None
        return self._ask(history.actor, (*history.events, event), may_wait=True)

    def compare(self, before: History, event: NodeEvent, there: Observation, result: Any) -> str | None:
        """Return a reason if *result*, of the same step in the search, differs from the observation *there*."""
        runner = self._runner
        if isinstance(result, tuple):
            here = runner.read_node(result[0], partial(_observe, runner, reaction=result[1]), is_pure=True)
        else:
            here = _observe_failure(result)
        if here == there:
            return None
        # A child that waits has not ended its node. And if it has continued, a `__repr__` may have changed the node.
        try:
            there = self._ask(before.actor, (*before.events, event), may_wait=False) or there
        except BlockingCallError as error:
            there = _observe_failure(error)
        if here == there:
            return None
        if _OUTCOME in here or _OUTCOME in there:
            here, there = ({_OUTCOME: one.get(_OUTCOME, "succeeds")} for one in (here, there))
        return (
            f"{before.actor} handles {text_of_event(event)} differently when a fresh process takes only this node's "
            f"events: {differences(here, there)}; likely cause: {likely_cause(runner, before, event)}"
        )

    def _ask(self, actor: ActorId, events: tuple[NodeEvent, ...], *, may_wait: bool) -> Observation | None:
        driver = self._runner.driver
        if self._process is None or self._process.is_superseded:
            return None
        if actor in driver.program.servers:  # A server compares its own answers.
            return None
        # A waiting child gets each event alone. Only one pickle of all keeps the objects that they share.
        request = actor, vars(driver.addresses), () if may_wait else events
        needs = driver.control.imported, driver.threaded, driver.new_process is not None
        try:
            answer = self._process.ask(request, needs, events if may_wait else None)
        except fresh.NoAnswer as error:
            self.gaps.add(untried(f"some steps were not replayed in a fresh process, because {error}", Remedy.CODE))
            return None
        if isinstance(answer, BlockingCallError):
            raise answer
        observation: Observation = answer
        return observation


def _observe(runner: ObjectRunner, node: Node, reaction: Reaction | None) -> Observation:
    """Return the contents of the node's object and files, and what it has sent."""
    if reaction is None:
        return _observe_failure(None)
    thing = node.memory.object
    found = contents([thing], ignore=runner.ignore, opens=_is_observed, text_of=text_or_digest)
    found = {type(thing).__name__ + path.removeprefix("list[0]"): text for path, text in found.items()}
    for name, value in (("files", node.memory.files), ("", readable(reaction))):
        texts = contents(value, text_of=text_or_digest)
        found |= {name + path.removeprefix("dict"): text for path, text in texts.items()}
    return found


def _is_observed(kind: type) -> bool:
    return is_compared(kind) and top_level(kind.__module__) not in _LIBRARIES


def _observe_failure(error: BaseException | None) -> Observation:
    return {_OUTCOME: "is impossible" if error is None else f"raises {type(error).__name__}"}


def _prepare(runner: ObjectRunner, needs: Any) -> None:
    """Load the libraries and runtimes that steps have needed. This runs in the fresh process, once for all children."""
    libraries, threaded, has_programs = needs
    runner.driver.use_threads(threaded)
    if has_programs:
        runner.driver.use_programs()
    for library in libraries:
        importlib.import_module(library)
    with suppress(UsageError):  # the step will refuse that library
        LIBRARY_HOOKS.run()


def _answer(
    runner: ObjectRunner,
    request: Any,
    further: Sequence[NodeEvent] = (),
    reply: Callable[[Any], list[NodeEvent]] | None = None,
) -> Any:
    """Return the observation of a node after its events. This runs in the fresh process."""
    actor, addresses, events = request
    vars(runner.driver.addresses).update(addresses)
    runner.driver.handles_sigterm = True  # Only the search knows all nodes, and can request that event.
    try:
        return runner.replay(actor, [*events, *further], partial(_observe, runner), reply)
    except BlockingCallError as error:
        # The search must take the step itself, because a request for threads ends with this process.
        return _observe_failure(error) if runner.driver.program.key in REQUESTS else error
    except USER_ERRORS as error:
        return _observe_failure(error)
