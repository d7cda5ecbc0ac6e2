"""Runs PostgreSQL's isolation specs on PostgreSQL and on FileStore, and compares the results.  Tests/sql/isolation starts the servers.

  isolation.py SOURCE-TREE REFERENCE-DSN FILESTORE-DSN [--only a,b] [--most N] [--report FILE] [--scores FILE [--record]]

SOURCE-TREE is an unpacked PostgreSQL.  Both DSNs name a superuser.  The database isolation_db and the roles whose names start with
regress are dropped first, on both servers.

A spec lists sessions, their steps, and permutations of the steps.  Each permutation runs on both servers.  The comparison covers each
step's rows, row count or SQLSTATE, whether it waited for a lock, and the rows of all tables at the end.

  same         everything agrees, apart from the order of rows
  waits        the results agree, but a step waits on one side only, or for a different time
  conflict     FileStore has a 40001 or 40P01 that PostgreSQL has elsewhere or not at all, and all earlier results agree
  unsupported  a step gives 0A000, or needs a statement of the setup that did
  missed       PostgreSQL has a 40001 or 40P01, and FileStore has none
  differs      any other difference in results
  hang, crash  a step does not end, or the server drops its sessions

`missed` and `differs` need a reader: a step that does not wait can rightly have another result.  --report writes both sides of each
permutation that is not the same.  That file quotes PostgreSQL's specs: do not commit it.

Statements of a spec's setup that FileStore refuses are left out on both sides.  A step whose session still waits is put off until the
session is free, so an unexpected wait does not stop the run.  The markers in permutations, notices and EXPLAIN's output are ignored.

A spec has two scores: its permutations in the class `same`, and those whose results agree, which adds the class `waits`.  The run fails
after a hang or a crash, or if a score is below the recorded one.
"""
import argparse
import json
import os
import re
import sys
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from psycopg import OperationalError, pq
from psycopg.conninfo import make_conninfo

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402
from regress import split  # noqa: E402

CLASSES = ["same", "waits", "conflict", "unsupported", "missed", "differs", "hang", "crash"]
DATABASE = "isolation_db"
CONFLICTS = ("40001", "40P01")
# These test prepared transactions, or PostgreSQL's pages, vacuum, statistics collector and parallel workers.  The results of `timeouts`
# depend on whether a statement takes 10 ms.
SKIPPED = re.compile(r"prepared-|inplace|^stats|horizons|vacuum-no-cleanup|deadlock-parallel|concurrently-toast|^cluster-|subxid|row-versions"
                     r"|^timeouts")
TUNING = re.compile(r"\bSET\s+(LOCAL\s+|SESSION\s+)?(deadlock_timeout|\w+_cost|\w+_parallel_\w+|parallel_\w+)\s*(=|to)\s*[^;]+", re.I)
TOKEN = re.compile(r'#[^\n]*|\{[^}]*\}|\([^)]*\)|"(?:[^"]|"")*"|\w+')
STEP_TIMEOUT = 40   # seconds for a step that waits for no lock
GRACE = 2       # seconds for a wait that is expected to end
PERMUTATIONS_MAX = 1000
HAS_RELATED_CHANGES = os.environ.get("FS_TEST_STALE_CATALOG", "").startswith("related:")


@dataclass
class Session:
    setup: str = ""
    teardown: str = ""
    steps: list = field(default_factory=list)


