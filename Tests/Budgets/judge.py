#!/usr/bin/env python3
"""Compares what callgrind counted with the budgets; exits 1 when one is exceeded or missing.

    Tests/Budgets/judge.py [--set] [--all] BUDGETS.json DIRECTORY PATH...

For each path, DIRECTORY holds PATH.out (callgrind's) and PATH.json (the program's: units and allocations). A budget is
instructions and allocations per unit: {"get": {"instructions": 50000, "allocations": 60}}. With --all, the list of paths is
complete, so a budget for any other path is an error. --set writes budgets 5 % above what was measured, and with --all drops the others.

A path kv-NAME is also compared with typed-NAME, if both were measured. --set does not change that limit.
"""

import argparse
import json
import math
import os
import sys

MARGIN = 1.05
# A measurement below this fraction of its budget suggests lowering the budget.
LOOSE = 0.90
# A call on key-value storage may take this many times the instructions of the same call on typed storage.
FORMAT_RATIO_MAX = 2.0


class Unreadable(Exception):
    pass


def instructions_of(lines):
    """Returns the total instruction count of a callgrind file."""
    for line in lines:
        if line.startswith("totals:") and int(line.split()[1]) > 0:
            return int(line.split()[1])
    raise Unreadable("it has no counts")


def measure(directory, path):
    """Returns the instructions and allocations per unit, and the unit."""
    with open(os.path.join(directory, path + ".json"), encoding="utf-8") as source:
        run = json.load(source)
    with open(os.path.join(directory, path + ".out"), encoding="utf-8", errors="replace") as source:
        instructions = instructions_of(source)
    return instructions / run["units"], run["allocations"] / run["units"], run["unit"]


def budget_of(instructions, allocations):
    return {"instructions": math.ceil(instructions * MARGIN), "allocations": math.ceil(allocations * MARGIN * 100) / 100}


def judge(measurements, budgets, everything):
    """Returns the lines to print and whether all budgets are met."""
    lines = [f"{'path':16}{'instructions':>13}{'budget':>9}{'allocations':>13}{'budget':>9}  for each"]
    good = True
    for path, (instructions, allocations, unit) in measurements.items():
        budget = budgets.get(path)
        if budget is None:
            lines.append(f"{path:16}{instructions:13.0f}{'none':>9}{allocations:13.2f}{'none':>9}  {unit}: FAIL: it has no budget")
            good = False
            continue
        remark = remark_on(instructions, allocations, budget)
        good = good and "FAIL" not in remark
        lines.append(
            f"{path:16}{instructions:13.0f}{budget['instructions']:9}{allocations:13.2f}{budget['allocations']:9}  {unit}{remark}")
    for path, ratio in format_ratios(measurements):
        remark = "" if ratio <= FORMAT_RATIO_MAX else f": FAIL: the limit is {FORMAT_RATIO_MAX}"
        good = good and not remark
        lines.append(f"{path:16}{ratio:13.2f} times the instructions on typed storage{remark}")
    if everything:
        for path in sorted(set(budgets) - set(measurements)):
            lines.append(f"{path:16}FAIL: it has a budget and is not there")
            good = False
    return lines, good


def format_ratios(measurements):
    """Yields each path on key-value storage, and the ratio of its instructions to those of its counterpart."""
    for path, (instructions, _, _) in measurements.items():
        typed = measurements.get("typed-" + path.removeprefix("kv-"))
        if path.startswith("kv-") and typed:
            yield path, instructions / typed[0]


def remark_on(instructions, allocations, budget):
    over = [
        f"{name} {100 * (measurement / budget[name] - 1) if budget[name] else math.inf:.1f} % above the budget"
        for name, measurement in (("instructions", instructions), ("allocations", allocations))
        if measurement > budget[name]
    ]
    if over:
        return ": FAIL: " + ", ".join(over)
    if instructions < LOOSE * budget["instructions"] or allocations + 0.01 < LOOSE * budget["allocations"]:
        return ": far below its budget; lower that: Tests/Budgets/run --set"
    return ""


def changed(budgets, measurements, everything):
    made = {} if everything else dict(budgets)
    for path, (instructions, allocations, _) in measurements.items():
        made[path] = budget_of(instructions, allocations)
    return made


def text_of(budgets):
    lines = [f"  {json.dumps(path)}: {json.dumps(budget)}" for path, budget in budgets.items()]
    return "{\n" + ",\n".join(lines) + "\n}\n"


def main(arguments):
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--set", action="store_true")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("budgets")
    parser.add_argument("directory")
    parser.add_argument("paths", nargs="+")
    options = parser.parse_args(arguments)
    budgets = {}
    if os.path.exists(options.budgets) or not options.set:
        with open(options.budgets, encoding="utf-8") as source:
            budgets = json.load(source)
    measurements = {}
    for path in options.paths:
        try:
            measurements[path] = measure(options.directory, path)
        except (OSError, ValueError, KeyError, ZeroDivisionError, Unreadable) as problem:
            print(f"{path}: FAIL: its counts cannot be read: {problem}")
            return 1
    if options.set:
        budgets = changed(budgets, measurements, options.all)
        with open(options.budgets, "w", encoding="utf-8") as target:
            target.write(text_of(budgets))
    lines, good = judge(measurements, budgets, options.all)
    print("\n".join(lines))
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
