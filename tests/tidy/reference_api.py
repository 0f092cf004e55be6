"""The reference of the Python API, made from signatures and docstrings.

It lists the names that the manual imports or links to, those of `ALSO_LISTED`, and the types in their signatures.
"""

import ast
import importlib
import inspect
import math
import re
import textwrap
from collections.abc import Mapping
from enum import Enum

import attrs

from .reference_tables import escaped
from .repository import PACKAGES, ROOT, modules, tree

PAGE = ROOT / "docs/reference/api.md"
SYSTEMS = {"MaelstromTest", "ObjectSystem", "PipeSystem", "RaftAdapter", "RaftSystem", "Service"}
ROLES = {"BaseState", "LeaderState"}
ALSO_LISTED = {
    *("check_scenario", "check_schedule", "MaelstromTest"),  # saved files import these
    # A listed name takes, returns or raises the others, but its signature does not show them.
    *("Checkpoint", "Distributed", "ExactStates", "Full", "RandomWalks", "Spill", "Call", "NoEffect", "Return"),
    *("OnApply", "OnCommit", "OnCondition", "OnMark", "OnTimer", "BaseState", "Change", "ServerState"),
    *("ClientCommand", "Disconnected", "Expired", "Redirected", "Unknown"),
    *("AdapterError", "EmptyPassWarning", "LineError", "RequestError", "UsageError"),
}
IMPORT = re.compile(rf"from (?:{'|'.join(PACKAGES)})[\w.]* import (\([^)]*\)|.*)")
FIELD = re.compile(r"(?m)^(\w+(?:, \w+)*): ")
PUBLIC = (*PACKAGES, "checker.workloads", "checker.workloads.maelstrom", "raftframe.api", "raftframe.states")


def _definition(module, name):
    """Return the file that defines *name*, which *module* has, and the text below an assignment to it."""
    path = modules()[module]
    for node in ast.walk(tree(path)):
        if isinstance(node, ast.ImportFrom) and name in [alias.asname or alias.name for alias in node.names]:
            return _definition(node.module, name)
    body = tree(path).body
    for statement, following in zip(body, [*body[1:], None], strict=True):
        targets = [getattr(statement, "target", None), *getattr(statement, "targets", ())]
        if name in [getattr(target, "id", None) for target in targets]:
            text = getattr(getattr(following, "value", None), "value", None)
            return path, text if isinstance(following, ast.Expr) and isinstance(text, str) else ""
    return path, None


def entries(package):
    """Yield the name, the file, the function or class (or None) and the docstring of each name of *package*."""
    module = importlib.import_module(package)
    for name in sorted(module.__all__, key=lambda name: (name.lower(), name)):
        path, text = _definition(package, name)
        thing = getattr(module, name) if text is None else None
        yield name, path, thing, inspect.cleandoc((thing.__doc__ or "") if text is None else text)


def signature(name, function, width=120):
    """Return the signature of *function*. It is the same in each process and under each version of Python."""
    whole, words = inspect.signature(function), []
    for one in whole.parameters.values():
        if one.kind is one.KEYWORD_ONLY and not any(word.startswith("*") for word in words):
            words.append("*")
        word = {one.VAR_POSITIONAL: "*", one.VAR_KEYWORD: "**"}.get(one.kind, "") + one.name
        kind = _annotation(one.annotation)
        word += f": {kind}" if kind else ""
        if one.default is not one.empty:
            word += (" = " if kind else "=") + _value(one.default)
        if one.name not in ("self", "cls", "_cls"):
            words.append(word)
    result = _annotation(whole.return_annotation)
    end = f") -> {result}" if result not in ("", "None") else ")"
    line = f"{name}({', '.join(words)}{end}"
    return line if len(line) <= width else "\n".join([f"{name}(", *(f"    {word}," for word in words), end])


def _annotation(annotation):
    """Return an annotation as the source has it. Omit an evaluated one, whose text varies with Python."""
    text = getattr(annotation, "__forward_arg__", annotation)
    return text if isinstance(text, str) else ""


