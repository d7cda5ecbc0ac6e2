"""Tests how the colocation groups of a database are spread over nodes and lanes, and how they are listed."""

import collections
import concurrent.futures
import json
import os
import pathlib
import random
import subprocess
import threading
import time

import marks
import postgres
from client import NODES, Database, TransactionCase, retrying
from cluster import FSCLUSTER

GROUPS = 12
SCHEMA = "set filestore.shard_by = 'partition'; create table counters (k int primary key, v int) partition by hash (k);" + "".join(
    f"create table counters_{k} partition of counters for values with (modulus {GROUPS}, remainder {k});" for k in range(GROUPS))


class Case(TransactionCase):
    def start(self, **settings):
        self.settings = {f"FILESTORED_{name.upper()}": value for name, value in settings.items()}
        self.database = Database(self.addCleanup, dict.fromkeys(NODES, self.settings))
        self.cluster = self.database.cluster
        self.sql = self.enterContext(postgres.connect(self.cluster))

    def call(self, *request):
        return retrying(self.database.client.call, *request)

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, check=True).stdout

    def groups(self):
        return [shard for shard in self.call("GET", "/v1/shards").json["shards"] if shard["table"].startswith("counters_")]


class NewGroups(Case):
    def test_each_lane_starts_with_its_share_and_the_groups_are_listed(self):
        self.start(cores="2")
        self.cluster.wait(lambda: [node.get("lanes") for node in self.call("GET", "/v1/nodes").json["nodes"]] == [2] * 3, "all lanes are in use")
        self.sql.execute("create table first (k int)")
        # The scheduler learns of a lane from its periodic report.
        time.sleep(1)
        self.sql.execute(SCHEMA)
        self.sql.execute("insert into counters select k, 0 from generate_series(1, 100) k")
        groups = self.groups()
        leaders = collections.Counter((shard["leader"], shard["leader_lane"]) for shard in groups)
        replicas = collections.Counter((one["node"], one.get("lane", 0)) for shard in groups for one in shard["replicas"])
        self.assertEqual((list(leaders.values()), list(replicas.values())), ([2] * 6, [6] * 6))

        self.sql.execute("create index by_v on counters_3 (v)")
        self.sql.execute("select sum(v) from counters")
        self.sql.execute("select v from counters where k = 1")
        report = json.loads(self.fscluster("shards", "--groups", "--json"))
        tables = {group["name"]: sorted(group["tables"]) for group in report["groups"]}
        self.assertEqual((len(tables), tables["filestore (hash 3 of 12)"]), (GROUPS + 1, ["by_v", "counters_3"]))
        crossing = " ".join(statement["query"] for statement in report["crossing_statements"])
        self.assertIn("select sum(v) from counters", crossing)
        self.assertNotIn("where k =", crossing)
        text = self.fscluster("shards", "--groups")
        self.assertRegex(text, r"filestore \(hash 0 of 12\) +\d+ +n\d +n1,n2,n3 .* counters_0\n")
        self.assertRegex(text, r" 1 +1 +filestore +select sum\(v\) from counters\n")


@marks.full
class Growth(Case):
    def add(self, stop):
        """Adds to counters until `stop` is set, and returns the sum of what it has added. It retries nothing."""
        total = 0
        with postgres.connect(self.cluster, random.choice(NODES)) as session:
            while not stop.wait(0.005):
                with session.transaction():
                    for key in sorted(random.sample(range(1, 101), random.choice((1, 2)))):
                        total += session.execute("update counters set v = v + 1 where k = %s", [key]).rowcount
        return total

    def wait_until_even(self, count):
        def is_even():
            groups = self.groups()
            leaders = collections.Counter(shard["leader"] for shard in groups)
            replicas = collections.Counter(one["node"] for shard in groups for one in shard["replicas"])
            return (list(leaders.values()), list(replicas.values())) == ([GROUPS // count] * count, [3 * GROUPS // count] * count)

        self.cluster.wait(is_even, f"{count} nodes have equal shares", 120, pause=0.5)

    def test_new_nodes_take_their_share_and_leave_without_errors(self):
        self.start(balance="on", cores="1")
        self.sql.execute(SCHEMA)
        self.sql.execute("insert into counters select k, 0 from generate_series(1, 100) k")
        stop = threading.Event()
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.addCleanup(stop.set)
        writers = [pool.submit(self.add, stop) for _ in range(4)]

        new = [self.cluster.prepare() for _ in range(3)]
        self.cluster.settings.update(dict.fromkeys(new, self.settings))
        self.cluster.start(*new)
        names = ",".join(f"n{node}" for node in new)
        self.call("POST", "/v1/members", {"add": names})
        self.wait_until_even(6)
        self.call("POST", "/v1/members", {"remove": names})
        self.wait_until_even(3)
        self.cluster.wait_settled()
        self.cluster.kill(*new)

        stop.set()
        total = sum(writer.result() for writer in writers)
        self.assertEqual(self.sql.execute("select sum(v) from counters").fetchone(), (total,))


@marks.full
@marks.alone
class ManySchemas(Case):
    def cpu_seconds(self):
        def of(pid):
            return sum(int(pathlib.Path(f"/proc/{pid}/task/{task}/schedstat").read_text().split()[0]) for task in os.listdir(f"/proc/{pid}/task"))

        return [of(process.pid) / 1e9 for process in self.cluster.processes.values()]

    def test_a_thousand_idle_schemas_cost_under_two_percent_of_a_core(self):
        self.start(balance="on", cores="2", history_retention="10s")
        self.sql.execute("set filestore.shard_by = 'schema'")
        for number in range(1000):
            self.sql.execute(f"create schema s{number}; create table s{number}.t (k int primary key); insert into s{number}.t values (1)")

        def is_cheap():
            before, start = self.cpu_seconds(), time.monotonic()
            time.sleep(10)
            return all((after - used) / (time.monotonic() - start) < 0.02 for used, after in zip(before, self.cpu_seconds()))

        # The shards still have the records of these transactions, which expire after eleven minutes.
        self.cluster.wait(is_cheap, "each node uses under 2 % of a core", 90)
