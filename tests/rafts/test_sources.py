"""Each library and each example in Go, Rust or Java is formatted, and passes its linter and its own tests."""

import pytest

from tests.rafts.tools import MANIFESTS, check_sources
from tests.tidy.repository import ROOT, files, shown

PROJECTS = [shown(path.parent) for path in files() if path.name in MANIFESTS]


@pytest.mark.slow_cases("examples/microraft", "examples/openraft", "examples/raft_rs")
@pytest.mark.parametrize("name", [name for name in PROJECTS if name.startswith(("sdk/", "examples/"))])
def test_the_toolchain_accepts(name):
    check_sources(ROOT / name)
