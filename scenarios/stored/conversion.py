"""Converts the text of a stored scenario into today's.

1. Only what has an exact translation is rewritten. `meanings.py` names the other lines.
2. Each line keeps its number. A word that is lost stays in a comment, `# was: ...`.
3. A second conversion changes nothing.
4. The meaning of a line in format 2 depends on its system, which the file may not name. So the loader passes that.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from attrs import field, frozen

from scenarios.language.layout import Block, SourceLayout, SourceLine, read_layout, split_lines
from scenarios.language.loaded import FORMAT, Header
from scenarios.language.text import STRING, split_at, unquoted, words_in
from scenarios.language.vocabulary import Vocabulary

BUILT_IN, NAMED_BUILT_IN, ADAPTER, SERVICE, EVENT_LOOP = "built-in", "named built-in", "adapter", "service", "loop"
RENAMED: Final = {  # marks, and then mutants
    "feeds_entries_again": "resumed_entries",
    "ignored_receipt": "ignored_completion",
    "stayed_loyal": "stuck_to_leader",
    "believes_receipts_by_index": "accepts_completions_by_index",
    "believes_receipts_of_earlier_terms": "accepts_completions_of_earlier_terms",
    "boasts_of_its_log": "claims_a_newer_log",
    "is_loyal_against_its_leader": "refuses_its_own_leader",
    "is_loyal_against_the_successor": "refuses_the_successor",
    "is_loyal_to_nobody": "sticks_to_no_leader",
}
_IDLE_OPTIONS: Final = ("fair", "strategy", "symmetry")  # of a search; these and the next had no effect
_IDLE_LIMITS: Final = ("memory", "messages", "partitions")
_MOVED: Final = r"\bchecker\.raft\.(properties|timers):"  # modules that a saved run names under `invariant:`
_OLD_WORD: Final = re.compile(
    "|".join([*RENAMED, *_IDLE_OPTIONS, *_IDLE_LIMITS, "opt_out", "short elapse", "CountingS", "power_f", _MOVED])
)
_NAME: Final = re.compile(rf"{STRING}|(?<![:.])\b(?:{'|'.join(RENAMED)})\b")
_OPT_OUT: Final = re.compile(r'\bopt_out(?= *= *"?(?:backpressure|stream_ends|silent_peers|late_writes)\b)')
_TICK: Final = re.compile(r'^(try +)?(?:event +)?"?(short )?elapse"? +(?:at +)?(?=s\d+ *(?:\(|$))')
_POWER_FAILURE: Final = re.compile(rf'(try +)?(event +)?"?power_failure"? +({STRING}|[^\s(]+) *')
_TARGET: Final = r"(?:s\d+|\$\w+|leader|followers?|candidates?|learners?|others|m(?:aj|in)ority)"
_REQUEST: Final = re.compile(
    rf"((?:try +)?client +(?:(?:c\d+|\$\w+) +)?)(.+?)( +(?:to|via|at) +{_TARGET})?( +as +[\w$-]+)?( *)"
)
_PORTABLE: Final = ("write", "append", "read")


def format_of(path: str, headers: Mapping[str, str]) -> int:
    """Return the format of a file. A saved run that names neither a format nor a release has format 2."""
    if "format" in headers:
        return int(headers["format"]) if re.fullmatch("0*[012]", headers["format"]) else FORMAT
    is_of_machine = headers.get("scenario", "").startswith("a run of ") and re.search(r"_[0-9a-f]{6}\.scenario$", path)
    return 2 if (is_of_machine or _is_saved(headers)) and "release" not in headers else FORMAT


def subjects_of(header: Header, words: Vocabulary) -> set[str]:
    """Return the kinds of the system of *header*, which has these *words*. Without an import, none may be known."""
    if header.system is None:
        return {{None: BUILT_IN, "raft": ADAPTER}.get(header.texts.get("system"), NAMED_BUILT_IN)}
    if "elect" in words.verbs:
        return {ADAPTER} if words.lints else set()
    return {
        kind for kind, word in ((SERVICE, "await"), (EVENT_LOOP, "loop_turn")) if word in (*words.verbs, *words.events)
    }


@frozen
class Conversion:
    """The changes to one file and to those that it uses. By default, only old words change.

    headers: lines that the file gets, or that replace its own.
    sends_writes: a command reached an adapter only as a write.
    pins_requests: the file is certain to run on the built-in Raft, whose `client ... to` asked any server.
    """

    format: int = FORMAT
    subjects: frozenset[str] = frozenset()
    headers: Mapping[str, str] = field(factory=dict)
    sends_writes: bool = False
    pins_requests: bool = False

    @classmethod
    def of(
        cls,
        format: int,
        header: Header,
        words: Vocabulary,
        blocks: Sequence[Block],
        defines: Mapping[str, Sequence[Block]],
    ) -> Conversion:
        """Return the conversion of a file with these *blocks*. *header* has the project's settings, and all texts."""
        subjects, lines = frozenset(subjects_of(header, words)), [*_code_in(blocks, defines)]
        if subjects.isdisjoint({BUILT_IN, NAMED_BUILT_IN}):
            return cls(format, subjects, sends_writes=ADAPTER in subjects and not header.app)
        commands = [
            unquoted(found[2]) for line in lines for part in _requests_in(line) if (found := _REQUEST.fullmatch(part))
        ]
        named = commands + lines if any(command.startswith("$") for command in commands) else commands
        has_app = header.app or any(re.match(r"((call|for) .*\b)?(credit|debit|query)\b", text) for text in named)
        has_app = has_app or bool(re.search(r"\b(credit|debit|query)\b", header.texts.get("param", "")))
        reads_app = any(
            re.search(r"\b(write|append)\b.*=> *ok +\S|\.state\b|^show\b| sending ", line) for line in lines
        )
        has_own_code = header.invariants or _is_saved(header.texts) or {"invariant", "state_map"} & header.texts.keys()
        # A file with only portable commands may be meant for `--system`, on which `app:` would make `read` a write.
        needs_app = not has_app and (reads_app or has_own_code or not {*commands} <= {*_PORTABLE})
        added = (
            _with_default_app(header, subjects)
            if needs_app and any(one.verb not in ("define", "use") for one in blocks)
            else {}
        )
        return cls(format, subjects, added, pins_requests=BUILT_IN in subjects and bool(has_app or needs_app))

    def convert(self, text: str) -> str:
        """Return *text* with today's lines. It keeps its `format:`, and does not get `headers`."""
        if self.format == FORMAT and not _OLD_WORD.search(text):
            return text
        layout, lines = read_layout("", text), split_lines(text)
        for line, code in self._changes(layout):
            if code != line.code:
                code, _, lost = code.partition("\n")
                parts = code, line.comment, lost and f"# was: {lost}"
                lines[line.number - 1] = re.sub(r"\S.*", "", lines[line.number - 1]) + "  ".join(filter(None, parts))
        return "\n".join(lines)

    def _changes(self, layout: SourceLayout) -> Iterator[tuple[SourceLine, str]]:
        """Yield each line with its new code. The words that it loses follow a line break."""
        headers = layout.header_texts
        for line in layout.header:
            code = _OPT_OUT.sub("without", line.code) if line.key == "settings" else line.code
            code = _renamed(code) if line.key in ("state_map", "param") and "system" not in headers else code
            code = re.sub(_MOVED, r"checker.raft.builtin.\1:", code) if line.key == "invariant" else code
            yield line, code.replace("scenarios.raft.store:CountingStore", "scenarios.stored.apps:CountingStore")
        is_older = _is_saved(headers) and "release" not in headers  # than 1.0
        # Only a run with the long tick as its `elapse` was saved with `short elapse`.
        swaps_ticks = is_older and any((tick := _TICK.match(one.code)) and tick[2] for one in layout.lines)
        limits = (
            *(_IDLE_LIMITS if "system" not in headers else ()),
            *(("terms", "log") if ADAPTER in self.subjects else ()),
        )
        pending = [(block, False) for block in layout.blocks]
        for block, is_option in pending:
            code = block.line.code
            pending += [(child, bool(re.match(r"(try +)?(explore|reach)\b", code))) for child in block.children]
            if "system" not in headers and not re.match(r"(try +)?client\b|\|", code):
                code = _renamed(code)
            if swaps_ticks and (tick := _TICK.match(code)):
                short = "event elapse" if "(" in code else "elapse"
                code = f"{tick[1] or ''}{short if tick[2] else 'long elapse at'} {code[tick.end() :]}"
            if is_older and _POWER_FAILURE.fullmatch(code):  # the saved step has lost nothing
                code = f'{code.rstrip()} ("")'
            if is_option and block.verb in _IDLE_OPTIONS and "system" not in headers:
                code = f"\n{code}"
            elif is_option and block.verb == "limit":
                code = _without_limits(code, limits)
            yield block.line, self._statement(code)

    def _statement(self, code: str) -> str:
        if BUILT_IN in self.subjects or NAMED_BUILT_IN in self.subjects:
            is_lasting = BUILT_IN in self.subjects and re.fullmatch(r"(try +)?disk .* fail", code)
            return f"{code} all" if is_lasting and self.pins_requests else self._pinned(code)
        lost = []
        for part in _requests_in(code) if self.sends_writes else ():
            if (found := _REQUEST.fullmatch(part)) and not _keeps_meaning(found[2], is_varied=code.startswith("vary")):
                word = "read" if code.startswith("vary") and found[2].startswith("read ") else "write"
                code = code.replace(part, f"{found[1]}{word}{part[found.end(2) :]}", 1)
                lost.append(found[2])
        return f"{code}\n{', '.join(lost)}" if lost else code

    def _pinned(self, code: str) -> str:
        """Return a line `client ... to` that asks its server even if that takes no command, and follows redirects."""
        request, *outcome = split_at(code, "=>")
        found = _REQUEST.fullmatch(request) if self.pins_requests else None
        if (
            not found
            or not found[3]
            or found[3].split()[0] == "via"
            or re.match(" *(any|redirected)", "".join(outcome))
        ):
            return code
        if not outcome:
            return f"{code} => any"
        return f"{code[: found.start(3)]} via {found[3].split()[1]}{code[found.end(3) :]}"


