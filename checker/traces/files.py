"""Writes files whole or not at all: neither a full disk nor an interruption leaves half a file."""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from checker.errors import UsageError


def write_file(path: Path | str, content: str | bytes) -> None:
    """Write *content* to *path*, and make the folders on the way. Text becomes UTF-8, and a lone surrogate its escape.

    The content goes into a new file beside *path*, which then takes its place: an error leaves the old file as it was.
    A symbolic link stays a link, and the file that it leads to keeps its mode. Raises UsageError if the system refuses.
    """
    place, data = Path(path), content.encode(errors="backslashreplace") if isinstance(content, str) else content
    try:
        place.parent.mkdir(parents=True, exist_ok=True)
        if place.exists() and not place.is_file():
            place.write_bytes(data)  # a pipe or a device, such as /dev/stdout, must not be replaced
        else:
            _replace(Path(os.path.realpath(place)), data)
    except OSError as error:
        raise UsageError(f"{path} cannot be written: {error.strerror}") from error


def write_new_file(path: Path, content: bytes) -> None:
    """Write *content* to *path*, which must not exist. Raise OSError, and leave no file then."""
    path.touch(exist_ok=False)
    try:
        _replace(path, content)
    except BaseException:
        path.unlink()
        raise


@contextmanager
def folder_lock(path: Path) -> Iterator[None]:
    """Hold an exclusive lock on the folder of the file *path*. Raise UsageError if the system refuses.

    A lock on the file itself would not do, because `write_file` replaces the file.
    """
    folder = Path(os.path.realpath(path)).parent
    with ExitStack() as held:
        try:
            folder.mkdir(parents=True, exist_ok=True)
            if os.name == "posix":
                import fcntl

                descriptor = os.open(folder, os.O_RDONLY)
                held.callback(os.close, descriptor)
                fcntl.flock(descriptor, fcntl.LOCK_EX)
        except OSError as error:
            raise UsageError(f"{path} cannot be written: {error.strerror}") from error
        yield


def _replace(file: Path, data: bytes) -> None:
    """Replace *file* by one with the content *data*, atomically."""
    old = _rights(file)
    draft = file.with_name(f".raftframe-{secrets.token_hex(8)}.new")
    descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666)
    try:
        with os.fdopen(descriptor, "wb") as new:
            if old is not None and hasattr(os, "fchown"):  # Windows has neither owners nor modes
                with suppress(PermissionError):  # only root may give a file to somebody else
                    os.fchown(descriptor, old.st_uid, old.st_gid)
                os.fchmod(descriptor, old.st_mode & 0o7777)
            new.write(data)
            new.flush()
            os.fsync(descriptor)  # some disks say only now that they are full
        draft.replace(file)
    except BaseException:
        draft.unlink(missing_ok=True)
        raise


def _rights(file: Path) -> os.stat_result | None:
    """Return owner and mode of *file*, or None if it does not exist. Raise PermissionError if it is read-only."""
    try:
        with file.open("r+b") as old:  # replacing a file needs no right to write to it, but its owner's will counts
            return os.fstat(old.fileno())
    except FileNotFoundError:
        return None
