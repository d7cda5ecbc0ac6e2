"""Tests `fscluster backup` and `fscluster restore` on real clusters."""

import base64
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import resource
import secrets
import signal
import subprocess
import tempfile
import threading
import unittest
import urllib.parse

import marks
from client import A, B, C, CUTS, NODES, Database, Problem, retrying
from cluster import FILESTORED, FSCLUSTER, Cluster, free_ports, without_retired_tables
from seaweedfs import SeaweedFS

TYPES = ("bool", "int64", "float64", "decimal", "text", "bytes", "timestamp", "uuid", "json")
# As JSON text, so that Python converts nothing.
VALUES = {
    "bool": ["true", "false"],
    "int64": ["-9223372036854775808", "9223372036854775807", "0"],
    "float64": ["-0.0", "5e-324", "1.7976931348623157e308", "0.1", "9007199254740993"],
    "decimal": ['"99999999999999999999999999999999999999"', '"-0.000000000000000000000000000000000001"'],
    "text": ['""', r'"tab\t line\n nul\u0000 \"\\"', '"\ufeff\u00e9"', '"e\u0301 \U0001f600"', '".."'],
    "bytes": ['""', '"AP8KCQ=="'],
    "timestamp": ['"0000-01-01T00:00:00Z"', '"9999-12-31T23:59:59.999999Z"'],
    "uuid": ['"FFFFFFFF-0000-4000-8000-000000000001"'],
    "json": ['{"b":1.000,"a":[null,1e400,123456789012345678901234567890]}', '"null"', "[" * 128 + "]" * 128],
}


def etag(response):
    return response.headers["etag"].strip('"')


def table_path(name):
    return "/v1/tables/" + urllib.parse.quote(name, safe="")


def key_file(path):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
        file.write(secrets.token_hex(32) + "\n")
    return str(path)


@contextlib.contextmanager
def replaced(path, content):
    """Gives a file other content for a while. None removes it."""
    original = path.read_bytes()
    path.unlink() if content is None else path.write_bytes(content)
    try:
        yield
    finally:
        path.write_bytes(original)


def flipped(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    return content


def file_size_limit(size):
    """Returns a function that makes a child process fail to write any larger file."""

    def apply():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (size, size))

    return apply


