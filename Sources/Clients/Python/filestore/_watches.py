"""Follows the changes of a key, a range or a table through failures (Docs/API/Watches.md)."""

import asyncio
import contextlib
import json
import time
from collections import Counter
from collections.abc import AsyncGenerator
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Generic, Literal, TypedDict, TypeVar

from . import _coding, _retries
from ._calls import RowCalls, check_options
from ._coding import Key
from ._connection import Stream
from ._dispatcher import Dispatcher
from ._errors import Problem, Rejected, Unavailable
from ._messages import AttemptFailure, Lost, Request, Safety

Row = TypeVar("Row")

# An idle watch gets a checkpoint every 10 s, and a node aborts a watch whose shard is unavailable for 30 s. Pings find a failed
# node much sooner, unless a proxy responds to them.
_SILENCE_MAX = 45.0
_OPERATIONS: dict[str, Literal["insert", "update", "delete", "snapshot"]] = {
    "c": "insert", "u": "update", "d": "delete", "r": "snapshot",
}


@dataclass(frozen=True)
class Change(Generic[Row]):
    """The net effect of one write or transaction on one row, or a row of the snapshot."""

    operation: Literal["insert", "update", "delete", "snapshot"]
    key: Any
    """The key in its JSON form: a value, or a tuple for a composite key."""
    before: Row | None
    after: Row | None
    timestamp: int
    """The commit timestamp, which is the row's version. All changes of a transaction have the same one."""
    time: datetime
    """The wall-clock time of the commit, up to about a second late."""


@dataclass(frozen=True)
class Checkpoint:
    """The watch has returned every change up to `timestamp`, and no later one."""

    timestamp: int
    time: datetime


@dataclass(frozen=True)
class Dropped:
    """The table was dropped. The watch ends after one more checkpoint."""

    timestamp: int
    time: datetime


Event = Change[Row] | Checkpoint | Dropped


class WatchOptions(TypedDict, total=False):
    """The keyword arguments of a watch. By default, it has the whole table, starts now and never ends."""

    key: Key
    """Only this row. It cannot be combined with the bounds, which are those of a scan."""
    start: Key
    end: Key
    prefix: Key
    snapshot: bool
    """Starts with the current rows."""
    after: int
    """Starts after the timestamp of a checkpoint."""
    follow: bool
    """If it is False, the watch ends at the first checkpoint that includes everything committed before it began."""


class Position:
    """Where a watch resumes, and which of the lines after that it has already returned. Nothing here does I/O.

    Every event is returned once, and a checkpoint only after all events up to it and before any later one.
    """

    def __init__(self, after: int | None) -> None:
        self.after = after
        # How often each change has been returned, and how often the present request has received it.
        self._returned: Counter[tuple[int, str]] = Counter()
        self._received: Counter[tuple[int, str]] = Counter()
        self._latest = 0

    @property
    def can_resume(self) -> bool:
        return self.after is not None or self._latest == 0

    def resume(self) -> None:
        """Notes that the lines after `after` will be sent again."""
        self._received.clear()

    def is_new(self, line: dict[str, Any]) -> bool:
        """Records a line, and returns whether the application should see it."""
        if "resolved" in line:
            self.after = int(line["resolved"])
            # A resumed watch may set its first checkpoints earlier than the events that were already returned.
            if self.after < self._latest:
                return False
            self._returned.clear()
            self._received.clear()
            return True
        timestamp = int(line["timestamp"])
        self._latest = max(self._latest, timestamp)
        # Nothing before the first checkpoint is sent again, and a snapshot can have any size.
        if self.after is None:
            return True
        # The changes of a table without a primary key have only their rows, which can be equal.
        key = line.get("key")
        identity = (timestamp, repr((line.get("before"), line.get("after"))) if key is None else json.dumps(key))
        self._received[identity] += 1
        if self._received[identity] <= self._returned[identity]:
            return False
        self._returned[identity] += 1
        return True


