"""Servers and clients on blocking sockets. Each server takes its address, starts a thread, and returns its port and a
function that stops it. Each client takes the address of its server, and returns what it has seen."""

import asyncio
import http.client
import http.server
import json
import select
import selectors
import socket
import socketserver
import threading
import urllib.error
import urllib.request
import xmlrpc.client
import xmlrpc.server

import flask
import requests
from werkzeug.serving import make_server

TIMEOUT_S = 0.05


def outcome(function, *given, **named):
    try:
        return function(*given, **named)
    except Exception as error:
        return type(error).__name__, getattr(error, "errno", None)


def serving(server):
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1], lambda: (server.shutdown(), server.server_close())


# --- lines over TCP ---------------------------------------------------------------------------------------------------


class Shouter(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if line == b"bye\n":
                return
            if line != b"silence\n":
                self.wfile.write(line.upper())


def shout_on_threads(host):
    return serving(socketserver.ThreadingTCPServer((host, 0), Shouter))


def shout_in_a_selector(host, kind=selectors.DefaultSelector):
    listener, selector, (waker, woken) = socket.create_server((host, 0)), kind(), socket.socketpair()
    listener.setblocking(False)
    for one in (listener, woken):
        selector.register(one, selectors.EVENT_READ)

    def serve():
        while True:
            for key, _ in selector.select():
                if key.fileobj is woken:
                    return
                if key.fileobj is listener:
                    selector.register(listener.accept()[0], selectors.EVENT_READ)
                elif (data := key.fileobj.recv(100)) in (b"", b"bye\n"):
                    selector.unregister(key.fileobj).fileobj.close()
                else:
                    key.fileobj.sendall(data.replace(b"silence\n", b"").upper())

    def stop():
        waker.send(b"x")
        thread.join()
        for one in (waker, *(key.fileobj for key in selector.get_map().values()), selector):
            one.close()

    thread = threading.Thread(target=serve)
    thread.start()
    return listener.getsockname()[1], stop


def shout_with_select(host):
    return shout_in_a_selector(host, selectors.SelectSelector)


def shout_with_poll(host):
    return shout_in_a_selector(host, selectors.PollSelector)


def shout_on_asyncio(host):
    async def shout(reader, writer):
        while (line := await reader.readline()) not in (b"", b"bye\n"):
            writer.write(line.replace(b"silence\n", b"").upper())
        writer.close()

    async def serve():
        async with await asyncio.start_server(shout, sock=listener):
            is_ready.set()
            await asyncio.to_thread(is_stopped.wait)

    listener, is_ready, is_stopped = socket.create_server((host, 0)), threading.Event(), threading.Event()
    thread = threading.Thread(target=asyncio.run, args=(serve(),))
    thread.start()
    is_ready.wait()
    return listener.getsockname()[1], lambda: (is_stopped.set(), thread.join())


def talk(address):
    with socket.create_connection(address, timeout=30) as one, one.makefile("rw", encoding="utf-8") as file:
        file.write("héllo\n")
        file.flush()
        seen = [file.readline(), isinstance(one, socket.socket), one.getpeername()[1] == address[1], one.gettimeout()]
    with socket.create_connection(address) as two:
        two.sendall(b"abc\n")
        seen += [two.recv(2, socket.MSG_PEEK), two.recv(4, socket.MSG_WAITALL), outcome(two.connect, address)]
        two.sendall(b"silence\n")
        two.settimeout(TIMEOUT_S)
        seen += [outcome(two.recv, 1), select.select([two], [two], [two], TIMEOUT_S) == ([], [two], [])]
        two.setblocking(False)
        seen += [outcome(two.recv, 1), outcome(two.send, "text")]
        two.setblocking(True)
        with two.dup() as twin:
            twin.sendall(b"bye\n")
        seen += [two.recv(1)]
    seen += [outcome(two.send, b"x"), two.fileno(), outcome(select.select, [two], [], [])]
    with socket.socket() as three:
        three.setblocking(False)
        seen += [outcome(three.recv, 1), three.connect_ex(address), len(select.select([], [three], [])[1])]
        seen += [three.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)]
    return seen


def talk_on_asyncio(address):
    async def ask():
        reader, writer = await asyncio.open_connection(*address)
        writer.write(b"one\n")
        seen = [await reader.readline()]
        writer.write(b"bye\n")
        seen += [await reader.read()]
        writer.close()
        return seen

    return asyncio.run(ask())


def keep_closed(host):
    closed = socket.socket()
    closed.bind((host, 0))
    return closed.getsockname()[1], closed.close


def knock(address):
    with socket.socket() as one, socket.socket() as two:
        two.setblocking(False)
        seen = [
            outcome(one.connect, address),
            one.connect_ex(address),
            outcome(one.send, b"x"),
            two.connect_ex(address),
        ]
        seen += [len(select.select([], [two], [])[1]), two.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)]
    with direct_session() as session:
        return [*seen, outcome(session.get, "http://{}:{}/".format(*address))]


def collect(host):
    """Reads each connection to its end, and tells the next client what came."""
    listener = socket.create_server((host, 0))

    def serve():
        with listener.accept()[0] as first, first.makefile("rb") as file:
            data = file.read()
        with listener, listener.accept()[0] as second:
            second.sendall(data)

    thread = threading.Thread(target=serve)
    thread.start()
    return listener.getsockname()[1], thread.join


