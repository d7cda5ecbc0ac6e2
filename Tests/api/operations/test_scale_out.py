"""Follows the guide "Scale out" block by block, while an application takes orders."""

import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import subprocess
import threading
import unittest

import marks
import postgres
from cluster import FSCLUSTER, Cluster

GUIDE = pathlib.Path(__file__).resolve().parents[3] / "Docs/Operating/Scale-out.md"
# The tutorial leaves tables with the names of the guide's in the default database.
TUTORIAL_TABLES = "create table customers (id serial primary key); create table orders (customer int references customers)"
# The tables for the two other conversions. They are created in one shard.
OTHER_TABLES = """
    create table events (tenant int, day int, primary key (tenant, day)) partition by list (tenant);
    create table events_1 partition of events for values in (1);
    create table events_2 partition of events for values in (2) partition by range (day);
    create table events_2_all partition of events_2 default;
    insert into events values (1, 1), (2, 1);
    create schema tenant_a;
    create table tenant_a.notes (id serial primary key);
    insert into tenant_a.notes default values
"""


def blocks(heading):
    """Returns the language and the text of each code block between a heading and the next."""
    section = GUIDE.read_text(encoding="utf-8").split(f"# {heading}\n")[1].split("\n#")[0]
    return re.findall(r"^```(\w+)\n(.*?)^```", section, re.M | re.S)


@marks.full
@marks.alone
class ScaleOut(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("scale-out")
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.start()
        self.cluster.wait_ready()
        self.environment = {**postgres.environment(self.cluster), "FS_DIRECTORY": self.cluster.path,
                            "PATH": os.pathsep.join([os.path.dirname(FSCLUSTER), *os.get_exec_path()])}
        for node in ("n5", "n6", "n7"):
            self.addCleanup(subprocess.run, [FSCLUSTER, "stop", node, "--force"], env=self.environment, capture_output=True, check=False)
        with postgres.connect(self.cluster) as connection:
            connection.execute(TUTORIAL_TABLES)
        self.followed = []

    def follow(self, heading):
        """Runs a section's commands, each block in a shell of its own, and returns their outputs. A block of text must occur in the output before it."""
        self.followed += blocks(heading)
        outputs = []
        for language, text in blocks(heading):
            if language == "text":
                self.assertIn(text, outputs[-1])
                continue
            done = subprocess.run(["bash", "-ec", text], env=self.environment, capture_output=True, text=True, timeout=600)
            self.assertEqual(done.returncode, 0, f"{text}{done.stdout}{done.stderr}")
            # psql reports the errors of a script without failing.
            self.assertNotIn("ERROR", done.stderr, text)
            outputs.append(done.stdout)
        return outputs

    @contextlib.contextmanager
    def application(self):
        """Takes orders on one connection, with prepared statements. Any error fails the test."""
        has_begun, is_over = threading.Event(), threading.Event()

        def take_orders(connection):
            is_last = False
            while not is_last:
                # The last order begins after the section has ended.
                is_last = is_over.wait(0.02)
                key = [random.randint(1, 100), random.randint(1, 20)]
                with connection.transaction():
                    connection.execute("update customers set spent = spent + 10 where tenant = %s and id = %s", key)
                    connection.execute("insert into orders (tenant, customer, product, total) values (%s, %s, 1, 10)", key)
                self.orders += 1
                has_begun.set()

        with postgres.connect(self.cluster, 2, dbname="shop") as connection, concurrent.futures.ThreadPoolExecutor(1) as pool:
            connection.prepare_threshold = 0
            worker = pool.submit(take_orders, connection)
            try:
                self.cluster.wait(lambda: has_begun.is_set() or worker.done(), "the application has taken an order")
                yield
            finally:
                is_over.set()
            worker.result()

    def group(self, table):
        return self.sql.execute("select colocation_group from fs_table_sharding where table_name = %s", [table]).fetchone()[0]

    def test_the_guide_works_as_written(self):
        self.orders = 0
        self.follow("1. Start with one shard")
        self.sql = self.enterContext(postgres.connect(self.cluster, dbname="shop"))
        self.sql.execute(OTHER_TABLES)
        self.assertIn("The copy needs about", self.follow("2. Check the plan")[0])
        with self.application():
            self.follow("3. Convert the live database")
        self.follow("If the tables are already partitioned")
        self.follow("If each tenant has a schema")
        self.assertEqual([self.group(table) for table in ("events_1", "events_2_all")], ["shop (list 1)", "shop (list 2)"])
        self.assertIn("(schema tenant_a", self.group("notes"))

        groups, plans, _ = self.follow("4. Check the groups")
        self.assertRegex(groups, r"shop \(hash 3 of 12\) +\| customers\w+, orders\w+\n")
        self.assertEqual(["Crosses Groups: yes" in plan for plan in plans.split("QUERY PLAN")[1:]], [False, True], plans)

        with self.application():
            self.follow("5. Add nodes")
            shards = self.cluster.call("GET", "/v1/shards").json["shards"]
            leaders = {shard["id"]: shard["leader"] for shard in shards if "(hash " in shard.get("colocation", "")}
            self.assertEqual(sorted(leaders.values()), sorted(2 * [f"n{node}" for node in (1, 2, 3, 5, 6, 7)]))
            self.sql.execute("select count(*) from orders")
            self.cluster.wait(lambda: "count" in self.follow("6. Find the statements that cross groups")[0], "the query is listed", pause=1)
            self.follow("7. Grow later")
            names = [name for (name,) in self.sql.execute("select colocation_group from fs_table_sharding where table_name like 'orders%'") if name]
            self.assertEqual(len(set(names)), 14, names)
            self.assertTrue(any("hash 15 of 24" in name for name in names), names)
            self.follow("Return to one shard")
            self.assertEqual(self.group("orders"), self.group("products"))
            self.follow("Remove nodes again")

        # The guide itself enters one order.
        totals = self.sql.execute("select count(*), sum(total), (select sum(spent) from customers) from orders").fetchone()
        self.assertEqual(totals, (self.orders + 1, 10 * self.orders + 30, 10 * self.orders + 30))
        self.assertEqual(len(set(self.followed)), GUIDE.read_text(encoding="utf-8").count("```") // 2, "every block has run")
