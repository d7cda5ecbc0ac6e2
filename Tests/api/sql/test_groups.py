"""Tests the colocation groups that filestore.shard_by creates, their life cycle, and SQL that crosses them."""

import threading
import uuid

import psycopg

import postgres
from client import NODES, Database, TransactionCase, retrying

# Each tenant has the number of the node that leads its group.
SCHEMA = """
    create table plans (name text primary key);
    create table accounts (tenant int, id int, balance int check (balance >= 0), plan text references plans, email text,
      primary key (tenant, id), unique (tenant, email)) partition by list (tenant);
    create table payments (tenant int, number serial, payee_tenant int, payee int, primary key (tenant, number),
      foreign key (payee_tenant, payee) references accounts on update cascade on delete cascade) partition by list (tenant);
"""
PARTITIONS = "".join(
    f"create table {table}_{tenant} partition of {table} for values in ({tenant});" for table in ("accounts", "payments") for tenant in NODES)
ROWS = """
    insert into plans values ('free');
    insert into accounts select tenant, id, 100, 'free', tenant || '.' || id from generate_series(1, 3) tenant, generate_series(1, 4) id
"""


class Case(TransactionCase):
    """Each test has a database of its own."""

    @classmethod
    def setUpClass(cls):
        # Storage is removed only when no snapshot can read it.
        cls.database = Database(cls.addClassCleanup, {node: {"FILESTORED_HISTORY_RETENTION": "1s"} for node in NODES})
        cls.cluster, cls.client = cls.database.cluster, cls.database.client
        cls.admin = cls.enterClassContext(postgres.connect(cls.cluster))

    def setUp(self):
        super().setUp()
        self.name = "d" + uuid.uuid4().hex[:8]
        self.admin.execute(f"create database {self.name}")
        self.sql = self.connect(1)

    def connect(self, node, **changes):
        return self.enterContext(postgres.connect(self.cluster, node, dbname=self.name, **changes))

    def rows(self, query):
        return self.sql.execute(query).fetchall()

    def shard(self, relation):
        """Returns the only shard of a table or an index."""
        (shard,) = self.database.shards(f"{self.name}.{relation if '.' in relation else 'public.' + relation}")
        return shard

    def groups(self):
        """Returns the shards of the database's groups by their names, without that of the database."""
        shards = retrying(self.client.call, "GET", "/v1/shards").json["shards"]
        return {one["colocation"][len(self.name):].strip(): one["id"] for one in shards if one.get("colocation", "").startswith(self.name)}

    def held_shards(self):
        """Returns the shards of which any node has a replica."""
        return {shard for replicas in self.cluster.replicas(1).values() for shard in replicas}

    def wait_until_removed(self, shards):
        self.cluster.wait(lambda: self.held_shards().isdisjoint(shards), f"no node has a replica of {shards}")


