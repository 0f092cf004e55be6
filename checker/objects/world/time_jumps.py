"""Lets time pass for code that only reads the clock, so that a lease can expire.

The event `time_jump` advances the clock of one node. The search tries each amount that the node's code may tell apart:
just beyond each moment that the node has stored, and just beyond each duration that its code names, counted from now
and from each stored moment. It also tries a long time, after which everything has expired.

A node's state includes how far it has jumped. So a jump also reaches a deadline that nothing can find: in a compressed
file, or in a message that will come back.
"""

from __future__ import annotations

import math
import types
from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import Any, Final

from attrs import frozen

from checker.model.caveats import Caveat, CaveatKind, Remedy, untried
from checker.model.introspection import codes_in, names_used_by
from checker.objects.ground.clock import START, Instant
from checker.objects.ground.libraries import is_service_module
from checker.objects.ground.values import ATOMS
from checker.objects.memory.messages import unpack
from checker.objects.memory.paths import MAX_OBJECTS, attributes, identity, parts
from checker.objects.world.network.packets import PACKETS, RpcMessage
from checker.objects.world.node import Node
from checker.objects.world.plain_times import DAY_S, PlainTime, times_in

TIME_JUMP: Final = "time_jump"
TIME_JUMPS: Final = "time_jumps"
CLOCK_GAP: Final = untried(
    "the code reads the clock, but no time passed between its timers and sleeps, so no lease or deadline expired "
    "there: the budget time_jumps lets time pass (--bound time_jumps=1)"
)
PLAIN_TIME_GAP: Final = untried(
    "the code keeps a time as a date, a rounded number or a string, or in a file, so states that differ only in how "
    "long ago it was counted as one: the budget time_jumps tries a later time, and so do timers and events with a "
    "budget"
)
STOPPED_CLOCK_GAP: Final = Caveat(
    "the code sends a time, or keeps one as a date, a number or a string, and the search stopped following its clock: "
    'pass timer_budget="timeouts", give each event that sleeps a budget too, and give those budgets a bound',
    CaveatKind.MERGED,
)
_FAR_GAP: Final = untried(
    "the code has a deadline that is more than a year away, and no time jump is so long", Remedy.OWN_TEST
)
MARGIN_S: Final = 0.001  # beyond a deadline, so that both `>` and `>=` see it
LONG_S: Final = 366 * DAY_S
MAX_AMOUNTS: Final = 32
MAX_FREE_SLEEPS: Final = 4  # of a node with a plain time: each later one would make new states for ever
_SET_BACK_S: Final = 5 * DAY_S  # before the earliest time that a node has kept from before a power failure
_FACTORS: Final = (10**3, 10**6, 10**9)  # between seconds and smaller units
CLOCK_NAMES: Final = frozenset(
    {"time", "monotonic", "perf_counter", "time_ns", "monotonic_ns", "perf_counter_ns", "now", "utcnow"}
)


@frozen(repr=False)
class Amount:
    """The length of a jump."""

    seconds: float

    def __repr__(self) -> str:
        return "a year" if self.seconds == LONG_S else f"{self.seconds:.10g} s"


def jump(node: Node) -> None:
    """Advance the clocks of *node* by an amount that the search chooses."""
    things = list(_reachable([node.memory.object, node.memory.variables]))
    times = _stored_times(node, things)
    distances = {time - node.now for time in _of_clock(node, times, 0)}
    distances |= {time + node.lead_s - node.now for time in _of_clock(node, times, node.lead_s)}
    durations = {number for thing in things for number in _durations_of(thing)}
    instants = [PlainTime(float(thing)) for thing in things if isinstance(thing, Instant) and thing < math.inf]
    if not all(_is_of_a_clock(node, one) for one in instants) or any(
        length >= LONG_S for length in distances | durations
    ):
        node.gaps.add(_FAR_GAP)
    deadlines = distances | {start + length for start in (0.0, *distances) for length in durations}
    amounts = sorted({round(deadline + MARGIN_S, 6) for deadline in deadlines if 0 <= deadline < LONG_S - 1})
    if len(amounts) > MAX_AMOUNTS:
        node.gaps.add(
            untried(f"a time jump could pass more than {MAX_AMOUNTS} deadlines; the later ones were not tried")
        )
    seconds = node.choices.pick([Amount(seconds) for seconds in (*amounts[:MAX_AMOUNTS], LONG_S)]).seconds
    node.advance(seconds)
    node.memory.jumped_s = round(node.memory.jumped_s + seconds, 6)


def restart_monotonic_clock(node: Node) -> None:
    """Set the monotonic clock back, as a reboot does. That matters only if the node has kept or sent a reading."""
    kept = _of_clock(node, _stored_times(node, _reachable([node.memory.variables])), node.lead_s)
    if node.memory.has_sent_uptime:
        kept.append(START - node.lead_s)  # no reading since the last reboot was earlier
    if kept:
        now = node.now - node.lead_s
        node.memory.set_back_s += round(now - min(now, *kept) + _SET_BACK_S)


