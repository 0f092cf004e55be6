"""Keeps one state for all histories in which a node is alike, and takes the steps between these states.

A known step is repeated from another history of its state. If the results differ, the code depends on something that
the state leaves out.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import nullcontext
from itertools import count
from typing import Any, Final

from checker.errors import CannotCheckError, NondeterminismError
from checker.model.describing.unreadable import text_of_error
from checker.model.environment import is_environment
from checker.model.forward import EXACT_TIMES, FORWARD
from checker.model.system import ActorId, ClientCommand
from checker.objects.audit.differences import explain_difference, react_alike
from checker.objects.audit.judge import Judge
from checker.objects.ground.choices import NodeEvent, without_options
from checker.objects.runtimes.base import TIMER
from checker.objects.steps.clock_keys import ClockKey
from checker.objects.steps.runner import History, ObjectRunner
from checker.objects.steps.state import NodeState, Outcome, RaisedError, Record, Result, StateReader, record_of
from checker.objects.steps.timed_event import TimedEvent
from checker.objects.world.guard import BlockingCallError
from checker.objects.world.time_jumps import MAX_FREE_SLEEPS, PLAIN_TIME_GAP, STOPPED_CLOCK_GAP

MAX_REPEATED: Final = 1_000
_SAME_TIME_S: Final = 5e-7  # the same sleeps in another order round differently
_UNKNOWN: Final = RaisedError(Exception, "")  # in place of the outcome of a step that was not taken yet


class StateTable:
    """The known states of the nodes of *system*. *with_budget* names the events that spend a budget."""

    judge: Judge  # It forks a process, so the system sets it last.

    def __init__(
        self,
        system: StateReader,
        actors: Iterable[ActorId],
        runner: ObjectRunner,
        with_budget: Collection[str],
        timer_budget: str | None,
    ) -> None:
        self._system, self.runner = system, runner
        self._with_budget, self._timer_budget = with_budget, timer_budget
        self.states: dict[ActorId, dict[tuple[Any, ...], NodeState]] = {actor: {} for actor in actors}
        self.is_shown = runner.driver.program.shown is not None  # to an adapter, which bounds the timers
        self.may_read_clock = self.has_reset_ignored = False
        self.merged_times: set[bool] = set()  # whether `EXACT_TIMES` was on, if a step has met another time
        self._time_clashes = 0  # steps that have met an equal state with another time
        self._repeated = self._replays_due = 0  # steps that were repeated from the same history
        self._to_compare: list[Record] = []  # those that were reached in a second way

    def take(self, record: Record, event: NodeEvent) -> Result:
        """Return the outcome of *event*. Raise NondeterminismError if histories of one state behave differently."""
        if record.conflicts and event in record.conflicts:
            raise NondeterminismError(record.conflicts[event])
        outcome = self._take_step(record, event)
        while self._to_compare:
            self._compare_histories(self._to_compare.pop(), record, event)
        return outcome

    def follow(self, state: NodeState, events: Iterable[NodeEvent], exact_steps: int) -> NodeState:
        """Return the state to which *events* lead from *state*. The first *exact_steps* keep exact times."""
        for number, event in enumerate(events):
            record, is_exact = record_of(state), number < exact_steps
            outcome: Outcome | Result = record.known_outcome(event, _UNKNOWN, is_exact=is_exact)
            if outcome is _UNKNOWN:
                with EXACT_TIMES if is_exact else nullcontext():
                    outcome = self._take_step(record, event)
            if not isinstance(outcome, tuple):
                raise ValueError(f"{record.actor} can no longer handle {event}: the code has changed")
            state = outcome[0]
        return state

    def keep_only(self, initial: Mapping[ActorId, NodeState]) -> None:
        """Forget all steps, and all states but the *initial* ones."""
        for actor, states in self.states.items():
            for state in states.values():
                record_of(state).outcomes.clear()
                record_of(state).options.clear()
                record_of(state).repeated.clear()
                record_of(state).took_exact_times.clear()
            self.states[actor] = {key: state for key, state in states.items() if state is initial.get(actor)}

    @property
    def _keeps_exact_times(self) -> bool:
        return EXACT_TIMES.is_on and (self.may_read_clock or self.runner.driver.has_seen_time)

    def _take_step(self, record: Record, event: NodeEvent) -> Result:
        """Return the outcome of *event*. If it is known already, compare it with that after the other history."""
        known, last = record.known_outcome(event, _UNKNOWN, is_exact=self._keeps_exact_times), record.histories[-1]
        if known is _UNKNOWN:
            clashes = self._time_clashes
            outcome = self._run_judged(record, event)
            if self._time_clashes != clashes:
                record.took_exact_times[event] = self._keeps_exact_times
            record.outcomes[event] = _without_frames(outcome)
            if self.runner.taken:
                record.options[event] = self.runner.taken
            return outcome
        if isinstance(known, RaisedError):
            if known.kind is BlockingCallError:  # once is enough to wait for
                return BlockingCallError(known.text)
        elif record.repeated.get(event) is last or self._skips_replay(last):
            return known
        elif last is record.histories[0]:
            if self._repeated == MAX_REPEATED:  # the step is repeated when another history of the state is found
                return known
            self._repeated += 1
        outcome = self._run(last, event, is_repetition=True)
        has_same_options = self.runner.taken == (record.options.get(event, ()) if record.options else ())
        if not has_same_options or not self._is_same(known, _without_frames(outcome)):
            raise NondeterminismError(explain_difference(self.runner, record.histories, event, known, outcome))
        if not last.snapshot.can_put_back:  # each repetition is a replay, and the suite asks for a step many times
            record.repeated[event] = last
        return outcome if isinstance(known, RaisedError) else known

    def _skips_replay(self, history: History) -> bool:
        """Check whether a scenario leaves out the test of a known step, which would replay *history*."""
        if not FORWARD.is_on or history.snapshot.can_put_back:
            return False
        self._replays_due += 1
        return self._replays_due.bit_count() > 1

    def _compare_histories(self, reached: Record, record: Record, event: NodeEvent) -> None:
        """Repeat all known steps of *reached*, which *event* in the state of *record* has led to in a second way."""
        for next_event in list(reached.outcomes):
            try:
                self._take_step(reached, next_event)
            except NondeterminismError as error:
                self._to_compare.clear()
                record.conflicts[event] = str(error)
                raise

    def _is_same(self, one: Outcome, other: Outcome) -> bool:
        """Check whether two outcomes are equal, apart from redefined classes and from the order of dicts.

        That order may come from a set.
        """
        if one == other:
            return True
        if not isinstance(one, tuple) or not isinstance(other, tuple) or not react_alike(one[1], other[1]):
            return False
        first, second = record_of(one[0]), record_of(other[0])
        if second not in first.alike and self.runner.is_alike(first.histories[0], second.histories[0]):
            first.alike.add(second)
        return second in first.alike

    def _run_judged(self, record: Record, event: NodeEvent) -> Result:
        """Take a new step. Raise NondeterminismError if it has another result in a fresh process."""
        history = record.latest if FORWARD.is_on and self.runner.is_parked(record.latest) else record.histories[0]
        try:
            fresh = self.judge.replay(history, event)
        except BlockingCallError as error:  # it must not happen in this process too
            self.runner.taken = ()
            return error
        if fresh is None:
            return self._run(history, event)
        try:
            result: Any = self.runner.run(history, event)
        except CannotCheckError:
            raise
        except Exception as error:
            result = error
        taken = self.runner.taken
        reason = self.judge.compare(history, event, fresh, result)
        self.runner.taken = taken
        if reason is not None:
            record.conflicts[event] = reason
            raise NondeterminismError(reason)
        return (self.state_of(result[0]), result[1]) if isinstance(result, tuple) else result

    def _run(self, history: History, event: NodeEvent, *, is_repetition: bool = False) -> Result:
        """Run the user's code, and return the outcome. An exception is one too."""
        try:
            result = self.runner.run(history, event, history.snapshot.sets if is_repetition else ())
        except CannotCheckError:
            raise
        except Exception as error:
            return error
        return None if result is None else (self.state_of(result[0], is_repetition=is_repetition), result[1])

    def state_of(self, history: History, *, is_repetition: bool = False) -> NodeState:
        """Return the state that *history* leads to. It is a known one if a node was like this before."""
        states, key = self.states[history.actor], history.snapshot.key
        if history.has_exact_clock:
            key += (history.snapshot.now,)
        elif history.depends_on_clock:
            key += self._clock_in_key(history)
        if any(history.id_key):
            key += history.id_key
        history.clock_key, now = self._clock_key(history), history.snapshot.now
        for number in count():
            state = states.get((key, history.clock_key, False))
            if state is None or abs(record_of(state).histories[0].snapshot.now - now) < _SAME_TIME_S:
                break
            self._time_clashes += 1
            if not self._keeps_exact_times:
                self.merged_times.add(EXACT_TIMES.is_on)
                self._test_clock(record_of(state), history)
                break
            history.clock_key = history.clock_key._replace(branch=(round(now, 6), number))
        if state is None:
            # A repetition may order a dict in a new way. No run may reach that state: its history leads to the known
            # outcome, so it would differ from its own copy.
            state = states.setdefault(
                (key, history.clock_key, is_repetition), NodeState(Record(self._system, history, key))
            )
        elif record_of(state).add(history):
            self._to_compare.append(record_of(state))
        first = record_of(state).histories[0].snapshot
        self.has_reset_ignored |= history.snapshot.hidden != first.hidden
        if FORWARD.is_on:
            record = record_of(state)
            if history.snapshot.now == record.latest.snapshot.now or not self.runner.driver.has_read_clock:
                record.latest = history  # code that reads the clock may send its time, which the state leaves out
        return state

    def _test_clock(self, record: Record, history: History) -> None:
        """Rule out a pass if *history* continues at the other time of *record*, and keeps a time in an unknown form."""
        driver = self.runner.driver
        if driver.has_seen_time and not (record.is_clock_tested or self._has_own_time or EXACT_TIMES.is_on):
            record.is_clock_tested = True
            is_open = STOPPED_CLOCK_GAP not in driver.gaps and history.actor not in history.node.servers
            if is_open and self.runner.keeps_converted_time(history):
                driver.gaps.add(STOPPED_CLOCK_GAP)

    @property
    def _has_own_time(self) -> bool:
        """True if an adapter or a forward run moves the clocks."""
        return self.is_shown or FORWARD.is_on

    def _clock_key(self, history: History) -> ClockKey:
        """Return the key of the history before, with the time that the last step adds to it."""
        before = history.before
        if before is None or history.event is None:
            return history.clock_key
        event, key = without_options(history.event), before.clock_key
        if not self.may_read_clock or self.is_shown or isinstance(event, TimedEvent):
            return key  # An adapter repeats events without regard to their budgets.
        has_budget = isinstance(event, ClientCommand) or getattr(event, "kind", "") in self._with_budget
        counts = has_budget or (key.is_working and not history.timeouts)
        slept_us = key.slept_us + counts * round((history.snapshot.now - before.snapshot.now) * 1e6)
        is_working = key.is_working or (has_budget and not before.timeouts and not self._timer_budget)
        return ClockKey(slept_us, is_working and bool(history.timeouts), key.branch)

    def _clock_in_key(self, history: History) -> tuple[float, ...]:
        """Return the clock as part of a key. Leave it out once it has moved too often without a budget to end that.

        The count begins again at each tick or timer of an adapter. Continuing from another clock would falsify measured
        times, and a server that polls a deadline would never reach it.
        """
        sleeps, step = 0, history
        while step.before is not None and step.event is not None and sleeps <= MAX_FREE_SLEEPS:
            kind = getattr(event := without_options(step.event), "kind", "")
            if isinstance(event, TimedEvent) or is_environment(kind) or (kind == TIMER and self.is_shown):
                break
            sleeps += step.snapshot.now != step.before.snapshot.now and kind not in self._with_budget
            step = step.before
        if sleeps > MAX_FREE_SLEEPS:
            self.runner.driver.gaps.add(PLAIN_TIME_GAP if self._has_own_time else STOPPED_CLOCK_GAP)
            return ()
        return (round(history.snapshot.now, 6),)


def _without_frames(outcome: Result) -> Outcome:
    """Return *outcome* in the form in which it is kept: an exception would keep its frames alive."""
    return RaisedError(type(outcome), text_of_error(outcome)) if isinstance(outcome, Exception) else outcome
