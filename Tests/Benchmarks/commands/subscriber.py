"""Benchmarks three FileStore nodes against a PostgreSQL primary with two standbys, as subscribers of one PostgreSQL server.

    subscriber/copy       rows per second, from CREATE SUBSCRIPTION until pgbench's tables are copied and their last row is readable
    subscriber/catch-up   transactions per second, from ENABLE until the source's slot has confirmed a backlog of TPC-B
    subscriber/applied    the same until the last transaction is visible

All servers run on loopback without TLS. The subscribers have 1 GiB of memory or shared buffers per node, and their default options.
PostgreSQL therefore applies with synchronous_commit = off, and is durable only once the slot has confirmed. Only one subscriber runs at
a time, and each rate is the median of interleaved rounds.
"""

import time

import psycopg
from cluster import free_ports
from source_server import SourceServer

from harness import options as common
from harness.failures import Failed
from harness.filestore import FileStore
from harness.measurements import Measurements
from harness.postgres import Postgres
from harness.testbed import Testbed, output_of

MEMORY_MIB = 1024
CLIENTS = 4
TOTALS = """select (select count(*) from pgbench_accounts), (select sum(abalance) from pgbench_accounts),
                   (select sum(bbalance) from pgbench_branches), (select count(*) from pgbench_history)"""


def wait(connection, query):
    """Returns the time at which a query has a row."""
    deadline = time.monotonic() + 900
    while not connection.execute(query).fetchone():
        if time.monotonic() > deadline:
            raise Failed(f"timed out waiting for: {query}")
        time.sleep(0.02)
    return time.monotonic()


class Subscriber:
    def __init__(self, name, url, password, server, source):
        self.name, self.url, self.server, self.source = name, psycopg.conninfo.make_conninfo(url, password=password), server, source
        self.connection = psycopg.connect(self.url, autocommit=True, prepare_threshold=None)
        self.connection.execute("create table marker (k int)")

    def copy(self, rows):
        output_of(f"{self.server.programs}/pgbench", "--initialize", "--init-steps=dtp", self.url)
        self.connection.execute("delete from marker")
        start = time.monotonic()
        self.connection.execute(f"create subscription {self.name} connection '{self.server.connection_string()}' publication p")
        wait(self.connection, "select 1 where not exists (select from pg_subscription_rel where srsubstate in ('i', 'd'))")
        end = wait(self.connection, f"select 1 from pgbench_accounts where aid = {rows}")
        wait(self.connection, "select 1 where not exists (select from pg_subscription_rel where srsubstate <> 'r')")
        self.connection.execute(f"alter subscription {self.name} disable")
        return rows / (end - start)

    def catch_up(self, transactions, lsn):
        start = time.monotonic()
        self.connection.execute(f"alter subscription {self.name} enable")
        applied = wait(self.connection, "table marker")
        confirmed = wait(self.source, f"select 1 from pg_replication_slots where slot_name = '{self.name}' and confirmed_flush_lsn > '{lsn}'")
        if self.connection.execute(TOTALS).fetchone() != self.source.execute(TOTALS).fetchone():
            raise Failed(f"subscription {self.name} has other rows than the source")
        self.connection.execute(f"drop subscription {self.name}")
        return transactions / (confirmed - start), transactions / (applied - start)


def run_round(server, source, subscribers, options, measurements):
    source.execute("truncate marker")
    server.pgbench("postgres", "--initialize", f"--scale={options.scale}")
    measurements.add("subscriber/copy", "1/s", "postgres", *(one.copy(options.scale * 100_000) for one in subscribers))
    each = options.transactions // CLIENTS
    server.pgbench("postgres", "--no-vacuum", "--protocol=prepared", f"--client={CLIENTS}", f"--transactions={each}")
    lsn, = source.execute("insert into marker values (1) returning pg_current_wal_insert_lsn()").fetchone()
    rates = [one.catch_up(each * CLIENTS, lsn) for one in subscribers]
    for name, pair in zip(("subscriber/catch-up", "subscriber/applied"), zip(*rates)):
        measurements.add(name, "1/s", "postgres", *pair)


def add_arguments(parser):
    common.add_common(parser)
    common.add_rounds(parser, 3)
    parser.add_argument("--scale", type=int, default=20, help="pgbench's scale")
    parser.add_argument("--transactions", type=int, default=100_000, help="the size of the backlog")


def run(options):
    measurements = Measurements()
    with Testbed(options) as testbed:
        store = FileStore(testbed, arguments=["--memory", f"{MEMORY_MIB}MiB"])
        server = SourceServer(testbed.callback, free_ports(1)[0], tls=False)
        source = server.connect()
        source.execute("create table marker (k int); create publication p for all tables")
        # By default, PostgreSQL would wait up to 5 seconds before it starts a worker.
        reference = Postgres(testbed, {"shared_buffers": f"{MEMORY_MIB}MB", "wal_retrieve_retry_interval": "200ms"})
        store.start()
        subscribers = [Subscriber("ours", store.sql_url(0), store.token, server, source),
                       Subscriber("theirs", reference.url, reference.password, server, source)]
        for _ in range(options.rounds):
            run_round(server, source, subscribers, options, measurements)
    measurements.report(options.json)
