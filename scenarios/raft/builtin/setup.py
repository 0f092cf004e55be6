"""Builds the parts of a cluster from a scenario's header: application, rules, options and timing.

A header names applications and state maps by dotted path, `package.module:Class`, so that the runner depends on none of
them. The module of an application may have a function `parse_operation(text)`, which parses the commands of its
clients.
"""

from __future__ import annotations

import importlib
import inspect
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, TypeAlias

from attrs import evolve, field, fields, frozen

from checker.errors import USER_ERRORS, UsageError
from checker.model.describing.description import show
from checker.model.properties import Invariant, Monitor, Property, StepRule
from checker.model.step_runner import describe_error
from checker.raft.builtin.application import application_property, problem_with_parameters
from checker.raft.builtin.system import OperatorEvent, RaftSystem, Request
from checker.raft.builtin.timers import votes_restart_the_timer
from raftframe import Options, StandardStateMap
from raftframe.api import AppAPI
from raftframe.checked_app import CheckedApp, checked
from raftframe.comms.wire import Codec
from scenarios.language.header import property_name
from scenarios.language.loaded import Header, Instance
from scenarios.language.tree import Eventually, Explore, Repeat, Statement, Vary, Whenever, walk_all
from scenarios.raft.checks import first_word, uses_the_bank
from scenarios.raft.clock import ScenarioTiming
from scenarios.raft.reader import written_command
from scenarios.raft.tree import Change, Client, Start, VaryRequest
from scenarios.raft.words import OPTION_OF
from scenarios.runner.dialect import Overrides
from scenarios.runner.errors import SetupError
from scenarios.runner.importing import Folders
from scenarios.runner.own_code import check_reference, split_reference
from scenarios.runner.user_code import load_name

STANDARD_RULES = "none"
BANK = "bank_app.app:BankingApp"
RECORDING = "raftframe.api.app:RecordingApp"
STORE = "scenarios.raft.store:KeyValueStore"
_SWITCH = {"on": True, "off": False}

_STANDARD_OPTIONS = Options().for_scenarios()
_TIMER_RULE = "checker.raft.builtin.timers:votes_restart_the_timer"  # it takes the system, unlike a user's function


@frozen
class RaftParts:
    """The parts that a cluster is built from. `headers` has the header lines of a scenario that builds the same one."""

    servers: tuple[str, ...]
    states: StandardStateMap
    parse: Callable[[str], Hashable]
    timing: ScenarioTiming
    seed: int
    headers: Mapping[str, str] = field(factory=dict)
    make_states: Callable[[], StandardStateMap] | None = None  # makes `states` again, also in another process
    codec: Codec = field(factory=Codec)
    joining: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()
    orders: tuple[OperatorEvent, ...] = ()  # orders that a search may give, beside those that the options allow
    requests: tuple[Request, ...] = ()  # requests that the clients of a search may send
    own_states: Mapping[str, StandardStateMap] = field(factory=dict)  # for servers with options of their own
    own_properties: tuple[Property, ...] = ()  # written by the user
    commands: tuple[str, ...] = ("x",)  # the texts of the numbered commands of a search
    delivers_twice: bool = False  # the network of the search is `ever-sent`
    are_spares_running: bool = False  # in the search, the servers that are `joining` have run from the beginning
    event_logs: Path | None = None  # the folder for the event logs of real servers

    def system(self, requests: Iterable[Request] = (), *, lost_disks: bool = False) -> RaftSystem:
        """Return the cluster as a system for the checker. Its clients may also send *requests*."""
        return RaftSystem(
            self.states,
            servers=len(self.servers),
            requests=(*self.requests, *requests),
            orders=self.orders,
            joining=self.joining,
            learners=self.learners,
            own_states=self.own_states,
            lost_disks=lost_disks,
        )

    def in_a_line(self, text: str) -> str:
        """Return the *text* of a search's request as a line writes it.

        The requests of a scenario have such words already. Those of the command line have the command itself.
        """
        return written_command(text) if text in self.commands else text

    def problem_in(self, mode: str) -> str | None:
        """Return the first part of the setup that *mode* does not support, or None.

        Real servers have equal options, and store before they go on.
        """
        if mode == "sim":
            return None
        if self.own_states:
            return f"the mode {mode} has no servers with options of their own ({', '.join(self.own_states)})"
        if self.states.options.async_storage:
            return f"the mode {mode} has no servers that store later (async_storage)"
        return None


