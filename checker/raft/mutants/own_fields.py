"""Bugs in data that Raft itself does not have: a flag and a cache that outlive their leadership."""

from __future__ import annotations

from typing import Final

from checker.model.properties import StepRule
from checker.model.system import ActorId, Event, Local, State, Step
from checker.raft.builtin.properties import RAFT_PROPERTIES, server_of
from checker.raft.builtin.system import Request
from checker.raft.mutants.base import S1_LEADS, S2_LEADS, Mutant
from raftframe import Command, Options, ServerState
from raftframe.effects import Refused, Reply
from raftframe.ids import ServerId
from raftframe.own_fields import ServerField
from raftframe.server_state import LeaderData
from raftframe.states import LeaderState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data

_IS_TRANSFERRING: Final = ServerField("is_transferring", default=False)
_ACCEPTED: Final[ServerField[frozenset[tuple[str, int]]]] = ServerField("accepted", default=frozenset())


def _refused_for_a_transfer(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    server = server_of(before).state
    if server is None or not isinstance(server.data, LeaderData) or server.data.successor is not None:
        return None
    outcomes = [output.outcome for output in step.outputs if isinstance(output, Reply)]
    if any(isinstance(outcome, Refused) and "transferring" in outcome.reason for outcome in outcomes):
        return f"{actor} refuses a command for a transfer that is not in progress"
    return None


def _ignored_a_command(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    is_command = isinstance(event, Local) and event.kind.startswith(("client ", "command"))
    is_ignored = is_command and step.state == before and not step.outputs and not step.sends
    server = server_of(before).state
    if is_ignored and server is not None and not server.reads:  # a read that is sent again waits with the first one
        return f"{actor} neither accepts nor answers a command"
    return None


transfers_end = StepRule("transfers_end", _refused_for_a_transfer)
commands_are_handled = StepRule("commands_are_handled", _ignored_a_command)


@Mutant(
    catalogue="F16",
    breaks="transfers_end",
    steps=12,
    bounds={"timeouts": 2, "commands": 1, "transfers": 1},
    options=Options(announce_commit=False, transfer=True),
    network="fifo",
    servers=2,
    properties=(*RAFT_PROPERTIES, transfers_end),
    prelude=(S1_LEADS,),
)
class KeepsItsTransferFlag(LeaderState):
    """A leader that is deposed during a transfer refuses all commands when it leads again."""

    def on_transfer(self, step: PendingStep, wanted: ServerId | None) -> PendingStep:
        step = super().on_transfer(step, wanted)
        return _IS_TRANSFERRING.set(step, leader_data(step.state).successor is not None)

    def call_off_transfer(self, step: PendingStep) -> PendingStep:
        is_under_way = leader_data(step.state).successor is not None
        return super().call_off_transfer(_IS_TRANSFERRING.set(step, False) if is_under_way else step)

    def takes_commands(self, state: ServerState) -> bool:
        return not _IS_TRANSFERRING.of(state)


@Mutant(
    catalogue="G12",
    breaks="commands_are_handled",
    steps=4,
    bounds={"timeouts": 1, "commands": 1},
    options=Options(announce_commit=False, sessions=True),
    requests=(Request("c1", "x", "x", serial=1),),
    properties=(*RAFT_PROPERTIES, commands_are_handled),
    prelude=(
        S1_LEADS,
        "client c1 x s1",
        S2_LEADS,
        "AppendEntries s2 s1",  # the command is overwritten
    ),
)
class WaitsForALostCommand(LeaderState):
    """A server remembers each command that it has accepted, and ignores the retry of one that was overwritten."""

    def admit_command(self, step: PendingStep, command: Command, accepted: list[Command]) -> PendingStep:
        name, known = (command.client, command.serial), _ACCEPTED.of(step.state)
        if name in known and self.answer_known(step.state.sessions, command) is None:
            return step
        return super().admit_command(_ACCEPTED.set(step, known | {name}), command, accepted)
