"""A run is a list of plain moves, which another run can apply."""

import pickle
from contextlib import closing

import pytest

from checker import Deliver
from checker.raft.features import PASS_TIME
from checker.runs.moves import CUT, DELIVER, HEAL, LOCAL, Move
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from examples import small_raft
from tests.unit.checker.ledgers import Ledger


def run_with_payments(count, network="unordered"):
    run = Run.of(Ledger(), network=network)
    for _ in range(count):
        run.fire(0, "pay")
    return run


def test_a_message_on_a_cut_link_waits_until_the_link_is_healed():
    run = run_with_payments(1)
    run.set_link(0, 1, is_cut=True)
    assert not run.deliver(run.sent[0])

    run.heal()

    assert run.deliver(run.sent[0])
    assert [move.verb for move in run.moves] == [LOCAL, CUT, HEAL, DELIVER]
    assert len(run.actions()) == 2


@pytest.mark.parametrize(("network", "is_overtaken"), [("unordered", True), ("fifo", False), ("tcp", False)])
def test_a_held_message_blocks_only_a_queue(network, is_overtaken):
    run = run_with_payments(2, network)

    run.set_hold(run.sent[0], is_held=True)

    assert [run.deliver_in_turn(packet) for packet in run.sent] == [False, is_overtaken]


def test_a_held_event_happens_after_its_release():
    run = run_with_payments(0)
    run.set_hold((0, "pay"), is_held=True)
    assert not run.fire(0, "pay")

    run.heal()

    assert run.fire(0, "pay")


def test_tcp_drops_no_single_message():
    run = run_with_payments(1, "tcp")

    assert not run.drop(run.sent[0])


@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_pickled_moves_give_the_same_run(network):
    run, again = run_with_payments(3, network), run_with_payments(0, network)
    first, second, third = run.sent
    assert all([run.drop(first), run.deliver(second), run.deliver(second), run.set_hold(third, is_held=True)])
    run.set_link(1, 0, is_cut=True)

    assert all(repeat_move(again, move) for move in pickle.loads(pickle.dumps(run.moves)))

    assert (again.moves, again.states, again.cut, {*again.held}) == (run.moves, [3, 2], {(1, 0)}, {again.sent[2]})


def test_a_move_with_the_message_of_a_program_is_hashable():
    assert len({Move(DELIVER, 0, 1, Deliver("a", {"seat": seat}), 1) for seat in (1, 1, 2)}) == 2


@pytest.mark.parametrize("live", [True, False])
def test_passing_time_is_a_move(live):
    run = Run.of(small_raft.raft, live=live)
    with closing(run.nodes):
        assert run.fire(1, PASS_TIME)

        assert run.states[1].ticks == small_raft.ELECTION_TICKS - 1
