"""Kernels that run as Python give the results of their machine code, also if a search changes over halfway."""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
import time
from functools import partial

import numpy as np
import pytest
from attrs import evolve

from checker import AlwaysEventually, Bounds, ExactStates, Full, Limits, RandomWalks, Reduced, Spill, check
from checker.engine.liveness import kernel
from checker.engine.native import compiled as native
from checker.engine.native.compiled import FOLDER, KERNELS, compiled
from checker.engine.reductions.choice import REDUCTIONS
from checker.engine.tables import sparse
from checker.search import methods, portfolio
from examples.raft_core import election_safety, raft_core
from tests.example_counts import examples

from .random_systems import draw_rules


def without_times(report):
    runs = [(one.property, one.schedule) for one in report.violations]
    return evolve(report, seconds=0, compile_seconds=0, violations=(), graph=None), runs


def assert_same_in_every_mode(search, monkeypatch) -> None:
    expected = without_times(search())
    with monkeypatch.context() as patch:
        patch.setenv(KERNELS, "python")
        assert without_times(search()) == expected
    turns, call = itertools.cycle([False, True, True]), native.Compiled.call
    with monkeypatch.context() as patch:
        patch.setattr(native.Compiled, "call", lambda *given: call(*given) if next(turns) else None)
        assert without_times(search()) == expected


@pytest.mark.parametrize(
    "strategy", [Full(), Full(ExactStates(graph=True)), Reduced(REDUCTIONS), RandomWalks(count=20, length=10)], ids=repr
)
def test_random_systems(strategy, monkeypatch) -> None:
    for seed in range(examples(8)):
        space, properties = draw_rules(seed)
        monkeypatch.setattr(sparse, "DENSE_BYTES", 1 << 26 if seed % 2 else 0)
        asked = {"bounds": space.bounds, "network": space.network, "limits": Limits(states=300), "strategy": strategy}

        assert_same_in_every_mode(
            partial(check, space.system, properties=properties, stop_at_first=False, **asked), monkeypatch
        )


def test_temporal_properties(monkeypatch) -> None:
    for seed in range(examples(8)):
        space, _properties = draw_rules(seed)
        asked = {"properties": [AlwaysEventually(lambda states: states[0] == 0)], "limits": Limits(states=300)}

        assert_same_in_every_mode(
            partial(check, space.system, bounds=space.bounds, network=space.network, **asked), monkeypatch
        )


@pytest.mark.parametrize("network", ["unordered", "fifo"])
def test_a_proof_and_a_reduced_search_with_symmetry(network, monkeypatch) -> None:
    monkeypatch.setattr(portfolio, "FIRST_TURN", 1)
    monkeypatch.setattr(methods.FullMethod, "runs_mostly_steps", False)
    monkeypatch.setattr(methods.FullMethod, "share", 0.001)
    search = partial(check, raft_core(), properties=[election_safety], bounds=Bounds({"timeouts": 2}), network=network)

    assert search().states_represented or search().decided_by
    assert_same_in_every_mode(search, monkeypatch)


def test_a_search_that_spills(tmp_path, monkeypatch) -> None:
    spilling = Full(Spill(folder=tmp_path, memory_bytes=1 << 16))

    assert_same_in_every_mode(
        partial(check, raft_core(), bounds=Bounds({"timeouts": 1, "commands": 1}), strategy=spilling), monkeypatch
    )


def test_two_workers_share_no_kernel_that_runs_as_python(monkeypatch) -> None:
    search = partial(check, raft_core(), bounds=Bounds({"timeouts": 1, "commands": 1}), strategy=Full(workers=2))
    expected = without_times(search())
    monkeypatch.setenv(KERNELS, "python")

    assert without_times(search()) == expected


def test_a_small_search_with_an_empty_cache_compiles_nothing(tmp_path) -> None:
    program = (
        "import sys; from checker import *; from examples.raft_core import raft_core\n"
        "print(check(raft_core(), bounds=Bounds({'timeouts': 1})).states, 'numba' in sys.modules)"
    )
    environment = {**os.environ, FOLDER: str(tmp_path), KERNELS: ""}

    assert subprocess.check_output([sys.executable, "-c", program], env=environment).split() == [b"148", b"False"]
    assert not [*tmp_path.iterdir()]


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_kernel_goes_on_as_python_until_its_code_is_ready(is_killed, tmp_path, monkeypatch) -> None:
    """If the other process dies, this one compiles."""
    monkeypatch.setenv(FOLDER, str(tmp_path))
    monkeypatch.delenv(KERNELS)
    monkeypatch.setattr(native, "PATIENCE_S", 0)
    monkeypatch.setattr(native._Cold, "compiler", None)
    has_own_loop, calls = compiled(kernel.has_own_loop.function), 0

    while not has_own_loop._codes:
        assert has_own_loop(np.array([0, 1]), np.array([0], np.int32)) is True
        calls += 1
        if is_killed and calls == 3:
            native._Cold.compiler.end()

    native._Cold.compiler.end()
    assert calls > 3
    assert has_own_loop(np.array([0, 1]), np.array([1], np.int32)) is False


def test_code_that_is_not_ready_at_the_end_is_there_for_the_next_run(tmp_path) -> None:
    program = (
        "import numpy as np; from checker.engine.native import compiled; from checker.engine.liveness import kernel\n"
        "compiled.PATIENCE_S = -1; kernel.has_own_loop(np.array([0, 1]), np.array([0], np.int32))"
    )
    subprocess.run([sys.executable, "-c", program], env={**os.environ, FOLDER: str(tmp_path), KERNELS: ""}, check=True)
    at_the_end, end_s = [*tmp_path.glob("*.o")], time.monotonic() + 300

    while not [*tmp_path.glob("*.o")] and time.monotonic() < end_s:
        time.sleep(0.1)

    assert (len(at_the_end), len([*tmp_path.glob("has_own_loop-*.o")])) == (0, 1)
