"""Each call of the threaded client of websockets ends, with its own echo or with an error."""

import threading

from websockets.exceptions import WebSocketException
from websockets.server import serve
from websockets.sync.client import connect

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Echo:
    def echo(self, number):
        return number


async def handler(connection):
    async for message in connection:
        await connection.send(message)


async def listen():
    return await serve(handler, "0.0.0.0", 8765, ping_interval=None)


def call(calls, request):
    calls.append(request.id)
    try:
        with connect("ws://server:8765") as connection:
            connection.send(str(request.args[0]))
            answer = connection.recv(timeout=5)
    except (OSError, EOFError, WebSocketException) as error:
        return request.unknown(repr(error))
    finally:
        calls.remove(request.id)
    request.ok(int(answer))


def start(calls, request):
    threading.Thread(target=call, args=(calls, request)).start()


def every_call_has_ended(nodes):
    return not nodes["client"]


system = ObjectSystem(["client", "server"], lambda name, node: listen() if name == "server" else [])
service = Service(
    system,
    Linearizable(Echo, ["echo {new}"]),
    start=start,
    nodes=["client"],
    network="tcp",
    recovered=every_call_has_ended,
)
