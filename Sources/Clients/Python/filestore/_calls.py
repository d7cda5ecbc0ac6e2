"""The calls that take one request: how each is written, and how its response is read. Nothing here does I/O."""

import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from decimal import Decimal
from typing import Any, Generic, Literal, TypedDict, TypeVar

from . import _coding
from ._coding import Key, quote
from ._errors import CodingError, Rejected
from ._messages import Request, Response, Safety

Row = TypeVar("Row")

Lock = Literal["update", "share"]
ColumnType = Literal["bool", "int64", "float64", "decimal", "text", "bytes", "timestamp", "uuid", "json"]
Amounts = Mapping[str, int | float | Decimal]
"""What an increment adds to each column."""
Send = Callable[[Request], Awaitable[Response]]
"""Sends a request on its own or in a transaction. It raises a `FileStoreError` unless the response is a success."""


@dataclass(frozen=True)
class Versioned(Generic[Row]):
    row: Row
    version: int
    """The row's etag, for `if_version`. It increases with every write."""


@dataclass(frozen=True)
class Page(Generic[Row]):
    rows: list[Row]
    """It may be empty even if more pages follow."""
    cursor: str | None
    """Where the next page starts, or None after the last."""


class ScanOptions(TypedDict, total=False):
    """The keyword arguments of a scan. A bound is a whole key or its leading values."""

    start: Key
    """The inclusive lower bound."""
    end: Key
    """The exclusive upper bound."""
    prefix: Key
    """If its last value is text or bytes, it matches every value that starts with it."""
    descending: bool
    columns: Sequence[str]
    index: str
    """An ordered index, whose columns replace the key in the bounds and the order."""
    page_size: int
    """The most rows in one request, from 1 to 10,000. The default is 1,000."""
    cursor: str
    """Continues an earlier scan after the page that has this cursor."""


class RangeOptions(TypedDict, total=False):
    """The keyword arguments that select the rows to delete. A bound is a whole key or its leading values."""

    start: Key
    """The inclusive lower bound."""
    end: Key
    """The exclusive upper bound."""
    prefix: Key
    """If its last value is text or bytes, it matches every value that starts with it."""
    all: bool
    """Selects the whole table. It is required unless there is a bound that is not empty."""
    limit: int
    """Selects only the first rows in key order."""


@dataclass(frozen=True)
class Result:
    """What a write has done."""

    version: int | None = None
    """The version of the row that was written. It is None in a transaction."""
    created: bool = False
    values: dict[str, Any] = field(default_factory=dict)
    """The new values of an increment's columns, or the key columns of an inserted row, in their JSON forms."""
    deleted: int = 0
    """The number of rows that were deleted from a range."""
    more: bool = False
    """Whether the limit has left rows in that range."""

    @property
    def key(self) -> Any:
        """The key of an inserted row: a value, or a tuple for a composite key."""
        values = tuple(self.values.values())
        return values[0] if len(values) == 1 else values


@dataclass(frozen=True)
class _Operation:
    table: str
    key: Key
    _: KW_ONLY
    if_version: int | None = None
    if_absent: bool = False


@dataclass(frozen=True)
class Put(_Operation):
    """Inserts or replaces a row in a batch."""

    row: object


@dataclass(frozen=True)
class Patch(_Operation):
    """Changes some columns of an existing row in a batch."""

    row: Mapping[str, object]


@dataclass(frozen=True)
class Delete(_Operation):
    """Deletes an existing row in a batch."""


@dataclass(frozen=True)
class Check(_Operation):
    """Fails a batch unless a row satisfies the condition or, without one, exists."""


@dataclass(frozen=True)
class Increment:
    """Adds amounts to numeric columns of a row in a batch. With `create`, a missing row is created."""

    table: str
    key: Key
    by: Amounts
    _: KW_ONLY
    create: bool = False
    if_version: int | None = None


@dataclass(frozen=True)
class Insert:
    """Inserts a row with a generated key in a batch."""

    table: str
    row: object


