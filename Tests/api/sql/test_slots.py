"""Replication slots through their SQL functions. `simulate --sql --focus slots` checks the rules for LSNs under faults."""

import base64
import concurrent.futures
import io
import itertools
import os
import struct
import subprocess
import threading
import unittest

import psycopg

import marks
import postgres
import test_restore
import test_standby
from client import A, B, CUTS, NODES, Database
from cluster import FSCLUSTER


def value(connection, expression):
    return connection.execute(f"select {expression}").fetchone()[0]


def create(connection, slot="s", temporary=False):
    return value(connection, f"lsn - '0/0' from pg_create_logical_replication_slot('{slot}', 'pgoutput', {temporary})")


def messages(connection, slot="s", verb="get", limits="null, null"):
    """Returns the LSN and the bytes of each message."""
    options = "'proto_version', '1', 'publication_names', 'p'"
    return connection.execute(f"select lsn - '0/0', data from pg_logical_slot_{verb}_binary_changes('{slot}', {limits}, {options})").fetchall()


def transactions(rows):
    """Returns a list of lines such as `U t 1,old 1,new` for each transaction."""
    result, names = [], {}
    for _, data in rows:
        kind, body = chr(data[0]), io.BytesIO(data[5:])
        if kind == "B":
            result.append([])
        elif kind == "R":
            names[data[1:5]] = data[5:].split(b"\0")[1].decode()
        elif kind == "T":
            result[-1].append("T " + " ".join(sorted(names[data[start:start + 4]] for start in range(6, len(data), 4))))
        elif kind in "IUD":
            words = [kind, names[data[1:5]]]
            while body.read(1):
                count, = struct.unpack(">H", body.read(2))
                words.append(",".join(
                    body.read(*struct.unpack(">I", body.read(4))).decode() if body.read(1) == b"t" else "" for _ in range(count)))
            result[-1].append(" ".join(words))
    return result


def state(call, *arguments):
    """Returns the SQLSTATE with which a call fails, or None."""
    try:
        call(*arguments)
    except psycopg.Error as error:
        return error.sqlstate


def assert_lost(case, connection):
    case.assertEqual(state(messages, connection), "55000")
    case.assertEqual(value(connection, "wal_status from pg_replication_slots where slot_name = 's'"), "lost")
    connection.execute("select pg_drop_replication_slot('s')")


class Case(unittest.TestCase):
    """Each test has a database with the publication `p` and the slot `s`, and the connections `a` and `b` to different nodes."""

    SETTINGS = {}
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys(NODES, cls.SETTINGS))
        cls.cluster = cls.database.cluster

    def setUp(self):
        self.name = f"d{next(self.numbers)}"
        self.admin = self.connect(1, dbname="filestore")
        self.admin.execute(f"create database {self.name}")
        self.addCleanup(self.drop_database)
        self.a, self.b = self.connect(1), self.connect(2)
        self.a.execute("create table t (id int primary key, v text); create publication p for all tables")
        self.start = create(self.a)

    def drop_database(self):
        with postgres.connect(self.cluster, 1, dbname="filestore") as admin:
            admin.execute(f"drop database {self.name} with (force)")

    def connect(self, node, **settings):
        connection = postgres.connect(self.cluster, node, **{"dbname": self.name, **settings})
        self.addCleanup(connection.close)
        return connection

    def assert_decodes(self, *steps):
        """Runs all transactions, and only then reads the slot. A step is a query and its expected lines."""
        for query, *_ in steps:
            self.a.execute(query)
        self.assertEqual(transactions(messages(self.b)), [lines for _, *lines in steps if lines])

    def subscriptions(self):
        return self.database.client.call("GET", "/v1/subscriptions").json["subscriptions"]


