"""Benchmarks random keys with `fsbench keys`, which fills both systems, measures them in turn and checks their counters."""

import json
import os
import subprocess

from cluster import ROOT

from .failures import Failed
from .testbed import require

SHAPES = "16x16"
# The default quota is 2 GiB, which the history of many rounds can reach.
ETCD_ARGUMENTS = ["--quota-backend-bytes", str(8 << 30)]
# Enough for a hundred rounds of the maximum length.
SECONDS_MAX = 15000


def program():
    """Returns FSBENCH, which defaults to the program in .build/release."""
    return require(os.environ.get("FSBENCH") or str(ROOT / ".build/release/fsbench"), "Cluster/build fsbench")


def pids(children):
    return ",".join(str(child.pid) for child in children)


def write_token(store):
    """Writes a FileStore cluster's token to a private file, and returns the path for fsbench's --token-file."""
    path = os.path.join(store.path, "token")
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as file:
        file.write(store.token)
    return path


def arguments(fsbench, store, other, options, token_file):
    """`store` and `other` are the running FileStore and etcd."""
    return [
        fsbench, "keys", "--filestore", store.address(store.leader()), "--token-file", token_file,
        "--etcd", f"http://127.0.0.1:{other.plain[other.leader()]}", "--keys", str(options.keys)]


def measuring(store, other, options):
    """Returns the extra arguments for measuring once the keys are loaded."""
    return ["--filled", "--json", "--half-load", "--filestore-pids", pids(store.children), "--etcd-pids", pids(other.children),
            "--shapes", SHAPES, "--rounds", str(options.rounds), "--seconds", str(options.seconds)]


def parse(output):
    """Parses fsbench's measurements: one JSON object per line, each with etcd as its reference."""
    try:
        measurements = [json.loads(line) for line in output.splitlines()]
    except ValueError as error:
        raise Failed(f"cannot parse fsbench's output: {error}\n{output}") from error
    if not measurements or any(measurement.get("reference") != "etcd" for measurement in measurements):
        raise Failed(f"fsbench printed no comparison with etcd:\n{output}")
    return measurements


def call(arguments):
    try:
        done = subprocess.run(arguments, stdout=subprocess.PIPE, text=True, timeout=SECONDS_MAX, check=False)
    except subprocess.TimeoutExpired:
        raise Failed(f"fsbench keys did not finish within {SECONDS_MAX} s") from None
    if done.returncode != 0:
        raise Failed(f"fsbench keys exited with {done.returncode}")
    return done.stdout


def run(fsbench, store, other, options):
    """Fills both systems, restarts etcd (`fsbench keys --help` explains why), and measures."""
    token_file = write_token(store)
    call(arguments(fsbench, store, other, options, token_file) + ["--fill-only"])
    other.restart()
    return parse(call(arguments(fsbench, store, other, options, token_file) + measuring(store, other, options)))
