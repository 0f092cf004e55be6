"""Tells the code of a service from the libraries that carry its messages."""

from __future__ import annotations

import sys
from functools import cache
from typing import Final

# Packages that implement HTTP and WebSocket. Their global variables are caches, which change no result.
LIBRARIES: Final = frozenset(
    {
        *("aiohappyeyeballs", "aiohttp", "aiosignal", "frozenlist", "multidict", "propcache", "yarl"),
        *("anyio", "certifi", "h11", "httpcore", "httpx", "idna", "sniffio"),
        *("uvicorn", "websockets"),
    }
)


@cache
def is_service_module(name: str | None) -> bool:
    """Check whether a module belongs neither to Python, nor to the checker, nor to one of the LIBRARIES."""
    package = (name or "builtins").partition(".")[0]
    return package not in LIBRARIES and package != "checker" and package not in sys.stdlib_module_names
