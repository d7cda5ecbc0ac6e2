"""Stages each accident of Docs/Operating/Recipes.md on nodes with their default settings, and runs the recipe's commands as they are written.

Each line of a recipe's blocks is one command, which must succeed. Its comment can say more:

    exits with N    the command must have this exit code instead
    "TEXT"          the command must print this text
    repeat until    the command is repeated until it does all that
"""

import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time
import unittest

import psycopg

import marks
import postgres
from cluster import FILESTORED, FSCLUSTER, ROOT, LocalCluster, free_ports, libpq_variables, retry
from test_backup import flipped
from wall_clocks import WallClocks

PAGE = ROOT / "Docs/Operating/Recipes.md"


def read_recipes():
    """Returns the text of each recipe, by the name that its test must have."""
    sections = [section.split("\n", 1) for section in PAGE.read_text(encoding="utf-8").split("\n## ")[1:]]
    return {"test_" + title.lower().replace(" ", "_"): text for title, text in sections}


def blocks_of(text):
    return re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S)


class Site:
    """A cluster that `fscluster` starts and stops, as it does for an operator. `variables` are for the environment of each node, by its number."""

    def __init__(self, case, name, count, variables=None):
        directory = case.directory / f"{name}-files"
        directory.mkdir()
        # The ports after those of the nodes stay reserved for the nodes that a recipe adds.
        self.cluster = LocalCluster(name, free_ports(count), directory=str(directory))
        (case.directory / name).symlink_to(self.cluster.path)
        case.addCleanup(self.cluster.run_fscluster, "stop")
        self.environments = {node: {**case.environment, **(variables or {}).get(node, {})} for node in range(1, count + 1)}
        self.pids = {}

    def start(self):
        # Each command waits for a quorum, so they run side by side.
        commands = {
            node: subprocess.Popen([FSCLUSTER, "start", f"n{node}", "--json", "--directory", self.cluster.path], env=environment, stdout=subprocess.PIPE)
            for node, environment in self.environments.items()}
        for node, command in commands.items():
            output, _ = command.communicate(timeout=120)
            assert command.returncode == 0, output
            self.pids[node] = int(re.search(rb'"pid": ?(\d+)', output)[1])

    def kill(self, *nodes):
        for node in nodes:
            os.kill(self.pids.pop(node), signal.SIGKILL)

    def lose(self, *nodes):
        self.kill(*nodes)
        for node in nodes:
            shutil.rmtree(f"{self.cluster.path}/n{node}")

    def sql(self, statement, node=1):
        with postgres.connect(self.cluster, node) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else None

    def accepts(self, statement):
        try:
            self.sql(statement)
        except psycopg.OperationalError:
            return False
        return True

    def report(self, *arguments):
        """Returns the JSON of a command that may fail because of what it finds."""
        done = subprocess.run([FSCLUSTER, *arguments, "--json", "--directory", self.cluster.path], capture_output=True, text=True, timeout=120)
        return json.loads(done.stdout)


