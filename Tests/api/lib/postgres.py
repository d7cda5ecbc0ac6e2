"""Helpers for connecting PostgreSQL clients to a test cluster."""

import os
import subprocess

import psycopg


def settings(cluster, node=1, **changes):
    """Returns libpq's connection parameters for one node."""
    return {**cluster.sql_settings(node), **changes}


def connection_string(cluster, node=1):
    return psycopg.conninfo.make_conninfo(**settings(cluster, node))


def connect(cluster, node=1, **changes):
    return psycopg.connect(autocommit=True, **settings(cluster, node, **changes))


def environment(cluster, node=1):
    """Returns the environment in which libpq's programs connect to one node."""
    return {**os.environ, **cluster.sql_environment(node)}


def run(cluster, *command, node=1, data=None, timeout=900):
    """Runs a program such as psql, and returns its output. Raises `AssertionError` if it fails."""
    done = subprocess.run(command, env=environment(cluster, node), input=data, capture_output=True, text=True, timeout=timeout)
    assert done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
    return done.stdout
