"""Tests transactions under kills, partitions, splits and merges, and at their limits."""

import collections
import contextlib
import dataclasses
import itertools
import os
import random
import subprocess
import sys
import threading
import time
import unittest

from client import A, B, C, CUTS, LEVELS, NODES, READ_COMMITTED, REPEATABLE_READ, Database, Problem, Transaction, TransactionCase, retrying
from cluster import FSCLUSTER

LONG = bool(os.environ.get("FS_LONG"))
MIB = 1 << 20
# With this padding, 500 rows fill a coordinator's write buffer of 1 MiB, which is then stored in the shards as intents.
PADDING = 2000


def report(text):
    print(f"[{text}] ", end="", file=sys.stderr)


def chunks(keys, size):
    return [keys[start:start + size] for start in range(0, len(keys), size)]


class Case(TransactionCase):
    """Each class has its own cluster, whose replicas must be equal and pass `fscluster verify` in the end."""

    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup, dict.fromkeys(NODES, cls.settings))
        cls.cluster = cls.database.cluster

    @classmethod
    def tearDownClass(cls):
        cls.cluster.wait_equal(1, 180)
        cls.cluster.kill_all()
        for node in NODES:
            done = subprocess.run([FSCLUSTER, "verify", "--data", f"{cls.cluster.path}/n{node}/data"], capture_output=True, text=True)
            assert done.returncode == 0, f"n{node}: {done.stdout}{done.stderr}"

    def outcome(self, transaction, node):
        """Waits until the transaction has a definite status, and returns it."""
        self.database.wait(lambda: transaction.via(node).status()["state"] != "active", f"{transaction.id} has a definite status")
        return retrying(transaction.via(node).status)

    def read_locked(self, client, keys, seconds=60):
        """Returns the rows' values under update locks, which proves that no other lock or intent is left on them."""

        def read():
            transaction = client.begin(READ_COMMITTED)
            try:
                return transaction.locking("update").lookup(*keys)
            finally:
                transaction.rollback()

        return retrying(read, seconds=seconds)


@dataclasses.dataclass
class Transfer:
    transaction: Transaction
    source: int
    target: int
    amount: int
    # The outcome reported to the client: committed, aborted or unknown.
    state: str = "aborted"


