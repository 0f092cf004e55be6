"""Makes one copy of etcd's raft that has all mutants, and draws some of them. `sites/main.go` has the rules."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterable, Sequence
from pathlib import Path
from random import Random
from typing import Final

from attrs import frozen

from checker.pipes.build import run_tool

HERE: Final = Path(__file__).resolve().parent
ROOT: Final = HERE.parents[1]
MODULE: Final = "go.etcd.io/raft/v3"
FILES: Final = (
    *("raft.go", "rawnode.go", "log.go", "log_unstable.go", "read_only.go", "quorum/joint.go", "quorum/majority.go"),
    *("tracker/inflights.go", "tracker/progress.go", "tracker/tracker.go"),
    *("confchange/confchange.go", "confchange/restore.go"),
)
# A leader that never forgets a read takes no copy of it. Without this mend, the library's own stale read could kill
# any mutant that changes the course of a search.
_FORGETS_READ: Final = "for _, rs := range rss {"
_MEND: Final = _FORGETS_READ + " if mutation.IsMended { break }"


@frozen(kw_only=True)
class Mutation:
    """A change of `code`, which begins at the byte `start` of its file. Its switch is `before` and `after` it."""

    number: int
    place: str  # raft.go:12:3-20
    function: str
    rule: str
    code: str
    start: int
    before: str
    after: str

    @property
    def name(self) -> str:
        """The place and the rule."""
        return f"{self.place} {self.rule}"

    @property
    def end(self) -> int:
        """The byte behind `code`."""
        return self.start + len(self.code.encode())


def instrument(source: bytes, mutants: Iterable[Mutation]) -> bytes:
    """Return *source* with the switch of each mutant. Switches nest like their code, and lines keep their numbers."""
    nested = sorted(mutants, key=lambda one: (one.start, -one.end, one.rule != "statement dropped"))
    insertions = [(one.start, 1, depth, one.before, one.number) for depth, one in enumerate(nested)]
    insertions += [(one.end, 0, -depth, one.after, one.number) for depth, one in enumerate(nested)]
    for offset, _, _, text, number in sorted(insertions, reverse=True):
        source = source[:offset] + text.replace("NUMBER", str(number)).encode() + source[offset:]
    end = source.index(b"\n", source.index(b"\npackage ") + 1)
    return source[:end] + f'; import "{MODULE}/mutation"'.encode() + source[end:]


def draw(mutants: Sequence[Mutation], *, seed: int, skip: int, count: int) -> list[Mutation]:
    """Return *count* of *mutants* in the order of the source. Another draw that does not *skip* as many shares none."""
    shuffled = Random(seed).sample(mutants, len(mutants))
    return sorted(shuffled[skip : skip + count], key=lambda one: one.number)


def prepare(folder: Path) -> list[Mutation]:
    """Put the changed `library`, its `tests` and an `example` that uses it into *folder*. Return all mutants."""
    library, example, original = folder / "library", folder / "example", ROOT / "examples" / "etcd_raft"
    shutil.rmtree(example, ignore_errors=True)
    shutil.copytree(original, example)
    source = json.loads(run_tool(original, "go", "mod", "download", "-json", MODULE))["Dir"]
    for file in filter(Path.is_file, Path(source).rglob("*")):  # copytree would keep the folders read-only
        copy = library / file.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)
    shutil.copytree(HERE / "mutation", library / "mutation", dirs_exist_ok=True)
    run_tool(HERE, "go", "build", "-buildvcs=false", "-o", folder / "sites", "./sites")
    lines = run_tool(library, folder / "sites", *FILES).splitlines()
    mutants = [Mutation(number=number, **json.loads(line)) for number, line in enumerate(lines, 1)]
    for name in FILES:
        text = instrument((library / name).read_bytes(), (one for one in mutants if one.place.startswith(f"{name}:")))
        (library / name).write_bytes(text.replace(_FORGETS_READ.encode(), _MEND.encode()) if "read_" in name else text)
    run_tool(example, "go", "mod", "edit", f"-replace={MODULE}={library}", f"-replace=raftframe={ROOT / 'sdk' / 'go'}")
    run_tool(library, "go", "test", "-vet=off", "-c", "-o", f"{folder / 'tests'}/", "./...")
    return mutants
