"""The indexed history and the cached timers agree with their slow twins."""

from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from checker.runs.clock import NodeTimers
from checker.runs.run import Run
from checker.workloads.clients import FAILED, OK, UNKNOWN, CallOutcome, OperationRequest
from checker.workloads.history import CallHistory, HistoryKeeper
from checker.workloads.maelstrom import MaelstromTest
from checker.workloads.maelstrom.history import IndexedHistory, IndexedKeeper
from checker.workloads.maelstrom.script import BeginStep, CachedTimers, CallStep, PartitionStep, ScriptPlayer, WaitStep
from checker.workloads.maelstrom.workloads import WORKLOADS

EXAMPLE = Path(__file__).parents[5] / "examples" / "maelstrom_broadcast.py"


@pytest.mark.parametrize("workload", ["echo", "unique-ids"])
def test_the_indexed_history_rejects_the_same_results(workload):
    keeper, random = HistoryKeeper(WORKLOADS[workload]()), Random(0)
    slow, fast, waiting, verdicts = CallHistory(), IndexedHistory(), [], set()

    for number in range(300):
        if waiting and random.random() < 0.5:
            request = waiting.pop(random.randrange(len(waiting)))
            value = f'"Please echo {random.choice([request.id, random.randrange(number)])}"'
            seen = CallOutcome(request, random.choice([OK, OK, FAILED, UNKNOWN]), value, value)
        else:
            seen = OperationRequest("c1", number, ("echo", number) if workload == "echo" else ("generate",))
            waiting.append(seen)
        expected, move = keeper.advance(slow, seen), IndexedKeeper(keeper).advance(fast, seen)
        slow, fast = expected.state, move.state
        verdicts.add(move.broken is None)
        assert move.broken == expected.broken

    assert verdicts == {True, False}


def test_cached_timers_give_the_same_moves():
    test = MaelstromTest(EXAMPLE, "broadcast", node_count=2, partitions=True)
    call = CallStep(2, test.workload.templates[0], "n0")

    def moves_with(timers):
        run = Run.of(test)
        with closing(run.nodes):
            player = ScriptPlayer(run, 1, timers(run, ["timer"]))
            for step in (BeginStep(1), PartitionStep((((0,), (1,)),)), call, WaitStep(2_500), call, WaitStep(900)):
                player.play(step)
        return run.moves

    moves = moves_with(CachedTimers)

    assert moves == moves_with(NodeTimers)
    assert sum(move.kind == "timer" for move in moves) == 6
