"""Checks the scripts of the unit tests against a server, or records their results.

A script has one statement per line. The lines after it that start with `>` are its result: the rows and the command tag, or a
SQLSTATE. The results in Tests/Unit/SQLTests/Scripts were recorded from PostgreSQL 15, except in the scripts that begin with
`-- FileStore only.`, which test a difference that Docs/SQL.md lists, and those that begin with the version that recorded them, such as
`-- PostgreSQL 18.`.
"""

import argparse
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402

SCHEMA_CONFLICT = "the schema was changed concurrently"


def result_lines(result):
    if result.state:
        return [f"> ERROR {result.state}"]
    rows = ["|".join("NULL" if value is None else value.replace("\n", "\\n") for value in row) for row in result.rows]
    return [f"> {line}" for line in rows + ([] if result.tag.startswith("SELECT") else [result.tag])]


def matches_postgresql(path):
    return not path.read_text().startswith(("-- FileStore only.", "-- PostgreSQL 1"))


def run(settings, path, records, allows_schema_conflicts=False):
    """Returns the number of statements whose result differs from the script's.

    With `allows_schema_conflicts`, a statement may report that the schema was changed concurrently. Outside a transaction block it is
    then repeated, which gives the script's results only if it has had no effect. Inside one, the script ends.
    """
    connection, lines, output, failures = Connection(settings), path.read_text().splitlines(), [], 0
    connection.use_empty_schema("script")
    while lines:
        statement, expected = lines.pop(0), []
        while lines and lines[0].startswith(">"):
            expected.append(lines.pop(0))
        output.append(statement)
        if statement and not statement.startswith("--"):
            result = connection.run(statement)
            while allows_schema_conflicts and result.message == SCHEMA_CONFLICT and connection.is_idle:
                result = connection.run(statement)
            if allows_schema_conflicts and result.message == SCHEMA_CONFLICT:
                connection.require("rollback; reset session authorization; reset all")
                break
            output += result_lines(result)
            if not records and result_lines(result) != expected:
                failures += 1
                print(f"FAIL {path.name}: {statement}\n  got      {result_lines(result)[:8]} {result.message}\n  expected {expected[:8]}")
    connection.require("drop schema script cascade")
    if records:
        path.write_text("\n".join(output) + "\n")
    return failures


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True, help="libpq connection string")
    parser.add_argument("--record", action="store_true", help="replace the results in the files")
    parser.add_argument("files", nargs="+", type=Path)
    options = parser.parse_args()
    return sum(run(options.server, path, options.record) for path in options.files) > 0


if __name__ == "__main__":
    sys.exit(main())
