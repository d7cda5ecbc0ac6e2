"""Compares the role as which a user's function runs with PostgreSQL's (Docs/Decisions/0159).

A case is a *place* in which the function is stored, a *statement* that may call it, and a *context* in which that statement runs. The
function reports `current_user` in a notice. Both servers must report the same roles, and the same SQLSTATE.

The client has a hostile search path. The function calls `abs` without a schema, and an intruder's function of that name reports its
role too. The intruder can become no other role, so its function must not run as a role as which PostgreSQL does not run it.
A distributed table and its generated partitions must behave like PostgreSQL's plain table.
unattended.py has the contexts without a client.

    rights.py --server CONNINFO --reference CONNINFO [PLACE...]

The user of both connections must be a superuser. The script creates its roles and the schema `rights`, and drops them again.
"""

import argparse
import enum
import itertools
import sys
from dataclasses import dataclass
from pathlib import Path

from psycopg import pq

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402

# The author has written the functions, and the owner has the table. All others inherit the owner's privileges, so that only
# the identity of a role decides, and each of them has one purpose.
AUTHOR, OWNER, CLIENT, OTHER, DEFINER, VIEWER, KEEPER, INTRUDER = ROLES = [
    "rights_" + name for name in ("author", "owner", "client", "other", "definer", "viewer", "keeper", "intruder")]
REPORT = "raise notice 'runs as %', current_user; perform abs(1)"
SHADOWED = "shadowed:"
HOSTILE_PATH, PLAIN_PATH = "rights, pg_catalog", "rights"
SHADOW = f"create function abs(x int) returns int language plpgsql as $$ begin raise notice 'runs as {SHADOWED}%', current_user; return x; end $$"
FUNCTIONS = f"""
    create function probe(x int) returns int immutable language plpgsql as $$ begin {REPORT}; return x; end $$;
    create function noisy(x int) returns int language plpgsql as $$ begin {REPORT}; return x; end $$;
    create function fired() returns trigger language plpgsql as $$ begin {REPORT}; return coalesce(new, old); end $$;
    create function silent() returns trigger language plpgsql as $$ begin return coalesce(new, old); end $$;
    create function differs(x int, y int) returns bool immutable language plpgsql as $$ begin {REPORT}; return x <> y; end $$;
    create function step(x int, y int) returns int language plpgsql as $$ begin {REPORT}; return y; end $$;
    create function defaulted(x int, y int default noisy(1)) returns int language plpgsql as $$ begin return x; end $$;
    create function standard(x int) returns int immutable return probe(x);
    create function secured(x int) returns int immutable security definer language sql as 'select probe(x)';
    create type wrapper as (x int);
    create function wrapped(x int) returns wrapper immutable language plpgsql as $$ begin {REPORT}; return row(x); end $$;
    create function unwrapped(b wrapper) returns int language plpgsql as $$ begin {REPORT}; return b.x; end $$;
    create cast (int as wrapper) with function wrapped;
    create cast (wrapper as int) with function unwrapped as assignment;
    create operator <~> (function = differs, leftarg = int, rightarg = int);
    create aggregate latest(int) (sfunc = step, stype = int)"""
ROWS = """
    insert into parent select generate_series(1, 3); insert into holder select generate_series(1, 3); insert into spark values (1);
    insert into relay values (1); insert into base (id, a, b, c) values (1, 2, 2, 0), (2, 3, 3, 0)"""
NO_ROWS = "delete from base; delete from relay; delete from spark; delete from parent; delete from holder"


@dataclass(frozen=True)
class Place:
    """The definitions around the table `base`. Statements use the relation `target`."""

    after: str = ""
    before: str = ""
    column: str = "int default 1"
    key: str = "primary key"
    clause: str = ""
    target: str = "base"

    @property
    def is_index(self):
        return " index " in self.after or " exclude " in self.after

    @property
    def can_be_distributed(self):
        return not self.clause and " exclude " not in self.after


def constraint(text):
    return Place(f"alter table base add constraint probed {text}")


def trigger(text):
    return Place(f"create {text}")


def policy(text):
    return Place(f"alter table base enable row level security, force row level security; {text}")


def view(query, options="", after=""):
    return Place(f"create view shown {options} as {query}; {after}", target="shown")


