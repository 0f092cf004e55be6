"""Times each command of `raftframe` on a small and on a large input.

    python -m benchmarks.commands [--beside PYTHON] [--cold] [--rounds 3] [COMMAND ...]

Times are CPU seconds of the whole command, with the processes that it waits for: the least of all rounds. The columns
take turns. `lab` has no row, because it needs a solution of the course.
"""

from __future__ import annotations

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import Final, NamedTuple

from benchmarks.histories import events_of, register_history
from benchmarks.spaces import table
from checker.engine.native.compiled import KERNELS
from checker.model.support.disk_cache import FOLDER
from raftframe import AppendEntries, Command, Entry, MessageReceived
from raftframe.event_log import to_plain

ROOT: Final = Path(__file__).resolve().parents[1]
_DRAFT: Final = "draft 'python node.py 800{{number}} {{all:800{{number}}}}'"
_BROADCAST: Final = "maelstrom test -w broadcast --bin maelstrom_broadcast.py --runs 1 --workers 1 --node-count"


class Row(NamedTuple):
    """The `words` of a command, in which {library} is the folder of its own scenarios, and what it gets."""

    words: str
    given: str = ""
    stdin: str = os.devnull

    @property
    def command(self) -> str:
        """Return the name of the command."""
        return self.words.split()[0]


def _on_scenarios(words: str) -> list[Row]:
    return [Row(words.format("1.scenario"), "1 command"), Row(words.format("200.scenario"), "200 commands")]


ROWS: Final = (
    *(Row(f"{words} 1.scenario", "1 file") for words in ("lint", "fmt --check", "coverage")),
    *(Row(f"{words} {{library}}", "the library") for words in ("lint", "fmt --check")),
    Row("coverage {library}/portable/elections", "a folder of the suite"),
    *_on_scenarios("run {}"),
    *_on_scenarios("replay {}"),
    *_on_scenarios("show {} --output page.html"),
    *_on_scenarios("explore {} --no-browser"),
    Row("lsp", "1 command", "1.lsp"),
    Row("lsp", "2,000 commands", "2000.lsp"),
    Row("linearize 10.jsonl", "10 calls"),
    Row("linearize 100000.jsonl", "100,000 calls"),
    Row("linearize 100000.edn", "100,000 calls in EDN"),
    Row("linearize wrong.jsonl", "100,000 calls, one wrong"),
    Row("validate 10.events", "10 events"),
    Row("validate 20000.events", "20,000 events"),
    Row("check --system small_raft.py:raft --runs 1 --workers 1", "1 run of an adapter"),
    Row("check --bound timeouts=3 --mutant counts_stale_votes", "a bug of Raft, exhaustively"),
    Row("check --eventually leader --servers 2", "the recovery of 2 servers"),
    Row(f"{_BROADCAST} 3 -- --fixed", "1 run of 3 nodes"),
    Row(f"{_BROADCAST} 25 -- --fixed", "1 run of 25 nodes"),
    Row(_DRAFT, "an asyncio Raft"),
    *map(Row, ("init", "help", "help tutorial", "completion bash", "doctor")),
)


def write_inputs(folder: Path) -> None:
    """Write the files that `ROWS` name."""
    for count in 1, 200, 2_000:
        steps = "client c1 credit 10 to s1\nsettle\n" * count
        text = f"scenario: commands\nservers: 3\napp: bank\n\nelect s1\n{steps}expect s1 is leader\n"
        (folder / f"{count}.scenario").write_text(text)
        (folder / f"{count}.lsp").write_text("".join(_session_of_editor(folder / f"{count}.scenario")))
    for name, count in ("10.jsonl", 10), ("100000.jsonl", 100_000), ("100000.edn", 100_000), ("wrong.jsonl", 100_000):
        calls = register_history(count, is_wrong=name == "wrong.jsonl")
        (folder / name).write_text("".join(events_of(calls, name.partition(".")[2])))
    for count in 10, 20_000:
        (folder / f"{count}.events").write_text("".join(f"{json.dumps(line)}\n" for line in _log_of_follower(count)))
    for source in "examples/small_raft.py", "examples/maelstrom_broadcast.py":
        shutil.copy(ROOT / source, folder)
    shutil.copy(ROOT / "benchmarks/corpus/programs/raft_streams/node.py", folder)


