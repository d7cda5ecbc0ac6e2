"""Tests change feeds and subscriptions that are behind a drop, a TRUNCATE, a rewrite or a renaming of their table."""

import json
import os
import unittest

import postgres
from client import Client, Connections, Problem
from cluster import Cluster, free_ports

COLUMNS = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]


def setUpModule():
    global cluster, admin, eve, sql
    cluster = Cluster("replaced", free_ports(1))
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.start(1)
    cluster.wait_ready(1)
    connections = Connections(cluster)
    unittest.addModuleCleanup(connections.close)
    sql = postgres.connect(cluster)
    unittest.addModuleCleanup(sql.close)
    sql.execute("create role eve login; grant fs_changes to eve; grant create on schema public to eve")
    admin = Client(connections, table=None)
    eve = admin.using({"authorization": f"Bearer {cluster.make_token('eve')}"})


def feed(query, client=None):
    """Returns the lines of a feed up to the present."""
    lines = (client or admin).call("GET", f"/v1/changes?follow=false&{query}").body.splitlines()
    return [json.loads(line) for line in lines]


def brief(lines, table=None):
    """Returns each change in commit order as its kind, followed by the key of a row."""
    changes = [line for line in lines if "table" in line and table in (None, line["table"])]
    changes.sort(key=lambda line: (int(line["timestamp"]), "op" in line))
    return [line.get("schema") or f"{line['op']}{line['key']}" for line in changes]


def run(*statements):
    """Runs each statement as a transaction of its own."""
    for statement in statements:
        sql.execute(statement)


def stored_tables():
    return {table["name"] for table in admin.using({"fs-schema": "fs_storage"}).call("GET", "/v1/tables").json["tables"]}


def storage(table):
    return admin.stored_name(table)


def wait_for_removal(*names):
    cluster.wait(lambda: stored_tables().isdisjoint(names), "the sweeper has dropped the storage")


def subscription_names(client):
    return [subscription["name"] for subscription in client.call("GET", "/v1/subscriptions").json["subscriptions"]]


class FeedCase(unittest.TestCase):
    def tearDown(self):
        for name in subscription_names(admin):
            try:
                admin.call("DELETE", f"/v1/subscriptions/{name}")
            except Problem as problem:
                self.assertEqual(problem.code, "subscription-not-found")

    def subscribe(self, name, table=None, client=None):
        """Returns the new subscription's cursor."""
        return (client or admin).call("POST", "/v1/subscriptions", {"name": name, "table": table}).json["cursor"]

    def fails(self, code, call, *arguments):
        with self.assertRaises(Problem) as raised:
            call(*arguments)
        self.assertEqual(raised.exception.code, code, raised.exception)
        return raised.exception


class Privileges(FeedCase):
    def create_typed(self, name, client):
        client.call("POST", "/v1/tables", {"name": name, "columns": COLUMNS, "primary_key": ["k"]})
        return client.on(name)

    def test_reusing_a_name_gives_no_access_to_the_dropped_table(self):
        pay = self.create_typed("pay", admin)
        cursor = self.subscribe("payroll", "pay")
        pay.put(1, 100)
        admin.call("DELETE", "/v1/tables/pay?confirm=pay")
        self.create_typed("pay", eve).put(2, 2)
        queries = (f"table=pay&after={cursor}", "subscription=payroll")
        for query in queries:
            self.fails("forbidden", feed, query, eve)
        self.assertEqual(brief(feed("table=pay&snapshot=true", eve)), ["r2"])
        # A rewrite of her table does not make it the successor of the dropped one.
        eve.call("POST", "/v1/sql", {"statement": "alter table pay add note text"})
        for query in queries:
            self.fails("forbidden", feed, query, eve)
            self.assertEqual(brief(feed(query)), ["c1", "drop"])

    def test_a_grant_lets_a_subscription_restart_after_a_rewrite(self):
        table = self.create_typed("grown", admin)
        run("grant select on grown to eve")
        self.subscribe("growth", "grown", eve)
        table.put(1, 1)
        run("alter table grown add note text")
        self.fails("cursor-too-old", feed, "subscription=growth", eve)
        self.assertEqual(brief(feed("subscription=growth&snapshot=true", eve)), ["r1"])

    def test_a_former_owner_cannot_read_truncated_storage(self):
        run("create table given (k int primary key)", "alter table given owner to eve")
        self.subscribe("gift", "given", eve)
        run("insert into given values (1)", "truncate given", "alter table given owner to admin")
        self.fails("forbidden", feed, "subscription=gift", eve)

    def test_users_see_and_restart_only_their_own_subscriptions(self):
        run("create table shared (k int primary key)", "grant select on shared to eve")
        cursor = self.subscribe("theirs", "shared")
        self.subscribe("hers", "shared", eve)
        self.assertEqual((subscription_names(eve), subscription_names(admin)), (["hers"], ["hers", "theirs"]))
        self.assertEqual(eve.call("GET", "/v1/subscriptions/hers").json["owner"], "eve")
        self.fails("forbidden", eve.call, "GET", "/v1/subscriptions/theirs")
        self.assertNotIn(cursor, str(self.fails("cursor-too-old", feed, "subscription=theirs&after=1", eve)))
        run("truncate shared")
        self.fails("forbidden", feed, "subscription=theirs&snapshot=true", eve)
        self.assertEqual(admin.call("GET", "/v1/subscriptions/theirs").json["cursor"], cursor)


