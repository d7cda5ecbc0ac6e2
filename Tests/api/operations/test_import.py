"""`fscluster import` and `fscluster export`: no value changes and no row is lost without notice."""

import base64
import datetime
import itertools
import json
import os
import pathlib
import random
import signal
import struct
import subprocess
import unittest
import urllib.parse
import uuid

import seeds
from cluster import FSCLUSTER, Cluster

EXPORTS = pathlib.Path(__file__).parent / "exports"
TYPES = ("bool", "int64", "float64", "decimal", "text", "bytes", "timestamp", "uuid", "json")
KEY_TYPES = tuple(name for name in TYPES if name not in ("float64", "json"))


def b64(data):
    return base64.b64encode(data).decode()


class ImportCase(unittest.TestCase):
    """A cluster with the shortest `history-retention`, so that only a pinned snapshot keeps old versions for long."""

    maxDiff = 2000
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("import")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {node: {"FILESTORED_HISTORY_RETENTION": "1s", "FILESTORED_BALANCE": "off"} for node in (1, 2, 3)}
        cls.cluster.start()
        cls.cluster.wait_ready()

    def call(self, method, path, body=None, status=200):
        response = self.cluster.call(method, path, body, {"fs-timeout-ms": 50000}, node=min(self.cluster.processes))
        self.assertEqual(response.status, status, response.body[:500])
        return response

    def name(self):
        return f"t{next(self.numbers)}"

    def create(self, columns, key=("id",), name=None, **more):
        """`columns` maps names to types, or to whole column descriptions. Columns outside the key are nullable by default."""
        name = name or self.name()
        described = [{"name": column, "nullable": column not in key, **(kind if isinstance(kind, dict) else {"type": kind})}
                     for column, kind in columns.items()]
        self.call("POST", "/v1/tables", {"name": name, "columns": described, "primary_key": list(key), **more}, 201)
        return name

    def put(self, table, rows, key=("id",)):
        operations = [{"op": "put", "table": table, "key": [row[name] for name in key] if len(key) > 1 else row[key[0]], "row": row}
                      for row in rows]
        self.call("POST", "/v1/batch", encode({"operations": operations}))

    def lines(self, table):
        """All rows exactly as the server prints them."""
        path = f"/v1/tables/{urllib.parse.quote(table, safe='')}/rows"
        response = self.cluster.call("GET", path, headers={"accept": "application/x-ndjson"}, node=min(self.cluster.processes))
        self.assertEqual((response.status, response.trailers.get("fs-error")), (200, None), response.body[:500])
        return response.body.split(b"\n")[:-1]

    def rows(self, table):
        return [json.loads(line) for line in self.lines(table)]

    def column(self, table, name):
        return [row[name] for row in self.rows(table)]

    def types(self, table):
        return {column["name"]: column["type"] for column in self.call("GET", f"/v1/tables/{table}").json["columns"]}

    def file(self, text="", suffix=".csv"):
        path = pathlib.Path(self.cluster.directory, self.name() + suffix)
        path.write_bytes(text.encode() if isinstance(text, str) else text)
        return path

    def command(self, *arguments):
        return [FSCLUSTER, *map(str, arguments), "--directory", self.cluster.path]

    def fscluster(self, *arguments, code=0, **more):
        done = subprocess.run(self.command(*arguments), capture_output=True, text=True, timeout=300, check=False, **more)
        self.assertEqual(done.returncode, code, (done.stdout + done.stderr)[-2000:])
        return done

    def spawn(self, *arguments, **more):
        def default_signals():
            for number in (signal.SIGINT, signal.SIGHUP):
                signal.signal(number, signal.SIG_DFL)

        process = subprocess.Popen(
            self.command(*arguments), stdout=subprocess.PIPE, stderr=subprocess.PIPE, preexec_fn=default_signals, **more)
        self.addCleanup(process.__exit__, None, None, None)
        self.addCleanup(process.kill)
        return process


