"""The loader converts stored scenarios in memory, and `fmt --upgrade` on disk."""

import json
from pathlib import Path

import pytest

from raftframe.release import RELEASE
from scenarios import check_scenario
from scenarios.language.loader import conversion_of
from scenarios.runner import run_file
from scenarios.runner.files import load_to_run
from scenarios.runner.setting_up import vocabulary_by_import

ADAPTER = "checker.raft.adapter.builtin:raft"
ADAPTED = f"format: 2\nsystem: {ADAPTER}"
BANK = "format: 2\napp: bank"
SAVED = f"format: 3\ngenerated: raftframe check\nsystem: {ADAPTER}"
COUNTS = "elect s1  # first\nclient c1 hello => ok 1\nclient c1 get x => ok 2"
SERVICE = "examples.primary_backup:fixed"

pytestmark = pytest.mark.usefixtures("call")  # it enters an empty folder


def write(header, body, name="a.scenario"):
    Path(name).write_text("\n".join(filter(None, ("scenario: a", header))) + f"\n\n{body}\n")
    return Path(name)


def converted(header, body):
    text = write(header, body).read_text()
    return conversion_of("a.scenario", text, vocabulary_by_import).convert(text).partition("\n\n")[2].rstrip("\n")


def result_of(path, **options):
    result = run_file(path, **options)
    assert not result.errors, "\n".join(map(str, result.errors))
    return result.instances[0]


@pytest.mark.parametrize(
    ("header", "old", "new"),
    [
        (BANK, "client c1 credit 1 to s2 as x  # why", "client c1 credit 1 to s2 as x => any  # why"),
        (BANK, "try client c1 query at s2 => ok 0", "try client c1 query via s2 => ok 0"),
        (BANK, "disk s1 s2 fail", "disk s1 s2 fail all"),
        (ADAPTED, "client c1 get x to s1 as r => ok", "client c1 write to s1 as r => ok  # was: get x"),
        (ADAPTED, 'client c1 "a => b"  # 3', 'client c1 write  # 3  # was: "a => b"'),
        (
            ADAPTED,
            "explore\n  vary deliver, client c2 x to s1, client read k\n  limit terms 2, timeouts 1",
            "explore\n  vary deliver, client c2 write to s1, client read  # was: x, read k\n"
            "  limit timeouts 1  # was: limit terms 2",
        ),
        ("", "expect mark stayed_loyal at s1  # stayed_loyal", "expect mark stuck_to_leader at s1  # stayed_loyal"),
        (
            "format: 3",
            "explore\n  vary deliver\n  fair on\n  limit memory 1",
            "explore\n  vary deliver\n  # was: fair on\n  # was: limit memory 1",
        ),
        (
            SAVED,
            "try elapse s1\ntry short elapse at s2\ntry event elapse s3 (a)",
            "try long elapse at s1\ntry elapse s2\ntry long elapse at s3 (a)",
        ),
    ],
)
def test_an_exact_translation_is_made_once(header, old, new):
    assert converted(header, old) == new
    assert converted(header, new) == new
    assert not load_to_run(write(header, old)).errors


@pytest.mark.parametrize(
    ("header", "line"),
    [
        (BANK, "client c1 credit 1 to s2 => redirected"),
        (BANK, 'client c1 "credit to s2"'),
        (BANK, "disk s1 fail vote"),
        ("format: 2", "client c1 write to s2"),
        ("format: 3\napp: bank", "client c1 credit 1 to s2\ndisk s1 fail"),
        (ADAPTED, "client c1 put x 1 to s1\nclient c1 read\nclient c1 again 1\nexplore\n  vary client c2"),
        (f"format: 2\nsystem: {SERVICE}", "client c1 get x to a"),
        (SAVED, "try elapse s1"),
        ("", 'client c1 put stayed_loyal 1\nnote "stayed_loyal"'),
    ],
)
def test_a_line_that_needs_no_translation_stays(header, line):
    assert converted(header, line) == line


@pytest.mark.parametrize("reference", ["properties:match_index_is_true", "timers:votes_restart_the_timer"])
def test_an_invariant_of_the_built_in_raft_is_found_in_its_old_module(reference):
    path = write(f"format: 3\ngenerated: raftframe check\ninvariant: checker.raft.{reference}", "elect s1")

    assert result_of(path).verdict.value == "pass"


