"""Finds the checks of a scenario that read an attribute that `ObjectSystem(ignore=...)` names.

States that differ only in such attributes are one state, which keeps the values that it was first reached with.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

from attrs import evolve

from checker.model.abilities import abilities_of
from scenarios.language import terms, tree
from scenarios.runner.run import AnyRun
from scenarios.runner.typos import own_nodes

_STALE: Final = "{} reads `{}`, which ignore= names, so the value may be stale: take it out of ignore="


def note_ignored_attributes(run: AnyRun, system: object) -> None:
    """Note each line of a finished *run* that names an ignored attribute, and the invariants that have read one."""
    if run.current is None or not abilities_of(system).ignored:
        return
    from checker.objects.system import ObjectSystem  # it is slow to import

    if not isinstance(system, ObjectSystem):
        return
    noted = set()
    for statement in tree.walk_all(run.instance.statements):
        if isinstance(statement, tree.Statement):
            for name in _ignored_in(run, statement, system.ignored):
                run.note_untested(_STALE.format("this line", name), statement)
                noted.add(name)
    if run.instance.header.invariants:
        for name in sorted(_ignored_behind(map(system.initial, system.actors), system.read_names, system.ignored)):
            if name not in noted:
                run.note_untested(_STALE.format("a check of this system", name), run.current)


def _ignored_in(run: AnyRun, statement: tree.Statement, ignored: Collection[str]) -> Iterator[str]:
    """Yield the ignored attributes on the paths of *statement*. The final state tells which class owns each one."""
    for ref in own_nodes(statement):
        if not isinstance(ref, terms.FieldRef):
            continue
        for place, name in enumerate((ref.name, *ref.path)):
            if not isinstance(name, str):
                continue
            owners = list(_owners(run, ref, place))
            if not owners and any(entry.rpartition(".")[2] == name for entry in ignored):
                yield name
            yield from sorted(_ignored_behind(owners, [name], ignored))


def _owners(run: AnyRun, ref: terms.FieldRef, place: int) -> Iterator[object]:
    """Yield the object that the first *place* parts of *ref* lead to, at each server that has one now."""
    resolver = run.resolver()
    prefix = evolve(ref, path=ref.path[: place - 1]) if place else evolve(ref, name="", path=())
    for server in run.cluster.names:
        try:
            value = resolver.read(server, prefix)
        except Exception:  # also from a user's property, which the line may never have read in this state
            continue
        if value is resolver.state.servers[server]:
            yield run.setup.own_state(value)
        elif value is not None:
            yield value


def _ignored_behind(owners: Iterable[object], names: Collection[str], ignored: Collection[str]) -> set[str]:
    """Return the ignored attributes of *owners* that are among *names*, or in the methods with these names."""
    from checker.objects.memory.paths import names_behind  # it is slow to import

    return {
        name for owner in owners for name in names_behind(owner.__class__, names) if _is_ignored(owner, name, ignored)
    }


def _is_ignored(owner: object, name: str, ignored: Collection[str]) -> bool:
    from checker.objects.memory.paths import ignored_names  # it is slow to import

    kind = owner.__class__
    mangled = [f"_{base.__name__.lstrip('_')}{name}" for base in kind.__mro__ if name.startswith("__")]
    return not isinstance(owner, Mapping) and not ignored_names(kind, ignored).isdisjoint([name, *mangled])
