"""A table stays the same table when it is distributed: its names, rights, expiry, leases, idempotency keys, copies and past."""

import itertools
import json
import tempfile
import unittest
import uuid

import psycopg

import marks
import postgres
import test_restore
import test_undo
from client import Database, Problem
from postgres_server import PostgresServer

ROWS = "create table t (k int primary key, v int); insert into t select n, n from generate_series(1, 20) n"
DISTRIBUTE = "call fs_distribute('{t:k}', groups => 2)"
# The last one makes the table plain again.
LAYOUT_CHANGES = (DISTRIBUTE, "call fs_split_group('t', 1)", "call fs_isolate('t', '7')", "call fs_undistribute('{t}')")


def rows(connection, query):
    return connection.execute(query).fetchall()


def value(connection, expression):
    return rows(connection, f"select {expression}")[0][0]


def leaves(connection, table="t"):
    return [name for name, in rows(connection, f"select relid::regclass::text from pg_partition_tree('{table}') where isleaf and level > 0 order by 1")]


def hold_before_exchange(connection):
    """Returns a job that has copied all rows of `t`."""
    return rows(connection, "call fs_distribute('{t:k}', groups => 2, pause_before => 'exchange')")[0][0]


def start_postgresql(add_cleanup):
    """Returns the connection string of a new server."""
    server = PostgresServer(add_cleanup, settings={"fsync": False})
    server.start()
    # The environment of `postgres.run` has the port of a node.
    return server.connection_string() + " port=5432"


class Case(unittest.TestCase):
    """Each test has a database of its own, and the administrator's connection `sql`."""

    SETTINGS = {"FILESTORED_HISTORY_RETENTION": "15m"}
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys((1, 2, 3), cls.SETTINGS))
        cls.cluster = cls.database.cluster

    def setUp(self):
        self.name = f"d{next(self.numbers)}"
        self.connect("filestore").execute(f"create database {self.name}")
        self.sql = self.connect(self.name)

    def connect(self, database, node=1):
        return self.enterContext(postgres.connect(self.cluster, node, dbname=database, prepare_threshold=None))

    def acting_as(self, role):
        connection = self.connect(self.name, node=2)
        connection.execute(f"set role {role}")
        return connection

    def fails(self, state, statement, connection=None):
        with self.assertRaises(psycopg.Error, msg=statement) as caught:
            (connection or self.sql).execute(statement)
        self.assertEqual(caught.exception.sqlstate, state, f"{statement}: {caught.exception}")
        return caught.exception


