"""Tests the API's guarantees and its handling of bad clients. Classes run in source order; each leaves three nodes
running.
"""

import concurrent.futures
import glob
import json
import os
import socket
import ssl
import struct
import subprocess
import threading
import time
import unittest

import frames
import marks
from cluster import Cluster, note_code

TABLE = {"name": "t", "columns": [
    {"name": "k", "type": "text"}, {"name": "n", "type": "int64", "nullable": True}, {"name": "s", "type": "text", "nullable": True},
    {"name": "b", "type": "bool", "nullable": True}, {"name": "d", "type": "decimal", "nullable": True},
    {"name": "at", "type": "timestamp", "nullable": True}, {"name": "u", "type": "uuid", "nullable": True},
    {"name": "x", "type": "bytes", "nullable": True}, {"name": "f", "type": "float64", "nullable": True},
    {"name": "j", "type": "json", "nullable": True}, {"name": "r", "type": "int64"}], "primary_key": ["k"]}
PAIRS = {"name": "pairs", "columns": [{"name": "a", "type": "text"}, {"name": "b", "type": "int64"}], "primary_key": ["a", "b"]}

cluster = None
load_tests = marks.in_source_order


def setUpModule():
    global cluster
    cluster = Cluster()
    cluster.start()
    cluster.wait_ready()
    for table in (TABLE, PAIRS):
        response = cluster.call("POST", "/v1/tables", table)
        assert response.status == 201, response.body


def tearDownModule():
    cluster.destroy(keep=bool(os.environ.get("FS_KEEP")))


class Case(unittest.TestCase):
    maxDiff = None

    def call(self, *arguments, **named):
        return cluster.call(*arguments, **named)

    def expect(self, status, code, method, path, body=None, headers=None, **named):
        response = self.call(method, path, body, headers, **named)
        self.assertEqual((response.status, response.code), (status, code), f"{method} {path[:100]}: {response.body[:300]}")
        return response

    def tearDown(self):
        """Checks that the nodes still serve after each test."""
        for node in cluster.processes:
            self.assertIsNone(cluster.processes[node].poll(), f"n{node} has exited")


