"""Reads and writes the contents of C classes that hold data: counters, buffers, arrays, queues."""

from __future__ import annotations

import _random
import array
import ast
import collections
import functools
import gc
import io
import itertools
import queue
import types
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

from checker.model.introspection import read_cell
from checker.objects.ground.loans import C_METHODS
from checker.objects.ground.raw_memory import exchange_counters, field_replaced

Items = tuple[Any, ...]
CACHE: Final = type(functools.cache(len))
_QUEUE: Final = C_METHODS[queue.SimpleQueue]


class Holder(NamedTuple):
    """The way to the contents of one class. `write` is None if they cannot be put back."""

    read: Callable[[Any], Items]
    write: Callable[[Any, Items], None] | None = None
    is_only_output: bool = False  # The contents decide what is logged, so a reader of the node can do without them.


def _find_holder(kind: type) -> Holder | None:
    """Return the holder for the class *kind* or one of its bases, or None."""
    for base in kind.__mro__:
        found = _BY_CLASS.get(base) or _BY_NAME.get(f"{base.__module__}.{base.__name__}")
        if found is not None:
            return found
    return None


holder_of: Final[Callable[[type], Holder | None]] = functools.lru_cache(maxsize=1_000)(_find_holder)


def add_holder(kind: type, holder: Holder) -> None:
    """Make *holder* the way to the contents of *kind*, a class of a higher layer that has no objects yet."""
    _BY_CLASS[kind] = holder


def _read_count(count: Any) -> Items:
    """Return the next number and the step. A count keeps small numbers as C integers, and only its text has them."""
    numbers = [one for one in gc.get_referents(count) if not isinstance(one, type | dict)]
    if len(numbers) == 2:
        return tuple(numbers)
    return ast.literal_eval(itertools.count.__repr__(count).partition("(")[2][:-1]), 1


def _write_count(count: Any, items: Items) -> None:
    exchange_counters(count, itertools.count(*items))


def _read_stream(stream: Any) -> Items:
    return () if stream.closed else (stream.getvalue(), stream.tell())


def _write_stream(stream: Any, items: Items) -> None:
    if not items:
        stream.close()
        return
    if stream.closed:
        _reopen(stream)
    stream.seek(0)
    stream.truncate()
    stream.write(items[0])
    stream.seek(items[1])


def _reopen(stream: Any) -> None:
    if isinstance(stream, io.StringIO):
        io.StringIO.__init__(stream)
    else:
        io.BytesIO.__init__(stream, b"")


def _write_array(numbers: array.array[Any], items: Items) -> None:
    numbers[:] = array.array(*items)


def read_queue(simple: queue.SimpleQueue[Any]) -> Items:
    """Return the items of a queue that is written in C, and leave them there."""
    items = tuple([_QUEUE["get_nowait"](simple) for _ in range(_QUEUE["qsize"](simple))])
    for item in items:
        _QUEUE["put"](simple, item)
    return items


def _write_queue(simple: queue.SimpleQueue[Any], items: Items) -> None:
    while _QUEUE["qsize"](simple):
        _QUEUE["get_nowait"](simple)
    for item in items:
        _QUEUE["put"](simple, item)


def _read_numbers(numbers: Any) -> Items:
    values = tuple(numbers.flat) if numbers.dtype == object else (numbers.tobytes(),)
    return str(numbers.dtype), numbers.shape, *values


def _write_numbers(numbers: Any, items: Items) -> None:
    import numpy

    _, shape, *values = items
    if numbers.shape != shape:
        numbers.resize(shape, refcheck=False)
    if numbers.dtype == object:
        for place, value in enumerate(values):
            numbers.flat[place] = value
    elif numbers.flags.writeable and numbers.size:
        numbers[...] = numpy.frombuffer(values[0], numbers.dtype).reshape(shape)


def _read_view(view: memoryview) -> Items:
    try:
        return view.obj, view.format, view.tobytes()
    except ValueError:  # it was released
        return ()


def _read_digest(digest: Any) -> Items:
    return digest.name, digest.digest(16) if digest.name.startswith("shake") else digest.digest()


def read_cache(cache: Any) -> Items:
    """Return what `lru_cache` has stored, from the oldest entry to the newest, and its function."""
    own = [one for one in gc.get_referents(cache) if one is not vars(cache) and not isinstance(one, type)]
    return tuple([one for one in own if not _is_index(one)])


