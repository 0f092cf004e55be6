"""Keeps the secrets of the inherited environment from nodes, since CI uploads their reports.

A node gets a *decoy* in place of each secret, so no encoding of a message can reveal it. Settings such as `MODE=fast`
stay as they are, and so does each variable that the test itself sets. A decoy has the length of its secret, and follows
from the name of the variable. So a saved run replays with another secret too.

Any other value may be a secret as well, but a program needs its settings. So nodes get it, and reports show the name of
its variable instead, as in `env_MODE`. A value that stands in the user's own files stays: it is an ordinary word there.

A mask in reports would miss an encoded value, and an empty environment would silently drop a program's settings.
"""

from __future__ import annotations

import os
import re
import sys
import zlib
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext
from functools import lru_cache, partial
from pathlib import Path
from types import ModuleType
from typing import Final

from checker.model.support.own_code import PACKAGES, shipped_folders

PUBLIC: Final = "RAFTFRAME_PUBLIC"  # environment variable: the names of variables that are no secrets
_NAME_OF_SECRET: Final = re.compile(r"(?i).*(secret|passw|credential|token$|key$|(^|_)(pass|pin|auth)$|_pwd$)")
_NAME_OF_SETTING: Final = re.compile(
    r".*(PATH|FLAGS|OPTS|OPTIONS)|HOSTNAME|GITHUB_(SHA|REPOSITORY|SERVER_URL|WORKFLOW_REF)"
)
_OWN_PREFIXES: Final = ("RAFTFRAME_", "RAY_", "PYTEST_")  # raftframe needs their real values
_SHORTEST: Final = 6  # Shorter values, such as `false` or `3600`, are settings under any name.
_NUMBER: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?")
_NOT_THE_USERS: Final = (str(Path(os.__file__).parent), *shipped_folders(*PACKAGES))
_PASSWORD: Final = re.compile(r"(?i)(?://[^\s/:@]*:(?=[^\s/]*@)|(?:password|secret|token)=)([^\s/]+(?=@)|[^\s&;]+)")
_PLAIN_WORD: Final = re.compile(r"[0-9]+|[A-Za-z][a-z]+([A-Z][a-z]+)+")
_RANDOM_WORD: Final = re.compile(r"\w{16}|(?=\w{8}).*([0-9][A-Za-z]+[0-9]+[A-Za-z]|[A-Za-z][0-9]+[A-Za-z]+[0-9])")


def _inherited() -> dict[str, str]:
    """Return the environment with which the process has started. Only Linux keeps that."""
    if not (file := Path("/proc/self/environ")).exists():
        return dict(os.environ)
    return dict(entry.partition("=")[::2] for entry in os.fsdecode(file.read_bytes()).split("\0"))


def _secrets_in(name: str, value: str) -> Iterator[tuple[int, int]]:
    """Yield the span of each part of a variable's *value* that may be secret, by its *name* or by its looks."""
    if len(value) < _SHORTEST or _is_path(value):
        return
    if _NAME_OF_SECRET.match(name) and "://" not in value:
        yield 0, len(value)
        return
    for part in re.finditer(r"[\w+-]+" if "://" in value else r"[\w+/.-]+", value):
        words = (word for word in re.split(r"[\W_]", part[0]) if not _PLAIN_WORD.fullmatch(word))
        if any(map(_RANDOM_WORD.match, words)) and not _is_path(part[0]) and not _NAME_OF_SETTING.fullmatch(name):
            yield part.span()
    yield from (password.span(1) for password in _PASSWORD.finditer(value))


def _is_path(text: str) -> bool:
    """Check whether *text* names a file, or begins with a folder such as `/tmp`."""
    return os.path.lexists(top[0] if (top := re.match(r"/[^/]+/", text)) else text)


def _decoy(secret: str, label: str) -> str:
    """Return a text that is a number, hexadecimal, base64 or a UUID if *secret* is."""
    filler = ("1" if secret.isdecimal() else "dec0") + str(zlib.crc32(os.fsencode(label))) * len(secret)
    return "".join(real if real in "-=." else other for real, other in zip(secret, filler, strict=False))


def _replace(text: str, old: str, new: str) -> str:
    """Return *text* with *new* in place of *old* in any case."""
    return new.join(re.split(re.escape(old), text, flags=re.IGNORECASE))


