"""Tests that `fscluster status`, `fscluster doctor` and GET /v1/warnings name what blocks writers, holds back garbage collection or
nears a limit. test_console.py checks that the console shows these warnings."""

import json
import re
import subprocess
import time
import unittest

import marks
import postgres
from client import NODES, Database, TransactionCase, retrying
from cluster import FSCLUSTER

# Creating a bookmark leaves a temporary one with an older cursor, which lasts for `change-retention`.
SETTINGS = {"FILESTORED_CHANGE_RETENTION": "5s", "FILESTORED_CHANGE_RETENTION_SIZE": "1MiB",
            "FILESTORED_CONNECTIONS": "100", "FILESTORED_AUTO_ANALYZE": "off"}
KINDS = ("lock-contention", "old-snapshot", "lagging-consumer", "near-limit")


class Case(TransactionCase):
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys(NODES, SETTINGS | cls.settings))
        cls.cluster = cls.database.cluster
        cls.client = cls.database.client

    def tearDown(self):
        self.doCleanups()
        super().tearDown()
        self.shows()

    def connect(self, node, *statements):
        """Returns a session that has run these statements, and its pid."""
        session = postgres.connect(self.cluster, node)
        self.addCleanup(session.close)
        for statement in statements:
            session.execute(statement)
        return session, session.info.backend_pid

    def waiting(self, session, statement):
        """Starts a statement, and returns its future once it waits for a lock."""
        before = len(self.database.lock_waits())
        future = self.threads.submit(session.execute, statement)
        self.database.wait(lambda: future.done() or len(self.database.lock_waits()) > before, "the statement waits")
        self.assertFalse(future.done())
        return future

    def fscluster(self, *arguments, site=None, codes=(0, 3)):
        command = [FSCLUSTER, *arguments, "--directory", (site or self.database).cluster.path]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
        self.assertIn(done.returncode, codes, done.stdout + done.stderr)
        return done.stdout

    def api(self, age):
        return [f"{one['cause']} {one['remedy']}" for one in self.client.call("GET", f"/v1/warnings?snapshot_age={age}").json["warnings"]]

    def status(self, age):
        return re.findall(r"(?m)^- (.*)", self.fscluster("status", "--snapshot-age", f"{age}s"))

    def doctor(self, age):
        findings = json.loads(self.fscluster("doctor", "--json", "--snapshot-age", f"{age}s"))["findings"]
        return [f"{one['cause']} {one['remedy']}" for one in findings if one["kind"] in KINDS]

    def shows(self, *patterns, age=600, also=()):
        """Waits until the API, and then each source in `also`, has exactly one warning for each pattern."""
        end = time.monotonic() + 60
        for source in (self.api, *also):
            while len(found := source(age)) != len(patterns) or not all(any(re.match(one, text) for text in found) for one in patterns):
                self.assertLess(time.monotonic(), end, (source.__name__, found))
                time.sleep(0.2)

    def subscribe(self, name, table):
        self.client.call("POST", "/v1/bookmarks", {"name": name, "table": table})
        self.addCleanup(self.cluster.call, "DELETE", f"/v1/bookmarks/{name}")

    @staticmethod
    def fill(table):
        """Writes nine tenths of the changes that a shard may retain."""
        for key in range(19):
            table.write({key: 1}, 50_000)


