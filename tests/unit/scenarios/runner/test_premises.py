"""A false `premise` makes a scenario "not exercised", in every output, and hides no violated property."""

import json
import subprocess
import sys
from contextlib import chdir

import pytest
from click.testing import CliRunner

from checker import RaftAdapter
from checker.model.system import MESSAGE_DISCARDED, Deliver, EventKind, Send, Step
from examples import small_raft
from scenarios import LineError, ScenarioSession
from scenarios.cli import raftframe
from scenarios.editor.worker import run_text
from scenarios.pytest_plugin import ScenarioFailure, conclude
from scenarios.runner import run_file

UNMET = "elect s1\npremise s2 is leader\n"
REASON = "not exercised: line 3: s2 is follower, not leader"


@pytest.fixture
def path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path / "a.scenario"


@pytest.fixture
def result_of(path):
    def run(text, **options):
        path.write_text(f"scenario: a test\n{text}\n")
        result = run_file(path, **options)
        assert result.errors == ()
        return result.instances[0]

    return run


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (UNMET, REASON),
        (UNMET + "premise s3 is leader", REASON),
        (UNMET + "expect s2 is leader\nnever s1 is leader\nsettle\nhold any\nheartbeat s2", REASON),
        ('premise one leader because "it reads"', "line 2: nobody leads (because: it reads)"),
        ("premise leader.term > 0", "line 2: there is no leader"),
        ("premise not no leader", "line 2: `not no leader` is false"),
        ("when one leader\n  premise quiet", "line 3: the run reached no premise"),
        ("define led\n  premise one leader\ncall led", "line 4: nobody leads"),
        ("known-bug: election_safety; a bug\npremise one leader", "line 3: nobody leads"),
        ("client c1 credit 1 to s2 as x => any\nsettle\npremise x is started", "x never started: s2 redirected it"),
        ("crash s2\ntry client c1 credit 1 to s2 as x\npremise x is ok\nexpect x is ok", "called x (yet)"),
        ("elect s1\npremise received(RequestVote)\npremise received(RequestVote)", "4: `RequestVote` was not received"),
        ("elect s1\npremise received(RequestVote to s2 nth 2)", "was not received"),
    ],
)
def test_an_unmet_premise_is_unknown_with_its_line_and_reason(result_of, text, reason):
    result = result_of(text)

    assert (result.verdict, result.failures, str(result.unmet_premise)) == ("unknown", (), result.reason)
    assert result.reason.endswith(reason)


@pytest.mark.parametrize(
    ("text", "check"),
    [
        ("premise no leader\nexpect one leader", "expect"),
        ("expect one leader\npremise one leader", "expect"),
        ("never one leader\npremise one leader\nelect s1", "never"),
        ("elect s1\npremise one leader\nexpect s1.term unchanged", "expect"),
        ("state_map: votes_for_everybody\npremise one leader\ntimeout s1 s2\nsettle", "one_vote_per_term"),
        ("premise one leader\nexpect s1.state.nothing == 1", "action"),
    ],
)
def test_a_premise_hides_no_property_mistake_or_earlier_check(result_of, text, check):
    result = result_of(text)

    assert (result.verdict, result.failures[0].check, result.unmet_premise) == ("fail", check, None)


class Discarding:
    """Its names are the words `premise` and `received`, and the runtime of ann discards each message."""

    actors = ("ann", "received")
    local_kinds = (EventKind("premise", "premises"),)

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        if isinstance(event, Deliver):
            return Step(state, marks=(MESSAGE_DISCARDED,) * (actor == "ann"))
        return Step(state, (Send("received" if actor == "ann" else "ann", "hello"),))


discarding = Discarding()


@pytest.mark.parametrize(
    ("sender", "reason"),
    [("ann", ""), ("received", "not exercised: line 4: `hello` was discarded before the code of ann saw it")],
)
def test_a_discarded_message_is_not_received(result_of, sender, reason):
    text = f"premise {sender}\nsettle\npremise received is running and received(hello)"

    result = result_of(text, system=f"{__name__}:discarding")

    assert (result.ok, result.reason) == (not reason, reason)


