"""Random online rewrites, beside a plain twin of the table that gets the equivalent ALTER TABLE (Docs/Internals/Online-rewrites.md#tests).

A program chooses the type of the key, the session's settings, and what happens before and while each job is held. A request may be
rejected, but a job that has been accepted must finish, and must change nothing else than was requested.
"""

import contextlib
import os
import random
import subprocess
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import seeds
from cluster import FSCLUSTER, Cluster, free_ports

TYPES = """create domain positive as int check (value > 0); create domain price as numeric(5, 1); create type mood as enum ('a', 'b', 'c');
           create type pair as (n int, m mood)"""
# For each type of key: the values of the rows, and other texts that a user may try to isolate.
KEYS = {
    "int": (["1", "2", "3"], ["01"]),
    "positive": (["1", "2", "3"], ["-1"]),
    "positive[]": (["{1}", "{1,2}", "{3}"], ["{-1}"]),
    "mood": (["a", "b", "c"], []),
    "pair": (["(1,a)", "(2,b)"], []),
    "numeric(5, 1)": (["1", "1.5", "2"], ["1.54", "1.50", "123456"]),
    "price": (["1", "1.5", "2"], ["1.54", "2.00"]),
    "varchar(3)": (["a", "abc"], ["abcd", "abc  "]),
    "char(3)": (["a", "abc"], ["a ", "abcd"]),
    "date": (["2020-01-02", "2020-02-01"], ["01/02/2020", "02/01/2020"]),
    "timestamptz(0)": (["2020-01-01 00:00+00", "2020-01-01 00:00+09"], ["2020-01-01 00:00", "2020-01-01 00:00:00.1+00"]),
}
SETTINGS = {
    "timezone": ["UTC", "Asia/Tokyo", "<-07>+07"],
    "datestyle": ["iso, mdy", "iso, dmy"],
    "intervalstyle": ["postgres", "sql_standard"],
    "standard_conforming_strings": ["on", "off"],
}
# Each alteration makes all rows due. The wait must keep them through all later jobs, and through a restore.
FIXED_SETTINGS = {"statement_timeout": "120s", "filestore.expiry_delay": "1h"}
# Their values depend on those settings.
LITERALS = [("date", "01/02/2020"), ("timestamptz", "2020-01-01 00:00"), ("timetz", "10:00"), ("interval", "-1 2:00:00"), ("varchar", r"a\tb")]
# What a partition can have of its own. {n} differs in each use.
COLUMN_CHANGES = ["alter twice set expression as (id * {n})", "alter v set default {n}", "alter v set not null"]
COLUMNS_OF_LEAVES = """
    select distinct attname::text, attnotnull, pg_get_expr(adbin, adrelid) from pg_attribute left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
    where attname in ('v', 'twice') and attrelid = any(%s::text[]::regclass[])"""
PARTITIONS = "select relid::text from pg_partition_tree('t') where level > 0 order by 1"
ROWS_OF_PAUSED_PARTITIONS = """
    select (k, id)::text from t where tableoid in (
        select below.relid from pg_class, pg_partition_tree(oid) below where relispartition and 'expiry_paused=true' = any(reloptions))
    order by 1"""
# A role can have so many unfinished jobs.
PROGRAMS = 8
JOBS = 7


