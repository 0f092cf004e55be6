"""Reads the header lines of a scenario file for one binding of the parameters."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from attrs import evolve, frozen

from raftframe.release import RELEASE
from scenarios.dialects import NAMED_SYSTEMS, STANDARD_SYSTEM
from scenarios.language.diagnostics import Diagnostic, Severity, did_you_mean, suggest
from scenarios.language.hints import suggest_word
from scenarios.language.layout import HEADER_LINE, SourceLine, variables
from scenarios.language.loaded import FORMAT, WITHOUT_INFERENCE, Binding, Header, KnownBug
from scenarios.language.parameters import BadExpression, HeaderText, evaluate
from scenarios.language.reader import LineContext
from scenarios.language.text import name_in_line, split_at, unquoted
from scenarios.language.vocabulary import BUILTIN_PARAMETERS, MODES, Vocabulary

MOST_SERVERS = 15
VERSIONS: Mapping[str, str] = {"format": str(FORMAT), "release": RELEASE}
"""The header lines of every file that raftframe saves."""
NETWORKS = ("unordered", "fifo", "ever-sent", "tcp")

KEYS: Mapping[str, str] = {
    "scenario": "what the scenario shows, in one sentence",
    "summary": "a longer description",
    "format": "the version of the language",
    "release": "the release of raftframe that wrote the file",
    "tags": "words that `raftframe run -m` selects",
    "covers": "the ids of other projects' tests that this scenario covers",
    "system": "your own system, as FILE.py:NAME, or `builtin`",
    "network": "the network of your system: unordered, fifo, ever-sent or tcp",
    "settings": "values for the settings that your system declares, as NAME=VALUE; `each` tries several values",
    "servers": "the number of servers",
    "app": "the application, by name or dotted path",
    "options": "options of the protocol, as NAME=VALUE",
    "modes": "the modes in which the scenario runs: sim, threads, udp",
    "param": "a parameter with its values, or several parameters with a table of values",
    "assume": "a condition that every combination of parameters must meet",
    "pairwise": "`on` runs only enough combinations of parameters to cover every pair of values",
    "requires": "the features that the scenario needs",
    "seed": "the seed of the scheduler",
    "state_map": "the variant of the protocol to run",
    "invariant": "properties of your own, as FILE.py:NAME",
    "eventually": "temporal properties of your system that each `explore` checks, as FILE.py:NAME",
    "recovered": "the condition that the verb `recovers` waits for, as FILE.py:NAME",
    "fairness": "the fairness of events, as EVENT=none|weak|strong",
    "known-bug": "the check that must fail",
    "generated": "the command that wrote the file",
    "from": "the source of a counterexample",
    "minimised": "how a counterexample was shortened",
    "signature": "the failure that a counterexample guards against",
    "bounds": "the bounds of the search that found a counterexample, as NAME=N, or `saved`",
    "ignore": "properties that the file does not check, as with `--ignore`",
}
REPEATABLE = frozenset({"param", "assume", "known-bug"})
OPTIONAL_KEYS = frozenset(
    {"covers", "app", "options", "state_map", "network", "eventually", "recovered", "fairness", "settings"}
)
"""The headers that only some dialects have."""
_WAYS_OUT = {
    **dict.fromkeys(("app", "state_map", "covers"), "it does not go together with this `system:`"),
    "options": "this `system:` takes `settings:`",
    "recovered": "it is for a `system:` without a recovery check of its own",
}

_ITEM = re.compile(r"[^,\s](?:[^,]*[^,\s])?")
_KNOWN_BUG = re.compile(r"(?P<check>line +\d{1,9}|[\w.]+)(?: +when +(?P<when>[^;]+))?(?: *; *(?P<text>.*))?")
_REFERENCE = re.compile(r"([A-Za-z_][\w-]*(\.[A-Za-z_]\w*)*|[^:,]+\.py):[A-Za-z_]\w*")
_DOTTED = re.compile(r"[A-Za-z_][\w-]*(\.[A-Za-z_]\w*)*(:[A-Za-z_]\w*)?")


@frozen
class _Context:
    """The vocabulary and the parameters that a header is read with."""

    vocabulary: Vocabulary
    binding: Binding
    standard: Collection[str]  # the invariants that the header does not add


def header_text(line: SourceLine, values: Mapping[str, str], context: LineContext) -> HeaderText:
    """Return one header line with its parameters filled in."""
    reader = context.reader(line, values)
    match = HEADER_LINE.match(reader.line.text)
    key, start = (match["key"], match.start("text")) if match else ("", 0)
    return HeaderText(key, reader, start)


def check_keys(headers: Iterable[HeaderText], vocabulary: Vocabulary) -> None:
    """Report unknown headers, repeated headers and headers without a value, and those that *vocabulary* lacks."""
    seen: dict[str, HeaderText] = {}
    for header in headers:
        span = header.reader.line.span(0, len(header.key))
        if header.key not in KEYS and header.key not in vocabulary.headers:
            hint = suggest_word("header", header.key, KEYS, header.reader.vocabulary)
            header.reader.error(f"unknown header `{header.key}`", span, hint)
        elif header.key in OPTIONAL_KEYS - {*vocabulary.headers} and not vocabulary.is_open:
            hint = _WAYS_OUT.get(header.key, "add the header `system:`")
            header.reader.error(f"header `{header.key}` has no meaning here", span, hint)
        elif header.key in seen and header.key not in REPEATABLE:
            first = seen[header.key].reader.line.source.number
            header.reader.error(
                f"header `{header.key}` appears twice", span, f"remove one: the first is on line {first}"
            )
        elif not header.value:
            header.reader.error(f"header `{header.key}` has no value", span, KEYS.get(header.key, ""))
        seen.setdefault(header.key, header)


def read_header(
    headers: Iterable[HeaderText], vocabulary: Vocabulary, binding: Binding, shared: Iterable[str] = ()
) -> Header:
    """Return the header. Lines with errors are reported and ignored. It may name the *shared* invariants."""
    headers = list(headers)
    own = [item for header in headers if header.key in ("invariant", "eventually") for item in header.text.split(",")]
    own += shared
    context = _Context(
        vocabulary.extended(invariants=map(property_name, own)) if own else vocabulary, binding, vocabulary.invariants
    )
    lines = {header.key: header.reader.line.source for header in headers}
    result = Header(
        servers=vocabulary.actors or _numbered(vocabulary.default_servers),
        lines=lines,
        texts={header.key: header.value for header in headers},
    )
    for header in headers:
        read = _READERS.get(header.key)
        if read is not None and header.value:
            result = evolve(result, **read(header, context))
    return result


Read = Callable[[HeaderText, _Context], dict[str, Any]]


def _text(attribute: str) -> Read:
    return lambda header, _context: {attribute: header.value}


def _items(header: HeaderText) -> list[tuple[str, int, int]]:
    """Return the comma-separated items with their start and end. Report empty ones."""
    items = [(match[0], match.start(), match.end()) for match in _ITEM.finditer(header.text)]
    if len(items) != header.text.count(",") + 1:
        header.error("an empty item between commas", "remove a comma")
    return items


def _chosen(header: HeaderText, kind: str, allowed: Collection[str]) -> tuple[str, ...]:
    """Return the distinct items of a list, and report those that are not *allowed*."""
    for item, start, end in _items(header):
        if item not in allowed:
            header.error(f"unknown {kind} `{item}`", suggest(item, allowed), start, end)
    return tuple(dict.fromkeys(_ITEM.findall(header.text)))


def newer_format(headers: Iterable[HeaderText]) -> Diagnostic | None:
    """Return an error if the file has a newer format than this version reads."""
    for header in headers:
        word = header.value
        if header.key == "format" and re.fullmatch("[0-9]{1,15}", word) and int(word) > FORMAT:
            line = header.reader.line
            message = f"this version of raftframe cannot read format {word}"
            span = line.span(header.start, header.start + len(word))
            hint = f"it reads formats up to {FORMAT}: upgrade raftframe"
            return Diagnostic(Severity.ERROR, message, span, line.source.raw, label=hint)
    return None


def _read_number(header: HeaderText, _context: _Context) -> dict[str, Any]:
    number = _number(header)
    return {} if number is None else {header.key: number}


def _read_format(header: HeaderText, _context: _Context) -> dict[str, Any]:
    if (number := _number(header)) is not None and number < FORMAT and "$" in header.reader.line.source.code:
        header.error(f"a parameter cannot select format {number}", f"write: format: {number}")
    return {}


def _numbered(count: int) -> tuple[str, ...]:
    return tuple(f"s{place}" for place in range(1, count + 1))


def _read_servers(header: HeaderText, context: _Context) -> dict[str, Any]:
    number = _number(header)
    if number is None:
        return {}
    if not 1 <= number <= MOST_SERVERS:
        header.error(f"a cluster has 1 to {MOST_SERVERS} servers, not {number}")
        return {}
    return {"servers": context.vocabulary.actors or _numbered(number), "server_count": number}


def _number(header: HeaderText) -> int | None:
    word = header.value
    if any(variables(word)):  # an unknown parameter, which is reported for all headers alike
        return None
    if not re.fullmatch("[0-9]{1,15}", word):
        header.error(f"`{header.key}` must be a number, not `{word}`")
        return None
    return int(word)


def _read_pairwise(header: HeaderText, _context: _Context) -> dict[str, Any]:
    word = header.value
    if word not in ("on", "off"):
        header.error(f"`pairwise` must be on or off, not `{word}`")
    return {"pairwise": word == "on"}


def _read_covers(header: HeaderText, context: _Context) -> dict[str, Any]:
    known = context.vocabulary.catalogue()
    for item, start, end in _items(header):
        if item not in known:
            source = item.partition("/")[0] + "/"
            near = [entry for entry in known if entry.startswith(source)]
            hint = did_you_mean(item, near) if near else suggest(source, {f"{one.partition('/')[0]}/" for one in known})
            header.error(f"unknown id `{item}`", hint or "`raftframe coverage` lists the sources", start, end)
    return {"covers": tuple(dict.fromkeys(_ITEM.findall(header.text)))}


def _read_options(header: HeaderText, context: _Context) -> dict[str, Any]:
    options: dict[str, str] = {}
    for item, start, end in _items(header):
        name, equals, value = (part.strip() for part in item.partition("="))
        pattern, words = context.vocabulary.option_values.get(name, ("", ""))
        if not equals or not value:
            hint = f"write: {name}=on" if re.fullmatch(pattern, "on") else f"add `=` and {words}"
            header.error(f"option `{item}` has no value", hint if words else "write: name=value", start, end)
        elif name not in context.vocabulary.options:
            header.error(
                f"unknown option `{name}`", suggest(name, context.vocabulary.options), start, start + len(name)
            )
        elif name in options:
            header.error(f"option `{name}` appears twice", "remove one", start, end)
        elif pattern and "$" not in value and not re.fullmatch(pattern, value):
            header.error(f"option `{name}` cannot be `{value}`", f"it must be {words}", start, end)
        options[name] = value
    return {"options": tuple(options.items())}


def _read_dotted(header: HeaderText, _context: _Context) -> dict[str, Any]:
    word = header.value
    if not _DOTTED.fullmatch(word) and not _REFERENCE.fullmatch(word):
        header.error(f"`{word}` is neither a name nor a dotted path", "write: package.module:Class")
    return {header.key: word}


def property_name(reference: str) -> str:
    """Return the name of the property `package.module:function` in a scenario: `function`."""
    return reference.strip().rpartition(":")[2]


def _read_system(header: HeaderText, _context: _Context) -> dict[str, Any]:
    word = header.value
    if word not in (*NAMED_SYSTEMS, STANDARD_SYSTEM) and not _REFERENCE.fullmatch(word.removesuffix(WITHOUT_INFERENCE)):
        header.error(f"`{word}` is not the path of a system", "write: FILE.py:NAME, or package.module:NAME")
        return {}
    return {"system": word}


def _read_recovered(header: HeaderText, _context: _Context) -> dict[str, Any]:
    word = header.value
    if not _REFERENCE.fullmatch(word):
        header.error(f"`{word}` is not the path of a condition", "write: FILE.py:NAME")
        return {}
    return {"recovered": word}


def _read_network(header: HeaderText, _context: _Context) -> dict[str, Any]:
    word = header.value
    if word not in NETWORKS:
        header.error(f"unknown network `{word}`", suggest(word, NETWORKS))
    return {"network": word}


def _read_fairness(header: HeaderText, _context: _Context) -> dict[str, Any]:
    pairs = []
    for item, start, end in _items(header):
        event, _, strength = (part.strip() for part in item.rpartition("="))
        if not event or strength not in ("none", "weak", "strong"):
            header.error(f"`{item}` is no fairness", "write: EVENT=none, EVENT=weak or EVENT=strong", start, end)
        pairs.append((event, strength))
    return {"fairness": tuple(pairs)}


def _read_settings(header: HeaderText, _context: _Context) -> dict[str, Any]:
    if header.value == "each":
        return {"tries_each_setting": True}
    pairs = [[unquoted(part.strip()) for part in split_at(item, "=")] for item in split_at(header.text, ",")]
    if any(len(pair) != 2 for pair in pairs):
        header.error("`settings:` has a wrong form", "write: NAME=VALUE, NAME=VALUE, or only: each")
        return {}
    names = [name for name, _value in pairs]
    for name in dict.fromkeys(name for name in names if names.count(name) > 1):
        header.error(f"setting `{name}` appears twice", "remove one")
    return {"settings": tuple(map(tuple, pairs))}


def _read_bounds(header: HeaderText, _context: _Context) -> dict[str, Any]:
    if header.value == "saved":
        return {"bounds": "saved"}
    pairs = [item.rpartition("=")[::2] for item in split_at(header.text, ",")]
    if not all(name and re.fullmatch("[0-9]{1,15}", count) for name, count in pairs):
        header.error("`bounds:` has a wrong form", "write: NAME=N, NAME=N, or only: saved")
        return {}
    return {"bounds": {unquoted(name.strip()): int(count) for name, count in pairs}}


def settings_text(settings: Iterable[tuple[str, str]]) -> str:
    """Return the text behind `settings:`."""
    return ", ".join(f"{name_in_line(name)}={name_in_line(value)}" for name, value in settings)


def _read_requires(header: HeaderText, context: _Context) -> dict[str, Any]:
    return {"requires": _chosen(header, "feature", context.vocabulary.features)}


def _read_ignored(header: HeaderText, context: _Context) -> dict[str, Any]:
    # The properties of a system that is not loaded yet are unknown. The file is read again before it runs.
    known = context.vocabulary
    return {} if known.is_open else {"ignored": _chosen(header, "property", known.ignorable)}


def _read_invariants(header: HeaderText, context: _Context) -> dict[str, Any]:
    found: dict[str, str] = {}
    for item, start, end in _items(header):
        name = property_name(item)
        if not _REFERENCE.fullmatch(item):
            header.error(
                f"`{item}` is not the path of a property", "write: FILE.py:NAME, or package.module:NAME", start, end
            )
        elif name in context.standard and context.vocabulary.default_servers:
            header.error(f"`{name}` is the name of a built-in invariant", "rename the function", start, end)
        elif name in found:
            header.error(f"two properties are called `{name}`", "rename one of them", start, end)
        found[name] = item
    return {"invariants" if header.key == "invariant" else "temporal": tuple(found.values())}


def _read_known_bug(header: HeaderText, context: _Context) -> dict[str, Any]:
    match = _KNOWN_BUG.fullmatch(header.value)
    if match is None:
        header.error("`known-bug:` has a wrong form", "write: INVARIANT|line N [when N == 3]; text")
        return {}
    check = match["check"]
    line = int(check.split()[1]) if check.startswith("line ") else None
    if line is None and check not in context.vocabulary.invariants and not context.vocabulary.is_open:
        header.error(f"unknown invariant `{check}`", suggest(check, context.vocabulary.invariants), 0, len(check))
    try:
        if match["when"] and not evaluate(match["when"], context.binding):
            return {}
    except BadExpression as error:
        header.error(str(error), "compare parameters: when N == 3", match.start("when"), match.end("when"))
    invariant = None if line is not None else check
    return {"known_bug": KnownBug(invariant, line, match["text"] or "", header.reader.line.span())}


_READERS: Mapping[str, Read] = {
    "scenario": _text("title"),
    "summary": _text("summary"),
    "format": _read_format,
    "tags": lambda header, _context: {"tags": tuple(item for item, _start, _end in _items(header))},
    "covers": _read_covers,
    "servers": _read_servers,
    "app": _read_dotted,
    "options": _read_options,
    "modes": lambda header, _context: {"modes": _chosen(header, "mode", MODES)},
    "pairwise": _read_pairwise,
    "requires": _read_requires,
    "system": _read_system,
    "network": _read_network,
    "eventually": _read_invariants,
    "recovered": _read_recovered,
    "fairness": _read_fairness,
    "settings": _read_settings,
    "seed": _read_number,
    "state_map": _read_dotted,
    "invariant": _read_invariants,
    "known-bug": _read_known_bug,
    "generated": _text("generated"),
    "from": _text("origin"),
    "minimised": _text("minimised"),
    "signature": lambda header, _context: {"signature": unquoted(header.value)},
    "bounds": _read_bounds,
    "ignore": _read_ignored,
}


def option_features(header: Header, vocabulary: Vocabulary) -> set[str]:
    """Return the features that the header's options need, by their names or as `name=value`."""
    needed = {vocabulary.options.get(name) for name, _value in header.options}
    needed |= {vocabulary.option_needs.get(f"{name}={value}") for name, value in header.options}
    return {feature for feature in needed if feature is not None}


def builtin_parameters(header: Header) -> dict[str, str]:
    """Return `$servers`, `$peers` and `$quorum`. A file without servers counts as one server."""
    count = max(1, len(header.servers))
    return dict(zip(BUILTIN_PARAMETERS, (str(count), str(count - 1), str(count // 2 + 1)), strict=True))
