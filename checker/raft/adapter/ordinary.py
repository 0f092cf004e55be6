"""Fits ordinary Python servers to the adapter.

An exception can refuse a request, time passes before a tick that reads the clock, and servers that greet each other on
a timer begin each run when they have done so.
"""

from __future__ import annotations

import re
import traceback
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from functools import partial
from inspect import Parameter, signature
from types import CoroutineType
from typing import Any, Final, cast

from attrs import frozen

from checker.errors import CheckerError
from checker.model.describing.description import show
from checker.model.describing.source_lines import PythonLine, checked_frames
from checker.model.forward import FORWARD
from checker.model.introspection import frames_from, module_of_frame
from checker.model.preemption import PREEMPTION
from checker.model.step_runner import describe_error
from checker.model.system import ActorId, Event, Local, State, Step, Steps
from checker.objects.ground.redirects import RUNNING
from checker.objects.ground.sources import source_named
from checker.objects.runtimes.base import TIMER
from checker.objects.steps.opening import events_by_actor
from checker.objects.steps.timed_event import TimedEvent
from checker.objects.system import ObjectSystem
from checker.objects.world.node import Node
from checker.objects.world.output import OUTPUT
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.fault_free import MOST_MESSAGES, FaultFreeRun, live_leader, without_snapshots
from checker.raft.adapter.steps import Stepper
from checker.raft.adapter.timers import MOST_TICKS, Test, sequences
from checker.raft.view import FOLLOWER, LEADER, VOTE_TYPES
from checker.runs.nodes import UncheckedNodes
from checker.runs.rules import RunRules
from checker.runs.run import Run

Wrapper = Callable[[Node, Callable[[], Any]], Any]
StepperTest = Callable[[Stepper, State, Step], bool]

TICK_LENGTHS_S: Final = (0.001, 0.01, 0.1, 1.0, 10.0)
_MOST_TICKS_UNTIL: Final = {"timeout": 50, "heartbeat": 4}  # a tick is the shortest time for which so many suffice
_MOST_GREETING_ROUNDS: Final = 2
_CLOCKS: Final = re.compile(r"(time|monotonic|perf_counter)(_ns)?|(utc)?now")
_REQUESTS: Final = ("command", "retry", "read", "transfer", "add", "remove", "demote", "change_voters")
_NO_LEADER: Final = re.compile(
    r"no(t.{0,5}|.?)leader|lost.?leader|leader(ship)?.?(lost|changed|unknown)", re.IGNORECASE
)
_REFUSALS: Final = re.compile("Redirect|Refus|Reject|Unavailable|NotReady|TryAgain")  # in the name of a class
_FIELDS: Final = ("role", "term", "vote", "commit", "applied", "log", "snapshot", "members", "data")
_BUGS: Final = (AssertionError, AttributeError, LookupError, NameError, OSError, TypeError, CheckerError)


def shown_by(server: Callable[[Any], Any] | None) -> Callable[[Any], str]:
    """Return a function whose text changes with the fields that *server* reads of an object."""
    return partial(_text_of, server)


def _text_of(server: Callable[[Any], Any] | None, thing: Any) -> str:
    return repr([getattr(thing, name, None) for name in _FIELDS] if server is None else server(thing))


def is_refusal(error: Exception) -> bool:
    """Check whether *error* tells a client to try elsewhere or later, as `NotLeader` does."""
    name = type(error).__name__
    return not isinstance(error, _BUGS) and bool(_REFUSALS.search(name) or _NO_LEADER.search(f"{name}: {error}"))


def takes_result(reply: Callable[..., Any] | None) -> bool:
    """Check whether the adapter's *reply* takes a command's number and the result of its call, and not an output."""
    with suppress(TypeError, ValueError):
        return [one.default for one in signature(cast(Any, reply)).parameters.values()] == [Parameter.empty] * 2
    return False


def refusal_wrappers(events: Mapping[str, str | None], reply: Callable[..., Any] | None = None) -> dict[str, Wrapper]:
    """Return a wrapper for each request of a client, by the system's name for it. *reply* judges a command's result.

    A refused read is impossible, so its client tries again. Any other request keeps its effects, since it may have
    changed the log before it raised.
    """
    wrappers: dict[str, Wrapper] = dict.fromkeys(_REQUESTS, _run_or_refuse) | {"read": _read_or_refuse}
    if reply:
        wrappers["command"] = wrappers["retry"] = partial(_run_and_confirm, reply)
        wrappers["read"] = _read_and_answer
    return {events.get(event) or event: wrapper for event, wrapper in wrappers.items()}