def _renamed(code: str) -> str:
    return _NAME.sub(lambda found: RENAMED.get(found[0], found[0]), code)


def _is_saved(headers: Mapping[str, str]) -> bool:
    return "generated" in headers or "minimised" in headers


def _code_in(blocks: Iterable[Block], defines: Mapping[str, Sequence[Block]]) -> Iterator[str]:
    """Yield the lines of *blocks*, and of the *defines* that they call."""
    pending, uncalled = [*blocks], dict(defines)
    for block in pending:
        call = re.match(r"(?:try +)?call +([\w-]+)", block.line.code)
        pending += [*block.children, *(uncalled.pop(call[1], ()) if call else ())]
        yield block.line.code


def _requests_in(code: str) -> list[str]:
    """Return the parts of a line that may be requests: the items of `vary`, or else the text before `=>`."""
    return [*map(str.strip, split_at(code[5:], ","))] if code.startswith("vary ") else split_at(code, "=>")[:1]


def _keeps_meaning(command: str, *, is_varied: bool) -> bool:
    """Check whether an adapter takes *command* as it did in format 2. The value of a variable is unknown."""
    words = [unquoted(word[0]) for word in words_in(command)]
    is_put = len(words) == 3 and words[0] == "put" and words[2] not in ("nothing", "none") and not is_varied
    is_bare = bool(re.fullmatch(rf"c\d+|(to|via|at) +{_TARGET}", command)) and is_varied
    return is_put or is_bare or words[0] == "again" or command.startswith("$") or " ".join(words) in _PORTABLE


def _without_limits(code: str, names: Sequence[str]) -> str:
    limits = [limit.strip() for limit in code.removeprefix("limit").split(",")]
    lost = ", ".join(limit for limit in limits if limit.partition(" ")[0] in names)
    kept = ", ".join(limit for limit in limits if limit.partition(" ")[0] not in names)
    return f"{kept and f'limit {kept}'}\nlimit {lost}" if lost else code


def _with_default_app(header: Header, subjects: frozenset[str]) -> dict[str, str]:
    """Return `app:`. A file that has it gets no options or invariants from its project, so these are copied."""
    has_store = NAMED_BUILT_IN in subjects or "reads" in re.split(r"[ ,]+", header.texts.get("requires", ""))
    added = {"app": "scenarios.raft.store:KeyValueStore" if has_store else "raftframe.api.app:RecordingApp"}
    shared = {"options": {name: f"{name}={value}" for name, value in header.options}}
    shared["invariant"] = {reference.rpartition(":")[2]: reference for reference in header.invariants}
    for key, items in shared.items():
        own = header.texts.get(key, "")
        if missing := [text for name, text in items.items() if not re.search(rf"\b{name} *(=|,|$)", own)]:
            added[key] = ", ".join(filter(None, (*missing, own)))
    return added
