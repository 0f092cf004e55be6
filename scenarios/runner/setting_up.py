"""Makes the dialect of an instance from its header. This is where a run imports the user's code.

A scenario without `system:` has the standard dialect. That one has the class methods `of`, `errors_in_header` and
`parts_from_statements`, since it builds its system from further headers.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache, partial
from pathlib import Path
from typing import Any, Final, cast

from attrs import evolve

from checker.errors import UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.environment import MAX_DELAY
from checker.model.faults.without import WITHOUT, left_out, require_known, split_settings, without_setting
from checker.model.faults.write_faults import SLOW_DISK
from checker.model.late_threads import request_if_named
from checker.model.live import DEADLINE_SUFFIX
from checker.model.preemption import JOB_THREADS
from checker.model.properties import as_property
from checker.model.step_runner import NOT_USER_CODE
from checker.model.support.advice import phrase
from checker.model.support.programs import programs_of
from checker.model.system import Bounds, System
from checker.model.temporal import Eventually, TemporalProperty
from scenarios.dialects import STANDARD_DIALECT, STANDARD_NAME, dialect_reference, imported
from scenarios.language.diagnostics import Diagnostic, Severity
from scenarios.language.header import property_name, settings_text
from scenarios.language.loaded import Header, Instance, LoadedFile
from scenarios.language.loader import vocabulary_without_import
from scenarios.language.terms import Amount, Span
from scenarios.language.tree import Advance, Sweep, walk_all
from scenarios.language.vocabulary import Vocabulary
from scenarios.runner.dialect import Dialect, Overrides
from scenarios.runner.errors import SetupError
from scenarios.runner.importing import Folders, common_modules, folders_of, imported_from, importing_from
from scenarios.runner.own_code import check_reference, folder_above
from scenarios.runner.user_code import (
    file_and_name,
    folders_of_files,
    is_adapter,
    load_name,
    load_system,
    located,
    module_of,
    reported_name,
)

NO_OVERRIDES: Final = Overrides()


def _system_of(header: Header, path: str) -> str:
    """Return the reference of the header's system, with the whole path of its file."""
    assert header.system is not None, "the standard dialect makes its own system"
    return located(header.system, "" if header.is_system_replaced else path)


def named_system(instance: Instance) -> str:
    """Return the name of the system of *instance* without importing it."""
    header = instance.header
    return STANDARD_NAME if header.system is None else reported_name(_system_of(header, instance.path))


def _references(header: Header, path: str) -> list[tuple[str, str]]:
    """Return the key and the reference of each object that the header of a file with `system:` names."""
    properties = [("invariant", each) for each in header.invariants] + [
        ("eventually", each) for each in header.temporal
    ]
    properties += [("recovered", header.recovered)] if header.recovered else []
    system = [("system", _system_of(header, path))] if header.system else []
    return [*system, *((key, located(each, path)) for key, each in properties)]


def code_folders(instance: Instance, state_map: str | None = None) -> Folders:
    """Return the folders with the modules of *instance*, for `importing_from`, or () if it names no code."""
    return _folders(instance.header, instance.path, state_map)


def _folders(header: Header, path: str, state_map: str | None = None) -> Folders:
    if header.system is not None:
        references = [reference for _key, reference in _references(header, path)]
        files = folders_of_files(references)
        # A system's file must import the modules beside it, and not those of another checkout beside the scenario.
        # Releases take a module that a header names from beside the scenario, so such a file keeps that order.
        modules = (re.split("[.:]", name)[0] for name in (*references, header.app or "") if ".py:" not in name)
        keeps_place = _is_here(references[0]) and common_modules(folders_of(path)).isdisjoint(modules)
        beside = files if keeps_place or files[-1] != Path.cwd() else files[:-1]
        of_app = _folders(Header(app=header.app), path)
        return tuple(dict.fromkeys((*beside, *of_app, *folders_of(path))))
    named = [name for name in (header.app, state_map or header.state_map, *header.invariants) if name and ":" in name]
    above = [(Path(path).resolve().parent / up).resolve() for up in map(folder_above, named) if up]
    return tuple(dict.fromkeys((*above, *folders_of(path)))) if named else ()


def _is_here(reference: str) -> bool:
    """Check whether *reference* names a file whose modules are in the current folder."""
    file, _ = file_and_name(reference)
    return file is not None and module_of(file)[1] == Path.cwd()


