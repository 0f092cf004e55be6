"""Gives each process of a node its own order for sets of strings, whatever the hash seed of the search is.

A real process gets that order from its random hash seed. Here it is a choice: when the user's code first iterates over
such a set, the step has one outcome for each order that is tried. The order then lasts until the process ends, because
correct code may iterate over a set twice and pair the results. So a saved run replays under every hash seed, and a
search finds the code that needs two processes to agree on the order.

An order is a rotation of the ascending one, forwards or backwards. For three members, those are all six orders. The
process keeps the member at which the rotation begins, and not its place: as in a real set, the other members then
stay in their order when one is removed. Random simulation also shuffles: it sorts by a seeded hash of each member.

A library gets the order of its process only for a set that the user has passed to it. Its own sets are ascending: it
may cache the result, so a choice there would depend on earlier runs.

Most code reads a set through `__iter__`, which is replaced. `list(members)` and `[*members]` read its table instead.
Replacing `list` would slow down the whole process, so only the user's instructions of that kind are watched.
"""

from __future__ import annotations

import atexit
import builtins
import dis
import sys
from bisect import bisect_left
from collections.abc import Callable, Iterator
from functools import cache
from hashlib import blake2s
from pathlib import PurePath
from types import CodeType, FrameType
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.faults.table import REVERSES_SETS, ROTATES_SETS, SET_ORDER
from checker.model.introspection import codes_in, frames_from
from checker.model.support.own_code import PACKAGES, shipped_folders
from checker.objects.ground.choices import Choices
from checker.objects.ground.installation import is_library_file
from checker.objects.ground.line_coverage import POINTS_TOOL, TOOL, add_local_events, take_tool
from checker.objects.ground.raw_memory import CAN_READ_FRAMES, replace_slot, slot_value
from checker.objects.ground.redirects import RUNNING, Function, change_of, outside
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads.stacks import top_slots
from checker.objects.world.node import Node
from checker.objects.world.process import REAL_HASH

ORDERS_GAP: Final = untried(
    "sets of strings were iterated in only some orders, but a real process has any order: iterate over sorted(...), "
    "if the order matters",
    Remedy.CODE,
)
MAX_ROTATIONS: Final = 5  # so each server of a cluster of five can come first; each rotation multiplies the states
_ASCENDING: Final = (0, "", False)
_OURS: Final = shipped_folders(*PACKAGES)
_ITERATORS: Final[Any] = frozenset.__iter__, set.__iter__
_INSTRUCTION: Final = sys.monitoring.events.INSTRUCTION
_ORDERLESS: Final = ("sorted", "min", "max")
_TABLE_READERS: Final = (list, list.extend, dict.fromkeys, sorted)
_READER_NAMES: Final = frozenset(reader.__name__ for reader in _TABLE_READERS)
# The slots of the function and of the operand of each watched instruction, by the address of its code and its offset.
_SITES: Final[dict[int, tuple[CodeType, dict[int, tuple[int | None, int]]]]] = {}


class OrderedMembers:
    """Iterates over the *ordered* members of a set. Like Python's iterator, it fails if the set changes its size."""

    __slots__ = ("members", "rest", "size")

    def __init__(self, members: set[Any], ordered: list[Any]) -> None:
        self.members: set[Any] | None = members
        self.rest, self.size = ordered[::-1], len(ordered)

    def __iter__(self) -> Iterator[Any]:
        return self

    def __next__(self) -> Any:
        if self.members is not None and set.__len__(self.members) != self.size:
            raise RuntimeError("Set changed size during iteration")
        if not self.rest:
            self.members = None
            raise StopIteration
        return self.rest.pop()


Arrange = Callable[[Any, FrameType], "list[Any] | None"]


def replace_iterators(arrange: Arrange, *, only_in_steps: bool) -> None:
    """Make sets give their members in the order of arrange(set, calling frame), unless that is None."""
    running, real_pop = RUNNING, set.pop  # while Python ends, it clears the globals of modules

    def with_order(real: Function) -> Function:
        def iterate(members: Any) -> Any:
            if (only_in_steps and running.thread is None) or (ordered := arrange(members, sys._getframe(1))) is None:
                return real(members)
            return OrderedMembers(members, ordered) if isinstance(members, set) else iter(ordered)

        return iterate

    def pop(members: set[Any]) -> Any:
        if (only_in_steps and running.thread is None) or (ordered := arrange(members, sys._getframe(1))) is None:
            return real_pop(members)
        set.remove(members, ordered[0])
        return ordered[0]

    changes = [change_of(kind, "__iter__", with_order) for kind in (set, frozenset)]
    for change in (*changes * 2, change_of(set, "pop", lambda _real: pop)):
        change.make()  # Only the second assignment updates the slot of such a class.


