"""Leads the functions of grpc that make channels and servers to those of the running node."""

from __future__ import annotations

import contextlib
from pkgutil import resolve_name
from typing import Final

import grpc
from grpc import aio

from checker.objects.ground.redirects import redirect, redirect_method
from checker.objects.runtimes.rpc.aio import AioChannel
from checker.objects.runtimes.rpc.blocking import BlockingChannel
from checker.objects.runtimes.rpc.common import NO_TLS
from checker.objects.runtimes.rpc.private_api import REAL_METHODS
from checker.objects.runtimes.rpc.server_handles import AioServerHandle, BlockingServerHandle
from checker.objects.world.refusals import refusal

_REAL: Final = "uses a real gRPC channel or server, which was opened before the search: open it in make="


def install() -> None:
    """Redirect grpc. Whatever would reach its C code is refused."""
    for function, replacement in (
        (grpc.insecure_channel, BlockingChannel),
        (grpc.server, BlockingServerHandle),
        (aio.insecure_channel, AioChannel),
        (aio.server, AioServerHandle),
        (grpc.secure_channel, refusal(NO_TLS)),
        (aio.secure_channel, refusal(NO_TLS)),
    ):
        redirect(function, replacement)
    for kind, methods in REAL_METHODS.items():
        for name in methods:
            redirect_method(resolve_name(kind), name, refusal(_REAL))
    with contextlib.suppress(AttributeError):
        text = "calls gRPC without a channel (grpc.experimental), which is not modelled: open a channel first"
        redirect(grpc._simple_stubs.ChannelCache.get, refusal(text))
