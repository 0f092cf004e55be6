"""Carries out the events that only the built-in Raft has, and the actions of its searches."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import cast

from attrs import evolve

from checker.model.state_space import Action, Delivery, Disconnect, LocalEvent
from checker.model.system import Disconnected, Local
from checker.raft.builtin.failed_writes import FAIL_WRITE
from checker.raft.builtin.system import TORN, WIPE, OperatorEvent
from checker.raft.simulation.cluster import open_orders, retried_serial
from checker.runs.moves import COPY, DELIVER, Move
from raftframe.effects import Timer
from scenarios.language.text import unquoted
from scenarios.raft.builtin.disks import LATER_KINDS, Fault, LaterKind
from scenarios.raft.builtin.simulated import EVENT_OF, HELD_AS, SimCluster
from scenarios.raft.cluster import TIMER_VERBS, request_event
from scenarios.raft.reader import written_command
from scenarios.raft.replay import RaftReplayer
from scenarios.raft.words import AGAIN, ANY_OUTCOME
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.errors import ActionError


class BuiltInReplayer(RaftReplayer):
    """Also gives orders, writes fields, and holds and releases disks.

    A search numbers the commands of all clients together, on from those that were sent before. Only the reading
    client of a search without bounds has numbers of its own.
    """

    cluster: SimCluster

    def _at(self, name: str, event: ReplayableEvent) -> bool:
        cluster = self.cluster
        match event.verb:
            case "inject":
                try:
                    cluster.write(event.payload)
                except ActionError:
                    return False
            case "disk":
                return self._change_disk(name, event.detail)
            case "expire" if cluster.is_up(name) and cluster.outcomes(name, Local("expire")):
                cluster.fire(name, Timer.LEASE)
            case "order" if cluster.is_up(name):
                cluster.order(name, event.payload, event.text)
            case "stop" if cluster.is_up(name):
                cluster.stop(name)
            case "wipe" if not cluster.is_up(name):
                cluster.wipe(name)
            case _:
                return super()._at(name, event)
        return True

    def as_written(self, event: ReplayableEvent) -> ReplayableEvent:
        """Add `=> any` to a request that its server does not take. Without that, the line would send nothing."""
        cluster, name = self.cluster, str(event.server)
        if event.verb != "client":
            return event
        words = event.payload[1]
        if words.startswith(AGAIN):
            is_sent = cluster.leads(name)
        else:
            is_sent = cluster.accepts(name) or cluster.is_read(cluster.setup.parse(unquoted(words)))
        return event if is_sent else evolve(event, text=f"{event.text} {ANY_OUTCOME}")

    def _change_disk(self, name: str, detail: str) -> bool:
        action, *words = detail.split()
        if action == "tear":
            return self.cluster.tear(name, int(words[0]))
        if action not in ("hold", "release"):
            self.cluster.set_disk(name, None if action == "ok" else Fault(action, *words))
            return True
        word, *count = words
        kind = cast(LaterKind, word)
        if action == "release":
            return self.cluster.release_disk(name, kind, int(count[0]) if count else None)
        self.cluster.hold_disk(name, kind)
        return True

    def follow(self, actions: Iterable[Action]) -> None:
        """Hold all deferred work first, because in a search it happens only by events of its own."""
        cluster = self.cluster
        actions = tuple(one for one in actions if not _is_about_connections(one))
        self._sent = dict.fromkeys(("client", "reading"), cluster.clients.last_serial)
        self._open_sessions(actions)
        acting = {action.actor if isinstance(action, LocalEvent) else action.target for action in actions}
        for name in cluster.parts.joining if not cluster.recorder.replayable_events else ():
            if name in acting and cluster.parts.are_spares_running:
                cluster.start(name, verb="start")
        for name in cluster.names if cluster.parts.states.options.async_storage else ():
            for kind in LATER_KINDS:
                if not cluster.is_work_held(name, EVENT_OF[kind]):
                    cluster.hold_disk(name, kind)
        super().follow(actions)

    def _open_sessions(self, actions: Sequence[Action]) -> None:
        """Use up serial 1 of a client that repeats serial 2, with a request that a server without a leader refuses."""
        cluster = self.cluster
        retry = next((one for one in actions if isinstance(one, LocalEvent) and one.kind.startswith("retrying")), None)
        idle = [name for name in cluster.names if cluster.is_running(name) and not cluster.leads(name)]
        if retry is not None and idle and retried_serial(cluster.parts.states.options) > 1:
            self._at(idle[0], refused := request_event(*self._client_and_words(retry.kind), idle[0], 1))
            cluster.record_request(refused)  # the cluster leaves out what has no effect

    def _is_crash(self, event: ReplayableEvent) -> bool:
        return super()._is_crash(event) or (event.verb, *event.detail.split()[:1]) == ("disk", "tear")

    def apply(self, move: Move, later: deque[Action]) -> None:
        """Duplicate a message first, if the search delivers it *later* again and the cluster could not."""
        cluster = self.cluster
        if move.verb == DELIVER and cluster.parts.delivers_twice:
            is_repeated = Delivery(cluster.names[move.peer], cluster.names[move.actor], move.message) in later
            if is_repeated and sum(packet.message == move.message for packet in cluster.run.flight) == 1:
                super().apply(move._replace(verb=COPY), later)
        super().apply(move, later)

    @cached_property
    def _orders(self) -> Mapping[str, OperatorEvent]:
        parts = self.cluster.parts
        further = open_orders(parts.states.options, parts.servers, parts.joining)
        return {**{order.kind: order for order in further}, **self.cluster.system.orders}

    def events_for(self, name: str, kind: str, choice: str) -> list[ReplayableEvent]:
        if kind in TIMER_VERBS.values():
            return [ReplayableEvent(kind, name)]
        if kind in HELD_AS or kind == FAIL_WRITE:
            details = [f"release {HELD_AS[kind]} 1"] if kind in HELD_AS else ["fail all", "release append 1", "ok"]
            return [ReplayableEvent("disk", name, detail) for detail in details]
        if kind in self._orders:
            return [
                ReplayableEvent("order", name, text=self._orders[kind].line(name), payload=self._orders[kind].event)
            ]
        if kind in TORN:
            return [ReplayableEvent("disk", name, f"tear {TORN.index(kind) + 1}")]
        if kind == WIPE:
            return [*super().events_for(name, "crash", choice), ReplayableEvent("wipe", name)]
        if kind in ("crash", "restart"):
            return super().events_for(name, kind, choice)
        if kind == "command" or kind.startswith(("client ", "reading ", "retrying ")):
            return [self._request_event(name, kind)]
        raise ActionError(f"no scenario line can express the event `{kind}`")

    def _request_event(self, name: str, kind: str) -> ReplayableEvent:
        """Return the client's request in the local event *kind* as a replayable event."""
        if kind.startswith("retrying "):
            client, text = self._client_and_words(kind)
            serial = retried_serial(self.cluster.parts.states.options)
            return request_event(client, self.cluster.clients.words_to_repeat(client, serial) or text, name, serial)
        counter = "reading" if kind.startswith("reading ") else "client"
        number = self._sent[counter]
        self._sent[counter] += 1
        if kind == "command":
            commands = self.cluster.parts.commands
            return request_event("c1", written_command(commands[number % len(commands)]), name, number + 1)
        client, text = self._client_and_words(kind)
        request = self.cluster.system.requests.get(kind)
        if request is None or request.serial is None:
            return request_event(client, text, name, number + 1)
        again = self.cluster.clients.words_to_repeat(client, request.serial)
        return request_event(client, again or written_command(str(request.operation)), name, request.serial)

    def _client_and_words(self, kind: str) -> tuple[str, str]:
        """Return the client of the request *kind*, and its command as a line writes it."""
        client, _, text = kind.partition("client ")[2].partition(" ")  # as checker.raft.builtin.system.Request names it
        return client, self.cluster.parts.in_a_line(text)


def _is_about_connections(action: Action) -> bool:
    """Raft ignores a lost connection, and its messages may as well stay in flight. So a scenario needs no line."""
    return isinstance(action, Disconnect) or (isinstance(action, Delivery) and isinstance(action.message, Disconnected))
