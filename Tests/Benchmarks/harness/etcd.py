"""Runs three etcd nodes on loopback, and encodes their gRPC calls for h2load."""

import glob
import os
import re
import shutil
import struct
import subprocess

from cluster import free_ports

from . import metrics
from .failures import Failed, Missing
from .request import Request

PACKAGE = "etcd-server"
# The version against which the etcd thresholds in Docs/Thresholds.json were set. Newer versions are faster.
THRESHOLDS_VERSION = "3.4.23"


def program(directory, path=None):
    """Returns the etcd binary: `path`, or else the one on PATH, or else Debian's, unpacked below `directory`. The package
    is not installed, because that would start a service."""
    if path is not None:
        found = shutil.which(path)
        if not found:
            raise Missing(f"--etcd {path} is not an executable file")
        return os.path.abspath(found)
    installed = shutil.which("etcd")
    if installed:
        return installed
    try:
        subprocess.run(
            ["apt-get", "download", "-q", PACKAGE], cwd=directory, check=True, capture_output=True, timeout=300)
        archive = glob.glob(os.path.join(directory, f"{PACKAGE}_*.deb"))[0]
        subprocess.run(["dpkg-deb", "-x", archive, os.path.join(directory, "etcd")], check=True, capture_output=True)
    except (OSError, IndexError, subprocess.SubprocessError) as error:
        raise Missing(f"etcd is missing and cannot be fetched ({error}): apt-get update && apt-get install {PACKAGE}")
    return os.path.join(directory, "etcd", "usr", "bin", "etcd")


def version(binary):
    """Returns the version that an etcd binary reports, such as `3.5.30`."""
    try:
        output = subprocess.run([binary, "--version"], capture_output=True, text=True, timeout=60, check=True).stdout
    except (OSError, subprocess.SubprocessError) as error:
        raise Missing(f"cannot run {binary} --version: {error}") from error
    match = re.search(r"^etcd Version: *(\S+)", output, re.M)
    if not match:
        raise Missing(f"{binary} is not etcd: --version printed {output[:200]!r}")
    return match[1]


def field(number, payload):
    """Encodes a length-delimited protobuf field that is shorter than 128 bytes."""
    return bytes([number << 3 | 2, len(payload)]) + payload


def grpc(message):
    """Frames one uncompressed gRPC message."""
    return struct.pack(">BI", 0, len(message)) + message


class Etcd:
    """A three-node cluster. `certificate` and `key` enable its TLS ports; `arguments` are extra etcd flags."""

    def __init__(self, program, directory, processes, certificate=None, key=None, arguments=()):
        self.program, self.directory, self.processes, self.children = program, directory, processes, []
        ports = free_ports(9)
        self.plain, self.tls, self.peers = ports[0:3], ports[3:6], ports[6:9]
        self.has_tls = certificate is not None
        self.arguments = (["--cert-file", certificate, "--key-file", key] if self.has_tls else []) + list(arguments)
        self.start()

    def start(self):
        for i in range(3):
            self.children.append(self.processes.start(
                f"etcd e{i}", [self.program] + self.member(i) + self.arguments,
                os.path.join(self.directory, f"e{i}.log")))
        # With millions of keys, etcd first has to rebuild its index.
        self.processes.wait(self.leader_or_none, "etcd has a leader", seconds=120)

    def member(self, i):
        peers = [f"http://127.0.0.1:{port}" for port in self.peers]
        plain, members = f"http://127.0.0.1:{self.plain[i]}", ",".join(f"e{k}={peers[k]}" for k in range(3))
        clients = f"{plain},https://127.0.0.1:{self.tls[i]}" if self.has_tls else plain
        return ["--name", f"e{i}", "--data-dir", os.path.join(self.directory, f"e{i}"), "--logger", "zap",
                "--log-outputs", "stderr", "--initial-cluster", members, "--initial-cluster-state", "new",
                "--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
                "--listen-client-urls", clients, "--advertise-client-urls", plain]

    def restart(self):
        """Restarts all nodes with their existing data."""
        self.processes.stop(self.children)
        self.children = []
        self.start()

    def samples(self, node):
        return metrics.fetch(f"http://127.0.0.1:{self.plain[node]}/metrics")

    def leader_or_none(self):
        """Returns (leader index,) once all nodes know a leader, and otherwise None."""
        pages = [self.samples(node) for node in range(3)]
        if any(metrics.total(page, "etcd_server_has_leader") != 1 for page in pages):
            return None
        leaders = [i for i, page in enumerate(pages) if metrics.total(page, "etcd_server_is_leader") == 1]
        return (leaders[0],) if len(leaders) == 1 else None

    def leader(self):
        found = self.leader_or_none()
        if not found:
            raise Failed("etcd has no leader")
        return found[0]

    def write_body(self, name, content):
        path = os.path.join(self.directory, name)
        with open(path, "wb") as file:
            file.write(content)
        return path

    def request(self, is_write, key, value, node, tls=False):
        """Returns a KV/Put or a linearizable KV/Range request for one key at a node."""
        method = "Put" if is_write else "Range"
        message = field(1, key) + (field(2, value) if is_write else b"")
        body = self.write_body(method, grpc(message))
        address = f"https://127.0.0.1:{self.tls[node]}" if tls else f"http://127.0.0.1:{self.plain[node]}"
        headers = ["content-type: application/grpc", "te: trailers"]

        def counters():
            page = self.samples(node)
            counts = {
                f"successful {method} calls": metrics.total(
                    page, "grpc_server_handled_total", f'grpc_method="{method}"', 'grpc_code="OK"')}
            if is_write:
                counts["revision"] = metrics.total(
                    self.samples(self.leader()), "etcd_debugging_mvcc_current_revision")
            return counts

        return Request("etcd", self.children, f"{address}/etcdserverpb.KV/{method}", headers, body, counters, is_write)