class Names(Case):
    def test_copy_to_gives_all_rows_as_before(self):
        self.sql.execute(f"{ROWS}; alter table t add twice int generated always as (2 * v) stored; create role reader; grant select (k) on t to reader")
        reader = self.acting_as("reader")

        def copied(connection, source):
            with connection.cursor().copy(f"copy {source} to stdout") as copy:
                return sorted(copy.rows())

        before = copied(self.sql, "t"), copied(reader, "t (k)")
        self.assertEqual([len(part) for part in before], [20, 20])
        for change in LAYOUT_CHANGES:
            self.sql.execute(change)
            self.assertEqual((copied(self.sql, "t"), copied(reader, "t (k)")), before, change)
            with self.assertRaises(psycopg.errors.InsufficientPrivilege):
                copied(reader, "t")

    def test_errors_are_the_same_as_before(self):
        self.sql.execute("""
            create table parent (id int primary key); insert into parent values (1);
            create table t (k int primary key, u int not null check (u > 0), p int references parent, unique (k, u) deferrable);
            create table child (k int references t); insert into t values (1, 1, 1); insert into child values (1);
            create role writer; grant all on t, child, parent to writer""")
        writer = self.acting_as("writer")
        statements = {"insert into t values (1, 2, 1)": "23505", "insert into t values (2, null, 1)": "23502", "insert into t values (2, 0, 1)": "23514",
                      "insert into t values (2, 1, 9)": "23503", "delete from t": "23503", "delete from parent": "23503",
                      "insert into child values (9)": "23503"}

        def errors():
            raised = [self.fails(state, statement, writer) for statement, state in statements.items()]
            return [(error.diag.message_primary, error.diag.message_detail, error.diag.table_name, error.diag.constraint_name) for error in raised]

        before = errors()
        for change in LAYOUT_CHANGES:
            self.sql.execute(change)
            self.assertEqual(errors(), before, change)
            writer.execute("begin; set constraints t_k_u_key deferred; insert into t values (1, 1, 1) on conflict on constraint t_pkey do nothing; commit")

    def test_an_upsert_cannot_move_a_row_of_any_size(self):
        self.sql.execute("""
            create table t (k int primary key, v text); insert into t values (1, 'small');
            insert into t select 2, string_agg(md5(n::text), '') from generate_series(1, 10000) n""")
        self.sql.execute(DISTRIBUTE)
        self.sql.execute("call fs_isolate('t', '7')")
        for key in (1, 2):
            self.fails("0A000", f"insert into t values ({key}) on conflict (k) do update set k = 7")
            self.sql.execute(f"insert into t values ({key}) on conflict (k) do update set k = excluded.k")
        self.assertEqual(rows(self.sql, "select k, length(v) from t order by k"), [(1, 5), (2, 320000)])

    def test_reindex_runs_in_a_transaction_block_as_before(self):
        self.sql.execute(ROWS + "; create unique index by_v on t (v, k); create table by_hand (k int) partition by hash (k)")
        for change in LAYOUT_CHANGES:
            self.sql.execute(change)
            for end in ("rollback", "commit"):
                self.sql.execute(f"begin; update t set v = v + 1; reindex table t; reindex index by_v; {end}")
            self.assertEqual(value(self.sql, "count(*) from t where v > 0"), 20, change)
        self.sql.execute("begin")
        self.fails("25001", "reindex table by_hand")
        self.sql.execute("rollback")

    def test_a_trigger_sees_the_table(self):
        self.sql.execute(ROWS + """;
            create table log (entry text);
            create function note() returns trigger language plpgsql as $$ begin
                insert into log values (concat_ws(' ', tg_level, tg_table_schema, tg_table_name, tg_relid::regclass)); return null; end $$;
            create trigger each_row after insert on t for each row execute function note();
            create trigger each_statement after insert or delete on t execute function note()""")
        self.sql.execute(DISTRIBUTE)
        self.sql.execute("call fs_isolate('t', '21')")
        self.sql.execute(f"insert into t values (21); delete from {leaves(self.sql)[0]}")
        self.assertEqual(sorted(rows(self.sql, "table log")), [("ROW public t t",), ("STATEMENT public t t",), ("STATEMENT public t t",)])


