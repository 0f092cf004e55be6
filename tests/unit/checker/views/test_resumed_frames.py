"""The listing of a step has the functions that an earlier step has suspended."""

import asyncio
import threading

import pytest

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.views.listings import listings_of


class Racer:
    def __init__(self, *_given):
        self.count = 0

    def go(self):
        threading.Thread(target=self.work).start()

    def work(self):
        if not self.count:
            self.count += 1


class Canceller:
    def __init__(self, *_given):
        self.count, self.task = 0, None

    async def go(self):
        self.count += 1
        if self.task:
            self.task.cancel()
        else:
            self.task = asyncio.create_task(self.work())

    async def work(self):
        await asyncio.Event().wait()


@pytest.mark.parametrize(
    ("kind", "search", "text"),
    [
        (Racer, {"strategy": Unbounded(runs=200, workers=1)}, "self.count += 1"),
        (Canceller, {"bounds": Bounds({"go": 2})}, "await asyncio.Event().wait()"),
    ],
)
def test_the_last_step_lists_the_line_at_which_it_resumes(kind, search, text):
    system = ObjectSystem(["a"], kind, events={"go": kind.go})
    trace = check(system, properties=[lambda nodes: nodes["a"].count < 2], **search).violations[0].trace

    listings = dict(listings_of(trace, [len(trace.steps)]))[len(trace.steps)]

    assert text in [line.text.strip() for listing in listings for line in listing.lines if line.sign != " "]
