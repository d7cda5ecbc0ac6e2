"""Searches for faults with random programs of schema changes and writes. Exits with 1 if a difference is unexplained."""

import argparse
import concurrent.futures
import math
import pathlib
import random
import signal
import sys
import time

import constants

from . import steps
from .search import Search, Testbed


def duration(text):
    """Returns the seconds in a text such as `90`, `90s`, `10m` or `2h`."""
    return int(text.rstrip("smh")) * {"m": 60, "h": 3600}.get(text[-1], 1)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="Tests/sql/schema/run", description=__doc__)
    parser.add_argument("duration", nargs="?", type=duration, help="start no program after this time, such as 90s, 10m or 2h")
    parser.add_argument("--seeds", type=int, help="the number of programs (default: 100, or no limit with a duration)")
    parser.add_argument("--first-seed", type=int, default=random.randrange(10**9), help="the first of consecutive seeds (default: a random one)")
    parser.add_argument("--seed", type=int, nargs="+", help="run exactly these seeds")
    parser.add_argument("--sessions", type=int, default=1, choices=range(1, 9), metavar="N", help="1 compares with PostgreSQL, and more check invariants")
    parser.add_argument("--nodes", type=int, default=1, choices=(1, 3), help="with 3, the first session is on a follower")
    parser.add_argument("--script", nargs="+", help="run the programs in these files instead of generated ones")
    parser.add_argument("--jobs", type=int, default=1, help="the number of programs that run side by side, each on its own servers")
    parser.add_argument("--print", action="store_true", help="print the programs instead of running them")
    parser.add_argument("--no-shrink", action="store_true", help="report programs at their full length")
    parser.add_argument("--no-known", action="store_true", help="also report the known differences as unexplained")
    parser.add_argument("--explained", action="store_true", help="print each difference that a rule has explained")
    return parser.parse_args()


def report(difference, label, options):
    source = f"--script {label}" if options.script else f"--seed {label}"
    command = f"{constants.command_prefix()}Tests/sql/schema/run {source} --sessions {options.sessions} --nodes {options.nodes}{' --no-known' * options.no_known}"
    print(f"\n-- {difference.kind()}\n-- Repeat with: {command}\n{steps.to_script(difference.history)}{difference.describe()}", flush=True)


def work(search, labels, options):
    """Runs programs on servers of its own. `labels` is an iterator of seeds or paths that all threads share."""
    deadline = time.monotonic() + (options.duration or math.inf)
    with Testbed(options.sessions, options.nodes, accepts_known=not options.no_known) as testbed:
        while not search.is_stopping and time.monotonic() < deadline and (label := next(labels, None)) is not None:
            program = steps.from_script(pathlib.Path(label).read_text()) if options.script else testbed.generate(label)
            if options.print:
                print(f"-- Seed {label}\n{steps.to_script(program)}")
            elif difference := search.examine(testbed, label, program):
                report(difference, label, options)


def main():
    options = parse_arguments()
    search = Search(shrinks=not options.no_shrink)
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: setattr(search, "is_stopping", True))
    count = options.seeds or (sys.maxsize // 2 if options.duration else 100)
    labels = iter(options.script or options.seed or range(options.first_seed, options.first_seed + count))
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as threads:
        workers = [threads.submit(work, search, labels, options) for _ in range(options.jobs)]
        concurrent.futures.wait(workers, return_when=concurrent.futures.FIRST_EXCEPTION)
        search.is_stopping = True
    if options.explained:
        for rule, uses in search.uses.items():
            print(f"\n== {rule.name}: {rule.reason}", *(f"{label}: {description}" for label, description in uses), sep="\n")
    if not options.print:
        print(f"\n{search.summary()}")
    for worker in workers:
        worker.result()
    return 1 if search.kinds else 0


if __name__ == "__main__":
    sys.exit(main())
