"""The row API on partitioned tables (Docs/Decisions/0338). Most tests make the same calls on a plain table, and compare the responses."""

import json
import random
import tempfile
import unittest
import urllib.parse
import uuid

import postgres
from client import NODES, READ_COMMITTED, Database, Problem, retrying

COLUMNS = "tenant bigint, id bigint, name text, n bigint default 7, primary key (tenant, id)"
GROUPED = "set local filestore.shard_by = 'partition';"
# The columns have other positions and other ids.
REORDERED = """
    create table {t}_odd (gone int, n bigint, name text, id bigint not null, tenant bigint not null);
    alter table {t}_odd drop gone;"""


def hashed(table, modulus):
    return "".join(f"create table {table}_{r} partition of {table} for values with (modulus {modulus}, remainder {r});" for r in range(modulus))


SHAPES = {
    "plain": "create table {t} ({columns});",
    "hash": GROUPED + "create table {t} ({columns}) partition by hash (tenant);" + hashed("{t}", 3),
    "list": "create table {t} ({columns}) partition by list (tenant);" + REORDERED + """
        alter table {t} attach partition {t}_odd for values in (1, 4);
        create table {t}_two partition of {t} for values in (2);
        create table {t}_rest partition of {t} default;""",
    "nested": """
        create table {t} ({columns}) partition by range (tenant, id);
        create table {t}_low partition of {t} for values from (minvalue, minvalue) to (2, 3);
        create table {t}_high partition of {t} for values from (2, 3) to (maxvalue, maxvalue) partition by hash (id);""" + hashed("{t}_high", 2),
    # The row API creates {t}_typed.
    "typed": "create table {t} ({columns}) partition by range (id);" + REORDERED + """
        alter table {t} attach partition {t}_odd for values from (minvalue) to (2);
        alter table {t} attach partition {t}_typed for values from (2) to (5);
        create table {t}_rest partition of {t} default;""",
}
ROWS = [{"tenant": tenant, "id": number, "name": f"n{(3 * tenant + number) % 4}", "n": 10 * tenant + number}
        for tenant in range(6) for number in range(7)]

database = None


def setUpModule():
    global database
    database = Database(unittest.addModuleCleanup)


def sql(script):
    with postgres.connect(database.cluster) as connection:
        cursor = connection.execute(script)
        return cursor.fetchall() if cursor.description else None


def query(**parameters):
    """Lists are bounds in JSON."""
    return urllib.parse.urlencode({name: json.dumps(value) if isinstance(value, list) else value for name, value in parameters.items()})


def outcome(call, *arguments):
    """Returns the status and the body of a response without its etags, or the code and the position of an error."""
    try:
        response = call(*arguments)
    except Problem as problem:
        return problem.code, problem.json.get("operation")
    body = response.json if response.body else None
    if isinstance(body, dict) and "results" in body:
        body = [{name: value for name, value in result.items() if name != "etag"} for result in body["results"]]
    # The order of the columns counts.
    return response.status, json.dumps(body)


def rows_call(table, method, suffix="", body=None):
    return table.call(method, f"/v1/tables/{table.table}/rows{suffix}", body)


def scan(table, repeats_bounds=True, **parameters):
    """Returns the rows of all pages."""
    rows = []
    while True:
        page = rows_call(table, "GET", "?" + query(**parameters)).json
        assert len(page["rows"]) <= parameters.get("limit", 1000), page
        rows += page["rows"]
        if "cursor" not in page:
            return rows
        if not repeats_bounds:
            parameters = {name: value for name, value in parameters.items() if name in ("limit", "index", "columns")}
        parameters["cursor"] = page["cursor"]


def fill(table):
    table.batch(*(table.operation("put", [row["tenant"], row["id"]], row=row) for row in ROWS))


def as_user(table, name):
    return table.using({"authorization": f"Bearer {database.cluster.make_token(name)}"})


