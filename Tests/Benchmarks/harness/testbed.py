"""The directory and the processes of one comparison."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile

from .failures import Failed, Missing
from .machine import Processes


def say(text):
    """Prints a message about progress. Only results go to standard output."""
    print(text, file=sys.stderr, flush=True)


def require(program, remedy):
    """Returns the absolute path of a program. Raises `Missing`, with the command that provides it."""
    path = shutil.which(program)
    if not path:
        raise Missing(f"{program} is missing: {remedy}")
    return os.path.abspath(path)


def output_of(*command, seconds=3600, **options):
    """Runs a program, and returns its standard output. Raises `Failed` if it fails."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=seconds, check=False, **options)
    if done.returncode != 0:
        raise Failed(f"{command[0]}: {done.stderr[:2000]}{done.stdout[-2000:]}")
    return done.stdout


class Testbed(contextlib.ExitStack):
    """Use it in a `with` statement, at whose end all its servers are stopped, and `directory` is removed."""

    def __init__(self, options):
        super().__init__()
        self.directory = self.enter_context(tempfile.TemporaryDirectory(prefix="filestore-benchmark-", dir=options.directory))
        # PostgreSQL may run as another user.
        os.chmod(self.directory, 0o711)
        self.processes = Processes()
        self.callback(self.processes.stop_all)

    def new_directory(self, name):
        """Returns an empty private directory."""
        return tempfile.mkdtemp(prefix=f"{name}-", dir=self.directory)
