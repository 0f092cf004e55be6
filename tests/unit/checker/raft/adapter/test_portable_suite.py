"""The portable suite passes on correct Rafts, whatever their habits, and fails on wrong ones."""

from __future__ import annotations

import logging
import re
import subprocess
import sys
from pathlib import Path

import pytest
from attrs import evolve

from checker import RaftAdapter
from checker.raft.adapter import builtin
from checker.raft.adapter.builtin import adapt
from checker.raft.adapter.rules import RULES
from checker.raft.habits import HABITS
from checker.raft.mutants import MUTANTS, find_mutant
from examples import small_raft
from raftframe import Options
from scenarios.raft.adapter.dialect import AdaptedRaft
from scenarios.raft.adapter.portable import FOLDER, TOPICS
from scenarios.raft.adapter.vocabulary import NAMED_RAFT, RULE_NAMES
from scenarios.raft.words import BEHAVIOURS
from tests.unit.checker.raft.adapter import calling_rafts, unusual_rafts
from tests.unit.checker.raft.adapter.conftest import FILES
from tests.unit.checker.raft.adapter.suite_failures import failures_of

ROOT = Path(__file__).parents[5]
SHOWN_BY_THE_SYSTEM = {"slow_disks", "confirmed_reads", "ticks", "forgetting", "sent_snapshots"}
SKIPPED_CLIENTS = 2  # files of the topic `clients` that require answers or slow_apply


def files_in(topic):
    return sum(path.parent.name == topic for path in FILES)


def skipped_in(results):
    return {name for name, result in results.items() if result.verdict == "skip"}


def files_that_need_more(features):
    """Return the files that a usual Raft with only *features* skips. Every other file must run on it."""
    having = {
        *features.split(),
        *["outsiders"] * ("membership" in features),
        "sent_snapshots",
        *BEHAVIOURS.keys() - SHOWN_BY_THE_SYSTEM,
    }
    return {
        f"{path.parent.name}/{path.stem}"
        for path in FILES
        for line in re.findall(r"(?m)^requires:([^#\n]*)", path.read_text(encoding="utf-8"))
        if not having.issuperset(re.findall(r"\w+", line))
    }


def command(*words, cwd=ROOT):
    return subprocess.run(
        [Path(sys.executable).with_name(words[0]), *words[1:]], cwd=cwd, capture_output=True, text=True, check=False
    )


def test_each_file_of_the_suite_is_in_a_topic_and_each_topic_has_files():
    assert set(FILES) == {path for path in FOLDER.rglob("*.scenario") if path.parent.name != "lib"}
    assert {path.parent.name for path in FILES} == set(TOPICS)
    assert {path.name for path in FOLDER.iterdir() if path.is_dir()} == {*TOPICS, "lib"}


def test_each_file_names_its_section_and_pins_no_habit():
    habit = re.compile(
        r"\bcount\(|\bmark |\b(index|commit|applied|last|term|entries) *[=!<>]+ *\d|^\s*(given|set) ", re.M
    )
    texts = {path.name: path.read_text(encoding="utf-8") for path in FILES}

    assert [name for name, text in texts.items() if not re.search(r"^section: (Raft|dissertation) ", text, re.M)] == []
    assert [name for name, text in texts.items() if habit.search(text)] == []


def test_each_file_states_a_premise_of_its_own_outside_any_block():
    assert [path.name for path in FILES if not re.search(r"(?m)^premise ", path.read_text(encoding="utf-8"))] == []


@pytest.mark.parametrize("has_lease", [False, True])
def test_expire_lease_leaves_a_leader_without_a_lease_alone(result_of, tmp_path, has_lease):
    raft = adapt(Options(check_quorum=True, linearizable_reads=True, lease_reads=has_lease))
    (tmp_path / "own").mkdir()
    (tmp_path / "own/a.scenario").write_text("scenario: a lease\nelect s1\nexchange\nexpire_lease s1\n")

    reasons = [failure.violation.reason for failure in result_of(raft, "own/a", tmp_path).failures]

    assert reasons == ([] if has_lease else ["this Raft has no read lease"])


def test_the_language_knows_each_rule_of_figure_2():
    assert tuple(RULES) == RULE_NAMES


def test_lint_knows_each_event_that_a_run_of_the_named_raft_knows():
    assert NAMED_RAFT.events == AdaptedRaft.vocabulary_of(builtin.raft).events


