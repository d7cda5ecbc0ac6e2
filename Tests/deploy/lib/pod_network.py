"""Stands in for a network plugin and the cluster's DNS: one bridge, and one network namespace for each pod."""

import itertools
import os
import socket
import struct
import threading
import time

import control_plane
from control_plane import run

GATEWAY = "10.244.0.1"
PODS = "10.244.1.0/24"
API_SERVER = f"{control_plane.ADDRESS}/32"


def make_bridge():
    """Sets up the test's own network and mount namespaces."""
    os.makedirs("/run/netns", exist_ok=True)
    run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
    run("ip", "-batch", "-", input=f"""link set lo up
        link add pods address 02:00:00:00:00:01 type bridge
        address add {GATEWAY}/16 dev pods
        address add {control_plane.ADDRESS}/16 dev pods
        link set pods up
        """)


class Sandbox:
    """A pod's network namespace. No address is used twice."""

    _numbers = itertools.count(1)

    def __init__(self, unreachable):
        number = next(self._numbers)
        self.name, self.address = f"pod{number}", f"10.244.1.{number}"
        run("ip", "-batch", "-", input=f"""netns add {self.name}
            link add {self.name} type veth peer name eth0 netns {self.name}
            link set {self.name} master pods up
            """)
        run("ip", "-n", self.name, "-batch", "-", input=f"""link set lo up
            address add {self.address}/16 dev eth0
            link set eth0 up
            """ + "".join(f"route add blackhole {network}\n" for network in unreachable))

    def reconnect(self, network):
        run("ip", "-n", self.name, "route", "delete", "blackhole", network)

    def delete(self):
        run("ip", "-batch", "-", input=f"link delete {self.name}\nnetns delete {self.name}\n")


class ClusterDNS:
    """Serves the names of pods in headless Services from the real EndpointSlices, up to a second late."""

    def __init__(self, api):
        self._api = api
        self._endpoints = []
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((GATEWAY, 53))
        self.resolv_conf = (f"nameserver {GATEWAY}\nsearch {api.namespace}.svc.cluster.local svc.cluster.local "
                            "cluster.local\noptions ndots:5\n")
        for work in (self._follow, self._serve):
            threading.Thread(target=work, daemon=True).start()

    def addresses(self, service):
        """Returns the addresses to which a Service routes."""
        return [endpoint["addresses"][0] for name, endpoint in self._endpoints if name == service]

    def _follow(self):
        while True:
            slices = self._api.call("GET", f"/apis/discovery.k8s.io/v1/namespaces/{self._api.namespace}/endpointslices")
            self._endpoints = [
                (one["metadata"]["labels"]["kubernetes.io/service-name"], endpoint)
                for one in slices["items"] for endpoint in one["endpoints"] or [] if endpoint["conditions"]["ready"]]
            time.sleep(1)

    def _serve(self):
        while True:
            query, sender = self._socket.recvfrom(512)
            self._socket.sendto(self._answer(query), sender)

    def _answer(self, query):
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        found = [
            endpoint["addresses"][0] for service, endpoint in self._endpoints
            if labels == [endpoint.get("hostname"), service, self._api.namespace, "svc", "cluster", "local"]]
        answers = found if query[at + 1:at + 3] == b"\0\1" else []  # Only type A has records.
        no_error, no_such_name = 0x8580, 0x8583
        header = query[:2] + struct.pack(">5H", no_error if found else no_such_name, 1, len(answers), 0, 0)
        records = [struct.pack(">3HIH", 0xC00C, 1, 1, 5, 4) + socket.inet_aton(address) for address in answers]
        return header + query[12:at + 5] + b"".join(records)
