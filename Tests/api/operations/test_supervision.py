"""What operators and supervisors rely on: probes at the limits and during a drain, the environment, logs and sd_notify."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import resource
import secrets
import selectors
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time
import unittest

import frames
import marks
from cluster import FILESTORED, FSCLUSTER, Cluster
from disk import Disk
from notify import NotifySocket

TABLE = {"name": "t", "columns": [{"name": "k", "type": "text"}, {"name": "v", "type": "text"}], "primary_key": ["k"]}
ROW = "/v1/tables/t/rows/a"
as_root = unittest.skipUnless(os.geteuid() == 0, "needs root")


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("supervision")
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.authority = f"{self.cluster.path}/ca/nodes.pem"
        self.config = f"{self.cluster.path}/n1/config.yaml"

    def start_with_table(self):
        self.cluster.start()
        self.cluster.wait_ready()
        self.assertEqual(self.cluster.call("POST", "/v1/tables", TABLE).status, 201)
        self.assertEqual(self.cluster.call("PUT", ROW, {"v": "x"}).status, 201)
        self.cluster.wait(lambda: self.cluster.call("GET", ROW, headers={"fs-read": "follower"}).status == 200, "n1 has the row")

    def start_alone(self, **variables):
        self.cluster.settings[1] = variables
        self.cluster.start(1)
        self.wait_alive()

    def wait_alive(self):
        self.cluster.wait(lambda: self.cluster.http1(1, "/healthz")[0] == 200, "n1 is alive")

    def fscluster(self, *arguments):
        return subprocess.run(
            [FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=120)

    def check(self, *flags, **variables):
        return subprocess.run(
            [FILESTORED, "--config", self.config, "--check", *flags], env={**os.environ, **variables}, capture_output=True,
            text=True)

    def log(self, node=1):
        return self.cluster.log_end(node, lines=100_000)

    def http2(self, node=1):
        connection = frames.Connection(self.cluster.ports[node - 1], self.authority, self.cluster.token)
        self.addCleanup(connection.close)
        return connection


class Reconnecting(threading.Thread):
    """Clients that connect, send `greeting` and nothing else, and reconnect as soon as they are disconnected."""

    def __init__(self, port, count, greeting=b""):
        super().__init__()
        self.port, self.count, self.greeting = port, count, greeting
        self.selector = selectors.DefaultSelector()
        self.is_done = False

    def connect(self):
        client = socket.create_connection(("127.0.0.1", self.port))
        with contextlib.suppress(ConnectionError):
            client.sendall(self.greeting)
        self.selector.register(client, selectors.EVENT_READ)

    def __enter__(self):
        for _ in range(self.count):
            self.connect()
        self.start()

    def run(self):
        while not self.is_done:
            for key, _ in self.selector.select(0.1):
                self.selector.unregister(key.fileobj).fileobj.close()
                self.connect()

    def __exit__(self, *_):
        self.is_done = True
        self.join()
        for key in self.selector.get_map().values():
            key.fileobj.close()
        self.selector.close()


class Limits(Case):
    def setUp(self):
        super().setUp()
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        self.context = ssl.create_default_context(cafile=self.authority)

    def client(self):
        """Opens a connection to n1 and reads a row. Returns the connection and the response."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.cluster.ports[0], context=self.context, timeout=60)
        self.addCleanup(connection.close)
        connection.request("GET", ROW, headers={"authorization": f"Bearer {self.cluster.token}", "fs-read": "follower"})
        response = connection.getresponse()
        response.body = response.read()
        return connection, response

    def fill(self, count):
        """Opens `count` connections, and returns those that were admitted."""
        def attempt(_=None):
            # On a busy machine, a slow handshake may be evicted.
            with contextlib.suppress(OSError):
                connection, response = self.client()
                return None if response.status == 429 else connection

        with concurrent.futures.ThreadPoolExecutor(1 + count // 100) as pool:
            admitted = [connection for connection in pool.map(attempt, range(count)) if connection]
        while connection := attempt():
            admitted.append(connection)
        return admitted

    def is_exhausted(self, limit):
        return self.cluster.metric(1, f'filestore_limit_exhausted{{limit="{limit}"}}') == 1

    def check_probes(self):
        """Like a kubelet, allows three attempts: a probe that gets no CPU for half a second may be evicted."""
        for path in ("/healthz", "/readyz", "/metrics"):
            for version in ("--http1.1", "--http2"):
                arguments = ("--fail", version, "--cacert", self.authority, self.cluster.url(1, path))
                self.assertTrue(any(self.cluster.curl(*arguments).returncode == 0 for _ in range(3)), (path, version))

    def operate(self, *arguments):
        """Runs fscluster against n1 alone. On a busy machine, its connection attempts may time out."""
        where = ["--endpoints", self.cluster.url(1, ""), "--ca", self.authority, "--token", self.cluster.token]
        for _ in range(3):
            done = subprocess.run([FSCLUSTER, *arguments, *where], capture_output=True, text=True, timeout=120)
            if "no connection within" not in done.stderr:
                break
        return done

    def check_reported(self, limit, advice):
        self.cluster.wait(lambda: self.is_exhausted(limit), f"{limit} is exhausted")
        status = self.operate("status", "--verbose")
        self.assertEqual(status.returncode, 3, status.stdout + status.stderr)
        self.assertRegex(" ".join(status.stdout.split()), f"n1: .*{advice}")

    def check_recovers(self, limit):
        self.cluster.wait(lambda: not self.is_exhausted(limit), f"{limit} is no longer exhausted")
        self.cluster.wait(lambda: self.operate("status").returncode == 0, "the cluster is healthy")
        self.assertEqual(self.client()[1].status, 200)

    def test_data_requests_beyond_the_limit_are_rejected_and_probes_are_not(self):
        self.cluster.settings[1] = {"FILESTORED_CONNECTIONS": "16"}
        self.start_with_table()
        clients = self.fill(20)
        self.assertEqual(len(clients), 16)
        self.check_probes()
        self.check_reported("connections", "raise `connections`")

        response = self.client()[1]
        problem = json.loads(response.body)
        self.assertEqual((problem["code"], problem["retry"]), ("overloaded", "later"))
        self.assertEqual((response.headers["connection"], response.headers["retry-after"]), ("close", "1"))
        connection = self.http2()
        connection.send(connection.headers(1, "GET", "/v1/shards?watch=true"))
        self.assertEqual(json.loads(connection.read_until(frames.DATA, 1)[3])["code"], "overloaded")
        self.assertIsNone(connection.read_until(frames.PING), "the connection is closed")

        connection = self.http2()
        connection.send(connection.headers(1, "GET", "/v1/cluster"))
        self.assertIn("health", json.loads(connection.read_until(frames.DATA, 1)[3]))
        for client in clients:
            client.close()
        self.check_recovers("connections")
        connection.send(connection.headers(3, "GET", ROW))
        self.assertEqual(json.loads(connection.read_until(frames.DATA, 3)[3])["v"], "x", "it has left the reserve")

    @marks.full
    def test_1100_clients_lock_out_neither_probes_nor_peers_nor_operators(self):
        cluster = self.cluster
        cluster.settings[1] = {"FILESTORED_CONNECTIONS": "1024"}
        self.start_with_table()
        self.assertEqual(len(self.fill(1100)), 1024)
        for count, greeting in ((500, b""), (76, b"\x16\x03\x01")):
            with Reconnecting(cluster.ports[0], count, greeting):
                self.check_probes()
                self.check_reported("connections", "raise `connections`")
        with Reconnecting(cluster.ports[0], 100):
            cluster.kill(2)
            cluster.start(2)
            cluster.wait(lambda: cluster.metric(2, 'filestore_links_open{peer="n1"}') == 1, "n2 is connected to n1")
            cluster.wait_ready()
            for command in (["members"], ["jobs"], ["drain", "n3"], ["remove", "n3", "--yes"]):
                done = self.operate(*command)
                self.assertEqual(done.returncode, 0, f"{command}: {done.stdout}{done.stderr}")

    @marks.full
    def test_unfinished_uploads_cannot_hold_the_whole_reserve(self):
        self.cluster.settings[1] = {"FILESTORED_CONNECTIONS": "16"}
        self.start_with_table()
        self.fill(20)
        for _ in range(64):
            # The rejected read authenticates the connection, and the upload keeps it open.
            with contextlib.suppress(OSError):
                connection = self.http2()
                connection.send(connection.headers(1, "PUT", ROW, end=False), connection.headers(3, "GET", ROW))
                connection.read_until(frames.DATA, 3)
        probe = ("--fail", "--max-time", "5", "--cacert", self.authority, self.cluster.url(1, "/healthz"))
        self.assertTrue(any(self.cluster.curl(*probe).returncode == 0 for _ in range(3)))

    @marks.full
    def test_silent_connections_give_way_to_clients(self):
        self.cluster.settings[1] = {"FILESTORED_CONNECTIONS": "1024"}
        self.start_with_table()
        with Reconnecting(self.cluster.ports[0], 1100):
            self.check_probes()
            self.cluster.wait(lambda: self.client()[1].status == 200, "a client is served", seconds=8)

    @marks.full
    def test_a_low_open_file_limit(self):
        self.start_with_table()
        self.cluster.stop(1)
        with open(f"{self.cluster.path}/n1/out", "ab") as log:
            self.cluster.processes[1] = subprocess.Popen(
                ["prlimit", "--nofile=256", FILESTORED, "--config", self.config, "--connections", "1024"], stderr=log)
        self.cluster.wait_ready()
        clients = self.fill(80)
        with Reconnecting(self.cluster.ports[0], 300):
            self.check_probes()
            self.check_reported("descriptors", "LimitNOFILE")
        self.assertNotIn("could not accept", self.log(), "the log always had descriptors left")
        for client in clients:
            client.close()
        self.check_recovers("descriptors")

    @marks.full
    def test_descriptors_run_out_after_startup(self):
        self.start_with_table()
        for _ in range(20):
            self.client()
        pid = self.cluster.processes[1].pid
        used = {int(name) for name in os.listdir(f"/proc/{pid}/fd")}
        first_free = min(set(range(len(used) + 1)) - used)
        before = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (max(first_free, len(used) - 5), before[1]))
        self.cluster.wait(lambda: self.client() and self.is_exhausted("descriptors"), "descriptors are exhausted")
        self.check_probes()
        resource.prlimit(pid, resource.RLIMIT_NOFILE, before)
        self.check_recovers("descriptors")

    def stall(self, streams):
        """Opens a connection that requests a large row on several streams, and never reads."""
        connection = self.http2()
        window = (1 << 30).to_bytes(4, "big")
        connection.send(frames.frame(frames.SETTINGS, 0, 0, b"\0\4" + window), frames.frame(frames.WINDOW_UPDATE, 0, 0, window))
        connection.send(*(connection.headers(1 + 2 * n, "GET", "/v1/tables/t/rows/large") for n in range(streams)))
        return connection

    @marks.full
    def test_connection_memory(self):
        self.cluster.settings[1] = {"FILESTORED_CONNECTIONS": "16"}
        self.start_with_table()
        self.assertEqual(self.cluster.call("PUT", "/v1/tables/t/rows/large", {"v": "x" * 1_000_000}).status, 201)
        stalled = [self.stall(8) for _ in range(6)]
        self.check_reported("connection-memory", "connection memory")
        self.check_probes()
        self.assertEqual(self.client()[1].status, 429)
        for connection in stalled:
            connection.close()
        self.check_recovers("connection-memory")

    @marks.full
    def test_watches(self):
        self.start_with_table()
        connections = [self.http2() for _ in range(8)]
        for number, one in enumerate(connections):
            # The share of one role is below the limit.
            one.token = self.cluster.make_user(f"watcher{number}")
            one.send(*(one.headers(1 + 2 * n, "GET", "/v1/shards?watch=true&table=t") for n in range(128)))
        self.check_reported("watches", "1024 watches")
        for one in connections:
            one.close()
        self.check_recovers("watches")

    @marks.full
    def test_backpressure_is_reported_only_if_it_lasts(self):
        self.start_with_table()
        # Unfinished uploads hold all the memory for request bodies.
        def upload(megabytes):
            connection = socket.create_connection(("127.0.0.1", self.cluster.ports[0]))
            connection = self.context.wrap_socket(connection, server_hostname="127.0.0.1")
            self.addCleanup(connection.close)
            with contextlib.suppress(OSError):
                connection.sendall(f"PUT {ROW} HTTP/1.1\r\nhost: x\r\ncontent-length: {megabytes << 20}\r\n\r\n".encode())
                connection.sendall(b" " * ((megabytes << 20) - 1))
            return connection

        def rejections():
            return self.cluster.metric(1, "filestore_http_overloaded_total")

        uploads = []
        while rejections() == 0:
            uploads.append(upload(4))
        time.sleep(2.5)
        self.assertNotIn("limit exhausted", self.log())

        stop = threading.Event()
        def keep_uploading():
            while not stop.wait(0.1):
                upload(4).close()

        thread = threading.Thread(target=keep_uploading)
        thread.start()
        try:
            self.check_reported("request-memory", "raise `memory`")
        finally:
            stop.set()
            thread.join()
        self.check_recovers("request-memory")


