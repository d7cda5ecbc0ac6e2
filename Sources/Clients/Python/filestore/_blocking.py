"""The blocking client. Each method only passes its arguments to the asyncio method of the same name, which documents it."""

import contextlib
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, Self, TypeVar, Unpack, overload

from ._calls import Amounts, Column, Lock, Operation, Page, RangeOptions, Result, ScanOptions, SQLResult, Versioned
from ._client import AsyncClient, AsyncTransaction
from ._coding import Key
from ._configuration import Configuration
from ._leases import AsyncLease
from ._locks import AsyncElection, AsyncHeldLock, FencingToken, Leader
from ._portal import Portal
from ._tables import AsyncTable, AsyncTransactionTable
from ._transactions import Isolation
from ._watches import Event, WatchOptions

Row = TypeVar("Row")
T = TypeVar("T")


class Table(Generic[Row]):
    """The rows of one table. See `AsyncTable`."""

    def __init__(self, portal: Portal, table: AsyncTable[Row]) -> None:
        self._portal = portal
        self._table = table

    def get(self, key: Key) -> Versioned[Row] | None:
        return self._portal.run(self._table.get(key))

    def lookup(self, keys: Sequence[Key]) -> list[Row | None]:
        return self._portal.run(self._table.lookup(keys))

    def put(self, key: Key, row: Row, *, if_version: int | None = None, if_absent: bool = False, lease: int | None = None) -> int:
        return self._portal.run(self._table.put(key, row, if_version=if_version, if_absent=if_absent, lease=lease))

    def patch(self, key: Key, columns: Mapping[str, object], *, if_version: int | None = None, lease: int | None = None) -> int:
        return self._portal.run(self._table.patch(key, columns, if_version=if_version, lease=lease))

    def delete(self, key: Key, *, if_version: int | None = None) -> bool:
        return self._portal.run(self._table.delete(key, if_version=if_version))

    def increment(self, key: Key, by: Amounts, *, create: bool = False, if_version: int | None = None, lease: int | None = None) -> Result:
        return self._portal.run(self._table.increment(key, by, create=create, if_version=if_version, lease=lease))

    def insert(self, row: object, *, lease: int | None = None) -> Result:
        return self._portal.run(self._table.insert(row, lease=lease))

    def delete_range(self, **options: Unpack[RangeOptions]) -> Result:
        return self._portal.run(self._table.delete_range(**options))

    def scan(self, **options: Unpack[ScanOptions]) -> Generator[Row, None, None]:
        return (row for page in self.pages(**options) for row in page.rows)

    def pages(self, **options: Unpack[ScanOptions]) -> Generator[Page[Row], None, None]:
        return self._portal.iterate(self._table.pages(**options))

    def watch(self, **options: Unpack[WatchOptions]) -> Generator[Event[Row], None, None]:
        return self._portal.iterate(self._table.watch(**options))


class TransactionTable(Generic[Row]):
    """The rows of one table in a transaction. See `AsyncTransactionTable`."""

    def __init__(self, portal: Portal, table: AsyncTransactionTable[Row]) -> None:
        self._portal = portal
        self._table = table

    def get(self, key: Key, *, lock: Lock | None = None) -> Row | None:
        return self._portal.run(self._table.get(key, lock=lock))

    def lookup(self, keys: Sequence[Key], *, lock: Lock | None = None) -> list[Row | None]:
        return self._portal.run(self._table.lookup(keys, lock=lock))

    def put(
        self, key: Key, row: Row, *, if_version: int | None = None, if_absent: bool = False, lease: int | None = None, commit: bool = False
    ) -> None:
        return self._portal.run(self._table.put(key, row, if_version=if_version, if_absent=if_absent, lease=lease, commit=commit))

    def patch(
        self, key: Key, columns: Mapping[str, object], *, if_version: int | None = None, lease: int | None = None, commit: bool = False
    ) -> None:
        return self._portal.run(self._table.patch(key, columns, if_version=if_version, lease=lease, commit=commit))

    def delete(self, key: Key, *, if_version: int | None = None, commit: bool = False) -> bool:
        return self._portal.run(self._table.delete(key, if_version=if_version, commit=commit))

    def increment(self, key: Key, by: Amounts, *, create: bool = False, if_version: int | None = None, lease: int | None = None) -> Result:
        return self._portal.run(self._table.increment(key, by, create=create, if_version=if_version, lease=lease))

    def insert(self, row: object, *, lease: int | None = None) -> Result:
        return self._portal.run(self._table.insert(row, lease=lease))

    def delete_range(self, **options: Unpack[RangeOptions]) -> Result:
        return self._portal.run(self._table.delete_range(**options))

    def scan(self, *, lock: Lock | None = None, **options: Unpack[ScanOptions]) -> Generator[Row, None, None]:
        return (row for page in self.pages(lock=lock, **options) for row in page.rows)

    def pages(self, *, lock: Lock | None = None, **options: Unpack[ScanOptions]) -> Generator[Page[Row], None, None]:
        return self._portal.iterate(self._table.pages(lock=lock, **options))