def order_in_step(members: Any, frame: FrameType) -> list[Any] | None:
    """Return the *members* of a set in the order that the code in *frame* gets, or None if they keep their own."""
    if frame.f_code.co_filename.startswith(_OURS) or not RUNNING.is_here:
        return None
    if (ordered := in_ascending_order(members)) is None or is_orderless(frame.f_code, frame.f_lasti):
        return None
    if not _is_editable(frame.f_code.co_filename) and not _is_passed_by_user(members, frame):
        return ordered
    if len(ordered) > 2 and SET_ORDER not in RUNNING.node.without:
        RUNNING.node.gaps.add(ORDERS_GAP)
    seed, first, is_reversed = _order_of(RUNNING.node, ordered)
    if seed or first:
        with outside():
            if seed:
                return sorted(ordered, key=lambda one: blake2s(ascii((seed, hashed_text(one))).encode()).digest())
            place = bisect_left(ordered, first, key=hashed_text)
        ordered = ordered[place:] + ordered[:place]
    return ordered[::-1] if is_reversed else ordered


def _order_of(node: Node, ascending: list[Any]) -> tuple[int, str, bool]:
    """Return the `set_order` of the process of *node*. Let it choose, unless a property or an adapter only reads."""
    memory, choices = node.memory, node.choices
    if memory.set_order is None and node.ids.is_open and not node.is_read and SET_ORDER not in node.without:
        # An adapter reuses the outcomes of a step, which lack a shuffle unless its first caller has named that.
        if choices.is_open and not node.keeps_writes_whole and (seed := choices.shuffle_seed()):
            memory.set_order = seed, "", False
        elif choices.is_open:
            memory.set_order = 0, _choose_first(choices, ascending), choices.decide(REVERSES_SETS)
        elif memory.object is None:  # Only the event `start` can vary the first `make`, and an adapter has none.
            memory.set_order = _ASCENDING
            choices.has_missed_draw |= not node.keeps_writes_whole
    return memory.set_order or _ASCENDING


def _choose_first(choices: Choices, ascending: list[Any]) -> str:
    """Return the text of the member that begins the rotation, or "" for none. For two, the reverse is the rotation."""
    count = min(len(ascending), MAX_ROTATIONS)
    if count < 3 or choices.has_no_room(2 * count):
        return ""
    place = choices.deviate([f"{ROTATES_SETS} {place}" for place in range(1, count)])
    with outside():
        return hashed_text(ascending[place]) if place else ""


def _is_editable(file: str) -> bool:
    return not file.startswith(_OURS) and not is_library_file(file)


def _is_passed_by_user(members: Any, frame: FrameType) -> bool:
    """Check whether *members* is an argument of the call with which the user's code has come to *frame*."""
    for callee in frames_from(frame):
        if callee.f_back is None or "BEGINS_STEPS" in callee.f_globals:
            break
        if _is_editable(callee.f_back.f_code.co_filename):
            arguments = (value if type(value) is tuple else (value,) for value in callee.f_locals.values())
            return any(one is members for values in arguments for one in values)
    return False