class Only(Case):
    """ONLY does not leave out generated partitions."""

    def setUp(self):
        super().setUp()
        self.sql.execute("create table t (k int, v int); insert into t select n, n from generate_series(1, 20) n")
        for change in LAYOUT_CHANGES[:3]:
            self.sql.execute(change)

    def test_keys_and_constraints_are_enforced(self):
        self.sql.execute("create table parent (id int primary key); insert into parent select generate_series(1, 20)")
        cases = (("alter table only t add constraint c primary key (k)", "1, 2", "23505", "alter table only t drop constraint c"),
                 ("alter table only t add constraint c unique (k)", "1, 2", "23505", "alter table only t drop constraint c"),
                 ("create unique index c on only t (k)", "1, 2", "23505", "drop index c"),
                 ("alter table only t add constraint c check (v > 0)", "21, 0", "23514", "alter table only t drop constraint c"),
                 ("alter table only t add constraint c foreign key (v) references parent", "21, 21", "23503", "alter table only t drop constraint c"),
                 ("alter table only t alter v set not null", "21, null", "23502", "alter table only t alter v drop not null"))
        for change, row, state, undo in cases:
            self.sql.execute(change)
            self.assertEqual(value(self.sql, "count(*) from pg_index where not indisvalid"), 0, change)
            self.fails(state, f"insert into t values ({row})")
            self.sql.execute(undo)
            self.sql.execute(f"begin; insert into t values ({row}); rollback")

    def test_columns_change_in_all_partitions(self):
        for action in "add w int default 2", "drop column v", "rename w to x", "alter x type bigint":
            self.sql.execute(f"alter table only t {action}")
        self.assertEqual(rows(self.sql, "select * from t order by k"), [(k, 2) for k in range(1, 21)])

    def test_a_disabled_trigger_does_not_fire(self):
        self.sql.execute("""
            create function refuse() returns trigger language plpgsql as 'begin raise exception ''fired''; end';
            create trigger g before insert on t for each row execute function refuse()""")
        self.sql.execute("alter table only t disable trigger g")
        self.sql.execute("insert into t values (21, 21)")
        self.sql.execute("alter table only t enable trigger g")
        self.fails("P0001", "insert into t values (22, 22)")

    def test_queries_and_writes_find_all_rows(self):
        self.sql.execute("create view seen as select * from only t")
        for statement in ("select from only t", "table seen", "update only t set v = 1", "update seen set v = 2",
                          "merge into only t using generate_series(1, 20) n on k = n when matched then update set v = 3", "delete from only t"):
            self.assertEqual(self.sql.execute(statement).rowcount, 20, statement)

    def test_a_loaded_dump_has_each_row_once_and_an_ordinary_partitioned_table(self):
        self.sql.execute("alter table only t add primary key (k)")
        self.sql.execute("create view seen as select * from only t")
        dump = postgres.run(self.cluster, "pg_dump", "--no-owner", self.name)
        self.sql.execute(f"create database {self.name}_loaded")
        server = psycopg.conninfo.make_conninfo(**postgres.settings(self.cluster, dbname=f"{self.name}_loaded"))
        postgres.run(self.cluster, "psql", "-v", "ON_ERROR_STOP=1", "-d", server, data=dump)
        loaded = self.connect(f"{self.name}_loaded")
        self.assertEqual([value(loaded, f"count(*) from {source}") for source in ("t", "seen", "only t")], [20, 20, 0])
        self.fails("23505", "insert into t values (1, 1)", loaded)

    def test_truncate_and_lock_reach_the_partitions(self):
        other = self.connect(self.name, node=2)
        leaf = leaves(self.sql)[0]
        with self.sql.transaction(), other.transaction(force_rollback=True):
            self.sql.execute("lock table only t")
            self.fails("55P03", f"lock table {leaf} nowait", other)
        self.sql.execute("truncate only t")
        self.assertEqual(value(self.sql, "count(*) from t"), 0)


class Hints(Case):
    def setUp(self):
        super().setUp()
        self.sql.execute("create table t (k int primary key, v serial, up int references t); create unique index wide on t (k, v)")
        for change in LAYOUT_CHANGES[:3]:
            self.sql.execute(change)

    def in_all_partitions(self, expression):
        return rows(self.sql, f"select distinct {expression} from pg_partition_tree('t') join pg_class c on c.oid = relid")

    def test_the_replica_identity_reaches_the_partitions(self):
        identity = "relreplident::text, (select sum(indnatts) from pg_index where indrelid = c.oid and indisreplident)"
        for clause, expected in ("full", ("f", None)), ("using index wide", ("i", 2)), ("nothing", ("n", None)), ("default", ("d", None)):
            self.sql.execute(f"alter table t replica identity {clause}")
            self.assertEqual(self.in_all_partitions(identity), [expected], clause)

    def test_the_table_becomes_unlogged_with_its_partitions_and_sequences(self):
        for clause, letter in ("unlogged", "u"), ("logged", "p"):
            self.sql.execute(f"alter table t set {clause}")
            self.assertEqual(self.in_all_partitions("relpersistence::text"), [(letter,)], clause)
            self.assertEqual(value(self.sql, "relpersistence::text from pg_class where relname = 't_v_seq'"), letter, clause)


