"""One owner of a distributed search: the states in its shards, and its work in a superstep. See the package."""

from __future__ import annotations

import os
import socket
from collections import deque
from collections.abc import Sequence
from typing import Any

import numpy as np

from checker.engine import kernel
from checker.engine.chunks import new_sorted
from checker.engine.distributed.arrivals import Arrivals
from checker.engine.distributed.broadcast import look_of
from checker.engine.distributed.building import Builder, parcels
from checker.engine.distributed.exchange import (
    OWNER_BITS,
    SHARDS,
    Changes,
    Field,
    Mail,
    Offers,
    Outbox,
    Shape,
    SuperstepOrder,
    SuperstepResult,
    Update,
    empty_report,
    make_level,
    merge_misses,
    owners_of_shards,
    shards_of,
    turns_of,
    with_slots,
)
from checker.engine.distributed.expanding import Expander, batch_of
from checker.engine.interface import WorkerStats
from checker.engine.layout import FRESH, REGIONS, Candidates, Int32s, Int64s, UInt8s, UInt64s
from checker.engine.property_checks import view_keys
from checker.engine.store.stores import LINK, Links
from checker.engine.store.visited import Fingerprints
from checker.errors import LimitError
from checker.model.support.machine import peak_resident_bytes

_ALL_SHARDS = np.arange(SHARDS, dtype=np.uint8)


