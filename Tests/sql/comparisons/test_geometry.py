"""Compares points, polygons, cube and earthdistance with PostgreSQL's. The scripts geometry.sql and cube.sql have their special cases."""

import random
import re
import struct
import unittest

import marks
import postgres
import psycopg
import reference
import seeds
import test_tools
from client import Database
from connection import Connection

EXTENSIONS = "create extension earthdistance cascade"
# PostgreSQL 15 cannot load an index on `ll_to_earth` from a dump, because that function depends on the search path.
DUMPED = EXTENSIONS + """;
    create table site (k cube primary key check (k && '(0),(9)'), at point default '(1,2)' check (at[0] < 9), border polygon, path point[]);
    create index on site using gist (k);
    create table town (lat float8, lon float8, place earth);
    create index on town using gist (place);
    create view home as select from town where earth_box(place, 9) @> ll_to_earth(lat, lon);
    create view near as select at <@> '(0,0)' as miles, k <-> '(0)' as gap, k ~> 1 as low, border @> at as inside from site;
    insert into site values ('(2,0.1),(1,-0)', default, '((0,0),(1,1e-300))', '{"(1,2)"}')"""
EXPRESSIONS = (
    "{cube}, cube_send({cube}), cube_size({cube}), cube_is_point({cube}), {cube} ~> {int}, cube_ll_coord({cube}, {int}), cube_ur_coord({cube}, {int})",
    "{cube} @> {cube}, {cube} <@ {cube}, {cube} && {cube}, {cube} <-> {cube}, {cube} <#> {cube}, {cube} <=> {cube}",
    "cube_union({cube}, {cube}), cube_inter({cube}, {cube}), cube_enlarge({cube}, {float}, {int}), cube({cube}, {float}), cube({cube}, {float}, {float})",
    "{cube} -> {int}", "cube_subset({cube}, array[{int}, 1])", "cube_cmp({plain}, {plain}), cube_cmp({spot}, {spot})",
    "{place}, latitude({place}), longitude({place}), earth_distance({place}, {place}), earth_box({place}, {meters}), sec_to_gc({meters})",
    "point({lon}, {lat}) <@> point({lon}, {lat}), point({lon}, {lat}) <-> point({lon}, {lat})",
    "{point} ~= {point}, {point} <> {point}, {point} << {point}, {point} |>> {point}, {point} ?- {point}, {point} + {point}, {point} - {point}",
    "{polygon}, {polygon} @> {point}, {polygon} @> {point}, {point} <@ {polygon}, {point} <@ {polygon}")


class Values:
    """Random literals. The coordinates are few, so that shapes touch, and have many magnitudes, so that an index has many grids."""

    SPECIAL = ("NaN", "Infinity", "-Infinity", "-0", "5e-324", "1.7e308", "256", "-256")

    def __init__(self, seed):
        self.random = random.Random(seeds.seed(seed))

    def fill(self, form):
        return re.sub(r"\{(\w+)\}", lambda match: str(getattr(self, match[1])()), form)

    def number(self):
        if self.random.random() < 0.1:
            return self.random.choice(self.SPECIAL)
        return self.random.randint(-3, 3) * self.random.choice((1, 1, 1, 1, 0.1, 100, 1e9, 1e-300))

    def corner(self, dimensions, number):
        return f"({', '.join(str(number()) for _ in range(dimensions))})"

    def cube(self):
        dimensions = self.random.choice((0, 1, 1, 2, 2, 2, 3, 3, 4))
        return f"'{','.join(self.corner(dimensions, self.number) for _ in range(self.random.randint(1, 2)))}'::cube"

    # PostgreSQL's order is a total one for boxes with the same dimensions, and for points.
    def plain(self):
        return f"'{self.corner(2, self.sign)},{self.corner(2, self.sign)}'::cube"

    def spot(self):
        return f"'{self.corner(self.random.randint(0, 3), self.sign)}'::cube"

    def sign(self):
        return self.random.randint(-1, 1)

    def int(self):
        return self.random.choice((1, 1, 2, 2, 3, 5, -1, -4))

    def float(self):
        return f"'{self.number()}'::float8"

    def lat(self):
        return self.random.uniform(-90, 90)

    def lon(self):
        return self.random.uniform(-180, 180)

    def meters(self):
        return 10 ** self.random.uniform(0, 7.5)

    def place(self):
        return f"ll_to_earth({self.lat()}, {self.lon()})"

    def near_integer(self):
        return self.random.randint(0, 3) + self.random.choice((0, 0, 0, 1e-6, -5e-7, 2e-6))

    def point(self):
        return f"'{self.corner(2, self.near_integer)}'::point"

    def polygon(self):
        return f"'({','.join(self.corner(2, self.near_integer) for _ in range(self.random.randint(1, 6)))})'::polygon"


