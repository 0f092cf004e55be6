"""The lines of the pipe protocol: the announcement, events and answers.

docs/reference/pipes.md defines them. Encoders of typed languages print every field of a record, so null and an empty
value mean the same as no field. Any other value that has no meaning is refused.
"""

from __future__ import annotations

import json
import zlib
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import accumulate
from typing import Any, Final

from attrs import frozen

from checker.errors import did_you_mean
from checker.model.faults.write_faults import MARKS_OF_ERROR
from checker.model.system import ActorId, ClientCommand, Deliver, Disconnected, Event, EventKind, Local, Send, Step
from checker.pipes.program import REFUSAL, ProgramError, ProgramRefusalError, failure_text, shorten, with_own_line

VERSION: Final = 2
MAX_DEPTH: Final = 200  # of the arrays and objects in a line; Python reads and copies them recursively
START: Final = "start"
SEED: Final = "seed"  # the setting of a program that announces `seeds`

_EXAMPLE: Final = '{"version": 2, "nodes": ["a", "b"], "events": [{"name": "timeout"}]}'
_RESERVED_EVENTS: Final = (START, "message", "disconnected", "client")
_EVENT_FIELDS: Final = frozenset({"name", "budget", "numbered", "is_expected", "if", "effect"})
_ANNOUNCEMENT_FIELDS: Final = frozenset(
    {"version", "nodes", "events", "commands", "partial", "settings", "seeds", "races", "waits", "losses"}
)
_ANSWER_FIELDS: Final = frozenset(
    {"state", "changes", "details", "sends", "marks", "outputs", "disconnects", "impossible", "error", "stack"}
)
_SEND_FIELDS: Final = frozenset({"to", "message", "text"})
_USUAL_FIELDS: Final = frozenset({"state", "changes", "sends"})
_SQUARE_BRACKETS: Final = bytes.maketrans(b"{}", b"[]")
_NO_BRACKET_OR_QUOTE: Final = bytes(set(range(256)) - set(b'[]{}"'))

encode: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True, check_circular=False).encode


def _reused_encoder() -> Callable[[Any], str]:
    """Return what `encode` does, with one C encoder for all calls. To make one costs more than a short message."""
    try:
        make, default = vars(json.encoder)["c_make_encoder"], json.JSONEncoder().default
        chunks = make(None, default, json.encoder.encode_basestring, None, ":", ",", True, False, True)
    except KeyError, TypeError:  # it is private
        return encode
    return lambda value: "".join(chunks(value, 0))


encode_quickly: Final = _reused_encoder()


class FormatError(ProgramError):
    """A line of the program breaks the protocol."""


# --- lines ------------------------------------------------------------------------------------------------------------


def _unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        raise FormatError(f"an object has the key {_repeated([name for name, _ in pairs])!r} twice")
    return fields


_decode: Final = json.JSONDecoder().decode
_decode_strictly: Final = json.JSONDecoder(object_pairs_hook=_unique_keys).decode


def decode(line: bytes, kind: type, *, is_strict: bool = True) -> Any:
    """Return the dict or list (*kind*) in *line*. If it *is_strict*, look for repeated keys, which is slow."""
    expected = f"JSON {'object' if kind is dict else 'array'}"
    try:
        text = line.decode().removeprefix("\ufeff")
        if _is_too_deep(line):
            raise FormatError(f"it has more than {MAX_DEPTH} levels of arrays and objects; print a flatter value")
        value = (_decode_strictly if is_strict else _decode)(text)
    except FormatError as error:
        raise FormatError(f"the program printed {shorten(text)}: {error}") from None
    except UnicodeDecodeError as error:
        hint = "; it looks like UTF-16" if b"\0" in line[:4] else f" at byte {error.start + 1}"
        raise FormatError(f"the program printed {shorten(repr(line[:1000]))}, which is not UTF-8{hint}") from None
    except (ValueError, RecursionError) as error:
        raise FormatError(
            f"the program printed {shorten(text)}, which is not a {expected}{_cause(text, error)}"
        ) from None
    if type(value) is not kind:
        raise FormatError(f"the program printed {shorten(text)}, which is not a {expected}")
    return value


