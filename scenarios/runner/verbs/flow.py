"""Events and flow: the events of a system, advance, step, run until, pause, resume."""

from __future__ import annotations

from typing import Final

from checker.errors import did_you_mean
from checker.model.abilities import abilities_of
from checker.model.faults.searched_events import FAIL_OTHER_CALL, REFUSE_CONNECT, connect_name
from checker.model.faults.without import event_hint
from checker.model.faults.write_faults import POWER_FAILURE, armed_by, arming_kind
from checker.model.network import QUEUE_FULL, has_answers, segment_kind
from checker.model.system import ClientCommand
from scenarios.language import tree
from scenarios.language.terms import Pattern, Selector
from scenarios.runner.cluster import scheduler
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.pauses import ScenarioPausePoint
from scenarios.runner.cluster.write_faults import ArmedFault
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, NothingToActOn, NotReached, Unresolved
from scenarios.runner.node_clocks import NodeClocks, has_clocks
from scenarios.runner.resolving import pattern_text
from scenarios.runner.run import AnyRun
from scenarios.runner.verbs.acting import acting, chosen_outcome, is_saved, not_running, wait_within

_ALL: Final = (Selector("all", "group"),)


def event(run: AnyRun, statement: tree.Event) -> None:
    """Let a local event of the system happen."""
    cluster, kind = run.cluster, statement.kind
    if (fault := armed_by(kind)) and run.setup.write_fault_class is ArmedFault:
        run.setup.add_kind(arming_kind(*fault))
    if run.setup.kind(kind) is None:
        hint = event_hint(kind) or did_you_mean(kind, list(run.setup.kinds))
        raise ActionError(f"this system has no event {kind!r}; {hint}")

    def objection(name: str) -> str | None:
        if name in cluster.pauses.paused or (name in cluster.down and "crash" not in run.setup.kinds):
            return not_running(run)(name)
        is_possible = cluster.outcomes_for(name, cluster.local_event(kind), statement.choice)
        return None if is_possible else f"`{kind}` is impossible at {name} now"

    for name in acting(run, statement, statement.servers, objection):
        choice = chosen_outcome(run, name, cluster.local_event(kind), statement.choice)
        if fault and fault[0] == POWER_FAILURE and run.sweep_points is not None and not is_saved(run):
            cluster.armed.add(name)  # A saved step names its loss.
        if kind == FAIL_OTHER_CALL.kind and has_answers(run.setup.system) and not is_saved(run):
            _withdraw_connect(cluster, name, choice)
        if kind in ("crash", "restart"):
            (cluster.crash if kind == "crash" else cluster.start)(name, choice=choice)
        else:
            cluster.local(name, kind, choice)


def _withdraw_connect(cluster: Cluster, name: str, choice: str | None) -> None:
    """Lose the `connect` that the outcome *choice* of `fail_call` refuses. Raise NothingToActOn if it is too late."""
    if REFUSE_CONNECT not in cluster.setup.kinds.values():
        return
    chosen = cluster.choose(name, cluster.local_event(FAIL_OTHER_CALL.kind), choice or "").step.choice
    if any(one.step.choice == chosen for one in cluster.outcomes_for(name, FAIL_OTHER_CALL, choice)):
        return
    for peer in cluster.names:
        if f"{chosen},".startswith((f"{connect_name(peer)},", f"{connect_name(peer)} #")):
            between = cluster.messages.between(name, peer)
            pending = [one for one in between if one.packet.connecting_actor == cluster.indexes[name]]
            if [segment_kind(one.message) for one in pending] == ["connect"]:
                cluster.drop(pending[0])
            elif pending or QUEUE_FULL in cluster.marks[peer]:
                raise NothingToActOn(
                    f"{peer} may accept this connection, so it cannot be refused: write `refuse connect at {name}` "
                    f"before the call, or `disconnect {name} {peer}`"
                )