def errors_in_header(instance: Instance, *, state_map: str | None = None) -> Iterator[SetupError]:
    """Yield the errors in the options, the members and the references to code. This imports no code of the user."""
    folders = code_folders(instance, state_map)
    if instance.header.system is None:
        yield from imported(STANDARD_DIALECT).errors_in_header(instance, folders, state_map)
        return
    if state_map is not None:
        yield SetupError.about("system", "--mutant and --state-map do not change a system of your own; leave them out")
    app = [("app", instance.header.app)] if instance.header.app and ":" in instance.header.app else []
    for key, reference in (*_references(instance.header, instance.path), *app):
        try:
            check_reference(key, reference, folders)
        except SetupError as error:
            yield error


def parts_from_statements(instance: Instance) -> frozenset[str]:
    """Return the parts of the setup that the statements of *instance* bring in, such as features."""
    if instance.header.system is not None:
        return frozenset(instance.needs)
    return frozenset(imported(STANDARD_DIALECT).parts_from_statements(instance))


def vocabulary_by_import(path: str, header: Header) -> Vocabulary:
    """Return the words of the system that *header* names. Raise UsageError if it cannot be made."""
    if header.system is None:
        return vocabulary_without_import(path, header)
    with importing_from(_folders(header, path)), programs_of(path):
        system = _load_system(header, path)
        with suppress(UsageError):  # `own_dialect` reports it, at its line
            system = with_named_settings(system, header.settings)  # they may change its events
        names = tuple(abilities_of(system).settings)
        words = dialect_class(system).vocabulary_for(system, path, header)
        return evolve(
            words, settings=names, left_out=left_out(system), on_refused_words=partial(request_if_named, system)
        )


def dialect_class(system: System) -> type[Dialect]:
    """Return the dialect for *system*."""
    reference = dialect_reference(system)
    return Dialect if reference is None else cast(type[Dialect], imported(reference))


def _load_system(header: Header, path: str) -> System:
    """Return the system of *header*.

    A header may come from a stranger, so it calls no function of an installed package.
    """
    reference = _system_of(header, path)
    if not header.is_system_replaced:
        _check_named("system", reference, header, path)
    for name in _shadowed_imports(reference, folders_of(path), _folders(header, path)):
        raise UsageError(
            f"{header.system} would get the module `{name}` from beside the scenario, and not its own: rename one of "
            "the two, or move the scenario to the system"
        )
    named = load_name(reference, "a system")
    is_maker = callable(named) and not all(hasattr(named, member) for member in ("initial", "step"))
    file = str(getattr(inspect.getmodule(named), "__file__", "<"))
    if is_maker and not header.is_system_replaced and file.startswith(NOT_USER_CODE):
        raise UsageError(f"{header.system} is installed, and a header calls only your own functions: wrap it in one")
    takes_servers = not callable(named) or "servers" in inspect.signature(named).parameters
    servers = dialect_class(named).size_for(named, header.server_count, path) if takes_servers else None
    system = load_system(reference, servers)
    if len(set(map(str, system.actors))) < len(system.actors):
        raise UsageError(f"two actors of {header.system} have the same name as a string")
    has_wrong_size = header.server_count not in (None, len(system.actors)) and not takes_servers
    if has_wrong_size and is_adapter(system):
        system = load_system(reference, dialect_class(system).size_for(system, header.server_count, path))
    elif has_wrong_size and not header.is_system_replaced:
        raise UsageError(f"{header.system} takes no `servers`, and has {len(system.actors)} actors: remove `servers:`")
    return with_recovery(system, header, path)


@cache  # only the first import with the *searched* folders shows them
def _shadowed_imports(reference: str, folders: Folders, _searched: Folders) -> list[str]:
    """Import a system. Return its modules in the current folder that a scenario with *folders* has replaced."""
    if not _is_here(reference) or folders[0] in folders_of_files([reference]):
        return []
    unloaded = common_modules(folders) - sys.modules.keys()
    load_name(reference, "a system")
    return imported_from(folders[0], unloaded)


def with_recovery(system: System, header: Header, path: str) -> System:
    """Return *system*, or a `Service` of it if *header* has the condition `recovered`. Raise UsageError."""
    if header.recovered is None:
        return system
    from checker.workloads.service import recovering  # slow to import

    if dialect_reference(system) is not None:
        raise UsageError(f"{header.system} has its own recovery check; `recovered` is for a plain system")
    reference = located(header.recovered, path)
    _check_named("recovered", reference, header, path)
    return recovering(system, load_name(reference, "a condition"), dict(header.fairness))


def _check_named(key: str, reference: str, header: Header, path: str) -> None:
    """Raise UsageError if *reference* names nothing. The caller adds the header to the message."""
    try:
        check_reference(key, reference, _folders(header, path))
    except SetupError as error:
        raise UsageError(error.problem) from error


