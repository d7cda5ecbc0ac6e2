"""Tests what change feeds, bookmarks and watches show of online rewrites."""

import json
import random

import marks
import postgres
import seeds
import test_partitioned_feeds
import test_standby
from client import retrying
from test_changes import brief
from test_partitioned_feeds import in_commit_order
from test_watches import query

ROW_COUNT = 250
# Each keeps the rows' columns and keys, and can follow the one before it.
JOBS = ("fs_distribute('{@:k}', groups => 2", "fs_split_group('@', 1", "fs_isolate('@', '7'", "fs_undistribute('{@}'", "fs_rewrite('@'")


class RewrittenFeeds(test_partitioned_feeds.FeedCase):
    def create(self, options=""):
        self.sql(f"create table @ (k int primary key, v int) {options}; insert into @ select k, 0 from generate_series(1, {ROW_COUNT}) k")

    def start(self, call):
        """Starts a job, and returns its id when it has copied some of the rows."""
        return self.sql(f"call {call}, pause_after_rows => 1, pause_before => 'exchange')").fetchone()[0]

    def of_table(self, lines):
        """Returns the lines for the test's table, and asserts that there are none for its partitions."""
        own = [line for line in lines if self.name in line["table"]]
        self.assertLessEqual({line["table"] for line in own}, {self.name})
        return own

    def snapshot_of_all_tables(self):
        """Like `read`. Such a snapshot can fail while the storage of an earlier job is being removed."""
        results = []

        def attempt():
            try:
                results.append(self.read("snapshot=true"))
            except (AssertionError, ConnectionError) as error:
                if "snapshot-too-old" not in str(error):
                    raise
            return results

        self.database.wait(attempt, "a snapshot succeeds")
        return results[0]

    def check_consumers(self, calls, options=""):
        """Runs jobs while the row with the key 7 is updated, before and after each exchange."""
        self.create(options)
        self.sql("""create role @_reader login in role fs_changes; grant select on @ to @_reader;
                    alter table @ enable row level security; create policy shown on @ using (k = 7)""")
        self.bookmark()
        running = [self.follow(), self.watch(key=7), self.watch(self.as_role(f"{self.name}_reader"))]
        expected = []
        for call in calls:
            job = self.start(call)
            self.sql("update @ set v = v + 1 where k = 7")
            self.sql(f"call fs_resume_rewrite({job})")
            self.sql("update @ set v = v + 1 where k = 7")
            changes = [("u", 7, len(expected) + n, len(expected) + n + 1) for n in (0, 1)]
            for feed in running:
                self.assertEqual(brief(self.take(feed, 2)), changes, call)
            expected += changes
        start = running[0].start
        for text, path in ((f"bookmark={self.name}", "/v1/changes"), (query(self.name, after=start), "/v1/changes"),
                           (query(self.name, key=7, after=start), "/v1/watch")):
            lines, checkpoint = self.read(text, path)
            self.assertEqual(brief(self.of_table(lines)), expected, text)
        # The bookmark no longer depends on the first storage.
        self.acknowledge(checkpoint)
        self.sql("delete from @ where k = 7")
        self.assertEqual(brief(self.read(f"bookmark={self.name}")[0]), [("d", 7, len(expected), None)])
        self.assertEqual(self.client.call("GET", f"/v1/bookmarks/{self.name}").json["table"], self.name)

    def test_all_continue_through_each_kind_of_job(self):
        self.check_consumers(JOBS)

    @marks.full
    def test_hashed_keys_are_watched_across_jobs(self):
        self.check_consumers([JOBS[0], JOBS[3]], "with (partition = hash)")

    def test_changes_in_former_storage_have_the_present_columns(self):
        self.sql("""create table @ (k int primary key, v int, secret int); insert into @ values (7, 0, 42);
                    create role @_reader login in role fs_changes; grant select on @ to @_reader;
                    alter table @ enable row level security; create policy shown on @ using (k = 7)""")
        self.bookmark()
        _, start = self.read(f"bookmark={self.name}")
        # The first change is in the table's own former storage, and the second in that of a generated partition.
        for call in (JOBS[0], JOBS[3]):
            self.sql("update @ set v = v + 1")
            self.sql(f"call {call})")
        self.sql("alter table @ drop column secret; alter table @ rename v to w; alter table @ add column secret int default 5")
        expected = [{"k": 7, "w": value, "secret": 5} for value in (1, 2)]
        self.assertEqual([line["after"] for line in self.read(f"bookmark={self.name}")[0]], expected)
        lines, _ = self.read(query(self.name, after=start), "/v1/watch", self.as_role(f"{self.name}_reader"))
        self.assertEqual([line["after"] for line in lines], expected)

    def test_a_feed_of_all_tables_shows_no_copy(self):
        self.create()
        self.bookmark(of_all_tables=True)
        job = self.start(JOBS[0])
        self.sql("update @ set v = 1 where k = 1")
        snapshot, middle = self.snapshot_of_all_tables()
        create, *rows = self.of_table(snapshot)
        self.assertEqual(create["schema"], "create")
        self.assertCountEqual([row["key"] for row in rows], range(1, ROW_COUNT + 1))
        self.sql(f"call fs_resume_rewrite({job})")
        self.sql("update @ set v = 2 where k = 2")
        self.sql(f"call fs_cancel_rewrite({self.start(JOBS[1])})")
        self.sql(f"call {JOBS[1]})")
        self.sql("update @ set v = 3 where k = 3")
        expected = [("u", key, 0, key) for key in (1, 2, 3)]
        for text, changes in ((f"bookmark={self.name}_all", expected), (f"after={middle}", expected[1:])):
            lines = self.of_table(self.read(text)[0])
            self.assertEqual(in_commit_order(line for line in lines if line.get("schema") != "alter"), changes)
        create, *rows = self.of_table(self.snapshot_of_all_tables()[0])
        self.assertEqual((create["schema"], len(rows)), ("create", ROW_COUNT))

    def test_a_snapshot_during_a_job_has_each_row_once(self):
        self.create()
        job = self.start(JOBS[0])
        feed = self.follow(snapshot="true")
        self.assertCountEqual([row["key"] for row in feed.rows], range(1, ROW_COUNT + 1))
        self.sql(f"call fs_resume_rewrite({job})")
        self.sql("delete from @ where k = 1")
        self.assertEqual(brief(self.take(feed, 1)), [("d", 1, 0, None)])
        self.sql("drop table @")
        self.assertEqual([(line["schema"], line["table"]) for line in feed if "resolved" not in line], [("drop", self.name)])

    def test_a_new_type_asks_for_a_snapshot(self):
        self.create()
        self.bookmark()
        self.bookmark(of_all_tables=True)
        for preparation, column in (("select 1", "k"), (f"call {JOBS[0]})", "v")):
            self.sql(preparation)
            watch, (_, start) = self.watch(key=1), self.read(f"bookmark={self.name}_all")
            self.sql(f"call fs_rewrite('@', 'alter {column} type bigint')")
            self.assert_aborted(watch)
            self.assert_too_old(query(self.name, after=watch.start), "/v1/watch")
            self.assert_too_old(f"bookmark={self.name}")
            rows, checkpoint = self.read(f"bookmark={self.name}&snapshot=true")
            self.assertEqual(len(rows), ROW_COUNT)
            self.acknowledge(checkpoint)
            self.assertEqual(self.read(f"bookmark={self.name}")[0], [])
            lines = [line for line in self.of_table(self.read(f"after={start}")[0]) if line.get("schema") != "alter"]
            self.assertEqual([(line.get("schema"), line["description"].get("restored")) for line in lines], [("drop", None), ("create", True)])