def errors_in_parts(instance: Instance, folders: Folders, state_map: str | None) -> Iterator[SetupError]:
    """Yield the errors in the options, the members and the references to code. This imports nothing."""
    header, rules = instance.header, state_map or instance.header.state_map
    checks: tuple[Callable[[], object], ...] = (
        lambda: _options_of(instance),
        lambda: _timing(dict(header.options)),
        lambda: check_application(header.app, folders),
        lambda: check_state_map(rules, folders),
        *(
            partial(check_reference, "invariant", each, folders, problem_with_parameters)
            for each in header.invariants
            if each != _TIMER_RULE
        ),
    )
    for check in checks:
        try:
            check()
        except SetupError as error:
            yield error


def check_application(name: str | None, folders: Sequence[Path]) -> None:
    """Raise SetupError if the application *name* cannot exist."""
    if name is not None and name != "bank":
        if ":" not in name:
            raise SetupError.about("app", f"{name!r} is not a dotted path; write bank, or package.module:Class")
        check_reference("app", name, folders)


def check_state_map(name: str | None, folders: Sequence[Path]) -> None:
    """Raise SetupError if the state map *name* cannot exist."""
    if name is None or name == STANDARD_RULES:
        return
    if ":" in name:
        check_reference("state_map", name, folders)
    else:
        mutant(name)


def _application_of(instance: Instance) -> str:
    """Return the file's application. Without `app:`, a file that sends `credit`, `debit` or `query` gets the bank."""
    return instance.header.app or (BANK if uses_the_bank(walk_all(instance.statements)) else STORE)


def _founders(header: Header) -> tuple[str, ...]:
    """Return the servers that are members from the start."""
    settings = dict(header.settings)
    outsiders = settings.pop("outsiders", "0")
    if settings or outsiders not in map(str, range(len(header.servers))):
        problem = "this file takes `options:`; the only built-in setting is `outsiders`, a number of servers"
        raise SetupError.about("settings", problem)
    return header.servers[: len(header.servers) - int(outsiders)]


def _options_of(instance: Instance) -> tuple[Options, dict[str, Options]]:
    """Return the common options, and the options of each server."""
    header, options = instance.header, dict(instance.header.options)
    needs = (*instance.needs, "reads") if _application_of(instance) == STORE and _may_read(instance) else instance.needs
    common = parse_options(options, needs)
    joining = _joining(header, instance.statements)
    if joining and not common.membership:
        names = ", ".join(joining)
        raise SetupError.about("servers", f"{names} can only join later: add `requires: membership`")
    names_servers = any(text.startswith("s") for text in options.values())
    return common, {one: parse_options(options, needs, one) if names_servers else common for one in header.servers}


def _may_read(instance: Instance) -> bool:
    """Check whether the store needs the option for reads. Endless runs cannot have it, since its state grows."""
    nodes = [*walk_all(instance.statements)]
    searches = [{*map(type, node.options)} for node in nodes if isinstance(node, Explore)]
    is_endless = any(Vary in options and options & {Eventually, Whenever} for options in searches)
    is_endless |= any(isinstance(node, Repeat) and node.count is None for node in nodes)
    commands = (first_word(node.words) for node in nodes if isinstance(node, Client | VaryRequest) and node.words)
    return not is_endless or not {"get", "read", ""}.isdisjoint(commands)


def parts_of(instance: Instance, overrides: Overrides) -> RaftParts:
    """Return the parts of *instance*. This imports the user's code. Raise SetupError."""
    header, seed, state_map = instance.header, overrides.seed, overrides.state_map
    chosen = seed if seed is not None else header.seed
    app, parse = find_application(_application_of(instance))
    options = dict(header.options)
    timing = _timing(options)
    rules = state_map or header.state_map
    common, each = _options_of(instance)
    make_states = _states_maker(rules, app, common)
    return RaftParts(
        servers=_founders(header),
        states=make_states(),
        parse=parse,
        timing=timing,
        seed=chosen or 0,
        headers=_headers(header, state_map, chosen),
        make_states=make_states,
        codec=codec_of(app.app),
        joining=_joining(header, instance.statements),
        event_logs=overrides.event_logs,
        learners=tuple(options.get("learners", "").split()),
        own_states={server: _states_maker(rules, app, own)() for server, own in each.items() if own != common},
        own_properties=tuple(_named_property(each, make_states) for each in header.invariants),
    )


def _named_property(reference: str, make_states: Callable[[], StandardStateMap]) -> Property:
    given = load_named(reference, "invariant")
    if given is votes_restart_the_timer:  # it runs the rules again, to see their timers
        given = votes_restart_the_timer(RaftSystem(make_states()))
    return own_property(given, reference)


