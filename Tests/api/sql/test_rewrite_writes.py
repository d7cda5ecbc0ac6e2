"""Writes to a table whose online rewrite is held in one of its phases (Docs/Internals/Mirrored-writes.md).

The job compares both copies before it exchanges them, and `fscluster check` examines the indexes and large values at the end.
"""

import concurrent.futures
import json
import random
import subprocess
import unittest

from psycopg import errors

import marks
import postgres
from client import Database
from cluster import CURRENT_FSCLUSTER

ROWS = 1000
# About 96 kB that do not compress, so the value is stored in chunks.
LARGE = "(select string_agg(md5(({} + n)::text), '') from generate_series(1, 3000) n)"
SCHEMA = f"""
    create function doubled(value bigint) returns bigint immutable language plpgsql as 'begin return 2 * value; end';
    create table owners (id int primary key);
    create table items (
        id int, tenant int not null, code int check (code <> -1), owner int references owners on delete cascade on update cascade,
        name text, tags int[], wide text, large text, weight int, total int generated always as (weight + 1) stored,
        primary key (tenant, id), unique (tenant, code));
    create index on items (owner) include (name);
    create index on items (lower(name)) where weight > 0;
    create index on items (doubled(code));
    create index on items using gin (tags);
    create index on items using hash (name);
    insert into owners select generate_series(0, 49);
    insert into items select g, g % 7, g, g % 50, 'N' || g, array[g % 3, 3 + g % 4], repeat('w', 600 * (g % 2)), null, g % 5
        from generate_series(1, {ROWS}) g;
    update items set large = {LARGE.format("id")} where id % 100 in (1, 2, 3, 4) and id < 400"""
# Each round has its own number r from 1 to 3, and changes rows throughout the table.
WRITES = [
    "insert into items (id, tenant, code, name) values (2000 + {r}, 1, 2000 + {r}, 'new')",
    "insert into items (id, tenant, code, owner, tags) select g, g % 7, g, 49, array[g] from generate_series({r}0001, {r}0300) g",
    f"insert into items (id, tenant, large) values (2010 + {{r}}, 2, {LARGE.format(7)})",
    # These decode neither the wide column nor the large one.
    "update items set weight = weight + 1 where id % 100 in (1, 11)",
    "update items set id = id + 5000 where id = {r}02",
    "update items set tenant = tenant + 7 where id = {r}03 or id % 100 = 20 + {r}",
    f"update items set large = {LARGE.format(9)} where id in ({{r}}01, {{r}}12)",
    "update items set large = null, name = 'small' where id = {r}03",
    "delete from items where id = {r}04 or id % 100 = 30 + {r}",
    "update items set code = code + 100000, tags = tags || {r}",
    "update items set name = name where id % 100 = 40",
    "insert into items (id, tenant, code) select g, g % 7, -g from generate_series(990 + {r}, 1020, 3) g "
    "on conflict (tenant, id) do update set code = excluded.code, weight = 0",
    "insert into items (id, tenant) values (50, 1), (2020 + {r}, 1) on conflict do nothing",
    """merge into items using (select generate_series(50 + {r}, 1400, 100) as n) s on id = n
       when matched and n < 500 then update set name = 'merged' when matched then delete
       when not matched then insert (id, tenant) values (n, 3)""",
    "delete from owners where id = 40 + {r}",
    "update owners set id = id + 100 where id = 10 + {r}",
    "with gone as (delete from items where id % 100 = 60 + {r} returning *) "
    "insert into items (id, tenant, name) select id + 40000, tenant, name from gone",
    """do $$ begin
         insert into items (id, tenant) values (2030 + {r}, 4);
         insert into items (id, tenant) values (2040 + {r}, 5);
         begin
           delete from items where id % 100 = 70;
           insert into items (id, tenant) values (2030 + {r}, 4);
         exception when unique_violation then update items set name = 'caught' where id % 100 = 70;
         end;
       end $$""",
    """begin; update items set code = null where id % 100 = 80; savepoint s; delete from items where id % 100 in (80, 81);
       rollback to s; delete from items where id = {r}81; insert into items (id, tenant) values ({r}81, {r}81 % 7); commit""",
    "begin; delete from items where id % 10 = 9; rollback",
]