class Transaction:
    """A running transaction. See `AsyncTransaction`."""

    def __init__(self, portal: Portal, transaction: AsyncTransaction) -> None:
        self._portal = portal
        self._transaction = transaction

    @property
    def id(self) -> str | None:
        return self._transaction.id

    @overload
    def table(self, name: str) -> TransactionTable[dict[str, Any]]: ...
    @overload
    def table(self, name: str, row_type: type[Row]) -> TransactionTable[Row]: ...
    def table(self, name: str, row_type: type[Any] = dict) -> TransactionTable[Any]:
        return TransactionTable(self._portal, self._transaction.table(name, row_type))

    def batch(self, operations: Sequence[Operation], *, lease: int | None = None, commit: bool = False) -> None:
        return self._portal.run(self._transaction.batch(operations, lease=lease, commit=commit))

    def batch_with_results(self, operations: Sequence[Operation], *, lease: int | None = None) -> list[Result]:
        return self._portal.run(self._transaction.batch_with_results(operations, lease=lease))

    def savepoint(self) -> contextlib.AbstractContextManager[None]:
        return self._portal.enter(self._transaction.savepoint())


class Lease:
    """A lease that this client has been granted. See `AsyncLease`."""

    def __init__(self, portal: Portal, lease: AsyncLease) -> None:
        self._portal = portal
        self._lease = lease
        self.id = lease.id
        self.ttl = lease.ttl

    @property
    def is_alive(self) -> bool:
        return self._lease.is_alive

    def renew(self, *, timeout: float | None = None) -> None:
        return self._portal.run(self._lease.renew(timeout=timeout))

    def revoke(self, *, timeout: float | None = None) -> None:
        return self._portal.run(self._lease.revoke(timeout=timeout))

    def wait_until_lost(self, timeout: float | None = None) -> bool:
        return self._portal.run(self._lease.wait_until_lost(timeout))


@dataclass(frozen=True)
class HeldLock:
    """See `AsyncHeldLock`."""

    token: FencingToken
    lease: Lease


@contextlib.contextmanager
def _hold(portal: Portal, manager: contextlib.AbstractAsyncContextManager[AsyncHeldLock]) -> Iterator[HeldLock]:
    with portal.enter(manager) as held:
        yield HeldLock(held.token, Lease(portal, held.lease))


class Election:
    """A named election. See `AsyncElection`."""

    def __init__(self, portal: Portal, election: AsyncElection) -> None:
        self._portal = portal
        self._election = election

    def campaign(self, value: str, *, ttl: float = 10.0, wait: float | None = None) -> contextlib.AbstractContextManager[HeldLock]:
        return _hold(self._portal, self._election.campaign(value, ttl=ttl, wait=wait))

    def leader(self) -> Leader | None:
        return self._portal.run(self._election.leader())

    def observe(self) -> Generator[Leader | None, None, None]:
        return self._portal.iterate(self._election.observe())


class Client:
    """A client of one cluster. Share it between all threads of one process, and close it. See `AsyncClient`.

    Its requests run on a thread of its own. The body of a transaction runs on the calling thread.
    """

    def __init__(self, configuration: Configuration) -> None:
        self._client = AsyncClient(configuration)
        self._portal = Portal()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._portal.close(self._client.close)

    @overload
    def table(self, name: str, *, timeout: float | None = None) -> Table[dict[str, Any]]: ...
    @overload
    def table(self, name: str, row_type: type[Row], *, timeout: float | None = None) -> Table[Row]: ...
    def table(self, name: str, row_type: type[Any] = dict, *, timeout: float | None = None) -> Table[Any]:
        return Table(self._portal, self._client.table(name, row_type, timeout=timeout))

    def batch(self, operations: Sequence[Operation], *, lease: int | None = None) -> int | None:
        return self._portal.run(self._client.batch(operations, lease=lease))

    def batch_with_results(self, operations: Sequence[Operation], *, lease: int | None = None) -> list[Result]:
        return self._portal.run(self._client.batch_with_results(operations, lease=lease))

    def transaction(
        self, body: Callable[[Transaction], T], *, isolation: Isolation = "serializable", read_only: bool = False,
        retry_for: float | None = None,
    ) -> T:
        def run_body(transaction: AsyncTransaction) -> T:
            return body(Transaction(self._portal, transaction))

        return self._portal.run_calling_back(
            lambda call: self._client.transaction(call, isolation=isolation, read_only=read_only, retry_for=retry_for), run_body
        )

    def sql(self, statement: str, *parameters: object, once: bool = False, timeout: float | None = None) -> SQLResult:
        return self._portal.run(self._client.sql(statement, *parameters, once=once, timeout=timeout))

    def grant_lease(self, ttl: float) -> Lease:
        return Lease(self._portal, self._portal.run(self._client.grant_lease(ttl)))

    @contextlib.contextmanager
    def lease(self, ttl: float) -> Iterator[Lease]:
        with self._portal.enter(self._client.lease(ttl)) as lease:
            yield Lease(self._portal, lease)

    def lock(
        self, name: str, *, ttl: float = 10.0, wait: float | None = None, table: str = "locks"
    ) -> contextlib.AbstractContextManager[HeldLock]:
        return _hold(self._portal, self._client.lock(name, ttl=ttl, wait=wait, table=table))

    def election(self, name: str, *, table: str = "locks") -> Election:
        return Election(self._portal, self._client.election(name, table=table))

    def create_table(
        self, name: str, columns: Sequence[Column], primary_key: Sequence[str], *, if_absent: bool = False, **options: object
    ) -> None:
        return self._portal.run(self._client.create_table(name, columns, primary_key, if_absent=if_absent, **options))

    def set_expiry_column(self, table: str, column: str | None) -> None:
        return self._portal.run(self._client.set_expiry_column(table, column))

    def drop_table(self, name: str) -> None:
        return self._portal.run(self._client.drop_table(name))
