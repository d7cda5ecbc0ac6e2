"""The errors that a step may report. Each entry has the causes that justify its error, and does what the error says.

An error without an entry fails the run, and so does one without a cause. Otherwise `--copy-again` could hide a fault of the replication.
"""

import enum
import re
import time
from dataclasses import dataclass
from typing import Callable

from . import Failure


class Cause(enum.Enum):
    INTERRUPTION = "a server or a connection has failed during the step"
    EARLIER_INTERRUPTION = "a server or a connection has failed"
    EARLIER_KILL = "the statement of a killed step may still be running"
    CONCURRENT_CHANGE = "the schema has changed during the step"
    SHORT_PAUSE = "--max-pause is too short for any cutover"
    SCHEMA_CHANGE = "the schema has changed since it was copied"
    REWRITE = "a schema change may have changed rows without replicating them"
    STRAY_WRITE = "FileStore was written before the cutover"
    ABORT = "an abort has begun"
    OTHER_STEP = "another step has run at the same time"
    SKIP = "a later start has left out a table"
    NEW_COLUMN = "a column was added only in FileStore after the cutover"
    NEW_TABLE = "a table was created after the cutover"


@dataclass(frozen=True)
class Entry:
    name: str
    pattern: str
    causes: frozenset
    follow: Callable


ENTRIES = []


def error(pattern, *causes):
    """Registers the reaction to an error that matches the pattern. Without causes, the phase of the migration justifies it."""

    def register(follow):
        ENTRIES.append(Entry(follow.__name__.replace("_", " "), pattern, frozenset(causes), follow))
        return follow

    return register


def find(scenario, command):
    """Returns the first justified entry for a step that has failed, and its match."""
    text = command.output[max(command.output.rfind("fscluster: "), 0):]
    matches = [(entry, match) for entry in ENTRIES if (match := re.search(entry.pattern, text, re.DOTALL))]
    for entry, match in matches:
        if not entry.causes or entry.causes & (scenario.causes | command.causes):
            return entry, match
    summary = re.sub(r'"[^"]*"|\d+', "_", re.search(r"(fscluster: |Problem +|$)(.*)", text)[2])[:100]
    raise Failure(f"{'error without a cause' if matches else 'unknown error'}: {summary}", scenario.servers.subscriber_error())


def run_next(scenario, *words):
    scenario.agenda.insert(0, list(words))


def make_same_changes(scenario, waits=None):
    """Repeats the source's changes in FileStore, and runs `start`. If FileStore rejects one, the migration must begin again."""
    rejection = scenario.schema.repeat_pending(scenario.random.random() < 0.7 if waits is None else waits)
    if not rejection:
        return run_next(scenario, "start")
    # Its rows can be older than those for which the change was made.
    if not rejection.state.startswith(("0A", "22", "23")):
        raise Failure(f"FileStore rejects the same change with {rejection.state}", rejection.message)
    scenario.counts[f"changes that FileStore rejects with {rejection.state}"] += 1
    return run_next(scenario, "abort")


def copy_again(scenario, tables):
    run_next(scenario, "start", *(word for table in tables for word in ("--copy-again", table)))


# -- steps out of order


@error(r"names only tables that are left out|the source is not being migrated|the source has new or changed tables|tables are copied\n"
       r"|the subscription is (missing|disabled)\n|`start` has not finished leaving out")
def start_is_needed(scenario, command, match):
    # After a return to PostgreSQL, this means that a killed `abort` has finished.
    if not scenario.has_returned:
        run_next(scenario, "start")


@error(r"has already started|cutover has already (begun|happened)|has not moved to FileStore|has returned to PostgreSQL|an earlier cutover has moved"
       r"|unless `abort --keep filestore` has ended")
def step_does_not_fit_the_phase(scenario, command, match):
    if scenario.record_phase() in ("draining", "switched"):
        run_next(scenario, "cutover")


@error(r"another step of this migration is running", Cause.OTHER_STEP, Cause.EARLIER_KILL)
def another_step_is_running(scenario, command, match):
    scenario.agenda.insert(0, command.words)


@error(r"the cutover has not finished")
def cutover_is_unfinished(scenario, command, match):
    run_next(scenario, "cutover")


@error(r"the return to PostgreSQL has not finished")
def return_is_unfinished(scenario, command, match):
    run_next(scenario, "abort", "--keep", "postgresql")


@error(r"PostgreSQL does not follow FileStore|was made without --replicate-back|PostgreSQL's subscription is disabled")
def there_is_no_way_back(scenario, command, match):
    if scenario.has_way_back:
        raise Failure("the way back is lost")
    scenario.replicates_back = False
    scenario.survivor = "filestore"


