"""Statements that read or write rows. With several sessions, each write signs the trails of its rows (ledger.py)."""

from ..catalog import TRAIL
from ..choices import listed
from .registry import Purpose, operation


def target(choose, kinds="rpv"):
    return choose.relation(kinds, lambda relation: relation.columns and relation.has_trail == choose.has("trail"))


def writable(choose, relation):
    """Returns the columns that can be assigned, and rarely also the others."""
    return [column for column in relation.columns if not column.is_generated or choose.chance(0.03)]


def inserted_columns(choose, relation):
    columns = [column for column in writable(choose, relation) if column.is_required or choose.chance(0.3 if column.is_identity else 0.8)]
    return columns or relation.columns[:1]


def column_list(relation, columns):
    return f"({listed(columns)}{f', {TRAIL}' * relation.has_trail})"


def rows(choose, relation, columns, signature, count):
    """Returns the rows of a VALUES clause."""
    def row(number):
        values = ["default" if not column.is_required and choose.chance(0.04) else choose.value(column) for column in columns]
        if relation.has_trail:
            values.append(f"'{signature}.{number}'")
        return f"({', '.join(values)})"

    return ", ".join(row(number) for number in range(count))


def new_signature(choose):
    return f"#{choose.number()}"


def assignments(choose, relation, signature, prefix=""):
    def new_value(column):
        user_type = choose.catalog.types.get(column.type)
        if user_type and user_type.attributes and choose.chance(0.5):
            return f"{column.name}.{choose.pick(user_type.attributes)} = '2'"
        if choose.family(column.type) == "integer" and choose.chance(0.4):
            other = choose.pick(choose.of_family(relation.columns, "integer"))
            return f"{column.name} = {prefix}{choose.one(f'{column.name} + 1', f'{column.name} - 1', f'{column.name} + 10', other.name)}"
        return f"{column.name} = {choose.one('default', prefix + column.name) if choose.chance(0.12) else choose.value(column)}"

    parts = [new_value(column) for column in choose.some(writable(choose, relation))]
    return ", ".join(parts + [f"{TRAIL} = {prefix}{TRAIL} || ' {signature}'"] * relation.has_trail)


def returning(choose, relation):
    return choose.maybe(f" returning {choose.one('*', '*', choose.pick(relation.columns).name)}", 0.25)


def insert_values(choose, relation, signature, alias=""):
    columns = inserted_columns(choose, relation)
    overriding = choose.maybe(" overriding system value", 0.8 if any(column.is_identity for column in columns) else 0)
    values = rows(choose, relation, columns, signature, choose.one(1, 1, 2, 3))
    return f"insert into {relation.name}{alias} {column_list(relation, columns)}{overriding} values {values}"


@operation(Purpose.ROWS, 8)
def insert(choose):
    relation = target(choose)
    return insert_values(choose, relation, new_signature(choose)) + returning(choose, relation)


@operation(Purpose.ROWS, 1, "one session")
def insert_select(choose):
    source = choose.relation("rpvm")
    relation = target(choose)
    columns = inserted_columns(choose, relation)
    values = [choose.pick([*(other.name for other in choose.of_family(source.columns, choose.family(column.type))), choose.typed_constant(column)])
              for column in columns]
    order = ", ".join(f"{place + 1}" for place in range(len(columns)))
    return f"insert into {relation.name} ({listed(columns)}) select {', '.join(values)} from {source.name}{choose.where(source)} order by {order} limit 6"


@operation(Purpose.ROWS, 4, "upserts")
def upsert(choose):
    relation = target(choose)
    signature = new_signature(choose)
    start = insert_values(choose, relation, signature, " as t")
    if choose.chance(0.3):
        return f"{start} on conflict do nothing{returning(choose, relation)}"
    arbiter = f"({listed(choose.pick(relation.keys()) if relation.keys() else relation.columns[:1])})"
    if choose.chance(0.15):
        arbiter = f"on constraint {choose.pick(relation.constraints).name}"
    elif choose.chance(0.1, "indexes"):
        arbiter = f"({listed(choose.some(relation.columns))}) where {choose.predicate(relation.columns, mostly_true=True)}"
    changes = assignments(choose, relation, signature, "t.")
    if not relation.has_trail and choose.chance(0.4):
        changes = changes.replace("= t.", "= excluded.")
    condition = choose.maybe(f" where {choose.predicate(relation.columns, choose.one('t.', 'excluded.'), mostly_true=True)}", 0.25)
    return f"{start} on conflict {arbiter} do update set {changes}{condition}{returning(choose, relation)}"


