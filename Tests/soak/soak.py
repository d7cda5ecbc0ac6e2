"""The soak test. Docs/Internals/Soak.md describes it for users, and Tests/soak/run starts it.

One event loop runs everything: the clients (workload.py, hotel.py, shops.py), the consumer of the change feed (feed.py), the operators
(operations.py), the faults (faults.py) and the monitor (monitor.py). They compare what they read with model.py, and record in
results.py, which report.py renders. This file sets the clusters up, and runs the checks that need the load to have stopped.
"""

import argparse
import asyncio
import collections
import contextlib
import json
import pathlib
import random
import re
import signal
import sys
import time
import traceback

import hotel
import monitor
import planted
import report
import shops
import tables
from cluster import free_ports
from faults import Nemesis
from feed import Feed
from model import broken_invariants, differences
from operations import Operations
from results import AVAILABILITY_TARGET, CHECKS, DEADLINE, Results
from session import Transient
from sites import Site, Stuck, until
from workload import Workload

# Seconds for copies to catch up and for resources to be released. An abandoned snapshot lasts for up to 90 s.
SETTLE, SETTLE_PLANTED = 180, 3
REPORT_EVERY = 300
# A load of this many seconds must have used each of `monitor.FEATURES`. Faults can take up most of a shorter one.
COVERAGE_SECONDS = 300


