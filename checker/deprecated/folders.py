"""Modules that have moved into a subfolder. Programs import some, and the pickles of checkpoints name others."""

from typing import Final

_PACKAGES: Final = {  # each was directly in `checker`
    "checker.engine.reductions": """
        ample choice claims flight image_checks kernel layout normal pairs search shares steps subsumption symmetry
    """,
    "checker.engine.proofs": """abstraction_kernel asked_pairs network_abstraction""",
    "checker.engine.liveness": """conditions endless_run events fair_graph kernel lasso""",
    "checker.engine.spilling": """disk kernel portions runs store""",
    "checker.engine.distributed": """
        arrivals broadcast building exchange expanding owner owner_pool ray_pool search
    """,
    "checker.workloads.maelstrom": """
        guide history preemption protocol recovery script services shrink system workloads
    """,
}
_GROUPS: Final = {  # their modules were in the folder above
    "checker.model.describing": """
        calls causes returns statements source_lines tracebacks description pickled message_text step_differences
        logged_errors debugging
    """,
    "checker.model.determinism": """second_process set_order copies reachable_code""",
    "checker.objects.world.sqlite": """database_disk database_files database_waits databases vfs""",
}

MODULES: Final = {
    f"checker.{package.rpartition('.')[2]}{name}": f"{package}{name}"
    for package, names in _PACKAGES.items()
    for name in ("", *(f".{name}" for name in names.split()))
} | {
    f"{group.rpartition('.')[0]}.{name}": f"{group}.{name}"
    for group, names in _GROUPS.items()
    for name in names.split()
}
