"""Opens pickles that lack fields of a class, such as the checkpoint of a search that an earlier release has written."""

from __future__ import annotations

from typing import Any, TypeVar

from attrs import NOTHING, Factory, fields

_Class = TypeVar("_Class", bound=type)


def fills_missing_fields(kind: _Class) -> _Class:
    """Give each field that a pickle of the attrs class *kind* lacks its default, which must be a constant."""
    patched: Any = kind  # attrs has written its `__setstate__`, which takes the fields by name
    restore = patched.__setstate__
    defaults = {
        one.name: one.default
        for one in fields(patched)
        if one.default is not NOTHING and not isinstance(one.default, Factory)  # type: ignore[arg-type]  # a class
    }

    def restore_with_defaults(self: object, state: object) -> None:
        restore(self, {**defaults, **state} if isinstance(state, dict) else state)

    patched.__setstate__ = restore_with_defaults
    return kind
