"""The owners of one search as Ray actors, on this machine or on a cluster. No other module imports Ray."""

from __future__ import annotations

import importlib
import os
import re
import secrets
import shutil
import socket
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

from checker.engine.distributed.exchange import Shape, SuperstepOrder, SuperstepResult, Update, home_of
from checker.engine.distributed.owner import Owner
from checker.engine.distributed.owner_pool import Superstep, first_mail
from checker.engine.interface import WorkerStats
from checker.engine.layout import Int32s
from checker.errors import CheckerError, UsageError
from checker.model.support.machine import memory_bytes

INSTALL: Final = "pip install 'raftframe[ray]'"
FIRST_WITH_TOKENS: Final = (2, 52)
LONGEST_FOLDER: Final = 12  # bytes; Ray's sockets lie 90 deeper, and macOS allows 103
STORE_PART: Final = 8  # a local cluster gets this fraction of the memory for mail: one eighth
LARGEST_STORE: Final = 4 << 30
FREE_WITHIN_S: Final = 10.0  # Ray needs a moment to free the workers of a search that has just ended
LONGEST_ANSWER_S: Final = 3600.0
ANSWER_WITHIN_S: Final = 5.0  # an owner that does not refuse within this time is busy, not dead


class LostWorkers(CheckerError):
    """Workers of a distributed search have died or stalled. The message says what is lost and what to do."""


def load_ray() -> Any:
    """Return the module `ray`. Raises UsageError if it is not installed."""
    try:
        return importlib.import_module("ray")
    except ImportError as error:
        raise UsageError(f"the engine 'ray' needs Ray, which is not installed: {INSTALL}") from error


