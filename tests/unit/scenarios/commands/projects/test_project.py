"""`raftframe init` and `[tool.raftframe]`."""

import importlib.metadata
import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from unittest import mock

import click
import pytest
import yaml
from click.testing import CliRunner

from checker import UsageError
from scenarios.cli import raftframe
from scenarios.commands import init
from scenarios.commands.check import read_command_line
from scenarios.commands.defaults import with_project_defaults
from scenarios.commands.projects import installation
from scenarios.commands.projects.installation import project_packages
from scenarios.explorer.tree import RunTree
from scenarios.language.help_text import COMMON_VERBS
from scenarios.language.loader import load
from scenarios.language.settings import settings_of
from scenarios.language.vocabulary import Vocabulary
from scenarios.raft.adapter.vocabulary import ADAPTED_RAFT
from scenarios.raft.vocabulary import BUILT_IN_RAFT
from tests.tidy.repository import ROOT

SUBJECTS = ("app", "class", "raft")


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(init, "wheel", lambda: b"")  # packing it takes longer than most of these tests


def invoke(*words):
    result = CliRunner().invoke(raftframe, words, catch_exceptions=False)
    return result.exit_code, result.output


def write_table(text):
    Path("pyproject.toml").write_text(f"[tool.raftframe]\n{text}\n")


@pytest.mark.parametrize("folder", [".", "tests"])
def test_the_configured_app_bank_is_a_name_in_every_folder(folder):
    write_table('app = "bank"')
    Path(folder).mkdir(exist_ok=True)
    Path(folder, "credit.scenario").write_text("scenario: a credit\n\nelect s1\nclient c1 credit 10 to s1 => ok 10\n")

    assert invoke("run", folder)[0] == 0


@pytest.mark.parametrize("subject", SUBJECTS)
def test_the_scenarios_of_a_new_project_pass_and_are_tidy(subject):
    invoke("init", "--for", subject)

    code, output = invoke("run")

    assert code == 0 and "2 passed" in output, output
    assert (invoke("lint")[0], invoke("fmt", "--check")[0]) == (0, 0)
    assert yaml.safe_load(Path(".github/workflows/raftframe.yml").read_text())["jobs"]


@pytest.mark.parametrize("subject", SUBJECTS)
def test_explore_opens_a_new_project_with_its_properties(subject):
    invoke("init", "--for", subject)
    invariants = {one.rpartition(":")[2] for one in settings_of(Path.cwd()).invariants}

    with (
        mock.patch("scenarios.explorer.server.ExplorerServer"),
        mock.patch.object(RunTree, "of", wraps=RunTree.of) as of,
    ):
        code, output = invoke("explore", "--no-browser")

    assert code == 0, output
    assert invariants <= {one.name for one in of.call_args.args[0].session.setup.properties}


@pytest.mark.parametrize("has_pyproject", [False, True])
@pytest.mark.parametrize("subject", SUBJECTS)
def test_pytest_and_a_search_pass_in_a_new_project(subject, has_pyproject):
    if has_pyproject:
        Path("pyproject.toml").write_text("[project]\nname = 'mine'\n")
    invoke("init", "--for", subject)

    done = subprocess.run([Path(sys.executable).with_name("pytest"), "-q", "-rs"], capture_output=True, text=True)

    assert done.returncode == 0, done.stdout
    assert ("requires prevote" in done.stdout) == (subject == "raft" and not has_pyproject)
    runs = "100" if subject in ("raft", "app") else "10"  # the pass of a Raft needs the whole core
    assert invoke("check", "--runs", runs)[0] == 0


def installed_by_the_workflow():
    steps = yaml.safe_load(Path(".github/workflows/raftframe.yml").read_text())["jobs"]["test"]["steps"]
    return next(shlex.split(step["run"])[-1] for step in steps if "pip install" in step.get("run", ""))


@pytest.mark.parametrize("language", ["python", "go", "rust", "java"])
def test_the_workflow_of_a_subfolder_is_at_the_root_of_the_repository(language, tmp_path, monkeypatch):
    Path(".git").mkdir()
    for folder in "sim/one", "sim/two":
        (tmp_path / folder).mkdir(parents=True)
        monkeypatch.chdir(tmp_path / folder)
        invoke("init", "--for", "raft", "--language", language)

    workflows = sorted(path.relative_to(tmp_path) for path in tmp_path.rglob("*.yml"))

    assert workflows == [Path(f".github/workflows/raftframe-sim-{name}.yml") for name in ("one", "two")]
    job = yaml.safe_load((tmp_path / workflows[1]).read_text())["jobs"]["test"]
    install = next(step["run"] for step in job["steps"] if "pip install" in step.get("run", ""))
    assert (tmp_path / job["defaults"]["run"]["working-directory"] / install.split()[-1]).is_file()
    assert job["steps"][-1]["with"]["path"] == "sim/two/reports"