class Draining(Case):
    def hold_request(self, node):
        """Sends a read that waits for as long as there is no leader."""
        connection = self.http2(node)
        connection.send(connection.headers(1, "GET", ROW, [("fs-timeout-ms", "100000")]))
        self.cluster.wait(lambda: self.cluster.metric(node, "filestore_http_requests_pending") == 1, "the read waits")

    def test_probes_are_answered_on_new_connections(self):
        cluster = self.cluster
        cluster.start()
        cluster.wait_ready()
        # A read waits for the table's only replica, which keeps another node draining.
        self.assertEqual(cluster.call("POST", "/v1/tables", {**TABLE, "replicas": 1}).status, 201)
        holder = cluster.leader_of("t")
        node = holder % 3 + 1
        cluster.pause(holder)
        self.hold_request(node)
        cluster.stop(node, wait=False)
        cluster.wait(lambda: "draining" in self.log(node), "the node is draining")
        self.assertEqual(cluster.call("GET", "/healthz", token=None, node=node).status, 200)
        status, body = cluster.http1(node, "/readyz")
        self.assertEqual((status, json.loads(body)["code"]), (503, "draining"))
        self.assertEqual(cluster.call("PUT", ROW, {}, node=node).code, "draining")
        cluster.resume(holder)
        self.assertEqual(cluster.processes[node].wait(60), 0)

    @marks.full
    def test_a_drain_ends_without_a_quorum(self):
        self.start_alone()
        self.hold_request(1)
        self.cluster.stop(1)
        self.assertIn("requests cannot finish without a quorum", self.log())

    @marks.full
    def test_a_node_that_is_elected_while_draining_does_not_wait_for_the_timeout(self):
        cluster = self.cluster
        self.start_with_table()
        # n2 misses a write, so only n1 can win the election that ends n1's wait.
        cluster.kill(2)
        cluster.wait(lambda: cluster.call("PUT", ROW, {"v": "y"}).status == 200, "n1 and n3 accept a write")
        cluster.wait(lambda: cluster.call("POST", "/v1/tables", {**TABLE, "name": "u"}).status in (201, 409), "a table is created")
        cluster.kill(3)
        cluster.wait(lambda: cluster.http1(1, "/readyz")[0] == 503, "n1 has no leader")
        self.hold_request(1)
        cluster.start(2)
        cluster.stop(1)
        self.assertNotIn("drain timed out", self.log())

    @marks.full
    def test_the_loss_and_the_return_of_the_quorum_are_logged_once(self):
        cluster = self.cluster
        self.start_with_table()
        time.sleep(1.5)
        cluster.kill(2, 3)
        cluster.wait(lambda: "quorum lost" in self.log(), "the loss is logged")
        time.sleep(2.5)
        cluster.start(2)
        cluster.wait(lambda: "quorum restored" in self.log(), "the return is logged")
        time.sleep(1.5)
        self.assertEqual(re.findall("quorum (lost|restored)", self.log()), ["lost", "restored"])


