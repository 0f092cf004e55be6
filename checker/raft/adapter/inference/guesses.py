"""Finds the fields of a server among its values, by their names and by the way in which they have changed."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import groupby
from typing import Any, Final

from attrs import evolve, frozen

from checker.raft.adapter.inference.values import Entries, Named, Values, hinted_path, literal
from checker.raft.adapter.reading.spellings import plain_name

_ROLES: Final = ("follower", "candidate", "leader")
_POSITION: Final = re.compile("index|idx|commit|applied|len|size")
_BOOKKEEPING: Final = re.compile("index|idx|time|commit|applied|ack|future|callback")  # parts of an entry


@frozen
class Guess:
    """A Python expression, and the evidence for it. Without an expression, `reason` says what to write.

    `place` is the expression for a field as the Raft has it, before any conversion. The short form needs only that.
    """

    code: str | None
    reason: str
    place: str = ""


NO_ROLE: Final = Guess(None, "follower, candidate or leader")
NO_TERM: Final = Guess(None, "the current term")


@frozen
class Observation:
    """The values of all servers at the start, after the election of the first one, and after its two commands.

    `history` has the values of the first server after each of its steps. `appends` has the last index of each
    AppendEntries that it has sent, with its values at that moment. `others` has values of the other servers in between.
    """

    start: Sequence[Values]
    elected: Sequence[Values]
    end: Sequence[Values]
    history: Sequence[Values]
    appends: Sequence[tuple[int, Values]]
    others: Sequence[Values] = ()

    def always_has(self, path: str) -> bool:
        """Check whether an adapter can read *path* from each server, in every role."""
        return all(path in values for values in (*self.start, *self.elected, *self.end))


@frozen
class ServerGuess:
    """A guess for each field of a server, and the way in which the Raft counts.

    first_index, last_index: the indexes of the first entry, and of the last one after the commands.
    commits_from_zero: the commit index begins as 0, although that is the index of an entry.
    commit_is_count: it does so because it is the number of committed entries.
    term_shift: 1 if the first election is that of term 0. The adapter adds it to each term.
    """

    fields: dict[str, Guess]
    first_index: int
    last_index: int
    commits_from_zero: bool
    commit_is_count: bool
    term_shift: int
    term_path: str
    log_path: str
    commit_path: str


def guess_server(seen: Observation, first_index: int | None = None, *, has_fixed_size: bool = False) -> ServerGuess:
    """Return the guesses about the fields of a server. *first_index* is the user's hint."""
    term = _guess_term(seen)
    term_path = term.place
    shift = int(seen.elected[0].get(term_path) == 0)
    path = max(grown_lists(seen.elected[0], seen.end[0], 2), key=seen.always_has, default="")
    log = _guess_log(seen, path, _changes(seen.history, term_path)[1:], shift)
    indexes = {"commit": _guess_index(seen, "commit", "commit"), "applied": _guess_index(seen, "applied", "appl")}
    commit_path = indexes["commit"].place
    first, last = (values[0].get(commit_path) for values in (seen.start, seen.end))
    if last is None or seen.end[0].get(indexes["applied"].place) != last:
        del indexes["applied"]
    if first_index is None:
        first_index = 0 if first == -1 or (path and _counts_from_zero(seen, path, last)) else 1
    is_count = first_index == first == 0 and bool(path) and last == _length(seen.end[0], path)
    for name, guess in indexes.items():
        if seen.start[0].get(guess.place, 0) is None and name == "commit":
            indexes[name] = evolve(guess, code=f"{first_index - 1} if {guess.code} is None else {guess.code}")
        elif is_count:
            indexes[name] = Guess(f"{guess.code} - 1", f"{guess.reason}; it counts the entries", guess.place)
        elif first_index == 0 and seen.start[0].get(guess.place) == 0:
            indexes[name] = Guess(f"{guess.code} or -1", f"{guess.reason}; 0 is taken to mean none", guess.place)
    term = evolve(term, code=term.code and term.code + _plus(shift))
    vote = _guess_vote(seen, has_fixed_size=has_fixed_size)
    fields = {"role": guess_role(seen.history), "term": term, "vote": vote, "log": log, **indexes}
    count = _length(seen.end[0], path) - _length(seen.start[0], path)
    fields |= _guess_snapshot(seen.end[0], first_index)
    paths = term_path, path, commit_path
    return ServerGuess(fields, first_index, first_index + count - 1, first_index == first == 0, is_count, shift, *paths)


