"""Measures the CPU time per transaction of each thread of a saturated cluster, to tell how far its throughput would grow with cores.

    capacity     CPU time of PostgreSQL's primary / that of FileStore's busiest thread. If each thread had a core, the cluster
                 would match a PostgreSQL with this many cores. Higher is better
    cost         CPU time of all FileStore's nodes / that of PostgreSQL's primary and its two standbys. Lower is better
    commands     Raft commands per transaction. The reference is 0 for a read and 1 for a write; the ratio is (1 + value) / (1 + reference)
    oracle       requests that the timestamp oracle answered, per transaction
    busiest      the node and the name of the busiest thread, and whether that node has the oracle
    throughput   FileStore's transactions per second / PostgreSQL's, on this machine, whose cores all processes share

    workload     point: a select by key. tpcb: TPC-B with 1,200 branches. tpcc: simplified new-orders and payments of TPC-C, half each,
                 with foreign keys and 12 warehouses; 1 % of the lines and 15 % of the payments involve another warehouse

    layout          nodes   lanes   clients      shards
    one-lane        3       1       on n1        one, which n1 leads. In the first four layouts, n1 also leads the system shard
    lanes           3       8       on n1        the same. The sessions are spread over the lanes
    any-node        3       1       all nodes    the same
    detached        3       1       on n1        the same, but the workload's largest table has its own shard, which n2 leads
    partitioned-3   3       1       all nodes    as the cluster and its balancer choose. All tables except `item` have 12 hash
    partitioned-6   6       1       all nodes    partitions, and are created with filestore.shard_by = 'partition'
    partitioned-12  12      1       all nodes    the same, with twice the partitions, branches, warehouses and clients, also in PostgreSQL.
    partitioned-3x8 3       8       all nodes    These two run only with --layout

24 clients of pgbench run prepared statements at read committed, and each transaction picks any branch or warehouse. There is no TLS,
busy polling or result cache, and the files are in memory. PostgreSQL 15 waits for one of its standbys, and has no partitions.
Nothing is subtracted, not even idle work. Other load on the machine changes the batching and thus the times, so use a quiet one.
Errors 40001 and 40P01 are retried and counted. Any other error, a wrong sum or a lost transaction fails the layout (exit status 1).
The SQL is in capacity.sql. Needs the Debian package postgresql-15 and 4 GB in /dev/shm.
"""

import collections
import contextlib
import glob
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster import LocalCluster, NotReady, free_ports, retry

from harness import filestore, postgres
from harness import options as common
from harness.failures import Failed
from harness.machine import DIES_WITH_PARENT
from harness.measurements import compared, json_line, number
from harness.testbed import Testbed, output_of, say

# The kernel may share the cores equally between sessions, so each server of either kind gets its own.
LAUNCHER = ("setsid", *DIES_WITH_PARENT)
CLIENTS_PER_PARTITION, REPLICAS, SYSTEM_SHARD = 2, 3, 1
WARM_UP_SECONDS, BALANCING_SECONDS = 3, 45
SQL = dict(re.findall(r"^-- section: (.+?)\n(.*?)(?=^--|\Z)", Path(__file__).resolve().with_suffix(".sql").read_text(), re.M | re.S))

Schema = collections.namedtuple("Schema", "name ids_per_partition largest_table")
Workload = collections.namedtuple("Workload", "schema scripts commits")
Layout = collections.namedtuple("Layout", "nodes lanes client_nodes is_detached is_partitioned partitions", defaults=(3, 1, 1, False, False, 12))
# All numbers but the rate are per transaction, and times are in microseconds. `thread` names the busiest one.
Sample = collections.namedtuple("Sample", "rate nodes busiest thread commands oracle retries")
BANK, SHOP = Schema("bank", 100, "accounts"), Schema("shop", 1, "order_line")
WORKLOADS = {"point": Workload(BANK, ["point"], 0), "tpcb": Workload(BANK, ["tpcb"], 1),
             "tpcc": Workload(SHOP, ["new-order", "payment"], 1)}
LAYOUTS = {"one-lane": Layout(), "lanes": Layout(lanes=8), "any-node": Layout(client_nodes=3), "detached": Layout(is_detached=True),
           "partitioned-3": Layout(client_nodes=3, is_partitioned=True), "partitioned-6": Layout(6, client_nodes=6, is_partitioned=True)}
LARGE_LAYOUTS = {"partitioned-12": Layout(12, client_nodes=12, is_partitioned=True, partitions=24),
                 "partitioned-3x8": Layout(lanes=8, client_nodes=3, is_partitioned=True, partitions=24)}


def read_all(pattern):
    """Yields the path and the text of the files in /proc whose process or thread still exists."""
    for path in glob.glob(pattern):
        with contextlib.suppress(OSError):
            yield path, Path(path).read_text(errors="replace")


