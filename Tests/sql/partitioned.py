"""Partitions the tables of the differential generator. Every statement must have the same result as on PostgreSQL's plain tables."""

import re


def layouts(rows):
    """Returns the partition key of each table, and the statements that create its partitions."""
    third = rows // 3
    return {
        "t1": ("range (id)", [
            f"create table t1_low partition of t1 for values from (1) to ({third})",
            f"create table t1_high partition of t1 for values from ({2 * third}) to (maxvalue)",
            "create table t1_rest partition of t1 default"]),
        "t2": ("hash (id)", [
            f"create table t2_{remainder} partition of t2 for values with (modulus {modulus}, remainder {remainder})"
            for modulus, remainder in ((2, 0), (4, 1), (4, 3))]),
        "t3": ("list (c_int2)", [
            "create table t3_listed partition of t3 for values in (null, 0, 1)",
            "create table t3_rest partition of t3 default partition by range (c_bool, c_text)",
            "create table t3_middle partition of t3_rest for values from (false, 'a') to (true, 'b')",
            "create table t3_ends partition of t3_rest default"]),
    }


def schema(tables, indexes, rows):
    """Returns the generator's statements for partitioned tables. Some indexes cover a whole table, and some only one partition."""
    statements = []
    for statement in tables:
        created = re.match(r"create table (t[123]) ", statement)
        if created:
            key, partitions = layouts(rows)[created[1]]
            statements += [f"{statement} partition by {key}", *partitions]
        else:
            statements.append(statement)
    return statements + indexes[::5] + [index.replace(" t1 ", " t1_high ") for index in indexes[1::3] if " t1 " in index]
