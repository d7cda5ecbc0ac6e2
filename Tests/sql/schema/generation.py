"""Generates a program from a seed.

PostgreSQL runs each candidate step. The generator reads the resulting catalog to choose the next step, and discards most of the
candidates that fail or change no row. The program is run from its start afterwards, so discarded candidates leave no trace.
"""

import functools
import random

import hints

from . import ledger, steps
from .catalog import Catalog, unqualified
from .choices import FEATURES, Choices, Inapplicable
from .operations import OPERATIONS, access, hierarchies, objects, rewrites, row_api, tables, triggers, writes
from .operations.registry import Purpose

# The weights of the purposes in one session, and in concurrent transactions.
WORKING = {Purpose.BUILD: 1.2, Purpose.CHANGE: 3.5, Purpose.ROWS: 5, Purpose.SESSION: 1}
CONTENDING = {Purpose.BUILD: 0.5, Purpose.CHANGE: 1, Purpose.ROWS: 8, Purpose.SESSION: 0.5}
# The mix between the steps of an online rewrite.
ONLY_ROWS = {Purpose.ROWS: 1}
# The share of the programs that have online rewrites.
ODDS_OF_REWRITES = 0.3
# The share of the programs that store texts of 2 to 20 KB.
ODDS_OF_MEDIUM_VALUES = 0.15
# The share of the programs that have cubes, points and polygons.
ODDS_OF_GEOMETRY = 0.15
# The share of the programs in which most statements have hints for their plans.
ODDS_OF_HINTS = 0.4
# A program has each feature with the probability 0.5, except for those that many others need, and those that exclude others.
ODDS = {"transactions": 0.85, "foreign keys": 0.7, "partitions": 0.65, "deferral": 0.6, "policies": 0.3, "temporary": 0.25, "row API": 0.35,
        "many rows": 0.04, "large values": 0.06, "sharding": 0.15, "extended protocol": 0.3, "namesakes": 0.3, "collations": 0.3}
# The ledger cannot account for rows that an observer does not see. Rights belong to the comparison with PostgreSQL.
FEATURES_OF_ONE_SESSION = {"temporary", "slots", "roles", "policies", "cursors", "prepared", "extended protocol", "many rows", "namesakes"}
# The SQLSTATEs, or their classes, that depend on the rows, the rights or the session. Other errors are mostly trivial.
NOTABLE_ERRORS = ("23", "44", "2B", "55", "42501", "P0")
PLANNED = ("select", "insert", "update", "delete", "merge", "with")
TRANSACTION_CONTROL = ("begin", "commit", "rollback", "savepoint", "release")


