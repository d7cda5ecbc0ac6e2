"""Runs TPC-C without retries, with a subscriber, a watch, expiry, a policy and a trigger, while its tables are distributed and the cluster grows.

No statement may fail. With --faults, jobs are cancelled in each phase, and leaders and the jobs' node are killed. A transaction on another
node may then fail only because another one has taken one of its locks.
"""

import argparse
import contextlib
import signal
import sys

import tpcc

from .steps import NEEDS, STEPS, Scenario


def main():
    parser = argparse.ArgumentParser(prog="Tests/sql/distribution/run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--faults", action="store_true", help="cancel jobs and kill nodes, with five warehouses instead of eight")
    parser.add_argument("--quick", action="store_true", help="use three warehouses, and stay at three nodes unless --steps says otherwise")
    parser.add_argument("--steps", metavar="STEP,…", help=f"only some of: {', '.join(STEPS)}")
    parser.add_argument("--rate", type=int, help="the transactions per second on three nodes; six get twice as many (default: 24, or 10 with --faults)")
    options = parser.parse_args()
    chosen = set(STEPS) - {"grow", "shrink"} if options.quick else set(STEPS)
    if options.steps:
        chosen = set(options.steps.split(","))
    if unknown := chosen - set(STEPS):
        parser.error(f"unknown steps: {', '.join(sorted(unknown))}")
    chosen |= {NEEDS[step] for step in chosen & NEEDS.keys()}
    # Remove the servers after a timeout too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # With faults, each job runs several times, and the tables grow meanwhile.
    warehouses, rate = (5, 10) if options.faults else (8, 24)
    scale = tpcc.Scale(warehouses=3 if options.quick else warehouses, percent=1)
    with contextlib.ExitStack() as stack:
        try:
            Scenario(scale, options.rate or rate, options.faults, stack.callback).run([step for step in STEPS if step in chosen])
        except tpcc.Failure as failure:
            print(f"FAILED: {failure}", flush=True)
            return 1
    return 0


sys.exit(main())
