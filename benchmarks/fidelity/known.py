"""Reads differences.txt, and compares it with the outcomes of a run."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

FILE = Path(__file__).with_name("differences.txt")
FAILURES = ("different", "violation", "internal", "hang")


class KnownDifference(NamedTuple):
    """A test that fails in a node on some versions of Python, and the reason why that is accepted."""

    test: str
    outcome: str
    versions: tuple[str, ...]
    reason: str


def read_differences(text: str) -> list[KnownDifference]:
    """Return the entries of *text*. Raise ValueError for a line that is no entry, or an entry without a reason."""
    found = []
    for paragraph in text.strip().split("\n\n"):
        lines = [line for line in paragraph.splitlines() if not line.startswith("#")]
        reason = " ".join(line for line in lines if not line.startswith(" "))
        entries = [line for line in lines if line.startswith(" ")]
        if bool(reason) != bool(entries):
            raise ValueError(f"a paragraph needs a reason, and indented tests below it: {lines[0].strip()!r}")
        for line in entries:
            match = re.fullmatch(rf" +(\S+) +({'|'.join(FAILURES)})((?: +3\.\d+)+)", line)
            if match is None:
                raise ValueError(f"{line.strip()!r} is no entry: write TEST OUTCOME VERSION...")
            found.append(KnownDifference(match[1], match[2], tuple(match[3].split()), reason))
    return found


def surprises(
    outcomes: Mapping[str, tuple[str, str]], differences: list[KnownDifference], version: str
) -> Iterator[str]:
    """Yield a line for each failure that *differences* lacks, and for each of its entries that no longer holds."""
    expected = {one.test: one.outcome for one in differences if version in one.versions}
    for test, (outcome, detail) in outcomes.items():
        if outcome in FAILURES and expected.get(test) != outcome:
            yield f"not in {FILE.name}: {test} {outcome} {version}: {detail}"
        elif outcome not in FAILURES and expected.get(test, "hang") != "hang":  # a faster machine may finish in time
            yield f"no longer {expected[test]}, but {outcome}: {test}"
