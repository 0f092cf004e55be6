"""The channels and servers of `grpc.aio`. Each handler is a task of the loop that has started its server."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
from collections.abc import AsyncIterator, Callable, Generator
from contextlib import suppress
from functools import partial
from typing import Any, Final, NoReturn

import grpc
from grpc import aio

from checker.objects.runtimes.rpc.blocking import BlockingContext
from checker.objects.runtimes.rpc.common import (
    CLOSED,
    NO_METHOD,
    ChannelBase,
    ContextBase,
    ServerBase,
    StubMethod,
    behavior_of,
    decode,
    details_of,
    send,
)
from checker.objects.world.network.calls import CANCELLED, CallEnd, IncomingCall, OutgoingCall
from checker.objects.world.network.packets import CallStatus, Metadata

_KINDS: Final = {(False, False): "unary_unary", (False, True): "unary_stream"} | {
    (True, False): "stream_unary",
    (True, True): "stream_stream",
}


def _wake(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


async def _until(condition: Callable[[], Any], owner: CallEnd | AioChannel | AioServer) -> None:
    """Wait until *condition* holds. It is tested whenever *owner* calls its watchers."""
    while not condition():
        future = asyncio.get_running_loop().create_future()
        owner.watchers.append(partial(_wake, future))
        await future


async def _until_calls_end(owner: AioChannel | AioServer, grace: float | None) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(grace):
            while grace and owner.open:
                await _until(owner.open[0].is_over, owner.open[0])


def _notify(owner: AioChannel | AioServer) -> None:
    watchers, owner.watchers = owner.watchers, []
    for watcher in watchers:
        watcher()


def _metadata(pairs: Metadata | None) -> Any:
    return aio.Metadata(*pairs or ())


# --- clients ----------------------------------------------------------------------------------------------------------


class AioCall(aio.Call):  # type: ignore[misc]  # grpc has no types
    """A call of any of the four kinds. *request* is one message, an iterator, or None if the caller writes them."""

    _sender: asyncio.Task[None] | None = None
    _response: Any = None

    def __init__(self, channel: AioChannel, method: StubMethod, details: Any, request: Any) -> None:
        self._channel, self._method, self._loop = channel, method, asyncio.get_running_loop()
        self._end: OutgoingCall = channel.start(method, details.timeout, details.metadata, details.wait_for_ready)
        if not method.streams_requests:
            self._send(request)
            self._end.done_writing()
        elif request is not None:
            self._sender = self._loop.create_task(self._send_all(request))
            self._end.on_end.append(self._sender.cancel)

    def __repr__(self) -> str:
        return f"<{self._end!r}: {'open' if self._end.status is None else self._end.status.code}>"

    def __hash__(self) -> int:
        return self._end.number

    def _send(self, request: Any) -> None:
        if not send(self._end, request, self._method.serializer, self._channel.max_sent_bytes):
            self._end.abort(CallStatus("INTERNAL", "Exception serializing request!"))

    async def _send_all(self, requests: Any) -> None:
        try:
            if hasattr(requests, "__aiter__"):
                async for request in requests:
                    self._send(request)
            else:
                for request in requests:
                    self._send(request)
        except Exception:
            self._sender = None
            self.cancel()
        self._end.done_writing()

    async def _wait(self, condition: Callable[[], Any]) -> None:
        """Wait for the call. It is cancelled together with the task that waits."""
        try:
            await _until(condition, self._end)
        except asyncio.CancelledError:
            self.cancel()
            raise

    def _raise_for_status(self) -> None:
        status = self._end.status
        if self.cancelled():
            raise asyncio.CancelledError
        if status is not None and status.code != "OK":
            initial, trailing = _metadata(self._end.metadata), _metadata(status.metadata)
            raise aio.AioRpcError(grpc.StatusCode[status.code], initial, trailing, status.details, status.details)

    async def _result(self) -> Any:
        await self._wait(self._end.is_over)
        self._raise_for_status()
        if self._end.inbox:
            self._response = decode(self._end.inbox.pop(0), self._method.deserializer)
        return self._response

    async def read(self) -> Any:
        """Return the next response, or EOF."""
        await self._wait(self._end.can_read)
        if self._end.inbox:
            return decode(self._end.inbox.pop(0), self._method.deserializer)
        self._raise_for_status()
        return aio.EOF

    async def write(self, request: Any) -> None:
        """Send a request. Raise InvalidStateError if it is too late for that."""
        if self._sender is not None:
            raise aio.UsageError("The iterator and read/write APIs may not be mixed on a single RPC.")
        if self.done() or self._end.has_sent_all:
            raise asyncio.InvalidStateError("RPC already finished." if self.done() else "RPC is half closed.")
        self._send(request)

    async def done_writing(self) -> None:
        """Say that no more requests follow."""
        self._end.done_writing()

    async def wait_for_connection(self) -> None:
        """Wait for the server's first frame. Raise the error of a call that has failed by then."""
        await _until(self._end.has_metadata, self._end)
        self._raise_for_status()

    def done(self) -> bool:
        """Check whether the call is over."""
        return self._end.is_over()

    def cancel(self) -> bool:
        """Cancel the call. Return False if it was over."""
        return self._end.cancel()

    def cancelled(self) -> bool:
        """Check whether this side has cancelled the call."""
        return self._end.status is CANCELLED or self._end.status is CLOSED

    def add_done_callback(self, callback: Callable[[Any], Any]) -> None:
        """Call callback(this call) when it is over."""
        if self.done():
            callback(self)
        else:
            self._end.on_end.append(partial(self._loop.call_soon, callback, self))

    def time_remaining(self) -> float | None:
        """Return the seconds until the deadline."""
        return self._end.time_remaining()

    async def initial_metadata(self) -> Any:
        """Wait for the server's metadata, and return it."""
        await _until(self._end.has_metadata, self._end)
        return _metadata(self._end.metadata)

    async def _status(self) -> CallStatus:
        await _until(self._end.is_over, self._end)
        assert self._end.status is not None, "the call is over"
        return self._end.status

    async def trailing_metadata(self) -> Any:
        """Return the metadata of the status."""
        return _metadata((await self._status()).metadata)

    async def code(self) -> grpc.StatusCode:
        """Return the code of the status."""
        return grpc.StatusCode[(await self._status()).code]

    async def details(self) -> str:
        """Return the text of the status."""
        return (await self._status()).details

    debug_error_string = details


