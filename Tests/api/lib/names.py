"""A cluster whose nodes are addressed by host name. Its processes see their own hosts file and name server."""

import contextlib
import os
import pathlib
import socket
import subprocess
import tempfile

from cluster import Cluster, LocalCluster, free_ports


def ip(number):
    """Returns a loopback address. These all rank equally, so the resolver keeps the order of the hosts file."""
    return f"127.77.0.{number}"


class NamedCluster(Cluster):
    """Three nodes, n1.test to n3.test, which use the same port on different loopback addresses."""

    def __init__(self):
        self.directory = tempfile.mkdtemp(prefix="filestore-api-")
        self.port = free_ports(1)[0]
        # The port is reserved, so no other cluster has this name server.
        self.name_server = f"127.78.{self.port >> 8}.{self.port & 255}"
        # Where each node listens, and what each name resolves to.
        self.ips = {node: ip(node) for node in (1, 2, 3)}
        self.hosts = {}
        self.set_hosts({f"n{node}.test": [address] for node, address in self.ips.items()})
        # If the name server is silent, a lookup blocks for 150 s.
        self._write("resolv.conf", f"nameserver {self.name_server}\noptions timeout:30 attempts:5\n")
        self._write("nsswitch.conf", "hosts: files dns\n")
        super().__init__("names", [self.port] * 3, launcher=self.isolated(), directory=self.directory)

    def _address(self, node):
        return f"n{node}.test:{self.port}"

    def _variables(self, node):
        """The nodes keep their default history and constants."""
        return LocalCluster._variables(self, node)

    def _write(self, name, text):
        """Writes in place, because a bind mount would not follow a rename."""
        pathlib.Path(self.directory, name).write_text(text)

    def set_hosts(self, changes):
        self.hosts.update(changes)
        self._write("hosts", "".join(f"{address} {name}\n" for name, found in self.hosts.items() for address in found))

    def isolated(self, *command):
        """Returns a command line that runs `command` in a mount namespace with this cluster's resolver files."""
        script = 'for f in hosts resolv.conf nsswitch.conf; do mount --bind "$0/$f" "/etc/$f" || exit; done; exec "$@"'
        user = [] if os.geteuid() == 0 else ["--map-root-user"]
        return ["unshare", *user, "--mount", "sh", "-c", script, self.directory, "env", "RESOLV_MULTI=on", *command]

    def run(self, *command):
        return subprocess.run(self.isolated(*command), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=100)

    def move(self, node, address):
        """Restarts a node on another IP address, under the same name."""
        self.stop(node)
        self.ips[node] = address
        self.set_hosts({f"n{node}.test": [address]})
        self.start(node)

    @contextlib.contextmanager
    def silent_name_server(self):
        """Yields a socket that receives the queries for unknown names. Otherwise those lookups fail at once."""
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
            server.bind((self.name_server, 53))
            server.settimeout(60)
            yield server

    def curl(self, *arguments, data=None):
        known = [word for node, address in self.ips.items() for word in ("--resolve", f"n{node}.test:{self.port}:{address}")]
        return super().curl("--noproxy", "*", *known, *arguments, data=data)