class Values(ImportCase):
    def test_create_keeps_every_value(self):
        ordinary = "".join(f"{n},{n},{n},{n}.5,{n},{n},2024-03-01T10:00:00Z,{n}.25\n" for n in range(1500))
        last = "1500,89490200001234567891,007,1.10,+1,-0,2024-03-01T10:00:00.123456789Z,0.1234567890123456789012"
        table = self.name()
        done = self.fscluster("import", table, self.file(f"id,sim,zip,version,phone,zero,at,rate\n{ordinary}{last}\n"), "--create", "--key", "id")
        self.assertEqual(",".join(map(str, self.rows(table)[-1].values())), last)
        self.assertEqual(list(self.types(table).values()), ["int64", "decimal"] + ["text"] * 5 + ["decimal"])
        self.assertRegex(done.stderr, r"sim +decimal")
        self.assertRegex(done.stderr, r"zip +text .*`007` on line 1502")

    def test_create_keeps_the_number_of_the_first_row(self):
        for suffix, text in ((".csv", "id,sim\n1,89490200001234567891\n"), (".ndjson", '{"id":1,"sim":89490200001234567891}\n')):
            with self.subTest(suffix):
                table = self.name()
                self.fscluster("import", table, self.file(text, suffix), "--create", "--key", "id")
                self.assertEqual(self.column(table, "sim"), ["89490200001234567891"])

    def test_an_existing_table_rejects_what_it_cannot_hold(self):
        table = self.create({"id": "int64", "f": "float64", "at": "timestamp"})
        for suffix, text in ((".csv", "id,f\n1,9007199254740993\n2,0.1\n"), (".ndjson", '\n{"id":1,"f":9007199254740993}\n{"id":2,"f":0.1}\n')):
            with self.subTest(suffix):
                self.assertIn("line 2: column f", self.fscluster("import", table, self.file(text, suffix), code=1).stderr)
                self.assertEqual(self.column(table, "f"), [0.1])
        done = self.fscluster("import", table, self.file("id,f,at\n1,9007199254740993,2024-03-01T10:00:00.0000019Z\n"), "--lossy", "--json")
        self.assertEqual(json.loads(done.stdout)["lossy_values"], 2)
        self.assertEqual(self.rows(table)[0], {"id": 1, "f": 9007199254740992.0, "at": "2024-03-01T10:00:00.000001Z"})

    def test_a_null_does_not_become_the_default(self):
        columns = {"id": "int64", "n": {"type": "int64", "default": 10}}
        source, copy, path = self.create(columns), self.create(columns), self.file()
        self.put(source, [{"id": 1, "n": None}, {"id": 2}])
        self.fscluster("export", source, path)
        self.fscluster("import", copy, path)
        self.fscluster("import", copy, self.file("id\n3\n"))
        self.assertEqual(self.column(copy, "n"), [None, 10, 10])

    def test_a_stray_quote_swallows_no_rows(self):
        table = self.create({"id": "int64", "part": "text"})
        self.fscluster("import", table, self.file('id,part\n1,12" pipe\n2,bolt\n3,nut\n4,6" pipe\n5,washer\n'))
        self.assertEqual(self.column(table, "part"), ['12" pipe', "bolt", "nut", '6" pipe', "washer"])

    def test_an_unclosed_quote_costs_one_row(self):
        table, rejects = self.create({"id": "int64", "part": "text"}), self.file()
        text = 'id,part\n1,"pipe\n2,bolt\n3,"nut"\n4,"screw\n5,washer\n'
        done = self.fscluster("import", table, self.file(text), "--json", "--rejects", rejects, code=1)
        self.assertEqual(self.column(table, "id"), [2, 3, 5])
        self.assertRegex(done.stderr, r"line 2: field 2 opens a quote.*\nline 5: field 2 opens a quote")
        self.assertEqual([json.loads(done.stdout)[name] for name in ("read", "acknowledged", "rejected")], [5, 3, 2])
        self.assertEqual(rejects.read_text(), 'id,part\n1,"pipe\n4,"screw\n')

    def test_a_header_is_matched_to_existing_columns(self):
        table = self.create({"id": "int64", "first_name": "text"})
        done = self.fscluster("import", table, self.file("\ufeffID,First Name\r\n1,Ada\r\n"))
        self.assertIn("`First Name` is imported into the column `first_name`", done.stderr)
        self.assertEqual(self.rows(table), [{"id": 1, "first_name": "Ada"}])

    def test_names_are_kept_as_they_are(self):
        table = 'my "table"/é?&+%'
        self.fscluster("import", table, self.file('ID,"Last, First",id\n1,x,2\n'), "--create", "--key", '"Last, First",ID')
        self.assertEqual(self.rows(table), [{"ID": 1, "Last, First": "x", "id": 2}])
        self.assertEqual(self.fscluster("export", table, "-", "--format", "csv").stdout, 'ID,"Last, First",id\n1,x,2\n')

    def test_local_times_are_not_guessed(self):
        table = self.create({"id": "int64", "at": "timestamp"})
        times = ("2024-07-01 12:00:00", "2024-03-31 02:30:00", "2024-10-27 02:30:00", "2024-10-27 02:30:00+01", "2024-10-27 03:00:00")
        path = self.file("id,at\n" + "".join(f"{n},{time}\n" for n, time in enumerate(times)))
        done = self.fscluster("import", table, path, "--time-zone", "Europe/Berlin", code=1)
        self.assertRegex(done.stderr, r"line 3: .*does not exist.*\nline 4: .*is ambiguous")
        self.assertEqual([time[:16] for time in self.column(table, "at")], ["2024-07-01T10:00", "2024-10-27T01:30", "2024-10-27T02:00"])
        self.assertIn("is read as UTC", self.fscluster("import", table, path).stderr)

    def test_the_exports_of_other_databases(self):
        columns = {"ID": "int64", "First Name": "text", "active": "bool", "ratio": "float64", "price": "decimal", "photo": "bytes",
                   "seen": "timestamp", "token": "uuid", "doc": "json"}
        values = [
            (1, "Ada", True, 0.1, "12.5", b64(b"\xde\xad\xbe\xef"), "2024-03-01T10:00:00.000000Z", "123e4567-e89b-12d3-a456-426614174000", {"a": [1, "x"]}),
            (2, "", False, 1e100, "89490200001234567891", "", "2024-07-01T10:00:00.123456Z", None, []),
            (3,) + (None,) * 8,
            (4, '12" pipe,\ttab\nline\r\\N é', True, -2.5e-7, "-0.001", b64(b"\0\t\n\\\xff"), "1880-01-01T00:00:00.000000Z", None, None),
            (5, "\\N", False, 0.30000000000000004, "0", b64(b"A"), "1999-12-31T23:59:59.500000Z", None, None)]
        files = {
            "postgresql.csv": (),
            "postgresql.tsv": ("--format", "postgres-text"),
            "postgresql-headerless.tsv": ("--format", "postgres-text", "--no-header"),
            "postgresql-semicolon.csv": ("--delimiter", ";", "--null", "NULL"),
            "postgresql.ndjson": (),
            "sqlite.csv": ("--bytes", "hex"),
            "sqlite.json": ("--format", "sqlite-json", "--bytes", "hex"),
            "mariadb-outfile.tsv": ("--format", "mysql", "--no-header"),
            "mariadb-outfile.csv": ("--format", "mysql-csv", "--columns", ",".join(columns)),
            "mariadb-batch.tsv": ("--format", "mysql-batch")}
        self.assertEqual(sorted(files), sorted(path.name for path in EXPORTS.glob("[a-z]*.*")))
        for name, options in files.items():
            with self.subTest(name):
                expected = [dict(zip(columns, row)) for row in values]
                if name == "sqlite.csv":
                    expected[4]["ratio"] = 0.3  # SQLite writes 15 digits.
                table = self.create(columns, key=("ID",))
                self.fscluster("import", table, self.file((EXPORTS / name).read_bytes(), name), *options)
                self.assertEqual(self.rows(table), expected)
        table = self.name()
        self.fscluster("import", table, self.file((EXPORTS / "postgresql.csv").read_bytes()), "--create", "--key", "ID")
        self.assertEqual(self.types(table), {**columns, "price": "text", "doc": "text"})

    def test_export_then_import_is_the_identity(self):
        """FS_SEEDS=100 runs more seeds."""
        variants = ((".ndjson", ()), (".csv", ()), (".csv", ("--delimiter", ".", "--null", "0")), (".tsv", ("--null", "\\N")))
        for seed in seeds.seeds(0, int(os.environ.get("FS_SEEDS", len(KEY_TYPES)))):
            generator = Generator(seed)
            columns, key = generator.schema(KEY_TYPES[seed % len(KEY_TYPES)])
            source = self.create(columns, key)
            self.put(source, [generator.row(columns, key) for _ in range(80)], key)
            for suffix, options in (*variants[:2], variants[2 + seed % 2]):
                with self.subTest(seed=seed, suffix=suffix, options=options):
                    copy, path = self.create(columns, key), self.file(suffix=suffix)
                    self.fscluster("export", source, path, "--page", 30, *options)
                    self.fscluster("import", copy, path, *options)
                    self.assertEqual(self.lines(copy), self.lines(source))

    def test_a_table_of_one_text_column_is_the_identity(self):
        source = self.create({"id": "text"})
        self.put(source, [{"id": text} for text in Generator.TEXTS])
        for suffix in (".csv", ".ndjson"):
            copy, path = self.create({"id": "text"}), self.file(suffix=suffix)
            self.fscluster("export", source, path)
            self.fscluster("import", copy, path)
            self.assertEqual(self.lines(copy), self.lines(source))

    def test_large_rows(self):
        columns = {"id": "int64", "v": "text"}
        table, copy, path = self.create(columns), self.create(columns), self.file(suffix=".ndjson")
        values = ["a", "x" * 1_048_000, "b", "y" * 1_049_000, "\x01" * 800_000, "c"]
        done = self.fscluster("import", table, self.file("id,v\n" + "".join(f"{n},{v}\n" for n, v in enumerate(values))), code=1)
        self.assertIn("line 5: ", done.stderr)
        self.fscluster("export", table, path)
        self.fscluster("import", copy, path)
        stored = self.column(copy, "v")
        self.assertTrue(stored == values[:3] + values[4:], ([len(value) for value in stored], done.stderr))

    def test_small_rows_replace_large_ones(self):
        """The rows that one batch replaces may exceed the server's limit."""
        table = self.create({"id": "int64", "v": "text"})
        for value in ("x" * 1_000_000, "y"):
            self.fscluster("import", table, self.file("id,v\n" + "".join(f"{n},{value}\n" for n in range(10))))
        self.assertEqual(self.column(table, "v"), ["y"] * 10)


