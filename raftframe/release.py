"""The version of raftframe. A test compares it with the one in pyproject.toml."""

from typing import Final

RELEASE: Final = "1.0.0"
