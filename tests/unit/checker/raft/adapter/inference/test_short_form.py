"""A `RaftAdapter` of a command line infers its conventions, and its errors name the way out."""

import runpy
import sys
from pathlib import Path
from types import ModuleType

import pytest

from checker import AdapterError, RaftAdapter
from checker.objects import system as objects
from checker.objects.steps.runner import ObjectRunner
from checker.objects.world.randomness import FIXED_GAP
from checker.raft.adapter.trial import votes_at_once
from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.run import Run
from examples.small_raft import cluster, server
from tests.unit.checker.raft.drafting.raft_program import NODE

LINE = "python node.py 800{number} {all:800{number} }"
FORM = {
    "system": repr(LINE),
    "command": "lambda s, n: s.server.propose(n)",
    "server": "lambda s: dict(role=s.server.role, term=s.server.term, log=s.server.log, commit=s.server.commit)",
    "without": '["split_votes"]',
}
FIRST = "portable/elections/first_election"


@pytest.fixture
def run(call):
    """Return a function that runs scenarios on the form with other arguments, for a program with *edits*."""

    def run(*scenarios, edits=(), **arguments):
        program = NODE
        for old, new in edits:
            assert old in program
            program = program.replace(old, new)
        Path("node.py").write_text(program)
        given = ", ".join(f"{name}={code}" for name, code in (FORM | arguments).items() if code)
        Path("form.py").write_text(f"import json\nfrom checker import RaftAdapter\nraft = RaftAdapter({given})\n")
        code, output, errors = call("run", *(scenarios or [FIRST]), "--system", "form.py:raft", "--workers", "1")
        return code, " ".join((output + errors).split())

    return run


ODD_FIELDS = """lambda s: dict(
    role=["follower", "candidate", "leader"].index(s.server.role), term=s.server.term, vote=s.server.vote,
    log=[{"t": t, "op": op} for t, op in [(0, None), *s.server.log]], commit=s.server.commit)"""
NEXT_INDEX = [
    ("index=index + len(entries), grant=True", "index=index + len(entries) + 1, grant=True"),
    ("            self.match[sender] = max(", "            index -= grant\n            self.match[sender] = max("),
]
SHIFTED = '**{k: v %s (k in ("index", "commit")) if type(v) is int else v for k, v in %s.items()}'
FROM_ZERO = [
    ("self.term, **fields}", f"self.term, {SHIFTED % ('-', 'fields')}}}"),
    ("(sender, **message)", f"(sender, {SHIFTED % ('+', 'message')})"),
]


@pytest.mark.parametrize(
    "changes",
    [
        {"server": ODD_FIELDS},
        {"edits": NEXT_INDEX},
        {"edits": FROM_ZERO, "server": FORM["server"].replace("server.commit", "server.commit - 1")},
    ],
    ids=["numbers and a placeholder", "next index", "first index 0"],
)
def test_conventions_are_inferred(run, changes):
    code, text = run("portable/commit/figure_8", **changes)

    assert code == 0 and "1 passed" in text, text


@pytest.mark.parametrize("ticks", [2, 3])  # with 3, a server ignores candidates until it campaigns
def test_voters_may_ignore_candidates_after_their_start(run, ticks):
    guard = f'if kind == "request_vote" and self.role == "follower" and self.ticks < {ticks}: return'

    code, text = run(edits=[("if term > self.term:", f"{guard}\n        if term > self.term:")])

    assert code == 0 and "1 passed" in text, text


def test_a_bug_of_the_program_is_found(run):
    careless = "return (log_term, index) >= (self.term_at(len(self.log)), len(self.log))", "return True"

    code, text = run("portable/elections/longer_log_of_an_older_term_loses", edits=[careless])

    assert code == 1 and "election_restriction" in text, text


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"command": "lambda s, n: s.node.propose(n)"}, "client call raised AttributeError"),
        ({"command": "lambda s, n: None"}, "appends no entry"),
        ({"command": "lambda s, n: s.server.log.append([s.server.term, n])"}, 'habits=["unguarded_commands"]'),
        ({"server": "lambda s: dict(role=s.role)"}, "has no variable 'role'"),
        ({"server": FORM["server"].replace("role=", "state=")}, "server= returns no 'role'"),
        ({"server": FORM["server"].replace("server.commit", "server.commit + 2")}, "`commit` is not that of"),
        ({"system": repr(LINE.replace("node", "absent"))}, "absent.py"),
        ({"decode": "lambda data: {}"}, "message_aliases"),
        ({"edits": [("if self.file.exists()", "if False")]}, 'events={"restart": None}'),
        ({"edits": [("_TICKS = 3, 1", "_TICKS = 3000, 1")]}, "skip that time with start_wait_s"),
        (
            {"server": FORM["server"].replace("s.server.role", '"leader"'), "decode": "lambda _: {}"},
            "leads from its start",
        ),
        ({"decode": "lambda data: {}"}, "cannot show their types, trial=False"),
    ],
)
def test_a_mistake_is_named_with_its_way_out(run, changes, words):
    code, text = run(**changes)

    assert code == 2 and words in text, text


@pytest.mark.parametrize(
    ("system", "arguments", "words"),
    [
        (LINE, {"command": None}, "needs the client call and the fields"),
        (LINE, {"server": None}, "needs the client call and the fields"),
        ("node.py {index}", {}, "as in servers=3"),
        (["a.py", "b.py", "c.py"], {"servers": 4}, "there are 3 command lines"),
        (LINE, {"decode": "json"}, "write a function"),
        (cluster, {}, "command= belongs to a command line"),
    ],
)
def test_a_wrong_argument_is_refused_at_once(system, arguments, words):
    with pytest.raises(AdapterError, match=words):
        RaftAdapter(system, **{"command": print, "server": server, **arguments})


