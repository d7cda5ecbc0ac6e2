"""Tables and their columns."""

from ..catalog import TRAIL, Column
from ..choices import COMPARABLE_TYPES, Inapplicable, listed
from . import constraints
from .registry import Purpose, operation

TABLES_MAX = 9
COLUMN_NAMES = ("id", "a", "b", "c", "d", "e", "f", "g")


def new_table(choose, is_temporary=None):
    """Returns the start of a CREATE TABLE, up to the name."""
    if len(choose.catalog.of_kind("rp")) >= TABLES_MAX:
        raise Inapplicable
    if is_temporary is None:
        is_temporary = choose.chance(0.25, "temporary")
    return f"create temp table {choose.name_or_namesake('t')}" if is_temporary else f"create table {choose.qualified_name('t')}"


def table_options(choose, start):
    if " temp " in start:
        return choose.maybe(f" on commit {choose.one('delete rows', 'drop')}", 0.25)
    if choose.chance(0.4, "sharding"):
        return " /*filestore with (partition = 'hash', shards = 2)*/"
    return choose.maybe(f" /*filestore with (colocation = '{choose.one('x', 'y')}')*/", 0.6, "colocation")


def partition_key(choose, columns):
    """Returns a PARTITION BY clause, and the columns that a unique key must then have."""
    strategy = choose.one("range", "range", "list", "list", "hash")
    enums = [one.name for one in choose.catalog.types.values() if one.kind == "e"] * (strategy != "hash")
    key = choose.some(choose.of_family(columns, "integer", "text", "date", "boolean", "numeric", *enums), 1 if strategy == "list" else 2)
    if choose.chance(0.1):
        return f" partition by {strategy} (({choose.pick(choose.of_family(columns, 'integer')).name} % 3))", []
    return f" partition by {strategy} ({listed(key)})", key


def default(choose, column):
    sequences = choose.catalog.of_kind("S")
    if sequences and choose.family(column.type) == "integer" and choose.chance(0.4):
        return f"nextval('{choose.pick(sequences).name}')"
    if (functions := choose.routines("im")) and choose.family(column.type) == "integer" and choose.chance(0.2):
        return f"{choose.pick(functions)}(5)"
    return choose.value(column)


def identity(choose):
    return f"generated {choose.one('always', 'by default', 'by default')} as identity" + choose.maybe(" (start 3 increment 2)", 0.2)


def column_definition(choose, column, others):
    text = f"{column.name} {column.type}{choose.collation(column.type)}"
    if choose.of_family(others, "integer") and choose.chance(0.25, "generated"):
        expression = choose.expression(others)
        column.type = expression.type
        return f"{column.name} {column.type} generated always as ({expression.name}) stored"
    if column.type in ("int", "bigint") and choose.chance(0.2, "sequences"):
        return choose.one(f"{column.name} serial", f"{text} {identity(choose)}")
    text += choose.maybe(f" default {default(choose, column)}", 0.3) + choose.maybe(" not null", 0.1)
    return text + choose.maybe(f" check ({choose.predicate([column], mostly_true=True)})", 0.1, "checks")


def unused_column_name(choose, table):
    return choose.pick([name for name in COLUMN_NAMES if not table.named([name])][:2])


@operation(Purpose.BUILD, 3)
def create_table(choose):
    start = new_table(choose)
    columns = [Column("id", choose.one("int", "int", "int", "bigint")), Column("a", "int")]
    columns += [Column(name, "int" if choose.chance(0.35) else choose.type()) for name in ("b", "c", "d") if choose.chance(0.55)]
    partitioning, needed = partition_key(choose, columns[:3]) if choose.chance(0.45, "partitions") else ("", [])
    parts = [column_definition(choose, column, columns[:2] if place > 1 else []) for place, column in enumerate(columns)]
    if choose.has("trail"):
        parts.append(f"{TRAIL} text")
    if choose.chance(0.7):
        key = columns[:choose.one(1, 1, 2)]
        key += [column for column in needed if column not in key]
        parts.append(f"primary key ({listed(key)}){constraints.deferral(choose, 0.1)}")
    if choose.chance(0.35, "unique"):
        key = choose.some(columns[1:])
        parts.append(constraints.unique(choose, key + [column for column in needed if column not in key]))
    if any(table.keys() for table in choose.catalog.of_kind("rp")) and choose.chance(0.6, "foreign keys"):
        parts.append(constraints.foreign_key(choose, columns))
    return f"{start} ({', '.join(parts)}){partitioning}{table_options(choose, start)}"


