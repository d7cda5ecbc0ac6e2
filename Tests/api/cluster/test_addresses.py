"""Tests host names, `listen` and `advertise`, and changes of address (Docs/Decisions/0043)."""

import json
import os
import pathlib
import shutil
import socket
import subprocess
import unittest

import yaml

import marks
from cluster import FILESTORED, FSCLUSTER, Cluster, free_ports
from names import NamedCluster, ip

needs_root = unittest.skipUnless(os.geteuid() == 0, "SKIPPED: a name server on port 53 needs root")
TABLE = {"name": "t", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}


class Case(unittest.TestCase):
    def use(self, cluster):
        self.cluster = cluster
        self.addCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        return cluster

    def create_table(self):
        self.cluster.wait(lambda: self.cluster.call("POST", "/v1/tables", TABLE).status in (200, 201, 409), "the table exists")

    def wait_connected(self, *nodes):
        """Waits until all links between the nodes are open, and each of them accepts a write."""
        cluster = self.cluster
        for node in nodes:
            for peer in set(nodes) - {node}:
                cluster.wait(lambda: cluster.metric(node, f'filestore_links_open{{peer="n{peer}"}}') == 1, f"n{node} reaches n{peer}")
        for node in nodes:
            cluster.wait(lambda: cluster.call("PUT", "/v1/tables/t/rows/a", {}, node=node).status < 300, f"n{node} accepts a write")


class PeerNames(Case):
    def setUp(self):
        self.use(NamedCluster())

    def listen_on_ips(self):
        for node, address in self.cluster.ips.items():
            self.cluster.settings[node] = {"FILESTORED_LISTEN": f"{address}:{self.cluster.port}"}

    def test_nodes_restart_one_by_one_with_new_ip_addresses(self):
        cluster = self.cluster
        cluster.start()
        self.create_table()
        self.wait_connected(1, 2, 3)
        cluster.move(3, ip(13))
        self.wait_connected(1, 2, 3)
        cluster.move(2, ip(12))
        self.wait_connected(1, 2, 3)

    @marks.full
    def test_an_ip_address_that_passes_to_another_node_is_looked_up_again(self):
        cluster = self.cluster
        cluster.start()
        self.create_table()
        self.wait_connected(1, 2, 3)
        cluster.stop(2)
        cluster.stop(3)
        cluster.ips[2], cluster.ips[3] = ip(3), ip(2)
        self.listen_on_ips()
        cluster.start(2, 3)
        # The names lag behind, so each of them leads to the wrong node.
        for node in (2, 3):
            cluster.wait(lambda: "does not identify node" in cluster.log_end(node), f"n{node} reaches the wrong node")
        cluster.set_hosts({"n2.test": [ip(3)], "n3.test": [ip(2)]})
        self.wait_connected(1, 2, 3)

    @marks.full
    def test_every_address_of_a_name_is_tried(self):
        cluster = self.cluster
        self.listen_on_ips()
        # Before the right address come one that refuses, one that stays silent, and another node.
        cluster.set_hosts({"n3.test": [ip(20), ip(21), ip(2), ip(3)]})
        with socket.create_server((ip(21), cluster.port)):
            cluster.start()
            self.create_table()
            self.wait_connected(1, 2, 3)

    @marks.full
    def test_nodes_start_before_their_names_resolve(self):
        cluster = self.cluster
        hosts = dict(cluster.hosts)
        cluster.set_hosts({name: [] for name in hosts})
        check = [FILESTORED, "--check", "--config", f"{cluster.path}/n1/config.yaml"]
        self.assertIn("Set `listen`", cluster.run(*check).stderr)
        self.assertEqual(cluster.run(*check, "--listen", f"0.0.0.0:{cluster.port}").returncode, 0)
        self.listen_on_ips()
        cluster.start()
        cluster.wait(lambda: cluster.metric(1, "filestore_dns_lookup_failures_total") > 2, "lookups are retried")
        self.assertEqual(cluster.log_end(1, 1000).count("cannot resolve a peer's address"), 2)
        cluster.wait(lambda: b"cannot resolve n2.test" in cluster.call("GET", "/v1/cluster").body, "the status has the reason")
        cluster.set_hosts(hosts)
        self.create_table()
        self.wait_connected(1, 2, 3)
        cluster.wait(lambda: b"cannot resolve" not in cluster.call("GET", "/v1/cluster").body, "the problem is gone")

    @marks.full
    @needs_root
    def test_a_silent_name_server_delays_nothing_else(self):
        cluster = self.cluster
        cluster.settings[2] = {"FILESTORE_IO_URING": "off"}
        cluster.set_hosts({"n3.test": []})
        with cluster.silent_name_server() as server:
            cluster.start(1, 2)
            self.assertIn(b"\x02n3\x04test", server.recv(512))
            self.create_table()
            self.wait_connected(1, 2)
            # Each node exits, and looks up another name, while its lookup of n3.test is stuck.
            for node in (1, 2):
                cluster.move(node, ip(10 + node))
                self.wait_connected(1, 2)

    @marks.full
    @needs_root
    def test_the_last_known_address_is_used_while_the_name_server_is_silent(self):
        cluster = self.cluster
        self.listen_on_ips()
        cluster.start()
        self.create_table()
        self.wait_connected(1, 2, 3)
        with cluster.silent_name_server() as server:
            cluster.set_hosts({"n3.test": []})
            cluster.stop(3)
            server.recv(512)
            cluster.start(3)
            self.wait_connected(1, 2, 3)