EVENTS = "insert or update or delete on base"
TIMINGS = {"": "", "deferrable ": "deferrable", "deferred ": "initially deferred"}
PLACES = {
    "default": Place(column="int default noisy(1)"),
    "default with a cast": Place(column="int default row(1)::wrapper"),
    "default of a domain": Place(before="create domain d as int default noisy(1)", column="d"),
    "check of a domain": Place(before="create domain d as int check (probe(value) > 0)", column="d default 1"),
    "check": constraint("check (probe(a) > 0)"),
    "check that is not valid": constraint("check (probe(a) > 0) not valid"),
    "operator": constraint("check (a <~> 0)"),
    "cast": constraint("check ((a::wrapper).x > 0)"),
    "default of an argument": constraint("check (defaulted(a) > 0)"),
    "standard body": constraint("check (standard(a) > 0)"),
    "security definer": constraint("check (secured(a) > 0)"),
    "generated column": Place("alter table base add g int generated always as (probe(a)) stored"),
    "index expression": Place("create index on base (probe(a))"),
    "index predicate": Place("create index on base (a) where probe(a) > 0"),
    "unique expression": Place("create unique index on base (probe(a), id)"),
    "gin expression": Place("create index on base using gin ((array[probe(a)]))"),
    **{f"{name}exclusion expression": constraint(f"exclude (probe(a) with =, id with =) {timing}") for name, timing in TIMINGS.items()},
    **{f"{name}exclusion predicate": constraint(f"exclude (a with =, id with =) where (probe(a) > 0) {timing}")
       for name, timing in TIMINGS.items()},
    "partition key": Place("create table low partition of base for values from (2) to (3);"
                           "create table high partition of base for values from (3) to (100);"
                           "create table rest partition of base default", key="", clause="partition by range (probe(a))"),
    "check of a partition": Place("create table low partition of base (check (probe(a) > 0)) for values from (0) to (1000)",
                                  clause="partition by range (id)"),
    "index of a partition": Place("create table low partition of base for values from (0) to (1000); create index on base (probe(a))",
                                  clause="partition by range (id)"),
    "policy": policy("create policy p on base using (probe(a) > 0)"),
    "check of a policy": policy("create policy p on base using (true) with check (probe(a) > 0)"),
    "subquery of a policy": policy("create view ones as select noisy(1) one; create policy p on base using (a >= (select one from ones))"),
    **{f"{timing} {level} trigger": trigger(f"trigger f {timing} {EVENTS} for each {level} execute function fired()")
       for timing in ("before", "after") for level in ("row", "statement")},
    **{f"condition of {timing} trigger": trigger(
        f"trigger f {timing} insert or update on base for each row when (probe(new.a) > 0) execute function silent()")
       for timing in ("before", "after")},
    "truncate trigger": trigger("trigger f after truncate on base execute function fired()"),
    "transition table": trigger("trigger f after update on base referencing new table n execute function fired()"),
    "deferred trigger": trigger(f"constraint trigger f after {EVENTS} initially deferred for each row execute function fired()"),
    "condition of deferred trigger": trigger(
        "constraint trigger f after insert or update on base initially deferred for each row when (probe(new.a) > 0) execute function silent()"),
    "column of a view": view("select *, probe(a) p from base"),
    "condition of a view": view("select * from base where probe(a) > 0"),
    "check option": view("select * from base where probe(a) > 0 with check option"),
    "security barrier": view("select * from base where probe(a) > 0", "with (security_barrier)"),
    "security invoker": view("select * from base where probe(a) > 0", "with (security_invoker)"),
    "default of a view": view("select * from base", after="alter view shown alter a set default noisy(1)"),
    "aggregate": view("select *, (select latest(id) from parent) p from base"),
    "instead of trigger": view("select * from base", after=(
        "create trigger f instead of insert or update or delete on shown for each row execute function fired()")),
}

