"""The arrows of ARCHITECTURE.md: who may import whom, and what the pure protocol may not touch."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import networkx as nx
import pytest

from .repository import PACKAGES, ROOT, below, imports, modules, shown, tree

ARROWS: dict[str, set[str]] = {
    "raftframe": set(),
    "checker": {"raftframe"},
    "scenarios": {"checker", "raftframe"},  # and names bank_app only by dotted path
    "bank_app": {"raftframe"},
}

# The checker explores any system, and Raft is one of them: nothing else in the checker has ever heard of it.
RAFT_AWARE = ("raft",)
# These serve any package.
NO_RAFT = ("raftframe.values", "raftframe.release", "raftframe.exports", "raftframe.name_clashes")

# What the protocol, and everything below it, may import beside raftframe: values and pure functions, nothing that could
# read a clock, draw a number, log, wait, or reach outside the process. pickle copies what applications keep.
PURE = {
    *("__future__", "abc", "attr", "attrs", "bisect", "collections", "copy", "dataclasses", "enum", "functools"),
    *("hashlib", "heapq", "itertools", "json", "math", "operator", "pickle", "re", "string", "struct", "types"),
    "typing",
}  # pickle: it copies what applications keep, within the process
IMPURE_BUILTINS = {"open", "print", "input", "exec", "eval", "breakpoint", "id", "hash"}  # hash: of texts, it varies


@pytest.mark.always  # as the first test, it pays for parsing the source
@pytest.mark.parametrize("package", PACKAGES)
def test_only_drawn_arrows_are_imported(package: str) -> None:
    """A package imports no other of the four than ARCHITECTURE.md draws an arrow to."""
    forbidden = set(PACKAGES) - {package} - ARROWS[package]

    wrong = [
        f"{shown(path)} imports {name}: no arrow leads from {package} to {name.partition('.')[0]}"
        for module, path in modules().items()
        if module.partition(".")[0] == package
        for name in sorted(imports(path))
        if name.partition(".")[0] in forbidden
    ]
    assert not wrong, "\n".join(wrong)


def test_the_general_checker_imports_no_raft() -> None:
    """The checker imports nothing of raftframe, but in the few rooms that are about Raft."""
    explores = {
        module: path
        for module, path in modules().items()
        if module.startswith("checker.") and module.split(".")[1] not in RAFT_AWARE
    }

    wrong = [
        f"{module} imports {name}: that belongs in checker.raft.builtin.system"
        for module, path in explores.items()
        for name in sorted(imports(path))
        if name.partition(".")[0] == "raftframe" and not name.startswith(NO_RAFT)
    ]
    assert not wrong, "\n".join(wrong)
    assert "checker.engine.kernel" in explores


LAYERS_OF_OBJECTS = (
    "ground",
    "memory",
    "views",
    "world",
    "runtimes",
    "servers",
    "steps",
    "audit",
    "state_table",
    "system",
)  # the lowest first


def modules_of_objects():
    return {module: path for module, path in modules().items() if module.startswith("checker.objects.")}


def test_each_layer_of_objects_imports_only_those_below_it() -> None:
    """A module outside of every layer fails too."""
    height = {module: LAYERS_OF_OBJECTS.index(module.split(".")[2]) for module in modules_of_objects()}

    wrong = [
        f"{module} imports {name}, which is in a higher layer"
        for module, path in modules_of_objects().items()
        for name in sorted(imports(path) & height.keys())
        if height[name] > height[module]
    ]
    assert not wrong, "\n".join(wrong)


def test_no_module_of_objects_is_named_as_text() -> None:
    """A comparison with such a text would become false after a move, without an error."""
    wrong = [
        f"{shown(path)}:{node.lineno}: {node.value!r}; import the class, or mark it with an attribute"
        for module, path in modules().items()
        if module.startswith("checker.") and not module.startswith("checker.stored.")
        for node in ast.walk(tree(path))
        if isinstance(node, ast.Constant) and re.fullmatch(r"checker\.objects(\.\w+)+", str(node.value))
    ]
    assert not wrong, "\n".join(wrong)


GENERAL = ("scenarios/language", "scenarios/runner")
WORDS_OF_RAFT = re.compile(
    r"\b(raft|leaders?|followers?|candidates?|elections?|votes?|RequestVote|AppendEntries|bank|credit|debit|balance)\b",
    re.IGNORECASE,
)


def test_the_language_and_the_runner_import_no_raft() -> None:
    """They load a dialect by name, and take only the functions on plain values from raftframe."""
    forbidden = ("raftframe", "checker.raft", "scenarios.raft", "bank_app")

    wrong = [
        f"{module} imports {name}: that belongs in scenarios/raft"
        for module, path in modules().items()
        if shown(path).startswith(GENERAL)
        for name in sorted(imports(path))
        if name.startswith(forbidden) and not name.startswith(NO_RAFT)
    ]
    assert not wrong, "\n".join(wrong)


def test_the_language_and_the_runner_have_no_word_of_raft_or_the_bank() -> None:
    """Not in the grammar, and not in a message or a comment either."""
    files = [path for folder in GENERAL for path in (ROOT / folder).rglob("*") if path.suffix in (".py", ".lark")]

    wrong = [f"{shown(path)}: {word}" for path in files for word in WORDS_OF_RAFT.findall(path.read_text("utf-8"))]

    assert len(files) > 40
    assert not wrong, "\n".join(wrong)


def pure_modules() -> dict[str, object]:
    """The protocol, the role classes, and everything that these import."""
    found = dict(below("raftframe.protocol"))
    for name in modules():
        if name.startswith("raftframe.states."):
            found.update(below(name))
    del found["raftframe.states.misspelled_rules"]  # it warns when a state map is built, and no step calls it
    return dict(sorted(found.items()))


def test_the_protocol_imports_nothing_impure() -> None:
    """No clock, no randomness, no logging, no threads, no I/O at or below protocol.py: time enters only as events."""
    impure = [
        f"{module} imports {name}; what the protocol may import: {' '.join(sorted(PURE))}"
        for module in pure_modules()
        for name in sorted(imports(modules()[module]))
        if name.partition(".")[0] not in PURE | {"raftframe"}
    ]

    assert not impure, "\n".join(impure)


def test_the_protocol_calls_nothing_impure() -> None:
    """No built-in that prints, reads, or depends on where a value lies in memory."""
    impure = [
        f"{shown(modules()[module])}:{node.lineno}: calls {node.func.id}()"
        for module in pure_modules()
        for node in ast.walk(tree(modules()[module]))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in IMPURE_BUILTINS
    ]

    assert not impure, "\n".join(impure)


def test_the_protocol_walks_no_set_unsorted() -> None:
    """The order of a set changes with PYTHONHASHSEED, so a loop over one sorts it first."""
    unsorted = [
        f"{shown(modules()[module])}:{iterated.lineno}: walks a set; write sorted(...)"
        for module in pure_modules()
        for iterated in _iterated(tree(modules()[module]))
        if _is_set(iterated)
    ]

    assert not unsorted, "\n".join(unsorted)


def _iterated(module: ast.Module) -> Iterator[ast.expr]:
    """Return what loops and list displays of *module* walk over, in an order that matters."""
    for node in ast.walk(module):
        if isinstance(node, ast.For):
            yield node.iter
        elif isinstance(node, ast.ListComp):
            yield from (generator.iter for generator in node.generators)


def _is_set(node: ast.expr) -> bool:
    """Check whether *node* plainly is a set: a display, a comprehension, or a call of `set` or `frozenset`."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
        return node.func.id in {"set", "frozenset"}
    return isinstance(node, ast.Set | ast.SetComp)


