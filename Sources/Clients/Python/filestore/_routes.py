"""The client's cache of nodes and shard leaders. Time is an input. A stale entry costs a round trip, never a wrong result."""

import base64
import bisect
import itertools
import math
from dataclasses import dataclass, replace
from typing import Any

from ._configuration import Endpoint
from ._keys import KeyEncoding
from ._partitions import Partitioning

MAP_LIFETIME = 30.0
SUSPECT_MAP_LIFETIME = 0.1
FAILED_MAP_LIFETIME = 1.0


class Nodes:
    """The nodes that the client knows, and which of them to use for a request that has no leader."""

    def __init__(self, configured: list[Endpoint]) -> None:
        self._configured = configured
        self._all = list(dict.fromkeys(configured))
        self.avoided: dict[Endpoint, int] = {}
        """The nodes that have failed, each with the number of probes since then. Other nodes forward their requests."""
        self.current = configured[0]

    def __len__(self) -> int:
        return len(self._all)

    def set_members(self, members: list[Endpoint]) -> None:
        self._all = list(dict.fromkeys(self._configured + members))

    def avoid(self, endpoint: Endpoint) -> None:
        self.avoided.setdefault(endpoint, 0)
        if endpoint == self.current:
            position = self._all.index(endpoint) if endpoint in self._all else -1
            self.current = self._all[(position + 1) % len(self._all)]


@dataclass
class Shard:
    start: bytes
    """The first encoded key. The shard ends where the next one starts."""
    leader: Endpoint | None = None
    lane: int | None = None
    updated_at: float = -math.inf
    """When a response last changed the leader."""


class TableRoutes:
    """The shards of one table. They cover all keys, in order. A partitioned table has such routes for each leaf instead."""

    def __init__(self) -> None:
        self.shards = [Shard(b"")]
        self.encoding: KeyEncoding | None = None
        self.partitioning: Partitioning | None = None
        self._leaves: dict[int | None, TableRoutes] = {}
        self._first_id: int | None = None
        self._map_requested_at = -math.inf
        self._is_suspect = False

    def shard_of(self, key: Any) -> Shard | None:
        """Returns the shard of a key in its JSON form, or None if that cannot be determined."""
        if self.partitioning:
            leaf = self._leaves.get(self.partitioning.leaf_of(key))
            return leaf.shard_of(key) if leaf else None
        if len(self.shards) == 1:
            return self.shards[0]
        found = self.encoding.encode(key) if self.encoding and key is not None else None
        if found is None:
            return None
        position = self._position(found.encoded)
        is_divided = position + 1 < len(self.shards) and self.shards[position + 1].start.startswith(found.encoded)
        return None if is_divided and not found.is_whole else self.shards[position]

    def redirect(self, key: Any, leader: Endpoint, bounds: dict[str, Any] | None, now: float) -> None:
        """Records a 421. Without `bounds`, which is its member `shard`, it applies to the cached shard of the key."""
        if self.partitioning:
            # The range may be one of a leaf that the map lacks.
            bounds = None
        shard = self._carve(base64.b64decode(bounds["start"]), base64.b64decode(bounds["end"])) if bounds else None
        shard = shard or self.shard_of(key)
        if shard and shard.leader != leader:
            # A split may have caused it, and the map also has the lane.
            self._is_suspect = True
            shard.leader = leader
            shard.lane = None
            shard.updated_at = now

    def set_lane(self, key: Any, leader: Endpoint, lane: int) -> None:
        shard = self.shard_of(key)
        if shard and shard.leader == leader:
            # The key may have moved to another shard of the same node.
            self._is_suspect |= shard.lane not in (None, lane)
            shard.lane = lane

    def forget_leader(self, leader: Endpoint, now: float) -> None:
        """Makes the next request for each shard of a failed node ask another node for the leader."""
        for shard in itertools.chain(self.shards, *(leaf.shards for leaf in self._leaves.values())):
            if shard.leader == leader:
                self._is_suspect = True
                shard.leader = None
                shard.lane = None
                shard.updated_at = now

    def begin_refresh(self, now: float) -> bool:
        """Returns whether the shard map should be fetched now, and records the fetch as started."""
        if now < self._map_requested_at + (SUSPECT_MAP_LIFETIME if self._is_suspect else MAP_LIFETIME):
            return False
        self._map_requested_at = now
        self._is_suspect = False
        return True

    def refresh_failed(self, now: float) -> None:
        """Schedules the next fetch after a failure that may be temporary."""
        self._map_requested_at = now - MAP_LIFETIME + FAILED_MAP_LIFETIME

    def install(self, listed: list[dict[str, Any]], nodes: dict[str, Endpoint], requested_at: float) -> None:
        """Installs the `shards` of a map. A leader that a response has named since the request may be newer, and is kept."""
        self.partitioning = None
        self._leaves = {}
        known = dict(zip(self._ranges(), self.shards))
        shards = []
        for entry in listed:
            start = base64.b64decode(entry["start"])
            shard = Shard(start, nodes.get(entry["leader"]), entry.get("leader_lane"))
            cached = known.get((start, base64.b64decode(entry["end"])))
            shards.append(cached if cached and (cached.updated_at > requested_at or shard.leader is None) else shard)
        self.shards = shards
        # The table was rewritten, or another one has its name.
        if listed[0]["id"] != self._first_id:
            self._first_id = listed[0]["id"]
            self.encoding = None
        if "key_encoding" in listed[0]:
            self.encoding = KeyEncoding.of_shard_map(listed[0]["key_encoding"])

    def install_partitions(
        self, partitioning: dict[str, Any], listed: list[dict[str, Any]], nodes: dict[str, Endpoint], requested_at: float
    ) -> None:
        """Like `install`, for a map with the member `partitioning`."""
        if self.partitioning is None or self.partitioning.description != partitioning:
            self.partitioning = Partitioning(partitioning)
            self.shards = [Shard(b"")]
            self._first_id = None
            self._leaves = {}
        for number, group in itertools.groupby(listed, lambda entry: entry["leaf"]):
            entries = list(group)
            leaf = self._leaves.setdefault(number, TableRoutes())
            leaf.install(entries, nodes, requested_at)
            if "leaf_key_encoding" in entries[0]:
                leaf.encoding = KeyEncoding.of_shard_map(entries[0]["leaf_key_encoding"])

    def _position(self, encoded: bytes) -> int:
        return bisect.bisect_right(self.shards, encoded, key=lambda shard: shard.start) - 1

    def _ranges(self) -> list[tuple[bytes, bytes]]:
        starts = [shard.start for shard in self.shards]
        return list(zip(starts, starts[1:] + [b""]))

    def _carve(self, start: bytes, end: bytes) -> Shard | None:
        """Makes a range one of the shards, and returns it. The keys outside it keep their leaders."""
        if end and end <= start:
            return None
        first = self._position(start)
        if self._ranges()[first] == (start, end):
            return self.shards[first]
        before = [shard for shard in self.shards[: first + 1] if shard.start != start]
        after = self.shards[self._position(end) :] if end else []
        if after:
            after[0] = replace(after[0], start=end)
        self.shards = [*before, Shard(start), *after]
        return self.shards[len(before)]
