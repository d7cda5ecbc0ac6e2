"""A private PostgreSQL server that can publish. FS_POSTGRES selects the directory of its programs."""

import glob
import os
import pathlib
import shutil
import subprocess
import tempfile

import psycopg

PASSWORD = "correct-horse-battery"


class SourceServer:
    """It listens on loopback, and requires SCRAM. Unless `tls` is false, it also requires TLS, with a self-signed `certificate`."""

    def __init__(self, add_cleanup, port, tls=True, settings=None, programs=None):
        self.programs = programs or os.environ.get("FS_POSTGRES") or os.path.dirname(max(glob.glob("/usr/lib/postgresql/*/bin/initdb")))
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="filestore-source-"))
        add_cleanup(shutil.rmtree, self.directory)
        self.port = port
        self.certificate = self.directory / "data/server.crt"
        # PostgreSQL refuses to run as root.
        self.user = "postgres" if os.getuid() == 0 else None
        if self.user:
            shutil.chown(self.directory, self.user)
        (self.directory / "password").write_text(PASSWORD)
        self._run(f"{self.programs}/initdb", "--locale=C.UTF-8", "--auth=scram-sha-256", "--username=admin", "--pwfile=password", "--no-sync", "data")
        self._run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=127.0.0.1",
                  "-keyout", "data/server.key", "-out", self.certificate)
        (self.directory / "data/pg_hba.conf").write_text(f"{'hostssl' if tls else 'host'} all all 127.0.0.1/32 scram-sha-256\n")
        settings = {"listen_addresses": "127.0.0.1", "port": self.port, "unix_socket_directories": "", "wal_level": "logical",
                    "password_encryption": "scram-sha-256", "ssl": tls, "fsync": False, "jit": False, "timezone": "UTC", **(settings or {})}
        (self.directory / "data/postgresql.auto.conf").write_text("".join(f"{name} = '{value}'\n" for name, value in settings.items()))
        self.start()
        add_cleanup(self.stop, "immediate")

    def _run(self, *command):
        done = subprocess.run(command, user=self.user, cwd=self.directory, env={**os.environ, "HOME": str(self.directory)},
                              capture_output=True, text=True)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"

    def start(self):
        self._run(f"{self.programs}/pg_ctl", "-D", "data", "-l", "log", "start")

    def stop(self, mode):
        """The mode `immediate` is a crash."""
        self._run(f"{self.programs}/pg_ctl", "-D", "data", "-m", mode, "stop")

    def connection_string(self, database="postgres"):
        return f"host=127.0.0.1 port={self.port} dbname={database} user=admin password={PASSWORD}"

    def connect(self, database="postgres", **settings):
        return psycopg.connect(self.connection_string(database), autocommit=True, **settings)

    def pgbench(self, database, *arguments):
        self._run(f"{self.programs}/pgbench", *arguments, self.connection_string(database))
