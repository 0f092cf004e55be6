"""A client of PySyncObj 0.3.17 loses a value, although its `put` was confirmed.

The run has 40 events, too many for one search. So three searches follow each other. Each has few events, and begins
where the one before has reached its goal.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from attrs import frozen
from pysyncobj import replicated

from checker import Action, Bounds, Call, Event, EventFilter, Execution, Local, Return, check, linearizable, replay
from examples.pysyncobj.store import EVENTS, SMALL_BATCH, Store, cluster

NAMES = ("s1", "s2", "s3")


class ConfirmingStore(Store):
    """Tells the client the whole list after its `put`."""

    @replicated
    def put(self, value: str) -> list[str]:
        """Append *value* to the list of every server."""
        self.values.append(value)
        return list(self.values)

    def command(self, number: int) -> bool:
        if not self._isLeader():
            return False
        self.put(f"v{number}", callback=partial(self.confirm, number))
        self.doTick()
        return True

    def confirm(self, number: int, values: list[str], error: int) -> None:
        if not error:
            self.link.node.reply({"number": number, "values": values})


class ValueList:
    """The single list that clients should see."""

    def __init__(self) -> None:
        self.values: list[str] = []

    def put(self, value: str) -> list[str]:
        self.values.append(value)
        return self.values


def history(_server: str, event: Event, replies: tuple[Any, ...]) -> Iterator[Call | Return]:
    """Yield what the clients see of one step."""
    match event:
        case Local("command", number):
            yield Call("client", ("put", f"v{number}"), number)
    for reply in replies:
        yield Return("client", reply["values"], reply["number"])


one_list = linearizable(history, specification=ValueList)

servers = cluster(
    NAMES,
    {**EVENTS, "command": ConfirmingStore.command},
    program=ConfirmingStore,
    appendEntriesBatchSizeBytes=SMALL_BATCH,
)


@frozen
class Stage:
    """A search for a state that *goal* accepts, or for a violation.

    *events* may happen at the servers beside each, and no message arrives on the links *cut*.
    """

    goal: Callable[[Mapping[str, Any]], bool]
    events: Mapping[str, int]
    at: Sequence[str]
    cut: Sequence[tuple[str, str]]


def s3_leads(servers: Mapping[str, Any]) -> bool:
    """`s1` was the leader and has the first value alone. Now `s3` leads term 2, and has an entry of its own."""
    first, second, third = (servers[name].log for name in NAMES)
    return (len(first), len(second), third[-1][2]) == (3, 1, 2) and not servers["s1"]._isLeader()


def s2_has_lost_an_entry(servers: Mapping[str, Any]) -> bool:
    """`s1` leads term 3 and has confirmed the first value. `s2` has lost the entry of term 3 that it acknowledged."""
    return bool(servers["s1"].values) and servers["s2"].log[-1][2] < 2


def never(_servers: Mapping[str, Any]) -> bool:
    """Search for a violation only."""
    return False


STAGES = (
    Stage(s3_leads, {"timeout": 3, "command": 1}, at=("s1", "s3"), cut=[("s1", "s3")]),
    Stage(s2_has_lost_an_entry, {"timeout": 1, "heartbeat": 3}, at=["s1"], cut=[("s3", "s1"), ("s3", "s2")]),
    Stage(
        never, {"timeout": 1, "heartbeat": 1, "command": 1}, at=["s3"], cut=[("s1", "s2"), ("s2", "s1"), ("s3", "s1")]
    ),
)


def find_lost_put() -> Execution:
    """Return a run in which a confirmed value is lost."""
    schedule: tuple[Action, ...] = ()
    run = replay(servers, schedule, network="fifo", properties=[one_list])
    for stage in STAGES:
        report = check(
            servers,
            properties=[one_list],
            goal=stage.goal,
            initial=run.states[-1],
            bounds=Bounds(stage.events),
            network="fifo",
            blocked=stage.cut,
            allow=EventFilter(local=[(kind, server) for kind in stage.events for server in stage.at]),
        )
        found = report.reached or report.violations[0]
        schedule += found.schedule
        run = replay(servers, schedule, network="fifo", properties=[one_list])
    return run
