"""`raftframe lab` runs a package in the layout of each year. `copier.go.txt` stands for it, and is no Raft."""

import runpy
import sys

import pytest

from checker import AdapterError, UsageError, lab_adapter
from checker.raft.adapter.commands import numbers_in
from checker.raft.lab import build_solution
from scenarios.commands import lab
from scenarios.raft.adapter.portable import FOLDER
from scenarios.runner import run_file
from tests.rafts.lab_projects import COPIER, write
from tests.rafts.tools import BIN, run
from tests.unit.checker.pipes.walks import compare_runs

APPLY_MESSAGE = """
type ApplyMsg struct {
	CommandValid, SnapshotValid bool
	Command interface{}
	CommandIndex, SnapshotIndex int
	Snapshot []byte
}
"""
PERSISTER = """package raft
type Persister struct{ state, snapshot []byte }
func (p *Persister) Save(state, snapshot []byte) { p.state, p.snapshot = state, snapshot }
func (p *Persister) ReadRaftState() []byte { return p.state }
func (p *Persister) ReadSnapshot() []byte { return p.snapshot }
func (p *Persister) RaftStateSize() int { return len(p.state) }
"""
TESTER = """package raft
import ("testing"; "6.824/labrpc"; crand "crypto/rand"; "math/big")
type config struct { t *testing.T; net *labrpc.Network }
func makeSeed() int64 { seed, _ := crand.Int(crand.Reader, big.NewInt(1000)); return seed.Int64() }
"""
CATCHES_UP = """scenario: a follower gets a snapshot, and keeps it over a restart
system: raft

elect s1
isolate s3
client c1 write to s1 as x => ok
compact s1
client c1 write to s1 as y => ok
heal
eventually s3 has applied x y
crash s3
restart s3
expect s3 has applied x
eventually s3 has applied y
"""
WRAPPING = """
func (rf *Raft) CondInstallSnapshot(_, _ int, _ []byte) bool { return true }
func unwrap(stored []byte) (data []byte) { labgob.NewDecoder(bytes.NewReader(stored)).Decode(&data); return data }
func wrap(data []byte) []byte {
	var buffer bytes.Buffer
	if data != nil { labgob.NewEncoder(&buffer).Encode(data) }
	return buffer.Bytes()
}
"""
WITH_PLACEHOLDER = """
func (rf *Raft) shown() []Entry {
	if rf.diskState.LastIncludedIndex > 0 { return rf.diskState.Log }
	return append([]Entry{{}}, rf.diskState.Log...)
}
"""
WITH_TIMEOUT = """
func callWithin(ms time.Duration, peer *labrpc.ClientEnd, method string, args, reply any) bool {
	time.Sleep(time.Millisecond) // so that the RPC begins early in a tick
	began := time.Now()
	return peer.Call(method, args, reply) && time.Since(began) < ms*time.Millisecond
}
"""
WITH_RETRIES = """
func (rf *Raft) persevere(ms time.Duration, peer *labrpc.ClientEnd, method string, args, reply any) bool {
	for term := rf.diskState.Term; term == rf.diskState.Term; time.Sleep(ms * time.Millisecond) {
		if peer.Call(method, args, reply) { return true }
	}
	return false
}
"""
under_test = None


def changed(text, *pairs):
    for old, new in pairs:
        assert old in text, old
        text = text.replace(old, new)
    return text


def before_2025(prefix):
    """Return the copier with its own ApplyMsg and Persister, and with this prefix in its imports."""
    without = [(text, "") for text in ('\t"6.5840/raftapi"\n\t"6.5840/tester1"\n', "raftapi.", "tester.")]
    return changed(COPIER, ("raftapi.Raft", "*Raft"), *without, ("6.5840/", prefix)) + APPLY_MESSAGE


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


@pytest.fixture
def solution(tmp_path):
    """Return a function that writes the copier with changes and with lines for its fields, and returns its adapter."""

    def adapter(*pairs, lines="", more="", **options):
        write(tmp_path, {"raft1/raft.go": changed(COPIER, *pairs) + more, "fields.txt": lines})
        return lab_adapter(tmp_path / "raft1", fields=tmp_path / "fields.txt", **options)

    return adapter


