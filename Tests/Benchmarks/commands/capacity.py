"""Measures how throughput grows with nodes and lanes, by giving each lane a slow core of its own.

The kernel limits each lane to a tenth of a core, as if it ran on a slow machine. Twelve lanes then fit into two cores, and all are saturated.

    capacity     transactions per second / those of a PostgreSQL primary with one such core. Its two standbys have their own. Higher is better
    efficiency   capacity / the lanes of all nodes. Three PostgreSQL servers have 0.33
    all nodes    the CPU time of all nodes for one transaction
    busy         the share of its quota that the least and the most busy lane have used

    workload     point: a select by key. tpcb: TPC-B with 100 branches in each partition. tpcc: simplified new-orders and payments of TPC-C,
                 half each, with foreign keys and 8 warehouses in each partition; 1 % of the lines and 15 % of the payments involve another one

    layout       nodes   lanes   clients      shards
    one-lane     3       1       on n1        one, with the data of 12 partitions. n1 leads it and the system shard
    any-node     3       1       all nodes    the same
    lanes-4      3       4       on n1        the same. The sessions are spread over the lanes
    groups-3     3       1       all nodes    as the balancer chooses. All tables except `item` have two hash partitions for each lane,
    groups-6     6       1       all nodes    and each remainder has a colocation group
    groups-12    12      1       all nodes    the same
    groups-3x4   3       4       all nodes    the same

Each lane with clients has 32 of pgbench, and PostgreSQL has 16. They run prepared statements at read committed, and each transaction picks any
branch or warehouse. They first run at full speed, so that their plans are warm. A node's other threads share the quota of its lanes.
There is no TLS, busy polling or result cache, and the files are in memory. PostgreSQL 15 waits for one standby, and has no partitions.
A lane runs for 1 ms in every 10, which batches messages as a network would, so latencies mean nothing. Timers do not slow down.

Errors 40001 and 40P01 are retried and counted. Any other error, a wrong sum or a lost transaction fails the layout (exit status 1).
The SQL is in capacity.sql. Needs root, cgroups of version 1 or 2, the Debian package postgresql-15, and 4 GB in /dev/shm.
All layouts take about seven minutes for each workload, and five with `--seconds 5`.
"""

import argparse
import collections
import contextlib
import glob
import json
import os
import re
import subprocess
import tempfile
import time
from pathlib import Path

from cluster import ROOT, LocalCluster, NotReady, free_ports, retry

from harness import filestore, postgres, slow_cores
from harness import options as common
from harness.failures import Failed
from harness.machine import DIES_WITH_PARENT
from harness.measurements import compared, json_line
from harness.testbed import Testbed, output_of, say

# The kernel may share the cores equally between sessions, so each server of either kind gets its own.
LAUNCHER = ("setsid", *DIES_WITH_PARENT)
SYSTEM_SHARD, PARTITIONS_PER_LANE, UNDIVIDED_PARTITIONS = 1, 2, 12
SETTLING_SECONDS, BALANCING_SECONDS = 3, 45
SQL = dict(re.findall(r"^-- section: (.+?)\n(.*?)(?=^--|\Z)", Path(__file__).resolve().with_suffix(".sql").read_text(), re.M | re.S))

Schema = collections.namedtuple("Schema", "name ids_per_partition")
Workload = collections.namedtuple("Workload", "title schema scripts commits")
# The rate is per second, and the CPU time is in microseconds for each transaction. `busy` has the lowest and the highest share.
Sample = collections.namedtuple("Sample", "rate microseconds busy retries")
# CPU seconds by the id of a server's process, which includes its children and its ended threads, and by the id of a thread.
Clocks = collections.namedtuple("Clocks", "time servers threads")


class Layout(collections.namedtuple("Layout", "title nodes lanes client_nodes is_partitioned clients_per_lane", defaults=(3, 1, 1, False, 32))):
    @property
    def partitions(self):
        return PARTITIONS_PER_LANE * self.nodes * self.lanes if self.is_partitioned else UNDIVIDED_PARTITIONS


BANK, SHOP = Schema("bank", 100), Schema("shop", 8)
WORKLOADS = {"point": Workload("Select by key", BANK, ["point"], 0), "tpcb": Workload("TPC-B", BANK, ["tpcb"], 1),
             "tpcc": Workload("TPC-C", SHOP, ["new-order", "payment"], 1)}
