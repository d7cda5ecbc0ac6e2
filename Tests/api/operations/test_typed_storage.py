"""Tests the copies of tables that the row API has created: restores, the standby, and the upgrade from the previous release."""

import contextlib
import json
import os
import subprocess
import unittest

from psycopg import errors

import marks
import postgres
import test_standby
import test_upgrade
from client import A, B, C, CUTS, NODES, Problem, retrying
from test_backup import flipped, replaced
from test_changes import Feed, etag
from test_restore import RestoreCase

ROWS = {A: 1, B: 2, C: 3}
RULES = """
    create unique index on orders (v); comment on table orders is 'sold';
    create function positive() returns trigger language plpgsql as 'begin new.v := abs(new.v); return new; end';
    create trigger positive before insert on orders for each row execute function positive();
    create role clerk login; grant select on orders to clerk;
    create policy odd on orders using (v % 2 = 1); alter table orders enable row level security;
    create view amounts as select v from orders"""
# Release 1.2.0 stores these as release 1.1 did: without a resolution, with jsonb as text, and with the OIDs of implicit tables.
VERSION_2_DEFINITIONS = """
    create table notes (id smallint primary key, doc jsonb); insert into notes values (1, '{"k": [1.0]}');
    create index on notes (doc); create index on notes using gin (doc);
    create view old_types as select nullif(id, 0) as id from notes;
    create view named as select 'plain'::regclass as a, 'hashed_pkey'::regclass as b, 'colocated'::regtype as c, pg_typeof(null::plain) as d;
    create function named() returns regclass return 'colocated'::regclass;
    analyze plain, hashed, colocated"""
FIRST_IMPLICIT_OID = 0x70000000


def as_clerk(client):
    return client.using({"authorization": f"Bearer {client.connections.cluster.make_token('clerk')}"})


def assert_reads_obey(case, table):
    clerk = as_clerk(table)
    for node in NODES:
        case.assertEqual(dict(retrying(table.via(node).scan)), ROWS)
        case.assertEqual((retrying(clerk.via(node).get, B), dict(retrying(clerk.via(node).scan))), (None, {A: 1, C: 3}))


def assert_writes_obey(case, table):
    for node in NODES:
        case.assertRaisesRegex(Problem, "duplicate key", retrying, table.via(node).put, 7, -2)
    table.put(7, -7)
    case.assertRaisesRegex(Problem, "duplicate key", table.put, 8, 7)
    table.delete(7)


