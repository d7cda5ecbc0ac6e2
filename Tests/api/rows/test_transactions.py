"""Tests isolation, locks, savepoints, batches across shards and the errors of transactions, on a healthy cluster."""

import concurrent.futures
import datetime
import functools
import threading
import time
import unittest

import marks
from client import A, B, C, CUTS, LEVELS, NODES, READ_COMMITTED, REPEATABLE_READ, SERIALIZABLE, Database, Problem, TransactionCase, retrying

INITIAL = [(A, 10), (B, 20)]

database = None
load_tests = marks.in_source_order


def setUpModule():
    global database
    database = Database(unittest.addModuleCleanup)
    database.create("whole")
    database.create("split", CUTS)


class Case(TransactionCase):
    """Each test starts with the rows of INITIAL in `table`."""

    table = "split"

    def setUp(self):
        super().setUp()
        self.database, self.client = database, database.client.on(self.table)
        self.reset(self.client)

    def reset(self, client):
        client.write({key: None for key, _ in client.scan()} | dict(INITIAL))
        database.wait_until_idle()

    def begin(self, level, count):
        """Begins transactions on different nodes, oldest first."""
        return [self.client.via(NODES[number % 3]).begin(level) for number in range(count)]

    def conflicts(self, call, *arguments):
        problem = self.fails("serialization-failure", call, *arguments)
        self.assertEqual((problem.status, problem.retry), (409, "later"))
        return problem


def at_every_level(test):
    @functools.wraps(test)
    def run(self):
        for level in LEVELS:
            with self.subTest(level):
                test(self, level)
            database.roll_back_all()
            self.reset(self.client)

    return run


