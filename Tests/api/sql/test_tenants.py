"""What the shard map of a partitioned table and the sample of busy tenants show, and to whom."""

import json
import subprocess
import unittest

import postgres
from client import NODES, Database
from cluster import FSCLUSTER

# The hash of the tenants 1 and 2 is even, and that of 3 is odd.
SCHEMA = """
    set filestore.shard_by = 'partition';
    create table orders (tenant int, id int, v int, primary key (tenant, id)) partition by hash (tenant);
    create table orders_even partition of orders for values with (modulus 2, remainder 0) partition by list (tenant);
    create table orders_secret partition of orders_even for values in (1, 2, 424242);
    create table orders_rest partition of orders_even default;
    create table orders_odd partition of orders for values with (modulus 2, remainder 1);
    reset filestore.shard_by;
    create role reader login;
    create role writer login;
    create role member login;
    create role stranger login;
    grant select on orders to reader, member;
    grant insert on orders to writer;
    alter role reader bypassrls;
    alter table orders enable row level security;
    create policy own on orders using (tenant = 3)"""
EVEN = "filestore (hash 0 of 2)"
ODD = "filestore (hash 1 of 2)"


class Tenants(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.sql = {node: cls.enterClassContext(postgres.connect(cls.cluster, node)) for node in NODES}
        cls.sql[1].execute(SCHEMA)

    def shard_map(self, user, node=2):
        return self.cluster.call("GET", "/v1/shards?table=orders", node=node, token=self.cluster.make_token(user))

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, check=True).stdout

    def test_only_a_role_that_can_read_all_rows_sees_the_bounds_of_lists(self):
        listing = self.shard_map("reader").json
        self.assertEqual([(shard["leaf"], shard["table"]) for shard in listing["shards"]], list(enumerate(["orders_secret", "orders_rest", "orders_odd"])))
        self.assertEqual(listing["partitioning"]["partitions"][0]["partitioning"]["partitions"][0], {"values": ["1", "2", "424242"], "leaf": 0})
        for user in "writer", "member":
            listing = self.shard_map(user).json
            self.assertEqual([(shard["leaf"], shard["table"]) for shard in listing["shards"]], [(0, "orders_odd")])
            self.assertEqual(listing["partitioning"]["partitions"],
                             [{"modulus": 2, "remainder": 0, "partitioning": {}}, {"modulus": 2, "remainder": 1, "leaf": 0}])
        self.assertEqual(self.shard_map("stranger").status, 403)

    def test_a_split_leaf_has_no_key_encoding_that_a_client_of_release_1_2_would_apply_to_all(self):
        self.sql[1].execute("create table events (k int primary key) partition by range (k); create table events_all partition of events default")
        self.fscluster("detach", "events_all")
        self.fscluster("split", "events_all", "--at", "5")
        self.cluster.wait(lambda: len(self.database.shards("events")) == 2, "the leaf is split")
        shards = self.database.shards("events")
        self.assertEqual([(one["leaf"], one.get("key_encoding"), one.get("leaf_key_encoding")) for one in shards], [(0, None, ["int64"]), (0, None, None)])
        for command in ("split", "events", "--at", "7"), ("detach", "orders"):
            with self.assertRaises(subprocess.CalledProcessError) as failure:
                self.fscluster(*command)
            self.assertIn("partitioned", failure.exception.stderr)

    def test_the_busiest_tenants_of_all_nodes_are_shown_to_roles_that_can_read_them(self):
        busiest = "select tenant, share, table_name from fs_busiest_tenants where colocation_group = %s order by calls_per_second desc"

        def load():
            for _ in range(256):
                for node, tenant in (1, 1), (1, 1), (1, 1), (2, 2):
                    self.sql[node].execute("update orders set v = 1 where tenant = %s and id = -1", [tenant])
            rows = self.sql[3].execute(busiest, [EVEN]).fetchall()
            return len(rows) == 2 and 0.65 < rows[0][1] < 0.85

        self.cluster.wait(load, "the sample shows the shares of both tenants")
        rows = self.sql[3].execute(busiest, [EVEN]).fetchall()
        self.assertEqual([(tenant, table) for tenant, _, table in rows], [("1", "public.orders"), ("2", "public.orders")])
        self.assertRegex(self.fscluster("shards"), r"filestore \(hash 0 of 2\) +1 \(\d+ %, \d+/s\), 2 \(")
        listed = json.loads(self.fscluster("shards", "orders", "--json"))["busiest_tenants"]
        # Another test may have put tenant 3 into the sample.
        others = [(one["group"], one["tenant"]) for one in listed if (one["group"], one["tenant"]) != (ODD, "3")]
        self.assertEqual(others, [(EVEN, "1"), (EVEN, "2")])
        self.addCleanup(self.sql[3].execute, "reset role")
        for role, count in ("reader", 2), ("member", 0), ("writer", 0), ("stranger", 0):
            self.sql[3].execute(f"set role {role}")
            self.assertEqual(len(self.sql[3].execute(busiest, [EVEN]).fetchall()), count, role)

    def test_calls_of_the_row_api_count_too(self):
        def load():
            for number in range(64):
                self.database.client.call("PUT", f"/v1/tables/orders/rows/3,{number}", {"v": 1})
            return self.sql[3].execute("select 1 from fs_busiest_tenants where tenant = '3' and partition_name = 'orders_odd'").fetchall()

        self.cluster.wait(load, "the sample has the tenant")

    def test_storage_that_is_not_in_use_is_summarized(self):
        # An open snapshot keeps the storage, whatever the retention.
        self.sql[1].execute("create table dropped (k int primary key)")
        with self.sql[2].transaction():
            self.sql[2].execute("set transaction isolation level repeatable read; select count(*) from orders")
            self.sql[1].execute("drop table dropped")
            self.assertIn("dropped (not in use)", self.fscluster("shards", "--all"))
            text = self.fscluster("shards")
        self.assertNotIn("(not in use)", text)
        self.assertRegex(text, r"Not listed: \d+ lines? for storage that is not in use")
