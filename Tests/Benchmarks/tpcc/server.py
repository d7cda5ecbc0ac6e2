"""Runs SQL through psql, and reads the SQL files of this folder."""

import dataclasses
import pathlib
import re
import subprocess


class Failure(Exception):
    """A statement or a client has failed, or the database is wrong."""


@dataclasses.dataclass(frozen=True)
class Server:
    """One node. `url` is a connection string of libpq, and `environment` is that of psql and pgbench."""

    url: str
    environment: dict

    def sql(self, script):
        """Runs a script of psql, and returns its rows, one on each line. Raises `Failure` at the first error."""
        done = subprocess.run(["psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1", self.url],
                              env=self.environment, input=script, capture_output=True, text=True, timeout=3600, check=False)
        if done.returncode != 0:
            raise Failure(f"psql: {done.stderr[-2000:]}")
        return done.stdout


def sections(file_name):
    """Returns the text after each line `-- section: NAME` of a file, by name."""
    parts = re.split(r"^-- section: (.+)\n", pathlib.Path(__file__).with_name(file_name).read_text(encoding="utf-8"), flags=re.M)
    return dict(zip(parts[1::2], parts[2::2]))
