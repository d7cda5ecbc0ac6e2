"""The whole upgrade of an installation of release 1.1.0, whose two programs are in the directory FS_PREVIOUS_RELEASE."""

import concurrent.futures
import contextlib
import json
import os
import random
import threading
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
from client import CUTS, NODES, retrying
from test_upgrade import OLD, Case, Transfers

SCHEMA = """
    create table orders (id int primary key, tenant text not null, label text);
    create index on orders (label);
    create table total (orders int); insert into total values (0);
    create role clerk; grant select on orders to clerk"""
CONTENTS = "select array(select id from orders order by id), orders from total"
# Each of these needs cluster version 3.
GATED = (
    "create view first_order as select id from orders where (id, tenant) = (select 0, 'clerk'::text)",
    "create function first_lsn() returns pg_lsn return pg_lsn('0/1')",
    "select pg_create_logical_replication_slot('json', 'wal2json', true)",
)
# These are added to the old tables after the upgrade.
FEATURES = (
    """create function upper_label() returns trigger language plpgsql as 'begin new.label := upper(new.label); return new; end';
       create trigger upper_label before update on orders for each row execute function upper_label()""",
    "create policy own on orders using (tenant = current_user); alter table orders enable row level security",
    "alter table orders add exclude using gist (int4range(id, id + 2) with &&) where (tenant = 'clerk')",
    'create index on orders (label collate "en-x-icu")',
    """create table history (like orders) partition by range (id);
       alter table history attach partition orders for values from (0) to (maxvalue);
       create table archive partition of history default""",
    "create publication shop for table orders, accounts",
)


class Orders:
    """Inserts consecutive orders through all nodes with SQL, and counts them in another table. A lost order stays missing."""

    def __init__(self, cluster):
        self.cluster, self.count = cluster, 0
        self._stopped = threading.Event()

    @contextlib.contextmanager
    def running(self):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            self._result = thread.submit(self._run)
            try:
                yield self
            finally:
                self._stopped.set()
                self._result.result()

    def _run(self):
        while not self._stopped.wait(0.05):
            end = time.monotonic() + 120
            while error := self._attempt():
                assert time.monotonic() < end, f"order {self.count} never committed: {error}"
                time.sleep(0.05)
            self.count += 1

    def _attempt(self):
        """Returns the error, if a restart explains it."""
        row = (self.count, *(("other", "B") if self.count % 2 else ("clerk", "a")))
        try:
            with postgres.connect(self.cluster, random.choice(NODES)) as session, session.transaction():
                added = session.execute("insert into orders values (%s, %s, %s) on conflict do nothing", row).rowcount
                session.execute("update total set orders = orders + %s", [added])
        except psycopg.OperationalError as error:
            if not (error.sqlstate or "08").startswith(("08", "40", "57")):
                raise
            return error
        return None

    def advance(self):
        wanted = self.count + 2
        self.cluster.wait(lambda: self._result.done() or self.count >= wanted, "orders commit", 120)
        if self._result.done():
            self._result.result()


