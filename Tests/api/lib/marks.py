"""Decorators for test classes and methods, which tell runner.py when to run them."""

import sys

import constants


def _mark(name):
    def decorator(target):
        target.marks = getattr(target, "marks", frozenset()) | {name}
        return target

    return decorator


# The default run leaves the test out.
full = _mark("full")
# No other test runs at the same time, because this one measures the machine or saturates it.
alone = _mark("alone")
# The test examines what the others have recorded. It runs after them, and also with --additional.
last = _mark("last")


def observes(*groups):
    """The test examines how the nodes work, such as plans or counters. Under random constants, these groups keep their defaults."""
    assert groups and set(groups) <= set(constants.GROUPS), groups

    def decorator(target):
        for group in groups:
            target = _mark(group)(target)
        return target

    return decorator


def observed_by(test):
    """Returns the groups of constants that a test observes."""
    return of(test) & set(constants.GROUPS)


def of(test):
    """Returns the names of the marks on a test's method and class."""
    method = getattr(test, test.id().rpartition(".")[2])
    return getattr(test, "marks", frozenset()) | getattr(method, "marks", frozenset())


def in_source_order(loader, tests, pattern):
    """Runs a module's classes in the order of their definitions, instead of by name. Assign it to the module's `load_tests`."""
    def position(suite):
        case = type(next(iter(suite)))
        return list(vars(sys.modules[case.__module__])).index(case.__name__)

    return loader.suiteClass(sorted((suite for suite in tests if suite.countTestCases()), key=position))
