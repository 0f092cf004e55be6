"""The ways in which a Raft may depart from the paper on purpose. An adapter declares them with `habits=[...]`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from attrs import frozen


@frozen
class Habit:
    """A departure from the paper.

    usual: the word with which a scenario requires the usual behaviour, if one does. Such a scenario is skipped.
    unchecked: the properties and rules that do not hold for such a Raft.
    """

    text: str
    usual: str = ""
    unchecked: tuple[str, ...] = ()

    def __str__(self) -> str:
        return self.text + f"; not checked: {', '.join(self.unchecked)}" * bool(self.unchecked)


# These deviations need no declaration, so the rules and the conformance suite must accept them:
# * A leader omits the no-op, batches entries, delays them until a heartbeat, or rejects commands for a while.
# * A server ignores a request instead of rejecting it, or handles messages at its next tick.
# * A server calls its peers one after the other, retries RPCs, forwards reads, or starts with a handshake.
# * A voter ignores candidates after its start or until its timer expires, or repeats a vote without comparing logs.
# * A candidate waits for all its RPCs before it counts votes or answers. If one write stores its term and its vote, it
#   may send RequestVote before that write.
HABITS: Final[Mapping[str, Habit]] = {
    "leads_after_restart": Habit("a leader stays leader after a restart", "follower_after_restart"),
    "own_commit_quorum": Habit(
        "fewer servers than a majority can commit",
        "majority_commits",
        ("commit_on_majority", "informed_commit", "final_commit"),
    ),
    "remembers_matches": Habit("a follower may commit what an earlier request of its leader has matched"),
    "several_votes": Habit(
        "a server may vote for several candidates in a term",
        "one_vote_per_term",
        (
            "election_safety",
            "one_vote_per_term",
            "log_matching",
            "one_vote",
            "truncation",
            "promises_kept",
            "final_commit",
        ),
    ),
    "no_single_server": Habit("a cluster has two voters or more", "single_server"),
    "no_return": Habit("a server that was removed never joins again", "newcomers"),
    "calls": Habit("RPC semantics: each request gets at most one response", "repeated_responses"),
    "unguarded_commands": Habit("only a leader gets the event `command`", "guarded_commands"),
}