GIT = {"vcs_info": {"vcs": "git", "commit_id": "0a1b"}}


@pytest.mark.parametrize(
    ("origin", "url"),
    [
        ({"url": "https://example.org/r.git", **GIT}, "git+https://example.org/r.git@0a1b"),
        ({"url": "https://example.org/r.whl", "archive_info": {}}, "https://example.org/r.whl"),
        ({"url": "https://ann:secret@example.org/r.git", **GIT}, None),
        ({"url": "https://example.org/r.whl?token=secret", "archive_info": {}}, None),
        ({"url": "ssh://git@example.org/r.git", **GIT}, None),
        ({"url": "file:///r", "dir_info": {}}, None),
        (None, None),
    ],
)
def test_the_workflow_installs_from_a_public_url_or_from_a_copy(origin, url, monkeypatch):
    installed = mock.Mock(version="9", read_text=lambda _name: origin and json.dumps(origin))
    monkeypatch.setattr(importlib.metadata, "distribution", lambda _name: installed)

    invoke("init")

    copies = [f"./{path}" for path in Path(".github").rglob("*.whl")]
    assert (installed_by_the_workflow(), len(copies)) == ((f"raftframe @ {url}", 0) if url else (copies[0], 1))


def test_a_command_that_the_application_refuses_unnoticed_is_not_exercised():
    invoke("init")
    lines = (f"client c1 {rest}\n" for rest in ("restok 1", "restok 1 => refused", "restok 1 as op1", "restock 1"))
    Path("typo.scenario").write_text(f"scenario: a\n\nelect s1\n{''.join(lines)}")

    code, output = invoke("run", "typo.scenario")

    assert code == 3 and "line 4: the application refuses" in " ".join(output.split()) and "warning" not in output


def test_the_usual_gitignore_of_python_hides_no_file_of_the_project():
    written = json.loads(invoke("init", "--json")[1])["written"]

    folders = {folder.name for name in written for folder in Path(name).parents}
    assert not folders & {"build", "dist", "downloads", "eggs", "lib", "parts", "sdist", "target", "var", "wheels"}


def test_pip_installs_the_copy_and_it_runs_the_project(tmp_path_factory, monkeypatch):
    monkeypatch.setattr(init, "wheel", installation.wheel)
    invoke("init")
    site = tmp_path_factory.mktemp("site")

    pip = [sys.executable, "-m", "pip", "install", "--no-index", "--no-deps", "--no-compile", "--target", site]
    subprocess.run([*pip, installed_by_the_workflow()], check=True, capture_output=True)

    def printed(*words):
        return subprocess.check_output(words, env=os.environ | {"PYTHONPATH": str(site)}, text=True)

    assert printed(sys.executable, "-c", "import checker; print(checker.__file__)").startswith(str(site))
    assert "2 passed" in printed(site / "bin" / "raftframe", "run")
    assert printed(site / "bin" / "raftframe", "help", "tutorial").startswith("# Tutorial")
    assert printed(site / "bin" / "raftframe", "help", "ci").startswith("# Check invariants in CI")
    assert "wrote examples/mutex.py" in printed(site / "bin" / "raftframe", "init", "--examples")


def test_init_changes_no_file_and_its_scenarios_pass_beside_an_existing_pyproject():
    Path("pyproject.toml").write_text("# mine\n")

    _, output = invoke("init")

    assert Path("pyproject.toml").read_text() == "# mine\n"
    assert "kept  pyproject.toml" in output and "wrote raftframe.toml" in output
    assert invoke("run", "tests")[0] == 0
    assert json.loads(invoke("init", "--json")[1])["written"] == []


@pytest.mark.parametrize("text", ["[project]\nname = 'mine'", "# tool.raftframe", "[tool.raftframe]\nnetwork = 'fifo'"])
def test_a_raft_beside_an_existing_pyproject_is_the_system_of_every_command(text):
    Path("pyproject.toml").write_text(text)
    invoke("init", "--for", "raft")
    Path("my_raft.py").write_text("raise RuntimeError('broken')\n")

    for words in ("run", "portable/clients"), ("check", "--runs", "1"):
        with pytest.raises(UsageError, match="broken"):
            invoke(*words)
    assert "raftframe run portable" in Path(".github/workflows/raftframe.yml").read_text()
    assert Path("pyproject.toml").read_text() == text