class Owner:
    """The owner with *number* among *owners*, of states with this *shape*. Call `begin` first."""

    def __init__(self, number: int, owners: int, shape: Shape) -> None:
        self._number, self._owners, self._shape = number, owners, shape
        self._shards = np.flatnonzero(owners_of_shards(owners) == number).tolist()
        self._tables: dict[Field, Any] = {}
        self._own = Mail()  # to itself, from the last superstep: it need not travel
        self._outboxes: deque[Outbox] = deque()
        self._arrivals = Arrivals(owners)
        self._todo: Int64s = np.empty(0, np.int64)  # of the pass
        self._total = self._sent = self._peak = 0
        self._is_full = False

    def where(self) -> tuple[str, int]:
        """Return this machine's name and the number of this process."""
        return socket.gethostname(), os.getpid()

    def begin(self, update: Update, root: tuple[Int32s, int] | None, width: int, sharers: int) -> None:
        """Prepare for supersteps on states of *width* slots.

        The owner of the initial state gets it as *root*: row and fingerprint. *sharers* owners share this machine.
        """
        self._visited = Fingerprints(large=True, sharers=sharers)
        self._links = Links(roots=0 if root is None else 1)
        self._level = make_level(np.empty((0, width), np.int32), np.empty(0, np.uint64), 0)
        self._expander = Expander(width, self._shape.head, self._owners)
        self._builder = Builder(self._shape, self._owners)
        self._update(update._replace(empty=()))
        self._compile()
        if root is not None:
            self._visited.add_first(root[1])
            self._total = 1
            self._level = make_level(np.array([root[0]]), np.array([root[1]], np.uint64), 0)
            self._expander.begin_pass(np.zeros(1, np.int64))

    def _compile(self) -> None:
        """Compile every loop, or load it, by calling it without work."""
        self._claim(np.empty(0, np.uint64))
        self._expander.compile(self._look, self._level)
        self._builder.compile(self._look, self._level)
        Fingerprints(8).reserve(16)

    # --- a superstep --------------------------------------------------------------------------------------------------

    def run_superstep(
        self, order: SuperstepOrder, update: Update | None, *mail: Mail | None
    ) -> tuple[SuperstepResult | Mail | None, ...]:
        """Follow *order* and handle the *mail* from all owners; its own is None.

        Return the result for the coordinator, then the mail to each owner, None for itself.
        """
        try:
            result, outgoing = self._run_superstep(
                order, update, [self._own if letter is None else letter for letter in mail]
            )
        except (LimitError, MemoryError):
            self._is_full = True
            result, outgoing = self._full_result()
        self._own = outgoing[self._number]
        self._sent += sum(letter.bytes for owner, letter in enumerate(outgoing) if owner != self._number)
        return (result, *(None if owner == self._number else letter for owner, letter in enumerate(outgoing)))

    def _run_superstep(
        self, order: SuperstepOrder, update: Update | None, mail: Sequence[Mail]
    ) -> tuple[SuperstepResult, list[Mail]]:
        if self._is_full or any(letter.full for letter in mail):
            raise LimitError("an owner is full")
        self._take(mail)
        self._expander.begin_superstep()
        self._builder.begin_superstep()
        if update is not None:
            self._update(update)
        pruned = self._advance() if order.advance else 0
        outgoing = [Mail() for _ in range(self._owners)]
        fresh = self._answer(mail, outgoing)
        self._build(mail, outgoing)
        if update is not None:
            self._mend(outgoing)
        if order.batch is not None:
            self._expand(order.batch, order.size, outgoing)
        return self._result(pruned, fresh), outgoing

    def _result(self, pruned: int, fresh: Int64s) -> SuperstepResult:
        memory = self._memory
        self._peak = max(self._peak, memory)
        return SuperstepResult(
            transitions=self._expander.transitions,
            deadlocks=self._expander.deadlocks,
            taken=self._expander.taken,
            pruned=pruned,
            misses=merge_misses([self._expander.misses, self._builder.misses]),
            alarms=self._expander.alarms(self._level.first),
            views=self._builder.views,
            fresh=fresh,
            put_aside=int(self._expander.aside_by_shard.max()),
            unbuilt=len(self._builder.unbuilt.owner),
            memory=memory,
            full=False,
        )

    def _full_result(self) -> tuple[SuperstepResult, list[Mail]]:
        nothing, none = empty_report(self._shape.head), np.empty((0, 3), np.int64)
        result = SuperstepResult(
            0, 0, 0, 0, none, nothing, nothing, np.zeros(SHARDS, np.int64), 0, 0, self._memory, True
        )
        return result, [Mail(full=True) for _ in range(self._owners)]

    @property
    def _memory(self) -> int:
        level = self._level.rows.nbytes + self._level.fingerprints.nbytes
        return self._visited.bytes + level + self._arrivals.bytes

    # --- mail ---------------------------------------------------------------------------------------------------------

    def _take(self, mail: Sequence[Mail]) -> None:
        """Put the states that arrived into the next level."""
        for owner, letter in enumerate(mail):
            if letter.states is not None:
                self._arrivals.put(owner, letter.states)
            if letter.repaired is not None:
                self._arrivals.repair(owner, letter.repaired)

    def _answer(self, mail: Sequence[Mail], outgoing: list[Mail]) -> Int64s:
        """Claim the offered fingerprints and answer which are new. Return the number of new ones in each shard."""
        offers = [letter.offers for letter in mail if letter.offers is not None]
        if not offers:
            return np.zeros(SHARDS, np.int64)
        marks, begin, by_shard = self._claim_in_turn(offers), 0, np.zeros(SHARDS, np.int64)
        for owner, offer in enumerate(offers):
            answer = marks[begin : begin + len(offer.fingerprints)]
            begin += len(answer)
            outgoing[owner] = outgoing[owner]._replace(answers=np.packbits(answer))
            fresh = offer.fingerprints[answer == FRESH]
            self._arrivals.claim(fresh)
            by_shard += np.bincount(shards_of(fresh), minlength=SHARDS)
        return by_shard

    def _claim_in_turn(self, offers: Sequence[Offers]) -> UInt8s:
        """Claim *offers* and return a mark for each, FRESH or 0.

        If several shards offer the same fingerprint, the order of turns decides which comes first, and it differs from
        fingerprint to fingerprint. The first one builds the state. So the work is shared evenly, and the choice does
        not depend on the number of owners.
        """
        words = np.concatenate([offer.fingerprints for offer in offers])
        found_in = np.concatenate([np.repeat(_ALL_SHARDS, offer.by_shard) for offer in offers])
        order = np.argsort(turns_of(words, found_in), kind="stable")
        marks = np.empty(len(words), np.uint8)
        marks[order] = self._claim(words[order])
        return marks

    def _claim(self, words: UInt64s) -> UInt8s:
        """Insert fingerprints into the visited set. Return a mark for each, FRESH or 0."""
        count, nothing = len(words), np.empty(0, np.int32)
        by_region = new_sorted(count)
        marks = np.empty(count, np.uint8)
        self._visited.reserve(count)
        kernel.sort(Candidates(words, nothing, nothing), count, by_region)
        for region in range(REGIONS):
            self._visited.count += kernel.claim(self._visited.slots, region, by_region, marks)
        return marks

    def _build(self, mail: Sequence[Mail], outgoing: list[Mail]) -> None:
        """Build the states that turned out to be new, and send them to their owners."""
        answers = [letter.answers for letter in mail if letter.answers is not None]
        if not answers:
            return
        new, owner = self._builder.build(self._look, self._level, self._views, self._outboxes.popleft(), answers)
        for to, states in enumerate(parcels(new, owner, self._owners, self._level.first, self._narrow)):
            outgoing[to] = outgoing[to]._replace(states=states)

    def _mend(self, outgoing: list[Mail]) -> None:
        """Build the rows that missed entries, now that the tables have them."""
        for owner, mended in self._builder.repair(self._look, self._level, self._views, self._narrow):
            outgoing[owner] = outgoing[owner]._replace(repaired=mended)

    # --- states -------------------------------------------------------------------------------------------------------

    def _advance(self) -> int:
        """Move to the next level. Return the number of its states that are pruned."""
        first = self._total
        self._level = self._level._replace(rows=self._level.rows[:0].copy())  # its memory is wanted now
        arrived = self._arrivals.level(self._level.rows.shape[1])
        self._arrivals = Arrivals(self._owners)
        self._links.append(arrived.parents, arrived.codes)
        self._total += len(arrived.codes)
        self._level = make_level(arrived.rows, arrived.fingerprints, first)
        self._builder.begin_level()
        pruned = self._pruned_here()
        self._expander.begin_pass(np.flatnonzero(~pruned))
        return int(pruned.sum())

    def _pruned_here(self) -> Any:
        """Return a mask of the states of the level that must not be expanded."""
        mask = np.zeros(len(self._level.rows), np.bool_)
        for history, view, words in zip(self._shape.histories, self._views, self._pruned, strict=True):
            if len(words):
                mask |= np.isin(view_keys(view, self._shape.actors, history, self._level.rows), words)
        return mask

    def _expand(self, batch: int, size: int, outgoing: list[Mail]) -> None:
        """Expand a batch and offer its successors to their owners."""
        if batch == 0:
            self._todo = self._expander.aside
            self._expander.begin_pass()
        todo = batch_of(self._todo, self._level.start, self._shards, batch, size)
        outbox = self._expander.expand(self._look, self._level, todo)
        self._outboxes.append(outbox)
        start = outbox.start.tolist()
        for owner in range(self._owners):
            offers = Offers(outbox.offers[start[owner] : start[owner + 1]], outbox.by_shard[owner])
            outgoing[owner] = outgoing[owner]._replace(offers=offers)

    # --- what the coordinator knows -----------------------------------------------------------------------------------

    def _update(self, update: Update) -> None:
        """Apply the coordinator's changes to the tables.

        Arrays are copied, because Ray delivers them in shared memory.
        """
        for name, value in update.arrays.items():
            if isinstance(value, Changes):
                self._tables[name].reshape(-1)[value.place] = value.value
            else:
                self._tables[name] = value.copy() if isinstance(value, np.ndarray) else value
        self._look = look_of(self._tables)
        self._views = tuple(view.copy() for view in update.views)
        self._pruned = update.pruned
        self._narrow = np.uint16 if update.narrow else np.int32
        if update.empty:
            self._arrivals.widen(update.empty)
            self._level = self._level._replace(rows=with_slots(self._level.rows, update.empty))
            self._expander.widen(self._level.rows.shape[1])

    # --- afterwards ---------------------------------------------------------------------------------------------------

    def trace_back(self, ordinal: int) -> tuple[list[int], int | None]:
        """Return the action codes of the way back from a state, latest first, as long as this owner has the states.

        The second value is the number of the state where another owner must continue, or None at the initial state.
        """
        codes: list[int] = []
        while not self._links.is_root(ordinal):
            parent, code = self._links.parent_of(ordinal)
            codes.append(code)
            ordinal, owner = parent >> OWNER_BITS, parent & (1 << OWNER_BITS) - 1
            if owner != self._number:
                return codes, parent
        return codes, None

    def close(self) -> None:
        """Release disk space."""
        self._links.close()

    def stats(self) -> WorkerStats:
        """Return this owner's statistics."""
        machine, process = self.where()
        return WorkerStats(
            machine=machine,
            process=process,
            states=self._visited.count,
            visited_bytes=self._visited.bytes,
            peak_bytes=self._peak,
            resident_bytes=peak_resident_bytes(),
            link_bytes=self._total * LINK.itemsize,
            sent_bytes=self._sent,
        )
