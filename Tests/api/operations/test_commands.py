"""Tests the everyday commands of fscluster as a user runs them: creating clusters, tables, rows, completion, man pages."""

import json
import os
import pathlib
import pty
import re
import shutil
import signal
import subprocess
import tempfile
import time
import unittest

import marks
from cluster import FILESTORED, FSCLUSTER, Cluster, free_ports

ROOT = pathlib.Path(__file__).resolve().parents[3]
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("FS_")}


class CommandTest(unittest.TestCase):
    """Runs fscluster in a temporary working directory, with the variables in `environment`."""

    environment = {}

    def setUp(self):
        self.place = pathlib.Path(tempfile.mkdtemp(prefix="filestore-commands-")).resolve()
        self.addCleanup(shutil.rmtree, self.place)

    def fscluster(self, *arguments, code=0, input="", env=None):
        done = subprocess.run(
            [FSCLUSTER, *arguments], input=input, capture_output=True, encoding="utf-8", timeout=180, cwd=self.place,
            env={**ENVIRONMENT, **self.environment, **(env or {})})
        self.assertEqual(done.returncode, code, (arguments, done.stdout, done.stderr))
        return done

    def json_lines(self, command, *arguments, **options):
        return [json.loads(line) for line in self.fscluster(command, "--json", *arguments, **options).stdout.split("\n")[:-1]]

    def wait(self, condition, what):
        end = time.monotonic() + 120
        while not condition():
            self.assertLess(time.monotonic(), end, f"timed out waiting until {what}")
            time.sleep(0.1)