class BackupCase(unittest.TestCase):
    """Each test has an empty source cluster of three nodes, and an empty target cluster of one."""

    maxDiff = 2000
    # The time for one run of fscluster.
    command_seconds = 300
    # Environment variables for the source's nodes.
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys(NODES, cls.settings))
        cls.client, cls.source = cls.database.client, cls.database.cluster.path
        cls.target = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="filestore-restore-")) + "/cluster"
        cls.addClassCleanup(subprocess.run, [FSCLUSTER, "stop", "--force", "--directory", cls.target], capture_output=True)
        variables = {**os.environ, **without_retired_tables(FILESTORED)}
        for command in (["init", "--node", f"127.0.0.1:{free_ports(1)[0]}"], ["start"]):
            subprocess.run([FSCLUSTER, *command, "--directory", cls.target], env=variables, check=True, stdout=subprocess.DEVNULL)

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-")))
        self.backups = self.directory / "nested/backups"
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}

    def tearDown(self):
        self.drop_subscriptions()
        self.clear(self.source)
        self.clear(self.target)

    def run_fscluster(self, *arguments, **options):
        return subprocess.run(
            [FSCLUSTER, *map(str, arguments)], env=self.environment, capture_output=True, text=True, timeout=self.command_seconds, **options)

    def fscluster(self, *arguments):
        done = self.run_fscluster(*arguments)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done

    def fails(self, code, message, *arguments, **options):
        done = self.run_fscluster(*arguments, **options)
        self.assertRegex(done.stdout + done.stderr, message)
        self.assertEqual(done.returncode, code, done.stderr)

    def creating(self, *options):
        return "backup", "create", self.backups, "--directory", self.source, "--json", *options

    def restoring(self, *options, into=None):
        return "restore", self.backups, "--directory", into or self.target, *options

    def create(self, *options):
        return [json.loads(line) for line in self.fscluster(*self.creating(*options)).stdout.splitlines()]

    def listing(self):
        return json.loads(self.fscluster("backup", "list", self.backups, "--json").stdout)

    def follow(self, *options):
        """Starts a continuous backup, and returns once it has written a backup."""
        process = self.enterContext(subprocess.Popen(
            [FSCLUSTER, *map(str, self.creating("--follow", "--interval", "1s", *options))], env=self.environment, stdout=subprocess.PIPE))
        self.addCleanup(process.kill)
        self.wait_for_backup(process, 0)
        return process

    def wait_for_backup(self, process, timestamp):
        deadline = threading.Timer(180, process.kill)
        deadline.start()
        reached = any(int(json.loads(line)["timestamp"]) >= int(timestamp) for line in process.stdout)
        deadline.cancel()
        self.assertTrue(reached, "the backup ended, or made no progress")

    def stop(self, process):
        process.terminate()
        self.assertEqual(process.wait(120), 0)

    def tables(self, cluster):
        return json.loads(self.fscluster("tables", "list", "--json", "--directory", cluster).stdout)["tables"]

    def names(self, cluster):
        return sorted(table["name"] for table in self.tables(cluster))

    def rows(self, cluster, table):
        return self.fscluster("export", table, "-", "--directory", cluster).stdout

    def state(self, cluster):
        return {table["name"]: (table, self.rows(cluster, table["name"])) for table in self.tables(cluster)}

    def values(self, cluster, table):
        return {row["k"]: row["v"] for row in map(json.loads, self.rows(cluster, table).splitlines())}

    def clear(self, cluster):
        for name in self.names(cluster):
            self.fscluster("tables", "drop", name, "--yes", "--directory", cluster)

    def drop(self, table):
        self.client.call("DELETE", f"/v1/tables/{table}?confirm={table}")

    def drop_subscriptions(self):
        for subscription in self.client.call("GET", "/v1/subscriptions").json["subscriptions"]:
            if subscription["name"].startswith("backup-"):
                self.client.call("DELETE", f"/v1/subscriptions/{subscription['name']}")

    def assert_restores(self, state, *options):
        self.fscluster(*self.restoring(*options))
        self.assertEqual(self.state(self.target), state)
        self.clear(self.target)

    def files(self, pattern):
        return sorted(self.backups.glob(pattern))

    def fill(self, table, count):
        """Writes rows of 64 KiB that do not compress much."""
        for key in range(count):
            table.row("PUT", key, {"v": key, "padding": base64.b64encode(os.urandom(48 << 10)).decode()})


