"""Tests gRPC with stock grpcio and code that protoc generates from Docs/filestore.proto. Also runs the scripts in
Docs/examples.
"""

import atexit
import importlib
import json
import math
import os
import pathlib
import queue
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

# Child processes exec immediately, so grpcio does not need to stop its threads on fork.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"

import grpc
from google.protobuf import descriptor_pb2

import marks
from cluster import Cluster

DOCS = pathlib.Path(__file__).resolve().parents[3] / "Docs"
STOCK = "/usr/share/grpc-proto/grpc"
MADE = pathlib.Path(tempfile.mkdtemp(prefix="filestore-grpc-"))
atexit.register(shutil.rmtree, MADE)
(MADE / "status.proto").write_text("""syntax = "proto3"; package google.rpc;
    message Any { string type_url = 1; bytes value = 2; }
    message Status { int32 code = 1; string message = 2; repeated Any details = 3; }""")
subprocess.run(
    ["protoc", f"-I{DOCS}", f"-I{MADE}", f"-I{STOCK}/health/v1", f"-I{STOCK}/reflection/v1", f"--python_out={MADE}",
     f"--grpc_out={MADE}", f"--plugin=protoc-gen-grpc={shutil.which('grpc_python_plugin')}", f"-o{MADE}/descriptors",
     "filestore.proto", "health.proto", "reflection.proto", "status.proto"], check=True)
sys.path.append(str(MADE))
fs, services, health, health_services, reflection, status = map(importlib.import_module, (
    "filestore_pb2", "filestore_pb2_grpc", "health_pb2", "health_pb2_grpc", "reflection_pb2", "status_pb2"))

# Test values by type. Table `t` has one column of each type, named after the type.
VALUES = {
    "bool": [False, True],
    "int64": [0, -2**63, 2**63 - 1],
    "float64": [-0.0, 5e-324, 1.7976931348623157e308, 0.1 + 0.2],
    "decimal": ["0", "9" * 38, "-0.000001"],
    "text": ["", "a,b/c%2C?&=+ \0\n\"\\é😀", "null"],
    "bytes": [b"", bytes(range(256))],
    "timestamp": [0, -62167219200 * 10**6, 253402300800 * 10**6 - 1, -1],
    "uuid": ["123e4567-e89b-12d3-a456-426614174000"],
    "json": ['"text"', '{"b":[1e400,null,"\\u00e9"],"a":12345678901234567890123}', "[" * 128 + "]" * 128],
}

cluster = None
nodes = {}


class Client:
    def __init__(self, node, token="", certificate=(), options=()):
        files = [f"{cluster.path}/ca/nodes.pem", *certificate]
        credentials = grpc.ssl_channel_credentials(*(pathlib.Path(file).read_bytes() for file in files))
        if token is not None:
            credentials = grpc.composite_channel_credentials(credentials, grpc.access_token_call_credentials(token or cluster.token))
        self.channel = grpc.secure_channel(
            f"127.0.0.1:{cluster.ports[node - 1]}", credentials, [("grpc.enable_http_proxy", 0), *options])
        unittest.addModuleCleanup(self.channel.close)
        self.rows, self.tables = services.RowsStub(self.channel), services.TablesStub(self.channel)
        self.cluster, self.health = services.ClusterStub(self.channel), health_services.HealthStub(self.channel)
        self.transactions, self.changes = services.TransactionsStub(self.channel), services.ChangesStub(self.channel)
        self.leases = services.LeasesStub(self.channel)


def value(kind, content):
    return fs.Value(**{f"{kind}_value": content})


def key(text):
    return fs.Key(values=[value("text", text)])


def row(**columns):
    return fs.Row(columns={kind: value(kind, content) for kind, content in columns.items()})


def write(name, table="t", if_match=None, if_none_match=None, **columns):
    return fs.WriteRequest(table=table, key=key(name), row=row(**columns), if_match=if_match, if_none_match=if_none_match)


def get(name, table="t", **more):
    return fs.GetRequest(table=table, key=key(name), **more)


def described(name, **columns):
    return fs.Table(name=name, primary_key=["k"], columns=[fs.Column(name="k", type="TEXT")] + [
        fs.Column(name=column, type=kind.upper(), nullable=True) for column, kind in columns.items()])


load_tests = marks.in_source_order


def setUpModule():
    global cluster
    cluster = Cluster("grpc")
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.start()
    cluster.wait_ready()
    # These tests do not retry. On a busy machine, a node can stall for longer than the default, and a write then has an unknown outcome.
    cluster.run_fscluster("settings", "set", "election-timeout", "2s")
    nodes.update({node: Client(node) for node in (1, 2, 3)})
    nodes[1].tables.Create(described("t", **{kind: kind for kind in VALUES}))


class Case(unittest.TestCase):
    def setUp(self):
        self.rows, self.tables = nodes[1].rows, nodes[1].tables

    def fails(self, expected, code, method, request, retry="never", **more):
        """Expects a call to fail and returns the error detail, which must agree with the trailers."""
        with self.assertRaises(grpc.RpcError) as caught:
            list(method(request, **more))
        call = caught.exception
        trailers = dict(call.trailing_metadata())
        self.assertEqual(
            (call.code().name, trailers.get("fs-error"), trailers.get("fs-error-retry")), (expected, code, retry), call.details())
        details = status.Status.FromString(trailers["grpc-status-details-bin"])
        self.assertEqual((details.code, details.message), (call.code().value[0], call.details()))
        self.assertEqual(details.details[0].type_url, "type.googleapis.com/filestore.v1.Error")
        error = fs.Error.FromString(details.details[0].value)
        self.assertEqual((error.code, error.retry, error.request_id), (code, retry, trailers["fs-request-id"]))
        return error