database = None


def setUpModule():
    global database
    database = Database(unittest.addModuleCleanup)


class Job:
    """A rewrite that starts held: writers maintain its storage, and no row has been copied."""

    def __init__(self, session, call):
        self.session = session
        self.id = session.execute(f"call {call.removesuffix(')')}, pause_before => 'copy')").fetchone()[0]

    def resume(self, until=""):
        self.session.execute(f"call fs_resume_rewrite({self.id}{until and ', ' + until})")

    def copy_all(self):
        self.resume("pause_before => 'exchange'")

    def cancel(self):
        self.session.execute(f"call fs_cancel_rewrite({self.id})")


class Case(unittest.TestCase):
    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.admin, self.writer, self.other = (self.enterContext(postgres.connect(database.cluster, node)) for node in (1, 2, 3))

    def rows(self, query):
        return self.writer.execute(query).fetchall()

    def fails(self, error, statement):
        with self.assertRaises(error, msg=statement) as caught:
            self.writer.execute(statement)
        return caught.exception.diag

    def create(self, table, rows=10):
        self.admin.execute(f"create table {table} (k int primary key, v int); create unique index on {table} (v, k)")
        self.admin.execute(f"insert into {table} select g, g from generate_series(1, {rows}) g")


class WritePaths(Case):
    """Every statement also runs on a twin of the table, which is not rewritten."""

    def create_twins(self, name):
        self.schemas = (name, f"{name}_twin")
        for schema in self.schemas:
            self.writer.execute(f"create schema {schema}; set search_path = {schema}; {SCHEMA}")
        return f"{name}.items"

    def write(self, number):
        for schema in self.schemas:
            self.writer.execute(f"set search_path = {schema}")
            for statement in WRITES:
                self.writer.execute(statement.format(r=number))
            for first, count in (50000 + 1000 * number, 3), (60000 + 1000 * number, 600):
                with self.writer.cursor().copy("copy items (id, tenant, code, tags, large) from stdin") as copy:
                    for key in range(first, first + count):
                        copy.write_row((key, key % 7, key, [key % 5], random.Random(key).randbytes(40000).hex() if key == first else None))

    def assert_equal_twins(self):
        live, twin = (self.rows(f"select tenant, id, md5(i::text) from {schema}.items i order by 1, 2") for schema in self.schemas)
        self.assertTrue(live == twin, sorted(set(live) ^ set(twin))[:5])

    def write_in_each_phase(self, call):
        job = Job(self.admin, call)
        self.write(1)
        job.resume(f"pause_after_rows => {ROWS // 2}")
        self.write(2)
        job.copy_all()
        self.write(3)
        job.resume()
        self.assert_equal_twins()

    @marks.full
    def test_a_change_of_types(self):
        table = self.create_twins("types")
        self.write_in_each_phase(f"fs_rewrite('{table}', 'alter id type bigint, alter code type bigint')")
        self.assertEqual(self.rows(f"select distinct pg_typeof(id)::text from {table}"), [("bigint",)])

    @marks.full
    def test_a_new_key(self):
        table = self.create_twins("rekeyed")
        self.write_in_each_phase(f"fs_rewrite('{table}', 'add primary key (id, tenant)')")

    def test_a_distribution(self):
        table = self.create_twins("spread")
        self.write_in_each_phase(f"fs_distribute('{{{table}:tenant}}', groups => 2)")

    @marks.full
    def test_the_changes_of_a_distributed_table(self):
        for name, call in (("merged", "fs_undistribute('{{{}}}')"), ("divided", "fs_split_group('{}', 1)"), ("alone", "fs_isolate('{}', '1')")):
            with self.subTest(name):
                table = self.create_twins(name)
                self.admin.execute(f"call fs_distribute('{{{table}:tenant}}', groups => 2)")
                self.write_in_each_phase(call.format(table))


