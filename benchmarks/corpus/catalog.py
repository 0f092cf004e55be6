"""Reads the `corpus.toml` of each program, and copies a program with or without a bug."""

from __future__ import annotations

import shutil
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from attrs import frozen

PROGRAMS: Final = Path(__file__).resolve().with_name("programs")
NAMES: Final = sorted(path.parent.name for path in PROGRAMS.glob("*/corpus.toml"))


@frozen
class CorpusBug:
    """A seeded bug. Each edit has the keys `file`, `old` and `new`, and the faulty line has `file` and `text`."""

    summary: str
    edits: Sequence[Mapping[str, str]]
    faulty_line: Mapping[str, str]


@frozen
class CorpusProgram:
    """A correct program with its bugs. `check` has the arguments of `raftframe check`."""

    folder: Path
    summary: str
    tags: Sequence[str]
    check: Sequence[str]
    held_out: bool
    bugs: Mapping[str, CorpusBug]

    @classmethod
    def read(cls, folder: Path) -> CorpusProgram:
        """Return the program in *folder*. Raise TypeError for a missing or unknown key."""
        table = tomllib.loads((folder / "corpus.toml").read_text(encoding="utf-8"))
        bugs = {name: CorpusBug(**fields) for name, fields in table.pop("bugs").items()}
        return cls(folder, bugs=bugs, **table)

    def edited_files(self, bug: str) -> dict[str, str]:
        """Return the text of each file that *bug* changes. Raise ValueError unless each `old` occurs once."""
        texts: dict[str, str] = {}
        for edit in self.bugs[bug].edits:
            file, old = edit["file"], edit["old"]
            text = texts[file] if file in texts else (self.folder / file).read_text(encoding="utf-8")
            if text.count(old) != 1:
                raise ValueError(f"{self.folder.name}/{bug}: {file} has {old!r} {text.count(old)} times, not once")
            texts[file] = text.replace(old, edit["new"])
        return texts

    def copy_to(self, folder: Path, bug: str | None) -> Path:
        """Copy the program into the new *folder*, with *bug* unless that is None. Return the folder."""
        shutil.copytree(self.folder, folder, ignore=shutil.ignore_patterns("__pycache__"))
        for file, text in ({} if bug is None else self.edited_files(bug)).items():
            (folder / file).write_text(text, encoding="utf-8")
        return folder
