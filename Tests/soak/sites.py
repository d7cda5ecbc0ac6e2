"""The clusters of a run, and waiting for them."""

import asyncio
import json
import os
import pathlib
import secrets
import ssl
import time

from cluster import FSCLUSTER, Cluster
from harness import metrics
from session import Session, Transient

# Seconds after which an operation that keeps failing counts as stuck.
OPERATION_TIMEOUT = 300


class Stuck(Exception):
    """An operation has failed for longer than any fault explains. This ends the run."""


async def until(what, step, *arguments, pause_max=2):
    """Repeats `step` for as long as it raises `Transient`, with pauses of up to `pause_max` seconds. Returns its result."""
    end, pause = time.monotonic() + OPERATION_TIMEOUT, 0.1
    while True:
        try:
            return await step(*arguments)
        except Transient as error:
            if time.monotonic() > end:
                raise Stuck(f"could not {what} within {OPERATION_TIMEOUT} s: {error}") from None
        await asyncio.sleep(pause)
        pause = min(2 * pause, pause_max)


def write_secret(path, lines):
    """Replaces a key file atomically, because a node may start at any time."""
    with open(os.open(f"{path}.new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as file:
        file.write("".join(f"{line}\n" for line in lines))
    os.rename(f"{path}.new", path)


class Site(Cluster):
    """A cluster that is encrypted at rest. `settings` has the names and values of Docs/Operating/Settings.md."""

    def __init__(self, name, ports, settings, results):
        super().__init__(name, ports)
        self.name, self.results, self.nodes = name, results, range(1, len(ports) + 1)
        self.token = self.token_of("admin")
        # The nodes that a fault has stopped on purpose.
        self.stopped = set()
        # Limits the TLS handshakes with each node. Hundreds at once would all time out on a busy machine, and then be repeated.
        self.handshakes = {node: asyncio.Semaphore(3) for node in self.nodes}
        self.sql_context, self.http2_context = (ssl.create_default_context(cafile=f"{self.path}/ca/nodes.pem") for _ in range(2))
        self.http2_context.set_alpn_protocols(["h2"])
        for node in self.nodes:
            write_secret(self.key_file(node), [secrets.token_hex(32)])
            self.settings[node] = {
                "FILESTORED_" + setting.upper().replace("-", "_"): str(value)
                for setting, value in {**settings, "encryption-key-file": self.key_file(node)}.items()}

    def label(self, node):
        return f"n{node}" if self.name == "primary" else f"{self.name} n{node}"

    def key_file(self, node):
        return pathlib.Path(f"{self.path}/n{node}/master.key")

    def token_of(self, user):
        return self.make_token(user, seconds=365 * 86400)

    async def ask(self, node, method, path, body=None):
        """Sends one request to this node, on a connection of its own. Raises `Transient` if it fails."""
        with Session(self, node=node, seconds=5, stays=True) as session:
            return await session.expect(method, path, body)

    async def read_metrics(self, node, *names):
        """Returns the value of each metric, summed over its labels. The names omit `filestore_`."""
        wanted = tuple(f"filestore_{name}" for name in names)
        lines = (await self.ask(node, "GET", "/metrics")).body.decode().splitlines()
        samples = metrics.parse("\n".join(line for line in lines if line.startswith(wanted)))
        missing = set(wanted) - {sample.partition("{")[0] for sample in samples}
        if missing:
            raise Transient(f"{self.label(node)} lacks the metrics {sorted(missing)}")
        return {name: metrics.total(samples, f"filestore_{name}") for name in names}

    async def launch(self, *nodes):
        """Starts nodes, and waits until they accept connections."""

        # A request would queue behind the clients' handshakes, and make a loss of quorum look longer than it is.
        async def connect(node):
            try:
                _, writer = await asyncio.open_connection("127.0.0.1", self.ports[node - 1])
            except OSError as error:
                raise Transient(error) from None
            writer.close()

        self.start(*nodes)
        self.stopped.difference_update(nodes)
        for node in nodes:
            await until(f"start {self.label(node)}", connect, node, pause_max=0.1)

    async def wait_healthy(self):
        """Waits until every shard has a leader and all its replicas, so that one more fault leaves a quorum."""

        async def check(node):
            found = await self.read_metrics(node, "ready", "shards_under_replicated", "replicas_without_leader")
            if list(found.values()) != [1, 0, 0]:
                raise Transient(found)

        for node in self.nodes:
            await until(f"see {self.label(node)} healthy", check, node)

    async def fscluster(self, *arguments, allow=(), connects=True):
        """Returns the exit code and the output. Raises `Transient` unless the code is 0 or in `allow`."""
        process = await asyncio.create_subprocess_exec(
            FSCLUSTER, *arguments, *(["--directory", self.path] if connects else []), cwd=self.directory,
            env={name: value for name, value in os.environ.items() if not name.startswith("FS_")},
            stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE)
        command = f"fscluster {' '.join(map(str, arguments[:2]))}"
        try:
            async with asyncio.timeout(OPERATION_TIMEOUT):
                output, errors = await process.communicate()
        except TimeoutError:
            raise Stuck(f"{command} did not end within {OPERATION_TIMEOUT} s") from None
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()
        if process.returncode not in (0, *allow):
            raise Transient(f"{command} exited with {process.returncode}: {errors.decode().strip()[-500:]}")
        return process.returncode, (output + errors if process.returncode else output).decode().strip()

    async def check_consistency(self):
        """Returns the problems that `fscluster check` finds. Raises `Transient` unless it could check every object."""
        _, output = await self.fscluster("check", "--json", allow=(3,))
        problems = json.JSONDecoder().raw_decode(output)[0]["problems"]
        self.is_damaged = bool(problems)
        return [f"on the {self.name}, {json.dumps(problem)[:500]}" for problem in problems]
