"""One role cannot exhaust a pool. In each test, the role `greedy` takes all that it can. Another role's call then succeeds, the
warnings name the greedy role, a backup runs, and an administrator locks the role out."""

import concurrent.futures
import json
import os
import subprocess
import unittest

import psycopg

import frames
import postgres
from client import Connections
from cluster import FSCLUSTER, Cluster, free_ports

# The longest timeout of a request. A blocked call keeps its unit for this long.
PATIENT = {"fs-timeout-ms": "120000"}
# The first byte of a header block with the status 200 (RFC 7541, appendix A).
STATUS_OK = b"\x88"
# A trigger that runs for as long as a test holds the advisory lock 1. Unlike a wait for the lock, it ignores `lock_timeout`.
STALL = """create function stall() returns trigger language plpgsql as $$ begin
    perform nextval('public.stalls');
    while not pg_try_advisory_xact_lock_shared(1) loop perform pg_sleep(0.2); end loop;
    return old; end $$"""


class PoolCase(unittest.TestCase):
    """Each test has a node with one lane, so that all of its connections use the same pools."""

    settings = {}

    def setUp(self):
        self.cluster = Cluster("pools", ports=free_ports(1))
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings[1] = {"FILESTORED_CORES": "1", "FILESTORED_MEMORY": "512MiB", "FILESTORED_AUTO_ANALYZE": "off",
                                    "FILESTORED_TRANSACTION_IDLE_TIMEOUT": "10m", **self.settings}
        self.cluster.start(1)
        self.cluster.wait_ready(1)
        self.connections = Connections(self.cluster)
        self.addCleanup(self.connections.close)
        self.tokens = {user: self.cluster.make_token(user) for user in ("admin", "greedy", "modest")}
        self.admin = self.login("admin")
        self.admin.execute("""create user greedy in role fs_changes; create user modest in role fs_changes;
            grant create on schema public to public""")
        self.greedy, self.modest = self.login("greedy"), self.login("modest")
        self.greedy.execute("create table hoard (k int primary key, v bigint); insert into hoard values (1, 0)")
        self.modest.execute("create table little (k int primary key, v bigint); insert into little values (1, 0)")

    def login(self, user):
        session = postgres.connect(self.cluster, user=user, password=self.tokens[user])
        self.addCleanup(session.close)
        return session

    def call(self, user, method, path, body=None, headers=None):
        fields = {"authorization": f"Bearer {self.tokens[user]}", "content-type": "application/json", "fs-timeout-ms": "20000"}
        return self.connections.request(1, method, path, None if body is None else json.dumps(body), fields | (headers or {}))

    def succeed(self, *request):
        response = self.call(*request)
        self.assertLess(response.status, 300, response.body)
        return response

    def flood(self, count, path, body):
        """Has the greedy role send POST requests, without waiting for their responses. Returns the process that sends them."""
        with open(file := f"{self.cluster.directory}/body.json", "w") as out:
            json.dump(body, out)
        load = subprocess.Popen(
            ["h2load", "-n", str(count), "-c", "3", "-m", "100", "-d", file, "-H", f"authorization: Bearer {self.tokens['greedy']}",
             "-H", "content-type: application/json", "-H", "fs-timeout-ms: 120000", self.cluster.url(1, path)], stdout=subprocess.DEVNULL)
        self.addCleanup(load.wait)
        self.addCleanup(load.kill)
        return load

    def open_streams(self, user, paths):
        """Opens streams, and grants them no window, so that none ends. Returns how many the node has accepted."""
        accepted = 0
        for start in range(0, len(paths), 100):
            part = paths[start:start + 100]
            connection = frames.Connection(self.cluster.ports[0], f"{self.cluster.path}/ca/nodes.pem", self.tokens[user])
            self.addCleanup(connection.close)
            connection.send(frames.frame(frames.SETTINGS, 0, 0, b"\0\4\0\0\0\0"),
                            *(connection.headers(1 + 2 * n, "GET", path, PATIENT.items()) for n, path in enumerate(part)))
            for _ in part:
                accepted += connection.read_until(frames.HEADERS, seconds=120)[3].startswith(STATUS_OK)
        return accepted

    def used(self, limit):
        usage = self.succeed("admin", "GET", "/v1/diagnostics").json["usage"]
        return sum(one["used"] for one in usage if one["limit"] == limit and "role" not in one)

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], capture_output=True, text=True, timeout=120)

    def check_contained(self, warning):
        """Checks what must hold while the greedy role has its share, and then locks that role out."""
        def warnings():
            return "\n".join(one["cause"] for one in self.succeed("admin", "GET", "/v1/warnings").json["warnings"])

        self.cluster.wait(lambda: warning in warnings(), f"a warning says: {warning}")
        backup = self.fscluster("backup", "create", f"{self.cluster.directory}/backup")
        self.assertEqual(backup.returncode, 0, backup.stdout + backup.stderr)
        self.login("admin").execute("alter role greedy nologin")
        self.cluster.wait(lambda: self.call("greedy", "GET", "/v1/tables").status == 403, "the role is locked out")

    def stall_deletes(self, *tables):
        """Makes deletes from the greedy role's tables run until the returned session unlocks."""
        blocker = self.login("admin")
        blocker.execute("select pg_advisory_lock(1)")
        self.greedy.execute(f"create sequence stalls; {STALL}")
        for table in tables:
            self.greedy.execute(f"create trigger stall before delete on {table} for each row execute function stall()")
        return blocker

    def value(self, query):
        return self.admin.execute(query).fetchone()[0]