class CrossingGroups(Case):
    def setUp(self):
        super().setUp()
        self.sql.execute("set filestore.shard_by = 'partition';" + SCHEMA + PARTITIONS + ROWS)
        for tenant in NODES:
            retrying(self.client.call, "POST", f"/v1/shards/{self.shard(f'accounts_{tenant}')['id']}/leader", {"to": f"n{tenant}"})

    def test_joins_and_keys(self):
        self.assertEqual(set(self.groups()), {"", "(list 1)", "(list 2)", "(list 3)"})
        together = ("accounts_2", "accounts_2_tenant_email_key", "payments_2")
        self.assertEqual({self.shard(relation)["id"] for relation in together}, {self.groups()["(list 2)"]})
        self.sql.execute("insert into payments (tenant, payee_tenant, payee) values (1, 2, 1), (1, 3, 2), (2, 2, 3)")
        joined = """select p.tenant, email, name from payments p join accounts a on (a.tenant, id) = (payee_tenant, payee)
                    join plans on name = plan order by number"""
        self.assertEqual(self.rows(joined), [(1, "2.1", "free"), (1, "3.2", "free"), (2, "2.3", "free")])
        for statement in ("insert into payments (tenant, payee_tenant, payee) values (1, 2, 9)", "delete from plans",
                          "update accounts set plan = 'gold' where tenant = 3"):
            self.assertRaises(psycopg.errors.ForeignKeyViolation, self.sql.execute, statement)
        # The row moves to another group, and its keys are checked there.
        for change in ("tenant = 3", "tenant = 3, id = 9, email = '3.1'"):
            self.assertRaises(psycopg.errors.UniqueViolation, self.sql.execute, f"update accounts set {change} where (tenant, id) = (2, 1)")
        self.sql.execute("update accounts set tenant = 3, id = 9 where (tenant, id) = (2, 1); delete from accounts where email = '3.2'")
        self.assertEqual(self.rows("select tableoid::regclass::text from accounts where email = '2.1'"), [("accounts_3",)])
        self.assertEqual(self.rows("select tenant, payee_tenant, payee from payments order by number"), [(1, 3, 9), (2, 2, 3)])

    def test_a_key_in_another_group_is_locked_until_the_commit(self):
        other = self.connect(3)
        with self.sql.transaction():
            self.sql.execute("insert into payments (tenant, payee_tenant, payee) values (1, 2, 1)")
            self.sql.execute("update accounts set tenant = 3, id = 9 where (tenant, id) = (1, 1)")
            deletion = self.threads.submit(other.execute, "delete from accounts where (tenant, id) = (2, 1)")
            duplicate = self.threads.submit(self.connect(2).execute, "insert into accounts values (3, 8, 0, null, '1.1')")
            self.database.wait(lambda: len(self.database.lock_waits()) >= 2, "both statements wait")
        deletion.result(60)
        self.assertRaises(psycopg.errors.UniqueViolation, duplicate.result, 60)
        self.assertEqual(self.rows("select * from payments"), [])

    def test_transactions_are_atomic_while_tables_move(self):
        done = threading.Event()
        self.addCleanup(done.set)
        commits = {node: 0 for node in NODES}

        def transfer(connection, node):
            while not done.is_set():
                try:
                    with connection.transaction():
                        for tenant, amount in ((1, 2), (2, -1), (3, -1)):
                            sign = (-1) ** commits[node]
                            connection.execute(f"update accounts set balance = balance + {sign * amount} where (tenant, id) = ({tenant}, {node})")
                    commits[node] += 1
                    self.assertEqual(connection.execute("select sum(balance), count(*) from accounts").fetchone(), (1200, 12))
                except (psycopg.errors.DeadlockDetected, psycopg.errors.SerializationFailure):
                    pass

        workers = [self.threads.submit(transfer, self.connect(node), node) for node in NODES]
        for change, group in (("set (colocation = 'all')", "/all"), ("reset (colocation)", " (list 2)")):
            self.sql.execute(f"alter table accounts {change}")
            self.assertEqual(self.shard("accounts_2_tenant_email_key")["colocation"], self.name + group)
            before = dict(commits)
            self.database.wait(
                lambda: any(worker.done() for worker in workers) or all(commits[node] > before[node] + 2 for node in NODES), "all nodes commit")
        done.set()
        for worker in workers:
            worker.result(60)
        expected = [(100 + 2 * (commits[node] % 2),) for node in NODES]
        self.assertEqual(self.rows("select balance from accounts where tenant = 1 and id < 4 order by id"), expected)
        with self.assertRaises(psycopg.errors.CheckViolation):
            self.sql.execute("update accounts set balance = 0 where tenant = 1; update accounts set balance = -1 where tenant = 3")
        self.assertEqual(self.rows("select sum(balance) from accounts"), [(1200,)])

    def test_write_skew_between_groups_fails_at_serializable(self):
        other = self.connect(2)
        for connection in (self.sql, other):
            connection.execute("begin isolation level serializable; select sum(balance) from accounts where id = 1")
        self.sql.execute("update accounts set balance = 0 where (tenant, id) = (1, 1); commit")
        with self.assertRaises(psycopg.errors.SerializationFailure):
            other.execute("update accounts set balance = 0 where (tenant, id) = (2, 1); commit")
        other.execute("rollback")


