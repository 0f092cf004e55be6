"""Maelstrom's workloads: the bodies of their requests and replies, and their verdicts."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from random import Random
from typing import Any, Final

from attrs import frozen

from checker.errors import UsageError
from checker.model.describing.description import shorten
from checker.model.system import Step
from checker.workloads.clients import (
    FAILED,
    OK,
    UNKNOWN,
    WAITING,
    ClientReply,
    ClientState,
    OperationRequest,
    WorkloadClient,
)
from checker.workloads.maelstrom.protocol import (
    DEFINITE_ERRORS,
    KEY_DOES_NOT_EXIST,
    MOST_QUOTED,
    JsonMessage,
    MaelstromProtocolError,
    RpcSchema,
    check_reply,
    compact,
    integer_in,
)
from checker.workloads.operations import NEW, OLD, Operation, operation_text
from checker.workloads.workloads import GrowingSet, KeyValue, UniqueIds, Workload

KEYS, SMALL_VALUES = range(5), range(3)  # of `lin-kv`


def _exact(value: Any) -> int | str | None:
    """Return a hashable form of a JSON value, in which 1, "1" and true differ."""
    return value if value is None or type(value) is int else json.dumps(value, sort_keys=True)


class MaelstromWorkload(Workload):
    """A workload with the schema of each operation in `rpcs`. If it `converges`, a test ends with final reads."""

    rpcs: Mapping[str, RpcSchema]
    is_unordered = False  # the verdict on a call depends only on the calls with the same result

    def draw_templates(self, random: Random, *, repeats_values: bool) -> Sequence[Operation]:
        """Return the templates of one run."""
        return self.templates

    def request_body(self, operation: Operation) -> dict[str, Any]:
        """Return the body of the request for *operation*."""
        return {"type": operation[0], **dict(zip(self.rpcs[operation[0]].arguments, operation[1:], strict=True))}

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the JSON value *result* as the history keeps it."""
        return _exact(result)

    def outcome_of(self, operation: Operation, body: Mapping[str, Any]) -> tuple[str, Any]:
        """Return the outcome of a reply, with its result or reason. Raise ValueError if its *body* is malformed."""
        if body.get("type") == "error":
            reason = f"error {body.get('code')} {shorten(str(body.get('text', '')), MOST_QUOTED)}".rstrip()
            return FAILED if integer_in(body, "code") in DEFINITE_ERRORS else UNKNOWN, reason
        schema = self.rpcs[operation[0]]
        check_reply(operation[0], body, schema)
        return OK, None if schema.result is None else body[schema.result]


class EchoWorkload(MaelstromWorkload):
    """`echo N` returns the text of its request."""

    name = "echo"
    is_unordered = True

    def __init__(self) -> None:
        super().__init__([f"echo {NEW}"])
        self.rpcs = {"echo": RpcSchema(("echo",), "echo")}

    def request_body(self, operation: Operation) -> dict[str, Any]:
        """Put the number in a text."""
        return {"type": "echo", "echo": f"Please echo {operation[1]}"}

    def problem_with(self, calls: Sequence[Any], last: Operation) -> str | None:
        """Return a sentence if the reply has another text."""
        sent = _exact(self.request_body(last)["echo"])
        differs = any(call.operation == last and call.returned is not None and call.answer != sent for call in calls)
        return f"it has sent {sent}" if differs else None


class IdWorkload(MaelstromWorkload, UniqueIds):
    """`generate` returns a JSON value that no other call returns."""

    is_unordered = True

    def __init__(self) -> None:
        UniqueIds.__init__(self)
        self.rpcs = {"generate": RpcSchema((), "id")}


