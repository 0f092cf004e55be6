"""The guide of a Raft behind a `RaftAdapter`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from itertools import product
from random import Random
from typing import Any, Final

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.faults.without import left_out
from checker.model.properties import Monitor, Property
from checker.model.state_space import StateSpace
from checker.model.system import Event, EventKind, Local, State, Step
from checker.raft.adapter.fault_free import live_leader
from checker.raft.adapter.faults import MISDIRECTED, counts_writes, write_kinds
from checker.raft.adapter.live import HOLDING_RATE, Moment, timer_names
from checker.raft.adapter.rules import rules_at_risk
from checker.raft.adapter.settings import required_settings
from checker.raft.adapter.system import RaftAdapter
from checker.raft.adapter.tick_lengths import why_untimed
from checker.raft.adapter.timers import LEAST_TICKS
from checker.raft.adapter.traits import AdapterTraits
from checker.raft.adapter.trial import answers_at_once
from checker.raft.adapter.views import Confirmation
from checker.raft.features import (
    ELAPSE,
    ELAPSES,
    EXPIRE_LEADER,
    EXPIRE_TRANSFER,
    FORWARD_EVENTS,
    PARTIAL_EVENTS,
    PARTIAL_EXPIRE,
    PARTIAL_TIMER,
    PASS_TIME,
    TICKS,
)
from checker.raft.habits import HABITS
from checker.raft.simulation.causal_past import causal_rules
from checker.raft.simulation.guide import RaftGuide
from checker.raft.simulation.hints import SPLIT_VOTES
from checker.raft.simulation.leader_terms import freshness
from checker.raft.simulation.recovery import AVAILABILITY, LEADERLESS
from checker.raft.simulation.situations import inject, race_steps
from checker.raft.simulation.split_votes import may_have_pinned_timeouts
from checker.raft.simulation.timing import EXPERIMENTS, TimeCheck, experiment_of, timed_seed
from checker.raft.simulation.watch import TWINS, RaftWatch
from checker.raft.view import FOLLOWER, LEADER, ServerView, configuration_with, has_majority, view_of
from checker.runs.checks import Watch
from checker.runs.inputs import FieldReader
from checker.runs.moves import Move
from checker.runs.run import Run
from checker.simulation import NO_BOUND
from checker.simulation.guide import Inconclusive
from checker.simulation.strategy import COSTLY_RATE, RandomStrategy

_TIMER_KINDS: Final = ("timeout", "heartbeat", "timer", *TICKS, *FORWARD_EVENTS)


class AdapterGuide(RaftGuide):
    """The guide of *raft*."""

    turns = 15  # an implementation may count heartbeats to tell that an election timeout has passed
    shows_earlier_states = True
    shrinker = "checker.raft.simulation.timed:TickShrinker"
    has_events_that_look_ahead = True

    def __init__(self, raft: RaftAdapter) -> None:
        super().__init__(raft)
        self._raft, self._features, stepper = raft, raft.features, raft.stepper
        self.background, self.looking_ahead = raft.probes.background_kinds, raft.rules_about_crashes
        unchecked = {name for habit in raft.variant.habits for name in HABITS[habit].unchecked}
        self.warnings = *raft.rules, *(rule for rule in causal_rules(self) if rule.name not in unchecked)
        self._forgetting, self._giving_up = stepper.expiry(EXPIRE_LEADER), stepper.expiry(EXPIRE_TRANSFER)
        self._has_expire = self._forgetting in stepper.events
        # Without the event, forgetting a leader means looking ahead, which is slow. Only these features need it.
        self._sticks = not self._features.isdisjoint({"prevote", "check_quorum"})
        self.costly = {"timer"} if "expire" in stepper.events or self._sticks else {"timer", "expire"}
        self.costly -= {*self.background}
        if "clock" in self._features:  # `elapse` fires the same timers
            self.redundant = self.costly - ({"expire"} if stepper.countdown else set())
        has_partial_expire = stepper.make_live and stepper.timer and not self._has_expire
        self._replaced = ("expire", PASS_TIME) if has_partial_expire and not stepper.countdown else ()
        with suppress(Exception):  # a run will show it
            self.polling_factor = max(1, raft.probes.facts.timers_to_campaign / LEAST_TICKS) if raft.has_threads else 1
        # An exhaustive search takes a snapshot after each poll, and starts a program again for each step. It cannot
        # stop within a timeout or a normal form, so it would exceed its share before it had covered any bound.
        self.has_exhaustive_part = self.polling_factor == 1 and not raft.arguments.is_program
        self.view = _view_of
        self.has_late_requests = "late_requests" in self._features
        self.write_kinds = () if counts_writes(raft.system, stepper.events) else write_kinds(self.background)
        # Only a timer can have further timers for other followers, and only a write can delay a campaign.
        is_joined = {"command": True, "heartbeat": stepper.timer, "timeout": not raft.probes.facts.campaigns_at_once}
        self.partial_kinds = {
            whole: kind for kind in raft.scripted_kinds if is_joined.get(whole := kind.name.removeprefix("partial "))
        }

    def lasting_state(self, state: Any, unread: Any) -> Any:
        """Keep the view of a server."""
        return evolve(state, state=unread)

    @cached_property
    def _forgets(self) -> bool:
        """True if `expire` is possible at a follower of a first leader. Often it only ends a transfer."""
        if not self._has_expire:
            return self._sticks
        if self._forgetting == EXPIRE_LEADER:  # it means nothing else, and the test below costs as much as a run
            return True
        stepper = self._raft.stepper
        first, last = stepper.names[0], stepper.reader.founders[-1]
        if first == last:  # a lone founder has no follower to try it on
            return True
        try:
            with live_leader(stepper) as (cluster, _):
                return cluster.view(first).role != LEADER or cluster.take(last, str(self._forgetting))
        except Exception:  # a run will show it
            return True

    def forward_kind(self, run: Run, actor: int, name: str) -> str:
        """Also take the events that may campaign or beat at an unplanned time, and those that hold a timer's thread."""
        stepper = self._raft.stepper
        if name in ("timeout", "heartbeat") and stepper.has_preemptible_events and run.choice_rate:
            return f"preemptible {name}" if run.random.random() < HOLDING_RATE * run.choice_rate else name
        is_polling = name == "timer" and stepper.avoids_replays and name in self.background
        if is_polling and all(run.rules.allowed.get(budget, 0) >= NO_BOUND for budget in ("timeouts", "heartbeats")):
            return PARTIAL_TIMER
        return self.cautious_kind(run, actor, name)

    def preemptible(self, run: Run, move: Move) -> Move:
        """Replace an event that fires many timers by the one that can hold their threads."""
        if move.kind not in _TIMER_KINDS or not self._raft.stepper.has_preemptible_events:
            return move
        leads = self.view(run.states[move.actor]).role == LEADER
        return move._replace(event=Local(f"preemptible {'heartbeat' if leads else 'timeout'}"))

    def rival(self, run: Run, actor: int, attempt: int) -> RandomStrategy:
        """Take the `RIVALS` in turn. They need the other servers, so those start again first."""
        for server in run.rules.nodes:
            if not self.view(run.states[server]).is_up:
                run.fire(server, "restart")
        leaders = [server for server in run.rules.nodes if self.view(run.states[server]).role == LEADER]
        strategy = inject(self, run, actor, partial(race_steps, attempt, leaders))
        run.choice_rate = 0.0  # A second preemption would stop the rival.
        return strategy

    def cautious_kind(self, run: Run, actor: int, name: str) -> str:
        """Leave out a background `timer` unless a pending one is known to have work at times.

        Replace the events that find a follower's last tick by firing it. They matter only if followers stick.
        """
        state = run.states[actor]
        if name == "timer":
            working = {timer for _, timer in self._raft.probes.trial.working_timers if timer}
            return "" if working and working.isdisjoint(timer_names(self._raft.stepper, run.nodes, state)) else name
        if name not in self._replaced or self.view(state).role != FOLLOWER:
            return name
        if not self._sticks:
            return name if name == "expire" else ELAPSE
        return PARTIAL_EXPIRE

    def doubts(self) -> Sequence[str]:
        return [*self._raft.doubts]

    def own_properties(self) -> Sequence[Property]:
        """Return Raft's properties and the rules of figure 2, which read the servers of this size."""
        return (*self._raft.properties, *self._raft.rules)

    def needed_inputs(self) -> Mapping[str, FieldReader]:
        """Watch the state machines, if the adapter maps them."""
        return (
            {"applied_states_match": _applied_state} if {"applied", "data"} <= {*self._raft.probes.trial.shown} else {}
        )

    def fast_twin(self, given: Sequence[Property]) -> tuple[Collection[str], Callable[[Sequence[State]], Watch]] | None:
        """Return the watch of Raft's properties."""
        own = {id(one) for one in self._raft.properties}
        twins = {one.name: one for one in given if id(one) in own and one.name in TWINS}
        clients = twins.get("linearizable")
        assert clients is None or isinstance(clients, Monitor), "it remembers calls"
        return (twins.keys(), partial(RaftWatch, self._raft.stepper.reader, twins.keys(), clients)) if twins else None

    def warnings_at_risk(self, before: Any, event: Event, step: Step) -> Sequence[str]:
        """Return the rules of figure 2 that *step* may break."""
        return rules_at_risk(self._raft.stepper.reader, before, event, step)

    def meets(self, requires: Collection[str]) -> bool:
        """Also leave out the scenarios that a habit rules out. Newcomers can begin as outsiders instead."""
        denied = {HABITS[habit].usual for habit in self._raft.variant.habits} - {"newcomers"}
        denied |= {"crash_points", "disk_faults", "partial_writes", "slow_apply", "any_role"} - self._features
        return super().meets(requires) and denied.isdisjoint(requires)

    def settings_for(self, requires: Collection[str], servers: int) -> dict[str, int]:
        """Return the settings that the conformance suite would choose."""
        raft = self._raft
        return required_settings(
            raft.settings, raft.variant.habits, requires, servers, fails_calls=raft.stepper.fails_calls
        )

    @cached_property
    def traits(self) -> AdapterTraits:
        """The traits that the adapter's validation has seen."""
        return AdapterTraits(self._raft, measures_settings=False)

    def may_stand(self, server: int, view: ServerView) -> bool:
        """Leave out servers without a vote. To find that they never stand, the adapter ticks for a long time."""
        return view.is_up and view.role != LEADER and self.is_voter(server, view)

    def preparations(self, kind: EventKind) -> Sequence[tuple[str, bool]]:
        """Let the voters forget their leader before a timeout."""
        return ((self._forgetting, False),) if kind.name == "timeout" and self._forgetting and self._forgets else ()

    @cached_property
    def _answers_at_once(self) -> bool:
        return self._raft.probes.shows(answers_at_once)

    def is_worth_trying(self, name: str, state: State, random: Random) -> bool:
        """Try a timer mostly where it is likely to have work. Without any, a live server has to go back."""
        if name != "timer" or self._raft.probes.facts.polls_queues or not self._answers_at_once:
            return True
        view = self.view(state)
        return (view.role == LEADER and view.has_uncommitted) or view.has_unapplied or random.random() < COSTLY_RATE

    def plainer(self, name: str) -> Sequence[Sequence[str]]:
        """Prefer a whole event to a partial one."""
        return [[PARTIAL_EVENTS[name]]] if name in PARTIAL_EVENTS else ()

    def is_success(self, output: object) -> bool:
        """Check whether *output* confirms a command."""
        return type(output) is Confirmation and output.kind == "command"

    def answer(self, demand: str, number: int, outputs: Sequence[object]) -> bool | None:
        """Look for the confirmation of the request. An adapter does not tell refusals."""
        found: list[Any] = [one for one in outputs if type(one) is Confirmation]
        return any((one.kind, one.number) == (demand, number) for one in found) or None

    def knows_voters(self, run: Run) -> bool:
        """Check whether nobody has asked for a change. A view does not show the members that a log has yet to bring."""
        return "membership" not in self._features or (
            (run.rules.start is None or run.rules.prefix is not None) and not run.used.get("changes")
        )

    def may_need_unseen(self, run: Run, gone: Collection[int]) -> bool:
        """Try each requested change on each view. An adapter may show only the old voters of a joint configuration."""
        if "joint" in self._features:  # validation has seen both halves
            return False
        others = self.names_except(gone)
        shown = {frozenset(self.reader.voters(self.view(state)).voters) for state in run.states}
        for (name, servers), old in product(self.requested_changes(run), shown):
            new = old.union(servers) if name == "add" else old.difference(servers)
            if new and not has_majority(others, configuration_with(tuple(sorted(new)))):
                return True
        return False

    def has_exited(self, state: Any) -> bool:
        """Ask the user's system."""
        own, has_exited = state.state, abilities_of(self._raft.system)._has_exited
        return bool(has_exited and has_exited(own._state() if type(own) is Moment else own))

    def has_transfers(self, run: Run) -> bool:
        """Also count the requests to followers, which may forward them. Of a scenario, only the budget is known."""
        was_in_scenario = bool(run.rules.used.get(MISDIRECTED) and self.kinds_of("transfer"))
        misdirected = (move.kind.startswith(f"{MISDIRECTED} transfer") for move in run.moves)
        return super().has_transfers(run) or was_in_scenario or (MISDIRECTED in run.used and any(misdirected))

    def let_time_pass(self, run: Run, leader: int, idle_rounds: int) -> None:
        """Let *leader* give up a transfer, once in each standstill. `expire` may also make it miss its quorum."""
        if idle_rounds == 1 and self._giving_up is not None and self.has_transfers(run):
            run.fire(leader, self._giving_up)

    def timed(self, ending: Any, number: int) -> Any:
        """Take the experiments in turn, and then one with faults that last."""
        keeps_faults = (number := number % (len(EXPERIMENTS) + 1)) == len(EXPERIMENTS)
        timed = ending._replace(gone=None, seed=timed_seed(ending.seed, number), keeps_faults=keeps_faults)
        return timed if "clock" in self._features else None

    def timed_checks_after(self, count: int) -> Sequence[str]:
        """Return the experiments that the first *count* timed checks do not reach."""
        names = (str(experiment_of(timed_seed(0, number))) for number in range(len(EXPERIMENTS)))
        left = [*names, "lasting_faults"][count:]
        return [name.replace("_", " ") for name in left if name not in left_out(self._raft)]

    def time_check(self, run: Run, seed: int) -> TimeCheck | None:
        """Return the time check that *seed* selects, if the clocks can advance."""
        experiment = experiment_of(seed)
        if experiment is None or self._why_untimed(run.rules.space):
            return None
        return TimeCheck(self._raft, self, run, experiment)

    def _why_untimed(self, space: StateSpace) -> str | None:
        return why_untimed(self._raft) or (f"{ELAPSES} has a bound" if space.bounds.of(ELAPSES) < NO_BOUND else None)

    def deadlines(self) -> Mapping[str, float]:
        """Return the adapter's deadlines."""
        return self._raft.deadlines

    def unchecked(self, space: StateSpace) -> Mapping[str, str]:
        """Return the parts of recovery that cannot be checked, each with the reason."""
        off = {}
        has_split_votes = "split_votes" not in left_out(self._raft)
        if has_split_votes and "clock" in self._features and self._raft.probes.shows(may_have_pinned_timeouts):
            off[SPLIT_VOTES] = "an SDK, an import or the start of a server may have pinned the election timeouts"
        return off | ({"time": reason} if (reason := self._why_untimed(space)) else {})

    def excuse(self, run: Run, demand: str) -> bool:
        """Excuse a cluster that has no leader because its servers know different members, and none can win.

        That is an excuse only if some configuration may lack a live majority.
        """
        if self.has_transfers(run) and self._giving_up is None and self._raft.stepper.timer is None:
            raise Inconclusive  # no event lets a leader give its transfer up
        if "no_return" in self._raft.variant.habits and self._adds_a_removed_server(run):
            raise Inconclusive
        if demand != LEADERLESS or not run.used.get("changes") or self._can_elect(run):
            return False
        gone = [at for at, state in enumerate(run.states) if not self.view(state).is_up or self.has_exited(state)]
        lacks_majority = not self.can_do_without(run.states, gone) or self.may_need_unseen(run, gone)
        if not lacks_majority and AVAILABILITY in left_out(self._raft):
            raise Inconclusive
        return lacks_majority

    def _adds_a_removed_server(self, run: Run) -> bool:
        """Check whether *run* asks for a server as a member after it has asked for its removal."""
        asked, removed = {*self._raft.stepper.reader.founders}, set[str]()
        for name, servers in self.requested_changes(run):
            if name == "remove":
                removed.update(asked.intersection(servers))
            elif removed.intersection(servers):
                return True
            else:
                removed.update(asked.difference(servers) if name == "change_voters" else ())
                asked.update(servers)
        return False

    def _can_elect(self, run: Run) -> bool:
        """Check whether some voter has a log that a majority of its configuration would vote for."""
        views = dict(zip(self.reader.names, map(self.view, run.states), strict=True))
        for place, view in enumerate(views.values()):
            backers = [name for name, other in views.items() if other.is_up and freshness(other) <= freshness(view)]
            if self.may_stand(place, view) and has_majority(backers, self.reader.voters(view)):
                return True
        return False


def _applied_state(server: Any) -> dict[str, object]:
    return {"data": server.view.data} if server.is_up else {}


def _view_of(server: Any) -> ServerView:
    """Do what `view_of` does, in a third of its time."""
    view: ServerView = server.view
    return view if server.is_up else view_of(server)
