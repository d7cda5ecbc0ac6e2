"""Tests the replication protocol on the wire, and compares the messages of pgoutput with PostgreSQL's.

The rules are those of Docs/Decisions/0152. Tests/Unit/SQLTests/Scripts/publications.sql has the statements.
"""

import unittest

import psycopg

import marks
import postgres
import reference
from client import Database, Problem
from connection import Connection
from pgoutput import Stream, StreamError, lsn_number, lsn_text

ROWS = ("I", "U", "D", "T")


def of_kind(messages, *kinds):
    return [message for message in messages if message.kind in kinds]


class PublisherCase(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.sql = Connection(postgres.connection_string(cls.cluster))

    def connect(self, node=2, **changes):
        stream = Stream(psycopg.conninfo.make_conninfo(**postgres.settings(self.cluster, node, **changes)))
        self.addCleanup(stream.close)
        return stream

    def value(self, query):
        return self.sql.require(query).rows[0][0]

    def publish(self, name):
        """Creates a table, a publication and a slot with one name."""
        self.sql.require(f"create table {name} (k int primary key, v int unique); create publication {name} for table {name}")
        stream = self.connect()
        stream.create_slot(name)
        return stream

    def drain(self, stream):
        end = lsn_number(self.value("select pg_current_wal_lsn()"))
        return stream.read_until(lambda message: message.lsn >= end)

    def read(self, name, lsn=0, node=2, slot=None):
        stream = self.connect(node)
        stream.start(slot or name, name, lsn)
        messages = self.drain(stream)
        self.assertEqual(stream.stop(), ["COPY 0", "START_REPLICATION"])
        return messages


class RulesForLSNs(PublisherCase):
    def history(self, name):
        """Returns the messages of three transactions."""
        self.publish(name)
        self.sql.require(f"insert into {name} select n, n from generate_series(1, 50) n")
        self.sql.require(f"update {name} set v = -v where k < 9; delete from {name} where k = 9")
        self.sql.require(f"truncate {name}; insert into {name} values (0, 0)")
        messages = self.read(name)
        self.assertEqual([len(of_kind(messages, *kinds)) for kinds in ("B", ROWS, "C")], [3, 61, 3])
        return messages

    def test_rule_1_begin_names_the_commit_lsn(self):
        messages = self.history("first")
        for begin, commit in zip(of_kind(messages, "B"), of_kind(messages, "C")):
            self.assertTrue(0 < begin.fields[0] == commit.fields[0], (begin, commit))

    def test_rule_2_a_transaction_ends_after_its_commit_and_before_the_next(self):
        commits = [message.fields for message in of_kind(self.history("second"), "C")]
        for (commit, end), (following, _) in zip(commits, commits[1:]):
            self.assertTrue(commit < end <= following, commits)

    def test_rule_3_a_stream_starts_at_the_larger_of_the_requested_and_the_confirmed_lsn(self):
        commits = of_kind(self.history("third"), "C")
        commit, end = commits[1].fields
        self.assertEqual(of_kind(self.read("third", commit), "C"), commits[1:])
        self.assertEqual(of_kind(self.read("third", end), "C"), commits[2:])
        self.acknowledge("third", end)
        self.assertEqual(of_kind(self.read("third", commits[0].fields[0], node=3), "C"), commits[2:])

    def acknowledge(self, name, lsn):
        stream = self.connect()
        stream.start(name, name)
        self.drain(stream)
        stream.acknowledge(lsn)
        stream.stop()

    def test_rule_4_a_snapshot_has_exactly_the_commits_below_the_consistent_point(self):
        stream = self.publish("fourth")
        counts = {}
        for slot, reader in (("use", stream), ("export", self.connect(3))):
            insert = "insert into fourth select count(*) from fourth"
            self.sql.require(insert)
            reader.require("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
            point, snapshot = stream.create_slot(slot, f"(SNAPSHOT '{slot}')")
            self.sql.require(insert)
            if snapshot:
                reader.require(f"set transaction snapshot '{snapshot}'")
            counts[slot] = (point, len(reader.require("table fourth").rows))
            reader.require("COMMIT")
        commits = of_kind(self.read("fourth"), "C")
        self.assertEqual([count for _, count in counts.values()], [1, 3])
        for slot, (point, count) in counts.items():
            self.assertTrue(commits[count - 1].fields[0] < point <= commits[count].fields[0])
            self.assertEqual(of_kind(self.read("fourth", slot=slot), "C"), commits[count:])

    def test_rule_5_no_lsn_overtakes_an_incomplete_transaction(self):
        highest = 0
        for message in self.history("fifth"):
            if message.kind == "C":
                self.assertLessEqual(highest, message.fields[0])
            highest = max(highest, message.lsn, message.log_end)

    @marks.full
    def test_rule_5_holds_for_a_keepalive_inside_a_transaction(self):
        stream = self.publish("inside")
        # The sockets cannot buffer the whole transaction.
        self.sql.require("alter table inside add padding text default repeat('x', 4000); insert into inside select generate_series(1, 5000)")
        stream.start("inside", "inside")
        begin = stream.read_until(lambda message: message.kind == "B")[-1]
        stream.acknowledge(begin.lsn, wants_reply=True)
        self.cluster.wait(lambda: self.value(f"select count(*) from pg_stat_replication where flush_lsn = '{lsn_text(begin.lsn)}'") == "1", "the report")
        last = stream.read_until(lambda message: message.kind in "kC")[-1]
        self.assertEqual(last.kind, "k")
        self.assertLessEqual(last.lsn, begin.fields[0])
        stream.stop()

    def test_rule_6_the_header_of_commit_has_the_end_lsn(self):
        for commit in of_kind(self.history("sixth"), "C"):
            self.assertEqual(commit.lsn, commit.fields[1])

    def test_rule_7_each_row_keeps_an_lsn_of_its_own(self):
        messages = self.history("seventh")
        rows = of_kind(messages, *ROWS)
        positions = [message.lsn for message in of_kind(messages, "B", "C", *ROWS)]
        self.assertEqual(positions, sorted(set(positions)))
        self.assertEqual({message.lsn for message in of_kind(messages, "R")}, {0})
        self.acknowledge("seventh", rows[49].lsn)
        self.assertEqual(of_kind(self.read("seventh", rows[49].lsn, node=3), *ROWS), rows)

    def test_rule_8_keepalives_reach_the_consistent_point_of_a_newer_slot(self):
        stream = self.publish("eighth")
        stream.start("eighth", "eighth")
        self.sql.require("create table unpublished as select 1")
        point, _ = self.connect(3).create_slot("newer")
        self.assertEqual({message.kind for message in stream.read_until(lambda message: message.lsn >= point)}, {"k"})

    def test_acknowledging_the_future_skips_nothing(self):
        self.publish("future")
        self.acknowledge("future", 2**64 - 1)
        self.sql.require("insert into future values (1)")
        self.assertEqual(len(of_kind(self.read("future"), "I")), 1)


@marks.full
class ReplicationProtocol(PublisherCase):
    def test_commands_and_their_errors(self):
        stream = self.publish("taken")
        systems = [self.connect(node).require("IDENTIFY_SYSTEM ;") for node in (1, 3)]
        self.assertEqual(systems[0], systems[1])
        self.assertEqual((systems[0].types, systems[0].rows[0][1::2]), ((25, 23, 25, 25), ("1", "filestore")))
        start = "START_REPLICATION SLOT taken LOGICAL 0/00000000"
        for command, state in {
            "CREATE_REPLICATION_SLOT taken LOGICAL pgoutput": "42710", 'CREATE_REPLICATION_SLOT "A" LOGICAL pgoutput': "42602",
            "CREATE_REPLICATION_SLOT a PHYSICAL": "0A000", "CREATE_REPLICATION_SLOT a LOGICAL pgoutput TWO_PHASE": "0A000",
            "CREATE_REPLICATION_SLOT a LOGICAL pgoutput USE_SNAPSHOT": "25P01", 'CREATE_REPLICATION_SLOT "a': "42601",
            "DROP_REPLICATION_SLOT a": "42704", "BASE_BACKUP": "0A000", "START_REPLICATION 0/0": "0A000", "IDENTIFY_SYSTEM now": "42601",
            f"{start} (proto_version '4', publication_names 'a')": "0A000", f"{start} (proto_version '1')": "22023", f"{start} (": "42601",
        }.items():
            self.assertEqual(stream.run(command).state, state, command)
        self.assertEqual(stream.describe("select 1").state, "08P01")
        self.sql.require("insert into taken values (1)")
        stream.start("taken", "missing")
        self.assertRaisesRegex(StreamError, "^42704", self.drain, stream)
        stream.start("taken", "taken")
        other = self.connect(3)
        self.assertEqual(other.run("DROP_REPLICATION_SLOT taken").state, "55006")
        stream.close()
        other.require("DROP_REPLICATION_SLOT taken WAIT")

    def test_the_queries_of_debezium_and_of_newer_subscribers(self):
        stream = self.connect()
        stream.require("BEGIN; SET application_name = 'capture'; CREATE PUBLICATION dbz; COMMIT")
        self.assertEqual(stream.require("SHOW wal_level").rows, (("logical",),))
        stream.require("select (case pg_is_in_recovery() when 't' then '0'::xid8 else pg_current_xact_id() end) AS pg_current_txid")
        stream.require("select (case pg_is_in_recovery() when 't' then pg_last_wal_receive_lsn() else pg_current_wal_lsn() end)")
        stream.require("""
            select distinct p.pubname from pg_publication p, lateral pg_get_publication_tables(p.pubname) t
            join pg_subscription_rel s on t.relid = s.srrelid or t.relid in (
              select relid from pg_partition_ancestors(s.srrelid) union select relid from pg_partition_tree(s.srrelid))""")
        _, snapshot = stream.create_slot("dbz", "", "TEMPORARY")
        self.sql.require(f"begin isolation level repeatable read; set transaction snapshot '{snapshot}'; create table copied as select 1; commit")
        stream.require("START_REPLICATION SLOT dbz LOGICAL 0/0 (\"proto_version\" '3', publication_names 'dbz', messages 'true', streaming 'on')")
        stream.close()
        self.cluster.wait(lambda: self.value("select count(*) from pg_replication_slots where slot_name = 'dbz'") == "0", "the slot's end")

    def test_a_consumer_is_listed_on_all_nodes(self):
        stream = self.publish("listed")
        stream.require("set statement_timeout = '1ms'")
        stream.start("listed", "listed")
        lsn = self.drain(stream)[-1].lsn
        stream.acknowledge(lsn)
        query = f"""select r.state, flush_lsn, confirmed_flush_lsn, backend_type, flush_lag from pg_stat_replication r
                    join pg_stat_activity using (pid) join pg_replication_slots on active_pid = pid where pid = {stream.connection.backend_pid}"""
        expected = ("streaming", lsn_text(lsn), lsn_text(lsn), "walsender", None)
        self.cluster.wait(lambda: self.sql.require(query).rows == (expected,), "the consumer's row")

    def test_a_silent_consumer_is_asked_and_then_disconnected(self):
        stream = self.publish("silent")
        stream.require("set wal_sender_timeout = '1s'")
        stream.start("silent", "silent")
        stream.read_until(lambda message: message.fields == (True,))
        self.assertRaisesRegex(StreamError, "^08006", stream.read_until, lambda _: False)

    def test_a_consumer_that_does_not_read_releases_its_slot(self):
        stream = self.publish("stuck")
        self.sql.require("alter table stuck add padding text; insert into stuck select n, n, repeat('x', 2000000) from generate_series(1, 20) n")
        stream.require("set wal_sender_timeout = '5s'")
        stream.start("stuck", "stuck")
        self.cluster.wait(lambda: self.value("select active from pg_replication_slots where slot_name = 'stuck'") == "f", "the timeout", pause=0.5)

    def test_the_attribute_replication_decides(self):
        self.publish("secret")
        self.sql.require("create role ann login; alter table secret enable row level security; insert into secret values (1, 2)")
        login = {"user": "ann", "password": self.cluster.make_token("ann")}
        self.assertRaisesRegex(ConnectionError, "REPLICATION", self.connect, **login)
        self.sql.require("alter role ann replication")
        stream = self.connect(**login)
        self.assertEqual(stream.run("copy secret to stdout").state, "42501")
        stream.start("secret", "secret")
        self.assertEqual(of_kind(self.drain(stream), "I")[0].fields, ("secret", "N", ("1", "2")))
        self.sql.require("alter role ann noreplication")
        self.assertRaisesRegex(StreamError, "^42501", stream.read_until, lambda _: False)

    def test_streaming_an_audited_table_is_recorded(self):
        self.publish("watched")
        self.sql.require("alter system set audit_log = on")
        self.addCleanup(self.sql.require, "alter system set audit_log = off")
        self.sql.require("grant select on watched to fs_audited; insert into watched values (1)")
        self.read("watched")
        self.cluster.wait(lambda: b"logical replication" in self.database.client.call("GET", "/v1/audit").body, "the record")

    def test_a_stopping_node_releases_its_slots(self):
        stream = self.publish("moved")
        stream.start("moved", "moved")
        self.cluster.stop(2)
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(self.cluster.start, 2)
        self.assertRaisesRegex(StreamError, "^57P01", stream.read_until, lambda _: False)
        self.connect(3).start("moved", "moved")

    def test_writes_of_the_row_api_are_published_and_checked(self):
        rows = self.database.create("native")
        self.sql.require("create publication native for all tables")
        self.addCleanup(self.sql.require, "drop publication native, named")
        self.connect().create_slot("native")
        rows.put(1, 10)
        self.sql.require("create publication named for table native")
        rows.put(1, 11)
        self.sql.require("create table blind (k int primary key, v int); alter table blind replica identity nothing")
        rows.on("blind").put(2, 20)
        self.assertRaises(Problem, rows.on("blind").put, 2, 21)
        changes = [(message.kind, message.fields[2][:2]) for message in of_kind(self.read("native"), *ROWS)]
        self.assertEqual(changes, [("I", ("1", "10")), ("U", ("1", "11")), ("I", ("2", "20"))])

    def test_swapped_unique_values_count_as_updates(self):
        self.publish("swap")
        self.sql.require("alter publication swap set (publish = 'update'); insert into swap values (1, 1), (2, 2)")
        self.sql.require("update swap set v = -v; update swap set v = 3 + v")
        # Changes that are made while the table is not published have only net effects.
        self.sql.require("alter publication swap drop table swap; update swap set v = -v; update swap set v = 3 + v; alter publication swap add table swap")
        self.assertEqual([message.kind for message in of_kind(self.read("swap"), *ROWS)], list("UUUUDDII"))


@marks.full
class SameMessagesAsPostgreSQL(PublisherCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.servers = (postgres.connection_string(cls.cluster), reference.start(cls.addClassCleanup, options="-c wal_level=logical"))

    def compare(self, setup, changes, options="", session="reset all"):
        """Each statement of `changes` is a transaction. The consumer follows all publications."""
        found, expected = (self.messages(server, setup, changes, options, session) for server in self.servers)
        self.assertGreater(len(expected), 3)
        self.assertEqual(found, expected)

    @staticmethod
    def messages(server, setup, changes, options, session):
        """Returns each change with the definitions in force. The servers differ in how often they repeat those."""
        sql, stream = Connection(server), Stream(server)
        sql.use_empty_schema("s")
        sql.require(f"{setup}; create table done (); create publication done for table done")
        names = sql.require("select string_agg(pubname, ',') from pg_publication").rows[0][0]
        try:
            stream.create_slot(slot := f"s{abs(stream.connection.backend_pid)}", temporary="TEMPORARY")
            for statement in (*changes.split(";"), "insert into done default values"):
                sql.require(statement)
            stream.require(session)
            stream.start(slot, names, options=options)
            result, tables, types = [], {}, set()
            for message in stream.read_until(lambda message: message.kind == "I" and message.fields[0] == "done"):
                if message.kind == "R":
                    tables[message.fields[0]] = message.fields
                elif message.kind == "Y":
                    types.add(message.fields)
                elif message.kind in ROWS:
                    result.append((message.kind, message.fields, tables.get(message.fields[0]), sorted(types)))
                elif message.kind != "k":
                    result.append(message.kind)
            return result
        finally:
            stream.close()
            sql.require(f"drop publication {names}")

    def test_replica_identities(self):
        cycle = "insert into t values (1, 2, null); update t set v = 'a'; update t set u = 3; delete from t"
        self.compare(
            "create table t (k int primary key, u int not null unique, v text); create publication p for table t",
            f"{cycle}; alter table t replica identity full; {cycle}; alter table t replica identity using index t_u_key; {cycle}")

    def test_types_in_text_and_binary(self):
        setup = """
            create type mood as enum ('ok'); create domain code as varchar(5); create type pair as (a int, b text);
            create table t (k int8 primary key, m mood, c code, p pair, n numeric(8, 2), f float8, z timestamptz, i interval, b bytea,
              j jsonb, a text[], r int4range, u uuid, o bool, h char(3), g int8 generated always as (k * 2) stored);
            create publication p for table t"""
        changes = r"""insert into t values (1, 'ok', 'é', (1, 'a b'), 1.5, 0.1, '2020-01-02 03:04Z', '1 day 2s', '\x00ff', '{"a": [1]}',
            '{x,null}', '[1,5]', md5('')::uuid, true, 'a'); alter type mood rename value 'ok' to 'fine'; update t set o = false"""
        self.compare(setup, changes)
        self.compare(setup, changes, options=", binary 'true'")
        self.compare(setup, changes, session="set datestyle = german; set timezone = 'Asia/Tokyo'; set client_encoding = latin1")

    def test_large_values(self):
        self.compare(
            "create table t (v text); alter table t replica identity full; create publication p for table t",
            "insert into t values (repeat('ab', 900000)); update t set v = v || 'c'; delete from t")

    def test_row_filters_column_lists_and_events(self):
        self.compare(
            """create table t (k int primary key, u int not null unique, v text); alter table t replica identity using index t_u_key;
               create publication p for table t (k, u) where (u > 10) with (publish = 'insert, update');
               create publication q for table t (u, k) where (u % 10 = 5) with (publish = 'insert, delete')""",
            """insert into t values (1, 1), (2, 5), (3, 11); update t set u = 12 where k = 1; update t set u = 2 where k = 3;
               update t set v = 'a'; delete from t; truncate t""")

    def test_schema_changes(self):
        self.compare(
            "create table t (k serial primary key, v text); create publication p for tables in schema s",
            """insert into t values (default, 'a'); alter table t add w int default 7; update t set v = 'b'; alter table t drop v;
               alter table t alter w type text; alter table t rename to r; update r set w = 'c'; create table made as select 1 n;
               create unlogged table quiet as select 1 n; create materialized view m as select 1; truncate r, made, quiet;
               alter publication p set table made; insert into r values (9); insert into made values (2); drop table made""")

    def test_options_of_truncate(self):
        self.compare(
            "create table t (k serial primary key); create table c (k int references t); create publication p for table t, c",
            """truncate t cascade; truncate c; truncate t, c restart identity; begin; truncate t restart identity cascade;
               insert into t default values; commit; begin; truncate c; savepoint s; truncate c cascade; rollback to s; commit""")

    def test_partitions(self):
        for publication in ("t", "t (k) where (k <> 2), high with (publish_via_partition_root)", "t with (publish_via_partition_root)"):
            self.compare(
                f"""create table t (k int primary key, v text) partition by range (k); create table low partition of t for values from (0) to (9);
                    create table high (v text, k int not null); alter table t attach partition high default;
                    create publication p for table {publication}""",
                """insert into t values (1, 'a'), (2, 'b'); update t set k = 11 where k = 1; update high set v = 'c'; delete from high;
                   truncate low; truncate t""")