@pytest.mark.parametrize(
    ("check", "warns"),
    [
        ("expect r is not ok", True),
        ("expect not (r is ok or no leader)", True),
        ("never r is ok\nsettle", True),
        ("expect all lacks y", True),
        ("eventually not s1 has committed y", True),
        ("expect not s1.log contains r", True),
        ("expect x is not ok", False),
        ("expect r is redirected and r is not ok", False),
        ("expect s3 is crashed\nwhen y is started\n  expect all lacks y", False),
    ],
)
def test_a_negative_check_on_an_operation_that_never_started_warns(result_of, check, warns):
    clients = "client c1 write to s1 as x\nclient c2 write to s2 as r => any\n"
    header, clients = ("system: checker.raft.adapter.builtin:raft\n", "") if check.endswith(" y") else ("", clients)

    result = result_of(f"{header}elect s1\n{clients}crash s3\ntry client c3 write to s3 as y\n{check}")

    assert (result.verdict, ["never started" in warning.message for warning in result.warnings]) == (
        "pass",
        [True] * warns,
    )


def test_a_check_on_a_pending_read_does_not_warn_if_the_read_is_redirected_later(result_of):
    result = result_of(
        "app: bank\noptions: linearizable_reads=on\nelect s1\nsettle\nisolate s1\nelect s2\n"
        "client c1 query to s1 as r\nexpect r is not ok\nheal\neventually s1 is follower\nsettle"
    )

    assert (result.verdict, result.warnings) == ("pass", ())


DISPATCHER = "system: tests.unit.scenarios.runner.systems:dispatcher\n"
TO_SEVEN = 'hand out at "to" (to 7)\nsettle\n'


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (f'{DISPATCHER}never "10.0.0.1:80".phase == BUSY\n{TO_SEVEN}', "10.0.0.1:80 took no step"),
        (f"{DISPATCHER}expect count(Job) == 0", "10.0.0.1:80, 7, to took no step"),
        (f"{DISPATCHER}try deliver Job\n{TO_SEVEN}expect not all.done contains 2", "line 3 had no effect"),
        (f"{DISPATCHER}{TO_SEVEN}expect not all.done contains 2\ntry deliver Job", None),
        ("elect s1\ncrash s2\ntry timeout s2\nexpect s2 is not leader", "line 4 had no effect"),
        ("elect s1\ncrash s2\ntry timeout s2\nexpect s3 is not leader", None),
        ("elect s1\ncrash s2\ntry timeout s2\nexpect s2 is crashed", None),
        ("elect s1\ncrash s2\ntry timeout s2\npremise s2 is crashed\nexpect s2 is not leader", None),
        ("timeout s1\nrepeat 3\n  try deliver RequestVote\nexpect no leader", None),
        ("isolate s3\nelect s1\nexpect s3.term == 0", None),
        ("settle\nexpect no leader", "s1, s2, s3 took no step"),
    ],
)
def test_a_negative_check_warns_if_its_subject_never_started(result_of, text, reason):
    result = result_of(text)

    assert result.verdict == "pass"
    assert [f"vacuous, since {reason}" in warning.message for warning in result.warnings] == [True] * bool(reason)


@pytest.mark.parametrize(
    ("form", "text"),
    [
        ("text", "1 unknown (1 not exercised)"),
        ("github", "line=3,col=1,title=raftframe%3A not-exercised"),
        ("sarif", '"not-exercised"'),
    ],
)
def test_each_format_reports_an_unmet_premise(path, form, text):
    path.write_text(f"scenario: a test\n{UNMET}")

    done = CliRunner().invoke(raftframe, ["run", path.name, "--format", form])

    assert (done.exit_code, REASON in done.stdout, text in done.stdout) == (3, True, True)


def test_json_counts_an_unmet_premise_as_unknown(path):
    path.write_text(f"scenario: a test\n{UNMET}")

    report = json.loads(CliRunner().invoke(raftframe, ["run", path.name, "--json"]).stdout)

    assert (report["passed"], report["unknown"], report["not_exercised"]) == (0, 1, 1)
    assert report["results"][0]["instances"][0]["not_exercised"] == {"line": 3, "reason": "s2 is follower, not leader"}


