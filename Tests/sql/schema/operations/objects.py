"""Views, sequences, types, schemas and publications."""

from ..catalog import TRAIL, Column, unqualified
from ..choices import listed
from . import tables, writes
from .registry import Purpose, operation

RELATION_WORDS = {"r": "table", "p": "table", "v": "view", "m": "materialized view", "S": "sequence"}
PUBLICATIONS = ("pub1", "pub2")


def view_query(choose):
    if choose.chance(0.25, "one session"):
        return writes.query(choose)
    source = choose.relation("rpv")
    outputs = [column.name for column in source.columns if column.is_required or choose.chance(0.8)] + [TRAIL] * source.has_trail
    choose.random.shuffle(outputs)
    if choose.chance(0.2):
        outputs.append(f"{choose.expression(source.columns).name} as g")
    condition = choose.maybe(f" where {choose.predicate(source.columns, mostly_true=True)}", 0.7)
    return f"select {choose.one('*', ', '.join(outputs))} from {choose.only(source)}{condition}"


@operation(Purpose.BUILD, 4, "views")
def create_view(choose):
    views = choose.catalog.of_kind("v")
    name = choose.pick(views).name if views and choose.chance(0.25) else choose.qualified_name("v")
    options = choose.maybe(f" with ({choose.one('security_barrier', 'security_invoker')})", 0.3)
    check = choose.maybe(f" with {choose.one('local', 'cascaded')} check option", 0.4)
    return f"create or replace view {name}{options} as {view_query(choose)}{check}"


@operation(Purpose.CHANGE, 1, "views", "one session")
def extend_view(choose):
    """Replaces a view with one that has the same columns and another condition, and perhaps a further column."""
    view = choose.relation("v")
    source = choose.relation("rpv", lambda other: other is not view and len(other.named(column.name for column in view.columns)) == len(view.columns))
    outputs = listed(view.columns) + choose.maybe(f", {choose.pick(source.columns).name} as {tables.unused_column_name(choose, view)}")
    check = choose.maybe(" with check option", 0.3)
    return f"create or replace view {view.name} as select {outputs} from {source.name} where {choose.predicate(source.columns, mostly_true=True)}{check}"


@operation(Purpose.CHANGE, 1, "views")
def change_view(choose):
    name = choose.relation("v").name
    option = choose.one("set (check_option = local)", "reset (check_option)", "set (security_invoker)", "set (security_barrier)")
    return choose.one(f"alter view {name} {option}", f"drop view {name}{choose.maybe(' cascade')}")


@operation(Purpose.BUILD, 2, "materialized views")
def create_materialized_view(choose):
    return f"create materialized view {choose.qualified_name('m')} as {view_query(choose)}{choose.maybe(' with no data', 0.15)}"


@operation(Purpose.CHANGE, 3, "materialized views")
def refresh(choose):
    view = choose.relation("m")
    name = view.name
    if choose.chance(0.15):
        return f"drop materialized view {name}{choose.maybe(' cascade')}"
    if choose.chance(0.2):
        index = f"create unique index on {name} ({listed(choose.some(view.columns, 3))})"
        return [*[index] * (not view.indexes), f"refresh materialized view concurrently {name}"]
    return f"refresh materialized view {name}{choose.maybe(' with no data', 0.1)}"


@operation(Purpose.BUILD, 1, "sequences")
def create_sequence(choose):
    return f"create sequence {choose.qualified_name('q')}{choose.one('', '', ' maxvalue 4 cycle', ' as smallint start 2', ' maxvalue 5')}"


@operation(Purpose.CHANGE, 2, "sequences")
def change_sequence(choose):
    name = choose.pick(choose.catalog.of_kind("S")).name
    table = choose.relation()
    change = choose.one("restart", "restart with 3", "increment 2", "as bigint", "owned by none", f"owned by {table.name}.{choose.pick(table.columns).name}")
    return choose.one(f"alter sequence {name} {change}", f"alter sequence {name} {change}", f"drop sequence {name}{choose.maybe(' cascade')}")


@operation(Purpose.ROWS, 1, "sequences")
def use_sequence(choose):
    name = choose.pick(choose.catalog.of_kind("S")).name
    return choose.one(f"select nextval('{name}')", f"select setval('{name}', {choose.one(1, 2, 4)})", f"select nextval('{name}') = currval('{name}')")


def domain_check(choose, type_name):
    return f"check ({choose.predicate([Column('value', type_name)], mostly_true=True)})"


@operation(Purpose.BUILD, 1.5, "domains")
def create_domain(choose):
    base = choose.one("int", choose.type())
    options = choose.maybe(f" default {choose.constant(Column('value', base))}", 0.3) + choose.maybe(" not null", 0.15)
    return f"create domain {choose.qualified_name('y')} as {base}{options} {choose.maybe(domain_check(choose, base))}"


