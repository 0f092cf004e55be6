"""A server and clients of gRPC, each on threads and on asyncio. As a program, it prints what real gRPC gives them."""

import asyncio
import queue
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc

from .stubs import messages, services

Order = messages.Order
OPTIONS = [("grpc.enable_http_proxy", 0), ("grpc.max_receive_message_length", 1000)]
DENIED = grpc.StatusCode.PERMISSION_DENIED
SHORT_S, LONG_S = 1.5, 30


def describe_call(context):
    own = [tuple(pair) for pair in context.invocation_metadata() if pair[0] != "user-agent"]
    left = context.time_remaining()
    return Order(text=repr((own, left is not None and 1 < left <= LONG_S + 1, context.peer().startswith("ipv4:"))))


class Bank(services.BankServicer):
    def __init__(self):
        self.has_noticed = threading.Event()

    def Pay(self, request, context):
        match request.text:
            case "abort":
                context.set_trailing_metadata([("why", "empty")])
                context.abort(grpc.StatusCode.NOT_FOUND, "no such account")
            case "raise":
                raise ValueError("broken")
            case "code":
                context.set_code(grpc.StatusCode.ABORTED)
                context.set_details("try again")
            case "metadata":
                context.send_initial_metadata([("first", "1")])
                context.set_trailing_metadata([("last-bin", b"\xff")])
                return describe_call(context)
            case "hang":
                self.hang(context)
            case "noticed":
                return Order(urgent=self.has_noticed.wait(LONG_S))
            case "large":
                return Order(text="x" * 2000)
            case "nothing":
                return None
        return Order(amount=request.amount + 1, items=request.items, tags=request.tags)

    def hang(self, context):
        has_ended = threading.Event()
        if context.add_callback(has_ended.set):
            has_ended.wait()
        if not context.is_active():
            self.has_noticed.set()

    def List(self, request, context):
        for amount in range(request.amount):
            yield Order(amount=amount)
        if request.text == "abort":
            context.abort(grpc.StatusCode.DATA_LOSS, "gone")
        if request.text == "raise":
            raise ValueError("broken")
        if request.text == "hang":
            self.hang(context)

    def Sum(self, requests, context):
        total = 0
        for request in requests:
            if request.amount < 0:
                context.abort(grpc.StatusCode.INVALID_ARGUMENT, "negative")
            total += request.amount
        return Order(amount=total)

    def Chat(self, requests, context):
        for request in requests:
            yield Order(amount=2 * request.amount)


class AioBank(services.BankServicer):
    def __init__(self):
        self.has_noticed = asyncio.Event()

    async def Pay(self, request, context):
        match request.text:
            case "abort":
                await context.abort(grpc.StatusCode.NOT_FOUND, "no such account", (("why", "empty"),))
            case "raise":
                raise ValueError("broken")
            case "code":
                context.set_code(grpc.StatusCode.ABORTED)
                context.set_details("try again")
            case "metadata":
                await context.send_initial_metadata([("first", "1")])
                context.set_trailing_metadata([("last-bin", b"\xff")])
                return describe_call(context)
            case "hang":
                await self.hang()
            case "noticed":
                return Order(urgent=await self.has_noticed.wait())
            case "large":
                return Order(text="x" * 2000)
        return Order(amount=request.amount + 1, items=request.items, tags=request.tags)

    async def hang(self):
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            self.has_noticed.set()
            raise

    async def List(self, request, context):
        for amount in range(request.amount):
            yield Order(amount=amount)
        if request.text == "abort":
            await context.abort(grpc.StatusCode.DATA_LOSS, "gone")
        if request.text == "raise":
            raise ValueError("broken")
        if request.text == "hang":
            await self.hang()

    async def Sum(self, requests, context):
        total = 0
        async for request in requests:
            if request.amount < 0:
                await context.abort(grpc.StatusCode.INVALID_ARGUMENT, "negative")
            total += request.amount
        return Order(amount=total)

    async def Chat(self, _requests, context):
        while (request := await context.read()) is not grpc.aio.EOF:
            await context.write(Order(amount=2 * request.amount))


class Doorman(grpc.ServerInterceptor):
    """Turns away the calls that have the metadata `banned`."""

    def intercept_service(self, continuation, details):
        if "banned" not in dict(details.invocation_metadata):
            return continuation(details)
        return grpc.unary_unary_rpc_method_handler(lambda _, context: context.abort(DENIED, "banned"))


class AioDoorman(grpc.aio.ServerInterceptor):
    async def intercept_service(self, continuation, details):
        async def refuse(_request, context):
            await context.abort(DENIED, "banned")

        if "banned" not in dict(details.invocation_metadata):
            return await continuation(details)
        return grpc.unary_unary_rpc_method_handler(refuse)


def start_server(address):
    server = grpc.server(ThreadPoolExecutor(4), interceptors=[Doorman()])
    services.add_BankServicer_to_server(Bank(), server)
    port = server.add_insecure_port(address)
    server.start()
    return server, port


