"""Partitioned TPC-C runs while the cluster grows from three nodes to six and shrinks again, and while its leaders are killed."""

import collections
import os
import pathlib
import subprocess
import sys
import time
import unittest

import marks
import postgres
from cluster import FSCLUSTER, Cluster

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "Benchmarks"))

import tpcc  # noqa: E402

LONG = bool(os.environ.get("FS_LONG"))
# Each warehouse is a partition and a group.
SCALE = tpcc.Scale(warehouses=12, percent=5) if LONG else tpcc.Scale(warehouses=6, percent=1)
KILLS = 6 if LONG else 1
CLIENTS_PER_NODE = 3 if LONG else 2
# Transactions per second of one node's clients. Without a limit, load and not the number of groups would decide where the leaders go.
RATE_PER_NODE = 20 if LONG else 8
TIMEOUT_SECONDS = 300


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("tpcc")
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = {node: {"FILESTORED_MEMORY": "512MiB"} for node in range(1, 7)}
        self.cluster.start()
        self.cluster.wait_ready()

    def server(self, node):
        return tpcc.Server("", {**postgres.environment(self.cluster, node), "PGOPTIONS": "-c filestore.shard_by=partition"})


@marks.full
class Conditions(Case):
    DAMAGE = {
        "update warehouse set w_ytd = w_ytd + 1": {1, 8},
        "update district set d_next_o_id = d_next_o_id + 1": {2},
        "delete from new_order where no_o_id = 25": {3, 5, 11},
        "delete from order_line where ol_o_id = 1 and ol_number = 1": {4, 6},
        "update order_line set ol_delivery_d = null where ol_o_id = 1": {7},
        "update history set h_amount = 11 where h_c_id = 1": {8, 9, 10},
        "update customer set c_balance = 0 where c_id = 1": {10, 12},
        "update stock set s_ytd = 1 where s_i_id = 1": {13},
    }

    def test_every_condition_detects_damage(self):
        server, scale = self.server(1), tpcc.Scale(warehouses=1, percent=1)
        tpcc.load(server, scale)
        for statement, expected in self.DAMAGE.items():
            self.assertEqual({int(name.split()[0]) for name in tpcc.violations(server, scale, after=statement)}, expected, statement)
        before = tpcc.totals(server)
        tpcc.verify(server, scale, before, tpcc.Outcome())
        with self.assertRaisesRegex(tpcc.Failure, "acknowledged"):
            tpcc.verify(server, scale, before, tpcc.Outcome(collections.Counter(payment=1), lost_clients=1))


