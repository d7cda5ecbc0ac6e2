"""Statements over many colocation groups (Docs/Decisions/0206).

`events` has a group for each tenant, and the three nodes lead them in turn. `plain` has the same rows in one table, and is the reference.
"""

import unittest

from psycopg import errors

import marks
import postgres
from client import NODES, Database, retrying

TENANTS = range(1, 7)
COLUMNS = "tenant int, id int, kind text, amount numeric(12, 2), score int, at date"
SCHEMA = f"""
    create table plain ({COLUMNS}, primary key (tenant, id));
    insert into plain select t, g, 'kind ' || g % 7, (g * 7919 + t) % 10007 / 4.0, nullif((g * 31 + t * 17) % 1500, 3), '2020-01-01'::date + g % 400
      from generate_series(1, 6) t, generate_series(1, 2500) g where t <> 4;
    set filestore.shard_by = 'partition';
    create table tenants (tenant int primary key) partition by list (tenant);
    create table events ({COLUMNS}, primary key (tenant, id), foreign key (tenant) references tenants) partition by list (tenant);
    create index on events (amount);
    create table events_6 (at date, gone int, score int, amount numeric(12, 2), kind text, id int not null, tenant int not null);
    alter table events_6 drop column gone;
    alter table events attach partition events_6 for values in (6);
""" + "".join(f"create table tenants_{t} partition of tenants for values in ({t});" for t in TENANTS) + "".join(
    f"create table events_{t} partition of events for values in ({t});" for t in TENANTS[:-1]) + """
    insert into tenants select generate_series(1, 6);
    insert into events table plain;
    set filestore.shard_by = 'schema';
""" + "".join(f"""
    create schema tenant_{t};
    create table tenant_{t}.events ({COLUMNS}, primary key (id));
    insert into tenant_{t}.events select * from plain where tenant = {t};""" for t in TENANTS) + f"""
    create view united as {" union all ".join(f"table tenant_{t}.events" for t in TENANTS)};
    analyze"""

QUERIES = [
    "select count(*), count(score), sum(amount), avg(score), min(at), max(amount) from {}",
    "select count(*), sum(score) from {} where score > 100000",
    "select kind, tenant % 2, count(*), sum(score * 2) from {} where length(kind) + tenant > 7 and score < 900 group by 1, 2 order by 1, 2",
    "select sum(score), max(id) from {} where amount between 100 and 900",
    "select sum(id::bigint * 4000000000000000) from {} where id < 2000",
    "select tenant, id from {} order by score, tenant, id limit 30",
    "select tenant, id from {} order by score desc, tenant, id limit 30 offset 5",
    "select tenant, id from {} where score is not null order by score desc nulls last, tenant, id limit 12",
    "select tenant, id from {} where md5(kind) < '8' order by at desc, tenant, id limit 12",
    "select count(*), sum(id) from (select id from {} order by at fetch first 3 rows with ties) first",
    "select amount, length(kind) from {} order by amount desc limit 300",
    "select tenant, id, kind from {} where id % 3 = 0 order by tenant, id",
    "select tenant, id, kind from {} where tenant in (1, 3, 4, 6) and id in (5, 77, 9000) order by 1, 2",
    "select tenant, id, kind from {} where amount in (17.25, 300, 2000.5) order by 1, 2",
    "select tenant, id, kind from {} where amount < (select min(amount) + 9 from plain) order by 1, 2",
    "select t, e.kind from generate_series(1, 6) t join {} e on e.tenant = t and e.id = 100 * t order by 1",
    "select g, (select sum(id) from (select id from {} where score > g order by score, tenant, id limit g) s) from generate_series(1, 3) g",
    "select count(*) from (select from {} limit 2600) some_rows",
]
CHANGES = [
    "insert into {} select t, 9000 + g, 'new', g, 2000 - g from generate_series(1, 5) g, generate_series(1, 6) t",
    "update {} set score = score + 1, amount = amount + 1 where id % 500 = 0 and tenant <> 2",
    "update {} set tenant = 4, id = id + 10000 * tenant where id = 7",
    "delete from {} where id between 11 and 13 and tenant > 2",
    "insert into {} as e select t, 20, 'upsert' from generate_series(1, 6) t on conflict (tenant, id) do update set score = e.score + 1",
]


