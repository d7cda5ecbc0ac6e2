"""The page cache follows demand between the lanes of a node, and stays within its budget."""

import concurrent.futures
import re
import time

import marks
import test_limits

MIB = 1 << 20
PAGE = 16 << 10
ROW_BYTES = 1000


@marks.full
class SharedCache(test_limits.NodeCase):
    LANES = 8
    MEMORY = 768 * MIB

    def setUp(self):
        self.start(FILESTORED_CORES=str(self.LANES), FILESTORED_MEMORY=str(self.MEMORY), FILESTORED_BALANCE="off",
                   FILESTORED_AUTO_ANALYZE="off")
        self.cluster.wait(lambda: self.cluster.call("GET", "/v1/nodes").json["nodes"][0]["lanes"] == self.LANES, "n1 uses its lanes")
        self.budget = self.cluster.metric(1, 'filestore_memory_budget_part_bytes{part="pages"}')

    def metrics(self, name):
        lines = self.cluster.http1(1, "/metrics")[1].decode().splitlines()
        return [int(line.split()[-1]) for line in lines if re.match(f"filestore_{name}[ {{]", line)]

    def shares(self):
        return self.metrics("lane_cache_bytes")

    def create(self, name, size):
        """Creates a database whose table has at least `size` bytes of pages. Returns a connection and the number of rows."""
        self.connect().execute(f"create database {name}")
        connection = self.connect(dbname=name)
        connection.execute("set enable_result_cache = off")
        connection.execute("create table t (k int primary key, v text)")
        # A leaf holds at most this many rows.
        rows = int(size / PAGE * (PAGE // (ROW_BYTES + 40)))
        for first in range(0, rows, 20000):
            connection.execute(f"insert into t select k, repeat('x', {ROW_BYTES}) from generate_series({first}, {min(rows, first + 20000) - 1}) k")
        return connection, rows

    def scan(self, database):
        """Returns the number of pages that the node has read during a scan."""
        connection, rows = database
        before = self.metrics("pages_read_total")[0]
        self.assertEqual(connection.execute("select count(v) from t").fetchall(), [(rows,)])
        return self.metrics("pages_read_total")[0] - before

    def scan_until_cached(self, database):
        """Returns the lane that has the largest share then."""
        reads, deadline = [], time.monotonic() + 120
        while reads[-1:] != [0]:
            self.assertLess(time.monotonic(), deadline, f"pages read: {reads}, shares: {self.shares()}")
            reads.append(self.scan(database))
        shares = self.shares()
        self.assertGreater(max(shares), 0.7 * self.budget, shares)
        self.assertGreaterEqual(min(shares), 8 * MIB, shares)
        return shares.index(max(shares))

    def check_limits(self):
        with open(f"/proc/{self.process.pid}/status") as status:
            self.assertLess(int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) << 10, self.MEMORY)
        # The lanes are not read at one instant, so a chunk can be counted twice while frames move.
        self.cluster.wait(lambda: sum(self.shares()) == self.budget, "the shares add up to the budget")
        self.cluster.wait(lambda: self.metrics("store_frame_bytes")[0] <= self.budget, "the frames are within the budget")

    def test_a_table_of_most_of_the_cache_stays_in_memory_and_the_cache_follows_the_load(self):
        first, second = self.create("one", 0.7 * self.budget), self.create("two", 0.7 * self.budget)
        lane = self.scan_until_cached(first)
        self.assertEqual(self.scan(first), 0)
        self.assertNotEqual(self.scan_until_cached(second), lane)
        self.assertEqual(self.scan(second), 0)
        self.check_limits()

    def test_the_node_stays_within_its_memory_while_all_lanes_compete(self):
        databases = [self.create(f"d{number}", 0.25 * self.budget) for number in range(self.LANES)]

        def work(database):
            connection, rows = database
            for remainder in range(3):
                self.assertEqual(connection.execute("select count(v) from t").fetchall(), [(rows,)])
                connection.execute(f"update t set v = repeat('y', {ROW_BYTES}) where k % 50 = {remainder}")

        with concurrent.futures.ThreadPoolExecutor(self.LANES) as pool:
            list(pool.map(work, databases))
        self.assertGreater(sum(self.metrics("lane_cache_borrowed_bytes_total")), self.budget / 4)
        self.check_limits()
