"""Finds threads that can never go on, because of locks and `join`. Any other wait may end with a later event.

A lock can also be a signal that another thread releases. If the code may use it so, a pass is `unknown`, unless some
run ends the wait in that way.
"""

from __future__ import annotations

from collections.abc import Iterator

from checker.model.caveats import Caveat, CaveatKind, Remedy, untried
from checker.model.describing.tracebacks import describe_frame, with_exception
from checker.objects.ground.redirects import outside
from checker.objects.runtimes.threads.scheduler import ENDED, Scheduler
from checker.objects.runtimes.threads.thread import NodeThread, place_of


class DeadlockError(RuntimeError):
    """Threads wait for each other. `details` has their stacks."""

    details: tuple[str, ...] = ()


def raise_for_deadlock(scheduler: Scheduler) -> None:
    """Raise DeadlockError if threads wait in a circle, or for a lock whose thread has ended."""
    for way, is_circle, is_sure in _dead_ends(scheduler):
        if is_sure:
            raise _error_for(way, is_circle=is_circle)
        scheduler.node._note_run_gap(Caveat(_doubt_about(way), CaveatKind.INCONCLUSIVE))


def note_signal(scheduler: Scheduler, lock: object) -> None:
    """Withdraw the doubt about the waits that the release of *lock* is about to end."""
    for way, _, _ in _dead_ends(scheduler):
        if any(thread.awaited is lock for thread in way):
            text = f"a lock served as a signal {_places_of(way)}, so an endless wait there was not looked for"
            scheduler.node._note_run_gap(untried(text, Remedy.NONE, settles=_doubt_about(way)))


def _doubt_about(way: list[NodeThread]) -> str:
    return (
        f"the wait for a lock {_places_of(way)} is a deadlock unless another thread releases that lock, and no run did "
        "so: take it in a `with` block, or use a threading.Event as a signal"
    )


def _places_of(way: list[NodeThread]) -> str:
    places = sorted({f"at {place_of(frame)}" for thread in way for frame in thread.own_frames()[:1]})
    return " and ".join(places) or "in a library"


def _dead_ends(scheduler: Scheduler) -> Iterator[tuple[list[NodeThread], bool, bool]]:
    """Yield the threads of each such wait, whether they form a circle, and whether no lock of it can be a signal."""
    stuck = [one for one in scheduler.threads if one.awaited is not None and one.deadline is None and not one.is_held]
    stuck = [one for one in stuck if not (one.awaits_handler and one.is_ready())]
    stuck = [one for one in stuck if isinstance(one.awaited, NodeThread) or one.awaited in scheduler.claims]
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
        if other is first or (len(way) == 1 and claim is not None and claim.owner == ENDED):
            yield way, other is first, is_sure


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
