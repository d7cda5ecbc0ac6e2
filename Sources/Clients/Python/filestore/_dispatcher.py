"""Sends a request, to as many nodes as it takes, until it has a final result."""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Mapping

from . import _configuration, _retries
from ._coding import quote
from ._configuration import CallReport, Configuration, Token
from ._connection import Stream
from ._errors import Closed, ConfigurationError, OutcomeUnknown, Unavailable
from ._messages import AttemptFailure, Lost, NotSent, Outcome, Request, Response, Safety
from ._pool import Pool
from ._router import Route, Router

# How long to wait for a response beyond the timeout that was sent to the node.
_RESPONSE_GRACE = 0.5
_NODE_TIMEOUT_MAX = 120.0
_WRITES_MAX = 1024


class Dispatcher:
    """Owns the connections, the routes and the idempotency keys of one client, on one event loop.

    Every request ends within its timeout and `_RESPONSE_GRACE`. One that is not safe to execute twice is sent again only
    if it certainly was not executed.
    """

    def __init__(self, configuration: Configuration) -> None:
        self.configuration = configuration
        endpoints = _configuration.parse_endpoints(configuration)
        for name in ("timeout", "attempt_timeout", "connect_timeout"):
            _configuration.check_timeout(name, getattr(configuration, name))
        tls = _configuration.TLSFiles(configuration)
        self._scheme = "https" if tls.is_secure else "http"
        self._authorization = _configuration.authorization(configuration.identity)
        scope = {"fs-database": configuration.database, "fs-schema": configuration.schema}
        self._scope = [(name, quote(value)) for name, value in scope.items() if value is not None]
        self._calls = Pool(tls, configuration.connect_timeout)
        # A node rejects reads on a connection that has unread responses, as that of a slow watcher does.
        self._streams = Pool(tls, configuration.connect_timeout, pings=True)
        self._router = Router(endpoints, configuration.routes_to_leaders, self._calls, self.send)
        self._slots = _retries.WriteSlots()
        self._writers = asyncio.Semaphore(_WRITES_MAX)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._is_closed = False

    async def send(self, request: Request, timeout: float | None = None) -> Response:
        """Returns a successful response, or raises a `FileStoreError`."""
        deadline = time.monotonic() + (timeout or self.configuration.timeout)
        if request.safety is not Safety.KEYED:
            return (await self._run(request, {}, deadline, self._calls, _read_body))[0]
        try:
            async with asyncio.timeout(deadline - time.monotonic()):
                await self._writers.acquire()
        except TimeoutError:
            raise Unavailable(f"The write was not sent, because {_WRITES_MAX} others were in progress until its timeout.") from None
        try:
            with self._slots.take() as headers:
                return (await self._run(request, headers, deadline, self._calls, _read_body))[0]
        finally:
            self._writers.release()

    async def open_stream(self, request: Request, timeout: float) -> Stream:
        """Returns once the headers of a successful response have arrived. The caller reads the stream and closes it."""
        return (await self._run(request, {}, time.monotonic() + timeout, self._streams, _leave_body))[1]

    def report_silence(self, stream: Stream) -> None:
        """Makes the next request avoid the node of a stream that has stopped sending."""
        stream.connection.abort("the node has stopped sending")
        self.avoid_node(stream)

    def avoid_node(self, stream: Stream) -> None:
        """Makes the next request avoid the node of a stream."""
        self._router.avoid(stream.connection.endpoint)

    async def close(self) -> None:
        self._is_closed = True
        await self._router.close()
        await self._calls.close()
        await self._streams.close()

    def _check_usable(self) -> None:
        if self._is_closed:
            raise Closed("The client was closed.")
        self._loop = self._loop or asyncio.get_running_loop()
        if self._loop is not asyncio.get_running_loop():
            raise ConfigurationError("An AsyncClient belongs to one event loop. Create another client for this loop.")

    async def _run(
        self, request: Request, headers: Mapping[str, str], deadline: float, pool: Pool, receive: "_Receiver"
    ) -> tuple[Response, Stream]:
        self._check_usable()
        report = CallReport(request.operation, request.table)
        started = time.monotonic()
        try:
            return await self._retry(request, headers, deadline, pool, receive, report)
        except BaseException as error:
            report.error = error
            raise
        finally:
            report.seconds = time.monotonic() - started
            if self.configuration.on_call:
                self.configuration.on_call(report)

    async def _retry(
        self, request: Request, headers: Mapping[str, str], deadline: float, pool: Pool, receive: "_Receiver", report: CallReport
    ) -> tuple[Response, Stream]:
        preferred = request.coordinator
        is_in_doubt = False
        while True:
            route = self._router.route(request, preferred)
            outcome: Outcome
            try:
                outcome, stream = await self._attempt(request, headers, route, deadline, pool, receive)
            except AttemptFailure as failure:
                outcome = failure
            _record(report, route, outcome)
            if request.on_response and isinstance(outcome, Response):
                request.on_response(outcome)
            preferred = self._router.learn(request, route, outcome)
            if isinstance(outcome, Response) and outcome.status < 400:
                return outcome, stream
            is_in_doubt = is_in_doubt or _retries.may_have_executed(outcome)
            pause = _retries.pause_before_retry(request, outcome, report.attempts, len(self._router.nodes))
            if pause is None or time.monotonic() + pause >= deadline:
                raise _retries.final_error(request, outcome, is_in_doubt)
            await asyncio.sleep(pause)
            if self._is_closed and is_in_doubt and request.safety is not Safety.READ:
                raise OutcomeUnknown("The client was closed after the request had been sent. It may have been executed.")
            self._check_usable()

    async def _attempt(
        self, request: Request, headers: Mapping[str, str], route: Route, deadline: float, pool: Pool, receive: "_Receiver"
    ) -> tuple[Response, Stream]:
        try:
            async with asyncio.timeout(deadline - time.monotonic()):
                connection = await pool.connection(route.endpoint, route.lane)
        except TimeoutError:
            raise NotSent(f"{route.endpoint}: timed out waiting for a connection") from None
        limit = _NODE_TIMEOUT_MAX if request.is_long else min(self.configuration.attempt_timeout, _NODE_TIMEOUT_MAX)
        seconds = max(0.001, min(limit, deadline - time.monotonic()))
        fields = [*self._fields(request, route, seconds, connection.indexes_authorization), *headers.items()]
        reads = connection.reads
        stream = connection.start(fields, has_body=bool(request.body))
        try:
            async with asyncio.timeout(seconds + _RESPONSE_GRACE):
                await stream.send(request.body)
                received = await stream.read_headers()
                status = int(received[":status"])
                body = await (receive if status < 400 else _read_body)(stream)
                return Response(status, received, body, route.endpoint), stream
        except BaseException as error:
            stream.close()
            if not isinstance(error, TimeoutError):
                raise
        # Each other request to a node that hangs would cost another timeout.
        if connection.reads == reads:
            pool.abort(route.endpoint, "the node sent nothing before an attempt timed out")
        raise Lost(f"{route.endpoint}: timed out waiting for a response")

    def _fields(self, request: Request, route: Route, seconds: float, indexes_authorization: bool) -> list[tuple[str, str]]:
        fields = [
            (":method", request.method),
            (":scheme", self._scheme),
            (":authority", str(route.endpoint)),
            (":path", request.target),
            ("fs-timeout-ms", str(int(seconds * 1000))),
            *self._scope,
            *request.headers.items(),
        ]
        if self._authorization:
            is_indexed = indexes_authorization and isinstance(self.configuration.identity, Token)
            fields.append(("fs-authorization" if is_indexed else "authorization", self._authorization))
        if request.body:
            fields.append(("content-length", str(len(request.body))))
        if route.is_direct:
            fields.append(("fs-route", "direct"))
        return fields


_Receiver = Callable[[Stream], Awaitable[bytes]]


async def _read_body(stream: Stream) -> bytes:
    with contextlib.closing(stream):
        return await stream.read_all()


async def _leave_body(stream: Stream) -> bytes:
    return b""


def _record(report: CallReport, route: Route, outcome: Outcome) -> None:
    report.attempts += 1
    report.node = str(route.endpoint)
    report.is_direct = route.is_direct
    if isinstance(outcome, Response):
        report.status = outcome.status
        report.redirects += outcome.status == 421
        report.is_replayed = outcome.is_replayed