@marks.full
@marks.alone
class ChangingCluster(Case):
    def test_growing_killing_leaders_and_shrinking(self):
        tpcc.load(self.server(1), SCALE, partitions=SCALE.warehouses)
        self.assertEqual(len(self.groups()), SCALE.warehouses)
        self.totals, self.outcome, self.terminals = tpcc.totals(self.server(1)), tpcc.Outcome(), {}
        self.start_clients(1, 2, 3)
        self.wait_for_orders()

        for _ in range(3):
            self.add_node()
        self.wait_for_equal_shares()
        self.check_running_database()
        self.stop_clients(*self.terminals)

        self.start_clients(*self.cluster.processes)
        for number in range(KILLS):
            self.kill_and_restart([self.leader_of_most_groups, self.cluster.leader, self.leader_of_catalog][number % 3]())
        self.wait_for_equal_shares()
        self.stop_clients(*self.terminals, after_faults=True)

        self.start_clients(*self.cluster.processes)
        # The nodes that have loaded the data leave, so that only copies remain.
        for node in (1, 2, 3):
            self.remove_node(node)
        self.wait_for_equal_shares()
        self.wait_for_orders()
        self.stop_clients(*self.terminals)

        tpcc.verify(self.server(4), SCALE, self.totals, self.outcome)
        print(f"{dict(self.outcome.completed)}, {self.outcome.retries} retries, {self.outcome.lost_clients} lost clients")

    # -- clients

    def start_clients(self, *nodes):
        for node in nodes:
            self.terminals[node] = tpcc.Terminals([self.server(node)], SCALE, CLIENTS_PER_NODE, rate=RATE_PER_NODE, has_home=False)
            self.addCleanup(self.terminals[node].close)

    def stop_clients(self, *nodes, after_faults=False):
        """The clients must have seen no error. After faults, they may have retried, but only those of a killed node may be lost."""
        for node in nodes:
            outcome = self.terminals.pop(node).stop()
            self.outcome += outcome
            if not after_faults:
                self.assertEqual(outcome.errors, "", f"the clients of n{node}")
            elif node in self.cluster.processes:
                self.assertEqual(outcome.lost_clients, 0, f"the clients of n{node}: {outcome.errors}")

    def wait_for_orders(self):
        """Waits until every warehouse has committed another new-order."""
        def counters():
            return self.server(self.any_node).sql("select sum(d_next_o_id) from district group by d_w_id order by d_w_id").split()

        before = counters()
        self.wait(lambda: all(now != earlier for now, earlier in zip(counters(), before)), "every warehouse takes orders", self.client_errors)

    def client_errors(self):
        return {node: terminals.errors() for node, terminals in self.terminals.items()}

    def check_running_database(self):
        self.assertEqual(tpcc.violations(self.server(self.any_node), SCALE), {})

    # -- nodes

    @property
    def any_node(self):
        return max(self.cluster.processes)

    def wait(self, condition, what, explain):
        end = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            if time.monotonic() > end:
                self.fail(f"timed out waiting until {what}: {explain()}")
            time.sleep(0.3)

    def fscluster(self, *arguments):
        access = ["--endpoints", self.cluster.url(self.any_node, ""), "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", self.cluster.token]
        done = subprocess.run([FSCLUSTER, *arguments, *access], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, f"{arguments}: {done.stdout}{done.stderr}")

    def add_node(self):
        node = self.cluster.prepare()
        self.cluster.start(node)
        self.cluster.wait(lambda: self.cluster.call("POST", "/v1/members", {"add": f"n{node}"}).status < 300, f"n{node} is accepted")
        self.cluster.wait(lambda: self.cluster.member(node) == "voter", f"n{node} is a voter", TIMEOUT_SECONDS, pause=0.3)
        self.cluster.wait_ready(node)
        self.start_clients(node)

    def remove_node(self, node):
        """An operator takes a node out of the load balancer first. The other clients continue."""
        self.wait_for_orders()
        self.stop_clients(node)
        self.fscluster("remove", f"n{node}", "--timeout", f"{TIMEOUT_SECONDS}s")
        self.cluster.kill(node)

    def kill_and_restart(self, node):
        self.wait_for_orders()
        self.cluster.kill(node)
        self.stop_clients(node, after_faults=True)
        self.wait_for_orders()
        self.check_running_database()
        self.cluster.start(node)
        self.cluster.wait_ready(node)
        self.start_clients(node)

    # -- groups

    def groups(self):
        """Returns the shards of the warehouses' groups."""
        response = self.cluster.call("GET", "/v1/shards", node=self.any_node)
        self.assertEqual(response.status, 200, response.body)
        return list({shard["id"]: shard for shard in response.json["shards"] if "(range " in shard.get("colocation", "")}.values())

    def leaders(self):
        """Returns the number of groups that each running node leads."""
        leaders = [shard.get("leader") for shard in self.groups()]
        return {node: leaders.count(f"n{node}") for node in self.cluster.processes}

    def leader_of_most_groups(self):
        leaders = self.leaders()
        return max(leaders, key=leaders.get)

    def leader_of_catalog(self):
        """That shard also has the table `item`."""
        return self.cluster.leader_of("item")

    def wait_for_equal_shares(self):
        share = SCALE.warehouses // len(self.cluster.processes)
        self.wait(lambda: set(self.leaders().values()) == {share}, f"every node leads {share} groups", self.leaders)
