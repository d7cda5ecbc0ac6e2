"""Tests each path by which rows leave a node against policies and column privileges (Docs/SQL/Row-security.md lists the paths).

Tests/Unit/SQLTests/Scripts has the statements, in row-security.sql and column-privileges.sql.
"""

import json
import subprocess
import unittest

import psycopg
from psycopg.errors import FeatureNotSupported, InsufficientPrivilege

import marks
import postgres
from client import Client, Database, Problem


class RowSecurity(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.admin = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.admin.execute("create role ann login in role fs_changes")
        cls.token = cls.cluster.make_token("ann")
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster, 2, user="ann", password=cls.token))

    def client(self, table, token=None):
        return Client(self.database.client.connections, table, 1, {"authorization": f"Bearer {token or self.token}", "fs-timeout-ms": "30000"})

    def table(self, name, partitions=False, rows=6):
        """Creates a table in which `ann` has the odd keys."""
        parts = f"""partition by range (k); create table {name}_low partition of {name} for values from (0) to (4);
                    create table {name}_high (tenant text, v int, k int not null);
                    alter table {name} attach partition {name}_high for values from (4) to (100)"""
        self.admin.execute(f"""
            create table {name} (k int primary key, v int, tenant text default current_user) {parts if partitions else ""};
            insert into {name} select n, n * 10, case when mod(n, 2) = 1 then 'ann' else 'secret' end from generate_series(1, {rows}) n;
            create index {name}_v on {name} (v); alter table {name} enable row level security;
            create policy mine on {name} using (tenant = current_user); grant all on {name} to ann""")
        return self.client(name)

    def rejected(self, call, *arguments):
        with self.assertRaises(Problem) as caught:
            call(*arguments)
        self.assertNotIn("secret", json.dumps(caught.exception.json))
        return caught.exception.status

    def test_reads_of_the_row_api(self):
        rows, visible = self.table("plain"), [(1, 10), (3, 30), (5, 50)]
        transaction = rows.begin()
        for reader in (rows, rows.via(2), rows.via(3).using({"fs-read": "follower"}), transaction.locking("update")):
            self.assertEqual([reader.get(1), reader.get(2), reader.lookup(4, 5)], [10, None, [None, 50]])
            self.assertEqual(reader.scan(), visible)
        self.admin.execute("select from plain where k = 2 for update nowait")
        transaction.rollback()
        self.assertEqual(rows.stream(), visible)
        self.assertEqual(rows.scan("&index=plain_v&order=desc&limit=1"), visible[::-1])

    def test_a_page_does_not_depend_on_hidden_rows(self):
        rows = self.table("paged")

        def pages():
            return [rows.call("GET", f"/v1/tables/paged/rows?limit={limit}").json for limit in range(1, 5)]

        before = pages()
        self.admin.execute("delete from paged where tenant = 'secret'")
        self.assertEqual(pages(), before)

    def test_writes_of_the_row_api(self):
        rows = self.table("written")
        rows.put(7, 70)
        rows.put(1, 11)
        rows.row("PATCH", 5, {"v": 55})
        rows.delete(3)
        for method, key, body, status in [("PUT", 2, {"v": 0}, 403), ("PUT", 8, {"tenant": "bob"}, 403), ("PATCH", 5, {"tenant": "bob"}, 403),
                                          ("PATCH", 4, {"tenant": "ann"}, 404), ("DELETE", 2, None, 404)]:
            self.assertEqual(self.rejected(rows.row, method, key, body), status, (method, key))
        self.assertEqual(self.rejected(rows.write, {9: 90, 6: 0}), 403)
        self.assertEqual(*(self.rejected(rows.batch, rows.operation("check", key)) for key in (2, 20)))
        self.assertEqual(self.database.client.on("written").scan(), [(1, 11), (2, 20), (4, 40), (5, 55), (6, 60), (7, 70)])

    @marks.full
    def test_the_row_api_runs_subqueries_and_functions_and_reads_large_values(self):
        rows = self.table("listed")
        self.admin.execute("""
            create table allowed (v int primary key); insert into allowed values (10), (11), (30); grant select on allowed to ann;
            create function highest() returns int language sql stable as 'select max(v) from allowed';
            alter table listed add body text; update listed set body = repeat('x', 2000000) where k = 1;
            create policy known on listed as restrictive using (v in (select v from allowed) and v < highest() and body is not null)""")
        self.assertEqual(rows.scan(), [(1, 10)])
        transaction = rows.begin()
        transaction.row("PATCH", 1, {"v": 11})
        transaction.rollback()
        rows.row("PATCH", 1, {"v": 11})
        self.assertEqual([self.rejected(rows.row, "PATCH", 1, {"v": value}) for value in (12, 30)], [403, 403])

    def test_column_privileges_outside_queries(self):
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}, {"name": "note", "type": "text", "nullable": True}]
        self.database.client.call("POST", "/v1/tables", {"name": "native", "columns": columns, "primary_key": ["k"]})
        self.admin.execute("create table narrow (k int primary key, v int not null, note text unique)")
        for name in ("native", "narrow"):
            self.admin.execute(f"insert into {name} values (1, 10, 'secret'); grant select (k, v), insert (k, v), update (v) on {name} to ann")
            rows, new = self.client(name), self.client(name).using({"if-none-match": "*"})
            rows.row("PATCH", 1, {"v": 11})
            new.put(2, 20)
            self.assertEqual([rows.scan(), rows.lookup(1)], [[(1, 11), (2, 20)], [11]])
            for call in [(rows.get, 1), (rows.put, 1, 0), (rows.row, "PATCH", 1, {"note": ""}), (new.row, "PUT", 3, {"v": 0, "note": ""}),
                         (rows.delete, 1), (rows.call, "GET", f"/v1/tables/{name}/rows?columns=note"),
                         (rows.call, "GET", f"/v1/changes?table={name}&snapshot=true&follow=false")]:
                self.assertEqual(self.rejected(*call), 403, call)
            self.rejected(rows.row, "PATCH", 1, {"v": None})
            self.assertEqual(self.copy(f"{name} (v) to stdout"), b"11\n20\n")
            for statement in (f"{name} to stdout", f"{name} from stdin"):
                self.assertRaises(InsufficientPrivilege, self.copy, statement)
        self.assertEqual(self.rejected(rows.scan, "&index=narrow_note_key"), 403)

    def copy(self, statement):
        with self.sql.cursor().copy("copy " + statement) as data:
            return b"".join(data)

    def test_copy(self):
        self.table("copied")
        self.assertEqual(self.copy("copied (k) to stdout"), b"1\n3\n5\n")
        self.assertRaises(FeatureNotSupported, self.copy, "copied from stdin")

    @marks.full
    def test_feeds_need_all_rows(self):
        self.table("fed")
        self.table("fed_parts", partitions=True)
        self.admin.execute("""create role reader login in role fs_changes, pg_read_all_data;
                              create role exempt login bypassrls in role fs_changes, pg_read_all_data""")
        reader, exempt = (self.client("fed", self.cluster.make_token(user)) for user in ("reader", "exempt"))
        path = "/v1/changes?snapshot=true&follow=false&table=fed"
        for caller in (self.client("fed"), reader):
            self.assertEqual(self.rejected(caller.call, "GET", path), 403)
            self.rejected(caller.call, "GET", path + "_parts")
            self.assertEqual(self.rejected(caller.call, "POST", "/v1/subscriptions", {"name": "s", "table": "fed"}), 403)
        self.assertIn(b"secret", exempt.call("GET", path).body)
        # A feed of all tables is aborted when it reaches a restricted one.
        self.assertRaises((Problem, ConnectionError), reader.call, "GET", path.removesuffix("&table=fed"))

    @marks.full
    def test_a_policy_covers_earlier_changes(self):
        self.admin.execute("create role historian login in role fs_changes, pg_read_all_data")
        reader = self.client("converted", self.cluster.make_token("historian"))
        rows = self.database.create("converted")
        cursor = rows.call("POST", "/v1/subscriptions", {"name": "history", "table": "converted"}).json["cursor"]
        self.addCleanup(rows.call, "DELETE", "/v1/subscriptions/history")
        rows.row("PUT", 1, {"v": 1, "padding": "secret"})
        path = f"/v1/changes?follow=false&table=converted&after={cursor}"
        self.assertIn(b"secret", reader.call("GET", path).body)
        self.admin.execute("alter table converted enable row level security")
        for feed in (path, "/v1/changes?follow=false&subscription=history"):
            self.assertEqual(self.rejected(reader.call, "GET", feed), 403)

    def test_a_patch_cannot_guess_a_generated_column(self):
        self.admin.execute("""create table guessed (k int primary key, v int, twice int generated always as (2 * v) stored);
                              insert into guessed values (1, 10); grant update on guessed to ann""")
        rows = self.client("guessed")
        self.assertEqual([self.rejected(rows.row, "PATCH", 1, {"twice": guess}) for guess in (20, 22)], [403, 403])
        self.admin.execute("grant select (twice) on guessed to ann")
        rows.row("PATCH", 1, {"twice": 20})

    def test_a_policy_does_not_ignore_the_case_of_a_role(self):
        self.admin.execute("""
            create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
            create table cased (k int primary key, v int, tenant text collate caseless); grant select on cased to ann;
            insert into cased values (1, 10, 'ann'), (2, 20, 'ANN'); alter table cased enable row level security;
            create policy mine on cased using (tenant = current_user collate "C")""")
        self.assertEqual(self.client("cased").scan(), [(1, 10)])
        with self.assertRaises(psycopg.errors.IndeterminateCollation):
            self.admin.execute("alter policy mine on cased using (tenant = current_user)")
            self.sql.execute("table cased")

    def test_errors_have_no_values(self):
        self.table("failing")
        self.table("bounded", partitions=True)
        self.admin.execute("""
            alter table failing add check (v > 0), add unique (v) deferrable, add exclude using gist (int4range(k * 10, k * 10 + v / 10) with &&);
            create table child (k int references failing); insert into child values (1);
            create view small as select k, v from failing where v < 100 with check option; grant all on child, small to ann""")
        for statement, state in {
                "update failing set v = 0": "23514", "update failing set v = 20 where k = 1": "23505", "insert into failing values (2, 1)": "23505",
                "update failing set v = 200 where k = 1": "23P01", "delete from failing": "23503", "update small set v = 100 where k = 6": "44000",
                "update bounded set k = k + 100": "23514", "insert into bounded values (4, 1)": "23505"}.items():
            with self.assertRaises(psycopg.Error) as caught:
                self.sql.execute(statement)
            self.assertEqual((caught.exception.sqlstate, caught.exception.diag.message_detail), (state, None), statement)

    @marks.observes("plans", "execution")
    def test_plans_use_indexes_and_show_no_counts_of_hidden_rows(self):
        self.table("planned", rows=300)
        self.admin.execute("analyze planned")

        def plan(query):
            return "\n".join(line for line, in self.sql.execute("explain (analyze, timing off, summary off) select count(*) from " + query))

        self.assertIn("using planned_pkey", plan("planned where k = 3"))
        self.assertIn("using planned_v", plan("planned where v = 10 * length(current_user) and tenant ~ 'a'"))
        self.assertIn("Index Join", plan("(values (1), (2)) v (n) join planned on k = n where tenant ~ 'a'"))
        self.assertEqual(plan("planned where tenant = 'secret'"), plan("planned where tenant = 'absent'").replace("absent", "secret"))

    def test_cached_plans_and_results_follow_the_roles(self):
        self.table("cached")
        self.admin.execute("""create role limited; alter policy mine on cached using (k < 5);
                              create policy fewer on cached as restrictive to limited using (k < 3)""")

        def counts(connection):
            return {connection.execute("select count(*) from cached", prepare=prepare).fetchone()[0] for prepare in (False, True, True)}

        with postgres.connect(self.cluster, 2) as neighbor:
            self.assertEqual([counts(neighbor), counts(self.sql)], [{6}, {4}])
            self.admin.execute("grant limited to ann")
            self.assertEqual([counts(self.sql), counts(neighbor)], [{2}, {6}])

    def test_an_old_snapshot_does_not_escape_a_new_policy(self):
        self.admin.execute("create table opened (k int primary key, v int); insert into opened values (1, 1)")
        snapshot = self.database.client.call("GET", "/v1/tables/opened/rows").headers["fs-snapshot"]
        self.sql.execute("begin isolation level repeatable read; select from pg_class")
        self.addCleanup(self.sql.execute, "rollback")
        self.admin.execute("alter table opened enable row level security; grant select on opened to ann")
        self.assertRaises(psycopg.errors.SerializationFailure, self.sql.execute, "select * from opened")
        self.assertEqual(self.rejected(self.client("opened").using({"fs-read": f"snapshot={snapshot}"}).scan), 403)

    def test_only_a_superuser_changes_the_session_user(self):
        for statement in ("set session authorization admin", "select set_config('session_authorization', 'admin', false)"):
            self.assertRaises(InsufficientPrivilege, self.sql.execute, statement)
        self.assertRaises(psycopg.OperationalError, postgres.connect, self.cluster, user="ann", password=self.token,
                          options="-c session_authorization=admin")
        with postgres.connect(self.cluster) as connection:
            connection.execute("set session authorization ann")
            self.assertEqual(connection.info.parameter_status("session_authorization"), "ann")
            connection.execute("discard all")
            self.assertEqual(connection.execute("select session_user, current_user").fetchone(), ("admin", "admin"))

    def test_connection_limit(self):
        self.admin.execute("create role single login connection limit 1")
        login = {"user": "single", "password": self.cluster.make_token("single")}
        with postgres.connect(self.cluster, **login), self.assertRaisesRegex(psycopg.OperationalError, "too many connections"):
            postgres.connect(self.cluster, **login)

    @marks.full
    def test_a_dump_has_the_policies_and_no_hidden_rows(self):
        self.table("dumped")
        self.admin.execute("grant select (v) on dumped to public; create policy two on dumped to ann using (k in (select 1) and v > 0)")

        def dump(login, *options):
            target = postgres.connection_string(self.cluster) + login
            return subprocess.run(["pg_dump", "-t", "dumped", "--inserts", *options, target], capture_output=True, text=True, check=False)

        def statements():
            return "\n".join(line for line in dump("").stdout.splitlines() if not line.startswith("\\"))

        login, before = f" user=ann password={self.token}", statements()
        self.assertIn("row-level security", dump(login).stderr)
        self.assertEqual(dump(login, "--enable-row-security").stdout.count("INSERT INTO"), 3)
        for words in ("CREATE POLICY two", "ENABLE ROW LEVEL SECURITY", "GRANT SELECT(v)"):
            self.assertIn(words, before)
        with postgres.connect(self.cluster) as connection:
            connection.execute("drop table dumped; " + before)
        self.assertEqual(statements(), before)
