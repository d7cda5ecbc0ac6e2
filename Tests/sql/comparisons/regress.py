"""Runs PostgreSQL's regression files on PostgreSQL and on FileStore, and compares the results.  Tests/sql/regress starts the servers.

  regress.py SOURCE-TREE REFERENCE-DSN FILESTORE-DSN [--only a,b] [--adapt] [--json FILE] [--scores FILE [--record]]

SOURCE-TREE is an unpacked PostgreSQL 15 or 17 (`apt-get source postgresql-15`), of the reference's version.  Both DSNs name a superuser, best one with the same
name on both sides.  Use a PostgreSQL of your own: the files create roles and lock shared catalogs.  Databases and roles whose
names start with regress or regresz are dropped first, on both servers.

Every statement runs in three fresh databases:
  whole    PostgreSQL, which keeps the effect of every statement;
  subject  FileStore;
  shadow   PostgreSQL, which keeps only the effect of the statements that FileStore carried out.
So a difference that merely follows from an earlier rejection is distinguished from a real one by experiment:

  same          the subject equals the whole: the same rows and row count, or the same SQLSTATE
  unsupported   0A000
  cascade       it differs from the whole but equals the shadow, or it names a table that an earlier fault has spoilt
  wrong error   the subject fails, and the shadow succeeds or has another SQLSTATE
  accepted      the shadow fails and the subject succeeds
  wrong answer  both succeed with different rows
  crash, hang   the connection is lost, or the time limit passes
  undefined     both succeed, but SQL does not fix the rows (clock, chance, OIDs, LIMIT without order), or PostgreSQL crashes;
                outside the score

The order of rows counts only under an outermost ORDER BY, and only for the keys if they are output columns.  Differences in the
names and types of result columns are recorded in the JSON file but not scored.  EXPLAIN and psql's commands are skipped.  Inside a
transaction block, a statement that the whole carries out runs under a savepoint, so that one rejection does not abort the block.
The files run in the order of PostgreSQL's schedule, each in a new session.

--adapt rewrites statements on all sides, so that more of them reach FileStore's executor: temporary and unlogged objects become
ordinary ones, SET SESSION AUTHORIZATION becomes SET ROLE, and indexes lose the names of default operator classes.  Use it to look for
faults; the score to quote is the one without it.

A file's score is its number of statements in the class `same`.  The run fails after a crash, or if a score is below the recorded one.
The JSON file quotes PostgreSQL's statements: do not commit it.
"""
import argparse
import json
import os
import re
import sys
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from psycopg import OperationalError, pq
from psycopg.conninfo import make_conninfo

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402

FILES_OF_15 = """
boolean char varchar text int2 int4 int8 float4 float8 bit numeric uuid enum money rangetypes
strings numerology date time timetz timestamp timestamptz interval inet horology regex comments expressions unicode
copy copyselect copydml insert insert_conflict create_misc create_table create_schema create_index create_view index_including
create_function_sql constraints triggers select inherit drop_if_exists updatable_views roleattributes errors
select_into select_distinct select_distinct_on select_implicit select_having subselect union case join aggregates transactions
random portals arrays update delete namespace privileges collate matview lock groupingsets identity generated
create_table_like async merge tsrf create_role select_views portals_p2 foreign_key dependency guc window functional_deps
advisory_lock json jsonb json_encoding jsonb_jsonpath limit copy2 temp domain rangefuncs prepare truncate alter_table sequence
rowtypes returning with fast_default
""".split()
# FileStore keeps the results of 15 where a later version has others, so only the files for new features are run from 17.
FILES_OF_17 = "numerology merge jsonb_jsonpath sqljson sqljson_queryfuncs sqljson_jsontable copy2".split()
FILES = {15: FILES_OF_15, 17: FILES_OF_17}
CLASSES = ["same", "unsupported", "cascade", "wrong error", "accepted", "wrong answer", "crash", "hang"]
DATABASE = "regress_db"

