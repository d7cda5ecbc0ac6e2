"""Benchmarks transactions on three FileStore nodes against etcd and PostgreSQL on this machine, using `fsbench tx`.

`fsbench tx --help` describes the workloads. Each system has three nodes on loopback without TLS, and acknowledges a
commit once it is durable on two of them. PostgreSQL has a primary and two standbys, with `synchronous_standby_names` set
to any one of the two. A FileStore node has a memory budget of 1 GiB, and a PostgreSQL server 1 GiB of shared buffers.
FileStore's balancing is off, because a leadership transfer aborts transactions.

--etcd selects etcd as in the command `etcd`.
"""

import subprocess

from harness import etcd, keys, postgres
from harness import options as common
from harness.failures import Failed
from harness.filestore import FileStore
from harness.testbed import Testbed, say

MEMORY_MIB = 1024


def add_arguments(parser):
    common.add_common(parser, common.REAL_DISK)
    common.add_rounds(parser, 3)
    common.add_seconds(parser, 3)
    common.add_check(parser)
    common.add_etcd(parser)
    common.add_postgres(parser, postgres.PROGRAMS)
    parser.add_argument("--quick", action="store_true", help="one round of 1 s")


def measure(fsbench, store, etcd_cluster, postgres_cluster, options):
    call = [
        fsbench, "tx", "--filestore", store.address(store.leader()), "--token-file", keys.write_token(store),
        "--etcd", f"http://127.0.0.1:{etcd_cluster.plain[etcd_cluster.leader()]}", "--postgres", postgres_cluster.url, *common.for_fsbench(options)]
    done = subprocess.run(call, env=postgres_cluster.environment, timeout=keys.SECONDS_MAX, check=False)
    store.processes.check()
    if done.returncode != 0:
        raise Failed(f"fsbench tx exited with {done.returncode}")


def run(options):
    if options.quick:
        options.rounds, options.seconds = 1, 1
    fsbench = keys.program()
    with Testbed(options) as testbed:
        store = FileStore(testbed, arguments=["--memory", f"{MEMORY_MIB}MiB", "--balance", "off"])
        etcd_program = etcd.program(testbed.directory, options.etcd)
        postgres_cluster = postgres.Postgres(testbed, {"shared_buffers": f"{MEMORY_MIB}MB"}, options.postgres)
        say(f"comparing with etcd {etcd.version(etcd_program)} and PostgreSQL {postgres_cluster.query('SHOW server_version')}")
        store.start()
        measure(fsbench, store, etcd.Etcd(etcd_program, testbed.directory, testbed.processes), postgres_cluster, options)
