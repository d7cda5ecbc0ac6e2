"""Transactions that keep their locks through changes of leader, and the errors of those that do not (Docs/Internals/Locks.md)."""

import collections
import concurrent.futures
import itertools
import os
import random
import threading
import time
import unittest

import psycopg

import marks
import postgres
from client import Database, retrying

FAULTS = int(os.environ.get("FS_LEADER_FAULTS", 100 if os.environ.get("FS_LONG") else 6))
# The node of the clients that never retry. It is never killed or paused.
SAFE = 3


class Case(unittest.TestCase):
    def setUp(self):
        self.database = Database(self.addCleanup)
        self.cluster = self.database.cluster
        self.client = self.database.client.via(SAFE)
        self.sql = self.connect(SAFE)

    def connect(self, node):
        connection = postgres.connect(self.cluster, node)
        self.addCleanup(connection.close)
        return connection

    def value(self, query, connection=None):
        return (connection or self.sql).execute(query).fetchone()[0]

    def leaders(self):
        """Returns the leader of each shard, as the safe node knows it."""
        shards = retrying(self.client.call, "GET", "/v1/shards").json["shards"]
        return {shard["id"]: shard.get("leader") for shard in shards}

    def lead_everything(self, node):
        def transfer():
            elsewhere = [shard for shard, leader in self.leaders().items() if leader != f"n{node}"]
            for shard in elsewhere:
                self.cluster.call("POST", f"/v1/shards/{shard}/leader", {"to": f"n{node}"}, node=SAFE, note=False)
            return not elsewhere

        self.cluster.wait(transfer, f"n{node} leads all shards")

    def wait_for_successor(self, node):
        self.cluster.wait(lambda: not {None, f"n{node}"} & set(self.leaders().values()), f"n{node} leads no shard")

    def pause_leader(self, node):
        self.cluster.pause(node)
        try:
            self.wait_for_successor(node)
        finally:
            self.cluster.resume(node)

    def kill_leader(self, node):
        self.cluster.kill(node)
        self.wait_for_successor(node)
        self.cluster.start(node)
        self.cluster.wait_ready(node)


