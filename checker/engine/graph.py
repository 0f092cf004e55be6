"""The state graph of a search, as flat arrays, with methods for common questions.

States are numbered in order of discovery, 0 being the initial one. `check` keeps the graph with the strategy
`Full(ExactStates(graph=True))`.
"""

from __future__ import annotations

import json
import re
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from io import BytesIO
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

import numpy as np
from attrs import frozen
from numpy.typing import NDArray

from checker.engine.store.graph_store import GraphStore
from checker.engine.store.stores import ExactStore
from checker.engine.tables.tables import Tables
from checker.errors import LimitError, UsageError
from checker.model.describing.message_text import describe_message
from checker.model.state_space import Action, Delivery, Disconnect, GlobalState, LocalEvent
from checker.model.system import ActorId, State
from checker.traces.files import write_file
from checker.traces.recording import choice_text, describe_state

if TYPE_CHECKING:
    import networkx

MAX_DRAWN = 100_000  # states: an export needs an object for each
# XML 1.0 has no way to write these characters. ElementTree writes a lone surrogate as a number, from 55296 to 57343.
_NOT_IN_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]|&#5[5-7][0-9]{3};")
FORMATS = ("graphml", "dot", "json", "svg", "html")

StatesPredicate = Callable[[Mapping[ActorId, State]], bool]


class MarkedRun(Protocol):
    """The part of a `Counterexample` that a drawing shows."""

    @property
    def schedule(self) -> Sequence[Action]:
        """Return the actions of the run."""

    @property
    def reason(self) -> str:
        """Return what is wrong at its end."""

    @property
    def property(self) -> str:
        """Return the name of the violated property."""