def parts_from_statements(instance: Instance) -> frozenset[str]:
    """Return the parts of the setup that the statements of *instance* bring in: features, servers, the app."""
    return frozenset((*instance.needs, *_joining(instance.header, instance.statements), _application_of(instance)))


def _joining(header: Header, statements: tuple[Statement, ...]) -> tuple[str, ...]:
    """Return the servers that statements start or add, and that `servers:` does not have."""
    adding = (node for node in walk_all(statements) if isinstance(node, Start | Change))
    named = {selector.name for node in adding for selector in node.servers if selector.kind == "server"}
    return tuple(sorted({*named, *header.servers} - {*_founders(header)}))


def _headers(header: Header, state_map: str | None, seed: int | None) -> dict[str, str]:
    lines = {
        "app": header.app,
        "options": ", ".join(map("=".join, header.options)),
        "requires": ", ".join(header.requires),
        "state_map": state_map or header.state_map,
        "invariant": ", ".join(header.invariants),
        "seed": None if seed is None else str(seed),
    }
    return {name: text for name, text in lines.items() if text}


def plain_parts(
    servers: int,
    states: StandardStateMap | None = None,
    parse: Callable[[str], Hashable] = str,
    headers: Mapping[str, str] | None = None,
) -> RaftParts:
    """Return the parts for a program, with default timing. *headers* should describe *states* and *parse*."""
    from raftframe.api.app import RecordingApp

    names = tuple(f"s{number}" for number in range(1, servers + 1))
    return RaftParts(names, states or StandardStateMap(RecordingApp()), parse, ScenarioTiming(), 0, headers or {})


Application: TypeAlias = tuple[CheckedApp, Callable[[str], Hashable]]


# --- the application -------------------------------------------------------------------------------------------------


_APP_METHODS = (
    "initial_state(self), which returns the first state",
    "problem_with(self, command), which returns None if the command may enter the log",
    "apply(self, state, command), which returns Applied(state, answer)",
)


def find_application(name: str | None) -> Application:
    """Return the application *name* (`bank`, or `package.module:Class`), and the function that parses its commands.

    Without a name, the application records its commands. Only a class with the methods of an application is called.
    """
    path = RECORDING if name is None else BANK if name == "bank" else name
    if ":" not in path:
        check_application(path, ())
    named = load_named(path, "app")
    if isinstance(named, type) and not issubclass(named, AppAPI):
        lacking = "; and ".join(form for form in _APP_METHODS if getattr(named, form.partition("(")[0], None) is None)
        raise SetupError.about("app", f"{path} is {show(named):.100}, which lacks {lacking}")
    if not isinstance(named, AppAPI):
        raise SetupError.about(
            "app", f"{path} is {show(named):.100}; name a class with initial_state, problem_with and apply"
        )
    try:
        app = checked(named() if isinstance(named, type) else named)
        app.initial_state()
    except USER_ERRORS as error:
        raise SetupError.about("app", f"{path} cannot be made: it raised {describe_error(error)}") from error
    module = importlib.import_module(split_reference("app", path)[0])
    return app, getattr(module, "parse_operation", str)


def load_named(path: str, what: str) -> Any:  # Any: the user's object
    """Return the object that the header *what* names. Raise SetupError if the module or the name does not exist."""
    module, name = split_reference(what, path)
    try:
        return load_name(f"{module}:{name}", f"the header `{what}`")
    except UsageError as error:
        raise SetupError.about(what, f"{error}") from error


def rules_option(state_map: str) -> str:
    """Return the option of the command line that chooses *state_map*: a mutant's name, or `package.module:Class`."""
    return f"--state-map {state_map}" if ":" in state_map else f"--mutant {state_map}"


def codec_of(app: AppAPI) -> Codec:
    """Return the codec for the data of *app*.

    This is `CODEC` of its module, or a codec for plain values, collections, and the classes of that module.
    """
    module = importlib.import_module(type(app).__module__)
    codec = getattr(module, "CODEC", None)
    if codec is None:
        named = [(name, kind) for name, kind in vars(module).items() if isinstance(kind, type)]
        classes = [kind for name, kind in named if (kind.__module__, kind.__qualname__) == (module.__name__, name)]
        return Codec(kind for kind in classes if _has_bytes(kind))
    if not isinstance(codec, Codec):
        raise SetupError.about("app", f"CODEC of {module.__name__} must be a raftframe.comms.wire.Codec, not {codec!r}")
    return codec


def _has_bytes(kind: type) -> bool:
    try:
        Codec([kind])
    except ValueError:
        return False
    return True


# --- the rules -------------------------------------------------------------------------------------------------------