class RayCluster:
    """The Ray cluster of a search, at *address* (see `Distributed`). A cluster that the search started ends with it."""

    def __init__(self, address: str | None, workers: int, store_bytes: int | None = None) -> None:
        address = address or os.environ.get("RAY_ADDRESS")
        self._folder: str | None = None
        self._is_ours = False
        if address is None:
            _keep_to_itself()
        self.ray = load_ray()
        if self.ray.is_initialized():
            return
        quiet = {"log_to_driver": False, "configure_logging": False}
        self._is_ours = True
        if address is not None:
            self._connect(address, quiet)
            return
        _require_tokens(self.ray)
        is_short = len(os.fsencode(tempfile.gettempdir())) <= LONGEST_FOLDER or not Path("/tmp").is_dir()
        self._folder = tempfile.mkdtemp(prefix="raftframe-", dir=None if is_short else "/tmp")
        with _on_loopback():
            self.ray.init(
                address="local",
                num_cpus=workers,
                include_dashboard=False,
                object_store_memory=store_bytes or min(LARGEST_STORE, memory_bytes() // STORE_PART),
                _node_ip_address="127.0.0.1",
                _temp_dir=self._folder,
                **quiet,
            )

    def _connect(self, address: str, how: Mapping[str, bool]) -> None:
        try:
            _knock(address)
            self.ray.init(address=address, **how)
        except (OSError, RuntimeError, ValueError) as error:
            raise UsageError(f"there is no Ray cluster at {address!r} to join: {error}") from error

    def wait_for(self, workers: int) -> None:
        """Wait until *workers* processors are free. Raises UsageError if that takes too long."""
        until = time.monotonic() + FREE_WITHIN_S
        while (free := int(self.ray.available_resources().get("CPU", 0))) < workers:
            if time.monotonic() > until:
                raise UsageError(
                    f"workers is {workers}, and the Ray cluster has {free} of its processors free: use at most that "
                    "many workers, or add machines"
                )
            time.sleep(0.05)

    def close(self) -> None:
        """Disconnect from the cluster, or end it if this search has started it."""
        if self._is_ours:
            self.ray.shutdown()
            self._is_ours = False
        if self._folder is not None:
            shutil.rmtree(self._folder, ignore_errors=True)


def _knock(address: str) -> None:
    """Raise OSError if nothing listens at *address*, HOST:PORT. Ray itself tries for minutes and then says little."""
    host, colon, port = address.rpartition(":")
    if colon and port.isdecimal() and "/" not in host:
        socket.create_connection((host, int(port)), ANSWER_WITHIN_S).close()


def _require_tokens(ray: Any) -> None:
    """Raise UsageError if *ray* would let every user of this machine run code in the cluster."""
    version = getattr(ray, "__version__", None)
    if version is not None and tuple(map(int, re.findall(r"\d+", version)[:2])) < FIRST_WITH_TOKENS:
        raise UsageError(f"Ray {version} has no tokens, which protect a local cluster; update it: {INSTALL}")


@contextmanager
def _on_loopback() -> Iterator[None]:
    """Keep a cluster that starts in this context from listening on the machine's reachable address.

    Ray replaces 127.0.0.1 by that address unless it is told that there are no other machines. Its own processes read
    this from the environment. This process has read it already, when it imported Ray.

    Ray's API server is not started. A search does not use it, and it queries the metadata services of cloud providers
    even with the dashboard and usage statistics off.
    """
    from unittest.mock import patch

    with patch.dict(os.environ, RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER="0"), ExitStack() as stack:
        if constants := sys.modules.get("ray._private.ray_constants"):
            stack.enter_context(patch.object(constants, "ENABLE_RAY_CLUSTER", False))
        if services := sys.modules.get("ray._private.services"):
            stack.enter_context(patch.object(services, "start_api_server", return_value=("", None)))
        yield


def _keep_to_itself() -> None:
    """Stop a local cluster from reporting usage, and protect it with a token."""
    os.environ.setdefault("RAY_USAGE_STATS_ENABLED", "0")
    os.environ.setdefault("RAY_ACCEL_ENV_VAR_OVERRIDE_ON_ZERO", "0")  # else Ray warns that it hides graphics cards
    if "RAY_AUTH_MODE" not in os.environ:
        os.environ["RAY_AUTH_MODE"] = "token"
        os.environ.setdefault("RAY_AUTH_TOKEN", secrets.token_hex(32))  # else Ray writes one to the home folder
        if core := sys.modules.get("ray._raylet"):  # it has read the environment when it was imported
            core.Config.initialize("")
            core.AuthenticationTokenLoader.instance().reset_cache()


class RayPool:
    """*size* owners as Ray actors. See `OwnerPool`."""

    def __init__(self, size: int, shape: Shape, address: str | None) -> None:
        self.size = size
        self._shape = shape
        self._address = address
        self._cluster: RayCluster | None = None
        self._owners: list[Any] = []
        self.where: list[tuple[str, int]] = []  # of each owner: its machine, and its process there
        self._states = 1

    def begin(self, update: Update, root: tuple[Int32s, int], width: int) -> None:
        """Prepare the owners. Raises UsageError if there is no cluster or if it is too small."""
        self._cluster = RayCluster(self._address, self.size)
        self._cluster.wait_for(self.size)
        actor = self._cluster.ray.remote(Owner).options(num_cpus=1, scheduling_strategy="SPREAD")
        self._owners = [actor.remote(number, self.size, self._shape) for number in range(self.size)]
        self.where = self._get([owner.where.remote() for owner in self._owners])
        sharers = Counter(machine for machine, _process in self.where)
        shared, home = self._ray.put(update), home_of(root[1], self.size)
        references = [
            owner.begin.remote(shared, root if number == home else None, width, sharers[self.where[number][0]])
            for number, owner in enumerate(self._owners)
        ]
        self._get(references)

    def start_superstep(self, before: Superstep | None, order: SuperstepOrder, update: Update | None) -> Superstep:
        """Start a superstep and return at once. The mail goes from owner to owner, not through this process."""
        shared = None if update is None else self._ray.put(update)
        references = []
        for number, owner in enumerate(self._owners):
            mail = first_mail(self.size, number) if before is None else [sent[1 + number] for sent in before]
            references.append(owner.run_superstep.options(num_returns=1 + self.size).remote(order, shared, *mail))
        return references

    def results(self, superstep: Superstep) -> list[SuperstepResult]:
        """Wait for a superstep. Raises LostWorkers if an owner has died."""
        results: list[SuperstepResult] = self._get([result[0] for result in superstep])
        self._states += sum(int(result.fresh.sum()) for result in results)
        return results

    def trace_back(self, owner: int, ordinal: int) -> tuple[list[int], int | None]:
        codes: tuple[list[int], int | None] = self._get([self._owners[owner].trace_back.remote(ordinal)])[0]
        return codes

    def worker_stats(self) -> list[WorkerStats]:
        return self._get([owner.stats.remote() for owner in self._owners])

    def close(self) -> None:
        if self._cluster is not None:
            for owner in self._owners:
                self._ray.kill(owner)
            self._cluster.close()
        self._owners = []

    @property
    def _ray(self) -> Any:
        assert self._cluster is not None, "begin comes first"
        return self._cluster.ray

    def _get(self, references: list[Any]) -> list[Any]:
        """Return the answers of owners. Raises LostWorkers if one cannot answer."""
        errors = self._ray.exceptions
        try:
            answers: list[Any] = self._ray.get(references, timeout=LONGEST_ANSWER_S)
        except errors.GetTimeoutError:
            raise LostWorkers(
                f"a worker has not answered for {LONGEST_ANSWER_S:g} s, which is the limit, so the search has no "
                "result; look for a stopped or swapping machine with `ray status`, then start again"
            ) from None
        except errors.RayTaskError as error:  # an exception in an owner: a mistake of ours, or lack of memory
            raise error.cause from error
        except errors.RayError as error:
            raise LostWorkers(self._loss(error)) from error
        return answers

    def _loss(self, error: Exception) -> str:
        """Describe the loss of workers and the way out."""
        lost = [number for number, owner in enumerate(self._owners) if not self._lives(owner)]
        where = dict(enumerate(self.where))
        names = [f"worker {number + 1} (process {where[number][1]} on {where[number][0]})" for number in lost if where]
        who = " and ".join(names) or "a worker or its mailbox"
        return (
            f"{who} of {self.size} is lost, and with it 1 in {self.size} of the {self._states:,} states found so far, "
            f"so the search has no result. Ray says: {_first_line(error)} Most often a machine ran out of memory: set "
            "--limit memory, lower the other limits, or add machines and workers; then start again"
        )

    def _lives(self, owner: Any) -> bool:
        try:
            self._ray.get(owner.where.remote(), timeout=ANSWER_WITHIN_S)
        except self._ray.exceptions.GetTimeoutError:
            return True  # it is busy
        except self._ray.exceptions.RayError:
            return False
        return True


def _first_line(error: Exception) -> str:
    line = str(error).strip().splitlines()[0] if str(error).strip() else type(error).__name__
    return line if line.endswith(".") else f"{line}."
