"""Runs three FileStore nodes on loopback. Here they are numbered from 0, like etcd's."""

import json
import os
import time

from cluster import FILESTORED, FSCLUSTER, LocalCluster

from . import metrics
from .failures import Failed
from .machine import DIES_WITH_PARENT
from .request import Request
from .testbed import require

TABLE = {
    "name": "compare",
    "columns": [{"name": "key", "type": "text"}, {"name": "value", "type": "text"}],
    "primary_key": ["key"],
}


def programs(build=None):
    """Returns the paths of filestored and fscluster in the directory `build`, or else FILESTORED and FSCLUSTER. Raises `Missing`."""
    paths = [os.path.join(build, name) for name in ("filestored", "fscluster")] if build else [FILESTORED, FSCLUSTER]
    return [require(path, "Cluster/build") for path in paths]


class FileStore:
    """A three-node cluster. It is created immediately, so that its certificates are available. The nodes run between
    `start` and `stop`, with `arguments` as extra filestored flags. `build` is a directory with other programs."""

    def __init__(self, testbed, tls=False, arguments=(), build=None):
        self.cluster = LocalCluster("compare", launcher=DIES_WITH_PARENT, is_secure=tls, arguments=arguments, programs=programs(build),
                                    directory=testbed.new_directory("filestore"))
        self.path = self.cluster.path
        self.ports = self.cluster.ports
        self.token = self.cluster.token
        self.processes = testbed.processes
        self.children = []

    def start(self, with_table=True):
        """Returns once the nodes are ready. By default it also creates TABLE."""
        self.cluster.start()
        self.children = [self.processes.watch(f"filestored n{node}", child, self.cluster.log_path(node)) for node, child in self.cluster.processes.items()]
        (leader,) = self.processes.wait(self.leader_or_none, "FileStore has a leader")
        if with_table:
            self.cluster.fetch("/v1/tables", TABLE, node=leader + 1)

    def stop(self):
        self.processes.stop(self.children)
        self.children = []

    def address(self, node):
        return self.cluster.url(node + 1, "")

    def sql_url(self, node):
        """The password is `token`."""
        return f"postgresql://admin@127.0.0.1:{self.ports[node]}/filestore"

    def get(self, path):
        return json.loads(self.cluster.fetch(path))

    def samples(self, node):
        return metrics.parse(self.cluster.fetch("/metrics", node=node + 1, seconds=5))

    def database_leader(self):
        """Returns the node that leads the shard of the default database, which must have a table. Waits during an election."""
        leader = self.processes.wait(lambda: self.get("/v1/shards?table=sql.catalog")["shards"][0]["leader"], "the database has a leader")
        return int(leader[1:]) - 1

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

    def create_tables(self, names):
        """Creates tables one after another, through each node in turn, and returns the elapsed seconds."""
        start = time.monotonic()
        for number, name in enumerate(names):
            self.cluster.fetch("/v1/tables", TABLE | {"name": name}, node=number % 3 + 1)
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
