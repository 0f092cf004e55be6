"""Draws a run as a sequence of phases. A phase is one local event, or some old messages, and then the messages that
follow from it on the links that are open. All other messages stay in flight, and may come much later.

An election with its first heartbeat is one phase, and a dozen events. So a few phases reach states that no search
event by event gets to.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, product
from typing import Any, Final, TypeAlias, TypeVar

from checker.model.abilities import abilities_of
from checker.model.environment import DRAWS_AT_START, elapse_kind
from checker.model.faults.searched_events import is_searched
from checker.model.faults.socket_faults import SOCKET_BUDGETS, SOCKET_EVENTS
from checker.model.faults.table import Draw, budgets_drawn
from checker.model.faults.without import fault_of_budget, left_out
from checker.model.faults.write_faults import CRASH, FAIL, REPAIR_DISK
from checker.model.network import PEERS_HEAR_NOTHING, SHORT_READ, SIGTERM, STREAMS_END, has_answers, segment_kind
from checker.model.preemption import BEFORE_LINE, HELD, LOOP_TURN, PREEMPT, holds_thread
from checker.model.state_space import DISCONNECTS, DUPLICATES
from checker.model.system import EventKind
from checker.objects.runtimes.base import TIMER
from checker.objects.world.network.packets import Segment
from checker.runs.moves import LOCAL
from checker.runs.run import MOST_MESSAGES as MOST_MESSAGES
from checker.runs.run import Packet, Run
from checker.simulation.expiries import ExpiryGuesses
from checker.simulation.hints import Hints
from checker.simulation.write_faults import WriteFaults

T = TypeVar("T")
Links: TypeAlias = Collection[tuple[int, int]]

FAULT_PHASES: Final[Sequence[Sequence[int]]] = ((8,), (16,), (32,), (64,), (4, 4, 4, 4), (8, 8, 8), (16, 16))
"""The phases of a run between two tests of recovery. Many pile up history. A stuck system is often freed by the
next fault, so only few show it."""
MOST_OLD: Final = 12  # old messages in one phase; more would be mostly ignored, and crowd out new events
TRIES: Final = 12  # of events, until one is possible
BACKLOG: Final = 8  # background events of one kind in a row; it ends work that never ceases
COSTLY_RATE: Final = 1 / 32  # of the attempts at a costly event; each takes as long as fifty moves
OVERTAKING_RATE: Final = 0.5  # of the steps that hold a thread
# Most races need one or two preemptions, so a run gets few, at random steps (Burckhardt and others, PCT, 2010).
PREEMPTION_COUNTS: Final = (0, 3, 6)
PREEMPTION_HORIZON: Final = 512  # They lie among so many steps, on a logarithmic scale: a run's length is unknown.
STALLS: Final = (0, 0, 4, 16)  # steps for which a node does no background work after a preemption at a line
RIVAL_COUNTS: Final = (1, 2, 4)  # the requests that overtake a thread in a race window
PHASES_AFTER_RACE: Final = ((4,), (8,))  # A read may have to show the damage.
_RESTARTS: Final = {"restart": STREAMS_END, "power_failure": PEERS_HEAR_NOTHING}  # with their outcomes without a reset
_HANDSHAKES: Final = ("connect", "accept", "end")  # the segments that open and close a connection
PACE_MS: Final = (100, 100_000)  # of a run: the longest time before a request or a tick, on a logarithmic scale
PACE_IN_DELAYS, BOUNDED_PACE_RATE = (1, 10), 0.5  # the same in those runs, since a lease lasts for a few `max_delay_s`
MOST_IDLE: Final = 3  # phases in a row without a move; the run has then come to its end

# The probabilities that are the same in every run.
OFF_RATE: Final = 0.35  # a budget of weight 1 is nearly off in a run
DOMINANT_RATE: Final = 0.3  # one budget of a run outweighs all others
ELAPSE_RATE: Final = 0.5  # time passes before a phase, a request or a round of ticks
EXPIRY_RATE: Final = 0.5  # in a run with `max_delay_s`, it passes until a lease may have ended
SLOW_RATE: Final = 0.7  # a background event of a slow actor lags behind
PREPARATION_RATE: Final = 0.8  # the preparations of an event happen
FOLLOW_UP_RATE: Final = 0.7  # the follow-up of an event happens at once
OVERTAKING_MESSAGE_RATE: Final = 0.5  # a message overtakes a held thread, and not a local event
PARTIAL_CUT_RATE: Final = 0.5  # a link of a partial partition is closed
BACKLOG_RATE: Final = 0.4  # the messages on links that open arrive
DUPLICATE_RATE: Final = 0.6  # old messages include those that have arrived before
ONE_SOURCE_RATE: Final = 0.5  # old messages have the same sender
EARLIER_LIFE_FACTOR: Final = 0.5  # of `old_rate`, for the messages from before a restart
HANG_RATE: Final = 0.15  # a background event hangs between two recovery checks
QUEUE_LOSS_RATE: Final = 0.5  # the messages ahead of one in its queue are lost
PROCESS_FAULT_RATE: Final = 1 / 3  # a run has a fault with `Draw.IN_FEW_RUNS`, or no resets in crashes
SOCKET_FAULT_RATES: Final = (0.2, 0.7)  # in a run with a fault of sockets, a phase or request announces it at a node
FAULTY_STOP_RATE: Final = 0.75  # in a run with graceful stops, the phases end with a disk fault in one
RESET_RATE: Final = 0.5  # on TCP, a message that would arrive twice breaks its connection
PROMPT_HANDSHAKES_RATE: Final = 0.75  # a run opens and closes each connection in one go


class RandomStrategy:
    """The habits of *run*, drawn at random.

    A bug often needs much of one kind of event and none of another. Runs with equal rates all look alike, so each run
    has rates of its own (Groce and others, "Swarm Testing", 2012). Each rate is a chance:

    old_rate: that a phase begins with old messages. Without them, no answer ever meets a later request.
    complete_rate: that all messages of a phase arrive. Without that, nothing is ever achieved.
    delay_rate: that a message stays in flight. Without that, all receivers of a broadcast know the same.
    repeat_rate: that a message arrives twice at once. On TCP, it may break its connection instead.
    disorder_rate: that any waiting message arrives next, and not the oldest.
    linger_rate: that the rest of a phase's messages takes part in the next one, so that two exchanges overlap.
    link_rate: that the links change before a phase. A partition that never lasts lets no side get ahead.
    crash_rate: that an actor crashes between a step and its background work, where it loses most.
    aim_rate: that a phase aims a crash or a failure at one of the next writes of an actor.

    is_brief: the run is short and builds one situation, so a recovery check always follows it.
    whole_recovery_rate: that the check of such a run makes all demands. The first ones take fewer moves.
    checks_recovery: if False, the run has no recovery check, and ends with `finish`.
    """

    is_brief = False
    whole_recovery_rate = 0.25
    checks_recovery = True
    has_own_clock = False  # another strategy moves the clocks of this run
    _fault_phases = FAULT_PHASES

    def __init__(self, guide: Hints, run: Run) -> None:
        self.guide, self.run, self.random = guide, run, run.random
        self.actors = run.rules.nodes
        self.repeats_requests = guide.repeats_requests(run.rules)
        self.most_messages = MOST_MESSAGES * len(self.actors)  # of one phase
        choice = self.random.choice
        self.budgets = {**guide.budgets, **({DISCONNECTS: []} if run.rules.is_tcp else {})}
        self._left_out = {kind.name for kind in self.budgets.get("tears", ()) if not is_searched(run.rules.space, kind)}
        if self._left_out:
            self.budgets["tears"] = [kind for kind in self.budgets["tears"] if kind.name not in self._left_out]
        self.names = [name for name, kinds in self.budgets.items() if run.may_spend(kinds[0].budget if kinds else name)]
        for name in budgets_drawn(Draw.IN_FEW_RUNS):
            if name in self.names and not self.chance(PROCESS_FAULT_RATE):
                self.names.remove(name)
        # Only nodes with streams have that event.
        self._avoids_resets = SHORT_READ.name in run.rules.kinds and self.chance(PROCESS_FAULT_RATE)
        self.socket_fault_rates = {name: choice(SOCKET_FAULT_RATES) for name in SOCKET_BUDGETS if name in self.names}
        self.weights = list(accumulate(self._draw_weights()))
        self.old_rate = choice((0.05, 0.2, 0.4))
        self.complete_rate = choice((0.3, 0.7, 0.95))
        self.delay_rate = choice((0.0, 0.0, 0.05, 0.25))
        self.repeat_rate = choice((0.0, 0.0, 0.0, 0.2))
        self.disorder_rate = choice((0.0, 0.3, 1.0))
        self.linger_rate = choice((0.0, 0.5, 1.0))
        self.link_rate = choice((0.05, 0.15, 0.4))
        self.crash_rate = choice((0.0, 0.0, 0.0, 0.03, 0.15)) if guide.background else 0.0
        run.choice_rate = choice((0.05, 0.3, 1.0))  # a node that pauses or loses writes in every step gets nowhere
        self.closed: Links = ()
        self.ailing: Links = ()
        has_slow_disks = guide.write_kinds and guide.slow_disks_rate and self.chance(guide.slow_disks_rate)
        self._always_slow = set(product(self.actors, guide.write_kinds if has_slow_disks else ()))
        self.slow = self._draw_slow()
        self.write_faults = WriteFaults(guide, run)
        self.aim_rate = choice((0.0, 0.0, 0.1, 0.4)) if guide.write_kinds else 0.0
        self.hanging: set[tuple[int, str]] = set()
        self._stalled_until: dict[int, float] = {}
        if run.rules.kinds.get(PREEMPT.name) == PREEMPT and run.may_spend(PREEMPT.budget):
            steps = (int(PREEMPTION_HORIZON ** self.random.random()) - 1 for _ in range(choice(PREEMPTION_COUNTS)))
            run.preemption_steps = sorted(steps)

    def chance(self, rate: float) -> bool:
        """Return True with the probability *rate*."""
        return self.random.random() < rate

    def log_uniform(self, low: float, high: float) -> float:
        """Return a random number between *low* and *high*, on a logarithmic scale."""
        return math.exp(self.random.uniform(math.log(low), math.log(high)))

    @cached_property
    def _pace_ms(self) -> float:
        """The scale of time in this run, or 0 if no code could notice that time passes between its timers."""
        rules = self.run.rules
        is_polled = "clock" in rules.named_environment and "clock" not in left_out(rules.system)
        if is_polled and rules.max_delay_ms and self.chance(BOUNDED_PACE_RATE):
            return rules.max_delay_ms * self.log_uniform(*PACE_IN_DELAYS)
        return self.log_uniform(*PACE_MS) if is_polled else 0.0

    @cached_property
    def _expiries(self) -> ExpiryGuesses | None:
        """The guesses at which the waits of this run end, if it has a bound on delays."""
        delays = self.run.delays
        return ExpiryGuesses(self.run, delays) if delays and self.chance(EXPIRY_RATE) else None

    def pass_time(self) -> None:
        """Advance all clocks. A lease that the code polls has no timer, so it would never end otherwise."""
        if not self.has_own_clock and self._pace_ms and self.chance(ELAPSE_RATE):
            wait_ms = self._expiries.wait_ms() if self._expiries else self._pace_ms * (1 - self.random.random())
            self.run.set_environment(elapse_kind(math.ceil(wait_ms)))

    def _draw_weights(self) -> list[float]:
        """Return a weight for each budget. Some are nearly off, and one may outweigh all others together."""
        random, weights = self.random, []
        for usual in (self.guide.weights.get(name, 1.0) for name in self.names):
            is_off = random.random() < OFF_RATE / max(1.0, usual) ** 2
            weights.append(usual * (0.01 if is_off else math.exp(random.gauss(0, 0.6))))
        if weights and self.chance(DOMINANT_RATE):
            weights[random.randrange(len(weights))] = sum(weights)
        return weights

    def _draw_slow(self) -> set[tuple[int, str]]:
        """Return the background events that lag behind: those of the whole run, and some of up to two actors."""
        random, names = self.random, self.guide.background
        actors = random.choices(self.actors, k=random.choice((0, 1, 1, 2))) if names else ()
        return self._always_slow | {(actor, name) for actor in actors for name in names if self.chance(SLOW_RATE)}

    # Phases

    def sample_fault_phases(self) -> Sequence[int]:
        """Return the number of phases before each test of recovery."""
        return self.random.choice(self._fault_phases)

    def take_phases(self, count: int) -> None:
        """Continue the run by *count* phases, or until a test of recovery is due."""
        idle, moves = 0, self.run.moves
        for actor in self.actors if DRAWS_AT_START in self.run.rules.named_environment else ():
            self.run.fire(actor, "start")  # Any other event would keep the usual numbers.
        self.ailing = self._draw_ailing()
        self.hanging = self._draw_hanging()
        for _ in range(count):
            before = len(moves)
            if not self.chance(self.linger_rate):
                self.run.take_sent()
            if self.guide.background and self.chance(self.link_rate):
                self.slow = self._draw_slow()
            if self.aim_rate and self.chance(self.aim_rate):
                self.write_faults.aim_anywhere()
            if SHORT_READ.budget in self.names:
                self.run.fire(self.random.choice(self.actors), SHORT_READ.name)
            self._announce_socket_faults(after=LOOP_TURN)
            self.phase()
            self._deliver_from_before_restart()
            idle = 0 if len(moves) > before else idle + 1
            if (idle >= MOST_IDLE and not self._anything()) or self.seems_stuck():
                return
        if SIGTERM.budget in self.names and REPAIR_DISK.name in self.run.rules.kinds and self.chance(FAULTY_STOP_RATE):
            any(map(self._stop_with_fault, self.shuffled(self.actors)))  # A later restart could hide the damage.
        if self._avoids_resets:  # Any later fault could end a half-open connection.
            self.run.fire_outcome(self.random.choice(self.actors), "power_failure", PEERS_HEAR_NOTHING)

    def _announce_socket_faults(self, after: str = "") -> None:
        """Aim new faults at sockets. The event *after* lets the last ones take effect, before a crash hides them."""
        for name, rate in self.socket_fault_rates.items():
            for actor in self.actors:
                if self.chance(rate):
                    if after:
                        self.run.fire(actor, after)
                    self.run.fire(actor, self.random.choice(self.budgets[name]).name)

    def adjust_ending(self, ending: Any) -> Any:
        """Return the guide's random *ending* of the faults, or one that suits this run better."""
        return ending

    def prefer_writes(self) -> None:
        """Make most further requests writes, if it is known which ones are."""

    def finish(self) -> None:
        """Take the last moves of a run that no recovery check follows."""

    def seems_stuck(self) -> bool:
        """Check whether the faults should end now, because the next event might hide that the system is stuck."""
        return False

    def _draw_hanging(self) -> set[tuple[int, str]]:
        """Return the background event that hangs until the next recovery check, such as a write, or none."""
        if not self.guide.background or not self.chance(HANG_RATE):
            return set()
        return {(self.random.choice(self.actors), self.random.choice(self.guide.background))}

    def _draw_ailing(self) -> Links:
        """Return the links that are slow for a whole fault phase: none, or those from one actor, or those to it.

        The others then have a wrong idea of that actor for a long time. Links that change with each phase heal it.
        """
        one, others = self.random.choice(self.actors), self.actors
        outward, inward = ({(one, other) for other in others}, {(other, one) for other in others})
        return self.random.choice(((), (), (), outward, outward, inward)) if len(others) > 2 else ()

    def phase(self) -> None:
        """Continue the run by one phase."""
        random = self.random
        if self.chance(self.link_rate):
            self.change_links()
        self.pass_time()
        if self.chance(self.old_rate) or not self.local_event():
            self.old_messages(random.choice(self.actors))
        self.spread()

    def _anything(self) -> bool:
        """Take any move that is possible. Return False if there is none."""
        run, shuffled = self.run, self.shuffled
        self.closed = ()
        names = [name for name in run.rules.kinds if name not in self._left_out and name not in SOCKET_EVENTS]
        return any(map(run.deliver_in_turn, shuffled(run.flight))) or any(
            run.fire(actor, name) for name in shuffled(names) for actor in shuffled(self.actors)
        )

    def shuffled(self, things: Iterable[T]) -> list[T]:
        """Return *things* in a random order."""
        found = list(things)
        self.random.shuffle(found)
        return found

    # Local events

    def draw_kind(self) -> EventKind | None:
        """Return a kind of local event by the weights of this run. None stands for a lost connection."""
        kinds = self.budgets[self.random.choices(self.names, cum_weights=self.weights)[0]]
        return self.random.choice(kinds) if kinds else None

    def kinds_to_try(self) -> Iterator[EventKind | None]:
        """Draw a few kinds, each only after the last one has been tried."""
        return (self.draw_kind() for _ in range(TRIES if self.names else 0))

    def disconnect_any(self) -> bool:
        """Try to break the connection between two random actors."""
        return len(self.actors) > 1 and self.run.disconnect(*self.random.sample(self.actors, 2))

    def _begin_anywhere(self, kind: EventKind) -> bool:
        return any(self.begin_at(actor, kind) for actor in self.places_for(kind))

    def local_event(self) -> bool:
        """Let a local event happen somewhere. Return False if none was found."""
        return any(self._begin_anywhere(kind) if kind else self.disconnect_any() for kind in self.kinds_to_try())

    def request(self, timers: Collection[str]) -> bool:
        """Let a local event happen that is none of *timers*, for another strategy. Return False if none was found."""
        self._announce_socket_faults()
        kinds = (kind for kind in self.kinds_to_try() if kind and kind.name not in SOCKET_EVENTS)
        return any(self._begin_anywhere(kind) for kind in kinds if kind.name not in timers)

    def places_for(self, kind: EventKind) -> Sequence[int]:
        """Return the actors at which to try an event of *kind*, in this order."""
        return self.shuffled(self.actors)

    def begin_at(self, actor: int, kind: EventKind, group: Iterable[int] | None = None) -> bool:
        """Let an event of *kind* happen at *actor*, with what comes before and after it. *group* takes part."""
        run, random = self.run, self.random
        if kind.name in self.guide.costly and (random.random() > COSTLY_RATE or kind.name in self.guide.redundant):
            return False
        preparations = self.guide.preparations(kind)
        if preparations and self.chance(
            PREPARATION_RATE
        ):  # without the others, a bug in what they end would never show
            waiting = len(run.sent)
            group = self.actors if group is None else group
            for name, is_everywhere in preparations:
                for other in self.actors if is_everywhere else group:
                    if other != actor:
                        run.fire(other, name)
            run.take_sent(waiting)
        if self._avoids_resets and kind.name in _RESTARTS:
            return run.fire_outcome(actor, kind.name, _RESTARTS[kind.name])
        if (actor, kind.name) in self.hanging or not self.write_faults.work(actor, kind.name):
            return False
        follow_up = self.guide.follow_up(kind)
        if follow_up is not None and self.chance(FOLLOW_UP_RATE):
            run.fire(actor, follow_up)
        self.work(actor)
        return True

    def _stop_with_fault(self, actor: int) -> bool:
        """Aim a fault at *actor*, and let it stop gracefully at once. A recovery check would disarm the fault."""
        run, is_stopping = self.run, abilities_of(self.run.rules.system)._is_stopping
        self.write_faults.cancel(actor)
        self.write_faults.aim(actor, self.random.choice((CRASH, CRASH, FAIL)))
        if not run.fire(actor, SIGTERM.name):
            self.write_faults.cancel(actor)
            return False
        for _ in range(BACKLOG):
            self.work(actor)
            if not (is_stopping and is_stopping(run.states[actor]) and run.fire(actor, TIMER)):
                break
        return True

    def work(self, actor: int) -> None:
        """Let the background events of *actor* happen, except for the slow ones. It may crash before them."""
        run, guide = self.run, self.guide
        if not guide.background:
            return
        # Many systems have only a restart, which includes the crash.
        if self.chance(self.crash_rate) and ("crash" not in run.rules.kinds or run.fire(actor, "crash")):
            run.fire(actor, "restart")
        if run.moves and holds_thread((last := run.moves[-1]).choice):
            if last.actor == actor and f"{HELD}{BEFORE_LINE}" in str(last.choice):
                self._stall(actor)
            elif self.chance(OVERTAKING_RATE):
                self._overtake(actor)
        if run.step_count < self._stalled_until.get(actor, 0):
            return
        names = [
            name for name in guide.background if (actor, name) not in self.slow and (actor, name) not in self.hanging
        ]
        for _ in range(BACKLOG):
            has_worked = False
            for name in names:
                if guide.is_worth_trying(name, run.states[actor], self.random):
                    has_worked |= self.write_faults.work(actor, name)
            if not has_worked:
                return

    def _stall(self, actor: int) -> None:
        """Let a rival overtake the thread that is preempted at a line. It continues after that, or some steps later."""
        self._stalled_until[actor] = math.inf
        if not self.begin_rival(actor):
            self._overtake(actor)
        stall = self.random.choice(STALLS)
        self._stalled_until[actor] = self.run.step_count + stall
        if not stall:
            self.run.fire(actor, LOOP_TURN)  # even at a slow node, whose next crash would hide the race

    def race(self, actor: int) -> None:
        """Let whole requests overtake the thread that is held at *actor*, and then let it continue."""
        run, self._fault_phases = self.run, PHASES_AFTER_RACE
        faults = [kind.name for kind in run.rules.kinds.values() if fault_of_budget(kind.budget)]
        run.choice_rate = self.crash_rate = 0.0
        twin = run.moves[-1].kind if self.chance(OVERTAKING_RATE) else ""  # Code often races with itself.
        run.set_hold((actor, LOOP_TURN), is_held=True)
        for _ in range(self.random.choice(RIVAL_COUNTS)):
            if run.fire(actor, twin) or self.begin_rival(actor) or self.request(faults):
                self.drain()
        run.heal()
        run.fire(actor, LOOP_TURN)
        self.drain()

    def begin_rival(self, actor: int) -> bool:
        """Sometimes repeat the last event at *actor*, because code often races with itself. Return False otherwise."""
        return self.chance(OVERTAKING_RATE) and self.run.fire(actor, self.run.moves[-1].kind)

    def _overtake(self, actor: int) -> None:
        """Let a message or a local event come to *actor*, whose thread is held. Without one, the hold shows no race."""
        run, random = self.run, self.random
        waiting = [one for one in run.flight if one.target == actor and (one.source, actor) not in self.closed]
        if waiting and self.chance(OVERTAKING_MESSAGE_RATE) and run.deliver_in_turn(random.choice(waiting[-MOST_OLD:])):
            return
        for kind in self.kinds_to_try():
            if kind is not None and kind.name not in self.guide.costly and run.fire(actor, kind.name):
                return

    # Messages

    def change_links(self) -> None:
        """Open all links, or close those of one or two actors: in both directions, or in one. What has waited on the
        links that open arrives, if they were only slow.
        """
        random, before = self.random, self.closed
        side = {self.pick_victim(), *random.choices(self.actors, k=random.choice((0, 0, 1)))}
        inward = {(other, one) for one in side for other in self.actors if other not in side}
        outward = {(one, other) for other, one in inward}
        some = {link for link in sorted(inward | outward) if self.chance(PARTIAL_CUT_RATE)}
        self.closed = random.choice(((), (), inward | outward, inward | outward, inward, outward, some))
        if self.chance(BACKLOG_RATE):
            backlog = [packet for packet in self.run.flight if packet.link in before]
            self.run.schedule([*backlog[-2 * MOST_OLD :], *self.run.sent])

    def pick_victim(self) -> int:
        """Return the actor whose links are to change."""
        return self.random.choice(self.actors)

    def old_messages(self, target: int, fits: Callable[[Packet], bool] | None = None) -> None:
        """Deliver messages to *target* that are late, or have arrived before: one, or a stretch in their old order.

        A stretch repeats a whole exchange, such as a request and the answers to it. Single messages hardly ever do.
        """
        run, random = self.run, self.random
        arrived = run.arrived if run.may_spend(DUPLICATES) and self.chance(DUPLICATE_RATE) else ()
        again = (packet for packet in arrived if self.repeats_requests or packet.source in self.actors)
        pool = [one for one in (*again, *run.flight) if one.target == target and (fits is None or fits(one))]
        pool = [one for one in pool if one.link not in self.ailing]
        if not pool:
            return
        if self.chance(ONE_SOURCE_RATE):
            source = random.choice(pool).source
            pool = [one for one in pool if one.source == source]
        pool.sort(key=lambda one: one.cause)
        count = min(len(pool), random.choice((1, 1, 2, 4, MOST_OLD, MOST_OLD)))
        first = random.choice((len(pool) - count, random.randint(0, len(pool) - count)))
        for packet in pool[first : first + count]:
            if run.deliver(packet) or run.deliver_in_turn(packet):
                self.work(target)

    def _deliver_from_before_restart(self) -> None:
        """Sometimes deliver what the last actor to restart has sent in its earlier life, and the responses."""
        run = self.run
        has_restarted = run.used.get("restarts") or run.used.get("power_failures")
        if not has_restarted or not self.chance(self.old_rate * EARLIER_LIFE_FACTOR):
            return
        restarts = (move for move in reversed(run.moves) if move.verb == LOCAL and move.kind in _RESTARTS)
        if (restart := next(restarts, None)) is None:  # it was part of the prefix
            return

        def is_old(packet: Packet) -> bool:
            return packet.cause < restart.number and restart.actor in (packet.source, packet.target)

        self.old_messages(self.random.choice(self.actors), is_old)
        self.spread()

    def spread(self) -> None:
        """Deliver all that follows from the last events, or only a few messages."""
        self.flow({*self.closed, *self.ailing}, self.draw_message_limit())

    def draw_message_limit(self) -> int:
        """Return the number of messages that may arrive in this phase."""
        return self.most_messages if self.chance(self.complete_rate) else self.random.randrange(3 * len(self.actors))

    def drain(self, closed: Links = (), until: Callable[[], bool] | None = None) -> None:
        """Deliver all that follows from the last events without any delay, except on *closed* links."""
        self.flow(closed, self.most_messages, until, is_sure=True)

    def flow(self, closed: Links, most: int, until: Callable[[], bool] | None = None, *, is_sure: bool = False) -> None:
        """Deliver at most so many of the latest messages, except on *closed* links. None is delayed if *is_sure*."""
        run, chance, waiting = self.run, self.random.random, self.run.sent
        delay_rate, is_ordered = 0.0 if is_sure else self.delay_rate, run.rules.is_ordered
        disorder_rate, repeat_rate, has_work = self.disorder_rate, self.repeat_rate, bool(self.guide.background)
        if is_ordered:
            self._finish_handshakes(closed)
        while waiting and most:
            packet = run.pop_sent(int(chance() * len(waiting)) if disorder_rate and chance() < disorder_rate else 0)
            if (packet.source, packet.target) in closed or (delay_rate and chance() < delay_rate):
                continue
            if packet not in run.flight or not (self._leave_queue(packet) if is_ordered else run.deliver(packet)):
                continue
            most -= 1
            if is_repeated := repeat_rate and chance() < repeat_rate:
                run.deliver(packet)
            if has_work:
                self.work(packet.target)
            if is_repeated and not is_sure and DISCONNECTS in self.names:
                self._lose_reply(packet)
            if is_ordered:
                self._finish_handshakes(closed)
            if until is not None and until():
                return

    def _lose_reply(self, packet: Packet) -> None:
        """Sometimes break the connection on which *packet* has just arrived, and let its sender try again.

        A disconnect between two phases nearly always meets an idle connection. A Raft repeats its messages anyway.
        """
        run, sender, count = self.run, packet.source, len(self.run.sent)
        is_data = segment_kind(packet.message) in (None, "data") and {*packet.link} <= {*self.actors}
        if is_data and has_answers(run.rules.system) and self.chance(RESET_RATE) and run.disconnect(*packet.link):
            for notice in run.sent[count:]:
                run.deliver_in_turn(notice)
            self.work(sender)
            if self.chance(FOLLOW_UP_RATE) and run.fire(sender, TIMER):  # It may be backing off.
                self.work(sender)

    @cached_property
    def has_prompt_handshakes(self) -> bool:
        """True if this run delays only the data of connections. Otherwise most delays come before a request is sent."""
        return self.chance(PROMPT_HANDSHAKES_RATE)

    def _finish_handshakes(self, closed: Links) -> None:
        """Deliver the segments that open or close a connection, unless they wait behind data or on *closed* links."""
        for _ in range(MOST_MESSAGES):
            packet = next((packet for packet in self.run.sent if self._is_due_handshake(packet, closed)), None)
            if packet is None or not self.has_prompt_handshakes or not self.run.deliver(packet):
                return
            self.work(packet.target)

    def _is_due_handshake(self, packet: Packet, closed: Links) -> bool:
        if packet not in self.run.flight or type(packet.message) is not Segment:
            return False
        return packet.link not in closed and packet.message.kind in _HANDSHAKES and not self.run.ahead_of(packet)

    def _leave_queue(self, packet: Packet) -> bool:
        """Deliver *packet*. Older messages of its queue are lost, or arrive before it."""
        return (self.chance(QUEUE_LOSS_RATE) and self.run.deliver(packet)) or self.run.deliver_in_turn(packet)