@operation(Purpose.BUILD, 0.6)
def create_table_like(choose):
    model = choose.relation("rp" if choose.has("trail") else "rpvm")
    start = new_table(choose)
    options = choose.some(("all", "all", "defaults", "constraints", "indexes", "generated", "identity", "comments"), 3)
    return f"{start} (like {model.name} including {' including '.join(options)}){table_options(choose, start)}"


@operation(Purpose.BUILD, 0.3, "one session")
def create_table_as(choose):
    source = choose.relation("rpvm")
    start = new_table(choose)
    return f"{start}{table_options(choose, start)} as select * from {source.name}{choose.where(source)}{choose.maybe(' with no data', 0.1)}"


@operation(Purpose.CHANGE, 1.5, "drops")
def drop_table(choose):
    if len(choose.catalog.of_kind("rp")) < 3:
        raise Inapplicable
    return f"drop table {', '.join(choose.relation().name for _ in range(choose.one(1, 1, 1, 2)))}{choose.maybe(' cascade')}"


@operation(Purpose.CHANGE, 2, "truncate")
def truncate(choose):
    """PostgreSQL ignores the second mention of a table, and so its children in `ONLY t, t`. No table is therefore named twice."""
    chosen = [choose.relation() for _ in range(choose.one(1, 1, 2))]
    tables = ", ".join({table.name: choose.only(table) for table in chosen}.values())
    return f"truncate {tables}{choose.maybe(' restart identity', 0.4, 'sequences')}{choose.maybe(' cascade')}"


def alter(choose, table, action):
    return f"alter table {choose.only(table)} {action}"


@operation(Purpose.BUILD, 6, "foreign keys")
def add_reference_between_types(choose):
    """Gives a table a key, and another one a column of a different type that refers to it. Some rows get the same values in both."""
    target = choose.relation("r")
    table = choose.relation(where=lambda other: other is not target)
    key, own = (Column(unused_column_name(choose, one), type_name) for one, type_name in zip((target, table), choose.pick(COMPARABLE_TYPES)))
    source = choose.pick(target.columns)
    value = choose.constant(key)
    index = [f"create index on {table.name} ({own.name})"] if choose.chance(0.5) else []
    return [f"alter table {target.name} add column {key.name} {key.type} unique",
            f"update {target.name} set {key.name} = {value} where {source.name} = {choose.constant(source)}",
            f"alter table {table.name} add column {own.name} {own.type} constraint {choose.constraint_name()} references {target.name} ({key.name})"
            f"{constraints.actions(choose)}{constraints.deferral(choose)}",
            *index, f"update {table.name} set {own.name} = (select {key.name} from {target.name} order by 1 limit 1)"]


@operation(Purpose.CHANGE, 3, "columns")
def add_column(choose):
    table = choose.relation()
    column = Column(unused_column_name(choose, table), choose.type())
    definition = column_definition(choose, column, table.columns)
    if choose.chance(0.15, "unique"):
        definition += " unique" + constraints.deferral(choose)
    elif not table.keys("p") and choose.chance(0.15):
        definition += " primary key"
    elif choose.chance(0.2, "foreign keys"):
        definition += f" constraint {choose.constraint_name()} references {choose.relation().name}{constraints.actions(choose)}{constraints.deferral(choose)}"
    step = alter(choose, table, f"add column {definition}")
    # The query shows at once whether a sequence has numbered the rows in another order.
    is_numbered = any(word in definition for word in ("serial", "identity", "nextval"))
    return [step, f"table {table.name}"] if is_numbered else step


@operation(Purpose.CHANGE, 2, "columns")
def drop_column(choose):
    table = choose.relation(where=lambda table: len(table.columns) > 2)
    return alter(choose, table, f"drop column {choose.pick(table.columns).name}{choose.maybe(' cascade')}")


@operation(Purpose.CHANGE, 2, "renames")
def rename_column(choose):
    table = choose.relation("rpvm")
    return alter(choose, table, f"rename column {choose.pick(table.columns).name} to {unused_column_name(choose, table)}")


@operation(Purpose.CHANGE, 4, "column types")
def change_type(choose):
    table = choose.relation()
    column = choose.pick(table.columns)
    similar = {"integer": ("int", "bigint", "smallint", "numeric"), "text": ("text", "varchar(3)", "varchar(10)", "varchar(20)")}
    new = choose.pick(similar.get(choose.family(column.type), [column.type])) if choose.chance(0.7) else choose.type()
    using = choose.one("", "", "", f" using {column.name}::text::{new}", f" using {choose.value(Column(column.name, new))}")
    if choose.family(column.type) == "integer" and choose.chance(0.2):
        using = f" using {choose.expression(table.columns).name}"
    return alter(choose, table, f"alter column {column.name} type {new}{choose.collation(new)}{using}")


