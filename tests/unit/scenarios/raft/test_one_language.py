"""A file means the same on the built-in Raft and through an adapter."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from attrs import evolve
from click.testing import CliRunner

from checker import RaftAdapter
from checker.raft.adapter import builtin
from raftframe import Options, StandardStateMap
from scenarios.cli import raftframe
from scenarios.language.loader import load, load_if_fit
from scenarios.raft.adapter.portable import FOLDER
from scenarios.raft.adapter.vocabulary import NAMED_RAFT
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from scenarios.runner import run_file
from tests.tidy.repository import ROOT

ADAPTER = "checker.raft.adapter.builtin:raft"
on_both = pytest.mark.parametrize("system", ["builtin", ADAPTER])

_STATES = StandardStateMap(builtin.NumberList(), Options(linearizable_reads=True, snapshots=True))
without_executed = RaftAdapter(
    lambda names: builtin._Cluster(_STATES, names, ("reads", "snapshots")),
    server=lambda state: {key: value for key, value in builtin._server(state).items() if key != "executed"},
    message=builtin.read_message,
    reply=builtin._reply,
    features=("reads", "snapshots"),
)


@pytest.fixture
def run(tmp_path):
    def run(lines, system, header="format: 3", **options):
        path = tmp_path / "one.scenario"
        path.write_text(f"scenario: one language\n{header}\n\n" + lines.replace("; ", "\n") + "\n")
        return outcome_of(run_file(path, system=system, **options))

    return run


def outcome_of(result):
    if result.errors:
        return f"error: {result.errors[0].message}; {result.errors[0].label}"
    (instance,) = result.instances
    return " ".join([instance.verdict, instance.reason, *map(str, instance.failures)]).strip()


@pytest.mark.parametrize("system", ["builtin", ADAPTER, f"{__name__}:without_executed"])
@pytest.mark.parametrize(("value", "verdict"), [(1, "pass"), (2, "fail"), (3, "fail")])
def test_get_returns_the_last_committed_put_of_its_key(run, system, value, verdict):
    lines = "elect s1; client c1 get x => ok nothing; client c1 put x 1 => ok; exchange; isolate s1"
    lines += "; client c1 put x 2 to s1; elect s2; client c2 put y 3 to s2 => ok; compact s2"

    assert run(f"{lines}; client c2 get x to s2 => ok {value}", system).startswith(verdict)


@pytest.mark.parametrize("system", ["builtin", ADAPTER, f"{__name__}:without_executed"])
@pytest.mark.parametrize(("words", "value"), [("c1 put x 7", 7), ("", 1)])
def test_reads_see_a_write_of_reach(run, system, words, value):
    lines = f"elect s1; client c1 put x 1 => ok; exchange; reach s1.last > s2.last;   vary client {words}; exchange"
    lines += f"; client c1 put y 2 => ok; client c2 get x => ok {value}; client c2 read => ok 3"

    assert run(lines, system) == "pass"


@pytest.fixture
def project(tmp_path, monkeypatch):
    """Enter a project with the Raft of `init`, whose servers discard all reads."""
    for name in "adapter.py", "my_raft.py":
        text = (ROOT / f"scenarios/templates/raft/{name}.template").read_text()
        text = text.replace("events={", 'events={"read": lambda server, number: None, ')
        (tmp_path / name).write_text(
            text.replace("server=server", 'server=server, features=["reads"], reply=dict, trial=False')
        )
    (tmp_path / "pyproject.toml").write_text('[tool.raftframe]\nsystem = "adapter.py:raft"\n')
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.parametrize("system", ["builtin", None])
@pytest.mark.parametrize(
    "lines",
    [
        "expect s1.members == [s1 s2 s3] and s1.config == [s1 s2 s3]",
        "heartbeat s1; expect count(Heartbeat s1 -> * sent) == 2",
    ],
)
def test_a_minimal_adapter_agrees_with_the_built_in_raft(project, system, lines):
    path = project / "a.scenario"
    path.write_text("scenario: a\nformat: 3\nelect s1\nsettle\n" + lines.replace("; ", "\n"))

    result = run_file(path, system=system)

    assert (outcome_of(result), [*result.instances[0].warnings]) == ("pass", [])


@pytest.mark.usefixtures("project")
def test_a_read_that_a_follower_discards_is_redirected(run):
    assert run("elect s1; settle; client c1 get x to s3 => redirected s1", None) == "pass"


@pytest.mark.parametrize("words", ["pytest --scenario-state-map", "raftframe run --workers=1 --mutant"])
def test_a_mutant_is_refused_for_the_system_of_a_project(project, words):
    (project / "a.scenario").write_text("scenario: a\nelect s1\n")
    program, *options = words.split()
    command = [Path(sys.executable).with_name(program), *options, "votes_for_everybody", "."]

    done = subprocess.run(command, capture_output=True, text=True)

    assert done.returncode and "do not change a system of your own" in done.stdout + done.stderr


def test_fmt_does_not_upgrade_a_file_that_the_adapter_would_refuse(project):
    (path := project / "a.scenario").write_text("scenario: a\n\nexpect s1.commit == 2\n")

    result = CliRunner().invoke(raftframe, ["fmt", "--upgrade", str(path)])

    assert result.exit_code == 2 and "format" not in path.read_text()


@pytest.mark.parametrize("flags", [[], ["--upgrade"]])
@pytest.mark.parametrize("gap", ["", "\n\n\n", "format: 2 # kept\n"])
def test_fmt_keeps_comments_and_the_line_of_a_known_bug(tmp_path, flags, gap):
    header = f"scenario: a\nparam: N = 2\nknown-bug: line {5 + len(gap.splitlines())} when N == 2\n{gap}"
    (path := tmp_path / "a.scenario").write_text(f"{header}elect s1\nexpect s1.term == $N\n")

    assert CliRunner().invoke(raftframe, ["fmt", *flags, str(path)]).exit_code == 0

    assert outcome_of(run_file(path)).startswith("known-bug")
    assert ("# kept" in path.read_text()) == ("# kept" in gap)


def test_the_built_in_raft_counts_election_timeouts(run):
    assert run("elapse s2 for 1 timeouts; expect s2 is leader", None) == "pass"


def test_get_finds_a_stale_read(run):
    lines = "elect s1; client c1 put x 1 => ok; isolate s1; elect s2; client c2 put x 2 to s2 => ok"
    lines += "; client c1 get x to s1 as stale; settle; expect stale is not ok"

    assert run(lines, None) == "pass"
    assert run(lines, None, state_map="reads_without_a_quorum").startswith("fail")


@on_both
@pytest.mark.parametrize(
    "lines",
    [
        "let last = s1.last; client c1 get x => ok 1; expect s1.last == $last",
        "client c1 read => ok a",
        "stop s2; expect s2 is stopped; start s2; crash s3 losing unsynced; restart all; expect all has a",
        "snapshot s1; compact s1; expect s1.snapshot == s1.applied and s1 has a and s1.log contains a",
        "client c1 write to s2 as b => any; expect b is redirected and s1 s2 lacks b",
        "client c1 write to s1 as b => any; expect b is pending and s1 has b",
        "transfer s1; eventually s1 is follower",
        "reconfigure remove s3 => ok; expect s1.members == [s1 s2] and s1.commit == s1.last",
        "pause s2 on role candidate; crash s1; try campaign s2; expect s2 is paused",
        "client c1 write to s1 as b; crash s1; settle; expect s2 s3 lacks b",
        "isolate s3; client c1 write to s1 as b; flush s1; heal; settle s3; expect s3 lacks b",
        "heartbeat s1; flush s1; delay any by 5s; crash s1; eventually one leader within 2s",
        "client c1 write to s1 as b; cut s1 | s2; heal s1 | s2; settle s2; expect s2 lacks b",
        "client c1 write to s1 as b; delay any by 2s; settle; expect b is ok",
        "crash s1; expect s1.commit == none and s1.members == none and s1.term == 1 and s1 has a",
        'recovers sending "put x 1", "get x"',
        "expect s2.vote == s1 and s2.voted_for == s1; heartbeat s1; explore;   vary deliver;   always s2.vote == s1",
        'client c1 put "k 1" "a as b" => ok; client c1 get "k 1" => ok "a as b"; client c1 read => ok 2',
        'let v = "a  b"; client c1 put as $v => ok; client c1 get as => ok $v; expect s1.state["as"] == $v',
        'client c1 put x "" => ok; client c1 get x => ok ""; client c1 get y => ok none',
        'isolate s3; client c1 put x 2 => ok; compact s1; expect s1.state["x"] > 1 and s3.state["x"] == 1',
        'client c1 put x 2 to s1; reach s1.state["x"] == 2;   vary deliver; expect s2.state["x"] == 1',
        "client c1 write to s1 as b; reach s1 has applied b and s2 lacks b;   vary deliver; expect s3 has b",
        "client c1 write to s1 as b; reach s2.log contains b;   vary deliver; expect s2 has b and s3 lacks b",
    ],
)
def test_lines_have_one_meaning(run, system, lines):
    assert run(f"elect s1; client c1 put x 1 as a => ok; exchange; {lines}", system) == "pass"


@on_both
@pytest.mark.parametrize(
    "lines", ["client c1 raed", "client c1 put x", 'let word = "raed"; client c1 $word', 'recovers sending "raed"']
)
def test_an_unknown_operation_is_an_error(run, system, lines):
    assert "unknown operation" in run(f"elect s1; {lines}", system)


@pytest.mark.parametrize(
    ("lines", "way_out"),
    [
        ("set s1.term = 2", "reach this state with `elect`"),
        ("tick s1", "write `elapse s1`"),
        ("compact s1 to 2", "write `compact s1`"),
        ("expect s1.commit == 2", "`s1 has committed x`"),
        ("let n = 2; expect s1.commit == $n", "`s1 has committed x`"),
        ("expect count(AppendEntries index=2) == 0", "`s1 has committed x`"),
        ("expect s1.log.length == 2", "`s1 has committed x`"),
        ("expect s1.log[2].term == s1.term", "`s1 has committed x`"),
        ("expect s1.match_index contains 2", "`s1 has committed x`"),
        ("for n in 0, 2;   let m = $n;   expect s1.last >= $m", "`s1 has committed x`"),
        ("pause s1 on commit 2", "`s1 has committed x`"),
        ("crash s1; restart s1 empty", "remove the server"),
        ("explore;   vary deliver;   limit terms 2", "limit timeouts"),
    ],
)
def test_an_adapter_refuses_words_of_the_built_in_raft(run, lines, way_out):
    assert re.match(f"error: .*{way_out}", run(lines, ADAPTER))


@pytest.mark.parametrize(
    ("option", "outcome"),
    [("prevote=on", "pass"), ("prevote=off", "skip"), ("check_quorum=on", "skip"), ("batch=1", "needs the built-in")],
)
def test_an_adapter_never_ignores_an_option(run, option, outcome):
    assert outcome in run("elect s1", ADAPTER, f"options: {option}")


def test_voters_forget_their_leader(run):
    assert run("elect s1; settle; elect s2", None, "options: check_quorum=on") == "pass"


def test_a_file_for_any_raft_runs_on_the_built_in_one_without_an_adapter(run):
    assert run("elect s1; expect mark became_leader at s1; set s1.term = 2", None, "system: raft") == "pass"


@pytest.mark.parametrize(("line", "is_error"), [("expect s2.first > 1", True), ("restart s1", False)])
def test_a_fault_in_a_file_of_the_suite_is_no_skip(tmp_path, monkeypatch, line, is_error):
    monkeypatch.setattr("scenarios.language.project.LIBRARY", tmp_path)
    (path := tmp_path / "a.scenario").write_text(f"scenario: a\nsystem: raft\n\n{line}\n")

    def without_persistence(_path, header):
        return evolve(NAMED_RAFT, built=frozenset()) if header.system else BUILT_IN_RAFT

    loaded = load_if_fit(path, vocabulary_of=without_persistence, system=ADAPTER)

    assert (bool(loaded.errors), any(one.skip_reason for one in loaded.instances)) == (is_error, not is_error)


@pytest.mark.parametrize(("name", "is_skipped"), [("any_role", True), ("clock", False)])
def test_a_file_that_requires_what_is_left_out_is_skipped(run, name, is_skipped):
    outcome = run("elect s1", ADAPTER, f"requires: any_role\nsettings: without={name}")

    assert outcome == ("skip requires any_role, which `without` leaves out" if is_skipped else "pass")


@pytest.fixture
def raft_of_init(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in "adapter.py", "my_raft.py":
        text = (ROOT / f"scenarios/templates/raft/{name}.template").read_text()
        (tmp_path / name).write_text(text)
    return "adapter.py:raft"


def test_the_scenarios_of_the_tutorial_run_on_the_raft_of_init(tmp_path, raft_of_init):
    files = re.findall(r"```yaml file=(\S+)\n(.*?)```", (ROOT / "docs/tutorial.md").read_text(), re.DOTALL)
    assert files
    for name, text in files:
        (tmp_path / name).write_text(text)

        assert outcome_of(run_file(tmp_path / name, system=raft_of_init)) == "pass"


@pytest.mark.parametrize(("guard", "summary"), [("count > state.free", "pass: 2 passed"), ("False", "1 failed")])
def test_the_project_of_the_tutorial_runs_on_the_raft_of_init(tmp_path, raft_of_init, guard, summary):
    CliRunner().invoke(raftframe, ["init"])
    app = tmp_path / "inventory.py"
    app.write_text(app.read_text().replace("count > state.free", guard))

    result = CliRunner().invoke(raftframe, ["run", "--workers=1", "--system", raft_of_init])

    assert summary in result.output and "built-in" not in result.output


@pytest.mark.parametrize("system", ["builtin", ADAPTER, f"{__name__}:without_executed"])
def test_an_application_gets_only_committed_commands(run, system):
    lines = "elect s1; client c1 query => ok 0; client c1 credit 5 => ok 5; exchange; isolate s1"
    lines += "; client c1 credit 100 to s1; elect s2; client c2 debit 9 to s2 => refused; compact s2"
    lines += "; client c2 credit 1 to s2 => ok 6; let last = s2.last; client c2 query to s2 => ok 6"
    lines += "; expect s1.state == 5 and s2.balance == 6 and s2.last == $last"

    assert run(lines, system, "format: 3\napp: bank\nrequires: reads") == "pass"


def test_an_adapter_refuses_an_application_that_it_would_not_check(run):
    assert run("elect s1", ADAPTER, "invariant: a.py:b\napp: bank").startswith("error: header `app`")


@pytest.mark.parametrize(
    ("lines", "feature"),
    [
        ("client c1 get x", "reads"),
        ("explore;   vary client c1 read", "reads"),
        ('recovers sending "get x"', "reads"),
        ("client c1 write as a; client c1 again a", "sessions"),
    ],
)
def test_a_request_that_the_raft_cannot_take_is_an_error(run, raft_of_init, lines, feature):
    assert re.match(f"error: .*requires: {feature}", run(lines, raft_of_init))
    assert run(lines, raft_of_init, f"format: 3\nrequires: {feature}").startswith("skip")


def test_the_built_in_raft_passes_the_conformance_suite_directly():
    paths = [path for path in sorted(FOLDER.glob("*/*.scenario")) if path.parent.name != "lib"]

    outcomes = {outcome_of(run_file(path, system="builtin")) for path in paths}

    lacking = ("answers", "failing_calls", "forwarding", "late_requests", "partial_writes")
    assert outcomes == {"pass", *(f"skip requires {feature}, which this system lacks" for feature in lacking)}


@pytest.mark.parametrize("mode", ["sim", "threads", "udp"])
@pytest.mark.parametrize(("mutant", "verdict"), [(None, "pass"), ("ignores_candidate_log", "fail")])
def test_a_file_for_any_raft_runs_in_every_mode(run, mode, mutant, verdict):
    lines = "elect s1; isolate s3; client c1 write to s1 => ok; heal; elect s3 by s2 => refused"

    assert run(lines, "builtin", "system: raft", mode=mode, state_map=mutant).startswith(verdict)


def test_a_typo_in_a_folder_is_no_skip_on_the_built_in_raft(project):
    for field in "term", "trem":
        (project / f"{field}.scenario").write_text(f"scenario: a\nformat: 3\n\nexpect s1.{field} == 0\n")

    result = CliRunner().invoke(raftframe, ["run", str(project), "--system", "builtin"])

    assert result.exit_code == 2 and "did you mean `term`" in result.output


@pytest.mark.parametrize("system", ["builtin", None])
@pytest.mark.parametrize(
    ("before", "block"),
    [
        ("exchange", "vary crash s1;   always some leader"),
        ("exchange", "vary crash s1;   never s1 is leader"),
        ('client c1 put x "a b" to s1 as w', "vary deliver;   never s1 has committed w"),
        ("let old = s2.term; let who = s2", "vary timeout s2;   always $who.term == $old"),
    ],
)
def test_a_saved_condition_fails_again_on_the_same_system(project, run, system, before, block):
    run(f'elect s1; {before}; explore;   {block};   on violation write "saved/"', system)

    (result,) = run_file(*project.glob("saved/*")).instances

    assert result.is_bug and ("built-in" in result.system_info.system) == (system == "builtin")


def test_a_saved_condition_passes_once_the_bug_is_fixed(project, run):
    lines = "elect s1; isolate s3; client c1 write => ok; settle; heal; explore;   vary timeout s3, deliver"
    run(f'{lines};   never s2.vote == s3;   on violation write "saved/"', "builtin", state_map="ignores_candidate_log")
    (path,) = project.glob("saved/*")

    assert outcome_of(run_file(path)).startswith("fail")
    assert outcome_of(run_file(path, state_map="none")) == "pass"


@on_both
def test_a_search_finds_a_command_in_a_snapshot(run, system):
    lines = "elect s1; exchange; client c1 write to s1 as w; explore;   vary deliver, compact s1"
    lines += ";   always s1 has w;   sometimes s1.snapshot == s1.last"

    assert run(lines, system, "format: 3\nrequires: snapshots") == "pass"


@on_both
def test_a_random_search_reads_commands(run, system):
    lines = "elect s1; client c1 write to s1 as w; explore;   limit runs 5;   never s1 has committed w"

    assert "forbidden condition is true" in run(lines, system)


@pytest.mark.parametrize("option", ["vary client c1 put x 2", "limit runs 1"])
def test_an_adapter_refuses_to_search_for_values_of_new_writes(run, option):
    assert "has applied" in run(f'elect s1; explore;   {option};   never s1.state["x"] == 2', ADAPTER)


@pytest.mark.parametrize("lines", ["never all.term > 0; elect s1", "explore;   vary timeout;   never s3.term > 0"])
def test_a_violated_never_shows_its_values(run, lines):
    assert re.search("forbidden condition is true.*s3.term is 1", run(lines, None))


@pytest.mark.usefixtures("project")
def test_check_takes_the_built_in_raft_by_name():
    flags = "--system builtin --mutant votes_for_everybody --runs 50 --trace t.json"

    result = CliRunner().invoke(raftframe, f"check {flags}")

    assert result.exit_code == 1 and "raftframe check --system builtin" in result.output
    assert CliRunner().invoke(raftframe, "replay t.json").exit_code == 1


@pytest.mark.parametrize("command", ["fmt", "fmt --upgrade", "run --update"])
@pytest.mark.parametrize(
    "header",
    [
        "param: N L = 1 7; 7 6\nknown-bug: line $L",
        "param: L = 6, 7 # lines\nknown-bug: line $L",
        "param: L = line 6, line 7\nknown-bug: $L; why",
    ],
)
def test_a_rewritten_file_keeps_the_parameter_of_a_known_bug(tmp_path, command, header):
    (path := tmp_path / "a.scenario").write_text(f"scenario: a\n{header}\nshow\n  | old\nexpect quiet\nelect s1\n")

    def expected_lines():
        return [path.read_text().splitlines()[case.header.known_bug.line - 1] for case in load(path).instances]

    text, lines = path.read_text(), expected_lines()
    CliRunner().invoke(raftframe, [*command.split(), str(path)])

    assert path.read_text() != text and expected_lines() == lines


def test_fmt_refuses_to_renumber_a_parameter_with_another_use(tmp_path):
    text = "scenario: a\nparam: L = 4\nknown-bug: line $L\nexpect s1.term == $L\n"
    (path := tmp_path / "a.scenario").write_text(text)

    result = CliRunner().invoke(raftframe, ["fmt", str(path)])

    assert (result.exit_code, path.read_text()) == (2, text)
