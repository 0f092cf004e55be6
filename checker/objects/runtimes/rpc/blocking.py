"""The channels and servers of `grpc`, for code on threads. Handlers run in the pool that the server has got."""

from __future__ import annotations

import contextvars
import sys
import threading
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final, NoReturn

import grpc
from grpc import _channel

from checker.objects.ground.clock import NEVER_S
from checker.objects.memory.awaitables import read_only_attributes
from checker.objects.runtimes.blocking.waiting import is_in_own_step, need_scheduler, wait
from checker.objects.runtimes.rpc.common import (
    NO_METHOD,
    ChannelBase,
    ContextBase,
    ServerBase,
    StubMethod,
    behavior_of,
    decode,
    details_of,
    entries_of,
    send,
)
from checker.objects.world.network.calls import CANCELLED, CallEnd, IncomingCall, OutgoingCall
from checker.objects.world.network.packets import CallStatus
from checker.objects.world.switches import AFTER_IO, BEFORE_IO, io_point

_NOT_SERIALIZED: Final = CallStatus("INTERNAL", "Exception serializing request!")
_NOT_PARSED: Final = CallStatus("INTERNAL", "Exception deserializing response!")
_COLLECTED: Final = CallStatus("CANCELLED", "Cancelled upon garbage collection!")
_Rendezvous: Any = _channel._MultiThreadedRendezvous  # some programs catch gRPC's private classes


def _in_thread(function: Callable[..., Any], *given: Any) -> None:
    threading.Thread(target=function, args=given, name="grpc", daemon=True).start()


def _call_at_end(call: CallEnd, callback: Callable[[], Any]) -> bool:
    if not call.is_over():
        call.on_end.append(partial(_in_thread, callback))
    return not call.is_over()


def _error_of(status: CallStatus, call: OutgoingCall) -> Exception:
    """Return the exception of a blocking call."""
    code = grpc.StatusCode[status.code]
    state = _channel._RPCState((), entries_of(call.metadata), entries_of(status.metadata), code, status.details)
    state.debug_error_string = f"{status.code}:{status.details}"
    error: Exception = _channel._InactiveRpcError(state)
    return error


# --- clients ----------------------------------------------------------------------------------------------------------