class OpenTransactions(Case):
    STATEMENTS = [
        "update t set v = 1 where id = 1",
        "insert into t values (3, 1)",
        "select from t where id = 2 for update",
        "select pg_advisory_xact_lock(7)",
        "lock table locked in exclusive mode",
        "create table made (id integer primary key); insert into made values (1); alter table altered add v integer; create index on altered (v)",
    ]

    def setUp(self):
        super().setUp()
        self.sql.execute("""
            create table t (id integer primary key, v integer);
            create table locked (id integer);
            create table altered (id integer primary key);
            insert into t values (1, 0), (2, 0)""")
        self.lead_everything(1)

    def begin(self, statement, node=SAFE):
        connection = self.connect(node)
        connection.execute(f"begin; {statement}")
        return connection

    def test_idle_transactions_keep_their_locks_through_a_transfer_a_pause_and_a_kill(self):
        holders = [self.begin(statement) for statement in self.STATEMENTS]
        for disturb in self.pause_leader, self.kill_leader:
            self.lead_everything(2)
            disturb(2)
            self.assertFalse(self.value("select pg_try_advisory_xact_lock(7)"))
            for statement in "select from t where id = 2 for share nowait", "begin; lock table locked in share mode nowait":
                with self.assertRaises(psycopg.errors.LockNotAvailable):
                    self.connect(SAFE).execute(statement)
        for holder in holders:
            holder.execute("commit")
        self.assertEqual(self.value("select (select sum(v) from t) + (select count(*) from made) + (select count(v) from altered)"), 3)

    @marks.full
    def test_a_transaction_that_loses_a_lock_learns_why(self):
        holders = [self.begin(statement, node=2) for statement in (self.STATEMENTS[0], self.STATEMENTS[-1])]
        self.cluster.pause(2)
        try:
            self.sql.execute("update t set v = 2 where id = 1; insert into altered values (1)")
        finally:
            self.cluster.resume(2)
        for holder in holders:
            with self.assertRaisesRegex(psycopg.errors.SerializationFailure, "^the transaction lost a lock because .* did not hear from this node"):
                holder.execute("commit")

        self.lead_everything(1)
        holder = self.begin(self.STATEMENTS[0], node=1)
        self.cluster.pause(1)
        try:
            self.sql.execute("update t set v = 3 where id = 1")
        finally:
            self.cluster.resume(1)
        with self.assertRaisesRegex(psycopg.errors.SerializationFailure, "^the transaction lost a lock because the shard's leader changed"):
            holder.execute("commit")
        self.assertEqual(self.value("select v from t where id = 1"), 3)

    @marks.full
    def test_a_lock_that_is_lost_during_a_rewrite_causes_no_duplicate(self):
        # An upsert evaluates the predicate after it has locked the row's key, and before it locks the key of the copy.
        self.sql.execute("""
            create sequence reached;
            create function delays(v integer) returns boolean immutable language plpgsql as $$
            begin
              if v = -1 then perform nextval('reached'); perform pg_sleep(2); end if;
              return false;
            end $$;
            create index on t (v) where delays(v)""")
        self.sql.execute("call fs_distribute('{t:id}', groups => 2, pause_before => 'copy')")
        self.lead_everything(1)
        holder = self.begin("insert into t values (3, 0)", node=2)
        threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        upsert = threads.submit(holder.execute, "insert into t values (4, -1) on conflict (id) do update set v = 0")
        self.cluster.wait(lambda: upsert.done() or self.value("select is_called from reached"), "the upsert has locked its key")
        self.cluster.pause(2)
        try:
            self.sql.execute("insert into t values (4, 4)")
        finally:
            self.cluster.resume(2)
        with self.assertRaises(psycopg.errors.SerializationFailure):
            upsert.result()
            holder.execute("commit")

    @marks.full
    def test_a_lost_lock_is_reported_even_if_the_transactions_new_table_has_been_swept(self):
        def is_swept():
            return not any(name.endswith(".made") for name in self.database.stored_tables())

        holder = self.begin("create table made (id integer primary key); insert into made values (1)", node=2)
        self.cluster.wait(lambda: not is_swept(), "the table has storage")
        # A new process looks for unused storage as soon as it leads the system shard.
        self.kill_leader(1)
        self.lead_everything(1)
        # The upgrade of a lock ends only after the reclaim, so the present leader has the locks that are going to expire.
        holder.execute("select from made where id = 1 for update")
        self.cluster.pause(2)
        try:
            self.database.wait(is_swept, "the sweeper drops the table")
        finally:
            self.cluster.resume(2)
        with self.assertRaisesRegex(psycopg.errors.SerializationFailure, "^the transaction lost a lock because .* did not hear from this node"):
            holder.execute("insert into made values (2)")

    @marks.full
    def test_storage_that_the_next_holder_of_a_lock_has_dropped_is_not_reported_as_corruption(self):
        def is_dropped():
            return "typed" not in self.database.stored_tables()

        self.client.call("POST", "/v1/tables", {"name": "typed", "columns": [{"name": "id", "type": "int64"}], "primary_key": ["id"]})
        # The holder keeps seeing its own version of the descriptor, which names the dropped storage.
        holder = self.begin("alter table typed add constraint positive check (id > 0) not valid", node=2)
        self.cluster.pause(2)
        try:
            self.sql.execute("drop table typed")
            self.database.wait(is_dropped, "the storage is dropped")
        finally:
            self.cluster.resume(2)
        self.connect(2).execute("create table learns_the_directory (id integer)")
        with self.assertRaises(psycopg.errors.SerializationFailure):
            holder.execute("select from typed")