class Servers:
    """A running cluster of either kind. Its subclasses have `environment`, `arrange`, `counter` and `describe`."""

    def __init__(self, testbed, layout, processes):
        self.directory = testbed.directory
        self.layout = layout
        self.processes = processes

    def sql(self, script, *arguments):
        return output_of("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", *arguments, env=self.environment(0), input=script, seconds=600)

    def load(self, schema, ids):
        def create(match):
            count = self.layout.partitions
            partitions = (f"create table {match[2]}_{k} partition of {match[2]} for values with (modulus {count}, remainder {k});"
                          for k in range(count))
            return "\n".join([match[0], *partitions]) if self.layout.is_partitioned else match[1] + ";"

        script = re.sub(r"(create table (\w+) [^;]*) partition by hash \(\w+\);", create, SQL[f"{schema.name} schema"])
        if self.layout.is_partitioned:
            script = "set filestore.shard_by = 'partition';" + script
        self.sql(script, "-v", f"ids={{{','.join(map(str, ids))}}}")

    def written(self, schema):
        """Checks the sums, and returns the number of transactions that have written."""
        is_consistent, count = self.sql(SQL[f"{schema.name} check"]).split("|")
        if is_consistent != "t":
            raise Failed(f"the sums of the {schema.name} check are wrong")
        return int(count)

    def clocks(self):
        """Returns the time, and the CPU seconds of each node and of each thread. A node includes its children and its ended threads."""
        nodes = dict.fromkeys((process.pid for process in self.processes), 0)
        for _, text in read_all("/proc/[0-9]*/stat"):
            fields = text.rpartition(") ")[2].split()
            for pid in nodes.keys() & {int(text.split()[0]), int(fields[1])}:
                nodes[pid] += sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
        threads = {path: int(text.split()[0]) / 1e9 for pid in nodes for path, text in read_all(f"/proc/{pid}/task/*/schedstat")}
        return time.time(), list(nodes.values()), threads


class Postgres(Servers):
    SETTINGS = {"shared_buffers": "512MB", "max_wal_size": "4GB", "jit": False}

    def __init__(self, testbed, layout):
        self.servers = postgres.Postgres(testbed, self.SETTINGS, locale="C.UTF-8", launcher=LAUNCHER).servers
        super().__init__(testbed, layout, [server.process for server in self.servers])

    def environment(self, node):
        return self.servers[node].sql_environment()

    def ids(self, schema):
        """Returns the lowest ids that fill all partitions equally. FileStore has the same hash function."""
        count = self.layout.partitions
        return sorted(map(int, self.sql(f"""create temporary table hashed (id integer) partition by hash (id);
            select id from generate_series(0, {count - 1}) k, lateral (select id from generate_series(1, 5000) id
              where satisfies_hash_partition('hashed'::regclass, {count}, k, id) limit {schema.ids_per_partition}) ids""").split()))

    def arrange(self, _):
        self.sql("vacuum")

    def counter(self, _):
        return 0

    def describe(self, _):
        return None


