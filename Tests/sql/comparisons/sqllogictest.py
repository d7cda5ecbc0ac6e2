"""Runs files of SQLite's sqllogictest corpus as the engine `postgresql`.

A record that fails is also run on the reference server. If PostgreSQL gives the same answer, the record is not counted.
Exits with 1 if any other result is wrong, or if more than 0.1 % of the records are rejected as unsupported.
"""

import argparse
import collections
import hashlib
import lzma
import re
import sys
import time
from decimal import Decimal
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402

ENGINE = "postgresql"


def records(path):
    """Yields the line number, the words of the first line, the SQL text and the expected lines of each applicable record."""
    text = (lzma.open if path.suffix == ".xz" else open)(path, "rt").read()
    number = 1
    for block in text.split("\n\n"):
        first, number = number, number + block.count("\n") + 2
        lines = [line for line in block.split("\n") if line and not line.startswith("#")]
        applies = True
        while lines and lines[0].startswith(("skipif", "onlyif")):
            condition, engine = lines.pop(0).split()[:2]
            applies &= (engine == ENGINE) == (condition == "onlyif")
        if not lines or not applies or lines[0].startswith("hash-threshold"):
            continue
        if lines[0] == "halt":
            return
        end = lines.index("----") if "----" in lines else len(lines)
        yield first, lines[0].split(), "\n".join(lines[1:end]), lines[end + 1:]


def render(value, kind):
    if value is None:
        return "NULL"
    if kind == "T":
        return re.sub(r"[^ -~]", "@", value) or "(empty)"
    number = Decimal({"t": 1, "f": 0}.get(value, value))
    return str(int(number)) if kind == "I" else f"{float(number):.3f}"


def answer(result, words):
    """Returns a query's values in the corpus's notation and order."""
    kinds, order = words[1], words[2] if len(words) > 2 else "nosort"
    if len(result.types) != len(kinds):
        return [f"{len(result.types)} columns"]
    rows = [[render(value, kind) for value, kind in zip(row, kinds)] for row in result.rows]
    values = [value for row in (sorted(rows) if order == "rowsort" else rows) for value in row]
    return sorted(values) if order == "valuesort" else values


def matches(result, words, expected):
    if words[0] == "statement":
        return (result.state is None) == (words[1] == "ok")
    if result.state:
        return False
    values = answer(result, words)
    digest = hashlib.md5("".join(value + "\n" for value in values).encode(), usedforsecurity=False).hexdigest()
    return expected in (values, [f"{len(values)} values hashing to {digest}"])


def run_file(path, server, reference, counts):
    start = time.monotonic()
    for connection in (server, reference):
        connection.use_empty_schema("sqllogictest")
    for line, words, statement, expected in records(path):
        result = server.run(statement)
        other = reference.run(statement) if words[0] == "statement" else None
        if matches(result, words, expected):
            counts["passed"] += 1
            continue
        other = other or reference.run(statement)
        if result.state == other.state and (result.state or words[0] == "statement" or answer(result, words) == answer(other, words)):
            counts["failed as in PostgreSQL"] += 1
            continue
        counts["unsupported" if result.state == "0A000" else "wrong"] += 1
        if counts["wrong"] + counts["unsupported"] <= 20:
            print(f"FAIL {path.name}:{line}: {statement}\n  got {result.message or result.rows[:5]}, expected {expected[:8]}")
    server.require("drop schema sqllogictest cascade")
    print(f"{path.name}: {time.monotonic() - start:.0f} s; so far {dict(counts)}", flush=True)


def is_acceptable(counts):
    return counts["passed"] > 0 and counts["wrong"] == 0 and counts["unsupported"] * 1000 <= counts.total()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True, help="libpq connection string of the server under test")
    parser.add_argument("--reference", required=True, help="libpq connection string of PostgreSQL")
    parser.add_argument("files", nargs="+", type=Path, help="*.test or *.test.xz files")
    options = parser.parse_args()
    server, reference, counts = Connection(options.server), Connection(options.reference), collections.Counter()
    for path in options.files:
        run_file(path, server, reference, counts)
    return not is_acceptable(counts)


if __name__ == "__main__":
    sys.exit(main())
