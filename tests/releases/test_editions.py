"""A released edition never changes."""

import json
import subprocess
import sys

import pytest

from checker.model.editions import EDITIONS, NODES, RAFT, SERVICE, read_edition

from .support import RELEASES, since, source_of

# For each edition, the opt-ins that it adds for every system, for Rafts alone, and for services alone.
RELEASED = {
    "0.6": (
        "crash_points disk_faults clock failed_sync_loses_data faults_in_restarts own_properties own_network",
        "guarded_commands ticks any_role slow_apply strict_recovery answers forward_only lasting_faults "
        "power_failures timed_deadlines",
        "strict_recovery cas-none cas_on_absent_keys",
    ),
    "0.7": ("file_faults", "", "stable_recovery frequent_ticks"),
    "0.8": (
        "preemptions torn_writes partial_writes faults_in_starts late_writes listing_order media_faults "
        "graceful_stops stream_ends silent_peers short_reads backpressure",
        "split_votes brief_timers",
        "answered_calls frozen_readers",
    ),
    "0.9": ("socket_options timed_restarts timely_stops", "availability late_requests promises whole_core", ""),
}
# An edition had these behaviours when it was released. They got their names later, so that `opt_out` can name them.
NAMED_LATER = {"own_properties", "own_network", "timed_deadlines", "cas_on_absent_keys", "frequent_ticks"}
NAMED_LATER |= {"strict_recovery"}  # for services
NOT_FOR_RAFTS = {"timely_stops"}
KINDS = (RAFT, SERVICE, NODES)


def opt_ins(edition, kind):
    return read_edition(edition, (), kind).opt_ins


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("edition", RELEASED)
def test_an_edition_has_the_opt_ins_of_its_release(edition, kind):
    rows = [*RELEASED.values()][: [*RELEASED].index(edition) + 1]

    names = (f"{every} {rafts * (kind == RAFT)} {services * (kind == SERVICE)}" for every, rafts, services in rows)

    assert opt_ins(edition, kind) == {*" ".join(names).split()} - (NOT_FOR_RAFTS if kind == RAFT else set())


def test_every_released_edition_is_frozen():
    assert {edition for edition in EDITIONS if f"{edition}.0" in RELEASES} <= {*RELEASED}


@since("0.6.0")
def test_the_code_of_a_release_gives_its_edition_the_same_opt_ins(release, tmp_path):
    edition, environment = release.removesuffix(".0"), source_of(release, tmp_path, "raftframe", "checker")
    (module,) = (".".join(path.relative_to(tmp_path).with_suffix("").parts) for path in tmp_path.rglob("editions.py"))
    code = f"""if True:
        import json, {module} as editions
        print(json.dumps([[*editions.read_edition({edition!r}, (), kind).opt_ins] for kind in {KINDS}]))
    """

    done = subprocess.run([sys.executable, "-c", code], cwd=tmp_path, env=environment, capture_output=True, check=True)

    then = [{*names} - NAMED_LATER for names in json.loads(done.stdout)]
    assert [opt_ins(edition, kind) - NAMED_LATER for kind in KINDS] == then
