"""Finds the libraries for Go, Rust and Java. A clone has them in `sdk`, and the wheel under another name."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from checker.model.support.own_code import ROOT

INSTALLED_SDK: Final = "raftframe_sdk"


def sdk_folder() -> Path:
    """Return the folder with a library for each language."""
    return ROOT / ("sdk" if (ROOT / "pyproject.toml").exists() else INSTALLED_SDK)
