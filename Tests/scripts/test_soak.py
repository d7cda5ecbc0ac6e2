"""Tests/soak: unit tests of the model and of the availability. They start no cluster; `Tests/soak/run --plant` does."""

import contextlib
import io
import pathlib
import sys
import time
import unittest

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "soak"))

from model import Mirror, Register, register_row  # noqa: E402
from results import DEADLINE, Histogram, Results  # noqa: E402


def change(timestamp, before, after):
    before, after = (value and register_row(0, value) for value in (before, after))
    return {"table": "registers", "key": 0, "timestamp": str(timestamp), "before": before, "after": after}


class Model(unittest.TestCase):
    def setUp(self):
        self.register = Register(0)
        self.mirror = Mirror([self.register])

    def write(self, times=1):
        for _ in range(times):
            self.register.acknowledge(self.register.begin())

    def read(self, value, **options):
        return self.register.observe(value and register_row(0, value), **options)

    def assert_reports(self, problems, *phrases):
        self.assertEqual(len(problems), len(phrases), problems)
        for problem, phrase in zip(problems, phrases):
            self.assertIn(phrase, problem)

    def test_a_write_in_doubt_may_appear_late_but_not_disappear(self):
        self.write()
        self.register.begin()
        self.assert_reports(self.read(1) + self.read(2))
        self.assert_reports(self.read(1), "is lost")

    def test_a_write_in_doubt_may_not_appear_after_a_final_read(self):
        self.register.begin()
        self.assert_reports(self.read(None, is_final=True))
        self.assert_reports(self.read(1), "has appeared")

    def test_a_rejected_write_may_not_appear(self):
        self.write()
        self.register.reject(self.register.begin())
        self.assert_reports(self.read(2), "has appeared")
        self.assert_reports(self.mirror.apply([change(1, None, 1), change(2, 1, 2)]), "was rejected")

    def test_a_write_that_the_feed_has_delivered_may_not_be_rejected(self):
        sequence = self.register.begin()
        self.assert_reports(self.mirror.apply([change(1, None, 1)]))
        self.assert_reports(self.register.reject(sequence), "is in the feed")

    def test_a_deleted_row_may_not_return(self):
        self.write()
        self.register.acknowledge(self.register.begin(deletes=True))
        self.assert_reports(self.read(1), "has appeared")

    def test_a_damaged_row_is_reported(self):
        self.write()
        self.assert_reports(self.register.observe({**register_row(0, 1), "padding": ""}), "damaged")

    def test_the_feed_may_omit_only_writes_in_doubt(self):
        self.register.begin()
        self.write(3)
        self.assert_reports(self.mirror.apply([change(2, None, 2)]))
        self.assert_reports(self.mirror.apply([change(4, 3, 4)]), "starts from", "lacks the acknowledged write 3")

    def test_the_feed_may_not_repeat_a_change(self):
        self.write()
        self.assert_reports(self.mirror.apply([change(1, None, 1)] * 2), "starts from", "is repeated")


class Measurements(unittest.TestCase):
    def test_only_requests_that_overlap_quorum_loss_are_excluded(self):
        results = Results()
        with contextlib.redirect_stderr(io.StringIO()):
            results.request("read", time.monotonic() - DEADLINE - 1, None)
            results.begin_fault("kill", "", loses_quorum=False)
            results.request("read", time.monotonic(), "no-quorum")
            before = time.monotonic()
            fault = results.begin_fault("crash", "", loses_quorum=True)
        results.request("read", time.monotonic(), None)
        results.end_fault(fault)
        results.request("read", before, "no-quorum")
        results.request("read", fault.end + 0.001, None)
        self.assertEqual([results.count(outcome) for outcome in ("succeeded", "failed", "excluded")], [1, 2, 2])
        self.assertEqual(results.availability, 1 / 3)

    def test_failures_are_counted_by_error_and_fault(self):
        results = Results()
        with contextlib.redirect_stderr(io.StringIO()):
            fault = results.begin_fault("pause", "", loses_quorum=False)
        results.end_fault(fault)
        for due in (fault.start - DEADLINE - 1, fault.start - 1, fault.end, fault.end + 1):
            results.request("sql", due, f"57014: cancelled at {due}")
        expected = {"without a fault": 1, "during pause": 2, "after pause": 1}
        self.assertEqual(results.causes, {("sql", "57014", when): count for when, count in expected.items()})

    def test_percentiles_are_at_most_five_percent_too_high(self):
        histogram = Histogram()
        for milliseconds in range(1, 1001):
            histogram.add(milliseconds / 1000)
        for percent in (1, 50, 99):
            self.assertTrue(1 <= histogram.percentile(percent) / (percent / 100) <= 1.05, percent)
        self.assertEqual(histogram.percentile(100), 1)
