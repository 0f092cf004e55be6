"""The data that each release stored opens whole.

Kernels are interpreted here, as on a machine with an empty cache. Samples that start a search also get machine code.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from click.testing import CliRunner

from bank_app.app import Balance, Credit, Query
from bank_app.client import bank_client
from bank_app.udp_server import UDPBankTellerServer, udp_bank
from bank_app.wire import BANK_CODEC
from checker.engine.native.compiled import KERNELS
from checker.traces.json_format import VERSION
from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import loopback_addresses
from raftframe.effects import Done
from raftframe.entries import Command
from raftframe.storage.sqlite import SqliteLogStore
from scenarios.cli import raftframe as command_line
from scenarios.commands.projects.scaffold import LIBRARY, library_files
from tests.tidy.commands import run_raftframe

from .support import each_release, sample, since, source_of

pytestmark = pytest.mark.always

NAMES = ("s1", "s2", "s3")


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(KERNELS, "python")


@pytest.fixture(params=["python", "native"])
def each_kernel(request, in_folder, monkeypatch):
    monkeypatch.setenv(KERNELS, request.param)


def report_of(*words):
    """Run a command that imports the sample's modules in its own process. Return its exit code and its JSON."""
    output = Path("output").resolve()
    code = run_raftframe(["raftframe", *words, "--json"], Path.cwd(), dict(os.environ), output)
    printed = output.read_text()
    assert code in (0, 1), printed
    return code, json.JSONDecoder().raw_decode(printed, f"\n{printed}".index("\n{"))[0]  # stderr is there too


def raftframe(*words):
    result = CliRunner().invoke(command_line, words, standalone_mode=False, catch_exceptions=False)
    return result.return_value or result.exit_code, result.stdout


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()}


@each_release
@pytest.mark.parametrize("name", ["bank_stopped.tar.xz", "bank_killed.tar.xz"])
def test_a_bank_has_its_logs_balance_and_sessions(release, name, tmp_path):
    expected = sample(release, name, tmp_path / "bank")
    copy = shutil.copytree(tmp_path / "bank", tmp_path / "copy")

    for server in NAMES:
        path = copy / server / f"{server}.sqlite"
        with closing(SqliteLogStore(path, cluster="bank", identity=server, codec=BANK_CODEC)) as store:
            state = store.load()
        found = {"term": state.term, "voted_for": state.voted_for, "last_index": state.log.last_index}
        found |= {"entries": len(list(state.log)), "snapshot": state.snapshot.last_index}
        assert found == expected["logs"][server]
    addresses, key = loopback_addresses(NAMES), ClusterKey.read(copy / "cluster.key")
    with ExitStack() as running:
        tellers = {one: UDPBankTellerServer(one, addresses, key=key, data=tmp_path / "bank" / one) for one in NAMES}
        for teller in tellers.values():
            running.callback(teller.stop)
            teller.start()
        client = running.enter_context(bank_client(addresses, key))
        last, outcome, end = expected["sessions"]["ann"], None, time.monotonic() + 30
        while not isinstance(outcome, Done) and time.monotonic() < end:
            assert client.ask(Query(), timeout_s=30) == Done(Balance(expected["balance"]))
            leader = tellers[client.leader].server
            outcome = leader.submit(Credit(last["credit"]), client="ann", serial=last["serial"]).result(30)

        assert outcome == Done(Balance(last["answer"]))


@each_release
def test_the_folder_of_a_bank_cluster_has_its_balance(release, tmp_path):
    expected = sample(release, "bank_cluster.tar.xz", tmp_path)

    with udp_bank(3, data=tmp_path, key=ClusterKey.read(tmp_path / "cluster.key")) as cluster:
        cluster.start_all()
        with bank_client(cluster.addresses, cluster.key) as client:
            assert client.ask(Query(), timeout_s=30) == Done(Balance(expected["balance"]))


@each_release
def test_a_key_is_written_as_it_was(release, tmp_path):
    sample(release, "key.tar.xz", tmp_path)

    ClusterKey.read(tmp_path / "cluster.key").write(tmp_path / "again.key")

    assert (tmp_path / "again.key").read_text() == (tmp_path / "cluster.key").read_text()


