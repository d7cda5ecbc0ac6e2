"""Counts the Raft commands, the round trips and the requests to the oracle that SQL needs with default settings.

FS_SCALE sets pgbench's scale, which is 1 by default. At 10, the accounts are larger than the size at which a table of the row
API leaves its shared shard.

Leaders also propose commands and take timestamps periodically, for example to collect old versions. Their number depends on how
long a test takes, so the tests allow for them. Such commands have a counter of their own, which may grow with the time. A run
that sets FS_SCALE counts them in full, and therefore fails if 1 000 transactions take longer than about half a minute.
Requests to the oracle are counted around short series of reads, one of which must see none.
"""

import os
import tempfile
import time
import unittest

import marks
import postgres
from cluster import Cluster

SCALE = int(os.environ.get("FS_SCALE", "1"))
TRANSACTIONS = 1000
COMMANDS_MAX = 1050
# Every 1.25 seconds, each of the two shards collects old versions with up to two commands. Records expire far less often.
PERIODIC_COMMANDS_PER_SECOND = 0 if "FS_SCALE" in os.environ else 4
PERIODIC_REQUESTS_PER_SECOND = 10
NODES = (1, 2, 3)
cluster = None


def setUpModule():
    global cluster
    cluster = Cluster("rounds")
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    # `Cluster` sets another value for the other tests.
    cluster.settings = {node: {"FILESTORED_HISTORY_RETENTION": "10s"} for node in NODES}
    cluster.start()
    cluster.wait_ready()
    postgres.run(cluster, "pgbench", "--initialize", f"--scale={SCALE}", timeout=900 * SCALE)
    with postgres.connect(cluster) as connection:
        connection.execute("create table events (id serial primary key, code integer, filler text)")
        connection.execute("create table lookups (id integer primary key, code integer, note text)")
        connection.execute("create index on lookups (code)")
        connection.execute("insert into lookups select n, -n from generate_series(1, 1000) n")
        # This also waits until the rows of the large transactions are written.
        connection.execute("analyze")
    # Collecting the history of the load takes dozens of internal commands. They begin after `history-retention`, and would be
    # counted by whichever test runs then. Leaders propose the periodic ones until nothing is left.
    counts = [None]

    def is_collected():
        counts.append(total("internal_commands_applied"))
        return counts[-1] == counts[-2]

    cluster.wait(is_collected, "the history of the load has been collected", seconds=300, pause=3)


def leader():
    return cluster.leader_of("sql.catalog")


def total(name):
    return sum(cluster.metric(node, f"filestore_{name}_total") for node in NODES)


def commands(node):
    """Returns the numbers of clients' and of internal commands that a node has applied, in all shards."""
    return [cluster.metric(node, f"filestore_{kind}_applied_total") for kind in ("commands", "internal_commands")]


@marks.observes("plans", "execution", "storage")
class Commands(unittest.TestCase):
    def assert_one_command_each(self, *arguments):
        node = leader()
        two_phase_commits = total("two_phase_commits")
        start = time.monotonic()
        before, internal_before = commands(node)
        output = postgres.run(
            cluster, "pgbench", "--no-vacuum", "--protocol=prepared", "--client=4", f"--transactions={TRANSACTIONS // 4}",
            "--max-tries=100", *arguments, node=node)
        self.assertIn(f"actually processed: {TRANSACTIONS}/{TRANSACTIONS}", output)
        # After a change of leader, the node may be behind.
        cluster.wait(lambda: commands(node)[0] - before >= TRANSACTIONS, "the commits are applied")
        after, internal_after = commands(node)
        periodic_max = PERIODIC_COMMANDS_PER_SECOND * (time.monotonic() - start)
        self.assertLessEqual(after - before + max(0, internal_after - internal_before - periodic_max), COMMANDS_MAX)
        self.assertEqual(total("two_phase_commits"), two_phase_commits)

    def test_a_tpcb_transaction_is_one_command(self):
        self.assert_one_command_each("--builtin=tpcb-like")

    def test_an_insert_with_a_serial_key_is_one_command(self):
        with tempfile.NamedTemporaryFile("w") as script:
            script.write("insert into events (code, filler) values (1, 'inserted');\n")
            script.flush()
            self.assert_one_command_each(f"--file={script.name}")