class Tables(Case):
    def test_a_table_is_created_listed_described_and_dropped(self):
        made = self.call("POST", "/v1/tables", {"name": "z", "columns": [{"name": "k", "type": "uuid"}], "primary_key": ["k"]})
        self.assertEqual((made.status, made.headers["location"]), (201, "/v1/tables/z"))
        taken = {"name": "z", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}
        self.assertEqual(self.expect(409, "table-exists", "POST", "/v1/tables", taken, node=2).json["table"], "z")
        self.assertIn("z", [one["name"] for one in self.call("GET", "/v1/tables", node=2).json["tables"]])
        self.assertEqual(self.call("GET", "/v1/tables/z", node=3).json["primary_key"], ["k"])
        self.assertEqual(self.call("DELETE", "/v1/tables/z?confirm=z", node=2).status, 204)
        self.expect(404, "table-not-found", "GET", "/v1/tables/z")
        self.expect(404, "table-not-found", "DELETE", "/v1/tables/z?confirm=z")

    def test_each_table_has_its_own_shard(self):
        table = {"columns": [{"name": "k", "type": "text"}, {"name": "v", "type": "int64"}], "primary_key": ["k"]}
        for name in ("one", "two"):
            self.assertEqual(self.call("POST", "/v1/tables", {"name": name, **table}).status, 201)
            self.assertEqual(self.call("PUT", f"/v1/tables/{name}/rows/a", {"v": 1}, node=2).status, 201)
        shards = {one["table"]: one for one in self.call("GET", "/v1/shards", node=3).json["shards"]}
        self.assertNotEqual(shards["one"]["id"], shards["two"]["id"])
        self.assertEqual([one["role"] for one in shards["one"]["replicas"]], ["voter"] * 3)
        self.expect(404, "table-not-found", "GET", "/v1/shards?table=three")
        # The tables have different leaders, and any node serves both.
        target = cluster.follower("two")
        self.assertEqual(self.call("POST", f"/v1/shards/{shards['two']['id']}/leader", {"to": f"n{target}"}).status, 204)
        cluster.wait(lambda: cluster.leader_of("two") == target, "the table is led by another node")
        for node in (1, 2, 3):
            for name in ("one", "two"):
                self.assertEqual(self.call("PUT", f"/v1/tables/{name}/rows/{node}", {"v": node}, node=node).status, 201)
                self.assertEqual(self.call("GET", f"/v1/tables/{name}/rows/{node}", node=node % 3 + 1).json["v"], node)
        # A later write has a greater etag, even in another table.
        etags = []
        for number in range(20):
            response = self.call("PUT", f"/v1/tables/{('one', 'two')[number % 2]}/rows/a", {"v": number}, node=number % 3 + 1)
            etags.append(int(response.headers["etag"].strip('"')))
        self.assertEqual(etags, sorted(set(etags)))
        both = [{"op": "put", "table": name, "key": "b", "row": {"v": 1}} for name in ("one", "two")]
        self.expect(200, None, "POST", "/v1/batch", {"operations": both})
        for name in ("one", "two"):
            self.expect(200, None, "GET", f"/v1/tables/{name}/rows/b")
            self.assertEqual(self.call("DELETE", f"/v1/tables/{name}?confirm={name}").status, 204)

    def test_a_recreated_table_is_a_new_table(self):
        table = {"name": "again", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}
        etags = []
        for number in range(5):
            node = number % 3 + 1
            self.assertEqual(self.call("POST", "/v1/tables", table, node=node).status, 201)
            self.expect(404, "row-not-found", "GET", "/v1/tables/again/rows/a", node=node % 3 + 1)
            response = self.call("PUT", "/v1/tables/again/rows/a", {}, node=node % 3 + 1)
            self.assertEqual(response.status, 201)
            etags.append(int(response.headers["etag"].strip('"')))
            self.assertEqual(self.call("DELETE", "/v1/tables/again?confirm=again", node=node).status, 204)
            self.expect(404, "table-not-found", "PUT", "/v1/tables/again/rows/a", {}, node=node % 3 + 1)
        self.assertEqual(etags, sorted(set(etags)))

    @marks.alone
    def test_many_tables_come_and_go_at_once(self):
        table = {"columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}
        wrong = []

        def work(number):
            for step, status in (("POST", 201), ("PUT", 201), ("GET", 200), ("DELETE", 204)):
                path = f"/v1/tables/m{number}" + ("/rows/a" if step in ("PUT", "GET") else f"?confirm=m{number}")
                body = {"name": f"m{number}", **table} if step == "POST" else {} if step == "PUT" else None
                response = self.call(step, "/v1/tables" if step == "POST" else path, body, node=number % 3 + 1)
                if response.status != status:
                    wrong.append((number, step, response.status, response.body))

        # Each request is a process, so more concurrency would starve the nodes of CPU time.
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            list(pool.map(work, range(100)))
        self.assertEqual(wrong, [])
        cluster.wait(lambda: all(len(one) == len(cluster.replicas(1)["n1"]) for one in cluster.replicas(1).values()), "all are gone")

    def test_unimplemented_features_return_501(self):
        base = {"name": "y", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}
        self.expect(501, "not-supported", "POST", "/v1/tables", {**base, "shards": 2})

    def test_a_direct_request_is_redirected_to_the_leader(self):
        direct, path = {"fs-route": "direct"}, "/v1/tables/t/rows/direct"
        leader, follower = cluster.leader_of("t"), cluster.follower("t")
        problem = self.expect(421, "wrong-node", "PUT", path, {"r": 1}, direct, node=follower).json
        self.assertEqual((problem["retry"], problem["leader"], problem["leader_address"]), ("elsewhere", f"n{leader}", cluster.url(leader, "")))
        self.assertGreater(problem["epoch"], 0)
        self.expect(421, "wrong-node", "GET", "/v1/tables/t/rows", headers={**direct, "accept": "application/x-ndjson"}, node=follower)
        self.expect(404, "row-not-found", "GET", path, headers={**direct, "fs-read": "follower"}, node=follower)
        self.expect(404, "row-not-found", "GET", path, headers=direct, node=leader)

    def test_a_watch_sends_a_line_per_change_while_its_token_is_valid(self):
        token = cluster.make_token("admin", serial="77a7")
        command = ["curl", "-sSN", "--http2", "-m", "30", "--cacert", f"{cluster.path}/ca/nodes.pem", "-H", f"authorization: Bearer {token}",
                   "-H", "fs-timeout-ms: 400", cluster.url(2, "/v1/shards?watch=true&table=watched")]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as watch:
            lists = (json.loads(line)["shards"] for line in watch.stdout if line.strip())
            self.assertEqual(next(lists), [])
            self.assertIn(b"\n", watch.stdout)
            self.call("POST", "/v1/tables", {**PAIRS, "name": "watched"})
            shard = next(one[0] for one in lists if one and one[0]["leader"])
            target = f"n{cluster.follower('watched')}"
            self.assertEqual(self.call("POST", f"/v1/shards/{shard['id']}/leader", {"to": target}).status, 204)
            self.assertIn(target, (one[0]["leader"] for one in lists))
            self.call("DELETE", "/v1/tables/watched?confirm=watched")
            self.assertIn([], lists)
            self.call("POST", "/v1/revocations", {"kind": "token", "serial": "77a7"})
            self.assertEqual(watch.wait(), 92, "curl reports the reset stream")

    def test_pinned_snapshots(self):
        """A pinned snapshot stays readable by any user despite further writes, until it is released."""
        self.call("POST", "/v1/tables", {"name": "kept", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]})
        for key in "abc":
            self.call("PUT", f"/v1/tables/kept/rows/{key}", {})
        made = self.call("POST", "/v1/snapshots", {"keep": "90s"}, node=2)
        self.assertEqual((made.status, made.json["owner"]), (201, "admin"))
        number = made.json["snapshot"]
        self.assertEqual(made.headers["location"], f"/v1/snapshots/{number}")
        for key in "ac":
            self.assertEqual(self.call("DELETE", f"/v1/tables/kept/rows/{key}").status, 204)
        self.call("PUT", "/v1/tables/kept/rows/d", {})
        past = self.call("GET", "/v1/tables/kept/rows", headers={"fs-read": f"snapshot={number}"}, node=3)
        self.assertEqual([row["k"] for row in past.json["rows"]], ["a", "b", "c"])
        found = self.call("GET", "/v1/snapshots", node=3).json
        mine = next(one for one in found["snapshots"] if one["snapshot"] == number)
        self.assertTrue(80 < mine["expires_in_seconds"] <= 90 and mine["age_seconds"] < 10, mine)
        self.assertGreaterEqual(found["retained_versions"], 2)
        for node in (1, 2, 3):
            self.assertEqual(self.call("PATCH", f"/v1/snapshots/{number}", {"keep": f"{node}h"}, node=node).status, 204)
            left = self.call("GET", "/v1/snapshots").json["snapshots"][-1]["expires_in_seconds"]
            self.assertEqual(round(left / 3600), node)
        self.expect(400, "invalid-argument", "PATCH", f"/v1/snapshots/{number}", {"keep": "169h"})
        self.assertEqual(self.call("DELETE", f"/v1/snapshots/{number}", node=2).status, 204)
        self.expect(404, "not-found", "PATCH", f"/v1/snapshots/{number}", {"keep": "1m"})
        self.expect(404, "not-found", "DELETE", f"/v1/snapshots/{number}")
        for body in ({"keep": "0s"}, {"keep": "169h"}, {"keep": "soon"}, {"for": "1h"}):
            self.expect(400, "invalid-argument", "POST", "/v1/snapshots", body)
        self.expect(400, "invalid-argument", "DELETE", "/v1/snapshots/now")
        self.expect(405, "method-not-allowed", "PUT", "/v1/snapshots", {})

    def test_snapshots(self):
        """A snapshot can be reread by its timestamp after later writes."""
        columns = [{"name": "k", "type": "text"}, {"name": "v", "type": "text"}]
        self.call("POST", "/v1/tables", {"name": "versions", "columns": columns, "primary_key": ["k"]})
        for value in ("one", "two"):
            self.call("PUT", f"/v1/tables/versions/rows/{value}", {"v": value})
        page = self.call("GET", "/v1/tables/versions/rows")
        timestamp = page.headers["fs-snapshot"]
        self.call("PUT", "/v1/tables/versions/rows/one", {"v": "changed"})
        self.call("DELETE", "/v1/tables/versions/rows/two")
        self.call("PUT", "/v1/tables/versions/rows/three", {"v": "new"})
        past = {"fs-read": f"snapshot={timestamp}"}
        for node in range(3):
            again = self.call("GET", "/v1/tables/versions/rows", node=node, headers=past)
            self.assertEqual((again.json, again.headers["fs-snapshot"]), (page.json, timestamp))
            self.assertEqual(self.call("GET", "/v1/tables/versions/rows/two", node=node, headers=past).json["v"], "two")
            self.expect(404, "row-not-found", "GET", "/v1/tables/versions/rows/three", node=node, headers=past)
            rows = self.call("POST", "/v1/lookup", {"table": "versions", "keys": ["one", "three"]}, node=node, headers=past).json
            self.assertEqual([row and row["v"] for row in rows["rows"]], ["one", None])
        lines = self.call("GET", "/v1/tables/versions/rows", headers={**past, "accept": "application/x-ndjson"})
        self.assertEqual(lines.headers["fs-snapshot"], timestamp)
        self.assertEqual([json.loads(line)["v"] for line in lines.body.splitlines()], ["one", "two"])
        self.assertEqual(len(self.call("GET", "/v1/tables/versions/rows").json["rows"]), 2)
        # A new table has all of its history. test_transaction_faults.py covers snapshots that are no longer retained.
        self.expect(404, "row-not-found", "GET", "/v1/tables/versions/rows/one", headers={"fs-read": "snapshot=1"})
        for value in ("snapshot=", "snapshot=now", "snapshot=0", "snapshot=1152921504606846976"):
            self.expect(400, "invalid-argument", "GET", "/v1/tables/versions/rows/one", headers={"fs-read": value})
        self.expect(400, "invalid-argument", "DELETE", "/v1/tables/versions/rows/one", headers=past)
        self.expect(400, "invalid-argument", "GET", "/v1/tables", headers=past)

    def test_system_tables_are_read_only(self):
        row = self.call("GET", "/v1/tables/fs_tables/rows/t", node=2).json
        self.assertEqual(row["name"], "t")
        path = "/v1/tables/fs_tables/rows/t"
        for method, body in (("PUT", row), ("PATCH", {"schema": 7}), ("DELETE", None)):
            for node in (1, 2, 3):
                self.expect(403, "forbidden", method, path, body, node=node)
        rejected = self.expect(403, "forbidden", "POST", "/v1/batch", {"operations": [
            {"op": "put", "table": "t", "key": "beside", "row": {"r": 1}}, {"op": "delete", "table": "fs_tables", "key": "t"}]})
        self.assertEqual((rejected.json["operation"], rejected.json["table"], rejected.json["retry"]), (1, "fs_tables", "never"))
        self.expect(403, "forbidden", "DELETE", "/v1/tables/fs_tables?confirm=fs_tables")
        self.assertEqual(self.call("GET", path).json, row)
        self.expect(404, "row-not-found", "GET", "/v1/tables/t/rows/beside")

    def test_invalid_table_descriptions_are_rejected(self):
        good = {"name": "y", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}
        for change in ({"name": ".."}, {"name": "fs_x"}, {"name": ""}, {"columns": []}, {"primary_key": []},
                       {"primary_key": ["nope"]}, {"columns": [{"name": "k", "type": "text", "nullable": True}]},
                       {"columns": [{"name": "k", "type": "float64"}]}, {"columns": [{"name": "k", "type": "strange"}]},
                       {"columns": [{"name": "k", "type": "text"}, {"name": "k", "type": "text"}]}, {"colour": "red"}):
            response = self.call("POST", "/v1/tables", {**good, **change})
            self.assertEqual(response.status, 400, (change, response.body))


