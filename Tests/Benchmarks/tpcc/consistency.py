"""Checks the consistency conditions, and compares the tables with what the clients were told."""

from .server import Failure, sections


def violations(server, scale, after=""):
    """Returns up to three violating rows, as text, by the name of each condition that does not hold. Clients may be running.

    The conditions see the effect of the statements `after`, which are rolled back.
    """
    conditions = sections("conditions.sql")
    queries = "".join(f"\\echo condition\n{query} limit 3;\n" for query in conditions.values())
    output = server.sql(f"\\set customers {scale.customers}\n\\set delivered_orders {scale.delivered_orders}\n"
                        f"begin;\n{after};\n{queries}rollback;\n")
    return {name: rows for name, rows in zip(conditions, output.split("condition\n")[1:], strict=True) if rows}


def totals(server):
    """Returns the number of new-orders and of payments that the tables show, including the initial ones."""
    orders, payments = server.sql("select count(*) from orders; select count(*) from history").split()
    return {"new-order": int(orders), "payment": int(payments)}


def verify(server, scale, before, outcome):
    """Raises `Failure` unless the conditions hold, and the tables have gained exactly the transactions that were acknowledged.

    `before` are the `totals` from before the clients started, and `outcome` is that of all clients, which must have ended. Each lost
    client may have committed one more transaction.
    """
    if found := violations(server, scale):
        raise Failure("".join(f"condition {name}: violated by\n{rows}" for name, rows in found.items()))
    surplus = {name: total - before[name] - outcome.completed[name] for name, total in totals(server).items()}
    if min(surplus.values()) < 0 or sum(surplus.values()) > outcome.lost_clients:
        raise Failure(f"the tables differ from the acknowledged transactions by {surplus}, and {outcome.lost_clients} clients were lost")
