"""Benchmarks SQL on three FileStore nodes against a PostgreSQL primary with two standbys, using pgbench and sysbench.

    Tests/Benchmarks/run postgres --only sql/point-select --only sql/tpcb --seconds 2 --scale 1      loads and runs only these

Both systems run on loopback without TLS, have 1 GiB of memory or shared buffers per node, and acknowledge a commit once it is
durable on two nodes. FileStore has the settings that `fscluster init` writes. Unless the list says otherwise, 16 clients use
prepared statements. They connect to PostgreSQL's primary, and to the FileStore node that leads the database's shard. Each rate is
the median of interleaved rounds. The result cache is on only for sql/cache-hits.

    sql/point-select      pgbench's select by primary key
    sql/point-unprepared  the same as a simple query, with a literal
    sql/connections-1000  the same, prepared, with 1,000 clients
    sql/any-node          the same with the clients spread over FileStore's nodes. PostgreSQL's all use the primary, because its
                          standbys give stale answers
    sql/point-latency     the P99 of the same at half of each system's peak rate, from the time at which a select was due
    sql/index-lookup      a select by a secondary index
    sql/partition-select  a select by primary key that prunes 1,000 range partitions to one
    sql/partition-range   a sum over ten rows of one such partition, as a simple query with literals
    sql/insert-serial     an insert of one row with a serial key
    sql/tpcb              pgbench's TPC-B transaction
    sql/tpcb-any-node     the same with the clients spread as in sql/any-node
    sql/tpcb-function     the statements of TPC-B as one call of a PL/pgSQL function
    sql/tpcc              TPC-C's five transactions on 12 warehouses, which have --scale percent of the specified rows. The run
                          fails unless the consistency conditions hold. Docs/Operating/Benchmarks.md has the details
    sql/tpcc-partitioned  the same with a partition and a colocation group for each warehouse, and with the clients spread as in
                          sql/any-node. PostgreSQL's tables have no partitions
    sql/insert-audited    sql/insert-serial with a PL/pgSQL trigger that writes each row to an audit table as jsonb
    sql/integer-loop      one client calls a PL/pgSQL function that does arithmetic on bigint in a loop of 100,000 iterations
    sql/numeric-loop      the same with the type numeric
    sql/sysbench-rw       sysbench's oltp_read_write
    sql/copy              one COPY of 200,000 rows, until a read of the last row has returned
    sql/create-index      CREATE INDEX on 100,000 rows times --scale, until a read through the index has returned
    sql/create-tables     one client creates 100 tables times --scale in a new database. Each has a serial primary key, a unique
                          column and a further index, and takes two transactions
    sql/dump-schema       pg_dump --schema-only of such a database
    sql/aggregate         one client filters and groups pgbench's accounts
    sql/tpch              the geometric mean of the 22 queries' speeds, at a hundredth of --scale, and the ratio of each query.
                          Installs its generator from PyPI
    sql/beside-scan       the P99 of 1,000 point selects a second while one client repeats sql/aggregate, as a multiple of the P99
                          without that client
    sql/beside-load       the same while one client repeats sql/copy
    sql/cache-hits        the hit rate of the result cache
    sql/index-build       the P99 of one writer's latency during a concurrent index build, as a multiple of the P99 before it
"""

import collections
import concurrent.futures
import functools
import glob
import json
import math
import re
import resource
import statistics
import subprocess
import tempfile
import threading
import time
import urllib.parse

import pypi
from cluster import ROOT

import tpcc
from harness import metrics, postgres
from harness import options as common
from harness.failures import Failed
from harness.filestore import FileStore
from harness.measurements import compared, json_line
from harness.rounds import medians
from harness.testbed import Testbed, output_of, require, say

