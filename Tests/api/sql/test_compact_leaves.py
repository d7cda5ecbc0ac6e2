"""The compact leaves of indexes survive a kill, and damage to them is found, with and without encryption (Decision 0354)."""

import os
import pathlib
import secrets
import subprocess

import test_limits
from cluster import FSCLUSTER

PAGE = 16 << 10
ROWS = 6_000
# These fields of a page's header are never encrypted.
TREE_LEAF = b"FP\x01\x00"
LEAF_FORMAT = 23
KEY_ID = slice(28, 32)


class CompactLeaves(test_limits.NodeCase):
    def file(self):
        return pathlib.Path(f"{self.cluster.path}/n1/data/lane-0/pages")

    def versions(self):
        """Returns the format versions of both superblocks."""
        with self.file().open("rb") as file:
            start = file.read(2 * PAGE)
        return {start[8], start[PAGE + 8]}

    def verify(self):
        return subprocess.run([FSCLUSTER, "verify", "--data", self.file().parents[1]], capture_output=True, text=True, check=False)

    def restart(self):
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        return self.connect()

    def encrypt(self):
        self.cluster.stop(1)
        with open(os.open(f"{self.cluster.path}/n1/master.key", os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write(secrets.token_hex(32) + "\n")
        with open(f"{self.cluster.path}/n1/config.yaml", "a", encoding="utf-8") as file:
            file.write("encryption-key-file: master.key\n")
        self.restart()

    def check_index(self, sql, expected):
        sql.execute("set enable_seqscan = off")
        self.assertEqual(sql.execute("select v, k from t where v >= 0 order by v").fetchall(), sorted(expected))
        self.assertEqual(sql.execute("select v, k from t where v >= 0 order by v desc").fetchall(), sorted(expected, reverse=True))

    def check(self, is_encrypted):
        self.start(FILESTORED_CORES="1", FS_TEST_CONSTANTS="checkpoint-log-bytes=65536")
        if is_encrypted:
            self.encrypt()
        sql = self.connect()
        sql.execute("create table t (k int primary key, v int); create table filler (v text)")
        sql.execute(f"insert into t select k, k * 7919 % {ROWS} from generate_series(1, {ROWS}) k")
        sql.execute("create index on t (v)")

        def has_checkpoints():
            sql.execute("insert into filler select md5(random()::text) from generate_series(1, 500)")
            return self.versions() == {3}

        self.cluster.wait(has_checkpoints, "both checkpoints have compact leaves")
        sql.execute(f"delete from t where k % 3 = 0; update t set v = v + {ROWS} where k % 10 = 1")
        expected = [(k * 7919 % ROWS + (ROWS if k % 10 == 1 else 0), k) for k in range(1, ROWS + 1) if k % 3 != 0]
        self.check_index(sql, expected)
        self.cluster.kill(1)
        self.check_index(self.restart(), expected)
        self.cluster.stop(1)
        done = self.verify()
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

        # Some of these pages may be free, but the index is in others.
        data = bytearray(self.file().read_bytes())
        leaves = [start for start in range(2 * PAGE, len(data), PAGE) if data.startswith(TREE_LEAF, start) and data[start + LEAF_FORMAT]]
        for start in leaves:
            self.assertEqual(any(data[start:start + PAGE][KEY_ID]), is_encrypted)
            data[start + PAGE - 60] ^= 1
        self.file().write_bytes(data)
        done = self.verify()
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        self.assertTrue(any(f"offset {start}" in done.stdout + done.stderr for start in leaves), done.stdout + done.stderr)

    def test_without_encryption(self):
        self.check(is_encrypted=False)

    def test_with_encryption(self):
        self.check(is_encrypted=True)

    def test_an_index_that_is_replayed_from_the_log_keeps_its_size(self):
        """With plain leaves, it would be over twice as large."""
        self.start(FILESTORED_CORES="1")
        sql = self.connect()
        sql.execute("create table t (k int primary key, v int); insert into t select k, k from generate_series(1, 30000) k")
        sql.execute("create index by_v on t (v)")
        # The log marks an entry as committed in a later block.
        sql.execute("create table later ()")
        size = "select pg_relation_size('by_v') from t where k = 1"
        [before] = sql.execute(size).fetchone()
        self.cluster.kill(1)
        [after] = self.restart().execute(size).fetchone()
        self.assertLess(after, 1.4 * before)
