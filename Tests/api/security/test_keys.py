"""Tests encryption at rest: key rotation and re-encryption under load and across kills, and what is readable on a stolen disk."""

import datetime
import glob
import json
import os
import pathlib
import secrets
import struct
import subprocess
import sys
import unittest

from cluster import FSCLUSTER, Cluster
from ledger import Ledger

TABLE = {"name": "t", "columns": [{"name": "k", "type": "text"}, {"name": "r", "type": "int64"}], "primary_key": ["k"]}
NODES = (1, 2, 3)


class KeyRotation(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("keys")
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.addCleanup(self.fscluster, "stop", "--force", check=False)

    def fscluster(self, *arguments, check=True):
        done = subprocess.run(
            [FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=120, check=False)
        if check:
            self.assertEqual(done.returncode, 0, done.stderr)
        return done

    def folder(self, node):
        return f"{self.cluster.path}/n{node}"

    def add_key(self, node):
        """Adds a new master key before the existing ones."""
        path, old = f"{self.folder(node)}/master.key", ""
        if os.path.exists(path):
            with open(path, encoding="ascii") as file:
                old = file.read()
        with open(os.open(path + ".new", os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write(secrets.token_hex(32) + "\n" + old)
        os.rename(path + ".new", path)

    def holders(self, text):
        """Returns the files in all data directories that contain `text`."""
        found = []
        for node in NODES:
            for folder, _, names in os.walk(f"{self.folder(node)}/data"):
                for name in names:
                    with open(os.path.join(folder, name), "rb") as file:
                        if text in file.read():
                            found.append(f"n{node}/{name}")
        return found

    def keys(self):
        return {one["node"]: one for one in json.loads(self.fscluster("keys", "list", "--json").stdout)}

    def encrypt(self, *nodes):
        for node in nodes:
            self.add_key(node)
            with open(f"{self.folder(node)}/config.yaml", "a", encoding="utf-8") as file:
                file.write("encryption-key-file: master.key\n")

    def destroy_old_master_keys(self, node):
        path = pathlib.Path(f"{self.folder(node)}/master.key")
        path.write_text(path.read_text().splitlines()[0] + "\n")

    def state(self, node):
        return self.cluster.call("GET", "/v1/encryption", node=node).json

    def wait_reencrypted(self, *nodes):
        for node in nodes:
            self.cluster.wait(lambda: self.state(node)["progress"] == 1, f"n{node} has re-encrypted its data", 180, pause=0.2)

    def keys_on_disk(self, node):
        """Returns the data key of every page and log block in the node's files, live or not. Plaintext has the key 0."""
        lane = f"{self.folder(node)}/data/lane-0"
        found = set()
        for path in [f"{lane}/pages", *glob.glob(f"{lane}/log/*")]:
            data = pathlib.Path(path).read_bytes()
            start, size, magic, field = (32768, 16384, b"FP", 28) if path.endswith("pages") else (0, 4096, b"FSJB", 96)
            for offset in range(start, len(data), size):
                # Ciphertext inside a block can be mistaken for a header only with a chance of 2^-32.
                if data.startswith(magic, offset):
                    found.add(struct.unpack_from("<I", data, offset + field)[0])
        return found

    def test_all_data_is_readable_after_the_old_keys_are_destroyed(self):
        cluster = self.cluster
        cluster.start()
        cluster.wait_ready()
        self.assertEqual(cluster.call("POST", "/v1/tables", TABLE).status, 201)
        large = {"name": "large", "columns": [{"name": "k", "type": "text"}, {"name": "v", "type": "text"}], "primary_key": ["k"]}
        self.assertEqual(cluster.call("POST", "/v1/tables", large).status, 201)
        values = {f"k{number}": f"large-value-{number} " * 3000 for number in range(10)}
        for key, value in values.items():
            self.assertEqual(cluster.call("PUT", f"/v1/tables/large/rows/{key}", {"v": value}).status, 201)
        self.assertEqual(
            [self.state(1)[field] for field in ("enabled", "key_created", "old_keys", "has_plaintext", "progress")],
            [False, None, 0, True, 0])

        # Turning encryption on removes the plaintext.
        for node in NODES:
            cluster.stop(node)
        self.assertGreaterEqual(len(self.holders(b"large-value-")), 3)
        self.encrypt(*NODES)
        cluster.start()
        self.wait_reencrypted(*NODES)
        self.assertEqual(self.holders(b"large-value-"), [])
        first = self.state(1)
        self.assertEqual([first[field] for field in ("enabled", "old_keys", "has_plaintext")], [True, 0, False])
        created = datetime.datetime.fromisoformat(first["key_created"]).timestamp()
        self.assertEqual(cluster.metric(1, "filestore_data_key_created_timestamp_seconds"), created)
        self.assertLess(abs(created - datetime.datetime.now().timestamp()), 3600)
        data = pathlib.Path(f"{self.folder(1)}/data")
        old_table = (data / "keys").read_bytes()
        old_segment = next(found for path in data.glob("lane-0/log/*.log") if (found := path.read_bytes()).startswith(b"FSJB"))

        # n1 is killed early and late in a pass. The second rotation interrupts the pass that it has resumed.
        for node in NODES:
            self.add_key(node)
        with Ledger(cluster, [2]) as ledger:
            ledger.wait_for(10, 60)
            for stages in (("rewriting",), ("erasing", "log")):
                state = cluster.call("POST", "/v1/encryption/rotate").json
                self.assertGreaterEqual(state["old_keys"], 1)
                if state["stage"] not in stages:
                    cluster.wait(lambda: self.state(1)["stage"] in (*stages, None), "the pass advances", 180, pause=0.01)
                cluster.kill(1)
                cluster.start(1)
                cluster.wait_ready(1)
            ledger.wait_for(10, 60)
        self.wait_reencrypted(1)

        # The other nodes are reached through the address of n1.
        remote = ["--endpoints", f"https://127.0.0.1:{cluster.ports[0]}", "--ca", f"{cluster.path}/ca/nodes.pem", "--token", cluster.token]
        rotated = json.loads(subprocess.check_output([FSCLUSTER, "keys", "rotate", "n2", "n3", "--wait", "--json", *remote], timeout=400))
        self.assertEqual([(one["node"], one["old_keys"], one["progress"]) for one in rotated], [("n2", 0, 1), ("n3", 0, 1)])
        self.assertRegex(self.fscluster("keys", "status").stdout, r"(?s)NODE.*n1 .* encrypted.*n2 .*n3 ")
        cluster.kill_all()
        for node, one in zip(NODES, self.keys().values()):
            self.assertEqual(len(one["keys"]), 1, one)
            self.assertNotEqual(one["keys"][0]["id"], first["key"])
            self.assertEqual(self.keys_on_disk(node), {int(one["keys"][0]["id"], 16)})

        # An outdated `keys` file is still detected, while a leftover segment with a destroyed key does no harm.
        table = (data / "keys").read_bytes()
        (data / "keys").write_bytes(old_table)
        cluster.start(1)
        self.assertEqual(cluster.processes.pop(1).wait(timeout=60), 1)
        self.assertIn("which is not in the `keys` file", cluster.log_end(1))
        (data / "keys").write_bytes(table)
        (data / "lane-0/log/00000900.log").write_bytes(old_segment)

        for node in NODES:
            self.destroy_old_master_keys(node)
        cluster.start()
        cluster.wait_ready()
        for node in NODES:
            self.assertEqual(ledger.missing(node), [])
        for key, value in values.items():
            self.assertEqual(cluster.call("GET", f"/v1/tables/large/rows/{key}").json["v"], value)
        # A read may be served by another node, so each node's own files are verified too.
        for node in NODES:
            cluster.stop(node)
            done = subprocess.run(
                [FSCLUSTER, "verify", "--data", f"{self.folder(node)}/data"], capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_keys_rotate_under_load_and_kills(self):
        self.encrypt(*NODES)
        self.fscluster("start")
        self.assertEqual(self.cluster.call("POST", "/v1/tables", TABLE).status, 201)
        first = self.keys()
        with Ledger(self.cluster, NODES) as ledger:
            for number in range(6):
                ledger.wait_for(20)
                node = number % 3 + 1
                self.add_key(node)
                self.fscluster("keys", "rotate", f"n{node}")
                if number % 2 == 0:
                    self.fscluster("stop", f"n{node}", "--force")
                    self.fscluster("start", f"n{node}")
            ledger.wait_for(20)
        self.wait_reencrypted(*NODES)
        now = self.keys()
        for name, one in now.items():
            self.assertEqual(len(one["keys"]), 1, one)
            self.assertNotEqual(one["keys"][0]["id"], first[name]["keys"][0]["id"])
            self.assertNotEqual(one["keys"][0]["master"], first[name]["keys"][0]["master"])
        for node in NODES:
            self.destroy_old_master_keys(node)
        self.fscluster("restart")
        self.cluster.wait_ready()
        self.cluster.wait_equal(1)
        for node in NODES:
            self.assertEqual(ledger.missing(node), [], f"n{node} lacks acknowledged writes")
        self.fscluster("stop")
        self.assertEqual(self.holders(b"ledger-"), [])
        for node in NODES:
            done = subprocess.run(
                [FSCLUSTER, "inspect", "--data", f"{self.folder(node)}/data"], capture_output=True, text=True, timeout=120,
                check=False)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        print(f"[{len(ledger.acknowledged)} acknowledged] ", end="", file=sys.stderr)

    def test_without_encryption_the_rows_are_found(self):
        """Proves that the search in the test above can find rows."""
        self.fscluster("start")
        self.assertEqual(self.cluster.call("POST", "/v1/tables", TABLE).status, 201)
        with Ledger(self.cluster, NODES) as ledger:
            ledger.wait_for(20)
        self.fscluster("stop")
        self.assertGreaterEqual(len(self.holders(b"ledger-")), 3)

    def test_a_failed_rotation_is_reported(self):
        self.encrypt(1)
        self.fscluster("start", "n1", "n2")
        done = self.fscluster("keys", "rotate", "n1", "n2", check=False)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn("n2 does not encrypt its data", done.stderr)
        self.assertEqual(self.cluster.call("POST", "/v1/encryption/rotate", node=2).status, 409)
        self.assertEqual(self.cluster.call("POST", "/v1/encryption/rotate", token=None).status, 401)
        done = self.fscluster("keys", "status", check=False)
        self.assertEqual(done.returncode, 3, done.stderr)
        self.assertIn("n3 did not respond", done.stderr)
        before = self.keys()["n1"]
        with open(f"{self.folder(1)}/master.key", "w", encoding="ascii") as file:
            file.write("no key\n")
        done = self.fscluster("keys", "rotate", "n1", check=False)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("64 hexadecimal digits", done.stderr)
        self.assertEqual(self.keys()["n1"], before)
        self.assertEqual(self.cluster.http1(1, "/readyz")[0], 200)


if __name__ == "__main__":
    unittest.main()