class Anomalies:
    """The anomalies of Adya ("Weak Consistency", 1999) and Bailis et al. ("Highly Available Transactions", 2013), in the
    schedules of Kleppmann's Hermitage. Each test asserts PostgreSQL's result, including the anomalies that it allows.

                                    read committed   repeatable read   serializable
        G0, G1a, G1b, G1c, OTV      forbidden        forbidden         forbidden
        PMP, P4, G-single           observed         forbidden         forbidden
        G2-item, G2                 observed         observed          forbidden
    """

    def commit_unless(self, is_forbidden, transaction):
        if is_forbidden:
            self.conflicts(transaction.commit)
        else:
            transaction.commit()

    @at_every_level
    def test_g0_write_cycles(self, level):
        first, second = self.begin(level, 2)
        first.put(A, 11)
        write = self.blocked(first, second.put, A, 12)
        first.put(B, 21)
        first.commit()
        if level == READ_COMMITTED:
            write.result()
            second.put(B, 22)
            second.commit()
        else:
            self.conflicts(write.result)
        self.assertEqual(self.client.lookup(A, B), [12, 22] if level == READ_COMMITTED else [11, 21])

    @at_every_level
    def test_g1a_aborted_reads(self, level):
        writer, reader = self.begin(level, 2)
        writer.write({A: 11, B: None, C: 30})
        self.assertEqual((reader.get(A), reader.scan()), (10, INITIAL))
        writer.rollback()
        self.assertEqual((reader.get(A), reader.scan()), (10, INITIAL))
        reader.commit()

    @at_every_level
    def test_g1b_intermediate_reads(self, level):
        writer, reader = self.begin(level, 2)
        writer.write({A: 99, B: 99})
        self.assertEqual(reader.lookup(A, B), [10, 20])
        writer.write({A: 11, B: 21})
        writer.commit()
        self.assertEqual(reader.lookup(A, B), [11, 21] if level == READ_COMMITTED else [10, 20])
        reader.commit()

    @at_every_level
    def test_g1c_circular_information_flow(self, level):
        first, second = self.begin(level, 2)
        first.put(A, 11)
        second.put(B, 22)
        self.assertEqual((first.get(B), second.get(A)), (20, 10))
        first.commit()
        # Neither has seen the other's write, which is write skew.
        self.commit_unless(level == SERIALIZABLE, second)

    @at_every_level
    def test_otv_observed_transaction_vanishes(self, level):
        [first] = self.begin(level, 1)
        first.write({A: 11, B: 19})
        first.commit()
        second, reader = self.begin(level, 2)
        second.put(A, 12)
        self.assertEqual(reader.get(A), 11)
        second.put(B, 18)
        self.assertEqual(reader.get(B), 19)
        second.commit()
        self.assertEqual((reader.get(B), reader.get(A)), (18, 12) if level == READ_COMMITTED else (19, 11))
        reader.commit()

    @at_every_level
    def test_pmp_predicate_many_preceders(self, level):
        reader, writer = self.begin(level, 2)
        self.assertEqual(reader.scan(), INITIAL)
        writer.put(C, 30)
        writer.commit()
        self.assertEqual(reader.scan(), INITIAL + [(C, 30)] if level == READ_COMMITTED else INITIAL)
        reader.commit()

    @at_every_level
    def test_pmp_with_a_locking_scan(self, level):
        writer, reader = self.begin(level, 2)
        writer.write({A: None, B: 30})
        scan = self.blocked(writer, reader.locking("update").scan)
        writer.commit()
        if level == READ_COMMITTED:
            self.assertEqual(scan.result(), [(B, 30)])
        else:
            self.conflicts(scan.result)

    @at_every_level
    def test_p4_lost_update(self, level):
        first, second = self.begin(level, 2)
        seen = [transaction.get(A) for transaction in (first, second)]
        first.write({A: seen[0] + 1, B: 21})
        write = self.blocked(first, second.put, A, seen[1] + 5)
        first.commit()
        if level == READ_COMMITTED:
            write.result()
            second.commit()
        else:
            self.conflicts(write.result)
        self.assertEqual(self.client.get(A), 15 if level == READ_COMMITTED else 11)

    def test_p4_is_prevented_by_a_locking_read_at_read_committed(self):
        first, second = self.begin(READ_COMMITTED, 2)
        seen = first.locking("update").get(A)
        read = self.blocked(first, second.locking("update").get, A)
        first.write({A: seen + 1, B: 21})
        first.commit()
        second.put(A, read.result() + 5)
        second.commit()
        self.assertEqual(self.client.get(A), 16)

    @at_every_level
    def test_g_single_read_skew(self, level):
        reader, writer = self.begin(level, 2)
        self.assertEqual(reader.get(A), 10)
        writer.write({A: 12, B: 18})
        writer.commit()
        self.assertEqual(reader.get(B), 18 if level == READ_COMMITTED else 20)
        reader.commit()

    @at_every_level
    def test_g_single_with_a_write(self, level):
        first, second = self.begin(level, 2)
        self.assertEqual(first.get(A), 10)
        second.write({A: 12, B: None})
        second.commit()
        if level == READ_COMMITTED:
            self.assertEqual(first.put(B, 21).status, 201)
        else:
            self.conflicts(first.put, B, 21)

    @at_every_level
    def test_g2_item_write_skew(self, level):
        first, second = self.begin(level, 2)
        self.assertEqual([first.lookup(A, B), second.lookup(A, B)], [[10, 20]] * 2)
        first.put(A, 11)
        second.put(B, 21)
        first.commit()
        self.commit_unless(level == SERIALIZABLE, second)
        self.assertEqual(self.client.lookup(A, B), [11, 20 if level == SERIALIZABLE else 21])

    @at_every_level
    def test_g2_item_with_missing_rows(self, level):
        first, second = self.begin(level, 2)
        self.assertEqual((first.get(C), second.get(A + 1)), (None, None))
        first.put(A + 1, 1)
        second.put(C, 2)
        first.commit()
        self.commit_unless(level == SERIALIZABLE, second)

    @at_every_level
    def test_g2_anti_dependency_cycles(self, level):
        first, second = self.begin(level, 2)
        self.assertEqual([first.scan(), second.scan()], [INITIAL] * 2)
        first.put(A + 1, 30)
        second.put(C, 42)
        first.commit()
        self.commit_unless(level == SERIALIZABLE, second)
        self.assertEqual(self.client.lookup(A + 1, C), [30, None if level == SERIALIZABLE else 42])

    @at_every_level
    def test_g2_with_deleted_rows(self, level):
        first, second = self.begin(level, 2)
        self.assertEqual([first.scan(), second.scan("&order=desc")], [INITIAL, INITIAL[::-1]])
        first.delete(A)
        second.delete(B)
        first.commit()
        self.commit_unless(level == SERIALIZABLE, second)
        self.assertEqual(self.client.scan(), [(B, 20)] if level == SERIALIZABLE else [])

    @at_every_level
    def test_g2_with_a_read_only_transaction(self, level):
        """The example of Fekete, O'Neil and O'Neil (2004): only the reader makes the schedule non-serializable."""
        first, second = self.begin(level, 2)
        self.assertEqual(first.scan(), INITIAL)
        second.put(B, 25)
        second.commit()
        reader = self.client.via(3).begin(level, read_only=True)
        self.assertEqual(reader.scan(), [(A, 10), (B, 25)])
        reader.commit()
        first.put(A, 0)
        self.commit_unless(level == SERIALIZABLE, first)

    def test_serializable_transactions_on_disjoint_ranges_both_commit(self):
        first, second = self.begin(SERIALIZABLE, 2)
        self.assertEqual(first.scan(f"&end={B}") + second.scan(f"&start={B}"), INITIAL)
        first.put(B - 1, 1)
        second.put(C, 2)
        first.commit()
        second.commit()


class OneShard(Anomalies, Case):
    table = "whole"


class SeveralShards(Anomalies, Case):
    table = "split"