class Generator:
    """Makes one program, on two sessions of PostgreSQL in an empty database. The equivalents of jobs run on `observer`."""

    def __init__(self, connections, observer, seed, sessions, has_jobs=True):
        self._connection, self._other_connection = connections
        self._observer = observer
        self._sessions = sessions
        self._random = random.Random(f"{seed} {sessions}")
        features = {name for name in FEATURES if self._random.random() < ODDS.get(name, 0.5)}
        if "policies" in features:
            features.add("roles")
        if "sharding" in features:
            features.discard("colocation")
        # A session's temporary objects do not hold back the schema changes of others (Docs/SQL/Temporary-tables.md).
        if "temporary" in features:
            features.discard("alternating sessions")
        # This choice has its own generator, so that the seeds without the feature keep their programs.
        if random.Random(f"{seed} medium values").random() < ODDS_OF_MEDIUM_VALUES:
            features.add("medium values")
        # Release 1.2 has neither jobs nor these types.
        if has_jobs and random.Random(f"{seed} geometry").random() < ODDS_OF_GEOMETRY:
            features |= {"geometry", "indexes"}
        features = features | {"one session"} if sessions == 1 else features - FEATURES_OF_ONE_SESSION | {"trail"}
        self._choose = Choices(self._random, features)
        self._choose.catalog = Catalog(self._connection)
        # Each program also favors some operations, so that it repeats them.
        self._weights = {one: one.weight * self._random.choice((0.3, 1, 1, 3)) for one in OPERATIONS if features.issuperset(one.features)}
        self._tolerance = self._random.choice((0.15, 0.3, 0.6))
        # Release 1.2 has no jobs. This choice has its own generator, so that the other programs are the same for each release.
        self._has_rewrites = has_jobs and random.Random(f"{seed} rewrites").random() < ODDS_OF_REWRITES
        # Hints have their own generator too, so that a program is the same apart from them.
        self._hint_random = random.Random(f"{seed} hints")
        self._has_hints = self._hint_random.random() < ODDS_OF_HINTS
        self._program = []

    def program(self):
        self._prepare_database()
        self._build_schema()
        length = len(self._program) + self._random.randint(40, 90)
        if self._sessions == 1:
            self._work(length)
        else:
            self._contend(length)
        return self._program

    # -- the parts of a program

    def _prepare_database(self):
        choose = self._choose
        if choose.has("publications"):
            self._keep(*(f"create publication {name}" for name in objects.PUBLICATIONS))
        if choose.chance(0.6, "slots"):
            self._program.append(f"/*slot {'pgoutput' if choose.has('publications') else 'test_decoding'}*/")
        if choose.chance(0.3, "colocation"):
            self._keep(f"select /*filestore from set_config('filestore.shard_by', '{choose.one('partition', 'schema')}', false)*/")
        if choose.has("roles"):
            self._keep("grant all on schema public to public")
            # Default privileges do not apply to FileStore's temporary tables.
            if choose.chance(0.5) and not choose.has("temporary"):
                self._keep(*(f"alter default privileges grant all on {kind} to {choose.one('u1', 'public')}" for kind in ("tables", "sequences")))
            if choose.chance(0.25):
                self._keep("set role u1")

    def _build_schema(self):
        choose = self._choose
        first = {"domains": objects.create_domain, "enums": objects.create_enum, "composites": objects.create_composite,
                 "stored code": triggers.create_immutable_function}
        for feature, make in first.items():
            if choose.chance(0.6, feature):
                self._add(lambda: make)
        for _ in range(choose.one(2, 2, 3)):
            self._add(lambda: row_api.create_typed_storage if choose.chance(0.4, "row API") else tables.create_table, tolerance=0)
            while any(hierarchies.is_childless(choose, table) for table in choose.catalog.relations):
                if not self._add(lambda: hierarchies.create_partition, tolerance=0):
                    break
            if choose.chance(0.6, "partitions"):
                self._add(lambda: hierarchies.create_partition, tolerance=0)
            self._add(lambda: writes.insert, tolerance=0)
        builders = [one for one in self._weights if one.purpose is Purpose.BUILD and one.features]
        for builder in self._random.sample(builders, len(builders)):
            if choose.chance(self._weights[builder] / 5):
                self._add(lambda: builder.make, tolerance=0, attempts=5)
        for _ in range(3):
            self._add(lambda: writes.insert, tolerance=0)

    def _work(self, length):
        choose = self._choose
        while len(self._program) < length:
            if self._has_rewrites and choose.chance(0.12):
                self._rewrite_online()
            elif choose.chance(0.15, "roles"):
                self._probe_rights()
            elif choose.chance(0.45, "transactions"):
                self._transaction(WORKING, self._random.randint(2, 9))
            elif not self._add(lambda: self._draw(WORKING)):
                break
            if choose.chance(0.3, "alternating sessions"):
                self._switch()
            if choose.chance(0.03):
                self._program.append(steps.CHECK)
        # The final check runs in another session, which cannot see these tables.
        self._keep(*(f"table {table.name}" for table in choose.catalog.of_kind("r") if table.is_temporary))

    def _draw_jobs(self, *makers):
        try:
            return self._choose.pick(makers)(self._choose)
        except Inapplicable:
            return []

    def _rewrite_online(self):
        """Adds jobs. A definition cannot change during a job, but a distributed table gets statements with ONLY between its jobs."""
        choose = self._choose
        jobs = self._draw_jobs(rewrites.alter, rewrites.alter, rewrites.write_anew, rewrites.distribute)
        for position, step in enumerate(jobs):
            # Only a distribution has a further job after its first one.
            if position and jobs[position - 1] == rewrites.FINISH:
                for _ in range(self._random.randint(1, 3)):
                    self._add(lambda: functools.partial(rewrites.statement_with_only, distribution=jobs[0]))
            for _ in range(self._random.randint(1, 3) if position else 0):
                if choose.chance(0.25, "transactions"):
                    self._transaction(ONLY_ROWS, self._random.randint(2, 4))
                else:
                    self._add(lambda: self._draw(ONLY_ROWS))
            self._program.append(step)
            self._observer.run_step(step)
            choose.catalog = Catalog(self._connection)

    def _switch(self):
        """Continues in the other session, whose cached plans and definitions may be out of date."""
        self._program.append(steps.SWITCH)
        self._connection, self._other_connection = self._other_connection, self._connection
        self._choose.catalog = Catalog(self._connection)

    def _transaction(self, mix, length, first=None):
        choose = self._choose
        level = choose.maybe(f" isolation level {choose.one('repeatable read', 'serializable')}", 0.6, "isolation")
        is_read_only = choose.chance(0.02, "one session")
        self._keep(f"begin{level}{' read only' * is_read_only}")
        if first:
            self._add(first)
            choose.contested = choose.contested or choose.focus
        elif choose.chance(0.3, "deferral"):
            self._keep("set constraints all deferred")
        for _ in range(length):
            if self._connection.has_failed:
                break
            if choose.chance(0.08, "roles"):
                self._keep(f"set local role {choose.role()}")
            if choose.chance(0.25, "savepoints"):
                self._add_undone(mix)
            else:
                self._add(lambda: self._draw(mix))
        # After an error, PostgreSQL forgets the characteristics of the transaction.
        if choose.chance(0.05, "one session") and not self._connection.has_failed:
            self._keep(f"{choose.one('commit', 'rollback')} and chain")
            self._add(lambda: self._draw(mix))
        self._keep("rollback" if choose.chance(0.12) else "commit")

    def _probe_rights(self):
        """Changes the rights on some objects, and lets a role work with them. A hole shows only in a step that PostgreSQL denies, so these stay."""
        choose = self._choose
        role = choose.role()
        self._keep("begin", "set local role none")
        for _ in range(choose.one(1, 2, 3)):
            self._add(lambda: functools.partial(access.change_rights_of, role=role), tolerance=0, attempts=5)
        self._keep(f"set local role {role}")
        for _ in range(self._random.randint(2, 6)):
            self._add(lambda: self._draw(WORKING), keeps_denials=True)
        self._keep("rollback" if choose.chance(0.6) else "commit")

    def _add_undone(self, mix):
        """Adds steps that a rollback to a savepoint undoes. Sometimes it tries them again, as an application would."""
        self._keep("savepoint undone")
        start = len(self._program)
        self._add(lambda: self._draw(mix))
        undone = self._program[start:]
        while "undone" in self._choose.savepoints:
            self._keep("rollback to undone")
            if not self._choose.chance(0.4, "one session"):
                return
            self._keep(*undone)
            if self._choose.chance(0.5):
                return

    def _contend(self, length):
        """Adds rounds, in each of which the sessions run one transaction each. PostgreSQL runs these one after another."""
        self._program += ledger.SETUP + [steps.CHECK]
        length += len(ledger.SETUP)
        while len(self._program) < length:
            jobs = self._draw_jobs(rewrites.write_anew, rewrites.distribute) if self._has_rewrites and self._choose.chance(0.4) else []
            # One of the jobs runs beside the round. Each job has two steps.
            cut = self._random.randrange(1, len(jobs), 2) if jobs else 0
            scripts = [self._script(session) for session in range(1, self._sessions + 1)]
            self._program += jobs[:cut] + self._interleave(scripts) + jobs[cut:] + [steps.CHECK]

    def _script(self, session):
        """Returns a session's steps in one round. The first session takes locks, and the others tend to need the same rows."""
        choose = self._choose
        start = len(self._program)
        length = choose.one(0, 0, 1, 2)
        if session == 1:
            choose.contested = None
            self._transaction(CONTENDING, length, lambda: choose.one(writes.lock_rows, writes.update, self._draw(CONTENDING)))
        elif choose.chance(0.3):
            self._transaction(CONTENDING, length, lambda: self._draw(CONTENDING))
        else:
            self._add(lambda: choose.one(writes.update, writes.delete, self._draw(CONTENDING), self._draw(WORKING)))
        script = self._program[start:]
        del self._program[start:]
        if choose.chance(0.2):
            script.insert(self._random.randint(0, len(script)), ledger.bank_step(choose))
        return [step if steps.annotation(step, "api") else f"/*session {session}*/ {step}" for step in script]

    def _interleave(self, scripts):
        """Merges the scripts. Transactions tend to end late, and only after a change of an unrelated table."""
        merged = []
        is_disturbed = False
        while scripts := [script for script in scripts if script]:
            is_end = [script[0].endswith(("commit", "rollback")) for script in scripts]
            weights = [(0.03 if ends else 1) * (10 if place == 0 else 1) for place, ends in enumerate(is_end)]
            (place,) = self._random.choices(range(len(scripts)), weights)
            if is_end[place] and not is_disturbed and self._choose.chance(0.8):
                merged.append(f"/*session 0*/ {ledger.unrelated_change(self._choose)}")
            is_disturbed = is_end[place]
            merged.append(scripts[place].pop(0))
        return merged

    # -- single steps

    def _draw(self, mix):
        (purpose,) = self._random.choices(list(mix), list(mix.values()))
        candidates = [one for one in self._weights if one.purpose is purpose]
        make = self._random.choices(candidates, [self._weights[one] for one in candidates])[0].make
        return rewrites.without_physical_tables(make) if mix is ONLY_ROWS else make

    def _add(self, draw, tolerance=None, attempts=30, keeps_denials=False):
        """Tries the operations that `draw` returns until a step is kept. Returns false if none was."""
        for _ in range(0 if self._connection.has_failed else attempts):
            try:
                made = draw()(self._choose)
            except Inapplicable:
                continue
            start = len(self._program)
            for step in [made] if isinstance(made, str) else made:
                if step.startswith(PLANNED) and "/*extended" not in step and self._choose.chance(0.5, "extended protocol"):
                    step += " /*extended*/"
                if not self._try(self._hinted(step), self._tolerance if tolerance is None else tolerance, keeps_denials):
                    break
            if len(self._program) > start:
                return True
        return False

    def _hinted(self, step):
        if not self._has_hints or not step.startswith((*PLANNED, "prepare", "declare")) or steps.annotation(step, "hints") is not None:
            return step
        indexes = {unqualified(one.name): sorted(map(unqualified, one.indexes)) for one in self._choose.catalog.relations}
        drawn = hints.draw(self._hint_random, steps.for_postgres(step), indexes)
        return f"{step} /*hints {drawn}*/" if drawn and self._hint_random.random() < 0.7 else step

    def _try(self, step, tolerance, keeps_denials):
        """Runs a candidate, and decides whether the program keeps it. Returns whether the candidate was kept and has succeeded."""
        choose = self._choose
        if step.startswith("set ") and step in self._program[-8:]:
            return False
        if step.startswith(TRANSACTION_CONTROL):
            self._keep(step)
            return True
        result = self._connection.probe(step)
        if result.state is None:
            is_write = result.tag.startswith(("INSERT", "UPDATE", "DELETE", "MERGE", "COPY"))
            if (is_write or " for " in step and step.startswith("select")) and result.tag.endswith(" 0") and not choose.chance(0.15):
                return False
            self._program.append(step)
            if is_write or step.startswith("select"):
                choose.history.append(step)
            if not is_write and not result.names:
                choose.catalog = Catalog(self._connection)
            return True
        if keeps_denials and result.state == "42501" and choose.chance(0.15 if "must be owner" in result.message else 0.8):
            self._program += ["savepoint failing", step, "rollback to failing"]
            return False
        if not choose.chance(tolerance if result.state.startswith(NOTABLE_ERRORS) else tolerance / 3):
            return False
        if not choose.in_transaction:
            self._program.append(step)
        elif choose.chance(0.9, "savepoints"):
            self._program += ["savepoint failing", step, "rollback to failing"]
        elif choose.chance(0.3):
            self._keep(step)
        return False

    def _keep(self, *kept):
        """Runs steps, and keeps them whatever their outcome is."""
        choose = self._choose
        for step in kept:
            self._connection.run_step(step)
            self._program.append(step)
            choose.in_transaction = not self._connection.is_idle
            choose.savepoints = steps.savepoints_after(step, choose.savepoints) if choose.in_transaction else []
            if not self._connection.has_failed and not step.startswith(("begin", "savepoint", "release")):
                choose.catalog = Catalog(self._connection)
