"""Measures what a write costs the next vector search, on clustered random embeddings with 256 dimensions.

    vector-writes/insert   CPU time of a search for the 10 nearest rows just after an insert    at most 1.25 x
    vector-writes/update   the same after an update                                             at most 1.25 x
    vector-writes/delete   the same after a delete                                              at most 1.25 x
    vector-writes/own      the same after an insert in the search's own transaction

The reference is a search that follows no write. The CPU time is that of all three nodes while the search runs. A pause before each search
lets the replicas finish the write. A round gives the mean of its searches, so it includes the compaction of the cached codes.

The limits apply to writes of one row, and the command fails if one is missed.
"""

import argparse
import random
import statistics
import struct
import time

import psycopg

from harness import metrics
from harness import options as common
from harness.failures import Failed
from harness.filestore import FileStore
from harness.machine import precise_cpu_seconds
from harness.measurements import Measurements
from harness.testbed import Testbed, say

DIMENSIONS = 256
CLUSTER_ROWS = 25
# A row differs from the centre of its cluster in this many elements.
OWN_ELEMENTS = 32
RATIO_MAX = 1.25
PAUSE_SECONDS = 0.02
LOAD_ROWS = 50_000
# After these, the cache has the codes and the last write.
WARM_UP_SEARCHES = 3
SEARCH = "select id from items order by embedding <=> %s::vector limit 10"
WRITES = {
    "insert": "insert into items select unnest(%(new)s::int[]), %(embedding)s::vector",
    "update": "update items set embedding = %(embedding)s::vector where id = any(%(old)s::int[])",
    "delete": "delete from items where id = any(%(old)s::int[])",
}


class Embeddings:
    """The centres of the clusters are overlapping windows of one random sequence, and so nearly orthogonal."""

    def __init__(self, rows):
        self.numbers = random.Random(1)
        self.clusters = max(1, rows // CLUSTER_ROWS)
        count = self.clusters + DIMENSIONS
        self.sequence = struct.pack(f">{count}f", *(self.numbers.gauss(0, 1) for _ in range(count)))

    def window(self, elements):
        start = 4 * self.numbers.randrange(self.clusters)
        return self.sequence[start:start + 4 * elements]

    def binary(self):
        """Returns a new embedding, in pgvector's binary format."""
        centre, start = self.window(DIMENSIONS), 4 * self.numbers.randrange(DIMENSIONS - OWN_ELEMENTS)
        return struct.pack(">hh", DIMENSIONS, 0) + centre[:start] + self.window(OWN_ELEMENTS) + centre[start + 4 * OWN_ELEMENTS:]

    def text(self):
        return str([round(element, 4) for element in struct.unpack_from(f">{DIMENSIONS}f", self.binary(), 4)])


class Items:
    def __init__(self, connection, pids, rows, written_rows):
        self.connection, self.pids, self.written_rows = connection, pids, written_rows
        self.embeddings = Embeddings(rows)
        self.next_id = rows
        # Each row is updated or deleted at most once.
        self.unwritten = random.Random(2).sample(range(rows), rows)

    def create(self):
        self.connection.execute(f"create table items (id int primary key, embedding vector({DIMENSIONS}))")
        for first in range(0, self.next_id, LOAD_ROWS):
            with self.connection.cursor().copy("copy items from stdin (format binary)") as copy:
                copy.set_types(["int4", "bytea"])
                for id in range(first, min(first + LOAD_ROWS, self.next_id)):
                    copy.write_row((id, self.embeddings.binary()))
        self.connection.execute("create index items_nearest on items using hnsw (embedding vector_cosine_ops); analyze items")
        plan = psycopg.ClientCursor(self.connection).execute("explain " + SEARCH, [self.embeddings.text()])
        if not any("items_nearest" in line for line, in plan):
            raise Failed("the search does not use the index")

    def write(self, kind):
        old = [self.unwritten.pop() for _ in range(self.written_rows)] if kind != "insert" else []
        new = list(range(self.next_id, self.next_id + self.written_rows))
        self.next_id += self.written_rows
        self.connection.execute(WRITES[kind], {"old": old, "new": new, "embedding": self.embeddings.text()})

    def search_seconds(self):
        query = self.embeddings.text()
        time.sleep(PAUSE_SECONDS)
        before = precise_cpu_seconds(self.pids)
        self.connection.execute(SEARCH, [query], prepare=True).fetchall()
        return precise_cpu_seconds(self.pids) - before

    def measure_each_kind(self):
        """Returns the time of one search after each kind of write, and of one after none."""
        seconds = {}
        for kind in WRITES:
            self.write(kind)
            seconds[kind] = self.search_seconds()
        with self.connection.transaction():
            self.write("insert")
            seconds["own"] = self.search_seconds()
        for _ in range(WARM_UP_SEARCHES):
            seconds["none"] = self.search_seconds()
        return seconds


def add_arguments(parser):
    common.add_common(parser, common.REAL_DISK)
    common.add_rounds(parser, 3)
    parser.add_argument("--rows", type=int, default=500_000, help="the size of the table (default 500 000)")
    parser.add_argument("--searches", type=int, default=50, help="the searches after each kind of write in a round (default 50)")
    parser.add_argument("--written-rows", type=int, default=1, metavar="N", help="the rows that each write changes (default 1)")
    parser.add_argument("--follower", action="store_true", help="write and search through a node that does not lead the table")
    parser.add_argument("--memory", default="2GiB", help="the setting of each node (default 2GiB)")


def run(options):
    if not 0 < 2 * options.rounds * options.searches * options.written_rows <= options.rows:
        raise argparse.ArgumentTypeError("--rows must be at least twice the product of --rounds, --searches and --written-rows")
    measurements = Measurements()
    with Testbed(options) as testbed:
        store = FileStore(testbed, arguments=["--memory", options.memory])
        store.start()

        def connect(node):
            return testbed.enter_context(psycopg.connect(store.sql_url(node), password=store.token, autocommit=True))

        def misses():
            return sum(metrics.total(store.samples(node), "filestore_sql_code_cache_misses_total") for node in range(3))

        say(f"loading {options.rows} rows")
        items = Items(connect(store.database_leader()), [child.pid for child in store.children], options.rows, options.written_rows)
        items.connection.execute("create extension vector")
        items.create()
        items.connection = connect((store.database_leader() + options.follower) % 3)
        for _ in range(WARM_UP_SEARCHES):
            items.search_seconds()
        for _ in range(options.rounds):
            before = misses()
            samples = [items.measure_each_kind() for _ in range(options.searches)]
            means = {kind: statistics.mean(sample[kind] for sample in samples) for kind in samples[0]}
            for kind in [*WRITES, "own"]:
                measurements.add(f"vector-writes/{kind}", "s", "no write", means[kind], means["none"])
            say(f"{misses() - before:.0f} searches of this round have read the whole index")
    measurements.report(options.json)
    missed = [kind for kind in WRITES if measurements.all[f"vector-writes/{kind}"].ratio > RATIO_MAX]
    if missed and options.written_rows == 1:
        raise Failed("missed: " + ", ".join(missed))
