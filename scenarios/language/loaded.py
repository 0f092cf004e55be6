"""The result of loading a scenario file: its header, its instances and its diagnostics."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from attrs import field, frozen

from scenarios.dialects import STANDARD_SYSTEM
from scenarios.language.diagnostics import Diagnostic, Severity
from scenarios.language.layout import SourceLine
from scenarios.language.terms import Span
from scenarios.language.tree import Statement
from scenarios.language.vocabulary import Vocabulary

Binding = tuple[tuple[str, str], ...]

FORMAT: Final = 3
"""The version of the language. The loader converts a file of an earlier one."""

WITHOUT_INFERENCE = ".without_inference"  # after the name of an adapter, it selects that attribute


class UnmetRequirement(str):
    """The reason to skip a file whose `requires:` a system does not meet. Summaries group skips by the `features`."""

    features: tuple[str, ...]

    @classmethod
    def of(cls, why: str, *features: str) -> UnmetRequirement:
        """Return `requires FEATURES, WHY`."""
        reason = cls(f"requires {', '.join(features)}, {why}")
        reason.features = features
        return reason


@frozen
class KnownBug:
    """The failure that `known-bug:` expects of an instance: of *invariant*, or of the statement on *line*."""

    invariant: str | None
    line: int | None
    text: str
    span: Span = field(eq=False, repr=False)

    @property
    def name(self) -> str:
        """The check, as the header names it."""
        return self.invariant or f"line {self.line}"


@frozen
class Header:
    """The header with parameters filled in."""

    title: str = ""
    summary: str = ""
    servers: tuple[str, ...] = ()
    server_count: int | None = None  # if the header has `servers:`
    system: str | None = None
    is_system_replaced: bool = False  # by `--system`
    network: str | None = None
    without: tuple[str, ...] = ()  # of the settings: budgets whose events happen only if a line asks for them
    temporal: tuple[str, ...] = ()
    recovered: str | None = field(default=None, kw_only=True)
    fairness: tuple[tuple[str, str], ...] = ()
    settings: tuple[tuple[str, str], ...] = ()  # of the system, with their values as text
    replaced_settings: tuple[tuple[str, str], ...] = ()  # those of them that `--setting` has given
    tries_each_setting: bool = False  # `settings: each`
    tags: tuple[str, ...] = ()
    covers: tuple[str, ...] = ()
    requires: tuple[str, ...] = ()
    modes: tuple[str, ...] = ("sim",)
    app: str | None = None
    options: tuple[tuple[str, str], ...] = ()
    seed: int | None = None
    pairwise: bool = False
    state_map: str | None = None
    invariants: tuple[str, ...] = ()  # properties of the user's own, as package.module:function
    known_bug: KnownBug | None = None
    generated: str = ""
    origin: str = ""
    minimised: str = ""
    signature: str = field(default="", kw_only=True)  # of the failure that a counterexample was saved for
    bounds: Any = field(factory=dict, kw_only=True, hash=False)  # Any: the `SavedBounds` of the checker
    ignored: tuple[str, ...] = field(default=(), kw_only=True)  # the properties that `ignore:` names
    texts: Mapping[str, str] = field(factory=dict, eq=False, repr=False)  # by key, also of a dialect's own headers
    lines: Mapping[str, SourceLine] = field(factory=dict, eq=False, repr=False)  # by key, for errors about them

    @property
    def names_its_rules(self) -> bool:
        """True if the file itself selects a state map or a system, so that a mutant for all files leaves it alone."""
        return self.state_map is not None or (self.system is not None and "system" in self.texts)

    @property
    def system_flag(self) -> str | None:
        """The value of `--system` that selects this system, if the file does not."""
        return (self.system or STANDARD_SYSTEM) if self.is_system_replaced else None


@frozen
class Instance:
    """One binding of the parameters, ready to run when *skip_reason* is None.

    An *id* is for instance `file.scenario[N=3,point=after]`. *needs* has the features that the header requires or the
    statements use, *missing* those of them that the system lacks.
    *converted_lines* has the text that the loader has read in place of a stored line, by its file and number.
    """

    id: str
    path: str
    binding: Binding
    header: Header
    statements: tuple[Statement, ...] = field(repr=False)
    needs: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    mode: str = "sim"
    unfit: str | None = None
    vocabulary: Vocabulary = field(factory=Vocabulary, eq=False, repr=False)
    ignored: tuple[str, ...] = field(default=(), kw_only=True)  # the properties that `--ignore` names
    converted_lines: Mapping[tuple[str, int], str] = field(factory=dict, eq=False, repr=False, kw_only=True)

    @property
    def skip_reason(self) -> str | None:
        """The reason that this instance cannot run here, with all missing features; None if it can run."""
        if unwanted := [
            name for name in self.header.requires if name in (*self.vocabulary.left_out, *self.header.without)
        ]:
            return f"requires {', '.join(unwanted)}, which `without` leaves out"
        if self.missing:
            return UnmetRequirement.of("which this system lacks", *self.missing)
        if self.mode not in self.header.modes:
            return f"mode {self.mode} is not in its `modes:`"
        return self.unfit


@frozen
class LoadedFile:
    """A loaded file. If it has an error, *instances* is empty."""

    path: str
    text: str = field(repr=False)
    header: Header
    instances: tuple[Instance, ...]
    diagnostics: tuple[Diagnostic, ...]
    defines: tuple[str, ...] = ()

    @property
    def errors(self) -> tuple[Diagnostic, ...]:
        return tuple(found for found in self.diagnostics if found.severity is Severity.ERROR)

    @property
    def warnings(self) -> tuple[Diagnostic, ...]:
        return tuple(found for found in self.diagnostics if found.severity is Severity.WARNING)

    @property
    def ok(self) -> bool:
        return not self.errors
