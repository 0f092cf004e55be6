"""`raftframe draft`: watches an election of the user's servers, and prints the rest of their adapter."""

from __future__ import annotations

import sys
from contextlib import redirect_stdout
from pathlib import Path

import click

from checker.activity import ACTIVITY


@click.command("draft")
@click.argument("reference", metavar="FILE.py:NAME")
def command(reference: str) -> None:
    """Watch an election of your Python Raft, and print the rest of its adapter. Each guess is marked.

    NAME is a function start(name, names) that returns one running server. It may take a third argument, the node, to
    send with node.send(peer, message). It may also be a function cluster(names) that returns an ObjectSystem.

    Functions in FILE.py replace guesses: command(s, number), on_message(s, sender, message), and tick(s) or
    timeout(s) and heartbeat(s). decode(data) turns bytes of your own format into a message.
    A list `ignore` names attributes that are no part of the state, such as a label with an id().
    The exit code is 1 if the draft does not pass validation yet.

    \b
    raftframe draft adapter.py:start >> adapter.py
    """
    from checker.raft.drafting.draft import draft_adapter  # these are slow to import, and help is not
    from scenarios.runner.importing import importing_from
    from scenarios.runner.user_code import folders_of_files, load_name, module_of

    place, _, name = reference.rpartition(":")
    errors = sys.stderr  # the output of the servers is discarded, but not the progress
    with importing_from(folders_of_files([reference])), redirect_stdout(sys.stderr):  # a module may print
        load_name(reference, "a function that starts a server")
        module = module_of(Path(place).resolve())[0] if place.endswith(".py") else place
        ACTIVITY.status = "drafting the adapter"
        draft = draft_adapter(vars(sys.modules[module]), name, lambda text: click.echo(text, file=errors))
    click.echo(draft.text)
    if draft.problem:
        click.echo(f"the draft does not work yet: {draft.problem}", err=True)
        raise click.exceptions.Exit(1)
    click.echo(f"the draft passes validation. Add it to {place}, check its guesses, and run:", err=True)
    click.echo(f"  raftframe run portable --system {place}:raft", err=True)
