"""Runs the nodes of tests with random constants (Docs/Internals/Constants.md).

FS_CONSTANTS has a seed and overrides, as in `7,batch-rows=default`. `Cluster` passes it to its nodes as FS_TEST_CONSTANTS. A node that a test
starts in another way does not get it, because that node would refuse to start outside a cluster for tests.
"""

import os
import pathlib
import subprocess

VARIABLE = "FS_TEST_CONSTANTS"
GROUPS = ("plans", "execution", "storage")


def chosen():
    """Returns the constants of this run, or an empty string."""
    return os.environ.get("FS_CONSTANTS", "")


def command_prefix():
    """Returns what precedes a shell command that is to repeat this run."""
    return f"FS_CONSTANTS={chosen()} " if chosen() else ""


def keep_defaults(groups):
    """Makes the nodes that this process starts from now on keep the defaults of these groups."""
    if chosen():
        os.environ["FS_CONSTANTS"] = ",".join([chosen(), *(f"{group}=default" for group in sorted(groups))])


def environment(cluster_path, settings):
    """Returns the variables for a node whose test has chosen `settings`. If they need it, the cluster is first marked as one for tests."""
    variables = {**os.environ, **({VARIABLE: chosen()} if chosen() else {}), **settings}
    if variables.get(VARIABLE) or variables.get("FS_TEST_STALE_CATALOG") or variables.get("FS_TEST_TRAFFIC_SECONDS"):
        pathlib.Path(cluster_path, "ca/for-tests").touch()
    return variables


def drawn(cluster_path, text):
    """Returns the items `NAME=NUMBER` that a node of this cluster makes of a seed and overrides. Raises `ValueError` if it rejects them."""
    command = [os.environ["FILESTORED"], "--check", "--config", f"{cluster_path}/n1/config.yaml"]
    done = subprocess.run(command, env=environment(cluster_path, {VARIABLE: text}), capture_output=True, text=True, timeout=120)
    if done.returncode != 0:
        raise ValueError(done.stderr.strip())
    _, found, items = done.stdout.partition("# test constants: ")
    return items.strip().split(",") if found else []


def narrow(items, fails):
    """Returns a part of `items` for which `fails` is still true, and from which no single item can be left out."""
    size = len(items)
    while size > 1 and len(items) > 1:
        size = (size + 1) // 2
        start = 0
        while start < len(items):
            rest = items[:start] + items[start + size:]
            if rest and fails(rest):
                items = rest
            else:
                start += size
    return items
