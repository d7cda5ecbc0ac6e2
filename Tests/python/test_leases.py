"""Tests leases, locks and elections."""

import asyncio
import time
from unittest import mock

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

    def test_the_time_of_a_suspended_machine_counts_against_a_lease(self):
        lease = self.client.grant_lease(3600)
        read = time.clock_gettime
        with mock.patch("time.clock_gettime", lambda clock: read(clock) + (3600 if clock == time.CLOCK_BOOTTIME else 0)):
            self.assertFalse(lease.is_alive)

    def test_a_wrong_argument_is_named(self):
        self.assertRaisesRegex(filestore.CodingError, "#queue#", self.client.lock, "a#queue#1")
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

    def test_waiters_are_served_in_order_with_ten_requests_each(self):
        served = []
        reports = [[] for _ in range(48)]

        async def take_turn(number):
            async with filestore.AsyncClient(self.configured(on_call=reports[number].append)) as client:
                async with client.lock("queue", ttl=3600) as held:
                    served.append((number, held.token))

        async def run():
            async with asyncio.timeout(WAIT_TIMEOUT), asyncio.TaskGroup() as tasks, filestore.AsyncClient(self.configuration) as client:
                async with client.lock("queue", ttl=3600):
                    for number, own in enumerate(reports):
                        tasks.create_task(take_turn(number))
                        while not any(report.operation == "watch" for report in own):
                            await asyncio.sleep(0.005)

        asyncio.run(run())
        self.assertEqual([number for number, _ in served], list(range(48)))
        self.assertEqual([token for _, token in served], sorted({token for _, token in served}))
        # A client fetches the routes of a table with two requests, and repeats one of them from time to time.
        counts = [2 + sum(report.operation not in ("shards", "describe") for report in own) for own in reports]
        self.assertLessEqual(max(counts), 10, counts)

    def wait_behind(self, name, value, **options):
        """Returns once another client waits for a lock. The result is the future of its token."""
        reports = []
        election = self.connect(on_call=reports.append).election(name, table=options.pop("table", "locks"))

        def take_turn():
            with election.campaign(value, wait=WAIT_TIMEOUT, **options) as held:
                return held.token

        future = self.in_background(take_turn)
        self.wait(lambda: any(report.operation == "watch" for report in reports), f"{value} waits")
        return future

    def test_a_waiter_that_loses_its_lease_starts_again_at_the_end(self):
        with self.client.lock("lost place", ttl=60) as held:
            first = self.wait_behind("lost place", "first", ttl=3)
            second = self.wait_behind("lost place", "second", ttl=60)

            def queue():
                return list(self.client.table("locks").scan(prefix="lost place#queue#"))

            self.administer("DELETE", f"/v1/leases/{next(row['lease'] for row in queue() if row['value'] == 'first')}")
            self.wait(lambda: [row["value"] for row in queue()] == ["", "second", "first"], "the first waiter is the last")
        self.assertTrue(held.token < second.result() < first.result())

    def test_a_waiter_and_an_observer_outlast_a_move_and_a_rewrite_of_the_table(self):
        election = self.client.election("moved", table="moving")
        leaders = election.observe()
        with election.campaign("ann", ttl=60) as held:
            self.assertEqual(next(leaders).value, "ann")
            waiter = self.wait_behind("moved", "bob", ttl=60, table="moving")
            self.client.sql("alter table moving set (colocation = 'elsewhere')")
            self.client.sql("alter table moving alter column value type varchar(20) using value || ''")
            self.assertEqual(election.leader().value, "ann")
            self.assertFalse(waiter.done())
        self.assertGreater(waiter.result(), held.token)
        with election.campaign("eve", ttl=60):
            self.assertEqual(next(leader for leader in leaders if leader and leader.value != "bob").value, "eve")

    def test_a_holder_learns_that_its_row_was_deleted_or_replaced(self):
        for statement in ("delete from locks where name = $1", "update locks set lease = '1' where name = $1"):
            with self.client.lock(statement, ttl=6) as held:
                self.client.sql(statement, statement)
                with self.assertRaises(filestore.LockTaken), self.client.lock(statement, wait=0):
                    self.fail("the lock has two holders")
                self.assertTrue(held.lease.wait_until_lost(30))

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
