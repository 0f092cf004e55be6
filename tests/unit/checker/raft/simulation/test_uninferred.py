"""If the inference of a command line fails, `check` goes on with the runs that only the clock drives."""

import json
import pickle
import runpy
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker import AdapterError, RaftAdapter
from checker.model.system import Deliver, Local, as_steps
from checker.objects.world.guard import GUARD
from examples.small_raft import cluster, server
from scenarios.commands.check import fallback
from scenarios.runner.user_code import load_system
from tests.unit.checker.raft.drafting.raft_program import NODE

FORM = {
    "system": '"python node.py 800{number} {all:800{number} }"',
    "command": "lambda s, n: s.server.propose(n)",
    "server": "lambda s: dict(role=s.server.role, term=s.server.term, log=s.server.log, commit=s.server.commit)",
    "servers": "3",
    "without": '["split_votes"]',
}
ONE_THREAD_AT_A_TIME = (
    "def main(",
    """import threading
def locked(method, lock=threading.RLock()):
    def call(*given):
        with lock:
            return method(*given)
    return call
Server.tick, Server.propose, Server.receive = map(locked, (Server.tick, Server.propose, Server.receive))
def main(""",
)
OPAQUE = [
    ("json.dumps(message).encode()", "json.dumps(message).encode()[::-1]"),
    ("json.loads(data)", "json.loads(data[::-1])"),
]
ONLY_THE_CLOCK = "only the clock drove these runs: no core plan or scenario ran, and no rule that reads messages"
MAJORITY = "2 * count > len(self.peers) + 1"
WINS_WITH_TWO_VOTES = MAJORITY, f"count >= 2 if self.role == 'candidate' else {MAJORITY}"
ANY_LOG_WINS = "return (log_term, index) >= (self.term_at(len(self.log)), len(self.log))", "return True"
STOPS_AFTER_A_RESTART = "            server.tick()", "            is_new and server.tick()"
IS_NEW = "    while True:", "    is_new = not server.term\n    while True:"
# A voter handles a message only with its tenth timer after it, which no probe waits for.
LATE_INBOX = [
    ("_TICKS = 3, 1", "_TICKS = 100, 20"),
    ("    while True:", "    inbox, now = [], 0\n    while True:"),
    ("server.receive(str(sender), json.loads(data))", "inbox.append((now + 10, str(sender), json.loads(data)))"),
    (
        "            server.tick()",
        "            now += 1\n            server.tick()\n"
        "            while inbox and inbox[0][0] <= now: server.receive(*inbox.pop(0)[1:])",
    ),
]
FOUNDER = 'port == "8001" and not server.term'
LEADS_TERM_ONE = (
    "    while True:",
    f"""    if {FOUNDER}:
        server.role, server.term, server.vote = "candidate", 1, port
        server.save()
        for voter in ports: server.on_vote_reply(voter, True)
    server.term, server.vote = (server.term, server.vote) if server.term else (1, "8001")
    while True:""",
)
ONLY_VOTER = [
    (MAJORITY, "True"),
    ("elif self.ticks >= ELECTION_TICKS:", 'elif self.ticks >= ELECTION_TICKS and self.name == "8001":'),
]
POLLS_OFTEN = [("_TICKS = 3, 1", "_TICKS = 1100, 200"), ("settimeout(0.1)", "settimeout(0.001)")]
SAVES_NO_POLL = "grant=True)\n        self.save()", "grant=True)\n            self.save()"


def write(*edits, **arguments):
    program = NODE
    for old, new in (ONE_THREAD_AT_A_TIME, *edits):
        assert old in program
        program = program.replace(old, new)
    Path("node.py").write_text(program)
    given = ", ".join(f"{name}={code}" for name, code in (FORM | arguments).items())
    Path("form.py").write_text(f"from checker import RaftAdapter\nraft = RaftAdapter({given})\n")


@pytest.fixture
def check(call):
    def check(*flags, runs=3):
        code, output, errors = call("check", "--system", "form.py:raft", "--workers", "1", "--runs", str(runs), *flags)
        return code, " ".join((output + errors).split())

    return check


