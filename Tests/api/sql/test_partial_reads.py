"""Queries that read only a part: cursors beside other statements, some columns of wide rows, and ranges beside own writes."""

import psycopg

from test_limits import NodeCase


class SessionCase(NodeCase):
    def setUp(self):
        self.start(FILESTORED_CORES="1", FILESTORED_AUTO_ANALYZE="off", FILESTORED_MEMORY="1GiB")
        self.session = self.connect()
        self.execute = self.session.execute

    def rows(self, statement):
        return self.execute(statement).fetchall()


class Cursors(SessionCase):
    def setUp(self):
        super().setUp()
        self.execute("create table t (id int primary key, k int, n int, pad text); create index on t (k);"
                     "alter table t alter pad set storage plain;"
                     "insert into t select g, g, 0 from generate_series(1, 1500) g")

    def test_another_statement_does_not_compute_the_remaining_rows(self):
        self.execute("create sequence s")
        self.execute("begin; declare c no scroll cursor for select nextval('s') from t; fetch 2 from c")
        self.execute("update t set n = 1 where id = 1; savepoint a; release a")
        self.assertLess(self.rows("select last_value from s")[0][0], 1500)
        self.assertEqual(len(self.rows("fetch all from c")), 1498)

    def test_each_cursor_sees_the_rows_of_its_declaration(self):
        other = self.connect()
        for level in ("read committed", "repeatable read", "serializable"):
            self.execute(f"begin isolation level {level}")
            expected = {}
            # The last but one change exceeds the write buffer.
            for number, change in enumerate(("update t set n = n + 1 where id between 1200 and 1300", "delete from t where id = 1250",
                                             "update t set k = -k where id = 1260", "insert into t values (2000, 1270, 7)",
                                             "update t set n = n + 5, pad = repeat('x', 9000) where id between 1150 and 1350",
                                             "update t set n = -1 where id = 1201")):
                query = "select id, n from t " + ("order by id" if number % 2 else "where k > 1100 order by k, id")
                expected[number] = self.rows(query)
                self.execute(f"declare c{number} no scroll cursor for {query}")
                self.execute(change)
                other.execute("update t set n = n + 1 where id = 1499")
                for name, rest in expected.items():
                    self.assertEqual(self.rows(f"fetch c{name}"), [rest.pop(0)])
            self.execute("savepoint a; delete from t where id = 1400")
            self.assertRaises(psycopg.errors.DivisionByZero, self.execute, "select 1 / 0")
            self.execute("rollback to a")
            for name, rest in expected.items():
                self.assertEqual(self.rows(f"fetch all from c{name}"), rest, (level, name))
            self.assertEqual(self.rows("select n from t where k = 1201"), [(-1,)])
            self.execute("rollback")

    def test_a_routine_can_fetch_from_a_cursor_and_truncate_its_table(self):
        self.execute("create function f() returns int language plpgsql as $$ declare c refcursor := 'c'; i int; "
                     "begin delete from t where id = 1; fetch c into i; truncate t; return i; end $$")
        self.execute("begin; declare c cursor for select id from t order by id")
        self.assertEqual(self.rows("select f()"), [(1,)])
        self.assertEqual(self.rows("fetch all from c"), [(id,) for id in range(2, 1501)])

    def test_a_range_has_the_writes_of_its_transaction(self):
        self.execute("begin; delete from t where id = 11; update t set k = 30 where id = 20")
        for _ in range(2):
            self.assertEqual(self.rows("select id from t where k in (5, 11, 20, 30, 40) order by id"), [(5,), (20,), (30,), (40,)])
            self.assertEqual(self.rows("select id from t where id between 10 and 12 order by id desc"), [(12,), (10,)])
            # The writes become intents.
            self.execute("update t set pad = repeat('x', 9000) where id > 1300")
        self.execute("insert into t values (11), (3000)")
        self.assertRaises(psycopg.errors.UniqueViolation, self.execute, "insert into t values (1400)")


class WideRows(SessionCase):
    # The field after the text begins at each offset around the end of a page.
    SIZES = [2000, 0, 3000, 600, 5000, 40000, 70000] + list(range(16250, 16400))

    def setUp(self):
        super().setUp()
        self.execute("create table w (id int primary key, a text not null, n int check (n >= 0), b jsonb, m int unique, gone int)")
        self.execute("alter table w alter a set storage plain")
        self.execute("insert into w select id, repeat('x', size), nullif(id %% 5, 0), to_jsonb(repeat('y', 200)), id, 1 "
                     "from unnest(%s::int[]) with ordinality s (size, id)", [self.SIZES])
        self.model = [{"id": id, "length(a)": size, "n": id % 5 or None, "b": "y" * 200, "m": id} for id, size in enumerate(self.SIZES, 1)]

    def check(self):
        names = list(self.model[0])
        for columns in [[name] for name in names] + [["id", "n", "m"], names]:
            expected = [tuple(row[name] for name in columns) for row in self.model]
            query = f"select {', '.join(columns)} from w"
            self.assertEqual(self.rows(f"{query} order by id"), expected, columns)
            self.assertEqual(self.rows(f"{query} order by id desc"), expected[::-1], columns)
            self.assertEqual(self.rows(f"{query} where id in (1, 2, 3, 4, 5, 6, 7, 8, 9, 999) order by id"), expected[:9], columns)
        self.assertEqual(self.rows("select count(*), sum(n) from w"), [(len(self.model), sum(row["n"] or 0 for row in self.model))])

    def test_a_scan_returns_the_wanted_columns_at_its_snapshot(self):
        self.execute("begin isolation level repeatable read")
        self.check()
        self.connect().execute("update w set n = 9, a = a || 'z' where id % 3 = 0; delete from w where id % 7 = 1")
        self.check()

    def test_an_update_keeps_the_columns_that_it_does_not_use(self):
        self.execute("alter table w drop gone, add late int default 4")
        for row in self.model:
            row["late"] = 4
        self.check()
        for value in (1, None, 2):
            self.execute("update w set n = %s", [value])
        for row in self.model:
            row["n"] = 2
        self.check()
        with self.assertRaises(psycopg.errors.CheckViolation) as caught:
            self.execute("update w set n = -1 where id = 1")
        self.assertRegex(caught.exception.diag.message_detail, r"\(1, x+\.\.\., -1, .y+\.\.\., 1, 4\)")
        self.execute("update w set id = 900 where id = 1; delete from w where id = 3")
        self.assertEqual(self.rows("select id, length(a) from w where m in (1, 3)"), [(900, 2000)])
