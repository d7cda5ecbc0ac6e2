"""Leases, and their renewal in the background (Docs/API/Leases.md)."""

import asyncio
import contextlib
import sys
import time
from collections.abc import AsyncIterator

from . import _calls
from ._dispatcher import Dispatcher
from ._errors import FileStoreError, Rejected

_RETRY_PAUSE = 0.05
# The timers of asyncio stop while the machine is suspended, so a long sleep is divided into steps.
_SLEEP_STEP = 1.0


def _now() -> float:
    """Returns the seconds on a monotonic clock that continues while the machine is suspended, as the lease's time does."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    else:
        return time.monotonic()


class AsyncLease:
    """A lease that this client has been granted. When it ends, the cluster deletes the rows that are attached to it."""

    def __init__(self, dispatcher: Dispatcher, granted: _calls.LeaseState, sent_at: float) -> None:
        self._dispatcher = dispatcher
        self.id = granted.id
        """The argument `lease` of a write."""
        self.ttl = granted.ttl
        """The time to live in seconds."""
        self.epoch = granted.epoch
        """The first part of a fencing token, as of the last renewal."""
        self._renewed_at = sent_at
        self._lost = asyncio.Event()

    @property
    def is_alive(self) -> bool:
        """Whether the lease certainly has not expired. A revocation by another client shows only at the next renewal."""
        return not self._lost.is_set() and self._remaining() > 0

    async def renew(self, *, timeout: float | None = None) -> None:
        """Makes the lease last for its whole time from now. Raises `Rejected` with `lease-not-found` if it has ended."""
        sent_at = _now()
        try:
            state = _calls.read_lease(await self._dispatcher.send(_calls.renew_lease(self.id), timeout))
        except Rejected as error:
            if error.problem.code == "lease-not-found":
                self._lost.set()
            raise
        self._renewed_at = max(self._renewed_at, sent_at)
        self.epoch = max(self.epoch, state.epoch)

    async def revoke(self, *, timeout: float | None = None) -> None:
        """Ends the lease, and returns once its rows are deleted. It does nothing if that has already happened."""
        self._lost.set()
        await _calls.unless("lease-not-found", self._dispatcher.send(_calls.revoke_lease(self.id), timeout))

    def abandon(self) -> None:
        """Treats the lease as lost, and stops its renewal in the background. Its rows stay until it expires or is revoked."""
        self._lost.set()

    async def wait_until_lost(self, timeout: float | None = None) -> bool:
        """Waits until `is_alive` is false, for at most `timeout` seconds. Returns whether it is."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                while self.is_alive:
                    await self._sleep(self._remaining())
        return not self.is_alive

    async def keep_alive(self) -> None:
        """Renews the lease after each third of its time, until it is lost. It then stays lost."""
        try:
            while await self._sleep(self._remaining() - self.ttl * 2 / 3):
                try:
                    async with asyncio.timeout(self._remaining()):
                        # A node that hangs must leave time for another one.
                        await self.renew(timeout=min(self.ttl / 5, self._dispatcher.configuration.timeout))
                except (FileStoreError, TimeoutError):
                    await self._sleep(_RETRY_PAUSE)
        finally:
            self._lost.set()

    def _remaining(self) -> float:
        return self._renewed_at + self.ttl - _now()

    async def _sleep(self, seconds: float) -> bool:
        """Returns early if the lease is lost. The result is `is_alive`."""
        end = _now() + seconds
        while self.is_alive and (rest := end - _now()) > 0:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(rest, _SLEEP_STEP)):
                    await self._lost.wait()
        return self.is_alive


class Leases:
    """Grants the leases of one client, and owns the tasks that renew them."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher = dispatcher
        self._renewing: set[asyncio.Task[None]] = set()

    async def grant(self, ttl: float) -> AsyncLease:
        sent_at = _now()
        return AsyncLease(self._dispatcher, _calls.read_lease(await self._dispatcher.send(_calls.grant_lease(ttl))), sent_at)

    @contextlib.asynccontextmanager
    async def hold(self, ttl: float) -> AsyncIterator[AsyncLease]:
        lease = await self.grant(ttl)
        # A grant that has waited for an election has used up the time that the client can count on.
        while not lease.is_alive:
            lease = await self.grant(ttl)
        task = asyncio.create_task(lease.keep_alive())
        self._renewing.add(task)
        task.add_done_callback(self._renewing.discard)
        try:
            yield lease
        finally:
            task.cancel()
            # If the revocation fails, the lease expires.
            with contextlib.suppress(FileStoreError):
                await lease.revoke(timeout=min(ttl, self._dispatcher.configuration.timeout))

    async def close(self) -> None:
        """Stops renewing, so that the leases expire."""
        for task in self._renewing:
            task.cancel()
        await asyncio.gather(*self._renewing, return_exceptions=True)
