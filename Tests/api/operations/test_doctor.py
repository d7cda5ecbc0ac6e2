"""Tests `fscluster doctor` with a real fault for each finding, and `top`, `profile` and `debug-bundle`."""

import base64
import contextlib
import itertools
import json
import os
import pty
import select
import subprocess
import tarfile
import termios
import threading
import time
import unittest
import xml.etree.ElementTree

import marks
import postgres
from client import A, B, CUTS, NODES, Database, Problem, TransactionCase, retrying
from cluster import FSCLUSTER

SETTINGS = {"FILESTORED_FAULTS": "on", "FILESTORED_TRANSACTION_IDLE_TIMEOUT": "10m"}
# The load of these tests is small, so the threshold for a hot key has to be small too.
HOT = ("--hot-key-rate", "10")


@contextlib.contextmanager
def repeating(action, threads=1, pause=0.01):
    """Calls `action` with increasing numbers in the background. Requests may fail, because the tests inject faults."""
    stop, numbers = threading.Event(), itertools.count()

    def run():
        while not stop.wait(pause):
            with contextlib.suppress(Problem, ConnectionError):
                action(next(numbers))

    workers = [threading.Thread(target=run) for _ in range(threads)]
    for worker in workers:
        worker.start()
    try:
        yield
    finally:
        stop.set()
        for worker in workers:
            worker.join()


class Case(TransactionCase):
    """Each test has a cluster of its own, because the nodes remember their recent history."""

    settings = {}

    def setUp(self):
        self.database = self.start()
        super().setUp()
        self.cluster = self.database.cluster
        self.table = self.database.create("orders", CUTS)

    def tearDown(self):
        for node, process in self.cluster.processes.items():
            self.assertIsNone(process.poll(), self.cluster.log_end(node))
        self.cluster.kill_all()

    def start(self):
        return Database(self.addCleanup, dict.fromkeys(NODES, SETTINGS | self.settings))

    def fscluster(self, *arguments, site=None, codes=(0,)):
        cluster = (site or self.database).cluster
        place = [] if "--endpoints" in arguments else ["--directory", cluster.path]
        done = subprocess.run([FSCLUSTER, *arguments, *place], capture_output=True, text=True, timeout=120, cwd=cluster.directory)
        self.assertIn(done.returncode, codes, done.stdout + done.stderr)
        return done

    def doctor(self, *arguments, site=None):
        done = self.fscluster("doctor", "--json", *arguments, site=site, codes=(0, 3))
        findings = json.loads(done.stdout)["findings"]
        self.assertEqual(done.returncode, 3 if findings else 0)
        # A busy machine can stall any node. test_overload.py provokes that finding.
        return [one for one in findings if one["kind"] != "stall"]

    def until(self, matches, *arguments, site=None):
        """Runs doctor until its findings match, and returns them."""
        end = time.monotonic() + 120
        while not matches(findings := self.doctor(*arguments, site=site)):
            self.assertLess(time.monotonic(), end, findings)
        return findings

    def finds(self, kinds, *arguments, site=None):
        """Waits for findings of exactly these kinds. A fault may also raise latencies."""
        def others(findings):
            return [one for one in findings if one["kind"] != "latency"]

        return others(self.until(lambda found: sorted(one["kind"] for one in others(found)) == sorted(kinds), *arguments, site=site))

    def inject(self, node, site=None, **faults):
        (site or self.database).client.via(node).call("PUT", "/v1/faults", faults)

    def diagnostics(self, node, query=""):
        return self.table.via(node).call("GET", f"/v1/diagnostics{query}").json