class SetWorkload(MaelstromWorkload, GrowingSet):
    """A `GrowingSet` whose operation *add* has the key *argument*, and whose reads have the key *result*."""

    def __init__(self, add: str, argument: str, result: str) -> None:
        Workload.__init__(self, [f"{add} {NEW}", "read"])
        self.rpcs = {add: RpcSchema((argument,)), "read": RpcSchema((), result, list)}
        self.without_result = (add,)

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the elements in order."""
        return tuple(sorted({*map(_exact, result or ())}, key=lambda element: (len(str(element)), str(element))))


class CounterWorkload(MaelstromWorkload):
    """An eventually consistent counter, to which clients add *deltas*. Only the final reads are judged."""

    name = "counter"
    without_result = ("add",)
    converges = True

    def __init__(self, deltas: range) -> None:
        super().__init__([*(f"add {delta}" for delta in deltas), "read"])
        self.rpcs = {"add": RpcSchema(("delta",)), "read": RpcSchema((), "value", int)}

    def check_operation(self, operation: Operation) -> None:
        """Raise UsageError also for a delta that is no number."""
        super().check_operation(operation)
        if not all(type(delta) is int for delta in operation[1:]):
            raise UsageError(f"`{operation_text(operation)}` needs a whole number as its delta")

    def problem_with(self, calls: Sequence[Any], last: Operation) -> str | None:
        """Accept any read before the final ones."""
        return None

    def disagreement(self, calls: Sequence[Any], results: Mapping[str, Any]) -> str | None:
        """Return a sentence unless each result is the sum of all acknowledged adds, and of any indefinite ones."""
        adds = [call for call in calls if call.operation[0] == "add"]
        acknowledged = sum(call.operation[1] for call in adds if call.returned is not None)
        sums = {acknowledged}
        for call in adds:
            if call.returned is None:
                sums |= {total + call.operation[1] for total in sums}
        for node, value in results.items():
            if value not in sums:
                rest = ", and no choice of the indefinite ones explains the difference" if len(sums) > 1 else ""
                return f"{node} reads {value}, but the acknowledged adds sum to {acknowledged}{rest}"
        return None


class RegisterWorkload(MaelstromWorkload, KeyValue):
    """A `KeyValue` with `read KEY`, `write KEY VALUE` and `cas KEY FROM TO`. A refused `cas` is a definite error."""

    _GET, _PUT = "read", "write"
    reads = ("read",)
    without_result = ("write",)

    def __init__(self) -> None:
        calls = [("read", ""), ("write", NEW), ("cas", f"{OLD} {NEW}")]
        calls += [("write", str(value)) for value in SMALL_VALUES]
        calls += [("cas", f"{old} {new}") for old in SMALL_VALUES for new in SMALL_VALUES]
        Workload.__init__(self, [f"{name} {key} {rest}" for name, rest in calls for key in KEYS])
        self.rpcs = {
            "read": RpcSchema(("key",), "value"),
            "write": RpcSchema(("key", "value")),
            "cas": RpcSchema(("key", "from", "to")),
        }

    def _leaving_out(self, names: Collection[str]) -> KeyValue:
        """In Maelstrom, a `cas` never creates a key."""
        return super()._leaving_out({*names, "cas-none"})

    def draw_templates(self, random: Random, *, repeats_values: bool) -> Sequence[Operation]:
        """Use one key or two. Unique values expose more stale reads, but some bugs need a 0 or an equal value."""
        keys = random.sample(KEYS, random.randint(1, 2))
        return [
            template
            for template in self.templates
            if template[1] in keys and (template[0] == "read" or (NEW not in template) == repeats_values)
        ]

    def outcome_of(self, operation: Operation, body: Mapping[str, Any]) -> tuple[str, Any]:
        """Take `key-does-not-exist` as the result of a read, which can be stale like any other."""
        is_absent = (operation[0], body.get("type"), integer_in(body, "code")) == ("read", "error", KEY_DOES_NOT_EXIST)
        return (OK, None) if is_absent else super().outcome_of(operation, body)

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the value of a read, and True for `cas_ok`."""
        return True if operation[0] == "cas" else _exact(result)


