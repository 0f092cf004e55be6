"""Lists the open files of this process, for tests that look for leaks."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path


def open_files() -> set[tuple[int, int]]:
    """Return the descriptor and the inode of each open file.

    Compare these sets, and not their sizes: at any moment, the garbage collector can close a file of an earlier test.
    """
    found = set()
    for path in list(Path("/dev/fd").iterdir()):
        with suppress(OSError):  # the descriptor that listed the folder is closed by now
            found.add((int(path.name), os.fstat(int(path.name)).st_ino))
    return found
