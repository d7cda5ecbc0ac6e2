"""An asynchronous HTTP/2 client for the JSON API and gRPC, which follows the retry rules of Docs/API.md."""

import asyncio
import asyncio.sslproto
import itertools
import json
import time

import h2.config
import h2.connection
import h2.events
import h2.exceptions

# Seconds for one attempt of the load. Operations wait for longer than any fault lasts, because an abandoned attempt could
# still be executed after their next step.
ATTEMPT, LONG_ATTEMPT = 2, 40
# Seconds that a response may arrive after the timeout that the node was given.
GRACE = 0.5
# Errors that are about the data, so that there is no reason to try another node.
CONFLICTS = {"serialization-failure", "deadlock", "transaction-expired", "snapshot-too-old"}

# asyncio allocates a read buffer of this size for each TLS connection, by default 256 KiB.
asyncio.sslproto.SSLProtocol.max_size = 32 << 10


class Transient(Exception):
    """A failure that a fault can explain, so that the operation should be repeated."""


class Reply:
    """A response, or the lack of one. `code` and `retry` are those of Docs/API.md, and None after a success."""

    def __init__(self, headers=None, body=b"", code=None, retry=None, detail=""):
        self.headers, self.body, self.code, self.retry, self.detail = headers or {}, body, code, retry, detail
        if self.headers.get("grpc-status", "0") != "0":
            self.code, self.retry = headers.get("fs-error", "internal"), headers.get("fs-error-retry", "unknown")
            self.detail = headers.get("grpc-message", "")
        elif int(self.headers.get(":status", 0)) >= 400:
            problem = self.json
            self.code, self.retry, self.detail = problem["code"], problem["retry"], problem["detail"]
        # Whether this attempt, or an earlier one of the same call, may have been executed despite its error.
        self.is_in_doubt = self.retry == "unknown"

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def pause(self):
        """Seconds to wait before a retry."""
        return int(self.headers.get("retry-after", 1)) if self.retry == "later" else 0.05

    def __str__(self):
        return f"{self.code}: {self.detail}" if self.code else "success"


class Connection(asyncio.Protocol):
    """An HTTP/2 connection that carries one request at a time. Its coroutines raise `ConnectionError` once it is closed."""

    def __init__(self):
        self._h2 = h2.connection.H2Connection(h2.config.H2Configuration(
            header_encoding="latin-1", validate_outbound_headers=False, normalize_outbound_headers=False))
        self._transport = None
        self._changed = asyncio.Event()
        self.closed = asyncio.Event()
        # The response so far. Trailers are added to the headers.
        self.headers, self.body, self.has_ended = {}, bytearray(), True

    def connection_made(self, transport):
        self._transport = transport
        self._h2.initiate_connection()
        transport.write(self._h2.data_to_send())

    def connection_lost(self, _):
        self.closed.set()
        self._changed.set()

    def close(self):
        self._transport.abort()
        self.connection_lost(None)

    def data_received(self, data):
        try:
            events = self._h2.receive_data(data)
        except h2.exceptions.ProtocolError:
            # h2 accepts no frame after a GOAWAY, although the last response may follow it.
            return self.close()
        for event in events:
            if isinstance(event, (h2.events.ResponseReceived, h2.events.TrailersReceived)):
                self.headers.update(event.headers)
            elif isinstance(event, h2.events.DataReceived):
                self.body += event.data
                self._h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, h2.events.StreamEnded):
                self.has_ended = True
            elif isinstance(event, (h2.events.StreamReset, h2.events.ConnectionTerminated)):
                return self.close()
        self._transport.write(self._h2.data_to_send())
        self._changed.set()

    async def receive(self):
        """Waits for more frames."""
        if self.closed.is_set():
            raise ConnectionError("the connection is closed")
        self._changed.clear()
        await self._changed.wait()

    async def send(self, headers, body):
        self.headers, self.body, self.has_ended = {}, bytearray(), False
        stream = self._h2.get_next_available_stream_id()
        self._h2.send_headers(stream, headers, end_stream=not body)
        while body and not self.closed.is_set():
            size = min(self._h2.local_flow_control_window(stream), self._h2.max_outbound_frame_size)
            if size:
                self._h2.send_data(stream, body[:size], end_stream=len(body) <= size)
                body = body[size:]
            else:
                self._transport.write(self._h2.data_to_send())
                await self.receive()
        self._transport.write(self._h2.data_to_send())


