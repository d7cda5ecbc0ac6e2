"""The catalogs of SQL stay within their memory, and a database that is over its limit can still drop objects."""

import concurrent.futures
import re

import psycopg

import marks
import test_limits

MIB = 1 << 20
TEXT = "repeat('x', 200000)"
# Each has a number for %s, and a large text for %L.
LARGE_DEFINITIONS = {
    "function": "create function o%s() returns text language sql as %L",
    "view": "create view o%s as select %L::text",
    "default": "create domain o%s as text default %L",
    "comment": "create sequence o%1$s; comment on sequence o%1$s is %2$L",
}


class CatalogCase(test_limits.NodeCase):
    # Definitions get 4 MiB, and statistics and the access policy 2 MiB each.
    SMALL = {"FILESTORED_MEMORY": "128MiB", "FILESTORED_CATALOG_MEMORY": "8MiB", "FILESTORED_CORES": "1"}

    def create_owner(self, user, *databases):
        admin = self.connect()
        admin.execute(f"create user {user}")
        for database in databases:
            admin.execute(f"create database {database} owner {user}")

    def login(self, user, database):
        connection = self.connect(user=user, password=self.cluster.make_token(user), dbname=database)
        connection.execute("set check_function_bodies = off")
        return connection

    def define(self, connection, template, numbers, text=TEXT):
        """Commits each definition. Returns [] or the SQLSTATE of the first that fails."""
        return self.outcome(connection, f"""do $$ begin for i in {numbers.start}..{numbers.stop - 1} loop
            execute format('{template}', i, {text}); commit; end loop; end $$""")

    def gauge(self, name):
        return self.cluster.metric(1, f"filestore_sql_{name}_bytes")

    def peak_memory(self):
        with open(f"/proc/{self.cluster.processes[1].pid}/status") as status:
            return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) << 10

    def restart(self, **settings):
        self.cluster.stop(1)
        self.cluster.settings[1] = settings
        self.cluster.start(1)
        self.cluster.wait_ready(1)


class Definitions(CatalogCase):
    def setUp(self):
        self.start(**self.SMALL)
        self.create_owner("eve", "full_one")
        self.eve = self.login("eve", "full_one")

    def test_each_kind_of_definition_is_limited_and_other_databases_continue(self):
        self.create_owner("bob", "other")
        bob = self.login("bob", "other")
        for kind, template in LARGE_DEFINITIONS.items():
            with self.subTest(kind):
                self.eve.execute("create schema s; set search_path = s")
                self.assertEqual(self.define(self.eve, template, range(40)), "53200")
                self.assertTrue(3 * MIB < self.gauge("definitions") <= self.gauge("definitions_limit") == 4 * MIB)
                self.assertEqual(self.define(bob, template.replace(" o%", f" {kind}%"), range(1)), [])
                self.eve.execute("drop schema s cascade")

    def test_the_error_says_what_to_do_and_a_savepoint_recovers_from_it(self):
        self.assertEqual(self.define(self.eve, LARGE_DEFINITIONS["function"], range(40)), "53200")
        create = f"create function g() returns text language sql as '{'x' * 200000}'"
        self.eve.execute("begin; savepoint s")
        with self.assertRaises(psycopg.errors.OutOfMemory) as caught:
            self.eve.execute(create)
        self.assertIn("Drop unused objects", caught.exception.diag.message_hint)
        self.eve.execute(f"rollback to s; drop function o0; {create}; commit")

    def test_concurrent_transactions_cannot_exceed_the_limit_together(self):
        sessions = [self.login("eve", "full_one") for _ in range(2)]
        for number, session in enumerate(sessions):
            session.execute("begin")
            for function in range(12):
                session.execute(f"create function f{number}_{function}() returns text language sql as '{'x' * 200000}'")
        self.assertEqual([self.outcome(session, "commit") for session in sessions], [[], "53200"])

    def test_sessions_cannot_retain_old_versions_without_limit(self):
        holders = []
        outcome = []
        while outcome == []:
            self.assertLess(len(holders), 10)
            self.eve.execute("drop schema if exists s cascade; create schema s; set search_path = s")
            outcome = self.define(self.eve, LARGE_DEFINITIONS["function"], range(17))
            holders.append(self.login("eve", "full_one"))
            holders[-1].execute("begin isolation level repeatable read; select count(*) from pg_namespace")
        self.assertEqual(outcome, "53200")
        self.assertGreater(len(holders), 2)
        for holder in holders:
            holder.close()
        self.cluster.wait(lambda: self.gauge("catalog_memory") < 8 * MIB, "the old versions are released")
        self.assertEqual(self.define(self.eve, LARGE_DEFINITIONS["function"], range(20, 22)), [])

    def test_replacements_of_the_same_size_cannot_retain_old_versions_without_limit(self):
        self.connect().execute("create schema eve authorization eve")
        eve = self.login("eve", "filestore")
        replace = LARGE_DEFINITIONS["function"].replace("create", "create or replace")
        holders = []
        while (outcome := self.define(eve, replace, range(17), f"repeat('{len(holders)}', 200000)")) == []:
            self.assertLess(len(holders), 9)
            holders.append(self.login("eve", "filestore"))
            holders[-1].execute("begin isolation level repeatable read; select count(*) from pg_namespace")
        self.assertEqual(outcome, "53200")
        self.assertEqual(self.outcome(eve, "drop function o0"), [])

    def test_the_reserve_for_small_changes_does_not_limit_truncate_or_a_superuser(self):
        self.eve.execute("create table t (k int)")
        self.assertEqual(self.define(self.eve, LARGE_DEFINITIONS["function"], range(40)), "53200")
        self.assertEqual(self.define(self.eve, LARGE_DEFINITIONS["function"], range(100, 300), "repeat('x', 4000)"), "53200")
        lengthen = "comment on function o%s is %L"
        for step in (400, 1):
            longer = f"concat(obj_description('o0'::regproc), repeat('x', {step}))"
            self.assertEqual(self.define(self.eve, lengthen.replace("o%s", "o0 /* %s */"), range(2000), longer), "53200")
        rename = "alter table t rename to a_much_longer_name_than_before"
        self.assertEqual(self.outcome(self.eve, rename), "53200")
        self.assertEqual(self.outcome(self.connect(dbname="full_one"), rename), [])
        self.assertEqual(self.outcome(self.eve, "truncate a_much_longer_name_than_before"), [])

    def test_many_databases_of_one_owner_affect_only_that_owner(self):
        names = [f"mine{number}" for number in range(5)]
        self.create_owner("greedy", *names)
        sessions = [self.login("greedy", name) for name in names]
        outcomes = [self.define(session, LARGE_DEFINITIONS["function"], range(17)) for session in sessions]
        self.assertEqual(outcomes, [[], [], [], "53200", "53200"])
        self.assertEqual(self.define(self.eve, LARGE_DEFINITIONS["function"], range(17)), [])

        # The catalogs that no session uses are evicted, and are loaded again on demand.
        for session in sessions[:3]:
            session.close()
        self.cluster.wait(lambda: self.define(sessions[3], LARGE_DEFINITIONS["function"], range(1)) == [], "there is space")
        self.assertLessEqual(self.gauge("catalog_memory"), 9 * MIB)
        functions = "select count(*) from pg_proc where pronamespace = 'public'::regnamespace"
        self.assertEqual(self.outcome(self.login("greedy", names[0]), functions), [(17,)])

    def test_the_session_pays_for_temporary_definitions(self):
        template = LARGE_DEFINITIONS["function"].replace(" o%s", " pg_temp.o%s")
        self.assertEqual(self.define(self.eve, template, range(10)), [])
        self.assertGreater(self.gauge("memory"), 3.5 * MIB)
        self.assertEqual(self.define(self.eve, template, range(10, 100)), "53200")
        self.eve.execute("discard temp")
        self.assertEqual(self.define(self.eve, template, range(1)), [])

    def test_statistics_lose_their_histograms_and_leave_the_space_of_definitions(self):
        columns = ", ".join(f"md5((g * {number})::text) c{number}" for number in range(1, 31))
        for table in range(4):
            self.eve.execute(f"create table t{table} as select {columns} from generate_series(1, 120) g; analyze t{table}")
        warnings = []
        self.eve.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        self.eve.execute("create table t9 as select * from t0; analyze t9")
        self.assertEqual(len(warnings), 1)
        self.assertIn("no histograms", warnings[0])
        self.assertEqual(self.outcome(self.eve, "select reltuples from pg_class where relname = 't9'"), [(120,)])
        self.assertLess(self.gauge("catalog_memory"), 3 * MIB)
        self.assertEqual(self.define(self.eve, LARGE_DEFINITIONS["function"], range(17)), [])

    def test_one_role_cannot_use_up_the_space_for_roles_and_privileges(self):
        self.create_owner("bob", "other")
        for scope, outcome in (("", []), ("in database other", "53200")):
            settings = [f"alter role eve {scope} set my.setting{number} = '{'x' * 8000}'" for number in range(40)]
            self.assertEqual(self.outcome(self.connect(), ";".join(settings)), outcome)
        self.login("bob", "other").execute("create table t (k int); grant select on t to eve; alter role bob set work_mem = '1MB'")
        self.assertTrue(MIB / 2 < self.gauge("access_policy") < MIB)


