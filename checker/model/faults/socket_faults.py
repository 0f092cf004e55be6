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

CONNECT_TIMES_OUT: Final = EventKind("next connect times out", UNREACHABLE_HOSTS, is_expected=False)
CONNECT_FINDS_NO_ROUTE: Final = EventKind("next connect finds no route", UNREACHABLE_HOSTS, is_expected=False)
SEND_TIMES_OUT: Final = EventKind("next send times out", UNREACHABLE_HOSTS, is_expected=False)
SEND_FINDS_NO_ROUTE: Final = EventKind("next send finds no route", UNREACHABLE_HOSTS, is_expected=False)
UNREACHABLE_KINDS: Final = (CONNECT_TIMES_OUT, CONNECT_FINDS_NO_ROUTE, SEND_TIMES_OUT, SEND_FINDS_NO_ROUTE)
REFUSE_DATAGRAM: Final = EventKind("next datagram is refused", REFUSED_DATAGRAMS, is_expected=False)

CONNECT, SEND, DATAGRAM = "connect", "send", "datagram"
ANNOUNCED_ERRORS: Final = {
    CONNECT_TIMES_OUT.name: (CONNECT, errno.ETIMEDOUT),
    CONNECT_FINDS_NO_ROUTE.name: (CONNECT, errno.EHOSTUNREACH),
    SEND_TIMES_OUT.name: (SEND, errno.ETIMEDOUT),
    SEND_FINDS_NO_ROUTE.name: (SEND, errno.EHOSTUNREACH),
    REFUSE_DATAGRAM.name: (DATAGRAM, errno.ECONNREFUSED),
}
"""The call that each event aims at, and its error."""

KEEP_CLOSED_PORTS: Final = EventKind("keep closed ports", TIME_WAIT, is_expected=False)
REPAIR_NETWORK: Final = EventKind("repair network", "repairs", is_expected=False)  # It undoes all the others.
SOCKET_FAULTS: Final = (*UNREACHABLE_KINDS, REFUSE_DATAGRAM, KEEP_CLOSED_PORTS)
SOCKET_EVENTS: Final = frozenset(kind.name for kind in (*SOCKET_FAULTS, REPAIR_NETWORK))
GAVE_UP: Final = "the peer does not answer"  # the mark of the step in which the kernel ends a connection for that