def dialect_of(instance: Instance, overrides: Overrides = NO_OVERRIDES) -> Dialect:
    """Return the dialect of *instance*. Raise SetupError.

    This imports user code inside `importing_from`. The caller must run the scenario inside it, too.
    """
    for error in () if overrides.system else errors_in_header(instance, state_map=overrides.state_map):
        raise error
    header = instance.header if overrides.seed is None else evolve(instance.header, seed=overrides.seed)
    with importing_from(code_folders(instance, overrides.state_map)):
        header = evolve(header, invariants=distinct_invariants(header, instance.path))
        if header.system or overrides.system:
            dialect = own_dialect(header, instance.path, instance.needs, system=overrides.system)
            if needed := _needed_settings(instance, dialect):
                header = evolve(header, settings=(*header.settings, *((name, "true") for name in needed)))
                dialect = own_dialect(header, instance.path, instance.needs, system=overrides.system)
                dialect.completes_writes |= SLOW_DISK in needed
            dialect.own_properties += overrides.properties
            return dialect
        return cast(Dialect, imported(STANDARD_DIALECT).of(evolve(instance, header=header), overrides))


def _needed_settings(instance: Instance, dialect: Dialect) -> list[str]:
    """Return the settings that *instance* leaves open, and that its lines need to be true.

    A `sweep` must see the writes. A duration must include the sleeps of jobs, which an atomic job takes all at once.
    """
    settings, chosen = abilities_of(dialect.system).settings, dict(dialect.header.settings)
    return [
        name
        for name, needs_it in ((SLOW_DISK, lambda node: isinstance(node, Sweep)), (JOB_THREADS, _is_duration))
        if name not in chosen
        and [*settings.get(name, ())] == [False, True]
        and any(map(needs_it, walk_all(instance.statements)))
    ]


def _is_duration(node: object) -> bool:
    return isinstance(node, Advance) or (isinstance(node, Amount) and node.unit == "ms")


def distinct_invariants(header: Header, path: str) -> tuple[str, ...]:
    """Return the invariants of *header*, each once. Raise SetupError if two different ones have the same name."""
    by_name: dict[str, str] = {}
    for reference in header.invariants:
        name = property_name(reference)
        first = by_name.setdefault(name, reference)
        with _about("invariant"):
            if (
                first != reference
                and len({id(load_name(located(one, path), "a property")) for one in (first, reference)}) > 1
            ):
                raise UsageError(f"two properties are called `{name}`, {first} and {reference}; rename one of them")
    return tuple(by_name.values())


def own_dialect(
    header: Header, path: str, needs: Collection[str] = (), *, system: System | None = None, renames: bool = True
) -> Dialect:
    """Return the dialect of the system and the properties that *header* names. Raise SetupError.

    *system* is that system, if the caller has made it. With *renames*, a property has the name of its variable.
    """
    with _about("system"):
        system = _load_system(header, path) if system is None else system
        require_known(system, left_out(system), phrase(WITHOUT))
        require_known(system, header.without, f"[tool.raftframe]: {WITHOUT}")
        header = leaving_out(header, system, header.without)
    with _about("settings"):
        system = with_named_settings(system, header.settings)
    with _about("system"):
        dialect = dialect_class(system)(system, header, needs)
    with _about("network" if header.network else "system"):
        abilities_of(system).validate_network(dialect.network, Bounds())
    for key, reference in _references(evolve(header, recovered=None), path)[1:]:
        with _about(key):
            given, name = load_name(reference, "a property"), property_name(reference)
            if key == "eventually":
                temporal = given if isinstance(given, TemporalProperty) else Eventually(given)
                dialect.temporal_properties += (evolve(temporal, name=name) if renames else temporal,)
            elif isinstance(given, TemporalProperty):
                raise UsageError(f"{name} is a temporal property; write the header `eventually:`")
            else:
                dialect.own_properties += (dialect.own_property(given, name) if renames else as_property(given),)
    dialect.references = _references(header, path)
    lines = {"servers": header.server_count, "network": header.network, "seed": header.seed}
    dialect.headers |= {"settings": settings_text(dialect.header.settings)} if dialect.header.settings else {}
    lines_of_search = {"fairness": ", ".join(map("=".join, header.fairness)) or None}
    dialect.headers |= {key: str(value) for key, value in (lines | lines_of_search).items() if value is not None}
    return dialect


def leaving_out(header: Header, system: System, names: Collection[str]) -> Header:
    """Return *header* with the setting that takes the faults and demands *names* from *system*."""
    settings = dict(header.settings)
    added = without_setting(system, {*names, *split_settings(settings)[0]}) if names else {}
    return evolve(header, settings=tuple((settings | added).items()))


