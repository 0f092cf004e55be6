"""Searches the reduced space breadth first, in compiled loops.

It stores and counts only representatives of normal forms (see `normal.py`). Each stored state is fully expanded. This
solves the *ignoring problem* of partial-order reduction: no cycle of the reduced space can postpone an event for ever.
With symmetry, properties are checked on every image of a stored state.

The search relies on claims (see `claims.py`). It checks them at the end, and whenever the number of states has doubled,
so that a search with a false claim ends early. If a claim fails, the search starts over. The claims are also checked
after a limit on depth or states has ended the search; otherwise a message that matters late could hide a violation
within the limit. A counterexample needs no claims, because it is a run of the full space.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Generator, Hashable, Iterable, Iterator, Mapping, Sequence

import numpy as np
from attrs import Factory, define, evolve, field

from checker.engine.coverage import Coverage
from checker.engine.discoveries import Discoveries, Discovery
from checker.engine.interface import Search, SearchCounts
from checker.engine.layout import (
    IMPOSSIBLE,
    N_DEADLOCKS,
    N_TRANSITIONS,
    UNKNOWN,
    Int32s,
    Int64s,
    Level,
)
from checker.engine.property_checks import PropertyChecker
from checker.engine.reductions import kernel
from checker.engine.reductions.ample import Ample
from checker.engine.reductions.claims import Claims
from checker.engine.reductions.image_checks import ImageChecker
from checker.engine.reductions.layout import COVERED, MISS_ROOM, NOTHING
from checker.engine.reductions.normal import CONFLUENT, DEAD, FUSED, SYMMETRY, NormalForms
from checker.engine.reductions.pairs import PairTables
from checker.engine.reductions.shares import Share, Shares
from checker.engine.reductions.steps import LocalSteps
from checker.engine.reductions.subsumption import Subsumption
from checker.engine.reductions.symmetry import ReducedState, Symmetry, reduced_state
from checker.engine.store.stores import Links
from checker.engine.store.visited import Fingerprints, new_level, stretch
from checker.engine.tables.memory_estimate import bytes_of, bytes_of_tables
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Watchdog
from checker.engine.workers import Workers
from checker.errors import LimitError
from checker.model.state_space import DUPLICATES, Action

STATES = 1 << 10  # that are expanded in one round
FLIGHT = 16  # messages under way for which a row has place at first
FIRST_CLAIM_CHECK = 10_000  # states; the claims are checked again whenever the number of states has doubled
CLAIMED_BYTES = 3 << 9  # for each distinct step, beside its tables: what is kept to make claims, an estimate
LIMITS_ON_SIZE = frozenset({"max_depth", "max_states"})  # after which there is time to check claims
WORK_OF_A_STEP, WORK_OF_A_STATE = 500, 50  # in look-ups: about the time of running the code, and of expanding a state
WORK_OF_A_CHECK = 25  # in look-ups: about the time of calling the properties for one tuple of views
PERMUTATIONS_PER_LOOK_UP = 8  # trying so many permutations on a state counts as one look-up
IMAGES_PER_STEP = 12  # deriving so many images of a step takes about as long as running it; five actors have 120


def work_of_a_representative(symmetry: Symmetry | None) -> int:
    """Return the work of trying every permutation on one state, in look-ups."""
    return 0 if symmetry is None else len(symmetry.group) // PERMUTATIONS_PER_LOOK_UP


@define
class ReducedSearch(Search):
    """One search of the reduced space, with the reductions in `kinds`."""

    tables: Tables
    property_checker: PropertyChecker
    watch: Watchdog
    kinds: frozenset[str]
    discoveries: Discoveries = Factory(Discoveries)
    workers: Workers = Factory(Workers)
    counts: SearchCounts = Factory(SearchCounts)
    rounds: int = 0
    complete: bool = False
    has_ended: bool = False
    proven: bool = False  # the claims of the last search hold
    states: int = 0  # representatives that were found
    states_represented: int = 0  # by these representatives, in the full space
    symmetry: Symmetry | None = None
    claims: Claims = field(init=False)
    forms: NormalForms = field(init=False)
    _pairs: PairTables = field(init=False)
    _shares: Shares = field(init=False)
    _covering: Subsumption = field(init=False)
    _visited: Fingerprints = Factory(Fingerprints)
    _paused: Iterator[None] | None = None  # the search, paused after a round
    _levels: int = 0  # that this search has expanded completely
    _proven_levels: int = 0  # the most that any search had expanded when its claims held
    _discarded_states: int = 0  # of searches whose claims did not hold
    _links: Links = field(init=False)
    _now: Level = field(init=False)
    _size: int = 0  # states in `now`
    _first: int = 0  # the ordinal of the first of them
    _new: Level = field(init=False)
    _fill: int = 0  # states in `new`
    _image_checker: ImageChecker = field(init=False)
    _runs: dict[Discovery, list[Action]] = Factory(dict)  # to what was found, kept before claims are checked
    _furthest: tuple[int, int, SearchCounts] = (0, 0, SearchCounts())  # the largest search, if there were several
    _earlier_runs: dict[Discovery, list[Action]] = Factory(dict)  # of searches whose claims did not hold
    _images: dict[Discovery, list[int]] = Factory(dict)  # in which images of its state a property was found broken

    def __attrs_post_init__(self) -> None:
        rules = self.tables.space
        self.symmetry = Symmetry(self.tables, self.initial()) if SYMMETRY in self.kinds else None
        steps = LocalSteps(self.tables, self.symmetry)
        ample = Ample(self.tables, steps, self.initial()) if FUSED in self.kinds else None
        stays = rules.network_rules.keeps_messages or rules.bounds.of(DUPLICATES) > 0
        self.claims = Claims(steps, stays, ample)
        self.forms = NormalForms(self.tables, steps, self.claims, self.symmetry, self.kinds)
        self._pairs = PairTables(self.tables, steps, self.claims, self.symmetry, self.kinds)
        self._image_checker = ImageChecker(self._pairs, self.property_checker)
        self._shares = Shares(self.tables.first_channel + FLIGHT)
        self._covering = Subsumption(self.tables, used="covered" in self.kinds)
        self._links = Links()  # last: if anything above raises, nobody closes its file

    def compile(self) -> None:
        """Call every kernel without work. This compiles it, or loads it from disk."""
        row, _orbit_size = self._represented(self.initial())
        look, share, none = self._pairs.packed, self._shares.first, np.empty(0, np.int64)
        rows = share.found.states.rows
        kernel.expand(look, rows, none, share.room, share.found, share.notes)
        sizes = len(self.tables.actors), self.tables.first_channel
        kernel.insert(*sizes, Fingerprints(8).slots, self._covering.kept, share.found, 0, 0, share.found.states, 0)
        self._image_checker.compile(rows)
        kernel.fingerprint(row)
        self._covering.compile(row)

    def close(self) -> None:
        self._paused = None  # it refers to this object
        self._links.close()
        self.workers.close()

    @property
    def visited_bytes(self) -> int:
        """Return the memory of the visited set, and of the states that may cover others."""
        return self._visited.bytes + self._covering.bytes

    def memory(self) -> int:
        """Return the memory of everything that grows with the search, in bytes."""
        has_begun = hasattr(self, "_now")
        levels = sum(column.nbytes for level in (self._now, self._new) for column in level) if has_begun else 0
        images = 0 if self.symmetry is None else self.symmetry.bytes
        claims = CLAIMED_BYTES * self.tables.distinct_steps
        return self.visited_bytes + levels + bytes_of_tables(self.tables) + bytes_of(self._pairs) + images + claims

    @property
    def coverage(self) -> Coverage:
        """Return the events and marks of the steps that were possible.

        They have no depth, because normal forms skip states.
        """
        found, tables = Coverage(), self.tables
        for state, column, number in self._met_steps():
            marks = [mark for one in tables.outcomes(number) for mark in tables.transitions[one].marks]
            found.note(tables.name_of_event(state, column), None if number == IMPOSSIBLE else marks)
        return found

    @property
    def observations(self) -> Sequence[Sequence[Hashable]]:
        """Return what each monitor has observed, without the steps that ran only to check a claim."""
        tables = self.tables
        seen = {tables.transitions[one].observed for one in self._met_transitions()}
        return [
            [known[number] for number in sorted({observed[monitor] for observed in seen} - {-1})]
            for monitor, known in enumerate(tables.observations)
        ]

    @property
    def handled(self) -> Iterable[tuple[int, int]]:
        met = self._met_steps()
        return sorted({(self.tables.states[state][0], column) for state, column, step in met if step != IMPOSSIBLE})

    @property
    def has_messages(self) -> bool:
        """The tables also have the messages of steps that only a claim has tried."""
        tables = self.tables
        outcomes = self._met_transitions()
        return bool(tables.space.initial().channels) or any(tables.rebuild_step(one).sends for one in outcomes)

    def _met_transitions(self) -> Iterator[int]:
        for _state, _column, number in self._met_steps():
            yield from self.tables.outcomes(number)

    def _met_steps(self) -> Iterator[tuple[int, int, int]]:
        """Yield the local state, the event column and the first transition of each event that was offered."""
        for state, column in self.claims.enabled:
            number = self.tables.known_step(state, column)
            if number == UNKNOWN and self.symmetry is not None:  # its step was derived from this one's
                number = self.tables.known_step(*self.symmetry.pair(state, column))
            if number != UNKNOWN:
                yield state, column, number

    @property
    def shortest(self) -> bool:
        """Check whether counterexamples are certainly as short as possible."""
        return self.proven and not self._performs_events

    @property
    def searched_events(self) -> int:
        """Return the levels whose claims were checked. A reduced run takes at most one step for each event."""
        return self._proven_levels

    @property
    def _performs_events(self) -> bool:
        """Check whether normal forms perform events, which may make a counterexample longer than necessary."""
        return CONFLUENT in self.kinds or self.claims.fuses or (DEAD in self.kinds and self.tables.has_queues)

    def run(self) -> None:
        """Search until the claims hold that the last search relied on, or until a limit ends it."""
        self.advance(math.inf)

    @property
    def work(self) -> int:
        """Return the work done so far, in look-ups."""
        steps = self.tables.distinct_steps + self._pairs.count // IMAGES_PER_STEP
        per_state = WORK_OF_A_STATE + work_of_a_representative(self.symmetry)
        in_python = WORK_OF_A_STEP * steps + WORK_OF_A_CHECK * self.property_checker.checked_rows
        return in_python + per_state * (self._discarded_states + self.states)

    def advance(self, work: float) -> None:
        """Continue until *work* is done in all, or until the search `has_ended`."""
        self._paused = self._paused or self._search_until_settled()
        for _ in self._paused:
            if self.work >= work:
                return
        self.has_ended = True

    def _search_until_settled(self) -> Iterator[None]:
        """Search again and again, each time without the claims that have failed. Yield after each round."""
        self.watch.start()
        while True:
            self.rounds += 1
            self._discarded_states += self.states
            if self.states > self._furthest[0]:
                self._furthest = self.states, self.states_represented, self.counts
            self.counts = SearchCounts()
            self.discoveries.by_name = {}
            self._earlier_runs |= self._runs
            self._runs = {}
            self.property_checker.reset()
            self.claims.forget()
            self._pairs.forget()  # after `claims.forget`, because it claims again what still holds
            try:
                yield from self._search()
                if not self._is_settled():
                    continue
            except (LimitError, MemoryError):  # claims may ask for steps of ever more states
                self._end_at("memory")
                self._recall_runs()
            self._recall_counts()
            return

    def _is_settled(self) -> bool:
        """Check whether the result is final: the claims hold, or they do not matter, or no time is left."""
        if self._is_decided():
            return True
        if LIMITS_ON_SIZE.issuperset(self.counts.limits_hit):
            self.proven = self._do_claims_hold()
            if not self.proven:
                over = self.watch.check_time()
                if over is None:
                    return False
                self._end_at(over)
        if self.counts.limits_hit:
            self._recall_runs()
        return True

    def _do_claims_hold(self) -> bool:
        """Check the claims that the search relied on so far. Return False also if there is no time to check them."""
        for discovery in self.discoveries.by_name.values():
            # Reconstructing a run computes the normal forms again. This needs the claims that the search used, and
            # `all_hold` may refute some.
            self._runs[discovery] = self.schedule(discovery)
        hold = self.claims.all_hold(self.watch.until_time_is_up) and self.watch.check_time() is None
        if hold:
            self._proven_levels = max(self._proven_levels, self._levels)
        return hold

    def _recall_counts(self) -> None:
        """Report the counts of the largest search, if a limit has ended a later one."""
        states, represented, counts = self._furthest
        if self.counts.limits_hit and not self.discoveries.by_name and states > self.states:
            self.states, self.states_represented = states, represented
            self.counts = evolve(counts, limits_hit=self.counts.limits_hit)

    def _recall_runs(self) -> None:
        """Report discoveries of an earlier search, if a limit ended the last one before it found them.

        The claims of the earlier search were false, but its runs are real.
        """
        for earlier, run in self._earlier_runs.items():
            matters = earlier.reason is not None or earlier.name in self.discoveries.stop_on
            if matters and earlier.name not in self.discoveries.by_name and not self.discoveries.has_answer:
                discovery = evolve(earlier, depth=len(run) + 1)
                self.discoveries.record(discovery)
                self._runs[discovery], self.proven = run, False

    def _end_at(self, limit: str) -> None:
        """Record that *limit* has ended the search."""
        self.complete = False
        self.counts.limits_hit.append(limit)

    def _is_decided(self) -> bool:
        """Check whether a discovery answers the question without claims: its run is real in any case.

        If normal forms perform no events, the run should also be as short as possible. Only the claims guarantee that.
        """
        return self._performs_events and self.discoveries.has_answer

    @property
    def not_reduced(self) -> Mapping[str, str]:
        """Return the reason why no local event was fused, if a higher bound would change that."""
        ample = self.claims.ample
        if ample is None or self.claims.fuses or ample.wanting is None:
            return {}
        return {FUSED: f"an eager event could exhaust its budget; allow {ample.wanting}"}

    def schedule(self, discovery: Discovery) -> list[Action]:
        """Return the actions of the full space that lead to *discovery*."""
        if discovery in self._runs:
            return self._runs[discovery]
        codes, last = self._links.path(discovery.ordinal), discovery.code
        images = range(1 if self.symmetry is None else len(self.symmetry.group)) if last is not None else None
        return self.forms.run(self.initial(), codes, last, images or self._images[discovery])

    # --- level by level -----------------------------------------------------------------------------------------------

    def _search(self) -> Iterator[None]:
        self._begin()
        self._check_level(self._now.rows, self._size)
        next_check = FIRST_CLAIM_CHECK
        while not self._is_finished():
            if self.states >= next_check:
                next_check = 2 * self.states
                if not self._do_claims_hold():
                    return
            whole = yield from self._expand_level()
            if self._fill:
                self.counts.depth += 1
            self._first += self._size
            self._check_level(self._new.rows, self._fill)
            if not whole:
                return
            self._levels += 1
            self._now, self._new = self._new, self._now
            self._size, self._fill = self._fill, 0
            if not self._size:
                self.complete = True
                return

    def _begin(self) -> None:
        """Start at the representative of the initial state."""
        self._links.truncate(1)
        self._visited, self._images, self.complete = Fingerprints(), {}, False
        self._image_checker.forget()
        state, orbit_size = self._represented(self.initial())
        self._now, self._new = new_level(1, len(state)), new_level(1 << 10, len(state))
        self._now.rows[0] = state
        self._visited.add_first(int(kernel.fingerprint(state)))
        self._covering.forget()
        self._covering.keep(state)
        self._size, self._fill, self._first, self._levels = 1, 0, 0, 0
        self.states, self.states_represented = 1, orbit_size
        self._shares.forget()

    def _represented(self, global_state: ReducedState) -> tuple[Int32s, int]:
        """Return the representative of *global_state* as a row, and the number of states that it represents."""
        global_state, _path, _permutation, orbit_size = self.forms.representative(global_state)
        row = [
            *global_state.states,
            self.tables.budget_id(global_state.left),
            *global_state.monitors,
            *global_state.flight,
        ]
        while len(row) > self._shares.width:
            self._widen()
        state = np.full(self._shares.width, NOTHING, np.int32)
        state[: len(row)] = row
        return state, orbit_size

    def initial(self) -> ReducedState:
        """Return the initial state in numbers."""
        return reduced_state(self.tables, self.tables.space.initial())

    def _is_finished(self) -> bool:
        if self.discoveries.has_answer:
            return True
        if self.watch.limits.excludes_level(self.counts.depth):
            self.counts.limits_hit.append("max_depth")
            return True
        return False

    def _expand_level(self) -> Generator[None, None, bool]:
        """Expand the level, and yield after each round. Return False if a limit cut it short."""
        pruned = self.property_checker.find_pruned(self._now.rows[: self._size])
        self.counts.pruned += int(pruned.sum())
        wanted = np.flatnonzero(~pruned)
        late, start = np.empty(0, np.int64), 0
        while start < len(wanted) or len(late):
            end = start + max(0, STATES - len(late))
            todo, start = np.concatenate([late, wanted[start:end]]), min(end, len(wanted))
            late, fits = self._expand_round(todo)
            cut = self._cut(len(wanted) - start) if fits else "max_states"
            if cut is not None:
                self.counts.limits_hit.append(cut)
                return False
            yield
        return True

    def _cut(self, left: int) -> str | None:
        return self.watch.check_limits(self.states, self.counts.depth, left, self.memory)

    def _expand_round(self, todo: Int64s) -> tuple[Int64s, bool]:
        """Expand the states *todo*. Return those to expand again, and whether all new ones are within the limit."""
        shares = self._shares.expand(self._pairs.packed, self._now.rows, todo, self.workers)
        fits = True
        for share in shares:
            self._check_alarms(share)
            fits = fits and self._insert(share)
        self.counts.transitions, self.counts.deadlocks = (
            self._shares.total(N_TRANSITIONS),
            self._shares.total(N_DEADLOCKS),
        )
        for share in shares:
            if share.is_stuck:
                share.renew(share.width, share.capacity * 2)
        again = np.concatenate([share.notes.unfinished(share.todo) for share in shares])
        self._fill_tables(dict.fromkeys(tuple(miss) for share in shares for miss in share.notes.noted_misses.tolist()))
        return again, fits

    def _insert(self, share: Share) -> bool:
        """Store the new states of *share*. Return whether all of them are within the limit."""
        count = share.count
        most = self.watch.room_after(self.states)
        self._visited.reserve(count)
        self._covering.reserve(count, count * (share.width - self.tables.first_channel))
        stretch(self._new, self._fill + count)
        before, kept = self._fill, self._covering.kept
        sizes, found = (len(self.tables.actors), self.tables.first_channel), share.packed_found
        covered = int(kept.counts[COVERED])
        end, represented = kernel.insert(*sizes, self._visited.slots, kept, found, count, most, self._new, before)
        self._fill = min(end, before + most)
        fresh = slice(before, self._fill)
        self._links.append(self._new.source[fresh].astype(np.int64) + self._first, self._new.code[fresh])
        self._visited.count += self._fill - before + int(kept.counts[COVERED]) - covered
        self.states += self._fill - before
        self.states_represented += int(represented)
        return bool(end == self._fill)

    def _fill_tables(self, misses: Collection[tuple[int, int, int]]) -> None:
        """Add what the kernel missed to the tables, until the time is over."""
        if misses:
            self._pairs.fill(self.watch.until_time_is_up(misses))
            if any(kind == MISS_ROOM for kind, _row, _column in misses):
                self._widen()

    def _widen(self) -> None:
        """Add half as many slots for messages to every row."""
        flight = self._shares.width - self.tables.first_channel
        self._shares.widen(self.tables.first_channel + flight + flight // 2)
        if hasattr(self, "_now"):
            self._now, self._new = _wider(self._now, self._shares.width), _wider(self._new, self._shares.width)

    # --- findings -----------------------------------------------------------------------------------------------------

    def _check_level(self, rows: Int32s, count: int) -> None:
        """Check the properties on every image of *count* states. The first state has the ordinal `_first`."""
        for state, image, result in self._image_checker.check(rows[:count]):
            discovery = Discovery(result.name, self._first + state, None, result.reason, self.counts.depth)
            self.discoveries.record(discovery)
            if discovery in self.discoveries.by_name.values():
                self._images.setdefault(discovery, []).append(image)

    def _check_alarms(self, share: Share) -> None:
        """Record the violations of the steps that the kernel marked."""
        for source, code in share.notes.noted_alarms.tolist():
            row = self._now.rows[source].tolist()
            pair, step = self._pairs.step(row, code)
            for violation in self.tables.violations_in(row, step.transition):
                ordinal, depth = self._first + source, self.counts.depth + 1
                self.discoveries.record(Discovery(violation.property, ordinal, code, violation.reason, depth))
            self._pairs.silence(pair)


def _wider(level: Level, width: int) -> Level:
    """Return *level* with rows of *width* slots."""
    rows = np.full((len(level.code), width), NOTHING, np.int32)
    rows[:, : level.rows.shape[1]] = level.rows
    return level._replace(rows=rows)
