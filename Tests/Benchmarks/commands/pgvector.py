"""Compares FileStore's vector search with pgvector's HNSW, on WordNet's definitions, by the cosine distance.

    vector/ROWS/build            CPU time of CREATE INDEX                                      at most 1 x
    vector/ROWS/query            CPU time of a query for the 10 nearest rows                   at most 2.5 x
    vector/ROWS/changing         the same just after an update
    vector/ROWS/exact            the query before the index exists                             at most 0.4 x
    vector/ROWS/follower         the query through a node that does not lead the table
    vector/ROWS/recall           the share of the true 10 nearest rows that the query finds    at least 0.95
    vector/ROWS/recall-2%        the same among 2 % of the rows, and so on                     at least 0.95
    vector/ROWS/recall-replaced  the same after half of the rows have been replaced            at least 0.95

The limits apply to the largest number of rows, and the command fails if one is missed. FileStore has its default settings, and its CPU time is
that of all three nodes. PostgreSQL's is that of one backend without helpers. Its hnsw.ef_search is raised until its recall is 0.95.

pgvector's builds take minutes. --reference keeps its results in a file, and later runs on the same machine use them.
"""

import argparse
import json
import os
import statistics
import struct

import numpy
import psycopg

from harness import embeddings
from harness import options as common
from harness.failures import Failed, Missing
from harness.filestore import FileStore
from harness.machine import precise_cpu_seconds
from harness.measurements import Measurement
from harness.postgres import Postgres
from harness.testbed import Testbed, say

MEMORY_MIB = 1024
NEAREST = 10
RECALL_MIN = 0.95
RATIOS_MAX = {"build": 1, "query": 2.5, "exact": 0.4}
# A filter keeps the rows whose `bucket`, which is their id modulo 1 000, is below a number.
FILTERS = {"recall": None, "recall-50%": 500, "recall-2%": 20, "recall-0.1%": 1}
EXACT_QUERIES = 20


