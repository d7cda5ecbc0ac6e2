"""Reads change feeds that have lagged behind a sequence of online rewrites, and compares the consumers' copies with the table.

A program creates a plain table, or one whose partitions are made by hand. It then runs jobs that keep the rows, and writes rows and adds
columns between them. No feed of that table or of all tables may fail.
"""

import random
import re

import marks
import seeds
import test_partitioned_feeds
from test_watches import query

KEYS = range(1, 9)
PROGRAMS = 8
STEPS = 8


class Program:
    """The steps of one table. Its rows are a dictionary of `v` by `k`."""

    def __init__(self, case, seed, is_made_by_hand):
        self.case = case
        self.random = random.Random(seed)
        self.transcript = []
        self.is_made_by_hand = is_made_by_hand
        self.isolated = set()
        # The added columns, which keep their defaults.
        self.defaults = {}
        # After each step: a checkpoint, and `shown_rows`.
        self.states = []
        self.run(f"create table @ (k int primary key, v int) {'partition by hash (k)' * is_made_by_hand}")
        if is_made_by_hand:
            columns = "v int, k int not null" if seed % 4 == 1 else "k int not null, v int"
            self.run(f"create table @_part ({columns}); alter table @ attach partition @_part for values with (modulus 1, remainder 0)")
        case.bookmark()
        case.bookmark(of_all_tables=True)
        self.run(f"insert into @ select k, 0 from generate_series({KEYS[0]}, {KEYS[-1]}) k")

    def run(self, statement):
        self.transcript.append(statement + ";")
        self.case.sql(statement)

    def rows(self, table="@"):
        return dict(self.case.sql(f"select k, v from {table}"))

    def partitions(self):
        """Returns the bound of each partition, at any level."""
        return dict(self.case.sql("""select relname::text, pg_get_expr(relpartbound, oid) from pg_partition_tree('@') join pg_class on oid = relid
                                     where level > 0 order by 1"""))

    def shown_rows(self):
        """Returns the rows by the table under which a feed of all tables shows them."""
        shown = {}
        for partition, key, value in self.case.sql("select tableoid::regclass::text, k, v from @"):
            shown.setdefault(partition if self.is_made_by_hand else self.case.name, {})[key] = value
        return shown

    def checkpoint(self):
        return self.case.read(query(self.case.name))[1]

    # Steps

    def add_column(self):
        name = f"c{len(self.defaults)}"
        self.defaults[name] = len(self.transcript)
        self.run(f"alter table @ add {name} int not null default {self.defaults[name]}")

    def rewrite(self):
        self.run("call fs_rewrite('@')")

    def distribute(self):
        self.run("call fs_distribute('{@:k}', groups => 1)")

    def undistribute(self):
        self.run("call fs_undistribute('{@}')")
        self.is_made_by_hand = False
        self.isolated = set()

    def isolate(self):
        key = self.random.choice(sorted(set(KEYS) - self.isolated))
        self.isolated.add(key)
        self.run(f"call fs_isolate('@', '{key}')")

    def split(self):
        modulus, remainder = self.random.choice(re.findall(r"modulus (\d+), remainder (\d+)", " ".join(self.partitions().values())))
        self.run(f"call fs_split_group('@', {remainder}, {modulus})")

    def random_step(self):
        jobs = [self.isolate, self.isolate, self.split, self.undistribute] if self.partitions() else [self.distribute] * 2
        return self.random.choice([self.add_column, self.rewrite, *jobs])

    def take(self, step):
        before, start = {name: self.rows(name) for name in self.partitions()}, self.checkpoint()
        step()
        self.states.append((int(self.checkpoint()), self.shown_rows()))
        # The feed of a partition that has gained or lost rows cannot continue.
        for name in self.partitions():
            if self.is_made_by_hand and self.rows(name) != before.get(name, {}):
                self.case.assert_too_old(query(name, after=start))
        self.run("update @ set v = v + 1")

    # Consumers

    def replay(self, bookmark):
        """Returns a consumer's copy in the form of `shown_rows`. For a restored table, it takes a snapshot from `states`."""
        lines = [line for line in self.case.read(f"bookmark={bookmark}")[0] if line["table"].startswith(self.case.name)]
        copy = {}
        for line in sorted(lines, key=lambda line: (int(line["timestamp"]), "op" in line)):
            table = line["table"]
            rows = copy.setdefault(table, {})
            if "op" in line:
                self.case.assertEqual(line["before"] and line["before"]["v"], rows.get(line["key"]), line)
                rows[line["key"]] = line["after"]["v"]
                # A partition that has been dropped lacks the later columns.
                for name in self.defaults if table == self.case.name else self.defaults.keys() & line["after"]:
                    self.case.assertEqual(line["after"].get(name), self.defaults[name], line)
            elif line["schema"] == "drop":
                del copy[table]
            elif line["schema"] == "create" and line["description"].get("restored"):
                self.case.assertEqual(rows, {}, line)
                rows.update(next(shown for time, shown in self.states if time >= int(line["timestamp"])).get(table, {}))
        return {table: rows for table, rows in copy.items() if rows}

    def check(self):
        self.case.assertEqual(self.replay(self.case.name), {self.case.name: self.rows()})
        self.case.assertEqual(self.replay(f"{self.case.name}_all"), self.shown_rows())


class LaggingFeeds(test_partitioned_feeds.FeedCase):
    def check(self, steps, is_made_by_hand, seed=0):
        """`steps` has names of methods of `Program`, or None for a random one."""
        program = Program(self, seed, is_made_by_hand)
        try:
            for name in steps:
                program.take(getattr(program, name) if name else program.random_step())
            program.check()
        except Exception as error:
            error.add_note("\n".join(program.transcript))
            raise

    def test_hand_made_partitions_pass_their_rows_on(self):
        self.check(["rewrite", "isolate", "isolate", "undistribute"], is_made_by_hand=True)

    def test_a_partition_has_its_columns_in_another_order(self):
        self.check(["undistribute"], is_made_by_hand=True, seed=1)

    def test_generated_partitions_are_replaced_twice(self):
        self.check(["distribute", "isolate", "split"], is_made_by_hand=False)

    def test_a_column_is_added_between_jobs(self):
        self.check(["rewrite", "add_column", "rewrite"], is_made_by_hand=False)

    @marks.full
    def test_the_value_of_an_added_column_outlasts_a_blocking_rewrite(self):
        self.sql("create table @ (k int primary key, v int)")
        self.bookmark(of_all_tables=True)
        for statement in ["insert into @ values (1, 1)", "call fs_rewrite('@')", "alter table @ add c int default 5", "alter table @ alter v type text"]:
            self.sql(statement)
        lines = [line for line in self.read(f"bookmark={self.name}_all")[0] if line["table"] == self.name and "op" in line]
        self.assertEqual([line["after"]["c"] for line in lines], [5, 5])

    def test_a_new_type_discards_the_value_of_older_rows(self):
        self.sql("create table @ (k int primary key); insert into @ values (1)")
        self.sql("call fs_distribute('{@:k}', groups => 1)")
        self.sql("alter table @ add v int default 5")
        self.sql("call fs_rewrite('@', 'alter v type text')")
        self.assertEqual(self.sql("select atthasmissing from pg_attribute where attrelid = '@'::regclass and attname = 'v'").fetchall(), [(False,)])

    @marks.full
    def test_random_sequences_of_jobs_keep_feeds(self):
        for seed in seeds.seeds(0, PROGRAMS):
            with self.subTest(seed=seed):
                self.name = f"sequence_{seed}_t"
                self.check([None] * STEPS, is_made_by_hand=seed % 2 == 1, seed=seed)
