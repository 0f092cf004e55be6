"""Makes written data survive a power failure, on each system in its own way."""

from __future__ import annotations

import os


def sync_to_drive(descriptor: int) -> None:
    """Return when the file or directory *descriptor* is on the drive itself. Raise OSError.

    On macOS, fsync leaves the data in the drive's cache, and only F_FULLFSYNC empties that. Some file systems there
    refuse the request, and fsync is then the best that they offer.
    """
    try:
        import fcntl

        fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)  # type: ignore[attr-defined,unused-ignore]  # only macOS has it
    except (ImportError, AttributeError, OSError):
        os.fsync(descriptor)
