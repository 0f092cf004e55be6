"""Checks properties on every image of a representative, because properties need not be symmetric.

Properties read views of the actors' states, and the states of some monitors. Two local states are in the same *class*
if they have the same views, and so do their images under each permutation. Global states whose actors are in the same
classes look alike to every property, in all their images. So only one of them is checked.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from checker.engine.layout import Int32s
from checker.engine.property_checks import PropertyChecker, PropertyResult
from checker.engine.reductions import kernel
from checker.engine.reductions.pairs import PairTables
from checker.engine.store.visited import Fingerprints
from checker.engine.tables.arrays import Column

IMAGES_TOGETHER = 1 << 10  # states whose images are checked at a time


class ImageChecker:
    """Checks each tuple of classes, and of monitor states that a property reads, once."""

    def __init__(self, pairs: PairTables, property_checker: PropertyChecker) -> None:
        self._pairs, self._property_checker = pairs, property_checker
        self._seen = Fingerprints()
        self._classes: dict[bytes, int] = {}
        self._class_of_state = Column(np.int32)
        first = len(pairs.tables.actors) + 1
        read = {slot for slot, _prunes in property_checker.group_shapes()}
        self._unread = [slot for slot in range(first, pairs.tables.first_channel) if slot not in read]

    def forget(self) -> None:
        """Forget which states were checked, for a new search."""
        self._seen = Fingerprints()

    def compile(self, rows: Int32s) -> None:
        """Compile the kernels, or load them, by calling them without work."""
        none = np.empty(0, np.int64)
        kernel.unlike(0, 0, rows, 0, 0, Fingerprints(8).slots, none)
        kernel.write_images(self._pairs.packed, rows, none, rows)
        self._property_checker.compile(rows)

    def check(self, rows: Int32s) -> Iterator[tuple[int, int, PropertyResult]]:
        """Yield what the properties say about *rows*: a row's index, the image's permutation, and the result."""
        start, out, tables = 0, np.empty(IMAGES_TOGETHER, np.int64), self._pairs.tables
        group, slots, looks = self._pairs.lookup.places.shape[0], tables.first_channel, self._looks(rows)
        while start < len(rows):
            self._seen.reserve(IMAGES_TOGETHER)
            fresh, start = kernel.unlike(len(tables.actors), slots, looks, start, len(rows), self._seen.slots, out)
            self._seen.count += fresh
            images = rows[out[:fresh], :slots]
            if self._pairs.symmetry is not None:
                images = np.empty((fresh * group, slots), np.int32)
                kernel.write_images(self._pairs.packed, rows, out[:fresh], images)
            for result in self._property_checker.check_level(images):
                state, image = divmod(result.state, group)
                yield int(out[state]), image, result

    def _looks(self, rows: Int32s) -> Int32s:
        """Return *rows* with the classes of the actors' states in their place, and 0 for what no property reads."""
        actors = len(self._pairs.tables.actors)
        looks = rows[:, : self._pairs.tables.first_channel].copy()
        self._classify()
        looks[:, :actors] = self._class_of_state.values[looks[:, :actors]]
        looks[:, self._unread] = 0
        return looks

    def _classify(self) -> None:
        """Find the classes of the local states that are new."""
        tables, symmetry, begin = self._pairs.tables, self._pairs.symmetry, self._class_of_state.size
        if begin == len(tables.states):
            return
        images = np.arange(len(tables.states))[:, None] if symmetry is None else symmetry.cover()[0]
        images = images[begin : len(tables.states)]
        views = [tables.view_column(group)[images] for group in range(len(tables.view_values))]
        for state in range(len(images)):
            key = b"".join([view[state].tobytes() for view in views])
            self._class_of_state.append(self._classes.setdefault(key, len(self._classes)))
