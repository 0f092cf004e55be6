"""Measures how an adapted Raft uses its timers. Each fact is a short run without faults, taken when it is first read.

The steps of a probe may depend on the fact that it measures. Such a probe states an assumption, and gets a stepper of
its own from `Facts.assuming`.

One run for all facts would lengthen the start-up: the events of the smoke test depend on some of them, and most
commands need only a few of the others.

The probes have three servers, and larger clusters share their results, except for the timers that a single server
counts. A probe of each size would take longer than the first runs.

Each command probes anew. A program may depend on any file, so an earlier result could be stale, and weaken a search
that then passes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import cached_property, wraps
from typing import Any, NamedTuple, TypeVar, cast

from checker.model.network import segment_kind
from checker.model.preemption import PREEMPTION
from checker.model.step_runner import describe_error
from checker.model.system import State, Step
from checker.objects.runtimes.base import TIMER
from checker.objects.system import ObjectSystem
from checker.objects.world.output import OUTPUT
from checker.raft.adapter import ticks
from checker.raft.adapter.fault_free import live_leader
from checker.raft.adapter.steps import KnownFacts, NamedTimers, StatedRaft, Stepper, connects
from checker.raft.adapter.timers import (
    LEAST_TICKS,
    MOST_IDLE_TIMEOUTS,
    MOST_TICKS,
    TIMEOUTS_OF_SILENCE,
    added_timers,
    callback_behind,
    sequences,
    timers_ms,
)
from checker.raft.view import PRE_VOTE

T = TypeVar("T")


class _Campaign(NamedTuple):
    """The first campaign of a new server. `Facts` explains each field."""

    timers: int = 0
    asks_in_turn: bool = False
    asks_later: bool = False
    connects_later: bool = False


@contextmanager
def probing() -> Iterator[None]:
    """Discard the servers' output, and preempt no thread. A probe measures the usual behaviour, and is in no report."""
    with OUTPUT.discarded(), PREEMPTION.only_if(False):
        yield


def _probe(*on_error: object, shared_from: int | None = 3) -> Callable[[Callable[[Facts], T]], cached_property[T]]:
    """Return a decorator for a fact, which is measured when it is first needed.

    A cluster with at least *shared_from* founders takes the result of three servers. If the probe raises, the fact is
    *on_error*, because a checked run will show the error. Without that argument, its reader gets the error.
    """

    def decorate(measure: Callable[[Facts], T]) -> cached_property[T]:
        @wraps(measure)
        def take(facts: Facts) -> Any:
            if facts.three and shared_from is not None and len(facts.stated.reader.founders) >= shared_from:
                return getattr(facts.three(), measure.__name__)
            try:
                with probing():
                    return measure(facts)
            except Exception as error:
                facts.errors[measure.__name__] = describe_error(error)
                if not on_error:
                    raise
                return on_error[0]

        return cached_property(take)

    return decorate


