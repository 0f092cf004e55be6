"""Adapts the client libraries of the servers, as soon as they are imported."""

from __future__ import annotations

import sys
import threading
from functools import cache
from typing import Any

from checker.objects.ground.redirects import RUNNING, outside, redirect, redirect_method
from checker.objects.memory.holders import BASIC
from checker.objects.servers import libpq
from checker.objects.world.boundary import LIBRARY_HOOKS


@cache
def install() -> None:
    """Add the hooks."""
    LIBRARY_HOOKS.add("psycopg", libpq.install_psycopg)
    LIBRARY_HOOKS.add("psycopg2", libpq.install_psycopg2)
    LIBRARY_HOOKS.add("psycopg_pool.base", _install_pool)
    LIBRARY_HOOKS.add("asyncpg.connection", _install_asyncpg)
    LIBRARY_HOOKS.add("django.db.utils", _install_django)
    LIBRARY_HOOKS.add("redis.utils", _install_redis)


def stateful_modules() -> list[str]:
    """Return the modules of the clients whose global variables belong to each node. All others only have caches."""
    return ["django.core.cache.backends.locmem"] * ("django" in sys.modules)


def _install_asyncpg(module: Any) -> None:
    """Number the statements of each node. All nodes and runs would share asyncpg's own counter."""

    def next_name(_connection: object, prefix: str) -> str:
        RUNNING.node.memory.statement_names += 1
        return f"__asyncpg_{prefix}_{RUNNING.node.memory.statement_names:x}__"

    redirect(module.Connection._get_unique_id, next_name)


def _install_pool(module: Any) -> None:
    """Name the pools alike in all runs. The names of their threads come from a counter that those would share."""
    make = module.BasePool.__init__

    def make_named(pool: Any, *given: Any, name: str | None = None, **named: Any) -> None:
        make(pool, *given, name=name or "pool", **named)

    redirect_method(module.BasePool, "__init__", make_named)


def _install_redis(module: Any) -> None:
    """Let redis-py cache its version now. Its first connection would search the node's disk for installed packages."""
    with outside():
        getattr(module, "get_lib_version", str)()


def _install_django(module: Any) -> None:
    """Give each node its own connections. Django makes that of the real main thread when it imports a model."""
    get = module.ConnectionHandler.__getitem__

    def get_own(handler: Any, alias: str) -> Any:
        found = get(handler, alias)
        if found._thread_ident != threading.get_ident() and not found.allow_thread_sharing:
            del handler[alias]
        if found.settings_dict["OPTIONS"].get("pool"):
            RUNNING.watch(found._connection_pools, "the pools of Django", BASIC[dict])
        return get(handler, alias)

    redirect_method(module.ConnectionHandler, "__getitem__", get_own)