class Rows(Case):
    def test_values_round_trip_through_any_node(self):
        for kind, contents in VALUES.items():
            for number, content in enumerate(contents):
                etag = nodes[number % 3 + 1].rows.Put(write("value", **{kind: content})).etag
                for client in nodes.values():
                    found = client.rows.Get(get("value"))
                    self.assertEqual(found.row.columns[kind].SerializeToString(), value(kind, content).SerializeToString())
                    self.assertEqual({name for name, one in found.row.columns.items() if one.WhichOneof("kind")}, {"k", kind})
                    self.assertEqual(found.etag, etag)

    def test_json_sees_the_same_row(self):
        etag = self.rows.Put(write("a/b", bytes=b"\xff\xfe", timestamp=-1, int64=-5)).etag
        response = cluster.call("GET", "/v1/tables/t/rows/a%2Fb?columns=bytes,timestamp,int64")
        self.assertEqual(response.json, {"bytes": "//4=", "timestamp": "1969-12-31T23:59:59.999999Z", "int64": -5})
        self.assertEqual(response.headers["etag"], f'"{etag}"')

    def test_keys_of_every_type(self):
        kinds = [kind for kind in VALUES if kind not in ("float64", "json")]
        self.tables.Create(fs.Table(name="keys", primary_key=kinds, columns=[fs.Column(name=k, type=k.upper()) for k in kinds]))
        for number in range(3):
            contents = {kind: VALUES[kind][number % len(VALUES[kind])] for kind in kinds}
            whole = fs.Key(values=[value(*one) for one in contents.items()])
            self.assertTrue(self.rows.Put(fs.WriteRequest(table="keys", key=whole)).created)
            self.assertEqual(self.rows.Lookup(fs.LookupRequest(table="keys", keys=[whole])).results[0].row, row(**contents))
            pages = self.rows.Scan(fs.ScanRequest(table="keys", prefix=fs.Key(values=whole.values[:5])))
            self.assertEqual([one for page in pages for one in page.rows], [row(**contents)])

    def test_keys_that_a_path_cannot_carry(self):
        for text in ("", ".", "..", "a+b,c d"):
            self.rows.Put(write(text, text=text))
            self.assertEqual(self.rows.Get(get(text, columns=["text"])).row, row(text=text))
            pages = self.rows.Scan(fs.ScanRequest(table="t", start=key(text), limit=1, columns=["text"]))
            self.assertEqual([one for page in pages for one in page.rows], [row(text=text)])
            self.rows.Delete(fs.DeleteRequest(table="t", key=key(text)))

    def test_names_are_compared_by_bytes(self):
        table, columns = 'Odd "name"/+', {"caf\u00e9": "int64", "cafe\u0301": "text", "a,b c": "bool"}
        self.tables.Create(described(table, **columns))
        written = fs.Row(columns={name: value(kind, VALUES[kind][1]) for name, kind in columns.items()})
        self.rows.Put(fs.WriteRequest(table=table, key=key("k"), row=written))
        self.assertEqual(nodes[2].rows.Get(get("k", table, columns=list(columns))).row, written)
        self.tables.Drop(fs.TableName(name=table))

    def test_conditions(self):
        first = self.rows.Put(write("c", if_none_match=True, int64=1, text="stays"))
        for condition in ({"if_none_match": True}, {"if_match": 0}, {"if_match": 2**64 - 1}):
            error = self.fails("FAILED_PRECONDITION", "condition-failed", self.rows.Put, write("c", **condition))
            self.assertEqual((error.current_etag, error.table, error.key), (first.etag, "t", "c"))
        second = self.rows.Update(write("c", if_match=first.etag, int64=2))
        self.assertEqual((first.created, second.created), (True, False))
        self.assertEqual(self.rows.Get(get("c", columns=["int64", "text"])).row, row(int64=2, text="stays"))
        self.fails("FAILED_PRECONDITION", "condition-failed", self.rows.Delete, fs.DeleteRequest(table="t", key=key("c"), if_match=1))
        self.rows.Delete(fs.DeleteRequest(table="t", key=key("c"), if_match=second.etag))
        self.fails("NOT_FOUND", "row-not-found", self.rows.Get, get("c"))

    def test_a_batch_is_all_or_nothing(self):
        batch = fs.BatchRequest(table="t", operations=[
            fs.Operation(kind="PUT", key=key("b1"), if_none_match=True), fs.Operation(kind="UPDATE", key=key("b1"), row=row(int64=7)),
            fs.Operation(kind="CHECK", key=key("b2")), fs.Operation(kind="DELETE", key=key("b2"))])
        self.assertEqual(self.fails("NOT_FOUND", "row-not-found", self.rows.Batch, batch).operation, 2)
        batch.operations[2].if_match = self.rows.Put(write("b2")).etag
        self.assertEqual([one.created for one in self.rows.Batch(batch).results], [True, False, False, False])
        found = self.rows.Lookup(fs.LookupRequest(table="t", keys=[key("b2"), key("b1")], columns=["int64"])).results
        self.assertEqual((found[0].HasField("row"), found[1].row), (False, row(int64=7)))

    def test_a_table_can_have_an_expiry_column(self):
        table = described("expiring", timestamp="timestamp")
        table.expiry_column = "timestamp"
        self.assertEqual(self.tables.Create(table).expiry_column, "timestamp")
        self.tables.Drop(fs.TableName(name="expiring"))
        table.expiry_interval, table.expiry_paused = "720 hours", True
        described_by_node = self.tables.Create(table)
        self.tables.Drop(fs.TableName(name="expiring"))
        copy = self.tables.Create(described_by_node)
        self.assertEqual((copy.expiry_column, copy.expiry_interval, copy.expiry_paused), ("timestamp", "30 days", True))
        self.tables.Drop(fs.TableName(name="expiring"))

    def test_batches_and_lookups_span_tables(self):
        other = described("other", int64="int64")
        other.colocation, other.auto_split = "group", False
        created = self.tables.Create(other)
        self.assertEqual((created.colocation, created.HasField("auto_split"), created.auto_split), ("group", True, False))
        self.addCleanup(self.tables.Drop, fs.TableName(name="other"))
        batch = fs.BatchRequest(table="t", operations=[
            fs.Operation(kind="PUT", key=key("m"), row=row(int64=1)),
            fs.Operation(kind="PUT", table="other", key=key("m"), row=row(int64=2), if_none_match=True)])
        self.assertEqual([one.created for one in nodes[2].rows.Batch(batch).results], [True, True])
        error = self.fails("FAILED_PRECONDITION", "condition-failed", self.rows.Batch, batch)
        self.assertEqual((error.operation, error.table, error.key), (1, "other", "m"))
        lookups = [fs.LookupRequest(table=table, keys=[key("absent"), key("m")], columns=["int64"]) for table in ("other", "t")]
        found = nodes[3].rows.MultiLookup(fs.MultiLookupRequest(lookups=lookups))
        self.assertEqual([[one.row for one in result.results] for result in found.results], [[fs.Row(), row(int64=2)], [fs.Row(), row(int64=1)]])
        self.assertGreater(found.snapshot, 0)
        self.fails("INVALID_ARGUMENT", "invalid-argument", self.rows.MultiLookup, fs.MultiLookupRequest())
        lookups[1].table = "absent"
        self.fails("NOT_FOUND", "table-not-found", self.rows.MultiLookup, fs.MultiLookupRequest(lookups=lookups))

    def test_pages_of_wide_rows_fit_the_default_message_limit(self):
        self.tables.Create(described("wide", **{f"column_with_a_long_name_{number:03}": "int64" for number in range(200)}))
        self.addCleanup(self.tables.Drop, fs.TableName(name="wide"))
        self.rows.Batch(fs.BatchRequest(table="wide", operations=[fs.Operation(kind="PUT", key=key(f"k{number}")) for number in range(1000)]))
        pages = list(self.rows.Scan(fs.ScanRequest(table="wide")))
        self.assertEqual(sum(len(page.rows) for page in pages), 1000)
        self.assertLess(max(page.ByteSize() for page in pages), 2 << 20)

    def test_a_lookup_is_limited_by_its_encoded_keys(self):
        lookup = fs.LookupRequest(table="t", keys=[key("\0" * 2000)] * 5000, columns=["int64"])
        self.fails("RESOURCE_EXHAUSTED", "too-large", self.rows.Lookup, lookup)

    def test_a_lease_and_its_rows(self):
        leases = nodes[2].leases
        self.tables.Create(described("leased", int64="int64"))
        lease = leases.Grant(fs.GrantLeaseRequest(ttl_ms=90_500))
        self.assertEqual((lease.owner, lease.state, lease.ttl_ms), ("admin", "active", 90_500))
        self.rows.Put(write("a", table="leased", int64=1), metadata=[("fs-lease", str(lease.id))])
        self.assertEqual(leases.Renew(fs.RenewLeaseRequest(id=lease.id)).remaining_ms, 90_500)
        self.assertEqual(leases.Get(fs.LeaseRequest(id=lease.id)).id, lease.id)
        self.assertEqual([one.id for one in leases.List(fs.ListLeasesRequest(all=True)).leases], [lease.id])
        leases.Revoke(fs.LeaseRequest(id=lease.id))
        self.fails("NOT_FOUND", "row-not-found", self.rows.Get, fs.GetRequest(table="leased", key=key("a")))
        self.fails("NOT_FOUND", "lease-not-found", leases.Renew, fs.RenewLeaseRequest(id=lease.id))
        self.fails("INVALID_ARGUMENT", "invalid-argument", leases.Grant, fs.GrantLeaseRequest())

    def test_a_change_feed_and_its_bookmark(self):
        changes, name = nodes[2].changes, fs.BookmarkName(name="copy")
        self.tables.Create(described("fed", int64="int64"))
        created = changes.CreateBookmark(fs.CreateBookmarkRequest(name="copy", table="fed"))
        self.fails("ALREADY_EXISTS", "subscription-exists", changes.CreateBookmark, fs.CreateBookmarkRequest(name="copy"))
        self.assertEqual(list(changes.ListBookmarks(fs.Empty()).bookmarks), [created])
        self.assertEqual(changes.AcknowledgeBookmark(fs.AcknowledgeRequest(name="copy", cursor=created.cursor)), changes.GetBookmark(name))
        etags = [self.rows.Put(write("a", table="fed", int64=number)).etag for number in (1, 2)]
        self.tables.Drop(fs.TableName(name="fed"))
        *events, last = changes.Watch(fs.WatchRequest(bookmark="copy"))
        first, second, dropped = (event for event in events if event.WhichOneof("kind") != "checkpoint")
        self.assertEqual([first.timestamp, second.timestamp], etags)
        self.assertEqual(second.change, fs.RowChange(
            operation="UPDATE", table="fed", key=key("a"), before=first.change.after, after=second.change.after))
        self.assertEqual((second.change.after.columns["int64"].int64_value, first.change.HasField("before")), (2, False))
        self.assertEqual((dropped.dropped.name, last.WhichOneof("kind")), ("fed", "checkpoint"))
        changes.DropBookmark(name)
        self.fails("OUT_OF_RANGE", "cursor-too-old", changes.Watch, fs.WatchRequest(table="t", after=1))

    def test_the_names_of_release_1_1_reach_the_same_bookmarks(self):
        changes, name = nodes[2].changes, fs.SubscriptionName(name="former")
        self.tables.Create(described("formerly_fed", int64="int64"))
        created = changes.CreateSubscription(fs.CreateSubscriptionRequest(name="former", table="formerly_fed"))
        self.assertEqual(changes.GetBookmark(fs.BookmarkName(name="former")).SerializeToString(), created.SerializeToString())
        self.assertIn(created, changes.ListSubscriptions(fs.Empty()).subscriptions)
        self.assertEqual(changes.Acknowledge(fs.AcknowledgeRequest(name="former", cursor=created.cursor)), changes.GetSubscription(name))
        etag = self.rows.Put(write("a", table="formerly_fed", int64=1)).etag
        events = changes.Watch(fs.WatchRequest(subscription="former", no_follow=True))
        self.assertEqual([event.timestamp for event in events if event.HasField("change")], [etag])
        changes.DropSubscription(name)
        self.fails("NOT_FOUND", "subscription-not-found", changes.GetSubscription, name)

    def test_a_watch_of_keys(self):
        self.tables.Create(described("watched", int64="int64"))
        self.rows.Put(write("a1", table="watched", int64=1))
        streams = [
            nodes[2].changes.WatchKeys(fs.WatchKeysRequest(table="watched", snapshot=True, **keys))
            for keys in ({"key": key("a1")}, {"prefix": key("a")}, {"start": key("a2"), "end": key("c")})]
        seen = [[], [], []]
        for stream, keys in zip(streams, seen):
            while (event := next(stream)).HasField("change"):
                keys.append(event.change.key)
        for name in ("a2", "b", "c"):
            self.rows.Put(write(name, table="watched", int64=2))
        self.tables.Drop(fs.TableName(name="watched"))
        for stream, keys in zip(streams, seen):
            keys += [event.change.key for event in stream if event.HasField("change")]
        self.assertEqual(seen, [[key("a1")], [key("a1"), key("a2")], [key("a2"), key("b")]])
        self.fails("INVALID_ARGUMENT", "invalid-key", nodes[2].changes.WatchKeys, fs.WatchKeysRequest(table="t", key=fs.Key(values=[fs.Value()])))

    def test_scans(self):
        names = [f"s{number:04}" for number in range(1200)]
        for part in (names[:600], names[600:]):
            self.rows.Batch(fs.BatchRequest(table="t", operations=[fs.Operation(kind="PUT", key=key(name)) for name in part]))

        def scan(**fields):
            pages = list(nodes[2].rows.Scan(fs.ScanRequest(table="t", columns=["k"], **fields)))
            return [one.columns["k"].text_value for page in pages for one in page.rows], pages[-1].cursor

        self.assertEqual(scan(prefix=key("s"), limit=2**64 - 1), (names, ""))
        self.assertEqual(scan(start=key("s0003"), end=key("s0005"), descending=True), (["s0004", "s0003"], ""))
        found, cursor = scan(prefix=key("s"), limit=1001)
        self.assertEqual((found, scan(cursor=cursor)[0]), (names[:1001], names[1001:]))
        self.fails("INVALID_ARGUMENT", "invalid-argument", self.rows.Scan, fs.ScanRequest(table="t", cursor="&x"))

    def test_a_scan_applies_backpressure_and_reports_why_it_was_aborted(self):
        self.tables.Create(described("wide", text="text"))
        for number in range(40):
            self.rows.Put(write(str(number), "wide", text="x" * 200_000))
        slow = Client(1, options=[("grpc.http2.bdp_probe", 0)])
        cancelled, pages = (slow.rows.Scan(fs.ScanRequest(table="wide"), timeout=60) for _ in range(2))
        next(cancelled), next(pages)
        cancelled.cancel()
        time.sleep(0.5)
        self.assertLess(cluster.metric(1, "filestore_http_buffered_bytes"), 3 << 20)
        self.tables.Drop(fs.TableName(name="wide"))
        self.fails("NOT_FOUND", "table-not-found", iter, pages)

    def test_metadata_has_the_same_meaning_as_headers(self):
        once = [("idempotency-key", "once")]
        first = self.rows.Put(write("m", int64=1, bool=True), metadata=once)
        again, call = nodes[2].rows.Put.with_call(write("m", bool=True, int64=1), metadata=once)
        self.assertEqual((again, dict(call.initial_metadata())["fs-replayed"]), (first, "true"))
        self.fails("INVALID_ARGUMENT", "idempotency-mismatch", self.rows.Put, write("m"), metadata=once)
        self.rows.Put(write("m", int64=2))
        self.assertEqual(self.rows.Get(get("m"), metadata=[("fs-read", f"snapshot={first.etag}")]).etag, first.etag)
        leader, follower = cluster.leader_of("t"), nodes[cluster.follower("t")].rows
        _, call = follower.Lookup.with_call(fs.LookupRequest(table="t", keys=[key("m")]), metadata=[("fs-read", "follower")])
        self.assertIn("fs-staleness-ms", dict(call.initial_metadata()))
        error = self.fails("FAILED_PRECONDITION", "wrong-node", follower.Get, get("m"), "elsewhere", metadata=[("fs-route", "direct")])
        self.assertEqual((error.leader, error.leader_address, error.epoch > 0), (f"n{leader}", cluster.url(leader, ""), True))
        self.assertEqual(error.shard.id, cluster.call("GET", "/v1/shards?table=t").json["shards"][0]["id"])
        for wrong in ("fs-nothing", "if-none-match"):
            self.fails("INVALID_ARGUMENT", "invalid-argument", self.rows.Put, write("m"), metadata=[(wrong, "*")])