class Recipes(unittest.TestCase):
    ORDERS = [(1, 10), (2, 20), (3, 30)]

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="filestore-recipes-")))
        self.programs = self.directory / "bin"
        self.programs.mkdir()
        (self.programs / "fscluster").symlink_to(FSCLUSTER)
        (self.programs / "filestored").symlink_to(FILESTORED)
        self.backups = self.directory / "backups"
        self.environment = {**os.environ, "PATH": f"{self.programs}:{os.environ['PATH']}", "FS_DIRECTORY": "east", "BACKUPS": str(self.backups)}
        self.blocks = blocks_of(read_recipes()[self._testMethodName])

    def tearDown(self):
        self.assertEqual(self.blocks, [], "these blocks have not run")

    def start(self, count, variables=None):
        """Returns a running cluster with the table `orders`."""
        site = Site(self, "east", count, variables)
        site.start()
        site.sql("create table orders (id int primary key, total int); create index on orders (total); insert into orders values (1, 10), (2, 20), (3, 30)")
        return site

    def orders(self, site, node=1):
        return site.sql("select * from orders order by id", node)

    def run_command(self, line):
        """Returns the output of a command. Fails unless it does what its comment says."""
        comment = line.partition("  # ")[2]
        code = re.search(r"exits with (\d)", comment)
        expected_code = int(code[1]) if code else 0
        texts = re.findall(r'"(.*?)"', comment)
        deadline = time.monotonic() + 180
        while True:
            done = subprocess.run(
                ["bash", "-o", "pipefail", "-c", line], cwd=self.directory, env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, text=True, timeout=300)
            words = " ".join(done.stdout.split())
            if done.returncode == expected_code and all(text in words for text in texts):
                return done.stdout
            if "repeat until" not in comment or time.monotonic() > deadline:
                self.fail(f"{line}\nexited with {done.returncode}, and printed:\n{done.stdout}")
            time.sleep(0.5)

    def follow(self, count):
        """Runs the next blocks of the recipe, and returns their output."""
        return "\n".join(self.run_command(line) for _ in range(count) for line in self.blocks.pop(0).splitlines())

    def finish(self):
        """Runs the remaining blocks, and returns their output."""
        return self.follow(len(self.blocks))

    def start_ten_minutes_ago(self):
        """Returns a cluster of one node whose orders were written over five minutes ago, by the clocks of the node and of the commands."""
        clocks = WallClocks(self.addCleanup)
        self.environment.update(clocks.variables(1))
        site = self.start(1)
        with postgres.connect(site.cluster) as connection:
            connection.execute("update orders set total = total")
            retry("record the time of the orders", lambda: connection.execute("select fs_snapshot_at(now()) >= fs_last_commit()").fetchone()[0])
        clocks.set(1, 600)
        retry("confirm the jump", lambda: "confirmed" in site.cluster.run_fscluster("clock", "confirm"))
        retry("learn the reach of the history", lambda: "history_seconds" in site.cluster.fetch("/v1/warnings"))
        return site

    def await_finding(self, site, kind):
        retry(f"find {kind}", lambda: kind in [finding["kind"] for finding in site.report("doctor")["findings"]])

    @marks.full
    def test_a_wrong_update(self):
        site = self.start_ten_minutes_ago()
        site.sql("update orders set total = 0")
        site.sql("update orders set total = 25 where id = 2; insert into orders values (4, 40)")
        self.finish()
        self.assertEqual(self.orders(site), [(1, 10), (2, 25), (3, 30), (4, 40)])

    def test_a_dropped_table(self):
        site = self.start_ten_minutes_ago()
        site.sql("drop table orders")
        self.assertIn("rows and index entries written: 6", self.finish())
        self.assertEqual(self.orders(site), self.ORDERS)
        self.assertEqual(site.sql("select count(*) from pg_indexes where tablename = 'orders'"), [(2,)])

    @marks.full
    def test_a_full_disk(self):
        site = self.start(1, {1: {"FILESTORED_DISK_LIMIT": "256MiB", "FILESTORED_CORES": "1"}})
        site.sql("create table events (id serial primary key, payload bytea)")
        payload = os.urandom(512 << 10)
        with postgres.connect(site.cluster) as connection:
            def is_full():
                try:
                    connection.execute("insert into events (payload) values (%b)", (payload,))
                except psycopg.errors.DiskFull as error:
                    return "disk-limit" in str(error)
                return False

            self.assertTrue(any(is_full() for _ in range(5000)))
        [(count,)] = site.sql("select count(*) from events")
        self.environment.update(libpq_variables(site.cluster.sql_settings()))
        self.follow(1)
        self.assertRegex(self.follow(1), r"(?s)events\W+\d+ MB.*orders")
        self.finish()
        ending = payload.hex() + "\n"
        with open(self.directory / "events.sql") as dump:
            self.assertEqual(sum(line.endswith(ending) for line in dump), count)
        site.sql("insert into orders values (4, 40)")
        self.assertEqual(self.orders(site), [*self.ORDERS, (4, 40)])

    @marks.full
    def test_a_lost_node(self):
        site = self.start(3)
        site.lose(3)
        self.await_finding(site, "node-down")
        self.assertIn("fscluster replace n3", self.finish())
        # The new node must now complete the quorum.
        site.kill(2)
        retry("write without n2", lambda: site.accepts("insert into orders values (4, 40) on conflict do nothing"))
        self.assertEqual(self.orders(site), [*self.ORDERS, (4, 40)])

    @marks.full
    def test_a_lost_quorum(self):
        site = self.start(3)
        site.cluster.run_fscluster("backup", "create", self.backups)

        def is_replicated():
            nodes = json.loads(site.cluster.fetch("/v1/nodes"))["nodes"]
            return len({tuple(sorted((one["shard"], one["applied_index"]) for one in node["replicas"])) for node in nodes}) == 1

        retry("replicate the orders", is_replicated)
        site.lose(1, 2)
        self.await_finding(site, "no-quorum")
        output = self.finish()
        site.sql("insert into orders values (4, 40)", node=3)
        self.assertEqual(self.orders(site, node=3), [*self.ORDERS, (4, 40)])
        nodes = json.loads(site.cluster.fetch("/v1/nodes", node=3))["nodes"]
        self.assertEqual([node["id"] for node in nodes if node["member"] == "voter"], ["n3", "n4", "n5"])
        self.assertNotIn("fscluster replace", output)

    @marks.full
    def test_a_lost_site(self):
        east = self.start(1)
        west = Site(self, "west", 1)
        west.start()
        token = east.cluster.run_fscluster("dc", "token").strip()
        west.cluster.run_fscluster("dc", "link", "--yes", "--primary", f"127.0.0.1:{east.cluster.ports[0]}", "--token", token)
        west.cluster.run_fscluster("stop")
        east.sql("insert into orders values (4, 444)")
        east.kill(1)
        west.start()
        retry("notice the loss", lambda: west.report("dc", "status").get("problem"))
        self.follow(3)
        west.sql("insert into orders values (5, 50)")
        east.start()
        self.finish()
        self.assertEqual(self.orders(west), [*self.ORDERS, (5, 50)])
        retry("replicate to east", lambda: self.orders(east) == self.orders(west))
        self.assertIn('"total":444', (self.directory / "unreplicated.ndjson").read_text())

    @marks.full
    def test_a_wrong_clock(self):
        clocks = WallClocks(self.addCleanup)
        site = self.start(3, {2: clocks.variables(2)})
        # The machine's own clock must not be touched, so this chronyc corrects that of n2.
        chronyc = self.programs / "chronyc"
        chronyc.write_text(f'#!/bin/sh\n[ "$*" = makestep ] && head -c 8 /dev/zero 1<> {clocks.variables(2)["WALL_CLOCK_FILE"]}\n')
        chronyc.chmod(0o755)
        site.sql("create table visits (ends timestamptz) with (expiry_column = 'ends'); insert into visits values (now() + interval '1 hour')")
        # The leader of the system shard deletes expired rows.
        site.cluster.run_fscluster("leader", "1", "--to", "n2")
        clocks.set(2, 3 * 3600)
        self.await_finding(site, "clock")
        self.finish()
        self.assertEqual(site.sql("select count(*) from visits where ends > now()", node=2), [(1,)])

    def test_a_failed_check(self):
        site = self.start(1)
        site.sql("""create table people (id int primary key, name text);
                    insert into people values (1, 'Ada'), (2, 'grace');
                    create function folded(name text) returns text immutable return name;
                    create index by_name on people (folded(name))""")
        site.sql("create or replace function folded(name text) returns text immutable return lower(name)")
        self.follow(1)
        self.assertIn("public.people of database", site.cluster.run_fscluster("status"))
        self.finish()
        self.assertNotIn("public.people of database", site.cluster.run_fscluster("status"))
        self.assertEqual(site.sql("select id from people where folded(name) = 'ada'"), [(1,)])

    @marks.full
    def test_a_leaked_credential(self):
        site = self.start(1)
        cluster = site.cluster
        cluster.run_fscluster("audit", "enable")
        site.sql("create role alice login; create role bob login")
        bystander = cluster.run_fscluster("token", "--user", "bob", "--online").strip()
        leaked = cluster.run_fscluster("token", "--user", "alice").strip()
        self.environment["LEAKED"] = leaked

        def log_in(password, user="alice"):
            options = "-c filestore.authentication=token" if password.startswith("fst") else ""
            return postgres.connect(cluster, user=user, password=password, options=options)

        # The thief sets a password, opens a session with it, and issues a token.
        with log_in(leaked) as connection:
            connection.execute("alter role alice password 'stolen'")
        session = self.enterContext(log_in("stolen"))
        remote = {"FS_ENDPOINTS": cluster.url(1, ""), "FS_CA": f"{cluster.path}/ca/nodes.pem", "FS_USER": "alice", "FS_PASSWORD": "stolen"}
        issued = subprocess.check_output([FSCLUSTER, "token", "--user", "alice"], env={**os.environ, **remote}, cwd=self.directory, text=True).strip()
        log_in(issued).close()

        self.assertIn("privilege-change", self.finish())
        self.assertRaises(psycopg.OperationalError, session.execute, "select 1")
        for credential in (leaked, "stolen", issued):
            self.assertRaisesRegex(psycopg.OperationalError, "authentication failed", log_in, credential)
        log_in((self.directory / "alice.token").read_text().strip()).close()
        log_in(bystander, "bob").close()

    @marks.full
    def test_a_damaged_backup(self):
        site = self.start(1)
        site.cluster.run_fscluster("backup", "create", self.backups, "--verify-every", "1d")
        file = max(self.backups.glob("*.data"), key=lambda path: path.stat().st_size)
        file.write_bytes(flipped(file))
        site.sql("insert into orders values (4, 40)")
        self.assertIn("--verify-every", self.follow(1))
        self.await_finding(site, "failed-backup")
        self.finish()
        site.cluster.run_fscluster("restore", self.backups, "--table", "orders", "--as", "restored")
        self.assertEqual(site.sql("select * from restored order by id"), [*self.ORDERS, (4, 40)])


class Page(unittest.TestCase):
    def test_each_recipe_has_a_test(self):
        self.assertCountEqual(read_recipes(), unittest.TestLoader().getTestCaseNames(Recipes))

    def test_each_recipe_fits_on_a_screen_and_has_only_blocks_that_are_run(self):
        for name, text in read_recipes().items():
            with self.subTest(name):
                self.assertLessEqual(len(text.strip().splitlines()), 30)
                self.assertEqual(text.count("```"), 2 * len(blocks_of(text)))