def test_old_names_in_headers_are_translated():
    mutant = load_to_run(write("state_map: boasts_of_its_log", "settle")).header
    machine = result_of(write("format: 2\napp: scenarios.raft.store:CountingStore", f"{COUNTS[:-2]} nothing"))
    text = "scenario: a\nsettings: size=1, opt_out=backpressure+late_writes\n"

    assert mutant.state_map == "claims_a_newer_log"
    assert machine.verdict == "pass"
    assert conversion_of("a", text, vocabulary_by_import).convert(text) == text.replace("opt_out", "without")


@pytest.mark.parametrize(
    ("header", "verdict"),
    [("format: 1", "pass"), ("format: 2", "pass"), ("generated: raftframe check", "pass"), ("", "fail")],
)
def test_only_a_stored_format_gets_the_counting_application(header, verdict):
    assert result_of(write(header, "elect s1\nclient c1 put x 7\nclient c1 get x => ok 2")).verdict == verdict


def test_a_saved_run_that_names_its_release_is_not_converted():
    assert load_to_run(write(f"generated: raftframe check\nrelease: {RELEASE}", COUNTS)).errors


def test_a_saved_pytest_file_is_converted():
    check_scenario(f"scenario: a\nformat: 2\n\n{COUNTS}\n", beside="test_a.py")


def test_a_failure_has_the_number_of_its_stored_line_and_its_converted_text():
    path = write("format: 2\nknown-bug: line 7; it counts", "elect s1\nsettle\nclient c1 hello to s2 => ok 5")

    result = result_of(path)

    assert result.verdict == "known-bug"
    assert "7 | client c1 hello via s2 => ok 5" in str(result.failures[0])


def test_the_system_of_the_command_line_decides_on_the_conversion():
    path = write("format: 2", "elect s1\nclient c1 hello as w => ok\nclient c1 read => ok w")

    assert result_of(path, system=ADAPTER).verdict == "pass"


def test_a_used_file_is_converted_with_its_user_and_brings_in_the_bank():
    write("", "define pay\n  client c1 credit 5 to s2 => ok 5", "lib.scenario")

    assert result_of(write("format: 2", 'use "lib.scenario"\nelect s1\nsettle\ncall pay\nshow state')).verdict == "pass"


def test_a_parameter_cannot_select_a_stored_format():
    (error,) = load_to_run(write("param: F = 2\nformat: $F", "settle")).errors

    assert error.message == "a parameter cannot select format 2"


def test_the_default_application_keeps_the_options_and_invariants_of_the_project(call):
    Path("rules_of_counts.py").write_text("def few(states):\n    return all(len(one) < 2 for one in states.values())\n")
    Path("raftframe.toml").write_text(
        '[tool.raftframe]\ninvariants = ["rules_of_counts.py:few"]\noptions = ["prevote=on", "batch=1"]\n'
    )
    path = write("format: 2\noptions: batch=2", COUNTS)

    in_memory = result_of(path)
    call("fmt", "--upgrade", "a.scenario")

    assert [one.check for one in in_memory.failures] == [one.check for one in result_of(path).failures] == ["few"]
    assert "options: prevote=on, batch=2\n" in path.read_text()


