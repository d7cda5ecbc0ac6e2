"""No statement can take a node down: its depth and its memory are limited. A node that dies anyway logs where."""

import json
import os
import random
import re
import signal
import subprocess
import unittest

import psycopg

import postgres
from cluster import FILESTORED, Cluster, free_ports

MIB = 1 << 20


class NodeCase(unittest.TestCase):
    """Each test has a node of its own, because a failure can end the process."""

    def start(self, **settings):
        self.cluster = Cluster("limits", ports=free_ports(1))
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings[1] = {"FILESTORED_MEMORY": "512MiB", "SWIFT_BACKTRACE": "enable=no", **settings}
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.process = self.cluster.processes[1]

    def connect(self, **changes):
        connection = postgres.connect(self.cluster, prepare_threshold=None, **changes)
        self.addCleanup(connection.close)
        return connection

    def outcome(self, connection, statement, parameters=None):
        """Returns the rows or the SQLSTATE. Fails if the connection is lost."""
        try:
            cursor = connection.execute(statement, parameters)
            return cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            self.assertFalse(connection.closed, f"{statement[:200]}\n{self.cluster.log_end(1)}")
            return error.sqlstate


# Each wraps an integer expression in one more level, and keeps its value.
WRAPPERS = ["{}+0", "abs({})", "({})::int8::int4", "coalesce({},0)", "case when true then {} end", "(array[{}])[1]", "(row({})).f1"]
# Each is a query that passes on the value 1 from the column x of `source`, through a deep expression.
LINKS = {
    "scalar subquery": lambda source, wrap: f"select {wrap(f'(select x from {source})')} x",
    "from": lambda source, wrap: f"select {wrap('x')} x from {source}",
    "limit": lambda source, wrap: f"select {wrap('x')} x from {source} order by 1 limit 1",
    "aggregate": lambda source, wrap: f"select {wrap('max(x)')} x from {source}",
    "window": lambda source, wrap: f"select {wrap('max(x) over ()')} x from {source}",
    "join": lambda source, wrap: f"select s.x from one left join {source} s on one.x = {wrap('s.x')}",
    "set operation": lambda source, wrap: f"select {wrap('x')} x from {source} union select 1",
    "exists": lambda source, wrap: f"select x from one where exists (select from {source} s where {wrap('s.x')} = one.x)",
    "in": lambda source, wrap: f"select x from one where x in (select {wrap('x')} from {source})",
}


def wrapper(template, depth):
    def wrap(expression):
        for _ in range(depth):
            expression = template.format(expression)
        return expression

    return wrap


def with_chain(links):
    """Returns a query with one common table for each link, each of which reads the previous one."""
    tables = [f"c{number + 1} as ({link(f'c{number}')})" for number, link in enumerate(links)]
    return f"with c0 as (select x from one), {', '.join(tables)} select x from c{len(links)}"


def nested_chain(links):
    """Returns a query in which each link contains the previous one."""
    query = "select x from one"
    for link in links:
        query = f"with previous as ({query}) {link('previous')}"
    return query


