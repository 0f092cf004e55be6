"""Drafts the `message=` of an adapter, if `message_fields` alone does not read the messages correctly.

An XML-RPC response does not name its method. So if the responses to RequestVote and to AppendEntries have the same
fields, a draft cannot tell them apart.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Any, Final

from attrs import define, field

from checker.errors import UsageError
from checker.model.describing.description import shorten, show
from checker.model.describing.pickled import show_decoded
from checker.model.step_runner import describe_error
from checker.raft.adapter.inference.guesses import ServerGuess
from checker.raft.adapter.inference.values import literal
from checker.raft.adapter.reading.spellings import canonical_type, message_fields, own_fields, word_of
from checker.raft.view import APPEND, APPENDED, PRE_VOTE, REQUEST_VOTE, VOTE

_WANTED: Final = {
    REQUEST_VOTE: ("term", "index", "log_term"),
    VOTE: ("term", "grant"),
    APPEND: ("term", "index", "log_term", "entries", "commit"),
    APPENDED: ("term", "grant"),
}
_LOOSE_SPELLINGS: Final = {  # a pattern for the name of a field that is not read, and its usual name
    REQUEST_VOTE: {
        "index": ("last.*(index|idx|ind)", "last_log_index"),
        "log_term": ("last.*term", "last_log_term"),
    },
    APPEND: {
        "index": ("pre.*(index|idx|ind)", "prev_log_index"),
        "log_term": ("pre.*term", "prev_log_term"),
        "commit": ("commit", "leader_commit"),
    },
}
_LENGTHS: Final = {REQUEST_VOTE: ("loglen", "last_log_index"), APPEND: ("pre.*len", "prev_log_index")}
_MOST_SAMPLES: Final = 4


def sample_of(content: Any) -> str:
    """Return a message on one line, without HTTP headers."""
    if isinstance(content, bytes):
        content = re.sub(rb"(?s)^([^\r]*HTTP/1[^\r]*)\r\n.*?\r\n\r\n", rb"\1 ", content)
    return shorten(" ".join(show_decoded(content).split()), 200)


def _checked(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the result of the user's `message` with the paper's type. Raise TypeError for a wrong value."""
    for name, kinds in ("index", (int,)), ("entries", (int, list, tuple)):
        if not isinstance(fields.get(name) or 0, kinds):
            raise TypeError(f"{name} is {show(fields[name])}, and must be a number")
    return {**fields, "type": canonical_type(word_of(fields["type"]))}