@operation(Purpose.CHANGE, 3, "domains")
def change_domain(choose):
    domain = choose.user_type("d")
    changes = [f"add {domain_check(choose, domain.base)}{choose.maybe(' not valid', 0.3)}"] * 2
    changes += ["set not null", "drop not null", f"set default {choose.constant(Column('value', domain.base))}", "drop default"]
    changes += [f"{verb} constraint {name}" for name in domain.constraints[:1] for verb in ("drop", "validate")]
    changes += [f"rename constraint {name} to {choose.constraint_name()}" for name in domain.constraints[:1]]
    return f"alter domain {domain.name} {choose.pick(changes)}"


@operation(Purpose.BUILD, 1, "enums")
def create_enum(choose):
    return f"create type {choose.qualified_name('y')} as enum ('b', '1', 'a')"


@operation(Purpose.CHANGE, 2, "enums")
def change_enum(choose):
    enum = choose.user_type("e")
    old = choose.pick(enum.labels)
    new = choose.one("2", "3", "a", "longer")
    return f"alter type {enum.name} " + choose.one(f"add value '{new}'", f"add value '{new}' before '{old}'", f"rename value '{old}' to '{new}'")


@operation(Purpose.BUILD, 1, "composites")
def create_composite(choose):
    return f"create type {choose.qualified_name('y')} as (id int, a {choose.one('int', 'text', *choose.catalog.types)})"


@operation(Purpose.CHANGE, 0.5, "composites", "one session")
def change_row_type(choose):
    return f"alter table {choose.relation().name} {choose.one('not of', 'of ' + choose.user_type('c').name)}"


@operation(Purpose.BUILD, 0.5, "composites", "one session")
def create_typed_table(choose):
    return f"{tables.new_table(choose)} of {choose.user_type('c').name}{choose.maybe(' (primary key (id))')}"


@operation(Purpose.CHANGE, 2, "composites")
def change_composite(choose):
    composite = choose.user_type("c")
    if choose.chance(0.15):
        return f"alter table {choose.relation('r').name} {choose.one(f'of {composite.name}', 'not of')}"
    old = choose.pick(composite.attributes)
    new = choose.one("b", "c")
    change = choose.one(f"add attribute {new} int", f"drop attribute {old}", f"rename attribute {old} to {new}", f"alter attribute {old} type bigint")
    return f"alter type {composite.name} {change}{choose.maybe(' cascade', 0.7)}"


@operation(Purpose.CHANGE, 0.7, "drops")
def drop_type(choose):
    return f"drop type {choose.pick(choose.catalog.types)}{choose.maybe(' cascade', 0.7)}"


def any_object(choose):
    """Returns the words that name a relation or a type after ALTER, and the prefix of such names."""
    if choose.catalog.types and choose.chance(0.2):
        return f"type {choose.pick(choose.catalog.types)}", "y"
    relation = choose.relation("rpvmS")
    return f"{RELATION_WORDS[relation.kind]} {relation.name}", "q" if relation.kind == "S" else unqualified(relation.name)[0]


@operation(Purpose.CHANGE, 3, "renames")
def rename(choose):
    words, prefix = any_object(choose)
    return f"alter {words} rename to {choose.name(prefix)}"


@operation(Purpose.BUILD, 1, "schemas")
def create_schema(choose):
    name = choose.name("s")
    return [f"create schema {name}", *([f"grant all on schema {name} to public"] if choose.chance(0.6, "roles") else [])]


@operation(Purpose.CHANGE, 3, "schemas")
def change_schema(choose):
    schema = choose.pick(choose.catalog.schemas)
    if choose.chance(0.7):
        return f"alter {any_object(choose)[0]} set schema {choose.one(schema, schema, 'public')}"
    return choose.one(f"alter schema {schema} rename to {choose.name('s')}", f"drop schema {schema}{choose.maybe(' cascade')}")


@operation(Purpose.CHANGE, 4, "publications")
def change_publication(choose):
    table = choose.relation()
    member = f"table {choose.only(table)}"
    details = choose.maybe(f" ({listed(choose.some(table.columns, 4))})", 0.2) + choose.maybe(f" where ({choose.predicate(table.columns)})", 0.2)
    schema = f"tables in schema {choose.one('public', *choose.catalog.schemas)}"
    option = choose.one("publish_via_partition_root = true", "publish_via_partition_root = false", "publish = 'insert, truncate'")
    change = choose.one(f"add {member}{details}", f"add {member}{details}", f"set {member}{details}", f"drop {member}", f"add {schema}", f"set ({option})")
    return f"alter publication {choose.pick(PUBLICATIONS)} {change}"
