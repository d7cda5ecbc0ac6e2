"""Forwarded requests whose replies are lost during a short fault."""

import concurrent.futures
import unittest

import marks
import postgres
from client import Database


@marks.full
class LostForwards(unittest.TestCase):
    def test_a_statement_does_not_wait_for_its_timeout(self):
        database = Database(self.addCleanup, {2: {"FILESTORED_FAULTS": "on", "FILESTORED_CORES": "2"}})
        table = database.create("t")
        table.put(1, 0)
        session = self.enterContext(postgres.connect(database.cluster, node=2))
        session.execute("set statement_timeout = '20s'; begin")
        holder = table.begin()
        holder.put(1, 7)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiter = pool.submit(session.execute, "select v from t where k = 1 for update")
            database.wait(database.lock_waits, "the statement waits at n1")
            # The reply is lost, but the fault is too short to close a link.
            table.via(2).call("PUT", "/v1/faults", {"drop_from": "n1"})
            holder.rollback()
            database.wait(lambda: not table.call("GET", "/v1/transactions").json["lock_waits"], "n1 has replied")
            table.via(2).call("PUT", "/v1/faults", {"drop_from": ""})
            self.assertEqual(waiter.result().fetchall(), [(0,)])
