"""Tests rolling upgrades. With NEW in its environment, a program plays the next release: it supports cluster version 5,
which adds the command behind `PUT /v1/upgrade/test-note`.

If FS_PREVIOUS_RELEASE names a directory with the `filestored` and `fscluster` of release 1.2.0, the upgrade from that release is
tested too. Tests/upgrade/run provides them.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import random
import struct
import subprocess
import threading
import time
import unittest
import unittest.mock

import psycopg

import postgres
from client import A, B, C, CUTS, NODES, Database, Problem, retrying
from cluster import FILESTORED, FSCLUSTER, Cluster, free_ports

OLD, NEW = {}, {"FS_TEST_NEXT_RELEASE": "on", "FILESTORED_FAULTS": "on"}
TOO_OLD = "the cluster was finalized at version 5, but this binary supports versions 3 to 4"
FINALIZE_FIRST = "First run release 1.2 on all nodes of that cluster, and finalize it"
# The rows that are moved between, and the first key of the receipts.
ACCOUNTS, RECEIPTS = {A: 100, B: 100, C: 100}, 1000


def digests(directory):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in directory.rglob("*") if path.is_file()}


class Transfers:
    """Runs cross-shard transactions through all nodes, by the retry rules of Docs/API/Transactions.md.

    Each one moves a unit between two accounts, and inserts a receipt that must not exist yet. A transfer that is lost,
    partly applied or applied twice therefore shows.
    """

    def __init__(self, table):
        self.table, self.balances, self.receipts = table, dict(ACCOUNTS), {}
        self._stopped, self._error, self._last_problem = threading.Event(), None, None
        self._thread = threading.Thread(target=self._run)

    def __enter__(self):
        self.table.write(ACCOUNTS)
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stopped.set()
        self._thread.join()
        if self._error:
            raise self._error

    def _run(self):
        try:
            while not self._stopped.wait(0.05):
                (source, target), receipt = random.sample(sorted(ACCOUNTS), 2), RECEIPTS + len(self.receipts)
                end = time.monotonic() + 60
                while not self._attempt(source, target, receipt):
                    assert time.monotonic() < end, f"transfer {receipt} never committed: {self._last_problem}"
                    time.sleep(0.05)
                self.balances[source] -= 1
                self.balances[target] += 1
                self.receipts[receipt] = source
        except Exception as error:
            self._error = error

    def _any_node(self):
        return self.table.via(random.choice(NODES))

    def _attempt(self, source, target, receipt):
        """Returns whether the transfer has committed. Raises an error that the rules do not allow to be retried."""
        transaction = None
        try:
            transaction = self._any_node().begin()
            found = transaction.lookup(source, target, receipt)
            assert found == [self.balances[source], self.balances[target], None], (found, self.balances, receipt)
            transaction.write({source: found[0] - 1, target: found[1] + 1, receipt: source})
            transaction.commit()
            return True
        except ConnectionError:
            pass
        except Problem as problem:
            self._last_problem = problem
            if problem.code in ("serialization-failure", "deadlock", "transaction-expired", "snapshot-too-old"):
                return False
            if problem.retry == "never" and problem.code != "transaction-not-found":
                raise
        return transaction is not None and retrying(self._has_committed, transaction.id)

    def _has_committed(self, transaction_id):
        try:
            self._any_node().join(transaction_id).rollback()
            return False
        except Problem as problem:
            if problem.code != "transaction-finished":
                raise
            return True

    def advance(self):
        """Waits for two more transfers."""
        wanted = len(self.receipts) + 2
        self.table.connections.cluster.wait(lambda: self._error or len(self.receipts) >= wanted, "transfers commit", 120)
        if self._error:
            raise self._error

    @property
    def rows(self):
        return self.balances | self.receipts


class Case(unittest.TestCase):
    maxDiff = 2000

    def site(self, release=OLD):
        with unittest.mock.patch.dict(os.environ, release):
            site = Database(self.addCleanup)
        for node in NODES:
            site.cluster.settings[node] = {"FILESTORED_BALANCE": "off", **release}
        return site

    def restart(self, site, release, *nodes, load=None):
        for node in nodes or NODES:
            if node in site.cluster.processes:
                site.cluster.stop(node)
            site.cluster.settings[node] = {"FILESTORED_BALANCE": "off", **release}
            site.cluster.start(node)
            site.cluster.wait_ready(node)
            if load:
                load.advance()

    def fscluster(self, code, *arguments, site=None, release=NEW):
        place = ["--directory", site.cluster.path] if site else []
        done = subprocess.run(
            [FSCLUSTER, *arguments, *place], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120,
            env=os.environ | release, cwd=site and site.cluster.directory)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        # A slow command reports its progress, which is no part of the JSON.
        return done.stdout if "--json" in arguments and code == 0 else done.stdout + done.stderr

    @contextlib.contextmanager
    def previous_release(self):
        """Makes clusters and commands use the previous release's programs."""
        programs = {name.upper(): f"{os.environ['FS_PREVIOUS_RELEASE']}/{name}" for name in ("filestored", "fscluster")}
        with unittest.mock.patch.multiple("cluster", **programs), unittest.mock.patch.dict(globals(), programs):
            yield

    def site_at_version_2(self):
        """Returns a cluster of the previous release that has not been finalized since release 1.1."""
        with self.previous_release(), unittest.mock.patch("client.Cluster", ClusterAtVersion2):
            site = self.site()
        site.wait(lambda: self.status(site)["cluster_version"] == 2, "the version is recorded")
        return site

    def finalize_under_previous_release(self, site):
        with self.previous_release():
            self.assertIn("cluster version 3", self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=OLD))
        site.wait(lambda: site.metrics("cluster_version") == [9], "all nodes know the version")

    def execute(self, site, node, statement):
        """Returns the rows, if any. Repeats the statement while leaders move after a restart."""
        end = time.monotonic() + 60
        while True:
            try:
                with postgres.connect(site.cluster, node) as connection:
                    result = connection.execute(statement)
                    return result.fetchall() if result.description else None
            except psycopg.errors.SerializationFailure:
                self.assertLess(time.monotonic(), end, statement)

    def finalize(self, site):
        self.assertIn("cluster version 5", self.fscluster(0, "upgrade", "finalize", "--yes", site=site))

    def link(self, code, primary, standby):
        token = self.fscluster(0, "dc", "token", site=primary).strip()
        return self.fscluster(code, "dc", "link", "--primary", f"127.0.0.1:{primary.cluster.ports[0]}", "--token", token, site=standby)

    def status(self, site):
        return retrying(site.client.call, "GET", "/v1/upgrade").json

    def rejection(self, site, method, path, body=None, node=1):
        with self.assertRaises(Problem) as caught:
            retrying(site.client.via(node).call, method, path, body)
        return f"{caught.exception.code}: {caught.exception.json['detail']}"

    def assert_blocked(self, site, reason):
        self.assertIn(reason, self.rejection(site, "POST", "/v1/upgrade/finalize"))
        self.assertIn(reason, self.fscluster(2, "upgrade", "finalize", "--yes", site=site))
        self.assertIn(reason, self.fscluster(3, "upgrade", "status", site=site))

    def assert_declines(self, site, node, reason):
        """Stops a node, and checks that it then fails to start and leaves its data directory unchanged."""
        site.cluster.stop(node)
        home = pathlib.Path(site.cluster.path, f"n{node}")
        before = digests(home / "data")
        done = subprocess.run([FILESTORED, "--config", "config.yaml"], cwd=home, capture_output=True, text=True, timeout=60)
        self.assertEqual(done.returncode, 1)
        self.assertIn(reason, done.stderr)
        self.assertEqual(digests(home / "data"), before)

    def assert_old_binary_declines(self, site, node):
        site.cluster.stop(node)
        home = pathlib.Path(site.cluster.path, f"n{node}")
        before = digests(home / "data")
        # The test flag has no effect without the setting `faults`.
        for more in ([], ["--check"]):
            done = subprocess.run(
                [FILESTORED, "--config", "config.yaml", *more], cwd=home, capture_output=True, text=True, timeout=60,
                env=os.environ | {"FS_TEST_NEXT_RELEASE": "on"})
            self.assertEqual(done.returncode, 1)
            self.assertIn(TOO_OLD, done.stderr)
        self.assertIn("requires cluster version 5, but", self.fscluster(2, "inspect", "--data", home / "data", release=OLD))
        self.assertEqual(digests(home / "data"), before)
        self.restart(site, NEW, node)


