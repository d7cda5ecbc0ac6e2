"""Tests watches of keys, prefixes and ranges."""

import collections
import contextlib
import glob
import http.client
import json
import pathlib
import select
import struct
import subprocess
import time
import unittest
import urllib.parse

import frames
import marks
import postgres
import test_changes
from client import A, B, C, CUTS, NODES, Database, TransactionCase, retrying
from cluster import FSCLUSTER
from test_changes import Feed, brief, etag

STREAMS_MAX = 128


def query(table, **parameters):
    """Returns a query string in which the keys are JSON."""
    encoded = {name: json.dumps(value) if name.endswith("key") else value for name, value in parameters.items()}
    return urllib.parse.urlencode({"table": table, **encoded})


class Watches:
    """Many watches on few HTTP/2 connections. `lines` has the lines that each has received, by its position in `queries`."""

    def __init__(self, cluster, node, queries, window=(1 << 31) - 1):
        self.lines = [[] for _ in queries]
        self._rest = collections.defaultdict(bytes)
        self._connections = {}
        for first in range(0, len(queries), STREAMS_MAX):
            connection = frames.Connection(cluster.ports[node - 1], f"{cluster.path}/ca/nodes.pem", cluster.token)
            self._connections[connection.socket] = connection, first
            connection.send(
                frames.frame(frames.SETTINGS, 0, 0, struct.pack(">HI", 4, window)),
                frames.frame(frames.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)),
                *(connection.headers(2 * position + 1, "GET", f"/v1/watch?{text}", [("fs-timeout-ms", "120000")])
                  for position, text in enumerate(queries[first:first + STREAMS_MAX])))

    def read(self, seconds=1):
        """Takes the frames that have arrived, after waiting for the first."""
        for socket in select.select(list(self._connections), [], [], seconds)[0]:
            connection, first = self._connections[socket]
            while True:
                kind, _, stream, payload = connection.read(60)
                if kind == frames.DATA:
                    position = first + stream // 2
                    *lines, self._rest[position] = (self._rest[position] + payload).split(b"\n")
                    self.lines[position] += map(json.loads, filter(None, lines))
                if not socket.pending():
                    break

    def through(self, timestamp, positions=None, seconds=120):
        """Reads until these watches, by default all, have a checkpoint that is not earlier than `timestamp`."""
        waiting, end = list(range(len(self.lines)) if positions is None else positions), time.monotonic() + seconds
        while waiting:
            lines = self.lines[waiting[-1]]
            if lines and int(lines[-1].get("resolved", -1)) >= int(timestamp):
                waiting.pop()
            else:
                assert time.monotonic() < end, f"watch {waiting[-1]} has {lines[-3:]} and {self._rest[waiting[-1]]}"
                self.read()

    def changes(self, position):
        return [line for line in self.lines[position] if "op" in line]

    def open_window(self, position):
        connection = list(self._connections.values())[position // STREAMS_MAX][0]
        connection.send(frames.frame(frames.WINDOW_UPDATE, 0, position % STREAMS_MAX * 2 + 1, struct.pack(">I", 1 << 30)))

    def error(self, position):
        """Returns the problem that has ended a watch, or None."""
        with contextlib.suppress(ValueError):
            return json.loads(self._rest[position].removeprefix(b"error: "))

    def close(self):
        for socket in self._connections:
            socket.close()


class KeyWatches(TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        # The first watch is in a cluster that has no catalog of SQL yet.
        cls.database.create("early").put(1, 1)
        cls.database.client.call("GET", "/v1/watch?table=early&key=1&follow=false")
        cls.admin = cls.enterClassContext(postgres.connect(cls.cluster))

    def setUp(self):
        self.name = self.id().rsplit(".", 1)[1][5:40]
        self.client = self.database.client.on(self.name)

    def watch(self, client=None, **parameters):
        """Returns a watch. Unless it starts earlier, its first checkpoint has been read."""
        watch = Feed(client or self.client.via(2), query(self.name, **parameters), "/v1/watch")
        self.addCleanup(watch.close)
        self.assertEqual(watch.response.status, 200, watch.response.status == 200 or watch.response.read())
        if not {"after", "snapshot"} & parameters.keys():
            watch.start = next(iter(watch))["resolved"]
        return watch

    def many(self, queries, **options):
        watches = Watches(self.cluster, 2, queries, **options)
        self.addCleanup(watches.close)
        watches.through(0)
        return watches

    def assert_aborted(self, watch, code):
        """Asserts that a watch fails with this code before it has another change."""
        with self.assertRaises(http.client.IncompleteRead) as caught:
            watch.response.read()
        rest = caught.exception.partial
        self.assertNotIn(b'"op"', rest)
        self.assertIn(f'"code":"{code}"'.encode(), rest)

    def wait_for_gauges(self, watchers, readers):
        self.database.wait(lambda: self.database.metrics("watchers", "watch_readers") == [watchers, readers], f"{watchers} watchers")

    def test_a_watch_has_only_its_keys_and_can_be_resumed(self):
        table = self.database.create(self.name, CUTS)
        table.write({A: 1, B: 1, C: 1})
        one, some, whole = self.watch(key=B), self.watch(start_key=A + 1, end_key=C, snapshot="true"), self.watch()
        self.assertEqual(brief(some.through(0)[0]), [("r", B, None, 1)])
        transaction = table.begin()
        transaction.write({A: 2, A + 1: 2, B: 2, C: None})
        transaction.commit()
        last = etag(table.put(B, 3))
        of_b = [("u", B, 1, 2), ("u", B, 2, 3)]
        self.assertEqual(brief(one.through(last)[0]), of_b)
        self.assertCountEqual(brief(some.through(last)[0]), [("c", A + 1, None, 2), *of_b])
        self.assertEqual(len(whole.through(last)[0]), 5)
        resumed = self.watch(self.client.via(3), key=B, after=one.start, follow="false")
        self.assertEqual(brief(line for line in resumed if "op" in line), of_b)
        table.call("DELETE", f"/v1/tables/{self.name}?confirm={self.name}")
        self.assertEqual([line["schema"] for line in one if "resolved" not in line], ["drop"])

    def test_watchers_share_a_reader_through_a_split_and_a_merge(self):
        table = self.database.create(self.name)
        watches = self.many([query(self.name, key=key) for key in range(200)] + [query(self.name, key=7)] * 100)
        for step, change in enumerate([lambda: self.database.split(self.name, 0, 100), lambda: self.database.merge(self.name, 0)]):
            change()
            retrying(table.write, dict.fromkeys(range(200), step))
        watches.through(etag(table.row("GET", 7)))
        for position, key in enumerate([*range(200), *[7] * 100]):
            self.assertEqual(brief(watches.changes(position)), [("c", key, None, 0), ("u", key, 0, 1)])
        # A connection can be in any lane.
        self.database.wait(lambda: self.database.metrics("watch_readers")[0] <= 3, "the watchers share their readers")
        watches.close()
        self.wait_for_gauges(0, 0)

    def test_keys_of_sql_are_selected_as_in_a_scan(self):
        self.admin.execute(f"""create table {self.name} (day date, path text, v int, primary key (day, path));
                               insert into {self.name} values ('2024-01-02', 'a/0', 0), ('2024-01-02', 'b', 0)""")
        exact, prefix = self.watch(key=["2024-1-2", "b"]), self.watch(prefix_key=["2024-01-02", "a/"], snapshot="true")
        self.assertEqual([one["key"][1] for one in prefix.through(0)[0]], ["a/0"])
        self.admin.execute(f"""insert into {self.name} values ('2024-01-02', 'a/1', 1), ('2024-01-02', 'a', 1), ('2024-01-03', 'a/2', 1);
                               update {self.name} set v = 2 where path = 'b'""")
        self.admin.execute(f"drop table {self.name}")
        self.assertEqual([[line["key"][1] for line in watch if "op" in line] for watch in (exact, prefix)], [["b"], ["a/1"]])

    def test_a_name_means_its_present_table(self):
        self.database.create(self.name)
        before = self.watch(key=1)
        self.admin.execute(f"alter table {self.name} rename to renamed; create table {self.name} (k int primary key, v int)")
        after = self.watch(key=1)
        written = [etag(self.client.on(table).put(1, value)) for table, value in (("renamed", 1), (self.name, 2))]
        self.assertEqual(brief(before.through(written[0])[0]), [("c", 1, None, 1)])
        self.assertEqual(brief(after.through(written[1])[0]), [("c", 1, None, 2)])

    def test_a_watch_follows_its_table_into_another_schema(self):
        self.admin.execute(f"create schema first; create schema second; create table first.{self.name} (k int primary key, v int)")
        watch = self.watch(self.client.using({"fs-schema": "first"}))
        for value, change in enumerate([f"alter table first.{self.name} set schema second", "alter schema second rename to first_again"]):
            self.admin.execute(change)
            written = etag(self.client.using({"fs-schema": change.split()[-1]}).put(value, value))
            self.assertEqual(brief(watch.through(written)[0]), [("c", value, None, value)])

    def test_a_truncation_asks_for_a_new_snapshot_also_under_policies(self):
        self.admin.execute(f"""create role lodger login in role fs_changes; create table {self.name} (k int primary key, v int);
                               grant select on {self.name} to lodger; alter table {self.name} enable row level security;
                               create policy shown on {self.name} using (v > 0)""")
        lodger = self.client.via(2).using({"authorization": f"Bearer {self.cluster.make_token('lodger')}"})
        watch = self.watch(lodger)
        self.admin.execute(f"begin; insert into {self.name} values (1, -1); commit; truncate {self.name}")
        self.assert_aborted(watch, "cursor-too-old")
        self.fails("cursor-too-old", lodger.call, "GET", f"/v1/watch?table={self.name}&after={watch.start}&follow=false")

    def test_privileges_and_policies_apply_to_each_user(self):
        table = self.database.create(self.name)
        self.admin.execute(f"""create role ann login in role fs_changes; create role bob login in role fs_changes;
                               grant select on {self.name} to ann, bob; create role eve login in role fs_changes""")
        ann, bob, eve = (self.client.via(2).using({"authorization": f"Bearer {self.cluster.make_token(user)}"}) for user in ("ann", "bob", "eve"))
        unrestricted, of_ann, of_bob = (self.watch(client, key=1) for client in (None, ann, bob))
        self.fails("forbidden", eve.call, "GET", f"/v1/watch?table={self.name}&key=1")

        def assert_ends_before(watch, value, code):
            written = etag(table.put(1, value))
            self.assert_aborted(watch, code)
            return written

        self.admin.execute(f"revoke select on {self.name} from ann")
        self.assertEqual(len(of_bob.through(assert_ends_before(of_ann, 1, "forbidden"))[0]), 1)
        self.admin.execute(f"alter table {self.name} enable row level security")
        self.assertEqual(len(unrestricted.through(assert_ends_before(of_bob, 2, "cursor-too-old"))[0]), 2)

    def test_a_watch_has_only_the_rows_that_policies_show(self):
        self.admin.execute("create role tenant login in role fs_changes; create table hidden (v int); grant select on hidden to tenant")
        self.admin.execute("insert into hidden values (9)")
        tenant = self.client.via(2).using({"authorization": f"Bearer {self.cluster.make_token('tenant')}"})
        for self.name, options in (("typed_policies", {}), ("sql_policies", {"sql": True})):
            table = self.database.create(self.name, **options)
            table.write({1: 1, 2: -1})
            self.admin.execute(f"""grant select on {self.name} to tenant; alter table {self.name} enable row level security;
                                   create policy shown on {self.name} using (v > 0 and v not in (table hidden) and padding is distinct from 'x')""")
            watch, unrestricted = self.watch(tenant, snapshot="true"), self.watch()
            rows, start = watch.through(0)
            self.assertEqual(brief(rows), [("r", 1, None, 1)])
            # Another change of the table ends no watch.
            self.admin.execute(f"comment on table {self.name} is 'watched'")
            for key, value in ((1, 2), (2, -2), (2, 3), (1, 9), (1, None), (3, -1), (2, None)):
                table.write({key: value})
            last = etag(table.put(4, 4))
            expected = [("u", 1, 1, 2), ("c", 2, None, 3), ("d", 1, 2, None), ("d", 2, 3, None), ("c", 4, None, 4)]
            self.assertCountEqual(brief(watch.through(last)[0]), expected)
            self.assertEqual(len(unrestricted.through(last)[0]), 8)
            self.assertCountEqual(brief(self.watch(tenant, after=start).through(last)[0]), expected)
            self.fails("forbidden", tenant.call, "GET", f"/v1/changes?table={self.name}&follow=false")
            self.admin.execute(f"alter policy shown on {self.name} using (true)")
            self.assert_aborted(watch, "cursor-too-old")
            self.fails("cursor-too-old", tenant.call, "GET", f"/v1/watch?table={self.name}&after={start}&follow=false")

    def test_small_changes_of_sql_need_no_worker_thread(self):
        self.admin.execute(f"""create table {self.name} (k bigint primary key, v bigint); create role reader login in role fs_changes;
                               grant select on {self.name} to reader""")
        # Only n3 serves the watch.
        watch = self.watch(self.client.via(3).using({"authorization": f"Bearer {self.cluster.make_token('reader')}"}), key=1)
        before = self.cluster.metric(3, "filestore_sql_worker_moves_total")
        for value in range(40):
            self.assertEqual(len(watch.through(etag(self.client.put(1, value)))[0]), 1)
        self.assertLess(self.cluster.metric(3, "filestore_sql_worker_moves_total") - before, 20)

    def test_a_slow_watcher_delays_nobody_and_catches_up(self):
        table = self.database.create(self.name)
        watches = self.many([query(self.name)] * 2, window=1000)
        watches.open_window(1)
        for step in range(5):
            table.write(dict.fromkeys(range(100), step), padding=1000)
        last = etag(table.put(0, 5))
        watches.through(last, [1])
        watches.open_window(0)
        watches.through(last)
        self.assertCountEqual(brief(watches.changes(0)), brief(watches.changes(1)))
        self.assertEqual(len(watches.changes(0)), 501)
        self.wait_for_gauges(2, 1)

    @marks.full
    def test_a_watcher_that_does_not_read_is_ended_with_a_checkpoint(self):
        table = self.database.create(self.name)
        evicted = self.database.metrics("watchers_evicted_total")[0]
        watches = self.many([query(self.name)], window=1000)
        written = [etag(table.row("PUT", key, {"v": 1, "padding": "x" * 20_000})) for key in range(20)]
        self.database.wait(lambda: self.database.metrics("watchers_evicted_total")[0] > evicted, "the watcher is ended")
        self.wait_for_gauges(0, 0)
        watches.open_window(0)
        self.database.wait(lambda: watches.read() or watches.error(0), "the problem")
        problem = watches.error(0)
        self.assertEqual((problem["code"], problem["cursor"]), ("overloaded", [line["resolved"] for line in watches.lines[0] if "resolved" in line][-1]))
        confirmed = [line for line in watches.changes(0) if int(line["timestamp"]) <= int(problem["cursor"])]
        rest, _ = self.watch(after=problem["cursor"]).through(written[-1])
        self.assertCountEqual([line["timestamp"] for line in confirmed + rest], written)

    @marks.full
    def test_a_change_that_is_too_large_ends_only_its_watchers(self):
        self.admin.execute(f"create table {self.name} (k int primary key, v text)")
        large, small = self.watch(key=1), self.watch(key=2)
        self.admin.execute(f"insert into {self.name} values (1, repeat('x', 9 << 20)), (2, repeat('x', 2 << 20))")
        self.assert_aborted(large, "too-large")
        (change,), _ = small.through(etag(self.client.row("GET", 2)))
        self.assertEqual(len(change["after"]["v"]), 2 << 20)

    def test_bad_requests(self):
        self.database.create(self.name)
        for code, queries in {
            "invalid-argument": ["key=1&prefix=1", "start=1&end_key=2", "start=2&end=2", "subscription=s", "after=1&snapshot=true", f"after={2**62}"],
            "invalid-key": ["key=x", "key=%22x%22", "key=[1,2]", "start=x"],
            "cursor-too-old": ["after=1"],
        }.items():
            for text in queries:
                with self.subTest(text):
                    self.fails(code, self.client.call, "GET", f"/v1/watch?table={self.name}&follow=false&{text}")
        self.fails("invalid-argument", self.client.call, "GET", "/v1/watch")
        self.fails("table-not-found", self.client.call, "GET", "/v1/watch?table=fs_tables")
        self.fails("invalid-argument", self.client.using({"fs-schema": "fs_storage"}).call, "GET", f"/v1/watch?table={self.name}")
        self.fails("table-not-found", self.client.call, "GET", "/v1/watch?table=absent")

    def test_fscluster_prints_a_range(self):
        self.database.create(self.name).write({1: 1, 2: 2, 3: 3})
        command = [FSCLUSTER, "watch", self.name, "--snapshot", "--no-follow", "--directory", self.cluster.path]
        for options, keys in ((["--key", "3"], [3]), (["--start", "1", "--end", "3"], [1, 2])):
            lines = map(json.loads, subprocess.run(command + options, capture_output=True, check=True, timeout=60).stdout.splitlines())
            self.assertEqual([line["key"] for line in lines if "op" in line], keys)

    def test_fscluster_lists_the_open_watches_and_feeds_without_their_keys(self):
        def run(*options):
            command = [FSCLUSTER, "watches", *options, "--directory", self.cluster.path]
            return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout

        def listed():
            groups = [one for one in json.loads(run("--json"))["watches"] if one.get("table") == self.name]
            return [(one["node"], one["kind"], one["user"], one["count"], one["blocked"]) for one in groups]

        self.database.create(self.name)
        self.admin.execute(f"create role onlooker login in role fs_changes; grant select on {self.name} to onlooker")
        onlooker = self.client.via(2).using({"authorization": f"Bearer {self.cluster.make_token('onlooker')}"})
        watches = [self.watch(onlooker, key=key) for key in (987654321, 987654322)]
        feed = Feed(onlooker.via(3), query(self.name))
        self.addCleanup(feed.close)
        self.assertEqual(feed.response.status, 200)
        self.assertEqual(listed(), [("n2", "watch", "onlooker", 2, 0), ("n3", "feed", "onlooker", 1, 0)])
        self.assertRegex(run(), rf"\nn2 +watch +onlooker +127\.0\.0\.1 +{self.name} +2 +0 ")
        self.assertNotIn(b"98765432", self.client.call("GET", "/v1/nodes/n2/watches").body)
        self.fails("forbidden", onlooker.call, "GET", "/v1/nodes/n2/watches")
        self.fails("node-not-found", self.client.call, "GET", "/v1/nodes/n9/watches")
        for stream in (*watches, feed):
            stream.response.close()
            stream.close()
        self.database.wait(lambda: not listed(), "the closed streams are no longer listed")

    @marks.full
    def test_fscluster_leaves_a_node_that_is_frozen(self):
        table = self.database.create(self.name)
        # n1 leads the table.
        endpoints = ",".join(self.cluster.url(node, "") for node in (3, 1))
        access = ["--endpoints", endpoints, "--ca", f"{self.cluster.path}/ca/nodes.pem", "--token", self.cluster.token]
        command = [FSCLUSTER, "watch", self.name, "--key", "1", *access]
        watch = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0))
        self.addCleanup(watch.kill)
        watch.stdout.readline()
        self.cluster.pause(3)
        try:
            # Without pings, the client waits for 35 s.
            deadline = time.monotonic() + 30
            retrying(table.via(1).put, 1, 1)
            line = {}
            while "op" not in line:
                self.assertTrue(select.select([watch.stdout], [], [], max(0, deadline - time.monotonic()))[0], "the change arrives")
                line = json.loads(watch.stdout.readline())
        finally:
            self.cluster.resume(3)
            self.cluster.wait_ready()

    def test_fscluster_prints_equal_rows_of_a_table_without_a_key(self):
        self.admin.execute(f"create table {self.name} (v int)")
        start = self.watch().start
        self.admin.execute(f"insert into {self.name} values (1), (1), (2)")
        command = [FSCLUSTER, "watch", self.name, "--after", start, "--no-follow", "--directory", self.cluster.path]
        lines = map(json.loads, subprocess.run(command, capture_output=True, check=True, timeout=60).stdout.splitlines())
        self.assertCountEqual([(line["key"], line["after"]["v"]) for line in lines if "op" in line], [(None, 1), (None, 1), (None, 2)])


