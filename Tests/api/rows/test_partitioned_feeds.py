"""Tests change feeds, bookmarks and watches of partitioned tables."""

import http.client
import json
import time

import postgres
from client import Database, TransactionCase
from test_changes import Feed, brief
from test_watches import Watches, query


def in_commit_order(changes):
    """Returns `brief` of some changes, sorted by timestamp and then by key."""
    return brief(sorted(changes, key=lambda line: (int(line["timestamp"]), json.dumps(line["key"]))))


class FeedCase(TransactionCase):
    """Each test has a table `self.name` with the columns `k` and `v`, which it creates."""

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.admin = cls.enterClassContext(postgres.connect(cls.cluster))

    def setUp(self):
        self.name = self.id().rsplit(".", 1)[1][5:35].rstrip("_")
        self.client = self.database.client.via(2)

    def sql(self, text):
        """Runs statements in which `@` stands for the test's table."""
        return self.admin.execute(text.replace("@", self.name))

    def as_role(self, role):
        return self.client.using({"authorization": f"Bearer {self.cluster.make_token(role)}"})

    def open(self, text, path="/v1/changes", client=None):
        feed = Feed(client or self.client, text, path)
        self.addCleanup(feed.close)
        self.assertEqual(feed.response.status, 200, feed.response.status == 200 or feed.response.read())
        return feed

    def follow(self, path="/v1/changes", client=None, **parameters):
        """Returns a feed or a watch of the table. `start` is its first checkpoint, and `rows` are those of its snapshot."""
        feed = self.open(query(self.name, **parameters), path, client)
        feed.rows, feed.start = feed.through(0)
        return feed

    def watch(self, client=None, **parameters):
        return self.follow("/v1/watch", client, **parameters)

    def take(self, feed, count):
        """Returns the changes up to the checkpoint that completes this many."""
        changes = []
        while len(changes) < count:
            changes += feed.through(0)[0]
        return changes

    def read(self, text, path="/v1/changes", client=None):
        """Returns the lines other than checkpoints up to the present, and the last checkpoint."""
        *lines, last = self.open(f"{text}&follow=false", path, client)
        return [line for line in lines if "resolved" not in line], last["resolved"]

    def bookmark(self, of_all_tables=False):
        name = f"{self.name}_all" if of_all_tables else self.name
        self.client.call("POST", "/v1/bookmarks", {"name": name} if of_all_tables else {"name": name, "table": name})
        self.addCleanup(self.client.call, "DELETE", f"/v1/bookmarks/{name}")

    def acknowledge(self, checkpoint):
        self.client.call("PATCH", f"/v1/bookmarks/{self.name}", {"cursor": checkpoint})

    def assert_too_old(self, text, path="/v1/changes"):
        self.fails("cursor-too-old", self.client.call, "GET", f"{path}?{text}&follow=false")

    def assert_aborted(self, feed, code="cursor-too-old"):
        received = b""
        # A feed that continues sends checkpoints, so its connection never times out.
        deadline = time.monotonic() + 60
        with self.assertRaises(http.client.IncompleteRead):
            while time.monotonic() < deadline and (part := feed.response.read1()):
                received += part
        self.assertNotIn(b'"op"', received)
        self.assertIn(f'"code":"{code}"'.encode(), received)


