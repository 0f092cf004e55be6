"""`raftframe init`: writes a small project from the files in `scenarios/templates`."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click

from checker.errors import UsageError
from scenarios.commands.common import json_option, print_json
from scenarios.commands.installation import source_url, wheel, wheel_name

TEMPLATES: Final = Path(__file__).resolve().parents[1] / "templates"
_SUFFIX: Final = ".template"  # so that no tool takes a template for code or for a scenario
_WORKFLOW: Final = ".github/workflows/raftframe.yml"
_REPEATED_SETTING: Final = re.compile(r"(?m)^    (app|system|properties) = .*\n")  # a test needs it without the table
_COPIES: Final = ".github/wheels"


@click.command("init")
@click.option(
    "--for",
    "subject",
    type=click.Choice(["app", "class", "raft"]),
    default="app",
    help="What you test: an application on the built-in Raft (default), a class, or a Raft of your own.",
)
@json_option
def command(subject: str, as_json: bool) -> None:
    """Write a small project into the current folder: code, scenarios, a test and a CI workflow.

    A file that exists is never changed.
    """
    files = dict(_files(subject))
    written = [name for name, text in files.items() if _write(Path(name), text.encode())]
    kept, copy = [name for name in files if name not in written], f"{_COPIES}/{wheel_name()}"
    if _WORKFLOW in written and source_url() is None and _write(Path(copy), wheel()):
        written.append(copy)
    if as_json:
        print_json({"format": 1, "written": written, "kept": kept})
        return
    for name in files:
        click.echo(f"wrote {name}" if name in written else f"kept  {name}, which exists")
    if copy in written:
        click.echo(
            f"wrote {copy}\n\nCommit this copy of raftframe too. The workflow installs it, for lack of a public URL."
        )
    if "pyproject.toml" in kept and b"tool.raftframe" not in Path("pyproject.toml").read_bytes():
        table = files["pyproject.toml"].strip() if subject == "raft" else files["pyproject.toml"].partition("\n\n")[0]
        click.echo(f"\nAdd this to pyproject.toml, so that `raftframe run` and `check` need no arguments:\n\n{table}")
    suite = "raftframe run portable, " if subject == "raft" else ""
    click.echo(f"\nNext: pytest, raftframe run, {suite}raftframe check")


def _files(subject: str) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each file of the project."""
    folder = TEMPLATES / subject
    texts = {
        path.relative_to(folder).as_posix().removesuffix(_SUFFIX): path.read_text(encoding="utf-8")
        for path in sorted(folder.rglob(f"*{_SUFFIX}"))
    }
    table = tomllib.loads(texts["pyproject.toml"])["tool"]["raftframe"]
    has_table = not Path("pyproject.toml").exists()
    for name, text in texts.items():
        if has_table:
            yield name, _REPEATED_SETTING.sub("", text) if name.startswith("tests/test_") else text
        else:
            yield name, _with_headers(text, table) if name.endswith(".scenario") else text
    workflow = (TEMPLATES / f"workflow.yml{_SUFFIX}").read_text(encoding="utf-8")
    url, copy = source_url(), f"{_COPIES}/{wheel_name()}"
    yield _WORKFLOW, workflow.replace("SOURCE_OF_RAFTFRAME", f'"raftframe @ {url}"' if url else f"./{copy}")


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
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        if path.exists() or path.is_symlink():
            return False
        with path.open("xb") as file:
            file.write(content)
    except OSError as error:
        raise UsageError(f"{path} cannot be written: {error.strerror}; run this in another folder") from error
    return True
