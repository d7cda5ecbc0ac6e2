"""Triggers and routines. fixtures.sql has the function `tester.trace`."""

from ..catalog import unqualified
from ..choices import listed
from . import constraints, writes
from .registry import Purpose, operation


def events(choose, relation, more=()):
    chosen = choose.some(["insert", "update", "delete", *more], 3) if choose.chance(0.6) else ["insert", "update", "delete"]
    columns = choose.maybe(f" of {listed(choose.some(relation.columns))}", 0.2)
    return " or ".join(event + columns if event == "update" else event for event in chosen)


def when(choose, relation, event_list):
    rows = [row for row, absent in (("new.", "delete"), ("old.", "insert")) if absent not in event_list]
    if not rows or not choose.chance(0.4):
        return ""
    if len(rows) == 2 and choose.chance(0.3):
        return " when (old.* is distinct from new.*)"
    return f" when ({choose.predicate(relation.columns, choose.pick(rows), mostly_true=True)})"


def call(choose, *behaviors, arguments=(), may_be_deferred=False):
    own = choose.routines("tf")
    if own and choose.chance(0.5):
        return f"execute function {choose.pick(own)}({'once' * may_be_deferred})"
    if not arguments and choose.chance(0.15):
        return "execute function tester.pass()"
    chosen = [*arguments, *(["log"] if choose.chance(0.4) else [])]
    if behaviors and choose.chance(0.3, "one session"):
        chosen.append(choose.pick(behaviors))
    return f"execute function tester.trace({', '.join(chosen)})"


@operation(Purpose.BUILD, 4, "triggers")
def create_row_trigger(choose):
    table = choose.relation()
    timing = choose.one("before", "after")
    event_list = events(choose, table)
    function = call(choose, "skip", "change", "change", "fail") if timing == "before" else call(choose, "fail")
    name = choose.pick(table.triggers) if table.triggers and choose.chance(0.1) else choose.name("g")
    return f"create or replace trigger {name} {timing} {event_list} on {table.name} for each row{when(choose, table, event_list)} {function}"


@operation(Purpose.BUILD, 1.5, "triggers")
def create_statement_trigger(choose):
    relation = choose.relation("rpv")
    return f"create trigger {choose.name('g')} {choose.one('before', 'after')} {events(choose, relation, ['truncate'])} on {relation.name} {call(choose)}"


@operation(Purpose.BUILD, 1.5, "triggers")
def create_transition_trigger(choose):
    table = choose.relation()
    event, ages = choose.one(("insert", ["new"]), ("delete", ["old"]), ("update", ["old", "new"]))
    names = " ".join(f"{age} table as {age}_rows" for age in ages)
    function = call(choose, arguments=[f"{age}_rows" for age in ages])
    level = choose.one("statement", "statement", "row")
    return f"create trigger {choose.name('g')} after {event} on {table.name} referencing {names} for each {level} {function}"


@operation(Purpose.BUILD, 4, "triggers", "deferral")
def create_constraint_trigger(choose):
    table = choose.relation()
    event_list = events(choose, table)
    return (f"create constraint trigger {choose.name('g')} after {event_list} on {table.name}{constraints.deferral(choose, 0.9)} "
            f"for each row{when(choose, table, event_list)} {call(choose, 'fail', may_be_deferred=True)}")


@operation(Purpose.BUILD, 1, "triggers", "views", "one session")
def create_instead_trigger(choose):
    view = choose.relation("v")
    return f"create trigger {choose.name('g')} instead of {events(choose, view)} on {view.name} for each row {call(choose, 'skip', 'change')}"


@operation(Purpose.CHANGE, 2, "triggers")
def change_trigger(choose):
    relation = choose.relation("rpv", lambda relation: relation.triggers)
    name = choose.pick(relation.triggers)
    mode = choose.one("disable", "disable", "enable", "enable always", "enable replica")
    return choose.one(
        f"drop trigger {name} on {relation.name}", f"alter trigger {name} on {relation.name} rename to {choose.name('g')}",
        f"alter table {choose.only(relation)} {mode} trigger {name}", f"alter table {choose.only(relation)} {mode} trigger {name}",
        f"alter table {choose.only(relation)} {choose.one('disable', 'enable')} trigger {'all' if choose.chance(0.3, 'one session') else 'user'}")


