"""The tables of the asyncio client."""

from collections.abc import AsyncGenerator, Mapping, Sequence
from typing import Generic, TypeVar, Unpack

from . import _calls, _watches
from ._calls import Amounts, Lock, Page, RangeOptions, Result, RowCalls, ScanOptions, Send, Versioned
from ._coding import Key
from ._dispatcher import Dispatcher
from ._errors import Rejected
from ._messages import Request, Response
from ._transactions import Session
from ._watches import Event, WatchOptions

Row = TypeVar("Row")


class AsyncTable(Generic[Row]):
    """The rows of one table. Each call is linearizable, and a write takes effect once however often it is retried.

    Every call can raise a `FileStoreError`. A write that is cancelled may still be executed.

    A write with the ID of a `lease` attaches its row, which is deleted when that lease ends. Any other write detaches it.
    """

    def __init__(self, dispatcher: Dispatcher, calls: RowCalls[Row], timeout: float) -> None:
        self._dispatcher = dispatcher
        self._calls = calls
        self._timeout = timeout

    async def get(self, key: Key) -> Versioned[Row] | None:
        """Returns a row and its version, or None if it does not exist."""
        response = await _calls.unless("row-not-found", self._send(self._calls.get(key)))
        return None if response is None else Versioned(self._calls.read_row(response), _calls.version(response))

    async def lookup(self, keys: Sequence[Key]) -> list[Row | None]:
        """Returns up to 10,000 rows as of one timestamp, in the order of their keys, with None for a missing row."""
        return self._calls.read_lookup(await self._send(self._calls.lookup(keys))) if keys else []

    async def put(self, key: Key, row: Row, *, if_version: int | None = None, if_absent: bool = False, lease: int | None = None) -> int:
        """Inserts or replaces a row, and returns its version. Raises `ConditionFailed`."""
        return _calls.version(await self._send(_calls.attaching(self._calls.put(key, row, if_version, if_absent), lease)))

    async def patch(self, key: Key, columns: Mapping[str, object], *, if_version: int | None = None, lease: int | None = None) -> int:
        """Changes some columns, and returns the row's version. Raises `ConditionFailed`, or `Rejected` if there is no row."""
        return _calls.version(await self._send(_calls.attaching(self._calls.patch(key, columns, if_version), lease)))

    async def delete(self, key: Key, *, if_version: int | None = None) -> bool:
        """Deletes a row, and returns whether it existed. Raises `ConditionFailed`."""
        return await _calls.unless("row-not-found", self._send(self._calls.delete(key, if_version))) is not None

    async def increment(self, key: Key, by: Amounts, *, create: bool = False, if_version: int | None = None, lease: int | None = None) -> Result:
        """Adds amounts to numeric columns atomically, and returns their new `values`. A null counts as zero.

        Raises `Rejected` if a sum is out of range, or if there is no row and `create` is not set.
        """
        return _calls.read_values(await self._send(_calls.attaching(self._calls.increment(key, by, create, if_version), lease)))

    async def insert(self, row: object, *, lease: int | None = None) -> Result:
        """Inserts a row that may lack key columns, and returns its `key`.

        Such a column gets its default or identity. Without one, the last key column is generated if it is `int64`, `uuid` or `text`.
        """
        return _calls.read_values(await self._send(_calls.attaching(self._calls.insert(row), lease)))

    async def delete_range(self, **options: Unpack[RangeOptions]) -> Result:
        """Deletes the rows in a range atomically, and returns `deleted` and `more`."""
        return _calls.read_deletion(await self._send(self._calls.delete_range(options)))

    def scan(self, **options: Unpack[ScanOptions]) -> AsyncGenerator[Row, None]:
        """Returns rows in key order, and fetches pages as they are needed. Each page has its own timestamp and timeout."""
        return _rows(self.pages(**options))

    def pages(self, **options: Unpack[ScanOptions]) -> AsyncGenerator[Page[Row], None]:
        """Like `scan`, but returns whole pages with their cursors."""
        return _pages(self._send, self._calls, options, None)

    def watch(self, **options: Unpack[WatchOptions]) -> AsyncGenerator[Event[Row], None]:
        """Returns the changes of a key, a range or the table, each once, through node failures. It starts when it is first read.

        Raises `Rejected` with the code `cursor-too-old` if changes are no longer retained. Raises `Unavailable` if no node
        continues it within the timeout, or if it is interrupted before its first checkpoint.
        """
        return _watches.watch(self._dispatcher, self._calls, options, self._timeout)

    async def _send(self, request: Request) -> Response:
        return await self._dispatcher.send(request, self._timeout)