@dataclass(frozen=True)
class DeleteRange:
    """Deletes the rows in a range in a batch. See `RangeOptions`."""

    table: str
    _: KW_ONLY
    start: Key | None = None
    end: Key | None = None
    prefix: Key | None = None
    all: bool = False
    limit: int | None = None


Operation = Put | Patch | Delete | Check | Increment | Insert | DeleteRange


@dataclass(frozen=True)
class Column:
    name: str
    type: ColumnType
    nullable: bool = False
    default: object = None
    """The value of a nullable column that a row omits."""


@dataclass(frozen=True)
class SQLResult:
    columns: list[str]
    rows: list[list[Any]]
    """A `numeric` is a `Decimal`. Other values have the form that SQL's `to_json` gives them."""
    affected: int
    """The number of rows that were returned or written."""

    def rows_as(self, row_type: type[Row]) -> list[Row]:
        """Converts the rows by the names of their columns. Raises `CodingError` if they do not fit."""
        return [_coding.convert(dict(zip(self.columns, map(_with_integers, row))), row_type) for row in self.rows]


def _with_integers(value: Any) -> Any:
    """Lets a `numeric` without a point, such as a sum of integers, fill a field of type `int`."""
    if isinstance(value, list):
        return [_with_integers(element) for element in value]
    return int(value) if isinstance(value, Decimal) and value.as_tuple().exponent == 0 else value


@dataclass(frozen=True)
class LeaseState:
    id: int
    ttl: float
    """In seconds."""
    epoch: int


def version(response: Response) -> int:
    return int(response.headers["etag"].strip('"'))


async def unless(code: str, sending: Awaitable[Response]) -> Response | None:
    """Returns None instead of raising the error with this code."""
    try:
        return await sending
    except Rejected as error:
        if error.problem.code != code:
            raise
        return None


class RowCalls(Generic[Row]):
    """The calls on the rows of one table."""

    def __init__(self, table: str, row_type: type[Row]) -> None:
        self.table = table
        self._row_type = row_type
        self.path = f"/v1/tables/{quote(table)}"

    def row(self, value: Any) -> Row:
        return _coding.convert(value, self._row_type)

    def get(self, key: Key, lock: Lock | None = None) -> Request:
        return self._on_row("get", "GET", key, Safety.READ, b"", _lock_header(lock))

    def read_row(self, response: Response) -> Row:
        return self.row(_coding.decode(response.body))

    def put(self, key: Key, row: Row, if_version: int | None, if_absent: bool) -> Request:
        return self._on_row("put", "PUT", key, Safety.KEYED, _coding.encode(row), _condition(if_version, if_absent))

    def patch(self, key: Key, columns: Mapping[str, object], if_version: int | None) -> Request:
        return self._on_row("patch", "PATCH", key, Safety.KEYED, _coding.encode(dict(columns)), _condition(if_version))

    def delete(self, key: Key, if_version: int | None) -> Request:
        return self._on_row("delete", "DELETE", key, Safety.KEYED, b"", _condition(if_version))

    def increment(self, key: Key, by: Amounts, create: bool, if_version: int | None) -> Request:
        plain = _coding.plain_key(key)
        query = _coding.query({"key": _coding.key_text(key), "create": "true" if create else None})
        body = _coding.encode(dict(by))
        return Request("increment", "POST", f"{self.path}/row/increment{query}", Safety.KEYED, body, _condition(if_version), self.table, plain)

    def insert(self, row: object) -> Request:
        return Request("insert", "POST", f"{self.path}/rows", Safety.KEYED, _coding.encode(row), table=self.table)

    def delete_range(self, options: RangeOptions) -> Request:
        check_options(options, RangeOptions)
        query = _coding.query({
            "start_key": _coding.key_text(options.get("start")),
            "end_key": _coding.key_text(options.get("end")),
            "prefix_key": _coding.key_text(options.get("prefix")),
            "all": "true" if options.get("all") else None,
            "limit": options.get("limit"),
        })
        return Request("delete_range", "DELETE", f"{self.path}/rows{query}", Safety.KEYED, table=self.table, is_long=True)

    def lookup(self, keys: Sequence[Key], lock: Lock | None = None) -> Request:
        plain = [_coding.plain_key(key) for key in keys]
        body = _coding.encode({"table": self.table, "keys": plain})
        return Request("lookup", "POST", "/v1/lookup", Safety.READ, body, _lock_header(lock), self.table, plain[0])

    def read_lookup(self, response: Response) -> list[Row | None]:
        return [None if value is None else self.row(value) for value in _coding.decode(response.body)["rows"]]

    def scan(self, options: ScanOptions, lock: Lock | None = None) -> Request:
        check_options(options, ScanOptions)
        columns = options.get("columns")
        query = _coding.query({
            "start_key": _coding.key_text(options.get("start")),
            "end_key": _coding.key_text(options.get("end")),
            "prefix_key": _coding.key_text(options.get("prefix")),
            "order": "desc" if options.get("descending") else None,
            "index": options.get("index"),
            "limit": options.get("page_size"),
            "cursor": options.get("cursor"),
        })
        for column in columns or ():
            query += ("&" if query else "?") + "columns=" + quote(column)
        return Request("scan", "GET", f"{self.path}/rows{query}", Safety.READ, b"", _lock_header(lock), self.table)

    def read_page(self, response: Response) -> Page[Row]:
        page = _coding.decode(response.body)
        return Page([self.row(value) for value in page["rows"]], page.get("cursor"))

    def _on_row(
        self, operation: str, method: Literal["GET", "PUT", "PATCH", "DELETE"], key: Key, safety: Safety, body: bytes,
        headers: Mapping[str, str],
    ) -> Request:
        plain = _coding.plain_key(key)
        target = f"{self.path}/row?key={quote(_coding.encode(plain).decode())}"
        return Request(operation, method, target, safety, body, headers, self.table, plain)


