"""Tests a cluster with more stored tables than one listing can describe."""

import concurrent.futures
import json
import subprocess

import marks
import postgres
from client import Database, Problem, TransactionCase, retrying
from cluster import FSCLUSTER

COLUMNS = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]


@marks.full
class ManyTables(TransactionCase):
    def setUp(self):
        # Only a node that accepts faults lets a client create tables with the names of SQL's storage.
        self.database = Database(self.addCleanup, {1: {"FILESTORED_FAULTS": "on"}})
        self.cluster = self.database.cluster
        self.storage = self.database.client.using({"fs-schema": "fs_storage"})

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True).stdout

    def create(self, group, numbers):
        def create_one(number):
            table = {"name": f"{group}.{number}", "columns": COLUMNS, "primary_key": ["k"], "colocation": group}
            try:
                retrying(self.storage.call, "POST", "/v1/tables", table)
            except Problem as problem:
                if problem.code != "table-exists":
                    raise

        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(create_one, numbers))

    def test_only_the_storage_of_sql_exceeds_ten_thousand_tables(self):
        self.create("sql.many", range(10))
        self.assertNotIn("of at most", self.fscluster("status"))
        self.create("native", range(9_000))
        self.assertIn("of at most 10000", self.fscluster("status", "--verbose"))
        self.assertIn("table-limit", [finding["kind"] for finding in json.loads(self.fscluster("doctor", "--json"))["findings"]])
        self.assertIn("10000 of at most 10000", str(self.fails("too-large", self.create, "native", range(9_000, 10_000))))

        self.create("sql.many", range(10, 100))
        last = self.storage.on("sql.many.99")
        retrying(last.put, 1, 7)
        self.cluster.kill_all()
        self.cluster.start()
        self.cluster.wait_ready()
        self.assertEqual(retrying(last.get, 1), 7)

        self.fails("too-large", self.database.stored_tables)
        listed = self.fscluster("shards")
        self.assertEqual((listed.count("sql.many."), listed.count("native.8999")), (1, 1))
        self.assertEqual(len(self.database.shards("sql.many.99")), 1)

        # The storage scope has created the tables without descriptors, so they are registered in the background.
        with postgres.connect(self.cluster, 1) as session:
            implicit = "select count(*) from pg_class where oid >= x'70000000'::integer"
            self.cluster.wait(lambda: session.execute(implicit).fetchone() == (0,), "all tables are registered", 600, pause=5)
