"""Finds the fields of a server among its values, by their names and by the way in which they have changed."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from attrs import frozen

from checker.raft.adapter.spellings import plain_name
from checker.raft.drafting.watching import Entries, Named, Values, literal

_ROLES: Final = ("follower", "candidate", "leader")


@frozen
class Guess:
    """A Python expression, and the evidence for it. Without an expression, `reason` says what to write."""

    code: str | None
    reason: str


@frozen
class Observation:
    """The values of all servers at the start, after the election of the first one, and after its two commands.

    `history` has the values of the first server after each of its steps. `appends` has the last index of each
    AppendEntries that it has sent, with its values at that moment.
    """

    start: Sequence[Values]
    elected: Sequence[Values]
    end: Sequence[Values]
    history: Sequence[Values]
    appends: Sequence[tuple[int, Values]]


@frozen
class ServerGuess:
    """A guess for each field of a server, and the way in which the Raft counts.

    first_index: the index of the first entry.
    commits_from_zero: the commit index begins as 0, although that is the index of an entry.
    term_shift: 1 if the first election is that of term 0. The adapter adds it to each term.
    """

    fields: dict[str, Guess]
    first_index: int
    commits_from_zero: bool
    term_shift: int


def guess_server(seen: Observation) -> ServerGuess:
    """Return the guesses about the fields of a server."""
    term = _guess_term(seen)
    shift = int(seen.elected[0].get(term.code or "") == 0)
    path = next(iter(grown_lists(seen.elected[0], seen.end[0], 2)), None)
    log = _guess_log(seen, path, _changes(seen.history, term.code or "")[1:], shift)
    indexes = {"commit": _guess_index(seen, "commit", "commit"), "applied": _guess_index(seen, "applied", "appl")}
    first, last = (values[0].get(indexes["commit"].code or "") for values in (seen.start, seen.end))
    if last is None or seen.end[0].get(indexes["applied"].code or "") != last:
        del indexes["applied"]
    first_index = 0 if first == -1 or (path is not None and _counts_from_zero(seen, path, last)) else 1
    for name, guess in indexes.items():
        if first_index == 0 and seen.start[0].get(guess.code or "") == 0:
            indexes[name] = Guess(f"{guess.code} or -1", f"{guess.reason}; 0 is taken to mean none")
    term = Guess(term.code and term.code + _plus(shift), term.reason)
    fields = {"role": guess_role(seen.history), "term": term, "vote": _guess_vote(seen), "log": log, **indexes}
    return ServerGuess(fields, first_index, first_index == first == 0, shift)


def _counts_from_zero(seen: Observation, log: str, commit: int | None) -> bool:
    """Check whether the last index of the list *log* is its length less one, by the messages or else by *commit*."""
    ends = seen.appends or [(commit or 0, seen.end[0])]
    return max(end - _length(values, log) + _length(seen.start[0], log) for end, values in ends) == -1


def _length(values: Values, path: str) -> int:
    return len(values[path].items) if isinstance(values.get(path), Entries) else 0


def _by_name(paths: Iterable[str], *words: str) -> list[str]:
    """Return *paths*, first those whose last name contains the first of *words*, and so on."""

    def rank(path: str) -> int:
        return next((place for place, word in enumerate(words) if word in _last_name(path)), len(words))

    return sorted(paths, key=rank)


def _last_name(path: str) -> str:
    return plain_name(re.findall(r"\w+", path)[-1]) if re.search(r"\w", path) else ""


def _changes(history: Sequence[Values], path: str) -> list[Any]:
    values = [one.get(path) for one in history]
    return [value for place, value in enumerate(values) if place == 0 or value != values[place - 1]]


def guess_role(history: Sequence[Values]) -> Guess:
    """Return the value that names a leader now, or else one that has had three values."""
    paths = _by_name(history[-1], "role", "state", "status", "mode")
    for path in paths:
        values = _changes(history, path)
        words = [one.name if isinstance(one, Named) else one for one in values]
        names = [plain_name(word) if isinstance(word, str) else "" for word in words]
        if "leader" in names[-1] and any(role in name for name in names[:-1] for role in _ROLES[:2]):
            reason = f"it was {', '.join(map(str, dict.fromkeys(words)))}"
            if all(name.removeprefix("state").removesuffix("state") in (*_ROLES, "precandidate") for name in names):
                return Guess(path, reason)
            return Guess(f"next(r for r in {literal(_ROLES)} if r in repr({path}).lower())", reason)
    for path in paths:
        values = _changes(history, path)
        if re.search("role|state|status|mode", _last_name(path)) and len(values) >= 3 == len(set(map(repr, values))):
            first = dict.fromkeys(one.name if isinstance(one, Named) else one for one in values)
            table = literal(dict(zip(first, _ROLES, strict=True)))
            name = ".name" if isinstance(values[0], Named) else ""
            return Guess(f"{table}[{path}{name}]", "it had these values, in this order")
    flags = [
        [path for path in paths if role in _last_name(path) and type(history[0].get(path)) is bool] for role in _ROLES
    ]
    if flags[1] and flags[2] and history[-1][flags[2][0]]:
        code = f'"leader" if {flags[2][0]} else "candidate" if {flags[1][0]} else "follower"'
        return Guess(code, "by the names of these flags")
    return Guess(None, "follower, candidate or leader")


def _guess_term(seen: Observation) -> Guess:
    for path in _by_name(seen.elected[0], "currentterm", "term", "epoch"):
        first, last = seen.start[0].get(path), seen.elected[0][path]
        is_shared = any(one.get(path) == last for one in seen.elected[1:])
        if type(first) is int and type(last) is int and last > first and is_shared:
            return Guess(path, f"it went from {first} to {last} on s1 and its voters")
    return Guess(None, "the current term")


def _guess_vote(seen: Observation) -> Guess:
    for path in _by_name((path for path in seen.end[0] if "vote" in _last_name(path)), "votedfor"):
        nobody, *later = _changes(seen.history, path)
        vote = later[0] if later else None  # a leader may clear its own
        is_shared = any(one.get(path) == vote for one in seen.elected[1:])
        is_likely = path in seen.start[0] and (is_shared or _last_name(path) == "votedfor")  # a voter may forget it
        if is_likely and isinstance(vote, int | str) and (code := _as_name(seen, path, vote)):
            code = code if code == path and nobody in (None, "") else f"None if {path} == {literal(nobody)} else {code}"
            return Guess(code.replace(" == None ", " is None "), f"it was {literal(vote)} after the election of s1")
    return Guess("None", "no attribute showed the vote, so the rules about votes check less")


def _as_name(seen: Observation, path: str, first: int | str) -> str | None:
    """Return the Python that turns the identifier at *path* into a name. *first* is the identifier of s1."""
    if first == "s1":
        return path
    if isinstance(first, int):
        return f'f"s{{{_quoted(path)}{_plus(1 - first)}}}"'
    others = (seen.start[1].get(own) for own, value in seen.start[0].items() if value == first)
    second = next((other for other in others if isinstance(other, str) and other != first), None)
    if second is None:
        return None
    start = next((place for place, letter in enumerate(first) if second[place : place + 1] != letter), 0)
    if not (first[start : start + 1].isdigit() and second[start : start + 1] == str(int(first[start]) + 1)):
        return None
    return f'f"s{{int(str({_quoted(path)})[{start}]){_plus(1 - int(first[start]))}}}"'


def _quoted(path: str) -> str:
    return path.replace('"', "'")


def _plus(number: int) -> str:
    return "" if number == 0 else f" {'+' if number > 0 else '-'} {abs(number)}"


def grown_lists(before: Values, after: Values, least: int) -> list[str]:
    """Return the lists that have grown by *least* items or more, the likeliest log first."""
    paths = [path for path in after if _length(after, path) >= _length(before, path) + least]
    paths = _by_name(paths, "log", "entries")
    return sorted(paths, key=lambda path: not any("term" in step.lower() for step in after[path].items[-1]))


def _guess_log(seen: Observation, path: str | None, led_terms: Sequence[Any], shift: int) -> Guess:
    missing = Guess(None, "all entries, as pairs (term, command)")
    if path is None:
        return missing
    added = seen.end[0][path].items[_length(seen.elected[0], path) :]
    repeated = [item for item in added if added.count(item) > 1]  # no-ops
    one, other = ([item for item in added if item not in repeated] + [*added] * 2)[:2]
    numbers = (step for step in other if type(other[step]) is int)
    terms = _by_name((step for step in numbers if all(item.get(step) in led_terms for item in added)), "term")
    if not terms:
        return missing
    command = _command_of(one, other, terms[0])
    skipped = _length(seen.start[0], path)
    entries = f"list({path})[{skipped}:]" if skipped else path
    reason = "it grew with each command" + ", after a placeholder" * bool(skipped)
    return Guess(f"[({_read(terms[0])}{_plus(shift)}, {command}) for e in {entries}]", reason)


def _read(step: str) -> str:
    """Return the Python for a part of an entry `e` that is a number."""
    return f"int(e{step})" if step.startswith(".split()") else f"e{step}"


def _command_of(one: Mapping[str, Any], other: Mapping[str, Any], term: str) -> str:
    """Return the Python for the part of an entry `e` in which two commands differ."""
    steps = [step for step in other if step != term and one.get(step) != other[step]]
    steps = [step for step in steps if not re.search("index|idx|time|commit|applied", step.lower())] or steps
    if "" in other:
        return "e"
    if not steps:
        return "repr(e)"
    step = _by_name(steps, "command", "cmd", "data", "value", "payload", "op")[0]
    return f"e.get({step[1:-1]})" if step.startswith('["') else f"e{step}"


def _guess_index(seen: Observation, field: str, word: str) -> Guess:
    paths = [path for path in seen.end[0] if word in _last_name(path) and type(seen.end[0][path]) is int]
    rising = [path for path in paths if _changes(seen.history, path)[1:]]
    for path in _by_name(rising or paths, f"{field}index", f"last{field}")[:1]:
        return Guess(path, f"it was {', '.join(map(str, _changes(seen.history, path)))}")
    return Guess(None, f"the index of the last {field} entry".replace("commit entry", "committed entry"))
