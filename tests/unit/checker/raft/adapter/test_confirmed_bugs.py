"""Bugs of PySyncObj 0.3.17, without raftframe. Each test passes while its bug is there."""

from __future__ import annotations

import pickle

import pytest


class PySyncObjCluster:
    """Servers with a clock that the test moves, and a queue for each link."""

    def __init__(self, monkeypatch, count, **settings):
        library = pytest.importorskip("pysyncobj")
        from pysyncobj.node import Node
        from pysyncobj.transport import Transport

        self.node, self.now, self.queues, self.links, self.servers = Node, [0] * count, {}, [], []
        self.current = 0
        monkeypatch.setattr("pysyncobj.syncobj.monotonicTime", lambda: self.now[self.current])

        class Store(library.SyncObj):
            @library.replicated
            def put(self, value):
                self.values.append(value)

        times = {"raftMinTimeout": 10, "raftMaxTimeout": 11, "leaderFallbackTimeout": 1e9, "connectionTimeout": 1e9}
        for me in range(count):
            link = Transport(None, None, None)
            link.send = lambda to, message, me=me: self.queues.setdefault((me, to.id), []).append(message)
            conf = library.SyncObjConf(autoTick=False, useFork=False, logCompactionMinTime=1e9, **times, **settings)
            peers = [Node(other) for other in range(count) if other != me]
            self.servers.append(Store(Node(me), peers, conf, nodeClass=Node, transport=link))
            self.servers[me].values = []
            self.links.append(link)
            for peer in peers:
                link._onNodeConnected(peer)

    def tick(self, me, seconds=20):
        self.current = me
        self.now[me] += seconds
        self.servers[me].doTick()

    def put(self, me, *values):
        for value in values:
            self.servers[me].put(value)
            self.tick(me, 0)

    def deliver(self, source, target, count=None):
        queue = self.queues.setdefault((source, target), [])
        for _ in range(len(queue) if count is None else count):
            self.current = target
            self.links[target]._onMessageReceived(self.node(source), queue.pop(0))
            self.tick(target, 0)

    def round(self, me, *peers, times=2):
        """Fire the timer of *me*, and let it talk to *peers*. Everything else is lost."""
        for _ in range(times):
            self.queues.clear()
            self.tick(me)
            for peer in (*peers, *peers):
                self.deliver(me, peer)
                self.deliver(peer, me)
        self.queues.clear()

    def terms(self, me):
        return [term for _, _, term in self.servers[me]._SyncObj__raftLog[:]]


def test_pysyncobj_removes_an_acknowledged_entry_when_a_batch_comes_again(monkeypatch):
    cluster = PySyncObjCluster(monkeypatch, 3, appendEntriesBatchSizeBytes=30)
    cluster.round(0, 1, 2)
    cluster.put(0, "a", "b", "c", "d")
    cluster.round(0, times=1)
    cluster.tick(0), cluster.tick(0), cluster.deliver(0, 1)
    for _ in range(2):
        cluster.deliver(1, 0, 1), cluster.tick(0)
    cluster.deliver(0, 1, 2), cluster.deliver(1, 0)

    cluster.deliver(0, 1, 1)

    assert cluster.servers[0].values == ["a", "b", "c", "d"]
    assert cluster.servers[0].raftCommitIndex > max(len(cluster.terms(1)), len(cluster.terms(2)))


def test_pysyncobj_never_repairs_a_conflict_behind_several_batches(monkeypatch):
    cluster = PySyncObjCluster(monkeypatch, 3, appendEntriesBatchSizeBytes=30)
    cluster.round(0, 1, 2)
    cluster.put(0, "a", "b", "c")
    cluster.round(1, 2)
    cluster.put(1, "v", "w", "x", "y", "z")
    cluster.round(1, 2)

    cluster.round(1, 0, 2, times=50)

    assert cluster.servers[2].values == ["v", "w", "x", "y", "z"]
    assert cluster.servers[0].values == []


def test_pysyncobj_counts_an_acknowledgement_of_an_earlier_term(monkeypatch):
    cluster = PySyncObjCluster(monkeypatch, 5)
    cluster.round(0, 1, 2, 3, 4)
    cluster.put(0, "a", "b", "c", "d", "e")
    cluster.tick(0), cluster.deliver(0, 1)
    slow = cluster.queues.pop((1, 0))
    cluster.round(4, 2, 3, 0, times=4)
    cluster.round(0, 2, 3)
    cluster.put(0, "y")
    cluster.round(0, 2)

    cluster.queues[1, 0] = slow
    cluster.deliver(1, 0)

    assert cluster.servers[0].values == ["y"]
    assert [me for me in range(5) if cluster.terms(me) == cluster.terms(0)] == [0, 2]


def test_pysyncobj_applies_a_stale_entry_while_a_snapshot_arrives(monkeypatch):
    cluster = PySyncObjCluster(monkeypatch, 3)
    cluster.round(0, 1, 2)
    cluster.put(0, "stale")
    cluster.round(1, 2)
    cluster.put(1, "x", "y", "z")
    cluster.round(1, 2)
    cluster.servers[1].forceLogCompaction()
    cluster.round(1, 2)
    cluster.tick(1), cluster.deliver(1, 0), cluster.deliver(0, 1), cluster.tick(1)

    cluster.deliver(1, 0, 1)

    assert cluster.servers[0].values == ["stale"]


def test_pysyncobj_removes_two_members_at_once(monkeypatch):
    cluster = PySyncObjCluster(monkeypatch, 3, dynamicMembershipChange=True)
    cluster.round(0, 1, 2)
    for peer in (1, 2):
        cluster.servers[0].removeNodeFromCluster(cluster.node(peer))
    cluster.put(0, "a")
    cluster.round(0)

    cluster.round(1, 2), cluster.put(1, "b"), cluster.round(1, 2)

    assert [server.values for server in cluster.servers] == [["a"], ["b"], ["b"]]


@pytest.mark.filterwarnings("ignore::ResourceWarning")  # the library leaves a file open
def test_pysyncobj_applies_nothing_from_a_compacted_journal(monkeypatch, tmp_path):
    before = PySyncObjCluster(monkeypatch, 1, journalFile=str(tmp_path / "journal"))
    before.round(0), before.put(0, "a", "b"), before.round(0)
    before.servers[0].forceLogCompaction()
    before.round(0)
    before.servers[0].destroy()

    after = PySyncObjCluster(monkeypatch, 1, journalFile=str(tmp_path / "journal"))
    after.round(0), after.put(0, "c"), after.round(0, times=50)
    after.servers[0].destroy()

    assert (before.servers[0].values, after.servers[0].values) == (["a", "b"], [])
    assert after.servers[0].raftCommitIndex > before.servers[0].raftCommitIndex


def test_pysyncobj_reads_half_of_a_large_command(monkeypatch):
    cluster = PySyncObjCluster(monkeypatch, 2)
    cluster.round(0, 1)
    cluster.put(0, "x" * (2 * 2**16 - 30))  # it fits into two parts of 64 KiB, and its packed entry needs three

    with pytest.raises((EOFError, pickle.UnpicklingError)):
        cluster.round(0, 1)
