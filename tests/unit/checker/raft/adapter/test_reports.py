"""The report of an adapted Raft has what helps with its result, and nothing else."""

import pickle
import random
import threading
from types import SimpleNamespace

import msgpack
import pytest
from attrs import evolve

from checker import AdapterError, Bounds, Deliver, ObjectSystem, RaftAdapter, Unbounded, check
from checker.model.step_runner import HandlerError
from checker.objects.world.network.packets import Segment
from checker.objects.world.randomness import FIXED_GAP
from checker.runs.run import Run
from checker.search.wording import main_warnings, warnings
from checker.traces.quotes import blamed_step
from checker.traces.signature import FIGURE_2
from checker.traces.trace import (
    ActorLog,
    Departure,
    FieldChange,
    ResultDifference,
    SentMessage,
    StepKind,
    Trace,
    TraceStep,
    Violation,
)
from checker.views import render_text
from examples import small_raft
from examples.small_raft import Server, cluster, server
from scenarios.runner import run_file
from tests.unit.checker.raft.adapter import slow_rafts


class NeverCommitsAsFollower(Server):
    def __init__(self, *given):
        super().__init__(*given)
        self.patience = random.random()

    def on_append(self, sender, index, log_term, entries, commit):
        super().on_append(sender, index, log_term, entries, 0)


class HasAThread(Server):
    def __init__(self, *given):
        super().__init__(*given)
        threading.Thread(target=threading.Event().wait, daemon=True).start()


def adapt(program):
    return RaftAdapter(lambda names: cluster(names, program), server=server, servers=3)


@pytest.fixture(scope="module")
def stuck():
    return check(adapt(NeverCommitsAsFollower), strategy=Unbounded(runs=20))


def test_a_hang_quotes_the_last_step_of_the_stuck_server(stuck):
    trace = stuck.violations[0].trace
    name = trace.about["waiting"]
    last = max(number for number, step in enumerate(trace.steps, 1) if step.actor == name and step.message)

    heading, _, rest = render_text(trace, brief=True).partition(f"{name} handled its last message and stayed stuck:\n")

    assert heading.endswith(f"In step {last}, ")
    assert 'in on_append: self.tell(sender, "append_reply"' in rest.partition("columns")[0]


def test_a_failure_does_not_warn_of_random_numbers(stuck):
    assert "random numbers" in stuck.not_explored and "random numbers" not in str(stuck)


def test_a_pass_says_why_a_property_was_not_checked():
    report = check(adapt(Server), bounds=Bounds({"timeouts": 1}))

    assert "linearizable (cannot fail without reply=, or `applied`" in " ".join(str(report).split())


def test_a_pass_without_reply_begins_with_the_unchecked_answers():
    report = check(adapt(Server), bounds=Bounds({"timeouts": 1}))

    assert "answers to clients were not checked" in " ".join(" ".join(str(report).splitlines()[1:3]).split())
    assert str(report).count("answers to clients") == 1


@pytest.mark.parametrize("reply", [dict, None])
def test_a_pass_has_no_such_line_if_the_servers_output_their_answers(reply):
    def make(name, node):
        return slow_rafts.Server(name, ("s1", "s2", "s3"), node)

    events = {"tick": slow_rafts.Server.tick, "command": slow_rafts.Server.propose}
    system = ObjectSystem(("s1", "s2", "s3"), make, slow_rafts.Server.receive, events=events)

    report = check(RaftAdapter(system, server=small_raft.server, reply=reply), bounds=Bounds({"timeouts": 1}))

    assert report.verdict == "pass" and "answers to clients" not in str(report)


def test_a_call_that_reports_a_success_before_the_commit_fails_with_reply():
    def submit(server, number):
        server.propose(number)
        return server.role == "leader" or None

    def system(names):
        events = {"tick": Server.tick, "command": submit}
        return ObjectSystem(names, lambda name, node: Server(name, names, node.send), Server.receive, events=events)

    def verdict(**arguments):
        raft = RaftAdapter(system, server=small_raft.server, **arguments)
        return check(raft, bounds=Bounds({"timeouts": 1, "commands": 1}), network="fifo").verdict

    assert (verdict(), verdict(reply=lambda _number, result: result is True)) == ("pass", "fail")


def refusing_raft():
    def system(names):
        events = {"tick": Server.tick, "command": lambda server, number: server.propose(number) or "timed out"}
        return ObjectSystem(names, lambda name, node: Server(name, names, node.send), Server.receive, events=events)

    return RaftAdapter(system, server=small_raft.server, reply=lambda _, result: result is True, trial=False)


def test_a_call_that_has_returned_a_failure_is_not_called_pending(tmp_path):
    path = tmp_path / "write.scenario"
    path.write_text(f"scenario: w\nsystem: {__name__}:refusing_raft\n\nelect s1\nclient c1 write to s1 as x => ok\n")

    (result,) = run_file(path).instances

    assert "x is not confirmed after 10 s" in result.report() and "pending" not in result.report()
    assert sum("the client's call returns a failure" in step.marks for step in result.trace.steps) == 1


