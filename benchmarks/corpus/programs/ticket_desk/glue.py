"""Asks the desk for tickets, which must all differ."""

import asyncio

from checker import ObjectSystem
from checker.workloads import Service, UniqueIds


class Kiosk:
    pass


async def start(kiosk, request):
    try:
        async with asyncio.timeout(10):
            reader, writer = await asyncio.open_connection("127.0.0.1", 7400)
            try:
                writer.write(f"{request.client}\n".encode())
                line = await reader.readuntil()
            finally:
                writer.close()
    except (OSError, EOFError) as error:
        request.unknown(type(error).__name__)
    else:
        request.ok(int(line))


def make(name, node):
    return node.run_program("python ticket_desk.py --port 7400") if name == "desk" else Kiosk()


system = ObjectSystem(["desk", "kiosk"], make)
service = Service(system, UniqueIds(), start=start, nodes=["kiosk"], faults_at=["desk"], network="tcp")