async def start_aio_server(address):
    server = grpc.aio.server(interceptors=[AioDoorman()])
    services.add_BankServicer_to_server(AioBank(), server)
    port = server.add_insecure_port(address)
    await server.start()
    return server, port


# --- what clients see -------------------------------------------------------------------------------------------------


def plain(value):
    """Return a result or an error as data. The texts of gRPC's own core differ from version to version."""
    if isinstance(value, grpc.RpcError):
        is_of_core = value.code().name in ("UNAVAILABLE", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED")
        return value.code().name, is_of_core or value.details(), pairs(value.trailing_metadata())
    if isinstance(value, BaseException):
        return type(value).__name__
    if isinstance(value, list | tuple):
        return [plain(one) for one in value]
    return value.SerializeToString(deterministic=True) if isinstance(value, Order) else value


def pairs(metadata):
    return [tuple(pair) for pair in metadata or ()]


def outcome(function, *given, **named):
    try:
        return function(*given, **named)
    except Exception as error:
        return error


def read_all(responses):
    found = []
    error = outcome(lambda: found.extend(responses))
    return found, error


def orders(*amounts):
    for amount in amounts:
        yield Order(amount=int(amount))


RICH = {"amount": 2, "items": [{"term": 1, "data": b"a"}], "tags": {"b": 1, "a": 2, "c": 3}}


class Stamp(grpc.UnaryUnaryClientInterceptor):
    def intercept_unary_unary(self, continuation, details, request):
        return continuation(details._replace(metadata=[("stamp", "yes")]), request)


def see_unary_calls(stub):
    yield "response", stub.Pay(Order(**RICH))
    for text in ("abort", "raise", "code", "large", "nothing"):
        yield text, outcome(stub.Pay, Order(text=text))
    yield "not implemented", outcome(stub.Missing, Order())
    yield "no message", outcome(stub.Pay, "text")
    yield "banned", outcome(stub.Pay, Order(), metadata=[("banned", "yes")])
    yield "wrong metadata", outcome(stub.Pay, Order(), metadata=[("Capital", "x")])
    yield "no time", outcome(stub.Pay, Order(), timeout=-1)
    response, call = stub.Pay.with_call(Order(text="metadata"), LONG_S, [("key", "value"), ("raw-bin", b"\0")])
    yield "with_call", (response, pairs(call.initial_metadata()), pairs(call.trailing_metadata()), call.code().name)
    yield "deadline", outcome(stub.Pay, Order(text="hang"), timeout=SHORT_S)
    yield "server notices", stub.Pay(Order(text="noticed"))


def see_futures(stub):
    done = queue.Queue()
    future = stub.Pay.future(Order(amount=4))
    future.add_done_callback(done.put)
    yield "future", (done.get() is future, future.result(), future.done(), future.exception(), future.cancel())
    failed = stub.Pay.future(Order(text="abort"))
    yield "failed future", (outcome(failed.result), failed.exception(), failed.cancelled(), failed.running())
    slow = stub.Pay.future(Order(text="hang"))
    yield "slow future", (outcome(slow.result, 0.01), slow.done(), slow.is_active(), slow.time_remaining())
    yield "cancel", (slow.cancel(), slow.cancelled(), outcome(slow.result), slow.code().name, slow.details())


def see_streams(stub):
    for text in ("", "abort", "raise"):
        yield f"responses {text}", read_all(stub.List(Order(text=text, amount=2)))
    yield "no responses", read_all(stub.List(Order()))
    yield "responses until the deadline", read_all(stub.List(Order(text="hang", amount=1), timeout=SHORT_S))
    responses = stub.List(Order(text="hang", amount=1))
    yield "cancelled stream", (next(responses), responses.cancel(), read_all(responses))
    for amounts in ((1, 2, 3), (), (1, -1), (1, "x")):
        yield f"requests {amounts}", outcome(stub.Sum, orders(*amounts))
    yield "future of requests", stub.Sum.future(orders(4, 5)).result()
    inbox = queue.Queue()
    chat = stub.Chat(iter(inbox.get, None))
    for amount in (1, 2):
        inbox.put(Order(amount=amount))
        yield f"chat {amount}", next(chat)
    inbox.put(None)
    yield "end of chat", (read_all(chat), chat.code().name)


def see_on_threads(address, closed_address):
    """Return what a client on threads sees, by name."""
    with grpc.insecure_channel(address, OPTIONS) as channel:
        grpc.channel_ready_future(channel).result()
        stub = services.BankStub(channel)
        seen = [*see_unary_calls(stub), *see_futures(stub), *see_streams(stub)]
        seen += [("no method", outcome(channel.unary_unary("/bank.Bank/Other"), b""))]
        seen += [("stamp", services.BankStub(grpc.intercept_channel(channel, Stamp())).Pay(Order(text="metadata")))]
        last = stub.Pay.future(Order(text="hang"))
    seen += [("closed", (outcome(last.result), outcome(stub.Pay, Order())))]
    with grpc.insecure_channel(closed_address, OPTIONS) as channel:
        seen += [("down", outcome(services.BankStub(channel).Pay, Order()))]
    return {name: plain(value) for name, value in seen}


async def awaited(function, *given, **named):
    try:
        return await function(*given, **named)
    except (Exception, asyncio.CancelledError) as error:
        return error


async def collect(responses):
    found = []

    async def read():
        async for response in responses:
            found.append(response)

    return found, await awaited(read)


class AioStamp(grpc.aio.UnaryUnaryClientInterceptor):
    async def intercept_unary_unary(self, continuation, details, request):
        return await continuation(details._replace(metadata=grpc.aio.Metadata(("stamp", "yes"))), request)


async def see_aio_unary_calls(stub, seen):
    seen["response"] = await stub.Pay(Order(**RICH))
    for text in ("abort", "raise", "code", "large"):
        seen[text] = await awaited(stub.Pay, Order(text=text))
    seen["not implemented"] = await awaited(stub.Missing, Order())
    seen["banned"] = await awaited(stub.Pay, Order(), metadata=[("banned", "yes")])
    call = stub.Pay(Order(text="metadata"), timeout=LONG_S, metadata=[("key", "value")])
    seen["metadata"] = await call, pairs(await call.initial_metadata()), pairs(await call.trailing_metadata())
    seen["status"] = (await call.code()).name, await call.details(), call.done(), call.cancel(), await call
    seen["gather"] = await asyncio.gather(stub.Pay(Order(amount=1)), stub.Pay(Order(amount=2)))
    seen["deadline"] = await awaited(stub.Pay, Order(text="hang"), timeout=SHORT_S)
    seen["server notices"] = await stub.Pay(Order(text="noticed"))
    slow = stub.Pay(Order(text="hang"))
    seen["wait_for"] = await awaited(asyncio.wait_for, slow, 0.01), slow.cancelled(), (await slow.code()).name
    slow = stub.Pay(Order(text="hang"))
    seen["cancel"] = slow.cancel(), await awaited(lambda: slow), await slow.details()


async def see_aio_streams(stub, seen):
    for text in ("", "abort", "raise"):
        seen[f"responses {text}"] = await collect(stub.List(Order(text=text, amount=2)))
    seen["responses until the deadline"] = await collect(stub.List(Order(text="hang", amount=1), timeout=SHORT_S))
    responses = stub.List(Order(text="hang", amount=1))
    seen["cancelled stream"] = await responses.read(), responses.cancel(), await awaited(responses.read)
    for amounts in ((1, 2, 3), (), (1, "x")):
        seen[f"requests {amounts}"] = await awaited(stub.Sum, orders(*amounts))
    writer = stub.Sum()
    await writer.write(Order(amount=-1))
    seen["refused request"] = await awaited(lambda: writer), await awaited(writer.write, Order())
    chat = stub.Chat()
    for amount in (1, 2):
        await chat.write(Order(amount=amount))
        seen[f"chat {amount}"] = await chat.read()
    await chat.done_writing()
    seen["end of chat"] = await chat.read() is grpc.aio.EOF, (await chat.code()).name


async def see_on_asyncio(address, closed_address):
    """Return what a client on asyncio sees, by name."""
    seen = {}
    async with grpc.aio.insecure_channel(address, OPTIONS) as channel:
        await channel.channel_ready()
        stub = services.BankStub(channel)
        await see_aio_unary_calls(stub, seen)
        await see_aio_streams(stub, seen)
        seen["no method"] = await awaited(channel.unary_unary("/bank.Bank/Other"), b"")
    seen["closed"] = await awaited(stub.Pay, Order())
    async with grpc.aio.insecure_channel(address, OPTIONS, interceptors=[AioStamp()]) as channel:
        call = services.BankStub(channel).Pay(Order(text="metadata"))
        seen["stamp"] = await call, (await call.code()).name, call.done()
    async with grpc.aio.insecure_channel(closed_address, OPTIONS) as channel:
        seen["down"] = await awaited(services.BankStub(channel).Pay, Order())
    return {name: plain(value) for name, value in seen.items()}


async def see_real(server_kind, client_kind):
    server, port = start_server("127.0.0.1:0") if server_kind == "threads" else await start_aio_server("127.0.0.1:0")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # it never listens
        addresses = f"127.0.0.1:{port}", f"127.0.0.1:{closed.getsockname()[1]}"
        is_on_threads = client_kind == "threads"
        seen = await (asyncio.to_thread(see_on_threads, *addresses) if is_on_threads else see_on_asyncio(*addresses))
    server.stop(None) if server_kind == "threads" else await server.stop(None)
    return seen


async def see_all_real():
    kinds = [(server, client) for server in ("threads", "asyncio") for client in ("threads", "asyncio")]
    return dict(zip(kinds, await asyncio.gather(*(see_real(*pair) for pair in kinds)), strict=True))


if __name__ == "__main__":
    print(asyncio.run(see_all_real()))