@marks.observes("plans", "execution", "storage")
class RoundTrips(unittest.TestCase):
    """A node also renews its lease on the catalog and its block of transaction IDs, each a few times a second."""

    @classmethod
    def setUpClass(cls):
        with postgres.connect(cluster) as connection:
            connection.execute("create table visits (id integer primary key, lookup integer references lookups, note text unique)")

    def assert_one_round_trip_each(self, *statements):
        """Checks the statements and their commit on a node that does not lead the shard."""
        node = leader() % len(NODES) + 1
        keys = range(2, 302)
        with postgres.connect(cluster, node=node) as connection:

            def run(key):
                connection.execute("begin")
                for statement in statements:
                    connection.execute(statement, {"key": key})
                connection.execute("commit")

            run(1)
            start = time.monotonic()
            before = cluster.metric(node, "filestore_forwarded_total")
            for key in keys:
                run(key)
            forwarded = cluster.metric(node, "filestore_forwarded_total") - before
            periodic_max = PERIODIC_REQUESTS_PER_SECOND * (2 + time.monotonic() - start)
        needed = len(keys) * (len(statements) + 1)
        self.assertGreaterEqual(forwarded, needed)
        self.assertLessEqual(forwarded, needed + periodic_max)

    def test_each_statement_that_locks_takes_one(self):
        self.assert_one_round_trip_each(
            "update pgbench_accounts set abalance = abalance + 1 where aid = %(key)s",
            "insert into pgbench_history (aid) values (%(key)s)",
            "delete from events where id = %(key)s")

    def test_an_insert_takes_one_with_its_index_and_its_foreign_key(self):
        self.assert_one_round_trip_each("insert into visits values (%(key)s::integer, %(key)s::integer, gen_random_uuid()::text)")


@marks.observes("plans", "execution", "storage")
class Reads(unittest.TestCase):
    def assert_no_request_to_the_oracle(self, query):
        requests = []
        with postgres.connect(cluster, node=leader()) as connection:
            connection.execute("set enable_result_cache = off")
            connection.execute(query, [1], prepare=True)

            def finds_quiet_reads():
                before = total("oracle_requests")
                for key in range(2, 22):
                    self.assertEqual(len(connection.execute(query, [key], prepare=True).fetchall()), 1)
                requests.append(total("oracle_requests") - before)
                return requests[-1] == 0

            self.assertTrue(any(finds_quiet_reads() for _ in range(30)), f"the requests during each 20 reads: {requests}")

    def test_a_read_by_key_on_the_leader_does_not_ask_the_oracle(self):
        self.assert_no_request_to_the_oracle("select abalance from pgbench_accounts where aid = %s")

    def test_a_read_by_index_on_the_leader_does_not_ask_the_oracle(self):
        self.assert_no_request_to_the_oracle("select id from lookups where code = -%s::integer")

    def assert_one_round_trip(self, query):
        """A read needs no request while the node has a follower's lease, and otherwise one. The node also renews its lease on the catalog
        up to four times a second, and reads the catalog if it is too late."""
        node = next(node for node in NODES if node != leader())
        keys = range(2, 502)
        with postgres.connect(cluster, node=node) as connection:
            connection.execute(query, [1], prepare=True)
            start = time.monotonic()
            oracle_requests = total("oracle_requests")
            forwarded = cluster.metric(node, "filestore_forwarded_total")
            for key in keys:
                self.assertEqual(len(connection.execute(query, [key], prepare=True).fetchall()), 1)
            forwarded = cluster.metric(node, "filestore_forwarded_total") - forwarded
            oracle_requests = total("oracle_requests") - oracle_requests
            periodic_max = PERIODIC_REQUESTS_PER_SECOND * (1 + time.monotonic() - start)
        self.assertGreater(forwarded, 0)
        self.assertLessEqual(forwarded, len(keys) + 2 * periodic_max)
        self.assertLessEqual(oracle_requests, periodic_max)

    def test_a_read_by_key_on_another_node_takes_at_most_one_round_trip(self):
        self.assert_one_round_trip("select abalance from pgbench_accounts where aid = %s")

    def test_a_read_by_index_on_another_node_takes_at_most_one_round_trip(self):
        self.assert_one_round_trip("select id, note from lookups where code = -%s::integer")

    def test_the_counter_sees_a_read_that_takes_a_snapshot(self):
        with postgres.connect(cluster, node=leader()) as connection:
            before = total("oracle_requests")
            for _ in range(20):
                connection.execute("begin isolation level serializable; select code from lookups where id = 1; commit")
            self.assertGreaterEqual(total("oracle_requests") - before, 20)