class Doctor(Case):
    @marks.alone
    def test_a_healthy_cluster_has_no_findings_until_its_latency_leaves_the_baseline(self):
        self.assertEqual(self.fscluster("doctor").stdout, "No problems detected. Examined n1, n2, n3.\n")
        self.table.call("POST", "/v1/snapshots", {"keep": "1h"})

        def work(number):
            self.table.put(number * 7 % 100, number)
            self.table.get(number * 11 % 300)

        with repeating(work, pause=0.03):
            while sum(one["writes"]["count"] >= 10 for one in self.diagnostics(1)["history"]) < 13:
                self.assertEqual(self.doctor(*HOT), [])
                time.sleep(5)
            for node in (2, 3):
                self.inject(node, network_delay="80ms")
            findings = self.until(lambda found: any("of writes on n1" in one["cause"] for one in found))
            self.assertEqual({one["kind"] for one in findings}, {"latency"})

    def test_a_slow_disk(self):
        self.inject(2, disk_delay="200ms")
        with repeating(lambda number: self.table.put(number % 100, number), pause=0.2):
            [finding] = self.finds(["slow-disk"])
            self.assertEqual(finding["nodes"], ["n2"])
            self.inject(2, disk_delay="0ms")
            self.finds([])
            self.inject(3, disk_delay="60000ms")
            [finding] = self.finds(["slow-disk"])
            self.assertEqual((finding["nodes"], finding["severity"]), (["n3"], "critical"))

    @marks.alone
    def test_a_partition_differs_from_a_node_that_is_down_even_without_a_quorum(self):
        self.inject(3, drop_from="n1,n2")
        [finding] = self.until(lambda found: [one["nodes"] for one in found] == [["n3", "n1", "n2"]])
        self.assertEqual(finding["kind"], "partition")
        self.inject(3, drop_from="")
        self.finds([])
        self.cluster.kill(3)
        # The other nodes are discovered from a single endpoint.
        place = ("--endpoints", self.cluster.url(2, ""), "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", self.cluster.token)
        [finding] = self.doctor(*place)
        self.assertEqual((finding["kind"], finding["nodes"]), ("node-down", ["n3"]))
        self.cluster.pause(2)
        self.finds(["no-quorum", "node-down", "node-down"])
        self.assertIn("n3    unreachable", self.fscluster("top", "--once").stdout)
        self.cluster.kill_all()
        self.assertIn("no node sent its diagnostics", self.fscluster("doctor", codes=(1,)).stderr)

    def test_a_hot_key(self):
        self.table.put(B, 1)
        # A follower with a lease would serve the reads itself.
        with repeating(lambda number: self.table.via(2).get(B if number % 2 else 100 + number % 100), threads=2):
            [finding] = self.finds(["hot-key"], "--keys", *HOT)
            self.assertEqual((finding["table"], finding["key"], finding["nodes"]), ("orders", str(B), ["n2"]))
            [finding] = self.finds(["hot-key"], *HOT)
            self.assertNotIn("key", finding)
        with postgres.connect(self.cluster) as sql:
            sql.execute("create table counters (id int primary key, n int); insert into counters values (1, 0)")
            with repeating(lambda _: sql.execute("update counters set n = n + 1 where id = 1")):
                [finding] = self.finds(["hot-key"], *HOT)
                self.assertEqual(finding["table"], "counters")

    def test_lock_contention_names_the_head_of_the_chain(self):
        patient = self.table.using({"fs-timeout-ms": "120000"})
        first, second, third = (patient.via(node).begin("read-committed") for node in (3, 1, 2))
        first.put(A, 1)
        second.put(B, 1)
        waiting = [self.blocked(second, third.put, B, 2), self.blocked(first, second.put, A, 2)]
        [finding] = self.until(lambda found: len(found) == 1 and "2 requests" in found[0]["cause"], "--keys")
        self.assertEqual((finding["kind"], finding["table"], finding["key"]), ("lock-contention", "orders", str(A)))
        self.assertRegex(finding["cause"], rf"^Transaction {first.id} \(user admin, idle.* has blocked transaction {second.id} ")
        self.assertIn(f"/v1/transactions/{first.id}/rollback", finding["remedy"])
        first.rollback()
        waiting[1].result()
        second.rollback()
        waiting[0].result()
        third.rollback()
        self.finds([])

    def test_a_queue_of_short_lock_waits(self):
        def update(number):
            transaction = self.table.begin("read-committed")
            transaction.put(A, number)
            time.sleep(0.05)
            transaction.commit()

        with repeating(update, threads=10):
            self.until(lambda found: any("queuing for locks on n1" in one["cause"] for one in found))

    def test_old_snapshots_and_an_expiring_certificate(self):
        transaction = self.table.via(2).begin()
        snapshot = self.table.call("POST", "/v1/snapshots", {"keep": "1h"}).json["snapshot"]
        old_transaction, old_pin = self.finds(["old-snapshot"] * 2, "--snapshot-age", "2s")
        self.assertIn(f"Transaction {transaction.id} of user admin", old_transaction["cause"])
        self.assertIn(f"fscluster snapshots release {snapshot}", old_pin["remedy"])
        transaction.rollback()
        self.fscluster("snapshots", "release", snapshot)
        self.finds([], "--snapshot-age", "2s")

        self.fscluster("certs", "renew", "n2", "--expires", "10m")
        [finding] = self.finds(["certificate"])
        self.assertRegex(finding["cause"], "The certificate of n2 expires in .* minutes")
        self.fscluster("certs", "renew", "n2")
        self.finds([])

    def test_standby_lag(self):
        west = self.start()
        token = self.fscluster("dc", "token").stdout.strip()
        self.fscluster("dc", "link", "--yes", "--primary", f"127.0.0.1:{self.cluster.ports[0]}", "--token", token, site=west)
        self.finds([], "--standby-lag", "5s", site=west)
        for node in NODES:
            self.inject(node, site=west, datacenter_cut="on")
        [finding] = self.finds(["standby-lag"], "--standby-lag", "5s", site=west)
        self.assertRegex(finding["cause"], r"This standby is [\d.]+ s behind")
        self.finds([])


