"""Everything that a run records. Times are seconds of `time.monotonic`, and the memory needed is bounded."""

import collections
import math
import sys
import time

AVAILABILITY_TARGET = 0.9999
# A request has succeeded if it gets its result within this many seconds of the time at which it was due.
DEADLINE = 10

CHECKS = {
    "writes": "No acknowledged write is lost, and no rejected write appears",
    "invariants": "Every snapshot satisfies the invariants of the transactions",
    "indexes": "Every index has exactly the rows of its table",
    "consistency": "`fscluster check` finds no problem",
    "feed": "The change feed has every change, once and in order",
    "triggers": "Triggers fire once for each committed change",
    "partitions": "A row that moves between partitions exists once, and loses no update",
    "groups": "Transactions within and across colocation groups are atomic, and are visible once acknowledged",
    "caches": "A cached table is never stale, and foreign keys to it hold",
    "exclusion": "No two rows violate an exclusion constraint",
    "policies": "A tenant sees exactly its own rows",
    "notifications": "A listener gets every committed notification, once and in order",
    "slot": "A replication slot has every transaction, whole and in order",
    "standby": "The standby equals the primary",
    "backup": "A restored backup equals the primary",
    "audit": "The audit chain verifies, and has each new role once",
    "access": "Grants and revocations take effect",
    "replicas": "Replicas are equal, and none was ever corrupt",
    "memory": "Each node stays within its memory budget",
    "descriptors": "Descriptors return to their starting counts",
    "locks": "Locks, transactions, sessions and requests return to their starting counts",
    "snapshots": "Pinned snapshots return to their starting count",
    "processes": "No node exits by itself, or fails to stop cleanly",
    "responses": "No request gets an internal or unexpected error",
    "progress": "Every operation finishes, and every feature is used",
}


class Histogram:
    """Latencies in seconds, in buckets that are 5 % wide."""

    BASE = 1.05

    def __init__(self):
        self._counts = collections.Counter()
        self.count = self._maximum = 0

    def add(self, seconds):
        self._counts[math.ceil(math.log(max(seconds, 1e-6), self.BASE))] += 1
        self.count += 1
        self._maximum = max(self._maximum, seconds)

    def percentile(self, percent):
        """Returns a value that is up to 5 % too high, or None if the histogram is empty."""
        left = self.count * percent / 100
        for bucket in sorted(self._counts):
            left -= self._counts[bucket]
            if left <= 0:
                return min(self.BASE ** bucket, self._maximum)
        return None


class Interval:
    """One point of the charts."""

    def __init__(self):
        self.latencies = collections.defaultdict(Histogram)
        self.counts = collections.Counter()
        # The maximum of each (chart, series).
        self.gauges = {}
        self.faults = set()


class Fault:
    def __init__(self, kind, text, loses_quorum):
        self.kind, self.text, self.loses_quorum = kind, text, loses_quorum
        self.start, self.end = time.monotonic(), math.inf


class Check:
    def __init__(self):
        self.runs = self.violations = 0
        self.examples = []


