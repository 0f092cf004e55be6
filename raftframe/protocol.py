"""One step of one server, as a pure function.

    step(state, event, states) -> StepResult(state, effects, marks)

The rules are methods of the state classes in `raftframe.states`. This module calls the right one, and turns the change
of state into effects. Their order makes a crash between any two of them harmless:

    writes   the changes of term, vote, snapshot and log
    sync     before any effect that depends on those writes can be seen
    sends    messages to other servers
    applies  committed entries, in log order
    replies  answers to clients
    timers   last, because they only matter for the next event

To the other servers, such a crash only looks like lost messages. Without `async_storage`, a search therefore crashes a
server only between steps.

With the option `async_storage`, one effect holds the writes and the messages that must wait for them, and is carried
out later. So is applying (see `rules.async_storage`).
"""

from __future__ import annotations

from attrs import evolve, frozen

from raftframe.configuration import Configuration
from raftframe.effects import Effect, SendMessage, StartTimer, Sync, Timer
from raftframe.events import Event
from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.server_state import DurableState, FollowerData, LeaderData, ServerState, follower_data
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.leader_stickiness import may_back_lease
from raftframe.states.state_map import StandardStateMap
from raftframe.values import copy_of

_SYNC = Sync()


@frozen(slots=False)  # faster to make
class StepResult:
    """The result of a step: the server's next state, its effects, and the coverage points that it has hit. The driver
    must carry out the effects in order.
    """

    state: ServerState
    effects: tuple[Effect, ...]
    marks: tuple[Mark, ...]


def start(identity: ServerId, configuration: Configuration, states: StandardStateMap) -> ServerState:
    """Return a new server: a follower of term 0 that has stored nothing. Raises ValueError if it is not in
    *configuration*. With the option `membership` it may be absent, and then waits for a leader that adds it.
    """
    return recover(identity, configuration, DurableState(), states)


def recover(
    identity: ServerId, configuration: Configuration, stored: DurableState, states: StandardStateMap
) -> ServerState:
    """Return the state of a server that restarts with *stored* on its disk. It is a follower whose commit index and
    application start again (figure 2). The driver must start its `first_timers`.

    *configuration* is the one with which the cluster started; later ones in the stored log take precedence. Raises
    ValueError if *identity* is not in *configuration*, unless the option `membership` is on.
    """
    if identity not in configuration and not states.options.membership:
        raise ValueError(f"{identity} is not one of the servers {', '.join(configuration.voters)}")
    state = ServerState(
        identity=identity,
        configuration=configuration,
        durable=states.follower.restore_durable_state(stored),
        data=FollowerData(may_back_lease=True) if states.follower.waits_after_restart(stored) else follower_data(None),
        app_state=copy_of(states.app.initial_state()),  # it may give every server the same object
    )
    state = states.follower.restore_snapshot(state)
    if states.options.async_storage:
        state = states.follower.mark_all_stable(state)
    return states.follower.restore_configuration(state)


def first_timers(state: ServerState) -> tuple[StartTimer, ...]:
    """Return the timers that a driver starts for a new or restarted server.

    *state* comes from `start` or `recover`. A driver that starts only the election timer is safe too: its servers wait
    longer before they vote.
    """
    election = StartTimer(Timer.ELECTION)
    return (election, StartTimer(Timer.LEASE)) if may_back_lease(state) else (election,)


def step(state: ServerState, event: Event, states: StandardStateMap) -> StepResult:
    """Return a server's next state and effects after *event*, without changing *state*. Unlike in `step_in_place`, the
    application gets a copy of its state, unless that is immutable.
    """
    app_state = copy_of(state.app_state)
    return step_in_place(state if app_state is state.app_state else evolve(state, app_state=app_state), event, states)


def step_in_place(state: ServerState, event: Event, states: StandardStateMap) -> StepResult:
    """Handle *event* in *state* by the rules in *states*. The application's part of *state* changes if `apply` changes
    it; everything else stays.

    Raises what the application raises, and TypeError if *event* is not an `Event`. Messages of peers are validated: a
    malformed one is dropped, with the mark `dropped_malformed`.
    """
    pending = PendingStep(state)
    if states.options.snapshot_every:
        pending = states.rules(state).take_snapshot_if_due(pending, states.options.snapshot_every)
    pending = states.rules(state).handle(pending, event)
    if isinstance(pending.state.data, LeaderData):
        pending = states.leader.finish_reconfiguration(pending)
    if pending.state.stable is not None:
        rules = states.rules(pending.state)
        pending = rules.update_stable(state, pending)
        return StepResult(pending.state, rules.deferred_effects(state, pending), pending.marks)
    return StepResult(pending.state, _effects(state, pending, states), pending.marks)


def _effects(before: ServerState, pending: PendingStep, states: StandardStateMap) -> tuple[Effect, ...]:
    rules = states.rules(pending.state)
    writes = () if before.durable is pending.state.durable else rules.writes(before, pending.state)
    effects: list[Effect] = [*writes, _SYNC] if rules.must_sync(writes) else [*writes]
    for message in pending.sends:
        effects.append(SendMessage(message))
    return (*effects, *pending.applied, *pending.replies, *pending.timers)
