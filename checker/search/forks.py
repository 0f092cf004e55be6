"""Repeats steps in forks with opposite orders of sets, for a system that a new process cannot import."""

from __future__ import annotations

import io
import os
import pickle
import types
from collections.abc import Sequence
from itertools import zip_longest
from typing import Any

from checker.model.determinism.second_process import COMPARING, SWITCH, Difference, RecordedStep, repeat_steps
from checker.model.support.own_code import package_of
from checker.model.system import System
from checker.objects.audit.forced_order import ORDER, SeedUse
from checker.objects.audit.fresh import FreshProcess, NoAnswer
from checker.objects.system import ObjectSystem
from checker.objects.world.guard import BlockingCallError


def find_in_forks(system: System, steps: Sequence[RecordedStep]) -> Difference | None:
    """Return the first of *steps* on which the two forks disagree, or None."""

    def answer(is_descending: bool) -> tuple[list[Difference], SeedUse]:
        pickler = _SharingPickler(file := io.BytesIO())
        pickler.dump(steps)
        objects = [one for one in pickler.shared.values() if isinstance(one, ObjectSystem)]
        if not objects and package_of(type(system).__module__) == "checker":  # It may start a program.
            return [], SeedUse.NONE
        for one in objects:
            one._forget()
        os.environ[SWITCH], COMPARING.is_on = "off", True
        ORDER.install(is_descending=is_descending)
        unpickler = _SharingUnpickler(io.BytesIO(file.getvalue()))
        unpickler.shared = pickler.shared
        return repeat_steps([(system, step) for step in unpickler.load()], lambda _: b""), ORDER.use

    try:
        process = FreshProcess(answer, bool)
        try:
            first, use = process.ask(False)
            second = first if use is SeedUse.NONE else process.ask(True)[0]
        finally:
            process.end()
    except (OSError, NoAnswer, BlockingCallError):
        return None
    pair = next((pair for pair in zip_longest(first, second) if pair[0] != pair[1]), ())
    return min(filter(None, pair), key=lambda one: one.place, default=None)


class _SharingPickler(pickle.Pickler):
    """Copies states, but shares their code and their system, which may have no names."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file)
        self.shared: dict[int, Any] = {}

    def persistent_id(self, thing: Any) -> int | None:
        if not issubclass(type(thing), ObjectSystem | type | types.FunctionType):
            return None
        self.shared[id(thing)] = thing
        return id(thing)


class _SharingUnpickler(pickle.Unpickler):
    shared: dict[int, Any]

    def persistent_load(self, address: Any) -> Any:
        return self.shared[address]