class Geometry(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Database(cls.addClassCleanup).cluster
        cls.reference = reference.start(cls.addClassCleanup)
        cls.ours, cls.theirs = Connection(postgres.connection_string(cls.cluster)), Connection(cls.reference)
        cls.both(EXTENSIONS)

    @classmethod
    def both(cls, statement):
        for server in cls.ours, cls.theirs:
            server.require(statement)

    def compare(self, statement, **options):
        ours, theirs = (server.run(statement, **options) for server in (self.ours, self.theirs))
        self.assertEqual((ours.state, ours.rows), (theirs.state, theirs.rows), f"{statement} {options}")
        return theirs.rows

    def prefer_indexes(self):
        self.ours.require("set enable_seqscan = off")
        self.addCleanup(self.ours.require, "reset enable_seqscan")

    def test_random_expressions_have_the_same_bits(self):
        values = Values(1)
        for form in EXPRESSIONS:
            self.assertTrue(any([self.compare(f"select {values.fill(form)}") for _ in range(80)]), form)

    def test_binary_forms(self):
        self.compare("select '(1,-0)'::point, '((1,2),(3,4))'::polygon, '(1,2)'::cube, '(2),(1)'::cube, array['(1,2)'::point]", binary=True)
        pair = struct.pack(">dd", 1.5, -2)
        headers = [b"", *(struct.pack(">I", header) for header in (0, 1, 2, 101, 1 << 31 | 2))]
        for type_name in "point", "polygon", "cube":
            results = [[server.connection.exec_params(f"select $1::{type_name}".encode(), [header + pair], param_formats=[1]) for header in headers]
                       for server in (self.ours, self.theirs)]
            ours, theirs = ([result.get_value(0, 0) if result.ntuples else None for result in own] for own in results)
            self.assertEqual(ours, theirs, type_name)
            self.assertTrue(any(ours), type_name)

    def test_keys_are_ordered_and_equal_as_cubes_are(self):
        values = Values(2)
        rows = ", ".join(f"({values.fill(form)})" for form in ("{cube}", "{plain}", "{spot}") * 100)
        self.ours.require(f"create table given (c cube); insert into given values {rows}; create table keyed (c cube primary key)")
        self.ours.require("insert into keyed table given on conflict do nothing")
        self.assertEqual(self.ours.require("""
            select (select count(*) from keyed) = (select count(distinct c) from given),
              bool_and(before < c), array(select c from keyed order by c) = array(select distinct c from given order by c)
            from (select c, lag(c) over (order by c) as before from keyed) pairs""").rows, (("t", "t", "t"),))

    @marks.observes("plans")
    def test_an_index_finds_the_rows_that_scans_find(self):
        values = Values(3)
        self.prefer_indexes()
        rows = ", ".join(f"({number}, {values.cube()})" for number in range(300))
        self.both(f"create table shape (k int, c cube); insert into shape values (-1, null), {rows}")
        self.ours.require("create index searched on shape using gist (c)")
        self.compare(f"update shape set c = {values.cube()} where k % 50 = 0")
        for form in "c @> {cube}", "c <@ {cube}", "c && {cube}", "{cube} @> c", "c && {cube} and c <@ {cube}", "c && any (array[{cube}, {cube}])":
            with self.subTest(form):
                conditions = [values.fill(form) for _ in range(25)]
                for condition in conditions:
                    found = self.compare(f"select k from shape where {condition} order by k")
                    self.assertEqual(self.ours.require(f"select k from shape where ({condition})::int = 1 order by k").rows, found, condition)
                self.assertIn("searched", str(self.ours.require(f"explain select from shape where {conditions[0]}").rows))
        self.assertEqual(self.ours.require("""
            select count(*) from shape a
            where array(select k from shape where c = a.c order by k) <> array(select k from shape where cube_cmp(c, a.c) = 0 order by k)
            """).rows, (("0",),))

    @marks.observes("plans")
    def test_the_places_within_a_distance(self):
        values = Values(4)
        self.prefer_indexes()
        centers = [(90, 0), (0, 0), (0, 180), (0, -90), (values.lat(), values.lon())]

        def near(center):
            return tuple(degrees + values.random.gauss(0, 0.5) for degrees in center)

        rows = ", ".join(str((number, *near(center))) for number, center in enumerate(centers * 100))
        self.both(f"create table town (k int, lat float8, lon float8); insert into town values {rows}")
        self.ours.require("create index on town using gist (ll_to_earth(lat, lon))")
        query = """select k, earth_distance(ll_to_earth($1, $2), ll_to_earth(lat, lon)) from town
                   where earth_box(ll_to_earth($1, $2), $3) @> ll_to_earth(lat, lon) order by 2, 1"""
        self.assertTrue(any([self.compare(query, parameters=(*near(center), values.meters())) for center in centers * 8]))

    @marks.observes("plans", "execution")
    def test_a_search_reads_only_the_rows_near_its_result(self):
        self.ours.require("""
            create table cell (lat float8, lon float8, area cube);
            insert into cell select y / 10.0, x / 10.0, cube_enlarge(cube(array[x * 1e-5, y * 1e-5]), 1e-6 * (abs(x) % 9), 2)
              from generate_series(-35, 35) x, generate_series(-35, 35) y;
            create index on cell using gist (ll_to_earth(lat, lon)); create index on cell using gist (area); analyze cell""")
        for condition in ("earth_box(ll_to_earth(0, 0), 25000) @> ll_to_earth(lat, lon)", "ll_to_earth(lat, lon) && earth_box(ll_to_earth(2, -3), 25000)",
                          "area <@ '(-2e-5,1e-4),(2e-5,14e-5)'", "area && '(1e-4,1e-4),(12e-5,12e-5)'", "area @> '(1e-4,-2e-4)'"):
            plan = str(self.ours.require(f"explain (analyze, costs off, timing off) select from cell where {condition}").rows)
            self.assertRegex(plan, r"cell_\w+_idx")
            self.assertNotRegex(plan, r"Rows Removed by Filter: \d\d\d|rows=0")

    def test_a_serializable_search_notices_a_cube_of_a_new_magnitude(self):
        other = Connection(postgres.connection_string(self.cluster))
        self.addCleanup(other.close)
        self.ours.require("create table plot (c cube); create index on plot using gist (c); insert into plot values ('(1,1)')")
        for session in self.ours, other:
            session.require("begin isolation level serializable; set local enable_seqscan = off")
            self.assertEqual(session.require("select from plot where c && '(1e9,1e9)'").rows, ())
        for session in self.ours, other:
            session.require("insert into plot values ('(1e9,1e9)')")
        self.assertEqual([session.run("commit").state for session in (self.ours, other)], [None, "40001"])

    def test_dumps_pass_between_the_servers(self):
        theirs = test_tools.Server(psycopg.conninfo.conninfo_to_dict(self.reference))
        ours = test_tools.Server(postgres.settings(self.cluster))
        original, loaded, returned = theirs.create("original"), ours.create("loaded"), theirs.create("returned")
        original.psql(DUMPED)
        loaded.psql(original.run("pg_dump"))
        returned.psql(loaded.run("pg_dump"))
        self.assertEqual(returned.run("pg_dump"), original.run("pg_dump"))
