"""Connects the standard streams of a program to the network. Each line is a JSON message."""

from __future__ import annotations

import json
import zlib
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final, NoReturn

from attrs import frozen

from checker.maelstrom.preemption import line_chooser
from checker.model.description import shorten
from checker.objects.ground.redirects import RUNNING
from checker.objects.world.node import Node

SETUP_CLIENT: Final = "c0"
INIT, TOPOLOGY = SETUP_REQUESTS = "init", "topology"  # their `msg_id`s are 1 and 2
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


def start_node(command: Sequence[str], actors: Sequence[str], resolution_s: float, name: str, node: Node) -> Any:
    """Start the program *command* as the node *name*, and return its namespace."""
    # Real processes share neither their random numbers nor the microsecond of their start.
    node.memory.stream, node.survives_errors, node.line_chooser = (0, 0), True, line_chooser
    # Maelstrom sends `init` while Python still starts. Here it comes after the seed, but before any time passes.
    node.expects_input = True
    node.resolution_s = resolution_s
    _pass_time(node, actors.index(name) * NODE_OFFSET_S)
    return node.run_program(list(command), on_stdout=_Output(tuple(actors)), on_exit=_report_exit)


def receive(_program: object, _sender: str, line: str) -> None:
    """Give *line* to the running node. For `SETUP_TIMEOUT`, output the likely reason instead."""
    if line == SETUP_TIMEOUT:
        RUNNING.node.reply(_explain_silence(RUNNING.node.memory.process))
    else:
        RUNNING.node.write_stdin(line)


def _explain_silence(process: Any) -> str:
    stdin, stdout, stderr = process.pipes
    if unflushed := process.streams[1].buffer.unflushed:
        reason = f"`{_last_line(unflushed)}` is still in the buffer of stdout; write print(..., flush=True)"
    elif stdout.tail.data and not stdout.tail.data.endswith(b"\n"):
        reason = f"it printed `{_last_line(stdout.tail.data)}` without a newline"
    elif stdin.data:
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


def request_setup(kind: str, fields: Mapping[str, Any], _program: object) -> None:
    """Give the request `init` or `topology` to the running node."""
    node = RUNNING.node
    own = {"node_id": node.name} if kind == INIT else {}
    body = {"type": kind, **own, **fields, "msg_id": SETUP_REQUESTS.index(kind) + 1}
    node.write_stdin(JsonMessage(SETUP_CLIENT, compact(body)).line_for(node.name))


def setup_output(kind: str, node: object) -> str:
    """Return the output of the step in which *node* acknowledges the request *kind*."""
    return f"{kind}_ok from {node}"


@frozen
class _Output:
    """Sends the lines that a node prints to the *actors*."""

    IS_DATA = True  # a snapshot compares it by its fields

    actors: tuple[str, ...]

    def __call__(self, line: str) -> None:
        node = RUNNING.node
        try:
            src, dest, body = _parse(line, self.actors)
            if dest != SETUP_CLIENT:
                sent_ms = round(1000 * node.memory.jumped_s) if dest in LAGGING_SERVICES else 0
                node.send(dest, f"{src} {sent_ms} {compact(body)}")
            elif (kind := _acknowledged(body)) is not None:
                node.reply(setup_output(kind, node.name))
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
    if not isinstance(message["body"], dict | None):
        raise ValueError("a body is a JSON object")
    for end in ("src", "dest"):
        if message[end] != SETUP_CLIENT and message[end] not in actors:
            raise ValueError(f"{end} must be a node, client or service")
    return message["src"], message["dest"], message["body"] or {}


def _acknowledged(body: Mapping[str, Any]) -> str | None:
    for number, kind in enumerate(SETUP_REQUESTS, 1):
        if body.get("in_reply_to") == number:
            if body.get("type") != f"{kind}_ok":
                raise ValueError(f"the reply to {kind} must have the type {kind}_ok")
            return kind
        if body.get("type") == f"{kind}_ok":
            raise ValueError(f"the reply to {kind} must have the msg_id of its request as in_reply_to")
    return None


def _report_exit(code: object, stderr: str) -> NoReturn:
    quote = f" after logging `{' | '.join(stderr.strip().splitlines()[-MOST_LOGGED:])}`" if stderr.strip() else ""
    raise MaelstromProtocolError(f"a node must keep running, but {RUNNING.node.name} exited with code {code}{quote}")
