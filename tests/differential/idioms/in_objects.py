"""State inside of the node's object."""

import array
import collections
import contextlib
import copy
import dataclasses
import decimal
import enum
import fractions
import functools
import hashlib
import heapq
import io
import itertools
import queue
import sched
import threading
import types
import weakref
import zlib
from concurrent.futures import ThreadPoolExecutor, wait

import attrs
import msgpack
import numpy
import sortedcontainers


class Box:
    value = 0

    def add(self):
        self.value += 1

    def count(self):
        return self.value


def blocking_queue():
    jobs = queue.Queue()
    return lambda: jobs.put(1), jobs.qsize


def simple_queue():
    jobs = queue.SimpleQueue()
    return lambda: jobs.put(jobs.qsize()), lambda: None if jobs.empty() else jobs.get()


def queue_with_a_timeout():
    jobs = queue.PriorityQueue()

    def count():
        with contextlib.suppress(queue.Empty):
            return jobs.get(timeout=0.001)

    return lambda: jobs.put(-jobs.qsize()), count


def condition_and_event():
    condition, event, box = threading.Condition(), threading.Event(), Box()

    def add():
        with condition:
            box.add()
            condition.notify_all()
        event.set()

    return add, lambda: (event.wait(0.001), box.value)


def semaphore():
    permits = threading.BoundedSemaphore(2)
    return lambda: permits.acquire(blocking=False), lambda: permits.acquire(blocking=False)


def lock_that_is_taken_twice():
    lock = threading.RLock()

    def count():
        with contextlib.suppress(RuntimeError):
            lock.release()
            return "released"

    return lock.acquire, count


def thread_local():
    local = threading.local()
    return lambda: setattr(local, "n", getattr(local, "n", 0) + 1), lambda: getattr(local, "n", 0)


def pool_submit():
    pool, box = ThreadPoolExecutor(1), Box()
    return lambda: pool.submit(box.add).result(), box.count


def pool_map():
    seen = []

    def add():
        with ThreadPoolExecutor(2) as pool:
            seen.extend(pool.map(abs, [-1, -2]))

    return add, lambda: sum(seen)


def future_with_an_error():
    pool, futures = ThreadPoolExecutor(1), []
    return lambda: futures.append(pool.submit(int, "x")), lambda: len([one.exception() for one in wait(futures).done])


def bounded_deque():
    box = Box()
    box.window = collections.deque([0], maxlen=1)

    def add():
        box.window = collections.deque(box.window, box.window.maxlen + 1)

    return add, lambda: box.window.append(0) or len(box.window)


def ordered_dict():
    recent = collections.OrderedDict(a=1, b=2, c=3)
    return lambda: recent.move_to_end(next(iter(recent))), lambda: "".join(recent)


def counter():
    votes = collections.Counter()
    return lambda: votes.update("ab"), votes.total


def chain_map():
    layers = collections.ChainMap({}, {"n": 0})
    return lambda: layers.update(n=layers["n"] + 1), lambda: layers["n"]


class Audited(dict):
    updates = 0

    def update(self, *given, **named):
        Audited.updates += 1
        super().update(*given, **named)


def dict_that_counts_its_updates():
    audited = Audited()
    return lambda: audited.update(n=len(audited)), lambda: (Audited.updates, len(audited))


def heap():
    items = [5]
    return lambda: heapq.heappush(items, -len(items)), lambda: items[0]


def sorted_dict():
    items = sortedcontainers.SortedDict()
    return lambda: items.update({-len(items): 1}), lambda: tuple(items)


def namespace():
    state = types.SimpleNamespace(n=0)
    return lambda: setattr(state, "n", state.n + 1), lambda: state.n


def typed_array():
    numbers = array.array("i")
    return lambda: numbers.append(7), lambda: sum(numbers)


def numpy_array_and_its_view():
    table = numpy.zeros((2, 2))
    row = table[1]
    return lambda: row.__iadd__(1), lambda: int(table.sum())


def numpy_generator():
    generator, box = numpy.random.default_rng(1), Box()
    return lambda: setattr(box, "value", int(generator.integers(1000))), box.count


def view_of_a_buffer():
    data = bytearray(2)
    view = memoryview(data)
    return lambda: view.__setitem__(0, data[0] + 1), lambda: data[0]


def bytes_in_memory():
    stream = io.BytesIO()
    return lambda: stream.write(b"x"), stream.getvalue


def text_in_memory_that_is_closed():
    stream = io.StringIO("a\r\nb", newline=None)

    def add():
        if not stream.closed and stream.readline() == "b":
            stream.close()

    return add, lambda: stream.closed or stream.tell()


