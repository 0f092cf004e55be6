"""Clients see the same of gRPC in a node as of real gRPC on loopback, with each pair of its two interfaces."""

import ast
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from checker import ObjectSystem
from checker.model.describing.logged_errors import LOGGED_ERRORS

from .network import rpc_programs
from .network.runs import Run

ADDRESSES = "bank:7000", "bank:7001"


@cache
def seen_with_real_grpc():
    """Its threads would stay in this process, which forks later."""
    command, root = [sys.executable, "-m", "tests.differential.network.rpc_programs"], Path(__file__).parents[2]
    result = subprocess.run(command, cwd=root, capture_output=True, text=True, check=True, timeout=120)
    return ast.literal_eval(result.stdout)


class Client:
    seen = None

    def on_threads(self):
        self.seen = rpc_programs.see_on_threads(*ADDRESSES)

    async def on_asyncio(self):
        self.seen = await rpc_programs.see_on_asyncio(*ADDRESSES)


def make_on_threads(name, _node):
    return rpc_programs.start_server("[::]:7000") if name == "bank" else Client()


async def make_on_asyncio(name, _node):
    return await rpc_programs.start_aio_server("[::]:7000") if name == "bank" else Client()


@pytest.mark.parametrize("client", ["threads", "asyncio"])
@pytest.mark.parametrize("server", ["threads", "asyncio"])
def test_a_client_sees_what_real_grpc_gives_it(server, client):
    make = make_on_threads if server == "threads" else make_on_asyncio
    system = ObjectSystem(["client", "bank"], make, events={"call": getattr(Client, f"on_{client}")})

    with LOGGED_ERRORS.ignored_if(True), Run(system) as run:  # One of the handlers raises.
        run.take("client", "call")
        run.finish("client", lambda node: node.seen)

        assert run.read("client", lambda node: node.seen) == seen_with_real_grpc()[server, client]