class Items:
    """The table in one server, and a copy of its embeddings from which the true nearest rows are computed."""

    def __init__(self, connection, pids, queries):
        self.connection, self.pids, self.queries = connection, pids, queries
        self.texts = [json.dumps(query.tolist()) for query in queries]
        self.ids = self.directions = None
        connection.execute("create extension vector")

    def create(self, rows):
        self.connection.execute("drop table if exists items, changes")
        self.copy("items", numpy.arange(len(rows)), rows)
        self.ids, self.directions = numpy.arange(len(rows)), rows / numpy.linalg.norm(rows, axis=1, keepdims=True)
        self.connection.execute("analyze items")

    def copy(self, table, ids, rows):
        self.connection.execute(f"create table {table} (id int primary key, bucket int, embedding vector({embeddings.DIMENSIONS}))")
        with self.connection.cursor().copy(f"copy {table} from stdin (format binary)") as copy:
            copy.set_types(["int4", "int4", "bytea"])
            header = struct.pack(">hh", embeddings.DIMENSIONS, 0)
            for id, row in zip(ids.tolist(), rows.astype(">f4")):
                copy.write_row((id, id % 1000, header + row.tobytes()))

    def replace(self, rows):
        """Updates every fourth row, deletes as many, and inserts as many."""
        count = len(rows) // 2
        updated, deleted, added = 4 * numpy.arange(count), 4 * numpy.arange(count) + 1, len(self.ids) + numpy.arange(count)
        self.copy("changes", numpy.concatenate([updated, added]), rows[:2 * count])
        for first in range(0, 5 * count, 10_000):
            part = f"id >= {first} and id < {first + 10_000}"
            self.connection.execute(f"delete from items where {part} and id % 4 = 1 and id < {4 * count}")
            self.connection.execute(
                f"insert into items select * from changes where {part} on conflict (id) do update set embedding = excluded.embedding")
        directions = rows / numpy.linalg.norm(rows, axis=1, keepdims=True)
        self.directions[updated], self.directions[deleted], self.ids[deleted] = directions[:count], directions[count:2 * count], added

    def timed(self, action):
        before = precise_cpu_seconds(self.pids)
        action()
        return precise_cpu_seconds(self.pids) - before

    def build(self):
        return self.timed(lambda: self.connection.execute("create index items_nearest on items using hnsw (embedding vector_cosine_ops)"))

    @staticmethod
    def statement(buckets):
        return f"select id from items {f'where bucket < {buckets}' if buckets else ''} order by embedding <=> %s limit {NEAREST}"

    def search(self, texts, buckets=None, connection=None):
        return [[id for id, in (connection or self.connection).execute(self.statement(buckets), [text], prepare=True)] for text in texts]

    def query_time(self, count=None, connection=None):
        """Returns the median of three rounds. Each has other queries, so that no cache has their results."""
        count = count or len(self.texts) // 4
        parts = [self.texts[count * round:count * (round + 1)] for round in range(4)]
        return statistics.median([self.timed(lambda: self.search(part, connection=connection)) for part in parts][1:]) / count

    def time_after_changes(self):
        """Each update is undone again. The queries follow at once, so they also pay for the rest of its replication."""
        times = []
        for text in self.texts[:3 * EXACT_QUERIES]:
            for _ in range(2):
                self.connection.execute("update items set embedding = (embedding - embedding) - embedding where id = 0")
            times.append(self.timed(lambda: self.search([text])))
        return statistics.median(times)

    def recall(self, buckets=None):
        """A row that is as near as the tenth one counts too, because some texts have the same embedding."""
        kept = self.ids % 1000 < (buckets or 1000)
        positions = {id: position for position, id in enumerate(self.ids[kept].tolist())}
        directions, hits = self.directions[kept], 0
        for query, found in zip(self.queries, self.search(self.texts, buckets)):
            cosines = directions @ (query / numpy.linalg.norm(query))
            tenth = numpy.partition(cosines, -NEAREST)[-NEAREST]
            hits += sum(cosines[positions[id]] >= tenth - 1e-6 for id in set(found))
        return float(hits / NEAREST / len(self.queries))

    def uses_index(self, buckets=None):
        plan = psycopg.ClientCursor(self.connection).execute("explain " + self.statement(buckets), self.texts[:1])
        return any("items_nearest" in line for line, in plan)


def measure_pgvector(data, queries, sizes, options):
    results = {}
    with Testbed(options) as testbed:
        server = Postgres(testbed, {"shared_buffers": f"{MEMORY_MIB // 2}MB"}, options.pgvector)
        connection = testbed.enter_context(psycopg.connect(server.url, password=server.password, autocommit=True))
        connection.execute(f"""set max_parallel_workers_per_gather = 0; set max_parallel_maintenance_workers = 0; set jit = off;
                               set maintenance_work_mem = '{MEMORY_MIB}MB'""")
        items = Items(connection, [connection.info.backend_pid], queries)
        for size in sizes:
            say(f"pgvector with {size} rows")
            items.create(data[:size])
            connection.execute("vacuum items")
            result = {"exact": items.query_time(EXACT_QUERIES), "build": items.build()}
            for effort in [40, 50, 60, 80, 100, 130, 160, 200, 300, 1000]:
                connection.execute(f"set hnsw.ef_search = {effort}")
                if items.recall() >= RECALL_MIN:
                    break
            result |= {"ef_search": effort, "query": items.query_time()}
            results[str(size)] = result | {name: items.recall(buckets) for name, buckets in FILTERS.items()}
    return results