def workflow_commands():
    steps = yaml.safe_load(Path(".github/workflows/raftframe.yml").read_text())["jobs"]["test"]["steps"]
    return [step["run"] for step in steps if "run" in step][1:]  # the first one installs raftframe


@pytest.mark.parametrize(
    ("flags", "setting", "has_suite"),
    [
        ("--for raft", 'system = "adapter.py:raft"', True),
        ("--for raft --system adapter.py:mine", 'system = "adapter.py:mine"', True),
        ("--system adapter.py:mine", 'system = "adapter.py:mine"', False),
        ("--app adapter.py:Shop", 'app = "adapter.py:Shop"', False),
    ],
)
def test_a_project_that_exists_gets_only_the_settings_and_the_workflow(flags, setting, has_suite):
    Path("adapter.py").write_text("")

    invoke("init", *flags.split())

    assert sorted(path.name for path in Path().iterdir()) == [".github", "adapter.py", "raftframe.toml"]
    assert Path("raftframe.toml").read_text() == f"[tool.raftframe]\n{setting}\n"
    assert workflow_commands()[:-1] == ["raftframe run portable --format github"] * has_suite
    assert json.loads(invoke("init", *flags.split(), "--json")[1])["written"] == []


def test_the_workflow_of_a_configured_raft_runs_its_scenarios():
    write_table("system = 'glue:raft'")
    Path("tests").mkdir()
    Path("tests/mine.scenario").write_text("")

    invoke("init", "--for", "raft")

    assert workflow_commands()[0] == "raftframe run tests --format github"
    assert not Path("raftframe.toml").exists() and not Path("my_raft.py").exists()


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--system absent.py:raft", "there is no file absent.py"),
        ("--system other:raft", "the settings of this folder test glue:raft"),
        ("--for raft --app shop:Shop", "leave out --system, --for"),
    ],
)
def test_init_writes_nothing_for_a_subject_that_would_not_be_tested(flags, message):
    write_table("system = 'glue:raft'")

    with pytest.raises(UsageError, match=message):
        invoke("init", *flags.split())

    assert not Path(".github").exists()


@pytest.mark.parametrize(
    ("name", "text", "arguments"),
    [
        ("requirements.txt", "grpcio", "-r requirements.txt"),
        ("setup.py", "", "-e ."),
        ("pyproject.toml", "[build-system]\n[project]\ndependencies = ['a']", "-e ."),
        ("pyproject.toml", "[project]\ndependencies = ['a>=1', 'b # c: d']", "'a>=1' 'b # c: d'"),
    ],
)
def test_the_workflow_installs_the_packages_of_the_project(name, text, arguments):
    Path(name).write_text(text)

    invoke("init")

    assert workflow_commands()[:2] == [f"pip install {arguments}", "pytest --scenario-pages reports"]


def test_the_workflow_installs_the_packages_of_a_project_in_utf_16():
    Path("pyproject.toml").write_text("[project]\ndependencies = ['a']", encoding="utf-16")

    assert project_packages(Path.cwd()) == ["a"]


@pytest.mark.parametrize("line", ["app = 'bank'", "options = ['prevote=on']"])
def test_init_writes_no_raft_beside_settings_for_the_built_in_one(line):
    write_table(line)

    with pytest.raises(UsageError, match=r"and not adapter\.py:raft; run this in a new subfolder"):
        invoke("init", "--for", "raft")
    assert [path.name for path in Path().iterdir()] == ["pyproject.toml"]


def test_init_warns_of_settings_for_another_subject_and_its_scenarios_name_their_own():
    write_table("app = 'bank'")

    _, output = invoke("init", "--for", "class")

    assert "tests bank and not lock.py:workers" in output
    assert invoke("run", "tests")[0] == 0


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_raftframe_toml_without_the_table_is_an_error(encoding):
    Path("raftframe.toml").write_text("[tool.raftframe]\r\nsystem = 'a.py:b'", encoding=encoding)
    Path("deploy").mkdir()
    Path("deploy/raftframe.toml").write_text("port = 1")

    with pytest.raises(UsageError, match="has no valid table"):
        settings_of(Path("deploy"))

    assert settings_of(Path()).system == "a.py:b"