def attaching(request: Request, lease: int | None) -> Request:
    """Makes a write attach its rows to a lease."""
    if lease is None:
        return request
    if not isinstance(lease, int):
        raise CodingError(f"`lease` takes the `id` of a lease, but is a {type(lease).__name__}.")
    return replace(request, headers={**request.headers, "fs-lease": f"{lease:d}"})


def read_values(response: Response) -> Result:
    """Reads the response to an increment or an insert."""
    return Result(version(response) if "etag" in response.headers else None, response.status == 201, _coding.decode(response.body))


def read_deletion(response: Response) -> Result:
    result = _coding.decode(response.body)
    return Result(deleted=result["deleted"], more=result["more"])


def check_options(options: Mapping[str, object], known: type) -> None:
    """Rejects a misspelled keyword argument, which would otherwise widen a scan or a watch."""
    for name in options.keys() - known.__annotations__.keys():
        raise TypeError(f"Unexpected keyword argument `{name}`. The options are {', '.join(known.__annotations__)}.")


def _lock_header(lock: Lock | None) -> dict[str, str]:
    return {"fs-lock": lock} if lock else {}


def _condition(if_version: int | None, if_absent: bool = False) -> dict[str, str]:
    headers = {"if-none-match": "*"} if if_absent else {}
    if if_version is not None:
        headers["if-match"] = f'"{if_version:d}"'
    return headers


def batch(operations: Sequence[Operation]) -> Request:
    entries = [_batch_entry(operation) for operation in operations]
    first = entries[0]
    body = _coding.encode({"operations": entries})
    is_long = any(isinstance(operation, DeleteRange) for operation in operations)
    return Request("batch", "POST", "/v1/batch", Safety.KEYED, body, table=first["table"], key=first.get("key"), is_long=is_long)


def _batch_entry(operation: Operation) -> dict[str, Any]:
    entry: dict[str, Any] = {"table": operation.table}
    match operation:
        case Insert():
            return entry | {"op": "insert", "row": operation.row}
        case DeleteRange():
            bounds = {"start_key": operation.start, "end_key": operation.end, "prefix_key": operation.prefix}
            entry |= {name: _coding.plain_key(bound) for name, bound in bounds.items() if bound is not None}
            return entry | {"op": "delete_range", "all": operation.all} | ({} if operation.limit is None else {"limit": operation.limit})
        case Increment():
            entry |= {"op": "increment", "by": dict(operation.by), "create": operation.create}
        case Put():
            entry |= {"op": "put", "row": operation.row}
        case Patch():
            entry |= {"op": "patch", "row": dict(operation.row)}
        case Delete():
            entry["op"] = "delete"
        case Check():
            entry["op"] = "check"
    entry["key"] = _coding.plain_key(operation.key)
    if operation.if_version is not None:
        entry["if_match"] = str(operation.if_version)
    if isinstance(operation, _Operation) and operation.if_absent:
        entry["if_none_match"] = True
    return entry


