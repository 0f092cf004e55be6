"""The options of sockets. Each one is modelled, has no effect that a program could see, or is refused."""

from __future__ import annotations

import errno
import socket
import struct
import sys
from collections.abc import Mapping
from typing import Any, Final, TypeAlias

from checker.model.caveats import untried
from checker.objects.ground.redirects import RUNNING
from checker.objects.world.disk import fail
from checker.objects.world.guard import refuse

Option: TypeAlias = tuple[int, int]  # its level and its number

SEND_BYTES: Final = 4 << 20  # to which Linux lets a send buffer grow; it is also the limit of both options
RECEIVE_BYTES: Final = 128 << 10
SEND_BUFFER: Final = socket.SOL_SOCKET, socket.SO_SNDBUF
RECEIVE_BUFFER: Final = socket.SOL_SOCKET, socket.SO_RCVBUF
LINGER: Final = socket.SOL_SOCKET, socket.SO_LINGER
KEEP_ALIVE: Final = socket.SOL_SOCKET, socket.SO_KEEPALIVE
USER_TIMEOUT: Final = socket.IPPROTO_TCP, getattr(socket, "TCP_USER_TIMEOUT", -1)
REUSE_ADDRESS: Final = socket.SOL_SOCKET, socket.SO_REUSEADDR
REUSE_PORT: Final = socket.SOL_SOCKET, socket.SO_REUSEPORT
_LEAST_BYTES: Final = {SEND_BUFFER: 4608, RECEIVE_BUFFER: 2304}
_LEVELS: Final = {"SO": socket.SOL_SOCKET, "TCP": socket.IPPROTO_TCP, "IP": 0, "IPV6": socket.IPPROTO_IPV6}

MODELLED: Final = "SO_SNDBUF SO_RCVBUF SO_LINGER SO_KEEPALIVE SO_ERROR SO_TYPE SO_DOMAIN SO_PROTOCOL SO_ACCEPTCONN"
# These change only the timing or the headers of packets, or they matter only in a call that is refused.
WITHOUT_EFFECT: Final = (
    "SO_REUSEADDR SO_REUSEPORT SO_BROADCAST SO_OOBINLINE SO_PRIORITY TCP_NODELAY TCP_CORK TCP_QUICKACK TCP_MAXSEG "
    "TCP_KEEPIDLE TCP_KEEPINTVL TCP_KEEPCNT TCP_SYNCNT TCP_LINGER2 TCP_FASTOPEN IP_TOS IP_TTL IP_MULTICAST_TTL "
    "IP_MULTICAST_LOOP IP_MULTICAST_IF IPV6_V6ONLY IPV6_TCLASS IPV6_UNICAST_HOPS TCP_USER_TIMEOUT"
)
_DEFAULTS: Final = {
    **{"SO_SNDBUF": 16384, "SO_RCVBUF": RECEIVE_BYTES, "SO_LINGER": bytes(8), "TCP_QUICKACK": 1, "TCP_MAXSEG": 536},
    **{"TCP_KEEPIDLE": 7200, "TCP_KEEPINTVL": 75, "TCP_KEEPCNT": 9, "TCP_SYNCNT": 6, "TCP_LINGER2": 60, "IP_TTL": 64},
    **{"IP_MULTICAST_TTL": 1, "IP_MULTICAST_LOOP": 1, "IPV6_UNICAST_HOPS": 64},
}
_READ_ONLY: Final = ("SO_ERROR", "SO_TYPE", "SO_DOMAIN", "SO_PROTOCOL", "SO_ACCEPTCONN")
_FLAGS: Final = (
    *("SO_KEEPALIVE", "SO_REUSEADDR", "SO_REUSEPORT", "SO_BROADCAST", "SO_OOBINLINE"),
    *("TCP_NODELAY", "TCP_CORK", "IP_MULTICAST_LOOP", "IPV6_V6ONLY"),
)
_ADJUSTED: Final = ("TCP_MAXSEG", "TCP_FASTOPEN", "IPV6_TCLASS")  # although they are in their range
_CHANGED_BY_USE: Final = ("TCP_MAXSEG", "TCP_QUICKACK", "SO_REUSEADDR", "IPV6_V6ONLY")
_SET_BY_ASYNCIO: Final = ("TCP_NODELAY", "SO_REUSEPORT", "SO_BROADCAST")
_RANGES: Final = {
    **dict.fromkeys(("TCP_KEEPIDLE", "TCP_KEEPINTVL"), range(1, 1 << 15)),
    **dict.fromkeys(("TCP_KEEPCNT", "TCP_SYNCNT"), range(1, 128)),
    **dict.fromkeys(("IP_TTL", "IP_MULTICAST_TTL", "IPV6_TCLASS", "IPV6_UNICAST_HOPS"), range(-1, 256)),
    **dict.fromkeys(("TCP_FASTOPEN", "TCP_USER_TIMEOUT"), range(1 << 31)),
    "TCP_MAXSEG": range(88, 1 << 15),  # or 0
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
    """End the step for a *use* of an option that is not modelled. Without `socket_options`, it has no effect."""
    if "socket_options" not in RUNNING.node.without:
        refuse(f'{use}, which is not modelled: leave that option out, or ignore it with without=["socket_options"]')
    RUNNING.node._note_run_gap(untried(f"a node {use}, which is not modelled, so that option had no effect"))


def packed(value: Any) -> bytes:
    """Return the bytes that Python gives to the kernel for the *value* of an option. Raise TypeError as it does."""
    is_number = hasattr(value, "__index__") and -(1 << 31) <= value < 1 << 31
    return struct.pack("i", value) if is_number else bytes(memoryview(value))


def checked_value(name: str, data: bytes, *, is_stream: bool) -> Any:
    """Return what the kernel keeps if the option *name* is set to *data*. Raise OSError as Linux does."""
    is_short = len(data) < (8 if name == "SO_LINGER" else name != "IP_TOS" if name.startswith("IP_") else 4)
    if is_short or (is_stream and name in ("IP_MULTICAST_TTL", "IP_MULTICAST_IF")):
        fail(errno.EINVAL)
    if name in _READ_ONLY:
        fail(errno.ENOPROTOOPT)
    number = struct.unpack_from("i", data)[0] if len(data) >= 4 else as_number(data[:1])
    is_zero_wrong = name == "IP_TTL" and not number
    if is_zero_wrong or (name in _RANGES and number not in _RANGES[name] and (name, number) != ("TCP_MAXSEG", 0)):
        fail(errno.EINVAL)
    if name == "SO_PRIORITY" and number not in range(7):
        refuse_option(f"needs privileges to set SO_PRIORITY to {number}")
    if name == "SO_LINGER":
        return struct.pack("i", bool(number)) + data[4:8]
    return int(bool(number)) if name in _FLAGS else number


def require_exact(name: str, value: Any, *, is_new: bool, is_of_loop: bool) -> None:
    """Refuse to read the option *name* if Linux could return another value. *value* is None unless it was set.

    The kernel adjusts some values, and asyncio sets others on its sockets.
    """
    if value is None:
        is_exact = is_new or not (name in _CHANGED_BY_USE or (is_of_loop and name in _SET_BY_ASYNCIO))
    else:
        is_exact = name in _FLAGS or (name in _RANGES and name not in _ADJUSTED and value != -1)
    if not is_exact and name not in MODELLED.split():
        refuse_option(f"reads the value that Linux gives to the socket option {name}")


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
