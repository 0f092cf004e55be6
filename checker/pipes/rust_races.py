"""Finds the lines at which real threads could race in a tokio service, and simulated tasks cannot.

A task switches only at an `await`. An uncontended `std::sync::Mutex` and an atomic make no call that the SDK could
intercept, so this module reads the sources.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

_WARNING: Final = "tasks never switch at a blocking lock or an atomic, so races there are not found; use tokio::sync"
_IRRELEVANT: Final = re.compile(r"(?<!:)//.*|\bstd(in|out|err)(\(\))?\.lock\(\)")
_WITHOUT_AWAIT: Final = re.compile(r"\.(lock|write)\(\)(?!\s*\.await)|\b(SeqCst|Relaxed|AcqRel|Release),?\s*\)")


def race_warnings(folder: Path, program: Path, messages: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return a warning for the first such line in each source of *program*. *messages* are those of Cargo's build."""
    sdk = next((message for message in messages if message.get("target", {}).get("name") == "raftframe"), {})
    if {"tokio", "waits"}.isdisjoint(sdk.get("features", ())):
        return []
    warnings = []
    for source in _local_sources(program):
        if not source.is_relative_to(Path(sdk["manifest_path"]).resolve().parent):
            code = _IRRELEVANT.sub("", source.read_text(encoding="utf-8", errors="replace"))
            if found := _WITHOUT_AWAIT.search(code):
                line = code.count("\n", 0, found.start()) + 1
                warnings.append(f"{_WARNING} ({os.path.relpath(source, folder)}:{line})")
    return warnings


def _local_sources(program: Path) -> list[Path]:
    """Return the sources in Cargo's dep-info file. It omits the crates of a registry."""
    listing = program.with_suffix(".d")
    words = re.split(r"(?<!\\)\s", os.fsdecode(listing.read_bytes())) if listing.exists() else []
    paths = (Path(word.replace("\\ ", " ")).resolve() for word in words if word.endswith(".rs"))
    return [path for path in paths if path.is_file()]