class Bank:
    """A context manager whose threads transfer money at all isolation levels and audit the total.

    Each transfer also inserts a receipt into a second table, so that its outcome can be read from the rows.
    """

    BALANCE = 1000
    ACCOUNTS = range(0, 300, 10)

    def __init__(self, test, name, cuts=CUTS, **options):
        self.test = test
        self.accounts = test.database.create(name, cuts, **options).using({"fs-timeout-ms": "2000"})
        self.receipts = test.database.create(f"{name}_receipts", **options)
        retrying(self.accounts.write, dict.fromkeys(self.ACCOUNTS, self.BALANCE))
        self.transfers = {}
        self.audits = []
        self._numbers = itertools.count()
        self._is_over = threading.Event()

    def __enter__(self):
        steps = [self._transfer, self._transfer, self._audit]
        self._workers = [self.test.threads.submit(self._repeat, step, node) for step in steps for node in NODES]
        return self

    def __exit__(self, *_):
        self._is_over.set()
        for worker in self._workers:
            worker.result()

    def _repeat(self, step, node):
        while not self._is_over.is_set():
            try:
                step(self.accounts.via(node))
                continue
            except Problem as problem:
                # A coordinator that has restarted does not find its earlier transactions.
                if problem.code == "internal" or problem.retry == "never" and problem.code != "transaction-not-found":
                    raise
            except ConnectionError:
                pass
            self._is_over.wait(0.05)

    @contextlib.contextmanager
    def _begin(self, client, level, **options):
        transaction = client.begin(level, **options)
        try:
            yield transaction
        except (Problem, ConnectionError):
            with contextlib.suppress(Problem, ConnectionError):
                transaction.rollback()
            raise

    def _transfer(self, client):
        number, level = next(self._numbers), random.choice(LEVELS)
        with self._begin(client, level) as transaction:
            transfer = self.transfers[number] = Transfer(transaction, *random.sample(self.ACCOUNTS, 2), random.randint(1, 100))
            reader = transaction.locking("update") if level == READ_COMMITTED else transaction
            source, target = reader.lookup(transfer.source, transfer.target)
            transaction.write({transfer.source: source - transfer.amount, transfer.target: target + transfer.amount})
            transaction.on(self.receipts.table).put(number, transfer.amount)
            try:
                transaction.via(random.choice(NODES) if number % 10 == 0 else client.node).commit()
            except (Problem, ConnectionError) as error:
                if getattr(error, "retry", "unknown") == "unknown":
                    transfer.state = "unknown"
                raise
            transfer.state = "committed"

    def _audit(self, client):
        level = random.choice((None, *LEVELS))
        if level is None:
            balances = client.lookup(*self.ACCOUNTS)
        else:
            with self._begin(client, level, read_only=True) as transaction:
                # At read committed, only a single statement is consistent.
                balances = [value for _, value in transaction.scan("" if level == READ_COMMITTED else "&limit=7")]
                transaction.commit()
        self.test.assertEqual(sum(balances), self.BALANCE * len(self.ACCOUNTS), (level, balances))
        self.audits.append(level)
        self._is_over.wait(0.02)

    def count(self, state):
        return sum(transfer.state == state for transfer in list(self.transfers.values()))

    def wait_for_progress(self):
        commits, audits = self.count("committed") + 20, len(self.audits) + 3
        self.test.cluster.wait(
            lambda: self.count("committed") >= commits and len(self.audits) >= audits or any(worker.done() for worker in self._workers),
            "transfers and audits continue")
        for worker in self._workers:
            if worker.done():
                worker.result()

    def check(self):
        """Checks that the rows show exactly the committed transfers. The threads must have stopped."""
        report(f"{dict(collections.Counter(transfer.state for transfer in self.transfers.values()))}, {len(self.audits)} audits")
        for transfer in self.transfers.values():
            if transfer.state == "unknown":
                transfer.state = self.test.outcome(transfer.transaction, random.choice(NODES))["state"]
        committed = {number: transfer for number, transfer in self.transfers.items() if transfer.state == "committed"}
        self.test.assertEqual(dict(retrying(self.receipts.scan, "&start=0")), {number: transfer.amount for number, transfer in committed.items()})
        balances = dict.fromkeys(self.ACCOUNTS, self.BALANCE)
        for transfer in committed.values():
            balances[transfer.source] -= transfer.amount
            balances[transfer.target] += transfer.amount
        self.test.assertEqual(self.test.read_locked(self.accounts, self.ACCOUNTS), list(balances.values()))
        for transfer in random.sample(list(self.transfers.values()), 20):
            self.test.assertEqual(self.test.outcome(transfer.transaction, random.choice(NODES))["state"], transfer.state)


