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
        "o1": ("list (shop)", [
            "create table o1_first partition of o1 for values in (null, 0, 1)",
            "create table o1_rest partition of o1 default partition by range (day)",
            "create table o1_early partition of o1_rest for values from (minvalue) to ('2024-01-03')",
            "create table o1_late partition of o1_rest default",
            "create index on o1_late (serial)"]),
        "o2": ("hash (shop)", [f"create table o2_{remainder} partition of o2 for values with (modulus 2, remainder {remainder})" for remainder in (0, 1)]),
        "o3": ("range (shop, tag)", [
            "create table o3_middle partition of o3 for values from (1, 'b') to (4, 'b')",
            "create table o3_ends partition of o3 default"]),
    }


def schema(tables, indexes, rows):
    """Returns the generator's statements for partitioned tables. Some indexes cover a whole table, and some only one partition."""
    statements = []
    for statement in tables:
        created = re.match(r"create table ([to][123]) ", statement)
        if created:
            key, partitions = layouts(rows)[created[1]]
            statements += [f"{statement} partition by {key}", *partitions]
        else:
            statements.append(statement)
    return statements + indexes[::5] + [index.replace(" t1 ", " t1_high ") for index in indexes[1::3] if " t1 " in index]
