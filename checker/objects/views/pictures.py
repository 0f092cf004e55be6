"""Makes the views of one state, and finds the real object of each.

If the state can be put back, a view keeps its object. Otherwise the node is replayed for each reading, which makes new
objects. Then the objects are numbered in the order of a walk, and this walk also copies all their attributes into their
views: the *picture* of the state. It is taken right after the step, so most properties need no replay at all.
"""

from __future__ import annotations

import types
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Any

from checker.objects.ground.libraries import is_service_module
from checker.objects.ground.sources import first_copy
from checker.objects.ground.values import ATOMS
from checker.objects.memory.namespaces import Namespace
from checker.objects.memory.paths import attributes, identity
from checker.objects.memory.saved_contents import ObjectSnapshot
from checker.objects.views.frozen_copies import copy_data
from checker.objects.views.object_view import Items, ObjectView, Question, base_of, member_of, parts_of, remember

Read = Callable[[Question], Any]  # returns question(object of the node), while the node is in the state


class Viewer:
    """The views of one state. `root` is that of the node's object."""

    read: Read
    root: ObjectView
    is_slow: bool
    copying: dict[int, Any]

    def ask(self, views: tuple[ObjectView, ...], question: Callable[..., Any], *, copies: bool = True) -> Any:
        """Return question(the real object of each view), as a frozen copy if *copies*."""
        raise NotImplementedError

    def peek(self, view: ObjectView, question: Question) -> Any:
        """Do what `ask` does, for a question that runs no code of the user."""
        return self.ask((view,), question)


def _copy_answer(answer: Any, other: Question) -> Any:
    """Return a frozen copy of *answer*. An iterator is used up now: it cannot outlive the reading."""
    if type(answer) is Items:
        return answer.copy(other)
    if isinstance(answer, Iterator) and type(answer).__module__ in ("builtins", "itertools", "_collections"):
        return iter(copy_data(list(answer), other))
    if type(answer) is type({}.values()):
        return copy_data(list(answer), other)
    return answer if answer is NotImplemented else copy_data(answer, other)


class KeptObjects(Viewer):
    """The views of a state that can be put back. The place of a view is a list with its object."""

    is_slow = False

    def __init__(self, read: Read, state: Any) -> None:
        self.read, self.copying = read, {}
        self._views: dict[int, Any] = {}
        thing = read(lambda root: [root, type(root)])
        self.root = ObjectView(self, thing[1], thing[:1])
        self._views[identity(thing[0])] = state

    def ask(self, views: tuple[ObjectView, ...], question: Callable[..., Any], *, copies: bool = True) -> Any:
        """Return question(the real object of each view), as a frozen copy if *copies*."""
        return self.read(lambda _root: self._answer(views, question, copies=copies))

    def _answer(self, views: tuple[ObjectView, ...], question: Callable[..., Any], *, copies: bool) -> Any:
        result = question(*(parts_of(view).place[0] for view in views))
        try:
            return _copy_answer(result, self._view_of) if copies else result
        finally:
            self.copying.clear()

    def _view_of(self, thing: Any) -> Any:
        if identity(thing) not in self._views:
            self._views[identity(thing)] = ObjectView(self, type(thing), [thing])
        view = self._views[identity(thing)]
        self.copying[identity(view)] = thing
        return view


class LiveViewer(KeptObjects):
    """The views of a live node. *read* is fast, and *read_and_undo* takes back what the user's code changes."""

    is_slow = True

    def __init__(self, read: Read, read_and_undo: Read, state: Any) -> None:
        super().__init__(read, state)
        self._read_only, self.read = read, read_and_undo

    def peek(self, view: ObjectView, question: Question) -> Any:
        """Return question(the real object of *view*) as a frozen copy."""
        return self._read_only(lambda _root: self._answer((view,), question, copies=True))


