"""The bank's command line.

    bank key FILE                                      create a cluster key
    bank serve --identity s1 --servers ... --key-file FILE --data DIR     with --create at the first start
    bank query | credit N | debit N | status           --servers ... --key-file FILE
    bank add s4=HOST:PORT | remove s3                  --servers ... --key-file FILE
    bank cluster --servers 3                           run a whole cluster on this machine, with a prompt

Exit codes: 0 success, 1 refused, or no server answers, 2 wrong usage, 3 unknown outcome.
"""

from __future__ import annotations

import logging
import signal
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, nullcontext
from functools import partial, wraps
from pathlib import Path
from typing import Final, ParamSpec

import click
from attrs import evolve

from bank_app.app import Balance, Credit, Debit, Operation, Query
from bank_app.client import ask_bank, bank_client, describe_outcome
from bank_app.members import add_member, current_members, describe_change, remove_member
from raftframe.api.comms import CommsError
from raftframe.api.storage import StorageError
from raftframe.client import HistoryFile
from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import Address
from raftframe.effects import Done, Outcome, Refused
from raftframe.ids import ServerId
from raftframe.options import SNAPSHOT_EVERY
from raftframe.private_files import make_private_folder
from raftframe.server import ServerError

P = ParamSpec("P")

UNKNOWN: Final = 3
_EXAMPLE: Final = "s1=127.0.0.1:7001,s2=127.0.0.1:7002,s3=127.0.0.1:7003"
_MAX_SERVERS: Final = 9
_LOOK_EVERY_S: Final = 0.5
_CHANGE_TIMEOUT_S: Final = 30.0


def parse_servers(text: str) -> dict[ServerId, Address]:
    """Return the addresses in `s1=127.0.0.1:7001,s2=...`. Raise ValueError, which quotes the invalid part."""
    addresses: dict[ServerId, Address] = {}
    for part in filter(None, (part.strip() for part in text.split(","))):
        name, equals, address = part.partition("=")
        host, colon, port = address.rpartition(":")
        if not (name and equals and host and colon):
            raise ValueError(f"{part!r} is not NAME=ADDRESS:PORT, as in {_EXAMPLE}")
        if not (port.isascii() and port.isdigit() and 1 <= int(port[:6]) <= 65535):
            raise ValueError(f"the port of {name} is a number from 1 to 65535, not {port!r}")
        if name in addresses:
            raise ValueError(f"{name} is named twice")
        addresses[name] = (host.strip("[]"), int(port))
    if not addresses:
        raise ValueError(f"the list of servers is empty; an example is {_EXAMPLE}")
    return addresses


def _read_servers(ctx: click.Context, param: click.Parameter, value: str) -> dict[ServerId, Address]:
    try:
        return parse_servers(value)
    except ValueError as error:
        raise click.BadParameter(str(error)) from error


def _read_key(ctx: click.Context, param: click.Parameter, value: Path) -> ClusterKey:
    try:
        return ClusterKey.read(value)
    except FileNotFoundError as error:
        raise click.BadParameter(f"{value} does not exist; `bank key {value}` creates a key") from error
    except (OSError, ValueError) as error:
        raise click.BadParameter(str(error)) from error


_servers = click.option(
    "--servers",
    required=True,
    callback=_read_servers,
    envvar="BANK_SERVERS",
    metavar="NAME=ADDRESS:PORT,...",
    help=f"Every server, by IP address or host name: {_EXAMPLE}.",
)
_key = click.option(
    "--key-file",
    "key",
    required=True,
    callback=_read_key,
    envvar="BANK_KEY_FILE",
    type=click.Path(path_type=Path),
    help="The file with the cluster's key, created by `bank key`.",
)
_timeout = click.option(
    "--timeout", "timeout_s", type=click.FloatRange(min=0.1, max=600), default=5.0, show_default=True, help="Seconds."
)
_change_timeout = click.option(
    "--timeout",
    "timeout_s",
    type=click.FloatRange(min=0.1),
    default=_CHANGE_TIMEOUT_S,
    show_default=True,
    help="Seconds.",
)
_history = click.option(
    "--history",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Append each call and its answer to this file, for `raftframe linearize`.",
)
_event_logs = click.option(
    "--event-logs",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write the events of each server to a file in this directory, for `raftframe validate`.",
)
_amount = click.argument("amount", type=click.IntRange(min=1, max=10**18))
_AMOUNT_SETTINGS: Final = {"ignore_unknown_options": True}  # -5 is a wrong amount, no option