class Init(CommandTest):
    def init(self, *addresses, directory="filestore"):
        return self.fscluster("init", directory, *(f"--node={address}" for address in addresses))

    def start(self, count, directory="filestore"):
        ports = free_ports(count)
        created = self.init(*(f"127.0.0.1:{port}" for port in ports), directory=directory)
        self.addCleanup(self.fscluster, "stop", "--force", "--directory", directory)
        self.fscluster("start", "--directory", directory)
        return created, ports

    def settings(self, node, directory="filestore"):
        return dict(re.findall(r"^([a-z-]+): (.*)$", (self.place / directory / node / "config.yaml").read_text(), re.M))

    def write_a_row(self):
        self.fscluster("tables", "create", "t", "k:int64", "--key", "k")
        self.fscluster("put", "t", '{"k":1}')

    def replicas(self):
        (shard,) = self.json_lines("shards", "t")[0]["shards"]
        return len(shard["replicas"])

    def test_the_default_is_three_nodes_that_share_this_machine(self):
        (created,) = self.json_lines("init")
        self.assertEqual(created["nodes"], {f"n{n}": f"127.0.0.1:710{n}" for n in (1, 2, 3)})
        self.assertEqual(self.settings("n2")["memory"], "1GiB")

    def test_a_forbidden_directory_is_not_reported_as_missing(self):
        self.fscluster("init")
        self.place.chmod(0o755)
        (self.place / "filestore").chmod(0)
        self.addCleanup((self.place / "filestore").chmod, 0o700)
        # The user nobody may be unable to reach the program by its path.
        with open(FSCLUSTER, "rb") as program:
            for arguments in ("status",), ("status", "--directory", "filestore"), ("start",), ("verify", "--data", "filestore/n1/data"):
                done = subprocess.run(
                    [FSCLUSTER, *arguments], executable=f"/proc/self/fd/{program.fileno()}", pass_fds=[program.fileno()],
                    user="nobody" if os.getuid() == 0 else None, cwd=self.place, env=ENVIRONMENT, capture_output=True, text=True, timeout=180)
                self.assertEqual(done.returncode, 2, done.stderr)
                self.assertIn("permission denied", done.stderr)

    def test_only_nodes_that_share_a_host_get_memory_and_cores_settings(self):
        created = self.init("a:1", "b:1", "b:2", "localhost:1", "[::1]:2")
        self.assertEqual(created.stderr, "")
        self.assertIn("to its machine", created.stdout)
        self.assertEqual([self.settings(f"n{n}").get("memory") for n in range(1, 6)], [None] + ["1GiB"] * 4)
        self.assertEqual([self.settings(f"n{n}").get("cores") for n in range(1, 6)], [None] + ["1"] * 4)

    def test_even_numbers_get_a_warning_and_too_many_nodes_an_error(self):
        self.assertIn("no more failures than one of 3", self.init("a:1", "b:1", "c:1", "d:1").stderr)
        self.assertIn("1 to 64", self.fscluster("init", "big", *(f"--node=a:{n + 1}" for n in range(65)), code=2).stderr)
        self.assertFalse((self.place / "big").exists())

    def test_host_names_that_differ_only_in_case_are_duplicates(self):
        self.assertIn("duplicate", self.fscluster("init", "--node=db:1", "--node=DB:1", code=2).stderr)

    def test_a_result_that_cannot_be_written_is_an_error(self):
        self.init("a:1")
        with open("/dev/full", "w") as full:
            done = subprocess.run(
                [FSCLUSTER, "token", "--user", "a"], stdout=full, stderr=subprocess.PIPE, text=True, cwd=self.place, env=ENVIRONMENT)
        self.assertEqual(done.returncode, 1)
        self.assertIn("cannot write standard output: No space left on device", done.stderr)

    def test_one_node_serves_and_restarts(self):
        _, (port,) = self.start(1)
        self.assertNotIn("memory", self.settings("n1"))
        self.write_a_row()
        self.assertEqual(self.replicas(), 1)
        self.assertIn("ok, cannot tolerate a node failure", self.fscluster("status").stdout)
        for how in ([], ["--force"]):
            self.assertIn("interrupts service", self.fscluster("restart", *how).stderr)
            self.assertEqual(self.json_lines("get", "t", "1"), [{"k": 1}])
        probe = ["ready", f"https://127.0.0.1:{port}", "--ca", "filestore/ca/nodes.pem"]
        self.fscluster(*probe)
        self.fscluster("stop")
        self.fscluster(*probe, code=1)

    @marks.full
    def test_one_node_grows_to_three(self):
        self.start(1)
        self.write_a_row()
        for _ in range(2):
            self.fscluster("join")
        self.wait(lambda: "tolerates 1 node failure" in self.fscluster("status").stdout, "every shard has three voters")
        self.assertEqual(self.replicas(), 3)
        self.fscluster("stop", "n1", "--force")
        self.assertEqual(self.json_lines("get", "t", "1"), [{"k": 1}])
        self.fscluster("put", "t", '{"k":2}')
        # The configuration of n1 lists no other node.
        self.fscluster("start", "n1")
        self.fscluster("stop", "n2", "--force")
        self.fscluster("put", "t", '{"k":3}')
        self.assertEqual(len(self.json_lines("scan", "t")), 3)

    @marks.full
    def test_two_nodes_need_each_other(self):
        created, ports = self.start(2)
        self.assertIn("either node is down", created.stderr)
        self.write_a_row()
        self.assertEqual(self.replicas(), 2)
        self.assertIn("interrupts service", self.fscluster("restart").stderr)
        self.assertEqual(self.json_lines("get", "t", "1"), [{"k": 1}])
        self.fscluster("stop", "n2")
        self.assertIn("unavailable", self.fscluster("status", code=3).stdout)
        probe = [FSCLUSTER, "ready", f"https://127.0.0.1:{ports[0]}", "--ca", self.place / "filestore/ca/nodes.pem"]
        self.wait(lambda: b"is not ready" in subprocess.run(probe, capture_output=True).stderr, "n1 is not ready")

    @marks.full
    def test_five_nodes_keep_three_replicas_unless_a_table_wants_more(self):
        self.start(5)
        self.write_a_row()
        self.assertEqual(self.replicas(), 3)
        self.assertEqual(self.fscluster("restart", "n5").stderr, "")
        self.fscluster("tables", "create", "wide", "k:int64", "--key", "k", "--replicas", "5")
        self.fscluster("put", "wide", '{"k":1}')
        self.fscluster("stop", "n1", "n2", "--force")
        self.fscluster("put", "wide", '{"k":2}')
        self.assertEqual(self.json_lines("scan", "wide"), [{"k": 1}, {"k": 2}])

    def test_all_commands_take_the_same_cluster_from_the_environment(self):
        _, (port,) = self.start(1, "other")
        self.init("127.0.0.1:1")
        local = {"FS_DIRECTORY": str(self.place / "other")}
        remote = {"FS_ENDPOINTS": f"https://127.0.0.1:{port}", "FS_CA": "other/ca/nodes.pem",
                  "FS_TOKEN": self.fscluster("token", "--user", "admin", env=local).stdout.strip()}
        for variables in (local, remote, {**local, **remote}, {**local, "FS_ENDPOINTS": ""}):
            self.assertIn(f":{port}", self.fscluster("status", env=variables).stdout)
        # ./filestore is not the cluster that FS_ENDPOINTS names.
        for command in (["stop"], ["start"], ["restart"], ["join"], ["token", "--join"]):
            self.assertIn("FS_DIRECTORY", self.fscluster(*command, env=remote, code=2).stderr)
        self.assertIn("not running", self.fscluster("stop", env={"FS_ENDPOINTS": "https://127.0.0.1:1"}).stdout)
        self.assertIn("n1  stopped", self.fscluster("stop", env={**local, **remote}).stdout)


