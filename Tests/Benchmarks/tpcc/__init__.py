"""TPC-C, written from revision 5.11 of its specification, for any server that psql and pgbench can reach.

    server, scale = Server(url, environment), Scale(warehouses=12, percent=1)
    load(server, scale, partitions=12)
    before = totals(server)
    outcome = Terminals([server], scale, clients=16, seconds=10).wait()
    verify(server, scale, before, outcome)

    schema.sql        the nine tables (clause 1.3), and their indexes and foreign keys
    population.py     the initial rows (clause 4.3)
    transactions.sql  the five transactions (clauses 2.4 to 2.8)
    terminals.py      their mix (clause 5.2.3), and the clients that run it
    conditions.sql    the consistency conditions (clause 3.3.2)
    consistency.py    checks those, and that no acknowledged transaction is lost

The results are not comparable with published ones. Docs/Operating/Benchmarks.md lists the differences from an audited run.
"""

from .consistency import totals, verify, violations
from .population import Scale, load
from .server import Failure, Server
from .terminals import Outcome, Terminals, with_statements

__all__ = ["Failure", "Outcome", "Scale", "Server", "Terminals", "load", "totals", "verify", "violations", "with_statements"]
