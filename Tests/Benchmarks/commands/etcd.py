"""Benchmarks three FileStore nodes against three etcd nodes on this machine, using h2load and `fsbench keys`.

The first part uses a single key with a 100-byte value, and sends requests directly to each leader. A shape is
connections x streams. etcd gets gRPC calls (KV Put, linearizable Range). FileStore gets PUT and linearizable GET of a
row, and checks a token on every request. Both are measured in plaintext, through a follower (`forwarded/`), and with TLS
(`tls/`). Reads are also compared with a single-threaded nghttpd. `/cpu` is the CPU time per request of all three nodes,
which depends least on other load. Each measurement is the median of its rounds. Runs with CPU steal are repeated.

`renew/` has the renewals of one lease, in plaintext at the leader. etcd gets one LeaseKeepAlive stream for each, and for
`/streamed` one for each 100. --only-leases measures nothing else.

`watch/1000` is the rate at which writes of one key reach its 1000 watchers, counted once for each watcher. A write is sent when the
previous one has reached them all. `/cpu` is per write, and `/latency` runs from the sending of a write to its arrival at a watcher.
`watch/1` has one watcher, and a pause of 5 ms before each write. --only-watches skips everything else.

The second part, `keys/`, uses 2 000 000 random keys (--keys) at 16 x 16 in plaintext, on fresh nodes that are first
filled with all keys; see `fsbench keys --help`. FileStore's nodes get 2 GiB for pages (--memory 3GiB), and checkpoint when
three eighths of that are dirty. etcd's nodes get a quota of 8 GiB, and are restarted after filling, because the state
that filling leaves behind slows down reads. The peak memory of a node is printed for each system. --keys 0 skips this
part, as does --quick without --keys. --only-keys skips the first part.

Each round of the second part ends with `half-load/`: reads that arrive at a fixed rate, which is half of the rate that the
same system has just reached. Their latency is measured from their arrival, so there is no coordinated omission.

After every run, the servers' own counters must have increased by the number of requests: exactly for etcd (revision
and successful gRPC calls), and at least for FileStore (commands applied and reads, which include the nodes' own). After
writes, the disks must also report enough flushes. Otherwise the comparison fails.

--etcd selects any etcd binary. The default is the one on PATH or, if there is none, one unpacked from Debian's package
without installing a service. Its version is printed. The etcd thresholds in Docs/Thresholds.json apply only to etcd 3.4.23,
so --check skips them for other versions.
"""

import argparse
import os
import time

from harness import etcd, keys, leases, machine, nghttpd, watches
from harness import options as common
from harness.failures import Failed
from harness.filestore import FileStore
from harness.measurements import Measurements
from harness.rounds import in_turn
from harness.runs import Runner
from harness.testbed import Testbed, require, say

KEY = b"compare-etcd-key"
VALUE = b"v" * 100
SHAPES = "1x1,16x1,16x16,32x32"
KEYS = 2_000_000
MEMORY = "3GiB"
FORWARDED_SHAPES = [(1, 1), (16, 16)]
TOOLS = {"h2load": "nghttp2-client", "dpkg-deb": "dpkg"}


def shapes(text):
    """Parses `1x1,16x16` into pairs of connections and streams."""
    pairs = [tuple(int(number) for number in one.split("x")) for one in text.split(",")]
    if any(len(pair) != 2 or not (1 <= pair[0] <= 1000 and 1 <= pair[1] <= 100) for pair in pairs):
        raise ValueError(text)
    return pairs


def add_arguments(parser):
    common.add_common(parser, common.REAL_DISK)
    common.add_rounds(parser, 5)
    common.add_seconds(parser, 3.0)
    common.add_check(parser)
    common.add_etcd(parser)
    parser.add_argument("--quick", action="store_true", help="one round of 2 s, no random keys")
    parser.add_argument(
        "--shapes", type=shapes, default=shapes(SHAPES), metavar="CxM,…",
        help=f"connections x streams (default {SHAPES})")
    parser.add_argument("--no-tls", action="store_true", help="plain text only")
    parser.add_argument(
        "--keys", type=int, metavar="N", help=f"number of random keys, 0 for none (default {KEYS})")
    parser.add_argument(
        "--memory", metavar="SIZE", default=MEMORY,
        help=f"FileStore's memory setting for the random keys (default {MEMORY})")
    parser.add_argument("--only-keys", action="store_true", help="run only the part with random keys")
    parser.add_argument("--only-leases", action="store_true", help="measure only the renewals of leases")
    parser.add_argument("--only-watches", action="store_true", help="run only the measurements of watches")