REFERENCE = Layout("PostgreSQL", clients_per_lane=16)
LAYOUTS = {"one-lane": Layout("3 nodes x 1 core"), "any-node": Layout("3 x 1, any node", client_nodes=3), "lanes-4": Layout("3 x 4", lanes=4),
           **{f"groups-{nodes}": Layout(f"{nodes} x 1, by tenant", nodes, client_nodes=nodes, is_partitioned=True) for nodes in (3, 6, 12)},
           "groups-3x4": Layout("3 x 4, by tenant", lanes=4, client_nodes=3, is_partitioned=True)}


def read_all(pattern):
    """Yields the path and the text of the files in /proc whose process or thread still exists."""
    for path in glob.glob(pattern):
        with contextlib.suppress(OSError):
            yield path, Path(path).read_text(errors="replace")


def all_processes():
    """Yields the id of each process, that of its parent, and its CPU seconds with those of its ended children."""
    for _, text in read_all("/proc/[0-9]*/stat"):
        fields = text.rpartition(") ")[2].split()
        yield int(text.split()[0]), int(fields[1]), sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def thread_times(pid):
    return {int(Path(path).parent.name): int(text.split()[0]) / 1e9 for path, text in read_all(f"/proc/{pid}/task/*/schedstat")}


class Servers:
    """A running cluster of either kind. Its subclasses have `environment` and `arrange`."""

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
        servers = dict.fromkeys((process.pid for process in self.processes), 0)
        for pid, parent, seconds in all_processes():
            for server in servers.keys() & {pid, parent}:
                servers[server] += seconds
        return Clocks(time.time(), servers, {thread: seconds for pid in servers for thread, seconds in thread_times(pid).items()})

    def lanes(self, pid):
        """Returns the threads of a server's lanes, or none if it has one lane. Lane 0 has the name of the program."""
        if self.layout.lanes == 1:
            return []
        names = {int(Path(path).parent.name): name for path, name in read_all(f"/proc/{pid}/task/*/comm")}
        times = thread_times(pid)
        # The kernel's threads for io_uring can have these names too.
        candidates = [thread for thread in names.keys() & times.keys() if names[thread] == names[pid] or "lane" in names[thread]]
        if len(candidates) < self.layout.lanes:
            raise Failed(f"process {pid} has only {len(candidates)} lanes")
        return sorted(candidates, key=times.get)[-self.layout.lanes:]

    def slow_down(self, controller, stack):
        """Limits all servers until `stack` closes. Returns the threads that have a limit of their own."""
        limited = []
        for server in self.processes:
            children = [pid for pid, parent, _ in all_processes() if parent == server.pid]
            lanes = self.lanes(server.pid)
            stack.enter_context(controller.limited([server.pid, *children], lanes, self.layout.lanes))
            limited += lanes
        return limited


class Postgres(Servers):
    SETTINGS = {"shared_buffers": "512MB", "max_wal_size": "4GB", "jit": False}

    def __init__(self, testbed, layout):
        self.servers = postgres.Postgres(testbed, self.SETTINGS, locale="C.UTF-8", launcher=LAUNCHER).servers
        super().__init__(testbed, layout, [server.process for server in self.servers])

    def environment(self, node):
        return self.servers[node].sql_environment()

    def ids(self, schema, count):
        """Returns the lowest ids that fill `count` partitions equally. FileStore has the same hash function."""
        return sorted(map(int, self.sql(f"""create temporary table hashed (id integer) partition by hash (id);
            select id from generate_series(0, {count - 1}) k, lateral (select id from generate_series(1, 5000) id
              where satisfies_hash_partition('hashed'::regclass, {count}, k, id) limit {schema.ids_per_partition}) ids""").split()))

    def arrange(self):
        self.sql("vacuum")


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
        output_of(filestore.programs()[1], "settings", "set", "election-timeout", "2s", "--directory", self.cluster.path)
        self.arrange()

    def environment(self, node):
        return {**self.cluster.sql_environment(node + 1), "PGOPTIONS": "-c enable_result_cache=off"}

    def call(self, path, body=None):
        return retry(f"call {path}", lambda: json.loads(self.cluster.fetch(f"/v1/{path}", body) or "true"))

    def leaders(self):
        """Returns the number of shards that each node leads, without the system shard."""
        leaders = list({shard["id"]: shard["leader"] for shard in self.call("shards")["shards"]}.values())
        return [leaders.count(f"n{node + 1}") for node in range(self.layout.nodes)]

    def is_balanced(self):
        jobs, leaders = self.call("jobs"), self.leaders()
        return not jobs["jobs"] and jobs["balanced"] and max(leaders) - min(leaders) <= 1

    def arrange(self):
        """Makes n1 the leader of an undivided database, or waits for the balancer."""
        if self.layout.is_partitioned:
            deadline = time.monotonic() + BALANCING_SECONDS
            while not (is_balanced := self.is_balanced()) and time.monotonic() < deadline:
                time.sleep(0.5)
            if not is_balanced:
                say(f"not balanced after {BALANCING_SECONDS} s; the nodes lead {self.leaders()} shards")
            return
        for shard in SYSTEM_SHARD, self.call("shards?table=pg_catalog.catalog")["shards"][0]["id"]:
            self.call(f"shards/{shard}/leader", {"to": "n1"})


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


