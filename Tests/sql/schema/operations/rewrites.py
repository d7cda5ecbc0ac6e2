"""Online rewrites. FileStore runs a job as `admin`, and PostgreSQL runs the equivalent ALTER TABLE, or nothing.

`alter`, `write_anew` and `distribute` each return a list of steps, between which the program reads and writes rows. After the last one, no job
is left and no table is distributed. So the catalogs are compared without any allowance for partitions.
"""

import re

from .. import steps
from ..catalog import unqualified
from ..choices import Inapplicable, listed
from . import constraints

NOTHING = "do $$ begin end $$"
FINISH = f"{NOTHING} /*job {steps.FINISH_JOB}*/"
PHYSICAL_TABLE = r"\btableoid\b"
# The changes of a type that keep every value.
WIDER_TYPES = {"smallint": "integer", "integer": "bigint", "bigint": "numeric", "character varying": "text"}
INTEGER_BYTES = {"smallint": 2, "integer": 4, "bigint": 8}


def call(procedure, arguments, equivalent=NOTHING):
    return f"{equivalent} /*job call {procedure}({arguments})*/"


def name_of(table):
    return f"{table.schema}.{unqualified(table.name)}"


def choose_table(choose, kinds):
    """No job accepts a table that uses inheritance."""
    inherited = {parent for table in choose.catalog.relations if not table.is_partition for parent in table.parents}
    return choose.relation(kinds, lambda table: not table.is_temporary and not table.parents and table.name not in inherited)


def without_physical_tables(make):
    """Restricts an operation to statements that mean the same for a distributed table."""
    def restricted(choose):
        made = make(choose)
        if re.search(PHYSICAL_TABLE, str(made)) and not str(made).startswith("/*api"):
            raise Inapplicable
        return made

    return restricted


def alteration(choose, table):
    """Returns the actions for the procedure, and those for PostgreSQL."""
    if choose.chance(0.3):
        key = f"primary key ({listed(choose.some(table.columns))})"
        old = next((constraint.name for constraint in table.constraints if constraint.kind == "p"), None)
        return f"add {key}", f"drop constraint {old}, add constraint {old} {key}" if old else f"add {key}"
    # The procedure also widens the columns that refer to a widened one.
    is_referenced = any(constraint.references == table.name for other in choose.catalog.relations for constraint in other.constraints)
    keys = [column for key in table.keys() for column in key] + (table.columns if table.indexes else [])
    # Unlike ALTER TABLE, it can widen a column of a partition key.
    partition_keys = " ".join(other.partition_key or "" for other in choose.catalog.relations) if table.kind == "p" else ""
    column = choose.pick(column for column in table.columns if not (is_referenced and column in keys) and column.name not in re.findall(r"\w+", partition_keys))
    new = WIDER_TYPES.get(column.type.partition("(")[0], "text") if choose.chance(0.6) else choose.one("smallint", "text", "varchar(3)", "numeric(4,1)")
    using = choose.maybe(f" using {column.name} % 2", 0.2) if choose.family(column.type) == "integer" else ""
    action = f"alter column {column.name} type {new}{using}"
    # Unlike ALTER TABLE, it widens the sequence of a serial column.
    narrow = [name for name, old in column.serial_sequences.items() if new != column.type and INTEGER_BYTES[old] < INTEGER_BYTES.get(new, 0)]
    return action, "; ".join([action, *(f"alter sequence {name} as {new}" for name in narrow)])


def alter(choose):
    table = choose_table(choose, "rp")
    actions, equivalent = alteration(choose, table)
    return [call("fs_rewrite", f"'{name_of(table)}', '{actions}'", f"alter table {name_of(table)} {equivalent}")]


def pace(choose):
    """With several sessions, a job runs beside them. With one, it is held, so that the outcome does not depend on time."""
    return f"pause_before => '{choose.one('copy', 'compare', 'exchange')}'" if choose.has("one session") else "wait => false"


def write_anew(choose):
    return [call("fs_rewrite", f"'{name_of(choose_table(choose, 'rp'))}', {pace(choose)}"), FINISH]


def distribute(choose):
    table = choose_table(choose, "r")
    name = name_of(table)
    column = choose.pick(column for column in table.columns if all(column in key for key in table.keys()))
    made = [call("fs_distribute", f"'{{{name}:{column.name}}}', groups => 2, {pace(choose)}"), FINISH]
    if choose.chance(0.3):
        made += [call("fs_split_group", f"'{name}', {choose.one(0, 1)}, {pace(choose)}"), FINISH]
    if choose.family(column.type) == "integer" and choose.chance(0.3):
        made += [call("fs_isolate", f"'{name}', '{choose.one(1, 2, 3)}', {pace(choose)}"), FINISH]
    return made + [call("fs_undistribute", f"'{{{name}}}', {pace(choose)}"), FINISH]


def statement_with_only(choose, distribution):
    """Returns a statement with ONLY for the table of the step `distribution`. Its keys have the distribution column, which stays."""
    name, column_name = re.search(r"fs_distribute\('\{([^:]+):(\w+)", distribution).groups()
    table = choose.relation("r", lambda table: name_of(table) == name)
    column = choose.pick(table.named([column_name]))
    others = [other for other in table.columns if other.name != column_name]
    key = [column, *choose.random.sample(others, min(len(others), choose.one(0, 1)))]
    alter_only = f"alter table only {name}"
    return choose.one(
        lambda: f"{alter_only} add {constraints.unique(choose, key)}",
        lambda: f"{alter_only} add primary key ({listed(key)})",
        lambda: f"create unique index on only {name} ({listed(key)})",
        lambda: f"{alter_only} add check ({choose.predicate(table.columns, mostly_true=True)})",
        lambda: f"{alter_only} add {constraints.foreign_key(choose, table.columns)}",
        lambda: f"{alter_only} alter column {choose.pick(table.columns).name} set not null",
        lambda: f"{alter_only} drop column {choose.pick(others).name}",
        lambda: f"{alter_only} {choose.one('disable', 'disable', 'enable')} trigger {choose.pick(table.triggers)}",
        lambda: f"truncate only {name}",
        lambda: f"select count(*) from only {name}",
        lambda: f"delete from only {name}{choose.where(table)}")()
