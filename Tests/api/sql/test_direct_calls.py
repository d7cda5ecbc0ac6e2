"""Compares the direct path of the row API on key-value storage (Docs/Decisions/0174) with the path through transactions.

A write with an idempotency key and a scan at a given snapshot are never direct. The number of committed transactions shows which
path a write has taken.
"""

import concurrent.futures
import itertools
import json
import random
import re
import unittest
import urllib.parse
import uuid

import postgres
from client import Database

UUID = '"5a1d7c0e-9b3f-4268-8D04-c6f1a2e37b90"'
INTEGERS = "0 -0 -1 128 -32768 32768 -2147483649 2147483647 -9223372036854775808 9223372036854775808 1.0 1e2 01 \"1\"".split()
FLOATS = '0 -0.0 0.1 -1.5e10 16777217 1e-40 1e-60 1e39 1e400 0.30000000000000004 "NaN" "-Infinity" "1.5"'.split()
DECIMALS = ["1.5"] + [f'"{text}"' for text in "0 -0.00 1.50 .5 5. -12.345 999.99 999.995 1000 1e2 +1 NaN 0.000001 12345678901234567890.1 -".split()]
TEXTS = ['""', '"a "', '"abc"', '"abcd"', '"abc  "', '"äöü"', r'"\n\"\u00e9"', r'"\u0000"', r'"\ud800"', "1"]
TIMES = [f'"{text}"' for text in (
    "2026-03-01T12:30:00Z", "1969-12-31T23:59:59.999999+02:00", "2026-03-01t12:30:00.12z", "0000-01-01T00:00:00Z",
    "9999-12-31T23:59:59.9999Z", "2026-03-01 12:30", "12026-03-01", "infinity", "2026-02-30T00:00:00Z")]
DOCUMENTS = [
    "{}", "[ ]", "true", '"a, b: \\\\"', '{"bb": [1, null, {"z":0,"y":"} "}], "c":-1.50, "aa":false}', '{"a":1,"b":2,"a":3}', "[1e2]", "[-0.0]",
    r'{"\u0061":1}', r'["\u00e9\/\" \t"]', r'"\u0000"', "[1,]", "[" * 20 + "]" * 20, "[" * 130 + "]" * 130]
VALUES = {
    "boolean": ["true", "false", "1", "truer", "null", "nul"], "smallint": INTEGERS, "integer": INTEGERS, "bigint": INTEGERS,
    "real": FLOATS, "float8": FLOATS, "numeric": DECIMALS, "numeric(5, 2)": DECIMALS, "numeric(30, 17)": DECIMALS,
    "text": TEXTS, "varchar(3)": TEXTS, "char(3)": TEXTS, "bytea": ['""', '"AP8="', '"AP8"', '"-_-_"'],
    "uuid": [UUID, UUID.replace("-", ""), '"x"'], "timestamptz": TIMES, "timestamp(2)": TIMES,
    "date": ['"2024-02-29"', '"2026-02-29"', '"0001-01-01"', '"0000-01-01"', '"0001-01-01 BC"', '"12026-01-01"', '"-infinity"'],
    "json": DOCUMENTS, "jsonb": DOCUMENTS, "integer[]": ["[1,null]", '["x"]'], "interval": ['"1 day"']}

database = cluster = None


def setUpModule():
    global database, cluster
    database = Database(unittest.addModuleCleanup)
    cluster = database.cluster


