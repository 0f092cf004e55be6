"""The failures of the portable suite on public Rafts happen without raftframe too. This file imports none of it."""

from __future__ import annotations

import asyncio
import logging
from types import SimpleNamespace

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


@pytest.fixture
def raftos_server(tmp_path):
    """Return a function that starts a server of raftos on its files. Its messages are in `sent`."""
    raftos = pytest.importorskip("raftos")
    from raftos.serializers import JSONSerializer
    from raftos.state import State

    raftos.configure({"log_path": str(tmp_path), "serializer": JSONSerializer})
    loop = asyncio.new_event_loop()

    def start(peers=2):
        sent = []

        async def send(data, _destination):
            sent.append(data)

        async def begin():
            cluster = [(f"peer{number}", 0) for number in range(peers)]
            fields = {"cluster": cluster, "cluster_count": peers, "send": send, "broadcast": sent.append}
            state = State(SimpleNamespace(host="me", port=0, loop=loop, **fields))
            state.start()
            return state

        def do(action, **message):
            async def act():
                state.request_handler({"type": action, "sender": ("peer0", 0), **message}) if message else action()
                await asyncio.sleep(0)

            loop.run_until_complete(act())

        state = loop.run_until_complete(begin())
        return state, do, sent

    yield start
    loop.close()


ASKS = {"last_log_index": 0, "last_log_term": 0}


def test_raftos_votes_again_after_a_restart(raftos_server):
    grants = []
    for candidate in ("a", "b"):
        _, do, sent = raftos_server()
        do("request_vote", term=1, candidate_id=candidate, **ASKS)
        grants += [message["vote_granted"] for message in sent]

    assert grants == [True, True]


def test_raftos_keeps_its_vote_in_a_later_term(raftos_server):
    _, do, sent = raftos_server()
    do("request_vote", term=1, candidate_id="a", **ASKS)

    do("request_vote", term=2, candidate_id="b", **ASKS)

    assert [message["term"] for message in sent] == [1]


def test_raftos_forgets_its_own_vote_when_it_steps_down(raftos_server):
    state, do, sent = raftos_server()
    do(state.to_candidate), do(state.to_follower)

    do("request_vote", term=1, candidate_id="a", **ASKS)

    assert [(message["term"], message.get("vote_granted")) for message in sent] == [(1, None), (1, True)]


@pytest.mark.parametrize(("servers", "votes"), [(4, 1), (5, 2)])
def test_raftos_leads_with_the_votes_of_one_peer(raftos_server, servers, votes):
    state, do, _ = raftos_server(servers - 1)
    do(state.to_candidate)

    for _ in range(votes):
        do("request_vote_response", term=1, vote_granted=True)

    assert type(state.state).__name__ == "Leader"


def test_raftos_removes_entries_on_a_late_heartbeat(raftos_server):
    state, do, _ = raftos_server()
    fields = {"term": 1, "leader_id": "a", "prev_log_index": 0, "prev_log_term": 0, "commit_index": 0, "request_id": 1}
    do("append_entries", entries=[{"term": 1, "command": {"x": 1}}], **fields)

    do("append_entries", entries=[], **fields)

    assert len(state.log) == 0


def test_raftos_raises_on_its_own_refusal_of_an_earlier_term(raftos_server):
    state, do, sent = raftos_server()
    do(state.to_candidate), do("request_vote_response", term=1, vote_granted=True), do("append_entries", term=0)

    with pytest.raises(KeyError, match="request_id"):
        do("append_entries_response", term=sent[-1]["term"], success=sent[-1]["success"])
    assert "request_id" not in sent[-1]


def test_raftos_never_leads_alone(raftos_server):
    state, do, _ = raftos_server(0)

    do(state.to_candidate)

    assert type(state.state).__name__ == "Candidate"


def test_consensual_commits_an_entry_of_an_earlier_term_by_counting():
    library = pytest.importorskip("consensual.core.raft.node")
    from yarl import URL

    async def commit_length():
        urls = {name: URL.build(scheme="raft", host=name) for name in "abc"}
        members = library.DisjointCluster(library.ClusterId("all"), heartbeat=5, nodes_urls=urls, stable=True)
        command = library.Command(action="put", parameters=1, internal=False)
        log = [library.Record(cluster_id=members.id, command=command, term=1)]
        history, role = library.SyncHistory.from_nodes_ids(log, urls), library.Leader(leader_node_id="a", term=3)
        settings = {"logger": logging.getLogger(), "loop": asyncio.get_running_loop(), "sender": None}
        node = library.Node("a", history, role, members, processors={"put": id}, **settings)
        for name in "ab":
            reply = library.SyncReply(accepted_length=1, node_id=name, status=library.SyncStatus.SUCCESS, term=3)
            await node._receive_sync_reply(reply)
        return node._commit_length

    assert asyncio.run(commit_length()) == 1