def _session_of_editor(path: Path) -> Iterator[str]:
    """Yield the messages of an editor that opens *path*, and quits."""
    document = {"uri": path.as_uri(), "languageId": "scenario", "version": 1, "text": path.read_text()}
    for message in (
        {"id": 1, "method": "initialize", "params": {"capabilities": {}}},
        {"method": "textDocument/didOpen", "params": {"textDocument": document}},
        {"id": 2, "method": "textDocument/documentSymbol", "params": {"textDocument": {"uri": path.as_uri()}}},
        {"id": 3, "method": "shutdown"},
        {"method": "exit"},
    ):
        body = json.dumps({"jsonrpc": "2.0", **message})
        yield f"Content-Length: {len(body)}\r\n\r\n{body}"


def _log_of_follower(count: int) -> Iterator[dict[str, object]]:
    configuration = {"type": "Configuration", "voters": ["s1", "s2", "s3"]}
    yield {"server": "s2", "start": {"configuration": configuration, "revision": 3}}
    for index in range(count):
        message = AppendEntries(
            "s1", "s2", 1, index, min(index, 1), (Entry(1, Command("c1", index + 1, index)),), index
        )
        yield {"server": "s2", "event": to_plain(MessageReceived(message)), "state": {"term": 1}}


class TimedColumn:
    """Runs commands with the raftframe that *python* imports. If it *is_cold*, they find no compiled kernels."""

    def __init__(self, title: str, python: str, folder: Path, *, is_cold: bool = False) -> None:
        self.title, self._python, self._folder, self._is_cold = title, python, folder, is_cold
        self._environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "", "PYTHONUNBUFFERED": "1"}
        self._environment.setdefault("PYTHONPYCACHEPREFIX", str(folder / "bytecode"))
        program = "import raftframe_entry; print(raftframe_entry.HOME / 'scenarios' / 'library')"
        self._library = subprocess.check_output([python, "-P", "-c", program], text=True, env=self._environment).strip()

    def measure(self, row: Row, *, warms_up: bool = False) -> tuple[float, int]:
        """Return the CPU seconds and the exit code of *row*. `explore` is stopped when it has printed its address."""
        words = shlex.split(row.words.format(library=shlex.quote(self._library)))
        caches = {KERNELS: "native"} if warms_up else {FOLDER: mkdtemp(dir=self._folder)} if self._is_cold else {}
        with (self._folder / row.stdin).open("rb") as stdin:
            process = subprocess.Popen(
                [self._python, "-P", "-c", "from raftframe_entry import main; main()", *words],
                cwd=mkdtemp(dir=self._folder) if row.command == "init" else self._folder,
                env=self._environment | caches,
                stdin=stdin,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
            )
        assert process.stdout is not None, "it is a pipe"
        with process.stdout as lines:
            is_serving = any(row.command == "explore" and b"http://" in line for line in lines)
        if is_serving:
            process.kill()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = 0 if is_serving else os.waitstatus_to_exitcode(status)
        return usage.ru_utime + usage.ru_stime, process.returncode


def measure_row(row: Row, columns: list[TimedColumn], rounds: int, *, warms_up: bool) -> list[str]:
    """Return the cells of *row*. A command that has no verdict shows its exit code."""
    for column in columns if warms_up else ():
        column.measure(row, warms_up=True)
    results = map(min, zip(*([column.measure(row) for column in columns] for _ in range(rounds)), strict=True))
    cells = [f"{seconds:.2f}{'' if code in (0, 1, 3) else f' (exit {code})'}" for seconds, code in results]
    print(row.words, *cells, file=sys.stderr)
    return [row.command if row.given else row.words, row.given, *cells]


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commands", nargs="*", metavar="COMMAND", help="only these")
    parser.add_argument("--beside", metavar="PYTHON", help="an interpreter with another raftframe, to compare with")
    parser.add_argument("--cold", action="store_true", help="add a column with an empty cache of compiled kernels")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--no-warm-up", action="store_true", help="the bytecode and the kernels are cached already")
    given = parser.parse_args()
    if unknown := {*given.commands} - {row.command for row in ROWS}:
        parser.error(f"there is no row for {', '.join(sorted(unknown))}")
    rows = [row for row in ROWS if row.command in (given.commands or [row.command])]
    with TemporaryDirectory() as name:
        write_inputs(folder := Path(name))
        columns = [TimedColumn("CPU s", sys.executable, folder)]
        columns += [TimedColumn("empty cache", sys.executable, folder, is_cold=True)] if given.cold else []
        columns += [TimedColumn("beside", str(Path(given.beside).absolute()), folder)] if given.beside else []
        cells = [measure_row(row, columns, given.rounds, warms_up=not given.no_warm_up) for row in rows]
    print(table(["command", "input", *(column.title for column in columns)], sorted(cells, key=lambda row: row[0])))


if __name__ == "__main__":
    main()