class Backups(BackupCase):
    def test_every_value_is_restored_exactly(self):
        name = '\ufeffall "types"/\t\u00e9'
        columns = [{"name": "n", "type": "int64"}, {"name": "key \"2\"", "type": "text"}, *({"name": one, "type": one} for one in TYPES),
                   {"name": "optional", "type": "int64", "nullable": True, "default": 7}]
        self.client.call("POST", "/v1/tables", {
            "name": name, "columns": columns, "primary_key": ["key \"2\"", "n"], "partition": "hash", "shards": 3})
        key_types = [one for one in TYPES if one not in ("float64", "json")]
        self.client.call("POST", "/v1/tables", {
            "name": "keys", "columns": [{"name": one, "type": one} for one in key_types], "primary_key": key_types, "colocation": "g"})
        self.database.create("empty", auto_split=False)

        def change(method, number):
            value = {one: VALUES[one][number % len(VALUES[one])] for one in TYPES}
            row = "{" + ",".join(f'"{one}":{value[one]}' for one in TYPES) + ',"optional":null}'
            for table, key, body in ((name, [value["text"], str(number)], row), ("keys", [value[one] for one in key_types], "{}")):
                query = urllib.parse.urlencode({"key": f"[{','.join(key)}]"})
                self.client.call(method, f"{table_path(table)}/row?{query}", body.encode() if method == "PUT" else None)

        for number in range(10):
            change("PUT", number)
        self.create()
        for number in range(10, 20):
            change("PUT", number)
        for number in (3, 14):
            change("DELETE", number)
        self.create("--incremental")
        self.assert_restores(self.state(self.source))

    def test_any_timestamp_is_restored_across_creates_drops_and_full_backups(self):
        table = self.database.create("t", CUTS)
        table.write({A: 1, B: 1, C: 1})
        self.create()
        points = []

        def record(response):
            points.append((response.json["results"][0]["etag"], self.state(self.source)))

        record(table.write({A: 2, B: None}))
        record(self.database.create("later").write({1: 1}))
        self.drop("t")
        record(self.database.create("t").write({B: 3}))
        self.assertEqual([one["kind"] for one in self.create()], ["full", "incremental"])
        record(table.write({C: 4}))
        self.create("--incremental")
        self.assertEqual(len(self.listing()["windows"]), 1)
        for timestamp, state in points:
            self.assert_restores(state, "--to", timestamp)

    def test_a_time_includes_no_later_change(self):
        table = self.database.create("t")
        self.create()
        table.put(A, 1)
        (backup,) = self.create("--incremental")
        table.put(A, 2)
        self.create("--incremental")
        self.fscluster(*self.restoring("--to", backup["time"]))
        self.assertEqual(self.values(self.target, "t"), {A: 1})

    def test_a_dropped_table_returns_to_the_running_cluster(self):
        table, other = self.database.create("t"), self.database.create("other")
        table.put(A, 1)
        self.create()
        first = etag(table.put(B, 2))
        table.put(C, 3)
        self.drop("t")
        other.put(A, 9)
        self.create("--incremental")
        self.fscluster(*self.restoring("--table", "t", into=self.source))
        self.fails(5, "table t already exists", *self.restoring("--table", "t", into=self.source))
        self.fscluster(*self.restoring("--table", "t", "--as", "old", "--to", first, into=self.source))
        self.fails(4, "has no table unknown", *self.restoring("--table", "unknown", into=self.source))
        self.assertEqual(
            {name: self.values(self.source, name) for name in self.names(self.source)},
            {"t": {A: 1, B: 2, C: 3}, "old": {A: 1, B: 2}, "other": {A: 9}})

    def test_a_point_outside_the_backups_is_rejected(self):
        self.fails(4, "has no complete backup", *self.restoring())
        self.fails(4, "has no complete backup", "backup", "verify", self.backups)
        table = self.database.create("t")
        before = etag(table.put(A, 1))
        self.create()
        for point in (int(before) - 1, etag(table.put(A, 2)), "2001-01-01T00:00:00Z", "2999-01-01T00:00:00+01:00"):
            self.fails(2, r"do not cover .*\n *They cover \d{4}-", *self.restoring("--to", point))
        self.fails(2, "--to must be a time", *self.restoring("--to", "yesterday"))
        self.assertEqual(self.names(self.target), [])

    def test_missing_truncated_and_altered_files_are_reported(self):
        table = self.database.create("t")
        for value in range(3):
            table.put(A, value)
            self.create("--incremental")
        self.fscluster("backup", "verify", self.backups)
        for file in self.files("*.data") + self.files("*.manifest"):
            for content in (None, file.read_bytes()[:-1], flipped(file)):
                with self.subTest(file=file.name, content=content), replaced(file, content):
                    problem = f"{file.name} is (missing|damaged)|the backup before .* is missing"
                    self.fails(1, problem, "backup", "verify", self.backups)
                    self.fails(1, problem, *self.restoring())
                    self.assertIn(self.names(self.target), ([], ["restore_incomplete", "t"]))
                    self.clear(self.target)
        with replaced(self.files("*.data")[-1], None):
            self.fails(1, "is missing", *self.creating("--incremental"))
            self.assertIn("taking a full backup", self.fscluster(*self.creating("--incremental", "--full-every", "7d")).stderr)
            self.assert_restores(self.state(self.source))
            self.clear(self.target)
        with replaced(self.files("*.manifest")[-1], b""):
            self.fails(1, "is damaged", *self.creating("--incremental"))
            self.create()
            self.assert_restores(self.state(self.source))

    def test_an_interrupted_backup_and_restore_resume(self):
        self.database.create("a").put(A, 1)
        self.fill(self.database.create("b"), 150)
        self.fails(1, "cannot access the backups", *self.creating(), preexec_fn=file_size_limit(1 << 20))
        self.fails(4, "incomplete: backup", "backup", "verify", self.backups)
        self.fails(4, "has no complete backup", *self.restoring())
        self.client.on("a").put(B, 2)
        self.assertRegex(self.fscluster(*self.creating()).stderr, "resuming backup .* after 1 row")
        self.assertEqual(self.client.call("GET", "/v1/snapshots").json["snapshots"], [])
        last = self.files("*.data")[-1]
        with replaced(last, flipped(last)):
            self.fails(1, "the restore is incomplete: .* is damaged", *self.restoring())
        self.assertIn("restore_incomplete", self.names(self.target))
        self.fails(2, "another restore, .* is incomplete", *self.restoring("--to", self.listing()["backups"][0]["timestamp"]))
        self.assertRegex(self.fscluster(*self.restoring()).stderr, "resuming the restore after [1-9]")
        self.assertEqual(self.state(self.target), self.state(self.source))

    def test_a_table_that_is_replaced_during_a_backup_is_not_taken_for_empty(self):
        self.fill(self.database.create("t"), 1)
        self.fails(1, "cannot access the backups", *self.creating(), preexec_fn=file_size_limit(8 << 10))
        self.drop("t")
        self.database.create("t").put(B, 2)
        self.assertIn("table t was dropped during the backup; starting again", self.fscluster(*self.creating()).stderr)
        self.assert_restores(self.state(self.source))

    def test_an_encrypted_backup_needs_its_key(self):
        self.database.create("secret").put(A, 1)
        right, wrong = key_file(self.directory / "right"), key_file(self.directory / "wrong")
        self.create("--encryption-key-file", right)
        for command in (self.creating(), self.restoring(), ("backup", "verify", self.backups)):
            self.fails(2, "the backup is encrypted with key", *command)
            self.fails(2, "wrong key", *command, "--encryption-key-file", wrong)
        self.assertFalse([file for file in self.files("*") if b"secret" in file.read_bytes()])
        self.assert_restores(self.state(self.source), "--encryption-key-file", right)

    def test_an_encrypted_cluster_requires_a_key_and_its_own_destination(self):
        self.create()
        cluster = Cluster("encrypted")
        self.addCleanup(cluster.destroy, keep=False)
        cluster.settings = {node: {"FILESTORED_ENCRYPTION_KEY_FILE": key_file(self.directory / f"n{node}.key")} for node in NODES}
        cluster.start()
        cluster.wait_ready()
        self.fails(2, "its backups must be encrypted", "backup", "create", self.directory / "new", "--directory", cluster.path)
        self.fails(2, "backups of another cluster", "backup", "create", self.backups, "--directory", self.target)

    def test_a_continuous_backup_keeps_other_writers_out(self):
        table = self.database.create("t")
        metrics = self.directory / "backup.prom"
        process = self.follow("--metrics-file", metrics)
        self.fails(2, "another backup is writing", *self.creating())
        # Each of these lines of the feed arrives in several parts.
        self.fill(table, 5)
        self.wait_for_backup(process, etag(table.put(C, 1)))
        self.assert_restores(self.state(self.source))
        self.stop(process)
        self.assertRegex(metrics.read_text(), r'\nfscluster_backup_newest_timestamp_seconds\{cluster="\w+",destination="/.*"\} \d{10}\n')

    def test_lost_changes_require_a_full_backup(self):
        table = self.database.create("t")
        self.create()
        self.drop_subscriptions()
        table.put(A, 1)
        self.fails(1, "no longer has the changes", *self.creating("--incremental"))
        self.assertEqual(self.create("--incremental", "--full-every", "7d")[0]["kind"], "full")
        self.assertEqual(len(self.listing()["windows"]), 2)
        self.assert_restores(self.state(self.source))

    def test_pruning_keeps_what_the_period_needs(self):
        table = self.database.create("t")
        for value in range(2):
            table.put(A, value)
            kept = self.create()

        def prune(period):
            return json.loads(self.fscluster("backup", "prune", self.backups, "--keep", period, "--json").stdout)["removed"]

        self.assertEqual(prune("30d"), 0)
        self.database.cluster.wait(lambda: prune("1s"), "the second full backup is a second old")
        self.assertEqual(self.listing()["backups"], kept)
        self.fscluster("backup", "verify", self.backups)
        self.assert_restores(self.state(self.source))

    def test_an_unusable_destination_is_reported(self):
        for self.backups, code, message in (
            ("/dev/null/backups", 1, "cannot access the backups"), ("ftp://host/backups", 2, "neither a directory nor"),
            ("s3://bucket/prefix", 2, "requires AWS_ACCESS_KEY_ID"),
        ):
            self.fails(code, message, *self.creating())
        self.environment.update(
            AWS_ACCESS_KEY_ID="a", AWS_SECRET_ACCESS_KEY="b", AWS_ENDPOINT_URL=f"http://127.0.0.1:{free_ports(1)[0]}", no_proxy="*")
        self.fails(1, "cannot access the backups: PUT http://127.0.0.1", *self.creating())


