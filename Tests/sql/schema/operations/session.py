"""The state of a session: savepoints, prepared statements, cursors, locks and parameters. generation.py begins and ends transactions."""

from ..choices import Inapplicable, listed
from . import writes
from .registry import Purpose, operation


def require_transaction(choose):
    if not choose.in_transaction:
        raise Inapplicable


@operation(Purpose.SESSION, 6, "savepoints")
def savepoint(choose):
    require_transaction(choose)
    if choose.savepoints and choose.chance(0.7):
        return f"{choose.one('rollback to', 'rollback to', 'rollback to', 'release')} {choose.pick(choose.savepoints)}"
    return f"savepoint p{len(choose.savepoints) + 1}"


@operation(Purpose.BUILD, 3, "prepared", "one session")
def prepare(choose):
    statement = choose.one(writes.query, writes.query, writes.insert, writes.update, writes.delete, writes.upsert)(choose)
    return f"prepare {choose.name('st')} (int) as {statement.replace(' = 2', ' = $1', 1)}"


@operation(Purpose.ROWS, 5, "prepared")
def execute(choose):
    return f"execute {choose.pick(choose.catalog.prepared)} ({choose.one(1, 2, 3)})"


@operation(Purpose.SESSION, 3, "cursors", "one session")
def declare_cursor(choose):
    relation = choose.relation("rpvm")
    query = f"select * from {relation.name}{choose.where(relation)} order by {listed(relation.columns)}"
    name = choose.name("cur")
    if not choose.in_transaction or not choose.chance(0.4):
        hold = choose.maybe(" with hold", 0.3 if choose.in_transaction else 1)
        return f"declare {name} scroll cursor{hold} for {query}"
    change = choose.one(f"delete from {relation.name}", f"update {relation.name} set {writes.assignments(choose, relation, '')}")
    return [f"declare {name} cursor for {query} for update", f"fetch 1 from {name}", f"{change} where current of {name}", f"close {name}"]


@operation(Purpose.ROWS, 4, "cursors")
def use_cursor(choose):
    name = choose.pick(choose.catalog.cursors)
    return choose.one(f"fetch 1 from {name}", f"fetch all from {name}", f"fetch first from {name}", f"move 1 in {name}", f"close {name}")


@operation(Purpose.SESSION, 0.5)
def lock_table(choose):
    require_transaction(choose)
    return f"lock table {choose.only(choose.relation('rpv'))} in {choose.one('share', 'row exclusive', 'exclusive', 'access exclusive')} mode"


@operation(Purpose.SESSION, 1, "schemas", "one session")
def set_search_path(choose):
    schema = choose.pick(choose.catalog.schemas)
    return f"set search_path = {choose.one(f'{schema}, public', f'public, {schema}', 'public')}"


@operation(Purpose.SESSION, 0.5, "indexes")
def prefer_indexes(choose):
    return "set enable_seqscan = off"


@operation(Purpose.SESSION, 0.4, "triggers", "one session")
def set_replication_role(choose):
    return f"set session_replication_role = {choose.one('replica', 'origin')}"


@operation(Purpose.SESSION, 0.2, "temporary")
def discard(choose):
    return f"discard {choose.one('temp', 'plans')}"
