"""Subscriptions into tables whose rows expire, whose changes are decoded in turn, or that are registered."""

import re

import marks
import postgres
import test_subscriber


@marks.full
class Targets(test_subscriber.Case):
    def test_a_row_that_has_expired_here_can_be_deleted_and_updated_at_the_source(self):
        self.both("create table t (k int primary key, until timestamptz, v text)")
        self.target.execute("alter table t set (expiry_column = 'until')")
        self.subscribe()
        self.source.execute(f"""insert into t values (1, '2000-01-01', 'a'), (2, '2000-01-01', 'b'),
                                                     (3, '2000-01-01', {test_subscriber.LARGE})""")
        self.catch_up()
        self.wait(lambda: not self.rows("select k from t"))
        self.source.execute("delete from t where k = 1; update t set until = 'infinity' where k = 2")
        self.catch_up()
        self.assertEqual(self.rows("select k, v from t"), [(2, "b")])
        # The large value is not sent, and must not become null.
        self.source.execute("update t set until = 'infinity' where k = 3")
        self.stops("P0002", r"UPDATE on .*\(k\)=\(3\)")

    def test_a_local_slot_gets_the_changes_in_the_order_of_the_source(self):
        self.source.execute("create table t (k int primary key)")
        self.target.execute("""create table t (k int primary key) partition by range (k);
                               create table low partition of t for values from (0) to (10); create table high partition of t default""")
        self.both("create table other (k int)")
        self.subscribe()
        self.target.execute("select pg_create_logical_replication_slot('onward', 'test_decoding')")
        self.addCleanup(self.target.execute, "select pg_drop_replication_slot('onward')")
        self.source.execute("""insert into other values (1); insert into t values (2), (13); update t set k = 3 where k = 13;
                               insert into other values (4)""")
        self.catch_up()
        lines = []

        def changes():
            lines.extend(line for line, in self.rows("select data from pg_logical_slot_get_changes('onward', null, null)"))
            return re.findall(r"table public\.(\w+): (\w+): k\[integer\]:(\d+)", "\n".join(lines))

        self.wait(lambda: len(changes()) >= 6)
        self.assertEqual([" ".join(change) for change in changes()],
                         ["other INSERT 1", "low INSERT 2", "high INSERT 13", "high DELETE 13", "low INSERT 3", "other INSERT 4"])


@marks.full
class RegisteredTargets(test_subscriber.Case):
    DEFINITION = {"columns": [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}], "primary_key": ["k"]}

    def create_implicit(self, cluster, *names):
        """Creates tables as at cluster version 2, and returns a connection to their database."""
        # While this table exists, only a statement registers the others. An earlier test may have created it.
        cluster.call("POST", "/v1/restore/tables", {"name": "restore_incomplete_test", **self.DEFINITION})
        for name in names:
            self.assertLess(cluster.call("POST", "/v1/restore/tables", {"name": name, **self.DEFINITION}).status, 300)
        connection = self.enterContext(postgres.connect(cluster, prepare_threshold=None))
        implicit = f"select relname from pg_class where oid >= {0x70000000}"
        cluster.wait(lambda: set(names) <= {name for name, in connection.execute(implicit)}, "the tables are implicit")
        return connection

    def test_a_table_that_is_created_again_is_copied_again(self):
        self.target = self.create_implicit(self.cluster, "c", "d")
        for table in "cd":
            self.source.execute(f"create table {table} (k bigint primary key, v text); insert into {table} values (1, 'copied')")
        self.subscribe()
        self.target.execute("drop table c, d")
        self.target.execute("create table c (k bigint primary key, v text)")
        self.assertLess(self.cluster.call("POST", "/v1/tables", {"name": "d", **self.DEFINITION}).status, 300)
        self.alter("refresh publication")
        self.assert_equal("c", "d")

    def test_a_refresh_keeps_a_table_that_both_sides_have_registered(self):
        publisher = test_subscriber.start_cluster(self.addCleanup)
        self.source, self.target = (self.create_implicit(cluster, "e") for cluster in (publisher, self.cluster))
        self.connection_string = f"host={publisher.host} port={publisher.ports[0]} dbname=filestore user=admin password={publisher.token}"
        self.source.execute("create publication p for all tables")
        self.target.execute(self.creation("copy_data = false", "sslmode=require"))
        self.source.execute("insert into e values (1, 'implicit')")
        self.wait(lambda: len(self.rows("table e")) == 1)
        self.both("comment on table e is 'registered'")
        self.source.execute("insert into e values (2, 'registered')")
        self.wait(lambda: self.status()["error"])
        self.assertIn("replaced at the source", self.status()["error"])
        self.alter("refresh publication", "enable")
        self.wait(lambda: len(self.rows("table e")) == 2)

    def test_a_table_stays_in_the_subscription_when_its_oid_changes(self):
        self.target = self.create_implicit(self.cluster, "a", "b")
        implicit = f"select relname from pg_class where relname in ('a', 'b') and oid >= {0x70000000}"
        for table in "ab":
            self.source.execute(f"create table {table} (k bigint primary key, v text); insert into {table} values (1, 'copied')")
        self.subscribe()
        for table in "ab":
            self.target.execute(f"comment on table {table} is 'registered'")
        self.assertEqual((self.rows(implicit), self.status()["tables"]), ([], 2))
        # The worker finds the record of the first table, and the refresh that of the second.
        self.source.execute("insert into a values (2, 'streamed')")
        self.assert_equal("a")
        self.alter("refresh publication")
        self.source.execute("insert into a values (3, 'refreshed'); insert into b values (3, 'refreshed')")
        self.assert_equal("a", "b")