@marks.full
class BusyClients(Case):
    """The clients with rows of their own must see no error. Those that share rows and locks run on all nodes, and may fail."""

    COPY_ROWS = 2_000

    def setUp(self):
        super().setUp()
        self.sql.execute("""
            create table own (id integer primary key, n integer not null);
            create table history (id bigserial primary key, owner integer not null references own);
            create index on history (owner);
            create table loaded (id integer primary key, tag integer not null);
            create index on loaded (tag);
            create table migrated (id integer primary key);
            create table shared (name text primary key, n integer not null);
            insert into own select id, 0 from generate_series(1, 3) id;
            insert into migrated select generate_series(1, 500);
            insert into shared values ('row lock', 0), ('advisory lock', 0)""")
        self.is_over = threading.Event()
        self.commits = collections.Counter()
        # For each shared counter, the value that each committed transaction has read, and the number of unknown outcomes.
        self.values_read = collections.defaultdict(list)
        self.unknown = collections.defaultdict(list)
        self.tenures = []

    # -- clients that never retry

    def repeat(self, name, transaction):
        connection = self.connect(SAFE)
        while not self.is_over.is_set():
            transaction(connection, self.commits[name])
            self.commits[name] += 1

    def write_own_row(self, row):
        def transaction(connection, count):
            with connection.transaction():
                self.assertEqual(self.value(f"update own set n = n + 1 where id = {row} returning n", connection), count + 1)
                time.sleep(random.choice([0, 0.02, 0.3]))
                connection.execute(f"insert into history (owner) values ({row})")

        return transaction

    def load(self, connection, count):
        with connection.cursor().copy("copy loaded from stdin") as copy:
            for start in range(count * self.COPY_ROWS, (count + 1) * self.COPY_ROWS, 500):
                copy.write("".join(f"{key}\t{key % 97}\n" for key in range(start, start + 500)))
                time.sleep(0.2)

    def migrate(self, connection, count):
        steps = [
            f"create table version_{count} (id integer primary key)",
            f"insert into version_{count} select id from migrated",
            f"alter table migrated add c{count} integer default {count}",
            f"create index on migrated (c{count})",
            *([f"alter table migrated drop c{count - 1}", f"drop table version_{count - 1}"] if count else []),
        ]
        with connection.transaction():
            for step in steps:
                connection.execute(step)
                time.sleep(0.1)

    # -- clients that share rows

    def increment(self, connection, name):
        """Reads and writes a counter in separate statements, so that only the lock prevents a lost update."""
        connection.execute("begin")
        if name == "advisory lock":
            connection.execute("select pg_advisory_xact_lock(1)")
        start = time.monotonic()
        value = self.value(f"select n from shared where name = '{name}' {'for update' if name == 'row lock' else ''}", connection)
        time.sleep(random.uniform(0, 0.05))
        connection.execute(f"update shared set n = {value + 1} where name = '{name}'")
        end = time.monotonic()
        try:
            connection.execute("commit")
        except psycopg.OperationalError as error:
            if error.sqlstate != "40001":
                self.unknown[name].append(value)
            raise
        self.values_read[name].append(value)
        self.tenures.append((name, start, end))

    def contend(self, node, name):
        while not self.is_over.is_set():
            try:
                with postgres.connect(self.cluster, node) as connection:
                    while not self.is_over.is_set():
                        self.increment(connection, name)
            except psycopg.OperationalError:
                time.sleep(0.05)

    # -- the test

    def wait_for_commits(self, names, clients):
        before = self.commits.copy()

        def have_committed():
            return any(client.done() for client in clients) or all(self.commits[name] > before[name] for name in names)

        self.cluster.wait(have_committed, "every client commits", seconds=120)
        for client in clients:
            if client.done():
                client.result()

    def test_kills_and_pauses_of_a_leader_cause_no_error_and_lose_no_update(self):
        own = {**{row: self.write_own_row(row) for row in (1, 2, 3)}, "copy": self.load, "migration": self.migrate}
        shared = list(itertools.product((1, 2, SAFE), ("row lock", "advisory lock")))
        reclaimed = 0
        with concurrent.futures.ThreadPoolExecutor(len(own) + len(shared)) as threads:
            clients = [threads.submit(self.repeat, *client) for client in own.items()]
            clients += [threads.submit(self.contend, *client) for client in shared]
            try:
                for fault in range(FAULTS):
                    victim = random.choice((1, 2))
                    self.lead_everything(victim)
                    time.sleep(random.uniform(0.1, 0.6))
                    (self.kill_leader if fault % 2 else self.pause_leader)(victim)
                    self.wait_for_commits(own, clients)
                    reclaimed = max(reclaimed, *self.database.metrics("locks_reclaimed_total"))
            finally:
                self.is_over.set()
        for client in clients:
            client.result()

        self.assertGreater(reclaimed, 0)
        for row in 1, 2, 3:
            self.assertEqual(self.value(f"select count(*) from history where owner = {row}"), self.commits[row])
        rows = self.commits["copy"] * self.COPY_ROWS
        self.assertEqual(self.value("select count(*) from loaded"), rows)
        self.assertEqual(self.value("select count(*) from loaded where tag = 0"), len(range(0, rows, 97)))
        last = self.commits["migration"] - 1
        self.assertEqual(self.value(f"select count(*) from migrated join version_{last} using (id) where c{last} = {last}"), 500)
        for name in "row lock", "advisory lock":
            self.check_counter(name)

    def check_counter(self, name):
        values, total = self.values_read[name], self.value(f"select n from shared where name = '{name}'")
        self.assertGreater(total, 0)
        self.assertEqual(len(values), len(set(values)), f"two holders of the {name} have incremented the same value")
        self.assertLessEqual(set(values), set(range(total)))
        self.assertLessEqual(set(range(total)) - set(values), set(self.unknown[name]))
        if name == "advisory lock":
            periods = sorted(period for lock, *period in self.tenures if lock == name)
            self.assertEqual([pair for pair in itertools.pairwise(periods) if pair[1][0] < pair[0][1]], [])