class Slots(Case):
    def test_slots_share_one_numbering_and_repeat_what_is_unconfirmed(self):
        self.a.execute("insert into t values (1)")
        point = create(self.b, "later")
        self.a.execute("insert into t values (2), (3)")
        first = [row for row in messages(self.a, verb="peek") if row[1][:1] != b"R"]
        lsns = [lsn for lsn, _ in first]
        self.assertEqual([self.start, *lsns], sorted({self.start, *lsns}))
        self.assertEqual((lsns[2], lsns[-1]), (point, value(self.b, "pg_current_wal_lsn() - '0/0'")))
        self.assertEqual(messages(self.b, "later")[2:4], first[4:6])
        for limits in "null, 1", f"'0/0'::pg_lsn + {point}, null":
            self.assertEqual(transactions(messages(self.a, "s", "peek", limits)), [["I t 1,"]])
        commit, = struct.unpack_from(">Q", first[3][1], 1)
        for confirmed, rows in (lsns[4], first[4:6]), (commit, first[4:6]), (commit + 1, []):
            self.a.execute(f"select pg_replication_slot_advance('s', '0/0'::pg_lsn + {confirmed})")
            self.assertEqual(messages(self.b, verb="peek")[2:4], rows)
        self.assertEqual(value(self.a, "end_lsn - '0/0' from pg_replication_slot_advance('s', 'FFFFFFFF/0')"), lsns[-1])
        self.assert_decodes(("delete from t where id = 1", "D t 1,"))

    def test_unique_indexes_accept_the_order(self):
        self.assert_decodes(
            ("create unique index on t (v); insert into t values (1, 'a'), (2, 'b'), (3, 'c')", "I t 1,a", "I t 2,b", "I t 3,c"),
            ("update t set v = upper(v) where id < 3", "U t 1,A", "U t 2,B"),
            ("update t set v = null; update t set v = substr('BAc', id, 1)", "U t 1,", "U t 2,", "U t 3,", "U t 1,B", "U t 2,A", "U t 3,c"),
            ("delete from t where id = 3; update t set v = 'c' where id = 2; insert into t values (0, 'A')", "D t 3,", "U t 2,c", "I t 0,A"),
            # The table is published only at the commit, so its changes are not recorded.
            ("drop publication p; update t set v = null; update t set v = substr('c B', id + 1, 1); create publication p for all tables",
             "D t 0,", "D t 1,", "D t 2,", "I t 0,c", "I t 1, ", "I t 2,B"))

    def test_rows_have_the_schema_of_their_time(self):
        self.assert_decodes(
            ("insert into t values (1, '01')", "I t 1,01"),
            ("alter table t alter v type int using v::int; alter table t alter id type bigint; create index on t (v)",),
            ("create type mood as enum ('sad'); alter table t add m mood default 'sad'",),
            ("update t set v = v + 1", "U t 1,2,sad"),
            ("alter type mood rename value 'sad' to 'glad'; alter table t drop v; alter table t rename to u",),
            ("alter table u alter id type int; insert into u values (2)", "T u", "I u 1,glad", "I u 2,glad"),
            ("create table w as select 1; create materialized view m as select 1", "I w 1"),
            ("insert into w values (2); truncate u, w; alter table u alter id type bigint; insert into w values (3)", "I w 2", "T u w", "I w 3"),
            ("drop table u, w",))

    def test_textual_plugins_need_no_publication(self):
        for plugin in ("test_decoding", "wal2json"):
            self.a.execute(f"select pg_create_logical_replication_slot('{plugin}', '{plugin}')")
        self.a.execute("insert into t values (1, 'it''s')")
        read = "array_agg(data) from pg_logical_slot_get_changes('{}', null, null, 'include-xids', 'off')"
        self.assertEqual(value(self.b, read.format("test_decoding")), ["BEGIN", "table public.t: INSERT: id[integer]:1 v[text]:'it''s'", "COMMIT"])
        self.assertEqual(value(self.b, read.format("wal2json")), [
            '{"change":[{"kind":"insert","schema":"public","table":"t","columnnames":["id","v"],"columntypes":["integer","text"],'
            '"columnvalues":[1,"it\'s"]}]}'])

    def test_an_unchanged_medium_value_is_sent_in_full(self):
        for plugin in ("test_decoding", "wal2json"):
            self.a.execute(f"select pg_create_logical_replication_slot('medium_{plugin}', '{plugin}')")
        # Each value is gone from the table when the slots are read, and the last one has never been visible.
        first, second, brief = "ab" * 1500, os.urandom(10_000).hex(), "cd" * 30_000
        self.assert_decodes(
            ("alter table t add n int",),
            (f"insert into t values (1, '{first}', 0), (2, '{second}', 0)", f"I t 1,{first},0", f"I t 2,{second},0"),
            ("update t set n = 1", f"U t 1,{first},1", f"U t 2,{second},1"),
            (f"update t set v = '{brief}' where id = 1; update t set n = 2 where id = 1; delete from t",
             f"U t 1,{brief},1", f"U t 1,{brief},2", "D t 1,,", "D t 2,,"))
        for plugin in ("test_decoding", "wal2json"):
            text = value(self.b, f"string_agg(data, ' ') from pg_logical_slot_get_changes('medium_{plugin}', null, null)")
            self.assertEqual([text.count(sent) for sent in (first, second, brief)], [2, 2, 2], plugin)

    def test_a_replication_connection_is_judged_by_its_login_role(self):
        self.a.execute("create role tenant; create role streamer replication; create role member login in role streamer")
        self.a.execute(f"alter database {self.name} set role = tenant; alter role member set role = streamer")
        replication = self.connect(1, replication="database")
        self.assertEqual(value(replication, "current_user::text"), "tenant")
        self.assertEqual(state(replication.execute, "select pg_drop_replication_slot('s')"), "42501")
        replication.execute("DROP_REPLICATION_SLOT s")
        with self.assertRaisesRegex(psycopg.OperationalError, "REPLICATION"):
            self.connect(1, user="member", password=self.cluster.make_token("member"), replication="database")

    def test_invalid_calls(self):
        self.a.execute("create role plain")
        for query, expected in (
                ("select pg_create_logical_replication_slot('s', 'pgoutput')", "42710"),
                ("select pg_create_logical_replication_slot('A/b', 'pgoutput')", "42602"),
                ("select pg_create_logical_replication_slot('x', 'decoderbufs')", "0A000"),
                ("select pg_create_logical_replication_slot('x', 'pgoutput', false, true)", "0A000"),
                ("select pg_create_physical_replication_slot('x')", "0A000"),
                ("insert into t values (1); select pg_create_logical_replication_slot('x', 'pgoutput')", "25001"),
                ("select pg_drop_replication_slot('x')", "42704"),
                ("select pg_replication_slot_advance('s', '0/1')", "55000"),
                ("select pg_logical_slot_peek_binary_changes(null, null, null)", "22004"),
                ("select pg_logical_slot_peek_binary_changes('s', null, null, 'odd')", "22023"),
                ("set role plain; select pg_drop_replication_slot('s')", "42501")):
            self.assertEqual(state(self.a.execute, query), expected, query)
        self.assertEqual(state(messages, self.admin), "55000")


