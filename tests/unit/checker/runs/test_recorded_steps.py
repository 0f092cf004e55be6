"""A scenario looks ahead, selects an outcome, and records it in its run."""

import pytest

from checker import Invariant, Local
from checker.runs.moves import COPY, SET
from checker.runs.nodes import SavedNodes
from checker.runs.replaying import repeat_move
from checker.runs.rules import RunRules
from checker.runs.run import Run
from scenarios import ScenarioSession
from tests.unit.checker.ledgers import Ledger

PAY = Local("pay")


def new_run(*properties):
    return Run.on(SavedNodes(Ledger(), {"a": 0, "b": 0}), RunRules(Ledger()), properties)


def pay(run):
    return run.record(0, PAY, run.peek(0, PAY)[0].step, run.rules.kinds["pay"])


def at_most(limit, name):
    return Invariant(name, lambda states, _: "too many" if states["a"] > limit else None)


def test_peek_changes_nothing_and_its_step_is_not_taken_twice():
    run = new_run()

    (outcome,) = run.peek(0, PAY)

    assert (outcome.step.state, run.states, run.moves, len(run.flight)) == (1, [0, 0], [], 0)
    assert run.fire(0, "pay")
    assert run.nodes.computed == 1


def test_record_returns_every_violation_of_its_step():
    run = new_run(at_most(0, "first"), at_most(0, "second"), at_most(1, "third"))

    assert [violation.property for violation in pay(run).violations] == ["first", "second"]


def test_a_violation_that_was_only_peeked_at_is_reported_when_it_happens():
    run = new_run(at_most(0, "none"))
    run.begin()

    assert run.peek_violations(0, PAY, run.peek(0, PAY)[0].step) == pay(run).violations != ()


def test_the_step_of_another_actor_checks_a_state_that_was_set():
    run = new_run(at_most(1, "one"))
    (packet,) = pay(run).sent
    run.set_state(0, 2)

    assert run.record(1, packet.event, run.peek(1, packet.event)[0].step, packet).violations


def test_a_fork_shares_no_collection():
    run = new_run()
    (packet,) = pay(run).sent

    other = run.fork()
    assert all([other.deliver(packet), other.fire(0, "pay"), other.set_link(0, 1, is_cut=True)])

    assert (other.states, other.used["payments"]) == ([2, 1], 2)
    assert (run.states, run.used["payments"], [*run.flight], run.cut, len(run.moves)) == ([1, 0], 1, [packet], set(), 1)


def test_a_message_is_free_after_the_last_of_its_holds():
    run = new_run()
    (packet,) = pay(run).sent
    for name in "first", "second":
        run.set_hold(packet, is_held=True, name=name)

    run.set_hold(packet, is_held=False, name="first")
    assert not run.deliver(packet)
    run.set_hold(packet, is_held=False, name="second")
    assert run.deliver(packet)


@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_the_moves_of_a_scenario_repeat_it_in_another_run(network, tmp_path):
    lines = "pay a\npay a\nduplicate any a -> b\ndeliver any a -> b\nsettle\npay a\nisolate a\nhold any a -> b\n"
    path = tmp_path / "ledger.scenario"
    path.write_text(f"scenario: x\nsystem: tests.unit.checker.ledgers:Ledger\nnetwork: {network}\n\n{lines}")
    session = ScenarioSession.open(path)
    assert not any(session.step(lines.count("\n")))
    run = session.cluster.run
    run.set_state(0, 7)
    again = Run.on(run.nodes, run.rules)

    assert all(repeat_move(again, move) for move in run.moves)
    assert {COPY, SET} <= {move.verb for move in again.moves}
    assert (again.states, again.cut, len(again.flight), len(again.held)) == ([7, 3], {(0, 1), (1, 0)}, 1, 1)
