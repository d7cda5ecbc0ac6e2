"""The tables of the asyncio client."""

from collections.abc import AsyncGenerator, Mapping, Sequence
from typing import Generic, TypeVar, Unpack

from . import _calls, _watches
from ._calls import Lock, Page, RowCalls, ScanOptions, Send, Versioned
from ._coding import Key
from ._dispatcher import Dispatcher
from ._messages import Request, Response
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
    """The rows of one table in a transaction. Reads see its own writes. Rows get their versions at the commit."""

    def __init__(self, send: Send, calls: RowCalls[Row]) -> None:
        self._send = send
        self._calls = calls

    async def get(self, key: Key, *, lock: Lock | None = None) -> Row | None:
        """Returns a row, or None if it does not exist. A lock is held until the transaction ends, even without a row."""
        response = await _calls.unless("row-not-found", self._send(self._calls.get(key, lock)))
        return None if response is None else self._calls.read_row(response)

    async def lookup(self, keys: Sequence[Key], *, lock: Lock | None = None) -> list[Row | None]:
        """Returns up to 10,000 rows in the order of their keys, with None for a missing row."""
        return self._calls.read_lookup(await self._send(self._calls.lookup(keys, lock))) if keys else []

    async def put(self, key: Key, row: Row, *, if_version: int | None = None, if_absent: bool = False, lease: int | None = None) -> None:
        """Inserts or replaces a row. Raises `ConditionFailed`, after which the transaction can continue."""
        await self._send(_calls.attaching(self._calls.put(key, row, if_version, if_absent), lease))

    async def patch(self, key: Key, columns: Mapping[str, object], *, if_version: int | None = None, lease: int | None = None) -> None:
        """Changes some columns. Raises `ConditionFailed`, or `Rejected` if there is no row."""
        await self._send(_calls.attaching(self._calls.patch(key, columns, if_version), lease))

    async def delete(self, key: Key, *, if_version: int | None = None) -> bool:
        """Deletes a row, and returns whether it existed. Raises `ConditionFailed`."""
        return await _calls.unless("row-not-found", self._send(self._calls.delete(key, if_version))) is not None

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