def test_a_raft_with_unread_messages_passes_and_is_told_the_cost(check):
    write(*OPAQUE)

    code, text = check()

    assert code == 0, text
    assert f"{ONLY_THE_CLOCK}. The types of the messages were not learnt; decode= or message=" in text
    assert "never happened" not in text and "majority_of_votes" not in text


def test_only_the_clock_drives_the_runs_and_no_property_needs_a_message(call):
    write(*OPAQUE)

    report = json.loads(call("check", "--system", "form.py:raft", "--workers", "1", "--runs", "3", "--json")[1])

    assert [*report["sampling"]["strategies"]] == ["timed"] and report["sampling"]["recoveries"]
    assert (report["verdict"], report["sampling"]["core"]) == ("pass", None)
    assert report["warnings"][0].startswith(ONLY_THE_CLOCK)
    assert report["events"].keys().isdisjoint({"timeout", "heartbeat", "timer"})
    assert {"one_vote_per_term", "promises_kept", "monotonic_log_terms"} & {*report["properties"]} == {
        "monotonic_log_terms"
    }


def test_a_rule_that_needs_only_the_fields_has_a_witness(call):
    write(*OPAQUE, WINS_WITH_TWO_VOTES, servers="5")

    report = json.loads(call("check", "--system", "form.py:raft", "--workers", "1", "--runs", "8", "--json")[1])

    [found] = report["violations"]
    assert (found["property"], found["found_by"]) == ("election_safety", "witness (informed_election)")


def test_a_raft_whose_timers_no_probe_understands_passes(check):
    write(*LATE_INBOX)

    code, text = check(runs=1)

    assert code == 0, text
    assert "The timers or the messages were not learnt" in text


def test_a_short_first_timeout_is_not_taken_for_the_election_timeout(check):
    short_first = "    udp.settimeout(0.1)", "    udp.settimeout(0.1 if server_has_run() else 0.001)"
    usual_later = "    while True:", "    while True:\n        server.term and udp.settimeout(0.1)"
    write(
        *OPAQUE,
        short_first,
        usual_later,
        ("def main(", 'server_has_run = Path(f"{sys.argv[1]}.json").exists\ndef main('),
    )

    code, text = check(runs=2)

    assert code == 0, text


@pytest.mark.parametrize(
    ("bug", "violated"), [([ANY_LOG_WINS], "leader_completeness"), ([STOPS_AFTER_A_RESTART, IS_NEW], "recovers")]
)
def test_a_bug_is_saved_as_a_scenario_that_passes_after_the_fix(call, check, monkeypatch, bug, violated):
    write(*OPAQUE, *bug)

    code, text = check("--write", "found.scenario", runs=60)
    assert code == 1 and violated in text, text
    assert call("run", "found.scenario")[0] == 1
    assert Path("found.scenario").read_text().count("elapse") < 5

    Path("fixed").mkdir()  # a process loads each program once
    Path("found.scenario").rename("fixed/found.scenario")
    monkeypatch.chdir("fixed")
    write(*OPAQUE)
    assert call("run", "found.scenario")[0] == 0


def test_the_search_goes_on_after_a_slow_inference(check, monkeypatch):
    write(("main(*sys", "for _ in range(50_000): pass\nmain(*sys"))
    monkeypatch.setattr(fallback, "LEAST_CPU_S", 1e-9)
    monkeypatch.setattr(fallback, "time_limit_s", lambda *_, **__: 0)
    monkeypatch.setattr(fallback, "TimeShare", SimpleNamespace(INFERENCE=1e-15))

    code, text = check(runs=1)

    assert code == 0, text
    assert "were not learnt in 1e-09 CPU seconds" in text


def test_the_first_import_of_a_library_does_not_count_against_the_inference():
    read = fallback._without_imports(iter([10.0, 11.0, 18.0, 20.0]).__next__)

    before = read()
    with GUARD.paused():
        during = read()

    assert (before, during, read()) == (1, 1, 3)


