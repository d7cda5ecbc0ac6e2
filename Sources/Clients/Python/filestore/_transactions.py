"""Runs a transaction, and runs it again until it commits (Docs/API/Transactions.md, "Retry a transaction")."""

import asyncio
import contextlib
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from typing import Literal, NoReturn, TypeVar

from . import _coding
from ._configuration import Endpoint
from ._dispatcher import Dispatcher
from ._errors import Aborted, Closed, FileStoreError, OutcomeUnknown, Rejected, Unavailable
from ._messages import Request, Response, Safety

T = TypeVar("T")

Isolation = Literal["serializable", "repeatable-read", "read-committed"]

_PAUSE_MIN = 0.004
_PAUSE_MAX = 1.0


class Session:
    """One run of a transaction, from its begin to its commit or rollback.

    Requests are sent one at a time. After the first failure that leaves the transaction ended or its state uncertain,
    only a rollback is sent, so a statement with an unknown outcome is never committed.

    The first call begins the transaction. It does so in the same request only if it takes no lock: if its response were lost,
    nobody could release that lock before the idle timeout.
    """

    def __init__(self, dispatcher: Dispatcher, isolation: Isolation, read_only: bool) -> None:
        self.id: str | None = None
        self._dispatcher = dispatcher
        self._isolation = isolation
        self._read_only = read_only
        self._coordinator: Endpoint | None = None
        self._turn = asyncio.Lock()
        self._failure: FileStoreError | None = None
        self._has_committed = False
        self._needs_rollback = True
        self._savepoints = 0

    @property
    def can_run_again(self) -> bool:
        """Whether the transaction has certainly not committed, for a reason that a new one may avoid."""
        return isinstance(self._failure, (Aborted, Unavailable))

    async def execute(self, request: Request) -> Response:
        """Sends a call on rows as part of the transaction."""
        async with self._call(request.operation):
            if self.id is None and request.safety is Safety.READ and "fs-lock" not in request.headers:
                return await self._begin_with(request)
            return await self._send(_joined(request, await self._begin()))

    async def write(self, request: Request, commits: bool) -> None:
        """Like `execute`. If `commits` is set and the write succeeds, the transaction is committed."""
        if not commits:
            await self.execute(request)
            return
        async with self._call(request.operation):
            transaction = await self._begin()
            await self._commit_with(_joined(request, f"{transaction}; commit"))

    async def add_savepoint(self) -> str:
        """Sets a savepoint, and returns its path."""
        async with self._call("savepoint"):
            await self._begin()
            self._savepoints += 1
            path = f"{self._path}/savepoints/s{self._savepoints}"
            await self._send(Request("savepoint", "PUT", path, Safety.UNSAFE))
            return path

    async def release_savepoint(self, path: str, rolls_back: bool) -> None:
        """A failure ends the transaction, because the caller would otherwise commit writes that it believes to be undone."""
        if self._has_committed:
            return
        try:
            async with self._call("release_savepoint"):
                if rolls_back:
                    await self._send(Request("rollback_to_savepoint", "POST", path + "/rollback", Safety.UNSAFE))
                await self._send(Request("release_savepoint", "DELETE", path, Safety.UNSAFE))
        except FileStoreError as error:
            self._fail(error)
        except asyncio.CancelledError:
            self.abandon("the end of a savepoint was cancelled")
            raise

    def abandon(self, reason: str) -> None:
        """Prevents the commit, in case the application catches an interruption that has left the state uncertain."""
        self._failure = self._failure or Closed(f"The transaction cannot commit, because {reason}.")

    async def commit(self) -> None:
        async with self._turn:
            if self._has_committed:
                return
            if self._failure:
                raise self._failure
            self._failure = _ended()
            try:
                # A commit that was rolled back also has `retry: later`, so that is not retried.
                if self.id is not None:
                    await self._send(Request("commit", "POST", self._path + "/commit", Safety.REPEATABLE, retries_later=False))
            except Aborted as error:
                self._failure = error
                raise
            except FileStoreError as error:
                await self._resolve(error)
            self._has_committed = True

    async def roll_back(self) -> None:
        """If no node responds in time, the coordinator's idle timeout releases the locks."""
        self._failure = self._failure or Closed("The transaction was rolled back.")
        if self._needs_rollback and self.id is not None and not self._has_committed:
            with contextlib.suppress(FileStoreError):
                await self._send(self._rollback, self._dispatcher.configuration.attempt_timeout)

    @property
    def _path(self) -> str:
        return f"/v1/transactions/{self.id}"

    async def _begin(self) -> str:
        """Begins the transaction with a request of its own, unless it has begun. Returns its ID."""
        if self.id is None:
            body = _coding.encode({"isolation": self._isolation, "read_only": self._read_only})
            # A duplicate holds no locks, and expires.
            response = await self._send(Request("begin", "POST", "/v1/transactions", Safety.READ, body))
            self.id = _coding.decode(response.body)["id"]
        return self.id

    async def _begin_with(self, read: Request) -> Response:
        """Sends a read that begins the transaction."""
        def note(response: Response) -> None:
            if "fs-transaction" in response.headers:
                self.id = response.headers["fs-transaction"]
                self._coordinator = response.endpoint

        header = f"begin; isolation={self._isolation}" + ("; read-only" if self._read_only else "")
        return await self._send(replace(_joined(read, header), on_response=note))

    async def _commit_with(self, write: Request) -> None:
        """Sends a write that commits the transaction."""
        try:
            await self._send(write)
        except OutcomeUnknown as error:
            self._failure = _ended()
            try:
                await self._resolve(error)
            except OutcomeUnknown as unresolved:
                self._failure = unresolved
                raise
        self._failure = _ended()
        self._has_committed = True

    @property
    def _rollback(self) -> Request:
        return Request("rollback", "POST", self._path + "/rollback", Safety.REPEATABLE)

    async def _resolve(self, cause: FileStoreError) -> None:
        """Returns if a commit that has failed with `cause` has taken effect. A rollback makes the outcome final."""
        self._needs_rollback = False
        try:
            await self._send(self._rollback)
        except FileStoreError as error:
            if isinstance(error, Rejected) and error.problem.code == "transaction-finished":
                return
            if not isinstance(cause, OutcomeUnknown):
                raise cause from None
            raise OutcomeUnknown(f"Transaction {self.id} may or may not have committed. Read the data to find out.") from error
        is_lost = isinstance(cause, OutcomeUnknown) or isinstance(cause, Rejected) and cause.problem.ends_transaction
        self._failure = Unavailable("The commit failed, and the transaction was rolled back.") if is_lost else cause
        raise self._failure from (cause if is_lost else None)

    @contextlib.asynccontextmanager
    async def _call(self, operation: str) -> AsyncIterator[None]:
        """Waits for the earlier calls, and ends the transaction if the block's error has ended it or left it uncertain."""
        async with self._turn:
            if self._failure:
                raise self._failure
            try:
                yield
            except Rejected as error:
                if not error.problem.ends_transaction:
                    raise
                self._fail(Aborted(error.problem))
            except Aborted as error:
                self._fail(error)
            except OutcomeUnknown as error:
                if error is self._failure:
                    raise
                self._fail(Unavailable(f"The response to `{operation}` was lost, so the transaction cannot commit."), error)
            except asyncio.CancelledError:
                self.abandon(f"its call `{operation}` was cancelled")
                raise

    def _fail(self, error: FileStoreError, cause: Exception | None = None) -> NoReturn:
        """Ends the transaction for all further calls, and raises the first reason for that."""
        self._failure = self._failure or error
        raise self._failure from cause

    async def _send(self, request: Request, timeout: float | None = None) -> Response:
        try:
            response = await self._dispatcher.send(replace(request, coordinator=self._coordinator), timeout)
        except Aborted:
            self._needs_rollback = False
            raise
        self._coordinator = response.endpoint
        return response


def _joined(request: Request, transaction: str) -> Request:
    """Adds `fs-transaction` to a call on rows. Writes in a transaction have no idempotency keys."""
    safety = Safety.UNSAFE if request.safety is Safety.KEYED else request.safety
    return replace(request, safety=safety, headers={**request.headers, "fs-transaction": transaction})


def _ended() -> Closed:
    return Closed("The transaction has ended. Use it only inside the function that has received it, and not after its commit.")


async def run(
    dispatcher: Dispatcher, body: Callable[[Session], Awaitable[T]], isolation: Isolation, read_only: bool, retry_for: float | None
) -> T:
    deadline = time.monotonic() + (dispatcher.configuration.timeout if retry_for is None else retry_for)
    pause_max = _PAUSE_MIN
    while True:
        session = Session(dispatcher, isolation, read_only)
        pause = pause_max * random.uniform(0.5, 1)
        try:
            result = await body(session)
            await session.commit()
            return result
        except BaseException as error:
            await session.roll_back()
            if not isinstance(error, Exception) or not session.can_run_again or time.monotonic() + pause >= deadline:
                raise
        await asyncio.sleep(pause)
        pause_max = min(2 * pause_max, _PAUSE_MAX)
