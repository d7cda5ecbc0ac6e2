"""One FileStore cluster and one PostgreSQL server, which many programs use one after another."""

import contextlib
import dataclasses
import functools
import itertools
import json
import os
import re
import subprocess
import time
from pathlib import Path

import postgres
import reference
from client import Connections
from cluster import FSCLUSTER, Cluster, free_ports
from connection import Connection, Result, decoded
from psycopg import pq

from . import steps

HERE = Path(__file__).parent
# Background work would make a program's outcome depend on time.
NODE_SETTINGS = {"FILESTORED_BUSY_POLL": "off", "FILESTORED_CORES": "1", "FILESTORED_AUTO_ANALYZE": "off", "FILESTORED_BALANCE": "off",
                 "FILESTORED_MEMORY": "1GiB", "FILESTORED_HISTORY_RETENTION": "10s", "FILESTORED_CHANGE_RETENTION": "10s",
                 "FS_TEST_FATAL_TRAPS": "on", "FS_TEST_VALIDATION": "on"}
POSTGRES_OPTIONS = "-c wal_level=logical -c autovacuum=off -c full_page_writes=off -c deadlock_timeout=20ms -c log_min_messages=fatal"
PROGRAMS_BETWEEN_VACUUMS = 25
# A statement that takes longer has hung, and fails.
HANG_SECONDS = 180
RESET_PUBLIC = "drop schema public cascade; create schema public; grant usage on schema public to public"
# Returns the statements that remove what a program has left outside the schema `public`.
LEFTOVERS = r"""
    select format('drop publication %I', pubname) from pg_publication
    union all select format('drop schema %I cascade', nspname) from pg_namespace where nspname ~ '^(s\d+|bank)$'
    union all select 'revoke u1 from u2' where pg_has_role('u2', 'u1', 'member')
    union all select format('alter role %I inherit nobypassrls', rolname) from pg_roles where rolname in ('u1', 'u2') and (rolbypassrls or not rolinherit)
    union all select 'delete from tester.log' where exists (select from tester.log)
    union all select format('alter default privileges for role %I %s', defaclrole::regrole, case defaclobjtype
        when 'f' then 'grant execute on functions to public'
        else format('revoke all on %s from %s', case defaclobjtype when 'r' then 'tables' else 'sequences' end,
                    replace('u1, u2, public', defaclrole::regrole || ', ', '')) end)
      from pg_default_acl where defaclnamespace = 0"""


class Session(Connection):
    """A connection that runs steps. `traces` has the notices that the functions of fixtures.sql sent during the last one."""

    def __init__(self, settings, dialect):
        super().__init__(settings)
        self.dialect = dialect
        self.traces = []
        self._input = b""
        self._last_result = None
        self.connection.notice_handler = self._note

    def _note(self, notice):
        message = notice.error_field(pq.DiagnosticField.MESSAGE_PRIMARY).decode()
        if message.startswith("trace: "):
            self.traces.append(message.removeprefix("trace: "))

    @property
    def has_failed(self):
        """Whether the session is in a transaction block that an error has aborted."""
        return self.connection.transaction_status == pq.TransactionStatus.INERROR

    def run_step(self, step):
        self.traces = []
        if " to stdout" in step:
            return self._copy_out(self.dialect(step))
        if steps.annotation(step, "extended") is not None:
            return self._run_extended(step)
        return self.run(self.dialect(step), copy_data=steps.copy_data(step))

    def _run_extended(self, step):
        text, values = steps.with_parameters(self.dialect(step))
        result = self.connection.exec_params(text.encode(), [value.encode() for value in values])
        if self.connection.status != pq.ConnStatus.OK:
            raise ConnectionError(f"the connection was lost in: {step}")
        return decoded(result)

    def _copy_out(self, statement):
        result = self.connection.exec_(statement.encode())
        if result.status != pq.ExecStatus.COPY_OUT:
            return decoded(result)
        lines = []
        while line := bytes(self.connection.get_copy_data(0)[1]):
            lines.append((line.decode(),))
        *_, result = iter(self.connection.get_result, None)
        return dataclasses.replace(decoded(result), rows=tuple(lines))

    def probe(self, step):
        """Runs a step so that its failure does not abort the transaction."""
        if self.is_idle:
            return self.run_step(step)
        self.require("savepoint probe")
        result = self.run_step(step)
        self.require("rollback to probe; release probe" if result.state else "release probe")
        return result

    def send(self, step):
        """Starts a step, whose result `receive` returns."""
        self._input = steps.copy_data(step)
        self.connection.send_query(self.dialect(step).encode())

    def receive(self, seconds):
        """Returns the result of the last statement of the step that was sent, or None if the server is silent for this long."""
        while True:
            if not self.wait_for_result(seconds):
                return None
            result = self.connection.get_result()
            if result is None:
                return self._last_result
            if result.status == pq.ExecStatus.COPY_IN:
                self.connection.put_copy_data(self._input)
                self.connection.put_copy_end()
            else:
                self._last_result = decoded(result)

    def rows(self, query):
        return self.require(query).rows


class Server:
    """`observer` is a session of `admin` that no program uses, so it sees the committed state."""

    def __init__(self, settings, dialect):
        self._settings = settings
        self._dialect = dialect
        self.observer = self.connect()
        self.observer.require((HERE / "fixtures.sql").read_text())
        self.observer.require(RESET_PUBLIC)

    def connect(self, node=1):
        return Session(f"{self._settings[node - 1]} options='-c statement_timeout={HANG_SECONDS}s'", self._dialect)

    def clear(self):
        """Removes everything that a program has left. It uses one transaction, because each one that revokes a right waits."""
        self.observer.require("select pg_drop_replication_slot(slot_name) from pg_replication_slots")
        self.observer.require("; ".join([*(statement for (statement,) in self.observer.rows(LEFTOVERS)), RESET_PUBLIC]))


