"""The HTTP layer as clients and proxies see it: HTTP/1.1, HTTP/1.0, interim responses, failed streams and shared connections."""

import http.client
import itertools
import json
import os
import pathlib
import socket
import ssl
import subprocess
import time
import unittest

import h2.config
import h2.connection
import h2.events

import frames
import marks
import nginx
import pypi
from cluster import Cluster, encode, free_ports

NDJSON = {"accept": "application/x-ndjson"}
# A stream of this many rows is larger than the socket buffers, so the node is still sending it when the client pauses.
ROWS, PADDING = 20_000, "x" * 1000

cluster = None
load_tests = marks.in_source_order


def setUpModule():
    global cluster
    cluster = Cluster("http")
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.start()
    cluster.wait_ready()
    create_table("t")
    create_table("many", rows=2500, text="x")


def create_table(name, rows=0, text=PADDING):
    columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}]
    response = cluster.call("POST", "/v1/tables", {"name": name, "columns": columns, "primary_key": ["k"]})
    assert response.status == 201, response.body
    for first in range(0, rows, 500):
        operations = [{"op": "put", "table": name, "key": k, "row": {"v": text}} for k in range(first, first + 500)]
        response = cluster.call("POST", "/v1/batch", {"operations": operations}, {"fs-timeout-ms": "50000"})
        assert response.status == 200, response.body


def authority():
    return f"{cluster.path}/ca/nodes.pem"


def head(method, path, *lines, version="1.1", token=None):
    """The request line and headers of a request."""
    lines = [f"{method} {path} HTTP/{version}", "host: localhost", f"authorization: Bearer {token or cluster.token}", *lines]
    return ("\r\n".join(lines) + "\r\n\r\n").encode()


class Raw:
    """An HTTP/1.x connection whose requests are written by hand. Python's own client parses the responses."""

    def __init__(self, test, node=1, alpn=("http/1.1",), certificate=None):
        self.socket = frames.connect(cluster.ports[node - 1], authority(), alpn, certificate)
        self.socket.settimeout(60)
        self.reader = self.socket.makefile("rb")
        test.addCleanup(self.socket.close)
        test.addCleanup(self.reader.close)

    def send(self, *parts):
        self.socket.sendall(b"".join(parts))
        return self

    def response(self, has_body=True):
        """Returns the status, headers and body of a response that has a length."""
        status = int(self.reader.readline().split()[1])
        headers = http.client.parse_headers(self.reader)
        return status, headers, self.reader.read(int(headers.get("content-length", 0)) if has_body else 0)


class Case(unittest.TestCase):
    def client(self, node=1):
        connection = http.client.HTTPSConnection(
            "localhost", cluster.ports[node - 1], context=ssl.create_default_context(cafile=authority()), timeout=60)
        self.addCleanup(connection.close)
        return connection

    def request(self, connection, method, path, body=None, headers=None):
        connection.request(method, path, body, {"authorization": f"Bearer {cluster.token}", **(headers or {})})
        return connection.getresponse()

    def assert_problem(self, response, status, code):
        self.assertEqual(
            (response[0], response[1]["content-type"], json.loads(response[2])["code"]), (status, "application/problem+json", code))

    def nginx(self, settings="proxy_http_version 1.1;"):
        """Starts nginx as a proxy for node 1 and returns a connection to it."""
        port, directory = free_ports(1)[0], pathlib.Path(cluster.directory, f"nginx-{time.monotonic_ns()}")
        directory.mkdir()
        process = nginx.start(directory, f"""server {{ listen 127.0.0.1:{port};
            location / {{ proxy_pass {cluster.url(1, "")}; proxy_ssl_protocols TLSv1.3; {settings} }} }}""")
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        cluster.wait(lambda: socket.create_connection(("127.0.0.1", port)).close() is None, "nginx listens")
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        self.addCleanup(connection.close)
        return connection