@pytest.mark.parametrize(
    ("options", "features"),
    [
        (Options(), ""),
        (Options(batch=1), ""),
        (Options(noop=False, announce_commit=False), ""),
        (Options(noop=False, batch=1), ""),
        (
            Options(async_storage=True, snapshots=True, progress=True),
            "slow_disks snapshots reports crash_points slow_apply",
        ),
        (
            Options(check_quorum=True, linearizable_reads=True, lease_reads=True, pipelining=True, membership=True),
            "check_quorum forgetting reads membership learners joint",
        ),
    ],
    ids=["default", "batch", "no no-op", "no no-op, batch", "async storage", "leases"],
)
def test_the_built_in_raft_passes(run, options, features):
    results = run(adapt(options))

    assert failures_of(results) == {}
    assert skipped_in(results) == files_that_need_more(f"persistence reordering any_role {features}")


class Unhurried(small_raft.Server):
    """A legal Raft that sends one entry at a time, and only with its heartbeats."""

    def propose(self, command):
        if self.role == "leader":
            self.log.append([self.term, command])
            self.save()

    def entries_behind(self, index):
        return self.log[index : index + 1]


@pytest.mark.parametrize(("program", "network"), [(small_raft.Server, "unordered"), (Unhurried, "tcp")])
def test_a_raft_with_other_habits_passes(run, program, network):
    results = run(
        RaftAdapter(lambda names: small_raft.cluster(names, program), server=small_raft.server, network=network)
    )

    assert failures_of(results) == {}
    # On tcp, a crash loses the rival's RequestVote, and no copy can arrive.
    lost = {"persistence/own_vote_survives", "persistence/restarted_voter_refuses_a_rival"}
    # `Unhurried` sends no entry while it waits for its write.
    unexercised = {*lost, "persistence/leader_whose_write_fails"} if program is Unhurried else set()
    assert {name for name, result in results.items() if result.unmet_premise} == unexercised
    assert skipped_in(results) - unexercised == files_that_need_more(
        "persistence ticks forgetting any_role clock crash_points disk_faults partial_writes"
        + " reordering" * (network != "tcp")
    )


SKIPPED_FOR_A_HABIT = {
    **dict.fromkeys(("repeats_its_vote", "asks_before_it_stores", "sticks", "expires_by_standing", "asks_in_turn"), ()),
    **dict.fromkeys(("waits_for_its_no_op", "asks_before_it_votes", "repeats_itself_freely"), ()),
    "leads_after_restart": (
        *("crash_in_a_vote", "failed_write_in_a_vote", "leader_restarts_as_follower"),
        "appends_from_before_a_restart",
    ),
    "own_commit_quorum": ("half_commits_nothing",),
    "no_single_server": ("single_server", "single_server_restarts"),
    "several_votes": (
        *("candidate_concedes", "candidates_refuse_each_other", "conceding_with_a_gap_keeps_the_vote"),
        *("forgetting_the_leader_keeps_the_vote", "granted_vote_restarts_the_timer"),
        *("late_vote_after_a_later_heartbeat", "one_vote_for_two_candidates", "split_vote"),
        *("crash_in_a_campaign", "crash_in_a_contested_vote"),
        *("failed_write_in_a_campaign", "failed_write_in_a_contested_vote"),
        *("own_vote_survives", "restarted_voter_refuses_a_rival", "vote_in_a_known_term_survives"),
        *("vote_survives", "conceding_keeps_the_vote"),
    ),
}


@pytest.mark.parametrize("name", SKIPPED_FOR_A_HABIT)
def test_an_unusual_raft_passes_all_files_but_those_about_its_habit(run, name):
    results = run(getattr(unusual_rafts, name))

    skipped = tuple(file.split("/")[1] for file, result in results.items() if "deviation" in result.reason)
    assert (failures_of(results), skipped) == ({}, SKIPPED_FOR_A_HABIT[name])


