"""Tells the code of a service from the libraries that carry its messages."""

from __future__ import annotations

import sys
from functools import cache

from checker.model.describing.description import CARRIERS, LIBRARIES
from checker.model.support.own_code import package_of


@cache
def is_service_module(name: str | None) -> bool:
    """Check whether a module belongs neither to Python, nor to the checker, nor to one of the CARRIERS."""
    package = package_of(name or "builtins")
    return package not in CARRIERS and package != "checker" and package not in sys.stdlib_module_names


__all__ = ["CARRIERS", "LIBRARIES", "is_service_module"]
