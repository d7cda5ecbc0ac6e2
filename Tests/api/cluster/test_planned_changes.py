"""Clients that never retry, while an operator transfers, splits, merges, detaches and moves the shards of their tables."""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import random
import threading
import time
import unittest

import marks
import postgres
from client import NODES, Database, retrying

CHANGES = int(os.environ.get("FS_PLANNED_CHANGES", 200))
KINDS = {"detach", "split", "merge", "transfer", "move between nodes", "move between lanes"}
ROWS = 8
# A COPY of this many rows is stored as runs.
COPY_ROWS = 400
# One advisory lock is held through all changes, and the clients take turns with the other.
LASTING_LOCK, CONTENDED_LOCK = 1, 2


class Case(unittest.TestCase):
    """Four nodes with two lanes each, so that every replica can move to another node and to another lane."""

    def setUp(self):
        self.database = Database(self.addCleanup, {node: {"FILESTORED_CORES": "2"} for node in NODES})
        self.cluster = self.database.cluster
        spare = self.cluster.prepare()
        self.cluster.settings[spare] = self.cluster.settings[1]
        self.cluster.start(spare)
        self.call("POST", "/v1/members", {"add": f"n{spare}"})
        self.cluster.wait_ready(spare)
        self.cluster.wait(lambda: [node.get("lanes") for node in self.call("GET", "/v1/nodes")["nodes"]] == [2] * 4, "all lanes are in use")
        self.sql = self.connect(1)

    def connect(self, node):
        connection = postgres.connect(self.cluster, node)
        self.addCleanup(connection.close)
        return connection

    def call(self, *request):
        """Sends an operator's request, which is repeated while it is rejected."""
        response = retrying(self.database.client.call, *request, seconds=120)
        return response.json if response.body else None

    def stored(self, table):
        (name,) = (name for name in self.database.stored_tables() if name.endswith(f".{table}"))
        return name

    def shard(self, stored, position):
        def settled():
            found[:] = [self.database.shards(stored)[position]]
            return len(found[0]["replicas"] or ()) == 3 and found[0].get("leader") in {one["node"] for one in found[0]["replicas"]}

        found = []
        self.cluster.wait(settled, f"the leader of {stored} is known")
        return found[0]

    def request(self, kind, stored, position=0):
        """Requests a change, and returns the path of its job if it has one. Moves concern the leader's replica."""
        shard = self.shard(stored, position)
        leader, lanes = shard["leader"], {one["node"]: one.get("lane", 0) for one in shard["replicas"]}
        (spare,) = {"n1", "n2", "n3", "n4"} - set(lanes)
        action, body = {
            "detach": ("detach", {"table": stored}),
            "split": ("split", {"at": str(ROWS // 2)}),
            "merge": ("merge", None),
            "transfer": ("leader", {"to": min(set(lanes) - {leader})}),
            "move between nodes": ("move", {"from": leader, "to": spare}),
            "move between lanes": ("move", {"from": leader, "to": leader if lanes[leader] else f"{leader}.1"}),
        }[kind]
        job = self.call("POST", f"/v1/shards/{shard['id']}/{action}", body)
        return None if kind == "transfer" else f"/v1/jobs/{job['id']}"

    def wait_for_end(self, job):
        self.cluster.wait(lambda: "waits_for" not in self.call("GET", job), f"the end of {job}", 300)
        ended = self.call("GET", job)
        self.assertEqual(ended["state"], "done", ended)


class Clients:
    """Transactions, advisory locks and loads on one pair of tables. Any error ends its client, and `check` raises it.

    Each holder of a row's lock increments the row, so the value that a lock returns must be the number of its earlier holders. It is
    lower if one of them still holds the lock. Rows are locked in key order, so there are no deadlocks.
    """

    def __init__(self, connections, counters, loads):
        self.counters, self.loads = counters, loads
        self.holders = collections.Counter()
        self.commits = [0] * len(connections)
        self._advisory_holder = threading.Lock()
        self._mutex, self._is_over = threading.Lock(), threading.Event()
        self._threads = concurrent.futures.ThreadPoolExecutor(len(connections))
        self._workers = [self._threads.submit(self._run, *client) for client in enumerate(connections)]

    def _run(self, number, connection):
        while not self._is_over.is_set():
            with self._advisory_lock(connection) if number % 2 else contextlib.nullcontext(), connection.transaction():
                (self._increment if number else self._copy)(connection)
            self.commits[number] += 1
            if number == 0:
                self._is_over.wait(random.uniform(0, 0.4))

    @contextlib.contextmanager
    def _advisory_lock(self, connection):
        assert connection.execute("select pg_try_advisory_lock(%s)", [LASTING_LOCK]).fetchone() == (False,), "an advisory lock was lost"
        connection.execute("select pg_advisory_lock(%s)", [CONTENDED_LOCK])
        try:
            assert self._advisory_holder.acquire(blocking=False), "an advisory lock is held twice"
            yield
            self._advisory_holder.release()
        finally:
            assert connection.execute("select pg_advisory_unlock(%s)", [CONTENDED_LOCK]).fetchone() == (True,)

    def _increment(self, connection):
        for key in sorted(random.sample(range(1, ROWS + 1), 2)):
            (value,) = connection.execute(f"select n from {self.counters} where id = %s for update", [key]).fetchone()
            with self._mutex:
                assert value == self.holders[key], f"the lock on row {key} is held twice: {value} after {self.holders[key]} holders"
                self.holders[key] += 1
            time.sleep(random.uniform(0, 0.08))
            connection.execute(f"update {self.counters} set n = %s where id = %s", [value + 1, key])
        connection.execute("insert into receipts default values")

    def _copy(self, connection):
        with connection.cursor().copy(f"copy {self.loads} (bucket) from stdin") as copy:
            for row in range(COPY_ROWS):
                # Few rows are after the split key, because only a small shard can be merged.
                copy.write_row([ROWS if row % 20 == 0 else 1])
            time.sleep(0.15)
        time.sleep(0.15)

    def check(self):
        for worker in self._workers:
            if worker.done():
                worker.result()

    def have_all_committed_since(self, commits):
        self.check()
        return all(now > before for now, before in zip(self.commits, commits))

    def stop(self):
        self._is_over.set()
        self._threads.shutdown()


@marks.full
@marks.alone
class PlannedChanges(Case):
    def test_clients_that_never_retry_see_no_error(self):
        self.sql.execute("create table receipts (id serial primary key)")
        self.sql.execute("select pg_advisory_lock(%s)", [LASTING_LOCK])
        connections = [self.connect(node) for node in (1, 2, 3, 4, 1)]
        self.changes, transactions = collections.Counter(), 0
        for number in itertools.takewhile(lambda _: self.changes.total() < CHANGES, itertools.count()):
            transactions += self.run_round(number, connections)
        self.assertEqual(self.sql.execute("select count(*) from receipts").fetchone(), (transactions,))
        self.assertEqual(self.sql.execute("select pg_advisory_unlock(%s)", [LASTING_LOCK]).fetchone(), (True,))
        for kind in KINDS:
            self.assertGreaterEqual(self.changes[kind], CHANGES / 10, kind)

    def run_round(self, number, connections):
        """Makes each kind of change to two new tables, because a table is detached only once. Returns the number of transactions."""
        counters, loads = f"counters{number}", f"loads{number}"
        self.sql.execute(f"""
            create table {counters} (id integer primary key, n integer not null);
            insert into {counters} select id, 0 from generate_series(1, {ROWS}) id;
            create table {loads} (bucket integer, id serial, primary key (bucket, id))""")
        new_leaders = ["transfer", "move between nodes", "move between lanes"]
        # The catalog's shard has the descriptors, the sequences and the receipts.
        steps = [(new_leaders[number % 3], "sql.catalog", 0)]
        for stored in map(self.stored, (counters, loads)):
            steps += [("detach", stored, 0), ("split", stored, 0)]
            steps += [(kind, stored, random.randrange(2)) for kind in new_leaders] + [("merge", stored, 0)]
        clients = Clients(connections, counters, loads)
        try:
            self.wait_for_commits(clients)
            for step in steps:
                self.change(clients, *step)
        finally:
            clients.stop()
        clients.check()
        self.assertEqual(dict(self.sql.execute(f"select id, n from {counters} where n > 0").fetchall()), clients.holders)
        self.assertEqual(self.sql.execute(f"select count(distinct id) from {loads}").fetchone(), (clients.commits[0] * COPY_ROWS,))
        return sum(clients.commits[1:])

    def change(self, clients, kind, stored, position):
        try:
            # The last wait has usually ended between two loads.
            time.sleep(random.uniform(0, 0.5))
            if job := self.request(kind, stored, position):
                self.wait_for_end(job)
            self.wait_for_commits(clients)
        except Exception as error:
            error.add_note(f"in change {self.changes.total() + 1}: {kind} of {stored}")
            raise
        self.changes[kind] += 1

    def wait_for_commits(self, clients):
        before, end = list(clients.commits), time.monotonic() + 120
        while not clients.have_all_committed_since(before):
            self.assertLess(time.monotonic(), end, "every client commits")
            time.sleep(0.02)

    def test_a_transactions_advisory_lock_delays_no_change(self):
        self.sql.execute("create table t (id integer primary key)")
        holder = self.connect(2)
        holder.execute("begin; select pg_advisory_xact_lock(1)")
        for kind in "detach", "split", "merge":
            self.wait_for_end(self.request(kind, self.stored("t")))
        for kind in "move between lanes", "move between nodes":
            self.wait_for_end(self.request(kind, "sql.catalog"))
        self.sql.execute("create table u (id integer)")
        self.assertEqual(self.sql.execute("select pg_try_advisory_lock(1)").fetchone(), (False,))
        holder.execute("commit")
