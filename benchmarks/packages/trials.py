"""Searches the releases of a package, each in a process of its own, and judges their failures."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final, Literal

from attrs import Factory, frozen

from benchmarks.packages.catalog import GLUE, PackageCase, install
from checker.model.step_runner import DETERMINISTIC_STEP

REFUSED: Final = "refused"
Judgement = Literal["find", "true bug", "false alarm"]


@frozen
class ReleaseSearch:
    """One search. `failures` has the property of each signature, and `remark` says why a verdict is missing.

    `unsaved` counts the failures that got neither a scenario nor a test.
    """

    verdict: str
    failures: Mapping[str, str] = Factory(dict)
    runs: int = 0
    seconds: float = 0.0
    remark: str = ""
    unsaved: int = 0

    @classmethod
    def read(cls, done: subprocess.CompletedProcess[str]) -> ReleaseSearch:
        """Return the result of a `check --json` that has ended."""
        try:
            report = json.loads(done.stdout)
        except json.JSONDecodeError:
            return cls(REFUSED, remark=f"exit code {done.returncode}: {' '.join(done.stderr.split())[-300:]}")
        failures = {one["signature"]: one["property"] for one in report["violations"]}
        runs = report["sampling"]["runs"] if report["sampling"] else 0
        unsaved = sum(one["files"].keys().isdisjoint(("scenario", "test")) for one in report["violations"])
        return cls(report["verdict"], failures, runs, report["seconds"], report["next_step"] or "", unsaved)

    @property
    def has_verdict(self) -> bool:
        """Check whether the search has passed or failed."""
        return self.verdict in ("pass", "fail")


@frozen
class PackageTrial:
    """The searches of one case, by requirement."""

    case: PackageCase
    searches: Mapping[str, ReleaseSearch]

    def judge(self, requirement: str) -> dict[str, Judgement]:
        """Return the judgement of each signature with which the release *requirement* has failed."""
        search, reference = self.searches[requirement], self.searches[self.case.reference]
        # A search that stopped early does not show that the fixed release is free of a failure.
        is_comparable = reference.has_verdict and reference.runs >= search.runs
        judgements: dict[str, Judgement] = {}
        for signature, violated in search.failures.items():
            if signature in self.case.true_bugs:
                judgements[signature] = "true bug"
            elif is_comparable and signature not in reference.failures and violated != DETERMINISTIC_STEP:
                judgements[signature] = "find"
            else:
                judgements[signature] = "false alarm"
        return judgements

    def has(self, judgement: Judgement) -> bool:
        """Check whether a failure of any release has this *judgement*."""
        return any(judgement in self.judge(requirement).values() for requirement in self.searches)

    @property
    def is_refused(self) -> bool:
        """Check whether any release got no verdict."""
        return not all(search.has_verdict for search in self.searches.values())


def search_case(case: PackageCase, scratch: Path, *, runs: int, seed: int) -> PackageTrial:
    """Search each release of *case* in a new folder below *scratch*, and leave the output of `check` there."""
    # Without --keep-going, a frequent failure would hide the known bug, or a false alarm.
    flags = f"--runs={runs} --seed={seed} --keep-going --shrink-time=1 --workers=1 --json --write=found.scenario"
    command = [str(Path(sys.executable).with_name("raftframe")), "check", *shlex.split(case.check), *flags.split()]
    searches = {}
    for requirement in filter(None, (case.buggy, case.reference)):
        folder = scratch / case.name / requirement
        shutil.copytree(GLUE, folder)
        environment = os.environ | {"PYTHONPATH": str(install([requirement, *case.dependencies]))}
        done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
        (folder / "report.json").write_text(done.stdout, encoding="utf-8")
        (folder / "errors.txt").write_text(done.stderr, encoding="utf-8")
        searches[requirement] = ReleaseSearch.read(done)
    return PackageTrial(case, searches)