class RowCalls(Case):
    def test_a_write_with_an_idempotency_key_takes_effect_once(self):
        path, keyed = "/v1/tables/t/rows/once", {"idempotency-key": "first", "if-none-match": "*"}
        first = self.call("PUT", path, {"r": 1}, keyed)
        self.assertEqual((first.status, first.headers.get("fs-replayed")), (201, None))
        other = cluster.make_user("other")
        self.expect(412, "condition-failed", "PUT", path, {"r": 1}, keyed, token=other)
        self.assertEqual(self.call("DELETE", path).status, 204)
        for node in (1, 2, 3):
            again = self.call("PUT", path, {"r": 1}, keyed, node=node)
            self.assertEqual((again.status, again.headers["etag"], again.headers["fs-replayed"]), (201, first.headers["etag"], "true"))
            rejected = self.expect(412, "condition-failed", "PUT", path, {"r": 1}, keyed, node=node, token=other)
            self.assertEqual(rejected.headers["fs-replayed"], "true")
        self.expect(422, "idempotency-mismatch", "PUT", path, {"r": 2}, keyed)
        self.expect(404, "row-not-found", "GET", path)

    def test_a_row_is_written_read_changed_and_deleted_on_any_node(self):
        path = "/v1/tables/t/rows/" + "g++%2C%C3%A9"
        made = self.call("PUT", path, {"r": 1, "s": "x"}, node=1)
        self.assertEqual((made.status, made.body), (201, b""))
        self.assertTrue(made.headers["etag"].startswith('"') and made.headers["location"])
        self.assertEqual(self.call("PUT", path, {"r": 2, "s": "x"}, node=2).status, 200)
        self.assertEqual(self.call("PATCH", path, {"s": "y"}, node=3).status, 200)
        for node in (1, 2, 3):
            read = self.call("GET", path, node=node)
            self.assertEqual((read.json["k"], read.json["r"], read.json["s"]), ("g++,é", 2, "y"))
        self.assertEqual(self.call("GET", path + "?columns=r,k").json, {"r": 2, "k": "g++,é"})
        self.assertEqual(self.call("HEAD", path).body, b"")
        self.assertEqual(self.call("DELETE", path, node=2).status, 204)
        self.expect(404, "row-not-found", "GET", path)
        self.expect(404, "row-not-found", "DELETE", path)
        self.expect(404, "row-not-found", "PATCH", path, {"s": "y"})

    def test_conditions(self):
        path = "/v1/tables/t/rows/condition"
        first = self.call("PUT", path, {"r": 1}, {"if-none-match": "*"}).headers["etag"]
        again = self.expect(412, "condition-failed", "PUT", path, {"r": 1}, {"if-none-match": "*"})
        self.assertEqual(again.json["current_etag"], first.strip('"'))
        self.assertEqual(again.headers["etag"], first)
        second = self.call("PUT", path, {"r": 2}, {"if-match": first}, node=2).headers["etag"]
        self.assertNotEqual(first, second)
        self.expect(412, "condition-failed", "PATCH", path, {"r": 3}, {"if-match": first})
        self.expect(412, "condition-failed", "PUT", path, {"r": 3}, {"if-match": '"no etag of ours"'})
        self.expect(412, "condition-failed", "DELETE", path, headers={"if-match": first})
        self.expect(400, "invalid-argument", "PUT", path, {"r": 3}, {"if-match": first, "if-none-match": "*"})
        self.assertEqual(self.call("DELETE", path, headers={"if-match": second}).status, 204)

    def test_composite_keys(self):
        self.assertEqual(self.call("PUT", "/v1/tables/pairs/rows/x%2Cy,-5", {}).status, 201)
        self.assertEqual(self.call("GET", "/v1/tables/pairs/rows/x%2Cy,-5").json, {"a": "x,y", "b": -5})
        for key in ("x", "x,y,1", "x,one", "x,", "x,1.5"):
            self.expect(400, "invalid-key", "GET", f"/v1/tables/pairs/rows/{key}")

    def test_lookup_and_batch(self):
        done = self.call("POST", "/v1/batch", {"operations": [
            {"op": "put", "table": "t", "key": "b1", "row": {"r": 1}}, {"op": "put", "table": "t", "key": "b2", "row": {"r": 2}},
            {"op": "check", "table": "t", "key": "b3", "if_none_match": True}]}, node=2)
        self.assertEqual([one["status"] for one in done.json["results"]], [201, 201, 200], done.body)
        found = self.call("POST", "/v1/lookup", {"table": "t", "keys": ["b2", "none", "b1"], "columns": ["r"]}, node=3)
        self.assertEqual(found.json, {"rows": [{"r": 2}, None, {"r": 1}]})
        failed = self.expect(412, "condition-failed", "POST", "/v1/batch", {"operations": [
            {"op": "delete", "table": "t", "key": "b1"}, {"op": "put", "table": "t", "key": "b2", "row": {"r": 1}, "if_none_match": True}]})
        self.assertEqual([failed.json[field] for field in ("operation", "table", "key")], [1, "t", "b2"])
        self.assertEqual(self.call("GET", "/v1/tables/t/rows/b1").status, 200)

    @marks.alone
    def test_a_batch_at_the_limits_is_all_or_nothing(self):
        keys = [f"large{number:05}" for number in range(10_000)]
        puts = [{"op": "put", "table": "t", "key": key, "row": {"r": 1, "s": "x" * 1500}} for key in keys]
        slow = {"fs-timeout-ms": "60000"}
        once = {**slow, "idempotency-key": "large"}
        done = self.call("POST", "/v1/batch", {"operations": puts}, once, node=2)
        self.assertEqual(done.status, 200, done.body[:300])
        self.assertEqual(done.json["results"], [{"status": 201, "etag": done.json["results"][0]["etag"]}] * 10_000)
        self.assertEqual(self.call("POST", "/v1/batch", {"operations": puts}, once, node=3).json, done.json)
        deletes = [{"op": "delete", "table": "t", "key": key} for key in keys]
        failed = self.expect(404, "row-not-found", "POST", "/v1/batch", {"operations": deletes[:-1] + deletes[:1]}, slow)
        self.assertEqual([failed.json[field] for field in ("operation", "key")], [9999, keys[0]])
        self.assertEqual(self.call("POST", "/v1/batch", {"operations": deletes}, slow).status, 200)
        self.assertEqual(self.call("GET", "/v1/tables/t/rows?start=large&end=largf").json["rows"], [])

    def test_scans_page_by_page_and_as_a_stream(self):
        for number in range(25):
            operations = [{"op": "put", "table": "pairs", "key": [f"s{number:02}", row], "row": {}} for row in range(100)]
            self.assertEqual(self.call("POST", "/v1/batch", {"operations": operations}).status, 200)
        rows, cursor = [], ""
        while True:
            page = self.call("GET", f"/v1/tables/pairs/rows?start=s&limit=999{cursor}", node=2).json
            rows += [(row["a"], row["b"]) for row in page["rows"]]
            if not page.get("cursor"):
                break
            cursor = "&cursor=" + page["cursor"]
        wanted = [(f"s{number:02}", row) for number in range(25) for row in range(100)]
        self.assertEqual([row for row in rows if row[0].startswith("s")], wanted)
        lines = {"accept": "application/x-ndjson"}
        for node in (1, 2, 3):
            stream = self.call("GET", "/v1/tables/pairs/rows?start=s00,0&end=t,0", headers=lines, node=node)
            self.assertEqual(stream.headers["content-type"], "application/x-ndjson")
            self.assertEqual([(row["a"], row["b"]) for row in map(json.loads, stream.body.splitlines())], wanted)
            self.assertNotIn("fs-cursor", stream.trailers)
        part = self.call("GET", "/v1/tables/pairs/rows?start=s00,0&limit=1500", headers=lines)
        self.assertEqual(len(part.body.splitlines()), 1500)
        rest = self.call("GET", f"/v1/tables/pairs/rows?cursor={part.trailers['fs-cursor']}&limit=1", headers=lines)
        self.assertEqual(json.loads(rest.body), {"a": "s15", "b": 0})
        last = self.call("GET", "/v1/tables/pairs/rows?prefix=s24&order=desc&limit=1").json["rows"]
        self.assertEqual(last, [{"a": "s24", "b": 99}])

    def test_followers_serve_follower_reads(self):
        row = "/v1/tables/t/rows/near"
        self.assertEqual(self.call("PUT", row, {"r": 1}).status, 201)
        for node in (1, 2, 3):
            end = time.monotonic() + 60
            while True:
                found = self.call("GET", row, node=node, headers={"fs-read": "follower"})
                age = int(found.headers["fs-staleness-ms"])
                self.assertLessEqual(age, 10_000)
                if found.status == 200 or time.monotonic() > end:
                    break
            self.assertEqual((found.status, found.json["r"]), (200, 1), f"n{node}")
            scan = self.call("GET", "/v1/tables/t/rows?prefix=near", node=node, headers={"fs-read": "follower"})
            self.assertEqual(len(scan.json["rows"]), 1)
            self.assertIn("fs-staleness-ms", scan.headers)
            absent = self.call("GET", row + "ly", node=node, headers={"fs-read": "follower"})
            self.assertEqual((absent.status, "fs-staleness-ms" in absent.headers), (404, True))
        self.expect(400, "invalid-argument", "PUT", row, {"r": 1}, headers={"fs-read": "follower"})

    def test_fault_injection_requires_its_setting(self):
        self.expect(403, "forbidden", "PUT", "/v1/faults", {"disk_delay": "10ms"})

    def test_large_values_are_forwarded_by_a_follower(self):
        node = cluster.follower()
        text = "ü" * 500_000
        # With the key, the node repeats the write if the leader changes.
        once = {"idempotency-key": "forwarded", "fs-timeout-ms": "60000"}
        written = self.call("PUT", "/v1/tables/t/rows/large", {"r": 1, "s": text}, once, node=node)
        self.assertEqual(written.status, 201, written.body)
        self.assertEqual(self.call("GET", "/v1/tables/t/rows/large", node=node).json["s"], text)
        keys = ["large"] * 12
        found = self.call("POST", "/v1/lookup", {"table": "t", "keys": keys, "columns": ["s"]}, node=node)
        self.assertEqual(len(found.json["rows"]), 12)
        self.assertEqual(self.call("DELETE", "/v1/tables/t/rows/large", node=node).status, 204)


