"""Sessions (dissertation §6.3): a command that is sent again is applied once, and answered as it was."""

from __future__ import annotations

import random

import pytest

from raftframe import BaseState, Command, Options, Role, ServerState, StandardStateMap, start, step
from raftframe.api.app import RecordingApp
from raftframe.effects import Done, Expired, Reply, Unknown
from raftframe.entries import FirstCommand
from raftframe.events import ClientRead, ClientRequest, ClientRequests, ElectionTimeout, TakeSnapshot
from raftframe.marks import Mark
from raftframe.sessions import MOST_ANSWERS, NO_SESSIONS, Session, Sessions
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules import client_sessions

from .cluster import Cluster
from .support import servers

ON = StandardStateMap(RecordingApp(), Options(noop=False, sessions=True, most_sessions=2))
OFF = StandardStateMap(RecordingApp(), Options(noop=False))


def leader_alone(states: StandardStateMap = ON) -> ServerState:
    """The leader of a cluster of one, which commits and applies at once."""
    return step(start("s1", servers(1), states), ElectionTimeout(), states).state


def asked(state: ServerState, client: str, serial: int, states: StandardStateMap = ON):  # type: ignore[no-untyped-def]
    """Return what the leader does when *client* sends its command *serial*."""
    return step(state, ClientRequest(Command(client, serial, f"{client}.{serial}")), states)


def told(effects):  # type: ignore[no-untyped-def]
    """The outcomes that clients are told."""
    return [effect.outcome for effect in effects if isinstance(effect, Reply)]


def test_a_repeated_command_gets_its_first_answer_without_an_entry() -> None:
    """The leader repeats the answer at once: it appends and applies nothing."""
    state = asked(leader_alone(), "c1", 1).state
    state = asked(state, "c1", 2).state

    again = asked(state, "c1", 1)

    assert told(again.effects) == [Done(1)] and Mark.REPEATED_ANSWER in again.marks
    assert again.state == state


def test_a_command_that_is_in_the_log_twice_is_applied_once() -> None:
    """Two leaders took the same command: the second entry changes nothing, and gives the first answer."""
    state = asked(leader_alone(), "c1", 1).state
    rules = ON.leader

    turn = rules.advance_commit(rules.append(PendingStep(state), Command("c1", 1, "c1.1")))

    assert turn.state.app_state == ("c1.1",) and turn.state.applied_index == 2
    assert [reply.outcome for reply in turn.replies] == [Done(1)] and Mark.PASSED_OVER_REPETITION in turn.marks


def test_without_the_option_a_repeated_command_is_applied_again() -> None:
    """Without sessions a server cannot tell a repetition from a new command."""
    state = asked(leader_alone(OFF), "c1", 1, OFF).state

    again = asked(state, "c1", 1, OFF)

    assert told(again.effects) == [Done(2)] and again.state.sessions is NO_SESSIONS


def test_the_session_used_least_recently_closes_for_a_new_one() -> None:
    """The table is full: c2, whose latest command is the furthest back, makes room for c3."""
    state = leader_alone()
    for client, serial in (("c1", 1), ("c2", 1), ("c1", 2), ("c3", 1)):
        state = asked(state, client, serial).state

    assert [session.client for session in state.sessions.table] == ["c1", "c3"] and state.sessions.some_closed


def test_a_command_of_a_closed_session_has_expired() -> None:
    """c2's session is closed, so its second command is not applied: it may be a repetition."""
    state = leader_alone()
    for client in ("c2", "c1", "c3"):
        state = asked(state, client, 1).state

    late = asked(state, "c2", 2)

    assert told(late.effects) == [Expired()] and Mark.PASSED_OVER_EXPIRED in late.marks
    assert late.state.app_state == state.app_state and late.state.sessions == state.sessions


def test_serial_1_opens_a_session_at_any_time() -> None:
    """A closed table takes new clients: their first command has serial 1."""
    state = leader_alone()
    for client in ("c1", "c2", "c3"):
        state = asked(state, client, 1).state

    assert told(asked(state, "c4", 1).effects) == [Done(4)]


def test_a_serial_whose_answer_was_given_up_has_expired() -> None:
    """A session keeps its latest answers; what is older is not applied again."""
    state = leader_alone()
    for serial in range(1, MOST_ANSWERS + 2):
        state = asked(state, "c1", serial).state

    assert told(asked(state, "c1", 1).effects) == [Expired()]
    assert told(asked(state, "c1", 2).effects) == [Done(2)]


def test_answers_are_kept_by_serial_whatever_the_order_of_the_log() -> None:
    """A client with several commands on their way may see the later one applied first."""
    sessions = NO_SESSIONS.with_answer(Command("c1", 2, "b"), "B", 1, most=2).with_answer(
        Command("c1", 1, "a"), "A", 2, most=2
    )

    assert sessions == Sessions((Session("c1", 2, ((1, "A"), (2, "B"))),))
    assert sessions.answer_to(Command("c1", 1, "a")) == ("A",) and not sessions.has_expired(Command("c1", 3, "c"))


def test_the_first_command_takes_an_entry_though_it_only_reads() -> None:
    """It opens the session; what it reads later needs no entry."""
    states = StandardStateMap(RecordingApp(), Options(sessions=True, linearizable_reads=True))

    assert isinstance(states.event_for(Command("c1", 1, "read")), ClientRequest)
    assert isinstance(states.event_for(Command("c1", 2, "read")), ClientRead)


@pytest.mark.parametrize("most", [0, -1])
def test_a_table_has_room_for_one_session_at_least(most: int) -> None:
    """A table of no sessions would be no table."""
    with pytest.raises(ValueError, match="most_sessions"):
        Options(most_sessions=most)


