"""`raftframe maelstrom test`: takes Maelstrom's command line, and runs `check` on a Python node."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import click

from checker.errors import UsageError
from checker.model.support.decoding import decode_text
from checker.traces.files import write_file
from scenarios.commands import check
from scenarios.commands.common import PATH
from scenarios.saved_reports import REPORTS

_SYSTEM: Final = '''"""A Maelstrom test, for scenarios and --system. `raftframe maelstrom test` writes this file."""

from pathlib import Path

from checker.workloads.maelstrom import MaelstromTest

test = MaelstromTest(
    Path(__file__).parent / {program!r},
{arguments})
'''
_IGNORED: Final = {
    "`raftframe replay` shows the messages and logs of a failure": "log-stderr log-net-send log-net-recv logging-json",
    "no supported workload uses it": "consistency-models= key-count= max-txn-length= max-writes-per-key=",
    "each run of the search is a test; see --runs": "test-count=",
    "the nodes are simulated": (
        "no-ssh strict-host-key-checking leave-db-running username= password= ssh-private-key="
    ),
}
"""The flags that have no meaning here, by the reason. Those with `=` take a value."""


def _with_ignored_flags(function: Callable[..., None]) -> Callable[..., None]:
    for reason, flags in _IGNORED.items():

        def note(_context: click.Context, option: click.Parameter, value: object, reason: str = reason) -> None:
            if value:
                click.echo(f"note: {option.opts[0]} has no effect: {reason}", err=True)

        for flag in flags.split():
            kind: dict[str, Any] = {} if flag.endswith("=") else {"is_flag": True}
            option = click.option(f"--{flag.rstrip('=')}", hidden=True, expose_value=False, callback=note, **kind)
            function = option(function)
    return function


def _fraction(availability: str) -> float:
    """Return the value of --availability. Click reports the ValueError of any other word."""
    return 1 if availability == "total" else float(availability)


@click.command("maelstrom")
@click.argument("action", metavar="test")
@click.argument("args", nargs=-1, metavar="[-- ARGUMENTS]")
@click.option("--bin", "program", type=PATH, metavar="FILE", help="The Python script of a node.")
@click.option(
    "-w",
    "--workload",
    default="lin-kv",
    metavar="NAME",
    help="echo, unique-ids, broadcast, g-set, g-counter, pn-counter or lin-kv (the default).",
)
@click.option("--node-count", type=int, metavar="N", help="Number of nodes, from n0.")
@click.option(
    "-n", "--node", "--nodes", "nodes", multiple=True, metavar="NAMES", help="Their names (default n1 to n5)."
)
@click.option("--nodes-file", type=click.File("rb"), hidden=True)
@click.option("--concurrency", metavar="N", help="Number of clients; 2n means two for each node.")
@click.option("--rate", type=float, metavar="N", help="Requests per simulated second (default 5).")
@click.option(
    "--time-limit", "time_limit_s", type=float, metavar="S", help="Simulated seconds of a full run (default 60)."
)
@click.option("--latency", "latency_ms", type=click.IntRange(0, 10**6), metavar="MS", help="Mean latency (default 0).")
@click.option("--latency-dist", metavar="NAME", help="constant (the default), uniform or exponential.")
@click.option("--nemesis", metavar="partition", help="Partition the nodes.")
@click.option(
    "--nemesis-interval", "nemesis_interval_s", type=float, metavar="S", help="Half the longest partition (default 10)."
)
@click.option("--topology", metavar="NAME", help="grid (the default), line, total, tree2, tree3 or tree4.")
@click.option(
    "--availability", type=_fraction, metavar="FRACTION", help="The requests that must succeed: total, or 0 to 1."
)
@click.option("--control", multiple=True, metavar="LIBRARY", help="Give each node the globals of a large library.")
@click.option("--without", multiple=True, metavar="NAME", help="Leave out a fault or a demand, such as preemptions.")
@_with_ignored_flags
@click.option("--limit", metavar="time=S", help="Seconds of the search (default 30).")
@click.option("--runs", type=click.IntRange(1), metavar="N", help="Stop after N runs.")
@click.option("--seed", type=click.IntRange(0), metavar="N", help="Seed of the search.")
@click.option("--workers", metavar="N", help="Number of processes (default one per core).")
@click.option(
    "--shrink-time", type=click.IntRange(1), metavar="S", help="Whole CPU seconds for shrinking a failure (default 10)."
)
@click.option("--json", "as_json", is_flag=True, help="Print only the JSON object of `check`.")
def command(action: str, program: Path | None, as_json: bool, **flags: Any) -> None:
    """Test an unchanged Python node of Maelstrom in simulation. A failure is shrunk, and saved in reports/.

    \b
    raftframe maelstrom test -w broadcast --bin node.py --node-count 3 --nemesis partition
    raftframe maelstrom test -w lin-kv --bin raft.py --node-count 3 --concurrency 2n --rate 20
    """
    from checker.workloads.maelstrom import MaelstromTest  # slow to import, and help is not

    if action != "test":
        raise UsageError(f"`maelstrom {action}` is not supported; write `maelstrom test`")
    if program is None:
        raise UsageError("name the Python script of a node: --bin node.py")
    search = {name: flags.pop(name) for name in ("limit", "runs", "seed", "workers", "shrink_time")}
    arguments = _arguments_of(flags)
    if (hash_seed := os.environ.get("PYTHONHASHSEED", "")).isdecimal():  # Maelstrom's nodes would inherit it
        arguments["hash_seed"] = int(hash_seed)
    if os.environ.get("PYTHONUNBUFFERED", "").strip("0"):
        arguments["unbuffered"] = True
    MaelstromTest(program, **arguments)  # it rejects wrong flags before any file is written
    words = [f"--{name.replace('_', '-')}={value}" for name, value in search.items() if value is not None]
    words += ["--system", f"{_write_system(program, arguments)}:test", *["--json"] * as_json]
    raise click.exceptions.Exit(check.command.main(words, "raftframe check", standalone_mode=False) or 0)


def _arguments_of(flags: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of `MaelstromTest` for the *flags* that were given."""
    file, nemesis = flags.pop("nodes_file"), flags.pop("nemesis")
    listed = "" if file is None else decode_text(file.read(), file.name)
    names = " ".join([listed, *flags.pop("nodes")]).replace(",", " ").split()
    if (node_count := flags["node_count"]) is None:
        flags["nodes"] = names or [f"n{number}" for number in range(1, 6)]
    if (clients := flags["concurrency"]) is not None:
        if (match := re.fullmatch(r"([0-9]{1,9})(n?)", clients)) is None:
            raise UsageError(f"--concurrency {clients}: write a number, or a multiple of the nodes, such as 2n")
        flags["concurrency"] = int(match[1]) * ((node_count or len(names) or 5) if match[2] else 1)
    for fault in (nemesis or "").replace(",", " ").split():
        if fault != "partition":
            raise UsageError(f"the nemesis {fault} is not supported; write --nemesis partition")
        flags["partitions"] = True
    return {name: value for name, value in sorted(flags.items()) if value not in (None, ())}


def _write_system(program: Path, arguments: Mapping[str, Any]) -> Path:
    """Write the file that saved scenarios name. Other flags get another file, so that old scenarios stay valid."""
    lines = "".join(f"    {name}={value!r},\n" for name, value in arguments.items())
    text = _SYSTEM.format(program=os.path.relpath(program.resolve(), REPORTS.resolve()), arguments=lines)
    stem = re.sub(r"\W", "_", program.stem, flags=re.ASCII)
    path = REPORTS / f"maelstrom_{stem}_{hashlib.sha256(text.encode()).hexdigest()[:6]}.py"
    write_file(path, text)
    return path
