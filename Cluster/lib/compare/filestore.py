"""Runs three FileStore nodes on loopback, created by `fscluster init`."""

import json
import os
import ssl
import subprocess
import time
import urllib.error
import urllib.request

from . import metrics
from .failures import Failed, Missing
from .machine import free_ports
from .request import Request

TABLE = {
    "name": "compare",
    "columns": [{"name": "key", "type": "text"}, {"name": "value", "type": "text"}],
    "primary_key": ["key"],
}


def programs(root):
    """Returns FILESTORED and FSCLUSTER, which default to the programs in .build/release."""
    found = []
    for name in ["filestored", "fscluster"]:
        path = os.environ.get(name.upper()) or os.path.join(root, ".build", "release", name)
        if not os.access(path, os.X_OK):
            raise Missing(f"{path} is missing: Cluster/build {name}")
        found.append(os.path.abspath(path))
    return found


class FileStore:
    """A three-node cluster. It is created immediately, so that its certificates are available. The nodes run between
    `start` and `stop`, with `arguments` as extra filestored flags."""

    def __init__(self, programs, directory, processes, tls, arguments=()):
        self.filestored, self.fscluster = programs
        self.arguments = list(arguments)
        self.path = os.path.join(directory, "filestore-tls" if tls else "filestore")
        self.processes, self.tls, self.children = processes, tls, []
        self.ports = free_ports(3, first=23500 if tls else 23400)
        init = [self.fscluster, "init", "--name", "compare"]
        for port in self.ports:
            init += ["--node", f"127.0.0.1:{port}"]
        self.tool(init + ([] if tls else ["--insecure"]) + [self.path])
        self.token = self.tool(
            [self.fscluster, "token", "--user", "admin", "--expires", "1d", "--directory", self.path]).strip()
        self.context = ssl.create_default_context(cafile=f"{self.path}/ca/nodes.pem") if tls else None

    @staticmethod
    def tool(arguments):
        done = subprocess.run(arguments, capture_output=True, text=True, timeout=60, check=False)
        if done.returncode != 0:
            raise Failed(f"{' '.join(arguments)}: {done.stderr}{done.stdout}")
        return done.stdout

    def start(self):
        for node in range(3):
            folder = f"{self.path}/n{node + 1}"
            self.children.append(
                self.processes.start(
                    f"filestored n{node + 1}", [self.filestored, "--config", "config.yaml"] + self.arguments,
                    f"{folder}/log", folder))
        self.processes.wait(self.leader_or_none, "FileStore has a leader")
        status = self.call("POST", "/v1/tables", TABLE)
        if status != 201:
            raise Failed(f"cannot create the table: status {status}")

    def stop(self):
        self.processes.stop(self.children)
        self.children = []

    def address(self, node):
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.ports[node]}"

    def samples(self, node):
        return metrics.fetch(f"{self.address(node)}/metrics", self.context)

    def leader_or_none(self):
        """Returns (leader index,) once all nodes are ready, and otherwise None."""
        pages = [self.samples(node) for node in range(3)]
        if any(metrics.total(page, "filestore_ready") != 1 for page in pages):
            return None
        # The table's shard follows the system shard and that of the catalog.
        shard = max(int(sample.split('shard="')[1].split('"')[0]) for page in pages for sample in page if sample.startswith("filestore_raft_role{"))
        roles = [metrics.total(page, "filestore_raft_role", f'shard="{shard}",role="leader"') for page in pages]
        leaders = [i for i, role in enumerate(roles) if role == 1]
        return (leaders[0],) if len(leaders) == 1 else None

    def leader(self):
        found = self.leader_or_none()
        if not found:
            raise Failed("FileStore has no leader")
        return found[0]

    def call(self, method, path, body, node=None):
        """Sends one request with curl, and returns its HTTP status."""
        node = self.leader() if node is None else node
        how = ["--http2", "--cacert", f"{self.path}/ca/nodes.pem"] if self.tls else ["--http2-prior-knowledge"]
        done = subprocess.run(
            ["curl", "-sS", "-o", "/dev/null", "-w", "%{http_code}", *how, "-X", method, "-H",
             f"authorization: Bearer {self.token}", "-H", "content-type: application/json", "--data",
             json.dumps(body), self.address(node) + path], capture_output=True, text=True, timeout=30, check=False)
        if done.returncode != 0:
            raise Failed(f"curl: {done.stderr}")
        return int(done.stdout)

    def create_tables(self, names):
        """Creates tables one after another, through each node in turn, and returns the elapsed seconds."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.context))
        headers = {"authorization": f"Bearer {self.token}", "content-type": "application/json"}
        start = time.monotonic()
        for number, name in enumerate(names):
            body = json.dumps(TABLE | {"name": name}).encode()
            try:
                opener.open(urllib.request.Request(f"{self.address(number % 3)}/v1/tables", body, headers), timeout=30).close()
            except urllib.error.URLError as error:
                raise Failed(f"cannot create table {name}: {error}") from error
        return time.monotonic() - start

    def row(self, key, value):
        """Returns the response body for a read of the row."""
        return json.dumps({"key": key.decode(), "value": value.decode()}, separators=(",", ":")).encode()

    def request(self, is_write, key, value, node):
        """Returns a PUT or a linearizable GET request for one row at a node, authenticated by a token."""
        headers = [f"authorization: Bearer {self.token}"]
        body = None
        if is_write:
            headers += [":method: PUT", "content-type: application/json"]
            body = os.path.join(self.path, "put.json")
            with open(body, "wb") as file:
                file.write(json.dumps({"value": value.decode()}, separators=(",", ":")).encode())

        def counters():
            if is_write:
                return {"commands applied": metrics.total(
                    self.samples(self.leader()), "filestore_commands_applied_total")}
            pages = [self.samples(i) for i in range(3)]
            return {"reads": sum(metrics.total(page, "filestore_reads_total") for page in pages)}

        uri = f"{self.address(node)}/v1/tables/{TABLE['name']}/rows/{key.decode()}"
        # The nodes also read and write by themselves, for example in the catalog.
        return Request("FileStore", self.children, uri, headers, body, counters, is_write, counts_own_work=True)
