"""Runs scenarios. `run_file` runs one file, `run_paths` runs files and folders.

The modules follow the story of a run:

1. `files` loads a file. For each of its instances, `execution` builds a cluster and starts a run. The header selects
   the system and its properties (`setting_up`), and the system selects its `dialect`.
2. `run` executes the statements in order, and collects warnings and failures.
3. `verbs` has one handler for each verb. `resolving` turns the words of a line, such as `others`, into servers,
   messages and values. `exploration` handles `explore` and `reach` with a search of the checker.
4. `conditions` decides whether a condition holds, and names the part that is false.
5. `results` has the verdict, the failures and the trace; `reporting` writes the messages about failures.

`replay` executes a recorded run again. `counterexample` minimises one that violates a property, and writes it as a
scenario file.
"""

from typing import TYPE_CHECKING

from raftframe.exports import lazy_getattr

if TYPE_CHECKING:
    from scenarios.runner.files import differs_when_repeated, run_file, run_instance, run_loaded, run_paths
    from scenarios.runner.results import Failure, FileResult, InstanceResult, Verdict

__all__ = [
    "Failure",
    "FileResult",
    "InstanceResult",
    "Verdict",
    "differs_when_repeated",
    "run_file",
    "run_instance",
    "run_loaded",
    "run_paths",
]


__getattr__ = lazy_getattr(__name__)  # `raftframe check` needs only a few modules of this package.
