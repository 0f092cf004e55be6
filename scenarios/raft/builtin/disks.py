"""Faults of disks, and their effects on servers.

A server whose write fails does not take the step, and sends nothing. The disk keeps its earlier content. The server
crashes, as `raftframe.server` does, unless its rules override `on_write_failed`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import chain
from typing import Final, Literal, TypeAlias

from attrs import frozen

from raftframe import effects as fx
from scenarios.runner.cluster.write_faults import WriteFault

_WRITES: Final[Mapping[str, tuple[type, ...]]] = {
    "append": (fx.AppendToLog, fx.TruncateLog),
    "snapshot": (fx.StoreSnapshot, fx.CompactLog),
    "vote": (fx.WriteTermAndVote, fx.WriteOwnFields),
    "sync": (fx.Sync,),
}
FAULTS: Final[Mapping[str, tuple[type, ...]]] = {**_WRITES, "all": tuple(chain(*_WRITES.values()))}
"""The writes that fail after `disk n fail KIND`."""

LaterKind: TypeAlias = Literal["append", "sync", "apply"]
LATER_KINDS: Final[tuple[LaterKind, ...]] = ("append", "sync", "apply")
"""The work that `disk n hold KIND` holds with `async_storage`: writes, their completions, and applied entries."""

SLOW_MS: Final = 100
"""The delay of a step that writes to a slow disk."""


@frozen
class Fault:
    """A fault of a disk: `fail` (the writes of one *kind*), `full` (writes that need room), or `slow`."""

    action: str
    kind: str | None = None

    def problem_with(self, effects: Iterable[fx.Effect]) -> str | None:
        """Return the first of *effects* that fails, with the reason, or None."""
        if self.action == "slow":
            return None
        failing = (fx.AppendToLog,) if self.action == "full" else FAULTS[self.kind or "all"]
        failed = next((type(effect).__name__ for effect in effects if isinstance(effect, failing)), None)
        return None if failed is None else f"{failed}: the disk {'is full' if self.action == 'full' else 'fails'}"

    def delay_ms(self, effects: Iterable[fx.Effect]) -> int:
        """Return the delay of the messages in *effects*."""
        return SLOW_MS if self.action == "slow" and any(isinstance(effect, fx.Sync) for effect in effects) else 0


class EffectFault(WriteFault):
    """The fault of a `sweep` on the built-in Raft, whose writes are the effects of its steps."""

    _completed = 0

    def writes_until_fault(self, effects: Iterable[fx.Effect]) -> list[fx.Write]:
        """Count the writes among *effects*. If the fault is due at one, return it with those before it."""
        writes, left = [effect for effect in effects if isinstance(effect, fx.Write)], self.point - self._completed
        self._completed += len(writes)
        return writes[:left] if 0 < left <= len(writes) else []