MEMORY_MIB = 1024
CLIENTS = 16
MANY_CLIENTS = 1000
COPY_ROWS = 200_000
WAREHOUSES = 12
# Each client of TPC-C first prepares over a hundred statements.
TPCC_WARM_UP_SECONDS = 5
# The selects per second whose latency is measured beside other work.
STEADY_RATE = 1000
SELECT = "--builtin=select-only"
TPCB = "--builtin=tpcb-like"
SERIAL_INSERT = "\\set k random(1, 1000000)\ninsert into events (code, filler) values (:k, 'inserted')"
AGGREGATE = "select bid, count(*), sum(abalance), max(aid) from pgbench_accounts where aid % 10 < 5 group by bid"
INDEX_LOOKUP = "\\set k random(1, 1000000)\nselect filler from lookups where code = :k % {rows}"
PARTITIONS = 1000
PARTITION_SELECT = f"\\set k random(0, {100 * PARTITIONS - 1})\nselect amount from readings where id = :k"
PARTITION_RANGE = f"\\set k 10 * random(0, {10 * PARTITIONS - 1})\nselect sum(amount) from readings where id between :k and :k + 9"
REPEATED_READ = "\\set b random(1, 10)\nselect count(*), sum(tbalance) from pgbench_tellers where bid = :b"
TELLER_UPDATE = "update pgbench_tellers set tbalance = tbalance + 1 where tid = 1"
ACCOUNT_UPDATE = "\\set a random(1, 100000 * :scale)\nupdate pgbench_accounts set abalance = abalance + 1 where aid = :a"
INDEXED_TABLE = "create table t{0} (id bigserial primary key, email text unique, org integer);\ncreate index on t{0} (org);\n"
TPCB_FUNCTION = """
create or replace function tpcb(account integer, teller integer, branch integer, amount integer) returns integer language plpgsql as $$
declare balance integer;
begin
  update pgbench_accounts set abalance = abalance + amount where aid = account;
  select abalance into balance from pgbench_accounts where aid = account;
  update pgbench_tellers set tbalance = tbalance + amount where tid = teller;
  update pgbench_branches set bbalance = bbalance + amount where bid = branch;
  insert into pgbench_history (tid, bid, aid, delta, mtime) values (teller, branch, account, amount, current_timestamp);
  return balance;
end $$"""
TPCB_CALL = ("\\set a random(1, 100000 * :scale)\n\\set t random(1, 10 * :scale)\n\\set b random(1, :scale)\n"
             "\\set d random(-5000, 5000)\nselect tpcb(:a, :t, :b, :d)")
AUDITED_TABLE = """
create table audited (id bigserial primary key, code integer, filler text);
create table audit (id bigserial primary key, at timestamptz, author text, operation text, content jsonb);
create function write_audit() returns trigger language plpgsql as $$
begin
  insert into audit (at, author, operation, content) values (now(), current_user, tg_op, to_jsonb(new));
  return null;
end $$;
create trigger write_audit after insert on audited for each row execute function write_audit()"""
LOOP_ITERATIONS = 100_000
LOOP_FUNCTION = """
create or replace function loop_{type}(iterations integer) returns {type} language plpgsql as $$
declare total {type} := 0;
begin
  for i in 1..iterations loop
    if i % 3 = 0 then total := total + i; else total := (total * 31 + i) % 1000003; end if;
  end loop;
  return total;
end $$"""


@functools.cache
def copy_text():
    return "".join(f"{row}\t{row:0100}\n" for row in range(COPY_ROWS))


