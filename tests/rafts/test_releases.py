"""The programs and trace digests of releases that need a toolchain. `tests/releases` runs the others."""

import pytest

from tests.releases.digests import digests_of, recorded
from tests.releases.programs import assert_program_works, programs


@pytest.mark.parametrize(("commit", "line"), programs(needs_toolchain=True))
def test_a_program_of_a_release_works(commit, line, tmp_path):
    assert_program_works(commit, line, tmp_path)


def test_scenarios_keep_their_steps_on_etcd():
    expected = recorded("etcd")

    assert digests_of("etcd", expected) == expected
