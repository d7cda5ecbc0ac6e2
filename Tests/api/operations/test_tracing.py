"""Tests tracing, with a receiver that decodes the spans with the official OTLP definitions (Tests/otlp)."""

import json
import os
import pathlib
import socket
import struct
import subprocess
import tempfile
import time
import unittest

import grpc
import psycopg

import marks
import postgres
import pypi
from client import A, B, C, CUTS, NODES, Database, Problem, TransactionCase, retrying
from cluster import FILESTORED, free_ports

CLIENT_SPAN = "00f067aa0ba902b7"
CANARY = "canary7f3a"

database = table = receiver = None


class Receiver:
    """A running Tests/otlp/receiver.py. With a certificate and a key, it serves https."""

    def __init__(self, add_cleanup, *identity):
        directory = tempfile.TemporaryDirectory(prefix="filestore-otlp-")
        add_cleanup(directory.cleanup)
        self.port, self.output = free_ports(1)[0], pathlib.Path(directory.name, "spans")
        self.output.touch()
        self.url = f"{'https' if identity else 'http'}://127.0.0.1:{self.port}"
        command = [pypi.programs("otlp") / "python", pypi.TESTS / "otlp/receiver.py", str(self.port), self.output, *identity]
        process = subprocess.Popen(command, stdout=subprocess.PIPE)
        add_cleanup(process.communicate)
        add_cleanup(process.kill)
        assert process.stdout.readline(), "the receiver did not start"

    def spans(self):
        # The last line is empty or incomplete.
        return [json.loads(line) for line in self.output.read_text().split("\n")[:-1]]


class Trace:
    """A trace that a client has begun."""

    def __init__(self, flags="01", at=None):
        self.id, self.receiver = os.urandom(16).hex(), at or receiver
        self.parent = f"00-{self.id}-{CLIENT_SPAN}-{flags}"
        self.headers = {"traceparent": self.parent}

    def spans(self):
        """Returns the spans so far. Each has a `path` of names from the client's span on, with `?` for a missing parent."""
        spans = {span["id"]: span for span in self.receiver.spans() if span["trace"] == self.id}

        def path(span):
            if span["parent"] == CLIENT_SPAN:
                return span["name"]
            return f"{path(spans[span['parent']]) if span['parent'] in spans else '?'} > {span['name']}"

        return [{**span, "path": path(span), "node": span["resource"]["service.instance.id"]} for span in spans.values()]

    def wait(self, *endings):
        """Returns the spans once they are connected, and include a path with each of these endings."""

        def is_complete():
            paths = [span["path"] for span in self.spans()]
            return not any("?" in path for path in paths) and all(any(path.endswith(end) for path in paths) for end in endings)

        try:
            database.cluster.wait(is_complete, f"a connected trace with {endings}", pause=0.1)
        except AssertionError as error:
            raise AssertionError("\n".join([str(error), *sorted(span["path"] for span in self.spans())])) from None
        return self.spans()


load_tests = marks.in_source_order


def setUpModule():
    global database, table, receiver
    receiver = Receiver(unittest.addModuleCleanup)
    database = Database(unittest.addModuleCleanup, {node: {"FILESTORED_OTLP_ENDPOINT": receiver.url} for node in NODES})
    table = database.create("split", CUTS)


def flush(node=1):
    """Waits until the receiver has the spans that a node has ended so far."""
    trace = Trace()
    table.via(node).using(trace.headers).get(A)
    trace.wait("get")


