"""Explains why one step had two results, although the node was in the same state both times."""

from __future__ import annotations

import linecache
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from checker.errors import CannotCheckError
from checker.model.describing.description import ABSENT, describe, shorten, show
from checker.model.describing.step_differences import MAX_TEXT, explain_differences
from checker.model.late_threads import REQUESTS, grants
from checker.model.preemption import PREEMPTION
from checker.model.step_runner import describe_event
from checker.model.support.own_code import top_level
from checker.model.system import Local, Send
from checker.objects.ground.choices import NodeEvent, without_options
from checker.objects.memory.key_parts import are_alike
from checker.objects.memory.messages import unpack
from checker.objects.memory.paths import UNCOMPARED_PACKAGE, contents, is_compared, path_to
from checker.objects.memory.restoring import put_set
from checker.objects.memory.snapshots import Snapshotter
from checker.objects.runtimes.programs.sharing import library_changes
from checker.objects.steps.runner import History, ObjectRunner, Reaction
from checker.objects.steps.state import RaisedError

MAX_SHOWN: Final = 3
_compared: Final = partial(contents, opens=is_compared)


def explain_difference(runner: ObjectRunner, ways: Sequence[History], event: NodeEvent, one: Any, other: Any) -> str:
    """Return a text for the two outcomes *one* and *other* of *event*, after the first and the last of *ways*."""
    first, last = ways[0], ways[-1]
    text = f"{first.actor} handles {text_of_event(event)} differently the second time: {_results(one, other)}"
    hidden = differences(runner.read(first, _compared), runner.read(last, _compared))
    if hidden and first.snapshot.hidden != last.snapshot.hidden:
        return (
            f"{text}; the state before was the same except for {hidden}, which is ignored when states are compared: "
            "take it out of ignore="
        )
    after = _after(runner, first, last, event)
    return f"{text}{f'; afterwards {after}' if after else ''}; likely cause: {likely_cause(runner, last, event)}"


def likely_cause(runner: ObjectRunner, history: History, event: NodeEvent) -> str:
    """Return the set whose order matters for *event*. If there is none, the cause is outside of the object."""

    def outcome(turned: Sequence[set[Any]] = (), popped: object = None, slot: int = 0) -> object:
        for members in sets:  # `pop` goes on after the slot of its last result, even in a set that was refilled.
            put_set(members, [slot if members is popped else 0])
            set.pop(members)
        return _fingerprint(runner, history, event, turned)

    sets = [] if runner.always_replays else history.snapshot.sets
    usual = outcome()
    for members in sets if outcome() == usual else ():
        if outcome([members]) != usual or any(outcome((), members, slot) != usual for slot in range(1, 8)):
            path = runner.read(history, partial(path_to, wanted=members))
            return f"the order of the set {path}, which differs between processes: iterate over sorted(...)"
    return _outer_cause(runner, history, event)


def _outer_cause(runner: ObjectRunner, history: History, event: NodeEvent) -> str:
    """Return what outside of a node may have made a step differ, and the way out.

    Raise CannotCheckError if steps have changed a library's global variables, because then the code may be correct.
    The search then begins again, with that library under control: a real process has its own copy of every library.
    """
    if changes := _changes_by_reader(runner, history, event):
        raise CannotCheckError(
            f"raftframe cannot repeat {text_of_event(event)} at {history.actor}, because the adapter's server= changes "
            f"the server: {changes}. Read the variables behind its getters, or name a mere cache in ignore="
        )
    escaped = [name for name in runner.control.survey.changed() if top_level(name) != UNCOMPARED_PACKAGE]
    if escaped:
        REQUESTS.update({f"{runner.driver.program.key}:{top_level(name)}" for name in escaped}.difference(grants()))
        raise CannotCheckError(
            f"raftframe cannot repeat {text_of_event(event)} at {history.actor}, probably because "
            f"state has escaped to {', '.join(escaped[:MAX_SHOWN])}: {runner.control.survey.advice(escaped[0])}"
            f", so that each node has its own"
        )
    of_threads = (
        '; if only a preempted thread has one in a variable, write interleave="none"' * runner.driver.has_threads
    )
    of_sets = "the order of a set, as in set.pop(); or " * ("pop" in runner.control.names)
    of_patches = "".join(
        f"the change of {change.owner}.{change.name} at {Path(code.co_filename).name}:{line}, which all runs share; or "
        for code in runner.control.finder.code.initial
        for change, line in library_changes("".join(linecache.getlines(code.co_filename))).items()
        if any(line == number for _, _, number in code.co_lines())
    )
    return (
        f"{of_patches}{of_sets}"
        "something outside of the modules under control, such as a global variable of a library (name the library in "
        f"control=), or an address, as in repr() and hash() of an object (ignore= excludes a mere label){of_threads}"
    )