class Generator:
    """Random schemas and rows that favour awkward values."""

    TEXTS = ("", " ", "\t", ".", "..", "/", "a,b", '"', '""', "\n", "\r", "\r\n", "x\r", "\\N", "\\.", "NULL", "null", "0", "007", "1.10",
             "\0", "\ufeff", "é", "e\u0301", "%2C", "+", "\\x41", "\u2028", "😀", "1,a\n2,b", "\\")
    NAMES = ("id", "ID", "First Name", "a,b", 'q"', "é", "e\u0301", "\ufeffx", "line\nbreak", " ", "0", "\\N", "a.b", "a_b", "a b")
    FLOATS = (0.0, -0.0, 5e-324, 1.7976931348623157e308, 1e21, 2.0**53, 0.1 + 0.2)
    JSON = ('"text"', '"null"', '""', "1.10", "123456789012345678901234567890", "-0", "1E400", "true", "[null]", "{}", r'"\u00e9\/"',
            r'{"b":1,"a":"x,\"\n"}', "[" * 128 + "]" * 128)

    def __init__(self, seed):
        self.random = random.Random(seed)

    def value(self, kind):
        choice, number = self.random.choice, self.random.randrange
        if kind == "bool":
            return choice((True, False))
        if kind == "int64":
            return choice((0, -2**63, 2**63 - 1, number(-2**63, 2**63), number(100)))
        if kind == "float64":
            return choice((choice(self.FLOATS), struct.unpack("d", struct.pack("Q", number(0x7FF << 52)))[0]))
        if kind == "decimal":
            return choice(("0", "9" * 38, "-1e-38", f"{number(-10**37, 10**37)}e-{number(39)}"))
        if kind == "text":
            return "".join(choice(self.TEXTS) for _ in range(choice((1, 1, 3))))
        if kind == "bytes":
            return b64(self.random.randbytes(number(7)))
        if kind == "timestamp":
            time = datetime.datetime.min + datetime.timedelta(microseconds=number(9998 * 365 * 86400 * 10**6))
            return choice(("0000-01-01T00:00:00Z", "9999-12-31T23:59:59.999999Z", time.isoformat() + "Z"))
        if kind == "uuid":
            return str(uuid.UUID(int=number(2**128)))
        return RawJSON(choice(self.JSON))

    def schema(self, first_key_type):
        names = self.random.sample(self.NAMES, len(self.NAMES))
        key = names[:self.random.randint(1, 3)]
        columns = {name: {"type": self.random.choice(KEY_TYPES)} for name in key} | {key[0]: {"type": first_key_type}}
        for name, kind in zip(names[len(key):], TYPES + ("text",) * 3):
            default = {"nullable": True, "default": {"a": 1} if kind == "json" else self.value(kind)}
            columns[name] = {"type": kind, **self.random.choice(({"nullable": False}, {"nullable": True}, default, default))}
        return dict(self.random.sample(list(columns.items()), len(columns))), key

    def row(self, columns, key):
        row = {}
        for name, column in columns.items():
            case = self.random.randrange(4) if name not in key and column["nullable"] else 2
            if case > 0:
                row[name] = self.value(column["type"]) if case > 1 else None
        return row


