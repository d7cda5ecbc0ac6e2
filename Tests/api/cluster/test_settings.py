"""Tests the cluster settings, and what a joining node inherits."""

import json
import os
import pathlib
import secrets
import subprocess
import time
import unittest

import yaml

import marks
import postgres
from cluster import FILESTORED, FSCLUSTER, Cluster, free_ports


class SettingsCase(unittest.TestCase):
    def start(self, lines):
        """Starts a cluster. `lines` maps nodes to further lines of their files."""
        self.cluster = Cluster("settings")
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.key = pathlib.Path(self.cluster.directory, "master key")
        self.key.touch(0o600)
        self.key.write_text(secrets.token_hex(32) + "\n")
        for node, text in lines.items():
            with open(f"{self.cluster.path}/n{node}/config.yaml", "a") as file:
                file.write(text.format(key=self.key) + "\n")
        self.cluster.start()
        self.cluster.wait_ready()

    def fscluster(self, *arguments, code=0, is_local=True):
        place = ["--directory", self.cluster.path] if is_local else []
        done = subprocess.run([FSCLUSTER, *arguments, *place], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout if code == 0 else done.stderr

    def setting(self, name, node):
        """Returns the value on one node, and its source."""
        response = self.cluster.call("GET", "/v1/settings", node=node).json
        self.assertEqual(response["node"], f"n{node}")
        return next((entry["value"], entry["source"]) for entry in response["settings"] if entry["name"] == name)

    def idle_timeout(self, node):
        with postgres.connect(self.cluster, node) as connection:
            return connection.execute("show idle_session_timeout").fetchone()[0]


class ClusterSettings(SettingsCase):
    def test_a_setting_reaches_every_node_even_one_that_was_down(self):
        self.start({1: "idle-session-timeout: 2h"})
        cluster, name = self.cluster, "idle-session-timeout"
        self.assertEqual([self.idle_timeout(node) for node in (1, 2)], ["2h", "0"])
        cluster.kill(3)
        self.fscluster("settings", "set", name, "5400s")
        self.fscluster("settings", "set", "election-timeout", "750ms")
        cluster.start(3)
        cluster.wait_ready()
        for node in (1, 2, 3):
            self.assertEqual(self.setting(name, node), ("90m", "cluster"))
            self.assertEqual(self.setting("election-timeout", node), ("750ms", "cluster"))
            self.assertEqual(self.idle_timeout(node), "90min")
        self.assertRegex(cluster.log_end(1, 1000), "overrides the node's configuration.*idle-session-timeout")

        cluster.kill_all()
        cluster.start()
        cluster.wait_ready()
        self.assertEqual(self.fscluster("settings", "get", "election-timeout"), "750ms\n")
        self.assertRegex(self.fscluster("settings"), r"idle-session-timeout +90m +cluster")
        self.fscluster("settings", "reset", name)
        self.assertEqual([self.setting(name, node) for node in (1, 2)], [("2h", "node"), ("off", "default")])
        self.assertEqual([self.idle_timeout(node) for node in (1, 2)], ["2h", "0"])

    @marks.full
    def test_changes_are_validated_and_audited_and_apply_to_open_transactions(self):
        self.start({})
        cluster = self.cluster
        for words, *wrong in (("100ms to 2s", "election-timeout", "10ms"), ("1 to 9", "replicas", "0"), ("`on` or `off`", "balance", "1"),
                              ("each node's configuration", "memory", "1GiB"), ("not a cluster setting", "../x", "1"),
                              ("Did you mean `history-retention`? `fscluster settings` lists", "history-retension", "1h")):
            self.assertIn(words, self.fscluster("settings", "set", *wrong, code=2))
        self.assertNotIn("cluster", {entry["source"] for entry in json.loads(self.fscluster("settings", "--json"))})

        config = pathlib.Path(cluster.path, "n1/wrong.yaml")
        config.write_text(config.with_name("config.yaml").read_text() + "replicas: 3\n")
        self.assertIn("fscluster settings set", subprocess.run([FILESTORED, "--check", "--config", config], capture_output=True, text=True).stderr)

        with postgres.connect(cluster) as connection:
            connection.execute("alter system set audit_log = on")
        transaction = cluster.call("POST", "/v1/transactions", {}, node=2).json["id"]
        self.fscluster("settings", "set", "transaction-timeout", "3s")
        # Each request resets the idle time, so only the new limit can end the transaction.
        cluster.wait(lambda: cluster.call("PUT", f"/v1/transactions/{transaction}/savepoints/s", node=2).code == "transaction-expired",
                     "the transaction expires", pause=0.3)

        def is_audited():
            records = [json.loads(link["record"]) for link in cluster.call("GET", "/v1/audit").json.get("records", [])]
            return any(record["action"] == "PUT /v1/settings/transaction-timeout" and "3s" in record["statement"] for record in records)

        cluster.wait(is_audited, "the audit log has the change")

    @marks.full
    def test_a_longer_election_timeout_outlasts_a_pause_of_the_leader(self):
        self.start({})
        cluster = self.cluster
        self.fscluster("settings", "set", "election-timeout", "2s")
        for node in (1, 2, 3):
            self.assertEqual(self.setting("election-timeout", node)[0], "2s")

        def term_after_pause(seconds):
            leader = cluster.leader()
            other = leader % 3 + 1
            before = cluster.replicas(other)[f"n{other}"][1]["term"]
            cluster.pause(leader)
            time.sleep(seconds)
            cluster.resume(leader)
            return cluster.replicas(other)[f"n{other}"][1]["term"] - before

        # A busy machine can lengthen a pause, or delay an election.
        cluster.wait(lambda: term_after_pause(1) == 0, "a pause of one second causes no election")
        self.fscluster("settings", "set", "election-timeout", "100ms")
        cluster.wait(lambda: term_after_pause(0.25) > 0, "a pause shorter than the default timeout causes an election", pause=0.5)

    def test_a_node_can_insist_on_a_longer_election_timeout(self):
        self.start({1: "election-timeout: 1s"})
        self.fscluster("settings", "set", "election-timeout", "500ms")
        self.assertEqual([self.setting("election-timeout", node) for node in (1, 2)], [("1s", "node"), ("500ms", "cluster")])
        self.fscluster("settings", "set", "election-timeout", "2s")
        self.assertEqual(self.setting("election-timeout", 1), ("2s", "cluster"))

    @marks.full
    def test_an_election_timeout_below_the_round_trip_can_be_taken_back(self):
        self.start(dict.fromkeys((1, 2, 3), "faults: on"))
        cluster = self.cluster

        def change(value):
            return cluster.call("PUT", "/v1/settings/election-timeout", {"value": value}, {"fs-timeout-ms": "10000"}).status < 300

        def set_delay(delay):
            for node in (1, 2, 3):
                cluster.wait(lambda: cluster.call("PUT", "/v1/faults", {"network_delay": delay}, node=node).status < 300, "the delay is set")

        cluster.wait(lambda: change("2s"), "the timeout is long")
        set_delay("200ms")
        # The change can depose the leader before it has replied.
        cluster.wait(lambda: change("100ms") or "value=100ms" in cluster.log_end(1, 1000), "the timeout is short")
        cluster.wait(lambda: all("value=100ms" in cluster.log_end(node, 10_000) for node in (1, 2, 3)), "all nodes use it")
        cluster.wait(lambda: change("1900ms"), "the timeout is taken back", seconds=90)
        self.assertTrue(any("elections keep failing" in cluster.log_end(node, 10_000) for node in (1, 2, 3)))
        set_delay("0ms")
        for node in (1, 2, 3):
            cluster.wait(lambda: self.setting("election-timeout", node) == ("1900ms", "cluster"), f"n{node} uses the new value")


class JoiningAnEncryptedCluster(SettingsCase):
    """Only n1 encrypts."""

    SECRET = "a row that must not be readable"

    def setUp(self):
        shared = "slow-statement: 250ms\ndead-after: 90s"
        self.start({1: shared + "\nencryption-key-file: {key}", 2: shared, 3: shared})
        self.cluster.call("POST", "/v1/tables", {"name": "t", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"], "replicas": 9})
        self.assertLess(self.cluster.call("PUT", "/v1/tables/t/rows/" + self.SECRET.replace(" ", "%20"), {}).status, 300)
        self.cluster.ports += free_ports(1)
        self.address = f"127.0.0.1:{self.cluster.ports[3]}"

    def has_plaintext(self, node):
        return subprocess.run(["grep", "-rqF", self.SECRET, node / "data"]).returncode == 0

    def wait_for_table(self):
        shard = self.cluster.call("GET", "/v1/shards?table=t").json["shards"][0]["id"]
        self.cluster.wait(lambda: self.cluster.replicas(4).get("n4", {}).get(shard, {}).get("rows") == 1, "n4 has the row")

    def test_a_node_joins_with_a_key_and_inherits_the_settings(self):
        node = pathlib.Path(self.cluster.path, "n4")
        self.addCleanup(self.fscluster, "stop", "n4", "--force")
        self.fscluster("settings", "set", "idle-session-timeout", "3h")
        join = ("join", "--address", self.address, "--zone", "z4", "--until", "voting")
        self.assertIn("n4 would store plaintext, but n1 encrypts", self.fscluster(*join, code=1))
        self.assertEqual(self.cluster.call("POST", "/v1/members", {"add": "n4"}).code, "forbidden", "the cluster decides, not the command")
        self.assertIsNone(self.cluster.member(4))

        self.fscluster(*join, "--encryption-key-file", self.key)
        self.wait_for_table()
        self.assertFalse(self.has_plaintext(node))
        written = yaml.safe_load((node / "config.yaml").read_text())
        self.assertEqual((written["zone"], written["slow-statement"]), ("z4", "250ms"))
        self.assertNotIn("history-retention", written, "the environment is not inherited")
        self.assertEqual(self.setting("dead-after", 4), ("90s", "node"))
        self.assertEqual(self.idle_timeout(4), "3h")

    @marks.full
    def test_the_operator_can_insist_on_plaintext_unless_the_cluster_requires_encryption(self):
        home = pathlib.Path(self.cluster.directory, "far")
        self.addCleanup(self.fscluster, "stop", "--force", "--directory", home, is_local=False)
        token = self.fscluster("token", "--join").strip()
        join = ("join", "--via", f"127.0.0.1:{self.cluster.ports[1]}", "--token", token, "--data", home, "--address", self.address,
                "--until", "voting")
        self.assertIn("--allow-plaintext", self.fscluster(*join, code=1, is_local=False))
        self.fscluster("settings", "set", "require-encryption", "on")
        self.assertIn("`require-encryption` is on", self.fscluster(*join, "--allow-plaintext", code=1, is_local=False))
        self.assertFalse(self.has_plaintext(home / "n4"))

        self.fscluster("settings", "reset", "require-encryption")
        self.fscluster(*join, "--allow-plaintext", is_local=False)
        self.wait_for_table()
        self.cluster.wait(lambda: self.has_plaintext(home / "n4"), "n4 stores the row")
        self.assertEqual(self.setting("dead-after", 4), ("90s", "node"))
