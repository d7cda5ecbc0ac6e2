"""What the clients of a node see when it stops or is cut off from the quorum. Tests/sql/applications/test_restarts.py adds a real pool."""

import concurrent.futures
import http.client
import json
import select
import unittest

import psycopg

import marks
import postgres
from client import Database, retrying
from test_changes import Feed


class Case(unittest.TestCase):
    def setUp(self):
        self.database = Database(self.addCleanup, {1: {"FILESTORED_FAULTS": "on", "FILESTORED_CORES": "2"}, 3: {"FILESTORED_FAULTS": "on"}})
        self.cluster = self.database.cluster
        # n1 leads the table.
        self.rows = self.database.create("t")

    def connect(self, node=1, **changes):
        connection = postgres.connect(self.cluster, node, **changes)
        self.addCleanup(connection.close)
        connection.execute("select 1")
        return connection

    def begin(self, key, node=1):
        connection = self.connect(node)
        connection.execute(f"begin; insert into t values ({key}, 0)")
        return connection

    def closing_code(self, connection):
        """Waits until the node closes an idle session, and returns the SQLSTATE. libpq reports it as a notice."""
        codes = []
        connection.add_notice_handler(lambda notice: codes.append(notice.sqlstate))
        while not codes:
            self.assertTrue(select.select([connection], [], [], 60)[0], "the session is closed")
            connection.pgconn.consume_input()
            connection.pgconn.is_busy()
        return codes[0]

    def assert_libpq_skips_n1(self, reason):
        with self.assertRaisesRegex(psycopg.OperationalError, reason):
            self.connect()
        hosts = f"host=127.0.0.1,127.0.0.1 port={self.cluster.ports[0]},{self.cluster.ports[1]}"
        self.assertIn(f'port "{self.cluster.ports[1]}"', postgres.run(self.cluster, "psql", "-X", hosts, "-c", r"\conninfo"))

    def keys(self):
        return [key for key, _ in retrying(self.rows.via(2).scan)]


class StoppingNode(Case):
    def test_transactions_finish_and_sessions_are_closed_between_them(self):
        idle, local, remote, waiting = self.connect(), self.begin(1), self.begin(2, node=2), self.connect()
        statement = concurrent.futures.ThreadPoolExecutor().submit(waiting.execute, "insert into t values (1, 0), (5, 0) on conflict do nothing")
        self.cluster.wait(lambda: self.rows.call("GET", "/v1/transactions").json["lock_waits"], "the statement waits")
        interactive = self.rows.begin("read-committed")
        interactive.put(3, 0)

        self.cluster.stop(1, wait=False)
        self.assertEqual(self.closing_code(idle), "57P01")
        self.assertEqual(self.cluster.call("POST", f"/v1/transactions/{interactive.id}/commit").status, 200)
        self.assert_libpq_skips_n1("shutting down")
        local.execute("insert into t values (4, 0)")
        local.execute("commit")
        self.assertEqual(statement.result(60).rowcount, 1)
        remote.execute("commit")
        self.assertEqual(self.cluster.processes[1].wait(60), 0)
        self.assertNotRegex(self.cluster.log_end(1, 1000), "still open|drain timed out")
        self.assertEqual(self.keys(), [1, 2, 3, 4, 5])

    @marks.full
    def test_an_endless_transaction_prevents_neither_a_transfer_nor_a_stop(self):
        endless = self.begin(1)
        self.rows.call("POST", f"/v1/shards/{self.database.shards('t')[0]['id']}/leader", {"to": "n2"})
        self.cluster.stop(1, wait=False)
        self.begin(2, node=2).execute("commit")
        endless.execute("insert into t values (3, 0)")
        self.assertEqual(self.closing_code(endless), "57P01")
        self.assertEqual(self.cluster.processes[1].wait(60), 0)
        self.assertEqual(self.keys(), [2])


