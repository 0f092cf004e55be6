"""Validates a drafted adapter, and corrects the guesses that validation refutes."""

from __future__ import annotations

from typing import Final

from checker.errors import CheckerError
from checker.model.editions import LATEST
from checker.model.system import Bounds
from checker.raft.drafting.guesses import Guess
from checker.raft.drafting.source import AdapterSource
from checker.raft.drafting.values import literal
from checker.raft.view import APPEND, APPENDED

DOUBTFUL_COMMAND: Final = (
    "the guessed command may be internal, since a follower does not refuse it: write the hint command(s, number)"
)
_REFUTED_FIELDS: Final = {  # by a part of the error of validation
    f"of an {APPENDED} is the last index": (APPENDED, "index", "its index is not the match index"),
    "`index` plus `entries`": (APPEND, "index", "its index is not that of the entry before the new ones"),
    "check `commit` in message=": (APPEND, "commit", "its commit is not the leader's commit index"),
}


def validate(source: AdapterSource) -> str:
    """Complete the options of *source*. Return why its adapter does not work, or an empty string."""
    source.options["edition"] = Guess(literal(LATEST), "")
    problem = _problem_of(source)
    for text, field in _REFUTED_FIELDS.items():
        if text in problem and source.messages.hint is None:
            source.messages.ignore(*field)
            problem = _problem_of(source)
    if problem and "in a restart" not in problem and "has_timer_work" in source.options:
        del source.options["has_timer_work"]
        problem = _problem_of(source)
    if "in a restart" in problem:
        source.options["opt_out"] = Guess('["power_failures"]', "the servers do not fsync")
        problem = _problem_of(source)
        if "in a restart" in problem:
            del source.options["opt_out"]
    if problem and source.doubts_command:
        return f"{DOUBTFUL_COMMAND}. With that guess:\n{problem}"
    if "trial=False" in problem:
        hint = "if all guesses are right, the Raft has a bug: write the hint adapter_options = dict(trial=False)"
        source.options["trial"] = Guess(None, hint)
    return problem


def _problem_of(source: AdapterSource) -> str:
    try:
        adapter = source.adapter()
        adapter.validate_network(adapter.network, Bounds({}))  # as each scenario and search does
    except CheckerError as error:
        return str(error)
    return ""
