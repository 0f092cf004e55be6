"""The options of sockets. Each one is modelled, has no effect that a program could see, or is refused."""

from __future__ import annotations

import socket
import sys
from collections.abc import Mapping
from typing import Any, Final, TypeAlias

from checker.objects.ground.redirects import RUNNING
from checker.objects.world.guard import refuse

Option: TypeAlias = tuple[int, int]  # its level and its number

SEND_BYTES: Final = 4 << 20  # to which Linux lets a send buffer grow; it is also the limit of both options
RECEIVE_BYTES: Final = 128 << 10
SEND_BUFFER: Final = socket.SOL_SOCKET, socket.SO_SNDBUF
RECEIVE_BUFFER: Final = socket.SOL_SOCKET, socket.SO_RCVBUF
LINGER: Final = socket.SOL_SOCKET, socket.SO_LINGER
REUSE_ADDRESS: Final = socket.SOL_SOCKET, socket.SO_REUSEADDR
_LEAST_BYTES: Final = {SEND_BUFFER: 4608, RECEIVE_BUFFER: 2304}
_LEVELS: Final = {"SO": socket.SOL_SOCKET, "TCP": socket.IPPROTO_TCP, "IP": 0, "IPV6": socket.IPPROTO_IPV6}

MODELLED: Final = "SO_SNDBUF SO_RCVBUF SO_LINGER SO_KEEPALIVE SO_ERROR SO_TYPE SO_DOMAIN SO_PROTOCOL SO_ACCEPTCONN"
# These change only the timing or the headers of packets, or they matter only in a call that is refused.
WITHOUT_EFFECT: Final = (
    "SO_REUSEADDR SO_REUSEPORT SO_BROADCAST SO_OOBINLINE SO_PRIORITY TCP_NODELAY TCP_CORK TCP_QUICKACK TCP_MAXSEG "
    "TCP_KEEPIDLE TCP_KEEPINTVL TCP_KEEPCNT TCP_SYNCNT TCP_LINGER2 TCP_FASTOPEN IP_TOS IP_TTL IP_MULTICAST_TTL "
    "IP_MULTICAST_LOOP IP_MULTICAST_IF IPV6_V6ONLY IPV6_TCLASS IPV6_UNICAST_HOPS"
)
_DEFAULTS: Final = {
    **{"SO_SNDBUF": 16384, "SO_RCVBUF": RECEIVE_BYTES, "SO_LINGER": bytes(8), "TCP_QUICKACK": 1, "TCP_MAXSEG": 536},
    **{"TCP_KEEPIDLE": 7200, "TCP_KEEPINTVL": 75, "TCP_KEEPCNT": 9, "TCP_SYNCNT": 6, "TCP_LINGER2": 60, "IP_TTL": 64},
    **{"IP_MULTICAST_TTL": 1, "IP_MULTICAST_LOOP": 1, "IPV6_UNICAST_HOPS": 64},
}


def option_named(name: str) -> Option:
    """Return the option with this *name* in the module `socket`. It is no valid one if the system lacks it."""
    return _LEVELS[name.partition("_")[0]], getattr(socket, name, -1)


_KNOWN: Final = {option_named(name): name for name in f"{MODELLED} {WITHOUT_EFFECT}".split()}


def known_name(option: Option) -> str:
    """Return the name of *option*. Refuse one that is not modelled, or warn of it and return an empty string."""
    if option not in _KNOWN:
        names = (name for name in dir(socket) if name.partition("_")[0] in _LEVELS and option_named(name) == option)
        refuse_option(f"uses the socket option {' or '.join(names) or option}")
    return _KNOWN.get(option, "")


def refuse_option(use: str) -> None:
    """End the step for a *use* of an option that is not modelled. Without the opt-in `socket_options`, only warn."""
    if "socket_options" in RUNNING.node.opt_ins:
        refuse(f"{use}, which is not modelled: leave that option out during the test")
    RUNNING.node._note_run_gap(f"a node {use}, which is not modelled, so that option had no effect")


def value_of(options: Mapping[Option, Any], option: Option) -> Any:
    """Return a number or bytes: the value that the kernel has for *option* after it has got *options*."""
    if option not in options:
        return _DEFAULTS.get(_KNOWN.get(option, ""), 0)
    if option not in _LEAST_BYTES:
        return options[option]
    return max(2 * min(as_number(options[option]) % (1 << 32), SEND_BYTES), _LEAST_BYTES[option])  # as in socket(7)


def as_number(value: Any) -> int:
    """Return a number, or the C `int` at the start of some bytes."""
    return value if isinstance(value, int) else int.from_bytes(bytes(value)[:4], sys.byteorder)


def inherited(options: Mapping[Option, Any]) -> dict[Option, Any]:
    """Return the *options* of a listener that matter to its connections."""
    return {option: value for option, value in options.items() if option != REUSE_ADDRESS}
