"""Tests how the link to a standby divides its work, what it costs while idle, and how it reports its lag."""

import time

import marks
import test_standby
from client import A, B, C, NODES, Problem, retrying


@marks.full
class Link(test_standby.Case):
    def received_bytes(self):
        return [float(self.west.cluster.metric(node, "filestore_replication_received_bytes_total")) for node in NODES]

    def lag_bytes(self):
        return self.west.client.call("GET", "/v1/replication").json.get("lag_bytes")

    def test_a_backlog_is_reported_in_bytes_and_fetched_by_all_nodes(self):
        self.passes(self.west, *self.link_options(self.east))
        self.west.cluster.wait(lambda: self.lag_bytes() == 0, "the standby lacks nothing")
        self.passes(self.west, "pause")
        # Each row changes twice, so the pages of a shard must take effect in order.
        for value in (4, 5):
            for first in range(0, 300, 20):
                retrying(self.table.write, dict.fromkeys(range(first, first + 20), value), 15_000)
        # An update counts with its old and its new row.
        size = 3 * 300 * 15_000
        self.west.cluster.wait(lambda: size / 2 < (self.lag_bytes() or 0) < 2 * size, "the standby reports the backlog")
        self.assertGreater(self.west.metrics("replication_lag_bytes")[0], size / 2)
        self.assertRegex(test_standby.dc(self.west, "status").stdout, r"backlog +[\d.]+ MiB")

        before = self.received_bytes()
        self.passes(self.west, "resume")
        self.west.cluster.wait(lambda: self.lag_bytes() == 0, "the standby has caught up")
        self.assertEqual(dict(self.copy.scan()), dict.fromkeys(range(300), 5))
        self.assertGreater(min(new - old for old, new in zip(before, self.received_bytes())), 1 << 20)
        self.assertIn("Equal", self.passes(self.west, "verify"))

    def test_rounds_that_change_the_same_rows_do_not_abort_each_other(self):
        self.passes(self.west, *self.link_options(self.east))
        self.passes(self.west, "pause")
        keys = range(1000, 4000)
        for value in range(6):
            for first in keys[::500]:
                retrying(self.table.write, dict.fromkeys(range(first, first + 500), value))
            # A new table ends the round and its transaction.
            self.create_table(value)
        self.passes(self.west, "resume")
        self.wait_for(self.copy, {A: 1, B: 2, C: 3} | dict.fromkeys(keys, 5))
        for node in NODES:
            self.assertNotIn("orders", "".join(line for line in self.west.cluster.log_end(node, 1000).splitlines() if "failed" in line))

    def create_table(self, number):
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]
        try:
            retrying(self.east.client.call, "POST", "/v1/tables", {"name": f"idle{number}", "columns": columns, "primary_key": ["k"]})
        except Problem as problem:
            # An attempt with an unknown outcome has succeeded.
            self.assertEqual(problem.code, "table-exists")
        retrying(self.east.client.on(f"idle{number}").put, 1, number)

    def create_tables(self, numbers):
        """Creates tables with one row and one shard each, and waits until the standby has them."""
        for first in range(0, len(numbers), 8):
            list(self.threads.map(self.create_table, numbers[first:first + 8]))
        retrying(self.table.put, A, -numbers[-1])
        self.west.cluster.wait(lambda: self.copy.get(A) == -numbers[-1], "the standby has the tables", 600, pause=0.5)

    def message_rates(self):
        """Returns the messages per second between the nodes of each cluster."""
        def sample():
            return [(site.metrics("peer_messages_received_total")[0], time.monotonic()) for site in (self.east, self.west)]

        before = sample()
        time.sleep(10)
        return [(new - old) / (end - start) for (old, start), (new, end) in zip(before, sample())]

    @marks.alone
    def test_idle_tables_cause_no_messages(self):
        self.passes(self.west, *self.link_options(self.east))
        self.create_tables(range(9))
        # The first sample includes the time until the new shards are quiescent.
        few = [min(rates) for rates in zip(*(self.message_rates() for _ in range(3)))]
        self.create_tables(range(9, 999))
        samples = []

        def is_as_quiet():
            samples.append(self.message_rates())
            return len(samples) >= 2 and all(rate <= 1.5 * base for rates in samples[-2:] for rate, base in zip(rates, few))

        try:
            self.west.cluster.wait(is_as_quiet, "the clusters are as quiet as with 10 tables", 120)
        finally:
            print(f"messages per second of the primary and the standby: {few} with 10 tables, {samples} with 1000")
        self.assertEqual(self.west.metrics("replication_failing"), [0])
        self.east.client.on("idle500").put(1, -1)
        self.wait_for(self.west.client.on("idle500"), {1: -1})
