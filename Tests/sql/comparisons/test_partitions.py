"""Changes of partitions beside other sessions and roles, and dumps. Tests/Unit/SQLTests/Scripts/partition-definitions.sql has the statements."""

import concurrent.futures
import contextlib
import unittest

import psycopg
from psycopg import errors

import marks
import postgres
import reference
import test_tools
from client import Database

DUMPED = """
    create type size as enum ('small', 'medium', 'large');
    create table shop (id int primary key) partition by hash (id);
    create table shop_0 partition of shop for values with (modulus 2, remainder 0);
    create table shop_1 partition of shop for values with (modulus 2, remainder 1);
    create table sale (id serial, day date, shop int references shop, price numeric constraint paid check (price > 0),
      tax numeric generated always as (price / 8) stored, primary key (id, day)) partition by range (day);
    create table sale_old partition of sale (price default 1) for values from (minvalue) to ('2020-01-10') partition by list (id);
    create table sale_first partition of sale_old for values in (1, 2);
    create table sale_rest partition of sale_old default;
    create table sale_new (tax numeric generated always as (price / 8) stored, price numeric constraint paid check (price > 0),
      shop int, day date not null, id int not null);
    alter table sale attach partition sale_new default;
    create index on sale (abs(price)) where shop > 1;
    create trigger quiet before update on sale for each row execute function suppress_redundant_updates_trigger();
    alter table sale_new disable trigger quiet;
    create table box (s size, label text) partition by hash (s, lower(label));
    create table box_0 partition of box for values with (modulus 2, remainder 0);
    create table box_1 partition of box for values with (modulus 2, remainder 1);
    insert into shop select generate_series(1, 20);
    insert into sale (day, shop, price) select date '2020-01-01' + id, id, id from shop order by id;
    insert into box select 'medium', id from shop"""
CONTENTS = r"""
    select tableoid::regclass, * from shop order by id; select tableoid::regclass, * from sale order by id; select * from box order by label;
    \d+ sale
    \d+ sale_old
    \d+ sale_new
    \d shop
    \d+ sale_abs_idx
    \dPn
    """


class Partitions(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)

    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.a, self.b = (self.enterContext(contextlib.closing(postgres.connect(self.database.cluster))) for _ in range(2))
        self.a.execute("""
            drop table if exists whole, loose, first;
            create table whole (k int) partition by list (k); create table first partition of whole for values in (1); create table loose (k int)""")

    def after_waiting(self, first, second):
        """Runs `second` while the transaction of `first` is open, and commits that once `second` waits for it."""
        blockers = f"select cardinality(pg_blocking_pids({self.b.info.backend_pid}))"
        with self.a.transaction():
            self.a.execute(first)
            future = self.threads.submit(self.b.execute, second)
            self.database.wait(lambda: future.done() or self.a.execute(blockers).fetchone()[0], "the second statement waits")
            self.assertFalse(future.done())
        future.result()

    def test_a_bound_that_cannot_be_read_back_is_rejected(self):
        with self.assertRaises(errors.InvalidTimeZoneDisplacementValue):
            self.a.execute("""
                create table shifts (start timetz) partition by list (start);
                create table far partition of shifts for values in (timetz '1:00Z' at time zone interval '20 hours')""")

    def test_of_an_attachment_and_a_row_that_contradicts_it_the_second_fails(self):
        attach = "alter table whole attach partition loose for values in (2)"
        self.a.execute("create table rest partition of whole default")
        for insert in ("insert into loose values (3)", "insert into rest values (2)"):
            self.assertRaises(errors.CheckViolation, self.after_waiting, insert, attach)
            self.a.execute("delete from loose; delete from rest")
            self.assertRaises(errors.CheckViolation, self.after_waiting, attach, insert)
            self.a.execute("alter table whole detach partition loose")
        self.after_waiting(attach, "insert into whole values (2)")
        self.assertEqual(self.a.execute("table loose").fetchall(), [(2,)])

    def test_an_attachment_at_an_old_snapshot_misses_no_row(self):
        self.a.execute("begin isolation level repeatable read; table loose")
        self.b.execute("insert into loose values (3)")
        self.assertRaises(errors.SerializationFailure, self.a.execute, "alter table whole attach partition loose for values in (2); commit")

    def test_concurrent_partitions_cannot_overlap(self):
        with self.assertRaises(errors.InvalidObjectDefinition):
            self.after_waiting("alter table whole attach partition loose for values in (2)", "create table twin partition of whole for values in (2)")

    def test_writers_continue_during_an_attachment(self):
        with self.a.transaction():
            self.a.execute("alter table whole attach partition loose for values in (2)")
            self.b.execute("set lock_timeout = '60s'; insert into whole values (1)")
        self.b.execute("insert into whole values (2)")

    def test_a_lock_covers_the_partitions_unless_it_says_only(self):
        with self.a.transaction():
            self.a.execute("lock only whole")
            self.b.execute("begin; lock first nowait; commit")
            self.a.execute("lock whole")
            self.assertRaises(errors.LockNotAvailable, self.b.execute, "begin; lock first nowait")

    def test_the_owner_of_the_parent_runs_no_code_in_the_partition_of_another(self):
        self.a.execute("""
            create role keeper; grant create on schema public to keeper; alter table whole owner to keeper; set role keeper;
            create function own(int) returns int immutable return $1""")
        for statement in ("create index on whole (own(k))", "alter table whole add check (own(k) > 0)",
                          "alter table whole alter k set default own(1)", "alter table whole attach partition loose default",
                          "create trigger t before update on whole for each row execute function suppress_redundant_updates_trigger()"):
            self.assertRaises(errors.InsufficientPrivilege, self.a.execute, statement)
        self.a.execute("create index on whole (k); truncate whole")

    @marks.full
    def test_dumps_load_in_both_directions(self):
        theirs = test_tools.Server(psycopg.conninfo.conninfo_to_dict(reference.start(self.addCleanup)))
        ours = test_tools.Server(postgres.settings(self.database.cluster))
        original, direct = theirs.create("original"), ours.create("direct")
        original.psql(DUMPED)
        direct.psql(DUMPED)
        loaded, returned = ours.create("loaded"), theirs.create("returned")
        loaded.psql(original.run("pg_dump"))
        returned.psql(direct.run("pg_dump"))
        self.assertEqual(returned.run("pg_dump", "--schema-only"), original.run("pg_dump", "--schema-only"))
        for copy in (direct, loaded, returned, ours.create("copied", "template loaded")):
            self.assertEqual(copy.psql(CONTENTS), original.psql(CONTENTS))
