"""A store and a cache in front of it, both on Flask and requests.

The store confirms a write only after the cache has dropped its copy, so a later read should see that write. The cache
guards its copies with a lock, and rightly does not hold it during a request to the store. The bug: between the store's
answer and the lock, a write can pass. Its notice finds no copy to drop, and the cache then keeps the old value.

`MendedCache` counts the notices, and keeps an answer only if none has come since it asked. `caches` and
`mended_caches` are the systems to check, on the network `tcp`. Needs the packages flask and requests.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import Any

import requests
from flask import Flask
from werkzeug.serving import make_server

from checker import ObjectSystem


def serve(app: Flask) -> None:
    server = make_server("0.0.0.0", 8080, app, threaded=True)  # it listens before this returns, unlike `app.run`
    threading.Thread(target=server.serve_forever, daemon=True).start()


class Store:
    """Has the price of each article."""

    def __init__(self) -> None:
        self.prices, self.confirmed = {"tea": 1}, {"tea": 1}
        self.lock = threading.Lock()
        app = Flask("store")
        app.get("/prices/<article>")(self.price)
        serve(app)

    def price(self, article: str) -> dict[str, int]:
        with self.lock:
            return {"price": self.prices[article]}

    def raise_price(self, article: str = "tea") -> None:
        with self.lock:
            price = self.prices[article] = self.prices[article] + 1
        requests.delete(f"http://cache:8080/copies/{article}").raise_for_status()
        with self.lock:
            self.confirmed[article] = max(price, self.confirmed[article])


class Cache:
    """Asks the store for a price that it lacks."""

    def __init__(self) -> None:
        self.copies: dict[str, int] = {}
        self.lock = threading.Lock()
        app = Flask("cache")
        app.delete("/copies/<article>")(self.drop)
        serve(app)

    def drop(self, article: str) -> str:
        with self.lock:
            self.copies.pop(article, None)
        return "dropped"

    def look_up(self, article: str = "tea") -> int:
        with self.lock:
            if article in self.copies:
                return self.copies[article]
        price: int = requests.get(f"http://store:8080/prices/{article}").json()["price"]
        with self.lock:
            self.copies[article] = price
        return price


class MendedCache(Cache):
    """Keeps an answer only if no notice has come since it asked."""

    notices = 0

    def drop(self, article: str) -> str:
        with self.lock:
            self.notices += 1
            self.copies.pop(article, None)
        return "dropped"

    def look_up(self, article: str = "tea") -> int:
        with self.lock:
            if article in self.copies:
                return self.copies[article]
            notices = self.notices
        price: int = requests.get(f"http://store:8080/prices/{article}").json()["price"]
        with self.lock:
            if notices == self.notices:
                self.copies[article] = price
        return price


# --- what the checker needs -------------------------------------------------------------------------------------------


def system_of(cache: type[Cache]) -> ObjectSystem:
    return ObjectSystem(
        ("store", "cache"),
        make=lambda name, _node: Store() if name == "store" else cache(),
        events={"write": Store.raise_price, "read": cache.look_up},
    )


caches, mended_caches = system_of(Cache), system_of(MendedCache)


def no_stale_copy(nodes: Mapping[Any, Any]) -> str | None:
    """The cache has no price that is older than a confirmed one."""
    confirmed, copies = nodes["store"].confirmed, nodes["cache"].copies
    stale = [article for article, price in copies.items() if price < confirmed[article]]
    return f"the cache has an old price of {stale[0]}" if stale else None
