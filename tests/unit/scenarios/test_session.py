"""Sessions: runs that read one line at a time."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from checker.errors import UsageError
from scenarios.language.loader import load
from scenarios.runner.errors import SetupError
from scenarios.runner.execution import execute_instance
from scenarios.runner.reporting import Sources
from scenarios.runner.run import ScenarioRun
from scenarios.runner.verbs import HANDLERS
from scenarios.session import LineError, ScenarioSession

LIBRARY = Path(__file__).parents[3] / "scenarios" / "library"


def after(*lines: str, servers: int = 3, state_map: str | None = None) -> ScenarioSession:
    """Return a session of new servers that has executed *lines*."""
    session = ScenarioSession.begin(servers=servers, state_map=state_map)
    for line in lines:
        session.execute(line)
    return session


def run_text(session: ScenarioSession) -> ScenarioRun:
    """Run the scenario that *session* has written."""
    loaded = load(session.path, text=session.text)
    assert loaded.ok, "\n".join(map(str, loaded.errors))
    _, run = execute_instance(loaded.instances[0], Sources({session.path: session.text.splitlines()}), HANDLERS)
    assert run is not None
    return run


def test_a_line_is_read_after_those_before_it() -> None:
    session = after("let voter = s2", "timeout s1", "deliver RequestVote s1 -> $voter")

    assert session.cluster.servers["s2"].durable.voted_for == "s1"


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("crsh s1", "did you mean `crash`"),
        ("crash s9", "there is no server `s9`"),
        ("start s1", "s1 is running"),
        ("deliver RequestVote s2 -> s1", "no message matches"),
        ("start s4", "requires: membership"),
        ("# only a remark", "write a line"),
    ],
)
def test_a_wrong_line_changes_nothing(line: str, words: str) -> None:
    session = after("timeout s1")
    before, text = session.cluster, session.text

    with pytest.raises(LineError, match=words):
        session.execute(line)

    assert session.cluster is before
    assert session.text == text


def test_a_failed_check_is_no_error() -> None:
    session = after("expect s1 is leader")

    assert [failure.check for failure in session.failures] == ["expect"]


def test_a_copy_continues_in_another_way() -> None:
    session = after("client c1 credit 5 to s1 => any", "pause s2 when s1.term == 2", "timeout s1")
    other = session.copy()

    other.execute("timeout s1")

    assert (session.cluster.servers["s1"].durable.term, other.cluster.servers["s1"].durable.term) == (1, 2)
    assert (list(session.cluster.pauses.paused), list(other.cluster.pauses.paused)) == ([], ["s2"])


def test_a_line_can_bring_in_a_server(tmp_path: Path) -> None:
    file = tmp_path / "grows.scenario"
    file.write_text("scenario: a server joins\nservers: 3\nrequires: membership\n\nelect s1\n")
    session = ScenarioSession.open(file)
    session.step()

    session.execute("start s4")

    assert session.cluster.names == ("s1", "s2", "s3", "s4")
    assert session.cluster.servers["s1"].durable.term == 1


def test_a_file_that_is_no_text_is_refused(tmp_path: Path) -> None:
    (tmp_path / "a.scenario").write_bytes(b"\x80\xff")

    with pytest.raises(LineError, match="cannot read this file"):
        ScenarioSession.open(tmp_path / "a.scenario")


def test_one_instance_of_a_file_is_kept(tmp_path: Path) -> None:
    """The text keeps the values of the parameters, the chosen case and the defines, but not what came afterwards."""
    file = tmp_path / "many.scenario"
    file.write_text(
        "scenario: many\nservers: 3\nparam: who how = s2 crash; s3 stop\n\ntimeout $who\n"
        'case "one"\n  call down $who $how\ncase "two"\n  settle\n# the end\nrestart $who\n\n'
        "define down $x $verb\n  $verb $x\n"
    )
    session = ScenarioSession.open(file)
    session.step()
    session.step()

    session.execute("timeout s1")

    assert session.text.splitlines() == [
        *("scenario: many", "servers: 3", "param: who how = s2 crash", "", "timeout $who"),
        *('case "one"', "  call down $who $how", "define down $x $verb", "  $verb $x", "timeout s1"),
    ]
    assert run_text(session).cluster.servers == session.cluster.servers


def test_a_line_in_the_middle_of_a_long_file_reads_few_others_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file, read = tmp_path / "long.scenario", []
    file.write_text("scenario: long\nservers: 3\n\n" + "timeout s1\n" * 100 + "expect s1.term == 100\n")
    session = ScenarioSession.open(file)
    session.step(50)
    monkeypatch.setattr("scenarios.session._loaded", lambda path, text: read.append(text) or load(path, text=text))

    session.execute("crash s1")

    assert [text.split("\n\n")[-1] for text in read] == ["crash s1\n"]
    assert session.text.splitlines()[3:] == ["timeout s1"] * 50 + ["crash s1"]


def open_any(choose):
    """Open a scenario of the library, except for those that the built-in Raft skips or a session refuses."""
    files = sorted(LIBRARY.rglob("*.scenario"))
    files = [path for path in files if not any(verb in path.read_text() for verb in ("explore", "sweep "))]
    while True:
        try:
            return ScenarioSession.open(choose.choice([path for path in files if "servers:" in path.read_text()]))
        except SetupError as error:
            if "cannot run: requires" not in str(error):
                raise


@pytest.mark.parametrize("seed", range(40))
def test_every_event_that_is_offered_can_happen(seed: int) -> None:
    """After 25 random events in a scenario of the library, its text ends in the same state."""
    choose = random.Random(seed)
    session = open_any(choose)
    for _ in range(choose.randrange(20)):
        if session.next_statement is not None:
            session.step()

    for _ in range(25):
        session.execute(choose.choice(session.events()).line)

    (whole,) = load(session.path, text=session.text).instances
    assert session._instance == whole, "though most lines were not read again"
    again = run_text(session).cluster
    assert again.servers == session.cluster.servers
    assert [one.message for one in again.messages.live] == [one.message for one in session.cluster.messages.live]


def test_a_raft_without_ticks_is_offered_no_passing_time() -> None:
    session = ScenarioSession.open(LIBRARY / "portable/elections/single_server.scenario")

    lines = [event.line for event in session.events()]

    assert "timeout s1" in lines
    assert "pass_time s1" not in lines


def test_the_effect_is_what_happens() -> None:
    """Each event changes exactly the fields, and sends the messages, that its effect names."""
    session = after("elect s1", "client c1 credit 5 to s1", "deliver AppendEntries s1 -> s2 entries=2", "timeout s3")
    effects = [event for event in session.events() if event.effect is not None]
    assert len(effects) > 5

    for event in effects:
        one = session.copy()
        one.execute(event.line)
        (step,) = one.trace().steps[len(session.trace().steps) :]
        before = session.cluster.system.describe_state(event.server, session.cluster.servers[event.server])
        now = dict(step.after.get(event.server, before))

        assert event.effect is not None
        assert {change.field for change in event.effect.changes} == {name for name in now if now[name] != before[name]}
        assert list(event.effect.sends) == [message.text.split()[0] for message in step.sent]


def test_the_effect_names_a_property_that_would_break() -> None:
    lines = ("timeout s1", "deliver RequestVote s1 -> s2", "crash s2", "restart s2", "timeout s3")
    session = after(*lines, state_map="forgets_vote_on_restart")

    violating = {
        event.line: event.effect.violates for event in session.events() if event.effect and event.effect.violates
    }
    assert violating == {"deliver RequestVote s3 -> s2 term=1": ("one_vote_per_term",)}
    assert session.failures == ()

    session.execute(*violating)
    assert [failure.check for failure in session.failures] == ["one_vote_per_term"]


def test_the_effect_names_a_departure_from_standard_raft() -> None:
    session = after("timeout s1", "deliver RequestVote s1 -> s2", "timeout s1", state_map="counts_stale_votes")

    departures = {event.line: event.effect.departure for event in session.events() if event.effect is not None}

    assert {line: text for line, text in departures.items() if text} == {
        "deliver RequestVoteResponse s2 -> s1 term=1 grant": "standard Raft: role candidate (ignored_response)"
    }


def test_a_search_finds_lines_that_break_a_property() -> None:
    session = after("timeout s1", state_map="forgets_vote_on_restart")

    found = session.search({"timeouts": 1, "crashes": 1, "restarts": 1})

    assert found.violated == "one_vote_per_term"
    assert session.failures == ()
    for line in found.lines:
        session.execute(line)
    assert [failure.check for failure in session.failures] == ["one_vote_per_term"]


def test_a_search_finds_a_goal_of_the_language() -> None:
    session = after("timeout s1")

    found = session.search({"timeouts": 1}, goal="s2 is leader")

    for line in found.lines:
        session.execute(line)
    leader = session.cluster.servers["s2"].state
    assert leader is not None
    assert leader.role == "leader"


def test_a_search_with_a_number_of_commands_is_refused() -> None:
    """Without the commands themselves, it would say that all runs with commands are complete."""
    with pytest.raises(UsageError, match=r"write commands=\['c1 credit 5'\]"):
        after().search({"timeouts": 1, "commands": 1})


def test_a_search_can_be_stopped() -> None:
    found = after().search({"timeouts": 3, "heartbeats": 3, "crashes": 2}, stop=lambda: True)

    assert not found.is_complete
    assert found.lines == ()
