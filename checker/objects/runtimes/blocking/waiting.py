"""The way in which sockets and gRPC let the running thread wait."""

from __future__ import annotations

import errno
from collections.abc import Callable
from typing import Any

from checker.objects.ground.redirects import RUNNING
from checker.objects.runtimes.threads.scheduler import Scheduler, running_scheduler
from checker.objects.world.guard import refuse
from checker.objects.world.network.buffers import os_error
from checker.objects.world.network.sockets import Sockets


def need_scheduler() -> Scheduler:
    """Return the scheduler of the running node. Without one, the nodes are made again, or the step is refused."""
    scheduler = running_scheduler()
    if scheduler is None:
        RUNNING.node.request_threads("makes a blocking call")
        refuse("makes a blocking call outside of an event, as in a property: let it read attributes")
    return scheduler


def wait(is_ready: Callable[[], Any], timeout_s: float | None = None, kind: str | None = None) -> bool:
    """Wait until is_ready(). Return False if a timer has ended the wait after *timeout_s* seconds."""
    scheduler = need_scheduler()
    return scheduler.wait(is_ready, scheduler.deadline_in(timeout_s), kind=kind)


def bad_descriptor() -> OSError:
    """Return the error for a socket that is gone. End the running thread instead, if its process has crashed.

    A retry loop with a bare `except` would catch the error, and never wait again.
    """
    scheduler = RUNNING.is_here and running_scheduler()
    if scheduler and scheduler.step.is_over and scheduler.current:
        scheduler.suspend()
    return os_error(errno.EBADF)


def is_in_own_step(sockets: Sockets) -> bool:
    """Check whether the process that has *sockets* runs now. A finalizer can be called at any time."""
    return RUNNING.is_here and RUNNING.node.memory.sockets is sockets
