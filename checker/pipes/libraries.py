"""Finds the libraries for Go, Rust and Java. A clone has them in `sdk`, and the wheel under another name."""

from __future__ import annotations

from pathlib import Path
from typing import Final

INSTALLED_SDK: Final = "raftframe_sdk"


def sdk_folder() -> Path:
    """Return the folder with a library for each language."""
    home = Path(__file__).resolve().parents[2]
    return home / ("sdk" if (home / "pyproject.toml").exists() else INSTALLED_SDK)
