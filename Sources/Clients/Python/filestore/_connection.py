"""One HTTP/2 connection to a node, on the h2 library."""

import asyncio
import ssl
from collections import deque
from collections.abc import Iterable
from typing import Any, Self, cast

import h2.config
import h2.connection
import h2.errors
import h2.events
import h2.exceptions
import h2.settings

from ._configuration import Endpoint
from ._messages import AttemptFailure, Lost, NotSent, NotTrusted

# FileStore's own settings (Docs/API.md, "Authentication" and "Client-side routing").
_SETTING_INDEXED_AUTHORIZATION = 0xF5A1
_SETTING_LANE = 0xF5A2
# The bytes that a stream buffers for a reader that does not read.
_STREAM_WINDOW = 1 << 20
_CONNECTION_WINDOW = 1 << 24
_STREAMS_MAX = 128
_STREAM_ID_MAX = (1 << 31) - 1
# The seconds of silence after which a node gets a ping, and after which it counts as failed.
_PING_AFTER = 2
_FAILED_AFTER = 5


class _Session(h2.connection.H2Connection):
    def _receive_goaway_frame(self, frame: Any) -> tuple[list[Any], list[h2.events.Event]]:
        # h2 rejects every frame after a GOAWAY, but a node that stops still sends the responses that it owes.
        event = h2.events.ConnectionTerminated()
        event.last_stream_id = frame.last_stream_id
        return [], [event]


class Stream:
    """One request and its response. Its methods raise `AttemptFailure` once the stream has broken."""

    def __init__(self, connection: "Connection", number: int) -> None:
        self.connection = connection
        self.number = number
        self.headers: dict[str, str] | None = None
        self.chunks: deque[bytes] = deque()
        self.is_complete = False
        self.failure: AttemptFailure | None = None
        self.changed = asyncio.Event()

    async def send(self, body: bytes) -> None:
        """Sends the request's body. It stops early if the node has already responded."""
        rest = memoryview(body)
        while rest and self.headers is None:
            count = 0 if self.failure else self.connection.send_data(self, rest)
            rest = rest[count:]
            if count == 0:
                await self._wait()

    async def read_headers(self) -> dict[str, str]:
        while self.headers is None:
            await self._wait()
        return self.headers

    async def read(self) -> bytes:
        """Returns the next part of the response's body, which is empty at its end."""
        while not self.chunks and not self.is_complete:
            await self._wait()
        data = b"".join(self.chunks)
        self.chunks.clear()
        self.connection.grant_credit(self, len(data))
        return data

    async def read_all(self) -> bytes:
        parts = []
        while part := await self.read():
            parts.append(part)
        return b"".join(parts)

    def close(self) -> None:
        self.connection.release(self)

    def fail(self, failure: AttemptFailure) -> None:
        self.failure = self.failure or failure
        self.changed.set()

    async def _wait(self) -> None:
        if self.failure:
            raise self.failure
        self.changed.clear()
        await self.changed.wait()


