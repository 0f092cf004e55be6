"""Settings for all tests."""

from __future__ import annotations

import gc
import os
import signal
from pathlib import Path

import pytest

from checker.model.second_process import SWITCH

os.environ.setdefault(SWITCH, "off")  # thousands of checks; `test_second_process.py` has it on
os.environ.setdefault("RAFTFRAME_KERNELS", "native")  # else small searches would never test the machine code

# A shell that starts tests in the background lets them ignore Ctrl-C, and the programs that they start would, too.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

SLOW = frozenset(Path(__file__).with_name("slow.txt").read_text(encoding="utf-8").splitlines())


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the tests that `slow.txt` lists."""
    for item in items:
        if item.nodeid in SLOW:
            item.add_marker(pytest.mark.slow)


def pytest_runtest_setup() -> None:
    """Give each test the default for SIGTERM. Ray leaves a handler, and the order of files differs between runs."""
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


def pytest_configure(config: pytest.Config) -> None:
    """Ignore a false alarm of Hypothesis on Python 3.14: after `gc.freeze`, it cannot see what holds its generator."""
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random` was passed an object")


def pytest_collection_finish() -> None:
    """Exempt the objects of the collected tests from garbage collection, which would take a sixth of the time."""
    gc.freeze()