class ComputedWrites(Case):
    def test_increments_inserts_and_ranges_alone_and_in_a_batch(self):
        self.tables.Create(described("computed", int64="int64", decimal="decimal", text="text"))
        request = fs.IncrementRequest(table="computed", key=key("~a,b"), by=row(int64=2, decimal="0.5"), create=True)
        once = [("idempotency-key", "increment")]
        added = self.rows.Increment(request, metadata=once)
        self.assertEqual((added.row, added.created, added.etag), (row(int64=2, decimal="0.5"), True, self.rows.Get(get("~a,b", "computed")).etag))
        self.assertEqual(nodes[2].rows.Increment(request, metadata=once), added)
        self.fails("INVALID_ARGUMENT", "type-mismatch", self.rows.Increment, fs.IncrementRequest(table="computed", key=key("~a,b"), by=row(text="1")))
        self.fails("NOT_FOUND", "row-not-found", self.rows.Increment, fs.IncrementRequest(table="computed", key=key("c"), by=row(int64=1)))
        name = nodes[3].rows.Insert(fs.InsertRequest(table="computed", row=row(text="é\""))).row.columns["k"].text_value
        self.assertEqual(self.rows.Get(get(name, "computed")).row.columns["text"].text_value, "é\"")
        results = self.rows.Batch(fs.BatchRequest(table="computed", operations=[
            fs.Operation(kind="PUT", key=key("~z"), row=row(int64=1)), fs.Operation(kind="INCREMENT", key=key("~z"), row=row(int64=1)),
            fs.Operation(kind="INSERT"), fs.Operation(kind="DELETE_RANGE", range=fs.Range(prefix=key("~"), limit=1))])).results
        self.assertEqual((results[1].row, results[2].created, results[3]), (row(int64=2), True, fs.WriteResponse(deleted=1, more=True)))
        error = self.fails("INVALID_ARGUMENT", "invalid-argument", self.rows.Batch, fs.BatchRequest(
            table="computed", operations=[fs.Operation(kind="INSERT"), fs.Operation(kind="DELETE_RANGE")]))
        self.assertEqual(error.operation, 1)
        self.assertEqual(self.rows.DeleteRange(fs.DeleteRangeRequest(table="computed", range=fs.Range(all=True))), fs.WriteResponse(deleted=3))

    def test_a_call_begins_or_commits_a_transaction(self):
        with self.assertRaises(grpc.RpcError) as caught:
            self.rows.Get(get("begun"), metadata=[("fs-transaction", "begin")])
        transaction = dict(caught.exception.trailing_metadata())["fs-transaction"]
        request = fs.IncrementRequest(table="t", key=key("begun"), by=row(int64=1), create=True)
        added, call = nodes[2].rows.Increment.with_call(request, metadata=[("fs-transaction", f"{transaction}; commit")])
        self.assertEqual((added.row, int(dict(call.initial_metadata())["fs-committed"])), (row(int64=1), self.rows.Get(get("begun")).etag))

    def test_a_statement_takes_an_idempotency_key(self):
        sql = services.SQLStub(nodes[1].channel)
        first, again = (sql.Execute(fs.ExecuteRequest(statement="select random()"), metadata=[("idempotency-key", "sql")]) for _ in range(2))
        self.assertEqual(list(first), list(again))
        self.assertIn(("fs-replayed", "true"), [*first.initial_metadata(), *again.initial_metadata()])