def read_batch(response: Response) -> list[Result]:
    return [
        Result(int(one["etag"]) if "etag" in one else None, one["status"] == 201, one.get("row", {}), one.get("deleted", 0), one.get("more", False))
        for one in _coding.decode(response.body)["results"]
    ]


def written_version(operations: Sequence[Operation], results: Sequence[Result]) -> int | None:
    """Returns the version of the rows that a batch has written and not deleted, if there are any."""
    return next((result.version for operation, result in zip(operations, results) if isinstance(operation, (Put, Patch, Increment, Insert))), None)


def create_table(name: str, columns: Sequence[Column], primary_key: Sequence[str], options: Mapping[str, object]) -> Request:
    described = [{option: value for option, value in vars(column).items() if value is not None} for column in columns]
    body = _coding.encode({"name": name, "columns": described, "primary_key": primary_key, **options})
    return Request("create_table", "POST", "/v1/tables", Safety.UNSAFE, body, is_long=True)


def set_expiry_column(table: str, column: str | None) -> Request:
    body = _coding.encode({"changes": [{"op": "set_expiry", "expiry_column": column}]})
    return Request("set_expiry_column", "PATCH", f"/v1/tables/{quote(table)}", Safety.UNSAFE, body, is_long=True)


def describe_table(name: str) -> Request:
    return Request("describe_table", "GET", f"/v1/tables/{quote(name)}", Safety.READ)


def drop_table(name: str) -> Request:
    return Request("drop_table", "DELETE", f"/v1/tables/{quote(name)}?confirm={quote(name)}", Safety.UNSAFE, is_long=True)


def grant_lease(ttl: float) -> Request:
    if not isinstance(ttl, (int, float)) or not math.isfinite(ttl):
        raise CodingError(f"`ttl` must be a number of seconds, but is {ttl!r}.")
    # If an attempt's response is lost, its lease expires unused.
    return Request("grant_lease", "POST", "/v1/leases", Safety.READ, _coding.encode({"ttl": f"{round(ttl * 1000)}ms"}))


def renew_lease(lease: int) -> Request:
    return Request("renew_lease", "POST", f"/v1/leases/{lease}/renew", Safety.READ)


def revoke_lease(lease: int) -> Request:
    return Request("revoke_lease", "DELETE", f"/v1/leases/{lease}", Safety.REPEATABLE)


def read_lease(response: Response) -> LeaseState:
    lease = _coding.decode(response.body)
    return LeaseState(int(lease["id"]), lease["ttl_ms"] / 1000, lease["epoch"])


def sql(statement: str, parameters: Sequence[object], database: str | None, once: bool) -> Request:
    body = {"statement": statement, "parameters": parameters} | ({"database": database} if database else {})
    return Request("sql", "POST", "/v1/sql", Safety.KEYED if once else Safety.UNSAFE, _coding.encode(body, is_sql=True), is_long=True)


def read_sql(response: Response) -> SQLResult:
    result = _coding.decode(response.body)
    numeric = [position for position, column in enumerate(result["columns"]) if column["type"] in ("numeric", "numeric[]")]
    if numeric:
        for row, exact in zip(result["rows"], _coding.decode(response.body, is_exact=True)["rows"]):
            for position in numeric:
                row[position] = _decimals(exact[position])
    return SQLResult([column["name"] for column in result["columns"]], result["rows"], result["affected"])


def _decimals(value: Any) -> Any:
    """Converts a `numeric` or an array of them. NaN and the infinities arrive as strings."""
    if isinstance(value, list):
        return [_decimals(element) for element in value]
    return None if value is None else Decimal(value)
