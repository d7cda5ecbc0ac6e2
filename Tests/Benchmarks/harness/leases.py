"""Compares the renewal of a lease at the leader that keeps it.

etcd renews over a gRPC stream. It is measured with one renewal per stream, which is one call for each as in FileStore, and with
many renewals per stream, which is how its own client sends those of many leases.
"""

import json
import urllib.request

from . import h2load, metrics
from .etcd import grpc
from .failures import Failed
from .request import Request
from .rounds import in_turn
from .runs import Runner

STREAMED = 100
ETCD_HEADERS = ["content-type: application/grpc", "te: trailers"]
# The fields of a LeaseGrantRequest for 3600 s with the ID 1, and those of its LeaseKeepAliveRequest.
ETCD_GRANT = bytes([0x08, 0x90, 0x1C, 0x10, 1])
ETCD_RENEWAL = bytes([0x08, 1])


class Renewals:
    """Grants one lease for an hour in each system. FileStore's cluster must not use TLS."""

    def __init__(self, store, etcd, runner):
        self.store, self.etcd = store, etcd
        # Each has its own rates, from which it derives the length of a run.
        self.runners = {1: runner, STREAMED: Runner(runner.processes, runner.seconds)}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        grant = urllib.request.Request(f"{store.address(0)}/v1/leases", b'{"ttl":"1h"}', {"authorization": f"Bearer {store.token}"})
        with opener.open(grant, timeout=30) as response:
            self.lease = json.load(response)["id"]
        h2load.run(self._etcd_request("LeaseGrant", grpc(ETCD_GRANT), None), 1, 1, 1)

    def _etcd_request(self, method, messages, counters):
        uri = f"http://127.0.0.1:{self.etcd.plain[self.etcd.leader()]}/etcdserverpb.Lease/{method}"
        return Request("etcd", self.etcd.children, uri, ETCD_HEADERS, self.etcd.write_body(method, messages), counters, False)

    def _total(self, system, name):
        return sum(metrics.total(system.samples(node), name) for node in range(3))

    def _run_etcd(self, shape, per_stream):
        def counters():
            return {"streams of renewals": self._total(self.etcd, "etcd_debugging_lease_renewed_total") / per_stream}

        result = self.runners[per_stream].run(self._etcd_request("LeaseKeepAlive", grpc(ETCD_RENEWAL) * per_stream, counters), shape)
        result.rate *= per_stream
        result.cpu /= per_stream
        return result

    def _run_filestore(self, shape):
        keepers = [node for node in range(3) if metrics.total(self.store.samples(node), "filestore_client_leases") == 1]
        if len(keepers) != 1:
            raise Failed("no node of FileStore keeps the lease")
        request = Request(
            "FileStore", self.store.children, f"{self.store.address(keepers[0])}/v1/leases/{self.lease}/renew",
            [f"authorization: Bearer {self.store.token}", ":method: POST"], None,
            lambda: {"renewals": self._total(self.store, "filestore_client_lease_renewals_total")}, False)
        return self.runners[1].run(request, shape)

    def measure(self, measurements, shape, number):
        """Runs one round of one shape. The order of the systems alternates between rounds."""
        runs = [lambda: self._run_filestore(shape), lambda: self._run_etcd(shape, 1), lambda: self._run_etcd(shape, STREAMED)]
        ours, calls, streamed = in_turn(number, runs, lambda run: run())
        name = f"renew/{shape[0]}x{shape[1]}"
        for suffix, theirs in (("", calls), ("/streamed", streamed)):
            measurements.add(name + suffix, "1/s", "etcd", ours.rate, theirs.rate)
            measurements.add(f"{name}{suffix}/cpu", "s", "etcd", ours.cpu, theirs.cpu)
        measurements.add(f"{name}/latency", "s", "etcd", ours.mean, calls.mean)
