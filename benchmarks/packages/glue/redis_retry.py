"""`incrby` adds its amount at most once."""

from contextlib import suppress

with suppress(ImportError):
    import setuptools  # noqa: F401  # It provides `distutils` for the old releases.

import redis

from checker import ObjectSystem, Redis
from checker.workloads import AtomicCounter, Service


def start(client, request):
    try:
        request.ok(client.incrby("n", *request.args) if request.name == "add" else int(client.get("n") or 0))
    except redis.RedisError as error:
        request.unknown(type(error).__name__)


cache = Redis(config={"appendonly": "yes", "appendfsync": "always"})
system = ObjectSystem(["app"], lambda name, node: redis.Redis(), servers={"cache": cache})
service = Service(system, AtomicCounter(), start=start)