def _guess_snapshot(values: Values, first_index: int) -> dict[str, Guess]:
    """Return the field `snapshot` if there is one. Without it, log compaction would seem to lose entries."""
    prefix = "(last|log)?(snapshot|snap|included|base)(last)?(included)?"
    index, term = (
        next((path for path in values if re.fullmatch(prefix + end, _last_name(path))), None)
        for end in ("(index|idx)", "term")
    )
    if index is None or term is None or values[index] != first_index - 1 or values[term] not in (0, -1):
        return {}
    return {"snapshot": Guess(f"({index}, {term})", "by their names")}


def _counts_from_zero(seen: Observation, log: str, commit: int | None) -> bool:
    """Check whether the last index of the list *log* is its length less one, by the messages or else by *commit*."""
    ends = seen.appends or [(commit or 0, seen.end[0])]
    return max(end - _length(values, log) + _length(seen.start[0], log) for end, values in ends) == -1


def _length(values: Values, path: str) -> int:
    return len(values[path].items) if isinstance(values.get(path), Entries) else 0


def _by_name(paths: Iterable[str], *words: str) -> list[str]:
    """Return *paths*, first the hinted ones and those whose last name contains the first of *words*, and so on."""

    def rank(path: str) -> int:
        if path in map(hinted_path, words):
            return -1
        return next((place for place, word in enumerate(words) if word in _last_name(path)), len(words))

    return sorted(paths, key=rank)


@lru_cache(maxsize=4096)
def _last_name(path: str) -> str:
    return plain_name(re.findall(r"\w+", path)[-1]) if re.search(r"\w", path) else ""


def _changes(history: Sequence[Values], path: str) -> list[Any]:
    return [value for value, _ in groupby(values.get(path) for values in history)]


def _words(values: Iterable[Any]) -> list[Any]:
    return [value.name if isinstance(value, Named) else value for value in values]


def roles_in(history: Sequence[Values]) -> dict[str, list[str]]:
    """Return the roles that each variable has named. Constants are left out."""
    found = {}
    for path in _by_name(history[-1], "role", "state"):
        words = _words(_changes(history, path))
        roles = [word for word in words if isinstance(word, str) and plain_name(word) in _ROLES]
        if roles and not any(role in _last_name(path) for role in _ROLES):
            found[path] = [*dict.fromkeys(roles)]
    return found


def shows_leader(values: Values) -> bool:
    """Check whether one of *values* names the role of a leader."""
    return any(plain_name(role) == "leader" for (role,) in roles_in([values]).values())


def guess_role(history: Sequence[Values]) -> Guess:
    """Return the value that names a leader now, or else one that has had three values."""
    paths = _by_name([path for path in history[-1] if path in history[0]], "role", "state", "status", "mode")
    changed = [
        path for path in paths if history[0][path] != history[-1][path] and type(history[0][path]) is not Entries
    ]
    for path in changed:
        words = _words(_changes(history, path))
        names = [plain_name(word) if isinstance(word, str) else "" for word in words]
        if "leader" in names[-1] and any(role in name for name in names[:-1] for role in _ROLES[:2]):
            reason = f"it was {', '.join(map(str, dict.fromkeys(words)))}"
            if all(name.removeprefix("state").removesuffix("state") in (*_ROLES, "precandidate") for name in names):
                return Guess(path, reason, path)
            return Guess(f"next(r for r in {literal(_ROLES)} if r in repr({path}).lower())", reason, path)
    for path in [path for path in changed if re.search("role|state|status|mode", _last_name(path))]:
        values = _changes(history, path)
        first = dict.fromkeys(_words(values))
        is_named_otherwise = any(_names_other_role(word, role) for word, role in zip(first, _ROLES, strict=False))
        if len(values) >= 3 == len(set(map(repr, values))) and not is_named_otherwise:
            table = literal(dict(zip(first, _ROLES, strict=True)))
            name = ".name" if isinstance(values[0], Named) else ""
            return Guess(f"{table}[{path}{name}]", "it had these values, in this order", path)
    flags = [
        [path for path in paths if role in _last_name(path) and type(history[0].get(path)) is bool] for role in _ROLES
    ]
    if flags[1] and flags[2] and history[-1][flags[2][0]]:
        code = f'"leader" if {flags[2][0]} else "candidate" if {flags[1][0]} else "follower"'
        return Guess(code, "by the names of these flags")
    return NO_ROLE


