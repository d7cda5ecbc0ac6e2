"""A thin libpq connection that returns results as the server sent them, for comparing two servers."""

import select
import time
from dataclasses import dataclass, field

from psycopg import OperationalError, postgres, pq

ARRAYS = {info.array_oid for info in postgres.types}


@dataclass
class Result:
    """The outcome of one statement. `state` is a SQLSTATE, or None if the statement succeeded."""

    state: str | None
    message: str = ""
    tag: str = ""
    names: tuple = ()
    types: tuple = ()
    rows: tuple = ()
    position: bytes | None = field(default=None, compare=False)
    # The routines and internal statements in which an error has occurred.
    context: str = field(default="", compare=False)
    detail: str = field(default="", compare=False)


def failure(result):
    fields = (pq.DiagnosticField.SQLSTATE, pq.DiagnosticField.MESSAGE_PRIMARY)
    texts = (result.error_field(code).decode() for code in fields)
    context = b"\n".join(result.error_field(code) or b"" for code in (pq.DiagnosticField.INTERNAL_QUERY, pq.DiagnosticField.CONTEXT))
    detail = result.error_field(pq.DiagnosticField.MESSAGE_DETAIL) or b""
    position = result.error_field(pq.DiagnosticField.STATEMENT_POSITION)
    return Result(*texts, position=position, context=context.decode(errors="replace"), detail=detail.decode(errors="replace"))


def decoded(result, binary=False):
    """Converts a result of libpq to a `Result`."""
    if result.status == pq.ExecStatus.FATAL_ERROR:
        return failure(result)
    columns = range(result.nfields)

    def decode(value, column):
        if not binary:
            return value.decode()
        # The header of an array says whether it may have nulls. PostgreSQL leaves that set in a slice without any.
        return (value[:4] + value[8:] if result.ftype(column) in ARRAYS else value).hex()

    values = ((result.get_value(row, column) for column in columns) for row in range(result.ntuples))
    return Result(
        None, tag=(result.command_status or b"").decode(), names=tuple(result.fname(column).decode() for column in columns),
        types=tuple(result.ftype(column) for column in columns),
        rows=tuple(tuple(None if value is None else decode(value, column) for column, value in enumerate(row)) for row in values))


class Connection:
    def __init__(self, settings):
        self.connection = pq.PGconn.connect(settings.encode())
        if not self.is_open:
            raise ConnectionError(self.connection.error_message.decode())
        self.connection.notice_handler = lambda notice: None

    @property
    def is_idle(self):
        """Whether the session is outside a transaction block."""
        return self.connection.transaction_status == pq.TransactionStatus.IDLE

    @property
    def is_open(self):
        return self.connection.status == pq.ConnStatus.OK

    def close(self):
        self.connection.finish()

    def wait_for_result(self, seconds):
        """Returns whether the next result of a statement that was sent asynchronously has arrived in time. Raises `ConnectionError`."""
        deadline = time.monotonic() + seconds
        try:
            while self.connection.is_busy():
                if not select.select([self.connection.socket], [], [], max(0, deadline - time.monotonic()))[0]:
                    return False
                self.connection.consume_input()
        except OperationalError as error:
            raise ConnectionError(f"the connection was lost: {error}") from error
        return True

    def run(self, statement, binary=False, copy_data=b"", parameters=()):
        """Runs a statement. Values are text, or hexadecimal digits with `binary`; NULL is None."""
        if not self.is_open:
            raise ConnectionError(f"the connection was lost before: {statement}")
        text = statement.encode()
        if binary or parameters:
            encoded = [None if value is None else str(value).encode() for value in parameters]
            result = self.connection.exec_params(text, encoded, result_format=int(binary))
        else:
            result = self.connection.exec_(text)
        if result.status == pq.ExecStatus.COPY_IN:
            self.connection.put_copy_data(copy_data)
            self.connection.put_copy_end()
            *_, result = iter(self.connection.get_result, None)
        if not self.is_open:
            raise ConnectionError(f"the connection was lost in: {statement}")
        return decoded(result, binary)

    def describe(self, statement):
        """Prepares a statement without running it. The result has only the error or the types of the columns."""
        result = self.connection.prepare(b"", statement.encode())
        if result.status == pq.ExecStatus.FATAL_ERROR:
            return failure(result)
        result = self.connection.describe_prepared(b"")
        return Result(None, types=tuple(result.ftype(column) for column in range(result.nfields)))

    def require(self, statement):
        """Runs a statement that must succeed."""
        result = self.run(statement)
        if result.state:
            raise RuntimeError(f"{result.state} {result.message}, in: {statement[:500]}")
        return result

    def use_empty_schema(self, name):
        self.require(f"drop schema if exists {name} cascade")
        self.require(f"create schema {name}")
        self.require(f"set search_path = {name}")