class Statements(Case):
    def test_the_default_is_serializable_and_expires_after_a_minute(self):
        before = time.time()
        response = self.client.via(2).call("POST", "/v1/transactions")
        began = response.json
        self.assertEqual((response.status, response.headers["location"]), (201, f"/v1/transactions/{began['id']}"))
        expires = datetime.datetime.fromisoformat(began["expires"].replace("Z", "+00:00")).timestamp()
        self.assertTrue(before + 30 < expires < time.time() + 90, began)
        listing = self.client.via(2).call("GET", "/v1/transactions").json
        self.assertEqual(
            (listing["node"], [(one["id"], one["user"], one["isolation"], one["state"]) for one in listing["transactions"]]),
            ("n2", [(began["id"], "admin", SERIALIZABLE, "idle")]))

    def test_every_call_works_through_any_node(self):
        for coordinator in NODES:
            for node in NODES:
                with self.subTest(coordinator=coordinator, node=node):
                    value = 10 * coordinator + node
                    transaction = self.client.via(coordinator).begin().via(node)
                    transaction.write({A: value, B: value})
                    transaction.savepoint("s")
                    transaction.delete(A)
                    transaction.rollback_to("s")
                    transaction.release("s")
                    self.assertEqual([transaction.scan(), transaction.stream()], [[(A, value), (B, value)]] * 2)
                    self.assertEqual(transaction.status(), {"state": "active"})
                    committed = {"state": "committed", "timestamp": transaction.commit()}
                    self.assertEqual([transaction.via(other).status() for other in NODES], [committed] * 3)
                    self.assertEqual(self.client.via(node % 3 + 1).lookup(A, B), [value, value])

    def test_all_rows_get_the_commit_timestamp_as_their_etag(self):
        rows = [("split", A), ("split", C), ("whole", B)]
        transaction = self.client.begin()
        for table, key in rows:
            self.assertNotIn("etag", transaction.on(table).put(key, 1).headers)
        timestamp = transaction.commit()
        self.assertEqual([self.client.on(table).row("GET", key).headers["etag"] for table, key in rows], [f'"{timestamp}"'] * 3)
        before = self.client.using({"fs-read": f"snapshot={int(timestamp) - 1}"})
        self.assertEqual(before.scan(), INITIAL)
        self.assertGreater(int(self.client.put(B, 2).headers["etag"].strip('"')), int(timestamp))

    @at_every_level
    def test_gets_and_lookups_see_the_transactions_writes(self, level):
        transaction = self.client.begin(level)
        self.assertEqual([transaction.put(key, 1).status for key in (A, C, C)], [200, 201, 200])
        self.assertEqual(transaction.delete(B).status, 204)
        self.fails("row-not-found", transaction.delete, B)
        self.fails("row-not-found", transaction.row, "PATCH", B, {"v": 2})
        transaction.row("PATCH", C, {"padding": "patched"})
        self.assertEqual(transaction.row("GET", C).json, {"k": C, "v": 1, "padding": "patched"})
        self.assertEqual([transaction.get(key) for key in (A, B, C)], [1, None, 1])
        self.assertEqual(transaction.lookup(C, B, A + 1, A, C), [1, None, None, 1, 1])
        self.assertEqual(self.client.scan(), INITIAL)
        transaction.commit()
        self.assertEqual(self.client.scan(), [(A, 1), (C, 1)])

    @at_every_level
    def test_scans_see_the_transactions_writes(self, level):
        stored = {key: 0 for key in range(0, 300, 20)} | dict(INITIAL)
        self.client.write(stored)
        # The deletions include the first row, the last, and all stored rows of the middle shard.
        changes = {key: 1 for key in (-1, 20, 99, 150, 200, 210)} | dict.fromkeys((0, B, 280, *range(100, 200, 20)))
        transaction = self.client.via(2).begin(level)
        transaction.write(changes)
        rows = sorted((key, value) for key, value in (stored | changes).items() if value is not None)
        for order, step in (("asc", 1), ("desc", -1)):
            for limit in (1, 4, 1000):
                pages = list(transaction.pages(f"&order={order}&limit={limit}"))
                self.assertEqual(sum(pages, []), rows[::step], (order, limit))
                self.assertLessEqual(max(map(len, pages)), limit)
            self.assertEqual(transaction.scan(f"&order={order}&start=20&end=210"), [row for row in rows if 20 <= row[0] < 210][::step])
            self.assertEqual(transaction.stream(f"&order={order}"), rows[::step])
            self.assertEqual(transaction.stream(f"&order={order}&limit=7"), rows[::step][:7])
        transaction.commit()
        self.assertEqual(self.client.scan(), rows)

    def test_a_stream_of_several_pages_stays_in_its_transaction(self):
        transaction = self.client.begin(REPEATABLE_READ)
        written = {key: key for key in range(1200)}
        transaction.write(written)
        self.client.put(5000, 1)
        self.assertEqual(transaction.via(3).stream(), list(written.items()))

    def test_a_failed_statement_changes_nothing_and_the_transaction_continues(self):
        etag = self.client.row("GET", A).headers["etag"]
        transaction = self.client.begin()
        failed = self.fails("row-not-found", transaction.write, {A: 11, B: 21, C: None})
        self.assertEqual(failed.json["operation"], 2)
        self.fails("condition-failed", transaction.using({"if-none-match": "*"}).put, A, 12)
        self.fails("type-mismatch", transaction.put, A, "text")
        self.fails("table-not-found", transaction.on("none").put, A, 1)
        self.assertEqual(transaction.scan(), INITIAL)
        transaction.using({"if-match": etag}).put(A, 13)
        self.fails("condition-failed", transaction.using({"if-match": etag}).put, A, 14)
        transaction.commit()
        self.assertEqual(self.client.scan(), [(A, 13), (B, 20)])

    def test_a_table_that_is_created_after_the_begin_can_be_written(self):
        transaction = self.client.via(2).begin()
        new = database.create("new")
        transaction.on("new").put(A, 1)
        transaction.put(B, 21)
        transaction.commit()
        self.assertEqual((new.get(A), self.client.get(B)), (1, 21))

    def test_dropping_a_written_table_fails_the_whole_commit(self):
        database.create("dropped")
        transaction = self.client.begin()
        transaction.put(A, 11)
        transaction.on("dropped").put(A, 1)
        self.client.call("DELETE", "/v1/tables/dropped?confirm=dropped")
        self.conflicts(transaction.commit)
        self.assertEqual((transaction.status(), self.client.scan()), ({"state": "aborted"}, INITIAL))

    def test_a_table_that_is_replaced_does_not_pass_for_an_empty_one(self):
        database.create("replaced").put(A, 1)
        transaction = self.client.on("replaced").begin(read_only=True)
        self.assertEqual(transaction.get(A), 1)
        self.client.call("DELETE", "/v1/tables/replaced?confirm=replaced")
        retrying(database.create, "replaced")
        self.fails("serialization-failure", transaction.get, A)


