#!/usr/bin/python3 -B
"""Checks that no rule of the optimizer changes a result, by comparing the statements of generators/rule_forms with PostgreSQL.

Each statement runs with all rules on. `EXPLAIN (RULES)` validates its plan, and says which rules it has reached. A sample runs again
with one of those rules off, with all rules off, and with random hints. Exits with 1 if a result differs, if a form never succeeds, or,
unless --only is given, if a rule is never reached or a kind of hint is never followed.

It starts one node and a PostgreSQL. FILESTORED and FSCLUSTER name the programs, by default those of .build/release.
"""

import argparse
import collections
import contextlib
import dataclasses
import fnmatch
import importlib
import pkgutil
import random
import re
import sys
import tempfile
import time
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[2] / folder) for folder in ("api/lib", "sql/lib", "sql/generators")]

import differential  # noqa: E402
import hints  # noqa: E402
import postgres  # noqa: E402
import reference  # noqa: E402
import rule_forms  # noqa: E402
from cluster import LocalCluster, free_ports  # noqa: E402
from psycopg import pq  # noqa: E402

MODULES = [importlib.import_module(f"rule_forms.{module.name}") for module in pkgutil.iter_modules(rule_forms.__path__)]
SCHEMA = [
    "create role rules_user", *rule_forms.SCHEMA, *(text for module in MODULES for text in getattr(module, "SCHEMA", [])),
    "grant usage on schema rules to rules_user", "grant all on all tables in schema rules to rules_user", "analyze"]
# A rule is turned off for the first statements that reach it, and then for one in so many.
FIRST_SAMPLES, SAMPLE_INTERVAL = 3, 20
ODDS_OF_HINTS = 0.5
# Hints can ask for the cross product of large tables. Such a statement is cancelled, and not compared.
HINTED_TIMEOUT, QUERY_CANCELED = "500ms", "57014"
INDEXES = """select relname, (select string_agg(indexrelid::regclass::text, ' ' order by indexrelid::regclass::text) from pg_index where indrelid = c.oid)
    from pg_class c where relnamespace = 'rules'::regnamespace and relkind in ('r', 'p', 'v')"""
WRITTEN_TABLE = re.compile(r"\b(?:delete from|insert into|merge into|(?<!for )(?<!key )(?<!do )(?<!then )update) (\w+)", re.I)
# Equal values of these types can be printed differently, and a plan may choose any of them for a group or an extreme.
NUMERIC, FLOAT8 = 1700, 701
CHOOSES_VALUES = re.compile(r"\b(min|max|distinct|group by|union(?! all)|intersect|except)\b", re.I)


def name_of(form):
    return f"{form.__module__.rpartition('.')[2]}.{form.__name__}"


def all_rules(connection):
    """The server lists its rules when it rejects a name."""
    hint = connection.connection.exec_(b"set filestore.disabled_rules = unknown").error_field(pq.DiagnosticField.MESSAGE_HINT)
    return re.findall(r"\w+", hint.decode().partition(":")[2])


def is_ordered(statement):
    count = 1
    while count:
        statement, count = re.subn(r"\([^()]*\)", "", statement)
    return "order by" in statement.lower() and not statement.lower().startswith("insert")


def canonical(value, type_oid):
    if value and type_oid == NUMERIC and "." in value:
        return value.rstrip("0").rstrip(".")
    return "0" if type_oid == FLOAT8 and value == "-0" else value


@contextlib.contextmanager
def transaction(connection, case, *settings):
    connection.require("; ".join(["begin", *settings, *case.before]))
    yield
    connection.require("rollback")


def outcome(connection, case, timeout=None):
    """Returns the result of a case in a form that can be compared. Its last rows are digests of the tables that it has written."""
    if timeout:
        connection.require(f"set local statement_timeout = '{timeout}'")
    result = connection.run(case.statement, parameters=case.parameters)
    if result.state:
        return result
    if timeout:
        connection.require("set local statement_timeout = default")
    rows = list(result.rows)
    if CHOOSES_VALUES.search(case.statement):
        rows = [tuple(map(canonical, row, result.types)) for row in rows]
    if not is_ordered(case.statement):
        rows.sort(key=repr)
    for table in WRITTEN_TABLE.findall(case.statement):
        rows += connection.require(f"reset role; select md5(string_agg(r, '' order by r)) from (select t::text as r from {table} t) q").rows
    result.rows = tuple(rows)
    return result