class Containers(Case):
    def test_service_links_are_ignored_and_typos_are_not(self):
        links = {}
        for name in ("FILESTORED", "FILESTORED_PEERS", "FILESTORED_LOG_2"):
            links.update({
                f"{name}_SERVICE_HOST": "10.0.0.1", f"{name}_SERVICE_PORT": "7101", f"{name}_SERVICE_PORT_HTTPS_API": "7101",
                f"{name}_PORT": "tcp://10.0.0.1:7101", f"{name}_PORT_7101_TCP": "tcp://10.0.0.1:7101",
                f"{name}_PORT_7101_TCP_ADDR": "10.0.0.1", f"{name}_PORT_53_UDP_PROTO": "udp", f"{name}_NAME": "/web/db",
                f"{name}_ENV_PATH": "/bin"})
        done = self.check(**links)
        self.assertEqual(done.returncode, 0, done.stderr)
        done = self.check(FILESTORED_MEMROY="1GiB", FILESTORED_PORT="7102", FILESTORED_NAME="n1", FILESTORED_SERVICE="x")
        self.assertEqual((done.returncode, done.stderr.count("unknown setting")), (2, 4), done.stderr)
        self.assertIn("did you mean `FILESTORED_MEMORY`?", done.stderr)

    def test_every_setting_has_a_flag(self):
        for setting in re.findall(r"^([a-z-]+):", self.check().stdout, re.M):
            self.assertIn(f"flag --{setting}: `{setting}`", self.check(f"--{setting}", "").stderr)
        self.assertRegex(subprocess.check_output([FILESTORED, "--version"], text=True), r"^\d+\.\d+\.\d+(-dev)?\n$")

    def master_key(self, mode):
        path = f"{self.cluster.directory}/master.key"
        with open(path, "w") as file:
            file.write(secrets.token_hex(32))
        os.chmod(path, mode)
        return path

    def test_key_files_may_be_shared_with_the_group_only(self):
        for mode, code in ((0o440, 0), (0o640, 0), (0o660, 0), (0o644, 1), (0o602, 1)):
            self.assertEqual(self.check("--encryption-key-file", self.master_key(mode)).returncode, code, oct(mode))
        os.chmod(f"{self.cluster.path}/n1/node.key", 0o440)
        self.start_alone(FILESTORED_ENCRYPTION_KEY_FILE=self.master_key(0o440))
        self.assertNotIn("readable by other users", self.log())

    def rotate_log(self, path):
        os.rename(path, path + ".1")
        self.cluster.processes[1].send_signal(signal.SIGHUP)
        self.cluster.wait(lambda: os.path.getsize(path) > 0, "the log is reopened")

    def test_sighup_reopens_a_json_log_without_adding_a_data_key(self):
        path = f'{self.cluster.directory}/a "log"'
        self.start_alone(
            FILESTORED_LOG=f"info:{path}", FILESTORED_LOG_FORMAT="json", FILESTORED_ENCRYPTION_KEY_FILE=self.master_key(0o600))
        self.rotate_log(path)
        self.assertEqual(self.cluster.metric(1, "filestore_data_keys"), 1)
        os.rename(path, path + ".2")
        os.mkdir(path)
        self.cluster.processes[1].send_signal(signal.SIGHUP)
        self.cluster.stop(1)
        with open(path + ".1") as first, open(path + ".2") as second:
            before, after = ({line["message"]: line for line in map(json.loads, file)} for file in (first, second))
        self.assertEqual((before["listening"]["level"], before["listening"]["node"]), ("info", "n1"))
        self.assertRegex(before["listening"]["time"], r"^\d{4}-\d\d-\d\dT[\d:.]+Z$")
        self.assertIn(path, after["could not reopen the log"]["reason"])
        self.assertIn("stopped", after)

    def test_sighup_reopens_redirected_standard_error(self):
        self.start_alone()
        self.rotate_log(f"{self.cluster.path}/n1/out")

    @marks.full
    @as_root
    def test_as_the_first_process_of_a_container(self):
        # The shell leaves a child to the node, which has to reap it.
        script = f"sleep 1000 & exec {FILESTORED} --config {self.config} --log error"
        parent = self.cluster.processes[1] = subprocess.Popen(["unshare", "--pid", "--kill-child", "sh", "-c", script])

        def children(pid):
            return subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True).stdout.split()

        self.wait_alive()
        node = int(children(parent.pid)[0])
        os.kill(int(children(node)[0]), signal.SIGKILL)
        self.cluster.wait(lambda: not children(node), "the orphan is reaped", seconds=10)
        os.kill(node, signal.SIGTERM)
        self.assertEqual(parent.wait(60), 0)

    @marks.full
    @as_root
    def test_a_data_directory_that_is_a_mount_point(self):
        cluster, data = self.cluster, f"{self.cluster.path}/n1/data"
        self.start_with_table()
        cluster.kill(1)
        shutil.rmtree(data)
        disk = Disk(data, 2048)
        self.addCleanup(disk.destroy)
        self.addCleanup(self.fscluster, "stop", "--force")
        self.assertIn("is empty", self.check().stderr)
        cluster.wait(lambda: '"down"' in cluster.call("GET", "/v1/nodes", node=2).body.decode(), "n1 is down")
        done = self.fscluster("join", "--name", "n1", "--until", "voting")
        self.assertEqual(done.returncode, 0, done.stderr)
        cluster.wait(lambda: cluster.call("GET", ROW).status == 200, "n1 serves")
        self.assertIn("lost+found", os.listdir(data))