TOKEN = re.compile(r"""
    (?P<comment>--[^\n]*) | (?P<block>/\*)
  | (?P<string>[eE]'(?:[^'\\]|\\.|'')*' | '(?:[^']|'')*' | "(?:[^"]|"")*")
  | (?P<dollar>\$(?:[^\W\d]\w*)?\$) | (?P<word>[^\W\d][\w$]*) | (?P<cast>::)
  | (?P<variable>:(?:'\w+'|"\w+"|[a-zA-Z_]\w*)) | (?P<joiner>\\;) | (?P<meta>\\[^\n]*) | (?P<other>.)
""", re.S | re.X)
CONTROL = re.compile(r"(begin|start|commit|end|rollback|abort|savepoint|release|prepare\s+transaction|"
                     r"(re)?set\s+(local\s+|session\s+)?transaction)", re.I)
VOLATILE = re.compile(r"\b(random|now|gen_random_uuid|\w+_timestamp(?<!to_timestamp)(?<!make_timestamp)|timeofday|current_time|"
                      r"localtime(stamp)?|pg_backend_pid|version|pg_\w+_size)\b|'now'", re.I)
TARGET = re.compile(r"\b(?:into|update|from|table|view|sequence|type|copy|truncate|on)\s+(?:only\s+|if\s+(?:not\s+)?exists\s+)?"
                    r"(?:\w+\.)?(\w+)", re.I)


@dataclass
class Statement:
    line: int
    text: str
    outer: str = ""             # the text outside parentheses, strings and comments
    data: bytes = b""           # for COPY FROM STDIN
    store: str | None = None    # the prefix of \gset


@dataclass
class Outcome:
    state: str | None = None    # an SQLSTATE, "crash" or "hang"
    message: str = ""
    rows: list = field(default_factory=list)
    columns: list = field(default_factory=list)
    tag: str = ""

    def brief(self):
        return f"{self.state} {self.message}" if self.state else {"tag": self.tag, "count": len(self.rows), "rows": self.rows[:40]}


def end_of_comment(text, at):
    depth = 1
    for mark in re.compile(r"/\*|\*/").finditer(text, at):
        depth += 1 if mark.group() == "/*" else -1
        if depth == 0:
            return mark.end()
    return len(text)


def set_variable(command, variables):
    parts = re.findall(r"'(?:[^']|'')*'|\S+", command)[1:]
    if parts:
        variables[parts[0]] = "".join(variables.get(p[1:], p) if p[0] == ":" else p.strip("'") for p in parts[1:])


def split(text, variables):
    """Yields statements, and None where psql would reconnect.  It is lazy, because \\gset feeds later statements."""
    at, start, depth, atomic, pieces, outer = 0, 0, 0, 0, [], []
    while at < len(text):
        token = TOKEN.match(text, at)
        kind, piece, begin, at = token.lastgroup, token.group(), at, token.end()
        finished, store = False, None
        if kind == "comment":
            continue
        if kind == "block":
            at, piece = end_of_comment(text, at), " "
        elif kind == "dollar":
            close = text.find(piece, at)
            at = len(text) if close < 0 else close + len(piece)
            piece = text[begin:at]
        elif kind == "variable" and (name := piece[1:].strip("'\"")) in variables:
            quote = piece[1] if piece[1] in "'\"" else ""
            piece = quote + (variables[name].replace(quote, quote * 2) if quote else variables[name]) + quote
        elif kind == "joiner":
            piece = ";"
        elif kind == "meta":
            words = piece.split()
            if words[0] == "\\set":
                set_variable(piece, variables)
            elif words[0] in ("\\c", "\\connect"):
                yield None
            if words[0] not in ("\\g", "\\gx", "\\gset", "\\gexec", "\\gdesc"):
                continue
            finished, store = True, ("".join(words[1:2]) if words[0] == "\\gset" else None)
        elif kind == "word":
            word = piece.lower()
            atomic += word == "atomic" or (atomic > 0 and word == "case")
            atomic -= atomic > 0 and word == "end"
        elif piece == ";" and depth == 0 and not atomic:
            finished = True
        if not finished:
            if not pieces and piece.isspace():
                continue
            start = start if pieces else begin
            depth = max(0, depth + (piece == "(") - (piece == ")"))
            pieces.append(piece)
            if depth == 0:
                outer.append(piece if kind in ("word", "other", "joiner") else "?")
            continue
        statement = Statement(text.count("\n", 0, start) + 1, "".join(pieces).strip(), "".join(outer), store=store)
        pieces, outer, depth = [], [], 0
        if re.search(r"\bcopy\b.*\bfrom\s+stdin\b", statement.outer, re.I | re.S):
            data = re.compile(r"[^\n]*\n((?:[^\n]*(?<!;)\n)*?)\\\.\n").match(text, at)
            if data:
                statement.data, at = data.group(1).encode(), data.end()
        if statement.text:
            yield statement


