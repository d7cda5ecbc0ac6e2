"""Command line, databases and comparisons that the application scenarios share."""

import argparse
import difflib
import pprint
import subprocess

import psycopg
from psycopg.conninfo import make_conninfo


def parse_options(description):
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--server", required=True, help="libpq connection string of the server under test")
    parser.add_argument("--reference", required=True, help="libpq connection string of PostgreSQL 15 (locale C.UTF-8, time zone UTC)")
    return parser.parse_args()


def step(name):
    print(name, flush=True)


class Cursor(psycopg.Cursor):
    """A cursor whose errors name the failing statement."""

    def execute(self, query, *arguments, **options):
        try:
            return super().execute(query, *arguments, **options)
        except psycopg.Error as error:
            error.add_note(f"SQLSTATE {error.sqlstate} in: {query}")
            raise


def connect(settings):
    return psycopg.connect(settings, autocommit=True, cursor_factory=Cursor)


def create_database(settings, name):
    """Replaces a database with an empty one, and returns its connection string. The database remains afterwards, for inspection."""
    with connect(settings) as connection:
        connection.execute(f"drop database if exists {name}")
        connection.execute(f"create database {name}")
    return make_conninfo(settings, dbname=name)


def run(name, command, **options):
    """Runs a program that must succeed, and returns its output. `name` is shown because the command may contain a password."""
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{name} exited with {done.returncode}:\n{done.stdout[-2000:]}\n{done.stderr}"
    return done.stdout


def check_equal(what, actual, expected):
    if actual != expected:
        texts = (value if isinstance(value, str) else pprint.pformat(value, width=140) for value in (expected, actual))
        difference = difflib.unified_diff(*(text.splitlines() for text in texts), "expected", "actual", lineterm="")
        raise AssertionError("\n".join([f"unexpected {what}:", *difference]))