@marks.full
class LongerCases(Case):
    def test_a_temporary_slot_belongs_to_its_session(self):
        create(self.b, "brief", temporary=True)
        self.assertEqual(messages(self.b, "brief"), [])
        self.assertEqual(
            self.a.execute("select slot_name, database, temporary, active_pid, wal_status from pg_replication_slots").fetchall(),
            [("brief", self.name, True, self.b.info.backend_pid, "reserved"), ("s", self.name, False, None, "reserved")])
        self.assertEqual(state(messages, self.a, "brief"), "55006")
        self.b.close()
        self.cluster.wait(lambda: value(self.a, "count(*) from pg_replication_slots") == 1, "the temporary slot has ended")
        # The session's own sweep may have preceded the release of its lock. A schema change requests another one.
        self.a.execute("drop table t")
        self.cluster.wait(lambda: len(self.subscriptions()) == 1, "the temporary slot is removed")
        self.assertEqual(state(messages, self.a, "brief"), "42704")

    def test_a_snapshot_has_exactly_the_commits_before_its_slot(self):
        def write():
            for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                self.a.execute("insert into t values (%s)", [number])

        stop, copies = threading.Event(), {}
        replication = self.connect(3, replication="database")
        self.a.execute("select pg_drop_replication_slot('s')")
        with concurrent.futures.ThreadPoolExecutor() as threads:
            writer = threads.submit(write)
            try:
                for slot in "one", "two", "three":
                    replication.execute("begin isolation level repeatable read")
                    replication.execute(f"CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput (SNAPSHOT 'use')")
                    copies[slot] = value(replication, "count(*) from t")
                    replication.execute("commit")
            finally:
                stop.set()
            writer.result()
        total = value(self.b, "count(*) from t")
        for slot, copied in copies.items():
            self.assertEqual(transactions(messages(self.b, slot)), [[f"I t {number},"] for number in range(copied, total)])

    def test_large_values_outlive_their_rows(self):
        large = os.urandom(600_000).hex()
        self.assert_decodes(
            ("alter table t add n int, replica identity full",),
            (f"insert into t values (1, '{large}', 0), (2, '{large}', 0)", f"I t 1,{large},0", f"I t 2,{large},0"),
            ("update t set n = 1", *(f"U t {key},{large},0 {key},{large},1" for key in (1, 2))),
            ("delete from t where id = 1", f"D t 1,{large},1"),
            ("drop table t",))

    def test_a_load_that_spills_keeps_its_lsns_through_a_split(self):
        self.a.execute("create table loaded (id int primary key, v text unique)")
        with self.a.cursor().copy("copy loaded from stdin") as copy:
            copy.write("".join(f"{number}\t{number:0100}\n" for number in range(10_000)))
        before = messages(self.a, verb="peek")
        stored, = (name for name in self.database.stored_tables() if name.endswith(".loaded"))
        self.database.detach(stored)
        self.database.split(stored, 0, base64.urlsafe_b64encode(b"\x82\x10").decode().rstrip("="))
        self.b.execute("set work_mem = '64kB'")
        after = messages(self.b)
        self.assertTrue(before[1:-1] == after[1:-1])
        self.assertTrue(transactions(after) == [[f"I loaded {number},{number:0100}" for number in range(10_000)]])

    def test_tables_of_the_row_api(self):
        self.admin.execute("create publication p for all tables")
        create(self.admin, "typed", temporary=True)
        table = self.database.create("orders", CUTS)
        table.write({A: 1, B: 2})
        self.admin.execute("create index on orders (v)")
        table.put(A, 3)
        self.assertEqual(transactions(messages(self.admin, "typed")), [[f"I orders {A},1,", f"I orders {B},2,"], [f"U orders {A},3,"]])
        self.database.create("mixed").put(A, 1)
        self.admin.execute("update mixed set v = 2; alter table mixed alter v type int")
        self.assertEqual(transactions(messages(self.admin, "typed")), [[f"I mixed {A},1,"], ["T mixed", f"I mixed {A},2,"]])
        for name in ("emptied", "dropped"):
            self.database.create(name).put(A, 1)
        messages(self.admin, "typed")
        steps = (
            ("alter table orders rename to sales; delete from sales where v = 2", f"D sales {B},,"),
            ("alter table sales alter v type int",), ("truncate emptied", "T emptied"), ("update dropped set v = 2; drop table dropped",))
        for query, *_ in steps:
            self.admin.execute(query)
        self.assertEqual(transactions(messages(self.admin, "typed")), [lines for _, *lines in steps if lines])
        self.admin.execute("select pg_drop_replication_slot('typed')")
        self.assertEqual(messages(self.a), [])

    def test_net_effects_on_a_typed_table_with_an_exclusion_constraint(self):
        self.admin.execute("create publication p")
        self.addCleanup(self.admin.execute, "drop publication p")
        create(self.admin, "contested", temporary=True)
        columns = [{"name": "id", "type": "int64"}, {"name": "c", "type": "text", "nullable": True}]
        self.database.client.call("POST", "/v1/tables", {"name": "spans", "primary_key": ["id"], "columns": columns})
        self.addCleanup(self.admin.execute, "drop table spans")
        self.admin.execute("insert into spans values (5), (2)")
        self.admin.execute("alter table spans add exclude using gist (int8range(id, id + 2) with &&)")
        self.admin.execute("update spans set c = c")
        self.assertEqual(messages(self.admin, "contested"), [])
        self.admin.execute("select pg_drop_replication_slot('contested')")

    def test_the_slots_of_a_killed_node_are_released(self):
        victim = self.connect(3)
        create(victim, "brief", temporary=True)
        self.a.execute("insert into t values (1)")
        row = messages(victim, verb="peek")[2]
        self.cluster.kill(3)
        self.cluster.start(3)
        self.cluster.wait_ready()
        self.cluster.wait(lambda: state(create, self.a, "brief") is None, "the name is free", pause=0.5)
        self.assertEqual(messages(self.b)[2], row)


