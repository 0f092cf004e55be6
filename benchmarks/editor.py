"""The time that the language server takes for the diagnostics of a file of 500 lines.

    python -m benchmarks.editor

Times are processor time. "After a key" changes one line; "all lines new" parses each line, as after opening a file.
Only the first file of a server also pays for building the parser.
"""

from __future__ import annotations

import statistics
import time
from pathlib import Path
from typing import Final

from checker.engine.garbage import relaxed_gc
from scenarios.editor.document import ScenarioDocument

LINES: Final = 500
ROUNDS: Final = 21
_FORMS: Final = (
    "timeout s{s}",
    "deliver RequestVote s{s} -> * term={n} all",
    "expect s{s}.term >= {n} and not s{s} is crashed",
    "client c1 credit {n} => ok {n}",
    "drop AppendEntries from s{s} index>{n}",
    "run until s{s}.commit == {n} within 100 steps",
    "partition s1 s2 | s3 s4 s5   # round {n}",
    "heal",
    'eventually one leader within {n} steps because "a majority is connected"',
    "expect count(AppendEntries s{s} -> * in-flight) <= {n}",
)


def scenario_text(first: int) -> str:
    """Return a scenario whose lines have the numbers from *first* on."""
    lines = (_FORMS[line % len(_FORMS)].format(s=1 + line % 5, n=first + line) for line in range(LINES - 3))
    return "scenario: a long one\nservers: 5\n\n" + "\n".join(lines) + "\n"


def milliseconds(text: str, errors: int) -> float:
    """Return the time for the diagnostics of *text*, which must have so many *errors*."""
    begin_s = time.process_time()
    problems = ScenarioDocument(Path("long.scenario"), text).problems()
    seconds = time.process_time() - begin_s
    if sum(problem.is_error for problem in problems) != errors:
        raise SystemExit(f"expected {errors} errors: {problems[:3]}")
    return 1000 * seconds


def main() -> None:
    """Print the medians."""
    print(f"{'first file':16}{milliseconds(scenario_text(1), 0):6.0f} ms")
    typing = [milliseconds(f"{scenario_text(1)}expect s1.trem == {turn}\n", 1) for turn in range(ROUNDS)]
    opening = [milliseconds(scenario_text(LINES * (turn + 1) + 1), 0) for turn in range(ROUNDS)]
    for name, times in (("after a key", typing), ("all lines new", opening)):
        print(f"{name:16}{statistics.median(times):6.0f} ms")


if __name__ == "__main__":
    with relaxed_gc():  # as in every command
        main()
