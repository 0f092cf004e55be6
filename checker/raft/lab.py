"""Makes a `RaftAdapter` of a solution of the Raft lab of MIT's course 6.5840. The code in Go is in `sdk/go/lab`."""

from __future__ import annotations

import json
import re
import textwrap
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any, Final

from attrs import frozen

from checker.errors import UsageError
from checker.pipes.build import build_program, missing_tool, run_tool, work_folder
from checker.pipes.libraries import sdk_folder
from checker.pipes.system import PipeSystem
from checker.raft.adapter import RaftAdapter

# A solution may write a log file, or print before `main`. So it runs in a folder of ours, and answers on descriptor 3.
_START: Final = 'cd "$1" && exec "$0" 3>&1 1>&2'
_MAKE: Final = re.compile(rb"^func Make\(\s*\w+ +\[\]\*labrpc\.ClientEnd", re.M)


@frozen
class Solution:
    """A solution that is built. *lines* say how it is read, and *structs* lists its fields."""

    command: tuple[str | Path, ...]
    lines: tuple[str, ...]
    structs: str
    features: tuple[str, ...]


def lab_adapter(
    folder: str | Path,
    *,
    fields: str | Path | None = None,
    trial: bool = True,
    features: Sequence[str] = (),
    without: Sequence[str] = (),
) -> RaftAdapter:
    """Return the adapter of a solution of MIT's lab 6.5840, whose package `raft` is in *folder*.

    *fields* is a file with lines such as `commit = rf.log.committed`, for fields without a usual name. The other
    arguments are those of `RaftAdapter`.
    Raise UsageError if the solution cannot be built, or a field is not found.
    """
    solution = build_solution(folder, fields)
    return RaftAdapter(
        lambda names: PipeSystem(solution.command, nodes=names),
        reply=lambda output: output,
        features=(*solution.features, *features),
        habits=["calls", "no_single_server"],  # labrpc repeats no reply, and no test of the course has one server
        trial=trial,
        without=without,
    )


def build_solution(folder: str | Path, fields: str | Path | None) -> Solution:
    """Build a copy of the solution in the user's cache, once in each process. Raise UsageError."""
    return _build(Path(folder).resolve(), None if fields is None else Path(fields).resolve())


@cache
def _build(folder: Path, fields: Path | None) -> Solution:
    _refuse_other_folder(folder)
    if (way_out := missing_tool("go")) is not None:
        raise UsageError(f"{folder} cannot be built: {way_out}")
    library = sdk_folder() / "go"
    with work_folder("lab", folder, fields) as work:
        module = work / "solution"
        printed = run_tool(
            library, "go", "run", "-buildvcs=false", "./lab/prepare", folder, fields or "", library, module
        )
        result: dict[str, Any] = json.loads(printed)
        if result["error"]:
            mistakes = textwrap.indent(result["error"], "  ")
            raise UsageError(
                f"the solution in {folder} cannot be read:\n{mistakes}{describe_structs(result['structs'])}"
            )
        try:
            program = build_program(module, "-mod=mod")
        except UsageError as error:  # its lines are those of the originals already
            raise UsageError(re.sub(r"# solution\S*\n", "", str(error).replace(str(module), str(folder)))) from None
    command = ("sh", "-c", _START, program, work)
    return Solution(command, tuple(result["lines"]), result["structs"], tuple(result["features"] or ()))


def describe_structs(structs: str) -> str:
    """Return the end of an error, with the fields that a line can name."""
    rows = [textwrap.fill(row, 116, initial_indent="  ", subsequent_indent="    ") for row in structs.splitlines()]
    return "\n".join(["", "the lines of --fields FILE can name these fields (raftframe help lab):", *rows]) * bool(rows)


def _refuse_other_folder(folder: Path) -> None:
    def has_make(path: Path) -> bool:
        return path.is_file() and _MAKE.search(path.read_bytes()) is not None

    if not folder.is_dir():
        raise UsageError(f"{folder} is not a folder; name the one with raft.go, such as src/raft1")
    try:
        if not any(map(has_make, folder.glob("*.go"))):
            below = [path for pattern in ("raft*/*.go", "*/raft*/*.go") for path in folder.glob(pattern)]
            found = " or ".join(sorted({str(path.parent) for path in below if has_make(path)}))
            way_out = f"name {found}" if found else "name the folder with raft.go, such as src/raft1"
            raise UsageError(f"no file in {folder} has `func Make(peers []*labrpc.ClientEnd, ...)`; {way_out}")
    except OSError as error:
        raise UsageError(f"{error.filename} cannot be read: {error.strerror}") from error