class Savepoints(Case):
    def test_a_rollback_undoes_later_writes_and_keeps_the_savepoint(self):
        transaction = self.client.begin()
        transaction.put(A, 11)
        transaction.savepoint("s")
        for _ in range(2):
            transaction.write({A: 12, B: None, C: 30})
            transaction.savepoint("later")
            transaction.rollback_to("s")
            self.assertEqual(transaction.scan(), [(A, 11), (B, 20)])
            self.fails("savepoint-not-found", transaction.rollback_to, "later")
        transaction.put(C, 31)
        transaction.commit()
        self.assertEqual(self.client.scan(), [(A, 11), (B, 20), (C, 31)])

    def test_a_release_keeps_the_writes_and_uncovers_a_savepoint_of_the_same_name(self):
        transaction = self.client.begin()
        for value in (11, 12, 13):
            transaction.savepoint("a%20b")
            transaction.put(A, value)
        transaction.rollback_to("a%20b")
        self.assertEqual(transaction.get(A), 12)
        transaction.release("a%20b")
        self.assertEqual(transaction.get(A), 12)
        transaction.rollback_to("a%20b")
        transaction.commit()
        self.assertEqual(self.client.get(A), 11)

    def test_a_rollback_releases_only_the_later_locks(self):
        holder, other = self.begin(READ_COMMITTED, 2)
        holder.put(B, 21)
        holder.savepoint("s")
        holder.write({B: 22, B + 1: 1})
        write = self.blocked(holder, other.put, B + 1, 2)
        holder.rollback_to("s")
        self.assertEqual(write.result().status, 201)
        read = self.blocked(holder, other.locking("update").get, B)
        holder.commit()
        self.assertEqual(read.result(), 21)

    def test_a_read_that_was_rolled_back_is_still_validated(self):
        transaction = self.client.begin(SERIALIZABLE)
        transaction.savepoint("s")
        seen = transaction.locking("update").get(B)
        transaction.rollback_to("s")
        self.client.put(B, 21)
        transaction.put(A, seen)
        self.conflicts(transaction.commit)


