"""Watches the nodes' processes, and counts the resources that must not leak."""

import asyncio
import collections
import contextlib
import http.server
import os
import pathlib
import re
import shutil
import threading
import time

from harness import machine
from session import Session, Transient

MIB = 1 << 20
LOG_BYTES_MAX = 16 * MIB
# The metrics that must return to their starting values, by check.
GAUGES = {
    "locks": ("row_locks", "lock_waiters", "transactions_active", "sql_sessions", "requests_waiting"),
    "snapshots": ("snapshots_pinned",),
}
# The cluster repairs what these count, so the final comparison of the replicas would not show it.
DAMAGE = ("corrupt_replicas_total", "undecided_divergences_total", "scrub_damage_total", "snapshots_rejected_total")
# The counters that show whether the load reaches a feature, and their names in the report.
FEATURES = {
    "table_cache_reads_total": "reads of a cached table", "table_cache_references_total": "foreign key checks in a cached table",
    "table_cache_revocations_total": "revocations of a cached table", "parallel_commits_total": "parallel commits"}


class SpanReceiver(http.server.ThreadingHTTPServer):
    """Accepts and counts OTLP exports. Tests/api/operations/test_tracing.py checks their contents."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["content-length"]))
            self.server.exports += 1
            self.send_response(200)
            self.send_header("content-length", "0")
            self.end_headers()

        def log_message(self, *arguments):
            pass

    def __init__(self, port):
        super().__init__(("127.0.0.1", port), self.Handler)
        self.url, self.exports = f"http://127.0.0.1:{port}", 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """A node can be killed in the middle of an export."""


def descriptors(pid, port):
    """Counts a process's descriptors by target. The number of log segments varies, so only deleted ones count."""
    # The columns of /proc/net/tcp are described in proc(5).
    rows = [line.split() for line in pathlib.Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]]
    sockets = {f"socket:[{row[9]}]": [int(address.partition(":")[2], 16) for address in row[1:3]] for row in rows}
    counts = collections.Counter()
    for link in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            target = os.readlink(link)
            if target in sockets:
                local, remote = sockets[target]
                counts["sockets on its own port" if local == port else f"sockets to port {remote}"] += 1
            elif target.startswith("socket:"):
                counts["other sockets"] += 1
            elif not re.search(r"/log/[^/]*\.log$", target):
                counts[re.sub(r":\[\d+\]", "", target)] += 1
    return counts


async def resources(sites):
    """Returns `{check: {(node, resource): count}}` for all nodes. Raises `Transient` if a node does not respond."""
    # The nodes need a moment to close the connections of earlier requests.
    await asyncio.sleep(1)
    found = {"descriptors": {}, **{check: {} for check in GAUGES}}
    for site in sites:
        for node in site.nodes:
            label = site.label(node)
            counts = descriptors(site.processes[node].pid, site.ports[node - 1])
            found["descriptors"] |= {(label, target): count for target, count in counts.items()}
            values = await site.read_metrics(node, *(name for names in GAUGES.values() for name in names))
            for check, names in GAUGES.items():
                found[check] |= {(label, name): int(values[name]) for name in names}
    return found


def leaks(before, after, cores):
    """Compares two results of `resources` for one check."""
    # A node opens these at their first use and keeps them: a wake-up for the SQL sessions of each thread, one for the link to the
    # other datacenter, and libcurl's socket pair in each lane.
    opened_once = {"anon_inode:[eventfd]": cores + 1, "other sockets": 2 * cores}
    return [f"{node}: {name}: {before.get((node, name), 0)} before the load, {count} after it"
            for (node, name), count in after.items() if count > before.get((node, name), 0) + opened_once.get(name, 0)]


class Monitor:
    def __init__(self, primary, standby, workload):
        self._standby, self._workload, self._results = standby, workload, primary.results
        self._nodes = [(site, node) for site in (primary, standby) for node in site.nodes]
        self._budgets, self._counters = {}, collections.Counter()

    async def run(self):
        """Runs until it is cancelled."""
        async with asyncio.TaskGroup() as group:
            for watch in (self._watch_processes, self._watch_metrics, self._watch_lag, self._watch_event_loop):
                group.create_task(watch())

    async def _watch_processes(self):
        while True:
            self._results.gauge("connections", "open", self._workload.open_connections)
            for site, node in self._nodes:
                if node in site.stopped:
                    continue
                code = site.processes[node].poll()
                if code is None:
                    # The process can end at any time.
                    with contextlib.suppress(OSError, StopIteration):
                        self._sample(site, node)
                else:
                    self._results.check("processes", [f"{site.label(node)} exited with {code}:\n{site.log_end(node, 40)}"])
                    site.start(node)
            await asyncio.sleep(min(self._results.interval_seconds, 5) * 0.9)

    def _sample(self, site, node):
        process, label, folder = site.processes[node], site.label(node), pathlib.Path(f"{site.path}/n{node}")
        resident = int(pathlib.Path(f"/proc/{process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
        self._results.gauge("memory", label, resident / MIB)
        self._results.gauge("descriptors", label, len(os.listdir(f"/proc/{process.pid}/fd")))
        if budget := self._budgets.get(label):
            # The kernel's high-water mark includes the peaks between samples.
            peak = machine.memory_peak(process)
            self._results.check("memory", [f"{label} has used {peak // MIB} MiB of {budget // MIB} MiB"] if peak > budget else [])
        self._results.gauge("disk", label, sum(path.stat().st_blocks for path in (folder / "data").rglob("*")) * 512 / MIB)
        if (folder / "out").stat().st_size > LOG_BYTES_MAX:
            shutil.copy(folder / "out", folder / "out.1")
            os.truncate(folder / "out", 0)

    async def _watch_metrics(self):
        while True:
            await self.check_metrics()
            await asyncio.sleep(10)

    async def check_metrics(self):
        for site, node in self._nodes:
            with contextlib.suppress(Transient):
                values = await site.read_metrics(node, "memory_budget_bytes", *DAMAGE, *FEATURES)
                self._budgets[site.label(node)] = int(values["memory_budget_bytes"])
                self._results.check("replicas", [f"{site.label(node)}: {name} is {values[name]:g}" for name in DAMAGE if values[name]])
                for metric, name in FEATURES.items():
                    value, earlier = int(values[metric]), self._counters[site.label(node), metric]
                    # A restart resets the counter.
                    self._results.operations[name] += value - earlier if value >= earlier else value
                    self._counters[site.label(node), metric] = value

    async def _watch_event_loop(self):
        """Measures how late the test's own timers are. That delay is part of every latency."""
        while True:
            start = time.monotonic()
            await asyncio.sleep(0.1)
            self._results.gauge("client-delay", "delay", time.monotonic() - start - 0.1)

    async def _watch_lag(self):
        with Session(self._standby, seconds=2) as session:
            while True:
                reply = await session.attempt("GET", "/v1/replication")
                if not reply.code and reply.json.get("lag_ms") is not None:
                    self._results.gauge("standby-lag", "lag", reply.json["lag_ms"] / 1000)
                await asyncio.sleep(min(self._results.interval_seconds, 5) * 0.8)