@each_release
def test_a_checkpoint_of_raft_is_resumed_or_left_alone(release, tmp_path, caplog, each_kernel):
    expected = sample(release, "checkpoint.tar.xz", tmp_path)
    before = contents(tmp_path)

    _, output = raftframe(
        "check", "--bound", "timeouts=1", "--reduce", "none", "--checkpoint", ".", "--resume", "--json"
    )

    assert {name: json.loads(output)[name] for name in expected} == expected
    assert "cannot be continued" not in caplog.text or contents(tmp_path) == before
    assert release != "0.1.0" or "it has format 3" in caplog.text
    assert release in ("0.1.0", "0.2.0", "0.3.0") or "cannot be continued" not in caplog.text


@pytest.mark.parametrize(
    ("release", "folder", "system", "bound", "states", "restarts"),
    [
        ("0.3.0", "pipe", "counter", "up=6", 7, 0),
        ("0.4.0", "pipe", "counter", "up=6", 7, 0),
        ("0.3.0", "raft", "stuck", "timeouts=1", 175, 1),  # a Raft has more properties since
        ("0.4.0", "raft", "stuck", "timeouts=1", 175, 1),
    ],
)
@pytest.mark.usefixtures("each_kernel")
def test_a_checkpoint_of_a_users_system_is_resumed_or_reported(release, folder, system, bound, states, restarts):
    sample(release, "unfinished.tar.xz", Path.cwd())
    search = f"check --system systems.py:{system} --bound {bound} --reduce none --checkpoint {folder} --resume"

    code, report = report_of(*search.split())

    assert (code, report["states"], Path(folder, "again").exists()) == (0, states, bool(restarts))
    assert sum("cannot be continued" in warning for warning in report["warnings"]) == restarts


def test_a_checkpoint_of_unchanged_code_is_continued(tmp_path):
    old = source_of("0.2.0", tmp_path / "old", "raftframe", "checker", "examples")
    shutil.copy(tmp_path / "old" / "examples" / "two_phase_commit.py", tmp_path)
    code = """if True:
        from checker import *
        from two_phase_commit import *
        def search(checkpoint=None, **more):
            bounds = Bounds({"transactions": 1, "crashes": 1, "timeouts": 1})
            report = check(TwoPhaseCommit(), properties=[atomic], bounds=bounds, strategy=Full(checkpoint), **more)
            print(report.verdict, report.states, report.transitions)
    """
    begin = "search(Checkpoint(folder='kept', every_s=0), limits=Limits(depth=4))"
    subprocess.run([sys.executable, "-c", f"{code}\n{begin}"], env=old, check=True, capture_output=True)

    resume = "search(Checkpoint(folder='kept', resume=True)); search()"
    done = subprocess.run([sys.executable, "-c", f"{code}\n{resume}"], check=True, capture_output=True, text=True)

    resumed, whole = done.stdout.splitlines()
    assert (resumed, "cannot be continued" in done.stderr) == (whole, False)


@each_release
def test_a_counterexample_still_fails(release, tmp_path):
    expected = sample(release, "counterexample.scenario", tmp_path)

    _, output = raftframe("replay", "counterexample.scenario", "--json")

    assert {failure["check"] for failure in json.loads(output)["failures"]} - {"expect"} == {expected["property"]}


@each_release
@pytest.mark.parametrize("name", ["counterexample.json", "scenario_trace.json"])
def test_every_value_of_a_trace_is_read(release, name, tmp_path):
    sample(release, name, tmp_path)

    assert_read_whole(name)


def assert_read_whole(name):
    stored = json.loads(Path(name).read_text())
    read = json.loads(raftframe("show", name, "--json")[1])

    for before, after in zip(
        [stored | {"steps": 0}, *stored["steps"]], [read | {"steps": 0}, *read["steps"]], strict=True
    ):
        current = {"kind" if key == "what" else key: value for key, value in before.items() if key != "version"}
        assert {key: after.get(key) for key in current} == current
    assert (read["version"], read["release"]) == (VERSION, stored.get("release"))
    assert "<html" in raftframe("show", name, "--format", "html")[1]