@pytest.mark.parametrize(
    ("name", "file"),
    [
        ("repeats_its_vote", "messages/late_commit_index"),
        ("asks_before_it_stores", "persistence/candidate_restarts"),
        ("sticks", "elections/leadership_goes_round"),
        ("expires_by_standing", "elections/refusals_are_no_votes"),
        ("asks_in_turn", "elections/split_vote"),
        ("leads_after_restart", "commit/figure_8"),
        ("waits_for_its_no_op", "commit/new_leader_assumes_nothing"),
        ("handles_in_its_loop", "elections/candidate_concedes"),
        ("asks_before_it_votes", "persistence/candidate_restarts"),
        ("stores_before_it_stands", "elections/candidate_stands_again"),
    ],
)
def test_a_file_does_not_rely_on_what_the_paper_leaves_open(run, name, file):
    assert run(getattr(unusual_rafts, name), [FOLDER / f"{file}.scenario"])[file].verdict == "pass"


@pytest.mark.parametrize("name", ["waits_for_all_calls", "calls_in_turn", "holds_its_lock"])
def test_a_raft_on_blocking_calls_passes(run, name):
    assert failures_of(run(getattr(calling_rafts, name))) == {}


@pytest.mark.parametrize(
    "file", ["elections/candidate_concedes", "elections/split_vote", "persistence/leader_crashes_with_an_open_command"]
)
def test_a_candidate_gets_past_the_call_to_a_silent_voter(run, file):
    assert run(calling_rafts.calls_in_turn, [FOLDER / f"{file}.scenario"])[file].verdict == "pass"


def test_a_command_waits_until_the_calls_of_a_leader_that_holds_its_lock_have_ended(run):
    file = "elections/three_of_four_elect"

    assert run(calling_rafts.holds_its_lock, [FOLDER / f"{file}.scenario"])[file].verdict == "pass"


class Talkative(small_raft.CarelessServer):
    def __init__(self, *given):
        super().__init__(*given)
        logging.getLogger(__name__).warning("started")

    def receive(self, sender, message):
        logging.getLogger(__name__).warning("received")
        super().receive(sender, message)


def test_neither_the_start_of_a_server_nor_the_search_for_its_lines_shows_its_logs(run, caplog):
    raft = RaftAdapter(lambda names: small_raft.cluster(names, Talkative), server=small_raft.server)

    (result,) = run(raft, [FOLDER / "elections" / "longer_log_of_an_older_term_loses.scenario"]).values()

    assert (bool(result.origins), caplog.messages) == (True, [])


def test_a_second_change_before_the_first_is_committed_fails_its_file(run):
    name = "membership/one_change_at_a_time"
    programs = unusual_rafts.ChangesWhenCommitted, unusual_rafts.ChangesTwiceAtOnce

    sound, faulty = (run(unusual_rafts.with_members(one), [FOLDER / f"{name}.scenario"]) for one in programs)

    assert (sound[name].verdict, "state_machine_safety" in failures_of(faulty).get(name, ())) == ("pass", True)


def test_a_file_about_slow_disks_is_skipped_without_one(run):
    files = [FOLDER / "persistence" / "leader_with_a_slow_disk.scenario"]

    (fast,), (slow,) = (run(raft, files).values() for raft in (small_raft.raft, adapt(Options(async_storage=True))))

    assert fast.reason == "requires slow_disks, and this system writes nothing in the background"
    assert slow.verdict == "pass"


def test_each_file_that_repeats_only_responses_or_holds_a_disk_requires_that():
    for path in FILES:
        text = path.read_text(encoding="utf-8")
        resent = re.findall(r"resend (\w+)", text)

        assert "repeated_responses" in text or not resent or not all("Response" in kind for kind in resent), path
        assert re.search("slow_disks|disk_faults", text) or not re.search(r"disk \w+ hold(?! apply)", text), path
        assert "slow_apply" in text or "hold apply" not in text, path


def test_the_language_knows_the_opposite_of_each_habit():
    words = {habit.usual for habit in HABITS.values() if habit.usual}

    assert words == BEHAVIOURS.keys() - SHOWN_BY_THE_SYSTEM - {"late_responses"}


def test_the_lost_entry_of_pysyncobj_is_found(run):
    pytest.importorskip("pysyncobj")
    from examples.pysyncobj import adapter

    failures = failures_of(run(adapter.raft, [FOLDER / "replication/repeated_repair_keeps_entries.scenario"]))

    assert len(Path(adapter.__file__).read_text(encoding="utf-8").splitlines()) <= 40
    assert {"truncation", "commit_on_majority"} <= set(failures["replication/repeated_repair_keeps_entries"])