def routine_name(choose, prefix):
    """Returns a new name, or that of a routine which is then replaced."""
    return choose.pick([choose.qualified_name(prefix), *choose.routines(prefix)])


@operation(Purpose.BUILD, 1.5, "triggers", "routines", "one session")
def create_writing_trigger_function(choose):
    # Deferred triggers all run at the first level, and could fire each other forever. So they write once in a transaction.
    is_due = "pg_trigger_depth() = 1 and (tg_nargs = 0 or tester.is_first_call(tg_name))"
    body = f"if {is_due} then {writes.plain_write(choose)}; end if; if tg_op = 'DELETE' then return old; end if; return new;"
    security = choose.maybe(" security definer", 0.4, "roles")
    return f"create or replace function {routine_name(choose, 'tf')}() returns trigger language plpgsql{security} as $$ begin {body} end $$"


@operation(Purpose.BUILD, 2, "routines", "one session")
def create_function(choose):
    statement = writes.plain_write(choose) if choose.chance(0.7) else f"perform * from ({writes.query(choose)}) q"
    query = statement.replace("perform", "select")
    body = choose.one(f"language plpgsql as $$ begin {statement}; return 1; end $$", f"language sql as $$ {query}; select 1 $$",
                      f"begin atomic {query}; select 1; end")
    return f"create or replace function {routine_name(choose, 'fn')}() returns int{choose.maybe(' security definer', 0.4, 'roles')} {body}"


@operation(Purpose.BUILD, 0.7, "stored code")
def create_immutable_function(choose):
    """Indexes, checks, policies and generated columns use these. All have the same results, so replacing one damages nothing."""
    body = choose.one("language plpgsql as $$ begin return n % 4; end $$", "language sql as 'select (n % 4)::int'", "return (n % 4)::int")
    return f"create or replace function {routine_name(choose, 'im')}(n bigint) returns int immutable {body}"


@operation(Purpose.BUILD, 1, "routines", "one session")
def create_row_function(choose):
    """Its result and its variable have the row type of a relation, which can change later."""
    relation = choose.relation("rpv")
    query = f"select * from {relation.name}{choose.where(relation)}"
    loop = f"declare r {relation.name}%rowtype; begin for r in {query} loop return next r; end loop; end"
    body = choose.one(f"language sql stable as $$ {query} $$", f"language plpgsql as $$ {loop} $$", f"begin atomic {query}; end")
    return f"create function {choose.name('rs')}() returns setof {relation.name}{choose.maybe(' security definer', 0.3, 'roles')} {body}"


@operation(Purpose.BUILD, 1, "routines", "one session")
def create_procedure(choose):
    body = f"{writes.plain_write(choose)}; {choose.one('commit; ', 'rollback; ', '')}{writes.plain_write(choose)};"
    return f"create or replace procedure {routine_name(choose, 'pr')}() language plpgsql as $$ begin {body} end $$"


@operation(Purpose.ROWS, 3, "routines")
def call_routine(choose):
    forms = {"fn": "select", "rs": "select * from", "pr": "call"}
    return choose.pick(f"{form} {name}()" for prefix, form in forms.items() for name in choose.routines(prefix))


@operation(Purpose.CHANGE, 1.5)
def change_function(choose):
    name = choose.pick(choose.catalog.routines)
    if choose.chance(0.6, "roles"):
        return f"alter routine {name} {choose.one(f'owner to {choose.role()}', f'owner to {choose.role()}', 'security definer', 'security invoker')}"
    return choose.one(f"drop routine {name}{choose.maybe(' cascade')}", f"alter routine {name} rename to {choose.name(unqualified(name)[:2])}",
                      *(f"alter routine {name} set schema {schema}" for schema in choose.catalog.schemas[:1]))
