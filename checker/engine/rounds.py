"""The loops that workers run in one round: chunk after chunk, or region after region, without calling Python.

A round has three phases: expand, claim, build. A phase begins when every worker has finished the one before. Within a
phase each worker draws a ticket with an atomic increment and works on the chunk or region of that number, until no
number is left. The result depends on the chunks only, not on which worker took which.

Each worker writes to memory that no other worker writes to in the same phase. That is why `claim_regions` does not mark
the new candidates in `fresh`: candidates of several regions lie side by side there, and two workers would keep taking
the same cache lines from each other. It lists the new candidates in its own region instead, and the worker that builds
a chunk marks them.
"""

from __future__ import annotations

import numpy as np

from checker.engine.kernel import _has_same_views, _home, _view_key, _view_place, build, expand, sort
from checker.engine.layout import (
    BUILDING,
    CACHE_LINE,
    CLAIMING,
    EXPANDING,
    FRESH,
    LACKING,
    LISTED,
    N_CANDIDATES,
    N_MISSES,
    PIECE,
    PREFETCH_DISTANCE,
    REGIONS,
    TOUCHING,
    Candidates,
    Int32s,
    Int64s,
    Level,
    Lookup,
    Notes,
    Number,
    RoundBuffers,
    Sorted,
    UInt8s,
    UInt64s,
    Word,
)
from checker.engine.native.compiled import (
    atomic_fetch_add,
    clear,
    compiled,
    count_trailing_zeros,
    inlined,
    matches,
    prefetch,
)

REGION_STRIDE = 5  # between regions claimed one after the other: the lists of neighbouring regions share cache lines
NEAR_WORDS = 64 * CACHE_LINE  # places; a word that belongs further ahead is inserted by a normal look-up


@inlined
def _found(chunks: RoundBuffers, chunk: Number) -> Candidates:
    return Candidates(chunks.fingerprint[chunk], chunks.source[chunk], chunks.code[chunk])


@inlined
def _sorted(chunks: RoundBuffers, chunk: Number) -> Sorted:
    return Sorted(chunks.by_region[chunk], chunks.candidate[chunk], chunks.start[chunk])


@inlined
def _notes(chunks: RoundBuffers, chunk: Number) -> Notes:
    return Notes(
        chunks.misses[chunk], chunks.alarms[chunk], chunks.retry[chunk], chunks.counts[chunk], chunks.state[chunk]
    )


@compiled
def expand_chunks(
    look: Lookup, rows: Int32s, fingerprints: UInt64s, todo: Int64s, size: Number, loops: bool, chunks: RoundBuffers
) -> None:
    """Expand the states rows[todo] in chunks of *size* and sort the candidates, until no chunk is left."""
    chunk = atomic_fetch_add(chunks.tickets[EXPANDING], 0)
    while chunk * size < todo.shape[0]:
        end = min(todo.shape[0], (chunk + 1) * size)
        found, notes = _found(chunks, chunk), _notes(chunks, chunk)
        expand(look, rows, fingerprints, todo[chunk * size : end], loops, found, notes)
        sort(found, notes.counts[N_CANDIDATES], _sorted(chunks, chunk))
        chunk = atomic_fetch_add(chunks.tickets[EXPANDING], 0)


@inlined
def _claim(slots: UInt64s, region: Number, by_region: Sorted) -> Number:
    """Insert the candidates of *region* into the visited set, as `kernel.claim` does. Move those that were new to the
    front of the region's list instead of marking them, and return their number.
    """
    size = slots.shape[0] // REGIONS
    start, end = by_region.start[region], by_region.start[region + 1]
    new_count = 0
    for ahead in range(start, min(start + PREFETCH_DISTANCE, end)):
        prefetch(slots, _home(by_region.fingerprint[ahead], region, size))
    for index in range(start, end):
        if index + PREFETCH_DISTANCE < end:
            prefetch(slots, _home(by_region.fingerprint[index + PREFETCH_DISTANCE], region, size))
        by_region.candidate[start + new_count] = by_region.candidate[index]
        new_count += _put(slots, by_region.fingerprint[index], region, size)
    return new_count


@inlined
def _put(slots: UInt64s, word: Word, region: Number, size: Number) -> Number:
    """Insert *word* into its region. Return 1 if it was new, else 0.

    `kernel._find` compares place by place, and the processor often guesses wrongly where that ends. This loop compares
    a whole cache line of eight places in one vector instruction, without such branches.
    """
    line = _home(word, region, size)
    while True:
        if matches(slots, line, word) != 0:
            return 0
        free = matches(slots, line, np.uint64(0))
        if free != 0:
            slots[line + count_trailing_zeros(free)] = word
            return 1
        line += CACHE_LINE
        if line == (region + 1) * size:
            line -= size


@compiled
def touch_pages(pages: Int64s, turns: Int64s) -> None:
    """Write to each of *pages*, addresses of fresh memory, until none is left.

    The operating system clears a page when it is first written to. If two workers first write to the same page at the
    same time, both clear one and the system discards one of them. With huge pages that is 2 MiB of wasted writes, so
    each page is touched by one worker beforehand.
    """
    page = atomic_fetch_add(turns, 0)
    while page < pages.shape[0]:
        clear(pages[page])
        page = atomic_fetch_add(turns, 0)