def condition(choose, relation):
    """Returns a WHERE clause, which sometimes reads another relation."""
    if not choose.chance(0.1):
        return choose.where(relation)
    column = choose.pick(relation.columns)
    other = choose.pick(choose.catalog.of_kind("rpvm"))
    return f" where {column.name} in (select {choose.pick(choose.of_family(other.columns, choose.family(column.type))).name} from {other.name})"


@operation(Purpose.ROWS, 6)
def update(choose):
    relation = target(choose)
    changes = assignments(choose, relation, new_signature(choose))
    return f"update {choose.only(relation)} set {changes}{condition(choose, relation)}{returning(choose, relation)}"


@operation(Purpose.ROWS, 2.5)
def delete(choose):
    relation = target(choose)
    return f"delete from {choose.only(relation)}{condition(choose, relation)}{returning(choose, relation)}"


@operation(Purpose.ROWS, 1.5)
def write_with_join(choose):
    """The new values do not depend on the other relation, so it does not matter which of its rows has matched."""
    relation = target(choose)
    other = choose.relation("rpvm")
    own, theirs = (choose.pick(choose.of_family(one.columns, "integer")).name for one in (relation, other))
    join = f"{other.name} o where t.{own} = o.{theirs}{choose.maybe(' returning t.*', 0.25)}"
    if choose.chance(0.35):
        return f"delete from {choose.only(relation)} t using {join}"
    changes = assignments(choose, relation, new_signature(choose), "t.")
    # PostgreSQL can compute the new values once for each match, so they must not be volatile.
    changes = changes.replace("tester.tick", "").replace("= default", "= null")
    return f"update {choose.only(relation)} t set {changes} from {join}"


@operation(Purpose.ROWS, 3, "many rows")
def insert_many(choose):
    """Large statements sort their rows and their index entries."""
    relation = target(choose)
    columns = inserted_columns(choose, relation)
    values = [choose.one("n", "n", "n % 5") if choose.family(column.type) == "integer" else choose.typed_constant(column) for column in columns]
    return f"insert into {relation.name} ({listed(columns)}) select {', '.join(values)} from generate_series(100, 1200) n"


@operation(Purpose.ROWS, 0.3, "one session")
def insert_defaults(choose):
    relation = target(choose)
    return f"insert into {relation.name} default values{returning(choose, relation)}"


@operation(Purpose.ROWS, 1, "copy", "one session")
def copy_out(choose):
    relation = choose.relation("rrpvm")
    source = choose.one(relation.name, f"{relation.name} ({listed(choose.some(relation.columns))})", f"({query(choose)})")
    return f"copy {source} to stdout"


@operation(Purpose.ROWS, 3, "merge")
def merge(choose):
    relation = target(choose, "rp")
    signature = new_signature(choose)
    key = choose.pick(relation.keys())[0] if relation.keys() else choose.pick(relation.columns)
    source = ", ".join(f"({value}::{choose.family(key.type)})" for value in choose.some(choose.values(key.type), 3))
    columns = [key, *(column for column in inserted_columns(choose, relation) if column is not key)]
    values = ["s.key", *(choose.value(column) for column in columns[1:]), *[f"'{signature}.' || md5(s.key::text)"] * relation.has_trail]
    guard = f" and {choose.predicate(relation.columns, 't.')}"
    clauses = [choose.maybe(f" when matched{guard} then {choose.one('delete', 'delete', 'do nothing')}", 0.4),
               choose.maybe(f" when matched then update set {assignments(choose, relation, signature, 't.')}", 0.8),
               choose.maybe(f" when not matched then insert {column_list(relation, columns)} values ({', '.join(values)})", 0.7)]
    source = f"values {source}"
    if choose.chance(0.25, "one session"):
        other = choose.pick(choose.catalog.of_kind("rpvm"))
        source = f"select distinct {choose.pick(choose.of_family(other.columns, choose.family(key.type))).name} from {other.name}"
    return f"merge into {choose.only(relation)} t using ({source}) s (key) on t.{key.name} = s.key{''.join(clauses) or ' when matched then delete'}"