def _report_errors(command: Callable[P, None]) -> Callable[P, None]:
    """Print expected errors of *command* as one sentence, without a traceback."""

    @wraps(command)
    def wrapped(*args: P.args, **kwargs: P.kwargs) -> None:
        try:
            command(*args, **kwargs)
        except (CommsError, StorageError, ServerError, TimeoutError, ValueError, OSError) as error:
            raise click.ClickException(str(error)) from error

    return wrapped


def _client_options(command: Callable[P, None]) -> Callable[P, None]:
    """Add the options of every command that is a client of the cluster."""
    return _servers(_key(_timeout(_report_errors(command))))


@click.group()
def main() -> None:
    """A bank with one account, on a cluster of servers."""


@main.command()
@click.argument("file", type=click.Path(path_type=Path))
@_report_errors
def key(file: Path) -> None:
    """Create a cluster key in FILE, which only you can read."""
    try:
        ClusterKey.random().write(file)
    except FileExistsError:
        raise click.ClickException(f"{file} exists, and keys are never replaced: choose another file") from None
    click.echo(f"{file}: a new key; give it to all servers and clients of the cluster, and to nobody else")


@main.command()
@click.option("--identity", required=True, help="The name of this server.")
@_servers
@_key
@click.option(
    "--data", type=click.Path(file_okay=False, path_type=Path), required=True, help="The directory of its log."
)
@click.option("--create", is_flag=True, help="Create a new log. Only for the first start of a server.")
@click.option(
    "--snapshot-every",
    type=click.IntRange(min=0),
    help=f"Take a snapshot after this many entries. {SNAPSHOT_EVERY} by default; 0: never.",
)
@_event_logs
@click.option(
    "--join", is_flag=True, help="Wait until `bank add` makes this new server a member. Use it with --create."
)
@click.option(
    "--log-level",
    type=click.Choice(["info", "warning", "error"]),
    default="info",
    show_default=True,
    help="What to log to standard error: elections, refused peers, or only exceptions.",
)
@_report_errors
def serve(
    identity: str,
    servers: Mapping[ServerId, Address],
    key: ClusterKey,
    data: Path,
    create: bool,
    snapshot_every: int | None,
    event_logs: Path | None,
    join: bool,
    log_level: str,
) -> None:
    """Run one server until it is interrupted. A leader then hands its leadership over."""
    from bank_app.udp_server import SERVER_OPTIONS, UDPBankTellerServer

    if identity not in servers:
        raise click.UsageError(f"{identity} is not one of the servers {', '.join(servers)}")
    logging.basicConfig(level=log_level.upper(), format="%(asctime)s %(levelname)s %(message)s")
    ended = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        before = signal.signal(number, lambda *_: ended.set())
        click.get_current_context().call_on_close(partial(signal.signal, number, before))
    host, port = servers[identity]
    options = evolve(SERVER_OPTIONS, snapshot_every=snapshot_every, snapshot_keeps=snapshot_every or 0)
    server = UDPBankTellerServer(
        identity, servers, key=key, data=data, create=create, options=options, event_logs=event_logs, join=join
    )
    try:
        server.start()
        log = "a new, empty log" if create else f"a log of {server.status().last_index} entries"
        click.echo(f"{identity} listens at {host}:{port} with {log} in {server.path}; Ctrl-C stops it")
        while not ended.wait(_LOOK_EVERY_S) and server.status().phase.is_up:
            pass
    finally:
        server.stop()
    status = server.status()
    if server.server.error is not None:
        raise click.ClickException(f"{identity} has failed {status.reason}")
    click.echo(f"{identity} has stopped")


@main.command()
@_history
@_client_options
def query(servers: Mapping[ServerId, Address], key: ClusterKey, timeout_s: float, history: Path | None) -> None:
    """Print the balance."""
    _ask(Query(), servers, key, timeout_s, history)


@main.command(context_settings=_AMOUNT_SETTINGS)
@_amount
@_history
@_client_options
def credit(
    amount: int, servers: Mapping[ServerId, Address], key: ClusterKey, timeout_s: float, history: Path | None
) -> None:
    """Add AMOUNT to the account."""
    _ask(Credit(amount), servers, key, timeout_s, history)


@main.command(context_settings=_AMOUNT_SETTINGS)
@_amount
@_history
@_client_options
def debit(
    amount: int, servers: Mapping[ServerId, Address], key: ClusterKey, timeout_s: float, history: Path | None
) -> None:
    """Take AMOUNT out of the account, unless the balance is smaller."""
    _ask(Debit(amount), servers, key, timeout_s, history)


