"""The portable suite fails on each public Raft exactly as its example has recorded. `make record-rafts` records anew.

`X/known_failures.json` belongs to `X/adapter.py:raft`, `X/known_failures.NAME.json` to `X/adapter.py:NAME`, and
`X_known_failures.json` to `X_adapter.py:raft`.

`runs.json` has, for each file of the suite, the Rafts that do not skip it. None of them may begin to. A new file is
held from the next recording on.
"""

import json
import os
from collections import Counter
from pathlib import Path

import pytest

from checker.pipes.build import work_folder
from checker.raft.habits import HABITS
from scenarios.adapted.portable import short_name
from tests.rafts.tools import BIN, run
from tests.tidy.repository import ROOT, shown

RUNS = Path(__file__).with_name("runs.json")


def _adapters():
    for adapter in sorted((ROOT / "examples").glob("*/*adapter.py")):
        prefix = adapter.name.removesuffix("adapter.py")
        example = prefix.rstrip("_") or adapter.parent.name
        variants = [path.suffixes[0][1:] for path in sorted(adapter.parent.glob(f"{prefix}known_failures.*.json"))]
        for variant in ("raft", *variants):
            record = adapter.with_name(f"{prefix}known_failures.{variant}.json".replace(".raft.", "."))
            name = example if variant == "raft" else f"{example}/{variant}"
            yield pytest.param(name, f"{shown(adapter)}:{variant}", record, id=name)


@pytest.mark.parametrize(("name", "system", "record"), list(_adapters()))
def test_the_suite_fails_as_recorded(name, system, record):
    before = _failures(record) if record.exists() else {}
    records = bool(os.environ.get("RECORD"))
    if records:
        record.unlink(missing_ok=True)  # it may name files that are skipped or gone, which a recording would keep
    flag = "--record-failures" if records else "--known-failures"

    try:
        report = run(ROOT, BIN / "raftframe", "run", "portable", "--system", system, flag, record, "--json")
    finally:
        if records:
            _keep_reasons(record, before)

    results = [instance for file in json.loads(report)["results"] for instance in file["instances"]]
    failed = {short_name(one["id"]): {each["check"] for each in one["failures"]} for one in results if one["failures"]}
    print(f"{name}: {dict(Counter(one['verdict'] for one in results))}")
    ran = {short_name(one["id"]) for one in results if one["verdict"] != "skip"}
    with work_folder("tests", RUNS):  # other processes record too
        runs = {file: rafts.split() for file, rafts in json.loads(RUNS.read_bytes()).items()}
        lost = sorted({short_name(one["id"]) for one in results if name in runs.get(short_name(one["id"]), ())} - ran)
        if records:
            _record_runs(runs, name, ran)
            print(f"skipped from now on: {lost}")
    assert records or lost == []
    assert failed == {file: {*row["checks"]} for file, row in _failures(record).items()}
    reasons = {one["reason"] for one in results if one["verdict"] == "skip"}
    assert [reason for reason in reasons if "requires" not in reason and not any(map(reason.count, HABITS))] == []


def _failures(record):
    return json.loads(record.read_bytes())["failures"]


def _record_runs(runs, name, ran):
    rows = {file: {*runs.get(file, ())} - {name} | ({name} if file in ran else set()) for file in sorted({*runs, *ran})}
    texts = {file: " ".join(sorted(rafts)) for file, rafts in rows.items() if rafts}
    RUNS.write_text(json.dumps(texts, indent=2) + "\n", encoding="utf-8")


def _keep_reasons(record, before):
    """Put back the `why` of each failure that is the same as *before*, or all of them if nothing was recorded."""
    now = _failures(record) if record.exists() else before
    rows = {
        file: before[file] if before.get(file, {}).get("checks") == row["checks"] else row for file, row in now.items()
    }
    record.write_text(
        json.dumps({"format": 1, "failures": rows}, indent=2, ensure_ascii=False) + "\n", encoding="utf-8"
    )
    print(f"new: {sorted(now.keys() - before.keys())}, gone: {sorted(before.keys() - now.keys())}")
