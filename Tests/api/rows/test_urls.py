"""How URLs are decoded, with targets sent exactly as written, and conditional reads."""

import json
import os
import unittest
from urllib.parse import quote

from cluster import Cluster


class URLs(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("urls")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.cluster.settings = {node: {"FILESTORED_BALANCE": "off"} for node in (1, 2, 3)}
        cls.cluster.start()
        cls.cluster.wait_ready()

    def expect(self, status, method, target, body=None, headers=None, node=1):
        response = self.cluster.call(method, target, body, headers, node=node)
        self.assertEqual(response.status, status, f"{method} {target[:200]}: {response.body}")
        return response

    def create(self, name, keys=(), partition="range", **key_types):
        """Creates a table with a row for each of `keys` and returns its path. Column v is the position in `keys`."""
        columns = [{"name": column, "type": kind} for column, kind in key_types.items()] + [{"name": "v", "type": "int64", "nullable": True}]
        self.expect(201, "POST", "/v1/tables", {"name": name, "columns": columns, "primary_key": list(key_types), "partition": partition})
        if keys:
            puts = [{"op": "put", "table": name, "key": key, "row": {"v": number}} for number, key in enumerate(keys)]
            self.expect(200, "POST", "/v1/batch", {"operations": puts})
        return f"/v1/tables/{name}"

    def scan(self, target, node=1):
        return [row["v"] for row in self.expect(200, "GET", target, node=node).json["rows"]]

    def test_no_normalized_row_path_deletes_the_table_or_another_row(self):
        table = self.create("normalized", ["", ".", ".."], k="text")
        self.assertIn("?confirm=normalized", self.expect(400, "DELETE", table).json["detail"])
        # How clients and proxies normalize rows/.. and rows/., and what they send if they do not.
        for suffix, status in (("/", 404), ("/rows", 400), ("/rows/", 400), ("/rows/.", 400), ("/rows/..", 400), ("/rows/%2E%2e", 400)):
            self.expect(status, "DELETE", table + suffix)
        self.expect(400, "GET", table + "/rows/")
        self.expect(400, "DELETE", table + "?confirm=true")
        self.assertEqual(self.scan(table + "/rows"), [0, 1, 2])
        self.expect(204, "DELETE", table + "?confirm=normalized")

    def test_location_survives_normalization(self):
        single, pairs = self.create("single", k="text"), self.create("located", a="text", b="bytes")
        for table, key, location in (
                (single, "bash", "/rows/bash"), (single, "a b,c", "/rows/a%20b%2Cc"), (single, "", "/row?key=%22%22"),
                (single, "..", "/row?key=%22..%22"), (single, "a/../b", "/row?key=%22a%2F..%2Fb%22"),
                (pairs, ["..", "AA=="], "/rows/..,AA%3D%3D"), (pairs, ["x,y", "//8="], "/row?key=%5B%22x%2Cy%22%2C%22%2F%2F8%3D%22%5D")):
            created = self.expect(201, "PUT", f"{table}/row?key={quote(json.dumps(key))}", {})
            self.assertEqual(created.headers["location"], table + location)
            self.assertEqual(self.expect(200, "GET", table + location, node=2).headers["etag"], created.headers["etag"])
        self.assertEqual(self.expect(201, "PUT", single + "/rows/c%2Fd", {}).headers["location"], single + "/row?key=%22c%2Fd%22")

    def test_the_longest_keys_fit_into_a_query(self):
        table = self.create("long", k="text")
        for key in ("/" * 4094, "\u6771" * 1364):
            target = f"{table}/row?key={quote(json.dumps(key), safe='')}"
            self.expect(201, "PUT", target, {})
            for node in (1, 2, 3):
                self.assertEqual(self.expect(200, "GET", target, node=node).json["k"], key)

    def test_plus_is_a_space_in_a_query_and_literal_in_a_path(self):
        table = self.create("plus", ["a,b", "new york", "new+york"], k="text")
        for query, expected in (("prefix=new+y", [1]), ("prefix=new%20y", [1]), ("prefix=new%2By", [2]), ("start=new+york&end=new%2B", [1]),
                                ("prefix=a,b", [0]), ("prefix=a%2Cb", [0])):
            self.assertEqual(self.scan(f"{table}/rows?{query}"), expected, query)
        self.assertEqual(self.expect(200, "GET", table + "/rows/new+york").json["v"], 2)

    def test_an_unescaped_plus_in_a_timestamp_is_an_error_with_a_hint(self):
        table = self.create("times", ["2024-03-01T10:00:00Z"], at="timestamp")
        self.assertIn("%2B", self.expect(400, "GET", table + "/rows?start=2024-03-01T10:00:00+00:00").json["detail"])
        self.assertEqual(self.scan(table + "/rows?start=2024-03-01T10:00:00%2B00:00"), [0])

    def test_an_encoded_comma_in_a_composite_bound_is_an_error_on_every_node(self):
        table = self.create("pairs", [["x", 1], ["x,1", 1]], a="text", b="int64")
        for node in (1, 2, 3):
            for name in ("prefix", "start", "end"):
                self.assertEqual(self.expect(400, "GET", f"{table}/rows?{name}=x%2C1", node=node).code, "invalid-key")
            self.assertEqual(self.scan(table + "/rows?prefix=x,1", node), [0])
            self.assertEqual(self.scan(table + "/rows?prefix_key=" + quote('["x,1"]'), node), [1])
        self.expect(400, "GET", table + "/rows/x%2C1")

    def test_bounds_of_a_hashed_table_are_compared_after_decoding(self):
        table = self.create("hashed", [["a b", 1], ["a b", 2], ["c", 1]], partition="hash", a="text", b="int64")
        self.assertEqual(self.scan(table + "/rows?start=a+b,2&prefix=a%20b"), [1])
        self.expect(400, "GET", table + "/rows?start=a+b,2&end=c")

    def test_a_read_with_a_matching_etag_returns_304(self):
        table = self.create("cached", ["a"], k="text")
        row = table + "/rows/a"
        etag = self.expect(200, "GET", row).headers["etag"]
        for node, header in zip((1, 2, 3, 1), (etag, f"W/{etag}", f'"0", {etag}', "*")):
            for method, target in (("GET", row), ("HEAD", row), ("GET", table + "/row?key=%22a%22")):
                response = self.expect(304, method, target, headers={"if-none-match": header}, node=node)
                self.assertEqual((response.headers["etag"], response.body, response.headers.get("content-length")), (etag, b"", None))
        self.expect(200, "PUT", row, {"v": 7})
        self.assertEqual(self.expect(200, "GET", row, headers={"if-none-match": etag}).json["v"], 7)
        self.expect(304, "GET", row, headers={"if-none-match": etag, "fs-read": f"snapshot={etag}"})
        self.expect(404, "GET", table + "/rows/missing", headers={"if-none-match": "*"})
        self.expect(400, "GET", row, headers={"if-none-match": etag.strip('"')})