@pytest.mark.parametrize(
    "mistake",
    [
        {"server": FORM["server"].replace("server.commit", "server.commit + 2")},
        {"server": FORM["server"].replace("term=s.server.term", "term=0")},
        {"command": "lambda s, n: None"},
        {"command": "lambda s, n: s.server.log.append([s.server.term, n])"},
        {"decode": "lambda data: {}"},
    ],
    ids=["commit", "term", "command", "guard", "decode"],
)
def test_a_wrong_adapter_is_still_an_error(check, mistake):
    write(*OPAQUE, **mistake)

    code, text = check()

    assert code == 2, text


def report_of(call, runs):
    return json.loads(call("check", "--system", "form.py:raft", "--workers", "1", "--runs", str(runs), "--json")[1])


# Without `members`, a lone voter looks like a leader that ignores the majority. So it gets neither a pass nor a fail.
@pytest.mark.parametrize(
    ("design", "verdict"), [([], "pass"), (ONLY_VOTER, "unknown")], ids=["three voters", "one voter"]
)
def test_a_raft_whose_first_server_leads_from_its_start_has_no_violation(call, design, verdict):
    write(LEADS_TERM_ONE, *design)

    report = report_of(call, runs=4)

    assert report["verdict"] == verdict and report["sampling"]["recoveries"]
    assert "commit_on_majority" not in report["properties"] and "leader_completeness" in report["properties"]


def test_a_server_that_elects_itself_at_once_may_commit_alone(call):
    write(*OPAQUE, *ONLY_VOTER, ("_TICKS = 3, 1", "_TICKS = 1, 1"), ("settimeout(0.1)", "settimeout(0.05)"))

    report = report_of(call, runs=2)

    assert (report["verdict"], report["violations"]) == ("unknown", [])
    assert "s1 leads without votes, and so may commit alone: commit_on_majority needs `members`" in report["warnings"]


@pytest.mark.parametrize(
    "server",
    [
        "lambda s: dict(role=s.server.role, term=1, log=s.server.log, commit=s.server.commit)",
        FORM["server"].replace("s.server.role", '"leader"'),
    ],
    ids=["term", "role"],
)
def test_a_wrong_field_is_an_error_without_a_first_election(check, server):
    write(LEADS_TERM_ONE, server=server)

    code, text = check()

    assert code == 2, text


def test_a_raft_that_forgets_everything_in_a_restart_gets_a_verdict(call):
    write(("if self.file.exists()", "if False"))

    report = report_of(call, runs=30)

    assert report["verdict"] == "fail"
    assert any('events={"restart": None}' in warning for warning in report["warnings"])


def test_the_error_without_inference_is_shown_if_both_starts_fail(check):
    write(*OPAQUE, command="lambda s, n: s.server.propose(0)")

    code, text = check()

    assert code == 2 and "put the event's number into the command" in text, text


def test_a_raft_that_polls_over_a_thousand_times_before_its_election_starts(call):
    write(*POLLS_OFTEN, SAVES_NO_POLL)
    raft = runpy.run_path("form.py")["raft"].without_inference

    raft.validate()

    assert raft.probes.trial.is_whole


def test_the_network_is_tcp_although_the_inference_has_failed(call):
    listens = "    while True:", '    door = socket.create_server(("127.0.0.1", int(port) + 100))\n    while True:'
    write(listens, ("            server.tick()", "            pass"), trial="False")

    assert runpy.run_path("form.py")["raft"].network == "tcp"


def test_a_reply_to_an_absent_client_is_lost_with_a_warning(call):
    write(*OPAQUE, ("self.commit = index", 'self.commit = index; self.send("7000", "done")'))

    report = report_of(call, runs=1)

    assert report["verdict"] == "pass"
    assert any("127.0.0.1:7000" in warning for warning in report["warnings"])


def test_an_unread_vote_is_not_called_a_missing_one(call):
    write(*OPAQUE, trial="False")
    raft = runpy.run_path("form.py")["raft"]
    campaign = as_steps(raft.step("s1", raft.initial("s1"), Local("timeout")))[0]
    [vote] = as_steps(raft.step("s2", raft.initial("s2"), Deliver("s1", campaign.sends[0].message)))[0].sends
    event = Deliver("s2", vote.message)

    departure = raft.departure("s1", campaign.state, event, as_steps(raft.step("s1", campaign.state, event))[0])

    assert "not read as a vote" in str(departure) and "without a majority" not in str(departure)


