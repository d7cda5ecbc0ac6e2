"""One run: an administrator takes a migration to its end, with detours and against interruptions."""

import collections
import contextlib
import enum
import json
import random
import re
import threading
import time

from migration import SECRET

from . import Failure, advice, application, oracle
from .advice import Cause
from .changes import Schema
from .servers import FILESTORE, TIMEOUT_SECONDS, POSTGRES, wait_until

STEPS_MAX = 80
# A step is held only at statements that change or wait for something.
NOTABLE = re.compile(r"(?!SELECT|SET|SHOW|SAVEPOINT|RELEASE|ROLLBACK|WITH|\s*$)|SELECT (pg_\w+_(slot|message)|pg_advisory|setval)")
# The usual number of such statements in each step.
LENGTHS = {"check": 40, "start": 24, "start again": 12, "status": 1, "verify": 15, "cutover": 70, "abort": 12,
           "abort --keep filestore": 10, "abort --keep postgresql": 65}
# The changes that can give existing rows other values, or can lead a table's rows to another table.
REWRITING = re.compile(r"(add|drop) column| type |rename|set schema|^drop |attribute|drop expression|^create table")


class Stage(enum.Enum):
    """What the commands have reported to the administrator."""

    NEW = enum.auto()
    FOLLOWING = enum.auto()
    SWITCHED = enum.auto()
    COMPLETE = enum.auto()
    RETURNED = enum.auto()
    ENDED = enum.auto()


class Hold:
    """Holds a step before its notable statement with a given number."""

    def __init__(self, number):
        self.is_reached = threading.Event()
        self.is_released = threading.Event()
        self.link = None
        self.statement = None
        self._remaining = number

    def pass_through(self, link, statement):
        self._remaining -= 1
        if self._remaining == 0:
            self.link = link
            self.statement = statement
            self.is_reached.set()
            self.is_released.wait()


class Command:
    """One execution of a step. `causes` has the reasons that it has been given to fail."""

    def __init__(self, words, options, hold):
        self.words = words
        self.options = options
        self.hold = hold
        self.causes = set()
        self.process = None
        self.output = ""
        self.dumps = set()
        self.is_loading = False
        self.has_stopped_writes = False
        self.is_killed = False


