"""The protocols that earlier releases had in place of `Abilities`. A user's system may inherit from them, or test them.

They give no warning, because only such a base class lets a user's system offer a member that is not public.
"""

from __future__ import annotations

from types import ModuleType
from typing import TYPE_CHECKING, Any, Final, Protocol, runtime_checkable

if TYPE_CHECKING:
    from abc import ABCMeta as _ProtocolType
else:
    _ProtocolType = type(Protocol)

MEMBERS: Final = {
    "checker.model.system": {
        "SupportsStateDescription": "describe_state",
        "SupportsDetails": "describe_details",
        "SupportsReading": "read",
        "SupportsHistories": "hidden_difference",
        "SupportsStepCost": "states_per_step",
        "SupportsMessageDescription": "describe_message",
        "SupportsReference": "reference",
        "SupportsAdvice": "advice",
        "SupportsGaps": "not_explored",
        "SupportsFeatures": "features",
        "SupportsRenaming": "rename",
        "SupportsKnownSymmetry": "is_symmetric",
        "SupportsKindRenaming": "rename_kind",
        "SupportsNetworkValidation": "validate_network",
    },
    "checker.model.live": {
        "SupportsLiveNodes": "live",
        "SupportsSettings": "settings with_settings",
        "SupportsSizes": "sizes with_servers with_fixed_size",
    },
    "checker.model.system_info": {
        "SupportsName": "name_in_reports",
        "SupportsCrashEffects": "crash_effects",
        "SupportsUnexploredRaces": "unexplored_races",
        "SupportsWarnings": "take_warnings",
    },
    "checker.simulation.application": {"SupportsApplicationSearch": "APPLICATION_SEARCH"},
    "checker.traces.departures": {"SupportsDepartures": "departure rules_about_crashes"},
    "checker.traces.recording": {"SupportsLogs": "log_of", "SupportsApplication": "commands_between show_step"},
}


class _OptionalProtocol(_ProtocolType):
    """From Python 3.12 on, a plain protocol would overlook the members that a wrapper has through `__getattr__`."""

    def __instancecheck__(cls, instance: object) -> bool:
        from checker.model.abilities import offers  # `import checker` must stay quick

        return offers(instance, (name for name in vars(cls) if not name.startswith("_")))


def add_protocols(module: ModuleType) -> None:
    """Give *module* the protocols that it had."""
    base: Any = Protocol
    for name, members in MEMBERS[module.__name__].items():
        body = {member: None if member.isupper() else lambda *_: None for member in members.split()}
        protocol: Any = _OptionalProtocol(name, (base,), {**body, "__module__": module.__name__})
        setattr(module, name, runtime_checkable(protocol))
