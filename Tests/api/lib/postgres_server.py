"""Private PostgreSQL servers, for all tests and measurements."""

import contextlib
import glob
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

from cluster import NotReady, libpq_variables

DEBIAN_PROGRAMS = max((os.path.dirname(path) for path in glob.glob("/usr/lib/postgresql/*/bin/initdb")), default=None)
# PostgreSQL refuses to run as root, so root runs it as the user of Debian's package, or as nobody if that is not installed.
USER = None if os.getuid() != 0 else "postgres" if DEBIAN_PROGRAMS else "nobody"
STOP_SIGNALS = {"fast": signal.SIGINT, "immediate": signal.SIGQUIT}
WAIT_SECONDS = 120


class PostgresServer:
    """A server that has been created, but not started. Its superuser has the same name as FileStore's, because results contain that name.

    port             on the loopback interface. Without one, the server listens only on a Unix socket
    settings         by name, for postgresql.conf
    programs         the directory of PostgreSQL's programs, by default that of the newest Debian package
    authentication   a method of pg_hba.conf. All but `trust` need a `password`
    primary          another running server, of which this one becomes a standby
    arguments        further arguments of the server
    launcher         a command that executes the server. By default it gets a session of its own, as with pg_ctl
    directory        an existing directory that the caller removes. A database that is already in it is used again
    """

    def __init__(self, add_cleanup, port=None, settings=None, programs=None, *, authentication="trust", password=None, locale="C.UTF-8",
                 primary=None, arguments=(), launcher=("setsid",), directory=None):
        self.programs = programs or DEBIAN_PROGRAMS
        if not self.programs:
            raise FileNotFoundError("PostgreSQL is missing: apt-get install postgresql")
        self.port = port
        self.password = password
        self.arguments = arguments
        self.launcher = launcher
        self.process = None
        if directory is None:
            directory = tempfile.mkdtemp(prefix="filestore-postgres-")
            add_cleanup(shutil.rmtree, directory)
        self.directory = pathlib.Path(directory)
        self.log = self.directory / "log"
        if USER:
            shutil.chown(self.directory, USER)
        add_cleanup(self.stop, "immediate")

        address = {"listen_addresses": "127.0.0.1", "port": port} if port else {"listen_addresses": ""}
        settings = {**address, "unix_socket_directories": self.directory, **(settings or {})}
        if primary:
            self.run("pg_basebackup", "--dbname", primary.connection_string(), "--pgdata=data", "--write-recovery-conf", "--checkpoint=fast")
        elif not (self.directory / "data").exists():
            self._create(authentication, locale, is_durable=settings.get("fsync", True))
        with open(self.directory / "data/postgresql.conf", "a", encoding="utf-8") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())

    def _create(self, authentication, locale, is_durable):
        options = [f"--locale={locale}", f"--auth={authentication}", "--username=admin"]
        if self.password:
            (self.directory / "password").write_text(self.password)
            (self.directory / "password").chmod(0o644)
            options.append("--pwfile=password")
        if not is_durable:
            options.append("--no-sync")
        self.run("initdb", *options, "data")

    def _process_options(self):
        return {"user": USER, "cwd": self.directory, "env": {**os.environ, "HOME": str(self.directory)}, "stdin": subprocess.DEVNULL}

    def run(self, program, *arguments):
        """Runs one of PostgreSQL's programs, or one with an absolute path, as the server's user and in its directory.

        Returns its output. Raises `SubprocessError` if it fails.
        """
        done = subprocess.run([os.path.join(self.programs, program), *arguments], capture_output=True, text=True, check=False, **self._process_options())
        if done.returncode != 0:
            raise subprocess.SubprocessError(f"{program} exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    def start(self):
        """Returns once the server accepts connections. Raises `NotReady`, with the end of its log, if it exits or takes too long."""
        assert self.process is None, "the server is already running"
        command = [*self.launcher, os.path.join(self.programs, "postgres"), "-D", "data", *self.arguments]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, **self._process_options())
        deadline = time.monotonic() + WAIT_SECONDS
        while not self._is_ready():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise NotReady(f"PostgreSQL did not start. Its log:\n{self.log.read_text(errors='replace')[-2000:]}")
            time.sleep(0.02)

    def _is_ready(self):
        """Reads the server's process ID and status from its lock file, as pg_ctl does."""
        lines = []
        with contextlib.suppress(FileNotFoundError):
            lines = (self.directory / "data/postmaster.pid").read_text().splitlines()
        return len(lines) >= 8 and lines[0] == str(self.process.pid) and lines[7].strip() == "ready"

    def stop(self, mode):
        """Stops the server if it is running. The mode `immediate` is a crash, and `fast` is a clean shutdown."""
        if self.process:
            self.process.send_signal(STOP_SIGNALS[mode])
            self.process.wait(WAIT_SECONDS)
            self.process = None

    def sql_settings(self, database="postgres"):
        """Returns libpq's connection parameters."""
        address = {"host": "127.0.0.1", "port": self.port} if self.port else {"host": self.directory}
        return {**address, "dbname": database, "user": "admin", **({"password": self.password} if self.password else {})}

    def connection_string(self, database="postgres"):
        return " ".join(f"{name}={value}" for name, value in self.sql_settings(database).items())

    def sql_environment(self):
        """Returns an environment with only PATH and the variables with which libpq's programs connect."""
        return {"PATH": os.environ["PATH"], **libpq_variables(self.sql_settings())}
