"""A private PostgreSQL server to compare with."""

import os
import shlex
import subprocess
from pathlib import Path

from postgres_server import DEBIAN_PROGRAMS, PostgresServer


def programs_of(version):
    """Returns the directory with the programs of a version, which may have to be installed first."""
    return subprocess.check_output([Path(__file__).with_name("postgres-programs"), str(version)], text=True).strip()


def require_wal2json():
    """Installs Debian's package of that plugin for the server that `start` uses by default."""
    home = Path(DEBIAN_PROGRAMS).parent
    if (home / "lib/wal2json.so").exists():
        return
    package = f"postgresql-{home.name}-wal2json"
    assert os.getuid() == 0, f"Missing package. As root: apt-get install --no-install-recommends {package}"
    subprocess.run(
        ["apt-get", "-o", "DPkg::Lock::Timeout=300", "install", "-y", "-qq", "--no-install-recommends", package],
        env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"}, check=True, stdout=subprocess.DEVNULL)


def start(add_cleanup, port=None, options="", programs=None):
    """Starts a server that listens only on a Unix socket, or on a port of the loopback interface, and returns its connection string."""
    server = PostgresServer(add_cleanup, port, {"timezone": "UTC", "fsync": False, "jit": False}, programs, arguments=shlex.split(options))
    server.start()
    return server.connection_string()
