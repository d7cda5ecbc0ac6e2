"""The matrix of the row API's locks and the changes that give a table other storage (Docs/API/Transactions.md).

A cell is a kind of *table*, a *way* to lock a key, and an *event*. After the event has had its chance, a rival tries to write the key, and then the
holder writes to another table and commits. Both must never succeed.
"""

import contextlib
import itertools

import marks
import postgres
import psycopg
from client import READ_COMMITTED, REPEATABLE_READ, Database, Problem, TransactionCase

# No partition of the table "partitioned" accepts the last key.
PRESENT, MISSING, OUTSIDE = 1, 9, 200
COLUMNS = "(k bigint primary key, v bigint)"
PLAIN = f"create table {{t}} {COLUMNS}"
# The statements that create the table `{t}`. Without any, the row API creates it.
TABLES = {
    "plain": [PLAIN],
    "partitioned": [f"{PLAIN} partition by range (k)", "create table {t}_low partition of {t} for values from (0) to (99)"],
    "distributed": [PLAIN, "call fs_distribute('{{{t}:k}}', groups => 1)"],
    "typed": [],
}


def failing(call, *arguments):
    """Makes a call that must fail because of the state of its row."""
    try:
        call(*arguments)
    except Problem as problem:
        if problem.code in ("row-not-found", "condition-failed"):
            return
        raise
    raise AssertionError("the call has succeeded")


# The key, and the call that locks it.
WAYS = {
    "get": (PRESENT, lambda holder: holder.locking("share").get(PRESENT)),
    "get for update": (PRESENT, lambda holder: holder.locking("update").get(PRESENT)),
    "lookup": (PRESENT, lambda holder: holder.locking("share").lookup(PRESENT)),
    "scan": (PRESENT, lambda holder: holder.locking("share").scan()),
    "check": (PRESENT, lambda holder: holder.batch(holder.operation("check", PRESENT))),
    "get of a missing row": (MISSING, lambda holder: holder.locking("update").get(MISSING)),
    "lookup of a missing row": (MISSING, lambda holder: holder.locking("share").lookup(MISSING)),
    "patch of a missing row": (MISSING, lambda holder: failing(holder.row, "PATCH", MISSING, {"v": 1})),
    "put of an existing row": (PRESENT, lambda holder: failing(holder.using({"if-none-match": "*"}).put, PRESENT, 1)),
    "failing check": (MISSING, lambda holder: failing(holder.batch, holder.operation("check", PRESENT), holder.operation("check", MISSING))),
    "get without a partition": (OUTSIDE, lambda holder: holder.locking("update").get(OUTSIDE)),
}
# The statement, and the tables to which it applies.
EVENTS = {
    "nothing": ("select", TABLES),
    "truncate": ("truncate {t}", TABLES),
    "truncate a partition": ("truncate {t}_low", ["partitioned"]),
    "add a partition": ("create table {t}_rest partition of {t} default", ["partitioned"]),
    "replace a partition": ("alter table {t} detach partition {t}_low; create table {t}_new partition of {t} default", ["partitioned"]),
    "drop and create": (f"drop table {{t}}; {PLAIN}", TABLES),
    "change a type": ("alter table {t} alter v type integer", TABLES),
    "rewrite": ("call fs_rewrite('{t}', '')", TABLES),
    "distribute": ("call fs_distribute('{{{t}:k}}', groups => 2)", ["plain", "typed"]),
    "split a group": ("call fs_split_group('{t}', 0)", ["distributed"]),
    "undistribute": ("call fs_undistribute('{{{t}}}')", ["distributed"]),
}
KEPT, ABORTED, LOST = "the lock is kept", "the holder is aborted", "the lock is lost"


