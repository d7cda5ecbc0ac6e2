"""Tests that commands, endpoints and errors show and accept the names and key values of SQL, and never its stored names."""

import json
import os
import pathlib
import re
import shlex
import subprocess
import tarfile

import psycopg

import marks
import postgres
import test_standby
from client import Database, TransactionCase
from cluster import FSCLUSTER

# A stored table or a database's colocation group. Every object here is created with a name that starts with `former`.
LEAK = re.compile(r"\bsql\.\w+|former_\w+")
STORAGE = {"fs-schema": "fs_storage"}
SCHEMA = """
    create table former_orders (region text, id int, total numeric, primary key (region, id));
    create index former_index on former_orders (total desc);
    insert into former_orders values ('eu', 1, 12.5), ('eu', 7, 1), ('us', 2, 30);
    alter table former_orders rename to orders;
    alter index former_orders_pkey rename to orders_pkey;
    alter index former_index rename to by_total;
    create schema former_schema;
    create table former_schema."a.b" (day date primary key);
    alter schema former_schema rename to sales"""


class Case(TransactionCase):
    """SQL runs on n2, so n1 has to read the catalogs to know the names."""

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster, cls.client = cls.database.cluster, cls.database.client
        with postgres.connect(cls.cluster, 2) as connection:
            connection.execute(SCHEMA)
            connection.execute("create database shop")
        with postgres.connect(cls.cluster, 2, dbname="shop") as connection:
            connection.execute("create table former_items (id int primary key); alter table former_items rename to items")

    def connect(self, node=2):
        connection = postgres.connect(self.cluster, node)
        self.addCleanup(connection.close)
        return connection

    def fscluster(self, *arguments, codes=(0,)):
        done = subprocess.run(
            [FSCLUSTER, *arguments], capture_output=True, text=True, timeout=120,
            cwd=self.cluster.directory, input="", env={**os.environ, "FS_DIRECTORY": self.cluster.path})
        self.assertIn(done.returncode, codes, (arguments, done.stdout, done.stderr))
        self.assertNotRegex(done.stdout + done.stderr, LEAK, arguments)
        return done.stdout if done.returncode == 0 else done.stdout + done.stderr

    def starts(self, table):
        return [(shard["table"], shard.get("start")) for shard in json.loads(self.fscluster("shards", table, "--json"))["shards"]]


@marks.full
class RenamedTypedStorage(Case):
    def test_it_shows_and_accepts_its_new_name(self):
        self.database.create("former_rows").write({1: 1, 9: 9})
        self.client.call("POST", "/v1/bookmarks", {"name": "reader", "table": "former_rows"})
        holder = self.connect()
        holder.execute("alter table former_rows rename to stock")
        self.fscluster("split", "stock", "--at", "5")
        self.assertEqual(self.starts("stock"), [("stock", None), ("stock", "5")])
        for command in (["shards"], ["tables", "list"], ["bookmarks", "list"]):
            self.assertIn("stock", self.fscluster(*command))
        self.assertEqual(self.fscluster("shards").count(" pg_catalog.catalog"), 1)
        self.fscluster("status", "--json", codes=(0, 3))
        self.fails("table-not-found", self.client.call, "GET", "/v1/shards?table=former_rows")
        with holder.transaction():
            holder.execute("update stock set v = 2")
            waiter = self.threads.submit(self.connect(3).execute, "update stock set v = 3")
            self.database.wait(lambda: [wait["table"] for wait in self.database.lock_waits()][:1] == ["stock"], "the update waits")
            self.assertEqual(holder.execute("select distinct relation::regclass::text from pg_locks where locktype = 'tuple'").fetchall(), [("stock",)])
        waiter.result()


