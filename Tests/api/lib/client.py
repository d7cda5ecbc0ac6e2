"""A client for the tests of transactions, which need many requests and therefore persistent connections."""

import collections
import concurrent.futures
import contextlib
import copy
import http.client
import json
import os
import ssl
import time
import unittest

from cluster import Cluster, Response

NODES = (1, 2, 3)
READ_COMMITTED, REPEATABLE_READ, SERIALIZABLE = LEVELS = ("read-committed", "repeatable-read", "serializable")
# In a table that is split at CUTS, these rows are in three shards, which n1, n2 and n3 lead.
CUTS = (100, 200)
A, B, C = 1, 101, 201


class Problem(AssertionError):
    """An error response. It fails a test that does not expect it."""

    def __init__(self, request, response):
        super().__init__(f"{request}: {response.body[:500]}")
        self.headers, self.json = response.headers, response.json
        self.status, self.code, self.retry = response.status, response.code, self.json["retry"]


class Connections:
    """HTTP/1.1 connections for any number of threads. A connection is reused only while its node's process runs."""

    # A node closes idle connections, so one that was unused for longer is replaced.
    IDLE_SECONDS_MAX = 30

    def __init__(self, cluster):
        self.cluster = cluster
        self._context = ssl.create_default_context(cafile=f"{cluster.path}/ca/nodes.pem")
        self._idle = collections.defaultdict(list)

    def request(self, node, method, path, body, headers):
        """Returns the response. Raises `ConnectionError` if there is none, and never retries."""
        process = self.cluster.processes.get(node)
        if process is None:
            raise ConnectionError(f"n{node} is not running")
        idle = self._idle[process.pid]
        try:
            connection, used_at = idle.pop()
            if time.monotonic() - used_at > self.IDLE_SECONDS_MAX:
                # The next request connects again.
                connection.close()
        except IndexError:
            connection = http.client.HTTPSConnection("127.0.0.1", self.cluster.ports[node - 1], context=self._context, timeout=150)
        try:
            connection.request(method, path, body, headers)
            reply = connection.getresponse()
            response = Response(reply.status, {name.lower(): value for name, value in reply.getheaders()}, reply.read(), {})
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise ConnectionError(f"{method} {path} at n{node}: {error!r}") from error
        idle.append((connection, time.monotonic()))
        return response

    def close(self):
        for idle in self._idle.values():
            for connection, _ in idle:
                connection.close()