@pytest.mark.parametrize("table", ["raftframe", "tool.raftfram", "tools.raftframe", "tool.raft-frame"])
def test_a_misspelt_table_is_an_error(table):
    Path("pyproject.toml").write_text(f"[tool.pytest]\npaths = []\n[{table}]\nsystem = 'a.py:b'")

    with pytest.raises(UsageError, match=rf"\[{table}\] has no effect"):
        settings_of(Path())


def test_pyproject_overrides_single_keys_of_raftframe_toml():
    Path("raftframe.toml").write_text("[tool.raftframe]\nsystem = 'a.py:b'\nnetwork = 'tcp'")
    write_table("network = 'fifo'")

    settings = settings_of(Path.cwd())

    assert (settings.system, settings.network) == ("a.py:b", "fifo")
    write_table("app = 'bank'")
    with pytest.raises(UsageError, match=r"raftframe\.toml and .*app does not go together with system"):
        settings_of(Path.cwd())


@pytest.mark.parametrize("sync", ["os.fsync(file.fileno())", "os.fsync(folder)"])
def test_a_new_project_catches_a_missing_fsync(sync):
    invoke("init", "--for", "raft")
    Path("my_raft.py").write_text(Path("my_raft.py").read_text().replace(sync, "pass"))

    result = CliRunner().invoke(raftframe, ["run", "portable/persistence/vote_survives"])

    assert result.exit_code == 1 and "FAIL" in result.output, (result.output, result.exception)


def test_the_properties_of_the_table_are_checked_by_run_and_check():
    invoke("init")
    Path("inventory.py").write_text(Path("inventory.py").read_text().replace(".free >= 0", ".free >= 2"))

    results = invoke("run"), invoke("check", "--bound", "timeouts=1", "--bound", "commands=1")

    assert [(code, "never_oversold" in output) for code, output in results] == [(1, True), (1, True)]


@pytest.mark.parametrize(
    ("own", "app", "invariants", "options"),
    [
        ("", "../shop.py:Shop", ("../shop.py:sane",), {"prevote": "on"}),
        (
            "invariant: m:mine\noptions: prevote=off",
            "../shop.py:Shop",
            ("../shop.py:sane", "m:mine"),
            {"prevote": "off"},
        ),
        ("app: shop:Shop\ninvariant: shop:sane", "shop:Shop", ("shop:sane",), {"prevote": "on"}),
        ("known-bug: sane; not mended", "../shop.py:Shop", ("../shop.py:sane",), {"prevote": "on"}),
        ("app: bank", "bank", (), {}),
        ("system: lock.py:workers", None, (), {}),
        ("format: 3\ngenerated: raftframe check", None, (), {}),
    ],
)
def test_the_table_adds_to_scenarios_about_its_application(own, app, invariants, options):
    write_table('app = "shop.py:Shop"\ninvariants = ["shop.py:sane"]\noptions = ["prevote=on"]')

    loaded = load("tests/a.scenario", text=f"scenario: a\n{own}\n\nsettle\n")

    assert not loaded.errors
    assert (loaded.header.app, loaded.header.invariants, dict(loaded.header.options)) == (app, invariants, options)


@pytest.mark.parametrize(
    ("typed", "added"),
    [
        ("run -v", ["tests"]),
        ("run -m quick", ["tests"]),
        ("run a.scenario", []),
        ("run portable", []),
    ],
)
def test_the_table_fills_in_the_paths_that_the_command_line_leaves_out(typed, added):
    write_table('system = "a.py:b"\ninvariants = ["a.py:c"]\nnetwork = "fifo"\npaths = ["tests"]')
    name, *words = typed.split()
    context = click.Context(raftframe)

    whole = with_project_defaults(context, raftframe.get_command(context, name), words)

    assert [word for word in whole if word not in words] == added


@pytest.mark.parametrize(
    ("typed", "whole"),
    [
        ("", "--system a.py:b --network fifo --invariant a.py:c"),
        ("--system a.py:b --network tcp", "--system a.py:b --network tcp --invariant a.py:c"),
        ("--invariant a:c", "--system a.py:b --network fifo --invariant a:c"),
        ("--invariant other.py:c", "--system a.py:b --network fifo --invariant a.py:c --invariant other.py:c"),
        ("--system other.py:b", "--system other.py:b"),
        ("--app shop.py:Shop", "--app shop.py:Shop"),
        ("--mutant votes_for_everybody", "--mutant votes_for_everybody"),
    ],
)
def test_the_table_fills_in_what_check_leaves_out(typed, whole):
    write_table('system = "a.py:b"\ninvariants = ["a.py:c"]\nnetwork = "fifo"')

    assert read_command_line(f"raftframe check {typed}").in_project().command_line() == f"raftframe check {whole}"


