"""Batches: the commands that share a step, and the effects of several steps that are carried out together."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Sequence
from typing import Any, Final

from attrs import define, evolve

from raftframe.effects import Effect, Reply, SendMessage, StartTimer, StopTimer, Timer
from raftframe.events import ClientRequest, ClientRequests, Event
from raftframe.ids import ServerId
from raftframe.messages import AppendEntries
from raftframe.options import Options
from raftframe.protocol import StepResult
from raftframe.server_state import ServerState
from raftframe.sizes import count_within

BATCH: Final = 128
"""The maximum number of steps that share a sync, and of commands that share a step. Larger batches would only delay the
first answer.
"""


@define(eq=False)
class CompletedStep:
    """A step that was taken, with the state before it."""

    before: ServerState
    event: Event
    step: StepResult


def take_command_batch(first: ClientRequest, waiting: deque[Any]) -> ClientRequest | ClientRequests:
    """Return *first* together with the commands that directly follow it in the queue *waiting*, and remove them from
    there.
    """
    commands = [first.command]
    while waiting and type(waiting[0]) is ClientRequest and len(commands) < BATCH:
        commands.append(waiting.popleft().command)
    return ClientRequests(tuple(commands)) if len(commands) > 1 else first


_LEAVING: Final = frozenset(
    {SendMessage, Reply, StartTimer, StopTimer}
)  # the others are writes, or were carried out by the step


def coalesce_effects(steps: Sequence[CompletedStep], options: Options) -> list[Effect]:
    """Return the messages, replies and timer effects of *steps* in order, without those that a later one makes
    redundant.

    An AppendEntries replaces an earlier one to the same follower, in the same term and from the same previous entry: a
    leader's log only grows, so it carries at least the same entries. Consecutive ones are merged into one message. A
    later start or stop of a timer replaces an earlier one.

    With `lease_reads` the heartbeat timer starts first. It ends the lease, so a stall between sending a heartbeat and
    starting the timer would make the lease longer than the followers' promise.
    """
    effects = [effect for taken in steps for effect in taken.step.effects if type(effect) in _LEAVING]
    if len(steps) > 1:
        effects = merge_appends(_without_replaced(effects), options)
    return sorted(effects, key=_is_no_lease_start) if options.lease_reads else effects


def _is_no_lease_start(effect: Effect) -> bool:
    return not (isinstance(effect, StartTimer) and effect.timer is Timer.HEARTBEAT)


def _without_replaced(effects: Sequence[Effect]) -> list[Effect]:
    said: set[Hashable] = set()
    kept: list[Effect] = []
    for effect in reversed(effects):
        subject = _subject(effect)
        if subject is None or subject not in said:
            said.add(subject)
            kept.append(effect)
    kept.reverse()
    return kept


def merge_appends(effects: Sequence[Effect], options: Options) -> list[Effect]:
    """Merge consecutive AppendEntries to one follower into one message, in the place of the last, if *options* allow a
    message of that size.
    """
    kept: dict[int, Effect] = {}
    latest: dict[ServerId, int] = {}  # where in *kept* the latest AppendEntries to each follower is
    for at, effect in enumerate(effects):
        kept[at] = effect
        if isinstance(effect, SendMessage) and isinstance(effect.message, AppendEntries):
            message = effect.message
            before = latest.get(message.target)
            if before is not None and _continues(message, begun := _entries_of(kept[before]), options):
                del kept[before]
                kept[at] = SendMessage(_with_entries_of(begun, message))
            latest[message.target] = at
    return list(kept.values())


def _entries_of(effect: Effect) -> AppendEntries:
    assert isinstance(effect, SendMessage) and isinstance(effect.message, AppendEntries)
    return effect.message


def _continues(message: AppendEntries, begun: AppendEntries, options: Options) -> bool:
    if (begun.term, begun.last_index) != (message.term, message.previous_index):
        return False
    entries = begun.entries + message.entries
    if options.batch is not None and len(entries) > options.batch:
        return False
    return not options.batch_bytes or count_within(entries, options.batch_bytes) == len(entries)


def _with_entries_of(begun: AppendEntries, message: AppendEntries) -> AppendEntries:
    entries = begun.entries + message.entries
    return evolve(message, previous_index=begun.previous_index, previous_term=begun.previous_term, entries=entries)


def _subject(effect: Effect) -> Hashable:
    """Return a key for *effect*; a later effect with the same key replaces it. None if nothing may replace it."""
    match effect:
        case SendMessage(AppendEntries() as message):
            return message.target, message.term, message.previous_index
        case StartTimer(timer) | StopTimer(timer):
            return timer
    return None