class Postgres(Server):
    def __init__(self, add_cleanup):
        super().__init__([reference.start(add_cleanup, options=POSTGRES_OPTIONS)], steps.for_postgres)
        self.observer.require((HERE / "catalog.sql").read_text())
        self._clearings = itertools.count(1)
        self._sessions = [self.connect(), self.connect()]

    @contextlib.contextmanager
    def sessions(self):
        """Yields two sessions in an empty database. The connections are reused, because a new backend must first fill its caches."""
        self.clear()
        if next(self._clearings) % PROGRAMS_BETWEEN_VACUUMS == 0:
            self.observer.require("vacuum")
        try:
            yield self._sessions
        finally:
            for session in self._sessions:
                session.run("rollback")
                session.require("close all; reset session authorization; reset role; reset all; deallocate all; discard temp; discard sequences")

    def call(self, step):
        """Runs the statement that is equivalent to a call of the row API, or to a job."""
        return self.observer.run_step(step)


@functools.cache
def is_release_1_2():
    return subprocess.run([FSCLUSTER, "--version"], capture_output=True, text=True, check=True).stdout.startswith("1.2.")


class FileStore(Server):
    def __init__(self, add_cleanup, nodes):
        self.nodes = list(range(1, nodes + 1))
        # The job that the program has started, and not yet finished.
        self._job = None
        self.cluster = Cluster("tester", ports=free_ports(nodes))
        add_cleanup(self._destroy)
        # Programs may leave orphans on purpose. `damage` knows when they have.
        self.cluster.is_damaged = True
        self.cluster.token = self.cluster.make_token("admin", seconds=30 * 86400)
        self.cluster.settings = dict.fromkeys(self.nodes, NODE_SETTINGS)
        self.cluster.start(*self.nodes)
        self.cluster.wait_ready(*self.nodes)
        self._http = Connections(self.cluster)
        add_cleanup(self._http.close)
        super().__init__([postgres.connection_string(self.cluster, node) for node in self.nodes], steps.for_filestore)
        if nodes > 1:
            # The first nodes in the list do not lead the database's shard.
            leader = self.cluster.leader_of("sql.catalog")
            self.nodes.sort(key=lambda node: node == leader)

    def _destroy(self):
        # The program that has caused a trap has already reported it.
        with contextlib.suppress(AssertionError):
            self.cluster.destroy(keep=bool(os.environ.get("FS_KEEP")))

    @contextlib.contextmanager
    def sessions(self, count):
        """Yields new sessions, which are spread over the nodes. The first one is on a follower."""
        with contextlib.ExitStack() as stack:
            yield [stack.enter_context(contextlib.closing(self.connect(node))) for node, _ in zip(itertools.cycle(self.nodes), range(count))]

    def call(self, step):
        """Makes a step's call of the row API. The state of a failure is the API's error code."""
        method, path, body = steps.annotation(step, "api").split(" ", 2)
        headers = {"authorization": f"Bearer {self.cluster.token}", "fs-timeout-ms": "60000"}
        response = self._http.request(self.nodes[0], method, path, None if body == "null" else body.encode(), headers)
        return Result(response.code, response.json["detail"] if response.code else "")

    def run_job(self, step):
        """Starts or finishes a step's online rewrite."""
        text = steps.annotation(step, "job")
        if text == steps.FINISH_JOB:
            return self._finish_job()
        # Only shrinking can remove the end of the previous job.
        result = self._finish_job()
        if result.state is None:
            result = self.observer.run(text)
            self._job = None if result.state else result.rows[0][0]
        return result

    def _finish_job(self):
        deadline = time.monotonic() + HANG_SECONDS
        while self._job:
            (state, *details), = self.observer.rows(f"select state, error_code, error, phase, waiting_for from fs_rewrites where id = {self._job}")
            if time.monotonic() > deadline:
                raise RuntimeError(f"job {self._job} does not end: {state} {details}")
            if state == "paused":
                self.observer.require(f"call fs_resume_rewrite({self._job}, wait => false)")
            elif state == "done":
                self._job = None
            elif state in ("failed", "cancelled"):
                self._job = None
                return Result(details[0] or "57014", details[1] or state)
            else:
                time.sleep(0.02)
        return Result(None)

    def clear(self):
        self._finish_job()
        super().clear()

    def damage(self):
        """Returns the problems that `fscluster check` finds, as pairs of a kind and a text. Release 1.2 lacks that command."""
        if is_release_1_2():
            return []
        done = subprocess.run([FSCLUSTER, "check", "--json", "--directory", self.cluster.path], capture_output=True, text=True, timeout=300)
        if not done.stdout:
            raise RuntimeError(f"fscluster check has failed: {done.stderr}")
        result = json.loads(done.stdout)
        # Programs insert explicit keys without advancing the sequences.
        problems = [problem for problem in result["problems"] if problem["kind"] != "sequence"]
        # They also take away rights that the check needs. Any other reason for skipping an object can be an internal error.
        problems += [note for note in result["notes"] if note["kind"] == "unchecked" and not re.search("would give role|permission denied", note["message"])]
        return [(problem["kind"], json.dumps(problem)) for problem in problems]

    def last_words(self):
        """Returns the lines of the nodes' logs that explain a lost connection."""
        logs = "".join(self.cluster.log_end(node, 200) for node in self.nodes)
        lines = [line for line in logs.splitlines() if any(word in line for word in ("Fatal", "trap", "recondition"))]
        return "\n".join(line[:80] + " ..." + line[-300:] if len(line) > 400 else line for line in lines)