@error(r"replication slot \S+ does not exist|FileStore is not following|does not lead to this target|publication \S+ does not exist", Cause.ABORT)
def abort_is_unfinished(scenario, command, match):
    run_next(scenario, "abort")


@error(r"(\S+) already has rows in FileStore", Cause.ABORT, Cause.SCHEMA_CHANGE)
def table_must_be_truncated(scenario, command, match):
    scenario.target.require(f"set local session_replication_role = replica; truncate {match[1]} cascade")
    run_next(scenario, "start")


# -- obstacles


@error(r"found \d+ problems?, and changed nothing")
def source_has_problems(scenario, command, match):
    for subject, text in re.findall(r"^problem  (.*?): (.*)", command.output, re.MULTILINE):
        kind, name = re.fullmatch(r"([A-Z ]*?) ?([a-z].*)", subject).groups()
        if "It is not empty in FileStore" in text and Cause.ABORT in scenario.causes:
            return run_next(scenario, "abort")
        if "Use plain ENABLE TRIGGER" in text:
            query = f"select tgname from pg_trigger where tgrelid = '{name}'::regclass and tgenabled in ('A', 'R') and tgname ~ '^g'"
            for trigger in scenario.source.column(query):
                scenario.schema.resolve(f"alter table {name} enable trigger {trigger}")
        elif "would inherit a NOT NULL" in text:
            query = f"select attname from pg_inherits join pg_attribute on attrelid = inhparent where inhrelid = '{name}'::regclass"
            for column in scenario.source.column(f"{query} and attnotnull and attname in (select attname from pg_attribute where attrelid = inhrelid and not attnotnull)"):
                scenario.source.require(f"delete from {name} where {column} is null")
                scenario.schema.resolve(f"alter table {name} alter column {column} set not null")
        elif "[0A000]" in text and kind == "FK CONSTRAINT":
            scenario.schema.resolve("alter table {} drop constraint {}".format(*name.split()))
        elif "[0A000]" in text and kind == "TRIGGER":
            scenario.schema.resolve("drop trigger {1} on {0}".format(*name.split()))
        elif kind == "FUNCTION" and f"[{error_of_a_call(scenario.source, name)}]" in text:
            scenario.schema.resolve(f"drop function {name} cascade")
        elif not command.causes:
            raise Failure(f"unknown problem of a {kind}: " + re.sub(r'"[^"]*"|\d+', "_", text)[:100])
    return None


def error_of_a_call(database, function):
    """Returns the SQLSTATE with which a call without arguments fails, or None. Its changes are rolled back."""
    database.require("begin")
    state = database.run(f"select from {function}").state
    database.require("rollback")
    return state


@error(r"would still accept writes", Cause.CONCURRENT_CHANGE)
def fence_was_disabled(scenario, command, match):
    pass


@error(r'could not be replicated back: .*value for domain (\S+) violates check constraint "(\w+)"')
def old_value_violates_its_domain(scenario, command, match):
    scenario.schema.resolve(f"alter domain {match[1]} drop constraint {match[2]}")
    scenario.causes.add(Cause.SCHEMA_CHANGE)


@error(r"could not be replicated back")
def table_cannot_be_replicated_back(scenario, command, match):
    scenario.replicates_back = False
    scenario.survivor = "filestore"


@error(r"writes would have paused for too long", Cause.SHORT_PAUSE)
def pause_is_too_short(scenario, command, match):
    pass


# -- schema changes


@error(r"have changed in PostgreSQL (since they were copied|during the cutover).*--accept-schema-changes", Cause.SCHEMA_CHANGE, Cause.SKIP)
def definitions_have_changed(scenario, command, match):
    make_same_changes(scenario)
    scenario.options["cutover"] = ["--accept-schema-changes"]


@error(r"Make the same (schema )?changes in (both|FileStore)|names no table", Cause.SCHEMA_CHANGE)
def tables_have_changed(scenario, command, match):
    make_same_changes(scenario)


@error(r"Problem +the table \S+ is not replicated", Cause.EARLIER_KILL, Cause.ABORT, Cause.SCHEMA_CHANGE)
def table_is_not_published(scenario, command, match):
    make_same_changes(scenario)


@error(r"^fscluster: FileStore: logical replication target relation \S+ does not exist", Cause.CONCURRENT_CHANGE)
def table_was_created_during_the_step(scenario, command, match):
    make_same_changes(scenario)


@error(r"Make the same schema changes in (both|PostgreSQL)|PostgreSQL is not following", Cause.NEW_COLUMN)
def column_is_missing_in_postgres(scenario, command, match):
    scenario.schema.resolve(scenario.schema.only_in_target)
    scenario.schema.only_in_target = None
    scenario.causes.remove(Cause.NEW_COLUMN)


