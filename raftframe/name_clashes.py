"""Explains an import that has failed because a user's package is called `scenarios` or `checker`, like one of ours.

This module lies here, because those two packages may be the ones that cannot be imported.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Final

_HOME: Final = Path(__file__).resolve().parents[1]


def explain_name_clash(error: str, folders: Iterable[Path]) -> str | None:
    """Return the way out, if the text of an *error* is about a name that we share with code in one of the *folders*."""
    failed = re.search(r"(?:import name '\w+' from|No module named|: module) '(scenarios|checker)['.]", error)
    if failed is None:
        return None
    name = failed[1]
    for folder in (*folders, *map(Path, sys.path)):
        for path in folder / f"{name}.py", folder / name:
            if path.resolve().parent != _HOME and (path.is_file() if path.suffix else any(path.glob("*.py"))):
                return (
                    f"{path} has the same name as raftframe's package `{name}`, and Python imports only one of them; "
                    "rename yours, or move it into a package"
                )
    return None
