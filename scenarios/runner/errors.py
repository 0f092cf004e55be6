"""The errors of a run, other than failed checks."""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from checker.errors import CheckerError, UsageError
from checker.model.step_runner import describe_error, place_in_user_code


class RunnerError(Exception):
    """Root of the runner's errors."""


class SetupError(RunnerError, UsageError):
    """The header names an application, a state map or an option that does not exist."""

    key = ""  # of the header line that is wrong
    _problem = ""

    @classmethod
    def about(cls, key: str, problem: str) -> SetupError:
        """Return the error of the header line *key*. Its text is like `app: there is no module rules`."""
        error = cls(f"{key}: {problem}" if key else problem)
        error.key, error._problem = key, problem
        return error

    @property
    def problem(self) -> str:
        """The text without the key."""
        return self._problem or str(self)


class ActionError(RunnerError):
    """A statement cannot be executed. The run ends, because its state is no longer the one that the author expects."""


class NotReached(ActionError):
    """The system has not come to the state that a line needs. `known-bug:` accepts only this kind of error."""


class NothingToActOn(NotReached):
    """A verb found nothing to act on. `try` accepts only this error."""


class Unresolved(NothingToActOn):
    """A selector or field has no meaning now, such as a role that no server has."""


class OpenChoice(ActionError):
    """An event has several outcomes, and its line selects none."""


class NeedsRun(ActionError):
    """A condition reads more than the servers, which are all that a search has."""


class Undecided(ActionError):
    """The check of a whole run reached its limit."""


def explanation_of(error: BaseException) -> str:
    """Return a sentence about *error*: who raised it (the user's code or raftframe), its text, and its place."""
    is_about_an_application = type(error).__name__ == "ApplicationError"  # its module belongs to a dialect
    if isinstance(error, CheckerError | RunnerError) or is_about_an_application:
        return str(error)
    if place_in_user_code(error):
        return f"your code raised {describe_error(error)}"
    frames = traceback.extract_tb(error.__traceback__)
    place = f" ({Path(frames[-1].filename).name}:{frames[-1].lineno})" if frames else ""
    return f"raftframe raised {describe_error(error)}{place}: this is not your mistake, please report it"


@contextmanager
def as_action_error() -> Iterator[None]:
    """Report a UsageError of the checker as an error of the current statement."""
    try:
        yield
    except UsageError as error:
        raise ActionError(str(error)) from error
