"""Checkpoints: the state of a search on disk, so that another process can continue it.

A checkpoint is made between two levels. It has the tables, the visited set, the level to expand next, and the
discoveries. The parent and action of each state are in a file of their own, which only grows.

Each checkpoint is written beside the one before. It becomes valid when `latest.json` names it, which is replaced in one
step. So a search that is killed at any moment leaves a complete checkpoint.

The tables contain answers of the system's code and of the properties. A search that resumes asks them all again. If one
answer differs, the checkpoint is *stale*: the code has changed, or it is not the same in every process. The search then
says so, leaves the files alone, and begins again with checkpoints in the subfolder `again`.

The system may have other kinds of events than it had, for example after an upgrade. The checkpoint is stale if the
bounds allow one of them, because its finished levels would lack that event.

A checkpoint of format 7 lacks the calls of invariants, so it relies on their names. One of format 3 is always stale:
its search took equal values of different types, such as 1 and True, for one state, and may have skipped states.

States and messages are pickled. Unpickling can run any code, so resume only from checkpoints that you trust.

A hash of the properties' code could not replace their calls: it would miss a change in a value that they have captured.
"""

from __future__ import annotations

import json
import logging
import pickle
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import numpy as np
from attrs import evolve, field, frozen

from checker.engine.store.stores import HashStore, Links
from checker.errors import StaleCheckpointError, UsageError
from checker.model.preemption import PREEMPTIONS
from checker.model.step_runner import describe_error
from checker.model.support.machine import lock_file
from checker.model.support.programs import Stopping
from checker.stored.checkpoints import CheckpointUnpickler
from checker.traces.files import write_file
from raftframe.release import RELEASE

FORMAT: Final = 8
CONTINUED_FORMATS: Final = (7, 8)
LATEST: Final = "latest.json"
LINKS: Final = "links.bin"


@frozen(kw_only=True)
class Checkpoint:
    """The folder for a search's checkpoints, and the least time between two of them. Checkpoints are made between
    levels only, so the time may be longer.

    With *resume*, the search continues from the latest checkpoint. Without it, a folder that has a checkpoint is
    refused, so that none is overwritten.
    """

    folder: Path = field(converter=Path)
    every_s: float = 300.0
    resume: bool = False


def instead_of_stale(place: Checkpoint, reason: StaleCheckpointError) -> tuple[Checkpoint, str]:
    """Log that the checkpoint at *place* is stale. Return the place for the search that replaces it, and the notice."""
    folder = place.folder / "again"
    resume = (folder / LATEST).exists()
    way = "continues from the checkpoint" if resume else "begins again, and keeps its checkpoints"
    notice = f"the checkpoint in {place.folder} cannot be continued: {reason}. "
    notice += f"Its files stay unchanged; the search {way} in {folder}"
    logging.getLogger(__name__).warning(notice)
    return evolve(place, folder=folder, resume=resume), notice


