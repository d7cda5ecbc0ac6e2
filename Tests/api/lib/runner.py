"""Runs unittest modules in several processes, because most tests wait for nodes.

A module is named after its file, without the folder. It can import the modules of this folder and of the folders of all given files.

Tests that share a fixture form a group, and run in one process in their usual order: all tests of a module with
`setUpModule`, or of a class with `setUpClass`. Any other test is a group of its own. The longest groups start first, by the
times of earlier runs or else by their number of tests. marks.py has the exceptions.

A group's output is printed when it ends. Exits with 1 if a test fails, a module cannot be imported, a process dies or no test
is selected.
"""

import argparse
import collections
import contextlib
import dataclasses
import fnmatch
import importlib
import json
import os
import pathlib
import signal
import sys
import tempfile
import time
import traceback
import unittest

import constants
import marks

# The estimate for a test that has no recorded time.
TEST_SECONDS = 3


@dataclasses.dataclass
class Outcome:
    """What happened in one group. The failures are names; their details are in the output."""

    ran: int = 0
    skipped: int = 0
    failures: list = dataclasses.field(default_factory=list)
    seconds_by_test: dict = dataclasses.field(default_factory=dict)


class TimedResult(unittest.TextTestResult):
    """Charges each test with the time since the previous one ended, so that fixtures count too."""

    def __init__(self, *arguments, **named):
        super().__init__(*arguments, **named)
        self.seconds_by_test = {}
        self._previous_end = time.monotonic()

    def stopTest(self, test):
        super().stopTest(test)
        now = time.monotonic()
        self.seconds_by_test[test.id()] = now - self._previous_end
        self._previous_end = now


