"""Turns blocks of lines into statements, for one binding of the parameters.

`Assembler.block` walks the blocks of a file. For each line it fills in the parameters, finds the verb in the verb
table, lets `LineReader` read the rest, and makes the verb's tree class. A `call` is expanded in place: the define's
body is read again with the arguments as values, and errors show the calling line.

Names are in a `Scope`. *values* (parameters, arguments of defines) are filled in before parsing; *variables* (`let`,
`for`) get their value during the run. A block sees the variables of the blocks around it; a define sees only its
arguments.

The assembler also keeps each statement with the reader of its line, flat and in order. `checks.py` and `lint.py` go
over this list and report through the reader, so their diagnostics show the same calls and parameters.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile
from typing import cast

from attrs import evolve, field, frozen

from checker.model.environment import is_environment
from checker.model.faults.without import event_hint
from checker.model.faults.write_faults import REPEAT_START, armed_by
from scenarios.language import tree
from scenarios.language.bounds import MOST_LEVELS, Diagnostics, stop
from scenarios.language.diagnostics import Via, suggest
from scenarios.language.header import KEYS
from scenarios.language.hints import OPTION_REWRITES, Rewrite, suggest_line, suggest_verb
from scenarios.language.layout import Block, CodeLine, SourceLine, variables
from scenarios.language.reader import LineContext, LineReader, Parts
from scenarios.language.terms import Node, children
from scenarios.language.text import unquoted, words_in
from scenarios.language.tree import Statement
from scenarios.language.verbs import Verb
from scenarios.language.vocabulary import BUILTIN_PARAMETERS, ORIGINAL_VERBS, Vocabulary

_FIRST_WORD = re.compile(r"\S+")


@frozen
class Define:
    """A named block. *chain* lists the `use` lines that led to its file."""

    name: str
    parameters: tuple[str, ...]
    line: SourceLine
    body: tuple[Block, ...]
    chain: tuple[Via, ...] = ()


@frozen
class AssembledStatement:
    """A statement with the reader of its line. *nodes* are those of this line, without its block, outermost first."""

    statement: Statement
    reader: LineReader
    nodes: tuple[Node, ...] = field(init=False, eq=False, repr=False)

    @nodes.default
    def _own_nodes(self) -> tuple[Node, ...]:
        found, pending = list[Node](), list[Node]([self.statement])
        while pending:
            found.append(pending.pop())
            pending += [child for child in children(found[-1]) if not isinstance(child, Statement)][::-1]
        return tuple(found)

    @property
    def verb(self) -> Verb:
        """The row of the statement in the verb table."""
        return self.reader.vocabulary.verb_of(self.statement)


@frozen
class Scope:
    """The meaning of names in a block. *calls* are the defines being expanded, outermost first."""

    values: Mapping[str, str]
    variables: frozenset[str] = frozenset()
    chain: tuple[Via, ...] = ()
    calls: tuple[str, ...] = ()
    options: bool = False
    outermost: bool = False
    level: int = 0


class Assembler:
    """Makes the statements of one instance."""

    def __init__(self, defines: Mapping[str, Define], vocabulary: Vocabulary, found: Diagnostics) -> None:
        self._defines = defines
        self._vocabulary = vocabulary
        self._found = found
        self.entries: list[AssembledStatement] = []
        self.called: set[str] = set()
        self.variables_used: set[str] = set()

    def block(self, blocks: Iterable[Block], scope: Scope) -> tuple[Statement, ...]:
        """Return the statements of one block. Lines with errors are reported and left out."""
        statements: list[Statement] = []
        for block in _with_golden_lines(blocks):
            statement = self._statement(block, scope)
            if statement is None:
                continue
            statements.append(statement)
            if isinstance(statement, tree.Let):
                scope = evolve(scope, variables=scope.variables | {statement.name})
        return tuple(statements)

    def _statement(self, block: Block, scope: Scope) -> Statement | None:
        reader, known_errors = self._reader(block.line, scope), self._found.error_count
        statement = self._read(block, reader, scope)
        if not reader.clean and self._found.error_count > known_errors:
            self._suggest_line(reader, scope)
        return statement

    def _suggest_line(self, reader: LineReader, scope: Scope) -> None:
        """Name a line that works in the first error of *reader*, if one is known."""
        source, text = reader.line.source, reader.line.text
        start, _ = _skip_try(text)
        known = self._vocabulary.option_verbs if scope.options else self._vocabulary.statement_verbs

        def is_valid(line: str) -> bool:
            word = line.partition(" ")[0]
            trial = LineContext(self._vocabulary, Diagnostics()).reader(evolve(source, code=line))
            if not (scope.options or self._vocabulary.is_open) and (event := self._event_in(trial, 0, word)):
                return _event(trial, 0, *event) is not None
            verb = self._vocabulary.verbs.get(word)
            if verb is None or verb.name not in known or verb.name == "call":
                return False
            return trial.read(verb.rule, len(verb.name), verb.syntax) is not None and trial.clean

        more: list[Rewrite] = [(rf"(?<= ){re.escape(name)}\b", f"${name}") for name in sorted(scope.variables)]
        more += OPTION_REWRITES if scope.options else ()
        if not is_valid(text[start:]) and (
            hint := suggest_line(text[start:], self._vocabulary, is_valid, text[:start], more)
        ):
            self._found.relabel(source.span(), hint)

    def _read(self, block: Block, reader: LineReader, scope: Scope) -> Statement | None:
        self._check_variables(reader, scope)
        start, optional = _skip_try(reader.line.text)
        word = cast(re.Match[str], _FIRST_WORD.match(reader.line.text + " ?", start))[0]
        known = self._vocabulary.option_verbs if scope.options else self._vocabulary.statement_verbs
        event = None if scope.options else self._event_in(reader, start, word, bool(block.children))
        if event is not None:
            self._refuse_block(event[0], block, scope)
            statement = _event(reader, start, *event)
        elif word not in known or word == "try" or reader.line.text.startswith(REPEAT_START.name, start):
            self._unknown_verb(reader, word, start, scope)
            return None
        else:
            statement = self._make(self._vocabulary.verbs[word], start, block, reader, scope)
        if statement is None:
            return None
        if scope.options:
            _check_option(statement, reader)
        self.entries.append(AssembledStatement(statement, reader))
        if optional:
            return tree.Try(statement, span=reader.line.span())
        return statement

    def _event_in(self, reader: LineReader, start: int, word: str, has_block: bool = False) -> tuple[str, int] | None:
        """Return the kind of the local event on the line, and the place where its servers begin, or None.

        A kind may have the name of one of our verbs, such as `release`. Then the line is the event if only servers
        follow, and `crash` and `restart` are always ours.
        """
        words, text = self._vocabulary, reader.line.text
        verb = words.verbs.get(word)
        if not words.is_open:
            kinds = [kind for kind in words.events if kind not in ("crash", "restart")]
            if armed_by(named := text[start:].partition(" at ")[0]) or is_environment(named):  # these take any number
                kinds.append(named)
        elif word != "call" and (verb is None or not _may_be_verb(verb, reader, start, has_block)):
            found = re.match(r"[\w.-]+( (?!\()[^\s=<>!\"]+)*?(?= at )|[\w.-]+", text[start:])
            kinds = [found[0]] if found else []
        else:
            kinds = []
        for kind in sorted((kind for kind in kinds if text.startswith(kind, start)), key=len, reverse=True):
            found = re.compile(rf"{re.escape(kind)}( +at(?= ))?(?= |$)").match(text, start)
            if found is None:
                continue
            has_servers = words.is_open or _has_only_servers(text, found.end(), words, word not in ORIGINAL_VERBS)
            if ((verb is None or kind == REPEAT_START.name) and not words.is_open) or (
                has_servers and reader.fits("actors", found.end())
            ):
                return kind, found.end()
        return None

    def _make(self, verb: Verb, start: int, block: Block, reader: LineReader, scope: Scope) -> Statement | None:
        span = reader.line.span(start)
        if verb.name == "call":
            return self._call(block, start, reader, scope)
        parts: Parts | None = reader.read(verb.rule, start + len(verb.name), verb.syntax)
        misplaced = verb.name in ("define", "use") or (verb.name == "case" and not scope.outermost)
        if misplaced and parts is not None:
            place = reader.line.span(start, start + len(verb.name))
            reader.error(f"`{verb.name}` cannot appear inside a block", place, "write it without indentation")
        if parts is not None and "name" in parts and verb.name == "for":
            scope = evolve(scope, variables=scope.variables | {parts["name"]})
        inner = evolve(scope, outermost=False, level=scope.level + 1) if block.children else scope
        node, from_block = self._with_block(verb, parts, block, reader, inner)
        if parts is None or not reader.clean or verb.node is Statement:
            return None
        if verb.rule == "quoted" and verb.name != "note":
            parts = {"title": parts["text"]}
        return node(**parts, **from_block, span=span)

    def _with_block(
        self, verb: Verb, parts: Parts | None, block: Block, reader: LineReader, scope: Scope
    ) -> tuple[type[Statement], Parts]:
        """Return the tree class, and the arguments that the lines below *verb* give it."""
        kind = verb.block
        if kind == "rows" and parts:  # the line itself has what its rows would have
            kind = "none"
        if kind == "none":
            self._refuse_block(verb.name, block, scope)
            return verb.node, {}
        if kind == "golden":
            lines = tuple(child.line.code.removeprefix("|").removeprefix(" ") for child in block.children)
            return verb.node, {"golden": lines or None}
        if kind == "options":
            return verb.node, {"options": self.block(block.children, evolve(scope, options=True))}
        if not block.children:
            reader.error(
                f"`{verb.name}` needs a block", reader.line.span(), "add its lines below, indented by two more spaces"
            )
        if verb.table is not None:
            return verb.table, {"lines": self._rows(verb, block, scope)}
        return verb.node, {"body": self.block(block.children, scope)}

    def _refuse_block(self, verb: str, block: Block, scope: Scope) -> None:
        """Report lines below a verb that has no block, then read them as if they were not indented."""
        if not block.children:
            return
        child = self._reader(block.children[0].line, scope)
        child.error(f"`{verb}` has no block", child.line.span(), "indent this line like the line above")
        self.block(block.children, scope)

    def _rows(self, verb: Verb, block: Block, scope: Scope) -> tuple[Node, ...]:
        lines = []
        for child in block.children:
            reader = self._reader(child.line, scope)
            self._check_variables(reader, scope)
            lines.append(reader.read("row", 0, verb.example.splitlines()[1].strip()))
            self._refuse_block(verb.name, child, scope)
        return tuple(line for line in lines if line is not None)

    def _call(self, block: Block, start: int, reader: LineReader, scope: Scope) -> Statement | None:
        self._refuse_block("call", block, scope)
        words = words_in(reader.line.text, start)[1:]
        if not words:
            reader.error("`call` needs the name of a define", reader.line.span(), "", ("write: call name a 3",))
            return None
        name, arguments = words[0][0], tuple(match[0] for match in words[1:])
        arguments = tuple(word if '"' in word else " ".join(word.split()) for word in arguments)  # `[1  2]`
        self.called.add(name)
        define = self._defines.get(name)
        if define is None:
            hint = suggest(name, self._defines) or "define it, or load its file with `use`"
            reader.error(f"unknown define `{name}`", reader.line.span(*words[0].span()), hint)
            return None
        if name in scope.calls:
            reader.error(
                f"`{name}` calls itself", reader.line.span(*words[0].span()), " -> ".join((*scope.calls, name))
            )
            return None
        if len(arguments) != len(define.parameters):
            example = " ".join(("call", name, *(f"${parameter}" for parameter in define.parameters)))
            message = f"wrong number of arguments for `{name}`: {len(arguments)} instead of {len(define.parameters)}"
            reader.error(message, reader.line.span(start), f"write: {example}")
            return None
        body = self.block(define.body, self._inside(define, arguments, reader.line, scope))
        return tree.Call(name, arguments, body, span=reader.line.span(start))

    def _inside(self, define: Define, arguments: Sequence[str], line: CodeLine, scope: Scope) -> Scope:
        """Return the scope of a define's body. Variables passed as arguments stay variables."""
        builtin = {name: scope.values[name] for name in BUILTIN_PARAMETERS if name in scope.values}
        values = builtin | dict(zip(define.parameters, arguments, strict=True))
        handed = frozenset(match[1] for argument in arguments for match in variables(argument))
        return Scope(
            values,
            handed & scope.variables,
            (Via(line.span(), line.source.code), *scope.chain),
            (*scope.calls, define.name),
            level=scope.level + 1,
        )

    def _reader(self, line: SourceLine, scope: Scope) -> LineReader:
        reader = LineContext(self._vocabulary, self._found, scope.chain).reader(line, scope.values)
        if scope.level > MOST_LEVELS:
            stop(reader.line, scope.chain, f"blocks and calls are nested more than {MOST_LEVELS} levels deep")
        return reader

    def _check_variables(self, reader: LineReader, scope: Scope) -> None:
        self.variables_used |= reader.check_variables(scope.variables, scope.values)

    def _unknown_verb(self, reader: LineReader, word: str, start: int, scope: Scope) -> None:
        span = reader.line.span(start, start + len(word))
        if reader.line.text.startswith(REPEAT_START.name, start):
            reader.error(f"the system has no event `{REPEAT_START.name}`", span, event_hint(REPEAT_START.name))
        elif word == "try":
            reader.error("`try` needs a statement", span, "write: try deliver any")
        elif word in self._vocabulary.verbs and scope.options:
            reader.error(f"`{word}` is not a search option", span, "indent it like `explore` or `reach`")
        elif word in self._vocabulary.verbs:
            reader.error(f"`{word}` is a search option", span, "indent it below `explore` or `reach`")
        elif word.startswith("|"):
            reader.error("recorded output needs a `show` above it", span, "add a `show`, or remove this line")
        elif ":" in word and not scope.calls and word.partition(":")[0] in (*KEYS, *self._vocabulary.headers):
            reader.error("a header line after the first statement", span, "move it up to the header")
        else:
            words, kind = self._vocabulary, "option" if scope.options else "verb"
            hint = suggest(word, words.option_verbs) if scope.options else suggest_verb(word, words)
            hint = event_hint(reader.line.text[start:]) or hint or "`raftframe help` lists all verbs"
            reader.error(f"unknown {kind} `{word}`", span, hint)