class Locks(Case):
    def test_waiters_get_a_lock_in_order_of_arrival(self):
        def append(transaction, digit):
            transaction.put(B, transaction.locking("update").get(B) * 10 + digit)
            transaction.commit()

        holder, *waiters = self.begin(READ_COMMITTED, 7)
        holder.put(B, 9)
        # The order of arrival is not the order of age.
        appends = [self.blocked(holder, append, waiters[digit], digit) for digit in (3, 0, 5, 1, 4, 2)]
        holder.commit()
        for future in appends:
            future.result()
        self.assertEqual(self.client.get(B), 9_305_142)

    def test_share_locks_admit_each_other_but_do_not_overtake_a_writer(self):
        first, second, writer, late = self.begin(READ_COMMITTED, 4)
        self.assertEqual([first.locking("share").get(B), second.locking("share").lookup(A, B)], [20, [10, 20]])
        write = self.blocked(first, writer.put, B, 21)
        read = self.blocked(writer, late.locking("share").get, B)
        first.commit()
        database.wait(
            lambda: [(wait["transaction"], wait["blocked_by"]) for wait in database.lock_waits()]
            == [(writer.id, [second.id]), (late.id, [writer.id])], "the writer waits for the remaining holder")
        second.rollback()
        write.result()
        writer.commit()
        self.assertEqual(read.result(), 21)

    def test_the_only_holder_upgrades_its_lock_ahead_of_the_waiters(self):
        holder, waiter = self.begin(READ_COMMITTED, 2)
        holder.locking("share").get(A)
        read = self.blocked(holder, waiter.locking("update").get, A)
        holder.put(A, 11)
        holder.commit()
        self.assertEqual(read.result(), 11)

    def test_writes_outside_transactions_wait_and_reads_do_not(self):
        stale = {"if-match": self.client.row("GET", A).headers["etag"]}
        holder = self.client.begin()
        holder.write({A: 11, B: 21, B + 1: 1})
        self.assertIsNone(holder.locking("share").get(C))
        conditional = self.blocked(holder, self.client.using(stale).put, A, 12)
        writes = [
            self.blocked(holder, self.client.row, "PATCH", B, {"padding": "patched"}),
            self.blocked(holder, self.client.via(2).delete, B + 1),
            self.blocked(holder, self.client.via(3).write, {C + 1: 31, C: 30})]
        self.assertEqual((self.client.get(A), self.client.lookup(A, B), self.client.scan()), (10, [10, 20], INITIAL))
        holder.commit()
        self.fails("condition-failed", conditional.result)
        self.assertEqual([write.result().status for write in writes], [200, 204, 200])
        self.assertEqual(self.client.scan(), [(A, 11), (B, 21), (C, 30), (C + 1, 31)])

    def test_a_wait_ends_at_the_deadline_and_writes_nothing(self):
        holder, waiter = self.begin(READ_COMMITTED, 2)
        holder.locking("update").get(A)
        for client in (self.client, waiter):
            problem = self.fails("deadline-exceeded", client.using({"fs-timeout-ms": "300"}).put, A, 11)
            self.assertEqual(problem.retry, "later")
        database.wait(lambda: database.transactions()[waiter.id]["state"] == "idle", "the statement has ended")
        holder.commit()
        waiter.put(B, 21)
        waiter.commit()
        self.assertEqual(self.client.scan(), [(A, 10), (B, 21)])

    def test_a_deadlock_aborts_the_younger_transaction_and_names_the_other(self):
        older, younger = self.begin(READ_COMMITTED, 2)
        older.put(A, 11)
        younger.put(B, 22)
        write = self.blocked(older, younger.put, A, 12)
        older.put(B, 21)
        problem = self.fails("deadlock", write.result)
        self.assertEqual((problem.status, problem.retry, problem.json["table"], problem.json["key"]), (409, "later", "split", str(A)))
        self.assertIn(older.id, problem.json["detail"])
        self.fails("deadlock", younger.commit)
        older.commit()
        self.assertEqual(self.client.lookup(A, B), [11, 21])

    def test_two_upgrades_of_a_share_lock_are_a_deadlock(self):
        older, younger = self.begin(READ_COMMITTED, 2)
        for transaction in (older, younger):
            transaction.locking("share").get(A)
        write = self.blocked(younger, older.put, A, 11)
        self.fails("deadlock", younger.put, A, 12)
        write.result()

    def test_the_list_shows_who_waits_for_whom(self):
        holder, waiter = self.begin(REPEATABLE_READ, 2)
        holder.write({A: 11, C: 30})
        write = self.blocked(holder, waiter.put, C, 31)
        listed = database.transactions()
        self.assertEqual([(listed[one.id]["state"], listed[one.id]["locks"]) for one in (holder, waiter)], [("idle", 2), ("running", 0)])
        self.assertGreater(listed[holder.id]["written_bytes"], 0)
        [wait] = self.client.via(3).call("GET", "/v1/transactions").json["lock_waits"]
        self.assertEqual([wait[field] for field in ("transaction", "table", "key", "blocked_by")], [waiter.id, "split", str(C), [holder.id]])
        # An ID starts with the transaction's snapshot.
        database.wait(
            lambda: self.client.via(3).call("GET", "/v1/transactions").json.get("oldest_snapshot") == str(int(holder.id[:16], 16)),
            "a node without transactions knows the oldest snapshot")
        holder.rollback()
        write.result()

    def test_metrics(self):
        counters = [f"{name}_total" for name in (
            "transactions_committed", "two_phase_commits", "transactions_rolled_back", "transactions_aborted", "lock_waits")]
        before = database.metrics(*counters)
        holder, waiter, local, cancelled = self.begin(REPEATABLE_READ, 4)
        holder.write({A: 11, B: 21})
        local.put(C, 30)
        write = self.blocked(holder, waiter.put, A, 12)
        self.assertEqual(database.metrics("transactions_active", "row_locks", "lock_waiters"), [4, 3, 1])
        holder.commit()
        self.conflicts(write.result)
        local.commit()
        cancelled.rollback()
        *ends, waits = (after - earlier for earlier, after in zip(before, database.metrics(*counters)))
        self.assertEqual(ends, [2, 1, 1, 1])
        self.assertGreaterEqual(waits, 1)


