"""Examines the two databases. It shares no code with `fscluster migrate verify`."""

import collections
import re

from schema import state

from . import Failure
from .application import LEDGERS, SKIPPABLE

QUERIES = {
    **{part: query.replace("relreplident", "''") for part, query in state.CATALOG_QUERIES.items() if part != "publications"},
    "options": "select oid::regclass, unnest(reloptions) from pg_class where relnamespace in ({spaces})",
    # LIKE INCLUDING IDENTITY gives a sequence another type in PostgreSQL 15.
    "types of sequences": """
        select seqrelid::regclass, seqtypid::regtype from pg_sequence
        where seqrelid not in (select objid from pg_depend where classid = 'pg_class'::regclass and deptype = 'i')""",
    "schemas": "select nspname, nspowner::regrole, has_schema_privilege('u1', oid, 'usage') from pg_namespace where oid in ({spaces})",
    "roles": "select rolname, rolinherit, rolbypassrls from pg_roles where rolname ~ '^u\\d'",
    "memberships": "select member::regrole || ' ' || roleid::regrole from pg_auth_members where member::regrole::text ~ '^u\\d'",
    "owners of sequences": """
        select objid::regclass, refobjid::regclass, attname from pg_depend join pg_attribute on attrelid = refobjid and attnum = refobjsubid
        where classid = 'pg_class'::regclass and deptype in ('a', 'i')
          and objid in (select oid from pg_class where relkind = 'S' and relnamespace in ({spaces}))""",
}
# A dump has no dropped columns, publishing changes replica identities, and a step refreshes materialized views at a time of its own.
# Queries of their own compare the last three.
IGNORED_PROPERTIES = {"attnum", "stxkeys", "indisreplident", "relispopulated", "last_value", "reloptions", "data_type"}
DEFAULT_PRIVILEGES = re.compile(r"\{(\w+)=(arwdDxt|rwU)/\1\}|\{=([XU])/(\w+),\4=\3/\4\}")


def require_equal(what, rows_by_side):
    (one, first), (other, second) = ((side, collections.Counter(rows)) for side, rows in rows_by_side.items())
    if first != second:
        lines = [f"only in {side}: {str(row)[:400]}" for side, rows in ((one, first - second), (other, second - first)) for row in list(rows)[:5]]
        raise Failure(f"silent difference in {what}", "\n".join(lines))


def check_definitions(source, target, restore):
    """Checks that the catalogs are equal, except for what PostgreSQL itself changes in the database that `restore()` yields.

    Returns whether that exception was needed. For example, a dump does not say that a child has validated an inherited check.
    """
    theirs = definitions(source)
    ours = definitions(target)
    if theirs == ours:
        return False
    with restore() as copy:
        restored = definitions(copy)
    for part in QUERIES:
        kept = {row[0] for row in restored[part]} - {row[0] for row in ours[part]}
        missing = {row for row in theirs[part] - ours[part] if row in restored[part] or row[0] in kept}
        require_equal(part, {source.side: missing, target.side: ours[part] - theirs[part] - restored[part]})
    return True


def check_contents(old, new, compares_sequences):
    objects = {database: state.Objects(database) for database in (old, new)}
    require_equal("rows", {database.side: contents(database, objects[database]) for database in objects})
    if compares_sequences:
        require_equal("values of sequences", {database.side: sequences(database, objects[database]) for database in objects})
    if unpopulated := objects[old].stored.keys() - objects[new].stored.keys():
        raise Failure("a materialized view is not populated", str(unpopulated))


def check_selection(source, target, is_skipped):
    """A table that is left out stays writable in PostgreSQL, and FileStore has no foreign key to it."""
    if is_skipped == bool(target.rows("select from pg_constraint where conname = 'to_attic'")):
        raise Failure(f"the foreign key to a table that is {'skipped remains' if is_skipped else 'migrated is missing'}")
    if is_skipped:
        source.require(f"delete from {SKIPPABLE} where false")