class CheckpointWriter:
    """Writes the checkpoints of one search.

    *asked* describes the search: only the same search may continue from them. *has_same_answers* gets a restored
    `PropertyChecker`, and asks the properties again.
    """

    def __init__(
        self, place: Checkpoint, asked: dict[str, str], has_same_answers: Callable[[Any], bool] = lambda _: True
    ) -> None:
        self.has_same_answers = has_same_answers
        self._place = place
        self._description = asked
        self._made_s = time.perf_counter()
        self._latest = _latest(place.folder)
        if self._latest is not None and not place.resume:
            raise UsageError(f"{place.folder} has a checkpoint: continue with --resume, or name another folder")
        if self._latest is None and place.resume:
            raise UsageError(f"{place.folder} has no checkpoint to resume: omit --resume to start a new search")
        try:
            place.folder.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise UsageError(f"{place.folder}: no checkpoints can be kept there: {error.strerror}") from error

    @property
    def links(self) -> Links:
        """Open the file with the parent and action of each state.

        A lock on the file reserves the folder for this search. Raises UsageError if another search has it.
        """
        file = (self._place.folder / LINKS).open("a+b")
        try:
            lock_file(file)
        except OSError as error:
            file.close()
            raise UsageError(
                f"{self._place.folder}: another search keeps its checkpoints there: end it first"
            ) from error
        return Links(file)

    def is_due(self) -> bool:
        """Return True if the last checkpoint is old enough."""
        return time.perf_counter() - self._made_s >= self._place.every_s

    def save(self, store: HashStore, learnt: dict[str, Any]) -> None:
        """Write a checkpoint of *store* and of what was *learnt*.

        Raises UsageError if it cannot be written or pickled.
        """
        number = 1 if self._latest is None else self._latest["number"] + 1
        files = self._files(number)
        Stopping.is_saving = True
        try:
            store.links.flush()
            files["learnt"].write_bytes(pickle.dumps(learnt, pickle.HIGHEST_PROTOCOL))
            for name, array in store.arrays().items():
                np.save(files[name], array)
            latest = {"format": FORMAT, "release": RELEASE, "number": number, "asked": self._description}
            write_file(self._place.folder / LATEST, json.dumps(latest, indent=2))
        except OSError as error:
            raise UsageError(f"{self._place.folder}: the checkpoint cannot be written: {error.strerror}") from error
        except (pickle.PicklingError, TypeError, AttributeError) as error:
            raise UsageError(
                f"a state or message cannot be pickled, so no checkpoint can be written: {error}"
            ) from error
        finally:
            Stopping.is_saving = False
        if self._latest is not None:
            for path in self._files(self._latest["number"]).values():
                path.unlink(missing_ok=True)
        self._latest, self._made_s = latest, time.perf_counter()

    def load(self) -> dict[str, Any] | None:
        """Return what the search of the latest checkpoint has learnt, or None if the search begins anew.

        Raises StaleCheckpointError, and UsageError if the checkpoint is of another search or cannot be read.
        """
        if self._latest is None:
            return None
        self._compare(self._latest["asked"], self._latest["format"], self._latest.get("release"))
        try:
            with self._files(self._latest["number"])["learnt"].open("rb") as file:
                is_own = self._latest.get("release") == RELEASE
                learnt = pickle.load(file) if is_own else CheckpointUnpickler(file).load()
        except StaleCheckpointError:
            raise
        except (ImportError, AttributeError, TypeError) as error:
            raise StaleCheckpointError(f"the code has changed ({describe_error(error)})") from error
        except Exception as error:  # unpickling runs whatever the states are made of
            raise self._unreadable(error) from error
        assert isinstance(learnt, dict)
        return learnt

    def restore(self, store: HashStore) -> None:
        """Restore *store* from the latest checkpoint, and cut off later links. Raises UsageError."""
        assert self._latest is not None
        files = self._files(self._latest["number"])
        try:
            store.restore({name: np.load(path, mmap_mode="r") for name, path in files.items() if name != "learnt"})
        except Exception as error:  # numpy raises several types for a damaged file
            raise self._unreadable(error) from error

    def _unreadable(self, error: Exception) -> UsageError:
        why = f"{describe_error(error)}; start again in another folder"
        return UsageError(f"{self._place.folder}: the checkpoint cannot be read: {why}")

    def _compare(self, made_for: dict[str, str], version: int, release: str | None) -> None:
        """Check that the checkpoint is of this search.

        For the same call, another *release* may have other budgets, other properties and another default network.
        """
        names = made_for.keys() & self._description.keys()
        differing = {
            name: f"{name} was {made_for[name]}, and is {self._description[name]}"
            for name in sorted(names)
            if _comparable(name, made_for[name]) != _comparable(name, self._description[name])
        }
        told, is_own = "; ".join(differing.values()), (version, release) == (FORMAT, RELEASE)
        defaults = {"properties", "network"}
        if "bounds" in differing and _adds_default_preemption(made_for["bounds"], self._description["bounds"]):
            defaults.add("bounds")
        if differing.keys() - (set() if is_own else defaults):
            raise UsageError(f"{self._place.folder} has the checkpoint of another search: {told}")
        if version not in CONTINUED_FORMATS:
            raise StaleCheckpointError(f"it has format {version}, and the code that compares states has changed since")
        if differing:
            raise StaleCheckpointError(f"the checked code has changed: {told}")

    def _files(self, number: int) -> dict[str, Path]:
        names = {"learnt": f"learnt-{number}.pickle"} | {name: f"{name}-{number}.npy" for name in HashStore.ARRAYS}
        return {what: self._place.folder / name for what, name in names.items()}


def _comparable(name: str, description: str) -> object:
    return _allowed(description) if name == "bounds" else description


def _allowed(bounds: str) -> set[str]:
    """Return the budgets above 0. Another release may list them in another order, and has other ones at 0."""
    return {part for part in bounds.split(", ") if not part.endswith("=0")} - {"none"}


def _adds_default_preemption(old: str, new: str) -> bool:
    """Check whether the *new* bounds differ from the *old* ones only by the preemption that a search has by default."""
    return _allowed(new) == {*_allowed(old), f"{PREEMPTIONS}=1"}


def _latest(folder: Path) -> dict[str, Any] | None:
    """Return the content of `latest.json` in *folder*, or None if there is none."""
    try:
        latest = json.loads((folder / LATEST).read_text(encoding="utf-8"))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UsageError(f"{folder / LATEST} cannot be read: {error.strerror}; name another folder") from error
    except ValueError as error:
        raise UsageError(f"{folder / LATEST} cannot be read: {error}; start again in another folder") from error
    if not isinstance(latest, dict) or latest.get("format") not in range(1, FORMAT + 1):
        raise UsageError(f"{folder / LATEST} is from another version of raftframe; start again in another folder")
    return latest
