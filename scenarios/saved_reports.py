"""Marks the files that a failing `raftframe check` saves by itself, so that nobody takes them for the user's own.

The last line of such a file has a checksum of the others. A later check may replace the file, and no search of a folder
takes it for a test. Once the user edits it, or moves it out of the folder, it is hers.
"""

from __future__ import annotations

import zlib
from pathlib import Path
from typing import Final

from checker.traces.files import write_file

REPORTS: Final = Path("reports")
_NOTICE: Final = "`raftframe check` may replace this file unless you edit or move it. Checksum: "


def write_report(path: Path, text: str) -> None:
    """Write a scenario or a page with its checksum. Raise UsageError if that fails."""
    content = f"{text.rstrip()}\n\n".encode(errors="backslashreplace")
    write_file(path, content + _checksum_line(path, content))


def is_saved_report(path: Path) -> bool:
    """Check whether *path* is still as and where `write_report` has left it."""
    try:
        if path.parent.name != REPORTS.name or path.is_symlink() or not path.is_file():
            return False
        *lines, last = path.read_bytes().splitlines(keepends=True) or [b""]
    except OSError:
        return False
    return last == _checksum_line(path, b"".join(lines))


def without_checksum(text: str) -> str:
    """Return the scenario *text* for a file of the user's own."""
    return "".join(line for line in text.splitlines(keepends=True) if not line.startswith(f"# {_NOTICE}"))


def scenarios_in(folder: Path) -> list[Path]:
    """Return the scenario files below *folder*, without the saved reports of its subfolders."""
    return sorted(path for path in folder.rglob("*.scenario") if path.parent == folder or not is_saved_report(path))


def _checksum_line(path: Path, content: bytes) -> bytes:
    text = f"{_NOTICE}{zlib.crc32(content):08x}"
    return (f"<!-- {text} -->\n" if path.suffix == ".html" else f"# {text}\n").encode()
