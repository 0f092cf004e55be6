"""The brief table: folded steps, the faults of a hang, and decoded pickles."""

import asyncio
import pickle
import zlib
from types import SimpleNamespace

import pytest
from attrs import evolve

from checker import Bounds, ObjectSystem, check
from checker.model.describing.description import describe, differences
from checker.model.describing.pickled import describe_pickled
from checker.model.describing.source_lines import SURVIVED_ERROR, LazySource, PythonLine, StepSource
from checker.model.faults.socket_faults import GAVE_UP
from checker.model.faults.write_faults import WRITE_FAILED, FaultMark
from checker.objects.ground.clock import Instant
from checker.traces.hangs import hang_lines, idle_ranges, waiting_lines
from checker.traces.lines import fold_text
from checker.traces.quotes import source_quotes
from checker.traces.trace import FAULTS_END, ActorLog, FieldChange, SentMessage, StepKind, Trace, TraceStep, Violation
from checker.views import render_text
from checker.views.diagram import build_diagram
from checker.views.plain_words import plain_change, plain_event, plain_fields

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


@pytest.mark.parametrize("later", [StepKind.LOCAL, StepKind.RESTART])
def test_a_hang_names_a_dead_thread_unless_its_node_has_restarted(later):
    mark, after = f"{SURVIVED_ERROR}OSError at node.py:7", {"a": {"count": "0"}}
    steps = (
        TraceStep(StepKind.LOCAL, "timer", "a", marks=(mark,), after=after),
        TraceStep(later, "go", "a", after=after),
    )
    trace = Trace("", ("a",), {}, steps, Violation("recovers", "stuck", 2), {FAULTS_END: "1"})

    assert any(mark in line for line in hang_lines(trace)) == (later is StepKind.LOCAL)


class KeepsItsTask:
    async def start(self):
        self.is_done, self.asked = False, asyncio.Event()
        self.worker, self.closer = asyncio.create_task(self.work()), asyncio.create_task(self.close())
        return self

    async def work(self):
        await self.asked.wait()
        raise KeyError

    async def close(self):
        await asyncio.Event().wait()
        await self.worker


def test_a_hang_names_a_dead_task_that_nobody_has_awaited_yet():
    system = ObjectSystem(["a"], lambda *_: KeepsItsTask().start(), events={"ask": lambda node: node.asked.set()})
    trace = check(system, bounds=Bounds({"ask": 1}), goal=lambda nodes: nodes["a"].asked.is_set()).reached.trace

    assert any(f"{SURVIVED_ERROR}KeyError at test_brief.py:" in line for line in hang_lines(trace))


def test_a_hang_names_a_signal_among_its_faults():
    trace = Trace("", ("a",), {}, (local("sigterm"),), Violation("recovers", "stuck", 1), {FAULTS_END: "1"})

    assert hang_lines(trace) == ["Faults: sigterm a (step 1)"]


def test_a_hang_names_an_announced_socket_error_and_the_step_that_gives_up():
    steps = (local("next connect finds no route"), evolve(local("loop_turn"), marks=(GAVE_UP,)))
    trace = Trace("", ("a",), {}, steps, Violation("recovers", "stuck", 2), {FAULTS_END: "1"})

    assert hang_lines(trace) == ["Faults: next connect finds no route at a (step 1); a gives up on a peer (step 2)"]


def test_a_hang_names_the_calls_that_timed_out_before_the_faults_ended():
    steps = (local("deadline"), local("deadline"))
    trace = Trace("", ("a",), {}, steps, Violation("recovers", "stuck", 2), {FAULTS_END: "1"})

    assert hang_lines(trace) == ["Faults: deadline a (step 1)"]


def test_connections_are_folded_unless_they_change_a_field():
    quiet = (TraceStep(StepKind.DELIVER, "deliver", "b", number) for number in (1, 2))
    reset = TraceStep(StepKind.DELIVER, "deliver", "b", 3, changes=(FieldChange("b", "owner", "a", "None"),))
    texts = "connect to port 80", "end", "reset"
    sent = [SentMessage(number, "a", "b", text, is_connection_event=True) for number, text in enumerate(texts, 1)]
    steps = TraceStep(StepKind.LOCAL, "ask", "a", sent=tuple(sent)), *quiet, reset

    assert render_text(Trace("", ("a", "b"), {}, steps, described=False), brief=True).splitlines()[-2:] == [
        " ▸  steps 2 to 3: connections open, close or wait for room",
        " 4  reset a -> b  owner: a -> None",
    ]


