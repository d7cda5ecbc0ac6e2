"""Runs the 22 TPC-H queries on FileStore and PostgreSQL, and compares values, column names and result types exactly.

Replaces the schema tpch on both servers. Needs the Python environment of requirements.txt, which includes tpchgen-cli.
"""

import argparse
import itertools
import re
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import psycopg

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402

HERE = Path(__file__).resolve().parent
TABLES = ("region", "nation", "supplier", "customer", "part", "partsupp", "orders", "lineitem")


def split_statements(text):
    return [statement.strip() for statement in re.sub(r"(?m)^--.*$", "", text).split(";") if statement.strip()]


def read_queries():
    """Returns the statements of each query by its number."""
    _, *parts = re.split(r"(?m)^-- Q(\d+):.*$", (HERE / "tpch.sql").read_text())
    return {int(number): split_statements(text) for number, text in zip(parts[::2], parts[1::2])}


def copy_table(connection, table, path):
    with path.open("rb") as file, connection.cursor().copy(f"copy tpch.{table} from stdin (format csv, header)") as copy:
        while block := file.read(1 << 20):
            copy.write(block)


def load(settings, directory):
    connection = Connection(settings)
    connection.use_empty_schema("tpch")
    for statement in split_statements((HERE / "tpch_schema.sql").read_text()):
        connection.require(statement)
    with psycopg.connect(settings, autocommit=True) as loader:
        for table in TABLES:
            print(f"  {table}", flush=True)
            copy_table(loader, table, directory / f"{table}.csv")
            connection.require(f"vacuum analyze {table}")


def generate_and_load(options):
    with tempfile.TemporaryDirectory(prefix="filestore-tpch-") as directory:
        generator = Path(sys.executable).with_name("tpchgen-cli")
        subprocess.run([generator, "csv", "--quiet", f"--scale-factor={options.scale}", f"--output-dir={directory}"], check=True)
        for name, settings in (("reference", options.reference), ("server", options.server)):
            print(f"loading the {name}", flush=True)
            load(settings, Path(directory))


def run_query(connection, statements):
    """Returns the result of the SELECT among the statements, and its duration in milliseconds."""
    for statement in statements:
        start = time.perf_counter()
        result = connection.require(statement)
        if statement.startswith("select"):
            outcome = result, (time.perf_counter() - start) * 1000
    return outcome


def describe_difference(actual, expected):
    """Returns the first difference between two results, or None."""
    if (actual.names, actual.types) != (expected.names, expected.types):
        return f"the columns are {actual.names} {actual.types}, expected {expected.names} {expected.types}"
    for position, (row, expected_row) in enumerate(itertools.zip_longest(actual.rows, expected.rows), 1):
        if row != expected_row:
            return f"row {position} is {row}, expected {expected_row}"
    return None if expected.rows else "PostgreSQL returns no rows, so nothing was compared"


def compare_query(server, reference, number, statements, rounds):
    """Prints the median times of a query and any problem. Returns whether the results are equal."""
    references, servers = [], []
    try:
        for _ in range(rounds):
            references.append(run_query(reference, statements))
            servers.append(run_query(server, statements))
    except RuntimeError as error:
        problem = error
    else:
        (actual, _), (expected, _) = servers[-1], references[-1]
        server_ms, reference_ms = (statistics.median(milliseconds for _, milliseconds in runs) for runs in (servers, references))
        print(f"Q{number:<2} {len(actual.rows):5} rows   server {server_ms:9.1f} ms   reference {reference_ms:9.1f} ms", flush=True)
        problem = describe_difference(actual, expected)
    if problem:
        print(f"FAIL Q{number}: {problem}", flush=True)
    return not problem


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True, help="libpq connection string of the server under test")
    parser.add_argument("--reference", required=True, help="libpq connection string of PostgreSQL (locale C.UTF-8, time zone UTC)")
    parser.add_argument("--scale", type=float, default=0.1, help="the scale factor (default: 0.1)")
    parser.add_argument("--only", type=int, choices=range(1, 23), action="append", metavar="N", help="run only query N; can be repeated")
    parser.add_argument("--rounds", type=int, choices=range(1, 101), metavar="N", default=1, help="how often each query runs (default: 1)")
    loading = parser.add_mutually_exclusive_group()
    loading.add_argument("--load-only", action="store_true", help="load the data, and run no queries")
    loading.add_argument("--no-load", action="store_true", help="use the data of an earlier run")
    return parser.parse_args()


def main():
    options = parse_options()
    if not options.no_load:
        generate_and_load(options)
    if options.load_only:
        return 0
    server, reference = Connection(options.server), Connection(options.reference)
    for connection in (server, reference):
        connection.require("set search_path = tpch")
    server.require("set enable_result_cache = off")
    queries = read_queries()
    results = [compare_query(server, reference, number, queries[number], options.rounds) for number in options.only or range(1, 23)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