class FullDisk(Case):
    # A small limit makes the preallocated space small.
    settings = {"FILESTORED_DISK_LIMIT": "256MiB"}

    def test_a_full_disk(self):
        self.inject(3, disk_full="on")
        for key in range(1000):
            if self.diagnostics(3)["disk"]["shortage"]:
                break
            retrying(self.table.write, {-key: 1}, 500_000)
        findings = self.until(lambda found: any(one["kind"] == "full-disk" for one in found))
        self.assertEqual([(one["nodes"], one["severity"]) for one in findings if one["kind"] == "full-disk"], [(["n3"], "critical")])
        self.inject(3, disk_full="off")
        self.until(lambda found: all(one["kind"] != "full-disk" for one in found))


class Tools(Case):
    def test_top_shows_the_load_and_refreshes_on_a_terminal(self):
        def is_complete():
            view = json.loads(self.fscluster("top", "--once", "--json").stdout)
            busiest = [(one.get("table"), one["leader"]) for one in view["shards"][:1]]
            writes = view["nodes"][0].get("activity", {}).get("writes", {})
            return busiest == [("orders", "n2")] and [one["table"] for one in view["tables"][:1]] == ["orders"] and writes.get("median_us")

        with repeating(lambda number: self.table.put(B, number), pause=0.05):
            self.cluster.wait(is_complete, "top shows the writes")
            master, terminal = pty.openpty()
            termios.tcsetwinsize(terminal, (24, 100))
            with subprocess.Popen([FSCLUSTER, "top", "--interval", "1", "--directory", self.cluster.path], stdout=terminal) as top:
                screen = b""
                while screen.count(b"\x1b[J") < 2 and select.select([master], [], [], 60)[0]:
                    screen += os.read(master, 65536)
                top.terminate()
            os.close(master)
            os.close(terminal)
        self.assertGreaterEqual(screen.count(b"\x1b[HNODE"), 2, screen)
        self.assertIn(b"orders", screen)

    def test_top_shows_a_running_statement(self):
        with postgres.connect(self.cluster, 2) as holder, postgres.connect(self.cluster, 3) as waiter:
            holder.execute("create table t (id int primary key); insert into t values (1)")
            holder.execute("begin; delete from t")
            running = self.threads.submit(waiter.execute, "update t\n  set id = 2")
            self.cluster.wait(lambda: "update t set id" in self.fscluster("top", "--once").stdout, "top shows the statement")
            [statement] = json.loads(self.fscluster("top", "--once", "--json").stdout)["statements"]
            self.assertEqual((statement["node"], statement["user"]), ("n3", "admin"))
            holder.execute("rollback")
            running.result()

    def test_a_profile_has_named_functions_of_the_event_loop_and_of_sql(self):
        def read(name):
            with open(os.path.join(self.cluster.directory, name)) as file:
                return file.read()

        with postgres.connect(self.cluster, 1) as sql, repeating(lambda number: self.table.put(A, number), pause=0):
            query = self.threads.submit(self.count_until, sql, done := threading.Event())
            try:
                self.fscluster("profile", "n1", "--seconds", "3", "--folded")
                summary = json.loads(self.fscluster("profile", "n1", "--seconds", "2", "--json").stdout)
            finally:
                done.set()
            query.result()
        self.assertRegex(read("n1.folded"), r"(?m)^event loop;.*Server\.run\(\);.* \d+$")
        self.assertRegex(read("n1.folded"), r"(?m)^SQL and background threads;.*Backend\.run.* \d+$")
        self.assertNotIn(";$s", read("n1.folded"))
        titles = [one.text for one in xml.etree.ElementTree.fromstring(read("n1.svg")).findall(".//{*}title")]
        self.assertRegex(titles[0].replace(" ", ""), rf"^all\({summary['samples']}samples,100.0%\)")
        self.assertTrue(any(title.startswith("Server.run()") for title in titles))

        both = [self.threads.submit(self.table.call, "POST", "/v1/profile?seconds=5") for _ in range(2)]
        self.assertCountEqual([getattr(one.exception(), "code", None) for one in both], [None, "conflict"])
        self.fails("invalid-argument", self.table.call, "POST", "/v1/profile?seconds=61")
        self.assertIn("Known nodes: n1, n2, n3", self.fscluster("profile", "n9", codes=(2,)).stderr)
        for method, path in (("POST", "/v1/profile"), ("GET", "/v1/diagnostics")):
            self.assertEqual(self.cluster.call(method, path, token=None).status, 401)

    @staticmethod
    def count_until(sql, done):
        while not done.wait(0.1):
            assert sql.execute("select count(*) from generate_series(1, 20000) i where i % 2 = 0").fetchone() == (10000,)

    def test_a_bundle_has_no_secrets_or_row_data(self):
        canary = "CANARY"
        key, value, boundary = (f"{canary * 2}{name}" for name in ("key", "value", "split"))
        columns = [{"name": "k", "type": "text"}, {"name": "v", "type": "text"}]
        self.table.call("POST", "/v1/tables", {"name": "secrets", "columns": columns, "primary_key": ["k"]})
        self.database.split("secrets", 0, boundary)
        secrets = self.table.on("secrets").using({"fs-timeout-ms": "120000"})
        secrets.put(key, value)
        with postgres.connect(self.cluster) as sql, self.assertRaisesRegex(Exception, canary):
            sql.execute("create table people (name text primary key)")
            sql.execute(f"insert into people values ('{value}'), ('{value}')")
        self.cluster.call("GET", "/v1/tables", token=f"fst1.{canary}.{canary}")
        holder = secrets.begin()
        holder.put(key, value)
        self.blocked(holder, secrets.put, key, value)
        with repeating(lambda _: secrets.get(key), threads=2):
            self.assertEqual([one["key"] for one in self.finds(["hot-key", "lock-contention"], "--keys", *HOT)], [key, key])
            self.fscluster("debug-bundle", "-o", "bundle.tar.gz", *HOT)
        files = self.unpack("bundle.tar.gz")

        each = ("diagnostics.json", "settings.yaml", "log.txt", "metrics.txt", "cluster.json")
        common = ("doctor.txt", "doctor.json", "nodes.json", "jobs.json", "events.json", "tables.json", "shards.json")
        self.assertCountEqual(files, [*common, *(f"n{node}/{name}" for node in NODES for name in each)])
        expected = {"doctor.txt": "lock-contention", "n2/log.txt": "listening", "n3/settings.yaml": "faults: on", "tables.json": "people",
                    "shards.json": "secrets", "events.json": "split", "n1/metrics.txt": "filestore_ready 1"}
        for name, text in expected.items():
            self.assertIn(text, files[name])

        def encodings(text):
            """The text, its hexadecimal form, and its base64 form at each alignment."""
            return [text, text.encode().hex(), *(base64.b64encode(b"x" * shift + text.encode() * 2)[4:12].decode() for shift in range(3))]

        boundaries = [one["start"] for one in self.database.shards("secrets") if one["start"]]
        self.assertTrue(any(text in boundaries[0] for text in encodings(canary)))
        with open(f"{self.cluster.path}/n1/node.key") as file:
            forbidden = [*encodings(canary), "fst1.", "fst3.", "PRIVATE KEY", file.read().splitlines()[1]]
        self.assertEqual([(name, text) for name, content in files.items() for text in forbidden if text in content], [])

        self.assertIn("exists", self.fscluster("debug-bundle", "-o", "bundle.tar.gz", codes=(2,)).stderr)
        self.cluster.kill(2, 3)
        self.fscluster("debug-bundle", "-o", "partial.tar.gz", codes=(3,))
        files = self.unpack("partial.tar.gz")
        self.assertIn("n1/log.txt", files)
        self.assertIn("n3: ", files["missing.txt"])

    def unpack(self, name):
        with tarfile.open(os.path.join(self.cluster.directory, name)) as archive:
            return {one.name.removeprefix("filestore-debug/"): archive.extractfile(one).read().decode() for one in archive}


if __name__ == "__main__":
    unittest.main()
