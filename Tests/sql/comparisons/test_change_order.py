"""A slot has every change of a transaction, in order (Docs/Decisions/0237). Each output plugin is compared with PostgreSQL's."""

import concurrent.futures
import json
import os
import unittest

import change_forms
import marks
import postgres
import reference
import seeds
from client import Database
from connection import Connection
from pgoutput import Decoder

# PostgreSQL alone emits this message after each statement, to show where its changes end.
SEPARATOR = "separator"
OPTIONS = {
    "pgoutput": "'proto_version', '1', 'publication_names', 'p', 'messages', 'true'",
    "test_decoding": "'include-xids', 'off'",
    "wal2json": "'format-version', '2'",
}


def events(sql, plugin):
    """Consumes the slot `s`. Returns `B`, `C`, or a text without LSNs for each of its messages."""
    query = f"select encode(data, 'hex') from pg_logical_slot_get_binary_changes('s', null, null, {OPTIONS[plugin]})"
    messages = [bytes.fromhex(data) for data, in sql.require(query).rows]
    if plugin == "pgoutput":
        decoded = map(Decoder().decode, messages)
        return [each.kind if each.kind in "BC" else f"{each.kind} {each.fields}" for each in decoded if each.kind not in "RY"]
    if plugin == "wal2json":
        return [each["action"] if each["action"] in "BC" else json.dumps(each) for each in map(json.loads, messages)]
    return [{"BEGIN": "B", "COMMIT": "C"}.get(text, text) for text in map(bytes.decode, messages)]


def transactions(found):
    """Returns a list of events for each transaction that has any, and for each message outside a transaction."""
    result, is_open = [], False
    for event in found:
        if event in ("B", "C"):
            is_open = event == "B"
            result.append([])
        elif is_open:
            result[-1].append(event)
        else:
            result.append([event])
    return [each for each in result if each]


def shortened(text):
    return text if len(text) < 300 else f"{text[:200]}… {hash(text)}"


