"""State outside of the node's object."""

import collections
import contextvars
import dataclasses
import decimal
import enum
import functools
import importlib
import io
import itertools
import logging
import os
import queue
import threading
import types
import weakref

import attrs
import numpy

from . import elsewhere

ITEMS = []
TABLE = {"rows": {"first": []}}
NAMES = {"a"}
RECENT = collections.deque(maxlen=3)
GROUPS = collections.defaultdict(list)
SETTINGS = types.SimpleNamespace(n=0)
EVENT = threading.Event()
LOCK = threading.Lock()
LOCAL = threading.local()
JOBS = queue.Queue()
IDS = itertools.count(1)
BUFFER = io.BytesIO()
WEIGHTS = numpy.zeros(2)
INSTANCES = weakref.WeakSet()
REQUEST = contextvars.ContextVar("request", default=0)
SHARED_DEFAULT = contextvars.ContextVar("shared_default", default=[])  # noqa: B039
total = 0


def global_list():
    return lambda: ITEMS.append(1), lambda: len(ITEMS)


def global_that_the_object_holds():
    items = ITEMS
    return lambda: items.append(1), lambda: len(ITEMS)


def nested_global():
    return lambda: TABLE["rows"]["first"].append(1), lambda: len(TABLE["rows"]["first"])


def key_that_is_renamed():
    def add():
        (name,) = TABLE
        TABLE[name + "!"] = TABLE.pop(name)

    return add, lambda: tuple(TABLE)


def global_set():
    return lambda: NAMES.add(str(len(NAMES))), lambda: len(NAMES)


def global_deque():
    return lambda: RECENT.appendleft(len(RECENT)), lambda: tuple(RECENT)


def global_defaultdict():
    return lambda: GROUPS["a"].append(1), lambda: (len(GROUPS), len(GROUPS["a"]))


def global_number():
    def add():
        global total
        total += 1

    return add, lambda: total


def global_that_is_made_late():
    return lambda: globals().update(late=globals().get("late", 0) + 1), lambda: globals().get("late")


def global_namespace():
    return lambda: setattr(SETTINGS, "n", SETTINGS.n + 1), lambda: SETTINGS.n


def global_event():
    return EVENT.set, EVENT.is_set


def global_lock():
    return lambda: LOCK.release() if LOCK.locked() else LOCK.acquire(), LOCK.locked


def global_thread_local():
    return lambda: setattr(LOCAL, "n", getattr(LOCAL, "n", 0) + 1), lambda: getattr(LOCAL, "n", 0)


def global_queue():
    return lambda: JOBS.put(1), JOBS.qsize


def global_count():
    return lambda: next(IDS), lambda: next(IDS)


def global_buffer():
    return lambda: BUFFER.write(b"x"), BUFFER.getvalue


def global_numpy_array():
    return lambda: WEIGHTS.__iadd__(1), lambda: int(WEIGHTS.sum())


def global_weak_set():
    owners = [elsewhere.Store(), elsewhere.Store()]
    INSTANCES.update(owners)
    return owners.pop, lambda: len(INSTANCES)


def set_in_another_module():
    return lambda: elsewhere.KNOWN.add(len(elsewhere.KNOWN)), lambda: sum(type(one) is int for one in elsewhere.KNOWN)


def number_in_another_module():
    return elsewhere.increase, lambda: elsewhere.total


def object_in_another_module():
    return lambda: elsewhere.STORE.items.append(1), lambda: len(elsewhere.STORE.items)


def module_that_a_step_imports():
    def seen():
        return importlib.import_module(".imported_late", __package__).SEEN

    return lambda: seen().append(1), lambda: (len(seen()), "registered by the import" in elsewhere.KNOWN)


class Registry:
    members = []  # noqa: RUF012
    made = 0
    instance = None

    class Nested:
        n = 0

    @classmethod
    def get(cls):
        cls.instance = cls.instance or elsewhere.Store()
        return cls.instance


class SubRegistry(Registry):
    pass


def class_attribute():
    return lambda: Registry().members.append(1), lambda: len(Registry.members)


def attribute_that_a_subclass_gets():
    return lambda: setattr(SubRegistry, "made", SubRegistry.made + 1), lambda: (Registry.made, SubRegistry.made)


def attribute_of_a_nested_class():
    return lambda: setattr(Registry.Nested, "n", Registry.Nested.n + 1), lambda: Registry.Nested.n


def singleton():
    return lambda: Registry.get().items.append(1), lambda: len(Registry.get().items)


def method_that_is_replaced():
    return lambda: setattr(Registry, "get", lambda: None), lambda: Registry.get() is None


