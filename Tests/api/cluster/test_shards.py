"""Tests tables with several shards, and the jobs that split, merge and move them."""

import concurrent.futures
import json
import os
import pathlib
import subprocess
import threading
import time
import unittest

import marks
from cluster import FSCLUSTER, Cluster

NODES = (1, 2, 3)
TABLE = {"name": "t", "columns": [{"name": "k", "type": "int64"}, {"name": "v", "type": "text", "nullable": True}], "primary_key": ["k"]}
PATH = "/v1/tables/t/rows"
ROWS = [{"k": key, "v": f"v{key}"} for key in range(0, 100, 4)]
# The first shard, the last, and the two from 41 to 43 have no rows.
CUTS = (50, 20, 80, -5, 41, 42, 43, 200, 8, 64)


def puts(rows):
    return {"operations": [{"op": "put", "table": "t", "key": row["k"], "row": row} for row in rows]}


class Shards(unittest.TestCase):
    """Uses its own cluster, because leaders must stay where the tests put them."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("shards")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {node: {"FILESTORED_BALANCE": "off"} for node in NODES}
        cls.cluster.start()
        cls.cluster.wait_ready()

    def setUp(self):
        self.expect(201, "POST", "/v1/tables", TABLE)
        self.addCleanup(self.expect, 204, "DELETE", "/v1/tables/t?confirm=t")
        self.expect(200, "POST", "/v1/batch", puts(ROWS))

    def tearDown(self):
        for node, process in self.cluster.processes.items():
            self.assertIsNone(process.poll(), self.cluster.log_end(node))

    def expect(self, status, method, path, body=None, headers=None, node=1, code=None):
        """Retries unexpected conflicts, as their `retry` field advises."""
        for _ in range(50):
            response = self.cluster.call(method, path, body, headers, node=node)
            if response.code != "conflict" or code == "conflict":
                break
            time.sleep(0.1)
        self.assertEqual((response.status, response.code), (status, code), f"{method} {path} at n{node}: {response.body[:300]}")
        return response

    def get(self, path, headers=None, node=1):
        return self.expect(200, "GET", path, headers=headers, node=node).json

    def fscluster(self, *arguments, code=0):
        done = subprocess.run([FSCLUSTER, *map(str, arguments), "--directory", self.cluster.path], capture_output=True, text=True, timeout=90)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else json.loads(done.stdout) if "--json" in arguments else done.stdout

    def ids(self):
        return [shard["id"] for shard in self.get("/v1/shards?table=t")["shards"]]

    def ends(self, job, state="done"):
        path = f"/v1/jobs/{job['id']}"
        self.cluster.wait(lambda: "waits_for" not in self.get(path), f"the end of {job}")
        ended = self.get(path)
        self.assertEqual(ended["state"], state, ended)

    def split(self, *cuts):
        """Splits a table that has one shard. Adjacent shards get different leaders: n1, n2, n3, n1, …"""
        for count, cut in enumerate(cuts):
            shard = self.ids()[sum(earlier < cut for earlier in cuts[:count])]
            self.ends(self.expect(202, "POST", f"/v1/shards/{shard}/split", {"at": str(cut)}, node=NODES[count % 3]).json)
        for position, shard in enumerate(self.ids()):
            self.expect(204, "POST", f"/v1/shards/{shard}/leader", {"to": f"n{NODES[position % 3]}"})

    def merge(self):
        first, *others = self.ids()
        for _ in others:
            self.ends(self.expect(202, "POST", f"/v1/shards/{first}/merge").json)
        self.assertEqual(self.ids(), [first])

    def scan(self, query="limit=1000", headers=None, node=1):
        rows, cursor = [], ""
        for _ in range(100):
            page = self.get(f"{PATH}?{query}{cursor}", headers, node)
            rows += page["rows"]
            if "cursor" not in page:
                return rows
            cursor = f"&cursor={page['cursor']}"
        self.fail("the scan has no end")

    def stream(self, query, node):
        response = self.expect(200, "GET", f"{PATH}?{query}", headers={"accept": "application/x-ndjson"}, node=node)
        return [json.loads(line) for line in response.body.splitlines()]

    def test_every_node_reads_all_shards(self):
        self.split(*CUTS)
        shards = self.get("/v1/shards?table=t")["shards"]
        self.assertEqual(len(shards), 11)
        self.assertEqual([shard["start"] for shard in shards] + [""], [""] + [shard["end"] for shard in shards])
        for node in NODES:
            self.assertEqual([self.get(f"{PATH}/{row['k']}", node=node) for row in ROWS], ROWS)
            self.expect(404, "GET", f"{PATH}/42", node=node, code="row-not-found")
            for order, step in (("asc", 1), ("desc", -1)):
                self.assertEqual(self.scan(f"order={order}&limit={node}", node=node), ROWS[::step])
                self.assertEqual(self.scan(f"order={order}&start=20&end=64", node=node), ROWS[5:16][::step])
                self.assertEqual(self.stream(f"order={order}", node), ROWS[::step])
                self.assertEqual(self.stream(f"order={order}&limit=7", node), ROWS[::step][:7])
            found = self.expect(200, "POST", "/v1/lookup", {"table": "t", "keys": [96, 0, 42, 20, 96]}, node=node)
            self.assertEqual(found.json["rows"], [ROWS[24], ROWS[0], None, ROWS[5], ROWS[24]])
            self.assertIn("fs-snapshot", found.headers)

    def test_shards_are_merged_back(self):
        self.split(*CUTS)
        self.merge()
        self.assertEqual(self.get(PATH), {"rows": ROWS})
        self.expect(200, "POST", "/v1/batch", puts(ROWS))
        self.cluster.wait_equal(1)

    def test_a_route_from_before_a_split_is_redirected_to_the_leader(self):
        direct = {"fs-route": "direct"}
        self.split()
        self.get(f"{PATH}/80", direct)
        self.split(50)
        self.get(f"{PATH}/0", direct)
        self.cluster.wait(
            lambda: self.expect(421, "GET", f"{PATH}/80", headers=direct, code="wrong-node").json["leader"] == "n2", "n1 names n2")
        self.assertEqual(self.get(f"{PATH}/80", direct, node=2), ROWS[20])
        shard = self.get("/v1/shards?table=t")["shards"][1]
        self.assertEqual(self.expect(421, "GET", f"{PATH}/80", headers=direct, code="wrong-node").json["shard"],
                         {"id": shard["id"], "start": "gAAAAAAAADI=", "end": ""})

    @marks.full
    def test_fsbench_compares_routed_requests_with_forwarded_ones(self):
        place = ["--endpoint", self.cluster.url(1, ""), "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", self.cluster.token]
        size = ["--shapes", "1x2", "--seconds", "0.1", "--rounds", "1", "--moves", "1"]
        before = self.cluster.leader_of("t")
        lines = subprocess.check_output([os.environ["FSBENCH"], "api", "--direct", "--json", "--row", f"{PATH}/4", *place, *size], timeout=90)
        measurements = {measurement["name"]: measurement for measurement in map(json.loads, lines.splitlines())}
        names = [f"direct/{kind}/1x2{part}" for kind in ("read", "write") for part in ("", "/cpu", "/cpu/leader", "/cpu/client")]
        self.assertEqual(list(measurements), [*names, "direct/first-try"])
        self.assertTrue(all(measurement["value"] > 0 and measurement["ratio"] > 0 for measurement in measurements.values()), measurements)
        self.assertLess(measurements["direct/write/1x2/cpu/leader"]["value"], measurements["direct/write/1x2/cpu"]["value"])
        self.assertLess(measurements["direct/first-try"]["ratio"], 1, "the move caused some retries")
        self.assertNotEqual(self.cluster.leader_of("t"), before)
        self.assertEqual(self.get(f"{PATH}/4"), ROWS[1])

    def test_a_route_from_before_ten_splits_is_corrected_in_one_step(self):
        direct = {"fs-route": "direct"}
        self.split(*CUTS)
        leaders = ["n1", "n2", "n3"] * 4
        self.cluster.wait(lambda: [one["leader"] for one in self.get("/v1/shards?table=t")["shards"]] == leaders[:11], "n1 knows all")
        for row in ROWS:
            leader, path = leaders[sum(cut <= row["k"] for cut in CUTS)], f"{PATH}/{row['k']}"
            if leader != "n1":
                self.assertEqual(self.expect(421, "PUT", path, {"v": "lost"}, direct, code="wrong-node").json["leader"], leader)
            self.assertEqual(self.get(path, direct, node=int(leader[1])), row)

    def test_a_snapshot_is_consistent_across_shards_under_writes(self):
        """The writer increments a counter in one shard, then in another with a different leader. The second counter
        is never ahead of the first, and never two behind.
        """
        self.split(20, 50)
        is_over = threading.Event()

        def write():
            count = 0
            while not is_over.is_set():
                count += 1
                for key in (40, 80):
                    self.expect(200, "PUT", f"{PATH}/{key}", {"v": str(count)})

        def look(number):
            snapshot = self.expect(201, "POST", "/v1/snapshots", {"keep": "1m"}, node=NODES[number % 3]).json["snapshot"]
            past = {"fs-read": f"snapshot={snapshot}"}
            first = self.get(f"{PATH}/40", past)
            time.sleep(0.1)
            second = self.get(f"{PATH}/80", past)
            self.assertEqual(self.expect(200, "POST", "/v1/lookup", {"table": "t", "keys": [40, 80]}, past).json["rows"], [first, second])
            self.expect(204, "DELETE", f"/v1/snapshots/{snapshot}")
            return int(first["v"]), int(second["v"])

        for key in (40, 80):
            self.expect(200, "PUT", f"{PATH}/{key}", {"v": "0"})
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                seen = [look(number) for number in range(20)]
            finally:
                is_over.set()
            writer.result()
        self.assertLessEqual({first - second for first, second in seen}, {0, 1}, seen)
        self.assertGreater(len(set(seen)), 10)

    def test_a_batch_over_all_shards_is_all_or_nothing(self):
        self.split(*CUTS)
        added = [{"k": key, "v": "added"} for key in (-9, -1, 9, 21, 41, 42, 43, 51, 65, 81, 201)]
        failing = {"operations": [*puts(added)["operations"], {"op": "delete", "table": "t", "key": 50}]}
        for node in NODES:
            response = self.expect(404, "POST", "/v1/batch", failing, node=node, code="row-not-found")
            self.assertEqual(response.json["operation"], len(added))
        self.assertEqual(self.scan(), ROWS)
        self.expect(200, "POST", "/v1/batch", puts(added))
        self.assertEqual(self.scan(), sorted(ROWS + added, key=lambda row: row["k"]))

    def test_an_idempotent_write_is_replayed_after_split_and_merge(self):
        writes = {1: {"idempotency-key": "left"}, 81: {"idempotency-key": "right"}, 82: {"idempotency-key": "slot", "fs-sequence": 1}}

        def write():
            responses = [self.expect(201, "PUT", f"{PATH}/{key}", {"v": "once"}, headers) for key, headers in writes.items()]
            return [(response.headers["etag"], response.headers.get("fs-replayed")) for response in responses]

        replayed = [(etag, "true") for etag, _ in write()]
        self.split(50)
        self.assertEqual(write(), replayed)
        self.merge()
        self.assertEqual(write(), replayed)

    def test_a_pinned_snapshot_survives_a_split_and_a_merge(self):
        number = self.expect(201, "POST", "/v1/snapshots", {"keep": "10m"}).json["snapshot"]
        self.addCleanup(self.expect, 204, "DELETE", f"/v1/snapshots/{number}")
        past = {"fs-read": f"snapshot={number}"}
        self.expect(200, "PUT", f"{PATH}/80", {"v": "new"})
        self.split(50)
        self.expect(204, "DELETE", f"{PATH}/84")
        self.expect(201, "PUT", f"{PATH}/85", {"v": "new"})

        def check_snapshot():
            for node in NODES:
                self.assertEqual(self.scan(headers=past, node=node), ROWS)
                found = self.expect(200, "POST", "/v1/lookup", {"table": "t", "keys": [80, 0, 85]}, past, node)
                self.assertEqual((found.json["rows"], found.headers["fs-snapshot"]), ([ROWS[20], ROWS[0], None], number))

        check_snapshot()
        self.merge()
        check_snapshot()

    def file(self, rows):
        path = pathlib.Path(self.cluster.directory, f"{self._testMethodName}.ndjson")
        path.write_text("".join(json.dumps(row) + "\n" for row in rows))
        return path

    def export(self):
        return [json.loads(line) for line in self.fscluster("export", "t", "-", "--page", 5).splitlines()]

    def test_import_and_export_cross_shards(self):
        self.split(*CUTS)
        self.assertEqual(self.export(), ROWS)
        rows = [{"k": line * 37 % 251, "v": str(line)} for line in range(1000)]
        self.assertEqual(self.fscluster("import", "t", self.file(rows), "--batch", 50, "--json")["acknowledged"], 1000)
        self.assertEqual(self.export(), sorted(rows[-251:], key=lambda row: row["k"]))

    def test_import_creates_a_table_that_does_not_split_itself(self):
        self.fscluster("import", "grows", self.file(ROWS), "--create", "--key", "k", "--no-auto-split")
        self.addCleanup(self.expect, 204, "DELETE", "/v1/tables/grows?confirm=grows")
        self.assertIs(self.get("/v1/tables/grows")["auto_split"], False)
        self.assertNotIn("auto_split", self.get("/v1/tables/t"))

    def test_dropping_a_table_removes_all_its_shards(self):
        self.split(20, 50)
        ids = set(self.ids())
        self.expect(204, "DELETE", "/v1/tables/t?confirm=t")
        for node in NODES:
            self.expect(404, "GET", f"{PATH}/80", node=node, code="table-not-found")
        self.cluster.wait(lambda: all(ids.isdisjoint(shards) for shards in self.cluster.replicas(1).values()), "the replicas are gone")
        self.expect(201, "POST", "/v1/tables", TABLE)
        self.assertEqual((len(self.ids()), self.scan()), (1, []))

    def test_a_drained_node_leads_nothing_until_the_drain_is_cancelled(self):
        self.split(20, 50)
        node = f"n{self.cluster.leader()}"
        job = self.fscluster("drain", node, "--json")
        self.addCleanup(self.cluster.call, "DELETE", f"/v1/jobs/{job['id']}")
        self.assertNotIn("leader", [replica["role"] for replica in self.cluster.replicas(1)[node].values()])
        self.assertEqual(self.scan(), ROWS)
        self.expect(409, "POST", f"/v1/nodes/{node}/drain", code="conflict")
        self.assertIn(f"jobs cancel {job['id']}", self.fscluster("drain", node))
        self.assertIn("drain", self.fscluster("jobs"))
        self.assertIn("waiting for", self.fscluster("jobs", "explain", job["id"]))
        self.fscluster("jobs", "cancel", job["id"])
        self.ends(job, "cancelled")
        self.expect(400, "DELETE", f"/v1/jobs/{job['id']}", code="invalid-argument")
        self.expect(204, "POST", f"/v1/shards/{self.ids()[0]}/leader", {"to": node})

    def test_commands_split_show_and_merge(self):
        [first] = self.ids()
        job = self.fscluster("split", first, "--at", -5, "--json")
        self.assertIn(job, self.fscluster("jobs", "--ended", "--json")["jobs"])
        shards = self.fscluster("shards", "t", "--json")["shards"]
        self.assertEqual([(shard["id"], shard.get("start")) for shard in shards], list(zip(job["shards"], (None, "-5"))))
        self.assertRegex(self.fscluster("shards"), r" t +-5 +\S+ +n1,n2,n3")
        (catalog,) = self.fscluster("shards", "pg_catalog.catalog", "--json")["shards"]
        self.assertEqual([shard["id"] for shard in self.fscluster("remove", "n3", "--plan", "--json")["shards"]], [catalog["id"], *job["shards"]])
        self.assertEqual(self.cluster.member(3), "voter")
        self.assertIn("invalid-argument", self.fscluster("move", first, "--from", "n1", "--to", "n2", code=1))
        self.fscluster("drain", "n9", code=2)
        self.assertIn("done", self.fscluster("merge", first))
        self.assertEqual(self.ids(), [first])

    def test_the_only_replica_is_moved(self):
        self.expect(204, "DELETE", "/v1/tables/t?confirm=t")
        self.expect(201, "POST", "/v1/tables", {**TABLE, "replicas": 1})
        self.expect(200, "POST", "/v1/batch", puts(ROWS))

        def nodes():
            return [replica["node"] for replica in self.get("/v1/shards?table=t")["shards"][0]["replicas"]]

        self.cluster.wait(lambda: len(nodes()) == 1, "there is one replica")
        [source] = nodes()
        target = "n2" if source == "n1" else "n1"
        self.fscluster("move", self.ids()[0], "--from", source, "--to", target)
        self.cluster.wait(lambda: nodes() == [target], "the replica has moved")
        for node in NODES:
            self.assertEqual(self.scan(node=node), ROWS)

    def test_invalid_admin_commands_are_rejected(self):
        self.split(50)
        left, right = self.ids()
        for status, code, path, body in (
            (400, "invalid-argument", f"shards/{left}/split", {"at": "60"}),
            (400, "invalid-argument", f"shards/{left}/split", {"at": "50"}),
            (400, "invalid-argument", f"shards/{right}/split", {"at": "50"}),
            (400, "invalid-argument", f"shards/{left}/split", {}),
            (400, "invalid-key", f"shards/{left}/split", {"at": "x"}),
            (404, "not-found", "shards/99999/split", {"at": "1"}),
            (404, "not-found", "shards/1/split", {"at": "1"}),
            (400, "invalid-argument", f"shards/{right}/merge", None),
            (400, "invalid-argument", f"shards/{left}/move", {"from": "n1", "to": "n2"}),
            (404, "node-not-found", f"shards/{left}/move", {"from": "n1", "to": "n9"}),
            (404, "node-not-found", "nodes/n9/drain", None),
            (400, "invalid-argument", "tables", {**TABLE, "name": "u", "replicas": 10}),
            (400, "invalid-argument", "tables", {**TABLE, "name": "u", "auto_split": 1}),
        ):
            with self.subTest(path=path, body=body):
                self.expect(status, "POST", f"/v1/{path}", body, code=code)
        for method in ("GET", "DELETE"):
            self.expect(404, method, "/v1/jobs/99999", code="job-not-found")
        self.expect(405, "GET", f"/v1/shards/{left}/merge", code="method-not-allowed")
        self.assertEqual(self.ids(), [left, right])