class Connection(asyncio.Protocol):
    """Multiplexes streams. A stream whose reader pauses holds up only itself."""

    def __init__(self, endpoint: Endpoint, lane: int | None) -> None:
        self.endpoint = endpoint
        self.reads = 0
        """The number of times that data has arrived. It shows whether the node has been silent."""
        self.closed = asyncio.Event()
        self.has_missed_ping = False
        self._silent_seconds = 0
        self._session = _Session(h2.config.H2Configuration(validate_outbound_headers=False, normalize_inbound_headers=False))
        settings: dict[Any, int] = {
            h2.settings.SettingCodes.ENABLE_PUSH: 0,
            h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: _STREAM_WINDOW,
        }
        if lane is not None:
            settings[_SETTING_LANE] = lane
        self._session.local_settings = h2.settings.Settings(client=True, initial_values=settings)
        self._transport: asyncio.Transport | None = None
        self._streams: dict[int, Stream] = {}
        self._is_draining = False
        self._has_settings = False
        self._opened_or_closed = asyncio.Event()
        self._cause: BaseException | None = None

    @classmethod
    async def open(cls, endpoint: Endpoint, lane: int | None, tls: ssl.SSLContext | None, timeout: float) -> Self:
        """Returns once the node has sent its settings. Raises `NotSent`."""
        connection = cls(endpoint, lane)
        try:
            async with asyncio.timeout(timeout):
                await asyncio.get_running_loop().create_connection(lambda: connection, endpoint.host, endpoint.port, ssl=tls)
                try:
                    await connection._opened_or_closed.wait()
                except asyncio.CancelledError:
                    connection.abort("the connection was not needed")
                    raise
        except TimeoutError:
            raise NotSent(f"{endpoint}: no connection within {timeout} s") from None
        except OSError as error:
            connection._cause = error
        if connection._has_settings:
            return connection
        cause = connection._cause
        # TLS 1.3 rejects a client's certificate after the handshake, with an alert.
        is_untrusted = isinstance(cause, ssl.SSLCertVerificationError) or isinstance(cause, ssl.SSLError) and "ALERT" in str(cause)
        raise (NotTrusted if is_untrusted else NotSent)(f"{endpoint}: {str(cause or '') or 'the connection was closed'}")

    @property
    def has_free_stream(self) -> bool:
        limit = min(self._session.remote_settings.max_concurrent_streams, _STREAMS_MAX)
        return not self._is_draining and len(self._streams) < limit

    @property
    def indexes_authorization(self) -> bool:
        """Whether the node accepts `fs-authorization`, which HPACK sends only once."""
        return _SETTING_INDEXED_AUTHORIZATION in self._session.remote_settings

    def start(self, headers: Iterable[tuple[str, str]], has_body: bool) -> Stream:
        """Sends the headers of a request. The caller must close the stream."""
        assert self.has_free_stream, "the pool returns a connection that has a free stream"
        stream = Stream(self, self._session.get_next_available_stream_id())
        self._session.send_headers(stream.number, headers, end_stream=not has_body)
        self._streams[stream.number] = stream
        self._is_draining = stream.number == _STREAM_ID_MAX
        if not has_body:
            self._flush()
        return stream

    def start_pinging(self) -> None:
        """From now on, closes the connection if it has streams and the node does not respond to a ping."""
        asyncio.get_running_loop().call_later(1, self._check_silence)

    def _check_silence(self) -> None:
        # Counting the calls instead of the time keeps a pause of this process from counting against the node.
        self._silent_seconds = self._silent_seconds + 1 if self._streams else 0
        if self._silent_seconds == _PING_AFTER:
            self._session.ping(bytes(8))
            self._flush()
        elif self._silent_seconds == _FAILED_AFTER:
            self.has_missed_ping = True
            self.abort("the node did not respond to a ping")
        if self._transport:
            self.start_pinging()

    def abort(self, reason: str) -> None:
        """Closes the connection. Its requests count as lost."""
        self._is_draining = True
        for stream in self._streams.values():
            stream.fail(Lost(f"{self.endpoint}: {reason}"))
        self._streams.clear()
        self._close_if_drained()

    # The calls of a stream

    def send_data(self, stream: Stream, rest: memoryview) -> int:
        """Sends as much of the rest of a body as flow control allows in one frame, and returns that number of bytes."""
        count = min(len(rest), self._session.local_flow_control_window(stream.number), self._session.max_outbound_frame_size)
        if count > 0:
            self._session.send_data(stream.number, bytes(rest[:count]), end_stream=count == len(rest))
        self._flush()
        return max(count, 0)

    def grant_credit(self, stream: Stream, count: int) -> None:
        if count > 0 and not stream.is_complete and not stream.failure:
            self._session.increment_flow_control_window(count, stream.number)
            self._flush()

    def release(self, stream: Stream) -> None:
        if self._streams.pop(stream.number, None) is None:
            return
        known = self._session.streams.get(stream.number)
        if known is not None and not known.closed:
            self._session.reset_stream(stream.number, h2.errors.ErrorCodes.CANCEL)
            self._flush()
        self._close_if_drained()

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._session.initiate_connection()
        self._flush()

    def data_received(self, data: bytes) -> None:
        self.reads += 1
        self._silent_seconds = 0
        try:
            events = self._session.receive_data(data)
        except h2.exceptions.ProtocolError as error:
            self._cause = error
            return self.abort(f"invalid HTTP/2: {error!r}")
        for event in events:
            self._handle(event)
        # Only the windows of the streams limit the buffers.
        missing = _CONNECTION_WINDOW - self._session.inbound_flow_control_window
        if missing > _CONNECTION_WINDOW // 2:
            self._session.increment_flow_control_window(missing)
        self._flush()
        self._close_if_drained()

    def connection_lost(self, exc: Exception | None) -> None:
        self._cause = self._cause or exc
        self.abort(str(exc or "the connection was closed"))
        self._opened_or_closed.set()
        self.closed.set()

    def _handle(self, event: h2.events.Event) -> None:
        if stream := self._streams.get(getattr(event, "stream_id", 0)):
            self._handle_stream_event(event, stream)
        elif isinstance(event, h2.events.ConnectionTerminated):
            self._is_draining = True
            for stream in self._streams.values():
                if event.last_stream_id is not None and stream.number > event.last_stream_id:
                    stream.fail(NotSent(f"{self.endpoint}: the node is stopping"))
        elif isinstance(event, (h2.events.RemoteSettingsChanged, h2.events.WindowUpdated)):
            self._has_settings = True
            self._opened_or_closed.set()
            for stream in self._streams.values():
                stream.changed.set()

    def _handle_stream_event(self, event: h2.events.Event, stream: Stream) -> None:
        if isinstance(event, h2.events.ResponseReceived):
            stream.headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in event.headers}
        elif isinstance(event, h2.events.DataReceived) and event.data:
            stream.chunks.append(event.data)
        elif isinstance(event, h2.events.StreamEnded):
            stream.is_complete = True
        elif isinstance(event, h2.events.StreamReset):
            failure = NotSent if event.error_code == h2.errors.ErrorCodes.REFUSED_STREAM else Lost
            stream.fail(failure(f"{self.endpoint}: the stream was reset with {event.error_code!r}"))
        stream.changed.set()

    def _flush(self) -> None:
        data = self._session.data_to_send()
        if data and self._transport and not self._transport.is_closing():
            self._transport.write(data)

    def _close_if_drained(self) -> None:
        if self._is_draining and not self._streams and self._transport:
            self._transport.abort()
            self._transport = None