class LaggingNode(Case):
    SETTINGS = {"FILESTORED_FAULTS": "on", "FILESTORED_CORES": "2"}

    def test_a_slot_without_publications_waits_until_every_node_knows_it(self):
        lagging = self.cluster.follower()
        creator, writer = self.connect(self.cluster.leader()), self.connect(lagging)
        outbox = "insert into t values (1); delete from t where id = 1"
        creator.execute("drop publication p")
        writer.execute(outbox)
        faults = self.database.client.via(lagging)
        faults.call("PUT", "/v1/faults", {"network_delay": "100ms"})
        self.addCleanup(faults.call, "PUT", "/v1/faults", {"network_delay": "0ms"})
        creator.execute("select pg_create_logical_replication_slot('text', 'test_decoding')")
        writer.execute(outbox)
        self.assertEqual(value(creator, "array_agg(data) from pg_logical_slot_get_changes('text', null, null, 'include-xids', 'off')"), [
            "BEGIN", "table public.t: INSERT: id[integer]:1 v[text]:null", "table public.t: DELETE: id[integer]:1", "COMMIT"])


@marks.full
class TransactionSize(Case):
    SETTINGS = {"FILESTORED_TRANSACTION_SIZE": "1MiB"}

    def test_it_bounds_the_recorded_definitions(self):
        define = f"create or replace function f() returns text language sql as $$ select '{'x' * 20_000}' $$;"
        self.assertIsNone(state(self.a.execute, "insert into t values (1);" + 10 * define))
        self.assertEqual(state(self.a.execute, "insert into t values (2);" + 100 * define), "54000")