async def watch(dispatcher: Dispatcher, calls: RowCalls[Row], options: WatchOptions, timeout: float) -> AsyncGenerator[Event[Row], None]:
    check_options(options, WatchOptions)
    position = Position(options.get("after"))
    request = _request(calls.table, options)
    failures = 0
    deadline = time.monotonic() + timeout
    while True:
        stream = await dispatcher.open_stream(request, max(deadline - time.monotonic(), 0.001))
        reader = _LineReader(dispatcher, stream)
        try:
            with contextlib.closing(stream):
                while line := await reader.next():
                    failures = 0
                    if position.is_new(line) and (event := _event(line, calls)):
                        yield event
                return
        except AttemptFailure as failure:
            if not position.can_resume:
                raise Unavailable(f"The watch was interrupted before its first checkpoint. Start it again: {failure}") from None
            if failures == 0:
                deadline = time.monotonic() + timeout
            elif time.monotonic() >= deadline:
                raise Unavailable(f"No node could continue the watch. The last error was: {failure}") from None
        failures += 1
        position.resume()
        await asyncio.sleep(_retries.backoff(failures))
        if position.after is not None:
            request = _request(calls.table, {**options, "snapshot": False, "after": position.after})


def _request(table: str, options: WatchOptions) -> Request:
    query = _coding.query({
        "table": table,
        "key": _coding.key_text(options.get("key")),
        "start_key": _coding.key_text(options.get("start")),
        "end_key": _coding.key_text(options.get("end")),
        "prefix_key": _coding.key_text(options.get("prefix")),
        "after": options.get("after"),
        "snapshot": "true" if options.get("snapshot") else None,
        "follow": None if options.get("follow", True) else "false",
    })
    return Request("watch", "GET", "/v1/watch" + query, Safety.READ)


def _event(line: dict[str, Any], calls: RowCalls[Row]) -> Event[Row] | None:
    """Returns None for a kind of line that this client does not know."""
    at = datetime.fromisoformat(line["time"])
    if "resolved" in line:
        return Checkpoint(int(line["resolved"]), at)
    if line.get("op") in _OPERATIONS:
        before, after = (None if line.get(name) is None else calls.row(line[name]) for name in ("before", "after"))
        key = tuple(line["key"]) if isinstance(line["key"], list) else line["key"]
        return Change(_OPERATIONS[line["op"]], key, before, after, int(line["timestamp"]), at)
    return Dropped(int(line["timestamp"]), at) if line.get("schema") == "drop" else None


class _LineReader:
    """Splits a stream into lines. It reads only when asked to, so a slow application holds up the node."""

    def __init__(self, dispatcher: Dispatcher, stream: Stream) -> None:
        self._dispatcher = dispatcher
        self._stream = stream
        self._buffer = bytearray()

    async def next(self) -> dict[str, Any] | None:
        """Returns None at the end. Raises `AttemptFailure` if another node may continue, and otherwise `Rejected`."""
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) <= 0:
            if end == 0:
                # An empty line keeps the watch alive.
                del self._buffer[0]
                continue
            searched = len(self._buffer)
            if not await self._fill():
                return None
        line: dict[str, Any] = _coding.decode(bytes(self._buffer[:end]))
        del self._buffer[: end + 1]
        return line

    async def _fill(self) -> bool:
        try:
            async with asyncio.timeout(_SILENCE_MAX):
                data = await self._stream.read()
        except TimeoutError:
            self._dispatcher.report_silence(self._stream)
            raise Lost(f"{self._stream.connection.endpoint}: the node sent nothing for {_SILENCE_MAX:.0f} s") from None
        except Lost:
            problem = self._final_problem()
            if problem and problem.retry == "never":
                raise Rejected(problem) from None
            if self._stream.connection.has_missed_ping or problem and problem.is_node_specific:
                self._dispatcher.avoid_node(self._stream)
            raise
        self._buffer += data
        return bool(data)

    def _final_problem(self) -> Problem | None:
        """Returns the error with which the node has aborted the stream, if it has sent one."""
        return Problem.parse(500, bytes(self._buffer.removeprefix(b"error: "))) if self._buffer.startswith(b"error: ") else None