class Results:
    INTERVALS_MAX, EXAMPLES_MAX, FAULTS_MAX = 480, 10, 300
    # A failure is attributed to a fault for this long after its end.
    RECOVERY_SECONDS = 30

    def __init__(self):
        self.start = time.monotonic()
        self.interval_seconds = 1
        self.intervals = collections.defaultdict(Interval)
        self.checks = {name: Check() for name in CHECKS}
        self.latencies = collections.defaultdict(Histogram)
        # Requests by (kind, outcome). The outcome is `succeeded`, `failed`, or `excluded` for an overlap with quorum loss.
        self.requests = collections.Counter()
        # Failed requests by (kind, error code, fault), and the first example of each.
        self.causes = collections.Counter()
        self.examples = {}
        self.errors = collections.Counter()
        self.operations = collections.Counter()
        self.peaks = collections.defaultdict(float)
        self.faults = collections.deque(maxlen=self.FAULTS_MAX)
        self.fault_counts = collections.Counter()
        self.quorum_loss_seconds = 0
        self.quorum_loss_kinds = set()
        self._last_quorum_loss = None

    def begin_load(self, seconds):
        """Starts the charts, for a load of this planned length."""
        self.start = time.monotonic()
        self.interval_seconds = math.ceil(seconds / self.INTERVALS_MAX)
        self.intervals.clear()

    def clock(self, timestamp=None):
        seconds = int((timestamp or time.monotonic()) - self.start)
        return f"{seconds // 3600}:{seconds // 60 % 60:02}:{seconds % 60:02}"

    def log(self, text):
        print(f"{self.clock()}  {text}", file=sys.stderr, flush=True)

    def _index(self, timestamp):
        return int((timestamp - self.start) / self.interval_seconds)

    @property
    def _current(self):
        return self.intervals[self._index(time.monotonic())]

    def check(self, name, problems):
        """Records one run of a check."""
        check = self.checks[name]
        check.runs += 1
        for problem in problems:
            check.violations += 1
            if len(check.examples) < self.EXAMPLES_MAX:
                check.examples.append(f"{self.clock()} {problem}")
                self.log(f"VIOLATION {name}: {problem}")

    def request(self, kind, due, error):
        """Records a request, with all its retries, that has just ended. `error` is None after a success."""
        latency = time.monotonic() - due
        if not error and latency > DEADLINE:
            error = "succeeded after the deadline"
        if not error:
            self._current.latencies[kind].add(latency)
        if self._last_quorum_loss and due <= self._last_quorum_loss.end:
            outcome = "excluded"
        else:
            outcome = "failed" if error else "succeeded"
        self.requests[kind, outcome] += 1
        if error:
            self._current.counts[outcome] += 1
        if outcome == "succeeded":
            self.latencies[kind].add(latency)
        elif outcome == "failed":
            cause = (kind, error.partition(":")[0], self._circumstance(due))
            self.causes[cause] += 1
            self.examples.setdefault(cause, f"{self.clock(due)} {error}")

    def _circumstance(self, due):
        """Names the first fault that overlaps the time allowed for a request, or else the one that has just ended."""
        for fault in self.faults:
            if fault.start <= due + DEADLINE and due <= fault.end:
                return f"during {fault.kind}"
        for fault in reversed(self.faults):
            if fault.end < due <= fault.end + self.RECOVERY_SECONDS:
                return f"after {fault.kind}"
        return "without a fault"

    def failed_attempt(self, code):
        self.errors[code] += 1
        self._current.counts["attempts"] += 1

    def gauge(self, chart, series, value):
        gauges = self._current.gauges
        gauges[chart, series] = max(value, gauges.get((chart, series), 0))
        self.peaks[chart] = max(value, self.peaks[chart])

    def begin_fault(self, kind, text, loses_quorum):
        fault = Fault(kind, text, loses_quorum)
        self.log(f"fault: {text}")
        self.faults.append(fault)
        self.fault_counts[kind] += 1
        if loses_quorum:
            self.quorum_loss_kinds.add(kind)
            self._last_quorum_loss = fault
        return fault

    def end_fault(self, fault):
        fault.end = time.monotonic()
        if fault.loses_quorum:
            self.quorum_loss_seconds += fault.end - fault.start
        for index in range(self._index(fault.start), self._index(fault.end) + 1):
            self.intervals[index].faults.add(fault.kind)

    def count(self, outcome):
        return sum(count for (_, one), count in self.requests.items() if one == outcome)

    @property
    def availability(self):
        return self.count("succeeded") / max(1, self.count("succeeded") + self.count("failed"))

    @property
    def failed_checks(self):
        return [name for name, check in self.checks.items() if check.violations]

    def measurements(self):
        """Returns the objects that `--json` prints."""
        found = [{
            "name": "soak/availability", "value": self.availability, "unit": "ratio", "reference": "target",
            "reference_value": AVAILABILITY_TARGET, "ratio": self.availability / AVAILABILITY_TARGET}]

        def add(name, value, unit):
            found.append({"name": f"soak/{name}", "value": round(value, 6), "unit": unit})

        for outcome in ("succeeded", "failed", "excluded"):
            add(f"requests/{outcome}", self.count(outcome), "requests")
        for cause, count in self.causes.most_common():
            add("failures/" + "/".join(cause).replace(" ", "-"), count, "requests")
        add("faults", sum(self.fault_counts.values()), "faults")
        add("quorum-loss", self.quorum_loss_seconds, "s")
        for kind, histogram in sorted(self.latencies.items()):
            for percent in (50, 99) if histogram.count else ():
                add(f"{kind}/p{percent}/latency", histogram.percentile(percent), "s")
        for chart, unit in (("connections", "connections"), ("memory", "MiB"), ("disk", "MiB"), ("standby-lag", "s"), ("client-delay", "s")):
            add(f"{chart}/max", self.peaks[chart], unit)
        for name, check in self.checks.items():
            add(f"violations/{name}", check.violations, "violations")
        return found
