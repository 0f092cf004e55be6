"""Faults to plant, which show that a soak test would find them: lost writes, writes applied twice, and stale reads."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final

from attrs import evolve, frozen

from bank_app.app import BANK_OPTIONS, BankingApp, Query
from bank_app.udp_server import bank_states
from raftframe.api.storage import LogStoreAPI
from raftframe.clusters.agent import ServerSpec, StoreFactory, faulty_store, standard_store
from raftframe.effects import Done, Write
from raftframe.entries import Command
from raftframe.server_state import DurableState
from raftframe.sessions import Sessions
from raftframe.states.leader import LeaderState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.client_sessions import ClientSessions
from raftframe.states.state_map import StandardStateMap

OPTIONS: Final = evolve(BANK_OPTIONS, snapshot_every=60, snapshot_keeps=30)
"""The default options of the bank, but with so frequent snapshots that a round has several."""


class StaleReads(LeaderState):
    """Answers a query at once from its own state, although it may have been deposed without knowing it."""

    def admit_command(self, step: PendingStep, command: Command, accepted: list[Command]) -> PendingStep:
        """Answer a query without asking the other servers."""
        if command.operation == Query():
            applied = self.states.app.apply(step.state.app_state, command.operation)
            return self.reply(step, command, Done(applied.answer))
        return super().admit_command(step, command, accepted)


class EarlyAnswers(LeaderState):
    """Answers a command as soon as it is in the leader's own log, before it is committed."""

    def on_client_requests(self, step: PendingStep, commands: Sequence[Command]) -> PendingStep:
        """Accept and answer each command separately."""
        for command in commands:
            step = self._answered(step, command)
        return step

    def _answered(self, step: PendingStep, command: Command) -> PendingStep:
        """Reply with the answer that *command* would have after all entries in the log."""
        state = step.state.app_state
        for entry in step.state.log.between(step.state.applied_index + 1, step.state.log.last_index):
            if isinstance(entry.command, Command):
                state = self.states.app.apply(state, entry.command.operation).state
        answer = self.states.app.apply(state, command.operation).answer
        return self.reply(super().on_client_requests(step, (command,)), command, Done(answer))


class ForgetsAnswers(ClientSessions):
    """Applies a retry again. The server claims to keep sessions, because a client does not retry otherwise."""

    def answer_known(self, sessions: Sessions, command: Command) -> None:
        """Know no earlier answer."""


class UnsyncedStore:
    """A store whose `sync` does nothing: all writes of an incarnation end with it."""

    def __init__(self, store: LogStoreAPI) -> None:
        self.store = store

    def load(self) -> DurableState:
        """Return the content of the disk."""
        return self.store.load()

    def write(self, write: Write) -> None:
        """Pass *write* to the store."""
        self.store.write(write)

    def sync(self) -> None:
        """Do nothing. This is the planted fault."""

    def close(self) -> None:
        """Close the store."""
        self.store.close()


def unsynced_store(spec: ServerSpec, /) -> LogStoreAPI:
    """Open a store that never syncs. This is a `StoreFactory`."""
    return UnsyncedStore(standard_store(spec))


def sound_states() -> StandardStateMap:
    """Return the bank's rules without a fault."""
    return bank_states(OPTIONS)


def stale_reads() -> StandardStateMap:
    """Return the bank's rules with `StaleReads`."""
    return StandardStateMap(BankingApp(), OPTIONS, mixin=StaleReads)


def early_answers() -> StandardStateMap:
    """Return the bank's rules with `EarlyAnswers`."""
    return StandardStateMap(BankingApp(), OPTIONS, mixin=EarlyAnswers)


def forgets_answers() -> StandardStateMap:
    """Return the bank's rules with `ForgetsAnswers`."""
    return StandardStateMap(BankingApp(), evolve(OPTIONS, sessions=True, filter_retries=False), mixin=ForgetsAnswers)


@frozen
class Plant:
    """The rules and stores of the servers, with or without a fault."""

    states: Callable[[], StandardStateMap] = sound_states
    store: StoreFactory = faulty_store


PLANTS: Final[Mapping[str, Plant]] = {
    "nothing": Plant(),
    "no-sync": Plant(store=partial(faulty_store, store=unsynced_store)),
    "stale-reads": Plant(states=stale_reads),
    "early-answers": Plant(states=early_answers),
    "no-sessions": Plant(states=forgets_answers),
}
