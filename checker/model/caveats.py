"""The warnings of a system about its own steps: what they left out, and where they differ from a real machine.

`System.not_explored` returns them as one string, and so does the JSON report. Both are public, so the records here are
strings too. Each also has a kind. Code selects warnings by their kind and never by their words, because a warning can
contain the user's own names.

String operations return plain strings. Use `join_caveats` and `split_caveats`, which keep the kinds.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, IntEnum, auto
from typing import Final, Self


class CaveatKind(Enum):
    """The subject of a warning. The report of a failure shows all kinds but those of untried runs."""

    OTHER = auto()  # This includes each warning of a user's own system or program.
    UNTRIED = auto()  # Some runs were not tried. That limits a pass, and cannot explain a failure.
    WALL_CLOCK = auto()  # The code reads the wall clock, and no run has tried to change that.
    INCONCLUSIVE = auto()  # The runs may differ from real ones in a way that hides a bug. A pass becomes `unknown`.
    MERGED = auto()  # Different states counted as one. The pass of an exhaustive search becomes `unknown`.
    MISSED_FILE = auto()  # A node looked for a file that only the real disk has.
    WEAKER_SEARCH = auto()  # The usual search was impossible. No other warning may take this one's place in a report.

    @property
    def is_untried(self) -> bool:
        return self in (CaveatKind.UNTRIED, CaveatKind.WALL_CLOCK, CaveatKind.MERGED)


class Remedy(IntEnum):
    """The action that a warning asks of the user. A brief report shows the first warnings in this order."""

    CODE = auto()  # The user's code or test has a hazard.
    SEARCH = auto()  # An argument widens the search.
    OWN_TEST = auto()  # Only another test, or a rewrite for its sake, closes the gap.
    NONE = auto()  # The warning names a limit of raftframe's method, so a brief report only counts it.


class Caveat(str):
    """A warning of one line. If *text* is a `Caveat` already, it keeps its kind, and the `path` of a missed file.

    `settles` is another warning, which this one answers. `join_caveats` leaves that out, whichever worker gave it.
    """

    kind: CaveatKind
    path: str
    remedy: Remedy
    settles: str

    def __new__(
        cls, text: str, kind: CaveatKind = CaveatKind.OTHER, path: str = "", remedy: Remedy = Remedy.CODE
    ) -> Self:
        made = super().__new__(cls, text)
        made.kind, made.path = (text.kind, text.path) if isinstance(text, Caveat) else (kind, path)
        made.remedy = text.remedy if isinstance(text, Caveat) else remedy
        made.settles = text.settles if isinstance(text, Caveat) else ""
        return made


class _Joined(str):
    caveats: tuple[Caveat, ...]


def untried(text: str, remedy: Remedy = Remedy.SEARCH, *, settles: str = "") -> Caveat:
    """Return a warning that names runs which were not tried."""
    caveat = Caveat(text, CaveatKind.UNTRIED, remedy=remedy)
    caveat.settles = settles
    return caveat


def is_inconclusive(text: str) -> bool:
    """Check whether the warning *text* rules out a pass."""
    return Caveat(text).kind is CaveatKind.INCONCLUSIVE


def join_caveats(texts: Iterable[str | None]) -> str | None:
    """Return the distinct warnings in *texts*, one on each line, or None if there are none."""
    distinct = dict.fromkeys(caveat for text in texts for caveat in split_caveats(text))
    settled = {caveat.settles for caveat in distinct if caveat.settles}
    caveats = tuple(caveat for caveat in distinct if caveat not in settled)
    joined = _Joined("\n".join(caveats))
    joined.caveats = caveats
    return joined or None


def split_caveats(text: str | None) -> tuple[Caveat, ...]:
    """Return the warnings in a result of `not_explored`."""
    if isinstance(text, _Joined):
        return text.caveats
    return (text,) if isinstance(text, Caveat) else tuple(map(Caveat, (text or "").splitlines()))


WALL_GAP: Final = Caveat(
    "the code reads the wall clock, which no fault changed, but a real one can be set back: time.monotonic() "
    "suits only readings that are never stored or sent, since each boot has its own",
    CaveatKind.WALL_CLOCK,
)