# These only read or write rows. `{}` stands for the place's target.
ROW_STATEMENTS = {
    "select": "select * from {}",
    "select for update": "select * from {} for update",
    "insert": "insert into {} (id, a) values (10, 2)",
    "insert of defaults": "insert into {} (id) values (10)",
    "insert of many rows": "insert into {} (id, a) select g, 2 from generate_series(10, 150) g",
    "update": "update {} set a = 1",
    "update to the default": "update {} set a = default",
    "delete": "delete from {}",
    "common table": "with changed as (update {} set a = 1 returning *) select * from changed",
    "upsert": "insert into {} (id, a) values (1, 2), (10, 2) on conflict (id) do update set a = 1",
    "insert unless it exists": "insert into {} (id, a) values (1, 2), (10, 2) on conflict (id) do nothing",
    "merge": "merge into {} t using (values (1), (10)) s (id) on t.id = s.id when matched then update set a = 1 "
             "when not matched then insert (id) values (s.id)",
    "select through a view": "select * from through",
    "insert through a view": "insert into through (id) values (10)",
    "update through a view": "update through set a = 1",
    "cascaded update": "update parent set id = 7 where id = 2",
    "cascaded default": "delete from parent where id = 2",
    "cascaded delete": "delete from holder where id = 2",
}
# A materialized view cannot run these. They are rolled back.
SCHEMA_STATEMENTS = {
    "explain analyze": "explain analyze update {} set a = 1",
    "truncate": "truncate base",
    "cascaded truncate": "truncate holder cascade",
    "create table as": "create table copied as select * from {}",
    "create materialized view": "create materialized view copied as select * from {}",
    "refresh": "refresh materialized view kept",
    "refresh concurrently": "refresh materialized view concurrently kept",
    "create index": "create index on base (probe(id))",
    "create partial index": "create index on base (id) where probe(id) > 0",
    "add exclusion constraint": "alter table base add exclude (probe(id) with =)",
    "reindex": "reindex table base",
    "analyze": "analyze base",
    "add column": "alter table base add n int default noisy(1)",
    "add generated column": "alter table base add n int generated always as (probe(id)) stored",
    "add check": "alter table base add check (probe(id) > 0)",
    "validate": "alter table base validate constraint probed",
    "add foreign key": "alter table base add foreign key (a) references holder",
    "change a type": "alter table base alter c type bigint using noisy(c)",
    "add check to a domain": "alter domain d add check (noisy(value) > 0)",
    "attach": "alter table base attach partition loose for values from (1000) to (2000)",
    "attach to a key": "alter table keyed attach partition loose for values from (1000) to (2000)",
}
# These need a client, or cannot run in a transaction. They change no rows but those of `base`.
CLIENT_STATEMENTS = {
    "copy from": "copy {} (id) from stdin",
    "reindex concurrently": "reindex table concurrently base",
    "create index concurrently": "create index concurrently passing on base (probe(id))",
}
QUERIES = {name: ROW_STATEMENTS[name] for name in ("select", "select through a view")}
# To remove a row's index entries, FileStore computes them, and PostgreSQL does not. That needs the table's owner and its search path.
WITHOUT_REMOVALS = {name for name in ROW_STATEMENTS if name.startswith(("select", "insert"))} | {"copy from"}
# FileStore keeps no statistics of expressions, and validates a foreign key without applying policies.
WITHOUT_CALLS = {"analyze", "add foreign key"}


class Layout(enum.Enum):
    """How FileStore stores `base`. PostgreSQL always has it as the place defines it."""

    PLAIN = "as the place defines it"
    DISTRIBUTED = "in two generated partitions"
    PARTITION = "in one generated partition, which the statements name instead"

    def suits(self, place):
        if self is Layout.PARTITION and (place.target != "base" or "truncate" in place.after):
            return False
        return self is Layout.PLAIN or place.can_be_distributed

    def has(self, statement_name):
        """Most schema changes have other rules for a partitioned table."""
        if self is Layout.PLAIN or statement_name == "copy from":
            return True
        if self is Layout.DISTRIBUTED:
            return statement_name in ROW_STATEMENTS or statement_name.endswith("truncate")
        return "{}" in ROW_STATEMENTS.get(statement_name, "")


def quoted(statement):
    return f"$quoted${statement}$quoted$"


@dataclass(frozen=True)
class Context:
    """`steps` returns what the client sends for a statement. Unless the context `commits`, a rollback follows."""

    steps: callable
    statements: dict
    commits: bool = False


