"""`raftframe init`: writes a small project from the files in `scenarios/templates`."""

from __future__ import annotations

import json
import os
import re
import shlex
import textwrap
import tomllib
from collections.abc import Iterator
from contextlib import chdir
from pathlib import Path
from typing import Any, Final

import click
from attrs import frozen
from click.core import ParameterSource

from checker.errors import UsageError
from checker.model.support.project import FILES, read_table
from checker.pipes.build import missing_tool
from checker.traces.files import write_new_file
from scenarios.commands.common import json_option, print_json, print_warning
from scenarios.commands.projects import cargo, go_module
from scenarios.commands.projects.installation import example_files, project_packages, source_url, wheel, wheel_name
from scenarios.commands.projects.scaffold import (
    COPIES,
    DIGESTS,
    LIBRARY,
    SUFFIX,
    TEMPLATES,
    differing_files,
    is_in_library,
    library_files,
    move_library_aside,
    nested_folder,
    place_workflow,
    recorded_digests,
    repository_root,
    templates,
    with_digests,
)

_SETTINGS: Final = "raftframe.toml"
_DJANGO_STEPS: Final = (
    "sudo apt-get update && sudo apt-get install -y postgresql libfaketime",
    "pip install -r requirements.txt",
)
_EXAMPLES: Final = ("my_raft.py", "lock.py")  # a project with one of these was written by this command
_COPY: Final = re.compile(rf"{re.escape(COPIES)}/raftframe-[\w.-]+\.whl")
_REPEATED_SETTING: Final = re.compile(r"(?m)^    (app|system|properties) = .*\n")  # a test needs it without the table


@frozen
class _Language:
    """A language with a library in `sdk`, and a project in `scenarios/templates/raft_NAME`."""

    manifest: str
    tools: tuple[str, ...]
    workflow_steps: str
    test_command: str


_LANGUAGES: Final = {
    "go": _Language(
        "go.mod",
        ("go",),
        '- uses: actions/setup-go@v6\n  with:\n    go-version: "1.27"\n    cache: false\n',
        "go test",
    ),
    "rust": _Language(
        "Cargo.toml",
        ("cargo",),
        "- run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100\n",
        "cargo test",
    ),
    "java": _Language(
        "pom.xml",
        ("javac", "mvn"),
        '- uses: actions/setup-java@v5\n  with:\n    distribution: temurin\n    java-version: "25"\n    cache: maven\n'
        "- name: Install Maven 3.10\n  run: |\n"
        "    mvn -q dependency:unpack -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin "
        '-DoutputDirectory="$RUNNER_TEMP"\n'
        '    echo "$RUNNER_TEMP/apache-maven-3.10.3/bin" >> "$GITHUB_PATH"\n',
        "mvn test",
    ),
}


