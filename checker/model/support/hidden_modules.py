"""Keeps a library from importing one of its optional dependencies."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


@contextmanager
def hidden_module(name: str) -> Iterator[None]:
    """Let an import of the module *name* raise ImportError."""
    modules: dict[str, Any] = sys.modules
    earlier, modules[name] = modules.get(name), None
    try:
        yield
    finally:
        modules[name] = earlier
        if earlier is None:
            del modules[name]
