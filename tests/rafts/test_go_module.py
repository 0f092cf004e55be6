"""`raftframe init --language go` adds a test module to a Go module, and updates it."""

import json
import shutil
import zipfile
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from checker import UsageError
from scenarios.cli import raftframe
from scenarios.commands.projects import go_module
from tests.rafts.tools import run
from tests.rafts.workflows import ACTIONLINT

OLD_MODULE = Path(__file__).with_name("gomodule")  # it has go 1.16 and hashicorp/raft 1.3
WORKFLOW = Path(".github/workflows/raftframe-simtest.yml")
SDK_FILE = Path("simtest/raftframe_sdk/node.go")
GUIDE = Path(__file__).parents[2] / "examples" / "hashicorp_store" / "README.md"
WRAPPED_STORE = """package store

import "github.com/hashicorp/raft"

type fsm Store

type Store struct {
	raft.BatchingFSM
	raft   *raft.Raft
	values map[string]string
}
"""
ANSWER_TEST = """package main

import (
	"example.com/app/internal/deep"
	"testing"
)

func TestAnswer(t *testing.T) { t.Log("the answer is", deep.Answer) }
"""


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(go_module, "wheel", lambda: b"")


def init(*flags):
    result = CliRunner().invoke(raftframe, ["init", "--language", "go", *flags], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.output


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def contents(folder="."):
    return {path: path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def write_app(go_mod_lines="", module="example.com/app"):
    write(
        {
            "go.mod": f"module {module}\n\ngo 1.18\n{go_mod_lines}",
            "internal/deep/deep.go": 'package deep\n\nimport "example.com/lib"\n\nconst Answer = lib.Answer\n',
            "lib/go.mod": "module example.com/lib\n\ngo 1.18\n",
            "lib/lib.go": "package lib\n\nconst Answer = 42\n",
        }
    )


def write_app_with_replacement():
    write_app("require example.com/lib v1.0.0\nreplace example.com/lib => ./lib\n")


def answer(code=0):
    write({"simtest/answer_test.go": ANSWER_TEST})
    return run("simtest", "sh", "-c", "go test -v -run=TestAnswer 2>&1", code=code)


def test_an_old_module_stays_as_it_is_and_a_clone_has_a_failing_first_test(tmp_path_factory):
    shutil.copytree(OLD_MODULE, ".", dirs_exist_ok=True)
    write({".gitignore": "*.txt\n*.lock\n*.whl\nraftframe*\n!raftframe-*\n"})
    before, clone = contents(), tmp_path_factory.mktemp("clone")

    output = init()

    for command in "git init -q", "git add .", "git -c user.name=a -c user.email=a@example.com commit -qm a":
        run(".", *command.split())
    run(".", "git", "clone", "-q", ".", clone)
    assert {path.relative_to(clone) for path in contents(clone / "simtest")} == contents("simtest").keys()
    for folder in clone, clone / "simtest":
        for command in "mod download", "mod tidy -diff", "vet ./...", "mod vendor", "vet ./...":
            run(folder, "go", *command.split())
    assert "return a new, empty state machine" in run(clone / "simtest", "go", "test", code=1)
    assert {path: path.read_bytes() for path in before} == before
    assert "your module keeps v1.3.11" in output
    assert Path("simtest/raftframe_sdk/LICENSE").read_text().startswith("MIT License")
    assert run(".", "gofmt", "-l", "simtest") == ""
    run(".", "go", "run", ACTIONLINT, WORKFLOW)


def test_the_wrapper_of_the_guide_compiles_in_an_old_module():
    shutil.copytree(OLD_MODULE, ".", dirs_exist_ok=True)
    wrapper = GUIDE.read_text().partition("```go\n")[2].partition("```")[0]
    write({"guide/wrapper.go": wrapper, "guide/store.go": WRAPPED_STORE})

    run(".", "go", "build", "./guide")


def test_a_replacement_by_an_old_raft_is_left_out():
    shutil.copytree(OLD_MODULE, ".", dirs_exist_ok=True)
    run(".", "go", "mod", "edit", "-replace=github.com/hashicorp/raft=github.com/hashicorp/raft@v1.3.11")

    assert "too old for the SDK" in init()
    assert "v1.3.11" not in Path("simtest/go.mod").read_text()


def test_the_first_test_of_any_other_service_fails_in_a_vendored_module():
    write_app_with_replacement()
    init()
    run("simtest", "go", "mod", "vendor")

    output = run("simtest", "go", "test", code=1)

    assert "your code fails when node a starts: panic: " in output and "start your service" in output


def test_a_stale_vendored_copy_fails_until_an_update():
    write_app_with_replacement()
    init()
    run("simtest", "go", "mod", "vendor")
    write({"internal/deep/deep.go": "package deep\n\nconst Answer = 43\n"})

    assert "run go mod vendor" in answer(code=1)
    init()
    assert "the answer is 43" in answer()


def publish(proxy, name, version, code, requires=""):
    folder, go_mod = proxy / "example.com" / name / "@v", f"module example.com/{name}\n\ngo 1.16\n{requires}"
    write({folder / f"{version}.info": json.dumps({"Version": version}), folder / f"{version}.mod": go_mod})
    with zipfile.ZipFile(folder / f"{version}.zip", "w") as archive:
        archive.writestr(f"example.com/{name}@{version}/go.mod", go_mod)
        archive.writestr(f"example.com/{name}@{version}/code.go", f"package {name}\n\n{code}\n")


def test_the_tests_follow_a_downgrade_of_a_dependency_and_of_its_own_dependency(monkeypatch, tmp_path_factory):
    proxy, tested = tmp_path_factory.mktemp("proxy"), []
    for version in "v1.0.0", "v1.1.0":
        publish(proxy, "base", version, "")
        publish(proxy, "lib", version, 'import _ "example.com/base"', f"require example.com/base {version}\n")
    variables = {"GOPROXY": proxy.as_uri(), "GONOSUMDB": "example.com", "GOMODCACHE": str(proxy / "cache")}
    for name, value in (variables | {"GOFLAGS": "-modcacherw"}).items():
        monkeypatch.setenv(name, value)
    write({"app.go": 'package app\n\nimport _ "example.com/lib"\n'})

    for version in "v1.0.0", "v1.1.0", "v1.0.0":
        write({"go.mod": f"module example.com/app\n\ngo 1.16\n\nrequire example.com/lib {version}\n"})
        init()
        write({"simtest/own_test.go": 'package main\n\nimport _ "example.com/lib"\n'})
        tested += run("simtest", "go", "list", "-m", "-f={{.Version}}", "example.com/lib", "example.com/base").split()

    assert tested == ["v1.0.0", "v1.0.0", "v1.1.0", "v1.1.0", "v1.0.0", "v1.0.0"]


def test_replace_lines_follow_the_module_unless_the_user_has_edited_them():
    write_app_with_replacement()
    init()
    assert "the answer is 42" in answer()
    shutil.copytree("lib", "fork")
    write({"fork/lib.go": "package lib\n\nconst Answer = 43\n"})
    run(".", "go", "mod", "edit", "-replace=example.com/lib=./fork")

    init()
    assert "the answer is 43" in answer()
    run("simtest", "go", "mod", "edit", "-replace=example.com/lib=../lib")
    init()
    assert "the answer is 42" in answer()


def test_the_tests_see_the_modules_of_a_workspace_and_stay_out_of_it():
    write_app()
    write({"go.work": "go 1.18\n\nuse (\n\t.\n\t./lib\n)\n"})
    before = contents()

    init()
    run("simtest", "go", "work", "vendor")
    init()

    assert "the answer is 42" in answer()
    assert {path: path.read_bytes() for path in before} == before
    run(".", "go", "vet", "./...")


@pytest.mark.parametrize("module", ["app", "example.com/app/v3", "gopkg.in/app.v1"])
def test_the_files_of_package_main_are_linked(module):
    write(
        {
            "go.mod": f"module {module}\n",
            "cmd/main.go": "package main\n\nfunc main() {}\n",
            "cmd/old.go": "package main\n",
        }
    )
    init()
    Path("cmd/old.go").unlink()
    write(
        {"cmd/new.go": "package main\n\nconst answer = 42\n", "simtest/a_test.go": "package main\n\nvar _ = answer\n"}
    )

    assert "each iteration of a loop has its own variables" in init()

    assert sorted(path.name for path in Path("simtest").iterdir() if path.is_symlink()) == ["main.go", "new.go"]
    run("simtest", "go", "vet", ".")


def test_an_update_renews_only_what_the_user_has_not_edited(monkeypatch):
    write_app_with_replacement()
    sdk = go_module.library_files("go")
    old = {"raftframe_sdk/gone.txt": "", "raftframe_sdk/state.go": sdk["raftframe_sdk/state.go"] + "// old\n"}
    with monkeypatch.context() as patch:
        patch.setattr(go_module, "library_files", lambda _language: sdk | old)
        init()
    edits = {path: path.read_text() + "\n" for path in (SDK_FILE, WORKFLOW, Path("simtest/service_test.go"))}
    write(edits)
    Path("simtest/raftframe_sdk/serve.go").unlink()

    output = init()

    assert {path: path.read_text() for path in edits} == edits
    assert f"{SDK_FILE} has your edits" in output
    assert all(Path("simtest", name).read_text() == sdk[name] for name in sdk if Path("simtest", name) != SDK_FILE)
    assert not Path("simtest/raftframe_sdk/gone.txt").exists()


def test_a_second_run_changes_nothing_and_restores_no_deleted_test_or_workflow(monkeypatch, tmp_path):
    write_app_with_replacement()
    init()
    WORKFLOW.unlink()
    Path("simtest/service_test.go").unlink()
    before = contents(tmp_path)
    monkeypatch.chdir("simtest/raftframe_sdk")

    assert json.loads(init("--json"))["written"] == []
    assert contents(tmp_path) == before


def test_the_workflow_of_a_module_in_a_subfolder_is_at_the_root(monkeypatch, tmp_path):
    write({".git/HEAD": "", "services/kv/go.mod": "module kv\n", "services/kv/simtest/mine.txt": ""})
    monkeypatch.chdir("services/kv")

    init()

    (file,) = tmp_path.glob(".github/workflows/*")
    job = yaml.safe_load(file.read_text())["jobs"]["test"]
    assert job["defaults"]["run"]["working-directory"] == "services/kv/raftframe_simtest"
    assert {"run": "go test -v ./..."} in job["steps"]
    assert [path.name for path in Path("simtest").iterdir()] == ["mine.txt"]


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({}, "in no Go module"),
        ({"go.mod": "go 1.18\n"}, "no module line"),
        ({"go.mod": "modul a\n"}, "unknown directive"),
        ({"go.mod": "module a\n", "simtest/raftframe.lock": "<<<"}, "is damaged"),
        ({"go.mod": "module a\n", "simtest/raftframe.lock": '{"format": 2}'}, "has format 2.*upgrade raftframe"),
    ],
)
def test_a_refusal_writes_nothing(files, message):
    write(files)

    with pytest.raises(UsageError, match=message):
        init()

    assert len(contents()) == len(files)
