"""The audit log's retention period, failing closed, and the encryption of a node's queue. test_access.py tests what is recorded."""

import json
import pathlib
import secrets
import subprocess
import tempfile
import unittest

import psycopg

import marks
import postgres
from client import Database, retrying
from cluster import FSCLUSTER


class AuditOptions(unittest.TestCase):
    def setUp(self):
        self.place = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        key = self.place / "master.key"
        key.touch(0o600)
        key.write_text(secrets.token_hex(32) + "\n")
        self.database = Database(self.addCleanup, {1: {"FILESTORED_ENCRYPTION_KEY_FILE": str(key)}})
        self.cluster = self.database.cluster
        self.queue = pathlib.Path(self.cluster.path, "n1/data/audit-queue")
        self.admin = self.connect()
        self.admin.execute("alter system set audit_log = on")

    def connect(self, node=1, **changes):
        connection = postgres.connect(self.cluster, node, **changes)
        self.addCleanup(connection.close)
        return connection

    def page(self):
        return retrying(self.database.client.call, "GET", "/v1/audit").json

    def audit(self, *arguments, code=0):
        done = subprocess.run([FSCLUSTER, "audit", *arguments, "--json", "--directory", self.cluster.path], capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return json.loads(done.stdout)

    def test_expired_records_are_pruned_and_the_rest_can_be_verified(self):
        old, new = self.place / "old", self.place / "new"
        position = self.audit("checkpoint", old)["sequence"]

        def is_pruned():
            # An audited change makes the node prune soon.
            self.admin.execute("alter system set audit_retention = '1s'")
            return self.page()["pruned"]["sequence"] > position

        self.cluster.wait(is_pruned, "the checkpoint's record is pruned", pause=0.3)
        self.admin.execute("alter system reset audit_retention")
        page = self.page()
        self.assertEqual(page["records"][0]["sequence"], page["pruned"]["sequence"] + 1)
        self.assertEqual(self.audit("verify", "--checkpoint", old, code=3)["tampering"]["kind"], "pruned")
        self.audit("checkpoint", new)
        self.assertIn("time", self.audit("verify", "--checkpoint", new)["start"])

    def test_a_node_that_fails_closed_rejects_what_it_cannot_record(self):
        self.admin.execute("""
            create table watched (id int primary key); grant select, insert on watched to fs_audited;
            create user ada superuser; alter system set audit_fail_closed = on""")
        token = self.cluster.make_token("ada")
        ada = self.connect(user="ada", password=token)
        ada.execute("insert into watched values (1)")

        def revoke(token):
            return self.cluster.call("POST", "/v1/revocations", {"kind": "token", "serial": "01"}, token=token).status

        # The file cannot be written while a directory has its name.
        self.cluster.wait(lambda: self.queue.mkdir() is None, "the queue is empty")
        self.assertEqual([revoke(token), revoke(self.cluster.token)], [503, 204])
        with self.assertRaises(psycopg.errors.IoError):
            ada.execute("insert into watched values (2)")
        self.assertEqual(self.cluster.call("GET", "/v1/tables/watched/rows/1").code, "not-ready")
        self.assertEqual(self.cluster.call("POST", "/v1/sql", {"statement": "table watched"}).code, "not-ready")
        with self.assertRaisesRegex(psycopg.OperationalError, "cannot write audit records"):
            self.connect(user="ada", password=token)
        self.connect(2, user="ada", password=token).execute("insert into watched values (3)")

        self.connect().execute("alter system set audit_fail_closed = off")
        self.connect(user="ada", password=token).execute("insert into watched values (4)")
        self.admin.execute("alter system set audit_fail_closed = on")
        self.queue.rmdir()
        self.cluster.wait(lambda: revoke(token) == 204, "the node has repaired its queue")
        self.assertEqual(ada.execute("select id from watched order by id").fetchall(), [(1,), (3,), (4,)])

    @marks.full
    def test_the_queue_is_encrypted_and_survives_a_key_rotation_and_a_crash(self):
        self.page()
        # Without a quorum, the records stay in the queue.
        self.cluster.kill(2, 3)
        self.cluster.call("POST", "/v1/revocations", {"kind": "token", "serial": "canary"}, {"fs-timeout-ms": "5000"})

        def key_ids():
            return {line[:9] for line in self.queue.read_text().split()}

        (old,) = key_ids()
        self.assertNotRegex(self.queue.read_text(), f"canary|{b'canary'.hex()}")
        self.assertEqual(self.cluster.call("POST", "/v1/encryption/rotate").status, 200)
        self.cluster.wait(lambda: old not in key_ids(), "the queue has the new key")
        self.cluster.kill(1)
        self.cluster.start()
        self.cluster.wait(lambda: "canary" in json.dumps(self.page()), "the record is in the log", pause=0.3)
        self.cluster.wait(lambda: self.cluster.call("GET", "/v1/encryption").json["old_keys"] == 0, "the old key is destroyed", 180, 0.5)
