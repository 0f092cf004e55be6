"""`raftframe explore`: opens a page on which a user clicks through a run."""

from __future__ import annotations

import webbrowser
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import click

from checker.errors import UsageError
from scenarios.commands.common import NETWORK, GroupedCommand, print_warning, rules_options, setting_option

if TYPE_CHECKING:
    from scenarios.explorer.explorer import Explorer
    from scenarios.language.loaded import Binding, Instance

HEADINGS = {"--at": "What it shows", "--system": "Your own system instead of Raft", "--port": "The page"}


@click.command("explore", cls=GroupedCommand, headings=HEADINGS)
@click.argument("file", required=False)
@click.option("--at", "at_line", type=click.IntRange(1), metavar="LINE", help="Begin after this line of the file.")
@click.option(
    "--servers", type=click.IntRange(1, 15), metavar="N", help="Number of servers without a file (default 3)."
)
@click.option("--app", metavar="FILE.py:CLASS", help="Your application without a file (default: the example bank).")
@rules_options
@click.option("--seed", type=int, metavar="N", help="Override the scenario's seed.")
@click.option("--system", "reference", metavar="FILE.py:NAME", help="Explore this system, or run FILE on it.")
@setting_option
@click.option(
    "--invariant", "invariants", multiple=True, metavar="FILE.py:NAME", help="Check this invariant on the system."
)
@click.option("--network", type=NETWORK, metavar="KIND", help="Network model: unordered, fifo, ever-sent or tcp.")
@click.option(
    "--port", type=click.IntRange(0, 65535), metavar="N", default=0, help="Port on 127.0.0.1 (default: free)."
)
@click.option("--no-browser", is_flag=True, help="Print the URL without opening a browser.")
def command(
    file: str | None,
    at_line: int | None,
    servers: int | None,
    app: str | None,
    state_map: str | None,
    seed: int | None,
    reference: str | None,
    settings: Binding,
    invariants: tuple[str, ...],
    network: str | None,
    port: int,
    no_browser: bool,
) -> None:
    """Step through a run in the browser. Each server shows its enabled events and their effects. You can undo,
    branch, search from any state, and save the run as a scenario.

    Without FILE, start with a new three-server cluster of the example bank. Press Ctrl-C to quit.

    \b
    raftframe explore
    raftframe explore vote.scenario --at 5 --mutant forgets_vote_on_restart
    raftframe explore --system lock.py:workers --invariant lock.py:mutual_exclusion
    """
    from scenarios.dialects import STANDARD_SYSTEM
    from scenarios.explorer.explorer import Explorer
    from scenarios.explorer.server import ExplorerServer
    from scenarios.language.settings import project_system, settings_of
    from scenarios.session import ScenarioSession

    project = settings_of(Path.cwd()) if file is None and reference in (None, STANDARD_SYSTEM) and not app else None
    if file is None and reference is None and (app or state_map) and (own := project_system()):
        print_warning(f"--app, --mutant and --state-map select the built-in Raft, so {own} is not explored")
    if project is not None:  # the run is a scenario, which takes the rest from the table itself
        app, system = (one and project.seen_from(Path.cwd(), one) for one in (project.app, project.system))
        reference = reference or (system if state_map is None else None)
    if reference in (None, STANDARD_SYSTEM) or file is not None:
        _refuse(invariant=invariants or None, needed="--system without a FILE; a FILE has `invariant:` in its header")
        _refuse(network=None if network == "unordered" else network, needed="--system FILE.py:NAME without a FILE")
        if file is not None and (servers is not None or app is not None):
            raise UsageError(f"--{'app' if servers is None else 'servers'} is for new servers; {file} has its own")
        if file is None:
            _refuse(at=at_line, needed="a FILE")
            _refuse(setting=settings or None, needed="a system of your own: add --system FILE.py:NAME")
            explorer = _explore_new(servers or 3, app or "bank", state_map, seed)
        else:
            explorer = explore_file(file, at_line, state_map, seed, reference, settings)
    else:
        _refuse(at=at_line, needed="a FILE")
        _refuse(app=app, mutant=state_map, seed=seed, needed="Raft: leave out --system")
        session = ScenarioSession.of_system(
            reference, invariants=invariants, network=network, servers=servers, settings=settings
        )
        explorer = Explorer.of_start(session, reference)
    try:
        server = ExplorerServer(explorer, port)
    except OSError as error:
        raise UsageError(f"--port {port} cannot be used: {error.strerror}") from error
    click.echo(f"{server.address}\nCtrl-C ends it.")
    if not no_browser:
        webbrowser.open(server.address)
    try:
        server.serve_forever()
    except KeyboardInterrupt:
        click.echo()


def _refuse(*, needed: str, **flags: object) -> None:
    """Raise UsageError for the first of *flags* that is not None."""
    for name, value in flags.items():
        if value is not None:
            raise UsageError(f"--{name} needs {needed}")


def _explore_new(servers: int, app: str, state_map: str | None, seed: int | None) -> Explorer:
    """Return an explorer of servers that have just started."""
    from scenarios.explorer.explorer import Explorer
    from scenarios.session import ScenarioSession

    session = ScenarioSession.begin(servers=servers, app=app, state_map=state_map, seed=seed)
    session.copy().execute("settle")  # builds the parser now, which would delay the first click
    return Explorer.of_start(session, f"{servers} servers that have just started")


def explore_file(
    file: str,
    at_line: int | None,
    state_map: str | None = None,
    seed: int | None = None,
    system: str | None = None,
    settings: Binding = (),
) -> Explorer:
    """Return an explorer of the run of *file*."""
    from scenarios.commands.loading import one_instance
    from scenarios.explorer.explorer import Explorer
    from scenarios.language.files import read_text
    from scenarios.session import ScenarioSession

    instance = one_instance(file, state_map, system, settings)
    text = read_text(Path(instance.path))
    return Explorer.of_file(
        ScenarioSession(instance, text, state_map=state_map, seed=seed), at_line, _left_out(instance)
    )


def _left_out(instance: Instance) -> list[str]:
    """Return the budgets that the user has ruled out for the search that has saved *instance*.

    Its bounds do not tell, since an exhaustive search has a 0 also for each budget that nobody has named.
    """
    from scenarios.commands.check import read_command_line
    from scenarios.language.settings import settings_of

    header = instance.header
    if header.bounds == "saved" or all(header.bounds.values()):
        return []
    project = settings_of(Path(instance.path).resolve().parent)
    names = [*project.without] if project else []
    with suppress(UsageError):  # a test or an older release has saved the file
        names += read_command_line(header.generated).without
    return [name for name in names if header.bounds.get(name) == 0]
