"""Locks and elections, which are rows under a lease (Docs/API/Writing-a-client.md)."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from . import _calls
from ._calls import Column, RowCalls
from ._dispatcher import Dispatcher
from ._errors import ConditionFailed, LockTaken, Rejected, Unavailable
from ._leases import AsyncLease, Leases
from ._tables import AsyncTable
from ._watches import Change, Checkpoint

_COLUMNS = [Column("name", "text"), Column("lease", "text"), Column("value", "text")]


class FencingToken(NamedTuple):
    """Increases with each holder of a lock. A resource that rejects any token below the highest that it has seen is safe
    from a former holder that does not know of its loss yet.
    """

    epoch: int
    """Increases when a standby becomes the primary."""
    version: int
    """The version of the lock's row."""


@dataclass(frozen=True)
class Leader:
    value: str
    """What the leader has published, such as its address."""
    version: int
    """The second part of its fencing token."""


@dataclass(frozen=True)
class AsyncHeldLock:
    token: FencingToken
    lease: AsyncLease
    """The lock is held while this lease `is_alive`. Further rows can be attached to it."""


class AsyncElection:
    """A named election. Its leader is the holder of the lock with this name."""

    def __init__(self, dispatcher: Dispatcher, leases: Leases, name: str, table: str) -> None:
        self._dispatcher = dispatcher
        self._leases = leases
        self._name = name
        self._table_name = table
        calls: RowCalls[dict[str, Any]] = RowCalls(table, dict)
        self._table = AsyncTable(dispatcher, calls, dispatcher.configuration.timeout)

    @contextlib.asynccontextmanager
    async def campaign(self, value: str, *, ttl: float = 10.0, wait: float | None = None) -> AsyncIterator[AsyncHeldLock]:
        """Waits until this client is the leader, and resigns at the end of the block. Waiters are not served in order.

        A leader that fails is replaced after `ttl` seconds. Raises `LockTaken` after waiting for `wait` seconds.
        """
        deadline = None if wait is None else asyncio.get_running_loop().time() + wait
        while True:
            async with self._leases.hold(ttl) as lease:
                if token := await self._acquire(lease, value):
                    yield AsyncHeldLock(token, lease)
                    return
            try:
                async with asyncio.timeout_at(deadline):
                    await self._wait_until_free()
            except TimeoutError:
                raise LockTaken(f"Another client holds the lock `{self._name}`.") from None

    async def leader(self) -> Leader | None:
        """Returns the present leader, or None if there is none."""
        try:
            found = await self._table.get(self._name)
        except Rejected as error:
            if error.problem.code != "table-not-found":
                raise
            return None
        return None if found is None else Leader(found.row["value"], found.version)

    async def observe(self) -> AsyncGenerator[Leader | None, None]:
        """Returns the present leader and then each later one, and None whenever there is none. See `AsyncTable.watch`."""
        if await self.leader() is None and not await self._has_table():
            await self._create_table()
        has_reported = False
        async with contextlib.aclosing(self._table.watch(key=self._name, snapshot=True)) as events:
            async for event in events:
                if isinstance(event, Change):
                    yield None if event.after is None else Leader(event.after["value"], event.timestamp)
                elif isinstance(event, Checkpoint) and not has_reported:
                    yield None
                has_reported = True

    async def _acquire(self, lease: AsyncLease, value: str) -> FencingToken | None:
        """Returns None if another client holds the lock, or the lease has been lost meanwhile."""
        version: int | None = None
        may_create_table = True
        while True:
            epoch = lease.epoch
            row = {"lease": str(lease.id), "value": value}
            try:
                version = await self._table.put(self._name, row, if_version=version, if_absent=version is None, lease=lease.id)
                await lease.renew()
            except Rejected as error:
                if isinstance(error, ConditionFailed) or error.problem.code == "lease-not-found":
                    return None
                if error.problem.code != "table-not-found" or not may_create_table:
                    raise
                may_create_table = False
                await self._create_table()
                continue
            # The version belongs to this epoch only if the epoch has been the same before and after the write.
            if lease.epoch == epoch:
                return FencingToken(epoch, version) if lease.is_alive else None

    async def _wait_until_free(self) -> None:
        # If the watch fails because the cluster is down, the next grant reports that.
        with contextlib.suppress(Unavailable):
            async with contextlib.aclosing(self.observe()) as leaders:
                async for leader in leaders:
                    if leader is None:
                        return

    async def _has_table(self) -> bool:
        return await _calls.unless("table-not-found", self._dispatcher.send(_calls.describe_table(self._table_name))) is not None

    async def _create_table(self) -> None:
        await _calls.unless("table-exists", self._dispatcher.send(_calls.create_table(self._table_name, _COLUMNS, ["name"], {})))