class BlockingCall(_Rendezvous):  # type: ignore[misc]  # grpc has no types
    """A call, which is also its own future, the iterator of its responses, and its error."""

    _response: Any = None

    def __init__(self, channel: BlockingChannel, method: StubMethod, call: OutgoingCall) -> None:
        self._sockets, self._method, self._end = channel.sockets, method, call
        self._failure: CallStatus | None = None  # that the status of the call does not show

    def __repr__(self) -> str:
        status = self._failure or self._end.status
        return f"<{self._end!r}: {'open' if status is None else f'StatusCode.{status.code} {status.details}'.strip()}>"

    __str__ = __repr__

    def __hash__(self) -> int:
        return self._end.number

    def __del__(self) -> None:
        if is_in_own_step(self._sockets):
            self._end.abort(_COLLECTED)

    @property
    def contents(self) -> tuple[Any, ...]:
        """Return all that this call holds, for a snapshot. One that could put it back would keep it alive."""
        return self._method, self._end, self._failure, self._response

    def _status(self, timeout: float | None = None) -> CallStatus:
        """Wait until the call is over. A single response is read then."""
        call = self._end
        if not wait(call.is_over, timeout):
            raise grpc.FutureTimeoutError
        if not self._method.streams_responses and call.inbox:
            self._response = self._read()
        assert call.status is not None, "the call is over"
        return self._failure or call.status

    def _read(self) -> Any:
        try:
            return decode(self._end.inbox.pop(0), self._method.deserializer)
        except Exception:
            self._failure = _NOT_PARSED
            self._end.abort(_NOT_PARSED)
            self._end.inbox.clear()
            return None

    def response(self) -> Any:
        """Return the single response, or raise what a blocking call raises."""
        status = self._status()
        if status.code != "OK":
            raise _error_of(status, self._end)
        return self._response

    def __next__(self) -> Any:
        wait(self._end.can_read)
        response = self._read() if self._end.inbox else None
        if response is not None:
            return response
        raise StopIteration if self._status().code == "OK" else self

    next = __next__

    def result(self, timeout: float | None = None) -> Any:
        """Return the response. Raise this call if it has failed."""
        if self.exception(timeout) is not None:
            raise self
        return self._response

    def exception(self, timeout: float | None = None) -> Any:
        """Return this call if it has failed, and None if it has succeeded."""
        status = self._status(timeout)
        if status is CANCELLED:
            raise grpc.FutureCancelledError
        return None if status.code == "OK" else self

    def traceback(self, timeout: float | None = None) -> Any:
        """Return a traceback if the call has failed."""
        try:
            self.result(timeout)
        except grpc.RpcError:
            return sys.exc_info()[2]
        return None

    def done(self) -> bool:
        """Check whether the call is over."""
        return wait(self._end.is_over, 0)

    def running(self) -> bool:
        """Check whether the call is open."""
        return not self.done()

    is_active = running

    def cancel(self) -> bool:
        """Cancel the call. Return False if it was over."""
        io_point(BEFORE_IO)
        return self._end.cancel()

    def cancelled(self) -> bool:
        """Check whether `cancel` has ended the call."""
        return self._end.status is CANCELLED

    def add_callback(self, callback: Callable[[], Any]) -> bool:
        """Call *callback* in a thread when the call is over. Return False if it is over already."""
        return _call_at_end(self._end, callback)

    def add_done_callback(self, fn: Callable[[Any], Any]) -> None:
        """Call fn(this call) when it is over."""
        if not self.add_callback(partial(_call_back, fn, self)):
            fn(self)

    def time_remaining(self) -> float | None:
        """Return the seconds until the deadline."""
        return self._end.time_remaining()

    def initial_metadata(self) -> Any:
        """Wait for the server's metadata, and return it."""
        wait(self._end.has_metadata)
        return entries_of(self._end.metadata)

    def trailing_metadata(self) -> Any:
        """Return the metadata of the status."""
        return entries_of(self._status().metadata)

    def code(self) -> grpc.StatusCode:
        """Return the code of the status."""
        return grpc.StatusCode[self._status().code]

    def details(self) -> str:
        """Return the text of the status."""
        return self._status().details

    debug_error_string = details


read_only_attributes(BlockingCall, "contents")


def _call_back(function: Callable[[Any], Any], call: BlockingCall) -> None:
    """Call a callback of a future. gRPC only logs it if that asks a failed call for its result."""
    try:
        function(call)
    except (grpc.RpcError, grpc.FutureCancelledError) as error:
        if error is not call and not call.cancelled():
            raise


class BlockingCallable:
    """A method of a stub."""

    def __init__(self, channel: BlockingChannel, method: StubMethod) -> None:
        self._channel, self._method = channel, method

    def __call__(self, *given: Any, **named: Any) -> Any:
        """Return the response, or the iterator of the responses."""
        call = self._start(*given, **named)
        return call if self._method.streams_responses else call.response()

    def with_call(self, *given: Any, **named: Any) -> tuple[Any, BlockingCall]:
        """Return the response and the call."""
        call = self._start(*given, **named)
        return call.response(), call

    def future(self, *given: Any, **named: Any) -> BlockingCall:
        """Start a call. It can end before the caller's next line."""
        call = self._start(*given, **named)
        io_point(AFTER_IO)
        return call

    def _start(
        self,
        request: Any = None,
        timeout: float | None = None,
        metadata: Any = None,
        credentials: Any = None,
        wait_for_ready: bool | None = None,
        compression: Any = None,
        request_iterator: Any = None,
    ) -> BlockingCall:
        """Start a call. A thread takes the requests from an iterator, as in gRPC."""
        io_point(BEFORE_IO)
        channel, method = self._channel, self._method
        if channel.is_closed:
            raise ValueError("Cannot invoke RPC on closed channel!")
        call = channel.start(method, timeout, metadata, wait_for_ready)
        if method.streams_requests:
            _in_thread(self._send_all, call, request if request_iterator is None else request_iterator)
        elif send(call, request, method.serializer, channel.max_sent_bytes):
            call.done_writing()
        else:
            call.withdraw(_NOT_SERIALIZED)
            raise _error_of(_NOT_SERIALIZED, call)
        return BlockingCall(channel, method, call)

    def _send_all(self, call: OutgoingCall, requests: Iterator[Any]) -> None:
        while not call.is_over():
            try:
                request = next(requests)
            except StopIteration:
                call.done_writing()
                return
            except Exception:
                call.abort(CallStatus("UNKNOWN", "Exception iterating requests!"))
                return
            if not send(call, request, self._method.serializer, self._channel.max_sent_bytes):
                call.abort(_NOT_SERIALIZED)


