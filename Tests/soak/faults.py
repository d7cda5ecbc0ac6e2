"""Injects one fault at a time. The seed determines their kinds, victims and lengths."""

import asyncio
import contextlib
import random
import signal
import subprocess
import time

from sites import until

# The kinds that end a process, and those of them that leave the primary without a quorum.
RESTARTS = ("kill", "restart", "standby-kill", "majority-kill", "crash")
QUORUM_LOSSES = ("majority-kill", "crash")
# One round, which is shuffled.
ROUND = (*RESTARTS, "kill", "pause", "pause", "isolation", "isolation", "one-way-cut", "slow-disk", "slow-network", "link-cut")
# The last part of a run has no restarts, which would hide leaks.
RESTARTS_UNTIL = 0.7
# Seconds. Runs of less than ten minutes shorten both.
LENGTH, GAP = (2, 15), (5, 25)


class Nemesis:
    def __init__(self, primary, standby, seed):
        self._primary, self._standby, self._results = primary, standby, primary.results
        self._random = random.Random(f"{seed}/faults")

    async def run(self, seconds):
        """Returns after `seconds`, with all faults healed."""
        start, scale = time.monotonic(), max(0.25, min(1, seconds / 600))
        while True:
            for kind in self._random.sample(ROUND, len(ROUND)):
                gap, length = (self._random.uniform(*limits) * scale for limits in (GAP, LENGTH))
                choices = random.Random(self._random.random())
                end = time.monotonic() - start + gap + length
                if end > seconds:
                    return await asyncio.sleep(start + seconds - time.monotonic())
                if kind in RESTARTS and end > seconds * RESTARTS_UNTIL:
                    continue
                await asyncio.sleep(gap)
                await self._inject(kind, length, choices)

    async def _inject(self, kind, length, choices):
        text, fault = self._make(kind, choices)
        record = self._results.begin_fault(kind, text, kind in QUORUM_LOSSES)
        async with fault:
            await asyncio.sleep(length)
        self._results.end_fault(record)
        await self._primary.wait_healthy()
        await self._standby.wait_healthy()

    def _make(self, kind, choices):
        """Returns the description of a fault, and a context manager that holds it."""
        site = self._primary
        node, *others = choices.sample(site.nodes, len(site.nodes))
        deaf = {node: {"drop_from": ",".join(f"n{other}" for other in others)}}
        match kind:
            case "kill":
                return f"n{node} is killed", self._stopped(site, [node], signal.SIGKILL)
            case "restart":
                return f"n{node} is stopped gracefully", self._stopped(site, [node], signal.SIGTERM)
            case "standby-kill":
                node = choices.choice(self._standby.nodes)
                return f"standby n{node} is killed", self._stopped(self._standby, [node], signal.SIGKILL)
            case "majority-kill":
                return f"n{node} and n{others[0]} are killed", self._stopped(site, [node, others[0]], signal.SIGKILL)
            case "crash":
                return "all nodes are killed", self._stopped(site, site.nodes, signal.SIGKILL)
            case "pause":
                return f"n{node} is paused", self._paused(node)
            case "isolation":
                return f"n{node} is isolated", self._injected(site, deaf | {other: {"drop_from": f"n{node}"} for other in others})
            case "one-way-cut":
                return f"n{node} receives nothing from its peers", self._injected(site, deaf)
            case "slow-disk":
                delay = choices.choice((20, 100, 500, 2000))
                return f"the disk of n{node} takes {delay} ms longer", self._injected(site, {node: {"disk_delay": f"{delay}ms"}})
            case "slow-network":
                delay = choices.randint(5, 30)
                faults = dict.fromkeys(site.nodes, {"network_delay": f"{delay}ms"})
                return f"the network takes {delay} ms longer", self._injected(site, faults)
            case "link-cut":
                faults = dict.fromkeys(self._standby.nodes, {"datacenter_cut": "on"})
                return "the link to the standby is cut", self._injected(self._standby, faults)

    @contextlib.asynccontextmanager
    async def _stopped(self, site, nodes, number):
        site.stopped.update(nodes)
        for node in nodes:
            site.stop(node, number, wait=False)
        for node in nodes:
            process = site.processes[node]
            try:
                code = await asyncio.to_thread(process.wait, 60)
            except subprocess.TimeoutExpired:
                process.kill()
                code = process.wait()
            is_clean = code == (0 if number == signal.SIGTERM else -number)
            self._results.check("processes", [] if is_clean else [f"{site.label(node)} ended with {code} after {number.name}"])
        yield
        await site.launch(*nodes)

    @contextlib.asynccontextmanager
    async def _paused(self, node):
        self._primary.pause(node)
        yield
        self._primary.resume(node)

    @contextlib.asynccontextmanager
    async def _injected(self, site, faults):
        """Holds faults of `PUT /v1/faults`, by node."""
        healed = {"drop_from": "", "disk_delay": "0ms", "network_delay": "0ms", "datacenter_cut": "off"}
        for node, body in faults.items():
            await until("inject a fault", site.ask, node, "PUT", "/v1/faults", body)
        yield
        for node, body in faults.items():
            await until("heal a fault", site.ask, node, "PUT", "/v1/faults", {name: healed[name] for name in body})