def duration(text):
    match = re.fullmatch(r"([1-9]\d*)([smhd])", text)
    if not match:
        raise argparse.ArgumentTypeError(f"{text} is not a duration such as 90s, 10m, 1h or 3d")
    return int(match[1]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[match[2]]


def positive(text):
    if not text.isdigit() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is not a positive integer")
    return int(text)


def parse_options():
    parser = argparse.ArgumentParser(
        prog="Tests/soak/run", description="Runs a cluster with all features on under load and faults, and checks its data.")
    parser.add_argument("duration", type=duration, help="the length of the load, such as 90s, 10m, 1h or 3d")
    parser.add_argument("--rate", type=positive, default=200, help="requests per second (default: %(default)s)")
    parser.add_argument("--connections", type=positive, default=1000, help="clients that make single calls (default: %(default)s)")
    parser.add_argument("--cores", type=positive, default=1, help="each node's setting cores (default: %(default)s)")
    parser.add_argument("--memory", default="512MiB", help="each node's setting memory (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000), help="determines the faults and the load (default: random)")
    parser.add_argument(
        "--report", type=pathlib.Path, default=pathlib.Path(__file__).resolve().parents[2] / ".build/soak/report.html",
        help="the HTML file to write (default: .build/soak/report.html)")
    parser.add_argument("--json", action="store_true", help="print the measurements as lines of JSON")
    parser.add_argument("--keep", action="store_true", help="keep the clusters' directories and logs, as after a failed check")
    parser.add_argument("--plant", action="store_true", help="damage the data after the load, and pass only if the checks notice")
    return parser.parse_args()


@contextlib.asynccontextmanager
async def background(*coroutines):
    """Runs coroutines for the length of a block. If one of them fails, so does the block."""
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(coroutine) for coroutine in coroutines]
        yield
        for task in tasks:
            task.cancel()


class Soak:
    def __init__(self, options, results):
        self.options, self.results, self.sites = options, results, []
        self._settle_seconds = SETTLE_PLANTED if options.plant else SETTLE

    def _create(self):
        options, ports = self.options, free_ports(9)
        self.receiver = monitor.SpanReceiver(ports[8])
        settings = {
            "cores": options.cores, "memory": options.memory, "connections": options.connections + 200, "disk-limit": "2GiB",
            "busy-poll": "off", "history-retention": "10s", "scrub-every": "10m", "faults": "on",
            "transaction-idle-timeout": "20s", "otlp-endpoint": self.receiver.url, "trace-sample": 0.02}
        # A replica can only be moved if some node has none, so the primary needs four.
        for name, own in (("primary", ports[:4]), ("standby", ports[4:7])):
            self.sites.append(Site(name, own, settings, self.results))
        self.primary, self.standby = self.sites
        self.shops = shops.Shops(self.primary)
        self.workload = Workload(self.primary, options.seed, options.connections, hotel.Guest, self.shops.make_clerk)
        self.consumers = [kind(self.primary, options.seed) for kind in (hotel.Listener, hotel.SlotConsumer)]
        self.feed = Feed(self.primary, self.workload.registers)
        self.monitor = monitor.Monitor(self.primary, self.standby, self.workload)
        self.operations = Operations(
            self.primary, self.standby, lambda: Site("restored", ports[7:8], settings, self.results), options.seed,
            len(self.workload.registers), self.shops)

    async def run(self):
        self._create()
        for site in self.sites:
            site.start(*site.nodes)
        await asyncio.sleep(1)
        for site in self.sites:
            for node, process in site.processes.items():
                if process.poll() is not None:
                    raise Stuck(f"{site.label(node)} did not start:\n{site.log_end(node)}")
            await site.wait_healthy()
        await tables.create(self.primary)
        await hotel.create(self.primary)
        await self.shops.create()
        before = await until("count the resources", monitor.resources, self.sites)
        await until("link the standby", self._link)

        async with background(self.monitor.run(), self._report_progress()):
            async with background(self.feed.run(), *(consumer.follow() for consumer in self.consumers)):
                await self.feed.has_snapshot.wait()
                await self._run_load()
                self.results.log("the load has stopped; checking")
                await self.operations.take_backup()
                await self.operations.verify_standby()
                state, _ = await tables.read_state(self.primary)
                await self._settle(lambda: self._feed_differences(state), SETTLE)
                if self.options.plant:
                    await planted.plant_in_hotel(self.primary)
                for consumer in self.consumers:
                    await consumer.catch_up()
            if self.options.plant:
                leaking = await planted.plant(self.primary, self.standby, self.workload.registers)
            await self._check_data()
            await self.monitor.check_metrics()
        await self._unlink()
        if self.options.plant:
            await planted.leak(leaking)
        await self._check_resources(before)
        self.results.operations["span exports"] = self.receiver.exports
        self.results.check("progress", [] if self.receiver.exports else ["no span was exported"])
        required = ("memory", "writes", "policies", "notifications", "slot")
        self.results.check("progress", [f"the check {name} never ran" for name in required if not self.results.checks[name].runs])
        if self.options.duration >= COVERAGE_SECONDS:
            self.results.check("progress", [f"there were no {name}" for name in monitor.FEATURES.values() if not self.results.operations[name]])

    async def _link(self):
        _, token = await self.primary.fscluster("dc", "token")
        await self.standby.fscluster("dc", "link", "--primary", f"127.0.0.1:{self.primary.ports[0]}", "--link-token", token, "--yes")

    async def _unlink(self):
        """Removes the link, whose connections and transactions come and go."""
        for site, action in ((self.primary, "unlink"), (self.standby, "promote"), (self.standby, "unlink")):
            await until(f"{action} the {site.name}", site.fscluster, "dc", action, "--yes")

    async def _run_load(self):
        seconds = self.options.duration
        await self.workload.connect()
        self.results.begin_load(seconds)
        self.results.log(f"the load has started, on {self.workload.open_connections} connections")
        async with asyncio.TaskGroup() as group:
            group.create_task(self.workload.run(self.options.rate))
            group.create_task(self.operations.run(seconds))
            await Nemesis(self.primary, self.standby, self.options.seed).run(seconds)
            self.operations.stop()
            self.workload.stop()

    async def _report_progress(self):
        while True:
            await asyncio.sleep(REPORT_EVERY)
            self.results.log(f"{self.results.count('succeeded')} requests have succeeded, and {self.results.count('failed')} have failed")
            report.write(self.options, self.results, "running")

    # -- final checks

    async def _settle(self, find_problems, seconds=None):
        """Waits until `find_problems` returns none, and returns its last result."""
        end = time.monotonic() + (seconds or self._settle_seconds)
        while (problems := await until("run a final check", find_problems)) and time.monotonic() < end:
            await asyncio.sleep(1)
        return problems

    async def _feed_differences(self, state):
        return differences(state, self.feed.mirror.state) + [one for register in self.workload.registers for one in register.missing_from_feed()]

    async def _check_data(self):
        check = self.results.check
        state, _ = await tables.read_state(self.primary)
        for register in self.workload.registers:
            check("writes", register.observe(state["registers"].get(register.key)))
        check("invariants", broken_invariants(state))
        await hotel.check_invariants(self.primary)
        await shops.check_invariants(self.primary)
        check("feed", await self._feed_differences(state))

        async def standby_differences():
            return differences(state, (await tables.read_state(self.standby))[0])

        check("standby", await self._settle(standby_differences))
        for site in self.sites:
            check("indexes", await tables.index_differences(site))
            check("consistency", await until(f"check the {site.name}", site.check_consistency))
            check("replicas", await self._settle(lambda: self._unequal_replicas(site), SETTLE))
        await self.operations.verify_restore(state)
        await self.operations.verify_audit_log()

    @staticmethod
    async def _unequal_replicas(site):
        states = collections.defaultdict(set)
        for node in (await site.ask(1, "GET", "/v1/nodes")).json["nodes"]:
            if node["state"] != "up":
                raise Transient(f"{node['id']} of the {site.name} is {node['state']}")
            for replica in node["replicas"]:
                states[replica["shard"]].add((replica["applied_index"], replica["state_hash"]))
        return [f"the replicas of shard {shard} of the {site.name} have the indexes and hashes {found}"
                for shard, found in states.items() if len(found) > 1]

    async def _check_resources(self, before):
        async def find_leaks():
            after = await monitor.resources(self.sites)
            return [(check, problem) for check in after for problem in monitor.leaks(before[check], after[check], self.options.cores)]

        found = await self._settle(find_leaks)
        for check in before:
            self.results.check(check, [problem for name, problem in found if name == check])


def causes(error):
    """Yields the exceptions in nested exception groups."""
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from causes(inner)
    else:
        yield error


async def run_until_signal(soak):
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, asyncio.current_task().cancel)
    await soak.run()