class Transactions(PoolCase):
    def test_open_transactions(self):
        self.flood(10_200, "/v1/transactions", {}).wait(300)
        self.modest.execute("insert into little values (2, 0)")
        self.succeed("modest", "POST", "/v1/transactions", {})
        refused = self.call("greedy", "POST", "/v1/transactions", {})
        self.assertEqual(refused.code, "overloaded")
        self.assertIn("Role greedy has reached its share", refused.json["detail"])
        self.assertRaises(psycopg.errors.InsufficientResources, self.greedy.execute, "begin; insert into hoard values (2, 0)")
        status = " ".join(self.fscluster("status").stdout.split())
        self.assertIn("Role greedy has reached its share of 7500 open transactions", status)
        self.assertIn("fscluster users alter greedy --no-login", status)
        self.check_contained("Role greedy has reached its share of 7500 open transactions")
        self.cluster.wait(lambda: self.used("transactions") < 100, "the lockout rolls the role's transactions back")

    def test_the_connection_limit_counts_transactions_of_the_row_api(self):
        def begin():
            return self.call("greedy", "POST", "/v1/transactions", {})

        self.admin.execute("alter role greedy connection limit 1")
        self.cluster.wait(lambda: self.call("greedy", "POST", "/v1/sql", {"statement": "select"}).status == 429, "the limit applies")
        first = begin().json["id"]
        self.assertEqual(begin().code, "overloaded")
        self.succeed("greedy", "POST", f"/v1/transactions/{first}/commit")
        self.succeed("greedy", "POST", f"/v1/transactions/{begin().json['id']}/rollback")
        self.admin.execute("alter role greedy connection limit 0")
        self.cluster.wait(lambda: begin().code == "forbidden", "the role cannot begin a transaction")


class RowLocks(PoolCase):
    # The lane has 65,536 locks, and a transaction with a quarter of them would move them to the shard.
    settings = {"FILESTORED_MEMORY": "192MiB"}

    def test_row_locks(self):
        self.greedy.execute("insert into hoard select g, 0 from generate_series(2, 66000) g")
        # The last session takes ever fewer locks at a time, until it cannot get one.
        first = 1
        for count in (16_000,) * 4 + (1024, 256, 128, 64, 32, 16, 8, 4, 2, 1, 1, 1):
            session = self.login("greedy")
            session.execute("begin")
            if count <= 65_536 - self.used("locks"):
                session.execute(f"select from hoard where k >= {first} and k < {first + count} for update")
                first += count
        self.assertGreater(self.used("locks"), 65_500)
        self.modest.execute("set statement_timeout = '20s'; begin; insert into little select g, 0 from generate_series(2, 200) g")
        self.modest.execute("select from little for update; commit")
        session.execute("set statement_timeout = '500ms'")
        self.assertRaises(psycopg.OperationalError, session.execute, "select from hoard where k > 65700 for update")
        self.check_contained("of user greedy holds 16")