class LifeCycle(Case):
    def test_a_group_disappears_with_its_last_table(self):
        self.sql.execute("set filestore.shard_by = 'schema'")
        for schema in ("dropped", "moved", "kept"):
            self.sql.execute(f"create schema {schema} create table t (k int primary key, v int unique)")
        before = set(self.groups().values())
        self.sql.execute("begin; create schema undone create table t (k int)")
        self.cluster.wait(lambda: max(self.held_shards()) > max(before), "the uncommitted table has a group")
        shards = {self.shard("dropped.t")["id"], self.shard("moved.t")["id"], max(self.held_shards())}
        self.sql.execute("rollback; drop schema dropped cascade; alter table moved.t set (colocation = 'g')")
        self.wait_until_removed(shards)
        remaining = self.groups()
        self.assertEqual(sorted(name.split(" #")[0] for name in remaining), ["", "(schema kept", "/g"])
        self.sql.close()
        self.admin.execute(f"drop database {self.name} with (force)")
        self.wait_until_removed(set(remaining.values()))

    def test_a_detached_table_returns_to_its_group(self):
        self.sql.execute("set filestore.shard_by = 'schema'; create table t (k int primary key, v int unique); insert into t values (1, 2)")
        group = self.shard("t")["id"]
        self.database.detach(f"{self.name}.public.t")
        self.cluster.wait(lambda: self.rows("select colocation_group from fs_table_sharding") == [(None,)], "the table has left its group")
        self.sql.execute("alter table t reset (colocation)")
        self.assertEqual((self.shard("t")["id"], self.rows("select k from t where v = 2")), (group, [(1,)]))

    def test_groups_follow_the_number_of_replicas_of_their_database(self):
        self.sql.execute("set filestore.shard_by = 'schema'; create table t (k int); create table own (k int) with (replicas = 3)")
        self.sql.execute(f"alter database {self.name} replicas 1")
        self.cluster.wait(lambda: len(self.shard("t")["replicas"]) == 1, "the group has one replica")
        self.assertEqual((self.shard("own")["colocation"], len(self.shard("own")["replicas"])), (f"{self.name} (schema public #2200, replicas: 3)", 3))

    def test_only_an_owner_moves_a_table(self):
        role = self.name + "_owner"
        self.sql.execute(f"""
            create role {role}; create table t (k int) partition by list (k); create table p partition of t default;
            grant all on t, p to {role}""")
        for preparation in ("", f"alter table t owner to {role}"):
            self.sql.execute(f"reset role; {preparation}; set role {role}")
            self.assertRaises(psycopg.errors.InsufficientPrivilege, self.sql.execute, "alter table t set (colocation = 'g')")
        self.sql.execute(f"reset role; alter table p owner to {role}; set role {role}; alter table t set (colocation = 'g'); reset role")
        self.assertEqual(self.shard("p")["colocation"], self.name + "/g")

    def test_a_dump_is_plain_and_finds_the_groups_again(self):
        self.sql.execute("set filestore.shard_by = 'partition';" + SCHEMA + PARTITIONS + ROWS)
        dump = postgres.run(self.cluster, "pg_dump", self.name)
        self.assertNotRegex(dump, "shard_by|colocation")
        self.name += "_copy"
        self.admin.execute(f"create database {self.name}")
        self.admin.execute(f"alter database {self.name} set filestore.shard_by = 'partition'")
        postgres.run(self.cluster, "psql", "-v", "ON_ERROR_STOP=1", self.name, data=dump)
        self.assertEqual({self.shard(name)["colocation"] for name in ("accounts_2", "accounts_2_tenant_email_key", "payments_2")}, {self.name + " (list 2)"})