class Client:
    """Sends requests to one node about one table, whose rows have an integer key `k` and an integer value `v`.

    Error responses are raised as `Problem`. `via`, `on` and `using` return modified copies.
    """

    def __init__(self, connections, table, node=1, headers=None):
        self.connections, self.table, self.node = connections, table, node
        self.headers = headers or {"authorization": f"Bearer {connections.cluster.token}", "fs-timeout-ms": "30000"}

    def _copy(self, **changes):
        other = copy.copy(self)
        vars(other).update(changes)
        return other

    def via(self, node):
        return self._copy(node=node)

    def on(self, table):
        return self._copy(table=table)

    def using(self, headers):
        return self._copy(headers={**self.headers, **headers})

    def locking(self, mode):
        return self.using({"fs-lock": mode})

    def call(self, method, path, body=None):
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        response = self.connections.request(self.node, method, path, data, self.headers)
        if response.status >= 400:
            self.connections.cluster.check_problem(response)
            raise Problem(f"{method} {path} at n{self.node}", response)
        return response

    def stored_name(self, table):
        """Returns the name under which a table or an index of SQL is stored."""
        return self.using({"fs-schema": "fs_storage"}).call("GET", f"/v1/shards?table={table}").json["shards"][0]["table"]

    # -- rows

    def row(self, method, key, body=None):
        return self.call(method, f"/v1/tables/{self.table}/rows/{key}", body)

    def get(self, key):
        """Returns the row's value, or None if there is no such row."""
        try:
            return self.row("GET", key).json["v"]
        except Problem as problem:
            if problem.code != "row-not-found":
                raise
            return None

    def put(self, key, value):
        return self.row("PUT", key, {"v": value})

    def delete(self, key):
        return self.row("DELETE", key)

    def lookup(self, *keys):
        rows = self.call("POST", "/v1/lookup", {"table": self.table, "keys": keys, "columns": ["v"]}).json["rows"]
        return [row and row["v"] for row in rows]

    def pages(self, query=""):
        """Yields each page of a scan as a list of (key, value). `query` starts with `&`."""
        cursor = ""
        while True:
            page = self.call("GET", f"/v1/tables/{self.table}/rows?columns=k,v{query}{cursor}").json
            yield [(row["k"], row["v"]) for row in page["rows"]]
            if "cursor" not in page:
                return
            cursor = f"&cursor={page['cursor']}"

    def scan(self, query=""):
        return [row for page in self.pages(query) for row in page]

    def stream(self, query=""):
        response = self.using({"accept": "application/x-ndjson"}).call("GET", f"/v1/tables/{self.table}/rows?columns=k,v{query}")
        return [(row["k"], row["v"]) for row in map(json.loads, response.body.splitlines())]

    def operation(self, op, key, **fields):
        return {"op": op, "table": self.table, "key": key, **fields}

    def batch(self, *operations):
        return self.call("POST", "/v1/batch", {"operations": operations})

    def write(self, values, padding=0):
        """Writes {key: value} in one batch. None deletes a row, and `padding` adds that many bytes to each row."""
        more = {"padding": "x" * padding} if padding else {}
        return self.batch(*(
            self.operation("delete", key) if value is None else self.operation("put", key, row={"v": value, **more})
            for key, value in values.items()))

    # -- transactions

    def begin(self, isolation=SERIALIZABLE, **options):
        """Begins a transaction that this client's node coordinates."""
        return self.join(self.call("POST", "/v1/transactions", {"isolation": isolation, **options}).json["id"])

    def join(self, transaction_id):
        return Transaction(self, transaction_id)


class Transaction(Client):
    """A client whose row calls take part in a transaction."""

    def __init__(self, client, transaction_id):
        super().__init__(client.connections, client.table, client.node, {**client.headers, "fs-transaction": transaction_id})
        self.id = transaction_id

    def _control(self, method, path=""):
        headers = {name: value for name, value in self.headers.items() if name != "fs-transaction"}
        return self._copy(headers=headers).call(method, f"/v1/transactions/{self.id}{path}")

    def status(self):
        return self._control("GET").json

    def commit(self):
        """Returns the commit timestamp."""
        reply = self._control("POST", "/commit").json
        assert reply["state"] == "committed", reply
        return reply["timestamp"]

    def rollback(self):
        reply = self._control("POST", "/rollback").json
        assert reply == {"state": "aborted"}, reply

    def savepoint(self, name):
        self._control("PUT", f"/savepoints/{name}")

    def rollback_to(self, name):
        self._control("POST", f"/savepoints/{name}/rollback")

    def release(self, name):
        self._control("DELETE", f"/savepoints/{name}")


def retrying(call, *arguments, seconds=60):
    """Repeats a call for as long as it fails with an error that allows a retry. The call must be safe to repeat."""
    end = time.monotonic() + seconds
    while True:
        try:
            return call(*arguments)
        except (Problem, ConnectionError) as error:
            if getattr(error, "retry", None) == "never" or time.monotonic() > end:
                raise
        time.sleep(0.05)