def create(name, shape, more=""):
    if shape == "typed":
        columns = [{"name": "tenant", "type": "int64"}, {"name": "id", "type": "int64"},
                   {"name": "n", "type": "int64", "nullable": True}, {"name": "name", "type": "text", "nullable": True}]
        database.client.call("POST", "/v1/tables", {"name": f"{name}_typed", "columns": columns, "primary_key": ["tenant", "id"]})
    sql((SHAPES[shape] + "create index {t}_by_name on {t} (name);" + more).format(t=name, columns=COLUMNS))
    return database.client.on(name).via(2)


class Comparison(unittest.TestCase):
    """Has one table of each shape, with `ROWS`. `MORE` is further SQL for each."""

    maxDiff = 3000
    MORE = ""

    @classmethod
    def setUpClass(cls):
        cls.tables = {shape: create(f"{cls.__name__.lower()}_{shape}", shape, cls.MORE) for shape in SHAPES}

    def setUp(self):
        for table in self.tables.values():
            sql(f"delete from {table.table}")
            fill(table)

    def compare(self, calls):
        """Asserts that `calls` yields the same for each table, and leaves the same rows. Returns what it has yielded."""
        def run(table):
            return list(calls(table)), sql(f"select * from {table.table} order by tenant, id")

        expected = run(self.tables["plain"])
        for shape, table in self.tables.items():
            if shape != "plain":
                with self.subTest(shape):
                    self.assertEqual(run(table), expected)
        return expected[0]


