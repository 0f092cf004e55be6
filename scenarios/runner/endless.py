"""Executes `repeat forever`, and checks `eventually` in a run that never ends.

The block is executed once. It can repeat for ever if the cluster is then as it was before, apart from the current
time. A dialect may leave counters out of the comparison: see `Setup.comparable`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from attrs import frozen

from checker.model.environment import without_clock
from checker.model.system import State
from checker.traces.recording import describe_state
from scenarios.language import tree
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster_state import ClusterState, capture_state
from scenarios.runner.conditions import ConditionContext
from scenarios.runner.errors import ActionError, NothingToActOn
from scenarios.runner.run import AnyRun, EndlessLoop


@frozen
class _Environment:
    """Everything of a cluster that steps depend on, apart from the servers."""

    down: frozenset[str]
    paused: frozenset[str]
    cut: frozenset[tuple[str, str]]
    in_flight: tuple[tuple[str, str, object], ...]

    @classmethod
    def of(cls, cluster: Cluster) -> _Environment:
        in_flight = tuple((one.source, one.target, one.message) for one in cluster.messages.live)
        return cls(frozenset(cluster.down), frozenset(cluster.pauses.paused), frozenset(cluster.cut), in_flight)


def repeat_forever(run: AnyRun, body: Iterable[tree.Statement]) -> None:
    """Execute *body*, which then repeats for ever. Raise NothingToActOn if it cannot, because the cluster differs."""
    cluster, moments = run.cluster, list[tuple[ClusterState, bool]]()

    def remember() -> None:
        is_quiet = not any(cluster.may_move(envelope) for envelope in cluster.messages.live)
        moments.append((capture_state(cluster), is_quiet))

    begin, servers, surroundings = cluster.step_count, dict(cluster.servers), _Environment.of(cluster)
    begin_time = cluster.clock.now
    cluster.observers.append(remember)
    remember()
    for statement in body:
        run.execute(statement)
        remember()
    cluster.observers.remove(remember)
    if cluster.clock.now != begin_time:  # another timer may fire in a later round
        raise NothingToActOn("time passes in these steps: write a line for each timer that fires")
    acting = {step.actor for step in cluster.recorder.steps[begin:] if step.actor is not None}
    if not acting:
        raise NothingToActOn("no server has taken a step that could repeat")
    difference = _difference(run.setup, servers, dict(cluster.servers), acting)
    if difference is None and surroundings != _Environment.of(cluster):
        difference = "other messages are in flight (`settle` delivers them), or other servers or links are down"
    if difference is not None:
        raise NothingToActOn(f"these steps cannot repeat forever: after them, {difference}")
    cluster.recorder.loop = begin
    run.loop = EndlessLoop(tuple(state for state, is_quiet in moments if is_quiet) or tuple(one for one, _ in moments))


def _difference(setup: Setup, before: Mapping[str, State], after: Mapping[str, State], acting: set[str]) -> str | None:
    """Return a field that differs, or None. The servers *acting* have taken the steps."""
    lowered = [setup.comparable(servers, acting) for servers in (before, after)]
    for name, one, other in zip(before, *lowered, strict=True):
        if without_clock(one) != without_clock(other):
            was, now = (describe_state(setup.system, setup.actors[name], server) for server in (one, other))
            changed = [
                f"{name}.{field} is {now[field]}, not {was.get(field)}" for field in now if now[field] != was.get(field)
            ]
            return changed[0] if changed else f"{name} differs"
    return None


class _LoopContext(ConditionContext):
    """The parts of a run that conditions cannot read, because the run goes on for ever."""

    def _error(self, what: str) -> ActionError:
        return ActionError(f"{what} cannot be read after `repeat forever`; only the servers can")


def check_loop(run: AnyRun, loop: EndlessLoop, statement: tree.Eventually) -> None:
    """Check that the condition holds at some moment of the loop, or if it must last, at all of them."""
    if statement.within is not None:
        raise ActionError("after `repeat forever`, time does not matter: leave `within` out")
    holds = [
        run.conditions_on(state, _LoopContext(run.misfits)).holds_surely(statement.condition) for state in loop.states
    ]
    if all(holds) if statement.lasting else any(holds):
        run.record_pass()
        return
    label = "it is false infinitely often" if any(holds) else "it never holds while these steps repeat forever"
    run.fail("eventually", label, statement, part=statement.condition, because=statement.because)
