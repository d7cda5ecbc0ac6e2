"""Follows tables with the cache of the Python client's guide. It runs in that client's virtualenv.

The arguments name the tables. For each line of its input, it prints a line of JSON with their rows, and how often each has needed a snapshot.
It fails if a cache ends.
"""

import asyncio
import json
import sys

import filestore
from cache import Cache


class CountingCache(Cache):
    snapshots = 0

    async def _follow_from_snapshot(self):
        self.snapshots += 1
        await super()._follow_from_snapshot()


async def follow(name, cache):
    await cache.follow()
    raise RuntimeError(f"the watch says that {name} was dropped")


async def main():
    requests = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(requests), sys.stdin)
    async with filestore.AsyncClient(filestore.Configuration.from_environment()) as client, asyncio.TaskGroup() as tasks:
        caches = {name: CountingCache(client.table(name)) for name in sys.argv[1:]}
        followers = [tasks.create_task(follow(name, cache)) for name, cache in caches.items()]
        while await requests.readline():
            print(json.dumps({name: {"rows": list(cache.rows.values()), "snapshots": cache.snapshots} for name, cache in caches.items()}), flush=True)
        for follower in followers:
            follower.cancel()


asyncio.run(main())
