"""Takes snapshots of everything that an object refers to, and puts it back in place.

An `ObjectSnapshot` has two parts:

* the *key*, a flat tuple that is equal for equal contents only. It tells states apart.
* the *memento*: for each mutable object, a shallow copy of its contents. To put a state back, these contents are
  written into the same objects. So a lock, a callback, or a closure that holds `self` stays the object that it is.

One walk makes both. It visits everything, although a step changes little. So `Snapshotter.take` first compares the
contents with those of the snapshot before the step. If all objects still refer to the same others, it only replaces the
words of the key that belong to changed contents.

Immutable leaves appear in the key only. The key also records where two ways lead to the same
mutable object, because changing it on one way changes it on the other.

The key is a sequence in which every value takes a known number of places, so no two contents have the same one. Since
`1 == True == 1.0`, only int, str, bytes and None stand for themselves, and everything else follows a marker.

The contents of some objects can be read but not written, such as the position of a generator. Then the snapshot has no
memento, and `can_put_back` is False: the node must take its events again to come back to this state. If contents cannot
even be read, the snapshot `is_opaque`: its key is incomplete, and only the node's events tell the state apart.

`statics` are the objects that exist before any step. The key names them, and `variables.py` saves their contents.
"""

from __future__ import annotations

import collections
import enum
import functools
import math
import random
import types
import weakref
from collections.abc import Callable, Iterable
from typing import Any, Final, TypeAlias

from checker.objects.ground.clock import INSTANTS, Instant
from checker.objects.ground.redirects import Running
from checker.objects.ground.sources import first_copy, is_copy, source_named
from checker.objects.memory.awaitables import Contents, reader_of
from checker.objects.memory.foreign import CannotSnapshot, ForeignObjects, is_tool
from checker.objects.memory.holders import holder_of
from checker.objects.memory.key_parts import AttributeLayout, KeyPart, KeyPartMaker, Marker
from checker.objects.memory.namespaces import Namespace, class_named, parts_of_namespace, source_of, variables_of
from checker.objects.memory.paths import (
    frozen_fields,
    has_dict,
    identity,
    ignored_names,
    is_environment_class,
    is_python_class,
    is_value_class,
    slot_values,
    slots_of,
)
from checker.objects.memory.restoring import (
    put_bytes,
    put_cell,
    put_deque,
    put_factory,
    put_set,
    put_slots,
    put_variables,
)
from checker.objects.memory.saved_contents import ObjectSnapshot, SavedContents, Walk

Handler: TypeAlias = Callable[[Any], object]


TRUE, FALSE, FLOAT, NAN, INSTANT, VALUE = map(Marker, ["true", "false", "float", "nan", "instant", "value"])
SEEN, CLASS, SET, TUPLE, EMPTY = map(Marker, ["seen", "class", "set", "tuple", "empty"])
METHOD = Marker("method")
_PLAIN: Final = frozenset({int, str, bytes, type(None)})
_CONTAINERS: Final = (dict, list, set, collections.deque, bytearray)
_CONTEXTUAL: Final = frozenset({SEEN, INSTANT})  # what follows these depends on the rest of the walk
MAX_CONSTANTS: Final = 20_000
MAX_KNOWN: Final = 20_000


