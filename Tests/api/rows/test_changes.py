"""Tests change feeds and bookmarks over HTTP and with `fscluster`."""

import contextlib
import datetime
import http.client
import itertools
import json
import random
import ssl
import subprocess
import threading
import time
import unittest

import marks
from client import A, B, C, CUTS, NODES, Database, Problem, TransactionCase, retrying
from cluster import FSCLUSTER


class Feed:
    """An open feed. Iterating yields its lines, and raises `ConnectionError` if the stream breaks."""

    def __init__(self, client, query, path="/v1/changes"):
        cluster = client.connections.cluster
        context = ssl.create_default_context(cafile=f"{cluster.path}/ca/nodes.pem")
        self.connection = http.client.HTTPSConnection("127.0.0.1", cluster.ports[client.node - 1], context=context, timeout=60)
        self.connection.request("GET", f"{path}?{query}", headers=client.headers)
        self.response = self.connection.getresponse()

    def __iter__(self):
        try:
            for line in self.response:
                if line.startswith(b"error: "):
                    raise ConnectionError(line.decode())
                if line.strip():
                    yield json.loads(line)
        except http.client.HTTPException as error:
            raise ConnectionError(repr(error)) from error

    def through(self, timestamp):
        """Returns the events up to the first checkpoint that is not earlier than `timestamp`, and that checkpoint."""
        events = []
        for line in self:
            if "resolved" not in line:
                events.append(line)
            elif int(line["resolved"]) >= int(timestamp):
                return events, line["resolved"]
        raise AssertionError(f"the feed ended after {events}")

    def close(self):
        self.connection.close()


def etag(response):
    return response.headers["etag"].strip('"')


def brief(events):
    return [(one["op"], one["key"], *((one[side] or {}).get("v") for side in ("before", "after"))) for one in events]