def test_a_handshake_and_the_time_that_it_takes_share_one_line():
    sent = [SentMessage(number, "a", "b", "connect", is_connection_event=True) for number in (1, 2)]
    first, second = (TraceStep(StepKind.DELIVER, "deliver", "b", number) for number in (1, 2))
    wait = [TraceStep(StepKind.LOCAL, "elapse 40ms", node) for node in "ab"]
    steps = TraceStep(StepKind.LOCAL, "ask", "a", sent=tuple(sent)), *wait, first, *wait, second, local("ask"), *wait

    assert render_text(Trace("", ("a", "b"), {}, steps, described=False), brief=True).splitlines()[-3:] == [
        "  ▸  steps 2 to 7: 80 ms pass, and connections open, close or wait for room",
        "  8  ask at a",
        "  ▸  steps 9 to 10: 40 ms pass at several nodes",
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
    ("value", "text"),
    [
        (asyncio.Event(), "<Event unset>"),
        ([asyncio.Lock()], "[<Lock unlocked>]"),
        (asyncio.Semaphore(2), "<Semaphore 2>"),
        (asyncio.Queue(), "<Queue []>"),
        (lambda: None, "<function <lambda>>"),
        ("Queue maxsize=0", "'Queue maxsize=0'"),
    ],
)
def test_objects_of_asyncio_have_short_texts(value, text):
    assert changes_between({"x": 0}, {"x": value}) == [f"x: 0 -> {text}"]


def test_a_long_queue_shows_no_entry_that_is_spliced_from_two():
    queue = asyncio.Queue()
    for number in range(4):
        queue.put_nowait({"id": number, "key": "k", "to": f"n{number}"})

    fields = describe({"queue": queue}).fields()

    assert plain_fields(fields) == {"queue": "<Queue [{…}, {…}, {…}, {…}]>"}
    assert fields["queue"].startswith("<Queue maxsize=0"), "the lines of `show` keep their text"


def test_a_long_flat_value_is_shown_in_one_piece():
    (text,) = plain_fields(describe({"x": [*range(500)]}).fields()).values()

    assert str([*range(500)]).startswith(text.removesuffix("…"))


def changes_between(before, after):
    return [str(plain_change(FieldChange("a", *parts))) for parts in differences(describe(before), describe(after))]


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


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("elapse", "clock tick at a"),
        ("elapse 5ms", "5 ms pass at a"),
        ("loop_turn (thread 1 in run is held at a.py:3)", "a resumes (thread 1 in run is held at a.py:3)"),
        ("crash after write 1", "a will crash after its next file operation (such as write, fsync or rename)"),
        ("fail write", "a will get an I/O error at its next file operation (such as write, fsync or rename)"),
        ("timer reset", "timer reset at a"),
        ("do not fail write", "do not fail write at a"),
        ("pick ('crash after write 1')", "pick at a ('crash after write 1')"),
    ],
)
def test_only_our_own_events_are_spelled_out(name, text):
    assert plain_event(local(name), {}) == text


@pytest.mark.parametrize("kind", ["duplicate", "timer", "elapse", "loop_turn", "fail_call", "accept", "end", "reset"])
def test_the_type_of_a_message_changes_nothing_else_in_a_report(kind):
    def report(kind):
        deliveries = (TraceStep(StepKind.DELIVER, "deliver", "b", number) for number in (1, 2))
        return render_text(Trace("", ("a", "b"), {}, (local("ask", kind, kind), *deliveries)), brief=True)

    assert report(kind) == report("ping").replace("ping", kind)


def test_a_lost_message_is_marked_where_it_was_sent():
    steps = local("ask", "Ping", "Ack"), TraceStep(StepKind.DELIVER, "deliver", "b", 1), local("tick")
    trace = Trace("", ("a", "b"), {}, steps, Violation("recovers", "stuck", 3), {FAULTS_END: "2"})

    assert "ask at a  loses Ack a -> b" in render_text(trace, brief=True)
    assert build_diagram(trace).flights[2].endings == (1,)


def test_a_fold_says_what_it_counts():
    steps = local("tick", "ping"), TraceStep(StepKind.DELIVER, "deliver", "b", 1), local("elapse 5ms")

    text = fold_text(Trace("", ("a", "b"), {}, steps), range(1, 4), "")

    assert text == "steps 1 to 3: 1 tick event, 1 message delivered (of type ping)"


@pytest.mark.parametrize(("logs", "is_healed"), [({}, True), ({"a": ActorLog()}, False)])
def test_the_report_of_a_raft_does_not_say_that_a_lasting_fault_has_ended(logs, is_healed):
    stuck = Violation("recovers", "even after message loss has stopped, with b unreachable, no leader is elected", 2)
    trace = Trace("", ("a", "b"), {}, (local("tick"), local("tick")), stuck, {FAULTS_END: "1"}, logs=logs)

    text = render_text(trace, brief=True)

    assert ("must make progress" in text, "no faults" in text) == (True, is_healed)