KILLERS = {
    "counts_stale_votes": "messages/votes_of_a_won_election",
    "counts_duplicate_votes": "messages/duplicated_vote",
    "forgets_vote_on_step_down": "messages/conceding_keeps_the_vote",
    "forgets_vote_on_restart": "persistence/vote_survives",
    "forgets_own_vote_on_restart": "persistence/own_vote_survives",
    "forgets_term_on_restart": "persistence/whole_cluster_restarts",
    "ignores_candidate_log": "elections/missing_entry_loses",
    "compares_log_length_only": "elections/longer_log_of_an_older_term_loses",
    "votes_for_everybody": "elections/one_vote_for_two_candidates",
    "claims_a_newer_log": "elections/missing_entry_loses",
    "leads_with_half": "elections/half_is_no_majority",
    "counts_refusals": "elections/candidates_refuse_each_other",
    "truncates_always": "messages/late_entries_before_the_commit",
    "compares_with_message_term": "messages/late_repair_before_the_commit",
    "keeps_conflicting_entries": "replication/conflicting_entry_is_replaced",
    "skips_consistency_check": "replication/same_index_other_term",
    "commits_unverified_entries": "commit/next_leader_commits_no_stale_entry",
    "commit_index_goes_back": "messages/late_commit_index",
    "acknowledges_own_last_index": "commit/stale_tail_commits_nothing",
    "acknowledges_before_sync": "persistence/acknowledged_entry_survives",
    "commits_old_term_by_counting": "commit/figure_8",
    "counts_stale_acknowledgements": "messages/acknowledgement_of_an_earlier_leadership",
    "backs_up_without_floor": "commit/committed_entry_outlives_its_leader",
    "counts_entries_not_carried": "commit/old_acknowledgement_covers_no_new_entry",
    "counts_own_entry_before_sync": "persistence/leader_has_stored_what_it_counts",
    "assumes_followers_are_equal": "commit/next_leader_commits_no_stale_entry",
    "commits_alone": "commit/leader_alone_commits_nothing",
    "overwrites_its_own_log": "replication/leader_keeps_its_own_entries",
    "applies_only_the_last": "commit/heartbeat_commits_no_stale_entry",
    "votes_before_it_is_stored": "persistence/vote_survives",
    "stands_before_it_is_stored": "persistence/candidate_with_a_slow_disk",
    "acknowledges_before_it_is_stored": "persistence/follower_with_a_slow_disk",
    "counts_itself_before_it_is_stored": "persistence/leader_with_a_slow_disk",
    "leads_on_after_a_failed_write": "persistence/leader_whose_write_fails",
    "keeps_what_is_overwritten": "persistence/stored_entry_is_replaced_slowly",
    "accepts_completions_by_index": "persistence/replaced_entry_with_a_slow_disk",
    "leads_before_it_is_stored": "learners/lone_voter_with_a_slow_disk",
    "counts_its_vote_before_it_is_stored": "learners/lone_voter_and_its_last_voter",
}
HARMLESS = {  # why each breaks none of the five properties of the paper
    "match_index_goes_back": "the leader counts fewer replicas than there are",
    "believes_late_rejections": "the leader sends entries again",
    "applies_before_it_is_stored": "the entries are committed, so a majority has stored them",
    "accepts_completions_of_earlier_terms": "it concerns entries of earlier terms, whose replicas no leader counts",
}


def test_each_mutant_of_the_core_topics_has_a_killer_or_a_reason():
    topics = ("elections", "replication", "commit", "async_storage")

    names = {mutant.name for mutant in MUTANTS if mutant.rules.__module__.rpartition(".")[2] in topics}

    assert names == {*KILLERS, *HARMLESS}


@pytest.mark.parametrize("name", KILLERS)
def test_a_mutant_is_killed_by_more_than_a_rule_of_figure_2(run, name):
    mutant, files = find_mutant(name), [FOLDER / f"{KILLERS[name]}.scenario"]
    options = evolve(mutant.options, membership=True) if mutant.learners else mutant.options

    correct, mutated = (run(adapt(options, mixin=mixin), files) for mixin in (None, mutant.rules))

    assert failures_of(correct) == {}
    assert set(failures_of(mutated)[KILLERS[name]]) - {*RULES, "setup"}