@click.command("init")
@click.option(
    "--for",
    "subject",
    type=click.Choice(["app", "class", "django", "raft"]),
    default="app",
    help="What you test: an application on the built-in Raft (default), a class, Django on PostgreSQL, or your Raft.",
)
@click.option(
    "--language",
    type=click.Choice(["python", *_LANGUAGES]),
    default="python",
    help="The language of your Raft (default python). Without --for, go adds tests to your Go module.",
)
@click.option("--system", metavar="FILE.py:NAME", help="Your system or adapter. No example is written.")
@click.option("--app", metavar="FILE.py:NAME", help="Your application. No example is written.")
@click.option("--examples", is_flag=True, help="Write only the folder examples, whose files the guides run.")
@json_option
def command(subject: str, language: str, system: str | None, app: str | None, examples: bool, as_json: bool) -> None:
    """Write a small project into the current folder: code, scenarios, a test and a CI workflow.

    Your files are never changed. Beside an existing pyproject.toml, the settings go into raftframe.toml. After an
    upgrade of raftframe, run the command again to update the SDK for Go, Rust or Java.

    For a project that exists, add --system or --app: only the settings and the workflow are written. `--for raft` does
    that by itself if it finds your adapter. The workflow installs the packages of requirements.txt or pyproject.toml.

    In a Go module, `raftframe init --language go` adds the nested module simtest, with the SDK and a first test, and a
    workflow. It keeps your edits, and never changes your go.mod. In a Cargo project, `--language rust` adds the crate
    simtest.
    """
    start = folder = Path.cwd()
    has_subject = click.get_current_context().get_parameter_source("subject") is not ParameterSource.DEFAULT
    if examples and (has_subject or system or app or language != "python"):
        raise UsageError("--examples writes no project; leave out --for, --language, --system and --app")
    if not has_subject:
        if language == "go" and not (system or app):
            _print_changes(go_module.set_up(start), as_json=as_json)
            return
        subject = "raft" if language in _LANGUAGES else subject
    own = _own_settings(subject, language, system, app)
    if language in _LANGUAGES and not own:
        folder = _folder_of_program(subject, language)
    try:
        if examples:
            files, written, removed = _write_examples()
        elif own:
            files, written, removed = _write_setup(own, subject, language)
        else:
            files, written, removed = _write_project(subject, language, folder, start)
    except OSError as error:
        raise UsageError(f"{error.filename} cannot be written: {error.strerror}; run this in another folder") from error
    if language in _LANGUAGES and (way_out := missing_tool(*_LANGUAGES[language].tools)) is not None:
        print_warning(f"the project cannot be built yet: {way_out}")
    if language == "rust" and cargo.is_member(repository_root(start) / ".github"):
        print_warning('Cargo takes .github for a crate; add exclude = [".github"] to your [workspace]')
    prefix, kept = f"{folder.name}/" * (folder != start), [name for name in files if name not in written]
    if as_json:
        paths = [[os.path.normpath(prefix + name) for name in names] for names in (written, kept)]
        print_json({"format": 1, "written": paths[0], "kept": paths[1]})
        return
    _print_files(language, prefix, files, written, removed)
    if not examples:
        _print_advice(subject, language, prefix, written, kept, has_example=not own)


def _print_files(language: str, prefix: str, files: list[str], written: list[str], removed: list[str]) -> None:
    kept = [name for name in files if name not in written]
    for name in dict.fromkeys(name for name in (*files, *written, *removed) if not is_in_library(name)):
        verb = "wrote" if name in written else "kept " if name in kept else "removed"
        click.echo(f"{verb} {os.path.normpath(prefix + name)}{', which exists' * (name in kept)}")
    if any(map(is_in_library, written)):
        click.echo(f"wrote {prefix}{LIBRARY}/, raftframe's library for {language.title()}")


def _print_advice(
    subject: str, language: str, prefix: str, written: list[str], kept: list[str], *, has_example: bool
) -> None:
    """Print the next steps for a project whose paths begin with *prefix*."""
    if any(name.endswith(".whl") for name in written):
        click.echo("\nCommit this copy of raftframe too. The workflow installs it, for lack of a public URL.")
    if (ignored := Path(prefix, ".gitignore")).is_file() and b"reports" not in ignored.read_bytes():
        click.echo("\nAdd reports/ to .gitignore: raftframe writes its traces there.")
    if subject == "raft" and "pyproject.toml" in kept and _SETTINGS in written:
        click.echo('\nTo run the conformance suite with `pytest` too, add "portable" to its `testpaths`.')
    suite = "raftframe run portable, " if subject == "raft" else ""
    tests = _LANGUAGES[language].test_command if language in _LANGUAGES else "pytest"
    example = f"{tests}, raftframe run, " * has_example
    click.echo(f"\nNext: {prefix and f'cd {prefix}, '}{example}{suite}raftframe check")
    if has_example and language == "python" and Path("go.mod").is_file():
        click.echo("This project is in Python. To test the Go module here, run: raftframe init --language go")


