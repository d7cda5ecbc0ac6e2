"""stock_clients.py CLIENT URL CA TOKEN: one test of create, put, get, scan and delete with awkward names and keys.

test_clients.py runs this once for each stock client, with the virtualenv's interpreter. Query parameters are always encoded by the
client under test. For `generated`, the package of that name must be importable.
"""

import base64
import importlib
import json
import ssl
import sys
import urllib.error
import urllib.parse
import urllib.request

CLIENT, URL, CA, TOKEN = sys.argv[1:]
HEADERS = {"authorization": f"Bearer {TOKEN}", "fs-timeout-ms": "120000"}
TLS = ssl.create_default_context(cafile=CA)

TEXTS = ["", ".", "..", "...", "/", "a/b", "a/../b", "../../other", "b", "back\\slash", "new york", "new+york", "new%20york", "g++", "100%",
         "%2E%2E", "x", "x,1", ",", "what?a=b&c", "#hash", "semi;colon", '"quoted"', '["x",1]', "12", "null", " edges ", "line\nbreak\0",
         "caf\u00e9", "cafe\u0301", "\u6771\u4eac", "\U0001f600"]
PAIRS = [["", 0], ["..", -1], ["a/b c+", 2**63 - 1], ["x", 1], ["x", 2], ["x,1", 1], ["xy", 1]]
VALUE, OTHER = "Total, net +%", "a b"


class PlainClient:
    """A general HTTP client. Subclasses implement send(method, url, params, body), which returns the status and the body."""

    def call(self, method, path, body=None, **params):
        status, content = self.send(method, URL + path, params, body)
        return status, json.loads(content) if content else None

    @staticmethod
    def path(table):
        return "/v1/tables/" + urllib.parse.quote(table, safe="")

    def create_table(self, body):
        return self.call("POST", "/v1/tables", body)

    def drop_table(self, table, **params):
        return self.call("DELETE", self.path(table), **params)

    def put_row(self, table, body, **params):
        return self.call("PUT", self.path(table) + "/row", body, **params)

    def get_row(self, table, **params):
        return self.call("GET", self.path(table) + "/row", **params)

    def delete_row(self, table, **params):
        return self.call("DELETE", self.path(table) + "/row", **params)

    def scan(self, table, **params):
        return self.call("GET", self.path(table) + "/rows", **params)

    def delete_row_by_path(self, table, key):
        return self.call("DELETE", f"{self.path(table)}/rows/{urllib.parse.quote(key, safe='')}")


class Requests(PlainClient):
    def __init__(self):
        self.session = importlib.import_module("requests").Session()

    def send(self, method, url, params, body):
        response = self.session.request(method, url, params=params, json=body, headers=HEADERS, verify=CA)
        return response.status_code, response.content


class Urllib(PlainClient):
    def send(self, method, url, params, body):
        query = "?" + urllib.parse.urlencode(params, doseq=True) if params else ""
        request = urllib.request.Request(url + query, None if body is None else json.dumps(body).encode(), HEADERS, method=method)
        try:
            with urllib.request.urlopen(request, context=TLS) as response:
                return response.status, response.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()


class Httpx(PlainClient):
    def __init__(self, version):
        self.version = version
        self.client = importlib.import_module("httpx").Client(http2=version == "HTTP/2", verify=TLS, headers=HEADERS, timeout=None)

    def send(self, method, url, params, body):
        response = self.client.request(method, url, params=params, json=body)
        assert response.http_version == self.version, response.http_version
        return response.status_code, response.content


class Generated:
    """The client that openapi-python-client made. Each method is the generated operation of the same name."""

    def __init__(self):
        self.models = importlib.import_module("generated.models")
        self.client = importlib.import_module("generated").AuthenticatedClient(URL, TOKEN, verify_ssl=TLS)

    def __getattr__(self, name):
        def call(*path, body=None, **params):
            if body is not None:
                params["body"] = (self.models.Table if name == "create_table" else self.models.Row).from_dict(body)
            operation = importlib.import_module(f"generated.api.default.{name}")
            response = operation.sync_detailed(*path, client=self.client, fs_timeout_ms=120000, **params)
            return response.status_code, response.parsed and response.parsed.to_dict()
        return call


def check(actual, expected, *context):
    assert actual == expected, f"{context}: got {actual!r}, expected {expected!r}"


def succeed(status, result):
    check(result[0], status, result[1])
    return result[1]


