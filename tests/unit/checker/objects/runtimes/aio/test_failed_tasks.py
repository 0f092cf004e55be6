"""The exception of a task is a violation once no running task can await it."""

from __future__ import annotations

import asyncio
import threading
from contextlib import suppress

import pytest

from checker import Bounds, ObjectSystem, check
from tests.unit.checker.objects.runtimes.threads.thread_systems import workers


async def fail():
    raise TimeoutError


class Call:
    def __init__(self, task):
        self.task = task


class Service:
    def __init__(self):
        self.count = self.calls = 0

    async def gathers(self):
        await asyncio.gather(fail(), asyncio.sleep(1), return_exceptions=True)

    def gathers_in_the_background(self):
        self.gathered = asyncio.gather(fail(), asyncio.sleep(1), return_exceptions=True)

    async def awaits_an_attribute(self):
        self.task = asyncio.create_task(fail())
        await asyncio.sleep(1)
        with suppress(TimeoutError):
            await self.task

    async def awaits_attributes_in_a_loop(self):
        self.tasks = [asyncio.create_task(asyncio.sleep(1)), asyncio.create_task(fail())]
        for number in range(2):
            with suppress(TimeoutError):
                await self.tasks[number]

    async def awaits_each_call_later(self):
        calls = [Call(asyncio.create_task(fail()))]
        await asyncio.sleep(1)
        for call in calls:
            task = call.task
            with suppress(TimeoutError):
                await task

    async def keeps_a_set_of_background_tasks(self):
        self.tasks = {task := asyncio.create_task(fail())}
        task.add_done_callback(self.tasks.discard)
        del task
        await asyncio.Event().wait()

    async def gathers_without_collecting(self):
        await asyncio.gather(fail(), asyncio.sleep(1))

    async def only_waits_for_the_end(self):
        await asyncio.wait([asyncio.create_task(fail()), asyncio.create_task(asyncio.sleep(1))])

    async def only_cancels_an_attribute(self):
        self.task = asyncio.create_task(fail())
        await asyncio.Event().wait()
        self.task.cancel()

    async def awaits_an_attribute_only_at_its_stop(self):
        self.task = asyncio.create_task(fail())
        await asyncio.Event().wait()
        await self.task

    async def adds_across_a_look_up(self):
        count = self.count
        await asyncio.get_running_loop().getaddrinfo("peer", 80)
        self.count, self.calls = count + 1, self.calls + 1


def search(event, count=1, **named):
    system = ObjectSystem(["a"], lambda _name, _node: Service(), events={"go": event})
    return check(system, bounds=Bounds({"go": count}), **named)


THROUGH_ATTRIBUTES = (Service.awaits_an_attribute, Service.awaits_attributes_in_a_loop, Service.awaits_each_call_later)


@pytest.mark.parametrize("event", [Service.gathers, Service.gathers_in_the_background, *THROUGH_ATTRIBUTES])
def test_an_exception_that_is_collected_later_is_no_violation(event):
    report = search(event)

    assert report.verdict == "pass", report
    assert ("was read later" in (report.not_explored or "")) == (event in THROUGH_ATTRIBUTES)


@pytest.mark.parametrize(
    "event",
    [
        Service.gathers_without_collecting,
        Service.only_waits_for_the_end,
        Service.only_cancels_an_attribute,
        Service.keeps_a_set_of_background_tasks,
    ],
)
def test_an_exception_that_nothing_collects_is_a_violation(event):
    assert "TimeoutError" in search(event).violations[0].reason


def test_an_exception_that_no_run_comes_to_await_rules_out_a_pass():
    report = search(Service.awaits_an_attribute_only_at_its_stop)

    assert report.verdict == "unknown"
    assert "fail raised TimeoutError, which a variable kept" in report.not_explored


async def leave_a_failed_task():
    return (await asyncio.wait([asyncio.create_task(fail())]))[0]


@pytest.mark.parametrize(("reads", "verdict"), [(True, "pass"), (False, "unknown")])
def test_a_task_that_outlives_its_loop_must_be_read_in_some_run(reads, verdict):
    def work(_log):
        (task,) = asyncio.run(leave_a_failed_task())
        threading.Event().wait(1 if reads else None)
        task.exception()

    assert check(workers(work), bounds=Bounds({"go": 1})).verdict == verdict


def test_other_events_come_during_the_look_up_of_a_name():
    def counts_each_call(nodes):
        return nodes["a"].count == nodes["a"].calls

    report = search(Service.adds_across_a_look_up, 2, properties=[counts_each_call])

    assert report.violations[0].property == "counts_each_call"