class Failures(Case):
    settings = {"FILESTORED_FAULTS": "on"}

    def inject(self, node, **faults):
        self.database.client.via(node).call("PUT", "/v1/faults", faults)

    @contextlib.contextmanager
    def killed(self, *nodes):
        self.cluster.kill(*nodes)
        try:
            yield
        finally:
            self.cluster.start(*nodes)
            self.cluster.wait_ready()

    @contextlib.contextmanager
    def isolated(self, victim):
        others = [node for node in NODES if node != victim]
        self.inject(victim, drop_from=",".join(f"n{node}" for node in others))
        for node in others:
            self.inject(node, drop_from=f"n{victim}")
        try:
            yield
        finally:
            for node in NODES:
                self.inject(node, drop_from="")
            self.cluster.wait_ready()

    def test_the_bank_total_never_changes(self):
        with Bank(self, "bank") as bank:
            bank.wait_for_progress()
            for rounds in range(1, 31):
                for fault in (self.killed, self.isolated):
                    with fault(self.cluster.leader_of("bank") if rounds % 2 else random.choice(NODES)):
                        bank.wait_for_progress()
                    bank.wait_for_progress()
                if rounds >= (10 if LONG else 2) and bank.count("unknown") > 0:
                    break
            else:
                self.fail("no fault has interrupted a commit")
            with self.killed(*NODES):
                pass
            bank.wait_for_progress()
        bank.check()

    def commit_until_the_first_succeeds(self, transactions, seconds):
        """Starts the commits one after another, spread randomly over about `seconds`. When the first has finished, the
        others are therefore at all steps of the protocol. Returns the futures of those that were started.
        """
        commits = []
        for transaction in transactions:
            commits.append(self.threads.submit(transaction.commit))
            time.sleep(random.uniform(0, 2 * seconds / len(transactions)))
            if commits[0].done():
                break
        commits[0].result()
        return commits

    def kill_the_coordinator_during_commits(self, client, value, recovery):
        """Returns the final states of the commits that got no response. `recovery` names what happens first after the kill."""
        coordinator, witness = client.node, client.node % 3 + 1
        rows = [(A + number, B + number, C + number) for number in range(40)]
        timed, *transactions = (client.begin(LEVELS[number % 3]) for number in range(len(rows) + 1))
        for transaction, keys in zip([timed, *transactions], [(A - 1, B - 1, C - 1), *rows]):
            transaction.write(dict.fromkeys(keys, value))
        # The delay stretches each step of the protocol.
        for node in NODES:
            self.inject(node, network_delay="10ms")
        start = time.monotonic()
        timed.commit()
        # The last transaction only holds locks when its coordinator dies.
        commits = self.commit_until_the_first_succeeds(transactions[:-1], 1.2 * (time.monotonic() - start))

        def read():
            return chunks(self.read_locked(client.via(witness), [key for keys in rows for key in keys]), 3)

        def ask(node):
            return list(self.threads.map(self.outcome, transactions, itertools.repeat(node)))

        with self.killed(coordinator):
            for node in self.cluster.processes:
                self.inject(node, network_delay="0ms")
            # A status query aborts an undecided transaction. Without one, the shards must clean up by themselves.
            values = read() if recovery == "read" else None
            statuses = ask(witness) if recovery == "status" else None
        final = ask(coordinator)
        self.assertEqual(statuses or final, final, "a status never changes")
        self.assertEqual(
            [[found == value for found in row] for row in values or read()], [[status["state"] == "committed"] * 3 for status in final])
        self.assertEqual(final[-1], {"state": "aborted"})
        self.database.wait_until_idle()
        unknown = []
        for commit, transaction, status in zip(commits, transactions, final):
            try:
                self.assertEqual(status, {"state": "committed", "timestamp": commit.result()})
            except Problem as problem:
                # A shard's leader changed during the commit.
                self.assertEqual((problem.code, status), ("serialization-failure", {"state": "aborted"}))
            except ConnectionError:
                unknown.append(status["state"])
                if status["state"] == "committed":
                    self.assertEqual(retrying(transaction.commit), status["timestamp"])
                else:
                    self.fails("transaction-expired", transaction.commit)
        return unknown

    def test_a_killed_coordinator_leaves_a_definite_status_and_no_locks(self):
        client = self.database.create("commits", CUTS)
        unknown = collections.Counter()
        for number in range(60):
            self.database.spread_leaders("commits")
            recovery = ("status", "read", "restart")[number % 3]
            unknown.update(self.kill_the_coordinator_during_commits(client.via(NODES[(number + number // 3) % 3]), number, recovery))
            if number + 1 >= (36 if LONG else 6) and len(unknown) == 2:
                break
        report(f"{number + 1} kills, commits without a response: {dict(unknown)}")
        self.assertEqual(set(unknown), {"committed", "aborted"}, "the kills came both before and after the decision")

    def test_the_intents_of_a_killed_coordinator_are_discarded(self):
        client = self.database.create("intents", CUTS)
        keys = range(1000)
        transaction = client.via(3).begin()
        transaction.write(dict.fromkeys(keys, 1), PADDING)
        with self.killed(3):
            self.assertEqual(self.read_locked(client, keys), [None] * len(keys))
            self.assertGreater(self.database.metrics("transactions_abandoned_total")[0], 0)
            self.fails("transaction-not-found", transaction.via(1).get, A)
        self.fails("transaction-expired", transaction.commit)


class Concurrency(Case):
    def test_a_thousand_transactions_are_open_at_once(self):
        client = self.database.create("open", (1000, 2000))

        def in_parallel(call, items):
            return [result for part in self.threads.map(lambda part: list(map(call, part)), chunks(items, 125)) for result in part]

        def begin(number):
            transaction = client.via(NODES[number % 3]).begin(LEVELS[number // 3 % 3])
            transaction.write({number: number, number + random.choice((1000, 2000)): number})
            return transaction

        transactions = in_parallel(begin, range(1000))
        self.assertEqual(set(self.database.transactions()), {transaction.id for transaction in transactions})
        self.assertEqual(self.database.metrics("transactions_active", "row_locks"), [1000, 2000])
        self.assertEqual(client.scan(), [])
        in_parallel(Transaction.commit, transactions)
        self.assertEqual(sorted((key % 1000, value) for key, value in client.scan()), sorted([(n, n) for n in range(1000)] * 2))

    def test_a_deadlock_over_three_nodes_aborts_exactly_one(self):
        client, keys = self.database.create("deadlock", CUTS), (A, B, C)

        def finish(transaction, key):
            transaction.put(key, 2)
            transaction.commit()

        for order in itertools.permutations(range(3)):
            with self.subTest(order=order):
                [before] = self.database.metrics("deadlocks_total")
                # Each transaction holds a row on its coordinator, and then requests the next one's row.
                transactions = [client.via(node).begin(READ_COMMITTED) for node in NODES]
                for transaction, key in zip(transactions, keys):
                    transaction.put(key, 1)
                *early, last = order
                futures = {n: self.blocked(transactions[(n + 1) % 3], finish, transactions[n], keys[(n + 1) % 3]) for n in early}
                futures[last] = self.threads.submit(finish, transactions[last], keys[(last + 1) % 3])
                self.fails("deadlock", futures[2].result)
                futures[0].result()
                futures[1].result()
                self.assertEqual(client.lookup(*keys), [1, 2, 2])
                self.assertEqual(self.database.metrics("deadlocks_total"), [before + 1])

    def test_the_bank_continues_through_splits_and_merges(self):
        with Bank(self, "bank") as bank:
            reader = bank.accounts.using({"fs-timeout-ms": "30000"}).via(2).begin(REPEATABLE_READ, read_only=True)
            snapshot = reader.scan()
            changes = [(self.database.split, position, key) for position, key in ((2, 250), (0, 50))]
            for change, *arguments in changes + [(self.database.merge, position) for position in (1, 0, 1, 0)]:
                bank.wait_for_progress()
                change("bank", *arguments)
                self.assertEqual(retrying(reader.scan), snapshot)
            bank.wait_for_progress()
        self.assertEqual(len(self.database.shards("bank")), 1)
        self.assertNotEqual(retrying(bank.accounts.scan), snapshot)
        bank.check()

    def test_a_transaction_that_is_open_during_a_split_or_a_merge_stays_atomic(self):
        client = self.database.create("moving")
        for value, change in enumerate((lambda: self.database.split("moving", 0, B), lambda: self.database.merge("moving", 0))):
            before = client.lookup(A, C)
            moved, stayed = client.begin(), client.via(2).begin()
            moved.write({A: value, C: value})
            stayed.put(A + 1, value)
            job = self.threads.submit(change)
            # Only the lock on a row that changes its shard delays the job.
            self.database.wait(lambda: moved.id in client.call("GET", "/v1/jobs").body.decode(), "the job waits for the transaction")
            self.assertEqual(client.lookup(A, C), before)
            moved.commit()
            job.result()
            self.assertEqual(client.lookup(A, C), [value, value])
            stayed.commit()
            self.assertEqual(client.get(A + 1), value)


class Limits(Case):
    settings = {"FILESTORED_TRANSACTION_SIZE": "16MiB", "FILESTORED_HISTORY_RETENTION": "2s"}

    def write(self, transaction, values):
        for keys in chunks(list(values), 250):
            transaction.write({key: values[key] for key in keys}, PADDING)

    def test_a_transaction_larger_than_its_buffer_honours_savepoints(self):
        client = self.database.create("large", (600, 1200))
        stored = dict.fromkeys(range(0, 1800, 7), 0)
        client.write(stored)
        transaction, other = client.via(2).begin(), client.via(3).begin(READ_COMMITTED)
        rows, saved = dict(stored), {}

        def write(values):
            self.write(transaction, values)
            rows.update(values)

        def check(reader):
            expected = sorted((key, value) for key, value in rows.items() if value is not None)
            self.assertEqual(reader.scan(), expected)
            self.assertEqual(reader.stream("&order=desc"), expected[::-1])
            self.assertEqual(reader.lookup(*range(0, 1900, 13)), [rows.get(key) for key in range(0, 1900, 13)])

        def savepoint(name):
            transaction.savepoint(name)
            saved[name] = dict(rows)

        def rollback_to(name):
            transaction.rollback_to(name)
            rows.clear()
            rows.update(saved[name])
            check(transaction)

        write(dict.fromkeys(range(1100), 1))
        self.assertLess(self.database.transactions()[transaction.id]["locks"], 1100, "rows have left the coordinator's memory")
        savepoint("outer")
        write(dict.fromkeys(range(0, 400, 3)) | dict.fromkeys(range(500, 1800), 2))
        savepoint("inner")
        write(dict.fromkeys(range(300, 1400), 3))
        check(transaction)
        rollback_to("inner")
        rollback_to("outer")
        write(dict.fromkeys(range(0, 100, 2)) | dict.fromkeys(range(900, 1500), 4))
        check(transaction)

        self.assertEqual([client.scan(), other.scan()], [list(stored.items())] * 2)
        read = self.blocked(transaction, other.locking("update").get, 401)
        transaction.commit()
        self.assertEqual(read.result(), 1)
        check(client)

    def test_a_transaction_over_transaction_size_applies_nothing(self):
        client = self.database.create("limited", (3000, 6000))
        client.put(A, 0)
        transaction = client.via(2).begin()
        self.write(transaction, dict.fromkeys(range(8000), 1))
        problem = self.fails("too-large", self.write, transaction, dict.fromkeys(range(8000, 8500), 1))
        self.assertEqual((problem.status, problem.retry), (413, "never"))
        self.assertIn("`transaction-size`", problem.json["detail"])
        self.fails("too-large", transaction.commit)
        self.assertEqual((transaction.status(), client.scan()), ({"state": "aborted"}, [(A, 0)]))
        self.assertEqual(self.read_locked(client, range(8500)), [0 if key == A else None for key in range(8500)])

    def test_a_snapshot_outlives_history_retention_until_its_transaction_ends(self):
        client = self.database.create("history")
        past = client.using({"fs-read": "snapshot=" + client.put(A, 1).headers["etag"].strip('"')})
        # The coordinator does not lead the shard.
        transaction = client.via(2).begin(REPEATABLE_READ)
        client.put(A, 2)
        self.cluster.wait(lambda: self.database.metrics("transaction_oldest_age_seconds")[0] >= 5, "the transaction is older than the retention")
        self.assertEqual(transaction.get(A), 1)
        transaction.commit()
        self.cluster.wait(lambda: self.fails("snapshot-too-old", past.get, A), "the old version is garbage collected")


class Colocation(Case):
    settings = {"FILESTORED_BALANCE": "on"}

    def shard_ids(self, client):
        return [shard["id"] for shard in self.database.shards(client.table)]

    def test_a_colocated_table_moves_out_and_splits_under_load(self):
        with Bank(self, "shared", cuts=(), colocation="bank") as bank:
            shared = self.shard_ids(bank.accounts)
            self.assertEqual(self.shard_ids(bank.receipts), shared)
            bank.wait_for_progress()
            # 80 MB take the receipts beyond the limit of 64 MiB. Negative keys are not receipts.
            for keys in chunks(range(-8000, 0), 50):
                retrying(bank.receipts.write, dict.fromkeys(keys, 0), 10_000)
            self.cluster.wait(lambda: len(self.shard_ids(bank.receipts)) > 1, "the receipts move out and split", 120)
            self.assertEqual(self.shard_ids(bank.accounts), shared)
            bank.wait_for_progress()
            self.cluster.kill(2)
            bank.wait_for_progress()
            self.cluster.start(2)
            self.cluster.wait_ready()
            self.database.detach(bank.accounts.table)
            self.database.split(bank.accounts.table, 0, CUTS[0])
            bank.wait_for_progress()
        bank.check()
        self.assertEqual(len(retrying(bank.receipts.scan, "&end=0")), 8000)
        self.assertNotIn(shared[0], self.shard_ids(bank.accounts) + self.shard_ids(bank.receipts))


@unittest.skipUnless(LONG, "--long")
class MillionRows(Case):
    ROWS = 1_000_000
    BUDGET = 256 * MIB
    settings = {"FILESTORED_MEMORY": "256MiB"}

    def write_all(self, client, value):
        transaction = client.begin()
        for keys in chunks(range(self.ROWS), 5000):
            transaction.write(dict.fromkeys(keys, value), padding=200)
        return transaction

    def count_values(self, client):
        """A scan waits until the shard has resolved the intents of a committed transaction."""
        return retrying(lambda: collections.Counter(value for page in client.pages("&limit=10000") for _, value in page), seconds=600)

    def test_one_transaction_commits_and_another_rolls_back_within_the_memory_budget(self):
        cuts = (self.ROWS // 3, self.ROWS // 3 * 2)
        client = self.database.create("million", cuts).using({"fs-timeout-ms": "120000"})
        transaction = self.write_all(client, 1)
        self.assertEqual(client.lookup(0, *cuts), [None] * 3)
        transaction.commit()
        self.assertEqual(self.count_values(client), {1: self.ROWS})
        self.write_all(client.via(2), 2).rollback()
        # Each shard discards intents in key order.
        self.assertEqual(self.read_locked(client, [end - 1 for end in (*cuts, self.ROWS)], seconds=600), [1] * 3)
        self.assertEqual(self.count_values(client), {1: self.ROWS})
        peaks = []
        for process in self.cluster.processes.values():
            with open(f"/proc/{process.pid}/status") as status:
                peaks.append(int(status.read().split("VmHWM:")[1].split()[0]) << 10)
        report(f"peak resident memory: {[peak // MIB for peak in peaks]} MiB")
        self.assertLessEqual(max(peaks), self.BUDGET)


class WithBalancing(Case):
    settings = {"FILESTORED_BALANCE": "on"}

    def test_leaders_are_balanced_during_a_long_transaction(self):
        client = self.database.client
        # The scheduler ignores a difference of 16 leaders.
        names = [self.database.create(f"held{number}").table for number in range(24)]

        def leaders():
            return {self.database.shards(name)[0]["leader"] for name in names}

        drains = [client.call("POST", f"/v1/nodes/n{node}/drain").json["id"] for node in (2, 3)]
        self.cluster.wait(lambda: leaders() == {"n1"}, "n1 leads all shards")
        transaction = client.begin(READ_COMMITTED)
        for name in names:
            transaction.on(name).put(A, 1)
        # The transaction becomes long, its shards report that, and their cool-downs end.
        time.sleep(4)
        for job in drains:
            client.call("DELETE", f"/v1/jobs/{job}")
        self.cluster.wait(lambda: leaders() != {"n1"}, "the leaders are balanced", seconds=45)
        transaction.commit()
