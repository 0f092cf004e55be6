"""A payment service on aiohttp, and a client on httpx that repeats a request if it hears nothing in time.

Each payment has an idempotency key, so that a repeated request is not booked again. The bug: the server notes the key
together with the answer, after the ledger has written the payment. A repeated request that arrives during this write
finds no key, and the customer pays twice.

`MendedPayments` notes the key first. `payments` and `mended_payments` are the systems to check, on the network `tcp`.
Needs the packages aiohttp and httpx.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

import httpx
from aiohttp import web

from checker import ObjectSystem

ATTEMPTS = 2


class Payments:
    """Books each payment once, however often its request arrives."""

    def __init__(self) -> None:
        self.ledger: list[str] = []
        self.receipts: dict[str, Any] = {}  # by idempotency key

    async def start(self) -> Payments:
        app = web.Application()
        app.router.add_post("/payments", self.pay)
        self.runner = web.AppRunner(app)
        await self.runner.setup()
        await web.TCPSite(self.runner, port=8080).start()
        return self

    async def pay(self, request: web.Request) -> web.Response:
        key, payment = request.headers["Idempotency-Key"], await request.json()
        if key not in self.receipts:
            self.receipts[key] = await asyncio.to_thread(self.book, payment["order"])
        return web.json_response({"receipt": self.receipts[key]})

    def book(self, order: str) -> int:
        """Write a payment, and return its number. With a real ledger this blocks, so it runs in a thread."""
        self.ledger.append(order)
        return len(self.ledger)


class MendedPayments(Payments):
    """Notes the key before it waits. A repeated request waits for the same booking."""

    async def pay(self, request: web.Request) -> web.Response:
        key, payment = request.headers["Idempotency-Key"], await request.json()
        if key not in self.receipts:
            self.receipts[key] = asyncio.create_task(asyncio.to_thread(self.book, payment["order"]))
        return web.json_response({"receipt": await asyncio.shield(self.receipts[key])})


class Shop:
    """Asks for the payment of an order, and asks again after five seconds without an answer."""

    def __init__(self) -> None:
        self.receipts: dict[str, int] = {}

    async def check_out(self, order: str) -> None:
        async with httpx.AsyncClient(base_url="http://payments:8080", timeout=5) as client:
            for _ in range(ATTEMPTS):
                try:
                    response = await client.post("/payments", json={"order": order}, headers={"Idempotency-Key": order})
                except httpx.TransportError:
                    continue
                self.receipts[order] = response.json()["receipt"]
                return


# --- what the checker needs -------------------------------------------------------------------------------------------


def system_of(server: type[Payments]) -> ObjectSystem:
    return ObjectSystem(
        ("payments", "shop"),
        make=lambda name, _node: server().start() if name == "payments" else Shop(),
        events={"order": lambda node, number: isinstance(node, Shop) and node.check_out(f"order-{number}")},
        timer_budget="timeouts",
        without=["backpressure", "short_reads", "silent_peers", "stream_ends", "clock"],  # as in the checkpoints
    )


payments, mended_payments = system_of(Payments), system_of(MendedPayments)


def booked_once(nodes: Mapping[Any, Any]) -> str | None:
    """No order stands in the ledger twice."""
    ledger = nodes["payments"].ledger
    return next((f"{order} was booked twice" for order in ledger if ledger.count(order) > 1), None)