class Data(CommandTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("commands")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.start()
        cls.cluster.wait_ready()
        cls.environment = {"FS_DIRECTORY": cls.cluster.path}

    def create(self, table, *columns, key="k"):
        self.fscluster("tables", "create", table, *columns, "--key", key)

    def put(self, table, *rows, options=(), code=0):
        return self.fscluster("put", table, *options, input="\n".join(json.dumps(row) for row in rows), code=code)

    def stored(self, table):
        return self.cluster.call("GET", f"/v1/tables/{table}/rows").json["rows"]

    def fill(self, table, count):
        """Creates a table whose scan takes several pages, each larger than a pipe's buffer."""
        self.create(table, "k:int64", "v:text")
        self.fscluster("import", table, "-", input="".join(json.dumps({"k": k, "v": "x" * 200}) + "\n" for k in range(count)))

    def assert_rows(self, found, expected):
        """Compares row by row, because unittest takes minutes to show the difference between two long lists."""
        for one, other in zip(found, expected, strict=True):
            self.assertEqual(one, other)

    def spawn(self, *arguments, **options):
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options}
        process = self.enterContext(subprocess.Popen([FSCLUSTER, *arguments], env={**ENVIRONMENT, **self.environment}, **options))
        self.addCleanup(process.kill)
        return process

    def test_both_programs_print_the_version_that_the_cluster_reports(self):
        for program in (FSCLUSTER, FILESTORED):
            self.assertEqual(subprocess.check_output([program, "--version"], text=True).strip(),
                             self.cluster.call("GET", "/v1/cluster").json["version"])

    def test_tables_are_created_listed_described_copied_and_dropped(self):
        name = "a/b, c?"
        self.create(name, "x:y:text", "n,m:int64", "note:json:nullable", key='"n,m",x:y')
        self.fscluster("tables", "create", name, "k:text", "--key", "k", code=5)
        self.assertRegex(self.fscluster("tables").stdout, r"a/b, c\? +3 +range +n,m, x:y")
        self.assertRegex(self.fscluster("tables", "describe", name).stdout, r"(?s)note +json +yes.*auto split +yes")
        description = self.fscluster("tables", "describe", name, "--json").stdout
        self.assertIn(json.loads(description), self.json_lines("tables")[0]["tables"])
        copy = self.fscluster("tables", "create", "copy", "--schema", "-", "--replicas", "2", "--no-auto-split", "--colocation", "g",
                              "--json", input=description)
        self.assertEqual(json.loads(copy.stdout), {**json.loads(description), "name": "copy", "replicas": 2, "auto_split": False, "colocation": "g"})
        self.assertRegex(self.fscluster("tables", "describe", "copy").stdout, r"auto split +no")
        self.put(name, {"x:y": "a", "n,m": 1})
        self.assertEqual(self.json_lines("get", name, "1", "a", "--columns", '"n,m",note'), [{"n,m": 1, "note": None}])
        self.assertIn("--yes", self.fscluster("tables", "drop", name, input=name + "\n", code=2).stderr)
        self.fscluster("tables", "drop", name, "--yes")
        self.fscluster("tables", "describe", name, code=4)
        self.fscluster("tables", "drop", name, "--yes", code=4)

    def test_a_terminal_confirms_a_drop_by_the_name(self):
        self.create("doomed", "k:text")
        for answer, code, status in (("yes", 2, 200), ("doomed", 0, 404)):
            terminal, child = pty.openpty()
            process = self.spawn("tables", "drop", "doomed", stdin=child, stderr=child)
            os.write(terminal, answer.encode() + b"\n")
            self.assertEqual(process.wait(60), code)
            os.close(terminal)
            os.close(child)
            self.assertEqual(self.cluster.call("GET", "/v1/tables/doomed").status, status)

    def test_awkward_keys_address_their_own_row(self):
        keys = ["", ".", "..", "../..", "a/b", "a,b", "a%2Cb", "a b", "a+b", "?x=1&y#", '"q"', "[1]", "17", "-", "--json",
                "\u00e9", "e\u0301", "line\nbreak", '"' * 4000]
        rows = [{"k": key, "n": n} for n, key in enumerate(keys)]
        self.create("awkward", "k:text", "n:int64")
        self.put("awkward", *rows, {"k": "nul\0", "n": -1})
        self.assertEqual(self.json_lines("get", "awkward", "--json-keys", json.dumps("nul\0")), [{"k": "nul\0", "n": -1}])
        self.fscluster("delete", "awkward", "--json-keys", json.dumps("nul\0"))
        self.assertCountEqual(self.stored("awkward"), rows)
        self.assertEqual([row["k"] for row in self.json_lines("scan", "awkward", "--prefix", "..")], ["..", "../.."])
        self.assertEqual([row["k"] for row in self.json_lines("scan", "awkward", "--prefix", "a ")], ["a b"])
        for row in rows:
            self.assertEqual(self.json_lines("get", "awkward", "--", row["k"]), [row])
            self.fscluster("delete", "awkward", "--", row["k"])
        self.assertEqual(self.stored("awkward"), [])
        self.assertIn("UTF-8", self.fscluster("get", "awkward", b"\xff", code=2).stderr)

    def test_every_type_round_trips_and_every_key_type_is_accepted(self):
        key = {"bool": True, "int64": -2**63, "decimal": "-12345678901234567890.123456789", "text": "a,b/c", "bytes": "+/8=",
               "timestamp": "2025-01-31T12:00:00.500000Z", "uuid": "123e4567-e89b-12d3-a456-426614174000"}
        row = {**key, "float64": 0.1, "json": {"big": 2**70, "list": [None, "}"]}}
        self.create("types", *(f"{name}:{name}" for name in row), key=",".join(key))
        self.fscluster("put", "types", json.dumps(row, indent=2))
        values = [value if isinstance(value, str) else json.dumps(value) for value in key.values()]
        self.assertEqual(self.json_lines("get", "types", "--", *values), [row])
        self.assertEqual(self.json_lines("scan", "types", *(part for value in values for part in ("--prefix", value))), [row])
        self.fscluster("get", "types", "true", code=2)
        self.fscluster("delete", "types", "--", *values)
        self.assertEqual(self.stored("types"), [])

    def test_scans_of_composite_keys_take_leading_values(self):
        self.create("pairs", "a:text", "b:int64", key="a,b")
        self.put("pairs", *({"a": a, "b": b} for a in ("", "x", "x,1") for b in (-1, 1)))

        def scan(*options):
            return [(row["a"], row["b"]) for row in self.json_lines("scan", "pairs", *options)]

        self.assertEqual(scan("--json-keys", "--prefix", '"x,1"'), [("x,1", -1), ("x,1", 1)])
        self.assertEqual(scan("--prefix", "x", "--prefix", "1"), [("x", 1)])
        self.assertEqual(scan("--start", "", "--start", "1", "--end", "x", "--end", "1"), [("", 1), ("x", -1)])
        self.assertEqual(scan("--reverse", "--limit", "3"), [("x,1", 1), ("x,1", -1), ("x", 1)])
        self.assertEqual(scan("--prefix", "z"), [])
        self.assertEqual(self.json_lines("get", "pairs", "", "1"), [{"a": "", "b": 1}])

    def test_every_command_takes_a_composite_key_with_commas(self):
        self.create("joined", "a:int64", "b:text", "n:int64", key="a,b")
        rows = [{"a": 7, "b": b, "n": 0} for b in ("1", "2,%", "3", "4")]
        self.put("joined", *rows)
        self.assertEqual(self.json_lines("get", "joined", "7,2%2C%25"), [rows[1]])
        self.assertEqual(self.json_lines("get", "joined", "7", "2,%"), [rows[1]])
        self.assertEqual(self.json_lines("scan", "joined", "--start", "7,2", "--end", "7,4"), rows[1:3])
        watched = self.fscluster("watch", "joined", "--key", "7,3", "--snapshot", "--no-follow").stdout.splitlines()
        self.assertEqual([line["after"] for line in map(json.loads, watched) if "op" in line], [rows[2]])
        self.fscluster("increment", "joined", "7,1", "--by", '{"n":5}')
        self.fscluster("delete", "joined", "7,2%2C%25")
        self.fscluster("delete-range", "joined", "--start", "7,4")
        self.assertEqual(self.stored("joined"), [{**rows[0], "n": 5}, rows[2]])
        self.assertIn("%25", self.fscluster("get", "joined", "7,%", code=2).stderr)
        self.fscluster("get", "joined", "7,1,1", code=2)

    def test_an_empty_list_has_no_header(self):
        self.assertEqual(self.fscluster("token", "--list").stdout, "No tokens.\n")

    def test_the_list_of_tokens_says_which_ones_it_lacks(self):
        self.assertRegex(self.fscluster("token", "--list").stderr, "signed with the CA key are not listed.*--online")

    def test_a_split_takes_the_values_of_its_key_in_either_form(self):
        self.create("cut", "a:int64", "b:text", key="a,b")
        if self.cluster.call("GET", "/v1/shards?table=cut").json["shards"][0].get("colocation"):
            self.fscluster("detach", "cut")
        self.fscluster("split", "cut", "--at", "7,a%2Cb")
        self.fscluster("split", "cut", "--at", "8", "--at", "c,d")
        self.assertRegex(self.fscluster("shards", "cut").stdout, r"(?s)7,a%2Cb.*8,c%2Cd")

    def test_a_bound_with_two_meanings_deletes_nothing(self):
        self.create("regions", "a:text", "b:int64", key="a,b")
        self.put("regions", {"a": "eu", "b": 30}, {"a": "x,y,z", "b": 1})
        self.assertIn("repeat --end", self.fscluster("delete-range", "regions", "--end", "eu,20", code=2).stderr)
        self.assertEqual(self.json_lines("get", "regions", "eu,30"), [{"a": "eu", "b": 30}])
        # The key has only two columns.
        self.assertEqual(self.json_lines("scan", "regions", "--prefix", "x,y,z"), [{"a": "x,y,z", "b": 1}])

    def test_the_text_form_is_a_table_without_control_characters(self):
        self.create("text", "k:int64", "value:text:nullable")
        self.put("text", {"k": 1, "value": "\x1b[2J\n"}, {"k": 100})
        self.assertEqual(self.fscluster("scan", "text").stdout, "k    value\n1    \\x1B[2J\\x0A\n100  NULL\n")
        self.assertRegex(self.fscluster("get", "text", "100", "--etag").stdout, r"\Ak    value\n100  NULL\n\netag \d+\n\Z")

    def test_conditions_and_missing_rows_have_their_own_exit_codes(self):
        self.create("accounts", "k:int64", "owner:text", "balance:int64")
        row = {"k": 1, "owner": "Ada", "balance": 5}
        self.assertEqual(self.fscluster("get", "accounts", "1", code=4).stdout, "")
        self.fscluster("delete", "accounts", "1", code=4)
        self.put("accounts", row, options=["--update"], code=4)
        self.fscluster("get", "no-table", "1", code=2)
        (created,) = self.json_lines("put", "accounts", json.dumps(row), "--if-absent")
        self.assertEqual(created["result"], "created")
        self.put("accounts", row, options=["--if-absent"], code=5)
        self.assertEqual(self.json_lines("get", "accounts", "1", "--etag"), [{"etag": created["etag"], "row": row}])
        swap = ["accounts", '{"k":1,"balance":6}', "--update", "--if-match", created["etag"]]
        (updated,) = self.json_lines("put", *swap)
        self.fscluster("put", *swap, code=5)
        self.fscluster("delete", "accounts", "1", "--if-match", created["etag"], code=5)
        self.assertEqual(self.stored("accounts"), [{**row, "balance": 6}])
        self.assertEqual(self.json_lines("delete", "accounts", "1", "--if-match", updated["etag"]), [{"result": "deleted"}])

    def test_bad_input_writes_nothing_or_says_how_much_was_written(self):
        self.create("input", "k:int64", "n:int64:nullable")
        for text in ("", "[]", '{"k":1} {"k":', '{"k":1} {"n":1}', '{"k":1} {"k":null}', '{"k":1},', '{"k":1,"n":"x"}', "\0"):
            self.fscluster("put", "input", input=text, code=2)
        self.assertEqual(self.stored("input"), [])
        self.assertIn("1 row written", self.put("input", {"k": 1}, {"k": 2, "n": "x"}, {"k": 3}, code=1).stderr)
        self.assertEqual(self.stored("input"), [{"k": 1, "n": None}])

    def test_rows_are_inserted_incremented_and_deleted_by_range(self):
        self.create("computed", "k:int64", "n:int64:nullable")
        keys = [json.loads(line)["k"] for line in self.fscluster("insert", "computed", input='{"n":1} {"n":2}').stdout.splitlines()]
        self.assertEqual(self.fscluster("increment", "computed", str(keys[1]), "--by", '{"n":-5}').stdout, '{"n":-3}\n')
        self.fscluster("increment", "computed", "1", "--by", '{"n":1}', code=4)
        self.fscluster("increment", "computed", "1", "--by", '{"n":1}', "--create")
        self.fscluster("delete-range", "computed", code=2)
        self.assertEqual(self.fscluster("delete-range", "computed", "--start", "2", "--limit", "1").stdout, "deleted 1 row; more remain\n")
        self.fscluster("sql", "--once", "-c", "update computed set n = 2 * n")
        self.assertEqual(self.stored("computed"), [{"k": 1, "n": 2}, {"k": keys[1], "n": -6}])
        self.assertEqual(self.json_lines("delete-range", "computed", "--all"), [{"deleted": 2, "more": False}])

    def test_a_scan_succeeds_only_if_its_output_is_complete(self):
        self.fill("long", 2500)
        self.assert_rows([row["k"] for row in self.json_lines("scan", "long")], range(2500))
        self.assert_rows(self.json_lines("scan", "long", "--reverse", "--start", "200", "--columns", "k"), ({"k": k} for k in range(2499, 199, -1)))
        self.assertEqual(len(self.fscluster("scan", "long", "--limit", "1001").stdout.splitlines()), 1002)
        with open("/dev/full", "wb") as full:
            self.assertEqual(self.spawn("scan", "long", stdout=full).wait(60), 1)
        # Python ignores SIGPIPE, and without restore_signals its children do too.
        for restore in (True, False):
            scan = self.spawn("scan", "long", restore_signals=restore)
            scan.stdout.readline()
            scan.stdout.close()
            self.assertEqual((scan.stderr.read(), scan.wait(60)), (b"", -signal.SIGPIPE))
        scan = self.spawn("scan", "long", "--json")
        scan.stdout.readline()
        self.fscluster("tables", "drop", "long", "--yes")
        count = 1 + len(scan.stdout.readlines())
        self.assertEqual(scan.wait(60), 1)
        self.assertIn(f"stopped with {count:_} rows printed".replace("_", " "), scan.stderr.read().decode())

    @marks.full
    def test_scans_and_conditional_writes_survive_the_loss_of_their_node(self):
        cluster = self.cluster
        self.fill("failover", 2500)
        self.create("once", "k:int64")
        scan = self.spawn("scan", "failover", "--json")
        first = scan.stdout.readline()
        put = self.spawn("put", "once", "--if-absent", stdin=subprocess.PIPE)
        put.stdin.write("".join(f'{{"k":{k}}}' for k in range(1500)).encode())
        put.stdin.close()
        # A write that was executed twice would fail its own condition.
        for node in (1, 2, 3):
            for _ in range(50):
                put.stdout.readline()
            cluster.kill(node)
            cluster.start(node)
            cluster.wait_ready()
        self.assertEqual((len(put.stdout.readlines()), put.wait(60)), (1350, 0), put.stderr.read())
        self.assert_rows([json.loads(line)["k"] for line in [first, *scan.stdout]], range(2500))
        self.assertEqual(scan.wait(60), 0)


