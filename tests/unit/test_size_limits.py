"""Oversized input is refused before it is read or built, with a message that names the limit."""

from __future__ import annotations

from pathlib import Path

import pytest

from checker import Full, ObjectSystem, Send, Step, Unbounded, UsageError, check
from checker.model.support import project
from checker.model.support.input_files import read_limited
from checker.objects.ground.values import FrozenDict
from checker.traces import baseline
from checker.workloads import KeyValue, Service, Transfers, UniqueIds, Workload


def sparse_file(path: Path, size: int) -> Path:
    with path.open("wb") as file:
        file.truncate(size)
    return path


def test_an_oversized_baseline_is_refused(tmp_path) -> None:
    path = sparse_file(tmp_path / "known.json", baseline.MOST_BYTES + 1)

    with pytest.raises(UsageError, match=r"known.json has more than 256 MiB, which is the limit for a baseline$"):
        baseline.Baseline.read(path)


def test_a_device_without_an_end_is_read_only_up_to_the_limit() -> None:
    with pytest.raises(UsageError, match="more than 2 MiB"):
        read_limited(Path("/dev/zero"), 2 << 20, "a test")


def test_a_file_at_the_limit_is_read_whole(tmp_path) -> None:
    assert read_limited(sparse_file(tmp_path / "file", 2 << 20), 2 << 20, "a test") == bytes(2 << 20)


def test_oversized_settings_are_refused(tmp_path) -> None:
    with pytest.raises(UsageError, match="more than 16 MiB, which is the limit for settings"):
        project.read_table(sparse_file(tmp_path / "raftframe.toml", project.MOST_BYTES + 1))


def nodes(**named):
    return ObjectSystem(["a"], lambda _name, _node: [], **named)


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Service(nodes(), UniqueIds(), clients=10_001), "clients is more than 10,000"),
        (lambda: Service(nodes(), recovery_rounds=1_000_001), "recovery_rounds is more than 1,000,000"),
        (lambda: KeyValue(keys=map(str, range(10_001))), "keys has more than 10,000"),
        (lambda: Transfers(dict.fromkeys(map(str, range(201)), 1)), "balances has more than 200"),
        (lambda: Workload(["get"] * 100_001), "operations has more than 100,000"),
        (lambda: ObjectSystem(range(10_001), list), "names has more than 10,000"),
        (lambda: check(nodes(), strategy=Full(workers=1_025)), "workers is more than 1,024"),
    ],
)
def test_an_oversized_argument_is_refused(make, message) -> None:
    with pytest.raises(UsageError, match=message):
        make()


class Answers:
    """A plain system that answers each request with *result*."""

    actors, local_kinds = ("a",), ()

    def __init__(self, result):
        self.result = result

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        return Step(state, (Send(event.source, FrozenDict(id=event.message["id"], result=self.result)),))


@pytest.mark.parametrize("is_plain", [False, True])
@pytest.mark.parametrize(("result", "unit"), [(((0,) * 6,) * 2, "items"), (("x" * 6,) * 2, "characters")])
def test_an_oversized_result_is_refused_and_no_violation(result, unit, is_plain, monkeypatch) -> None:
    monkeypatch.setattr(f"checker.workloads.operations.MOST_RESULT_{unit.upper()}", 10)
    start = None if is_plain else lambda _thing, request: request.ok(result)
    service = Service(Answers(result) if is_plain else nodes(), UniqueIds(), start=start)

    with pytest.raises(UsageError, match=f"a result with more than 10 {unit}, which is the limit"):
        check(service, strategy=Unbounded(runs=1))
