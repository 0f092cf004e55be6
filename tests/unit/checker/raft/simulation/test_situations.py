"""Faults and reads are aimed at the situations that servers have seldom been in."""

import runpy
from contextlib import closing

from benchmarks.corpus.catalog import PROGRAMS
from checker.raft.adapter import builtin
from checker.raft.simulation.cluster import open_cluster
from checker.raft.simulation.situations import FAULTS, MOST_READS, Situations, SituationWatch
from checker.raft.view import view_of
from checker.simulation.variants import Variation
from examples import small_raft
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingInParts
from tests.differential.sampling import new_run, open_variant


def watched_run(variant, known, seed=0, may_read=False):
    run = new_run(variant, seed)
    SituationWatch(variant.guide, run, known, Variation(), may_read=may_read)
    return run


def take(run, *events, background=()):
    for event in events:
        assert run.fire(0, event)
        run.settle(100, work=lambda: any(run.fire(server, kind) for server in range(3) for kind in background))


def aim(variant, known, fault):
    """Return the next aimed run with *fault*, up to its recovery check."""
    recipe = next(recipe for recipe in iter(known.next, None) if recipe.subject == fault)
    run = new_run(variant, 0)
    strategy = recipe.make_strategy(variant.guide, run)
    strategy.take_phases(*strategy.sample_fault_phases())
    return run


def test_each_situation_gets_each_fault_and_the_rarest_comes_first():
    known, small, large = Situations(open_variant(builtin.raft).guide), Variation(2), Variation(5)
    for situation, variation in [*[("common", small)] * 3, ("rare", large)]:
        known.add(situation, variation, ["a move"], flaws=0)

    recipes = [known.next() for _ in range(2 * len(FAULTS) + 1)]

    first_round = [(variation, fault) for variation in (large, small) for fault in FAULTS]
    assert [(recipe.variation, recipe.subject) for recipe in recipes] == [*first_round, first_round[0]]
    assert known.round == 1


def test_a_short_prefix_is_preferred_unless_it_has_more_flaws():
    known = Situations(open_variant(small_raft.raft).guide)
    for size, length in (5, 9), (3, 4), (2, 1), (4, 6):
        known.add("situation", Variation(size), ["a move"] * length, flaws=size < 3)

    assert known.next().variation == Variation(3)


def test_a_leader_is_deposed_in_its_situation_and_then_leads_again():
    with closing(open_variant(small_raft.raft)) as variant:
        known, run = Situations(variant.guide), new_run(variant, 0)
        take(run, "timeout")
        run.fire(0, "heartbeat")
        known.add("beating", Variation(), run.moves, flaws=0)

        leader = view_of(aim(variant, known, "deposition").states[0])

    assert (leader.role, leader.term) == ("leader", 3)


def test_a_compaction_leaves_a_follower_with_a_snapshot_that_waits_for_its_disk():
    raft = builtin.adapt(Options(snapshots=True, async_storage=True))
    with closing(open_variant(raft)) as variant:
        known, run = Situations(variant.guide), new_run(variant, 0)
        take(run, "timeout", background=variant.guide.background)
        last = max(at for at, move in enumerate(run.moves) if move.actor == 2)
        known.add("following", Variation(), run.moves[: last + 1], flaws=0)

        aimed = aim(variant, known, "compaction")

        assert aimed.counts.marks["installed_snapshot"] and not aimed.held


def test_an_aimed_run_knows_the_work_that_its_prefix_has_left_pending():
    raft = builtin.adapt(Options(async_storage=True))
    with closing(open_variant(raft)) as variant:
        known, run = Situations(variant.guide), new_run(variant, 0)
        take(run, "timeout", background=variant.guide.background)
        run.fire(0, "command")
        known.add("writing", Variation(), run.moves, flaws=0)

        aim(variant, known, "command")

    works = [situation[1] for situation in known.visits if situation != "writing" and situation[0] is True]
    assert any(has_more_behind_it for _, has_more_behind_it, *_ in works)


def test_reads_follow_the_first_write_and_become_rare_in_known_situations():
    reads = []
    with closing(open_variant(builtin.raft)) as variant:
        known = Situations(variant.guide)
        for seed in range(30):
            run = watched_run(variant, known, seed, may_read=True)
            take(run, "timeout")
            assert "reads" not in run.used
            take(run, "command", "command", "command")
            reads.append(run.used.get("reads", 0))

    assert reads[0] >= MOST_READS and 0 < sum(reads[-10:]) < 20


def test_a_follower_that_has_only_a_part_of_a_snapshot_is_in_a_situation_of_its_own():
    system = open_cluster(StandardStateMap(RecordingInParts(), Options(snapshots=True)), operations={"x": "x"})
    with closing(open_variant(system)) as variant:
        known = Situations(variant.guide)
        run = watched_run(variant, known)
        run.set_cut([(0, 2)])
        take(run, "timeout", *variant.guide.kinds_of("command") * 2, "compact")
        run.heal()
        run.fire(0, "heartbeat")
        run.deliver(run.pop_sent(len(run.sent) - 1))  # the first chunk also tells s3 the term, which is a change
        run.fire(0, "heartbeat")
        before = known.visits.copy()

        run.deliver(run.pop_sent(len(run.sent) - 1))

        assert view_of(run.states[2]).commit == 0
    assert [work[-1] for _, work, _ in known.visits - before] == ["InstallSnapshot"]


def test_an_aimed_run_has_only_the_disk_faults_of_its_prefix():
    raft = runpy.run_path(f"{PROGRAMS}/raft_apply_loop/glue.py")["raft"]
    with closing(open_variant(raft)) as variant:
        known, first = Situations(variant.guide), new_run(variant, 0)
        first.fire(0, "timeout")
        known.add("campaigning", Variation(), first.moves, flaws=0)
        for seed in range(5):
            run = new_run(variant, seed)

            known.next().begin(variant.guide, run)

            assert [move.kind for move in run.moves if move.is_step] == ["timeout"]
