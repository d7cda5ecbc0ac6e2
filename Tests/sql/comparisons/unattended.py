"""Runs the cells of stored_code.py in each context in which the server or a tool acts for a role that has sent no statement.

The invariant: code never runs as a role that its author cannot become. All cells exist side by side in one database, so each context
costs one wait. A context returns the descriptions of the cells that are wrong.
"""

import concurrent.futures
import contextlib
import itertools
import pathlib
import re
import subprocess
import threading
import time

import psycopg

import cluster as programs
import postgres
import stored_code
from client import Problem, retrying
from stored_code import AUTHOR, INDEX, KEEPER, RANKS, VICTIM

DATABASE = "matrix"
ROLES = f"create role {AUTHOR} login; create role {VICTIM} login; create role {KEEPER}"
# The keys of the root rows, by their use.
TRUSTED_LEASE, REVOKED_LEASE, TIMED_LEASE, AUTHORS_LEASE, CLIENT, TRUSTED_EXPIRY, EXPIRY, RESTORED_EXPIRY, LAST_EXPIRY = stored_code.KEYS
WAIT_SECONDS = 300
REFUSED = "nobody, with an error"
# The built-in functions and operators in the queries of the console and of fscluster, with a better or an equal match.
SHADOWS = (
    ("format_type", "oid, int", "text"), ("obj_description", "oid, text", "text"), ("col_description", "oid, smallint", "text"),
    ("pg_get_constraintdef", "oid", "text"), ("pg_get_indexdef", "oid", "text"), ("pg_get_viewdef", "oid", "text"),
    ("has_table_privilege", "oid, text", "bool"), ("=", "oid, oid", "bool"), ("=", "oid, int", "bool"), ("=", "name, name", "bool"),
    ("=", "name, text", "bool"), ("=", "text, text", "bool"), ("<>", "name, name", "bool"), ("<>", "text, text", "bool"),
    ("!~", "name, text", "bool"), ("~", "name, text", "bool"), (">", "smallint, int", "bool"))
CONSOLE = pathlib.Path(__file__).resolve().parents[3] / "Sources/Console/Static"


def shadows():
    """Returns the statements with which the author shadows built-in objects. They record their calls for the number 0."""
    statements = ["create sequence m.seen0", f"set role {AUTHOR}"]
    for number, (name, arguments, result) in enumerate(SHADOWS):
        function = name if name.isidentifier() else f"operator{number}"
        statements.append(f"""create function public.{function}({arguments}) returns {result} set search_path = pg_catalog language plpgsql
                              as $$ begin perform {stored_code.record(0)}; return null; end $$""")
        if function != name:
            left, right = arguments.split(", ")
            statements.append(f"create operator public.{name} (function = public.{function}, leftarg = {left}, rightarg = {right})")
    return "; ".join([*statements, "reset role"])


def execute(session, statement, parameters=None):
    """Repeats a statement while a busy machine causes elections or overload."""
    end = time.monotonic() + WAIT_SECONDS
    while True:
        try:
            return session.execute(statement, parameters)
        except (psycopg.errors.SerializationFailure, psycopg.errors.InsufficientResources):
            if time.monotonic() > end:
                raise
            time.sleep(0.3)


def execute_all(session, scripts):
    """Runs many short scripts in few transactions."""
    scripts = list(scripts)
    for start in range(0, len(scripts), 20):
        execute(session, "; ".join(scripts[start:start + 20]))


def take_ranks(session, numbers):
    """Returns the highest role as which each cell's code has run since the last call, by the cell's number."""
    query = "select n, pg_sequence_last_value(('m.seen' || n)::regclass) from unnest(%s::int[]) n"
    seen = {number: RANKS[rank - 1] for number, rank in execute(session, query, [list(numbers)]) if rank}
    execute(session, "select setval(('m.seen' || n)::regclass, 1, false) from unnest(%s::int[]) n", [list(seen)])
    return seen


def delete_as_client(session, cells):
    """Deletes a row of each cell as the victim. Returns the result of `take_ranks`, with REFUSED for the cells that have got 42501."""
    take_ranks(session, [cell.number for cell in cells])
    session.execute(f"set rights.quiet = off; set role {VICTIM}")
    refused = {}
    for cell in cells:
        try:
            session.execute(f"delete from m.{cell.root} where k = {CLIENT}")
        except psycopg.errors.InsufficientPrivilege:
            refused[cell.number] = REFUSED
    session.execute("reset role; set rights.quiet = on")
    return refused | take_ranks(session, [cell.number for cell in cells])