def test_the_conformance_suite_needs_the_inference(call):
    write()

    code, _, errors = call("run", "portable", "--system", "form.py:raft.without_inference")

    assert code == 2 and "needs the inference" in errors


def test_the_adapter_without_inference_travels_to_workers(call, monkeypatch):
    write(*OPAQUE, servers=None)
    monkeypatch.syspath_prepend(Path.cwd())
    raft = load_system("form.py:raft.without_inference", None)
    variant = raft.with_servers(5)

    assert [pickle.loads(pickle.dumps(one)) for one in (raft, variant)] == [raft, variant]


def test_only_a_command_line_can_do_without_inference():
    with pytest.raises(AdapterError, match="only an adapter with a command line"):
        _ = RaftAdapter(cluster, server=server).without_inference


def test_a_blocked_call_is_named(check, monkeypatch):
    waits = "            self.save()\n            self.replicate()", "            threading.Event().wait(500)"
    never_commits = "self.commit = index", "pass"
    write(waits, never_commits)
    monkeypatch.setattr("checker.raft.adapter.inference.drafter.BLOCKED_CPU_S", 0)

    code, text = check()

    assert code == 2 and "the call of command= is still blocked at node.py:" in text and "in propose" in text, text


def test_a_slow_call_that_holds_no_lock_is_no_deadlock(check, monkeypatch):
    waits = "def main(", "def put(s, n):\n    s.propose(n)\n    threading.Event().wait(500)\ndef main("
    write(waits, command="lambda s, n: s.put(s.server, n)")
    monkeypatch.setattr("checker.raft.adapter.inference.drafter.BLOCKED_CPU_S", 0)

    code, text = check(runs=1)

    assert code == 3 and "still blocked" not in text, text


def test_a_tick_has_its_stated_period(call):
    reads_clock = "        self.ticks += 1", "        self.ticks += 1\n        self.now = time.monotonic()"
    ticked = [reads_clock, ("import json,", "import time, json,"), ("    udp.settimeout(0.1)\n", "")]
    fields = FORM["server"].replace("role=", 'data=getattr(s.server, "now", None), role=')
    write(*ticked, events='{"tick": lambda s: s.server.tick()}', tick_period_s="0.25", server=fields, trial="False")
    raft = runpy.run_path("form.py")["raft"]

    first = raft.step("s1", raft.initial("s1"), Local("elapse")).state
    second = raft.step("s1", first, Local("elapse")).state

    assert second.view.data - first.view.data == pytest.approx(0.25)


@pytest.mark.parametrize(("period", "words"), [(0, "write the seconds between two ticks"), (1, "needs one event")])
def test_a_period_needs_a_length_and_a_tick(check, period, words):
    write(tick_period_s=period)

    code, text = check()

    assert code == 2 and words in text, text


@pytest.mark.parametrize("arguments", [{}, {"decode": "__import__('json').loads"}])
def test_an_exception_of_a_server_in_its_first_election_is_a_failure(check, arguments):
    write(
        (
            "    def on_vote_reply(self, sender: str, grant: bool) -> None:\n",
            "    def on_vote_reply(self, sender: str, grant: bool) -> None:\n        assert sender == self.name\n",
        ),
        **arguments,
    )

    code, output = check()

    assert code == 1 and "no_handler_error violated" in output and "fails even without faults" in output, output


def test_the_first_index_is_inferred_although_an_entry_makes_a_server_raise(check):
    raises = "    def on_append_reply(self, "
    fields = FORM["server"].replace("commit=s.server.commit", "commit=s.server.commit - 1")
    assert fields != FORM["server"]
    write((raises, f"{raises}sender, **_):\n        assert not self.log\n\n    def unused(self, "), server=fields)

    code, output = check()

    assert code == 1 and "no_handler_error violated" in output, output


def test_an_exception_before_any_server_has_answered_blames_the_command_line(check):
    write(system='"python node.py 800{number} {all:{name} }"')

    code, output = check()

    assert code == 2 and "ValueError" in output, output