class Workloads:
    """Runs the benchmarks on one system. Each returns transactions, rows or tables per second.

    Clients connect to the first of `urls`, unless the benchmark spreads them over all.
    """

    def __init__(self, urls, environment, options):
        self.urls = urls
        self.url = urllib.parse.urlsplit(urls[0])
        self.environment = environment
        self.options = options

    def run(self, *arguments, data=None):
        return output_of(*arguments, env=self.environment, input=data)

    def psql(self, *statements, data=None):
        commands = [f"--command={statement}" for statement in statements]
        return self.run("psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", self.urls[0], *commands, data=data)

    def load(self, tables):
        """Creates the named groups of tables."""
        if "pgbench" in tables:
            self.run("pgbench", "--initialize", f"--scale={self.options.scale}", self.urls[0])
        if "sysbench" in tables:
            self.sysbench("prepare")
        if "lookups" in tables:
            rows = self.lookup_rows
            self.psql("create table lookups (id integer primary key, code integer, filler text)", "create index on lookups (code)",
                      f"insert into lookups select g, g * 7919::bigint % {rows}, repeat('x', 100) from generate_series(1, {rows}) g")
        if "unindexed" in tables:
            rows = self.unindexed_rows
            self.psql("create table unindexed (id integer primary key, code integer, filler text)",
                      f"insert into unindexed select g, g * 7919::bigint % {rows}, repeat('x', 100) from generate_series(1, {rows}) g",
                      "select count(filler) from unindexed")
        if "events" in tables:
            self.psql("create table events (id bigserial primary key, code integer, filler text)")
        if "audited" in tables:
            self.psql(AUDITED_TABLE)
        self.psql("analyze")

    @property
    def lookup_rows(self):
        return 2_000 * self.options.scale

    @property
    def unindexed_rows(self):
        return 100_000 * self.options.scale

    @property
    def table_count(self):
        return 100 * self.options.scale

    def pgbench(self, *arguments, scripts=(), clients=CLIENTS, protocol="prepared", extra_seconds=0, url=None):
        """`scripts` has pairs of a text and a weight."""
        with tempfile.TemporaryDirectory() as directory:
            for number, (text, weight) in enumerate(scripts):
                with open(f"{directory}/{number}", "w", encoding="ascii") as file:
                    file.write(text + ";\n")
                arguments += (f"--file={file.name}@{weight}", f"--define=scale={self.options.scale}")
            output = self.run("pgbench", "--no-vacuum", *arguments, f"--protocol={protocol}", f"--client={clients}",
                              f"--time={self.options.seconds + extra_seconds}", "--max-tries=0", url or self.urls[0])
        return float(re.search(r"tps = ([\d.]+)", output)[1])

    def spread(self, script):
        """Runs one pgbench for each URL at the same time, and returns the sum of their rates."""
        def run(position):
            return self.pgbench(script, clients=len(range(position, CLIENTS, len(self.urls))), url=self.urls[position])

        with concurrent.futures.ThreadPoolExecutor(len(self.urls)) as pool:
            return sum(pool.map(run, range(len(self.urls))))

    def many_clients(self):
        """pgbench's time limit includes connecting, but its rate does not. A first run measures how long connecting takes."""
        # Each thread polls all its sockets for every reply.
        threads = "--jobs=8"
        output = self.run("pgbench", "--no-vacuum", SELECT, threads, f"--client={MANY_CLIENTS}", "--transactions=1", self.urls[0])
        connecting = float(re.search(r"initial connection time = ([\d.]+) ms", output)[1]) / 1000
        return self.pgbench(SELECT, threads, clients=MANY_CLIENTS, extra_seconds=math.ceil(2 * connecting))

    def latencies(self, *arguments, **named):
        """Runs pgbench, and returns the latency of each transaction in microseconds."""
        with tempfile.TemporaryDirectory() as directory:
            self.pgbench(*arguments, "--log", f"--log-prefix={directory}/log", **named)
            with open(glob.glob(f"{directory}/log*")[0], encoding="ascii") as log:
                return [int(fields[2]) for fields in map(str.split, log) if fields[2].isdigit()]

    def write_latencies(self):
        return self.latencies(scripts=[(ACCOUNT_UPDATE, 1)], clients=1)

    def sysbench(self, step):
        return self.run(
            "sysbench", "oltp_read_write", "--db-driver=pgsql", f"--pgsql-host={self.url.hostname}", f"--pgsql-port={self.url.port}",
            f"--pgsql-user={self.url.username}", f"--pgsql-password={self.environment['PGPASSWORD']}", f"--pgsql-db={self.url.path[1:]}",
            f"--table-size={10_000 * self.options.scale}", f"--threads={CLIENTS}", f"--time={self.options.seconds}", step)

    def read_write(self):
        return float(re.search(r"transactions:.*\(([\d.]+)", self.sysbench("run"))[1])

    def index_lookup(self):
        return self.pgbench(scripts=[(INDEX_LOOKUP.format(rows=self.lookup_rows), 1)])

    def partitioned(self, script, protocol):
        if "(1 row)" not in self.psql("select relname from pg_class where relname = 'readings'"):
            statements = ["create table readings (id integer primary key, amount integer) partition by range (id)"]
            statements += [f"create table readings_{number} partition of readings for values from ({100 * number}) to ({100 * number + 100})"
                           for number in range(PARTITIONS)]
            statements += [f"insert into readings select g, g from generate_series(0, {100 * PARTITIONS - 1}) g", "analyze readings"]
            self.run("psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", self.urls[0], data=";\n".join(statements))
        return self.pgbench(scripts=[(script, 1)], protocol=protocol)

    def tpcb_function(self):
        self.psql(TPCB_FUNCTION)
        return self.pgbench(scripts=[(TPCB_CALL, 1)])

    def audited_insert(self):
        return self.pgbench(scripts=[(SERIAL_INSERT.replace("events", "audited"), 1)])

    def loop(self, type_name):
        self.psql(LOOP_FUNCTION.format(type=type_name))
        return LOOP_ITERATIONS * self.pgbench(scripts=[(f"select loop_{type_name}({LOOP_ITERATIONS})", 1)], clients=1)

    def copy(self):
        """FileStore writes the rows after the commit, in the order of their keys, and a read waits for that."""
        self.psql("drop table if exists copied", "create table copied (id integer primary key, name text)")
        rows = copy_text()
        start = time.monotonic()
        output = self.psql("copy copied from stdin", f"select id from copied where id = {COPY_ROWS - 1}", data=rows)
        seconds = time.monotonic() - start
        if "(1 row)" not in output:
            raise Failed(f"the last row of the COPY is missing: {output}")
        return COPY_ROWS / seconds

    def create_index(self):
        start = time.monotonic()
        output = self.psql("create index by_code on unindexed (code)", "select code from unindexed order by code desc limit 1")
        seconds = time.monotonic() - start
        if "(1 row)" not in output:
            raise Failed(f"the index has no last entry: {output}")
        self.psql("drop index by_code")
        return self.unindexed_rows / seconds

    def database_url(self, name):
        return self.url._replace(path=f"/{name}").geturl()

    def create_tables(self, database=None):
        """Earlier databases are kept, so that no measurement includes the cleanup after a drop."""
        database = database or f"created_{time.monotonic_ns()}"
        self.psql(f"create database {database}")
        script = "".join(map(INDEXED_TABLE.format, range(self.table_count)))
        start = time.monotonic()
        self.run("psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", self.database_url(database), data=script)
        return self.table_count / (time.monotonic() - start)

    def dump_schema(self):
        if "(1 row)" not in self.psql("select datname from pg_database where datname = 'dumped'"):
            self.create_tables("dumped")
            # PostgreSQL plans pg_dump's queries with the statistics of its catalog.
            self.run("psql", "--no-psqlrc", self.database_url("dumped"), "--command=analyze")
        start = time.monotonic()
        dump = self.run("pg_dump", "--schema-only", self.database_url("dumped"))
        seconds = time.monotonic() - start
        counts = [dump.count(part) for part in ("CREATE TABLE", "CREATE SEQUENCE", "CREATE INDEX", "PRIMARY KEY", "UNIQUE")]
        if set(counts) != {self.table_count}:
            raise Failed(f"the dump does not have {self.table_count} objects of each kind: {counts}")
        return self.table_count / seconds

    def tpcc_servers(self, schema, *settings):
        """Returns a server for each URL. Its sessions use `schema`, and have the further `settings`."""
        options = [self.environment.get("PGOPTIONS", ""), *(f"-c {setting}" for setting in (f"search_path={schema}", *settings))]
        return [tpcc.Server(url, {**self.environment, "PGOPTIONS": " ".join(options)}) for url in self.urls]

    @property
    def tpcc_scale(self):
        return tpcc.Scale(WAREHOUSES, percent=self.options.scale)

    def load_tpcc(self, schema, *settings, partitions=0):
        self.psql(f"create schema {schema}")
        tpcc.load(self.tpcc_servers(schema, *settings)[0], self.tpcc_scale, partitions)

    def run_tpcc(self, schema, is_spread):
        servers = self.tpcc_servers(schema)[:None if is_spread else 1]
        before = tpcc.totals(servers[0])
        outcome = tpcc.Terminals(servers, self.tpcc_scale, CLIENTS, TPCC_WARM_UP_SECONDS + self.options.seconds).wait()
        if outcome.lost_clients:
            raise Failed(f"TPC-C: {outcome.errors[-2000:]}")
        tpcc.verify(servers[0], self.tpcc_scale, before, outcome)
        return outcome.rate(self.options.seconds)

    def aggregate(self):
        return self.pgbench(scripts=[(AGGREGATE, 1)], clients=1)

    def steady_latencies(self, beside=None):
        """Returns the latencies of point selects at a fixed rate, while another thread calls `beside` again and again."""
        is_done = threading.Event()

        def repeat():
            while beside and not is_done.is_set():
                beside(self)

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            background = pool.submit(repeat)
            try:
                latencies = self.latencies(SELECT, f"--rate={STEADY_RATE}")
            finally:
                is_done.set()
            background.result()
        return latencies