class OtherTables(Case):
    def test_equal_rows_without_a_key_stay_distinct(self):
        self.admin.execute("create table events (tenant int, v int); insert into events select g % 4, 0 from generate_series(1, 40) g")
        for call in "fs_distribute('{events:tenant}', groups => 2)", "fs_undistribute('{events}')":
            job = Job(self.admin, call)
            self.writer.execute("update events set tenant = (tenant + 1) % 4 where tenant < 2")
            job.copy_all()
            self.writer.execute("delete from events where tenant = 3; insert into events values (3, 1), (3, 1)")
            job.resume()
        self.assertEqual(self.rows("select tenant, count(*) from events group by 1 order by 1"), [(2, 30), (3, 2)])

    def test_typed_storage_is_distributed_with_its_rows_and_its_owner(self):
        table = database.create("typed_spread")
        table.write({key: key for key in range(1, 6)})
        self.admin.execute(f"create role spreader; alter table {table.table} owner to spreader")
        self.admin.execute(f"call fs_distribute('{{{table.table}:k}}', groups => 2)")
        owners = f"select relowner::regrole::text from pg_partition_tree('{table.table}') join pg_class on oid = relid"
        self.assertEqual(self.rows(owners), [("spreader",)] * 3)
        self.assertEqual(self.rows(f"select sum(v) from {table.table}"), [(15,)])

    def test_the_row_api_maintains_the_new_storage_of_both_formats(self):
        self.admin.execute("create table plain (k bigint primary key, v bigint)")
        for table in database.client.on("plain"), database.create("typed"):
            table.write({key: key for key in range(1, 6)})
            job = Job(self.admin, f"fs_rewrite('{table.table}', 'alter v type numeric')")
            table.put(1, 10)
            job.copy_all()
            for node in 1, 2, 3:
                table.via(node).put(10 + node, node)
                table.via(node).row("PATCH", 2, {"v": 17 + node})
            table.delete(3)
            table.write({4: None, 6: 60})
            job.resume()
            expected = [(1, 10), (2, 20), (5, 5), (6, 60), (11, 1), (12, 2), (13, 3)]
            self.assertEqual(self.rows(f"select k, v from {table.table} order by k"), expected)

    def test_expiry_removes_the_copy(self):
        self.admin.execute("""create table expiring (k int primary key, until timestamptz) with (expiry_column = 'until');
                              insert into expiring values (1, 'infinity'), (2, 'infinity')""")
        job = Job(self.admin, "fs_rewrite('expiring', 'alter k type bigint')")
        job.copy_all()
        self.writer.execute("update expiring set until = '2000-01-01' where k = 1")
        database.wait(lambda: self.rows("select k from expiring") == [(2,)], "the row expires")
        # A copy that had remained would make this a duplicate.
        self.writer.execute("insert into expiring values (1, 'infinity')")
        job.resume()
        self.assertEqual(self.rows("select k from expiring order by k"), [(1,), (2,)])

    def test_a_trigger_fires_once_and_a_row_counts_once(self):
        self.create("logged")
        self.admin.execute("""create table log (k int);
            create function note() returns trigger language plpgsql as 'begin insert into log values (new.k); return new; end';
            create trigger note after insert or update on logged for each row execute function note()""")
        job = Job(self.admin, "fs_rewrite('logged', 'alter v type bigint')")
        self.assertEqual(self.writer.execute("update logged set v = 0 where k = 1").rowcount, 1)
        job.resume()
        self.assertEqual(self.rows("select k from log"), [(1,)])

    def test_check_accepts_the_new_storage(self):
        self.create("checked")
        job = Job(self.admin, "fs_rewrite('checked', 'add primary key (v)')")
        job.copy_all()
        command = [CURRENT_FSCLUSTER, "check", "--json", "--directory", database.cluster.path]
        report = json.loads(subprocess.run(command, capture_output=True, text=True, timeout=300).stdout)
        self.assertEqual(report["problems"], [])
        job.cancel()