def running_hash():
    digest = hashlib.sha256()
    return lambda: digest.update(b"x"), digest.hexdigest


def unpacker():
    stream = msgpack.Unpacker()
    return lambda: stream.feed(b"\x01"), lambda: sum(stream)


def compressor():
    stream = zlib.compressobj()
    return lambda: stream.compress(b"x"), lambda: stream.copy().flush()


def count_with_a_step():
    numbers = itertools.count(10, 5)
    return lambda: next(numbers), lambda: next(numbers)


def cycle():
    peers = itertools.cycle("abc")
    return lambda: next(peers), lambda: next(peers)


def generator():
    squares = (number * number for number in range(9))
    return lambda: next(squares), lambda: next(squares)


def iterator_of_a_dict():
    names = iter(dict.fromkeys("abcde"))
    return lambda: next(names), lambda: next(names)


def scheduler():
    box, jobs = Box(), sched.scheduler()
    return lambda: jobs.enter(0, 1, box.add), lambda: jobs.run() or box.value


def exit_stack():
    box, stack = Box(), contextlib.ExitStack()
    return lambda: stack.callback(box.add), lambda: stack.close() or box.value


class Mask(enum.IntFlag):
    FIRST = 1


def flag_without_a_name():
    box = Box()
    box.value = Mask(2)
    return lambda: setattr(box, "value", Mask(box.value << 1)), lambda: int(box.value)


def _equal_values(*values):
    box = Box()
    box.value = values[0]
    return lambda: setattr(box, "value", values[1]), lambda: repr(box.value)


def equal_decimals():
    return _equal_values(decimal.Decimal("1"), decimal.Decimal("1.0"))


def equal_numbers():
    return _equal_values(1, fractions.Fraction(1))


IDLE, BUSY = object(), object()


def sentinels():
    box = Box()
    box.value = IDLE
    return lambda: setattr(box, "value", BUSY if box.value is IDLE else IDLE), lambda: box.value is IDLE


def sentinels_of_libraries():
    box = Box()
    box.value = functools._NOT_FOUND
    return lambda: setattr(box, "value", enum._auto_null), lambda: box.value is functools._NOT_FOUND


@dataclasses.dataclass(frozen=True)
class Account:
    name: str

    def __post_init__(self):
        object.__setattr__(self, "payments", [])


def frozen_with_more_attributes():
    account = Account("ann")
    return lambda: account.payments.append(1), lambda: len(account.payments)


@dataclasses.dataclass(frozen=True)
class Group:
    members: list

    @functools.cached_property
    def size(self):
        return len(self.members)


def cached_property_of_a_frozen_object():
    group = Group([])
    return lambda: group.members.append(1), lambda: group.size


@attrs.define
class Ledger:
    entries: list = attrs.Factory(list)


def attrs_class_that_is_copied():
    ledgers = [Ledger()]

    def add():
        ledgers[0] = copy.deepcopy(ledgers[0])
        ledgers[0].entries.append(1)

    return add, lambda: len(ledgers[0].entries)


def cache_of_one_object():
    box = Box()
    cached = functools.lru_cache(4)(box.count)
    return box.add, cached


def weak_reference():
    owners = [Box(), Box()]
    references = [weakref.ref(owner) for owner in owners]
    return owners.pop, lambda: sum(reference() is not None for reference in references)


def weak_reference_with_a_callback():
    owners, gone = [Box(), Box()], []
    references = [weakref.ref(owner, gone.append) for owner in owners]
    return owners.pop, lambda: (len(gone), len(references))


def weak_set():
    owners = [Box(), Box()]
    listeners = weakref.WeakSet(owners)
    return owners.pop, lambda: len(listeners)


def weak_values():
    owners = [Box(), Box()]
    sessions = weakref.WeakValueDictionary(enumerate(owners))
    return owners.pop, lambda: tuple(sessions)


def weak_method():
    owners = [Box(), Box()]
    method = weakref.WeakMethod(owners[0].count)
    return owners.pop, lambda: method() is None


def weak_proxy():
    owners = [Box(), Box()]
    proxy = weakref.proxy(owners[0])

    def count():
        with contextlib.suppress(ReferenceError):
            return proxy.value

    return owners.pop, count


def finalize():
    owners, box = [Box(), Box()], Box()
    for owner in owners:
        weakref.finalize(owner, box.add)
    return owners.pop, box.count


class Lease:
    def __init__(self, released):
        self.released = released

    def __del__(self):
        self.released.append(1)


def destructor():
    released = []
    leases = [Lease(released), Lease(released)]
    return leases.pop, lambda: len(released)