def has_slept_with_plain_times(node: Node, times: Iterable[PlainTime]) -> bool:
    """Check whether timers or sleeps have moved the clocks of *node*, and one of *times* may come from them."""
    if abs(node.now - START - node.memory.jumped_s) < 1e-6:
        return False
    return any(_is_of_a_clock(node, time) for time in times)


def has_sent_time(node: Node) -> bool:
    """Check whether the last step has sent a reading of either clock."""
    return any(_is_of_a_clock(node, time) for time in _sent_times(node))


def note_sent_uptime(node: Node) -> None:
    """Remember if the last step has sent a reading of the monotonic clock: others can then observe a reboot.

    Any binary data looks like some number, and may be compressed. So it counts if the step has read that clock.
    """
    if node.memory.has_sent_uptime:
        return
    packets: list[Any] = [send.message for send in node.sends if type(send.message) in PACKETS]
    data = [one.rpc_frame.data or b"" if type(one) is RpcMessage else one.data for one in packets]
    times = [*_sent_times(node), *(time for one in data for time in times_in(one.decode("latin-1")))]
    if _of_clock(node, times, node.lead_s) or (node.has_read_uptime and not all(map(bytes.isascii, data))):
        node.memory.has_sent_uptime = True


def _sent_times(node: Node) -> list[PlainTime]:
    """Return the possible times in the messages and replies of the last step. The data of sockets is not searched."""
    messages = [*(send.message for send in node.sends if type(send.message) not in PACKETS), *node.replies]
    things = [one for one in _reachable([*map(unpack, messages)]) if not isinstance(one, bytes | bytearray)]
    return [time for thing in things for time in times_in(float(thing) if isinstance(thing, Instant) else thing)]


def _stored_times(node: Node, things: Iterable[Any]) -> list[PlainTime]:
    """Return the possible times among *things*, and in the names and contents of the node's files."""
    files = [part for path, file in node.memory.files.items() for part in (path, file and file.data)]
    found: list[PlainTime] = []
    for thing in (*things, *files):
        found += [PlainTime(float(thing))] if isinstance(thing, Instant) else times_in(thing)
    return found


def _is_of_a_clock(node: Node, time: PlainTime) -> bool:
    """Check whether *time* is near the wall clock or the monotonic clock of *node*."""
    return time.is_near(START, node.now) or time.is_near(START - node.lead_s, node.now - node.lead_s)


def _of_clock(node: Node, times: Iterable[PlainTime], lead_s: float) -> list[float]:
    """Return those *times* that may come from the clock which is *lead_s* behind the wall clock."""
    return [time.seconds for time in times if time.is_near(START - lead_s, node.now - lead_s)]


def _reachable(things: list[Any]) -> Iterator[Any]:
    """Yield *things*, and the data of the service that they refer to."""
    known = set(map(identity, things))
    for thing in things:
        yield thing
        for part in () if type(thing) in ATOMS else _data_of(thing):
            if identity(part) not in known and len(things) < MAX_OBJECTS:
                known.add(identity(part))
                things.append(part)


def _data_of(thing: Any) -> Iterable[Any]:
    """Return the parts of *thing*. Every message is searched, and `parts` spends most of its time on their paths."""
    kind = type(thing)
    if kind is dict:
        return (*thing.values(), *thing)
    if kind is list or kind is tuple:
        return tuple(thing)
    is_data = kind.__module__ in ("builtins", "collections") or is_service_module(kind.__module__)
    return (part for _, part in parts(thing)) if is_data else ()


def _durations_of(thing: Any) -> Iterator[float]:
    """Yield the numbers that those methods of *thing* name which read the clock: constants, globals and attributes."""
    classes = [kind for kind in type(thing).__mro__ if is_service_module(kind.__module__)]
    for member in [member for kind in classes for member in vars(kind).values()]:
        function = getattr(member, "fget", member)
        if isinstance(function, types.FunctionType):
            names = names_used_by(function.__code__)
            if not CLOCK_NAMES.isdisjoint(names):
                spaces = [function.__globals__, attributes(thing), *map(vars, classes)]
                values = [space[name] for space in spaces for name in names if name in space]
                values += [value for code in codes_in(function.__code__) for value in code.co_consts]
                yield from _seconds(values, counts_nanoseconds=any(name.endswith("_ns") for name in names))


def _seconds(values: list[Any], *, counts_nanoseconds: bool) -> Iterator[float]:
    """Yield the durations that *values* may mean. If 1000 is among them, the others may be milliseconds."""
    yield from (value.total_seconds() for value in values if type(value) is timedelta and value > timedelta())
    numbers = [value for value in values if type(value) in (int, float) and 0 < value < math.inf]
    factors = [factor for factor in _FACTORS if factor in numbers]
    units = [10**9 / factor for factor in (1, *factors)] if counts_nanoseconds else []
    for number in numbers:
        if number < (LONG_S if factors or units else START / 2):  # a larger one is a moment, or has another unit
            yield float(number)
        yield from (number / unit for unit in (*factors, *units) if MARGIN_S <= number / unit < LONG_S)
