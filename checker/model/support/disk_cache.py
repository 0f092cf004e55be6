"""Files that only save time: machine code, parsers and the results of probes.

Loading such a file runs code. So a file counts only if it is intact, and if no other user could have written it. Its
name must identify everything that its content depends on. Every caller also works without the cache.
"""

from __future__ import annotations

import hashlib
import os
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from checker.model.support.machine import is_private, writable_by_others

FOLDER: Final = "RAFTFRAME_CACHE"  # environment variable: the folder of the cache, instead of the default ones
_DIGEST_BYTES: Final = 32  # a file begins with the SHA-256 of its content


def cache_folders() -> Iterator[Path]:
    """Yield the folders that may have cached files, the best one first."""
    if named := os.environ.get(FOLDER):
        yield Path(named)
        return
    yield Path(__file__).parents[2] / "engine" / "native" / "__pycache__"
    yield user_cache()


def user_cache() -> Path:
    """Return raftframe's folder in the user's cache. Unlike `Path.home`, it also works without a home."""
    return Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "raftframe").absolute()  # noqa: PTH111


def read_cached(path: Path) -> bytes | None:
    """Return the content at *path*, or None if it is missing or damaged, or if other users could have written it."""
    try:
        with path.open("rb") as file:
            if not is_private(os.fstat(file.fileno())) or writable_by_others(path.parent):
                return None
            stored = file.read()
    except OSError:
        return None
    content = stored[_DIGEST_BYTES:]
    return content if hashlib.sha256(content).digest() == stored[:_DIGEST_BYTES] else None


def write_cached(folders: Iterable[Path], name: str, content: bytes) -> Path | None:
    """Write a file to the first of *folders* that only this user can change. Return that folder, or None."""
    for folder in folders:
        with suppress(OSError):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            if writable_by_others(folder) is None:
                _replace_file(folder / name, hashlib.sha256(content).digest() + content)
                return folder
    return None


def _replace_file(path: Path, content: bytes) -> None:
    """Write *content* to *path* in one step, since other processes may read the file at any time."""
    with tempfile.NamedTemporaryFile(dir=path.parent, delete_on_close=False) as file:  # an error deletes it
        file.write(content)
        file.close()  # Windows renames no open file
        Path(file.name).chmod(0o644)
        Path(file.name).replace(path)