@define
class MessageDraft:
    """The corrections to `message_fields`. `decode`, `hint` and `hinted_aliases` are the user's hints.

    `missing` names what the user has to write, and `notes` are comments for her. `samples` are for errors.
    """

    decode: Callable[[Any], Any] | None
    hint: Callable[[Any], Any] | None
    hinted_aliases: dict[str, str]
    missing: list[str] = field(factory=list)
    notes: list[str] = field(factory=list)
    samples: list[str] = field(factory=list)
    _aliases: dict[str, str] = field(factory=dict)
    _corrections: list[tuple[str, str, str]] = field(factory=list)  # a condition, a reason and a statement

    def _fields(self, content: Any) -> dict[str, Any]:
        """Return the fields of a message, or none if it is no part of Raft."""
        try:
            if self.hint is None:
                return message_fields(content, self.decode, aliases=self._aliases | self.hinted_aliases) or {}
            fields = self.hint(content)
            return {} if fields is None else _checked(fields)
        except Exception as error:
            name = "message" if self.hint else "decode"
            way_out = "let it return None for anything but a whole message of Raft, such as a length"
            raise UsageError(f"{name} raised {describe_error(error)} on {sample_of(content)}; {way_out}") from error

    def _of_type(self, kind: str, contents: Sequence[Any]) -> list[dict[str, Any]]:
        return [fields for fields in map(self._fields, contents) if fields.get("type") == kind]

    def known(self, contents: Sequence[Any]) -> dict[str, dict[str, Any]]:
        """Return the fields of the first message of each type."""
        return {fields["type"]: fields for content in reversed(contents) if (fields := self._fields(content))}

    def keep_samples(self, contents: Sequence[Any]) -> None:
        """Keep a few messages, each with the type that was read."""
        by_type: dict[str, list[str]] = {}
        for content in contents:
            by_type.setdefault(self._fields(content).get("type", "unknown"), []).append(sample_of(content))
        self.samples = [
            f"{kind}: {text}"
            for kind, texts in by_type.items()
            for text in [*dict.fromkeys(texts)][: 1 if kind in _WANTED else _MOST_SAMPLES]
        ]

    def guess_aliases(self, contents: Sequence[Any]) -> None:
        """Guess the meaning of names that `message_fields` does not know."""
        if self.hint is not None:
            return
        self._guess_term(contents)
        request = None
        for content in contents:
            fields = self._fields(content)
            kind = fields.get("type")
            for names, values in own_fields(content, self.decode)[-1:]:
                flags = [name for name, value in values.items() if type(value) is bool]
                if len(flags) == 1 and values[flag := flags[0]]:  # the first answer in a run without faults is a yes
                    if kind in (VOTE, APPENDED) and fields["grant"] is None:
                        self._aliases.setdefault(flag, "grant")
                    elif kind is None and request and not names:
                        self._guess_response(request, flag, has_term="term" in values)
                for name, (pattern, usual) in _LOOSE_SPELLINGS.get(str(kind), {}).items():
                    similar = [own for own in values if re.search(pattern, own) and type(values[own]) is int]
                    if fields.get(name) is None and len(similar) == 1:
                        self._aliases.setdefault(similar[0], usual)
            request = kind if kind in (REQUEST_VOTE, APPEND) else request

    def _guess_term(self, contents: Sequence[Any]) -> None:
        """Find the name of the term in the first message about a vote."""
        for content in contents:
            fields = self._fields(content)
            for names, values in own_fields(content, self.decode):
                if "vote" in " ".join(names).lower():
                    terms = [own for own in values if "term" in own and not re.search("last|pre|log", own)]
                    if not fields and len(terms) == 1 and type(values[terms[0]]) is int:
                        self._aliases.setdefault(terms[0], "term")
                    return

    def _guess_lengths(self, contents: Sequence[Any]) -> None:
        """Read a length as a one-based index, if it begins as 0. Otherwise it may count a placeholder."""
        unseen = dict(_LENGTHS)
        for content in contents:
            if (fields := self._fields(content)) and fields["type"] in unseen:
                pattern, usual = unseen.pop(fields["type"])
                for own, value in own_fields(content, self.decode)[-1][1].items():
                    if fields["index"] is None and re.search(pattern, own) and value == 0:
                        self._aliases.setdefault(own, usual)

    def _guess_response(self, request: str, flag: str, *, has_term: bool) -> None:
        """Take a message without a type, such as the body of an HTTP response, for the answer to *request*."""
        is_vote = request == REQUEST_VOTE or "vote" in flag or "grant" in flag
        if has_term:
            self._aliases.setdefault(flag, "vote_granted" if is_vote else "success")
        else:
            self._aliases.setdefault(flag, VOTE if is_vote else APPENDED)

    def last_index(self, content: Any) -> int | None:
        """Return the index at which an AppendEntries ends, or None for any other message."""
        fields = self._fields(content)
        index, entries = fields.get("index"), fields.get("entries")
        if index is None or entries is None:
            return None
        return int(index) + (entries if isinstance(entries, int) else len(entries))

    def learn(self, contents: Sequence[Any], server: ServerGuess, later_request: Callable[[], Any]) -> None:
        """Note what is not understood in *contents*, and make the messages count as the *server* does.

        *later_request* returns the fields of a RequestVote from a server that has the whole log, or None.
        """
        if self.hint is None and server.first_index == 1:
            self._guess_lengths(contents)
        known = self.known(contents)
        self.keep_samples(contents)
        if lacking := [kind for kind in _WANTED if kind not in known]:
            self.missing.append("decode(data) or message_aliases")
            self.notes += [
                f"no {' or '.join(lacking)} was recognised. For other names, write",
                'message_aliases = {"ping": "AppendEntries"}. For another format, write decode(data), which returns',
                "a message as a dict. Each message must show its type by itself. These were read:",
                *(f"  {sample}" for sample in self.samples),
            ]
        for kind in [kind for kind in _WANTED if kind in known]:
            unread = [name for name in _WANTED[kind] if known[kind].get(name) is None]
            if "grant" in unread:
                self.missing.append(f"the `grant` of {kind}")
                self.notes += [
                    f"no field of {kind} was read as True or False. For another name, write",
                    'message_aliases = {"agreed": "grant"}. For other values, write decode(data).',
                ]
            elif unread:
                self.notes.append(f"{kind} shows no {', '.join(unread)}, so some rules are off; message= can add that.")
        if self.hint is None:
            self._count_as(server, contents, later_request)
            if server.log_path:
                self._leave_out_other_meanings(server, contents)

    def _count_as(self, server: ServerGuess, contents: Sequence[Any], later_request: Callable[[], Any]) -> None:
        least = {"index": server.first_index - 1, "log_term": -1, "commit": server.first_index - 1}
        appends = self._of_type(APPEND, contents)
        for name, limit in least.items():
            if any((fields[name] or 0) < limit for fields in appends):
                condition = f'f and f["type"] == "{APPEND}" and (f["{name}"] or 0) < {limit}'
                self._correct(condition, f"a negative {name} means none", f'f["{name}"] = None')
        if server.term_shift:
            self._correct(
                "f", "the first term is 0", 'f |= {k: f[k] + 1 for k in ("term", "log_term") if f.get(k) is not None}'
            )
            self._correct('f and type(f.get("entries")) is list', "", 'f["entries"] = [t + 1 for t in f["entries"]]')
        if server.commit_is_count:
            self._correct('f and f.get("commit") is not None', "commit counts the entries", 'f["commit"] -= 1')
        elif server.commits_from_zero:
            self._correct('f and f.get("commit") == 0', "a commit of 0 means none", 'f["commit"] = -1')
        index = self.known(contents).get(REQUEST_VOTE, {}).get("index")
        if index is None or not (shift := index - least["index"]):
            return
        ends = [end for end in map(self.last_index, contents) if end is not None]
        is_request = f'f and f["type"] in ("{REQUEST_VOTE}", "{PRE_VOTE}")'
        if (later_request() or {}).get("index") == max(ends, default=server.last_index) + shift:
            reason = "a candidate sends the length of its log" if shift == 1 else "a candidate's last index is shifted"
            self._correct(is_request, reason, f'f["index"] -= {shift}')
        else:
            reason = f"an empty log has the last index {index}"
            self._correct('f and f.get("log_term") in (0, -1)', reason, f'f["index"] = {least["index"]}')

    def _leave_out_other_meanings(self, server: ServerGuess, contents: Sequence[Any]) -> None:
        """Leave out each index that ends elsewhere than the log, such as a next index. Rules would misread it."""
        matched = [one["index"] for one in self._of_type(APPENDED, contents) if one["grant"]]
        ends = [self.last_index(one) for one in contents if self._fields(one).get("entries")]
        commits = [one["commit"] for one in self._of_type(APPEND, contents)]
        last = server.last_index
        for kind, name, values, allowed in (
            (APPENDED, "index", matched, [last]),
            (APPEND, "index", ends, [last]),
            (APPEND, "commit", commits, range(-1, last + 1 + server.commit_is_count)),
        ):
            if (most := max((value for value in values if value is not None), default=last)) not in allowed:
                reason = f"the {name} of {kind} reaches {most}, and the log {last}, so some rules are off"
                self._correct(f'f and f["type"] == "{kind}"', reason, f'f["{name}"] = None')

    def described_samples(self) -> list[str]:
        """Return a line for each sample."""
        return [f"message read as {sample}" for sample in self.samples]

    def reasons(self) -> list[str]:
        """Return each guess in words."""
        aliases = [f"{own} means {usual}" for own, usual in self._aliases.items()]
        return aliases + [reason for _, reason, _ in self._corrections if reason]

    def _correct(self, condition: str, reason: str, statement: str) -> None:
        self._corrections.append((condition, reason, statement))

    def lines(self) -> list[str]:
        """Return the function `raft_message`, or no lines if the adapter needs none."""
        if self.hint is not None:
            return ["raft_message = message", "", ""]
        tables = [literal(self._aliases)] if self._aliases else []
        tables += ["message_aliases"] if self.hinted_aliases else []
        if self.decode is None and not self._corrections and not tables:
            return []
        given = ("m" if self.decode is None else "m, decode") + (f", aliases={' | '.join(tables)}" if tables else "")
        first = f"    f = message_fields({given})" + ("  # guess: by their names and order" if self._aliases else "")
        lines = ["def raft_message(m):", first]
        for condition, reason, statement in self._corrections:
            lines += [f"    if {condition}:{f'  # guess: {reason}' if reason else ''}", f"        {statement}"]
        return [*lines, "    return f", "", ""]
