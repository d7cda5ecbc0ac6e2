"""The virtualenv with the pinned PyPI packages of a test suite's requirements.txt, shared by all tests of that suite."""

import fcntl
import functools
import pathlib
import subprocess
import sys

TESTS = pathlib.Path(__file__).resolve().parents[2]


@functools.cache
def programs(suite="api"):
    """Returns the virtualenv's bin directory, after installing the packages if they are missing or the pins have changed."""
    virtualenv = TESTS.parent / f".build/{suite}-venv"
    wanted = TESTS / suite / "requirements.txt"
    installed = virtualenv / wanted.name
    virtualenv.parent.mkdir(parents=True, exist_ok=True)
    with open(virtualenv.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists() or installed.read_text() != wanted.read_text():
            subprocess.run([sys.executable, "-m", "venv", "--clear", virtualenv], check=True)
            subprocess.run([virtualenv / "bin/pip", "install", "--quiet", "--no-deps", "--no-compile", "-r", wanted], check=True)
            installed.write_text(wanted.read_text())
    return virtualenv / "bin"
