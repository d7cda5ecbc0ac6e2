"""Calls of the row API, each with the statement that has the same effect in PostgreSQL. They run outside the session, as `admin`."""

import json
import urllib.parse

from ..catalog import TRAIL, Column, unqualified
from ..choices import Inapplicable
from . import tables
from .registry import Purpose, operation

API_TYPES = {"bigint": "int64", "text": "text", "boolean": "bool"}


def step(choose, method, path, body, statement):
    if choose.in_transaction:
        raise Inapplicable
    return f"/*api {method} {path} {json.dumps(body)}*/ {statement}"


def json_value(literal):
    return literal.strip("'") if literal.startswith("'") else json.loads(literal)


@operation(Purpose.BUILD, 3, "row API")
def create_typed_storage(choose):
    name = tables.new_table(choose, is_temporary=False).split()[-1]
    name = unqualified(name)
    columns = [Column("id", "bigint", True), Column("a", "bigint")]
    columns += [Column(other, choose.pick(API_TYPES), choose.chance(0.2)) for other in ("b", "c") if choose.chance(0.6)]
    columns += [Column(TRAIL, "text")] * choose.has("trail")
    body = {"name": name, "primary_key": ["id"],
            "columns": [{"name": column.name, "type": API_TYPES[column.type], "nullable": not column.is_required} for column in columns]}
    if choose.chance(0.5, "colocation"):
        body["colocation"] = choose.one("x", "y")
    definitions = ", ".join(f"{column.name} {column.type}{' not null' * column.is_required}" for column in columns)
    return step(choose, "POST", "/v1/tables", body, f"create table public.{name} ({definitions}, primary key (id))")


def is_addressable(choose, table):
    """Returns whether the table has a key that the row API can use, and only columns whose values are easy to write in JSON."""
    has_key = any(constraint.kind == "p" and not constraint.is_deferrable for constraint in table.constraints)
    is_plain = choose.of_family(table.columns, "integer", "text", "boolean") == table.columns
    return has_key and is_plain and table.schema == "public" and not any(column.is_generated for column in table.keys("p")[0])


@operation(Purpose.ROWS, 8, "row API", "one session")
def write_row(choose):
    table = choose.relation("r", lambda table: is_addressable(choose, table))
    name = f"public.{unqualified(table.name)}"
    key = {column.name: choose.constant(column) for column in table.keys("p")[0]}
    others = [column for column in table.columns if column.name not in key and not column.is_generated and not column.is_identity]
    path = f"/v1/tables/{unqualified(name)}/row?key={urllib.parse.quote(json.dumps([json_value(value) for value in key.values()]))}"
    where = " and ".join(f"{column} = {value}" for column, value in key.items())
    method = choose.one("PUT", "PUT", "PATCH", "DELETE")
    if method == "PUT" and len(key) + len(others) + sum(column.is_generated for column in table.columns) < len(table.columns):
        raise Inapplicable
    row = {column.name: "null" if choose.chance(0.1) else choose.constant(column) for column in (others if method == "PUT" else choose.some(others))}
    assigned = row if method == "PATCH" else key | row
    # A put may name an identity in its key, which an UPDATE cannot assign.
    identities = {column.name for column in table.columns if column.is_identity}
    updates = [f"{column} = {value}" for column, value in assigned.items() if column not in identities]
    if method == "PUT" and not updates:
        raise Inapplicable
    present = f"update only {name} set {', '.join(updates)} where {where}"
    absent = "raise no_data_found"
    if method == "PUT":
        absent = f"insert into {name} ({', '.join(assigned)}) overriding system value values ({', '.join(assigned.values())})"
    elif method == "DELETE":
        present = f"delete from only {name} where {where}"
    statement = f"do $$ begin if exists (select from only {name} where {where}) then {present}; else {absent}; end if; end $$"
    return step(choose, method, path, None if method == "DELETE" else {column: json_value(value) for column, value in row.items()}, statement)