@pytest.mark.parametrize(
    ("table", "message"),
    [
        ('invariant = ["a.py:b"]', "did you mean 'invariants'"),
        ('invariants = "a.py:b"', "write it as in invariants = "),
        ("paths = [1]", "write it as in paths = "),
        ('options = ["prevote"]', "write it as in options = "),
        ('network = "fifi"', "did you mean 'fifo'"),
        ('system = "a.py:b"\napp = "a.py:C"', "does not go together with system"),
        ("app = ", "is not valid TOML"),
    ],
)
def test_a_mistake_in_the_table_is_named(table, message):
    write_table(table)

    with pytest.raises(UsageError, match=f"pyproject.toml.*{message}"):
        settings_of(Path.cwd())


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_table_is_read_as_editors_save_it(encoding):
    Path("pyproject.toml").write_bytes('[tool.raftframe]\r\npaths = ["tésts"]\r\n'.encode(encoding))

    assert settings_of(Path.cwd()).paths == ("tésts",)


def test_the_hooks_of_pre_commit_are_commands_that_take_files():
    Path("a.scenario").write_text("scenario:   a\n\nelect   s1\n")

    hooks = yaml.safe_load((ROOT / ".pre-commit-hooks.yaml").read_text())

    assert [invoke(*hook["entry"].split()[1:], "a.scenario")[0] for hook in hooks] == [0, 0]
    assert Path("a.scenario").read_text() == "scenario: a\n\nelect s1\n"


@pytest.mark.parametrize("content", [b"Feature: x\n  Scenario:   y\n", b"\x00\xff\x01", "<a>é</a>".encode("latin-1")])
def test_the_hooks_of_pre_commit_skip_only_files_of_other_tools(content):
    Path("other.scenario").write_bytes(content)
    Path("ours.scenario").write_bytes("scenario: é\n".encode("latin-1"))

    hooks = [hook["entry"].split()[1:] for hook in yaml.safe_load((ROOT / ".pre-commit-hooks.yaml").read_text())]

    assert [invoke(*hook, "other.scenario")[0] for hook in hooks] == [0, 0]
    assert [invoke(*hook, "other.scenario", "ours.scenario")[0] for hook in hooks] == [2, 2]
    assert [invoke(hook[0], "other.scenario")[0] for hook in hooks] == [2, 2]
    assert Path("other.scenario").read_bytes() == content


def test_bash_completes_commands_and_flags():
    program = Path(sys.executable).with_name("raftframe")
    script = f"""eval "$({program} completion bash)"
        COMP_WORDS=(raftframe check --mut); COMP_CWORD=2; _raftframe_completion {program}; echo "${{COMPREPLY[@]}}" """

    assert subprocess.run(["bash", "-c", script], capture_output=True, text=True).stdout.split() == ["--mutant"]


def test_help_explains_each_verb_of_each_dialect():
    verbs = {verb for words in (Vocabulary(), BUILT_IN_RAFT, ADAPTED_RAFT) for verb in words.statement_verbs}

    assert [verb for verb in verbs if not invoke("help", verb)[1].startswith(verb)] == []
    assert "elect [n] [by servers]" in invoke("help", "elect")[1]
    assert "s1 has committed op1" in invoke("help", "conditions")[1]


def test_help_explains_the_events_of_an_adapter_and_the_commands():
    assert invoke("help", "timer") == invoke("help", "event")
    assert invoke("help", "check") == invoke("check", "--help")


@pytest.mark.parametrize(("word", "hint"), [("kill", "did you mean 'crash'"), ("xyz", "lists the verbs and the pages")])
def test_help_names_a_way_out_of_an_unknown_word(word, hint):
    with pytest.raises(UsageError, match=hint):
        invoke("help", word)


def test_help_lists_the_common_verbs_first_and_then_all_others():
    text = invoke("help", "verbs")[1]

    listed = re.findall(r"(?m)^  (\w+)", text)
    assert listed[:15] == [*COMMON_VERBS]
    assert sorted(listed) == sorted(verb["verb"] for verb in json.loads(invoke("help", "--json")[1])["verbs"])
    assert text == invoke("help")[1]