def _run_and_confirm(reply: Callable[..., Any], node: Node, act: Callable[[], Any]) -> Any:
    def confirm(number: int, result: Any) -> None:
        try:
            has_succeeded = reply(number, result)
        except Exception as error:
            raise AdapterError(
                f"the adapter's reply= raised {describe_error(error)} on {show(result)}; let it handle that case too"
            ) from error
        if has_succeeded:
            node.reply({"command": number})
        else:
            node.mark("the client's call returns a failure")

    return _run_or_refuse(node, partial(watch_result, confirm, act))


def _read_and_answer(node: Node, act: Callable[[], Any]) -> Any:
    def answer(_number: int, result: Any) -> None:
        if isinstance(result, dict) and "read" in result:
            node.reply(result)

    return _read_or_refuse(node, partial(watch_result, answer, act))


def watch_result(on_result: Callable[[int, Any], None], act: Any) -> Any:
    """Run the numbered event *act*, and call on_result(number, result) when its function or its coroutine returns."""

    def end(result: Any) -> Any:
        on_result(act.args[-1], result)
        return result

    async def await_end() -> Any:
        return end(await result)

    result = act()
    return _named_like(result, await_end()) if type(result) is CoroutineType else end(result)


def _named_like(request: Any, wrapped: Any) -> Any:
    wrapped.__name__, wrapped.__qualname__ = request.__name__, request.__qualname__  # traces name the task by them
    return wrapped


def _run_or_refuse(node: Node, act: Callable[[], Any], refused: bool | None = None) -> Any:
    try:
        result = act()
    except Exception as error:
        if is_refusal(error):
            return refused
        _blame_adapter(node, error)
        raise
    return _named_like(result, _await_or_refuse(node, result, refused)) if type(result) is CoroutineType else result


_read_or_refuse: Final = partial(_run_or_refuse, refused=False)


async def _await_or_refuse(node: Node, request: Coroutine[Any, Any, Any], refused: bool | None) -> Any:
    try:
        return await request
    except Exception as error:
        if is_refusal(error):
            return refused
        _blame_adapter(node, error)
        raise


def blocked_request(_program: object) -> str:
    """Return the line at which a thread waits within a client's request while it holds a lock, or an empty string.

    Without a lock, it only awaits the commit, and hinders nobody.
    """
    runtime = RUNNING.node.memory.runtime
    for thread in filter(None, (runtime.owner_of(lock) for lock in getattr(runtime, "claims", ()))):
        if any(frame.f_code is _run_or_refuse.__code__ for frame in frames_from(thread.stack.gr_frame)):
            for frame in checked_frames(thread.stack.gr_frame):
                return f"{PythonLine.of(frame).place} in {frame.f_code.co_name}"
    return ""


def _blame_adapter(node: Node, error: Exception) -> None:
    """Raise AdapterError if *node* runs a program, and *error* has passed through none of its code.

    Without a program, the adapter and the Raft may share a file. An assertion is the user's own check of the Raft.
    """
    if node.memory.process is None or isinstance(error, AssertionError | CheckerError):
        return
    if not any(source_named(module_of_frame(frame)) for frame, _ in traceback.walk_tb(error.__traceback__)):
        raise AdapterError(
            f"the adapter's client call raised {describe_error(error)} at {node.name}, outside the program's code; "
            "correct the call, or catch the error if it is a refusal"
        ) from error


def may_read_clock(system: ObjectSystem) -> bool:
    """Check whether the code of *system* has the name of a clock."""
    return any(map(_CLOCKS.fullmatch, system.runner.control.names))


def tick_wrappers(stepper: Stepper, period_s: float | None) -> dict[str, Wrapper]:
    """Return wrappers that advance the clock before each timer event, or none if the servers do without.

    A simulated clock moves only during a sleep, so a `tick` that compares it with a deadline would never act.
    The length of a tick is measured, unless the user has stated its *period_s*.
    """
    kinds = {stepper.events["timeout"], stepper.events["heartbeat"]} - {TIMER}
    if period_s is not None:
        if len(kinds) != 1:
            raise AdapterError("tick_period_s needs one event that drives all timers; write events={'tick': ...}")
        return dict.fromkeys(kinds, partial(_tick, period_s))
    with suppress(Exception), FORWARD, PREEMPTION.only_if(False):  # validation will show it
        if kinds and (works := _test_of_ticks(stepper)) is not None:
            return dict.fromkeys(kinds, partial(_tick, next(filter(works, TICK_LENGTHS_S))))
    return {}