class Batches(Case):
    def setUp(self):
        super().setUp()
        self.whole = self.client.on("whole")
        self.reset(self.whole)

    def rows(self):
        return self.client.scan(), self.whole.scan()

    def test_a_batch_writes_several_tables_and_shards_with_one_etag(self):
        etag = self.whole.row("GET", B).headers["etag"].strip('"')
        results = self.client.via(2).batch(
            self.client.operation("put", C, row={"v": 29}, if_none_match=True),
            self.whole.operation("patch", A, row={"v": 11}),
            self.client.operation("patch", C, row={"v": 30}),
            self.whole.operation("check", B, if_match=etag),
            self.client.operation("delete", A)).json["results"]
        self.assertEqual([result["status"] for result in results], [201, 200, 200, 200, 204])
        etags = {client.row("GET", key).headers["etag"].strip('"') for client, key in ((self.client, C), (self.whole, A))}
        self.assertEqual([result["etag"] for result in results[:4]], [*etags] * 3 + [etag])
        self.assertEqual(self.rows(), ([(B, 20), (C, 30)], [(A, 11), (B, 20)]))

    def test_a_failed_operation_is_named_and_nothing_is_written(self):
        writes = [self.client.operation("put", C, row={"v": 30}), self.whole.operation("delete", A)]
        for code, failing in (
            ("condition-failed", self.client.operation("put", B, row={"v": 1}, if_none_match=True)),
            ("condition-failed", self.whole.operation("check", B, if_match="1")),
            ("row-not-found", self.whole.operation("patch", A, row={"v": 1})),
            ("type-mismatch", self.whole.operation("put", B, row={"v": "text"})),
            ("table-not-found", self.client.on("none").operation("delete", A)),
        ):
            with self.subTest(failing):
                problem = self.fails(code, self.client.via(3).batch, *writes, failing)
                self.assertEqual((problem.json["operation"], problem.json["table"]), (2, failing["table"]))
                self.assertEqual(self.rows(), (INITIAL, INITIAL))

    def test_a_batch_with_an_idempotency_key_takes_effect_once(self):
        # With the condition, a second execution would fail. Without it, it would succeed.
        for key, condition in ((C, {}), (C + 1, {"if_none_match": True})):
            with self.subTest(condition):
                once = self.client.using({"idempotency-key": f"once-{key}"})
                operations = [self.client.operation("put", A, row={"v": 11}), self.whole.operation("put", key, row={"v": 30}, **condition)]
                first = once.batch(*operations)
                self.assertNotIn("fs-replayed", first.headers)
                self.client.put(A, 12)
                for node in NODES:
                    again = once.via(node).batch(*operations)
                    self.assertEqual((again.json, again.headers.get("fs-replayed")), (first.json, "true"))
                self.fails("idempotency-mismatch", once.write, {A: 13, B: 23})
                self.assertEqual(self.client.scan(), [(A, 12), (B, 20)])

    def test_a_failure_is_replayed_too(self):
        once = self.client.using({"idempotency-key": "failure"})
        self.fails("row-not-found", once.write, {A: 11, C: None})
        self.client.put(C, 30)
        problem = self.fails("row-not-found", once.via(2).write, {A: 11, C: None})
        self.assertEqual((problem.json["operation"], problem.headers.get("fs-replayed")), (1, "true"))
        self.assertEqual(self.client.scan(), INITIAL + [(C, 30)])

    def test_a_batch_waits_for_a_lock_and_then_checks_its_condition(self):
        holder = self.client.begin()
        holder.put(C, 30)
        batch = self.blocked(
            holder, self.client.via(2).batch,
            self.client.operation("delete", A), self.client.operation("put", C, row={"v": 31}, if_none_match=True))
        holder.commit()
        self.fails("condition-failed", batch.result)
        self.assertEqual(self.client.scan(), INITIAL + [(C, 30)])

    def test_lookups_never_see_a_part_of_a_batch(self):
        """The writers name the rows in opposite orders, which must not fail either of them."""
        is_over = threading.Event()

        def write(node, keys):
            value = node
            while not is_over.is_set():
                value += 10
                self.client.via(node).write(dict.fromkeys(keys, value))

        self.client.write(dict.fromkeys((A, B, C), 0))
        writers = [self.threads.submit(write, 1, (A, B, C)), self.threads.submit(write, 2, (C, B, A))]
        seen, lookups = set(), 0
        try:
            while len(seen) < 50 and not any(writer.done() for writer in writers):
                lookups += 1
                values = self.client.via(NODES[lookups % 3]).lookup(A, B, C)
                self.assertEqual(values, values[:1] * 3)
                seen.add(values[0])
        finally:
            is_over.set()
        for writer in writers:
            writer.result()


