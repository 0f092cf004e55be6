"""A delivery that never reaches the user's code has the mark `message_discarded`."""

import asyncio
from functools import partial

import pytest

from checker import ObjectSystem
from checker.model.system import MESSAGE_DISCARDED, Deliver
from tests.differential.network.runs import Run
from tests.unit.checker.objects.runtimes.rpc.grpc_bank import Bank, pay, system_of


def is_next_message_discarded(run):
    source, send = run.flight.popleft()
    [step] = run.nodes.take([(0, send.target, Deliver(source, send.message), "")])
    return MESSAGE_DISCARDED in step.marks


@pytest.mark.parametrize("ends", [[], ["fail_call"], ["deadline"], ["restart"]])
def test_a_grpc_response_is_discarded_unless_its_call_is_open(ends):
    with Run(system_of(partial(pay, timeout=1))) as run:
        run.take("shop", "call")
        run.deliver()

        assert all(run.take("shop", event) for event in ends)
        assert is_next_message_discarded(run) == bool(ends)


@pytest.mark.parametrize("listens", [True, False])
def test_a_grpc_request_is_discarded_unless_a_server_listens(listens):
    with Run(system_of(pay, partial(Bank, listens))) as run:
        run.take("shop", "call")

        assert is_next_message_discarded(run) != listens


class Echo(asyncio.Protocol):
    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.transport.write(data)

    def datagram_received(self, data, address):
        self.transport.sendto(data, address)


class Peer:
    def __init__(self, name, _node):
        self.task = asyncio.ensure_future(self.listen(name))

    async def listen(self, name):
        loop = asyncio.get_running_loop()
        self.server = await loop.create_server(Echo, name, 7000)
        self.transport, _ = await loop.create_datagram_endpoint(Echo, local_addr=(name, 7000))

    async def stream(self):
        self.transport, _ = await asyncio.get_running_loop().create_connection(Echo, "b", 7000)
        self.transport.write(b"x")

    def datagram(self):
        self.transport.sendto(b"x", ("b", 7000))

    def close(self):
        self.transport.close()


@pytest.mark.parametrize("ends", [[], ["close"]])
@pytest.mark.parametrize(("event", "deliveries"), [("stream", 3), ("datagram", 1)])
def test_data_is_discarded_unless_its_socket_is_open(event, deliveries, ends):
    events = {"stream": Peer.stream, "datagram": Peer.datagram, "close": Peer.close}
    with Run(ObjectSystem(["a", "b"], Peer, events=events)) as run:
        run.take("a", event)
        for _ in range(deliveries):
            run.deliver()

        assert all(run.take("a", event) for event in ends)
        assert is_next_message_discarded(run) == bool(ends)
