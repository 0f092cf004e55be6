"""A hit counter that folds batches into its total, when a batch is full or a timer fires."""

import threading


class Batcher:
    def __init__(self, size: int = 3, delay: float = 0.5) -> None:
        self.size = size
        self.delay = delay
        self.lock = threading.Lock()
        self.pending: list[int] = []
        self.total = 0
        self.timer: threading.Timer | None = None

    def add(self, hits: int) -> None:
        with self.lock:
            self.pending.append(hits)
            if len(self.pending) >= self.size:
                self.flush()
            elif self.timer is None:
                timer = self.timer = threading.Timer(self.delay, self.on_timer)
                timer.daemon = True
                timer.start()

    def on_timer(self) -> None:
        with self.lock:
            self.flush()

    def flush(self) -> None:
        timer, self.timer = self.timer, None
        if timer is not None:
            timer.cancel()
        subtotal = sum(self.pending)
        self.total += subtotal
        self.pending = []

    def read(self) -> int:
        with self.lock:
            waiting = sum(self.pending)
            return self.total + waiting
