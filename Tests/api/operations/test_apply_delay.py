"""A replica that stays behind with applying its log is reported with its cause, and the lanes' turns and threads are visible."""

import json
import os
import pathlib
import re
import subprocess
import unittest

import postgres
from client import NODES, Database
from cluster import FSCLUSTER

SETTINGS = {"FILESTORED_FAULTS": "on", "FILESTORED_AUTO_ANALYZE": "off"}


class Case(unittest.TestCase):
    settings = {}

    def setUp(self):
        self.database = Database(self.addCleanup, dict.fromkeys(NODES, SETTINGS | self.settings))
        self.cluster = self.database.cluster

    def inject(self, node, **faults):
        self.database.client.via(node).call("PUT", "/v1/faults", faults)

    def metrics(self, node):
        lines = self.database.client.via(node).call("GET", "/metrics").body.decode().splitlines()
        return {series.removeprefix("filestore_"): float(value) for series, value in (line.rsplit(" ", 1) for line in lines if line[0] != "#")}


class ApplyDelay(Case):
    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=120).stdout

    def delays(self, node):
        return [one for one in self.database.client.via(node).call("GET", "/v1/warnings").json["warnings"] if one["kind"] == "apply-delay"]

    def work_that_waits(self, leader, slow, update):
        """Restarts the follower, stalls its reads of pages, and runs the update. Returns the work that has then waited for 5 s."""
        self.cluster.kill(slow)
        self.cluster.start(slow)
        self.cluster.wait_ready(slow)
        self.cluster.wait_equal(leader)
        # A node that cannot read the catalog in time uses the names that it has cached.
        for node in NODES:
            with postgres.connect(self.cluster, node, dbname="shop") as session:
                session.execute("select * from orders where false")
        self.cluster.wait(lambda: not self.delays(leader), "no delay is reported")
        self.inject(slow, page_read_delay="60000ms")
        with postgres.connect(self.cluster, leader, dbname="shop") as session:
            session.execute(update)

        def waiting():
            metrics = self.metrics(slow)
            series = 'apply_lasting_delay_seconds{{work="{}",resource="page-reads"}}'
            return [work for work in ("write", "garbage-collection") if metrics.get(series.format(work), 0) >= 5]

        # A brief delay during the restart can belong to the same report, which then appears before the update has waited for 5 s.
        self.cluster.wait(waiting, "a command has waited for 5 s", pause=0.2)
        return waiting()[0]

    def test_a_follower_that_waits_for_its_disk_is_named_with_the_table_and_the_work(self):
        with postgres.connect(self.cluster) as session:
            session.execute("create database shop")
        with postgres.connect(self.cluster, dbname="shop") as session:
            session.execute("create table drafts (id int primary key, body text)")
            session.execute("insert into drafts select g, repeat('x', 500) from generate_series(1, 2000) g")
            session.execute("alter table drafts rename to orders")
            session.execute("create table first (id int primary key); create table second (id int primary key)")
        leader = self.cluster.leader_of("shop.public.orders")
        slow = self.cluster.follower("shop.public.orders")
        # A detach takes a checkpoint. The node then starts with an empty cache, because it need not apply the insert again.
        # The first checkpoint to end may have begun before the insert, so two are awaited.
        self.cluster.wait_equal(leader)
        for table in ("first", "second"):
            checkpoints = self.metrics(slow)["checkpoints_total"]
            self.database.detach(f"shop.public.{table}")
            self.cluster.wait(lambda: self.metrics(slow)["checkpoints_total"] > checkpoints, "the follower has a checkpoint")
        # A collection of garbage can meet the slow disk before the update does, and is then rightly named instead.
        # The next attempt updates other pages, because the follower loads those of the last one when it catches up.
        attempts = (self.work_that_waits(leader, slow, f"update orders set body = 'y' where id / 100 = {block}") for block in (2, 9, 16))
        self.assertEqual(next((work for work in attempts if work != "garbage-collection"), None), "write")
        self.assertGreater(sum(value for series, value in self.metrics(leader).items() if series.startswith("apply_delay_seconds_count")), 0)
        self.assertGreaterEqual(self.metrics(slow)["apply_oldest_age_seconds"], 5)
        cause = (rf"n{slow} is \d+ s behind in applying the log of shard \d+ of database shop, .* "
                 r"It is applying writes in table shop.public.orders, and waits for page reads\.")

        # A report leaves out a node that answers late, and the slow node spends a part of that time waiting for its catalog.
        def wait_for_finding(source, findings):
            """Returns the only finding of this kind."""
            found = []

            def is_reported():
                found[:] = [one for one in findings() if one["kind"] == "apply-delay"]
                return found

            self.cluster.wait(is_reported, f"{source} reports the delay")
            [finding] = found
            self.assertRegex(finding["cause"], cause)
            return finding

        warning = wait_for_finding("the API", lambda: self.delays(leader))
        self.assertEqual((warning["nodes"], warning["table"]), ([f"n{slow}"], "shop.public.orders"))
        self.assertIn(f"the disk of n{slow}", warning["remedy"])
        wait_for_finding("doctor", lambda: json.loads(self.fscluster("doctor", "--json"))["findings"])
        self.cluster.wait(lambda: re.search(cause, self.fscluster("status")), "status reports the delay")


class Lanes(Case):
    settings = {"FILESTORED_CORES": "2"}

    def turns(self):
        """Returns the CPU time of all turns, that of the turns of over 1 ms, and the number of those, over all lanes."""
        metrics = self.metrics(1)

        def total(pattern):
            return sum(value for series, value in metrics.items() if re.match(pattern, series))

        count = total("loop_turn_cpu_seconds_count") - total(r'loop_turn_cpu_seconds_bucket.*le="0\.001"')
        return total("loop_turn_cpu_seconds_sum"), total("loop_turns_over_1ms_cpu_seconds_total"), count

    def test_a_turn_is_charged_for_computing_and_not_for_blocking(self):
        before = self.turns()
        self.inject(1, loop_spin="200ms")
        spun = self.turns()
        self.assertGreaterEqual(spun[1] - before[1], 0.19)
        self.assertGreaterEqual(spun[0] - before[0], 0.19)
        self.assertGreater(spun[2], before[2])
        self.inject(1, loop_sleep="1000ms")
        self.assertLess(self.turns()[0] - spun[0], 0.5)

    def test_the_lanes_have_names_and_the_process_keeps_its_own(self):
        process = pathlib.Path(f"/proc/{self.cluster.processes[1].pid}")
        self.assertEqual((process / "comm").read_text(), "filestored\n")

        def names():
            return [(process / "task" / task / "comm").read_text().strip() for task in os.listdir(process / "task")]

        # A short thread can end while the names are read.
        self.cluster.wait(lambda: (names().count("filestored"), names().count("lane-1")) == (1, 1), "each lane has its own name")
