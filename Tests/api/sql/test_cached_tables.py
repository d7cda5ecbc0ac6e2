"""Small tables that lanes cache (Docs/Internals/Leases.md).

n1 leads the catalog's shard, which has `products`. The sessions run on n2, which leads the group `shop`.
"""

import concurrent.futures
import contextlib
import itertools
import unittest

from psycopg import errors

import marks
import postgres
from client import NODES, Database, retrying

JOIN = "select p.price from sales s join products p on p.id = s.product where s.id = 0"


class Case(unittest.TestCase):
    PRODUCTS = 100
    GROUP = "with (colocation = 'shop')"
    SETTINGS = None

    def setUp(self):
        self.database = database = Database(self.addCleanup, self.SETTINGS)
        self.cluster = database.cluster
        self.admin = self.connect(1)
        self.admin.execute(f"""
            create table products (id int primary key, price int not null, name text, description text);
            create table sales (id int primary key, product int references products) {self.GROUP};
            insert into products select id, 1, left(md5(id::text), 20), md5(id::text) || 'original'
              from generate_series(1, {self.PRODUCTS}) id;
            insert into sales values (0, 1)""")
        for table, node in (("sales", 2), ("products", 1)):
            self.lead(table, node)
        self.sql = self.connect(2)
        self.sql.execute("set enable_result_cache = off")
        self.ids = itertools.count(1)
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))

    def lead(self, table, node):
        retrying(self.database.client.call, "POST", f"/v1/shards/{self.database.shards(table)[0]['id']}/leader", {"to": f"n{node}"})

    def connect(self, node):
        return self.enterContext(postgres.connect(self.cluster, node))

    def metric(self, name, nodes=(2,)):
        return sum(self.cluster.metric(node, f"filestore_{name}_total") for node in nodes)

    def commits_across_shards(self):
        return self.metric("two_phase_commits") + self.metric("parallel_commits")

    def sell(self, product=1):
        self.sql.execute(f"insert into sales values ({next(self.ids)}, {product})")

    def begin_cached_sale(self, product=1):
        """Leaves a transaction open whose foreign key was checked against the copy."""

        def attempt():
            before = self.metric("table_cache_references")
            self.sql.execute("begin")
            self.sell(product)
            if self.metric("table_cache_references") > before:
                return True
            self.sql.execute("rollback")
            return False

        self.cluster.wait(attempt, "a foreign key is checked against the copy")

    def cache(self):
        self.begin_cached_sale()
        self.sql.execute("rollback")

    def start_waiting(self, statement):
        before = self.metric("lock_waits", NODES)
        future = self.pool.submit(self.admin.execute, statement)
        self.cluster.wait(lambda: self.metric("lock_waits", NODES) > before or future.done(), "the statement waits")
        self.assertFalse(future.done())
        return future