def _is_installed(file: str) -> bool:
    return file.startswith(_NOT_THE_USERS) or "-packages" + os.sep in file


@lru_cache(maxsize=1024)
def has_word(files: frozenset[str], word: str) -> bool:
    """Check whether one of *files* contains *word* in any case. A compiled program has its strings too."""
    wanted = os.fsencode(word).lower()
    return any(wanted in Path(file).read_bytes().lower() for file in files if Path(file).is_file())


class Secrets:
    """The secrets of an *environment*. `hidden` has the value that nodes get for each pair of a name and a value.

    `masked` has the names of each value that reports may have to mask. `files` are those of the user's programs
    and scenarios. `real_world` returns a context in which they can be read, even within a step.
    """

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self, environment: dict[str, str]) -> None:
        self.hidden: dict[tuple[str, str], str] = {}
        self.masked: dict[str, list[str]] = {}
        self.files: set[str] = set()
        self.real_world: Callable[[], AbstractContextManager[None]] = nullcontext
        self._read: set[str] = set()
        self._modules = 0  # their number when `files` last got theirs
        decoys: dict[str, str] = {}
        public = environment.get(PUBLIC, "").split()
        for name, value in sorted(environment.items()):
            if name not in public and not name.startswith(_OWN_PREFIXES):
                if len(value) >= _SHORTEST and not (_NUMBER.fullmatch(value) or _is_path(value)):
                    self.masked.setdefault(value, []).append(name)
                for start, end in _secrets_in(name, value):
                    decoy = decoys.setdefault(value[start:end], _decoy(value[start:end], f"{name}{start}"))
                    text = self.hidden.get((name, value), value)
                    self.hidden[name, value] = text[:start] + decoy + text[end:]
        # A password such as `postgres` is also an ordinary word of reports.
        self._masks = [(one, decoys[one]) for one in sorted(decoys, key=len)[::-1] if len(one) >= 8 + 8 * one.isalpha()]

        self.masked = dict(sorted(self.masked.items(), key=lambda pair: -len(pair[0])))

    def note_read(self, name: str) -> None:
        """Record that a step reads the variable *name*. The modules of its program are visible only now."""
        if name not in self._read:
            self._read.add(name)
            self._note_modules()

    def _note_modules(self) -> None:
        if self._modules != len(sys.modules):
            self._modules = len(sys.modules)
            files = (vars(module).get("__file__") for module in [*sys.modules.values()] if type(module) is ModuleType)
            self.files.update(file for file in files if isinstance(file, str) and not _is_installed(file))

    def _source_of(self, value: str) -> str | None:
        """Return the variable from which the user's code has *value*, or None.

        No step sees the reads of an import or of another language, so a variable also counts if the code names it.
        """
        self._note_modules()
        with self.real_world():
            words = partial(has_word, frozenset(self.files))
            read = (one for one in self.masked[value] if one in self._read or all(map(words, one.split("_"))))
            return None if words(value) else next(read, None)

    def mask(self, text: str) -> str:
        """Return *text* without inherited values. A module that pytest has imported may have read a real secret."""
        lower = text.lower()  # a program may change the case of a value
        for secret, decoy in self._masks:
            if secret.lower() in lower:
                text = _replace(text, secret, decoy)
        for value in self.masked if len(text) >= _SHORTEST else ():
            if value.lower() in lower and (name := self._source_of(value)):
                text = _replace(text, value, f"env_{name}")
        return text


SECRETS: Final = Secrets(_inherited())


def environment_of_nodes() -> dict[str, str]:
    """Return the environment of this process, with decoys."""
    return {name: SECRETS.hidden.get((name, value), value) for name, value in os.environ.items()}


def environment_of_tools() -> dict[str, str]:
    """Return the environment of this process, with the real secrets. A build may need them to download a package."""
    return {**os.environ, **{name: real for (name, real), decoy in SECRETS.hidden.items() if os.getenv(name) == decoy}}


def public_names() -> str:
    """Return the value of PUBLIC for a worker. It also inherits what the test has set, which is no secret."""
    others = (name for name, value in os.environ.items() if (name, value) not in SECRETS.hidden)
    return " ".join(name for name in others if name not in SECRETS.masked.get(os.environ[name], ()))


def hide_secrets() -> None:
    """Give the whole process decoys, before it imports the user's code."""
    os.environ.update(environment_of_nodes())