# A rate that is measured on both systems. `target` is the least ratio to PostgreSQL, and `tables` is what `Workloads.load` must create.
Rate = collections.namedtuple("Rate", ["target", "tables", "measure", "unit"], defaults=["transactions/s"])
RATES = {
    "sql/point-select": Rate(2, "pgbench", lambda system: system.pgbench(SELECT)),
    "sql/point-unprepared": Rate(2, "pgbench", lambda system: system.pgbench(SELECT, protocol="simple")),
    "sql/connections-1000": Rate(2, "pgbench", Workloads.many_clients),
    "sql/any-node": Rate(1, "pgbench", lambda system: system.spread(SELECT)),
    "sql/index-lookup": Rate(1.7, "lookups", Workloads.index_lookup),
    "sql/insert-serial": Rate(2, "events", lambda system: system.pgbench(scripts=[(SERIAL_INSERT, 1)])),
    "sql/tpcb": Rate(2, "pgbench", lambda system: system.pgbench(TPCB)),
    "sql/tpcb-any-node": Rate(1, "pgbench", lambda system: system.spread(TPCB)),
    "sql/tpcb-function": Rate(1.5, "pgbench", Workloads.tpcb_function),
    "sql/insert-audited": Rate(1.5, "audited", Workloads.audited_insert),
    "sql/integer-loop": Rate(1, None, lambda system: system.loop("bigint"), unit="iterations/s"),
    "sql/numeric-loop": Rate(1, None, lambda system: system.loop("numeric"), unit="iterations/s"),
    "sql/sysbench-rw": Rate(2, "sysbench", Workloads.read_write),
    "sql/copy": Rate(1, None, Workloads.copy, unit="rows/s"),
    "sql/create-index": Rate(1, "unindexed", Workloads.create_index, unit="rows/s"),
    "sql/aggregate": Rate(3, "pgbench", Workloads.aggregate),
    "sql/partition-select": Rate(1, None, lambda system: system.partitioned(PARTITION_SELECT, "prepared")),
    "sql/partition-range": Rate(1, None, lambda system: system.partitioned(PARTITION_RANGE, "simple")),
    "sql/create-tables": Rate(0.7, None, Workloads.create_tables, unit="tables/s"),
    "sql/dump-schema": Rate(0.7, None, Workloads.dump_schema, unit="tables/s"),
}
# These leave many tables or shards behind, so they follow all other measurements.
LAST = ["sql/partition-select", "sql/partition-range", "sql/tpcc-partitioned", "sql/create-tables", "sql/dump-schema"]
# The measurements in the README's chart, and the labels of their bars. They include those in which PostgreSQL is faster.
BARS = {
    "sql/point-select": "Select by key", "sql/connections-1000": "1000 clients", "sql/insert-serial": "Insert", "sql/copy": "COPY",
    "sql/sysbench-rw": "sysbench", "sql/tpcb": "TPC-B", "sql/tpcb-any-node": "TPC-B, any node", "sql/tpcc": "TPC-C",
    "sql/tpcc-partitioned": "TPC-C, 12 shards", "sql/tpch": "TPC-H", "sql/partition-range": "Partition range",
    "sql/create-tables": "Create tables", "sql/create-index": "Build index", "sql/dump-schema": "Dump schema",
}