@main.command()
@_client_options
def status(servers: Mapping[ServerId, Address], key: ClusterKey, timeout_s: float) -> None:
    """Print the status of every server. Exit with 1 if none answers."""
    with bank_client(servers, key) as client:
        answers = {server: client.status(server, timeout_s=timeout_s) for server in servers}
        members = current_members(client, timeout_s=min(timeout_s, 1.0)) if any(answers.values()) else None
        answers |= {name: client.status(name, timeout_s=timeout_s) for name in client.servers if name not in servers}
    for server, answer in answers.items():
        click.echo(answer or f"{server} does not answer")
    if members is not None and (members.learners or {*members.voters} != {*servers}):
        click.echo(f"the members are {members}")
    if not any(answers.values()):
        sys.exit(1)


@main.command()
@click.argument("server", metavar="NAME=ADDRESS:PORT", callback=_read_servers)
@_servers
@_key
@_change_timeout
@_report_errors
def add(
    server: Mapping[ServerId, Address], servers: Mapping[ServerId, Address], key: ClusterKey, timeout_s: float
) -> None:
    """Add a server that runs with `bank serve --create --join`. It gets a vote when it has the log."""
    if len(server) > 1:
        raise click.UsageError("add one server at a time")
    ((name, address),) = server.items()
    with bank_client(servers, key) as client:
        _report_change(add_member(client, name, address, timeout_s=timeout_s))


@main.command()
@click.argument("name")
@_servers
@_key
@_change_timeout
@_report_errors
def remove(name: str, servers: Mapping[ServerId, Address], key: ClusterKey, timeout_s: float) -> None:
    """Remove the server NAME from the cluster. Stop it afterwards."""
    with bank_client(servers, key) as client:
        _report_change(remove_member(client, name, timeout_s=timeout_s))


def _report_change(outcome: Outcome) -> None:
    click.echo(describe_change(outcome), err=not isinstance(outcome, Done))
    if not isinstance(outcome, Done):
        sys.exit(1 if isinstance(outcome, Refused) else UNKNOWN)


@main.command()
@click.option("--servers", "count", type=click.IntRange(1, _MAX_SERVERS), default=3, show_default=True)
@click.option(
    "--data",
    type=click.Path(file_okay=False, path_type=Path),
    help="Keep logs and key in this directory. By default they are deleted at the end.",
)
@_history
@_event_logs
@_report_errors
def cluster(count: int, data: Path | None, history: Path | None, event_logs: Path | None) -> None:
    """Start a cluster on this machine, one process for each server, and read commands."""
    from bank_app.teller import Teller
    from bank_app.udp_server import udp_bank

    with ExitStack() as stack:
        directory = data if data is not None else Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bank-")))
        make_private_folder(directory)
        key_file = directory / "cluster.key"
        if not key_file.exists():
            ClusterKey.random().write(key_file)
        running = stack.enter_context(
            udp_bank(count, data=directory, key=ClusterKey.read(key_file), event_logs=event_logs)
        )
        for log in sorted(directory.glob("*.sqlite-joins")):  # servers that the prompt has added in an earlier run
            running.admit(log.name.removesuffix(".sqlite-joins"))
        running.start_all()
        leader = running.wait_for_leader()
        servers = ",".join(f"{name}={host}:{port}" for name, (host, port) in running.addresses.items())
        click.echo(f"{count} servers are up and {leader} is the leader; logs are in {directory}")
        click.echo(f"from another terminal: bank query --servers {servers} --key-file {key_file}")
        client = stack.enter_context(bank_client(running.addresses, running.key))
        Teller(running, client, stack.enter_context(_opened(history))).run(sys.stdin)


def _opened(path: Path | None) -> AbstractContextManager[HistoryFile | None]:
    """Open the history at *path*, if there is one."""
    return nullcontext() if path is None else closing(HistoryFile(path))


def _ask(
    operation: Operation,
    servers: Mapping[ServerId, Address],
    key: ClusterKey,
    timeout_s: float,
    history: Path | None,
) -> None:
    with bank_client(servers, key) as client, _opened(history) as file:
        outcome = ask_bank(client, operation, file, timeout_s=timeout_s)
    done = isinstance(outcome, Done) and isinstance(outcome.answer, Balance)
    click.echo(describe_outcome(outcome), err=not done)
    if not done:
        sys.exit(1 if isinstance(outcome, Done | Refused) else UNKNOWN)


if __name__ == "__main__":
    main()