class PartitionedFeeds(FeedCase):
    def create(self):
        """Creates partitions for the keys below 100 and below 200, in groups of their own. The second has its columns in another order."""
        self.sql("""set local filestore.shard_by = 'partition';
                    create table @ (k int primary key, v int) partition by range (k);
                    create table @_low partition of @ for values from (0) to (100);
                    create table @_high (gone int, v int, k int not null); alter table @_high drop column gone;
                    alter table @ attach partition @_high for values from (100) to (200)""")

    def test_a_feed_has_the_name_and_the_columns_of_the_root(self):
        self.create()
        self.sql("insert into @ values (1, 1), (101, 2)")
        feed = self.follow(snapshot="true")
        self.assertCountEqual(brief(feed.rows), [("r", 1, None, 1), ("r", 101, None, 2)])
        self.sql("update @ set v = v + 10")
        self.sql("update @ set k = 102 where k = 1")
        changes = self.take(feed, 4)
        expected = [("u", 1, 1, 11), ("u", 101, 2, 12), ("d", 1, 11, None), ("c", 102, None, 11)]
        self.assertEqual(in_commit_order(changes), expected)
        self.assertEqual(len({line["timestamp"] for line in changes}), 2)
        shapes = {(line["table"], *(line["after"] or line["before"])) for line in feed.rows + changes}
        self.assertEqual(shapes, {(self.name, "k", "v")})
        self.assertEqual(in_commit_order(self.read(query(self.name, after=feed.start), client=self.client.via(3))[0]), expected)

    def test_each_checkpoint_has_whole_transactions(self):
        self.create()
        self.sql("insert into @ values (1, 0), (101, 0)")
        feed = self.follow()
        for _ in range(30):
            self.sql("update @ set v = v + 1")
        values = {1: 0, 101: 0}
        while values[1] < 30:
            for line in feed.through(0)[0]:
                self.assertEqual(line["before"]["v"], values[line["key"]])
                values[line["key"]] = line["after"]["v"]
            self.assertEqual(values[1], values[101])

    def test_new_and_empty_partitions_join_a_feed(self):
        self.sql("create table @ (k int primary key, v int) partition by range (k)")
        self.bookmark()
        feed, watch = self.follow(), self.watch(start_key=200)
        self.sql("create table @_new partition of @ for values from (200) to (300) with (colocation = '@'); insert into @ values (201, 1)")
        # The earlier changes of an attached table were not those of the root.
        for statement in ("create table @_empty (like @ including all)", "insert into @_empty values (301, 0)", "delete from @_empty",
                          "alter table @ attach partition @_empty for values from (300) to (400)", "insert into @ values (302, 2)"):
            self.sql(statement)
        expected = [("c", 201, None, 1), ("c", 302, None, 2)]
        for changes in (self.take(feed, 2), self.take(watch, 2), self.read(f"bookmark={self.name}")[0]):
            self.assertEqual(in_commit_order(changes), expected)

    def test_rows_that_come_or_go_without_changes_end_a_feed(self):
        self.create()
        self.bookmark()
        self.sql("insert into @ values (1, 1), (101, 1); create table @_full (like @); insert into @_full values (201, 1)")
        self.sql("create table @_rest partition of @ default; insert into @ values (301, 1)")
        statements = {
            "alter table @ attach partition @_full for values from (200) to (300)": [1, 101, 201, 301],
            "delete from @_rest; create table @_new partition of @ for values from (300) to (400); insert into @ values (301, 1)": [1, 101, 201, 301],
            "alter table @ detach partition @_full": [1, 101, 301],
            "alter table @_low set (colocation = '@')": [1, 101, 301],
            "truncate @_low": [101, 301],
            "drop table @_high": [301],
            "alter table @ alter v type numeric": [301],
            "truncate @": []}
        for statement, keys in statements.items():
            with self.subTest(statement):
                watch = self.watch()
                self.sql(statement)
                self.assert_aborted(watch)
                self.assert_too_old(query(self.name, after=watch.start))
                self.assert_too_old(f"bookmark={self.name}")
                rows, checkpoint = self.read(f"bookmark={self.name}&snapshot=true")
                self.assertCountEqual([row["key"] for row in rows], keys)
                self.acknowledge(checkpoint)
                self.assertEqual(self.read(f"bookmark={self.name}")[0], [])

    def test_a_change_that_is_rolled_back_ends_no_feed(self):
        self.create()
        feed = self.follow()
        self.sql("begin; savepoint a; truncate @_low; rollback to a; comment on table @ is 'kept'; insert into @ values (1, 1); commit")
        self.assertEqual(brief(self.take(feed, 1)), [("c", 1, None, 1)])

    def test_two_partitions_can_be_truncated_side_by_side(self):
        self.create()
        with postgres.connect(self.cluster) as other, other.transaction():
            other.execute(f"truncate {self.name}_low")
            self.sql("set local lock_timeout = '20s'; truncate @_high")

    def test_a_bookmark_gets_the_last_changes_and_the_drop(self):
        self.create()
        self.client.call("POST", "/v1/bookmarks", {"name": self.name, "table": self.name})
        self.assertEqual(self.client.call("GET", f"/v1/bookmarks/{self.name}").json["table"], self.name)
        self.sql("insert into @ values (1, 1), (101, 2)")
        self.sql("drop table @")
        (*changes, drop), checkpoint = self.read(f"bookmark={self.name}")
        self.assertEqual(in_commit_order(changes), [("c", 1, None, 1), ("c", 101, None, 2)])
        self.assertEqual((drop["schema"], {line["table"] for line in (*changes, drop)}), ("drop", {self.name}))
        self.acknowledge(checkpoint)

        def is_removed():
            return self.name not in [one["name"] for one in self.client.call("GET", "/v1/bookmarks").json["bookmarks"]]

        self.database.wait(is_removed, "the bookmark is removed")

    def test_watches_select_keys_on_all_levels(self):
        self.sql("""create table @ (tenant text, k int, v int, primary key (tenant, k)) partition by list (tenant);
                    create table @_a partition of @ for values in ('a') partition by hash (k);
                    create table @_a0 partition of @_a for values with (modulus 2, remainder 0);
                    create table @_a1 partition of @_a for values with (modulus 2, remainder 1);
                    create table @_rest partition of @ default with (partition = hash);
                    insert into @ select tenant, k, 0 from unnest(array['a', 'b', 'bc', 'c']) tenant, generate_series(1, 3) k""")
        selections = [
            ({"key": ["a", 2]}, [["a", 2]]), ({"key": ["b", 1]}, [["b", 1]]),
            ({"prefix_key": ["b"]}, [[tenant, k] for tenant in ("b", "bc") for k in (1, 2, 3)]),
            ({"start_key": ["a", 3], "end_key": ["b", 2]}, [["a", 3], ["b", 1]])]
        watches = [(self.watch(snapshot="true", **selection), keys) for selection, keys in selections]
        self.sql("update @ set v = 1")
        for watch, keys in watches:
            self.assertCountEqual([row["key"] for row in watch.rows], keys)
            self.assertCountEqual([line["key"] for line in self.take(watch, len(keys))], keys)
        rows, _ = self.read(f"table={self.name}_a&snapshot=true")
        self.assertEqual([row["table"] for row in rows], [f"{self.name}_a"] * 3)

    def test_only_the_root_s_privileges_and_policies_apply(self):
        self.create()
        self.sql("""create role of_root login in role fs_changes; grant select on @ to of_root;
                    create role of_leaves login in role fs_changes; grant select on @_low, @_high to of_leaves;
                    insert into @ values (1, 1), (2, -1), (101, 1), (102, -1)""")
        of_root, of_leaves = self.as_role("of_root"), self.as_role("of_leaves")
        for path in ("/v1/changes", "/v1/watch"):
            self.fails("forbidden", of_leaves.call, "GET", f"{path}?table={self.name}&follow=false")
            self.fails("forbidden", of_root.call, "GET", f"{path}?table={self.name}_low&follow=false")
        self.assertEqual(len(self.read(f"table={self.name}&snapshot=true", client=of_root)[0]), 4)
        self.sql("alter table @ enable row level security; create policy shown on @ using (v > 0); alter table @_low enable row level security")
        self.fails("forbidden", of_root.call, "GET", f"/v1/changes?table={self.name}&follow=false")
        watch = self.watch(of_root, snapshot="true")
        self.assertCountEqual([row["key"] for row in watch.rows], [1, 101])
        self.sql("update @ set v = -v")
        self.assertCountEqual(brief(self.take(watch, 4)), [("d", 1, 1, None), ("c", 2, None, 1), ("d", 101, 1, None), ("c", 102, None, 1)])
        self.sql("revoke select on @ from of_root")
        self.sql("update @ set v = 5")
        self.assert_aborted(watch, "forbidden")

    def test_watchers_of_24_partitions_share_one_reader(self):
        partitions = "; ".join(f"create table @_{n} partition of @ for values with (modulus 24, remainder {n})" for n in range(24))
        self.sql(f"create table @ (k int primary key, v int) partition by hash (k); {partitions}")
        watches = Watches(self.cluster, 2, [query(self.name, key=key) for key in range(48)])
        self.addCleanup(watches.close)
        watches.through(0)
        self.database.wait(lambda: self.database.metrics("watchers", "watch_readers") == [48, 1], "the watchers share a reader")
        self.sql("insert into @ select k, k from generate_series(0, 47) k")
        self.database.wait(lambda: watches.read() or all(map(watches.changes, range(48))), "each watcher has its row")
        self.assertEqual([brief(watches.changes(key)) for key in range(48)], [[("c", key, None, key)] for key in range(48)])
