"""Lists the folders of a node, in an order that the search chooses: a real file system promises none.

A step chooses once. Its first outcome has the names sorted. The others have them in reverse, and in every further order
of up to three names, or in one further order of more. An order that changes nothing is no outcome.
Without the fault `listing_order`, the names are always sorted.

A random run cannot know that, so it chooses only after the event `shuffle listings`. From then on, the first outcome
has the names in reverse, and every order is an outcome. Many names are in the order of a salted hash, as on ext4.
"""

from __future__ import annotations

import errno
import itertools
import os
from collections.abc import Iterator
from hashlib import blake2b
from random import Random
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.channels import ExactMessage
from checker.model.faults.write_faults import SHUFFLE_LISTINGS
from checker.model.system import Step, Steps
from checker.objects.ground.redirects import RUNNING, StandIn, outside
from checker.objects.world import disk
from checker.objects.world.callers import calling_module
from checker.objects.world.filesystem.file_status import Status

MOST_NAMES_PERMUTED: Final = 3
ORDER_GAP: Final = untried(
    "folders were listed sorted, in reverse and in a few other orders, but a real file system has any order: sort the "
    "names, if their order matters",
    Remedy.CODE,
)
SORTED_START_GAP: Final = untried(
    "make listed a folder in sorted order when its node began, but a real file system has any order: the budget "
    "restarts tries others"
)
SORTED_RUNS_GAP: Final = untried(
    "random runs listed folders in sorted order, but a real file system has any order: an exhaustive search tries "
    "others"
)
_CHOICES: Final = ("lists folders in reverse", *(f"lists folders in order {number}" for number in range(3, 7)))
_SHUFFLES: Final = [f"shuffle {number}" for number in range(2, 6)]


class FolderEntry(StandIn):
    """Does what `os.DirEntry` does. It knows its kind, and keeps its first status."""

    REAL = os.DirEntry

    def __init__(self, name: Any, path: Any, absolute: str) -> None:
        self.name, self.path, self._absolute = name, path, absolute
        self._file = disk.names().get(absolute)
        self._status: Status | None = None

    def __fspath__(self) -> Any:
        return self.path

    def __repr__(self) -> str:
        return f"<DirEntry {self.name!r}>"

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        """Check whether it is a folder."""
        return self._file is None

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        """Check whether it is a file."""
        return self._file is not None

    def is_symlink(self) -> bool:
        """Return False: a node has no symbolic links."""
        return False

    is_junction = is_symlink

    def stat(self, *, follow_symlinks: bool = True) -> Status:
        """Return its kind and size."""
        if self._status is None:
            self._status = Status(self._absolute, disk.find(self._absolute, self.path))
        return self._status

    def inode(self) -> int:
        """Return a number that no other file has, even if this one was removed since."""
        return Status(self._absolute, self._file).st_ino


class FolderEntries:
    """The iterator that `os.scandir` returns."""

    def __init__(self, entries: list[FolderEntry]) -> None:
        self._entries = entries

    def __iter__(self) -> Iterator[FolderEntry]:
        return self

    def __next__(self) -> FolderEntry:
        if not self._entries:
            raise StopIteration
        return self._entries.pop(0)

    def __enter__(self) -> FolderEntries:
        return self

    def close(self, *_error: object) -> None:
        """End the iteration."""
        self._entries = []

    __exit__ = close


def listdir(path: Any = None) -> list[Any]:
    """Return the names in a folder."""
    path = "." if path is None else path
    folder = disk.resolve(path)
    if disk.is_only_installed(folder):
        with outside():
            return sorted(os.listdir(folder if isinstance(path, int) else path))  # noqa: PTH208  # it takes bytes too
    found = _in_chosen_order([os.path.basename(child) for child in paths_in(folder, path)])  # noqa: PTH119  # a Path is slower
    return list(map(os.fsencode, found)) if not isinstance(path, int) and type(os.fspath(path)) is bytes else found


def scandir(path: Any = None) -> Any:
    """Return the entries of a folder."""
    path = "." if path is None else path
    folder, join = disk.resolve(path), os.path.join
    if disk.is_only_installed(folder):
        with outside():
            return os.scandir(path)
    start = "" if isinstance(path, int) else os.fspath(path)
    return FolderEntries(
        [FolderEntry(name, join(start, name), join(folder, os.fsdecode(name))) for name in listdir(path)]
    )


def paths_in(folder: str, given: Any) -> list[str]:
    """Return the paths in a folder, sorted. Raise OSError with its name as it was *given*, if it is no folder."""
    if not disk.exists(folder) and disk.is_real_folder(folder):
        disk.note_real(folder)
        return []
    if disk.find(folder, given) is not None:
        disk.fail(errno.ENOTDIR, given)
    found = disk.children(folder)
    if not found and folder not in disk.names():
        disk.note_real(folder)
    return found


def without_idle_orders(steps: Steps) -> Steps:
    """Return the outcomes of a step, without those that differ from an earlier one only in the order of a listing."""
    if not any(text in step.choice for step in steps for text in _CHOICES):
        return steps
    kept: dict[tuple[Any, ...], Step] = {}
    for step in steps:
        others = tuple(text for text in step.choice.split(", ") if text and text not in _CHOICES)
        messages = tuple(map(ExactMessage, (*step.sends, *step.outputs)))
        kept.setdefault((step.state, messages, step.marks, others), step)
    return tuple(kept.values())


def _in_chosen_order(names: list[str]) -> list[str]:
    """Return sorted *names* in the order of this outcome of the step."""
    node = RUNNING.node
    if len(names) < 2 or SHUFFLE_LISTINGS.budget in node.without:
        return names
    if calling_module() == "shutil":  # it copies or removes all of them
        return names
    shuffles = SHUFFLE_LISTINGS.name in node.memory.disk_modes
    if not node.choices.is_open:
        node.gaps.add(SORTED_START_GAP)
        return names
    if isinstance(node.choices.chooser, Random) and not shuffles:
        if not node.has_damage_events:  # else other runs shuffle
            node.gaps.add(SORTED_RUNS_GAP)
        return names
    orders = [names, names[::-1]]
    if len(names) <= MOST_NAMES_PERMUTED:
        orders += [list(order) for order in itertools.permutations(names) if list(order) not in orders]
    elif shuffles:
        orders += [sorted(names, key=lambda name: blake2b(os.fsencode(salt + name)).digest()) for salt in _SHUFFLES]
    else:
        orders.append(names[1::2] + names[::2])
    orders, texts = (orders[1:], _SHUFFLES) if shuffles else (orders, _CHOICES)
    if node.choices.listing is None:
        chosen = (number for number in range(1, len(orders)) if node.choices.decide(texts[number - 1]))
        node.choices.listing = names, next(chosen, 0)
    first_names, number = node.choices.listing
    if names != first_names or len(names) > MOST_NAMES_PERMUTED:
        node.gaps.add(ORDER_GAP)
    return list(orders[number % len(orders)])