class Session:
    """One client with one connection. After a failed attempt, it moves to the next node unless it `stays`."""

    def __init__(self, site, token=None, node=1, seconds=LONG_ATTEMPT, stays=False, on_error=None):
        self.site, self.node, self.connection = site, node, None
        self._token, self._seconds, self._stays, self._on_error = token or site.token, seconds, stays, on_error

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    @property
    def is_connected(self):
        return self.connection is not None and not self.connection.closed.is_set()

    def close(self):
        if self.is_connected:
            self.connection.close()

    def move(self, node=None):
        self.close()
        if not self._stays:
            self.node = node or self.node % len(self.site.nodes) + 1

    async def connect(self):
        """Connects unless the session is connected. Returns whether it is."""
        if not self.is_connected:
            try:
                async with asyncio.timeout(self._seconds) as timeout, self.site.handshakes[self.node]:
                    timeout.reschedule(time.monotonic() + self._seconds)
                    _, self.connection = await asyncio.get_running_loop().create_connection(
                        Connection, "127.0.0.1", self.site.ports[self.node - 1], ssl=self.site.http2_context)
            except OSError:
                self.move()
        return self.is_connected

    async def send(self, method, path, body=None, headers=None):
        """Sends a request on the open connection. `body` is bytes, or a value for JSON."""
        if body is not None and not isinstance(body, bytes):
            body = json.dumps(body).encode()
        await self.connection.send([
            (":method", method), (":scheme", "https"), (":authority", "localhost"), (":path", path),
            ("authorization", f"Bearer {self._token}"), ("fs-timeout-ms", str(self._seconds * 1000)),
            *(headers or {}).items()], body)

    async def attempt(self, method, path, body=None, headers=None):
        """Sends a request once, and returns its `Reply`."""
        node = self.node
        reply = await self._exchange(method, path, body, headers)
        if reply.code:
            reply.detail = f"{reply.detail} ({method} {path} at {self.site.label(node)})".lstrip()
        if reply.code == "internal":
            self.site.results.check("responses", [str(reply)])
        if reply.retry not in (None, "never"):
            if self._on_error:
                self._on_error(reply.code)
            if self.node == node and reply.code not in CONFLICTS:
                self.move()
        return reply

    async def _exchange(self, method, path, body, headers):
        if not await self.connect():
            return Reply(code="connection-failed", retry="elsewhere")
        try:
            async with asyncio.timeout(self._seconds + GRACE):
                await self.send(method, path, body, headers)
                while not self.connection.has_ended:
                    await self.connection.receive()
        except TimeoutError:
            return Reply(code="no-response", retry="unknown")
        except ConnectionError:
            return Reply(code="connection-lost", retry="unknown")
        return Reply(self.connection.headers, bytes(self.connection.body))

    async def call(self, deadline, method, path, body=None, headers=None):
        """Repeats a request, which must be safe to repeat, until it has a final result or the deadline has passed."""
        is_in_doubt = False
        for attempts in itertools.count(1):
            reply = await self.attempt(method, path, body, headers)
            is_in_doubt = reply.is_in_doubt = is_in_doubt or reply.is_in_doubt
            # Back off whenever all nodes have been tried.
            pause = max(reply.pause, 0.5 if attempts % len(self.site.nodes) == 0 else 0)
            if reply.retry in (None, "never") or time.monotonic() + pause > deadline:
                return reply
            await asyncio.sleep(pause)

    async def expect(self, method, path, body=None, headers=None, allow=()):
        """Sends a request once. Raises `Transient` for any error whose code is not in `allow`."""
        reply = await self.attempt(method, path, body, headers)
        if reply.code and reply.code not in allow:
            raise Transient(str(reply))
        return reply

    async def sql(self, statement):
        return await self.expect("POST", "/v1/sql", {"statement": statement})