class BlockingChannel(ChannelBase, grpc.Channel):  # type: ignore[misc]  # grpc has no types
    """The result of `grpc.insecure_channel`."""

    def __init__(self, target: str, options: Any = None, compression: Any = None) -> None:
        need_scheduler()
        super().__init__(target, options)
        self._subscribers: list[Callable[[Any], Any]] = []

    def callable_for(self, method: StubMethod) -> BlockingCallable:
        """Return what a stub calls."""
        return BlockingCallable(self, method)

    def subscribe(self, callback: Callable[[Any], Any], try_to_connect: bool = False) -> None:
        """Call *callback* with the connectivity, now and when it changes."""
        if try_to_connect:
            self.connect()
        self._subscribers.append(callback)
        _in_thread(callback, self.connectivity)

    def unsubscribe(self, callback: Callable[[Any], Any]) -> None:
        """Stop calling *callback*."""
        self._subscribers = [one for one in self._subscribers if one != callback]

    def set_connectivity(self, *, is_ready: bool) -> None:
        """Note whether the last call has reached the server, and tell the subscribers of a change."""
        before = self.connectivity
        super().set_connectivity(is_ready=is_ready)
        for callback in self._subscribers if self.connectivity is not before else ():
            _in_thread(callback, self.connectivity)

    def close(self) -> None:
        """Cancel the open calls."""
        io_point(BEFORE_IO)
        self.close_calls()

    def __enter__(self) -> BlockingChannel:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()


# --- servers ----------------------------------------------------------------------------------------------------------


class _ClientHasGone(grpc.RpcError):  # type: ignore[misc]  # grpc has no types
    """The iterator of requests raises it when the call has ended early."""


