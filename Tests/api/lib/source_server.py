"""A private PostgreSQL server that can publish. FS_POSTGRES selects the directory of its programs."""

import os
import shutil

import psycopg

from postgres_server import PostgresServer

PASSWORD = "correct-horse-battery"
SETTINGS = {"unix_socket_directories": "", "wal_level": "logical", "password_encryption": "scram-sha-256", "fsync": False, "jit": False, "timezone": "UTC"}


class SourceServer(PostgresServer):
    """A running server that listens on loopback, and requires SCRAM. Unless `tls` is false, it also requires TLS, with a self-signed `certificate`."""

    def __init__(self, add_cleanup, port, tls=True, settings=None, programs=None):
        super().__init__(add_cleanup, port, {**SETTINGS, "ssl": tls, **(settings or {})}, programs or os.environ.get("FS_POSTGRES"),
                         authentication="scram-sha-256", password=PASSWORD)
        self.certificate = self.directory / "data/server.crt"
        self.run(shutil.which("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=127.0.0.1",
                 "-keyout", "data/server.key", "-out", self.certificate)
        (self.directory / "data/pg_hba.conf").write_text(f"{'hostssl' if tls else 'host'} all all 127.0.0.1/32 scram-sha-256\n")
        self.start()

    def connect(self, database="postgres", **settings):
        return psycopg.connect(self.connection_string(database), autocommit=True, **settings)

    def pgbench(self, database, *arguments):
        self.run("pgbench", *arguments, self.connection_string(database))