class Names(Case):
    def test_shards_are_detached_split_and_listed_by_names_and_values(self):
        groups = {shard["table"]: shard["colocation"] for shard in self.client.call("GET", "/v1/shards").json["shards"]}
        self.assertLessEqual({("orders", "filestore"), ("shop.public.items", "shop"), ("shop.pg_catalog.catalog", "shop")}, groups.items())
        self.assertIn("detach the table first", self.fscluster("split", "orders", "--at", "eu", codes=(1, 2)))
        for table, keys in (("orders", ["eu,5", "u%2Cs"]), ("by_total", ["12.5"]), ('sales."a.b"', ["2026-02-03"]), ("shop.public.items", ["-300"])):
            self.assertIn(f"table {table},", self.fscluster("detach", table))
            for key in keys:
                self.fscluster("split", table, "--at", key)
            self.assertEqual(self.starts(table), [(table, key) for key in [None, *keys]])

        def row_counts():
            return [one["rows"] for one in self.cluster.replicas(1)["n1"].values() if one["table"] == "orders"]

        self.cluster.wait(lambda: row_counts() == [1, 1, 1], "each shard has one row")
        self.assertIn("column id", self.fscluster("split", "orders", "--at", "eu,x", codes=(1, 2)))
        self.assertIn("region, id", self.fscluster("split", "orders", "--at", "eu,1,1", codes=(1, 2)))
        self.connect().execute("alter index by_total rename to totals")
        self.assertEqual(self.starts("public.totals"), [("totals", None), ("totals", "12.5")])
        self.fails("table-not-found", self.client.call, "GET", "/v1/shards?table=by_total")
        by_storage = self.client.using({"fs-schema": "pg_catalog"}).call("GET", "/v1/shards?table=" + self.client.stored_name("totals"))
        self.assertEqual(by_storage.json["shards"][0]["table"], "totals")
        scoped = self.client.using({"fs-database": "shop"})
        self.assertEqual([one["end_key"] for one in scoped.call("GET", "/v1/shards?table=items").json["shards"]], ["-300", ""])
        self.fails("table-not-found", scoped.call, "GET", "/v1/shards?table=orders")

    def test_the_commands_for_rows_reach_other_databases_and_schemas(self):
        shop, sales = ("--database", "shop"), ("--in-schema", "sales")
        self.fscluster("bookmarks", "create", "shop", "--table", "items", *shop)
        self.assertIn("shop.public.items", self.fscluster("bookmarks"))
        self.fscluster("put", "items", '{"id":41}', *shop)
        self.assertIn('"after":{"id":41}', self.fscluster("watch", "items", "--snapshot", "--no-follow", *shop))
        self.fscluster("export", "items", "items.csv", *shop)
        self.fscluster("delete", "items", "41", *shop)
        self.fscluster("get", "items", "41", *shop, codes=(4,))
        self.fscluster("import", "items", "items.csv", *shop)
        self.assertIn("41", self.fscluster("scan", "items", *shop))
        self.fscluster("import", "copied", "items.csv", "--create", "--key", "id", *sales)
        self.assertEqual(self.connect().execute("table sales.copied").fetchall(), [(41,)])
        self.assertIn("a.b", self.fscluster("tables", "list", *sales))

    def test_a_conflict_names_the_table_and_the_key(self):
        first, second = self.connect(), self.connect(3)
        update = "update orders set total = total + 1 where region = 'eu' and id = 7"
        first.execute("begin isolation level repeatable read; select from orders")
        transaction = self.client.on("orders").begin()
        transaction.row("GET", "eu,7")
        second.execute(update)
        with self.assertRaisesRegex(psycopg.errors.SerializationFailure, "row eu,7 of table orders,"):
            first.execute(update)
        first.execute("rollback")
        transaction.row("PATCH", "eu,1", {"total": "2"})
        problem = self.fails("serialization-failure", transaction.commit).json
        self.assertEqual((problem["table"], problem["key"]), ("orders", "eu,7"))
        self.assertIn("row eu,7 of table orders,", problem["detail"])

    def test_stored_tables_can_be_read_but_not_changed(self):
        plain = self.database.create("plain", colocation="native")
        for stored in (self.client.stored_name("orders"), "sql.catalog"):
            self.assertRegex(stored, LEAK)
            for client in (self.client.on(stored), self.client.on(stored).using(STORAGE)):
                path = f"/v1/tables/{stored}"
                self.assertTrue(client.call("GET", f"{path}/rows").json["rows"])
                batch = json.dumps({"operations": [plain.operation("delete", 1), client.operation("delete", "AA==")]})
                for writer in (client, client.using({"idempotency-key": "once"}), client.begin()):
                    self.fails("forbidden", writer.row, "PUT", "AA", {"value": ""})
                    self.fails("forbidden", writer.row, "PATCH", "AA", {"value": ""})
                    self.fails("forbidden", writer.delete, "AA")
                    for body in (batch, batch.replace("sql.", "s\\u0071l.")):
                        self.fails("forbidden", writer.call, "POST", "/v1/batch", body.encode())
                self.fails("forbidden", client.call, "DELETE", f"{path}?confirm={stored}")
        self.fails("forbidden", self.database.create, "sql.mine")
        plain.batch(plain.operation("put", 1, row={"v": 1, "padding": "sql.catalog"}))


