"""Tests encodings, the planner's switches, stored settings, templates, sizes, statistics views and channel binding."""

import base64
import socket
import ssl
import struct
import unittest
from pathlib import Path

import marks
import postgres
import psycopg
from client import Database


class Settings(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster

    def setUp(self):
        self.admin = self.connect()

    def connect(self, node=1, **changes):
        return self.enterContext(postgres.connect(self.cluster, node, **changes))

    def row(self, query, connection=None):
        return (connection or self.admin).execute(query).fetchone()

    def assert_fails(self, state, statement, connection=None):
        with self.assertRaises(psycopg.Error) as caught:
            (connection or self.admin).execute(statement)
        self.assertEqual(caught.exception.sqlstate, state, caught.exception)

    def test_all_text_is_converted_for_the_client(self):
        # The second byte of 表 is a backslash.
        for encoding, codec, word in (("LATIN9", "iso8859-15", "é€"), ("SJIS", "shift_jis", "表示")):
            with self.subTest(encoding):
                client = self.connect(client_encoding=encoding)
                client.execute(f"create table {word} ({word} text)")
                client.execute(f"insert into {word} values ('{word}'), (%t), (%b), ((%b::text[])[2])", [word, word, [None, word]])
                with client.cursor().copy(f"copy {word} from stdin") as copy:
                    for byte in f"{word}\n".encode(codec):
                        copy.write(bytes([byte]))
                self.assertEqual(self.admin.execute(f"table {word}").fetchall(), [(word,)] * 5)
                for binary in (False, True):
                    cursor = client.execute(f"select {word}, '\\xe9'::bytea from {word}", binary=binary)
                    self.assertEqual((cursor.description[0].name, cursor.fetchone()), (word, (word, b"\xe9")))
                cursor = client.execute(f"select array[{word}, null], row({word}) from {word}", binary=True)
                self.assertEqual(cursor.fetchone(), ([word, None], (word,)))
                for connection, options in ((client, ""), (self.admin, f"(encoding '{encoding}')")):
                    with connection.cursor().copy(f"copy {word} to stdout {options}") as copy:
                        self.assertEqual(b"".join(copy), f"{word}\n".encode(codec) * 5)
                with self.assertRaisesRegex(psycopg.DataError, word):
                    client.execute(f"select '{word}'::int")
                self.assert_fails("22P05", "select chr(128512)", client)
                client.execute("begin; set client_encoding = utf8; rollback")
                self.assertEqual(self.row(f"table {word}", client), (word,))
        self.assert_fails("22P06", r"select e'\''", client)
        self.assertEqual(self.row(r"select '\', e'表'", client), ("\\", "表"))

    @marks.observes("plans")
    def test_the_switches_change_plans_but_not_results(self):
        self.admin.execute("""create table steered (id int primary key, a int, b int, tags int[]);
            insert into steered select n, n, n, array[n] from generate_series(1, 400) n;
            create index on steered (a); create index on steered using gin (tags); analyze steered""")
        cases = {"seqscan": ("b from steered where a > 0", "Seq Scan"), "indexscan": ("b from steered where id = 1", "steered_pkey"),
                 "indexonlyscan": ("a from steered where a = 1", "Index Only"), "sort": ("b from steered order by a", "Sort"),
                 "bitmapscan": ("b from steered where tags @> '{1}'", "steered_tags_idx"),
                 "hashjoin": ("x.b, y.b from steered x join steered y on x.b = y.a", "Hash"),
                 "nestloop": ("y.b from steered x join steered y on x.b = y.id where x.id = 1", "Index Join")}
        for switch, (query, node) in cases.items():
            with self.subTest(switch), self.admin.transaction():
                self.assertIn(node, str(self.admin.execute(f"explain select {query}").fetchall()))
                expected = self.admin.execute(f"select {query}").fetchall()
                self.admin.execute(f"set local enable_{switch} = off")
                self.assertNotIn(node, str(self.admin.execute(f"explain select {query}").fetchall()))
                self.assertCountEqual(self.admin.execute(f"select {query}").fetchall(), expected)

    def test_the_most_specific_stored_setting_applies_on_every_node(self):
        self.admin.execute("create database tuned")
        self.admin.execute("create user ann password 'a'")
        login = {"user": "ann", "password": "a", "dbname": "tuned"}
        query = "select current_setting(name), source from pg_settings where name = 'work_mem'"
        levels = {"role all": "global", "database tuned": "database", "role ann": "user", "role ann in database tuned": "database user"}
        for size, (target, source) in enumerate(levels.items(), 1):
            self.admin.execute(f"alter {target} set work_mem = '{size}MB'")
            self.assertEqual(self.row(query, self.connect(2, **login)), (f"{size}MB", source))
        ann = self.connect(3, options="-c work_mem=9MB", **login)
        self.assertEqual(self.row(query, ann), ("9MB", "client"))
        for statement in ("alter role all reset all", "alter role admin reset all", "alter database tuned reset all",
                          "alter role ann set session_replication_role = replica", "set deadlock_timeout = 1"):
            self.assert_fails("42501", statement, ann)
        with self.assertRaisesRegex(psycopg.OperationalError, "permission denied"):
            self.connect(options="-c session_replication_role=replica", **login)
        self.assert_fails("22023", "alter role ann set work_mem = lots", ann)
        ann.execute("alter role ann set role = admin")
        self.assertEqual(self.row("select current_user", self.connect(**login)), ("ann",))
        self.admin.execute("drop database tuned with (force)")
        self.admin.execute("drop role ann; alter role all reset work_mem")
        self.assertEqual(self.row("select count(*) from pg_db_role_setting"), (0,))

    def test_the_search_path_skips_schemas_without_usage(self):
        self.admin.execute("""create user bob password 'b'; create schema hidden;
            create table hidden.place as select 'hidden' as name; create table place as select 'public' as name;
            grant select on place, hidden.place to bob""")
        bob = self.connect(2, user="bob", password="b", options="-c search_path=hidden,public")
        for change, schema in (("", "public"), ("grant usage on schema hidden to bob", "hidden"), ("revoke usage on schema hidden from bob", "public")):
            self.admin.execute(change)
            self.assertEqual(bob.execute("select name, current_schema from place", prepare=True).fetchone(), (schema, schema))
        self.assert_fails("42501", "table hidden.place", bob)
        self.assertEqual(self.row("select count(*) from pg_shdepend where refobjid = 'bob'::regrole and deptype = 'a'"), (2,))

    def test_a_copy_of_a_template_is_complete_and_independent(self):
        self.admin.execute("create database model locale 'C'")
        self.admin.execute("create user eve createdb password 'e'")
        eve = self.connect(2, user="eve", password="e")
        query = "select count(*), md5(string_agg(body, '' order by id)) from item"
        with postgres.connect(self.cluster, dbname="model") as model:
            model.execute("""create table item (id serial primary key, n int unique, body text); grant select on item to eve;
                insert into item (n, body) select n, repeat('x', 300) from generate_series(1, 1500) n;
                update item set body = (select string_agg(md5(g::text), '') from generate_series(1, 9000) g) where n = 1""")
            expected = self.row(query, model)
            self.assert_fails("55006", "create database clone template model")
        self.assert_fails("42501", "create database clone template model", eve)
        self.assert_fails("3D000", "create database clone template nothing")
        self.assert_fails("22023", "create database clone template model locale 'C.UTF-8'")
        self.admin.execute("alter database model is_template true allow_connections false")
        with self.assertRaisesRegex(psycopg.OperationalError, "not currently accepting"):
            self.connect(dbname="model")
        self.assert_fails("42809", "drop database model")
        eve.execute("create database clone template model")
        self.admin.execute("alter database model is_template false")
        self.admin.execute("drop database model")
        self.assertEqual(self.row(query, self.connect(3, dbname="clone", user="eve", password="e")), expected)
        clone = self.connect(dbname="clone")
        self.assertEqual(self.row("insert into item default values returning id, current_setting('lc_ctype')", clone), (1501, "C"))
        self.assert_fails("23505", "insert into item (n) values (7)", clone)
        clone.execute("create table later as table item")

    def test_a_cancelled_copy_of_a_template_leaves_no_storage(self):
        self.admin.execute("create database wide")
        with postgres.connect(self.cluster, dbname="wide") as wide:
            wide.execute("".join(f"create table wide{number} as select 1;" for number in range(100)))
        before = self.database.stored_tables()
        self.admin.pgconn.send_query(b"create database unfinished template wide")
        self.database.wait(lambda: self.database.stored_tables() - before, "the copy has begun")
        self.admin.cancel()
        if not self.admin.pgconn.get_result().error_message:
            self.skipTest("the copy finished before it was cancelled")
        self.admin.close()
        self.database.wait(lambda: self.database.stored_tables() <= before, "the storage is removed")

    def test_sizes_follow_the_data(self):
        self.admin.execute("create table sized (id int primary key, n int unique, body text)")
        self.assertEqual(self.row("select pg_total_relation_size('sized')"), (0,))
        self.admin.execute("insert into sized select n, n, repeat('x', 200) from generate_series(1, 2000) n")
        query = "select pg_table_size('sized'), pg_indexes_size('sized'), pg_database_size('filestore')"

        def checkpoints():
            return [Path(f"{self.cluster.path}/n{node}/out").read_text().count("checkpoint finished") for node in (1, 2, 3)]

        def is_plausible():
            table, indexes, database = self.row(query)
            # The rows have about 500 KB, and a page is at least half full.
            return 400_000 < table < 1_100_000 and table % 16_384 == 0 and 10_000 < indexes < table < database

        self.database.wait(is_plausible, "the sizes are plausible")
        earlier = checkpoints()
        self.database.detach(next(name for name in self.database.stored_tables() if name.endswith(".sized")))
        self.database.wait(is_plausible, "a detached table counts once")
        # The detach has caused a checkpoint, so the table's pages are only on disk after a restart.
        self.database.wait(lambda: all(new > old for new, old in zip(checkpoints(), earlier)), "all nodes have a new checkpoint")
        self.admin.close()
        self.cluster.kill_all()
        self.cluster.start()
        self.cluster.wait_ready()
        self.admin = self.connect(options="-c statement_timeout=60s")
        self.assertTrue(is_plausible())
        self.assertEqual(self.row("select count(body) from sized"), (2000,))

    def test_statistics_add_up_the_work_of_all_nodes(self):
        self.admin.execute("create table counted (id int primary key, n int unique, m int)")
        self.admin.execute("insert into counted select n, n from generate_series(1, 10) n")
        self.connect(2).execute("update counted set m = 1 where m is null; analyze counted")
        self.connect(3).execute("delete from counted where n = 1")
        query = """select n_tup_ins, n_tup_upd, n_tup_del, n_live_tup, seq_scan > 0, idx_scan > 0, analyze_count, last_analyze is not null,
            n_dead_tup from pg_stat_user_tables where relname = 'counted'"""
        self.assertEqual(self.row(query), (10, 10, 1, 9, True, True, 1, True, 0))
        self.assertEqual(self.row("select array_agg(indexrelname::text) from pg_stat_user_indexes where relname = 'counted' and idx_scan = 0"),
                         (["counted_pkey"],))
        self.admin.execute("select pg_stat_reset()")
        self.assertEqual(self.row(query), (0, 0, 0, 9, False, False, 0, False, 0))
        self.assert_fails("22012", "select 1 / 0")
        self.assertEqual(self.row("select numbackends >= 3, xact_commit > 0, xact_rollback from pg_stat_database where datname = 'filestore'"),
                         (True, True, 1))

    def test_channel_binding(self):
        self.admin.execute("create user joe password 'j'")
        for mode in ("require", "disable"):
            self.assertEqual(self.row("select user", self.connect(user="joe", password="j", channel_binding=mode)), ("joe",))
        self.assertIn(b"negotiation error", self.scram(b"SCRAM-SHA-256", b"y,,"))
        self.assertIn(b"C08P01", self.scram(b"SCRAM-SHA-256-PLUS", b"n,,"))
        self.assertIn(b"C08P01", self.scram(b"SCRAM-SHA-256-PLUS", b"p=tls-server-end-point,,", bytes(32)))
        self.assertIn(b"C28P01", self.scram(b"SCRAM-SHA-256", b"n,,"))

    def test_tls_records_are_no_larger_than_those_of_postgresql(self):
        messages = [(b"", struct.pack("!i", 3 << 16) + b"user\0admin\0database\0filestore\0\0"), (b"p", self.cluster.token.encode() + b"\0"),
                    (b"Q", b"select repeat('x', 100000)\0"), (b"X", b"")]
        with self.secure_socket() as secure:
            for kind, body in messages:
                secure.sendall(kind + struct.pack("!i", len(body) + 4) + body)
            # Each read returns one record.
            records = list(iter(lambda: secure.recv(1 << 16), b""))
        self.assertTrue(b"x" * 100000 in b"".join(records))
        self.assertLessEqual(max(map(len, records)), 8192)

    def secure_socket(self):
        plain = self.enterContext(socket.create_connection((self.cluster.host, self.cluster.ports[0]), timeout=60))
        plain.sendall(struct.pack("!ii", 8, 80877103))
        self.assertEqual(plain.recv(1), b"S")
        context = ssl.create_default_context(cafile=f"{self.cluster.path}/ca/nodes.pem")
        return context.wrap_socket(plain, server_hostname=self.cluster.host)

    def scram(self, mechanism, header, certificate_hash=b""):
        """Returns the error that ends an exchange with a wrong proof."""
        with self.secure_socket() as secure, secure.makefile("rb") as replies:
            def exchange(kind, body):
                secure.sendall(kind + struct.pack("!i", len(body) + 4) + body)
                kind, length = struct.unpack("!ci", replies.read(5))
                return kind, replies.read(length - 4)

            exchange(b"", struct.pack("!i", 3 << 16) + b"user\0joe\0\0")
            first = header + b"n=,r=abc"
            kind, body = exchange(b"p", mechanism + b"\0" + struct.pack("!i", len(first)) + first)
            if kind == b"E":
                return body
            fields = [b"c=" + base64.b64encode(header + certificate_hash), body[4:].split(b",")[0], b"p=" + base64.b64encode(bytes(32))]
            return exchange(b"p", b",".join(fields))[1]