class RawJSON:
    """JSON text that is sent exactly as it is spelled."""

    def __init__(self, text):
        self.text = text


def encode(value):
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(name)}:{encode(member)}" for name, member in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(encode, value)) + "]"
    return value.text if isinstance(value, RawJSON) else json.dumps(value)


class Batches(ImportCase):
    COLUMNS = {"id": "int64", "v": "int64"}
    KEYS = 2003

    def text(self, lines):
        """Keys repeat, and every 97th row is bad."""
        return "".join(f"{line * 37 % self.KEYS},{'bad' if line % 97 == 0 else line}\n" for line in lines)

    def check(self, table, count, summary):
        expected = {line * 37 % self.KEYS: line for line in range(count) if line % 97}
        self.assertTrue({row["id"]: row["v"] for row in self.rows(table)} == expected, "the last row of each key wins")
        bad = len(range(0, count, 97))
        self.assertEqual((summary["read"], summary["rejected"], summary["acknowledged"] + summary["acknowledged_before"]), (count, bad, count - bad))

    def shards(self, table):
        return self.call("GET", f"/v1/shards?table={table}").json["shards"]

    def test_batches_are_the_default(self):
        table, acked = self.create(self.COLUMNS), self.file()
        self.fscluster("import", table, self.file("id,v\n" + "".join(f"{n},1\n" for n in range(3000))), "--acked", acked)
        etags = [json.loads(line)["etag"] for line in acked.read_text().splitlines()]
        self.assertEqual((len(etags), len(set(etags))), (3000, 3))

    def test_a_hashed_table(self):
        table = self.create(self.COLUMNS, partition="hash", shards=4)
        self.cluster.wait(lambda: len(self.shards(table)) == 4, "the table has its shards", 120)
        summary = json.loads(self.fscluster("import", table, self.file("id,v\n" + self.text(range(9000))), "--json", code=1).stdout)
        self.check(table, 9000, summary)
        self.assertEqual(summary["replaced"], summary["acknowledged"] - self.KEYS)

    def test_splits_and_a_leader_kill_during_an_import(self):
        table, acked = self.create(self.COLUMNS), self.file()
        process = self.spawn("import", table, "-", "--format", "csv", "--json", "--acked", acked, stdin=subprocess.PIPE)

        def feed(step):
            process.stdin.write((("" if step else "id,v\n") + self.text(range(step * 3000, step * 3000 + 3000))).encode())
            process.stdin.flush()

        feed(0)
        self.cluster.wait(lambda: acked.stat().st_size > 0, "rows are imported before the pipe ends", 120)
        for step, cut in enumerate((500, 1000, 1500), 1):
            path = f"/v1/shards/{self.shards(table)[-1]['id']}/split"
            self.cluster.wait(lambda: self.cluster.call("POST", path, {"at": str(cut)}).status == 202, "the split begins", 120)
            feed(step)
            self.cluster.wait(lambda: len(self.shards(table)) == step + 1, "the split is done", 120)
        leader = self.cluster.leader_of(table)
        feed(4)
        self.cluster.kill(leader)
        feed(5)
        out, errors = process.communicate(timeout=300)
        self.cluster.start(leader)
        self.cluster.wait_ready()
        self.assertTrue(out, errors[-1000:])
        self.check(table, 18000, json.loads(out))

    def test_resume_after_kill(self):
        table, rejects, path = self.create(self.COLUMNS), self.file(), self.file("id,v\n" + self.text(range(9000)))
        state, acked = pathlib.Path(f"{path}.fsimport"), self.file()
        acked.unlink()
        os.mkfifo(acked)
        process = self.spawn("import", table, path, "--rejects", rejects, "--acked", acked, "--batch", 20)
        # The import cannot get ahead of this reader by more than a pipe holds, so it is still running when it saves its state.
        with open(acked, "rb", buffering=0) as pipe:
            self.cluster.wait(lambda: pipe.read(1024) and state.exists(), "the import saves its position", 120)
            pipe.read(65536)
            process.kill()
            process.wait()
        self.assertIn("other options", self.fscluster("import", table, path, "--resume", "--null", "x", code=2).stderr)
        summary = json.loads(self.fscluster("import", table, path, "--resume", "--rejects", rejects, "--json", code=1).stdout)
        self.assertTrue(summary["acknowledged_before"] > 0 and summary["acknowledged"] > 0, summary)
        self.check(table, 9000, summary)
        self.assertEqual(rejects.read_text(), "id,v\n" + self.text(range(0, 9000, 97)))
        path.write_text(path.read_text() + "1,1\n")
        self.assertIn("has changed", self.fscluster("import", table, path, "--resume", code=2).stderr)


