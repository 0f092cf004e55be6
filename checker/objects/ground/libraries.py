"""Tells the code of a service from the libraries that carry its messages."""

from __future__ import annotations

import sys
from typing import Final

from checker.model.describing.description import CARRIERS, LIBRARIES
from checker.model.support.own_code import package_of

SHARED_NAMES: Final = ("checker", "scenarios")  # of our packages; a program may have its own modules with these


class _ServiceModules(dict[str | None, bool]):
    """Says for each module whether it belongs neither to Python, nor to the checker, nor to one of the CARRIERS."""

    def __missing__(self, name: str | None) -> bool:
        package = package_of(name or "builtins")
        is_service = package not in CARRIERS and package != "checker" and package not in sys.stdlib_module_names
        if package and name != "checker" and (package != "checker" or name in sys.modules):
            self[name] = is_service  # any other answer depends on the program that is running
        return is_service


is_service_module: Final = _ServiceModules().__getitem__

__all__ = ["CARRIERS", "LIBRARIES", "SHARED_NAMES", "is_service_module"]
