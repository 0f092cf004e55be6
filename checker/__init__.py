"""Explores every interleaving of a system of message-passing actors, running the system's own code.

    from checker import Bounds, check

    report = check(system, properties=[...], bounds=Bounds({"timeouts": 2}))

`model/system.py` says what a system is, `model/properties.py` and `model/temporal.py` what can be asked of it, and
`explore.py` has `check`.
"""

from pkgutil import extend_path
from typing import TYPE_CHECKING

from checker.errors import EmptyPassWarning, UsageError
from checker.model.properties import Invariant, Monitor, MonitorMove, Predicate, StepRule
from checker.model.system import (
    ActorId,
    Bounds,
    ClientCommand,
    Deliver,
    Disconnected,
    Event,
    EventKind,
    Local,
    Message,
    Send,
    State,
    Step,
    System,
)
from checker.model.temporal import AlwaysEventually, Eventually, EventuallyAlways, LeadsTo, Strength, WhenQuiet
from raftframe.exports import lazy_getattr

if TYPE_CHECKING:  # imported when they are first used
    from checker.engine.graph import Graph
    from checker.engine.spilling import Spill
    from checker.explore import (
        Checkpoint,
        Counterexample,
        Distributed,
        ExactStates,
        Full,
        Limits,
        RandomWalks,
        Reduced,
        Report,
        Unbounded,
        Witness,
        check,
        check_deepening,
    )
    from checker.history import Call, NoEffect, Return, linearizable
    from checker.model.renaming import rename_actors
    from checker.model.state_space import Action, EventFilter, GlobalState, make_state
    from checker.objects import Node, ObjectSystem
    from checker.objects.runtimes.programs.inspecting import running_objects
    from checker.objects.servers.postgres import Postgres
    from checker.objects.servers.redis import Redis
    from checker.pipes import PipeSystem, build_program
    from checker.raft.adapter import AdapterError, RaftAdapter
    from checker.raft.adapter.reading.spellings import message_fields
    from checker.raft.builtin.application_contract import check_application
    from checker.raft.builtin.system import RaftSystem
    from checker.raft.builtin.timers import votes_restart_the_timer
    from checker.raft.lab import lab_adapter
    from checker.raft.mutants import MUTANTS, find_mutant
    from checker.raft.simulation.cluster import open_cluster, promised_properties
    from checker.regression import check_schedule
    from checker.traces.minimise import minimise
    from checker.traces.replay import Execution, replay
else:
    __getattr__ = lazy_getattr(__name__)

# A project may have a folder `checker` with modules and without __init__.py: these stay importable beside ours.
__path__ = extend_path(__path__, __name__)

__all__ = [
    "MUTANTS",
    "Action",
    "ActorId",
    "AdapterError",
    "AlwaysEventually",
    "Bounds",
    "Call",
    "Checkpoint",
    "ClientCommand",
    "Counterexample",
    "Deliver",
    "Disconnected",
    "Distributed",
    "EmptyPassWarning",
    "Event",
    "EventFilter",
    "EventKind",
    "Eventually",
    "EventuallyAlways",
    "ExactStates",
    "Execution",
    "Full",
    "GlobalState",
    "Graph",
    "Invariant",
    "LeadsTo",
    "Limits",
    "Local",
    "Message",
    "Monitor",
    "MonitorMove",
    "NoEffect",
    "Node",
    "ObjectSystem",
    "PipeSystem",
    "Postgres",
    "Predicate",
    "RaftAdapter",
    "RaftSystem",
    "RandomWalks",
    "Redis",
    "Reduced",
    "Report",
    "Return",
    "Send",
    "Spill",
    "State",
    "Step",
    "StepRule",
    "Strength",
    "System",
    "Unbounded",
    "UsageError",
    "WhenQuiet",
    "Witness",
    "build_program",
    "check",
    "check_application",
    "check_deepening",
    "check_schedule",
    "find_mutant",
    "lab_adapter",
    "linearizable",
    "make_state",
    "message_fields",
    "minimise",
    "open_cluster",
    "promised_properties",
    "rename_actors",
    "replay",
    "running_objects",
    "votes_restart_the_timer",
]