class AsyncTransactionTable(Generic[Row]):
    """The rows of one table in a transaction. Reads see its own writes. Rows get their versions at the commit.

    A write with `commit=True` is the transaction's last call. If it succeeds, the transaction has committed, which saves a request.
    """

    def __init__(self, session: Session, calls: RowCalls[Row]) -> None:
        self._write = session.write
        self._send = session.execute
        self._calls = calls

    async def get(self, key: Key, *, lock: Lock | None = None) -> Row | None:
        """Returns a row, or None if it does not exist. A lock is held until the transaction ends, even without a row."""
        response = await _calls.unless("row-not-found", self._send(self._calls.get(key, lock)))
        return None if response is None else self._calls.read_row(response)

    async def lookup(self, keys: Sequence[Key], *, lock: Lock | None = None) -> list[Row | None]:
        """Returns up to 10,000 rows in the order of their keys, with None for a missing row."""
        return self._calls.read_lookup(await self._send(self._calls.lookup(keys, lock))) if keys else []

    async def put(
        self, key: Key, row: Row, *, if_version: int | None = None, if_absent: bool = False, lease: int | None = None, commit: bool = False
    ) -> None:
        """Inserts or replaces a row. Raises `ConditionFailed`, after which the transaction can continue."""
        await self._write(_calls.attaching(self._calls.put(key, row, if_version, if_absent), lease), commit)

    async def patch(
        self, key: Key, columns: Mapping[str, object], *, if_version: int | None = None, lease: int | None = None, commit: bool = False
    ) -> None:
        """Changes some columns. Raises `ConditionFailed`, or `Rejected` if there is no row."""
        await self._write(_calls.attaching(self._calls.patch(key, columns, if_version), lease), commit)

    async def delete(self, key: Key, *, if_version: int | None = None, commit: bool = False) -> bool:
        """Deletes a row, and returns whether it existed. If not, `commit` has no effect. Raises `ConditionFailed`."""
        try:
            await self._write(self._calls.delete(key, if_version), commit)
        except Rejected as error:
            if error.problem.code != "row-not-found":
                raise
            return False
        return True

    async def increment(self, key: Key, by: Amounts, *, create: bool = False, if_version: int | None = None, lease: int | None = None) -> Result:
        """See `AsyncTable.increment`."""
        return _calls.read_values(await self._send(_calls.attaching(self._calls.increment(key, by, create, if_version), lease)))

    async def insert(self, row: object, *, lease: int | None = None) -> Result:
        """See `AsyncTable.insert`."""
        return _calls.read_values(await self._send(_calls.attaching(self._calls.insert(row), lease)))

    async def delete_range(self, **options: Unpack[RangeOptions]) -> Result:
        """See `AsyncTable.delete_range`."""
        return _calls.read_deletion(await self._send(self._calls.delete_range(options)))

    def scan(self, *, lock: Lock | None = None, **options: Unpack[ScanOptions]) -> AsyncGenerator[Row, None]:
        """Returns rows in key order. A lock applies to all rows of each page that is fetched."""
        return _rows(self.pages(lock=lock, **options))

    def pages(self, *, lock: Lock | None = None, **options: Unpack[ScanOptions]) -> AsyncGenerator[Page[Row], None]:
        """Like `scan`, but returns whole pages with their cursors."""
        return _pages(self._send, self._calls, options, lock)


async def _pages(send: Send, calls: RowCalls[Row], options: ScanOptions, lock: Lock | None) -> AsyncGenerator[Page[Row], None]:
    while True:
        page = calls.read_page(await send(calls.scan(options, lock)))
        yield page
        if page.cursor is None:
            return
        options = {**options, "cursor": page.cursor}


async def _rows(pages: AsyncGenerator[Page[Row], None]) -> AsyncGenerator[Row, None]:
    async for page in pages:
        for row in page.rows:
            yield row