def _is_too_deep(line: bytes) -> bool:
    """Check whether *line* is nested more than MAX_DEPTH levels, without a loop over its parts if it is flat."""
    if b"\\" in line:
        line = line.replace(b"\\\\", b"").replace(b'\\"', b"")
    # Each remaining quote opens or closes a string, so every second part between quotes is outside of strings.
    parts = line.translate(_SQUARE_BRACKETS, _NO_BRACKET_OR_QUOTE).replace(b'""', b"").split(b'"')
    brackets = outer = b"".join(parts[::2])
    for _ in range(12):  # each round removes the innermost level
        if len(outer) <= MAX_DEPTH - 12:
            return False
        outer = outer.replace(b"[]", b"")
    return max(accumulate(1 if bracket in b"[" else -1 for bracket in brackets)) > MAX_DEPTH


def _cause(text: str, error: Exception) -> str:
    """Return the likely reason why *text* is no JSON, as the end of a sentence."""
    if "\0" in text[:4]:
        return ": it looks like UTF-16; print UTF-8"
    if not text.lstrip().startswith(("{", "[")):
        return "; print logs on stderr"
    if not isinstance(error, json.JSONDecodeError):
        return f": {str(error).partition(';')[0]}"
    if error.pos >= len(text.rstrip()):
        return ": it ends too early; print each value on one line, without indentation"
    return f": {error.msg.removesuffix(' at').lower()} at character {error.pos + 1}"


# --- fields -----------------------------------------------------------------------------------------------------------


def _check_names(fields: Mapping[str, Any], known: Collection[str], what: str) -> None:
    """Refuse a field that is not *known*."""
    for name in sorted(fields.keys() - set(known)):
        raise FormatError(f"{what} has no field {shorten(name)!r}; {did_you_mean(name.lower(), sorted(known))}")


def _wrong(name: str, value: Any, expected: str) -> FormatError:
    return FormatError(f"{name} is {shorten(encode(value))}; print {expected}")


def _flag(fields: Mapping[str, Any], name: str) -> bool:
    value = fields.get(name)
    if value and value != 1:
        raise _wrong(name, value, "true or false")
    return bool(value)


def _field(fields: Mapping[str, Any], name: str, kind: type, expected: str) -> Any:
    """Return the field *name*, which must be of *kind*, or an empty value of that kind."""
    value = fields.get(name) or kind()
    if type(value) is not kind:
        raise _wrong(name, value, expected)
    return value


def _repeated(names: Sequence[Any]) -> Any:
    return next((name for name, count in Counter(names).items() if count > 1), None)


# --- the announcement -------------------------------------------------------------------------------------------------


@frozen
class Announcement:
    """The first line of a program.

    `conditions` has the field of the state without which an event is impossible, by the name of the event.
    `crash_effects` says what each event that is a crash does to the disk.
    """

    nodes: tuple[ActorId, ...]
    kinds: tuple[EventKind, ...]
    settings: Mapping[str, Sequence[Any]]
    takes_commands: bool
    is_partial: bool
    conditions: Mapping[str, str]
    crash_effects: Mapping[str, str]
    unexplored_races: str
    tells_waits: bool
    chooses_losses: bool

    def rules_out(self, event: Event, state: Any) -> bool:
        """Check whether *event* is impossible in *state*. Raise FormatError if the field that tells it is missing."""
        field = self.conditions.get(event.kind) if type(event) is Local else None
        try:
            if field is not None and field[-1] == "?" and field not in state:  # the state may lack such a field
                return field[:-1] not in state or not state[field[:-1]]
            return field is not None and not state[field]
        except LookupError, TypeError:
            raise FormatError(f'an event has "if": {encode(field)}, but the state has no such field') from None


def read_announcement(line: bytes) -> Announcement:
    """Return what *line* announces. Raise FormatError with the cause if it is no announcement."""
    demand = f"its first line must announce its nodes, as in {_EXAMPLE}"
    shown = shorten(line[:10_000].decode("utf-8-sig", errors="replace"))
    if b"{" not in line[:10_000]:
        raise FormatError(f"prints {shown}; {demand}")
    try:
        fields = decode(line, dict)
    except FormatError as error:
        raise FormatError(f"does not start: {error}; {demand}") from None
    try:
        return _announcement(fields)
    except FormatError as error:
        raise FormatError(f"announces {shown}: {error}") from None