@compiled
def claim_regions(slots: UInt64s, count: Number, chunks: RoundBuffers, pages: Int64s) -> None:
    """Insert the candidates of the first *count* chunks into the visited set, until no region is left.

    new_count[region, chunk] becomes the number of candidates that were not in the set. They come first in the list of
    their region. Before that, touch *pages*, which the build phase will write to (see `touch_pages`).
    """
    touch_pages(pages, chunks.tickets[TOUCHING])
    turn = atomic_fetch_add(chunks.tickets[CLAIMING], 0)
    while turn < REGIONS:
        region = turn * REGION_STRIDE % REGIONS
        for chunk in range(count):
            chunks.new_count[region, chunk] = _claim(slots, region, _sorted(chunks, chunk))
        turn = atomic_fetch_add(chunks.tickets[CLAIMING], 0)


@inlined
def _mark(chunks: RoundBuffers, chunk: Number) -> None:
    """Mark the new candidates of *chunk* as `claim_regions` listed them."""
    fresh = chunks.fresh[chunk]
    for candidate in range(chunks.counts[chunk, N_CANDIDATES]):
        fresh[candidate] = 0
    for region in range(REGIONS):
        first = chunks.start[chunk, region]
        for index in range(first, first + chunks.new_count[region, chunk]):
            fresh[chunks.candidate[chunk, index]] = FRESH


@compiled
def build_chunks(
    look: Lookup, rows: Int32s, new: Level, fills: Int64s, count: Number, which: Number, chunks: RoundBuffers
) -> None:
    """Build the rows of the new states in the first *count* chunks, each from its place in *fills* on (see
    `kernel.build`). *which* is LISTED, MARKED or LACKING.
    """
    chunk = atomic_fetch_add(chunks.tickets[BUILDING], 0)
    while chunk < count:
        notes = _notes(chunks, chunk)
        if which == LISTED:
            _mark(chunks, chunk)
        if which != LACKING or notes.counts[N_MISSES] > 0:
            candidates = notes.counts[N_CANDIDATES]
            build(look, _found(chunks, chunk), chunks.fresh[chunk], candidates, rows, new, fills[chunk], notes)
        chunk = atomic_fetch_add(chunks.tickets[BUILDING], 0)


@compiled
def gather_regions(
    slots: UInt64s, before: Number, first: Number, end: Number, held: UInt64s, many: Int64s, turns: Int64s
) -> None:
    """Move the fingerprints of the regions from *first* to *end* out of *slots* into *held*, until no region is left.

    Each region had *before* places in *slots*, and has as many in *held*. *many* becomes the number of fingerprints of
    each.
    """
    turn = atomic_fetch_add(turns, 0)
    while first + turn < end:
        fill = turn * before
        for place in range((first + turn) * before, (first + turn + 1) * before):
            word = slots[place]
            held[fill] = word
            fill += 1 if word != 0 else 0
            slots[place] = 0
        many[turn] = fill - turn * before
        turn = atomic_fetch_add(turns, 0)


@compiled
def place_regions(
    slots: UInt64s, before: Number, first: Number, end: Number, held: UInt64s, many: Int64s, turns: Int64s
) -> None:
    """Insert the fingerprints that `gather_regions` moved into *slots*, which has grown. All regions behind *end* are
    in place already.
    """
    turn = atomic_fetch_add(turns, 0)
    while first + turn < end:
        _place_region(slots, first + turn, held, turn * before, many[turn])
        turn = atomic_fetch_add(turns, 0)


@inlined
def _place_region(slots: UInt64s, region: Number, held: UInt64s, begin: Number, many: Number) -> None:
    """Insert the words held[begin:begin + many] into *region*, which is empty.

    The words are almost in the order of their new cache lines. So nearly every word goes to the line of the word before
    it, or soon after. The loop remembers the first free place of that line instead of reading it again: the processor
    would have to wait for its own last write.
    """
    size = slots.shape[0] // REGIONS
    line, free = region * size, _free(slots, region * size)
    for index in range(begin, begin + many):
        word = held[index]
        ahead = _home(word, region, size) - line
        if ahead < 0 or ahead > NEAR_WORDS:
            _put(slots, word, region, size)
            free = _free(slots, line)
            continue
        if ahead > 0:
            line += ahead
            free = _free(slots, line)
        while free == CACHE_LINE:
            line += CACHE_LINE
            if line == (region + 1) * size:
                line -= size
            free = _free(slots, line)
        slots[line + free] = word
        free += 1


@inlined
def _free(slots: UInt64s, line: Number) -> Number:
    """Return the first free place of the cache line *line*, or CACHE_LINE if it is full. Free places are the last ones
    of a line.
    """
    free = matches(slots, line, np.uint64(0))
    return count_trailing_zeros(free) if free != 0 else CACHE_LINE


@compiled
def mark_new_views(
    views: Int32s,
    actors: Number,
    history: Number,
    rows: Int32s,
    before: Int32s,
    source: Int32s,
    seen: UInt64s,
    marks: UInt8s,
    turns: Int64s,
) -> None:
    """Mark the states with a tuple of views that is not in *seen*, until no PIECE of states is left. See
    `kernel.find_new_views`.

    This loop only reads *seen*, so that workers can share it. Several states with the same new tuple may be marked;
    `find_new_views` then keeps the first of them.
    """
    begin = atomic_fetch_add(turns, 0) * PIECE
    while begin < rows.shape[0]:
        for index in range(begin, min(begin + PIECE, rows.shape[0])):
            row = rows[index]
            marks[index] = 0
            if before.shape[0] == 0 or not _has_same_views(views, actors, history, row, before[source[index]]):
                word = _view_key(views, actors, history, row)
                marks[index] = 1 if seen[_view_place(seen, word)] != word else 0
        begin = atomic_fetch_add(turns, 0) * PIECE