class LateReaders(test_partitioned_feeds.FeedCase):
    """Reads the insertions from before some jobs and changes of columns. No row is updated, so each must appear as the table has it now."""

    # The second partition has other ids for its columns, and another order.
    TABLES = {
        "plain": "create table @ (k int primary key, pair @_pair, v varchar(9), secret text)",
        "partitioned": """
            create table @ (k int primary key, pair @_pair, v varchar(9), secret text) partition by hash (k);
            create table @_0 partition of @ for values with (modulus 2, remainder 0);
            create table @_1 (gone int, secret text, v varchar(9), pair @_pair, k int not null); alter table @_1 drop gone;
            alter table @ attach partition @_1 for values with (modulus 2, remainder 1)""",
    }
    # A program makes each at most once.
    CHANGES = (
        "alter table @ drop secret; alter table @ add secret text",
        "alter table @ add seven int not null default 7",
        "alter table @ alter v type text",
        "alter type @_pair drop attribute hidden",
        "alter table @ add one text default 'one', add other text default 'other'",
        "alter table @ rename pair to renamed",
    )

    def begin(self, kind):
        self.sql(f"""create type @_pair as (shown int, hidden text); {self.TABLES[kind]};
                     create role @_reader login in role fs_changes; alter table @ enable row level security; create policy shown on @ using (true)""")
        self.bookmark()
        self.bookmark(of_all_tables=True)
        self.start = self.read(f"bookmark={self.name}")[1]
        self.row_count = 0

    def insert(self):
        """Inserts several rows, so that most partitions get some."""
        self.sql(f"""insert into @ select (jsonb_populate_record(null::@, jsonb_build_object(
                         'k', k, 'pair', pair, 'renamed', pair, 'v', 'v', 'secret', 'secret', 'seven', 8, 'one', '1', 'other', '2'))).*
                     from generate_series({self.row_count + 1}, {self.row_count + 8}) k, jsonb_build_object('shown', k, 'hidden', 'secret') pair""")
        self.row_count += 8

    def check(self, kind):
        def inserted(*arguments):
            lines = self.read(*arguments)[0]
            return sorted((line["after"] for line in lines if "op" in line and line["table"] == self.name), key=lambda row: row["k"])

        self.sql("grant select on @ to @_reader")
        rows = [row for row, in self.sql("select to_jsonb(r) from @ r order by k")]
        self.assertEqual(inserted(f"bookmark={self.name}"), rows)
        self.assertEqual(inserted(query(self.name, after=self.start), "/v1/watch", self.as_role(f"{self.name}_reader")), rows)
        # Such a feed shows a partition that was made by hand as a table of its own.
        if kind == "plain":
            self.assertEqual(inserted(f"bookmark={self.name}_all"), rows)

    def test_former_partitions_get_present_columns(self):
        self.begin("partitioned")
        self.insert()
        self.sql("call fs_rewrite('@')")
        for change in self.CHANGES:
            self.sql(change)
        # It stores the defaults in the rows, and removes them from the table's columns.
        self.sql("call fs_undistribute('{@}')")
        self.check("partitioned")

    def test_a_dropped_table_has_its_last_columns(self):
        self.begin("partitioned")
        self.insert()
        self.sql("call fs_rewrite('@')")
        self.sql(self.CHANGES[0])
        self.insert()
        rows = [row for row, in self.sql("select to_jsonb(r) from @ r")]
        self.sql("drop table @")
        self.assertCountEqual([line["after"] for line in self.read(f"bookmark={self.name}")[0] if "op" in line], rows)

    def run_program(self, chooser, steps):
        kind = chooser.choice(sorted(self.TABLES))
        self.begin(kind)
        changes = chooser.sample(self.CHANGES, len(self.CHANGES))
        for number in range(4):
            self.insert()
            is_partitioned, = self.sql("select relkind = 'p' from pg_class where oid = '@'::regclass").fetchone()
            jobs = [f"fs_isolate('@', '{number}'", JOBS[3], "fs_split_group('@', 0"] if is_partitioned else [JOBS[0]] * 2
            script = [f"call {chooser.choice([*jobs, JOBS[4]])})"] + [changes.pop() for _ in range(chooser.randrange(3)) if changes]
            steps += script
            for statement in script:
                self.sql(statement)
        self.check(kind)

    @marks.full
    def test_random_jobs_and_changes_of_columns(self):
        for seed in seeds.seeds(0, 8):
            self.name, steps = f"late_{seed}", []
            with self.subTest(seed=seed, steps=steps):
                self.run_program(random.Random(seed), steps)
            self.doCleanups()