@operation(Purpose.ROWS, 4, "copy")
def copy(choose):
    relation = target(choose)
    signature = new_signature(choose)
    columns = inserted_columns(choose, relation)

    def line(number):
        fields = [r"\N" if not column.is_required and choose.chance(0.1) else choose.constant(column).strip("'") for column in columns]
        return ";".join(fields + [f"{signature}.{number}"] * relation.has_trail)

    data = "|".join(line(number) for number in range(choose.one(1, 2, 3)))
    row_filter = choose.maybe(f" where {choose.predicate(columns, mostly_true=True)}", 0.15)
    return f"copy {relation.name} {column_list(relation, columns)} from stdin (delimiter ';'){row_filter} /*data {data}*/"


def query(choose):
    relation = choose.relation("rpvm")
    form = choose.one("rows", "rows", "rows", "origin", "count", "join", "whole row", "groups", "union")
    if form == "whole row":
        return f"select to_jsonb(x) as whole from {choose.only(relation)} x{choose.where(relation)}"
    if form == "groups":
        key = choose.pick(choose.of_family(relation.columns, "integer", "text")).name
        return f"select {key}, count(*) from {choose.only(relation)} group by {key}"
    if form == "union":
        other = choose.relation("rpvm")
        first, second = (choose.pick(choose.of_family(one.columns, "integer")).name for one in (relation, other))
        return f"select {first} from {relation.name} {choose.one('union', 'union all', 'except')} select {second} from {other.name}"
    if form == "count":
        return f"select count(*) from {choose.only(relation)}{choose.where(relation)}"
    if form == "join":
        other = choose.relation("rpvm")
        first, second = (choose.pick(choose.of_family(one.columns, "integer")).name for one in (relation, other))
        return f"select x.*, y.{second} as other from {relation.name} x {choose.maybe('left ')}join {other.name} y on x.{first} = y.{second}"
    outputs = "tableoid::regclass::text, *" if form == "origin" and relation.kind != "v" else choose.one("*", listed(choose.some(relation.columns)))
    return f"select {outputs} from {choose.only(relation)}{condition(choose, relation)}"


operation(Purpose.ROWS, 2.5)(query)


@operation(Purpose.ROWS, 0.7)
def lock_rows(choose):
    relation = choose.relation("rpv")
    mode = choose.one("update", "no key update", "share", "key share")
    return f"select * from {relation.name}{choose.where(relation)} for {mode}{choose.one('', '', '', '', ' nowait', ' skip locked')}"


def plain_write(choose):
    """Returns a write without RETURNING, for the body of a routine."""
    return choose.one(insert, insert, update, update, delete)(choose).partition(" returning ")[0]


@operation(Purpose.ROWS, 1.5, "routines")
def write_in_block(choose):
    handler = choose.maybe(" exception when integrity_constraint_violation then raise notice 'trace: handled % %', sqlstate, sqlerrm;", 0.4, "one session")
    body = "; ".join(plain_write(choose) for _ in range(choose.one(1, 2) if choose.has("one session") else 1))
    return f"do $$ begin {body};{handler} end $$"


@operation(Purpose.ROWS, 0.5, "one session")
def write_dynamically(choose):
    """The output of EXPLAIN differs, but its effects and its checks of privileges must not."""
    return f"do $$ begin execute $q$ {choose.one('', 'explain ', 'explain analyze ')}{plain_write(choose)} $q$; end $$"


@operation(Purpose.ROWS, 0.5, "one session")
def write_in_with(choose):
    return f"with changed as ({plain_write(choose)} returning *) select * from changed"


@operation(Purpose.ROWS, 0.5, "one session")
def move_rows(choose):
    source = target(choose)
    relation = choose.relation("rpv", lambda other: other is not source)
    columns = listed(choose.some(relation.named(column.name for column in source.columns), 4))
    moved = f"delete from {source.name}{choose.where(source)} returning *"
    return f"with moved as ({moved}) insert into {relation.name} ({columns}) select {columns} from moved order by {columns}"


@operation(Purpose.ROWS, 2, "one session")
def repeat(choose):
    """Meets the plans and results that the server has cached before a schema change."""
    return choose.pick(choose.history)
