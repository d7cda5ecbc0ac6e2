"""Table and column names are any UTF-8 of 1 to 63 bytes without NUL, compared by bytes."""

import json
import os
import subprocess
import unittest
from urllib.parse import quote

from cluster import FSCLUSTER, Cluster

# Canonically equivalent in Unicode, and therefore equal as Swift strings.
COMPOSED, DECOMPOSED = "caf\u00e9", "cafe\u0301"
TABLES = [COMPOSED, DECOMPOSED, "Order Items", 'a/b?c#d%2F+&="\\\n\x1b']
COLUMNS = [COMPOSED, DECOMPOSED, "ID", "id", "First Name", "a,b", 'say "hi"\\\n', "fs_x", "..", "\u540d" * 21]
ROW = {name: number for number, name in enumerate(COLUMNS)}
KEY = "The Key"


def description(name):
    columns = [{"name": KEY, "type": "text"}] + [{"name": column, "type": "int64", "nullable": True} for column in COLUMNS]
    return {"name": name, "columns": columns, "primary_key": [KEY]}


def path(table):
    return "/v1/tables/" + quote(table, safe="")


class Names(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("names")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {node: {"FILESTORED_BALANCE": "off"} for node in (1, 2, 3)}
        cls.cluster.start()
        cls.cluster.wait_ready()

    def expect(self, status, method, target, body=None, node=1):
        response = self.cluster.call(method, target, body, node=node)
        self.assertEqual(response.status, status, f"{method} {target}: {response.body}")
        return response

    def create(self, name):
        response = self.expect(201, "POST", "/v1/tables", description(name))
        self.addCleanup(self.expect, 204, "DELETE", f"{path(name)}?confirm={quote(name, safe='')}")
        return response

    def fscluster(self, *arguments):
        return subprocess.run([FSCLUSTER, *arguments, "--directory", self.cluster.path], check=True, capture_output=True, text=True).stdout

    def test_each_name_is_a_distinct_table_or_column(self):
        for name in TABLES:
            self.assertEqual(self.create(name).headers["location"], path(name))
            location = self.expect(201, "PUT", path(name) + "/rows/k", {**ROW, "ID": TABLES.index(name)}, node=2).headers["location"]
            self.assertEqual(location, path(name) + "/rows/k")
        listed = [table["name"] for table in self.expect(200, "GET", "/v1/tables").json["tables"]]
        self.assertEqual(listed, sorted(TABLES, key=str.encode))
        for number, name in enumerate(TABLES):
            node = number % 3 + 1
            self.assertEqual(self.expect(200, "GET", path(name), node=node).json["columns"], description(name)["columns"])
            self.assertEqual(self.expect(200, "GET", path(name) + "/rows/k", node=node).json, {KEY: "k", **ROW, "ID": number})
            shards = self.expect(200, "GET", "/v1/shards?table=" + quote(name, safe=""), node=node).json["shards"]
            self.assertEqual([shard["table"] for shard in shards], [name])
            self.assertEqual(self.expect(404, "GET", path(name) + "/rows/other").json["table"], name)
            self.assertEqual([shard["table"] for shard in json.loads(self.fscluster("shards", name, "--json"))["shards"]], [name])
        for column in COLUMNS:
            projected = self.expect(200, "GET", f"{path(COMPOSED)}/rows/k?columns={quote(column, safe='')},The%20Key").json
            self.assertEqual(list(projected), [column, KEY])
        listing = self.fscluster("shards")
        self.assertEqual((len(listing.splitlines()), "\x1b" in listing), (2 + len(TABLES), False), listing)

        # A batch must not write the rows of one table into another whose name looks the same.
        numbers = {COMPOSED: 1, DECOMPOSED: 2}
        operations = [{"op": "put", "table": name, "key": "batch", "row": {"ID": number}} for name, number in numbers.items()]
        self.expect(200, "POST", "/v1/batch", {"operations": operations})
        self.assertEqual({name: self.expect(200, "GET", path(name) + "/rows/batch").json["ID"] for name in numbers}, numbers)

    def test_a_lookup_across_shards_keeps_spaces_in_names(self):
        name = "Split Table"
        self.create(name)
        for key in "az":
            self.expect(201, "PUT", f"{path(name)}/rows/{key}", ROW)
        shard = self.expect(200, "GET", "/v1/shards?table=" + quote(name)).json["shards"][0]["id"]
        self.fscluster("split", str(shard), "--at", "m")
        found = self.expect(200, "POST", "/v1/lookup", {"table": name, "keys": ["z", "a"], "columns": [KEY, "First Name"]}).json
        self.assertEqual(found["rows"], [{KEY: key, "First Name": ROW["First Name"]} for key in "za"])

    def test_invalid_names_are_rejected(self):
        for name in ("", ".", "..", "a\0", "fs_x", "fs_\u0301", "\u00e9" * 32):
            self.assertEqual(self.expect(400, "POST", "/v1/tables", description(name)).code, "invalid-argument", name)

    def test_dump_escapes_names_and_selects_a_table_by_bytes(self):
        for name in TABLES:
            self.create(name)
            self.expect(201, "PUT", path(name) + "/rows/k", ROW)
        # A split finishes only when a majority has written a checkpoint of the shard's lane, which is what dump reads.
        for shard in self.expect(200, "GET", "/v1/shards").json["shards"]:
            if shard["table"] in TABLES:
                self.fscluster("split", str(shard["id"]), "--at", "m")
        for node in (1, 2, 3):
            self.cluster.stop(node)
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(self.cluster.start)

        def dump(node, *arguments):
            done = subprocess.run([FSCLUSTER, "dump", "--data", f"{self.cluster.path}/n{node}/data", *arguments], capture_output=True)
            return [json.loads(line) for line in done.stdout.splitlines() if b'"sql.catalog"' not in line]

        # Each table is dumped from a node whose checkpoint has it.
        dumps = {node: dump(node) for node in (1, 2, 3)}
        self.assertEqual({line["table"] for lines in dumps.values() for line in lines}, set(TABLES))
        source = {line["table"]: node for node, lines in dumps.items() for line in lines}
        for name, node in source.items():
            self.assertEqual([line["row"] for line in dumps[node] if line["table"] == name], [{KEY: "k", **ROW}])
        node = source[DECOMPOSED]
        self.assertEqual(dump(node, "--table", DECOMPOSED), [{KEY: "k", **ROW}])