def test_a_long_hang_shows_only_the_last_steps_of_its_faults():
    trace = Trace(
        "", ("a", "b"), {}, tuple(local(f"go{number}") for number in range(1, 301)), about={FAULTS_END: "300"}
    )

    brief = render_text(trace, brief=True)

    assert "steps 1 to 270: -v and the HTML trace show them" in brief
    assert "go270" not in brief and "go271" in brief
    assert "go270" in render_text(trace)


@pytest.mark.parametrize(("kind", "role", "count"), [("local", "leader", 1), ("crash", "", 0), ("local", "down", 0)])
def test_a_node_that_is_down_waits_nowhere(kind, role, count):
    source = SimpleNamespace(waits=lambda: [PythonLine("node.py", 7, "serve")])
    step = TraceStep(StepKind(kind), "go", "a", after={"a": {"role": role}}, source=source)

    assert len(waiting_lines(Trace("", ("a",), {}, (step,)))) == count


def test_a_hang_shows_how_the_calls_end_that_were_under_way():
    arrivals = [TraceStep(StepKind.DELIVER, "deliver", "b", number) for number in (1, 2, 3)]
    steps = local("ask", "BEGIN", "INSERT", "COMMIT"), *arrivals, *[local("timer")] * 4
    trace = Trace("", ("a", "b"), {}, steps, Violation("recovers", "stuck", 8), {FAULTS_END: "1"}, loop=7)

    assert idle_ranges(trace) == [range(5, 8)]


@pytest.mark.parametrize(("marks", "is_folded"), [((), True), ((GAVE_UP,), False)])
def test_a_failed_connect_is_not_folded(marks, is_folded):
    sent = tuple(SentMessage(number, "a", "b", "connect", is_connection_event=True) for number in (1, 2))
    arrivals = [TraceStep(StepKind.DELIVER, "deliver", "b", one.number, marks=marks) for one in sent]
    trace = Trace("", ("a", "b"), {"a": {}, "b": {}}, (TraceStep(StepKind.LOCAL, "go", "a", sent=sent), *arrivals))

    assert ("connections open" in render_text(trace, brief=True)) == is_folded


@pytest.mark.parametrize(
    ("file", "between", "has_note"),
    [("db-wal", "restart", True), ("db-wal", "local", False), ("log", "restart", False)],
)
def test_a_commit_that_sqlite_revives_after_a_failed_sync_gets_its_remedy(file, between, has_note):
    mark = FaultMark.at(WRITE_FAILED, f"sync of {file}", is_wal_sync=file == "db-wal")
    steps = (
        TraceStep(StepKind.LOCAL, "save", "a", marks=(mark,)),
        TraceStep(StepKind(between), between, "a"),
        TraceStep(StepKind.CRASH, f"crash (loses writes to {file})", "a"),
    )
    trace = Trace("", ("a",), {"a": {}}, steps, Violation("promises_kept", "lost", 3))

    assert ("wal_checkpoint" in render_text(trace, brief=True)) == has_note


def test_many_lost_messages_are_counted_by_their_kind():
    sends = local("ask", *(f"Append n={number}" for number in range(5)), "Chunk n=1")
    steps = sends, TraceStep(StepKind.NETWORK, "disconnect a b", lost=tuple(range(1, 7)))

    text = render_text(Trace("", ("a", "b"), {"a": {}, "b": {}}, steps), brief=True)

    assert "loses 5 Append a -> b, Chunk a -> b n=1\n" in text


@pytest.mark.parametrize(("stuck", "count"), [("a", 0), ("a b", 1), ("", 1)])
def test_a_hang_leaves_out_a_line_at_which_the_healthy_nodes_wait_too(stuck, count):
    source = LazySource(found=StepSource(waits=(PythonLine("node.py", 7, "serve"),)))
    steps = tuple(TraceStep(StepKind.LOCAL, "go", actor, after={actor: {}}, source=source) for actor in "ab")

    assert len(hang_lines(Trace("", ("a", "b"), {}, steps, about={"waiting": stuck}))) == count


def test_a_statement_to_a_real_server_stays_in_one_piece():
    messages = {1: SentMessage(1, "a", "db", "SELECT 1 FROM keys", place="app.py:7")}

    assert plain_event(TraceStep(StepKind.DELIVER, "deliver", "db", 1), messages) == "a -> db: SELECT 1 FROM keys"


def test_an_early_answer_of_a_raft_quotes_its_return(tmp_path):
    (file := tmp_path / "node.py").write_text("log.append(command)\nreturn True\n")
    source = LazySource(found=StepSource(executed=tuple(PythonLine(str(file), number, "put") for number in (1, 2))))
    step = TraceStep(StepKind.LOCAL, "command", "a", outputs=("ok",), own=(None, None), source=source)

    quotes = source_quotes(Trace("", ("a",), {}, (step,), Violation("linearizable", "too early", 1)))

    assert [quote.texts() for quote in quotes] == [["node.py:2 in put: return True"]]
