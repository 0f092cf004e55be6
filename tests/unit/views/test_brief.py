"""The brief table: folded steps, the faults of a hang, and decoded pickles."""

import pickle
import zlib
from types import SimpleNamespace

import pytest

from checker.model.description import describe, differences
from checker.model.pickled import describe_pickled
from checker.objects.ground.clock import Instant
from checker.traces.hangs import hang_lines, idle_ranges
from checker.traces.trace import FAULTS_END, ActorLog, FieldChange, SentMessage, StepKind, Trace, TraceStep, Violation
from checker.views import render_text
from checker.views.plain_words import plain_change, plain_events, plain_fold, plain_outcomes

from .samples import two_leaders


def local(name, *texts):
    sent = tuple(SentMessage(number, "a", "b", text) for number, text in enumerate(texts, 1))
    return TraceStep(StepKind.LOCAL, name, "a", sent=sent)


def test_a_hang_folds_no_fault_operator_event_or_step_of_its_loop():
    idle, drop = [local("heartbeat")] * 3, TraceStep(StepKind.DROP, "drop", message=1)
    steps = local("ask", "Ping n=1", "Ack"), *idle, drop, local("compact"), *idle, *idle
    trace = Trace("", ("a", "b"), {}, steps, Violation("recovers", "stuck", 12), {FAULTS_END: "1"}, loop=9)

    assert idle_ranges(trace) == [range(2, 5), range(7, 10)]
    assert hang_lines(trace) == [
        "Faults: drop Ping a -> b (step 5)",
        "Messages that the network lost: Ack a -> b (sent in step 1)",
    ]


def test_connections_are_folded_unless_they_change_a_field():
    quiet = (TraceStep(StepKind.DELIVER, "deliver", "b", number) for number in (1, 2))
    reset = TraceStep(StepKind.DELIVER, "deliver", "b", 3, changes=(FieldChange("b", "owner", "a", "None"),))
    steps = local("ask", "connect to port 80", "end", "reset"), *quiet, reset

    assert render_text(Trace("", ("a", "b"), {}, steps, described=False), brief=True).splitlines()[-2:] == [
        " ▸  steps 2 to 3: connections open or close",
        " 4  reset a -> b  owner: a -> None",
    ]


@pytest.mark.parametrize("brief", [False, True])
def test_a_narrow_table_loses_no_word(brief):
    narrow, wide = (render_text(two_leaders(), width=width, brief=brief) for width in (80, None))

    assert narrow.split() == wide.split()
    assert max(map(len, narrow.splitlines())) <= 80 < max(map(len, wide.splitlines()))


@pytest.mark.parametrize("protocol", [2, 5])
@pytest.mark.parametrize("pack", [bytes, zlib.compress])
def test_pickles_are_decoded_after_their_lengths(protocol, pack):
    bodies = [pack(pickle.dumps(value, protocol)) for value in ({"type": "put", "key": b"x"}, SimpleNamespace(term=3))]

    data = b"".join(len(body).to_bytes(4, "big") + body for body in bodies)

    assert describe_pickled(data) == "put key=b'x' + SimpleNamespace term=3"
    assert describe_pickled(data[:20]) is None


def test_decoding_calls_nothing_that_a_pickle_names(capsys):
    class Loud:
        def __reduce__(self):
            return print, ("hello",)

    assert (describe_pickled(pickle.dumps(Loud())), capsys.readouterr().out) == ("print args=(hello)", "")


def test_lost_messages_are_counted_also_between_healthy_nodes_and_if_they_are_sent_again():
    sent = [SentMessage(number, "a", target, "Ping") for number, target in enumerate("bcc", 1)]
    first, again = (TraceStep(StepKind.LOCAL, "tick", "a", sent=tuple(part)) for part in (sent[:2], sent[2:]))
    steps = first, again, TraceStep(StepKind.DELIVER, "deliver", "c", 2)
    trace = Trace("", ("a", "b", "c"), {}, steps, Violation("recovers", "stuck", 3), {FAULTS_END: "1", "waiting": "b"})

    assert hang_lines(trace) == ["Messages that the network lost: Ping a -> b (sent in step 1); and 1 more"]


