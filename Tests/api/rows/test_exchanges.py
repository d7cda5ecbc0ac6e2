"""Calls of the row API that span the exchange of an online rewrite, in which a table becomes partitioned or plain again."""

import concurrent.futures
import threading
import unittest
import uuid

import postgres
from client import NODES, READ_COMMITTED, Database, Problem

STEPS = ("fs_distribute('{{{}:k}}', groups => 2", "fs_split_group('{}', 1", "fs_undistribute('{{{}}}'")


class Exchanges(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.admin = cls.enterClassContext(postgres.connect(cls.database.cluster))

    def create(self, name):
        self.admin.execute(f"create table {name} (k bigint primary key, v bigint); insert into {name} select k, 0 from generate_series(0, 19) k")
        return self.database.client.on(name).via(2)

    def jobs(self, table):
        """Yields a job for each step, which is held before its exchange. The caller resumes it."""
        for step in STEPS:
            yield self.admin.execute(f"call {step.format(table.table)}, pause_before => 'exchange')").fetchone()[0]

    def resume(self, job, options=""):
        self.admin.execute(f"call fs_resume_rewrite({job}{options})")

    def test_a_cursor_survives(self):
        table = self.create("scanned")
        for job in self.jobs(table):
            scans = [table.pages(f"&limit=7&order={order}") for order in ("asc", "desc")]
            firsts = [next(pages) for pages in scans]
            self.resume(job)
            keys = [[k for page in (first, *pages) for k, _ in page] for first, pages in zip(firsts, scans)]
            self.assertEqual(keys, [list(range(20)), list(range(19, -1, -1))])

    def test_no_call_fails_or_is_lost(self):
        table = self.create("busy")
        is_done = threading.Event()

        def work(node):
            client, count = table.via(node), 0
            while not is_done.is_set():
                key = count % 20
                client.using({"idempotency-key": str(uuid.uuid4())}).row("POST", f"{key}/increment", {"v": 1})
                count += 1
                client.put(100 + node, count)
                self.assertEqual((client.get(100 + node), len(client.scan("&end=20"))), (count, 20))
            return count

        with concurrent.futures.ThreadPoolExecutor() as threads:
            workers = [threads.submit(work, node) for node in NODES]
            try:
                for job in self.jobs(table):
                    self.resume(job)
            finally:
                is_done.set()
            total = sum(worker.result() for worker in workers)
        self.assertEqual(self.admin.execute("select sum(v) from busy where k < 20").fetchone(), (total,))

    def test_rows_stay_attached_to_a_lease(self):
        table = self.create("leased")
        for job in self.jobs(table):
            lease = table.call("POST", "/v1/leases", {"ttl": "1h"}).json["id"]
            table.using({"fs-lease": lease}).write({k: 1 for k in range(30, 40)})
            self.resume(job)
            table.put(30, 2)
            table.call("DELETE", f"/v1/leases/{lease}")
            self.assertEqual(table.scan("&start=30"), [(30, 2)])

    def test_the_exchange_waits_for_a_transaction_that_has_locked_a_row(self):
        table = self.create("locked")
        # A job waits only for the partitions that it replaces. This key is in the group that is split.
        key = 3
        for job in self.jobs(table):
            transaction = table.begin(READ_COMMITTED)
            value = transaction.locking("update").get(key)
            self.resume(job, ", wait => false")

            def is_waiting():
                return any(transaction.id in wait["blocked_by"] for wait in self.database.lock_waits())

            self.database.wait(is_waiting, "the exchange waits for the transaction")
            transaction.put(key, value + 1)
            transaction.commit()
            state = f"select state from fs_rewrites where id = {job}"
            self.database.wait(lambda: self.admin.execute(state).fetchone() == ("done",), "the job ends")
        self.assertEqual(table.get(key), len(STEPS))

    def test_a_refused_lock_does_not_hold_up_the_exchange(self):
        table = self.create("coveted")
        self.admin.execute("create role stranger login")
        stranger = table.using({"authorization": f"Bearer {self.database.cluster.make_token('stranger')}"})
        job = next(self.jobs(table))
        transaction = stranger.begin(READ_COMMITTED)
        self.addCleanup(self.database.roll_back_all)
        with self.assertRaises(Problem) as refused:
            transaction.locking("update").get(1)
        self.assertEqual(refused.exception.status, 403)
        self.resume(job)
        # The exchange has not waited for the transaction to expire.
        transaction.commit()