def _value(value):
    if value is attrs.NOTHING:  # a factory makes it
        return "..."
    if isinstance(value, Enum):
        return f"{type(value).__name__}.{value.name}"
    if isinstance(value, frozenset) and value:
        return f"{{{', '.join(sorted(map(_value, value)))}}}"
    if inspect.isroutine(value) or isinstance(value, type):
        return value.__name__.replace("<lambda>", "...")
    text = repr(dict(value) if isinstance(value, Mapping) else value)
    return "..." if "<" in text or len(text) > 70 else text


def markdown(docstring):
    """Return *docstring* with its parameters as code, and with its lines `field: meaning` as a list."""
    paragraphs = []
    for paragraph in docstring.split("\n\n"):
        if paragraph.startswith("    "):
            paragraphs.append(paragraph)
            continue
        text = re.sub(r"\*(\w+)\*", r"`\1`", escaped(paragraph))
        if first := re.search(r"(?:\A|(?<=\.\n))\w+(, \w+)*: ", text):
            paragraphs += [text[: first.start()].rstrip(), FIELD.sub(r"* `\1`: ", text[first.start() :])]
        else:
            paragraphs.append(text)
    return "\n\n".join(filter(None, paragraphs))


def _constructor(kind):
    """Return the function with the arguments of the class *kind*, or None if users do not call it."""
    if issubclass(kind, Enum) or getattr(kind, "_is_protocol", False):
        return None
    return next(filter(inspect.isfunction, (kind.__init__, kind.__new__)), None)


def _members(kind):
    """Yield a line for each documented method and property. A public base class lists its own."""
    if issubclass(kind, Enum):
        yield from (f"* `{name}`" for name in kind.__members__)
    members = {}
    for base in kind.__mro__:
        if base is kind or (base.__module__.partition(".")[0] in PACKAGES and not _is_public(base)):
            members |= {name: member for name, member in vars(base).items() if name not in members}
        else:
            break
    for name, member in members.items():
        function = member.fget if isinstance(member, property) else getattr(member, "__func__", member)
        if inspect.isfunction(function) and function.__doc__ and not name.startswith("_"):
            head = name if isinstance(member, property) else signature(name, function, width=math.inf)
            yield f"* `{head}`: " + textwrap.indent(markdown(inspect.cleandoc(function.__doc__)), "    ").lstrip()


def _is_public(kind):
    return any(kind.__name__ in importlib.import_module(package).__all__ for package in PUBLIC)


def _entry(name, path, thing, text):
    yield f"### `{name}`\n"
    if function := _constructor(thing) if isinstance(thing, type) else thing:
        yield f"```py\n{signature(name, function)}\n```\n"
    yield f"{markdown(text)}\n\n[Source](../../{path.relative_to(ROOT).as_posix()})\n"
    # Only the checker calls the methods of a ready-made system. The rules of a role are read in their source.
    if isinstance(thing, type) and name not in SYSTEMS | ROLES and (members := list(_members(thing))):
        yield from (*members, "")


def _listed_names():
    pages = [ROOT / "README.md", *(path for path in (ROOT / "docs").rglob("*.md") if path != PAGE)]
    manual = "\n".join(path.read_text(encoding="utf-8") for path in pages)
    rows = [row for package in PUBLIC for row in entries(package)]
    imported = re.findall(r"\w+", " ".join(IMPORT.findall(manual)))
    names = {name for name, *_ in rows if name in {*imported, *ALSO_LISTED} or f"api.md#{name.lower()})" in manual}
    while True:
        signatures = [line for row in rows if row[0] in names for line in _entry(*row) if line.startswith("```py")]
        types = {*re.findall(r"\b[A-Z]\w+", " ".join(signatures))}
        if types <= names:
            return names
        names |= types


def packages():
    """Yield a section for each public package. A name that two packages export stands in the first."""
    names, listed = _listed_names(), set()
    for package in PUBLIC:
        if rows := [row for row in entries(package) if row[0] in names and row[:2] not in listed]:
            yield f"## {package}\n"
        for row in rows:
            listed.add(row[:2])
            yield from _entry(*row)