class HTTP1(Case):
    def test_one_connection_serves_many_requests(self):
        connection = self.client(cluster.follower("t"))
        connection.connect()
        first = connection.sock
        for method, body, status, content in (
                ("PUT", '{"v":"a"}', 201, b""), ("GET", None, 200, b'{"k":1,"v":"a"}'), ("HEAD", None, 200, b""),
                ("PATCH", iter([b'{"v"', b':"b"}']), 200, b""), ("GET", None, 200, b'{"k":1,"v":"b"}'), ("DELETE", None, 204, b"")):
            response = self.request(connection, method, "/v1/tables/t/rows/1", body)
            self.assertEqual((response.status, response.read().strip()), (status, content), method)
        response = self.request(connection, "GET", "/v1/tables/t/rows/1")
        self.assert_problem((response.status, response.headers, response.read()), 404, "row-not-found")
        self.assertIs(connection.sock, first)

    def test_pipelined_requests_take_effect_in_order(self):
        raw, requests = Raw(self), []
        for number in range(100, 200):
            requests += [head("PUT", "/v1/tables/t/rows/2", "content-length: 11"), b'{"v":"%d"}' % number,
                         head("GET", "/healthz"), head("GET", "/v1/tables/t/rows/2")]
        raw.send(*requests, head("GET", "/healthz", "connection: close"), head("DELETE", "/v1/tables/t/rows/2"))
        for number in range(100, 200):
            self.assertIn(raw.response()[0], (200, 201))
            self.assertEqual(raw.response()[2], b"ok\n")
            self.assertEqual(json.loads(raw.response()[2])["v"], str(number))
        self.assertEqual(raw.response()[1]["connection"], "close")
        self.assertEqual(raw.reader.read(), b"")
        self.assertEqual(cluster.call("GET", "/v1/tables/t/rows/2").status, 200)

    def test_identities(self):
        anonymous = b"GET /v1/tables HTTP/1.1\r\nhost: x\r\n\r\n"
        raw = Raw(self, alpn=())
        self.assertEqual(raw.send(head("GET", "/v1/tables")).response()[0], 200)
        self.assert_problem(raw.send(anonymous).response(), 401, "unauthenticated")
        self.assert_problem(raw.send(head("GET", "/v1/tables", token="wrong")).response(), 401, "unauthenticated")
        self.assertEqual(Raw(self, certificate=cluster.make_certificate("alice")[:2]).send(anonymous).response()[0], 200)

    def test_ambiguous_framing_is_rejected_and_nothing_after_it_runs(self):
        self.assertEqual(cluster.call("PUT", "/v1/tables/t/rows/3", {"v": "a"}).status, 201)
        for lines in (["content-length: 5", "transfer-encoding: chunked"], ["content-length: 5", "content-length: 0"],
                      ["transfer-encoding: gzip"], ["content-length : 5"], ["a: 1", " 2"], ["a: 1\nb: 2"], ["host: other"]):
            raw = Raw(self).send(head("PUT", "/v1/tables/t/rows/3", *lines), b"0\r\n\r\n", head("DELETE", "/v1/tables/t/rows/3"))
            self.assert_problem(raw.response(), 400, "invalid-argument")
            self.assertEqual(raw.reader.read(), b"", lines)
        self.assertEqual(cluster.call("GET", "/v1/tables/t/rows/3").status, 200)

    def test_a_client_that_sends_everything_first_still_reads_the_rejection(self):
        for body, headers in ((b" " * (17 << 20), {}), (iter([b" " * (1 << 20)] * 24), {}), (b"{}", {"x-large": "a" * 100_000})):
            response = self.request(self.client(), "POST", "/v1/batch", body, headers)
            self.assert_problem((response.status, response.headers, response.read()), 413, "too-large")

    def test_http10_is_accepted_by_alpn(self):
        raw = Raw(self, alpn=("http/1.0",)).send(head("GET", "/v1/tables", version="1.0"))
        self.assertEqual((raw.response()[0], raw.reader.read()), (200, b""))

    def test_targets_that_are_not_paths(self):
        self.assertEqual(Raw(self).send(head("GET", "https://localhost/v1/tables")).response()[0], 200)
        for method, target in (("GET", "https://localhost"), ("OPTIONS", "*")):
            self.assert_problem(Raw(self).send(head(method, target)).response(), 404, "not-found")

    def test_grpc_over_http1_gets_a_hint_to_use_http2(self):
        response = Raw(self).send(head("POST", "/grpc.health.v1.Health/Check", "content-type: application/grpc")).response()
        self.assert_problem(response, 415, "unsupported-type")

    def test_a_scan_is_streamed_in_chunks(self):
        connection = self.client()
        response = self.request(connection, "HEAD", "/v1/tables/many/rows", headers=NDJSON)
        self.assertEqual((response.status, response.read()), (200, b""))
        response = self.request(connection, "GET", "/v1/tables/many/rows", headers=NDJSON)
        self.assertEqual(response.headers["transfer-encoding"], "chunked")
        self.assertEqual([json.loads(line)["k"] for line in response], list(range(2500)))

    def test_a_limited_scan_ends_with_its_cursor_as_a_trailer(self):
        path = "/v1/tables/many/rows?limit=1500"
        raw = Raw(self).send(head("GET", path, "accept: application/x-ndjson", "te: trailers", "connection: te, close"))
        name, cursor = raw.reader.read().decode().rpartition("\r\n0\r\n")[2].split()
        self.assertEqual(name, "fs-cursor:")
        self.assertEqual(cluster.call("GET", f"/v1/tables/many/rows?limit=1&cursor={cursor}").json["rows"][0]["k"], 1500)

    def test_a_default_nginx_passes_requests_and_gets_a_hint_to_enable_streams(self):
        proxy = self.nginx(settings="")
        response = self.request(proxy, "PUT", "/v1/tables/t/rows/4", '{"v":"a"}')
        self.assertEqual((response.status, response.read()), (201, b""))
        self.assertEqual(len(json.load(self.request(proxy, "GET", "/v1/tables/many/rows?limit=3000"))["rows"]), 2500)
        for path in ("/v1/tables/many/rows", "/v1/shards?watch=true"):
            response = self.request(proxy, "GET", path, headers=NDJSON)
            self.assertEqual(response.status, 400)
            self.assertIn("proxy_http_version 1.1", json.load(response)["detail"])


