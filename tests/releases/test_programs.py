"""The programs of the last release still work. `tests/rafts/test_releases.py` runs those that need a toolchain."""

import pytest

from .programs import assert_program_works, programs

pytestmark = pytest.mark.always


@pytest.mark.parametrize(("commit", "line"), programs(needs_toolchain=False))
def test_a_program_of_a_release_works(commit, line, tmp_path):
    assert_program_works(commit, line, tmp_path)
