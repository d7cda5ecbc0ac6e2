"""PostgreSQL's subscriber, pg_recvlogical and psycopg2 follow a publication while leaders die, shards split, and they restart."""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import select
import signal
import subprocess
import threading
import unittest

import psycopg
import psycopg2.extras

import postgres
import reference
from client import Database
from connection import Connection
from pgoutput import Decoder

ROUNDS = 12 if os.environ.get("FS_LONG") else 3
# The journal has no key, so a row that is applied twice shows.
SCHEMA = """
    create table account (id int primary key, balance int, seat int unique);
    create table journal (name text, amount int);
    create table note (id int primary key, body text, secret text)"""
CONTENTS = ("select * from account", "select * from journal", "select id, body from note where id % 2 = 0")


class Transactions:
    """Collects complete transactions by their commit LSNs. One that arrives again must be the same."""

    def __init__(self):
        self.by_lsn, self.open = {}, []

    def add(self, message):
        if message.kind == "B":
            self.open = []
        elif message.kind == "C":
            assert self.by_lsn.setdefault(message.fields[0], self.open) == self.open, message
        elif message.kind in "IUD":
            self.open.append((message.kind, *message.fields))

    def journal(self):
        return sorted(change[3] for changes in list(self.by_lsn.values()) for change in changes if change[1] == "journal")