def _own_settings(subject: str, language: str, system: str | None, app: str | None) -> dict[str, str]:
    """Return the setting that names the user's own subject, or none if an example is wanted. Raise UsageError."""
    if app and (system or subject != "app"):
        raise UsageError("--app is an application on the built-in Raft; leave out --system, --for and --language")
    if subject == "raft" and language == "python" and not (system or any(map(os.path.exists, _EXAMPLES))):
        system = _existing_table().get("system") or (_table_of("raft")["system"] if Path("adapter.py").exists() else "")
    own = {key: name for key, name in {"system": system, "app": app}.items() if name}
    for key, name in own.items():
        if (file := name.partition(":")[0]).endswith(".py") and not Path(file).is_file():
            raise UsageError(f"the {key} is {name}, but there is no file {file}; `raftframe help adapter` may help")
        if other := _other_subject(own):
            raise UsageError(f'the settings of this folder test {other}; write {key} = "{name}" in [tool.raftframe]')
    return own


def _write_setup(own: dict[str, str], subject: str, language: str) -> tuple[list[str], list[str], list[str]]:
    """Write only the settings and the workflow. Return the same lists as `_write_project`."""
    existing, files = _existing_table(), {}
    for key in own.keys() - existing.keys():
        files[_SETTINGS] = f"[tool.raftframe]\n{key} = {json.dumps(own[key], ensure_ascii=False)}\n"
    tests = ["raftframe run portable --format github"] * (subject == "raft")
    if "paths" in existing or any(Path("tests").rglob("*.scenario")):
        tests.insert(0, f"raftframe run{' tests' * ('paths' not in existing)} --format github")
    files.update([_workflow(language, tests, Path.cwd())])
    return [*files], _write_files(files), []


def _write_examples() -> tuple[list[str], list[str], list[str]]:
    """Write the examples of the manual. Return the same lists as `_write_project`."""
    files = {f"examples/{path.name}": path.read_text(encoding="utf-8") for path in example_files()}
    return [*files], _write_files(files), []


def _write_files(files: dict[str, str]) -> list[str]:
    """Write those of *files* that do not exist, and the wheel that a new workflow installs. Return their names."""
    written = [name for name, text in files.items() if _write(Path(name), text.encode(errors="surrogateescape"))]
    copy = f"{COPIES}/{wheel_name()}"
    is_needed = any(name.endswith(".yml") and copy in files[name] for name in written)
    return [*written, copy] if is_needed and _write(Path(copy), wheel()) else written


def _write_project(subject: str, language: str, folder: Path, start: Path) -> tuple[list[str], list[str], list[str]]:
    """Write the missing and the outdated files. Return all files, the written and the removed ones, from *folder*."""
    folder.mkdir(exist_ok=True)
    with chdir(folder):
        _check_existing_settings(subject)
        files = dict(_files(subject, language, start))
        outdated = _outdated_library(folder, files, start) if language in _LANGUAGES else []
        if outdated is None:
            files = {name: text for name, text in files.items() if not is_in_library(name) or Path(name).exists()}
            outdated = []
        workflow, copy = next(name for name in files if name.endswith(".yml")), f"{COPIES}/{wheel_name()}"
        if outdated and Path(workflow).is_file():  # CI must run the raftframe that the new SDK belongs to
            text = Path(workflow).read_text(encoding="utf-8", errors="surrogateescape")
            if (old := _COPY.search(text)) is None:
                print_warning(f"the SDK is updated; let {workflow} install this raftframe too")
            elif old[0] != copy:
                files[workflow] = text.replace(old[0], copy)
                outdated += [workflow, old[0]]
        for name in outdated:
            Path(name).unlink(missing_ok=True)
        return [*files], _write_files(files), outdated


