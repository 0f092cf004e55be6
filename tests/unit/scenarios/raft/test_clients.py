"""Clients: outcomes, redirects, lost connections, and whether what they saw has an order."""

from __future__ import annotations

import random
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker.linearizability import short
from checker.linearizability.calls import ClientCall, history_until
from checker.traces.trace import Violation
from raftframe.checked_app import ApplicationError
from scenarios.language.loader import load
from scenarios.raft.clients import problem_in
from scenarios.raft.cluster import request_event
from scenarios.runner import run_file
from scenarios.runner.counterexamples.counterexample import CounterexampleFile
from scenarios.runner.failure_report import report_lines
from scenarios.runner.setting_up import dialect_of
from tests.differential.plain_linearizability import explain
from tests.unit.scenarios.runner.support import fails, passes

STEADY = "servers: 3\noptions: noop=off\n"


def test_a_command_is_only_handed_over() -> None:
    """Without an outcome the command is pending until something moves."""
    passes(
        "elect s1\nclient c1 credit 10 as op1\nexpect op1 is pending and s1.last == 1\nawait op1 => ok 10",
        header=STEADY,
    )


def test_an_outcome_is_waited_for_and_compared() -> None:
    """`=>` runs the fair scheduler, and fails as a check, so that the run goes on."""
    passes("elect s1\nclient c1 credit 10 => ok 10\nclient c2 debit 3 => ok 7\nclient c1 query => ok 7", header=STEADY)
    result = fails(
        "elect s1\nclient c1 credit 10 => ok 11\nexpect s1.balance == 10", "expect", "is ok, with the result: 10"
    )
    assert len(result.failures) == 1
    assert "∞" not in "".join(report_lines(result.failures, result.trace))


def test_refusals() -> None:
    """The bank refuses what is not there; refused is a way to fail."""
    passes("elect s1\nclient c1 debit 3 as op1 => refused\nexpect op1 is failed and op1 is refused")


def test_redirects() -> None:
    """A redirect is followed, unless the server was chosen to hear what it says."""
    passes("elect s1\nsettle\nclient c1 credit 1 to s2 as op1 => any\nexpect op1 is redirected and s1.balance == 0")
    passes("elect s1\nsettle\nclient c1 credit 1 to s2 => redirected")
    passes("elect s1\nsettle\nclient c1 credit 1 via s2 => ok 1\nclient c1 credit 1 via s3 => ok 2")
    passes("client c1 credit 1 => ok 1\nexpect one leader")
    fails("elect s1\nsettle\nclient c1 credit 1 to s2", "action", "s2 takes no command")


def test_connections_are_lost() -> None:
    """A crash, a lost office and a cut link leave the outcome unknown."""
    passes("elect s1\nclient c1 credit 1 as op1\ncrash s1\nexpect op1 is unknown\nawait op1")
    passes(
        "elect s1\nclient c1 credit 1 as op1\nisolate s1\nelect s2\nheal\nsettle\nheartbeat s2\nsettle\n"
        "expect op1 is unknown"
    )
    passes("elect s1\ncut c1 | s1\nclient c1 credit 1 to s1 as op1\nexpect op1 is unknown and s1.balance == 0")


def test_nonsense_is_an_error() -> None:
    """Commands that the application cannot read, and names that are taken, end the run."""
    fails("elect s1\nclient c1 credit 0 to s1", "action", "more than zero")
    fails("elect s1\nclient c1 credit 1 as a\nclient c1 credit 1 as a", "action", "the name a is taken")


def test_other_applications() -> None:
    """Any application runs by its dotted path; without one, operations are recorded."""
    app = "servers: 3\napp: raftframe.api.app:RecordingApp\n"
    passes("elect s1\nclient c1 write 7 => ok 1\nexpect s1.last == 2", header=app)
    fails("expect no leader", "setup", "there is no module nowhere", header="servers: 3\napp: nowhere.app:App\n")
    fails("expect no leader", "setup", "has no Bankk", header="servers: 3\napp: bank_app.app:Bankk\n")