def _names_other_role(word: Any, role: str) -> bool:
    """Check whether *word* cannot stand for *role*. A server that has not started may have the role None."""
    return word is None or any(other in str(word).lower() for other in _ROLES if other != role)


def awaits_role(values: Values) -> bool:
    """Check whether a server has a variable for its role, and has not assigned a role yet."""
    unset = (path for path, value in values.items() if value is None)
    return any(_last_name(path) in ("role", "state") for path in unset) and not roles_in([values])


def _guess_term(seen: Observation) -> Guess:
    for path in _by_name(seen.elected[0], "currentterm", "term", "epoch"):
        if _POSITION.search(_last_name(path)) and "term" not in _last_name(path):  # a no-op raises these too
            continue
        first, last = seen.start[0].get(path), seen.elected[0][path]
        is_shared = any(one.get(path) == last for one in seen.elected[1:])
        if type(first) is int and type(last) is int and last > first and is_shared:
            return Guess(path, f"it went from {first} to {last} on s1 and its voters", path)
    return NO_TERM


def _guess_vote(seen: Observation, *, has_fixed_size: bool) -> Guess:
    for path in _by_name((path for path in seen.end[0] if "vote" in _last_name(path)), "votedfor"):
        is_named = _last_name(path) == "votedfor" or path == hinted_path("vote")  # a voter may forget its vote
        nobody, *later = _changes([*seen.history, *(seen.others if is_named else ())], path)
        vote = later[0] if later else None  # a leader may clear its own, or never store it
        is_shared = any(values.get(path) == vote for values in seen.elected[1:])
        is_likely = path in seen.start[0] and (is_shared or is_named)
        if not is_likely or type(vote) not in (int, str):
            continue
        if code := _as_name(_identifiers(seen, vote), path, has_fixed_size=has_fixed_size):
            if code != path or nobody not in (None, ""):
                code = f"None if {path} in {literal(tuple(dict.fromkeys((None, nobody, '', -1))))} else {code}"
            return Guess(code, f"it was {literal(vote)} after the election of s1", path)
    return Guess("None", "no vote was recognised, so some rules are off; the hint server(s) can add it")


def _identifiers(seen: Observation, first: object) -> list[str]:
    """Return the identifier of each server, or only *first*, that of s1, if no variable has them."""
    for path in _by_name(seen.start[0], "id", "name"):
        texts = [str(values.get(path)) for values in seen.start]
        if texts[0] == str(first) and len({*texts}) == len(texts):
            return texts
    return [str(first)]


def _as_name(identifiers: Sequence[str], path: str, *, has_fixed_size: bool) -> str | None:
    """Return the Python that turns the identifier at *path* into a name."""
    first = identifiers[0]
    if first == "s1":
        return path
    if first.isdecimal() and all(text == str(int(first) + place) for place, text in enumerate(identifiers)):
        return f'f"s{{int({_quoted(path)}){_plus(1 - int(first))}}}"'
    if len(identifiers) == 1:
        return None
    for start, digit in enumerate(first):
        if digit.isdecimal() and all(text[start:][:1] == str(int(digit) + n) for n, text in enumerate(identifiers)):
            return f'f"s{{int(str({_quoted(path)})[{start}]){_plus(1 - int(digit))}}}"'
    table = {text: f"s{number}" for number, text in enumerate(identifiers, 1)}
    return f"{literal(table)}[str({path})]" if has_fixed_size else None


def _quoted(path: str) -> str:
    return path.replace('"', "'")


def _plus(number: int) -> str:
    return "" if number == 0 else f" {'+' if number > 0 else '-'} {abs(number)}"


def grown_lists(before: Values, after: Values, least: int) -> list[str]:
    """Return the lists that have grown by *least* items or more, the likeliest log first."""
    paths = [path for path in after if _length(after, path) >= _length(before, path) + least]
    paths = _by_name(paths, "log", "entries")
    if hinted_path("log") in after:
        return [path for path in paths if path == hinted_path("log")]
    return sorted(paths, key=lambda path: not any("term" in step.lower() for step in after[path].items[-1]))


