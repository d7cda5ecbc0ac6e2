"""The asyncio client."""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any, Self, TypeVar, overload

from . import _calls, _transactions
from ._calls import Column, Operation, Result, RowCalls, SQLResult
from ._configuration import Configuration, check_timeout
from ._dispatcher import Dispatcher
from ._leases import AsyncLease, Leases
from ._locks import AsyncElection, AsyncHeldLock
from ._tables import AsyncTable, AsyncTransactionTable
from ._transactions import Isolation, Session

Row = TypeVar("Row")
T = TypeVar("T")


class AsyncTransaction:
    """A running transaction. It is valid only inside the function that receives it. Concurrent calls run one at a time."""

    def __init__(self, session: Session) -> None:
        self._session = session

    @property
    def id(self) -> str | None:
        """The ID under which errors and `fscluster transactions` name the transaction. It is None until the first call begins it."""
        return self._session.id

    @overload
    def table(self, name: str) -> AsyncTransactionTable[dict[str, Any]]: ...
    @overload
    def table(self, name: str, row_type: type[Row]) -> AsyncTransactionTable[Row]: ...
    def table(self, name: str, row_type: type[Any] = dict) -> AsyncTransactionTable[Any]:
        """Returns a table whose calls take part in this transaction."""
        return AsyncTransactionTable(self._session, RowCalls(name, row_type))

    async def batch(self, operations: Sequence[Operation], *, lease: int | None = None, commit: bool = False) -> None:
        """Applies all operations or none, in one request that can also commit the transaction. Raises `ConditionFailed`."""
        if operations:
            await self._session.write(_calls.attaching(_calls.batch(operations), lease), commit)

    async def batch_with_results(self, operations: Sequence[Operation], *, lease: int | None = None) -> list[Result]:
        """Like `batch`, and returns the result of each operation."""
        return _calls.read_batch(await self._session.execute(_calls.attaching(_calls.batch(operations), lease))) if operations else []

    @contextlib.asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        """Undoes the writes of the block if it raises. The transaction can then continue, unless the error has ended it."""
        path = await self._session.add_savepoint()
        try:
            yield
        except Exception:
            await self._session.release_savepoint(path, rolls_back=True)
            raise
        except BaseException:
            self._session.abandon("a block with a savepoint was interrupted")
            raise
        await self._session.release_savepoint(path, rolls_back=False)


