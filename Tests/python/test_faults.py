"""The Python client keeps its guarantees while leaders are killed, shards are split and responses are lost.

Each workload has asyncio workers that route to the leaders, and blocking workers behind a relay that closes connections at
random. Faults are paced by the number of completed calls, so a slow machine only takes longer.
"""

import asyncio
import collections
import contextlib
import contextvars
import itertools
import os
import random
import subprocess
import threading
import time

import filestore
from filestore import Change, Checkpoint, Column, Put
from fixture import NODES, WAIT_TIMEOUT, ClusterCase, is_straight

# The keys of a table are in four ranges of this size, which become its shards.
RANGE = 1000
STATUS = contextvars.ContextVar("The status of the worker's last response")


def note_status(report):
    if report.table:
        STATUS.get()[:] = [report.status]


class Awaited:
    """Gives a blocking table the interface of an asyncio one, for a worker that has a thread and an event loop to itself."""

    def __init__(self, table):
        self._table = table

    def __getattr__(self, name):
        async def call(*arguments, **options):
            return getattr(self._table, name)(*arguments, **options)

        return call


class Registers:
    """Reads, writes, compares and deletes a few keys, and records the history in the format of `simulate --check-history`."""

    def __init__(self):
        self.history = []
        self._values = itertools.count(1)

    async def work(self, number, table, stop):
        status = []
        STATUS.set(status)
        seen = {}
        while not stop.is_set():
            # The keys change now and then, which keeps the checker's searches short.
            key = RANGE * random.randrange(4) + len(self.history) // 500
            value = next(self._values)
            version = seen.get(key, 1)
            text, call = random.choice([
                ("get", lambda: table.get(key)),
                ("get", lambda: table.get(key)),
                (f"put {value}", lambda: table.put(key, {"v": value})),
                (f"put {value} if-absent", lambda: table.put(key, {"v": value}, if_absent=True)),
                (f"put {value} if-version {version}", lambda: table.put(key, {"v": value}, if_version=version)),
                (f"put {value} if-present", lambda: table.patch(key, {"v": value})),
                ("delete", lambda: table.delete(key)),
            ])
            invoked = time.monotonic_ns()
            outcome, version = await self._outcome(call, status)
            self.history.append(f"{number} {key} {invoked} {time.monotonic_ns()} {text} -> {outcome}\n")
            if version:
                seen[key] = version

    @staticmethod
    async def _outcome(call, status):
        """Returns the outcome of a call, and the version that it has revealed."""
        try:
            result = await call()
        except filestore.ConditionFailed as error:
            return f"condition-failed {error.current_version or 'absent'}", error.current_version
        except filestore.Rejected as error:
            if error.problem.code != "row-not-found":
                raise
            return "not-found", None
        except filestore.Unavailable:
            return "failed", None
        except filestore.OutcomeUnknown:
            return "unknown", None
        if isinstance(result, filestore.Versioned):
            return f"found {result.row['v']} {result.version}", result.version
        if result is None or isinstance(result, bool):
            return "deleted" if result else "not-found", None
        return f"{'created' if status == [201] else 'replaced'} {result}", result


class Bank:
    """Moves money between accounts. Each transfer also writes a row of the ledger, which shows whether it has committed."""

    ACCOUNTS = [RANGE * shard + number for shard in range(4) for number in range(4)]
    OPENING = 100
    TOTAL = OPENING * len(ACCOUNTS)

    def __init__(self):
        self.outcomes = {}
        self.audits = 0
        self.checkpoints = 0
        self.copy = {}
        self._numbers = itertools.count()

    async def work(self, client, stop):
        while not stop.is_set():
            number, source, target = self._plan()

            async def transfer(transaction):
                rows = await transaction.table("accounts").lookup([source, target])
                await transaction.batch(self._writes(number, *rows))

            with self._recording(number):
                await client.transaction(transfer)
            if number % 10 == 0:
                self._audit(await client.transaction(self._read_all, read_only=True))

    def work_blocking(self, client, stop):
        while not stop.is_set():
            number, source, target = self._plan()

            def transfer(transaction):
                rows = {key: transaction.table("accounts").get(key, lock="update") for key in sorted([source, target])}
                for write in self._writes(number, rows[source], rows[target]):
                    transaction.table(write.table).put(write.key, write.row)

            with self._recording(number):
                client.transaction(transfer, isolation="read-committed")

    def follow(self, watch):
        """Keeps a copy of the accounts until their table is dropped. A change that is missed or repeated does not fit it."""
        for event in watch:
            if isinstance(event, Change):
                assert event.before == self.copy.get(event.key), f"{event} follows {self.copy.get(event.key)}"
                self.copy[event.key] = event.after
            elif isinstance(event, Checkpoint):
                total = sum(row["v"] for row in self.copy.values())
                assert total == self.TOTAL, f"the total at {event} is {total}"
                self.checkpoints += 1

    def _plan(self):
        return next(self._numbers), *random.sample(self.ACCOUNTS, 2)

    @staticmethod
    def _writes(number, source, target):
        amount = 1 + number % 9
        return [Put("accounts", source["k"], {"v": source["v"] - amount}), Put("accounts", target["k"], {"v": target["v"] + amount}),
                Put("ledger", number, {"source": source["k"], "target": target["k"], "amount": amount})]

    @contextlib.contextmanager
    def _recording(self, number):
        try:
            yield
            self.outcomes[number] = "committed"
        except (filestore.Aborted, filestore.Unavailable):
            self.outcomes[number] = "failed"
        except filestore.OutcomeUnknown:
            self.outcomes[number] = "unknown"

    @staticmethod
    async def _read_all(transaction):
        return [row["v"] async for row in transaction.table("accounts").scan(page_size=5)]

    def _audit(self, balances):
        assert sum(balances) == self.TOTAL, f"a snapshot has the balances {balances}"
        self.audits += 1


