"""LISTEN and NOTIFY across nodes. `simulate --sql --focus triggers` tests them under faults."""

import concurrent.futures
import select
import unittest

import psycopg

import marks
import postgres
from client import NODES, Database, retrying


def receive(connection, count):
    """Waits for notifications without sending anything. Returns the channel, payload and pid of each."""
    received = []
    while len(received) < count:
        if message := connection.pgconn.notifies():
            received.append((message.relname.decode(), message.extra.decode(), message.be_pid))
        else:
            assert select.select([connection.fileno()], [], [], 60)[0], f"only {len(received)} of {count} notifications arrived"
            connection.pgconn.consume_input()
    return received


class Notifications(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)

    def setUp(self):
        self.a, self.b, self.c = map(self.connect, NODES)
        self.payloads = []
        self.a.add_notify_handler(lambda message: self.payloads.append(message.payload))

    def connect(self, node, **settings):
        connection = postgres.connect(self.database.cluster, node, **settings)
        self.addCleanup(connection.close)
        return connection

    def after(self, statement):
        """Returns the payloads that `a` has received by the end of a statement."""
        self.a.execute(statement)
        payloads, self.payloads = self.payloads, []
        return payloads

    def test_an_idle_listener_gets_only_its_channels_and_database(self):
        self.b.execute("create database elsewhere")
        self.a.execute('listen "Ä"')
        self.connect(1, dbname="elsewhere").execute("select pg_notify('Ä', 'wrong')")
        self.b.execute("notify other; select pg_notify('Ä', null), pg_notify('Ä', repeat('x', 7999))")
        pid = self.b.info.backend_pid
        self.assertEqual(receive(self.a, 2), [("Ä", "", pid), ("Ä", "x" * 7999, pid)])

    def test_commands_follow_their_transaction(self):
        self.assertEqual(self.after("begin; listen x; rollback; notify x, 'unheard'"), [])
        self.assertEqual(self.after("begin; notify x, '1'; listen x; listen a; savepoint s; notify x, '2'; notify x, '1'; unlisten *"), [])
        self.assertEqual(self.after("rollback to s; notify x, '3'; notify x, '2'; notify x, '1'; commit"), ["1", "3", "2"])
        self.assertEqual(self.a.execute("select pg_listening_channels()").fetchall(), [("x",), ("a",)])
        self.assertEqual(self.after("do $$ begin notify x, '4'; perform 1 / 0; exception when others then notify x, '5'; end $$"), ["5"])
        self.a.execute("begin")
        self.b.execute("notify x, '6'")
        self.assertEqual(self.after("select 1"), [])
        self.assertEqual(self.after("rollback"), ["6"])
        self.assertEqual(self.after("unlisten x; notify x, '7'; notify a, '8'"), ["8"])
        self.a.execute("discard all")
        self.assertEqual(self.after("notify a"), [])

    def test_invalid_arguments(self):
        for arguments in "'', ''", "null, ''", "repeat('x', 64), ''", "'x', repeat('x', 8000)":
            with self.assertRaises(psycopg.errors.InvalidParameterValue):
                self.a.execute(f"select pg_notify({arguments})")

    def test_notifiers_do_not_conflict_and_listeners_agree(self):
        def notify(node):
            connection = self.connect(node)
            for number in range(20):
                connection.execute(f"begin isolation level serializable; select pg_notify('x', '{node} {number:02}'); commit")

        for listener in self.a, self.b, self.c:
            listener.execute("listen x")
        shard = self.database.shards("sql.catalog")[0]["id"]
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            results = threads.map(notify, NODES)
            for node in 1, 2:
                retrying(self.database.client.call, "POST", f"/v1/shards/{shard}/leader", {"to": f"n{node}"}, seconds=60)
            list(results)
        received = receive(self.a, 60)
        by_node = sorted((payload for _, payload, _ in received), key=lambda payload: payload[0])
        self.assertEqual(by_node, [f"{node} {number:02}" for node in NODES for number in range(20)])
        self.assertEqual([receive(self.b, 60), receive(self.c, 60)], [received] * 2)

    def test_a_listener_catches_up_beyond_its_inbox(self):
        self.a.execute("listen x; commit; begin")
        self.b.execute("select pg_notify('x', i::text) from generate_series(1, 5000) i")
        self.assertGreater(self.a.execute("select pg_notification_queue_usage()").fetchone()[0], 0)
        self.assertEqual(self.after("commit"), [str(number) for number in range(1, 5001)])

    @marks.full
    def test_a_listener_that_the_queue_overtakes_is_disconnected(self):
        self.a.execute("listen x; commit; begin")
        self.c.execute("listen quiet; commit; begin")
        for first in range(0, 17_000, 1_000):
            self.b.execute(f"select pg_notify('x', i || repeat(' ', 4100)) from generate_series({first}, {first + 999}) i")
        self.b.execute("notify quiet")
        with self.assertRaisesRegex(psycopg.Error, "missed notifications"):
            self.a.execute("commit")
        self.assertEqual([int(payload) for payload in self.payloads], list(range(len(self.payloads))))
        channels = []
        self.c.add_notify_handler(lambda message: channels.append(message.channel))
        self.c.execute("commit")
        self.assertEqual(channels, ["quiet"])
        with self.assertRaises(psycopg.errors.ProgramLimitExceeded):
            self.b.execute("select pg_notify('x', i || repeat(' ', 7000)) from generate_series(1, 3000) i")
