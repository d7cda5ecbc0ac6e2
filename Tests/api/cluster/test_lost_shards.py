"""Tests what works, and what the errors advise, after the only replica of some shards has been lost (Docs/Decisions/0217)."""

import json
import subprocess
import unittest

import psycopg

import marks
import postgres
from client import Database, retrying
from cluster import FSCLUSTER

REMEDY = "Drop the tables of the lost shards"


@marks.full
class LostShards(unittest.TestCase):
    def setUp(self):
        self.database = Database(self.addCleanup)
        self.cluster = self.database.cluster
        self.backups = f"{self.cluster.directory}/backups"

    def fscluster(self, *arguments, code=0):
        done = subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=180)
        self.assertEqual(done.returncode, code, f"{arguments}: {done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def sql(self, statement, database="filestore"):
        with postgres.connect(self.cluster, self.survivor, dbname=database) as session:
            cursor = session.execute(statement)
            return cursor.fetchall() if cursor.description else None

    def get(self, path):
        return retrying(self.database.client.via(self.survivor).call, "GET", path).json

    def holders(self, table):
        [shard] = [shard for shard in self.get("/v1/shards")["shards"] if shard["table"] == table]
        return shard["id"], [replica["node"] for replica in shard["replicas"]]

    def assert_lost(self, statement, database="filestore"):
        with self.assertRaises(psycopg.errors.DataCorrupted) as raised:
            self.sql(statement, database)
        self.assertIn(REMEDY, raised.exception.diag.message_hint)

    def lose_a_table_and_a_database(self):
        """The table has never been on another node. The database has been on all of them."""
        self.survivor = 1
        self.sql("create table kept (k int); create table single (k int primary key) with (replicas = 1)")
        self.sql("insert into kept values (1); insert into single values (2)")
        self.sql("create database shop")
        self.sql("create table orders (k int); insert into orders values (3)", "shop")
        self.fscluster("backup", "create", self.backups)
        self.sql("alter database shop replicas 1")
        self.cluster.wait(lambda: len(self.holders("shop.public.orders")[1]) == 1 and not self.get("/v1/jobs")["jobs"], "shop has one replica")
        (_, [victim]), (shard, [other]) = self.holders("single"), self.holders("shop.public.orders")
        if other != victim:
            self.fscluster("move", str(shard), "--from", other, "--to", victim)
        self.survivor = int(victim[1:]) % 3 + 1
        self.cluster.kill(int(victim[1:]))
        self.cluster.wait(lambda: len(self.get("/v1/cluster")["unavailable"]) == 2, "two shards have no quorum")
        return victim

    def test_every_error_names_the_remedy_and_the_remedy_works(self):
        victim = self.lose_a_table_and_a_database()
        self.assertIn("fscluster recover", self.fscluster("remove", victim, "--yes", code=1))
        for method, path in (("GET", "rows/2"), ("GET", "rows"), ("DELETE", "rows/2")):
            response = self.cluster.call(method, f"/v1/tables/single/{path}", headers={"fs-timeout-ms": "2000"}, node=self.survivor)
            self.assertEqual(response.code, "no-quorum", (method, path))
            self.assertIn("fscluster recover", response.json["detail"])

        self.fscluster("recover", "--lost", victim, "--yes")
        subjects = ["database shop", "database filestore (replicas: 1)"]
        self.cluster.wait(lambda: self.get("/v1/cluster")["unrecoverable"] == subjects, "the status names what is lost")
        summary = f"rows of {', '.join(subjects)} were lost"
        self.assertIn(summary, self.fscluster("status", code=3))
        findings, _ = json.JSONDecoder().raw_decode(self.fscluster("doctor", "--json", code=3))
        [finding] = [one for one in findings["findings"] if one["kind"] == "lost-data"]
        self.assertIn(summary, finding["cause"])
        self.assertIn(REMEDY, self.fscluster("backup", "create", self.backups, code=1))
        self.assert_lost("select * from single")
        self.assert_lost("select * from orders", "shop")
        self.assert_lost("create table another (k int) with (replicas = 1)")
        self.assertIn(REMEDY, self.fscluster("remove", self.holders("single")[1][0], "--yes", code=1))
        self.assertEqual(self.sql("select * from kept"), [(1,)])

        # The subscription of the backup must not keep the dropped tables.
        self.sql("drop table single")
        self.sql("drop database shop")
        self.cluster.wait(lambda: self.get("/v1/cluster")["health"] == "ok", "the lost shards are gone", 120, pause=0.5)
        self.fscluster("restore", self.backups, "--database", "shop")
        self.assertEqual(self.sql("select * from orders", "shop"), [(3,)])
        self.sql("create table another (k int) with (replicas = 1); insert into another values (4)")
        self.fscluster("backup", "create", self.backups)
