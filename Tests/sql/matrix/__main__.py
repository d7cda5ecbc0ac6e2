"""Runs the scripts of features through events, and compares the outcomes with Docs/Operating/Features-and-events.md."""

import argparse
import fnmatch
import signal
import sys
import time
import traceback

from . import faults, limits, scripts
from .events import EVENTS
from .trial import Trial


def run_event(name, features, pairs, is_verbose):
    """Prints the pairs that contradict the documents, and a summary. Returns whether there are none."""
    began = time.monotonic()
    events = [EVENTS[part] for part in name.split("+")]
    omitted = [pattern for event in events for pattern in event.omitted]
    trial = Trial([(script, feature) for script, feature in features if not any(fnmatch.fnmatch(feature, pattern) for pattern in omitted)])
    is_complete = False
    try:
        with trial:
            trial.run([event(trial) for event in events])
        is_complete = True
    except Exception:
        print(f"FAILED {name}:\n{traceback.format_exc()}")
    ended = [feature for feature in trial.features if is_complete or feature.outcome]
    unexpected = 0
    for feature in ended:
        if problem := limits.disagreement(pairs, feature.name, name, feature.outcome):
            print(f"FAILED {feature.name} with {name}: {problem}")
            unexpected += 1
        elif feature.outcome and is_verbose:
            print(f"listed {feature.name} with {name}: {feature.outcome.text}\n    {feature.outcome.detail}")
    working = sum(not feature.outcome for feature in ended)
    print(f"{name}: {working} of {len(trial.features)} features work, {unexpected} unexpected outcomes, {time.monotonic() - began:.0f} s", flush=True)
    return is_complete and not unexpected


def main():
    features = [(script, feature) for script in scripts.read_all() for feature in script.features]
    parser = argparse.ArgumentParser(prog="Tests/sql/matrix/run", description=__doc__)
    parser.add_argument("events", nargs="*", metavar="EVENT", help=f"one or several of these, as in rename+dump; by default each: {', '.join(EVENTS)}")
    parser.add_argument("--features", metavar="NAME,…", help="only these scripts, or variants such as feeds/typed")
    parser.add_argument("--verbose", action="store_true", help="also print the outcomes that the documents list")
    parser.add_argument("--plant", action="store_true", help="instead, plant faults and check that each is noticed")
    options = parser.parse_args()
    wanted = set(options.features.split(",")) if options.features else {name for _, name in features}
    if unknown := ({part for name in options.events for part in name.split("+")} - EVENTS.keys()) | (wanted - {name for _, name in features}):
        parser.error(f"unknown names: {', '.join(sorted(unknown))}")
    features = [(script, name) for script, name in features if {script.name, name} & wanted]

    page = limits.PAGE.read_text(encoding="utf-8")
    if undocumented := set(limits.listed_events(page)) ^ EVENTS.keys():
        sys.exit(f"{limits.PAGE.name} and events.py differ in these events: {', '.join(sorted(undocumented))}")
    # Remove the clusters after a timeout too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if options.plant:
        sys.exit(0 if faults.are_noticed(scripts.read_all()) else "a planted fault was not noticed")
    failed = [name for name in options.events or EVENTS if not run_event(name, features, limits.listed_pairs(page), options.verbose)]
    sys.exit(f"failed events: {', '.join(failed)}" if failed else 0)


main()
