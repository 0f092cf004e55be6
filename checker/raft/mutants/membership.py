"""Bugs of configuration changes: which configuration is in effect, which servers count, and when a change must wait."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from attrs import evolve

from checker.model.properties import Invariant, Monitor, MonitorMove, StepRule
from checker.model.system import ActorId, Deliver, Event, State, Step
from checker.raft.builtin.properties import RAFT_PROPERTIES, server_of
from checker.raft.mutants.base import S1_LEADS, S2_LEADS, Mutant, change_order
from checker.raft.mutants.liveness import s1_gives_up, s2_takes_over, somebody_leads
from raftframe import Configuration, Log, Options, Role, ServerState, quorum
from raftframe.events import Reconfigure
from raftframe.ids import Index, ServerId
from raftframe.membership import (
    Change,
    ChangeStyle,
    configuration_after_change,
    configuration_after_joint,
    latest_configuration,
)
from raftframe.messages import Acknowledgement, Message, PreVote, RequestVote
from raftframe.server_state import LeaderData
from raftframe.states import BaseState, LeaderState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data, match_indexes

# What must be


def _only_outgoing(configuration: Configuration) -> tuple[ServerId, ...]:
    return tuple(server for server in configuration.outgoing if server not in configuration.voters)


def _configuration(_actor: ActorId, state: State) -> tuple[Configuration, Configuration] | None:
    """Return the configuration that a running server uses, and the latest one in its log."""
    server = server_of(state).state
    if server is None:
        return None
    before = server.bootstrap if server.snapshot is None else server.snapshot.configuration
    _, latest = latest_configuration(server.log, server.log.last_index) or (0, before)
    return server.configuration, latest


def _is_of_the_log(views: Mapping[ActorId, tuple[Configuration, Configuration] | None], _history: object) -> str | None:
    for actor, view in views.items():
        if view is not None and view[0] != view[1]:
            return f"{actor} uses {view[0]}, and the latest in its log is {view[1]}"
    return None


def _not_deposed_by_a_stranger(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    server = server_of(before).state
    if server is None or not isinstance(event, Deliver) or server.configuration_index > server.commit_index:
        return None
    message, own = event.message, (server.log.last_term, server.log.last_index)
    is_behind = isinstance(message, RequestVote) and (message.last_log_term, message.last_log_index) <= own
    stranger = is_behind and event.source not in server.configuration  # one with a newer log may have been added
    return (
        f"{actor} follows {event.source}, which was removed" if stranger and "saw_higher_term" in step.marks else None
    )


def _added_and_heard(actor: ActorId, before: State, event: Event, step: Step) -> tuple[object, ...] | None:
    """Return the configuration of a leader, its newcomers in this step, and whether it has checked its quorum."""
    then, now = server_of(before).state, server_of(step.state).state
    if then is None or then.role is not Role.LEADER:
        return None
    is_over = now is None or now.role is not Role.LEADER or "kept_quorum" in step.marks
    added = () if now is None else tuple(one for one in now.configuration.members if one not in then.configuration)
    return (actor, then.configuration, added, is_over, "lost_quorum" in step.marks) if added or is_over else None


def _remember_newcomers(known: frozenset[tuple[ActorId, str]], seen: tuple[Any, ...]) -> MonitorMove:
    """A server that was added since the last check of the quorum counts as one that has responded."""
    actor, configuration, added, is_over, has_lost = seen
    own = {server for leader, server in known if leader == actor}
    if has_lost and quorum.is_joint_quorum({actor, *own}, configuration.electorates):
        return MonitorMove(known, f"{actor} stepped down before the new servers could respond")
    others = frozenset(pair for pair in known if pair[0] != actor)
    return MonitorMove(others if is_over else known | {(actor, server) for server in added})


def _campaigns_as_a_voter(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    """Judge the step that starts an election. Asynchronous storage sends its RequestVote RPCs in a later step, and by
    then the server may have learned that its removal is committed.
    """
    then, now = server_of(before).state, server_of(step.state).state
    if then is None or now is None or now.term == then.term or now.voted_for != now.identity:
        return None
    may_be_needed = then.configuration_index > then.commit_index  # dissertation §4.2.2
    is_allowed = then.configuration.is_voter(then.identity) or may_be_needed
    return None if is_allowed else f"{actor} requests votes, but is not a voter"


def _newcomer_has_its_addition(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    """Without a limit on batches, each message to a new member carries the entry that has added it."""
    server = server_of(step.state).state
    if server is None or not isinstance(server.data, LeaderData):
        return None
    _, earlier = latest_configuration(server.log, server.configuration_index - 1) or (0, server.bootstrap)
    for progress in server.data.progress:
        if progress.server not in earlier and 0 < progress.match_index < server.configuration_index:
            return f"{actor} counts what {progress.server} had stored before it was removed"
    return None


newcomers_begin_empty = StepRule("newcomers_begin_empty", _newcomer_has_its_addition)
configuration_is_of_the_log = Invariant("configuration_is_of_the_log", _is_of_the_log, _configuration)
removed_depose_nobody = StepRule("removed_depose_nobody", _not_deposed_by_a_stranger)
newcomers_depose_nobody = Monitor("newcomers_depose_nobody", frozenset(), _added_and_heard, _remember_newcomers)
only_voters_campaign = StepRule("only_voters_campaign", _campaigns_as_a_voter)


_OPTIONS = Options(noop=False, announce_commit=False, membership=True)
_S1_HAS_COMMITTED = (
    S1_LEADS,
    "command s1; AppendEntries s1 s2 1; AppendEntriesResponse s2 s1",
)
_TO_S2_AND_S3 = (
    "AppendEntries s1 s2 -1; AppendEntriesResponse s2 s1 -1; AppendEntries s1 s3 -1; AppendEntriesResponse s3 s1 -1"
)
_ALONE_HAS_COMMITTED = ("timeout s1; command s1",)
_SWAP = Change(voters=("s4", "s5"), removed=("s2", "s3"))


@Mutant(
    catalogue="E1",
    breaks="leader_completeness",
    steps=4,
    bounds={"timeouts": 2},
    options=_OPTIONS,
    servers=4,
    orders=(change_order(Change(removed=("s4",)), "shrink"), change_order(Change(removed=("s3",)), "narrow")),
    prelude=(
        S1_LEADS,
        "RequestVote s1 s3; RequestVoteResponse s3 s1",
        "shrink s1",
        S2_LEADS,
        "RequestVote s2 s4; RequestVoteResponse s4 s2",
        "narrow s2; AppendEntries s2 s4 -1; AppendEntriesResponse s4 s2",
    ),
)
class ChangesWithoutBarrier(LeaderState):
    """Two leaders each change the same configuration, and neither knows of the other's change."""

    def has_committed_in_its_term(self, state: ServerState) -> bool:
        return True


