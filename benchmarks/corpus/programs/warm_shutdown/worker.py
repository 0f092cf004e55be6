"""A worker that takes jobs from a broker, and finishes its current job after SIGTERM."""

import signal
import socket
import sys


class StopNow(Exception):
    """Ends an idle worker."""


class Worker:
    def __init__(self, address):
        self.address, self.stream = address, None
        self.is_busy = self.must_stop = False

    def on_sigterm(self, _number, _frame):
        self.must_stop = True

    def call(self, line):
        self.stream.write(line + "\n")
        self.stream.flush()
        return self.stream.readline().strip()

    def run(self):
        self.stream = socket.create_connection(self.address).makefile("rw")
        while not self.must_stop:
            job = self.call("take")
            self.call("alive")
            if job:
                self.is_busy = True
                self.call(f"done {job}")
                self.is_busy = False


def main():
    worker = Worker((sys.argv[1], 7000))
    signal.signal(signal.SIGTERM, worker.on_sigterm)
    try:  # noqa: SIM105
        worker.run()
    except StopNow:
        pass


if __name__ == "__main__":
    main()