class Consumers(unittest.TestCase):
    def setUp(self):
        self.database = Database(self.addCleanup)
        self.cluster = self.database.cluster
        # The subscriber runs as another user, who can read neither the CA of the cluster nor the home directory.
        self.source = psycopg.conninfo.make_conninfo(**postgres.settings(
            self.cluster, host=",".join([self.cluster.host] * 3), port=",".join(map(str, self.cluster.ports[:3])), sslmode="require",
            sslrootcert="absent", sslcert="absent", connect_timeout=10))
        self.target = reference.start(self.addCleanup, options="-c wal_retrieve_retry_interval=200ms")
        self.directory = pathlib.Path(self.cluster.directory)
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(4))
        self.stop_writing, self.stop_reading = threading.Event(), threading.Event()
        self.addCleanup(self.stop_writing.set)
        self.addCleanup(self.stop_reading.set)
        self.acknowledged, self.received, self.restarts, self.tasks = [], Transactions(), 0, []

    def wait(self, condition, what):
        def check():
            for task in self.tasks:
                if task.done():
                    task.result()
            return condition()

        self.cluster.wait(check, what, seconds=180, pause=0.3)

    @staticmethod
    def rows(server, query):
        return sorted(Connection(server).require(query).rows)

    def write(self):
        numbers = itertools.count(100)
        while not self.stop_writing.wait(0.1):
            with contextlib.suppress(psycopg.OperationalError), psycopg.connect(self.source, autocommit=True) as sql:
                while not self.stop_writing.wait(0.03):
                    number, (a, b) = next(numbers), random.sample(range(1, 101), 2)
                    # The two accounts swap their unique seats.
                    sql.execute(f"""
                        update account set seat = -seat, balance = balance + 1 where id in ({a}, {b});
                        update account set seat = -(select seat from account o where o.id = {a + b} - account.id) where id in ({a}, {b});
                        insert into journal values ('t{number}', {a}), ('t{number}', {b});
                        insert into note values ({number}, 'new', 'hidden'); delete from note where id = {number - 50}""")
                    self.acknowledged.append(f"t{number}")

    def follow_with_psycopg2(self):
        while not self.stop_reading.wait(0.2):
            restarts, decoder = self.restarts, Decoder()
            with contextlib.suppress(psycopg2.DatabaseError), contextlib.closing(
                    psycopg2.connect(self.source, connection_factory=psycopg2.extras.LogicalReplicationConnection)) as connection:
                cursor = connection.cursor()
                cursor.start_replication("python", options={"proto_version": "1", "publication_names": "p"}, status_interval=1)
                while restarts == self.restarts and not self.stop_reading.is_set():
                    if message := cursor.read_message():
                        self.received.add(decoder.decode(message.payload))
                        cursor.send_feedback(flush_lsn=message.data_start)
                    else:
                        select.select([cursor], [], [], 0.2)

    def recvlogical(self, *arguments):
        return ["pg_recvlogical", "-d", self.source, "-S", "program", *arguments]

    def follow_with_recvlogical(self):
        command = self.recvlogical("--start", "-n", "-s1", "-F1", "-f", self.directory / "stream", "-oproto_version=1", "-opublication_names=p")
        while not self.stop_reading.wait(0.2):
            restarts = self.restarts
            with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
                while process.poll() is None and restarts == self.restarts and not self.stop_reading.wait(0.1):
                    pass
                process.send_signal(signal.SIGINT)

    def recorded(self):
        data = (self.directory / "stream").read_bytes()
        decoder, transactions = Decoder(data), Transactions()
        while decoder.input.tell() < len(data):
            transactions.add(decoder.next())
            self.assertEqual(decoder.letter(), "\n")
        return transactions

    def wait_for_consumers(self):
        """Waits until all three slots have confirmed everything so far."""
        sql = Connection(self.source)
        lsn = sql.require("select pg_current_wal_lsn()").rows[0][0]
        query = f"select from pg_replication_slots where slot_name in ('server', 'program', 'python') and confirmed_flush_lsn >= '{lsn}'"
        self.wait(lambda: len(sql.require(query).rows) == 3, "the consumers")

    def wait_for_writes(self):
        count = len(self.acknowledged)
        self.wait(lambda: len(self.acknowledged) >= count + 15, "more transactions")

    def restart_consumers(self):
        """PostgreSQL recovers from a crash when one of its processes is killed."""
        self.restarts += 1
        victim = Connection(self.target)
        os.kill(victim.connection.backend_pid, signal.SIGKILL)

    def test_no_row_is_lost_and_the_subscriber_has_none_twice(self):
        Connection(self.source).require(f"""
            {SCHEMA}; insert into account select n, 0, n from generate_series(1, 100) n;
            insert into note select n, 'old', 'hidden' from generate_series(1, 99) n;
            create publication p for table account, journal, note (id, body) where (id % 2 = 0)""")
        subprocess.run(self.recvlogical("--create-slot", "-P", "pgoutput"), check=True)
        with contextlib.closing(psycopg2.connect(self.source, connection_factory=psycopg2.extras.LogicalReplicationConnection)) as connection:
            connection.cursor().create_replication_slot("python", output_plugin="pgoutput")
        self.tasks = [self.threads.submit(task) for task in (self.write, self.follow_with_psycopg2, self.follow_with_recvlogical)]
        self.wait_for_writes()
        for statement in (SCHEMA, "alter system set wal_receiver_status_interval = 1", "select pg_reload_conf()",
                          f"create subscription server connection $${self.source}$$ publication p"):
            self.rows(self.target, statement)
        self.wait(lambda: self.rows(self.target, "select srsubstate from pg_subscription_rel") == [("r",)] * 3, "the first copy")
        self.database.detach("account")
        for number in range(ROUNDS):
            self.rows(self.target, f"alter subscription server set (binary = {number % 2 == 1})")
            self.database.split("account", number, 7 * (number + 1))
            self.database.spread_leaders("account")
            self.wait_for_writes()
            # All clients prefer the first node, which also leads a shard.
            node = (1, self.cluster.leader_of("journal"), self.cluster.leader())[number % 3]
            self.cluster.kill(node)
            self.wait_for_writes()
            self.cluster.start(node)
            self.cluster.wait_ready()
            self.wait_for_consumers()
            self.restart_consumers()
            self.wait_for_writes()
            self.wait_for_consumers()
        self.stop_writing.set()
        self.tasks[0].result()
        self.wait_for_consumers()
        self.stop_reading.set()
        for task in self.tasks:
            task.result()

        for query in CONTENTS:
            self.assertEqual(self.rows(self.target, query), self.rows(self.source, query))
        self.assertEqual(self.rows(self.target, "select id from note where id % 2 = 1 or secret is not null"), [])
        journal = self.rows(self.source, "table journal")
        self.assertLessEqual(set(self.acknowledged), {name for name, _ in journal})
        self.assertEqual(self.received.journal(), journal)
        self.assertEqual(self.recorded().by_lsn, self.received.by_lsn)
        self.rows(self.target, "drop subscription server")
        self.assertEqual(self.rows(self.source, "select slot_name from pg_replication_slots"), [("program",), ("python",)])
