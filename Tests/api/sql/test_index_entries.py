"""Values of every indexable type come back from index-only scans exactly as they were stored (Docs/Decisions/0352).

A compact entry takes most values from its key, which is made for sorting and loses whatever does not affect the order.
"""

import collections
import os
import random
import struct
import unittest
import uuid

import marks
import postgres
from cluster import Cluster, free_ports

RANDOM = random.Random(1)
GENERATED = 24
DEFINITIONS = """
    create extension citext; create extension hstore; create extension ltree; create extension vector;
    create type mood as enum ('sad', 'happy'); create type pair as (a numeric, b text);
    create domain small as int check (value < 1000); create domain feeling as mood;
    create collation blind (provider = icu, locale = 'und-u-ks-level1', deterministic = false)"""
# Each column has the same values. The primary key is (p, n), and `n` follows each value in a key, so that the value has to be skipped.
INDEXES = {
    "a": "index {0}_a on {0} (a, n)",
    "b": "index {0}_b on {0} (b desc, n desc)",
    "c": "index {0}_c on {0} (c nulls first, n)",
    "d": "unique index {0}_d on {0} (d desc nulls last, n)",
    "e": "unique index {0}_e on {0} (n) include (e)",
}


def generate(function):
    return [str(function()) for _ in range(GENERATED)]


def awkward_bytes(count):
    """Returns bytes that often need an escape in an ascending or a descending key."""
    return bytes(RANDOM.choice([0, 1, 2, 0xFD, 0xFE, 0xFF, RANDOM.randrange(256)]) for _ in range(count))


def integers(size):
    limit = 1 << 8 * size - 1
    edges = [-limit, limit - 1, 0, 1, -1, 127, 128, 255, 256, -128, -129, -256, -257]
    return [str(edge) for edge in edges] + generate(lambda: int.from_bytes(awkward_bytes(RANDOM.randint(1, size)), signed=True))


def floats(form, *limits):
    generated = generate(lambda: struct.unpack(form, awkward_bytes(struct.calcsize(form)))[0])
    return ["0", "-0", "NaN", "-NaN", "Infinity", "-Infinity", "1", "-1", "0.1", *limits, *generated]


def day():
    return f"{RANDOM.randint(1, 9999):04}-{RANDOM.randint(1, 12):02}-{RANDOM.randint(1, 28):02}"


def time():
    return f"{RANDOM.randrange(24):02}:{RANDOM.randrange(60):02}:{RANDOM.randrange(60):02}.{RANDOM.choice([0, RANDOM.randrange(10**6)]):06}"


def number():
    return f"{RANDOM.randint(-10**6, 10**6) * RANDOM.choice([1, 100, 10**20])}e{RANDOM.randint(-9, 3)}"


def word():
    return "".join(RANDOM.choices("aAbé\x01\x02 ß😀", k=RANDOM.randrange(8)))


