"""Debezium's outbox pattern on three nodes, while leaders are killed."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import select
import socket
import socketserver
import subprocess
import threading
import unittest
import uuid

import psycopg

import postgres
import pypi
from client import Database
from connection import Connection

ROUNDS = 6
# Each transaction has these steps. The message is the other way to write an outbox.
STEPS = ("created", "paid", "message", "shipped")


class LoadBalancer(socketserver.ThreadingTCPServer):
    """Passes each connection to the first node that accepts it. Debezium takes only one host."""

    daemon_threads = True

    def __init__(self, host, ports):
        super().__init__((host, 0), None)
        self.nodes = [(host, port) for port in ports]
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, client, _):
        for address in self.nodes:
            with contextlib.suppress(OSError), socket.create_connection(address) as node:
                return self.forward(client, node)

    @staticmethod
    def forward(client, node):
        with contextlib.suppress(OSError):
            while data := (source := select.select([client, node], [], [])[0][0]).recv(1 << 16):
                (node if source is client else client).sendall(data)


@unittest.skipUnless(os.environ.get("FS_LONG"), "Debezium runs only with --long")
class Outbox(unittest.TestCase):
    def setUp(self):
        self.python = pypi.programs("sql/applications/debezium") / "python"
        self.database = Database(self.addCleanup)
        self.cluster = self.database.cluster
        self.source = psycopg.conninfo.make_conninfo(**postgres.settings(
            self.cluster, host=",".join([self.cluster.host] * 3), port=",".join(map(str, self.cluster.ports[:3])), connect_timeout=10))
        self.balancer = self.enterContext(LoadBalancer(self.cluster.host, self.cluster.ports[:3]))
        self.addCleanup(self.balancer.shutdown)
        self.directory = pathlib.Path(self.cluster.directory)
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.stop_writing = threading.Event()
        self.addCleanup(self.stop_writing.set)
        self.numbers, self.acknowledged, self.writers = itertools.count(), [], []

    def start_debezium(self):
        properties = {
            "name": "outbox", "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": "shop",
            "database.hostname": self.cluster.host, "database.port": self.balancer.server_address[1],
            "database.user": "admin", "database.password": self.cluster.token, "database.dbname": "filestore", "database.sslmode": "require",
            "plugin.name": "pgoutput", "table.include.list": "public.outbox", "snapshot.mode": "no_data",
            "offset.storage": "org.apache.kafka.connect.storage.FileOffsetBackingStore",
            "offset.storage.file.filename": self.directory / "offsets", "offset.flush.interval.ms": 500,
            "retriable.restart.connector.wait.ms": 1000, "slot.max.retries": 60, "slot.retry.delay.ms": 1000,
            "converter.schemas.enable": "false", "tombstones.on.delete": "false",
            "transforms": "outbox", "transforms.outbox.type": "io.debezium.transforms.outbox.EventRouter",
            "predicates": "isOutbox", "predicates.isOutbox.type": "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
            "predicates.isOutbox.pattern": "shop.public.outbox", "transforms.outbox.predicate": "isOutbox",
            "binary.handling.mode": "hex",
        }
        (self.directory / "events").touch()
        with open(self.directory / "debezium.log", "a") as log:
            self.debezium = subprocess.Popen(
                [self.python, pathlib.Path(__file__).parent / "debezium/consumer.py", json.dumps(properties, default=str), self.directory / "events"],
                stdout=log, stderr=log, cwd=self.directory)
        self.addCleanup(self.debezium.wait)
        self.addCleanup(self.debezium.kill)

    def wait(self, condition, what):
        def check():
            for writer in self.writers:
                if writer.done():
                    writer.result()
            if self.debezium.poll() is not None:
                raise RuntimeError(f"Debezium has ended:\n{(self.directory / 'debezium.log').read_text()[-6000:]}")
            return condition()

        self.cluster.wait(check, what, seconds=300, pause=0.5)

    def write(self):
        while not self.stop_writing.wait(0.1):
            with contextlib.suppress(psycopg.OperationalError), psycopg.connect(self.source, autocommit=True) as sql:
                while not self.stop_writing.wait(0.1):
                    number = next(self.numbers)
                    statements = [f"insert into orders values ({number})"]
                    for step in STEPS:
                        key, event = uuid.uuid4(), f"{number} {step}"
                        statements += [f"select pg_logical_emit_message(true, 'outbox', '{event}')"] if step == "message" else [
                            f"insert into outbox values ('{key}', 'order', '{number}', '{step}', '{event}')", f"delete from outbox where id = '{key}'"]
                    sql.execute("; ".join(statements))
                    self.acknowledged.append(number)

    def received(self):
        """Returns the steps of each order, in the order of their first arrival. Debezium delivers at least once."""
        orders = {}
        for line in (self.directory / "events").read_text().split("\n")[:-1]:
            event = json.loads(line)
            text = bytes.fromhex(event["value"]["message"]["content"]).decode() if event["topic"] == "shop.message" else event["value"]
            number, step = text.split()
            orders.setdefault(int(number), {})[step] = True
        return {number: tuple(steps) for number, steps in orders.items()}

    def wait_for_new_events(self):
        first = next(self.numbers)
        self.wait(lambda: sum(number > first for number in self.received()) >= 10, "new events")

    def test_no_event_is_lost_or_reordered(self):
        sql = Connection(self.source)
        sql.require("""
            create table orders (id int primary key) with (partition = 'hash', shards = 3);
            create table outbox (id uuid primary key, aggregatetype text, aggregateid text, type text, payload text) with (colocation = 'outbox')""")
        self.start_debezium()
        self.wait(lambda: sql.require("select from pg_stat_replication where state = 'streaming'").rows, "the stream")
        self.assertNotIn("[ERROR]", (self.directory / "debezium.log").read_text())
        self.writers = [self.threads.submit(self.write) for _ in range(2)]
        self.wait_for_new_events()
        for number in range(ROUNDS):
            self.database.spread_leaders("orders")
            # All clients prefer the first node.
            node = (self.cluster.leader_of("outbox"), 1, self.cluster.leader())[number % 3]
            self.cluster.kill(node)
            self.wait_for_new_events()
            self.cluster.start(node)
            self.cluster.wait_ready()
            if number % 3 == 2:
                self.debezium.kill()
                self.debezium.wait()
                self.start_debezium()
            self.wait_for_new_events()
        self.stop_writing.set()
        for writer in self.writers:
            writer.result()
        sql = Connection(self.source)
        committed = {int(number) for number, in sql.require("table orders").rows}
        self.assertLessEqual(set(self.acknowledged), committed)
        self.assertEqual(sql.require("table outbox").rows, ())
        # The last transaction is complete only if all earlier ones have been sent.
        last = next(self.numbers)
        sql.require(f"select pg_logical_emit_message(true, 'outbox', '{last} end')")
        self.wait(lambda: last in self.received(), "the last event")
        self.assertEqual(self.received(), {**dict.fromkeys(committed, STEPS), last: ("end",)})