class Side:
    """One session.  The shadow shares a server with the whole, so its roles and its database are spelt differently."""

    def __init__(self, dsn, seconds, prefix="regress_"):
        self.dsn, self.seconds, self.prefix, self.session = dsn, seconds, prefix, None

    @property
    def connection(self):
        return self.session.connection

    def connect(self, database=DATABASE):
        if self.session:
            self.session.close()
        dsn = make_conninfo(self.dsn, dbname=database.replace("regress_", self.prefix)) if database else self.dsn
        self.session = Connection(make_conninfo(dsn, connect_timeout=20, client_encoding="UTF8"))
        self.run(f"set statement_timeout = '{self.seconds}s'; set timezone = 'America/Los_Angeles'")

    def start_afresh(self):
        self.connect(None)
        for (name,) in self.run("select datname from pg_database where datname like 'regress_%'").rows:
            self.run(f'drop database "{name}"')
        roles = [name for (name,) in self.run("select rolname from pg_roles where rolname like 'regress_%'").rows]
        for role in roles:
            self.run(f'drop owned by "{role}"')
            self.run(f'drop role "{role}"')
        made = self.run(f"create database {DATABASE}")
        if made.state:
            sys.exit(f"cannot create the database: {made.message}")

    @property
    def in_block(self):
        return self.connection.transaction_status in (pq.TransactionStatus.INTRANS, pq.TransactionStatus.INERROR)

    def decode(self, value):
        return None if value is None else bytes(value).decode(errors="backslashreplace").replace(self.prefix, "regress_")

    def run(self, text, data=b""):
        outcome, connection = Outcome(), self.connection
        deadline = time.monotonic() + self.seconds + 15
        try:
            connection.send_query(text.replace("regress_", self.prefix).encode())
            while True:
                if not self.session.wait_for_result(deadline - time.monotonic()):
                    return Outcome("hang", "no answer, and statement_timeout had no effect")
                result = connection.get_result()
                if result is None:
                    break
                self.take(result, outcome, data)
        except (ConnectionError, OperationalError) as error:
            return Outcome("crash", str(error))
        return outcome if connection.status == pq.ConnStatus.OK else Outcome("crash", outcome.message)

    def take(self, result, outcome, data):
        if result.status == pq.ExecStatus.COPY_IN:
            for at in range(0, len(data), 65536):
                self.connection.put_copy_data(data[at:at + 65536])
            self.connection.put_copy_end()
        elif result.status == pq.ExecStatus.COPY_OUT:
            while (chunk := self.connection.get_copy_data(0))[0] > 0:
                outcome.rows.append((self.decode(chunk[1]),))
        elif result.status == pq.ExecStatus.FATAL_ERROR:
            outcome.state = self.decode(result.error_field(pq.DiagnosticField.SQLSTATE)) or "crash"
            outcome.message = self.decode(result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY)) or ""
        else:
            outcome.tag = self.decode(result.command_status) or ""
            width = range(result.nfields)
            outcome.columns = [(self.decode(result.fname(c)), min(result.ftype(c), 10000)) for c in width]
            outcome.rows += [tuple(self.decode(result.get_value(r, c)) for c in width) for r in range(result.ntuples)]