def test_pytest_fails_a_scenario_that_is_not_exercised(result_of):
    with pytest.raises(ScenarioFailure, match=REASON):
        conclude(result_of(UNMET))


def test_an_editor_marks_the_unmet_premise(path):
    (problem,) = run_text(str(path), {str(path): f"scenario: a test\n{UNMET}"})["problems"]

    assert (problem["span"]["line"], problem["text"], problem["is_error"]) == (3, REASON, False)


def test_a_session_with_an_unmet_premise_does_not_finish_silently():
    session = ScenarioSession.begin()

    session.execute("premise one leader")

    with pytest.raises(LineError, match="not exercised"):
        session.finish()


def test_fmt_keeps_the_bracket_of_received(path):
    path.write_text("scenario: a test\n\npremise  received ( any s1->s2 )\n")

    CliRunner().invoke(raftframe, ["fmt", path.name])

    assert path.read_text().endswith("\npremise received(any s1 -> s2)\n")


@pytest.mark.parametrize(("term", "verdict"), [(7, "pass"), (8, "unknown")])
def test_a_file_for_each_setting_is_exercised_if_one_setting_meets_its_premise(result_of, term, verdict):
    result = result_of(f"settings: each\npremise s1.term == {term}", system=f"{__name__}:with_first_terms")

    assert result.verdict == verdict


def _cluster(names, term):
    class Server(small_raft.Server):
        def __init__(self, *arguments):
            super().__init__(*arguments)
            self.term = max(self.term, term)

    return small_raft.cluster(names, Server)


with_first_terms = RaftAdapter(_cluster, server=small_raft.server, settings={"term": [0, 7]})


def test_only_a_systems_own_programs_count_as_its_code(result_of, tmp_path):
    (tmp_path / "lamp.py").write_text('import time\nstate, OFF = "on", "dark"\ntime.sleep(1)\n')
    (tmp_path / "lamps.py").write_text(
        "from checker import ObjectSystem\n"
        'system = ObjectSystem(["a"], lambda _, node: node.run_program("python lamp.py"))\n'
    )
    own = result_of("system: lamps:system\nexpect a.state != darrk")
    (tmp_path / "other").mkdir()
    with chdir(tmp_path / "other"):
        later = result_of(f"{DISPATCHER}expect count(Job) == 0")

    assert "did you mean `dark`?" in own.reason
    assert ["took no step" in warning.message for warning in later.warnings] == [True]


@pytest.mark.parametrize(("other", "codes"), [(None, (3, 5)), ("timeout s1", (0, 0))])
def test_a_run_of_only_skips_does_not_pass(path, other, codes):
    path.write_text("scenario: a test\nmodes: threads\n\ntimeout s1\n")
    if other:
        path.with_name("other.scenario").write_text(f"scenario: another test\n\n{other}\n")

    done = subprocess.run([sys.executable, "-m", "pytest", "-q"], capture_output=True, check=False)

    assert (CliRunner().invoke(raftframe, ["run", "."]).exit_code, done.returncode) == codes
    assert CliRunner().invoke(raftframe, ["replay", path.name]).exit_code == 3


def test_a_baseline_accepts_a_file_that_is_not_exercised(path):
    path.write_text(f"scenario: a test\n{UNMET}")
    path.with_name("other.scenario").write_text("scenario: another test\n\ntimeout s1\n")

    flags = [], ["--record-failures=known.json"], ["--known-failures=known.json"]

    assert [CliRunner().invoke(raftframe, ["run", ".", *flag]).exit_code for flag in flags] == [3, 0, 0]


@pytest.mark.parametrize(
    ("lines", "verdict"),
    [
        ("when s2 is leader\n  expect s2.term == 1", "unknown"),
        ("when s1 is leader\n  expect s2.term == 1", "pass"),
        ("when s2 is leader\n  expect s2.term == 1\nexpect one leader", "pass"),
        ("when s2 is leader\n  crash s2", "pass"),
    ],
)
def test_a_run_that_leaves_out_all_its_checks_does_not_pass(result_of, lines, verdict):
    assert result_of(f"elect s1\n{lines}").verdict == verdict