def test_a_long_recovery_shows_one_step_of_each_kind():
    steps = local("compact"), *(local(f"transfer to s{number}") for number in range(30))
    trace = Trace("", ("a", "b"), {}, steps, Violation("recovers", "stuck", 31), {FAULTS_END: "0"})

    assert idle_ranges(trace) == [range(2, 31)]


def test_a_long_path_stays_whole():
    path = "folder/" * 20

    assert path in render_text(Trace("", ("a",), {}, (), about={"scenario": path}), width=80)


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        ("(<asyncio.locks.Ev… object [unset, waiters:1]>)", "()", "(…<Event not set, 1 waiting>) -> ()"),
        ("<asyncio.locks.Lock object [locked]>", "[set]", "<locked> -> [set]"),
        ("<TimerHandle when=6.5 ring()>", "<TimerHandle when=7.0 ring()>", "<timer ring()> rescheduled"),
    ],
)
def test_objects_of_asyncio_have_short_texts(before, after, text):
    assert plain_change(FieldChange("a", "x", before, after)) == f"x: {text}"


def changes_between(before, after):
    return [plain_change(FieldChange("a", *parts)) for parts in differences(describe(before), describe(after))]


def test_a_long_value_loses_its_innermost_collections_first():
    after = {"x": [("a ) b", [*range(50)]), 7]}

    assert changes_between({"x": []}, after) == ["x: [] -> [('a ) b', […]), 7]"]


def test_a_long_value_keeps_the_part_that_differs():
    (text,) = changes_between({"x": [[*range(50)]]}, {"x": [[*range(50), "new"]]})

    assert text.endswith("49, new]]")


def test_a_moment_names_its_clock_and_a_string_stays_as_it_is(monkeypatch):
    monkeypatch.setattr(Instant, "now", 9e8)
    monkeypatch.setattr(Instant, "monotonic_now", 6e8)
    after = {"x": Instant(9e8 + 3), "y": Instant(6e8 - 1), "z": "now+3 s"}

    assert changes_between(dict.fromkeys("xyz", 0), after) == [
        "x: 0 -> 3 s from now on the wall clock",
        "y: 0 -> 1 s ago on the monotonic clock",
        "z: 0 -> 'now+3 s'",
    ]


def test_an_outcome_is_set_apart_from_its_reason():
    assert plain_outcomes("at no node (a: unknown no lease)") == "at no node (a: outcome unknown, reason: no lease)"
    assert plain_outcomes("reply a -> c1 failed (request 1)") == "reply a -> c1 failed (request 1)"


@pytest.mark.parametrize(
    ("event", "text"),
    [
        ("elapse s1", "clock tick at s1"),
        (
            "loop_turn a (thread 1 in run is held at a.py:3)",
            "a resumes (the thread with id 1 in run is preempted at a.py:3)",
        ),
        (
            "power_failure after write 1 at b",
            "b will lose power after its next file operation (such as write, fsync or rename)",
        ),
    ],
)
def test_an_event_is_spelled_out(event, text):
    assert plain_events(event) == text


def test_a_fold_says_what_it_counts():
    steps = local("tick", "ping"), TraceStep(StepKind.DELIVER, "deliver", "b", 1), local("elapse 5ms")

    text = plain_fold(Trace("", ("a", "b"), {}, steps), range(1, 4))

    assert text == "steps 1 to 3: 1 tick event, 1 message delivered (of type ping), time passes"


@pytest.mark.parametrize(("logs", "is_healed"), [({}, True), ({"a": ActorLog()}, False)])
def test_the_report_of_a_raft_does_not_say_that_a_lasting_fault_has_ended(logs, is_healed):
    stuck = Violation("recovers", "even after message loss has stopped, with b unreachable, no leader is elected", 2)
    trace = Trace("", ("a", "b"), {}, (local("tick"), local("tick")), stuck, {FAULTS_END: "1"}, logs=logs)

    text = render_text(trace, brief=True)

    assert ("must make progress" in text, "no faults" in text) == (True, is_healed)