@marks.full
class ClientNames(Case):
    """Every node's certificate includes `localhost`, so that name stands in for a Kubernetes Service."""

    def setUp(self):
        self.use(NamedCluster()).start()
        self.cluster.wait_ready()

    def command(self, name, *hosts):
        cluster = self.cluster
        endpoints = ",".join(f"https://{host}:{cluster.port}" for host in hosts)
        return [FSCLUSTER, name, "--endpoints", endpoints, "--ca", f"{cluster.path}/ca/nodes.pem", "--token", cluster.token]

    def assert_served(self, name, *hosts):
        done = self.cluster.run(*self.command(name, *hosts))
        self.assertEqual(done.returncode, 0, done.stderr)

    def stranger(self, address):
        """Starts a node of another cluster on this cluster's port."""
        other = Cluster("other")
        self.addCleanup(other.destroy, keep=False)
        other.settings[1] = {"FILESTORED_ADDRESS": f"{address}:{self.cluster.port}"}
        other.start(1)
        other.wait(lambda: "listening" in other.log_end(1), "the other cluster's node listens")

    def test_every_address_of_a_name_is_tried(self):
        self.stranger(ip(21))
        self.cluster.set_hosts({"localhost": [ip(20), ip(21), ip(2)]})
        self.assert_served("members", "localhost")

    def test_a_node_without_a_leader_is_left_for_another_address(self):
        cluster = self.cluster
        cluster.stop(1)
        # n1 listens where its peers do not expect it, and tells them a wrong address.
        cluster.ips[1] = ip(11)
        cluster.settings[1] = {"FILESTORED_LISTEN": f"{ip(11)}:{cluster.port}"}
        cluster.start(1)
        cluster.wait(lambda: cluster.http1(1, "/healthz")[0] == 200, "n1 listens")
        cluster.set_hosts({"localhost": [ip(11), ip(2)]})
        self.assert_served("jobs", "localhost")

    @needs_root
    def test_a_stuck_lookup_does_not_hold_up_other_endpoints(self):
        with self.cluster.silent_name_server() as server:
            self.assert_served("members", "stuck.test", "n2.test")
            self.assertIn(b"\x05stuck", server.recv(512))

    def test_a_running_client_follows_a_node_whose_old_address_is_reused(self):
        cluster = self.cluster
        output = pathlib.Path(cluster.directory, "watch")
        with open(output, "w") as file:
            watch = subprocess.Popen(cluster.isolated(*self.command("status", "n3.test"), "--watch", "--json"), stdout=file, stderr=file)
        self.addCleanup(watch.wait)
        self.addCleanup(watch.kill)

        def reports():
            return output.read_text().count('{"cluster"')

        cluster.wait(reports, "the client reports")
        cluster.stop(3)
        self.stranger(ip(3))
        before = reports()
        cluster.ips[3] = ip(13)
        cluster.set_hosts({"n3.test": [ip(13)]})
        cluster.start(3)
        cluster.wait(lambda: reports() > before, "the client reports again")


