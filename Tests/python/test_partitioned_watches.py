"""Tests watches and locks on partitioned tables."""

import filestore
from filestore import Change
from fixture import WAIT_TIMEOUT, ClusterCase
from test_calls import next_changes, until_checkpoint


class PartitionedWatches(ClusterCase):
    def create_partitioned(self, name, columns, key):
        self.client.sql(f"create table {name} ({columns}) partition by hash ({key})")
        for remainder in range(3):
            self.client.sql(f"create table {name}_{remainder} partition of {name} for values with (modulus 3, remainder {remainder})")
        return self.client.table(name)

    def test_a_cache_resumes_and_is_notified_when_to_start_again(self):
        self.create_partitioned("cached", "k bigint primary key, v bigint", "k")
        self.client.sql("insert into cached select k, 0 from generate_series(1, 9) k")
        relay, configuration = self.relayed()
        table = self.enterContext(filestore.Client(configuration)).table("cached")
        watch = table.watch(start=3, end=7, snapshot=True)
        self.assertCountEqual([row.key for row in until_checkpoint(watch)[0]], [3, 4, 5, 6])
        relay.cut()
        self.client.sql("update cached set v = k")
        self.assertCountEqual([one.after for one in next_changes(watch, 4)], [{"k": k, "v": k} for k in (3, 4, 5, 6)])
        self.client.sql("truncate cached_1")
        with self.assertRaises(filestore.Rejected) as caught:
            next(event for event in watch if isinstance(event, Change))
        self.assertEqual(caught.exception.problem.code, "cursor-too-old")
        remaining = [int(key) for key, in self.client.sql("select k from cached where k >= 3 and k < 7").rows]
        self.assertCountEqual([row.key for row in until_checkpoint(table.watch(start=3, end=7, snapshot=True))[0]], remaining)

    def test_a_waiter_learns_that_a_lock_is_free(self):
        self.create_partitioned("parted_locks", "name text primary key, lease text not null, value text not null", "name")
        reports = []
        waiter = self.connect(on_call=reports.append)

        def acquire():
            with waiter.lock("job", ttl=3600, table="parted_locks") as held:
                return held.token

        with self.client.lock("job", ttl=3600, table="parted_locks") as first:
            second = self.in_background(acquire)
            self.cluster.wait(lambda: any(report.operation == "watch" for report in reports), "the waiter watches", WAIT_TIMEOUT)
        self.assertGreater(second.result(WAIT_TIMEOUT), first.token)
