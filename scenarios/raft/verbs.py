"""The verbs of every Raft. They resolve a line, call `checker/raft/operations`, and explain a failure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable
from contextlib import suppress
from functools import partial
from typing import TypeAlias

from checker.errors import USER_ERRORS
from checker.model.describing.debugging import DEBUGGING
from checker.model.step_runner import describe_error
from checker.model.system import State
from checker.raft.features import EXPIRE_TRANSFER, PASS_TIME
from checker.raft.operations import elections, progress, timers
from checker.raft.view import CANDIDATE, FOLLOWER, view_of
from raftframe import events as ev
from raftframe.effects import Timer
from raftframe.membership import Change, ChangeStyle
from scenarios.language import tree
from scenarios.language.terms import Selector, Selectors
from scenarios.raft import timed_verbs
from scenarios.raft import tree as raft
from scenarios.raft.adapter.portable import is_conformance
from scenarios.raft.clients import Operation
from scenarios.raft.cluster import RaftCluster
from scenarios.raft.reader import written_command
from scenarios.raft.store import HINT, NO_VALUE, NOTHING, command_text, is_operation
from scenarios.runner.cluster.pauses import ScenarioPausePoint
from scenarios.runner.cluster.scheduler import FOREVER_MS
from scenarios.runner.cluster.values import Plain, shown
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, NothingToActOn, NotReached
from scenarios.runner.results import UnmetPremise
from scenarios.runner.run import ScenarioRun
from scenarios.runner.verbs import flow
from scenarios.runner.verbs.acting import acting, not_down, not_running, not_up
from scenarios.runner.waiting import wait_until

RaftRun: TypeAlias = ScenarioRun[RaftCluster]


# Elections


def _indexes(run: RaftRun, selectors: Selectors, statement: tree.Statement | None = None) -> list[int]:
    """Return the selected servers, or all."""
    names = run.servers_or_all(selectors, statement)
    return [run.cluster.indexes[name] for name in names]


def _voters(run: RaftRun, name: str, named: Selectors) -> list[int] | None:
    """Return the voters that *name* reaches, or None if it leads on after a restart, and none of them deposes it.

    Raise NothingToActOn if it leads without a restart.
    """
    control, server = run.cluster.control, run.cluster.indexes[name]
    voters = elections.voters_of(control, server, _indexes(run, named))
    if control.leads(server) and server not in control.restarted_leaders:
        raise NothingToActOn(f"{name} leads already, term {control.view(server).term}")
    return voters if elections.step_down(control, server, voters) else None


def candidates(run: RaftRun, statement: raft.Elect) -> list[str]:
    """Return the servers that *statement* names, or else the one that is most likely to win."""
    if statement.servers:
        return acting(run, statement, statement.servers)
    cluster = run.cluster
    running = {index: cluster.view(name) for name, index in cluster.indexes.items() if cluster.is_running(name)}
    if not (likely := elections.likely_winners(running, cluster.names, cluster.run.cut)):
        raise NothingToActOn("no server can campaign: each leads, is paused or is down")
    return [cluster.names[likely[0]]]


def elect(run: RaftRun, statement: raft.Elect) -> None:
    """Elect each server, delivering only messages about votes, or check that it is not elected."""
    cluster = run.cluster
    for name in candidates(run, statement):
        if (voters := _voters(run, name, statement.voters)) is None:
            continue
        is_elected = elections.elect(cluster.control, cluster.indexes[name], voters, is_refused=statement.refused)
        if not statement.refused and not is_elected:
            view, rounds = cluster.view(name), cluster.control.limits.elections
            raise NothingToActOn(f"{name} was not elected in {rounds} rounds: it is {view.role} in term {view.term}")
        if statement.refused and is_elected:
            run.fail("elect", f"{name} leads, term {cluster.view(name).term}", statement)


def campaign(run: RaftRun, statement: raft.Campaign) -> None:
    """Make the server a candidate of a new term. If it needs pre-votes for that, deliver them."""
    cluster = run.cluster
    (name,) = acting(run, statement, (statement.server,))
    if (voters := _voters(run, name, statement.voters)) is None:
        return
    if not elections.campaign(cluster.control, cluster.indexes[name], voters):
        raise NothingToActOn(f"{name} does not become a candidate: it is {cluster.view(name).role}")


def expire(run: RaftRun, statement: raft.Expire) -> None:
    """Let a follower forget its leader, or a leader give its transfer up and miss its quorum, or only one of these."""
    cluster, meaning = run.cluster, statement.meaning

    def objection(name: str) -> str | None:
        if timers.can_expire(cluster.control, cluster.indexes[name], meaning):
            return None
        return f"{name} has no {'transfer' if meaning == EXPIRE_TRANSFER else 'lease'} that could expire"

    for name in acting(run, statement, statement.servers, objection):
        timers.expire(cluster.control, cluster.indexes[name], meaning)


def expire_lease(run: RaftRun, statement: raft.ExpireLease) -> None:
    """Let the read lease of leaders run out. A leader without one is left alone: it would only step down."""
    if not run.cluster.control.traits.has_lease():
        raise NothingToActOn("this Raft has no read lease")
    expire(run, statement)


def pass_time(run: RaftRun, statement: raft.PassTime) -> None:
    """Let followers tick until their next tick would start an election."""
    cluster = run.cluster

    def objection(name: str) -> str | None:
        is_follower = cluster.is_running(name) and cluster.view(name).role == FOLLOWER
        return None if is_follower else f"{name} is no running follower"

    names = acting(run, statement, statement.servers, objection)
    due = [name for name in names if not cluster.control.fire(cluster.indexes[name], PASS_TIME)]
    if due and (due == names or any(selector.kind != "group" for selector in statement.servers)):
        has_timer = cluster.control.can(cluster.indexes[due[0]], "timeout")
        problem = "was not reset: it fires with the next tick" if has_timer else "is off"
        raise NothingToActOn(f"the election timer of {due[0]} {problem}")


def timeout(run: RaftRun, statement: raft.Timeout) -> None:
    """Fire the election timer. A leader ignores it."""
    for name in acting(run, statement, statement.servers):
        run.cluster.fire(name, Timer.ELECTION)


def heartbeat(run: RaftRun, statement: raft.Heartbeat) -> None:
    """Fire the heartbeat timer, which only leaders have."""
    running = not_running(run)

    def objection(name: str) -> str | None:
        return running(name) or (None if run.cluster.leads(name) else f"{name} does not lead: no heartbeat")

    for name in acting(run, statement, statement.servers, objection):
        run.cluster.fire(name, Timer.HEARTBEAT)


# Messages


def settle(run: RaftRun, statement: tree.Settle) -> None:
    """Deliver the messages to the servers, and let them do their own work, until none is left. No timer fires."""
    cluster, group = run.cluster, _indexes(run, statement.servers, statement)
    for name in (cluster.names[server] for server in group):
        if cluster.is_running(name) and cluster.has_output(name):  # its replies have waited at a pause point
            cluster.flush(name)
    cluster.control.settle(group, lambda packet: packet.target in group)


def exchange(run: RaftRun, statement: raft.Exchange) -> None:
    """Deliver the messages among the servers, and let their leaders send heartbeats as long as that may help."""
    group = _indexes(run, statement.servers, statement)
    progress.exchange(run.cluster.control, group, None if statement.until is None else run.test(statement.until))
    failed = None if statement.until is None else run.failed_part(statement.until)
    if failed is not None:
        _excuse_silent_candidates(run, statement, group)
        raise NothingToActOn(f"the cluster is quiescent, and {failed.label}")


def _excuse_silent_candidates(run: RaftRun, statement: raft.Exchange, group: Collection[int]) -> None:
    """Count a scenario of the suite as not exercised if a candidate has dropped a request, which Raft allows.

    It may not have connected yet. The recovery check convicts a Raft that never sends the request.
    """
    control = run.cluster.control
    is_needed = run.current is statement and not run.unmet_premise  # after `try`, the scenario goes on
    for server in group if is_needed and is_conformance(run.instance.path, run.instance.header) else ():
        if control.view(server).role == CANDIDATE and elections.has_unasked_voter(control, server, group):
            reason = f"{run.cluster.names[server]} has not asked each voter for its vote"
            run.unmet_premise = UnmetPremise(run.outermost_line(statement), reason)


def resend(run: RaftRun, statement: raft.Resend) -> None:
    """Deliver each distinct message that matches and was ever sent, unless its link is cut or its target is paused."""
    cluster, matcher = run.cluster, run.resolver(statement).matcher(statement.pattern)
    if run.setup.network_rules.is_ordered:
        raise NothingToActOn(f"the network {run.setup.network} repeats no message; write `requires: reordering`")
    sent = cluster.ever_sent(matcher)
    chosen = [one for one in sent if not cluster.is_cut_off(one) and one.target not in cluster.pauses.paused]
    if not chosen:
        raise NothingToActOn(f"no message matches `{matcher.text}` on a link that works")
    for envelope in reversed(chosen) if statement.is_reversed else chosen:
        if statement.choice:
            cluster.choose(envelope.target, cluster.event_of(envelope), statement.choice)  # raises before the copy
        cluster.resend(envelope, statement.choice)


# Clients


def _name_of_leader(cluster: RaftCluster, leader: int | None) -> str:
    if leader is None:
        raise NothingToActOn(f"no leader has a majority behind it after {FOREVER_MS / 1000:g} s")
    return cluster.names[leader]


def text_of(run: RaftRun, statement: raft.Client) -> str:
    """Return the command of *statement*."""
    return command_text(statement.words, run.resolver().text, run.cluster.setup.has_store)


def client(run: RaftRun, statement: raft.Client) -> None:
    """Give a command or a read to the chosen server. Without one, run until there is a stable leader first."""
    cluster, control, text = run.cluster, run.cluster.control, text_of(run, statement)
    command = cluster.clients.sent(statement.client, text).operation if statement.repeats else parse(run, text)
    is_read = cluster.is_read(command)
    expects_other = statement.outcome is not None and statement.outcome.word != "ok"
    may_be_refused = is_read or expects_other or statement.allows_any_outcome

    def accepts(server: int) -> bool:
        return cluster.accepts(cluster.names[server])

    if statement.target is not None:
        (name,) = acting(run, statement, (statement.target,))
    else:
        name = _name_of_leader(cluster, progress.await_leader(control))
    if not may_be_refused and (statement.target is None or statement.outcome is not None):
        leader = progress.await_acceptance(control, cluster.indexes[name], accepts, follows=statement.target is None)
        name = _name_of_leader(cluster, leader)
    if command == "append" and progress.awaits_own_entry(control, cluster.indexes[name], accepts):
        log, operation = cluster.view(name).log, begin(run, statement, follows=False)
        cluster.ask(operation, name)
        operation.counts_as_started, cluster.entries[operation.name] = True, (log.last_index, log.at(log.last_index))
        return
    if not (statement.via or may_be_refused):
        progress.fail_calls_until_accepted(control, cluster.indexes[name], accepts)
    takes = cluster.leads(name) if statement.repeats else cluster.accepts(name, is_read=is_read)
    if not (takes or statement.via or may_be_refused):
        view = cluster.view(name)
        cluster.busy_in_step = cluster.step_count if cluster.leads(name) and view.commit < view.log.last_index else None
        raise NothingToActOn(f"{name} takes no command: it is {view.role}")
    operation = begin(run, statement, follows=statement.via)
    cluster.ask(operation, name)
    if statement.outcome is not None:
        wait(run, statement, operation, statement.outcome)


def begin(run: RaftRun, statement: raft.Client, *, follows: bool) -> Operation:
    """Return the new operation of *statement*. Its client may follow redirects."""
    text, clients = text_of(run, statement), run.cluster.clients
    if statement.repeats:
        operation = clients.repeat_operation(statement.client, text, statement.name, follows)
    elif run.cluster.setup.has_store and not is_operation(text):
        raise ActionError(f"unknown operation `{text}`; {HINT}")
    else:
        command = run.cluster.setup.named(parse(run, text), statement.name)
        operation = clients.begin(statement.client, command, written_command(text), statement.name, follows)
    if statement.outcome is None and statement.name is None and (problem := _problem_with(run, operation.operation)):
        run.note_untested(f"the application refuses this command: {problem}", statement)  # no line can notice that
    return operation


def _problem_with(run: RaftRun, operation: Hashable) -> str | None:
    """Return why the application refuses *operation*, or None."""
    application = run.cluster.setup.application
    with suppress(Exception, SystemExit), DEBUGGING.quietly():  # the step of the leader reports it
        return None if application is None else application.problem_with(operation)
    return None


def parse(run: RaftRun, text: str) -> Hashable:
    """Return the operation for the command *text*. Raise ActionError if the application has none."""
    try:
        return run.cluster.setup.parse(text)
    except ValueError as error:
        raise ActionError(f"the application does not understand `{text}`: {error}") from error
    except USER_ERRORS as error:
        raise ActionError(f"the application raised {describe_error(error)} when it was given `{text}`") from error


def wait(run: RaftRun, statement: tree.Statement, operation: Operation, expected: raft.Outcome | None) -> None:
    """Run until *operation* is complete, and check that its outcome is *expected*."""
    if expected is None or expected.word != "pending":
        wait_until(run, lambda: operation.outcome != "pending", milliseconds=FOREVER_MS)
        if operation.outcome == "pending":
            raise NotReached(f"{operation.name} is {run.cluster.unanswered} after {FOREVER_MS / 1000:g} s")
    if expected is None:
        return
    run.has_waited = False  # The wait has ended, so a wrong answer is no loop.
    problem = _problem(run, operation, expected)
    if problem is None:
        run.record_pass()
    else:
        run.fail("expect", problem, statement)


def _problem(run: RaftRun, operation: Operation, expected: raft.Outcome) -> str | None:
    actual = f"{operation.name} is {operation.outcome}"
    if operation.answer_text:
        actual += f", with the {'result' if operation.outcome == 'ok' else 'reason'}: {operation.answer_text}"
    if not operation.has_outcome(expected.word):
        return actual
    is_missing = run.cluster.setup.has_store and operation.answer_text == NOTHING
    answers = NO_VALUE if is_missing else (operation.answer_text,)
    return actual if expected.values and run.resolver().text(expected.values) not in answers else None


def await_(run: RaftRun, statement: raft.Await) -> None:
    """Run until the operation has an outcome."""
    operation = run.cluster.clients.operations.get(statement.operation)
    if operation is None:
        raise NothingToActOn(f"no operation is called {statement.operation}")
    wait(run, statement, operation, statement.outcome)


# Operators


def _order_leader(run: RaftRun, statement: raft.Transfer | raft.Unreachable, event: Callable[..., ev.Event]) -> None:
    """Give the source of *statement* the *event* about its target."""
    cluster, verb = run.cluster, run.instance.vocabulary.verb_of(statement).name
    (source,) = acting(run, statement, (statement.source,))
    if not cluster.leads(source) and not (verb == "transfer" and cluster.is_misdirected(source)):
        raise NothingToActOn(f"{source} does not lead")
    target = statement.target and run.resolver().server(statement.target)
    cluster.order(source, event(target), f"{verb} {source} -> {target}" if target else f"{verb} {source}")


def reconfigure(run: RaftRun, statement: raft.Reconfigure) -> None:
    """Ask the leader for a membership change."""
    names: dict[str, tuple[str, ...]] = {"add": (), "learner": (), "remove": ()}
    for clause in statement.changes:
        names[clause.action] += run.resolver(statement).servers(clause.servers)
    try:
        change = Change(names["add"], names["learner"], names["remove"])
    except ValueError as error:
        raise ActionError(str(error)) from error
    joint = "explicit" if statement.leave == "explicit" else "implicit"
    style = ChangeStyle(joint if statement.style == "joint" else statement.style or "auto")
    text = " ".join(filter(None, (f"reconfigure {change}", statement.style, statement.leave)))
    request_change(run, statement, lambda client, serial: ev.Reconfigure(client, serial, change, style), text)


def request_change(
    run: RaftRun, statement: raft.Reconfigure | raft.LeaveJoint, event: Callable[[str, int], ev.Event], text: str
) -> None:
    """Send *event*. A refusal is an error unless the line expects it. `=> ok` waits until the change is committed."""
    cluster, expected = run.cluster, getattr(statement, "outcome", None)
    order = event("operator", 1 + sum(past.verb == "order" for past in cluster.recorder.replayable_events))
    if statement.target is None:
        if not (leaders := cluster.control.leaders(cluster.control.servers)):
            raise NothingToActOn("nobody leads")
        name = cluster.names[leaders[0]]
    else:
        (name,) = acting(run, statement, (statement.target,))
    name, outcome = cluster.change_members(name, order, text, expected and expected.word)
    if expected is None:
        if outcome in ("refused", "redirected"):
            raise NothingToActOn(f"{name} has {outcome} the change")
        return
    if outcome == "ok" == expected.word and not cluster.run_until(cluster.watch_change(name), milliseconds=FOREVER_MS):
        outcome = "pending"
    if outcome == expected.word:
        run.record_pass()
    else:
        run.fail("expect", f"the change is {outcome}", statement)


def stop(run: RaftRun, statement: raft.Stop) -> None:
    """Stop servers gracefully."""
    for name in acting(run, statement, statement.servers, not_up(run)):
        run.cluster.stop(name)


def start(run: RaftRun, statement: raft.Start) -> None:
    """Start servers that are down."""
    for name in acting(run, statement, statement.servers, not_down(run)):
        run.cluster.start(name, verb="start", empty=statement.empty)


def restart(run: RaftRun, statement: tree.Restart) -> None:
    """Start servers that are down. One that is running crashes first."""
    if "restart" not in run.setup.kinds:
        raise ActionError("this Raft keeps nothing on disk; write `requires: persistence`")
    for name in run.servers_of(statement):
        if run.cluster.is_up(name):
            run.cluster.crash(name)
        run.cluster.start(name, empty=statement.empty, choice=statement.choice)


def pause(run: RaftRun, statement: tree.Pause) -> None:
    """Pause servers, also `on` a role, a mark, a timer, or an index that is committed or applied."""
    point = statement.point
    if not isinstance(point, raft.PauseOn):
        flow.pause(run, statement)
        return
    resolver, line = run.resolver(statement), statement.span.line
    node = point.value  # Here `leader` is a role, and no server.
    value = node.name if isinstance(node, Selector) and node.kind == "role" else resolver.value(node)
    timer, is_reached = value if point.kind == "timer" else None, partial(_is_reached, point.kind, value)
    for name in resolver.servers(statement.servers):
        text = f"on {point.kind} {shown(value)}"
        run.cluster.pauses.points.append(ScenarioPausePoint(name, text, line, timer=timer, is_reached=is_reached))


def _is_reached(kind: str, value: Plain, before: State, after: State, marks: tuple[str, ...]) -> bool:
    then, now = view_of(before), view_of(after)
    if not (then.is_up and now.is_up) or kind == "timer":
        return False
    if kind in ("role", "substate"):
        return then.role != now.role == value if kind == "role" else value in marks
    first, last = (view.commit if kind == "commit" or view.applied is None else view.applied for view in (then, now))
    return isinstance(value, int) and first < value <= last


def recovers(run: RaftRun, statement: raft.Recovers) -> None:
    """Run the recovery check of a random simulation from here."""
    from scenarios.raft.recovery_check import check_recovery  # slow to import: the search

    check_recovery(run, statement)


HANDLERS: Handlers = {
    raft.Recovers: recovers,
    raft.Elect: elect,
    raft.Timeout: timeout,
    raft.Heartbeat: heartbeat,
    raft.Campaign: campaign,
    raft.Exchange: exchange,
    raft.Resend: resend,
    **dict.fromkeys((raft.Expire, raft.ExpireLeader, raft.ExpireTransfer, raft.ExpireQuorum), expire),
    raft.ExpireLease: expire_lease,
    raft.PassTime: pass_time,
    raft.Elapse: timed_verbs.elapse,
    raft.Measure: timed_verbs.measure,
    tree.Advance: timed_verbs.advance,
    tree.Eventually: timed_verbs.eventually,
    tree.RunUntil: timed_verbs.run_until,
    raft.Transfer: partial(_order_leader, event=ev.TransferLeadership),
    **dict.fromkeys((raft.Unreachable, raft.SnapshotFailed), partial(_order_leader, event=ev.ReportUnreachable)),
    raft.Reconfigure: reconfigure,
    raft.Stop: stop,
    raft.Start: start,
    tree.Restart: restart,
    tree.Pause: pause,
    tree.Settle: settle,
    raft.Client: client,
    raft.Await: await_,
}
