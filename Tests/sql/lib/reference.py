"""A private PostgreSQL server to compare with."""

import glob
import os
import shutil
import subprocess
import tempfile
from pathlib import Path


def programs_of(version):
    """Returns the directory with the programs of a version, which may have to be installed first."""
    return subprocess.check_output([Path(__file__).with_name("postgres-programs"), str(version)], text=True).strip()


def require_wal2json():
    """Installs Debian's package of that plugin for the server that `start` uses by default."""
    home = Path(max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).parents[1]
    if (home / "lib/wal2json.so").exists():
        return
    package = f"postgresql-{home.name}-wal2json"
    assert os.getuid() == 0, f"Missing package. As root: apt-get install --no-install-recommends {package}"
    subprocess.run(
        ["apt-get", "-o", "DPkg::Lock::Timeout=300", "install", "-y", "-qq", "--no-install-recommends", package],
        env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"}, check=True, stdout=subprocess.DEVNULL)


def start(add_cleanup, port=None, options="", programs=None):
    """Starts a server that listens only on a Unix socket, or on a port of the loopback interface, and returns its connection string.

    Its superuser has the same name as FileStore's, because results contain that name.
    """
    programs = programs or os.path.dirname(max(glob.glob("/usr/lib/postgresql/*/bin/initdb")))
    directory = tempfile.mkdtemp(prefix="filestore-postgres-")
    add_cleanup(shutil.rmtree, directory)
    # PostgreSQL refuses to run as root.
    user = "postgres" if os.getuid() == 0 else None
    if user:
        shutil.chown(directory, user)

    def run(program, *arguments):
        subprocess.run([f"{programs}/{program}", "-D", "data", *arguments], user=user, cwd=directory, check=True, stdout=subprocess.DEVNULL)

    run("initdb", "--locale=C.UTF-8", "--auth=trust", "--username=admin", "--no-sync")
    address = f"127.0.0.1 -p {port}" if port else ""
    run("pg_ctl", "start", "-l", "log", "-o", f"-c listen_addresses={address} -k {directory} -c timezone=UTC -c fsync=off -c jit=off {options}")
    add_cleanup(run, "pg_ctl", "stop", "-m", "immediate")
    return (f"host=127.0.0.1 port={port}" if port else f"host={directory}") + " user=admin dbname=postgres"