class ExpectContinue(Case):
    BODY = b'{"v":"continued"}'
    # The method, path, further headers, token and final status of requests that are rejected by their headers.
    REJECTED = (
        ("PUT", "/v1/tables/t/rows/5", {}, "wrong", 401), ("PUT", "/v1/nothing", {}, None, 404),
        ("POST", "/v1/tables/t/rows/5", {}, None, 405), ("PUT", "/v1/tables/t/rows/5", {"fs-timeout-ms": "soon"}, None, 400),
        ("PUT", "/v1/tables/t/rows/5", {"content-type": "text/csv"}, None, 415),
        ("PUT", "/v1/tables/t/rows/5", {"content-length": str(17 << 20)}, None, 413))
    # The router parses the body of the second request.
    ACCEPTED = (("PUT", "/v1/tables/t/rows/5", BODY), ("POST", "/v1/revocations", b'{"kind":"token","serial":"ab"}'))

    def test_http1(self):
        for method, path, body in self.ACCEPTED:
            raw = Raw(self).send(head(method, path, "expect: 100-continue", f"content-length: {len(body)}"))
            self.assertEqual(raw.response()[0], 100)
            self.assertEqual(raw.send(body).response()[0] // 100, 2)
        for method, path, headers, token, status in self.REJECTED:
            lines = [f"{name}: {value}" for name, value in {"content-length": 17, "expect": "100-continue", **headers}.items()]
            response = Raw(self).send(head(method, path, *lines, token=token)).response()
            self.assertEqual((response[0], response[1]["connection"]), (status, "close"))

    def test_java_clients_always_get_100_continue(self):
        lines = ("user-agent: Java-http-client/17.0.15", "expect: 100-continue", f"content-length: {len(self.BODY)}")
        raw = Raw(self).send(head("PUT", "/v1/tables/t/rows/5", *lines, token="wrong"))
        self.assertEqual(raw.response()[0], 100)
        self.assert_problem(raw.send(self.BODY).response(), 401, "unauthenticated")

    def test_http2(self):
        session = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="ascii"))
        session.initiate_connection()
        connection = frames.connect(cluster.ports[0], authority())
        self.addCleanup(connection.close)

        def begin(method, path, headers=None, token=None):
            stream = session.get_next_available_stream_id()
            session.send_headers(stream, {
                ":method": method, ":scheme": "https", ":authority": "localhost", ":path": path, "expect": "100-continue",
                "authorization": f"Bearer {token or cluster.token}", **(headers or {})}.items())
            return stream

        def next_status():
            while True:
                connection.sendall(session.data_to_send())
                data = connection.recv(1 << 16)
                self.assertTrue(data, "the connection stays open")
                for event in session.receive_data(data):
                    if isinstance(event, (h2.events.InformationalResponseReceived, h2.events.ResponseReceived)):
                        return int(dict(event.headers)[":status"])

        for method, path, headers, token, status in self.REJECTED:
            begin(method, path, headers, token)
            self.assertEqual(next_status(), status)
        for method, path, body in self.ACCEPTED:
            stream = begin(method, path)
            self.assertEqual(next_status(), 100)
            session.send_data(stream, body, end_stream=True)
            self.assertEqual(next_status() // 100, 2)


class FailedStreams(Case):
    def test_every_client_sees_an_error_when_the_table_is_dropped(self):
        create_table("dropped", rows=ROWS)
        path, headers = "/v1/tables/dropped/rows", {**NDJSON, "fs-timeout-ms": "120000"}
        command = [pypi.programs() / "python", pathlib.Path(__file__).with_name("read_stream.py"), cluster.url(1, path), authority(),
                   cluster.token]
        with subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env={**os.environ, "no_proxy": "*"}) as clients:
            self.assertEqual(clients.stdout.readline(), "paused\n")
            direct = self.request(self.client(), "GET", path, headers=headers)
            proxied = self.request(self.nginx(), "GET", path, headers=headers)
            self.assertEqual(cluster.call("DELETE", "/v1/tables/dropped?confirm=dropped").status, 204)
            results = json.loads(clients.communicate("\n", timeout=120)[0])
        self.assertEqual({name: result["error"] for name, result in results.items()}, {
            "httpx-http2": "RemoteProtocolError", "httpx-http1": "RemoteProtocolError", "requests": "ChunkedEncodingError",
            "urllib": "IncompleteRead"}, results)
        self.assertRaises(http.client.IncompleteRead, proxied.read)
        with self.assertRaises(http.client.IncompleteRead) as raised:
            direct.read()
        prefix, _, problem = raised.exception.partial.rpartition(b"\n")[2].partition(b" ")
        problem = json.loads(problem)
        self.assertEqual((prefix, problem["code"]), (b"error:", "table-not-found"))
        self.assertIn("cursor", problem)
        self.assertIn(problem["request_id"], cluster.log_end(1, lines=1000))

    def test_a_watch_is_aborted_when_its_token_is_revoked(self):
        serial = os.urandom(16).hex()
        headers = {"authorization": f"Bearer {cluster.make_token('admin', serial=serial)}", "fs-timeout-ms": "400"}
        watches = [self.request(connection, "GET", "/v1/shards?watch=true", headers=headers) for connection in (self.client(), self.nginx())]
        self.assertEqual(cluster.call("POST", "/v1/revocations", {"kind": "token", "serial": serial}).status, 204)
        for watch in watches:
            self.assertRaises(http.client.IncompleteRead, watch.read)


