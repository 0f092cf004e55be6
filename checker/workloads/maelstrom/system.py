"""A Maelstrom test as a `Service`. Its actors are the nodes, then the clients, and then Maelstrom's services."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import cached_property, partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

from attrs import evolve

from checker.errors import UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.describing.description import Description
from checker.model.network import DROPS
from checker.model.preemption import PREEMPTIONS
from checker.model.properties import StepRule
from checker.model.system import ActorId, Bounds, Deliver, Event, EventKind, Local, Message, Send, State, Step
from checker.objects.memory.messages import unpack
from checker.objects.system import ObjectSystem
from checker.workloads.clients import OK, CallOutcome, OperationRequest
from checker.workloads.maelstrom import protocol
from checker.workloads.maelstrom.history import IndexedKeeper
from checker.workloads.maelstrom.preemption import PREEMPTED_MS
from checker.workloads.maelstrom.protocol import INIT, MOST_NODES, SETUP_TIMEOUT, TOPOLOGY, JsonMessage
from checker.workloads.maelstrom.services import CATCH_UP_MS, CATCH_UP_REPLIES, SERVICES, StoreState, serve
from checker.workloads.maelstrom.workloads import (
    TOPOLOGIES,
    WORKLOADS,
    MaelstromClient,
    MaelstromWorkload,
    neighbours_in,
)
from checker.workloads.service import Service

CLIENT_TIMEOUT: Final = "client_timeout"
LATENCY_DISTRIBUTIONS: Final = ("constant", "uniform", "exponential")
MOST_CLIENTS: Final = 1_000
_OF_MACHINERY: Final = ("_scheduler", "_drain_waiters", "_work_queue")  # attributes of loops, streams and pools
_THREAD_NAMES: Final = frozenset(
    {"threading", "_thread", "Pool", "ThreadPool", "ThreadPoolExecutor", "to_thread", "run_in_executor"}
)
_LANGUAGES: Final = {
    "Ruby": (".rb", "ruby"),
    "JavaScript": (".js", ".mjs", ".ts", "node", "deno", "bun"),
    "Go": (".go",),
    "Rust": (".rs",),
    "Java": (".java", ".jar", "java"),
    "Clojure": (".clj", "bb"),
    "shell": (".sh", "sh", "bash", "zsh"),
    "Perl": (".pl", "perl"),
}


class MaelstromTest(Service):
    """A system that tests the Maelstrom node *program*, written in Python, with the clients of *workload*.

    *args* are the program's arguments. The other arguments are Maelstrom's flags.

    *nodes* names the nodes; without it, there are *node_count* of them, from n0. *availability* is the fraction of
    the requests of all runs that must succeed. *hash_seed* and *unbuffered* are the PYTHONHASHSEED and the
    PYTHONUNBUFFERED of the nodes. *control* names large libraries whose global variables belong to each node.
    *without* is that of a `Service`.
    """

    GUIDE = "checker.workloads.maelstrom.guide:MaelstromGuide"
    _start_of = "{} did not start: before init, its program"  # for errors
    workload: MaelstromWorkload
    clients: dict[ActorId, Any]  # Any: a `MaelstromClient`

    def __init__(
        self,
        program: str | Path,
        workload: str,
        *,
        args: Sequence[str] = (),
        node_count: int = 5,
        concurrency: int | None = None,
        rate: float = 5,
        time_limit_s: float = 60,
        latency_ms: int = 0,
        latency_dist: str = "constant",
        partitions: bool = False,
        nemesis_interval_s: float = 10,
        topology: str = "grid",
        total_availability: bool = False,
        hash_seed: int | None = None,
        nodes: Sequence[str] | None = None,
        availability: float = 0,
        unbuffered: bool = False,
        control: Sequence[str] = (),
        without: Iterable[str] = (),
    ) -> None:
        _expect_choice("workload", workload, WORKLOADS)
        _expect_choice("topology", topology, TOPOLOGIES)
        _expect_choice("latency distribution", latency_dist, LATENCY_DISTRIBUTIONS)
        node_count = node_count if nodes is None else len(nodes)
        if concurrency is None:
            concurrency = 2 * node_count if workload == "lin-kv" else node_count
        _expect_positive("node count", node_count, MOST_NODES)
        _expect_positive("concurrency", concurrency, MOST_CLIENTS)
        _expect_positive("time limit", time_limit_s)
        _expect_positive("nemesis interval", nemesis_interval_s)
        _expect_positive("rate", rate or 1)
        _expect_positive("availability", availability or 1, 1)  # like the rate, it may be 0
        nodes = nodes or [f"n{number}" for number in range(node_count)]
        _expect_names(nodes)
        env = _variables_of(Path(program), hash_seed, is_unbuffered=unbuffered)
        self.rate, self.time_limit_ms = rate, math.ceil(1000 * time_limit_s)
        self.latency_ms, self.latency_dist = latency_ms, latency_dist
        self.has_partitions, self.nemesis_interval_ms = partitions and node_count > 1, 1000 * nemesis_interval_s
        self.longest_partition_ms = min(round(2 * self.nemesis_interval_ms), self.time_limit_ms)
        self.client_timeout_ms = max(1_000, 10 * latency_ms) if workload == "lin-kv" else 5_000
        self.demands_availability = total_availability or availability == 1 or workload == "echo"
        self.least_availability = availability
        # Calls never share a clock reading. Ids are often made of milliseconds, so there they may share that much.
        self.call_ms = 0 if workload == "unique-ids" else 1
        self.most_calls = math.ceil(rate * time_limit_s)
        actors = (*nodes, *(f"c{number + 1}" for number in range(concurrency)), *SERVICES)
        self.setup_requests: dict[str, dict[str, Any]] = {INIT: {"node_ids": nodes}}
        if workload == "broadcast":
            self.setup_requests[TOPOLOGY] = {"topology": neighbours_in(topology, nodes)}
        system = self._node_system((*env, str(Path(program).resolve()), *args), nodes, actors, concurrency, control)
        super().__init__(
            system, WORKLOADS[workload](), clients=concurrency, faults_at=(), recovery_time_s=10, without=without
        )
        if not rate:  # a test without requests can pass although none has succeeded
            self.success_mark = None
        self.clients = {
            name: MaelstromClient(client.name, client.first_id, client.stride, self.workload)
            for name, client in self.clients.items()
        }
        self._outsiders |= dict.fromkeys(SERVICES, StoreState())
        self.actors, self._client_names = actors, tuple(self._outsiders)
        if self.keeper is not None and self.workload.is_unordered:
            self.properties = (IndexedKeeper(self.keeper).as_monitor(),)
        if self.demands_availability:
            self.properties += (StepRule("availability", _failed_call),)

    def _node_system(
        self,
        command: tuple[str, ...],
        nodes: Sequence[str],
        actors: tuple[str, ...],
        concurrency: int,
        control: Sequence[str],
    ) -> ObjectSystem:
        """Return the *nodes* alone, each running *command*."""
        senders = {INIT: "c0", TOPOLOGY: f"c{concurrency + 1}"}  # the workload has the numbers in between
        output = protocol.NodeOutput(actors, {senders[kind]: kind for kind in self.setup_requests})
        resolution_s = protocol.NODE_OFFSET_S if self.call_ms else protocol.DISJOINT_STEP_S
        system = ObjectSystem(
            nodes,
            partial(protocol.start_node, command, output, resolution_s, self.has_partitions or self.latency_ms > 0),
            protocol.receive if self.call_ms else protocol.receive_later,
            events={
                kind: partial(protocol.request_setup, senders[kind], kind, fields)
                for kind, fields in self.setup_requests.items()
            },
            control=control,
            interleave="none",
        )
        system.owner = self
        return system

    @cached_property
    def local_kinds(self) -> tuple[EventKind, ...]:
        """The events of the nodes and the clients."""
        return (*super().local_kinds, EventKind(CLIENT_TIMEOUT, is_expected=False))

    def client_step(self, name: ActorId, state: Any, event: Event) -> Step | None:
        """Return the reaction of a client or a service."""
        if name in self.clients:
            client: MaelstromClient = self.clients[name]
            return client.time_out(state) if event == Local(CLIENT_TIMEOUT) else super().client_step(name, state, event)
        if isinstance(event, Deliver) and isinstance(event.message, JsonMessage):
            return self.with_replies(serve(str(name), state, event.message))
        return None

    def node_event(self, node: ActorId, event: Event) -> Event | None:
        """Return *event* with its message as a line of input."""
        if isinstance(event, Local) and event.kind in (SETUP_TIMEOUT, CLIENT_TIMEOUT):
            return Deliver(node, SETUP_TIMEOUT) if event.kind == SETUP_TIMEOUT else None
        if not isinstance(event, Deliver):
            return super().node_event(node, event)
        message: Any = event.message
        if isinstance(message, OperationRequest):
            message = self.clients[message.client].message_for(message)
        return Deliver(event.source, message.line_for(str(node)))

    def with_replies(self, step: Step) -> Step:
        """Return *step* with a `JsonMessage` or a reply for each line of output."""
        return evolve(step, sends=tuple(map(self._read_send, step.sends))) if step.sends else step

    def _read_send(self, send: Send) -> Send:
        message, client = send.message, self.clients.get(send.target)
        if not isinstance(message, JsonMessage):
            src, sent_ms, text = unpack(message).split(" ", 2)
            message = JsonMessage(src, text, int(sent_ms))
        return Send(send.target, message if client is None else client.reply_in(message))

    def describe_message(self, message: Message) -> str:
        """Return one line, the message's type first."""
        return str(message)

    def validate_network(self, network: str, bounds: Bounds) -> None:
        """Raise UsageError for a change to the network."""
        if network != "unordered" or (self.has_partitions and bounds.budgets.get(DROPS) == 0):
            raise UsageError("a Maelstrom test has its own network: choose no other one, and rule out no drops")

    def _read_description(self, state: State, describe: Callable[[Any], Any]) -> Any:
        """Leave out the variables that hold the latest message, an event loop, or an object that has another name."""
        if type(state) is StoreState:
            return describe(SimpleNamespace(data=state.data))
        whole: Description = super()._read_description(state, describe)
        return _without_noise(whole)

    @property
    def tick_gaps(self) -> dict[str, int]:
        return {}  # `init` and `topology` happen once

    def _named_environment(self) -> Collection[str]:
        """Give the seed and the time also to code with threads, since they decide its preemptions."""
        named: Collection[str] = abilities_of(self.system)._named_environment()
        return {*named, "clock", "random"} if self.has_threads else named

    @property
    def has_threads(self) -> bool:
        """True if the program names a way to start a thread."""
        return not _THREAD_NAMES.isdisjoint(self.system.runner.control.names)

    def _fault_model(self) -> str:
        faults = "partitions between nodes" if self.has_partitions else "no message is lost"
        threads = (
            "never preempted" if PREEMPTIONS in self._without else f"preempted between lines, for {PREEMPTED_MS} ms"
        )
        limits = (
            f"no crashes; threads are {threads}; computation takes no time; "
            f"seq-kv and lww-kv catch up after {CATCH_UP_REPLIES} stale replies and {CATCH_UP_MS // 1000} s"
        )
        return f"{faults}; {self.latency_dist} latency of {self.latency_ms} ms; {limits}"