class Spec:
    def __init__(self, text):
        self.setup, self.teardown, self.sessions, self.steps, self.listed = [], "", [], {}, []
        tokens = iter(token for token in TOKEN.findall(text) if token[0] not in "#(")
        for token in tokens:
            if token == "permutation":
                self.listed.append([])
            elif self.listed:
                self.listed[-1].append(token.strip('"'))
            elif token == "session":
                next(tokens)
                self.sessions.append(Session())
            elif token == "step":
                name = next(tokens).strip('"')
                self.steps[name] = (len(self.sessions) - 1, next(tokens)[1:-1].strip())
                self.sessions[-1].steps.append(name)
            elif self.sessions:
                setattr(self.sessions[-1], token, next(tokens)[1:-1])
            elif token == "setup":
                self.setup.append([statement.text for statement in split(next(tokens)[1:-1] + "\n;", {}) if statement])
            else:
                self.teardown = next(tokens)[1:-1]

    def permutations(self, most):
        found = self.listed or list(interleavings([session.steps for session in self.sessions]))
        return found if len(found) <= most else [found[i * len(found) // most] for i in range(most)]


def interleavings(lists):
    if not any(lists):
        yield []
    for i, steps in enumerate(lists):
        if steps:
            for rest in interleavings(lists[:i] + [steps[1:]] + lists[i + 1:]):
                yield [steps[0]] + rest


@dataclass
class Outcome:
    state: str | None = None    # an SQLSTATE, or "hang"
    message: str = ""
    results: list = field(default_factory=list)
    waited: bool = False
    began: int | None = None    # its position in the permutation
    ended: int | None = None    # the position at which it was seen to end

    @property
    def value(self):
        return self.state or self.results

    def __str__(self):
        wait = f"[waits until step {self.ended}] " if self.waited else ""
        return wait + (f"{self.state} {self.message}" if self.state else str(self.results)[:1500])


class Client(Connection):
    """A connection whose statements may wait. `outcome` is that of the running one."""

    def __init__(self, dsn, database=DATABASE):
        dsn = make_conninfo(dsn, dbname=database) if database else dsn
        super().__init__(make_conninfo(dsn, connect_timeout=30))
        self.pid, self.outcome = self.connection.backend_pid, None

    def send(self, text, outcome):
        self.outcome = outcome
        if self.is_open:
            self.connection.send_query(text.encode())

    def finish(self, seconds):
        """Returns whether the statement has ended."""
        deadline = time.monotonic() + seconds
        while self.outcome:
            if not self.is_open:
                self.outcome.state, self.outcome.message, self.outcome = "08006", "the session has ended", None
            elif self.connection.is_busy():
                with suppress(ConnectionError):
                    if not self.wait_for_result(deadline - time.monotonic()):
                        return False
            elif (result := self.connection.get_result()) is None:
                self.outcome = None
            elif result.status == pq.ExecStatus.FATAL_ERROR:
                self.outcome.state = (result.error_field(pq.DiagnosticField.SQLSTATE) or b"08006").decode()
                self.outcome.message = (result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or b"").decode()
            elif not (result.nfields and result.fname(0) == b"QUERY PLAN"):
                cells = ((result.get_value(r, c) for c in range(result.nfields)) for r in range(result.ntuples))
                rows = sorted("|".join("null" if cell is None else bytes(cell).decode() for cell in row) for row in cells)
                self.outcome.results.append(rows if result.nfields else (result.command_status or b"").decode())
        return True

    def execute(self, text):
        outcome = Outcome()
        self.send(text, outcome)
        if not self.finish(10 * STEP_TIMEOUT):
            raise TimeoutError(text)
        return outcome

    def rows(self, text):
        outcome = self.execute(text)
        return [outcome.state] if outcome.state else outcome.results[-1]


class Side:
    def __init__(self, dsn, is_reference):
        self.dsn, self.is_reference, self.connections = dsn, is_reference, []

    def start_afresh(self, spec):
        for connection in self.connections:
            connection.close()
        admin = Client(self.dsn, None)
        admin.execute(f"drop database if exists {DATABASE} with (force)")
        for role in admin.rows("select rolname from pg_roles where rolname like 'regress%'"):
            admin.execute(f'drop role "{role}"')
        if (made := admin.execute(f"create database {DATABASE}")).state:
            sys.exit(f"cannot create the database: {made.message}")
        admin.close()
        self.connections = [Client(self.dsn) for _ in range(len(spec.sessions) + 1)]
        self.control, *self.sessions = self.connections

    def adapt(self, text):
        return text if self.is_reference else TUNING.sub("SET search_path = public", text)

    def is_blocked(self, session):
        pid, pids = session.pid, ",".join(str(other.pid) for other in self.sessions)
        private = f"select pg_isolation_test_session_is_blocked({pid}, '{{{pids}}}')"
        return self.control.rows(private if self.is_reference else f"select pg_blocking_pids({pid}) && '{{{pids}}}'") == ["t"]

    def settle(self, session, position, grace):
        """Waits until the session's step ends, or has waited for a lock for `grace` seconds."""
        outcome, began, pause = session.outcome, time.monotonic(), 0.01
        while not session.finish(pause):
            pause = min(2 * pause, 0.2)
            if self.is_blocked(session):
                outcome.waited = True
                if time.monotonic() - began >= grace:
                    return
            elif time.monotonic() - began > STEP_TIMEOUT:
                raise TimeoutError("a step neither ends nor waits for a lock")
        outcome.ended = position
        outcome.waited &= position != outcome.began

    def play(self, spec, names, outcomes, expected):
        queues, running = [[] for _ in self.sessions], [None] * len(self.sessions)

        def advance(s, position, seconds):
            session = self.sessions[s]
            if session.outcome:
                self.settle(session, position, seconds)
            while queues[s] and not session.outcome:
                running[s] = queues[s].pop(0)
                session.send(self.adapt(spec.steps[names[running[s]]][1]), outcomes[running[s]])
                self.settle(session, position, 0)

        def grace(s, position):
            """PostgreSQL's step has ended here, so allow for a deadlock's detection, or for locks that are being released."""
            if not expected or expected[running[s]].ended != position:
                return 0
            return GRACE if expected[running[s]].waited or expected[running[s]].state else GRACE / 10

        for position, name in enumerate(names):
            own = spec.steps[name][0]
            if self.sessions[own].outcome and self.is_reference:
                advance(own, position - 1, 4 * GRACE)   # a deadlock or a timeout ends the wait
                for s in range(len(self.sessions)):
                    advance(s, position - 1, 0)
            queues[own].append(position)
            advance(own, position, 0)
            for s in 2 * list(range(len(self.sessions))):
                if self.sessions[s].outcome:
                    advance(s, position, grace(s, position))
        deadline, done = time.monotonic() + STEP_TIMEOUT, set()
        while len(done) < len(self.sessions):
            for s, session in enumerate(self.sessions):
                advance(s, len(names), 0.1)
                if s not in done and not session.outcome:
                    done.add(s)
                    if spec.sessions[s].teardown:
                        session.execute(spec.sessions[s].teardown)
                    if not session.is_idle:
                        session.execute("rollback")
            if time.monotonic() > deadline:
                raise TimeoutError("a wait does not end")

    def contents(self):
        tables = self.control.rows("select oid::regclass from pg_class where relnamespace = 'public'::regnamespace "
                                   "and relkind = 'r' and relname !~ '_pid$'")
        if not tables:
            return Outcome()
        return self.control.execute(" union all ".join(
            f"(select '{t}', case when count(*) > 40 then md5(string_agg(r, ' ' order by r collate \"C\")) else "
            f"string_agg(r, ' ' order by r collate \"C\") end from (select left(row(t.*)::text, 200) r from {t} t) rows)" for t in tables))

    def permutation(self, spec, names, expected=None):
        """The outcomes of the steps, followed by the final rows."""
        outcomes = [Outcome(began=position) for position in range(len(names))]
        setups = [(self.control, ";\n".join(block)) for block in spec.setup]
        for connection, text in setups + [(c, s.setup) for c, s in zip(self.sessions, spec.sessions)]:
            if text.strip() and (failed := connection.execute(self.adapt(text))).state:
                self.start_afresh(spec)
                return outcomes + [failed]
        try:
            self.play(spec, names, outcomes, expected)
            outcomes.append(self.contents())
            is_clean = not self.control.execute(spec.teardown).state
        except TimeoutError as error:
            outcomes, is_clean = outcomes[:len(names)] + [Outcome("hang", str(error))], False
        if not self.control.is_open:
            raise ConnectionError("the server has closed a session that ran no step")
        if not is_clean or not all(session.is_open for session in self.sessions):
            self.start_afresh(spec)
        return outcomes


def reduce_setup(spec, subject):
    """Leaves out what FileStore refuses, and returns the errors."""
    subject.start_afresh(spec)
    is_whole = not any(subject.control.execute(";\n".join(block)).state for block in spec.setup)
    subject.start_afresh(spec)
    if is_whole:
        return []
    errors = []
    for block in spec.setup:
        outcomes = [subject.control.execute(statement) for statement in block]
        errors += [str(outcome) for outcome in outcomes if outcome.state]
        block[:] = [statement for statement, outcome in zip(block, outcomes) if not outcome.state]
    spec.teardown = "drop schema public cascade; create schema public; grant all on schema public to public"
    subject.start_afresh(spec)
    return errors


def classify(expected, actual, is_reduced):
    theirs, ours = ([outcome.state for outcome in side] for side in (expected, actual))
    if "hang" in ours:
        return "hang"
    if ours.count("0A000") > theirs.count("0A000") or is_reduced and {"42P01", "42883", "42704"} & set(theirs):
        return "unsupported"
    pairs = list(zip(expected, actual))
    different = [(a, b) for a, b in pairs if a.value != b.value]
    if not different:
        return "same" if all(a.waited == b.waited and (not a.waited or a.ended == b.ended) for a, b in pairs) else "waits"
    # The test switch has reported a change of one of the statement's tables, after the statement's first effect.
    if HAS_RELATED_CHANGES and any(b.message == "the schema was changed concurrently" for _, b in different):
        return "same"
    if not set(CONFLICTS) & set(ours):
        return "missed" if set(CONFLICTS) & set(theirs) else "differs"
    return "conflict" if different[0][0].state in CONFLICTS or different[0][1].state in CONFLICTS else "differs"


def describe(report, title, spec, names, expected, actual):
    print(f"== {title}", file=report)
    for position, (name, a, b) in enumerate(zip(names + [None], expected, actual)):
        step = f"s{spec.steps[name][0] + 1} {name}: {' '.join(spec.steps[name][1].split())}" if name else "final rows"
        if str(a) == str(b):
            print(f"  {position} {step}  -> {a}", file=report)
        else:
            print(f"! {position} {step}\n      PostgreSQL {a}\n      FileStore  {b}", file=report, flush=True)


def run_spec(name, spec, reference, subject, options, report):
    counts = Counter()
    left_out = reduce_setup(spec, subject)
    for error in left_out:
        print(f"== {name} setup: {error}", file=report)
    reference.start_afresh(spec)
    for number, names in enumerate(spec.permutations(options.most)):
        expected = reference.permutation(spec, names)
        try:
            actual = subject.permutation(spec, names, expected)
            verdict = classify(expected, actual, bool(left_out))
        except (ConnectionError, OperationalError) as error:
            actual, verdict = [Outcome() for _ in names] + [Outcome("crash", str(error))], "crash"
            if options.restart:
                options.restart()
            subject.start_afresh(spec)
        counts[verdict] += 1
        if verdict != "same":
            describe(report, f"{name} {number} {verdict}", spec, names, expected, actual)
        if counts["hang"] + counts["crash"] >= 2:
            break
    return counts


def print_row(name, counts):
    cells = "".join(f"{counts[c]:>{len(c) + 2}}" for c in CLASSES)
    print(f"{name:34}{counts.total():5}{100 * counts['same'] / max(counts.total(), 1):7.1f}{cells}", flush=True)


def scores_of(counts):
    return {"same": counts["same"], "results": counts["same"] + counts["waits"]}


def check_scores(specs, path):
    """Prints the scores that are below their record, and returns their number."""
    with open(path) as scores:
        recorded = json.load(scores)
    worse = 0
    for name, counts in specs.items():
        if name not in recorded:
            print(f"FAIL {name}: no score is recorded")
            worse += 1
        for kind, score in recorded.get(name, {}).items():
            if scores_of(counts)[kind] < score:
                print(f"FAIL {name}: the score `{kind}` is {scores_of(counts)[kind]}, but was {score} before")
                worse += 1
    return worse


def record_scores(specs, path):
    """Keeps the scores of the specs that have not run."""
    recorded = {}
    with suppress(FileNotFoundError), open(path) as scores:
        recorded = json.load(scores)
    recorded.update({name: scores_of(counts) for name, counts in specs.items()})
    with open(path, "w") as scores:
        scores.write("{\n" + ",\n".join(f"  {json.dumps(name)}: {json.dumps(recorded[name])}" for name in sorted(recorded)) + "\n}\n")


def main(arguments=None, restart=None):
    """`restart` is a function that starts FileStore again, with its data, and waits for it."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for positional in ("source", "reference", "filestore"):
        parser.add_argument(positional)
    parser.add_argument("--only", help="specs, separated by commas")
    parser.add_argument("--most", type=int, default=PERMUTATIONS_MAX, help="permutations of one spec, evenly spread")
    parser.add_argument("--report", default=os.devnull)
    parser.add_argument("--scores", help="the file with the recorded scores")
    parser.add_argument("--record", action="store_true", help="replace the recorded scores")
    options = parser.parse_args(arguments, argparse.Namespace(restart=restart))
    is_scored = options.scores and options.most == PERMUTATIONS_MAX
    if options.record and not is_scored:
        parser.error("--record needs --scores, and a run without --most")
    folder = os.path.join(options.source, "src/test/isolation/specs")
    names = options.only.split(",") if options.only else sorted(f[:-5] for f in os.listdir(folder) if not SKIPPED.search(f))
    reference, subject = Side(options.reference, True), Side(options.filestore, False)
    specs, total = {}, Counter()
    print(f"{'spec':34}{'all':>5}{'% same':>7}" + "".join(f"  {c}" for c in CLASSES))
    with open(options.report, "w") as report:
        for name in names:
            with open(os.path.join(folder, name + ".spec"), encoding="utf-8") as source:
                specs[name] = run_spec(name, Spec(source.read()), reference, subject, options, report)
            total += specs[name]
            print_row(name, specs[name])
    print_row("total", total)
    if options.record:
        record_scores(specs, options.scores)
    worse = check_scores(specs, options.scores) if is_scored else 0
    return 1 if worse or total["hang"] or total["crash"] else 0


if __name__ == "__main__":
    sys.exit(main())