class Worker:
    """A forked process that runs one group. It leads a process group, so that no node outlives it."""

    def __init__(self, name, tests):
        self.name = name
        self._output = tempfile.TemporaryFile("a+", errors="replace")
        self._report = tempfile.TemporaryFile("w+")
        self._began = time.monotonic()
        sys.stdout.flush()
        self.pid = os.fork()
        if self.pid == 0:
            self._run_and_exit(tests)
        # The child does the same, so that the process group exists whichever of them runs first.
        os.setpgid(self.pid, self.pid)

    def _run_and_exit(self, tests):
        code = 1
        try:
            os.setpgid(0, 0)
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(self._output.fileno(), 1)
            os.dup2(self._output.fileno(), 2)
            constants.keep_defaults(marks.observed_by(tests[0]))
            json.dump(dataclasses.asdict(run_group(tests)), self._report)
            self._report.flush()
            code = 0
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            sys.stderr.flush()
            # The handlers of `atexit` belong to the parent.
            os._exit(code)

    def finish(self):
        """Kills what is left of the process group, prints the output, and returns the `Outcome`."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGKILL)
        code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        with self._output, self._report:
            self._output.seek(0)
            print(f"== {self.name}: {time.monotonic() - self._began:.1f} s\n{self._output.read().rstrip()}", flush=True)
            self._report.seek(0)
            report = self._report.read()
        if code != 0 or not report:
            return Outcome(failures=[f"{self.name} (its process ended early, with code {code})"])
        return Outcome(**json.loads(report))


def run_group(tests):
    result = TimedResult(unittest.TextTestRunner(sys.stdout).stream, descriptions=True, verbosity=2)
    unittest.TestSuite(tests).run(result)
    result.printErrors()
    failures = [str(test) for test, _ in result.errors + result.failures] + [str(test) for test in result.unexpectedSuccesses]
    return Outcome(result.testsRun, len(result.skipped), failures, result.seconds_by_test)


def run_groups(groups, jobs):
    """Runs pairs of a name and tests, `jobs` at a time and in the given order. Returns their outcomes."""
    waiting = collections.deque(groups)
    running = {}
    outcomes = []
    try:
        while waiting or running:
            while waiting and len(running) < jobs:
                worker = Worker(*waiting.popleft())
                running[worker.pid] = worker
            ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT).si_pid
            outcomes.append(running.pop(ended).finish())
    finally:
        # After an interruption, the output shows which tests were running.
        for worker in running.values():
            worker.finish()
    return outcomes


def tests_of(suite):
    for item in suite:
        if isinstance(item, unittest.TestSuite):
            yield from tests_of(item)
        else:
            yield item


def is_selected(test, options):
    if options.patterns and not any(fnmatch.fnmatchcase(test.id(), f"*{pattern}*") for pattern in options.patterns):
        return False
    is_full = "full" in marks.of(test) or type(test).__module__ in options.full_modules
    return {"default": not is_full, "additional": is_full or "last" in marks.of(test), "all": True}[options.select]


def load(options):
    """Returns the selected tests, and the failures of the modules that cannot be imported."""
    tests = []
    failures = []
    for name in sorted(file.stem for file in options.files):
        if options.select == "default" and name in options.full_modules:
            continue
        try:
            module = importlib.import_module(name)
        except Exception:
            traceback.print_exc(file=sys.stdout)
            failures.append(f"{name} (cannot be imported)")
            continue
        tests += [test for test in tests_of(unittest.defaultTestLoader.loadTestsFromModule(module)) if is_selected(test, options)]
    return tests, failures


def group_name(test):
    module = type(test).__module__
    if hasattr(sys.modules[module], "setUpModule"):
        return module
    if test.setUpClass.__func__ is not unittest.TestCase.setUpClass.__func__:
        return test.id().rpartition(".")[0]
    return test.id()


def grouped(tests, recorded):
    """Returns pairs of a name and tests, the longest first. `recorded` has the seconds of earlier runs, by test."""
    groups = collections.defaultdict(list)
    for test in tests:
        # Tests that need different constants cannot share their nodes.
        observed = sorted(marks.observed_by(test)) if constants.chosen() else []
        groups[", ".join([group_name(test), *(f"default {group}" for group in observed)])].append(test)
    return sorted(groups.items(), key=lambda group: -sum(recorded.get(test.id(), TEST_SECONDS) for test in group[1]))


def phase_of(test):
    return next((mark for mark in ("last", "alone") if mark in marks.of(test)), "shared")


def print_summary(total, seconds):
    seconds_by_class = collections.Counter()
    for test, spent in total.seconds_by_test.items():
        seconds_by_class[test.rpartition(".")[0]] += spent
    print()
    for name, spent in seconds_by_class.most_common():
        print(f"{spent:7.1f} s  {name}")
    print()
    for name in total.failures:
        print(f"FAIL: {name}")
    if constants.chosen():
        print(f"With FS_CONSTANTS={constants.chosen()}")
    print(f"Ran {total.ran} tests in {seconds:.0f} s: {len(total.failures)} failed, {total.skipped} skipped")


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("files", nargs="+", type=pathlib.Path)
    parser.add_argument("--select", choices=("default", "additional", "all"), default="all",
                        help="the tests without the mark `full`, those with it, or both")
    parser.add_argument("--full-modules", type=str.split, default=[], help="modules whose tests all count as marked `full`")
    parser.add_argument("-k", dest="patterns", action="append", help="run only the tests whose full names contain this; may be repeated")
    parser.add_argument("--jobs", type=int, default=os.environ.get("FS_JOBS") or min(2 * len(os.sched_getaffinity(0)), 8),
                        help="the number of processes (default: FS_JOBS, or two per core and at most 8)")
    parser.add_argument("--no-skips", action="store_true", help="fail if a test is skipped")
    parser.add_argument("--times", type=pathlib.Path, required=True, help="the file that keeps the tests' times between runs")
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    for name, count in collections.Counter(file.stem for file in options.files).items():
        if count > 1:
            parser.error(f"several modules have the name {name}")
    return options


def main():
    options = parse_arguments()
    began = time.monotonic()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    sys.stdout.reconfigure(line_buffering=True)
    sys.path[:0] = sorted({str(file.resolve().parent) for file in options.files})
    recorded = {}
    with contextlib.suppress(OSError, ValueError):
        recorded = json.loads(options.times.read_text())
    tests, failures = load(options)
    total = Outcome(failures=failures if tests or failures else ["no test is selected"])
    for phase, jobs in (("shared", options.jobs), ("alone", 1), ("last", 1)):
        for outcome in run_groups(grouped([test for test in tests if phase_of(test) == phase], recorded), jobs):
            total.ran += outcome.ran
            total.skipped += outcome.skipped
            total.failures += outcome.failures
            total.seconds_by_test |= outcome.seconds_by_test
    if options.no_skips and total.skipped:
        total.failures.append("tests were skipped")
    options.times.parent.mkdir(exist_ok=True)
    options.times.write_text(json.dumps(recorded | total.seconds_by_test))
    print_summary(total, time.monotonic() - began)
    return 1 if total.failures else 0


if __name__ == "__main__":
    sys.exit(main())