class Rights(Case):
    def test_a_partition_has_the_privileges_and_policies_of_its_table(self):
        self.sql.execute(ROWS + """;
            create role reader; create role narrow; create role stranger; create role everything in role pg_read_all_data;
            grant select on t to reader; grant select (k) on t to narrow; alter default privileges grant all on tables to stranger""")
        self.sql.execute(DISTRIBUTE)
        leaf = leaves(self.sql)[0]
        reader, narrow, stranger, everything = map(self.acting_as, ("reader", "narrow", "stranger", "everything"))
        self.sql.execute(f"grant all on {leaf} to stranger; grant select on all tables in schema public to reader")
        self.assertIsNone(value(self.sql, f"relacl from pg_class where oid = '{leaf}'::regclass"))
        for allowed in (reader, everything):
            self.assertEqual(sum(value(allowed, f"count(*) from {name}") for name in leaves(self.sql)), 20)
        reader.execute(f"begin; lock {leaf} in access share mode; commit")
        for connection, statement in ((stranger, f"table {leaf}"), (narrow, f"select v from {leaf}"), (reader, f"delete from {leaf}")):
            self.fails("42501", statement, connection)
        self.sql.execute("alter table t enable row level security; create policy few on t using (k < 3)")
        for restricted in (reader, everything):
            self.assertEqual(value(restricted, "count(*) from t"), 2)
            self.fails("42501", f"table {leaf}", restricted)

    def test_a_partition_changes_only_with_its_table(self):
        self.sql.execute(ROWS + "; create role heir; create schema other")
        self.sql.execute(DISTRIBUTE)
        leaf = leaves(self.sql)[0]
        for statement in (
                "drop table {}", "truncate {}", "alter table t detach partition {}", "alter table {} owner to heir", "alter table {} set schema other",
                "alter table {} enable row level security", "create policy p on {} using (true)", "create publication p for table {}",
                "create table child (k int references {})",
                "create trigger quiet before update on {} for each row execute function suppress_redundant_updates_trigger()"):
            self.fails("42809", statement.format(leaf))
        self.sql.execute("call fs_isolate('t', '7')")
        self.sql.execute("alter table t owner to heir; alter table t set schema other")
        placed = "select distinct relowner::regrole::text, relnamespace::regnamespace::text from pg_partition_tree('other.t') join pg_class on oid = relid"
        self.assertEqual(rows(self.sql, placed), [("heir", "other")])
        self.sql.execute("reassign owned by heir to current_user; drop role heir")
        self.sql.execute(f"truncate {leaves(self.sql, 'other.t')[0]}, other.t; drop table other.t")
        self.assertEqual(value(self.sql, "count(*) from pg_class where relnamespace = 'other'::regnamespace"), 0)

    def create_table_of(self, role):
        """Distributes `ROLE.t`. Its index fails unless the owner evaluates it."""
        self.sql.execute(f"create role {role}; create schema {role} authorization {role}")
        owner = self.acting_as(role)
        owner.execute(f"set search_path = {role}")
        owner.execute(ROWS + f""";
            create function checked(v int) returns int immutable language plpgsql as $$ begin
                if current_user <> '{role}' then raise 'evaluated as %', current_user; end if; return v; end $$;
            create index on t (checked(v))""")
        owner.execute(DISTRIBUTE)
        return owner

    def break_index(self, owner):
        # The final check of the cluster would report the index.
        self.addCleanup(owner.execute, "drop table t")
        owner.execute("create or replace function checked(v int) returns int immutable language plpgsql as $$ begin raise 'broken'; end $$")

    def test_a_table_of_another_owner_does_not_block_a_change_of_its_group(self):
        self.sql.execute(ROWS)
        self.sql.execute(DISTRIBUTE)
        self.break_index(self.create_table_of("spoiler"))
        before = leaves(self.sql, "spoiler.t")
        for change in ("call fs_isolate('t', '7')", "call fs_split_group('t', 1)"):
            (_, plan), = rows(self.sql, change)
            self.assertIn('role "spoiler"', " ".join(plan["warnings"]), change)
        self.assertEqual((len(leaves(self.sql)), leaves(self.sql, "spoiler.t")), (4, before))

    def test_the_tables_of_another_owner_follow_into_the_same_groups_with_their_owners_rights(self):
        self.sql.execute(ROWS)
        self.sql.execute(DISTRIBUTE)
        self.create_table_of("neighbour")
        for table in ("t", "neighbour.t"):
            self.sql.execute(f"call fs_split_group('{table}', 1)")
            self.sql.execute(f"call fs_isolate('{table}', '7')")
        names = leaves(self.sql)
        self.assertEqual(leaves(self.sql, "neighbour.t"), [f"neighbour.{name}" for name in names])
        for name in names:
            placed = f"select count(*), count(distinct colocation_group) from fs_table_sharding where table_name = '{name}'"
            self.assertEqual(rows(self.sql, placed), [(2, 1)], name)

    def test_a_failed_copy_names_the_table_and_its_owner(self):
        owner = self.create_table_of("careless")
        owner.execute("create table sound (k int primary key)")
        owner.execute("call fs_distribute('{sound:k}', groups => 2)")
        self.break_index(owner)
        error = self.fails("P0001", "call fs_split_group('careless.sound', 1)")
        self.assertEqual(error.diag.message_primary, 'could not copy table "careless.t" of role "careless": broken')
        self.assertIn("repeat the command", error.diag.message_hint)

    @marks.full
    def test_expiry_obeys_the_policies_and_statement_triggers_of_the_table(self):
        self.sql.execute("create role keeper; grant create on schema public to keeper")
        keeper = self.acting_as("keeper")
        keeper.execute("""
            create table t (k int primary key, until timestamptz) with (expiry_column = 'until');
            insert into t select n, 'infinity' from generate_series(1, 20) n;
            create table log (name text, k int);
            create function note() returns trigger language plpgsql as $$ begin
                insert into public.log select tg_table_name, k from gone; return null; end $$;
            create trigger noted after delete on t referencing old table as gone execute function note()""")
        self.sql.execute(DISTRIBUTE)
        keeper.execute("alter table t enable row level security, force row level security; create policy even on t using (k % 2 = 0)")
        self.sql.execute("update t set until = '2000-01-01'")
        self.cluster.wait(lambda: value(self.sql, "count(*) from t where k % 2 = 0") == 0, "the visible rows have expired")
        self.assertEqual(rows(self.sql, "select name, k from log order by k"), [("t", k) for k in range(2, 21, 2)])
        self.assertEqual(value(self.sql, "count(*) from t"), 10)