class CachedTables(Case):
    def test_a_foreign_key_adds_no_shard_to_the_commit(self):
        def commits_in_one_shard():
            self.begin_cached_sale()
            before = self.commits_across_shards()
            self.sql.execute("commit")
            return self.commits_across_shards() == before

        self.cluster.wait(commits_in_one_shard, "a sale commits in one shard")
        with self.assertRaises(errors.ForeignKeyViolation):
            self.sell(self.PRODUCTS + 1)

    def test_every_kind_of_write_is_seen_at_once(self):
        def copy():
            with self.admin.cursor().copy("copy products (id, price) from stdin") as rows:
                for number in range(1000, 6000):
                    rows.write_row((number, 3))

        writes = [
            (lambda: self.admin.execute("update products set price = 2 where id = 1"), JOIN, [(2,)]),
            (copy, "select price from products where id = 5999", [(3,)]),
        ]
        for write, query, expected in writes:
            self.cache()
            reads, revocations = self.metric("table_cache_reads"), self.metric("table_cache_revocations", NODES)
            self.cluster.wait(lambda: self.sql.execute(query) and self.metric("table_cache_reads") > reads, "the copy is read")
            write()
            self.assertEqual(self.sql.execute(query).fetchall(), expected)
            self.assertGreater(self.metric("table_cache_revocations", NODES), revocations)

    def test_an_older_snapshot_does_not_see_a_newer_copy(self):
        old = self.connect(2)
        old.execute("begin isolation level repeatable read; select from sales")
        self.admin.execute("update products set price = 2")
        self.cache()
        self.assertEqual(old.execute("select price from products where id = 7").fetchall(), [(1,)])

    def test_a_serializable_read_is_validated(self):
        self.cache()
        self.sql.execute("begin isolation level serializable; select price from products where id = 7")
        self.admin.execute("update products set price = 2 where id = 7")
        self.sql.execute(f"insert into sales values ({next(self.ids)}, null)")
        with self.assertRaises(errors.SerializationFailure):
            self.sql.execute("commit")

    def test_only_the_removal_of_a_referenced_key_waits(self):
        self.begin_cached_sale(7)
        self.admin.execute("update products set price = 2 where id = 7; delete from products where id = 8")
        removal = self.start_waiting("delete from products where id = 7")
        self.sql.execute("commit")
        with self.assertRaises(errors.ForeignKeyViolation):
            removal.result()

    def test_a_schema_change_that_moves_no_row_does_not_fail_the_commit(self):
        self.begin_cached_sale(7)
        self.admin.execute("create index on products (price)")
        self.admin.execute("create table returns (product int references products)")
        self.admin.execute("update products set price = 2 where id = 8")
        self.sql.execute("commit")

    def test_a_rewrite_waits(self):
        self.begin_cached_sale(7)
        rewrite = self.start_waiting("alter table products alter price type numeric")
        self.sql.execute("commit")
        rewrite.result()

    @marks.full
    def test_truncate_waits_and_empties_the_copy(self):
        self.begin_cached_sale(7)
        truncation = self.start_waiting("truncate products cascade")
        self.sql.execute("commit")
        truncation.result()
        self.assertEqual(self.sql.execute("select from products where id = 7").fetchall(), [])
        self.assertRaises(errors.ForeignKeyViolation, self.sell, 7)

    @marks.full
    def test_a_lease_outlasts_a_detach(self):
        self.begin_cached_sale(7)
        self.database.detach("products")
        removal = self.start_waiting("delete from products where id = 7")
        self.sql.execute("commit")
        self.assertRaises(errors.ForeignKeyViolation, removal.result)

    def test_a_deadlock_through_the_copy_is_detected(self):
        self.admin.execute("begin; select from sales where id = 0 for update")
        self.begin_cached_sale(7)
        removal = self.start_waiting("delete from products where id = 7")
        with self.assertRaises(errors.DeadlockDetected):
            self.sql.execute("select from sales where id = 0 for update")
            removal.result()

    def test_a_transaction_can_remove_its_own_reference(self):
        self.begin_cached_sale(7)
        self.sql.execute("delete from sales where product = 7; delete from products where id = 7; commit")

    def test_a_rollback_to_a_savepoint_leaves_no_dangling_reference(self):
        self.begin_cached_sale(7)
        # The update takes over the lock that has replaced the lease, and the rollback releases it.
        self.sql.execute("savepoint s; update products set price = 2 where id = 7; rollback to s")
        before = self.metric("lock_waits", NODES)
        removal = self.pool.submit(self.admin.execute, "delete from products where id = 7")
        self.cluster.wait(lambda: removal.done() or self.metric("lock_waits", NODES) > before, "the removal ends or waits")
        with contextlib.suppress(errors.SerializationFailure):
            self.sql.execute("commit")
        with contextlib.suppress(errors.ForeignKeyViolation):
            removal.result()
        counts = "select (select count(*) from sales where product = 7), (select count(*) from products where id = 7)"
        self.assertIn(self.sql.execute(counts).fetchone(), [(0, 0), (1, 1)])

    def test_a_new_leader_waits_for_the_leases(self):
        self.cache()
        self.lead("products", 3)
        self.admin.execute("update products set price = 2 where id = 1")
        self.assertEqual(self.sql.execute(JOIN).fetchall(), [(2,)])

    def test_each_half_of_a_split_table_can_be_written(self):
        self.cache()
        self.database.detach("products")
        self.database.split("products", 0, 50)
        self.admin.execute("set statement_timeout = '60s'; update products set price = 2 where id in (1, 99)")
        self.assertEqual(self.sql.execute("select id from products where price = 2 order by id").fetchall(), [(1,), (99,)])

    def test_a_session_with_an_advisory_lock_takes_one_phase_only_beside_the_catalog(self):
        self.sql.execute("select pg_advisory_lock(1)")

        def phases(statement):
            before = self.metric("two_phase_commits")
            self.sql.execute(statement)
            return 1 + self.metric("two_phase_commits") - before

        self.cluster.wait(lambda: phases("update products set price = price + 1 where id = 1") == 1, "a commit takes one phase")
        self.assertEqual(phases("insert into sales values (-1, null)"), 2)


