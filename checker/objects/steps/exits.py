"""Ends the process of a node that calls `sys.exit`, and runs no program. `world/lifecycle.py` has the rules."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from checker.objects.runtimes.programs.finalizing import flush_files
from checker.objects.world.lifecycle import is_clean_exit, run_exit_hooks, stop
from checker.objects.world.node import Node

EXIT_GAP: Final = (
    "a node called sys.exit and stayed down, without running {}finalizers: if your shutdown needs those, start the "
    "node with node.run_program"
)


def run_or_exit(node: Node, handle: Callable[..., Any], *given: Any) -> Any:
    """Return handle(*given). If that exits with the code 0, leave *node* down. Properties can still read its object."""
    try:
        return handle(*given)
    except SystemExit as end:
        if not is_clean_exit(node, end):
            raise
    memory = node.memory
    memory.has_main_exited = True
    run_exit_hooks(node)
    flush_files()
    if memory.is_stopping:
        stop(node)
        return None
    if memory.runtime is not None:
        memory.sockets = memory.runtime.sockets = memory.sockets.after_exit()
        memory.runtime.halt()
    node.mark("exited")
    node._note_run_gap(EXIT_GAP.format("atexit functions or " if "graceful_stops" in node.without else ""))
    return None
