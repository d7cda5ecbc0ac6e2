"""Compares the error codes that all other tests have seen with the documented ones."""

import unittest

import marks
from cluster import seen_codes

# All documented error codes, and the reasons why clients of this version cannot trigger some of them.
CODES = """invalid-json invalid-key invalid-row invalid-argument unknown-column type-mismatch unauthenticated forbidden not-found
table-not-found row-not-found node-not-found job-not-found transaction-not-found method-not-allowed snapshot-too-old too-large
unsupported-type idempotency-mismatch table-exists node-in-use conflict serialization-failure deadlock transaction-expired
transaction-finished transaction-busy read-only-transaction savepoint-not-found cursor-too-old subscription-not-found subscription-exists
condition-failed wrong-node stale-route overloaded internal not-supported no-quorum not-ready disk-full draining outcome-unknown
deadline-exceeded standby lease-not-found""".split()
NOT_MET = {
    "internal": "always a bug",
    **dict.fromkeys(("cursor-too-old", "subscription-not-found", "subscription-exists"), "test_changes.py has them"),
    "lease-not-found": "test_leases.py has it",
    "stale-route": "nodes route again by themselves",
}


@marks.last
class ErrorCodes(unittest.TestCase):
    @marks.full
    def test_every_error_code_was_seen(self):
        self.assertEqual(set(CODES) - set(NOT_MET) - seen_codes(), set())

    def test_no_undocumented_error_code_was_seen(self):
        self.assertEqual(seen_codes() - set(CODES), set())