class Partitions(Case):
    def test_a_partitioned_table_responds_like_a_plain_one(self):
        for statement in (
            "create table whole (k text primary key, int64 bigint, text text)",
            "create table divided (k text primary key, int64 bigint, text text) partition by hash (k)",
            "create table divided_0 partition of divided for values with (modulus 2, remainder 0)",
            "create table divided_1 (text text, int64 bigint, k text not null)",
            "alter table divided attach partition divided_1 for values with (modulus 2, remainder 1)",
        ):
            self.assertEqual(cluster.call("POST", "/v1/sql", {"statement": statement}).status, 200)

        def responses(table):
            rows = nodes[2].rows
            rows.Batch(fs.BatchRequest(table=table, operations=[
                fs.Operation(kind="PUT", key=key(name), row=row(int64=number, text=name)) for number, name in enumerate("abcdefgh")]))
            for name in "abcd":
                rows.Update(write(name, table, if_match=rows.Get(get(name, table)).etag, text="changed"))
                yield rows.Increment(fs.IncrementRequest(table=table, key=key(name), by=row(int64=10))).row
                yield rows.Get(get(name, table)).row
            rows.Delete(fs.DeleteRequest(table=table, key=key("e")))
            looked_up = rows.Lookup(fs.LookupRequest(table=table, keys=[key(name) for name in "heb"], columns=["text", "k"]))
            self.assertGreaterEqual(looked_up.snapshot, rows.Get(get("d", table)).etag)
            yield list(looked_up.results)
            pages = list(rows.Scan(fs.ScanRequest(table=table, start=key("b"), descending=True, limit=3)))
            pages += rows.Scan(fs.ScanRequest(table=table, cursor=pages[-1].cursor))
            yield [found.columns["k"].text_value for page in pages for found in page.rows]

        expected = list(responses("whole"))
        self.assertEqual(expected[-1], list("hgfdcb"))
        self.assertEqual(list(responses("divided")), expected)


