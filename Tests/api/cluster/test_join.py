"""Tests joining by token from a directory without any cluster files, and removing nodes."""

import base64
import json
import os
import pathlib
import re
import subprocess
import time
import unittest

from cluster import FSCLUSTER, Cluster, encode, free_ports


def fscluster(*arguments):
    return subprocess.run([FSCLUSTER, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)


class Joining(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("join")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start()
        cls.cluster.wait_ready()
        table = {"name": "t", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"], "replicas": 9}
        cls.cluster.call("POST", "/v1/tables", table)
        cls.cluster.call("PUT", "/v1/tables/t/rows/before", {})

    def token(self, *more, of=None):
        return fscluster("token", "--join", "--directory", (of or self.cluster).path, *more).stdout.strip()

    def join(self, code, token, place, *more, port=None):
        path = os.path.join(self.cluster.directory, place)
        self.addCleanup(fscluster, "stop", "--force", "--directory", path)
        done = fscluster(
            "join", "--via", f"127.0.0.1:{self.cluster.ports[1]}", "--token", token, "--data", path, "--json",
            "--address", f"127.0.0.1:{port or free_ports(1)[0]}", *more)
        self.assertEqual(done.returncode, code, done.stderr)
        return json.loads(done.stdout) if code == 0 else done.stderr

    def enrolment(self, cluster, address):
        public = subprocess.check_output(["openssl", "pkey", "-in", cluster.make_key("joiner"), "-pubout", "-outform", "DER"])
        return {"address": address, "incarnation": "00000000000000ff", "public_key": encode(public), "time": str(int(time.time())),
                "version": cluster.call("GET", "/v1/cluster").json["version"]}

    def nodes(self):
        return [node["id"] for node in self.cluster.call("GET", "/v1/nodes").json["nodes"]]

    def test_one_command_adds_one_node_and_can_be_retried(self):
        cluster, token, port = self.cluster, self.token(), free_ports(1)[0]
        self.assertEqual(self.join(0, token, "far", "--prepare", port=port)["node"], "n4")
        proof = {"incarnation": pathlib.Path(cluster.directory, "far/n4/joining").read_text().strip()}
        self.assertEqual(cluster.call("POST", "/v1/join/member", proof, token=token, node=2).code, "conflict", "the node is not running")
        for step in ("member", "certificate", "jobs"):
            seen = cluster.call("POST", f"/v1/join/{step}", {"incarnation": "00000000000000ff"}, token=token, node=2)
            self.assertEqual(seen.code, "forbidden", "the token alone is not enough")
        self.assertIsNone(cluster.member(4))
        joined = self.join(0, token, "far", port=port)
        self.assertEqual((joined["node"], joined["member"]), ("n4", "voter"))
        self.assertEqual(self.join(0, token, "far", port=port), joined)
        far = pathlib.Path(cluster.directory, "far")
        self.assertEqual([str(key.relative_to(far)) for key in far.rglob("*.key")], ["n4/node.key"])
        self.assertEqual((far / "ca/secret-keys").read_text(), pathlib.Path(cluster.path, "ca/secret-keys").read_text())
        cluster.ports.append(port)
        shard = cluster.call("GET", "/v1/shards?table=t").json["shards"][0]["id"]
        cluster.wait(lambda: {1, shard} <= cluster.replicas(4).get("n4", {}).keys(), "n4 has the table")
        self.assertEqual(cluster.call("GET", "/v1/tables/t/rows/before", node=4).status, 200)

        self.assertIn("was already used by n4", self.join(2, token, "second"))
        self.assertEqual(cluster.call("POST", "/v1/join/certificate", proof, token=token).code, "forbidden")
        self.assertEqual(fscluster("restart", "--directory", far).returncode, 0)
        self.assertEqual(fscluster("remove", "n4", "--directory", cluster.path).returncode, 0)
        cluster.wait(lambda: cluster.call("POST", "/v1/join/member", proof, token=token).code == "node-not-found", "n4 is forgotten")
        self.assertIn("cannot be reused", self.join(2, self.token(), "second", "--name", "n4"))

    def test_an_invalid_join_is_rejected_and_leaves_no_files(self):
        cluster, token, before = self.cluster, self.token(), self.nodes()
        other = Cluster("other")
        self.addCleanup(other.destroy, keep=False)
        expired, revoked = self.token("--expires", "1s"), self.token()
        fscluster("token", "--revoke", revoked, "--directory", cluster.path)
        time.sleep(1.5)
        for words, wrong in (("not a join token", cluster.token), ("not a join token", "nonsense"), ("has expired", expired),
                             ("revoked", revoked), ("no secure connection", self.token(of=other))):
            self.assertIn(words, self.join(2, wrong, "refused"))
        self.assertIn("node-in-use", self.join(2, token, "refused", "--name", "n2"))
        self.assertIn("`name` must be", self.join(2, token, "refused", "--name", "two"))
        self.assertIn("for a node at 10.0.0.9", self.join(2, self.token("--host", "10.0.0.9"), "refused"))
        self.assertIn("is in use", self.join(2, token, "refused", port=cluster.ports[0]))
        self.assertIn("not an empty directory", self.join(2, token, "cluster/client"))
        key = f"{cluster.path}/ca/nodes.key"
        os.rename(key, key + ".away")
        try:
            self.assertIn("cannot sign", self.join(2, token, "refused"))
        finally:
            os.rename(key + ".away", key)
        self.assertEqual(os.listdir(os.path.join(cluster.directory, "refused")), [])
        self.assertEqual(self.nodes(), before)

    def test_the_server_validates_joins_independently_of_the_command(self):
        cluster, token, before = self.cluster, self.token(), self.nodes()
        good = self.enrolment(cluster, "127.0.0.1:1")
        public = base64.urlsafe_b64decode(good["public_key"] + "==")
        for words, wrong in (("version", {"version": "0.0.1"}), ("version", {"version": "99.0.0"}), ("behind", {"time": "1"}),
                             ("ahead", {"time": str(2**64 - 1)}), ("public_key", {"public_key": encode(public[:-1])}),
                             ("address", {"address": "a,URI:b:1"}), ("address", {"address": "h"}), ("incarnation", {"incarnation": "0"}),
                             ("public_key", {"public_key": encode(public + bytes(100_000))}), ("name", {"name": "n4294967295"}),
                             ("address", {"address": "h:" + "0" * 100_000 + "1"})):
            response = cluster.call("POST", "/v1/join", {**good, **wrong}, token=token)
            self.assertEqual(response.code, "invalid-argument", wrong)
            self.assertIn(words, response.json["detail"])
        taken = {**good, "address": f"127.0.0.1:{cluster.ports[2]}"}
        self.assertEqual(cluster.call("POST", "/v1/join", taken, token=token, node=2).code, "node-in-use")
        self.assertEqual(cluster.call("POST", "/v1/join", good).code, "forbidden")
        self.assertEqual(cluster.call("POST", "/v1/join/certificate", token=token).code, "node-not-found")
        for method, path in (("GET", "/v1/tables/t/rows/before"), ("GET", "/v1/nodes"), ("DELETE", "/v1/join"), ("GET", "/v1/join/../tables")):
            self.assertEqual(cluster.call(method, path, token=token).code, "forbidden", path)
        # Removing the claim that restricts the token invalidates its signature.
        _, payload, signature = token.split(".")
        claims = json.loads(base64.urlsafe_b64decode(payload + "=="))
        del claims["join"]
        freed = f"fst1.{encode(json.dumps(claims, separators=(',', ':')).encode())}.{signature}"
        self.assertEqual(cluster.call("GET", "/v1/nodes", token=freed).code, "unauthenticated")
        self.assertEqual(self.nodes(), before)

    def test_sharing_a_host_requires_a_token_that_names_it(self):
        cluster = Cluster("hosts")
        self.addCleanup(cluster.destroy, keep=False)
        cluster.start()
        cluster.wait_ready()
        cluster.call("PUT", "/v1/nodes/n4", {"address": "127.0.0.9:1", "incarnation": "00000000000000ff"})
        cluster.wait(lambda: len(cluster.call("GET", "/v1/nodes").json["nodes"]) == 4, "n1 knows n4")
        body = self.enrolment(cluster, "127.0.0.9:2")
        self.assertEqual(cluster.call("POST", "/v1/join", body, token=self.token(of=cluster)).code, "forbidden")
        self.assertEqual(cluster.call("POST", "/v1/join", body, token=self.token("--host", "127.0.0.9", of=cluster)).status, 204)


def start_another(cluster):
    """Starts a node in advance. It responds, so `join` does not start a process for it."""
    node = cluster.prepare()
    cluster.start(node)
    cluster.wait(lambda: [one["state"] for one in cluster.call("GET", "/v1/nodes").json["nodes"]][node - 1:] == ["up"], f"n{node} answers")


class Balancing(unittest.TestCase):
    def test_join_finishes_when_balanced_or_reports_why_not(self):
        cluster = Cluster("share")
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.settings = {4: {"FILESTORED_FAULTS": "on"}}
        cluster.start()
        cluster.wait_ready()
        for name in "abc":
            cluster.call("POST", "/v1/tables", {"name": name, "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]})
        start_another(cluster)
        done = fscluster("join", "--directory", cluster.path)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(cluster.call("GET", "/v1/jobs").json, {"jobs": [], "balanced": True, "passed_over": []})
        moves = [job for job in cluster.call("GET", "/v1/events").json["events"] if job["kind"] == "move" and "n4" in job["nodes"]]
        self.assertEqual([job["state"] for job in moves], ["done"] * 3)

        # Start a move that cannot finish. A node that joins now becomes a voter but waits in vain for balance.
        shards = [cluster.call("GET", f"/v1/shards?table={name}").json["shards"][0] for name in (*"abc", "pg_catalog.catalog")]
        [stuck] = [shard["id"] for shard in shards if "n4" not in [replica["node"] for replica in shard["replicas"]]]
        self.assertEqual(cluster.call("PUT", "/v1/faults", {"disk_delay": "60000ms"}, node=4).status, 204)
        job = cluster.call("POST", f"/v1/shards/{stuck}/move", {"from": "n1", "to": "n4"}).json["id"]
        far, token = os.path.join(cluster.directory, "far"), fscluster("token", "--join", "--directory", cluster.path).stdout.strip()
        self.addCleanup(fscluster, "stop", "--force", "--directory", far)
        late = fscluster("join", "--via", f"127.0.0.1:{cluster.ports[1]}", "--token", token, "--data", far,
                         "--address", f"127.0.0.1:{free_ports(1)[0]}", "--timeout", "6s")
        self.assertEqual((late.returncode, late.stdout.split()[2]), (1, "joined"), late.stderr)
        self.assertRegex(late.stderr, f"n5 has joined, but rebalancing has not finished: .* job {job} is waiting for n4")
        self.assertIn("Not balanced yet", fscluster("status", "--directory", cluster.path).stdout)
        self.addCleanup(fscluster, "stop", "--force", "--directory", cluster.path)
        self.assertEqual(fscluster("join", "--directory", cluster.path, "--until", "voting", "--timeout", "20s").returncode, 0)


class Leaving(unittest.TestCase):
    """Four nodes and a table on three of them."""

    def setUp(self):
        cluster = self.cluster = Cluster("leave")
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.addCleanup(fscluster, "stop", "--force", "--directory", cluster.path)
        settings = {"FILESTORED_BALANCE": "off", "FILESTORED_DEAD_AFTER": "5s", "FILESTORED_FAULTS": "on"}
        cluster.settings = {node: settings for node in (1, 2, 3, 4)}
        cluster.start()
        cluster.wait_ready()
        cluster.call("POST", "/v1/tables", {"name": "t", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]})
        cluster.call("PUT", "/v1/tables/t/rows/before", {})
        start_another(cluster)
        self.command(0, "join")

    def command(self, code, *arguments):
        done = fscluster(*arguments, "--directory", self.cluster.path)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def holders(self):
        [shard] = self.cluster.call("GET", "/v1/shards?table=t", node=2).json["shards"]
        return [replica["node"] for replica in shard["replicas"] if replica["role"] == "voter"]

    def test_join_warns_of_a_node_that_balancing_skips(self):
        self.command(0, "drain", "n2")
        self.assertIn("n2 is drained; more shards may move", self.command(0, "join"))
        self.assertRegex(self.command(0, "status"), r"n2 +\S+ +drained")

    def test_a_dead_node_is_announced_and_repaired(self):
        self.cluster.kill(3)
        self.cluster.wait(lambda: "down for 5 s (dead-after)" in self.command(3, "status"), "the repair is announced", 4)
        self.cluster.wait(lambda: self.holders() == ["n1", "n2", "n4"], "n4 has the table")

    def test_a_removal_without_a_target_node_reports_it_and_resumes_later(self):
        self.cluster.kill(4)
        self.assertIn("can take shards [100, 102]", self.command(0, "remove", "n1", "--plan"))
        time.sleep(1)
        self.assertIn("[100, 102]: n4 is down", self.cluster.call("POST", "/v1/members", {"remove": "n1"}).json["detail"])
        # The node responds, but dies before its replica reaches its disk.
        self.cluster.start(4)
        self.cluster.wait_ready(4)
        self.assertEqual(self.cluster.call("PUT", "/v1/faults", {"disk_delay": "60000ms"}, node=4).status, 204)
        self.cluster.wait(lambda: self.cluster.call("POST", "/v1/members", {"remove": "n1"}).status == 202, "the request is accepted")
        self.cluster.wait(lambda: self.cluster.member(1, via=2) is None, "it is decided")
        self.cluster.kill(4)
        self.assertIn("[100, 102]: n4 is down", self.command(1, "remove", "n1", "--timeout", "2s"))
        self.assertIn("[100, 102]: n4 is down", self.command(0, "members"))
        waiting = subprocess.Popen([FSCLUSTER, "remove", "n1", "--directory", self.cluster.path], stdout=subprocess.DEVNULL,
                                   stderr=subprocess.DEVNULL)
        self.addCleanup(waiting.kill)
        self.command(0, "remove", "n4", "--yes")
        self.assertEqual(waiting.wait(60), 0)
        self.assertEqual(self.holders(), ["n2", "n3"])
        self.assertEqual(re.findall(r"\bn\d\b", pathlib.Path(self.cluster.path, "cluster.yaml").read_text()), ["n2", "n3"])
        self.assertEqual(self.cluster.call("GET", "/v1/tables/t/rows/before", node=3).status, 200)