class Upgrade(Case):
    def test_an_upgrade_with_a_rollback_loses_nothing(self):
        site = self.site()
        table, note = site.create("accounts", CUTS), ("PUT", "/v1/upgrade/test-note", {"note": "hello"})
        with Transfers(table) as load:
            self.assertEqual(self.status(site)["state"], "finalized")
            self.restart(site, NEW, 1, 2, load=load)
            self.assert_blocked(site, "n3 supports versions 3 to 4")
            self.assertIn("not-found", self.rejection(site, *note, node=3))
            site.cluster.stop(3)
            self.assertIn("n3 is not responding", self.rejection(site, "POST", "/v1/upgrade/finalize"))
            self.restart(site, NEW, 3, load=load)
            self.assertEqual(json.loads(self.fscluster(0, "upgrade", "status", "--json", site=site))["state"], "ready")
            self.assertIn("requires cluster version 5, but the cluster is at version 4", self.rejection(site, *note))
            self.fscluster(2, "upgrade", "finalize", site=site)

            self.restart(site, OLD, load=load)
            self.assertEqual([node["newest_supported_version"] for node in self.status(site)["nodes"]], [4, 4, 4])
            self.restart(site, NEW, load=load)
            self.finalize(site)
            for node in NODES:
                retrying(site.client.via(node).call, *note)
            self.assertEqual(site.client.call("GET", "/v1/tables/fs_settings/rows/test_note").json["value"], note[2])
            self.assertEqual(site.metrics("cluster_version", "oldest_supported_version", "newest_supported_version"), [15, 9, 15])
            self.assert_old_binary_declines(site, 2)
            load.advance()
        self.assertEqual(dict(retrying(table.scan)), load.rows)
        site.cluster.wait_equal(1)

    def test_a_new_cluster_starts_at_the_newest_version_and_rejects_old_nodes(self):
        site = self.site(NEW)
        cluster = site.cluster
        cluster.wait(lambda: site.client.call("GET", "/v1/cluster").json["cluster_version"] == 5, "the version is recorded")
        token = self.fscluster(0, "token", "--join", site=site).splitlines()[0]
        address = f"127.0.0.1:{free_ports(1)[0]}"
        via = "--via", f"127.0.0.1:{cluster.ports[0]}", "--token", token, "--data", f"{cluster.directory}/far"
        self.assertIn("the node's binary supports versions 3 to 4", self.fscluster(2, "join", *via, "--address", address, release=OLD))
        self.assertIn("this release supports versions 3 to 4", self.fscluster(2, "join", "--address", address, site=site, release=OLD))
        self.assertEqual(len(self.status(site)["nodes"]), 3)

        with unittest.mock.patch.dict(os.environ, NEW):
            node = cluster.prepare()
        cluster.start(node)
        cluster.wait(lambda: TOO_OLD in cluster.log_end(node, 100), "the old node learns why it cannot join")
        cluster.wait(lambda: "the binary of the peer supports versions 3 to 4" in cluster.log_end(1, 100), "n1 rejects it")
        self.assertEqual(self.status(site)["nodes"][3]["state"], "down")

    def test_a_backup_is_restored_only_at_its_version_or_later(self):
        source, target = self.site(NEW), self.site()
        source.create("accounts").write(ACCOUNTS)
        backups = f"{source.cluster.directory}/backups"
        self.assertIn("this release supports versions 3 to 4", self.fscluster(2, "backup", "create", backups, site=source, release=OLD))
        self.fscluster(0, "backup", "create", backups, site=source)
        self.assertIn("the backup was taken at cluster version 5", self.fscluster(2, "restore", backups, site=target))
        self.assertEqual(target.stored_tables(), set())
        self.restart(target, NEW)
        self.finalize(target)
        self.fscluster(0, "restore", backups, site=target)
        self.assertEqual(dict(target.client.on("accounts").scan()), ACCOUNTS)