@Mutant(
    breaks="leader_completeness",
    steps=7,
    bounds={"timeouts": 1},
    options=_OPTIONS,
    joining=("s4", "s5"),
    orders=(change_order(Change(voters=("s4", "s5")), "grow"),),
    prelude=(
        S1_LEADS,
        "command s1; AppendEntries s1 s2 1; AppendEntriesResponse s2 s1",
        "grow s1",
    ),
)
class SwitchesDirectly(LeaderState):
    """Two voters are added at once, and the old majority elects without them (figure 10)."""

    def next_configuration(self, state: ServerState, event: Reconfigure) -> Configuration:
        return configuration_after_joint(
            configuration_after_change(state.configuration, event.change, ChangeStyle.IMPLICIT)
        )


@Mutant(
    breaks="commit_on_majority",
    steps=9,
    bounds={"timeouts": 1, "changes": 1, "commands": 1},
    options=_OPTIONS,
    joining=("s4",),
    orders=(change_order(Change(voters=("s4",), removed=("s2",))),),
)
class CommitsByTheNewHalf(LeaderState):
    """In a joint configuration a majority of the new voters alone commits."""

    def index_on_quorum(self, state: ServerState) -> Index:
        acked = match_indexes(state)
        acked[state.identity] = self.own_acknowledged_index(state)
        return quorum.committed_index(acked, state.configuration.voters)


@Mutant(
    catalogue="A15",
    breaks="commit_on_majority",
    steps=6,
    bounds={"timeouts": 1, "commands": 1},
    options=_OPTIONS,
    learners=("s3",),
)
class CountsLearners(LeaderState):
    """Entries that a learner has stored count for a majority of the voters."""

    def index_on_quorum(self, state: ServerState) -> Index:
        acked = match_indexes(state)
        acked[state.identity] = self.own_acknowledged_index(state)
        ranked = sorted(acked.values(), reverse=True)
        return ranked[quorum.majority(state.configuration.voters) - 1]