class BadRows(Case):
    def test_a_new_row_that_cannot_be_converted_fails_and_an_old_one_can_be_removed(self):
        self.admin.execute("""create table narrowed (k int primary key, v int check (v <> 7));
                              insert into narrowed values (1, 1), (100000, 2), (3, 100000)""")
        job = Job(self.admin, "fs_rewrite('narrowed', 'alter k type smallint, alter v type smallint')")
        self.fails(errors.NumericValueOutOfRange, "insert into narrowed values (4, 100000)")
        self.fails(errors.NumericValueOutOfRange, "insert into narrowed select g, 1 from generate_series(32000, 33000) g")
        self.writer.execute("delete from narrowed where k = 100000; update narrowed set v = 3 where k = 3")
        job.resume()
        self.assertEqual(self.rows("select * from narrowed order by k"), [(1, 1), (3, 3)])

    def test_an_old_row_that_cannot_be_converted_is_named(self):
        self.create("named", ROWS)
        self.admin.execute("update named set v = 100000 where k = 777")
        job = Job(self.admin, "fs_rewrite('named', 'alter v type smallint')")
        with self.assertRaises(errors.NumericValueOutOfRange) as caught:
            job.resume()
        self.assertIn("(k)=(777)", str(caught.exception))

    def test_a_string_is_truncated_only_by_an_explicit_cast(self):
        self.admin.execute("create table shortened (k int primary key, v text); insert into shortened values (1, 'abcdef')")
        job = Job(self.admin, "fs_rewrite('shortened', 'alter v type varchar(3)')")
        self.fails(errors.StringDataRightTruncation, "insert into shortened values (2, 'abcd')")
        with self.assertRaises(errors.StringDataRightTruncation):
            job.resume()
        self.assertEqual(self.rows("select v from shortened"), [("abcdef",)])
        self.admin.execute("call fs_rewrite('shortened', 'alter v type varchar(3) using v::varchar(3)')")
        self.assertEqual(self.rows("select v from shortened"), [("abc",)])

    def test_a_delete_removes_only_its_own_copy(self):
        self.admin.execute("create table colliding (k int primary key, v int); insert into colliding values (1, 5), (2, 5), (3, null)")
        job = Job(self.admin, "fs_rewrite('colliding', 'add primary key (v)')")
        self.writer.execute("update colliding set v = v where k = 1")
        self.assertEqual(self.fails(errors.UniqueViolation, "insert into colliding values (4, 5)").table_name, "colliding")
        self.fails(errors.UniqueViolation, "insert into colliding select g, g - 5 from generate_series(10, 1000) g")
        self.assertEqual(self.fails(errors.NotNullViolation, "insert into colliding values (4, null)").column_name, "v")
        self.writer.execute("delete from colliding where k in (2, 3)")
        self.fails(errors.UniqueViolation, "insert into colliding values (4, 5)")
        job.resume()
        self.assertEqual(self.rows("select * from colliding"), [(1, 5)])

    def test_old_rows_with_the_same_new_key_fail_the_job(self):
        self.create("twice", ROWS)
        self.admin.execute("update twice set v = 1 where k = 900")
        job = Job(self.admin, "fs_rewrite('twice', 'add primary key (v)')")
        with self.assertRaises(errors.UniqueViolation) as caught:
            job.resume()
        self.assertIn("(k)=(900)", str(caught.exception))

    def test_constraints_apply_to_the_converted_values(self):
        self.admin.execute("""
            create table rounded (k int primary key, a numeric constraint positive check (a > 0), b numeric constraint one_b unique,
                                  c numeric constraint one_c unique deferrable);
            insert into rounded values (1, 1, 1, 1), (2, 2, 2, 2)""")
        job = Job(self.admin, "fs_rewrite('rounded', 'alter a type int, alter b type int, alter c type int')")
        job.copy_all()
        for error, values, constraint in ((errors.CheckViolation, "0.1, 3, 3", "positive"), (errors.UniqueViolation, "3, 1.1, 3", "one_b"),
                                          (errors.UniqueViolation, "3, 3, 1.1", "one_c")):
            details = self.fails(error, f"insert into rounded values (3, {values})")
            self.assertEqual((details.table_name, details.constraint_name), ("rounded", constraint))
        self.writer.execute("update rounded set c = 3 - c")
        job.resume()
        self.assertEqual(self.rows("select k, c from rounded order by k"), [(1, 2), (2, 1)])