class Sessions(PoolCase):
    def test_sessions_of_the_row_api(self):
        self.greedy.execute("begin; update hoard set v = 1")
        self.flood(300, "/v1/tables/hoard/rows/1/increment", {"v": 1})
        self.cluster.wait(lambda: len(self.succeed("admin", "GET", "/v1/diagnostics").json["lock_waits"]) >= 100, "the calls wait")
        self.cluster.wait(lambda: self.used("transactions") >= 192, "the calls have their sessions")
        for user in ("modest", "admin"):
            self.succeed(user, "POST", "/v1/tables/little/rows/1/increment", {"v": 1})
        self.assertEqual(self.open_streams("modest", ["/v1/watch?table=little"]), 1)
        self.check_contained("Role greedy has reached its share of 192 sessions of the row API")

    def test_statements_over_http(self):
        self.admin.execute("select pg_advisory_lock(1)")
        self.flood(300, "/v1/sql", {"statement": "select pg_advisory_xact_lock_shared(1)"})
        self.cluster.wait(lambda: self.value("select count(*) from pg_stat_activity where usename = 'greedy'") > 192, "the statements run")
        self.assertEqual(self.call("greedy", "POST", "/v1/sql", {"statement": "select"}).code, "overloaded")
        self.succeed("modest", "POST", "/v1/sql", {"statement": "select"})
        self.check_contained("Role greedy has reached its share of 192 SQL statements")


class ManyConnections(PoolCase):
    settings = {"FILESTORED_CONNECTIONS": "64"}

    def send(self, count, path):
        """Has the greedy role send one request on each of some new connections, and returns those."""
        opened = [frames.Connection(self.cluster.ports[0], f"{self.cluster.path}/ca/nodes.pem", self.tokens["greedy"]) for _ in range(count)]
        for connection in opened:
            self.addCleanup(connection.close)
            connection.send(connection.headers(1, "GET", path, PATIENT.items()))
        return opened

    def test_scans(self):
        self.admin.execute("select pg_advisory_lock(1)")
        self.greedy.execute("""alter table hoard enable row level security, force row level security;
            create function wait() returns bool language plpgsql as 'begin perform pg_advisory_xact_lock_shared(1); return true; end';
            create policy slow on hoard using (wait())""")
        self.send(40, "/v1/tables/hoard/rows")
        self.cluster.wait(lambda: len(self.succeed("admin", "GET", "/v1/diagnostics").json["lock_waits"]) >= 32, "the scans run")
        self.succeed("modest", "GET", "/v1/tables/little/rows")
        self.check_contained("Role greedy has reached its share of 32 scans")

    def test_a_lockout_frees_the_connections_of_a_full_node(self):
        def read():
            return self.cluster.call("GET", "/v1/tables/little/rows/1", token=self.tokens["modest"])

        def is_full():
            self.send(1, "/v1/tables/hoard/rows/1")[0].read_until(frames.HEADERS)
            return self.used("connections") >= 64

        # The lockout would end this session, and so free one connection.
        self.greedy.close()
        self.cluster.wait(lambda: self.used("connections") == 3, "the session ends")
        self.cluster.wait(is_full, "the role has all connections", pause=0)
        self.assertEqual(read().code, "overloaded")
        self.admin.execute("alter role greedy nologin")
        self.cluster.wait(lambda: read().status == 200, "another role connects")