def after_openings(*clients, states=ON):
    """Return a lone leader after the first command of each of *clients*. None stands for a snapshot."""
    state = leader_alone(states)
    for client in clients:
        state = (asked(state, client, 1, states) if client else step(state, TakeSnapshot(), states)).state
    return state


SNAPSHOTS = StandardStateMap(RecordingApp(), Options(noop=False, sessions=True, most_sessions=2, snapshots=True))


@pytest.mark.parametrize(
    ("history", "command", "outcome"),
    [
        (("a", "b", "c"), Command("a", 1, "x"), Expired()),
        (("a", None, "b", "c"), Command("a", 1, "x"), Expired()),
        (("a", "b", "c", None), FirstCommand("a", 1, "x", since=0), Expired()),
        (("a", "b", "c", None), FirstCommand("new", 1, "x", since=1), Done(4)),
        (("a", "b", "c"), FirstCommand("new", 1, "x", since=0), Done(4)),
        (("a", "b", "c", None), Command("new", 1, "x"), Done(4)),
    ],
)
def test_a_leader_tells_a_late_first_command_from_a_new_client(history, command, outcome) -> None:
    state = after_openings(*history, states=SNAPSHOTS)

    after = step(state, ClientRequest(command), SNAPSHOTS)

    assert told(after.effects) == [outcome]
    appended = [entry.command for entry in after.state.log.between(4, 4)]
    assert appended == ([] if outcome == Expired() else [Command("new", 1, "x")])


def test_a_first_command_that_is_older_than_the_searched_entries_has_expired(monkeypatch) -> None:
    monkeypatch.setattr(client_sessions, "MOST_SEARCHED", 1)

    after = step(after_openings(*"abcd"), ClientRequest(FirstCommand("a", 1, "a.1", since=0)), ON)

    assert told(after.effects) == [Expired()]


def test_a_copy_is_not_appended_behind_the_commands_that_close_its_session() -> None:
    batch = ClientRequests(tuple(Command(client, 1, client) for client in "abca"))

    after = step(leader_alone(), batch, ON)

    assert after.state.app_state == ("a", "b", "c") and Unknown() in told(after.effects)


def test_a_copy_that_an_earlier_release_appended_is_applied_as_in_that_release() -> None:
    stored = ON.leader.append(PendingStep(after_openings(*"abc")), Command("a", 1, "a.1"))

    assert ON.leader.advance_commit(stored).state.app_state == ("a.1", "b.1", "c.1", "a.1")


class ReopensSessions(BaseState):
    def objection_to_opening(self, state, command, accepted):
        return None


def applied_in_a_random_run(seed, mixin=None, **options):
    """Return the operations that three servers apply if requests arrive late, repeatedly, and in any order."""
    rng = random.Random(seed)
    options = Options(sessions=True, most_sessions=1 + seed % 3, snapshot_every=(None, 2, 7, 3)[seed % 4], **options)
    cluster, sent = Cluster(options=options, mixin=mixin), []
    cluster.elect("s1", by=["s2"])
    for number in range(30):
        states = [cluster.running(name) for name in cluster.servers]
        if rng.random() < 0.5 or not sent:
            first = (f"c{number}", 1, f"c{number}.1")
            sent.append(FirstCommand(*first, rng.choice(states).commit_index) if seed % 4 else Command(*first))
            sent += [Command(f"c{number}", serial, f"c{number}.{serial}") for serial in (2, 3)]
        leader = rng.choice([one for one in states if one.role is Role.LEADER] or states).identity
        cluster.do(leader, ClientRequests(tuple(rng.choice(sent[-rng.choice((3, 3, 9, 99)) :]) for _ in range(4))))
        for _ in range(rng.choice((0, 3, 12))):
            if cluster.in_flight:
                cluster.receive(rng.randrange(len(cluster.in_flight)), keep=rng.random() < 0.1)
        if rng.random() < 0.1 or cluster.running(leader).role is not Role.LEADER:
            cluster.crash(leader)
            cluster.restart(leader)
            cluster.stand(rng.choice(states).identity)
            cluster.settle()
    leader = cluster.heal()
    assert not cluster.problems
    return cluster.running(leader).app_state


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("filter_retries", [False, True])
def test_each_command_is_applied_at_most_once(seed, filter_retries) -> None:
    applied = applied_in_a_random_run(seed, filter_retries=filter_retries)

    assert len(applied) == len(set(applied)) > 5


@pytest.mark.parametrize("seed", range(4))
def test_random_runs_expose_a_leader_that_reopens_sessions(seed) -> None:
    applied = applied_in_a_random_run(seed, ReopensSessions)

    assert len(applied) > len(set(applied))


FILTERS = StandardStateMap(RecordingApp(), Options(noop=False, sessions=True, most_sessions=2, filter_retries=True))


@pytest.mark.parametrize(
    ("batch", "applied", "objections"),
    [
        ("a2 a2", "a2", [Unknown()]),
        ("b1 c1 a2", "b1 c1", [Expired()]),
        ("b1 a2 c1 a3", "b1 a2 c1 a3", []),
        ("b1 c1 d1 d2", "b1 c1 d1 d2", []),
    ],
)
def test_a_leader_that_filters_appends_neither_a_copy_nor_a_command_of_a_closing_session(batch, applied, objections):
    commands = tuple(Command(name[0], int(name[1]), name) for name in batch.split())

    after = step(after_openings("a", states=FILTERS), ClientRequests(commands), FILTERS)

    assert after.state.app_state == ("a.1", *applied.split())
    assert [outcome for outcome in told(after.effects) if not isinstance(outcome, Done)] == objections