class OverTheLimit(CatalogCase):
    """The definitions were written when the node had more memory."""

    def fill(self, count, text):
        self.start(FILESTORED_MEMORY="2GiB", FILESTORED_CATALOG_MEMORY="1GiB", FILESTORED_CORES="2")
        self.create_owner("eve", "large")
        eve = self.login("eve", "large")
        eve.execute("create table t (k int primary key, v int); create index i on t (v)")
        self.assertEqual(self.define(eve, LARGE_DEFINITIONS["function"], range(count), text), [])
        eve.close()

    def test_the_owner_can_use_the_database_and_drop_objects(self):
        self.fill(60, TEXT)
        self.restart(**self.SMALL)
        eve = self.login("eve", "large")
        self.assertEqual(self.outcome(eve, "insert into t values (1, 2) returning v"), [(2,)])
        self.assertEqual(self.outcome(eve, "create table u ()"), "53200")
        self.assertEqual(self.outcome(eve, "select length(prosrc) from pg_proc where proname = 'o7'"), [(200000,)])
        eve.execute("alter function o1 rename to a_much_longer_name; truncate t; drop index i; alter table t drop v")
        self.connect(dbname="large").execute("drop function a_much_longer_name")
        self.assertEqual(self.define(eve, "drop function o%s", range(10, 60)), [])
        self.assertEqual(self.outcome(eve, "create table u ()"), [])

    @marks.full
    def test_all_sessions_and_lanes_load_one_copy(self):
        self.fill(300, "repeat('x', 450000)")
        size = 300 * 450000
        self.restart(FILESTORED_MEMORY="192MiB", FILESTORED_CORES="2")
        before = self.peak_memory()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            counts = list(pool.map(lambda _: self.outcome(self.login("eve", "large"), "select count(*) from t"), range(8)))
        self.assertEqual(counts, [[(0,)]] * 8)
        self.assertTrue(size < self.gauge("catalog_memory") < 1.1 * size)
        # The page cache takes 64 MiB.
        self.assertLess(self.peak_memory() - before, 1.5 * size + 64 * MIB)