class InterruptedExports(ImportCase):
    def setUp(self):
        """The rows do not fit into a pipe, so an export stays blocked until its output is read."""
        self.table = self.create({"id": "int64", "v": "text"})
        self.put(self.table, [{"id": n, "v": "x" * 500} for n in range(1000)])
        self.addCleanup(self.release_all)

    def snapshots(self):
        return self.call("GET", "/v1/snapshots").json["snapshots"]

    def release_all(self):
        for snapshot in self.snapshots():
            self.cluster.call("DELETE", f"/v1/snapshots/{snapshot['snapshot']}")

    def blocked_export(self, *options):
        process = self.spawn("export", self.table, "-", "--page", 10, *options, bufsize=0)
        self.first = process.stdout.readline()
        self.assertEqual(len(self.snapshots()), 1)
        return process

    def test_a_closed_pipe_releases_the_snapshot(self):
        process = self.blocked_export()
        process.stdout.close()
        self.assertEqual((process.wait(timeout=120), self.snapshots()), (-signal.SIGPIPE, []))

    def test_a_signal_releases_the_snapshot(self):
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            with self.subTest(number):
                process = self.blocked_export()
                process.send_signal(number)
                self.assertEqual((process.wait(timeout=120), self.snapshots()), (-number, []))

    def test_the_lease_is_renewed_until_the_export_is_killed(self):
        process = self.blocked_export("--lease", "6s")
        self.cluster.wait(lambda: [one for one in self.snapshots() if one["age_seconds"] > 6], "the snapshot outlives its first lease", 120)
        process.kill()
        self.cluster.wait(lambda: self.snapshots() == [], "the lease expires", 120)

    def test_the_default_lease_is_short(self):
        self.blocked_export()
        self.assertLessEqual(self.snapshots()[0]["expires_in_seconds"], 60)

    def test_the_output_of_a_failed_export_does_not_import_cleanly(self):
        copy = self.create({"id": "int64", "v": "text"})
        token = self.cluster.make_token("admin", serial="ab" * 16)
        process = self.blocked_export("--format", "csv", "--token", token)
        self.call("POST", "/v1/revocations", {"kind": "token", "serial": "ab" * 16}, 204)
        for node in (1, 2, 3):
            self.cluster.wait(lambda: self.cluster.call("GET", "/v1/tables", node=node, token=token).status == 401, "the token is revoked", 120)
        out, _ = process.communicate(timeout=120)
        self.assertEqual(process.returncode, 1)
        self.fscluster("import", copy, self.file(self.first + out), code=1)

    def test_a_dropped_table_fails_the_export(self):
        process = self.blocked_export()
        self.call("DELETE", f"/v1/tables/{self.table}?confirm={self.table}", status=204)
        process.communicate(timeout=120)
        self.assertEqual((process.returncode, self.snapshots()), (1, []))

    def test_a_failed_export_leaves_the_old_file(self):
        path = self.file("old")
        script = 'trap "" XFSZ; ulimit -f 64; exec "$@"'
        done = subprocess.run(["sh", "-c", script, "sh", *self.command("export", self.table, path)], capture_output=True, timeout=120, check=False)
        self.assertEqual((done.returncode, self.snapshots()), (1, []), done.stderr)
        self.assertEqual((path.read_text(), os.path.exists(f"{path}.partial")), ("old", False))