class ViewMaker:
    """Numbers the objects that some data refers to, and copies their attributes into views."""

    def __init__(self, viewer: Viewer, known: dict[int, Any], make_place: Callable[[int], Any]) -> None:
        self.things: list[Any] = []
        self.views: list[ObjectView] = []
        self.known = known  # the view of each object, by its identity
        self._viewer, self._make_place = viewer, make_place
        self._sets: list[tuple[ObjectView, str, Any]] = []
        self._done = 0
        self._defaults: dict[type, dict[str, Any]] = {}

    def view_of(self, thing: Any) -> Any:
        """Return the view of *thing*. `finish` copies its attributes."""
        view = self.known.get(identity(thing))
        if view is None:
            view = self.known[identity(thing)] = ObjectView(
                self._viewer, type(thing), self._make_place(len(self.views))
            )
            self.things.append(thing)
            self.views.append(view)
        self._viewer.copying[identity(view)] = thing
        return view

    def finish(self) -> None:
        """Visit all objects. Sets come last, so that their members have numbers if anything else refers to them."""
        while self._done < len(self.things) or self._sets:
            if self._done == len(self.things):
                view, name, members = self._sets.pop(0)
                remember(view, name, copy_data(members, self.view_of))
            else:
                self._done += 1
                self._fill(self.views[self._done - 1], self.things[self._done - 1])
        self._viewer.copying.clear()

    def _fill(self, view: ObjectView, thing: Any) -> None:
        kind: Any = type(thing)
        if not _is_data_class(first_copy(kind)):
            return
        parts = parts_of(view)
        if base_of(kind) is not None:
            parts.base = Items(thing).copy(self.view_of)
        parts.answers["has_attributes"] = True
        if kind not in self._defaults:
            self._defaults[kind] = _defaults_of(kind)
        for name, value in {**self._defaults[kind], **attributes(thing)}.items():
            if type(value) in (set, frozenset):
                self._sets.append((view, name, value))
            elif not _is_computed(first_copy(kind), name):
                remember(view, name, copy_data(value, self.view_of))


@lru_cache(maxsize=1024)
def _is_data_class(kind: type) -> bool:
    """Check whether objects of a class belong to the service, and have their attributes as they are stored."""
    is_plain = kind.__getattribute__ is (base_of(kind) or object).__getattribute__
    return kind in (types.SimpleNamespace, Namespace) or (is_plain and is_service_module(kind.__module__))


@lru_cache(maxsize=8192)
def _is_computed(kind: type, name: str) -> bool:
    """Check whether a descriptor of the class decides about an attribute, whatever the object has stored."""
    member = member_of(kind, name)
    return hasattr(type(member), "__set__") and type(member) is not types.MemberDescriptorType


def _defaults_of(kind: type) -> dict[str, Any]:
    """Return the class attributes that are numbers, texts and the like."""
    members = {name: value for base in reversed(kind.__mro__[:-1]) for name, value in vars(base).items()}
    return {name: value for name, value in members.items() if type(value) in ATOMS and not name.startswith("__")}


class Picture(Viewer):
    """The views of a state that is reached by a replay.

    The place of a view is the number of its object. If only an answer has led to it, the place is the question with its
    views, and the number of the object in a walk from that answer.
    """

    is_slow = True

    def __init__(self, root: Any) -> None:
        self.copying = {}
        walk = self._walk_from(root)
        self.root, self._views = walk.views[0], walk.views

    def _walk_from(self, root: Any) -> ViewMaker:
        walk = ViewMaker(self, {}, int)
        walk.view_of(root)
        walk.finish()
        return walk

    def ask(self, views: tuple[ObjectView, ...], question: Callable[..., Any], *, copies: bool = True) -> Any:
        """Return question(the real object of each view), as a frozen copy if *copies*."""

        def answer(root: Any) -> Any:
            things = self._walk_from(root).things
            if not copies:
                return question(*(self._find(things, view) for view in views))
            return self._answer(things, views, question)[0]

        return self.read(answer)

    def _answer(self, things: list[Any], views: tuple[ObjectView, ...], question: Any) -> tuple[Any, list[Any]]:
        """Return the copy of an answer, and the objects in it that the picture does not have."""
        result = question(*(self._find(things, view) for view in views))
        known = dict(zip(map(identity, things), self._views, strict=True))
        walk = ViewMaker(self, known, lambda number: (views, question, number))
        copy = _copy_answer(result, walk.view_of)
        walk.finish()
        return copy, walk.things

    def _find(self, things: list[Any], view: ObjectView) -> Any:
        place = parts_of(view).place
        return things[place] if type(place) is int else self._answer(things, place[0], place[1])[1][place[2]]


class Pictures:
    """Takes a picture of each new state that cannot be put back, once a property has read such a state."""

    def __init__(self) -> None:
        self.are_wanted = False
        self._taken: set[int] = set()  # hashes of keys; after a collision, the picture is taken when it is needed

    def after_step(self, root: Any, snapshot: ObjectSnapshot) -> Picture | None:
        """Return the picture of the object *root*, or None if none is needed."""
        if snapshot.can_put_back or not self.are_wanted:
            return None
        count = len(self._taken)
        self._taken.add(hash(snapshot.key))
        try:
            return Picture(root) if len(self._taken) > count else None
        except RecursionError:  # a list contains itself; the step is not to blame
            return None