def _outdated_library(folder: Path, wanted: dict[str, str], start: Path) -> list[str] | None:
    """Return the files of the SDK in *folder* that an update replaces, or None if the user has edited one.

    The files of two releases do not compile together, so the SDK changes as a whole or not at all.
    """
    differing, recorded = differing_files(folder, wanted), recorded_digests(folder)
    unknown = [name for name, digest in differing.items() if name != DIGESTS and digest != (recorded or {}).get(name)]
    library = os.path.relpath(folder / LIBRARY, start)
    if unknown and recorded is not None:
        print_warning(
            f"{library} is not updated, because {os.path.relpath(folder / unknown[0], start)} is not as raftframe "
            f"wrote it; to get this release's SDK, move {library} away, and run this again in {folder}"
        )
        return None
    if unknown:
        print_warning(
            f"{library} is moved to {os.path.relpath(move_library_aside(folder), start)}, because it has no digests "
            "that show whether you have edited it; copy your edits to the new SDK, if any, and delete the old one"
        )
    return [*differing]


def _print_changes(changes: go_module.SetupReport, *, as_json: bool) -> None:
    for warning in changes.warnings:
        print_warning(warning)
    if as_json:
        print_json({"format": 1, "written": changes.written, "kept": changes.kept})
        return
    folder = os.path.relpath(changes.folder)
    library = os.path.relpath(changes.folder / LIBRARY)
    for verb, names in ("wrote", changes.written), ("removed", changes.removed):
        for name in dict.fromkeys(f"{library}/" if name.startswith(f"{library}/") else name for name in names):
            click.echo(f"{verb} {name}")
    if changes.first_test is None:
        click.echo(f"the test module in {folder} is up to date")
    else:
        click.echo(f"\nNext: fill in the TODOs of {changes.first_test}, and run: go test -C {folder}")
        click.echo("Commit all new files. The guide is `raftframe help go`.")


def _folder_of_program(subject: str, language: str) -> Path:
    """Return the folder for a program. Raise UsageError if there is no such project, or if it would break another."""
    or_module = "; to add tests to your Go module, leave --for out" * (language == "go")
    if subject != "raft":
        raise UsageError(f"only a project for a Raft can be in {language.title()}; add --for raft{or_module}")
    manifest = Path(_LANGUAGES[language].manifest)
    if not manifest.is_file() or LIBRARY.encode() in manifest.read_bytes():
        return Path.cwd()
    if language == "rust":
        cargo.read_manifest(Path.cwd())  # an error must come before the new folder exists
        return nested_folder(Path.cwd(), f"{LIBRARY}/{manifest}")
    raise UsageError(
        f"this folder has a {manifest} of its own, and the new program needs another one; "
        f"run this in a new subfolder, and let that program depend on your Raft{or_module}"
    )


