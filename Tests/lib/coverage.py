#!/usr/bin/env python3
"""Prints the line coverage of each target from an export of llvm-cov; exits 1 below a minimum.

    Tests/lib/coverage.py [--minimum PERCENT] [--root DIRECTORY] REPORT.json
"""

import argparse
import json
import os
import sys


def by_target(report, root):
    """Returns the (covered, total) lines of each module, by its folder LAYER/NAME in ROOT/Sources."""
    targets = {}
    prefix = os.path.join(os.path.realpath(root), "Sources") + os.sep
    for export in report["data"]:
        for file in export["files"]:
            path = os.path.realpath(file["filename"])
            if not path.startswith(prefix):
                continue
            name = "/".join(path[len(prefix):].split(os.sep)[:2])
            lines = file["summary"]["lines"]
            covered, count = targets.get(name, (0, 0))
            targets[name] = (covered + lines["covered"], count + lines["count"])
    return targets


def percent(covered, count):
    return 100.0 * covered / count if count else 100.0


def main(arguments):
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--minimum", type=float, default=0.0)
    parser.add_argument("--root", default=".")
    parser.add_argument("report")
    options = parser.parse_args(arguments)
    with open(options.report, encoding="utf-8") as source:
        targets = by_target(json.load(source), options.root)
    if not targets:
        print("the report contains no files from Sources")
        return 1
    for name in sorted(targets):
        covered, count = targets[name]
        print(f"{name:24} {covered:7} of {count:7} lines {percent(covered, count):6.1f} %")
    total = percent(sum(t[0] for t in targets.values()), sum(t[1] for t in targets.values()))
    print(f"{'all':24} {total:.1f} %, minimum {options.minimum:.1f} %")
    return 0 if total >= options.minimum else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