def with_named_settings(system: System, texts: Iterable[tuple[str, str]]) -> System:
    """Return *system* with the settings whose values have these *texts*. Raise UsageError for an unknown one."""
    values = named_settings(system, texts)
    return cast(Any, system).with_settings(values) if values else system


def named_settings(system: System, texts: Iterable[tuple[str, str]]) -> dict[str, Any]:
    """Return the values that have these *texts*, by their setting. Raise UsageError for an unknown one."""
    texts = tuple(texts)
    known = abilities_of(system).settings if texts else {}
    values: dict[str, Any] = {}
    for name, text in texts:
        if name not in known and name.endswith(DEADLINE_SUFFIX):
            if abilities_of(system).deadlines is None:
                raise UsageError(f"a deadline needs a {phrase('RaftAdapter')} with a clock")
            values[name] = text  # the system checks it
            continue
        if name == WITHOUT and abilities_of(system)._leaving_out:
            require_known(system, split_settings({name: text})[0], f"the setting {WITHOUT}")
            values[name] = text
            continue
        if name == MAX_DELAY and name not in known:
            values[name] = _max_delay_of(system, text)
            continue
        if name not in known:
            way_out = did_you_mean(name, known) if known else "it declares none"
            raise UsageError(f"the system has no setting {name!r}; {way_out}")
        values[name] = _value_of(name, text, known[name])
    return values


def _max_delay_of(system: System, text: str) -> object:
    """Return the seconds in *text*, which the system checks. Raise UsageError if it can have no bound on delays."""
    if not hasattr(system, "_max_delay_ms"):
        if dialect_reference(system) is not None:
            raise UsageError(f"a {type(system).__name__} sets the timers of its nodes itself: leave {MAX_DELAY} out")
        raise UsageError(f"{MAX_DELAY} needs a clock: wrap the system in a Service with tick_period_s")
    try:
        return float(text)
    except ValueError:
        return text


def with_other_settings(instance: Instance, system: System) -> Iterator[Instance]:
    """Yield *instance* with each value but the default of each setting of *system*, as `--setting` would choose it.

    One setting changes at a time. Of a range, such as one of seeds, only the last value is taken.
    """
    header = instance.header
    for name, values in abilities_of(system).settings.items():
        for value in values[1:][-1:] if isinstance(values, range) else values[1:]:
            pair = name, text_of_setting(value)
            settings, replaced = (*header.settings, pair), (*header.replaced_settings, pair)
            yield evolve(instance, header=evolve(header, settings=settings, replaced_settings=replaced))


def _value_of(name: str, text: str, values: Sequence[Any]) -> Any:
    if isinstance(values, range):  # of seeds, and too long to go through
        if re.fullmatch("-?[0-9]{1,18}", text) and int(text) in values:
            return int(text)
        raise UsageError(f"the setting {name} has no value {text!r}; write a number from {values[0]} to {values[-1]}")
    for value in values:
        if text_of_setting(value) == (text if isinstance(value, str) else text.lower()):
            return value
    raise UsageError(f"the setting {name} has no value {text!r}; {did_you_mean(text, map(text_of_setting, values))}")


def text_of_setting(value: object) -> str:
    """Return *value* as a header and `--setting` write it: `false`, `none`, `64`."""
    return value if isinstance(value, str) else str(value).lower()


@contextmanager
def _about(key: str) -> Iterator[None]:
    """Turn a UsageError into a SetupError about the header line *key*."""
    try:
        yield
    except UsageError as error:
        raise SetupError.about(key, f"{error}") from error


def diagnostic_of(error: SetupError, instance: Instance, severity: Severity = Severity.ERROR) -> Diagnostic:
    """Return *error* as a diagnostic at its header line, or at the first line of the file."""
    lines = instance.header.lines
    line = lines.get(error.key) or (lines.get("requires") if error.key == "options" else None)
    if line is None:
        return Diagnostic(severity, str(error), Span(instance.path, 1, 1, 1), binding=instance.binding)
    binding = instance.binding if "$" in line.code else ()
    return Diagnostic(severity, str(error), line.span(), line.raw, binding=binding)


def header_errors(file: LoadedFile) -> Iterable[Diagnostic]:
    """Return an error for each missing thing that the header of *file* names. The user's code is not imported."""
    found: dict[str, Diagnostic] = {}
    for instance in file.instances:
        for error in errors_in_header(instance):
            found.setdefault(str(error), diagnostic_of(error, instance))
    return found.values()