def definitions(database):
    """Returns the rows of each part of the catalog. Each row begins with the name of an object."""
    objects = vars(state.Objects(database))
    return {part: set(comparable_rows(database.require(query.format_map(objects)))) for part, query in QUERIES.items()}


def comparable_rows(result):
    for row in result.rows:
        if re.search("filestore_migration|to_attic", row[0]) or len(row) == 2 and DEFAULT_PRIVILEGES.fullmatch(row[1] or ""):
            continue
        yield tuple(normalized(value) for name, value in zip(result.names, row) if name not in IGNORED_PROPERTIES)


def normalized(value):
    """Removes what the servers print differently: default privileges, a default of null, and parentheses, casts and qualifiers."""
    if value is None or DEFAULT_PRIVILEGES.fullmatch(value) or value.startswith("NULL::"):
        return None
    return re.sub(r"::(character varying|[\w.]+)(\[])?|\b[tvm]\d+(_\d+)?\.|[()]", "", value) if "(" in value else value


def tables(objects):
    return [name for name, kind in objects.stored.items() if kind != "m"] + ["tester.log"]


def contents(database, objects):
    # JSON has the columns in the order of their names. A dump can change the order of an inheritor's columns.
    return database.rows(" union all ".join(f"select '{name}', to_jsonb(t.*)::text from only {name} t" for name in tables(objects)))


def sequences(database, objects):
    names = database.column(f"select oid::regclass from pg_class where relkind = 'S' and relnamespace in ({objects.spaces})")
    return database.rows(" union all ".join(f"select '{name}', last_value, is_called from {name}" for name in names))


def check_ledger(application, database):
    """Checks that the database has each acknowledged transaction once and no rejected one, and that its sequence is ahead of the keys."""
    numbers = collections.Counter(int(number) for number in database.column(" union all ".join(f"select number from {name}" for name in LEDGERS)))
    if lost := application.acknowledged - numbers.keys():
        raise Failure("acknowledged write is lost", f"{database.side} lacks the transactions {sorted(lost)}")
    if surplus := numbers - collections.Counter(application.acknowledged | application.uncertain):
        raise Failure("write is repeated or was never committed", f"{database.side} has the transactions {sorted(surplus)}")
    if database.rows("select from bank.keyed, bank.keyed_id_seq where id > last_value or id = last_value and not is_called"):
        raise Failure("sequence is behind its keys", f"bank.keyed in {database.side}")


def check_writable(database, is_expected):
    for name in tables(state.Objects(database)):
        result = database.run(f"begin; set local session_replication_role = replica; delete from only {name} where false")
        database.require("rollback")
        if (result.state != "25006") != is_expected:
            raise Failure(f"{database.side} {'rejects' if is_expected else 'accepts'} writes", f"{name}: {result.state} {result.message}")


def check_removed(database, statements, keeps_fence):
    """Checks that nothing is left of the migration. `statements` are those that have made the schema."""
    queries = ["select slot_name::text from pg_replication_slots", "select pubname::text from pg_publication", "select subname::text from pg_subscription"]
    if not keeps_fence:
        queries += ["select nspname::text from pg_namespace where nspname ~ '^filestore_migration'",
                    "select tgname::text from pg_trigger where tgname ~ '^filestore'"]
    if not any("replica identity full" in statement for statement in statements):
        queries.append("select 'the replica identity of ' || relname from pg_class where relreplident = 'f'")
    if left := database.column(" union all ".join(queries)):
        raise Failure(f"the migration has left objects in {database.side}", ", ".join(left))


def check_integrity(servers):
    servers.check_nodes()
    # The application inserts explicit keys without advancing the sequences.
    if problems := [problem for problem in servers.damage() if problem["kind"] != "sequence"]:
        raise Failure(f"fscluster check finds a problem of the kind {problems[0]['kind']}", str(problems[:3]))
