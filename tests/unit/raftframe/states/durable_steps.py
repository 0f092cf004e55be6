"""Steps of the protocol that change the durable state."""

from __future__ import annotations

from raftframe import Options, ServerState, StandardStateMap
from raftframe.events import Event
from raftframe.messages import Message

from .support import (
    ELECTION_TIMEOUT,
    STATES,
    append,
    ask,
    candidate,
    follower,
    leader,
    request_vote,
    states_of,
    stored,
    vote,
)

NOOP_STATES = states_of(Options(noop=True))
STEPS: dict[str, tuple[ServerState, Event | Message, StandardStateMap]] = {
    "stands for election": (follower(1, term=1), ELECTION_TIMEOUT, STATES),
    "votes": (follower(1, term=1), request_vote(last=(1, 1)), STATES),
    "votes in a new term": (leader(1, term=1), request_vote(term=2, last=(1, 1)), STATES),
    "steps down": (leader(1, term=1), vote(term=2, granted=False), STATES),
    "concedes and takes entries": (candidate(1, term=2), append(2, term=2, previous=(1, 1)), STATES),
    "takes entries of a new term": (follower(1, term=1, voted_for="s3"), append(1, 2, term=2, commit=2), STATES),
    "replaces entries": (follower(1, 1, 1, term=1), append(2, 2, term=2, previous=(1, 1), commit=9), STATES),
    "takes a command": (leader(1, term=1), ask(), STATES),
    "takes office": (candidate(1, term=2), vote(term=2), NOOP_STATES),
    "commits": (leader(1, 1, term=1), stored(2), STATES),
    "leads alone": (follower(1, term=1, count=1), ELECTION_TIMEOUT, NOOP_STATES),
    "serves alone": (leader(1, term=1, count=1), ask(), STATES),
}
