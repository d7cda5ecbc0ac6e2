"""Runs PostgreSQL's common tools, unmodified and over TLS, and compares their results with those on PostgreSQL."""

import contextlib
import os
import pty
import re
import select
import sqlite3
import subprocess
import tempfile
import termios
import unittest
import urllib.parse
from pathlib import Path

import postgres
import psycopg
import pypi
import reference
from cluster import Cluster, free_ports

FILES = Path(__file__).with_name("tools")
ROLES = """
    create role staff;
    create role keeper login password 'secret' in role staff valid until '2999-01-01';
    comment on role keeper is 'Feeds the animals';
    alter role keeper set search_path = public, "Other";
    alter role keeper set work_mem = '8MB'"""
# The output of these commands of psql is the same as on PostgreSQL.
SAME_COMMANDS = r"""\d; \d+ owner; \d+ pet; \d+ history; \d+ address; \d+ pet_weight; \d owners; \d owner_id_seq; \da; \dc; \dd; \dD+; \ddp; \dE+;
    \des+; \det+; \deu+; \dew+; \df; \df+ doubled; \dfp; \dft; \dfn doubled integer; \dF+ words; \dFd+ stems; \dg+ keeper; \di; \dl+; \dm+;
    \dn+; \do; \dO+; \dp; \dP+; \drds; \dRp; \dRp+; \dRs+; \ds; \dt; \dT+; \du staff; \dv+; \dX; \dy+; \l tools; \sf pets_of; \sf+ feed; \z pet"""
# These describe the installation, or show sizes. Each has a pattern that its output must contain.
OTHER_COMMANDS = {
    r"\d+": r"pet .* \d+ (bytes|kB)", r"\dt+": "cache .* unlogged", r"\di+": r"pet_terms .* gin .* \d+ (bytes|kB)", r"\ds+": "pet_id_seq",
    r"\dS+": "pg_class", r"\d+ pg_class": "relname", r"\d+ owners": "INSTEAD OF", r"\daS": "sum", r"\dA+": "btree", r"\dAc+": "text_ops",
    r"\dAf+": "gin", r"\dAo+ gin": "@>", r"\dAp+": "List", r"\db+": "pg_default", r"\dcS+": "List", r"\dconfig": "List",
    r"\dconfig+ work*": "work_mem", r"\dC+": "bigint", r"\dfS+ lower": "text", r"\dfwS": "rank", r"\dF": "english", r"\dFd": "english_stem",
    r"\dFp+": "asciiword", r"\dFt+": "snowball", r"\dL+": "plpgsql", r"\doS+ ||": "text", r"\dOS+": "POSIX", r"\dTS+": "integer",
    r"\duS+": "pg_monitor", r"\dx": "citext", r"\dx+": "function extensions.similarity", r"\l+": r"tools .* \d+ (bytes|kB)",
    r"\sv owners": "CREATE OR REPLACE VIEW", r"\conninfo": "tools", r"\encoding": "UTF8", r"select * from pet \gdesc": "citext",
}
# These statements use each kind of object.
PROBE = """
    begin;
    call feed(1);
    insert into owners values (9, 'Eve');
    insert into owner (id, name) values (100, 'Max');
    insert into pet (id, weight, notes) overriding system value values (100, 2, 'Runs');
    delete from pet where id = 2;
    set constraints all immediate;
    select * from pet where terms @@ to_tsquery('english', 'run') order by id;
    select id from pet where notes like '%mice%';
    select *, total(1, 2), first_of(array['a']), successor(1), to_tsvector('words', 'Häuser') from pets_of(1);
    select * from owner order by id;
    select * from history order by event, (previous).id;
    rollback"""


class Server:
    """One database of FileStore or PostgreSQL."""

    def __init__(self, settings):
        self.settings = settings

    def run(self, *command, data=None):
        variables = {"PG" + name.replace("dbname", "database").upper(): str(value) for name, value in self.settings.items()}
        done = subprocess.run(command, env={**os.environ, **variables}, input=data, capture_output=True, text=True, timeout=600)
        assert done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout[-2000:]}\n{done.stderr[-3000:]}"
        return re.sub(r"(?m)^\\(un)?restrict .*$", "", done.stdout)

    def psql(self, script):
        return self.run("psql", "--no-psqlrc", "--quiet", "--echo-errors", "--set=ON_ERROR_STOP=1", data=script)

    def create(self, name, options=""):
        self.psql(f"create database {name} {options}")
        return Server({**self.settings, "dbname": name})

    def uri(self, **options):
        address = "postgresql://{user}:{password}@{host}:{port}/{dbname}".format_map({"password": "unused", **self.settings})
        return address + ("?" + urllib.parse.urlencode(options) if "sslmode" in self.settings else "")


