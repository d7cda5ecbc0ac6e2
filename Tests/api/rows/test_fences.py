"""Tests that the row API obeys a new definition of a table that it has created, and otherwise behaves as before (Docs/Decisions/0173)."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import re
import unittest

import marks
import postgres
import test_grpc
from client import A, B, C, CUTS, NODES, Database, Problem, retrying
from test_changes import Feed, brief, etag
from test_conversion import Writers
from test_grpc import fs, value

LAYOUTS = {"plain": {}, "hashed": {"partition": "hash", "shards": 3}, "colocated": {"colocation": "group"}}

database = cluster = admin = token = None


def setUpModule():
    global database, cluster, admin, token
    database = Database(unittest.addModuleCleanup)
    cluster = test_grpc.cluster = database.cluster
    admin = unittest.enterModuleContext(postgres.connect(cluster, 2))
    admin.execute("""
        create role ann login in role fs_changes; create role reader login in role fs_changes, pg_read_all_data;
        create function stamp() returns trigger language plpgsql as $$ begin new.padding = current_user; return new; end $$""")
    token = cluster.make_token("ann")


def as_user(client, user="ann"):
    return client.using({"authorization": f"Bearer {token if user == 'ann' else cluster.make_token(user)}"})


def key(number):
    return fs.Key(values=[value("int64", number)])


def put_request(table, number, **columns):
    row = fs.Row(columns={name: value("int64", content) for name, content in columns.items()})
    return fs.WriteRequest(table=table, key=key(number), row=row)


def wait_for_the_nodes_path(table):
    def needs_no_transaction():
        before = database.metrics("transactions_committed_total")
        for node in NODES:
            table.via(node).put(99, 99)
        return database.metrics("transactions_committed_total") == before

    cluster.wait(needs_no_transaction, "the nodes serve the writes again", pause=0.2)


class Case(unittest.TestCase):
    maxDiff = None

    def tearDown(self):
        for node, process in cluster.processes.items():
            self.assertIsNone(process.poll(), cluster.log_end(node))

    def code(self, call, *arguments):
        with self.assertRaises(Problem) as caught:
            call(*arguments)
        return caught.exception.code

    def feed(self, client, query):
        feed = Feed(client, query)
        self.addCleanup(feed.close)
        self.assertEqual(feed.response.status, 200, feed.response.status == 200 or feed.response.read())
        return feed

    def assert_aborted(self, feed, code):
        """The feed must have only checkpoints before its error."""
        with self.assertRaises(http.client.IncompleteRead) as caught:
            feed.response.read()
        lines, _, error = caught.exception.partial.partition(b"error: ")
        self.assertNotIn(b"table", lines)
        self.assertEqual(json.loads(error)["code"], code)


class NewDefinitions(Case):
    def test_etags_and_feeds_survive_and_no_row_is_copied(self):
        for layout, options in LAYOUTS.items():
            name = f"kept_{layout}"
            table = database.create(name, **options)
            admin.execute(f"grant select on {name} to ann")
            etags = {number: table.put(number, number).headers["etag"] for number in range(6)}
            feeds = [self.feed(client, f"table={name}") for client in (table.via(3), as_user(table))]
            statements = [
                f"comment on table {name} is 'kept'", f"create index on {name} (v)",
                f"create trigger stamp before delete on {name} for each row execute function stamp()",
                f"create policy few on {name} using (v < 3)", f"alter table {name} enable row level security"]
            for number, statement in enumerate(statements, 10):
                admin.execute(statement)
                self.assertEqual({k: table.via(k % 3 + 1).row("GET", k).headers["etag"] for k in etags}, etags, statement)
                written = etag(table.put(number, 1))
                for feed in feeds[:1] if "enable" in statement else feeds:
                    (line,), _ = feed.through(written)
                    self.assertEqual(list(line.items())[:-1], [
                        ("op", "c"), ("table", name), ("key", number), ("before", None),
                        ("after", {"k": number, "v": 1, "padding": None}), ("timestamp", written)])
            # This feed's page was already waiting when row security was enabled.
            self.assert_aborted(feeds[1], "forbidden")
            table.using({"if-match": etags[0]}).put(0, 1)
            self.assertEqual([stored for stored in database.stored_tables() if stored.endswith(name)], [name])
            description = table.call("GET", f"/v1/tables/{name}").json
            self.assertEqual(({**description, **options}, description["indexes"][0]["columns"]), (description, ["v"]))

    def writes(self, name, stubs):
        """Yields each way to store a value in an existing row, on each node."""
        for node in NODES:
            table = as_user(database.client.on(name).via(node))

            def in_transaction(number, content):
                transaction = table.begin()
                try:
                    transaction.put(number, content)
                except Problem:
                    transaction.rollback()
                    raise
                transaction.commit()

            yield from (
                table.put, in_transaction, lambda k, v: table.row("PATCH", k, {"v": v}), lambda k, v: table.write({k: v}),
                lambda k, v: table.using({"idempotency-key": f"{node}-{v}"}).put(k, v),
                lambda k, v: stubs[node].Put(put_request(name, k, v=v)), lambda k, v: stubs[node].Update(put_request(name, k, v=v)))

    def test_every_call_on_every_node_obeys_a_statement_that_has_returned(self):
        stubs = {node: test_grpc.Client(node, token).rows for node in NODES}
        errors = (Problem, test_grpc.grpc.RpcError)
        for layout, options in LAYOUTS.items():
            def altered(kind, statement):
                name = f"{kind}_{layout}"
                table = database.create(name, **options)
                admin.execute(f"grant all on {name} to ann")
                for node in NODES:
                    as_user(table.via(node)).write({1: 1, 2: -2})
                admin.execute(statement.format(name))
                return table

            table = altered("indexed", "create unique index {0}_v on {0} (v)")
            for write in self.writes(table.table, stubs):
                self.assertRaisesRegex(errors, "duplicate key", write, 1, -2)
            self.assertEqual(as_user(table).scan(f"&index={table.table}_v&limit=1"), [(2, -2), (1, 1)])

            table = altered("triggered", "create trigger stamp before update on {} for each row execute function stamp()")
            for number, write in enumerate(self.writes(table.table, stubs)):
                write(1, number)
                self.assertEqual(table.row("GET", 1).json, {"k": 1, "v": number, "padding": "ann"})
                table.put(1, 0)

            table = altered("secured", "alter table {0} enable row level security; create policy positive on {0} using (v > 0)")
            for node in NODES:
                user = as_user(table.via(node))
                transaction = user.begin()
                for reader in (user.using({"fs-read": "follower"}), user, transaction):
                    self.assertEqual((reader.get(2), reader.lookup(1, 2), reader.scan()), (None, [1, None], [(1, 1)]))
                self.assertEqual([user.stream(), transaction.stream()], [[(1, 1)]] * 2)
                transaction.rollback()
                self.assertEqual(sum(len(page.rows) for page in stubs[node].Scan(fs.ScanRequest(table=table.table))), 1)
                self.assertRaisesRegex(errors, "NOT_FOUND", stubs[node].Get, fs.GetRequest(table=table.table, key=key(2)))
                self.assertEqual(self.code(user.delete, 2), "row-not-found")
            for write in self.writes(table.table, stubs):
                self.assertRaisesRegex(errors, "row-level security", write, 1, -1)

    def test_an_older_snapshot_does_not_bypass_a_policy(self):
        table = database.create("pinned")
        admin.execute("grant select on pinned to ann")
        table.write({1: 1, 2: -2})
        snapshot = table.call("POST", "/v1/snapshots", {"keep": "5m"}).json["snapshot"]
        self.addCleanup(table.call, "DELETE", f"/v1/snapshots/{snapshot}")
        old = table.using({"fs-read": f"snapshot={snapshot}"})
        with admin.transaction():
            admin.execute("alter table pinned enable row level security; create policy positive on pinned using (v > 0)")
            # A denial makes each node renew its lease on the privileges from before the commit.
            for node in NODES:
                self.assertEqual(self.code(as_user(table).via(node).put, 3, 3), "forbidden")
        for node in NODES:
            self.assertEqual(self.code(as_user(old).via(node).scan), "forbidden")
        table.put(1, 5)
        self.assertEqual(old.scan(), [(1, 1), (2, -2)])

    def test_names_and_defaults_follow_the_definition(self):
        table, rows = database.create("changed", partition="hash"), test_grpc.Client(3).rows
        first = table.put(1, 1).headers["etag"]
        admin.execute("alter table changed alter padding set default 'new', alter v add generated by default as identity (start 7)")
        table.row("PUT", 2, {})
        rows.Put(put_request("changed", 3, v=3))
        self.assertEqual(admin.execute("select * from changed where k > 1 order by k").fetchall(), [(2, 7, "new"), (3, 3, "new")])
        admin.execute("alter table changed rename v to w; alter table changed rename to renamed")
        self.assertEqual(self.code(table.row, "GET", 1), "table-not-found")
        table = table.on("renamed")
        response = table.row("GET", 1)
        self.assertEqual((response.json, response.headers["etag"]), ({"k": 1, "w": 1, "padding": None}, first))
        self.assertEqual(self.code(table.put, 1, 1), "unknown-column")
        rows.Put(put_request("renamed", 1, w=4))
        (page,) = rows.Scan(fs.ScanRequest(table="renamed", prefix=key(1)))
        self.assertEqual([row.columns["w"].int64_value for row in page.rows], [4])
        admin.execute("alter table renamed alter padding set not null")
        self.assertEqual(self.code(table.row, "PATCH", 1, {"padding": None}), "invalid-row")
        description = table.call("GET", "/v1/tables/renamed").json
        self.assertEqual((description["name"], description["partition"], description["columns"][1]["name"]), ("renamed", "hash", "w"))
        self.assertEqual(description["columns"][2], {"name": "padding", "type": "text", "sql_type": "text", "sql_default": "'new'::text"})

    def test_an_index_misses_no_concurrent_write(self):
        for name, how in (("busy", ""), ("busier", "concurrently")):
            table = database.create(name, CUTS)
            with Writers(table) as writers:
                admin.execute(f"create index {how} {name}_v on {name} (v)")
            self.assertEqual(table.scan(), sorted(writers.acknowledged.items()))
            self.assertEqual(table.scan(f"&index={name}_v"), sorted(writers.acknowledged.items(), key=lambda row: row[::-1]))

    def test_an_index_holds_text_with_nul(self):
        table = database.create("zeros")
        table.batch(*(table.operation("put", k, row={"v": k, "padding": f"a\0{99 - k}"}) for k in range(1, 80)))
        admin.execute("create unique index zeros_padding on zeros (padding)")
        table.row("PUT", 0, {"v": 0, "padding": "a\0b"})
        self.assertEqual(self.code(table.row, "PATCH", 1, {"padding": "a\0b"}), "conflict")
        self.assertEqual(table.scan("&index=zeros_padding&prefix=a%00"), [(k, k) for k in reversed(range(80))])
        self.assertEqual(len(admin.execute("select md5(padding) from zeros where padding between 'a' and 'b' order by padding").fetchall()), 80)

    def test_an_open_transaction_cannot_bypass_a_new_index(self):
        for name, rows in (("open_one", {A: 1}), ("open_three", {A: 1, B: 2, C: 3})):
            table = database.create(name, CUTS)
            transaction = table.begin()
            transaction.write(rows)
            admin.execute(f"create index {name}_v on {name} (v)")
            self.assertEqual(self.code(transaction.commit), "serialization-failure")
            self.assertEqual(table.scan(), [])

    def test_a_table_lock_blocks_writes_until_it_is_released(self):
        table = database.create("locked", CUTS)
        with concurrent.futures.ThreadPoolExecutor(3) as threads, admin.transaction():
            admin.execute("lock table locked in share mode")
            puts = [threads.submit(table.via(node).put, number, 1) for node, number in zip(NODES, (B, C, A))]
            database.wait(lambda: len(database.lock_waits()) >= 3 or any(put.done() for put in puts), "the puts wait")
            self.assertEqual(table.scan(), [])
        self.assertEqual([put.result().status for put in puts], [201] * 3)
        wait_for_the_nodes_path(table)

    def test_a_call_that_a_shard_turns_back_runs_as_its_user(self):
        table, rows = as_user(database.create("late")), test_grpc.Client(3, token).rows
        admin.execute("grant all on late to ann")
        transaction = table.begin().via(2)
        # A lock has no marker, so the servers authorize these calls for the node's own path.
        with concurrent.futures.ThreadPoolExecutor(4) as threads, admin.transaction():
            admin.execute("lock table late")
            writes = [threads.submit(client.put, number, 1) for number, client in enumerate((table, table.via(2), transaction))]
            writes.append(threads.submit(rows.Put, put_request("late", 9, v=1), timeout=60))
            database.wait(lambda: len(database.lock_waits()) >= 4 or any(write.done() for write in writes), "the puts wait")
            admin.execute("alter table late enable row level security")
        for write in writes:
            self.assertRegex(str(write.exception()), "row-level security" + ("|serialization-failure" if write is writes[2] else ""))
        transaction.rollback()
        self.assertEqual(database.client.on("late").scan(), [])

    def test_the_nodes_path_returns_after_a_rollback(self):
        table = database.create("undone", CUTS)
        admin.execute("begin; create unique index on undone (v); rollback")
        table.write({A: 1, B: 1})
        wait_for_the_nodes_path(table)

    def test_a_retry_is_replayed_on_the_other_path(self):
        table, rows = database.create("retried", CUTS), test_grpc.Client(2).rows

        def attempt(round):
            def once(name, **headers):
                return table.via(round).using({"idempotency-key": f"{name}{round}", **headers})

            with self.assertRaises(Problem) as failed:
                once("missing").row("PATCH", 70 + round, {"v": 1})
            responses = [
                once("put").put(round, 1), once("patch").row("PATCH", round, {"padding": "x", "v": 2}), once("delete").delete(round),
                once("one").write({10: round}), once("slot", **{"fs-sequence": "5"}).write({11: round, B: round, C: round}),
                once("large").write({number: round for number in range(1000, 1600)})]
            typed = rows.Put(put_request("retried", 12, v=round), metadata=[("idempotency-key", f"grpc{round}")])
            self.assertEqual(self.code(once("put").put, round, 9), "idempotency-mismatch")
            self.assertEqual(self.code(once("slot", **{"fs-sequence": "4"}).write, {11: 0}), "idempotency-mismatch")
            table.put(70 + round, 0)
            return [(one.status, one.headers.get("etag"), one.body) for one in responses], typed.etag, failed.exception.code

        first = attempt(1)
        admin.execute("create index retried_v on retried (v)")
        self.assertEqual(attempt(1), first)
        second = attempt(2)
        admin.execute("drop index retried_v")
        wait_for_the_nodes_path(table)
        self.assertEqual((attempt(2), attempt(1)), (second, first))
        self.assertEqual(table.lookup(1, 2, 10, 11, 12, 1000), [None, None, 2, 2, 2, 2])

    @marks.full
    def test_a_paused_follower_obeys_a_new_policy(self):
        table = database.create("paused")
        admin.execute("grant select on paused to ann")
        table.put(1, 1)
        follower = as_user(table.via(3)).using({"fs-read": "follower"})
        database.wait(lambda: follower.get(1) == 1, "the follower has the row")
        cluster.pause(3)
        try:
            admin.execute("alter table paused enable row level security")
        finally:
            cluster.resume(3)
        self.assertIsNone(retrying(follower.get, 1))


class Feeds(Case):
    def test_a_feed_of_all_tables_shows_each_change_once(self):
        feed = self.feed(database.client.via(3), "")
        clock = database.create("clock")

        def lines():
            events, _ = feed.through(etag(clock.put(1, 1)))
            events.sort(key=lambda line: (int(line["timestamp"]), "op" in line))
            return [f"{line.get('op') or line['schema']} {line['table']}" for line in events if line["table"] != "clock"]

        def take_snapshot():
            """A snapshot is aborted if maintenance removes the rewritten table's old index during it."""
            with contextlib.suppress(ConnectionError):
                created.extend([line["table"] for line in self.feed(clock, "snapshot=true&follow=false") if "schema" in line])
            return created

        created = []
        database.create("first").put(1, 1)
        database.create("second")
        self.assertEqual(lines(), ["create first", "c first", "create second"])
        for statement, expected in [
                ("comment on table first is 'x'", []), ("create index on first (v)", ["alter first"]),
                ("alter table first rename to third; update third set v = 2", ["alter third", "u third"]),
                ("alter table third alter v type int", ["drop third", "create third", "c third"]),
                ("alter table second rename to fourth", ["alter fourth"]),
                ("insert into fourth values (1, 1); drop table fourth", ["drop fourth"])]:
            admin.execute(statement)
            self.assertEqual(lines(), expected, statement)
            if expected == ["alter fourth"]:
                cluster.wait(take_snapshot, "a snapshot is complete")
                self.assertEqual([created.count(name) for name in ("clock", "second", "third", "fourth")], [1, 0, 1, 1])

    def test_a_feed_continues_through_a_renaming_and_fails_at_a_rewrite(self):
        table = database.create("before")
        table.call("POST", "/v1/subscriptions", {"name": "moved", "table": "before"})
        self.addCleanup(table.call, "DELETE", "/v1/subscriptions/moved")
        feed = self.feed(table.via(3), "table=before")
        _, cursor = feed.through(etag(table.put(1, 1)))
        admin.execute("alter table before rename padding to note; alter table before rename to after; update after set v = 2")
        table = table.on("after")
        lines, later = feed.through(etag(table.put(1, 3)))
        self.assertEqual([(line["table"], line["after"]) for line in lines], [("after", {"k": 1, "v": v, "note": None}) for v in (2, 3)])
        for query, code in (("before", "table-not-found"), (f"before&after={later}", "table-not-found"),
                            (f"before&after={cursor}", "cursor-too-old"), (f"after&after={cursor}", "cursor-too-old")):
            self.assertEqual(self.code(table.call, "GET", f"/v1/changes?follow=false&table={query}"), code, query)
        written = etag(table.put(1, 4))
        self.assertEqual(brief(self.feed(table, f"table=after&after={later}").through(written)[0]), [("u", 1, 3, 4)])
        feed.through(written)
        admin.execute("create schema other; alter table after set schema other")
        (line,), _ = feed.through(etag(table.using({"fs-schema": "other"}).put(1, 5)))
        self.assertEqual((line["table_schema"], brief([line])), ("other", [("u", 1, 4, 5)]))
        admin.execute("alter table other.after alter v type int")
        self.assert_aborted(feed, "cursor-too-old")
        self.assertEqual(brief(self.feed(table, "subscription=moved&snapshot=true").through(0)[0]), [("r", 1, None, 5)])

    def test_row_security_covers_the_changes_of_a_dropped_table(self):
        table = database.create("dropped")
        cursor = table.call("POST", "/v1/subscriptions", {"name": "history", "table": "dropped"}).json["cursor"]
        self.addCleanup(table.call, "DELETE", "/v1/subscriptions/history")
        table.put(1, 1)
        admin.execute("alter table dropped enable row level security")
        admin.execute("drop table dropped")
        database.create("dropped")
        admin.execute("grant select on dropped to ann")
        for query in (f"table=dropped&after={cursor}", "subscription=history"):
            for user in ("ann", "reader"):
                self.assertEqual(self.code(as_user(table, user).call, "GET", f"/v1/changes?follow=false&{query}"), "forbidden")
            self.assertEqual([line.get("op") or line["schema"] for line in self.feed(table, query) if "table" in line], ["c", "drop"])


