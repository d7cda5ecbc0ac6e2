"""Compares the output of test_decoding and wal2json with that of the real plugins, byte for byte."""

import itertools
import json
import re
import select
import unittest

import psycopg2.extras

import marks
import postgres
import reference
from client import Database
from connection import Connection

SCHEMA = """
    create schema other; create type other.mood as enum ('ok'); create type "Odd type" as enum ('a''b');
    create domain count as int; create domain small as count; create domain code as varchar(5); create type pair as (a int, b text);
    create domain flag as bool; create domain blob as bytea; create domain bits as bit(2); create domain padded as char(2);
    create table domains (a flag, b blob, c bits, d padded);
    create table typed (
        id serial primary key, dropped int, a count default 4, b small, c code, "D d" "Odd type", e "char", f bpchar, g char(2), h bit(2),
        i varbit, j other.mood, k int[], l "Odd type"[], m bytea, n numeric(4, 1), o int generated always as (id * 2) stored, p float8,
        q real, r bool not null default false, s text default 'it''s', t timestamptz(3), u interval, v jsonb, w uuid, x oid, y pair,
        z varchar(3)[], "select" int8, big numeric);
    alter table typed drop dropped;
    create table keyless (a int, b int);
    create table whole (a int, b text); alter table whole replica identity full;
    create table keyed_whole (k int primary key, v int); alter table keyed_whole replica identity full;
    create table indexed (k int primary key, a int not null, b int); create unique index by_a on indexed (a);
    alter table indexed replica identity using index by_a;
    create table blind (k int primary key, v int); alter table blind replica identity nothing;
    create table other."Two, keys.*" (b text, a int, v int, primary key (a, b));
    create table tree (k int primary key) partition by range (k); create table leaf partition of tree default;
    create unlogged table scratch (k int)"""

# Each is a transaction with one change for each statement.
CHANGES = (
    r"""insert into typed values (
        default, 2, 3, 'x', 'a''b', 'c', 'f', 'g', '01', '101', 'ok', '{1,NULL}', '{a''b}', '\x00ff', 1.5, default, 1e300, -0.5, true,
        e'q"\\\n\t\x01''é', '2020-01-02 03:04:05.678+01', '1 day 2 s', '{"a": [1]}', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 7,
        (1, 'b c'), '{ab}', -9223372036854775808, 1e30)""",
    "insert into typed (n, p, q, big) values ('NaN', 'Infinity', '-Infinity', '-Infinity')",
    "insert into domains values (true, 'a', '01', 'a')",
    "update typed set s = null where id = 2", "delete from typed where id = 1",
    "insert into keyless values (1, null)", "update keyless set a = 2", "delete from keyless",
    "insert into whole values (1, null)", "update whole set a = 2", "delete from whole",
    "insert into keyed_whole values (1, null)", "update keyed_whole set v = 1", "delete from keyed_whole",
    "insert into indexed values (1, 2, 3)", "update indexed set b = 4", "update indexed set a = 5", "delete from indexed",
    "insert into blind values (1, 1)", "update blind set v = 2", "delete from blind",
    """insert into other."Two, keys.*" values ('b', 1, 0)""", 'update other."Two, keys.*" set v = 1', 'delete from other."Two, keys.*"',
    "insert into tree values (1); insert into tree values (2); insert into scratch values (1)",
    "select pg_logical_emit_message(true, 'in', 'a\"b'); insert into keyless values (5)", "select pg_logical_emit_message(false, 'out', 'c')",
    "insert into blind values (1, 1); update blind set k = 2", "insert into keyed_whole values (1); update keyed_whole set k = 2",
    """insert into other."Two, keys.*" values ('b', 1); update other."Two, keys.*" set a = 2""",
    "truncate keyless", "truncate whole, blind restart identity cascade",
    "alter table keyless rename a to c; alter table keyless add d date default '2020-01-01'", "insert into keyless values (3)",
)
DETAILS = ("include-type-oids", "include-column-positions", "include-not-null", "include-default", "include-pk", "include-domain-data-type")
POSITIONS = ("include-xids", "include-timestamp", "include-lsn")
WAL2JSON_OPTIONS = (
    {}, *({name: "on"} for name in DETAILS), dict.fromkeys(DETAILS + POSITIONS + ("pretty-print",), "1"),
    dict.fromkeys(DETAILS + ("write-in-chunks",), "1"), {"write-in-chunks": "1", "pretty-print": "1"},
    {"include-typmod": "0", "include-domain-data-type": "1"}, {"include-transaction": "0"},
    {"include-types": "0", "include-schemas": "0", "include-pk": "1", "include-type-oids": "1"},
    {"actions": "delete, truncate"}, {"add-tables": ""}, {"add-tables": r"other.Two\,\ keys\.\*, *.whole"},
    {"filter-msg-prefixes": "in"}, {"add-msg-prefixes": "in, other"}, {"add-tables": "public.*", "filter-tables": r"*.typed,public.\*"},
)
INVALID_OPTIONS = (
    ("wal2json", {"format-version": "3"}), ("wal2json", {"format-version": "x"}), ("wal2json", {"actions": "select"}),
    ("wal2json", {"actions": "insert update"}), ("wal2json", {"add-tables": "t"}), ("wal2json", {"filter-tables": "a.b,"}),
    ("wal2json", {"include-unchanged-toast": "1"}), ("wal2json", {"include-xids": "maybe"}), ("wal2json", {"other": "1"}),
    ("test_decoding", {"include-xids": "maybe"}), ("test_decoding", {"other": "1"}), ("pgoutput", {"proto_version": "1", "publication_names": "p"}),
)


def call(plugin, options, function="peek_changes", limits="null, null"):
    arguments = "".join(f", '{name}', '{value}'" for name, value in options.items())
    return f"pg_logical_slot_{function}('{plugin}', {limits}{arguments})"