class FileStore(Servers):
    def __init__(self, testbed, layout):
        settings = ["--cores", str(layout.lanes), "--memory", "2GiB", "--busy-poll", "off", "--session-lanes", "spread", "--auto-analyze", "off",
                    *([] if layout.is_partitioned else ["--balance", "off"])]
        self.cluster = LocalCluster("capacity", [free_ports(1)[0] for _ in range(layout.nodes)], launcher=LAUNCHER, is_secure=False, arguments=settings,
                                    programs=filestore.programs(), directory=testbed.new_directory("filestore"))
        self.cluster.start()
        testbed.callback(self.cluster.kill_all)
        processes = [testbed.processes.watch(f"n{node}", process, self.cluster.log_path(node)) for node, process in self.cluster.processes.items()]
        super().__init__(testbed, layout, processes)
        # The first table creates the database's shard.
        create = ["psql", "-Xc", "create table if not exists first (a integer)"]
        retry("start FileStore", lambda: subprocess.run(create, env=self.environment(0), capture_output=True, check=False).returncode == 0)
        self.arrange(None)

    def environment(self, node):
        return {**self.cluster.sql_environment(node + 1), "PGOPTIONS": "-c enable_result_cache=off"}

    def call(self, path, body=None):
        return retry(f"call {path}", lambda: json.loads(self.cluster.fetch(f"/v1/{path}", body) or "true"))

    def counter(self, pattern):
        """Returns the sum over all nodes of the metrics whose names match."""
        pages = (retry("read the metrics", lambda: self.cluster.fetch("/metrics", node=node)) for node in self.cluster.processes)
        values = re.findall(rf"^filestore_{pattern}_total (\S+)$", "\n".join(pages), re.M)
        if not values:
            raise Failed(f"no metric matches {pattern}")
        return sum(map(float, values))

    def describe(self, thread):
        """Names a thread, given the path of a file in its folder in /proc."""
        node = f"n{[process.pid for process in self.processes].index(int(thread.split('/')[2])) + 1}"
        name = Path(thread).with_name("comm").read_text().strip()
        return f"{node} {name}" + (" (oracle's node)" if self.call("cluster")["leader"] == node else "")

    def shard(self, table):
        return self.call(f"shards?table={table}")["shards"][0]["id"]

    def leaders(self):
        """Returns the number of shards that each node leads, without the system shard."""
        leaders = list({shard["id"]: shard["leader"] for shard in self.call("shards")["shards"]}.values())
        return [leaders.count(f"n{node + 1}") for node in range(self.layout.nodes)]

    def is_balanced(self):
        jobs, leaders = self.call("jobs"), self.leaders()
        return not jobs["jobs"] and jobs["balanced"] and max(leaders) - min(leaders) <= 1

    def arrange(self, schema):
        """Puts the shards and their leaders where the layout has them, or waits for the balancer."""
        if self.layout.is_partitioned:
            deadline = time.monotonic() + BALANCING_SECONDS
            while not (is_balanced := self.is_balanced()) and time.monotonic() < deadline:
                time.sleep(0.5)
            if not is_balanced:
                say(f"not balanced after {BALANCING_SECONDS} s; the nodes lead {self.leaders()} shards")
            return
        database = self.shard("pg_catalog.catalog")
        wanted = {SYSTEM_SHARD: "n1", database: "n1"}
        if schema and self.layout.is_detached:
            if self.shard(schema.largest_table) == database:
                job = self.call(f"shards/{database}/detach", {"table": schema.largest_table})
                retry(f"detach {schema.largest_table}", lambda: self.call(f"jobs/{job['id']}")["state"] == "done")
            wanted[self.shard(schema.largest_table)] = "n2"
        for shard, node in wanted.items():
            self.call(f"shards/{shard}/leader", {"to": node})


@contextlib.contextmanager
def started(kind, layout, options):
    with Testbed(options) as testbed:
        try:
            yield kind(testbed, layout)
        except (Failed, NotReady):
            # A server that has exited is the likely cause.
            testbed.processes.check()
            raise


def element(values, first=0):
    """Returns an expression of pgbench for values[:n - first]. It has no arrays, so this is a binary search."""
    if len(values) == 1:
        return str(values[0])
    half = len(values) // 2
    return f"case when :n < {first + half} then {element(values[:half], first)} else {element(values[half:], first + half)} end"


def pgbench_script(name, ids):
    text = SQL[name].replace("TEN_LINES\n", SQL["line"] * 10).replace("ANY_ID", element(ids))
    text = text.replace("OTHER_ID", element(ids).replace(":n", f"(:n + :distance) % {len(ids)}"))
    return f"\\set n random(0, {len(ids) - 1})\n\\set distance random(1, {len(ids) - 1})\n{text}"


def saturate(servers, workload, ids, seconds):
    """Returns the clocks at both ends of the measurement, the time of each commit including the warm-up, and the number of retries."""
    with tempfile.TemporaryDirectory(dir=servers.directory) as directory, contextlib.ExitStack() as stack:
        for name in workload.scripts:
            Path(directory, name).write_text(pgbench_script(name, ids))
        count = CLIENTS_PER_PARTITION * servers.layout.partitions // servers.layout.client_nodes
        command = [f"{postgres.PROGRAMS}/pgbench", "-n", "-M", "prepared", "-c", str(count),
                   "-T", str(WARM_UP_SECONDS + seconds), "--max-tries=0", "--log", *(f"--file={name}" for name in workload.scripts)]
        clients = []
        for node in range(servers.layout.client_nodes):
            clients.append(subprocess.Popen(command, env=servers.environment(node), cwd=directory, text=True, stdout=subprocess.DEVNULL,
                                            stderr=subprocess.PIPE))
            stack.callback(clients[-1].kill)
        time.sleep(WARM_UP_SECONDS - 0.3)  # so that the clients outlast the measurement
        first = servers.clocks()
        time.sleep(seconds)
        last = servers.clocks()
        for client in clients:
            errors = client.communicate(timeout=120)[1]
            if client.returncode != 0:
                raise Failed(f"pgbench failed: {errors[:1500]}")
        commits, retries = [], 0
        for log in Path(directory).glob("pgbench_log.*"):
            for _, _, latency, _, second, microsecond, retried in map(str.split, log.read_text().splitlines()):
                retries += int(retried)
                if latency.isdigit():  # otherwise the time ran out before a retry
                    commits.append(int(second) + int(microsecond) / 1e6)
        return first, last, commits, retries