class DirectCalls(unittest.TestCase):
    """The schemas `direct` and `general` have the same tables, and get the same calls."""

    def setUp(self):
        self.sql = postgres.connect(cluster)
        self.addCleanup(self.sql.close)
        self.sql.execute("drop schema if exists direct, general cascade; create schema direct; create schema general")
        shard = database.client.using({"fs-schema": "fs_storage"}).call("GET", "/v1/shards?table=sql.catalog").json["shards"][0]
        self.client = database.client.via(int(shard["leader"][1:]))

    def execute(self, statement):
        for schema in ("direct", "general"):
            self.sql.execute(f"set search_path = {schema}; {statement}")

    def send(self, schema, method, path, body=None, headers=None):
        headers = {**self.client.headers, "fs-schema": schema, **(headers or {})}
        if schema == "general" and method != "GET":
            headers["idempotency-key"] = str(uuid.uuid4())
        return self.client.connections.request(self.client.node, method, path, body and body.encode(), headers)

    def compare(self, method, path, body=None, headers=None, etag_of=None):
        """Sends a write on both paths. ETAG stands for the version of the row at the path `etag_of`."""
        replies = []
        for schema in ("general", "direct"):
            etag = self.send(schema, "GET", etag_of).headers.get("etag", "1").strip('"') if etag_of else "1"
            given = {name: value.replace("ETAG", etag) for name, value in (headers or {}).items()}
            response = self.send(schema, method, path, body and body.replace("ETAG", etag), given)
            text = re.sub(r'"(\w*etag|request_id|instance)":"[^,}]*"', r"\1", response.body.decode()).replace(schema, "")
            if response.status not in (404, 412):
                # With an idempotency key, these errors do not name the row.
                text = re.sub(r'"key":"[^"]*",', "", text)
            replies.append((response.status, text, "etag" in response.headers, response.headers.get("location")))
        self.assertEqual(*replies, f"{method} {path} {body} {headers}")
        return replies[0][0]

    def assert_same_storage(self, table):
        def rows(schema):
            name = database.client.stored_name(f"{schema}.{table}")
            return self.send("fs_storage", "GET", f"/v1/tables/{name}/rows", headers={"accept": "application/x-ndjson"})

        direct, general = rows("direct"), rows("general")
        self.assertEqual(direct.status, 200)
        self.assertEqual(direct.body.splitlines(), general.body.splitlines())

    def assert_direct(self, method, path, body):
        """Repeats a write until it needs no transaction. The first calls on a table may, and so may those during maintenance."""
        def is_direct():
            before = cluster.metric(self.client.node, "filestore_transactions_committed_total")
            self.assertLess(self.send("direct", method, path, body).status, 300)
            return cluster.metric(self.client.node, "filestore_transactions_committed_total") == before

        database.wait(is_direct, "the write is direct", seconds=20)
        self.assertLess(self.send("general", method, path, body).status, 300)

    def test_values_are_stored_and_printed_alike(self):
        names = [f"c{number}" for number in range(len(VALUES))]
        self.execute(f"create table t (k integer primary key, large text, {', '.join(map(' '.join, zip(names, VALUES)))})")
        self.execute("insert into t select generate_series(0, 19)")
        self.assert_direct("PATCH", "/v1/tables/t/rows/0", "{}")
        for name, values in zip(names, VALUES.values()):
            for key, value in enumerate(values):
                self.compare("PATCH", f"/v1/tables/t/rows/{key}", f'{{"{name}": {value}}}')
        self.assert_same_storage("t")
        document = names[list(VALUES).index("json")]
        self.execute(f"""insert into t (k, {document}) values (100, '{{"a": 1,\n"a": 2}}'), (101, ' [1, 2]'), (102, 'null')""")
        # A row with a large value is printed from decoded values.
        self.sql.execute("update general.t set large = %s", [random.Random(1).randbytes(40_000).hex()])
        direct, general = (self.send(schema, "GET", f"/v1/tables/t/rows?columns={','.join(names)}") for schema in ("direct", "general"))
        self.assertEqual(direct.body.split(b'{"c0"'), general.body.split(b'{"c0"'))
        self.assertEqual(len(direct.json["rows"]), 23)

    def test_keys_are_read_alike(self):
        for number, kind in enumerate(("smallint", "varchar(3)", "char(3)", "uuid", "date", "timestamp(2)", "numeric", "bytea")):
            table = f"t{number}"
            self.execute(f"create table {table} (v integer, k {kind}, n integer, primary key (n, k))")
            for value in VALUES[kind]:
                self.compare("POST", "/v1/batch", f'{{"operations":[{{"op":"put","table":"{table}","key":[1, {value}],"row":{{}}}}]}}')
                path = urllib.parse.quote(value.strip('"'), safe=":+")
                self.compare("PATCH", f"/v1/tables/{table}/rows/1,{path}", f'{{"v":1,"k":{value}}}')
            self.assert_same_storage(table)
        for key, row in (("1", "{}"), ("1,2,3", "{}"), ("1,2,", "{}"), ("1,2", '{"k":3}'), ("1,2", '{"k":null}')):
            self.assertEqual(self.compare("PUT", f"/v1/tables/t0/rows/{key}", row), 400)

    def test_random_writes_have_the_same_outcomes(self):
        self.execute("""
            create table t (k integer primary key, gone text, v integer not null, d varchar(9) default 'x');
            insert into t select k, 'old', k from generate_series(0, 3) k;
            alter table t drop gone, add added numeric(4, 1) default 2;
            create table u (like t including all)""")
        self.assert_direct("PUT", "/v1/tables/t/rows/9", '{"v":1}')
        self.assert_direct("PATCH", "/v1/tables/t/rows/0", '{"v":1}')
        many = [{"op": "put", "table": "tu"[key % 2], "key": key, "row": {"v": key}} for key in range(10, 1010)]
        self.assert_direct("POST", "/v1/batch", json.dumps({"operations": many + [{**many[0], "op": "patch"}, {**many[2], "op": "patch", "key": 1}]}))
        rng = random.Random(1)
        statuses = set()

        def operation():
            fields = {"op": rng.choice(["put", "put", "put", "patch", "patch", "delete", "check"]), "table": rng.choice("tttu"), "key": rng.randrange(4)}
            if fields["op"] in ("put", "patch"):
                fields["row"] = rng.choice([{}, {"v": None}, {"x": 1}] + 6 * [{"v": rng.randrange(999)}, {"d": None, "v": 1, "added": "3"}])
            fields.update(rng.choice(8 * [{}] + [{"if_match": "ETAG"}, {"if_match": "ETAG"}, {"if_match": "1"}, {"if_none_match": True}]))
            return dict(rng.sample(list(fields.items()), len(fields)))

        for step in range(200):
            first = operation()
            path = f"/v1/tables/{first['table']}/rows/{first['key']}"
            if first["op"] == "check" or step % 2:
                body = json.dumps({"operations": [first] + [operation() for _ in range(rng.randrange(4))]})
                statuses.add(self.compare("POST", "/v1/batch", body, etag_of=path))
            else:
                headers = {"if-match": f'"{first["if_match"]}"'} if "if_match" in first else {"if-none-match": "*"} if "if_none_match" in first else {}
                statuses.add(self.compare(first["op"].upper(), path, json.dumps(first["row"]) if "row" in first else None, headers, path))
            if step % 50 == 49:
                self.assert_same_storage("t")
        self.assert_same_storage("u")
        self.assertLessEqual({200, 201, 204, 400, 404, 412}, statuses)

    def test_malformed_batches_are_rejected_alike(self):
        self.execute("create table t (k integer primary key, v integer)")
        good = '{"operations":[{"op":"put","table":"t","key":1,"row":{"v":1}}]}'
        self.assert_direct("POST", "/v1/batch", good)
        for old, new in (
            ("]}", "]}x"), ("]}", ",]}"), ('"key":1', '"key":1,"key":2'), ('"key":1,', ""), ('"key":1', '"key":[1,2]'), ('"key":1', '"key":1x'),
            ("put", "delete"), (',"row":{"v":1}', ""), ('"v":1', '"v":1,"v":1'), ('"op"', '"if_match":"1","if_none_match":true,"op"'),
        ):
            self.assertEqual(self.compare("POST", "/v1/batch", good.replace(old, new)), 400)

    def test_each_operation_needs_its_privilege(self):
        self.sql.execute("create role updater login; grant usage on schema direct, general to updater")
        self.execute("create table t (k integer primary key, v integer); create table u (like t including all); grant update on t to updater")
        self.execute("insert into t values (1); insert into u values (1)")
        self.client = self.client.using({"authorization": f"Bearer {cluster.make_token('updater')}"})
        patch = {"op": "patch", "table": "t", "key": 1, "row": {"v": 1}}
        self.assert_direct("POST", "/v1/batch", json.dumps({"operations": [patch]}))
        for other in ({**patch, "op": "put"}, {**patch, "table": "u"}, {"op": "delete", "table": "t", "key": 1}, {"op": "check", "table": "t", "key": 1}):
            self.assertEqual(self.compare("POST", "/v1/batch", json.dumps({"operations": [patch, other]})), 403)
        self.assertEqual(self.compare("GET", "/v1/tables/t/rows"), 403)

    def test_a_default_has_the_time_of_its_call(self):
        self.execute("create table t (k integer primary key, at timestamptz default now())")
        for key in (1, 2):
            self.assert_direct("PUT", f"/v1/tables/t/rows/{key}", "{}")
        self.assertEqual(self.sql.execute("select count(distinct at) from direct.t where at > now() - interval '1h'").fetchone(), (2,))

    def test_pages_are_those_at_their_snapshot(self):
        self.execute("create table t (k text primary key, v integer); insert into t select 'k' || v, v from generate_series(100, 399) v")
        for bounds, order, limit in itertools.product(("", "&start=k150&end=k350&columns=v", "&prefix=k2", "&start=z&end=a"), ("asc", "desc"), (100, 128, 1000)):
            cursor = ""
            while cursor is not None:
                path = f"/v1/tables/t/rows?limit={limit}&order={order}{bounds}{cursor}"
                page = self.send("direct", "GET", path)
                general = self.send("direct", "GET", path, headers={"fs-read": f"snapshot={page.headers['fs-snapshot']}"})
                self.assertEqual(page.body, general.body, path)
                cursor = f"&cursor={page.json['cursor']}" if "cursor" in page.json else None

    def test_concurrent_patches_of_a_row_lose_nothing(self):
        columns = "abcdef"
        self.execute(f"create table t (k integer primary key, {', '.join(f'{name} integer default 0' for name in columns)}); insert into t values (1), (2)")
        self.assert_direct("PATCH", "/v1/tables/t/rows/1", "{}")
        client = self.client.on("t").using({"fs-schema": "direct"})

        def count(column):
            for value in range(1, 21):
                self.assertEqual(client.row("GET", 1).json[column], value - 1)
                if column == "a" and value % 5 == 0:
                    self.sql.execute(f"update direct.t set a = {value}")
                elif value % 3:
                    client.row("PATCH", 1, {column: value})
                else:
                    client.batch(*(client.operation("patch", key, row={column: value}) for key in (2, 1)))

        with concurrent.futures.ThreadPoolExecutor(len(columns)) as threads:
            list(threads.map(count, columns))
        self.assertEqual(client.row("GET", 1).json, {"k": 1, **dict.fromkeys(columns, 20)})
