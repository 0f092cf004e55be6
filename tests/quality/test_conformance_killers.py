"""Every file of the conformance suite fails on its recorded mutant. The benchmark adds the control runs."""

import pytest

from benchmarks.killers import __main__ as benchmark
from benchmarks.killers.mutants import ALL_MUTANTS, SUITE_MUTANTS
from benchmarks.killers.needs import OPTIONAL, Bug, read_bugs
from benchmarks.killers.verify import FILES, Killer, NoKillError, check_controls, own_failure, read_record
from checker.raft.mutants import MUTANTS

RECORD = read_record()
BUGS = read_bugs(RECORD)
FILES_BY_KILLER = sorted(RECORD, key=lambda file: str(RECORD[file]))  # Neighbours share a cached adapter.


def test_each_file_has_a_recorded_killer():
    assert set(RECORD) == set(FILES), "find one with: python -m benchmarks.killers TOPIC/FILE --search"


def test_each_mutant_of_the_suite_is_used_and_has_a_name_of_its_own():
    assert {mutant.name for mutant in SUITE_MUTANTS} <= {killer.mutant for killer in RECORD.values()}
    assert len(ALL_MUTANTS) == len(MUTANTS) + len(SUITE_MUTANTS)


@pytest.mark.parametrize(
    ("mutant", "reason"), [("never_concedes", "no check fails"), ("commits_alone", "fails in the setup")]
)
def test_a_mutant_that_passes_or_fails_in_the_setup_is_no_killer(mutant, reason):
    with pytest.raises(NoKillError, match=reason):
        own_failure("elections/missing_entry_loses", Killer(mutant))


@pytest.mark.parametrize("file", FILES_BY_KILLER)
def test_the_file_fails_at_its_own_check(file):
    assert not own_failure(file, RECORD[file]).is_mistake


@pytest.mark.parametrize(
    ("file", "reason"),
    [("elections/half_is_no_majority", "most of the basic files"), ("calls/leader_calls_again", "the verdict is skip")],
)
def test_a_gross_bug_or_a_file_that_does_not_pass_without_it_shows_nothing(file, reason):
    with pytest.raises(NoKillError, match=reason):
        check_controls(file, Killer("leads_with_half"))


def test_the_benchmark_fails_for_a_file_without_a_killer_and_searches_for_one(monkeypatch, capsys):
    monkeypatch.setattr(benchmark, "read_record", dict)
    monkeypatch.setattr(benchmark, "ALL_MUTANTS", ["never_concedes", "counts_duplicate_votes"])

    code = benchmark.main(["messages/duplicated_vote", "--search"])

    assert (code, capsys.readouterr().out.splitlines()[1:]) == (
        1,
        ["0 of 1 files fail at their own check", "messages/duplicated_vote counts_duplicate_votes"],
    )


def test_the_listed_needs_are_features_of_recorded_mutants():
    assert set(BUGS) == {killer.mutant for killer in RECORD.values()}
    assert {need for bug in BUGS.values() for need in bug.needs} <= OPTIONAL
    assert {file for bug in BUGS.values() for file in bug.killers} == set(FILES)


def test_each_mutant_has_a_file_that_requires_only_the_features_of_its_bug():
    skipped = [name for name, bug in BUGS.items() if not bug.files()]

    assert skipped == [], "see: python -m benchmarks.killers --fewest-features --search"


def repeats_a_recorded_run(bug):
    """Check whether `test_the_file_fails_at_its_own_check` already runs *bug* with the fewest features.

    A pair of adapters has no options that could be turned off, so it is the same Raft in both tests.
    """
    return ":" in bug.mutant and any(RECORD[file].mutant == bug.mutant for file in bug.files())


@pytest.mark.parametrize("mutant", [name for name, bug in BUGS.items() if not repeats_a_recorded_run(bug)])
def test_the_mutant_is_detected_with_the_fewest_features(mutant):
    assert BUGS[mutant].detecting_file() in FILES


def test_the_benchmark_fails_if_the_only_file_for_a_bug_requires_a_further_feature(monkeypatch, capsys):
    file, mutant = "snapshots/snapshot_keeps_acknowledged_entries", "discards_a_longer_log"
    bug = Bug(mutant, frozenset({"snapshots"}), {file: Killer(mutant)})
    monkeypatch.setattr(benchmark, "read_bugs", lambda _: {mutant: bug})

    code = benchmark.main([file, "--fewest-features"])

    textbook = "snapshots/snapshot_overtakes_the_acknowledgements"
    assert (code, f"SURVIVES: it skips {file}" in capsys.readouterr().out) == (1, True)
    assert list(bug.search([file, textbook])) == [textbook]