@pytest.mark.parametrize(
    ("name", "killer", "check"),
    [
        ("commits_by_the_new_half", "new_voters_alone_commit_nothing", "state_machine_safety"),
        ("counts_the_union", "old_voters_alone_elect_nobody", "majority_of_votes"),
    ],
)
def test_both_majorities_of_a_joint_configuration_are_checked(run, name, killer, check):
    mutated = adapt(Options(membership=True), mixin=find_mutant(name).rules)

    assert check in failures_of(run(mutated, [FOLDER / "joint" / f"{killer}.scenario"]))[f"joint/{killer}"]


def test_a_system_of_a_fixed_size_skips_scenarios_of_other_sizes(run):
    adapter = RaftAdapter(small_raft.cluster(("a", "b", "c")), server=small_raft.server)

    (result,) = run(adapter, [FOLDER / "elections" / "split_vote.scenario"]).values()

    assert result.reason == "it needs 4 servers, and the system has 3; give RaftAdapter a function of the names"


def test_the_command_prints_a_table_with_the_reason_for_each_skip(tmp_path):
    system = f"{small_raft.__file__}:raft"

    done = command("raftframe", "run", "portable/clients", "portable/reads", "--system", system, cwd=tmp_path)

    assert done.returncode == 0, done.stderr
    clients, reads = files_in("clients"), files_in("reads")
    assert re.search(
        rf"^clients +{clients - SKIPPED_CLIENTS} +0 +{SKIPPED_CLIENTS}  needs the features? `(answers|slow_apply)`",
        done.stdout,
        re.M,
    )
    assert re.search(rf"^reads +0 +0 +{reads}  needs the feature `reads`$", done.stdout, re.M)


def test_pytest_runs_the_suite_by_its_name(tmp_path):
    done = command("pytest", "-q", "portable/clients", f"--scenario-system={small_raft.__file__}:raft", cwd=tmp_path)

    assert f"{files_in('clients') - SKIPPED_CLIENTS} passed, {SKIPPED_CLIENTS} skipped" in done.stdout, (
        done.stdout + done.stderr
    )


def test_a_system_that_is_no_adapter_is_refused_once(tmp_path):
    (tmp_path / "own.py").write_text(Path(small_raft.__file__).read_text() + "system = cluster(('a', 'b'))\n")

    done = command("raftframe", "run", "portable", "--system", f"{tmp_path / 'own.py'}:system")

    assert (done.returncode, done.stderr.count("is not a RaftAdapter")) == (2, 1)


NOISY = """
import logging
from checker import RaftAdapter
from examples import small_raft

class Server(small_raft.Server):
    def __init__(self, name, names, send):
        super().__init__(name, names, send)
        self.last = max(other for other in names if other != name)

    def tick(self):
        logging.getLogger("raft").error("noise")
        super().tick()

raft = RaftAdapter(lambda names: small_raft.cluster(names, Server), server=small_raft.server)
"""


def test_a_size_that_cannot_start_fails_only_its_own_scenario(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    (tmp_path / "own.py").write_text(NOISY)
    files = ("portable/elections/single_server", "portable/elections/first_election")

    done = command("raftframe", "run", *files, "--system", "own.py:raft", cwd=tmp_path)

    assert done.returncode == 1
    assert [line.partition(":")[0] for line in done.stderr.splitlines()] == [f"found in {files[0]}"]
    assert done.stdout.startswith("setup: ") and "portable/elections/single_server" in done.stdout
    assert "fail: 1 passed, 1 failed" in done.stdout


def test_a_failure_has_the_short_name_that_commands_take(tmp_path):
    name, system = "portable/elections/longer_log_of_an_older_term_loses", f"{small_raft.__file__}:careless"

    ran, replayed = (command("raftframe", verb, name, "--system", system, cwd=tmp_path) for verb in ("run", "replay"))

    assert f"replay: raftframe replay {name} --system" in ran.stdout
    assert (tmp_path / "reports" / f"{name}.html").exists()
    assert (replayed.returncode, "older log" in replayed.stdout) == (1, True)


def test_the_help_of_pytest_lists_the_options_of_the_plugin(tmp_path):
    done = subprocess.run([sys.executable, "-m", "pytest", "--help"], cwd=tmp_path, capture_output=True, text=True)

    assert "--scenario-system" in done.stdout, done.stderr
