"""Each library and each example in Go, Rust or Java is formatted, and passes its linter and its own tests."""

import pytest

from tests.rafts.tools import MANIFESTS, check_sources
from tests.tidy.repository import ROOT, files, shown

PROJECTS = [shown(path.parent) for path in files() if path.name in MANIFESTS]
LONG_BUILDS = ("examples/microraft", "examples/openraft", "examples/raft_rs")
CASES = [
    pytest.param(name, marks=() if name in LONG_BUILDS else pytest.mark.always)
    for name in PROJECTS
    if name.startswith(("sdk/", "examples/"))
]


@pytest.mark.parametrize("name", CASES)
def test_the_toolchain_accepts(name):
    check_sources(ROOT / name)
