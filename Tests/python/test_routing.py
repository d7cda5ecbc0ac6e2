"""The Python client sends its calls to the leaders, and encodes keys as the nodes do."""

import base64
import itertools
import signal
import unittest.mock

import filestore
from filestore import Column, Put
from filestore._connection import Connection
from filestore._messages import NotSent
from fixture import WAIT_TIMEOUT, VECTORS, ClusterCase

SQL_TYPES = {"int64": "bigint", "text": "text", "bytes": "bytea", "uuid": "uuid"}


class Routing(ClusterCase):
    settings = {1: {"FILESTORED_CORES": "2"}}

    def test_the_nodes_encode_the_keys_of_the_vectors_alike(self):
        # A split at a key shows its encoding.
        def definition(vector):
            return vector.get("types") or vector["key_encoding"], vector.get("partition", ""), vector.get("whole", True)

        def split(table, types, partition, is_whole, vectors):
            paths = {bytes.fromhex(vector["encoded"]): vector["path"] for vector in vectors}
            for encoded in sorted(paths):
                self.split(table, paths[encoded])
            shards = self.shards(table)
            bounds = [base64.b64decode(shard["start"]) for shard in shards[1:]]
            self.assertEqual([bound if is_whole else bound[:len(encoded)] for bound, encoded in zip(bounds, sorted(paths))], sorted(paths))
            self.assertEqual(shards[0].get("key_encoding"), None if partition else types)

        splits = []
        for described, vectors in itertools.groupby(sorted(VECTORS["typed_keys"] + VECTORS["key_value_keys"], key=definition), definition):
            table = f"vectors{len(splits)}"
            self.create_for_vectors(table, *described)
            splits.append(self.in_background(split, table, *described, list(vectors)))
        for future in splits:
            future.result()

    def create_for_vectors(self, table, types, partition, is_whole):
        if partition:
            columns = [Column(f"k{number}", name) for number, name in enumerate(types)]
            return self.create(table, columns, [column.name for column in columns], partition=partition)
        names = [SQL_TYPES[name] for name in types if name != "hash"] + ([] if is_whole else ["date"])
        columns = "".join(f"k{number} {name}, " for number, name in enumerate(names))
        key = ", ".join(f"k{number}" for number in range(len(names)))
        self.client.sql(f"create table {table} ({columns} day date, primary key ({key})) with (partition = {'hash' if 'hash' in types else 'range'})")
        self.run_job(f"/v1/shards/{self.shards(table)[0]['id']}/detach", {"table": table})

    def test_calls_reach_the_leaders_of_all_kinds_of_tables(self):
        self.create("ranged")
        self.split("ranged", 8)
        self.create("hashed", partition="hash", shards=2)
        self.client.sql("create table key_value (k int primary key, v int, day date) with (partition = hash, shards = 2)")
        for name in ("ranged", "hashed", "key_value"):
            table = self.client.table(name)
            self.cluster.wait(lambda: len(self.shards(name)) == 2, f"{name} is split", WAIT_TIMEOUT)

            def work():
                for key in range(16):
                    table.put(key, {"v": 1})
                    table.get(key)
                    table.lookup([key])
                    self.client.batch([Put(name, key, {"v": 2})])

            for leaders in ((2, 3), (3, 1)):
                redirects = self.count("redirected")
                for position, node in enumerate(leaders):
                    self.lead(name, position, node)
                self.go_straight(work, leaders)
            self.assertGreater(self.count("redirected"), redirects, "the nodes check the routes")

    def test_the_range_of_a_redirect_corrects_the_routes_without_a_new_map(self):
        table = self.create("carved")
        self.lead("carved", 0, 1)
        self.reports.clear()
        self.cluster.wait(lambda: table.get(1) or any(one.operation == "describe" for one in self.reports), "it has the map", WAIT_TIMEOUT)
        self.go_straight(lambda: table.get(1), [1])
        self.split("carved", 10)
        self.lead("carved", 1, 2)
        self.cluster.wait(lambda: [shard["leader"] for shard in self.shards("carved")] == ["n1", "n2"], "n1 knows the leaders", WAIT_TIMEOUT)
        with unittest.mock.patch("filestore._routes.TableRoutes.begin_refresh", return_value=False):
            self.go_straight(lambda: [table.get(key) for key in (9, 10, 9, 10)], [1, 2])

    def test_a_client_that_knows_one_node_finds_the_others(self):
        self.create("discovered")
        self.lead("discovered", 0, 3)
        table = self.connect(endpoints=[self.address(1)], on_call=self.reports.append).table("discovered")
        self.go_straight(lambda: table.get(1), [3])

    def test_other_nodes_forward_to_a_leader_that_only_the_client_cannot_reach(self):
        self.create("unreachable")
        self.lead("unreachable", 0, 3)
        connect = Connection.open

        async def connect_except_to_n3(endpoint, *arguments):
            if str(endpoint) == self.address(3):
                raise NotSent("the test blocks n3")
            return await connect(endpoint, *arguments)

        with unittest.mock.patch.object(Connection, "open", connect_except_to_n3):
            table = self.connect(on_call=self.reports.append).table("unreachable")

            def is_forwarded():
                table.put(1, {"v": 1})
                report = next(report for report in reversed(self.reports) if report.table)
                return report.attempts == 1 and not report.is_direct

            self.cluster.wait(is_forwarded, "a call is forwarded at its first attempt", WAIT_TIMEOUT)
        self.go_straight(lambda: table.get(1), [3])

    def test_a_leader_that_hangs_is_left_and_then_used_again(self):
        self.create("hanging")
        self.lead("hanging", 0, 3)
        table = self.connect(attempt_timeout=1, connect_timeout=1, on_call=self.reports.append).table("hanging")
        self.go_straight(lambda: table.put(1, {"v": 1}), [3])
        self.cluster.pause(3)
        try:
            table.put(2, {"v": 2}, if_absent=True)
        finally:
            self.cluster.resume(3)
        self.lead("hanging", 0, 3)
        self.go_straight(lambda: table.put(1, {"v": 1}), [3])

    def test_a_node_that_stops_still_sends_its_responses(self):
        stopping = self.connect(endpoints=[self.address(2)], routes_to_leaders=False)
        future = self.in_background(stopping.sql, "select 1 from pg_sleep(2)")
        sleeping = "select pid from pg_stat_activity where query like '%pg_sleep%' and pid <> pg_backend_pid()"
        self.cluster.wait(lambda: future.done() or stopping.sql(sleeping).rows, "the statement runs", WAIT_TIMEOUT)
        self.cluster.stop(2, signal.SIGTERM)
        self.cluster.start(2)
        self.cluster.wait_ready(2)
        self.assertEqual(future.result().rows, [[1]])

    def test_calls_reach_the_lane_of_the_leader(self):
        tables = [self.create(name) for name in ("first_lane", "second_lane")]
        self.cluster.wait(lambda: self.administer("GET", "/v1/nodes")["nodes"][0]["lanes"] == 2, "n1 uses its lanes", WAIT_TIMEOUT)
        for lane, name in enumerate(("first_lane", "second_lane")):
            (shard,) = self.shards(name)
            if [replica.get("lane", 0) for replica in shard["replicas"] if replica["node"] == "n1"] != [lane]:
                self.run_job(f"/v1/shards/{shard['id']}/move", {"from": "n1", "to": f"n1.{lane}"})
            self.lead(name, 0, 1)
            self.cluster.wait(lambda: self.shards(name)[0].get("leader_lane") == lane, f"lane {lane} leads {name}", WAIT_TIMEOUT)

        def is_served_by_the_lanes():
            forwards = self.cluster.metric(1, "filestore_lane_forwarded_total")
            self.go_straight(lambda: [table.get(1) for table in 10 * tables], [1])
            return self.cluster.metric(1, "filestore_lane_forwarded_total") == forwards

        self.cluster.wait(is_served_by_the_lanes, "no call is forwarded between lanes", WAIT_TIMEOUT)