TEXTS = ["", " ", "a", "a ", "A", "á", "\x01", "\x01\x01", "a\x01\x02", "12345678", *generate(word)]
# The longer ones make a row's key too long for the short reference.
LONG_TEXTS = TEXTS + ["x" * length for length in (120, 130, 247, 248, 249, 250, 251, 300)]
TIMESTAMPS = ["infinity", "-infinity", "2000-01-01", "4713-01-01 BC", "294276-12-30", *generate(lambda: f"{day()} {time()}")]
NETWORKS = ["0.0.0.0/0", "10.0.0.0/8", "255.255.255.255", "::/0", "::1", "2001:db8::/32"]
VECTORS = ["[0,0]", "[-0,1]", "[0,1]", "[-1.5,65504]"]
VALUES = {
    "boolean": ["t", "f"],
    "smallint": integers(2),
    "integer": integers(4),
    "bigint": integers(8),
    "small": ["0", "-70000", "999"],
    "oid": ["0", "256", "4294967295"],
    "regclass": ["pg_class", "0"],
    "money": ["0", "-0.01", "2.56", "92233720368547758.07", "-92233720368547758.08"],
    "real": floats(">f", "1e-45", "3.4028235e38"),
    "double precision": floats(">d", "5e-324", "-1.7976931348623157e308"),
    "numeric": ["0", "0.00", "1", "1.0", "1.000", "-1.50", "100", "NaN", "Infinity", "-Infinity", "1e300", "-1e-300", *generate(number)],
    "numeric(12, 2)": ["0", "1", "-1.5", "9999999999.99"],
    "text": LONG_TEXTS,
    'text collate "en-x-icu"': TEXTS,
    "text collate blind": TEXTS,
    "varchar(8)": TEXTS,
    "char(8)": TEXTS,
    "bpchar": TEXTS,
    'bpchar collate "en-x-icu"': TEXTS,
    "citext": TEXTS,
    "name": TEXTS,
    '"char"': ["", "a", "\x01", "\\377"],
    "bytea": ["\\x", "\\x00", "\\x0001", "\\xff", "\\xfefe", *generate(lambda: "\\x" + awkward_bytes(RANDOM.randrange(40)).hex())],
    "uuid": [str(uuid.UUID(int=0)), str(uuid.UUID(int=2**128 - 1)), *generate(lambda: uuid.UUID(bytes=awkward_bytes(16)))],
    "date": ["infinity", "-infinity", "2000-01-01", "4713-01-01 BC", "5874897-12-31", *generate(day)],
    "time": ["00:00", "24:00", *generate(time)],
    "timetz": ["12:00+00", "13:00+01", "24:00-15:59", *generate(lambda: f"{time()}{RANDOM.randint(-12, 12):+03}")],
    "timestamp": TIMESTAMPS,
    "timestamptz": TIMESTAMPS,
    "interval": ["0", "1 mon", "30 days", "720 hours", "-1 day +24 hours", "infinity", "-infinity",
                 *generate(lambda: f"{RANDOM.randint(-99, 99)} days {time()}")],
    "jsonb": ["null", "1", "1.0", '"a"', "[]", "{}", '{"a": [1.50, true, null], "b": {}}'],
    "mood": ["sad", "happy"],
    "feeling": ["sad", "happy"],
    "pair": ["(,)", "(1,)", "(1.0,)", '(,"")', "(-1.50,a)"],
    "integer[]": ["{}", "{1}", "[2:2]={1}", "{NULL,0}", "{{1,2},{3,4}}"],
    "text[]": ["{}", '{""}', "{a,NULL}"],
    "double precision[]": ["{0}", "{-0}", "{NaN}"],
    "int4range": ["empty", "(,)", "[0,256)", "(,1)"],
    "numrange": ["empty", "[1,2]", "[1.0,2.00]", "(1,)"],
    "int4multirange": ["{}", "{[1,2),[5,)}"],
    "inet": [*NETWORKS, "10.0.0.1/8"],
    "cidr": NETWORKS,
    "macaddr": ["00:00:00:00:00:00", "00:01:fe:ff:01:01"],
    "macaddr8": ["00:01:fe:ff:01:01:00:00"],
    "bit(3)": ["000", "101"],
    "varbit": ["", "0", "00", "111111111"],
    "pg_lsn": ["0/0", "FFFFFFFF/1"],
    "xid8": ["0", "256", "18446744073709551615"],
    "tid": ["(0,0)", "(4294967295,65535)"],
    "tsvector": ["", "a:1A b", "a b"],
    "tsquery": ["a", "a:* & !b", "a <2> b"],
    "hstore": ["", "a=>1, b=>NULL"],
    "ltree": ["", "a", "a.b"],
    "vector(2)": VECTORS,
    "halfvec(2)": VECTORS,
    "sparsevec(5)": ["{}/5", "{2:-1,4:1}/5"],
}
REPRESENTATIVES = ["boolean", "bigint", "real", "numeric", "text collate blind", "bpchar", "uuid", "jsonb"]
# With this many rows, a statement encodes and decodes typed vectors.
ROWS_MIN = 80