def test_help_points_only_to_pages_that_it_can_print():
    context = click.Context(raftframe)
    texts = " ".join(invoke(name, "--help")[1] for name in raftframe.list_commands(context))
    words = set(re.findall(r"\(raftframe help (\w+)\)", " ".join(texts.split())))

    assert "docs/" not in texts and "examples/" not in texts and {"ci", "recordings"} <= words
    assert [word for word in words if invoke("help", word)[0] != 0] == []
    assert invoke("help", "tutorial")[1].startswith("# Tutorial")


FORGETFUL = """
from pathlib import Path
from checker import ObjectSystem

class Counter:
    def __init__(self): self.count, self.lost = 0, Path("count").exists()
    def add(self): self.count += Path("count").write_text("1")

counters = ObjectSystem(["ann"], lambda _name, node: Counter(), events={"add": Counter.add})

def nothing_is_lost(nodes):
    assert not nodes["ann"].lost
"""


@pytest.mark.parametrize(
    ("without", "code"), [('["drops"]', 1), ('["restarts", "power_failures", "crash_points", "disk_faults"]', 0)]
)
@pytest.mark.parametrize("way", ["check --runs 10", "check a.scenario --runs 10", "run b.scenario"])
def test_searches_leave_out_the_faults_that_the_table_rules_out(without, code, way, monkeypatch):
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    write_table(f'system = "forgetful.py:counters"\ninvariants = ["forgetful.py:nothing_is_lost"]\nwithout = {without}')
    Path("forgetful.py").write_text(FORGETFUL)
    Path("a.scenario").write_text("scenario: a\n\nadd ann\n")
    Path("b.scenario").write_text("scenario: a\n\nadd ann\nexplore\n  limit runs 10\n")

    found, output = invoke(*way.split())

    assert found == code, output
    assert invoke("check", "--bound", "add=1", "--bound", "restarts=1")[0] == 1


@pytest.mark.parametrize("way", ["check a.scenario --runs 2", "run b.scenario"])
def test_a_search_from_a_scenario_of_the_built_in_raft_leaves_out_the_faults_of_the_table(way, monkeypatch):
    spent = []
    monkeypatch.setattr("checker.explore.without_bounds", lambda *given, **_: spent.append(given[2]) or given[2])
    write_table('without = ["drops"]')
    Path("a.scenario").write_text("scenario: a\n\nelect s1\n")
    Path("b.scenario").write_text("scenario: a\n\nelect s1\nexplore\n  limit runs 2\n")

    invoke(*way.split())

    assert [bounds.budgets.get("drops") for bounds in spent] == [0]


@pytest.mark.parametrize(("app", "code"), [("", 0), ('app = "bank"', 1)])
@pytest.mark.parametrize("way", ["check --runs 10 --invariant forgetful.py:nothing_is_lost", "run b.scenario"])
def test_a_table_that_names_no_system_leaves_its_faults_out_of_any(app, code, way, monkeypatch):
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    write_table(f'{app}\nwithout = ["restarts", "power_failures", "crash_points", "disk_faults"]')
    Path("forgetful.py").write_text(FORGETFUL)
    Path("b.scenario").write_text(
        "scenario: a\ninvariant: forgetful.py:nothing_is_lost\n\nadd ann\nexplore\n  limit runs 10\n"
    )

    found, output = invoke(*way.split(), "--system", "forgetful.py:counters")

    assert found == code, output


def test_a_misspelt_fault_of_the_table_is_an_error():
    write_table('without = ["crashs"]')

    with pytest.raises(UsageError, match="did you mean 'crashes'"):
        invoke("check")


def test_init_writes_the_examples_and_keeps_an_edited_one():
    Path("examples").mkdir()
    Path("examples/mutex.py").write_text("# mine\n")

    code, output = invoke("init", "--examples")

    assert (code, [*Path().iterdir()]) == (0, [Path("examples")])
    assert Path("examples/primary_backup.py").read_bytes() == (ROOT / "examples/primary_backup.py").read_bytes()
    assert Path("examples/mutex.py").read_text() == "# mine\n" and "kept  examples/mutex.py, which exists" in output


@pytest.mark.parametrize("flag", ["--for=app", "--language=go", "--system=a.py:b", "--app=a.py:b"])
def test_init_refuses_examples_with_a_project(flag):
    with pytest.raises(UsageError, match="--examples writes no project"):
        invoke("init", "--examples", flag)