@pytest.mark.parametrize(
    "changes",
    [
        {"decode": "lambda data: json.loads(data) if json.loads(data)['term'] < 3 else 1 / 0"},
        {"server": FORM["server"].replace("term=s.server.term", "term=[0, 1, 2][s.server.term]")},
        {"server": FORM["server"].replace("term=s.server.term", "term=s.server.term if s.server.term < 3 else '3'")},
        {"command": "lambda s, n: s.server.propose(n) if s.server.term < 3 else 1 / 0"},
    ],
    ids=["decode", "server", "type", "command"],
)
def test_a_late_error_of_the_adapter_is_no_violation(run, changes):
    Path("late.scenario").write_text(
        "scenario: late\nformat: 3\n\nelect s1\nelect s2\nelect s3\nclient c1 write to s3\n"
    )

    code, text = run("late.scenario", **changes)

    assert code == 2 and "the adapter's" in text and "no_handler_error" not in text, text


@pytest.mark.parametrize(
    "changes", [{"servers": "3"}, {"edits": [("    udp = ", "    assert len(ports) < 5\n    udp = ")]}]
)
def test_the_scenarios_of_other_sizes_are_counted(run, changes):
    code, text = run(FIRST, "portable/replication/five_servers", **changes)

    assert code == 0 and "loses 1 of these 2 scenarios" in text and "1 passed, 1 skipped" in text, text


IGNORES = 'if kind == "request_vote" and self.term and self.role == "follower" and self.ticks < 2: return'
STICKY = [("if term > self.term:", f"{IGNORES}\n        if term > self.term:")]


@pytest.mark.parametrize(("edits", "is_eager"), [([], True), (STICKY, False)])
def test_time_passes_at_voters_only_if_they_need_it(run, edits, is_eager):
    code, text = run("portable/commit/committed_entry_outlives_its_leader", edits=edits)

    assert (code, runpy.run_path("form.py")["raft"].probes.shows(votes_at_once)) == (0, is_eager), text


def test_the_suite_takes_few_snapshots_of_a_program(run, monkeypatch):
    skipped, decide = [], ObjectRunner._needs_no_snapshot
    monkeypatch.setattr(
        ObjectRunner, "_needs_no_snapshot", lambda *given: skipped.append(decide(*given)) or skipped[-1]
    )
    run(FIRST)
    skipped.clear()

    code, text = run("portable/commit/figure_8")

    assert code == 0 and sum(skipped) > len(skipped) / 2, text


SCHEMA = """import fastapi
field = fastapi.ModelField()
field.ref = str(id(field))
main(*sys"""


def test_an_address_in_a_schema_of_fastapi_is_no_nondeterminism(run, monkeypatch):
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "on")
    kind = type("ModelField", (), {"__module__": "fastapi._compat.v2"})
    monkeypatch.setitem(sys.modules, "fastapi", library := ModuleType("fastapi"))
    library.ModelField = kind

    code, text = run(edits=[("main(*sys", SCHEMA)])

    assert code == 0, text


def test_the_advice_about_random_numbers_can_be_followed(run):
    edits = [("            server.tick()", "            __import__('random').random()\n            server.tick()")]

    followed = run(edits=edits, explore_random="True")

    assert "explore_random=True" in FIXED_GAP and "ObjectSystem" not in FIXED_GAP
    assert followed[0] == 0 and "only a few of their values" not in followed[1], followed[1]


def test_the_warning_for_an_unknown_address_fits_a_command_line(run):
    code, text = run(command="lambda s, n: s.udp.sendto(b'done', ('client', 9)) and s.server.propose(n)")

    assert code == 0 and "client:9" in text and "make=" not in text, text


def test_a_skip_says_why_an_adapter_lacks_a_feature_that_nobody_declares(run):
    scenarios = "portable/messages/conceding_keeps_the_vote", "portable/commit/figure_8"

    _, text = run(*scenarios, network='"fifo"', events='{"restart": None}')

    assert '`reordering` of network="unordered"' in text and "`persistence` of servers that restart" in text, text


def test_a_program_gets_no_exhaustive_search_beside_its_runs(run):
    run()
    guide = AdapterGuide(runpy.run_path("form.py")["raft"])

    assert (guide.polling_factor, guide.has_exhaustive_part) == (1, False)


def test_five_servers_are_not_probed_for_connections_that_three_do_not_open(run, monkeypatch):
    run()
    raft, sizes, find = runpy.run_path("form.py")["raft"], set(), objects.find_opening
    monkeypatch.setattr(objects, "find_opening", lambda *given: sizes.add(len(given[0].actors)) or find(*given))

    assert (len(raft.with_servers(5).actors), sizes) == (5, {3})


def test_an_error_of_the_adapter_names_the_failed_write_before_it(run):
    run(edits=[("server.tick()\n", "try: server.tick()\n            except OSError: del server.term\n")])
    cluster = Run.of(runpy.run_path("form.py")["raft"], live=True)
    cluster.fire(0, "fail write")

    with pytest.raises(AdapterError, match=r"after a simulated write failed; .*without=\[.disk_faults.\]"):
        cluster.fire(0, "timeout")


def test_a_vote_is_read_that_only_a_voter_shows_until_its_first_heartbeat(run):
    omits_its_own = '"candidate", self.term + 1, self.name', '"candidate", self.term + 1, None'
    clears = "commit: int) -> None:\n", "commit: int) -> None:\n        self.vote = None\n"
    fields = FORM["server"].replace("role=", "vote=s.server.vote, role=")

    code, text = run(edits=[omits_its_own, clears], server=fields)

    assert code != 2, text
    assert any("vote is read as" in reason for reason in runpy.run_path("form.py")["raft"].variant.conventions.reasons)
