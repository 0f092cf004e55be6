"""Selects the servers that a verb acts on, and the outcome of its event."""

from __future__ import annotations

from collections.abc import Callable

from checker.model.faults.write_faults import CRASHED_IN_WRITE
from checker.model.state_space import FAULTS
from checker.model.system import Event
from scenarios.language import tree
from scenarios.language.terms import Amount, Selectors
from scenarios.language.vocabulary import NETWORK_BUDGETS
from scenarios.runner.cluster.clock import TICK_MS
from scenarios.runner.cluster.scheduler import FOREVER_MS
from scenarios.runner.cluster.trace_recorder import choices_of
from scenarios.runner.errors import ActionError, NothingToActOn, OpenChoice
from scenarios.runner.node_clocks import NodeClocks, has_clocks
from scenarios.runner.run import AnyRun
from scenarios.runner.waiting import wait_until

Objection = Callable[[str], str | None]


def acting(
    run: AnyRun, statement: tree.Statement, selectors: Selectors, objection: Objection | None = None
) -> list[str]:
    """Return the servers of *selectors* on which the verb can act.

    *objection* returns the reason why it cannot act on a server; by default, the server must be running. A group
    (`all`, `majority`) leaves out such servers. Any other selector raises NothingToActOn for them.
    """
    objection = objection or not_running(run)
    names = run.resolver(statement).servers(selectors)
    objections = {name: why for name in names if (why := objection(name)) is not None}
    fitting = [name for name in names if name not in objections]
    whole = bool(selectors) and all(selector.kind == "group" for selector in selectors)
    if objections and not (whole and fitting):
        raise NothingToActOn("; ".join(objections.values()))
    return fitting


def not_running(run: AnyRun) -> Objection:
    """Return an objection to servers that cannot take a step."""

    def objection(name: str) -> str | None:
        if name not in run.cluster.servers:
            return f"{name} is no server"
        if not run.cluster.is_up(name):
            return f"{name} is {run.cluster.down[name]}"
        return None if run.cluster.is_running(name) else f"{name} is paused"

    return objection


def not_up(run: AnyRun) -> Objection:
    """Return an objection to servers that are down."""
    return lambda name: None if run.cluster.is_up(name) else f"{name} is {run.cluster.down[name]}"


def not_down(run: AnyRun) -> Objection:
    """Return an objection to servers that are up."""
    return lambda name: f"{name} is running" if run.cluster.is_up(name) else None


def limits_of(run: AnyRun, within: Amount | None, default_ms: int) -> dict[str, int]:
    """Return *within* as arguments of `run_until`."""
    if within is None:
        return {"milliseconds": default_ms}
    number = run.resolver().number(within.value)
    match within.unit:
        case "steps":
            return {"steps": number}
        case "ticks":
            return {"milliseconds": number * TICK_MS}
    return {"milliseconds": number}


def wait_within(
    run: AnyRun, within: Amount | None, condition: Callable[[], bool], is_timing: Callable[[], bool] | None = None
) -> bool:
    """Do `wait_until` for a line with the limit *within*. A duration passes on the clocks of the nodes."""
    if within is None or within.unit == "steps" or not has_clocks(run):
        return wait_until(run, condition, is_timing, **limits_of(run, within, FOREVER_MS))
    clocks, run.has_waited = NodeClocks(run, takes_turns=True), True
    return clocks.wait(clocks.milliseconds_of(within), condition, is_timing)


def expect_fault(run: AnyRun, verb: str) -> None:
    """Raise ActionError if the network of the run does not have the fault *verb*. `ever-sent` has them for free."""
    network = run.setup.network
    if NETWORK_BUDGETS[verb] not in (FAULTS[network] or FAULTS["unordered"]):
        way_out = "it loses whole connections: write `disconnect`" if network == "tcp" else "write `network: tcp`"
        raise ActionError(f"`{verb}` does not work on the network {network}; {way_out}")


def is_saved(run: AnyRun) -> bool:
    """Check whether a search has written the scenario, so that its lines name every step."""
    return bool(run.instance.header.generated or run.instance.header.minimised)


def chosen_outcome(run: AnyRun, name: str, event: Event, choice: str | None) -> str | None:
    """Return the outcome that a line selects. Raise ActionError if it names none, and *event* has several."""
    if choice is not None or (choice := run.cluster.next_loss(name, event)) is not None:
        return choice
    outcomes = run.cluster.outcomes_to_choose(name, event)
    if run.cluster.write_fault is not None and len(outcomes) > 1:  # a sweep adds the losses of its fault by itself
        first, *others = (outcome.step.choice for outcome in outcomes)
        if all(other.startswith(f"{first}, ") for other in others):
            return first
        if CRASHED_IN_WRITE in outcomes[0].step.marks:  # after `tear writes`, even the first outcome names a loss
            return ""
    takes_first = getattr(event, "kind", None) == "fail_call"  # as in a program that offers only its oldest call
    if len(outcomes) > 1 and not takes_first and all(outcome.step.choice for outcome in outcomes):
        raise OpenChoice(f"this has {len(outcomes)} outcomes at {name}: {choices_of(outcomes)}")
    return "" if len(outcomes) > 1 else None