class Program:
    """The jobs of one table `t`, in a database of its own."""

    def __init__(self, seed, cluster):
        self.random = random.Random(seed)
        self.database = f"jobs_{seed}"
        self.key = self.random.choice(sorted(KEYS))
        self.transcript = []
        self.settings = {}
        self.is_paused = False
        self.has_partitions_by_hand = self.chance(0.6)
        # The changes that only a partition has got.
        self.own_changes = []
        with postgres.connect(cluster) as session:
            session.execute(f"create database {self.database}")
        self.connect(cluster)

    def connect(self, cluster):
        self.session = postgres.connect(cluster, dbname=self.database, prepare_threshold=None)
        self.apply_settings()

    def apply_settings(self):
        self.run("; ".join(f"set {name} = '{value}'" for name, value in {**FIXED_SETTINGS, **self.settings}.items()))

    def continue_after_restore(self, cluster):
        self.transcript.append("-- The cluster is restored.")
        self.session.close()
        self.connect(cluster)
        self.is_paused = True

    def run(self, statement):
        self.transcript.append(statement + ";")
        return self.session.execute(statement)

    def column(self, query):
        return [row[0] for row in self.session.execute(query)]

    def chance(self, probability):
        return self.random.random() < probability

    def leaves(self):
        return self.column("select relid::text from pg_partition_tree('t') where isleaf and level > 0 order by 1")

    def columns_of_leaves(self):
        return set(self.session.execute(COLUMNS_OF_LEAVES, [self.leaves() or ["t"]]))

    def create_tables(self):
        columns = f"k {self.key}, id int, v int, twice int generated always as (id * 2) stored, until timestamptz, primary key (k, id)"
        is_partitioned = self.has_partitions_by_hand
        self.run(f"{TYPES}; create table twin ({columns})")
        self.run(f"create table t ({columns}){' partition by hash (k)' * is_partitioned} with (expiry_column = until)")
        modulus = self.random.choice([1, 2])
        for remainder in range(modulus * is_partitioned):
            self.run(f"create table by_hand_{remainder} partition of t for values with (modulus {modulus}, remainder {remainder})")
        rows = ", ".join(f"('{value}', {number}, {number})" for value in KEYS[self.key][0] for number in (1, 2))
        self.run(f"insert into t values {rows}; insert into twin values {rows}")

    def change_partition(self):
        change = self.random.choice(COLUMN_CHANGES).format(n=len(self.transcript))
        try:
            self.run(f"alter table {self.random.choice(self.leaves())} {change}")
            self.own_changes.append(change)
        except errors.WrongObjectType:
            pass

    def give_partitions_waits(self):
        """Some partitions get due rows and a long wait, and others a short wait without due rows. No job may let a row expire."""
        # A pause or a wait of the table would hide the loss of theirs. Resuming without due rows ends both.
        self.run("alter table t set (expiry_paused = true); update t set until = null; update twin set until = null")
        self.run("alter table t reset (expiry_paused)")
        self.is_paused = False
        partitions = self.column(PARTITIONS)
        for partition in self.random.sample(partitions, min(3, len(partitions))):
            until, delay = ("'2020-01-01 00:00+00'", "1h") if self.chance(0.7) else ("null", "1ms")
            # At this level, a wait follows even if no row is due.
            self.run(f"""begin isolation level repeatable read; set local filestore.expiry_delay = '{delay}';
                         alter table {partition} set (expiry_paused = true); update {partition} set until = {until};
                         update twin set until = {until} where (k, id) in (select k, id from {partition});
                         alter table {partition} reset (expiry_paused); commit""")

    def pause_partitions(self):
        """Returns the partitions that have accepted a pause during a job."""
        paused = []
        for partition in self.column(PARTITIONS):
            if self.chance(0.5):
                with contextlib.suppress(errors.ObjectInUse):
                    self.run(f"alter table {partition} set (expiry_paused = true)")
                    paused.append(partition)
        return paused

    def disturb(self):
        """These statements must also work during a job."""
        if self.chance(0.6):
            self.run("analyze")
        if self.chance(0.25):
            self.is_paused = not self.is_paused
            self.run(f"alter table t set (expiry_paused = {self.is_paused})")

    # Each request returns a procedure, its arguments, and a function to call after the job.

    def alteration(self):
        name = f"c{len(self.transcript)}"
        new_type, text = self.random.choice(LITERALS)
        action = f"alter {name} type {new_type} using {new_type} '{text}', alter until type timestamptz using '2020-01-01 00:00+00'"
        self.run(f"alter table t add {name} text; alter table twin add {name} text")
        return "fs_rewrite", f"'t', $${action}$$", lambda: self.run(f"alter table twin {action}")

    def distribution(self):
        return "fs_distribute", f"'{{t:k}}', groups => {self.random.choice([1, 2])}", lambda: None

    def undistribution(self):
        def finish():
            self.has_partitions_by_hand = False

        return "fs_undistribute", "'{t}'", finish

    def split(self):
        return "fs_split_group", "'t', 0", lambda: None

    def isolation(self):
        values, others = KEYS[self.key]
        text = self.random.choice(others if others and self.chance(0.6) else values)

        def check():
            bounded = "select relid::text from pg_partition_tree('t') join pg_class on oid = relid where pg_get_expr(relpartbound, oid) ~ ' IN '"
            leaf, = set(self.column(bounded)) - before
            moved = self.column(f"select tableoid::regclass::text from t where (k = '{text}'::{self.key}) <> (tableoid = '{leaf}'::regclass)")
            assert not moved, f"{leaf} has other rows than those with the value {text}"

        before = set(self.leaves())
        return "fs_isolate", f"'t', '{text}'", check

    def jobs(self):
        """Yields twice for each request: while its job is held, and when expiry must get a turn after the job."""
        self.create_tables()
        for _ in range(JOBS):
            self.settings = {name: self.random.choice(values) for name, values in SETTINGS.items()}
            self.apply_settings()
            if self.leaves() and self.chance(0.4):
                self.change_partition()
            if self.has_partitions_by_hand and self.chance(0.8):
                self.give_partitions_waits()
            requests = [self.isolation, self.isolation, self.split, self.undistribution] if self.leaves() else [self.distribution] * 2
            procedure, arguments, finish = self.random.choice([self.alteration, *requests])()
            phase = self.random.choice(["start", "copy", "exchange"])
            # Only an alteration makes rows due, so the delay of another job must not matter.
            if procedure != "fs_rewrite":
                self.run("set filestore.expiry_delay = 0")
            job = self.request(procedure, arguments, phase)
            self.apply_settings()
            columns = self.columns_of_leaves()
            self.disturb()
            # Before the start, the pause of a partition is an obstacle.
            paused = self.pause_partitions() if self.has_partitions_by_hand and phase != "start" else []
            protected = self.column(ROWS_OF_PAUSED_PARTITIONS)
            yield
            if job:
                self.run(f"call fs_resume_rewrite({job})")
                finish()
                assert columns <= self.columns_of_leaves(), f"lost: {columns - self.columns_of_leaves()}"
            assert self.column(ROWS_OF_PAUSED_PARTITIONS) == protected, f"the pauses no longer cover exactly {protected}"
            yield
            self.check()
            for partition in paused:
                self.run(f"alter table {partition} reset (expiry_paused)")

    def request(self, procedure, arguments, phase):
        """Returns the job, or None if a dry run shows that the request would be rejected."""
        try:
            obstacles = self.run(f"call {procedure}({arguments}, dry_run => true)").fetchone()[1]["obstacles"]
        except (psycopg.DataError, errors.CheckViolation):
            assert procedure == "fs_isolate" and arguments not in [f"'t', '{value}'" for value in KEYS[self.key][0]]
            return None
        if any("has its own" in obstacle for obstacle in obstacles):
            assert self.own_changes, obstacles
            self.run("; ".join(f"alter table t {change}" for change in self.own_changes))
            self.own_changes = []
            return self.request(procedure, arguments, phase)
        if obstacles:
            assert all("already isolated" in obstacle for obstacle in obstacles), obstacles
            return None
        return self.run(f"call {procedure}({arguments}, pause_before => '{phase}')").fetchone()[0]

    def check(self):
        found, expected = (self.column(f"select (to_jsonb(r) - 'twice')::text from {table} r order by 1") for table in ("t", "twin"))
        assert found == expected, f"the table has {found}, and its twin {expected}"
        options, = self.column("select reloptions from pg_class where oid = 't'::regclass")
        assert options == ["expiry_column=until"] + ["expiry_paused=true"] * self.is_paused, options