class Transactions(Case):
    """Transactions begin on n1. Calls through the other nodes are forwarded to it."""

    @classmethod
    def setUpClass(cls):
        for name in ("left", "right"):
            nodes[1].tables.Create(described(name, int64="int64"))

    def setUp(self):
        super().setUp()
        self.transactions = nodes[2].transactions

    def begin(self, **options):
        """Returns a new transaction's ID, and the metadata with which a call takes part in it."""
        began = nodes[1].transactions.Begin(fs.BeginRequest(**options))
        return fs.TransactionID(id=began.id), [("fs-transaction", began.id)]

    def number(self, name, table="left", **more):
        return self.rows.Get(get(name, table), **more).row.columns["int64"].int64_value

    def wait_for_a_lock_wait(self):
        cluster.wait(lambda: any(cluster.metric(node, "filestore_lock_waiters") for node in nodes), "a request waits for a lock")

    def test_begin_reports_the_expiry_in_microseconds(self):
        earliest = time.time()
        began = self.transactions.Begin(fs.BeginRequest())
        # The idle timeout is 60 s. A node's wall clock has whole seconds and is read only periodically.
        self.assertTrue(earliest + 30 < began.expires / 10**6 <= time.time() + 60, began)
        self.transactions.Rollback(fs.TransactionID(id=began.id))

    def test_writes_to_two_tables_become_visible_at_the_commit(self):
        transaction, inside = self.begin()
        self.assertEqual(nodes[2].rows.Put(write("a", "left", int64=1), metadata=inside), fs.WriteResponse(created=True))
        batch = fs.BatchRequest(table="right", operations=[fs.Operation(kind="PUT", key=key("a"), row=row(int64=2))])
        self.assertEqual(list(nodes[3].rows.Batch(batch, metadata=inside).results), [fs.WriteResponse(created=True)])
        self.assertEqual(self.rows.Get(get("a", "left", columns=["int64"]), metadata=inside), fs.GetResponse(row=row(int64=1)))
        lookup = fs.LookupRequest(table="right", keys=[key("a")], columns=["int64"])
        self.assertEqual(self.rows.Lookup(lookup, metadata=inside).results[0].row, row(int64=2))
        self.assertFalse(self.rows.Lookup(lookup).results[0].HasField("row"))
        self.assertEqual(self.transactions.Status(transaction), fs.TransactionStatus(state="active"))

        committed = self.transactions.Commit(transaction)
        self.assertEqual(committed.state, "committed")
        self.assertEqual([self.rows.Get(get("a", table)).etag for table in ("left", "right")], [committed.timestamp] * 2)
        for client in nodes.values():
            self.assertEqual((client.transactions.Commit(transaction), client.transactions.Status(transaction)), (committed, committed))
        self.fails("FAILED_PRECONDITION", "transaction-finished", self.transactions.Rollback, transaction)

    def test_a_rollback_discards_updates_and_deletes(self):
        for name in ("r1", "r2"):
            self.rows.Put(write(name, "left", int64=1))
        transaction, inside = self.begin()
        self.rows.Update(write("r1", "left", int64=2), metadata=inside)
        self.rows.Delete(fs.DeleteRequest(table="left", key=key("r2")), metadata=inside)
        self.fails("NOT_FOUND", "row-not-found", self.rows.Get, get("r2", "left"), metadata=inside)
        for _ in range(2):
            self.assertEqual(self.transactions.Rollback(transaction), fs.TransactionStatus(state="aborted"))
        self.assertEqual((self.number("r1"), self.number("r2")), (1, 1))
        self.fails("FAILED_PRECONDITION", "transaction-finished", self.transactions.Commit, transaction)

    def test_savepoints_have_any_name(self):
        transaction, inside = self.begin()
        self.rows.Put(write("p", "left", int64=1), metadata=inside)
        for name in ("s", "..", "s/rollback", "é %2F?"):
            savepoint = fs.SavepointRequest(id=transaction.id, name=name)
            self.transactions.Savepoint(savepoint)
            self.rows.Put(write("p", "left", int64=2), metadata=inside)
            self.transactions.RollbackToSavepoint(savepoint)
            self.assertEqual(self.number("p", metadata=inside), 1)
            self.transactions.ReleaseSavepoint(savepoint)
            self.fails("NOT_FOUND", "savepoint-not-found", self.transactions.RollbackToSavepoint, savepoint)
        self.transactions.Commit(transaction)
        self.assertEqual(self.number("p"), 1)

    def test_each_isolation_level_treats_a_concurrent_write_differently(self):
        for level, second_read, commits in (
                ("READ_COMMITTED", 2, True), ("REPEATABLE_READ", 1, True), ("SERIALIZABLE", 1, False), ("ISOLATION_UNSPECIFIED", 1, False)):
            with self.subTest(level):
                self.rows.Put(write("i", "left", int64=1))
                transaction, inside = self.begin(isolation=level)
                self.assertEqual(self.number("i", metadata=inside), 1)
                self.rows.Put(write("i", "left", int64=2))
                self.assertEqual(self.number("i", metadata=inside), second_read)
                self.rows.Put(write("i", "right"), metadata=inside)
                if commits:
                    self.assertEqual(self.transactions.Commit(transaction).state, "committed")
                else:
                    error = self.fails("ABORTED", "serialization-failure", self.transactions.Commit, transaction, "later")
                    self.assertEqual((error.table, error.key), ("left", "i"))

    def test_every_page_of_a_scan_is_read_and_locked_in_the_transaction(self):
        names = [f"s{number:04}" for number in range(1200)]
        for part in (names[:600], names[600:]):
            self.rows.Batch(fs.BatchRequest(table="left", operations=[fs.Operation(kind="PUT", key=key(name)) for name in part]))
        transaction, inside = self.begin()
        self.rows.Put(write("s9998", "left"))
        self.rows.Put(write("s9999", "left"), metadata=inside)
        pages = list(nodes[2].rows.Scan(fs.ScanRequest(table="left", prefix=key("s")), metadata=inside + [("fs-lock", "share")]))
        self.assertGreater(len(pages), 1)
        self.assertEqual([one.columns["k"].text_value for page in pages for one in page.rows], names + ["s9999"])

        reader, inside_reader = self.begin()
        self.rows.Get(get(names[-1], "left"), metadata=inside_reader + [("fs-lock", "share")])
        self.transactions.Rollback(reader)
        writer = self.rows.Put.future(write(names[-1], "left"), timeout=60)
        self.wait_for_a_lock_wait()
        self.assertFalse(writer.done())
        self.transactions.Rollback(transaction)
        self.assertFalse(writer.result().created)

    def test_a_deadlock_aborts_the_younger_transaction(self):
        for table in ("left", "right"):
            self.rows.Put(write("d", table))
        (older, in_older), (younger, in_younger) = self.begin(), self.begin()
        lock = [("fs-lock", "update")]
        self.rows.Get(get("d", "left"), metadata=in_older + lock)
        self.rows.Lookup(fs.LookupRequest(table="right", keys=[key("d")]), metadata=in_younger + lock)
        waiting = self.rows.Get.future(get("d", "right"), metadata=in_older + lock, timeout=60)
        self.wait_for_a_lock_wait()
        self.fails("FAILED_PRECONDITION", "transaction-busy", self.transactions.Commit, older, "later")
        error = self.fails("ABORTED", "deadlock", self.rows.Put, write("d", "left"), "later", metadata=in_younger, timeout=60)
        self.assertEqual((error.table, error.key), ("left", "d"))
        waiting.result()
        self.assertEqual((self.transactions.Commit(older).state, self.transactions.Status(younger).state), ("committed", "aborted"))

    def test_invalid_calls_leave_the_transaction_open(self):
        transaction, inside = self.begin(read_only=True)
        self.fails("INVALID_ARGUMENT", "invalid-argument", self.transactions.Begin, fs.BeginRequest(isolation=4))
        self.fails("FAILED_PRECONDITION", "read-only-transaction", self.rows.Put, write("x", "left"), metadata=inside)
        self.fails("FAILED_PRECONDITION", "read-only-transaction", self.rows.Scan, fs.ScanRequest(table="left"),
                   metadata=inside + [("fs-lock", "update")])
        for metadata in ([("fs-lock", "update")], inside + [("fs-lock", "all")], inside + [("fs-read", "follower")]):
            self.fails("INVALID_ARGUMENT", "invalid-argument", self.rows.Get, get("x", "left"), metadata=metadata)
        self.fails("INVALID_ARGUMENT", "invalid-argument", self.tables.List, fs.Empty(), metadata=inside)
        for name in ("", "x" * 64):
            self.fails("INVALID_ARGUMENT", "invalid-argument", self.transactions.Savepoint, fs.SavepointRequest(id=transaction.id, name=name))
        for text in ("", "x", f"{transaction.id}/rollback?"):
            for method in (self.transactions.Commit, self.transactions.Status):
                self.fails("NOT_FOUND", "transaction-not-found", method, fs.TransactionID(id=text))
        self.fails("PERMISSION_DENIED", "forbidden", Client(2, cluster.make_user("stranger")).transactions.Rollback, transaction)
        self.assertEqual(self.transactions.Commit(transaction).state, "committed")


