"""Generated changes of values with 2 to 64 KiB, which are compressed and stored outside their rows (Decision 0350).

The tables are compared with a model. Node 2 and node 3 read and write too, so most statements send requests.
"""

import base64
import concurrent.futures
import json
import random
import unittest

from psycopg import errors
from psycopg.types.json import Jsonb

import marks
import postgres
from client import NODES, Database

SIZES = (0, 300, 1000, 2000, 2100, 3000, 3950, 4100, 8000, 20_000, 65_000, 66_000)
COLUMNS = "id int, n int not null default 0, body text, data bytea, doc jsonb, numbers int[], primary key (id)"
VALUES = ("body", "data", "doc", "numbers")


def generate(source, column):
    """Returns a value that is a run, is noise, or has some of each."""
    if source.random() < 0.25:
        return None
    size = source.choice(SIZES) + source.randrange(40)
    noise = int(size * source.choice((0, 0.1, 0.5, 1)))
    parts = [source.randbytes(noise), b"\x01" * (size - noise)]
    source.shuffle(parts)
    data = b"".join(parts)
    text = base64.b64encode(data).decode()[:size]
    return {
        "body": text, "data": data, "doc": {"kind": size % 3, "lines": [text[start:start + 200] for start in range(0, size, 200)]},
        "numbers": list(data[:size // 8])}[column]


def parameter(value):
    return Jsonb(value) if isinstance(value, dict) else value


class Case(unittest.TestCase):
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys(NODES, cls.settings))
        cls.sessions = [cls.enterClassContext(postgres.connect(cls.database.cluster, node)) for node in NODES]
        cls.sql = cls.sessions[0]

    def stored_rows(self, table):
        """Returns the sizes of the rows and of the chunks in a table's storage."""
        client = self.database.client.using({"fs-schema": "fs_storage", "accept": "application/x-ndjson"})
        lines = client.call("GET", f"/v1/tables/{self.database.client.stored_name(table)}/rows").body.splitlines()
        pairs = [[base64.b64decode(row[name]) for name in ("key", "value")] for row in map(json.loads, lines)]
        return [len(value) for key, value in pairs if key[0] != 0xFF], [len(value) for key, value in pairs if key[0] == 0xFF]

    def assert_intact(self):
        """The check compares the chunks with the pointers, and so finds those that belong to no row."""
        self.database.cluster.run_fscluster("check")


class Generated(Case):
    def change(self, session, table, model, source):
        """Makes a random change of the table and of the model, which maps each id to the other columns."""
        ids = source.sample(range(24), source.choice((1, 1, 5)))
        column = source.choice(VALUES)
        value = generate(source, column)
        found = [id for id in ids if id in model]
        rows = {id: {"n": 0, **{name: generate(source, name) for name in VALUES}} for id in ids}
        listed = ", ".join(["(%s, 0, %s, %s, %s, %s::int[])"] * len(ids))
        parameters = [item for id, row in rows.items() for item in (id, *(parameter(row[name]) for name in VALUES))]
        match source.randrange(8):
            case 0 | 1:
                session.execute(f"insert into {table} values {listed} on conflict do nothing", parameters)
                model.update({id: row for id, row in rows.items() if id not in model})
            case 2:
                session.execute(f"insert into {table} values {listed} on conflict (id) do update set {column} = excluded.{column}", parameters)
                model.update({id: {**model[id], column: row[column]} if id in model else row for id, row in rows.items()})
            case 3:
                session.execute(f"update {table} set {column} = %s where id = any(%s)", [parameter(value), ids])
                model.update({id: {**model[id], column: value} for id in found})
            case 4:
                session.execute(f"update {table} set n = n + 1 where id = any(%s)", [ids])
                model.update({id: {**model[id], "n": model[id]["n"] + 1} for id in found})
            case 5:
                returned = session.execute(f"delete from {table} where id = any(%s) returning id, {column}", [ids]).fetchall()
                self.assertTrue(dict(returned) == {id: model.pop(id)[column] for id in found})
            case 6 if model and ids[0] not in model:
                old = source.choice(sorted(model))
                session.execute(f"update {table} set id = %s where id = %s", [ids[0], old])
                model[ids[0]] = model.pop(old)
            case 7:
                session.execute(f"""merge into {table} using unnest(%s::int[]) k on id = k
                                    when matched and n > 1 then delete when matched then update set body = body || 'z'""", [ids])
                for id in found:
                    row = model.pop(id)
                    if row["n"] <= 1:
                        model[id] = {**row, "body": None if row["body"] is None else row["body"] + "z"}

    def compare(self, session, table, model):
        rows = session.execute(f"select id, n, {', '.join(VALUES)} from {table}", binary=True).fetchall()
        found = {id: dict(zip(("n", *VALUES), rest)) for id, *rest in rows}
        self.assertEqual([id for id in sorted({*found, *model}) if found.get(id) != model.get(id)], [])
        expected = sorted(id for id, row in model.items() if row["doc"] and row["doc"]["kind"] == 1)
        for condition in ("doc->>'kind' = '1'", """doc @> '{"kind": 1}'"""):
            self.assertEqual([id for id, in session.execute(f"select id from {table} where {condition} order by id")], expected)
        counts = session.execute(f"select count(*), count(body) from {table}").fetchone()
        self.assertEqual(counts, (len(model), sum(row["body"] is not None for row in model.values())))

    def run_changes(self, table, transactions, seed):
        source, model = random.Random(seed), {}
        for number in range(transactions):
            session, changed = source.choice(self.sessions), dict(model)
            session.execute(f"begin isolation level {source.choice(('read committed', 'repeatable read', 'serializable'))}")
            self.change(session, table, changed, source)
            session.execute("savepoint s")
            saved = dict(changed)
            for _ in range(source.randrange(3)):
                self.change(session, table, changed, source)
            if source.random() < 0.3:
                session.execute("rollback to s")
                changed = saved
            if number % 5 == 0:
                self.compare(session, table, changed)
            commits = source.random() < 0.8
            session.execute("commit" if commits else "rollback")
            model = changed if commits else model
        for session in self.sessions:
            self.compare(session, table, model)
        self.assert_intact()

    def test_a_table_with_indexes_on_its_values(self):
        self.sql.execute(f"""
            create table indexed ({COLUMNS}, check (length(body) + n >= 0));
            create index on indexed (md5(data)); create index on indexed ((doc->>'kind'), n)""")
        self.run_changes("indexed", 20, seed=1)

    def test_partitions_with_a_trigger(self):
        self.sql.execute(f"""
            create table parted ({COLUMNS}) partition by range (id);
            create table low partition of parted for values from (0) to (12);
            create table high partition of parted default;
            create function pass() returns trigger language plpgsql as 'begin return coalesce(new, old); end';
            create trigger pass before insert or update or delete on high for each row execute function pass()""")
        self.run_changes("parted", 20, seed=2)

    @marks.full
    def test_chunks_in_another_shard(self):
        self.sql.execute(f"create table divided ({COLUMNS})")
        stored = self.database.client.stored_name("divided")
        self.database.detach(stored)
        self.database.split(stored, 0, base64.urlsafe_b64encode(b"\xff").decode().rstrip("="))
        self.run_changes("divided", 150, seed=3)


class Documents(Case):
    def load(self, table, count):
        """The text of each row has about 20 KB."""
        self.sql.execute(f"create table {table} (id int primary key, n int, body text)")
        self.sql.execute(f"insert into {table} select g, 0, repeat(md5(g::text), 625) from generate_series(1, {count}) g")

    def test_a_load_stores_small_rows_and_small_chunks(self):
        self.load("loaded", 1200)
        self.sessions[1].execute("update loaded set n = 1")
        rows, chunks = self.stored_rows("loaded")
        self.assertEqual((len(rows), len(chunks)), (1200, 1200))
        self.assertLess(max(rows + chunks), 100)
        for session in self.sessions:
            self.assertEqual(session.execute("select count(*) from loaded where body = repeat(md5(id::text), 625)").fetchone(), (1200,))
        self.sessions[2].execute("create index concurrently on loaded (left(body, 5))")
        self.assert_intact()
        self.sessions[1].execute("delete from loaded where id > 100")
        self.assertEqual(len(self.stored_rows("loaded")[1]), 100)

    def test_pages_lookups_and_feeds_have_the_value_of_each_row(self):
        self.load("served", 120)
        expected = dict(self.sql.execute("select id, body from served").fetchall())
        client = self.database.client.via(2)
        stream = client.using({"accept": "application/x-ndjson"}).call("GET", "/v1/tables/served/rows").body.splitlines()
        self.assertTrue({row["id"]: row["body"] for row in map(json.loads, stream)} == expected)
        found = client.call("POST", "/v1/lookup", {"table": "served", "keys": [7, 999, 3, 7]}).json["rows"]
        self.assertTrue([row and row["body"] for row in found] == [expected[7], None, expected[3], expected[7]])
        client.call("POST", "/v1/subscriptions", {"name": "late", "table": "served"})
        self.addCleanup(client.call, "DELETE", "/v1/subscriptions/late")
        self.sql.execute("update served set n = 1")
        self.sql.execute("delete from served where id % 10 = 0")
        lines = map(json.loads, client.call("GET", "/v1/changes?follow=false&subscription=late").body.splitlines())
        updates = {line["key"]: (line["before"]["body"], line["after"]["body"]) for line in lines if line.get("op") == "u"}
        self.assertTrue(updates == {id: (body, body) for id, body in expected.items()})

    def test_concurrent_updates_read_the_latest_value(self):
        self.load("contended", 3)

        def append(session):
            for _ in range(10):
                try:
                    session.execute("update contended set body = body || 'z', n = n + 1 where body like '%'")
                except errors.SerializationFailure:
                    # An election has ended the locks.
                    pass

        with concurrent.futures.ThreadPoolExecutor(len(self.sessions)) as pool:
            list(pool.map(append, self.sessions))
        rows = self.sql.execute("select n > 0, body = repeat(md5(id::text), 625) || repeat('z', n) from contended").fetchall()
        self.assertEqual(rows, [(True, True)] * 3)
        self.assertEqual(len(self.stored_rows("contended")[1]), 3)


class Features(Case):
    """Each value has 20 KB and depends on its key, so a null or the value of another row is noticed."""

    settings = {"FILESTORED_HISTORY_RETENTION": "15m"}
    BODY = "repeat(md5(id::text), 625)"
    ROWS = 40

    def load(self, table, options=""):
        self.sql.execute(f"create table {table} (id int primary key, n int, ends timestamptz, body text) {options}")
        self.sql.execute(f"insert into {table} select id, 0, null, {self.BODY} from generate_series(1, {self.ROWS}) id")
        return self.sql.execute("select fs_last_commit()").fetchone()[0]

    def assert_rows(self, source, ids=range(1, ROWS + 1)):
        for session in self.sessions:
            found = session.execute(f"select id, body = {self.BODY} from {source} order by id").fetchall()
            self.assertEqual(found, [(id, True) for id in ids])

    def test_expiry_gives_the_value_to_a_trigger_and_an_index_and_removes_its_chunks(self):
        self.load("expiring", "with (expiry_column = 'ends')")
        self.sql.execute("""
            create index on expiring (md5(body));
            create table expired (id int, body text);
            create function keep() returns trigger language plpgsql as 'begin insert into public.expired values (old.id, old.body); return old; end';
            create trigger keep after delete on expiring for each row execute function keep()""")
        self.sql.execute("update expiring set ends = now() - interval '1 hour' where id > 10")
        self.database.wait(lambda: self.sql.execute("select count(*) from expiring").fetchone() == (10,), "the rows expire", 120)
        self.assert_rows("expiring", range(1, 11))
        self.assert_rows("expired", range(11, self.ROWS + 1))
        self.assertEqual(len(self.stored_rows("expiring")[1]), 10)
        self.assert_intact()

    def test_the_past_and_an_undo_have_the_values_that_were_replaced(self):
        point = self.load("undone")
        self.sql.execute("update undone set body = body || 'z' where id % 3 = 0; update undone set n = 1; delete from undone where id % 3 = 1")
        self.assert_rows(f"fs_as_of(null::undone, {point})")
        self.database.cluster.run_fscluster("restore", "--table", "undone", "--to", str(point), "--as", "restored")
        self.assert_rows("restored")
        self.assert_intact()

    def test_a_follower_serves_the_values(self):
        self.load("followed")
        self.sql.execute("update followed set body = body || 'z' where id % 2 = 0")
        expected = dict(self.sql.execute("select id, body from followed").fetchall())
        for node in NODES:
            client = self.database.client.via(node).using({"fs-read": "follower"})

            def is_current():
                # A follower can lag, but a row that it has comes with its value.
                rows = client.call("GET", "/v1/tables/followed/rows").json["rows"]
                self.assertTrue(all(row["body"].rstrip("z") == expected[row["id"]].rstrip("z") for row in rows))
                return {row["id"]: row["body"] for row in rows} == expected

            self.database.wait(is_current, f"n{node} has the update")
            self.assertTrue(client.call("GET", "/v1/tables/followed/rows/2").json["body"] == expected[2])

    def test_a_distributed_table_keeps_its_values_when_rows_move(self):
        self.load("spread")
        self.sql.execute("call fs_distribute('{spread:id}', groups => 2)")
        self.assert_rows("spread")
        self.sessions[1].execute("update spread set id = id + 100")
        self.sessions[2].execute("update spread set id = id - 100, n = 1")
        self.assert_rows("spread")
        self.assert_intact()

    def test_an_online_rewrite_copies_values_and_mirrors_their_changes(self):
        self.load("rewritten")
        self.sql.execute("create index on rewritten (md5(body)); update rewritten set body = body || 'z' where id <= 10")
        job = self.sql.execute("call fs_rewrite('rewritten', 'alter n type bigint', pause_before => 'exchange')").fetchone()[0]
        self.sessions[1].execute(f"""
            update rewritten set body = {self.BODY} where id <= 10; update rewritten set n = 1; delete from rewritten where id > 30;
            insert into rewritten select id, 0, null, {self.BODY} from generate_series(36, 50) id""")
        self.sql.execute(f"call fs_resume_rewrite({job})")
        self.database.wait(lambda: self.sql.execute("select pg_typeof(n)::text from rewritten").fetchone() == ("bigint",), "the exchange")
        self.assert_rows("rewritten", [*range(1, 31), *range(36, 51)])
        self.assertEqual(len(self.stored_rows("rewritten")[1]), 45)
        self.assert_intact()

    @marks.observes("storage")
    def test_a_hashed_table_keeps_them_in_their_rows(self):
        self.load("hashed", "with (partition = 'hash')")
        self.sql.execute(f"update hashed set n = 1, body = {self.BODY} where id = 1")
        self.assert_rows("hashed")
        rows, chunks = self.stored_rows("hashed")
        self.assertEqual((len(rows), chunks), (self.ROWS, []))