def p99_milliseconds(microseconds):
    return statistics.quantiles(microseconds, n=100)[-1] / 1000


def chart(results):
    """Returns the README's chart for the results, by name, that have a bar there. The best result is first, and a line marks PostgreSQL."""
    names = sorted((name for name in BARS if name in results), key=lambda name: -round(results[name]["ratio"], 2))
    bars = {BARS[name]: round(results[name]["ratio"], 2) for name in names}
    return "\n".join([
        "```mermaid", "xychart-beta horizontal", """  title "FileStore throughput as a multiple of PostgreSQL 15's (no TLS)\"""",
        f"  x-axis {json.dumps(list(bars))}", f'  y-axis "FileStore / PostgreSQL" 0 --> {math.ceil(max(bars.values(), default=1))}',
        f"  bar {list(bars.values())}", f"  line {[1] * len(bars)}", "```"])


def add_arguments(parser):
    common.add_common(parser, common.REAL_DISK)
    common.add_rounds(parser, 3)
    common.add_seconds(parser, 5)
    common.add_postgres(parser, postgres.PROGRAMS)
    parser.add_argument("--quick", action="store_true", help="one round of 2 s at scale 1")
    parser.add_argument("--chart", action="store_true", help="also print the results as the README's chart")
    parser.add_argument("--only", action="append", choices=[*RATES, *Comparison.OTHERS], metavar="NAME",
                        help="load and run only this measurement; may be repeated")
    parser.add_argument("--scale", type=int, choices=range(1, 101), metavar="N", default=10,
                        help="pgbench's scale, and the percentage of TPC-C's rows (default 10)")


