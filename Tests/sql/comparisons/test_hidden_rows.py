"""Changing the values of hidden rows changes no result and no error, except through a leakproof condition, as in PostgreSQL.

The reader can make each policy fail, by a setting. An error would then show that a hidden row has matched the reader's condition.
"""

import concurrent.futures
import itertools
import time
import unittest

import psycopg

import marks
import postgres
import reference
from client import Database

SETTING = "current_setting('app.tenant')::int"
POLICIES = {
    "plain": f"tenant = {SETTING}",
    "once": f"tenant = (select {SETTING}) and id > 0",
    "stable": "tenant = app_tenant()",
    "routine": "is_mine(tenant)",
    "either": f"tenant = 0 or tenant = {SETTING}",
    "member": f"exists (select from members m where m.tenant = TABLE.tenant and m.tenant = {SETTING})",
    "listed": f"tenant in (select tenant + 0 * {SETTING} from members where tenant = 1)",
    "divided": "100 / (7 - tenant) = 16",
}
TABLES = ("bare", "indexed", "parted")
COLUMNS = "(id int, tenant int, pay numeric, name text, words tsvector, tags int[], facts jsonb, mood mood, day date)"
# Each of these matches only the first version of the hidden row.
CONDITIONS = [
    "pay > 424241", "pay = 424242", "pay in (424242, 424243)", "pay > 424241 or pay < 0", "pay > (select 424241)", "pay + 1 > 424242",
    "name like 'zeb%'", "name like '%ebra%'", "name ~ '^zeb'", "name % 'zebra'", "lower(name) = 'zebra'", "words @@ 'zebra'",
    "tags @> '{9}'", "tags = '{9}'", "facts ? 'zebra'", "mood = 'sad'", "424241 < pay", "id > 0 and pay > 424241"]
QUERIES = [f"select id from TABLE where {condition}" for condition in CONDITIONS] + [
    "select count(*), max(id) from TABLE where pay > 424241",
    "select id from TABLE where name like 'zeb%' order by id limit 1",
    "select id from (select id, pay > 424241 as rich from TABLE) s where rich",
    "select t.id from guesses g join TABLE t on t.pay = g.pay",
    "select t.id from guesses g join TABLE t on t.pay between g.pay and g.pay + 1",
    "select (select count(*) from TABLE t where t.pay = g.pay) from guesses g",
    "select id from TABLE where pay in (select pay from guesses)",
    "update TABLE set day = day where pay > 424241 returning id",
    "select id from TABLE where pay > 424241 for update"]
HIDDEN = ["424242, 'zebra', 'zebra', '{9}', '{\"zebra\": 1}', 'sad', '2031-01-01'", "0, 'ant', 'ant', '{1}', '{}', 'fine', '2001-01-01'"]

SCHEMA = f"""
    create extension pg_trgm; create type mood as enum ('fine', 'sad');
    create function app_tenant() returns int stable language plpgsql as $$ begin return {SETTING}; end $$;
    create function is_mine(t int) returns bool stable language plpgsql as $$ begin return t = {SETTING}; end $$;
    create function breaking() returns bool stable language plpgsql as $$ begin return set_config('app.tenant', 'x', true) = 'x'; end $$;
    create table members as select 1 as tenant union select 7; create table guesses as select 424242::numeric as pay;
    create table bare {COLUMNS}; create table indexed {COLUMNS}; create table parted {COLUMNS} partition by range (pay);
    create table poor partition of parted for values from (0) to (1000); create table rich partition of parted default;
    create index on indexed (pay); create index on indexed (name); create index on indexed (lower(name)); create index on indexed (id);
    create index on indexed (mood); create index on indexed (day); create index on indexed using gin (name gin_trgm_ops);
    create index on indexed using gin (words); create index on indexed using gin (tags); create index on indexed using gin (facts);
    insert into bare select n, 1, n, 'own', 'own', '{{}}', '{{}}', 'fine', '2000-01-01' from generate_series(1, 3) n;
    insert into indexed table bare; insert into parted table bare;"""


def definitions():
    """Gives each policy a role and a security barrier view of its own."""
    yield SCHEMA
    for name, policy in POLICIES.items():
        yield f"create role {name};"
        yield f"create view {name}_view with (security_barrier) as select * from indexed where {policy.replace('TABLE', 'indexed')};"
        for table in TABLES:
            yield f"create policy {name} on {table} to {name} using ({policy.replace('TABLE', table)});"
    yield from (f"alter table {table} enable row level security;" for table in TABLES)
    yield "grant select, update on all tables in schema public to public; set enable_seqscan = off"


