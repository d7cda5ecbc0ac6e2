"""Checks that a statement which shares the plan of an earlier one, with other literals, behaves as if it had been planned itself.

Each random statement is run again with some of its literals changed. FileStore must then give exactly the result that it gives
for a text that it has never seen. PostgreSQL must give that result too, unless FileStore lacks a feature or a value is invalid.
"""

import argparse
import collections
import dataclasses
import random
import re
import sys
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "generators")]

import differential  # noqa: E402
from generator import Generator  # noqa: E402

LITERAL = re.compile(r"""(?<![\w$.])\d+(?:\.\d+)?(?![\w.])|(?<!\w)'(?:[^']|'')*'""")
# These change the type of a number, or cause errors.
BOUNDARIES = ["0", "1", "2", "32768", "2147483647", "2147483648", "9223372036854775808", "0.5"]
# A large number in one of these takes long, or is not a value.
EXPENSIVE = re.compile(r"repeat|pad|generate_series|recursive|array_fill|\^|power|factorial|round|trunc|exp|char\(|:")
# Only the samples of no rows and of all rows are predictable.
SAMPLE = re.compile(r"tablesample \w+ \($")
# A recursive query would never end if the step of its depth became zero.
DEPTH_STEP = "depth + "
VARIANTS = 4


def vary(statement, chance, strings):
    """Changes about two literals. `strings` has the strings of earlier statements, by their `form`."""
    count = len(LITERAL.findall(statement))

    def replacement(match):
        text = match[0]
        if chance.random() * count > 2 or statement.endswith(DEPTH_STEP, 0, match.start()):
            return text
        if SAMPLE.search(statement, 0, match.start()):
            return chance.choice(["0", "100"])
        if text.startswith("'"):
            # Other bounds or another step can make a series of timestamps fill the memory.
            return text if "generate_series(timestamp" in statement else chance.choice(strings[form(text)] or [text])
        if chance.random() < 0.2 and not EXPENSIVE.search(statement.replace("::", "")):
            return chance.choice(BOUNDARIES)
        return text[:-1] + str(chance.randrange(10))

    return LITERAL.sub(replacement, statement)


def form(string):
    """Strings of the same form are likely to be values of the same type."""
    return re.sub(r"[a-zA-Z]+", "a", re.sub(r"\d+", "0", string))


def exact(statement, outcome):
    """Returns all that must not depend on the plan. A plan is shared if its estimates are similar, so an undefined order may differ."""
    result, rows_left = outcome
    arrange = list if statement.endswith(Generator.IN_ORDER) else collections.Counter
    return dataclasses.replace(result, rows=arrange(result.rows)), result.position, rows_left


def compare(server, reference, seed, count):
    """Runs `count` statements with their variants. Prints the problems, and returns them."""
    generator = Generator(seed)
    chance = random.Random(seed)
    tables, indexes = generator.schema()
    postgres = differential.prepare(reference, "literals", tables)
    first = differential.prepare(server, "literals", tables + indexes + ["analyze"])
    second = differential.Connection(server)
    second.require("set search_path = literals")
    strings = collections.defaultdict(list)
    counts = collections.Counter()
    problems = []
    for number in range(count):
        kind, original = generator.statement()
        for text in LITERAL.findall(original):
            strings[form(text)].append(text)
        differential.outcome(first, kind, original, False)
        for variant in range(VARIANTS):
            statement = vary(original, chance, strings)
            # The binary format needs Parse, Bind and Execute.
            binary = variant == 0
            shared = differential.outcome(second, kind, statement, binary)
            own = differential.outcome(first, kind, f"{statement} /* {number} {variant} */", binary)
            counts["failed" if own[0].state else "succeeded"] += 1
            if exact(statement, shared) != exact(statement, own):
                problems.append(f"{statement}\n  after:  {original}\n  shared: {differential.show(shared[0], own[0])}"
                                f"\n  own:    {differential.show(own[0], shared[0])}")
            elif not binary and not shared[0].state:
                theirs = differential.outcome(postgres, kind, statement, False)
                if not theirs[0].state and differential.difference(statement, kind, shared, theirs):
                    problems.append(f"{statement}\n  FileStore:  {differential.show(shared[0], theirs[0])}"
                                    f"\n  PostgreSQL: {differential.show(theirs[0], shared[0])}")
    print(f"seed {seed}: {dict(counts)}", flush=True)
    if counts["succeeded"] < 0.5 * count * VARIANTS:
        problems.append("too few results were compared")
    for problem in sorted(problems, key=len):
        print("FAIL", problem, flush=True)
    return problems


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True, help="libpq connection string of the server under test")
    parser.add_argument("--reference", required=True, help="libpq connection string of PostgreSQL (locale C.UTF-8, time zone UTC)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=1000, help="the number of statements, without their variants")
    options = parser.parse_args()
    return bool(compare(options.server, options.reference, options.seed, options.count))


if __name__ == "__main__":
    sys.exit(main())
