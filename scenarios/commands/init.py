"""`raftframe init`: writes a small project from the files in `scenarios/templates`."""

from __future__ import annotations

import importlib.metadata
import json
import re
import tomllib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import click

from checker.errors import UsageError
from scenarios.commands.common import json_option, print_json

TEMPLATES: Final = Path(__file__).resolve().parents[1] / "templates"
_SUFFIX: Final = ".template"  # so that no tool takes a template for code or for a scenario
_WORKFLOW: Final = ".github/workflows/raftframe.yml"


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
    written = [name for name, text in files.items() if _write(Path(name), text)]
    kept = [name for name in files if name not in written]
    if as_json:
        print_json({"format": 1, "written": written, "kept": kept})
        return
    for name in files:
        click.echo(f"wrote {name}" if name in written else f"kept  {name}, which exists")
    if "pyproject.toml" in kept and b"tool.raftframe" not in Path("pyproject.toml").read_bytes():
        table = files["pyproject.toml"].partition("\n\n")[0]
        click.echo(f"\nAdd this to pyproject.toml, so that `raftframe run` and `check` need no arguments:\n\n{table}")
    click.echo("\nNext: pytest, raftframe run, raftframe check")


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
        yield name, text if has_table or not name.endswith(".scenario") else _with_headers(text, table)
    workflow = (TEMPLATES / f"workflow.yml{_SUFFIX}").read_text(encoding="utf-8")
    yield _WORKFLOW, workflow.replace("SOURCE_OF_RAFTFRAME", _source())


def _with_headers(text: str, table: dict[str, str | list[str]]) -> str:
    """Return a scenario below `tests` that needs no `[tool.raftframe]`."""
    values = {"invariant" if key == "invariants" else key: table[key] for key in table.keys() - {"paths", "commands"}}
    lines = [f"{key}: {one if isinstance(one, str) else ', '.join(one)}\n" for key, one in sorted(values.items())]
    title, _, rest = text.partition("\n")
    return f"{title}\n{re.sub(r'[a-z_]+[.]py:', lambda file: f'../{file[0]}', ''.join(lines))}{rest}"


def _source() -> str:
    """Return the repository that raftframe was installed from, or else a variable for it."""
    with suppress(importlib.metadata.PackageNotFoundError, ValueError, KeyError):
        origin = json.loads(importlib.metadata.distribution("raftframe").read_text("direct_url.json") or "")
        if origin["vcs_info"]["vcs"] == "git" and re.fullmatch(r"https://[\w./~-]+", origin["url"]):
            return f"git+{origin['url']}@{origin['vcs_info']['commit_id']}"
    return "${{ vars.RAFTFRAME_URL }}"


def _write(path: Path, text: str) -> bool:
    """Write a new file. Return False if something has its name."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        if path.exists() or path.is_symlink():
            return False
        with path.open("x", encoding="utf-8") as file:
            file.write(text)
    except OSError as error:
        raise UsageError(f"{path} cannot be written: {error.strerror}; run this in another folder") from error
    return True
