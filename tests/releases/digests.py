"""Digests of the steps that scenarios take. Users' files depend on that order, so it must never change.

A digest covers the kind, the event, the node, the peer and the message type of each step, and no wording or time.
Files with a search have none. `python -m tests.releases.digests` records the files that have no digest yet, and
keeps all others. An instance of the library has a digest of its own, which `DigestCheck` compares when pytest runs
it. To see why a digest differs, compare `raftframe replay FILE` before and after your change.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from checker.traces.json_format import to_json

from .support import BIN, FILES, ROOT

RECORD = FILES / "trace_digests.json"
LIBRARY = ROOT / "scenarios" / "library"
SYSTEMS = {  # each runs the conformance suite
    "builtin": None,
    "adapted": "checker.raft.adapter.builtin:raft",
    "small": "examples/small_raft.py:raft",
    "plain": "tests/releases/plain_raft.py:raft",
    "threaded": "examples/threaded_raft.py:raft",
    "etcd": "examples/etcd_raft/adapter.py:raft",
}
SUITES = ("library", *SYSTEMS)
RUN_BY_PYTEST = ("library", "builtin")
SEARCH = re.compile(r"^\s*(explore|reach|recovers)\b", re.MULTILINE)


def recorded(suite):
    """Return the recorded digests of *suite*, by the names of its files."""
    return {name: digests[suite] for name, digests in json.loads(RECORD.read_text()).items() if suite in digests}


def digests_of(suite, names):
    """Run the files *names* of *suite*, and return their digests."""
    system = SYSTEMS.get(suite)
    with tempfile.TemporaryDirectory() as reports:
        command = [BIN / "raftframe", "run", *(LIBRARY / f"{name}.scenario" for name in names), "--json"]
        command += ["--no-known-failures", "--workers=1", f"--reports={reports}"]
        command += [f"--system={system}"] if system else []
        done = subprocess.run(command, cwd=ROOT, env=os.environ | {"PYTHONPATH": str(ROOT)}, capture_output=True)
    assert done.stdout, done.stderr.decode()
    results = json.loads(done.stdout)["results"]
    if suite == "library":
        return {_name_in_library(one["id"]): digest_of([one]) for result in results for one in result["instances"]}
    return {_name_of(ROOT / result["path"]): digest_of(result["instances"]) for result in results}


class DigestCheck:
    """A plugin that fails a scenario of the library if it has other steps than those on record."""

    def __init__(self):
        self.expected = {name: digest for suite in RUN_BY_PYTEST for name, digest in recorded(suite).items()}

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item):
        options = [item.config.getoption(f"--scenario-{name}") for name in ("mode", "seed", "system", "state-map")]
        if not item.path.is_relative_to(LIBRARY) or options != ["sim", None, None, None]:
            return
        run, expected = item._run_and_judge, self.expected.get(_name_in_library(item.instance.id))

        def run_and_compare():
            result = run()
            if result.ok:  # otherwise its own report says more
                result.skip_replays()
                trace = result.trace and json.loads(to_json(result.trace))
                found = digest_of([{"verdict": result.verdict.value, "trace": trace}])
                assert found == expected, f"the scenario's digest was `{expected}`, and is `{found}`"
            return result

        if expected is not None:
            item._run_and_judge = run_and_compare


def digest_of(instances):
    """Return the verdicts, the number of steps and their hash, such as `pass 31 0c9e55d1`."""
    runs = [(instance["verdict"], _steps_of(instance["trace"]) if instance["trace"] else []) for instance in instances]
    verdicts = "+".join(sorted({verdict for verdict, _ in runs}))
    count = sum(len(steps) for _, steps in runs)
    return f"{verdicts} {count} {hashlib.sha256(json.dumps(runs).encode()).hexdigest()[:8]}"


def _steps_of(trace):
    sent = [message for step in trace["steps"] for message in step.get("sent", ())]
    messages = {message["number"]: message for message in (*trace["in_flight"], *sent)}
    return [_step_of(step, messages) for step in trace["steps"] if step["kind"] != "note" or "message" in step]


def _step_of(step, messages):
    if "message" in step:
        message = messages[step["message"]]
        return step["kind"], "", message["target"], message["source"], _first_word(message["text"])
    return step["kind"], _first_word(step["name"]) if step["kind"] == "local" else "", step.get("actor", ""), "", ""


def _first_word(text):
    return re.search(r"\w+|$", text)[0]


def _name_of(path):
    return path.resolve().relative_to(LIBRARY).with_suffix("").as_posix()


def _name_in_library(instance_id):
    path, _, parameters = instance_id.partition(".scenario")
    return _name_of(Path(f"{path}.scenario")) + parameters


def _files_of(suite):
    paths = sorted(LIBRARY.rglob("*.scenario"))
    names = [_name_of(path) for path in paths if path.parent.name != "lib" and not SEARCH.search(path.read_text())]
    return [name for name in names if name.startswith("portable/") == (suite in SYSTEMS)]


def record(suites):
    """Add the missing digests of *suites*. Threads are slow, so they keep the sample that they have."""
    digests = json.loads(RECORD.read_text())
    for suite in suites:
        missing = sorted({*_files_of(suite)} - {name.partition("[")[0] for name in recorded(suite)})
        for name, digest in digests_of(suite, missing).items() if missing and suite != "threaded" else ():
            digests.setdefault(name, {})[suite] = digest
    lines = ",\n".join(f"{json.dumps(name)}: {json.dumps(digests[name])}" for name in sorted(digests))
    RECORD.write_text(f"{{\n{lines}\n}}\n")


if __name__ == "__main__":
    record(sys.argv[1:] or SUITES)
