"""A lock service on each of the usual libraries. Its server grants the lock once, or to everybody."""

from __future__ import annotations

import asyncio
import json

import aiohttp
import httpx
import uvicorn
import websockets
from aiohttp import web
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

from checker import ObjectSystem

URL = "http://server:8080/lock"


class Lock:
    def __init__(self, is_broken):
        self.is_broken, self.holder = is_broken, None

    def answer(self, request):
        if self.holder is None or self.is_broken:
            self.holder = request["name"]
        return {"granted": self.holder == request["name"]}


class AiohttpServer(Lock):
    async def start(self):
        app = web.Application()
        app.add_routes([web.post("/lock", self.post), web.get("/lock", self.talk)])
        self.runner = web.AppRunner(app)
        await self.runner.setup()
        await web.TCPSite(self.runner, port=8080).start()
        return self

    async def post(self, request):
        return web.json_response(self.answer(await request.json()))

    async def talk(self, request):
        line = web.WebSocketResponse()
        await line.prepare(request)
        async for message in line:
            await line.send_json(self.answer(message.json()))
        return line


class UvicornServer(Lock):
    async def start(self):
        app = Starlette(routes=[Route("/lock", self.post, methods=["POST"])])
        server = uvicorn.Server(uvicorn.Config(app, host="0.0.0.0", port=8080, http="h11", ws="none", log_config=None))
        self.task = asyncio.create_task(server.serve())
        return self

    async def post(self, request):
        return JSONResponse(self.answer(await request.json()))


class WebsocketsServer(Lock):
    async def start(self):
        self.server = await websockets.serve(self.talk, port=8080)
        return self

    async def talk(self, line):
        async for text in line:
            await line.send(json.dumps(self.answer(json.loads(text))))


async def by_aiohttp(_client, request):
    async with aiohttp.ClientSession() as session, session.post(URL, json=request) as response:
        return await response.json()


async def by_httpx(client, request):
    client.http = httpx.AsyncClient()
    return (await client.http.post(URL, json=request)).json()


async def by_aiohttp_websocket(client, request):
    client.session = aiohttp.ClientSession()
    client.line = await client.session.ws_connect(URL)
    await client.line.send_json(request)
    return await client.line.receive_json()


async def by_websockets(client, request):
    client.line = await websockets.connect("ws://server:8080/lock")
    await client.line.send(json.dumps(request))
    return json.loads(await client.line.recv())


class Client:
    def __init__(self, name, ask):
        self.name, self.ask, self.has_asked, self.holding = name, ask, False, False

    async def acquire(self):
        self.has_asked = True
        self.holding = (await self.ask(self, {"name": self.name}))["granted"]


PAIRS = {
    "aiohttp": (AiohttpServer, by_aiohttp),
    "httpx and uvicorn": (UvicornServer, by_httpx),
    "websockets": (WebsocketsServer, by_websockets),
    "websockets of aiohttp": (AiohttpServer, by_aiohttp_websocket),
}


def locks(pair, is_broken):
    server, ask = PAIRS[pair]
    return ObjectSystem(
        ["server", "ann", "bob"],
        lambda name, _node: server(is_broken).start() if name == "server" else Client(name, ask),
        events={"acquire": lambda node: isinstance(node, Client) and not node.has_asked and node.acquire()},
        timer_budget="timers",
    )


def one_holder(nodes):
    return not (nodes["ann"].holding and nodes["bob"].holding)