class _SingleResponse(AioCall):
    def __await__(self) -> Generator[Any, None, Any]:
        return self._result().__await__()


class _ManyResponses(AioCall):
    def __aiter__(self) -> _ManyResponses:
        return self

    async def __anext__(self) -> Any:
        response = await self.read()
        if response is aio.EOF:
            raise StopAsyncIteration
        return response


aio.UnaryUnaryCall.register(_SingleResponse)
aio.StreamUnaryCall.register(_SingleResponse)
aio.UnaryStreamCall.register(_ManyResponses)
aio.StreamStreamCall.register(_ManyResponses)


class InterceptedCall:
    """A call that a task leads through interceptors. They return the call, or only its responses."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self._task = task

    def __await__(self) -> Generator[Any, None, Any]:
        return self._result().__await__()

    async def _result(self) -> Any:
        result = await self._task
        return await result if inspect.isawaitable(result) else result

    async def __aiter__(self) -> AsyncIterator[Any]:
        async for response in await self._task:
            yield response

    def __getattr__(self, name: str) -> Any:
        if not inspect.iscoroutinefunction(getattr(AioCall, name, None)):
            raise AttributeError(name)
        return partial(self._pass_on, name)

    async def _pass_on(self, name: str, *given: Any) -> Any:
        return await getattr(await self._task, name)(*given)

    def _call(self) -> Any:
        """Return the call if the interceptors have made it, and else their task."""
        has_result = self._task.done() and not self._task.cancelled() and self._task._exception is None
        return self._task.result() if has_result and isinstance(self._task.result(), AioCall) else self._task

    def done(self) -> bool:
        """Check whether the call is over."""
        return bool(self._call().done())

    def cancel(self) -> bool:
        """Cancel the call. Return False if it was over."""
        return bool(self._call().cancel())

    def cancelled(self) -> bool:
        """Check whether this side has cancelled the call."""
        return bool(self._call().cancelled())

    def add_done_callback(self, callback: Callable[[Any], Any]) -> None:
        """Call callback(this call) when it is over."""
        self._task.add_done_callback(lambda _task: self._call().add_done_callback(lambda _call: callback(self)))


class AioChannel(ChannelBase, aio.Channel):  # type: ignore[misc]  # grpc has no types
    """The result of `grpc.aio.insecure_channel`."""

    def __init__(self, target: str, options: Any = None, compression: Any = None, interceptors: Any = None) -> None:
        super().__init__(target, options)
        self._interceptors = tuple(interceptors or ())
        self.watchers: list[Callable[[], Any]] = []

    def callable_for(self, method: StubMethod) -> Any:
        """Return what a stub calls."""
        return partial(self._call, method)

    def _call(
        self,
        method: StubMethod,
        request: Any = None,
        *,
        request_iterator: Any = None,
        timeout: float | None = None,
        metadata: Any = None,
        credentials: Any = None,
        wait_for_ready: bool | None = None,
        compression: Any = None,
    ) -> Any:
        if self.is_closed:
            raise aio.UsageError("Channel is closed.")
        request = request if request_iterator is None else request_iterator
        name = f"intercept_{_KINDS[method.streams_requests, method.streams_responses]}"
        chain = [getattr(one, name) for one in self._interceptors if hasattr(one, name)]
        details = aio.ClientCallDetails(method.path.encode(), timeout, _metadata(metadata), credentials, wait_for_ready)
        if not chain:
            return self._new_call(method, details, request)
        return InterceptedCall(asyncio.ensure_future(self._intercept(chain, method, details, request)))

    async def _intercept(self, chain: list[Any], method: StubMethod, details: Any, request: Any) -> Any:
        if not chain:
            return self._new_call(method, details, request)
        return await chain[0](partial(self._intercept, chain[1:], method), details, request)

    def _new_call(self, method: StubMethod, details: Any, request: Any) -> AioCall:
        path = details.method if isinstance(details.method, str) else details.method.decode()
        kind = _ManyResponses if method.streams_responses else _SingleResponse
        return kind(self, method._replace(path=path), details, request)

    def get_state(self, try_to_connect: bool = False) -> grpc.ChannelConnectivity:
        """Return the connectivity."""
        state = self.connectivity
        if try_to_connect:
            self.connect()
        return state

    def set_connectivity(self, *, is_ready: bool) -> None:
        """Note whether the last call has reached the server."""
        super().set_connectivity(is_ready=is_ready)
        _notify(self)

    async def wait_for_state_change(self, last_observed_state: grpc.ChannelConnectivity) -> None:
        """Wait until the connectivity is another one."""
        await _until(lambda: self.connectivity is not last_observed_state, self)

    async def channel_ready(self) -> None:
        """Wait until the server has answered."""
        while self.get_state(try_to_connect=True) is not grpc.ChannelConnectivity.READY:
            if self.connectivity is not grpc.ChannelConnectivity.READY:
                await _until(lambda: all(call.path for call in self.open), self)

    async def close(self, grace: float | None = None) -> None:
        """Cancel the calls that are open after *grace* seconds."""
        self.is_closed = True
        await _until_calls_end(self, grace)
        self.close_calls()
        _notify(self)

    async def __aenter__(self) -> AioChannel:
        return self

    async def __aexit__(self, *_error: object) -> None:
        await self.close()


# --- servers ----------------------------------------------------------------------------------------------------------


def _text_of(error: Exception) -> str:
    return f"Unexpected {type(error)}: {error}"


class _PoolContext(BlockingContext):
    """The context of a plain function in a server of `grpc.aio`."""

    def fail(self, error: Exception, doing: str) -> None:
        if not self.is_aborted:
            self._details = None
        self.finish(grpc.StatusCode.UNKNOWN, _text_of(error))


class AioContext(ContextBase, aio.ServicerContext):  # type: ignore[misc]  # grpc has no types
    """The context of a coroutine. It is also the iterator of its requests."""

    def time_remaining(self) -> float | None:
        """Return the seconds until the deadline, or None if there is none."""
        return self.call.time_remaining()

    def cancelled(self) -> bool:
        """Check whether the call has ended before its handler."""
        return self.call.was_cancelled

    def done(self) -> bool:
        """Check whether the call is over."""
        return self.call.is_over()

    def add_done_callback(self, callback: Callable[[Any], Any]) -> None:
        """Call callback(this context) when the call is over."""
        self.call.on_end.append(partial(asyncio.get_running_loop().call_soon, callback, self))

    async def read(self) -> Any:
        """Return the next request, or EOF."""
        await _until(self.call.can_read, self.call)
        return decode(self.call.inbox.pop(0), self.handler.request_deserializer) if self.call.inbox else aio.EOF

    def __aiter__(self) -> AioContext:
        return self

    async def __anext__(self) -> Any:
        request = await self.read()
        if request is aio.EOF:
            raise StopAsyncIteration
        return request

    async def write(self, message: Any) -> None:
        """Send a response."""
        self.respond(message)

    async def send_initial_metadata(self, initial_metadata: Any) -> None:
        """Send metadata. Raise UsageError after the first response."""
        if not self.post_metadata(initial_metadata):
            raise aio.UsageError("Send initial metadata failed: already sent")

    async def abort(self, code: grpc.StatusCode, details: str = "", trailing_metadata: Any = ()) -> NoReturn:
        """Send a status, and end the handler."""
        if self.is_aborted:
            raise aio.UsageError("Abort already called!")
        self.is_aborted, self._code = True, code
        self._details, self._trailing = details or self._details, trailing_metadata or self._trailing
        self.finish()
        raise aio.AbortError("Locally aborted.")

    async def abort_with_status(self, status: Any) -> NoReturn:
        """Send a `grpc.Status`, and end the handler."""
        await self.abort(status.code, status.details, status.trailing_metadata)

    async def run(self) -> None:
        """Run the handler, and send what it returns."""
        try:
            result = behavior_of(self.handler)(self if self.handler.request_streaming else await self.read(), self)
            if inspect.isasyncgen(result):
                async for response in result:
                    self.respond(response)
            elif self.handler.response_streaming:
                await result
            else:
                self.respond(await result)
        except Exception as error:
            if not self.is_aborted:
                self.note_error(error)
            self._details = None
            self._code = None if self._code == grpc.StatusCode.OK else self._code
            self.finish(grpc.StatusCode.UNKNOWN, _text_of(error))
        else:
            self.finish()


class AioServer(ServerBase, aio.Server):  # type: ignore[misc]  # grpc has no types
    """A server whose handlers are tasks."""

    _loop: Any = None

    def __init__(
        self,
        migration_thread_pool: Any = None,
        handlers: Any = None,
        interceptors: Any = None,
        options: Any = None,
        maximum_concurrent_rpcs: int | None = None,
        compression: Any = None,
    ) -> None:
        super().__init__(migration_thread_pool, handlers, interceptors, options, maximum_concurrent_rpcs)
        self.watchers: list[Callable[[], Any]] = []

    async def start(self) -> None:
        """Accept calls from now on."""
        if self.has_stopped:
            raise aio.UsageError("Server not in ready state")
        self.is_serving, self._loop = True, asyncio.get_running_loop()

    async def stop(self, grace: float | None) -> None:
        """Accept no more calls, and end the open ones after *grace* seconds."""
        self.close_ports()
        await _until_calls_end(self, grace)
        self.abort_calls()
        _notify(self)

    async def wait_for_termination(self, timeout: float | None = None) -> bool:
        """Wait until the server has stopped. Return True if *timeout* has passed first."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await _until(self.has_ended, self)
        return not self.has_ended()

    def begin(self, call: IncomingCall) -> None:
        """Start a task for *call*, which is cancelled if the call ends early."""
        task = self._loop.create_task(self._handle(call), name=call.name, context=contextvars.Context())
        call.on_end.append(partial(_cancel_if_early, call, task))
        task.add_done_callback(partial(self._note_task, call))

    def _note_task(self, call: IncomingCall, _task: Any) -> None:
        self.note_return()
        call.abort(CallStatus("CANCELLED", "CANCELLED"))  # if the handler has raised CancelledError by itself

    async def _handle(self, call: IncomingCall) -> None:
        try:
            handler = await self._intercept(0, details_of(call))
        except Exception as error:
            call.finish(CallStatus("UNKNOWN", _text_of(error)))
            return
        if handler is None:
            call.finish(NO_METHOD)
        elif inspect.iscoroutinefunction(behavior_of(handler)) or inspect.isasyncgenfunction(behavior_of(handler)):
            await AioContext(self, call, handler).run()
        else:
            await self._loop.run_in_executor(self.pool, _PoolContext(self, call, handler).run)

    async def _intercept(self, place: int, details: Any) -> Any:
        if place == len(self.interceptors):
            return self.handler_of(details)
        return await self.interceptors[place].intercept_service(partial(self._intercept, place + 1), details)


def _cancel_if_early(call: IncomingCall, task: asyncio.Task[None]) -> None:
    if call.was_cancelled:
        task.cancel()