def _without_noise(program: Description) -> Description:
    variables: dict[str, dict[str, Description]] = {}  # an object is listed by its attributes, as in `.node.peers`
    for path, part in program.parts.items():
        name, dot, attribute = path[1:].partition(".")
        variables.setdefault(path[0] + name, {})[dot + attribute] = part
    kept: dict[str, dict[str, Description]] = {}
    for name, parts in variables.items():
        value = parts.get("", Description("", parts))
        keys = {key.strip(".[]'") for key in value.parts}
        is_message = '{"id":' in value.text[:9] or "['type']" in value.parts or {"src", "body"} <= keys
        is_alias = "" not in parts and parts in kept.values()  # such as `node` and `self`
        if not (is_message or is_alias) and keys.isdisjoint(_OF_MACHINERY):
            kept[name] = parts
    return evolve(program, parts={name + way: part for name, parts in kept.items() for way, part in parts.items()})


def _failed_call(actor: ActorId, _before: State, _event: Event, step: Step) -> str | None:
    for output in step.outputs:
        if isinstance(output, CallOutcome) and output.outcome != OK:
            return f"{actor} gets `{output}`, but every request must succeed"
    return None


def _expect_choice(kind: str, name: str, choices: Collection[str]) -> None:
    if name not in choices:
        raise UsageError(f"the {kind} {name} is not supported; {did_you_mean(name, choices)}")


