"""Tests leases, locks and elections."""

import asyncio
import time

import filestore
from filestore import Put
from fixture import WAIT_TIMEOUT, ClusterCase


class Leases(ClusterCase):
    def wait(self, condition, what):
        self.cluster.wait(condition, what, WAIT_TIMEOUT)

    def test_a_lease_is_renewed_in_the_background_and_revoked_afterwards(self):
        table = self.create("attached")
        with self.client.lease(3) as lease:
            table.put(1, {"v": 1}, lease=lease.id)
            table.put(2, {"v": 2})
            table.patch(2, {"v": 3}, lease=lease.id)
            self.client.batch([Put("attached", key, {"v": key}) for key in (3, 4)], lease=lease.id)
            self.client.transaction(lambda transaction: transaction.table("attached").put(5, {"v": 5}, lease=lease.id))
            table.put(4, {"v": 0})
            self.wait(lambda: sum(report.operation == "renew_lease" and not report.error for report in self.reports) > 3, "four renewals")
            self.assertTrue(lease.is_alive)
            self.assertEqual([row["k"] for row in table.scan()], [1, 2, 3, 4, 5])
        self.assertFalse(lease.is_alive)
        self.wait(lambda: [row["k"] for row in table.scan()] == [4], "the attached rows are deleted")
        with self.assertRaises(filestore.Rejected) as caught:
            table.put(6, {"v": 6}, lease=lease.id)
        self.assertEqual(caught.exception.problem.code, "lease-not-found")

    def test_a_lease_that_is_not_renewed_expires(self):
        table = self.create("expiring")
        began = time.monotonic()
        lease = self.client.grant_lease(3)
        table.put(1, {"v": 1}, lease=lease.id)
        self.wait(lambda: table.get(1) is None, "the row is deleted")
        self.assertGreaterEqual(time.monotonic() - began, 3)
        self.assertTrue(lease.wait_until_lost(0))
        self.assertRaises(filestore.Rejected, lease.renew)
        lease.revoke()

    def test_a_wrong_argument_is_named(self):
        for ttl in ("10s", float("inf")):
            self.assertRaisesRegex(filestore.CodingError, "`ttl`", self.client.grant_lease, ttl)
        with self.client.lease(60) as lease, self.assertRaisesRegex(filestore.CodingError, "`id`"):
            self.client.table("any").put(1, {"v": 1}, lease=lease)

    def test_a_holder_learns_that_its_lease_was_revoked(self):
        with self.client.lease(3) as lease:
            self.administer("DELETE", f"/v1/leases/{lease.id}")
            self.assertTrue(lease.wait_until_lost(WAIT_TIMEOUT))

    def test_a_holder_that_is_cut_off_knows_of_its_loss_before_the_next_one_starts(self):
        relay, configuration = self.relayed()
        with filestore.Client(configuration) as other, other.lock("cut", ttl=3) as first:
            relay.is_muted = True
            with self.client.lock("cut") as second:
                self.assertFalse(first.lease.is_alive)
                self.assertGreater(second.token, first.token)
            relay.cut()

    def test_a_lock_has_one_holder_at_a_time_and_its_tokens_increase(self):
        tokens, holders = [], []

        async def contend(client):
            for _ in range(2):
                async with client.lock("shared", ttl=60, table="other locks") as held:
                    holders.append(held)
                    await client.table("other locks").get("shared")
                    self.assertEqual(holders, [held])
                    tokens.append(holders.pop().token)

        async def run():
            async with filestore.AsyncClient(self.configuration) as client:
                await asyncio.gather(*(contend(client) for _ in range(4)))

        asyncio.run(run())
        self.assertEqual((len(tokens), tokens), (8, sorted(set(tokens))))

    def test_a_waiter_can_stop_waiting(self):
        with self.client.lock("taken", ttl=60):
            for wait in (0, 0.2):
                with self.assertRaises(filestore.LockTaken), self.client.lock("taken", wait=wait):
                    self.fail("the lock has two holders")
        with self.client.lock("taken", wait=0):
            pass

    def test_an_election_can_be_observed(self):
        election = self.client.election("observed", table="elections")
        self.assertIsNone(election.leader())
        leaders = election.observe()
        self.assertIsNone(next(leaders))
        with election.campaign("ann", ttl=60) as leadership:
            expected = filestore.Leader("ann", leadership.token.version)
            self.assertEqual((election.leader(), next(leaders)), (expected, expected))
        self.assertIsNone(next(leaders))

    def test_closing_the_client_stops_its_renewals(self):
        other = filestore.Client(self.configuration)
        with self.assertRaises(filestore.Closed), other.lease(3600) as lease:
            other.close()
            self.assertFalse(lease.is_alive)