class Scenario:
    """`tamper` can rewrite the statements of the steps, which plants a fault."""

    def __init__(self, servers, seed, tamper=lambda statement: statement):
        self.servers = servers
        self.transcript = []
        self.counts = collections.Counter()
        self.random = random.Random(f"{seed} steps")
        self._seed = seed
        self._tamper = tamper
        self._pacing = random.Random(f"{seed} pacing")
        self._start_time = time.monotonic()
        self.stage = Stage.NEW
        # The steps that advice has asked for, and the options that it has added to each step.
        self.agenda = []
        self.options = collections.defaultdict(list)
        # The reasons for errors that last as long as FileStore's database.
        self.causes = set()
        self._has_superuser = self.random.random() < 0.9
        self.replicates_back = self._has_superuser and self.random.random() < 0.75
        self.survivor = "postgresql" if self.replicates_back and self.random.random() < 0.85 else "filestore"
        self.has_way_back = False
        # Without changes, every difference and every stop of the replication is a fault.
        self._changes_schema = self.random.random() < 0.7
        self._detours = {Stage.NEW: self.random.randint(0, 1), Stage.FOLLOWING: self.random.randint(2, 6), Stage.SWITCHED: self.random.randint(0, 2),
                         Stage.COMPLETE: self.random.randint(0, 3), Stage.RETURNED: self.random.randint(0, 1)}
        self._holds = self.random.randint(2, 8)
        self._commands = []
        self._changes_at_dump = 0
        self._has_unseen_changes = False
        self._is_skipped = False
        self._restarted = set()
        self._elections = None
        self._errors = collections.Counter()

    def note(self, text):
        self.transcript.append(text)

    def run(self):
        """Raises `Failure`. The servers can be used again only if it does not."""
        self.migration, self.source, self.target = self.servers.create_migration(self._has_superuser)
        self.name = self.migration.source["dbname"]
        for relay in self.servers.relays.values():
            relay.observe = self._observe
        with contextlib.closing(self.source), contextlib.closing(self.target):
            self._build()
            self.application = application.Application(self._seed, self.schema, self.source)
            with contextlib.closing(self.application):
                while self.stage is not Stage.ENDED:
                    self._proceed()
                self._check_end()
        self.counts["commits of the application"] += self.application.commits
        self.servers.drop_target(self.name)
        self.servers.drop_source(self.name)

    def _build(self):
        self.source.require(application.SETUP)
        if self.random.random() < 0.25:
            statement = f"alter database {self.name} set filestore.shard_by = '{self.random.choice(['partition', 'schema'])}'"
            self.note(f"{statement};")
            self.source.require(statement)
        if self.random.random() < 0.1:
            self._skip_table()
        self.schema = Schema(self._seed, self.source, self.target, self.note)
        self.schema.build()

    # -- choosing what happens next

    def _proceed(self):
        self.application.write(self.random.randint(0, 4))
        if self._detours[self.stage] and (not self.agenda or self.random.random() < 0.3):
            self._detours[self.stage] -= 1
            is_following = self.stage is Stage.FOLLOWING and self.record_phase() == "following"
            self._draw({self._any_step: 5, self._interrupt: 1, self._change_schema: 7 * self._changes_schema, self._write_to_the_copy: 0.5 * is_following,
                        self._abandon: 0.8 * is_following, self._skip_table_later: 0.6 * is_following})()
            self.servers.start_nodes()
        else:
            self._step(self.agenda.pop(0) if self.agenda else self._usual_step(), follows_advice=True)

    def _draw(self, weights):
        return self.random.choices(list(weights), list(weights.values()))[0]

    def _usual_step(self):
        if self.stage is Stage.NEW:
            return ["start"]
        if self.stage in (Stage.FOLLOWING, Stage.SWITCHED):
            return ["cutover"]
        return ["abort", "--keep", self.survivor]

    def _any_step(self):
        """Runs a step that may be premature or repeated, and ignores its advice."""
        steps = {"check": 6 if self.stage is Stage.NEW else 0.5, "start": 1, "status": 1, "verify": 2, "cutover": 1.5, "abort": 1,
                 "abort --keep filestore": 0.4, "abort --keep postgresql": 1, "start --copy-again": 2 if self.stage is Stage.FOLLOWING else 0.3}
        words = self._draw(steps).split()
        if words[-1] == "--copy-again":
            table = self.random.choice([*(table.name for table in self.schema.catalog.of_kind("rp")), *application.LEDGERS])
            words.append(table if "." in table else f"public.{table}")
        elif words == ["cutover"] and self.random.random() < 0.4:
            words += ["--max-pause", "0.000001"]
        self._step(words, follows_advice=False)

    def _abandon(self):
        self._step(["abort"], follows_advice=False, hold_odds=0.8)

    def _skip_table(self):
        self.options["check"] = self.options["start"] = ["--skip", f"TABLE {application.SKIPPABLE}"]

    def _skip_table_later(self):
        if self.random.random() < 0.5:
            self._step(["start", "--copy-again", application.SKIPPABLE], follows_advice=False, hold_odds=1)
        self._skip_table()
        self.causes.add(Cause.SKIP)
        self._step(["start"], follows_advice=False, hold_odds=0.8)

    # -- steps

    def _step(self, words, follows_advice, hold_odds=0.55):
        self.counts["steps"] += 1
        if self.counts["steps"] > STEPS_MAX:
            raise Failure("the migration does not end")
        command = self._start(words, hold_odds)
        try:
            self._await(command)
        finally:
            command.process.kill()
            command.hold.is_released.set()
            self._commands.remove(command)
        self.servers.start_nodes()
        self.servers.check_nodes()
        self._conclude(command, follows_advice)

    def _start(self, words, hold_odds):
        step = words[0]
        options = list(self.options[step])
        if step == "cutover" and self.replicates_back:
            options.append("--replicate-back")
        # The option is documented to miss a write to FileStore.
        if (step == "cutover" or "postgresql" in words) and self.random.random() < 0.3 and Cause.STRAY_WRITE not in self.causes:
            options.append("--trust-verify")
        # The administrator accepts only the changes that FileStore has.
        if self.schema.pending and "--accept-schema-changes" in options:
            options.remove("--accept-schema-changes")
        is_held = self._holds > 0 and not self._commands and self.random.random() < hold_odds
        name = "start again" if words == ["start"] and self.stage is not Stage.NEW else " ".join(words)
        command = Command(words, options, Hold(self.random.randint(1, LENGTHS.get(name, LENGTHS[step])) if is_held else 0))
        if self._commands:
            command.causes.add(Cause.OTHER_STEP)
        if "--max-pause" in words:
            command.causes.add(Cause.SHORT_PAUSE)
        if step == "abort" and self.stage in (Stage.NEW, Stage.FOLLOWING) and "filestore" not in words:
            self.causes.add(Cause.ABORT)
        if "filestore" in words and self.record_phase() == "complete":
            self.has_way_back = False
        if self.record_phase() in ("following", "draining") or "postgresql" in words and self.record_phase() == "complete":
            self._restarted.clear()
            self._elections = self.servers.elections() if "postgresql" in words else None
        self.note(f"$ fscluster migrate {' '.join(words + options)}    # at {time.monotonic() - self._start_time:.1f} s")
        self._commands.append(command)
        command.process = self.migration.spawn(step, *self.servers.direct_options(step), *words[1:], *options)
        return command

    def _observe(self, link, statement):
        """Runs in a thread of a relay."""
        for command in self._commands[-1:]:
            if link.is_dump:
                if link not in command.dumps and not command.is_loading:
                    self._changes_at_dump = len(self.schema.changes)
                command.dumps.add(link)
                break
            if command.words[0] == "start" and statement.startswith("CREATE TABLE filestore_migration.definitions"):
                self.schema.copied = self._changes_at_dump
                command.is_loading = True
            if self._pacing.random() < (0.3 if command.has_stopped_writes else 0.06):
                self.application.prompt()
            # The definitions are loaded in one transaction, so one point within it is like any other.
            if NOTABLE.match(statement) and (not command.is_loading or self._pacing.random() < 0.03):
                command.hold.pass_through(link, statement)
            command.is_loading &= statement != "COMMIT"
            if '"draining"' in statement:
                command.has_stopped_writes = True
                self.has_way_back = "--replicate-back" in command.options
        return self._tamper(statement)

    def _await(self, command):
        def collect():
            command.output = command.process.communicate()[0]
            command.hold.is_reached.set()

        collector = threading.Thread(target=collect, daemon=True)
        collector.start()
        command.hold.is_reached.wait(TIMEOUT_SECONDS)
        if command.hold.statement is not None:
            self._holds -= 1
            self.note(f"-- held before {command.hold.link.side} gets: {' '.join(command.hold.statement.split())[:130]}")
            self._disturb(command)
            command.hold.is_released.set()
            collector.join(TIMEOUT_SECONDS)
        has_hung = command.process.poll() is None
        command.process.kill()
        collector.join()
        for line in [*command.output.splitlines(), f"exit {command.process.returncode}"]:
            if not line.startswith(("equal", "note ")):
                self.note(f"    {line}")
        if has_hung:
            raise Failure(f"{command.words[0]} hangs", self.servers.subscriber_error())

    def _conclude(self, command, follows_advice):
        code = command.process.returncode
        if SECRET in command.output:
            raise Failure("a step prints a password")
        if code < 0 and not command.is_killed:
            raise Failure(f"{command.words[0]} crashes")
        if "Connect the application to FileStore now" in command.output and self.stage in (Stage.NEW, Stage.FOLLOWING):
            self._move(self.source, self.target, Stage.SWITCHED)
        if "Connect the application to PostgreSQL now" in command.output and self.stage is not Stage.RETURNED:
            self._move(self.target, self.source, Stage.RETURNED)
        if code == 0:
            self._succeed(command.words)
        elif code > 0:
            entry, match = advice.find(self, command)
            self.counts[f"error: {entry.name}"] += 1
            if follows_advice:
                self._count_repetition(command, entry)
                entry.follow(self, command, match)
        elif follows_advice and command.words[0] == "abort":
            self.agenda.insert(0, command.words)
        if command.is_killed and self.random.random() < 0.4:
            self.agenda.insert(0, ["status"])

    def _count_repetition(self, command, entry):
        key = (command.words[0], entry.name, re.sub(r"[0-9A-F]+/[0-9A-F]+", "", command.output.rpartition("fscluster: ")[2]), len(self.schema.changes))
        self._errors[key] += not command.causes
        if self._errors[key] > 3:
            raise Failure(f"the advice does not lead on: {entry.name}", self.servers.subscriber_error())

    def _succeed(self, words):
        # These steps say that all is well.
        if words[0] in ("status", "cutover") and not self._commands:
            with self.application.paused():
                oracle.check_writable(self.application.home, True)
        if words[0] == "start" and self.stage is Stage.NEW:
            self.stage = Stage.FOLLOWING
        elif words[0] == "cutover" and self.stage is Stage.SWITCHED:
            self.stage = Stage.COMPLETE
        elif words[0] == "abort" and self.stage in (Stage.NEW, Stage.FOLLOWING):
            self._start_over()
        elif words[0] == "abort":
            self.stage = Stage.ENDED

    def _record(self):
        """Returns the JSON text in which PostgreSQL has the state of the migration."""
        return "".join(self.source.column("select obj_description(oid, 'pg_namespace') from pg_namespace where nspname = 'filestore_migration'"))

    @property
    def has_returned(self):
        return self.stage is Stage.RETURNED

    def record_phase(self):
        return json.loads(self._record() or "{}").get("phase")

    def has_copy(self):
        """Returns whether FileStore has the definitions."""
        return bool(self.servers.administration.rows(f"select from pg_database where datname = '{self.name}'")
                    and self.target.rows("select from pg_namespace where nspname = 'tester'"))

    def _start_over(self):
        oracle.check_writable(self.source, True)
        oracle.check_removed(self.source, self.schema.changes, keeps_fence=False)
        self.note("-- drop the database in FileStore")
        self.counts["abandoned migrations"] += 1
        self.target.close()
        self.servers.drop_target(self.name)
        self.stage = Stage.NEW
        self.agenda.clear()
        self.options["cutover"].clear()
        self.causes.clear()
        self._errors.clear()

    def _move(self, old, new, stage):
        self.note(f"-- the application moves to {new.side}")
        self.counts[f"moves to {new.side}"] += 1
        with self.application.paused():
            if self._has_unseen_changes:
                self.counts["changes that a cutover is documented to miss"] += 1
                self.schema.repeat_pending(waits=False)
            oracle.check_ledger(self.application, new)
            oracle.check_writable(old, False)
            if oracle.check_definitions(self.source, self.target, lambda: self.servers.restored(self.name)):
                self.counts["definitions that a dump changes"] += 1
            if new is self.target:
                self._is_skipped = application.SKIPPABLE in self._record()
                oracle.check_selection(old, new, self._is_skipped)
            # A restart or an election can advance sequences. If a table has stayed in PostgreSQL, the way back sets none of them back.
            may_be_ahead = old.side in self._restarted or new is self.source and (self._is_skipped or self._elections != self.servers.elections())
            self.counts["moves without a comparison of sequences"] += may_be_ahead
            oracle.check_contents(old, new, compares_sequences=not may_be_ahead)
            self.application.home = new
        self.schema.copied = len(self.schema.changes)
        self.stage = stage
        self.agenda.clear()
        self.causes.clear()
        self._has_unseen_changes = False

    def _check_end(self):
        with self.application.paused():
            home = self.application.home
            oracle.check_ledger(self.application, home)
            for database in self.source, self.target:
                if database is home or database is self.target or Cause.NEW_TABLE not in self.causes:
                    oracle.check_writable(database, database is home)
                oracle.check_removed(database, self.schema.changes, keeps_fence=database is not home)
            oracle.check_integrity(self.servers)

    # -- events

    def _disturb(self, command):
        """Makes something happen while the command is held."""
        may_change = self._changes_schema and not command.has_stopped_writes and self.record_phase() in (None, "following")
        events = {self._kill: 7, self._lose_reply: 2, self._interrupt: 4, self._open_transaction: 2, self._change_during: 5 * may_change,
                  self._run_another_step: 1.5 * (command.words[0] in ("start", "cutover"))}
        self.application.write(self.random.randint(0, 3))
        self._draw(events)(command)

    def _event(self, name):
        self.note(f"-- {name}")
        self.counts[f"event: {name}"] += 1

    def _kill(self, command):
        self._event("kill the command")
        command.is_killed = True
        self.causes.add(Cause.EARLIER_KILL)
        command.process.kill()
        command.process.wait()

    def _run_another_step(self, command):
        self._event("run another step")
        command.causes.add(Cause.OTHER_STEP)
        self._step([self.random.choice(("start", "cutover", "abort"))], follows_advice=False)

    def _lose_reply(self, command):
        self._event("lose the reply")
        command.causes.add(Cause.INTERRUPTION)
        command.hold.link.loses_reply = True

    def _open_transaction(self, command):
        self._event("keep a transaction open")
        self.application.write(1, seconds_open=self.random.choice((0.5, 1.5)))

    def _interrupt(self, command=None):
        if command:
            command.causes.add(Cause.INTERRUPTION)
        self.causes.add(Cause.EARLIER_INTERRUPTION)
        is_crash = self.random.random() < 0.6
        kind = self._draw({"node": 3 if len(self.servers.nodes) > 1 else 1.5, "source": 1, "connections": 1})
        if kind == "connections":
            self._event("cut PostgreSQL's connections")
            self.servers.cut_source_connections()
        elif kind == "source":
            self._event("crash PostgreSQL" if is_crash else "restart PostgreSQL")
            self._restarted.add(POSTGRES)
            self.servers.restart_source(is_crash)
        else:
            self._restarted.add(FILESTORE)
            self._stop_node(is_crash)

    def _stop_node(self, is_crash):
        """One of three nodes stays down until the end of the step."""
        if len(self.servers.nodes) == 1:
            self._event("crash the only node" if is_crash else "restart the only node")
            self.servers.stop_node(1, is_crash)
            self.servers.start_nodes()
            return
        role = self.random.choice(("the leader", "the command's node", "any node"))
        self._event(f"{'crash' if is_crash else 'stop'} {role}")
        node = {"the command's node": 1, "any node": self.random.choice(self.servers.nodes)}.get(role) or self.servers.cluster.leader()
        self.servers.stop_node(node, is_crash)

    def _write_to_the_copy(self):
        self._event("write to FileStore too early")
        self.causes.add(Cause.STRAY_WRITE)
        self.target.run(self.random.choice(("insert into bank.keyless values (0)", "update bank.keyed set large = 'stray'", "delete from bank.keyed")))

    def _change_source(self):
        count = len(self.schema.changes)
        for _ in range(self.random.choice((1, 1, 2, 3))):
            self.schema.change_source()
            self.application.write(self.random.randint(0, 3))
        self.causes.add(Cause.SCHEMA_CHANGE)
        if any(REWRITING.search(statement) for statement in self.schema.changes[count:]):
            self.causes.add(Cause.REWRITE)

    def _change_during(self, command):
        self._event("change the schema during a step")
        command.causes.add(Cause.CONCURRENT_CHANGE)
        self._change_source()
        # The cutover reads the schema twice. The option covers all changes before the first reading.
        if command.words[0] == "cutover":
            self._has_unseen_changes |= len(command.dumps) >= 2 or not command.dumps and "--accept-schema-changes" in command.options

    def _change_schema(self):
        phase = self.record_phase()
        if self.stage is Stage.COMPLETE and phase == "complete" and self.has_way_back and not self.schema.only_in_target:
            self._change_after_cutover()
        elif self.stage in (Stage.NEW, Stage.FOLLOWING) and phase in (None, "following", "draining"):
            manners = {"only in PostgreSQL": 3, "in both": 1, "in both with a backlog": 1.5, "in both without writes": 1.5}
            self._change_before_cutover(self._draw(manners) if self.has_copy() else "before the copy")

    def _change_before_cutover(self, manner):
        self._event(f"change the schema {manner}")
        is_quiet = manner == "in both without writes"
        if manner == "in both with a backlog":
            for name in self.target.column("select name from fs_subscription_status"):
                self.target.require(f"alter subscription {name} disable")
            self.application.write(6)
        with self.application.paused() if is_quiet else contextlib.nullcontext():
            self.application.prompt()
            self._change_source()
            if manner.startswith("in both"):
                advice.make_same_changes(self, waits=is_quiet)

    def _change_after_cutover(self):
        self._event("change the schema after the cutover")
        with self.application.paused():
            (mark,) = self.target.column("select pg_current_wal_lsn()")
            wait_until(lambda: self.target.rows(f"select from pg_replication_slots where confirmed_flush_lsn >= '{mark}'")
                       or self.source.rows(f"select from pg_stat_subscription where latest_end_lsn >= '{mark}'"), "PostgreSQL has caught up")
            count = len(self.schema.changes)
            self._draw({self.schema.change_both: 4, self.schema.add_column_in_target: 1})()
        if self.schema.only_in_target:
            self.causes.add(Cause.NEW_COLUMN)
        if any(statement.startswith("create table") for statement in self.schema.changes[count:]):
            self.causes.add(Cause.NEW_TABLE)
