"""Runs random statements on FileStore and PostgreSQL, and compares values, column names, result types and SQLSTATEs.

FileStore runs each query on plain, indexed and partitioned tables. With --kernels, the tables are large enough for typed vectors, and
each query runs both with `enable_kernels` on and with it off. Exits with 1 if a result differs, if fewer than 70 % of the statements
succeed, if a form of statement or a type never occurs in a successful result, or if no join looks up partitions by an index.
"""

import argparse
import collections
import functools
import re
import sys
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "generators")]

import partitioned  # noqa: E402
import script_forms  # noqa: E402
from connection import Connection, Result  # noqa: E402
from generator import TABLES, BatchGenerator, Generator  # noqa: E402
from grammar import TYPES  # noqa: E402
from newer_forms import NewerGenerator  # noqa: E402

MODIFICATIONS = ("merge", "insert", "update", "correlated_update", "delete", "partition_join_write", "exclusion", *script_forms.SCRIPTS)
# The forms for which the layout of the tables does not matter.
ONE_VARIANT = ("expression", "nested", "special_type", *script_forms.ON_OWN_TABLES)


def prepare(settings, schema, statements):
    connection = Connection(settings)
    connection.use_empty_schema(schema)
    for statement in statements:
        connection.require(statement)
    return connection


def run_script(connection, script):
    """Returns the first error, if any, and as rows the results of the statements before it. Only FETCH has a defined order."""
    connection.require("begin")
    steps = []
    for number, statement in enumerate(script.split(script_forms.SEPARATOR)):
        result = connection.run(statement, copy_data=script_forms.COPY_DATA)
        if result.state:
            break
        rows = result.rows if statement.startswith("fetch") else sorted(result.rows, key=repr)
        steps.append((number, result.tag, result.names, result.types, *rows))
    connection.require("rollback")
    return Result(result.state, result.message, rows=tuple(steps))


def outcome(connection, form, statement, binary):
    """Returns a statement's result and, for a modification, the rows that it left."""
    if form in script_forms.SCRIPTS:
        return run_script(connection, statement), None
    if form not in MODIFICATIONS:
        return connection.run(statement, binary), None
    connection.require("begin")
    result = connection.run(statement)
    left = None if result.state else connection.require(" union all ".join(f"select {table}::text from {table}" for table in TABLES))
    connection.require("rollback")
    return result, left and sorted(left.rows)


def is_data_error(result):
    """Returns whether a value has caused the error. PostgreSQL gives 0A000 for a numeric NaN or infinity cast to an integer."""
    return result.state[:2] == "22" or re.match(r"cannot convert (NaN|infinity) to ", result.message) is not None


def difference(statement, form, ours, theirs):
    """Returns how two outcomes differ, or None."""
    (ours, our_rows), (theirs, their_rows) = ours, theirs
    if ours.state or theirs.state:
        # SQL does not define the order of evaluation. So a statement with several data errors may raise any of them, and a plan
        # may or may not evaluate a failing expression in an unused branch or for a row that it discards.
        states = [state for state in (ours.state, theirs.state) if state]
        if ours.state == theirs.state:
            return None if ours.rows == theirs.rows else "rows"
        if form == "special_type" or form in script_forms.SCRIPTS:
            return "SQLSTATE"
        if len(states) == 2 and form != "expression" and is_data_error(ours) and is_data_error(theirs):
            return "order of evaluation"
        is_conditional = re.search(r"\b(case|coalesce|and|or|in|between)\b", statement)
        if len(states) == 1 and states[0][:2] == "22" and form != "expression" and (is_conditional or form != "nested"):
            return "order of evaluation"
        return "SQLSTATE"
    if (ours.types, ours.names, ours.tag) != (theirs.types, theirs.names, theirs.tag):
        return "description"
    arrange = list if statement.endswith(Generator.IN_ORDER) else collections.Counter
    return "rows" if arrange(ours.rows) != arrange(theirs.rows) or our_rows != their_rows else None


def show(result, other):
    if result.state and (result.state != other.state or result.rows == other.rows):
        return f"{result.state} {result.message}"
    rows = [row for row in result.rows if row not in other.rows] or result.rows
    return f"{result.names} {result.types} {len(result.rows)} rows {rows[:3]}"[:400]