class WatchesUnderFaults(test_changes.ChangesUnderFaults):
    """Like its superclass, with watches of a range that has all accounts."""

    PATH = "/v1/watch"
    WATCH_OPTIONS = ("--start", "0", "--end", "300")


@marks.full
@marks.alone
class ManyWatchers(unittest.TestCase):
    WATCHERS = 10_000
    # Each measurement includes one checkpoint for every idle watcher.
    SECONDS = 10

    def setUp(self):
        self.database = Database(self.addCleanup, {node: {"FILESTORED_CORES": "1", "FILESTORED_BUSY_POLL": "off"} for node in NODES})
        self.cluster, self.table = self.database.cluster, self.database.create("t")

    def cpu_per_write(self, watches):
        """Returns the nanoseconds that n1 spends on a write and its delivery to the first watch."""
        def cpu():
            return sum(int(pathlib.Path(path).read_text().split()[0]) for path in glob.glob(f"/proc/{self.cluster.processes[1].pid}/task/*/schedstat"))

        start, end, writes = cpu(), time.monotonic() + self.SECONDS, 0
        while time.monotonic() < end:
            watches.through(etag(self.table.put(0, writes)), [0])
            writes += 1
        return (cpu() - start) / writes

    def test_watchers_of_other_keys_add_little_to_the_cost_of_a_write(self):
        with contextlib.closing(Watches(self.cluster, 1, [query("t", key=0)])) as own:
            own.through(0)
            few, many = [], []
            for _ in range(2):
                self.database.wait(lambda: self.database.metrics("watchers", "watch_readers") == [1, 1], "one watcher")
                few.append(self.cpu_per_write(own))
                # Every second one has a range.
                queries = [query("t", key=key) if key % 2 else query("t", start=key, end=key + 10) for key in range(1, self.WATCHERS + 1)]
                with contextlib.closing(Watches(self.cluster, 1, queries)) as others:
                    others.through(0)
                    self.database.wait(lambda: self.database.metrics("watchers", "watch_readers") == [self.WATCHERS + 1, 1], "one reader")
                    many.append(self.cpu_per_write(own))
                    self.table.write(dict.fromkeys(range(1, self.WATCHERS + 1), 1))
                    others.through(etag(self.table.row("GET", 1)))
                    self.assertEqual([len(others.changes(position)) for position in range(self.WATCHERS - 10)], [1, 10] * (self.WATCHERS // 2 - 5))
        print(f"CPU per write in ns, with one watcher: {few}, with {self.WATCHERS} more: {many}")
        self.assertLessEqual(min(many), 1.2 * min(few))