class Calls(Comparison):
    def test_single_rows_and_conditions(self):
        def calls(table):
            for key in ("1,1", "2,2", "2,3", "5,6", "9,4"):
                yield outcome(table.row, "GET", key)
                yield outcome(table.using({"if-none-match": "*"}).row, "PUT", key, {"name": "new"})
                yield outcome(table.row, "PUT", key, {"name": "put"})
                etag = table.row("GET", key).headers["etag"]
                yield outcome(table.using({"if-match": etag}).row, "PATCH", key, {"name": "patched"})
                yield outcome(table.using({"if-match": etag}).row, "DELETE", key)
                yield outcome(table.row, "POST", key + "/increment", {"n": 5})
                yield outcome(table.row, "GET", key + "?columns=n,tenant,name")
                yield outcome(table.row, "DELETE", key)
                yield outcome(table.row, "PATCH", key, {"n": 1})
                yield outcome(table.row, "POST", key + "/increment?create=true", {"n": 5})

        self.assertEqual([found[0] for found in self.compare(calls)[:10]],
                         [200, "condition-failed", 200, 200, "condition-failed", 200, 200, 204, "row-not-found", 201])

    def test_large_values(self):
        def calls(table):
            sql(f"drop index {table.table}_by_name")
            for key in ("1,1", "5,6"):
                yield outcome(table.row, "PUT", key, {"name": "".join(map(str, range(30_000)))})
                yield outcome(table.row, "POST", key + "/increment", {"n": 1})
                yield hash(outcome(table.row, "GET", key))
            yield hash(json.dumps(scan(table, limit=9)))
            yield outcome(rows_call, table, "DELETE", "?all=true")
            sql(f"create index {table.table}_by_name on {table.table} (name)")

        self.assertEqual(self.compare(calls)[0], (200, "null"))

    def test_batches_and_lookups(self):
        def calls(table):
            operation = table.operation
            good = [operation("put", [1, 9], row={"name": "a"}), operation("patch", [2, 3], row={"n": 0}), operation("delete", [4, 1]),
                    operation("check", [5, 5]), operation("increment", [3, 2], by={"n": 1}), operation("patch", [1, 9], row={"n": 3}),
                    *({"op": "insert", "table": table.table, "row": {"tenant": tenant, "id": 20}} for tenant in range(4))]
            yield outcome(table.batch, *good, operation("delete", [8, 8]))
            yield outcome(table.batch, *good, {"op": "insert", "table": table.table, "row": {"tenant": 4, "id": 4}})
            yield outcome(table.batch, *good)
            yield outcome(table.call, "POST", "/v1/lookup", {"table": table.table, "keys": [[5, 5], [4, 1], [1, 9], [2, 3], [0, 20]]})

        self.assertEqual([found[0] for found in self.compare(calls)], ["row-not-found", "conflict", 200, 200])

    def test_scans(self):
        def calls(table):
            generator = random.Random(1)

            def bound():
                return [generator.randrange(7), generator.randrange(8)][:generator.randint(1, 2)]

            yield scan(table, limit=5)
            for _ in range(14):
                start = bound()
                bounds = generator.choice([{"prefix_key": start}, {"start_key": start}, {"end_key": start}, {"start_key": start, "end_key": bound()},
                                           {"start_key": [start[0], 1], "end_key": [start[0], 6]}])
                yield scan(table, generator.random() < 0.5, limit=generator.choice([2, 9, 100]), order=generator.choice(["asc", "desc"]), **bounds)
            for order in ("asc", "desc"):
                yield scan(table, False, index=f"{table.table}_by_name", order=order, limit=8, columns="name")
                found = scan(table, False, index=f"{table.table}_by_name", order=order, limit=3, prefix_key=["n2"])
                yield sorted((row["tenant"], row["id"]) for row in found)
            yield rows_call(table.using({"accept": "application/x-ndjson"}), "GET", "?order=desc&limit=30").body

        self.assertEqual(self.compare(calls)[0], ROWS)

    def test_a_cursor_belongs_to_its_table_and_order(self):
        table, other = self.tables["hash"], self.tables["list"]
        cursor = rows_call(table, "GET", "?limit=2").json["cursor"]
        for target, parameters in ((other, {}), (self.tables["plain"], {}), (table, {"order": "desc"}), (table, {"index": f"{table.table}_by_name"})):
            self.assertEqual(outcome(rows_call, target, "GET", "?" + query(cursor=cursor, **parameters)), ("invalid-argument", None))

    def test_ranges_are_deleted_in_key_order(self):
        def calls(table):
            for parameters in ({"prefix_key": [1]}, {"start_key": [2, 1], "limit": 9}, {"end_key": [0, 0]}, {"all": "true", "limit": 4}):
                yield outcome(rows_call, table, "DELETE", "?" + query(**parameters))

        self.assertEqual(json.loads(self.compare(calls)[1][1]), {"deleted": 9, "more": True})

    def test_idempotency_keys(self):
        def calls(table):
            for method, suffix, body in (("POST", "/3,3/increment", {"n": 1}), ("DELETE", "/4,4", None), ("POST", "", {"tenant": 1, "id": 30}),
                                         ("DELETE", "?prefix=2&limit=2", None), ("DELETE", "?all=true&limit=3", None)):
                keyed = table.using({"idempotency-key": str(uuid.uuid4())})
                first, again = (rows_call(keyed.via(node), method, suffix, body) for node in (2, 3))
                yield first.body, again.body == first.body, again.headers.get("fs-replayed")

        self.assertEqual({found[1:] for found in self.compare(calls)}, {(True, "true")})

    def test_generated_keys(self):
        for shape, table in self.tables.items():
            with self.subTest(shape):
                keyed = table.using({"idempotency-key": str(uuid.uuid4())})
                inserts = [{"op": "insert", "table": table.table, "row": {"tenant": 4, "n": -number}} for number in range(1, 9)]
                keys = [result["row"] for result in keyed.batch(*inserts).json["results"]]
                self.assertEqual([result["row"] for result in keyed.via(3).batch(*inserts).json["results"]], keys)
                self.assertEqual(sql(f"select id from {table.table} where n < 0 order by n desc"), [(key["id"],) for key in keys])
                self.assertEqual([table.row("GET", f"4,{key['id']}").json["n"] for key in keys], list(range(-1, -9, -1)))

    def test_transactions(self):
        def calls(table):
            for isolation in (READ_COMMITTED, "serializable"):
                transaction = table.begin(isolation)
                yield outcome(transaction.locking("update").row, "GET", "2,2")
                transaction.row("POST", "2,2/increment", {"n": 1})
                transaction.savepoint("s")
                transaction.row("DELETE", "1,1")
                transaction.row("PUT", "3,9", {"name": isolation})
                yield scan(transaction, limit=20)
                yield scan(table)
                transaction.rollback_to("s")
                transaction.commit()
            first, second = table.begin(), table.begin()
            for transaction, read, written in ((first, 1, "2,50"), (second, 2, "1,50")):
                scan(transaction, prefix_key=[read])
                transaction.row("PUT", written, {})
            first.commit()
            yield outcome(second.commit)

        self.assertEqual(self.compare(calls)[-1], ("serialization-failure", None))

    def test_the_end_of_a_lease_deletes_its_rows(self):
        def calls(table):
            lease = table.call("POST", "/v1/leases", {"ttl": "1h"}).json["id"]
            holder = table.using({"fs-lease": lease})
            for key in ("1,1", "2,3", "4,0", "5,6"):
                holder.row("PATCH", key, {"name": "attached"})
            rows_call(holder, "POST", "", {"tenant": 3, "name": "attached"})
            table.row("PATCH", "4,0", {"n": 0})
            table.call("DELETE", f"/v1/leases/{lease}")
            yield sql(f"select tenant, id from {table.table} where name = 'attached'")

        self.assertEqual(self.compare(calls), [[(4, 0)]])

    def test_export_and_import(self):
        def calls(table):
            with tempfile.TemporaryDirectory() as directory:
                database.cluster.run_fscluster("export", table.table, f"{directory}/rows.csv")
                sql(f"delete from {table.table}")
                database.cluster.run_fscluster("import", table.table, f"{directory}/rows.csv")
            yield scan(table)

        self.assertEqual(self.compare(calls), [ROWS])