class ManyGroups(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        database = Database(cls.addClassCleanup)
        cls.cluster = database.cluster
        cls.enterClassContext(postgres.connect(cls.cluster)).execute(SCHEMA)
        for tenant in TENANTS:
            for table in f"events_{tenant}", f"tenant_{tenant}.events":
                leader = {"to": f"n{tenant % 3 + 1}"}
                retrying(database.client.call, "POST", f"/v1/shards/{database.shards(table)[0]['id']}/leader", leader)

    def connect(self, node=1):
        connection = self.enterContext(postgres.connect(self.cluster, node))
        connection.execute("set enable_result_cache = off")
        return connection

    def compare(self, connection, *tables):
        for query in QUERIES:
            expected = connection.execute(query.format("plain")).fetchall()
            for table in tables:
                self.assertEqual(connection.execute(query.format(table)).fetchall(), expected, query.format(table))

    def explain(self, statement):
        return "\n".join(line for (line,) in self.connect().execute("explain " + statement))

    def test_every_node_gets_the_results_of_one_table_at_every_level(self):
        for node, level in zip(NODES, ("read committed", "repeatable read", "serializable")):
            with self.subTest(level):
                connection = self.connect(node)
                connection.execute(f"begin isolation level {level}")
                self.compare(connection, "events", "united")
                for change in CHANGES:
                    counts = [connection.execute(change.format(table)).rowcount for table in ("plain", "events")]
                    self.assertEqual(counts[1], counts[0], change)
                self.compare(connection, "events")
                connection.execute("rollback")

    def test_a_cursor_keeps_the_rows_that_were_read_ahead(self):
        connection = self.connect(2)
        connection.execute("begin isolation level serializable; declare everything cursor for select tenant, id from events")
        rows = connection.execute("fetch 3000 from everything").fetchall()
        connection.execute("delete from events where id > 10")
        rows += connection.execute("fetch all from everything").fetchall()
        self.assertEqual(rows, connection.execute("select tenant, id from plain order by 1, 2").fetchall())
        connection.execute("rollback")

    def test_a_branch_that_is_not_reached_raises_no_error(self):
        connection = self.connect(2)
        connection.execute("begin isolation level serializable; set local app.zero = 0")
        query = "select id from tenant_1.events union all select id from tenant_2.events where id > 1 / current_setting('app.zero')::int"
        self.assertEqual(len(connection.execute(query + " limit 2000").fetchall()), 2000)
        self.assertRaises(errors.DivisionByZero, connection.execute, query)

    def test_a_batch_for_many_groups_reports_the_row_that_fails(self):
        connection = self.connect(3)
        with self.assertRaises(errors.UniqueViolation) as caught, connection.cursor().copy("copy events (tenant, id) from stdin") as copy:
            copy.write("1\t70000\n2\t70000\n3\t5\n5\t70000\n")
        self.assertIn("line 3", caught.exception.diag.context)
        connection.execute("begin; delete from tenants where tenant = 4")
        self.assertRaises(errors.ForeignKeyViolation, connection.execute, "insert into events select generate_series(1, 6), 70000")
        connection.execute("rollback")
        self.assertEqual(connection.execute("select count(*) from events where id = 70000").fetchone(), (0,))

    @marks.observes("plans")
    def test_explain_shows_the_groups(self):
        everywhere = self.explain("select sum(score) from events where score > 5")
        self.assertEqual([everywhere.count(line) for line in ("Colocation Group: ", "Shard Aggregate: ", "Shard Filter: ")], [6, 6, 6])
        self.assertTrue(everywhere.endswith("Crosses Groups: yes"), everywhere)
        for statement in "select * from events join tenants using (tenant) where tenant = 2", "insert into events values (2, 0)":
            self.assertRegex(self.explain(statement), r"Colocation Groups: \w+ \(list 2\)\nCrosses Groups: no$")
        self.assertIn("Crosses Groups: depends on the rows", self.explain("insert into events table plain"))
        self.assertIn("Crosses Groups: yes", self.explain("analyze table united"))
        self.assertNotIn("Group", self.explain("analyze select sum(score) from plain"))

    def test_the_statistics_count_the_calls_that_cross_groups(self):
        connection = self.connect()
        for low in 1, 6, 6:
            connection.execute(f"select max(id) as counted from events where tenant >= {low}")
        for second in 1, 2:
            connection.execute("begin")
            for tenant in 1, second:
                connection.execute(f"update events set score = score where tenant = {tenant} and id = 1")
            connection.execute("end work")
        counts = "select sum(calls), sum(cross_group_calls) from fs_statement_statistics where query ilike %s"
        self.assertEqual(connection.execute(counts, ["select max(id) as counted%"]).fetchone(), (3, 1))
        self.assertEqual(connection.execute(counts, ["update events set score = score where%"]).fetchone(), (4, 0))
        self.assertEqual(connection.execute(counts, ["end work%"]).fetchone(), (2, 1))
