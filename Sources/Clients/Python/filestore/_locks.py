"""Locks and elections, which are rows under a lease (Docs/API/Writing-a-client.md).

The row with the lock's name alone decides who holds the lock. The rows of its queue only decide whose turn it is to create that row.
"""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator, Coroutine
from dataclasses import dataclass
from typing import Any, NamedTuple

from . import _calls
from ._calls import Column, RowCalls, Versioned
from ._dispatcher import Dispatcher
from ._errors import CodingError, ConditionFailed, FileStoreError, LockTaken, Rejected, Unavailable
from ._leases import AsyncLease, Leases
from ._tables import AsyncTable
from ._watches import Change, Checkpoint

_COLUMNS = [Column("name", "text"), Column("lease", "text"), Column("value", "text")]
# The key of a row in the queue is the lock's name, this text, and the ID of a lease in 20 digits.
_QUEUE_MARK = "#queue#"
_REWATCH_PAUSE = 0.05


class FencingToken(NamedTuple):
    """Increases with each holder of a lock. A resource that rejects any token below the highest that it has seen is safe
    from a former holder that does not know of its loss yet.
    """

    epoch: int
    """Increases when a standby becomes the primary."""
    version: int
    """The version with which the holder has created the lock's row."""


@dataclass(frozen=True)
class Leader:
    value: str
    """What the leader has published, such as its address."""
    version: int
    """The version of the lock's row. It is not a fencing token, because moving or rewriting the table raises it."""


@dataclass(frozen=True)
class AsyncHeldLock:
    token: FencingToken
    lease: AsyncLease
    """The lock is held while this lease `is_alive`, which also ends if the lock's row is deleted. Further rows can be attached to it."""