def sort_keys(statement, columns):
    """The output columns that fix the order of the rows: none without ORDER BY, all if a key is not among them."""
    clause = re.search(r"\border\s+by\b(.*?)(?:\b(?:limit|offset|fetch|for)\b|$)", statement.outer, re.I | re.S)
    if not clause:
        return []
    names, keys = [name for name, _ in columns], []
    for key in clause.group(1).lower().split(","):
        key = re.sub(r"\b(asc|desc|nulls\s+\w+|using\s*\S+)", "", key).strip().split(".")[-1]
        if key.isdigit() and 0 < int(key) <= len(names):
            keys.append(int(key) - 1)
        elif names.count(key) == 1:
            keys.append(names.index(key))
        else:
            return list(range(len(names)))
    return keys


def equal(statement, a, b):
    if a.state or b.state:
        return a.state == b.state
    if re.findall(r"\d+$", a.tag) != re.findall(r"\d+$", b.tag) or Counter(a.rows) != Counter(b.rows):
        return False
    keys = sort_keys(statement, a.columns)
    return all(x[k] == y[k] for x, y in zip(a.rows, b.rows) for k in keys if k < len(x))


def undefined(statement):
    text = statement.text
    return VOLATILE.search(text) or (re.search(r"\b(limit|offset)\b", text, re.I) and not re.search(r"\border\s+by\b", text, re.I))


