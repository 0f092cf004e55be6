"""Each step of a run with other rules is compared with what the standard rules do."""

from __future__ import annotations

import pytest

from checker.errors import UsageError
from checker.explore import check
from checker.model.state_space import LocalEvent
from checker.model.system import ActorId, Bounds, Event, Reference, State, Step
from checker.raft.builtin.system import RaftServer, RaftSystem
from checker.raft.mutants import find_mutant
from checker.traces.replay import replay, replay_schedule
from checker.traces.schedule import Schedule
from checker.traces.trace import Departure, ResultDifference, Trace
from checker.views import render_mermaid, render_text
from raftframe import StandardStateMap
from raftframe import events as ev
from raftframe.api.app import RecordingApp
from scenarios.language.loader import load
from scenarios.runner import run_loaded
from scenarios.runner.cluster import trace_recorder
from tests.unit.checker.toys import Counters
from tests.unit.scenarios.runner.support import run

VOTES_TWICE = """
timeout s1
timeout s2
deliver RequestVote s1 -> s2 term=1
"""


def _trace_of(mutant: str, schedule: str) -> Trace:
    system = find_mutant(mutant).system()
    return replay_schedule(system, Schedule.parse(system, schedule)).trace("a run")


def test_a_search_compares_state_messages_and_marks() -> None:
    trace = _trace_of("votes_for_everybody", VOTES_TWICE)

    assert trace.departures == {
        3: Departure(
            "standard Raft",
            (
                ResultDifference("voted_for", "s1", "s2"),
                ResultDifference(
                    "sends", "RequestVoteResponse term=1 grant to s1", "RequestVoteResponse term=1 reject to s1"
                ),
                ResultDifference("marks", "granted_vote", "refused_second_vote"),
            ),
        )
    }


def test_a_difference_that_no_field_shows_may_be_on_the_disk() -> None:
    (departure,) = _trace_of("forgets_vote_on_restart", "timeout s1").departures.values()

    assert departure.differences[0] == ResultDifference("voted_for on disk", "-", "s1")


def test_rules_that_raise_depart_too() -> None:
    mutant = find_mutant("cuts_before_it_stores")
    system = mutant.system()
    trace = replay(system, [LocalEvent("s1", "compact")], initial=mutant.start(system)).trace("a run")

    ((difference,),) = (departure.differences for departure in trace.departures.values())
    assert (difference.name, difference.reference) == ("raises", "nothing")
    assert difference.here.startswith("ValueError: no stored snapshot")


@pytest.mark.parametrize("mode", ["sim", "threads"])
def test_scenarios_depart_in_every_mode(mode: str) -> None:
    text = "scenario: votes\nservers: 3\n\ntimeout s1\ntimeout s2\ndeliver RequestVote s1 -> s2\n"
    (result,) = run_loaded(load(text=text, mode=mode), state_map="votes_for_everybody").instances
    trace = result.trace
    assert trace is not None

    assert [*trace.departures] == [3]
    assert trace.departures[3].differences[0] == ResultDifference("voted_for", "s1", "s2")


def test_a_run_that_became_too_long_has_a_trace(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trace_recorder, "MOST_STEPS", 3)

    trace = run(
        "timeout s1\ntimeout s2\ndeliver RequestVote s1 -> s2\ntimeout s3\n", state_map="votes_for_everybody"
    ).trace

    assert trace is not None
    assert [*trace.departures] == [3]


def test_standard_rules_do_not_depart() -> None:
    states = StandardStateMap(RecordingApp())

    assert RaftSystem(states).reference() is None
    assert RaftSystem(states, own_states={"s1": find_mutant("votes_for_everybody").states(RecordingApp())}).reference()


class Raises(RaftSystem):
    """Rules that do not know what others have made of a state."""

    def handle(self, server: RaftServer, event: ev.Event) -> Step:
        """Raise an error."""
        raise KeyError("an unknown state")


def test_a_reference_that_raises_is_no_departure(monkeypatch: pytest.MonkeyPatch) -> None:
    """This holds for searches and for scenarios."""
    reference = Reference("standard Raft", Raises(StandardStateMap(RecordingApp())))
    monkeypatch.setattr(RaftSystem, "reference", lambda system: reference)
    trace = run("timeout s1\n", state_map="votes_for_everybody").trace
    assert trace is not None

    assert trace.departures == _trace_of("votes_for_everybody", "timeout s1").departures == {}


class Doubles(Counters):
    """Counts 2 where it should count 1, but only from 1 on."""

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Count 1, or wrongly 2."""
        return Step(3) if state == 1 else super().step(actor, state, event)

    def reference(self) -> Reference:
        """Return the system that always counts 1."""
        return Reference("counting by one", Counters())


def test_any_system_can_name_a_reference() -> None:
    trace = replay(Doubles(), [LocalEvent("a", "go"), LocalEvent("a", "go")]).trace("counting")

    assert trace.departures[2].differences[0] == ResultDifference("state", "3", "2")
    assert [*trace.departures] == [2]


class Misnamed(Counters):
    """Names a reference of other actors."""

    def reference(self) -> Reference:
        """Return a system with other actors."""
        return Reference("others", Counters(actors=("x",)))


def test_a_reference_has_the_same_actors() -> None:
    with pytest.raises(UsageError, match=r"others has the actors \('x',\), not \('a', 'b'\)"):
        check(Misnamed(), bounds=Bounds({"goes": 1}))


def test_views_name_the_first_departure() -> None:
    trace = _trace_of("votes_for_everybody", VOTES_TWICE)

    text = render_text(trace)

    assert text.splitlines()[1:4] == [
        "In step 3, s2 differs from standard Raft",
        "  here:          voted_for s1 (granted_vote)",
        "  standard Raft: voted_for s2 (refused_second_vote)",
    ]
    assert [line.split()[0] for line in text.splitlines() if "<- differs" in line] == ["3"]
    assert "here: voted_for s1 (granted_vote)<br/>standard Raft: voted_for s2" in render_mermaid(trace)
