"""Tests that the paths to a table outside SQL's plans apply today's privileges, in the table's own database (Docs/Decisions/0262)."""

import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import re
import subprocess
import tempfile
import urllib.parse

import grpc
from psycopg.errors import SerializationFailure, UndefinedFunction

import postgres
import test_grpc
from client import REPEATABLE_READ, NODES, Database, Problem, TransactionCase
from cluster import FSCLUSTER
from test_changes import Feed, etag
from test_leases import Lease


class TableGate(TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster, cls.client = cls.database.cluster, cls.database.client
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.sql.execute("create role eve login in role fs_changes; create role reader login in role fs_changes, pg_read_all_data")
        cls.token = cls.cluster.make_token("eve")
        cls.eve, cls.reader = (cls.client.using({"authorization": f"Bearer {token}"}) for token in (cls.token, cls.cluster.make_token("reader")))

    # -- another database

    def other_database(self, name):
        """Creates a database with the table `t`, which everybody may read. Returns a session in it."""
        self.sql.execute(f"create database {name}")
        session = self.enterContext(postgres.connect(self.cluster, dbname=name))
        session.execute("create table t (k int primary key, v text); insert into t values (1, 'first'); grant select on t to public")
        return session

    def bookmark(self, client, name, **fields):
        self.addCleanup(self.cluster.call, "DELETE", f"/v1/bookmarks/{urllib.parse.quote(name, safe='')}")
        return client.call("POST", "/v1/bookmarks", {"name": name, **fields}).json

    def close(self, name):
        self.sql.execute(f"revoke connect on database {name} from public")

    def lines(self, client, query, path="/v1/changes"):
        """Returns the text of a feed up to its end, and whether it has been denied or aborted."""
        with contextlib.closing(Feed(client, query, path)) as feed:
            return self.rest(feed)

    def rest(self, feed):
        if feed.response.status != 200:
            return feed.response.read().decode(), feed.response.status == 403
        text = ""
        try:
            for line in feed:
                text += json.dumps(line)
                if "secret" in text:
                    break
        except ConnectionError:
            return text, True
        return text, False

    def assert_denied(self, result, what):
        self.assertEqual(("secret" in result[0], result[1]), (False, True), (what, result[0]))

    def test_feeds_and_watches_need_connect_on_the_database_of_their_table(self):
        session, inside = self.other_database("closed"), {"fs-database": "closed"}
        start = self.bookmark(self.eve.using(inside), "own", table="t")["cursor"]
        self.bookmark(self.client.using(inside), "foreign", table="t")
        self.bookmark(self.client, "everything")
        stored, = (name for name in self.database.stored_tables() if name.endswith(".t") and self.is_in(name, inside))
        self.close("closed")
        session.execute("insert into t values (2, 'secret')")
        for query in ("bookmark=own", "bookmark=foreign", "bookmark=foreign&snapshot=true", f"table={stored}&snapshot=true",
                      f"table={stored}&after={start}"):
            self.assert_denied(self.lines(self.eve, query + "&follow=false"), query)
        self.assert_denied(self.lines(self.eve, f"table={stored}&snapshot=true&follow=false", "/v1/watch"), "a watch")
        self.fails("forbidden", lambda: self.bookmark(self.eve, "later", table=stored))
        self.fails("forbidden", self.eve.using(inside).call, "GET", "/v1/shards?table=t")
        self.assert_denied(self.lines(self.reader, "bookmark=everything&follow=false"), "all tables")
        text, denied = self.lines(self.reader.using({"fs-schema": "elsewhere"}), "bookmark=everything&follow=false")
        self.assertEqual(("secret" in text, denied), (False, False))

        authority = grpc.ssl_channel_credentials(pathlib.Path(f"{self.cluster.path}/ca/nodes.pem").read_bytes())
        with grpc.secure_channel(f"127.0.0.1:{self.cluster.ports[1]}", authority, [("grpc.enable_http_proxy", 0)]) as channel:
            request = test_grpc.fs.WatchRequest(bookmark="own", no_follow=True)
            with self.assertRaises(grpc.RpcError) as caught:
                list(test_grpc.services.ChangesStub(channel).Watch(request, metadata=[("authorization", f"Bearer {self.token}")]))
            self.assertEqual(caught.exception.code(), grpc.StatusCode.PERMISSION_DENIED)

        self.sql.execute("grant connect on database closed to eve")
        self.assertIn("secret", self.lines(self.eve, "bookmark=own&follow=false")[0])
        self.assertTrue(self.eve.using(inside).call("GET", "/v1/shards?table=t").json["shards"])

    def is_in(self, stored, scope):
        shard = self.client.using(scope).call("GET", "/v1/shards?table=t").json["shards"][0]["id"]
        return self.client.using({"fs-schema": "fs_storage"}).call("GET", f"/v1/shards?table={stored}").json["shards"][0]["id"] == shard

    def test_revoking_connect_ends_open_feeds_and_watches(self):
        session, inside = self.other_database("closing"), {"fs-database": "closing"}
        self.bookmark(self.eve.using(inside), "following", table="t")
        stored, = (name for name in self.database.stored_tables() if name.endswith(".t") and self.is_in(name, inside))
        feeds = [Feed(self.eve, "bookmark=following"), Feed(self.eve, f"table={stored}", "/v1/watch"), Feed(self.eve.using(inside), "table=t")]
        written = etag(self.client.using(inside).on("t").put(2, "second"))
        for feed in feeds:
            self.addCleanup(feed.close)
            self.assertEqual(len(feed.through(written)[0]), 1)
        self.close("closing")
        session.execute("insert into t values (3, 'secret')")
        for position, feed in enumerate(feeds):
            self.assert_denied(self.rest(feed), position)

    def test_dropping_a_database_does_not_open_its_last_changes(self):
        session = self.other_database("gone")
        self.close("gone")
        self.sql.execute("create role trusted login in role fs_changes, pg_read_all_data; grant connect on database gone to trusted")
        self.bookmark(self.client.using({"fs-database": "gone"}), "last", table="t")
        session.execute("insert into t values (2, 'secret')")
        session.close()
        self.sql.execute("drop database gone with (force)")
        self.assert_denied(self.lines(self.reader, "bookmark=last&follow=false"), "pg_read_all_data")
        trusted = self.client.using({"authorization": f"Bearer {self.cluster.make_token('trusted')}"})
        self.assertIn("secret", self.lines(trusted, "bookmark=last&follow=false")[0])

    # -- old snapshots

    def secret_table(self, name, more=""):
        """Creates a table with one row, and returns the header for a snapshot that has that row."""
        self.sql.execute(f"""create table {name} (k int primary key, v int, hidden text); create index {name}_hidden on {name} (hidden);
                             insert into {name} values (1, 10, 'secret'); {more}""")
        snapshot = self.client.call("POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        self.addCleanup(self.client.call, "DELETE", f"/v1/snapshots/{snapshot}")
        return {"fs-read": f"snapshot={snapshot}"}

    def test_an_old_snapshot_does_not_show_a_dropped_column(self):
        old = self.secret_table("narrowed")
        transaction = self.eve.begin(REPEATABLE_READ)
        self.sql.execute("alter table narrowed drop hidden; alter table narrowed add hidden text; grant select on narrowed to eve")
        rows, row = "/v1/tables/narrowed/rows", {"k": 1, "v": 10}
        for reader in (self.eve.using(old), self.eve.using(old).via(2), transaction):
            self.assertEqual(reader.call("GET", rows + "/1").json, row)
            self.assertEqual(reader.call("GET", rows).json["rows"], [row])
            self.assertEqual(reader.using({"accept": "application/x-ndjson"}).call("GET", rows).json, row)
            self.assertEqual(reader.call("POST", "/v1/lookup", {"table": "narrowed", "keys": [1]}).json["rows"], [row])
            self.fails("forbidden", reader.call, "GET", rows + "/1?columns=hidden")
            self.fails("forbidden", reader.call, "GET", rows + "?columns=k&index=narrowed_hidden&prefix=sec")
        transaction.rollback()
        self.assertEqual(self.client.using(old).call("GET", rows + "/1").json["hidden"], "secret")

    def test_an_old_snapshot_does_not_show_a_table_that_is_gone(self):
        self.sql.execute("create schema private")
        cases = [
            ("moved", "grant select on moved to eve", "alter table moved set schema private", self.eve),
            ("taken", "alter table taken owner to eve", "alter table taken owner to admin", self.eve),
            ("recreated", "", "drop table recreated; create table recreated (k int primary key)", self.reader)]
        for name, before, change, reader in cases:
            old = reader.using(self.secret_table(name, before)).on(name)
            self.assertEqual(old.get(1), 10)
            self.sql.execute(change)
            with self.subTest(name):
                self.fails("forbidden", old.get, 1)
                self.fails("forbidden", old.scan)

    def test_a_new_grant_does_not_apply_to_the_definitions_of_an_old_transaction(self):
        self.secret_table("staff", "create view names as select k, hidden from staff")
        sessions = [self.enterContext(postgres.connect(self.cluster, node, user="eve", password=self.token)) for node in NODES]
        for session in sessions:
            session.execute("begin isolation level repeatable read; select from pg_class limit 1")
        self.sql.execute("""create or replace view names as select k, ''::text as hidden from staff; alter table staff drop hidden;
                            grant select on staff, names to eve""")
        self.assertEqual(sessions[0].execute("select k, v from staff").fetchall(), [(1, 10)])
        for session, query in zip(sessions, ("table staff", "table names", "select from staff where hidden = 'secret'")):
            with self.subTest(query):
                self.assertRaises(SerializationFailure, session.execute, query)
            session.execute("rollback")
        self.assertEqual(sessions[0].execute("table staff").fetchall(), [(1, 10)])

    def test_old_definitions_are_hidden_behind_owners_and_parents_too(self):
        self.sql.execute("""
            create table source as select 1 as k, 'secret'::text as hidden;
            create view below as table source; create view above as table below;
            create table wide as table source;
            create function wide_rows() returns setof text security definer language sql as 'select w::text from wide w';
            revoke all on function wide_rows from public;
            create table parted (like source) partition by list (k); create table part partition of parted default;
            create table parent (like source); create table child () inherits (parent);
            create table rotated (like source) partition by list (k); create table oldest partition of rotated default;
            insert into part table source; insert into child table source""")
        queries = {"table above": [(1, "")], "select wide_rows()": [("(1)",)], "table parted": [], "table parent": []}
        sessions = [self.enterContext(postgres.connect(self.cluster, user="eve", password=self.token)) for _ in queries]
        for session in sessions:
            session.execute("begin isolation level repeatable read; select from pg_class limit 1")
        self.sql.execute("""
            create or replace view below as select k, ''::text as hidden from source; alter table wide drop hidden;
            alter table parted detach partition part; alter table child no inherit parent; drop table oldest;
            grant select on above, parted, parent, rotated to eve; grant execute on function wide_rows to eve""")
        for session, (query, rows) in zip(sessions, queries.items()):
            with self.subTest(query):
                self.assertEqual(session.execute("table rotated").fetchall(), [])
                self.assertRaises(SerializationFailure, session.execute, query)
                session.execute("rollback")
                self.assertEqual(session.execute(query).fetchall(), rows)

    def test_old_definitions_cannot_be_copied_into_a_new_table(self):
        self.sql.execute("""create table original as select 1 as k, 'secret'::text as hidden; create table pruned as table original;
                            create view masked as table original; create schema copies authorization eve;
                            create materialized view copies.stored as table masked with no data;
                            alter materialized view copies.stored owner to eve""")
        statements = ["create table copies.a as table pruned", "select * into temporary b from masked", "refresh materialized view copies.stored"]
        sessions = [self.enterContext(postgres.connect(self.cluster, user="eve", password=self.token)) for _ in statements]
        for session in sessions:
            session.execute("begin isolation level repeatable read; select from pg_class limit 1")
        self.sql.execute("""alter table pruned drop hidden; create or replace view masked as select k, ''::text as hidden from original;
                            grant select on pruned, masked to eve""")
        for session, statement in zip(sessions, statements):
            with self.subTest(statement):
                self.assertRaises(SerializationFailure, session.execute, statement)
                session.execute("rollback")
                session.execute(statement)
        self.assertEqual(sessions[0].execute("select * from copies.a, copies.stored").fetchall(), [(1, 1, "")])

    def test_an_old_snapshot_does_not_show_a_dropped_attribute(self):
        self.sql.execute("create type person as (age int, hidden text); create type team as (members person[])")
        old = self.secret_table("teams", "alter table teams add t team; update teams set t = row(array[(1, 'secret')::person])")
        session = self.enterContext(postgres.connect(self.cluster, user="eve", password=self.token))
        session.execute("begin isolation level repeatable read; select from pg_class limit 1")
        self.sql.execute("alter type person drop attribute hidden; grant select on teams to eve")
        self.fails("forbidden", self.eve.using(old).call, "GET", "/v1/tables/teams/rows/1")
        self.assertRaises(SerializationFailure, session.execute, "select t from teams")
        session.execute("rollback")
        self.assertEqual(session.execute("select t::text from teams").fetchall(), [('("{(1)}")',)])

    def test_dropping_or_changing_a_function_does_not_open_its_old_version(self):
        self.sql.execute("create table guarded as select 'secret'::text as hidden; create role powerless; create schema closed_off")
        changes = ["drop function {f}", "drop function {f}; create function {f}() returns text return ''",
                   "alter function {f} security invoker; grant execute on function {f} to eve",
                   "alter function {f} owner to powerless; grant execute on function {f} to eve",
                   "alter function {f} set search_path = pg_catalog, pg_temp; grant execute on function {f} to eve",
                   "alter function {f} set schema closed_off; grant execute on function closed_off.{f} to eve"]
        calls = ["select {f}()", "do $$ begin raise '%', {f}(); end $$"]
        cases = [(f"lending_{number}", change, call) for number, (change, call) in enumerate(itertools.product(changes, calls))]
        cases.append(("kept", "grant execute on function {f} to eve", "select {f}()"))
        for name, _, _ in cases:
            self.sql.execute(f"""create function {name}() returns text security definer language sql as 'table public.guarded';
                                 revoke all on function {name} from public""")
        sessions = [self.enterContext(postgres.connect(self.cluster, user="eve", password=self.token)) for _ in cases]
        for session in sessions:
            session.execute("begin isolation level repeatable read; select from pg_class limit 1")
        self.sql.execute("; ".join(change.format(f=name) for name, change, _ in cases))
        self.assertEqual(sessions.pop().execute("select kept(); rollback").fetchall(), [("secret",)])
        for session, (name, change, call) in zip(sessions, cases):
            with self.subTest(change=change, call=call):
                self.assertRaises(SerializationFailure, session.execute, call.format(f=name))
            session.execute("rollback")

    def test_a_running_statement_cannot_call_a_function_that_is_dropped(self):
        self.sql.execute("""
            create function lent() returns text security definer return 'secret'; revoke all on function lent from public;
            create function patient() returns text stable language plpgsql as $$
              begin perform pg_advisory_xact_lock(1); return lent(); end $$""")
        session, holder = (self.enterContext(postgres.connect(self.cluster, user="eve", password=self.token)) for _ in range(2))
        with concurrent.futures.ThreadPoolExecutor() as pool, holder.transaction():
            holder.execute("select pg_advisory_xact_lock(1)")
            call = pool.submit(session.execute, "select patient()")
            self.cluster.wait(lambda: self.sql.execute("select from pg_locks where not granted").fetchall(), "the statement waits")
            self.sql.execute("drop function lent")
        # The server may repeat the statement.
        self.assertRaises((SerializationFailure, UndefinedFunction), call.result)

    # -- monitoring

    def test_only_a_superuser_sees_the_keys_that_requests_wait_for(self):
        self.sql.execute("create table awaited (k text primary key); insert into awaited values ('secret'); create role monitor login in role pg_monitor")
        monitor = self.client.using({"authorization": f"Bearer {self.cluster.make_token('monitor')}"})
        waiter = self.enterContext(postgres.connect(self.cluster))
        with concurrent.futures.ThreadPoolExecutor() as pool, self.sql.transaction():
            self.sql.execute("select from awaited for update")
            pool.submit(waiter.execute, "delete from awaited")
            self.cluster.wait(lambda: [wait["key"] for wait in self.database.lock_waits()] == ["secret"], "the deletion waits")
            waits = [wait for node in NODES for wait in monitor.via(node).call("GET", "/v1/transactions").json["lock_waits"]]
        self.assertEqual([(wait["table"], wait.get("key")) for wait in waits], [("awaited", None)])

    # -- conflicts

    def test_only_a_superuser_sees_the_key_of_a_conflict(self):
        self.sql.execute("""
            create table seen (k text primary key, v int); create table own (k int primary key, v int); grant all on seen, own to eve;
            alter table seen enable row level security; create policy visible on seen using (v = 1);
            create table masks (k text primary key, v int); insert into masks values ('secret1', 1), ('secret2', 2);
            grant select (v), update (v) on masks to eve;
            create table heads (k int primary key); insert into heads values (1); grant all on heads to eve;
            create table tails (k text primary key, v int references heads on delete cascade); insert into tails values ('secret', 1);
            create role chief login superuser""")
        numbers = itertools.count()
        insert = "insert into seen values ('secret{}', 0)"
        cases = [("serializable", "table seen", insert, "insert into own values (0, 0); commit", "seen"),
                 ("repeatable read", "table heads", "update masks set v = v", "update masks set v = v", "masks"),
                 ("repeatable read", "table heads", "update tails set v = v", "delete from heads", "tails")]

        def check(text, table, is_superuser):
            self.assertIn(f"of table {table},", text)
            self.assertEqual("secret" in text, is_superuser, text)

        # A node shows the key only if it has cached the table's definition.
        for node in NODES:
            self.client.via(node).on("seen").scan()
        for user in ("chief", "eve"):
            token = self.cluster.make_token(user)
            session = self.enterContext(postgres.connect(self.cluster, 2, user=user, password=token))
            for isolation, read, change, write, table in cases:
                with self.subTest(user=user, table=table):
                    session.execute(f"rollback; begin isolation level {isolation}; {read}")
                    self.sql.execute(change.format(next(numbers)))
                    with self.assertRaises(SerializationFailure) as caught:
                        session.execute(write)
                    check(caught.exception.diag.message_detail, table, user == "chief")
            session.execute("rollback")
            for node in NODES:
                with self.subTest(user=user, node=node):
                    transaction = self.client.using({"authorization": f"Bearer {token}"}).on("seen").begin()
                    transaction.scan()
                    self.sql.execute(insert.format(next(numbers)))
                    transaction.on("own").put(0, 0)
                    check(json.dumps(self.fails("serialization-failure", transaction.via(node).commit).json), "seen", user == "chief")

    # -- leases

    def test_a_lease_deletes_only_rows_that_were_deletable_as_they_committed(self):
        self.sql.execute("""
            create table drafts (k int primary key, v int); create table approvals (k int primary key, v int);
            alter table drafts enable row level security; grant all on drafts, approvals to eve;
            create policy reads on drafts for select using (true); create policy inserts on drafts for insert with check (true);
            create policy updates on drafts for update using (true); create policy deletes on drafts for delete using (v < 10);
            create function approve() returns trigger language plpgsql as $$ begin update drafts set v = new.v where k = new.k; return new; end $$;
            create constraint trigger approve after insert on approvals initially deferred for each row execute function approve()""")
        lease, drafts = Lease(self.eve), self.eve.on("drafts")
        transaction = drafts.begin()
        lease.attaching(transaction).write(dict.fromkeys(range(1, 7), 1))
        transaction.row("PATCH", 2, {"v": 2})
        transaction.row("PATCH", 3, {"v": 10})
        transaction.delete(4)
        transaction.put(4, 10)
        transaction.on("approvals").put(5, 10)
        transaction.call("POST", "/v1/batch", {"operations": [drafts.operation("increment", 6, by={"v": 9})]})
        transaction.commit()
        lease.attaching(drafts).batch(drafts.operation("put", 7, row={"v": 1}), drafts.on("approvals").operation("put", 7, row={"v": 10}))
        # The rows that have passed the policy are not tested again.
        self.sql.execute("alter policy deletes on drafts using (v = 2)")
        lease.revoke()
        self.assertEqual(drafts.scan(), [(key, 10) for key in range(3, 8)])

    # -- advice

    def test_an_advised_command_does_only_what_it_says(self):
        self.sql.execute("create table doomed (k int primary key); grant select on doomed to eve")
        names = ["x; touch owned #", "--help", "it's $(touch owned)", "a`touch owned`\\'", "line\ntouch owned\x1b[2K\u202e"]
        for name in names:
            self.bookmark(self.eve, name, table="doomed")
        self.sql.execute("truncate doomed")

        def advice():
            warnings = self.client.call("GET", "/v1/warnings?snapshot_age=1").json["warnings"]
            return {f"{one['cause']} {one['remedy']}" for one in warnings if "of user eve" in one["cause"]}

        def left():
            return len(self.eve.call("GET", "/v1/bookmarks").json["bookmarks"])

        followed, directory = set(), self.enterContext(tempfile.TemporaryDirectory())
        # Only the bookmark that is furthest behind has a warning.
        while count := left():
            found = set()
            self.cluster.wait(lambda: found.update(advice() - followed) or found, "a bookmark has a warning")
            text = found.pop()
            followed.add(text)
            command = re.search(r"run `(fscluster bookmarks drop .*)`\.$", text, re.DOTALL)[1]
            script = f'fscluster() {{ "$0" "$1" "$2" --directory "{self.cluster.path}" "${{@:3}}"; }}; {command}'
            subprocess.run(["bash", "-c", script, FSCLUSTER], cwd=directory, capture_output=True, timeout=60)
            self.assertEqual((list(pathlib.Path(directory).iterdir()), left(), text.isprintable()), ([], count - 1, True), text)
        self.assertEqual(len(followed), len(names))

    def test_the_advice_to_grant_a_role_quotes_the_name(self):
        self.sql.execute('create role "-x; y" login')
        caller = self.client.using({"authorization": f"Bearer {self.cluster.make_token('-x; y')}"})
        with self.assertRaises(Problem) as caught:
            caller.call("GET", "/v1/warnings")
        self.assertIn("`fscluster grant pg_monitor --to='-x; y'`", caught.exception.json["detail"])
