"""Elects a server, or makes it a candidate. Only the messages about its votes arrive."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import partial
from typing import Any, Final

from checker.model.system import Disconnected
from checker.raft.features import EXPIRE_LEADER, EXPIRE_QUORUM, FAIL_CALL
from checker.raft.operations.control import DISK, Condition, Link, RaftControl, no_packet
from checker.raft.operations.timers import expire_timer
from checker.raft.view import (
    CANDIDATE,
    LEADER,
    OTHER,
    PRE_VOTE,
    PRE_VOTE_RESPONSE,
    VOTE,
    VOTE_TYPES,
    ServerView,
)
from checker.runs.run import Packet
from raftframe.quorum import is_quorum

REFUSALS: Final = 3
"""The elections that a refused server must lose. It may lose the first ones only because its term is old."""


def voters_of(raft: RaftControl, candidate: int, group: Iterable[int]) -> list[int]:
    """Return the servers of *group* that the requests of *candidate* reach."""
    return [voter for voter in group if voter != candidate and (candidate, voter) not in raft.run.cut]


def elect(raft: RaftControl, server: int, voters: Collection[int], *, is_refused: bool = False) -> bool:
    """Let *server* campaign among *voters* until it leads, and check whether it does. A refusal needs fewer tries."""
    for number in range(REFUSALS if is_refused else raft.limits.elections):
        if number >= REFUSALS - 1 and raft.traits.checks_quorum:
            expire_timer(raft, raft.leaders(voters), EXPIRE_QUORUM)  # until then, a leader ignores candidates
        if number >= REFUSALS and raft.traits.has_threads:
            for voter in voters:  # a candidate may read no request while it waits for its own votes
                if raft.view(voter).role == CANDIDATE and raft.view(voter).term < raft.view(server).term:
                    raft.try_fire(voter, "timeout")
        if number > REFUSALS:  # a voter that is still in an older term may hold its lock during RPCs of its own
            behind = [voter for voter in voters if raft.view(voter).term < raft.view(server).term]
            raft.fail_calls(behind)
            for voter in behind if raft.traits.has_threads and raft.traits.asks_in_turn() else ():
                raft.try_fire(voter, "timer")  # its only thread may wait for the request of a rival that has connected
        _run_election(raft, server, voters, VOTE_TYPES, partial(raft.leads, server))
        if raft.leads(server):
            return True
    return False


def campaign(raft: RaftControl, server: int, voters: Collection[int]) -> bool:
    """Make *server* a candidate of a new term, with the pre-votes of *voters*. Return False if that fails."""
    term = raft.view(server).term

    def is_candidate() -> bool:
        return raft.leads(server) or (raft.view(server).role == CANDIDATE and raft.view(server).term > term)

    for _ in raft.servers:  # otherwise it would go on with its last campaign, and could win that
        if raft.view(server).role == CANDIDATE and raft.is_blocked(server):
            raft.fail_calls([server])
    for _ in range(REFUSALS):
        _run_election(raft, server, voters, (PRE_VOTE, PRE_VOTE_RESPONSE), is_candidate)
        if is_candidate():
            raft.settle((server,), no_packet)
            return True
    return False


def step_down(raft: RaftControl, server: int, voters: Collection[int]) -> bool:
    """Let a leader hear of a later term, if one of *voters* has one. Return False if *server* then still leads."""
    later = [voter for voter in voters if raft.view(voter).term > raft.view(server).term]

    def fits(packet: Packet) -> bool:
        return {packet.source, packet.target} in [{server, voter} for voter in later]

    for _ in range(REFUSALS):
        if later and raft.leads(server):
            raft.beat([server])
            raft.settle((server, *later), fits, lambda: not raft.leads(server))
    return not raft.leads(server)


def _run_election(
    raft: RaftControl, server: int, voters: Collection[int], types: Collection[str], done: Condition
) -> None:
    """Fire the election timer of *server*, and deliver messages of *types* between it and *voters*, until *done*."""
    group, wanted = (server, *voters), {*types, OTHER}

    def fits(packet: Packet) -> bool:
        ends = packet.source, packet.target
        if server not in ends or packet.source not in group or packet.target not in group:
            return False
        if not raft.run.rules.is_ordered:
            return raft.type_of(packet) in wanted
        return any(raft.type_of(other) in wanted for other in raft.waiting() if (other.source, other.target) == ends)

    raft.settle((), lambda packet: type(packet.event) is Disconnected and fits(packet))
    _exchange_greetings(raft)
    forget_leader(raft, [voter for voter in voters if not raft.leads(voter)], may_campaign=VOTE in types)
    for _ in raft.servers:
        raft.fire_timer(server, "timeout")
        raft.settle(group, fits, done)
        for _ in raft.servers:  # it may call one voter after the other
            if done() or not raft.fail_calls([server]):
                break
            raft.settle(group, fits, done)
        if done() or not has_more_to_ask(raft, server):
            return


def _exchange_greetings(raft: RaftControl) -> None:
    if not (greetings := raft.traits.greetings()):
        return

    def is_greeting(packet: Packet) -> bool:
        return type(packet.event) is not Disconnected and raft.type_of(packet) in greetings

    raft.settle(raft.servers, is_greeting)
    for server in filter(raft.is_running, raft.servers):  # its greeting may have been lost
        if raft.would_greet(server):
            raft.fire(server, "timeout")
            raft.settle(raft.servers, is_greeting)


def forget_leader(raft: RaftControl, servers: Iterable[int], *, may_campaign: bool) -> None:
    """Let *servers* stop sticking to a leader, and keep their terms.

    The followers of some Rafts do so only by a campaign, whose requests are lost. With *may_campaign*, their terms may
    rise for that.
    """
    traits, kind = raft.traits, raft.traits.expiry(EXPIRE_LEADER)
    for server in servers:
        sticks = server not in raft.campaigned and traits.sticks(is_new=True)
        sticks = sticks or (server in raft.heard_leader and traits.sticks(is_new=False))
        if sticks and raft.can(server, "timeout") and (may_campaign or raft.keeps_term(server, "timeout")):
            known = {*raft.waiting()}
            raft.fire_timer(server, "timeout")
            for packet in list(raft.waiting()):
                if packet not in known and not raft.run.rules.is_tcp:
                    raft.drop(packet)
        elif kind is not None and raft.expires_voters and raft.keeps_term(server, kind):
            raft.fire(server, kind)


def has_more_to_ask(raft: RaftControl, server: int) -> bool:
    """Check whether *server* asks one voter after the other, and needs its timer to go on from a silent one."""
    return raft.view(server).role == CANDIDATE and raft.traits.asks_in_turn() and raft.keeps_term(server, "timeout")


def has_unasked_voter(raft: RaftControl, server: int, group: Collection[int]) -> bool:
    """Check whether *server* has yet to ask a peer in *group* for its vote in this term."""
    term = raft.view(server).term
    return any((server, term, raft.names[peer]) not in raft.asked for peer in raft.peers_of(server, group))


def waits_for_call(raft: RaftControl, server: int, group: Collection[int]) -> bool:
    """Check whether an open RPC keeps the candidate *server* from its victory, or from a voter in *group*.

    It may count its votes only when all RPCs have ended, or call one voter after the other. One that calls again and
    again is left alone.
    """
    view, run = raft.view(server), raft.run
    if view.role != CANDIDATE or FAIL_CALL not in run.rules.kinds or (server, DISK) in run.held:
        return False
    if raft.ended_waits.get((server, view.term), 0) > len(raft.servers):
        return False
    state: Any = run.states[server]  # only an adapted server has RPCs
    has_won = raft.has_majority(server, (raft.names.index(name) for name, _ in state.support))
    is_waiting = has_won or (has_unasked_voter(raft, server, group) and raft.traits.asks_in_turn())
    return is_waiting and raft.can(server, FAIL_CALL)


def end_wait(raft: RaftControl, server: int) -> None:
    """Let the RPCs fail for which the candidate *server* waits."""
    key = server, raft.view(server).term
    raft.ended_waits[key] = raft.ended_waits.get(key, 0) + 1
    raft.fail_calls([server])


def likely_winners(running: Mapping[int, ServerView], names: Sequence[str], cut: AbstractSet[Link]) -> list[int]:
    """Return the *running* servers that do not lead, the one first that is most likely to win an election."""

    def chances(server: int) -> tuple[bool, bool, int, int]:
        view = running[server]
        heard = [names[peer] for peer in running if cut.isdisjoint({(server, peer), (peer, server)})]
        return names[server] not in view.learners, is_quorum(heard, names), view.log.last_term, view.log.last_index

    return sorted((server for server, view in running.items() if view.role != LEADER), key=chances, reverse=True)