@marks.full
class NodeWithoutQuorum(Case):
    def test_sessions_outlive_an_election_but_not_the_quorum(self):
        idle = [self.connect() for _ in range(4)]
        retrying(self.rows.call, "POST", "/v1/shards/1/leader", {"to": "n3"})
        self.cluster.kill(3)
        self.cluster.leader()
        self.cluster.start(3)
        self.cluster.wait_ready()
        for connection in idle:
            connection.execute("select * from t")

        committing = self.begin(1)
        self.rows.call("PUT", "/v1/faults", {"drop_from": "n2,n3"})
        with self.assertRaisesRegex(psycopg.OperationalError, "commit in progress is unknown"):
            committing.execute("commit")
        self.assertEqual([self.closing_code(connection) for connection in idle], ["08006"] * len(idle))
        self.assert_libpq_skips_n1("cannot reach a quorum")

        self.rows.call("PUT", "/v1/faults", {"drop_from": ""})
        self.cluster.wait(lambda: "quorum restored" in self.cluster.log_end(1, 1000), "n1 is back")
        self.begin(2).execute("commit")

    def test_watches_end_with_the_quorum(self):
        # The node spreads the connections over its two lanes.
        watches = [Feed(self.rows.via(1), "table=t", "/v1/watch") for _ in range(4)]
        for watch in watches:
            self.addCleanup(watch.close)
            next(iter(watch))
        self.rows.call("PUT", "/v1/faults", {"drop_from": "n2,n3"})
        for watch in watches:
            with self.assertRaises(http.client.IncompleteRead) as caught:
                watch.response.read()
            problem = json.loads(caught.exception.partial.partition(b"error: ")[2])
            self.assertEqual(problem["code"], "no-quorum")
            self.assertIn("cannot reach a quorum", problem["detail"])
        response = self.cluster.call("GET", "/v1/watch?table=t")
        self.assertEqual(response.code, "no-quorum")
        self.assertIn("cannot reach a quorum", response.json["detail"])
        self.rows.call("PUT", "/v1/faults", {"drop_from": ""})
        self.cluster.wait(lambda: self.cluster.call("GET", "/v1/watch?table=t&follow=false").status == 200, "n1 serves watches again")

    def test_a_node_that_hears_a_majority_but_no_leader_ends_its_sessions(self):
        idle = self.connect()
        # n1 cannot persist a vote, so the election never ends.
        retrying(self.rows.call, "POST", "/v1/shards/1/leader", {"to": "n3"})
        self.rows.call("PUT", "/v1/faults", {"disk_delay": "60000ms"})
        self.cluster.kill(3)
        self.assertEqual(self.closing_code(idle), "08006")
        self.assertRaisesRegex(psycopg.OperationalError, "cannot reach a quorum", self.connect)
        self.cluster.kill_all()

    def test_a_removed_node_ends_its_sessions_and_says_why(self):
        self.addCleanup(self.cluster.kill_all)
        idle = self.connect()
        retrying(self.rows.via(2).call, "POST", "/v1/members", {"remove": "n1"})
        self.assertEqual(self.closing_code(idle), "08006")
        self.assert_libpq_skips_n1("removed from the cluster")
        self.cluster.wait(lambda: self.cluster.run_fscluster("remove", "n1", "--plan").startswith("No shard would move"), "the plan is empty", pause=0.5)

    def test_a_failed_node_ends_its_sessions(self):
        idle = self.connect()
        self.rows.call("PUT", "/v1/faults", {"disk_error": "on"})
        retrying(self.rows.via(2).put, 1, 0)
        self.assertEqual(self.closing_code(idle), "08006")
        self.assert_libpq_skips_n1("the node has failed")


@marks.full
class CutLink(Case):
    def test_sessions_are_served_through_the_third_node(self):
        retrying(self.rows.call, "POST", "/v1/shards/1/leader", {"to": "n1"})
        session = self.connect(3)
        session.execute("insert into t values (1, 0)")
        self.rows.call("PUT", "/v1/faults", {"drop_from": "n3"})
        self.rows.via(3).call("PUT", "/v1/faults", {"drop_from": "n1"})
        # By then, the links have closed, and a node without a leader would have ended its sessions.
        self.cluster.wait(lambda: all("ping timed out" in self.cluster.log_end(node, 1000) for node in (1, 3)), "the links have closed")
        self.cluster.wait(lambda: self.rows.call("GET", "/v1/nodes").json["nodes"][2]["state"] == "relayed", "the cut has lasted")
        session.execute("begin; update t set v = 1; insert into t values (2, 0); commit")
        session.execute("create table other (k int primary key)")
        self.assertEqual(self.connect(3).execute("select k, v from t order by k").fetchall(), [(1, 1), (2, 0)])
        self.assertEqual(self.rows.via(3).get(1), 1)
        self.assertEqual(self.cluster.leader(via=3), 1)
        self.assertGreater(self.cluster.metric(2, "filestore_payloads_relayed_total"), 0)