@marks.full
class WithRewrite(BackupCase):
    def test_the_timestamp_of_a_rewrite_has_only_the_new_table(self):
        table = self.database.create("t", CUTS)
        table.write({A: 1, B: 2})
        self.create()
        self.fscluster("sql", "--directory", self.source, "-c", "alter table t alter v type int")
        rewritten = table.row("GET", A).headers["etag"].strip('"')
        table.put(A, 3)
        self.create("--incremental")
        self.fscluster(*self.restoring("--to", rewritten))
        self.assertEqual(self.values(self.target, "t"), {A: 1, B: 2})
        # The node would serve typed storage with this name, and SQL the rewritten one.
        self.fscluster("sql", "--directory", self.target, "-c", "update t set v = 4")
        self.assertEqual(self.values(self.target, "t"), {A: 4, B: 4})


@marks.full
class WithSQL(BackupCase):
    def restore(self):
        """Waits until the target has removed the storage of the previous test's tables."""

        def succeeds():
            done = self.run_fscluster(*self.restoring())
            self.assertTrue(done.returncode == 0 or "still has the storage" in done.stderr, done.stderr)
            return done.returncode == 0

        # If the node has not noticed a brief restore, unused storage from that backup stays until the survey, every five minutes.
        self.database.cluster.wait(succeeds, "the restore succeeds", 420, pause=1)

    def test_tables_keep_their_indexes_and_sequences(self):
        def sql(cluster, statement):
            return json.loads(self.fscluster("sql", "--json", "--directory", cluster, "-c", statement).stdout)["rows"]

        sql(self.source, "create table t (id serial primary key, name text unique)")
        sql(self.source, "insert into t (name) values ('a')")
        self.create()
        sql(self.source, "alter table t alter id type bigint, alter name type char(2)")
        sql(self.source, "insert into t (name) values ('b')")
        self.create()
        self.restore()
        self.assertEqual(sql(self.target, "select id from t where name = 'b'"), [[2]])
        self.assertGreater(sql(self.target, "insert into t (name) values ('c') returning id")[0][0], 2)

    def test_large_values(self):
        self.check_large_values(copies=20_000)

    @marks.full
    def test_the_largest_value(self):
        self.check_large_values(copies=2 << 20)

    def check_large_values(self, copies):
        """The value in the full backup is kept by an update, and another one is replaced."""

        def sql(cluster, statement):
            return json.loads(self.fscluster("sql", "--json", "--directory", cluster, "-c", statement).stdout)["rows"]

        sql(self.source, "create table t (id integer primary key, n integer, body text)")
        sql(self.source, f"insert into t values (1, 0, repeat(md5('a'), {copies})), (2, 0, repeat(md5('b'), 9000))")
        self.create()
        sql(self.source, "update t set n = 1")
        sql(self.source, f"update t set body = repeat(md5('c'), {copies}) where id = 2")
        self.create()
        self.restore()
        query = "select id, n, length(body), md5(body) from t order by id"
        self.assertEqual(sql(self.target, query), sql(self.source, query))


