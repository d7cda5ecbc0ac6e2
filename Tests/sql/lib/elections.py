"""Support for tests whose expectations hold only while no leader fails."""

import unittest


class AssumesStableLeaders:
    """Repeats a test once, on a new cluster, if it has failed during an election. `setUpClass` must set `database`.

    A busy machine can stall a node for longer than the election timeout. The waiters in the shards that it led then lose their
    order, and its own transactions can fail with 40001. A failure without an election counts at once, and so does a second one.
    """

    def _terms(self):
        nodes = self.database.cluster.replicas(1).values()
        return {shard: max(replicas[shard]["term"] for replicas in nodes if shard in replicas) for shard in set().union(*nodes)}

    def run(self, result):
        result.startTest(self)
        before = self._terms()
        attempt = super().run(unittest.TestResult())
        if not attempt.wasSuccessful() and self._had_election(before):
            print(f"REPEATED after an election: {(attempt.errors + attempt.failures)[0][1]}", flush=True)
            self.doClassCleanups()
            self.setUpClass()
            attempt = super().run(unittest.TestResult())
        result.errors += attempt.errors
        result.failures += attempt.failures
        result.skipped += attempt.skipped
        if attempt.wasSuccessful():
            result.addSuccess(self)
        else:
            print("FAIL", flush=True)
        result.stopTest(self)
        return result

    def _had_election(self, before):
        # A crash is never excused.
        if any(process.poll() is not None for process in self.database.cluster.processes.values()):
            return False
        return any(term > before.get(shard, term) for shard, term in self._terms().items())
