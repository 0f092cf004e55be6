"""The programs of releases that need a toolchain. `tests/releases` runs the others."""

import re

import pytest

from tests.rafts.tools import BIN, run
from tests.releases.programs import assert_program_works, programs
from tests.releases.support import sample, since


@pytest.mark.always
@pytest.mark.parametrize(("commit", "line"), programs(needs_toolchain=True))
def test_a_program_of_a_release_works(commit, line, tmp_path):
    assert_program_works(commit, line, tmp_path)


@pytest.mark.always
@since("0.6.0")
def test_a_go_test_module_finds_its_bug_with_its_own_sdk_and_after_an_update(release, tmp_path):
    sample(release, "go_module.tar.xz", tmp_path)
    test, own = ("go", "test", "-C", "simtest", "-v", "-vet=off"), tmp_path / "simtest" / "service_test.go"

    before = run(tmp_path, *test, code=1)
    run(tmp_path, BIN / "raftframe", "init", "--language", "go")
    own.write_text(re.sub(r".*Edition:.*\n", "", own.read_text()))  # the upgrade step of the changelog
    after = run(tmp_path, *test, code=1)

    for text in ("--- PASS: TestCorrect", "--- FAIL: TestKeeps", "both have the token"):
        assert text in before and text in after