def resolve(options):
    """Checks the options, and applies those that imply others."""
    if not 0.1 <= options.seconds <= 30:
        raise argparse.ArgumentTypeError("--seconds must be between 0.1 and 30")
    if options.only_keys + options.only_leases + options.only_watches > 1:
        raise argparse.ArgumentTypeError("--only-keys, --only-leases and --only-watches cannot be combined")
    if options.only_leases or options.only_watches:
        options.keys, options.no_tls = 0, True
    if options.keys is None:
        options.keys = 0 if options.quick and not options.only_keys else KEYS
    if not 0 <= options.keys <= 100_000_000:
        raise argparse.ArgumentTypeError("--keys must be between 0 and 100000000")
    if options.only_keys and not options.keys:
        raise argparse.ArgumentTypeError("--only-keys and --keys 0 leave nothing to do")
    if options.quick:
        options.rounds, options.seconds = 1, 2.0


class Comparison:
    def __init__(self, options, testbed):
        self.options, self.testbed = options, testbed
        self.directory, self.processes = testbed.directory, testbed.processes
        self.measurements, self.runner = Measurements(), Runner(self.processes, options.seconds)
        self.fsbench = keys.program() if options.keys else None
        self.etcd_program = etcd.program(self.directory, options.etcd)
        self.etcd_version = etcd.version(self.etcd_program)
        say(f"comparing with etcd {self.etcd_version} ({self.etcd_program})")
        self.stores = {tls: FileStore(testbed, tls) for tls in (False, True)}
        self.certificate = [os.path.join(self.stores[True].path, "n1", name) for name in ("node.pem", "node.key")]

    def all(self):
        if not self.options.only_keys:
            self.one_key()
            self.processes.stop_all()
        if self.options.keys:
            self.random_keys()

    def one_key(self):
        self.etcd = etcd.Etcd(self.etcd_program, self.directory, self.processes, *self.certificate)
        if not self.options.only_leases and not self.options.only_watches:
            row = self.stores[False].row(KEY, VALUE)
            self.nghttpd = nghttpd.Nghttpd(self.directory, self.processes, row, *self.certificate)
        for tls in [False] if self.options.no_tls else [False, True]:
            self.stores[tls].start()
            if not self.options.only_leases and not self.options.only_watches:
                self.stage(tls)
            if not tls and not self.options.only_watches:
                self.renewals()
            if not tls and not self.options.only_leases:
                self.watches()
            self.stores[tls].stop()

    def random_keys(self):
        """Uses fresh nodes, so that etcd does not carry the history of the single key."""
        store = FileStore(self.testbed, arguments=["--memory", self.options.memory])
        store.start()
        other = etcd.Etcd(
            self.etcd_program, self.testbed.new_directory("etcd"), self.processes, *self.certificate, arguments=keys.ETCD_ARGUMENTS)
        for measurement in keys.run(self.fsbench, store, other, self.options):
            self.measurements.add(measurement["name"], measurement["unit"], "etcd", measurement["value"], measurement["reference_value"])
        for system, children in (("FileStore", store.children), ("etcd", other.children)):
            say(f"{system}: peak memory of a node: {max(machine.memory_peak(child) for child in children) >> 20} MiB")

    def stage(self, tls):
        for number in range(self.options.rounds):
            for one in self.options.shapes:
                say(f"round {number + 1} of {self.options.rounds}: {'TLS' if tls else 'plain text'}, {one[0]}x{one[1]}")
                self.compare("tls/" if tls else "", tls, one, number, forwarded=False)
            for one in [] if tls else FORWARDED_SHAPES:
                self.compare("forwarded/", tls, one, number, forwarded=True)

    def renewals(self):
        renewals = leases.Renewals(self.stores[False], self.etcd, self.runner)
        for number in range(self.options.rounds):
            for one in self.options.shapes:
                say(f"round {number + 1} of {self.options.rounds}: renewals, {one[0]}x{one[1]}")
                renewals.measure(self.measurements, one, number)

    def watches(self):
        for number in range(self.options.rounds):
            say(f"round {number + 1} of {self.options.rounds}: watches")
            for name, unit, ours, theirs in watches.compare(self.stores[False], self.etcd, self.options.seconds, number):
                self.measurements.add(name, unit, "etcd", ours, theirs)

    def compare(self, prefix, tls, shape, number, forwarded):
        """Runs one round of one shape: writes, then reads. The order of the systems alternates between rounds."""
        store, leaders = self.stores[tls], (self.stores[tls].leader(), self.etcd.leader())
        nodes = [(leader + 1) % 3 for leader in leaders] if forwarded else leaders
        for is_write in (True, False):
            requests = [store.request(is_write, KEY, VALUE, nodes[0]),
                        self.etcd.request(is_write, KEY, VALUE, nodes[1], tls)]
            if not is_write and not forwarded:
                requests.append(self.nghttpd.request(tls))
            measured = in_turn(number, requests, lambda request: self.runner.run(request, shape))
            results = {request.system: result for request, result in zip(requests, measured)}
            if leaders != (store.leader(), self.etcd.leader()):
                raise Failed("a leader changed during a run")
            self.note(f"{prefix}{'write' if is_write else 'read'}/{shape[0]}x{shape[1]}", results)

    def note(self, name, results):
        ours, theirs = results["FileStore"], results["etcd"]
        self.measurements.add(name, "1/s", "etcd", ours.rate, theirs.rate)
        self.measurements.add(f"{name}/latency", "s", "etcd", ours.mean, theirs.mean)
        self.measurements.add(f"{name}/cpu", "s", "etcd", ours.cpu, theirs.cpu)
        if "nghttpd" in results:
            self.measurements.add(f"{name}/nghttpd", "1/s", "nghttpd", ours.rate, results["nghttpd"].rate)

    def report(self, load_before):
        if not self.options.json:
            print(f"FileStore compared with etcd {self.etcd_version}")
        self.measurements.report(self.options.json)
        runner = self.runner
        say(f"{runner.runs} runs, {runner.repeats} repeated because of CPU steal, {runner.spoiled} accepted despite it; "
            f"load average {load_before} before, {machine.load()} after")
        if self.options.check:
            self.check(common.THRESHOLDS)

    def check(self, path):
        """Raises Failed if a threshold in `path` applies and is missed."""
        skip_etcd = self.etcd_version != etcd.THRESHOLDS_VERSION
        if skip_etcd:
            say(f"skipping the etcd thresholds: they apply to etcd {etcd.THRESHOLDS_VERSION}, not {self.etcd_version}")
        missed = self.measurements.missed(path, self.parts(), skip_etcd=skip_etcd)
        if missed:
            raise Failed("missed thresholds:\n" + "\n".join(f"  {sentence}" for sentence in missed))

    def parts(self):
        """Returns the name prefixes of the requested measurements."""
        if self.options.only_leases or self.options.only_watches:
            return ["renew/" if self.options.only_leases else "watch/"]
        one_key = [] if self.options.only_keys else ["write/", "read/", "forwarded/", "renew/"]
        tls = [] if self.options.only_keys or self.options.no_tls else ["tls/"]
        return one_key + tls + (["keys/", "half-load/"] if self.options.keys else [])


def run(options):
    resolve(options)
    for tool, package in TOOLS.items():
        require(tool, f"apt-get install {package}")
    load_before = machine.load()
    with Testbed(options) as testbed:
        try:
            comparison = Comparison(options, testbed)
            comparison.all()
            comparison.report(load_before)
        except OSError:
            # A node that died closes its connections first.
            time.sleep(0.5)
            testbed.processes.check()
            raise
