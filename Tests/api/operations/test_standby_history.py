"""Tests what relies on a cluster's own history, where a part of that history is another cluster's: the past, feeds, backups and epochs."""

import json
import tempfile
import time

import psycopg

import marks
import postgres
from test_undo import Case, Site


class Pair(Case):
    """Two clusters of one node, which are not linked yet."""

    def setUp(self):
        self.east, self.west = Site(self.addCleanup), Site(self.addCleanup)
        self.backups = self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-"))

    def dc(self, site, *arguments):
        """A change of roles ends the sessions, so both are opened again."""
        self.succeeds(site, "dc", *arguments)
        for one in (self.east, self.west):
            one.sql.close()
            one.sql = postgres.connect(one.cluster)

    def link(self):
        token = self.succeeds(self.east, "dc", "token").strip()
        self.dc(self.west, "link", "--yes", "--primary", f"127.0.0.1:{self.east.cluster.ports[0]}", "--token", token)

    def switch_over(self, to):
        self.dc(to, "switchover", "--yes")
        to.cluster.wait(lambda: to.rows("select pg_is_in_recovery()") == [(False,)], "the standby has become the primary")

    def restored(self):
        site = Site(self.addCleanup)
        self.succeeds(site, "restore", self.backups)
        return site


@marks.full
class Past(Pair):
    def setUp(self):
        super().setUp()
        self.east.sql.execute("create table t (k int primary key, v int); insert into t values (1, 0)")
        self.link()

    def update(self, site, value, seconds):
        """Returns a time at which the row has had the value for that long."""
        site.sql.execute(f"update t set v = {value}")
        time.sleep(seconds)
        return site.rows("select clock_timestamp()")[0][0].isoformat()

    def value(self, site, point):
        return site.rows(f"select v from fs_as_of(null::t, {point})")[0][0]

    def test_a_timestamp_of_the_other_cluster_is_rejected(self):
        # A restart makes the timestamps jump. This one is then neither too old nor in the future for the other cluster.
        self.east.restart()
        foreign = self.east.commit("update t set v = 1")
        self.switch_over(self.west)
        while int(own := self.west.commit("update t set v = 2")) < int(foreign):
            self.west.restart()
        for statement in (f"select * from fs_as_of(null::t, {foreign})", f"select * from fs_as_of(null::t, {foreign} - 1)",
                          f"set filestore.as_of = '@{foreign}'"):
            with self.subTest(statement), self.assertRaisesRegex(psycopg.errors.ObjectNotInPrerequisiteState, "other datacenter"):
                self.west.sql.execute(statement)
        self.fails("other datacenter", self.west, "restore", "--table", "t", "--as", "earlier", "--to", foreign)
        self.assertEqual(self.value(self.west, own), 2)

    def test_a_time_at_which_the_standby_was_behind_is_rejected(self):
        while_following = self.update(self.east, 1, seconds=5)
        self.dc(self.west, "pause")
        while_paused = self.update(self.east, 2, seconds=7)
        self.east.sql.execute("update t set v = 3")
        self.switch_over(self.west)
        as_primary = self.update(self.west, 4, seconds=2)
        self.assertEqual([self.value(self.west, f"timestamptz '{one}'") for one in (while_following, as_primary)], [1, 4])
        with self.assertRaisesRegex(psycopg.errors.ObjectNotInPrerequisiteState, "may have lacked"):
            self.value(self.west, f"timestamptz '{while_paused}'")
        self.fails("may have lacked", self.west, "restore", "--table", "t", "--as", "earlier", "--to", while_paused)
        # A session repeats the snapshot of its time, for example in each job of pg_dump.
        snapshot = self.west.rows(f"select fs_snapshot_at(timestamptz '{while_following}')")[0][0]
        self.assertEqual(self.value(self.west, snapshot), 1)


@marks.full
class Feeds(Pair):
    def read(self, text):
        """Returns the changes and the last checkpoint, or the code of the error."""
        response = self.west.cluster.call("GET", f"/v1/changes?table=t&follow=false&{text}")
        if response.status != 200:
            return response.json["code"]
        *lines, last = map(json.loads, response.body.splitlines())
        return [line for line in lines if "op" in line], last.get("resolved")

    def test_a_promotion_does_not_let_a_feed_pass_a_job_of_the_former_primary(self):
        self.east.sql.execute("create table t (k int primary key, v int); insert into t select k, 0 from generate_series(1, 20) k")
        self.link()
        self.west.call("POST", "/v1/bookmarks", {"name": "consumer", "table": "t"})
        _, cursor = self.read("snapshot=true")
        self.dc(self.west, "pause")
        job = self.east.rows("call fs_rewrite('t', pause_before => 'copy')")[0][0]
        self.east.sql.execute("delete from t where k = 1")
        self.east.sql.execute(f"call fs_resume_rewrite({job})")
        self.switch_over(self.west)
        self.assertEqual(self.read(f"after={cursor}"), "cursor-too-old")

        _, cursor = self.read("snapshot=true")
        self.west.sql.execute("call fs_rewrite('t')")
        self.west.sql.execute("delete from t where k = 2")
        self.assertEqual([(line["op"], line["key"]) for line in self.read(f"after={cursor}")[0]], [("d", 2)])


@marks.full
class Backups(Pair):
    def epoch(self, site):
        return site.call("POST", "/v1/leases", {"ttl": "1h"}).json["epoch"]

    def test_the_restore_of_a_backup_of_the_standby_raises_the_epoch(self):
        self.east.sql.execute("create table t (k int primary key)")
        self.succeeds(self.east, "recover", "--new-history", "--yes")
        earlier = self.epoch(self.east)
        self.link()
        self.succeeds(self.west, "backup", "create", self.backups)
        self.assertGreater(self.epoch(self.restored()), earlier)

    def test_a_backup_has_a_table_whose_drop_a_failback_has_undone(self):
        self.east.sql.execute("create table t as select generate_series(1, 100) as k")
        self.link()
        self.dc(self.west, "pause")
        self.east.sql.execute("drop table t")
        self.succeeds(self.east, "backup", "create", self.backups)
        self.dc(self.west, "promote", "--yes")
        self.east.cluster.wait(lambda: '"deposed"' in self.east.run("dc", "status", "--json").stdout, "the old primary is deposed", pause=0.2)
        self.dc(self.east, "link", "--yes", "--discard")
        self.assertEqual(self.east.rows("select count(*) from t"), [(100,)])
        self.succeeds(self.east, "backup", "create", self.backups, "--incremental", "--full-every", "7d")
        self.assertEqual(self.restored().rows("select count(*) from t"), [(100,)])