class Help(CommandTest):
    def complete(self, shell, *command):
        script = self.place / "completion"
        script.write_text(self.fscluster("completion", shell).stdout)
        return subprocess.check_output([shell, *command, script], text=True, env={**ENVIRONMENT, "HOME": str(self.place)})

    def test_bash_completes_commands_and_options(self):
        program = ('. "$0"; COMP_WORDS=($LINE); COMP_LINE=$LINE; COMP_POINT=${#LINE}; COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); '
                   '_fscluster fscluster "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}" 2>/dev/null; echo "${COMPREPLY[@]}"')
        for line, word in (("fscluster tab", "tables"), ("fscluster tables dr", "drop"), ("fscluster scan t --pre", "--prefix")):
            self.assertEqual(self.complete("bash", "-c", f"LINE='{line}'; {program}").strip(), word)

    def test_zsh_and_fish_have_their_own_scripts(self):
        self.assertRegex(self.fscluster("completion", "zsh").stdout, r"\A#compdef fscluster")
        self.assertIn("complete -c 'fscluster'", self.fscluster("completion", "fish").stdout)
        self.fscluster("completion", "csh", code=2)

    def test_no_command_has_two_options_with_one_name(self):
        """ArgumentParser checks that only in debug builds. In a release build, the first option hides the second."""
        def clashes(command):
            names = [name["name"] for argument in command.get("arguments", []) for name in argument.get("names", []) if name["kind"] != "longWithSingleDash"]
            found = [(command["commandName"], name) for name in sorted(set(names)) if names.count(name) > 1]
            return found + [clash for one in command.get("subcommands", []) if one["commandName"] != "help" for clash in clashes(one)]

        for program in FSCLUSTER, FILESTORED:
            self.assertEqual(clashes(json.loads(subprocess.check_output([program, "--experimental-dump-help"]))["command"]), [])

    def test_an_unknown_command_gets_a_suggestion(self):
        for line in (("backups", "list"), ("help", "backups", "list"), ("backups", "list", "--help")):
            self.assertIn("Did you mean `fscluster backup list`?", self.fscluster(*line, code=2).stderr)

    def test_the_help_and_the_manual_list_all_commands_under_headings(self):
        self.assertRegex(self.fscluster("--help").stdout, r"\nSTOPPED NODE SUBCOMMANDS:\n(.+\n)*  verify ")
        subprocess.run([ROOT / "Deploy/man/generate", self.place / "man"], check=True)
        manual = (self.place / "man/fscluster.1").read_text().replace(r"\-", "-")
        self.assertIn("\n.SS Stopped node commands\n", manual)
        for page in (self.place / "man").glob("fscluster-*.1"):
            self.assertIn(rf"\fB{page.stem}\fR(1)", manual)

    def test_man_pages_are_valid_and_cover_every_option(self):
        subprocess.run([ROOT / "Deploy/man/generate", self.place / "man"], check=True)
        pages = {path.stem: path for path in (self.place / "man").iterdir()}
        lint = subprocess.run(["mandoc", "-Tlint", "-Wwarning", *pages.values()], capture_output=True, text=True)
        self.assertEqual((lint.returncode, lint.stdout), (0, ""))
        for page, command in (("filestored", [FILESTORED]), ("fscluster", [FSCLUSTER]), ("fscluster-import", [FSCLUSTER, "import"]),
                              ("fscluster-tables", [FSCLUSTER, "tables", "create"])):
            text = re.sub(".\b", "", subprocess.check_output(["mandoc", "-Tascii", "-Owidth=999", pages[page]], text=True))
            for option in re.findall(r"--(?!help|version)[a-z][a-z-]+", subprocess.check_output([*command, "--help"], text=True)):
                self.assertIn(option, text, page)
