"""The explorer can carry out every choice that it offers, and every file that it saves runs."""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from checker.errors import UsageError
from scenarios.explorer.explorer import Explorer
from scenarios.explorer.server import ExplorerServer
from scenarios.saved_reports import write_report
from tests.unit.scenarios.commands.calling import Call
from tests.unit.scenarios.commands.check.round_trips import run_test

from .asking import execute, search

ROOT = Path(__file__).parents[4]
TEMPLATES = ROOT / "scenarios" / "templates"
SOURCES = {  # each with the edit that plants its bug
    "my_raft.py": (TEMPLATES / "raft" / "my_raft.py.template", "self.vote in (None, sender) and "),
    "adapter.py": (TEMPLATES / "raft" / "adapter.py.template", ""),
    "lock.py": (TEMPLATES / "class" / "lock.py.template", " > self.passes"),
    "store.py": (ROOT / "examples" / "primary_backup.py", ""),
}


class Subject(NamedTuple):
    """The flags of `explore`, and lines whose last one violates a property."""

    flags: str
    lines: tuple[str, ...]
    violated: str


VOTES = ("timeout s1", "timeout s3", "deliver RequestVote s1 -> s2")
SUBJECTS = {
    "built-in Raft": Subject(
        "--mutant forgets_vote_on_restart",
        (*VOTES, "crash s2", "restart s2", "deliver RequestVote s3 -> s2"),
        "one_vote_per_term",
    ),
    "adapted Raft": Subject("--system adapter.py:raft", (*VOTES, "deliver RequestVote s3 -> s2"), "one_vote_per_term"),
    "class": Subject(
        "--system lock.py:workers --invariant lock.py:mutual_exclusion",
        ("pass_on ann", "duplicate lock", "deliver lock", "pass_on bob", "deliver lock bob -> ann", "deliver lock"),
        "mutual_exclusion",
    ),
    "service": Subject(
        "--system store.py:stale_read",
        (*["tick b"] * 4, "client c1 put x 1 to b", "deliver reply", "client c2 get x to a", "deliver reply"),
        "linearizable",
    ),
}
each_subject = pytest.mark.parametrize("subject", SUBJECTS.values(), ids=SUBJECTS)


