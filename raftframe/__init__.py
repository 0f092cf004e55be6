"""Raft as a library: a pure, deterministic protocol, with replaceable storage, network and timers around it.

The protocol does no I/O, reads no clock and draws no random numbers. The caller (a server, a test, the checker) owns
one `ServerState` per server and must keep this contract:

1. Create the first state with `start`, or after a crash with `recover` from the stored `DurableState`. Both return a
   follower. Start its election timer.
2. Turn everything that happens into an event: a message arrived, a timer fired, a client sent a command. Call `step`
   for one event at a time.
3. Carry out `StepResult.effects` in their order. Writes come first, then `Sync`, then messages, applied entries,
   replies and timers. A message that leaves before the sync may promise what a crash then undoes.
4. Keep `StepResult.state` as the state for the next event.

The whole loop of a driver, for a cluster of one server:

    states = StandardStateMap(app)
    state = start("s1", Configuration(("s1",)), states)
    timers.start(Timer.ELECTION)
    while True:
        result = step(state, events.get(), states)
        for effect in result.effects:
            match effect:
                case Sync(): disk.sync()
                case SendMessage(message): network.send(message)
                case Reply(client, serial, outcome): clients.answer(client, serial, outcome)
                case StartTimer(timer): timers.start(timer)        # fires as an event, see `raftframe.events`
                case StopTimer(timer): timers.stop(timer)
                case Apply(): pass                                 # for information: the entry is applied already
                case write: disk.write(write)                      # one of `raftframe.effects.Write`
        state = result.state

`raftframe.server.Server` is such a driver, with threads, batches and error handling. The rules of Raft are in
`raftframe.states`; the rule for granting votes, for example, is in `raftframe/states/rules/voting.py`.
"""

from importlib import import_module

from raftframe.configuration import Configuration
from raftframe.entries import NOOP, Command, Entry
from raftframe.log import Log
from raftframe.options import Options
from raftframe.protocol import StepResult, recover, start, step
from raftframe.server_state import DurableState, Role, ServerState
from raftframe.states.state_map import StandardStateMap

__all__ = [
    "NOOP",
    "Command",
    "Configuration",
    "DurableState",
    "Entry",
    "Log",
    "Options",
    "Role",
    "ServerState",
    "StandardStateMap",
    "StepResult",
    "recover",
    "start",
    "step",
]

import_module("raftframe.deprecated")