@marks.full
class Copies(Case):
    def test_a_template_in_the_middle_of_a_job_has_the_plain_table(self):
        self.sql.execute(ROWS)
        hold_before_exchange(self.sql)
        self.sql.close()
        self.connect("filestore").execute(f"create database {self.name}_copy template {self.name}")
        copy = self.connect(f"{self.name}_copy")
        self.assertEqual((leaves(copy), rows(copy, "table fs_rewrites")), ([], []))
        copy.execute("insert into t values (21); alter table t add w int")
        self.assertEqual((value(copy, "count(*) from t"), value(self.connect(self.name), "count(*) from t")), (21, 20))

    def test_the_past_can_be_read_across_each_exchange(self):
        self.sql.execute(ROWS + "; create role historian in role fs_history; grant select on t to historian")
        sums = {}
        for change in LAYOUT_CHANGES:
            self.sql.execute("update t set v = v + 1")
            sums[value(self.sql, "fs_last_commit()")] = value(self.sql, "sum(v) from t")
            self.sql.execute(change)
        historian = self.acting_as("historian")
        for point, total in sums.items():
            self.assertEqual(value(historian, f"sum(v) from fs_as_of(null::t, {point})"), total)
            historian.execute(f"set filestore.as_of = '@{point}'")
            self.assertEqual(value(historian, "sum(v) from t"), total)
            historian.execute("reset filestore.as_of")
        self.sql.execute("call fs_rewrite('t', 'ALTER v TYPE bigint')")
        self.fails("55000", f"select * from fs_as_of(null::t, {max(sums)})")

    def test_a_dump_loads_into_postgresql_and_filestore(self):
        self.sql.execute(ROWS + "; create index on t (v); create publication p for table t where (k > 3)")
        for change in LAYOUT_CHANGES[:3]:
            self.sql.execute(change)
        dump = postgres.run(self.cluster, "pg_dump", "--no-owner", self.name)
        self.sql.execute(f"create database {self.name}_loaded")
        own = psycopg.conninfo.make_conninfo(**postgres.settings(self.cluster, dbname=f"{self.name}_loaded"))
        for server in (start_postgresql(self.addCleanup), own):
            postgres.run(self.cluster, "psql", "-v", "ON_ERROR_STOP=1", "-d", server, data=dump)
            with psycopg.connect(server) as loaded:
                self.assertEqual(rows(loaded, "select sum(v), (select array_agg(tablename::text) from pg_publication_tables) from t"), [(210, ["t"])])


