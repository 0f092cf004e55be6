"""Bugs of consensual 0.2.3, without raftframe. Each test passes while its bug is there."""

import asyncio
import logging
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from consensual.core.raft import node as library
from consensual.raft import MessageKind, ReceiverUnavailable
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


def test_consensual_never_campaigns_after_a_rejection_with_a_higher_term():
    async def elect(term_of_b):
        """Return a's role after 20 election timeouts. Only a has the log to win, and c is down."""

        async def send(*, kind, message, url):
            await asyncio.sleep(0)
            if url.host not in nodes:
                raise ReceiverUnavailable(url)
            return await nodes[url.host].receive(kind=kind, message=message)

        urls = {name: URL.build(scheme="raft", host=name) for name in "abc"}
        members = library.DisjointCluster(library.ClusterId("all"), heartbeat=5, nodes_urls=urls, stable=True)
        command = library.Command(action="put", parameters=1, internal=False)
        log = [library.Record(cluster_id=members.id, command=command, term=1)]
        loop, sender = asyncio.get_running_loop(), SimpleNamespace(send=send)
        settings = {"logger": logging.getLogger(), "loop": loop, "sender": sender, "processors": {"put": id}}
        nodes = {
            "a": library.Node("a", library.RegularHistory(log), library.Follower(term=1), members, **settings),
            "b": library.Node("b", library.RegularHistory([]), library.Follower(term=term_of_b), members, **settings),
        }
        for node in nodes.values():
            node._restart_reelection_timer()
            await asyncio.sleep(11)  # an election timeout is 5 to 10 seconds
        await asyncio.sleep(200)
        return nodes["a"]._role

    control, stuck = run_in_virtual_time(elect(term_of_b=1)), run_in_virtual_time(elect(term_of_b=3))

    assert control.kind is library.RoleKind.LEADER
    assert (stuck.kind, stuck.leader_node_id) == (library.RoleKind.FOLLOWER, None) and stuck.term > 20


def test_consensual_raises_on_a_late_vote_request_of_its_leader():
    async def vote():
        node = new_follower()
        cluster = {"cluster_id": node._cluster.id, "prefix_cluster_id": library.ClusterId()}
        empty = {"commit_length": 0, "prefix_length": 0, "prefix_term": 0, "suffix": []}
        await node._receive_sync_call(library.SyncCall(node_id="b", term=1, **cluster, **empty))
        await asyncio.sleep(6)
        await node._receive_vote_call(library.VoteCall(node_id="b", term=1, log_length=0, log_term=0))

    with patch("random.uniform", max), pytest.raises(AssertionError) as raised:  # the longest election timeout
        run_in_virtual_time(vote())

    assert raised.traceback[-1].name == "support"


def test_consensual_never_campaigns_if_it_steps_down_before_sending_its_requests():
    async def campaign():
        node, errors = new_follower(), []
        node.loop.set_exception_handler(lambda _loop, context: errors.append(type(context["exception"])))
        node._restart_election_timer()
        await asyncio.sleep(0)  # the node is a candidate, and the tasks of its requests have not run
        await node._receive_vote_call(library.VoteCall(node_id="b", term=2, log_length=0, log_term=0))
        await asyncio.sleep(200)
        return errors, node._role.kind, node._role.term

    assert run_in_virtual_time(campaign()) == ([AssertionError], library.RoleKind.FOLLOWER, 2)


def new_follower():
    urls = {name: URL.build(scheme="raft", host=name) for name in "abc"}
    members = library.DisjointCluster(library.ClusterId("all"), heartbeat=5, nodes_urls=urls, stable=True)
    sender = SimpleNamespace(send=lambda **_: asyncio.Future())
    settings = {"logger": logging.getLogger(), "loop": asyncio.get_running_loop(), "sender": sender}
    return library.Node("a", library.RegularHistory([]), library.Follower(term=0), members, processors={}, **settings)


def run_in_virtual_time(coroutine):
    clock = SimpleNamespace(now=0.0)

    def skip(timeout):
        clock.now += timeout
        return []

    with asyncio.Runner() as runner:
        loop = runner.get_loop()
        loop.time, loop._selector.select = lambda: clock.now, skip
        return runner.run(coroutine)