class Changes(TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        # No shard captures changes yet, so this one is in no feed.
        cls.database.create("early").put(1, 1)

    def setUp(self):
        self.name = self.id().rsplit(".", 1)[1][5:40]
        self.table = self.database.create(self.name, CUTS)

    def feed(self, query, node=2):
        feed = Feed(self.table.via(node), query)
        self.addCleanup(feed.close)
        self.assertEqual((feed.response.status, feed.response.getheader("content-type")), (200, "application/x-ndjson"))
        return feed

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=60)

    def test_a_change_has_both_rows_and_the_new_etag(self):
        first = etag(self.table.put(A, 1))
        feed = self.feed(f"table={self.name}&snapshot=true")
        (row,), checkpoint = feed.through(first)
        self.assertEqual((brief([row]), row["timestamp"]), ([("r", A, None, 1)], first))
        second = etag(self.table.put(A, 2))
        (change,), _ = feed.through(second)
        age = datetime.datetime.now(datetime.timezone.utc) - datetime.datetime.fromisoformat(change.pop("time"))
        self.assertLess(abs(age.total_seconds()), 600)
        self.assertEqual(change, {
            "op": "u", "table": self.name, "key": A, "timestamp": second,
            "before": {"k": A, "v": 1, "padding": None}, "after": {"k": A, "v": 2, "padding": None}})
        *lines, last = self.feed(f"table={self.name}&after={checkpoint}&follow=false", node=3)
        self.assertEqual(brief(line for line in lines if "op" in line), [("u", A, 1, 2)])
        self.assertGreater(int(last["resolved"]), int(second))

    def test_a_transaction_appears_once_it_has_committed(self):
        self.table.put(C, 3)
        feed = self.feed(f"table={self.name}")
        kept, undone = self.table.begin(), self.table.begin()
        undone.put(A + 1, 9)
        kept.write({A: 1, B: 2, C: None})
        undone.rollback()
        timestamp = kept.commit()
        events, _ = feed.through(timestamp)
        self.assertEqual(sorted(brief(events)), [("c", A, None, 1), ("c", B, None, 2), ("d", C, 3, None)])
        self.assertEqual({one["timestamp"] for one in events}, {timestamp})

    def test_a_bookmark_has_the_whole_life_of_a_table(self):
        path, name = f"/v1/bookmarks/{self.name}", self.name + "_new"
        created = self.table.call("POST", "/v1/bookmarks", {"name": self.name})
        self.assertEqual((created.status, created.headers["location"], created.json["table"]), (201, path, None))
        self.fails("subscription-exists", self.table.call, "POST", "/v1/bookmarks", {"name": self.name})
        self.database.create(name).put(1, 1)
        self.table.call("DELETE", f"/v1/tables/{name}?confirm={name}")
        events, checkpoint = self.feed(f"bookmark={self.name}").through(etag(self.table.put(A, 1)))
        self.assertEqual([(one.get("op") or one["schema"], one["table"]) for one in events], [
            ("create", name), ("c", name), ("drop", name), ("c", self.name)])
        self.assertEqual(events[0]["description"]["primary_key"], ["k"])
        self.assertEqual(self.table.call("PATCH", path, {"cursor": checkpoint}).json["cursor"], checkpoint)
        self.assertIn(self.table.via(3).call("GET", path).json, self.table.call("GET", "/v1/bookmarks").json["bookmarks"])
        self.assertEqual(self.fails("cursor-too-old", self.table.call, "GET", f"/v1/changes?bookmark={self.name}&after=1&follow=false").status, 410)
        self.table.call("DELETE", path)
        self.fails("subscription-not-found", self.table.call, "GET", path)

    def test_the_names_of_release_1_1_reach_the_same_bookmarks(self):
        path, other = f"/v1/subscriptions/{self.name}", self.name + "_other"
        created = self.table.call("POST", "/v1/subscriptions", {"name": self.name, "table": self.name})
        self.assertEqual(created.headers["location"], path)
        self.assertEqual(self.table.call("GET", f"/v1/bookmarks/{self.name}").json, created.json)
        self.assertEqual(self.fscluster("subscriptions", "create", other).returncode, 0)
        for term in ("bookmarks", "subscriptions"):
            for listing in (self.table.via(2).call("GET", f"/v1/{term}").json, json.loads(self.fscluster(term, "list", "--json").stdout)):
                self.assertEqual(set(listing), {term, "retained_bytes"})
                self.assertLessEqual({self.name, other}, {one["name"] for one in listing[term]})
        self.assertEqual(self.fscluster("subscriptions", "drop", other).returncode, 0)
        events, checkpoint = self.feed(f"subscription={self.name}").through(etag(self.table.put(A, 1)))
        self.assertEqual([one["op"] for one in events], ["c"])
        self.assertEqual(self.table.call("PATCH", path, {"cursor": checkpoint}).json["cursor"], checkpoint)
        self.table.put(A, 2)
        watched = self.fscluster("watch", "--subscription", self.name, "--no-follow").stdout.splitlines()
        self.assertEqual([line["op"] for line in map(json.loads, watched) if "op" in line], ["u"])
        self.table.call("DELETE", path)
        self.fails("subscription-not-found", self.table.call, "GET", f"/v1/bookmarks/{self.name}")

    def test_bad_requests(self):
        for query in ("after=x", "after=-1", f"after={2**63}", f"after={2**62}", "after=1&snapshot=true", "snapshot=maybe", "tables=t",
                      "table=t&bookmark=s", "table=fs_tables"):
            with self.subTest(query):
                self.fails("invalid-argument", self.table.call, "GET", f"/v1/changes?{query}&follow=false")
        self.fails("table-not-found", self.table.call, "GET", "/v1/changes?table=absent")
        self.fails("cursor-too-old", self.table.call, "GET", "/v1/changes?table=early&after=1&follow=false")
        self.fails("method-not-allowed", self.table.call, "POST", "/v1/changes", {})
        self.fails("table-not-found", self.table.call, "POST", "/v1/bookmarks", {"name": "s", "table": "absent"})
        for body in ({}, {"name": ""}, {"name": "fs_mine"}, {"name": ".."}, {"name": "x" * 64}, {"name": "s", "tables": "t"}):
            self.fails("invalid-argument", self.table.call, "POST", "/v1/bookmarks", body)

    def test_fscluster_reads_and_acknowledges_a_bookmark(self):
        self.assertEqual(self.fscluster("bookmarks", "create", self.name, "--table", self.name).returncode, 0)
        self.assertEqual(self.fscluster("bookmarks", "create", self.name).returncode, 5)
        self.assertIn(self.name, self.fscluster("bookmarks").stdout)
        self.table.put(A, 1)
        self.table.call("DELETE", f"/v1/tables/{self.name}?confirm={self.name}")
        watched = self.fscluster("watch", "--bookmark", self.name)
        lines = [line for line in map(json.loads, watched.stdout.splitlines()) if "resolved" not in line]
        self.assertEqual((watched.returncode, [line.get("op") or line["schema"] for line in lines]), (0, ["c", "drop"]), watched.stderr)
        self.assertEqual(self.fscluster("watch", "absent").returncode, 4)
        self.assertIn("--snapshot", self.fscluster("watch", "early", "--after", "1").stderr)