@marks.observes("plans")
class IndexOnlyScans(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("index-entries", ports=free_ports(3))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start(1, 2, 3)
        cls.cluster.wait_ready(1, 2, 3)
        # At least one of two nodes does not lead the shard, and so sends it programs.
        cls.sessions = [cls.enterClassContext(postgres.connect(cls.cluster, node, prepare_threshold=None)) for node in (1, 2)]
        cls.sql = cls.sessions[0]
        cls.sql.execute(DEFINITIONS)
        for session in cls.sessions:
            session.execute("set enable_seqscan = off; set enable_sort = off")

    @staticmethod
    def raw_rows(session, query, is_binary):
        """Returns the bytes that the server has sent for each value."""
        result = session.execute(query, binary=is_binary).pgresult
        return [tuple(result.get_value(row, column) for column in range(result.nfields)) for row in range(result.ntuples)]

    def fill(self, table, type_name, values, options=""):
        """Writes entries in each way: by a build, by a load, and row by row."""
        rows = [(value, value) for value in values] + [(values[0], None)]
        rows *= -(-ROWS_MIN // len(rows))
        cast = type_name.split(" collate ")[0]
        columns = ", ".join(f"{name} {type_name}" for name in ("p", *INDEXES))

        def insert(first, part):
            self.sql.execute(f"""insert into {table} select {first} + n, p::{cast} {f', v::{cast}' * len(INDEXES)}
                from unnest(%s::text[], %s::text[]) with ordinality as given (p, v, n)""", [list(column) for column in zip(*part)])

        with self.sql.transaction():
            self.sql.execute(f"create table {table} (n int, {columns}, primary key (p, n)) {options}")
            insert(0, rows)
            self.sql.execute("; ".join("create " + index.format(table) for index in INDEXES.values()))
            insert(1000, rows[:len(values) + 1])
            with self.sql.cursor().copy(f"copy {table} from stdin") as copy:
                for number, (key, value) in enumerate(rows):
                    copy.write_row([-1 - number, key] + [value] * len(INDEXES))

    def assert_scans_match_the_rows(self, table):
        for is_binary, session in zip((False, True), self.sessions):
            stored = self.raw_rows(session, f"select * from {table}", is_binary)
            for position, (column, index) in enumerate(INDEXES.items(), start=2):
                order = index.split("(")[1].split(")")[0]
                query = f"select n, p, {column} from {table} where n + 1 <> 5000 order by {order}"
                self.assert_index_only(session, query, f"{table}_{column}")
                self.assertEqual(
                    collections.Counter(self.raw_rows(session, query, is_binary)), collections.Counter((*row[:2], row[position]) for row in stored), query)
                # The scan omits a column that only gives the order.
                self.assertEqual(
                    self.raw_rows(session, query.replace(f", {column} from", " from"), is_binary),
                    [row[:2] for row in self.raw_rows(session, query, is_binary)], query)
            # A single entry is decoded without a block.
            for number in (1, 2, 4):
                query = f"select n, p, e from {table} where n = {number}"
                self.assert_index_only(session, query, f"{table}_e")
                self.assertIn(self.raw_rows(session, query, is_binary)[0], [(*row[:2], row[-1]) for row in stored])
        self.sessions.reverse()

    def assert_index_only(self, session, query, index):
        self.assertIn(f"Index Only Scan using {index} ", "\n".join(row[0] for row in session.execute("explain " + query)))

    def assert_values_come_back(self, type_names):
        for type_name in type_names:
            with self.subTest(type_name):
                table = f"t{list(VALUES).index(type_name)}"
                self.fill(table, type_name, VALUES[type_name])
                self.assert_scans_match_the_rows(table)

    def test_values_of_each_kind_of_component_come_back_exactly(self):
        self.assert_values_come_back(REPRESENTATIVES)

    @marks.full
    def test_values_of_all_other_types_come_back_exactly(self):
        self.assert_values_come_back(name for name in VALUES if name not in REPRESENTATIVES)

    def test_the_primary_key_of_a_hashed_table_comes_back(self):
        self.fill("hashed", "text", LONG_TEXTS, "with (partition = 'hash')")
        self.assert_scans_match_the_rows("hashed")

    @marks.full
    def test_entries_stay_readable_when_a_type_changes_without_a_rebuild(self):
        for old, new in (("smallint", "bigint"), ("varchar(8)", "text"), ("name", "text"), ("oid", "regclass")):
            with self.subTest(old):
                table = "retyped_" + old[:3]
                self.fill(table, old, VALUES[old])
                self.sql.execute(f"alter table {table} " + ", ".join(f"alter {column} type {new}" for column in ("p", *INDEXES)))
                self.assert_scans_match_the_rows(table)