@marks.full
class RandomJobs(unittest.TestCase):
    def new_cluster(self):
        """`Cluster.destroy` runs `fscluster check`."""
        cluster = Cluster("jobs", free_ports(1))
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cluster.start(1)
        cluster.wait_for_sql()
        return cluster

    def restored(self, source):
        backups = f"{source.directory}/backups"
        source.run_fscluster("backup", "create", backups)
        target = self.new_cluster()
        subprocess.run([FSCLUSTER, "restore", backups, "--directory", target.path], check=True, capture_output=True, timeout=300)
        return target

    def await_expiry(self, cluster):
        """Returns once expiry has examined every table, and has deleted a row of another one."""
        with postgres.connect(cluster) as session:
            session.execute("create table if not exists probe (until timestamptz) with (expiry_column = until); alter table probe reset (expiry_paused)")
            for _ in range(2):
                session.execute("insert into probe values (now())")
                cluster.wait(lambda: not session.execute("table probe").fetchall(), "the probe has expired", 120, pause=0.2)

    def test_random_jobs_change_only_what_was_requested(self):
        cluster = self.new_cluster()
        running = {program: program.jobs() for program in (Program(seed, cluster) for seed in seeds.seeds(0, PROGRAMS))}
        for program in running:
            self.addCleanup(lambda program=program: program.session.close())
        for number in range(2 * JOBS + 1):
            for program, jobs in list(running.items()):
                with self.subTest(program.database):
                    try:
                        next(jobs, None)
                    except (AssertionError, psycopg.Error) as error:
                        del running[program]
                        self.fail("\n".join([*program.transcript, repr(error)]))
            if number % 2 == 1:
                self.await_expiry(cluster)
            if number == 2:
                cluster = self.restored(cluster)
                for program in running:
                    program.continue_after_restore(cluster)
