"""Connects the standard streams of a program to the network. Each line is a JSON message."""

from __future__ import annotations

import json
import queue
import zlib
from collections.abc import Collection, Mapping
from typing import Any, Final, NamedTuple, NoReturn

from attrs import frozen

from checker.model.describing.description import shorten
from checker.objects.ground.redirects import RUNNING
from checker.objects.world.node import Node, ProgramLaunch
from checker.workloads.maelstrom.preemption import line_chooser

INIT, TOPOLOGY = "init", "topology"
SETUP_MSG_ID: Final = 1  # Maelstrom opens a new client for each of these requests
SETUP_TIMEOUT: Final = "setup_timeout"
KEY_DOES_NOT_EXIST, PRECONDITION_FAILED = 20, 22
DEFINITE_ERRORS: Final = (1, 10, 11, 12, 14, 20, 21, 22, 30)  # after any other code, the operation may take effect
MOST_NODES: Final = 100
NODE_OFFSET_S: Final = 1e-6  # between the clocks of two nodes
DISJOINT_STEP_S: Final = MOST_NODES * NODE_OFFSET_S  # clocks that move by this never show the same time
LAGGING_SERVICES: Final = ("seq-kv", "lww-kv")
MOST_QUOTED: Final = 200  # characters
MOST_LOGGED: Final = 5  # lines


class MaelstromProtocolError(Exception):
    """A node has exited, or has printed a line that Maelstrom rejects."""


class RpcSchema(NamedTuple):
    """The keys for the `arguments` of a request, and the key and the type of the `result` in its reply."""

    arguments: tuple[str, ...] = ()
    result: str | None = None
    result_type: type | None = None


def check_reply(kind: str, body: Mapping[str, Any], schema: RpcSchema | None) -> None:
    """Raise ValueError unless *body* acknowledges the request *kind*, and has exactly the keys of its *schema*.

    Maelstrom has no schema for `init_ok`. It has none for errors either, so callers handle those first.
    """
    if body.get("type") != f"{kind}_ok":
        raise ValueError(f"the reply to {kind} must have the type {kind}_ok")
    if schema is None:
        return
    _, key, result_type = schema
    if key and key not in body:
        raise ValueError(f"{kind}_ok lacks the key {key}")
    if extra := [name for name in body if name not in ("type", "msg_id", "in_reply_to", key)]:
        raise ValueError(f"Maelstrom allows no key {extra[0]} in {kind}_ok")
    if type(body.get("msg_id", 0)) is not int:
        raise ValueError(f"the msg_id of {kind}_ok must be an integer, or absent")
    if key and result_type not in (None, type(body[key])) and (result_type, body[key]) != (list, None):
        raise ValueError(f"{key} must be {'a list' if result_type is list else 'an integer'}")


def integer_in(body: Mapping[str, Any], key: str) -> int | None:
    """Return the value of *key* if it is an integer. Unlike Python, Maelstrom takes neither 1.0 nor true for 1."""
    return body[key] if type(body.get(key)) is int else None


@frozen(repr=False)
class JsonMessage:
    """A message with the JSON `text` of its body. A node that forwards one may keep its `src`."""

    src: str
    text: str
    sent_ms: int = 0  # only in a request to one of the `LAGGING_SERVICES`
    is_stale: bool = False  # it is their reply, and the latest contents would give another

    @property
    def body(self) -> dict[str, Any]:
        """A new copy of the body."""
        body: dict[str, Any] = json.loads(self.text)
        return body

    def line_for(self, dest: str) -> str:
        """Return the line that *dest* reads. Its `id` is a digest, because no actor counts all messages."""
        fields = f'"src":"{self.src}","dest":"{dest}","body":{self.text}'
        return f'{{"id":{zlib.crc32(fields.encode())},{fields}}}\n'

    def __repr__(self) -> str:
        body = self.body
        text = " ".join([str(body.pop("type", "message")), *(f"{key}={compact(value)}" for key, value in body.items())])
        return f"{text} (stale)" if self.is_stale else text


compact: Final = json.JSONEncoder(separators=(",", ":")).encode


def start_node(
    command: tuple[str, ...], output: NodeOutput, resolution_s: float, is_lossy: bool, name: str, node: Node
) -> Any:
    """Start the program *command* as the node *name*, and return its namespace.

    If the network *is_lossy*, a thread or task may end with the timeout of an RPC.
    """
    node.injected_errors = (TimeoutError, queue.Empty) if is_lossy else ()
    # Real processes share neither their random numbers nor the microsecond of their start.
    node.memory.stream, node.line_chooser = (0, 0), line_chooser
    # Maelstrom sends `init` while Python still starts. Here it comes after the seed, but before any time passes.
    node.expects_input = True
    node.resolution_s = resolution_s
    _pass_time(node, output.actors.index(name) * NODE_OFFSET_S)
    launch = ProgramLaunch(
        command, {}, output, _report_exit, node.folder, copies_libraries=True, control="--control {}"
    )
    return node.launch(launch)