@pytest.fixture
def explore(call: Call, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A function that calls `raftframe explore` in a folder with the `SOURCES`, and returns its explorer."""
    for name, (source, removed) in SOURCES.items():
        assert removed in source.read_text()
        Path(name).write_text(source.read_text().replace(removed, ""))
    served: list[ExplorerServer] = []
    monkeypatch.setattr(ExplorerServer, "serve_forever", lambda server: served.append(server))

    def start(flags: str) -> Explorer:
        code, _, errors = call("explore", "--no-browser", *shlex.split(flags))
        assert code == 0, errors
        served[-1].server_close()
        return served[-1].explorer

    return start


def choices_in(view: dict[str, Any]) -> Iterator[dict[str, Any]]:
    for actor in view["actors"]:
        yield from actor["steps"]
        for message in actor["messages"]:
            yield from (*message["deliveries"], *message["faults"])


def follow(explorer: Explorer, lines: tuple[str, ...]) -> int:
    return explorer.tree.follow(0, lines).number


def carry_out_every_choice(explorer: Explorer, node: int) -> set[str]:
    """Check that each choice after *node* takes a step, and violates a property if it says so. Return their lines."""
    choices = [*choices_in(explorer.answer({"ask": "select", "node": node}))]
    before = explorer.tree.position(node).session.cluster
    for choice in choices:
        after = explorer.tree.execute(node, choice["line"])
        has_stepped = explorer.tree.position(after.number).session.cluster.step_count > before.step_count

        assert has_stepped or choice["label"] == "flush", choice
        assert choice["is_violation"] == bool(after.broken), choice
    return {choice["line"] for choice in choices}


@pytest.mark.always
@each_subject
def test_every_choice_before_a_violation_can_be_carried_out(explore: Any, subject: Subject) -> None:
    explorer = explore(subject.flags)
    node = follow(explorer, subject.lines[:-1])

    lines = carry_out_every_choice(explorer, node)

    assert any(explorer.tree.execute(node, line).broken for line in lines)


@pytest.mark.parametrize(
    ("name", "fault"),
    [
        ("built-in Raft", "crash s1"),
        ("built-in Raft", "isolate s3"),
        ("adapted Raft", "crash s2"),
        ("adapted Raft", "power_failure after write 1 at s2"),
        ("class", "isolate bob"),
        ("class", "crash after write 1 at ann"),
        ("class", "fail write at ann"),
        ("service", "isolate c1"),
        ("service", "isolate a"),
    ],
)
def test_every_choice_after_a_fault_can_be_carried_out(explore: Any, name: str, fault: str) -> None:
    explorer = explore(SUBJECTS[name].flags)

    node = follow(explorer, (*SUBJECTS[name].lines[:-2], fault))

    assert len(carry_out_every_choice(explorer, node)) > 3


def test_a_client_can_retry_its_call(explore: Any) -> None:
    explorer = explore(SUBJECTS["service"].flags)

    view = execute(explorer, "client c1 put x 1 via a")

    assert "client c1 retry via b" in carry_out_every_choice(explorer, view["selected"])
    assert view["actors"][2]["fields"] == {"call": "put x 1", "outcome": "waiting"}


def labels_of(actor: dict[str, Any], verb: str) -> list[str]:
    return [step["label"] for step in actor["steps"] if step["label"].partition(" (")[0] == verb]


def test_each_outcome_of_an_event_has_a_label_of_its_own(explore: Any) -> None:
    Path("lock.py").write_text(Path("lock.py").read_text().replace("os.fsync(folder)", "pass"))

    ann, _ = execute(explore(SUBJECTS["class"].flags), "pass_on ann")["actors"]

    labels = labels_of(ann, "power_failure")
    assert len({*labels}) == len(labels) > 1


def test_a_disconnect_names_its_peer_and_spares_idle_clients(explore: Any) -> None:
    explorer = explore("--system store.py:fixed --network tcp")

    view = execute(explorer, "client c2 get x via a")

    offered = [labels_of(actor, "disconnect") for actor in view["actors"]]
    assert offered == [["disconnect (b)", "disconnect (c2)"], [], [], [], []]
    carry_out_every_choice(explorer, view["selected"])


def test_a_message_that_cannot_arrive_says_why(explore: Any) -> None:
    explorer = explore("--system store.py:fixed --network fifo")

    a, *_ = execute(explorer, "client c1 get x via a", "client c1 get y via a")["actors"]

    first, second = a["messages"]
    assert (first["obstacle"], second["deliveries"]) == ("", ())
    assert "get c1 -> a x id=1 comes first" in second["obstacle"]


def test_a_choice_that_raises_is_marked_as_a_violation(explore: Any) -> None:
    Path("lock.py").write_text(Path("lock.py").read_text().replace("self.passes + 1", "1 / 0"))

    ann, _ = explore(SUBJECTS["class"].flags).answer({"ask": "open"})["actors"]

    assert [step["line"] for step in ann["steps"] if step["is_violation"]] == ["pass_on ann"]


def save(explorer: Explorer, node: int, name: str) -> dict[str, Any]:
    return explorer.answer({"ask": "save", "node": node, "title": "", "name": name})


@pytest.mark.always
@each_subject
@pytest.mark.parametrize("is_failing", [True, False])
def test_every_kind_of_file_runs_as_the_page_says(explore: Any, call: Call, subject: Subject, is_failing: bool) -> None:
    explorer = explore(subject.flags)
    node = follow(explorer, subject.lines if is_failing else subject.lines[:-1])

    scenario, trace, test = (save(explorer, node, f"my run.{kind}") for kind in ("scenario", "json", "py"))

    failure = run_test(Path("my run.py").resolve())
    assert (failure is not None, subject.violated in (failure or "")) == (is_failing, is_failing)
    assert shlex.split(test["command"]) == ["pytest", "my run.py"]
    assert call(*shlex.split(scenario["command"])[1:])[0] == int(is_failing)
    code, shown, _ = call(*shlex.split(trace["command"])[1:], "--json")
    assert (code, json.loads(shown).get("violation") is not None) == (0, is_failing)
    assert {one["outcome"].partition(":")[0] for one in (scenario, trace, test)} == {"fail" if is_failing else "pass"}


def test_a_trace_has_the_lines_that_no_search_takes(explore: Any, call: Call) -> None:
    explorer = explore(SUBJECTS["class"].flags)

    saved = save(
        explorer, follow(explorer, ("isolate bob", "pass_on ann", "expect ann.holds_lock == true")), "run.json"
    )

    assert saved["outcome"].startswith("fail")
    assert "isolate bob" in call("show", "run.json")[1]


def test_the_commands_lead_to_the_folder_of_the_opened_file(explore: Any, call: Call) -> None:
    explorer = explore(SUBJECTS["service"].flags)
    save(explorer, follow(explorer, SUBJECTS["service"].lines), "found.scenario")
    Path("my reports").mkdir()
    write_report(Path("my reports/found.scenario"), Path("found.scenario").read_text().replace("store", "../store", 2))
    explorer = explore("'my reports/found.scenario'")

    scenario, test = (save(explorer, explorer.selected, name) for name in ("it's.scenario", "a run.py"))

    assert call(*shlex.split(scenario["command"])[1:])[0] == 1
    assert "may replace this file" not in Path(scenario["path"]).read_text()
    ran = subprocess.run([sys.executable, "-m", *shlex.split(test["command"])], capture_output=True, text=True)
    assert "1 failed" in ran.stdout and "linearizable" in ran.stdout, ran.stdout


@pytest.mark.parametrize("name", ["-a.scenario", "a[1].scenario", "a::b.py", "a.b.py", "json.py", "checker.py"])
def test_a_name_that_its_command_would_misread_is_refused(explore: Any, name: str) -> None:
    explorer = explore("")

    with pytest.raises(UsageError, match="choose another name"):
        save(explorer, follow(explorer, ("timeout s1",)), name)


@each_subject
def test_a_search_without_bounds_finds_the_bug(explore: Any, subject: Subject) -> None:
    explorer = explore(subject.flags)

    answer = search(explorer, time_s=3_600)

    assert answer["broken"], answer["result"]
    assert save(explorer, answer["selected"], "found.scenario")["outcome"].startswith("fail")


def test_a_search_without_bounds_ends_a_hang_with_the_recovery_check(explore: Any) -> None:
    explorer = explore("--system store.py:hang")

    answer = search(explorer, time_s=3_600)

    assert [each["name"] for each in answer["broken"]] == ["recovers"]
    assert explorer.tree.nodes[answer["selected"]].text.startswith("recovers")


@pytest.mark.parametrize("bounds", [None, {"calls": 1}])
def test_a_search_of_a_service_reaches_a_goal(explore: Any, bounds: dict[str, int] | None) -> None:
    explorer = explore("--system store.py:fixed")

    answer = search(explorer, bounds=bounds, goal="b.applied == 1", time_s=3_600)

    assert answer["actors"][1]["fields"]["applied"] == "1"


WORKERS = "--system lock.py:workers --invariant lock.py:mutual_exclusion"


@pytest.mark.parametrize(
    ("flags", "table"),
    [
        ("--without duplicates --bound pass_on=1", ""),
        ("--without duplicates --runs 50", ""),
        ("--runs 50", 'without = ["duplicates"]'),
    ],
)
def test_a_search_leaves_out_what_the_search_of_the_file_has(explore: Any, flags: str, table: str) -> None:
    """The lock's own bug needs a duplicate. The second one, an exception after the sixth pass, is harder to find."""
    Path("lock.py").write_text(Path("lock.py").read_text().replace("passes + 1", "passes + 1 + 0 // (6 - self.passes)"))
    Path("pyproject.toml").write_text(f"[tool.raftframe]\n{table}\n")
    Path("found.scenario").write_text(
        f"scenario: found\nformat: 3\ngenerated: raftframe check {WORKERS} {flags}\nsystem: lock.py:workers\n"
        f"invariant: lock.py:mutual_exclusion\nbounds: duplicates=0{', drops=0' * ('bound' in flags)}\n\npass_on ann\n"
    )
    explorer = explore("found.scenario")

    answer = search(explorer, time_s=3_600)

    assert [each["name"] for each in answer["broken"]] == ["no_handler_error"]
    assert explorer.answer({"ask": "open"})["without"] == ["duplicates"]


def test_only_the_whole_counterexample_is_saved_with_its_signature(explore: Any, call: Call) -> None:
    assert call("check", *WORKERS.split(), "--runs", "200", "--write", "found.scenario")[0] == 1
    explorer = explore("found.scenario")

    whole, part = (save(explorer, node, f"{node}.scenario") for node in (len(explorer.tree.nodes) - 1, 1))

    for key in ("signature:", "minimised:"):
        assert [key in Path(one["path"]).read_text() for one in (whole, part)] == [True, False]


def test_replay_says_why_it_cannot_run_the_trace_of_a_scenario(explore: Any, call: Call) -> None:
    explorer = explore("")
    save(explorer, follow(explorer, ("isolate s1",)), "run.json")

    code, _, errors = call("replay", "run.json")

    assert code == 2 and "replay the scenario" in errors


@pytest.mark.parametrize("isolated", ["c1", "a"])
def test_an_isolated_node_can_only_be_healed(explore: Any, isolated: str) -> None:
    view = execute(explore(SUBJECTS["service"].flags), f"isolate {isolated}")

    (actor,) = (actor for actor in view["actors"] if actor["name"] == isolated)
    assert labels_of(actor, "isolate") + labels_of(actor, "heal") == ["heal"]


def test_a_message_that_a_partition_stops_is_not_folded(explore: Any) -> None:
    a, *_ = execute(explore(SUBJECTS["service"].flags), "isolate c1", "client c1 put x 1 via a")["actors"]

    (delivery,) = a["messages"][0]["deliveries"]
    assert (delivery["effect"], delivery["is_quiet"]) == ("lost, because the link is cut", False)


def test_a_failed_last_line_is_listed_once(explore: Any) -> None:
    Path("late.scenario").write_text("scenario: late\n\nelect\ncrash leader\nexpect one leader\n")

    assert [each.name for each in explore("late.scenario").tree.nodes[-1].broken] == ["expect"]


def test_events_that_are_only_tried_print_nothing(explore: Any, capsys: pytest.CaptureFixture[str]) -> None:
    Path("lock.py").write_text(Path("lock.py").read_text().replace("self.passes + 1", "print('!') or self.passes + 1"))
    explorer = explore(WORKERS)

    explorer.answer({"ask": "open"})
    search(explorer, bounds={"pass_on": 2})

    assert "!" not in capsys.readouterr().out


def test_a_choice_names_the_rule_that_it_would_break(explore: Any) -> None:
    source = SOURCES["my_raft.py"][0].read_text()
    Path("my_raft.py").write_text(source.replace(" and self.is_up_to_date(index, log_term)", ""))
    lines = "timeout s1", "deliver RequestVote s1 -> s2", "deliver RequestVoteResponse", "command s1", "timeout s2"

    view = execute(explore("--system adapter.py:raft"), *lines)

    assert {choice["departure"] for choice in choices_in(view)} == {
        "",
        "breaks election_restriction: a server votes only for a candidate whose log is at least as up to date",
    }
