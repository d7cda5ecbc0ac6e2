"""Tests the options for shards, hashing and colocation in both interfaces, and the routing of clients to any table."""

import http.client
import json
import ssl

import psycopg

import postgres
from client import Database, Problem, TransactionCase, retrying
from cluster import free_ports
from source_server import SourceServer
from test_changes import Feed

COLUMNS = "(k bigint primary key, v bigint)"
HASHED = "with (partition = 'hash', shards = 3)"
OPTIONS = ("partition", "shards", "replicas", "auto_split", "colocation")


class Case(TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster, cls.client = cls.database.cluster, cls.database.client
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster, 2))
        cls.sql.execute("create role ada login")
        cls.sql.execute("create database shop")
        cls.shop = cls.enterClassContext(postgres.connect(cls.cluster, 2, dbname="shop"))
        cls.shop.execute("create schema sales; grant usage on schema sales to ada; set search_path = sales")
        cls.sales = cls.client.using({"fs-database": "shop", "fs-schema": "sales"})
        cls.ada = {"authorization": f"Bearer {cls.cluster.make_token('ada')}"}

    def shards(self, table, count):
        self.cluster.wait(lambda: len(self.database.shards(table)) == count, f"{table} has {count} shards")
        return self.database.shards(table)


class Options(Case):
    def options(self, client, table):
        description = client.call("GET", f"/v1/tables/{table}").json
        return {name: description[name] for name in OPTIONS if name in description}

    def test_a_hashed_table_spreads_its_rows_and_keeps_its_shards(self):
        self.sql.execute(f"create table spread {COLUMNS} {HASHED}")
        for change in ("truncate spread", "alter table spread alter v type int"):
            self.sql.execute(change)
            shards = self.shards("spread", 3)
            self.sql.execute("insert into spread select n, n from generate_series(1, 300) n on conflict do nothing")
        self.assertEqual([shard["start_key"] for shard in shards], ["", "(hash 5461 of 16384)", "(hash 10922 of 16384)"])
        self.cluster.wait(
            lambda: [70 < one["rows"] < 130 for one in self.cluster.replicas(1)["n1"].values() if one["table"] == "spread"] == [True] * 3,
            "each shard has a third of the rows")
        self.assertEqual(self.sql.execute("select count(*), min(k) from spread where k > 100").fetchone(), (200, 101))
        self.assertEqual(sorted(self.client.on("spread").scan("&limit=70")), [(n, n) for n in range(1, 301)])

    def test_direct_writes_hash_their_keys(self):
        self.sql.execute(f"create table direct {COLUMNS} with (partition = hash)")
        for key in range(12):
            self.client.on("direct").via(1 + key % 3).write({key: key})
            self.assertEqual(self.sql.execute("select v from direct where k = %s", [key]).fetchall(), [(key,)])

    def test_scans_and_splits_of_a_hashed_table_take_values(self):
        self.sql.execute("create table pairs (k text, v int, primary key (k, v)) with (partition = hash)")
        self.sql.execute("insert into pairs select k, v from unnest(array['a', 'ab', 'b']) k, generate_series(1, 3) v")
        self.database.detach("pairs")
        self.database.split("pairs", 0, "a,2")
        self.assertEqual(self.shards("pairs", 2)[1]["start_key"], "a,2")
        table = self.client.on("pairs")
        self.assertEqual(table.scan("&prefix=a"), [("a", 1), ("a", 2), ("a", 3)])
        self.assertEqual(table.scan("&prefix=a&start=a,2&order=desc"), [("a", 3), ("a", 2)])
        for bounds in ("&start=a", "&start=a&end=b"):
            self.fails("invalid-argument", table.scan, bounds)

    def test_both_interfaces_share_the_groups_of_a_database(self):
        options = {"partition": "hash", "shards": 1, "replicas": 1, "auto_split": False, "colocation": "it's"}
        body = {"columns": [{"name": "k", "type": "int64"}], "primary_key": ["k"], **options}
        for client, more in ((self.client, {"name": "a"}), (self.client, {"name": "b", "sql": True}), (self.sales, {"name": "a"})):
            self.fails("invalid-argument", client.call, "POST", "/v1/tables", {**body, **more, "replicas": 3, "colocation": "sql.filestore"})
            client.call("POST", "/v1/tables", {**body, **more})
            self.assertEqual(self.options(client, more["name"]), options)
        self.sql.execute("create table c (k int unique) with (colocation = 'it''s', replicas = 1); create index of_a on a (k)")
        self.assertEqual(len({self.shards(table, 1)[0]["id"] for table in ("a", "b", "c", "c_k_key", "of_a")}), 1)
        self.assertEqual(self.shards("shop.sales.a", 1)[0]["colocation"], "shop/it's")
        with self.assertRaisesRegex(psycopg.errors.InvalidParameterValue, 'have another option "replicas"'):
            self.shop.execute("create table d () with (colocation = 'it''s')")
        self.sql.execute("alter table c reset (colocation)")
        shard = self.shards("c_k_key", 1)[0]
        self.assertEqual((shard["colocation"], len(shard["replicas"])), ("filestore (replicas: 1)", 1))

    def test_typed_storage_keeps_or_changes_its_options_in_a_rewrite(self):
        for name, change, count in (("kept", "alter v type int", 2), ("changed", "set (shards = 3)", 3)):
            table = self.database.create(name, partition="hash", shards=2)
            table.write({1: 1, 2: 2})
            self.sql.execute(f"alter table {name} {change}")
            self.assertEqual(self.options(table, name), {"partition": "hash", "shards": count, "replicas": 3})
            self.assertEqual(self.shards(name, count)[0]["key_encoding"], ["hash", "int64"])
            self.assertEqual(table.lookup(1, 2), [1, 2])

    def test_slots_and_feeds_cover_tables_outside_the_shard_of_their_database(self):
        self.shop.execute(f"create table early {COLUMNS} {HASHED}; create publication everything for all tables")
        self.shop.execute("select pg_create_logical_replication_slot('slot', 'pgoutput')")
        self.addCleanup(self.shop.execute, "select pg_drop_replication_slot('slot')")
        self.shop.execute(f"create table late {COLUMNS} with (colocation = 'late')")
        self.shop.execute("insert into early select generate_series(1, 9); insert into late values (1)")
        inserts = self.shop.execute(
            "select count(*) from pg_logical_slot_get_binary_changes('slot', null, null, 'proto_version', '1', "
            "'publication_names', 'everything') where get_byte(data, 0) = ascii('I')")
        self.assertEqual(inserts.fetchone(), (10,))
        feed = Feed(self.sales, "table=early")
        self.addCleanup(feed.close)
        feed.through(0)
        events, _ = feed.through(self.sales.on("early").put(77, 1).headers["etag"].strip('"'))
        self.assertEqual([event["after"] for event in events], [{"k": 77, "v": 1}])

    def test_a_dump_loads_into_postgresql(self):
        self.database.create("dumped_typed", partition="hash", shards=2).write({1: 2})
        self.sql.execute("""
            create index on dumped_typed (v);
            create table dumped_hashed with (partition = hash, shards = 2, fillfactor = 50) as select k, v from dumped_typed;
            create table dumped_tree (k bigint references dumped_typed, v int) partition by list (k) with (replicas = 5);
            create table dumped_leaf partition of dumped_tree default with (colocation = 'dump', auto_split = false);
            insert into dumped_tree values (1, 2)""")
        server = SourceServer(self.addCleanup, free_ports(1)[0], tls=False)
        dump = postgres.run(self.cluster, "pg_dump")
        postgres.run(self.cluster, "psql", "-v", "ON_ERROR_STOP=1", server.connection_string() + " sslmode=disable", data=dump)
        with server.connect() as copy:
            for table in ("typed", "hashed", "tree"):
                self.assertEqual(copy.execute(f"select k, v from dumped_{table}").fetchall(), [(1, 2)])


