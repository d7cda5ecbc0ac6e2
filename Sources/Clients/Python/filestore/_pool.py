"""The open connections of a client."""

import asyncio

from ._configuration import Endpoint, TLSFiles
from ._connection import Connection
from ._messages import NotSent


class Pool:
    """Keeps a connection for each node and lane in use, and opens another whenever all their streams are taken.

    No request waits for a stream, so requests that wait for a lock cannot hold up the transaction that has it.
    """

    def __init__(self, tls: TLSFiles, connect_timeout: float, *, pings: bool = False) -> None:
        self._pings = pings
        self._tls = tls
        self._connect_timeout = connect_timeout
        self._connections: dict[tuple[Endpoint, int | None], list[Connection]] = {}
        self._opening: dict[tuple[Endpoint, int | None], asyncio.Task[NotSent | None]] = {}
        self._is_closed = False

    async def connection(self, endpoint: Endpoint, lane: int | None) -> Connection:
        """Returns a connection that has a free stream until the caller next awaits. Raises `NotSent`."""
        key = (endpoint, lane)
        has_opened = False
        while not self._is_closed:
            connections = self._connections.get(key, [])
            for connection in connections:
                if connection.has_free_stream:
                    return connection
            if has_opened and all(connection.closed.is_set() for connection in connections):
                raise NotSent(f"{endpoint}: the connection was closed")
            if key not in self._opening:
                self._opening[key] = asyncio.create_task(self._open(endpoint, lane))
            # Other calls wait for the same task, so cancelling this one must not cancel it.
            opening = self._opening[key]
            await asyncio.wait([opening])
            if not opening.cancelled() and (failure := opening.result()):
                raise type(failure)(*failure.args)
            has_opened = True
        raise NotSent("the client was closed")

    def abort(self, endpoint: Endpoint, reason: str) -> None:
        """Closes all connections to a node."""
        for (known, _), connections in self._connections.items():
            if known == endpoint:
                for connection in connections:
                    connection.abort(reason)

    async def close(self) -> None:
        self._is_closed = True
        for task in self._opening.values():
            task.cancel()
        await asyncio.gather(*self._opening.values(), return_exceptions=True)
        connections = [connection for group in self._connections.values() for connection in group]
        for connection in connections:
            connection.abort("the client was closed")
        for connection in connections:
            await connection.closed.wait()

    async def _open(self, endpoint: Endpoint, lane: int | None) -> NotSent | None:
        key = (endpoint, lane)
        try:
            connection = await Connection.open(endpoint, lane, self._tls.current_context(), self._connect_timeout)
        except NotSent as failure:
            return failure
        finally:
            del self._opening[key]
        if not connection.has_free_stream:
            connection.abort("it accepts no requests")
            return NotSent(f"{endpoint}: the node accepts no requests")
        if self._pings:
            connection.start_pinging()
        self._connections[key] = [known for known in self._connections.get(key, []) if not known.closed.is_set()] + [connection]
        return None
