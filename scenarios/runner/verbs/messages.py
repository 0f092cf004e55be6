"""Messages: deliver, drop, duplicate, delay, reorder, hold, release, settle, flush."""

from __future__ import annotations

from checker.model.network import segment_kind
from checker.model.preemption import LOOP_TURN
from scenarios.language import tree
from scenarios.language.terms import Pattern
from scenarios.runner.cluster import scheduler
from scenarios.runner.cluster.clock import TICK_MS
from scenarios.runner.cluster.controlled import describe_envelope
from scenarios.runner.cluster.messages import Envelope, Hold
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, NothingToActOn
from scenarios.runner.run import AnyRun
from scenarios.runner.verbs.acting import acting, chosen_outcome, expect_fault, is_saved


def matches(run: AnyRun, statement: tree.Statement, pattern: Pattern, *, to_deliver: bool = False) -> list[Envelope]:
    """Return the messages that match *pattern*, oldest first.

    Raise NothingToActOn if there are none. The error says where other matches are, or which messages there are.
    """
    matcher, messages = run.resolver(statement).matcher(pattern), run.cluster.messages
    envelopes = messages.matching(matcher, to_deliver=to_deliver)
    if envelopes:
        return envelopes
    held = next((envelope for envelope in messages.matching(matcher) if messages.is_held(envelope)), None)
    if held is not None:
        hold = messages.holds_on(held)[0]
        name = "all" if hold == _unnamed(messages.holds[hold].line) else hold
        raise NothingToActOn(f"{describe_envelope(held)} is held by `{hold}`: write `release {name}` first")
    stages = messages.describe_stages(matcher)
    others = "; ".join(map(describe_envelope, messages.live[:3])) if run.instance.header.system and not stages else ""
    if others and any(segment_kind(envelope.message) == "connect" for envelope in messages.live):
        others += ". If the message waits for its connection, deliver the `connect` and its `accept` first"
    found = f"matches: {stages or 'none was ever sent'}{f'; in flight: {others}' if others else ''}"
    raise NothingToActOn(f"no message matches `{matcher.text}`; {found}")


def deliver(run: AnyRun, statement: tree.Deliver) -> None:
    """Deliver the oldest match, or all present matches."""
    cluster, chosen = run.cluster, matches(run, statement, statement.pattern, to_deliver=True)
    for envelope in chosen if statement.every else chosen[:1]:
        if not envelope.live and not run.setup.network_rules.keeps_messages:
            continue  # lost by what the one before it caused
        problem = cluster.obstacle(envelope)
        if problem is not None:
            raise NothingToActOn(f"{describe_envelope(envelope)} cannot be delivered: {problem}")
        for answer in () if is_saved(run) else cluster.answers_ahead_of(envelope):
            cluster.deliver(answer)
        event = cluster.event_of(envelope)
        choice = None if cluster.is_cut_off(envelope) else chosen_outcome(run, envelope.target, event, statement.choice)
        if choice:
            cluster.choose(envelope.target, event, choice)  # raises before the message moves
        cluster.deliver(envelope, choice=choice)


def drop(run: AnyRun, statement: tree.Drop) -> None:
    """Drop every matching message. A request to connect can be lost on any network."""
    if statement.pattern.type != "connect":
        expect_fault(run, "drop")
    for envelope in matches(run, statement, statement.pattern):
        run.cluster.drop(envelope)


def duplicate(run: AnyRun, statement: tree.Duplicate) -> None:
    """Copy the oldest match."""
    expect_fault(run, "duplicate")
    run.cluster.duplicate(matches(run, statement, statement.pattern)[0])


def delay(run: AnyRun, statement: tree.Delay) -> None:
    """Delay the matches."""
    amount = run.resolver().number(statement.amount.value)
    for envelope in matches(run, statement, statement.pattern):
        envelope.is_delayed = True
        if statement.amount.unit == "steps":
            envelope.not_before_step = run.cluster.step_count + amount
        else:
            if envelope.stage == "sent":
                run.cluster.leave(envelope)
            envelope.due = run.cluster.clock.now + amount * (TICK_MS if statement.amount.unit == "ticks" else 1)


def reorder(run: AnyRun, statement: tree.Reorder) -> None:
    """Change the order of the matches."""
    if run.setup.network_rules.is_ordered:
        raise ActionError(f"the network {run.setup.network} keeps the order of messages: write `network: unordered`")
    envelopes = matches(run, statement, statement.pattern)
    if sorted(statement.order) != list(range(1, len(envelopes) + 1)):
        raise ActionError(f"{len(envelopes)} messages match; name each of 1 to {len(envelopes)} once")
    ordered = [envelopes[position - 1] for position in statement.order]
    run.cluster.run.reorder([envelope.packet for envelope in ordered])
    for envelope, due in zip(ordered, sorted(envelope.due for envelope in envelopes), strict=True):
        envelope.due = due


def _unnamed(line: int) -> str:
    """Return the key of a hold without a name."""
    return f"line {line}"


def hold(run: AnyRun, statement: tree.Hold) -> None:
    """Hold matches until the release."""
    messages = run.cluster.messages
    name = statement.name or _unnamed(statement.span.line)
    if name in messages.holds:
        raise ActionError(f"there is a hold `{name}` already")
    messages.hold(Hold(name, run.resolver(statement).matcher(statement.pattern), statement.span.line))


def release(run: AnyRun, statement: tree.Release) -> None:
    """End one hold, or all of them."""
    holds = run.cluster.messages.holds
    if not holds or (statement.name is not None and statement.name not in holds):
        raise NothingToActOn(f"there is no hold `{statement.name}`" if statement.name else "nothing is held")
    for name in [statement.name] if statement.name is not None else list(holds):
        run.cluster.messages.release(name)


def settle(run: AnyRun, statement: tree.Settle) -> None:
    """Deliver messages until none is left or unread. A file with `start` or `loop_turn` takes those events itself."""
    cluster, names = run.cluster, run.servers_or_all(statement.servers, statement)
    written = {one.kind for one in tree.walk_all(run.instance.statements) if isinstance(one, tree.Event)}
    for name in () if "start" in written else names:
        cluster.finish_start(name)
    turning = () if LOOP_TURN in written else names
    scheduler.settle(cluster, names, lambda: any(map(cluster.finish_postponed, turning)))


def flush(run: AnyRun, statement: tree.Flush) -> None:
    """Send the messages in outboxes."""
    moved = [run.cluster.flush(name) for name in acting(run, statement, statement.servers)]
    if not any(moved):
        raise NothingToActOn("there is nothing in the outbox")


HANDLERS: Handlers = {
    tree.Deliver: deliver,
    tree.Drop: drop,
    tree.Duplicate: duplicate,
    tree.Delay: delay,
    tree.Reorder: reorder,
    tree.Hold: hold,
    tree.Release: release,
    tree.Settle: settle,
    tree.Flush: flush,
}
