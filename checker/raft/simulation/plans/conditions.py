"""The conditions with which a step of a plan ends, as in `exchange until s2 has x`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import Any, Final

from attrs import frozen

from checker.raft.simulation.plans.control import PacketFilter, PlanControl, PlanRequest
from checker.raft.view import ServerView, view_of

FIELDS: Final = {
    "term": attrgetter("term"),
    "commit": attrgetter("commit"),
    "last": attrgetter("log.last_index"),
    "last_term": attrgetter("log.last_term"),
}


@frozen
class PlanConditions:
    """Evaluates conditions. `requests` has each named request that a server has taken."""

    control: PlanControl
    requests: Mapping[str, PlanRequest]

    def holds(self, condition: Sequence[Any]) -> bool:
        """Check *condition*, which is an operator followed by its operands."""
        match condition:
            case ["and", *parts]:
                return all(map(self.holds, parts))
            case ["or", *parts]:
                return any(map(self.holds, parts))
            case ["not", part]:
                return not self.holds(part)
            case ["answered", name]:
                return name not in self.requests or self.control.is_answered(self.requests[name])
            case ["one_leader"]:
                return len(self.control.leaders(self.control.servers)) == 1
            case ["in_flight" | "received" as stage, links, types]:
                wanted = PacketFilter({(source, target) for source, target in links}, types)
                packets = self.control.waiting() if stage == "in_flight" else self.control.run.arrived
                return any(self.control.matches(wanted, packet) for packet in packets)
        return self._holds_at(self._view(condition[1]), [condition[0], *condition[2:]])

    def _view(self, server: int) -> ServerView:
        return view_of(self.control.run.states[server])

    def _holds_at(self, view: ServerView, condition: Sequence[Any]) -> bool:
        match condition:
            case ["stored" | "committed" | "applied" as stage, name]:
                entry = self.requests[name].entry if name in self.requests else None
                return entry is not None and _has_entry(view, stage, *entry)
            case ["role", role]:
                return bool(view.role == role)
            case ["voter", name]:
                return name in (view.members or ())
            case ["config", incoming, outgoing]:
                return {*(view.members or ())} == {*incoming} and {*view.outgoing} == {*outgoing}
            case ["equal", field, peer, peer_field]:
                return bool(FIELDS[field](view) == FIELDS[peer_field](self._view(peer)))
            case ["no_open_requests"]:
                return not view.open_requests
        raise ValueError(f"a plan has the unknown condition {condition}")


def _has_entry(view: ServerView, stage: str, index: int, term: int) -> bool:
    end = {"stored": view.log.last_index, "committed": view.commit, "applied": view.last_applied}[stage]
    return index <= end and (index <= view.log.base_index or view.log.has(index, term))
