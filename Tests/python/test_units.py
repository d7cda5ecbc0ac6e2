"""The parts of the Python client that need no cluster, and the test vectors that all clients check."""

import asyncio
import base64
import inspect
import json
import re
import tomllib
import unittest
import unittest.mock

import hpack
from hyperframe.frame import GoAwayFrame, HeadersFrame, SettingsFrame

import filestore
from filestore import _retries
from filestore._configuration import Endpoint
from filestore._connection import Connection
from filestore._keys import KeyEncoding, stable_hash
from filestore._messages import Lost, NotSent, Request, Response, Safety
from filestore._partitions import Partitioning, parse_value, partition_hash
from filestore._routes import TableRoutes
from filestore._watches import Position
from fixture import ROOT, VECTORS, python_in

A, B, C = (Endpoint(name, 1) for name in "abc")


def write(safety):
    return Request("put", "PUT", "/v1/tables/t/rows/1", safety)


def response(problem, **headers):
    return Response(problem["status"], headers, json.dumps(problem).encode(), A)


def routes_with(bounds, leaders=None, requested_at=0, routes=None):
    routes = routes or TableRoutes()
    names = leaders or [None] * (len(bounds) + 1)
    listed = [{"id": 1, "start": start, "end": end, "leader": name} for start, end, name in zip(["", *bounds], [*bounds, ""], names)]
    routes.install(listed, {"a": A, "b": B}, requested_at)
    return routes


class Vectors(unittest.TestCase):
    def test_hashes(self):
        documented = {}
        exec(python_in("Writing-a-client.md"), documented)
        for vector in VECTORS["hashes"]:
            for function in (stable_hash, documented["stable_hash"]):
                self.assertEqual(f"{function(bytes.fromhex(vector['input'])):016x}", vector["hash"], vector)

    def test_typed_keys(self):
        for vector in VECTORS["typed_keys"]:
            encoding = KeyEncoding(vector["types"], vector["partition"] == "hash", is_key_value=False)
            self.assertEqual(encoding.encode(vector["key"]), (bytes.fromhex(vector["encoded"]), True), vector)

    def test_key_value_keys(self):
        for vector in VECTORS["key_value_keys"]:
            encoding = KeyEncoding.of_shard_map(vector["key_encoding"])
            self.assertEqual(encoding.encode(vector["key"]), (bytes.fromhex(vector["encoded"]), vector["whole"]), vector)

    def test_partition_hashes(self):
        documented = {}
        exec(python_in("Writing-a-client.md"), documented)
        for vector in VECTORS["partition_hashes"]:
            values = list(map(parse_value, vector["types"], vector["key"] if isinstance(vector["key"], list) else [vector["key"]]))
            for function in (partition_hash, documented["partition_hash"]):
                self.assertEqual(f"{function(values):016x}", vector["hash"], vector)

    def test_partitioned_tables(self):
        for vector in VECTORS["partitioned_tables"]:
            partitioning = Partitioning(vector["partitioning"])
            self.assertEqual([partitioning.leaf_of(one["key"]) for one in vector["keys"]], [one["leaf"] for one in vector["keys"]], vector["table"])
            self.assertIsNone(partitioning.leaf_of(None))

    def test_a_split_leaf_has_its_own_bounds_and_a_redirect_changes_only_the_shard_of_its_key(self):
        (vector,) = (one for one in VECTORS["partitioned_tables"] if one["table"] == "numbers")
        five = base64.b64encode(bytes([0x81, 5])).decode()
        listed = [{"id": 1, "leaf": 0, "start": "", "end": "", "leader": "a"},
                  {"id": 2, "leaf": 1, "start": "", "end": five, "leader": "b", "leaf_key_encoding": ["int64"]},
                  {"id": 3, "leaf": 1, "start": five, "end": "", "leader": "a"}]
        routes = TableRoutes()
        routes.begin_refresh(0)

        def leaders():
            return [shard and shard.leader for shard in map(routes.shard_of, (-6, 4, 5, 100))]

        routes.install_partitions(vector["partitioning"], listed, {"a": A, "b": B}, 0)
        self.assertEqual(leaders(), [A, B, A, None])
        routes.redirect(5, C, {"id": 9, "start": "", "end": ""}, now=1)
        routes.install_partitions(vector["partitioning"], listed, {"a": A, "b": B}, 0)
        self.assertEqual(leaders(), [A, B, C, None])
        self.assertTrue(routes.begin_refresh(2))
        routes_with([], ["b"], routes=routes)
        self.assertEqual(leaders(), [B] * 4)

    def test_redirects(self):
        for vector in VECTORS["redirects"]:
            routes = routes_with(vector["bounds"])
            routes.redirect(None, C, vector["shard"], now=1)
            self.assertEqual([base64.b64encode(shard.start).decode() for shard in routes.shards[1:]], vector["bounds_after"], vector)
            self.assertEqual([number for number, shard in enumerate(routes.shards) if shard.leader == C], [vector["position"]], vector)

    def test_retries(self):
        for vector in VECTORS["retries"]:
            outcome = response(vector["problem"]) if "problem" in vector else {"lost": Lost(), "not-sent": NotSent()}[vector["failure"]]
            for safety, expected in ((Safety.UNSAFE, vector["without_key"]), (Safety.KEYED, vector["with_key"])):
                self.assertEqual(_retries.pause_before_retry(write(safety), outcome, attempt=1, nodes=3) is not None, expected, vector)

    def test_errors(self):
        classes = {"rejected": filestore.Rejected, "unavailable": filestore.Unavailable, "unknown": filestore.OutcomeUnknown}
        for vector in VECTORS["errors"]:
            outcome = response(vector["problem"])
            for was_lost, expected in ((False, vector["alone"]), (True, vector["after_lost"])):
                error = _retries.final_error(write(Safety.KEYED), outcome, was_lost or _retries.may_have_executed(outcome))
                self.assertIsInstance(error, classes[expected], vector)


