"""Runs `go test`."""

from __future__ import annotations

import shutil

from checker.pipes.build import build_go_tests
from tests.rafts.tools import run


def go_test(folder, pattern, *, code):
    try:
        return run(folder, build_go_tests(folder), "-test.v", f"-test.run={pattern}", code=code)
    finally:
        shutil.rmtree(folder / "reports", ignore_errors=True)
