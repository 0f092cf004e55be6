"""The tables of faults and demands. The rest of the code reads what it knows about each one from its row.

Every test has all of `FAULTS` and `DEMANDS`. If users had to ask for them, the obvious call would be the weakest test,
and would give a wrong pass. In return, a failure names the faults that it needs, and how to leave each one out.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final, NamedTuple

from checker.model.faults import socket_faults as sockets
from checker.model.faults import write_faults as disk
from checker.model.network import (
    BUFFER_FULL,
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    PEERS_HEAR_NOTHING,
    SHORT_READ,
    SIGTERM,
    STREAMS_END,
)
from checker.model.preemption import PREEMPT, SHUFFLE
from checker.model.system import EventKind

STRICT_RECOVERY: Final = "strict_recovery"
SET_ORDER, REVERSES_SETS, ROTATES_SETS = "set_order", "iterates over sets in reverse", "rotates sets by"
RAFT, SERVICE, NODES = "a Raft", "a service", "any system"


class Draw(Enum):
    """The way in which a random run decides whether it spends the budget of a fault."""

    BY_WEIGHT = auto()  # like any other budget
    AT_START = auto()  # Some runs turn it on before their first step. No exhaustive search covers such runs.
    IN_FEW_RUNS = auto()  # Seeded runs draw these in the order of their rows, so a new one comes last.


class FaultRow(NamedTuple):
    """A fault.

    text: a noun phrase for reports.
    needs: what a system needs for it, besides being of the kind that it `concerns`.
    budget: the budget of its events, if that has another name.
    events: its events, each with its words in a trace. Without words, a trace derives them from the name.
    signs: the choices or marks that show it in a step whose event does not.
    follows: a plainer budget. By default, random runs have this fault only if they have that one.
    hits_node: True if it harms the disk or the process of one node. Its events are then never taken for a timer.
    """

    text: str
    needs: str = ""
    concerns: str = NODES
    budget: str = ""
    events: Mapping[EventKind, str] = {}
    signs: tuple[str, ...] = ()
    draw: Draw = Draw.BY_WEIGHT
    follows: str = ""
    hits_node: bool = False


class DemandRow(NamedTuple):
    """A demand. *text* is a sentence, and *properties* names those that check it. The others are as in `FaultRow`."""

    text: str
    needs: str = ""
    concerns: str = NODES
    budget: str = ""
    properties: tuple[str, ...] = ()


_DISK: Final = "a simulated disk"
_FILES: Final = "simulated files, in Python or Go"
_STREAMS: Final = "Python nodes with TCP streams"
FAULTS: Final[Mapping[str, FaultRow]] = {
    "crash_points": FaultRow(
        "a crash between two writes of one step",
        _DISK,
        budget="tears",
        events=dict.fromkeys((*disk.SEARCHED_FAULTS[disk.CRASH], *disk.SEARCHED_FAULTS[disk.POWER_FAILURE]), ""),
        hits_node=True,
    ),
    "disk_faults": FaultRow(
        "a write or a sync that fails",
        _DISK,
        budget="failed_writes",
        events=dict.fromkeys(disk.SEARCHED_FAULTS[disk.FAIL], ""),
        hits_node=True,
    ),
    "power_failures": FaultRow(
        "a power failure, which loses unsynced writes",
        _DISK,
        signs=(disk.LOSES_FOLDERS, disk.LOSES_WRITES, disk.TEARS_FILE),  # A Raft's event is `restart`.
        hits_node=True,
    ),
    "failed_sync_loses_data": FaultRow(
        "a failed sync whose data no later sync stores", _DISK, signs=(disk.SYNC_LOST_DATA,)
    ),
    "faults_in_restarts": FaultRow("a disk fault during a restart", _DISK),
    "faults_in_starts": FaultRow(
        "a disk fault during the first start",
        _FILES,
        events={disk.REPEAT_START: "{} starts for the first time"},
        draw=Draw.AT_START,
        hits_node=True,
    ),
    "file_faults": FaultRow("a disk fault in the files of `Node.Folder`", "Go nodes"),
    "torn_writes": FaultRow(
        "a power failure that keeps only some sectors of a write",
        _FILES,
        events={disk.TEAR_WRITES: "from now on, a power failure can tear the writes of {}"},
        draw=Draw.AT_START,
        hits_node=True,
    ),
    "partial_writes": FaultRow(
        "a failed write that stores a part of its data",
        _FILES,
        events={disk.SHORTEN_WRITES: "from now on, a failed write of {} can store a part"},
        draw=Draw.AT_START,
        hits_node=True,
    ),
    "late_writes": FaultRow("a disk fault late in a step with many writes", _DISK, hits_node=True),
    "listing_order": FaultRow(
        "a folder that is listed in any order",
        _FILES,
        events={disk.SHUFFLE_LISTINGS: "from now on, {} lists folders in any order"},
        draw=Draw.AT_START,
        hits_node=True,
    ),
    SET_ORDER: FaultRow(
        "a process with another order in its sets of strings",
        "Python nodes",
        signs=(REVERSES_SETS, ROTATES_SETS, SHUFFLE),
    ),
    "slow_apply": FaultRow("a state machine that lags behind the commit index", "an event `apply`", RAFT),
    "clock": FaultRow("time that passes between events", "code that reads the clock, or a Raft's event `elapse`"),
    "preemptions": FaultRow(
        "a thread that is preempted between two lines", "Python threads, pools or timers", events={PREEMPT: ""}
    ),
    "stream_ends": FaultRow("a crash after which the peers read the end of the stream", _STREAMS, signs=(STREAMS_END,)),
    "silent_peers": FaultRow(
        "a power failure that leaves connections half-open", _STREAMS, signs=(PEERS_HEAR_NOTHING,)
    ),
    "backpressure": FaultRow("a writer that waits for a peer which does not read", _STREAMS, signs=(BUFFER_FULL,)),
    "short_reads": FaultRow(
        "a read from a stream that returns a part of a write", _STREAMS, events={SHORT_READ: ""}, draw=Draw.IN_FEW_RUNS
    ),
    "graceful_stops": FaultRow(
        "a SIGTERM", "Python nodes that handle it", events={SIGTERM: ""}, draw=Draw.IN_FEW_RUNS, hits_node=True
    ),
    sockets.UNREACHABLE_HOSTS: FaultRow(
        "a peer that does not answer, so that a socket gets ETIMEDOUT or EHOSTUNREACH",
        _STREAMS,
        events={
            sockets.CONNECT_TIMES_OUT: "the next connect of {} will time out (ETIMEDOUT)",
            sockets.CONNECT_FINDS_NO_ROUTE: "the next connect of {} will find no route to its host (EHOSTUNREACH)",
            sockets.SEND_TIMES_OUT: "the next connection on which {} sends will time out (ETIMEDOUT)",
            sockets.SEND_FINDS_NO_ROUTE: "the next connection on which {} sends will lose its route (EHOSTUNREACH)",
        },
        draw=Draw.IN_FEW_RUNS,
        follows=DISCONNECTS,
    ),
    sockets.REFUSED_DATAGRAMS: FaultRow(
        "a refused datagram, as while its receiver restarts",
        "Python nodes with UDP sockets",
        events={
            sockets.REFUSE_DATAGRAM: "the next datagram from a connected socket of {} will be refused (ECONNREFUSED)"
        },
        draw=Draw.IN_FEW_RUNS,
        follows="restarts",
    ),
    sockets.TIME_WAIT: FaultRow(
        "a port that stays in use for a minute after its connection",
        "a Python port without SO_REUSEADDR",
        events={
            sockets.KEEP_CLOSED_PORTS: "from now on, {} keeps the port of a closed connection for a minute (TIME_WAIT)"
        },
        draw=Draw.IN_FEW_RUNS,
    ),
    "late_requests": FaultRow("a request that is read after its retry", _STREAMS, RAFT),
}
MEDIA_FAULTS: Final[Mapping[str, FaultRow]] = {
    "wiped_disks": FaultRow(
        "a lost disk", _FILES, events={disk.WIPE_DISK: "{} loses its disk, and restarts"}, hits_node=True
    ),
    "flipped_bytes": FaultRow(
        "a flipped bit", _FILES, events={disk.FLIP_BYTE: "a bit flips on the disk of {}"}, hits_node=True
    ),
    "flipped_log_bytes": FaultRow(
        "a flipped bit in a log", _FILES, events={disk.FLIP_LOG_BYTE: "a bit flips in a log of {}"}, hits_node=True
    ),
    "failed_reads": FaultRow("a read that fails", _FILES, events=dict.fromkeys(disk.FAILED_READS, ""), hits_node=True),
}
"""Few programs promise to survive these, so their budgets stay 0 unless the user names them."""
PLAIN_FAULTS: Final[Mapping[str, FaultRow]] = {
    "crashes": FaultRow("a crash", hits_node=True),
    "restarts": FaultRow("a crash and a restart", hits_node=True),
    "failed_calls": FaultRow("a call that fails"),
    DROPS: FaultRow("a lost message"),
    DUPLICATES: FaultRow("a duplicated message"),
    DISCONNECTS: FaultRow("a lost connection"),
}
"""The faults that are only a budget. Every Raft claims to survive these."""
HARSHER_FAULTS: Final = dict.fromkeys(("crashes", "restarts"), ("power_failures", "crash_points"))
"""A system that does not survive the plain fault survives none of these."""

DEMANDS: Final[Mapping[str, DemandRow]] = {
    "any_role": DemandRow(
        "a server that does not lead refuses commands and transfers without an exception",
        concerns=RAFT,
        budget="misdirected",
    ),
    STRICT_RECOVERY: DemandRow(
        "after faults, a Raft catches up while idle, and every voter can campaign and take over; "
        "a service meets `recovered` before any call, and answers every operation",
        concerns=f"{RAFT} or {SERVICE}",
    ),
    "answers": DemandRow("after faults, every request gets an answer", "the field `open_requests`", RAFT),
    "lasting_faults": DemandRow("a majority makes progress while the other servers stay faulty", "", RAFT),
    "availability": DemandRow(
        "a live majority elects a leader after a membership change; with pre-vote, a returning follower deposes none",
        concerns=RAFT,
    ),
    "split_votes": DemandRow("the election timeouts of the servers differ", "`clock`", RAFT),
    "promises": DemandRow(
        "a server keeps what it has acknowledged, and the terms of a log never decrease",
        concerns=RAFT,
        properties=("promises_kept", "monotonic_log_terms"),
    ),
    "stable_recovery": DemandRow("after faults, `recovered` does not keep becoming false", "`recovered=`", SERVICE),
    "answered_calls": DemandRow(
        "after faults, a waiting call ends if the model accepts it", "a model, and `start=` or a single node", SERVICE
    ),
    "frozen_readers": DemandRow(
        "a service that survives the death of a node without requests also survives when that node stops reading",
        "`backpressure`",
        SERVICE,
    ),
    "cas-none": DemandRow("a compare-and-set that expects None creates an absent key", "the operation `cas`", SERVICE),
    "cas_on_absent_keys": DemandRow(
        "a compare-and-set that expects a value returns False for an absent key", "the operation `cas`", SERVICE
    ),
    "socket_options": DemandRow("the code sets no socket option that is not modelled", "Python nodes"),
    "private_state": DemandRow(
        "the project has no C extension or unmodelled setting that all nodes would share", "Python nodes"
    ),
}
FAULTS_AND_DEMANDS: Final[Mapping[str, FaultRow | DemandRow]] = {**FAULTS, **DEMANDS}

# --- columns of the tables --------------------------------------------------------------------------------------------

_BY_BUDGET: Final = {row.budget or name: row for name, row in {**FAULTS, **MEDIA_FAULTS, **PLAIN_FAULTS}.items()}
EVENT_WORDS: Final = {kind.name: text for row in _BY_BUDGET.values() for kind, text in row.events.items() if text}
MEDIA_KINDS: Final = tuple(kind for row in MEDIA_FAULTS.values() for kind in row.events)
NODE_FAULT_BUDGETS: Final = frozenset({"wipes", *(budget for budget, row in _BY_BUDGET.items() if row.hits_node)})
"""`wipes` is the lost disk of the built-in Raft."""


def budgets_drawn(draw: Draw) -> list[str]:
    """Return the budgets that random runs choose in this way."""
    return [budget for budget, row in _BY_BUDGET.items() if row.draw is draw]