class Changes(PoolCase):
    def test_feeds(self):
        accepted = self.open_streams("greedy", ["/v1/changes?table=hoard"] * 130)
        self.assertEqual(self.open_streams("modest", ["/v1/changes?table=little"]), 1)
        self.assertEqual(accepted, 96)
        self.check_contained("Role greedy has reached its share of 96 change feeds")

    def test_pinned_snapshots(self):
        # A feed releases its snapshot when it has read the last page.
        self.greedy.execute("create table wide as select g k, repeat(md5(g::text), 30) v from generate_series(1, 600) g")
        self.greedy.execute("alter table wide add primary key (k)")
        accepted = self.open_streams("greedy", ["/v1/changes?table=wide&snapshot=true"] * 70)
        self.succeed("modest", "GET", "/v1/changes?table=little&snapshot=true&follow=false")
        self.assertEqual(accepted, 39)
        # Further roles use up the shared part, and leave the reserves.
        for user in ("second", "third"):
            self.admin.execute(f"create user {user} in role fs_changes; grant select on wide to {user}")
            self.tokens[user] = self.cluster.make_token(user)
            self.open_streams(user, ["/v1/changes?table=wide&snapshot=true"] * 12)
        self.assertEqual(self.used("pinned-snapshots"), 52)
        for user, attribute in (("archivist", "in role fs_backup"), ("operator", "superuser")):
            self.admin.execute(f"create user {user} {attribute}")
            self.tokens[user] = self.cluster.make_token(user)
            self.cluster.wait(lambda: self.call(user, "POST", "/v1/snapshots", {}).status == 201, f"{user} pins a snapshot")
        self.check_contained("Role greedy has reached its share of 39 pinned snapshots")

    def test_bookmarks(self):
        def create(number):
            return self.call("greedy", "POST", "/v1/bookmarks", {"name": f"b{number}", "table": "hoard"}).code

        # Concurrent calls must not pass the share together.
        with concurrent.futures.ThreadPoolExecutor(32) as threads:
            for start in range(0, 1100, 100):
                if "too-large" in list(threads.map(create, range(start, start + 100))):
                    break
        self.succeed("modest", "POST", "/v1/bookmarks", {"name": "mine", "table": "little"})
        self.admin.execute("select pg_create_logical_replication_slot('slot', 'pgoutput')")
        # The bookmark of a table's first watch counts against its role.
        self.greedy.execute("create table more (k int primary key)")
        self.modest.execute("create table other (k int primary key)")
        self.assertEqual(self.open_streams("greedy", ["/v1/watch?table=more"]), 0)
        self.assertEqual(self.open_streams("modest", ["/v1/watch?table=other"]), 1)
        self.check_contained("Role greedy has reached its share of 624 bookmarks")


class Workers(PoolCase):
    def test_workers_for_expiry(self):
        tables = [f"t{number}" for number in range(4)]
        definition = "(k int primary key, ends timestamptz) with (expiry_column = 'ends')"
        for table in tables:
            self.greedy.execute(f"create table {table} {definition}")
        self.modest.execute(f"create table sessions {definition}")
        self.stall_deletes(*tables)
        self.greedy.execute("; ".join(f"insert into {table} values (1, now())" for table in tables))
        # The first attempt for a table is cancelled after 5 s, and the second after 60 s.
        self.cluster.wait(lambda: self.value("select last_value from stalls") >= 7, "the second attempts run")
        self.modest.execute("insert into sessions values (1, now())")
        self.cluster.wait(lambda: self.value("select count(*) from sessions") == 0, "the other role's row expires", 40)
        self.check_contained("Role greedy has reached its share of 3 workers for expiry")

    def test_deletions_at_the_end_of_leases(self):
        def attach(user, table, key):
            lease = self.succeed(user, "POST", "/v1/leases", {"ttl": "1h"}).json["id"]
            self.succeed(user, "PUT", f"/v1/tables/{table}/rows/{key}", {"v": 0}, {"fs-lease": lease})
            return lease

        leases = [attach("greedy", "hoard", key) for key in range(10, 44)]
        own = attach("modest", "little", 10)
        self.stall_deletes("hoard")
        threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(len(leases)))
        for lease in leases:
            threads.submit(self.call, "greedy", "DELETE", f"/v1/leases/{lease}", None, {"fs-timeout-ms": "2000"})
        self.cluster.wait(lambda: all(one["state"] == "ended" for one in self.succeed("greedy", "GET", "/v1/leases").json["leases"]), "they end")
        # A deletion is cancelled after 30 s, and the greedy role has two rounds of them.
        self.succeed("modest", "DELETE", f"/v1/leases/{own}", None, {"fs-timeout-ms": "40000"})
        self.check_contained("Role greedy has reached its share of 12 deletions of ended leases")