def connect(address):
    return psycopg.connect(address, autocommit=True, prepare_threshold=None)


def outcome(session, query):
    try:
        return sorted(session.execute(query).fetchall())
    except psycopg.DatabaseError as error:
        return error.sqlstate


def hide(session, values):
    session.execute("reset role;" + "".join(f"delete from {table} where id = 9; insert into {table} values (9, 7, {values});" for table in TABLES))


def outcomes(session, values, tenant):
    hide(session, values)
    found = {}
    for name in POLICIES:
        session.execute(f"set role {name}; set app.tenant = '{tenant}'")
        for table, query in itertools.product([*TABLES, f"{name}_view"], QUERIES):
            found[name, query.replace("TABLE", table)] = outcome(session, query.replace("TABLE", table))
    return found


class HiddenRows(unittest.TestCase):
    maxDiff = 4000

    @classmethod
    def setUpClass(cls):
        cls.addresses = [postgres.connection_string(Database(cls.addClassCleanup).cluster), reference.start(cls.addClassCleanup)]
        cls.session, cls.reference = (cls.enterClassContext(connect(address)) for address in cls.addresses)
        for session in (cls.session, cls.reference):
            session.execute("".join(definitions()))

    def test_no_error_depends_on_a_hidden_value(self):
        def revealing(session):
            first, second = (outcomes(session, values, "x") for values in HIDDEN)
            return [case for case in first if first[case] != second[case]]

        # PostgreSQL prunes partitions with any condition, and so reveals which partition has a row.
        self.assertEqual([case for case in revealing(self.reference) if "parted" not in case[1]], [], "PostgreSQL")
        self.assertEqual(revealing(self.session), [])

    def test_the_visible_rows_are_those_of_postgres(self):
        for session in (self.session, self.reference):
            hide(session, HIDDEN[0])
        for name in POLICIES.keys() - {"divided"}:
            for table, tenant in itertools.product([*TABLES, f"{name}_view"], (1, 7)):
                script = f"set role {name}; set app.tenant = {tenant}"
                for query in ("select id from TABLE where pay > 1 and name like '%'", "select count(*), sum(pay) from TABLE where pay > 1",
                              "select t.id from guesses g join TABLE t on t.pay <= g.pay where t.id = 3 + 6 * length('a')"):
                    found = [outcome(one.execute(script).connection, query.replace("TABLE", table)) for one in (self.session, self.reference)]
                    self.assertEqual(*found, (name, table, tenant, query))

    def test_a_setting_that_changes_during_a_scan_shows_nothing(self):
        query = "select id from indexed where pay > 2 and breaking()"
        found = []
        for values in HIDDEN:
            hide(self.session, values)
            with self.session.transaction():
                self.session.execute(f"set local role plain; set local app.tenant = 1; declare c cursor for {query}")
                found.append([outcome(self.session, "fetch 1 from c"), outcome(self.session, "fetch all from c")])
        self.assertEqual(found, [[[(3,)], []]] * 2)

    @marks.observes("plans")
    def test_which_conditions_choose_an_index(self):
        def uses_index(policy, condition):
            self.session.execute(f"set role {policy}; set app.tenant = 1")
            return any("Index Cond" in line for line, in self.session.execute(f"explain select id from indexed where {condition}"))

        for condition in ("pay > 424241", "name like 'zeb%'", "lower(name) = 'zebra'", "words @@ 'zebra'"):
            self.assertEqual([uses_index(policy, condition) for policy in ("plain", "stable", "routine", "either")], [True, True, False, False])
        for policy, condition in itertools.product(POLICIES, ("id = 2", "name = lower(current_user)", "day > current_date - 7")):
            self.assertTrue(uses_index(policy, condition), (policy, condition))

    def test_no_expression_sees_a_row_that_was_hidden_during_a_wait(self):
        queries = [
            "select id from TABLE t left join guesses g on seen(t.name) where id = 9 for update of t",
            "select id, s.* from TABLE t, lateral (select seen(t.name)) s where id = 9 for update of t",
            "select id, s.* from TABLE t left join lateral (select seen(t.name) from guesses) s on true where id = 9 for share of t",
            "select id from (select * from TABLE) t left join guesses g on seen(t.name) where id = 9 for update of t",
            "select id from TABLE where id = 9 and seen(name) for update",
            "update TABLE set day = day where id = 9 and seen(name) returning id"]
        for address in self.addresses:
            writer, reader, observer = (self.enterContext(connect(address)) for _ in range(3))
            writer.execute("""create function seen(name text) returns bool stable language plpgsql as $$
                              begin raise notice '%', name; return true; end $$""")
            notices = set()
            reader.add_notice_handler(lambda notice: notices.add(notice.message_primary))
            reader.execute("set role plain; set app.tenant = 7")
            for table, query in itertools.product(("indexed", "parted"), queries):
                hide(writer, HIDDEN[1])
                notices.clear()
                with concurrent.futures.ThreadPoolExecutor() as pool, writer.transaction():
                    writer.execute(f"update {table} set tenant = 8, name = 'zebra' where id = 9")
                    result = pool.submit(outcome, reader, query.replace("TABLE", table))
                    while not result.done() and not observer.execute("select from pg_locks where not granted").fetchall():
                        time.sleep(0.005)
                with self.subTest(address=address.split()[0], table=table, query=query):
                    self.assertEqual((result.result(), notices - {"ant"}), ([], set()))

    @marks.observes("plans", "execution")
    def test_explain_shows_no_work_for_the_hidden_rows_of_a_function(self):
        def explained(statement):
            return [line for line, in self.session.execute(f"explain (analyze, buffers, timing off, summary off) {statement}")]

        self.session.execute("""reset role;
            create function rich() returns bigint language plpgsql as $$ begin return (select sum(id) from indexed where pay > 424241); end $$""")
        found = []
        for values in HIDDEN:
            hide(self.session, values)
            self.assertIn("Buffers", str(explained("select rich()")))
            self.session.execute("set role plain; set app.tenant = 1")
            found.append(explained("select rich()"))
            self.assertIn("Buffers", str(explained("table guesses")))
        self.assertEqual(*found)
        self.assertNotIn("Buffers", str(found))

    def test_the_partition_of_a_row_needs_select_on_the_whole_table(self):
        for session in (self.reference, self.session):
            session.execute("""reset role; create role clerk;
                create table staff (id int, grade text) partition by list (grade); create table others partition of staff default;
                create table people (id int); create table patients () inherits (people);
                insert into staff values (1, 'a'); insert into patients values (1); grant select (id), update on staff, people to clerk;
                set role clerk""")
            queries = ["select tableoid from TABLE", "select id from TABLE t where t.tableoid > 0", "update TABLE set id = 1 returning tableoid",
                       "select t.tableoid from guesses left join TABLE t on true"]
            for table in ("staff", "people"):
                self.assertEqual(outcome(session, f"select id from {table}"), [(1,)])
                self.assertEqual([outcome(session, query.replace("TABLE", table)) for query in queries], ["42501"] * len(queries))

    def test_maintain_shows_no_row_in_the_detail_of_an_error(self):
        def detail(statement):
            with self.assertRaises((psycopg.DataError, psycopg.IntegrityError)) as caught:
                self.session.execute(statement)
            return caught.exception.diag.message_detail or ""

        self.session.execute("""reset role; create role janitor;
            create function ratio(n int) returns int immutable language plpgsql as $$ begin return n; end $$;
            create table kept as select 0 as n, 'zebra'::text as name; create index on kept (ratio(n));
            create materialized view names as select name from kept; create unique index on names (name); insert into kept table kept;
            create or replace function ratio(n int) returns int immutable language plpgsql as $$ begin return 1 / n; end $$;
            create function slot(n int) returns int immutable language plpgsql as $$ begin return n; end $$;
            create table booked (n int, name text, exclude (slot(n) with =, name with =)); insert into booked values (1, 'zebra'), (2, 'zebra');
            create or replace function slot(n int) returns int immutable language plpgsql as $$ begin return 0; end $$;
            create table noted (name text check (name = ''));
            create function note(name text) returns text language sql as 'insert into public.noted values (name) returning name';
            create materialized view notes as select note(name) from kept with no data;
            grant maintain on kept, names, booked, notes to janitor; grant select on notes to janitor""")
        # The new definitions of the functions have damaged these tables.
        self.addCleanup(self.session.execute, "reset role; drop table kept, booked cascade")
        for statement in ("reindex table kept", "reindex table booked", "refresh materialized view names", "refresh materialized view notes"):
            with self.subTest(statement):
                self.session.execute("reset role")
                self.assertIn("zebra", detail(statement))
                self.session.execute("set role janitor")
                self.assertEqual(detail(statement), "")