class Rights(Comparison):
    """The partitions have no grants and no policies."""

    MORE = """
        grant select, insert, update, delete on {t} to member;
        grant select (tenant, id, n) on {t} to counter;
        alter table {t} enable row level security;
        create policy some_names on {t} to member using (name <> 'n1') with check (n < 100);
        create policy all_rows on {t} to counter using (true);"""

    @classmethod
    def setUpClass(cls):
        sql("create role member login; create role counter login; create role stranger login")
        super().setUpClass()

    def test_the_policies_are_those_of_the_named_table(self):
        def calls(table):
            member = as_user(table, "member")
            yield scan(member, False, limit=4)
            yield sorted(row["n"] for row in scan(member, index=f"{table.table}_by_name", limit=11))
            for key in ("1,2", "1,1", "4,1", "2,3", "2,4"):
                yield outcome(member.row, "GET", key)
                yield outcome(member.row, "PATCH", key, {"n": 100})
                yield outcome(member.row, "PATCH", key, {"n": 99})
            yield outcome(rows_call, member, "POST", "", {"tenant": 1, "id": -1, "name": "x", "n": 100})
            yield outcome(rows_call, member, "DELETE", "?all=true")

        self.assertEqual(self.compare(calls)[0], [row for row in ROWS if row["name"] != "n1"])

    def test_the_privileges_are_those_of_the_named_table(self):
        def calls(table):
            for user in ("counter", "stranger"):
                yield outcome(as_user(table, user).row, "GET", "1,1?columns=n")
                yield outcome(as_user(table, user).row, "GET", "1,1")
                yield outcome(as_user(table, user).row, "DELETE", "1,1")

        self.assertEqual([found[0] for found in self.compare(calls)], [200] + 5 * ["forbidden"])
        self.assertEqual(outcome(as_user(database.client.on("rights_list_odd"), "member").row, "GET", "1,1")[0], "forbidden")


