"""The whole upgrade of an installation of release 1.2.0, whose two programs are in the directory FS_PREVIOUS_RELEASE."""

import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import shutil
import struct
import subprocess
import tempfile
import threading
import time
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
from client import A, CUTS, NODES, Problem, retrying
from cluster import FSCLUSTER
from test_typed_storage import FIRST_IMPLICIT_OID
from test_upgrade import ACCOUNTS, OLD, Case, Transfers

SCHEMA = """
    create table orders (id int primary key, tenant text not null, label text);
    create index on orders (label);
    create table total (orders int, id int primary key); insert into total values (0, 1);
    create role clerk; grant select on orders to clerk;
    create table sessions (id int primary key, until timestamptz); insert into sessions values (1, '2000-01-01'), (2, null);
    create table notes (id int primary key, doc jsonb, span interval, path text, tags int[]);
    insert into notes values (1, '{"a": 1}', '1 day', 'a.b', '{3,1}');
    create table tenants (id int primary key) partition by list (id);
    create table tenant partition of tenants for values in (1); insert into tenants values (1);
    create publication everything for all tables"""
# Each tenant has a colocation group, with its wallet and the payments that it has made.
TENANTS = range(3)
GROUPS = """
    set filestore.shard_by = 'partition';
    create table wallets (tenant int primary key, balance int not null) partition by list (tenant);
    create table payments (id int, payer int references wallets, payee int references wallets, primary key (payer, id)) partition by list (payer);
    create index on payments (payee);""" + "".join(f"""
    create table wallets_{tenant} partition of wallets for values in ({tenant}); insert into wallets values ({tenant}, 0);
    create table payments_{tenant} partition of payments for values in ({tenant});""" for tenant in TENANTS)
CONTENTS = """select array(select id from orders order by id), orders,
    array(select id from payments order by id), array(select balance from wallets order by tenant) from total"""
