"""Runs pytest on a written test."""

from __future__ import annotations

import os
import subprocess
import sys


def pytest_on(file: str) -> tuple[int, str]:
    """Return exit code and output of pytest in a process of its own."""
    words = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--scenario-pages", "pages", file]
    done = subprocess.run(words, capture_output=True, text=True, env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"})
    return done.returncode, done.stdout