def _files(subject: str, language: str, start: Path) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each file of the project in the current folder. The command ran in *start*."""
    texts = templates(subject)
    if language in _LANGUAGES:
        del texts["my_raft.py"]
        # The template's tests need the template's program and dependencies, which an existing one may lack.
        is_new = not Path(_LANGUAGES[language].manifest).exists()
        program = templates(f"raft_{language}")
        texts |= {name: text for name, text in program.items() if is_new or "test" not in name or Path(name).exists()}
        if language == "rust":
            texts[cargo.MANIFEST] = cargo.fit_manifest(texts[cargo.MANIFEST], Path.cwd(), start)
        texts |= with_digests(library_files(language))
    texts[".gitignore"] = texts.get(".gitignore", "") + "reports/\n"
    table, existing, has_pyproject = _table_of(subject), _existing_table(), os.path.lexists("pyproject.toml")
    is_named = _other_subject(table) is None
    if is_named and has_pyproject and not existing.keys() & {"app", "system"}:
        texts[_SETTINGS] = texts["pyproject.toml"].partition("\n\n")[0] + "\n"
    if existing and not has_pyproject:
        del texts["pyproject.toml"]  # it would override raftframe.toml
    has_table = is_named and not existing
    for name, text in texts.items():
        if has_table:
            yield name, _REPEATED_SETTING.sub("", text) if name.startswith("tests/test_") else text
        else:
            yield name, _with_headers(text, table) if name.endswith(".scenario") else text
    tests = [*_DJANGO_STEPS * (subject == "django"), "pytest --scenario-pages reports"]
    if subject == "raft" and (has_pyproject or existing):  # `testpaths` lacks the suite
        tests.append("raftframe run portable --format github")
    yield _workflow(language, tests, start)


def _workflow(language: str, tests: list[str], start: Path) -> tuple[str, str]:
    """Return the name and the text of the workflow of the current folder, which runs the commands *tests*."""
    workflow, root = (TEMPLATES / f"workflow.yml{SUFFIX}").read_text(encoding="utf-8"), repository_root(start)
    toolchain = _LANGUAGES[language].workflow_steps if language in _LANGUAGES else ""
    workflow = workflow.replace("      STEPS_OF_THE_TOOLCHAIN\n", textwrap.indent(toolchain, " " * 6))
    packages = project_packages(Path.cwd()) or project_packages(root)
    commands = [shlex.join(["pip", "install", *packages])] * bool(packages) + tests
    steps = (json.dumps(line) if re.search(r":\s|\s#", line) else line for line in commands)  # YAML would split these
    workflow = workflow.replace("      STEPS_OF_THE_PROJECT\n", "".join(f"      - run: {step}\n" for step in steps))
    url, copy = source_url(), f"{COPIES}/{wheel_name()}"
    workflow = workflow.replace("SOURCE_OF_RAFTFRAME", f'"raftframe @ {url}"' if url else f"./{copy}")
    return place_workflow(workflow, Path.cwd(), root)


def _existing_table() -> dict[str, Any]:
    """Return the settings that the files of the current folder have already."""
    from scenarios.language.settings import settings_of  # slow to import, and help is not

    if any(map(os.path.isfile, FILES)):
        settings_of(Path.cwd())  # This refuses wrong keys.
    tables = (read_table(Path(name)) or {} for name in FILES if Path(name).is_file())
    return {key: value for table in tables for key, value in table.items()}


def _other_subject(table: dict[str, Any]) -> str | None:
    """Return the system or application that the existing settings would test in place of the one in *table*."""
    existing, wanted = _existing_table(), table.get("system") or table["app"]
    if named := existing.get("system") or existing.get("app"):
        return None if named == wanted else str(named)
    has_no_room = os.path.lexists(_SETTINGS) and (existing or os.path.lexists("pyproject.toml"))
    excludes_system = "system" in table and existing.keys() & {"options", "commands"}
    return "the built-in Raft" if has_no_room or excludes_system else None


def _check_existing_settings(subject: str) -> None:
    """Warn if they are about another subject. Raise UsageError if the built-in Raft would run for the user's Raft."""
    table = _table_of(subject)
    other, key = _other_subject(table), "system" if "system" in table else "app"
    if other is None:
        return
    problem = f"with the settings of this folder, `raftframe check` tests {other} and not {table[key]}"
    if subject == "raft" and "system" not in _existing_table():
        raise UsageError(
            f'{problem}; run this in a new subfolder, or write system = "{table[key]}" in [tool.raftframe], '
            "without app, options and commands"
        )
    print_warning(f"{problem}; add --{key} {table[key]}, or change [tool.raftframe]")


def _table_of(subject: str) -> dict[str, Any]:
    """Return the settings of a new project."""
    return dict(tomllib.loads(templates(subject)["pyproject.toml"])["tool"]["raftframe"])


def _with_headers(text: str, table: dict[str, str | list[str]]) -> str:
    """Return a scenario below `tests` that needs no `[tool.raftframe]`."""
    values = {
        "invariant" if key == "invariants" else key: table[key]
        for key in table.keys() - {"paths", "commands", "without"}
    }
    lines = [f"{key}: {one if isinstance(one, str) else ', '.join(one)}\n" for key, one in sorted(values.items())]
    title, _, rest = text.partition("\n")
    return f"{title}\n{re.sub(r'[a-z_]+[.]py:', lambda file: f'../{file[0]}', ''.join(lines))}{rest}"


def _write(path: Path, content: bytes) -> bool:
    """Write a new file. Return False if something has its name."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.exists() or path.is_symlink():
        return False
    write_new_file(path, content)
    return True
