"""The state graph."""

from __future__ import annotations

import json
from pathlib import Path
from xml.etree import ElementTree

import networkx
import pytest
from attrs import evolve

from checker import EventuallyAlways, StepRule
from checker.engine import graph as graph_module
from checker.engine.graph import Graph
from checker.errors import LimitError, UsageError
from checker.explore import ExactStates, Full, check
from checker.model.state_space import LocalEvent, StateSpace
from checker.model.system import Bounds
from checker.objects import ObjectSystem
from examples.mutex import Mutex, one_holder
from examples.raft_core import Role, Server, raft_core
from tests.unit.checker.toys import Counters


@pytest.fixture(scope="module")
def counters() -> Graph:
    """Two counters to 2: a grid of 3 times 3."""
    graph = check(Counters(limit=2), bounds=Bounds({"goes": 4}), strategy=Full(ExactStates(graph=True))).graph
    assert graph is not None
    return graph


def test_shape(counters: Graph) -> None:
    """States, edges, what leaves a state, and where nothing does."""
    assert (counters.states, counters.transitions) == (9, 12)
    assert [counters.event(edge) for edge in counters.edges_from(0)] == [LocalEvent("a", "go"), LocalEvent("b", "go")]
    assert [counters.actor_states(number) for number in counters.deadlocks()] == [{"a": 2, "b": 2}]


def test_where(counters: Graph) -> None:
    """States by predicate."""
    assert len(counters.where(lambda states: states["a"] == 1)) == 3


def test_shortest_path(counters: Graph) -> None:
    """A shortest path, by events; an empty one where one stands; None where there is none."""
    path = counters.shortest_path(lambda states: states["a"] == 2)

    assert path == [LocalEvent("a", "go")] * 2
    assert counters.shortest_path(lambda states: True) == []
    assert counters.shortest_path(lambda states: states["a"] == 3) is None