# A valid value of each type, which is also its column's default, and more values of which some are invalid.
VALUES = {
    "bool": [True, "true", 1], "int64": [-2**63, 2**63, 1.5, "1"], "float64": [-0.0, 5e-324, 1e308, "NaN"],
    "decimal": ["12.50", "9" * 38, "9" * 39, "1e-38", 1], "text": ["a\0\"é", "", 1], "bytes": ["AP8=", "", "?"],
    "timestamp": ["0000-01-01T00:00:00Z", "9999-12-31T23:59:59.999999Z", "2027-01-01T01:00:00+01:00", "now"],
    "uuid": ["123E4567-e89b-12d3-a456-426614174000", "x"], "json": [{"b": ["\0", None], "a": 10**30}, "text", 1.50],
}


def calls(client, rows):
    """Runs calls of every kind on a table with the key (k text, n int64), and returns each with its response."""
    name, log = client.table, []
    path = f"/v1/tables/{name}/rows"

    def call(method, target, body=None, headers={}, via=client):
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        response = client.connections.request(client.node, method, target, data, {**via.headers, **headers})
        text = re.sub(r'"(request_id|instance|cursor)":"[^"]*"', r"\1", response.body.decode())
        shown = [response.headers.get(header) for header in ("etag", "location", "content-type")]
        log.append(f"{method} {target.partition('cursor=')[0]} {body}: {response.status} {shown} "
                   f"{sorted(header for header in response.headers if header in ('fs-snapshot', 'fs-staleness-ms'))} {text}")
        return response

    def operation(op, number, **more):
        return {"op": op, "table": name, "key": ["b", number], **more}

    for number, (column, content) in enumerate((column, content) for column in VALUES for content in VALUES[column] + [None]):
        call("PUT", f"{path}/a%00,{number}", {"v": number, column: content})
    for target in ("b", "b,1,2", "b,x", "b,%201", "b,+1", "%ff,1", "%f,1", "c,1", "d%2C,1", "b" * 5000 + ",1"):
        call("PUT", f"{path}/{target}", {"v": 0})
        call("GET", f"{path}/{target}?columns=v,k")
    for body in ({}, {"v": None}, {"v": 1, "x": 1}, {"v": 1, "n": 2}, {"v": 1, "n": 1}, [], b"{", b'{"v":1,"v":2}'):
        for method in ("PUT", "PATCH"):
            call(method, f"{path}/c,1", body)
    for method, target in itertools.product(("GET", "PATCH", "DELETE", "PUT"), ("c,1", "c,2")):
        body = {"v": 2} if method[0] == "P" else None
        current = call("GET", f"{path}/{target}").headers.get("etag", '"1"')
        for headers in ({"if-match": '"1"'}, {"if-none-match": "*"}, {"if-none-match": current}, {"if-match": current}, {}):
            call(method, f"{path}/{target}", body, headers)
    put, patch = operation("put", 5, row={"v": 5}), operation("patch", 5, row={"text": "x"})
    for begin in (lambda: client, client.begin):
        via = begin()
        for operations in (
                [put, patch, operation("check", 5), operation("delete", 5), operation("check", 5, if_none_match=True)],
                [put, operation("check", 6)], [put, operation("put", 6, row={})], [put, operation("put", "6", row={"v": 6})],
                [put], [{**put, "key": ["c", 1], "if_none_match": True}], [{**patch, "if_match": "1"}]):
            call("POST", "/v1/batch", {"operations": operations}, via=via)
        call("PATCH", f"{path}/b,5", {"v": 6}, via=via)
        call("GET", f"{path}/b,5", via=via)
        for keys in ([["b", 5], ["b", 6], ["b", 5]], [], [["b", "5"]], ["b"]):
            call("POST", "/v1/lookup", {"table": name, "keys": keys}, via=via)
        # No scan ends with a full page, which under a policy always has a cursor.
        for query in ("limit=20", "order=desc&limit=30&columns=k,n", "prefix=c&limit=3", "prefix=a&columns=n", "start=b&columns=k",
                      "start=a%00,3&end=a%00,9&columns=n", "columns=x", "limit=0", "cursor=x"):
            page = call("GET", f"{path}?{query}", via=via).json
            while "cursor" in page:
                page = call("GET", f"{path}?{query}&cursor={page['cursor']}", via=via).json
        call("GET", f"{path}?columns=k,n", headers={"accept": "application/x-ndjson"}, via=via)
    via.commit()
    call("GET", f"{path}/b,5", headers={"fs-read": "follower"})

    whole = fs.Key(values=[value("text", "g\0"), value("int64", 1)])
    for method, row in ((rows.Put, {"v": value("int64", 1)}), (rows.Put, {}), (rows.Update, {"decimal": value("decimal", "1.50")})):
        try:
            method(fs.WriteRequest(table=name, key=whole, row=fs.Row(columns=row)))
            log.append(str(rows.Get(fs.GetRequest(table=name, key=whole)).row))
        except test_grpc.grpc.RpcError as error:
            log.append(f"{error.code()} {error.details()}")
    log.append(str(rows.Lookup(fs.LookupRequest(table=name, keys=[whole], columns=["text", "k"])).results))
    log += [str(page.rows) for page in rows.Scan(fs.ScanRequest(table=name, prefix=fs.Key(values=whole.values[:1])))]

    # Etags are numbered in the order of their appearance.
    etags = {}
    return [re.sub(r"\b\d{7,18}\b", lambda found: f"#{etags.setdefault(found[0], len(etags))}", line.replace(name, "T")) for line in log]


class Differential(Case):
    def test_sessions_reply_like_the_node(self):
        columns = [{"name": "k", "type": "text"}, {"name": "v", "type": "int64"}, {"name": "n", "type": "int64"}] + [
            {"name": kind, "type": kind, "nullable": True, "default": values[0]} for kind, values in VALUES.items()]
        policy = "alter table {0} enable row level security; create policy everything on {0} using (true);"
        rows = test_grpc.Client(1, token).rows

        def run(name, partition, statements):
            database.client.call("POST", "/v1/tables", {"name": name, "columns": columns, "primary_key": ["k", "n"], "partition": partition})
            database.spread_leaders(name)
            admin.execute(f"grant all on {name} to ann;" + statements.format(name))
            return calls(as_user(database.client.on(name)), rows)

        for partition, statements in (("range", policy), ("hash", "alter table {0} owner to ann; create index on {0} (v);" + policy)):
            with self.subTest(partition):
                pairs = itertools.zip_longest(run(f"direct_{partition}", partition, ""), run(f"fenced_{partition}", partition, statements))
                differences = [f"node:    {node}\nsession: {session}" for node, session in pairs if node != session]
                self.assertEqual(len(differences), 0, "\n" + "\n".join(differences))