@marks.full
class ChangesUnderFaults(unittest.TestCase):
    """Two consumers copy a table during transfers, splits, merges and kills. One disconnects at random and resumes from its last
    checkpoint. The other is one `fscluster watch` process."""

    ACCOUNTS = range(0, 300, 3)
    PATH = "/v1/changes"
    WATCH_OPTIONS = ()

    def setUp(self):
        self.database = Database(self.addCleanup)
        self.cluster, self.table = self.database.cluster, self.database.create("accounts", CUTS)
        self.table.write(dict.fromkeys(self.ACCOUNTS, 100))
        self.stop, self.failures = threading.Event(), []

    def start(self, work):
        def run():
            try:
                work()
            except Exception as error:
                self.failures.append(error)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def transfer(self):
        while not self.stop.is_set():
            with contextlib.suppress(Problem, ConnectionError):
                transaction = self.table.via(random.choice(NODES)).using({"fs-timeout-ms": "3000"}).begin()
                try:
                    for key, amount in zip(sorted(random.sample(self.ACCOUNTS, 2)), (-1, 1)):
                        transaction.put(key, transaction.locking("update").get(key) + amount)
                    transaction.commit()
                except Problem:
                    transaction.rollback()

    def apply(self, lines, copy):
        """Applies each round at its checkpoint, which it yields."""
        events = []
        for line in lines:
            if "resolved" not in line:
                events.append(line)
                continue
            for _, key, before, after in brief(events):
                self.assertEqual(copy["rows"].get(key), before)
                copy["rows"][key] = after
            self.assertEqual(sum(copy["rows"].values()), 100 * len(self.ACCOUNTS))
            copy["changes"], copy["checkpoint"], events = copy["changes"] + len(events), int(line["resolved"]), []
            yield

    def resume_at_random(self, copy):
        lines, previous = 0, None
        while copy["checkpoint"] < self.end:
            # A consumer that is far behind gets long rounds, and must stay long enough to reach a checkpoint.
            lines, previous = min(2 * lines, 1 << 20) if copy["checkpoint"] == previous else 200, copy["checkpoint"]
            start = f"after={copy['checkpoint']}" if copy["checkpoint"] else "snapshot=true"
            with contextlib.suppress(OSError), contextlib.closing(Feed(self.table.via(random.choice(NODES)), f"table=accounts&{start}", self.PATH)) as feed:
                self.assertIn(feed.response.status, (200, 503, 504))
                for _ in self.apply(itertools.islice(feed, random.randrange(lines)) if feed.response.status == 200 else [], copy):
                    if copy["checkpoint"] >= self.end:
                        return
            time.sleep(0.05)

    def watch(self, copy):
        command = [FSCLUSTER, "watch", "accounts", "--snapshot", *self.WATCH_OPTIONS, "--directory", self.cluster.path]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            self.addCleanup(process.kill)
            for _ in self.apply(map(json.loads, process.stdout), copy):
                if copy["checkpoint"] >= self.end:
                    return process.kill()
        self.fail(f"fscluster watch exited with {process.returncode}")

    def test_consumers_rebuild_an_exact_copy(self):
        self.end = 2**63
        copies = [{"rows": {}, "checkpoint": 0, "changes": 0} for _ in range(2)]
        consumers = [self.start(lambda: self.resume_at_random(copies[0])), self.start(lambda: self.watch(copies[1]))]
        self.cluster.wait(lambda: all(copy["checkpoint"] for copy in copies), "both snapshots")
        writers = [self.start(self.transfer) for _ in range(3)]
        for node in NODES:
            self.database.split("accounts", 0, 20 * node)
            self.cluster.kill(node)
            time.sleep(3)
            self.cluster.start(node)
            self.cluster.wait_ready()
            self.cluster.wait_settled()
            self.database.merge("accounts", 0)
        self.stop.set()
        for thread in writers:
            thread.join()
        self.database.roll_back_all()
        self.database.wait_until_idle()
        self.end = int(etag(retrying(self.table.put, 0, retrying(self.table.get, 0))))
        for thread in consumers:
            thread.join(60)
        self.assertEqual(self.failures, [])
        for copy in copies:
            self.assertEqual(copy["rows"], dict(self.table.scan()))
            self.assertGreater(copy["changes"], 2 * len(self.ACCOUNTS))