@marks.full
class Retention(Case):
    SETTINGS = {"FILESTORED_CHANGE_RETENTION_SIZE": "1MiB"}

    def test_only_the_own_database_is_retained_and_only_up_to_the_limit(self):
        fill = "insert into t select n, repeat('x', 1000) from generate_series(1, {}) n"
        self.admin.execute("create table t (id int, v text);" + fill.format(500))
        self.assertLess(self.database.metrics("retained_change_bytes")[0], 100_000)
        self.admin.execute("drop table t")
        self.cluster.wait(lambda: sum(name.endswith(".t") for name in self.database.stored_tables()) == 1, "its storage is removed")
        self.assert_decodes(("insert into t values (0)", "I t 0,"))
        announced = value(self.a, "pg_current_wal_lsn() - '0/0'")
        self.a.execute(fill.format(2000))
        self.cluster.wait(lambda: value(self.b, "wal_status from pg_replication_slots") == "lost", "the slot is lost")
        self.assertEqual(self.subscriptions(), [])
        assert_lost(self, self.a)
        self.assertGreater(create(self.a), announced)
        self.assert_decodes(("insert into t values (-1)", "I t -1,"))


@marks.full
class Monitoring(Case):
    SETTINGS = Retention.SETTINGS

    def test_the_lag_is_in_bytes(self):
        sizes = "array[lag_bytes, safe_wal_size] from fs_replication_slots"
        self.assertLess(value(self.b, sizes)[0], 20_000)
        self.a.execute("insert into t select n, repeat('x', 1000) from generate_series(1, 400) n")
        lag, safe = value(self.b, sizes)
        self.assertTrue(300_000 < lag < 600_000, lag)
        self.assertEqual(safe, (1 << 20) - lag)
        self.assertEqual(value(self.a, "safe_wal_size from pg_replication_slots"), safe)
        self.cluster.wait(lambda: self.metric('replication_slot_safe_bytes{slot="s"}') == safe, "the metric has the same size")
        messages(self.b)
        self.assertLess(value(self.b, sizes)[0], 20_000)

    def metric(self, series):
        """Returns the sum over the nodes."""
        lines = [line for node in NODES for line in self.cluster.http1(node, "/metrics")[1].decode().splitlines()]
        return sum(int(line.split()[-1]) for line in lines if line.startswith(f"filestore_{series} "))

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True)

    def test_a_loss_stays_a_problem_until_it_is_resolved(self):
        def wait_for_losses(slots, backups):
            counts = {"slot": slots, "backup": backups}
            self.cluster.wait(lambda: counts == {kind: self.metric(f'lost_consumers{{kind="{kind}"}}') for kind in counts}, f"losses: {counts}")
            for command in ("status", "doctor"):
                text = " ".join(self.fscluster(command).stdout.split())
                self.assertEqual((f"slot s in database {self.name} is lost" in text, "have a gap" in text), (slots, backups), text)

        backup = ("backup", "create", f"{self.cluster.directory}/backup")
        self.assertEqual(self.fscluster(*backup).returncode, 0)
        bookmark, = (entry["name"] for entry in self.subscriptions() if entry["name"].startswith("backup-"))
        self.addCleanup(self.database.client.call, "DELETE", f"/v1/subscriptions/{bookmark}")
        self.a.execute("insert into t select n, repeat('x', 1000) from generate_series(1, 2000) n")
        wait_for_losses(slots=1, backups=1)
        # No node remembers anything after this.
        self.cluster.kill(*NODES)
        self.cluster.start(*NODES)
        self.cluster.wait_ready(*NODES)
        self.admin = self.connect(1, dbname="filestore")
        wait_for_losses(slots=1, backups=1)
        self.assertEqual(value(self.admin, "array[lag_bytes, safe_wal_size] from fs_replication_slots"), [None, None])
        self.admin.execute("select pg_drop_replication_slot('s')")
        wait_for_losses(slots=0, backups=1)
        self.assertEqual(self.fscluster(*backup).returncode, 0)
        wait_for_losses(slots=0, backups=0)