class Services(Case):
    def test_tables(self):
        table = described("defaults", **{kind: kind for kind in VALUES})
        for column in table.columns[1:]:
            column.default_value.CopyFrom(value(column.name, VALUES[column.name][0]))
        made = self.tables.Create(table)
        table.partition, table.shards, table.replicas = "range", 1, 3
        self.assertEqual((made, nodes[2].tables.Get(fs.TableName(name="defaults"))), (table, table))
        self.assertIn(table, self.tables.List(fs.Empty()).tables)
        self.fails("ALREADY_EXISTS", "table-exists", self.tables.Create, table)
        self.fails("PERMISSION_DENIED", "forbidden", self.tables.Drop, fs.TableName(name="fs_tables"))
        self.assertTrue(list(self.rows.Scan(fs.ScanRequest(table="fs_tables")))[0].rows)

    def test_a_recreated_table_has_its_new_types_on_every_node(self):
        for kind, content in (("text", "AAAA"), ("bytes", b"\0\0\0")):
            self.tables.Create(described("recreated", v=kind))
            for client in nodes.values():
                client.rows.Put(fs.WriteRequest(table="recreated", key=key("k"), row=fs.Row(columns={"v": value(kind, content)})))
                self.assertEqual(client.rows.Get(get("k", "recreated")).row.columns["v"], value(kind, content))
            self.tables.Drop(fs.TableName(name="recreated"))

    def test_cluster(self):
        stub = nodes[3].cluster
        self.assertEqual(stub.Status(fs.Empty()).id, cluster.id)
        node = stub.Nodes(fs.Empty()).nodes[2]
        self.assertEqual((node.id, node.address, node.member, node.state), ("n3", cluster.url(3, ""), "voter", "up"))
        self.assertIn("t", [replica.table for replica in node.replicas if replica.applied_index])
        shard, = stub.Shards(fs.TableName(name="t")).shards
        self.assertEqual((shard.table, [one.role for one in shard.replicas]), ("t", ["voter"] * 3))
        stub.TransferLeadership(fs.TransferLeadershipRequest(shard=shard.id, to=shard.leader))
        self.fails("NOT_FOUND", "node-not-found", stub.TransferLeadership, fs.TransferLeadershipRequest(shard=shard.id, to="n9"))

    def test_jobs(self):
        stub = nodes[2].cluster
        job = stub.Drain(fs.NodeName(name="n3"))
        self.assertEqual((job.kind, job.state, job.nodes), ("drain", "running", ["n3"]))
        self.assertIn(job.id, [one.id for one in stub.Jobs(fs.Empty()).jobs])
        cluster.wait(lambda: stub.Jobs(fs.Empty()).balanced, "the leaders have left n3")
        self.assertIn(fs.PassedOver(node="n3", state="drained"), stub.Jobs(fs.Empty()).passed_over)
        stub.CancelJob(fs.JobID(id=job.id))
        cluster.wait(lambda: stub.GetJob(fs.JobID(id=job.id)).state == "cancelled", "the drain has ended")

        self.tables.Create(described("halves", v="text"))
        self.addCleanup(self.tables.Drop, fs.TableName(name="halves"))
        shard, = stub.Shards(fs.TableName(name="halves")).shards
        cluster.wait(lambda: cluster.call("POST", f"/v1/shards/{shard.id}/split", {"at": "m"}).status == 202, "the request is accepted")
        cluster.wait(lambda: any(one.kind == "split" for one in stub.Events(fs.Empty()).jobs), "the split has ended")
        self.assertIn([one.id for one in stub.Shards(fs.TableName(name="halves")).shards],
                      [list(one.shards) for one in stub.Events(fs.Empty()).jobs])
        self.fails("NOT_FOUND", "job-not-found", stub.GetJob, fs.JobID(id=2**64 - 1))
        for name in ("", "n1/../n2", "x"):
            self.fails("INVALID_ARGUMENT", "invalid-argument", stub.Drain, fs.NodeName(name=name))

    def test_unimplemented_methods_are_reported(self):
        method = nodes[1].channel.unary_unary("/filestore.v1.Rows/Unknown", request_serializer=fs.Empty.SerializeToString)
        self.fails("UNIMPLEMENTED", "not-supported", method, fs.Empty())

    def test_sql_returns_its_parameters_and_streams_its_rows(self):
        execute = services.SQLStub(nodes[2].channel).Execute
        types = {"bool": "boolean", "int64": "bigint", "float64": "float8", "decimal": "numeric", "text": "text", "bytes": "bytea",
                 "timestamp": "timestamptz", "uuid": "uuid", "json": "json"}
        parameters = [value(kind, VALUES[kind][-1]) for kind in types]
        statement = "select " + ", ".join(f"${number}::{name}" for number, name in enumerate(types.values(), 1))
        (response,) = execute(fs.ExecuteRequest(statement=statement, parameters=parameters))
        self.assertEqual((list(response.rows[0].values), response.columns[0].type, response.affected), (parameters, "boolean", 1))
        responses = list(execute(fs.ExecuteRequest(statement="select g, repeat('x', 100) from generate_series(1, 10000) g")))
        self.assertGreater(len(responses), 1)
        self.assertEqual([row.values[0].int64_value for one in responses for row in one.rows], list(range(1, 10001)))
        with self.assertRaises(grpc.RpcError) as caught:
            list(execute(fs.ExecuteRequest(statement="select 1 / 0")))
        self.assertEqual(dict(caught.exception.trailing_metadata())["fs-sqlstate"], "22012")

    def test_sql_tables_have_rows_and_changes(self):
        def sql(statement):
            list(services.SQLStub(nodes[2].channel).Execute(fs.ExecuteRequest(statement=statement)))

        sql("create table in_sql (k varchar(5) primary key, int64 smallint default 7)")
        self.addCleanup(sql, "drop table in_sql")
        etag = self.rows.Put(write("a", table="in_sql")).etag
        self.assertEqual(self.rows.Get(get("a", table="in_sql", columns=["int64"])).row, row(int64=7))
        self.fails("INVALID_ARGUMENT", "type-mismatch", self.rows.Put, write("b", table="in_sql", int64=2**20))
        sql("alter table in_sql add column text date")
        self.rows.Batch(fs.BatchRequest(table="in_sql", operations=[
            fs.Operation(kind="CHECK", key=key("a"), if_match=etag), fs.Operation(kind="PUT", key=key("b"), row=row(text="2020-01-02"))]))
        pages = self.rows.Scan(fs.ScanRequest(table="in_sql", start=key("b"), columns=["text"]))
        self.assertEqual([one for page in pages for one in page.rows], [row(text="2020-01-02")])
        events = services.ChangesStub(nodes[3].channel).Watch(fs.WatchRequest(table="in_sql", snapshot=True, no_follow=True))
        self.assertEqual([event.change.key for event in events if event.HasField("change")], [key("a"), key("b")])

    def test_partitioned_tables_have_changes(self):
        def sql(statement):
            list(services.SQLStub(nodes[2].channel).Execute(fs.ExecuteRequest(statement=statement)))

        sql("create table parted (k text primary key, int64 bigint) partition by list (k)")
        self.addCleanup(sql, "drop table parted")
        sql("create table parted_a partition of parted for values in ('a')")
        sql("create table parted_rest partition of parted default")
        sql("insert into parted values ('a', 1), ('b', 2)")
        changes = nodes[3].changes
        for events, names in (
                (changes.Watch(fs.WatchRequest(table="parted", snapshot=True, no_follow=True)), "ab"),
                (changes.WatchKeys(fs.WatchKeysRequest(table="parted", key=key("b"), snapshot=True, no_follow=True)), "b")):
            found = [(event.change.table, event.change.key) for event in events if event.HasField("change")]
            self.assertCountEqual(found, [("parted", key(name)) for name in names])

    def test_values_round_trip_in_key_value_storage(self):
        types = {"float64": "float8", "int64": "int8", "bytes": "bytea"}
        columns = ", ".join(f'"{kind}" {types.get(kind, kind)}' for kind in VALUES)
        self.assertEqual(cluster.call("POST", "/v1/sql", {"statement": f"create table kv (k text primary key, {columns})"}).status, 200)
        self.addCleanup(cluster.call, "POST", "/v1/sql", {"statement": "drop table kv"})
        # The leader serves the calls directly, and the others in transactions.
        for client in nodes.values():
            for number in range(4):
                values = {**{kind: contents[number % len(contents)] for kind, contents in VALUES.items()}, "text": "é"}
                client.rows.Put(write("a", table="kv", **{**values, "text": "old"}))
                client.rows.Update(write("a", table="kv", text="é"))
                self.assertEqual(client.rows.Get(get("a", table="kv", columns=list(VALUES))).row, row(**values))

    def test_only_health_needs_no_authentication(self):
        for token in (None, cluster.make_token("late", seconds=-3600)):
            client = Client(1, token)
            self.fails("UNAUTHENTICATED", "unauthenticated", client.rows.Get, get("k"))
            self.fails("UNAUTHENTICATED", "unauthenticated", self.reflector(client), iter([reflection.ServerReflectionRequest()]))
            for service in ("", "filestore.v1.Rows"):
                self.assertEqual(client.health.Check(health.HealthCheckRequest(service=service)).status, 1)
            self.fails("NOT_FOUND", "not-found", client.health.Check, health.HealthCheckRequest(service="other"))
        certificate, private, _ = cluster.make_certificate("alice")
        Client(1, None, (private, certificate)).tables.List(fs.Empty())

    def reflector(self, client, version="v1"):
        return client.channel.stream_stream(
            f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo",
            reflection.ServerReflectionRequest.SerializeToString, reflection.ServerReflectionResponse.FromString)

    def test_reflection_responds_to_each_request_immediately_with_the_current_proto(self):
        present = descriptor_pb2.FileDescriptorSet.FromString((MADE / "descriptors").read_bytes()).file[0]
        for version in ("v1", "v1alpha"):
            questions = queue.Queue()
            self.addCleanup(questions.put, None)
            responses = self.reflector(nodes[2], version)(iter(questions.get, None), timeout=20)

            def ask(**question):
                questions.put(reflection.ServerReflectionRequest(**question))
                return next(responses)

            def file(**question):
                return descriptor_pb2.FileDescriptorProto.FromString(ask(**question).file_descriptor_response.file_descriptor_proto[0])

            names = [service.name for service in ask(list_services="").list_services_response.service]
            self.assertLessEqual({"filestore.v1.Rows", "grpc.health.v1.Health"}, set(names))
            for name in names:
                self.assertEqual(file(file_containing_symbol=name).package, name.rpartition(".")[0])
            self.assertTrue(file(file_by_filename="filestore.proto") == present, "run Docs/embed")
            self.assertEqual(ask(file_containing_symbol="filestore.v1.Nothing").error_response.error_code, 5)
            questions.put(None)
            self.assertEqual(list(responses), [])