def statements(generator, count, succeeded):
    """Yields `count` random statements with their forms, and then further ones of each form that chance has kept out of `succeeded`."""
    for _ in range(count):
        yield generator.statement()
    for form in sorted(generator.forms) * 10:
        if form not in succeeded:
            generator.aliases = []
            yield form, generator.forms[form]()


def compare(server, reference, seed, count, extra_variants=(), kernels=False, newer=False):
    """Runs `count` statements. Prints the problems, and returns them.

    `extra_variants` holds pairs of a name and a function. It receives a function that creates the tables and returns the
    connection, and must return that connection. With `kernels`, each variant also runs without kernels. With `newer`, the
    statements are those that PostgreSQL 16 to 18 have added.
    """
    generator = (NewerGenerator if newer else BatchGenerator if kernels else Generator)(seed)
    tables, indexes = generator.schema()
    postgres = prepare(reference, "differential", tables)
    variants = {"plain": prepare(server, "plain", tables), "indexed": prepare(server, "indexed", tables + indexes)}
    variants["partitioned"] = prepare(server, "partitioned", partitioned.schema(tables, indexes, generator.rows))
    for name, create in extra_variants:
        variants[name] = create(functools.partial(prepare, server, name, tables + indexes))
    for name in list(variants) if kernels else []:
        # Both variants use the same tables, so one could otherwise get the other's result from the cache.
        connection = variants[f"{name}, without kernels"] = Connection(server)
        connection.require(f"set search_path = {name}; set enable_kernels = off; set enable_result_cache = off")
    for connection in postgres, variants["plain"]:
        connection.require("create extension hstore")
    counts, forms, types, problems = collections.Counter(), set(), set(), []
    for number, (form, statement) in enumerate(statements(generator, count, forms)):
        # A NaN's binary form depends on the instruction that produced it.
        binary = number % 4 == 0 and "NaN" not in statement and "float" not in statement and "Infinity" not in statement
        theirs = outcome(postgres, form, statement, binary)
        counts["failed in PostgreSQL" if theirs[0].state else "succeeded"] += 1
        if not theirs[0].state:
            forms.add(form)
            types.update(theirs[0].types)
        if form == "partition_join":
            counts["partition joins"] += 1
            counts["of those, index joins"] += any("Index" in line and "Join" in line for (line,) in variants["partitioned"].run(f"explain {statement}").rows)
        for name in variants if form not in ONE_VARIANT else ["plain"]:
            ours = outcome(variants[name], form, statement, binary)
            if kind := difference(statement, form, ours, theirs):
                counts[kind] += 1
                if kind != "order of evaluation":
                    problems.append(f"{kind} differs ({name}): {statement}\n  FileStore:  {show(ours[0], theirs[0])}"
                                    f"\n  PostgreSQL: {show(theirs[0], ours[0])}")
                break
    for connection in postgres, variants["plain"]:
        connection.require("drop extension hstore")
    print(f"seed {seed}: {dict(counts)}", flush=True)
    missing = set(generator.forms) - forms | set(postgres.require(f"select {', '.join(f'c_{name}' for name in TYPES)} from t1").types) - types
    if missing:
        problems.append(f"no statement succeeded for {missing}")
    if counts["partition joins"] >= 20 and not counts["of those, index joins"]:
        problems.append("no join with a partitioned table used an index")
    if counts["succeeded"] < 0.7 * count or counts["order of evaluation"] > 0.002 * count:
        problems.append("too few results were compared")
    for problem in sorted(problems, key=len):
        print("FAIL", problem, flush=True)
    return problems


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True, help="libpq connection string of the server under test")
    parser.add_argument("--reference", required=True, help="libpq connection string of PostgreSQL (locale C.UTF-8, time zone UTC)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=5000, help="the number of statements")
    parser.add_argument("--kernels", action="store_true", help="use larger tables, and run with the kernels on and off")
    parser.add_argument("--newer", action="store_true", help="generate what PostgreSQL 16 to 18 have added; the reference must be 18")
    options = parser.parse_args()
    problems = compare(options.server, options.reference, options.seed, options.count, kernels=options.kernels, newer=options.newer)
    return bool(problems)


if __name__ == "__main__":
    sys.exit(main())
