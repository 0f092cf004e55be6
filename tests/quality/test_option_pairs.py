"""The standard rules keep their promises with each option, and with each pair of options.

The runs are sampled, so a pass proves nothing. They are seeded, so a failure repeats. After a change of the
rules, raise PAIR_RUNS to 40 and vary PAIR_SEED.
"""

from __future__ import annotations

import os
from itertools import combinations

import attrs
import pytest

from checker import Unbounded, check
from checker.raft.simulation.cluster import open_cluster, promised_properties
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingInParts

RUNS = int(os.environ.get("PAIR_RUNS", "20"))
SEED = int(os.environ.get("PAIR_SEED", "0"))
SETTINGS = {
    "noop": {"noop": False},
    "batch": {"batch": 1},
    "batch_bytes": {"batch_bytes": 40},
    "announce_commit": {"announce_commit": False},
    "prevote": {"prevote": True},
    "check_quorum": {"check_quorum": True},
    "transfer": {"transfer": True},
    "forget_leader": {"forget_leader": True},
    "linearizable_reads": {"linearizable_reads": True},
    "sessions": {"sessions": True},
    "filter_retries": {"sessions": True, "filter_retries": True},
    "most_sessions": {"sessions": True, "most_sessions": 1},
    "lease_reads": {"lease_reads": True, "check_quorum": True, "linearizable_reads": True},
    "progress": {"progress": True},
    "pipelining": {"pipelining": True},
    "inflight": {"pipelining": True, "inflight": 1},
    "reject_hint": {"reject_hint": True},
    "membership": {"membership": True},
    "removed_leader_stays": {"membership": True, "removed_leader_stays": True},
    "catch_up": {"membership": True, "catch_up": True},
    "snapshots": {"snapshots": True},
    "snapshot_every": {"snapshot_every": 2},
    "snapshot_keeps": {"snapshot_every": 2, "snapshot_keeps": 1},
    "async_storage": {"async_storage": True},
}


def distinct_options():
    """Return the options for each setting and each pair of settings, by name. Leave out a pair that adds nothing."""
    first_names = {}
    for names in (*combinations(SETTINGS, 1), *combinations(SETTINGS, 2)):
        options = Options(**{key: value for name in names for key, value in SETTINGS[name].items()})
        first_names.setdefault(options, "+".join(names))
    return {name: options for options, name in first_names.items()}


OPTIONS = distinct_options()


def test_every_safe_option_has_a_setting():
    assert set(attrs.fields_dict(Options)) - set(SETTINGS) == {"disable_conf_change_validation"}


@pytest.mark.parametrize("options", OPTIONS.values(), ids=list(OPTIONS))
def test_sampled_runs_violate_nothing(options):
    system = open_cluster(StandardStateMap(RecordingInParts(), options), operations={"x": "x", "read": "read"})

    report = check(system, properties=promised_properties(system), strategy=Unbounded(seed=SEED, runs=RUNS))

    assert not report.violations, str(report)
