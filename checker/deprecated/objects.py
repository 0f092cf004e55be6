"""The modules that `checker.objects` had before it got layers. Programs import them, and pickles name them."""

from typing import Final

_LAYERS: Final = {
    "ground": "choices clock installation libraries redirects values",
    "memory": "awaitables foreign holders key_parts lifetimes messages paths places restoring saved_contents "
    "snapshots survey variables",
    "views": "attributes frozen_copies pictures pure_methods",
    "world": "disk file_calls files guard node output randomness refusals replacements time_jumps",
    "world.sqlite": "databases",
    "world.network": "addresses packets raw_sockets sockets",
    "runtimes.aio": "event_loop executors loop_network stand_ins transports turns",
    "steps": "control runner state",
    "audit": "differences fresh judge superfluous",
}
MODULES: Final = {
    f"checker.objects.{name}": f"checker.objects.{layer}.{name}"
    for layer, names in _LAYERS.items()
    for name in names.split()
} | dict.fromkeys(
    ("checker.objects.payloads", "checker.objects.world.network.payloads"), "checker.model.describing.payloads"
)

# The names that an old module had, by the module that has them now.
_MOVED_NAMES: Final = {
    "event_loop": {"runtimes.base": "LOOP_TURN"},
    "runner": {"runtimes.base": "TIMER", "steps.driver": "Make OnMessage POWER_FAILURE RESTART START"},
    "sockets": {"runtimes.aio.transports": "SPLIT_GAP StreamServer"},
    "turns": {"ground.choices": "Unfinished"},
    "views": {
        "views.object_view": "ABSENT Items ObjectReader ObjectView Question ViewParts as_view base_of member_of "
        "parts_of remember"
    },
    "world": {"world.boundary": "LIBRARY_HOOKS LibraryHooks install"},
}
NAMES: Final = {
    f"checker.objects.{old}": {
        name: f"checker.objects.{module}:{name}" for module, names in homes.items() for name in names.split()
    }
    for old, homes in _MOVED_NAMES.items()
}