@marks.full
class OnAStandby(test_standby.Case):
    def test_a_cursor_from_before_a_job_is_too_old(self):
        primary = self.enterContext(postgres.connect(self.east.cluster))
        primary.execute("create table t (k int primary key, v int); insert into t select k, 0 from generate_series(1, 20) k")
        primary.execute(f"call {JOBS[0].replace('@', 't')})")
        self.passes(self.west, *self.link_options(self.east))
        standby = self.enterContext(postgres.connect(self.west.cluster))

        def read(text):
            body = self.copy.call("GET", f"/v1/changes?table=t&follow=false&{text}").body
            *lines, last = map(json.loads, body.splitlines())
            return [line for line in lines if "op" in line], last["resolved"]

        def update(value):
            primary.execute(f"update t set v = {value} where k = 1")

            def has_arrived():
                return standby.execute("select to_regclass('t')").fetchone()[0] and standby.execute("select sum(v) from t").fetchone() == (value,)

            self.west.cluster.wait(has_arrived, "the standby has the update")

        update(1)
        for value, call in enumerate(JOBS[1:], 1):
            rows, cursor = retrying(read, "snapshot=true")
            self.assertEqual(len(rows), 20)
            update(2 * value)
            changes, cursor = read(f"after={cursor}")
            self.assertEqual([line["after"] for line in changes], [{"k": 1, "v": 2 * value}])
            primary.execute(f"call {call.replace('@', 't')})")
            update(2 * value + 1)
            self.fails("cursor-too-old", read, f"after={cursor}")