class BadInput(Case):
    def test_invalid_json(self):
        for body in ("", "{", "[]", "nope", '{"r":1} x', '{"r":01}', '{"r":1,}', '{"r":"\x01"}', '{"r":NaN}', '"' + "a" * 10,
                     "[" * 5000, '{"s":"\\ud800"}'):
            response = self.call("PUT", "/v1/tables/t/rows/a", body)
            self.assertIn(response.code, ("invalid-json", "invalid-row", "type-mismatch"), (body[:20], response.body))
        self.expect(400, "invalid-json", "PUT", "/v1/tables/t/rows/a", '{"r":1')
        self.expect(400, "invalid-json", "PUT", "/v1/tables/t/rows/a", b'{"s":"\xff","r":1}')
        for path in ("/v1/batch", "/v1/lookup", "/v1/tables", "/v1/revocations"):
            self.expect(400, "invalid-json", "POST", path, "{")

    def test_values_of_the_wrong_type(self):
        for column, value in (("n", "1"), ("n", 1.5), ("n", True), ("s", 1), ("b", "true"), ("d", 1), ("at", 5),
                              ("u", 12), ("x", 3), ("f", "1")):
            response = self.call("PUT", "/v1/tables/t/rows/a", {"r": 1, column: value})
            self.assertEqual((response.status, response.code), (400, "type-mismatch"), (column, value, response.body))

    def test_out_of_range_numbers_and_malformed_strings(self):
        for column, value in (("n", "9223372036854775808"), ("n", "1e400"), ("f", "1e999"), ("d", '"' + "9" * 39 + '"'),
                              ("d", '"one"'), ("at", '"yesterday"'), ("u", '"1234"'), ("x", '"*"')):
            response = self.call("PUT", "/v1/tables/t/rows/a", f'{{"r":1,"{column}":{value}}}')
            self.assertEqual(response.status, 400, (column, value, response.body))
            self.assertIn(response.code, ("type-mismatch", "invalid-row", "invalid-json"), (column, value, response.body))

    def test_rows_that_do_not_match_their_table(self):
        self.expect(400, "unknown-column", "PUT", "/v1/tables/t/rows/a", {"r": 1, "colour": 1})
        self.expect(400, "unknown-column", "GET", "/v1/tables/t/rows/a?columns=colour")
        self.expect(400, "invalid-row", "PUT", "/v1/tables/t/rows/a", {})
        self.expect(400, "invalid-row", "PUT", "/v1/tables/t/rows/a", {"r": None})
        self.expect(400, "invalid-key", "PUT", "/v1/tables/t/rows/a", {"r": 1, "k": "b"})
        self.expect(400, "invalid-key", "GET", "/v1/tables/t/rows/%FF")
        self.expect(404, "table-not-found", "PUT", "/v1/tables/none/rows/a", {"r": 1})
        self.expect(404, "table-not-found", "GET", "/v1/tables/none/rows")

    def test_limits(self):
        self.expect(413, "too-large", "PUT", "/v1/tables/t/rows/" + "k" * 5000, {"r": 1})
        self.expect(413, "too-large", "PUT", "/v1/tables/t/rows/a", {"r": 1, "s": "x" * (1 << 20)})
        self.expect(413, "too-large", "PUT", "/v1/tables/t/rows/a", b" " * ((16 << 20) + 1))
        put = {"op": "put", "table": "t", "key": "a", "row": {"r": 1}}
        self.expect(413, "too-large", "POST", "/v1/batch", {"operations": [put] * 1001})
        self.expect(413, "too-large", "POST", "/v1/batch", {"operations": [dict(put, key=f"b{i}") for i in range(10_001)]})
        self.expect(413, "too-large", "GET", "/v1/tables", headers={"x-filler": "x" * 20_000})
        self.assertIn(self.call("GET", "/v1/tables/t/rows?limit=10001").code, ("invalid-argument", "too-large"))

    def test_arguments(self):
        for query in ("limit=0", "limit=ten", "limit=-1", "order=up", "cursor=send_garbage", "first=1", "limit=1&limit=2", "limit"):
            self.expect(400, "invalid-argument", "GET", f"/v1/tables/t/rows?{query}")
        for headers in ({"fs-timeout-ms": "0"}, {"fs-timeout-ms": "120001"}, {"fs-timeout-ms": "soon"}, {"fs-read": "dirty"},
                        {"fs-nonsense": "1"}, {"if-match": "12"}, {"if-none-match": '"12"'}):
            self.expect(400, "invalid-argument", "DELETE", "/v1/tables/t/rows/a", headers=headers)
        self.assertEqual(self.call("GET", "/v1/tables", headers={"fs-read": "linearizable", "fs-timeout-ms": "120000"}).status, 200)
        self.expect(400, "invalid-argument", "GET", "/v1/tables/t/rows/a", "{}")
        self.expect(400, "invalid-argument", "POST", "/v1/revocations", {"kind": "user", "serial": "1"})

    def test_paths_methods_and_content_types(self):
        for path in ("/v1", "/v1/nothing", "/v2/tables", "/v1/tables/t/rows/a/b", "/../etc/passwd", "/v1/tables/t/columns"):
            self.expect(404, "not-found", "GET", path)
        rejected = self.expect(405, "method-not-allowed", "POST", "/v1/tables/t/rows/a", {})
        self.assertEqual(rejected.headers["allow"], "GET, HEAD, PUT, PATCH, DELETE")
        self.expect(405, "method-not-allowed", "PUT", "/v1/tables", {})
        self.expect(405, "method-not-allowed", "GET", "/v1/batch")
        self.expect(405, "method-not-allowed", "TRACE", "/v1/cluster")
        for kind in ("text/plain", "application/xml", "multipart/form-data"):
            self.expect(415, "unsupported-type", "PUT", "/v1/tables/t/rows/a", {"r": 1}, {"content-type": kind})
        self.assertIn(self.call("PUT", "/v1/tables/t/rows/a", {"r": 1}, {"content-type": None}).status, (200, 201))

    def test_leadership(self):
        self.expect(404, "node-not-found", "POST", "/v1/shards/1/leader", {"to": "n9"})
        self.expect(404, "not-found", "POST", "/v1/shards/7/leader", {"to": "n1"})
        self.expect(400, "invalid-argument", "POST", "/v1/shards/1/leader", {"to": "everybody"})
        target = cluster.follower()
        self.assertEqual(self.call("POST", "/v1/shards/1/leader", {"to": f"n{target}"}).status, 204)
        cluster.wait(lambda: cluster.leader() == target, "leadership was transferred")