@frozen(eq=False)
class Graph:
    """The graph of the states and transitions that a search has found.

    States are rows of numbers (see `kernel.py`). Edges lead from `source[i]` to `target[i]`, in order of sources.
    """

    tables: Tables
    rows: NDArray[np.int32]  # [states, slots]
    first: NDArray[np.int64]  # [states + 1] the first edge of each state, and the number of edges
    target: NDArray[np.int32]  # [edges]
    code: NDArray[np.int32]  # [edges] action codes, which `event` turns into actions
    expanded: int  # the states whose edges are all there, which are the first ones

    @classmethod
    def of(cls, tables: Tables, store: ExactStore | GraphStore) -> Graph:
        """Return the graph that *store* has kept."""
        return cls(tables, store.rows, *store.edges(), expanded=store.first)

    @property
    def states(self) -> int:
        """Return the number of states."""
        return len(self.rows)

    @property
    def transitions(self) -> int:
        """Return the number of edges."""
        return len(self.target)

    @cached_property
    def source(self) -> NDArray[np.int32]:
        """Return the source of each edge."""
        return np.repeat(np.arange(self.states, dtype=np.int32), np.diff(self.first))

    def state(self, ordinal: int) -> GlobalState:
        """Return the state with this number."""
        return self.tables.state(self.rows[ordinal].tolist())

    def event(self, edge: int) -> Action:
        """Return the action on this edge."""
        return self.tables.action(self.rows[self.source[edge]].tolist(), int(self.code[edge]))

    def actor_states(self, ordinal: int) -> dict[ActorId, State]:
        """Return the local state of every actor in the state with this number."""
        row = self.rows[ordinal].tolist()
        return {actor: self.tables.states[row[index]][1] for index, actor in enumerate(self.tables.actors)}

    def edges_from(self, ordinal: int) -> range:
        """Return the numbers of the edges that leave a state."""
        return range(self.first.item(ordinal), self.first.item(ordinal + 1))

    def deadlocks(self) -> NDArray[np.int64]:
        """Return the states that no edge leaves."""
        return np.flatnonzero(np.diff(self.first) == 0)

    def where(self, holds: StatesPredicate) -> NDArray[np.int64]:
        """Return the states whose local states satisfy *holds*, which is called once for each distinct tuple of local
        states.
        """
        _tuples, examples, inverse = np.unique(
            self.rows[:, : len(self.tables.actors)], axis=0, return_index=True, return_inverse=True
        )
        verdicts = [bool(holds(self.actor_states(ordinal))) for ordinal in examples.tolist()]
        return np.flatnonzero(np.array(verdicts, np.bool_)[inverse.reshape(-1)])

    def shortest_path(self, to: StatesPredicate | int, start: int = 0) -> list[Action] | None:
        """Return the actions of a shortest path from *start*, or None if there is none.

        *to* is a predicate on the actors' states, or the number of one state, as `deadlocks` and `where` return it.
        Raises UsageError for a number that no state has.
        """
        goal = np.zeros(self.states, np.bool_)
        goal[self.where(to) if callable(to) else self._numbered(to)] = True
        entered = np.full(self.states, -1, np.int64)  # the edge by which each state was first reached
        queue = deque([start])
        while queue:
            ordinal = queue.popleft()
            if goal[ordinal]:
                return self._path(start, ordinal, entered)
            for edge in self.edges_from(ordinal):
                target = int(self.target[edge])
                if entered[target] < 0:
                    entered[target] = edge
                    queue.append(target)
        return None

    def _numbered(self, ordinal: int) -> int:
        if not 0 <= ordinal < self.states:
            raise UsageError(f"there is no state {ordinal}: the graph has the states 0 to {self.states - 1}")
        return ordinal

    def _path(self, start: int, end: int, entered: NDArray[np.int64]) -> list[Action]:
        events = []
        while end != start:
            edge = int(entered[end])
            events.append(self.event(edge))
            end = int(self.source[edge])
        return events[::-1]

    def components(self) -> tuple[int, NDArray[np.int32]]:
        """Return the number of strongly connected components, and the component of each state."""
        from checker.engine.components import strong_components

        label, count = strong_components(self.first, self.target, np.ones(self.states, np.bool_))
        alone = np.flatnonzero(label < 0)
        label[alone] = count + np.arange(len(alone))
        return count + len(alone), label

    # --- exports ------------------------------------------------------------------------------------------------------

    def to_networkx(self, *, objects: bool = False) -> networkx.MultiDiGraph:
        """Return a networkx graph: nodes by number with `label` and each actor's text, edges with `event`.

        With *objects*, a node has `states`, the state of each actor as a property gets it, and `state`, the
        `GlobalState`, in place of the actors' strings. An edge also has its `action`. The file formats of networkx take
        only strings. Raises LimitError for more than 100,000 states.
        """
        import networkx

        self._check_size("to_networkx")
        drawn = networkx.MultiDiGraph()
        for ordinal in range(self.states):
            texts = self._node(ordinal)
            if objects:
                texts = {"label": texts["label"], "states": self.actor_states(ordinal), "state": self.state(ordinal)}
            drawn.add_nodes_from([(ordinal, texts)])
        for edge, (source, target, event) in enumerate(self._edge_texts()):
            drawn.add_edge(source, target, event=event, **({"action": self.event(edge)} if objects else {}))
        return drawn

    def write(self, path: Path | str, format: str | None = None, *, mark: MarkedRun | None = None) -> None:
        """Write the graph as GraphML, DOT, JSON, SVG or HTML, by *format* or the file's ending.

        SVG and HTML show the run of *mark*, one of `report.violations`, in red. Raises UsageError for another format or
        if the file cannot be written, LimitError for more than 100,000 states, or more than 500 in a drawing.
        """
        file = Path(path)
        wanted = format or file.suffix.removeprefix(".")
        if wanted not in FORMATS:
            raise UsageError(f"cannot write a graph as {wanted!r}; write one of {', '.join(FORMATS)}")
        if wanted == "graphml":
            import networkx

            networkx.write_graphml(self.to_networkx(), drawn := BytesIO())
            write_file(file, _NOT_IN_XML.sub("\ufffd", drawn.getvalue().decode()))
            return
        if wanted in ("svg", "html"):
            write_file(file, self._draw(wanted, mark))
            return
        write_file(file, self.to_dot() if wanted == "dot" else self.to_json())

    def _draw(self, wanted: str, mark: MarkedRun | None) -> str:
        from checker.views import state_graph

        if self.states > state_graph.MAX_STATES:
            raise LimitError(
                f"a drawing of {self.states:,} states is unreadable, and the limit is {state_graph.MAX_STATES}: lower "
                "the bounds, or write .graphml or .dot for a program that draws large graphs"
            )
        edges = [state_graph.GraphEdge(*edge) for edge in self._edge_texts()]
        states = [self._fields(ordinal) for ordinal in range(self.states)]
        marked = [] if mark is None else [edges[edge] for edge in self.edges_of(mark.schedule)]
        caption = "" if mark is None else f"{mark.property}: {mark.reason}".partition("\n")[0]
        texts = state_graph.GraphTexts(states, edges, marked, caption)
        return state_graph.render_graph_svg(texts) if wanted == "svg" else state_graph.render_graph_html(texts)

    def edges_of(self, schedule: Sequence[Action]) -> list[int]:
        """Return the edges of a run from the initial state. Raises UsageError if the graph lacks one."""
        edges: list[int] = []
        for action in schedule:
            leaving = self.edges_from(int(self.target[edges[-1]]) if edges else 0)
            edge = next((edge for edge in leaving if self.event(edge) == action), None)
            if edge is None:
                raise UsageError(f"step {len(edges) + 1} of the run is not in this graph: take both from one report")
            edges.append(edge)
        return edges

    def to_dot(self) -> str:
        """Return the graph for Graphviz. Raises LimitError for more than 100,000 states."""
        self._check_size("to_dot")
        lines = ["digraph states {", "  node [shape=box, fontname=monospace];"]
        for ordinal in range(self.states):
            lines.append(f"  {ordinal} [label={_quoted(self._node(ordinal)['label'])}];")
        lines += [f"  {source} -> {target} [label={_quoted(event)}];" for source, target, event in self._edge_texts()]
        return "\n".join([*lines, "}"]) + "\n"

    def to_json(self) -> str:
        """Return {"states": [{label, actors ...}], "edges": [[source, target, event] ...]} as text. Raises LimitError
        for more than 100,000 states.
        """
        self._check_size("to_json")
        nodes = [self._node(ordinal) for ordinal in range(self.states)]
        return json.dumps({"states": nodes, "edges": [list(edge) for edge in self._edge_texts()]}, ensure_ascii=False)

    def _check_size(self, wish: str) -> None:
        if self.states > MAX_DRAWN:
            raise LimitError(
                f"{wish} makes an object for each state, and {self.states:,} are more than {MAX_DRAWN:,}: "
                f"lower the bounds, or use the arrays rows, source, target and code"
            )

    def _fields(self, ordinal: int) -> dict[str, Mapping[str, str]]:
        return {
            str(actor): describe_state(self.tables.system, actor, state)
            for actor, state in self.actor_states(ordinal).items()
        }

    def _node(self, ordinal: int) -> dict[str, Any]:
        texts = {
            actor: ", ".join(f"{name} {text}" for name, text in fields.items())
            for actor, fields in self._fields(ordinal).items()
        }
        return {"label": "\n".join(f"{actor}: {text}" for actor, text in texts.items()), **texts}

    def _edge_texts(self) -> Iterator[tuple[int, int, str]]:
        texts: dict[tuple[int, int | None], str] = {}
        for source, target, code in zip(self.source.tolist(), self.target.tolist(), self.code.tolist(), strict=True):
            row = self.rows[source].tolist()
            key = code, self.tables.transition_of(row, code)  # a step may have chosen something
            if key not in texts:
                texts[key] = self._describe(self.tables.action(row, code))
            yield source, target, texts[key]

    def _describe(self, event: Action) -> str:
        if isinstance(event, LocalEvent):
            return f"{event.kind} {event.actor}{choice_text(event.choice)}"
        if isinstance(event, Disconnect):
            return f"disconnect {event.source} {event.target}"
        choice = choice_text(event.choice) if isinstance(event, Delivery) else ""
        verb = "deliver" if isinstance(event, Delivery) else type(event).__name__.lower()
        return f"{verb} {describe_message(self.tables.system, event.message)} {event.source} -> {event.target}{choice}"


def _quoted(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\l")
    return f'"{escaped}"'
