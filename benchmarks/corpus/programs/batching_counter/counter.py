"""A counter that buffers additions. A background thread folds the buffer into the total."""

import threading

BATCH = 2
MAX_PENDING = 500


class Counter:
    def __init__(self):
        self.total = 0
        self.pending = []
        self.changed = threading.Condition()
        threading.Thread(target=self.fold, daemon=True).start()

    def add(self, amount):
        with self.changed:
            self.pending.append(amount)
            if len(self.pending) > MAX_PENDING:
                self.squeeze()
            self.changed.notify()

    def squeeze(self):
        amount = sum(self.pending)
        self.pending = [amount]

    def read(self):
        with self.changed:
            return self.total + sum(self.pending)

    def fold(self):
        while True:
            with self.changed:
                while len(self.pending) < BATCH:
                    self.changed.wait()
                batch, self.pending = self.pending, []
                self.total += sum(batch)
