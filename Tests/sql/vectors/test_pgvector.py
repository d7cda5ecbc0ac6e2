"""Compares the extension vector with pgvector from conda-forge. Tests/Unit/SQLTests/Scripts/vector.sql has its special cases.

Both sum a distance in `real`, but in different orders. A distance may therefore differ by `TOLERANCE` times the sum of the magnitudes
of its terms. Every other result, and the SQLSTATE of every error, must be equal.
"""

import math
import os
import random
import struct
import unittest
from pathlib import Path
from unittest import mock

import postgres
import psycopg
import reference
import scripts
from client import Database
from connection import Connection
from migration import Migration, execute, start_source
from psycopg import pq
from test_tools import Server

TOLERANCE = 1e-5
TYPES = "vector", "halfvec", "sparsevec"
SCRIPT = Path(__file__).parents[2] / "Unit/SQLTests/Scripts/vector.sql"
EDGES = [0.0, -0.0, 1.0, -1.0, 0.1, 1e-4, 1e-5, 6e-8, 3e-8, 1e-45, 2049.0, 65504.0, 65519.0, 65520.0, 1e6, 16777217.0, 3e38]
DENSE_FORMS = """
    {a} + {b}; {a} - {b}; {a} * {b}; {a} || {b}; vector_dims({a}); binary_quantize({a}); subvector({a}, {n}, {m}); {a}::real[];
    binary_quantize({a}) <~> binary_quantize({b}); binary_quantize({a}) <%> binary_quantize({b}); {a}::real[]::numeric[]::{type};
    avg(v), sum(v) from unnest(array[{a}, {b}, null, {a}]) v"""
FORMS = """
    {a}; {type}_send({a}); {a}::vector; {a}::halfvec; {a}::sparsevec; {a}::{type}({n}); array[{a}, null]; to_json({a});
    {a} < {b}, {a} = {b}, {a} >= {b}, {a} = {a}, {type}_cmp({a}, {b}); l2_normalize({a}); {a} <=> {a}"""
SCHEMA = """
    create schema extensions;
    create extension vector schema extensions;
    set search_path = public, extensions;
    create domain direction as vector(3) check (vector_norm(value) > 0);
    create table item (id int primary key, v vector(3) default '[1,0,0]' check (v <#> '[1,1,1]' < 9), d direction, s sparsevec(1000) unique,
                       h halfvec(3) generated always as (v::halfvec(3)) stored, parts vector(2)[]);
    create index on item ((binary_quantize(v)::bit(3)));
    create view near as select id, v::halfvec(3) <=> '[1,2,3]' as distance, v + v as twice, binary_quantize(v) <~> '101' as bits from item;
    create view centre as select avg(v) as mean from item;
    create function similar_to(query vector) returns setof int language sql stable as 'select id from item order by v <-> query limit 2';
    insert into item (id, v, d, s, parts) values (1, '[0.1,-0,1e-30]', '[1,2,3]', '{7:1.5}/1000', '{"[1,2]",NULL}'), (2, default, null, null, null)"""


def literal(type, elements):
    if type != "sparsevec":
        return f"'[{','.join(map(repr, elements))}]'::{type}"
    entries = ",".join(f"{index}:{element!r}" for index, element in enumerate(elements, 1) if element)
    return f"'{{{entries}}}/{len(elements)}'::sparsevec"


def damaged(generator, data, alphabet):
    data = bytearray(data)
    for _ in range(generator.randint(0, 2)):
        position = generator.randrange(len(data) + 1)
        data[position:position + generator.randint(0, 1)] = generator.choices(alphabet, k=generator.randint(0, 1))
    return bytes(data)