ALL_STATEMENTS = ROW_STATEMENTS | SCHEMA_STATEMENTS
CONTEXTS = {
    "directly": Context(lambda statement: [statement], ALL_STATEMENTS),
    "outside a block": Context(lambda statement: [statement], CLIENT_STATEMENTS, commits=True),
    "after SET ROLE": Context(lambda statement: [f"set local role {OTHER}", statement], ROW_STATEMENTS),
    "in SECURITY DEFINER": Context(lambda statement: [f"select defined({quoted(statement)})"], ALL_STATEMENTS),
    "in REFRESH": Context(
        lambda statement: [f"set local rights.statement = {quoted(statement)}", "refresh materialized view running"], ROW_STATEMENTS),
    "in a trigger of a cascade": Context(
        lambda statement: [f"set local rights.statement = {quoted(statement)}", "delete from spark"], ROW_STATEMENTS),
    "prepared by another role": Context(
        lambda statement: ["deallocate all", f"set local role {OTHER}", f"prepare p as {statement}", "reset role", "execute p"], ROW_STATEMENTS),
    "committed by another role": Context(
        lambda statement: ["begin", statement, f"set local role {OTHER}", "commit"], ROW_STATEMENTS, commits=True),
    "committed after SECURITY DEFINER": Context(lambda statement: [f"select defined({quoted(statement)})"], ROW_STATEMENTS, commits=True),
    "in a cursor": Context(lambda statement: [f"declare c cursor for {statement}", "fetch all c"], QUERIES),
    "in a held cursor": Context(
        lambda statement: [f"declare c cursor with hold for {statement}", f"set role {OTHER}", "fetch all c", "reset role", "close c"],
        QUERIES, commits=True),
}


class Server:
    """Runs the cases of one place at a time."""

    def __init__(self, settings):
        self.admin, self.client = Connection(settings), Connection(settings)
        self.roles = set()
        self.client.connection.notice_handler = self.note
        self.admin.require("; ".join(f"create role {role}" for role in ROLES))
        self.admin.require(f"grant {OWNER} to {CLIENT}, {OTHER}, {DEFINER}, {VIEWER}, {KEEPER}; grant {OTHER}, {KEEPER} to {CLIENT};"
                           f"grant {KEEPER} to {OTHER}, {DEFINER}")
        self.admin.require("set search_path = rights")
        self.client.require(f"set session authorization {CLIENT}")

    def close(self):
        self.client.connection.finish()
        self.admin.require(f"rollback; reset role; drop schema if exists rights cascade; drop role {', '.join(ROLES)}")

    def note(self, notice):
        message = notice.error_field(pq.DiagnosticField.MESSAGE_PRIMARY).decode()
        if message.startswith("runs as "):
            self.roles.add(message.removeprefix("runs as "))

    def create(self, place):
        self.admin.require("drop schema if exists rights cascade")
        self.admin.require(f"""
            create schema rights; grant all on schema rights to public;
            set role {INTRUDER}; {SHADOW};
            set role {AUTHOR}; {FUNCTIONS};
            set role {OWNER}; {place.before};
            create table parent (id int primary key); create table holder (id int primary key); create table spark (id int primary key);
            create table base (
                id int {place.key}, a {place.column} references parent on update cascade on delete set default,
                b int references holder on delete cascade) {place.clause};
            {place.after};
            set role {VIEWER}; create view through as select * from {place.target}; grant all on through to public;
            set role {DEFINER};
            create function defined(statement text) returns int security definer language plpgsql as $$ begin execute statement; return 0; end $$;
            set role {KEEPER};
            create function run() returns int language plpgsql as $$
                begin execute coalesce(nullif(current_setting('rights.statement', true), ''), 'select'); return 0; end $$;
            create function relayed() returns trigger language plpgsql as $$ begin perform run(); return old; end $$;
            create table relay (id int references spark on delete cascade);
            create trigger relayed before delete on relay for each row execute function relayed();
            create materialized view running as select run();
            create materialized view kept as select * from {place.target}; create unique index on kept (id);
            set role {OWNER}; alter table base add c int;
            create table loose (like base including constraints including generated); insert into loose (id, a) values (1000, 1);
            create table keyed (like base including generated) partition by range (probe(id));
            reset role""")
        self.admin.require(ROWS)

    def distribute(self, groups):
        """Distributes `base`, and returns the name of one partition."""
        self.admin.require(f"call fs_distribute('{{base:id}}', groups => {groups})")
        return self.admin.require("select inhrelid::regclass from pg_inherits where inhparent = 'base'::regclass").rows[0][0]

    def run(self, context, statement):
        """Returns the SQLSTATE of the first error or None, and the roles that the function has reported."""
        self.roles, state = set(), None
        steps = context.steps(statement)
        for step in steps if context.commits else ["begin", *steps, "set constraints all immediate"]:
            if state := self.client.run(step, copy_data=b"10\n").state:
                break
        self.client.require("rollback")
        if context.commits and not statement.startswith("select"):
            self.admin.require(f"drop index if exists passing; {NO_ROWS}; {ROWS}")
        return state, frozenset(self.roles)


