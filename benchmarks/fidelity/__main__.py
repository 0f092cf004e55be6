"""Runs CPython's own tests for real and inside a simulated node without faults, and compares. See README.md."""

import argparse
import collections
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from benchmarks.fidelity import guards, known, selection

ROOT = Path(__file__).resolve().parents[2]
COMPARED = ("same", "refused", "warned", *known.FAILURES)
LEFT_OUT = ("private", "outside", "process", "no baseline")


def side(**job: object) -> Any:
    """Run one side of one module, in a process whose current, temporary and home folder is new."""
    with tempfile.TemporaryDirectory() as folder:
        home, answer = Path(folder, "home").resolve(), Path(folder, "answer.json")
        home.mkdir()
        answer.write_text(json.dumps(job))
        env = {**os.environ, "TMPDIR": str(home), "HOME": str(home), "no_proxy": "*", "PYTHONPATH": str(ROOT)}
        command = [sys.executable, "-m", "benchmarks.fidelity.sides", str(answer)]
        done = subprocess.run(command, cwd=home, env=env, input=b"", capture_output=True)
        if done.returncode:
            sys.exit(f"{job['module']}: {done.stderr.decode(errors='replace')[-2000:]}")
        return json.loads(answer.read_text().replace(str(home), "HOME").replace(sys.base_prefix, "PYTHON"))


def compare(module: str, classes: str, options: argparse.Namespace) -> dict[str, tuple[str, str]]:
    """Return the outcome and a detail for each chosen test of *module*."""
    baseline = options.out / f"real_{sys.version.split()[0]}_{module}.json"
    if not baseline.exists():
        baseline.write_text(json.dumps(side(module=module, classes=classes)))
    real = {name: one for name, one in json.loads(baseline.read_text()).items() if re.search(options.tests, name)}
    names = [name for name in real if real[name][0] == "pass"]
    found = side(module=module, tests=names, saves_states=options.search) if names else {}
    left_out = {name: one if one[0] in LEFT_OUT else ["no baseline", one[0]] for name, one in real.items()}
    return {f"{module}.{name}": (one, " ".join(text.split())[:600]) for name, (one, text) in (left_out | found).items()}


def table_of(counts: dict[str, collections.Counter[str]]) -> str:
    """Return a Markdown table with a row for each module."""
    columns = COMPARED + LEFT_OUT
    rows: list[Sequence[object]] = [["module", "compared", *columns], ["---"] * (2 + len(columns))]
    rows += [
        [name, sum(map(one.__getitem__, COMPARED)), *map(one.__getitem__, columns)] for name, one in counts.items()
    ]
    return "".join(f"| {' | '.join(map(str, row))} |\n" for row in rows)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.fidelity", description=__doc__)
    parser.add_argument("modules", nargs="?", default="", help="a pattern for the modules of suites.txt")
    parser.add_argument("--tests", default="", help="a pattern for CLASS.METHOD")
    parser.add_argument("--out", type=Path, default=Path("reports/fidelity"), help="for the results and the baseline")
    parser.add_argument("--search", action="store_true", help="step with saved states, as `check` and scenarios do")
    options = parser.parse_args()
    guards.require_isolation()
    options.out.mkdir(parents=True, exist_ok=True)
    outcomes: dict[str, tuple[str, str]] = {}
    counts: dict[str, collections.Counter[str]] = {}
    for module, classes in selection.suites().items():
        if re.search(options.modules, module) and (found := compare(module, classes, options)):
            outcomes |= found
            counts[module] = collections.Counter(outcome for outcome, _ in found.values())
            print(module, dict(counts[module]), file=sys.stderr, flush=True)
    counts["**total**"] = total = sum(counts.values(), collections.Counter())
    if not (compared := sum(total[key] for key in COMPARED)):
        parser.error("no test was compared: check the patterns, and that this Python has the package `test`")
    rows = "".join(f"{test}\t{outcome}\t{detail}\n" for test, (outcome, detail) in outcomes.items())
    (options.out / "outcomes.tsv").write_text(rows, errors="backslashreplace")
    (options.out / "counts.md").write_text(table_of(counts))
    version = "{}.{}".format(*sys.version_info)
    lines = list(known.surprises(outcomes, known.read_differences(known.FILE.read_text()), version))
    print(*lines, f"{total['same']} of {compared} agree ({total['same'] / compared:.1%}): {dict(total)}", sep="\n")
    return int(bool(lines))


if __name__ == "__main__":
    sys.exit(main())