class Triggers(Comparison):
    MORE = """
        create trigger doubling before insert or update on {t} for each row execute function doubling();
        create trigger each_row after insert or update or delete on {t} for each row execute function note_row();
        create trigger first before insert or delete or update of name on {t} execute function note_statement();
        create trigger deleted after delete on {t} referencing old table as gone execute function note_deleted();"""

    @classmethod
    def setUpClass(cls):
        sql("""
            create table notes (position serial, note text);
            create function doubling() returns trigger language plpgsql as $$ begin new.n := 2 * new.n; return new; end $$;
            create function note_row() returns trigger language plpgsql as $$ begin
              insert into notes (note) values (concat_ws(' ', tg_op, old.n, new.n)); return null; end $$;
            create function note_statement() returns trigger language plpgsql as $$ begin
              insert into notes (note) values ('before ' || tg_op); return null; end $$;
            create function note_deleted() returns trigger language plpgsql as $$ begin
              insert into notes (note) select string_agg(gone::text, ' ' order by tenant, id) from gone; return null; end $$""")
        super().setUpClass()
        sql("create trigger never before insert or update or delete on triggers_list_odd execute function note_statement()")

    def test_statement_triggers_are_the_tables_and_row_triggers_the_partitions(self):
        def calls(table):
            sql("delete from notes")
            table.row("PATCH", "1,1", {"name": "x"})
            table.row("PATCH", "4,3", {"n": 1})
            table.row("PUT", "1,-1", {})
            rows_call(table, "POST", "", {"tenant": 4, "id": -1})
            table.row("DELETE", "4,0")
            rows_call(table, "DELETE", "?" + query(start_key=[1, 5], end_key=[2, 4]))
            yield from (note for note, in sql("select note from notes order by position"))

        self.assertEqual(self.compare(calls)[:4], ["before UPDATE", "UPDATE 22 44", "UPDATE 86 2", "before INSERT"])


class Layouts(unittest.TestCase):
    def test_a_key_without_a_partition(self):
        sql("create table gaps (k bigint primary key, v bigint) partition by range (k)")
        table = database.client.on("gaps")
        self.assertEqual((table.get(1), table.lookup(1), table.scan()), (None, [None], []))
        self.assertEqual([outcome(table.put, 1, 1)[0], outcome(table.delete, 1)[0], outcome(rows_call, table, "POST", "", {"v": 1})[0]],
                         ["invalid-row", "row-not-found", "invalid-row"])
        sql("create table gaps_low partition of gaps for values from (0) to (10)")
        table.write({1: 1, 2: 2, 3: 3})
        pages = table.pages("&limit=2")
        self.assertEqual(next(pages), [(1, 1), (2, 2)])
        sql("create table gaps_high partition of gaps for values from (10) to (20)")
        table.put(10, 10)
        self.assertEqual([row for page in pages for row in page], [(3, 3), (10, 10)])

    def test_partitions_with_equal_keys_of_their_own(self):
        sql("create table loose (k bigint, v bigint) partition by list (v);" + "".join(f"""
            create table loose_{v} partition of loose (primary key (k)) for values in ({v});
            insert into loose select k, {v} from generate_series(1, 3) k;""" for v in range(3)))
        for order in ("asc", "desc"):
            for limit in (1, 2, 4):
                found = database.client.on("loose").scan(f"&limit={limit}&order={order}")
                self.assertEqual(sorted(found), [(k, v) for k in (1, 2, 3) for v in range(3)])

    def test_hashed_partitions(self):
        for name, option in (("buckets", "with (partition = 'hash')"), ("mixed", "")):
            sql(f"""
                create table {name} (k bigint primary key, v bigint) partition by range (k);
                create table {name}_low partition of {name} for values from (0) to (10) with (partition = 'hash');
                create table {name}_rest partition of {name} default {option};
                insert into {name} select k, k from generate_series(0, 19) k""")
            self.assertEqual(sorted(database.client.on(name).scan("&limit=3")), [(k, k) for k in range(20)])
        self.assertEqual(database.client.on("buckets").scan("&prefix=12"), [(12, 12)])
        self.assertEqual(outcome(database.client.on("mixed").scan, "&prefix=12")[0], "not-supported")


