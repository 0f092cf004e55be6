"""`raftframe draft`: watches an election of the user's servers, and prints the rest of their adapter."""

from __future__ import annotations

import re
import sys
from contextlib import redirect_stdout
from functools import partial
from importlib.machinery import ModuleSpec
from importlib.util import module_from_spec
from types import ModuleType
from typing import Final

import click

from checker.model.support.activity import ACTIVITY

_SCENARIO: Final = "elections/first_election"
_MODULE: Final = "drafted_adapter"


@click.command("draft", context_settings={"ignore_unknown_options": True})
@click.argument("start", metavar="COMMAND... | FILE.py:NAME", nargs=-1, required=True)
@click.option("--hints", metavar="FILE.py", type=click.Path(exists=True, dir_okay=False), help="Hints for a COMMAND.")
def command(start: tuple[str, ...], hints: str | None) -> None:
    """Watch an election of your Python Raft, and print its adapter. Each guess is marked.

    COMMAND starts a server. Give one for each server, or one with placeholders: {name} is s1, {number} is 1, {index}
    is 0, and {count} is the cluster size. {peers:TEXT} repeats TEXT for the other servers, and {all:TEXT} for all.
    Commas separate these, unless TEXT ends with a space or a semicolon.

    NAME is a function start(name, names) that returns one running server. It may take a third argument, the node, to
    send with node.send(peer, message). It may also be a function cluster(names) that returns an ObjectSystem.

    \b
    Hints in FILE.py replace guesses. `s` is the server, or a program's variables:
      command(s, number)    proposes a command that contains the number
      server(s)             returns some fields: dict(term=s.node.epoch)
      message_aliases       your names: {"ping": "AppendEntries", "yes": "grant"}
      decode(data)          parses one message of your own format
      message(m)            returns all fields of a message
      files(names)          returns the contents of configuration files, by path
      servers               the cluster size, if only one works
      start_wait_s          the seconds until a program is ready
      adapter_options       arguments of RaftAdapter: dict(first_index=0)
      ignore                attributes that are no part of the state: ["label"]
      on_message(s, sender, message), tick(s), timeout(s), heartbeat(s)

    The adapter is printed before it is validated, with other candidates for the command as comments.
    The exit code is 1 if the draft does not work yet.

    \b
    raftframe draft 'python node.py 800{number} {peers:800{number}}' > adapter.py
    raftframe draft 'python node.py {index}' --hints adapter.py >> adapter.py
    raftframe draft adapter.py:start >> adapter.py
    """
    from checker.engine.garbage import relaxed_gc  # these are slow to import, and help is not
    from checker.raft.drafting.draft import draft_adapter
    from scenarios.runner.importing import importing_from
    from scenarios.runner.user_code import folders_of_files

    is_function = len(start) == 1 and re.fullmatch(r"(.+\.py|[\w.]+):\w+", start[0]) is not None
    if hints and is_function:
        raise click.UsageError(f"--hints is for a command line; put the hints beside {start[0]}")
    if hints and not hints.endswith(".py"):
        raise click.UsageError(f"--hints is {hints}; give a file whose name ends with .py")
    reference = start[0] if is_function else f"{hints}:__name__" if hints else ""
    place, _, name = reference.rpartition(":")
    progress = partial(click.echo, file=sys.stderr)  # the output of the servers is discarded, but not this
    propose = partial(click.echo, file=sys.stdout)
    with importing_from(folders_of_files([reference])), relaxed_gc(), redirect_stdout(sys.stderr):  # a module may print
        module = _module_with_hints(reference)
        ACTIVITY.status = "drafting the adapter"
        try_suite = partial(_refusal_of_suite, module)
        problem = draft_adapter(vars(module), name if is_function else start, progress, propose, try_suite)
    if problem:
        click.echo(f"the draft does not work yet: {problem}", err=True)
        raise click.exceptions.Exit(1)
    verdict = "passes validation" if module.raft.probes.trial.error is None else "runs the suite, without validation"
    if module.raft.probes.trial.error is None and not module.raft.probes.trial.is_whole:
        verdict = "runs the suite, but validation ended early because a server failed"
    saving = f"Add it to {place}" if place else "Save it as adapter.py"
    click.echo(f"the draft {verdict}. {saving}, check its guesses, and run:", err=True)
    click.echo(f"  raftframe run portable --system {place or 'adapter.py'}:raft", err=True)


def _module_with_hints(reference: str) -> ModuleType:
    """Return the module of *reference*, or without one an empty module."""
    from scenarios.runner.user_code import load_name, module_and_name

    empty = sys.modules[_MODULE] = module_from_spec(ModuleSpec(_MODULE, None))
    if not reference:
        return empty
    load_name(reference, "a function that starts a server")
    return sys.modules[module_and_name(reference)[0]]


def _refusal_of_suite(module: ModuleType) -> str:
    """Run a conformance scenario on `module.raft`. Return why it cannot run, or nothing. It may fail."""
    from scenarios.language.diagnostics import render_all
    from scenarios.raft.adapter.portable import FOLDER
    from scenarios.runner.files import load_to_run, run_loaded

    holder = sys.modules[_MODULE]  # a scenario would read the file, which lacks it
    vars(holder)["raft"], system = module.raft, f"{_MODULE}:raft"
    result = run_loaded(load_to_run(FOLDER / f"{_SCENARIO}.scenario", system=system), ends_early=lambda _: True)
    failures = [failure for instance in result.instances for failure in instance.failures]
    errors = [*result.errors, *(f.diagnostic for f in failures if f.is_refusal or f.check == "setup")]
    return f"portable/{_SCENARIO} cannot run:\n{render_all(errors[:1])}" if errors else ""
