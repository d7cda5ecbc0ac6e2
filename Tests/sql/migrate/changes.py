"""The schema of a run and its changes. The operations are those of the random tester in Tests/sql/schema."""

import contextlib
import random
import re

from schema import steps
from schema.catalog import Catalog
from schema.choices import Choices, Inapplicable
from schema.operations import OPERATIONS, constraints, hierarchies, objects, tables, writes
from schema.operations.registry import Purpose

from .servers import wait_until

FEATURES = (
    "rich types", "partitions", "inheritance", "foreign keys", "unique", "exclusion", "checks", "deferral", "indexes", "generated", "sequences",
    "domains", "enums", "composites", "views", "materialized views", "triggers", "routines", "policies", "roles", "schemas", "truncate", "copy",
    "merge", "upserts", "maintenance", "column types", "renames", "drops")
UNUSABLE = re.compile("|".join([
    r"^create unique index .*on (only )?(\w+\.)?m\d",  # The writes would make a refresh fail.
    r"^create constraint trigger .*tf\d",  # It could call itself for ever.
    r"^create or replace view (?P<view>\S+) .* from (?P=view)(?!\w)",  # A view of itself can be neither read nor restored.
    r"disable trigger all",  # The writes would leave orphans.
    r"^alter domain \S+ (rename|validate) constraint",  # FileStore may not have it yet (Docs/SQL/Migrating.md).
]))
# After the cutover, these would fill a column differently in each database, or open PostgreSQL's tables.
UNUSABLE_AFTER_CUTOVER = re.compile(r"add column .*(serial|identity|nextval)|^create table .* as select|trigger (user|all)|(always|replica) trigger")
# PostgreSQL 15 can overlook rows of the default partition when it attaches a table whose columns have other numbers.
DELETE_MISPLACED_ROWS = """
    do $$ declare statement text; begin
      for statement in select format('delete from %s where not (%s)', partdefid::regclass, pg_get_partition_constraintdef(partdefid))
                       from pg_partitioned_table where partdefid <> 0 and pg_get_partition_constraintdef(partdefid) is not null loop
        execute statement;
      end loop;
    end $$"""


def add_unvalidated_check(choose):
    """A migration treats these specially, and the other operations seldom make one for a domain that is in use."""
    used = {column.type for table in choose.catalog.of_kind("r") for column in table.columns}
    domain = choose.pick(one for one in choose.catalog.types.values() if one.kind == "d" and one.name in used)
    return f"alter domain {domain.name} add {objects.domain_check(choose, domain.base)} not valid"


