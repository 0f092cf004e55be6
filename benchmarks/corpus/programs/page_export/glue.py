"""Adds titles and reads exports. An export that ends without an error must be whole."""

import asyncio

from checker import ObjectSystem
from checker.workloads import GrowingSet, Service


class Reader:
    pass


async def call(line):
    async with asyncio.timeout(60):
        reader, writer = await asyncio.open_connection("127.0.0.1", 7500)
        try:
            writer.write(line.encode())
            return await reader.readuntil(), await reader.read()
        finally:
            writer.close()


async def start(reader, request):
    try:
        head, body = await call(f"ADD {request.args[0]}\n" if request.name == "add" else "EXPORT\n")
    except (OSError, EOFError) as error:
        request.unknown(type(error).__name__)
        return
    if request.name == "add":
        assert head == b"OK\n", head
        request.ok(None)
    else:
        assert len(body) == int(head) * 80_000, f"an export of {int(head)} pages has {len(body)} bytes"
        request.ok([int(page.rstrip(b".")) for page in body.splitlines()[3:]])


def make(name, node):
    return node.run_program("python page_export.py --max-exports 3") if name == "exporter" else Reader()


system = ObjectSystem(["exporter", "reader"], make)
service = Service(system, GrowingSet(), start=start, nodes=["reader"], faults_at=["reader"], network="tcp")