def _announcement(fields: dict[str, Any]) -> Announcement:
    version = _field(fields, "version", int, f"the number of the protocol's version, {VERSION}")
    if version > VERSION:
        raise FormatError(f"this raftframe speaks version {VERSION} of the protocol, not {version}; upgrade it")
    if version < VERSION:
        raise FormatError(f'it lacks "version": {VERSION}; `raftframe help pipes` describes that protocol')
    _check_names(fields, _ANNOUNCEMENT_FIELDS, "an announcement")
    nodes = read_nodes(fields.get("nodes"))
    kinds = tuple(map(_event_kind, _field(fields, "events", list, "an array of objects")))
    if name := _repeated([kind.name for kind in kinds]):
        raise FormatError(f"the event {name!r} is announced twice")
    is_partial = _flag(fields, "partial")
    conditions, effects = (
        {kind["name"]: _field(kind, key, str, expected) for kind in fields.get("events") or () if kind.get(key)}
        for key, expected in (("if", "the name of a field"), ("effect", "a string"))
    )
    commands, races = _flag(fields, "commands"), _field(fields, "races", str, "a string")
    flags = _flag(fields, "waits"), _flag(fields, "losses")
    return Announcement(nodes, kinds, _settings(fields), commands, is_partial, conditions, effects, races, *flags)


def read_nodes(nodes: Any) -> tuple[ActorId, ...]:
    """Return the names in *nodes*. Raise FormatError unless they are distinct texts or numbers."""
    if type(nodes) not in (list, tuple) or not nodes or not all(type(node) in (str, int) for node in nodes):
        raise FormatError(f'nodes is {shorten(json.dumps(nodes, default=repr))}; give their names, as in ["a", "b"]')
    if _repeated(nodes) is not None:
        raise FormatError(f"nodes has {_repeated(nodes)!r} twice")
    return tuple(nodes)


def _event_kind(fields: Any) -> EventKind:
    if type(fields) is not dict:
        raise _wrong("an event", fields, 'an object, as in {"name": "timeout"}')
    _check_names(fields, _EVENT_FIELDS, "an event")
    name = _field(fields, "name", str, "a string")
    if not name:
        raise FormatError(f"the event {shorten(encode(fields))} lacks 'name'")
    if name in _RESERVED_EVENTS:
        raise FormatError(f"the protocol has an event {name!r} of its own; choose another name")
    is_free = "budget" in fields and fields["budget"] is None
    budget = None if is_free else _field(fields, "budget", str, "a name, or null for no budget") or name
    is_expected = fields.get("is_expected") is None or _flag(fields, "is_expected")
    return EventKind(name, budget, _flag(fields, "numbered"), is_expected=is_expected)


def _settings(fields: dict[str, Any]) -> dict[str, Sequence[Any]]:
    settings: dict[str, Sequence[Any]] = {}
    for name, values in _field(fields, "settings", dict, 'an object, as in {"prevote": [true, false]}').items():
        if type(values) is not list or not values or not all(type(one) in (str, int, float, bool) for one in values):
            raise _wrong(f"the setting {name}", values, "an array of strings, numbers or bools, the default first")
        if name == SEED:
            raise FormatError(f'the setting {SEED} is the protocol\'s own; announce "seeds": {len(values)} instead')
        settings[name] = tuple(values)
    seeds = _field(fields, "seeds", int, "the number of seeds to sample from")
    if not 0 <= seeds <= 1 << 31:
        raise _wrong("seeds", seeds, f"a number up to {1 << 31}")
    return settings | ({SEED: range(seeds)} if seeds else {})


# --- events -----------------------------------------------------------------------------------------------------------