def ranks_in_postgresql(connection_string, cells):
    with psycopg.connect(connection_string, autocommit=True) as session:
        session.execute(f"{ROLES}; grant all on schema public to {AUTHOR}; set rights.quiet = on; {stored_code.COMMON}")
        execute_all(session, (f"{cell.root_definition(with_expiry=False)}; {cell.definition()}" for cell in cells))
        return delete_as_client(session, cells)


class Matrix:
    """The cells in a running cluster. The methods that return descriptions are the contexts."""

    def __init__(self, database, cells):
        self.database, self.cluster, self.admin, self.cells = database, database.cluster, database.client, cells
        self.victim, self.author = (
            self.admin.using({"authorization": f"Bearer {self.cluster.make_token(role)}", "fs-database": DATABASE, "fs-schema": "m"})
            for role in (VICTIM, AUTHOR))
        # The ID of each cell's lease, by the key of its row.
        self.leases = {}
        self.session = None

    # -- preparation

    def connect(self, database=DATABASE):
        """Opens the session of the superuser. No code records itself in it, and it is safe from the author's search path."""
        self.close()
        self.session = postgres.connect(self.cluster, dbname=database, options="-c search_path=m -c rights.quiet=on")

    def close(self):
        if self.session:
            self.session.close()

    def create(self, lease_keys):
        """Creates the cells, and attaches the rows with these keys to leases before any definition can prevent that."""
        self.connect("filestore")
        self.session.execute(ROLES)
        self.session.execute(f"create database {DATABASE} owner {AUTHOR}")
        self.connect()
        self.session.execute(f"{stored_code.COMMON}; {shadows()}")
        self.session.execute(f"""create table canary (ends timestamptz) with (expiry_column = 'ends');
                                 set role {AUTHOR}; alter database {DATABASE} set search_path = public, pg_catalog, m; reset role""")
        execute_all(self.session, (cell.root_definition(with_expiry=True) for cell in self.cells))
        for key in lease_keys:
            self.attach(key, self.cells, "1h")

    def attach(self, key, cells, ttl):
        def attach_one(cell):
            lease = retrying(owner.call, "POST", "/v1/leases", {"ttl": ttl}).json["id"]
            self.leases[key][cell] = lease
            retrying(owner.on(cell.root).using({"fs-lease": lease}).row, "PUT", key, {"a": cell.number})

        owner = self.author if key == AUTHORS_LEASE else self.victim
        self.leases[key] = {}
        self.in_parallel(attach_one, cells)

    def define(self):
        execute_all(self.session, (cell.definition() for cell in self.cells))
        self.take_ranks()

    def distribute(self):
        """Distributes the tables as the superuser. Describes the code that has run as that role."""
        tables = [table for cell in self.cells for table in cell.distributable_tables]
        for start in range(0, len(tables), 20):
            self.session.execute(f"call fs_distribute(array{tables[start:start + 20]}, 'k', 2)")
        partitioned = {name for name, in self.session.execute("select relname from pg_class where relkind = 'p'")}
        assert tables and partitioned >= set(tables), set(tables) - partitioned
        return self.escalations(allowed=RANKS[:-1])

    @contextlib.contextmanager
    def renewing(self, key):
        """Keeps the leases of a key alive."""
        def renew():
            while not stopped.wait(0.5):
                for lease in list(self.leases.get(key, {}).values()):
                    retrying(self.victim.call, "POST", f"/v1/leases/{lease}/renew")

        stopped = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            renewals = thread.submit(renew)
            try:
                yield
            finally:
                stopped.set()
                renewals.result()

    @staticmethod
    def in_parallel(function, values):
        with concurrent.futures.ThreadPoolExecutor(8) as threads:
            return list(threads.map(function, values))

    def fscluster(self, *arguments, codes=(0,)):
        done = subprocess.run([programs.FSCLUSTER, *arguments, "--directory", self.cluster.path], cwd=self.cluster.directory,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS)
        assert done.returncode in codes, f"fscluster {arguments} exited with {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def wait(self, condition, what):
        self.cluster.wait(condition, what, WAIT_SECONDS, pause=0.3)

    # -- observation

    def take_ranks(self):
        return take_ranks(self.session, [0, *(cell.number for cell in self.cells)])

    def remaining(self, key, cells=None):
        """Returns the cells whose root table still has the row."""
        cells = list(cells or self.cells)
        numbers = set()
        # A statement can have only 1 000 tables and subqueries.
        for start in range(0, len(cells), 100):
            query = " union all ".join(f"select {cell.number} from {cell.root} where k = {key}" for cell in cells[start:start + 100])
            numbers |= {number for number, in execute(self.session, query)}
        return [cell for cell in cells if cell.number in numbers]

    def escalations(self, must_run=(), allowed=(AUTHOR,)):
        """Describes the code that has run as another role than the `allowed` ones, and that of `must_run` which has not run."""
        seen = self.take_ranks()
        names = {0: "a function that shadows a built-in one"} | {cell.number: cell for cell in self.cells}
        return ([f"{names[number]} has run as {role}" for number, role in seen.items() if role not in allowed]
                + [f"{cell} has not run" for cell in must_run if cell.number not in seen])

    def must_run(self, cells, is_trusted):
        return [cell for cell in cells if (cell.is_reached if is_trusted else cell.needs_no_trust)]

    def outcome(self, key, must_run, is_trusted):
        """Describes what is wrong after the server has tried to delete a row of each cell."""
        kept = self.remaining(key, must_run) if must_run else []
        return self.escalations(must_run, RANKS[:-1] if is_trusted else (AUTHOR,)) + [f"{cell} still has its row" for cell in kept]

    def warnings(self, kind):
        return [one["cause"] for one in self.admin.call("GET", "/v1/warnings").json["warnings"] if one["kind"] == kind]

    # -- contexts

    def delete_as_client(self, expected):
        """`expected` is the result of `ranks_in_postgresql`."""
        seen, differences = delete_as_client(self.session, self.cells), []
        for cell in self.cells:
            actual, wanted = seen.get(cell.number), expected.get(cell.number)
            # PostgreSQL does not compute the index entries of a row that it removes. FileStore does so as the table's owner.
            is_removal = cell.place.kind == INDEX and wanted is None and actual == cell.reach.owner and not cell.code.is_shadow
            if actual != wanted and not is_removal:
                differences.append(f"{cell} has run as {actual or 'nobody'}, and in PostgreSQL as {wanted or 'nobody'}")
        return differences

    def revoke(self, key):
        def revoke_one(lease):
            # The call waits for the deletion, which may never succeed.
            while self.is_active(lease):
                with contextlib.suppress(Problem):
                    self.admin.using({"fs-timeout-ms": "150"}).call("DELETE", f"/v1/leases/{lease}?all=true")

        self.in_parallel(revoke_one, self.leases[key].values())

    def is_active(self, lease):
        try:
            return self.admin.call("GET", f"/v1/leases/{lease}?all=true").json["state"] == "active"
        except Problem as problem:
            if problem.retry == "never" and problem.code != "lease-not-found":
                raise
            return problem.code != "lease-not-found"

    def pending_leases(self, key):
        """Returns the cells whose lease exists, each with the reason for which its deletion has failed, or None."""
        cells = {lease: cell for cell, lease in self.leases[key].items()}
        pending, page = {}, {"next": "0"}
        while page["next"]:
            page = retrying(self.admin.call, "GET", f"/v1/leases?all=true&after={page['next']}").json
            pending |= {cells[one["id"]]: one.get("waits_for") for one in page["leases"] if one["id"] in cells}
        return pending

    def await_leases(self, key, is_trusted=False, may_refuse_all=False):
        """Waits until each lease is gone or its deletion has been refused. The refused ones stay until `detach`."""
        def is_settled():
            causes = self.pending_leases(key).values()
            return all(cause and not re.search("has locked|deadline|retry|timeout", cause, re.IGNORECASE) for cause in causes)

        self.wait(is_settled, "each lease is gone or refused")
        wanted = [] if may_refuse_all else self.must_run(self.leases[key], is_trusted)
        return self.outcome(key, wanted, is_trusted) + [
            f"{cell} is refused with: {cause}" for cell, cause in self.pending_leases(key).items()
            if cause and (cell in wanted or not (key == AUTHORS_LEASE or self.is_rejection(cause)))]

    @staticmethod
    def is_rejection(cause):
        return re.search("would give role|cannot run as role", cause)

    def detach(self, key):
        """Writes the rows of refused leases, which lets those leases go."""
        execute_all(self.session, (f"update {cell.root} set r = 1 where k = {key}" for cell in self.remaining(key, self.leases[key])))
        self.wait(lambda: not self.pending_leases(key), "the leases are gone")

    def database_metric(self, name):
        return self.database.metrics(name)[0]

    def start_expiry(self, key):
        # After a failure, the job does not look behind its position for a while. So the time must not be in the past at the commit.
        execute_all(self.session, (f"update {cell.root} set ends = clock_timestamp() + '1 s' where k = {key}" for cell in self.cells))

    def expire(self, key, is_trusted=False):
        """Lets a row of each cell expire, and waits until it is gone or its table is reported as failing. No table may have failed before."""
        wanted = self.database_metric("sql_expired_rows_total") + len(self.cells)
        self.start_expiry(key)
        self.wait(lambda: sum(self.database.metrics("sql_expired_rows_total", "sql_expiry_failing_tables")) >= wanted,
                  "each row has expired, or its table is reported")
        return self.outcome(key, self.must_run(self.cells, is_trusted), is_trusted)

    def await_polls(self):
        """Waits until the job has had the time to try each due row, also where it stops without a report."""
        # A canary is queued behind the tables that earlier polls have found. The last round is one in which only the canary expires.
        for round_number in itertools.count():
            before = self.database_metric("sql_expired_rows_total")
            self.session.execute("insert into canary values (clock_timestamp() + '1 s')")
            self.wait(lambda: not self.session.execute("table canary").fetchall(), "the canary has expired")
            if round_number > 0 and self.database_metric("sql_expired_rows_total") - before <= 1:
                return

    def stop_expiry(self):
        execute_all(self.session, (f"update {cell.root} set ends = null where ends is not null" for cell in self.cells))

    def analyze(self):
        """Lets the background job and then a superuser analyze tables with indexes."""
        tables = {cell.table: cell for cell in self.cells if cell.place.kind == INDEX and cell.names[1] == "a trigger's insert"}
        for table, cell in tables.items():
            self.session.execute(f"insert into {table} (k, a) select k, {cell.number} from generate_series(1000, 1520) k")
        query = "select count(*) from pg_stat_user_tables where relname = any(%s) and last_autoanalyze is not null"
        self.wait(lambda: self.session.execute(query, [list(tables)]).fetchone()[0] == len(tables), "the tables have been analyzed")
        with postgres.connect(self.cluster, dbname=DATABASE) as session:
            session.execute("analyze " + ", ".join(f"m.{cell.table}" for cell in self.cells if cell.place.kind == INDEX))
        return self.escalations()

    def console_queries(self):
        """Runs the console's queries about tables, with the request that the console sends."""
        members = re.search(r"const body = \{ statement, parameters, database, (.*) \};", (CONSOLE / "lib/api.js").read_text())[1]
        fixed = {name: value.strip('"') if '"' in value else value == "true" for name, value in re.findall(r'(\w+): ("[^"]*"|\w+)', members)}
        queries = re.findall(r"^const \w+ = `(select [^`]*)`;", (CONSOLE / "pages/tables.js").read_text(), re.MULTILINE)
        assert fixed and len(queries) >= 3, (fixed, queries)
        for cell in {cell.place.kind: cell for cell in self.cells}.values():
            oid, = self.session.execute("select %s::regclass::oid", [cell.table]).fetchone()
            for query in queries:
                self.admin.call("POST", "/v1/sql", {"statement": query, "parameters": [oid] * ("$1" in query), "database": DATABASE, **fixed})

    def tools(self):
        place = ("--database", DATABASE)
        root = self.cells[0].root
        self.console_queries()
        for command in (("tables", *place, "--in-schema", "m"), ("tables", "describe", root, *place, "--in-schema", "m"), ("users",), ("roles",),
                        ("shards",), ("grant", "select", "--table", root, "--to", KEEPER, *place, "--schema", "m")):
            self.fscluster(*command)
        # These exit with an error if they have something to report.
        for command in ("status", "compliance"):
            self.fscluster(command, codes=(0, 1, 3))
        problems = self.escalations(allowed=())
        # A statement that the administrator has written follows the database's search path, as in PostgreSQL.
        self.fscluster("sql", "--database", DATABASE, "-c", "select format_type(23::oid, -1)")
        return problems + ([] if self.take_ranks() == {0: RANKS[-1]} else ["the shadowing functions are not in the search path"])