class OnlyOne(type):
    made = {}  # noqa: RUF012

    def __call__(cls):
        return OnlyOne.made.setdefault(cls, super().__call__())


class Configuration(metaclass=OnlyOne):
    n = 0


def singleton_by_a_metaclass():
    return lambda: setattr(Configuration(), "n", Configuration().n + 1), lambda: Configuration().n


class Slots:
    __slots__ = ("n",)


SLOTS = Slots()


def global_with_slots():
    return lambda: setattr(SLOTS, "n", getattr(SLOTS, "n", 0) + 1), lambda: getattr(SLOTS, "n", 0)


class Queue(enum.Enum):
    URGENT = 1

    def __init__(self, _value):
        self.waiting = []


def member_of_an_enum():
    return lambda: Queue.URGENT.waiting.append(1), lambda: len(Queue.URGENT.waiting)


def _remember(seen=[], *, named={}):  # noqa: B006
    return seen, named


def default_argument():
    return lambda: _remember()[0].append(1), lambda: len(_remember()[0])


def default_of_a_keyword():
    return lambda: _remember()[1].update({len(_remember()[1]): 1}), lambda: len(_remember()[1])


def _call():
    _call.times = getattr(_call, "times", 0) + 1


def attribute_of_a_function():
    return _call, lambda: getattr(_call, "times", 0)


def _counted(function):
    calls = 0

    @functools.wraps(function)
    def call():
        nonlocal calls
        calls += 1
        return calls

    return call


_numbered = _counted(_call)


def closure_of_a_decorator():
    return _numbered, _numbered


_append = functools.partial(lambda items: items.append(1) or len(items), [])


def argument_of_a_partial():
    return _append, _append


@functools.cache
def _registry():
    return []


def singleton_behind_a_cache():
    return lambda: _registry().append(1), lambda: len(_registry())


class Cluster:
    members = 3

    @functools.lru_cache(maxsize=8)  # noqa: B019
    def quorum(self):
        return self.members // 2 + 1


def stale_cache():
    cluster = Cluster()
    return lambda: setattr(cluster, "members", cluster.members + 2), cluster.quorum


@functools.lru_cache(maxsize=1)
def _newest(_key):
    return []


def cache_that_evicts():
    return lambda: _newest("other"), lambda: _newest("own").append(1) or len(_newest("own"))


@functools.singledispatch
def _describe(_value):
    return "anything"


def function_that_is_registered():
    return lambda: _describe.register(int, lambda _value: "a number"), lambda: _describe(1)


@dataclasses.dataclass
class Request:
    number: int = dataclasses.field(default_factory=itertools.count().__next__)


def count_in_a_default_factory():
    return Request, lambda: Request().number


@attrs.define
class Order:
    number: int = attrs.field(factory=itertools.count().__next__)


def count_in_a_factory_of_attrs():
    return Order, lambda: Order().number


def context_variable():
    return lambda: REQUEST.set(REQUEST.get() + 1), REQUEST.get


def token_of_a_context_variable():
    tokens = []
    return lambda: tokens.append(
        REQUEST.set(REQUEST.get() + 1)
    ), lambda: (tokens and REQUEST.reset(tokens.pop())) or REQUEST.get()


def default_of_a_context_variable():
    return lambda: SHARED_DEFAULT.get().append(1), lambda: len(SHARED_DEFAULT.get())


def precision_of_decimals():
    def add():
        decimal.getcontext().prec -= 1

    return add, lambda: str(decimal.Decimal(1) / 3)


def environment_variable():
    return lambda: os.environ.update(IDIOM=os.environ.get("IDIOM", "") + "x"), lambda: os.getenv("IDIOM")


def level_of_a_logger():
    logger = logging.getLogger("idiom.level")
    return lambda: logger.setLevel(logger.level + 30), lambda: logger.isEnabledFor(logging.ERROR)


class Collector(logging.Handler):
    def __init__(self):
        super().__init__()
        self.lines = []

    def emit(self, record):
        self.lines.append(record.getMessage())


def handler_of_a_logger():
    logger, handler = logging.getLogger("idiom.handler"), Collector()
    logger.addHandler(handler)
    return lambda: logger.error("added"), lambda: (len(logger.handlers), len(handler.lines))


def adapter_of_a_logger():
    adapters = [logging.LoggerAdapter(logging.getLogger("idiom.adapter"), {"n": 0})]

    def add():
        adapters[0] = logging.LoggerAdapter(adapters[0].logger, {"n": adapters[0].extra["n"] + 1})

    return add, lambda: adapters[0].extra["n"]