class BadInput(Case):
    def test_invalid_values(self):
        for kind, content in (("float64", math.nan), ("timestamp", 2**63 - 1), ("decimal", "x"), ("uuid", ""), ("json", ""),
                              ("json", '1,"int64":2'), ("json", "null x")):
            self.fails("INVALID_ARGUMENT", "type-mismatch", self.rows.Put, write("x", **{kind: content}))
        for column, code in (("bytes", "type-mismatch"), ("é%\n", "unknown-column")):
            request = fs.WriteRequest(table="t", key=key("x"), row=fs.Row(columns={column: value("text", "AAAA")}))
            self.fails("INVALID_ARGUMENT", code, self.rows.Put, request)
        for values in ([], [fs.Value()], [value("int64", 1)], [value("text", "a")] * 2):
            self.fails("INVALID_ARGUMENT", "invalid-key", self.rows.Get, fs.GetRequest(table="t", key=fs.Key(values=values)))

    def test_names_and_limits_at_every_node(self):
        for client in nodes.values():
            for table in ("", "t/rows/x", "é" * 128):
                self.fails("NOT_FOUND", "table-not-found", client.rows.Get, get("x", table))
            self.fails("NOT_FOUND", "row-not-found", client.rows.Get, get("é" * 2000))
            for request in (write("k" * 5000), write("é" * 5000), write("x", bytes=bytes(2 << 20))):
                self.fails("RESOURCE_EXHAUSTED", "too-large", client.rows.Put, request)
        self.fails("RESOURCE_EXHAUSTED", "too-large", self.rows.Put, write("x", bytes=bytes(17 << 20)))
        self.fails("RESOURCE_EXHAUSTED", "too-large", self.rows.Lookup, fs.LookupRequest(table="t", keys=[key("x")] * 6000))

    def test_malformed_messages(self):
        raw, good = nodes[1].channel.stream_unary("/filestore.v1.Rows/Get"), get("x").SerializeToString()
        for messages in ([], [good, good], [good[:-1]], [b"\xff" * 11], [b"\x08\x01"], [b"\x0a\x01\xff"], [good + b"\x78\x01"]):
            self.fails("INVALID_ARGUMENT", "invalid-argument", raw, iter(messages))

    def test_compressed_messages(self):
        text, gzip = "x" * 200_000, grpc.Compression.Gzip
        self.rows.Put(write("gzip", text=text), compression=gzip)
        self.assertEqual(self.rows.Get(get("gzip"), compression=gzip).row.columns["text"].text_value, text)
        with self.assertRaisesRegex(grpc.RpcError, "after decompression"):
            self.rows.Put(write("gzip", text="x" * (17 << 20)), compression=gzip)
        self.fails("RESOURCE_EXHAUSTED", "too-large", nodes[1].health.Check, health.HealthCheckRequest(service=text), compression=gzip)
        self.fails("UNIMPLEMENTED", "not-supported", self.rows.Put, write("gzip", text=text), compression=grpc.Compression.Deflate)


