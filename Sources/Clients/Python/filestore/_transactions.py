"""Runs a transaction, and runs it again until it commits (Docs/API/Transactions.md, "Retry a transaction")."""

import asyncio
import contextlib
import random
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Literal, NoReturn, Self, TypeVar

from . import _coding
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
    """

    def __init__(self, dispatcher: Dispatcher, began: Response) -> None:
        self.id: str = _coding.decode(began.body)["id"]
        self._dispatcher = dispatcher
        self._path = f"/v1/transactions/{self.id}"
        self._coordinator = began.endpoint
        self._turn = asyncio.Lock()
        self._failure: FileStoreError | None = None
        self._needs_rollback = True
        self._savepoints = 0

    @classmethod
    async def begin(cls, dispatcher: Dispatcher, isolation: Isolation, read_only: bool) -> Self:
        body = _coding.encode({"isolation": isolation, "read_only": read_only})
        # A duplicate holds no locks, and expires.
        return cls(dispatcher, await dispatcher.send(Request("begin", "POST", "/v1/transactions", Safety.READ, body)))

    @property
    def can_run_again(self) -> bool:
        """Whether the transaction has certainly not committed, for a reason that a new one may avoid."""
        return isinstance(self._failure, (Aborted, Unavailable))

    async def execute(self, request: Request) -> Response:
        """Sends a call on rows as part of the transaction, in which writes have no idempotency keys."""
        safety = Safety.UNSAFE if request.safety is Safety.KEYED else request.safety
        return await self._call(replace(request, safety=safety, headers={**request.headers, "fs-transaction": self.id}))

    async def add_savepoint(self) -> str:
        """Sets a savepoint, and returns its path."""
        self._savepoints += 1
        path = f"{self._path}/savepoints/s{self._savepoints}"
        await self._call(Request("savepoint", "PUT", path, Safety.UNSAFE))
        return path

    async def release_savepoint(self, path: str, rolls_back: bool) -> None:
        """A failure ends the transaction, because the caller would otherwise commit writes that it believes to be undone."""
        try:
            if rolls_back:
                await self._call(Request("rollback_to_savepoint", "POST", path + "/rollback", Safety.UNSAFE))
            await self._call(Request("release_savepoint", "DELETE", path, Safety.UNSAFE))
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
            if self._failure:
                raise self._failure
            self._failure = Closed("The transaction has ended. Use it only inside the function that has received it.")
            try:
                # A commit that was rolled back also has `retry: later`, so that is not retried.
                await self._send(Request("commit", "POST", self._path + "/commit", Safety.REPEATABLE, retries_later=False))
            except Aborted as error:
                self._failure = error
                raise
            except FileStoreError as error:
                await self._resolve(error)

    async def roll_back(self) -> None:
        """If no node responds in time, the coordinator's idle timeout releases the locks."""
        self._failure = self._failure or Closed("The transaction was rolled back.")
        if self._needs_rollback:
            with contextlib.suppress(FileStoreError):
                await self._send(self._rollback, self._dispatcher.configuration.attempt_timeout)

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

    async def _call(self, request: Request) -> Response:
        async with self._turn:
            if self._failure:
                raise self._failure
            try:
                return await self._send(request)
            except Rejected as error:
                if not error.problem.ends_transaction:
                    raise
                self._fail(Aborted(error.problem))
            except Aborted as error:
                self._fail(error)
            except OutcomeUnknown as error:
                self._fail(Unavailable(f"The response to `{request.operation}` was lost, so the transaction cannot commit."), error)
            except asyncio.CancelledError:
                self.abandon(f"its call `{request.operation}` was cancelled")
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


async def run(
    dispatcher: Dispatcher, body: Callable[[Session], Awaitable[T]], isolation: Isolation, read_only: bool, retry_for: float | None
) -> T:
    deadline = time.monotonic() + (dispatcher.configuration.timeout if retry_for is None else retry_for)
    pause_max = _PAUSE_MIN
    while True:
        session = await Session.begin(dispatcher, isolation, read_only)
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