def print_summary(results):
    for name, check in results.checks.items():
        verdict = "FAILED" if check.violations else "passed" if check.runs else "not run"
        print(f"{verdict:<8} {CHECKS[name]}")
        for example in check.examples:
            print(f"           {example}")
    verdict = "met" if results.availability >= AVAILABILITY_TARGET else "missed"
    print(f"\nAvailability: {report.percent(results.availability)}; the target of {100 * AVAILABILITY_TARGET:g} % is {verdict}.")
    print(f"Outside quorum loss, {results.count('succeeded')} requests succeeded within {DEADLINE} s, and {results.count('failed')} did not.")
    for (kind, code, fault), count in results.causes.most_common():
        print(f"{count:>8} {kind}, {fault}; the first: {results.examples[kind, code, fault]}")
    print(f"Faults: {sum(results.fault_counts.values())}. Quorum was lost for {results.quorum_loss_seconds:.0f} s, "
          f"which excludes {results.count('excluded')} requests.")


def main():
    options, results = parse_options(), Results()
    results.log(f"seed {options.seed}")
    soak, state = Soak(options, results), "incomplete"
    try:
        asyncio.run(run_until_signal(soak))
        state = "finished"
    except asyncio.CancelledError:
        results.log("interrupted")
    except Exception as error:
        for cause in causes(error):
            if not isinstance(cause, Stuck):
                traceback.print_exception(cause)
            results.check("progress", [str(cause) if isinstance(cause, Stuck) else f"the test itself failed: {cause!r}"])
    finally:
        has_passed = state == "finished" and not (planted.missed(results) if options.plant else results.failed_checks)
        for site in soak.sites:
            try:
                with contextlib.redirect_stdout(sys.stderr):
                    site.destroy(keep=options.keep or not has_passed and bool(results.failed_checks))
            except AssertionError as error:
                results.check("processes", [f"at the end, on the {site.name}: {error}"])
                has_passed = False
    if state == "finished":
        # These two record only their failures.
        for name in ("processes", "responses"):
            results.check(name, [])
    report.write(options, results, state)
    if options.plant:
        results.log(f"planted discrepancies that were not reported: {', '.join(planted.missed(results)) or 'none'}")
    results.log(f"seed {options.seed}; the report is {options.report}")
    if options.json:
        for measurement in results.measurements():
            print(json.dumps(measurement, separators=(",", ":")))
    else:
        print_summary(results)
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
