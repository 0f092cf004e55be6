"""Leads the functions of grpc that make channels and servers to those of the running node."""

from __future__ import annotations

import contextlib
from typing import Any, Final

import grpc
from grpc import _channel, _server, aio

from checker.objects.ground.redirects import redirect, redirect_method
from checker.objects.runtimes.rpc.aio import AioChannel, AioServer
from checker.objects.runtimes.rpc.blocking import BlockingChannel, BlockingServer
from checker.objects.runtimes.rpc.common import NO_TLS
from checker.objects.world.refusals import refusal

_REAL: Final = "uses a real channel or server of gRPC, which was opened before the search: open it in make="
_KINDS: Final = ("UnaryUnary", "UnaryStream", "StreamUnary", "StreamStream")


def install() -> None:
    """Redirect grpc. Whatever would reach its C code is refused."""
    for function, replacement in (
        (grpc.insecure_channel, BlockingChannel),
        (grpc.server, BlockingServer),
        (aio.insecure_channel, AioChannel),
        (aio.server, AioServer),
        (grpc.secure_channel, refusal(NO_TLS)),
        (aio.secure_channel, refusal(NO_TLS)),
    ):
        redirect(function, replacement)
    real: list[Any] = [_channel.Channel, _server._Server, aio._channel.Channel, aio._server.Server]
    real += [getattr(_channel, f"_{kind}MultiCallable") for kind in (*_KINDS, "SingleThreadedUnaryStream")]
    real += [getattr(aio._channel, f"{kind}MultiCallable") for kind in _KINDS]
    for kind in real:
        for name in vars(kind).keys() & {
            "__init__",
            "__call__",
            "with_call",
            "future",
            "subscribe",
            "start",
            "get_state",
        }:
            redirect_method(kind, name, refusal(_REAL))
    with contextlib.suppress(AttributeError):
        text = "calls gRPC without a channel (grpc.experimental), which is not modelled: open a channel in make="
        redirect(grpc._simple_stubs.ChannelCache.get, refusal(text))