class Routes(unittest.TestCase):
    TEN = base64.b64encode(bytes.fromhex("800000000000000a")).decode()

    def setUp(self):
        self.routes = routes_with([self.TEN], "ab")
        self.routes.encoding = KeyEncoding(["int64"], is_hashed=False, is_key_value=False)

    def leaders(self, *keys):
        return [shard and shard.leader for shard in map(self.routes.shard_of, keys)]

    def test_a_key_that_does_not_fit_has_no_shard(self):
        self.assertEqual(self.leaders(9, 10, "x", [1, 2], 1 << 63, None), [A, B, None, None, None, None])

    def test_a_redirect_without_a_range_applies_to_the_shard_of_the_key(self):
        self.routes.redirect(11, C, None, now=1)
        self.assertEqual(self.leaders(9, 10, 99), [A, C, C])

    def test_the_keys_outside_a_range_keep_their_leader(self):
        self.routes.redirect(25, C, {"start": "gAAAAAAAABQ=", "end": "gAAAAAAAAB4="}, now=1)
        self.assertEqual(self.leaders(9, 19, 20, 29, 30), [A, B, C, C, B])

    def test_an_older_map_does_not_override_a_redirect(self):
        self.routes.redirect(11, C, None, now=2)
        for requested_at, expected in ((1, C), (3, B)):
            routes_with([self.TEN], "ab", requested_at, self.routes)
            self.assertEqual(self.leaders(11), [expected])

    def test_a_redirect_shortens_the_life_of_the_map(self):
        self.assertEqual([self.routes.begin_refresh(now) for now in (0, 1)], [True, False])
        self.routes.redirect(11, C, None, now=1)
        self.assertEqual([self.routes.begin_refresh(now) for now in (1, 2, 31)], [True, False, True])

    def test_a_partial_key_is_routed_unless_a_bound_divides_it(self):
        self.routes = routes_with([base64.b64encode(bytes([0x81, 5, 0x80])).decode()], "ab")
        self.routes.encoding = KeyEncoding.of_shard_map(["int64", "a-later-type"])
        self.assertEqual(self.leaders([4, "x"], [5, "x"], [6, "x"]), [A, None, B])


class Retries(unittest.TestCase):
    def test_later_waits_as_long_as_the_node_says(self):
        outcome = response({"status": 429, "code": "overloaded", "retry": "later"}, **{"retry-after": "2"})
        self.assertTrue(2 <= _retries.pause_before_retry(write(Safety.UNSAFE), outcome, attempt=1, nodes=3) <= 2.5)

    def test_a_proxys_server_error_leaves_the_outcome_unknown(self):
        self.assertTrue(_retries.may_have_executed(Response(502, {}, b"<html>", A)))

    def test_a_rollback_decides_a_commit_but_not_the_earlier_attempts_of_a_batch(self):
        outcome = response({"status": 409, "code": "deadlock", "retry": "later"})
        errors = [type(_retries.final_error(write(safety), outcome, is_in_doubt=True)) for safety in (Safety.REPEATABLE, Safety.KEYED)]
        self.assertEqual(errors, [filestore.Aborted, filestore.OutcomeUnknown])

    def test_concurrent_writes_have_different_slots_and_later_ones_reuse_them(self):
        slots = _retries.WriteSlots()
        with slots.take() as first, slots.take() as second:
            self.assertNotEqual(first["idempotency-key"], second["idempotency-key"])
        with slots.take() as third:
            self.assertEqual(third, {"idempotency-key": first["idempotency-key"], "fs-sequence": "3"})


