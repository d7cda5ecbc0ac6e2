"""Benchmarks the row API against another build of FileStore, such as that of the previous release.

Each build runs three nodes on loopback without TLS. The load is that of the command `etcd` at 16 x 16: h2load writes and reads one
row with a 100-byte value at the leader. Only one cluster has load at a time, and each result is the median of interleaved rounds.
`/cpu` is the CPU time per request of all three nodes. Finally, one client creates tables, through each node in turn.
"""

from harness import options as common
from harness.failures import Failed
from harness.filestore import FileStore
from harness.measurements import Measurements
from harness.rounds import in_turn
from harness.runs import Runner
from harness.testbed import Testbed, require

KEY = b"compare-release"
VALUE = b"v" * 100
SHAPE = (16, 16)
TABLES_PER_ROUND = 60


def add_arguments(parser):
    parser.add_argument("reference", help="a directory with the other build's filestored and fscluster")
    common.add_common(parser, common.REAL_DISK)
    common.add_rounds(parser, 5)
    common.add_seconds(parser, 2)


def measure(store, runner, is_write):
    leader = store.leader()
    result = runner.run(store.request(is_write, KEY, VALUE, leader), SHAPE)
    if store.leader() != leader:
        raise Failed("a leader changed during a run")
    return result


def run(options):
    require("h2load", "apt-get install nghttp2-client")
    measurements = Measurements()
    with Testbed(options) as testbed:
        runner = Runner(testbed.processes, options.seconds)
        stores = [FileStore(testbed), FileStore(testbed, build=options.reference)]
        for store in stores:
            store.start()
        for number in range(options.rounds):
            for name, is_write in (("write/16x16", True), ("read/16x16", False)):
                ours, theirs = in_turn(number, stores, lambda store: measure(store, runner, is_write))
                measurements.add(name, "1/s", "release", ours.rate, theirs.rate)
                measurements.add(f"{name}/cpu", "s", "release", ours.cpu, theirs.cpu)
        for number in range(options.rounds):
            names = [f"created_{number}_{table}" for table in range(TABLES_PER_ROUND)]
            measurements.add("create-table", "1/s", "release", *in_turn(number, stores, lambda store: len(names) / store.create_tables(names)))
    measurements.report(options.json)