class BadInput(Case):
    def statements(self, transaction):
        """Returns one call of every kind that needs an active transaction."""
        return [
            lambda: transaction.get(A), lambda: transaction.lookup(A, B), transaction.scan, transaction.stream,
            lambda: transaction.put(A, 99), lambda: transaction.delete(A), lambda: transaction.write({A: 99, B: 99}),
            lambda: transaction.savepoint("s"), lambda: transaction.rollback_to("s"), lambda: transaction.release("s")]

    def all_fail(self, status, code, calls):
        for position, call in enumerate(calls):
            with self.subTest(position=position):
                self.assertEqual(self.fails(code, call).status, status)

    def test_an_unknown_transaction(self):
        real = self.client.begin()
        real.rollback()
        # An ID consists of a timestamp, a node and a hash of the user. These have a future timestamp.
        forged = ["f" * 16 + real.id[16:], "f" * 24 + real.id[24:]]
        for transaction_id in ("1", "z" * 32, real.id + "00", *forged):
            with self.subTest(transaction_id):
                unknown = self.client.via(2).join(transaction_id)
                self.all_fail(404, "transaction-not-found", [*self.statements(unknown), unknown.status, unknown.commit, unknown.rollback])
        self.assertEqual(self.client.scan(), INITIAL)

    def test_a_committed_transaction(self):
        transaction = self.client.begin()
        transaction.put(A, 11)
        timestamp = transaction.commit()
        for node in (1, 2):
            self.all_fail(409, "transaction-finished", [*self.statements(transaction.via(node)), transaction.via(node).rollback])
            self.assertEqual(transaction.via(node).commit(), timestamp)
        self.assertEqual(self.client.scan(), [(A, 11), (B, 20)])

    def test_a_transaction_that_was_rolled_back(self):
        transaction = self.client.begin()
        transaction.write({A: 11, B: 21})
        for node in (2, 1):
            transaction.via(node).rollback()
            self.all_fail(409, "transaction-finished", [*self.statements(transaction.via(node)), transaction.via(node).commit])
            self.assertEqual(transaction.via(node).status(), {"state": "aborted"})
        self.assertEqual(self.client.scan(), INITIAL)

    def test_a_conflict_names_the_row_and_the_other_commit_and_ends_the_transaction(self):
        writer, reader, winner = self.begin(SERIALIZABLE, 3)
        writer.put(A, 11)
        reader.put(C, reader.get(B))
        winner.put(B, 21)
        timestamp = winner.commit()
        for problem in (self.conflicts(writer.via(3).put, B, 22), self.conflicts(reader.commit)):
            self.assertEqual((problem.json["table"], problem.json["key"]), ("split", str(B)))
            self.assertIn(timestamp, problem.json["detail"])
        database.wait_until_idle()
        self.all_fail(409, "serialization-failure", [*self.statements(writer), writer.commit])
        writer.rollback()
        self.assertEqual(self.client.scan(), [(A, 10), (B, 21)])

    def test_another_users_transaction(self):
        transaction = self.client.begin()
        transaction.put(A, 11)
        stranger = transaction.using({"authorization": f"Bearer {database.cluster.make_user('stranger')}"})
        for other in (stranger, stranger.via(2)):
            self.all_fail(403, "forbidden", [*self.statements(other), other.status, other.commit, other.rollback])
        transaction.commit()
        self.fails("forbidden", stranger.status)
        self.assertEqual(self.client.scan(), [(A, 11), (B, 20)])

    @at_every_level
    def test_a_read_only_transaction_neither_writes_nor_locks(self, level):
        transaction = self.client.begin(level, read_only=True)
        self.all_fail(409, "read-only-transaction", [
            lambda: transaction.put(A, 11), lambda: transaction.row("PATCH", A, {"v": 11}), lambda: transaction.delete(A),
            lambda: transaction.write({A: 11, B: 21}), lambda: transaction.locking("share").get(A), transaction.locking("update").stream])
        self.assertEqual(transaction.scan(), INITIAL)
        transaction.commit()

    def test_system_tables_can_be_read_but_neither_written_nor_locked(self):
        tables = self.client.begin().on("fs_tables")
        self.assertEqual(tables.row("GET", "split").json["name"], "split")
        self.fails("forbidden", tables.delete, "split")
        self.fails("forbidden", tables.locking("update").row, "GET", "split")

    def test_an_unknown_savepoint(self):
        transaction = self.client.begin()
        transaction.savepoint("released")
        transaction.put(A, 11)
        transaction.release("released")
        self.all_fail(404, "savepoint-not-found", [
            functools.partial(call, name) for call in (transaction.rollback_to, transaction.release) for name in ("never", "released")])
        self.fails("invalid-argument", transaction.savepoint, "s" * 64)
        transaction.commit()
        self.assertEqual(self.client.get(A), 11)

    def test_two_concurrent_requests_in_one_transaction(self):
        holder, transaction = self.begin(READ_COMMITTED, 2)
        holder.put(B, 21)
        write = self.blocked(holder, transaction.put, B, 22)
        for other in (transaction, transaction.via(3)):
            self.all_fail(409, "transaction-busy", [*self.statements(other), other.commit])
            self.assertEqual(other.status(), {"state": "active"})
        holder.commit()
        write.result()
        transaction.commit()
        self.assertEqual(self.client.scan(), [(A, 10), (B, 22)])

    def test_a_rollback_cancels_a_waiting_request(self):
        holder, transaction = self.begin(READ_COMMITTED, 2)
        holder.put(A, 11)
        write = self.blocked(holder, transaction.put, A, 12)
        transaction.rollback()
        self.fails("transaction-finished", write.result)
        self.assertEqual(database.lock_waits(), [])

    def test_invalid_arguments(self):
        for body in ({"isolation": "snapshot"}, {"isolation": 1}, {"read_only": "yes"}, {"timeout": 1}):
            self.fails("invalid-argument", self.client.call, "POST", "/v1/transactions", body)
        for body in (b"{", b"[]"):
            self.fails("invalid-json", self.client.call, "POST", "/v1/transactions", body)
        # The list can also have a short transaction of the nodes' background work.
        listed = database.transactions()
        database.wait(lambda: not listed.keys() & database.transactions().keys(), "no transaction has been left open", seconds=10)
        transaction = self.client.begin()
        path = f"/v1/transactions/{transaction.id}"
        self.all_fail(400, "invalid-argument", [
            lambda: self.client.locking("update").get(A), lambda: transaction.locking("exclusive").get(A),
            lambda: transaction.locking("update").put(A, 11), lambda: transaction.using({"idempotency-key": "k"}).put(A, 11),
            lambda: transaction.using({"fs-read": "follower"}).get(A), lambda: transaction.call("GET", "/v1/tables"),
            lambda: self.client.call("POST", f"{path}/commit", {"now": True})])
        self.assertEqual(self.fails("method-not-allowed", self.client.call, "GET", f"{path}/commit").headers["allow"], "POST")
        self.fails("not-found", self.client.call, "POST", f"{path}/prepare")
        self.assertEqual(transaction.status(), {"state": "active"})


