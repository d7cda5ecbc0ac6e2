"""The memory budget: its default, the size of an empty node, and nodes that run under a control group's limit."""

import contextlib
import json
import os
import random
import re
import subprocess
import sys
import threading
import time
import unittest

import marks
import postgres
from client import Client, Connections, Database, Problem
from cluster import FILESTORED, Cluster
from ledger import Ledger

NODES = (1, 2, 3)
MIB = 1 << 20
LIMIT = 256 * MIB
VALUE_BYTES = 4000
ROWS = 4 * LIMIT // VALUE_BYTES + 1
LEDGER = {"name": "t", "columns": [{"name": "k", "type": "text"}, {"name": "r", "type": "int64"}], "primary_key": ["k"]}
DATA = {"name": "data", "columns": [{"name": "k", "type": "int64"}, {"name": "v", "type": "text"}], "primary_key": ["k"]}


def read(path):
    with open(path) as file:
        return file.read()


def write(path, text):
    with open(path, "w") as file:
        file.write(str(text))


def value(key):
    return f"{key:08}" * (VALUE_BYTES // 8)


class ControlGroup:
    """A control group (v1 or v2) with a memory limit and no swap."""

    def __init__(self, name, limit):
        groups = dict(line.split(":", 2)[1:] for line in read("/proc/self/cgroup").splitlines())
        self.is_v1 = "memory" in groups
        # In v2, a group that has processes cannot delegate the controller, so the new group is a sibling.
        parent = "/sys/fs/cgroup/memory" + groups["memory"] if self.is_v1 else "/sys/fs/cgroup" + os.path.dirname(groups[""])
        self.path = f"{parent}/filestore-{os.getpid()}-{name}"
        os.mkdir(self.path)
        write(f"{self.path}/{'memory.limit_in_bytes' if self.is_v1 else 'memory.max'}", limit)
        swap = f"{self.path}/{'memory.swappiness' if self.is_v1 else 'memory.swap.max'}"
        if os.path.exists(swap):
            write(swap, 0)

    def command(self):
        """Returns the prefix that runs a command in the group."""
        return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', self.path]

    def kills(self):
        events = read(f"{self.path}/{'memory.oom_control' if self.is_v1 else 'memory.events'}")
        return int(dict(line.split() for line in events.splitlines())["oom_kill"])

    def remove(self):
        os.rmdir(self.path)


class MemoryCase(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("memory")
        for node in NODES:
            path = f"{self.cluster.path}/n{node}/config.yaml"
            write(path, "".join(line for line in read(path).splitlines(True) if not line.startswith("memory:")))

    def tearDown(self):
        self.cluster.destroy(keep=bool(os.environ.get("FS_KEEP")))


class DefaultBudget(MemoryCase):
    def default_with(self, files):
        """Returns the default of `memory` that a node derives if /sys/fs/cgroup contains exactly `files`."""
        if os.geteuid() != 0:
            self.skipTest("mounting needs root")
        script = "mount -t tmpfs none /sys/fs/cgroup && cd /sys/fs/cgroup && mkdir memory"
        script += "".join(f" && echo {text} >{name}" for name, text in files.items())
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-c", script + ' && exec "$@"', "sh", FILESTORED, "--check", "--config",
             f"{self.cluster.path}/n1/config.yaml"], check=True, capture_output=True, text=True)
        return next(line.split()[1] for line in done.stdout.splitlines() if line.startswith("memory:"))

    def test_the_default_follows_the_limit_of_cgroup_v2(self):
        self.assertEqual(self.default_with({"memory.max": LIMIT}), "224MiB")
        self.assertEqual(self.default_with({"memory.max": "max", "memory.high": 2 * LIMIT}), "448MiB")

    def test_an_empty_node_is_small(self):
        self.cluster.start()
        self.cluster.wait_ready()
        self.cluster.wait(lambda: len(os.listdir(f"{self.cluster.path}/n1/data/lane-0/log")) >= 5, "the log is preallocated")
        used = subprocess.run(["du", "-sm", f"{self.cluster.path}/n1/data"], check=True, capture_output=True, text=True)
        self.assertLess(int(used.stdout.split()[0]), 72)
        # File-backed memory depends on the build, so only anonymous memory is compared.
        status = dict(line.split(":", 1) for line in read(f"/proc/{self.cluster.processes[1].pid}/status").splitlines())
        self.assertLess(int(status["RssAnon"].split()[0]), 24 << 10)