class Case(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster

    def setUp(self):
        self.name = self._testMethodName[:60]
        self.use_database(postgres.connection_string(self.cluster))
        self.a, self.b, self.c = (self.connect(f"{postgres.connection_string(self.cluster, node)} dbname={self.name}") for node in (1, 2, 3))

    def connect(self, settings):
        connection = Connection(settings)
        self.addCleanup(connection.connection.finish)
        return connection

    def use_database(self, server):
        admin = self.connect(server)
        admin.require(f"create database {self.name}")
        self.addCleanup(admin.require, f"drop database {self.name} with (force)")

    def create_slot(self, sql, plugin="pgoutput"):
        sql.require(f"select pg_create_logical_replication_slot('s', '{plugin}')")


class SameOrderAsPostgreSQL(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        reference.require_wal2json()
        cls.reference = reference.start(cls.addClassCleanup, options="-c wal_level=logical")

    def compare(self, plugin, seed, count, publication=""):
        self.use_database(self.reference)
        expected = self.connect(f"{self.reference} dbname={self.name}")
        expected.require(change_forms.SCHEMA.format(**dict.fromkeys(change_forms.PLACEMENT, "")))
        self.a.require(change_forms.SCHEMA.format(**change_forms.PLACEMENT))
        for sql in (expected, self.a):
            if publication:
                sql.require(f"create publication p for {publication}")
            self.create_slot(sql, plugin)
        self.addCleanup(expected.require, "select pg_drop_replication_slot('s')")
        generator, statements = change_forms.Generator(seed), []

        def run(statement):
            states = [sql.run(statement.text, copy_data=statement.copy_data).state for sql in (expected, session)]
            self.assertEqual(states[1], states[0], statement.text)
            if states[0] is None and statement.text not in ("commit", "rollback"):
                expected.require(f"select pg_logical_emit_message(true, '{SEPARATOR}', '<{len(statements)}>')")
                statements.append(statement)
            return states[0] is None

        for number in range(count):
            session = (self.a, self.b, self.c)[number % 3]
            generator.transaction(run)
        wanted = [self.by_statement(each, statements) for each in transactions(events(expected, plugin))]
        wanted = [each for each in wanted if each]
        found = transactions(events(self.b, plugin))
        self.assertGreater(len(wanted), count // 3)
        for groups, changes in zip(wanted, found):
            for statement, group in groups:
                own, changes = changes[:len(group)], changes[len(group):]
                order = list if statement.is_ordered else sorted
                self.assertEqual(order(map(shortened, own)), order(map(shortened, group)), [each.text for each, _ in groups])
            self.assertEqual(changes, [])
        self.assertEqual(len(found), len(wanted))

    @staticmethod
    def by_statement(changes, statements):
        """Returns each statement of one of PostgreSQL's transactions with its changes."""
        groups, group = [], []
        for change in changes:
            if SEPARATOR not in change:
                group.append(change)
            elif group:
                groups.append((statements[int(change.partition("<")[2].partition(">")[0])], group))
                group = []
        return groups + ([(change_forms.Statement("a message outside its transaction"), group)] if group else [])

    def compare_schema_changes(self, plugin, options=""):
        self.use_database(self.reference)
        expected = self.connect(f"{self.reference} dbname={self.name}")
        for sql in (expected, self.b):
            sql.require(change_forms.CHANGING_SCHEMA.format(options))
            self.create_slot(sql, plugin)
        self.addCleanup(expected.require, "select pg_drop_replication_slot('s')")
        for transaction in change_forms.SCHEMA_CHANGES:
            for sql in (expected, self.b):
                sql.require(f"begin; {transaction}; commit")
            self.assertEqual(transactions(events(self.c, plugin)), transactions(events(expected, plugin)), transaction)

    def test_schema_changes_in_pgoutput(self):
        self.compare_schema_changes("pgoutput")

    def test_schema_changes_through_the_root(self):
        self.compare_schema_changes("pgoutput", "with (publish_via_partition_root)")

    def test_schema_changes_in_test_decoding(self):
        self.compare_schema_changes("test_decoding")

    def test_schema_changes_in_wal2json(self):
        self.compare_schema_changes("wal2json")

    def test_pgoutput(self):
        self.compare("pgoutput", seed=seeds.seed(1), count=30, publication=f"table {', '.join(change_forms.PUBLISHED)}")

    def test_test_decoding(self):
        self.compare("test_decoding", seed=seeds.seed(2), count=20)

    def test_wal2json(self):
        self.compare("wal2json", seed=seeds.seed(3), count=20)

    COUNT = 2000 if os.environ.get("FS_LONG") else 250

    @marks.full
    def test_pgoutput_through_the_root(self):
        self.compare("pgoutput", seed=seeds.seed(4), count=self.COUNT, publication="all tables with (publish_via_partition_root)")

    @marks.full
    def test_more_of_test_decoding(self):
        self.compare("test_decoding", seed=seeds.seed(5), count=self.COUNT)

    @marks.full
    def test_more_of_wal2json(self):
        self.compare("wal2json", seed=seeds.seed(6), count=self.COUNT)


class Recording(Case):
    PASSING = "insert into t values (2); insert into t values (1); delete from t where k = 2"
    PASSED = ["I ('t', 'N', ('2',))", "I ('t', 'N', ('1',))", "D ('t', 'K', ('2',))"]

    def read(self, plugin="pgoutput"):
        return transactions(events(self.c, plugin))

    def while_waiting(self, waiter, finish):
        """Runs `waiter`, which has to wait for the open transaction of the session `a` until `finish` is executed there."""
        with concurrent.futures.ThreadPoolExecutor() as threads:
            task = threads.submit(waiter)
            try:
                self.database.wait(lambda: task.done() or self.database.lock_waits(), "the wait")
                self.assertFalse(task.done(), task.done() and task.exception())
            finally:
                self.a.require(finish)
            task.result()

    def test_publishing_waits_for_writers_that_have_recorded_nothing(self):
        self.a.require("create table r (k int primary key) partition by list (k); create table t partition of r default")
        self.create_slot(self.a)
        self.a.require("create publication p")
        for publishing, undoing in (
                ("alter publication p add table t", "alter publication p drop table t"),
                ("alter publication p add table r", "alter publication p drop table r"),
                ("alter publication p add tables in schema public", "alter publication p drop tables in schema public"),
                ("drop publication p; create publication p for all tables", "select")):
            self.a.require("begin; insert into t values (1)")
            self.while_waiting(lambda: self.b.require(publishing), "delete from t; commit")
            self.a.require(self.PASSING)
            self.assertEqual(self.read(), [self.PASSED], publishing)
            self.a.require(f"{undoing}; delete from t")

    def test_an_old_snapshot_does_not_hide_a_publication(self):
        self.a.require("create table t (k int primary key)")
        self.a.require("begin isolation level repeatable read; table t")
        self.b.require("create publication p for all tables")
        self.assertEqual(self.a.run(self.PASSING).state, "40001")

    def test_a_slot_without_publications_waits_for_writers(self):
        self.a.require("create table t (k int primary key)")
        self.a.require("begin; insert into t values (1)")
        self.while_waiting(lambda: self.create_slot(self.b, "test_decoding"), "delete from t; commit")
        self.a.require(self.PASSING)
        changes = [f"table public.t: {kind}: k[integer]:{key}" for kind, key in (("INSERT", 2), ("INSERT", 1), ("DELETE", 2))]
        self.assertEqual(self.read("test_decoding"), [changes])

    def test_only_published_tables_have_records(self):
        self.a.require("create table t (k int primary key); create table u (k int primary key); create publication p for table t")
        self.create_slot(self.a)

        def lsns(statements):
            before = self.a.require("select pg_current_wal_lsn()").rows[0][0]
            self.a.require(statements)
            return int(self.a.require(f"select pg_current_wal_lsn() - '{before}'").rows[0][0])

        # A transaction takes three LSNs, and two for each net effect and for each record.
        self.assertEqual(lsns(self.PASSING.replace(" t ", " u ")), 3 + 2)
        self.assertEqual(lsns("insert into t values (0)"), 3 + 2)
        self.assertEqual(lsns(self.PASSING), 3 + 2 + 6)
        self.assertEqual(self.a.require("table t").rows, (("0",), ("1",)))

    def test_messages(self):
        self.a.require("create publication p; create role plain")
        self.create_slot(self.a)
        self.b.require("begin read only; set local role plain")
        inside, outside = (self.b.require(f"select pg_logical_emit_message({kind}, 'é', '\\x00ff'::bytea)").rows[0][0] for kind in (True, False))
        self.b.require("commit")
        self.b.require("begin; select pg_logical_emit_message(true, 'lost', ''), pg_logical_emit_message(false, 'kept', '', true); rollback")
        self.assertEqual(self.b.require(f"select pg_logical_emit_message(true, null, ''), '{inside}'::pg_lsn < '{outside}'").rows, ((None, "t"),))
        peek = "select xid::text = '0', lsn from pg_logical_slot_peek_binary_changes('s', {}, 'proto_version', '1', 'publication_names', 'p' {})"
        self.assertEqual(self.c.require(peek.format("null, null", "")).rows, ())
        for limits in ("null, 1", f"'{outside}', null"):
            self.assertEqual(self.c.require(peek.format(limits, ", 'messages', 'on'")).rows, (("t", outside),))
        self.c.require(peek.format(f"'{inside}', null", "").replace("peek", "get"))
        self.assertEqual(events(self.c, "pgoutput"), [r"M (0, 'é', b'\x00\xff')", "B", r"M (1, 'é', b'\x00\xff')", "C", "M (0, 'kept', b'')"])
        self.assertEqual(self.read(), [])

    def test_messages_can_be_revoked(self):
        text, binary = (f"pg_logical_emit_message(boolean, text, {kind})" for kind in ("text", "bytea"))
        self.a.require("create role reader; create role emitter")

        def emit(role, content, transactional=True):
            self.b.require(f"set role {role}")
            return self.b.run(f"select pg_logical_emit_message({transactional}, 'p', {content})").state

        self.assertIsNone(emit("reader", "'a'"))
        self.b.require(f"revoke execute on function {text} from public")
        self.assertIsNone(emit("reader", "'a'"), "only a superuser can revoke it")
        self.a.require(f"""revoke execute on function {text}, pg_catalog.pg_logical_emit_message(bool, text, bytea, bool) from public;
                           grant execute on function {text} to emitter""")
        self.assertEqual([emit("reader", content, kind) for content in ("'a'", "'a'::bytea") for kind in (True, False)], ["42501"] * 4)
        self.assertEqual([emit("emitter", "'a'"), emit("emitter", "'a'::bytea")], [None, "42501"])
        self.assertEqual(
            self.c.require(f"""select has_function_privilege('emitter', oid, 'execute'), proacl from pg_proc
                               where oid in ('{text}'::regprocedure, '{binary}'::regprocedure) order by oid""").rows,
            (("t", "{admin=X/admin,emitter=X/admin}"), ("f", "{admin=X/admin}")))
        self.assertEqual(self.a.run("drop role emitter").state, "2BP01")
        self.b.require("reset role")
        self.a.require("drop owned by emitter; drop role emitter, reader")
        self.assertEqual(self.a.run("revoke execute on function lower(text) from public").state, "0A000")

    @marks.full
    def test_the_messages_of_a_transaction_are_limited(self):
        emit = "select pg_logical_emit_message(true, 'p', repeat('x', 1 << 23)) from generate_series(1, {})"
        self.a.require("begin; savepoint s")
        self.assertEqual(self.a.run(emit.format(128)).state, "54000")
        self.a.require(f"rollback to s; {emit.format(2)}; rollback")

    @marks.full
    def test_a_message_that_grows_too_much_in_json_can_be_skipped(self):
        self.create_slot(self.a, "wal2json")
        self.a.require("select pg_logical_emit_message(true, 'large', repeat(chr(1), 48000000)), pg_logical_emit_message(true, 'small', 'x')")
        peek = "select count(*) from pg_logical_slot_peek_changes('s', null, null, 'format-version', '2'{})"
        self.assertEqual(self.a.run(peek.format("")).state, "54000")
        self.assertEqual(self.a.require(peek.format(", 'filter-msg-prefixes', 'large'")).rows, (("3",),))

    @marks.full
    def test_a_row_that_grows_too_much_in_json_is_not_escaped(self):
        process = f"/proc/{self.cluster.processes[1].pid}"

        def peak_bytes():
            with open(f"{process}/status") as status:
                return int(status.read().split("VmHWM:")[1].split()[0]) << 10

        self.a.require("create table t (k int primary key, v text)")
        self.create_slot(self.a, "wal2json")
        self.a.require("insert into t values (1, repeat(chr(1), 60000000))")
        # This resets the peak.
        with open(f"{process}/clear_refs", "w") as control:
            control.write("5")
        before = peak_bytes()
        peek = "select count(*) from pg_logical_slot_peek_changes('s', null, null, 'format-version', '2'{})"
        self.assertEqual(self.a.run(peek.format("")).state, "54000")
        self.assertLess(peak_bytes() - before, 5 * 60_000_000)
        self.assertEqual(self.a.require(peek.format(", 'filter-tables', 'public.t'")).rows, (("2",),))

    def test_a_transaction_can_create_the_publication_after_a_change(self):
        self.a.require("create table t (k int primary key); create publication other for table t")
        self.create_slot(self.a)
        self.b.require("insert into t values (1); create publication p for table t; insert into t values (2)")
        self.assertEqual(self.read(), [["I ('t', 'N', ('2',))"]])

    def test_tables_that_are_truncated_with_a_rewritten_one_stay_with_it(self):
        self.a.require("""create table r (k int not null) partition by list (k); create table t partition of r default;
                          create table a (k int primary key); create table b (k int references a); create table c (k int references a);
                          create publication p for table r, a, b, c with (publish_via_partition_root = true)""")
        self.create_slot(self.a)
        self.b.require("truncate r; insert into r values (1), (2); alter table t add primary key (k)")
        self.b.require("truncate a, b, c; insert into a values (1); insert into b values (1); alter table b alter k type smallint")
        self.assertEqual([[event[0] for event in each] for each in self.read()], [["T", "I", "I"], ["T", "I", "I"]])

    def test_a_table_is_rewritten_while_it_is_not_published(self):
        self.a.require("create table t (k int primary key, v int); create publication p for table t")
        self.create_slot(self.a)
        self.b.require("""insert into t values (1, 10), (2, 20); alter publication p drop table t; alter table t alter v type text;
                          alter publication p add table t""")
        (truncation, *insertions), = self.read()
        self.assertEqual([truncation[0], *insertions], ["T", "I ('t', 'N', ('1', '10'))", "I ('t', 'N', ('2', '20'))"])

    def test_a_rewritten_table_keeps_its_changes_when_it_leaves_the_publication(self):
        self.a.require("""create table t (k int primary key, v int); insert into t values (1, 10), (2, 20);
                          create publication p for table t; create publication other for table t""")
        self.create_slot(self.a)
        self.b.require("""insert into t values (3, 30); update t set v = 11 where k = 1; delete from t where k = 2;
                          alter publication p drop table t; update t set v = 0; alter table t alter v type text""")
        self.assertEqual(self.read(), [["I ('t', 'N', ('3', '30'))", "U ('t', 'N', ('1', '11'))", "D ('t', 'K', ('2', None))"]])
        self.b.require("alter publication p add table t")
        self.b.require("""alter table t alter v type int using v::int; update t set v = 12 where k = 1; delete from t where k = 3;
                          alter publication p drop table t""")
        self.assertEqual(self.read(), [["U ('t', 'N', ('1', '12'))", "D ('t', 'K', ('3', None))"]])

    def test_textual_plugins_get_the_rows_of_a_rewritten_table_once(self):
        for plugin in ("test_decoding", "wal2json"):
            self.a.require(f"create table {plugin} (k int primary key)")
            self.create_slot(self.a, plugin)
            self.a.require(f"insert into {plugin} values (1); alter table {plugin} alter k type text; insert into {plugin} values (2)")
            changes, = self.read(plugin)
            self.assertEqual(len(changes), 3, changes)
            self.a.require("select pg_drop_replication_slot('s')")

    def test_a_message_is_not_repeated_after_a_change_of_a_partition(self):
        self.a.require("create table r (k int, at pg_lsn) partition by list (k); create table t partition of r default; create publication p")
        self.create_slot(self.a)
        self.a.require("begin; truncate t")
        insert = "insert into r select k, pg_logical_emit_message(true, 'outbox', 'once') from generate_series(1, 1) k"
        self.while_waiting(lambda: self.b.require(insert), "commit")
        self.assertEqual(self.read(), [["M (1, 'outbox', b'once')"]])

    def test_the_row_api(self):
        self.a = self.connect(postgres.connection_string(self.cluster))
        self.c = self.a
        self.a.require("create table t (k int8 primary key, v int8); create publication p for table t")
        self.create_slot(self.a)
        self.addCleanup(self.a.require, "select pg_drop_replication_slot('s')")
        rows = self.database.client.on("t")
        rows.batch(rows.operation("put", 2, row={"v": 1}), rows.operation("put", 1, row={"v": 1}), rows.operation("delete", 2))
        transaction = rows.via(2).begin()
        transaction.put(3, 1)
        transaction.savepoint("s")
        transaction.put(3, 9)
        transaction.rollback_to("s")
        transaction.put(1, 2)
        self.assertEqual(len(transaction.scan()), 2)
        transaction.put(3, 2)
        transaction.delete(3)
        transaction.commit()
        self.assertEqual(self.read(), [
            ["I ('t', 'N', ('2', '1'))", "I ('t', 'N', ('1', '1'))", "D ('t', 'K', ('2', None))"],
            ["I ('t', 'N', ('3', '1'))", "U ('t', 'N', ('1', '2'))", "U ('t', 'N', ('3', '2'))", "D ('t', 'K', ('3', None))"]])

    @marks.full
    def test_large_values_that_never_commit(self):
        self.a.require("create table t (k int primary key, n int, v text); create publication p for table t")
        self.create_slot(self.a)
        first, second = (os.urandom(size).hex() for size in (100_000, 1_500_000))
        self.a.require(f"insert into t values (0, 0, '{first}')")
        self.b.require(f"""
            update t set n = 1; update t set v = '{second}'; update t set n = 2; update t set k = 1; delete from t;
            select pg_logical_emit_message(true, 'large', '{second}')""")
        rows = [(each.kind, each.fields[-1]) for each in map(Decoder().decode, (bytes.fromhex(data) for data, in self.c.require(
            f"select encode(data, 'hex') from pg_logical_slot_get_binary_changes('s', null, null, {OPTIONS['pgoutput']})").rows)) if each.kind in "UDM"]
        self.assertTrue(rows == [
            ("U", ("0", "1", first)), ("U", ("0", "1", second)), ("U", ("0", "2", second)), ("U", ("1", "2", second)),
            ("D", ("1", None, None)), ("M", second.encode())])

    @marks.full
    def test_records_that_spill_survive_a_rollback_and_a_split(self):
        self.a.require("create table t (k int primary key, v text); create publication p for table t")
        self.create_slot(self.a)
        count = 3000
        self.b.require(f"""
            begin; insert into t select -n, repeat('a', 500) from generate_series(1, {count}) n;
            update t set v = repeat('b', 500); savepoint s; update t set v = repeat('c', 500); update t set v = 'd'; rollback to s;
            delete from t where k < -1; commit""")
        stored, = (name for name in self.database.stored_tables() if name.endswith(".t") and self.database.shards(name))
        self.database.detach(stored)
        self.database.split(stored, 0, "gBA")
        self.c.require("set work_mem = '64kB'")
        changes, = self.read()
        self.assertTrue(changes[:count] == [f"I ('t', 'N', ('{-n}', '{'a' * 500}'))" for n in range(1, count + 1)])
        self.assertTrue(sorted(changes[count:2 * count]) == sorted(f"U ('t', 'N', ('{-n}', '{'b' * 500}'))" for n in range(1, count + 1)))
        self.assertTrue(sorted(changes[2 * count:]) == sorted(f"D ('t', 'K', ('{-n}', None))" for n in range(2, count + 1)))