class Faults(ClusterCase):
    def inject(self, table, progress, pace, workers):
        """Splits a table three times, and kills the leader of each new shard. `pace` calls complete between two faults."""

        def advance():
            goal = progress() + pace
            while progress() < goal:
                before = progress()
                self.cluster.wait(lambda: progress() > before or any(worker.done() for worker in workers), "a call completes", 2 * WAIT_TIMEOUT)
                for worker in workers:
                    if worker.done():
                        self.fail(f"a worker has ended with {worker.result()}")
                time.sleep(0.05)

        advance()
        for number, node in enumerate(NODES, start=1):
            self.split(table, RANGE * number)
            self.lead(table, -1, node)
            advance()
            self.cluster.kill(node)
            try:
                advance()
            finally:
                self.cluster.start(node)
                self.cluster.wait_ready(node)

    def run_workload(self, table, progress, pace, work, others, **changes):
        """Runs `work(client, stop)` on an event loop and each of `others(stop)` on a thread, while faults are injected."""
        stop = threading.Event()

        async def run():
            async with filestore.AsyncClient(self.configured(**changes)) as client:
                await work(client, stop)

        workers = [self.in_background(asyncio.run, run()), *(self.in_background(other, stop) for other in others)]
        try:
            self.inject(table, progress, pace, workers)
        finally:
            stop.set()
        for worker in workers:
            worker.result()

    def test_calls_are_linearizable_and_go_straight_to_the_leader(self):
        self.create("registers")
        registers = Registers()
        relay, configuration = self.relayed(on_call=note_status)
        relay.loss = 0.05
        relayed = Awaited(self.enterContext(filestore.Client(configuration)).table("registers"))
        calls = collections.Counter()

        def count(report):
            note_status(report)
            if report.table:
                calls[is_straight(report)] += 1

        async def work(client, stop):
            await asyncio.gather(*(registers.work(number, client.table("registers"), stop) for number in range(3)))

        others = [lambda stop: asyncio.run(registers.work(3, relayed, stop))]
        self.run_workload("registers", lambda: calls[True] + calls[False], 700, work, others, on_call=count)

        checked = subprocess.run([os.environ["SIMULATE"], "--check-history"], input="".join(registers.history), capture_output=True, text=True)
        print(f"\n{calls[True]} of {calls.total()} calls went straight to the leader; {relay.losses} responses were lost; {checked.stdout}")
        self.assertGreater(calls[True], 0.99 * calls.total())
        self.assertGreater(relay.losses, 0)
        self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)

    def test_each_transfer_commits_once_and_a_watcher_sees_it_once(self):
        accounts = self.create("accounts")
        ledger = self.create("ledger", [Column(name, "int64") for name in ("k", "source", "target", "amount")])
        self.client.batch([Put("accounts", key, {"v": Bank.OPENING}) for key in Bank.ACCOUNTS])
        bank = Bank()
        relay, configuration = self.relayed()
        watching = filestore.Client(configuration)
        watcher = self.in_background(bank.follow, watching.table("accounts").watch(snapshot=True))
        self.addCleanup(watching.close)
        self.cluster.wait(lambda: bank.checkpoints or watcher.done(), "the watcher has its snapshot", WAIT_TIMEOUT)
        relay.loss = 0.03
        relayed = self.enterContext(filestore.Client(configuration))

        async def work(client, stop):
            await asyncio.gather(*(bank.work(client, stop) for _ in range(2)))

        self.run_workload("accounts", lambda: len(bank.outcomes), 40, work, [lambda stop: bank.work_blocking(relayed, stop)] * 2)

        entries = {row["k"]: row for row in ledger.scan()}
        expected = dict.fromkeys(Bank.ACCOUNTS, Bank.OPENING)
        for entry in entries.values():
            expected[entry["source"]] -= entry["amount"]
            expected[entry["target"]] += entry["amount"]
        print(f"\n{dict(collections.Counter(bank.outcomes.values()))}, {bank.audits} audits, {relay.losses} responses were lost")
        self.assertEqual({row["k"]: row["v"] for row in accounts.scan()}, expected)
        self.assertEqual({number: outcome for number, outcome in bank.outcomes.items()
                          if outcome == ("failed" if number in entries else "committed")}, {})
        self.assertTrue(entries and bank.audits and relay.losses)
        self.client.drop_table("accounts")
        watcher.result(WAIT_TIMEOUT)
        self.assertEqual({key: row["v"] for key, row in bank.copy.items()}, expected)