@cache
def is_orderless(code: CodeType, offset: int) -> bool:
    """Check whether the instruction at *offset* calls one of `_ORDERLESS`, without a key that could cause a tie."""
    if any(type(names) is tuple and "key" in names for names in code.co_consts):
        return False
    start = [*code.co_positions()][offset // 2][::2]
    names = [
        one.argval
        for one in dis.get_instructions(code)
        if one.opcode in dis.hasname and (one.positions or ())[::2] == start
    ]
    return len(names) == 1 and names[0] in _ORDERLESS


# --- the ascending order ----------------------------------------------------------------------------------------------


def in_ascending_order(members: Any) -> list[Any] | None:
    """Return the sorted *members* of a set, or None if their order is the same under every hash seed."""
    found = [*_ITERATORS[isinstance(members, set)](members)]
    kinds = dict.fromkeys(map(type, found))
    if len(found) < 2 or not any(map(_may_hash_text, kinds)):
        return None
    if [*kinds] == [str]:
        return sorted(found)
    with outside():  # No thread may be held within a `__hash__`, while `hash` is replaced.
        texts = [*map(hashed_text, found)]
    if not any("'" in text for text in texts):
        return None
    return [found[place] for place in sorted(range(len(found)), key=texts.__getitem__)]


def _may_hash_text(kind: type) -> bool:
    is_plain = kind in (int, float) or getattr(kind, "__hash__", None) is object.__hash__
    return not is_plain and not kind.__module__.startswith("checker.objects.")


def hashed_text(member: Any) -> str:
    """Return the values that decide the hash of *member*. Only a string adds a quote."""
    if isinstance(member, str):
        return f"'{str.__str__(member)}"
    if isinstance(member, bytes | PurePath):
        return f"'{member!s}"
    if isinstance(member, tuple):
        return ",".join(map(hashed_text, member))
    if isinstance(member, frozenset):
        return ",".join(sorted(map(hashed_text, _ITERATORS[False](member))))
    if isinstance(member, int | float):
        return str(+member)
    hashed: list[Any] = []

    def note_and_hash(thing: object, /) -> int:
        hashed.append(thing)
        return REAL_HASH(thing)

    before, builtins.hash = builtins.hash, note_and_hash
    try:
        REAL_HASH(member)
    finally:
        builtins.hash = before
    return hashed_text(tuple(hashed))


# --- instructions that read the table of a set ------------------------------------------------------------------------


def watch_table_reads(function: CodeType) -> None:
    """Make the instructions of a user's *function* that would read the table of a set iterate over it instead."""
    if identity(function) in _SITES or not _is_editable(function.co_filename) or not _can_watch():
        return
    for code in codes_in(function):
        _SITES[identity(code)] = code, (sites := dict(_sites_in(code)))
        if sites:
            _watch_instructions(code)


def _watch_instructions(code: CodeType) -> None:
    """Turn on the events of instructions.

    CPython forgets a lone tool's instructions when a second tool, such as a trace function, first meets the code. So
    two tools begin, and then one starts again.
    """
    before = {tool: sys.monitoring.get_local_events(tool, code) for tool in (TOOL, POINTS_TOOL)}
    for tool in before:
        add_local_events(tool, code, _INSTRUCTION)
    for tool, events in before.items():
        sys.monitoring.set_local_events(tool, code, events & ~_INSTRUCTION)
    add_local_events(TOOL, code, _INSTRUCTION)


@cache
def _can_watch() -> bool:
    if not CAN_READ_FRAMES or take_tool(TOOL) or take_tool(POINTS_TOOL):
        return False
    sys.monitoring.register_callback(TOOL, _INSTRUCTION, _on_instruction)
    atexit.register(sys.monitoring.clear_tool_id, TOOL)  # the callback would outlive this module's variables
    return True


def _sites_in(code: CodeType) -> Iterator[tuple[int, tuple[int | None, int]]]:
    names_reader = not _READER_NAMES.isdisjoint(code.co_names)
    for step, top in top_slots(code):
        if step.opname == "LIST_EXTEND" or (step.opname == "BINARY_OP" and step.argrepr == "+="):
            yield step.offset, (None, top)
        elif names_reader and step.opname in ("CALL", "CALL_KW") and step.arg:
            first = top - (step.opname == "CALL_KW") - step.arg + 1
            yield step.offset, (first - 2, first)


def _on_instruction(code: CodeType, offset: int) -> object:
    """Replace a set that the instruction is about to read with a list. Disable all other instructions for good."""
    if (site := _SITES[identity(code)][1].get(offset)) is None:
        return sys.monitoring.DISABLE
    frame, (function_slot, slot) = sys._getframe(1), site
    if function_slot is None:
        if not isinstance(slot_value(frame, slot - 1), list):
            return sys.monitoring.DISABLE
    elif not _is_table_reader(slot_value(frame, function_slot)):
        return sys.monitoring.DISABLE
    members = slot_value(frame, slot)
    if type(members) in (set, frozenset) and (ordered := order_in_step(members, frame)) is not None:
        replace_slot(frame, slot, ordered)
    return None


def _is_table_reader(function: Any) -> bool:
    return (
        function is list or function is list.extend or (type(function) is type(sorted) and function in _TABLE_READERS)
    )
