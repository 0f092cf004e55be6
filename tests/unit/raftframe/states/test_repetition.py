"""Without loss, an entry travels to a follower at most twice."""

from __future__ import annotations

import random
from collections import Counter, deque

import pytest

from raftframe import Command, Options
from raftframe.effects import SendMessage
from raftframe.messages import AppendEntries, AppendEntriesResponse

from .support import HEARTBEAT_TIMEOUT, ask, follower, leader, states_of, take


def sent_to_s2(step):
    return [e.message for e in step.effects if isinstance(e, SendMessage) and e.message.target == "s2"]


def after_commands(count, states):
    step = take(leader(), ask(serial=1), states)
    for serial in range(2, count + 1):
        step = take(step.state, ask(serial=serial), states)
    return step


def test_a_message_leaves_out_the_entries_that_were_sent_twice():
    (message,) = sent_to_s2(after_commands(3, states_of()))

    assert (message.previous_index, message.previous_term, message.last_index) == (1, 1, 3)


def test_a_rejection_of_such_a_message_sends_all_open_entries():
    state = after_commands(3, states_of()).state

    (message,) = sent_to_s2(take(state, AppendEntriesResponse("s2", "s1", 1, False, 1)))

    assert (message.previous_index, message.last_index) == (0, 3)


def test_the_second_heartbeat_without_an_acknowledgement_sends_all_open_entries():
    first = take(after_commands(3, states_of()).state, HEARTBEAT_TIMEOUT)
    second = take(first.state, HEARTBEAT_TIMEOUT)

    assert [len(sent_to_s2(step)[0].entries) for step in (first, second)] == [1, 3]


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(
    "options",
    [
        Options(),
        Options(batch=2),
        Options(announce_commit=False),
        Options(progress=True),
        Options(pipelining=True, inflight=2),
        Options().for_servers(),
    ],
    ids=["plain", "batch", "no announcements", "progress", "pipelining", "real servers"],
)
def test_no_entry_travels_more_than_twice_over_links_that_keep_order(options, seed):
    """Commands come at random. Each link has its own pace, and heartbeats come when the links are empty."""
    states, rng = states_of(options), random.Random(seed)
    servers = {"s1": leader(), "s2": follower(identity="s2"), "s3": follower(identity="s3")}
    links = {link: deque() for peer in ("s2", "s3") for link in (("s1", peer), (peer, "s1"))}
    copies = Counter()

    def handle(name, event):
        step = take(servers[name], event, states)
        servers[name] = step.state
        for message in (effect.message for effect in step.effects if isinstance(effect, SendMessage)):
            links[name, message.target].append(message)
            if isinstance(message, AppendEntries):
                copies.update((message.target, e.command) for e in message.entries if isinstance(e.command, Command))

    serials = deque(range(1, 61))
    while (busy := [link for link in links.values() if link]) or serials:
        if serials and rng.random() < 0.2:
            handle("s1", ask(serial=serials.popleft()))
        elif busy:
            message = rng.choice(busy).popleft()
            handle(message.target, message)
        else:
            handle("s1", HEARTBEAT_TIMEOUT)

    assert [server.log.last_index for server in servers.values()] == [60, 60, 60]
    assert max(copies.values()) <= 2
