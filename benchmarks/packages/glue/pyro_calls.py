"""Threads can share a proxy in turn, each call gets its own reply, and the proxy reconnects."""

import signal
import threading

import Pyro5.api
import Pyro5.errors

from checker import ObjectSystem
from checker.workloads import Service, UniqueIds


@Pyro5.api.expose
class Tickets:
    def issue(self, number):
        return number


class Server:
    def __init__(self):
        self.daemon = Pyro5.api.Daemon(host="127.0.0.1", port=9090)
        self.daemon.register(Tickets(), "tickets")
        signal.signal(signal.SIGTERM, self.stop)
        threading.Thread(target=self.daemon.requestLoop).start()

    def stop(self, _number, _frame):
        self.daemon.shutdown()
        raise SystemExit


class Client:
    def __init__(self):
        self.proxy, self.lock = Pyro5.api.Proxy("PYRO:tickets@127.0.0.1:9090"), threading.Lock()
        self.proxy._pyroTimeout = 2

    def serve(self, request):
        with self.lock:
            self.proxy._pyroClaimOwnership()
            try:
                number = self.proxy.issue(request.id)
            except Pyro5.errors.CommunicationError as error:
                return request.unknown(repr(error))
        assert number == request.id, "a call got the reply of another"
        request.ok(number)


def start(client, request):
    threading.Thread(target=client.serve, args=(request,)).start()


system = ObjectSystem(["server", "app"], lambda name, node: Server() if name == "server" else Client())
service = Service(system, UniqueIds(), start=start, nodes=["app"], network="tcp")
