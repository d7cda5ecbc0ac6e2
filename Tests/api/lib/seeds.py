"""The seeds of the tests that generate their input.

They are fixed, so that a run can be repeated. FS_SEED adds its value to all of them, which is how Tests/search gets fresh input.
"""

import os

OFFSET = int(os.environ.get("FS_SEED", 0))


def seed(number):
    """Returns the seed that a test uses in place of `number`."""
    return OFFSET + number


def seeds(start, stop):
    """Returns the seeds that a test uses in place of `range(start, stop)`."""
    return range(seed(start), seed(stop))