@each_release
def test_a_recorded_scenario_passes(release, tmp_path):
    sample(release, "recorded.scenario", tmp_path)

    assert raftframe("run", "recorded.scenario")[0] == 0


@since("0.2.0")
def test_a_history_and_event_logs_are_judged(release, tmp_path):
    sample(release, "records.tar.xz", tmp_path)

    assert (raftframe("linearize", "history.jsonl", "--model", "bank")[0], raftframe("validate", "events")[0]) == (0, 0)


@since("0.3.0")
@pytest.mark.parametrize("name", ["shop", "tokens", "raft"])
def test_a_counterexample_of_a_users_system_still_fails(release, name, tmp_path):
    expected = sample(release, "own_systems.tar.xz", tmp_path)[name]

    code, report = report_of("replay", f"{name}.scenario")

    assert code == 1
    assert expected["property"] in {failure["check"] for failure in report["failures"]}
    assert_read_whole(f"{name}.json")


@since("0.4.0")
@pytest.mark.parametrize("name", ["hall", "sockets", "calls", "tokens", "till", "stock", "stuck"])
def test_a_counterexample_of_a_live_system_fails_as_a_scenario_and_as_a_trace(release, name, tmp_path):
    violated = sample(release, "live_systems.tar.xz", tmp_path)[name]["property"]

    (_, scenario), (code, trace) = report_of("replay", f"{name}.scenario"), report_of("replay", f"{name}.json")

    assert scenario["cause"] == (violated.replace("recovers", "eventually") if release == "0.4.0" else violated)
    assert (code, trace["reason"].partition(":")[0]) == (1, violated)
    assert_read_whole(f"{name}.json")


@since("0.5.0")
@pytest.mark.parametrize("name", ["store", "gossip", "torn", "till", "till_no_handler_error_keyerror_in_till_look_up"])
def test_a_counterexample_of_a_service_fails_as_a_scenario_and_as_a_trace(release, name, tmp_path):
    violated = sample(release, "services.tar.xz", tmp_path)[name]["property"]

    (_, scenario), (code, trace) = report_of("replay", f"{name}.scenario"), report_of("replay", f"{name}.json")

    assert (scenario["cause"], code, trace["reason"].partition(":")[0]) == (violated, 1, violated)
    assert_read_whole(f"{name}.json")


@since("0.5.0")
def test_run_and_check_know_each_entry_of_a_baseline(release, tmp_path):
    expected = sample(release, "baseline.tar.xz", tmp_path)

    (_, ran), (_, searched) = report_of("run", "."), report_of("check", *expected["search"])

    assert (ran["known_bug"], ran["not_exercised"]) == (expected["failures"], expected["not_exercised"])
    assert (searched["verdict"], len(searched["known_findings"])) == ("known-bug", expected["findings"])


@since("0.6.0")
def test_an_entry_of_a_baseline_excuses_its_own_system_and_no_other(release, tmp_path):
    search = sample(release, "baseline_by_system.tar.xz", tmp_path)["search"]
    known = ("--known-failures", "known.json")

    _, ran = report_of("run", "refund.scenario", "--system", "till.py:other_tills", *known)
    _, own = report_of("check", *search, *known)
    _, other = report_of("check", *(word.replace(":tills", ":other_tills") for word in search), *known)

    assert (ran["known_bug"], own["verdict"], other["verdict"]) == (1, "known-bug", "fail")


@since("0.6.0")
@pytest.mark.parametrize("name", ["journal", "program", "raft"])
def test_a_counterexample_of_an_edition_or_a_program_fails_as_a_scenario_and_as_a_trace(release, name, tmp_path):
    violated = sample(release, "saved_reports.tar.xz", tmp_path)["found"][name]["property"]

    (_, scenario), (code, trace) = report_of("replay", f"{name}.scenario"), report_of("replay", f"{name}.json")

    assert (scenario["cause"], code, trace["reason"].partition(":")[0]) == (violated, 1, violated)
    assert_read_whole(f"{name}.json")