def start_clients(servers, workload, ids, seconds, directory, stack):
    for name in workload.scripts:
        Path(directory, name).write_text(pgbench_script(name, ids))
    command = [f"{postgres.PROGRAMS}/pgbench", "-n", "-M", "prepared", "-c", str(servers.layout.clients_per_lane * servers.layout.lanes),
               "-T", str(seconds), "--max-tries=0", "--log", *(f"--file={name}" for name in workload.scripts)]
    clients = []
    for node in range(servers.layout.client_nodes):
        clients.append(subprocess.Popen(command, env=servers.environment(node), cwd=directory, text=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE))
        stack.callback(clients[-1].kill)
    return clients


def finish_clients(clients, directory):
    """Returns the time of each commit including those of the warm-up, and the number of retries."""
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
    return commits, retries


def summarize(first, last, lanes, commits, retries):
    """`lanes` are the threads with a limit of their own. Without any, each server is one lane."""
    count = sum(first.time <= commit < last.time for commit in commits)
    if not count:
        raise Failed("nothing has committed")
    seconds = last.time - first.time
    by_server = [last.servers[pid] - first.servers[pid] for pid in first.servers]
    by_lane = [last.threads[thread] - first.threads[thread] for thread in lanes] or by_server
    busy = [used / (seconds * slow_cores.SPEED) for used in (min(by_lane), max(by_lane))]
    # The time of a process is counted in ticks.
    if busy[1] > 1.2:
        raise Failed(f"the kernel has not enforced the limit: a lane has used {busy[1]:.0%} of its quota")
    return Sample(count / seconds, sum(by_server) * 1e6 / count, busy, retries / len(commits))


def measure(servers, workload, ids, controller, options):
    servers.arrange()
    written = servers.written(workload.schema)
    warm_up = options.warm_up * max(2, servers.layout.client_nodes * servers.layout.lanes)
    with tempfile.TemporaryDirectory(dir=servers.directory) as directory, contextlib.ExitStack() as stack:
        # The further second lets the clients outlast the measurement.
        clients = start_clients(servers, workload, ids, warm_up + SETTLING_SECONDS + options.seconds + 1, directory, stack)
        measured_from = time.monotonic() + warm_up + SETTLING_SECONDS
        time.sleep(warm_up)
        with contextlib.ExitStack() as limits:
            lanes = servers.slow_down(controller, limits)
            time.sleep(max(0, measured_from - time.monotonic()))
            first = servers.clocks()
            time.sleep(options.seconds)
            last = servers.clocks()
        commits, retries = finish_clients(clients, directory)
    if (found := servers.written(workload.schema) - written) != len(commits) * workload.commits:
        raise Failed(f"{len(commits) * workload.commits} transactions have committed writes, but the tables show {found}")
    return summarize(first, last, lanes, commits, retries)


def measure_all(servers, names, ids, controller, options):
    """Yields the name and the sample of each workload. `ids` are by schema and number of partitions."""
    for schema in dict.fromkeys(WORKLOADS[name].schema for name in names):
        servers.load(schema, ids[schema, servers.layout.partitions])
    for name in names:
        yield name, measure(servers, WORKLOADS[name], ids[WORKLOADS[name].schema, servers.layout.partitions], controller, options)