def start_fields(node: ActorId, nodes: Sequence[ActorId], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the event that makes *node*. Each node gets a seed of its own."""
    settings = {name: value for name, value in values.items() if name != SEED}
    seed = zlib.crc32(json.dumps([values.get(SEED, 0), node]).encode()) >> 1
    return {"name": START, "node": node, "nodes": nodes, "settings": settings, "seed": seed}


def event_fields(event: Event) -> dict[str, Any]:
    """Return *event* as the program reads it."""
    if isinstance(event, Deliver):
        return {"name": "message", "from": event.source, "message": event.message}
    if isinstance(event, Disconnected):
        return {"name": "disconnected", "from": event.peer}
    if isinstance(event, ClientCommand):
        return {"name": "client", "client": event.client, "text": event.text}
    return {"name": event.kind, "number": event.number}


def event_text(event: Event) -> str:
    """Return *event* as JSON. Its name is first, since a program without a parser may rely on that."""
    return f"{{{','.join([f'{encode(name)}:{encode_quickly(value)}' for name, value in event_fields(event).items()])}}}"


# --- answers ----------------------------------------------------------------------------------------------------------

WHOLE: Final = object()
"""Stands for the state before a step if the answer has to have the whole state."""


def read_answer(answer: Any, before: Any) -> Step | None:
    """Return the step that *answer* describes, or None if the event is impossible. Its values are not frozen.

    The fields of the state *before* that have not changed keep their identity. Raise ProgramError if the node has
    failed, and FormatError if *answer* is none.
    """
    try:
        if type(answer) is not dict:
            raise FormatError("an answer is an object")
        if _USUAL_FIELDS.issuperset(answer):
            return Step(_state(answer, before), _sends(answer))
        if not _is_possible(answer):
            return None
        marks = _field(answer, "marks", list, "an array of strings")
        if not all(type(mark) is str for mark in marks):
            raise _wrong("marks", marks, "an array of strings")
        outputs = tuple(_field(answer, "outputs", list, "an array"))
        state, sends = _state(answer, before), _sends(answer)
        return Step(state, sends, tuple(marks), outputs, "", _flag(answer, "disconnects"))
    except FormatError as error:
        raise FormatError(
            f"the program printed {shorten(encode(answer))}, which is not a valid response: {error}"
        ) from None


def take_warnings(answer: Any) -> list[str]:
    """Remove the warnings from *answer*, and return each as one line. Raise FormatError if they are malformed."""
    expected = 'an array, as in [{"error": "a real file", "stack": "main.go:7 in save"}]'
    given = (answer.pop("warnings", None) if type(answer) is dict else None) or []
    if type(given) is not list or not all(type(warning) is dict and warning.get("error") for warning in given):
        raise _wrong("warnings", given, expected)
    lines = []
    for warning in given:
        _check_names(warning, ("error", "stack"), "a warning")
        text = with_own_line(_field(warning, "error", str, "a string"), _field(warning, "stack", str, "a string"))
        lines.append(" ".join(text.split()))
    return lines


def _is_possible(answer: dict[str, Any]) -> bool:
    """Check whether the event has happened. Raise ProgramError if the node has failed."""
    if not _ANSWER_FIELDS.issuperset(answer):
        _check_names(answer, _ANSWER_FIELDS, "an answer")
    if answer.get("error") or answer.get("stack"):
        error = answer.get("error") or "the node failed"
        stack = _field(answer, "stack", str, "a string")
        if type(error) is str and error.startswith(REFUSAL):
            raise ProgramRefusalError(with_own_line(error, stack))
        failure = ProgramError(failure_text(error if type(error) is str else encode(error), stack))
        vars(failure)[MARKS_OF_ERROR] = tuple(map(str, _field(answer, "marks", list, "an array of strings")))
        raise failure
    if not _flag(answer, "impossible"):
        return True
    for name in ("changes", "sends", "outputs", "marks", "disconnects"):
        if answer.get(name):
            raise FormatError(f"an impossible event leaves the node as it was, but this one has {name}")
    return False


def _state(answer: dict[str, Any], before: Any) -> Any:
    state, changes = answer.get("state"), answer.get("changes")
    if changes:
        if type(changes) is not dict:
            raise _wrong("changes", changes, "an object with the fields that have changed")
        if state:
            raise FormatError("it has both 'state' and 'changes'; print one of them")
        if type(before) is not dict:
            raise FormatError("it has 'changes', but this request needs the whole 'state'")
        return {**before, **changes}
    if state is None:
        if before is WHOLE:
            raise FormatError("it lacks 'state'")
        return before
    if type(state) is dict and type(before) is dict:
        for name, value in state.items():
            if type(value) in (list, dict) and before.get(name) == value:
                state[name] = before[name]
    return state


def _sends(answer: dict[str, Any]) -> tuple[Send, ...]:
    sends = answer.get("sends")
    if not sends:
        return ()
    if type(sends) is not list:
        raise _wrong("sends", sends, 'an array, as in [{"to": "b", "message": "hello"}]')
    found = []
    for send in sends:
        if type(send) is not dict or len(send) != 2 or type(send.get("to")) is not str or "message" not in send:
            _check_send(send)
        found.append(Send(send["to"], send["message"]))
    return tuple(found)


def _check_send(send: Any) -> None:
    if type(send) is not dict:
        raise _wrong("a send", send, 'an object, as in {"to": "b", "message": "hello"}')
    _check_names(send, _SEND_FIELDS, "a send")
    for name in sorted({"to", "message"} - send.keys()):
        raise FormatError(f"a send lacks {name!r}")
    if type(send["to"]) not in (str, int, float):
        raise _wrong("to", send["to"], "the name of one node")
    _field(send, "text", str, "a string")
