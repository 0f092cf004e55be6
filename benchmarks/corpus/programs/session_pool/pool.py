"""A bounded pool of sessions for threads, which retires a session after a few uses."""

import threading
import time


class Session:
    def __init__(self) -> None:
        self.uses = 0

    def query(self, number: int) -> int:
        self.uses += 1
        time.sleep(0.05)
        return number * 2


class Pool:
    def __init__(self, limit: int = 1, max_uses: int = 3) -> None:
        self.limit, self.max_uses = limit, max_uses
        self.changed = threading.Condition()
        self.idle: list[Session] = []
        self.open = 0

    def acquire(self) -> Session:
        with self.changed:
            while not self.idle and self.open >= self.limit:
                self.changed.wait()
            if self.idle:
                return self.idle.pop()
            self.open += 1
            return Session()

    def release(self, session: Session) -> None:
        with self.changed:
            if session.uses >= self.max_uses:
                self.open -= 1
            else:
                self.idle.append(session)
            self.changed.notify()

    def query(self, number: int) -> int:
        session = self.acquire()
        try:
            return session.query(number)
        finally:
            self.release(session)
