"""Measures `fscluster import` with default options against another build.

Each run imports 200 000 rows of four columns with --create into a new cluster of three nodes with TLS, from CSV and then from NDJSON. It is
timed from start to exit. Each rate is the median of interleaved rounds.
"""

import json
import pathlib
import time

from harness import options as common
from harness.filestore import FileStore, programs
from harness.measurements import Measurements
from harness.testbed import Testbed, output_of, say

ROWS = 200_000


def add_arguments(parser):
    parser.add_argument("reference", help="a directory with the other build's filestored and fscluster")
    common.add_common(parser)
    common.add_rounds(parser, 3)


def write_files(directory):
    rows = [{"id": n * 7919 % ROWS, "name": f"customer {n}", "email": f"user{n}@example.com", "balance": n % 1000} for n in range(ROWS)]
    csv, ndjson = pathlib.Path(directory, "rows.csv"), pathlib.Path(directory, "rows.ndjson")
    csv.write_text(",".join(rows[0]) + "\n" + "".join(",".join(map(str, row.values())) + "\n" for row in rows))
    ndjson.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return csv, ndjson


def rows_per_second(build, files, options):
    """Returns the import rate of each file."""
    _, fscluster = programs(build)
    with Testbed(options) as testbed:
        store = FileStore(testbed, tls=True, build=build)
        store.start(with_table=False)
        rates = []
        for file in files:
            start = time.monotonic()
            summary = json.loads(output_of(fscluster, "import", file.suffix[1:], file, "--create", "--key", "id", "--json", "--directory", store.path))
            rates.append(summary["acknowledged"] / (time.monotonic() - start))
        return rates


def run(options):
    measurements = Measurements()
    with Testbed(options) as testbed:
        files = write_files(testbed.directory)
        for _ in range(options.rounds):
            reference_rates = rows_per_second(options.reference, files, options)
            rates = rows_per_second(None, files, options)
            for file, ours, theirs in zip(files, rates, reference_rates):
                say(f"{file.name}: {ours:.0f} rows/s, and {theirs:.0f} with the other build")
                measurements.add(f"import {file.suffix[1:]}", "rows/s", options.reference, ours, theirs)
    measurements.report(options.json)
