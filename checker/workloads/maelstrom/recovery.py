"""The end of a test of an eventually consistent workload: the network heals, time passes, and clients read.

This is the recovery check of a service that has a stated time, no condition, and one probe. It cannot wait as other
services do, because its verdict must be Maelstrom's: messages keep their latency, and no client calls meanwhile.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Any, Final, NoReturn

from checker.model.describing.tracebacks import with_condition
from checker.runs.run import Run
from checker.simulation.guide import Inconclusive, Stuck
from checker.simulation.recovery import Demand, FaultEnding, NotRecovered, Recovery
from checker.workloads.clients import OK, ClientState, outcome_text
from checker.workloads.maelstrom.script import CallStep, FinalStep, ScriptPlayer
from checker.workloads.recovery import CONVERGENCE, history_of

EARLY_READS_MS: Final = (200, 1_000, 2_000)  # the waits before each
PATIENT_EVERY: Final = 4
"""Seeds, with which nobody reads early. An early read saves time, but may repair a node, or precede a late mistake."""
READ_ATTEMPTS: Final = 3
MOST_PER_LINK: Final = 20  # messages in flight for each call, and one more for each millisecond of latency
CIRCLING_SHARE: Final = 1 / 8  # of that limit; a loop of RPCs without a pause keeps fewer in flight
MOST_SHOWN_MOVES: Final = 4_000
"""The final reads come last, and a report folds the idle timers before them. But each move of a trace is replayed with
saved states, and a page draws at most 5,000 steps. So a longer check keeps only its beginning, and says so."""
SHOWN_OF_MANY, SHOWN_OF_STORM = 100, 30
QUIESCENCE: Final = "quiescence"


class FinalReads(Recovery):
    """The recovery check of a `MaelstromTest`."""

    def __init__(self, run: Run, ending: FaultEnding) -> None:
        super().__init__(run, ending)
        self._player = ScriptPlayer(run, ending.seed)
        self._first, self._known_problems = len(run.moves), len(history_of(run).problems)

    def end_faults(self) -> None:
        """Also record the check as a step of the script."""
        self._run.record_act(0, FinalStep(self._ending.seed))
        super().end_faults()
        for node in self._run.rules.nodes:
            self._player.resume(node)

    def restart(self, node: int) -> None:
        """Do nothing, since no node crashes."""

    def conditions(self) -> Iterable[Demand]:
        """Return none."""
        return ()

    def probes(self) -> Iterable[Demand]:
        """Return the demand that the final reads are right."""
        return () if self._ending.skipped else (self._converge,)

    def _converge(self) -> None:
        if self._ending.seed % PATIENT_EVERY and self._converges_early():
            return
        quiet_ms = self._player.test.recovery_time_ms
        assert quiet_ms is not None, "every test states it"
        self._wait(quiet_ms)
        reads = self._read_all()
        if (problem := self._problem_with(reads)) is not None:
            self._fail(problem[0], f"after {quiet_ms // 1000} s without faults or requests, {problem[1]}")
        if all(read.outcome != OK for read in reads.values()):
            raise Inconclusive

    def _fail(self, demand: str, text: str) -> NoReturn:
        first, last = self._first, len(self._run.moves)
        shown = last if last - first <= MOST_SHOWN_MOVES else first + SHOWN_OF_MANY
        if demand == QUIESCENCE:
            shown = min(last, first + SHOWN_OF_STORM)
        text += "" if shown == last else f" (the trace omits the last {last - shown:,} events)"
        reason = with_condition(text, f"waits for {demand}")
        raise NotRecovered(lambda: Stuck(demand, reason, (first, shown), is_endless=False))

    def _wait(self, duration_ms: int) -> None:
        """Let time pass. Fail if messages multiply, since no final read would then get its turn."""
        test, calls = self._player.test, self._player.call_count
        most = (MOST_PER_LINK + test.latency_ms) * len(test.servers) ** 2 * (calls + 1)
        if self._player.advance(duration_ms, partial(self._is_storm, most)):
            where = "are in flight" if len(self._run.flight) > most else "timeouts are pending"
            self._fail(QUIESCENCE, f"messages multiply without faults or requests: over {most:,} {where}")

    def _is_storm(self, most: int) -> bool:
        """Count timeouts too, once messages circle. RPCs that wait for each other pile up faster than messages."""
        player, count = self._player, len(self._run.flight)
        return count > most or (
            player.has_endless_chain and count > CIRCLING_SHARE * most and player.timer_count > most
        )

    def _converges_early(self) -> bool:
        for wait_ms in EARLY_READS_MS:
            self._wait(wait_ms)
            reads = self._read_all()
            if any(read.outcome != OK for read in reads.values()):
                return False
            if self._problem_with(reads) is None:
                return True
        return False

    def _read_all(self) -> dict[str, ClientState]:
        """Return the state of a client after its read, for each node."""
        player, reads = self._player, {}
        for index, node in enumerate(map(str, player.test.servers)):
            client = player.clients[index % len(player.clients)]
            for _ in range(1 if player.test.demands_availability else READ_ATTEMPTS):
                player.call(CallStep(client, ("read",), node))
                player.await_call(client)
                reads[node] = player.state_of(client)
                if reads[node].outcome == OK:
                    break
        return reads

    def _problem_with(self, reads: dict[str, ClientState]) -> tuple[str, str] | None:
        """Return the unmet demand and the reason. A node may reply with an error, but must not hang."""
        test, history = self._player.test, history_of(self._run)
        assert test.keeper is not None, "it has a workload"
        calls: list[Any] = test.keeper.calls(history)
        if problems := history.problems[self._known_problems :]:  # a repeated check has muted the property
            return "results", str(problems[0])
        has_write = any(call.operation[0] != "read" for call in calls)
        for node, read in reads.items():
            if read.outcome != OK and (test.demands_availability or (has_write and read.result == "timeout")):
                return "read", f"the final read at {node} ends with `{outcome_text(read.outcome, read.result)}`"
        results = {node: read.result for node, read in reads.items() if read.outcome == OK}
        reason = test.workload.disagreement(calls, results)
        return None if reason is None else (CONVERGENCE, reason)
