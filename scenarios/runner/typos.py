"""Finds the words of a scenario that can never match, such as `leadr` in `never a.role == leadr`.

The values, messages and marks of a user's system are in no list, so the reader accepts any word. Such a `never` would
pass for ever. Two signs give it away at the end of a run:

* **The kind of the field.** Each value that was compared was an enumeration without this member, or a number.
* **The code.** The word is neither in the user's Python code, nor in a step of the run, nor in a command.

A field may change its kind, and code may compute a word. So one sign alone only says that the line was not
exercised, except for an enumeration. The code of another program is unknown, so there a word must nearly equal one of
the run.
"""

from __future__ import annotations

import difflib
import re
import sys
from collections.abc import Collection, Iterator, Mapping
from enum import Enum, Flag
from functools import cached_property
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Final, TypeAlias

from attrs import frozen

from checker.model.abilities import abilities_of, innermost_system
from checker.model.describing.spelling import LETTERS, corrections, nearly_equal, parts_of, python_modules, words_in
from checker.model.step_runner import NOT_USER_CODE
from scenarios.language import terms, tree
from scenarios.language.loaded import Instance
from scenarios.language.project import is_shipped
from scenarios.language.vocabulary import CONSTANTS, Vocabulary
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.values import Plain, is_equal, shown
from scenarios.runner.importing import Folders

Misfits: TypeAlias = dict[terms.Span, set[str | type[Enum] | None]]
"""The results of `misfit` for each comparison, by the place of its right side."""

_OUR_PACKAGES: Final = {"checker", "scenarios", "raftframe"}


@frozen
class Typo:
    """A word of *statement* that has never matched. It `is_certain` if it cannot, and `is_likely` if one is close."""

    statement: tree.Statement
    message: str
    is_certain: bool = False
    is_likely: bool = False


def misfit(actual: Plain, expected: Plain) -> str | type[Enum] | None:
    """Return the kind of *actual* if no value of this kind equals *expected*, and else None."""
    if type(actual) is type(expected) or not isinstance(expected, str | int | float | tuple):
        return None
    if isinstance(actual, Enum):
        is_closed = not isinstance(actual, Flag) and not any(is_equal(one, expected) for one in type(actual))
        return type(actual) if is_closed else None
    if isinstance(actual, bool):
        return None if is_equal(True, expected) or is_equal(False, expected) else "true or false"
    if isinstance(actual, int | float):
        is_number = isinstance(expected, int | float) or re.fullmatch(r"-?(\d[\d.e+-]*|inf|nan)", str(expected))
        return None if is_number else "a number"
    if isinstance(actual, str | list | tuple | set | frozenset | dict) and isinstance(expected, int | float):
        return "a string" if isinstance(actual, str) else "a collection"
    return None


def typos_in(instance: Instance, cluster: Cluster, misfits: Misfits, folders: Folders) -> Iterator[Typo]:
    """Yield the words of *instance* that can never match. The user's modules must be imported from *folders*."""
    if is_shipped(instance.path) and instance.header.system_flag:  # It serves many systems, and no user can edit it.
        return
    known = _KnownWords(instance, cluster, folders)
    for statement in (one for one in tree.walk_all(instance.statements) if isinstance(one, tree.Statement)):
        for node in own_nodes(statement):
            words = [word for word in _open_words(node, instance.vocabulary) if known.lacks(*word)]
            if isinstance(node, terms.Compare | terms.Contains):
                kinds = misfits.get((node.right if isinstance(node, terms.Compare) else node.value).span, {None})
                if None not in kinds:
                    yield _of_another_kind(statement, node.left, kinds, is_unknown=bool(words))
                    continue
            for word, is_name in words:
                close = difflib.get_close_matches(word, known.in_code(is_name) - {word}, n=1, cutoff=0.75)
                close = close or known.misspelt_in_run(word)
                way_out = (
                    f"did you mean `{close[0]}`?"
                    if close
                    else "if it is right, put it as a string into your system's file"
                )
                message = f"`{word}` can never match: it is nowhere in your code, nor in this run; {way_out}"
                yield Typo(statement, message, False, bool(close))


def _of_another_kind(
    statement: tree.Statement, field: terms.FieldRef, kinds: Collection[str | type[Enum] | None], *, is_unknown: bool
) -> Typo:
    texts = sorted(kind if isinstance(kind, str) else f"one of {', '.join(map(shown, kind))}" for kind in kinds if kind)
    message = f"this can never match: `{field.text.removeprefix('.')}` is {' or '.join(texts)}"
    is_certain = is_unknown or not any(isinstance(kind, str) for kind in kinds)
    return Typo(statement, message, is_certain, is_likely=True)


def own_nodes(node: terms.Node) -> Iterator[terms.Node]:
    """Yield the nodes inside *node*, without those of the statements in its block."""
    for child in terms.children(node):
        if not isinstance(child, tree.Statement):
            yield child
            yield from own_nodes(child)


