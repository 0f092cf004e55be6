"""The language of scenarios, what runs them, the library of scenario files, the explorer, and the command line."""

from pkgutil import extend_path
from typing import TYPE_CHECKING

from raftframe.exports import lazy_getattr

if TYPE_CHECKING:  # imported when they are first used
    from scenarios.fixtures import pausing_cluster, simulated_cluster
    from scenarios.machine import ClusterMachine
    from scenarios.runner.files import check_scenario
    from scenarios.session import LineError, ScenarioSession
else:
    __getattr__ = lazy_getattr(__name__)

# A project may have a folder `scenarios` with modules and without __init__.py: these stay importable beside ours.
__path__ = extend_path(__path__, __name__)

__all__ = [
    "ClusterMachine",
    "LineError",
    "ScenarioSession",
    "check_scenario",
    "pausing_cluster",
    "simulated_cluster",
]