def test_a_shortest_path_to_one_state_ends_in_that_state() -> None:
    """Many states have the same actors and differ in what is under way."""
    rules = StateSpace(system=raft_core(), bounds=Bounds({"timeouts": 1}))
    graph = check(rules.system, bounds=rules.bounds, strategy=Full(ExactStates(graph=True))).graph
    assert graph is not None
    for end in range(0, graph.states, graph.states // 10):
        state = rules.initial()

        for event in graph.shortest_path(end) or ():
            transition = rules.apply(state, event)
            assert transition is not None
            state = transition.state

        assert state == graph.state(end)


def test_a_state_that_is_not_there_is_named(counters: Graph) -> None:
    """Numbers begin at 0."""
    with pytest.raises(UsageError, match="no state 9: the graph has the states 0 to 8"):
        counters.shortest_path(9)


def test_components(counters: Graph) -> None:
    """Nothing comes back: each state is a component. What does come back is one."""
    circle = check(
        raft_core(), bounds=Bounds({"timeouts": 1}), network="ever-sent", strategy=Full(ExactStates(graph=True))
    ).graph

    assert counters.components()[0] == 9
    assert circle is not None
    assert circle.components()[0] <= circle.states


def test_networkx(counters: Graph) -> None:
    """The same graph for networkx."""
    drawn = counters.to_networkx()

    assert (drawn.number_of_nodes(), drawn.number_of_edges()) == (9, 12)
    assert networkx.dag_longest_path_length(drawn) == 4
    assert drawn.nodes[0]["label"] == "a: state 0\nb: state 0"


@pytest.mark.parametrize("ending", ["graphml", "dot", "json"])
def test_files(counters: Graph, ending: str, tmp_path: Path) -> None:
    """Files that other tools read."""
    path = tmp_path / f"graph.{ending}"

    counters.write(path)

    text = path.read_text(encoding="utf-8")
    assert "go a" in text
    if ending == "json":
        assert len(json.loads(text)["edges"]) == 12
    if ending == "graphml":
        assert networkx.read_graphml(path).number_of_nodes() == 9


def test_unknown_format(counters: Graph, tmp_path: Path) -> None:
    """Another format is refused by name."""
    with pytest.raises(UsageError, match="one of graphml, dot, json"):
        counters.write(tmp_path / "graph.png")


def test_too_large(counters: Graph, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error for a graph that is too large to draw names the way out."""
    monkeypatch.setattr(graph_module, "MAX_DRAWN", 5)

    with pytest.raises(LimitError, match="lower the bounds"):
        counters.to_networkx()


def test_messages_have_texts() -> None:
    """Edges name messages as the system describes them."""
    graph = check(raft_core(), bounds=Bounds({"timeouts": 1}), strategy=Full(ExactStates(graph=True))).graph

    assert graph is not None
    assert "deliver RequestVote(term=1, last_index=0, last_term=0) 0 -> 1" in graph.to_dot()
    leaders = graph.where(
        lambda states: any(isinstance(state, Server) and state.role is Role.LEADER for state in states.values())
    )
    assert 0 < len(leaders) < graph.states


@pytest.fixture(scope="module")
def broken_mutex():
    pair = ObjectSystem(
        ("ann", "bob"),
        lambda name, node: Mutex(name, [{"ann": "bob", "bob": "ann"}[name]], node.send),
        Mutex.on_message,
        events={"want": Mutex.want},
    )
    return check(pair, properties=[one_holder], bounds=Bounds({"want": 2}), strategy=Full(ExactStates(graph=True)))


def test_networkx_has_the_real_states_and_actions(broken_mutex):
    (violation,), graph = broken_mutex.violations, broken_mutex.graph.to_networkx(objects=True)

    (end,) = (number for number, nodes in graph.nodes(data="states") if one_holder(nodes))

    assert networkx.shortest_path_length(graph, 0, end) == len(violation.schedule)
    for source, target, action in graph.edges(data="action"):
        assert violation.space.apply(graph.nodes[source]["state"], action).state == graph.nodes[target]["state"]


def test_a_drawing_has_each_state_and_marks_the_run_to_the_violation(broken_mutex, tmp_path):
    (violation,), graph = broken_mutex.violations, broken_mutex.graph

    graph.write(tmp_path / "states.svg", mark=violation)

    parts = list(ElementTree.parse(tmp_path / "states.svg").getroot())
    looks = [set(part.get("class", "").split()) for part in parts]
    marked = [part[0].text for part, look in zip(parts, looks, strict=True) if look == {"edge", "marked"}]
    (broken,) = (part[0].text for part, look in zip(parts, looks, strict=True) if "broken" in look)
    assert [sum(name in look for look in looks) for name in ("state", "edge")] == [graph.states, graph.transitions]
    assert len(marked) == len(violation.schedule)
    assert broken.startswith("one_holder: ann and bob hold the lock")


def test_texts_with_markup_stay_texts_on_the_page_of_a_graph(broken_mutex, tmp_path):
    hostile = evolve(broken_mutex.violations[0], reason="<script>alert(1)</script>")

    broken_mutex.graph.write(tmp_path / "states.html", mark=hostile)

    page = (tmp_path / "states.html").read_text(encoding="utf-8")
    assert "<script" not in page
    assert page.count('<tr id="state-') == broken_mutex.states


def test_a_graph_that_is_too_large_to_draw_names_the_way_out(counters, monkeypatch, tmp_path):
    monkeypatch.setattr("checker.views.state_graph.MAX_STATES", 8)

    with pytest.raises(LimitError, match="lower the bounds, or write"):
        counters.write(tmp_path / "states.svg")


@pytest.mark.parametrize(
    "violated",
    [
        StepRule("never", lambda _actor, _before, _event, _step: "a step was taken"),
        EventuallyAlways(lambda _states: False),
        lambda _states: False,
    ],
    ids=["step", "run", "initial state"],
)
def test_each_kind_of_violation_is_marked(violated, tmp_path):
    strategy = Full(ExactStates(graph=True))
    report = check(Counters(limit=2), properties=[violated], bounds=Bounds({"goes": 2}), strategy=strategy)

    report.graph.write(tmp_path / "states.svg", mark=report.violations[0])

    drawing = (tmp_path / "states.svg").read_text(encoding="utf-8")
    assert (drawing.count("edge marked"), drawing.count("✗")) == (len(report.violations[0].schedule), 1)
