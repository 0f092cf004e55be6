"""Reads from a trace which variant of a system it is about. Sampled runs draw the number of actors, and settings."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from attrs import frozen

from checker.errors import UsageError
from checker.model.abilities import abilities_of
from checker.model.describing.description import assignments
from checker.model.system import System
from checker.traces.trace import Trace

SETTINGS: Final = "settings"
"""The key in `Trace.about` for the settings that differ from the defaults: `prevote=True batch=1`."""


@frozen
class TraceVariant:
    """The differences from a system. `servers` is None if the number of actors is the same."""

    servers: int | None
    settings: Mapping[str, Any]

    @classmethod
    def of(cls, system: System, trace: Trace) -> TraceVariant:
        """Return how the system of *trace* differs from *system*. Raise UsageError for an unknown setting."""
        text, known = trace.about.get(SETTINGS, ""), abilities_of(system).settings
        numbers = [*map(int, re.findall(r"=(-?[0-9]+)", text))]  # a range of seeds is too long to go through
        pairs = (
            (name, value)
            for name, values in known.items()
            for value in ([one for one in numbers if one in values] if isinstance(values, range) else values)
        )
        settings = {name: value for name, value in pairs if f" {name}={value} " in f" {text} "}
        if len(assignments(settings.items())) != len(text):
            raise UsageError(f"the run has the settings {text}, which the system no longer offers")
        is_resized = len(trace.actors) != len(system.actors) and abilities_of(system).with_servers is not None
        spares = len(system.actors) - sizes[0] if (sizes := abilities_of(system).sizes) else 0
        return cls(len(trace.actors) - spares if is_resized else None, settings)

    def applied_to(self, system: Any) -> Any:  # Any: a system with the optional methods that the variant needs
        """Return this variant of *system*."""
        system = system if self.servers is None else system.with_servers(self.servers)
        return system.with_settings(self.settings) if self.settings else system

    @property
    def calls(self) -> str:
        """The source text that does what `applied_to` does, to stand behind a system."""
        sized = "" if self.servers is None else f".with_servers({self.servers})"
        return sized + (f".with_settings({dict(self.settings)!r})" if self.settings else "")