class AsyncClient:
    """A client of one cluster. Share it between all tasks of one event loop, and close it when they have finished.

    It connects when it is first used. Creating it raises `ConfigurationError` if a setting or a file is invalid.
    """

    def __init__(self, configuration: Configuration) -> None:
        self._dispatcher = Dispatcher(configuration)
        self._leases = Leases(self._dispatcher)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections. Calls in progress raise `Closed`, or `OutcomeUnknown` if they may have written."""
        await self._leases.close()
        await self._dispatcher.close()

    @overload
    def table(self, name: str, *, timeout: float | None = None) -> AsyncTable[dict[str, Any]]: ...
    @overload
    def table(self, name: str, row_type: type[Row], *, timeout: float | None = None) -> AsyncTable[Row]: ...
    def table(self, name: str, row_type: type[Any] = dict, *, timeout: float | None = None) -> AsyncTable[Any]:
        """Returns a table without contacting the cluster.

        `row_type` is a dataclass, a `TypedDict` or another type that msgspec converts to. Without it, rows are
        dictionaries of JSON values. `timeout` replaces the client's for the calls of this table, in seconds.
        """
        return AsyncTable(self._dispatcher, RowCalls(name, row_type), self._timeout(timeout))

    async def batch(self, operations: Sequence[Operation], *, lease: int | None = None) -> int | None:
        """Applies up to 10,000 operations in any tables, all or none, and exactly once. Raises `ConditionFailed`.

        Returns the version of the rows that were written, or None if it only deletes and checks. `lease` attaches those rows.
        """
        return _calls.written_version(operations, await self.batch_with_results(operations, lease=lease))

    async def batch_with_results(self, operations: Sequence[Operation], *, lease: int | None = None) -> list[Result]:
        """Like `batch`, but returns the result of each operation, with its new values or its generated key."""
        return _calls.read_batch(await self._dispatcher.send(_calls.attaching(_calls.batch(operations), lease))) if operations else []

    async def transaction(
        self, body: Callable[[AsyncTransaction], Awaitable[T]], *, isolation: Isolation = "serializable", read_only: bool = False,
        retry_for: float | None = None,
    ) -> T:
        """Runs `body` in a transaction, commits it, and returns the result. If `body` raises, it is rolled back.

        `body` may run several times, so it must have no effects outside the transaction. It runs again if a conflict or a
        failure has ended the transaction and it has certainly not committed, even if `body` has caught that error. No run
        starts after `retry_for` seconds, by default the client's timeout.

        Raises the error of the last run. The transaction has then had no effect, unless the error is `OutcomeUnknown` or
        the task was cancelled during the commit, or a write with `commit=True` had succeeded.
        """
        return await _transactions.run(self._dispatcher, lambda session: body(AsyncTransaction(session)), isolation, read_only, retry_for)

    async def sql(self, statement: str, *parameters: object, once: bool = False, timeout: float | None = None) -> SQLResult:
        """Runs one SQL statement with the parameters `$1`, `$2`, … as a transaction of its own, for at most 120 s.

        A statement that may have run is not repeated, and raises `OutcomeUnknown`. With `once`, it is retried under an
        idempotency key, and takes effect once. Its result is then limited to 64 KiB, and it cannot commit on its own.
        """
        request = _calls.sql(statement, parameters, self._dispatcher.configuration.database, once)
        return _calls.read_sql(await self._dispatcher.send(request, self._timeout(timeout)))

    async def grant_lease(self, ttl: float) -> AsyncLease:
        """Grants a lease for `ttl` seconds, from 1 to a week. The caller renews it, or lets it expire."""
        return await self._leases.grant(ttl)

    def lease(self, ttl: float) -> contextlib.AbstractAsyncContextManager[AsyncLease]:
        """Grants a lease, renews it in the background while the block runs, and revokes it afterwards."""
        return self._leases.hold(ttl)

    def lock(
        self, name: str, *, ttl: float = 10.0, wait: float | None = None, table: str = "locks"
    ) -> contextlib.AbstractAsyncContextManager[AsyncHeldLock]:
        """Waits for a lock, and holds it while the block runs. The table is created if necessary. See `AsyncElection.campaign`."""
        return self.election(name, table=table).campaign("", ttl=ttl, wait=wait)

    def election(self, name: str, *, table: str = "locks") -> AsyncElection:
        """Returns an election without contacting the cluster."""
        return AsyncElection(self._dispatcher, self._leases, name, table)

    async def create_table(
        self, name: str, columns: Sequence[Column], primary_key: Sequence[str], *, if_absent: bool = False, **options: object
    ) -> None:
        """Creates a table. With `if_absent`, an existing table of this name is not an error, even if its columns differ.

        `options` are further fields of the description, such as `partition="hash"` or `expiry_column="ends"` (Docs/API.md, section 2).
        """
        sending = self._dispatcher.send(_calls.create_table(name, columns, primary_key, options))
        await (_calls.unless("table-exists", sending) if if_absent else sending)

    async def set_expiry_column(self, table: str, column: str | None) -> None:
        """Makes each row of a table expire at its time in a `timestamp` column (Docs/SQL/Expiry.md). With None, rows no longer expire."""
        await self._dispatcher.send(_calls.set_expiry_column(table, column))

    async def drop_table(self, name: str) -> None:
        """Drops a table with its rows. Raises `Rejected` if it does not exist."""
        await self._dispatcher.send(_calls.drop_table(name))

    def _timeout(self, timeout: float | None) -> float:
        return self._dispatcher.configuration.timeout if timeout is None else check_timeout("timeout", timeout)
