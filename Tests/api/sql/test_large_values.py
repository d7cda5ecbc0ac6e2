"""Tests values that are stored outside their rows, through PostgreSQL's protocol, the row API and change feeds.

test_medium_values.py has generated tests of values up to 64 KiB. test_backup.py and test_standby.py have the tests for backups and the standby.
"""

import base64
import hashlib
import json
import os
import subprocess
import unittest

import psycopg

import marks
import postgres
from client import Client, Connections, Problem
from cluster import FSCLUSTER, Cluster, free_ports

MIB = 1 << 20


def digest(data):
    return hashlib.md5(data).hexdigest()


class Case(unittest.TestCase):
    """Each test has an empty table `docs`. `size` is that of its values."""

    nodes, size = 1, 0

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("values", free_ports(cls.nodes))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        nodes = range(1, cls.nodes + 1)
        cls.cluster.settings = {node: {"FILESTORED_MEMORY": "4GiB"} for node in nodes}
        cls.cluster.start(*nodes)
        cls.cluster.wait_ready(*nodes)
        connections = Connections(cls.cluster)
        cls.addClassCleanup(connections.close)
        cls.client = Client(connections, "docs").using({"fs-timeout-ms": "60000"})
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster, cls.nodes))

    def setUp(self):
        self.sql.execute("drop table if exists docs; create table docs (k integer primary key, v integer, body bytea)")

    def insert(self, key):
        """Returns the digest of the new value."""
        body = os.urandom(self.size)
        self.sql.execute("insert into docs values (%s, 0, %b)", [key, body])
        return digest(body)

    def digests(self):
        return [row[0] for row in self.sql.execute("select md5(body) from docs order by k")]

    def storage(self):
        return self.client.stored_name("docs")

    def stored_keys(self):
        client = self.client.using({"fs-schema": "fs_storage", "accept": "application/x-ndjson"})
        return client.call("GET", f"/v1/tables/{self.storage()}/rows?columns=key").body.splitlines()

    def feed(self, query):
        """Returns each change of a row as its kind, its key and the digests before and after it."""

        def body(row):
            return row and digest(base64.b64decode(row["body"]))

        lines = map(json.loads, self.client.call("GET", f"/v1/changes?follow=false&{query}").body.splitlines())
        return [(line["op"], line["key"], body(line["before"]), body(line["after"])) for line in lines if "op" in line]

    def fails(self, code, call, *arguments):
        with self.assertRaises((Problem, psycopg.Error)) as raised:
            call(*arguments)
        self.assertEqual(getattr(raised.exception, "code", None) or raised.exception.sqlstate, code, raised.exception)


class Values:
    """The tests that run for each size."""

    def test_literals_parameters_copy_and_results(self):
        body = os.urandom(self.size)
        self.sql.execute(f"insert into docs values (1, 0, '\\x{body.hex()}')")
        self.sql.execute("insert into docs values (2, 0, %t)", [body])
        with self.sql.cursor().copy("copy docs from stdin") as copy:
            copy.write_row((3, 0, body))
        self.assertEqual(self.digests(), 3 * [digest(body)])
        for is_binary in (False, True):
            self.assertEqual(digest(self.sql.execute("select body from docs where k = 2", binary=is_binary).fetchone()[0]), digest(body))

    def test_a_dump_is_restored(self):
        expected = [self.insert(1)]
        dump = postgres.run(self.cluster, "pg_dump", "--table", "docs")
        self.sql.execute("drop table docs")
        postgres.run(self.cluster, "psql", "--set", "ON_ERROR_STOP=1", data=dump)
        self.assertEqual(self.digests(), expected)

    def test_the_row_api(self):
        body = os.urandom(self.size)
        self.client.row("PUT", 1, {"v": 1, "body": base64.b64encode(body).decode()})
        keys = self.stored_keys()
        self.client.row("PATCH", 1, {"v": 2})
        self.assertEqual(self.stored_keys(), keys)
        self.assertEqual(digest(base64.b64decode(self.client.row("GET", 1).json["body"])), digest(body))
        other = self.insert(2)
        lines = self.client.using({"accept": "application/x-ndjson"}).call("GET", "/v1/tables/docs/rows").body.splitlines()
        self.assertEqual([digest(base64.b64decode(json.loads(line)["body"])) for line in lines], [digest(body), other])
        # A small put does not read the row that it replaces, unless that has large values.
        self.client.put(1, 3)
        self.client.delete(2)
        self.assertEqual(len(self.stored_keys()), 1)

    def test_a_feed_that_is_behind_has_old_new_and_unchanged_values(self):
        first, second = self.insert(1), self.insert(2)
        self.assertEqual(self.feed("table=docs&snapshot=true"), [("r", 1, None, first), ("r", 2, None, second)])
        self.client.call("POST", "/v1/subscriptions", {"name": "late", "table": "docs"})
        for key in (1, 2):
            self.sql.execute("update docs set v = 1 where k = %s", [key])
        self.sql.execute("update docs set body = 'abc' where k = 1")
        expected = [("u", 1, first, first), ("u", 2, second, second), ("u", 1, first, digest(b"abc"))]
        self.assertEqual(self.feed("subscription=late"), expected)
        # The sweeper removes the second table. It keeps the first, because no change has the value of its row 2.
        self.sql.execute("create table marker (k integer)")
        marker = self.client.stored_name("marker")
        self.sql.execute("drop table docs, marker")
        storage = self.client.using({"fs-schema": "fs_storage"})
        self.cluster.wait(lambda: marker not in storage.call("GET", "/v1/tables").body.decode(), "the sweeper has run")
        self.assertEqual(self.feed("subscription=late"), expected)
        self.client.call("DELETE", "/v1/subscriptions/late")


class Kilobytes(Values, Case):
    size = 20_000


class Megabytes(Values, Case):
    size = MIB + 100_000

    def test_a_long_text_may_be_a_constant(self):
        self.assertEqual(self.sql.execute(f"select length('{'x' * (5 * MIB)}')").fetchone(), (5 * MIB,))
        self.fails("54000", self.sql.execute, "select 1" + " " * (5 * MIB))

    def test_a_large_body_and_a_large_response_of_the_row_api(self):
        self.sql.execute("alter table docs add note text")
        note = "0123456789abcdef" * (MIB + 1)
        self.client.row("PUT", 1, {"note": note})
        self.assertTrue(self.client.row("GET", 1).json["note"] == note)
        self.fails("too-large", self.client.call, "POST", "/v1/lookup", {"table": "docs", "keys": [1]})


@marks.full
@marks.alone
class Largest(Values, Case):
    nodes, size = 3, 64 * MIB

    def test_a_larger_value_is_rejected(self):
        self.fails("54000", self.sql.execute, "insert into docs values (1, 0, %b)", [bytes(self.size + 1)])
        self.fails("54000", self.sql.execute, "select %b", [bytes(273 * MIB)])
        self.assertEqual(self.digests(), [])

    def test_fscluster_watch_prints_a_change(self):
        expected = self.insert(1)
        done = subprocess.run(
            [FSCLUSTER, "watch", "docs", "--snapshot", "--no-follow", "--directory", self.cluster.path], capture_output=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stderr)
        rows = [line["after"] for line in map(json.loads, done.stdout.splitlines()) if "op" in line]
        self.assertEqual([digest(base64.b64decode(row["body"])) for row in rows], [expected])