@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class UpgradeFromPreviousRelease(Case):
    SCHEMA = """
        create type mood as enum ('sad', 'happy');
        create table author (id serial primary key, name varchar(40) not null check (name <> ''), mood mood default 'happy');
        create unique index on author (lower(name));
        create table book (id bigint generated always as identity primary key, author integer references author on delete cascade,
                           added timestamptz default '2024-01-15 12:00+02', tags jsonb default '{}');
        create view shelf as select name, mood, count(book.id) as books from author left join book on author = author.id group by 1, 2;
        create view tables as select relname, relkind from pg_class where relname in ('author', 'book');
        create function keep() returns trigger language plpgsql as 'begin return new; end';
        create role reader login; grant select on shelf to reader"""

    def work(self, site, step):
        """Changes rows and the schema through each node, and reads the result through the next one."""
        for node in NODES:
            name = f"{step}_{node}"
            self.execute(site, node, f"""
                create table {name} (id serial primary key, n integer check (n > 0)); insert into {name} (n) values (1);
                truncate {name}; alter table {name} rename to {name}_renamed; alter table author add column {name} text default 'x';
                insert into author (name) values ('{name}'); insert into book (author) select id from author where name = '{name}';
                create trigger {name} before insert on book for each row execute function keep();
                create view {name}_view as select a.id, a.{name} from author a""")
            self.execute(site, node, f"create database {name}")
            other = node % 3 + 1
            self.execute(site, other, f"drop database {name}")
            self.assertEqual(self.execute(site, other, f"select mood, books from shelf where name = '{name}'"), [("happy", 1)])
            self.assertEqual(self.execute(site, other, f"select distinct {name} from {name}_view"), [("x",)])
            self.assertEqual(self.execute(site, other, "select * from tables order by 1"), [("author", "r"), ("book", "r")])
            self.execute(site, other, f"drop table {name}_renamed")

    def test_sql_works_throughout_an_upgrade_with_a_rollback(self):
        with self.previous_release():
            site = self.site()
        self.execute(site, 1, self.SCHEMA)
        self.restart(site, OLD, 1, 2)
        self.work(site, "mixed")
        self.assertEqual(self.status(site)["cluster_version"], 3)
        self.assertIn("n3 supports versions 2 to 3", self.rejection(site, "POST", "/v1/upgrade/finalize"))
        with self.previous_release():
            self.restart(site, OLD, 1, 2)
        self.work(site, "rolled_back")
        self.restart(site, OLD)
        self.assertIn("The traffic history requires cluster version 4", self.rejection(site, "GET", "/v1/nodes/n1/traffic"))
        self.assertIn("cluster version 4", self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=OLD))
        self.work(site, "finalized")
        site.cluster.wait(lambda: site.cluster.call("GET", "/v1/nodes/n1/traffic").status == 200, "the traffic is recorded")
        self.assertEqual(self.execute(site, 2, "select count(*) from shelf"), [(9,)])
        site.cluster.wait_equal(1)
        with self.previous_release():
            self.assert_declines(site, 2, "the cluster was finalized at version 4, but this binary supports versions 2 to 3")

    def test_an_advisory_lock_from_before_the_finalization_excludes_later_ones(self):
        with self.previous_release():
            site = self.site()
        self.restart(site, OLD)
        with postgres.connect(site.cluster, 1) as early, postgres.connect(site.cluster, 2) as late:
            early.execute("select pg_advisory_lock(1), pg_advisory_lock_shared(2)")
            self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=OLD)
            self.assertEqual(late.execute("select pg_try_advisory_lock(1), pg_try_advisory_lock_shared(2)").fetchone(), (False, True))
            self.assertEqual(early.execute("select pg_try_advisory_lock(2), pg_advisory_unlock(1)").fetchone(), (False, True))
            late.execute("select pg_advisory_lock(1)")

    def test_references_and_deletions_exclude_each_other_across_the_finalization(self):
        with self.previous_release():
            site = self.site()
        self.restart(site, OLD)
        with postgres.connect(site.cluster, 1) as early, postgres.connect(site.cluster, 2) as late:
            early.execute("create table p (id int primary key); create table c (p int references p); insert into p values (1), (2), (3)")
            early.execute("begin; insert into c values (1); delete from p where id = 2")
            self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=OLD)
            early.execute("insert into c values (3)")
            late.execute("set lock_timeout = '500ms'")
            for statement in ("delete from p where id = 1", "insert into c values (2)", "delete from p where id = 3"):
                self.assertRaises(psycopg.errors.LockNotAvailable, late.execute, statement)
            early.execute("commit")

    def test_references_and_deletions_exclude_each_other_between_the_releases(self):
        with self.previous_release():
            site = self.site()
        self.restart(site, OLD, 1)
        self.execute(site, 1, "create table p (id int primary key); create table c (p int references p); insert into p values (1), (2)")
        with postgres.connect(site.cluster, 1) as new, postgres.connect(site.cluster, 2) as old:
            for holder, waiter in ((new, old), (old, new)):
                holder.execute("reset lock_timeout; begin; insert into c values (1); delete from p where id = 2")
                waiter.execute("set lock_timeout = '500ms'")
                for statement in ("delete from p where id = 1", "insert into c values (2)"):
                    with self.subTest(statement, holder="new" if holder is new else "old"):
                        self.assertRaises(psycopg.errors.LockNotAvailable, waiter.execute, statement)
                holder.execute("rollback")

    def test_a_link_works_in_both_directions_between_the_releases(self):
        with self.previous_release():
            old, new = self.site(), self.site()
        self.restart(new, OLD)
        old.create("accounts", CUTS)
        token = self.fscluster(0, "dc", "token", site=old).strip()
        self.fscluster(0, "dc", "link", "--primary", f"127.0.0.1:{old.cluster.ports[0]}", "--token", token, site=new)
        for value, (primary, standby) in enumerate([(old, new), (new, old)]):
            # The backlog has several pages in each shard.
            self.fscluster(0, "dc", "pause", site=standby)
            for first in range(0, 300, 20):
                retrying(primary.client.on("accounts").write, dict.fromkeys(range(first, first + 20), value), 30_000)
            self.fscluster(0, "dc", "switchover", "--yes", site=standby)
            self.assertEqual(dict(retrying(standby.client.on("accounts").scan)), dict.fromkeys(range(300), value))

    def test_no_definition_calls_a_function_that_the_previous_release_lacks(self):
        with self.previous_release():
            site = self.site()
        self.restart(site, OLD, 1)
        self.execute(site, 1, "create type mood as enum ('sad')")
        new, old = (self.enterContext(postgres.connect(site.cluster, node)) for node in (1, 2))
        examples = {'"any"': "text", "anyelement": "text", "anynonarray": "text", "anycompatible": "text", "anyarray": "text[]",
                    "anycompatiblearray": "text[]", "anyenum": "mood"}
        for name, types in new.execute("select proname, oidvectortypes(proargtypes) from pg_proc where prokind <> 'w'").fetchall():
            arguments = ", ".join(f"null::{examples.get(type, type)}" for type in types.split(", ") if type)
            query = f'select "{name}"({arguments}) is null'
            in_old, in_new = (node.pgconn.prepare(b"", query.encode()).status == psycopg.pq.ExecStatus.COMMAND_OK for node in (old, new))
            if in_new and not in_old:
                with self.subTest(query), new.transaction(force_rollback=True):
                    self.assertRaises(psycopg.errors.ObjectNotInPrerequisiteState, new.execute, f"create view probe as {query}")
        for definition in ["view probe as select * from fs_last_commit()", "table probe (a bigint default fs_last_commit())",
                           "function probe() returns bigint return fs_last_commit()", "view probe as table fs_rewrites",
                           "view probe as table fs_busiest_tenants", "view probe as table fs_sizes", "view probe as table pg_statistic",
                           "table probe (a information_schema.sql_identifier)"]:
            self.assertRaises(psycopg.errors.ObjectNotInPrerequisiteState, new.execute, f"create {definition}")
        self.assertRaises(psycopg.errors.ObjectNotInPrerequisiteState, new.execute, "call fs_undistribute('{probe}')")
        for (name,) in new.execute("select oid::regtype::text from pg_type where typtype in ('b', 'r', 'm')").fetchall():
            if old.pgconn.prepare(b"", f"select null::{name}".encode()).status != psycopg.pq.ExecStatus.COMMAND_OK:
                with self.subTest(name), new.transaction(force_rollback=True):
                    self.assertRaises(psycopg.Error, new.execute, f"create table probe (a {name})")