class Mirror:
    """A copy of two tables that follows a subscription. Each change must start from the row that the previous one has left."""

    def __init__(self, client):
        self.client, self.tables = client, {"accounts": {}, "orders": {}}
        client.call("POST", "/v1/subscriptions", {"name": "mirror"})

    def catch_up(self, node):
        body = retrying(self.client.via(node).call, "GET", "/v1/changes?subscription=mirror&follow=false").body
        lines = [json.loads(line) for line in body.splitlines()]
        for line in lines:
            if "op" in line and line["table"] in self.tables:
                rows = self.tables[line["table"]]
                assert rows.get(line["key"]) == line["before"], (rows.get(line["key"]), line)
                rows[line["key"]] = line["after"]
        retrying(self.client.call, "PATCH", "/v1/subscriptions/mirror", {"cursor": lines[-1]["resolved"]})


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class WholeUpgradeFromPreviousRelease(Case):
    def test_a_cluster_with_a_standby_a_backup_and_a_subscription_is_upgraded_under_load(self):
        with self.previous_release():
            east, west = self.site(), self.site()
            accounts = east.create("accounts", CUTS)
            self.execute(east, 1, SCHEMA)
            token = self.command(east, "dc", "token").strip()
            self.command(west, "dc", "link", "--primary", f"127.0.0.1:{east.cluster.ports[0]}", "--token", token)
        mirror = Mirror(east.client)
        old_backup, chain = (f"{east.cluster.directory}/{name}" for name in ("old-backup", "chain"))

        with Transfers(accounts) as transfers, Orders(east.cluster).running() as orders:
            def work(node=1):
                """Waits for new writes, and until the subscription and the standby have them."""
                transfers.advance()
                orders.advance()
                mirror.catch_up(node)
                self.wait_for_standby(west, orders.count)

            def restart_all(newest_version):
                for node in NODES:
                    for site in (west, east):
                        self.restart(site, OLD, node)
                    work(node)
                for site in (west, east):
                    self.assertEqual([node["newest_supported_version"] for node in self.status(site)["nodes"]], [newest_version] * 3)
                self.command(east, "backup", "create", chain, "--incremental")

            work()
            with self.previous_release():
                counts_at_backup = (orders.count, len(transfers.receipts))
                for place in (old_backup, chain):
                    self.command(east, "backup", "create", place, "--incremental")
            restart_all(newest_version=3)
            for feature in GATED:
                self.assertRaises(errors.ObjectNotInPrerequisiteState, self.execute, east, 1, feature)
            with self.previous_release():
                restart_all(newest_version=2)
            restart_all(newest_version=3)
            for site in (west, east):
                self.assertIn("cluster version 3", self.command(site, "upgrade", "finalize", "--yes"))
                work()

        mirror.catch_up(2)
        self.assertEqual({key: row["v"] for key, row in mirror.tables["accounts"].items()}, transfers.rows)
        self.assertEqual(sorted(mirror.tables["orders"]), list(range(orders.count)))
        self.assertEqual(self.contents(east), (orders.count, transfers.rows))

        self.use_new_features(east, orders.count)
        west.cluster.wait(lambda: self.contents(west) == (orders.count, transfers.rows), "the standby has all rows", 120)
        self.command(west, "dc", "verify")
        east.cluster.wait_equal(1)
        self.command(east, "backup", "create", chain, "--incremental")
        for site in (west, east):
            site.cluster.kill_all()

        self.assertEqual(self.restored(chain), (orders.count, transfers.rows))
        count, rows = self.restored(old_backup)
        self.assertGreaterEqual(count, counts_at_backup[0])
        self.assertEqual(sum(rows.pop(key) for key in transfers.balances), sum(transfers.balances.values()))
        self.assertGreaterEqual(len(rows), counts_at_backup[1])
        self.assertEqual(list(rows.items()), list(transfers.receipts.items())[:len(rows)])

    def command(self, site, *arguments):
        return self.fscluster(0, *arguments, site=site, release=OLD)

    def wait_for_standby(self, standby, count):
        standby.cluster.wait(lambda: standby.client.on("orders").row("GET", count - 1), f"the standby has {count} orders", 120)

    def contents(self, site):
        """Returns the number of orders, which must have no gap, and the rows of the accounts."""
        [(ids, count)] = self.execute(site, 1, CONTENTS)
        self.assertEqual(ids, list(range(count)))
        return count, dict(retrying(site.client.on("accounts").scan))

    def restored(self, backups):
        site = self.site()
        self.command(site, "restore", backups)
        return self.contents(site)

    def use_new_features(self, site, count):
        """Uses orders 0 and 1, which release 1.1.0 has written."""
        for feature in GATED + FEATURES:
            self.execute(site, 1, feature)
        with postgres.connect(site.cluster, 2) as session:
            def value(statement):
                return session.execute(statement).fetchone()[0]

            self.assertEqual([value(f'select label from orders order by label collate "{name}" limit 1') for name in ("C", "en-x-icu")], ["B", "a"])
            self.assertEqual(value("select id || ' ' || first_lsn()::text from first_order"), "0 0/1")
            self.assertRaises(errors.ExclusionViolation, session.execute, "update orders set tenant = 'clerk' where id = 1")
            with session.transaction(force_rollback=True):
                self.assertEqual(value("update history set id = -1 where id = 1 returning tableoid::regclass::text"), "archive")
                self.assertEqual(value("select count(*) from history"), count)
                session.execute("set local role clerk")
                self.assertEqual(value("select array_agg(id order by id) from orders"), list(range(0, count, 2)))
            session.execute("select pg_create_logical_replication_slot('shop', 'pgoutput')")
            self.assertEqual(value("update orders set label = 'published' where id = 0 returning label"), "PUBLISHED")
            messages = value("""select array_agg(data)
                from pg_logical_slot_get_binary_changes('shop', null, null, 'proto_version', '1', 'publication_names', 'shop')""")
            self.assertEqual(bytes(message[0] for message in messages), b"BRUC")
            self.assertIn(b"PUBLISHED", messages[2])
