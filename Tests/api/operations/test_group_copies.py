"""Tests that a database of many colocation groups survives backups, a switchover, a subscriber and pg_dump.

With FS_LONG, the database with a group for each schema has 1,000 of them.
"""

import concurrent.futures
import contextlib
import itertools
import os
import random
import threading

import psycopg

import marks
import postgres
from client import Database
from cluster import free_ports
from source_server import SourceServer
from test_backup import BackupCase

NAME = "tenants"
# The default of filestore.max_groups. Further tenants share groups.
GROUPS_MAX = 128
SECONDS = 1800 if os.environ.get("FS_LONG") else 120
# One transaction locks all tables, and a subscriber copies each of them with a worker of its own.
POSTGRESQL_SETTINGS = {
    "max_locks_per_transaction": 256, "max_sync_workers_per_subscription": 4, "max_logical_replication_workers": 6,
    "wal_retrieve_retry_interval": "10ms"}


class Scenarios:
    """The tests of a layout. Each tenant has accounts and entries in its own group, and all balances add up to zero.

    A layout has `tenants`, `shard_by`, `definitions`, and the names of a tenant's tables.
    """

    command_seconds = SECONDS
    # A new subscription retains dropped tables, and so their groups, for this long even after it has been dropped.
    settings = {"FILESTORED_CHANGE_RETENTION": "10s"}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster = cls.database.cluster
        with postgres.connect(cls.cluster) as sql:
            sql.execute(f"create database {NAME}")
            sql.execute(f"alter database {NAME} set filestore.shard_by = '{cls.shard_by}'")
        with postgres.connect(cls.cluster, dbname=NAME) as sql:
            for statements in cls.definitions():
                sql.execute(statements)
            for tenant in cls.tenants:
                sql.execute(f"insert into {cls.accounts(tenant)} values ({tenant}, 1, 'one', 0), ({tenant}, 2, 'two', 0)")
        cls.numbers = itertools.count(1)

    def tearDown(self):
        self.drop_subscriptions()

    def connect(self, cluster=None, database=NAME):
        return self.enterContext(contextlib.closing(postgres.connect(cluster or self.cluster, 2, dbname=database)))

    def transfer(self, sql, tenants):
        """Commits one transaction, in which the first tenant pays 1 to each of the others."""
        number = next(self.numbers)
        amounts = [(tenants[0], 1, 1 - len(tenants))] + [(tenant, 2, 1) for tenant in tenants[1:]]
        with sql.transaction():
            for position, (tenant, account, amount) in enumerate(amounts):
                sql.execute(f"""
                    update {self.accounts(tenant)} set balance = balance + {amount} where tenant = {tenant} and id = {account};
                    insert into {self.entries(tenant)} values ({tenant}, {number}, {position}, {account}, {amount})""")

    def write(self, sql):
        """Commits a transaction in one group, one in two groups, and one in all."""
        for tenants in ([random.choice(self.tenants)] * 2, random.sample(self.tenants, 2), self.tenants):
            self.transfer(sql, tenants)

    @contextlib.contextmanager
    def writer(self):
        """Keeps committing transactions across groups, until the block ends or the cluster becomes a standby."""
        stop, sql = threading.Event(), self.connect()

        def run():
            with contextlib.suppress(psycopg.OperationalError, psycopg.errors.ReadOnlySqlTransaction):
                while not stop.wait(0.05):
                    self.transfer(sql, random.sample(self.tenants, 2))

        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            task = threads.submit(run)
            try:
                yield
            finally:
                stop.set()
            task.result()

    def rows_of(self, sql, tables):
        return sorted(row for table in dict.fromkeys(tables) for row in sql.execute(f"select * from {table}"))

    def contents(self, sql):
        """Returns all accounts and entries at one snapshot, which must not have a part of a transaction."""
        with sql.transaction():
            sql.execute("set transaction isolation level repeatable read, read only")
            accounts, entries = (self.rows_of(sql, map(name, self.tenants)) for name in (self.accounts, self.entries))
        self.assertEqual((len(accounts), sum(row[3] for row in accounts), sum(row[4] for row in entries)), (2 * len(self.tenants), 0, 0))
        return accounts, entries

    def shards(self, client, database=NAME):
        """Returns the shard of each table and index of a database, by its name with the schema."""
        listing = client.using({"fs-timeout-ms": "60000"}).call("GET", "/v1/shards").json["shards"]
        prefix = database + "."
        return {shard["table"].removeprefix(prefix): shard["id"] for shard in listing if shard["table"].startswith(prefix)}

    def check_groups(self, client, database=NAME):
        """Checks that each tenant has all its tables and indexes in one shard. Returns these shards."""
        shards = self.shards(client, database)
        groups = [{shards[name] for name in self.storage(tenant)} for tenant in self.tenants]
        self.assertEqual({len(group) for group in groups}, {1})
        distinct = set().union(*groups)
        self.assertGreaterEqual(len(distinct), min(len(self.tenants), GROUPS_MAX))
        return distinct

    def wait_until_equal(self, copy, what):
        expected = self.contents(self.connect())
        self.cluster.wait(lambda: self.contents(copy) == expected, what, SECONDS, pause=0.5)

    def restore(self, options, into=None):
        self.fscluster(*self.restoring(*options.split(), into=into or self.source))

    def test_a_backup_restores_one_table_and_the_whole_cluster(self):
        sql, tenant = self.connect(), self.tenants[1]
        with self.writer():
            self.create()
        self.write(sql)
        earlier, point = self.contents(sql), self.create()[-1]["timestamp"]
        self.write(sql)
        latest, table = self.contents(sql), self.entries(tenant)
        sql.execute(f"drop table {table}")
        self.create()
        self.restore("--database {} --schema {} --table {}".format(NAME, *table.split(".")))
        # The key is restored as NOT VALID, which PostgreSQL would reject for a partitioned table.
        sql.execute(f"alter table {table} validate constraint entries_tenant_account_fkey")
        self.assertEqual(self.contents(sql), latest)
        self.check_groups(self.client)
        self.write(sql)

        target = Database(self.addCleanup)
        self.restore(f"--to {point}", into=target.cluster.path)
        restored = self.connect(target.cluster)
        self.assertEqual(self.contents(restored), earlier)
        self.check_groups(target.client)
        self.write(restored)
        self.contents(restored)

    def test_a_switchover_keeps_the_rows_and_the_groups(self):
        standby = Database(self.addCleanup)

        def dc(site, *arguments):
            return self.fscluster("dc", *arguments, "--directory", site.cluster.path).stdout.strip()

        with self.writer():
            dc(standby, "link", "--primary", f"127.0.0.1:{self.cluster.ports[1]}", "--token", dc(self.database, "token"))
        self.write(self.connect())
        self.assertIn("Equal", dc(standby, "verify"))
        with self.writer():
            dc(standby, "switchover", "--yes")
        promoted = self.connect(standby.cluster)
        self.assertEqual(self.contents(promoted), self.contents(self.connect()))
        self.check_groups(standby.client)
        self.write(promoted)
        expected = self.contents(promoted)
        dc(self.database, "switchover", "--yes")
        self.assertEqual(self.contents(self.connect()), expected)
        dc(self.database, "unlink", "--yes")

    def load_into_postgresql(self, *options):
        server = SourceServer(self.addCleanup, free_ports(1)[0], tls=False, settings=POSTGRESQL_SETTINGS)
        dump = postgres.run(self.cluster, "pg_dump", *options, NAME)
        postgres.run(self.cluster, "psql", "-q", "-v", "ON_ERROR_STOP=1", server.connection_string() + " sslmode=disable", data=dump)
        return self.enterContext(contextlib.closing(server.connect()))

    def test_a_dump_loads_into_postgresql(self):
        self.write(self.connect())
        with self.writer():
            self.contents(self.load_into_postgresql())
        self.assertEqual(self.contents(self.load_into_postgresql()), self.contents(self.connect()))

    def test_a_postgresql_subscriber_follows_all_groups(self):
        subscriber, sql = self.load_into_postgresql("--schema-only"), self.connect()
        sql.execute("create publication everything for all tables")
        self.addCleanup(sql.execute, "drop publication everything")
        # The subscriber runs as another user, who can read neither the CA of the cluster nor the home directory.
        source = psycopg.conninfo.make_conninfo(
            **postgres.settings(self.cluster, dbname=NAME, sslmode="require", sslrootcert="absent", sslcert="absent"))
        subscriber.execute(psycopg.sql.SQL("create subscription copy connection {} publication everything").format(source))
        self.addCleanup(subscriber.execute, "drop subscription copy")
        with self.writer():
            unfinished = "select count(*) from pg_subscription_rel where srsubstate <> 'r'"
            self.cluster.wait(lambda: subscriber.execute(unfinished).fetchone() == (0,), "all tables are copied", SECONDS, pause=0.5)
        self.write(sql)
        self.wait_until_equal(subscriber, "the subscriber has all rows")

    def test_a_copy_has_groups_of_its_own_and_takes_them_along(self):
        self.write(sql := self.connect())
        expected = self.contents(sql)
        sql.close()
        admin = self.connect(database="filestore")
        admin.execute(f"create database copied template {NAME}")
        groups = self.check_groups(self.client, "copied")
        self.assertFalse(groups & self.check_groups(self.client))
        with postgres.connect(self.cluster, dbname="copied") as copy:
            self.assertEqual(self.contents(copy), expected)
        admin.execute("drop database copied with (force)")
        self.cluster.wait(lambda: not groups & set(self.cluster.replicas(1)["n1"]), "the copy's shards are removed", SECONDS, pause=1)

    def test_the_tools_cover_all_groups(self):
        sql = self.connect()
        self.write(sql)
        tables = "select sum(pg_total_relation_size(oid)) from pg_class where relname like 'entries%' and relkind = 'r'"
        total, entries = sql.execute(f"select pg_database_size('{NAME}'), ({tables})").fetchone()
        self.assertTrue(total > entries > 20 * len(self.tenants), (total, entries))
        databases = self.client.call("GET", "/v1/cluster").json["databases"]
        self.assertEqual([entry["failures_tolerated"] for entry in databases if entry["name"] == NAME], [1])
        for command in ("status", "doctor"):
            done = self.run_fscluster(command, "--directory", self.source)
            self.assertIn(done.returncode, (0, 3), done.stderr)
            self.assertNotIn("sql.", done.stdout)
        self.cluster.stop(3)
        self.addCleanup(self.cluster.wait_ready, 3)
        self.addCleanup(self.cluster.start, 3)
        for command in ("verify", "inspect"):
            self.fscluster(command, "--data", f"{self.source}/n3/data")


