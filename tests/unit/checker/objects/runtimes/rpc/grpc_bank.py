"""A shop that calls a bank over gRPC."""

import threading
from concurrent.futures import ThreadPoolExecutor

import grpc

from checker import ObjectSystem
from tests.differential.network.stubs import messages, services

Order = messages.Order


class Bank(services.BankServicer):
    def __init__(self, listens=True):
        self.paid, self.last = [], None
        self.server = grpc.server(ThreadPoolExecutor(2))
        services.add_BankServicer_to_server(self, self.server)
        self.server.add_insecure_port("[::]:7000")
        if listens:
            self.server.start()

    def open(self):
        self.server.start()

    def Pay(self, request, context):
        self.paid.append(request.amount)
        self.last = request
        return Order(amount=100 // request.amount)

    def Sum(self, requests, context):
        self.paid += [request.amount for request in requests]
        return Order()

    def List(self, request, context):
        yield Order(amount=1)
        threading.Event().wait()


class Shop:
    def __init__(self, act):
        self.stub, self.act, self.seen = services.BankStub(grpc.insecure_channel("bank:7000")), act, []

    def call(self):
        try:
            self.seen.append(self.act(self.stub))
        except grpc.RpcError as error:
            self.seen.append(error.code().name)


def pay(stub, amount=5, **named):
    return stub.Pay(Order(amount=amount), **named).amount


def system_of(act, bank=Bank, **named):
    events = {"call": Shop.call, "open": Bank.open}
    return ObjectSystem(
        ["shop", "bank"], lambda name, _: Shop(act) if name == "shop" else bank(), events=events, **named
    )