class Connections(Case):
    @property
    def authority(self):
        return f"{cluster.path}/ca/nodes.pem"

    def test_probes_need_no_authentication_and_accept_http1(self):
        for path in ("/healthz", "/readyz", "/metrics"):
            self.assertEqual(cluster.http1(1, path)[0], 200)
            self.assertEqual(self.call("GET", path, token=None).status, 200)
        self.assertIn(b"filestore_commands_applied_total", cluster.http1(1, "/metrics")[1])
        self.expect(405, "method-not-allowed", "POST", "/healthz", {}, token=None)

    def raw(self, data, seconds=15):
        with socket.create_connection(("127.0.0.1", cluster.ports[0]), timeout=seconds) as plain:
            plain.sendall(data)
            response = b""
            try:
                while part := plain.recv(4096):
                    response += part
            except ConnectionError:
                pass
            return response

    def test_plain_http_on_the_tls_port(self):
        response = self.raw(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        self.assertTrue(response.startswith(b"HTTP/1.1 400 "), response)
        self.assertIn(b"https", response)

    def test_garbage_bytes(self):
        for data in (b"\0" * 100, os.urandom(400), b"\x16\x03\x01\x02\x00\x01" + os.urandom(600), b"\x16\x03\x01\xff\xff" + b"x" * 70000):
            self.raw(data)

    def test_old_tls_and_no_common_protocol_end_with_an_alert(self):
        before = cluster.metric_sum(1, "filestore_handshake_failures_total")
        with self.assertRaises(ssl.SSLError):
            frames.connect(cluster.ports[0], self.authority, version=ssl.TLSVersion.TLSv1_2).recv(1)
        with self.assertRaises(ssl.SSLError):
            frames.connect(cluster.ports[0], self.authority, alpn=("spdy/1",)).recv(1)
        cluster.wait(lambda: cluster.metric_sum(1, "filestore_handshake_failures_total") >= before + 2, "failures are counted")

    def test_a_peer_needs_a_node_certificate(self):
        client = cluster.make_certificate("peer-client")[:2]
        for certificate in (None, client):
            with self.assertRaises((ssl.SSLError, ConnectionError)):
                with frames.connect(
                        cluster.ports[0], self.authority, alpn=("filestore-peer/1",), certificate=certificate) as connection:
                    connection.sendall(b"x" * 20)
                    while connection.recv(100):
                        pass
                    raise ConnectionError

    def open(self):
        connection = frames.Connection(cluster.ports[0], self.authority, cluster.token)
        self.addCleanup(connection.close)
        return connection

    def test_a_truncated_upload_does_nothing(self):
        for length, sent, ends in (("100", b'{"r":1}', True), ("7", b'{"r":1}', False), ("100", b'{"r":', False)):
            connection = self.open()
            connection.send(
                connection.headers(1, "PUT", "/v1/tables/t/rows/cut", [("content-length", length)], end=False),
                frames.frame(frames.DATA, frames.END_STREAM if ends else 0, 1, sent))
            if ends:
                found = connection.read_until(frames.RST_STREAM, 1)
                self.assertIsNotNone(found)
            connection.close()
        time.sleep(0.3)
        self.expect(404, "row-not-found", "GET", "/v1/tables/t/rows/cut")

    def test_a_request_may_arrive_in_arbitrary_chunks(self):
        connection = self.open()
        data = connection.headers(1, "PUT", "/v1/tables/t/rows/slow", end=False) + frames.frame(
            frames.DATA, frames.END_STREAM, 1, b'{"r":1}')
        for byte in data:
            connection.socket.sendall(bytes([byte]))
        self.assertIsNotNone(connection.read_until(frames.HEADERS, 1))
        connection.close()
        self.assertEqual(self.call("GET", "/v1/tables/t/rows/slow").json["r"], 1)

    def test_a_frame_that_is_too_large(self):
        connection = self.open()
        connection.send(frames.frame(frames.DATA, 0, 1, b"x" * 20_000))
        found = connection.read_until(frames.GOAWAY)
        self.assertTrue(found is None or found[3][4:8] != b"\0\0\0\0")

    def test_closed_connections_do_not_affect_new_ones(self):
        """Descriptors are reused immediately. Operations in flight for an old connection must not affect the new
        one.
        """
        end = time.monotonic() + 4
        wrong = []

        def send_garbage():
            while time.monotonic() < end:
                self.raw(b"GET / HTTP/1.1\r\n\r\n" + b"x" * 3000)

        def probe():
            while time.monotonic() < end:
                try:
                    with frames.connect(cluster.ports[0], self.authority, alpn=("http/1.1",)) as connection:
                        connection.sendall(b"GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
                        response = b""
                        while part := connection.recv(4096):
                            response += part
                        if not response.startswith(b"HTTP/1.1 200"):
                            wrong.append(response)
                except OSError as error:
                    wrong.append(error)

        threads = [threading.Thread(target=one) for one in [send_garbage] * 4 + [probe] * 3]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(wrong, [])

    def test_a_silent_client_is_disconnected(self):
        with socket.create_connection(("127.0.0.1", cluster.ports[0]), timeout=60) as silent:
            self.assertEqual(silent.recv(1), b"")

    def test_all_streams_of_one_connection_get_a_response(self):
        connection = self.open()
        connection.send(*[connection.headers(2 * i + 1, "GET", "/v1/tables/pairs/rows?limit=2") for i in range(120)])
        answered = set()
        while len(answered) < 120:
            found = connection.read_until(frames.HEADERS)
            self.assertIsNotNone(found)
            answered.add(found[2])
        connection.close()


class Identity(Case):
    def rejected(self, token, **named):
        self.expect(401, "unauthenticated", "GET", "/v1/tables", token=token, **named)

    def test_tokens(self):
        self.rejected(None)
        self.rejected("send_garbage")
        self.rejected("fst1.e30.e30")
        self.rejected(cluster.make_token("admin", seconds=-5))
        self.rejected(cluster.make_token("admin", cluster="00" * 16))
        self.rejected(cluster.make_token("admin", key=cluster.make_key("stranger.key")))
        self.rejected(cluster.make_token("admin", claims="{}"))
        self.rejected("x" * 5000)
        good = cluster.make_token("admin")
        payload = good.split(".")
        self.rejected(".".join([payload[0], payload[1][:-2] + "AA", payload[2]]))
        for node in (1, 2, 3):
            self.assertEqual(self.call("GET", "/v1/tables", token=good, node=node).status, 200)
        self.expect(401, "unauthenticated", "GET", "/v1/tables", token=None, headers={"authorization": "Basic eDp5"})
        self.assertEqual(self.call("GET", "/v1/tables", token=None, headers={"authorization": "bearer " + good}).status, 200)

    def test_unauthenticated_requests_reveal_nothing_about_paths(self):
        self.expect(401, "unauthenticated", "GET", "/v1/nothing", token=None)

    def test_a_token_expires_while_its_connection_is_open(self):
        token = cluster.make_token("admin", seconds=5)
        connection = frames.Connection(cluster.ports[0], f"{cluster.path}/ca/nodes.pem", token)
        seen = []
        for stream in (1, 3):
            connection.send(connection.headers(stream, "GET", "/v1/tables/none"))
            connection.read_until(frames.HEADERS, stream)
            seen.append(connection.read_until(frames.DATA, stream)[3])
            if stream == 1:
                time.sleep(5.5)
        connection.close()
        self.assertIn(b"table-not-found", seen[0])
        self.assertIn(b"unauthenticated", seen[1])

    def test_a_revoked_token_is_rejected_everywhere_and_permanently(self):
        serial = os.urandom(16).hex()
        token = cluster.make_token("admin", serial=serial)
        self.assertEqual(self.call("GET", "/v1/tables", token=token).status, 200)
        self.assertEqual(self.call("POST", "/v1/revocations", {"kind": "token", "serial": serial}).status, 204)
        for node in (1, 2, 3):
            cluster.wait(lambda: self.call("GET", "/v1/tables", token=token, node=node).status == 401, "the request is rejected")

    def test_serials_are_revoked_in_upper_case_too(self):
        serial = os.urandom(15).hex() + "af"
        token = cluster.make_token("admin", serial=serial)
        shouting = cluster.make_token("admin", serial="AF" + serial.upper())
        self.assertEqual(self.call("GET", "/v1/tables", token=shouting).status, 200)
        certificate, key, number = cluster.make_certificate("carol")
        printed = subprocess.run(
            ["openssl", "x509", "-in", certificate, "-noout", "-serial"], check=True, capture_output=True, text=True).stdout
        printed = printed.strip().removeprefix("serial=")
        self.assertEqual(printed.lstrip("0").lower(), number)
        use = {"token": None, "certificate": (certificate, key)}
        self.assertEqual(self.call("GET", "/v1/tables", **use).status, 200)
        for kind, given in (("token", serial.upper()), ("token", "af" + serial), ("certificate", printed)):
            self.assertEqual(self.call("POST", "/v1/revocations", {"kind": kind, "serial": given}).status, 204)
        for node in (1, 2, 3):
            for identity in ({"token": token}, {"token": shouting}, use):
                cluster.wait(
                    lambda: self.call("GET", "/v1/tables", node=node, **identity).status == 401, "the request is rejected")

    def test_client_certificates(self):
        certificate, key, serial = cluster.make_certificate("alice")
        use = {"token": None, "certificate": (certificate, key)}
        self.assertEqual(self.call("GET", "/v1/tables", **use).status, 200)
        self.assertEqual(self.call("POST", "/v1/revocations", {"kind": "certificate", "serial": serial}).status, 204)
        for node in (1, 2, 3):
            cluster.wait(lambda: self.call("GET", "/v1/tables", node=node, **use).status == 401, "the request is rejected")

    def check_handshake_rejected(self, certificate, cause):
        before = cluster.handshake_failures(1, cause)
        with self.assertRaises(ConnectionError):
            self.call("GET", "/v1/tables", token=None, certificate=certificate)
        cluster.wait(lambda: cluster.handshake_failures(1, cause) > before, f"{cause} is counted")

    def test_certificates_that_are_not_for_clients(self):
        self.check_handshake_rejected(cluster.make_certificate("late", expired=True)[:2], "certificate-expired")
        stranger = cluster.make_authority("stranger-ca")
        self.check_handshake_rejected(cluster.make_certificate("bob", authority=stranger)[:2], "unknown-authority")
        self.check_handshake_rejected((f"{cluster.path}/n1/node.pem", f"{cluster.path}/n1/node.key"), "wrong-kind-of-certificate")

    def test_a_client_that_trusts_another_ca_rejects_the_server(self):
        certificate, _ = cluster.make_authority("other-ca")
        done = cluster.curl("--http2", "--cacert", certificate, cluster.url(1, "/healthz"))
        self.assertEqual(done.returncode, 60)


class Settings(Case):
    """Tests that an invalid configuration prevents startup and modifies nothing."""

    def start(self, *arguments, folder=None):
        # A variable would override the file.
        variables = {name: value for name, value in os.environ.items() if name != "FILESTORED_CORES"}
        return subprocess.run(
            [os.environ["FILESTORED"], *arguments], cwd=folder or f"{cluster.path}/n1", env=variables, capture_output=True,
            text=True, timeout=30)

    def variant(self, change):
        path = f"{cluster.path}/n1/variant.yaml"
        with open(f"{cluster.path}/n1/config.yaml") as file:
            lines = [line for line in file.read().splitlines() if not line.startswith("log:")]
        lines = change(lines)
        with open(path, "w") as file:
            file.write("\n".join(lines) + "\n")
        return path

    def snapshot(self, folder):
        found = {}
        for base, _, names in os.walk(folder):
            for name in names:
                path = os.path.join(base, name)
                with open(path, "rb") as file:
                    found[path] = (os.stat(path).st_mtime_ns, hash(file.read()))
        return found

    def test_check_prints_the_effective_settings(self):
        done = self.start("--check", "--config", "config.yaml", "--memory", "128MiB")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("memory: 128MiB", done.stdout)
        self.assertIn("# flag --memory", done.stdout)

    def test_invalid_settings_are_reported_with_their_line(self):
        for line, word in (("memori: 1GiB", "memory"), ("memory: lots", "256MiB"), ("cores: 99", "32"),
                           ("pin: maybe", "off")):
            name = line.split(":")[0] + ":"
            path = self.variant(lambda lines: [one for one in lines if not one.startswith(name)] + [line])
            with open(path) as file:
                number = len(file.read().splitlines())
            done = self.start("--check", "--config", path)
            self.assertEqual(done.returncode, 2, (line, done.stderr))
            self.assertIn(f"variant.yaml:{number}", done.stderr)
            self.assertIn(word, done.stderr)
        self.assertEqual(self.start().returncode, 2)
        self.assertEqual(self.start("--config", "nothing.yaml").returncode, 2)

    def test_a_data_directory_in_use_is_rejected(self):
        done = self.start("--config", "config.yaml", "--log", "info")
        self.assertEqual(done.returncode, 1)
        self.assertIn("in use by another filestored", done.stderr)

    def test_an_empty_directory_and_another_nodes_directory_are_rejected_unchanged(self):
        empty = os.path.join(cluster.directory, "empty")
        os.makedirs(empty, exist_ok=True)
        foreign = os.path.join(cluster.directory, "foreign")
        os.makedirs(foreign, exist_ok=True)
        open(os.path.join(foreign, "notes.txt"), "w").close()
        other = f"{cluster.path}/n2/data"
        for folder, word in ((empty, "fscluster init"), (foreign, "not a FileStore data directory"), (other, "belongs to node")):
            cluster.pause(2)
            before = self.snapshot(folder)
            done = self.start("--config", "config.yaml", "--data", folder, "--log", "info")
            self.assertEqual((done.returncode, self.snapshot(folder) == before), (1, True), (folder, done.stderr))
            cluster.resume(2)
            self.assertIn(word, done.stderr)

    def test_another_clusters_directory_is_rejected_unchanged(self):
        other = Cluster("other")
        try:
            folder = f"{other.path}/n1/data"
            before = self.snapshot(folder)
            done = self.start("--config", "config.yaml", "--data", folder, "--log", "info")
            self.assertEqual((done.returncode, self.snapshot(folder) == before), (1, True), done.stderr)
            self.assertIn("belongs to cluster", done.stderr)
        finally:
            other.destroy(keep=False)

    def test_a_port_in_use_is_reported(self):
        other = Cluster("ports")
        try:
            done = self.start(
                "--config", "config.yaml", "--address", f"127.0.0.1:{cluster.ports[1]}", "--log", "info", folder=f"{other.path}/n1")
            self.assertEqual(done.returncode, 1)
            self.assertIn(f"127.0.0.1:{cluster.ports[1]} is in use by filestored", done.stderr)
        finally:
            other.destroy(keep=False)

    def test_plain_text_is_for_loopback_only(self):
        done = self.start("--check", "--config", "config.yaml", "--insecure", "on", "--address", "0.0.0.0:7")
        self.assertEqual(done.returncode, 2)
        self.assertIn("loopback", done.stderr)


class Members(Case):
    """Tests membership changes. Each test ends with n1, n2 and n3 as the members."""

    def change(self, node=1, **nodes):
        response = self.call("POST", "/v1/members", nodes, node=node)
        self.assertEqual(response.status, 202, response.body)
        self.assertGreater(response.json["index"], 0)

    def test_invalid_requests_change_nothing(self):
        ours = {"address": "127.0.0.1:7199", "incarnation": "00000000000000ff"}
        for body in ({}, {"address": "h:1"}, {"incarnation": "00000000000000ff"}, {**ours, "incarnation": "ff"},
                     {**ours, "incarnation": "gggggggggggggggg"}, {**ours, "address": ""}, {**ours, "address": "a b:1"},
                     {**ours, "more": 1}):
            self.assertEqual(self.call("PUT", "/v1/nodes/n9", body).code, "invalid-argument", body)
        for body in ("{", "[]"):
            self.expect(400, "invalid-json", "PUT", "/v1/nodes/n9", body)
            self.expect(400, "invalid-json", "POST", "/v1/members", body)
        for name in ("nine", "n", "n0", "n09", "9", "n4294967296"):
            self.expect(400, "invalid-argument", "PUT", f"/v1/nodes/{name}", ours)
            self.expect(400, "invalid-argument", "DELETE", f"/v1/nodes/{name}")
        for body in ({}, {"add": ""}, {"add": "n4,n4"}, {"remove": "everybody"}, {"add": "n4", "more": "n5"}):
            self.assertEqual(self.call("POST", "/v1/members", body, node=2).code, "invalid-argument", body)
        self.expect(400, "invalid-argument", "POST", "/v1/members", {"remove": "n1,n2,n3"})
        self.expect(404, "node-not-found", "POST", "/v1/members", {"add": "n9"}, node=2)
        self.expect(404, "node-not-found", "POST", "/v1/members", {"remove": "n9"}, node=3)
        self.expect(404, "node-not-found", "DELETE", "/v1/nodes/n9", node=2)
        self.expect(409, "conflict", "DELETE", "/v1/members/change", node=2)
        self.expect(409, "conflict", "DELETE", "/v1/nodes/n2", node=3)
        for method, path in (("GET", "/v1/members"), ("POST", "/v1/nodes/n1"), ("GET", "/v1/members/change")):
            self.expect(405, "method-not-allowed", method, path, {} if method == "POST" else None)
        for method, path in (("POST", "/v1/members"), ("DELETE", "/v1/members/change"), ("PUT", "/v1/nodes/n9")):
            self.expect(401, "unauthenticated", method, path, {}, token=None)
        self.expect(415, "unsupported-type", "POST", "/v1/members", "add=n4", {"content-type": "text/plain"})
        response = self.call("GET", "/v1/nodes", node=2).json
        self.assertIsNone(response["change"])
        self.assertEqual([(one["id"], one["member"]) for one in response["nodes"]], [(f"n{n}", "voter") for n in (1, 2, 3)])

    def test_a_node_joins_leads_and_leaves(self):
        node = cluster.prepare()
        name = f"n{node}"
        row = self.call("GET", f"/v1/tables/fs_nodes/rows/{node}", node=2).json
        self.assertEqual((row["address"], row["state"]), (f"127.0.0.1:{cluster.ports[node - 1]}", "member"))
        record = {"address": row["address"], "incarnation": row["incarnation"].rjust(16, "0")}
        self.assertEqual(self.call("PUT", f"/v1/nodes/{name}", record, node=3).status, 204)
        self.assertIsNone(cluster.member(node, via=2))

        # The node is not running, so the change waits. It is visible on every node and can be cancelled.
        self.change(node=2, add=name)
        for one in (1, 2, 3):
            cluster.wait(lambda: cluster.member(node, via=one) == "joining", "the node is joining")
        change = self.call("GET", "/v1/nodes", node=3).json["change"]
        self.assertEqual(change, {"state": "learning", "voters": ["n1", "n2", "n3", name]})
        self.assertIn("in progress", self.expect(409, "conflict", "POST", "/v1/members", {"remove": "n2"}, node=3).json["detail"])
        self.expect(409, "conflict", "DELETE", f"/v1/nodes/{name}", node=2)
        self.assertEqual(self.call("DELETE", "/v1/members/change", node=3).status, 202)
        cluster.wait_settled()

        cluster.start(node)
        self.assertEqual(self.call("PUT", "/v1/tables/t/rows/before", {"r": 4}).status // 100, 2)
        self.change(node=3, add=name)
        cluster.wait(lambda: cluster.member(node) == "voter", "the node is a voter")
        cluster.wait_settled()
        cluster.wait_ready(node)
        self.assertEqual(self.call("GET", "/v1/tables/t/rows/before", node=node).json["r"], 4)
        self.expect(409, "conflict", "POST", "/v1/members", {"add": name})
        self.expect(409, "conflict", "DELETE", f"/v1/nodes/{name}")
        cluster.wait(lambda: self.call("POST", "/v1/shards/1/leader", {"to": name}).status == 204, "the node is leader")
        self.assertEqual(self.call("PUT", "/v1/tables/t/rows/led", {"r": 5}, node=node).status // 100, 2)

        # The leader receives the request to remove itself.
        self.change(node=node, remove=name)
        cluster.wait(lambda: cluster.member(node, via=2) is None, "the node is not a member")
        cluster.wait_settled(via=2)
        for one in (2, 3):
            self.assertEqual(self.call("DELETE", f"/v1/nodes/{name}", node=one).status, 204)
        for one in (1, 2, 3):
            cluster.wait(lambda: name not in [known["id"] for known in self.call("GET", "/v1/nodes", node=one).json["nodes"]],
                         "the node is unknown to the cluster")
        self.assertEqual(self.call("GET", "/v1/tables/t/rows/led").json["r"], 5)
        cluster.wait(lambda: self.call("GET", "/v1/tables/t/rows/led", node=node, headers={"fs-timeout-ms": "1000"}).status == 503,
                     "the node logs its removal")
        cluster.stop(node)
        self.assertEqual(self.call("GET", "/v1/cluster").json["health"], "ok")

    def test_a_node_replaces_another(self):
        gone, node = cluster.follower(), cluster.prepare()
        cluster.start(node)
        cluster.kill(gone)
        contacted = next(one for one in (1, 2, 3) if one != gone)
        other = next(one for one in (1, 2, 3) if one not in (gone, contacted))
        try:
            cluster.wait(lambda: self.call("GET", "/v1/cluster", node=contacted).json["failures_tolerated"] == 0, "one node is down")
            time.sleep(1)
            rejected = self.expect(409, "conflict", "POST", "/v1/members", {"remove": f"n{other}"}, node=contacted)
            self.assertIn("are reachable", rejected.json["detail"])
            self.change(node=contacted, add=f"n{node}", remove=f"n{gone}")
            cluster.wait(lambda: cluster.member(node, via=contacted) == "voter" and cluster.member(gone, via=contacted) is None,
                         "the node has replaced the other")
        finally:
            cluster.start(gone)
        # A former member can rejoin with its existing data.
        cluster.wait_settled(via=contacted)
        self.change(node=contacted, add=f"n{gone}", remove=f"n{node}")
        cluster.wait(lambda: cluster.member(gone, via=contacted) == "voter" and cluster.member(node, via=contacted) is None, "the node has rejoined")
        cluster.wait_settled(via=contacted)
        self.assertEqual(self.call("DELETE", f"/v1/nodes/n{node}", node=contacted).status, 204)
        cluster.stop(node)
        cluster.wait_ready()
        cluster.wait_equal(contacted)


def corrupt_log(directory):
    """Flips a bit in the tenth block from the end of the log, not counting the first block of each segment."""

    def blocks(path):
        with open(path, "rb") as file:
            found, offset, data = [], 0, file.read()
        while data[offset : offset + 4] == b"FSJB":
            length, use = struct.unpack_from("<I", data, offset + 12)[0], struct.unpack_from("<Q", data, offset + 40)[0]
            if found and use != found[0][0]:
                break
            found.append((use, offset))
            offset += length
        return found

    _, offset, path = sorted((*block, path) for path in glob.glob(f"{directory}/*.log") for block in blocks(path)[1:])[-10]
    with open(path, "r+b") as file:
        file.seek(offset + 300)
        byte = file.read(1)[0]
        file.seek(-1, 1)
        file.write(bytes([byte ^ 4]))


class NodeFailures(Case):
    """Tests paused nodes, killed nodes and quorum loss. Every test restores the cluster."""

    def setUp(self):
        cluster.wait_ready()

    def test_a_paused_leader_leaves_the_outcome_unknown(self):
        # The deadline can pass before the node has forwarded the write, which is then certain not to be executed.
        for attempt in range(10):
            path = f"/v1/tables/t/rows/late-{attempt}"
            leader = cluster.leader_of("t")
            node = cluster.follower("t")
            cluster.pause(leader)
            try:
                late = self.call("PUT", path, {"r": 1}, {"fs-timeout-ms": "100"}, node=node)
                self.assertEqual((late.status, late.code), (504, "deadline-exceeded"))
            finally:
                cluster.resume(leader)
            cluster.wait_equal(node)
            if late.json["retry"] != "later":
                break
            self.assertEqual(self.call("GET", path, node=node).status, 404)
        self.assertEqual(late.json["retry"], "unknown")

    def test_a_write_whose_leader_dies_reports_an_unknown_outcome(self):
        leader = cluster.leader_of("t")
        node = cluster.follower("t")
        responses = []

        def ask():
            responses.append(self.call("PUT", "/v1/tables/t/rows/lost", {"r": 1}, {"fs-timeout-ms": "30000"}, node=node))

        # A row lock holds the forwarded writes at the leader.
        transaction = self.call("POST", "/v1/transactions", {}, node=node).json["id"]
        locking = {"fs-transaction": transaction, "fs-lock": "update"}
        self.assertEqual(self.call("POST", "/v1/lookup", {"table": "t", "keys": ["lost"]}, locking, node=node).status, 200)
        threads = [threading.Thread(target=ask) for _ in range(3)]
        for thread in threads:
            thread.start()
        cluster.wait(lambda: cluster.metric(leader, "filestore_lock_waiters") == 3, "the writes wait for the lock")
        cluster.kill(leader)
        for thread in threads:
            thread.join()
        cluster.start(leader)
        self.call("POST", f"/v1/transactions/{transaction}/rollback", node=node)
        self.assertEqual(len(responses), 3)
        for response in responses:
            self.assertEqual((response.status, response.code, response.json["retry"]), (503, "outcome-unknown", "unknown"))

    def test_a_log_that_lost_a_block_is_repaired_from_peers(self):
        node = cluster.follower("t")
        for number in range(50):
            self.assertLess(self.call("PUT", f"/v1/tables/t/rows/whole-{number}", {"r": number}, node=node).status, 300)
        cluster.kill(node)
        # Later blocks prove that this block was durable.
        corrupt_log(f"{cluster.path}/n{node}/data/lane-0/log")
        cluster.start(node)
        cluster.wait_ready(node)
        self.assertIn("without a corrupt part of the log", cluster.log_end(node, 400))
        cluster.wait_equal(node)
        response = self.call("GET", "/v1/tables/t/rows/whole-49", headers={"fs-read": "follower"}, node=node)
        self.assertEqual((response.status, response.json["r"]), (200, 49))

    def test_a_killed_leader_loses_nothing_that_was_acknowledged(self):
        leader = cluster.leader_of("t")
        others = [node for node in (1, 2, 3) if node != leader]
        acknowledged, stop = {}, threading.Event()

        def write(worker):
            number = 0
            while not stop.is_set():
                number += 1
                key = f"kill-{worker}-{number}"
                try:
                    response = self.call("PUT", f"/v1/tables/t/rows/{key}", {"r": number}, {"fs-timeout-ms": "2000"}, node=others[worker % 2])
                    if response.status < 300:
                        acknowledged[key] = number
                except (ConnectionError, FileNotFoundError):
                    pass

        threads = [threading.Thread(target=write, args=(worker,)) for worker in range(4)]
        for thread in threads:
            thread.start()
        time.sleep(1)
        cluster.kill(leader)
        killed = time.monotonic()
        before = len(acknowledged)
        cluster.wait(lambda: len(acknowledged) > before + 4, "writes continue")
        paused = time.monotonic() - killed
        time.sleep(1)
        stop.set()
        for thread in threads:
            thread.join()
        print(f"[{len(acknowledged)} acknowledged, resumed after {paused:.2f} s] ", end="")
        cluster.start(leader)
        cluster.wait_ready()
        for node in (1, 2, 3):
            keys = list(acknowledged)
            for start in range(0, len(keys), 500):
                part = keys[start:start + 500]
                rows = self.call("POST", "/v1/lookup", {"table": "t", "keys": part, "columns": ["r"]}, node=node).json["rows"]
                self.assertEqual([row and row["r"] for row in rows], [acknowledged[key] for key in part])
        cluster.wait_equal(1)

    def test_without_a_quorum_writes_fail_by_their_deadline(self):
        leader = cluster.leader_of("t")
        gone = [node for node in (1, 2, 3) if node != leader]
        cluster.kill(*gone)
        try:
            cluster.wait(lambda: cluster.http1(leader, "/readyz")[0] == 503, "the node is not ready")
            self.expect(503, "not-ready", "GET", "/readyz", node=leader, token=None)
            self.assertEqual(cluster.http1(leader, "/healthz")[0], 200)
            rejected = self.expect(503, "no-quorum", "PUT", "/v1/tables/t/rows/a", {"r": 1}, {"fs-timeout-ms": "500"}, node=leader)
            self.assertEqual(rejected.json["retry"], "later")
            self.expect(503, "no-quorum", "GET", "/v1/tables/t/rows/a", headers={"fs-timeout-ms": "500"}, node=leader)
            status = self.call("GET", "/v1/cluster", node=leader).json
            self.assertEqual((status["health"], status["failures_tolerated"]), ("down", 0))
            self.overload(leader)
        finally:
            cluster.start(*gone)
        cluster.wait_ready()
        self.assertEqual(self.call("PUT", "/v1/tables/t/rows/a", {"r": 1}).status // 100, 2)

    def overload(self, node):
        """Connections that exceed the node's request limit get 429 immediately, and a light client does not."""
        before = cluster.metric(node, "filestore_http_overloaded_total")
        load = subprocess.Popen(
            ["h2load", "-c", "150", "-m", "128", "-n", "19200", "-H", f"authorization: Bearer {cluster.token}",
             "-H", "fs-timeout-ms: 120000", cluster.url(node, "/v1/tables/t/rows/a")], stdout=subprocess.DEVNULL)
        try:
            cluster.wait(lambda: cluster.metric(node, "filestore_http_overloaded_total") > before, "requests are rejected")
            self.expect(503, "no-quorum", "GET", "/v1/tables/t/rows/a", headers={"fs-timeout-ms": "200"}, node=node)
            self.assertLessEqual(cluster.metric(node, "filestore_requests_waiting"), 16384)
            # A connection's reserved share is 8 requests.
            connection = frames.Connection(cluster.ports[node - 1], f"{cluster.path}/ca/nodes.pem", cluster.token)
            connection.send(b"".join(connection.headers(stream, "GET", "/v1/tables/t/rows/a") for stream in range(1, 19, 2)))
            problem = json.loads(connection.read_until(frames.DATA, 17)[3])
            connection.close()
            self.assertEqual((problem["status"], problem["code"], problem["retry"]), (429, "overloaded", "later"))
            note_code("overloaded")
        finally:
            load.kill()
            load.wait()

    def test_leadership_is_not_transferred_to_an_unavailable_node(self):
        leader = cluster.leader()
        node = cluster.follower()
        cluster.kill(node)
        try:
            rejected = self.expect(409, "conflict", "POST", "/v1/shards/1/leader", {"to": f"n{node}"}, node=leader)
            self.assertNotIn("table", rejected.json["title"])
        finally:
            cluster.start(node)

    def test_sigterm_transfers_leadership_and_exits_in_time(self):
        leader = cluster.leader_of("t")
        node = cluster.follower("t")
        cluster.stop(leader)
        log = cluster.log_end(leader, lines=1000).rpartition("draining: transferring leadership")[2]
        self.assertIn("stopped", log)
        self.assertNotIn("drain timed out", log, "the node did not need its drain timeout")
        self.assertEqual(self.call("PUT", "/v1/tables/t/rows/after", {"r": 1}, node=node).status // 100, 2)
        cluster.start(leader)

    def test_a_draining_node_reports_that_it_is_draining(self):
        node = cluster.follower()
        others = [one for one in (1, 2, 3) if one != node]
        context = ssl.create_default_context(cafile=f"{cluster.path}/ca/nodes.pem")
        context.set_alpn_protocols(["http/1.1"])
        # Connect the probe before stopping the node. A pending request keeps the node from exiting.
        probe = context.wrap_socket(socket.create_connection(("127.0.0.1", cluster.ports[node - 1])), server_hostname="localhost")
        held = frames.Connection(cluster.ports[node - 1], f"{cluster.path}/ca/nodes.pem", cluster.token)
        for one in others:
            cluster.pause(one)
        try:
            held.send(held.headers(1, "GET", "/v1/tables/t/rows/a", [("fs-timeout-ms", "3000")]))
            time.sleep(0.2)
            self.addCleanup(probe.close)
            self.addCleanup(held.close)
            cluster.stop(node, wait=False)
            time.sleep(0.3)
            probe.sendall(b"GET /readyz HTTP/1.1\r\nhost: x\r\n\r\n")
            response = b""
            while part := probe.recv(4096):
                response += part
            problem = json.loads(response.split(b"\r\n\r\n", 1)[1])
            self.assertEqual((problem["status"], problem["code"], problem["retry"]), (503, "draining", "elsewhere"))
            note_code("draining")
        finally:
            for one in others:
                cluster.resume(one)
            cluster.processes.pop(node).wait(timeout=40)
            cluster.start(node)

    def test_all_killed_at_once(self):
        self.assertEqual(self.call("PUT", "/v1/tables/t/rows/all", {"r": 7}).status // 100, 2)
        cluster.kill(1, 2, 3)
        cluster.start()
        cluster.wait_ready()
        self.assertEqual(self.call("GET", "/v1/tables/t/rows/all").json["r"], 7)
        cluster.wait_equal(1)


@unittest.skipUnless(os.environ.get("FS_LONG"), "only with --long")
class LogTruncation(Case):
    def test_a_node_behind_the_truncated_log_catches_up_from_a_snapshot(self):
        node = cluster.follower()
        contacted = next(one for one in (1, 2, 3) if one != node)
        cluster.kill(node)
        row = {"r": 1, "s": "x" * 1_000_000}
        for number in range(1500):
            response = self.call("PUT", f"/v1/tables/t/rows/full{number % 10}", row, node=contacted)
            self.assertIn(response.status, (200, 201), f"write {number}: {response.body[:300]}")
        for status in self.call("GET", "/v1/nodes", node=contacted).json["nodes"]:
            for replica in status["replicas"]:
                self.assertLess(replica["log_bytes"], replica["log_bytes_max"])
        cluster.start(node)
        cluster.wait_equal(contacted, 120)
        self.assertGreater(cluster.metric(node, "filestore_snapshots_installed_total"), 0)


if __name__ == "__main__":
    unittest.main()