ACCOUNTS = "(tenant int, id int, name text, balance int, primary key (tenant, id), unique (tenant, name))"
ENTRIES = "(tenant int, number int, position int, account int, amount int, primary key (tenant, number, position))"


@marks.full
class Partitions(Scenarios, BackupCase):
    shard_by = "partition"
    tenants = range(1, 13 if os.environ.get("FS_LONG") else 5)

    @classmethod
    def definitions(cls):
        for table, columns in (("accounts", ACCOUNTS), ("entries", ENTRIES)):
            yield f"create table {table} {columns} partition by list (tenant)"
            for tenant in cls.tenants:
                yield f"create table {table}_{tenant} partition of {table} for values in ({tenant})"
        yield "alter table entries add foreign key (tenant, account) references accounts"

    @staticmethod
    def accounts(tenant):
        return "public.accounts"

    @staticmethod
    def entries(tenant):
        return "public.entries"

    @staticmethod
    def storage(tenant):
        return [f"public.{name}" for name in (f"accounts_{tenant}", f"accounts_{tenant}_tenant_name_key", f"entries_{tenant}")]


@marks.full
class Schemas(Scenarios, BackupCase):
    shard_by = "schema"
    tenants = range(1, 1001 if os.environ.get("FS_LONG") else 9)

    @classmethod
    def definitions(cls):
        for tenant in cls.tenants:
            yield f"""
                create schema t{tenant};
                create table t{tenant}.accounts {ACCOUNTS};
                create table t{tenant}.entries {ENTRIES};
                alter table t{tenant}.entries add foreign key (tenant, account) references t{tenant}.accounts"""

    @staticmethod
    def accounts(tenant):
        return f"t{tenant}.accounts"

    @staticmethod
    def entries(tenant):
        return f"t{tenant}.entries"

    @staticmethod
    def storage(tenant):
        return [f"t{tenant}.{name}" for name in ("accounts", "accounts_tenant_name_key", "entries")]


