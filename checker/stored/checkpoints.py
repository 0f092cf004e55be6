"""Unpickles the checkpoint of another release, whose classes may have moved or gained fields since.

A checkpoint names the classes of states, messages, events and monitors' states, and the functions that a `__reduce__`
returns. It names no other function: of a property, it has only the name.
"""

from __future__ import annotations

import pickle
import re
from contextlib import suppress
from operator import attrgetter
from pathlib import Path
from typing import Any, Final

from attrs import NOTHING, fields

_PACKAGE: Final = Path(__file__).parents[1]
_RENAMED_MODULES: Final = {  # these have changed their name, or several modules have it now
    "checker.objects.views": "checker.objects.views.object_view",
    "checker.raft.builtin_reader": "checker.raft.builtin.reader",
    "checker.raft.properties": "checker.raft.builtin.properties",
    "checker.raft.recovery": "checker.raft.builtin.recovery",
    "checker.raft.system": "checker.raft.builtin.system",
    "checker.raft.timers": "checker.raft.builtin.timers",
}
_GROWN_CLASSES: Final = {  # a missing field gets its default, which must be a constant
    "checker.history": ("OpenCall",),
    "checker.objects.steps.timed_event": ("TimedEvent",),
    "checker.objects.world.network.packets": ("Datagram", "Segment"),
    "checker.raft.adapter.properties": ("_Commit", "_Seen"),
    "checker.raft.view": ("ServerView",),
    "raftframe.configuration": ("Configuration",),
    "raftframe.membership": ("Change",),
    "raftframe.options": ("Options",),
    "raftframe.server_state": ("DurableState", "FollowerData", "LeaderData", "Progress", "ServerState"),
}


class _Edition:
    """A `PipeSystem` was pickled with its edition. It takes the names that it leaves out in that place."""

    def __new__(cls, _name: str, _opt_ins: frozenset[str], opt_out: frozenset[str], *_rest: object) -> Any:
        return opt_out


_REPLACED: Final[dict[tuple[str, str], Any]] = {  # these classes and functions are gone
    ("checker.model.editions", "Edition"): _Edition,
    ("checker.raft.simulation.uninferred", "without_inference"): attrgetter("without_inference"),
}


class CheckpointUnpickler(pickle._Unpickler):
    """The unpickler that is written in Python. It is slow, but only it can change a state before an object gets it."""

    dispatch = pickle._Unpickler.dispatch.copy()
    stack: list[Any]

    def find_class(self, module: str, name: str) -> Any:
        """Return the class or function that *module* had under *name*."""
        if (module, name) in _REPLACED:
            return _REPLACED[module, name]
        try:
            return super().find_class(module, name)
        except ImportError, AttributeError:
            for moved in _successors(module):
                with suppress(AttributeError):
                    return super().find_class(moved, name)
            raise

    def _build_with_defaults(self: Any) -> None:
        kind, state = type(self.stack[-2]), self.stack[-1]
        if kind.__name__ in _GROWN_CLASSES.get(kind.__module__, ()) and isinstance(state, dict):
            constants = [
                one for one in fields(kind) if one.default is not NOTHING and not hasattr(one.default, "factory")
            ]
            self.stack[-1] = {one.name: one.default for one in constants} | state
        self.load_build()

    dispatch[pickle.BUILD[0]] = _build_with_defaults


def _successors(module: str) -> list[str]:
    """Return the modules that *module* may have become. Most have kept their name, and moved into a subfolder."""
    if module in _RENAMED_MODULES:
        return [_RENAMED_MODULES[module]]
    deeper = re.compile(r"\.(?:\w+\.)*".join(map(re.escape, module.split("."))))
    paths = (path.relative_to(_PACKAGE.parent).with_suffix("") for path in _PACKAGE.rglob("*.py"))
    return sorted(filter(deeper.fullmatch, (".".join(path.parts) for path in paths)))