class Spans(TransactionCase):
    def setUp(self):
        super().setUp()
        self.database = database

    def test_a_forwarded_commit_across_shards_is_one_connected_trace(self):
        trace, began = Trace(), time.time_ns()
        holder = table.begin()
        holder.put(C, 0)
        # n1 coordinates, and n2 forwards every call to it.
        transaction = table.using(trace.headers).begin().via(2)
        transaction.get(B)
        transaction.put(A, 1)
        waiting = self.blocked(holder, transaction.put, C, 1)
        blocked_at = time.time_ns()
        holder.rollback()
        waiting.result()
        transaction.commit()

        commit = "commit > forward > commit > "
        remote = commit + "shard prepare > forward > shard prepare > raft replicate"
        lock_wait = "put > forward > put > shard lock > forward > shard lock > lock wait"
        trace.wait(
            "begin", lock_wait, commit + "shard prepare > raft replicate", remote + " > log write",
            commit + "shard validate > forward > shard validate", commit + "shard decide > raft replicate > log write")
        database.wait(lambda: sum(span["name"] == "log write" for span in trace.spans()) >= 9, "three entries on three nodes")
        spans = trace.wait()

        def find(path):
            return [span for span in spans if span["path"] == path]

        self.assertEqual([(span["node"], span["kind"]) for span in find("commit")], [("n2", "SPAN_KIND_SERVER")])
        self.assertEqual([span["attributes"]["filestore.peer"] for span in find("commit > forward")], ["n1"])
        self.assertEqual(
            {span["node"]: span["attributes"]["filestore.role"] for span in find(remote + " > log write")},
            {"n1": "follower", "n2": "follower", "n3": "leader"})
        [wait] = find(lock_wait)
        self.assertTrue(wait["node"] == "n3" and wait["start"] < blocked_at < wait["end"], wait)
        self.assertIn("timestamp wait", {span["name"] for span in spans})
        for span in spans:
            self.assertTrue(began < span["start"] <= span["end"] < time.time_ns() and not span["is_error"], span)
            self.assertTrue(span["name"] != "log write" or span["start"] < span["end"], span)

    def test_grpc_calls_and_streams(self):
        trace, cluster = Trace(), database.cluster
        credentials = grpc.ssl_channel_credentials(pathlib.Path(cluster.path, "ca/nodes.pem").read_bytes())
        metadata = [("authorization", f"Bearer {cluster.token}"), ("traceparent", trace.parent)]
        with grpc.secure_channel(f"127.0.0.1:{cluster.ports[1]}", credentials, [("grpc.enable_http_proxy", 0)]) as channel:
            # Each request has only its first field, a string.
            for method, text in ("Rows/Scan", b"split"), ("SQL/Execute", b"select 1"):
                list(channel.unary_stream(f"/filestore.v1.{method}")(struct.pack("BB", 10, len(text)) + text, metadata=metadata))
        trace.wait("scan > forward > scan", "sql > SELECT")

    def test_sql_and_no_secrets(self):
        session, http, rows, cluster = Trace(), Trace(), Trace(), database.cluster
        with postgres.connect(cluster, node=2) as connection:
            connection.execute("create table notes (k text primary key, v text)")
            with self.assertRaises(psycopg.errors.InvalidParameterValue):
                connection.execute("set traceparent = 'x'")
            with connection.transaction():
                connection.execute(f"set local traceparent = '{session.parent}'")
                connection.execute(f"insert into notes values ('{CANARY}', %s)", [CANARY])
            connection.execute("delete from notes where false")
        client = table.on("notes").using(http.headers)
        with self.assertRaises(Problem):
            client.call("POST", "/v1/sql", {"statement": f"insert into notes values ('{CANARY}', $1)", "parameters": [CANARY]})
        client = client.using({**rows.headers, "idempotency-key": CANARY * 2})
        client.row("PUT", CANARY, {"v": CANARY})
        self.fails("table-not-found", table.using(rows.headers).on(CANARY).row, "GET", CANARY)
        table.using(rows.headers).row("PUT", 7_654_321, {"v": 1, "padding": CANARY})

        roots = {span["name"] for span in session.wait("INSERT", "COMMIT", "log write") if span["parent"] == CLIENT_SPAN}
        self.assertEqual(roots - {"parse"}, {"INSERT", "COMMIT"})
        failed = {span["path"]: span["attributes"]["db.response.status_code"] for span in http.wait("sql > INSERT") if span["is_error"]}
        self.assertEqual(failed, {"sql": "23505", "sql > INSERT": "23505"})
        rows.wait("put > sql table > shard lock", "get", "put > forward > put > raft replicate")
        for node in NODES:
            flush(node)
        self.assertNotIn("DELETE", {span["name"] for span in session.spans()})
        raw = receiver.output.with_suffix(".raw").read_bytes()
        self.assertIn(b"split", raw)
        for secret in CANARY, "7654321", cluster.token.split(".")[-1]:
            self.assertNotIn(secret.encode(), raw)

    def test_only_an_authenticated_sampled_flag_starts_a_trace(self):
        for node in NODES:
            flush(node)
        known = {span["trace"] for span in receiver.spans()}
        trace, path = Trace(), f"/v1/tables/split/rows/{A}"
        for token in None, "fst1.x.y":
            self.assertEqual(database.cluster.call("GET", path, headers=trace.headers, token=token).status, 401)
            self.assertEqual(database.cluster.call("POST", "/v1/sql", {"statement": "select 1"}, trace.headers, token=token).status, 401)
        self.assertEqual(database.cluster.call("GET", "/healthz", headers=trace.headers, token=None).status, 200)
        for headers in {}, Trace(flags="00").headers, {"traceparent": trace.parent.upper()}:
            table.using(headers).put(A, 1)
        flush()
        self.assertEqual(len({span["trace"] for span in receiver.spans()} - known), 1)


