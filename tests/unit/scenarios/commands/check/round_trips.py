"""Saves a counterexample in each format, and runs the files before and after the fix."""

from __future__ import annotations

import itertools
import json
import runpy
import shutil
import sys
import warnings
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

import scenarios
from checker.simulation import shrink
from scenarios.commands.check.drafts import DraftFiles

RELAY = Path(__file__).with_name("relay.py.template").read_text()
TEMPLATES = Path(scenarios.__file__).parent / "templates" / "raft"
SAMPLED = ("--runs=2000", "--workers=1")  # the search ends at the bug, for which some seeds need over 500
_numbers = itertools.count()


class Case(NamedTuple):
    """The texts of `program.py` with the bug and without, the flags of `check`, and those that fix a mutant."""

    buggy: str
    fixed: str
    flags: tuple[str, ...]
    is_shrunk: bool = True
    fixing_flags: tuple[str, ...] = ()

    def __repr__(self):
        return f"{' '.join(self.flags)}, is_shrunk={self.is_shrunk}: {self.buggy.partition(chr(10))[0]}"


def relay(runtime, network, symptom, signs=("any",), *, workload="", search="shrunk", seed=0, **constants):
    constants = {"routes": {"go": [("a", "ping")]}, "is_numbered": False, "retries": False} | constants
    constants |= {"runtime": runtime, "symptom": symptom, "signs": signs, "workload": workload}
    text = "; ".join(f"{name.upper()} = {value!r}" for name, value in constants.items()) + f"\n{RELAY}"
    flags = ["--system=program.py:system", f"--network={network}"]
    if search == "exhaustive":
        faults = {"twice": "duplicates" * (network != "ever-sent"), "restart": "restarts", "disconnect": "disconnects"}
        bounds = ["go=3" if "many" in signs else "go=2", *(f"{faults[one]}=1" for one in signs if faults.get(one))]
        flags += [f"--bound={bound}" for bound in bounds]
    else:
        flags += [*SAMPLED, f"--seed={seed}"]
    flags += {
        "invariant": ["--invariant=program.py:is_intact"],
        "liveness": ["--eventually=program.py:stays_intact"],
        "stuck": [] if workload else ["--recovered=program.py:is_intact", "--fairness=go=none"],
    }.get(symptom, [])
    return Case(f"HAS_BUG = True; {text}", f"HAS_BUG = False; {text}", tuple(flags), search != "unshrunk")


def adapted(bug, network, seed, is_shrunk):
    adapter = (TEMPLATES / "adapter.py.template").read_text().replace("from my_raft import", "# my_raft has")
    fixed, (old, new) = (TEMPLATES / "my_raft.py.template").read_text() + adapter, RAFT_BUGS[bug]
    assert old in fixed
    flags = ("--system=program.py:raft", f"--network={network}", f"--seed={seed}", *SAMPLED)
    return Case(f"# {bug}\n{fixed.replace(old, new)}", fixed, flags, is_shrunk)


RAFT_BUGS = {
    "votes twice": ("self.vote in (None, sender) and ", ""),
    "no election restriction": (" and self.is_up_to_date(index, log_term)", ""),
    "never steps back": ("max(self.match[sender], index) + 1", "max(self.next[sender], index + 1)"),
}


def run_test(path):
    """Return the message with which the written test fails, or None."""
    sys.modules.pop("program", None)
    with pytest.MonkeyPatch.context() as patch, warnings.catch_warnings(action="ignore"):
        patch.syspath_prepend(path.parent)
        try:
            next(test for name, test in runpy.run_path(str(path)).items() if name.startswith("test_"))()
        except AssertionError as error:
            return str(error)
        finally:
            sys.modules.pop("program", None)
    return None


def write_files(call, case):
    """Return the violated property. The first draft stays as a file of its own."""
    save, draft = DraftFiles.save, Path("draft_found.scenario")

    def save_and_keep(files, found):
        path = save(files, found)
        assert path is not None, "each failure has a draft"
        if not draft.exists():
            shutil.copy(path, draft)
        return path

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(DraftFiles, "save", save_and_keep)
        if not case.is_shrunk:
            patch.setattr(shrink, "MOST_MOVES", -1)
        for name in ("found.scenario", *["test_found.py"] * bool(case.buggy)):
            code, out, errors = call("check", *case.flags, "--trace=found.json", f"--write={name}")
            assert code == 1 and Path(name).exists(), errors + out
    return json.loads(Path("found.json").read_text())["violation"]["property"]


@contextmanager
def in_folder(folder, program, like=None):
    """Work in a new folder with this text of `program.py`, and the written files of the folder *like*."""
    folder.mkdir()
    for file in like.glob("*found.*") if like else ():
        shutil.copy(file, folder)
    (folder / "pyproject.toml").touch()
    (folder / "program.py").write_text(program)
    with chdir(folder):
        yield


def expect_failures(call, name, *, may_diverge=False):
    """After an edit that changes the steps, a file *may_diverge*: the search near it then finds the bug."""
    code, out, errors = call("replay", "found.json", "--json")
    assert code == 1 and json.loads(out)["trace"]["violation"]["property"] == name, errors or out[:500]
    for file in ("found.scenario", "draft_found.scenario"):
        code, out, errors = call("replay", file, "--json")
        text = Path(file).read_text()
        own = name if "\ntags: conformance\n" in text else text.split(" - ")[1]  # a copy keeps the suite's title
        assert code == 1 and own in [failure["check"] for failure in json.loads(out)["failures"]], errors or out[:500]
        assert may_diverge or ("had no effect" not in out and "diverges" not in out), Path(file).read_text()
    for path in Path.cwd().glob("test_found.py"):
        assert name in (run_test(path) or "it passes")


def expect_passes(call, *flags):
    for words in ("replay found.json", "run found.scenario", "run draft_found.scenario"):
        code, out, errors = call(*words.split(), *flags)
        assert code == 0, f"after the fix, {words}: {errors}{out[-2_000:]}"
    for path in Path.cwd().glob("test_found.py"):
        assert run_test(path) is None


def check_round_trip(call, tmp_path, case):
    buggy, fixed = (tmp_path / f"{name}{next(_numbers)}" for name in ("buggy", "fixed"))
    with in_folder(buggy, case.buggy):
        name = write_files(call, case)
        for words in ("show found.json", "lint found.scenario", "fmt --check found.scenario"):
            code, out, errors = call(*words.split())
            assert code == 0, f"{words}: {errors}{out}"
        expect_failures(call, name)
    with in_folder(fixed, case.fixed, like=buggy):
        expect_passes(call, *case.fixing_flags)