@pytest.fixture
def failures(tmp_path, monkeypatch):
    """Return a function that runs `CATCHES_UP` on an adapter, and returns the reasons for which it fails."""

    def reasons(adapter):
        monkeypatch.setattr(sys.modules[__name__], "under_test", adapter)
        write(tmp_path, {"a.scenario": CATCHES_UP})
        (result,) = run_file(tmp_path / "a.scenario", system=f"{__name__}:under_test").instances
        assert result.verdict in ("pass", "fail"), result.reason
        return " ".join(failure.violation.reason for failure in result.failures)

    return reasons


@pytest.mark.parametrize(("heard", "verdict"), [("time.Now()", "pass"), ("rf.heard", "fail")])
def test_a_heartbeat_must_reset_the_election_timer(heard, verdict, solution, monkeypatch):
    adapter = solution(("reply.Success = time.Now()", f"reply.Success = {heard}"))
    monkeypatch.setattr(sys.modules[__name__], "under_test", adapter)
    file = FOLDER / "elections" / "heartbeat_restarts_the_timer.scenario"

    (result,) = run_file(file, system=f"{__name__}:under_test").instances

    assert (result.verdict, "election timer of s2" in repr(result.failures)) == (verdict, verdict == "fail")


@pytest.mark.parametrize(("timeout", "without", "verdict"), [(5, ["clock"], "skip"), (5, [], "fail"), (30, [], "pass")])
def test_the_clock_fails_an_rpc_timeout_below_one_tick(timeout, without, verdict, solution, monkeypatch):
    call = 'peer.Call("Raft.RequestVote"', f'callWithin({timeout}, peer, "Raft.RequestVote"'
    polling = "10 * time.Millisecond", "25 * time.Millisecond"
    adapter = solution(call, polling, more=WITH_TIMEOUT, without=without)
    monkeypatch.setattr(sys.modules[__name__], "under_test", adapter)

    (result,) = run_file(
        FOLDER / "timing" / "crashed_leader_is_replaced.scenario", system=f"{__name__}:under_test"
    ).instances

    assert result.verdict == verdict


@pytest.mark.parametrize(
    ("method", "lines"),
    [
        ("RequestVote", "isolate s1\ntimeout s1\ntimeout s1\ntimeout s1\nexpect s1.term == 3"),
        ("AppendEntries", "elect s1\nisolate s3\n" + "heartbeat s1\ndeliver AppendEntries s1 -> s2\nexchange\n" * 3),
    ],
    ids=["timeout", "heartbeat"],
)
@pytest.mark.parametrize("backoff_ms", [0, 10])
def test_a_repeated_rpc_is_not_taken_for_a_timer(method, lines, backoff_ms, solution, tmp_path, monkeypatch):
    call = f'peer.Call("Raft.{method}"', f'rf.persevere({backoff_ms}, peer, "Raft.{method}"'
    monkeypatch.setattr(sys.modules[__name__], "under_test", solution(call, more=WITH_RETRIES))
    write(tmp_path, {"a.scenario": f"scenario: retries\nsystem: raft\nsettings: patience=1\n\n{lines}\n"})

    (result,) = run_file(tmp_path / "a.scenario", system=f"{__name__}:under_test").instances

    assert (result.verdict, list(result.failures)) == ("pass", [])


@pytest.mark.parametrize(
    ("flags", "features"),
    [([], {"strict_recovery", "clock", "any_role"}), (["--without=clock", "--without=any_role"], {"strict_recovery"})],
)
def test_the_written_adapter_lacks_only_what_is_left_out(flags, features, tmp_path, monkeypatch):
    monkeypatch.setattr(lab, "_call", lambda *_: 0)
    write(tmp_path, {"raft1/raft.go": COPIER})
    monkeypatch.chdir(tmp_path)

    lab.command.main(["raft1", "--no-trial", *flags], standalone_mode=False)

    raft = runpy.run_path("reports/lab_solution.py")["raft"]
    assert raft.features & {"strict_recovery", "clock", "any_role"} == features


def test_an_unknown_name_of_without_is_refused_before_anything_is_written(tmp_path, monkeypatch):
    write(tmp_path, {"raft1/raft.go": COPIER})
    monkeypatch.chdir(tmp_path)

    with pytest.raises(UsageError, match=r"did you mean .?clock"):
        lab.command.main(["raft1", "--no-trial", "--without=clok"], standalone_mode=False)

    assert not (tmp_path / "reports").exists()


