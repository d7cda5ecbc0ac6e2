"""Tests a standby datacenter with `fscluster dc`: linking, switchover, promotion and failback."""

import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import subprocess
import threading

import psycopg

import marks
import postgres
from client import A, B, C, CUTS, NODES, Database, Problem, TransactionCase, retrying
from cluster import FSCLUSTER

GUIDE = pathlib.Path(__file__).resolve().parents[3] / "Docs/Operating/Standby.md"


def dc(site, *arguments):
    return subprocess.run(
        [FSCLUSTER, "dc", *arguments, "--directory", site.cluster.path], capture_output=True, text=True, timeout=120, cwd=site.cluster.directory)


class Case(TransactionCase):
    """Two clusters that are not linked yet. East has the table `orders`."""

    settings = {}

    def setUp(self):
        self.east, self.west = (Database(self.addCleanup, dict.fromkeys(NODES, self.settings)) for _ in range(2))
        super().setUp()
        self.database = self.east
        self.table = self.east.create("orders", CUTS)
        self.copy = self.west.client.on("orders")
        self.table.write({A: 1, B: 2, C: 3})

    def tearDown(self):
        """The link's own transactions come and go, so the clusters never become idle."""
        for site in (self.east, self.west):
            for node, process in site.cluster.processes.items():
                self.assertIsNone(process.poll(), site.cluster.log_end(node))

    def passes(self, site, *arguments):
        done = dc(site, *arguments)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.strip()

    def rejects(self, text, site, *arguments):
        done = dc(site, *arguments)
        self.assertIn(done.returncode, (1, 2))
        self.assertIn(text, done.stderr)

    def status(self, site):
        return json.loads(dc(site, "status", "--json").stdout)

    def link_options(self, primary):
        return "link", "--primary", f"127.0.0.1:{primary.cluster.ports[1]}", "--token", self.passes(primary, "token")

    def wait_for(self, copy, rows):
        self.west.cluster.wait(lambda: dict(retrying(copy.scan)) == rows, f"the standby has {rows}")

    def restart(self, site):
        site.cluster.start()
        site.cluster.wait_ready()

    def unreplicated(self, directory):
        with open(os.path.join(directory, "unreplicated.ndjson")) as saved:
            return [json.loads(line) for line in saved]


class Guide(Case):
    def run_section(self, title):
        """Runs the commands of a section, with the directories east and west, and confirms the plans."""
        section = GUIDE.read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]
        commands = "".join(re.findall(r"```sh\n(.*?)```", section, re.S))
        self.assertIn("fscluster", commands)
        commands = commands.replace("db1.example.com:7101", f"127.0.0.1:{self.east.cluster.ports[0]}")
        commands = re.sub(r"dc (link|switchover|promote|unlink)", r"dc \1 --yes", commands)
        done = subprocess.run(
            ["bash", "-ec", f'fscluster() {{ "{FSCLUSTER}" "$@"; }}\n{commands}'], cwd=self.east.cluster.directory, capture_output=True,
            text=True, timeout=120)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_the_commands_of_the_guide_recover_from_the_loss_of_the_primary(self):
        for name, site in (("east", self.east), ("west", self.west)):
            os.symlink(site.cluster.path, os.path.join(self.east.cluster.directory, name))
        self.run_section("Link the clusters")
        self.run_section("Check the standby")
        self.east.cluster.kill_all()
        self.run_section("Fail over")
        retrying(self.copy.put, A, 4)
        self.restart(self.east)
        self.run_section("Fail back")
        self.assertEqual(self.unreplicated(self.east.cluster.directory), [])
        self.run_section("Switch over")
        retrying(self.table.put, B, 5)
        self.wait_for(self.copy, {A: 4, B: 5, C: 3})
        self.run_section("Remove the link")
        retrying(self.copy.put, C, 6)
        self.assertEqual([self.status(site).get("peer") for site in (self.east, self.west)], [None, None])
        self.assertEqual([one["name"] for one in self.west.client.call("GET", "/v1/tables").json["tables"]], ["orders"])