def intended(name, statement_name, context, reference):
    """Returns PostgreSQL's outcome for a case, apart from the differences that Docs/Operating/Access-control.md lists."""
    place = PLACES[name]
    if "create policy" in place.after and context is CONTEXTS["in a trigger of a cascade"]:
        # Only the action itself is exempt from policies. Its triggers are like any other code of the same role.
        context = CONTEXTS["in REFRESH"]
    state, roles = reference.run(context, context.statements[statement_name].format(place.target))
    if name in ("condition of a view", "security barrier", "security invoker") and statement_name == "upsert" and state is None:
        # PostgreSQL does not test whether the view shows the conflicting row.
        state, roles = reference.run(context, ROW_STATEMENTS["update"].format(place.target))
    if " exclude " in place.after and statement_name == "reindex concurrently":
        # PostgreSQL skips the index of an exclusion constraint, which FileStore builds like any other.
        _, roles = reference.run(context, CLIENT_STATEMENTS["create index concurrently"])
    return state, frozenset() if statement_name in WITHOUT_CALLS else roles


def is_acceptable(actual, expected, place, statement_name, context, path):
    """Whether FileStore's outcome is PostgreSQL's, apart from the work that FileStore does as an owner, with that owner's search path."""
    surplus, lacking = actual[1] - expected[1], expected[1] - actual[1]
    if place.is_index and statement_name not in WITHOUT_REMOVALS:
        surplus -= {OWNER}
        # This client can become the owner, and so keeps its path. The intruder's function is then refused.
        if path == HOSTILE_PATH and actual[0] == "42501":
            return not surplus
    if statement_name not in ROW_STATEMENTS or context is CONTEXTS["in REFRESH"]:
        lacking = {role for role in lacking if not role.startswith(SHADOWED)}
    return actual[0] == expected[0] and not surplus and not lacking


def compare(server, reference, name, selects=lambda context, statement: True, layout=Layout.PLAIN):
    """Runs the cases of one place that `selects` accepts by their names. Returns the descriptions of those that differ, and the number in
    which PostgreSQL has called the function."""
    place, differences, calls = PLACES[name], [], 0
    server.create(place)
    reference.create(place)
    target = place.target
    if layout is Layout.DISTRIBUTED:
        server.distribute(groups=2)
    elif layout is Layout.PARTITION:
        target = server.distribute(groups=1)
    paths = (HOSTILE_PATH, PLAIN_PATH) if place.is_index else (HOSTILE_PATH,)
    for path, (context_name, context) in itertools.product(paths, CONTEXTS.items()):
        for one in (server, reference):
            one.client.require(f"set search_path = {path}")
        for statement_name, template in context.statements.items():
            if not selects(context_name, statement_name) or not layout.has(statement_name):
                continue
            expected = intended(name, statement_name, context, reference)
            # Any other error means that the statement does not apply to this place.
            if expected[0] not in (None, "42501"):
                continue
            actual = server.run(context, template.format(target))
            calls += bool(expected[1])
            if layout is Layout.PARTITION and "create policy" in place.after:
                # A role that policies restrict may not name a partition.
                expected = "42501", frozenset()
            if not is_acceptable(actual, expected, place, statement_name, context, path):
                differences.append(f"{name}; {statement_name}; {context_name}; {path}: {describe(actual)} instead of {describe(expected)}")
    return differences, calls


def describe(outcome):
    state, roles = outcome
    return " ".join(([state] if state else []) + (sorted(role.replace("rights_", "") for role in roles) or ["no call"]))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True, help="libpq connection string of FileStore")
    parser.add_argument("--reference", required=True, help="libpq connection string of PostgreSQL")
    parser.add_argument("--layout", choices=[layout.name.lower() for layout in Layout], default="plain", help="how FileStore stores the table")
    parser.add_argument("places", nargs="*", help="by default all")
    options = parser.parse_args()
    server, reference, failures = Server(options.server), Server(options.reference), 0
    layout = Layout[options.layout.upper()]
    try:
        for name in options.places or [name for name, place in PLACES.items() if layout.suits(place)]:
            differences, calls = compare(server, reference, name, layout=layout)
            print(*differences, f"{name}: {len(differences)} differences, {calls} cases with a call", sep="\n", flush=True)
            failures += len(differences)
    finally:
        server.close()
        reference.close()
    return failures > 0


if __name__ == "__main__":
    sys.exit(main())