@marks.full
class Promotion(test_standby.Case):
    def test_no_slot_survives_a_switchover(self):
        self.passes(self.west, *self.link_options(self.east))
        with postgres.connect(self.east.cluster) as east:
            east.execute("create publication p for all tables")
            point = create(east)
        plan = test_standby.dc(self.west, "switchover")
        self.assertEqual((plan.returncode, "These replication slots end: s." in plan.stderr), (2, True), plan.stderr)
        self.passes(self.west, "switchover", "--yes")
        self.west.cluster.wait(lambda: b"lost-consumer" in self.west.client.call("GET", "/v1/warnings").body, "the slot is reported")
        with postgres.connect(self.west.cluster) as west:
            self.assertEqual(state(messages, west), "55000")
        self.passes(self.east, "switchover", "--yes")
        with postgres.connect(self.east.cluster) as east:
            assert_lost(self, east)
            self.assertGreater(create(east), point)


@marks.full
class Restore(test_restore.RestoreCase):
    def test_a_restore_keeps_the_slots_of_other_tables(self):
        session = self.new_database("other", "create table t as select 1 as id; create table u (id int); create publication p for table t, u")
        create(session)
        for slot, plugin in ("filtered", "wal2json"), ("everything", "test_decoding"):
            session.execute("select pg_create_logical_replication_slot(%s, %s)", [slot, plugin])
        self.create()
        session.execute("insert into u values (1)")
        self.restore("--database other --table t --as t_before")
        session.execute("insert into u values (2)")
        self.assertEqual(transactions(messages(session)), [["I u 1"], ["I u 2"]])
        changes = "pg_logical_slot_get_changes('filtered', null, null, 'format-version', '2', 'include-transaction', 'off', 'add-tables', 'public.u')"
        self.assertEqual(value(session, f"count(*) from {changes}"), 2)
        self.assertEqual(state(session.execute, "select pg_logical_slot_get_changes('everything', null, null)"), "55000")
        lost = "array_agg(slot_name::text) from pg_replication_slots where wal_status = 'lost'"
        self.assertEqual(value(session, lost), ["everything"])
        session.execute("select pg_drop_replication_slot(slot_name) from pg_replication_slots")

    def test_a_restore_invalidates_slots(self):
        session = self.new_database("shop", "create table t as select 1 as id; create publication p for all tables")
        create(session)
        self.create()
        session.execute("drop table t")
        self.restore("--database shop --table t")
        assert_lost(self, session)
        self.fscluster(*self.restoring())
        self.assertIn("lost", str(self.in_target("select wal_status from pg_replication_slots")))