class RestoredObjects(RestoreCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for name in ("orders", "former"):
            cls.database.create(name, partition="hash", replicas=3 if name == "orders" else 5).write(ROWS)
        with postgres.connect(cls.database.cluster) as session:
            session.execute(RULES + """; alter table former rename to plain; alter index former_pkey rename to plain_pkey;
                comment on table plain is 'kept'; grant select on plain to clerk""")

    def test_a_table_keeps_its_rules_and_a_plain_one_also_the_path_of_the_node(self):
        self.create()
        session = self.connect()
        self.rejects(4, "has no table former", f"--table former --to {self.listing()['backups'][0]['timestamp']}")
        self.restore("--table orders --as ruled")
        assert_reads_obey(self, self.client.on("ruled"))
        assert_writes_obey(self, self.client.on("ruled"))
        self.assertEqual(self.restore("--table plain --as again"), "")
        stored = self.client.using({"fs-schema": "fs_storage"}).call("GET", "/v1/tables/again").json
        self.assertEqual((stored["partition"], stored["replicas"]), ("hash", 5))
        self.assertEqual(dict(as_clerk(self.client).on("again").scan()), ROWS)
        self.assertEqual(session.execute("select obj_description('again'::regclass), obj_description('ruled'::regclass)").fetchone(), ("kept", "sold"))
        session.execute("drop table again, ruled")

    @marks.full
    def test_a_schema_a_database_and_a_template_include_them(self):
        self.create()
        self.restore("--schema public --as twin")
        self.assertEqual(self.restore("--database filestore --as twin"), "")
        self.connect().execute("create database copied template twin")
        self.assertEqual(self.definitions("copied"), self.definitions("filestore", "--exclude-schema=twin"))
        self.connect().execute("grant usage on schema twin to clerk")
        for database, schema in (("filestore", "twin"), ("twin", "public"), ("copied", "public")):
            table = self.client.using({"fs-database": database, "fs-schema": schema}).on("orders")
            assert_reads_obey(self, table)
            assert_writes_obey(self, table)
            with contextlib.closing(Feed(table, "table=orders")) as feed:
                feed.through(0)
                keys = range(1000, 1600)
                events, _ = feed.through(retrying(table.write, {key: key for key in keys}).json["results"][0]["etag"])
                self.assertEqual(sorted(event["key"] for event in events), list(keys))
            session = self.connect(database)
            session.execute(f"set search_path = {schema}; alter table orders add note text; truncate plain")
            self.assertEqual(session.execute("select count(*), (select count(*) from plain) from amounts").fetchone(), (603, 0))
            session.execute(f"drop schema {schema} cascade")

    @marks.full
    def test_a_table_that_is_being_filled_is_not_registered_and_can_be_abandoned(self):
        self.create()
        session = self.connect()
        manifest = json.loads(subprocess.check_output(["zstd", "-d"], input=self.files("*.manifest")[0].read_bytes()[10:-4]))
        (file,) = (self.backups / one["name"] for one in manifest["files"] if one["table"] == "former")
        for ending in (["--abandon"], []):
            with replaced(file, flipped(file)):
                self.rejects(1, "the restore is incomplete", "--table plain --as half")
            self.assertRaisesRegex(errors.OperationalError, "restore", session.execute, "create index on half (v)")
            self.fscluster(*self.restoring("--table", "plain", "--as", "half", *ending, into=self.source))
            self.assertEqual("half" in self.names(self.source), not ending)
        self.assertEqual(self.values(self.source, "half"), ROWS)
        session.execute("drop table half")


@marks.full
class RestoredCluster(test_upgrade.Case):
    def test_it_obeys_the_rules_and_keeps_its_other_tables(self):
        source, target = self.site(), self.site()
        backups = f"{source.cluster.directory}/backups"
        source.create("orders")
        self.fscluster(0, "backup", "create", backups, site=source)
        plain = source.client.on("orders").write(ROWS).json["results"][0]["etag"]
        self.execute(source, 1, RULES)
        self.fscluster(0, "backup", "create", backups, "--incremental", site=source)
        source.cluster.kill_all()
        other, table = target.create("other"), target.client.on("orders")
        other.put(A, 9)
        self.execute(target, 1, "comment on table other is 'mine'")
        self.assertIn("already has table other", self.fscluster(5, "restore", backups, site=target))

        # At that point, the backup needs no catalog.
        self.fscluster(0, "restore", backups, "--to", plain, site=target)
        self.assertEqual(self.execute(target, 2, "select sum(v), obj_description('other'::regclass) from orders"), [(6, "mine")])
        self.execute(target, 1, "drop table orders; comment on table other is null")
        self.assertIn("restored 1 table", self.fscluster(0, "restore", backups, site=target))
        assert_reads_obey(self, table)
        assert_writes_obey(self, table)
        self.assertRaises(errors.DependentObjectsStillExist, self.execute, target, 2, "drop table orders")
        self.assertEqual(self.execute(target, 3, "select v from other"), [(9,)])


@marks.full
class OnStandby(test_standby.Case):
    def test_the_rules_hold_through_a_switchover_a_promotion_and_a_failback(self):
        self.west.create("gone").call("DELETE", "/v1/tables/gone?confirm=gone")
        self.passes(self.west, *self.link_options(self.east))
        with postgres.connect(self.east.cluster) as primary:
            primary.execute(RULES)
        self.assertIn("Equal", self.passes(self.west, "verify"))
        clerk = as_clerk(self.copy)
        self.west.wait(lambda: all(clerk.via(node).get(A) for node in NODES), "the standby has the grant")
        assert_reads_obey(self, self.copy)
        self.passes(self.west, "switchover", "--yes")
        assert_writes_obey(self, self.copy)
        self.assertIn("Equal", self.passes(self.east, "verify"))
        self.passes(self.east, "pause")
        with postgres.connect(self.west.cluster) as lost:
            lost.execute("drop index orders_v_idx; alter table orders disable row level security; update orders set v = 1")
        self.west.cluster.kill_all()
        self.passes(self.east, "promote", "--yes")
        assert_writes_obey(self, self.table)
        assert_reads_obey(self, self.table)
        self.restart(self.west)
        self.west.cluster.wait(lambda: self.status(self.west)["state"] == "deposed", "the old primary is deposed")
        self.passes(self.west, "link", "--yes")
        self.assertIn("Equal", self.passes(self.west, "verify"))
        assert_reads_obey(self, self.copy)


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class RegistrationFromPreviousRelease(test_upgrade.Case):
    # A standby and a restore create the tables in another order, and so give them other ids.
    TABLES = {"plain": {"cuts": CUTS}, "hashed": {"partition": "hash"}, "converted": {}, "colocated": {"colocation": "g"}}

    def command(self, site, *arguments):
        return self.fscluster(0, *arguments, site=site, release=test_upgrade.OLD)

    def implicit(self, site):
        query = f"select relname from pg_class where relkind = 'r' and oid >= {FIRST_IMPLICIT_OID}"
        return {name for name, in self.execute(site, 1, query)}

    def identities(self, site):
        """Returns what a copy of the tables would change."""
        return {name: ([shard["id"] for shard in site.shards(name)], [etag(retrying(site.client.on(name).row, "GET", key)) for key in ROWS])
                for name in self.TABLES}

    def check(self, site, database="filestore"):
        site.cluster.wait(lambda: not self.implicit(site), "all tables are registered", 120)
        clerk = as_clerk(site.client).using({"fs-database": database})
        with postgres.connect(site.cluster, 2, dbname=database) as session:
            for name in self.TABLES:
                self.assertEqual(retrying(clerk.on(name).get, B), 2)
                self.assertRaisesRegex(Problem, "forbidden", clerk.on(name).put, B, 0)
                self.assertEqual(session.execute(f"select padding from of_{name} where k = {A}").fetchall(), [(name,)])
                self.assertRaisesRegex(errors.DependentObjectsStillExist, f"view of_{name} ", session.execute, f"drop table {name}")
            self.assertEqual(session.execute("select pg_typeof(id)::text from old_types").fetchall(), [("integer",)])
            with session.transaction(force_rollback=True):
                session.execute("insert into notes select 2, doc from notes; set local enable_seqscan = off")
                for operator in ("=", "@>"):
                    self.assertEqual(session.execute(f"""select id from notes where doc {operator} '{{"k": [1]}}' order by 1""").fetchall(), [(1,), (2,)])
            self.check_constants(session)

    def check_constants(self, session):
        self.assertEqual(session.execute("select a::text, b::text, c::text, d::text, named()::text from named").fetchall(),
                         [("plain", "hashed_pkey", "colocated", "plain", "colocated")])

    def test_a_restore_reports_a_constant_that_it_cannot_correct(self):
        old = self.site_at_version_2()
        backups = f"{old.cluster.directory}/backups"
        with self.previous_release():
            old.create("plain")
            self.execute(old, 1, "create table log (source regclass default 'plain'); create table other (source regclass default 'log')")
            self.command(old, "backup", "create", backups)
        old.cluster.kill_all()
        output = self.command(self.site(), "restore", backups)
        self.assertIn("an expression of table log has a regclass constant", output)
        self.assertNotIn("table other", output)

    def test_tables_are_registered_in_place_and_views_follow_them(self):
        east, west = self.site_at_version_2(), self.site_at_version_2()
        with self.previous_release():
            self.execute(east, 1, "create role clerk login")
            for name, options in self.TABLES.items():
                east.create(name, **options).write(ROWS)
                self.execute(east, 1, f"""update {name} set padding = '{name}'; grant select on {name} to clerk;
                                          create view of_{name} as select k, padding from {name} group by k""")
            self.execute(east, 1, "create index on converted (v)")
            self.execute(east, 1, VERSION_2_DEFINITIONS)
            backups = f"{east.cluster.directory}/backups"
            self.command(east, "backup", "create", backups)
            self.command(west, "dc", "link", "--primary", f"127.0.0.1:{east.cluster.ports[0]}", "--token", self.command(east, "dc", "token").strip())
        before = self.identities(east)
        self.assertEqual(self.implicit(east), {"plain", "hashed", "colocated"})

        # The standby keeps the old definitions. It is promoted under this release, and registers the tables by itself.
        self.finalize_under_previous_release(west)
        self.command(west, "dc", "pause")
        self.finalize_under_previous_release(east)
        for site in (west, east):
            self.restart(site, test_upgrade.OLD)
        self.check(east)
        self.execute(east, 3, "create index on plain (v); comment on table hashed is 'registered'")
        self.assertEqual(self.identities(east), before)
        east.cluster.kill_all()
        self.assertEqual(self.implicit(west), {"plain", "hashed", "colocated"})
        with postgres.connect(west.cluster) as session:
            self.assertEqual(session.execute("select count(*) from of_plain").fetchall(), [(len(ROWS),)])
            self.check_constants(session)
        self.command(west, "dc", "promote", "--yes")
        self.check(west)
        west.cluster.kill_all()

        restored = self.site()
        self.command(restored, "restore", backups)
        self.check(restored)
        self.command(restored, "restore", backups, "--database", "filestore", "--as", "old")
        self.check(restored, "old")
        self.command(restored, "restore", backups, "--table", "colocated", "--as", "again")
        self.assertEqual(dict(as_clerk(restored.client).on("again").scan()), ROWS)