LAYOUTS = {
    "2025": {
        "go.mod": "module 6.5840\n\ngo 1.22\n\nrequire example.invalid/for/the/tests v1.0.0\n",
        "raft/raft.go": COPIER,
        "raft/server.go": 'package raft\nimport "6.5840/tester1"\ntype rfsrv struct{ group *tester.ServerGrp }\n',
        "raft/raft_test.go": "not read",
        "labrpc/labrpc.go": "not read",
    },
    "2021": {
        "go.mod": 'module "6.824"\n\ngo 1.15\n',
        "raft/raft.go": before_2025("6.824/"),
        "raft/persister.go": PERSISTER,
        "raft/config.go": TESTER,
        "raft/own.go": 'package raft\nimport "6.824/util"\nvar seed = makeSeed() + util.One\n'
        "func (rf *Raft) CondInstallSnapshot(_, _ int, _ []byte) bool { return true }\n",
        "util/util.go": "package util\nconst One = 1\n",
    },
    "2020": {"raft/raft.go": before_2025("../"), "raft/persister.go": PERSISTER},
    "2018, without persister.go": {"raft/raft.go": before_2025("")},
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_layout_of_each_year_runs_and_stays_unchanged(layout, tmp_path, failures):
    write(tmp_path / "src", LAYOUTS[layout])
    before = contents(tmp_path / "src")

    assert failures(lab_adapter(tmp_path / "src" / "raft")) == ""
    assert contents(tmp_path / "src") == before


@pytest.mark.parametrize(("release", "last"), [("1.15", "2"), ("1.22", "0")])
def test_loop_variables_mean_what_the_go_mod_of_the_solution_says(release, last, tmp_path, solution):
    write(tmp_path, {"go.mod": f"module 6.5840\n\ngo {release}\n"})
    more = "func init() { var seen []*int; for i := range peersOf { seen = append(seen, &i) }; panic(*seen[0]) }\n"

    with pytest.raises(UsageError, match=f"panic: {last}"):
        solution(more=more + "var peersOf [3]int\n").validate()


def test_linearizable_can_read_the_numbers_of_the_commands(solution):
    assert numbers_in("107", solution().probes.trial.command_pattern) == (7,)


def test_a_solution_may_have_a_generic_method(solution):
    assert len(solution(more="func (rf *Raft) same[T any](value T) T { return value }\n").actors) >= 3


def test_a_service_that_is_refused_each_snapshot_stays_behind(solution, failures):
    refusal = "func (rf *Raft) CondInstallSnapshot(_, _ int, _ []byte) bool { return false }\n"

    assert "index 2, but the service expects index 1" in failures(solution(more=refusal))


@pytest.mark.parametrize(
    ("right", "wrong", "reason"),
    [
        ("SnapshotIndex: rf.applied}", "SnapshotIndex: 7}", "SnapshotIndex 7, which was taken at index 1"),
        ("Save(buffer.Bytes(), rf.snapshot)", "Save(buffer.Bytes(), nil)", "applied"),
        ("covered := index", "rf.commitIndex = 0; covered := index", "takes commit from 1 to 0"),
        ("CommandIndex: rf.applied + 1", "CommandIndex: 1", "index 1, but the service expects index 2"),
    ],
)
def test_a_bug_of_snapshots_or_of_applying_is_found(right, wrong, reason, solution, failures):
    assert reason in failures(solution((right, wrong), trial=False))


def test_a_raft_of_2021_may_store_the_snapshot_inside_its_own_struct(solution, failures):
    pairs = (
        ("Save(buffer.Bytes(), rf.snapshot)", "Save(buffer.Bytes(), wrap(rf.snapshot))"),
        ("persister.ReadSnapshot()", "unwrap(persister.ReadSnapshot())"),
    )

    assert failures(solution(*pairs, more=WRAPPING)) == ""


def test_a_log_may_lose_its_placeholder_with_the_first_snapshot(solution, failures):
    pairs = (
        ("Command interface{}\n", "Command interface{}\n\tIndex int\n"),
        ("command})", "command, rf.diskState.LastIncludedIndex + len(rf.diskState.Log) + 1})"),
    )

    assert failures(solution(*pairs, more=WITH_PLACEHOLDER, lines="log = rf.shown()")) == ""


def test_lines_name_unusual_fields(solution, failures):
    pairs = ("commitIndex", "safe"), ("Leader\n", "Boss\n"), ("== Leader", "== Boss"), ("Success", "Fine")
    lines = "# mine\ncommit = rf.safe\nleader = rf.state == Boss\ncandidate = false\nsuccess = reply.Fine\n"

    assert failures(solution(*pairs, lines=lines)) == ""


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ("commit = rf.comitIndex", r"(?s)fields.txt:1: rf.comitIndex undefined.*commitIndex int.*diskState.Log"),
        ("\ncommit = rf.snapshot", r"fields.txt:2: rf.snapshot is of type \[\]byte, but must be a whole number"),
        ("success = reply.Ok", r"(?s)reply.Ok undefined.*reply \(\*AppendEntriesReply\): Success bool"),
        ("comit = rf.commitIndex", 'no line is called "comit"; the names are leader, '),
        ("commit: rf.commitIndex", "write a name and a Go expression"),
        ("term = 1\nterm = 2", "term is also in .*fields.txt:1"),
    ],
)
def test_a_wrong_line_is_named_with_the_fields_that_exist(lines, message, solution):
    with pytest.raises(UsageError, match=message):
        solution(lines=lines)


