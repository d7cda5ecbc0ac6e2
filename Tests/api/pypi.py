"""The virtualenv with the pinned PyPI packages of requirements.txt, shared by all tests that need one of them."""

import fcntl
import functools
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
VIRTUALENV = HERE.parents[1] / ".build/api-venv"


@functools.cache
def programs():
    """Returns the virtualenv's bin directory, after installing the packages if they are missing or the pins have changed."""
    wanted = HERE / "requirements.txt"
    installed = VIRTUALENV / wanted.name
    VIRTUALENV.parent.mkdir(exist_ok=True)
    with open(VIRTUALENV.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists() or installed.read_text() != wanted.read_text():
            subprocess.run([sys.executable, "-m", "venv", "--clear", VIRTUALENV], check=True)
            subprocess.run([VIRTUALENV / "bin/pip", "install", "--quiet", "--no-deps", "--no-compile", "-r", wanted], check=True)
            installed.write_text(wanted.read_text())
    return VIRTUALENV / "bin"