class ChangedAddresses(Case):
    def setUp(self):
        self.use(Cluster("moves"))
        self.addCleanup(self.fscluster, "stop", "--force")

    def fscluster(self, *arguments, directory=True):
        place = ["--directory", self.cluster.path] if directory else []
        done = subprocess.run([FSCLUSTER, *arguments, *place], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def address(self, node):
        return f"127.0.0.1:{self.cluster.ports[node - 1]}"

    def configure(self, node, peers=()):
        """Writes the node's current port to its file, and those of the `peers` that the file lists."""
        path = pathlib.Path(self.cluster.path, f"n{node}", "config.yaml")
        settings = yaml.safe_load(path.read_text())
        settings["address"] = self.address(node)
        settings["peers"].update({f"n{peer}": self.address(peer) for peer in peers if f"n{peer}" in settings["peers"]})
        path.write_text(yaml.safe_dump(settings))

    def wait_published(self, *nodes):
        """Waits until each of the nodes gives clients the current addresses."""
        wanted = {f"n{node}": f"https://{self.address(node)}" for node in nodes}
        for node in nodes:
            self.cluster.wait(
                lambda: {one["id"]: one["address"] for one in self.cluster.call("GET", "/v1/nodes", node=node).json["nodes"]} == wanted,
                f"n{node} lists {wanted}")

    def record(self, node, via=1):
        return self.cluster.call("GET", f"/v1/tables/fs_nodes/rows/{node}", node=via).json

    def test_two_nodes_swap_addresses_and_edit_only_their_own_files(self):
        cluster = self.cluster
        cluster.start()
        self.create_table()
        self.assertEqual(cluster.call("GET", "/v1/tables/fs_nodes/rows").json["rows"], [], "nothing needs a correction")
        # The first swap creates the records, and the second one changes them.
        for _ in range(2):
            cluster.stop(2)
            cluster.stop(3)
            cluster.ports[1:] = cluster.ports[2], cluster.ports[1]
            for node in (2, 3):
                self.configure(node, peers=(2, 3))
            cluster.start(2, 3)
            self.wait_connected(1, 2, 3)
            self.wait_published(1, 2, 3)

    @marks.full
    def test_every_port_changes_while_the_cluster_is_down(self):
        cluster = self.cluster
        self.fscluster("start")
        self.create_table()
        cluster.call("PUT", "/v1/tables/t/rows/before", {})
        for old in (2, 3):
            cluster.ports.append(free_ports(1)[0])
            self.fscluster("replace", f"n{old}", "--address", self.address(len(cluster.ports)))
        ports = free_ports(5)
        self.fscluster("stop")
        cluster.ports = ports
        # The file of n1 does not list n4 and n5, and cluster.yaml is not edited.
        for node in (1, 4, 5):
            self.configure(node, peers=(1, 4, 5))
        self.assertIn(self.address(5), self.fscluster("start"))
        self.wait_connected(1, 4, 5)
        self.wait_published(1, 4, 5)
        self.assertEqual(cluster.call("GET", "/v1/tables/t/rows/before", node=5).status, 200)
        cluster.wait(lambda: self.fscluster("status"), "the cluster is healthy")
        self.assertIn(self.address(4), pathlib.Path(cluster.path, "cluster.yaml").read_text())

    @marks.full
    def test_status_finds_nodes_that_a_supervisor_started_on_new_ports(self):
        cluster = self.cluster
        with socket.create_server(("127.0.0.1", cluster.ports[0])):
            cluster.ports = free_ports(3)
        for node in (1, 2, 3):
            self.configure(node, peers=(1, 2, 3))
        cluster.start()
        cluster.wait(lambda: self.address(3) in self.fscluster("status"), "the cluster is healthy")

    @marks.full
    def test_a_replaced_or_removed_node_does_not_change_its_record(self):
        cluster = self.cluster
        cluster.start()
        self.create_table()
        cluster.stop(3)
        # n3 is rebuilt at another address. Its old directory is kept as n4.
        shutil.move(f"{cluster.path}/n3", f"{cluster.directory}/old")
        with socket.create_server(("127.0.0.1", cluster.ports[2])):
            cluster.ports.append(cluster.ports[2])
            cluster.ports[2] = free_ports(1)[0]
        self.fscluster("join", "--name", "n3", "--address", self.address(3))
        shutil.move(f"{cluster.directory}/old", f"{cluster.path}/n4")
        rebuilt = self.record(3)
        cluster.settings[4] = {"FILESTORED_ADVERTISE": f"localhost:{cluster.ports[3]}"}
        self.fscluster("stop", "n3")
        cluster.start(4)
        cluster.wait(lambda: cluster.metric(4, "filestore_uptime_seconds") > 3, "the old directory has had time to write")
        self.assertEqual(self.record(3), rebuilt)
        # The other nodes now have links to the old incarnation, and must leave it for the new one.
        cluster.wait(lambda: cluster.metric(1, 'filestore_links_open{peer="n3"}') == 1, "n1 reaches the old incarnation")
        self.fscluster("start", "n3")
        cluster.kill(4)
        self.fscluster("remove", "n3", "--yes")
        cluster.settings[3] = {"FILESTORED_ADVERTISE": f"localhost:{cluster.ports[2]}"}
        cluster.start(3)
        cluster.wait(lambda: cluster.metric(3, "filestore_uptime_seconds") > 3, "the removed node has had time to write")
        self.assertEqual(self.record(3), {**rebuilt, "state": "removed"})

    @marks.full
    def test_nodes_join_with_separate_addresses(self):
        cluster = self.cluster
        cluster.start()
        self.create_table()
        far = os.path.join(cluster.directory, "far")
        self.addCleanup(subprocess.run, [FSCLUSTER, "stop", "--force", "--directory", far], capture_output=True)
        token = self.fscluster("token", "--join").strip()
        remote = ["--via", self.address(1), "--token", token, "--data", far]
        for node, wildcard, more in ((4, "0.0.0.0", []), (5, "[::]", remote)):
            port = free_ports(1)[0]
            joined = self.fscluster(
                "join", "--listen", f"{wildcard}:{port}", "--advertise", f"{ip(node)}:{port}", "--until", "voting", "--json",
                *more, directory=not more)
            self.assertEqual(self.record(node)["address"], f"{ip(node)}:{port}")
            settings = yaml.safe_load(pathlib.Path(json.loads(joined)["directory"], "config.yaml").read_text())
            self.assertEqual((settings["listen"], settings["advertise"]), (f"{wildcard}:{port}", f"{ip(node)}:{port}"))
            ready = cluster.curl("--noproxy", "*", "--fail", "--cacert", f"{cluster.path}/ca/nodes.pem", f"https://{ip(node)}:{port}/readyz")
            self.assertEqual(ready.returncode, 0, ready.stderr)
        self.fscluster("restart", "n4")
        with self.assertRaisesRegex(AssertionError, "--advertise"):
            self.fscluster("join", "--listen", "0.0.0.0:7")
