"""The reference of the public interface, made from docstrings. `python -m tests.tidy.reference` writes the page."""

import ast
import importlib
import inspect
import re

from .repository import PACKAGES, ROOT, modules, tree

PAGE = ROOT / "docs/reference/api.md"
INTRODUCTION = """# Python reference

Import each name from the package under which it is listed, as in `from checker import check`. An entry shows the first
sentence of the docstring. To read the rest, follow the link to the source, or call `help(check)`. The
[glossary](glossary.md) defines terms such as *actor* and *budget*.

The subpackages `checker.workloads`, `checker.workloads.maelstrom`, `raftframe.api` (interfaces to implement) and
`raftframe.states` (rules to override) are public too.
"""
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
    """Yield the name, the file, the parameters and the first sentence of each name that *package* exports."""
    module = importlib.import_module(package)
    for name in sorted(module.__all__, key=str.lower):
        path, text = _definition(package, name)
        thing, parameters = getattr(module, name), ""
        if text is None:
            text = thing.__doc__ or ""
            parameters = _parameters(thing)
        sentence = re.split(r"(?<=[.:])\n\n|(?<=\.)\s+(?=[A-Z`*])", text.strip(), maxsplit=1)[0]
        yield name, path, parameters, " ".join(sentence.split())


def _parameters(thing):
    """Return the required parameters of a function or a class, and `...` for the optional ones."""
    if isinstance(thing, type) and not inspect.isfunction(vars(thing).get("__init__")):
        return ""
    if getattr(thing, "_is_protocol", False):
        return ""
    parameters = inspect.signature(thing).parameters.values()
    required = [one for one in parameters if one.default is one.empty and one.kind is not one.VAR_KEYWORD]
    words = [f"{one.name}=" if one.kind is one.KEYWORD_ONLY else one.name for one in required]
    if len(words) > 5:
        return ""
    return f"({', '.join([*words, *['...'] * (len(required) < len(parameters))])})"


def page():
    """Return the text of the page."""
    parts, listed = [INTRODUCTION], set()
    for package in PUBLIC:
        rows = [row for row in entries(package) if row[:2] not in listed]
        listed |= {row[:2] for row in rows}
        lines = [
            f"* [`{name}{more}`](../../{path.relative_to(ROOT).as_posix()}): {text}\n"
            for name, path, more, text in rows
        ]
        parts += [f"## {package}\n\n{''.join(lines)}"] if lines else []
    return "\n".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