WORKLOADS: Final[Mapping[str, Callable[[], MaelstromWorkload]]] = {
    "echo": EchoWorkload,
    "unique-ids": IdWorkload,
    "broadcast": partial(SetWorkload, "broadcast", "message", "messages"),
    "g-set": partial(SetWorkload, "add", "element", "value"),
    "g-counter": partial(CounterWorkload, range(5)),
    "pn-counter": partial(CounterWorkload, range(-5, 5)),
    "lin-kv": RegisterWorkload,
}


@frozen
class MaelstromClient(WorkloadClient):
    """A client that speaks JSON. As in Maelstrom, each one counts its `msg_id`s from 1."""

    workload: MaelstromWorkload

    def new_value(self, state: ClientState) -> int:
        """Count from 0, which some nodes mistake for a missing value."""
        return super().new_value(state) - 1

    def message_for(self, request: OperationRequest) -> JsonMessage:
        """Return *request* as a node gets it."""
        msg_id = (request.id - self.first_id) // self.stride + 1
        return JsonMessage(self.name, compact({**self.workload.request_body(request.operation), "msg_id": msg_id}))

    def reply_in(self, message: JsonMessage) -> ClientReply:
        """Return *message* as a reply. Without `in_reply_to`, it belongs to no request."""
        msg_id = integer_in(message.body, "in_reply_to")
        return JsonReply(0 if msg_id is None else self.first_id + self.stride * (msg_id - 1), UNKNOWN, message)

    def receive(self, state: ClientState, reply: ClientReply) -> Step:
        """End the latest call, if *reply* belongs to it. Raise MaelstromProtocolError if that is malformed."""
        request, message = state.request, reply.value
        # A late reply is ignored, as Maelstrom does in `lin-kv` and `unique-ids`. In `echo`, `g-set` and the counters,
        # and for the operation `broadcast`, Maelstrom replaces a client that has timed out. A reply to the old client
        # then makes it stop reading that node's output, which is not simulated.
        if request is None or request.id != reply.id or state.outcome != WAITING:
            return Step(state)
        try:
            outcome, value = self.workload.outcome_of(request.operation, message.body)
        except ValueError as error:
            quote = shorten(message.text, MOST_QUOTED)
            raise MaelstromProtocolError(f"{message.src} sent the malformed reply `{quote}` ({error})") from None
        return super().receive(state, ClientReply(reply.id, outcome, value))

    def time_out(self, state: ClientState) -> Step | None:
        """Give up the open call, if there is one."""
        if state.request is None or state.outcome != WAITING:
            return None
        return super().receive(state, ClientReply(state.request.id, UNKNOWN, "timeout"))


@frozen(repr=False)
class JsonReply(ClientReply):
    """A reply whose `value` is a `JsonMessage`. Only the client knows its outcome, which depends on the request."""

    def __str__(self) -> str:
        return f"reply {self.value} id={self.id}"

    def __repr__(self) -> str:
        return "a reply"


def _grid(node: int, count: int) -> list[int]:
    side = math.ceil(math.sqrt(count))
    return [node + side, node - side, *(other for other in (node + 1, node - 1) if other // side == node // side)]


def _tree(branches: int, node: int, _count: int) -> list[int]:
    return [(node - 1) // branches, *range(node * branches + 1, (node + 1) * branches + 1)]


TOPOLOGIES: Final[Mapping[str, Callable[[int, int], list[int]]]] = {
    "grid": _grid,
    "line": lambda node, _count: [node - 1, node + 1],
    "total": lambda node, count: [other for other in range(count) if other != node],
    "tree": partial(_tree, 2),
    **{f"tree{branches}": partial(_tree, branches) for branches in (2, 3, 4)},
}


def neighbours_in(topology: str, nodes: Sequence[str]) -> dict[str, list[str]]:
    """Return the neighbours of each of *nodes*. As in Maelstrom, a line of one node has no entry for it."""
    if topology == "line" and len(nodes) == 1:
        return {}
    return {
        name: [nodes[other] for other in TOPOLOGIES[topology](index, len(nodes)) if 0 <= other < len(nodes)]
        for index, name in enumerate(nodes)
    }