class Comparison:
    """Makes the measurements. Each returns the fields of its result."""

    # The measurements that are not in RATES: the method, and the tables that it needs.
    OTHERS = {
        "sql/point-latency": ("point_latency", "pgbench"), "sql/cache-hits": ("cache_hits", "pgbench"),
        "sql/index-build": ("index_build", "pgbench"), "sql/tpch": ("tpch", None),
        "sql/beside-scan": ("beside_scan", "pgbench"), "sql/beside-load": ("beside_load", "pgbench"),
        "sql/tpcc": ("tpcc", None), "sql/tpcc-partitioned": ("partitioned_tpcc", None),
    }

    def __init__(self, store, reference, options):
        self.store = store
        self.options = options
        self.theirs = Workloads([reference.url] * len(store.ports), reference.environment, options)

    def ours(self, first=None, cache="off"):
        """Returns FileStore's workloads. They start at the node `first`, or else at the one that leads the database now."""
        first = self.store.database_leader() if first is None else first
        urls = [self.store.sql_url((first + offset) % 3) for offset in range(3)]
        environment = {**self.theirs.environment, "PGPASSWORD": self.store.token, "PGOPTIONS": f"-c enable_result_cache={cache}"}
        return Workloads(urls, environment, self.options)

    def run(self):
        names = sorted(self.options.only or [*RATES, *self.OTHERS], key=lambda name: name in LAST)
        tables = {RATES[name].tables if name in RATES else self.OTHERS[name][1] for name in names}
        # The database has no shard until it has a table.
        self.ours(first=0).psql("create table first_table (id integer)")
        for system in (self.theirs, self.ours()):
            say(f"loading {system.urls[0]}")
            system.load(tables)
        results = {}
        for name in names:
            results[name] = self.rate(RATES[name]) if name in RATES else getattr(self, self.OTHERS[name][0])()
            text = f"{name:21} " + "  ".join(f"{key} {value}" for key, value in results[name].items())
            print(json_line(name, results[name]) if self.options.json else text, flush=True)
        if self.options.chart:
            print(chart(results))
        self.store.processes.check()

    def medians(self, measure):
        """Returns the medians of `measure` on FileStore and on PostgreSQL, from interleaved rounds."""
        return medians(self.options.rounds, lambda: measure(self.ours()), lambda: measure(self.theirs))

    def rate(self, rate):
        ours, theirs = self.medians(rate.measure)
        return {**compared(ours, rate.unit, "postgres", theirs), "target": rate.target}

    def point_latency(self):
        def at_half_of_peak(system):
            return p99_milliseconds(system.latencies(SELECT, f"--rate={system.pgbench(SELECT) / 2}"))

        ours, theirs = self.medians(at_half_of_peak)
        return {**compared(ours, "ms", "postgres", theirs), "target_max_ms": 1}

    def latency_beside(self, work):
        def p99(beside):
            return p99_milliseconds(self.ours().steady_latencies(beside))

        during, alone = medians(self.options.rounds, lambda: p99(work), lambda: p99(None))
        return {**compared(during, "ms", "alone", alone), "target_max": 3}

    def beside_scan(self):
        return self.latency_beside(Workloads.aggregate)

    def beside_load(self):
        copy_text()
        return self.latency_beside(Workloads.copy)

    def cache_hits(self):
        """Ten queries are repeated, and one statement in 200 changes their table."""
        def counters():
            pages = [self.store.samples(node) for node in range(3)]
            return [sum(metrics.total(page, f"filestore_sql_result_cache_{kind}_total") for page in pages) for kind in ("hits", "misses")]

        before = counters()
        rate = self.ours(cache="on").pgbench(scripts=[(REPEATED_READ, 199), (TELLER_UPDATE, 1)])
        hits, misses = (after - earlier for after, earlier in zip(counters(), before))
        return {"value": round(rate, 1), "unit": "transactions/s", "ratio": round(hits / (hits + misses), 2), "target": 0.8}

    def index_build(self):
        ours, during = self.ours(), []
        before = ours.write_latencies()
        statement = "create index concurrently by_branch on pgbench_accounts (bid)"
        start = time.monotonic()
        with subprocess.Popen(["psql", "--no-psqlrc", "--quiet", ours.url.geturl(), "--command", statement], env=ours.environment) as build:
            while not during or build.poll() is None:
                during += ours.write_latencies()
        if build.returncode != 0:
            raise Failed("the index build failed")
        seconds = time.monotonic() - start
        ours.psql("drop index by_branch")
        result = compared(p99_milliseconds(during), "ms", "before the build", p99_milliseconds(before))
        return {**result, "target_max": 1.5, "seconds": round(seconds)}

    def tpcc(self):
        for system in (self.theirs, self.ours()):
            system.load_tpcc("tpcc")
        ours, theirs = self.medians(lambda system: system.run_tpcc("tpcc", is_spread=False))
        return compared(ours, "new-orders/s", "postgres", theirs)

    def partitioned_tpcc(self):
        self.theirs.load_tpcc("partitioned_tpcc")
        self.ours().load_tpcc("partitioned_tpcc", "filestore.shard_by=partition", partitions=WAREHOUSES)
        self.store.processes.wait(lambda: self.store.get("/v1/jobs")["balanced"], "FileStore has spread the groups")
        ours, theirs = self.medians(lambda system: system.run_tpcc("partitioned_tpcc", is_spread=True))
        return compared(ours, "new-orders/s", "postgres", theirs)

    def tpch(self):
        server, reference = (f"{system.url.geturl()}?password={system.environment['PGPASSWORD']}&client_encoding=utf8"
                             for system in (self.ours(), self.theirs))
        output = self.theirs.run(pypi.programs("sql") / "python", "-B", ROOT / "Tests/sql/applications/tpch.py", "--server", server,
                                 "--reference", reference, f"--scale={self.options.scale / 100}", f"--rounds={self.options.rounds}")
        ratios = {query: float(theirs) / float(ours)
                  for query, ours, theirs in re.findall(r"(Q\d+) .*server +([\d.]+) ms +reference +([\d.]+) ms", output)}
        return {"ratio": round(statistics.geometric_mean(ratios.values()), 2), "target": 1.5, "lowest": round(min(ratios.values()), 2),
                "lowest_target": 0.5, "queries": {query: round(ratio, 2) for query, ratio in ratios.items()}}


def run(options):
    if options.quick:
        options.rounds, options.seconds, options.scale = 1, 2, 1
    if "sql/sysbench-rw" in (options.only or RATES):
        require("sysbench", "apt-get install sysbench")
    # The servers and pgbench inherit the limit, and need a descriptor for each of MANY_CLIENTS.
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with Testbed(options) as testbed:
        store = FileStore(testbed, arguments=["--memory", f"{MEMORY_MIB}MiB"])
        reference = postgres.Postgres(testbed, {"shared_buffers": f"{MEMORY_MIB}MB", "max_connections": MANY_CLIENTS + 24}, options.postgres)
        store.start()
        try:
            Comparison(store, reference, options).run()
        except tpcc.Failure as failure:
            raise Failed(f"TPC-C: {failure}") from failure
