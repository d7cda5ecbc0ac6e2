"""Makes a view of each random query, and checks that its printed definition means the same as the query, on both servers."""

import dataclasses

from differential import MODIFICATIONS, difference, prepare, show
from generator import Generator


def compare(server, reference, seed, count):
    """Returns the problems, and the number of views that were compared."""
    generator = Generator(seed)
    tables, _ = generator.schema()
    ours, theirs = prepare(server, "definitions", tables), prepare(reference, "definitions", tables)
    problems, compared = [], 0
    for number in range(count):
        form, statement = generator.statement()
        if form in MODIFICATIONS or (expected := theirs.run(statement)).state:
            continue
        names = [f"c{position}" for position in range(len(expected.names))]
        # Some results have a pseudo-type, which a view cannot have.
        if ours.run(f"create temp view printed ({', '.join(names)}) as {statement}").state:
            continue
        printed = ours.run(f"select pg_get_viewdef('printed', {number % 2 == 0})")
        ours.require("drop view printed")
        if printed.state:
            problems.append(f"{statement}\n  {printed.message}")
            continue
        compared += 1
        for name, connection in ("PostgreSQL", theirs), ("FileStore", ours):
            original, result = connection.run(statement), connection.run(printed.rows[0][0])
            kind = difference(statement, form, (dataclasses.replace(result, names=original.names), None), (original, None))
            if kind not in (None, "order of evaluation"):
                problems.append(f"{kind} differs in {name}: {statement}\n{printed.rows[0][0]}\n  {show(result, original)}")
                break
    return problems, compared