class LockEvents(TransactionCase):
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.admin, cls.rival = (cls.enterClassContext(postgres.connect(cls.database.cluster)) for _ in range(2))
        cls.database.create("other")
        cls.rival.execute("set lock_timeout = '20ms'")

    def create(self, kind):
        name = f"t{next(self.numbers)}"
        if not TABLES[kind]:
            self.database.create(name)
        for statement in TABLES[kind]:
            self.admin.execute(statement.format(t=name))
        table = self.database.client.on(name).via(2)
        table.put(PRESENT, 0)
        return table

    def rival_writes(self, table, key):
        try:
            self.rival.execute(f"insert into {table.table} (k, v) values ({key}, 10) on conflict (k) do update set v = 10")
        except (psycopg.errors.LockNotAvailable, psycopg.errors.CheckViolation):
            return False
        return True

    def outcome(self, kind, way, event, isolation=READ_COMMITTED, locks_first=True):
        table = self.create(kind)
        key, lock = WAYS[way]
        holder = table.begin(isolation)
        if locks_first:
            lock(holder)
        change = self.threads.submit(self.admin.execute, EVENTS[event][0].format(t=table.table))
        self.database.wait(
            lambda: change.done() or any(holder.id in wait["blocked_by"] for wait in self.database.lock_waits()), "the event ends or waits")
        try:
            if not locks_first:
                lock(holder)
            is_overtaken = self.rival_writes(table, key)
            holder.on("other").put(1, 1)
            holder.commit()
            outcome = LOST if is_overtaken else KEPT
        except Problem as problem:
            self.assertIn(problem.code, ["serialization-failure", *(["table-not-found"] if kind == "typed" else [])], problem)
            outcome = ABORTED
        finally:
            with contextlib.suppress(Problem):
                holder.rollback()
            change.result()
        return outcome

    def check(self, kind, way, event, isolation=READ_COMMITTED, locks_first=True):
        """A lock is kept, unless the snapshot precedes the event, or the node has served the call without the table's descriptor."""
        may_abort = event != "nothing" and (kind == "typed" or not locks_first and isolation != READ_COMMITTED)
        with self.subTest(table=kind, way=way, event=event, isolation=isolation, locks_first=locks_first):
            self.assertIn(self.outcome(kind, way, event, isolation, locks_first), [KEPT, ABORTED] if may_abort else [KEPT])

    def test_some_cells(self):
        self.check("plain", "get", "distribute")
        self.check("plain", "get of a missing row", "nothing")
        self.check("plain", "put of an existing row", "nothing")
        self.check("plain", "lookup", "truncate", REPEATABLE_READ, locks_first=False)
        self.check("partitioned", "scan", "truncate a partition")
        self.check("partitioned", "get without a partition", "add a partition")

    def test_a_lock_that_has_waited_for_a_schema_change_reads_the_new_storage(self):
        for kind in ["plain", "partitioned"]:
            table = self.create(kind)
            holder = table.begin(READ_COMMITTED)
            with self.admin.transaction():
                self.admin.execute(f"truncate {table.table}; insert into {table.table} values ({PRESENT}, 5)")
                read = self.threads.submit(holder.locking("share").get, PRESENT)
                self.database.wait(
                    lambda: read.done() or any(wait["transaction"] == holder.id for wait in self.database.lock_waits()), "the read waits")
            self.assertEqual((read.result(), self.rival_writes(table, PRESENT)), (5, False))
            holder.commit()

    @marks.full
    def test_each_table_by_each_way(self):
        for kind, way in itertools.product(TABLES, WAYS):
            self.check(kind, way, "nothing")

    @marks.full
    def test_each_table_by_each_event(self):
        """The ways take turns, because all combinations would take too long."""
        ways = itertools.cycle(WAYS)
        for event, (_, kinds) in EVENTS.items():
            for kind in kinds:
                for isolation, locks_first in [(READ_COMMITTED, True)] * 3 + [(REPEATABLE_READ, True), (REPEATABLE_READ, False)]:
                    self.check(kind, next(ways), event, isolation, locks_first)