class Resuming(unittest.TestCase):
    def test_repeated_changes_and_early_checkpoints_are_dropped(self):
        position = Position(after=10)
        self.check(position, [({"key": "a", "timestamp": "12"}, True), ({"key": "a", "timestamp": "15"}, True)])
        position.resume()
        self.check(position, [
            ({"key": "b", "timestamp": "12"}, True), ({"key": "a", "timestamp": "12"}, False), ({"resolved": "13"}, False),
            ({"key": "a", "timestamp": "15"}, False), ({"resolved": "15"}, True),
        ])

    def test_equal_changes_without_a_key_are_counted(self):
        position = Position(after=10)
        one, two = ({"key": None, "before": None, "after": {"v": value}, "timestamp": "12"} for value in (1, 2))
        self.check(position, [(one, True), (one, True)])
        position.resume()
        self.check(position, [(two, True), (one, False), (one, False), (one, True)])

    def check(self, position, script):
        self.assertEqual([position.is_new(line) for line, _ in script], [is_new for _, is_new in script])

    def test_a_snapshot_cannot_be_resumed_between_its_first_row_and_its_checkpoint(self):
        position = Position(after=None)
        states = [position.can_resume]
        for line in ({"key": "a", "timestamp": "12"}, {"resolved": "20"}):
            position.is_new(line)
            states.append(position.can_resume)
        self.assertEqual(states, [True, False, True])


class GoAway(unittest.IsolatedAsyncioTestCase):
    async def test_earlier_streams_are_answered_and_later_ones_were_not_sent(self):
        transport = unittest.mock.Mock(spec=asyncio.Transport)
        connection = Connection(A, lane=None)
        connection.connection_made(transport)
        connection.data_received(SettingsFrame().serialize())
        headers = [(":method", "GET"), (":scheme", "https"), (":authority", "a:1"), (":path", "/")]
        earlier, later = (connection.start(headers, has_body=False) for _ in range(2))
        answer = HeadersFrame(earlier.number, hpack.Encoder().encode({":status": "204"}), flags=["END_HEADERS", "END_STREAM"])
        connection.data_received(GoAwayFrame(last_stream_id=earlier.number).serialize() + answer.serialize())
        self.assertEqual((await earlier.read_headers(), connection.has_free_stream), ({":status": "204"}, False))
        with self.assertRaises(NotSent):
            await later.read_headers()
        for stream in (earlier, later):
            transport.abort.assert_not_called()
            stream.close()
        transport.abort.assert_called_once()


class CombinedCalls(unittest.IsolatedAsyncioTestCase):
    async def test_a_read_begins_and_the_last_write_commits(self):
        sent = []

        async def send(request, timeout=None):
            sent.append(request.headers.get("fs-transaction", request.operation))
            response = Response(200, {"fs-transaction": "T"}, b'{"id":"T"}', Endpoint.parse("a:1"))
            if request.on_response:
                request.on_response(response)
            return response

        async def body(transaction):
            await transaction.table("t").get(1)
            await transaction.table("t").put(1, {}, commit=True)

        async with filestore.AsyncClient(filestore.Configuration(["a:1"], filestore.Token("t"))) as client:
            client._dispatcher.send = send
            await client.transaction(body)
        self.assertEqual(sent, ["begin; isolation=serializable", "T; commit"])


class Package(unittest.TestCase):
    def test_the_blocking_classes_have_the_calls_of_the_asyncio_classes(self):
        def calls(owner):
            return {name: [(one.name, one.kind, one.default) for one in inspect.signature(getattr(method, "fget", method)).parameters.values()]
                    for name, method in vars(owner).items() if not name.startswith("_")}

        for name in ("Client", "Table", "Transaction", "TransactionTable"):
            self.assertEqual(calls(getattr(filestore, name)), calls(getattr(filestore, "Async" + name)))

    def test_the_version_is_that_of_the_release(self):
        release = re.search(r'releaseVersion = "(.*)"', (ROOT / "Sources/Base/Primitives/ReleaseVersion.swift").read_text())[1]
        project = tomllib.loads((ROOT / "Sources/Clients/Python/pyproject.toml").read_text())["project"]
        self.assertEqual(project["version"], release.replace("-dev", ".dev0"))

    def test_an_invalid_configuration_is_rejected(self):
        token = filestore.Token("t")
        for message, arguments, options in [
            ("must be a list", ("a:1", token), {}), ("must be a list", ([], token), {}), ("not a valid address", (["a"], token), {}),
            ("not a valid address", (["ftp://a:1"], token), {}), ("cannot be combined", (["a:1", "http://b:1"], token), {}),
            ("token is empty", (["a:1"], filestore.Token("a\nb")), {}), ("Cannot load the CA", (["a:1"], token, "/missing"), {}),
            ("Cannot load /missing", (["a:1"], filestore.Certificate("/missing", "/missing")), {}),
            ("`timeout` must be", (["a:1"], token), {"timeout": 0}),
        ]:
            with self.assertRaisesRegex(filestore.ConfigurationError, message):
                filestore.Client(filestore.Configuration(*arguments, **options))
        with self.assertRaisesRegex(filestore.ConfigurationError, "Set FS_PASSWORD"):
            filestore.Configuration.from_environment({"FS_ENDPOINTS": "a:1", "FS_USER": "ada"})

    def test_secrets_are_not_printed(self):
        self.assertNotIn("secret", repr([filestore.Token("secret"), filestore.Password("ada", "secret")]))