class Concurrency(Case):
    def test_an_older_snapshot_conflicts_neither_with_the_start_nor_with_the_copy(self):
        for number, level in enumerate(("repeatable read", "serializable")):
            table = f"isolated{number}"
            self.create(table)
            self.writer.execute(f"begin isolation level {level}")
            self.assertEqual(self.rows(f"select count(*) from {table}"), [(10,)])
            job = Job(self.admin, f"fs_distribute('{{{table}:k}}', groups => 2)")
            job.copy_all()
            self.writer.execute(f"update {table} set v = 0 where k = 1")
            self.writer.execute(f"delete from {table} where k > 2")
            self.writer.execute(f"insert into {table} values (3, 30)")
            self.writer.execute("commit")
            job.resume()
            self.assertEqual(self.rows(f"select * from {table} order by k"), [(1, 0), (2, 2), (3, 30)])

    def test_a_snapshot_with_a_cancelled_rewrite_can_still_write(self):
        self.create("cancelled")
        job = Job(self.admin, "fs_rewrite('cancelled', 'alter v type bigint')")
        self.writer.execute("begin isolation level repeatable read; select from cancelled")
        job.cancel()
        self.writer.execute("update cancelled set v = 0 where k = 1")
        self.writer.execute("commit")

    def test_a_prepared_statement_notices_the_rewrite(self):
        self.create("prepared")
        update = "update prepared set v = v + 1 where k = %s"
        self.writer.execute(update, [1], prepare=True)
        job = Job(self.admin, "fs_rewrite('prepared', 'alter v type bigint')")
        job.copy_all()
        self.writer.execute(update, [1], prepare=True)
        job.resume()
        self.assertEqual(self.rows("select v from prepared where k = 1"), [(3,)])

    def test_rows_that_change_after_a_load_has_read_them_are_neither_overwritten_nor_revived(self):
        self.create("raced", 3 * ROWS)
        self.admin.execute("""create function gate(v int) returns int immutable language plpgsql set lock_timeout = 0 as $$
            begin
              if v = 20 then perform pg_advisory_xact_lock(1); end if;
              return v;
            end $$;
            create index on raced (gate(v))""")
        job = Job(self.admin, "fs_rewrite('raced', 'alter k type bigint')")
        self.other.execute("select pg_advisory_lock(1)")
        finished = self.threads.submit(job.resume)
        database.wait(lambda: self.other.execute("select 1 from pg_locks where locktype = 'advisory' and not granted").fetchall(), "the copy waits")
        # The first step has already copied 16 rows.
        self.writer.execute("update raced set v = -18 where k = 18; delete from raced where k = 19")
        self.other.execute("select pg_advisory_unlock(1)")
        finished.result()
        self.assertEqual(self.rows("select k, v from raced where k between 17 and 20 order by k"), [(17, 17), (18, -18), (20, 20)])

    def test_the_copy_does_not_wait_for_a_locked_row_that_has_a_copy(self):
        self.create("hot")
        job = Job(self.admin, "fs_distribute('{hot:k}', groups => 2)")
        self.writer.execute("update hot set v = 50 where k = 5")
        with self.writer.transaction():
            self.writer.execute("update hot set v = v + 1 where k = 5")
            self.threads.submit(job.copy_all).result(timeout=120)
        job.resume()
        self.assertEqual(self.rows("select k, v from hot where k between 4 and 6 order by k"), [(4, 4), (5, 51), (6, 6)])

    def test_a_writer_of_several_rows_never_fails_beside_the_copy(self):
        self.create("busy", 3 * ROWS)
        expected = {key: key for key in range(1, 3 * ROWS + 1)}
        job = Job(self.admin, "fs_distribute('{busy:k}', groups => 2)")
        copied = self.threads.submit(job.copy_all)
        choice = random.Random(1)
        while not copied.done():
            removed, written = choice.sample(range(1, 3 * ROWS), 2)
            expected.pop(removed, None)
            expected[written] = removed
            with self.writer.transaction():
                self.writer.execute(f"delete from busy where k = {removed}")
                self.writer.execute(f"insert into busy values ({written}, {removed}) on conflict (k) do update set v = excluded.v")
        copied.result()
        job.resume()
        self.assertTrue(dict(self.rows("select k, v from busy")) == expected)
