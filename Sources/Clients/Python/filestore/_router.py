"""Chooses the node for each attempt, and learns from its outcome. No request waits for a shard map or a probe."""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, NamedTuple

from ._coding import quote
from ._configuration import Endpoint
from ._errors import FileStoreError, Rejected
from ._keys import KeyEncoding
from ._messages import NotSent, Outcome, Request, Response, Safety
from ._pool import Pool
from ._retries import backoff
from ._routes import Nodes, TableRoutes

_TABLES_MAX = 16_384


class Route(NamedTuple):
    endpoint: Endpoint
    is_direct: bool = False
    """Whether the node must redirect the request instead of forwarding it."""
    lane: int | None = None


class Router:
    def __init__(
        self, endpoints: list[Endpoint], routes_to_leaders: bool, pool: Pool, send: Callable[[Request], Awaitable[Response]]
    ) -> None:
        self.nodes = Nodes(endpoints)
        self._routes_to_leaders = routes_to_leaders
        self._pool = pool
        self._send = send
        self._tables: dict[str, TableRoutes] = {}
        self._refreshing: set[str] = set()
        self._probing: set[Endpoint] = set()
        self._tasks: set[asyncio.Task[None]] = set()

    def route(self, request: Request, preferred: Endpoint | None) -> Route:
        """`preferred` is the coordinator for a first attempt, and otherwise the node that the last response has named."""
        if request.table is None or request.coordinator or not self._routes_to_leaders:
            return Route(preferred or self.nodes.current)
        shard = self._table(request.table).shard_of(request.key)
        # While the map lacks a split and redirects have no range, the two halves keep overwriting each other's leader.
        leader = preferred or (shard.leader if shard else None)
        if leader is None:
            return Route(self.nodes.current, is_direct=shard is not None)
        if leader in self.nodes.avoided:
            if leader not in self._probing:
                self._probing.add(leader)
                self._spawn(self._probe(leader))
            return Route(self.nodes.current)
        return Route(leader, is_direct=True, lane=shard.lane if shard and shard.leader == leader else None)

    def learn(self, request: Request, route: Route, outcome: Outcome) -> Endpoint | None:
        """Updates the routes. Returns the node for the next attempt, if the outcome determines one."""
        table = self._tables.get(request.table or "")
        if isinstance(outcome, Response):
            lane = outcome.headers.get("fs-lane", "")
            if table and lane.isdecimal():
                table.set_lane(request.key, route.endpoint, int(lane))
            problem = outcome.problem
            if problem is None or not problem.is_node_specific or problem.code == "standby":
                return request.coordinator and route.endpoint
            named = Endpoint.parse(problem.members.get("leader_address", ""))
            if problem.status == 421 and table and named and named != route.endpoint:
                table.redirect(request.key, named, problem.members.get("shard"), time.monotonic())
                return named
        self.avoid(route.endpoint)
        return None

    def avoid(self, endpoint: Endpoint) -> None:
        """Records that a node has failed. Its shards may get other leaders, so the next requests ask for them."""
        if endpoint not in self.nodes.avoided:
            self._forget_leader(endpoint)
        self.nodes.avoid(endpoint)

    async def close(self) -> None:
        self._routes_to_leaders = False
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _table(self, name: str) -> TableRoutes:
        if name not in self._tables:
            if len(self._tables) == _TABLES_MAX:
                self._tables.clear()
            self._tables[name] = TableRoutes()
        table = self._tables[name]
        if name not in self._refreshing and table.begin_refresh(time.monotonic()):
            self._refreshing.add(name)
            self._spawn(self._refresh(name, table))
        return table

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _probe(self, endpoint: Endpoint) -> None:
        """Connects to an avoided leader. If that fails, a later request asks again who leads."""
        self.nodes.avoided[endpoint] += 1
        try:
            await self._pool.connection(endpoint, None)
            del self.nodes.avoided[endpoint]
        except NotSent:
            await asyncio.sleep(backoff(self.nodes.avoided[endpoint]))
            self._forget_leader(endpoint)
        finally:
            self._probing.discard(endpoint)

    def _forget_leader(self, endpoint: Endpoint) -> None:
        for table in self._tables.values():
            table.forget_leader(endpoint, time.monotonic())

    async def _refresh(self, name: str, table: TableRoutes) -> None:
        requested_at = time.monotonic()
        try:
            listing = await self._fetch("shards", f"/v1/shards?table={quote(name)}")
            nodes = {node["id"]: endpoint for node in listing["nodes"] if (endpoint := Endpoint.parse(node["address"]))}
            self.nodes.set_members(list(nodes.values()))
            if not listing["shards"]:
                return table.refresh_failed(time.monotonic())
            # A map names a failed leader until the election has ended.
            reachable = {name: endpoint for name, endpoint in nodes.items() if endpoint not in self.nodes.avoided}
            if "partitioning" in listing:
                return table.install_partitions(listing["partitioning"], listing["shards"], reachable, requested_at)
            table.install(listing["shards"], reachable, requested_at)
            # It is fetched before the table has several shards, so that the range of a 421 can be used at once.
            if table.encoding is None:
                table.encoding = KeyEncoding.of_description(await self._fetch("describe", f"/v1/tables/{quote(name)}"))
        except FileStoreError as error:
            if not isinstance(error, Rejected) or error.problem.code == "table-not-found":
                table.refresh_failed(time.monotonic())
        finally:
            self._refreshing.discard(name)

    async def _fetch(self, operation: str, target: str) -> Any:
        return json.loads((await self._send(Request(operation, "GET", target, Safety.READ))).body)
