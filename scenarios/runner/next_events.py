"""Lists the events that can happen next in a run, each as a line of the scenario language, with its effect.

A step is a pure function, so the effect of an event is known without carrying it out.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import TypeAlias

from attrs import evolve, frozen

from checker.model.abilities import abilities_of
from checker.model.faults.table import MEDIA_KINDS
from checker.model.faults.write_faults import POWER_FAILURE
from checker.model.state_space import FAULTS
from checker.model.step_runner import StepOutcome
from checker.model.system import Event, Step
from checker.traces.departures import result_of
from checker.traces.fitting import counted
from checker.traces.lines import contrast
from checker.traces.recording import DescribedState
from checker.traces.signature import FIGURE_2
from checker.traces.trace import Departure, FieldChange
from checker.views.own_fields import own_changes, own_description
from scenarios.language.vocabulary import NETWORK_BUDGETS
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.trace_recorder import choice_in_line, name_of


@frozen
class Effect:
    """The effect of an event: the fields that change, the types of the messages sent, and the answers to the outside.

    `problem` is an exception. `violates` has the properties that hold so far, and would not after the event. `lost`
    says why a message would be lost instead of being handled. `departure` says what the reference would do instead, if
    the rules have been changed. `words` has the changes as the dialect says them.
    """

    changes: tuple[FieldChange, ...] = ()
    sends: tuple[str, ...] = ()
    replies: tuple[str, ...] = ()
    problem: str = ""
    violates: tuple[str, ...] = ()
    lost: str = ""
    departure: str = ""
    words: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        """Return whether the event changes any server, or would by the standard rules."""
        return bool(self.changes or self.sends or self.replies or self.problem or self.departure)

    def __str__(self) -> str:
        words = [f"violates {name}" for name in self.violates]
        words += [self.problem] if self.problem else []
        words += self.words
        words += [
            f"sends {counted(count, 'message') if kind == 'any' else f'{count} {kind}'}"
            for kind, count in Counter(self.sends).items()
        ]
        words += [
            f"{reply}{'' if count == 1 else f' ({count} times)'}" for reply, count in Counter(self.replies).items()
        ]
        return ", ".join(words) or (f"lost, because {self.lost}" if self.lost else "changes nothing")


@frozen
class NextEvent:
    """An event that can happen now. `line` makes it happen, `server` is where.

    `message` is the number of the message that the event is about. `effect` is None for faults, whose effect is plain.
    `detail` tells events of one verb apart: it is their outcome, or the other end of a connection.
    """

    verb: str
    server: str
    line: str
    effect: Effect | None = None
    message: int | None = None
    detail: str = ""


_EffectOf: TypeAlias = Callable[[str, Event, StepOutcome], Effect | None]


def next_events(cluster: Cluster, *, with_effects: bool = True, skipped: Collection[str] = ()) -> Iterator[NextEvent]:
    """Yield the events that can happen now, server by server: first its own, then those of the messages to it.

    The *skipped* kinds of local events are not tried.
    """
    effect_of: _EffectOf = partial(_effect, cluster) if with_effects else lambda *_: None
    for name in cluster.names:
        yield from _own_events(cluster, name, effect_of, skipped)
        yield from _links(cluster, name)
        for peer in (
            cluster.names[cluster.names.index(name) + 1 :] if cluster.setup.network_rules.has_connections else ()
        ):
            ends = " ".join(map(cluster.setup.name_in_line, (name, peer)))
            yield NextEvent("disconnect", name, f"disconnect {ends}", detail=peer)
        for envelope in cluster.messages.deliverable:
            if envelope.target == name:
                yield from _message_events(cluster, envelope, effect_of)


def _own_events(cluster: Cluster, name: str, effect_of: _EffectOf, skipped: Collection[str]) -> Iterator[NextEvent]:
    """Yield the local events of *name*, then `flush` or `resume`, then its crash or restart."""
    kinds = [kind.name for kind in cluster.setup.kinds.values() if kind.name not in skipped and kind not in MEDIA_KINDS]
    written = cluster.setup.name_in_line(name)
    if name in cluster.pauses.paused:
        yield NextEvent("resume", name, f"resume {written}")
    elif cluster.is_up(name) or "crash" in cluster.setup.kinds:
        for kind in kinds:
            yield from () if kind in ("crash", "restart") else _local_events(cluster, name, kind, effect_of)
        if cluster.messages.of(name, "sent"):
            yield NextEvent("flush", name, f"flush {written}")
    for kind in ("crash", "restart"):
        for event in _local_events(cluster, name, kind, effect_of) if kind in kinds else ():
            effect = Effect() if event.effect is None else event.effect
            is_plain = not (effect.departure or effect.violates or effect.problem)
            yield evolve(event, effect=None) if is_plain else event


def _local_events(cluster: Cluster, name: str, kind: str, effect_of: _EffectOf) -> Iterator[NextEvent]:
    line, event = cluster.line_for(name, kind), cluster.local_event(kind)
    if line is None:
        return
    verb = cluster.verb_for(kind, line)
    outcomes = cluster.outcomes(name, event)
    if kind not in ("crash", "restart") and any(outcome.step.choice for outcome in outcomes):
        line = cluster.setup.choosing_line(kind, name)
    for outcome in outcomes:
        effect = effect_of(name, event, outcome)
        choice = choice_in_line(outcome.step.choice) or ' ("")' * (kind == POWER_FAILURE and len(outcomes) > 1)
        yield NextEvent(verb, name, line + choice, effect, detail=outcome.step.choice)


def _links(cluster: Cluster, name: str) -> Iterator[NextEvent]:
    spared = {name, *abilities_of(cluster.system)._client_names}  # `isolate` cuts off only a client that it names
    others = [other for other in cluster.names if other not in spared]
    cut = _cut_from(cluster, name)
    if cluster.is_up(name) and any(not {(name, other), (other, name)} <= cluster.cut for other in others):
        yield NextEvent("isolate", name, f"isolate {cluster.setup.name_in_line(name)}")
    if any(len(_cut_from(cluster, other)) <= len(cut) for other in cut):  # heal the server that was isolated
        yield NextEvent(
            "heal", name, f"heal {cluster.setup.name_in_line(name)} | {' '.join(map(cluster.setup.name_in_line, cut))}"
        )


def _cut_from(cluster: Cluster, name: str) -> list[str]:
    """Return the servers and clients that have a cut link to *name*, or from it."""
    return sorted({end for link in cluster.cut if name in link for end in link} - {name})


def _message_events(cluster: Cluster, envelope: Envelope, effect_of: _EffectOf) -> Iterator[NextEvent]:
    name, number = envelope.target, envelope.number
    if not cluster.messages.is_held(envelope) and cluster.obstacle(envelope) is None:
        line, event = _message_line("deliver", cluster, envelope), cluster.event_of(envelope)
        if cluster.is_cut_off(envelope):
            lost = "the link is cut" if cluster.is_up(name) else f"{name} is down"
            yield NextEvent("deliver", name, line, Effect(lost=lost), number)
        else:
            for outcome in cluster.outcomes(name, event):
                effect = effect_of(name, event, outcome)
                choice = outcome.step.choice
                yield NextEvent("deliver", name, line + choice_in_line(choice), effect, number, choice)
    for verb in ("drop", "duplicate"):
        if NETWORK_BUDGETS[verb] in FAULTS[cluster.setup.network]:
            yield NextEvent(verb, name, _message_line(verb, cluster, envelope), None, number)


def _message_line(verb: str, cluster: Cluster, envelope: Envelope) -> str:
    """Return the line that lets *verb* act on *envelope* alone."""
    name = evolve(name_of(cluster.setup, envelope, cluster.messages.deliverable), nth=None)
    alike = cluster.messages.matching(name.matcher(cluster.setup), to_deliver=verb == "deliver")
    place = alike.index(envelope)
    is_first_meant = verb != "drop" or len(alike) == 1  # `drop` acts on all matches, other verbs on the first
    return f"{verb} {name if place == 0 and is_first_meant else evolve(name, nth=place + 1)}"


def _effect(cluster: Cluster, name: str, event: Event, outcome: StepOutcome) -> Effect:
    """Return the effect of one *outcome* of *event* at *name*."""
    setup, before, step = cluster.setup, cluster.servers[name], outcome.step
    result = result_of(step, outcome.violations)
    departure = cluster.recorder.departure_of(name, before, event, result)
    instead = "" if departure is None else _departure_text(departure)
    if isinstance(result, str):
        return Effect(problem=f"raises {result}", departure=instead)
    old, new = (DescribedState.of(setup.system, setup.actors[name], state) for state in (before, step.state))
    changes = new.changes_since(old, name)
    words = tuple(filter(None, map(setup.describe_change, changes)))
    if not (changes or step.sends or step.outputs):  # an adapter's view may hide the change
        changes = own_changes(name, own_description(setup.system, before), own_description(setup.system, step.state))
    return Effect(
        changes,
        tuple(setup.message_type(send.message) for send in step.sends),
        tuple(map(setup.describe_output, step.outputs)),
        violates=_violated_by(cluster, name, event, step),
        departure=instead,
        words=words or tuple(Setup.describe_change(setup, change) for change in changes),
    )


def _departure_text(departure: Departure) -> str:
    if departure.reference == FIGURE_2:
        return "; ".join(f"breaks {rule.name}: {rule.reference}" for rule in departure.differences)
    return f"{departure.reference}: {contrast(departure)[1]}"


def _violated_by(cluster: Cluster, name: str, event: Event, step: Step) -> tuple[str, ...]:
    """Return the properties that hold so far, and that *step* of the server *name* would violate."""
    found = cluster.run.peek_violations(cluster.indexes[name], event, step)
    known = {violation.property for violation in cluster.violations} | cluster.ignored.keys()
    return tuple(dict.fromkeys(violation.property for violation in found if violation.property not in known))