class Run:
    def __init__(self, options):
        self.options = options
        self.folder = os.path.join(options.source, "src/test/regress")
        self.whole = Side(options.reference, 60)
        self.shadow = Side(options.reference, 60, "regresz_")
        self.subject = Side(options.filestore, options.seconds)
        self.sides = [self.whole, self.shadow, self.subject]
        self.written = {}       # what COPY TO a file has produced
        self.spoilt = set()

    def open_session(self, sides):
        for side in sides:
            side.connect()
            if self.options.adapt:
                side.run("set search_path = public, scratch")

    def new_sessions(self):
        self.open_session(self.sides)
        for side in self.sides if self.options.adapt else []:
            side.run("drop schema if exists scratch cascade")
            side.run("create schema scratch; grant all on schema scratch to public")

    def recover(self):
        probe = Side(self.options.filestore, 5)
        try:
            probe.connect()
            alive = not probe.run("select 1").state
        except ConnectionError:
            alive = False
        if not alive:
            if not self.options.restart:
                sys.exit("FileStore is down")
            self.options.restart()
        self.open_session([self.shadow, self.subject])

    def await_reference(self):
        """Opens new sessions after PostgreSQL has crashed.  The files can test a fix that is newer than the server."""
        deadline = time.monotonic() + 120
        while True:
            time.sleep(0.5)
            try:
                return self.open_session(self.sides)
            except ConnectionError:
                if time.monotonic() > deadline:
                    raise

    def prepare(self, statement):
        """Moves COPY to the client and adapts the text.  Returns the name of the file that the statement writes."""
        text, target = statement.text, None
        copy = re.match(r"(copy\b.*\b(from|to))\s+'([^']+)'(.*)", text, re.I | re.S)
        if copy and copy.group(2).lower() == "to":
            text, target = f"{copy.group(1)} stdout{copy.group(4)}", copy.group(3)
        elif copy and (copy.group(3) in self.written or copy.group(3).startswith(self.folder + "/data/")):
            text, path = f"{copy.group(1)} stdin{copy.group(4)}", copy.group(3)
            statement.data = self.written[path] if path in self.written else open(path, "rb").read()
        if self.options.adapt:
            text = re.sub(r"^(create\s+(?:or\s+replace\s+)?)temp(?:orary)?\s+((?:recursive\s+)?(?:table|view|sequence)\s+"
                          r"(?:if\s+not\s+exists\s+)?)(?=\w+[\s(])", r"\1\2scratch.", text, flags=re.I)
            text = re.sub(r"^create\s+unlogged\b", "create", text, flags=re.I)
            text = re.sub(r"^((?:re)?set\s+(?:local\s+)?)session\s+authorization\b", r"\1role", text, flags=re.I)
            if re.match(r"create\s+(unique\s+)?index\b", text, re.I):
                text = re.sub(r"\s(int4|float8|name|text)_ops\b", "", text)
        statement.text = text
        return target

    def execute(self, statement):
        text, data = statement.text, statement.data
        whole = self.whole.run(text, data)
        if whole.state == "crash":
            self.await_reference()
            return whole, whole, Outcome()
        free = CONTROL.match(text) or ";" in statement.outer
        guarded = not whole.state and not free and self.subject.connection.transaction_status == pq.TransactionStatus.INTRANS
        if guarded:
            self.subject.run("savepoint harness")
        subject = self.subject.run(text, data)
        if subject.state in ("crash", "hang"):
            self.recover()
            return whole, whole, subject
        if guarded:
            self.subject.run("rollback to harness; release harness" if subject.state else "release harness")
        if not subject.state or free:
            shadow = self.shadow.run(text, data)
        elif self.shadow.in_block:
            self.shadow.run("savepoint harness")
            shadow = self.shadow.run(text, data)
            self.shadow.run("rollback to harness; release harness")
        else:
            shadow = self.try_out(text, data, whole, subject)
        if subject.state and not shadow.state and (prepared := re.match(r"prepare\s+(?!transaction)(\w+)", text, re.I)):
            self.shadow.run(f"deallocate {prepared.group(1)}")  # it outlasts a rollback
        self.align_blocks()
        return whole, shadow, subject

    def try_out(self, text, data, whole, subject):
        """What the shadow says to a statement, without keeping its effect."""
        self.shadow.run("begin")
        outcome = self.shadow.run(text, data)
        if not outcome.state and (deferred := self.shadow.run("set constraints all immediate")).state:
            outcome = deferred
        self.shadow.run("rollback")
        if outcome.state == "25001" and subject.state != "0A000":
            return self.shadow.run(text, data)  # it cannot be tried out in a block
        return whole if outcome.state == "25001" or whole.state == "25P01" else outcome

    def align_blocks(self):
        subject, shadow = (side.connection.transaction_status for side in (self.subject, self.shadow))
        if subject == pq.TransactionStatus.INERROR and shadow == pq.TransactionStatus.INTRANS:
            self.shadow.run("select 1/0")
        elif subject == pq.TransactionStatus.INTRANS and shadow == pq.TransactionStatus.INERROR:
            self.subject.run("select 1/0")
        elif subject == pq.TransactionStatus.IDLE and self.shadow.in_block:
            self.shadow.run("rollback")

    def classify(self, statement, whole, shadow, subject):
        if whole.state == "crash":
            return "undefined"
        if subject.state in ("crash", "hang"):
            return subject.state
        if equal(statement, whole, subject):
            return "same"
        if subject.state == "57014" and "timeout" in subject.message:
            return "hang"
        if subject.state == "0A000":
            return "unsupported"
        if equal(statement, shadow, subject) or self.spoilt & set(re.findall(r"\w+", statement.text.lower())):
            return "cascade"
        if subject.state:
            return "wrong error"
        if shadow.state:
            return "accepted"
        return "undefined" if undefined(statement) and len(shadow.rows) == len(subject.rows) else "wrong answer"

    def file(self, name):
        self.new_sessions()
        self.spoilt = set()
        variables = {"abs_srcdir": self.folder, "abs_builddir": "results", "libdir": "lib", "dlsuffix": ".so"}
        with open(os.path.join(self.folder, "sql", name + ".sql"), encoding="utf-8") as source:
            text = source.read()
        for statement in split(text, variables):
            if statement is None:
                self.new_sessions()
                continue
            if re.match(r"explain\b", statement.text, re.I):
                continue
            target = self.prepare(statement)
            began = time.monotonic()
            whole, shadow, subject = self.execute(statement)
            if target:
                self.written[target] = "".join(row[0] for row in whole.rows).encode()
            if statement.store is not None and whole.rows:
                variables.update({statement.store + c: v or "" for (c, _), v in zip(whole.columns, whole.rows[0])})
            verdict = self.classify(statement, whole, shadow, subject)
            record = {"file": name, "line": statement.line, "class": verdict, "fails": bool(whole.state), "sql": statement.text,
                      "seconds": round(time.monotonic() - began, 2)}
            if verdict != "same":
                record.update(whole=whole.brief(), shadow=shadow.brief(), subject=subject.brief())
            if not subject.state and not shadow.state and subject.columns != shadow.columns:
                record["columns"] = [shadow.columns, subject.columns]
            if not subject.state and not equal(statement, shadow, subject) and not subject.tag.startswith(("SELECT", "FETCH")):
                self.spoilt.update(found.lower() for found in TARGET.findall(statement.outer)[:1])
            yield record


