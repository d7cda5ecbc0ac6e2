"""Tests backups and restores after accidents: a wrong clock, a damaged file, and the loss of all nodes."""

import datetime
import json
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile
import unittest

import marks
import postgres
from client import Client, Connections, Problem, retrying
from cluster import FSCLUSTER, Cluster, free_ports
from test_backup import flipped, replaced
from test_changes import Feed
from wall_clocks import WallClocks

# Adds the seconds in the file OFFSET_FILE to the wall clock.
SHIFTED_CLOCK = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

static int (*original)(clockid_t, struct timespec *);
static volatile long *offset;

__attribute__((constructor)) static void start(void) {
  original = dlsym(RTLD_NEXT, "clock_gettime");
  offset = mmap(0, sizeof *offset, PROT_READ, MAP_SHARED, open(getenv("OFFSET_FILE"), O_RDONLY | O_CLOEXEC), 0);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (!original) start();
  int result = original(clock, time);
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) time->tv_sec += *offset;
  return result;
}
"""


class Site:
    """A running cluster, by default of one node. `variables` are for the environment of n1."""

    def __init__(self, case, variables=None, count=1):
        self.nodes = range(1, count + 1)
        self.cluster = Cluster("site", ports=free_ports(count))
        case.addCleanup(self.cluster.destroy, keep=False)
        self.cluster.settings[1] = variables or {}
        connections = Connections(self.cluster)
        case.addCleanup(connections.close)
        self.client = Client(connections, table=None)
        self.start()

    def start(self):
        self.cluster.start(*self.nodes)
        self.cluster.wait_ready(*self.nodes)

    def run(self, *arguments):
        return subprocess.run([FSCLUSTER, *map(str, arguments), "--directory", self.cluster.path], capture_output=True, text=True, timeout=300)

    def fscluster(self, *arguments):
        done = self.run(*arguments)
        assert done.returncode == 0, done.stdout + done.stderr
        return done

    def sql(self, statement):
        with postgres.connect(self.cluster) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else None

    def create_table(self):
        self.sql("create table t (k bigint primary key, v bigint); insert into t values (1, 0)")

    def value(self, table="t"):
        return self.sql(f"select v from {table}")[0][0]


class AccidentCase(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-backup-")))
        self.backups = self.directory / "backups"

    def offline(self, command, *options):
        """Runs a command that needs no cluster."""
        return subprocess.run([FSCLUSTER, "backup", command, self.backups, *options], cwd=self.directory, capture_output=True, text=True, timeout=300)

    def back_up(self, site, *options):
        """Returns the backups that were written."""
        return [json.loads(line) for line in site.fscluster("backup", "create", self.backups, "--json", *options).stdout.splitlines()]


class WrongClock(AccidentCase):
    def setUp(self):
        super().setUp()
        library = self.directory / "clock.so"
        subprocess.run(["clang", "-shared", "-fPIC", "-xc", "-", "-o", library], input=SHIFTED_CLOCK, text=True, check=True)
        self.offset = self.directory / "offset"
        self.offset.write_bytes(bytes(8))
        self.site = Site(self, {"LD_PRELOAD": str(library), "OFFSET_FILE": str(self.offset)})
        self.site.create_table()
        self.back_up(self.site)

    def shift_clock(self, seconds):
        with open(self.offset, "r+b") as file:
            file.write(struct.pack("q", seconds))

        def has_noticed():
            return abs(self.site.sql("select extract(epoch from now())::float8")[0][0] - datetime.datetime.now().timestamp() - seconds) < 60

        self.site.cluster.wait(has_noticed, "the node has read its clock")

    def update(self, value):
        """Returns the time of the change once the cluster has recorded it. Until then, each feed reports its own time."""
        start = self.checkpoint_and_times("follow=false")[0]
        self.site.sql(f"update t set v = {value}")
        seen = []

        def is_recorded():
            seen.append(self.checkpoint_and_times(f"follow=false&after={start}")[1][0])
            return seen[-2:] == [seen[-1]] * 2

        self.site.cluster.wait(is_recorded, "the time of the change is recorded")
        return seen[-1]

    def checkpoint_and_times(self, query):
        feed = Feed(self.site.client, f"table=t&{query}")
        lines = list(feed)
        feed.close()
        return lines[-1]["resolved"], [line["time"] for line in lines if "resolved" not in line]

    def test_a_time_after_the_clock_was_ahead_is_restored(self):
        self.shift_clock(1800)
        self.update(1)
        self.shift_clock(0)
        time = self.update(2)
        self.update(3)
        self.back_up(self.site, "--incremental")
        self.site.fscluster("restore", self.backups, "--table", "t", "--as", "u", "--to", time)
        self.assertEqual(self.site.value("u"), 2)

    @marks.full
    def test_a_time_that_the_clock_has_shown_twice_is_rejected(self):
        # The whole history is moved into the past, where the restoring machine's clock cannot tell which times are wrong.
        self.shift_clock(-1800)
        self.update(1)
        self.backups = self.directory / "earlier"
        self.back_up(self.site)
        self.shift_clock(-900)
        self.update(2)
        self.shift_clock(-1800)
        time = self.update(3)
        self.update(4)
        self.back_up(self.site, "--incremental")
        done = self.site.run("restore", self.backups, "--table", "t", "--as", "u", "--to", time)
        ambiguous = json.loads(self.offline("list", "--json").stdout).get("ambiguous")
        # A node that does not record the jump leaves nothing ambiguous.
        if done.returncode == 0:
            return self.assertEqual((self.site.value("u"), ambiguous), (3, []))
        self.assertRegex(done.stderr, r"is ambiguous.*The ambiguous period is \d{4}-")
        self.assertEqual(len(ambiguous), 1)
        timestamp = done.stderr.split("If it was ahead, pass --to ")[1].split(".")[0]
        self.site.fscluster("restore", self.backups, "--table", "t", "--as", "u", "--to", timestamp)
        self.assertEqual(self.site.value("u"), 3)


class DamageCase(AccidentCase):
    """The destination has two full backups. Between and after them, rows were changed, inserted and deleted."""

    ROWS = [(1, 2), (3, 0), (4, 0)]

    def setUp(self):
        super().setUp()
        self.site = Site(self)
        self.site.create_table()
        self.site.sql("create index on t (v); insert into t values (2, 0), (5, 0)")
        self.back_up(self.site)
        self.site.sql("update t set v = 1 where k = 1; delete from t where k = 2; insert into t values (3, 0)")
        self.full = self.back_up(self.site)[0]["id"]
        self.site.sql("update t set v = 2 where k = 1; delete from t where k = 5; insert into t values (4, 0)")
        self.back_up(self.site, "--incremental")

    def file_of(self, table):
        """Returns the data file of a stored table in the second full backup."""
        frame = (self.backups / f"{self.full}.manifest").read_bytes()[10:-4]
        manifest = json.loads(subprocess.check_output(["zstd", "-d"], input=frame))
        return next(self.backups / file["name"] for file in manifest["files"] if file["table"].endswith(table))

    def damage(self):
        file = self.file_of(".t_v_idx")
        file.write_bytes(flipped(file))


class DamagedBackup(DamageCase):
    def test_a_restore_falls_back_to_the_older_full_backup(self):
        index, catalog, manifest = self.file_of(".t_v_idx"), self.file_of(".catalog"), self.backups / f"{self.full}.manifest"
        for number, (file, content) in enumerate([(index, flipped(index)), (index, None), (catalog, flipped(catalog)), (manifest, b"")]):
            with self.subTest(number), replaced(file, content):
                done = self.site.fscluster("restore", self.backups, "--table", "t", "--as", f"u{number}")
                self.assertRegex(done.stderr, f"warning: {file.name} is (damaged|missing).* Full backup 00000001-")
                self.assertEqual(self.site.sql(f"select * from u{number} order by k"), self.ROWS)
        self.site.fscluster("check")

    def test_the_older_full_backup_can_have_a_table_that_was_dropped(self):
        self.site.sql("create table dropped (k bigint primary key); insert into dropped values (1)")
        self.site.sql("drop table dropped")
        self.full = self.back_up(self.site)[0]["id"]
        self.back_up(self.site, "--incremental")
        self.damage()
        target = Site(self)
        self.assertIn("starting again from full backup", target.fscluster("restore", self.backups).stderr)
        self.assertEqual(target.sql("select * from t order by k"), self.ROWS)
        target.fscluster("check")

    def test_prune_does_not_believe_a_clock_that_is_ahead(self):
        clocks = WallClocks(self.addCleanup)
        environment = {**os.environ, **clocks.variables(1)}
        clocks.set(1, 365 * 86_400)
        output = subprocess.check_output([FSCLUSTER, "backup", "prune", self.backups, "--keep", "30d", "--json"], env=environment, timeout=300)
        self.assertEqual(json.loads(output)["removed"], 0)

    def test_prune_keeps_the_last_good_backup(self):
        self.damage()

        def has_examined_the_damaged_backup():
            done = self.offline("prune", "--keep", "1s", "--json")
            return done.returncode == 1 or json.loads(done.stdout)["removed"] > 0

        self.site.cluster.wait(has_examined_the_damaged_backup, "the first full backup is old enough to be pruned")
        self.assertEqual(len(list(self.backups.glob("00000001-*.manifest"))), 1, "the only intact full backup is kept")
        self.assertRegex(self.offline("prune", "--keep", "1s").stderr, "older backups were kept, because .* is damaged")
        target = Site(self)
        target.fscluster("restore", self.backups)
        self.assertEqual(target.sql("select * from t order by k"), self.ROWS)
        target.fscluster("check")
        newest = self.back_up(self.site)
        self.site.cluster.wait(lambda: self.offline("prune", "--keep", "1s").returncode == 0, "an intact full backup has taken its place")
        self.assertEqual(json.loads(self.offline("list", "--json").stdout)["backups"], newest)


class Results(DamageCase):
    def results(self):
        """Returns whether each kind has a good point, and its failure."""
        recorded = json.loads(self.site.fscluster("status", "--json").stdout)["backups"]
        return {one["kind"]: ("time" in one, one.get("failure")) for one in recorded}

    def metric(self, name):
        return self.site.cluster.metric(1, f"filestore_{name}")

    def test_the_cluster_knows_its_last_good_backup(self):
        self.assertIn("Backups: last good none, newest ", self.site.fscluster("status").stdout)
        self.assertEqual(self.metric("backups_unverified"), 1)
        self.site.fscluster("backup", "verify", self.backups)
        self.assertEqual(self.results(), {"backup": (True, None), "verification": (True, None)})
        self.assertEqual(self.metric("backups_unverified"), 0)

        self.damage()
        self.assertEqual(self.site.run("backup", "verify", self.backups).returncode, 1)
        self.site.cluster.kill_all()
        self.site.start()
        status = self.site.fscluster("status").stdout
        self.assertRegex(status, r"The last verification .* has failed: .* is damaged")
        self.assertRegex(status, r"Backups: last good [\d.]+ .* old, newest")
        self.assertEqual(self.metric('backups_failed{kind="verification"}'), 1)

        bookmark = self.site.client.call("GET", "/v1/bookmarks").json["bookmarks"][0]["name"]
        self.site.sql("create role ann login")
        stranger = self.site.client.using({"authorization": f"Bearer {self.site.cluster.make_token('ann')}"})
        with self.assertRaisesRegex(Problem, "fs_backup"):
            stranger.call("PUT", f"/v1/bookmarks/{bookmark}/verification", {"time": "1"})
        self.site.client.call("DELETE", f"/v1/bookmarks/{bookmark}")
        self.assertEqual((self.results(), self.metric('backups_failed{kind="verification"}')), ({}, 0))

    @marks.full
    def test_a_schedule_replaces_a_damaged_chain(self):
        self.damage()
        failed = self.site.run("backup", "create", self.backups, "--incremental", "--verify-every", "1d")
        self.assertEqual(failed.returncode, 1)
        self.assertRegex(failed.stderr, "is damaged")
        self.assertRegex(str(self.results()), r"'backup': \(True, None\), 'verification': \(False, '.* is damaged")
        schedule = ["--incremental", "--full-every", "7d", "--verify-every", "1d"]
        self.assertIn("full", [one["kind"] for one in self.back_up(self.site, *schedule)])
        self.assertEqual(self.results()["verification"], (True, None))
        self.assertNotIn("verified", self.site.fscluster("backup", "create", self.backups, *schedule).stderr)

        with replaced(sorted(self.backups.glob("*.manifest"))[-1], b""):
            self.assertEqual(self.site.run("backup", "create", self.backups, *schedule).returncode, 1)
        self.assertRegex(self.results()["backup"][1], "manifest is damaged")

    @marks.full
    def test_a_rehearsal_restores_and_checks(self):
        scratch = self.directory / "scratch"
        scratch.mkdir()
        done = self.site.fscluster("backup", "rehearse", self.backups, "--scratch", scratch, "--json")
        self.assertEqual(json.loads(done.stdout)["timestamp"], json.loads(self.offline("list", "--json").stdout)["backups"][-1]["timestamp"])
        self.assertIn("restored 1 table", done.stderr)
        self.assertEqual(self.results()["rehearsal"], (True, None))
        file = sorted(self.backups.glob("*.data"))[-1]
        file.write_bytes(flipped(file))
        self.assertEqual(self.site.run("backup", "rehearse", self.backups, "--scratch", scratch).returncode, 1)
        self.assertRegex(self.results()["rehearsal"][1], "`fscluster restore` did not succeed")
        self.assertEqual(list(scratch.iterdir()), [])


class NewHistory(AccidentCase):
    def token(self, site):
        """Returns a fencing token: the epoch of a new lease, and the etag of a row that is attached to it."""
        lease = retrying(site.client.call, "POST", "/v1/leases", {"ttl": "1h"}).json
        written = site.client.using({"fs-lease": lease["id"]}).on("t").row("PUT", lease["id"], {"v": 0})
        return lease["epoch"], int(written.headers["etag"].strip('"'))

    def assert_is_new_history(self, site, earlier):
        """The etag of the earlier token also serves as a cursor."""
        later = self.token(site)
        self.assertGreater(later[0], earlier[0])
        self.assertGreater(later[1], earlier[1])
        for path in "changes", "watch":
            with self.assertRaises(Problem) as raised:
                site.client.call("GET", f"/v1/{path}?table=t&follow=false&after={earlier[1]}")
            self.assertEqual(raised.exception.code, "cursor-too-old")
        return later

    @marks.full
    def test_each_restore_of_a_backup_begins_one(self):
        site = Site(self)
        site.create_table()
        self.token(site)
        for number, count in enumerate([3, 1]):
            self.backups = self.directory / f"backups-{number}"
            self.back_up(site)
            earlier = self.token(site)
            site = Site(self, count=count)
            site.fscluster("restore", self.backups)
            self.assert_is_new_history(site, earlier)

    @marks.full
    def test_nodes_that_were_restored_from_copies_begin_one(self):
        site = Site(self, count=3)
        site.create_table()
        self.token(site)
        folders = [pathlib.Path(site.cluster.path, f"n{node}", "data") for node in site.nodes]
        site.cluster.kill_all()
        for number, folder in enumerate(folders):
            subprocess.run(["cp", "-a", "--sparse=always", folder, self.directory / str(number)], check=True)
        site.start()
        earlier = self.token(site)
        site.cluster.kill_all()
        for number, folder in enumerate(folders):
            shutil.rmtree(folder)
            shutil.move(self.directory / str(number), folder)
            for file in folder.glob("**/peers"):
                file.unlink()
        site.start()
        self.assertEqual(site.fscluster("recover", "--new-history", "--yes", "--json").stdout.strip(), '{"generation":2}')
        self.assert_is_new_history(site, earlier)
        self.assertEqual(site.sql("select count(*) from t"), [(3,)])
