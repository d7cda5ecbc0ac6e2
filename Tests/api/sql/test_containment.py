"""A trap in a statement ends its session, and not the node (Docs/Decisions/0162). The injected traps are real failed checks."""

import itertools
import json
import os
import re
import signal
import subprocess
import unittest

import psycopg

import marks
import postgres
from client import Client, Connections, Problem
from cluster import FILESTORED, FSCLUSTER, Cluster, free_ports
from source_server import SourceServer

KINDS = ("precondition", "overflow", "index", "fatal-error")
# A statement that reaches each site. A number makes its plan new.
STATEMENTS = {
    "planner": "select count(*) as n{} from big",
    "operator": "select id + {} from big where id < 10",
    "scan-helper": "select sum(id), max(name), {} from big",
    "plpgsql": "do $$ begin perform {}; end $$",
}
# Its trap is on a worker thread, with spilled rows in a temporary file.
SPILLING = "select g + 1 from (select g from generate_series(1, 30000) g order by md5(g::text) offset 1) s"
NUMBERS = itertools.count(1)


class Case(unittest.TestCase):
    """The role `victim` runs the statements that trap, through the node `self.node`."""

    def start(self, nodes=1, **settings):
        self.cluster = cluster = Cluster("containment", free_ports(nodes))
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        settings = {"FILESTORED_FAULTS": "on", "FILESTORED_MEMORY": "1GiB", "FILESTORED_BALANCE": "off", "FILESTORED_CORES": "1",
                    "FILESTORED_AUTO_ANALYZE": "off", "SWIFT_BACKTRACE": "enable=no", **settings}
        cluster.settings = dict.fromkeys(range(1, nodes + 1), settings)
        cluster.start(*cluster.settings)
        cluster.wait_ready(*cluster.settings)
        self.node = 1
        self.admin = self.connect("admin")
        self.admin.execute("""
            create role victim login;
            create table t (k bigint primary key, v bigint unique);
            insert into t values (1, 1);
            grant all on t to victim""")
        self.token = cluster.make_token("victim")
        connections = Connections(cluster)
        self.addCleanup(connections.close)
        self.api = Client(connections, table=None)
        self.rows = Client(connections, "t", headers={"authorization": f"Bearer {self.token}", "fs-timeout-ms": "30000"})

    def create_big(self):
        self.admin.execute("""
            create table big (id int primary key, name text);
            insert into big select g, md5(g::text) from generate_series(1, 20000) g;
            grant select on big to victim""")

    def connect(self, user="victim"):
        password = self.token if user == "victim" else self.cluster.token
        connection = postgres.connect(self.cluster, self.node, user=user, password=password, prepare_threshold=None)
        self.addCleanup(connection.close)
        connection.execute("set enable_result_cache = off; set lock_timeout = '60s'")
        return connection

    def value(self, statement):
        return self.admin.execute(statement).fetchone()[0]

    def metric(self, name):
        return self.cluster.metric(self.node, "filestore_" + name)

    def arm(self, site, kind="precondition", after=0, **owner):
        fault = {"trap": site, "trap_kind": kind, "trap_after": str(after), **(owner or {"trap_user": "victim"})}
        self.api.via(self.node).call("PUT", "/v1/faults", fault)

    def ending(self, session, statement, parameters=None):
        """Returns the SQLSTATE with which a statement ends its session. psycopg would report only the lost connection."""
        if parameters:
            session.pgconn.send_query_params(statement.encode(), parameters)
        else:
            session.pgconn.send_query(statement.encode())
        fields = psycopg.pq.DiagnosticField
        results = [(one.error_field(fields.SEVERITY), one.error_field(fields.SQLSTATE)) for one in iter(session.pgconn.get_result, None)]
        self.assertTrue(session.closed, (statement, results))
        (state,) = (state.decode() for severity, state in results if severity == b"FATAL" and state)
        return state

    def problem(self, call, *arguments):
        with self.assertRaises(Problem) as raised:
            call(*arguments)
        return raised.exception

    def trap_holding_locks(self, site, kind):
        """Traps in a transaction, and checks that it is rolled back, and that its row, table and advisory locks are released."""
        session = self.connect()
        session.execute("select pg_advisory_lock(7); begin; update t set v = v + 1 where k = 1; lock table t")
        self.arm(site, kind)
        self.assertEqual(self.ending(session, STATEMENTS[site].format(next(NUMBERS))), "XX000", (site, kind))
        self.admin.execute("select pg_advisory_xact_lock(7); lock table t")
        self.assertEqual(self.value("select v from t where k = 1 for update"), 1)

    def status(self):
        return subprocess.run([FSCLUSTER, "status", "--directory", self.cluster.path], capture_output=True, text=True).stdout