def command(run: AnyRun, statement: tree.Command) -> None:
    """Give servers the command of a client."""
    if not getattr(run.setup.system, "takes_commands", False):
        way_out = 'give ObjectSystem `on_command`, announce `"commands": true`, or set `takes_commands` in your System'
        raise ActionError(f"this system takes no commands; {way_out}")
    sent = ClientCommand(statement.client, run.resolver().text(statement.words))

    def objection(name: str) -> str | None:
        return not_running(run)(name) or (None if run.cluster.outcomes(name, sent) else f"{name} does not take it now")

    for name in acting(run, statement, statement.servers, objection):
        run.cluster.command(name, sent, chosen_outcome(run, name, sent, statement.choice))


def advance(run: AnyRun, statement: tree.Advance) -> None:
    """Let time pass for all servers."""
    if has_clocks(run):
        NodeClocks(run, takes_turns=True).wait(statement.duration.milliseconds)
    else:
        run.cluster.advance(statement.duration.milliseconds)


def elapse(run: AnyRun, statement: tree.ElapseFor) -> None:
    """Let time pass on the clocks of the nodes, without any event that is no timer, tick or background work."""
    clocks = NodeClocks(run, takes_turns=False)
    clocks.wait(clocks.milliseconds_of(statement.amount))


def step(run: AnyRun, statement: tree.Step) -> None:
    """Let the fair scheduler take a number of steps."""
    for _ in range(run.resolver().number(statement.count)):
        if not run.cluster.step():
            raise NothingToActOn("no event is possible")


def run_until(run: AnyRun, statement: tree.RunUntil) -> None:
    """Run the fair scheduler until the condition holds."""
    if not wait_within(run, statement.within, run.test(statement.condition)):
        failed = run.failed_part(statement.condition)
        raise NotReached(f"the condition was not reached: {failed.label if failed is not None else ''}")


def pause(run: AnyRun, statement: tree.Pause) -> None:
    """Pause servers now, or at a pause point."""
    if isinstance(statement.point, tree.PauseOnMessage):
        _run_until_sent(run, statement, statement.point.pattern)
    if statement.point is None or isinstance(statement.point, tree.PauseOnMessage):
        for name in acting(run, statement, statement.servers or _ALL):
            run.cluster.pause(name)
        return
    for name in run.servers_of(statement):
        run.cluster.pauses.points.append(_point(run, statement, name))


def _run_until_sent(run: AnyRun, statement: tree.Pause, pattern: Pattern) -> None:
    """Run until a matching message was sent and nobody has handled it. The pattern is resolved after each step."""

    def is_waiting() -> bool:
        try:
            return bool(run.cluster.messages.matching(run.resolver(statement).matcher(pattern)))
        except Unresolved:
            return False

    if abilities_of(run.setup.system)._real_servers:  # The scheduler would let each client time out in its handshake.
        is_sent = NodeClocks(run, takes_turns=True).wait(scheduler.FOREVER_MS, is_waiting)
    else:
        is_sent = run.cluster.run_until(is_waiting, milliseconds=scheduler.FOREVER_MS)
    if not is_sent:
        raise NotReached(f"no message `{pattern_text(pattern)}` was sent in {scheduler.FOREVER_MS / 1000:g} s")


def _point(run: AnyRun, statement: tree.Pause, name: str) -> ScenarioPausePoint:
    resolver, line = run.resolver(statement), statement.span.line
    match statement.point:
        case tree.PauseAtMessage(side, moment, pattern):
            matcher = resolver.matcher(pattern)
            return ScenarioPausePoint(
                name, f"{side} {moment} {matcher.text}", line, moment=(side, moment), matcher=matcher
            )
        case tree.PauseWhen(condition):
            return ScenarioPausePoint(name, "when the condition holds", line, when=run.test(condition))
    raise ActionError("this system has no such pause point")


def resume(run: AnyRun, statement: tree.Resume) -> None:
    """Resume paused servers. `resume all` accepts that none is paused, because a crash also ends a pause."""
    paused = run.cluster.pauses.paused
    if statement.servers in ((), _ALL) and not paused:
        return
    names = acting(
        run, statement, statement.servers or _ALL, lambda name: None if name in paused else f"{name} is not paused"
    )
    for name in names:
        run.cluster.resume(name)


HANDLERS: Handlers = {
    tree.Event: event,
    tree.Command: command,
    tree.Advance: advance,
    tree.ElapseFor: elapse,
    tree.Step: step,
    tree.RunUntil: run_until,
    tree.Pause: pause,
    tree.Resume: resume,
}