class DeepStatements(NodeCase):
    """Statements whose parts are each within the limits on nesting and on relations, but which multiply them."""

    def setUp(self):
        self.start(FILESTORED_MEMORY="2GiB")
        self.connection = self.connect()
        self.connection.execute("create table one (x int primary key); insert into one values (1)")

    def check(self, statement):
        """Returns whether the statement ran. Its only value is 1."""
        outcome = self.outcome(self.connection, statement)
        self.assertIn(outcome, ([(1,)], "54001"), statement[:300])
        explained = self.outcome(self.connection, "explain " + statement)
        self.assertEqual(explained == "54001", outcome == "54001", statement[:300])
        return outcome != "54001"

    def chain(self, kind, length, depth, template=WRAPPERS[0]):
        return [lambda source: LINKS[kind](source, wrapper(template, depth))] * length

    def view_chain(self, name, links):
        """Creates views until one is too deep, and returns a query of the last."""
        source = "one"
        for number, link in enumerate(links):
            outcome = self.outcome(self.connection, f"create view {name}_{number} as {link(source)}")
            if outcome == "54001":
                break
            self.assertEqual(outcome, [])
            source = f"{name}_{number}"
        return f"select x from {source}"

    def test_a_chain_of_common_tables_is_limited_as_a_whole(self):
        self.assertTrue(self.check(with_chain(self.chain("scalar subquery", 10, 300))))
        self.assertFalse(self.check(with_chain(self.chain("scalar subquery", 100, 300))))

    def test_a_chain_of_views_is_limited_as_a_whole(self):
        self.check(self.view_chain("v", self.chain("scalar subquery", 12, 900)))
        self.assertEqual(self.outcome(self.connection, "select * from v_11"), "42P01")

    def test_long_chains_of_every_kind(self):
        for kind in LINKS:
            with self.subTest(kind):
                self.assertTrue(self.check(with_chain(self.chain(kind, 40, 2))))

    def test_nested_set_returning_calls(self):
        self.assertFalse(self.check(with_chain(self.chain("from", 20, 300, "generate_series(1,{})"))))

    def test_projections_that_double_an_expression_are_not_inlined(self):
        source = "one"
        for _ in range(60):
            source = f"(select x * x as x from {source}) s"
        self.assertTrue(self.check(f"select s.x from one join {source} on s.x = one.x"))

    def test_generated_chains(self):
        generator = random.Random(1)
        for case in range(40 if os.environ.get("FS_LONG") else 4):
            with self.subTest(case):
                length = generator.choice([5, 30, 150])
                depth = generator.choice([10, 1500 // length])
                links = [self.chain(generator.choice(list(LINKS)), 1, depth, generator.choice(WRAPPERS))[0] for _ in range(length)]
                self.check(with_chain(links))
                self.check(self.view_chain(f"v{case}", links[:10]))
                self.check(nested_chain(links[:30]))


def large(seed, kilobytes=16000):
    """Returns an expression whose value counts as this size. Its elements share their storage, so a failing test takes no more."""
    return f"array_fill(rpad({seed}::text, 1000), array[{kilobytes}])"


class RetainedMemory(NodeCase):
    """Each test keeps several times what the node allows SQL, about 130 MiB, unless it is stopped."""

    def setUp(self):
        self.start()
        self.connection = self.connect()

    def assert_refused(self, count, step):
        """Checks that one of `count` steps fails with 53200, and that the memory is available again after DISCARD ALL."""
        with self.assertRaises(psycopg.errors.OutOfMemory):
            for number in range(count):
                step(number)
        self.connection.execute("rollback")
        self.connection.execute("discard all")
        self.connection.execute(f"declare c cursor with hold for select {large(0)} from generate_series(1, 2)")

    def test_constants_of_cursors(self):
        self.assert_refused(20, lambda n: self.connection.execute(
            f"declare c{n} cursor with hold for select {large(n)}"))

    def test_first_rows_of_cursors(self):
        self.assert_refused(20, lambda n: self.connection.execute(
            f"declare c{n} cursor with hold for select {large('g')} from generate_series(1, 1) g"))

    def test_parameters_of_cursors(self):
        self.assert_refused(30, lambda n: self.connection.execute(
            f"declare c{n} cursor with hold for select octet_length(%b)", [bytes(10 * MIB)]))

    def test_constants_of_prepared_statements(self):
        self.assert_refused(250, lambda n: self.connection.execute(
            f"prepare p{n} as select {large(n, 900)} where random() < 0; execute p{n}"))

    def test_constants_of_one_statement(self):
        calls = ", ".join(large(n) for n in range(20))
        self.assert_refused(1, lambda _: self.connection.execute(f"select {calls} where random() < 0"))

    def test_settings_in_savepoints(self):
        self.connection.execute("begin")
        self.connection.execute("select set_config('app.v' || g, repeat('x', 8000), false) from generate_series(1, 100) g")
        self.assert_refused(200, lambda n: self.connection.execute(
            f"savepoint s{n}; select set_config('app.v1', '{n}', false)"))

    def test_large_plans_of_recent_queries_are_not_kept(self):
        for number in range(16):
            self.connection.execute(f"select {large(number)} where random() < 0")

    def test_a_superuser_can_list_and_end_the_sessions_that_hold_all_memory(self):
        self.connection.execute("create user greedy")
        token = self.cluster.make_token("greedy")
        sessions = [self.connect(user="greedy", password=token) for _ in range(100)]
        # The list of these sessions and their queries needs more memory than every session gets for free.
        for session in sessions:
            session.execute("select " + ", ".join(["current_user"] * 70))
        for size in (4 * MIB, MIB // 8):
            with self.assertRaises(psycopg.errors.OutOfMemory):
                for number in range(200):
                    sessions[0].execute(f"declare c{size}_{number} cursor with hold for select octet_length(%b)", [bytes(size)])
        self.assertEqual(self.outcome(sessions[1], "select count(*) from pg_stat_activity"), "53200")
        end = "select count(pg_terminate_backend(pid)) from pg_stat_activity where usename = 'greedy'"
        self.assertEqual(self.outcome(self.connection, end), [(100,)])


class FatalSignals(NodeCase):
    def die_of(self, number):
        """Returns the report's line of the log. Other threads may have written lines after it."""
        self.process.send_signal(number)
        self.assertEqual(self.process.wait(timeout=60), -number)
        (report,) = (line for line in self.cluster.log_end(1, lines=1000).splitlines() if "fatal signal" in line)
        return report

    def test_the_log_has_the_signal_and_a_backtrace(self):
        self.start()
        line = self.die_of(signal.SIGSEGV)
        self.assertRegex(line, rf"^\d{{4}}-\d\d-\d\dT[\d:.]{{12}}Z critical fatal signal signal=SIGSEGV sender={os.getpid()} ")
        addresses = re.findall(r"filestored\+(0x[0-9a-f]+)", line)
        functions = subprocess.run(["addr2line", "-f", "-e", FILESTORED, *addresses], capture_output=True, text=True, check=True)
        self.assertIn("FSServer", functions.stdout)

    def test_a_log_in_json_stays_valid(self):
        self.start(FILESTORED_LOG_FORMAT="json")
        report = json.loads(self.die_of(signal.SIGABRT))
        self.assertEqual((report["message"], report["signal"]), ("fatal signal", "SIGABRT"))