class BesidePgbench(Case):
    def run_traps(self, nodes, count):
        self.start(nodes)
        self.create_big()
        # The short run has 1,000 accounts instead of 100,000.
        postgres.run(self.cluster, "pgbench", "--initialize", "--quiet", *([] if nodes > 1 else ["--init-steps=dtp"]))
        if nodes == 1:
            self.admin.execute("""
                insert into pgbench_branches values (1, 0);
                insert into pgbench_tellers select g, 1, 0 from generate_series(1, 10) g;
                insert into pgbench_accounts select g, 1, 0 from generate_series(1, 1000) g""")
        script = postgres.run(self.cluster, "sh", "-c", "pgbench --show-script=tpcb-like 2>&1")
        path = f"{self.cluster.directory}/script.sql"
        with open(path, "w") as file:
            file.write(script if nodes > 1 else script.replace("100000 * :scale", "1000"))
        # Only a session on the leader of the table's shard has helpers.
        self.node = self.cluster.leader_of("sql.catalog")

        def elections():
            return sum(self.cluster.metric(node, "filestore_leader_changes_total") for node in self.cluster.processes)

        def history():
            return self.value("select count(*) from pgbench_history")

        elections_before = elections()
        command = ["pgbench", "--no-vacuum", "--protocol=prepared", "--client=2", "--rate=200", "--time=3600", f"--file={path}"]
        pgbench = subprocess.Popen(command, env=postgres.environment(self.cluster, self.node), stdout=subprocess.DEVNULL,
                                   stderr=subprocess.PIPE, text=True)
        with pgbench:
            try:
                self.cluster.wait(lambda: history() > 0, "pgbench runs")
                for number, site in zip(range(count), itertools.cycle(STATEMENTS)):
                    self.trap_holding_locks(site, KINDS[(number + number // len(STATEMENTS)) % len(KINDS)])
                so_far = history()
                self.cluster.wait(lambda: history() > so_far, "pgbench still runs")
                self.assertEqual(self.value("select count(*) from pg_stat_activity where application_name = 'pgbench'"), 2)
            finally:
                pgbench.terminate()
            self.assertEqual(pgbench.stderr.read(), "")
        sums = self.admin.execute("""
            select (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
                   (select sum(bbalance) from pgbench_branches), (select sum(delta) from pgbench_history)""").fetchone()
        self.assertEqual(len(set(sums)), 1, sums)
        self.assertEqual(elections(), elections_before)
        self.assertEqual(self.metric("sql_contained_traps_total"), count)
        self.assertEqual(self.value("select count(*) from pg_stat_activity where usename = 'victim'"), 0)

    def test_each_trap_ends_only_its_session(self):
        self.run_traps(nodes=1, count=8)

    @marks.full
    @marks.alone
    def test_a_hundred_traps_cause_no_election(self):
        self.run_traps(nodes=3, count=100)


class Sessions(Case):
    def test_a_trap_is_reported_with_its_statement_and_its_backtrace(self):
        self.start()
        session = self.connect()
        self.admin.execute("create extension pg_stat_statements")
        session.execute("select v + 41 from t")
        fingerprint = self.value("select queryid from pg_stat_statements where query like 'select v +%'")
        self.arm("operator", "overflow")
        self.ending(session, "select v + 42 from t")
        # This one traps during Parse, before it has ever run.
        session = self.connect()
        self.arm("planner")
        self.ending(session, "select k - $1 from t", [b"1"])
        first, second = self.cluster.contained_traps(1)
        self.assertRegex(first, rf" fingerprint={fingerprint} .* query=\"select v \+ \S+ from t\" user=victim")
        self.assertIn('query="select k - $1 from t"', second)
        addresses = re.findall(r"filestored\+(0x[0-9a-f]+)", first)
        functions = subprocess.run(["addr2line", "-f", "-e", FILESTORED, *addresses], capture_output=True, text=True, check=True)
        self.assertIn("ProjectOperator", functions.stdout)
        self.assertIn("Internal errors have ended 2 sessions of role victim on n1", self.status())
        self.assertGreater(self.metric("sql_trap_leaked_bytes"), 0)

    def test_the_outcome_is_unknown_only_while_a_commit_is_unreported(self):
        self.start()
        session = self.connect()
        self.arm("commit")
        self.assertEqual(self.ending(session, "insert into t values (2, 2)"), "40003")
        session = self.connect()
        self.arm("plpgsql")
        self.assertEqual(self.ending(session, "begin; insert into t values (3, 3); commit; do $$ begin perform 1; end $$"), "40003")
        session = self.connect()
        session.execute("insert into t values (4, 4)")
        self.arm("plpgsql")
        self.assertEqual(self.ending(session, "insert into t values (5, 5); do $$ begin perform 1; end $$"), "XX000")
        self.assertEqual(self.value("select array_agg(k order by k) from t"), [1, 2, 3, 4])

    def test_a_trap_on_a_worker_frees_temporary_files_and_the_connection_slot(self):
        self.start(FILESTORED_CORES="2")
        self.admin.execute("alter role victim connection limit 1")

        def temporary_files():
            directory = f"/proc/{self.cluster.processes[1].pid}/fd"
            paths = [os.path.realpath(f"{directory}/{name}") for name in os.listdir(directory)]
            return [path for path in paths if re.search(r"/#\d+ \(deleted\)", path)]

        session = self.connect()
        session.execute("listen news; set work_mem = '64kB'")
        session.execute(f"begin; declare c cursor for {SPILLING}; fetch c")
        self.assertTrue(temporary_files())
        self.arm("operator", "index")
        self.assertEqual(self.ending(session, "fetch all c"), "XX000")
        self.cluster.wait(lambda: not temporary_files(), "the files are closed")
        session = self.connect()
        received = []
        session.add_notify_handler(received.append)
        session.execute("listen news")
        self.admin.execute("notify news")
        self.cluster.wait(lambda: session.execute("select 1") and received, "the notification arrives")

    def test_a_role_is_refused_beyond_its_limit_until_a_restart(self):
        self.start(FILESTORED_MEMORY="256MiB")
        traps = 0
        while self.metric("sql_trap_refused_owners") == 0:
            traps += 1
            self.assertLess(traps, 20)
            session = self.connect()
            session.execute("begin")
            session.execute("declare c cursor for select octet_length(%b)", [bytes(2 << 20)])
            self.arm("plpgsql")
            self.ending(session, STATEMENTS["plpgsql"].format(1))
        self.assertGreater(traps, 1)
        self.assertRaisesRegex(psycopg.OperationalError, 'too many statements of role "victim"', self.connect)
        for call in ((self.rows.get, 1), (self.rows.lookup, 1), (self.rows.call, "POST", "/v1/sql", {"statement": "select 1"})):
            self.assertEqual(self.problem(*call).retry, "elsewhere")
        self.assertEqual(self.connect("admin").execute("select v from t").fetchall(), [(1,)])
        self.assertIn("The node now refuses that role.", self.status())
        self.cluster.stop(1)
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.assertEqual(self.connect().execute("select v from t").fetchall(), [(1,)])


class OtherInterfaces(Case):
    def test_a_statement_over_http_gets_an_error(self):
        self.start()
        self.create_big()
        for site, statement in STATEMENTS.items():
            self.arm(site)
            problem = self.problem(self.rows.call, "POST", "/v1/sql", {"statement": statement.format(1)})
            self.assertEqual((problem.code, problem.json["sqlstate"]), ("internal", "XX000"), site)
        self.arm("commit")
        problem = self.problem(self.rows.call, "POST", "/v1/sql", {"statement": "insert into t values (2, 2)"})
        self.assertEqual((problem.code, problem.json["sqlstate"]), ("outcome-unknown", "40003"))

    def put_with_trap(self, client, key, after):
        """Returns the code of the problem, or None if the put has sent fewer requests."""
        self.arm("reply", after=after)
        try:
            client.put(key, key)
        except Problem as problem:
            return problem.code
        self.api.call("PUT", "/v1/faults", {"trap": "off"})
        return None

    def test_a_put_that_traps_after_any_request_reports_its_outcome(self):
        self.start()
        self.rows.put(2, 2)
        codes = set()
        for key in itertools.count(10):
            if not (code := self.put_with_trap(self.rows, key, after=key - 10)):
                break
            codes.add(code)
            self.assertEqual(self.value(f"select count(*) from t where k = {key}"), {"internal": 0, "outcome-unknown": 1}[code])
        self.assertIn("outcome-unknown", codes)

    def test_a_trap_aborts_the_transaction_of_the_row_api(self):
        self.start()
        for after in itertools.count():
            transaction = self.rows.begin()
            transaction.put(2, 2)
            if not self.put_with_trap(transaction, 3, after):
                break
            self.problem(transaction.commit)
            self.assertEqual(self.value("select count(*) from t"), 1)
        self.assertGreater(after, 0)
        transaction.commit()

    def test_background_work_continues_after_its_trap(self):
        # An unchanged policy is otherwise confirmed by a direct call, which has no reply.
        self.start(FS_TEST_CONSTANTS="direct-calls=0")
        received = []
        listener = self.connect()
        listener.add_notify_handler(received.append)
        listener.execute("listen news")
        for count, task in enumerate(("notifications", "maintenance", "access policy"), 1):
            self.arm("reply", trap_task=task)

            def has_trapped():
                self.admin.execute("notify news; create table scratch (id int)")
                self.admin.execute("drop table scratch")
                self.rows.get(1)
                return self.metric("sql_contained_traps_total") == count

            self.cluster.wait(has_trapped, f"{task} has trapped", pause=0.3)
            self.assertIn(task, self.cluster.contained_traps(1)[-1])
        self.admin.execute("notify news, 'last'")

        def has_received():
            listener.pgconn.consume_input()
            return b"last" in [one.extra for one in iter(listener.pgconn.notifies, None)]

        self.cluster.wait(has_received, "the relay wakes the idle listener")
        self.connect()
        storage = self.api.using({"fs-schema": "fs_storage"})
        self.admin.execute("create table scratch (id int)")
        self.admin.execute("drop table scratch")
        self.cluster.wait(lambda: "scratch" not in json.dumps(storage.call("GET", "/v1/tables").json), "the storage is removed")

    @marks.full
    def test_a_subscription_retries_after_its_worker_has_trapped(self):
        server = SourceServer(self.addCleanup, free_ports(1)[0])
        self.start(FILESTORED_SUBSCRIPTION_FILES=str(server.certificate.parent))
        source = server.connect()
        self.addCleanup(source.close)
        source.execute("alter system set wal_sender_timeout = '15s'")
        source.execute("select pg_reload_conf()")
        source.execute("create table t (k bigint primary key, v bigint); insert into t values (2, 2); create publication p for table t")
        self.admin.execute(f"create subscription s connection '{server.connection_string('postgres')}' publication p")
        self.cluster.wait(lambda: self.value("select count(*) from t") == 2, "the table is copied")
        self.admin.execute("""
            create function pass() returns trigger language plpgsql as $$ begin return new; end $$;
            create trigger pass before insert on t for each row execute function pass();
            alter table t enable always trigger pass""")
        self.arm("plpgsql", trap_task=f"subscription {self.value('select oid from pg_subscription')}")
        source.execute("insert into t values (3, 3)")
        self.cluster.wait(lambda: "is retrying after error" in self.status(), "the failure is reported")
        self.assertEqual(self.metric("sql_contained_traps_total"), 1)
        self.cluster.wait(lambda: self.value("select count(*) from t") == 3, "the row arrives", seconds=120)


class FatalTraps(Case):
    def assert_ends_the_process(self, site, kind):
        self.start()
        session = self.connect()
        self.arm(site, kind)
        self.assertRaises(psycopg.OperationalError, session.execute, "insert into t select max(k) + 1, 2 from t")
        self.assertIn(-self.cluster.processes[1].wait(timeout=60), (signal.SIGILL, signal.SIGTRAP))
        self.assertIn("fatal signal", self.cluster.log_end(1, lines=200))
        self.assertEqual(self.cluster.contained_traps(1), [])

    def test_a_trap_inside_a_call_into_the_node(self):
        self.assert_ends_the_process("node", "precondition")

    def test_a_trap_under_a_lock(self):
        self.assert_ends_the_process("planner", "lock")

    def test_a_trap_in_the_initializer_of_a_global(self):
        self.assert_ends_the_process("planner", "initializer")

    def test_no_trap_can_be_injected_without_the_setting(self):
        self.start(FILESTORED_FAULTS="off")
        self.assertEqual(self.problem(self.arm, "planner").status, 403)
        self.assertEqual(self.connect().execute("select max(k) + 1 from t").fetchall(), [(2,)])

    def test_a_trap_that_was_not_injected_fails_its_test(self):
        cluster = Cluster("containment", free_ports(1))
        with open(f"{cluster.path}/n1/out", "w") as log:
            log.write("2026-01-31T12:00:00.123Z error   contained a trap backtrace=filestored+0x10 injected=false pid=1\n")
        self.assertRaisesRegex(AssertionError, "filestored\\+0x10", cluster.destroy, keep=False)
