"""Logs the peers and clients that a server refuses. Anybody can send datagrams, so each reason is logged seldom."""

from __future__ import annotations

import logging
import math
import time
from collections.abc import Callable, Mapping
from typing import Final

from raftframe.comms.frames import DropReason

QUIET_S: Final = 30.0
"""The time after a warning in which refusals for the same reason are only counted."""

EXPLANATIONS: Final[Mapping[DropReason, str]] = {
    DropReason.OTHER_VERSION: "it has another version of the protocol; run the same release on all servers",
    DropReason.OTHER_CLUSTER: "it belongs to a cluster of another name",
    DropReason.UNAUTHENTICATED: "it was not made with the cluster's key",
    DropReason.UNKNOWN_SERVER: "its sender is not among this server's addresses",
    DropReason.MISDIRECTED: "it is for another server; compare the addresses of all servers",
    DropReason.MALFORMED: "it is malformed, or has a class that this server's codec lacks",
    DropReason.TOO_LARGE: "its message is larger than message_bytes",
}
"""The reasons that point to a mistake in the setup. All others occur in any healthy cluster."""


class RefusalLog:
    """Writes warnings to *log* that begin with *owner*."""

    def __init__(self, log: logging.Logger, owner: str, clock_s: Callable[[], float] = time.monotonic) -> None:
        self._log, self._owner, self._clock_s = log, owner, clock_s
        self._last: dict[str, tuple[float, int]] = {}  # for each kind: the time of its warning, and the count since

    def note(self, kind: str, text: str) -> None:
        """Log *text*, unless a refusal of this *kind* was logged in the last `QUIET_S`."""
        now_s, (then_s, count) = self._clock_s(), self._last.get(kind, (-math.inf, 0))
        if now_s - then_s < QUIET_S:
            self._last[kind] = then_s, count + 1
            return
        self._last[kind] = now_s, 0
        self._log.warning("%s %s%s", self._owner, text, f" ({count} more since the last warning)" if count else "")