@since("0.6.0")
def test_a_saved_report_runs_only_if_it_is_named(release, tmp_path):
    names = sample(release, "saved_reports.tar.xz", tmp_path)["reports"]

    (_, named), (_, folder) = report_of("run", *(f"reports/{name}.scenario" for name in names)), report_of("run", ".")

    assert [file["instances"][0]["cause"] for file in named["results"]] == names
    assert {Path(file["path"]).stem for file in folder["results"]} == {
        "journal",
        "program",
        "raft",
        "majority",
        "elapse",
    }


@since("0.7.0")
@pytest.mark.parametrize(("name", "fixed"), [("signed_counterexamples", "refund"), ("saved_bounds", "restricted")])
def test_a_counterexample_passes_once_its_own_bug_is_fixed(release, name, fixed, tmp_path):
    causes, till = sample(release, f"{name}.tar.xz", tmp_path), Path("till.py")

    def results():
        _, report = report_of("run", *(f"{stem}.scenario" for stem in causes))
        test = subprocess.run([sys.executable, "-B", "-m", "pytest", "-q", f"test_{fixed}.py"], capture_output=True)
        return {Path(file["path"]).stem: file["instances"][0]["cause"] for file in report["results"]}, test.returncode

    before = results()
    till.write_text(till.read_text().replace("self.coins -= 1", "self.coins = max(0, self.coins - 1)"))

    assert before == (causes, 1)
    assert results() == (causes | {fixed: None}, 0)


@since("0.7.0")
def test_a_baseline_keeps_its_suite_additions_when_it_is_recorded_again(release, tmp_path):
    expected = sample(release, "baseline_with_additions.tar.xz", tmp_path)
    words = expected["words"]

    code, report = report_of("run", *words, "--known-failures", "known.json")
    report_of("run", words[0], *words[-2:], "--record-failures", "known.json")

    assert (code, report["known_bug"]) == (0, expected["failures"])
    assert json.loads(Path("known.json").read_text())["suite_additions"] == expected["suite_additions"]


@since("0.7.0")
def test_init_updates_the_sdk_of_a_crate_and_keeps_its_own_files(release, tmp_path):
    crate = Path(sample(release, "rust_crate.tar.xz", tmp_path)["crate"])
    own = {path: path.read_text() for path in crate.rglob("*") if path.is_file() and LIBRARY not in path.parts}
    expected = own | {crate / name: text for name, text in library_files("rust").items()}

    code, _ = report_of("init", "--language", "rust")

    assert code == 0
    assert {path: path.read_text() for path in expected} == expected


@since("0.8.0")
def test_the_edition_of_a_project_applies_to_its_scenarios_and_its_baseline(release, tmp_path):
    expected = sample(release, "edition_project.tar.xz", tmp_path)

    (_, ran), (_, searched) = (
        report_of("run", "."),
        report_of("check", *expected["search"], "--known-failures", "known.json"),
    )

    assert {Path(file["path"]).stem: file["instances"][0]["cause"] for file in ran["results"]} == expected["causes"]
    assert ran["header_warnings"] == []
    assert (searched["verdict"], len(searched["known_findings"])) == ("known-bug", 1)


@since("0.8.0")
@pytest.mark.parametrize("name", ["torn", "short", "stopped", "hall", "shelf", "raft"])
def test_a_counterexample_of_an_everyday_fault_fails_as_a_scenario_and_as_a_trace(release, name, tmp_path):
    violated = sample(release, "everyday_faults.tar.xz", tmp_path)[name]["property"]

    (_, scenario), (code, trace) = report_of("replay", f"{name}.scenario"), report_of("replay", f"{name}.json")

    assert violated in {failure["check"] for failure in scenario["failures"]}
    assert (code, trace["reason"].partition(":")[0]) == (1, violated)
    assert_read_whole(f"{name}.json")


