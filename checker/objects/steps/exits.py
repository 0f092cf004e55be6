"""Ends the process of a node that calls `sys.exit`, and runs no program. `world/lifecycle.py` has the rules."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from checker.objects.runtimes.programs.finalizing import finalize_object
from checker.objects.world.lifecycle import is_clean_exit, run_exit_hooks, stop
from checker.objects.world.node import Node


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
    finalize_object(memory)
    if memory.is_stopping:
        stop(node)
        return None
    if memory.runtime is not None:
        memory.sockets = memory.runtime.sockets = memory.sockets.after_exit()
        memory.runtime.halt()
    node.mark("exited")
    return None