class Export(unittest.TestCase):
    """These restart n3 with other settings."""

    def restart(self, endpoint, **settings):
        cluster = database.cluster
        cluster.stop(3)
        settings = {f"FILESTORED_{name.upper()}": value for name, value in {"otlp_endpoint": endpoint, **settings}.items()}
        cluster.settings[3] = {"FILESTORED_BALANCE": "off", **settings}
        cluster.start(3)
        cluster.wait_ready()

    def count(self, name):
        return database.cluster.metric(3, f"filestore_trace_{name}_total")

    def wait_for(self, name):
        database.cluster.wait(lambda: self.count(name) > 0, f"the metric {name} grows", pause=0.2)

    def test_a_receiver_that_is_down_or_fails(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            for endpoint in f"http://127.0.0.1:{closed.getsockname()[1]}", receiver.url + "/400":
                self.restart(endpoint, trace_sample="1")
                retrying(table.via(3).put, A, 1)
                self.wait_for("spans_dropped")
                self.assertEqual((self.count("spans_exported"), self.count("export_failures") > 0), (0, True))
        self.assertIn("HTTP status 400", database.cluster.log_end(3, lines=100))

    def test_a_receiver_that_hangs_delays_neither_requests_nor_shutdown(self):
        self.restart(receiver.url + "/hang", trace_sample="1")
        # Each lookup has spans for three shards, so the queue soon overflows.
        retrying(table.via(3).lookup, A, B, C)
        database.wait(lambda: [table.via(3).lookup(A, B, C) for _ in range(50)] and self.count("spans_dropped") > 0, "spans are dropped", 120)
        self.assertEqual(self.count("spans_exported"), 0)
        # Sending the full queue would take minutes, and `stop` waits for 40 s.
        self.restart(receiver.url + "/reject", trace_sample="1")
        retrying(table.via(3).put, A, 1)
        self.wait_for("spans_exported")
        self.assertEqual((self.count("spans_dropped") > 0, self.count("export_failures")), (True, 0))

    def test_https_is_verified(self):
        cluster = database.cluster
        authority = cluster.make_authority("collectors")
        certificate, key, _ = cluster.make_certificate("collector", authority, extensions="subjectAltName=IP:127.0.0.1")
        secure = Receiver(self.addCleanup, certificate, key)
        for endpoint, settings in (secure.url, {}), (f"https://localhost:{secure.port}", {"otlp_ca": authority[0]}):
            self.restart(endpoint, trace_sample="1", **settings)
            retrying(table.via(3).get, A)
            self.wait_for("export_failures")
        self.restart(secure.url, otlp_ca=authority[0], trace_sample="1")
        self.assertEqual(secure.spans(), [])
        retrying(table.via(3).get, A)
        self.wait_for("spans_exported")
        self.assertIn(("get", ""), [(span["name"], span["parent"]) for span in secure.spans()])

    def test_invalid_settings_are_rejected(self):
        for flags, message in (
            (["--otlp-endpoint", "localhost:4318"], "such as http://localhost:4318"),
            (["--otlp-endpoint", "http://host:port"], "such as http://localhost:4318"),
            (["--otlp-endpoint", f"https://ada:{CANARY}@host"], "without a user, password or query"),
            (["--otlp-endpoint", "http://host", "--trace-sample", "nan"], "from 0 to 1"),
            (["--trace-sample", "0.5"], "set `otlp-endpoint` too"),
            (["--otlp-endpoint", "http://host", "--otlp-ca", "x.pem"], "with https"),
            (["--otlp-endpoint", "https://host", "--otlp-ca", "missing.pem"], "missing.pem"),
        ):
            command = [FILESTORED, "--config", f"{database.cluster.path}/n1/config.yaml", "--check", *flags]
            done = subprocess.run(command, capture_output=True, text=True)
            self.assertTrue(done.returncode != 0 and message in done.stderr and CANARY not in done.stderr, (flags, done.stderr))
