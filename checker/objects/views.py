"""Shows objects to properties: as copies that cannot change, or as views if they cannot be copied."""

from __future__ import annotations

import types
from collections.abc import Callable, Iterator
from typing import Any, Protocol

from checker.objects.key_parts import AttributeLayout
from checker.objects.messages import is_constant
from checker.objects.paths import is_value_class
from checker.objects.snapshots import Snapshotter
from checker.objects.values import freeze

_SNAPSHOTTER = Snapshotter()


class Read(Protocol):
    """Reads one state. Two are equal if they read the same one."""

    @property
    def makes_anew(self) -> bool:
        """Check whether all objects are made anew for each reading. Then a view finds its object by its place."""

    def __call__(self, question: Callable[[Any], Any]) -> Any:
        """Return question(object of the node), while it is in its state."""


Place = tuple[int, str]  # the number of an object, and the name of its method or ""


class NumberedObjects(Snapshotter):
    """Numbers everything that an object refers to. Equal contents have equal numbers."""

    def __init__(self, root: Any) -> None:
        super().__init__()
        self.things: dict[int, Any] = {}
        self.take(root)
        self.numbers = {id(thing): number for number, thing in self.things.items()}

    def find(self, place: Place) -> Any:
        """Return the object at *place*, or its method."""
        number, method = place
        return getattr(self.things[number], method) if method else self.things[number]

    def place_of(self, thing: Any) -> Place | None:
        """Return where `find` finds *thing*, or None if the root does not refer to it."""
        if isinstance(thing, types.MethodType) and id(thing.__self__) in self.numbers:
            return self.numbers[id(thing.__self__)], thing.__name__
        return (self.numbers[id(thing)], "") if id(thing) in self.numbers else None

    def _text_of(self, member: Any) -> str:
        things, self.things = self.things, {}  # a look at a member before its turn gives no numbers
        try:
            return super()._text_of(member)
        finally:
            self.things = things

    def _is_known(self, thing: Any) -> bool:
        if super()._is_known(thing):
            return True
        self.things[len(self.things)] = thing
        return False

    def _frozen(self, layout: AttributeLayout, thing: Any) -> None:
        self.things[len(self.things)] = thing
        super()._frozen(layout, thing)


class ObjectView:
    """An object inside a state. It can be used as the object itself, and changes nothing.

    Attributes are read once and then kept. Two views are equal if the objects are: by the `__eq__` of their class,
    which runs on the views. Every view can be hashed, so a property may use it as its `view`.
    """

    def __init__(self, read: Read, thing: Any, place: Place | None = None) -> None:
        self.__dict__.update(_ObjectView__read=read, _ObjectView__thing=thing, _ObjectView__place=place)

    @property  # type: ignore[misc]  # unittest.mock does the same
    def __class__(self) -> Any:
        return type(self.__thing)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") and name.endswith("__"):
            raise AttributeError(name)
        value = self.__dict__[name] = self.__view(lambda thing: getattr(thing, name))
        return value

    def __setattr__(self, name: str, _value: object) -> None:
        raise AttributeError(f"a property cannot change {name!r}: it reads a state")

    def __eq__(self, other: object) -> bool:
        compare: Any = type(self.__thing).__eq__
        if compare is object.__eq__:
            return type(other) is ObjectView and self.__read == other.__read and self.__identity == other.__identity
        return bool(compare(self, other) is True)

    def __hash__(self) -> int:
        compute: Any = type(self.__thing).__hash__
        if compute is object.__hash__:
            return self.__identity
        return hash(type(self.__thing)) if compute is None else int(compute(self))

    def __len__(self) -> int:
        return int(self.__view(len))

    def __bool__(self) -> bool:
        return bool(self.__view(bool))

    def __iter__(self) -> Iterator[Any]:
        return iter(self.__view(list))

    def __contains__(self, member: object) -> bool:
        return bool(self.__view(lambda thing: member in thing))

    def __getitem__(self, key: Any) -> Any:
        return self.__view(lambda thing: thing[key])

    def __call__(self, *given: Any, **named: Any) -> Any:
        return self.__view(lambda thing: thing(*given, **named))

    def __repr__(self) -> str:
        return str(self.__view(repr))

    def __reduce_ex__(self, _protocol: Any) -> tuple[Any, ...]:
        """Tell views apart by the contents of their objects, where the search compares what `==` does not."""
        return ObjectView, (self.__read(lambda root: _SNAPSHOTTER.take(self.__find(root)).key),)

    @property
    def __identity(self) -> int:
        return id(self.__thing) if self.__place is None else hash(self.__place)

    def __find(self, root: Any) -> Any:
        return self.__thing if self.__place is None else NumberedObjects(root).find(self.__place)

    def __view(self, question: Callable[[Any], Any]) -> Any:
        return self.__read(lambda root: view(self.__read, root, question(self.__find(root))))


def view(read: Read, root: Any, thing: Any) -> Any:
    """Return an immutable copy of *thing*. Parts that are neither data nor constants become views.

    *root* is the object of the node.
    """
    objects: list[NumberedObjects] = []  # made for the first view

    def other(part: Any) -> Any:
        if isinstance(part, float):
            return float(part)
        if isinstance(part, type) or is_value_class(type(part)) or is_constant(part):
            return part
        if not read.makes_anew:
            return ObjectView(read, part)
        if not objects:
            objects.append(NumberedObjects(root))
        return ObjectView(read, part, objects[0].place_of(part))

    return freeze(thing, other)