@since("0.8.0")
def test_an_event_log_and_a_log_keep_their_first_commands(release, tmp_path):
    expected = sample(release, "first_commands.tar.xz", tmp_path)

    with closing(SqliteLogStore("s1.sqlite", cluster="demo", identity="s1")) as store:
        commands = [entry.command for entry in store.load().log]

    assert raftframe("validate", "s1.jsonl")[0] == 0
    assert [command.client for command in commands if isinstance(command, Command)] == expected["clients"]


@since("0.9.0")
def test_a_counterexample_of_the_newest_events_fails_as_a_scenario_and_as_a_trace(release, tmp_path):
    for name, found in sample(release, "newest_events.tar.xz", tmp_path)["found"].items():
        (_, scenario), (code, trace) = report_of("replay", f"{name}.scenario"), report_of("replay", f"{name}.json")

        assert (scenario["cause"], code, trace["reason"].partition(":")[0]) == (found["property"], 1, found["property"])
        assert_read_whole(f"{name}.json")


@since("0.9.0")
def test_a_late_request_fails_only_on_the_raft_with_the_bug(release, tmp_path):
    violated = sample(release, "newest_events.tar.xz", tmp_path)["late"]
    (late,) = map(str, Path("late").rglob("*.scenario"))

    (_, faulty), (code, _) = report_of("run", late), report_of("run", late, "--system", "newest.py:careful")

    assert (faulty["results"][0]["instances"][0]["cause"], code) == (violated, 0)


@since("0.9.0")
def test_a_draft_fails_until_its_bug_is_fixed(release, tmp_path):
    violated = sample(release, "early_draft.tar.xz", tmp_path)["property"]
    draft = f"reports/{violated}.scenario"

    (_, faulty), (code, _) = report_of("run", draft), report_of("run", draft, "--system", "primary_backup.py:fixed")

    assert (faulty["results"][0]["instances"][0]["cause"], code) == (violated, 0)


@since("0.9.0")
@pytest.mark.parametrize("project", ["with_edition", "without_edition"])
def test_scenarios_without_a_format_pass_after_the_upgrade(release, project, tmp_path, monkeypatch):
    """`redirect` has no exact translation, so the upgrade leaves its line to the user."""
    names = {*sample(release, "without_format.tar.xz", tmp_path)[project]}
    monkeypatch.chdir(project)
    if project == "without_edition":
        run_raftframe(["raftframe", "fmt", "--upgrade", "."], Path.cwd(), dict(os.environ), tmp_path / "printed")
        assert re.search(r"redirect\.scenario:\d+", (tmp_path / "printed").read_text())
        Path("redirect.scenario").unlink()
        names.remove("redirect")

    code, report = report_of("run")

    assert (code, report["passed"], {Path(file["path"]).stem for file in report["results"]}) == (0, len(names), names)


def test_a_trace_of_a_stuck_cluster_that_names_no_demand_still_fails(tmp_path):
    sample("0.3.0", "unfinished.tar.xz", tmp_path)

    code, report = report_of("replay", "stuck.json")

    assert (code, report["reason"].partition(":")[0]) == (1, "recovers")


@since("0.4.0")
def test_recorded_failures_are_still_known(release, tmp_path):
    expected = sample(release, "known_failures.tar.xz", tmp_path)

    code, report = report_of("run", *expected["words"], "--known-failures", "known.json")

    assert (code, report["known_bug"]) == (0, expected["failures"])


