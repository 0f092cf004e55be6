"""Searches on the programs of 0.9.0, which must be in the current folder together with the files beside this one.

`python searches.py write` has made the folders in `checkpoints.tar.xz`, with that release.
`python searches.py NAME` resumes one of them, and prints its result beside that of a fresh search.
"""

import contextlib
import io
import json
import shlex
import sys

from scenarios.cli import main

ONE_TERM = "--bound timeouts=1 --bound commands=1 --servers 2"
OPTIONS = ("prevote", "linearizable_reads", "sessions", "progress", "membership", "snapshots")

# Each search has the depth of its checkpoint, and its flags.
SEARCHES = {
    "options": (12, f"{ONE_TERM} " + " ".join(f"--option {name}=on" for name in OPTIONS)),
    "application": (9, f"{ONE_TERM} --bound crashes=1 --app inventory.py:Inventory --command 'reserve 1'"),
    "adapter": (7, f"{ONE_TERM} --system systems.py:raft"),
    "factory": (3, f"{ONE_TERM} --system systems.py:make_raft"),
    "without_inference": (1, "--bound timeouts=1 --bound preemptions=0 --system systems.py:by_line.without_inference"),
    "files": (3, "--bound pass_on=3 --bound restarts=1 --system lock.py:workers --invariant lock.py:mutual_exclusion"),
    "service": (3, "--bound calls=1 --system primary_backup.py:fixed"),
}


def search(flags):
    sys.argv = shlex.split(f"raftframe check --reduce none --workers 1 --json {flags}")
    with contextlib.redirect_stdout(io.StringIO()) as output, contextlib.suppress(SystemExit):
        main()
    report = json.loads(output.getvalue())
    return [report[key] for key in ("verdict", "states", "transitions")]


if __name__ == "__main__":
    if sys.argv[1] == "write":
        for name, (depth, flags) in SEARCHES.items():
            search(f"{flags} --limit depth={depth} --checkpoint {name} --checkpoint-every 0")
    else:
        name = sys.argv[1]
        depth, flags = SEARCHES[name]
        flags += f" --limit depth={depth + 1}"
        print(json.dumps([search(f"{flags} --checkpoint {name} --resume"), search(flags)]))
