"""A system has an optional ability also if `__getattr__` provides it, on every version of Python."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import get_args, get_origin, get_type_hints

import pytest

from checker import RaftAdapter
from checker.model.abilities import PUBLIC_METHODS, PUBLIC_VALUES, Abilities, abilities_of, delegate_to, offers
from checker.model.system import OptionalMembers
from checker.model.system_info import system_name
from examples.small_raft import cluster, server


def test_a_wrapper_has_the_abilities_of_what_it_wraps():
    class Inner:
        def not_explored(self):
            return "threads"

    class Wrapper:
        def __getattr__(self, name):
            return getattr(Inner(), name)

    assert abilities_of(Wrapper()).not_explored() == "threads"
    assert not offers(Wrapper(), ["advice"])


def test_an_adapter_has_the_abilities_of_its_system_before_its_first_step():
    adapter = RaftAdapter(cluster, server=server)

    assert offers(adapter, ["states_per_step"])
    assert adapter.states_per_step == adapter.system.states_per_step
    assert offers(adapter.with_servers(2), ["read"])


def test_a_misspelt_ability_is_an_error():
    with pytest.raises(AttributeError, match="has_thread"):
        _ = abilities_of(object()).has_thread
    with pytest.raises(TypeError, match="no member 'has_thread'"):
        delegate_to("system", "has_thread")


def test_settings_count_only_beside_with_settings():
    system = SimpleNamespace(settings={"batch": (1, 2)})
    abilities = abilities_of(system)
    assert abilities.settings == {}

    system.with_settings = lambda values: system

    assert abilities.settings == {"batch": (1, 2)}


def test_a_member_that_is_not_public_does_not_count_on_a_users_system():
    class Plain:
        def name_in_reports(self):
            return "mine"

    assert system_name(Plain()).endswith("Plain")


def test_the_page_for_users_declares_exactly_the_members_that_count_on_their_systems():
    counts = {
        name: len(get_args(option)[0])
        for name, declared in get_type_hints(OptionalMembers).items()
        for option in (declared, *get_args(declared))
        if get_origin(option) is Callable
    }

    assert counts == PUBLIC_METHODS
    assert len(PUBLIC_METHODS) + len(PUBLIC_VALUES) == 26  # Another name could be in use in a user's system.
    assert Abilities.__annotations__.keys().isdisjoint(OptionalMembers.__annotations__)