class BlockingContext(ContextBase, grpc.ServicerContext):  # type: ignore[misc]  # grpc has no types
    """The context of a handler on a thread. It is also the iterator of its requests."""

    def is_active(self) -> bool:
        """Check whether the call is open. Another event can come first, so the client may have gone."""
        return not wait(self.call.is_over, 0)

    def time_remaining(self) -> float:
        """Return the seconds until the deadline, which is very far if there is none."""
        left_s = self.call.time_remaining()
        return 1e9 * NEVER_S if left_s is None else left_s

    def cancel(self) -> None:
        """End the call."""
        self.call.abort(CallStatus("CANCELLED", "CANCELLED"))

    def add_callback(self, callback: Callable[[], Any]) -> bool:
        """Call *callback* in a thread when the call is over. Return False if it is over already."""
        return _call_at_end(self.call, callback)

    def send_initial_metadata(self, initial_metadata: Any) -> None:
        """Send metadata. Raise ValueError after the first response."""
        if self.call.was_cancelled:
            raise _ClientHasGone
        if not self.post_metadata(initial_metadata):
            raise ValueError("Initial metadata no longer allowed!")

    def details(self) -> bytes | None:
        """Return the text that was set, as bytes."""
        return None if self._details is None else self._details.encode()

    def abort(self, code: grpc.StatusCode, details: str) -> NoReturn:
        """End the handler with a status."""
        is_error = code != grpc.StatusCode.OK
        self.set_code(code if is_error else grpc.StatusCode.UNKNOWN)
        self.set_details(details if is_error else "")
        self.is_aborted = True
        raise Exception  # as in gRPC, so `except Exception` catches it

    def abort_with_status(self, status: Any) -> NoReturn:
        """End the handler with a `grpc.Status`."""
        self.set_trailing_metadata(status.trailing_metadata)
        self.abort(status.code, status.details)

    def __iter__(self) -> BlockingContext:
        return self

    def __next__(self) -> Any:
        call = self.call
        wait(call.can_read)
        if call.is_over():
            raise _ClientHasGone if call.was_cancelled else StopIteration
        if not call.inbox:
            raise StopIteration
        try:
            return decode(call.inbox.pop(0), self.handler.request_deserializer)
        except Exception:
            self.finish(grpc.StatusCode.INTERNAL, "Exception deserializing request!")
            raise _ClientHasGone from None

    def run(self) -> None:
        """Run the handler, and send what it returns."""
        handler, doing = self.handler, "calling application"
        try:
            request = self if handler.request_streaming else self._single_request()
            result = behavior_of(handler)(request, self)
            doing = "iterating responses"
            if handler.response_streaming:
                self._respond_with_all(result)
            else:
                self.respond(result)
        except Exception as error:
            if not self.is_aborted:
                self.note_error(error)
            self.fail(error, doing)
        else:
            self.finish()

    def fail(self, error: Exception, doing: str) -> None:
        """Send the status for an exception of the handler."""
        self.finish(grpc.StatusCode.UNKNOWN, f"Exception {doing}: {error}")

    def _single_request(self) -> Any:
        if self.call.inbox and not self.call.is_over():
            request = self.call.inbox.pop(0)  # a wait would be a needless point for a switch
            try:
                return decode(request, self.handler.request_deserializer)
            except Exception:
                self.call.inbox.insert(0, request)
        for request in self:
            return request
        self.finish(grpc.StatusCode.UNIMPLEMENTED, f'"{self.call.path}" requires exactly one request message.')
        raise _ClientHasGone

    def _respond_with_all(self, responses: Iterator[Any]) -> None:
        while not self.call.is_over():
            response = next(responses, None)
            if response is None:
                return
            self.respond(response)


class BlockingServer(ServerBase, grpc.Server):  # type: ignore[misc]  # grpc has no types
    """A server whose handlers run in a pool."""

    def __init__(
        self,
        thread_pool: Any,
        handlers: Any = None,
        interceptors: Any = None,
        options: Any = None,
        maximum_concurrent_rpcs: int | None = None,
        compression: Any = None,
        xds: bool = False,
    ) -> None:
        need_scheduler()
        super().__init__(thread_pool, handlers, interceptors, options, maximum_concurrent_rpcs)

    def start(self) -> None:
        """Accept calls from now on."""
        if self.is_serving or self.has_stopped:
            raise ValueError("Cannot start already-started server!")
        self.is_serving = True

    def stop(self, grace: float | None) -> threading.Event:
        """Accept no more calls, and end the open ones after *grace* seconds. Return an event for that."""
        self.close_ports()
        has_ended = threading.Event()
        if grace and self.open:
            _in_thread(self._end_calls, grace, has_ended)
        else:
            self.abort_calls()
            has_ended.set()
        return has_ended

    def _end_calls(self, grace: float, has_ended: threading.Event) -> None:
        wait(self.has_ended, grace)
        self.abort_calls()
        has_ended.set()

    def wait_for_termination(self, timeout: float | None = None) -> bool:
        """Wait until the server has stopped. Return True if *timeout* has passed first."""
        return not wait(self.has_ended, timeout)

    def begin(self, call: IncomingCall) -> None:
        """Hand *call* to the pool, in a thread since that takes locks. Each call has context variables of its own."""
        _in_thread(self.pool.submit, contextvars.Context().run, self._handle, call)

    def _handle(self, call: IncomingCall) -> None:
        try:
            handler = self._intercept(0, details_of(call))
        except Exception:
            call.finish(CallStatus("UNKNOWN", "Error in service handler!"))
        else:
            call.finish(NO_METHOD) if handler is None else BlockingContext(self, call, handler).run()
        finally:
            self.note_return()

    def _intercept(self, place: int, details: Any) -> Any:
        if place == len(self.interceptors):
            return self.handler_of(details)
        return self.interceptors[place].intercept_service(partial(self._intercept, place + 1), details)