@operation(Purpose.CHANGE, 2.5, "columns")
def change_column(choose):
    table = choose.relation("rpv" if choose.chance(0.2) else "rp")
    column = choose.pick(table.columns)
    action = choose.one(f"set default {default(choose, column)}", f"set default {default(choose, column)}", "drop default", "set not null",
                        "set not null", "drop not null")
    return alter(choose, table, f"alter column {column.name} {action}")


@operation(Purpose.CHANGE, 1, "generated")
def drop_expression(choose):
    table = choose.relation(where=lambda table: any(column.is_generated for column in table.columns))
    return alter(choose, table, f"alter column {choose.pick(column for column in table.columns if column.is_generated).name} drop expression")


@operation(Purpose.CHANGE, 2, "sequences")
def change_identity(choose):
    table = choose.relation()
    column = choose.pick(choose.of_family(table.columns, "integer"))
    changes = ("drop identity", "set generated always", "set generated by default", "restart", "restart with 4", "set increment by 2")
    return alter(choose, table, f"alter column {column.name} {choose.pick(changes) if column.is_identity else 'add ' + identity(choose)}")


@operation(Purpose.CHANGE, 2, "columns")
def several_changes(choose):
    """Joins the actions of several ALTER TABLE statements that happen to concern the same table."""
    makers = [add_column, drop_column, change_column, change_type, constraints.add_check, constraints.add_key, constraints.drop_constraint]
    steps = [step for make in choose.random.choices(makers, k=3) if isinstance(step := make(choose), str)]
    parts = [step.replace("table only", "table").split(" ", 3) for step in steps]
    actions = [action for _, _, table, action in parts if table == parts[0][2]]
    if len(actions) < 2:
        raise Inapplicable
    return f"alter table {parts[0][2]} {', '.join(actions)}"


@operation(Purpose.CHANGE, 2, "colocation")
def move_table(choose):
    table = choose.relation(where=lambda table: not table.is_temporary)
    move = choose.one("set (colocation = 'x')", "set (colocation = 'y')", "reset (colocation)")
    # SET WITHOUT OIDS has no effect, but makes PostgreSQL check the same conditions.
    return f"alter table {table.name} /*filestore {move},*/ set without oids"


@operation(Purpose.CHANGE, 0.7, "unlogged")
def change_persistence(choose):
    return alter(choose, choose.relation(), choose.one("set unlogged", "set unlogged", "set logged"))


@operation(Purpose.CHANGE, 0.7, "maintenance")
def comment(choose):
    table = choose.relation()
    objects = [*(f"constraint {one.name} on {table.name}" for one in table.constraints), *(f"trigger {name} on {table.name}" for name in table.triggers),
               *(f"index {name}" for name in table.indexes), *(f"type {name}" for name in choose.catalog.types),
               *(f"routine {name}" for name in choose.catalog.routines)]
    return f"comment on {choose.pick(objects)} is 'note'"


@operation(Purpose.CHANGE, 0.7, "columns")
def change_conditionally(choose):
    table = choose.relation()
    name = choose.pick(COLUMN_NAMES[2:5])
    definition = column_definition(choose, Column(name, "numeric"), [])
    return alter(choose, table, choose.one(f"add column if not exists {definition}", f"drop column if exists {name}",
                                           f"drop constraint if exists {choose.constraint_name()}"))


@operation(Purpose.CHANGE, 3, "maintenance")
def maintain(choose):
    table = choose.relation()
    column = choose.pick(table.columns).name
    return choose.one(
        f"analyze {table.name}", f"analyze {table.name}", f"reindex table {table.name}", f"vacuum {table.name}",
        f"comment on table {table.name} is 'note'", f"comment on column {table.name}.{column} is 'note'",
        f"create statistics {choose.qualified_name('x')}_{choose.number()} on {column}, {choose.pick(table.columns).name} from {table.name}",
        alter(choose, table, f"alter column {column} set {choose.one('statistics 10', 'storage plain', '(n_distinct = 5)')}"),
        alter(choose, table, choose.one("set (fillfactor = 70)", "reset (fillfactor)", "set logged", "set without cluster")))
