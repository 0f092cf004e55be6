"""The fields of a message of gRPC, as traces, scenarios and adapters read them. Nothing here imports protobuf."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final

from attrs import frozen

from checker.model.describing.description import describe
from checker.objects.ground.values import FrozenDict

_PLAIN: Final = frozenset({int, str, bytes, bool})


@frozen(repr=False, init=False)
class Fields:
    """Has the fields of a message as attributes, and cannot be changed.

    A repeated field is a tuple, a map is a dict, and a member of an enumeration is its name. A field that can be unset
    is None then. This is no mapping, since `items` and `keys` are common names of fields.
    """

    rpc_items: tuple[tuple[str, Any], ...]

    def __init__(self, values: Mapping[str, Any]) -> None:
        object.__setattr__(self, "rpc_items", tuple(values.items()))

    def __getattr__(self, name: str) -> Any:
        for own, value in () if name.startswith(("__", "rpc_")) else self.rpc_items:
            if own == name:
                return value
        raise AttributeError(f"this message has no field {name!r}")

    def __repr__(self) -> str:
        return f"({', '.join(words_of(self))})"


NO_FIELDS: Final = Fields({})


def words_of(fields: Fields) -> list[str]:
    """Return `name=value` for each field that is set."""
    return [f"{name}={_text_of(value)}" for name, value in fields.rpc_items if value is not None]


def _text_of(value: Any) -> str:
    return f"[{', '.join(map(_text_of, value))}]" if type(value) is tuple else describe(value).text


def is_protobuf(thing: object) -> bool:
    """Check whether *thing* is a message of Protocol Buffers."""
    return hasattr(type(thing), "DESCRIPTOR") and hasattr(type(thing), "SerializeToString")


def fields_of(message: Any, data: bytes) -> Fields:
    """Return the fields of *message*, which was serialized as *data*. A dict has its keys, anything else `data`."""
    if is_protobuf(message):
        return _of_protobuf(message)
    if isinstance(message, Mapping):
        with suppress(TypeError):
            return Fields({str(name): _frozen(value) for name, value in message.items()})
    return Fields({"data": data})


def _of_protobuf(message: Any) -> Fields:
    values = {}
    for name, has_presence, names in _layout_of(message.DESCRIPTOR):
        value = None if has_presence and not message.HasField(name) else getattr(message, name)
        values[name] = value if names is None and type(value) in _PLAIN else _frozen(value, names)
    return Fields(values)


@lru_cache(maxsize=1024)
def _layout_of(descriptor: Any) -> tuple[tuple[str, bool, dict[int, str] | None], ...]:
    """Return for each field its name, whether it can be unset, and the names of its values if it is an enumeration."""
    return tuple((field.name, field.has_presence, _names_in(field)) for field in descriptor.fields)


def _names_in(field: Any) -> dict[int, str] | None:
    if field.message_type is not None and field.message_type.GetOptions().map_entry:
        field = field.message_type.fields_by_name["value"]
    return None if field.enum_type is None else {value.number: value.name for value in field.enum_type.values}


def _frozen(value: Any, names: Mapping[int, str] | None = None) -> Any:
    """Return a value that cannot be changed, and that equals itself. Raise TypeError if it is no data."""
    if value is None or type(value) in _PLAIN:
        return value if names is None else names.get(value, value)
    if isinstance(value, float):
        return float(value) if value == value else "nan"
    if is_protobuf(value):
        return _of_protobuf(value)
    if isinstance(value, Mapping):  # the order of a map differs from process to process
        return FrozenDict({key: _frozen(value[key], names) for key in sorted(value)})
    if isinstance(value, str):
        return str(value)
    return tuple([_frozen(one, names) for one in value])