def has_replicated(before: Sequence[Values], after: Sequence[Values], numbers: Sequence[int]) -> bool:
    """Check whether a list of the first server has got all *numbers*, and that of another server the first one."""

    def has(values: Values, path: str, number: int) -> bool:
        return bool(_length(values, path)) and str(number) in repr(values[path].items)

    return any(
        all(has(after[0], path, number) for number in numbers) and any(has(one, path, numbers[0]) for one in after[1:])
        for path in grown_lists(before[0], after[0], len(numbers))
    )


def _guess_log(seen: Observation, path: str, led_terms: Sequence[Any], shift: int) -> Guess:
    missing = Guess(None, "all entries, as pairs (term, command)")
    if not path:
        lists = (path for path, value in seen.end[0].items() if type(value) is Entries)
        named = [path for path in lists if re.search(r"(log|entries)\w*\W*$", path.lower())]
        return Guess(None, f"{missing.reason}; no list grew with the commands", next(iter(named), ""))
    added = seen.end[0][path].items[_length(seen.elected[0], path) :]
    repeated = [item for item in added if added.count(item) > 1]  # no-ops
    one, other = ([item for item in added if item not in repeated] + [*added] * 2)[:2]
    numbers = (step for step in other if type(other[step]) is int)
    terms = _by_name((step for step in numbers if all(item.get(step) in led_terms for item in added)), "term")
    if not terms:
        return missing
    command = _command_of(one, other, terms[0], _local_parts(seen, path))
    skipped = _length(seen.start[0], path)
    entries = f"list({path})[{skipped}:]" if skipped else path
    reason = "it grew with each command" + (", after a placeholder" if skipped else "")
    return Guess(f"[({_read(terms[0])}{_plus(shift)}, {command}) for e in {entries}]", reason, path)


def _read(step: str) -> str:
    """Return the Python for a part of an entry `e` that is a number."""
    return f"int(e{step})" if step.startswith(".split()") else f"e{step}"


def _local_parts(seen: Observation, log: str) -> set[str]:
    """Return the parts of an entry that have changed later, or that differ between the servers."""
    copies = [values[log].items for values in (*seen.history, *seen.end) if _length(values, log)]
    pairs = (pair for copy in copies for pair in zip(seen.end[0][log].items, copy, strict=False))
    return {step for entry, copy in pairs for step in entry if _as_json(copy.get(step)) != _as_json(entry[step])}


def _as_json(part: Any) -> str:
    """Return a text that is the same for a tuple and for the list that JSON makes of it."""
    return re.sub(r"[][(),]", "", repr(part))


def _command_of(first: Mapping[str, Any], second: Mapping[str, Any], term: str, local: set[str]) -> str:
    """Return the Python for the command of an entry `e`. No rule could see a corruption of a part that it omits."""
    if "" in second:
        return "e"
    changed = [step for step in second if step != term and first.get(step) != second[step]]
    changed = [step for step in changed if not _BOOKKEEPING.search(step.lower())] or changed
    if not changed:
        return "repr(e)"
    named = [step for step in second if re.search("command|cmd|data|value|payload", step.lower())]
    changed = [step for step in changed if step in named or type(second[step]) is not int] or changed  # not the index
    changed = [step for step in changed if step in named or step not in local] or changed
    main = _by_name(changed, "command", "cmd", "data", "value", "payload", "op")[0]
    if _last_name(main) in ("command", "cmd"):  # other parts, such as the client's address, need not be persistent
        return _part(main)
    texts = {step for step in second if type(second[step]) in (str, bytes) and not _BOOKKEEPING.search(step.lower())}
    parts = [_part(step) for step in second if step in changed or step in texts - local]
    # The adapter recognises a no-op by its empty command.
    return f'None if {_part(main)} in (None, "") else ({", ".join(parts)})' if parts[1:] else parts[0]


def _part(step: str) -> str:
    return f"e.get({step[1:-1]})" if step.startswith('["') else f"e{step}"


def _guess_index(seen: Observation, field: str, word: str) -> Guess:
    paths = [path for path in seen.end[0] if word in _last_name(path) and type(seen.end[0][path]) is int]
    paths = [*filter(seen.always_has, paths)] or paths
    rising = [path for path in paths if _changes(seen.history, path)[1:]]
    for path in _by_name(rising or paths, f"{field}index", f"last{field}", f"{field}idx", f"{field}len", field)[:1]:
        return Guess(path, f"it was {', '.join(map(str, _changes(seen.history, path)))}", path)
    return Guess(None, f"the index of the last {field} entry".replace("commit entry", "committed entry"))