def measure(servers, workload, ids, seconds):
    """Starts again if a leader has moved, because two threads have then shared the work of one."""
    for _ in range(3):
        servers.arrange(workload.schema)
        written = servers.written(workload.schema)
        elections, applied = servers.counter("leader_changes"), servers.counter("(?:internal_)?commands_applied")
        asked = servers.counter("oracle_requests")
        (start, nodes_before, threads_before), (end, nodes, threads), commits, retries = saturate(servers, workload, ids, seconds)
        commands = (servers.counter("(?:internal_)?commands_applied") - applied) / REPLICAS
        requests = servers.counter("oracle_requests") - asked
        if (found := servers.written(workload.schema) - written) != len(commits) * workload.commits:
            raise Failed(f"{len(commits) * workload.commits} transactions have committed writes, but the tables show {found}")
        count = sum(start <= commit < end for commit in commits)
        if count and servers.counter("leader_changes") == elections:
            busiest, thread = max((used - threads_before.get(thread, 0), thread) for thread, used in threads.items())
            return Sample(count / (end - start), [(after - before) * 1e6 / count for before, after in zip(nodes_before, nodes)],
                          busiest * 1e6 / count, servers.describe(thread), commands / len(commits), requests / len(commits),
                          retries / len(commits))
        say("a leader has moved or nothing has committed; measuring again")
    raise Failed(f"every attempt to measure {workload.scripts[0]} was disturbed")


def measure_all(servers, names, ids, seconds):
    """Yields the name and the sample of each workload."""
    for schema in dict.fromkeys(WORKLOADS[name].schema for name in names):
        servers.load(schema, ids[schema])
    for name in names:
        yield name, measure(servers, WORKLOADS[name], ids[WORKLOADS[name].schema], seconds)


def report(place, name, ours, theirs, leaders, as_json):
    figures = {"capacity": (1e6 / ours.busiest, "transactions/CPU second of the busiest thread", "postgres", 1e6 / theirs.nodes[0]),
               "cost": (sum(ours.nodes), "CPU microseconds/transaction", "postgres", sum(theirs.nodes)),
               "commands": (ours.commands, "commands/transaction", "design", WORKLOADS[name].commits),
               "throughput": (ours.rate, "transactions/s", "postgres", theirs.rate)}
    ratios = {}
    for figure, (value, unit, reference, reference_value) in figures.items():
        ratios[figure] = (1 + value) / (1 + reference_value) if figure == "commands" else value / reference_value
        if as_json:
            details = {"ratio": number(ratios[figure]), "retries": round(ours.retries, 4), "nodes": [round(each, 1) for each in ours.nodes],
                       "leaders": leaders, "busiest": ours.thread, "oracle": round(ours.oracle, 2)}
            print(json_line(f"capacity/{place}/{name}/{figure}", compared(value, unit, reference, reference_value) | details))
    if not as_json:
        print(f"{place:15} {name:5}  capacity {ratios['capacity']:5.2f} ({theirs.nodes[0]:4.0f} / {ours.busiest:4.0f} µs)"
              f"  cost {ratios['cost']:5.2f} ({sum(ours.nodes):5.0f} / {sum(theirs.nodes):4.0f} µs)  commands {ours.commands:5.2f}"
              f"  throughput {ratios['throughput']:4.2f} ({ours.rate:5.0f}/s)  retries {ours.retries:.1%}  leaders {leaders}"
              f"  oracle {ours.oracle:.2f}  busiest {ours.thread}")
    sys.stdout.flush()


def add_arguments(parser):
    common.add_common(parser, "/dev/shm")
    common.add_seconds(parser, 10)
    parser.add_argument("--only", action="append", choices=WORKLOADS)
    parser.add_argument("--layout", action="append", choices=LAYOUTS | LARGE_LAYOUTS)


def run(options):
    names = options.only or list(WORKLOADS)
    layouts = {place: (LAYOUTS | LARGE_LAYOUTS)[place] for place in options.layout or LAYOUTS}
    ids, references = {}, {}
    for partitions in sorted({layout.partitions for layout in layouts.values()}):
        with started(Postgres, Layout(partitions=partitions), options) as reference:
            ids[partitions] = {schema: reference.ids(schema) for schema in (BANK, SHOP)}
            references[partitions] = dict(measure_all(reference, names, ids[partitions], options.seconds))
    failures = []
    for place, layout in layouts.items():
        try:
            with started(FileStore, layout, options) as cluster:
                for name, sample in measure_all(cluster, names, ids[layout.partitions], options.seconds):
                    report(place, name, sample, references[layout.partitions][name], cluster.leaders(), options.json)
        except (Failed, NotReady) as failure:
            failures.append(f"{place}: {failure}")
    if failures:
        raise Failed("\n".join(failures))