def measure_filestore(data, queries, sizes, options):
    results = {}
    with Testbed(options) as testbed:
        store = FileStore(testbed, arguments=["--memory", f"{MEMORY_MIB}MiB"])
        store.start()

        def connect(after_leader):
            url = store.sql_url((store.database_leader() + after_leader) % 3)
            return testbed.enter_context(psycopg.connect(url, password=store.token, autocommit=True))

        items = Items(connect(0), [child.pid for child in store.children], queries)
        for size in sizes:
            say(f"FileStore with {size} rows")
            items.create(data[:size])
            result = {"exact": items.query_time(EXACT_QUERIES), "build": items.build()}
            if not items.uses_index():
                raise Failed("the query does not use the index")
            result |= {name: items.recall(buckets) for name, buckets in FILTERS.items()}
            say("  the index serves " + ", ".join(name for name, buckets in FILTERS.items() if items.uses_index(buckets)))
            result |= {"query": items.query_time(), "changing": items.time_after_changes(), "follower": items.query_time(EXACT_QUERIES, connect(1))}
            items.replace(data[size:size + size // 2])
            results[str(size)] = result | {"recall-replaced": items.recall()}
    return results


def report(ours, theirs, as_json):
    """Prints all measurements, and returns the limits that the last size misses."""
    missed = []
    for size, result in ours.items():
        missed = []
        for name, value in result.items():
            is_recall = name.startswith("recall")
            measurement = Measurement(f"vector/{size}/{name}", "share" if is_recall else "s", "pgvector")
            # pgvector has only one node, and its recall is not measured again after the replacement.
            measurement.add(value, theirs[size].get("query" if name in ("follower", "changing") else name, 0))
            recalls = f"{measurement.name:<32}{value:>12.3f}" + (f"{theirs[size][name]:>12.3f}  pgvector" if name in theirs[size] else "")
            print(measurement.json() if as_json else recalls if is_recall else measurement.row())
            if value < RECALL_MIN if is_recall else measurement.ratio > RATIOS_MAX.get(name, float("inf")):
                missed.append(measurement.name)
    return missed


def add_arguments(parser):
    common.add_common(parser)
    parser.add_argument("--rows", type=int, nargs="+", default=[25_000, 100_000], help="the sizes of the table, from 10 000 to 100 000")
    parser.add_argument("--queries", type=int, default=400, help=f"at least {4 * EXACT_QUERIES}")
    parser.add_argument("--pgvector", metavar="DIR", help="the programs of a PostgreSQL that has pgvector, such as conda-forge's")
    parser.add_argument("--reference", metavar="FILE", help="read pgvector's results from this file, or with --pgvector write them")
    parser.add_argument("--only-reference", action="store_true", help="do not measure FileStore")
    parser.add_argument("--cache", metavar="DIR", default=os.path.expanduser("~/.cache/filestore/embeddings"), help="keeps the embeddings")
    parser.add_argument("--wordnet", metavar="DIR", default=embeddings.WORDNET)


def run(options):
    sizes = sorted(options.rows)
    if not options.pgvector and not options.reference:
        raise argparse.ArgumentTypeError("name a PostgreSQL with --pgvector, or its earlier results with --reference")
    if sizes[0] < 10_000 or sizes[-1] > 100_000 or not 4 * EXACT_QUERIES <= options.queries <= 5_000:
        raise argparse.ArgumentTypeError("--rows or --queries is out of range")
    everything = embeddings.load(options.cache, options.wordnet)
    queries, data = everything[:options.queries], everything[5_000:]
    if options.pgvector:
        theirs = measure_pgvector(data, queries, sizes, options)
        if options.reference:
            with open(options.reference, "w", encoding="utf-8") as file:
                json.dump(theirs, file, indent=2)
    else:
        with open(options.reference, encoding="utf-8") as file:
            theirs = json.load(file)
    if any(str(size) not in theirs for size in sizes):
        raise Missing(f"{options.reference} has results only for {', '.join(theirs)} rows")
    if options.only_reference:
        return print(json.dumps(theirs, indent=2))
    missed = report(measure_filestore(data, queries, sizes, options), theirs, options.json)
    if missed:
        raise Failed("missed: " + ", ".join(missed))