@marks.full
class Sweep(Case):
    """A new command fails this test until it is run here, or is listed as one that prints no tables."""

    INSPECT_STORAGE = {"dump", "inspect", "verify"}
    WITHOUT_TABLES = {
        "init", "start", "stop", "restart", "ready", "token", "certs", "keys", "format", "kubernetes", "completion", "profile", "join", "replace",
        "drain", "move", "migrate", "clock"}
    COMMANDS = [
        "status --verbose", "status --json", "tables", "tables describe orders", "tables describe orders --json", "get orders eu 1",
        "scan orders", """put orders '{"region":"eu","id":99}'""",
        """increment orders eu 99 --by '{"total":1}'""", """insert orders '{"region":"zz","id":1}'""", "delete-range orders --prefix zz",
        "delete orders eu 99", "sql -c 'table fs_lock_waits'", "sql -c 'table fs_events'",
        "export orders orders.csv", "import imported orders.csv --create --key id", "backup create saved", "backup list saved",
        "backup verify saved", "restore saved --table orders --as copy", "watch --bookmark everything --no-follow",
        "watch orders --snapshot --no-follow", "bookmarks", "bookmarks create other --table orders", "users", "roles",
        "grant select --table orders --to public", "revoke select --table orders --from public", "audit", "compliance", "dc status", "snapshots",
        "transactions", "transactions --json", "leader", "shards", "shards --json", "jobs --ended", "jobs --ended --json", "members",
        "remove n3 --plan", "recover --plan", "doctor", "doctor --json", "top --once", "top --once --json", "upgrade status",
        "backup contents saved", "replicas", "settings", "lock sweep -- true", "locks", "leases", "watches", "sizes", "check", "debug-bundle --output bundle.tar.gz"]
    REWRITES = ["rewrite staging", "distribute staging --by id", "split-group staging 0", "isolate staging 1", "undistribute staging"]

    def test_no_command_or_endpoint_shows_a_stored_name(self):
        holder, waiter = self.connect(), self.connect(3)
        self.fscluster("audit", "enable")
        self.fscluster("bookmarks", "create", "everything")
        self.fscluster("bookmarks", "create", "one", "--table", "orders")
        job = json.loads(self.fscluster("detach", "orders", "--json"))
        self.fscluster("detach", "shop.public.items")
        self.fscluster("split", "orders", "--at", "f")
        self.fscluster("merge", str(self.database.shards("orders")[0]["id"]))
        holder.execute("create table staging (id int primary key); insert into staging values (1)")
        holder.execute("truncate staging")
        update = "update orders set total = 0 where region = 'eu' and id = 7"
        holder.execute(f"begin; {update}")
        waiting = self.threads.submit(waiter.execute, update)
        try:
            self.cluster.wait(lambda: b"a row of table orders" in self.client.call("GET", "/v1/warnings").body, "the wait is reported")
            self.assertEqual([(wait["table"], wait["key"]) for wait in self.database.lock_waits()], [("orders", "eu,7")])
            self.assertIn("the key `eu,7` of table orders", " ".join(self.fscluster("doctor", "--keys", codes=(3,)).split()))
            self.sweep_endpoints({"table": "orders", "key": "eu,1", "job": job["id"], "bookmark": "one", "subscription": "one", "name": "one", "node": "n2"})
            self.sweep_commands()
        finally:
            holder.execute("rollback")
        waiting.result(60)
        for command in self.REWRITES:
            self.fscluster(*command.split())

    def sweep_endpoints(self, segments):
        paths = [path for path, item in self.client.call("GET", "/v1/openapi.json").json["paths"].items() if "get" in item]
        self.assertIn("/v1/shards", paths)
        queries = {
            "/v1/tables/{table}/row": "?key=%5B%22eu%22,1%5D",
            "/v1/watch": "?table=orders&snapshot=true&follow=false",
            "/v1/changes": "?snapshot=true&follow=false", "/v1/diagnostics": "?keys=true&details=true", "/v1/profile": "?seconds=1"}
        for path in paths:
            target = re.sub(r"\{(\w+)\}", lambda found: str(segments.get(found[1], 1)), path) + queries.get(path, "")
            for node in (1, 2, 3):
                with self.subTest(target, node=node):
                    response = self.cluster.call("GET", target, node=node, note=False)
                    self.assertTrue(response.status == 200 or re.search("/transactions/|/leases/|/join|/leaderz", path), response.body)
                    self.assertNotRegex(response.body.decode(errors="replace"), LEAK)
        command = ["curl", "-sN", "--max-time", "60", "--cacert", f"{self.cluster.path}/ca/nodes.pem", "-H",
                   f"authorization: Bearer {self.cluster.token}", self.cluster.url(3, "/v1/shards?watch=true")]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watch:
            line = watch.stdout.readline()
            watch.terminate()
        self.assertIn("shop.public.items", line)
        self.assertNotRegex(line, LEAK)

    def sweep_commands(self):
        listing = subprocess.run([FSCLUSTER, "--help"], capture_output=True, text=True).stdout.partition("SUBCOMMANDS:")[2]
        covered = {command.split()[0] for command in self.COMMANDS + self.REWRITES} | {"detach", "split", "merge"}
        self.assertEqual(set(re.findall(r"^  ([a-z][\w-]*) ", listing, re.M)), covered | self.INSPECT_STORAGE | self.WITHOUT_TABLES)
        for command in self.COMMANDS:
            with self.subTest(command):
                self.fscluster(*shlex.split(command), codes=(0, 3, 4))
        with tarfile.open(pathlib.Path(self.cluster.directory, "bundle.tar.gz")) as bundle:
            for member in filter(tarfile.TarInfo.isfile, bundle):
                with self.subTest(member.name):
                    self.assertNotRegex(bundle.extractfile(member).read().decode(), LEAK)


