"""The modules that `checker.objects` had before it got layers. Programs import them, and pickles name them."""

from typing import Final

_LAYERS: Final = {
    "ground": "choices clock installation libraries redirects values",
    "memory": "awaitables foreign holders key_parts lifetimes messages paths places restoring saved_contents "
    "snapshots survey variables",
    "views": "attributes frozen_copies pictures pure_methods",
    "world": "databases disk file_calls files guard node output randomness refusals replacements time_jumps",
    "world.network": "addresses packets payloads",
    "runtimes.aio": "event_loop executors loop_network raw_sockets sockets stand_ins transports turns",
    "steps": "control runner state",
    "audit": "differences fresh judge superfluous",
}
MODULES: Final = {
    f"checker.objects.{name}": f"checker.objects.{layer}.{name}"
    for layer, names in _LAYERS.items()
    for name in names.split()
}

# Two modules have left their names to the packages that they are in.
_MOVED_DOWN: Final = {
    "views.object_view": "ABSENT Items ObjectReader ObjectView Question ViewParts as_view base_of member_of parts_of "
    "remember",
    "world.boundary": "LIBRARY_HOOKS LibraryHooks install",
}
NAMES: Final = {
    f"checker.objects.{module.partition('.')[0]}": {name: f"checker.objects.{module}:{name}" for name in names.split()}
    for module, names in _MOVED_DOWN.items()
}