@marks.full
class RowAPI(Case):
    """These tests share the table `t` of the default database."""

    def setUp(self):
        self.sql = self.connect("filestore")
        self.sql.execute("drop table if exists t; create table t (k int generated by default as identity (start 100) primary key, v int)")
        self.table = self.database.client.on("t")

    def test_a_retry_is_replayed_across_each_exchange(self):
        sent = []

        def send(client, method, path, body):
            response = client.call(method, f"/v1/tables/t/rows{path}", body)
            return response.body, response.headers.get("etag")

        for number, change in enumerate((*LAYOUT_CHANGES, "call fs_rewrite('t', 'ALTER k TYPE bigint')")):
            for request in [("POST", "", {"v": number})] + [("PUT", f"/{key}", {"v": number}) for key in range(5, 9)]:
                client = self.table.using({"idempotency-key": str(uuid.uuid4())})
                sent.append((client, request, send(client, *request)))
            before = rows(self.sql, "select * from t order by k")
            self.sql.execute(change)
            for client, request, first in sent:
                self.assertEqual(send(client.via(2), *request), first, (change, request))
            self.assertEqual(rows(self.sql, "select * from t order by k"), before)

    def test_the_command_keeps_publications_expiry_leases_and_exports(self):
        self.sql.execute("""
            drop table t; create table t (k int primary key, v int, until timestamptz) with (expiry_column = 'until');
            insert into t select n, n from generate_series(1, 4) n; create publication one for table t; create publication every for all tables""")
        self.addCleanup(self.sql.execute, "drop publication one, every")
        lease = self.table.call("POST", "/v1/leases", {"ttl": "1h"}).json["id"]
        self.table.using({"fs-lease": lease}).put(5, 5)
        self.cluster.run_fscluster("distribute", "t:k", "--groups", "2")
        self.assertEqual(len(leaves(self.sql)), 2)
        self.assertEqual(rows(self.sql, "select pubname::text, tablename::text from pg_publication_tables order by 1"), [("every", "t"), ("one", "t")])
        self.table.put(6, 6)
        self.table.call("DELETE", f"/v1/leases/{lease}")
        self.sql.execute("update t set until = '2000-01-01' where k <= 2")
        self.cluster.wait(lambda: rows(self.sql, "select k from t order by k") == [(3,), (4,), (6,)], "the expired and the attached rows are deleted")
        with tempfile.TemporaryDirectory() as directory:
            self.cluster.run_fscluster("export", "t", f"{directory}/rows.ndjson")
            with open(f"{directory}/rows.ndjson") as lines:
                self.assertEqual(sorted(json.loads(line)["k"] for line in lines), [3, 4, 6])

    def test_attached_rows_end_with_their_lease_after_each_exchange(self):
        self.sql.execute("insert into t values (1, 1)")
        etag = 0
        for change in LAYOUT_CHANGES:
            lease = self.table.call("POST", "/v1/leases", {"ttl": "1h"}).json["id"]
            for key in range(5, 9):
                earlier, etag = etag, int(self.table.using({"fs-lease": lease}).put(key, 0).headers["etag"].strip('"'))
                self.assertGreater(etag, earlier)
            self.assertRaisesRegex(psycopg.Error, "lease", self.sql.execute, "call fs_rewrite('t', 'ALTER v TYPE bigint')")
            self.sql.execute(change)
            self.table.put(8, 1)
            self.table.call("DELETE", f"/v1/leases/{lease}")
            self.cluster.wait(lambda: rows(self.sql, "select k from t order by k") == [(1,), (8,)], f"the rows are deleted after {change}")

    def test_a_partition_takes_no_writes(self):
        self.sql.execute("insert into t values (1, 1)")
        self.sql.execute(DISTRIBUTE)
        self.assertRaises(Problem, self.table.on(value(self.sql, "tableoid::regclass::text from t")).put, 1, 2)
        self.assertEqual(rows(self.sql, "table t"), [(1, 1)])