def create(client, name, **key_types):
    columns = [{"name": column, "type": kind} for column, kind in key_types.items()]
    columns += [{"name": column, "type": "int64", "nullable": True} for column in (VALUE, OTHER)]
    succeed(201, client.create_table(body={"name": name, "columns": columns, "primary_key": list(key_types)}))


def scan(client, table, **params):
    """The values of the rows that match, read in pages of five to exercise the cursor."""
    values = []
    while True:
        page = succeed(200, client.scan(table, limit=5, columns=[VALUE], **params))
        values += [row[VALUE] for row in page["rows"]]
        if "cursor" not in page:
            return values
        params["cursor"] = page["cursor"]


def put_and_get(client, table, columns, keys):
    """Writes row number N of `keys` with the value N, and then reads all rows back."""
    for number, key in enumerate(keys):
        succeed(201, client.put_row(table, body={VALUE: number}, key=json.dumps(key)))
    for number, key in enumerate(keys):
        expected = dict(zip(columns, key if isinstance(key, list) else [key]))
        check(succeed(200, client.get_row(table, key=json.dumps(key))), {**expected, VALUE: number, OTHER: None})


def delete_and_drop(client, table, keys):
    for key in keys:
        succeed(204, client.delete_row(table, key=json.dumps(key)))
        check(succeed(404, client.get_row(table, key=json.dumps(key)))["code"], "row-not-found", key)
    check(scan(client, table), [])
    succeed(204, client.drop_table(table, confirm=table))


def text_keys(client, table):
    keys = sorted(TEXTS, key=str.encode)
    create(client, table, k="text")
    put_and_get(client, table, ["k"], keys)
    for number, key in enumerate(keys):
        matching = [position for position, other in enumerate(keys) if other.startswith(key)]
        check(scan(client, table, prefix=key), matching, key)
        check(scan(client, table, prefix_key=json.dumps(key)), matching, key)
        if number > 0:
            check(scan(client, table, start=keys[number - 1], end=key), [number - 1], key)
    check(scan(client, table, prefix="new y"), [keys.index("new york")])
    check(list(succeed(200, client.get_row(table, key='"x"', columns=[OTHER, VALUE]))), [OTHER, VALUE])
    check(list(succeed(200, client.get_row(table, key='"x"', columns=[f"{OTHER},k"]))), [OTHER, "k"])
    # However a client normalizes these paths, they must delete neither the table nor a row.
    for key in ("..", ".", ""):
        status, problem = client.delete_row_by_path(table, key)
        assert status in (400, 404, 405), (key, status, problem)
    check(scan(client, table), list(range(len(keys))))
    delete_and_drop(client, table, keys)


def composite_keys(client, table):
    create(client, table, a="text", b="int64")
    put_and_get(client, table, ["a", "b"], PAIRS)
    for prefix, expected in ((["x", 1], [3]), (["x,1"], [5]), (["x"], [3, 4, 5, 6]), (["a/b c+"], [2]), (["", 0], [0])):
        check(scan(client, table, prefix_key=json.dumps(prefix)), expected, prefix)
    check(scan(client, table, start_key=json.dumps(["x", 2]), end_key=json.dumps(["xy"])), [4, 5])
    check(scan(client, table, prefix="a/b c"), [2])
    # The encoder sends x%2C1, which could mean either of the first two prefixes above.
    problem = succeed(400, client.scan(table, prefix="x,1"))
    assert "prefix_key" in problem["detail"], problem
    delete_and_drop(client, table, PAIRS)


def timestamp_and_bytes_keys(client, table):
    keys = [["2024-03-01T10:00:00.000000Z", base64.b64encode(data).decode()] for data in (b"", b"\xfb\xff", b"\xff\xff\xfe")]
    create(client, table, at="timestamp", data="bytes")
    put_and_get(client, table, ["at", "data"], keys)
    check(scan(client, table, prefix="2024-03-01T12:00:00+02:00"), [0, 1, 2])
    check(scan(client, table, prefix_key=json.dumps(["2024-03-01T10:00:00+00:00", "+w=="])), [1])
    delete_and_drop(client, table, keys)


def main():
    client = {"requests": Requests, "urllib": Urllib, "httpx-http1": lambda: Httpx("HTTP/1.1"), "httpx-http2": lambda: Httpx("HTTP/2"),
              "generated": Generated}[CLIENT]()
    for test in (text_keys, composite_keys, timestamp_and_bytes_keys):
        test(client, f"{CLIENT} {test.__name__} +%2F,/?#&\u00e9.")


main()