class SharedConnections(Case):
    """A proxy carries many users on one HTTP/2 connection, so one user's behaviour must not close it."""

    def setUp(self):
        self.connection = frames.Connection(cluster.ports[0], authority(), cluster.token)
        self.addCleanup(self.connection.close)
        self.streams = itertools.count(1, 2)

    def get(self, tokens):
        """Sends one request for each token, all at once, and returns the problem codes."""
        codes = {}
        for token in tokens:
            self.connection.token, stream = token, next(self.streams)
            self.connection.send(self.connection.headers(stream, "GET", "/v1/tables/t/rows/404"))
            codes[stream] = None
        while None in codes.values():
            found = self.connection.read(60)
            self.assertTrue(found and found[0] != frames.GOAWAY, "the connection stays open")
            if found[0] == frames.DATA and found[3]:
                self.connection.send(frames.frame(frames.WINDOW_UPDATE, 0, 0, len(found[3]).to_bytes(4, "big")))
                if found[2] in codes:
                    codes[found[2]] = json.loads(found[3])["code"]
        return list(codes.values())

    def cancel(self, streams):
        self.connection.send(*[frames.frame(frames.RST_STREAM, 0, stream, b"\0\0\0\x08") for stream in streams])

    def test_a_repeated_wrong_token_is_checked_once(self):
        wrong = cluster.make_token("stranger", key=cluster.make_key("stranger.key"))
        for token in (wrong, cluster.make_token("late", seconds=-3600)):
            before = cluster.metric(1, "filestore_tokens_verified_total")
            self.assertEqual(self.get([token] * 100), ["unauthenticated"] * 100)
            self.assertEqual(cluster.metric(1, "filestore_tokens_verified_total"), before + 1)
        self.assertEqual(self.get([cluster.token]), ["row-not-found"])

    def test_forged_tokens_are_throttled_while_new_users_are_served(self):
        signature, began = cluster.token.rpartition(".")[2], time.monotonic()
        for batch in range(10):
            forged = [f"fst1.{encode(os.urandom(30))}.{signature}" for _ in range(100)]
            self.assertEqual(self.get(forged + [cluster.make_token("admin")]), ["unauthenticated"] * 100 + ["row-not-found"])
        self.get([cluster.token])
        self.assertGreater(time.monotonic() - began, 0.99, "500 checks are the burst, and 500 more take a second")

    def test_cancelled_streams_are_throttled_while_others_are_served(self):
        began = time.monotonic()
        for _ in range(40):
            streams = list(itertools.islice(self.streams, 100))
            self.connection.send(*[self.connection.headers(stream, "PUT", "/v1/tables/t/rows/6", end=False) for stream in streams])
            self.cancel(streams)
        for _ in range(2):
            self.assertEqual(self.get([cluster.token]), ["row-not-found"])
        self.assertGreater(time.monotonic() - began, 0.99, "2000 resets are the burst, and 2000 more take a second")


