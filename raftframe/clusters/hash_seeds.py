"""Starts the process of each server with a hash seed of its own.

Real servers order a set of texts differently, and an application that depends on this order diverges. Copies of one
fork server share its seed and would hide that. So each name of a server has its own fork server. The seed follows from
the name, which keeps runs repeatable.
"""

from __future__ import annotations

import os
import threading
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from multiprocessing import forkserver
from typing import Final

SEED: Final = "PYTHONHASHSEED"
_PRELOADED: Final = ["raftframe.clusters.agent", "raftframe.clusters.controlled"]
_STARTING: Final = threading.Lock()  # the environment and the module `forkserver` belong to all threads


def start_forked(server: str, start: Callable[[], None]) -> None:
    """Call *start*, which starts a process by the method `forkserver`, with the fork server of *server*."""
    with _STARTING, _seed_of(server):
        # multiprocessing has no argument for another fork server; it looks this function up for each process.
        shared = forkserver.connect_to_new_process
        forkserver.connect_to_new_process = _fork_server(server, os.getpid()).connect_to_new_process
        try:
            start()
        finally:
            forkserver.connect_to_new_process = shared


def start_spawned(server: str, start: Callable[[], None]) -> None:
    """Call *start*, which starts a new interpreter. That draws a random seed, unless the environment fixes one."""
    with _STARTING:
        if os.environ.get(SEED, "random") == "random":
            start()
        else:
            with _seed_of(server):
                start()


@cache
def _fork_server(_server: str, _owner: int) -> forkserver.ForkServer:
    made = forkserver.ForkServer()
    made.set_forkserver_preload(_PRELOADED)
    return made


@contextmanager
def _seed_of(server: str) -> Iterator[None]:
    before = os.environ.get(SEED)
    os.environ[SEED] = str(zlib.crc32(server.encode()))
    try:
        yield
    finally:
        if before is None:
            del os.environ[SEED]
        else:
            os.environ[SEED] = before