def cache_entries(cache: Any) -> Items:
    """Return the keys and the results of an `lru_cache` with a size, in turn, from the oldest entry to the newest."""
    links = gc.get_referents(cache)[1 : 1 + 3 * cache.cache_info().currsize]  # each with its key, result and class
    del links[2::3]
    return tuple(links)


def fill_cache(cache: Any, entries: Items) -> None:
    """Give an empty `lru_cache` these `cache_entries`. Only a call can add one, so a stand-in answers the calls."""
    _index, function, keywords_mark = gc.get_referents(cache)[1:4]
    results, is_typed = iter(entries[1::2]), cache.cache_parameters()["typed"]
    with field_replaced(cache, function, lambda *_given, **_named: next(results)):
        for key in entries[::2]:
            words = key if type(key) is tuple else (key,)
            count = next((place for place, word in enumerate(words) if word is keywords_mark), None)
            if count is None:
                cache(*words[: len(words) // (1 + is_typed)])
            else:  # With `typed`, the classes of all arguments come last.
                names = (len(words) - 1 - count * (1 + is_typed)) // (2 + is_typed)
                cache(*words[:count], **dict(in_pairs(words[count + 1 : count + 1 + 2 * names])))


def _is_index(thing: Any) -> bool:
    return type(thing) is dict and any(type(one).__name__ == "_lru_list_elem" for one in thing.values())


def _write_cell(cell: types.CellType, items: Items) -> None:
    if items:
        cell.cell_contents = items[0]
    elif read_cell(cell):
        del cell.cell_contents


def in_pairs(items: Items) -> Iterator[tuple[Any, Any]]:
    """Return the pairs of *items*, in which keys and values alternate."""
    return zip(items[::2], items[1::2], strict=True)


def write_dict(target: dict[Any, Any], pairs: Any) -> None:
    """Replace the items of a dict. Methods of a subclass would run the user's code."""
    base: Any = collections.OrderedDict if isinstance(target, collections.OrderedDict) else dict
    base.clear(target)
    for name, value in pairs:
        base.__setitem__(target, name, value)


def _read_dict(target: dict[Any, Any]) -> Items:
    base: Any = collections.OrderedDict if isinstance(target, collections.OrderedDict) else dict
    return tuple(itertools.chain.from_iterable(base.items(target)))


def _collection(base: Any, fill: Any) -> Holder:
    def write(target: Any, items: Items) -> None:
        base.clear(target)
        fill(target, items)

    return Holder(lambda target: tuple(base.__iter__(target)), write)


_DIGEST: Final = Holder(_read_digest)
_BY_CLASS: Final[dict[type, Holder]] = {
    array.array: Holder(lambda numbers: (numbers.typecode, numbers.tobytes()), _write_array),
    io.BytesIO: Holder(_read_stream, _write_stream),
    io.StringIO: Holder(_read_stream, _write_stream),
    itertools.count: Holder(_read_count, _write_count),
    queue.SimpleQueue: Holder(read_queue, _write_queue),
    memoryview: Holder(_read_view),
}
_BY_NAME: Final = {
    "numpy.ndarray": Holder(_read_numbers, _write_numbers),
    "sqlite3.Row": Holder(lambda row: (*row.keys(), *row)),
    **dict.fromkeys(("_hashlib.HASH", "_hashlib.HMAC", "_blake2.blake2b", "_blake2.blake2s"), _DIGEST),
}

# Snapshots have faster ways for these. The watch over global variables uses them.
BASIC: Final[dict[type, Holder]] = {
    dict: Holder(_read_dict, lambda target, items: write_dict(target, in_pairs(items))),
    list: _collection(list, list.extend),
    set: _collection(set, set.update),
    collections.deque: _collection(collections.deque, collections.deque.extend),
    bytearray: Holder(lambda data: (bytes(data),), lambda data, items: bytearray.__init__(data, items[0])),
    types.CellType: Holder(read_cell, _write_cell),
    _random.Random: Holder(
        lambda generator: (array.array("L", _random.Random.getstate(generator)).tobytes(),),
        lambda generator, items: _random.Random.setstate(generator, tuple(array.array("L", items[0]))),
    ),
}
