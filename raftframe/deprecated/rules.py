"""The old names of rules. An override under an old name is called, and `super()` finds each rule under both names.

Every class that defines a rule under one name gets the other name too. Python's own order of bases then decides which
definition is called, whichever name the caller uses.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from contextlib import suppress
from types import ModuleType
from typing import Any, Final

from attrs import frozen

from raftframe.deprecated.aliases import warn

RULES: Final = {
    "allow_read": "set_read_index",
    "answers_for": "must_reply",
    "appliable_index": "index_ready_to_apply",
    "ask_again": "retry_read_index",
    "backed_up": "back_up",
    "beat": "send_heartbeats",
    "begin_rounds": "start_read_rounds",
    "begin_tenure": "begin_quorum_check",
    "canvass": "start_pre_vote",
    "conclude": "finish_reconfiguration",
    "configuration_as_of": "configuration_at",
    "confirm": "confirm_read",
    "effects_later": "deferred_effects",
    "fed": "progress_after_snapshot",
    "forget": "forget_leader",
    "hand_over": "transfer_leadership",
    "has_been_heard": "has_active_majority",
    "has_stored_office": "has_stored_leadership",
    "hear": "record_response",
    "is_fed": "needs_snapshot",
    "is_loyal": "sticks_to_leader",
    "joined": "join_parts",
    "judge": "admit_command",
    "knowing": "with_progress",
    "leaves_by_itself": "leaves_joint_automatically",
    "may_answer_at_once": "may_read_in_lease",
    "may_leave_early": "may_precede_sync",
    "merged": "merge_entries",
    "objection_to": "pre_vote_objection",
    "on_asked": "on_client_event",
    "on_receipt": "on_completion",
    "on_snapshot_wanted": "on_snapshot_request",
    "on_taking_office": "on_elected",
    "parts_at_hand": "received_parts",
    "parts_there": "acknowledged_parts",
    "probing": "start_probing",
    "problem_with_office": "problem_with_leadership",
    "recovered": "restore_durable_state",
    "recovered_as_stable": "mark_all_stable",
    "recovered_from_snapshot": "restore_snapshot",
    "round_to_confirm": "latest_read_round",
    "sent": "send_to_followers",
    "settle_rounds": "finish_confirmed_reads",
    "settled": "update_stable",
    "speaks_of_unsent_entries": "acknowledges_unsent_entries",
    "speaks_of_unsent_snapshot": "acknowledges_unsent_snapshot",
    "store_later": "deferred_write",
    "stored": "progress_after_storing",
    "storing_log": "replace_log",
    "take_read": "add_read",
    "tell": "finish_read",
    "wait_for_no_leader": "stop_lease_timer",
    "with_members_of": "use_snapshot_configuration",
    "with_recovered_configuration": "restore_configuration",
    "without_read": "remove_read",
}
CHANGES_OF_ROLE: Final = {
    "asking": "event_for",
    "canvass": "become_pre_candidate",
    "concede": "follow_leader",
    "lose_quorum": "step_down_without_quorum",
    "resign": "step_down_when_removed",
    "stand": "become_candidate",
    "stand_with_support": "become_candidate_after_pre_vote",
    "take_over": "become_candidate_on_timeout_now",
    "win": "become_leader",
}


@frozen
class _OldRule:
    """The definition of a rule in one class, under its old name. It is no function, so lists of rules skip it."""

    old: str
    renamed_to: str
    rule: Any  # a function or a static method

    def __get__(self, instance: object, owner: type) -> Callable[..., object]:
        @functools.wraps(self.rule.__get__(instance, owner))
        def call(*arguments: object, **keywords: object) -> object:
            warn(f"the rule {self.old}", self.renamed_to)
            keywords = {"step" if name == "turn" else name: value for name, value in keywords.items()}
            return self.rule.__get__(instance, owner)(*arguments, **keywords)

        return call


def link_all(state_map: ModuleType) -> None:
    """Give the standard classes their old names, and watch for subclasses."""
    from raftframe.states.rules.base import Rules

    standard = state_map.StandardStateMap
    for base, table in ((Rules, RULES), (standard, CHANGES_OF_ROLE)):
        base.__init_subclass__ = _linking_subclasses(base, table)  # type: ignore[method-assign]
    for kind in (
        standard.follower_state,
        standard.pre_candidate_state,
        standard.candidate_state,
        standard.leader_state,
    ):
        _link(kind, RULES)
    _link(standard, CHANGES_OF_ROLE)
    initialise = Rules.__init__

    @functools.wraps(initialise)
    def initialise_and_link(self: Rules, states: Any) -> None:
        initialise(self, states)
        _link(type(self), RULES)  # again, for a rule that was assigned to a class after its definition
        _link(type(states), CHANGES_OF_ROLE)

    Rules.__init__ = initialise_and_link  # type: ignore[method-assign]


def _linking_subclasses(base: type[Any], table: Mapping[str, str]) -> Any:
    def on_subclass(kind: type, /, **keywords: object) -> None:
        super(base, kind).__init_subclass__(**keywords)
        _link(kind, table)

    return classmethod(on_subclass)


def _link(leaf: type, table: Mapping[str, str]) -> None:
    """Give each base of *leaf* both names of each rule that it defines."""
    for kind in leaf.__mro__[:-1]:
        members = vars(kind)
        for old, new in table.items():
            if old not in members:
                if new in members:
                    setattr(kind, old, _OldRule(old, new, members[new]))
            elif isinstance(members[old], _OldRule) or not _fits(kind, old, getattr(leaf, new, None)):
                continue
            elif kind.__module__.startswith("raftframe.states."):
                _follow_patch(kind, old, new)
            elif new not in members:
                warn(f"the rule {kind.__qualname__}.{old}", new)
                setattr(kind, new, members[old])


def _fits(kind: type, name: str, rule: Callable[..., object] | None) -> bool:
    """Check whether the member *name* takes the arguments of *rule*. If not, it is a helper with a name of its own."""
    if rule is None or not callable(member := getattr(kind, name)):
        return False
    parameters = inspect.signature(rule).parameters.values()
    count = sum(one.kind is one.POSITIONAL_OR_KEYWORD for one in parameters)
    is_bound = isinstance(vars(kind)[name], staticmethod | classmethod)
    more = 2 if any(one.kind is one.VAR_POSITIONAL for one in parameters) else 0
    for given in range(count - is_bound, count - is_bound + more + 1):
        with suppress(TypeError):
            inspect.signature(member).bind(*range(given))
            return True
    return False


def _follow_patch(kind: type[Any], old: str, new: str) -> None:
    """Let the standard class *kind* call what was assigned to its *old* name, for as long as that stays there."""
    own = vars(kind).get(new)
    if getattr(own, "follows", None) == old:
        return
    warn(f"the rule {kind.__qualname__}.{old}", new)

    @functools.wraps(getattr(kind, new))
    def rule(self: object, *arguments: object, **keywords: object) -> object:
        patch = vars(kind).get(old)
        chosen = own if patch is None or isinstance(patch, _OldRule) else patch
        if chosen is None:
            return getattr(super(kind, self), new)(*arguments, **keywords)
        bound = chosen.__get__(self, kind) if hasattr(type(chosen), "__get__") else chosen
        return bound(*arguments, **keywords)

    vars(rule)["follows"] = old
    setattr(kind, new, rule)