@marks.full
class WithReplacedStorage(BackupCase):
    def test_a_full_backup_survives_truncations_rewrites_and_drops(self):
        def sql(cluster, statement, database="filestore"):
            done = self.fscluster("sql", "--json", "--directory", cluster, "--database", database, "-c", statement)
            return json.loads(done.stdout).get("rows")

        # This table is copied first, and interrupts the backup.
        self.fill(self.database.create("a"), 1)
        sql(self.source, "create database scratch")
        for table, database in (("emptied", "filestore"), ("widened", "filestore"), ("dropped", "filestore"), ("trial", "scratch")):
            sql(self.source, f"create table {table} as select 1 as k", database)
        self.fails(1, "cannot access the backups", *self.creating(), preexec_fn=file_size_limit(16 << 10))
        for statement in ("truncate emptied", "alter table widened alter k type bigint using k + 1", "drop table dropped",
                          "drop database scratch", "create table later (k int)", "drop table later"):
            sql(self.source, statement)
        self.database.wait(lambda: not any(name.endswith(".later") for name in self.database.stored_tables()), "the sweeper has run")
        resumed = self.fscluster(*self.creating())
        self.assertIn("resuming backup", resumed.stderr)
        self.assertNotIn("starting again", resumed.stderr)
        self.fscluster(*self.restoring("--to", json.loads(resumed.stdout.splitlines()[0])["timestamp"]))
        self.assertEqual(sql(self.target, "select * from emptied, widened, dropped"), [[1, 1, 1]])
        self.assertEqual(sql(self.target, "select * from trial", "scratch"), [[1]])
        self.database.wait(lambda: not any(name.endswith((".dropped", ".trial")) for name in self.database.stored_tables()), "the storage is removed")


