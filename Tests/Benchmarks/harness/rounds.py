"""Interleaves the runs of several systems, because the speed of a machine changes within minutes."""

import statistics


def in_turn(number, systems, measure):
    """Runs round `number`, and returns `measure(system)` in the order of `systems`. Odd rounds run them in the reverse order."""
    step = -1 if number % 2 else 1
    return [measure(system) for system in systems[::step]][::step]


def medians(rounds, *measures):
    """Calls the functions one after another in each round, and returns the median result of each."""
    results = [[measure() for measure in measures] for _ in range(rounds)]
    return [statistics.median(column) for column in zip(*results)]