@pytest.mark.parametrize(
    ("encoding", "line_break"), [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r")]
)
def test_an_upgrade_keeps_comments_encoding_and_line_breaks_and_happens_once(call, encoding, line_break):
    old = f"# für\nscenario: a\n\n{COUNTS}\n"
    new = old.replace("a\n\n", "a\nformat: 3\napp: raftframe.api.app:RecordingApp\n\n")
    Path("a.scenario").write_bytes(old.replace("\n", line_break).encode(encoding))

    first, second = call("fmt", "--upgrade", "."), call("fmt", "--upgrade", ".")

    assert (first[0], second) == (0, (0, "", ""))
    assert Path("a.scenario").read_bytes() == new.replace("\n", line_break).encode(encoding)
    assert result_of("a.scenario").verdict == "pass"


def test_an_upgrade_takes_a_file_for_format_3_in_a_project_with_an_edition(call):
    Path("raftframe.toml").write_text('[tool.raftframe]\nedition = "0.9"\n')
    path = write("", "elect s1\nclient c1 get x to s1")

    assert call("fmt", "--upgrade", ".") == (0, "changed a.scenario\n", "")
    assert path.read_text() == "scenario: a\nformat: 3\n\nelect s1\nclient c1 get x to s1\n"


@pytest.mark.parametrize(
    ("header", "body", "words"),
    [
        ("", "settle\nelect s1", "voters could stick to their leader"),
        ("", "settle\nelect s1 => refused", "campaigned once; now it must lose three times"),
        ("", "settle\nclient c1 write to s2 => ok", "a follower redirected this; now that needs `via`"),
        ("", "settle\nclient c1 get x", "`get` was a write; now it is a read"),
        ("requires: membership", "settle\nleave joint to s2", "followed a redirect"),
        ("format: 1", "settle\nexplore\n  never s1 is leader", "took no step; now every event may happen"),
        (ADAPTED, "elect s1\nclient c1 get x => ok", "`get` was a write; now it is a read"),
        (ADAPTED, "elect s1\nexpect s1.snapshot == 0", "was [index term]; now it is the index"),
        (f"system: {SERVICE}", "settle\nclient c1 get x to a => ok none", "now timers fire when due"),
    ],
)
def test_an_upgrade_names_a_line_without_a_translation_by_its_new_number(call, header, body, words):
    path = write(header, body)

    (note,) = json.loads(call("fmt", "--upgrade", "--json", ".")[1])["other_meanings"]

    assert words in note
    assert path.read_text().splitlines()[int(note.split(":")[1]) - 1].split()[0] == body.split("\n")[1].split()[0]


def test_an_upgrade_leaves_a_file_that_would_not_load(call):
    before = write("format: 2\nsystem: nowhere.py:raft", "client c1 hello").read_text()

    code, _, errors = call("fmt", "--upgrade", ".")

    assert (code, Path("a.scenario").read_text()) == (2, before)
    assert "nowhere.py" in errors


@pytest.mark.parametrize(("header", "has_hint"), [("", True), ("format: 2", True), ("format: 3", False)])
def test_an_unconverted_file_that_fails_gets_both_meanings(header, has_hint):
    path = write(header, "elect s1\nexpect AppendEntries s1 -> s2 is sent\nheal")

    report = " ".join(result_of(path).report().split())

    assert (f"a.scenario:{3 + bool(header)}: in format 2, voters could" in report) == has_hint
    assert ("raftframe fmt --upgrade" in report) == has_hint
    assert "cut link" not in report


PAUSING = """
import asyncio
from checker import ObjectSystem

class Node:
    def __init__(self, name, node):
        self.send, self.done = node.send, 0
    def work(self):
        self.send("b", "job")
    async def receive(self, sender, message):
        self.done += 1
        await asyncio.sleep(0)
        self.done += 1

system = ObjectSystem(["a", "b"], Node, Node.receive, events={"work": Node.work})
"""


@pytest.mark.parametrize(("work", "has_hint"), [("", False), ("work a\nsettle\n" * 8, True)], ids=["idle", "resumed"])
def test_settle_gets_both_meanings_only_if_it_has_resumed_a_handler(work, has_hint):
    Path("pausing.py").write_text(PAUSING)

    report = result_of(write("system: pausing.py:system", f"{work}settle\nexpect a.done == 99")).report()

    assert ("stayed paused" in " ".join(report.split())) == has_hint


def test_a_file_without_a_format_that_does_not_load_gets_both_meanings():
    (error,) = load_to_run(write("", "client c1 hello")).errors

    assert "a.scenario:3: in format 2, any text was a command; now only `app:` adds commands" in error.notes


def test_a_saved_counterexample_names_its_release(call):
    mutant = ("--mutant", "forgets_vote_on_restart", "--bound", "timeouts=2", "--bound", "crashes=1")

    call("check", *mutant, "--write", "saved.scenario")

    assert f"\nformat: 3\nrelease: {RELEASE}\n" in Path("saved.scenario").read_text()