@marks.full
class Placement(BackupCase):
    """Where restores and dumps put tables. Each test uses databases of its own."""

    GROUPS = "select schema_name || '.' || table_name, colocation_group from fs_table_sharding where colocation_group is not null"

    def tearDown(self):
        self.drop_subscriptions()

    def new_database(self, name, shard_by):
        with postgres.connect(self.database.cluster) as sql:
            sql.execute(f"create database {name}")
            sql.execute(f"alter database {name} set filestore.shard_by = '{shard_by}'")
        return self.connect(name)

    def connect(self, name):
        return self.enterContext(contextlib.closing(postgres.connect(self.database.cluster, dbname=name)))

    def together(self, sql):
        """Returns the names of the tables in each group."""
        groups = {}
        for table, group in sql.execute(self.GROUPS):
            groups.setdefault(group, []).append(table)
        return sorted(" ".join(sorted(tables)) for tables in groups.values())

    def restore(self, options):
        self.fscluster(*self.restoring(*options.split(), into=self.source))

    def test_restored_tables_join_the_group_of_their_new_schema(self):
        sql = self.new_database("moved", "schema")
        sql.execute("""
            create schema a; create table a.t (k int primary key, v int unique); create table a.u (); insert into a.t values (1, 2);
            create schema b; create table b.own (); alter schema b rename to renamed""")
        self.create()
        sql.execute("drop schema a cascade")
        self.restore("--database moved --schema a")
        self.restore("--database moved --schema a --as copy")
        self.restore("--database moved --schema a --table t --into-schema renamed")
        sql.execute("create table a.later (); create table copy.later ()")
        self.assertEqual(self.together(sql), ["a.later a.t a.u", "copy.later copy.t copy.u", "renamed.own renamed.t"])
        self.assertEqual(sql.execute("select k from copy.t where v = 2").fetchall(), [(1,)])

    def test_a_restored_database_places_new_tables_like_the_original(self):
        self.new_database("original", "schema").execute("create schema a; create table a.t ()")
        self.create()
        self.restore("--database original --as restored")
        sql = self.connect("restored")
        sql.execute("create table a.later (); create schema b; create table b.t ()")
        self.assertEqual(self.together(sql), ["a.later a.t", "b.t"])

    def test_a_dump_brings_the_groups_and_on_request_the_options_to_another_cluster(self):
        sql = self.new_database("dumped", "partition")
        sql.execute("""
            create table hashed (k int primary key) with (partition = hash, shards = 2, fillfactor = 50);
            create table chosen (k int) with (colocation = 'it''s, too', replicas = 1, auto_split = false)""")
        for table in "ab":
            sql.execute(f"create table {table} (k int primary key) partition by hash (k)")
            for n in range(2):
                sql.execute(f"create table {table}{n} partition of {table} for values with (modulus 2, remainder {n})")
        sql.execute("insert into a select generate_series(1, 20)")
        dump = postgres.run(self.database.cluster, "pg_dump", "--create", "dbname=dumped options='-c filestore.dump_sharding=on'")
        other = Database(self.addCleanup).cluster
        postgres.run(other, "psql", "-q", "-v", "ON_ERROR_STOP=1", data=dump)
        options = "select table_name, partition, shards, own_replicas, auto_split, colocation, shard_by from fs_table_sharding order by 1"
        with postgres.connect(other, dbname="dumped") as copy:
            self.assertEqual(self.together(copy), ["public.a0 public.b0", "public.a1 public.b1", "public.chosen"])
            self.assertEqual(copy.execute(options).fetchall(), sql.execute(options).fetchall())
            self.assertEqual(copy.execute("select count(*) from a").fetchone(), (20,))