class Routing(Case):
    def served_by(self, table, call):
        """Makes a direct call at each node, and returns the nodes that serve it or are named in a redirect."""
        nodes = set()
        for node in (1, 2, 3):
            try:
                call(table.via(node).using({"fs-route": "direct"}))
                nodes.add(f"n{node}")
            except Problem as problem:
                self.assertEqual(problem.status, 421, problem)
                self.assertIn("leader_address", problem.json)
                nodes.add(problem.json["leader"])
        return nodes

    def redirected_ranges(self, table, key):
        """Returns the member `shard` of each node's redirect, or None where it is missing."""
        ranges = []
        for node in (1, 2, 3):
            try:
                table.via(node).using({"fs-route": "direct"}).get(key)
            except Problem as problem:
                self.assertEqual(problem.status, 421, problem)
                ranges.append(problem.json.get("shard"))
        return ranges

    def listing(self, table):
        return retrying(table.call, "GET", f"/v1/shards?table={table.table}").json["shards"]

    def assert_follows_leader(self, table):
        calls = (lambda at: at.put(1, 1), lambda at: at.get(1), lambda at: at.write({1: 2}), lambda at: at.lookup(1), lambda at: at.scan())
        for leader in ("n3", "n1"):
            (shard,) = self.listing(table)
            self.assertTrue(shard["table"].endswith(table.table), shard)
            retrying(self.client.call, "POST", f"/v1/shards/{shard['id']}/leader", {"to": leader})
            self.cluster.wait(lambda: all(self.served_by(table, call) == {leader} for call in calls), f"all calls go to {leader}")

    def test_a_role_follows_the_leader_and_the_storage_of_its_table(self):
        self.shop.execute(f"create table orders {COLUMNS}")
        table = self.sales.on("orders").using(self.ada)
        for query in ("table=orders", "table=orders&watch=true", "table=missing", "table=" + self.client.stored_name("shop.pg_catalog.catalog"), ""):
            self.fails("forbidden", table.call, "GET", f"/v1/shards?{query}")
        self.shop.execute("grant all on orders to ada")
        self.assert_follows_leader(table)
        self.shop.execute("alter table orders set (colocation = 'elsewhere')")
        self.assert_follows_leader(table)

    def test_fenced_and_renamed_typed_storage_is_routed(self):
        table = self.database.create("first").using(self.ada)
        self.sql.execute("grant all on first to ada; create index on first (v)")
        self.assert_follows_leader(table)
        self.sql.execute("alter table first rename to second")
        self.assert_follows_leader(table.on("second"))
        self.fails("table-not-found", self.database.shards, "first")
        self.sql.execute(f"create table first {COLUMNS}")
        self.fails("forbidden", self.listing, table)

    def test_a_split_table_is_routed_by_key_unless_that_shows_hidden_keys(self):
        self.sql.execute(f"create table ranges {COLUMNS}; create table hashes {COLUMNS} {HASHED}; grant all on ranges, hashes to ada")
        self.database.detach("ranges")
        self.database.split("ranges", 0, 100)
        self.database.spread_leaders("ranges")
        table = self.client.on("ranges").using(self.ada)
        calls = (lambda at: at.put(99, 1), lambda at: at.get(100), lambda at: at.write({101: 1, 1: 1}), lambda at: at.lookup(1, 101))
        self.cluster.wait(lambda: [self.served_by(table, call) for call in calls] == [{"n1"}, {"n2"}, {"n2"}, {"n1"}], "the first key decides")
        upper = {name: self.listing(table)[1][name] for name in ("id", "start", "end")}
        self.cluster.wait(lambda: self.redirected_ranges(table, 100) == [upper] * 2, "a redirect has the shard's range")
        self.sql.execute("alter table ranges enable row level security; alter table hashes enable row level security")
        self.fails("forbidden", self.listing, table)
        self.assertEqual(self.served_by(table, calls[1]), {"n1", "n2", "n3"})
        self.cluster.wait(lambda: len(self.listing(table.on("hashes"))) == 3, "the bounds between hashes are shown")
        self.cluster.wait(lambda: self.redirected_ranges(table.on("hashes"), 1) == [None] * 2, "a redirect has no range")

    def test_a_writer_sees_the_keys_between_shards_only_if_it_can_read_them(self):
        self.database.create("typed_log")
        self.sql.execute(f"create table plain_log {COLUMNS}")

        def ranges(table):
            found = []
            for node in (1, 2, 3):
                try:
                    table.via(node).using({"fs-route": "direct"}).put(100, 1)
                except Problem as problem:
                    self.assertEqual(problem.status, 421, problem)
                    found.append(problem.json.get("shard"))
            return found

        for name in ("typed_log", "plain_log"):
            with self.subTest(name):
                table = self.client.on(name).using(self.ada)
                self.sql.execute(f"grant insert, update on {name} to ada")
                self.assertEqual(len(self.listing(table)), 1)
                if "colocation" in self.listing(table)[0]:
                    self.database.detach(name)
                self.database.split(name, 0, 100)
                self.database.spread_leaders(name)
                self.cluster.wait(lambda: sum(map(bool, ranges(self.client.on(name)))) == 2, "the other nodes redirect")
                self.fails("forbidden", table.call, "GET", f"/v1/shards?table={name}")
                self.assertFalse(any(ranges(table)))
                self.sql.execute(f"grant select on {name} to ada")
                self.assertEqual(len(self.listing(table)), 2)
                self.cluster.wait(lambda: sum(map(bool, ranges(table))) == 2, "a redirect has the shard's range")

    def test_a_watch_follows_a_rewrite_until_its_privilege_is_revoked(self):
        self.shop.execute(f"create table watched {COLUMNS}; grant select on watched to ada")
        context = ssl.create_default_context(cafile=f"{self.cluster.path}/ca/nodes.pem")
        connection = http.client.HTTPSConnection("127.0.0.1", self.cluster.ports[2], context=context, timeout=60)
        self.addCleanup(connection.close)
        # No empty line comes before the connection's timeout.
        connection.request("GET", "/v1/shards?table=watched&watch=true", headers={**self.sales.headers, **self.ada, "fs-timeout-ms": "120000"})
        response = connection.getresponse()
        self.assertEqual(json.loads(response.readline())["shards"][0]["table"], "shop.sales.watched")
        self.shop.execute("alter table watched set (partition = hash, shards = 2)")
        while len(json.loads(response.readline())["shards"]) < 2:
            pass
        self.shop.execute("revoke select on watched from ada")
        with self.assertRaises(http.client.IncompleteRead) as caught:
            response.read()
        self.assertIn(b'"forbidden"', caught.exception.partial)