def _expect_positive(name: str, number: float, most: int = 1_000_000) -> None:
    if not 0 < number <= most:
        raise UsageError(f"the {name} is {number}; write a number above 0, and at most {most:,}")


def _expect_names(nodes: Sequence[str]) -> None:
    for name in nodes:
        if not re.fullmatch(r"(?!c\d+$)[\w.:@-]+", name) or name in SERVICES or nodes.count(name) > 1:
            raise UsageError(
                f"a node cannot be named {name!r}; write distinct names such as n1, which no client or service has"
            )


def _variables_of(program: Path, hash_seed: int | None, *, is_unbuffered: bool) -> list[str]:
    """Return the environment of the nodes. Raise UsageError for an option of Python that is not modelled."""
    variables, options = _read_shebang(_python_shebang(program))
    for letter in sorted(options.difference("uB")):
        raise UsageError(f"Python's option -{letter} is not modelled; remove it from the first line of {program}")
    seed = [] if hash_seed is None else [f"PYTHONHASHSEED={hash_seed}"]
    return [*seed, *variables, *(["PYTHONUNBUFFERED=1"] if is_unbuffered or "u" in options else [])]


def _read_shebang(shebang: str) -> tuple[list[str], set[str]]:
    """Return the variables, and the letters of Python's options, in `#!/usr/bin/env -S TZ=UTC python3 -uB`."""
    shebang = re.sub(r"\s-X ?utf8\b", "", shebang)  # The streams of a node always have that encoding.
    launcher, *rest = re.split(r"python[\d.]*(?!\S)", shebang)
    # The rest of a word after W or X is the value of that option.
    return re.findall(r"\s(\w+=\S*)", launcher), set("".join(re.findall(r"\s-([a-zA-VYZ]*[WX]?)", "".join(rest))))


def _python_shebang(program: Path) -> str:
    """Return the `#!` line of *program*, if it has one. Raise UsageError if it is in another language than Python."""
    try:
        with program.open("rb") as file:
            head = file.read(256)
    except OSError as error:
        raise UsageError(f"cannot read the node's program {program}: {error.strerror}") from None
    shebang = head.partition(b"\n")[0].decode(errors="replace") if head.startswith(b"#!") else ""
    signs = {program.suffix, *(Path(word).name for word in shebang.split())}
    languages = (name for name, own in _LANGUAGES.items() if signs.intersection(own))
    language = next(languages, "compiled" if b"\0" in head else None)
    if language is not None and "python" not in shebang:
        raise UsageError(f"{program} is a {language} program, and only Python nodes are supported: name the script")
    return shebang
