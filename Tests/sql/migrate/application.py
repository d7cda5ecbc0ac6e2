"""The application whose database is being moved. It writes to `home`, and remembers which of its commits were acknowledged."""

import contextlib
import itertools
import random
import threading
import time

from schema.choices import Choices, Inapplicable
from schema.operations import OPERATIONS, objects, tables, writes
from schema.operations.registry import Purpose

from . import Failure
from .servers import FILESTORE

# No schema change touches these tables. A transaction that is to be accounted for inserts its number into one of them.
LEDGERS = ("bank.keyed", "bank.keyless")
SETUP = """
    create schema bank;
    create schema attic;
    create table attic.kinds (id int primary key);
    insert into attic.kinds values (1);
    create table bank.keyed (id serial primary key, number int not null, touches int default 0, large text);
    alter table bank.keyed alter large set storage external;
    create table bank.keyless (number int not null, touches int default 0, large text, kind int default 1 constraint to_attic references attic.kinds)"""
# A run may leave this table out of the migration.
SKIPPABLE = "attic.kinds"
SESSIONS = 2
# A sequence can also be used after the cutover has closed its database, so it could not be compared.
OMITTED = (writes.query, writes.repeat, writes.lock_rows, objects.use_sequence)


class Application:
    """Its sessions run one transaction for each call of `prompt`, so the amount of work does not depend on the machine's speed."""

    def __init__(self, seed, schema, home):
        self.home = home
        self.acknowledged = set()
        # The connection was lost during their commits.
        self.uncertain = set()
        self.commits = 0
        self.truncates = True
        self._schema = schema
        self._numbers = itertools.count(1)
        self._operations = [one for one in OPERATIONS if (one.purpose is Purpose.ROWS or one.make is tables.truncate)
                            and one.make not in OMITTED and schema.features.issuperset(one.features)]
        self._condition = threading.Condition()
        self._prompts = []
        self._running = 0
        self._is_paused = False
        self._is_closed = False
        self._error = None
        self._threads = [threading.Thread(target=self._work, args=(random.Random(f"{seed} session {n}"),), daemon=True) for n in range(SESSIONS)]
        for thread in self._threads:
            thread.start()

    def prompt(self, seconds_open=0):
        """Starts a transaction, which waits this long before it commits. It is omitted if the sessions are far behind."""
        with self._condition:
            if not self._is_paused and len(self._prompts) < 8:
                self._prompts.append(seconds_open)
                self._condition.notify_all()

    def write(self, count, seconds_open=0):
        """Starts transactions, and waits briefly for them. They may have to wait for a step that is being held."""
        for _ in range(count):
            self.prompt(seconds_open)
        with self._condition:
            self._condition.wait_for(lambda: not self._prompts and not self._running, timeout=0.3 if seconds_open else 2)

    @contextlib.contextmanager
    def paused(self):
        with self._condition:
            self._is_paused = True
            self._prompts.clear()
            self._condition.wait_for(lambda: not self._running)
        if self._error:
            raise self._error
        try:
            yield
        finally:
            self._is_paused = False

    def close(self):
        with self._condition:
            self._is_closed = True
            self._condition.notify_all()

    def _work(self, generator):
        choose = Choices(generator, self._schema.features)
        sessions = {}
        while (seconds_open := self._next_prompt()) is not None:
            home = self.home
            try:
                if home not in sessions and (session := home.connect()):
                    sessions[home] = session
                    session.run("set lock_timeout = '3s'; set statement_timeout = '30s'")
                if home in sessions:
                    choose.catalog = self._schema.catalog
                    choose.contested = self._schema.focus
                    self._transact(sessions[home], choose, seconds_open)
            except ConnectionError:
                sessions.pop(home).close()
            except Exception as error:
                self._error = error
            with self._condition:
                self._running -= 1
                self._condition.notify_all()
        for session in sessions.values():
            session.close()

    def _next_prompt(self):
        with self._condition:
            self._condition.wait_for(lambda: self._prompts or self._is_closed)
            if self._is_closed:
                return None
            self._running += 1
            return self._prompts.pop(0)

    def _transact(self, session, choose, seconds_open):
        """Some transactions have no entry in a ledger, whose rejection would hide that another table is still open."""
        number = next(self._numbers) if choose.chance(0.6) else None
        self._run(session, "begin")
        for _ in range(choose.one(0, 1, 1, 2) if number else 1):
            with contextlib.suppress(Inapplicable):
                self._run(session, self._draw(choose))
        if number:
            ledger = choose.pick(LEDGERS)
            large = choose.one("null", "null", "null", "repeat('large', 600)")
            self._run(session, f"update {ledger} set touches = touches + 1 where number = {number - choose.one(1, 2, 3)};"
                               f"insert into {ledger} (number, large) values ({number}, {large})")
        time.sleep(seconds_open)
        self.uncertain.add(number)
        result = self._run(session, "commit")
        if not (result.state or "").startswith(("08", "57", "40003")):
            self.uncertain.discard(number)
        if result.tag == "COMMIT":
            self.commits += 1
            self.acknowledged |= {number} - {None}

    def _draw(self, choose):
        (operation,) = choose.random.choices(self._operations, [one.weight / (4 if one.make is tables.truncate else 1) for one in self._operations])
        if operation.make is tables.truncate and not self.truncates:
            raise Inapplicable
        # PostgreSQL's subscriber would stop (Docs/SQL/Migrating.md).
        if operation.make is tables.truncate and self.home.side == FILESTORE and any(
                constraint.references for table in choose.catalog.of_kind("p") for constraint in table.constraints):
            raise Inapplicable
        return operation.make(choose)

    def _run(self, session, statement):
        result = session.run_step(statement)
        if result.state == "XX000" and self.home.side == FILESTORE:
            self._error = Failure("internal error", f"{result.message}, in: {statement}")
        return result
