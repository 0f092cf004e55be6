"""Lets the random simulation of a command line go on if its inference fails, or takes too long."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final, TypeVar

from attrs import evolve

from checker.engine.search_clock import REAL_CLOCK, SearchClock
from checker.errors import UsageError
from checker.model.live import TimeIsUp
from checker.objects.ground.redirects import original
from checker.objects.world.guard import GUARD
from checker.simulation.alarm import Alarm
from checker.simulation.ledger import TimeShare
from scenarios.commands.check.deadlines import time_limit_s
from scenarios.commands.check.flags import CheckOptions, SearchKind
from scenarios.language.loaded import WITHOUT_INFERENCE
from scenarios.runner.user_code import load_name

T = TypeVar("T")

LEAST_CPU_S: Final = 10.0  # for the inference and the smoke test, also with a short time limit
_UNREAD: Final = "The types of the messages were not learnt; decode= or message= supplies them"
_FAILED: Final = "The timers or the messages were not learnt (see `run portable`); events= or message= supplies them"
_SLOW: Final = "The timers were not learnt in {:g} CPU seconds; a longer --limit time allows more"


class _TooSlow(UsageError):
    """The start of an adapter has used up its CPU time."""


def with_fallback(options: CheckOptions, load: Callable[[CheckOptions], T]) -> T:
    """Return the subject that *load* makes of *options*, or else that of the adapter without inference.

    If that fails too, its error names what prevents any search, unless it is only slow. The first error stands if the
    adapter says how to read its messages: they may be the mistake, unless a server has raised.
    """
    assert options.reference is not None
    raft = load_name(options.reference, "a system")
    is_program = hasattr(type(raft), WITHOUT_INFERENCE[1:]) and not isinstance(raft, type) and raft.arguments.is_program
    if not is_program or SearchKind.SAMPLED not in options.searches or options.reference.endswith(WITHOUT_INFERENCE):
        return load(options)
    from checker.raft.adapter.errors import AdapterError, ServerFailedError, UnreadMessagesError

    limit_s = max(LEAST_CPU_S, TimeShare.INFERENCE * time_limit_s(options, is_sampled=True))
    try:
        return _load_within(limit_s, options, load)
    except UsageError as error:
        cause: BaseException | None = error
        while cause is not None and not isinstance(cause, AdapterError | _TooSlow):
            cause = cause.__cause__
        is_slow, stated = isinstance(cause, _TooSlow), raft.arguments.stated
        has_failed = cause is not None and isinstance(cause.__cause__, ServerFailedError)
        reads_messages = stated.message or stated.system.decode or stated.system.message_aliases
        if not (is_slow or has_failed) and (cause is None or reads_messages):
            raise
        unlearnt = _UNREAD if isinstance(cause, UnreadMessagesError) else _FAILED
        raft.without_inference.unlearnt = _SLOW.format(limit_s) if is_slow else unlearnt
        with suppress(*() if is_slow else (_TooSlow,)):
            plain = evolve(options, reference=options.reference + WITHOUT_INFERENCE)
            return _load_within(limit_s * (1 / TimeShare.INFERENCE - 1), plain, load)
        raise


def _without_imports(cpu_s: Callable[[], float]) -> Callable[[], float]:
    """Return a clock that begins at 0, and stands still if it is read during the first import of a library.

    A search without inference needs those imports too. An alarm reads its clock many times a second.
    """
    start_s = last_s = cpu_s()

    def read() -> float:
        nonlocal start_s, last_s
        now_s = cpu_s()
        if GUARD.is_paused:
            start_s += now_s - last_s
        last_s = now_s
        return now_s - start_s

    return read


def _load_within(limit_s: float, options: CheckOptions, load: Callable[[CheckOptions], T]) -> T:
    with suppress(TimeIsUp), Alarm(SearchClock.of(_without_imports(original(REAL_CLOCK.cpu))), limit_s) as alarm:
        return load(options)
    place, _ = alarm.slowest() or ("its start", 0)
    raise _TooSlow(f"a run without faults takes over {limit_s:g} CPU seconds, mostly in {place}; raise --limit time")
