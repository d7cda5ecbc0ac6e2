"""Connections that move to the lane which has their data."""

import concurrent.futures
import json
import struct
import unittest

import frames
import h2.config
import h2.connection
import h2.events
import marks
import postgres
import psycopg
from client import Database, retrying

LANES = 4
LANE_SETTING = 0xF5A2


class LaneRouting(unittest.TestCase):
    """Only n1 has several lanes."""

    def setUp(self):
        self.database = Database(self.addCleanup, {1: {"FILESTORED_CORES": str(LANES), "FILESTORED_AUTO_ANALYZE": "off"}})
        self.cluster = self.database.cluster
        self.client = self.database.client.via(1)
        self.cluster.wait(lambda: self.get("/v1/nodes")["nodes"][0]["lanes"] == LANES, "n1 uses its lanes")

    def get(self, path):
        return retrying(self.client.call, "GET", path).json

    def metric(self, name):
        lines = self.client.call("GET", "/metrics").body.decode().splitlines()
        return next(float(line.rsplit(" ", 1)[1]) for line in lines if line.startswith(f"filestore_{name} "))

    def shard(self, table):
        return self.get(f"/v1/shards?table={table}")["shards"][0]

    def leading_lane(self, table):
        """Makes n1 the leader of a table, and returns the lane."""
        def leads():
            self.latest = self.shard(table)
            if self.latest["leader"] != "n1":
                self.cluster.call("POST", f"/v1/shards/{self.latest['id']}/leader", {"to": "n1"})
            return self.latest["leader"] == "n1"

        self.cluster.wait(leads, "n1 leads")
        return self.latest["leader_lane"]

    def move_to_next_lane(self, table):
        lane = (self.leading_lane(table) + 1) % LANES
        retrying(self.client.call, "POST", f"/v1/shards/{self.shard(table)['id']}/move", {"from": "n1", "to": f"n1.{lane}"})
        self.cluster.wait(
            lambda: [one.get("lane", 0) for one in self.shard(table)["replicas"] if one["node"] == "n1"] == [lane], "it has moved")

    def wait_until_local(self, sessions):
        """Waits until the reads of the sessions are forwarded neither to a lane nor to a node."""
        def are_local():
            self.leading_lane("items")
            before = self.metric("forwarded_total")
            for session in sessions * 30:
                self.assertEqual(session.execute("select v from items where k = %s", [0]).fetchone(), (0,))
            return self.metric("forwarded_total") - before < 15

        self.cluster.wait(are_local, "the sessions are in the lane of their database", pause=0.5)

    def connect(self, **changes):
        return self.enterContext(postgres.connect(self.cluster, **changes))

    def create_items(self):
        admin = self.connect()
        admin.execute("create table items (k int primary key, v int); insert into items select generate_series(0, 8), 0")
        return admin

    def put_directly(self, lane, keys):
        """Asks for a lane, and sends writes without waiting for the node. Returns the headers of the responses."""
        session = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="ascii"))
        session.initiate_connection()
        # The library truncates the identifiers of settings to one byte.
        output = session.data_to_send()[:24] + struct.pack(">IBIHI", 6 << 8 | 4, 0, 0, LANE_SETTING, lane)
        responses = []
        with frames.connect(self.cluster.ports[0], f"{self.cluster.path}/ca/nodes.pem") as connection:
            for key in keys:
                stream = session.get_next_available_stream_id()
                session.send_headers(stream, {
                    ":method": "PUT", ":scheme": "https", ":authority": "localhost", ":path": f"/v1/tables/t/rows/{key}",
                    "authorization": f"Bearer {self.cluster.token}", "content-type": "application/json", "fs-route": "direct"}.items())
                session.send_data(stream, json.dumps({"v": key}).encode() + b" " * 2000, end_stream=True)
            connection.sendall(output + session.data_to_send())
            while len(responses) < len(keys):
                data = connection.recv(1 << 16)
                self.assertTrue(data, "the connection stays open")
                responses += [dict(event.headers) for event in session.receive_data(data) if isinstance(event, h2.events.ResponseReceived)]
        return responses

    def test_an_http_connection_gets_the_lane_that_it_asks_for(self):
        self.check_lanes(self.database.create("t"))

    def test_a_session_names_the_lane_of_its_table(self):
        self.connect().execute("create table t (k int primary key, v int) with (colocation = 'g')")
        self.check_lanes(self.client.on("t"))

    def check_lanes(self, table):
        leading = self.leading_lane("t")
        for lane in [*range(LANES), LANES, 1 << 31]:
            responses = self.put_directly(lane, range(30))
            self.assertEqual({response[":status"][0] for response in responses}, {"2"})
            if lane < LANES:
                self.assertEqual({response.get("fs-lane") for response in responses}, {None if lane == leading else str(leading)})
        self.assertEqual(table.get(29), 29)

    def test_sessions_follow_their_database_and_keep_their_state(self):
        admin = self.create_items()
        admin.execute("create role ada login password 'secret'; grant select on items to ada; create sequence ids")
        users = [self.connect(user="ada", password="secret") for _ in range(LANES)]
        self.wait_until_local([admin, *users])
        admin.execute("set application_name = 'mover'; select nextval('ids'); alter table items add note text")
        admin.execute("prepare item as select * from items where k = $1")
        admin.execute("declare held cursor with hold for select k from items order by k; fetch 2 held")
        moved = self.metric('lane_connections_moved_total{protocol="sql"}')
        # A guest's reads are local while its connection is still in another lane, which can be the one that it would move to.
        next_lane = f'lane_connections{{lane="{(self.leading_lane("items") + 1) % LANES}"}}'
        moving = 1 + LANES - self.metric(next_lane)

        self.move_to_next_lane("items")
        self.leading_lane("items")
        self.cluster.wait(lambda: self.metric('lane_connections_moved_total{protocol="sql"}') >= moved + moving
                          and self.metric(next_lane) >= 1 + LANES, "idle sessions move")
        self.assertEqual(admin.execute("execute item(1)").fetchall(), [(1, 0, None)])
        self.assertEqual(admin.execute("fetch held").fetchall(), [(2,)])
        self.assertEqual(admin.execute("select currval('ids'), pg_backend_pid()").fetchone(), (1, admin.info.backend_pid))
        self.assertRaises(psycopg.errors.InsufficientPrivilege, users[0].execute, "delete from items")
        self.wait_until_local([admin, *users])
        listed = admin.execute("select pid, application_name from pg_stat_activity").fetchall()
        self.assertCountEqual(listed, [(admin.info.backend_pid, "mover")] + [(user.info.backend_pid, "") for user in users])

        with concurrent.futures.ThreadPoolExecutor() as pool:
            sleep = pool.submit(users[0].execute, "select pg_sleep(100)")
            running = "select from pg_stat_activity where pid = %s and state = 'active'"
            self.cluster.wait(lambda: admin.execute(running, [users[0].info.backend_pid]).rowcount, "it runs")
            users[0].cancel()
            self.assertRaises(psycopg.errors.QueryCanceled, sleep.result)
        admin.execute("select pg_terminate_backend(%s)", [users[1].info.backend_pid])
        self.cluster.wait(lambda: self.metric("sql_sessions") == LANES, "the session ends")
        for session in [admin, *users]:
            session.close()
        self.cluster.wait(lambda: (self.metric("sql_sessions"), self.metric("sql_memory_bytes")) == (0, 0), "all memory is returned")

    @marks.full
    def test_a_session_stays_while_it_has_a_transaction_or_an_advisory_lock(self):
        admin = self.create_items()
        reader = self.connect()
        locker = self.connect()
        reader.execute("begin isolation level repeatable read; select count(*) from items")
        locker.execute("select pg_advisory_lock(1)")
        for _ in range(2):
            self.move_to_next_lane("items")
            self.wait_until_local([admin])
        admin.execute("delete from items where k = 8")
        self.assertEqual(reader.execute("select count(*) from items").fetchone(), (9,))
        self.assertEqual(admin.execute("select pg_try_advisory_lock(1)").fetchone(), (False,))
        reader.execute("commit")
        self.assertEqual(locker.execute("select pg_advisory_unlock(1)").fetchone(), (True,))
        self.wait_until_local([reader, locker])

    @marks.full
    def test_busy_sessions_lose_no_statement_when_they_move(self):
        admin = self.create_items()
        is_running = True

        def increment(key, session):
            count = 0
            while is_running:
                count += 1
                self.assertEqual(session.execute("update items set v = v + 1 where k = %s returning v", [key]).fetchone(), (count,))

        with concurrent.futures.ThreadPoolExecutor(LANES) as pool:
            workers = [pool.submit(increment, key + 1, self.connect()) for key in range(LANES)]
            try:
                for _ in range(3):
                    moved = self.metric('lane_connections_moved_total{protocol="sql"}')
                    self.move_to_next_lane("items")
                    self.leading_lane("items")
                    self.cluster.wait(lambda: self.metric('lane_connections_moved_total{protocol="sql"}') >= moved + 2, "sessions move")
            finally:
                is_running = False
            for worker in workers:
                worker.result()
        self.wait_until_local([admin])