def test_modules_do_not_import_each_other_in_circles() -> None:
    """Imports inside functions and for type checkers count too: a circle is read as a whole or not at all."""
    known = modules()
    graph: nx.DiGraph[str] = nx.DiGraph()
    for module, path in known.items():
        graph.add_edges_from(
            (module, name) for name in imports(path) if name in known and not f"{module}.".startswith(f"{name}.")
        )
    circles = {min(circle): sorted(circle) for circle in nx.strongly_connected_components(graph) if len(circle) > 1}

    assert not circles, circles


@pytest.mark.always
def test_no_module_reads_a_private_member_of_another_modules_system():
    """The members that any system may have are declared in `Abilities`, and read through `abilities_of`."""
    wrong = []
    for path in modules().values():
        reads = [node for node in ast.walk(tree(path)) if isinstance(node, ast.Attribute)]
        own = {node.attr for node in reads if isinstance(node.ctx, ast.Store)}
        own |= {node.name for node in ast.walk(tree(path)) if isinstance(node, ast.FunctionDef)}
        wrong += [
            f"{shown(path)}:{node.lineno}: {ast.unparse(node)}"
            for node in reads
            if re.match("_[a-z]", node.attr)
            and node.attr not in own
            and getattr(node.value, "id", getattr(node.value, "attr", "")).lstrip("_") in ("system", "service", "raft")
        ]

    assert not wrong, "\n".join(wrong)


def test_no_package_imports_the_entry_module():
    assert [module for module, path in modules().items() if "raftframe_entry" in imports(path)] == []


def folders_imported_by(parent):
    """Return the pairs of subfolders of *parent* of which the first imports the second."""
    folders = {f"{parent}.{path.parent.name}." for path in (ROOT / parent.replace(".", "/")).glob("*/__init__.py")}

    def folder_of(module):
        return next((folder.rstrip(".") for folder in folders if f"{module}.".startswith(folder)), None)

    inside = {module: path for module, path in modules().items() if folder_of(module)}
    pairs = {(folder_of(module), folder_of(name)) for module, path in inside.items() for name in imports(path)}
    return {(source, target) for source, target in pairs if source and target and source != target}


def test_folders_do_not_import_each_other_in_circles():
    """This holds among the subfolders of every package, at every depth."""
    parents = [module for module, path in modules().items() if path.name == "__init__.py"]
    graph = nx.DiGraph([pair for parent in parents for pair in folders_imported_by(parent)])

    circles = [sorted(circle) for circle in nx.strongly_connected_components(graph) if len(circle) > 1]

    assert graph.has_edge("checker.objects.runtimes.blocking", "checker.objects.runtimes.threads")
    assert not circles, "\n".join(map(", ".join, circles))


def test_runs_import_only_the_model_and_traces():
    imported = {target for source, target in folders_imported_by("checker") if source == "checker.runs"}

    assert imported == {"checker.model", "checker.traces"}
