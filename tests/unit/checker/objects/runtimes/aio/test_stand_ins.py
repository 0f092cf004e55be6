"""Stand-ins end with their step, and do not hide a task from a snapshot."""

import asyncio

import pytest

from checker.objects.memory.awaitables import reader_of
from checker.objects.runtimes.aio import stand_ins
from checker.objects.runtimes.aio.event_loop import HandlerTask
from checker.objects.runtimes.aio.stand_ins import StandIns


def interrupt():
    raise KeyboardInterrupt


def is_in_place():
    return asyncio.Task is not asyncio.tasks.Task


@pytest.fixture
def fresh(monkeypatch):
    """Return stand-ins of the test's own. They replace only `asyncio.Task`, which comes back after the test."""
    monkeypatch.setattr(asyncio, "Task", asyncio.Task)
    monkeypatch.setattr(stand_ins, "_patches", lambda: [(asyncio, "Task", stand_ins._LoopTask)])
    return StandIns()


def test_an_interrupted_entry_does_not_keep_later_stand_ins_in_place(fresh, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(stand_ins, "_patches", interrupt)
        with pytest.raises(KeyboardInterrupt), fresh:
            pass

    with fresh:
        assert is_in_place()
    assert not is_in_place()


def test_an_interrupt_after_an_import_leaves_the_next_step_its_stand_ins(fresh, monkeypatch):
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt), fresh, fresh, fresh.lifted():
        patch.setattr(stand_ins, "_patches", interrupt)

    with fresh:
        assert is_in_place()
    assert not is_in_place()


def test_a_snapshot_reads_the_coroutine_of_a_task_while_stand_ins_are_in_place(fresh):
    expected = reader_of(HandlerTask)

    with fresh:
        assert issubclass(HandlerTask, asyncio.Task)
        assert not issubclass(asyncio.Future, asyncio.Task)
        assert reader_of(HandlerTask) is expected
