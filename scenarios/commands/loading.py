"""Finds and loads the scenario files of a command: files, folders, or single instances such as `file.scenario[N=3]`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from attrs import evolve, frozen

from checker.errors import UsageError
from checker.model.support.programs import programs_of
from checker.traces.fitting import counted
from scenarios.language.project import split_instance_id
from scenarios.saved_reports import scenarios_in

if TYPE_CHECKING:
    from scenarios.language.diagnostics import Diagnostic
    from scenarios.language.loaded import Binding, Instance, LoadedFile


@frozen
class FileSelection:
    """A loaded file and the instances to use. *binding* is the text in brackets, or None for all instances."""

    file: LoadedFile
    binding: str | None = None
    is_named: bool = False  # on the command line; otherwise it was found in a folder

    @property
    def picked(self) -> list[Instance]:
        """Return the instances of the file that the command line asks for."""
        return [one for one in self.file.instances if self.binding is None or one.id.endswith(f"[{self.binding}]")]

    def with_file(self, **changes: Any) -> FileSelection:
        """Return this selection with *changes* to the fields of its file."""
        return evolve(self, file=evolve(self.file, **changes))


def load_each(
    paths: Iterable[str], *, mode: str = "sim", system: str | None = None, settings: Binding = (), imports: bool = True
) -> Iterator[FileSelection]:
    """Load the scenario files in *paths*, and in sorted order those below each folder. Raise UsageError if one of
    *paths* does not exist.

    *system* and *settings* replace those of the headers. Without *imports*, no system is imported, and only its syntax
    is checked.
    """
    from scenarios.language.loader import load, load_if_fit, vocabulary_without_import
    from scenarios.runner.setting_up import vocabulary_by_import

    words = vocabulary_by_import if imports else vocabulary_without_import
    for text in paths:
        name, chosen = split_instance_id(text)
        place = place_of(name, system, imports=imports)
        if not place.exists():
            raise UsageError(f"there is no file or folder {name}")
        files = scenarios_in(place) if place.is_dir() else [place]
        if not files:
            raise UsageError(f"there is no .scenario file below {name}")
        read = load_if_fit if place.is_dir() else load  # a named file must fit the mode
        for file in files:
            loaded = read(file, mode=mode, vocabulary_of=words, system=system, settings=settings)
            yield FileSelection(loaded, chosen, is_named=not place.is_dir())


def place_of(name: str, system: str | None = None, *, imports: bool = True) -> Path:
    """Return the file or folder *name*, which may be a part of the portable suite.

    With *imports*, raise UsageError if *system*, or else that of the project, cannot run the suite.
    """
    from scenarios.dialects import NAMED_SYSTEMS, STANDARD_SYSTEM
    from scenarios.language.settings import project_system
    from scenarios.raft.adapter.portable import place_in_suite

    chosen = system or project_system()
    is_own = chosen not in (*NAMED_SYSTEMS, STANDARD_SYSTEM)
    return place_in_suite(name, chosen if imports and is_own else None) or Path(name)


def is_scenario_name(source: str) -> bool:
    """Check whether *source* names a scenario, one of its instances, or a file of the portable suite."""
    return place_of(split_instance_id(source)[0], imports=False).suffix == ".scenario"


def one_instance(source: str, state_map: str | None, system: str | None = None, settings: Binding = ()) -> Instance:
    """Return the instance that *source* names. If there are several, return the first and print the others.

    Raise UsageError if there is none, and exit with code 2 if it cannot be set up with *state_map*.
    """
    (selection,) = load_each([source], system=system, settings=settings)
    refuse_errors([selection])
    refuse_unknown_instances([selection])
    chosen = selection.picked
    if len(chosen) > 1:
        others = ", ".join(instance.id for instance in chosen[1:])
        click.echo(f"{chosen[0].id} (the file also has {others})", err=True)
    if with_header_errors([selection.with_file(instances=(chosen[0],))], state_map)[0].file.errors:
        raise click.exceptions.Exit(2)
    return chosen[0]


def with_header_errors(selections: Iterable[FileSelection], state_map: str | None) -> list[FileSelection]:
    """Print an error for each file whose header names something missing, and return all files.

    Files with such an error have no instances; the others can run. Raise UsageError if *state_map* does not exist.
    """
    from scenarios.raft.builtin.setup import check_state_map

    if state_map is not None and ":" not in state_map:
        check_state_map(state_map, ())
    printed: set[str] = set()
    return [_checked(each, state_map, printed) for each in selections]


def _checked(selection: FileSelection, state_map: str | None, printed: set[str]) -> FileSelection:
    """Return *selection*, without instances if one of them cannot be set up.

    An error that no line of the file has caused, such as one of the settings, is *printed* only once.
    """
    from scenarios.language.diagnostics import render
    from scenarios.runner.dialect import Overrides
    from scenarios.runner.errors import SetupError
    from scenarios.runner.setting_up import diagnostic_of, dialect_of

    found: dict[str, Diagnostic] = {}
    for instance in selection.picked:
        if instance.skip_reason is None:
            try:
                header = instance.header
                keeps_its_own = header.system is not None and header.names_its_rules and not selection.is_named
                with programs_of(instance.path):
                    dialect_of(instance, Overrides(state_map=None if keeps_its_own else state_map))
            except SetupError as error:
                if (text := str(error)) not in found:
                    found[text] = diagnostic_of(error, instance)
                    if error.key in instance.header.lines or text not in printed:
                        click.echo(render(found[text]), err=True)
                    printed.add(text)
    if not found:
        return selection
    return selection.with_file(instances=(), diagnostics=(*selection.file.diagnostics, *found.values()))


def refuse_unknown_instances(selections: Iterable[FileSelection]) -> None:
    """Raise UsageError for a file on the command line that lacks the instance in brackets."""
    for each in selections:
        if each.is_named and not each.picked:
            known = ", ".join(instance.id for instance in each.file.instances)
            binding = "" if each.binding is None else f"[{each.binding}]"
            raise UsageError(
                f"{each.file.path}{binding} matches no parameters of the scenario; there are: {known or 'none'}"
            )


def refuse_files_without_steps(selections: Iterable[FileSelection]) -> None:
    """Raise UsageError for a file on the command line that has nothing to run."""
    for each in selections:
        if each.is_named and not each.file.instances:
            raise UsageError(f"{each.file.path} has no statements, so there is nothing to run")


def refuse_errors(selections: Iterable[FileSelection]) -> None:
    """Print the errors of all files. If there are any, exit with code 2."""
    from scenarios.language.diagnostics import render

    errors = [error for each in selections for error in each.file.errors]
    for error in errors:
        click.echo(render(error), err=True)
    if errors:
        click.echo(f"{counted(len(errors), 'error')}; nothing was run", err=True)
        raise click.exceptions.Exit(2)
