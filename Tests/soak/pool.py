"""The connection pool that the HTTP clients share, as the threads of an application do."""

import asyncio
import collections

from session import ATTEMPT, Session, Transient


class Pool:
    """Keeps at least `size` connections open while all nodes are up, the same number to each."""

    def __init__(self, site, size):
        self.site, self._size_per_node = site, -(-size // len(site.nodes))
        # By node. `_open` includes the connections that are in use, and both may include some that have just closed.
        self._open = {node: set() for node in site.nodes}
        self._idle = {node: collections.deque() for node in site.nodes}

    def __len__(self):
        return sum(self._count(node) for node in self._open)

    def _count(self, node):
        self._open[node] = {one for one in self._open[node] if not one.closed.is_set()}
        return len(self._open[node])

    def take(self, node):
        """Returns the connection to this node that has been idle longest, or None."""
        idle = self._idle[node]
        while idle and idle[0].closed.is_set():
            idle.popleft()
        return idle.popleft() if idle else None

    def put(self, node, connection):
        """Accepts a new connection or a borrowed one, even if the pool is full, because a retry may need it."""
        self._open[node].add(connection)
        self._idle[node].append(connection)

    async def fill(self):
        """Opens the missing connections. Raises `Transient` if a node does not accept them all."""
        await asyncio.gather(*(self._fill(node, pause=0) for node in self._open))
        for node in self._open:
            if self._count(node) < self._size_per_node:
                raise Transient(f"{self.site.label(node)} accepted {self._count(node)} of {self._size_per_node} connections")

    async def _fill(self, node, pause):
        while self._count(node) < self._size_per_node:
            session = Session(self.site, node=node, seconds=ATTEMPT, stays=True)
            if not await session.connect():
                return
            self.put(node, session.connection)
            await asyncio.sleep(pause)

    async def maintain(self):
        """Replaces closed connections and closes surplus ones, slowly enough not to delay the requests. Never returns."""

        async def maintain(node):
            while True:
                await self._fill(node, pause=0.02)
                if self._count(node) > self._size_per_node and (surplus := self.take(node)):
                    surplus.close()
                await asyncio.sleep(0.2)

        await asyncio.gather(*map(maintain, self._open))

    def close(self):
        for connections in self._open.values():
            for connection in connections:
                connection.close()


class PooledSession(Session):
    """Borrows its connection from a pool, and opens one only if the pool has none to its node."""

    def __init__(self, pool, token, node, on_error):
        super().__init__(pool.site, token, node, ATTEMPT, on_error=on_error)
        self._pool = pool

    async def connect(self):
        if not self.is_connected:
            self.connection = self._pool.take(self.node)
        return await super().connect()

    def close(self):
        """Returns the connection to the pool, unless a response is outstanding."""
        if self.is_connected and self.connection.has_ended:
            self._pool.put(self.node, self.connection)
        else:
            super().close()
        self.connection = None