@Mutant(
    catalogue="A14",
    breaks="election_safety",
    steps=5,
    bounds={"timeouts": 1},
    options=_OPTIONS,
    joining=("s4", "s5"),
    orders=(change_order(_SWAP, "swap"),),
    prelude=(
        *_S1_HAS_COMMITTED,
        "swap s1; AppendEntries s1 s4; AppendEntries s1 s5",
        S2_LEADS,
    ),
)
class CountsTheUnion(BaseState):
    """A majority of old and new servers together elects, beside a majority of the old ones."""

    def is_quorum(self, servers: Collection[ServerId], configuration: Configuration) -> bool:
        return quorum.is_quorum(servers, (*configuration.voters, *_only_outgoing(configuration)))


@Mutant(
    catalogue="E2",
    breaks="election_safety",
    steps=8,
    bounds={"timeouts": 2},
    options=_OPTIONS,
    joining=("s4", "s5"),
    orders=(change_order(Change(voters=("s4",)), "grow"), change_order(Change(voters=("s5",)), "widen")),
    prelude=(
        *_S1_HAS_COMMITTED,
        f"grow s1; {_TO_S2_AND_S3}",
        f"widen s1; {_TO_S2_AND_S3}",
        "heartbeat s1; AppendEntries s1 s2 -1; AppendEntries s1 s4 -1; AppendEntries s1 s5 -1",
        "crash s3; RequestVote s1 s3; AppendEntries s1 s3; AppendEntries s1 s3; AppendEntries s1 s3; restart s3",
        "AppendEntries s1 s2; AppendEntries s1 s4",  # late ones, so that fewer are on their way
    ),
)
class UsesWhatIsApplied(BaseState):
    """A server that has not applied two changes elects with a majority of the first configuration."""

    def configuration_after(self, state: ServerState, log: Log, kept: Index) -> tuple[Index, Configuration]:
        return state.configuration_index, state.configuration

    def restore_configuration(self, state: ServerState) -> ServerState:
        return state

    def apply_committed(self, step: PendingStep, last_index: Index) -> PendingStep:
        before = step.state.applied_index
        step = super().apply_committed(step, last_index)
        latest = latest_configuration(step.state.log, step.state.applied_index, first=before + 1)
        if latest is None:
            return step
        step = step.change(configuration_index=latest[0], configuration=latest[1])
        if not isinstance(step.state.data, LeaderData):
            return step
        return step.change(data=self.states.leader.progress_of_members(step.state))


@Mutant(
    catalogue="E4",
    breaks="election_safety",
    steps=6,
    bounds={"timeouts": 2, "crashes": 1, "restarts": 1},
    options=_OPTIONS,
    servers=1,
    joining=("s2", "s3"),
    orders=(change_order(Change(voters=("s2", "s3")), "grow"),),
    prelude=(
        *_ALONE_HAS_COMMITTED,
        "grow s1; AppendEntries s1 s2; AppendEntriesResponse s2 s1",
        "AppendEntries s1 s2 -1; AppendEntries s1 s3 -1",
    ),
)
class ForgetsTheConfigurationOnRestart(BaseState):
    """A restarted server elects itself with the configuration that the cluster began with."""

    def restore_configuration(self, state: ServerState) -> ServerState:
        return state


@Mutant(
    catalogue="B12",
    breaks="configuration_is_of_the_log",
    steps=5,
    bounds={"timeouts": 1, "commands": 1},
    options=evolve(_OPTIONS, disable_conf_change_validation=True),
    joining=("s4", "s5"),
    orders=(change_order(Change(learners=("s4",)), "grow"), change_order(Change(learners=("s5",)), "widen")),
    prelude=(*_S1_HAS_COMMITTED, "grow s1; widen s1"),
    properties=(*RAFT_PROPERTIES, configuration_is_of_the_log),
)
class RestoresOneChangeOnly(BaseState):
    """Two changes are cut from a follower's log, and it uses the first of them."""

    def configuration_at(self, state: ServerState, log: Log, index: Index) -> tuple[Index, Configuration]:
        before = latest_configuration(state.log, state.configuration_index - 1)
        return before or super().configuration_at(state, log, index)


@Mutant(
    catalogue="A16",
    goal=s2_takes_over,
    steps=3,
    bounds={"timeouts": 2},
    options=_OPTIONS,
    learners=("s3",),
    orders=(change_order(Change(voters=("s3",)), "promote"),),
    prelude=(
        *_S1_HAS_COMMITTED,
        "promote s1; AppendEntries s1 s2 -1; crash s1; crash s3",
        "AppendEntries s1 s3; AppendEntries s1 s3; AppendEntries s1 s3; restart s3",  # lost on the way
    ),
)
class RefusesToVoteAsALearner(BaseState):
    """A voter that does not know of its promotion gives no vote, and no leader is elected."""

    def may_vote_for(self, state: ServerState, candidate: ServerId) -> bool:
        return state.configuration.is_voter(state.identity) and super().may_vote_for(state, candidate)