@marks.full
class Standby(Case):
    @marks.full
    def test_the_number_of_replicas_follows_the_primary(self):
        self.passes(self.west, *self.link_options(self.east))
        for count in (1, 2):
            self.east.client.call("PATCH", "/v1/databases/filestore", {"replicas": count})
            self.west.cluster.wait(
                lambda: {len(shard["replicas"] or ()) for shard in self.west.shards("orders")} == {count},
                f"the standby's shards have {count} replicas", pause=0.5)

    @marks.alone
    def test_the_largest_values_are_copied_and_followed(self):
        query = "select id, n, length(body), md5(body) from t order by id"
        with postgres.connect(self.east.cluster) as primary:
            primary.execute("create table t (id integer primary key, n integer, body bytea)")
            primary.execute("insert into t values (1, 0, %b)", [os.urandom(64 << 20)])
        # A cluster that becomes a standby ends its sessions.
        self.passes(self.west, *self.link_options(self.east))
        with postgres.connect(self.east.cluster) as primary, postgres.connect(self.west.cluster) as standby:
            self.west.cluster.wait(lambda: standby.execute("select to_regclass('t')").fetchone()[0], "the standby has the table", 300)
            primary.execute("insert into t values (2, 0, %b)", [os.urandom(64 << 20)])
            primary.execute("update t set n = 1")
            self.west.cluster.wait(
                lambda: standby.execute("select sum(n) from t").fetchone() == (2,), "the standby has the update", 300)
            self.assertEqual(standby.execute(query).fetchall(), primary.execute(query).fetchall())

    def test_sql_continues_after_a_promotion(self):
        self.passes(self.west, *self.link_options(self.east))
        holder = postgres.connect(self.east.cluster)
        self.addCleanup(holder.close)
        holder.execute("select pg_advisory_lock(1)")
        with postgres.connect(self.east.cluster, target_session_attrs="read-write") as primary:
            primary.execute("create table t (id serial primary key, name text unique); insert into t (name) values ('a'), ('b')")
        with self.assertRaisesRegex(psycopg.OperationalError, "read-only"):
            postgres.connect(self.west.cluster, target_session_attrs="read-write")
        with postgres.connect(self.west.cluster) as standby:
            self.west.cluster.wait(lambda: standby.execute("select to_regclass('t')").fetchone()[0], "the standby has the table")
            self.assertEqual(standby.execute("select id from t where name = 'b'").fetchall(), [(2,)])
            self.assertRaises(psycopg.errors.ReadOnlySqlTransaction, standby.execute, "delete from t")
        self.east.cluster.kill_all()
        self.passes(self.west, "promote", "--yes")
        with postgres.connect(self.west.cluster, 2, target_session_attrs="read-write") as promoted:
            self.assertEqual(promoted.execute("select pg_try_advisory_lock(1)").fetchone(), (True,))
            self.assertGreater(promoted.execute("insert into t (name) values ('c') returning id").fetchone()[0], 2)
            self.assertRaises(psycopg.errors.UniqueViolation, promoted.execute, "insert into t (name) values ('a')")

    def test_a_switchover_ends_the_sessions_of_the_old_primary_between_their_transactions(self):
        self.passes(self.west, *self.link_options(self.east))
        idle, reading = (self.enterContext(contextlib.closing(postgres.connect(self.east.cluster, node))) for node in (1, 2))
        standby = self.enterContext(contextlib.closing(postgres.connect(self.west.cluster)))
        idle.execute("update orders set v = 0")
        reading.execute("begin; select 1")
        self.passes(self.west, "switchover", "--yes")

        def wait_until_ended(session):
            with self.assertRaises(psycopg.OperationalError):
                self.west.cluster.wait(lambda: not session.execute("select 1"), "the session is ended")

        wait_until_ended(idle)
        reading.execute("select 1")
        reading.execute("commit")
        wait_until_ended(reading)
        with postgres.connect(self.east.cluster) as reader:
            # The session that began on the standby has stayed, and can write. It ends once its cluster is a standby again.
            standby.execute("update orders set v = 7")
            self.passes(self.east, "switchover", "--yes")
            wait_until_ended(standby)
            reader.execute("update orders set v = v + 1")
        self.wait_for(self.copy, {A: 8, B: 8, C: 8})

    def test_a_rewritten_table_is_replaced_on_the_standby(self):
        self.passes(self.west, *self.link_options(self.east))
        once = {"idempotency-key": "a"}
        self.table.using(once).put(A, 4)
        self.wait_for(self.copy, {A: 4, B: 2, C: 3})
        with postgres.connect(self.east.cluster) as primary:
            primary.execute("alter table orders alter v type int; update orders set v = 5")
        self.wait_for(self.copy, {A: 5, B: 5, C: 5})
        self.east.cluster.kill_all()
        self.passes(self.west, "promote", "--yes")
        self.assertEqual(retrying(self.copy.using(once).put, A, 4).headers["fs-replayed"], "true")
        self.assertEqual((self.copy.get(A), "orders" in self.west.stored_tables()), (5, False))

    @marks.full
    def test_grants_and_revocations_reach_the_standby(self):
        self.passes(self.west, *self.link_options(self.east))
        token = self.west.cluster.make_token("ada")

        def status(table):
            return self.west.cluster.call("GET", f"/v1/tables/{table}/rows/{A}", token=token).status

        with postgres.connect(self.east.cluster) as primary:
            primary.execute(f"create table items (k bigint primary key); insert into items values ({A})")
            primary.execute("create role ada login; grant select on orders, items to ada")
            self.west.wait(lambda: (status("orders"), status("items")) == (200, 200), "the standby has the grants")
            primary.execute("revoke select on orders from ada")
            self.west.wait(lambda: (status("orders"), status("items")) == (403, 200), "the standby has the revocation")
            primary.execute("revoke select on items from ada")
            self.west.wait(lambda: status("items") == 403, "the standby has the second revocation")

    def test_a_standby_reports_its_role_and_rejects_what_belongs_to_the_primary(self):
        self.assertEqual(self.west.client.call("GET", "/v1/cluster").json["role"], "primary")
        self.passes(self.west, *self.link_options(self.east))
        for node in NODES:
            self.west.wait(lambda: self.copy.via(node).call("GET", "/v1/cluster").json["replication"]["state"] == "following", "it follows")
        cluster = self.copy.call("GET", "/v1/cluster").json
        self.assertEqual((cluster["role"], sorted(cluster["replication"])), ("standby", ["lag_ms", "replicated_timestamp", "state"]))
        self.assertEqual(self.west.metrics("standby", "replication_failing"), [3, 0])
        self.fails("standby", self.copy.using({"fs-read": "linearizable"}).get, A)
        self.fails("standby", self.copy.call, "DELETE", "/v1/tables/orders?confirm=orders")
        self.fails("standby", self.copy.begin().put, A, 9)
        self.fails("forbidden", self.table.call, "POST", "/v1/replication/peer", b"")

        snapshot = self.table.call("POST", "/v1/snapshots", {}).json["snapshot"]
        at_snapshot = self.copy.using({"fs-read": f"snapshot={snapshot}"})
        self.fails("standby", at_snapshot.get, A)
        self.fails("cursor-too-old", self.copy.call, "GET", f"/v1/changes?follow=false&after={snapshot}")
        committed, interrupted = self.table.begin(), self.table.begin()
        committed.put(A, 4)
        committed.commit()
        self.fails("standby", self.copy.join(committed.id).status)
        interrupted.put(C, 9)
        once = {"idempotency-key": "first"}
        self.table.using(once).put(B, 5)
        self.table.put(B, 6)

        self.passes(self.west, "switchover", "--yes")
        self.fails("serialization-failure", interrupted.commit)
        self.fails("snapshot-too-old", at_snapshot.get, A)
        self.assertEqual(self.fails("transaction-not-found", self.copy.join(committed.id).status).retry, "unknown")
        self.assertEqual(retrying(self.copy.using(once).put, B, 5).headers["fs-replayed"], "true")
        self.assertEqual(dict(self.copy.scan()), {A: 4, B: 6, C: 3})

        # A user cannot add a CA, but the owners of both clusters can renew the link.
        identity = self.copy.call("GET", "/v1/replication/identity").json
        identity["clients_authority"] += pathlib.Path(self.east.cluster.make_authority("other")[0]).read_text()
        self.fails("forbidden", self.table.call, "POST", "/v1/replication/primary", identity)
        self.passes(self.east, *self.link_options(self.west))

        # A revocation on the standby reaches the primary.
        token = self.east.cluster.make_token("admin", serial="00000000000000a1")
        guest = self.copy.using({"authorization": f"Bearer {token}"})
        self.assertEqual(guest.get(A), 4)
        self.table.call("POST", "/v1/revocations", {"kind": "token", "serial": "00000000000000a1"})
        self.west.wait(lambda: self.fails("unauthenticated", guest.get, A), "the primary rejects the token")

        self.east.cluster.kill_all()
        self.west.wait(lambda: self.west.metrics("replication_failing") == [1], "the primary reports the lost standby")
        self.assertEqual(dc(self.west, "status").returncode, 3)

    def test_a_standby_without_a_complete_copy_cannot_be_promoted(self):
        for keys in range(1000, 5000, 500):
            self.table.batch(*(
                self.table.operation("put", key, row={"v": 0, "padding": os.urandom(1000).hex()}) for key in range(keys, keys + 500)))
        self.passes(self.west, *self.link_options(self.east), "--bandwidth", "64KiB", "--no-wait")
        self.west.wait(lambda: self.status(self.west).get("copied_rows", 0) > 0, "the copy reports progress")
        self.rejects("no complete copy", self.west, "promote", "--yes")
        self.fails("conflict", self.copy.call, "POST", "/v1/replication/promote")
        self.fails("not-ready", self.copy.get, A)
        self.fails("not-ready", self.copy.call, "GET", "/v1/tables")
        self.fails("not-ready", self.copy.call, "POST", "/v1/subscriptions", {"name": "backup"})
        self.passes(self.west, "link", "--bandwidth", "0")
        self.assertIn("4 003 rows", self.passes(self.west, "verify"))

    def test_a_snapshot_from_during_a_copy_cannot_read_the_copied_tables(self):
        with postgres.connect(self.east.cluster) as primary:
            primary.execute("create table t (id integer primary key); insert into t values (1)")
        for first in range(1000, 5000, 500):
            self.table.batch(*(
                self.table.operation("put", key, row={"v": 0, "padding": os.urandom(1000).hex()}) for key in range(first, first + 500)))
        self.passes(self.west, *self.link_options(self.east), "--bandwidth", "64KiB", "--no-wait")
        self.west.wait(lambda: self.status(self.west).get("copied_rows", 0) > 0, "the copy reports progress")
        snapshot = self.copy.call("POST", "/v1/snapshots", {}).json["snapshot"]
        transaction = self.copy.begin()
        sessions = [self.enterContext(postgres.connect(self.west.cluster, node)) for node in (1, *NODES)]
        for session in sessions:
            session.execute("begin isolation level repeatable read; select 1")
        self.passes(self.west, "link", "--bandwidth", "0")
        self.west.wait(lambda: self.status(self.west)["state"] == "following", "the copy is complete")

        # The stream reads its later pages at the timestamp of its first one, although the shard has had no write since the copy.
        self.assertEqual(len(retrying(self.copy.stream)), 4003)
        at_snapshot = self.copy.using({"fs-read": f"snapshot={snapshot}"})
        self.fails("snapshot-too-old", at_snapshot.scan)
        self.fails("snapshot-too-old", at_snapshot.lookup, A, C)
        self.fails("snapshot-too-old", at_snapshot.on("t").get, 1)
        self.fails("snapshot-too-old", transaction.get, A)
        self.assertRaises(psycopg.errors.SnapshotTooOld, sessions[0].execute, "select count(*) from orders")

        # On a primary, a session on the shard's leader reads directly, and takes its snapshots from the shard.
        self.passes(self.west, "promote", "--yes")
        for session in sessions[1:]:
            self.assertRaises(psycopg.errors.SnapshotTooOld, session.execute, "select count(*) from orders")
            session.execute("rollback")
            self.assertEqual(session.execute("select count(*) from t").fetchone(), (1,))
            self.assertEqual(session.execute("select count(*) from orders").fetchone(), (4003,))

    def test_a_switchover_that_cannot_catch_up_in_time_is_rolled_back(self):
        self.passes(self.west, *self.link_options(self.east), "--bandwidth", "64KiB")
        self.passes(self.west, "pause")
        for first in range(1000, 5000, 500):
            self.table.write(dict.fromkeys(range(first, first + 500), 0), padding=2000)
        self.rejects("rolled back", self.west, "switchover", "--yes")
        retrying(self.table.put, A, 4)

    def test_a_standby_copies_again_after_it_has_recovered_from_quorum_loss(self):
        self.passes(self.west, *self.link_options(self.east))
        self.west.cluster.kill(2, 3)
        self.table.put(A, 4)
        recover = [FSCLUSTER, "recover", "--lost", "n2,n3", "--yes", "--directory", self.west.cluster.path]
        self.west.cluster.wait(lambda: subprocess.run(recover, capture_output=True).returncode == 0, "the standby has recovered", pause=0.5)
        self.west.cluster.wait(lambda: "copying it again" in self.west.cluster.log_end(1, 1000), "the standby starts a copy")
        self.wait_for(self.copy, {A: 4, B: 2, C: 3})
        self.assertIn("Equal", self.passes(self.west, "verify"))

    def test_link_switch_over_promote_and_fail_back(self):
        self.rejects("has tables", self.east, *self.link_options(self.west))
        self.rejects("itself", self.west, *self.link_options(self.west))
        self.rejects("not a standby", self.west, "promote", "--yes")
        options = self.link_options(self.east)
        self.rejects("64KiB", self.west, *options, "--bandwidth", "1KiB")
        self.passes(self.west, *options)
        self.rejects("was used", self.west, *options)
        self.assertEqual(dict(self.copy.scan()), {A: 1, B: 2, C: 3})
        rejected = self.fails("standby", self.copy.put, A, 9)
        self.assertEqual(rejected.status, 409)
        self.assertIn(str(self.east.cluster.ports[0]), rejected.json["detail"])

        # The primary's token works on the standby, until the primary revokes it.
        token = subprocess.run(
            [FSCLUSTER, "token", "--user", "admin", "--directory", self.east.cluster.path], capture_output=True, text=True).stdout.strip()
        guest = self.copy.using({"authorization": f"Bearer {token}"})
        self.assertEqual(guest.get(A), 1)
        subprocess.run([FSCLUSTER, "token", "--revoke", token, "--directory", self.east.cluster.path], check=True, capture_output=True)
        self.east.create("later").put(1, 1)
        etag = self.table.put(A, 4).headers["etag"]
        self.wait_for(self.copy, {A: 4, B: 2, C: 3})
        self.fails("unauthenticated", guest.get, A)
        self.assertIn("4 rows in 2 tables", self.passes(self.east, "verify"))

        self.passes(self.east, "pause")
        self.table.put(B, 5)
        self.assertEqual((self.status(self.west)["state"], self.copy.get(B)), ("paused", 2))
        self.rejects("paused", self.east, "verify")
        self.rejects("no role to take back", self.west, "promote", "--reclaim", "--yes")
        self.rejects("--yes", self.east, "switchover")
        self.passes(self.east, "switchover", "--yes")
        self.assertEqual([self.status(site)["role"] for site in (self.east, self.west)], ["standby", "primary"])
        self.assertEqual(self.copy.get(B), 5)
        self.fails("standby", self.table.put, A, 9)
        self.copy.using({"if-match": etag}).put(A, 6)
        self.wait_for(self.table, {A: 6, B: 5, C: 3})

        self.passes(self.east, "pause")
        self.copy.write({A: 7, C: None})
        self.west.cluster.kill_all()
        self.assertIn("all writes up to", self.passes(self.east, "promote", "--yes"))
        retrying(self.table.put, B, 8)
        self.restart(self.west)
        self.west.cluster.wait(lambda: self.status(self.west)["state"] == "deposed", "the old primary is deposed")
        self.passes(self.west, "link", "--yes")
        self.assertEqual(sorted((one["op"], one["key"]) for one in self.unreplicated(self.west.cluster.directory)), [("d", C), ("u", A)])
        self.wait_for(self.copy, {A: 6, B: 8, C: 3})
        self.assertIn("Equal", self.passes(self.west, "verify"))

        for node in NODES:
            for site in (self.east, self.west):
                site.cluster.kill(node)
            retrying(self.table.via(node % 3 + 1).put, C, node)
            self.wait_for(self.copy.via(node % 3 + 1), {A: 6, B: 8, C: node})
            for site in (self.east, self.west):
                site.cluster.start(node)
                site.cluster.wait_ready()