# The numbers of orders and payments, and the rows of the two other tables as {key: value}.
Contents = collections.namedtuple("Contents", "orders payments accounts workers")
EXTENSION = {"shop.control": "default_version = 1", "shop--1.sql": "create view note_count as select count(*) from notes"}
# The features of cluster version 3: a transaction that uses one, and a condition that it makes true in the old tables.
VERSION_3_FEATURES = {
    "create view first_order as select id from orders where (id, tenant) = (select 0, 'clerk'::text)": "(table first_order) = 0",
    "create function first_lsn() returns pg_lsn return pg_lsn('0/1')": "first_lsn() = '0/1'",
    "set local filestore.expiry_delay = 0; alter table sessions set (expiry_column = 'until')": "array(select id from sessions) = '{2}'",
    "alter table sessions add token uuid default uuidv7()": "(select uuid_extract_version(token) from sessions where id = 2) = 7",
    "alter table sessions add writer xid8 default '7'": "(select writer from sessions where id = 2) = '7'::xid8",
    "alter table sessions set (partition = 'hash')": "exists (select from sessions where id = 2)",
    "alter table tenants set (colocation = 'apart')":
        "(table tenants) = 1 and (select colocation_group from fs_table_sharding where table_name = 'tenant') like '%apart%'",
    "set local filestore.shard_by = 'schema'; create schema own; create table own.copied as table tenants":
        "(select shard_by from fs_table_sharding where table_name = 'copied') = 'schema' and (table own.copied) = 1",
    "alter table notes set (replicas = 3)": "(select own_replicas from fs_table_sharding where table_name = 'notes') = 3",
    "update notes set span = 'infinity', doc = doc || '{\"b\": 2}'": "(select not isfinite(span) and doc ?& '{a,b}' from notes)",
    "create view fields as select a from notes, json_table(doc, '$' columns (a int))": "(table fields) = 1",
    "create statistics together on id, path from notes; analyze notes": "exists (select from pg_statistic_ext)",
    "create extension ltree; alter table sessions add path ltree default 'a'": "(select path::ltree <@ 'a' from notes)",
    "create extension intarray": "(select sort(tags) from notes) = '{1,3}'",
    "create extension vector; alter table sessions add embedding vector(2) default '[3,4]'":
        "(select embedding <-> '[0,0]' from sessions where id = 2) = 5",
    "create extension if not exists vector; create index nearest on sessions using hnsw (embedding vector_l2_ops)":
        "(select id from sessions order by embedding <-> '[3,3]' limit 1) = 2",
    "create extension shop": "(table note_count) = 1",
    "create table memos () inherits (notes); insert into memos (id) values (2)": "(select count(*) from notes) = 2",
    "grant maintain on orders to clerk": "has_table_privilege('clerk', 'orders', 'maintain')",
    "create role junior; grant clerk to junior with set false": "not pg_has_role('junior', 'clerk', 'set')",
    "alter database filestore replicas 5": "(select replicas from fs_table_sharding where table_name = 'orders') = 5",
    "alter database filestore connection limit 500": "(select datconnlimit from pg_database where datname = 'filestore') = 500",
    "alter database filestore set transaction_timeout = '1h'": "current_setting('transaction_timeout') = '1h'",
    "alter database filestore set temp_file_limit = '1GB'": "current_setting('temp_file_limit') = '1GB'",
    "alter database filestore set filestore.postgres_version = 17": "current_setting('server_version') like '17%'",
    "select pg_current_snapshot()": "pg_snapshot_xmin(pg_current_snapshot()) is not null",
    "select pg_create_logical_replication_slot('text', 'test_decoding')": "exists (select from pg_replication_slots where slot_name = 'text')",
    "select pg_create_logical_replication_slot('json', 'wal2json')": "exists (select from pg_replication_slots where slot_name = 'json')",
    "select pg_logical_emit_message(true, 'shop', 'hello')":
        "exists (select from pg_logical_slot_peek_changes('text', null, null) where data like '%hello')",
}
# The same for the row API. They leave the accounts as they are.
VERSION_3_CALLS = (
    ("POST", "/v1/batch", {"operations": [{"op": "increment", "table": "accounts", "key": A, "by": {"v": 0}}]}),
    ("DELETE", "/v1/tables/accounts/rows?end=0"),
    ("POST", "/v1/leases", {"ttl": "1h"}),
    ("PUT", "/v1/settings/dead-after", {"value": "10m"}),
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
                assert time.monotonic() < end, f"transaction {self.count} of {type(self).__name__} never committed: {error}"
                time.sleep(0.05)
            self.count += 1

    def _attempt(self):
        """Returns the error, if a restart explains it."""
        try:
            with postgres.connect(self.cluster, random.choice(NODES)) as session, session.transaction():
                self._write(session)
        except psycopg.OperationalError as error:
            if not (error.sqlstate or "08").startswith(("08", "40", "57")):
                raise
            return error
        return None

    def _write(self, session):
        """Has no effect if an earlier attempt has committed."""
        row = (self.count, *(("other", "B") if self.count % 2 else ("clerk", "a")))
        added = session.execute("insert into orders values (%s, %s, %s) on conflict do nothing", row).rowcount
        session.execute("update total set orders = orders + %s", [added])

    def advance(self):
        wanted = self.count + 2
        self.cluster.wait(lambda: self._result.done() or self.count >= wanted, f"{type(self).__name__} commit", 120)
        if self._result.done():
            self._result.result()


class Payments(Orders):
    """Inserts consecutive payments. Each one moves its ID as an amount between the wallets of two tenants, and so commits in two groups."""

    @staticmethod
    def parties(payment):
        """Returns the payer and the payee."""
        return payment % len(TENANTS), (payment + 1) % len(TENANTS)

    @classmethod
    def balances(cls, count):
        """Returns the balance of each tenant after the first `count` payments."""
        balances = [0] * len(TENANTS)
        for payment in range(count):
            payer, payee = cls.parties(payment)
            balances[payer] -= payment
            balances[payee] += payment
        return balances

    def _write(self, session):
        payer, payee = self.parties(self.count)
        if session.execute("insert into payments values (%s, %s, %s) on conflict do nothing", (self.count, payer, payee)).rowcount:
            for tenant, amount in ((payer, -self.count), (payee, self.count)):
                session.execute("update wallets set balance = balance + %s where tenant = %s", (amount, tenant))


class Leases:
    """Attaches rows of a table with two shards to leases.

    One lease lasts for the whole test, and gains a row in each step. Each step also grants two further leases, which must have
    ended by the next step: one is revoked, and one expires. So the release that ends a lease is often not the one that has granted it.
    """

    SECOND_SHARD = 1000
    REVOKED_KEYS, EXPIRING_KEY = (SECOND_SHARD - 1, SECOND_SHARD), 2 * SECOND_SHARD

    def __init__(self, site):
        self.table = site.create("workers", [self.SECOND_SHARD])
        self.lasting_id, self.lasting_rows = self._grant(self.table, "24h"), {}
        self._revoked_id = None

    @staticmethod
    def _grant(client, ttl):
        return retrying(client.call, "POST", "/v1/leases", {"ttl": ttl}).json["id"]

    @staticmethod
    def _attach(client, lease_id, rows):
        retrying(client.using({"fs-lease": lease_id}).write, rows)

    @staticmethod
    def revoke(client, lease_id):
        retrying(client.call, "DELETE", f"/v1/leases/{lease_id}")

    def end_short_leases(self, node):
        """Checks that exactly the rows of the lasting lease remain."""
        table = self.table.via(node)
        if self._revoked_id:
            found = retrying(table.lookup, *self.REVOKED_KEYS)
            assert found == [0, 0], f"an active lease has lost rows: {found}"
            self.revoke(table, self._revoked_id)
            self._revoked_id = None
        table.connections.cluster.wait(lambda: retrying(table.get, self.EXPIRING_KEY) is None, "the row of the expired lease is deleted", 120)
        rows = dict(retrying(table.scan))
        assert rows == self.lasting_rows, (rows, self.lasting_rows)

    def step(self, node):
        self.end_short_leases(node)
        table = self.table.via(node)
        assert retrying(table.call, "POST", f"/v1/leases/{self.lasting_id}/renew").json["state"] == "active"
        number = len(self.lasting_rows)
        row = {1 + number + number % 2 * self.SECOND_SHARD: number}
        self._attach(table, self.lasting_id, row)
        self.lasting_rows |= row
        self._revoked_id = self._grant(table, "24h")
        self._attach(table, self._revoked_id, dict.fromkeys(self.REVOKED_KEYS, 0))
        table.connections.cluster.wait(lambda: self._attach_expiring_row(table), "a row is attached to a short lease", 120)

    def _attach_expiring_row(self, table):
        """Returns False if the lease has expired before the write."""
        try:
            self._attach(table, self._grant(table, "2s"), {self.EXPIRING_KEY: 0})
        except Problem as problem:
            if problem.code != "lease-not-found":
                raise
            return False
        return True


class Mirror:
    """A copy of two tables that follows a bookmark, under its name of release 1.1. Each change must start from the row that the previous one has left."""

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


class SlotConsumer:
    """Reads a slot through `pgoutput`, and records the first column of the rows that were inserted into each of `tables`, in their order.

    The rows of a partition such as `payments_1` count as those of `payments`.
    """

    def __init__(self, cluster, name, tables=("accounts", "orders")):
        self.cluster, self.name = cluster, name
        self.inserted, self._tables = {table: [] for table in tables}, {}
        self._execute(1, "select pg_create_logical_replication_slot(%s, 'pgoutput')")

    def _execute(self, node, statement, *parameters):
        """Repeats the statement while leaders move after a restart."""
        end = time.monotonic() + 120
        while True:
            try:
                with postgres.connect(self.cluster, node) as session:
                    return session.execute(statement, [self.name, *parameters]).fetchall()
            except psycopg.OperationalError as error:
                if not (error.sqlstate or "08").startswith(("08", "40", "57", "55006")) or time.monotonic() > end:
                    raise
                time.sleep(0.05)

    def peek(self, node):
        """Returns the LSN and the bytes of each unconfirmed message, without those of a begin or a commit, whose time is an estimate."""
        rows = self._execute(node, """select lsn::text, data
            from pg_logical_slot_peek_binary_changes(%s, null, null, 'proto_version', '1', 'publication_names', 'everything')""")
        return [(lsn, data[:1] if data.startswith((b"B", b"C")) else data) for lsn, data in rows]

    def catch_up(self, node):
        messages = self.peek(node)
        for _, message in messages:
            if message.startswith(b"R"):
                self._tables[message[1:5]] = message[5:].split(b"\0")[1].decode().partition("_")[0]
            elif message.startswith(b"I") and (table := self._tables[message[1:5]]) in self.inserted:
                # The first column follows the table, the kind of tuple, the number of columns and its own format.
                [length] = struct.unpack_from(">i", message, 9)
                self.inserted[table].append(int(message[13:13 + length]))
        if messages:
            self._execute(node, "select pg_replication_slot_advance(%s, %s::pg_lsn)", messages[-1][0])


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class WholeUpgradeFromPreviousRelease(Case):
    def test_a_cluster_with_a_standby_backups_slots_leases_and_groups_is_upgraded_under_load(self):
        """Follows Docs/Operating/Upgrading.md: upgrades both clusters, rolls them back, upgrades them again and finalizes."""
        with self.previous_release():
            east, west = self.site(), self.site()
            accounts, leases = east.create("accounts", CUTS), Leases(east)
            for script in (SCHEMA, GROUPS):
                self.execute(east, 1, script)
            token = self.command(east, "dc", "token").strip()
            self.command(west, "dc", "link", "--primary", f"127.0.0.1:{east.cluster.ports[0]}", "--token", token)
        groups = self.groups(east)
        lock_holder = self.hold_lock(east)
        mirror = Mirror(east.client)
        consumer, unread = (SlotConsumer(east.cluster, name, ("accounts", "orders", "payments")) for name in ("read", "unread"))
        extensions = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in EXTENSION.items():
            (extensions / name).write_text(text)
        settings = {3: OLD, 4: {"FILESTORED_EXTENSION_DIRECTORY": str(extensions)}}
        old_backup, chain, unfinalized_chain = (f"{east.cluster.directory}/{name}" for name in ("old-backup", "chain", "unfinalized-chain"))

        with Transfers(accounts) as transfers, Orders(east.cluster).running() as orders, Payments(east.cluster).running() as payments:
            def work(node=1):
                """Waits for new writes, and until the bookmark, the slot and the standby have them."""
                leases.step(node)
                for load in (transfers, orders, payments):
                    load.advance()
                mirror.catch_up(node)
                consumer.catch_up(node)
                self.wait_for_standby(west, orders.count)

            def acknowledged():
                # The balances of the transfers may be changing, so only their receipts are copied.
                return Contents(orders.count, payments.count, dict(transfers.receipts), dict(leases.lasting_rows))

            def restart_all(newest_version):
                for node in NODES:
                    for site in (west, east):
                        self.restart(site, settings[newest_version], node)
                    for site in (west, east):
                        self.wait_for_status(site)
                    work(node)
                for site in (west, east):
                    status = self.status(site)
                    self.assertEqual([node["newest_supported_version"] for node in status["nodes"]], [newest_version] * 3)
                    self.assertEqual(status["cluster_version"], 3)
                self.command(west, "dc", "verify")
                self.command(east, "backup", "create", chain, "--incremental")

            work()
            old_messages = unread.peek(1)
            with self.previous_release():
                before_old_backup = acknowledged()
                for place in (old_backup, chain):
                    self.command(east, "backup", "create", place, "--incremental")
            restart_all(newest_version=4)
            with self.previous_release():
                restart_all(newest_version=3)
            before_second_upgrade = acknowledged()
            restart_all(newest_version=4)
            shutil.copytree(chain, unfinalized_chain)
            self.assertIn("The standby is at cluster version 3", self.fscluster(2, "upgrade", "finalize", "--yes", site=east, release=OLD))
            for site in (west, east):
                self.assertIn("cluster version 4", self.command(site, "upgrade", "finalize", "--yes"))
                work()

        leases.end_short_leases(3)
        self.assert_lock_is_held_until_released(east, lock_holder)
        final = Contents(orders.count, payments.count, transfers.rows, leases.lasting_rows)
        self.assertEqual(self.contents(east), final)
        self.assertEqual(self.groups(east), groups)
        mirror.catch_up(2)
        self.assertEqual({key: row["v"] for key, row in mirror.tables["accounts"].items()}, transfers.rows)
        self.assertEqual(sorted(mirror.tables["orders"]), list(range(orders.count)))
        self.assertEqual(unread.peek(3)[:len(old_messages)], old_messages, "the messages of release 1.2 keep their LSNs")
        inserted = {"accounts": list(transfers.rows), "orders": list(range(orders.count)), "payments": list(range(payments.count))}
        for slot in (consumer, unread):
            slot.catch_up(2)
            self.assertEqual(slot.inserted, inserted)
        self.command(east, "check")

        self.use_features(east, orders.count)
        west.cluster.wait(lambda: self.contents(west) == final, "the standby has all rows", 120)
        self.command(west, "dc", "verify")
        east.cluster.wait_equal(1)
        self.command(east, "check")
        self.command(east, "backup", "create", chain, "--incremental")
        east.cluster.kill_all()
        self.command(west, "dc", "promote", "--yes")
        self.assertEqual(self.examine(west, leases), final)

        self.assertEqual(self.examine(self.restored(chain), leases), final)
        self.assert_consistent_backup(self.examine(self.restored(old_backup), leases), before_old_backup, final)
        # After finalizing, this is the only way back.
        with self.previous_release():
            self.assert_consistent_backup(self.contents(self.restored(unfinalized_chain)), before_second_upgrade, final)

    def command(self, site, *arguments):
        return self.fscluster(0, *arguments, site=site, release=OLD)

    def wait_for_status(self, site):
        def is_healthy():
            return subprocess.run([FSCLUSTER, "status", "--directory", site.cluster.path], capture_output=True, timeout=120).returncode == 0

        site.cluster.wait(is_healthy, "`fscluster status` reports no problem", 120, pause=0.5)

    def wait_for_standby(self, standby, count):
        standby.cluster.wait(lambda: standby.client.on("orders").row("GET", count - 1), f"the standby has {count} orders", 120)

    def hold_lock(self, site):
        """Returns a process of the previous release that holds a lock, and renews its lease, until its input is closed."""
        command = [f"{os.environ['FS_PREVIOUS_RELEASE']}/fscluster", "lock", "report", "--ttl", "120s", "--directory", site.cluster.path]
        holder = subprocess.Popen([*command, "--", "sh", "-c", "echo held; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.enterContext(holder)
        self.addCleanup(holder.kill)
        self.assertEqual(holder.stdout.readline(), "held\n")
        return holder

    def assert_lock_is_held_until_released(self, site, holder):
        def try_lock():
            command = [FSCLUSTER, "lock", "report", "--wait", "0", "--directory", site.cluster.path, "--", "true"]
            return subprocess.run(command, capture_output=True, timeout=120).returncode

        self.assertEqual(try_lock(), 5, "the lock is taken")
        holder.stdin.close()
        self.assertEqual(holder.wait(120), 0)
        self.assertEqual(try_lock(), 0)

    def groups(self, site):
        """Returns the name of each tenant's group. Its two tables must be in one shard, and no other tenant's."""
        shards = [site.shards(f"filestore.public.wallets_{tenant}") + site.shards(f"filestore.public.payments_{tenant}") for tenant in TENANTS]
        self.assertEqual([len({shard["id"] for shard in pair}) for pair in shards], [1] * len(TENANTS))
        self.assertEqual(len({pair[0]["id"] for pair in shards}), len(TENANTS))
        return [pair[0]["colocation"] for pair in shards]

    def contents(self, site):
        """Orders and payments must have no gap, and must agree with their sums."""
        [(orders, order_count, payments, balances)] = self.execute(site, 1, CONTENTS)
        self.assertEqual(orders, list(range(order_count)))
        self.assertEqual(payments, list(range(len(payments))))
        self.assertEqual(balances, Payments.balances(len(payments)))
        accounts, workers = (dict(retrying(site.client.on(table).scan)) for table in ("accounts", "workers"))
        return Contents(order_count, len(payments), accounts, workers)

    def restored(self, backups):
        site = self.site()
        self.command(site, "restore", backups)
        return site

    def examine(self, site, leases):
        """Returns the contents of a promoted or restored cluster, and stops it. Its lasting lease must still own all of its rows."""
        contents = self.contents(site)
        self.groups(site)
        self.command(site, "check")
        leases.revoke(site.client, leases.lasting_id)
        self.assertEqual(dict(retrying(site.client.on("workers").scan)).keys() & leases.lasting_rows.keys(), set())
        site.cluster.kill_all()
        return contents

    def assert_consistent_backup(self, found, before, final):
        """`before` had been acknowledged when a backup under load began, and `final` at the end of the load."""
        self.assertGreaterEqual(found.orders, before.orders)
        self.assertGreaterEqual(found.payments, before.payments)
        self.assertLessEqual(before.workers.items(), found.workers.items())
        self.assertEqual(sum(found.accounts[key] for key in ACCOUNTS), sum(ACCOUNTS.values()))
        receipts, all_receipts = ([row for row in contents.accounts.items() if row[0] not in ACCOUNTS] for contents in (found, final))
        self.assertGreaterEqual(len(receipts), len(before.accounts))
        self.assertEqual(receipts, all_receipts[:len(receipts)])

    def use_features(self, site, count):
        """Uses orders 0 and 1, which release 1.2.0 has written."""
        for feature, condition in VERSION_3_FEATURES.items():
            with self.subTest(feature):
                self.execute(site, 1, feature)
                # Only the expiry of rows takes effect later.
                site.cluster.wait(lambda: self.execute(site, 2, f"select {condition}") == [(True,)], condition, 120)
        for call in VERSION_3_CALLS:
            retrying(site.client.call, *call)
        for feature in FEATURES:
            self.execute(site, 1, feature)
        with postgres.connect(site.cluster, 2) as session:
            def value(statement):
                return session.execute(statement).fetchone()[0]

            self.assertEqual([value(f'select label from orders order by label collate "{name}" limit 1') for name in ("C", "en-x-icu")], ["B", "a"])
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


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class ImplicitTablesFromPreviousRelease(Case):
    # While a table with this name exists, as during the restore of an object, tables are not registered in the background.
    PAUSE = "restore_incomplete_test"

    def create_storage(self, site, name, columns):
        """Creates typed storage without a descriptor. The first column is the key."""
        fields = [{"name": column, "type": type, "nullable": type == "text"} for column, type in columns.items()]
        site.client.call("POST", "/v1/restore/tables", {"name": name, "columns": fields, "primary_key": [fields[0]["name"]]})
        return site.client.on(name)

    def implicit(self, site):
        query = f"select relname from pg_class where relkind = 'r' and oid >= {FIRST_IMPLICIT_OID}"
        return {name for name, in self.execute(site, 1, query)} - {self.PAUSE}

    def test_a_cluster_with_a_slot_and_a_subscriber_is_upgraded_under_load(self):
        """The slot decodes the implicit table `accounts`. The subscriber writes to the implicit table `orders`."""
        pair = {"k": "int64", "v": "int64"}
        with self.previous_release():
            source, subscriber = self.site(), self.site()
            self.execute(source, 1, SCHEMA + "; create publication shop for table orders")
            for site in (source, subscriber):
                self.create_storage(site, self.PAUSE, pair)
            accounts = self.create_storage(source, "accounts", pair | {"padding": "text"})
            self.create_storage(source, "early", pair)
            self.execute(source, 1, "insert into early values (1, 1); grant select on early to clerk")
            self.create_storage(subscriber, "orders", {"id": "int64", "tenant": "text", "label": "text"})
            cluster = source.cluster
            hosts, ports = ",".join([cluster.host] * len(NODES)), ",".join(map(str, cluster.ports[:len(NODES)]))
            connection = f"host={hosts} port={ports} dbname=filestore user=admin password={cluster.token} sslmode=require"
            self.execute(subscriber, 1, f"create subscription shop connection '{connection}' publication shop")
        consumer, unread = SlotConsumer(cluster, "read"), SlotConsumer(cluster, "unread")

        with Transfers(accounts) as transfers, Orders(cluster).running() as orders:
            def work(node=1):
                """Waits for new writes, and until the slot and the subscriber have them."""
                transfers.advance()
                orders.advance()
                consumer.catch_up(node)
                wanted = orders.count - 1
                cluster.wait(lambda: self.execute(subscriber, node, f"select id from orders where id = {wanted}"), f"order {wanted} arrives", 120)

            work()
            for node in NODES:
                for site in (subscriber, source):
                    self.restart(site, OLD, node)
                work(node)
                if node == 1:
                    # A schema change registers its table, and the nodes of release 1.2.0 obey the descriptor.
                    self.execute(source, 1, "create unique index on early (v)")
                    self.assertRaises(errors.UniqueViolation, self.execute, source, 2, "insert into early values (2, 1)")
            self.assertEqual([self.implicit(site) for site in (source, subscriber)], [{"accounts"}, {"orders"}])
            for site in (subscriber, source):
                self.execute(site, 1, f"drop table {self.PAUSE}")
                site.cluster.wait(lambda: not self.implicit(site), "all tables are registered", 120)
                work()
                self.assertIn("cluster version 4", self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=OLD))
                work()

        self.assertEqual(dict(retrying(accounts.scan)), transfers.rows)
        self.assertEqual(self.execute(source, 2, "select v, has_table_privilege('clerk', 'early', 'select') from early"), [(1, True)])
        for slot in (consumer, unread):
            slot.catch_up(2)
            self.assertEqual(slot.inserted, {"accounts": list(transfers.rows), "orders": list(range(orders.count))})
        query = "select id, tenant, label from orders order by id"
        cluster.wait(lambda: self.execute(subscriber, 2, query) == self.execute(source, 2, query), "the subscriber has all orders", 120)
