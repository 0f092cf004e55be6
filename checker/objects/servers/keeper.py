"""The process that owns a server and its private folder. When its input ends, it removes both.

The input also ends if raftframe is killed. This file runs as a script, and imports only the standard library. It gives
up the rights of root, because PostgreSQL refuses them. Each line of its input calls a method of `Keeper`.
"""

from __future__ import annotations

import ctypes
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

_LONGEST_FOLDER = 60  # characters; the path of a Unix socket has at most 107
_SET_DEATH_SIGNAL = 1


class Keeper:
    """Runs one program at a time in the working folder. *stop_signal* ends it at once."""

    def __init__(self, stop_signal: int) -> None:
        self._stop_signal = stop_signal
        self._prctl = ctypes.CDLL(None).prctl
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, command: list[str], environment: dict[str, str], template: str) -> int:
        """Replace the running program, and return the id of the new one. It finds the files of *template* in `data`."""
        self.stop()
        if template:
            _restore(template, "data")
        with Path("log").open("wb") as log:
            self._process = subprocess.Popen(
                command,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=partial(self._prctl, _SET_DEATH_SIGNAL, self._stop_signal),
            )
        return self._process.pid

    def wait(self) -> int:
        """Return the exit code of the program, when it has ended."""
        assert self._process is not None, "a program was started"
        return self._process.wait()

    def save(self) -> None:
        """Shut the server down in order, and make its files the template."""
        self.stop(signal.SIGINT)
        shutil.copytree("data", "template")

    def stop(self, number: int = 0) -> None:
        """End the program, and remove the shared memory of its libfaketime."""
        if (process := self._process) is not None:
            process.send_signal(number or self._stop_signal)
            with suppress(OSError):  # A suspended child would keep its parent waiting.
                for child in Path(f"/proc/{process.pid}/task/{process.pid}/children").read_bytes().split():
                    with suppress(OSError):
                        os.kill(int(child), signal.SIGCONT)
            process.wait()
            for name in ("faketime_shm_", "sem.faketime_sem_"):
                Path(f"/dev/shm/{name}{process.pid}").unlink(missing_ok=True)
            self._process = None


@cache
def _listing(folder: str) -> list[os.DirEntry[str]]:
    """Return the entries of a folder that never changes. Each remembers its status."""
    return [*os.scandir(folder)]


def _restore(template: str, folder: str) -> None:
    """Make *folder* equal to *template*. A copy keeps the time of its file, so only a write makes the times differ."""
    Path(folder).mkdir(mode=0o700, exist_ok=True)
    present = {entry.name: entry for entry in os.scandir(folder)}
    for wanted in _listing(template):
        found = present.pop(wanted.name, None)
        if wanted.is_dir():
            _restore(wanted.path, f"{folder}/{wanted.name}")
        elif found is None or found.stat().st_mtime_ns != wanted.stat().st_mtime_ns:
            shutil.copy2(wanted, folder)
    for entry in present.values():
        (shutil.rmtree if entry.is_dir(follow_symlinks=False) else os.unlink)(entry)


def _main() -> None:
    import pwd  # Windows lacks it, and imports this module too.

    keeper, parent = Keeper(int(sys.argv[1])), tempfile.gettempdir()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: None)  # The children would inherit SIG_IGN.
    if os.geteuid() == 0:
        user = pwd.getpwnam("nobody")
        with suppress(KeyError):
            user = pwd.getpwnam("postgres")
        os.setgroups([])
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)
    is_usable = len(parent) <= _LONGEST_FOLDER and os.access(parent, os.W_OK | os.X_OK)
    with tempfile.TemporaryDirectory(prefix="raftframe-server-", dir=parent if is_usable else "/tmp") as folder:
        os.chdir(folder)
        Path("data").mkdir(mode=0o700)
        try:
            print(json.dumps([0, folder, ""]), flush=True)
            for line in iter(sys.stdin.readline, ""):
                serial, method, *arguments = json.loads(line)
                try:
                    answer = [serial, getattr(keeper, method)(*arguments), ""]
                except OSError as error:
                    answer = [serial, None, str(error)]
                print(json.dumps(answer), flush=True)
        finally:
            keeper.stop()


if __name__ == "__main__":
    with suppress(BrokenPipeError):
        _main()
    os._exit(0)  # Python would try to flush the broken pipe once more.
