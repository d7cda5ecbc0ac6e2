"""The calls of the Python client on real nodes. Most tests use the blocking client, which runs the asyncio one."""

import asyncio
import contextlib
import dataclasses
import os
import pathlib
import shutil
import subprocess
import sys
import threading
import unittest
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from unittest import mock
from uuid import UUID

import filestore
from cluster import Cluster, free_ports
from filestore import Change, Check, Checkpoint, Column, Delete, DeleteRange, Dropped, Increment, Insert, Patch, Put
from fixture import PAIR, WAIT_TIMEOUT, ROOT, ClusterCase, Relay, python_in

EXAMPLES = ROOT / "Docs/examples/python"


@dataclasses.dataclass
class Sample:
    k: str
    flag: bool
    count: int
    ratio: float
    price: Decimal
    data: bytes
    at: datetime
    id: UUID
    extra: Any
    note: str | None = None


SAMPLE_COLUMNS = [
    Column("k", "text"), Column("flag", "bool"), Column("count", "int64"), Column("ratio", "float64"), Column("price", "decimal"),
    Column("data", "bytes"), Column("at", "timestamp"), Column("id", "uuid"), Column("extra", "json"),
    Column("note", "text", nullable=True, default="none"),
]
SAMPLE = Sample(
    "../a b,+%/é", True, -2**63, 1e300, Decimal("1.25E+3"), b"\0\xff\xfe", datetime(2027, 1, 5, 9, 30, 1, 250001, timezone(timedelta(hours=2))),
    UUID(int=7), {"big": 2**70, "list": [None, "é"]})


def until_checkpoint(watch):
    """Returns the events before the next checkpoint, and that checkpoint."""
    events = []
    for event in watch:
        if isinstance(event, Checkpoint):
            return events, event
        events.append(event)
    raise AssertionError(f"the watch ended after {events}")


def next_changes(watch, count):
    changes = []
    while len(changes) < count:
        changes += until_checkpoint(watch)[0]
    return changes


class PlainText(unittest.TestCase):
    def test_an_insecure_node_is_reached_without_tls(self):
        cluster = Cluster("python", free_ports(1))
        self.addCleanup(cluster.destroy, keep=False)
        cluster.settings = {1: {"FILESTORED_INSECURE": "true"}}
        cluster.start(1)
        configuration = filestore.Configuration([f"http://127.0.0.1:{cluster.ports[0]}"], filestore.Token(cluster.token), timeout=WAIT_TIMEOUT)
        with filestore.Client(configuration) as client:
            client.create_table("plain", PAIR, ["k"])
            table = client.table("plain")
            self.assertEqual(table.put(1, {"v": 1}), table.get(1).version)