@marks.full
@marks.alone
class HugePages(MemoryCase):
    scanner = None

    def mappings(self):
        """Returns the first node's mappings as (permissions, name, start address, kilobytes in anonymous huge pages)."""
        found = re.findall(r"^(\w+)-\w+ (\S+) \S+ \S+ \d+ *(.*)$(?s:.*?)^AnonHugePages: +(\d+)",
                           read(f"/proc/{self.cluster.processes[1].pid}/smaps"), re.M)
        return [(permissions, name, int(start, 16), int(huge)) for start, permissions, name, huge in found]

    def cpu_seconds(self):
        """Returns the CPU time of the first node's first lane."""
        pid = self.cluster.processes[1].pid
        fields = read(f"/proc/{pid}/task/{pid}/stat").rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def failed_allocations(self):
        return int(dict(line.split() for line in read("/proc/vmstat").splitlines())["thp_collapse_alloc_failed"])

    def keep_busy(self):
        """Sends scans to the first node until the test ends. They wait for no disk, and cost the node more than the client."""
        batch = {"operations": [{"op": "put", "table": "data", "key": key, "row": {"v": "v"}} for key in range(5000)]}
        self.cluster.wait(lambda: self.cluster.call("POST", "/v1/batch", batch).status == 200, "the table has rows")
        self.is_finished = threading.Event()
        connections = Connections(self.cluster)
        client = Client(connections, "data").using({"fs-read": "follower"})
        self.cluster.wait(lambda: client.call("GET", "/v1/tables/data/rows?limit=5000").json["rows"], "n1 has the rows")

        def scan():
            while not self.is_finished.is_set():
                with contextlib.suppress(ConnectionError, Problem):
                    client.call("GET", "/v1/tables/data/rows?limit=5000")
            connections.close()

        self.scanner = threading.Thread(target=scan)
        self.scanner.start()

    def tearDown(self):
        if self.scanner:
            self.is_finished.set()
            self.scanner.join()
        super().tearDown()

    def test_a_busy_node_has_its_heap_in_huge_pages_and_its_code_aligned(self):
        modes = "/sys/kernel/mm/transparent_hugepage/enabled"
        if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 1) or not os.path.exists(modes) or "[never]" in read(modes):
            self.skipTest("the kernel cannot collapse pages")
        for node in NODES:
            with open(f"{self.cluster.path}/n{node}/config.yaml", "a") as file:
                file.write("memory: 1GiB\n")
        self.cluster.start()
        self.cluster.wait_ready()
        self.assertEqual(self.cluster.call("POST", "/v1/tables", DATA).status, 201)
        self.keep_busy()
        failures = self.failed_allocations()
        # A node asks for huge pages after a second in which it has used 5 % of a core. On a loaded machine, not every second is one.
        busy_seconds = 0
        deadline = time.monotonic() + 600
        while not any(name == "[heap]" and huge > 0 for _, name, _, huge in self.mappings()):
            if busy_seconds == 30 and self.failed_allocations() > failures:
                self.skipTest("the kernel has no free huge page")
            self.assertLess(busy_seconds, 30, "the heap of a busy node gets huge pages")
            self.assertLess(time.monotonic(), deadline, "the node gets a tenth of a core")
            start, used = time.monotonic(), self.cpu_seconds()
            time.sleep(1)
            busy_seconds += self.cpu_seconds() - used > 0.1 * (time.monotonic() - start)
        # Whether the code gets huge pages also depends on the file system.
        code = [start for permissions, name, start, _ in self.mappings() if "x" in permissions and name == os.path.realpath(FILESTORED)]
        self.assertEqual([start % (2 * MIB) for start in code], [0])