class ConsoleFiles(Case):
    STATIC = pathlib.Path(__file__).resolve().parents[3] / "Sources/Console/Static"
    TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}

    def test_every_file_is_served_as_it_is_in_the_tree_without_credentials(self):
        files = {f"/console/{file.relative_to(self.STATIC)}": file for file in self.STATIC.rglob("*") if file.is_file()}
        connection = self.client()
        for path, file in {"/console": files["/console/index.html"], "/console/?a=b": files["/console/index.html"], **files}.items():
            connection.request("GET", path)
            response = connection.getresponse()
            self.assertEqual(response.read(), file.read_bytes(), f"{path} must be listed in console.c")
            self.assertEqual(response.headers.get_content_type(), self.TYPES[file.suffix])
            self.assertEqual(response.headers["x-content-type-options"], "nosniff")
            policy = dict(directive.split(" ", 1) for directive in response.headers["content-security-policy"].split("; "))
            self.assertEqual([policy[name] for name in ("default-src", "frame-ancestors", "script-src")], ["'none'", "'none'", "'self'"])

    def test_the_root_leads_to_the_console_without_credentials(self):
        connection = self.client()
        for method, path in ("GET", "/"), ("HEAD", "/"), ("GET", "/?next=//example.org"):
            connection.request(method, path)
            response = connection.getresponse()
            self.assertEqual((response.status, response.headers["location"], response.read()), (302, "/console", b""))

    def test_the_console_opens_nothing_else(self):
        for method, path, status in (("GET", "/console/../v1/tables", 404), ("GET", "/console/lib", 404), ("GET", "/console//app.js", 404),
                                     ("GET", "/consoles", 401), ("POST", "/console", 405), ("POST", "/", 405), ("HEAD", "/console", 200)):
            self.assertEqual(cluster.call(method, path, token=None).status, status, path)