class Examples(Case):
    def lines(self, *command):
        settings = {"FS_ENDPOINTS": f"{cluster.url(2, '')},{cluster.url(1, '')}", "FS_CA": f"{cluster.path}/ca/nodes.pem",
                    "FS_TOKEN": cluster.token, "PYTHONPATH": str(MADE), "no_proxy": "127.0.0.1"}
        return subprocess.check_output(command, env={**os.environ, **settings}, text=True, timeout=60).splitlines()

    def test_python(self):
        self.assertEqual(
            self.lines(sys.executable, DOCS / "examples/rows.py"),
            ["FAILED_PRECONDITION condition-failed retry: never", "earth 1", "mars 2"])

    def test_curl(self):
        problem, *rows = map(json.loads, self.lines(DOCS / "examples/rows.sh"))
        self.assertEqual((problem["code"], rows), ("condition-failed", [{"name": "earth", "moons": 1}, {"name": "mars", "moons": 2}]))

    def test_a_transaction_with_curl(self):
        rows = list(map(json.loads, self.lines(DOCS / "examples/transfer.sh")))
        self.assertEqual(rows, [{"owner": "ada", "balance": 75}, {"owner": "grace", "balance": 125}])


class HealthWatch(Case):
    def watch(self, client, service=""):
        call = client.health.Watch(health.HealthCheckRequest(service=service), timeout=120)
        self.addCleanup(call.cancel)
        return (health.HealthCheckResponse.ServingStatus.Name(response.status) for response in call)

    def test_a_watch_follows_readiness_until_the_node_stops(self):
        client = Client(3, None)
        unknown, statuses = self.watch(client, "other"), self.watch(client, "filestore.v1.Rows")
        self.assertEqual(next(unknown), "SERVICE_UNKNOWN")
        self.assertIn("SERVING", statuses)
        for node in (1, 2):
            cluster.pause(node)
            self.addCleanup(cluster.resume, node)
        self.assertEqual(next(statuses), "NOT_SERVING")
        cluster.resume(1)
        cluster.resume(2)
        self.assertEqual(next(statuses), "SERVING")
        cluster.stop(3)
        self.addCleanup(cluster.wait_ready)
        self.addCleanup(cluster.start, 3)
        self.assertEqual(next(statuses), "NOT_SERVING")
        for watch in (unknown, statuses):
            with self.assertRaises(grpc.RpcError) as raised:
                list(watch)
            self.assertEqual(
                (raised.exception.code().name, dict(raised.exception.trailing_metadata())["fs-error"]), ("UNAVAILABLE", "draining"))


class WithoutQuorum(Case):
    def test_the_response_arrives_by_the_deadline(self):
        cluster.kill(2, 3)
        cluster.wait(lambda: nodes[1].health.Check(health.HealthCheckRequest()).status == 2, "n1 is not serving")
        time.sleep(1)
        # Use curl, which has no deadline of its own that could expire first.
        message = get("x").SerializeToString()
        began = time.monotonic()
        response = cluster.call("POST", "/filestore.v1.Rows/Get", len(message).to_bytes(5, "big") + message,
                             {"content-type": "application/grpc", "grpc-timeout": "500m"})
        self.assertTrue(0.4 < time.monotonic() - began < 10, "grpc-timeout counts, not the default of 10 s")
        self.assertEqual((response.headers["grpc-status"], response.headers["fs-error"]), ("14", "no-quorum"))
        error = self.fails("UNAVAILABLE", "no-quorum", self.rows.Put, write("x"), "later", metadata=[("fs-timeout-ms", "100")], timeout=60)
        self.assertEqual(error.retry_after_seconds, 1)