class Bank:
    """A context manager whose threads transfer money at whichever site accepts it, and audit the total at both.

    Each transfer also inserts a receipt into a second table.
    """

    BALANCE = 1000
    ACCOUNTS = range(0, 300, 10)

    def __init__(self, test):
        self.test = test
        test.east.create("receipts")
        test.east.create("accounts", CUTS).write(dict.fromkeys(self.ACCOUNTS, self.BALANCE))
        self.acknowledged = set()
        self.counts = collections.Counter()
        self._numbers = itertools.count()
        self._is_over = threading.Event()

    def __enter__(self):
        self._workers = [
            self.test.threads.submit(self._repeat, step, site)
            for step in (self._transfer, self._transfer, self._audit) for site in (self.test.east, self.test.west)]
        return self

    def __exit__(self, *_):
        self._is_over.set()
        for worker in self._workers:
            worker.result()

    def _repeat(self, step, site):
        while not self._is_over.wait(0.02):
            transaction = None
            try:
                transaction = site.client.on("accounts").using({"fs-timeout-ms": "2000"}).via(random.choice(NODES)).begin()
                step(transaction)
                self.counts[site, step.__name__] += 1
            except (Problem, ConnectionError) as error:
                if isinstance(error, Problem) and not self._is_expected(error):
                    raise
                if transaction:
                    with contextlib.suppress(Problem, ConnectionError):
                        transaction.rollback()

    @staticmethod
    def _is_expected(problem):
        """A standby has no tables at first, and they can arrive during a transaction. A restarted coordinator loses its transactions."""
        if problem.code == "snapshot-too-old":
            return "was replicated to this cluster" in str(problem)
        return problem.retry != "never" or problem.code in ("table-not-found", "transaction-not-found")

    def _transfer(self, transaction):
        number, (source, target), amount = next(self._numbers), random.sample(self.ACCOUNTS, 2), random.randint(1, 100)
        balances = transaction.lookup(source, target)
        transaction.write({source: balances[0] - amount, target: balances[1] + amount})
        transaction.on("receipts").write({number: amount}, padding=4000)
        transaction.commit()
        self.acknowledged.add(number)

    def _audit(self, transaction):
        balances = [value for _, value in transaction.scan("&limit=7")]
        self.test.assertEqual(sum(balances), self.BALANCE * len(self.ACCOUNTS), balances)
        transaction.rollback()

    def wait_for_progress(self, primary, *standbys):
        wanted = {key: self.counts[key] + 20 for key in [(primary, "_transfer")] + [(site, "_audit") for site in (primary, *standbys)]}
        primary.cluster.wait(
            lambda: all(self.counts[key] >= count for key, count in wanted.items()) or any(worker.done() for worker in self._workers),
            "transfers and audits continue")
        for worker in self._workers:
            if worker.done():
                worker.result()

    def lost(self, site):
        """Returns the acknowledged transfers whose receipts a site lacks."""
        acknowledged = set(self.acknowledged)
        return acknowledged - set(dict(retrying(site.client.on("receipts").scan)))