@marks.full
class Outage(Case):
    def tearDown(self):
        """The cluster has no quorum."""

    def test_the_status_has_the_last_known_names_without_a_quorum(self):
        self.database.detach("orders")
        self.cluster.wait(lambda: b'"orders"' in self.client.call("GET", "/v1/nodes").body, "n1 has the shard")
        self.cluster.kill(2, 3)
        self.assertIn(b'"table":"orders"', self.client.call("GET", "/v1/nodes").body)
        self.assertIn("orders", self.fscluster("recover", "--plan", "--json"))


@marks.full
class Failback(test_standby.Case):
    def test_the_undone_writes_are_saved_with_names_and_values(self):
        large = "x" * 3_000_000
        with postgres.connect(self.east.cluster) as connection:
            connection.execute("""
                create table former_notes (id int primary key, note text, price numeric unique);
                alter table former_notes rename to notes;
                insert into notes values (1, 'kept', 1), (2, 'kept', 2)""")
            connection.execute("create database shop")
            self.passes(self.west, *self.link_options(self.east))
            self.passes(self.west, "pause")
            connection.execute("insert into notes values (5, 'lost', 12.50)")
            connection.execute("update notes set note = %s where id = 1", [large])
            connection.execute("delete from notes where id = 2")
        with postgres.connect(self.east.cluster, dbname="shop") as connection:
            for statement in ("create table gone (id int primary key)", "insert into gone values (9)", "drop table gone"):
                connection.execute(statement)
        self.east.cluster.kill_all()
        self.passes(self.west, "promote", "--yes")
        self.restart(self.east)
        self.east.cluster.wait(lambda: self.status(self.east)["state"] == "deposed", "the old primary is deposed")
        self.passes(self.east, "link", "--yes", "--save-stored", "stored.ndjson")

        # The two databases have their own shards, whose changes can come in any order.
        saved = sorted(self.unreplicated(self.east.cluster.directory), key=lambda one: int(one["timestamp"]))
        self.assertEqual([(one.get("op") or one["schema"], one.get("database"), one["table"], one.get("key")) for one in saved], [
            ("c", None, "notes", 5), ("u", None, "notes", 1), ("d", None, "notes", 2),
            ("create", "shop", "gone", None), ("c", "shop", "gone", 9), ("drop", "shop", "gone", None)])
        self.assertEqual(saved[0]["after"], {"id": 5, "note": "lost", "price": "12.5"})
        self.assertTrue(saved[1]["after"].pop("note") == large)
        self.assertNotRegex(json.dumps(saved), LEAK)
        self.assertRegex(pathlib.Path(self.east.cluster.directory, "stored.ndjson").read_text(), LEAK)
        self.assertIn("Equal", self.passes(self.east, "verify"))
