"""Finds threads that can never go on, because of locks and `join`. Any other wait may end with a later event."""

from __future__ import annotations

from typing import Final

from checker.model.describing.tracebacks import describe_frame, with_exception
from checker.objects.ground.redirects import outside
from checker.objects.runtimes.threads.scheduler import ENDED, Scheduler
from checker.objects.runtimes.threads.thread import NodeThread, place_of

SIGNAL_GAP: Final = (
    "threads waited for each other's locks, which did not count as a deadlock, since another thread may release a lock "
    "that one function acquires and does not release: take it in a `with` block"
)


class DeadlockError(RuntimeError):
    """Threads wait for each other. `details` has their stacks."""

    details: tuple[str, ...] = ()


def raise_for_deadlock(scheduler: Scheduler) -> None:
    """Raise DeadlockError if threads wait in a circle, or for a lock whose thread has ended."""
    stuck = [one for one in scheduler.threads if one.awaited is not None and one.deadline is None and not one.is_held]
    stuck = [one for one in stuck if not (one.awaits_handler and one.is_ready())]
    for first in stuck:
        way, is_sure = [first], True
        while True:
            awaited = way[-1].awaited
            claim = None if isinstance(awaited, NodeThread) else scheduler.claims[awaited]
            is_sure &= claim is None or claim.is_kept
            other = awaited if isinstance(awaited, NodeThread) else scheduler.owner_of(awaited)
            if other is None or other in way or other not in stuck:
                break
            way.append(other)
        if is_sure and (other is first or (len(way) == 1 and claim is not None and claim.owner == ENDED)):
            raise _error_for(way, is_circle=other is first)
        if other is first:
            scheduler.node._note_run_gap(SIGNAL_GAP)


def _error_for(way: list[NodeThread], *, is_circle: bool) -> DeadlockError:
    titles = [thread.title(thread.own_frames()) for thread in way]
    owners = [*titles[1:], "it" if len(way) == 1 else titles[0]]
    sentences, details = [], []
    for thread, title, owner in zip(way, titles, owners, strict=True):
        frames = thread.own_frames()
        what = f"the end of {owner}" if isinstance(thread.awaited, NodeThread) else f"a lock that {owner} holds"
        place = f" at {place_of(frames[0])}" if frames else ""
        sentences.append(f"{title} waits{place} for {what if is_circle else 'a lock whose thread has ended'}")
        details.append(f"{title}, with the most recent call last:")
        with outside():
            details += [describe_frame(frame, frame.f_lineno) for frame in reversed(frames)]
    functions = sorted({frame.f_code.co_qualname for thread in way for frame in thread.own_frames()[:1]})
    error = DeadlockError(with_exception("; ".join(sentences), f"DeadlockError in {' and '.join(functions)}"))
    error.details = tuple(details)
    return error