def _open_words(node: terms.Node, vocabulary: Vocabulary) -> Iterator[tuple[str, bool]]:
    """Yield the words of *node* that the reader has not checked, and whether each may be a name in the code."""
    match node:
        case terms.Compare(left, _, value) | terms.Contains(left, value) | terms.Starts(left, value):
            if vocabulary.fields is None or left.name == "state":
                yield from _words_of(value)
        case terms.FieldRef(path=path):
            for part in path:
                if part != "length":
                    yield from _words_of(part.value) if isinstance(part, terms.Key) else [(part, True)]
        case terms.Pattern() if vocabulary.message_types is None:
            yield from [(node.type, False)] if node.type != "any" else ()
            yield from ((word, True) for word in node.words)
            for test in node.tests:
                yield from ((test.name.removesuffix("length"), True), *_words_of(test.value))
        case terms.MarkSeen(mark) if vocabulary.marks is None:
            yield mark, False


def _words_of(value: terms.Value) -> Iterator[tuple[str, bool]]:
    match value:
        case terms.Word(text) | terms.Text(text) if text not in CONSTANTS:
            yield text, isinstance(value, terms.Text)  # a text may show an object with its fields
        case terms.Items(items):
            yield from (word for item in items for word in _words_of(item))


class _KnownWords:
    """The words that a system can have. Each source is read only if the ones before it lack a word."""

    def __init__(self, instance: Instance, cluster: Cluster, folders: Folders) -> None:
        self._instance, self._cluster, self._folders = instance, cluster, folders

    def lacks(self, word: str, is_name: bool) -> bool:
        """Check whether a part of *word* is unknown. `job_7` has the part `job`."""
        if word in self._cluster.setup.type_aliases or not self._code:
            return False
        parts = {*LETTERS.findall(word)} - (
            set() if self._is_misspelt_in_code(word) else parts_of(self.in_code(is_name))
        )
        if not parts or not (parts := parts - self._in_run):
            return False
        return bool(self.misspelt_in_run(word) if self._runs_other_programs else parts - self._in_libraries)

    def misspelt_in_run(self, word: str) -> list[str]:
        """Return the word of the run from which *word* differs by about one letter, in a list."""
        return nearly_equal(word, self._in_run)

    def _is_misspelt_in_code(self, word: str) -> bool:
        """Check whether the code has *word* only because a property has the same typo."""
        homes = [path for path, words in self._by_file.items() if word in words[False]]
        return len(homes) == 1 and any(corrections(word, homes[0], self._by_file))

    def in_code(self, is_name: bool) -> frozenset[str]:
        """Return the texts in the user's code, with the names of its classes, or with all names."""
        return self._code[is_name]

    @cached_property
    def _by_file(self) -> Mapping[Path, tuple[frozenset[str], frozenset[str]]]:
        own = [*self._own_modules, *abilities_of(innermost_system(self._cluster.system))._program_files()]
        paths = [Path(one) for one in own if not one.startswith(NOT_USER_CODE) and Path(one).is_file()]
        return {path: words_in(path, path.stat().st_mtime_ns) for path in paths}

    @cached_property
    def _code(self) -> Mapping[bool, frozenset[str]]:
        found = self._by_file.values()
        return {is_name: frozenset().union(*(one[is_name] for one in found)) for is_name in (False, True) if found}

    @cached_property
    def _own_modules(self) -> Mapping[str, object]:
        places = tuple(f"{folder}/" for folder in self._folders)
        return {file: module for file, module in python_modules() if file.startswith(places)}

    @cached_property
    def _in_libraries(self) -> frozenset[str]:
        """The values in the installed packages that the user's modules import."""
        own = [module for file, module in self._own_modules.items() if not file.startswith(NOT_USER_CODE)]
        values = [value for module in own for value in vars(module).values()]
        packages = {*map(_package_of, values)} - sys.stdlib_module_names - _OUR_PACKAGES - {""}
        paths = {Path(file) for file, module in python_modules() if _package_of(module) in packages}
        paths -= self._by_file.keys()
        return parts_of(frozenset().union(*(words_in(path, 0)[False] for path in paths if path.is_file())))

    @cached_property
    def _in_run(self) -> frozenset[str]:
        recorder = self._cluster.recorder
        states = (recorder.beginning.before, *(step.after for step in recorder.described()))
        texts = [text for state in states for fields in state.values() for pair in fields.items() for text in pair]
        texts += [*self._cluster.names, *(one.text for one in self._cluster.messages.everything)]
        texts += [mark for marks in self._cluster.marks.values() for mark in marks]
        for node in tree.walk_all(self._instance.statements):
            if isinstance(node, tree.Statement | tree.VaryItem):  # the words of commands
                texts += [text for value in getattr(node, "words", ()) for text, _ in _words_of(value)]
        return parts_of(frozenset(texts))

    @property
    def _runs_other_programs(self) -> bool:
        return abilities_of(innermost_system(self._cluster.system))._runs_other_programs


def _package_of(value: object) -> str:
    """Return the top-level package of a module, a class or a function, and else an empty text."""
    if isinstance(value, ModuleType):
        return str(vars(value).get("__name__")).partition(".")[0]
    return str(value.__module__).partition(".")[0] if isinstance(value, type | FunctionType) else ""