def report(place, name, ours, theirs, as_json):
    capacity = ours.rate / theirs.rate
    if as_json:
        details = {"microseconds": round(ours.microseconds), "busy": [round(share, 2) for share in ours.busy], "retries": round(ours.retries, 4)}
        line = json_line(f"capacity/{place}/{name}", compared(ours.rate, "transactions/s", "postgres", theirs.rate) | details)
    else:
        line = (f"{place:11} {name:5}  capacity {capacity:5.2f} ({ours.rate:6.0f} / {theirs.rate:5.0f} a second)"
                f"  efficiency {capacity / LAYOUTS[place].nodes / LAYOUTS[place].lanes:4.2f}  all nodes {ours.microseconds:5.0f} µs"
                f"  busy {ours.busy[0]:4.0%} to {ours.busy[1]:4.0%}  retries {ours.retries:.1%}")
    print(line, flush=True)


def replace_once(path, pattern, text):
    changed, count = re.subn(pattern, lambda _: text, path.read_text(encoding="utf-8"), flags=re.M)
    if count != 1:
        raise Failed(f"{path} has {count} places for the results")
    path.write_text(changed, encoding="utf-8")


def update_documents(results, root=ROOT):
    """Writes the README's chart and the table in Performance.md. `results[workload][layout]` is the capacity and the CPU microseconds."""
    bars = [results["tpcb"][place][0] for place in LAYOUTS]
    chart = ['  title "TPC-B in one database, as a multiple of a PostgreSQL primary with one core"',
             f"  x-axis {json.dumps([layout.title for layout in LAYOUTS.values()])}", f'  y-axis "FileStore / PostgreSQL" 0 --> {int(max(bars)) + 1}',
             f"  bar [{', '.join(f'{bar:.1f}' for bar in bars)}]"]
    replace_once(root / "README.md", r'^  title "TPC-B in one database.*\n(?:  .*\n)+', "\n".join(chart) + "\n")
    titles = [WORKLOADS[name].title for name in results]
    rows = [["Layout", "Nodes × lanes", f"Capacity: {titles[0]}", *titles[1:], f"CPU time of all nodes: {titles[0]}", *titles[1:]]]
    for place, layout in LAYOUTS.items():
        measured = [by_layout[place] for by_layout in results.values()]
        rows.append([f"`{place}`", f"{layout.nodes} × {layout.lanes}", *(f"{capacity:.1f}" for capacity, _ in measured),
                     *(f"{microseconds:,.0f} µs" for _, microseconds in measured)])
    lines = [f"| {' | '.join(row)} |" for row in rows]
    lines.insert(1, "|---" * len(rows[0]) + "|")
    replace_once(root / "Docs/Performance.md", r"^\| Layout \| Nodes × lanes \| Capacity.*\n(?:\|.*\n)+", "\n".join(lines) + "\n")


def add_arguments(parser):
    common.add_common(parser, "/dev/shm")
    common.add_seconds(parser, 15)
    parser.add_argument("--only", action="append", choices=WORKLOADS)
    parser.add_argument("--layout", action="append", choices=LAYOUTS)
    parser.add_argument("--warm-up", type=int, choices=range(1, 61), default=4, metavar="S", help="the seconds at full speed for each lane (default 4)")
    parser.add_argument("--update-docs", action="store_true", help="write the results into README.md and Docs/Performance.md")


def run(options):
    names = [name for name in WORKLOADS if name in (options.only or WORKLOADS)]
    if options.update_docs and (options.layout or "tpcb" not in names):
        raise argparse.ArgumentTypeError("--update-docs needs tpcb and all layouts")
    layouts = {place: LAYOUTS[place] for place in options.layout or LAYOUTS}
    controller = slow_cores.find_controller()
    with started(Postgres, REFERENCE, options) as reference:
        counts = {layout.partitions for layout in [REFERENCE, *layouts.values()]}
        ids = {(schema, count): reference.ids(schema, count) for schema in (BANK, SHOP) for count in counts}
        references = dict(measure_all(reference, names, ids, controller, options))
    results = {name: {} for name in names}
    failures = []
    for place, layout in layouts.items():
        try:
            with started(FileStore, layout, options) as cluster:
                for name, sample in measure_all(cluster, names, ids, controller, options):
                    report(place, name, sample, references[name], options.json)
                    results[name][place] = (sample.rate / references[name].rate, sample.microseconds)
        except (Failed, NotReady) as failure:
            failures.append(f"{place}: {failure}")
    if failures:
        raise Failed("\n".join(failures))
    if options.update_docs:
        update_documents(results)
        say("Updated README.md and Docs/Performance.md. Check the sentences beside the chart and the table, and Docs/Requirements.md.")