def receive(_program: object, _sender: str, line: str) -> None:
    """Give *line* to the running node. For `SETUP_TIMEOUT`, output the likely reason instead."""
    if line == SETUP_TIMEOUT:
        RUNNING.node.reply(_explain_silence(RUNNING.node.memory.process))
    else:
        RUNNING.node.write_stdin(line)


def _explain_silence(process: Any) -> str:
    stdin, stdout, stderr = process.pipes
    if unflushed := process.streams[1].buffer.data:
        reason = f"`{_last_line(unflushed)}` is still in the buffer of stdout; write print(..., flush=True)"
    elif stdout.tail.data and not stdout.tail.data.endswith(b"\n"):
        reason = f"it printed `{_last_line(stdout.tail.data)}` without a newline"
    elif stdin.data or process.streams[0].buffer.data:
        reason = "it has not read the request; read stdin line by line, since it never ends"
    elif stdout.tail.data:
        reason = f"it read the request, and its last message was `{_last_line(stdout.tail.data)}`"
    else:
        reason = "it read the request, and flushed nothing to stdout"
    return reason + (f"; its last log line is `{_last_line(stderr.tail.data)}`" if stderr.tail.data.strip() else "")


def _last_line(output: bytes) -> str:
    return shorten(output.decode(errors="replace").strip().rpartition("\n")[2], MOST_QUOTED)


def receive_later(program: object, sender: str, line: str) -> None:
    """Do `receive` after a fraction of a millisecond, at a time that no other node's clock ever shows."""
    _pass_time(RUNNING.node, DISJOINT_STEP_S)
    receive(program, sender, line)


def _pass_time(node: Node, seconds: float) -> None:
    node.now, node.memory.jumped_s = round(node.now + seconds, 6), round(node.memory.jumped_s + seconds, 6)


def request_setup(client: str, kind: str, fields: Mapping[str, Any], _program: object) -> None:
    """Give the request `init` or `topology` to the running node."""
    node = RUNNING.node
    own = {"node_id": node.name} if kind == INIT else {}
    body = {"type": kind, **own, **fields, "msg_id": SETUP_MSG_ID}
    node.write_stdin(JsonMessage(client, compact(body)).line_for(node.name))


def setup_output(kind: str, node: object) -> str:
    """Return the output of the step in which *node* acknowledges the request *kind*."""
    return f"{kind}_ok from {node}"


@frozen
class NodeOutput:
    """Sends the lines that a node prints to the *actors*, and checks its replies to the *setup_clients*."""

    IS_DATA = True  # a snapshot compares it by its fields

    actors: tuple[str, ...]
    setup_clients: Mapping[str, str]  # the request that each sends

    def __call__(self, line: str) -> None:
        node = RUNNING.node
        try:
            src, dest, body = _parse(line, (*self.actors, *self.setup_clients))
            if (kind := self.setup_clients.get(dest)) is None:
                sent_ms = round(1000 * node.memory.jumped_s) if dest in LAGGING_SERVICES else 0
                node.send(dest, f"{src} {sent_ms} {compact(body)}")
            elif integer_in(body, "in_reply_to") == SETUP_MSG_ID:
                check_reply(kind, body, None if kind == INIT else RpcSchema())
                node.reply(setup_output(kind, node.name))
            elif body.get("type") == f"{kind}_ok":
                raise ValueError(f"the reply to {kind} must have the msg_id of its request as in_reply_to")
        except ValueError as error:
            raise MaelstromProtocolError(f"{error}, but {node.name} printed `{shorten(line, MOST_QUOTED)}`") from None


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(name)


_decode: Final = json.JSONDecoder(parse_constant=_refuse_constant).decode


def _parse(line: str, actors: Collection[str]) -> tuple[str, str, dict[str, Any]]:
    try:
        message = _decode(line)
    except ValueError:
        raise ValueError("stdout takes only JSON (logs go to stderr)") from None
    if not isinstance(message, dict) or message.keys() - {"id"} != {"src", "dest", "body"}:
        raise ValueError("a message has exactly the keys src, dest and body")
    if type(message.get("id", 0)) is not int:
        raise ValueError("the id of a message must be an integer, or absent")
    if not isinstance(message["body"], dict | None):
        raise ValueError("a body is a JSON object")
    for end in ("src", "dest"):
        if message[end] not in actors:
            raise ValueError(f"{end} must be a node, client or service")
    return message["src"], message["dest"], message["body"] or {}


def _report_exit(code: object, stderr: str) -> NoReturn:
    quote = f" after logging `{' | '.join(stderr.strip().splitlines()[-MOST_LOGGED:])}`" if stderr.strip() else ""
    raise MaelstromProtocolError(f"a node must keep running, but {RUNNING.node.name} exited with code {code}{quote}")