class AsyncElection:
    """A named election. Its leader is the holder of the lock with this name."""

    def __init__(self, dispatcher: Dispatcher, leases: Leases, name: str, table: str) -> None:
        if _QUEUE_MARK in name:
            raise CodingError(f"The name of a lock cannot contain `{_QUEUE_MARK}`.")
        self._dispatcher = dispatcher
        self._leases = leases
        self._name = name
        self._table_name = table
        calls: RowCalls[dict[str, Any]] = RowCalls(table, dict)
        self._table = AsyncTable(dispatcher, calls, dispatcher.configuration.timeout)

    @contextlib.asynccontextmanager
    async def campaign(self, value: str, *, ttl: float = 10.0, wait: float | None = None) -> AsyncIterator[AsyncHeldLock]:
        """Waits until this client is the leader, and resigns at the end of the block. Waiters are served in their order of arrival.

        A leader or a waiter that fails is passed over after `ttl` seconds. Raises `LockTaken` after waiting for `wait` seconds.
        """
        deadline = None if wait is None else asyncio.get_running_loop().time() + wait
        while True:
            async with self._leases.hold(ttl) as lease:
                if token := await self._acquire(lease, value, deadline):
                    async with _running(self._check_row(lease)):
                        yield AsyncHeldLock(token, lease)
                    return

    async def leader(self) -> Leader | None:
        """Returns the present leader, or None if there is none."""
        found = await self._read_row()
        return None if found is None else Leader(found.row["value"], found.version)

    async def observe(self) -> AsyncGenerator[Leader | None, None]:
        """Returns the present leader and then each later one, and None whenever there is none. See `AsyncTable.watch`.

        It continues when the table is moved or rewritten, but can miss a leader that has come and gone meanwhile.
        """
        if await self.leader() is None and not await self._has_table():
            await self._create_table()
        has_reported = False
        reported: dict[str, Any] | None = None
        async with contextlib.aclosing(self._states(self._name)) as states:
            async for state in states:
                row = None if state is None else state.row
                if not has_reported or row != reported:
                    yield None if state is None else Leader(state.row["value"], state.version)
                has_reported = True
                reported = row

    async def _acquire(self, lease: AsyncLease, value: str, deadline: float | None) -> FencingToken | None:
        """Returns None if the lease has been lost meanwhile, and with it the place in the queue."""
        row = {"lease": str(lease.id), "value": value}
        place = f"{self._name}{_QUEUE_MARK}{lease.id:020d}"
        try:
            await self._enqueue(place, row, lease)
            while lease.is_alive:
                predecessor = await self._predecessor(place)
                if predecessor is None and (token := await self._take(row, lease)):
                    return token if lease.is_alive else None
                await self._wait_for_turn(predecessor or self._name, lease, deadline)
        except Rejected as error:
            if error.problem.code != "lease-not-found":
                raise
        return None

    async def _enqueue(self, place: str, row: dict[str, Any], lease: AsyncLease) -> None:
        try:
            await self._table.put(place, row, lease=lease.id)
        except Rejected as error:
            if error.problem.code != "table-not-found":
                raise
            await self._create_table()
            await self._table.put(place, row, lease=lease.id)

    async def _predecessor(self, place: str) -> str | None:
        """Returns the key of the last row before this one in the queue."""
        async with contextlib.aclosing(self._table.scan(start=self._name + _QUEUE_MARK, end=place, descending=True, page_size=1)) as rows:
            async for row in rows:
                return str(row["name"])
        return None

    async def _take(self, row: dict[str, Any], lease: AsyncLease) -> FencingToken | None:
        """Returns None if another client holds the lock."""
        version: int | None = None
        while True:
            epoch = lease.epoch
            try:
                version = await self._table.put(self._name, row, if_version=version, if_absent=version is None, lease=lease.id)
            except ConditionFailed:
                # A rewrite of the table changes versions and forgets idempotency keys, so the obstacle can be this client's own row.
                found = await self._read_row()
                if found is None or found.row["lease"] != row["lease"]:
                    return None
                version = found.version
                continue
            await lease.renew()
            # The version belongs to this epoch only if the epoch has been the same before and after the write.
            if lease.epoch == epoch:
                return FencingToken(epoch, version)

    async def _wait_for_turn(self, key: str, lease: AsyncLease, deadline: float | None) -> None:
        """Returns once the row has been absent, its watch has failed, or the lease is lost. Raises `LockTaken` at the deadline."""
        timeout = None if deadline is None else deadline - asyncio.get_running_loop().time()
        if timeout is None or timeout > 0:
            async with _running(self._wait_until_absent(key)) as absence, _running(lease.wait_until_lost()) as loss:
                finished, _ = await asyncio.wait([absence, loss], timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
                if absence in finished:
                    absence.result()
                if finished:
                    return
        raise LockTaken(f"Another client holds the lock `{self._name}`, or is ahead in its queue.")

    async def _wait_until_absent(self, key: str) -> None:
        # If the watch fails because the cluster is down, the next request reports that.
        with contextlib.suppress(Unavailable):
            async with contextlib.aclosing(self._states(key)) as states:
                async for state in states:
                    if state is None:
                        return

    async def _states(self, key: str) -> AsyncGenerator[Versioned[dict[str, Any]] | None, None]:
        """Returns a row and then each later state of it, with None for its absence. A rewrite of the table repeats the state."""
        while True:
            has_state = False
            try:
                async with contextlib.aclosing(self._table.watch(key=key, snapshot=True)) as events:
                    async for event in events:
                        if isinstance(event, Change):
                            yield None if event.after is None else Versioned(event.after, event.timestamp)
                        elif isinstance(event, Checkpoint) and not has_state:
                            yield None
                        has_state = True
                return
            except Rejected as error:
                if error.problem.code not in ("cursor-too-old", "snapshot-too-old"):
                    raise
            await asyncio.sleep(_REWATCH_PAUSE)

    async def _check_row(self, lease: AsyncLease) -> None:
        """Abandons the holder's lease once the lock's row is gone or names another lease."""
        while not await lease.wait_until_lost(lease.ttl / 3):
            # A row that cannot be read is no sign of a loss.
            with contextlib.suppress(FileStoreError):
                found = await self._read_row()
                if found is None or found.row["lease"] != str(lease.id):
                    lease.abandon()

    async def _read_row(self) -> Versioned[dict[str, Any]] | None:
        try:
            return await self._table.get(self._name)
        except Rejected as error:
            if error.problem.code != "table-not-found":
                raise
            return None

    async def _has_table(self) -> bool:
        return await _calls.unless("table-not-found", self._dispatcher.send(_calls.describe_table(self._table_name))) is not None

    async def _create_table(self) -> None:
        await _calls.unless("table-exists", self._dispatcher.send(_calls.create_table(self._table_name, _COLUMNS, ["name"], {})))


@contextlib.asynccontextmanager
async def _running(work: Coroutine[Any, Any, object]) -> AsyncIterator[asyncio.Task[object]]:
    """Runs a task during the block, and cancels it afterwards."""
    task = asyncio.create_task(work)
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
