"""A cache that follows a table. Reads are served from memory, and never show part of a transaction.

    . Cluster/.local/env && python Docs/examples/python/cache.py
"""

import asyncio
import contextlib
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Generic, TypeVar

import filestore

Row = TypeVar("Row")


class Cache(Generic[Row]):
    def __init__(self, table: filestore.AsyncTable[Row]) -> None:
        self.rows: dict[Any, Row] = {}
        self._table = table
        self._timestamp = 0
        self._advanced = asyncio.Condition()

    async def follow(self) -> None:
        """Keeps `rows` up to date until the table is dropped. While the cluster is unavailable, they stay as they were."""
        while True:
            try:
                return await self._follow_from_snapshot()
            except filestore.Unavailable:
                pass
            except filestore.Rejected as error:
                if error.problem.code != "cursor-too-old":
                    raise
            await asyncio.sleep(1)

    async def wait_for(self, version: int) -> None:
        """Returns once the cache includes the write that returned this version."""
        async with self._advanced:
            await self._advanced.wait_for(lambda: self._timestamp >= version)

    async def _follow_from_snapshot(self) -> None:
        rows: dict[Any, Row] = {}
        pending: list[filestore.Change[Row]] = []
        async with contextlib.aclosing(self._table.watch(snapshot=True)) as events:
            async for event in events:
                if isinstance(event, filestore.Change):
                    pending.append(event)
                elif isinstance(event, filestore.Checkpoint):
                    # Only a checkpoint is a consistent state, so the changes before it are applied together.
                    for change in pending:
                        if change.after is None:
                            del rows[change.key]
                        else:
                            rows[change.key] = change.after
                    pending.clear()
                    self.rows = rows
                    self._timestamp = event.timestamp
                    async with self._advanced:
                        self._advanced.notify_all()


@dataclass
class Price:
    item: str
    amount: Decimal


async def main() -> None:
    async with filestore.AsyncClient(filestore.Configuration.from_environment()) as client, asyncio.TaskGroup() as tasks:
        await client.create_table("prices", [filestore.Column("item", "text"), filestore.Column("amount", "decimal")], ["item"])
        prices = client.table("prices", Price)
        cache = Cache(prices)

        async def show(version: int | None) -> None:
            assert version is not None, "a batch with a put has a version"
            await cache.wait_for(version)
            print(", ".join(f"{item}: {price.amount}" for item, price in sorted(cache.rows.items())))

        version = await prices.put("bolt", Price("bolt", Decimal("0.25")))
        tasks.create_task(cache.follow())
        await show(version)
        nut = filestore.Put("prices", "nut", Price("nut", Decimal("0.1")))
        await show(await client.batch([filestore.Patch("prices", "bolt", {"amount": Decimal("0.3")}), nut]))
        await show(await client.batch([filestore.Delete("prices", "bolt"), nut]))
        await client.drop_table("prices")


if __name__ == "__main__":
    asyncio.run(main())