class Snapshotter(ForeignObjects):
    """Takes snapshots.

    Attributes named in *ignore* (`attribute`, or `Class.attribute`) are put back, but are not part of the key: they
    have a key of their own, `hidden`. Objects of a class with IS_ENVIRONMENT, such as `Node`, are left as they are.
    Without *orders_dicts*, the order of a dict is no part of the key either, and functions that were compiled from the
    same text are equal. If a snapshot *is_partial*, it puts back whatever can be written, and leaves the rest as it is.
    """

    def __init__(self, ignore: Iterable[str] = (), *, orders_dicts: bool = True, is_partial: bool = False) -> None:
        super().__init__()
        self.ignore = frozenset(ignore)
        self._orders_dicts, self._is_partial = orders_dicts, is_partial
        self._layouts: dict[tuple[Any, ...], tuple[AttributeLayout, AttributeLayout]] = {}
        self._known_layouts: dict[tuple[type, tuple[str, ...]], AttributeLayout] = {}
        self._key_parts = KeyPartMaker()
        self.changed: list[SavedContents] | None = None  # since the snapshot before the last one, if it was of use
        self._known: dict[int, SavedContents] = {}  # present contents, by the identity of their list, dict or set
        self._constants: dict[int, tuple[Any, tuple[Any, ...]]] = {}  # object, its part of the key
        self._functions: dict[int, tuple[Any, Marker | types.CodeType, tuple[Any, ...]]] = {}
        self._has_met_program = False
        self._handlers: dict[type, Handler] = {
            bool: self._bool,
            float: self._float,
            **dict.fromkeys(INSTANTS, self._instant),
            tuple: self._tuple,
            list: self._list,
            dict: self._dict,
            set: self._set,
            frozenset: self._sorted,
            collections.deque: self._deque,
            bytearray: self._bytearray,
            types.MethodType: self._method,
            types.FunctionType: self._function,
            types.BuiltinFunctionType: self._builtin,
            types.ModuleType: self._module,
            Namespace: lambda thing: self._each((Namespace, *parts_of_namespace(thing))),
            property: lambda thing: self._each((property, thing.fget, thing.fset, thing.fdel)),
            **dict.fromkeys((classmethod, staticmethod), lambda thing: self._each((type(thing), thing.__func__))),
            **dict.fromkeys((types.CodeType, types.ClassMethodDescriptorType), self._identity),
            Running: self._identity,  # a redirected method refers to it; what it holds is the checker's
            types.CellType: self._cell,
            types.MappingProxyType: self._mapping_proxy,
            functools.partial: self._partial,
            **self._foreign_handlers(),
        }
        self._begin(0.0)

    def _begin(self, now: float) -> None:
        self._now = now
        self._out = []
        self._numbers: dict[int, int] = {}  # by id, for the mutable objects of this walk
        self._walk = Walk()
        self._contents: list[SavedContents] = []
        self._others = []
        self._sets: list[set[Any]] = []  # to visit later
        self._ignored: list[tuple[int, KeyPart]] = []  # behind the number of the contents
        self._can_put_back = True

    def read_by(self, kind: type, read: Callable[[Any], Contents]) -> None:
        """Let *read* give the contents of the objects whose class is exactly *kind*."""
        self._handlers[kind] = functools.partial(self._read_only, read)

    def release(self, *, forgets_constants: bool = False) -> None:
        """Forget the objects of the last walk, so that they can die. A function may refer to them."""
        if forgets_constants:
            self._constants.clear()
        self._begin(0.0)
        self._known, self.changed, self.weak_targets = {}, None, []
        self._functions.clear()

    def has_visited(self, thing: object) -> bool:
        """Check whether the last walk has come to the mutable *thing*."""
        return identity(thing) in self._numbers

    def take(self, root: Any, now: float = 0.0, before: ObjectSnapshot | None = None) -> ObjectSnapshot:
        """Return the snapshot of *root*. Instants are told by their distance from *now*.

        Raise CannotSnapshot if *root* refers to something that can neither be told apart nor put back. The result does
        not depend on *before*, an earlier snapshot of the same objects by this object. It saves time: most contents
        have not changed since.
        """
        self._known, self.changed, self.weak_targets = {}, None, []
        if before is not None and before.root is root:
            repeated = self._repeat(before, now)
            if repeated is not None:
                return repeated
        self._begin(now)
        self._is_hidden = self.is_opaque = False
        self._each((root,))
        self._visit_sets()
        size, self._is_hidden = len(self._out), True
        while self._ignored:  # last, so that no visible part refers to one that was met here
            number, part = self._ignored.pop()
            self._walk.hidden_places[number] = len(self._out)
            self._out.append(part.word)
            if part.moments:
                self._add_moments(number, part, is_ignored=True)
            self._each(part.parts)
            self._visit_sets()
        self._walk.addresses = [saved.address for saved in self._contents]
        if self._has_met_program:
            self._forget_copies()
        key, hidden = tuple(self._out[:size]), tuple(self._out[size:])
        if self._can_put_back or self._is_partial:
            return ObjectSnapshot(root, now, key, hidden, self._contents, self._others, self._walk)
        # The contents would only keep every object of the step alive.
        return ObjectSnapshot(None, now, key, hidden, [], [], Walk(), can_put_back=False)

    def _forget_copies(self) -> None:
        """Put one class for all of its copies into the key, and let go of the process that has them."""
        self._out = [first_copy(word) if isinstance(word, type) else word for word in self._out]
        self._handlers = {kind: handler for kind, handler in self._handlers.items() if not is_copy(kind)}
        self._constants, self._functions, self._has_met_program = {}, {}, False

    def _repeat(self, before: ObjectSnapshot, now: float) -> ObjectSnapshot | None:
        """Return the present snapshot if all objects refer to the same others as in *before*, apart from leaves. Return
        None if they do not.

        Then a walk would take the same way, so the key has other words only for changed contents and for moments.
        """
        walk, numbers, contents = before.walk, before.changed(), before.contents.copy()
        can_repeat, self.changed = walk.can_repeat, []
        replaced: list[tuple[Any, Any]] = []
        for number, edited in numbers.items():
            old = contents[number]
            saved = self._look_at_edits(old, edited) if edited else self._look_again(old.kind, old.thing)
            contents[number] = saved
            self.changed.append(saved)
            if can_repeat and not saved.is_like(old):
                pairs = saved.replaced_parts(old)
                replaced += pairs
                can_repeat = bool(pairs)
            if can_repeat and saved.address in walk.sorted_by:
                can_repeat = False
        found: dict[int, SavedContents] | None = None
        if can_repeat and walk.has_same_owners() and before.has_same_others():
            walk, found = self._replace_leaves(before, replaced) if replaced else (walk, {})
        if found is None:
            self._known = dict(zip(walk.addresses, contents, strict=True))
            return None
        for number, saved in found.items():
            contents[number] = saved
            self.changed.append(saved)
            numbers[number] = None
        return before.with_contents(contents, numbers, walk, now)

    def _replace_leaves(
        self, before: ObjectSnapshot, pairs: Iterable[tuple[Any, Any]]
    ) -> tuple[Walk, dict[int, SavedContents] | None]:
        """Return the walk with a new object in the place of an old one for each of *pairs*, and the new contents.

        That is possible if neither refers to other objects, and if nothing else refers to them. Then all objects keep
        their numbers. Otherwise, return the walk before, and None.
        """
        walk, found, impossible = before.walk.copy(), dict[int, SavedContents](), (before.walk, None)
        for old, new in pairs:
            kind = type(new)
            if type(old) is not kind or identity(old) in walk.shared or identity(new) in self.statics:
                return impossible
            if kind is list or kind is dict:
                old_space, space = old, new
            elif self._handlers.get(kind) == self._object:
                old_space, space = walk.replace_owner(old, new)
            else:
                return impossible
            address = identity(old_space)
            if walk.addresses.count(address) != 1 or identity(space) in walk.addresses or address in walk.sorted_by:
                return impossible
            number = walk.addresses.index(address)
            saved = found[number] = self._look_again(kind, space)
            if not saved.is_leaf or not saved.is_like(before.contents[number]):
                return impossible
            walk.addresses[number] = saved.address
        return walk, found

    def _look_at_edits(self, old: SavedContents, edited: list[str]) -> SavedContents:
        """Return the present contents of an object, which differ from the *old* ones in the *edited* attributes."""
        copied = old.thing.copy()
        visible = self._key_parts.edit(old.visible, copied, edited)
        ignored = old.ignored and self._key_parts.edit(old.ignored, copied, edited)
        return SavedContents(old.thing, copied, old.kind, visible, ignored, old.names)

    def _look_again(self, kind: type, thing: Any) -> SavedContents:
        """Return the present contents of a collection, or of the attributes of an object of the class *kind*."""
        if kind is list:
            return self._look_at_list(thing)
        if kind is dict:
            return self._look_at_dict(thing)
        return self._look_at_texts(thing) if kind is set else self._look_at(kind, thing)

    # --- the walk -----------------------------------------------------------------------------------------------------

    def _each(self, things: Iterable[Any]) -> None:
        """Visit *things* in order. This is the hot loop of a walk."""
        out, handlers, plain = self._out, self._handlers, _PLAIN
        for thing in things:
            kind = type(thing)
            if kind in plain:
                out.append(thing)
            elif kind in handlers:
                handlers[kind](thing)
            else:
                handler = handlers[kind] = self._handler_for(thing, kind)
                handler(thing)

    def _is_known(self, thing: Any) -> bool:
        """Check whether *thing* was visited in this walk, and then refer to it."""
        numbers, key = self._numbers, identity(thing)
        if key in numbers:
            self._walk.shared.append(key)
            self._out += (SEEN, numbers[key])
            return True
        if key in self.statics:
            self._out.append(self.statics[key])
            self.met_statics.add(key)
            self._walk.shared.append(key)
            return True
        numbers[key] = len(numbers)
        return False

    def _handler_for(self, thing: Any, kind: type) -> Handler:
        """Choose the method that visits objects of the class *kind*."""
        self.kinds.add(first_copy(kind))
        handler = self._handler_by_class(thing, kind)
        return functools.partial(self._of_program, handler) if is_copy(kind) else handler

    def _handler_by_class(self, thing: Any, kind: type) -> Handler:
        if issubclass(kind, type):
            return self._class
        if hasattr(kind, "_mock_set_magics"):  # Each look at a MagicMock creates another one.
            return self._opaque
        if issubclass(kind, enum.Enum):  # a combination of flags has no name
            return lambda member: self._out.extend((kind, member._name_ or member._value_))
        if is_value_class(kind):  # equal values can behave differently, as Decimal("1") and Decimal("1.0") do
            return self._value
        # The schema of a route of FastAPI never changes, but names its model by an address, which a replay changes.
        if is_environment_class(kind) or str(kind.__module__).startswith("fastapi._compat"):
            return lambda _thing: self._out.append(kind)
        if issubclass(kind, weakref.ref) or kind in weakref.ProxyTypes:
            return self._weak
        read = reader_of(kind)
        if read is not None:
            return functools.partial(self._read_only, read)
        if is_tool(kind):
            return self._tool
        holder = holder_of(kind)
        if holder is not None:
            return functools.partial(self._held, holder)
        return self._handler_for_object(thing, kind)

    def _handler_for_object(self, thing: Any, kind: type) -> Handler:
        """Choose the method for a class that may be the user's own."""
        if issubclass(kind, random.Random):
            return self._random
        for value in (int, str, bytes, float, tuple, frozenset):
            if issubclass(kind, value):
                return functools.partial(self._subclass_of_value, value)
        slots = slots_of(kind)
        for container in _CONTAINERS:
            if issubclass(kind, container):
                return functools.partial(self._subclass_of_container, self._handlers[container], slots)
        fields = frozen_fields(kind)
        if fields is not None:
            layout = self._known_layouts.setdefault((first_copy(kind), fields), AttributeLayout(kind, fields))
            return functools.partial(self._frozen, layout)
        if issubclass(kind, BaseException):
            return self._exception
        if getattr(kind, "CANNOT_PUT_BACK", False):
            return self._unrestorable
        if not is_python_class(kind, slots):
            return self._reduced
        return self._object if has_dict(thing) and not slots else functools.partial(self._slotted, slots)

    # --- objects ------------------------------------------------------------------------------------------------------

    def _object(self, thing: Any) -> None:
        if not self._is_known(thing):
            self._attributes(thing)

    def _attributes(self, thing: Any) -> None:
        """Visit the attributes of an object in an order that does not depend on when they were set first."""
        kind, attributes = type(thing), thing.__dict__
        self._walk.owners.append((thing, kind, attributes))
        saved = self._known.get(identity(attributes))
        self._add(self._look_at(kind, attributes) if saved is None or saved.kind is not kind else saved)

    def _add(self, saved: SavedContents) -> None:
        """Visit contents that were copied."""
        out, part, number = self._out, saved.visible, len(self._contents)
        self._contents.append(saved)
        self._walk.places.append(len(out))
        if saved.ignored is not None:
            self._ignored.append((number, saved.ignored))
        out.append(part.word)
        if part.moments:
            self._add_moments(number, part)
        if not part.parts:
            return
        numbers, known, handlers, shared = self._numbers, self._known, self._handlers, self._walk.shared
        if part.addressed is None:
            part.addressed = [(identity(thing), thing) for thing in part.parts]
        for address, thing in part.addressed:
            if address in numbers:
                shared.append(address)
                out += (SEEN, numbers[address])
                continue
            present, kind = known.get(address), type(thing)
            if present is not None and present.kind is kind:  # a list, a dict, or a set of texts
                numbers[address] = len(numbers)
                if present.size == 0:  # many are empty, so this saves many calls
                    self._contents.append(present)
                    self._walk.places.append(len(out))
                    out.append(present.visible.word)
                else:
                    self._add(present)
            elif kind in handlers:
                handlers[kind](thing)
            else:
                self._each((thing,))

    def _add_moments(self, number: int, part: KeyPart, *, is_ignored: bool = False) -> None:
        """Add the moments of the contents with a number to the key."""
        self._walk.timed.append((number, len(self._out), is_ignored))
        self._out.append(part.distances(self._now))

    def _look_at(self, kind: type, attributes: dict[str, Any]) -> SavedContents:
        """Copy the attributes of an object."""
        copied = attributes.copy()
        names = (kind, *copied)
        visible, ignored = self._layouts.get(names) or self._learn_layouts(names)
        make = self._key_parts.make
        hidden = make(ignored, ignored.pick(copied)) if ignored.order else None
        return SavedContents(attributes, copied, kind, make(visible, visible.pick(copied)), hidden)

    def _learn_layouts(self, names: tuple[Any, ...]) -> tuple[AttributeLayout, AttributeLayout]:
        """Return the layouts of the visible and the ignored attributes. *names* has a class and all its attributes."""
        names = first_copy(names[0]), *names[1:]
        if names in self._layouts:
            return self._layouts[names]
        kind, attributes = names[0], set(names[1:])
        left_out = ignored_names(kind, self.ignore)
        orders = tuple(sorted(attributes - left_out)), tuple(sorted(attributes & left_out))
        visible, ignored = (self._known_layouts.setdefault((kind, one), AttributeLayout(kind, one)) for one in orders)
        self._layouts[names] = visible, ignored
        return visible, ignored

    def _slotted(self, slots: tuple[str, ...], thing: Any) -> None:
        if not self._is_known(thing):
            self._slots(slots, thing)

    def _slots(self, slots: tuple[str, ...], thing: Any) -> None:
        """Visit the slots of an object, and its other attributes."""
        held = slot_values(thing, slots)
        names = (type(thing), *held)
        layout, ignored = self._layouts.get(names) or self._learn_layouts(names)
        has_attributes = has_dict(thing)
        if slots or not has_attributes:
            self._others.append((put_slots, thing, (slots, held, type(thing))))
        self._out.append(layout)
        self._each(layout.pick(held))
        if ignored.order:
            part = self._key_parts.make(ignored, ignored.pick(held))
            self._walk.can_repeat &= not part.moments
            self._ignored.append((-1, part))
        if has_attributes:
            self._attributes(thing)

    def _frozen(self, layout: AttributeLayout, thing: Any) -> None:
        """Visit an object whose fields cannot be assigned. If it is a constant, remember its part of the key."""
        known = self._constants.get(identity(thing))
        if known is not None and known[0] is thing:
            self._out += known[1]
            return
        if len(getattr(thing, "__dict__", ())) > len(layout.order):  # `__post_init__` has added attributes
            self._slotted(slots_of(type(thing)), thing)
            return
        try:
            fields = [getattr(thing, name) for name in layout.order]
        except AttributeError:  # a field may be set later, so no object of this class is a constant
            handler = self._handlers[type(thing)] = functools.partial(self._slotted, slots_of(type(thing)))
            handler(thing)
            return
        can_repeat, self._walk.can_repeat = self._walk.can_repeat, False  # unless it is a constant
        start, before = len(self._out), len(self._numbers)
        self._out.append(layout)
        self._each(fields)
        if len(self._numbers) == before and not _CONTEXTUAL.intersection(
            one for one in self._out[start:] if type(one) is Marker
        ):
            if len(self._constants) >= MAX_CONSTANTS:
                self._constants.clear()
            self._constants[identity(thing)] = thing, tuple(self._out[start:])
            self._walk.can_repeat = can_repeat

    def _class(self, thing: type) -> None:
        self._out += (CLASS, thing)
        self._has_met_program |= is_copy(thing)
        if self.reads_classes and is_copy(thing) and not issubclass(thing, enum.Enum) and not self._is_known(thing):
            self._variables(thing, thing)
            self._each((thing.__bases__,))

    def _of_program(self, visit: Handler, thing: Any) -> None:
        self._class(type(thing))
        visit(thing)

    def _module(self, thing: types.ModuleType) -> None:
        if source_of(thing) is None:
            self._identity(thing)
        elif not self._is_known(thing):
            self._variables(thing, class_named(thing.__name__))

    def _variables(self, owner: Any, kind: type) -> None:
        """Visit a module or class of a program as if it were an object of the class *kind*."""
        self._has_met_program, self._can_put_back, self._walk.can_repeat = True, False, False
        variables = variables_of(owner)
        self._others.append((put_variables, owner, variables))
        self._add(self._look_at(kind, variables))

    # --- values -------------------------------------------------------------------------------------------------------

    def _bool(self, thing: bool) -> None:
        self._out.append(TRUE if thing else FALSE)

    def _float(self, thing: float) -> None:
        if thing != thing:
            self._out.append(NAN)
        else:
            self._out += (FLOAT, thing, math.copysign(1, thing) < 0)

    def _value(self, thing: Any) -> None:
        self._out += (VALUE, type(thing), str(thing), thing if thing == thing else None)

    def _instant(self, thing: Instant) -> None:
        self._walk.can_repeat = False
        self._out += (INSTANT, round(float(thing) - self._now, 6))

    def _subclass_of_value(self, base: Any, thing: Any) -> None:
        self._out.append(type(thing))
        self._each((tuple(thing) if base is tuple else base.__new__(base, thing),))
        if has_dict(thing):
            self._attributes(thing)
        else:
            self._out.append(EMPTY)

    # --- collections --------------------------------------------------------------------------------------------------

    def _tuple(self, thing: tuple[Any, ...]) -> None:
        self._out += (TUPLE, len(thing))
        self._each(thing)

    def _list(self, thing: list[Any]) -> None:
        if not self._is_known(thing):
            saved = self._known.get(identity(thing))
            self._add(self._look_at_list(thing) if saved is None or saved.kind is not list else saved)

    def _look_at_list(self, thing: list[Any]) -> SavedContents:
        copied = thing[:]
        return SavedContents(thing, copied, list, self._key_parts.make(list, copied))

    def _dict(self, thing: dict[Any, Any]) -> None:
        if not self._is_known(thing):
            saved = self._known.get(identity(thing))
            self._add(self._look_at_dict(thing) if saved is None or saved.kind is not dict else saved)

    def _look_at_dict(self, thing: dict[Any, Any]) -> SavedContents:
        copied = ordered = dict(thing)
        if not self._orders_dicts:
            ordered = dict(sorted(copied.items(), key=lambda item: self._text_of(item[0])))
        return SavedContents(thing, copied, dict, self._key_parts.make(dict, (*ordered, *ordered.values())))

    def _mapping_proxy(self, thing: types.MappingProxyType[Any, Any]) -> None:
        self._walk.can_repeat = False  # the dict behind it cannot be watched
        self._dict(dict(thing))

    def _deque(self, thing: collections.deque[Any]) -> None:
        if not self._is_known(thing):
            copied = list(thing)
            self._others.append((put_deque, thing, copied))
            self._out += (collections.deque, thing.maxlen, len(copied))
            self._each(copied)

    def _bytearray(self, thing: bytearray) -> None:
        if not self._is_known(thing):
            self._others.append((put_bytes, thing, bytes(thing)))
            self._out += (bytearray, bytes(thing))

    def _set(self, thing: set[Any]) -> None:
        if self._is_known(thing):
            return
        if {str}.issuperset(map(type, thing)):
            saved = self._known.get(identity(thing))
            self._add(self._look_at_texts(thing) if saved is None or saved.kind is not set else saved)
        elif _PLAIN.issuperset(map(type, thing)):
            self._others.append((put_set, thing, self._sorted(thing)))
        else:
            self._out += (SET, len(thing))
            self._sets.append(thing)

    def _look_at_texts(self, thing: set[Any]) -> SavedContents:
        if not {str}.issuperset(map(type, thing)):  # no longer: a walk has to visit the members
            return SavedContents(thing, {}, object, KeyPart(SET, (), (thing,)))
        ordered = sorted(thing)
        return SavedContents(thing, frozenset(ordered), set, self._key_parts.make(SET, ordered))

    def _visit_sets(self) -> None:
        """Visit the sets of objects. Members that are alike are told apart by what else refers to them."""
        while self._sets:
            sets, self._sets = self._sets, []
            places: dict[int, list[int]] = {}  # the sets that each member is in
            for place, thing in enumerate(sets):
                for member in thing:
                    places.setdefault(identity(member), []).append(place)
            for thing in sets:
                ordered = list(thing)
                if len(ordered) > 1:
                    ordered.sort(key=lambda member: (places[identity(member)], self._text_of(member)))
                self._others.append((put_set, thing, ordered))
                self._each(ordered)

    def _sorted(self, members: Any) -> list[Any]:
        """Visit the members of a set in an order that depends on them only, and return them in it."""
        ordered = list(members)
        if len(ordered) > 1:
            kinds = set(map(type, ordered))
            ordered.sort(key=None if len(kinds) == 1 and kinds <= {int, str, bytes} else self._text_of)
        self._out += (SET, len(ordered))
        self._each(ordered)
        return ordered

    def _text_of(self, member: Any) -> str:
        """Return the key of one member by itself as text, to sort by. What was visited before counts as known."""
        number = self._numbers.get(identity(member))
        if number is not None:
            self._walk.shared.append(identity(member))
            return repr([SEEN, number])
        saved = self._known.get(identity(member.__dict__)) if self._handlers.get(type(member)) == self._object else None
        if saved is not None and saved.kind is type(member) and not saved.visible.parts and not saved.visible.moments:
            self._walk.sorted_by.add(saved.address)
            return repr([saved.visible.word])  # as the walk below would find
        whole = self._out, self._numbers, self._walk, self._contents, self._others, self._sets, self._ignored
        can_put_back = self._can_put_back  # not by `vars(self)`: Python reads all attributes more slowly after that
        self._begin(self._now)
        self._numbers = dict(whole[1])
        try:
            self._each((member,))
            self._visit_sets()
            return repr(self._out)
        finally:
            walk, contents = self._walk, self._contents
            self._out, self._numbers, self._walk, self._contents, self._others, self._sets, self._ignored = whole
            self._can_put_back = can_put_back
            self._walk.sorted_by |= {identity(saved.thing) for saved in contents} | walk.sorted_by
            self._walk.shared += walk.shared
            self._walk.can_repeat &= walk.can_repeat and not walk.timed

    def _subclass_of_container(self, visit: Handler, slots: tuple[str, ...], thing: Any) -> None:
        if identity(thing) in self._numbers or identity(thing) in self.statics:
            self._is_known(thing)
            return
        self._out.append(type(thing))
        visit(thing)
        if isinstance(thing, collections.defaultdict):
            self._others.append((put_factory, thing, thing.default_factory))
            self._each((thing.default_factory,))
        self._slots(slots, thing)

    # --- functions ----------------------------------------------------------------------------------------------------

    def _method(self, thing: types.MethodType) -> None:
        function, owner = thing.__func__, thing.__self__
        self._out.append(METHOD)
        if type(function) is types.FunctionType:
            self._function(function)
        else:
            self._each((function,))
        address = identity(owner)
        number = self._numbers.get(address)
        if number is None:
            self._each((owner,))
        else:
            self._walk.shared.append(address)
            self._out += (SEEN, number)

    def _function(self, thing: types.FunctionType) -> None:
        """Tell a function apart by its code, its defaults, and the variables that it took from around it.

        Python announces each look at these attributes to audit hooks, so one look has to do.
        """
        known = self._functions.get(identity(thing))
        if known is None:
            parts: tuple[Any, ...] = (
                () if hasattr(thing, "IS_TOOL") else (thing.__defaults__, thing.__kwdefaults__, thing.__closure__)
            )
            if source_named(thing.__module__) is not None and vars(thing):
                parts += (vars(thing),)
            if len(self._functions) >= MAX_KNOWN:
                self._functions.clear()
            code = self._mark(thing.__code__) if self._orders_dicts else thing.__code__
            known = self._functions[identity(thing)] = thing, code, parts if any(parts) else ()
        self._out.append(known[1])
        if known[2]:
            self._each(known[2])

    def _cell(self, thing: types.CellType) -> None:
        if self._is_known(thing):
            return
        if thing == types.CellType():
            self._walk.can_repeat = False
            self._out.append(EMPTY)
            return
        self._others.append((put_cell, thing, thing.cell_contents))
        self._each((thing.cell_contents,))

    def _builtin(self, thing: types.BuiltinFunctionType) -> None:
        owner = thing.__self__
        if owner is None or isinstance(owner, types.ModuleType):
            self._identity(thing)
            return
        self._out += (METHOD, thing.__name__)
        self._each((owner,))


__all__ = ["CannotSnapshot", "ObjectSnapshot", "Snapshotter"]