def _changes_by_reader(runner: ObjectRunner, history: History, event: NodeEvent) -> str:
    """Return what an adapter's reading changes after *event*, or else in a new node, whose caches are still empty."""
    if (shown := runner.driver.program.shown) is None:
        return ""

    def changes(thing: Any) -> str:
        before = _compared(thing)
        shown(thing)
        return differences(before, _compared(thing))

    first = history
    while first.before is not None:
        first = first.before
    with suppress(Exception), PREEMPTION.only_if(False):  # a step that may hold a thread reads the node itself
        after = runner.run(history, event)
        ways = (first,) if after is None else (after[0], first)
        return next(filter(None, (runner.read(way, changes, is_for_report=True) for way in ways)), "")
    return ""


def _fingerprint(runner: ObjectRunner, history: History, event: NodeEvent, turned: Sequence[set[Any]]) -> object:
    try:
        result = runner.run(history, event, turned)
    except Exception as error:
        return show(error)
    return None if result is None else (result[1], result[0].snapshot.key)


def _results(one: Any, other: Any) -> str:
    """Return what differs between two outcomes: exceptions, messages or marks."""
    if one == other:
        return "it chooses from other options"
    if isinstance(one, tuple) and isinstance(other, tuple):
        before, after = (describe(readable(reaction)) for _, reaction in (one, other))
        return "its state differs" if before == after else explain_differences(before, after, "{}, then {}")
    return f"{_result(one)}, then {_result(other)}"


def react_alike(one: Reaction, other: Reaction) -> bool:
    """Check whether two reactions are equal. A member of an enumeration that the step defines counts by its name."""
    if one == other:
        return True
    snapshotter, keys = Snapshotter(orders_dicts=False), []
    for reaction in (one, other):
        sends = [(send.target, unpack(send.message)) for send in reaction.sends]
        keys.append(snapshotter.take((sends, [*map(unpack, reaction.replies)], reaction.marks, reaction.choice)).key)
    return are_alike(*keys)


def readable(reaction: Reaction) -> dict[str, list[Any]]:
    """Return what a node did, with messages as they were sent."""
    return {
        "sends": [Send(send.target, unpack(send.message)) for send in reaction.sends],
        "marks": list(reaction.marks),
        "replies": [unpack(reply) for reply in reaction.replies],
    }


def _result(outcome: Any) -> str:
    """Return in words whether an event succeeded."""
    if isinstance(outcome, tuple):
        return "it succeeds"
    if outcome is None:
        return "it is impossible"
    text = f"{outcome.kind.__name__}({outcome.text!r})" if isinstance(outcome, RaisedError) else show(outcome)
    return f"it raises {shorten(text, MAX_TEXT)}"


def _after(runner: ObjectRunner, first: History, last: History, event: NodeEvent) -> str:
    """Return the attributes that differ after *event* has been handled twice."""
    found = []
    for history, turned in ((first, []), (last, last.snapshot.sets)):
        try:
            result = runner.run(history, event, turned)
        except Exception:
            return ""
        if result is None:
            return ""
        found.append(runner.read(result[0], _compared))
    return differences(*found)


def differences(one: Mapping[str, str], other: Mapping[str, str]) -> str:
    """Return the paths whose texts differ, each with both texts."""
    changed = [path for path in {**one, **other} if one.get(path) != other.get(path)]
    texts = [[shorten(values.get(path, ABSENT)) for values in (one, other)] for path in changed[:MAX_SHOWN]]
    shown = [f"{path} ({before}, then {after})" for path, (before, after) in zip(changed, texts, strict=False)]
    return " and ".join(shown) + (" and more" if len(changed) > MAX_SHOWN else "")


def text_of_event(event: NodeEvent) -> str:
    """Return the name of an event, or its message."""
    bare = without_options(event)
    return bare.kind if isinstance(bare, Local) else describe_event(bare)
