"""Runs migrations with random steps, schema changes and interruptions. Exits with 1 if one of them fails."""

import argparse
import collections
import concurrent.futures
import math
import random
import signal
import sys
import threading
import time
import traceback

from schema.__main__ import duration

from . import Failure
from .scenario import Scenario
from .servers import Servers, nodes_of


def parse_arguments():
    parser = argparse.ArgumentParser(prog="Tests/sql/migrate/run", description=__doc__)
    parser.add_argument("duration", nargs="?", type=duration, help="start no run after this time, such as 90s, 10m or 2h")
    parser.add_argument("--seeds", type=int, help="the number of runs (default: 10, or no limit with a duration)")
    parser.add_argument("--first-seed", type=int, default=random.randrange(10**9), help="the first of consecutive seeds (default: a random one)")
    parser.add_argument("--seed", type=int, nargs="+", help="run exactly these seeds")
    parser.add_argument("--jobs", type=int, default=1, help="the number of runs side by side, each on its own servers")
    parser.add_argument("--verbose", action="store_true", help="also print the transcripts of the runs that pass")
    return parser.parse_args()


class Search:
    def __init__(self, options):
        count = options.seeds or (100_000 if options.duration else 10)
        self.is_stopping = False
        self.failures = collections.defaultdict(list)
        self._seeds = list(options.seed or range(options.first_seed, options.first_seed + count))
        self._deadline = time.monotonic() + (options.duration or math.inf)
        self._is_verbose = options.verbose
        self._lock = threading.Lock()
        self._runs = collections.Counter()
        self._counts = collections.Counter()

    def work(self):
        """Runs seeds on servers of its own. It replaces them after a failure, and for another number of nodes."""
        seed = self._take(1)
        while seed is not None:
            nodes = nodes_of(seed)
            with Servers(nodes) as servers:
                is_usable = True
                while is_usable and seed is not None and nodes_of(seed) == nodes:
                    is_usable = self._run(servers, seed)
                    seed = self._take(nodes)

    def _take(self, nodes):
        """Returns one of the next few seeds, preferably one that fits the servers, or None at the end."""
        with self._lock:
            if self.is_stopping or not self._seeds or time.monotonic() > self._deadline:
                return None
            seed = next((seed for seed in self._seeds[:20] if nodes_of(seed) == nodes and seed - self._seeds[0] < 20), self._seeds[0])
            self._seeds.remove(seed)
            return seed

    def _run(self, servers, seed):
        scenario = Scenario(servers, seed)
        start = time.monotonic()
        failure = None
        try:
            scenario.run()
        except Failure as error:
            failure = error
        except Exception as error:
            failure = Failure(f"{type(error).__name__} in the test", traceback.format_exc())
        # The signal may have ended the run's processes too.
        if failure and self.is_stopping:
            print(f"stopped seed {seed}: {failure.kind}", flush=True)
            return False
        with self._lock:
            self._runs[nodes_of(seed)] += 1
            self._counts += scenario.counts
            if failure or self._is_verbose:
                print(f"\n-- Seed {seed}", *scenario.transcript, sep="\n")
            if failure:
                self.failures[failure.kind].append(seed)
                print(f"FAILED seed {seed}: {failure}\nRepeat with: Tests/sql/migrate/run --seed {seed}\n", flush=True)
            else:
                print(f"passed seed {seed}: {scenario.counts['steps']} steps in {time.monotonic() - start:.0f} s", flush=True)
        return not failure

    def summary(self):
        lines = [f"{count:7} {name}" for name, count in sorted(self._counts.items())]
        lines += [f"FAILED {kind}: seeds {' '.join(map(str, seeds))}" for kind, seeds in self.failures.items()]
        failed = sum(map(len, self.failures.values()))
        return "\n".join([*lines, f"{self._runs.total() - failed} passed, {failed} failed; {self._runs[3]} of the runs had three nodes"])


def main():
    options = parse_arguments()
    search = Search(options)
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: setattr(search, "is_stopping", True))
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as threads:
        workers = [threads.submit(search.work) for _ in range(options.jobs)]
    print(f"\n{search.summary()}")
    for worker in workers:
        worker.result()
    return 1 if search.failures else 0


if __name__ == "__main__":
    sys.exit(main())