def crc32c(data):
    remainder = 0xFFFFFFFF
    for byte in data:
        remainder ^= byte
        for _ in range(8):
            remainder = remainder >> 1 ^ 0x82F63B78 * (remainder & 1)
    return remainder ^ 0xFFFFFFFF


class ClusterAtVersion2(Cluster):
    """Replaces the version that `fscluster init` has recorded (`PeerMemory`), so that release 1.2 keeps to the formats of release 1.1."""

    VERSION = 2

    def __init__(self, name):
        super().__init__(name)
        slot = b"FSpeers2" + struct.pack("<QIIHH", 1, 0, 0, self.VERSION, self.VERSION)
        for node in NODES:
            with open(f"{self.path}/n{node}/data/peers", "r+b") as file:
                file.seek(16 << 10)
                file.write(slot + struct.pack("<I", crc32c(slot)))


class ClusterAtVersion3(ClusterAtVersion2):
    """Likewise, so that this release keeps to the formats of release 1.2."""

    VERSION = 3


@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class UnfinalizedClusterFromPreviousRelease(Case):
    def setUp(self):
        self.old = self.site_at_version_2()
        self.execute(self.old, 1, """create table page (id serial primary key, body text); insert into page (body) values ('a.org');
                                     create index on page using gin (to_tsvector('simple', body)); create view pages as table page""")

    def assert_usable(self, site):
        self.execute(site, 1, "insert into page (body) values ('b.org')")
        for words, rows in (("a.org", [("a.org",)]), ("b.org", [("b.org",)]), ("org", [])):
            query = f"select body from pages where to_tsvector('simple', body) @@ plainto_tsquery('simple', '{words}')"
            self.assertEqual(self.execute(site, 2, query), rows)

    def test_a_node_starts_only_after_the_finalization(self):
        self.assert_declines(self.old, 1, f"the cluster is at version 2, but this binary supports versions 3 to 4. {FINALIZE_FIRST}")
        with self.previous_release():
            self.restart(self.old, OLD, 1)
        self.finalize_under_previous_release(self.old)
        self.restart(self.old, OLD)
        self.assert_usable(self.old)
        self.old.cluster.wait_equal(1)

    def test_no_node_joins_it_and_no_cluster_is_linked_to_it(self):
        cluster = self.old.cluster
        token = self.fscluster(0, "token", "--join", site=self.old).splitlines()[0]
        join = "join", "--address", f"127.0.0.1:{free_ports(1)[0]}"
        via = "--via", f"127.0.0.1:{cluster.ports[0]}", "--token", token, "--data", f"{cluster.directory}/far"
        self.assertIn(FINALIZE_FIRST, self.fscluster(2, *join, *via, release=OLD))
        self.assertIn(FINALIZE_FIRST, self.fscluster(2, *join, site=self.old, release=OLD))
        self.assertEqual(len(self.status(self.old)["nodes"]), 3)

        new = self.site()
        self.assertIn(FINALIZE_FIRST, self.link(2, self.old, new))
        linking = new.client.using({"authorization": "Bearer " + self.fscluster(0, "dc", "token", site=new).strip()})
        with self.assertRaisesRegex(Problem, FINALIZE_FIRST):
            linking.call("POST", "/v1/replication/standby", self.old.client.call("GET", "/v1/replication/identity").json)

    def test_its_backup_is_restored(self):
        backups = f"{self.old.cluster.directory}/backups"
        with self.previous_release():
            self.fscluster(0, "backup", "create", backups, site=self.old, release=OLD)
        new = self.site()
        self.fscluster(0, "restore", backups, site=new, release=OLD)
        self.assert_usable(new)