class WithoutLeases(Case):
    """Only n2 has `leases: off`. n3 shows that the same statements would get leases."""

    SETTINGS = {2: {"FILESTORED_LEASES": "off"}}

    def test_the_node_holds_no_lease_that_other_nodes_grant(self):
        other = self.connect(3)
        other.execute("set enable_result_cache = off")

        def use(statement, metric):
            for _ in range(50):
                for connection in self.sql, other:
                    connection.execute(statement.format(next(self.ids)))
            return self.metric(metric, nodes=(3,)) >= 50

        for statement, metric in (
                ("select price from products where id = 1", "leased_reads"), ("insert into sales values ({}, 1)", "table_cache_references")):
            self.cluster.wait(lambda: use(statement, metric), f"n3 has {metric}")
            with self.subTest(metric):
                self.assertEqual(self.metric(metric), 0)


class LargerTable(Case):
    PRODUCTS = 100_000

    def test_it_is_cached(self):
        self.begin_cached_sale(self.PRODUCTS)
        self.sql.execute("commit")
        self.assertEqual(len(self.sql.execute("select id from products order by id desc").fetchall()), self.PRODUCTS)


@marks.full
class StagedBatch(Case):
    """A restore writes stored tables by batches, which take no locks. A batch of more than 1,000 rows is logged in parts."""

    PRODUCTS = 1_500
    # Otherwise, only a restore may write stored tables.
    SETTINGS = dict.fromkeys(NODES, {"FILESTORED_FAULTS": "on"})

    def test_it_revokes_the_leases(self):
        client = self.database.client.using({"fs-schema": "fs_storage"})
        table = client.stored_name("products")
        keys, cursor = [], ""
        while cursor is not None:
            page = client.call("GET", f"/v1/tables/{table}/rows?columns=key{cursor}").json
            keys += [row["key"] for row in page["rows"]]
            cursor = f"&cursor={page['cursor']}" if "cursor" in page else None
        # The open transaction keeps the lease renewed.
        self.begin_cached_sale(1)
        staged, revocations = self.metric("batches_staged", NODES), self.metric("table_cache_revocations", NODES)
        client.call("POST", "/v1/batch", {"operations": [{"op": "delete", "table": table, "key": key} for key in keys[1:]]})
        self.assertEqual(self.sql.execute("select from products where id = 7").fetchall(), [])
        self.assertGreater(self.metric("batches_staged", NODES), staged)
        self.assertGreater(self.metric("table_cache_revocations", NODES), revocations)


class OneShard(Case):
    GROUP = ""

    def test_no_lease_is_requested(self):
        for _ in range(60):
            self.sell()
            self.sql.execute(f"begin; select from sales for update; {JOIN}; select pg_sleep(0.03); commit")
        self.admin.execute("update products set price = 2")
        self.assertEqual(self.metric("table_cache_loads", NODES) + self.metric("table_cache_revocations", NODES), 0)
