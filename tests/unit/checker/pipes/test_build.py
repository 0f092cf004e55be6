"""Building a program, `init --language` and `lab` without a toolchain. `tests/rafts` has the real builds."""

import tomllib
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from checker import UsageError, build_program, lab_adapter
from checker.pipes import build
from scenarios.cli import raftframe
from scenarios.commands import init

# It copies main.go to the program, and fails like a compiler if that has an error.
FAKE_GO = """#!/bin/sh
[ "$1" = build ] || exit 0
read -r source < main.go
[ "$source" = error ] && { echo "./main.go:1:1: expected 'package'" >&2; exit 1; }
while [ "$1" != -o ]; do shift; done
echo "$source" > "$2"
"""


@pytest.fixture(autouse=True)
def without_tools(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(init, "wheel", lambda: b"")


@pytest.fixture
def build_go():
    """Return a function that builds a program with this source, as a new process would."""
    Path("bin").mkdir()
    Path("bin/go").write_text(FAKE_GO)
    Path("bin/go").chmod(0o755)
    Path("go.mod").touch()

    def built(source):
        Path("main.go").write_text(f"{source}\n")
        build._build_once.cache_clear()
        return build_program("main.go")

    return built


def invoke(*words):
    return CliRunner().invoke(raftframe, words, catch_exceptions=False)


@pytest.mark.parametrize(
    ("manifest", "way_out"), [("go.mod", "Go 1.27"), ("Cargo.toml", "rustup"), ("pom.xml", "JDK.*Maven")]
)
def test_a_missing_toolchain_is_named_with_what_to_install(manifest, way_out):
    Path(manifest).touch()

    with pytest.raises(UsageError, match=f"the PATH has no .*install .*{way_out}"):
        build_program(".")


def test_a_folder_without_a_manifest_is_refused():
    with pytest.raises(UsageError, match=r"has no go\.mod, Cargo\.toml or pom\.xml"):
        build_program(".")


def test_a_go_package_below_its_module_is_built(build_go):
    Path("cmd/sim").mkdir(parents=True)
    Path("cmd/sim/main.go").write_text("below\n")

    assert build_program("cmd/sim").read_text() == "below\n"


def test_a_toolchain_in_the_module_cache_is_reached_through_a_link(build_go, tmp_path):
    toolchain = tmp_path / "modules" / "toolchain"
    (toolchain / "bin").mkdir(parents=True)
    Path("bin/go").write_text(f"#!/bin/sh\nprintf '%s\\n' {toolchain} {toolchain.parent}\n")

    variables = build._toolchain_variables(tmp_path)

    root = Path(variables["GOROOT"])
    assert (root.resolve(), root.is_relative_to(toolchain.parent)) == (toolchain, False)
    assert variables["PATH"].startswith(f"{root}/bin:")


def test_a_failed_build_has_the_text_of_the_compiler(build_go):
    with pytest.raises(UsageError, match=r"`go build` fails in .*\n\./main\.go:1:1: expected 'package'$"):
        build_go("error")


def test_a_later_build_leaves_a_program_as_it_is(build_go):
    first, second, again = build_go("one"), build_go("two"), build_go("one")

    assert (first.read_text(), second.read_text(), again) == ("one\n", "two\n", first)


def test_only_the_last_programs_are_kept(build_go):
    programs = [build_go(str(number)) for number in range(build.KEPT_PROGRAMS + 2)]

    assert (len([*programs[-1].parent.iterdir()]), programs[-1].exists()) == (build.KEPT_PROGRAMS, True)


@pytest.mark.parametrize(
    ("language", "manifest", "step"),
    [("go", "go.mod", "setup-go"), ("rust", "Cargo.toml", "rustup"), ("java", "pom.xml", "setup-java")],
)
def test_init_writes_the_library_and_says_what_to_install(language, manifest, step):
    result = invoke("init", "--for", "raft", "--language", language)

    steps = yaml.safe_load(Path(".github/workflows/raftframe.yml").read_text())["jobs"]["test"]["steps"]
    assert (result.exit_code, "cannot be built yet: the PATH has no" in result.output) == (0, True)
    assert "raftframe_sdk" in Path(manifest).read_text() and Path("raftframe_sdk", manifest).exists()
    assert step in str(steps) and not Path("my_raft.py").exists()
    assert "wrote" not in invoke("init", "--for", "raft", "--language", language).output


@pytest.mark.parametrize(("subject", "message"), [("app", "add --for raft"), ("raft", "in a new subfolder")])
def test_init_refuses_a_project_that_would_not_build_and_writes_nothing(subject, message):
    Path("go.mod").write_text("module mine\n")

    with pytest.raises(UsageError, match=message):
        invoke("init", "--for", subject, "--language", "go")

    assert [path.name for path in Path().iterdir()] == ["go.mod"]


@pytest.mark.parametrize(
    ("folder", "message"),
    [("src/raft1", "install Go 1.27"), (".", r"name \S*src/raft1$"), ("src/raft1/raft.go", "is not a folder")],
)
def test_the_lab_says_what_is_missing(folder, message):
    Path("src/raft1").mkdir(parents=True)
    Path("src/raft1/raft.go").write_text("package raft\n\nfunc Make(peers []*labrpc.ClientEnd, me int,\n")

    with pytest.raises(UsageError, match=message):
        lab_adapter(folder)


def test_the_lab_writes_no_reports_into_the_solution():
    with pytest.raises(UsageError, match="inside the solution"):
        invoke("lab", "raft1", "--reports", "raft1/out")


@pytest.mark.parametrize(
    ("workspace", "is_own_workspace"),
    [
        ("", False),
        ("[workspace]", True),
        ('[workspace]\nmembers = ["crates/*"]', True),
        ('[workspace]\nmembers = ["./*/"]', False),
        ('[workspace]\nmembers = ["."]\nexclude = ["simtest"]', False),
    ],
)
def test_init_adds_a_crate_to_a_cargo_project(workspace, is_own_workspace):
    Path("Cargo.toml").write_text(f'[package]\nname = "store"\n[lib]\n{workspace}\n')

    first, second = invoke("init", "--language", "rust"), invoke("init", "--language", "rust")

    manifest = tomllib.loads(Path("simtest/Cargo.toml").read_text())
    workflow = yaml.safe_load(Path(".github/workflows/raftframe-simtest.yml").read_text())
    assert (manifest["dependencies"]["store"], "workspace" in manifest) == ({"path": ".."}, is_own_workspace)
    assert workflow["jobs"]["test"]["defaults"]["run"]["working-directory"] == "simtest"
    assert sorted(path.name for path in Path().iterdir()) == [".github", "Cargo.toml", "simtest"]
    assert ('add exclude = [".github"]' in first.output) == ("./*/" in workspace)
    assert "wrote simtest/Cargo.toml" in first.output and "wrote" not in second.output


def test_init_names_a_damaged_cargo_manifest_and_writes_nothing():
    Path("Cargo.toml").write_text("[package\n")

    with pytest.raises(UsageError, match=r"Cargo\.toml cannot be read"):
        invoke("init", "--language", "rust")

    assert [path.name for path in Path().iterdir()] == ["Cargo.toml"]