class Schema:
    """`changes` lists the statements that have succeeded in PostgreSQL, and `copied` counts those that FileStore has too."""

    def __init__(self, seed, source, target, note):
        self._source = source
        self._target = target
        self._note = note
        self._random = random.Random(f"{seed} schema")
        self.features = {name for name in FEATURES if self._random.random() < 0.55} | {"one session", "columns"}
        self._choose = Choices(self._random, self.features)
        self._operations = [one for one in OPERATIONS if self.features.issuperset(one.features) and one.make is not tables.truncate]
        self.changes = []
        self.copied = 0
        # A change after the cutover that PostgreSQL lacks.
        self.only_in_target = None
        self._read_catalog()

    def _read_catalog(self):
        self.catalog = Catalog(self._source)
        for relation in self.catalog.relations:
            relation.triggers = [name for name in relation.triggers if not name.startswith("filestore")]
        self._choose.catalog = self.catalog

    @property
    def focus(self):
        """The name of the relation that was changed last."""
        return self._choose.focus

    @property
    def pending(self):
        return self.changes[self.copied:]

    # -- drawing statements

    def build(self):
        choose = self._choose
        for feature, make in ("domains", objects.create_domain), ("enums", objects.create_enum), ("composites", objects.create_composite):
            if choose.chance(0.7, feature):
                self._add(lambda: make)
        for _ in range(choose.one(2, 3)):
            self._add(lambda: tables.create_table)
            while any(hierarchies.is_childless(choose, table) for table in self.catalog.relations):
                if not self._add(lambda: hierarchies.create_partition):
                    break
            for _ in range(3):
                self._add(lambda: writes.insert)
        for _ in range(self._random.randint(4, 14)):
            self._add(lambda: self._draw(choose.one(Purpose.BUILD, Purpose.BUILD, Purpose.CHANGE)))
        if choose.chance(0.3, "domains"):
            self._add(lambda: add_unvalidated_check)
        if choose.chance(0.2):
            self._add(lambda: constraints.set_replica_identity)

    def change_source(self):
        self._add(self._draw_change)

    def change_both(self):
        """Makes a change after the cutover, if both databases accept it."""
        self._add(self._draw_change, self._run_in_both)
        self.copied = len(self.changes)

    def add_column_in_target(self):
        for _ in range(5):
            with contextlib.suppress(Inapplicable):
                statement = tables.add_column(self._choose)
                if isinstance(statement, str) and self._run_in_both(statement, ending="rollback"):
                    self._note(f"-- in FileStore: {statement}")
                    self.only_in_target = statement
                    return

    def resolve(self, statement):
        """Makes a change in the source that a step has asked for."""
        self._source.require(statement)
        self._keep(statement)

    def _draw(self, purpose):
        candidates = [one for one in self._operations if one.purpose is purpose]
        return self._random.choices(candidates, [one.weight for one in candidates])[0].make

    def _draw_change(self):
        return self._draw(self._choose.one(Purpose.BUILD, Purpose.CHANGE, Purpose.CHANGE))

    def _add(self, draw, run=None):
        """Tries the operations that `draw` returns until one has had an effect. Returns false if none had."""
        count = len(self.changes)
        for _ in range(15):
            with contextlib.suppress(Inapplicable):
                made = draw()(self._choose)
                for step in [made] if isinstance(made, str) else made:
                    statement = steps.for_postgres(step).replace(" concurrently", "")
                    if statement.startswith("table ") or UNUSABLE.search(statement) or not (run or self._run_in_source)(statement):
                        break
                    self._keep(statement)
            if len(self.changes) > count:
                return True
        return False

    def _run_in_source(self, statement):
        # A step that is being held may have locks.
        repair = f"; {DELETE_MISPLACED_ROWS}" if " attach partition " in statement and statement.startswith("alter table") else ""
        return not self._source.run(f"set local lock_timeout = '300ms'; {statement}{repair}").state

    def _run_in_both(self, statement, ending="commit"):
        if UNUSABLE_AFTER_CUTOVER.search(statement):
            return False
        self._source.require("begin; set local lock_timeout = '1s'")
        is_accepted = not self._source.run(statement).state and not self._target.run(statement).state
        self._source.require(ending if is_accepted else "rollback")
        return is_accepted

    def _keep(self, statement):
        self._note(f"{statement};")
        self.changes.append(statement)
        if not statement.startswith("insert"):
            self._read_catalog()

    # -- repeating changes in FileStore

    def repeat_pending(self, waits):
        """Makes the pending changes in FileStore. Returns the result of the one that it rejects, or None.

        With `waits`, the subscription first gets as far as it can without each change, as it would under a careful administrator.
        """
        for statement in self.pending:
            if waits:
                self.let_filestore_catch_up()
            result = self._target.run(statement)
            self._note(f"-- in FileStore{' after its backlog' * waits}: {statement}{f' -- {result.state} {result.message}' * bool(result.state)}")
            # FileStore gets the unvalidated checks of domains only at the cutover.
            if result.state and not (result.state == "42704" and re.match(r"alter domain \S+ drop constraint", statement)):
                return result
            self.copied += 1
        return None

    def let_filestore_catch_up(self):
        """Resumes the subscription, if there is one, and waits until it has all changes or stops."""
        for name in self._target.column("select name from fs_subscription_status where state = 'stopped'"):
            self._target.require(f"alter subscription {name} enable")
        (mark,) = self._source.column("select pg_logical_emit_message(true, 'test', '')")
        behind = f"""
            select from fs_subscription_status s join pg_stat_subscription p on p.subname = s.name
            where state not in ('stopped', 'disabled') and coalesce(latest_end_lsn, '0/0') < '{mark}'"""
        wait_until(lambda: not self._target.rows(behind), "FileStore has caught up or stopped")