def test_a_stale_answer_is_not_linearizable() -> None:
    """A balance that was changed behind the clients' backs cannot be explained; it is found at the end of the run."""
    steps = "elect s1\nclient c1 credit 5 => ok 5\nset s1.balance = 90\nclient c1 query => ok 90"

    fails(steps, "applied_states_match", "have different states: 90 and 5")
    steps = f"ignore invariant applied_states_match\n{steps}"
    fails(steps, "linearizable", "no order explains")
    passes(f"ignore invariant linearizable\n{steps}")


class Tally:
    """Adds numbers to a list in place, and answers with the sum. It raises *error* above the sum 7."""

    def __init__(self, error=OverflowError, wrap=int):
        self.error, self.wrap = error, wrap

    def initial_state(self):
        return []

    def apply(self, state, operation):
        state.append(operation)
        if sum(state) > 7:
            raise self.error("too much")
        return SimpleNamespace(state=state, answer=self.wrap(sum(state)))


def random_history(generator, wrap):
    """Return calls whose answers mostly follow the order of their beginnings."""
    times, total, calls = generator.sample(range(30), 10), 0, []
    for number, (called, returned) in enumerate(sorted(map(sorted, zip(times[::2], times[1::2], strict=True)))):
        operation, is_known = generator.randint(0, 2), generator.random() < 0.7
        total += operation if is_known or generator.random() < 0.5 else 0
        answer = wrap(total + (generator.random() < 0.15))
        calls.append(ClientCall(f"c{number}", operation, called, returned if is_known else None, answer))
    return calls


@pytest.mark.parametrize(
    ("longest", "wrap"), [(500, int), (0, int), (500, lambda total: [total])], ids=["short", "compiled", "mutable"]
)
def test_the_first_unexplained_return_is_that_of_the_plain_search(longest, wrap, monkeypatch):
    monkeypatch.setattr(short, "LONGEST", longest)
    generator, verdicts = random.Random(7), set()

    def add(total, operation):
        return (total, "no answer") if total + operation > 7 else (total + operation, wrap(total + operation))

    for _ in range(100):
        calls = random_history(generator, wrap)
        returns = sorted((call for call in calls if call.returned is not None), key=lambda call: call.returned)
        first = next((call for call in returns if explain(history_until(calls, call.returned), 0, add) is None), None)

        problem = problem_in(calls, Tally(wrap=wrap))

        assert (problem and problem.split("`")[1]) == (first and str(first)), calls
        verdicts.add(problem is None)
    assert verdicts == {True, False}


def test_a_stale_read_is_named_with_the_returns_before_it():
    history = [ClientCall("c1", 5, 0, 1, answer=5), ClientCall("c2", 0, 2, 3, answer=0)]

    assert problem_in(history, Tally()) == "no order explains `c2: 0 => 0` after c1: 5 => 5"


def test_a_breach_of_the_applications_contract_is_no_violation_of_linearizability():
    with pytest.raises(ApplicationError):
        problem_in([ClientCall("c1", 9, 0, 1, answer=9)], Tally(ApplicationError))


def test_a_saved_run_sends_a_request_that_its_server_does_not_take(tmp_path: Path) -> None:
    requests = [request_event("c1", "write", name, 0) for name in ("s2", "s1")]
    events = (*passes("elect s1\nsettle").replayable_events, *requests)
    setup = dialect_of(load(text="scenario: a\n\nsettle").instances[0])
    saved = CounterexampleFile(setup=setup, events=events, violation=Violation("election_safety", "it", 1))
    (path := tmp_path / "a.scenario").write_text(str(saved))

    lines = [line.partition("#")[0].strip() for line in str(saved).splitlines() if "client" in line]

    assert lines == ["client c1 write to s2 => any", "client c1 write to s1"]
    assert [event.serial for event in run_file(path).instances[0].replayable_events if event.verb == "client"] == [2]
