"""A cached hash is no state. The search hashes messages, and the fresh process that repeats a step does not."""

import attrs
import pytest

from checker.objects.ground.values import FrozenDict, FrozenList
from checker.objects.memory.paths import contents
from checker.objects.memory.snapshots import Snapshotter


@attrs.frozen(cache_hash=True)
class Entry:
    command: str


@pytest.mark.parametrize("make", [lambda: FrozenList(["a"]), lambda: FrozenDict(term=1), lambda: Entry("a")])
def test_hashing_a_message_changes_neither_its_contents_nor_its_snapshot(make):
    fresh, hashed, snapshotter = [make()], [make()], Snapshotter()

    hash(hashed[0])

    assert contents(hashed) == contents(fresh)
    assert snapshotter.take(hashed).key == snapshotter.take(fresh).key