def assert_is_distributed(case, connection, table):
    case.assertEqual(value(connection, f"sum(v) from {table}"), 210)
    with case.assertRaises(psycopg.errors.UniqueViolation) as caught:
        connection.execute(f"insert into {table} values (7)")
    case.assertEqual((caught.exception.diag.table_name, caught.exception.diag.constraint_name), (table, f"{table}_pkey"))
    case.assertEqual(len(leaves(connection, table)), 2)
    connection.execute(f"call fs_undistribute('{{{table}}}')")


@marks.full
class RestoresFromTheHistory(test_undo.Case):
    def test_a_table_comes_back_as_it_was_before_during_and_after_a_job(self):
        site = test_undo.Site(self.addCleanup)
        points = {"earlier": site.commit(ROWS)}
        job = hold_before_exchange(site.sql)
        points["during"] = site.commit("update t set v = v")
        site.sql.execute(f"call fs_resume_rewrite({job})")
        points["later"] = site.commit("update t set v = v")
        site.sql.execute("drop table t")
        for name, point in points.items():
            self.succeeds(site, "restore", "--table", "t", "--as", name, "--to", point)
        for name in ("earlier", "during"):
            site.sql.execute(f"alter table {name} add w int")
            self.assertEqual((leaves(site.sql, name), value(site.sql, f"sum(v) from {name}")), ([], 210))
        self.succeeds(site, "check")
        assert_is_distributed(self, site.sql, "later")


@marks.full
class RestoresFromBackups(test_restore.RestoreCase):
    def test_a_table_and_a_database_come_back_from_during_and_after_a_job(self):
        session = self.new_database("spread", ROWS)
        job = hold_before_exchange(session)
        self.create()
        self.assertIn("was being rewritten", self.restore("--database spread --table t --as during"))
        self.restore("--database spread --as spread_copy")
        for connection, table in ((session, "during"), (self.connect("spread_copy"), "t")):
            connection.execute(f"alter table {table} add w int")
            self.assertEqual((leaves(connection, table), value(connection, f"sum(v) from {table}")), ([], 210))
        session.execute(f"call fs_resume_rewrite({job})")
        self.create()
        self.restore("--database spread --table t --as later")
        assert_is_distributed(self, session, "later")
