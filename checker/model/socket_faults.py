"""The events after which a call of a simulated socket fails as it can on Linux.

Each one announces its fault, like the events of the disk. The fault is no outcome of the call's own step: a step that
raises names no outcome, and an exception in one outcome would fail the scenario lines that ask for another.
"""

from __future__ import annotations

import errno
from typing import Final

from checker.model.system import EventKind

UNREACHABLE_HOSTS: Final = "unreachable_hosts"
REFUSED_DATAGRAMS: Final = "refused_datagrams"
TIME_WAIT: Final = "time_wait"
SOCKET_BUDGETS: Final = (UNREACHABLE_HOSTS, REFUSED_DATAGRAMS, TIME_WAIT)
FOLLOWED_BUDGETS: Final = {UNREACHABLE_HOSTS: "disconnects", REFUSED_DATAGRAMS: "restarts"}
"""By default, random runs have such a fault only if they have this plainer one."""

CONNECT, SEND, DATAGRAM = "connect", "send", "datagram"
ANNOUNCED_ERRORS: Final = {
    "next connect times out": (CONNECT, errno.ETIMEDOUT),
    "next connect finds no route": (CONNECT, errno.EHOSTUNREACH),
    "next send times out": (SEND, errno.ETIMEDOUT),
    "next send finds no route": (SEND, errno.EHOSTUNREACH),
    "next datagram is refused": (DATAGRAM, errno.ECONNREFUSED),
}
"""The call that each event aims at, and its error."""

*UNREACHABLE_KINDS, REFUSE_DATAGRAM = (
    EventKind(name, REFUSED_DATAGRAMS if call == DATAGRAM else UNREACHABLE_HOSTS, is_expected=False)
    for name, (call, _) in ANNOUNCED_ERRORS.items()
)
KEEP_CLOSED_PORTS: Final = EventKind("keep closed ports", TIME_WAIT, is_expected=False)
REPAIR_NETWORK: Final = EventKind("repair network", "repairs", is_expected=False)  # It undoes all the others.
SOCKET_FAULTS: Final = (*UNREACHABLE_KINDS, REFUSE_DATAGRAM, KEEP_CLOSED_PORTS)
SOCKET_EVENTS: Final = frozenset(kind.name for kind in (*SOCKET_FAULTS, REPAIR_NETWORK))
GAVE_UP: Final = "the peer does not answer"  # the mark of the step in which the kernel ends a connection for that