def _campaigns(cluster: FaultFreeRun, stepper: Stepper) -> bool:
    """Let the first server time out, and check whether that has done more than to send greetings."""
    cluster.take(name := stepper.names[0], "timeout")
    asks = any(stepper.reader.message(packet.message).type in VOTE_TYPES for packet in cluster.run.sent)
    return asks or cluster.view(name).role != FOLLOWER


def _test_of_ticks(stepper: Stepper) -> Callable[[float], bool] | None:
    """Return a test for the length of a tick, if a server reads its clock, and never campaigns or sends a heartbeat."""
    cluster = FaultFreeRun(stepper, stepper.untimed_kinds)
    cluster.settle()
    name, system = stepper.names[0], cast(ObjectSystem, stepper.system)
    first = cluster.server(name).state
    campaigns = _campaigns(cluster, stepper)
    cluster.settle()
    leader = cluster.server(name)
    is_silent = leader.role == LEADER and len(stepper.names) > 1 and not cluster.take(name, "heartbeat")

    def works(length_s: float) -> bool:
        def acts(state: State, event: str, happens: Test) -> bool:
            ticking: Any = _Ticking(system, length_s)
            kind, most = stepper.events[event], _MOST_TICKS_UNTIL[event]
            return any(sequences(ticking, system.actors[0], state, kind, happens, most))

        if is_silent:
            return acts(leader.state, "heartbeat", lambda _, step: bool(step.sends))
        return acts(first, "timeout", stepper.campaigns)

    return works if (is_silent or not campaigns) and system.runner.driver.has_read_clock else None


@frozen
class _Ticking:
    """Takes the steps that *system* would take with `_tick`."""

    system: ObjectSystem
    length_s: float

    def step(self, actor: ActorId, state: State, event: Local) -> Step | Steps | None:
        step = self.system.step(actor, state, TimedEvent(event.kind, shift_s=self.length_s))
        return step or self.system.step(actor, state, TimedEvent("", shift_s=self.length_s))


def _tick(length_s: float, node: Node, act: Callable[[], Any]) -> Any:
    node.advance(length_s)
    result = act()
    return None if result is False else result  # nothing was due, but the time has passed


def begin_after_greetings(stepper: Stepper) -> frozenset[str]:
    """Let runs begin after the greetings that timers send, if no server campaigns before them. Return their types."""
    system = stepper.system
    if not isinstance(system, ObjectSystem) or not stepper.times_out_by_timer or system.opening:
        return frozenset()
    with suppress(Exception), OUTPUT.discarded(), FORWARD, PREEMPTION.only_if(False):  # validation will show it
        if not stepper.facts.timers_to_campaign and not _campaigns_after_start(stepper):
            with without_snapshots(stepper):
                system.opening, types = _greetings(stepper)
            return types
    return frozenset()


def _campaigns_after_start(stepper: Stepper) -> bool:
    with live_leader(stepper, (), stepper.untimed_kinds, may_be_live=stepper.counts_timers_live) as (cluster, live):
        cluster.settle()
        return _campaigns(cluster, live)


def _greetings(stepper: Stepper) -> tuple[dict[ActorId, list[Event]], frozenset[str]]:
    """Return the events of each server until it can campaign, and the types of their messages."""
    system, timer = stepper.system, stepper.events["timeout"]
    run = Run.on(UncheckedNodes(system), RunRules(system))

    def ticks_until(server: int, happens: StepperTest) -> int:
        history = events_by_actor(run)[system.actors[server]]
        with live_leader(stepper, (), may_be_live=stepper.counts_timers_live) as (cluster, live):
            actor, state = system.actors[server], cluster.server(stepper.names[server]).state
            for event in history:
                state = cast(Step, UncheckedNodes(live.system).step(0, actor, state, event, "")).state
            found = sequences(live.system, actor, state, timer, partial(happens, live), MOST_TICKS)
            return next((count for count, _, _ in found), 0)

    for server in [*range(len(system.actors))] * _MOST_GREETING_ROUNDS:
        if not ticks_until(server, Stepper.campaigns):
            for _ in range(ticks_until(server, lambda _live, _, step: bool(step.sends))):
                run.fire_event(server, Local(timer))
            run.settle(MOST_MESSAGES)
    types = frozenset(stepper.reader.message(packet.message).type for packet in (*run.arrived, *run.flight))
    return (events_by_actor(run), types) if ticks_until(0, Stepper.campaigns) else ({}, frozenset())