class Tools(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("tools", ports=free_ports(1))
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start(1)
        cls.cluster.wait_ready(1)
        cls.home = Server(postgres.settings(cls.cluster))
        cls.server = cls.populate(cls.home)
        cls.original = cls.populate(Server(psycopg.conninfo.conninfo_to_dict(reference.start(cls.addClassCleanup, free_ports(1)[0]))))

    @staticmethod
    def populate(home):
        home.psql(ROLES)
        database = home.create("tools")
        database.psql((FILES / "objects.sql").read_text())
        database.psql("alter database tools set lock_timeout = '5min'; alter role keeper in database tools set app.zone = 'north';"
                      "comment on database tools is 'A zoo'")
        return database

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def assert_same_output(self, *command):
        self.assertEqual(self.server.run(*command), self.original.run(*command))

    def assert_is_copy(self, copy):
        """Checks that a database behaves like the original, and that its dump gives PostgreSQL the original's schema."""
        self.assertEqual(copy.psql(PROBE), self.original.psql(PROBE))
        returned = self.original.create(copy.settings["dbname"] + "_returned")
        returned.psql(copy.run("pg_dump"))
        self.assertEqual(returned.run("pg_dump", "--schema-only"), self.original.run("pg_dump", "--schema-only"))
        self.assertEqual(returned.psql(PROBE), self.original.psql(PROBE))

    def test_psql_describes_everything(self):
        for command in map(str.strip, SAME_COMMANDS.split(";")):
            with self.subTest(command):
                self.assertEqual(self.server.psql(command), self.original.psql(command))
        for command, pattern in OTHER_COMMANDS.items():
            with self.subTest(command):
                self.assertRegex(self.server.psql(command), pattern)

    def test_every_kind_of_object_makes_a_round_trip(self):
        loaded = self.home.create("loaded")
        loaded.psql(self.original.run("pg_dump"))
        self.assert_is_copy(loaded)

    def test_parallel_dump_and_restore(self):
        self.server.run("pg_dump", "-Fd", "-j", "2", "-f", self.directory / "dump")
        restored = self.home.create("restored")
        restored.run("pg_restore", "--exit-on-error", "-j", "2", "-d", "restored", self.directory / "dump")
        self.assert_is_copy(restored)

    def test_a_template_passes_on_every_kind_of_object(self):
        self.assert_is_copy(self.home.create("cloned", "template tools"))

    def test_roles_and_properties_of_databases_are_dumped(self):
        def statements(server):
            text = server.run("pg_dumpall", "-g") + server.run("pg_dump", "--create", "--schema-only")
            text = re.sub(r"SCRAM-SHA-256\$[^']+", "verifier", text)
            return re.findall(r"(?m)^(?:.* ROLE (?:keeper|staff)|GRANT staff|\w.* DATABASE tools).*$", text)

        self.assertGreater(len(statements(self.original)), 10)
        self.assertEqual(statements(self.server), statements(self.original))

    def test_jdbc_metadata(self):
        self.assert_same_output("java", "-cp", "/usr/share/java/postgresql.jar", FILES / "Metadata.java")

    def test_perl_metadata(self):
        self.assert_same_output("perl", FILES / "metadata.pl")

    def test_adbc(self):
        self.assert_same_output(pypi.programs("sql") / "python", FILES / "arrow.py")

    def test_adbc_statistics(self):
        databases = [home.create("measured") for home in (self.home, self.original)]
        for database in databases:
            database.psql("""create table item as select n as id, n % 4 * 1.0::float8 as part, nullif(repeat('x', n % 3 * 5), '') as note
                from generate_series(1, 300) n; analyze item""")
        found, expected = (database.run(pypi.programs("sql") / "python", FILES / "arrow_statistics.py") for database in databases)
        self.assertEqual(found, expected)
        self.assertEqual(len(found.splitlines()), 10)

    def test_migra_finds_the_same_differences(self):
        scripts = []
        for server in self.server, self.original:
            uris = (each.uri(sslmode="require") for each in (server.create("unmigrated"), server))
            done = subprocess.run([pypi.programs("sql") / "migra", "--unsafe", "--with-privileges", *uris], capture_output=True, text=True)
            # This status means that there are differences.
            self.assertEqual(done.returncode, 2, done.stderr)
            scripts.append(done.stdout)
        self.assertEqual(*scripts)

    def test_pg_activity_shows_a_blocked_statement(self):
        holder, waiter = (self.enterContext(contextlib.closing(psycopg.connect(**self.server.settings))) for _ in range(2))
        holder.execute("update owner set mood = mood")
        waiter.pgconn.send_query(b"select from owner for update")
        terminal, device = pty.openpty()
        self.addCleanup(os.close, terminal)
        termios.tcsetwinsize(device, (40, 250))
        tool = subprocess.Popen(
            [pypi.programs("sql") / "pg_activity", "--refresh", "0.5", "--hide-queries-in-logs", "--db-size", "--tempfiles", "--walreceiver",
             self.server.uri(sslmode="require")],
            stdin=device, stdout=device, stderr=device, env={**os.environ, "TERM": "xterm"})
        os.close(device)
        self.addCleanup(tool.wait)
        self.addCleanup(tool.kill)
        screens = {b"1": r"\d+ temp files.*RUNNING QUERIES.*select from owner", b"2": "WAITING QUERIES.*select from owner",
                   b"3": "BLOCKING QUERIES.*update owner"}
        for key, pattern in screens.items():
            output = bytearray()

            def is_shown():
                # The tool discards the keys that it gets while it asks the terminal for its features.
                if tool.poll() is None:
                    os.write(terminal, key)
                while select.select([terminal], [], [], 0.1)[0]:
                    try:
                        output.extend(os.read(terminal, 1 << 16))
                    except OSError as error:
                        raise RuntimeError(f"pg_activity has ended:\n{output[-3000:].decode(errors='replace')}") from error
                return re.search(pattern, re.sub(r"\x1b[\[(][0-9;?]*[a-zA-Z]", "", output.decode(errors="replace")), re.DOTALL)

            self.cluster.wait(is_shown, f"pg_activity shows {pattern}")

    def test_pgloader_migrates_from_sqlite(self):
        source = self.directory / "source.db"
        with contextlib.closing(sqlite3.connect(source)) as connection:
            connection.executescript("""
                create table artist (id integer primary key autoincrement, name text not null, photo blob);
                create table album (id integer primary key, artist integer references artist (id), price real default 1.5);
                create index album_artist on album (artist);
                insert into artist values (1, 'Björk', x'00ff'), (7, 'Can', null);
                insert into album values (1, 7, 9.5)""")
        results = []
        for home in (self.server, self.original):
            target = home.create("migrated")
            output = target.run("env", "-u", "PGSSLMODE", "SSL_CERT_FILE=" + self.home.settings["sslrootcert"],
                                "pgloader", "--root-dir", self.directory, source, target.uri(sslmode="require"))
            self.assertNotRegex(output, "ERROR|FATAL")
            rows = target.psql("insert into artist (name) values ('New'); table artist order by id; table album;\n\\d artist\n\\d album")
            results.append(re.sub(r"idx_\d+", "idx", rows))
        self.assertEqual(*results)

    def test_pgcopydb_clones_a_database(self):
        target = self.home.create("copied")
        Server({}).run("pgcopydb", "clone", "--dir", self.directory / "work", "--table-jobs", "2", "--index-jobs", "2",
                       "--source", self.original.uri(), "--target", target.uri(sslmode="require"))
        # pgcopydb creates indexes by itself, and omits this.
        target.psql("alter table pet cluster on pet_weight")
        self.assert_is_copy(target)

    def test_pgbouncer_looks_up_passwords(self):
        port = free_ports(1)[0]
        self.home.psql("create role pooler superuser login password 'pool'")
        self.directory.chmod(0o755)
        (self.directory / "users").write_text('"pooler" "pool"\n')
        (self.directory / "pool.ini").write_text("\n".join([
            "[databases]", f"tools = host=127.0.0.1 port={self.server.settings['port']}",
            "[pgbouncer]", "listen_addr = 127.0.0.1", f"listen_port = {port}", "unix_socket_dir =", "pool_mode = transaction",
            "auth_type = scram-sha-256", "auth_user = pooler", "auth_file = users", "server_tls_sslmode = require", ""]))
        # pgbouncer refuses to run as root.
        pool = subprocess.Popen(["/usr/sbin/pgbouncer", "--quiet", "pool.ini"], cwd=self.directory, user="nobody" if os.getuid() == 0 else None)
        self.addCleanup(pool.wait)
        self.addCleanup(pool.terminate)
        self.cluster.wait(lambda: subprocess.run(["pg_isready", "-q", "-h", "127.0.0.1", "-p", str(port)]).returncode == 0, "pgbouncer listens")
        settings = {"host": "127.0.0.1", "port": port, "user": "keeper", "dbname": "tools"}
        with psycopg.connect(password="secret", **settings) as connection:
            row = connection.execute("select current_user, current_setting('app.zone'), count(*) from pet").fetchone()
        self.assertEqual(row, ("keeper", "north", 2))
        with self.assertRaisesRegex(psycopg.OperationalError, "authentication failed"):
            psycopg.connect(password="wrong", **settings)
