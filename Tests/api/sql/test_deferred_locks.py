"""Inserts that send no lock request to another node's shard (Docs/Internals/Locks.md).

n2 leads the group `shop`, and the sessions under test run on n3.
"""

import concurrent.futures
import itertools
import unittest

from psycopg import errors

import postgres
from client import Database, retrying

SCHEMA = """
    create table tills (id int primary key, cash int not null) with (colocation = 'shop');
    create table sales (id int primary key) with (colocation = 'shop');
    create table items (sale int references sales, line int, name text, primary key (sale, line)) with (colocation = 'shop');
    create index on items (name);
    create table labels (sale int references sales, line int, code int unique, primary key (sale, line)) with (colocation = 'shop');
    create table journal (cash int) with (colocation = 'shop');
    insert into tills values (1, 0)"""


class DeferredLocks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = database = Database(cls.addClassCleanup)
        cls.cluster = database.cluster
        cls.admin = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.admin.execute(SCHEMA)
        retrying(database.client.call, "POST", f"/v1/shards/{database.shards('tills')[0]['id']}/leader", {"to": "n2"})
        cls.numbers = itertools.count(1)

    def setUp(self):
        self.session = self.enterContext(postgres.connect(self.cluster, 3))

    def count(self, name):
        return self.cluster.metric(3, f"filestore_{name}_total")

    def begin_sale(self):
        """Returns the number of a new sale whose first item has a lock, and whose second one and its index entry have none yet."""
        sale = next(self.numbers)

        def defers():
            self.session.execute("rollback")
            self.session.execute(f"begin; insert into sales values ({sale}); insert into items values ({sale}, 1)")
            before = self.count("deferred_locks")
            self.session.execute(f"insert into items values ({sale}, 2, 'second')")
            return self.count("deferred_locks") == before + 2

        self.database.wait(defers, "an item's locks are left to the commit")
        return sale

    def begin_predicted(self):
        """Begins a transaction that has inserted into `journal` under a lock that its UPDATE has taken."""
        def predicts():
            # After a rollback, the session has to learn the journal's schema epoch again, and that takes a request.
            self.session.execute("commit")
            before = self.count("predicted_locks")
            self.session.execute("begin; update tills set cash = cash + 1 where id = 1; insert into journal values (1)")
            return self.count("predicted_locks") > before

        self.database.wait(predicts, "the lock on the journal is predicted")

    def lines(self, sale):
        return [line for (line,) in self.admin.execute(f"select line from items where sale = {sale} order by 1")]

    def test_rows_without_locks_can_be_read_changed_and_undone(self):
        sale = self.begin_sale()
        self.session.execute(f"savepoint s; insert into items values ({sale}, 3); delete from items where sale = {sale}; rollback to s")
        self.session.execute(f"insert into items values ({sale}, 3), ({sale}, 4)")
        self.session.execute(f"update items set line = 5 where sale = {sale} and name = 'second'")
        self.session.execute("commit")
        self.assertEqual(self.lines(sale), [1, 3, 4, 5])

    def test_duplicates_fail_their_own_statements(self):
        old = self.begin_sale()
        self.session.execute(f"insert into labels values ({old}, 1, 7); commit")
        for statement in ("insert into items values ({new}, 2)", "insert into items values ({new}, 3), ({new}, 3)",
                          "insert into items values ({new}, 3), ({old}, 2)",
                          "update sales set id = id where id = {old}; insert into items values ({old}, 2)",
                          "insert into labels values ({new}, 1, 8); insert into labels values ({new}, 2, 7)"):
            with self.subTest(statement):
                self.assertRaises(errors.UniqueViolation, self.session.execute, statement.format(new=self.begin_sale(), old=old))

    def test_the_commit_waits_for_another_holder_of_the_key(self):
        sale = self.begin_sale()
        other = self.enterContext(postgres.connect(self.cluster, 1))
        other.execute(f"begin; select from items where sale = {sale} and line = 2 for update")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            commit = pool.submit(self.session.execute, "commit")
            try:
                self.database.wait(lambda: self.cluster.metric(2, "filestore_lock_waiters") == 1, "the commit waits")
            finally:
                other.execute("rollback")
            commit.result()
        self.assertEqual(self.lines(sale), [1, 2])

    def test_the_commit_waits_for_an_intent_on_the_key(self):
        # Orphans keep the intents in place. Otherwise they last only while a large transaction that has ended is being resolved.
        loader = self.enterContext(postgres.connect(self.cluster, 1))
        sale = self.begin_sale()
        loader.execute(f"""begin; set local session_replication_role = replica;
            insert into items select {sale}, g from generate_series(2, 30000) g; select count(*) from items""")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            commit = pool.submit(self.session.execute, "commit")
            try:
                self.database.wait(lambda: commit.done() or self.cluster.metric(2, "filestore_lock_waiters") == 1, "the commit waits")
            finally:
                loader.execute("rollback")
            commit.result()
        self.assertEqual(self.lines(sale), [1, 2])

    def test_an_orphan_is_not_replaced(self):
        self.addCleanup(self.admin.execute, "delete from items where sale = -1")
        self.admin.execute("begin; set local session_replication_role = replica; insert into items values (-1, 2, 'orphan'); commit")
        self.begin_sale()
        self.session.execute("insert into sales values (-1); insert into items values (-1, 2)")
        self.assertRaises(errors.SerializationFailure, self.session.execute, "commit")
        self.assertEqual(self.admin.execute("select name from items where sale = -1").fetchall(), [("orphan",)])

    def test_a_parent_may_have_children_before_its_foreign_key_is_added(self):
        self.admin.execute("""
            create table batches (id int primary key) with (colocation = 'shop');
            create table parts (batch int, line int, primary key (batch, line)) with (colocation = 'shop');
            insert into parts values (1, 1)""")
        self.session.execute("begin; insert into batches values (1); alter table parts add foreign key (batch) references batches")
        self.session.execute("insert into parts values (1, 2); insert into parts values (1, 3)")
        self.assertRaises(errors.UniqueViolation, self.session.execute, "insert into parts values (1, 1)")

    def test_a_predicted_lock_protects_its_table_only_if_it_is_used(self):
        def lock_journal(timeout):
            with self.admin.transaction():
                self.admin.execute(f"set local lock_timeout = '{timeout}'; lock table journal")

        self.begin_predicted()
        self.assertRaises(errors.LockNotAvailable, lock_journal, "400ms")
        self.session.execute("commit; begin; update tills set cash = cash + 1 where id = 1")
        lock_journal("30s")
        self.session.execute("insert into journal values (2); commit")

    def test_an_insert_still_waits_for_a_table_lock(self):
        self.begin_predicted()
        self.session.execute("commit")
        with self.admin.transaction():
            self.admin.execute("lock table journal")
            self.session.execute("begin; set local lock_timeout = '100ms'; update tills set cash = cash + 1 where id = 1")
            self.assertRaises(errors.LockNotAvailable, self.session.execute, "insert into journal values (3)")
