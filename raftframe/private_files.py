"""Creates the files and folders of a server, which only their owner may use, whatever the umask is."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

FILE_MODE: Final = 0o600


def make_private_folder(path: Path) -> None:
    """Create the missing folders of *path*. An existing folder keeps its mode, because others may share it."""
    for folder in (*reversed(path.parents), path):
        folder.mkdir(0o700, exist_ok=True)


def make_private(path: Path) -> None:
    """Take all rights to the file *path* from its group and from others. Raise OSError if that is not permitted."""
    with suppress(FileNotFoundError):
        mode = path.stat().st_mode
        if stat.S_ISREG(mode) and mode & 0o077:  # a device, such as a terminal, is not the server's own
            path.chmod(mode & 0o700)


def open_private(path: Path) -> BinaryIO:
    """Open *path* for unbuffered appending. Create the file if it is missing, and make it private. Raise OSError."""
    make_private(path)
    return open(path, "ab", buffering=0, opener=lambda name, flags: os.open(name, flags, FILE_MODE))
