"""A trace has the commands of an application one by one, each with its answer and its changes."""

from checker.traces.json_format import from_json, to_json
from checker.views import render_text

from .applications import Flight, overbooked, run


def rows(trace):
    return [(one.index, one.command, one.answer, [*map(str, one.changes)]) for _, one in trace.applied]


def test_commands_that_one_step_applies_have_their_own_changes():
    batch = "client c1 book ann to s1\nclient c2 book bob to s1\ndrop AppendEntries\nheartbeat s1"

    trace = run(f"settle\n{batch}\nsettle")

    assert rows(trace) == [
        (2, "book ann", "1", ["seats: [] -> [ann]"]),
        (3, "book bob", "2", ["seats: [ann] -> [ann, bob]"]),
    ]
    assert len({step for step, _ in trace.applied}) == 1


def test_a_command_stands_once_although_all_servers_apply_it_and_one_restarts():
    trace = run("client c1 book ann => ok 1\nsettle\ncrash s2\nrestart s2\neventually s2.commit == 2")

    assert rows(trace) == [(2, "book ann", "1", ["seats: [] -> [ann]"])]


def test_a_command_that_raises_is_the_last_one():
    trace = run("client c1 book ann => ok 1\nclient c1 crash now to s1\nsettle")

    assert rows(trace)[1:] == [(3, "crash now", "raises KeyError", [])]


def test_a_command_that_a_session_has_answered_changes_nothing():
    lines = "settle\nclient c1 book ann to s1 as first\nclient c1 again first to s1\nsettle"

    trace = run(lines, f"app: {Flight.__module__}:Flight\noptions: sessions=on")

    assert [changes for *_, changes in rows(trace)] == [["seats: [] -> [ann]"], []]


def test_a_run_without_an_application_has_no_commands():
    trace = run("client c1 hello => ok 1", "app: raftframe:RecordingApp")

    assert (trace.applied, trace.violation) == ((), None)


def test_the_text_has_a_table_of_the_commands():
    table = render_text(overbooked()).split("\n\n")[2].splitlines()

    assert [line.split(None, 2)[2] for line in table] == [
        "command          answer  changes",
        "book <b>ann</b>  1       seats: [] -> ['<b>ann</b>']",
        "count            1",
        "book bob         2       seats: ['<b>ann</b>'] -> ['<b>ann</b>', bob]",
    ]


def test_the_commands_outlive_the_process():
    trace = overbooked()

    assert from_json(to_json(trace)).applied == trace.applied != ()
