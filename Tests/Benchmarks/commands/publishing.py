"""Measures what publishing costs the writers of three FileStore nodes.

    publishing/tpcb     transactions per second of pgbench's TPC-B
    publishing/insert   inserts of one row per second
    publishing/update   rows per second of an UPDATE of many rows

Each workload runs with a publication of all tables and a replication slot, and then with neither. Nothing reads the slot, because a
consumer would take its CPU time from the same machine. Each rate is the median of interleaved rounds.
"""

import contextlib
import os
import re
import time

import psycopg

from harness import options as common
from harness import postgres
from harness.failures import Failed
from harness.filestore import FileStore
from harness.measurements import Measurements
from harness.testbed import Testbed, output_of

CLIENTS = 16
UPDATED_ROWS = 50_000
INSERT = "insert into events (note) values ('an event of ordinary length')"


class Writers:
    def __init__(self, url, directory, options):
        self.url, self.options = url, options
        self.connection = psycopg.connect(url, autocommit=True, prepare_threshold=None)
        self.insert_script = os.path.join(directory, "insert.sql")
        with open(self.insert_script, "w", encoding="utf-8") as file:
            file.write(INSERT)
        self.pgbench("--initialize", f"--scale={options.scale}")
        self.connection.execute("create table events (id bigserial primary key, note text)")

    def pgbench(self, *arguments):
        return output_of(f"{postgres.PROGRAMS}/pgbench", *arguments, self.url)

    def transaction_rate(self, *script):
        output = self.pgbench("--no-vacuum", "--protocol=prepared", f"--client={CLIENTS}", f"--time={self.options.seconds}", *script)
        return float(re.search(r"^tps = ([\d.]+)", output, re.M)[1])

    def update_rate(self):
        start = time.monotonic()
        self.connection.execute(f"update pgbench_accounts set abalance = abalance + 1 where aid <= {UPDATED_ROWS}")
        # The read waits until the commit has been applied.
        self.connection.execute(f"select from pgbench_accounts where aid = {UPDATED_ROWS}")
        return UPDATED_ROWS / (time.monotonic() - start)

    def rates(self):
        return {"tpcb": self.transaction_rate(), "insert": self.transaction_rate(f"--file={self.insert_script}"), "update": self.update_rate()}

    @contextlib.contextmanager
    def published(self):
        self.connection.execute("create publication everything for all tables")
        self.connection.execute("select pg_create_logical_replication_slot('unread', 'pgoutput')")
        yield
        peek = "select from pg_logical_slot_peek_binary_changes('unread', null, 1, 'proto_version', '1', 'publication_names', 'everything')"
        if not self.connection.execute(peek).rowcount:
            raise Failed("the slot has no changes")
        self.connection.execute("select pg_drop_replication_slot('unread')")
        self.connection.execute("drop publication everything")


def add_arguments(parser):
    common.add_common(parser)
    common.add_rounds(parser, 3)
    common.add_seconds(parser, 3)
    parser.add_argument("--scale", type=int, default=10, help="pgbench's scale")


def run(options):
    measurements = Measurements()
    with Testbed(options) as testbed:
        store = FileStore(testbed, arguments=["--memory", "1GiB"])
        store.start()
        writers = Writers(f"{store.sql_url(store.leader())}?password={store.token}", testbed.directory, options)
        # The first run fills the caches, and lets the leader move to its clients.
        writers.rates()
        for _ in range(options.rounds):
            with writers.published():
                published = writers.rates()
            for name, rate in writers.rates().items():
                measurements.add(f"publishing/{name}", "1/s", "without", published[name], rate)
    measurements.report(options.json)