class Database:
    """A running cluster whose leaders stay where they are put. `settings` maps nodes to environment variables."""

    def __init__(self, add_cleanup, settings=None):
        self.cluster = Cluster("transactions")
        add_cleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.cluster.settings = {node: {"FILESTORED_BALANCE": "off", **(settings or {}).get(node, {})} for node in NODES}
        self.cluster.start()
        self.cluster.wait_ready()
        connections = Connections(self.cluster)
        add_cleanup(connections.close)
        self.client = Client(connections, table=None)

    def wait(self, condition, what, seconds=60):
        self.cluster.wait(condition, what, seconds, pause=0.005)

    # -- shards

    def create(self, table, cuts=(), **options):
        """Creates a table whose shards are led by n1, n2, n3, n1, …, and returns a client for it."""
        columns = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}, {"name": "padding", "type": "text", "nullable": True}]
        self.client.call("POST", "/v1/tables", {"name": table, "columns": columns, "primary_key": ["k"], **options})
        for position, cut in enumerate(cuts):
            self.split(table, position, cut)
        self.spread_leaders(table)
        return self.client.on(table)

    def spread_leaders(self, table):
        for position, shard in enumerate(self.shards(table)):
            retrying(self.client.call, "POST", f"/v1/shards/{shard['id']}/leader", {"to": f"n{NODES[position % 3]}"})

    def stored_tables(self):
        """Returns the names of all tables as they are stored, which includes the indexes and catalogs of SQL."""
        return {table["name"] for table in self.client.using({"fs-schema": "fs_storage"}).call("GET", "/v1/tables").json["tables"]}

    def shards(self, table):
        return retrying(self.client.call, "GET", f"/v1/shards?table={table}").json["shards"]

    def split(self, table, position, key):
        self._run_job(table, position, "split", {"at": str(key)})

    def detach(self, table):
        self._run_job(table, 0, "detach", {"table": table})

    def merge(self, table, position):
        self._run_job(table, position, "merge", None)

    def _run_job(self, table, position, action, body):
        # A table that is given by its stored name is split at a stored key.
        client = self.client.using({"fs-schema": "fs_storage"}) if table.startswith("sql.") else self.client
        job = retrying(client.call, "POST", f"/v1/shards/{self.shards(table)[position]['id']}/{action}", body).json
        path = f"/v1/jobs/{job['id']}"
        self.cluster.wait(lambda: "waits_for" not in self.client.call("GET", path).json, f"the end of {job}")
        ended = self.client.call("GET", path).json
        assert ended["state"] == "done", ended

    # -- observing all running nodes

    def _get_from_all(self, path):
        return [self.client.via(node).call("GET", path) for node in sorted(self.cluster.processes)]

    def transactions(self):
        return {one["id"]: one for response in self._get_from_all("/v1/transactions") for one in response.json["transactions"]}

    def lock_waits(self):
        return [wait for response in self._get_from_all("/v1/transactions") for wait in response.json["lock_waits"]]

    def metrics(self, *names):
        """Returns the sum over the nodes of each metric. The names omit `filestore_`."""
        pages = [
            dict(line.rsplit(" ", 1) for line in response.body.decode().splitlines() if line.startswith("filestore_"))
            for response in self._get_from_all("/metrics")]
        return [sum(float(page[f"filestore_{name}"]) for page in pages) for name in names]

    def wait_until_idle(self):
        self.wait(
            lambda: self.metrics("transactions_active", "row_locks", "lock_waiters") == [0, 0, 0],
            "no transaction, lock or waiter is left")

    def roll_back_all(self):
        for transaction_id in self.transactions():
            # The transaction may have ended in the meantime, or may be a batch.
            with contextlib.suppress(Problem):
                self.client.join(transaction_id).rollback()


class TransactionCase(unittest.TestCase):
    """Subclasses set `database`. After each test, the open transactions are rolled back and no lock may be left."""

    maxDiff = 2000
    database = None

    def setUp(self):
        self.threads = concurrent.futures.ThreadPoolExecutor(64)
        self.addCleanup(self.threads.shutdown)

    def tearDown(self):
        for node, process in self.database.cluster.processes.items():
            self.assertIsNone(process.poll(), self.database.cluster.log_end(node))
        self.database.roll_back_all()
        self.database.wait_until_idle()

    def fails(self, code, call, *arguments):
        """Asserts that a call fails with this error code, and returns the `Problem`."""
        with self.assertRaises(Problem) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.code, code, caught.exception)
        return caught.exception

    def blocked(self, holder, call, *arguments):
        """Starts a call in a thread, and returns its future once a node reports that the call waits for `holder`."""

        def waits():
            return sum(holder.id in wait["blocked_by"] for wait in self.database.lock_waits())

        before = waits()
        future = self.threads.submit(call, *arguments)
        self.database.wait(lambda: future.done() or waits() > before, f"a request waits for {holder.id}")
        if future.done():
            self.fail(f"the request did not wait, and returned {future.result()}")
        return future