def _states_maker(name: str | None, app: AppAPI, options: Options) -> Callable[[], StandardStateMap]:
    """Return `find_states` with its arguments, to be called later.

    The standard rules are made without this module, so that other processes do not have to import it.
    """
    if name in (None, STANDARD_RULES):
        return partial(StandardStateMap, app, options)
    return partial(find_states, name, app, options)


def find_states(name: str | None, app: AppAPI, options: Options) -> StandardStateMap:
    """Return the standard rules (*name* None or `none`), those of a mutant, or those of `package.module:Class`."""
    if name is None or name == STANDARD_RULES:
        return StandardStateMap(app, options)
    if ":" not in name:
        return mutant(name)(app, options)
    named = load_named(name, "state_map")
    if not isinstance(named, type) or not issubclass(named, StandardStateMap):
        raise SetupError.about("state_map", f"{name} is {show(named):.100}; name a class derived from StandardStateMap")
    try:
        return named(app, options)
    except USER_ERRORS as error:
        raise SetupError.about("state_map", f"{name} cannot be made: it raised {describe_error(error)}") from error


def mutant(name: str) -> Callable[[AppAPI, Options], StandardStateMap]:
    """Return the rules with the planted bug *name*."""
    from checker.raft.mutants import find_mutant  # slow to import

    try:
        return find_mutant(name).states
    except UsageError as error:
        raise SetupError.about("state_map", f"{error}") from error


# --- properties ------------------------------------------------------------------------------------------------------


def own_property(given: object, reference: str) -> Property:
    """Return *given*, the object at *reference*, as a property of Raft. Raise SetupError if it cannot be one."""
    name = property_name(reference)
    if isinstance(given, Invariant | StepRule | Monitor):
        return evolve(given, name=name)
    if not inspect.isfunction(given):
        raise SetupError.about("invariant", f"{reference} is {show(given):.100}; name a function")
    try:
        return application_property(given, name)
    except UsageError as error:
        raise SetupError.about("invariant", f"{error}") from error


# --- the options -----------------------------------------------------------------------------------------------------


def parse_options(options: Mapping[str, str], needs: Collection[str] = (), server: str | None = None) -> Options:
    """Return the protocol's options from their texts, and ignore the runner's options.

    With *server*, return the options of this server. An option can be on at some servers only; without *server* it is
    then on. Options with the name of a feature in *needs* are on by default.
    """
    needs = {*needs, *(("linearizable_reads", "check_quorum") if "lease_reads" in needs else ())}
    needs = {OPTION_OF.get(feature, feature) for feature in needs}
    chosen: dict[str, Any] = {}  # Any: a switch or a number, as the field wants it
    for option in fields(Options):
        text, default = options.get(option.name), getattr(_STANDARD_OPTIONS, option.name)
        if isinstance(default, bool):
            chosen[option.name] = _switch(options, option.name, default or option.name in needs, server)
        elif text is not None:
            chosen[option.name] = _number(option.name, text)
    try:
        return Options(**chosen).for_scenarios()
    except ValueError as error:
        raise SetupError.about("options", f"{error}") from error


def _timing(options: Mapping[str, str]) -> ScenarioTiming:
    standard = ScenarioTiming()
    network = options.get("network", "steady")
    if network not in ("steady", "jitter"):
        raise SetupError.about("options", f"network={network} is neither steady (5 ms) nor jitter (1 to 10 ms)")
    election = options.get("election_timeout")
    heartbeat = options.get("heartbeat_interval")
    low = standard.election_ms[0] if election is None else _milliseconds("election_timeout", election)
    return ScenarioTiming(
        election_ms=(low, 2 * low),
        heartbeat_ms=standard.heartbeat_ms if heartbeat is None else _milliseconds("heartbeat_interval", heartbeat),
        latency_ms=(1, 10) if network == "jitter" else standard.latency_ms,
    )


def _switch(options: Mapping[str, str], name: str, default: bool, server: str | None) -> bool:
    text = options.get(name)
    if text is None:
        return default
    if text.startswith("s"):
        return server is None or server in text.split()
    if text not in _SWITCH:
        raise SetupError.about("options", f"{name}={text} is neither on nor off")
    return _SWITCH[text]


def _number(name: str, text: str) -> int:
    if not text.isdigit() or int(text) < 1:
        raise SetupError.about("options", f"{name}={text} is not a number of 1 or more")
    return int(text)


def _milliseconds(name: str, text: str) -> int:
    if text.endswith("ms"):
        return _number(name, text[:-2])
    return 1000 * _number(name, text[:-1]) if text.endswith("s") else _number(name, text)
