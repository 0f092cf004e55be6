"""A class with a thread that waits. It does not know asyncio."""

from __future__ import annotations

import threading


class Alarm:
    """Rings twice, unless it is stopped."""

    def __init__(self) -> None:
        self.rung = 0
        self.is_stopped = False
        self.wait()

    def wait(self) -> None:
        self.timer = threading.Timer(5, self.ring)
        self.timer.start()

    def ring(self) -> None:
        self.rung += 1
        if self.rung < 2:
            self.wait()

    def stop(self) -> None:
        self.timer.cancel()
        self.is_stopped = True
