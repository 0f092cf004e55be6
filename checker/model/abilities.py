"""Makes `isinstance` with an optional protocol of a system give the same answer on every version of Python."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from abc import ABCMeta as _ProtocolType
else:
    _ProtocolType = type(Protocol)


class Ability(_ProtocolType):
    """The metaclass of a protocol that an object may also fulfil through `__getattr__`, as a wrapper does.

    From Python 3.12 on, a plain protocol overlooks such attributes. The ability would be silently off.
    """

    def __instancecheck__(cls, instance: object) -> bool:
        if not all(hasattr(instance, name) for name in _methods_of(cls)):  # much faster than the test of `typing`
            return False
        if super().__instancecheck__(instance):
            return True
        names = vars(cls).get("__protocol_attrs__")  # before Python 3.12, the answer above is final
        if not names or not hasattr(type(instance), "__getattr__"):
            return False
        return all(getattr(instance, name, None) is not None for name in names)


@cache
def _methods_of(ability: type) -> list[str]:
    return [name for name, value in vars(ability).items() if callable(value) and not name.startswith("_")]