def forget_to_close(address):
    socket.create_connection(address).sendall(b"dropped")
    with socket.create_connection(address) as second:
        return second.recv(100)


# --- datagrams --------------------------------------------------------------------------------------------------------


class Reverser(socketserver.BaseRequestHandler):
    def handle(self):
        data, sock = self.request
        if data != b"silence":
            sock.sendto(data[::-1], self.client_address)


def reverse(host):
    return serving(socketserver.UDPServer((host, 0), Reverser))


def send_datagrams(address):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
        seen = [outcome(one.send, b"x"), one.sendto(b"abcd", address), one.sendto(b"", 0, address)]
        data, sender = one.recvfrom(3)
        seen += [data, sender[1] == address[1], one.recv(3), outcome(one.sendto, bytes(70_000), address)]
        one.connect(address)
        one.send(b"xy")
        buffer = bytearray(4)
        seen += [one.recv_into(buffer), bytes(buffer), outcome(one.listen), one.send(b"silence")]
        one.settimeout(TIMEOUT_S)
        return [*seen, outcome(one.recv, 1)]


def send_datagrams_beside_a_loop(address):
    class Receiver(asyncio.DatagramProtocol):
        def datagram_received(self, data, _sender):
            answers.put_nowait(data)

    async def ask(sock, *target):
        loop = asyncio.get_running_loop()
        if not target:
            await loop.sock_connect(sock, address)
        transport, _ = await loop.create_datagram_endpoint(Receiver, sock=sock)
        send = sock.sendto if target else sock.send
        seen = [send(b"abc", *target), await answers.get(), outcome(send, bytes(70_000), *target)]
        transport.close()
        await asyncio.sleep(0)
        return [*seen, outcome(send, b"abc", *target)]

    async def ask_twice():
        kind = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
        with socket.socket(type=kind) as one, socket.socket(type=kind) as two:
            return [await ask(one, address), await ask(two)]

    answers = asyncio.Queue()
    return asyncio.run(ask_twice())


# --- HTTP -------------------------------------------------------------------------------------------------------------


class Echo(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        number = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["number"]
        if self.path == "/never":
            self.rfile.read()
            return
        body = json.dumps({"double": 2 * number}).encode()
        self.send_response(200 if self.path == "/double" else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def double_with_http_server(host):
    return serving(http.server.ThreadingHTTPServer((host, 0), Echo))


def double_with_flask(host):
    app, is_stopped = flask.Flask("doubler"), threading.Event()
    app.post("/double", endpoint="double")(lambda: {"double": 2 * flask.request.json["number"]})
    app.post("/never", endpoint="never")(lambda: str(is_stopped.wait()))
    port, stop = serving(make_server(host, 0, app, threaded=True))
    return port, lambda: (is_stopped.set(), stop())


def post_with_http_client(address):
    connection, seen = http.client.HTTPConnection(*address), []
    for path in ("/double", "/double", "/other"):
        connection.request("POST", path, '{"number": 2}', {"Content-Type": "application/json"})
        response = connection.getresponse()
        body = response.read()
        seen += [response.status, response.status == 200 and json.loads(body)]
    connection.close()
    return seen


def post_with_urllib(address):
    opener, seen = urllib.request.build_opener(urllib.request.ProxyHandler({})), []
    for path, timeout in (("double", 30), ("other", 30), ("never", TIMEOUT_S)):
        url = "http://{}:{}/{}".format(*address, path)
        request = urllib.request.Request(url, b'{"number": 3}', {"Content-Type": "application/json"})
        try:
            with opener.open(request, timeout=timeout) as response:
                seen.append(json.load(response))
        except urllib.error.HTTPError as error:
            seen.append(error.code)
            error.close()
        except TimeoutError:
            seen.append("late")
    return seen


def direct_session():
    session = requests.Session()
    session.trust_env = False
    return session


def post_with_requests(address):
    url = "http://{}:{}/".format(*address)
    with direct_session() as session:
        return [
            *(session.post(f"{url}double", json={"number": number}, timeout=30).json() for number in (1, 2)),
            session.post(f"{url}other", json={"number": 0}).status_code,
            outcome(session.post, f"{url}never", json={"number": 0}, timeout=(30, TIMEOUT_S)),
        ]


def divide_with_xmlrpc(host):
    server = xmlrpc.server.SimpleXMLRPCServer((host, 0), logRequests=False)
    server.register_function(lambda one, other: one / other, "divide")
    server.register_function(lambda text: text * 2000, "repeat")  # long enough to be compressed
    return serving(server)


def call_with_xmlrpc(address):
    with xmlrpc.client.ServerProxy("http://{}:{}".format(*address)) as proxy:
        return [proxy.divide(6, 3), outcome(proxy.divide, 1, 0), outcome(proxy.other), len(proxy.repeat("ab"))]


PAIRS = [
    *((server, talk) for server in (shout_on_threads, shout_in_a_selector, shout_with_select, shout_with_poll)),
    (shout_on_asyncio, talk),
    (shout_on_threads, talk_on_asyncio),
    (keep_closed, knock),
    (collect, forget_to_close),
    (reverse, send_datagrams),
    (reverse, send_datagrams_beside_a_loop),
    *(
        (server, client)
        for server in (double_with_http_server, double_with_flask)
        for client in (post_with_http_client, post_with_urllib, post_with_requests)
    ),
    (divide_with_xmlrpc, call_with_xmlrpc),
]
