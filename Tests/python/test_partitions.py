"""The Python client sends its calls on a partitioned table to the leader of the key's partition."""

import os
import unittest.mock
import uuid

from filestore import Put
from fixture import NODES, VECTORS, WAIT_TIMEOUT, ClusterCase

TENANTS = range(32)


def slow(test):
    """Leaves a test out of the default run. The stage `python-routes` selects this module by name."""
    return test if os.environ.get("FS_SLOW") else None


class Partitions(ClusterCase):
    def setUp(self):
        super().setUp()
        # Only a redirect makes the client fetch a map again, and it does so at once instead of during a later step.
        self.enterContext(unittest.mock.patch.multiple("filestore._routes", MAP_LIFETIME=1e6, SUSPECT_MAP_LIFETIME=0))
        self.sql = self.connect(attempt_timeout=WAIT_TIMEOUT).sql

    def spread(self, name, first):
        """Gives the table's shards leaders in turn, from the node after `first`. Returns those nodes."""
        positions = {shard["id"]: position for position, shard in enumerate(self.shards(name))}
        leaders = {position: NODES[(first + number) % 3] for number, position in enumerate(positions.values())}
        for position, node in leaders.items():
            self.lead(name, position, node)
        return set(leaders.values())

    def check_calls_reach_the_leaders(self, name, keys, first):
        table = self.client.table(name)

        def work():
            for key in keys:
                table.put(key, {"v": 1})
                table.get(key)
                table.lookup([key])
                self.client.batch([Put(name, key, {"v": 2})])

        redirects = self.count("redirected")
        self.go_straight(work, self.spread(name, first))
        self.assertGreater(self.count("redirected"), redirects, "the nodes check the routes")

        redirects = self.count("redirected")
        self.reports.clear()
        work()
        calls = [report for report in self.reports if report.table]
        self.assertEqual(len(calls), 4 * len(keys))
        # A node counts each direct call that another node should have received.
        misses = self.count("redirected") - redirects + sum(not call.is_direct for call in calls)
        self.assertLessEqual(misses, len(calls) / 100)

    @slow
    def test_99_percent_of_the_calls_on_a_distributed_table_reach_the_leader_first(self):
        for type_name, tenant in (("text", "é,{}".format), ("uuid", lambda number: str(uuid.UUID(int=number << 70)))):
            name = f"by_{type_name}"
            self.sql(f"create table {name} (tenant {type_name} primary key, v int)")
            self.sql(f"call fs_distribute(array['{name}'], 'tenant', 3)")
            self.spread(name, 0)
            self.go_straight(lambda: [self.client.table(name).get(tenant(number)) for number in TENANTS], NODES)
            self.check_calls_reach_the_leaders(name, [tenant(number) for number in TENANTS], 1)

    @slow
    def test_the_routes_follow_a_table_that_is_distributed_split_isolated_and_undistributed(self):
        self.sql("create table orders (id bigint, tenant int, v int, primary key (id, tenant))")
        keys = [(1, tenant) for tenant in TENANTS]
        self.go_straight(lambda: self.client.table("orders").get(keys[0]), self.spread("orders", 2))
        changes = [("fs_distribute(array['orders'], 'tenant', 2)", 2), ("fs_split_group('orders', 1)", 3), ("fs_isolate('orders', '2')", 4),
                   ("fs_undistribute(array['orders'])", 1)]
        for first, (call, shards) in enumerate(changes):
            with self.subTest(call):
                self.sql(f"call {call}")
                self.assertEqual(len({shard["id"] for shard in self.shards("orders")}), shards)
                self.check_calls_reach_the_leaders("orders", keys, first)

    def test_the_nodes_describe_the_tables_of_the_vectors_alike(self):
        for vector in VECTORS["partitioned_tables"]:
            with self.subTest(vector["table"]):
                for statement in vector["sql"]:
                    self.sql(statement)
                listing = self.administer("GET", f"/v1/shards?table={vector['table']}")
                self.assertEqual(listing["partitioning"], vector["partitioning"])
                # The name of each leaf ends with its number.
                self.assertEqual([shard["leaf"] for shard in listing["shards"]], list(range(sum("partition by" not in one for one in vector["sql"]))))
                self.assertTrue(all(shard["table"].endswith(f"_{shard['leaf']}") for shard in listing["shards"]), listing)