def test_a_field_without_a_usual_name_asks_for_its_line(solution):
    with pytest.raises(UsageError, match=r"(?s)write a line like commit = rf.commitIndex.* safe int"):
        solution(("commitIndex", "safe"))


def test_a_line_that_names_the_wrong_field_fails_the_trial(solution):
    with pytest.raises(AdapterError, match="without faults"):
        solution(lines="term = rf.me").validate()


def test_the_compiler_names_the_line_of_the_original(solution, tmp_path):
    line = COPIER.splitlines().index("\tvar buffer bytes.Buffer") + 1

    with pytest.raises(UsageError, match=rf"raft1/raft.go:{line}:\d+: undefined: bytes.Bufer"):
        solution(("bytes.Buffer", "bytes.Bufer"))


def test_a_handler_is_known_by_its_arguments_and_make_may_take_options(solution):
    renamed = ("AppendEntries", "Sync"), ("Copy               Stored", "Copy Stored; Entries []Entry")
    sent = ("*d, rf.snapshot}", "*d, nil, rf.snapshot}")

    solution(*renamed, sent, ("ApplyMsg) raftapi.Raft", "ApplyMsg, _ ...int) raftapi.Raft")).validate()


def test_an_empty_method_snapshot_means_no_snapshots(solution, tmp_path):
    solution(("Raft) Snapshot(", "Raft) unused("), more="func (rf *Raft) Snapshot(index int, snapshot []byte) {}\n")

    assert build_solution(tmp_path / "raft1", tmp_path / "fields.txt").features == ()


@pytest.mark.parametrize("order", ["fixed", "paused"])
def test_live_servers_answer_like_those_that_repeat_their_histories(order, solution):
    silent = ("applyCh <- message", "_ = message")  # its logs diverge, and the service would object
    system = solution(silent, trial=False).system.with_settings({"order": order})

    seen = compare_runs(system, runs=4, events=120)

    assert seen.keys() >= {"timeout", "heartbeat", "command", "restart", "message"}


def test_the_command_finds_two_leaders_and_writes_nothing_into_the_solution(tmp_path, monkeypatch, capsys):
    file, call = "portable/elections/one_vote_for_two_candidates", lab._call  # the whole suite would take minutes
    monkeypatch.setattr(lab, "_call", lambda other, words: call(other, [{"portable": file}.get(x, x) for x in words]))
    noise = 'package raft\nimport ("fmt"; "os")\nfunc init() { fmt.Println("hi"); os.WriteFile("log", nil, 0o644) }\n'
    write(tmp_path, {"raft1/raft.go": COPIER, "raft1/noise.go": noise})
    before = contents(tmp_path / "raft1")
    monkeypatch.chdir(tmp_path / "raft1")

    assert lab.command.main(["."], standalone_mode=False) == 1

    printed = capsys.readouterr().out
    assert "  commit = rf.commitIndex\n" in printed
    assert f"FAIL      {file}" in printed
    assert contents(tmp_path / "raft1") == before
    again = (file, "--system", "reports/lab_solution.py:raft")
    assert "vote" in run(tmp_path, BIN / "raftframe", "replay", *again, code=1)
