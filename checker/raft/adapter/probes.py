"""Keeps what short runs without faults have measured about one variant of a Raft: its `Facts` and its smoke test.

Most probes take three servers, so a variant asks its relatives, and they share the results.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property, partial
from typing import Any, cast

from checker.model.faults.write_faults import SHORTEN_WRITES
from checker.model.lanes import shared_nodes
from checker.model.late_threads import restarts_for_threads
from checker.model.live import SteppedNodes
from checker.model.state_space import initial_state
from checker.model.system import kinds_by_name
from checker.objects.system import ObjectSystem
from checker.pipes.system import PipeSystem
from checker.raft.adapter.arguments import AdapterArguments
from checker.raft.adapter.clock import NO_CLOCK, ServerClock, find_clock_event, tick_length_s
from checker.raft.adapter.countdown import Countdown, printed_field
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.facts import Facts, probing
from checker.raft.adapter.live import LiveRaft
from checker.raft.adapter.ordinary import (
    begin_after_greetings,
)
from checker.raft.adapter.settings import OUTSIDERS, check_outsiders
from checker.raft.adapter.steps import StatedRaft, Stepper
from checker.raft.adapter.ticks import Ticker, check_countdown
from checker.raft.adapter.trial import TrialResult, grants_a_vote, run_trial
from checker.raft.adapter.variants import RaftVariant
from checker.raft.view import OTHER


class Probes:
    """The measurements of *variant*. *find* returns those of the same Raft for a changed record of arguments."""

    def __init__(self, variant: RaftVariant, find: Callable[[AdapterArguments], Probes]) -> None:
        self.variant, self._arguments, self._find = variant, variant.arguments, find

    @cached_property
    def _original(self) -> Probes:
        return self._relative(self._arguments.original)

    @property
    def _of_three(self) -> Probes:
        return self._relative(self._arguments.with_servers(3))

    @property
    def _of_three_founders(self) -> Probes:
        return self._relative(self._arguments.without_settings(OUTSIDERS).with_servers(3))

    def _relative(self, arguments: AdapterArguments) -> Probes:
        return self if arguments == self._arguments else self._find(arguments)

    # --- timers and messages ------------------------------------------------------------------------------------------

    @cached_property
    def facts(self) -> Facts:
        """The measurements of the servers' timers."""
        if self._arguments.is_pinned:
            return self._find(self._arguments.unpinned).facts
        stated = self.stated_raft()
        # This probe needs saved states. If three servers open no connections at their start, neither do more.
        three: Any = self._of_three_founders if self._arguments.size > 3 else self
        if self.variant.has_threads and (three is self or three.facts.stepper.system.opening):
            cast(ObjectSystem, stated.system).begin_connected(lambda sent: stated.reader.message(sent).type == OTHER)
        shared = None if self._of_three_founders is self else lambda: self._of_three_founders.facts
        measured = partial(Facts, stated, shared, lambda: self.trial.working_timers)
        first = measured()
        greetings = begin_after_greetings(first.original)
        return measured(greetings) if greetings else first  # the first facts are of servers that had not greeted

    def stated_raft(self) -> StatedRaft:
        """Return what is known of the Raft before any probe."""
        variant, arguments = self.variant, self._arguments
        events, system, conventions = variant.events, variant.system, variant.conventions
        plain = self._relative(variant.without_system_settings(OUTSIDERS))
        if plain is not self and isinstance(system, PipeSystem):
            reader = plain.facts.stepper.reader  # it has read much already
        else:
            reader = variant.new_reader(system, conventions.message, lambda: self._original._has_spellings)
        if isinstance(system, ObjectSystem):
            system.runner.question = reader.read_object
        elif isinstance(system, PipeSystem):
            initial_state(system, system.actors[0])  # A failure must be a usage error that names the node.
        readers = {"ticks_left": arguments.ticks_left, "has_timer_work": conventions.has_timer_work}
        ticks_left, has_work = (read or printed_field(name, system) for name, read in readers.items())
        return StatedRaft(
            system,
            reader,
            events,
            {*variant.enabled, *variant.habits},
            has_replies=arguments.has_replies,
            holds_threads=variant.has_threads,
            make_live=self._make_live,
            clock=self._clock(lambda: self._original.tick_s),
            long_clock=self._clock(lambda: self._original.long_tick_s),
            countdown=Countdown.of(ticks_left, system, events["timeout"]),
            has_timer_work=has_work,
            infers_timer_work=arguments.stated.has_timer_work is not conventions.has_timer_work,
        )

    @cached_property
    def _has_spellings(self) -> bool:
        """False if a vote has the field `grant`. Such messages use our names, so other spellings may mean anything."""
        three = self._of_three
        stepper = three.variant.bare_stepper(three.variant.system, None, make_live=three._make_live)
        with probing():
            return not grants_a_vote(stepper)

    def live(self, stepper: Stepper) -> LiveRaft | None:
        """Return live servers for *stepper*, if the user's system has live nodes."""
        nodes = shared_nodes(stepper.system)
        return None if isinstance(nodes, SteppedNodes) else LiveRaft(stepper, nodes, lambda: self.ticker)

    @property
    def _make_live(self) -> Callable[[Stepper], LiveRaft | None] | None:
        """Programs behind a pipe keep their live nodes for the random runs."""
        return self.live if isinstance(self.variant.system, ObjectSystem) else None

    @cached_property
    def features(self) -> frozenset[str]:
        """The enabled features, and those that follow from the events and the settings."""
        variant, stepper = self.variant, self.facts.stepper
        listens = isinstance(variant.system, ObjectSystem) and variant.system.runner.driver.listens_at_start
        can_shorten = "disk_faults" in variant.enabled and SHORTEN_WRITES.name in kinds_by_name(variant.system)
        implied = {
            "persistence": "restart" in stepper.events,
            "failing_calls": stepper.fails_calls,
            "late_requests": listens and "late_requests" not in variant.without,
            "partial_writes": can_shorten and "partial_writes" not in variant.without,
            OUTSIDERS: OUTSIDERS in variant.settings,
        }
        if implied[OUTSIDERS]:
            check_outsiders(variant.with_defaults.settings[OUTSIDERS], self._arguments.features)
        return variant.enabled | {name for name, has in implied.items() if has}

    # --- time ---------------------------------------------------------------------------------------------------------

    def _clock(self, length_s: Callable[[], float]) -> ServerClock | None:
        variant = self.variant
        tick = find_clock_event(variant.system, variant.events) if "clock" in variant.enabled else None
        if tick is None and variant.deadlines:
            cause = "`without` names it; remove one of the two" if "clock" in variant.without else NO_CLOCK
            raise AdapterError(f"a deadline needs 'clock', but {cause}")
        if tick is None:
            return None
        return ServerClock(tick, length_s if tick == "timer" and isinstance(variant.system, ObjectSystem) else None)

    @cached_property
    def tick_s(self) -> float:
        """The length of the event `elapse`."""
        facts = self._of_three.facts
        # Only a loop on a thread fires overdue timers when a message comes.
        return tick_length_s(facts.election_timeout_s, facts.rpc_timeout_ms / 1000 if self.variant.has_threads else 0)

    @property
    def long_tick_s(self) -> float:
        """The length of the event `long elapse`."""
        return tick_length_s(self._of_three.facts.election_timeout_s, 0)

    @property
    def has_two_ticks(self) -> bool:
        """True if the events `elapse` and `long elapse` differ."""
        clock, original = self.facts.stepper.clock, self._original
        return bool(clock and clock.length_s and self.variant.has_threads and original.tick_s != original.long_tick_s)

    @cached_property
    def ticker(self) -> Ticker | None:
        """The way to let a part of an election timeout pass, if the system has one."""
        return self.facts.tick and Ticker(self.facts.stepper, *self.facts.tick)

    # --- the smoke test -----------------------------------------------------------------------------------------------

    @restarts_for_threads
    def validate(self) -> None:
        """Raise AdapterError if the adapter does not fit what happens in the smoke test."""
        if self.trial.error is not None and self._arguments.heeds_trial:
            if reasons := self.variant.conventions.reasons:
                raise AdapterError("\n  ".join([f"{self.trial.error}\ninferred from a first run:", *reasons]))
            raise self.trial.error
        if self.trial.error is None and self.facts.stepper.countdown is not None:
            self._original.shows(check_countdown)

    @property
    def trial(self) -> TrialResult:
        """The result of the smoke test, with the default settings."""
        return self._original._trial

    @cached_property
    def _trial(self) -> TrialResult:
        three = self._of_three
        with probing():
            return three.run_trial()

    def run_trial(self) -> TrialResult:
        """Run the smoke test on this variant."""
        return run_trial(self.facts.stepper, self.features, self.live)

    @cached_property
    def behaviour(self) -> TrialResult:
        """The result of the smoke test with the chosen settings. Pre-votes or slow disks can change it."""
        other = self._of_three_founders
        if not other._arguments.chosen_settings:
            return self.trial
        if other is not self:
            return other.behaviour
        with probing():
            result = run_trial(self.facts.stepper, self.features - {"prevote"}, self.live)
        return result if result.is_whole else self.trial

    def shows(self, probe: Callable[[Stepper], bool]) -> bool:
        """Return the answer of *probe* for three servers with the chosen settings."""
        other = self._of_three_founders
        if probe not in other._answers:
            with probing():
                other._answers[probe] = probe(other.facts.stepper)
        return other._answers[probe]

    @cached_property
    def _answers(self) -> dict[object, bool]:
        return {}

    @cached_property
    def background_kinds(self) -> tuple[str, ...]:
        """The events in which a server does its own work. Few Rafts need `timer` for that, and trying it is slow."""
        self.validate()
        may_need_timer = "timer" in self.trial.worked or self.trial.error is not None  # then the trial has seen little
        return tuple(kind for kind in self.facts.stepper.free_kinds if kind != "timer" or may_need_timer)
