"""The traits of an adapted Raft, as its validation and its probes have measured them."""

from __future__ import annotations

from collections.abc import Collection

from checker.raft.adapter.system import RaftAdapter
from checker.raft.adapter.tick_lengths import election_ticks, ticks_per_rpc, why_untimed
from checker.raft.adapter.trial import TrialResult, needs_greetings
from checker.raft.features import EXPIRE_QUORUM
from checker.raft.operations.traits import RaftTraits, TickLengths
from checker.raft.view import VOTE_TYPES


class AdapterTraits(RaftTraits):
    """The traits of *raft*. Unless it *measures_settings*, it assumes those of the default settings.

    Nearly each run of a simulation has other settings, and a measurement takes longer than the run.
    """

    def __init__(self, raft: RaftAdapter, *, measures_settings: bool) -> None:
        checks_quorum = "check_quorum" in raft.features or EXPIRE_QUORUM in raft.stepper.events
        super().__init__(raft.reader, raft.probes.background_kinds, checks_quorum=checks_quorum)
        self.has_threads = raft.has_threads
        self._raft, self._measures_settings = raft, measures_settings

    @property
    def _behaviour(self) -> TrialResult:
        return self._raft.probes.behaviour if self._measures_settings else self._raft.probes.trial

    def expiry(self, meaning: str) -> str | None:
        """Return the adapter's event for *meaning*."""
        return self._raft.stepper.expiry(meaning)

    def has_lease(self) -> bool:
        """Check whether the validation has seen a read without messages."""
        return self._behaviour.has_lease

    def sticks(self, *, is_new: bool) -> bool:
        """Check whether the validation has seen such a follower."""
        return self._raft.probes.trial.sticks_after_start if is_new else self._behaviour.sticks

    def asks_in_turn(self) -> bool:
        """Check whether a first candidate does."""
        return self._raft.probes.facts.asks_in_turn

    def has_rpc_timeouts(self) -> bool:
        """Check whether a first leader has such a timer."""
        return self._raft.probes.facts.rpc_timeout_ms > 0

    def greetings(self) -> Collection[str]:
        """Return the types with which servers start, if a probe elects nobody without them."""
        raft = self._raft
        timed, at_start = raft.probes.facts.timed_greetings, raft.probes.trial.greetings - {*VOTE_TYPES}
        is_needed = timed or (at_start and (not self._measures_settings or raft.probes.shows(needs_greetings)))
        return timed | at_start if is_needed else ()

    def tick_lengths(self) -> TickLengths | None:
        """Measure the timeouts."""
        return None if why_untimed(self._raft) else TickLengths(election_ticks(self._raft), ticks_per_rpc(self._raft))
