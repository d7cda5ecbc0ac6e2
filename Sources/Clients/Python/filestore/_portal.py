"""Runs coroutines for blocking callers, on an event loop in a thread of its own."""

import asyncio
import concurrent.futures
import contextlib
import functools
import os
import queue
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterator
from typing import Any, TypeVar

from ._errors import Closed, ConfigurationError

T = TypeVar("T")
R = TypeVar("R")


class Portal:
    """Any number of threads may use it. If a caller is interrupted, as by Ctrl-C, its coroutine is cancelled."""

    def __init__(self) -> None:
        self._process = os.getpid()
        self._lock = threading.Lock()
        self._is_closed = False
        self._loop = asyncio.new_event_loop()
        self._closing: asyncio.Future[None] = self._loop.create_future()
        self._thread = threading.Thread(target=self._loop.run_forever, name="filestore", daemon=True)
        self._thread.start()

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        future = self._submit(work)
        try:
            return future.result()
        finally:
            future.cancel()

    def run_calling_back(self, start: Callable[[Callable[[T], Awaitable[R]]], Coroutine[Any, Any, R]], callback: Callable[[T], R]) -> R:
        """Runs `start(call)`. Whenever that awaits `call(argument)`, the calling thread runs `callback(argument)`."""
        requests: queue.SimpleQueue[tuple[T, asyncio.Future[R]] | None] = queue.SimpleQueue()

        async def call(argument: T) -> R:
            reply: asyncio.Future[R] = self._loop.create_future()
            requests.put((argument, reply))
            waited: list[asyncio.Future[Any]] = [reply, self._closing]
            await asyncio.wait(waited, return_when=asyncio.FIRST_COMPLETED)
            if not reply.done():
                raise Closed("The client was closed.")
            return reply.result()

        future = self._submit(start(call))
        future.add_done_callback(lambda _: requests.put(None))
        try:
            while request := requests.get():
                argument, reply = request
                try:
                    finish = functools.partial(reply.set_result, callback(argument))
                except BaseException as error:
                    finish = functools.partial(reply.set_exception, _carrier(error))
                # The loop is gone if the client was closed meanwhile.
                with contextlib.suppress(RuntimeError):
                    self._loop.call_soon_threadsafe(finish)
            return future.result()
        except _Carrier as carrier:
            failure = carrier.error
        finally:
            future.cancel()
        raise failure

    def iterate(self, source: AsyncGenerator[T, None]) -> Generator[T, None, None]:
        """Once the result is closed or dropped, nothing refers to `source`, and the event loop closes it."""
        while items := self.run(_next(source)):
            yield items[0]

    @contextlib.contextmanager
    def enter(self, manager: contextlib.AbstractAsyncContextManager[T]) -> Iterator[T]:
        value = self.run(manager.__aenter__())
        try:
            yield value
        except BaseException as error:
            carrier = _carrier(error)
            self.run(manager.__aexit__(type(carrier), carrier, None))
            raise
        self.run(manager.__aexit__(None, None, None))

    def close(self, finish: Callable[[], Awaitable[None]]) -> None:
        """Runs `finish`, waits for the calls in progress, and ends the thread. It does nothing in a forked process."""
        if os.getpid() != self._process:
            return
        self._check_thread()
        with self._lock:
            if self._is_closed:
                return
            self._is_closed = True
        asyncio.run_coroutine_threadsafe(self._drain(finish), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def _drain(self, finish: Callable[[], Awaitable[None]]) -> None:
        await finish()
        self._closing.set_result(None)
        while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait(tasks)
        await self._loop.shutdown_asyncgens()

    def _check_thread(self) -> None:
        if threading.current_thread() is self._thread:
            raise ConfigurationError("A Client cannot be used from its own `on_call`.")

    def _submit(self, work: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
        try:
            if os.getpid() != self._process:
                raise ConfigurationError("A Client cannot be used after a fork. Create one in each process.")
            self._check_thread()
            with self._lock:
                if self._is_closed:
                    raise Closed("The client was closed.")
                return asyncio.run_coroutine_threadsafe(work, self._loop)
        except (Closed, ConfigurationError):
            work.close()
            raise


class _Carrier(BaseException):
    """Takes an application's error through asyncio, which treats KeyboardInterrupt, StopIteration and others specially."""

    def __init__(self, error: BaseException) -> None:
        self.error = error


class _ExceptionCarrier(_Carrier, Exception):
    """The carrier of an error that `except Exception` catches."""


def _carrier(error: BaseException) -> _Carrier:
    return _ExceptionCarrier(error) if isinstance(error, Exception) else _Carrier(error)


async def _next(source: AsyncGenerator[T, None]) -> list[T]:
    async for item in source:
        return [item]
    return []
