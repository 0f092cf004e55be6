"""The programs of releases that need a toolchain. `tests/releases` runs the others."""

import pytest

from tests.rafts.tools import BIN, run
from tests.releases.programs import assert_program_works, programs
from tests.releases.support import project_of, sample, since


@pytest.mark.always
@pytest.mark.parametrize(("commit", "line"), programs(needs_toolchain=True))
def test_a_program_of_a_release_works(commit, line, tmp_path):
    assert_program_works(commit, line, tmp_path)


@pytest.mark.always
@since("0.6.0")
def test_a_go_test_module_finds_its_bug_with_its_own_sdk_and_after_an_update(release, tmp_path):
    sample(release, "go_module.tar.xz", tmp_path)
    test = ("go", "test", "-C", "simtest", "-v", "-vet=off")

    before = run(tmp_path, *test, code=1)
    run(tmp_path, BIN / "raftframe", "init", "--language", "go")
    after = run(tmp_path, *test, code=1)

    for text in ("--- PASS: TestCorrect", "--- FAIL: TestKeeps", "both have the token"):
        assert text in before and text in after


@pytest.mark.parametrize(("release", "language"), [("0.4.0", "go"), ("0.5.0", "go"), ("0.4.0", "java")])
def test_a_project_of_a_release_passes_after_init_has_updated_it(release, language, tmp_path):
    project = project_of(release, language, tmp_path)

    run(project, BIN / "raftframe", "init", "--for", "raft", "--language", language)

    run(project, BIN / "raftframe", "run", "tests")
    run(project, *(["go", "vet", "./..."] if language == "go" else ["mvn", "test-compile", "--quiet", "--batch-mode"]))