def comparable(text):
    """Hides the IDs and times of transactions, LSNs, and the OIDs of custom types."""
    text = re.sub(r'(^BEGIN |^COMMIT |"xid": ?)\d+', r"\1X", text)
    text = re.sub(r'(\(at |"timestamp": ?")\d{4}-\d\d-\d\d [\d:.]+\+00', r"\1X", text)
    # wal2json 2.5 can put a comma before a message that is not transactional, which is invalid JSON.
    text = re.sub(r'("change": ?\[\s*),', r"\1", text)
    text = re.sub(r'(lsn": ?")[0-9A-F]+/[0-9A-F]+', r"\1X", text)
    return re.sub(r'typeoids?": ?(\[[^]]*|\d+)', lambda match: re.sub(r"\d{5,}", "X", match[0]), text)


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.servers = cls.start_servers()
        cls.connections = [Connection(server) for server in cls.servers]
        cls.sql = cls.connections[0]
        for sql in cls.connections:
            sql.require(SCHEMA)
            for plugin in ("test_decoding", "wal2json", "pgoutput"):
                sql.require(f"select pg_create_logical_replication_slot('{plugin}', '{plugin}')")
            for change in CHANGES:
                sql.require(change)

    @classmethod
    def start_servers(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster
        return [postgres.connection_string(cls.cluster)]

    def data(self, *arguments, sql=None, **more):
        return [data for data, in (sql or self.sql).require(f"select data from {call(*arguments, **more)}").rows]


@marks.full
class SameOutputAsTheRealPlugins(Case):
    @classmethod
    def start_servers(cls):
        reference.require_wal2json()
        return super().start_servers() + [reference.start(cls.addClassCleanup, options="-c wal_level=logical -c autovacuum=off")]

    def compare(self, plugin, options):
        with self.subTest(options):
            found, expected = ([comparable(text) for text in self.data(plugin, options, sql=sql)] for sql in self.connections)
            for ours, theirs in itertools.zip_longest(found, expected):
                self.assertTrue(ours == theirs, f"\n{ours}\n{theirs}")

    def test_test_decoding(self):
        for options in ({}, {"include-xids": "off", "skip-empty-xacts": "on"}, {"include-timestamp": "on", "stream-changes": "on"}):
            self.compare("test_decoding", options)

    def test_wal2json(self):
        for version in "12":
            for options in WAL2JSON_OPTIONS:
                self.compare("wal2json", {"format-version": version, **options})

    def test_errors(self):
        for plugin, options in INVALID_OPTIONS:
            found, expected = (sql.run(f"select * from {call(plugin, options)}").state for sql in self.connections)
            self.assertTrue(found and found == expected, (options, found, expected))


@marks.full
class TextualSlots(Case):
    def test_options_that_cannot_be_honored_are_rejected(self):
        for plugin, option in (
                ("test_decoding", "only-local"), ("test_decoding", "include-rewrites"), ("test_decoding", "force-binary"),
                ("wal2json", "include-origin"), ("wal2json", "filter-origins")):
            self.assertEqual(self.sql.run(f"select * from {call(plugin, {option: '1'})}").state, "0A000", option)

    def test_numbers_can_be_strings(self):
        document = json.loads(self.data("wal2json", {"numeric-data-types-as-string": "1"})[1])
        row = dict(zip(document["change"][0]["columnnames"], document["change"][0]["columnvalues"]))
        self.assertEqual([row[name] for name in ("id", "n", "q", "r", "x")], ["2", "NaN", "-Infinity", False, None])

    def test_a_limit_ends_with_a_whole_transaction(self):
        self.assertEqual([text.split()[0] for text in self.data("test_decoding", {}, limits="null, 4")], ["BEGIN", "table", "COMMIT"] * 2)
        self.assertEqual(len(self.data("wal2json", {}, limits="null, 2")), 2)

    def test_a_stream_has_the_same_messages_and_resumes_after_a_confirmed_one(self):
        plugins = self.sql.require("select plugin from pg_replication_slots where plugin = slot_name").rows
        self.assertEqual(len(plugins), 3)
        for slot, plugin, options in (("a", "wal2json", {}), ("b", "wal2json", {"format-version": "2"}), ("c", "test_decoding", {})):
            connection = psycopg2.connect(self.servers[0], connection_factory=psycopg2.extras.LogicalReplicationConnection)
            self.addCleanup(connection.close)
            cursor = connection.cursor()
            cursor.create_replication_slot(slot, output_plugin=plugin)
            for statement in ("insert into keyless values (7)", "delete from keyless where c = 7"):
                self.sql.require(statement)
            expected = self.data(slot, options)
            cursor.start_replication(slot, options=options, decode=True)
            messages = []
            while len(messages) < len(expected):
                if message := cursor.read_message():
                    messages.append(message)
                else:
                    self.assertTrue(select.select([cursor], [], [], 60)[0], "the stream is silent")
            self.assertEqual([message.payload for message in messages], expected)
            first = 1 if slot == "a" else 3
            cursor.send_feedback(flush_lsn=messages[first - 1].data_start, reply=True, force=True)
            self.wait_for(f"confirmed_flush_lsn - '0/0' = {messages[first - 1].data_start}", slot)
            connection.close()
            self.wait_for("not active", slot)
            self.assertEqual(self.data(slot, options, "get_changes"), expected[first:])
            self.assertEqual(self.data(slot, options), [])
            self.sql.require(f"select pg_drop_replication_slot('{slot}')")

    def wait_for(self, condition, slot):
        query = f"select from pg_replication_slots where slot_name = '{slot}' and {condition}"
        self.cluster.wait(lambda: self.sql.require(query).rows, condition)
