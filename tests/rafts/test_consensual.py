"""Bugs of consensual 0.2.3, without raftframe. Each test passes while its bug is there."""

import asyncio
import logging
from types import SimpleNamespace

import pytest
from consensual.core.raft import node as library
from consensual.raft import MessageKind
from yarl import URL


def test_consensual_commits_an_entry_of_an_earlier_term_by_counting():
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


def test_consensual_cannot_stand_after_a_slow_response():
    async def stand():
        urls = {name: URL.build(scheme="raft", host=name) for name in "abc"}
        members = library.DisjointCluster(library.ClusterId("all"), heartbeat=0.01, nodes_urls=urls, stable=True)
        sender = SimpleNamespace(send=lambda **_: asyncio.sleep(0.02))
        settings = {"logger": logging.getLogger(), "loop": asyncio.get_running_loop(), "sender": sender}
        history, role = library.RegularHistory([]), library.Follower(term=0)
        node = library.Node("a", history, role, members, processors={}, **settings)
        await node._send_json("b", MessageKind.VOTE, {})
        node._restart_election_timer()

    with pytest.raises(AssertionError, match="broadcast time"):
        asyncio.run(stand())


def test_consensual_keeps_its_timer_when_it_grants_a_vote():
    async def vote():
        urls = {name: URL.build(scheme="raft", host=name) for name in "abc"}
        members = library.DisjointCluster(library.ClusterId("all"), heartbeat=5, nodes_urls=urls, stable=True)
        settings = {"logger": logging.getLogger(), "loop": asyncio.get_running_loop(), "sender": None}
        history, role = library.RegularHistory([]), library.Follower(term=1)
        node = library.Node("a", history, role, members, processors={}, **settings)
        node._restart_reelection_timer()
        timer = node._reelection_task
        reply = await node._receive_vote_call(library.VoteCall(node_id="b", term=1, log_length=0, log_term=0))
        return reply.status, node._reelection_task is timer and not timer.cancelled()

    assert asyncio.run(vote()) == (library.VoteStatus.SUPPORTS, True)