@error(r"the subscription is stopped: (.*)", Cause.SCHEMA_CHANGE, Cause.STRAY_WRITE)
def subscription_has_stopped(scenario, command, match):
    if scenario.schema.pending:
        return make_same_changes(scenario)
    if missing := re.search(r'target relation "((\w+)\.\w+)" does not exist', match[1]):
        return discard_changes(scenario, *missing.groups())
    if "no longer published" in match[1] and "column" not in match[1]:
        return run_next(scenario, "start")
    named = set(re.findall(r'(?:table|relation) "?(?:\w+\.)?(\w+)', match[1]))
    existing = scenario.source.rows("select schemaname, tablename from pg_tables")
    return copy_again(scenario, [f"{schema}.{table}" for schema, table in existing if table in named] or ["*.*"])


def discard_changes(scenario, table, schema):
    """Lets the subscription pass the earlier changes of a table that both databases have since dropped or renamed."""
    scenario.note(f"-- in FileStore, create {table} until the subscription has passed its changes")
    is_new_schema = not scenario.target.run(f"create schema {schema}").state
    scenario.target.require(f"create table if not exists {table} ()")
    scenario.schema.let_filestore_catch_up()
    scenario.target.require(f"drop schema {schema} cascade" if is_new_schema else f"drop table {table}")
    run_next(scenario, "start")


@error(r"found differences.*--copy-again", Cause.REWRITE, Cause.STRAY_WRITE)
def rows_differ(scenario, command, match):
    copy_again(scenario, [name.replace('"', "") for name in re.findall(r"^differs +(\S+):", command.output, re.MULTILINE)])


@error(r"found differences.*--accept 'COLUMN")
def generated_column_differs(scenario, command, match):
    """PostgreSQL can store a value that is not the expression's: in an update through a parent that does not generate the column, and in MERGE."""
    for table, column in re.findall(r"FileStore computes COLUMN (\S+)\.(\w+) differently", command.output):
        ((expression,),) = scenario.source.rows(f"""
            select format('(%s)::%s', pg_get_expr(adbin, adrelid), format_type(atttypid, atttypmod))
            from pg_attrdef join pg_attribute on (attrelid, attnum) = (adrelid, adnum) where adrelid = '{table}'::regclass and attname = '{column}'""")
        if not scenario.source.rows(f"select from only {table} where {column} is distinct from {expression}"):
            raise Failure("FileStore computes a generated column differently")
        scenario.schema.resolve(f"alter table {table} alter column {column} drop expression")
    scenario.causes |= {Cause.SCHEMA_CHANGE, Cause.REWRITE}
    make_same_changes(scenario)


@error(r"PostgreSQL does not follow all tables.*ALTER PUBLICATION (\w+)", Cause.NEW_TABLE)
def new_table_is_not_replicated_back(scenario, command, match):
    unpublished = scenario.target.rows("""
        select oid::regclass, exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate) from pg_class c
        where relkind = 'r' and relname ~ '^t\\d' and oid not in (select prrelid from pg_publication_rel)""")
    for table, has_key in unpublished:
        if has_key == "f":
            scenario.target.require(f"alter table {table} replica identity full")
            scenario.schema.changes.append("-- replica identity full")
        scenario.target.require(f"alter publication {match[1]} add table only {table}")
    scenario.source.require(f"alter subscription {match[1]} refresh publication")


@error(r"PostgreSQL has not finished copying", Cause.NEW_TABLE)
def new_table_is_being_copied(scenario, command, match):
    time.sleep(5)


@error(r"FileStore's tables have been changed or truncated")
def table_was_truncated_during_the_return(scenario, command, match):
    if "truncate" not in scenario.schema.features:
        raise Failure("a change of FileStore's tables is reported without a cause")
    scenario.application.truncates = False


# -- interruptions


@error(r"Problem .*terminating connection due to administrator command", Cause.ABORT)
def abort_has_ended_the_stream(scenario, command, match):
    """The subscription reports the missing slot only after its next attempt."""
    run_next(scenario, "abort")


@error(r"Problem .*(continues when the cause is gone|PostgreSQL is not following)", Cause.EARLIER_INTERRUPTION)
def replication_is_reconnecting(scenario, command, match):
    pass


@error(r"run this command again|Check the server|sets the options of this connection|Check the connection string", Cause.INTERRUPTION, Cause.CONCURRENT_CHANGE,
       Cause.OTHER_STEP)
def step_was_disturbed(scenario, command, match):
    scenario.agenda.insert(0, command.words)