@marks.alone
class Timeouts(TransactionCase):
    """A transaction has the timeouts of its coordinator."""

    @classmethod
    def setUpClass(cls):
        cls.database = Database(
            cls.addClassCleanup, {2: {"FILESTORED_TRANSACTION_IDLE_TIMEOUT": "2s"}, 3: {"FILESTORED_TRANSACTION_TIMEOUT": "3s"}})
        cls.client = cls.database.create("t")

    def test_idle_and_old_transactions_expire_and_release_their_locks(self):
        # `used` is older than `abandoned`, and outlives it only because it keeps sending requests.
        used, abandoned, old = (self.client.via(node).begin(READ_COMMITTED) for node in (2, 2, 3))
        for transaction, key in ((used, A), (abandoned, B), (old, C)):
            transaction.put(key, 1)
        inserts = [self.threads.submit(self.client.using({"if-none-match": "*"}).put, key, 2) for key in (B, C)]
        while not all(insert.done() for insert in inserts):
            used.get(A)
            try:
                old.get(C)
            except Problem as problem:
                self.assertEqual(problem.code, "transaction-expired")
            concurrent.futures.wait(inserts, timeout=0.1)
        self.assertEqual([insert.result().status for insert in inserts], [201, 201])
        used.commit()
        for transaction, setting in ((abandoned, "`transaction-idle-timeout`"), (old, "`transaction-timeout`")):
            for problem in (self.fails("transaction-expired", transaction.get, A), self.fails("transaction-expired", transaction.via(1).commit)):
                self.assertEqual((problem.status, problem.retry), (409, "later"))
                self.assertIn(setting, problem.json["detail"])
            self.assertEqual(transaction.status(), {"state": "aborted"})
        self.assertEqual(self.client.scan(), [(A, 1), (B, 2), (C, 2)])