@marks.full
class WithAccessControl(BackupCase):
    def test_roles_privileges_and_the_audit_log_are_restored(self):
        def sql(cluster, statement):
            return json.loads(self.fscluster("sql", "--json", "--directory", cluster, "-c", statement).stdout).get("rows")

        self.database.create("typed").put(1, 1)
        for statement in ("alter system set audit_log = on", "create table t (id int primary key)", "create role ada login"):
            sql(self.source, statement)
        self.create()
        sql(self.source, "grant select on t to ada")
        self.create("--incremental")
        self.fscluster(*self.restoring())
        privileges = "select has_table_privilege('ada', 't', 'select'), has_table_privilege('ada', 't', 'insert')"
        self.assertEqual(sql(self.target, privileges), [[True, False]])
        self.assertEqual(self.values(self.target, "typed"), {1: 1})
        self.fscluster("audit", "verify", "--directory", self.target)
        self.assertIn("grant select on t to ada", self.fscluster("audit", "list", "--json", "--directory", self.target).stdout)


@marks.full
class UnderLoad(BackupCase):
    ACCOUNTS = range(0, 300, 10)

    def transfer_until(self, stop, accounts, seed):
        """Moves money between accounts, and records each transfer in a second table in the same transaction."""
        generator = random.Random(seed)
        while not stop.is_set():
            (source, target), amount = generator.sample(self.ACCOUNTS, 2), generator.randrange(1, 10)
            try:
                transaction = accounts.begin()
                balances = transaction.lookup(source, target)
                transaction.write({source: balances[0] - amount, target: balances[1] + amount})
                transaction.on("transfers").put(generator.getrandbits(62), amount)
                self.commits.append(int(transaction.commit()))
            except Problem as problem:
                self.assertNotEqual(problem.retry, "never", problem)

    def record(self):
        """Waits for more transfers, and returns a timestamp with the state at that timestamp."""
        wanted = len(self.commits) + 50
        self.database.cluster.wait(lambda: len(self.commits) >= wanted, "more transfers are committed", 180)
        snapshot = self.client.call("POST", "/v1/snapshots", {}).json["snapshot"]
        reader = self.client.using({"fs-read": f"snapshot={snapshot}"})
        state = {name: dict(retrying(reader.on(name).scan)) for name in ("accounts", "transfers")}
        self.client.call("DELETE", f"/v1/snapshots/{snapshot}")
        return snapshot, state

    def check_three_points_of_a_bank(self):
        accounts = self.database.create("accounts", CUTS)
        self.database.create("transfers")
        accounts.write(dict.fromkeys(self.ACCOUNTS, 100))
        self.commits, stop = [], threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as threads:
            workers = [threads.submit(self.transfer_until, stop, accounts.via(node), node) for node in NODES]
            try:
                self.record()
                self.create()
                points = [self.record()]
                self.database.split("accounts", 0, 50)
                self.create("--incremental")
                points.append(self.record())
                self.create()
                process = self.follow()
                self.fails(2, "another backup is writing", *self.creating())
                points.append(self.record())
                self.wait_for_backup(process, points[-1][0])
                self.stop(process)
                self.record()
                self.create("--incremental")
            finally:
                stop.set()
        for worker in workers:
            worker.result()
        self.fscluster("backup", "verify", self.backups)
        for timestamp, state in points:
            self.fscluster(*self.restoring("--to", timestamp))
            self.assertEqual({name: self.values(self.target, name) for name in self.names(self.target)}, state)
            self.clear(self.target)
        for backup in self.listing()["backups"][1:4]:
            self.fscluster(*self.restoring("--to", backup["time"]))
            self.assertEqual(sum(self.values(self.target, "accounts").values()), 100 * len(self.ACCOUNTS))
            self.clear(self.target)

    def test_a_directory_restores_three_points(self):
        self.check_three_points_of_a_bank()

    def test_s3_restores_three_points(self):
        store = SeaweedFS(self.addCleanup)
        self.environment.update(store.environment, FS_BACKUP_KEY_FILE=key_file(self.directory / "key"))
        self.backups = "s3://backups/a b+c&d/\u00e9"
        # These fill the first page of the listing.
        for number in range(1001):
            store.put(urllib.parse.quote(f"a b+c&d/\u00e9/0-foreign-{number}"))
        self.check_three_points_of_a_bank()
        self.database.cluster.wait(lambda: self.fscluster("backup", "prune", self.backups, "--keep", "1s").stdout.split()[1] != "0", "pruned")
        self.fscluster("backup", "verify", self.backups)
        self.fails(1, "NoSuchBucket", "backup", "list", "s3://unknown")
        self.environment["AWS_SECRET_ACCESS_KEY"] = "wrong"
        self.fails(1, "SignatureDoesNotMatch", *self.creating())

    @unittest.skipUnless(os.environ.get("FS_LONG"), "needs --long")
    def test_the_s3_lock_of_a_killed_backup_expires(self):
        self.environment.update(SeaweedFS(self.addCleanup).environment)
        self.backups = "s3://backups"
        self.follow().kill()
        self.database.cluster.wait(lambda: self.create("--incremental"), "the lock has expired", 400, pause=5)

    def test_a_full_destination_is_reported(self):
        self.backups.mkdir(parents=True)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", self.backups], capture_output=True).returncode != 0:
            self.skipTest("cannot mount a file system")
        self.addCleanup(subprocess.run, ["umount", self.backups], check=True)
        table = self.database.create("t")
        self.create()
        # More than one file of changes, and rows that are too large for one batch together.
        self.fill(table, 200)
        for key in range(200):
            table.delete(key) if key % 2 else table.put(key, -key)
        self.fails(1, "the destination is full", *self.creating("--incremental"))
        self.fscluster("backup", "verify", self.backups)
        subprocess.run(["mount", "-o", "remount,size=64m", self.backups], check=True)
        self.create("--incremental")
        self.assert_restores(self.state(self.source))
