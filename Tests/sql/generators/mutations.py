"""Sends damaged statements and extreme values to a server, which must answer each with a result or an ordinary error."""

import argparse
import random
import re
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402
from generator import Generator  # noqa: E402
from grammar import TYPES  # noqa: E402
from newer_forms import NewerGenerator  # noqa: E402

SCRIPTS = sorted((Path(__file__).resolve().parents[2] / "Unit/SQLTests/Scripts").glob("*.sql"))
assert SCRIPTS, "the scripts of the unit tests are missing"
TOKEN = re.compile(r"'(?:[^']|'')*'|\w+|::|[^\w\s()',]+|\S")
NUMBERS = ["0", "1", "-1", "64", "32768", "1000000", "2147483647", "(-2147483648)", "9223372036854775807", "(-9223372036854775808)", "1e308",
           "0.5", "1e-300", "null"]
LITERALS = [f"'{value}'" for _, values in TYPES.values() for value in values] + [
    "'294276-12-31 23:59:59.999999'", "'4714-11-24 BC'", "'5874897-12-31'", "'178956970 years 7 mons 2147483647 days 2562047788:00:54'",
    "'-178956970 years -8 mons -2147483648 days -2562047788:00:54'", "'[2147483646:2147483646]={1}'", "'[-2147483648:-2147483648]={a}'",
    "'1e1000'", "'-2147483648'", "'9223372036854775807'", "'%2147483647s'", "'9999999999999999999999'", "null"]


class Mutator:
    def __init__(self, seed):
        self.random, self.generator = random.Random(seed), Generator(seed)
        self.generators = [self.generator] * 4 + [NewerGenerator(seed)]
        lines = (line for path in SCRIPTS for line in path.read_text().splitlines())
        self.scripted = [line for line in lines if line and line[0] not in ">-"]
        self.words = sorted({token for line in self.scripted for token in TOKEN.findall(line) if token[0] != "'"})

    def replacement(self, token):
        """Returns a token of the same kind, usually."""
        pick = self.random.choice
        if self.random.random() < 0.15:
            return pick(["", pick(self.words), f"{token} {pick(self.words)}"])
        if token[0] == "'":
            quoted = pick(LITERALS)
            position = self.random.randrange(1, len(quoted))
            return pick([quoted, quoted, quoted[:position] + pick(NUMBERS + list("-+:.,e \\")) + quoted[position:]])
        if token.isdigit():
            return pick(NUMBERS)
        return f"c_{pick(list(TYPES))}" if token.startswith("c_") else token

    def statement(self):
        original = self.random.choice(self.scripted) if self.random.random() < 0.6 else self.random.choice(self.generators).statement()[1]
        tokens = TOKEN.findall(original.replace(Generator.IN_ORDER, ""))
        values = [position for position, token in enumerate(tokens) if token[0] == "'" or token.isdigit()]
        for _ in range(self.random.randint(1, 3)):
            position = self.random.choice(values if values and self.random.random() < 0.7 else range(len(tokens)))
            tokens[position] = self.replacement(tokens[position] or " ")
        return " ".join(tokens)


def create_schema(connection, mutator):
    connection.use_empty_schema("mutations")
    tables, indexes = mutator.generator.schema()
    for statement in tables + indexes[::5] + [line for line in mutator.scripted if line.startswith(("create table", "create seq", "insert"))]:
        connection.run(statement)


def run(settings, seed, count):
    """Returns the statements that caused an internal error. Raises `ConnectionError` if one ends the session."""
    mutator, connection, problems = Mutator(seed), Connection(settings), []
    create_schema(connection, mutator)
    for _ in range(count):
        statement = mutator.statement()
        connection.require("begin; set search_path = mutations; set statement_timeout = 300")
        result = connection.run(statement)
        connection.require("rollback")
        if result.state and result.state.startswith("XX"):
            problems.append(f"{result.state} {result.message}: {statement}")
    return problems


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True, help="libpq connection string")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=10_000)
    options = parser.parse_args()
    problems = run(options.server, options.seed, options.count)
    print(*problems, sep="\n")
    return bool(problems)


if __name__ == "__main__":
    sys.exit(main())
