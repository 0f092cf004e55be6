"""Keeps a test that runs for real away from the machine."""

import os
import re
import socket
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

ISOLATED = (
    "unshare -n sh -c 'ip link set lo up && exec setpriv --bounding-set -all --inh-caps -all "
    "python -m benchmarks.fidelity'"
)
_LOCAL = ("localhost", "127.0.0.1", "::1")
_CHANGES_FILES = r"os\.(remove|rename|mkdir|rmdir|ch[mo]|link|symlink|truncate|utime|setxattr)|sqlite3.connect$"


def lack_of_isolation(status: str, interfaces: list[str]) -> str:
    """Return why a process with this text in /proc/self/status and these network interfaces must run no test."""
    if not re.search(r"^CapPrm:\s+0+$", status, re.MULTILINE):
        return "this process may have capabilities"
    return "" if interfaces == ["lo"] else "this process has a network beside the loopback interface"


def require_isolation() -> None:
    """Exit with the code 2, unless this process has no capabilities and only a loopback interface."""
    status = Path("/proc/self/status")
    reason = lack_of_isolation(status.read_text() if status.exists() else "", [one for _, one in socket.if_nameindex()])
    if reason:
        print(f"Some of CPython's tests change the machine, and {reason}. On Linux, run\n  {ISOLATED}", file=sys.stderr)
        sys.exit(2)


def confine(finish: Callable[[list[str]], object]) -> None:
    """Call finish([reason, event]) before any call that would leave this folder, process or its loopback ports."""
    home, ports, bind = f"{Path.cwd()}{os.sep}", set[int](), socket.socket.bind

    def is_own(path: Any) -> bool:
        if isinstance(path, int):
            return True
        return (os.path.abspath(os.fsdecode(path)) + os.sep).startswith((home, os.devnull))  # noqa: PTH100  # no links

    def stays_inside(event: str, given: tuple[Any, ...]) -> bool:
        if event in ("socket.bind", "socket.connect", "socket.sendto", "socket.sendmsg") and given[1] is not None:
            if isinstance(target := given[1], tuple):
                return target[0] in _LOCAL and (event == "socket.bind" or target[1] in ports)
            return bool(target) and is_own(target)
        if re.match(r"socket\.(getaddrinfo|gethostby|getnameinfo|sethostname)", event):
            return (given[0][0] if isinstance(given[0], tuple) else given[0]) in (*_LOCAL, None)
        if re.match(_CHANGES_FILES, event) or (event == "open" and given[2] & (os.O_WRONLY | os.O_RDWR | os.O_CREAT)):
            paths = given[1:2] if event == "os.symlink" else given[: 2 if event in ("os.rename", "os.link") else 1]
            return all(map(is_own, paths))
        return True

    def check(event: str, given: tuple[Any, ...]) -> None:
        if re.match(r"subprocess\.|os\.(fork|exec|system|posix_spawn|kill)|signal\.", event):
            finish(["process", event])
        elif not stays_inside(event, given):
            finish(["outside", event])

    def bind_and_note(self: socket.socket, address: Any) -> None:
        bind(self, address)
        ports.add(self.getsockname()[1])

    socket.socket.bind = bind_and_note  # type: ignore[method-assign, assignment]
    sys.addaudithook(check)