@marks.full
class UnderLoad(Case):
    settings = {"FILESTORED_FAULTS": "on", "FILESTORED_CHANGE_RETENTION_SIZE": "256KiB"}

    def set_link(self, is_cut):
        for site in (self.east, self.west):
            for node in site.cluster.processes:
                site.client.via(node).call("PUT", "/v1/faults", {"datacenter_delay": "50ms", "datacenter_cut": "on" if is_cut else "off"})

    def has_logged(self, site, text):
        return any(text in site.cluster.log_end(node, 10_000) for node in NODES)

    def check(self, bank, primary, standby):
        bank.wait_for_progress(primary, standby)
        self.assertIn("Equal", self.passes(standby, "verify"))

    def test_the_bank_total_is_right_through_an_outage_switchovers_a_promotion_and_a_failback(self):
        east, west = self.east, self.west
        self.set_link(is_cut=False)
        with Bank(self) as bank:
            bank.wait_for_progress(east)
            self.passes(west, *self.link_options(east))
            self.check(bank, east, west)

            self.set_link(is_cut=True)
            # Their receipts are half as large again as the retained changes.
            wanted = len(bank.acknowledged) + 100
            east.wait(lambda: len(bank.acknowledged) >= wanted, "the primary commits more than it retains", 180)
            east.wait(lambda: self.has_logged(east, "removing the oldest changes"), "the primary discards changes")
            bank.wait_for_progress(east, west)
            self.set_link(is_cut=False)
            self.check(bank, east, west)
            self.assertTrue(self.has_logged(west, "copying it again"))

            for primary, standby in ((west, east), (east, west)):
                self.passes(primary, "switchover", "--yes")
                self.assertEqual(bank.lost(primary), set())
                self.check(bank, primary, standby)

            self.set_link(is_cut=True)
            bank.wait_for_progress(east, west)
            east.cluster.kill_all()
            kept = json.loads(self.passes(west, "promote", "--yes", "--json"))["handover_timestamp"]
            lost = bank.lost(west)
            self.assertTrue(lost)
            bank.wait_for_progress(west)

            # Until it reaches the new primary, the old one may accept more writes.
            self.restart(east)
            self.set_link(is_cut=False)
            self.passes(east, "link", "--yes")
            saved = self.unreplicated(east.cluster.directory)
            self.assertGreater(min(int(change["timestamp"]) for change in saved), int(kept))
            self.assertLessEqual(bank.lost(west), {change["key"] for change in saved if change["table"] == "receipts"})
            self.check(bank, west, east)
            lost = bank.lost(west)
            self.passes(east, "switchover", "--yes")
            self.check(bank, east, west)
        self.assertEqual(bank.lost(east), lost)