class Pgvector(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.programs = reference.programs_of("pgvector")
        cls.cluster = Database(cls.addClassCleanup).cluster
        cls.reference = reference.start(cls.addClassCleanup, programs=cls.programs)
        cls.servers = Connection(postgres.connection_string(cls.cluster)), Connection(cls.reference)
        for server in cls.servers:
            server.require("create extension vector")
        cls.homes = Server(postgres.settings(cls.cluster)), Server(psycopg.conninfo.conninfo_to_dict(cls.reference))

    def compare(self, statement):
        ours, theirs = (server.run(statement) for server in self.servers)
        self.assertEqual((ours.state, ours.rows), (theirs.state, theirs.rows), statement)
        return theirs

    def test_the_script_has_the_results_of_pgvector(self):
        self.assertEqual(scripts.run(psycopg.conninfo.make_conninfo(**self.homes[1].create("script").settings), SCRIPT, False), 0)

    def test_every_function_that_sql_can_call_exists(self):
        self.compare("""
            select p.oid::regprocedure::text collate "C", prorettype::regtype, provolatile, proisstrict from pg_proc p
            where pronamespace = 'public'::regnamespace and prokind = 'f'
              and p.oid::regprocedure::text || prorettype::regtype !~ 'internal|cstring' order by 1""")

    def test_the_same_casts_exist_in_the_same_contexts(self):
        samples = {"vector": "[1]", "halfvec": "[1]", "sparsevec": "{1:1}/1", "text": "[1]", "jsonb": "[1]", "bit": "1"}
        samples |= {f"{element}[]": "{1}" for element in ("int2", "int4", "int8", "real", "float8", "numeric")}
        for number, target in enumerate(samples):
            self.compare(f"create schema c{number}; create table c{number}.t (v {target});"
                         f"create function c{number}.f({target}) returns int language sql as 'select 1'")
            for source, text in samples.items():
                if source in TYPES or target in TYPES:
                    for form in "select {}::" + target, f"insert into c{number}.t values ({{}}) returning v", f"select c{number}.f({{}})":
                        self.compare(form.format(f"'{text}'::{source}"))

    def test_random_expressions(self):
        generator = random.Random(1)

        def value(type, count):
            # The squares of these are exact in the sums of the forms, or overflow in any order.
            return literal(type, [generator.choice(EDGES) * generator.choice([1, -1]) if generator.random() < 0.15
                                  else generator.randint(-3, 3) / 4 for _ in range(count)])

        for type in TYPES:
            for form in (FORMS if type == "sparsevec" else f"{FORMS};{DENSE_FORMS}").split(";"):
                states = set()
                for _ in range(30):
                    count = generator.randint(1, 4)
                    other = count + (generator.random() < 0.2)
                    states.add(self.compare("select " + form.format(
                        type=type, a=value(type, count), b=value(type, other), n=generator.randint(-1, 4), m=generator.randint(-1, 4))).state)
                self.assertIn(None, states, form)

    def test_elements_are_printed_and_rounded_alike(self):
        generator = random.Random(2)
        for type, exponents in ("vector", range(255)), ("halfvec", range(100, 142)):
            patterns = [exponent << 23 | generator.getrandbits(23) >> shift << shift for exponent in exponents for shift in range(24)]
            self.assertIsNone(self.compare(f"select {literal(type, struct.unpack(f'{len(patterns)}f', struct.pack(f'{len(patterns)}I', *patterns)))}").state)

    def test_distances_agree_within_the_tolerance(self):
        generator = random.Random(3)
        for type in TYPES:
            for count in *range(1, 36), 256, 384, 1536, 16000:
                a, b = ([generator.gauss(0, 1) if generator.random() < 0.8 else 0.0 for _ in range(count)] for _ in range(2))
                norm = "vector_norm" if type == "vector" else "l2_norm"
                query = f"select a <-> b, a <+> b, {norm}(a), a <=> b, a <#> b from (select {literal(type, a)} a, {literal(type, b)} b) pair"
                ours, theirs = ([float(text) for text in server.require(query).rows[0]] for server in self.servers)
                scales = *theirs[:3], 1, sum(abs(x * y) for x, y in zip(a, b))
                for found, expected, scale in zip(ours, theirs, scales):
                    self.assertTrue(abs(found - expected) <= TOLERANCE * scale or math.isnan(found) and math.isnan(expected),
                                    f"{type}({count}): {ours} and {theirs}")

    def test_damaged_text(self):
        generator = random.Random(4)
        for type, text in ("vector", b"[1.5, -2e3,0]"), ("halfvec", b"[1.5, -2e3,0]"), ("sparsevec", b"{1:1.5, 3:-2e3}/4"):
            states = {self.compare(f"select '{damaged(generator, text, b'[]{}:/,. -+e0x19').decode()}'::{type}").state for _ in range(400)}
            self.assertLessEqual({None, "22P02"}, states)

    def test_damaged_binary(self):
        """FileStore reports a value that ends early with 22P03, as for every type. PostgreSQL uses 08P01."""
        generator = random.Random(5)
        for type in TYPES:
            data = bytes.fromhex(self.compare(f"select {type}_send({literal(type, [1.5, 0.0, -2.0])})").rows[0][0][2:])
            for _ in range(400):
                value = damaged(generator, data, b"\x00\x01\x02\x7c\x7f\x80\xff")
                ours, theirs = (server.connection.exec_params(f"select $1::{type}".encode(), [value], param_formats=[1]) for server in self.servers)
                self.assertEqual(ours.status, theirs.status, f"{type} {value.hex()}")
                if theirs.status == pq.ExecStatus.TUPLES_OK:
                    self.assertEqual(ours.get_value(0, 0), theirs.get_value(0, 0))
                else:
                    self.assertIn(ours.error_field(pq.DiagnosticField.SQLSTATE), (b"22000", b"22P03", b"54000"))

    def test_sorts_groups_and_indexes_have_the_same_order(self):
        generator = random.Random(6)
        for type in TYPES:
            values = (literal(type, generator.choices([0.0, 0.0, 1.0, -1.0, 2.5], k=generator.randint(1, 4))) for _ in range(300))
            self.compare(f"create table sorted_{type} as select * from unnest(array[{', '.join(values)}]) with ordinality t (v, k)")
            for step in "select 1", f"create index on sorted_{type} (v desc); set enable_seqscan = off":
                self.compare(step)
                self.compare(f"select k from sorted_{type} order by v desc, k")
                self.compare(f"select v, count(*) from sorted_{type} where v > {literal(type, [0.0, -1.0])} group by v order by v")
            self.compare("reset enable_seqscan")

    def test_dumps_pass_between_the_servers(self):
        self.enterContext(mock.patch.dict(os.environ, PATH=f"{self.programs}:{os.environ['PATH']}"))
        original, loaded, returned = self.homes[1].create("original"), self.homes[0].create("loaded"), self.homes[1].create("returned")
        original.psql(SCHEMA)
        loaded.psql(original.run("pg_dump"))
        returned.psql(loaded.run("pg_dump"))
        self.assertEqual(returned.run("pg_dump"), original.run("pg_dump"))

    def test_a_database_migrates_in_and_is_replicated_back(self):
        self.enterContext(mock.patch.dict(os.environ, FS_POSTGRES=self.programs))
        migration = Migration(start_source(self.addCleanup), self.cluster, "migrated")
        execute(migration.source, SCHEMA)
        migration.run("start")
        execute(migration.source, "insert into item (id, v, s) values (3, '[3,2,1]', '{1000:-1}/1000'); update item set v = '[0,0,2]' where id = 2")
        migration.run("cutover", "--replicate-back")
        migration.check_equal()
        execute(migration.target, """insert into item (id, v, parts) values (4, '[4,4,4]', '{"[0.1,2]"}')""")
        migration.run("verify")
        migration.check_equal()
        self.assertEqual(execute({**migration.target, "options": "-c search_path=public,extensions"}, "select similar_to('[4,3,3]')"), [(4,), (3,)])
