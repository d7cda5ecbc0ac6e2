"""Searches for faults with random programs of schema changes and writes. Exits with 1 if a difference is unexplained."""

import argparse
import itertools
import pathlib
import random
import re
import signal
import sys
import time

from . import steps
from .search import Search


def duration(text):
    number, unit = re.fullmatch(r"(\d+)([smh]?)", text).groups() if re.fullmatch(r"\d+[smh]?", text) else (text, "")
    return int(number) * {"": 1, "s": 1, "m": 60, "h": 3600}[unit]


def parse_arguments():
    parser = argparse.ArgumentParser(prog="Tests/sql/schema/run", description=__doc__)
    parser.add_argument("duration", nargs="?", type=duration, help="start no program after this time, such as 90s, 10m or 2h")
    parser.add_argument("--seeds", type=int, help="the number of programs (default: 100, or no limit with a duration)")
    parser.add_argument("--first-seed", type=int, default=random.randrange(10**9), help="the first of consecutive seeds (default: a random one)")
    parser.add_argument("--sessions", type=int, default=1, choices=range(1, 9), metavar="N", help="1 compares with PostgreSQL, and more check invariants")
    parser.add_argument("--nodes", type=int, default=1, choices=(1, 3), help="with 3, the first session is on a follower")
    parser.add_argument("--script", type=pathlib.Path, help="run this program instead of generated ones")
    parser.add_argument("--print", action="store_true", help="print the programs instead of running them")
    parser.add_argument("--no-shrink", action="store_true", help="report programs at their full length")
    parser.add_argument("--no-known", action="store_true", help="also report the known differences as unexplained")
    parser.add_argument("--explained", action="store_true", help="print each difference that a rule has explained")
    return parser.parse_args()


def programs(search, options):
    """Yields pairs of a label and a program."""
    if options.script:
        yield str(options.script), steps.from_script(options.script.read_text())
        return
    deadline = time.monotonic() + (options.duration or float("inf"))
    for seed in itertools.islice(itertools.count(options.first_seed), options.seeds or (None if options.duration else 100)):
        if time.monotonic() > deadline:
            return
        yield seed, search.generate(seed)


def report(kind, label, options):
    source = f"--script {label}" if options.script else f"--first-seed {label} --seeds 1"
    command = f"Tests/sql/schema/run {source} --sessions {options.sessions} --nodes {options.nodes}{' --no-known' * options.no_known}"
    print(f"\n-- {kind.example.kind()}\n-- Repeat with: {command}\n{steps.to_script(kind.example.history)}{kind.example.describe()}", flush=True)


def main():
    options = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with Search(options.sessions, options.nodes, accepts_known=not options.no_known) as search:
        try:
            for label, program in programs(search, options):
                if options.print:
                    print(f"-- Seed {label}\n{steps.to_script(program)}")
                elif (kind := search.examine(label, program, shrinks=not options.no_shrink)) and len(kind.seeds) == 1:
                    report(kind, label, options)
        except KeyboardInterrupt:
            print("\nThe search was interrupted.")
        if options.explained:
            for rule, descriptions in search.uses.items():
                print(f"\n== {rule.name}: {rule.reason}", *descriptions, sep="\n")
        if not options.print:
            print(f"\n{search.summary()}")
        return 1 if search.kinds else 0


if __name__ == "__main__":
    sys.exit(main())