class UpgradeWithStandby(Case):
    def wait_for_copy(self, standby, rows):
        standby.cluster.wait(lambda: dict(standby.client.on("accounts").scan()) == rows, "the standby has all rows", 120)

    def wait_for_problem(self, site, text):
        site.cluster.wait(lambda: text in (site.client.call("GET", "/v1/replication").json.get("problem") or ""), text)

    def test_the_standby_is_finalized_before_its_primary(self):
        east, west = self.site(), self.site()
        table = east.create("accounts", CUTS)
        self.link(0, east, west)
        with Transfers(table) as load:
            self.restart(east, NEW, load=load)
            self.assert_blocked(east, "The standby is at cluster version 4")
            for release in (NEW, OLD):
                self.restart(west, release, load=load)
                self.restart(east, release, 1, load=load)
            self.restart(east, NEW, 1, load=load)
            self.restart(west, NEW, load=load)
            self.assert_blocked(east, "The standby is at cluster version 4")
            self.finalize(west)

            self.assertIn("could not follow the standby", self.fscluster(2, "dc", "switchover", "--yes", site=west))
            retrying(west.client.call, "POST", "/v1/replication/switchover")
            # The primary learns of a switchover from the standby's requests, and from the responses to its own.
            for site in (west, east):
                self.wait_for_problem(site, "on the primary before the switchover")
            load.advance()
            # Pausing cancels the switchover.
            for action in ("pause", "resume"):
                self.fscluster(0, "dc", action, site=west)

            self.finalize(east)
            retrying(east.client.call, "PUT", "/v1/upgrade/test-note", {"note": "hello"})
            for site in (east, west):
                self.assert_old_binary_declines(site, 3)
            load.advance()
        self.assertEqual(dict(retrying(table.scan)), load.rows)
        self.wait_for_copy(west, load.rows)
        self.fscluster(0, "dc", "switchover", "--yes", site=west)

    def test_a_standby_at_an_older_version_gets_no_changes(self):
        east, west = self.site(NEW), self.site()
        east.create("accounts").write(ACCOUNTS)
        self.assertIn("the primary is at cluster version 5", self.link(2, east, west))

        linking = east.client.using({"authorization": "Bearer " + self.fscluster(0, "dc", "token", site=east).strip()})
        primary, standby = (site.client.call("GET", "/v1/replication/identity").json for site in (east, west))
        with self.assertRaisesRegex(Problem, "the standby is at version 4"):
            linking.call("POST", "/v1/replication/standby", standby)
        # A false version passes the check at linking, but not the one for each pull.
        linking.call("POST", "/v1/replication/standby", standby | {"cluster_version": "5"})
        west.client.call("POST", "/v1/replication/primary", primary)
        self.wait_for_problem(west, "the standby is at version 4")
        self.restart(west, NEW)
        self.finalize(west)
        self.wait_for_copy(west, ACCOUNTS)