class Notifications(Case):
    def test_readiness_reload_and_stop_are_reported(self):
        with NotifySocket(f"{self.cluster.directory}/notify") as manager:
            self.cluster.settings[1] = {"NOTIFY_SOCKET": manager.name, "WATCHDOG_USEC": "1000", "WATCHDOG_PID": "1"}
            self.cluster.start(1)
            seen = manager.wait_for("READY=1")
            self.assertEqual(seen, ["STATUS=Recovering", "STATUS=Waiting for a quorum"])
            self.assertEqual(self.cluster.http1(1, "/healthz")[0], 200)
            self.cluster.start(2)
            seen += manager.wait_for("STATUS=Serving")
            self.cluster.processes[1].send_signal(signal.SIGHUP)
            seen += manager.wait_for("RELOADING=1")
            self.assertRegex(manager.wait_for("READY=1")[0], r"^MONOTONIC_USEC=\d+$")
            self.cluster.stop(1)
            seen += manager.wait_for("STOPPING=1")
            self.assertNotIn("WATCHDOG=1", seen, "the watchdog is another process's")

    def test_pings_stop_while_the_process_is_stopped(self):
        with NotifySocket(f"@filestore-test-{os.getpid()}") as manager:
            self.start_alone(NOTIFY_SOCKET=manager.name, WATCHDOG_USEC="150000")
            for _ in range(3):
                manager.wait_for("WATCHDOG=1")
            self.cluster.pause(1)
            os.waitid(os.P_PID, self.cluster.processes[1].pid, os.WSTOPPED)
            while manager.next(0):
                pass
            self.assertIsNone(manager.next(0.5))
            self.cluster.resume(1)
            manager.wait_for("WATCHDOG=1")

    def test_readiness_is_reported_to_a_socket_that_appears_late(self):
        path = f"{self.cluster.directory}/notify"
        self.start_alone(NOTIFY_SOCKET=path)
        with NotifySocket(path) as manager:
            manager.wait_for("READY=1")
        self.assertEqual(self.log().count("could not notify"), 1)