class Facts:
    """The measured behaviour of the Raft that is *stated*.

    three: returns the facts of the same Raft with three founders, unless it has them itself.
    working_timers: returns that field of `TrialResult`.
    timed_greetings: the types of the messages that a timer sends before a server can campaign.
    stepper: that of the adapter. The `original` one may look ahead, so a refused command keeps its number.
    errors: the error of each probe that has raised one.
    """

    def __init__(
        self,
        stated: StatedRaft,
        three: Callable[[], Facts] | None = None,
        working_timers: Callable[[], Collection[tuple[str, str]]] = tuple,
        timed_greetings: frozenset[str] = frozenset(),
    ) -> None:
        self.stated, self.three = stated, three
        self.working_timers, self.timed_greetings = working_timers, timed_greetings
        self.errors: dict[str, str] = {}
        known = cast(KnownFacts, self)  # mypy takes the probes for read-only attributes
        self.original = Stepper(known, is_forward_only=False)
        self.stepper = Stepper(known, is_forward_only=True)
        self._names, self._first = self.stepper.names, self.stepper.names[0]  # probes elect the first server

    def known(self) -> dict[str, Any]:
        """Return the facts that have been read so far."""
        return {name: one for name, one in vars(self).items() if isinstance(vars(Facts).get(name), cached_property)}

    def assuming(self, **results: object) -> Facts:
        """Return the known facts with *results*. All that is measured under this assumption stays with it."""
        other = Facts(self.stated, self.three, self.working_timers, self.timed_greetings)
        vars(other).update(self.known(), **results)
        return other

    def __str__(self) -> str:
        values = [f"{name}={value}" for name, value in self.known().items() if not name.startswith("_")]
        errors = (f"the probe {name.lstrip('_')} raised {error}" for name, error in self.errors.items())
        return "; ".join([", ".join(sorted(values)), *errors])

    # --- elections ----------------------------------------------------------------------------------------------------

    @contextmanager
    def _first_elections(self) -> Iterator[tuple[Stepper, list[tuple[int, Step, Step]]]]:
        """Yield the sequences of timer events with which a new server stands, behind a stepper for their states."""
        if self.original.counts_timers_live:
            with live_leader(self.original, []) as (cluster, live):
                yield live, self._elections_from(live, cluster.server(self._first).state)
        else:  # only saved states find the shortest of several outcomes
            yield self.original, self._saved_elections

    @cached_property
    def _saved_elections(self) -> list[tuple[int, Step, Step]]:
        system = self.stated.system
        return self._elections_from(self.original, system.initial(system.actors[0]))

    def _elections_from(self, stepper: Stepper, state: State) -> list[tuple[int, Step, Step]]:
        actor, kind = stepper.actor_of(self._first), stepper.events["timeout"]
        is_whole = kind in ("timeout", "election_timeout") and kind != stepper.timer
        idle = MOST_IDLE_TIMEOUTS if is_whole else MOST_TICKS
        return sequences(stepper.system, actor, state, kind, stepper.campaigns, MOST_TICKS, idle)

    @_probe(shared_from=None)
    def _first_campaign(self) -> _Campaign:
        """The facts of those sequences. Each cluster size has its own, since each peer may add a timer."""
        with self._first_elections() as (live, found):
            if not found:
                return _Campaign()
            asked = [len({send.target for send in last.sends}) for _, _, last in found]
            timers, _, last = found[0]
            is_silent = not last.sends and live.times_out_by_timer
            later = self._first_sends(live, last.state, _patience(timers)) if is_silent else []
            return _Campaign(
                timers,
                asks_in_turn=any(0 < voters < len(live.reader.founders) - 1 for voters in asked),
                asks_later=any(connects(step) or live._asks_for_votes(None, step) for step in later),
                connects_later=any(map(connects, later)),
            )

    def _first_sends(self, stepper: Stepper, state: State, most: int) -> list[Step]:
        """Return the first timers in which a silent candidate sends, unless it campaigns again."""

        def goes_on(before: State, step: Step) -> bool:
            return bool(step.sends) or stepper.campaigns(before, step)

        try:
            found = stepper._sequences(self._first, state, stepper.events["timeout"], goes_on, most)
            return [last for idle, last in found if not stepper.campaigns(idle.state, last)]
        except Exception as error:  # a checked run will show it
            self.errors["asks_later"] = describe_error(error)
            return []

    @cached_property
    def timers_to_campaign(self) -> int:
        """The length of those sequences, or 0 if there is none."""
        return self._first_campaign.timers

    @_probe(True, shared_from=None)
    def campaigns_at_once(self) -> bool:
        """True if timer events alone make a new server campaign, without any background work."""
        return self.timers_to_campaign > 0

    @cached_property
    def patience(self) -> int:
        """The number of timer events after which nothing but an election is to be expected."""
        return _patience(self.timers_to_campaign)

    @cached_property
    def most_idle_timeouts(self) -> int:
        """The number of events `timeout` without a visible effect after which a server is taken never to stand."""
        if self.original.times_out_by_timer:
            return MOST_TICKS
        return TIMEOUTS_OF_SILENCE if self.timers_to_campaign == 1 else self.patience

    @_probe()
    def asks_in_turn(self) -> bool:
        """True if a candidate asks one voter after the other. Its timer then ends the wait for each."""
        return self._first_campaign.asks_in_turn

    @_probe()
    def only_asks_again(self) -> bool:
        """True if a candidate starts no further election, and repeats its requests in the same term."""
        kind = self.stated.events["timeout"]
        with self._first_elections() as (live, found):
            return not (found and live._sequences(self._first, found[0][2].state, kind, live.campaigns, MOST_TICKS))

    @_probe()
    def asks_later(self) -> bool:
        """True if a new candidate lets some time pass before it asks for votes. That time is part of its timeout."""
        return self.original.times_out_by_timer and self._first_campaign.asks_later

    @_probe(False)
    def connects_later(self) -> bool:
        """True if it then begins with a `connect`. The servers are taken to queue all their messages for a timer."""
        return self.original.times_out_by_timer and self._first_campaign.connects_later

    @_probe(False)
    def polls_queues(self) -> bool:
        """True if its voter then has work in a `queue.Queue`. Empty queues are taken to mean that a timer has none."""
        if not self.connects_later:
            return False
        with live_leader(self.original, ["timeout"]) as (cluster, live):
            return any(live._queued_items(cluster.server(name).state) for name in self._names[1:])

    @_probe(False)
    def connects_for_prevotes(self) -> bool:
        """True if each pre-vote has a connection of its own. Only the `connect` then shows that a server campaigns."""
        with live_leader(self.assuming(connects_for_prevotes=True).original, ["timeout"]) as (cluster, live):
            sent = [one.message for one in cluster.run.arrived if one.source == 0]
            reconnects = [*map(segment_kind, sent)].count("connect") >= len(self._names)
            return reconnects and any(live.reader.message(message).type == PRE_VOTE for message in sent)

    @_probe(None)
    def election_timer(self) -> str | None:
        """The name of the callback whose timer starts an election, or None if only firing a timer tells that.

        A callback that looks at the clock, at the members or at an open RPC may decide otherwise each time.
        """
        system, stepper = self.stated.system, self.assuming(election_timer=None).original
        if not isinstance(system, ObjectSystem) or stepper.events["timeout"] != TIMER or len(self._names) < 2:
            return None
        if "membership" in stepper.features or stepper.fails_calls:
            return None
        name = self._names[1]

        def callback_after(*events: str) -> str | None:
            with live_leader(stepper, events) as (cluster, live):
                return callback_behind(live.system, live.actor_of(name), cluster.server(name).state, live.campaigns)

        is_same = (first := callback_after()) and first == callback_after("timeout", "heartbeat")
        return first if is_same and not system.runner.driver.has_read_clock else None

    # --- leaders ------------------------------------------------------------------------------------------------------

    @cached_property
    def beats_in_turn(self) -> bool:
        """True if a leader goes on to the next follower when one has answered. Its timer then ends the wait for each.

        A first leader shows that: one heartbeat reaches everybody, although it leaves for only some.
        """
        return self.stated.events["heartbeat"] == self.original.timer and self._first_heartbeat[0]

    @_probe(0)
    def rpc_timeout_ms(self) -> int:
        """The shortest timer that the heartbeat of a first leader sets and that the responses cancel, or 0."""
        return self._first_heartbeat[1] if self._beats_by_timer else 0

    @property
    def _beats_by_timer(self) -> bool:
        return self.stated.events["heartbeat"] == TIMER and isinstance(self.stated.system, ObjectSystem)

    @_probe()
    def _first_heartbeat(self) -> tuple[bool, int]:
        """`beats_in_turn` and `rpc_timeout_ms`, from a heartbeat that ends with the first timer that sends."""
        stepper, name = self.assuming(beats_in_turn=True, rpc_timeout_ms=1).original, self._first
        with live_leader(stepper, ["timeout"]) as (cluster, live):
            state = cluster.server(name).state
            added, timers = self._timers_of_beat(live, state) if self._beats_by_timer else ([], Counter())
            cluster.run.forbid_duplicates(cluster.run.arrived)
            cluster.take(name, "heartbeat")
            at_once = {packet.target for packet in cluster.run.sent}
            cluster.settle()
            cancelled = timers and timers - live.named_timers(cluster.server(name).state)
            in_turn = len({packet.target for packet in cluster.run.arrived} - {0}) > len(at_once)
            return in_turn, min((left_ms for left_ms, _ in cancelled if left_ms in added), default=0)

    def _timers_of_beat(self, stepper: Stepper, state: State) -> tuple[list[int], NamedTimers]:
        """Return the timers that a leader sets in its next timer that sends, and all that it has then."""
        known = {state: timers_ms(stepper.system, state)}

        def beats(before: State, step: Step) -> bool:
            known[step.state] = timers_ms(stepper.system, step.state)  # a live node has them only now
            return stepper._beats(before, step)

        for idle, last in stepper._sequences(self._first, state, TIMER, beats):
            return added_timers(known[idle.state], known[last.state]), stepper.named_timers(last.state)
        return [], Counter()

    @_probe(False)
    def queues_commands(self) -> bool:
        """True if a first leader does not append a command in the step that receives it."""
        with live_leader(self.original, background=self.original.untimed_kinds) as (cluster, live):
            leader = cluster.server(self._first)
            steps = live._partial(self._first, leader, "command")
            return any(live._view_after(step).log == leader.view.log for step in steps)

    # --- followers ----------------------------------------------------------------------------------------------------

    @_probe(shared_from=0)
    def election_timeout_s(self) -> float:
        """The seconds after which the follower of a first leader campaigns, or 0. Only objects have seconds."""
        return ticks.election_timeout_s(self.assuming(election_timeout_s=0.0).stepper)

    @_probe(0, shared_from=0)
    def timers_to_forget(self) -> int:
        """The timers after which the follower of a first leader votes again, or else all before its campaign."""
        most = 2 * self.timers_to_campaign
        return ticks.count_timers_to_forget(lambda count: self.assuming(timers_to_forget=count).stepper, most)

    @_probe(0, shared_from=0)
    def timers_to_poll(self) -> int:
        """The timers for which a message waits in the inbox of a follower, or 0 if that handles it at once."""
        return ticks.count_timers_to_poll(self.original)

    @_probe()
    def tick(self) -> tuple[str, float | None] | None:
        """The kind and the length of a tick of which a follower takes several before it stands, or None."""
        return ticks.find_tick(self.stepper)


def _patience(timers_to_campaign: int) -> int:
    return min(MOST_TICKS, max(LEAST_TICKS, TIMEOUTS_OF_SILENCE * timers_to_campaign))