def print_row(name, counts):
    total = sum(counts[c] for c in CLASSES)
    cells = "".join(f"{counts[c]:>{len(c) + 2}}" for c in CLASSES)
    print(f"{name:22}{total:6}{100 * counts['same'] / max(total, 1):7.1f}{cells}", flush=True)


def check_scores(files, path):
    """Prints the files that score below their record, and returns their number."""
    with open(path) as scores:
        recorded = json.load(scores)
    worse = [name for name, score in recorded.items() if files.get(name, Counter())["same"] < score]
    for name in worse:
        print(f"FAIL {name}: {files.get(name, Counter())['same']} statements agree, but {recorded[name]} did before")
    return len(worse)


def record_scores(files, path):
    with open(path, "w") as scores:
        json.dump({name: counts["same"] for name, counts in files.items()}, scores, indent=2)
        scores.write("\n")


def main(arguments=None, restart=None):
    """`restart` is a function that starts FileStore again, with its data, and waits for it."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for positional in ("source", "reference", "filestore"):
        parser.add_argument(positional)
    parser.add_argument("--only", help="files, separated by commas")
    parser.add_argument("--adapt", action="store_true")
    parser.add_argument("--seconds", type=int, default=20, help="FileStore's statement_timeout")
    parser.add_argument("--json")
    parser.add_argument("--scores", help="the file with the recorded scores")
    parser.add_argument("--record", action="store_true", help="replace the recorded scores")
    options = parser.parse_args(arguments, argparse.Namespace(restart=restart))
    is_scored = options.scores and not options.only and not options.adapt
    if options.record and not is_scored:
        parser.error("--record needs --scores, and a run of all files without --adapt")
    run = Run(options)
    for side in run.sides:
        side.start_afresh()
    version = run.whole.connection.server_version // 10000
    list(run.file("test_setup"))
    print(f"{'file':22}{'all':>6}{'% same':>7}" + "".join(f"  {c}" for c in CLASSES))
    records, files, total = [], {}, Counter()
    try:
        for name in options.only.split(",") if options.only else FILES[version]:
            found = list(run.file(name))
            records += found
            files[name] = Counter(record["class"] for record in found)
            total += files[name]
            print_row(name, files[name])
    finally:
        if options.json:
            with open(options.json, "w") as output:
                json.dump({"total": total, "files": files, "statements": records}, output)
    print_row("total", total)
    print(f"{total['undefined']} statements with undefined results are not counted.  The commonest rejections:")
    for message, count in Counter(r["subject"][6:] for r in records if r["class"] == "unsupported").most_common(20):
        print(f"{count:6}  {message}")
    if options.record:
        record_scores(files, options.scores)
    worse = check_scores(files, options.scores) if is_scored else 0
    return 1 if worse or total["crash"] else 0


if __name__ == "__main__":
    sys.exit(main())