class Comparison:
    def __init__(self, ours, theirs, seed):
        self.ours, self.theirs = ours, theirs
        self.problems = []
        self.reached, self.turned_off = collections.Counter(), collections.Counter()
        self.followed, self.cancelled = collections.Counter(), 0
        self._hint_random = random.Random(f"{seed} hints")
        self._indexes = {name: (names or "").split() for name, names in theirs.require(INDEXES).rows}

    def report(self, case, text):
        self.problems.append(text)
        print(f"FAIL {'; '.join([*case.before, case.statement])} {case.parameters or ''}\n  {text}", flush=True)

    def check(self, case, expected, disabled=""):
        """Returns the rules that the plan has used."""
        with transaction(self.ours, case, f"set local filestore.disabled_rules = '{disabled}'"):
            plan = self.ours.run(f"explain (rules, costs off) {case.statement}", parameters=case.parameters)
            result = plan if plan.state else outcome(self.ours, case)
        if result.state != expected.state or not result.state and result != expected:
            self.report(case, f"FileStore{disabled and ' without '}{disabled}: {differential.show(result, expected)}"
                              f"\n  PostgreSQL: {differential.show(expected, result)}")
            return []
        used = [rule for (line,) in plan.rows if line.startswith("Rules:") for rule in re.findall(r"\w+", line)[1:] if rule != "none"]
        if disabled in used or disabled == "all" and used:
            self.report(case, f"the plan uses {used} without {disabled}")
        return used

    def check_hinted(self, original, expected):
        drawn = hints.draw(self._hint_random, original.statement, self._indexes, inner_tables=("b", "c"))
        case = dataclasses.replace(original, statement=f"{original.statement} /*+ {drawn} */")
        with transaction(self.ours, case):
            plan = self.ours.run(f"explain (rules, costs off) {case.statement}", parameters=case.parameters)
            result = plan if plan.state else outcome(self.ours, case, HINTED_TIMEOUT)
        if result.state == QUERY_CANCELED:
            self.cancelled += 1
        elif result != expected:
            self.report(case, f"FileStore: {differential.show(result, expected)}\n  PostgreSQL: {differential.show(expected, result)}")
        else:
            self.followed.update(kind for (line,) in plan.rows if line.startswith("Hints Used:") for kind in re.findall(r" (\w+)\(", line))

    def run(self, case, without_rules):
        """Returns PostgreSQL's result."""
        with transaction(self.theirs, case):
            expected = outcome(self.theirs, case)
        used = self.check(case, expected)
        for rule in [] if expected.state else used:
            self.reached[rule] += 1
            if self.reached[rule] <= FIRST_SAMPLES or self.reached[rule] % SAMPLE_INTERVAL == 0:
                self.turned_off[rule] += 1
                self.check(case, expected, rule)
        if without_rules and used:
            self.check(case, expected, "all")
        if not expected.state and self._hint_random.random() < ODDS_OF_HINTS:
            self.check_hinted(case, expected)
        return expected


def compare(server, postgres, seed, count, only="*", reaches_all=True, layout=lambda create: create()):
    """Runs `count` statements. Prints the problems, and returns them. `layout` is like an extra variant of `differential.compare`."""
    ours = layout(lambda: differential.prepare(server, "rules", SCHEMA))
    ours.require("set enable_result_cache = off")
    comparison = Comparison(ours, differential.prepare(postgres, "rules", SCHEMA), seed)
    forms = [form for form in rule_forms.FORMS if fnmatch.fnmatch(name_of(form), only)]
    chance = rule_forms.Chance(seed)
    succeeded, seconds, errors = collections.Counter(), collections.Counter(), {}
    for number in range(count):
        form = forms[number % len(forms)]
        case = form(chance)
        if isinstance(case, str):
            case = rule_forms.Case(case)
        if chance.random() < 0.4:
            case.before = (*case.before, "set local role rules_user")
        start = time.monotonic()
        expected = comparison.run(case, without_rules=chance.random() < 0.02)
        seconds[name_of(form)] += time.monotonic() - start
        if expected.state:
            errors[form] = expected.message
        else:
            succeeded[form] += 1
    print(f"{succeeded.total()} of {count} statements succeeded. Slowest forms:", *(f"{name} {spent:.0f} s" for name, spent in seconds.most_common(5)))
    print("reached (turned off):", ", ".join(f"{rule} {n} ({comparison.turned_off[rule]})" for rule, n in sorted(comparison.reached.items())))
    print(f"hints followed ({comparison.cancelled} statements cancelled):", ", ".join(f"{kind} {n}" for kind, n in sorted(comparison.followed.items())))
    gaps = [f"{name_of(form)} never succeeds: {error}" for form, error in errors.items() if not succeeded[form]]
    gaps += [f"no statement reaches {rule}" for rule in all_rules(ours) if reaches_all and not comparison.reached[rule]]
    gaps += [f"no plan follows a hint {kind}" for kind in hints.KINDS if reaches_all and not comparison.followed[kind]]
    for gap in gaps:
        print("FAIL", gap)
    return comparison.problems + gaps


def start_node(stack):
    """Starts a cluster of one node, and returns its connection string. The end of its log is printed after an exception."""
    def print_log(exception, *_):
        if exception:
            print(cluster.log_end(1))

    directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="filestore-rules-"))
    cluster = LocalCluster("rules", free_ports(1), is_secure=False, directory=directory)
    cluster.start()
    stack.callback(cluster.kill_all)
    stack.push(print_log)
    cluster.wait_for_sql()
    return postgres.connection_string(cluster)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=5000, help="the number of statements")
    parser.add_argument("--only", default="*", metavar="PATTERN", help="the forms to use, such as 'joins.*'")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        servers = start_node(stack), reference.start(stack.callback)
        return bool(compare(*servers, options.seed, options.count, options.only, reaches_all=options.only == "*"))


if __name__ == "__main__":
    sys.exit(main())