@Mutant(
    catalogue="E8",
    breaks="removed_depose_nobody",
    steps=2,
    bounds={"timeouts": 1},
    options=_OPTIONS,
    orders=(change_order(Change(removed=("s3",)), "shrink"),),
    prelude=(
        *_S1_HAS_COMMITTED,
        "shrink s1; AppendEntries s1 s2 -1; AppendEntriesResponse s2 s1; RequestVote s1 s3",
    ),
    properties=(*RAFT_PROPERTIES, removed_depose_nobody),
)
class ListensToTheRemoved(BaseState):
    """A server that was removed deposes the leader with its term."""

    def is_stranger(self, state: ServerState, message: Message) -> bool:
        return not isinstance(message, RequestVote | PreVote) and super().is_stranger(state, message)


@Mutant(
    catalogue="E7",
    goal=somebody_leads,
    steps=3,
    bounds={"timeouts": 2},
    options=_OPTIONS,
    servers=2,
    orders=(change_order(Change(removed=("s1",)), "shrink"),),
    prelude=(
        *_S1_HAS_COMMITTED,
        "shrink s1; crash s2; AppendEntries s1 s2; AppendEntries s1 s2; restart s2",  # lost on the way
        "crash s1; restart s1",
    ),
)
class RetiresTooEarly(BaseState):
    """A leader that has appended its own removal is restarted, and no leader can be elected."""

    def may_campaign(self, state: ServerState) -> bool:
        return state.configuration.is_voter(state.identity)


@Mutant(
    catalogue="E3",
    goal=s1_gives_up,
    steps=5,
    bounds={"changes": 1},
    options=_OPTIONS,
    orders=(change_order(Change(removed=("s1",))),),
    prelude=_S1_HAS_COMMITTED,
)
class LeadsOnWhenRemoved(LeaderState):
    """A leader that has committed its own removal does not step down."""

    def steps_down_when_removed(self, state: ServerState) -> bool:
        return False


@Mutant(
    catalogue="E6",
    breaks="newcomers_depose_nobody",
    steps=2,
    bounds={"timeouts": 1, "changes": 1},
    options=evolve(_OPTIONS, check_quorum=True),
    servers=1,
    joining=("s2",),
    orders=(change_order(Change(voters=("s2",))),),
    prelude=_ALONE_HAS_COMMITTED,
    properties=(*RAFT_PROPERTIES, newcomers_depose_nobody),
)
class TakesNewcomersForSilent(LeaderState):
    """A leader steps down because the server that it has just added has not answered."""

    def progress_of_members(self, state: ServerState) -> LeaderData:
        return evolve(super().progress_of_members(state), heard=leader_data(state).heard)


@Mutant(
    catalogue="A15",
    goal=s1_gives_up,
    steps=1,
    bounds={"timeouts": 1},
    options=evolve(_OPTIONS, check_quorum=True),
    learners=("s3",),
    prelude=(S1_LEADS, "AppendEntries s1 s3; AppendEntriesResponse s3 s1"),
)
class LeadsLearnersAlone(LeaderState):
    """A leader that reaches no other voter does not step down, because its learners respond."""

    def has_active_majority(self, state: ServerState) -> bool:
        return 1 + len(leader_data(state).heard) >= quorum.majority(state.configuration.voters)


@Mutant(
    catalogue="A15",
    breaks="only_voters_campaign",
    steps=1,
    bounds={"timeouts": 1},
    options=_OPTIONS,
    learners=("s3",),
    properties=(*RAFT_PROPERTIES, only_voters_campaign),
)
class CampaignsAsALearner(BaseState):
    """A learner requests votes, and deposes the leader with its term."""

    def may_campaign(self, state: ServerState) -> bool:
        return True


@Mutant(
    catalogue="E11",
    breaks="newcomers_begin_empty",
    steps=2,
    bounds={"changes": 1},
    options=_OPTIONS,
    orders=(change_order(Change(removed=("s3",)), "shrink"), change_order(Change(voters=("s3",)), "grow")),
    properties=(*RAFT_PROPERTIES, newcomers_begin_empty),
    prelude=(
        *_S1_HAS_COMMITTED,
        "AppendEntries s1 s3 1",  # its response is late
        "shrink s1; AppendEntries s1 s2 1; AppendEntriesResponse s2 s1",
    ),
)
class BelievesAFormerMember(LeaderState):
    """A late response of a removed server counts for a new server of that name, which then never gets the log."""

    def is_of_former_member(self, state: ServerState, message: Acknowledgement) -> bool:
        return False