class Calls(ClusterCase):
    def rejects(self, code, call, *arguments, **options):
        with self.assertRaises(filestore.Rejected) as caught:
            call(*arguments, **options)
        self.assertEqual(caught.exception.problem.code, code)
        return caught.exception

    # Rows

    def test_all_types_survive_a_round_trip(self):
        untyped = self.create("all types/é", SAMPLE_COLUMNS)
        samples = self.client.table("all types/é", Sample)
        version = samples.put(SAMPLE.k, SAMPLE)
        self.assertEqual(samples.get(SAMPLE.k), filestore.Versioned(SAMPLE, version))
        self.assertEqual(samples.lookup(["missing", SAMPLE.k]), [None, SAMPLE])
        row = untyped.get(SAMPLE.k).row
        self.assertEqual((row["price"], row["data"], row["at"]), ("1250", "AP/+", "2027-01-05T07:30:01.250001Z"))
        del row["k"], row["note"]
        for key in ("", ".", ".."):
            untyped.put(key, row)
            self.assertEqual(samples.get(key).row, dataclasses.replace(SAMPLE, k=key, note="none"))

    def test_composite_keys_of_all_types(self):
        names = ["flag", "price", "data", "at", "id"]
        table = self.create("composite", [column for column in SAMPLE_COLUMNS if column.name in names], names)
        key = tuple(getattr(SAMPLE, name) for name in names)
        table.put(key, {})
        self.assertEqual([len(list(table.scan(prefix=prefix))) for prefix in (True, False, key[:2], (*key[:2], b"\0"))], [1, 0, 1, 1])
        self.assertEqual(table.lookup([key]), [table.get(key).row])
        self.client.batch([Delete("composite", key)])
        self.assertIsNone(table.get(key))

    def test_conditions(self):
        table = self.create("conditions")
        first = table.put(1, {"v": 1}, if_absent=True)
        second = table.patch(1, {"v": 2}, if_version=first)
        for call in (lambda: table.put(1, {"v": 3}, if_absent=True), lambda: table.put(1, {"v": 3}, if_version=first),
                     lambda: table.patch(1, {"v": 3}, if_version=0), lambda: table.delete(1, if_version=first)):
            self.assertEqual(self.rejects("condition-failed", call).current_version, second)
        self.assertEqual([table.delete(1, if_version=second), table.delete(1), table.get(1)], [True, False, None])
        self.rejects("row-not-found", table.patch, 1, {"v": 3})

    def test_a_batch_is_atomic(self):
        table = self.create("batches")
        version = self.client.batch([Put("batches", 1, {"v": 1}), Put("batches", 2, {"v": 2}, if_absent=True)])
        error = self.rejects("condition-failed", self.client.batch, [Delete("batches", 1), Check("batches", 2, if_absent=True)])
        self.assertEqual((error.problem.members["operation"], table.get(1).version), (1, version))
        version = self.client.batch([Check("batches", 1), Delete("batches", 1, if_version=version), Patch("batches", 2, {"v": 3})])
        self.assertEqual((table.get(1), table.get(2)), (None, filestore.Versioned({"k": 2, "v": 3}, version)))
        self.assertEqual((self.client.batch([]), self.client.batch([Delete("batches", 2)]), table.lookup([])), (None, None, []))

    def test_a_scan_pages_through_all_shards(self):
        table = self.create("scans")
        self.client.batch([Put("scans", key, {"v": -key}) for key in range(50)])
        self.split("scans", 20)
        self.split("scans", 100)
        self.assertEqual([row["k"] for row in table.scan(page_size=7)], list(range(50)))
        self.assertEqual(list(table.scan(start=18, end=22, descending=True, columns=["v"], page_size=1)), [{"v": -k} for k in (21, 20, 19, 18)])
        page = next(table.pages(page_size=3))
        self.assertEqual(next(table.scan(cursor=page.cursor))["k"], len(page.rows))
        self.client.sql("create index by_v on scans (v)")
        self.assertEqual([row["k"] for row in table.scan(index="by_v", start=-2, page_size=2)], [2, 1, 0])
        with self.assertRaisesRegex(TypeError, "prefx"):
            next(table.scan(prefx=1))

    def test_bodies_beyond_the_flow_control_windows(self):
        table = self.create("large", [Column("k", "int64"), Column("v", "text")])
        rows = [{"k": key, "v": str(key) * 900_000} for key in range(6)]
        self.client.batch([Put("large", row["k"], row) for row in rows])
        for _ in range(4):
            self.assertTrue(table.lookup(range(6)) == rows)
        self.rejects("too-large", table.put, 1, {"v": "x" * (17 << 20)})
        self.assertTrue(table.get(1).row == rows[1])

    def test_more_concurrent_calls_than_a_connection_has_streams(self):
        self.create("many")

        async def write():
            async with filestore.AsyncClient(self.configuration) as client:
                table = client.table("many")
                await asyncio.gather(*(table.put(key, {"v": key}, if_absent=True) for key in range(300)))
                return [row["v"] async for row in table.scan()]

        self.assertEqual(asyncio.run(write()), list(range(300)))

    def test_sql_and_other_schemas(self):
        self.client.sql("create database shop")
        shop = self.connect(database="shop", schema="é sales")
        shop.sql('create schema "é sales"')
        shop.sql('create table "é sales".orders (day date primary key, total int)')
        shop.table("orders").put("2027-01-05", {"total": 3})
        result = shop.sql('select total, $1::text as note from "é sales".orders', "x")
        self.assertEqual((result, result.rows_as(dict)), (filestore.SQLResult(["total", "note"], [[3, "x"]], 1), [{"total": 3, "note": "x"}]))
        self.assertEqual(self.rejects("invalid-argument", shop.sql, "selec").problem.members["sqlstate"], "42601")

    def test_numeric_results_of_sql_keep_their_digits(self):
        result = self.client.sql("select 12345678901234567890.10, 2::numeric, array[[0.1, null]], 'Infinity'::numeric, 0.5::float8, '[0.5]'::json")
        expected = [Decimal("12345678901234567890.10"), Decimal(2), [[Decimal("0.1"), None]], Decimal("Infinity"), 0.5, [0.5]]
        self.assertEqual(repr(result.rows), repr([expected]))
        self.assertEqual(self.client.sql("select sum(2::bigint) as total").rows_as(dict[str, int]), [{"total": 2}])

    def test_bytes_as_parameters_of_sql(self):
        self.client.sql("create table blobs (k bytea primary key, v bytea)")
        self.client.sql("insert into blobs values ($1, $2)", b"\x00\xff", bytearray(b"abc"))
        self.assertEqual(list(self.client.table("blobs").scan()), [{"k": "AP8=", "v": "YWJj"}])
        self.assertEqual(self.client.sql("select v from blobs where k = any($1)", [b"\x00\xff"]).rows, [["\\x616263"]])

    # Errors

    def test_invalid_calls(self):
        table = self.create("invalid")
        self.rejects("table-exists", self.create, "invalid")
        self.create("invalid", if_absent=True)
        self.rejects("table-not-found", self.client.table("missing").get, 1)
        self.rejects("invalid-key", table.get, "x")
        self.rejects("unknown-column", table.put, 1, {"v": 1, "w": 1})
        for value in (float("nan"), object(), "\ud800"):
            self.assertRaises(filestore.CodingError, table.put, 1, {"v": value})
        table.put(1, {"v": 1})
        self.assertRaisesRegex(filestore.CodingError, "Sample", self.client.table("invalid", Sample).get, 1)
        self.client.close()
        self.assertRaises(filestore.Closed, table.get, 1)

    def test_identities(self):
        self.client.sql("create role ada login password 'pass:word'")
        certificate = filestore.Certificate(*self.cluster.make_certificate("admin")[:2])
        for identity, user in ((filestore.Password("ada", "pass:word"), "ada"), (certificate, "admin")):
            self.assertEqual(self.connect(identity=identity).sql("select current_user").rows, [[user]])
        self.rejects("unauthenticated", self.connect(identity=filestore.Token("fst1.a.b")).sql, "select 1")
        other = self.cluster.make_authority("other")
        foreign = filestore.Certificate(*self.cluster.make_certificate("foreign", other)[:2])
        for changes in ({"authority": other[0]}, {"identity": foreign}):
            self.assertRaises(filestore.ConfigurationError, self.connect(**changes).sql, "select 1")

    def test_a_new_connection_uses_the_present_certificate_files(self):
        authority = pathlib.Path(self.cluster.directory, "followed.pem")
        other, _ = self.cluster.make_authority("former")
        shutil.copy(other, authority)
        self.client.sql("create role renewed login")
        identity = filestore.Certificate(*self.cluster.make_certificate("followed-client")[:2])
        relay, configuration = self.relayed(authority=authority, identity=identity)
        client = self.enterContext(filestore.Client(configuration))

        def user_of_new_connection():
            relay.cut()
            return client.sql("select current_user", once=True).rows[0][0]

        self.assertRaises(filestore.ConfigurationError, user_of_new_connection)
        shutil.copy(self.configuration.authority, authority)
        self.assertEqual(user_of_new_connection(), "admin")
        certificate, key, _ = self.cluster.make_certificate("renewed", user="renewed")
        shutil.copy(certificate, identity.certificate)
        # The key does not match yet.
        self.assertEqual(user_of_new_connection(), "admin")
        shutil.copy(key, identity.key)
        self.assertEqual(user_of_new_connection(), "renewed")

    def test_a_watch_leaves_a_node_that_does_not_respond_to_a_ping(self):
        table = self.create("pinged")
        relay = self.enterContext(contextlib.closing(Relay(self.cluster.ports[:1])))
        events = self.connect(endpoints=[*relay.endpoints, self.address(2)], routes_to_leaders=False).table("pinged").watch()
        next(events)
        relay.is_muted = True
        table.put(1, {"v": 1})
        # Without pings, only the limit on silence could end the wait.
        with mock.patch("filestore._watches._SILENCE_MAX", 3600):
            change = self.in_background(next, (event for event in events if isinstance(event, filestore.Change)))
            self.addCleanup(relay.cut)
            self.assertEqual(change.result(40).key, 1)

    def test_an_unreachable_node_is_passed_over(self):
        dead = f"127.0.0.1:{free_ports(1)[0]}"
        self.assertEqual(self.connect(endpoints=[dead, self.address(2)]).sql("select 1").rows, [[1]])
        self.assertRaises(filestore.Unavailable, self.connect(endpoints=[dead], timeout=0.2).table("t").put, 1, {})

    def test_a_forked_process_gets_an_error(self):
        program = ("import filestore, os; client = filestore.Client(filestore.Configuration(['a:1'], filestore.Token('t')))\n"
                   "os.wait() if os.fork() else client.sql('select 1')")
        self.assertIn("after a fork", subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=WAIT_TIMEOUT).stderr)

    # Lost responses

    def lose_response(self, relay, call, has_executed):
        """Makes a call whose response does not arrive. Returns its future."""
        relay.is_muted = True
        future = self.in_background(call)
        self.cluster.wait(has_executed, "the call is executed", WAIT_TIMEOUT)
        relay.cut()
        return future

    def test_a_write_whose_response_is_lost_takes_effect_once(self):
        table = self.create("lost")
        reports = []
        relay, configuration = self.relayed(on_call=reports.append)
        relayed = self.enterContext(filestore.Client(configuration))
        relayed.table("lost").get(1)
        future = self.lose_response(relay, lambda: relayed.table("lost").put(1, {"v": 1}, if_absent=True), lambda: table.get(1))
        self.assertEqual((future.result(), reports[-1].is_replayed), (table.get(1).version, True))
        future = self.lose_response(relay, lambda: relayed.sql("update lost set v = v + 1"), lambda: table.get(1).row["v"] == 2)
        self.assertRaises(filestore.OutcomeUnknown, future.result)
        self.assertEqual(table.get(1).row["v"], 2)

    def test_computed_writes_whose_responses_are_lost_take_effect_once(self):
        table = self.create("computed")
        relay, configuration = self.relayed()
        client = self.enterContext(filestore.Client(configuration))
        relayed = client.table("computed")

        def values():
            return [row["v"] for row in table.scan()]

        def lose(call, expected):
            relayed.get(1)
            return self.lose_response(relay, call, lambda: values() == expected).result()

        added = lose(lambda: relayed.increment(1, {"v": 2}, create=True), [2])
        self.assertEqual(added, filestore.Result(table.get(1).version, created=True, values={"v": 2}))
        self.assertEqual(table.get(lose(lambda: relayed.insert({"v": 5}), [2, 5]).key).row["v"], 5)
        self.assertEqual(lose(lambda: client.sql("update computed set v = v + 1", once=True), [3, 6]).affected, 2)
        self.assertEqual(lose(lambda: relayed.delete_range(all=True, limit=1), [6]), filestore.Result(deleted=1, more=True))
        operations = [Insert("computed", {"v": 7}), Increment("computed", 1, {"v": 1}, create=True), DeleteRange("computed", start=2, limit=1)]
        results = lose(lambda: client.batch_with_results(operations), [1, 7])
        self.assertEqual((table.get(results[0].key).row["v"], results[1].values, results[2].deleted), (7, {"v": 1}, 1))
        self.assertEqual(values(), [1, 7])
        self.assertRaises(TypeError, table.delete_range, prefx=1)
        self.rejects("invalid-argument", table.delete_range)

    def test_a_write_that_commits_and_loses_its_response_does_not_run_again(self):
        table = self.create("last")
        relay, configuration = self.relayed()
        runs = []

        def body(transaction):
            runs.append(transaction.table("last").get(1))
            relay.is_muted = True
            transaction.table("last").put(1, {"v": len(runs)}, commit=True)

        future = self.in_background(self.enterContext(filestore.Client(configuration)).transaction, body)
        self.cluster.wait(lambda: table.get(1), "the transaction commits", WAIT_TIMEOUT)
        relay.cut()
        future.result()
        self.assertEqual((runs, table.get(1).row["v"]), ([None], 1))

    def test_a_transaction_whose_commit_is_lost_does_not_run_again(self):
        table = self.create("commits")
        relay, configuration = self.relayed()
        runs = []

        def body(transaction):
            runs.append(transaction.id)
            transaction.table("commits").put(1, {"v": len(runs)})
            relay.is_muted = len(runs) == 1

        future = self.in_background(self.enterContext(filestore.Client(configuration)).transaction, body)
        self.cluster.wait(lambda: table.get(1), "the transaction commits", WAIT_TIMEOUT)
        relay.cut()
        future.result()
        self.assertEqual((len(runs), table.get(1).row["v"]), (1, 1))

    def test_a_transaction_whose_write_is_lost_runs_again_even_if_it_catches_the_error(self):
        table = self.create("statements")
        relay, configuration = self.relayed(attempt_timeout=1)
        runs = []

        def body(transaction):
            transaction.table("statements").get(0)
            runs.append(transaction.id)
            relay.is_muted = len(runs) == 1
            with contextlib.suppress(filestore.Unavailable):
                transaction.table("statements").put(len(runs), {"v": 0})
            relay.is_muted = False

        self.enterContext(filestore.Client(configuration)).transaction(body)
        self.assertGreater(len(runs), 1)
        self.assertEqual([row["k"] for row in table.scan()], [len(runs)])

    # Transactions

    def test_a_transaction_runs_again_after_a_conflict(self):
        table = self.create("conflicts")
        table.put(1, {"v": 1})
        threads = []

        def double(transaction):
            threads.append(threading.current_thread())
            value = transaction.table("conflicts").get(1)["v"]
            if len(threads) == 1:
                table.put(1, {"v": 10})
            transaction.table("conflicts").patch(1, {"v": 2 * value})
            return value

        self.assertEqual((self.client.transaction(double), table.get(1).row["v"]), (10, 20))
        self.assertEqual(threads, [threading.current_thread()] * 2)
        threads.clear()
        self.assertRaises(filestore.Aborted, self.client.transaction, double, retry_for=0)

    def test_a_read_modify_write_takes_two_requests(self):
        table = self.create("short")

        def double(transaction):
            rows = transaction.table("short")
            rows.put(1, {"v": 2 * (rows.get(1) or {"v": 1})["v"]}, commit=True)
            self.assertRaises(filestore.Closed, rows.get, 1)

        self.client.transaction(lambda _: None)
        self.client.transaction(double)
        self.client.transaction(double)
        self.assertEqual([report.operation for report in self.reports if report.operation not in ("create_table", "shards", "describe")], ["get", "put"] * 2)

        def compute(transaction):
            rows = transaction.table("short")
            self.assertEqual((rows.increment(1, {"v": 1}).values, rows.delete_range(prefix=rows.insert({"v": 0}).key).deleted), ({"v": 5}, 1))
            self.assertFalse(rows.delete(2, commit=True))
            transaction.batch([Increment("short", 1, {"v": 1})], commit=True)

        self.client.transaction(compute)
        self.assertEqual(list(table.scan()), [{"k": 1, "v": 6}])

    def test_an_error_of_the_body_rolls_back_and_releases_the_locks(self):
        table = self.create("errors")
        for error in (ValueError("no"), StopIteration(), KeyboardInterrupt(), TimeoutError()):
            def body(transaction):
                with transaction.savepoint():
                    transaction.table("errors").put(1, {"v": 1})
                    raise error

            with self.assertRaises(type(error)) as caught:
                self.client.transaction(body)
            self.assertIs(caught.exception, error)
            self.assertEqual((self.reports[-1].operation, self.reports[-1].status, table.get(1)), ("rollback", 200, None))

    def test_a_savepoint_undoes_its_block(self):
        table = self.create("savepoints")

        def body(transaction):
            rows = transaction.table("savepoints")
            transaction.batch([Put("savepoints", 1, {"v": 1}), Put("savepoints", 2, {"v": 2})])
            with self.assertRaises(filestore.ConditionFailed), transaction.savepoint():
                rows.delete(1)
                rows.put(2, {"v": 0}, if_absent=True)
            with transaction.savepoint():
                rows.delete(2)
            self.assertEqual(list(rows.scan(lock="share")), rows.lookup([1, 2], lock="update")[:1])
            return rows

        escaped = self.client.transaction(body, isolation="read-committed")
        self.assertEqual(list(table.scan()), [{"k": 1, "v": 1}])
        self.assertRaises(filestore.Closed, escaped.get, 1)
        self.rejects("read-only-transaction", self.client.transaction, lambda one: one.table("savepoints").delete(1), read_only=True)

    def test_a_transaction_with_a_cancelled_write_does_not_commit(self):
        table = self.create("cancelled")

        async def body(transaction):
            await transaction.table("cancelled").put(1, {"v": 1})
            write = asyncio.create_task(transaction.table("cancelled").put(2, {"v": 2}))
            await asyncio.sleep(0)
            write.cancel()
            await asyncio.wait([write])

        async def run():
            async with filestore.AsyncClient(self.configuration) as client:
                await client.transaction(body)

        self.assertRaisesRegex(filestore.Closed, "cancelled", asyncio.run, run())
        self.assertEqual(list(table.scan()), [])

    def test_closing_the_client_inside_a_transaction_does_not_hang(self):
        self.assertRaises(filestore.Closed, self.client.transaction, lambda _: self.client.close())

    # Watches

    def test_a_watch_returns_the_snapshot_the_changes_and_the_drop(self):
        table = self.create("watched")
        table.put(1, {"v": 1})
        watch = table.watch(snapshot=True)
        (row,), checkpoint = until_checkpoint(watch)
        self.assertEqual((row.operation, row.key, row.before, row.after, row.time.tzinfo), ("snapshot", 1, None, {"k": 1, "v": 1}, UTC))
        version = table.patch(1, {"v": 2})
        table.delete(1)
        changes = next_changes(watch, 2)
        self.assertEqual([(one.operation, one.before["v"]) for one in changes], [("update", 1), ("delete", 2)])
        self.assertEqual(changes[0].timestamp, version)
        again = [event for event in table.watch(after=checkpoint.timestamp, follow=False) if isinstance(event, Change)]
        self.assertEqual([one.timestamp for one in again], [one.timestamp for one in changes])
        self.rejects("cursor-too-old", next, table.watch(after=1))
        self.client.drop_table("watched")
        self.assertEqual([type(event) for event in watch][-2:], [Dropped, Checkpoint])

    def test_rows_expire(self):
        table = self.create("expiring", [Column("k", "int64"), Column("ends", "timestamp")], ["k"], expiry_column="ends")
        self.client.set_expiry_column("expiring", None)
        table.put(1, {"ends": "2001-01-01T00:00:00Z"})
        watch = table.watch(snapshot=True)
        self.assertEqual(len(until_checkpoint(watch)[0]), 1)
        # If a row were due, the job would wait for a minute.
        table.put(1, {"ends": "9001-01-01T00:00:00Z"})
        self.client.set_expiry_column("expiring", "ends")
        table.put(1, {"ends": "2001-01-01T00:00:00Z"})
        changes = (event for event in watch if not isinstance(event, Checkpoint))
        self.assertEqual([next(changes).after is None for _ in range(3)], [False, False, True])
        watch.close()

    def test_a_watch_has_only_its_keys_also_after_it_resumes(self):
        table = self.create("selected", [Column("k", "text"), Column("n", "int64")], ["k", "n"])
        keys = [("a", 1), ("a", 2), ("ab", 1), ("b", 1)]
        selections = [({"key": ("a", 2)}, keys[1:2]), ({"prefix": "a"}, keys[:3]), ({"start": ("a", 2), "end": "b"}, keys[1:3])]
        self.client.batch([Put("selected", key, {}) for key in keys])
        relay, configuration = self.relayed()
        relayed = self.enterContext(filestore.Client(configuration)).table("selected")
        watches = [(relayed.watch(snapshot=True, **selection), expected) for selection, expected in selections]
        for watch, expected in watches:
            self.assertEqual(sorted(row.key for row in until_checkpoint(watch)[0]), expected)
        relay.cut()
        self.client.batch([Delete("selected", key) for key in keys])
        for watch, expected in watches:
            self.assertEqual(sorted(change.key for change in next_changes(watch, len(expected))), expected)
        self.rejects("invalid-argument", next, table.watch(key=("a", 1), prefix="a"))

    def test_more_watches_than_a_connection_has_streams(self):
        self.create("watchers")

        async def run():
            async with filestore.AsyncClient(self.configuration) as client:
                watches = [client.table("watchers").watch(key=key) for key in range(150)]
                await asyncio.gather(*map(anext, watches))
                await client.batch([Put("watchers", key, {"v": key}) for key in range(150)])
                return [await anext(event.key async for event in watch if isinstance(event, Change)) for watch in watches]

        self.assertEqual(asyncio.run(run()), list(range(150)))

    def test_a_watch_resumes_after_its_connection_is_cut(self):
        table = self.create("resumed")
        relay, configuration = self.relayed()
        watch = self.enterContext(filestore.Client(configuration)).table("resumed").watch()
        self.assertIsInstance(next(watch), Checkpoint)
        for key in range(3):
            relay.is_muted = True
            table.put(key, {"v": key})
            relay.cut()
            self.assertEqual([change.key for change in next_changes(watch, 1)], [key])

    def test_a_watch_that_is_not_read_holds_up_no_other(self):
        table = self.create("unread", [Column("k", "int64"), Column("v", "text")])
        unread, read = table.watch(), table.watch()
        for watch in (unread, read):
            next(watch)
        for key in range(8):
            table.put(key, {"v": "x" * 500_000})
        for watch in (read, unread):
            self.assertEqual(sorted(change.key for change in next_changes(watch, 8)), list(range(8)))

    # Examples

    def run_python(self, *arguments):
        environment = {**os.environ, "FS_ENDPOINTS": ",".join(self.configuration.endpoints), "FS_CA": self.configuration.authority,
                       "FS_TOKEN": self.cluster.token}
        environment.pop("FS_USER", None)
        done = subprocess.run([sys.executable, "-X", "dev", *arguments], env=environment, capture_output=True, text=True, timeout=5 * WAIT_TIMEOUT)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotRegex(done.stderr, "Traceback|Warning")
        return done.stdout.splitlines()

    def test_the_guide(self):
        lines = self.run_python("-c", python_in("Python.md"))
        self.assertEqual((lines[0], lines[-1]), ("Person(name='ada', born=1815)", "[Person(name='lovelace', born=1815)]"))

    def test_the_cache_example(self):
        self.assertEqual(self.run_python(EXAMPLES / "cache.py"), ["bolt: 0.25", "bolt: 0.3, nut: 0.1", "nut: 0.1"])

    def test_the_election_example(self):
        self.assertEqual(self.run_python(EXAMPLES / "election.py"), ["6 entries, 2 changes of leader", "the first leader can still write: False"])

    def test_the_job_queue_example(self):
        self.assertEqual(self.run_python(EXAMPLES / "job_queue.py"), ["20 results, whose sum is 2470", "0 jobs are left"])