@unittest.skipUnless(os.environ.get("FS_LONG"), "--long")
@marks.alone
class LimitedMemory(MemoryCase):
    last_success = 0

    def start(self, node):
        with open(f"{self.cluster.path}/n{node}/out", "ab") as log:
            self.cluster.processes[node] = subprocess.Popen(
                self.groups[node].command() + [FILESTORED, "--config", f"{self.cluster.path}/n{node}/config.yaml"],
                stdout=log, stderr=log)

    def check_alive(self):
        for node, group in self.groups.items():
            self.assertEqual(group.kills(), 0, f"n{node} was killed for lack of memory")

    def call(self, method, path, body=None):
        """Sends a request to any node, and retries it as the response advises. Fails if no request succeeds for 180 s.

        The nodes have memory for one of the largest requests at a time, and reject the others rather than queue them. So
        only the progress of all clients together is guaranteed. On a slow machine, such a request exceeds the default timeout.
        """
        began = time.monotonic()
        while True:
            self.check_alive()
            pause = 0.1
            try:
                response = self.cluster.call(method, path, body, {"fs-timeout-ms": "45000"}, node=random.choice(NODES))
                if response.status < 400:
                    self.last_success = time.monotonic()
                    return response
                pause = float(response.headers.get("retry-after", pause))
                self.assertNotEqual(response.json["retry"], "never", response.body)
                failure = response.body
            except (ConnectionError, subprocess.TimeoutExpired) as error:
                failure = error
            self.assertLess(time.monotonic(), max(began, self.last_success) + 180, failure)
            time.sleep(pause)

    def put(self, keys):
        self.call("POST", "/v1/batch", {"operations": [
            {"op": "put", "table": "data", "key": key, "row": {"v": value(key)}} for key in keys]})

    def look_up(self, keys):
        rows = self.call("POST", "/v1/lookup", {"table": "data", "keys": keys}).json["rows"]
        self.assertEqual([row and row["v"] for row in rows], [value(key) for key in keys])

    def scan(self):
        rows = self.call("GET", f"/v1/tables/data/rows?start={random.randrange(ROWS - 3000)}&limit=3000").json["rows"]
        self.assertTrue(rows and all(row["v"] == value(row["k"]) for row in rows))

    def get_many(self):
        """Reads random rows over 150 connections. Rejections are allowed."""
        node = random.choice(NODES)
        urls = "".join(self.cluster.url(node, f"/v1/tables/data/rows/{key}\n") for key in random.sample(range(ROWS), 2000))
        subprocess.run(
            ["h2load", "-n", "6000", "-c", "150", "-m", "8", "-T", "60", "-H", f"authorization: Bearer {self.cluster.token}", "-i", "-"],
            input=urls, text=True, stdout=subprocess.DEVNULL, check=True)

    def in_parallel(self, *tasks):
        failures = []

        def run(task):
            try:
                task()
            except Exception as error:
                failures.append(error)

        threads = [threading.Thread(target=run, args=(task,)) for task in tasks]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if failures:
            raise failures[0]

    def mixed_load(self):
        """Runs the largest requests of the API, on random keys, next to many small ones."""
        def keys(count):
            return random.sample(range(ROWS), count)

        def repeat(count, task):
            return lambda: [task() for _ in range(count)]

        self.in_parallel(
            *[repeat(2, lambda: self.put(keys(3800)))] * 3, *[repeat(8, lambda: self.put(keys(200)))] * 2,
            *[repeat(4, lambda: self.look_up(keys(3800)))] * 3, *[repeat(8, self.scan)] * 2, repeat(3, self.get_many))

    def test_nodes_survive_a_mixed_load_on_four_times_their_memory(self):
        try:
            self.groups = {node: ControlGroup(f"n{node}", LIMIT) for node in NODES}
        except OSError as error:
            self.skipTest(f"cannot create a control group: {error}")
        for node, group in self.groups.items():
            self.addCleanup(group.remove)
            self.start(node)
        self.cluster.wait_ready()
        self.assertEqual(self.cluster.metric(1, "filestore_memory_budget_bytes"), 224 * MIB)
        for table in (LEDGER, DATA):
            self.call("POST", "/v1/tables", table)
        with Ledger(self.cluster, [1]) as ledger:
            firsts = range(0, ROWS, 1000)
            self.in_parallel(*[
                lambda part=part: [self.put(range(first, min(first + 1000, ROWS))) for first in firsts[part::3]]
                for part in range(3)])
            self.mixed_load()
            # Recovery and catching up must fit too.
            self.cluster.kill(3)
            self.put(range(3800))
            self.start(3)
            self.mixed_load()
        self.cluster.wait_equal(1, 300)
        self.check_alive()
        self.assertEqual(ledger.missing(3), [])
        self.assertIn(ROWS, [replica["rows"] for replica in self.cluster.replicas(1)["n3"].values()])
        peaks = [int(read(f"/proc/{process.pid}/status").split("VmHWM:")[1].split()[0]) >> 10 for process in self.cluster.processes.values()]
        print(f"[peak resident memory: {json.dumps(peaks)} MiB] ", end="", file=sys.stderr)


class LargeValues(unittest.TestCase):
    def test_an_insert_of_computed_values_stays_within_the_budget(self):
        """The values take more than the whole budget, and their rows would fit into one batch. They are built from small parts."""
        cluster = Database(self.addCleanup, dict.fromkeys(NODES, {"FILESTORED_MEMORY": "256MiB"})).cluster
        with postgres.connect(cluster) as session:
            session.execute("create table documents (id int primary key, body text)")
            session.execute("""insert into documents select g, (select string_agg(repeat('x', 200 + n % 2), g::text) from generate_series(1, 5000) n)
                               from generate_series(1, 300) g""")
            self.assertEqual(session.execute("select count(*), max(length(body)) from documents where id > 298").fetchone(), (2, 1017497))
        status = dict(line.split(":", 1) for line in read(f"/proc/{cluster.processes[1].pid}/status").splitlines())
        self.assertLess(int(status["VmHWM"].split()[0]) << 10, LIMIT)