class Warnings(Case):
    # The sessions and shards of one finding can then be in different lanes.
    settings = {"FILESTORED_CORES": "2"}

    def test_an_idle_transaction_that_blocks_a_migration_and_the_writers_behind_it(self):
        operator, _ = self.connect(1, "create table draft (k int primary key)", "alter table draft rename to orders")
        _, pid = self.connect(2, "begin", "insert into orders values (1)")
        migration, migration_pid = self.connect(3)
        writer, _ = self.connect(1)
        queue = [self.waiting(migration, "alter table orders add v int"), self.waiting(writer, "insert into orders values (2)")]
        self.shows(
            rf"Session {pid} \(user admin, idle, transaction open for \d+ s\) has blocked session {migration_pid} for \d+ s on the lock "
            rf"of table orders\. In all, 2 requests .*pg_terminate_backend\({pid}\)", also=(self.status, self.doctor))
        self.cluster.wait(lambda: self.client.call("GET", "/v1/cluster").json["health"] == "ok", "a warning does not lower the health")
        operator.execute(f"select pg_terminate_backend({pid})")
        for statement in queue:
            statement.result()

    def test_a_chain_leads_through_an_advisory_lock_to_a_unique_value(self):
        head, pid = self.connect(1, "create schema hr", "create table hr.people (k int primary key, email text unique)")
        # On the leader, the insert locks its row directly, so its request has only the key of the index.
        retrying(self.client.call, "POST", f"/v1/shards/{self.database.shards('hr.people')[0]['id']}/leader", {"to": "n2"})
        head.execute("begin; insert into hr.people values (1, 'a')")
        middle, middle_pid = self.connect(2, "select pg_advisory_lock(7)")
        last, last_pid = self.connect(3)
        lock = self.waiting(last, "select pg_advisory_lock(7)")
        insert = self.waiting(middle, "insert into hr.people values (2, 'a')")
        self.shows(rf"Session {pid} .* has blocked session {middle_pid} .* on a row of table hr\.people\. In all, 2 requests")
        head.execute("rollback")
        insert.result()
        self.shows(rf"Session {middle_pid} .* has blocked session {last_pid} .* on an advisory lock\. .*pg_advisory_unlock")
        middle.execute("select pg_advisory_unlock(7)")
        lock.result()

    def test_old_snapshots_are_named_and_sessions_without_one_are_not(self):
        self.connect(1, "create table notes (k int primary key)", "insert into notes values (1)", "select * from notes")
        _, idle = self.connect(1, "begin", "insert into notes values (2)")
        _, locker = self.connect(2, "select pg_advisory_lock(1), pg_advisory_lock(2)")
        reader, reader_pid = self.connect(3)
        reading = self.threads.submit(reader.execute, "select pg_sleep(120) from notes where k = 1")
        snapshot = self.client.call("POST", "/v1/snapshots", {"keep": "1h"}).json["snapshot"]
        self.addCleanup(self.client.call, "DELETE", f"/v1/snapshots/{snapshot}")
        self.shows(
            rf"Session {idle} of user admin is idle in a transaction .*garbage collection of transaction records.*pg_terminate_backend\({idle}\)",
            rf"Session {reader_pid} of user admin is running a statement",
            rf"Snapshot {snapshot} of user admin .*snapshots release {snapshot}", age=1, also=(self.status,))
        self.assertNotIn(f"Session {locker} ", str(self.api(1)))
        self.assertEqual(self.api(600), [])
        self.fails("invalid-argument", self.api, "soon")
        reader.cancel()
        reading.exception()

    @marks.full
    def test_only_the_bookmark_that_is_furthest_behind_is_named(self):
        table = self.database.create("events")
        self.subscribe("backup-1", "events")
        self.subscribe("search", "events")
        table.put(100, 1)
        self.assertEqual(self.api(600), [])
        self.fill(table)
        self.shows(r"The backup of user admin \(bookmark backup-1\) retains \d+ KiB .* Beyond 1024 KiB")
        self.fscluster("bookmarks", "drop", "backup-1", codes=(0,))
        self.shows("Bookmark search of user admin retains .*bookmarks drop search")

    def test_a_bookmark_that_retains_a_truncated_table(self):
        session, _ = self.connect(1, "create table carts (k int primary key)")
        self.subscribe("billing", "carts")
        session.execute("truncate carts")
        self.shows("Bookmark billing of user admin has blocked the garbage collection of 1 dropped or truncated table", age=1)
        self.assertEqual(self.api(600), [])

    def test_connections_near_their_limit(self):
        for _ in range(90):
            self.connect(2)
        self.shows(r"n2 uses 9\d of at most 100 connections\. User admin has the most SQL sessions: 90, with 90 idle")


class Locks(Case):
    settings = {"FILESTORED_CORES": "1", "FILESTORED_MEMORY": "192MiB"}

    @marks.full
    def test_row_locks_near_their_limit(self):
        # A transaction with a quarter of the limit would move its locks to the shard.
        _, pid = self.connect(
            1, "create table seats (k int primary key)", "insert into seats select generate_series(1, 61000)", "begin",
            "select k from seats where k > 45000 for update")
        for first in (1, 15001, 30001):
            self.connect(1, "begin", f"select k from seats where k between {first} and {first + 14999} for update")
        self.shows(rf"n\d uses 6\d+ of at most 65536 row locks in one lane\. Session {pid} of user admin holds 16\d+ ")


class LargeDatabase(Case):
    settings = {"FILESTORED_DATABASE_SHARD_SIZE": "64MiB"}

    @marks.full
    def test_a_database_near_the_size_of_its_shard(self):
        session, _ = self.connect(1, "create table pictures (k int primary key, body text)")
        for first in range(0, 25_000, 250):
            session.execute("insert into pictures select g, repeat('x', 2000) from generate_series(%s::int, %s::int) g", [first, first + 249])
        self.shows(r"Database filestore has \d+ MiB in shard \d+\. From 64 MiB, .* raise `database-shard-size`", also=(self.status, self.doctor))
        session.execute("drop table pictures")


class Outage(Case):
    def test_the_remaining_node_reports_without_a_quorum(self):
        transaction = self.client.begin()
        self.cluster.kill(2)
        self.cluster.pause(3)
        self.addCleanup(self.cluster.kill, 3)
        self.shows(f"Transaction {transaction.id} of user admin has been open", age=1)

        def missing():
            return json.loads(self.fscluster("status", "--json"))["workload"]["missing"]

        self.cluster.wait(lambda: missing() == ["n2", "n3"], "status gets the warnings of n1")


class Standby(Case):
    @marks.full
    def test_the_primary_names_a_standby_that_is_gone(self):
        table = self.database.create("events")
        west = Database(self.addCleanup)
        token = self.fscluster("dc", "token").strip()
        self.fscluster("dc", "link", "--yes", "--primary", f"127.0.0.1:{self.cluster.ports[0]}", "--token", token, site=west, codes=(0,))
        west.cluster.kill_all()
        self.fill(table)
        self.shows("The standby retains .*fscluster dc unlink")
        self.fscluster("dc", "unlink", "--yes", codes=(0,))


if __name__ == "__main__":
    unittest.main()
