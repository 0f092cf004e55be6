"""The common methods of clusters on threads (`pausing`) and on processes (`processes`)."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from types import TracebackType
from typing import Final, Self

from raftframe.configuration import Configuration
from raftframe.ids import ServerId
from raftframe.server import ServerError
from raftframe.server_state import Role
from raftframe.server_status import Phase, ServerStatus

_LOOK_EVERY_S: Final = 0.002


class ServerCluster(ABC):
    """Named servers that a test can start, stop and observe. Leaving a `with` block stops all of them.

    *servers* is their number, for `s1`, `s2`, ..., or their names. Those in *learners* have no vote. The servers in
    *joining* exist too, and become members when a leader adds them (option `membership`).
    """

    def __init__(
        self, servers: int | Sequence[ServerId], joining: Sequence[ServerId] = (), learners: Sequence[ServerId] = ()
    ) -> None:
        names = [f"s{number}" for number in range(1, servers + 1)] if isinstance(servers, int) else servers
        voters = [name for name in names if name not in learners] if learners else names
        self.configuration = Configuration(voters, learners=tuple(learners))
        self.joining = tuple(name for name in joining if name not in self.configuration)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop_all()

    @property
    def names(self) -> tuple[ServerId, ...]:
        """Return the names of all servers, in order, whether they are up or down."""
        return (*self.configuration.members, *self.joining)

    @abstractmethod
    def stop_all(self) -> None:
        """Stop every server, whatever its state. The cluster can be started again."""

    @abstractmethod
    def statuses(self) -> Mapping[ServerId, ServerStatus]:
        """Return the status of every server that was ever started."""

    @abstractmethod
    def phase(self, name: ServerId) -> Phase:
        """Return whether the server *name* is running, paused or down."""

    def _phase_error(self, name: ServerId, consequence: str) -> ServerError:
        return ServerError(f"{name} is {self.phase(name)}: {consequence}")

    def leader(self) -> ServerId | None:
        """Return the server that believes that it leads, with the highest term; None if there is none.

        A paused server counts, and a server that is down does not. `phase` tells whether the leader runs.
        """
        return self._leader(Phase.RUNNING, Phase.PAUSED)

    def _leader(self, *phases: Phase) -> ServerId | None:
        leading = [
            (status.term, name)
            for name, status in self.statuses().items()
            if status.phase in phases and status.role is Role.LEADER
        ]
        return max(leading)[1] if leading else None

    def wait_until(self, condition: Callable[[], object], *, timeout_s: float, what: str = "") -> None:
        """Return when *condition* returns a true value. Raise TimeoutError, which shows every server's status."""
        end_s = time.monotonic() + timeout_s
        while not condition():
            if time.monotonic() > end_s:
                name = what or getattr(condition, "__name__", repr(condition))
                raise TimeoutError(f"not in {timeout_s:g} s: {name}\n{self.describe()}")
            time.sleep(_LOOK_EVERY_S)

    def describe(self) -> str:
        """Return one line for each server with its name and status."""
        known = self.statuses()
        return "\n".join(str(known.get(name, f"{name} new")) for name in self.names)