class OneTable(FeedCase):
    def test_a_subscription_behind_new_storage_fails_and_restarts_with_a_snapshot(self):
        for table, change, rows in (("emptied", "truncate emptied", ["r2"]), ("widened", "alter table widened alter k type text", ["r1", "r2"])):
            with self.subTest(change):
                run(f"create table {table} (k int primary key)")
                old, cursor = storage(table), self.subscribe(table, table)
                run(f"insert into {table} values (1)", change, f"insert into {table} values (2)")
                wait_for_removal(old)
                for query in (f"subscription={table}", f"table={table}&after={cursor}"):
                    self.fails("cursor-too-old", feed, query)
                snapshot = feed(f"subscription={table}&snapshot=true")
                self.assertEqual(brief(snapshot), rows)
                admin.call("PATCH", f"/v1/subscriptions/{table}", {"cursor": snapshot[-1]["resolved"]})
                run(f"insert into {table} values (3)")
                self.assertEqual(brief(feed(f"subscription={table}")), ["c3"])
                self.fails("cursor-too-old", feed, f"subscription={table}&after={cursor}")

    def test_a_feed_behind_new_storage_fails_before_its_first_page(self):
        run("create table backlog (k int primary key, padding text)")
        cursor = self.subscribe("backlog", "backlog")
        run("insert into backlog select g, repeat('x', 2000) from generate_series(1, 1000) g", "truncate backlog")
        for query in ("subscription=backlog", f"table=backlog&after={cursor}"):
            self.assertEqual(self.fails("cursor-too-old", feed, query).status, 410)

    def test_a_truncation_is_not_mistaken_for_the_later_drop(self):
        run("create table twice (k int primary key)")
        cursor = self.subscribe("twice", "twice")
        run("truncate twice", "insert into twice values (1)", "drop table twice")
        for query in ("subscription=twice", f"table=twice&after={cursor}"):
            self.fails("cursor-too-old", feed, query)
        self.fails("table-not-found", feed, "subscription=twice&snapshot=true")

    def test_a_subscription_shows_the_drop_and_restarts_on_the_next_table(self):
        run("create table again (k int primary key)")
        old = storage("again")
        self.subscribe("again", "again")
        run("insert into again values (1)", "drop table again", "create table again (k int primary key)", "insert into again values (2)")
        wait_for_removal(old)
        self.assertEqual(brief(feed("subscription=again")), ["c1", "drop"])
        self.assertEqual(brief(feed("subscription=again&snapshot=true")), ["r2"])

    def test_a_subscription_is_removed_once_it_has_acknowledged_the_drop(self):
        run("create table brief (k int primary key)")
        self.subscribe("brief", "brief")
        # The pin keeps the stored table, so the feed ends before the node drops it.
        pin = admin.call("POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        self.addCleanup(admin.call, "DELETE", f"/v1/snapshots/{pin}")
        run("drop table brief")
        lines = feed("subscription=brief")
        self.assertEqual(brief(lines), ["drop"])
        admin.call("PATCH", "/v1/subscriptions/brief", {"cursor": lines[-1]["resolved"]})
        cluster.wait(lambda: subscription_names(admin) == [], "the subscription is removed")

    def test_a_feed_does_not_resume_in_another_table_with_the_same_name(self):
        run("create table journal (k int primary key)")
        cursor = self.subscribe("everything")
        run("insert into journal values (1)", "alter table journal rename to journal_old", "create table journal (k int primary key)")
        self.fails("cursor-too-old", feed, f"table=journal&after={cursor}")
        cursor = feed("table=journal")[-1]["resolved"]
        run("insert into journal values (2)", "drop table journal")
        admin.call("POST", "/v1/tables", {"name": "journal", "columns": COLUMNS, "primary_key": ["k"]})
        self.assertEqual(brief(feed(f"table=journal&after={cursor}")), ["c2", "drop"])

    def test_a_feed_does_not_resume_in_another_database_with_the_same_name(self):
        client = admin.using({"fs-database": "rebuilt"})
        self.subscribe("everything")
        cursors = []
        for key in (1, 2):
            run("drop database if exists rebuilt", "create database rebuilt")
            with postgres.connect(cluster, dbname="rebuilt") as rebuilt:
                rebuilt.execute("create table log (k int primary key)")
                cursors.append(self.subscribe(f"log{key}", "log", client))
                rebuilt.execute(f"insert into log values ({key})")
        self.fails("cursor-too-old", feed, f"table=log&after={cursors[0]}", client)
        self.assertEqual(brief(feed(f"table=log&after={cursors[1]}", client)), ["c2"])


class AllTables(FeedCase):
    def test_rows_that_their_own_transaction_has_truncated_are_left_out(self):
        run("create table staged (k int primary key)")
        self.subscribe("everything")
        run("begin; insert into staged values (1); truncate staged; insert into staged values (2); commit")
        self.assertEqual(brief(feed("subscription=everything"), "staged"), ["drop", "create", "c2"])

    def test_a_snapshot_has_no_rows_of_storage_that_is_only_kept(self):
        run("create table kept (k int primary key)", "insert into kept values (1)")
        pin = admin.call("POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        self.addCleanup(admin.call, "DELETE", f"/v1/snapshots/{pin}")
        run("truncate kept", "insert into kept values (2)")
        self.assertEqual(brief(feed("snapshot=true"), "kept"), ["create", "r2"])

    def test_a_subscription_continues_through_a_scratch_database(self):
        run("create table lasting (k int primary key)")
        self.subscribe("everything")
        before = stored_tables()
        run("create database scratch")
        in_scratch = admin.using({"fs-database": "scratch"})
        with postgres.connect(cluster, dbname="scratch") as scratch:
            scratch.execute("create table trial (k int primary key)")
            self.subscribe("trial", "trial", in_scratch)
            scratch.execute("insert into trial values (1)")
        created = stored_tables() - before
        run("drop database scratch", "insert into lasting values (2)")
        wait_for_removal(*(name for name in created if name.endswith(".trial")))
        self.fails("not-found", in_scratch.call, "GET", "/v1/tables")
        for name, expected in (("everything", ["create", "c1", "drop", "c2"]), ("trial", ["c1", "drop"])):
            lines = feed(f"subscription={name}")
            self.assertEqual(brief(lines), expected)
            self.assertEqual({line["database"] for line in lines if line.get("table") == "trial"}, {"scratch"})


class PinnedSnapshots(FeedCase):
    def test_storage_is_kept_until_the_pin_is_released(self):
        run("create table pinned (k int primary key, v int)", "insert into pinned values (1, 1)")
        old, pin = storage("pinned"), admin.call("POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        run("truncate pinned")
        # No snapshot has the second storage, and its removal shows that the sweeper has seen both.
        second = storage("pinned")
        run("drop table pinned")
        wait_for_removal(second)
        self.assertEqual(admin.on("pinned").using({"fs-read": f"snapshot={pin}"}).get(1), 1)
        admin.call("DELETE", f"/v1/snapshots/{pin}")
        wait_for_removal(old)