@pytest.mark.parametrize(
    ("release", "name", "file", "violated"),
    [
        ("0.3.0", "own_systems", "test_tokens.py", "one_token"),
        ("0.4.0", "own_systems", "test_tokens.py", "one_token"),
        ("0.4.0", "live_systems", "test_hall.py", "no_overbooking"),
        ("0.5.0", "live_systems", "test_hall.py", "no_overbooking"),
        ("0.5.0", "services", "test_store.py", "linearizable"),
        ("0.6.0", "live_systems", "test_hall.py", "no_overbooking"),
        ("0.6.0", "services", "test_store.py", "linearizable"),
        ("0.7.0", "live_systems", "test_hall.py", "no_overbooking"),
        ("0.7.0", "services", "test_store.py", "linearizable"),
        ("0.8.0", "live_systems", "test_hall.py", "no_overbooking"),
        ("0.8.0", "services", "test_store.py", "linearizable"),
        ("0.8.0", "edition_project", "test_short.py", "whole_writes"),
        ("0.8.0", "everyday_faults", "test_torn.py", "whole_records"),
        ("0.9.0", "live_systems", "test_hall.py", "no_overbooking"),
        ("0.9.0", "services", "test_store.py", "linearizable"),
        ("0.9.0", "edition_project", "test_short.py", "whole_writes"),
        ("0.9.0", "everyday_faults", "test_torn.py", "whole_records"),
        ("0.9.0", "newest_events", "test_stuck.py", "no_handler_error"),
    ],
)
def test_a_written_test_still_fails(release, name, file, violated, tmp_path):
    sample(release, f"{name}.tar.xz", tmp_path)

    done = subprocess.run([sys.executable, "-m", "pytest", "-q", file], capture_output=True, text=True)

    assert (done.returncode, f"AssertionError: {violated}" in done.stdout) == (1, True)


@since("0.3.0")
def test_a_log_keeps_the_own_fields_of_a_state_map(release, tmp_path):
    """The server starts once more, so it wins one more election and takes one more command."""
    expected = sample(release, "log_with_own_fields.tar.xz", tmp_path)

    done = subprocess.run([sys.executable, "lone_server.py"], capture_output=True, text=True, check=True)

    assert json.loads(done.stdout) == {name: count + 1 for name, count in expected.items()}


@pytest.mark.parametrize(
    ("release", "name", "violated"),
    [
        ("0.7.0", "clock_ticks", "one_term"),
        ("0.8.0", "clock_ticks", "one_term"),
        ("0.7.0", "many_choices", "short"),
        ("0.8.0", "many_choices", "short"),
        ("0.7.0", "raising_choice", "no_handler_error"),
        ("0.8.0", "split_votes", "recovers"),
    ],
)
def test_a_counterexample_fails_although_releases_differ_about_its_steps(release, name, violated, tmp_path):
    """0.8.0 has a shorter `elapse`, and ends a step of threads after fewer choices."""
    sample(release, f"{name}.tar.xz", tmp_path)

    (_, scenario), (code, trace) = report_of("replay", "saved.scenario"), report_of("replay", "saved.json")
    test = subprocess.run([sys.executable, "-m", "pytest", "-q", "test_saved.py"], capture_output=True, text=True)

    assert (scenario["cause"], code, trace["reason"].partition(":")[0]) == (violated, 1, violated)
    assert re.search(rf"AssertionError: .*{violated}", test.stdout), test.stdout
    # One has a line that names no options. The other does not say that its `elapse` is the long tick.
    assert scenario["diverged"] == (name == "raising_choice" or (release, name) == ("0.7.0", "clock_ticks"))


@pytest.mark.parametrize(("line", "role"), [("long elapse at s1", "candidate"), ("elapse s1", "follower")])
def test_long_elapse_is_the_tick_of_0_7(line, role, tmp_path):
    sample("0.7.0", "clock_ticks.tar.xz", tmp_path)
    header = ["scenario: eight ticks", "format: 3", "system: loop_raft.py:raft", ""]
    Path("eight.scenario").write_text("\n".join([*header, *[line] * 8, f"expect s1.role == {role}", ""]))

    assert report_of("replay", "eight.scenario")[1]["failures"] == []


@pytest.mark.parametrize(("options", "diverged"), [(12, 0), (9, 1)])
def test_the_summary_counts_a_pass_that_could_not_follow_its_counterexample(options, diverged, tmp_path):
    sample("0.7.0", "many_choices.tar.xz", tmp_path)
    program = Path("dice.py")
    fixed = program.read_text().replace("self.span = self.node", "self.span = 100 + self.node")
    program.write_text(fixed.replace("planners(12)", f"planners({options})"))

    code, report = report_of("run", "saved.scenario")

    assert (code, report["passed"], report["diverged"]) == (0, 1, diverged)
    assert ("1 passed (1 diverged from the saved run)" in raftframe("run", "saved.scenario")[1]) == bool(diverged)
