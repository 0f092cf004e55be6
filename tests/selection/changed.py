"""Prints the test folders that `make test-changed` runs: those of the files that differ from main."""

import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
EVERYTHING = ["scenarios/library", "tests"]
_SEARCH = "unit/exploration unit/runs unit/simulation differential quality"
_SCENARIOS = "unit/language unit/runner unit/authoring unit/commands scenario library"

# The test folders for each folder of the repository. The longest match counts. A file without one runs everything.
TESTS_OF = {
    "bank_app": "unit/bank unit/processes contract soak releases",
    "benchmarks": "quality",
    "checker/deprecated": "releases",
    "checker/engine/distributed": "unit/distributed",
    "checker/engine": f"{_SEARCH} unit/spilling releases",
    "checker/linearizability": "unit/linearizability differential",
    "checker/engine/liveness": _SEARCH,
    "checker/objects": "unit/objects unit/adapter differential",
    "checker/pipes": "unit/pipes contract",
    "checker/engine/proofs": _SEARCH,
    "checker/raft": f"{_SEARCH} unit/adapter unit/validation",
    "checker/engine/reductions": _SEARCH,
    "checker/runs": f"{_SEARCH} unit/adapter unit/runner",
    "checker/search": f"{_SEARCH} unit/commands",
    "checker/simulation": f"{_SEARCH} unit/commands unit/workloads",
    "checker/engine/spilling": "unit/spilling differential",
    "checker/traces": "unit/views unit/commands releases",
    "checker/views": "unit/views browser",
    "docs": "unit/pages",
    "editors": "unit/editor",
    "raftframe/client": "unit/processes unit/bank unit/server",
    "raftframe/clusters": "unit/clusters unit/processes scenario",
    "raftframe/comms": "unit/comms unit/server unit/processes contract releases",
    "raftframe/deprecated": "releases",
    "raftframe/states": "unit/protocol unit/server quality library",
    "raftframe/storage": "unit/storage unit/server contract releases",
    "scenarios/raft/adapter": "unit/adapter",
    "scenarios/commands": "unit/commands unit/authoring unit/installation unit/pages releases",
    "scenarios/deprecated": "releases",
    "scenarios/editor": "unit/editor",
    "scenarios/explorer": "unit/explorer browser",
    "scenarios/language": f"{_SCENARIOS} unit/editor",
    "scenarios/library": "library scenario quality",
    "scenarios/library/portable": "library unit/adapter",
    "scenarios/raft": f"{_SCENARIOS} unit/adapter",
    "scenarios/runner": f"{_SCENARIOS} unit/adapter",
    "scenarios/templates": "unit/authoring",
    "sdk": "unit/pipes releases",
    "tests/rafts": "",
}


def folders_for(files):
    """Return the folders to test after a change of *files*. The rules of `tests/tidy` apply to every file."""
    names = {"tidy"} if files else set()
    for file in map(Path, files):
        known = [folder.as_posix() for folder in file.parents if folder.as_posix() in TESTS_OF]
        if known:
            names.update(TESTS_OF[known[0]].split())
        elif file.parts[0] == "tests" and len(file.parts) > 2:
            names.add("/".join(file.parts[1 : 3 if file.parts[1] == "unit" else 2]))
        elif file.suffix == ".md":
            names.add(TESTS_OF["docs"])
        else:
            return EVERYTHING
    return sorted("scenarios/library" if name == "library" else f"tests/{name}" for name in names)


def changed_files(root):
    """Return the files that differ from main, committed or not. On main, that is what has not been pushed."""

    def git(*arguments, check=True):
        return subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=check).stdout

    bases = [git("merge-base", "HEAD", main, check=False).strip() for main in ("origin/main", "main")]
    if not any(bases):
        sys.exit("there is no branch main to compare with; fetch it, or run `make test`")
    tracked = git("diff", "-z", "--name-only", "--no-renames", bases[0] or bases[1])
    return sorted((tracked + git("ls-files", "-z", "--others", "--exclude-standard")).split("\0")[:-1])


if __name__ == "__main__":
    changed = changed_files(ROOT)
    folders = [folder for folder in folders_for(changed) if (ROOT / folder).exists()]
    print(f"testing {' '.join(folders)}" if folders else "nothing differs from main", file=sys.stderr)
    if any(file.startswith(("sdk/", "examples/", "tests/rafts/", "scenarios/library/portable/")) for file in changed):
        print("this change also needs `make test-rafts`", file=sys.stderr)
    print(*folders)
