"""Validates a drafted adapter, and corrects the guesses that validation refutes."""

from __future__ import annotations

from typing import Final

from checker.errors import CheckerError
from checker.model.editions import LATEST
from checker.model.system import Bounds
from checker.raft.adapter.trial import TrialCheck, TrialError
from checker.raft.drafting.guesses import Guess
from checker.raft.drafting.source import AdapterSource
from checker.raft.drafting.values import literal
from checker.raft.view import APPEND, APPENDED

DOUBTFUL_COMMAND: Final = (
    "the guessed command may be internal, since a follower does not refuse it: write the hint command(s, number)"
)
_REFUTED_FIELDS: Final = {
    TrialCheck.MATCH_INDEX: (APPENDED, "index", "its index is not the match index"),
    TrialCheck.PREVIOUS_INDEX: (APPEND, "index", "its index is not that of the entry before the new ones"),
    TrialCheck.COMMIT_FIELD: (APPEND, "commit", "its commit is not the leader's commit index"),
}


def validate(source: AdapterSource) -> str:
    """Complete the options of *source*. Return why its adapter does not work, or an empty string."""
    source.options["edition"] = Guess(literal(LATEST), "")
    problem = _problem_of(source)
    for check, field in _REFUTED_FIELDS.items():
        if _has_failed(problem, check) and source.messages.hint is None:
            source.messages.ignore(*field)
            problem = _problem_of(source)
    if problem and not _has_failed(problem, TrialCheck.PERSISTENCE) and "has_timer_work" in source.options:
        del source.options["has_timer_work"]
        problem = _problem_of(source)
    if _has_failed(problem, TrialCheck.PERSISTENCE):
        source.options["opt_out"] = Guess('["power_failures"]', "the servers do not fsync")
        problem = _problem_of(source)
        if _has_failed(problem, TrialCheck.PERSISTENCE):
            del source.options["opt_out"]
    if problem and source.doubts_command:
        return f"{DOUBTFUL_COMMAND}. With that guess:\n{problem}"
    if isinstance(problem, TrialError):
        hint = "if all guesses are right, the Raft has a bug: write the hint adapter_options = dict(trial=False)"
        source.options["trial"] = Guess(None, hint)
    return str(problem or "")


def _has_failed(problem: CheckerError | None, check: TrialCheck) -> bool:
    return isinstance(problem, TrialError) and problem.check is check


def _problem_of(source: AdapterSource) -> CheckerError | None:
    try:
        adapter = source.adapter()
        adapter.validate_network(adapter.network, Bounds({}))  # as each scenario and search does
    except CheckerError as error:
        return error
    return None
