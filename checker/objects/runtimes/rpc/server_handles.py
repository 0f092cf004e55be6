"""The servers that the user's code holds. As in grpcio, a server stops when nobody refers to it any more."""

from __future__ import annotations

from typing import Any, Final

import grpc

from checker.objects.memory.awaitables import read_only_attributes
from checker.objects.runtimes.blocking.waiting import is_in_own_step
from checker.objects.runtimes.rpc.aio import AioServer
from checker.objects.runtimes.rpc.blocking import BlockingServer

_DROPPED_GAP: Final = "the gRPC {} stopped, since nothing referred to it any more: keep it in an attribute"


class _ServerHandle:
    """Passes calls on to a server. The node's ports and open calls refer to that one, and never to its handle."""

    _server: Any = None

    def __getattr__(self, name: str) -> Any:
        if not name.startswith("add_"):
            raise AttributeError(name)
        return getattr(self._server, name)

    def __repr__(self) -> str:
        return repr(self._server)

    def __del__(self) -> None:
        server = self._server
        if server and server.is_serving and is_in_own_step(server.sockets) and not server.sockets.calls.is_over:
            server.sockets.node._note_run_gap(_DROPPED_GAP.format(server))
            server.close_ports()


class BlockingServerHandle(_ServerHandle):
    """The result of `grpc.server`."""

    def __init__(self, *given: Any, **named: Any) -> None:
        self._server = BlockingServer(*given, **named)

    def start(self) -> None:
        """Accept calls from now on."""
        self._server.start()

    def stop(self, grace: float | None) -> Any:
        """Accept no more calls, and return an event for the end of the open ones."""
        return self._server.stop(grace)

    def wait_for_termination(self, timeout: float | None = None) -> Any:
        """Wait until the server has stopped, and keep it alive meanwhile."""
        return self._server.wait_for_termination(timeout)


class AioServerHandle(_ServerHandle):
    """The result of `grpc.aio.server`."""

    def __init__(self, *given: Any, **named: Any) -> None:
        self._server = AioServer(*given, **named)

    async def start(self) -> None:
        """Accept calls from now on."""
        await self._server.start()

    async def stop(self, grace: float | None) -> None:
        """Accept no more calls, and end the open ones after *grace* seconds."""
        await self._server.stop(grace)

    async def wait_for_termination(self, timeout: float | None = None) -> Any:
        """Wait until the server has stopped, and keep it alive meanwhile."""
        return await self._server.wait_for_termination(timeout)


for _interface, _kind in ((grpc.Server, BlockingServerHandle), (grpc.aio.Server, AioServerHandle)):
    _interface.register(_kind)
    read_only_attributes(_kind, "_server")  # a snapshot that could put it back would keep it alive
