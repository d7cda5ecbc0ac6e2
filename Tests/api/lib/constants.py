"""Runs the nodes of tests with random constants (Docs/Internals/Constants.md).

FS_CONSTANTS has a seed and overrides, as in `7,batch-rows=default`. `Cluster` passes it to its nodes as FS_TEST_CONSTANTS. A node that a test
starts in another way does not get it, because that node would refuse to start outside a cluster for tests.
"""

import os
import pathlib

VARIABLE = "FS_TEST_CONSTANTS"


def environment(cluster_path, settings):
    """Returns the variables for a node whose test has chosen `settings`. If they need it, the cluster is first marked as one for tests."""
    chosen = os.environ.get("FS_CONSTANTS")
    variables = {**os.environ, **({VARIABLE: chosen} if chosen else {}), **settings}
    if variables.get(VARIABLE) or variables.get("FS_TEST_STALE_CATALOG"):
        pathlib.Path(cluster_path, "ca/for-tests").touch()
    return variables
