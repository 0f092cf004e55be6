"""Settings for all tests."""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Iterator
from contextlib import suppress

import pytest
from hypothesis import HealthCheck, settings

from checker.model.determinism.second_process import SWITCH
from checker.model.preemption import PREEMPTION
from checker.model.support import exit_work
from tests.releases.digests import DigestCheck
from tests.selection.durations import Recorder, read_durations
from tests.selection.reports import FileTimes, StrictSkips
from tests.selection.tiers import Tiers, read_list

os.environ.setdefault(SWITCH, "off")  # thousands of checks; `test_second_process.py` has it on
os.environ["RAFTFRAME_PROGRESS"] = "off"  # else the output of a command would depend on the speed of the machine
os.environ.setdefault("RAFTFRAME_KERNELS", "native")  # else small searches would never test the machine code

# A shell that starts tests in the background lets them ignore Ctrl-C, and the programs that they start would, too.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

settings.register_profile("seeded", derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("seeded")

# Hypothesis parses every imported module of the project for constants to try. That takes many seconds in each process,
# and makes the examples of a seeded test depend on the tests that ran before it. No setting turns it off.
with suppress(ImportError):  # old versions do not look for constants
    from hypothesis.internal.conjecture import providers

    providers.is_local_module_file = lambda _path: False


# Commands run in this process, where pytest and the tests have exit handlers and open files of their own.
exit_work._exit_handlers = exit_work._unfinished_objects = lambda: iter(())


def pytest_runtest_setup() -> None:
    """Give each test the default for SIGTERM. Ray leaves a handler, and the order of files differs between runs."""
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


@pytest.fixture(autouse=True)
def _preemption_stays_on() -> Iterator[None]:
    """Fail the test that leaves preemption off, instead of later tests that then miss their race."""
    yield
    blocks, PREEMPTION.blocks = PREEMPTION.blocks, set()
    assert not blocks


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-durations", action="store_true", help="Update tests/selection/durations.json.")


def pytest_configure(config: pytest.Config) -> None:
    """Register the project's plugins. Unlike hooks of this file, they also see the scenario files."""
    config.pluginmanager.register(Tiers(read_durations()))
    config.pluginmanager.register(FileTimes())
    config.pluginmanager.register(DigestCheck())
    if config.getoption("--record-durations", False):
        config.pluginmanager.register(Recorder(config.rootpath))
    if os.environ.get("CI"):
        config.pluginmanager.register(StrictSkips(read_list("skips")))
    # A false alarm of Hypothesis on Python 3.14: after `gc.freeze`, it cannot see what holds its generator.
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random` was passed an object")


def pytest_collection() -> None:
    """Pause the garbage collector: nearly all objects that imports create stay alive."""
    gc.disable()


def pytest_collection_finish() -> None:
    """Exempt the objects of the collected tests from garbage collection, which would take a sixth of the time."""
    gc.freeze()
    gc.enable()