def _has_only_servers(text: str, start: int, words: Vocabulary, takes_groups: bool) -> bool:
    """Check whether *text* has servers from *start* on, and nothing else but a choice."""
    kinds = ("server", "role", "group") if takes_groups else ("server", "role")

    def is_server(written: str) -> bool:
        name = unquoted(written)
        is_quoted_actor = name != written and name in words.actors  # in quotes, `"all"` is an actor
        return is_quoted_actor or name.startswith("$") or words.selector_kind(name) in kinds

    first, *others = [*takewhile(lambda word: word[0] != "(", (one[0] for one in words_in(text, start)))] or [""]
    return is_server(first) and all(is_server(word) or words.selector_kind(word) == "group" for word in others)


def _may_be_verb(verb: Verb, reader: LineReader, start: int, has_block: bool) -> bool:
    """Check whether the line has the form of *verb*. Without a block, `sweep ann bob` can only be a user's event."""
    end = start + len(verb.name)
    if not reader.fits(verb.rule, end):
        return False
    if verb.name in ORIGINAL_VERBS or verb.block != "statements" or has_block:
        return True
    return any(word[0] in re.findall(r"\w+", verb.syntax) for word in words_in(reader.line.text, end))


def _check_option(statement: Statement, reader: LineReader) -> None:
    """Report words that have no meaning in a search, which looks at whole runs and has no clock."""
    if isinstance(statement, tree.Eventually) and statement.within is not None:
        reader.error("a search has no clock", statement.within.span, "leave `within` out")
    if isinstance(statement, tree.Always | tree.Never) and statement.until is not None:
        reader.error("`until` does not work in a search", statement.until.span, "write an `explore` for each part")


def _skip_try(text: str) -> tuple[int, bool]:
    match = re.match(r"try +(?=\S)", text)
    return (match.end(), True) if match else (0, False)


def _with_golden_lines(blocks: Iterable[Block]) -> list[Block]:
    """Return the blocks with each `| ` line moved below the `show` that it follows."""
    result: list[tuple[SourceLine, list[Block]]] = []
    for block in blocks:
        if block.line.code.startswith("|") and result and result[-1][0].code.split(maxsplit=1)[0] == "show":
            result[-1][1].append(block)
        else:
            result.append((block.line, list(block.children)))
    return [Block(line, tuple(children)) for line, children in result]


def _event(reader: LineReader, start: int, kind: str, servers_start: int) -> Statement | None:
    parts = reader.read("actors", servers_start, f"{kind}{' at' if ' ' in kind else ''} n [(choice)]")
    return None if parts is None or not reader.clean else tree.Event(kind=kind, **parts, span=reader.line.span(start))