def test_the_event_timer_of_the_simulator_is_left_out_without_a_warning():
    raft = adapt(HasAThread)

    [feature] = [one for one in raft.features_to_report(Bounds({}), ()) if one.name == "event timer"]

    assert isinstance(raft.system, ObjectSystem)
    assert not feature.is_expected and feature.title == "sleeps and timeouts"


def test_a_headline_decodes_a_pickled_message():
    message = Segment("data", 0, True, b"  42" + pickle.dumps({"type": "vote", "term": 7}))

    assert HandlerError.of("s1", Deliver("s2", message), KeyError()).endswith("on vote term=7 from s2")


@pytest.mark.parametrize("wrap", [bytes, lambda data: Segment("data", 0, True, data)])
def test_a_headline_decodes_msgpack(wrap):
    message = wrap(msgpack.packb({"type": "vote", "term": 7}))

    assert HandlerError.of("s1", Deliver("s2", message), KeyError()).endswith("on vote term=7 from s2")


def test_a_trace_decodes_msgpack():
    events = {"ask": lambda node: node.send("a", msgpack.packb({"type": "vote", "term": 7}))}
    system = ObjectSystem(["a"], lambda _name, node: SimpleNamespace(send=node.send), lambda *_: 1 / 0, events=events)

    text = render_text(check(system, bounds=Bounds({"ask": 1})).violations[0].trace)

    assert "term=7" in text and "\\x" not in text


def test_an_exception_of_server_comes_with_the_steps_of_that_server():
    def read(s):
        return server(s) if s.term < 4 else s.missing

    raft = RaftAdapter(cluster, server=read, servers=3)
    run = Run.of(raft)

    with pytest.raises(AdapterError) as caught:
        for _ in range(4):
            run.fire(1, "timeout")

    assert str(caught.value).split()[-5:] == ["s2:", *["timeout"] * 4]


class DrawsInEachStep(NeverCommitsAsFollower):
    def tick(self):
        random.random()
        super().tick()


def test_a_pass_warns_once_of_random_numbers():
    report = check(adapt(DrawsInEachStep), bounds=Bounds({"timeouts": 1}))

    shown = main_warnings(warnings(report))

    assert report.not_explored.count("random numbers") == 2
    assert [text for text in shown if "random numbers" in text] == [FIXED_GAP]


def test_a_brief_table_names_the_segments_of_a_connection():
    sent = SentMessage(1, "s1", "s3", "Other end", is_connection_event=True)
    steps = TraceStep(StepKind.LOCAL, "timeout", "s1", sent=(sent,)), TraceStep(StepKind.DELIVER, "deliver", "s3", 1)
    trace = Trace("", ("s1", "s3"), {}, steps, logs={"s1": ActorLog((), 0)})

    assert "TCP s1 -> s3 end of stream" in render_text(trace, brief=True)
    assert "deliver Other s1 -> s3 end" in render_text(trace)


def breaking(rule, actor="s1"):
    departure = Departure(FIGURE_2, (ResultDifference(rule, f"broke {rule}", ""),))
    return TraceStep(StepKind.LOCAL, "timeout", actor, departure=departure)


def leads(actor, term):
    return TraceStep(StepKind.LOCAL, "timeout", actor, after={actor: {"role": "leader", "term": term}})


CHANGE = evolve(leads("s1", "1"), changes=(FieldChange("s1", "config", "[s1]", "[s2]"),))


@pytest.mark.parametrize(
    ("violated", "steps", "blamed"),
    [
        ("commit_on_majority", [breaking("one_vote"), leads("s1", "1"), leads("s2", "2")], 3),
        ("commit_on_majority", [breaking("one_vote"), breaking("leader_commit"), leads("s1", "1")], 2),
        ("commit_on_majority", [breaking("one_vote"), leads("s1", "1"), leads("s2", "1")], 1),
        ("election_safety", [breaking("election_restriction"), breaking("one_vote"), leads("s1", "1")], 2),
        ("election_safety", [breaking("leader_commit"), CHANGE, leads("s2", "1")], 1),
        ("own_property", [breaking("one_vote"), leads("s1", "1")], 1),
    ],
)
def test_a_safety_failure_leads_with_the_first_rule_that_can_have_caused_it(violated, steps, blamed):
    trace = Trace("", ("s1", "s2"), {}, tuple(steps), Violation(violated, "", len(steps)))

    opening, _, end = render_text(trace, brief=True).partition("initial state")

    assert blamed_step(trace) == blamed
    assert ("In step 1" in opening, "In step 1" in end) == (blamed == 1, blamed > 1)