class Groups(unittest.TestCase):
    """n1 leads the catalog's shard, and n2 the group of `tenant`."""

    @classmethod
    def setUpClass(cls):
        cls.table = create("grouped", "hash")
        fill(cls.table)
        cls.tenant = 3
        (leaf,), = sql(f"select distinct tableoid::regclass::text from grouped where tenant = {cls.tenant}")
        for name, node in (("pg_catalog.catalog", 1), *((f"grouped_{r}", 2 if f"grouped_{r}" == leaf else 3) for r in range(3))):
            retrying(database.client.call, "POST", f"/v1/shards/{database.shards(name)[0]['id']}/leader", {"to": f"n{node}"})

    def other_tenant(self):
        """Returns a tenant of another partition, and that partition's name."""
        return sql(f"""select tenant, tableoid::regclass::text from grouped
                       where tableoid not in (select tableoid from grouped where tenant = {self.tenant}) limit 1""")[0]

    def calls(self):
        key = f"{self.tenant},100"
        return [("PUT", f"/{key}", {}), ("PATCH", f"/{key}", {"name": "x"}), ("POST", f"/{key}/increment", {"n": 1}), ("GET", f"/{key}", None),
                ("DELETE", f"/{key}", None), ("POST", "", {"tenant": self.tenant, "id": 100}), ("GET", f"?prefix={self.tenant}", None),
                ("DELETE", f"?prefix={key}", None)]

    def test_a_call_about_one_tenant_commits_in_its_group(self):
        def commits_across_shards():
            return sum(database.cluster.metric(node, "filestore_two_phase_commits_total") for node in NODES)

        before = commits_across_shards()
        for node in NODES:
            for call in self.calls():
                rows_call(self.table.via(node), *call)
        self.assertEqual(commits_across_shards(), before)
        fill(self.table)
        self.assertEqual(commits_across_shards(), before + 1)

    def test_idempotency_keys_are_stored_in_the_group(self):
        def in_slot(sequence):
            return self.table.using({"idempotency-key": "slot", "fs-sequence": str(sequence)})

        # A slot covers one shard, which rejects an earlier sequence number.
        in_slot(5).row("PATCH", f"{self.tenant},1", {"n": 1})
        for call in self.calls():
            if call[0] != "GET":
                with self.assertRaises(Problem, msg=call) as caught:
                    rows_call(in_slot(1), *call)
                self.assertEqual(caught.exception.status, 422, call)
        in_slot(1).row("PATCH", f"{self.other_tenant()[0]},1", {"n": 1})

    def test_a_direct_call_goes_to_the_leader_of_its_partition(self):
        direct = self.table.using({"fs-route": "direct"})

        def leader_named_by(node, call):
            try:
                rows_call(direct.via(node), *call)
            except Problem as problem:
                return problem.json.get("leader")

        for node in (1, 3):
            database.wait(lambda: leader_named_by(node, ("GET", f"/{self.tenant},1", None)) == "n2", f"n{node} knows the leader")
        for call in self.calls():
            self.assertEqual([leader_named_by(node, call) for node in (1, 3)], ["n2", "n2"], call)
            rows_call(direct.via(2), *call)

    def test_a_scan_of_one_tenant_does_not_read_the_other_partitions(self):
        _, leaf = self.other_tenant()
        for bounds, expected in (({"prefix_key": [self.tenant]}, "committed"), ({"start_key": [self.tenant]}, "serialization-failure")):
            transaction = self.table.begin()
            scan(transaction, False, limit=2, **bounds)
            # The commit validates the definition of each partition that has been read.
            sql(f"comment on table {leaf} is '{expected}'")
            try:
                transaction.row("PATCH", f"{self.tenant},1", {"n": 0})
                transaction.commit()
                self.assertEqual(expected, "committed")
            except Problem as problem:
                self.assertEqual(problem.code, expected)
