"""Checks that no invoice number repeats."""

import socket
from typing import Any

from checker import ObjectSystem
from checker.workloads import Service, UniqueIds


class Client:
    def start(self, request: Any) -> None:
        try:
            with socket.create_connection(("server", 7000), timeout=10) as connection:
                connection.sendall(b"next\n")
                with connection.makefile("rb") as file:
                    line = file.readline()
        except OSError:
            line = b""
        if line.endswith(b"\n"):
            request.ok(int(line))
        else:
            request.unknown("no answer")


def make(name: str, node: Any) -> Any:
    return node.run_program("python invoices.py") if name == "server" else Client()


nodes = ObjectSystem(["server", "app"], make)
system = Service(nodes, UniqueIds(), start=Client.start, nodes=["app"], network="tcp")
