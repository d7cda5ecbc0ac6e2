"""Tests the leases of clients, and `fscluster lock`."""

import concurrent.futures
import json
import os
import re
import signal
import subprocess
import time

import psycopg

import marks
import postgres
import test_restore
import test_standby
from client import A, B, C, CUTS, NODES, Database, Problem, TransactionCase, retrying
from cluster import FSCLUSTER


class Lease:
    def __init__(self, client, ttl="1h"):
        self.client = client
        self.granted = client.call("POST", "/v1/leases", {"ttl": ttl}).json
        self.id = self.granted["id"]
        self.path = f"/v1/leases/{self.id}"

    def attaching(self, client):
        return client.using({"fs-lease": self.id})

    def describe(self):
        return self.client.call("GET", self.path).json

    def renew(self):
        return self.client.call("POST", f"{self.path}/renew").json

    def revoke(self):
        self.client.call("DELETE", self.path)


class Case(TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.client = cls.database.client

    def setUp(self):
        super().setUp()
        self.name = self.id().rsplit(".", 1)[1][5:40]

    def sql(self, script, **changes):
        with postgres.connect(self.cluster, **changes) as connection:
            connection.execute(script)

    def sql_table(self, more=""):
        self.sql(f"create table {self.name} (k integer primary key, v integer, padding text); {more}")
        return self.client.on(self.name)

    def user(self, name):
        return self.client.on(self.name).via(2).using({"authorization": f"Bearer {self.cluster.make_token(name)}"})

    def keeper(self):
        """Returns the node that keeps the leases. There must be one."""
        def keepers():
            return [node for node in self.cluster.processes if self.cluster.metric(node, "filestore_client_leases") > 0]

        self.cluster.wait(lambda: len(keepers()) == 1, "one node keeps the leases")
        return keepers()[0]

    def lease_shard(self):
        return retrying(self.client.using({"fs-schema": "fs_storage"}).call, "GET", "/v1/shards?table=sql.leases").json["shards"][0]["id"]

    def move_keeper(self):
        target = self.keeper() % 3 + 1
        retrying(self.client.call, "POST", f"/v1/shards/{self.lease_shard()}/leader", {"to": f"n{target}"})


class Leases(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # No call but a grant creates the table of leases.
        cls.first_list = cls.client.via(2).call("GET", "/v1/leases").json
        cls.first_tables = cls.database.stored_tables()
        Lease(cls.client.via(3))

    def test_a_cluster_starts_without_leases(self):
        self.assertEqual((self.first_list, "sql.leases" in self.first_tables), ({"leases": [], "next": None}, False))

    def test_any_node_serves_the_calls(self):
        lease = Lease(self.client, "90s")
        self.assertEqual({**lease.granted, "id": 0, "remaining_ms": 0},
                         {"id": 0, "owner": "admin", "state": "active", "ttl_ms": 90_000, "remaining_ms": 0, "epoch": 0})
        for node in NODES:
            lease.client = self.client.via(node)
            self.assertEqual(lease.renew()["remaining_ms"], 90_000)
            self.assertLessEqual(lease.describe()["remaining_ms"], 90_000)
            listed = lease.client.call("GET", f"/v1/leases?after={int(lease.id) - 1}").json
            self.assertEqual([one["id"] for one in listed["leases"]], [lease.id])
        lease.revoke()
        for call in (lease.renew, lease.describe, lease.revoke):
            self.fails("lease-not-found", call)

    def test_renewals_write_nothing(self):
        lease = Lease(self.client)
        names = ("client_lease_renewals_total", "client_lease_logged_renewals_total")
        before = self.database.metrics(*names)
        for _ in range(20):
            lease.renew()
        self.assertEqual(self.database.metrics(*names), [before[0] + 20, before[1]])

    def test_the_rows_of_all_tables_and_shards_are_deleted_in_one_transaction(self):
        typed, indexed = self.database.create("typed", CUTS), self.sql_table(f"create unique index on {self.name} (v)")
        lease = Lease(self.client)
        lease.attaching(typed).put(A, 1)
        typed.put(B, 2)
        lease.attaching(typed).row("PATCH", B, {"v": 3})
        written = lease.attaching(typed).batch(
            typed.operation("put", C, row={"v": 4}), indexed.operation("put", 1, row={"v": 5, "padding": "x" * 300_000}))
        after = written.json["results"][0]["etag"]
        self.client.call("POST", "/v1/subscriptions", {"name": "deletions"})
        self.addCleanup(self.client.call, "DELETE", "/v1/subscriptions/deletions")
        lease.revoke()
        self.assertEqual((typed.scan(), indexed.scan()), ([], []))
        feed = self.client.call("GET", "/v1/changes?subscription=deletions&follow=false").body.decode()
        timestamps = re.findall(r'^\{"op":"d".*"timestamp":"(\d+)"', feed, re.M)
        self.assertEqual((len(timestamps), len(set(timestamps))), (4, 1), feed[:2000])
        self.assertGreater(int(timestamps[0]), int(after))
        self.assertNotIn("leases", feed)
        indexed.put(2, 5)

    def test_a_lease_expires_but_not_early(self):
        table = self.database.create(self.name)
        lease = Lease(self.client, "3s")
        lease.attaching(table).put(1, 1)
        renewed_at = time.monotonic()
        lease.renew()
        self.cluster.wait(lambda: table.get(1) is None, "the row is deleted")
        self.assertGreaterEqual(time.monotonic() - renewed_at, 3)
        self.fails("lease-not-found", lease.renew)
        self.fails("lease-not-found", lease.attaching(table).put, 1, 1)

    def test_any_other_write_detaches_a_row(self):
        table = self.database.create(self.name)
        first, second = Lease(self.client), Lease(self.client)
        first.attaching(table).write(dict.fromkeys(range(1, 7), 0))
        table.put(1, 0)
        self.sql(f"update {self.name} set v = v where k = 2")
        table.delete(3)
        table.put(3, 0)
        second.attaching(table).put(4, 0)
        second.attaching(table).put(5, 0)
        first.attaching(table).put(5, 0)
        first.revoke()
        self.assertEqual([key for key, _ in table.scan()], [1, 2, 3, 4])
        second.revoke()
        self.assertEqual([key for key, _ in table.scan()], [1, 2, 3])

    def test_rows_stay_attached_through_schema_changes(self):
        table = self.sql_table()
        lease = Lease(self.client)
        lease.attaching(table).write({1: 1, 2: 2, 3: 3})
        table.put(2, 0)
        self.sql(f"alter table {self.name} add column n serial, alter k type bigint; alter table {self.name} rename to renamed")
        table.on("renamed").row("PATCH", 3, {"v": 0})
        self.sql("create table dropped (k integer primary key, v integer)")
        lease.attaching(table.on("dropped")).put(1, 1)
        self.sql("drop table dropped")
        lease.revoke()
        self.assertEqual(table.on("renamed").scan(), [(2, 0), (3, 0)])

    def test_rows_stay_attached_when_a_column_is_dropped(self):
        table = self.database.create(self.name)
        lease = Lease(self.client)
        lease.attaching(table).write({1: 1, 2: 2}, padding=10)
        self.sql(f"alter table {self.name} drop column padding")
        table.row("PUT", 2, {"v": 0})
        lease.revoke()
        self.assertEqual(table.scan(), [(2, 0)])

    def test_a_write_of_equal_values_detaches_a_row_in_new_storage(self):
        table = self.sql_table()
        lease = Lease(self.client)
        lease.attaching(table).write({1: 1, 2: 2, 3: 3})
        self.sql(f"alter table {self.name} add column n serial")
        table.put(2, 2)
        self.sql(f"call fs_rewrite('{self.name}')")
        table.put(3, 3)
        lease.revoke()
        self.assertEqual(table.scan(), [(2, 2), (3, 3)])

    @marks.full
    def test_a_job_detaches_no_row_in_another_database(self):
        """Both tables have the same OID."""
        for name in ("leasing", "rewriting"):
            self.sql(f"create database {name}")
            self.sql("create table twin (k integer primary key, v integer)", dbname=name)
        table = self.client.on("twin").using({"fs-database": "leasing"})
        lease = Lease(self.client)
        lease.attaching(table).put(1, 1)
        self.sql("insert into twin values (1, 1)", dbname="rewriting")
        self.sql("call fs_rewrite('twin')", dbname="rewriting")
        lease.revoke()
        self.assertEqual(table.scan(), [])

    def test_large_values_show_whether_a_row_was_written_after_a_rewrite(self):
        table = self.sql_table()
        lease = Lease(self.client)
        for key in (1, 2):
            lease.attaching(table).row("PUT", key, {"v": 0, "padding": "x" * 300_000})
        self.sql(f"alter table {self.name} add column n serial")
        table.row("PATCH", 2, {"padding": "y" * 300_000})
        lease.revoke()
        self.assertEqual(table.scan(), [(2, 0)])

    def test_a_locked_table_does_not_delay_the_deletion_of_other_leases(self):
        table, other = self.sql_table(), self.database.create("unlocked")
        # There are more of them than the keeper deletes at a time.
        waiting = [Lease(self.client) for _ in range(17)]
        for key, lease in enumerate(waiting):
            lease.attaching(table).put(key, 0)
        unrelated = Lease(self.client)
        unrelated.attaching(other).put(1, 1)
        with postgres.connect(self.cluster) as session, session.transaction():
            session.execute(f"lock table {self.name}")
            for lease in waiting:
                with self.assertRaises(Problem):
                    self.client.using({"fs-timeout-ms": "200"}).call("DELETE", lease.path)
            self.cluster.wait(lambda: "has locked" in waiting[0].describe().get("waits_for", ""), "the deletion stops waiting")
            unrelated.revoke()
            self.assertEqual(other.scan(), [])
        self.cluster.wait(lambda: table.scan() == [], "the other rows are deleted")

    def test_keys_of_all_kinds_can_be_attached(self):
        self.sql(f"create table {self.name} (a text, b bytea, c timestamptz, d uuid, e numeric, f date, g bool, primary key (a, b, c, d, e, f, g))")
        key = ["a,/é", "AP8=", "2020-01-02T03:04:05.678Z", "123e4567-e89b-12d3-a456-426614174000", "1.50", "2020-02-29", True]
        lease = Lease(self.client)
        table = self.client.on(self.name)
        lease.attaching(table).batch(table.operation("put", key, row={}))
        lease.revoke()
        self.assertEqual(table.call("GET", f"/v1/tables/{self.name}/rows").json["rows"], [])

    def test_a_transaction_attaches_its_rows_if_it_commits(self):
        table = self.database.create(self.name, CUTS)
        lease = Lease(self.client)
        table.put(B, 0)
        undone = table.begin()
        lease.attaching(undone).put(B, 1)
        undone.rollback()
        transaction = table.begin()
        lease.attaching(transaction).via(2).put(A, 1)
        transaction.put(C, 1)
        # The end of the lease does not wait for the transaction, but the deletion of its rows does.
        revocation = self.threads.submit(lease.revoke)
        self.cluster.wait(lambda: "locked" in lease.describe().get("waits_for", ""), "the deletion waits")
        self.fails("lease-not-found", lease.renew)
        transaction.commit()
        revocation.result()
        self.assertEqual(table.scan(), [(B, 0), (C, 1)])

    def test_a_retry_is_replayed_after_the_lease_has_ended(self):
        table = self.database.create(self.name).using({"idempotency-key": "once"})
        lease, other = Lease(self.client), Lease(self.client)
        first = lease.attaching(table).put(1, 1)
        self.fails("idempotency-mismatch", other.attaching(table).put, 1, 1)
        lease.revoke()
        self.assertEqual(lease.attaching(table).put(1, 1).headers["etag"], first.headers["etag"])
        self.assertEqual(self.client.on(self.name).scan(), [])

    def test_only_the_owner_uses_a_lease_and_attaching_needs_delete(self):
        table = self.sql_table(f"""create role ann login; create role bob login; grant select, insert, update on {self.name} to ann, bob""")
        ann, bob = self.user("ann"), self.user("bob")
        lease = Lease(ann)
        self.fails("forbidden", lease.attaching(ann).put, 1, 1)
        self.sql(f"grant delete on {self.name} to ann, bob")
        lease.attaching(ann).put(1, 1)
        for other in (bob, table):
            self.fails("lease-not-found", lease.attaching(other).put, 2, 1)
            for method, path in (("GET", lease.path), ("DELETE", lease.path), ("POST", f"{lease.path}/renew")):
                self.fails("lease-not-found", other.call, method, path)
        self.assertEqual(bob.call("GET", "/v1/leases").json["leases"], [])
        for method, path in (("GET", "/v1/leases"), ("GET", lease.path), ("DELETE", lease.path)):
            self.fails("forbidden", bob.call, method, f"{path}?all=true")
        self.sql(f"""alter table {self.name} enable row level security; create policy reads on {self.name} for select using (true);
                     create policy inserts on {self.name} for insert with check (true);
                     create policy deletes on {self.name} for delete using (v < 10)""")
        self.fails("forbidden", lease.attaching(ann).put, 2, 10)
        lease.attaching(ann).put(2, 9)
        self.sql(f"revoke delete on {self.name} from ann")
        self.assertEqual(table.call("GET", f"{lease.path}?all=true").json["owner"], "ann")
        table.call("DELETE", f"{lease.path}?all=true")
        self.assertEqual(table.scan(), [])

    def test_the_deletion_is_audited_under_the_name_of_the_owner(self):
        table = self.sql_table(f"create role kim login; grant all on {self.name} to kim; grant delete on {self.name} to fs_audited")
        self.sql("alter system set audit_log = on")
        self.addCleanup(self.sql, "alter system set audit_log = off")
        kim = self.user("kim")
        lease = Lease(kim)
        lease.attaching(kim).put(1, 1)
        table.call("DELETE", f"{lease.path}?all=true")

        def recorded():
            records = [json.loads(one["record"]) for one in self.client.call("GET", "/v1/audit").json["records"]]
            return {(one["event"], one["user"]) for one in records if lease.id in one.get("statement", "") + one["action"] + one.get("object", "")}

        self.cluster.wait(lambda: recorded() == {("table-access", "kim"), ("cluster-operation", "admin")}, "both are recorded")

    def test_the_lease_of_a_dropped_role_ends_and_does_not_pass_to_its_successor(self):
        table = self.sql_table(f"create role joe login; grant all on {self.name} to joe")
        joe = self.user("joe")
        lease = Lease(joe)
        lease.attaching(joe).put(1, 1)
        self.sql("drop owned by joe; drop role joe")
        with self.assertRaisesRegex(psycopg.errors.ObjectNotInPrerequisiteState, f"still owns lease {lease.id}"):
            self.sql("create role joe login")
        table.call("DELETE", f"{lease.path}?all=true")
        self.assertEqual(table.scan(), [])
        self.sql("create role joe login")

    def test_tables_whose_deletes_can_fail_are_refused(self):
        table = self.sql_table("""create function refuse() returns trigger language plpgsql as $$ begin raise 'kept for %', current_user; end $$""")
        self.sql(f"create role eve login; grant all on {self.name} to eve")
        eve = self.user("eve")
        lease = Lease(eve)
        leased = lease.attaching(eve)
        leased.put(1, 1)
        self.sql(f"create table referring (k integer primary key references {self.name})")
        self.assertIn("foreign key", self.fails("invalid-argument", leased.put, 2, 1).json["detail"])
        self.sql(f"drop table referring; create trigger guard before delete on {self.name} for each row execute function refuse()")
        self.assertIn("trigger guard", self.fails("invalid-argument", leased.put, 2, 1).json["detail"])
        # A row that was attached earlier is deleted as by the lease's owner.
        revocation = self.threads.submit(eve.using({"fs-timeout-ms": "120000"}).call, "DELETE", lease.path)
        self.cluster.wait(lambda: "kept for eve" in lease.describe().get("waits_for", ""), "the failure is reported")
        self.assertEqual(self.database.metrics("client_leases_ended"), [1])
        self.cluster.wait(lambda: f"Lease {lease.id} of role eve" in self.client.call("GET", "/v1/warnings").body.decode(), "a warning names it", pause=0.5)
        self.sql(f"drop trigger guard on {self.name}")
        revocation.result()
        self.assertEqual(table.scan(), [])

    def test_the_rows_of_a_lease_are_in_one_database(self):
        table = self.sql_table()
        self.sql("create database other")
        self.sql(f"create schema s; create table s.{self.name} (k integer primary key, v integer)", dbname="other")
        other = table.using({"fs-database": "other", "fs-schema": "s"})
        first, second = Lease(self.client), Lease(self.client)
        first.attaching(other).put(1, 1)
        second.attaching(other).put(2, 2)
        self.fails("invalid-argument", first.attaching(table).put, 1, 1)
        first.revoke()
        self.assertEqual(other.scan(), [(2, 2)])
        self.sql("drop database other")
        second.revoke()

    def test_invalid_requests(self):
        table = self.database.create(self.name)
        lease = Lease(self.client)
        for body in ({}, {"ttl": "999ms"}, {"ttl": "169h"}, {"ttl": "soon"}, {"ttl": "1s", "id": "1"}):
            self.fails("invalid-argument", self.client.call, "POST", "/v1/leases", body)
        for method, path in (("GET", "/v1/leases/x"), ("GET", "/v1/leases?after=x"), ("GET", f"{lease.path}?after=1"), ("POST", f"{lease.path}/renew?all")):
            self.fails("invalid-argument", self.client.call, method, path)
        self.fails("method-not-allowed", self.client.call, "GET", f"{lease.path}/renew")
        for text in ("x", "0", "1" * 19):
            self.fails("invalid-argument", table.using({"fs-lease": text}).put, 1, 1)
        self.fails("lease-not-found", table.using({"fs-lease": "1"}).put, 1, 1)
        for call in (lease.attaching(table).get, lease.attaching(table).delete):
            self.fails("invalid-argument", call, 1)
        self.fails("table-not-found", lease.attaching(table).on("fs_tables").put, 1, 1)

    @marks.full
    def test_only_rows_that_are_still_attached_count_towards_the_limit(self):
        table = self.database.create(self.name).using({"fs-timeout-ms": "120000"})
        lease = Lease(table)
        for start in range(0, 10_000, 2_000):
            lease.attaching(table).write(dict.fromkeys(range(start, start + 2_000), 1))
        self.fails("too-large", lease.attaching(table).put, -1, 1)
        lease.attaching(table).put(0, 2)
        table.put(1, 2)
        lease.attaching(table).put(-1, 1)
        lease.revoke()
        self.assertEqual(table.scan(), [(1, 2)])

    # fscluster lock

    def lock(self, *arguments):
        process = subprocess.Popen(
            [FSCLUSTER, "lock", self.name, "--directory", self.cluster.path, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def test_lock_runs_one_command_at_a_time(self):
        first = self.lock("--ttl", "60s", "--", "sh", "-c", "echo $FS_LOCK_EPOCH $FS_LOCK_ETAG; read line; exit 7")
        first_token = [int(word) for word in first.stdout.readline().split()]
        self.assertEqual(self.lock("--wait", "0", "--", "true").wait(), 5)
        second = self.lock("--ttl", "60s", "--value", "second")
        self.assertEqual(self.lock("--wait", "1s", "--", "true").wait(), 5)
        self.assertEqual(self.client.on("locks").row("GET", self.name).headers["etag"], f'"{first_token[1]}"')
        print(file=first.stdin, flush=True)
        self.assertEqual(first.wait(), 7)
        self.assertGreater([int(number) for number in re.findall(r"\d+", second.stdout.readline())], first_token)
        self.assertEqual(self.client.on("locks").row("GET", self.name).json["value"], "second")
        second.send_signal(signal.SIGTERM)
        self.assertEqual(second.wait(), 0)
        self.assertEqual(self.lock("--wait", "0", "--", "no such program").wait(), 2)
        self.assertEqual(self.lock("--wait", "0", "--", "true").wait(), 0)

    def test_lock_ends_its_command_when_the_lease_is_lost(self):
        # The output ends only with the last process. One of them is a child of the shell, and the other one has lost its parent.
        holder = self.lock("--ttl", "3s", "--", "sh", "-c", "trap '' TERM; (sh -c 'sleep 30; echo orphan' &); echo started; sh -c 'sleep 30; echo child'; true")
        holder.stdout.readline()
        self.client.call("DELETE", f"/v1/leases/{self.client.on('locks').row('GET', self.name).json['lease']}")
        self.assertEqual(holder.wait(), 1)
        self.assertEqual(holder.stdout.read(), "")
        self.assertIn("lost the lock", holder.stderr.read())

    def test_killed_lock_takes_its_command_with_it(self):
        # The output ends only with the last process.
        script = "trap '' TERM; (setsid sh -c 'sleep 20; echo orphan' &); echo $PPID; sh -c 'sleep 20; echo child'; true"
        for is_guard in (False, True):
            with self.subTest(is_guard=is_guard):
                holder = self.lock("--ttl", "60s", "--table", f"killed {is_guard}", "--", "sh", "-c", script)
                guard = int(holder.stdout.readline())
                os.kill(guard if is_guard else holder.pid, signal.SIGKILL)
                self.assertEqual(holder.stdout.read(), "")

    def test_lock_passes_a_signal_on_to_its_command(self):
        holder = self.lock("--ttl", "60s", "--", "sh", "-c", "trap 'exit 9' TERM; echo started; while sleep 0.05; do :; done")
        holder.stdout.readline()
        holder.terminate()
        self.assertEqual(holder.wait(), 9)

    def test_deleted_row_ends_the_command_of_a_lock(self):
        holder = self.lock("--ttl", "6s", "--", "sh", "-c", "echo started; sleep 20; echo finished")
        holder.stdout.readline()
        self.client.on("locks").row("DELETE", self.name)
        self.assertEqual((holder.wait(), holder.stdout.read()), (1, ""))
        self.assertIn("its row was deleted", holder.stderr.read())

    def listed(self, kind):
        return json.loads(self.cluster.run_fscluster(kind, "--json"))[kind]

    def test_waiters_are_listed_and_served_in_order(self):
        def own_lock():
            return next(lock for lock in self.listed("locks") if lock["name"] == self.name)

        holder = self.lock("--ttl", "600s", "--value", "holder")
        holder.stdout.readline()
        waiters = []
        for number in range(6):
            waiters.append(self.lock("--ttl", "600s", "--value", str(number), "--", "sh", "-c", "echo $FS_LOCK_ETAG"))
            self.cluster.wait(lambda: len(own_lock()["waiters"]) == len(waiters), "the waiter is in the queue")
        # A waiter that is cancelled does not delay the others.
        leaving = waiters.pop(2)
        leaving.terminate()
        self.assertEqual(leaving.wait(), 128 + signal.SIGTERM)
        found = own_lock()
        parties = [found["holder"], *found["waiters"]]
        self.assertEqual([party["value"] for party in parties], ["holder", "0", "1", "3", "4", "5"])
        self.assertEqual({(party["state"], party["owner"]) for party in parties}, {("active", "admin")})
        self.assertRegex(self.cluster.run_fscluster("locks"), rf"{self.name} +waiter 3 +{parties[3]['lease']} +active +admin +3\n")
        self.assertLessEqual({party["lease"] for party in parties}, {lease["id"] for lease in self.listed("leases")})
        self.assertRegex(self.cluster.run_fscluster("leases"), rf"{parties[0]['lease']} +admin +active +600.0 s")

        self.sql("alter table locks set (colocation = 'elsewhere')")
        holder.kill()
        self.cluster.run_fscluster("leases", "revoke", parties[0]["lease"])
        etags = [int(waiter.stdout.readline()) for waiter in waiters]
        self.assertEqual(etags, sorted(set(etags)))
        with self.assertRaises(subprocess.CalledProcessError) as caught:
            self.cluster.run_fscluster("leases", "revoke", parties[0]["lease"])
        self.assertEqual(caught.exception.returncode, 4)


class Failures(Case):
    def test_a_renewed_lease_survives_the_loss_of_its_keeper_and_a_detach(self):
        table = self.database.create(self.name)
        lease = Lease(self.client, "60s")
        lease.attaching(table).put(1, 1)
        killed = self.keeper()
        self.cluster.kill(killed)
        lease.client = self.client.via(killed % 3 + 1)
        retrying(lease.renew)
        self.cluster.start(killed)
        self.cluster.wait_ready()
        storage = self.client.using({"fs-schema": "fs_storage"})
        shared = self.lease_shard()
        retrying(storage.call, "POST", f"/v1/shards/{shared}/detach", {"table": "sql.leases"})
        self.cluster.wait(lambda: self.lease_shard() != shared and not self.client.call("GET", "/v1/jobs").json["jobs"], "the table is detached")
        self.fails("invalid-argument", retrying, storage.call, "POST", f"/v1/shards/{self.lease_shard()}/split", {"at": "bGVhc2UvMQ"})
        retrying(lease.renew)
        self.assertEqual(retrying(table.get, 1), 1)
        retrying(lease.revoke)
        self.assertIsNone(retrying(table.get, 1))

    def test_changes_of_leader_do_not_keep_a_lease_alive(self):
        Lease(self.client)
        began = time.monotonic()
        lease = Lease(self.client, "4s")
        for _ in range(60):
            try:
                if retrying(lease.describe)["state"] == "ended":
                    break
            except Problem:
                break
            self.move_keeper()
            # No leader lasts for half of the lease's time.
            time.sleep(1.2)
        else:
            self.fail("the lease is still active")
        self.assertGreaterEqual(time.monotonic() - began, 4)


@marks.full
class Standby(test_standby.Case):
    def test_a_lease_continues_after_a_switchover_and_a_promotion(self):
        kept, abandoned = Lease(self.east.client), Lease(self.east.client)
        kept.attaching(self.table).put(A, 4)
        self.passes(self.west, *self.link_options(self.east))
        abandoned.attaching(self.table).put(B, 5)
        abandoned.attaching(self.table).put(A + 1, 5)
        kept.attaching(self.table).put(C, 6)
        self.table.put(C, 7)
        self.wait_for(self.copy, {A: 4, A + 1: 5, B: 5, C: 7})
        for method, path in (("POST", f"{kept.path}/renew"), ("GET", kept.path), ("DELETE", kept.path)):
            self.fails("standby", self.west.client.call, method, path)

        self.passes(self.west, "switchover", "--yes")
        self.fails("standby", kept.renew)
        kept.client = abandoned.client = self.west.client
        self.assertEqual(retrying(kept.renew)["epoch"], 1)
        # A write of the same values detaches a row here too.
        self.copy.put(A + 1, 5)
        abandoned.revoke()
        self.wait_for(self.table, {A: 4, A + 1: 5, C: 7})

        short = Lease(self.west.client, "5s")
        short.attaching(self.copy).put(B, 8)
        self.west.cluster.wait(lambda: short.renew() and self.table.get(B) == 8, "the standby has the row")
        self.west.cluster.kill_all()
        self.passes(self.east, "promote", "--yes")
        kept.client = self.east.client
        self.assertEqual(retrying(kept.renew)["epoch"], 2)
        self.east.cluster.wait(lambda: retrying(self.table.get, B) is None, "the short lease expires")
        kept.revoke()
        self.assertEqual(self.table.scan(), [(A + 1, 5), (C, 7)])

    def test_a_restored_row_stays_attached_after_a_switchover(self):
        lease = Lease(self.east.client)
        lease.attaching(self.table).write({A: 4, B: 5})
        self.table.put(B, 6)
        backups = f"{self.east.cluster.directory}/backups"
        for site, command in ((self.east, ["backup", "create"]), (self.west, ["restore"])):
            done = subprocess.run([FSCLUSTER, *command, backups, "--directory", site.cluster.path], capture_output=True, text=True, timeout=300)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        north = Database(self.addCleanup)
        self.passes(north, *self.link_options(self.west))
        self.passes(north, "switchover", "--yes")
        lease.client = north.client
        retrying(lease.renew)
        lease.revoke()
        self.assertEqual(north.client.on("orders").scan(), [(B, 6), (C, 3)])


@marks.full
class Restore(test_restore.RestoreCase):
    def test_only_a_whole_restore_brings_the_leases_back(self):
        table = self.database.create("workers")
        lease = Lease(self.client, "20s")
        lease.attaching(table).write({1: 1, 2: 2, 3: 4})
        table.put(2, 3)
        with concurrent.futures.ThreadPoolExecutor(1) as threads:
            backup = threads.submit(self.create)
            self.database.cluster.wait(lambda: lease.renew() and backup.done(), "the backup ends", 300)
            backup.result()
        self.restore("--table workers --as copy")
        self.restore("", into=self.target)
        self.assertEqual(self.values(self.target, "workers"), {1: 1, 2: 3, 3: 4})
        self.in_target("update workers set v = v where k = 3")
        self.database.cluster.wait(lambda: 1 not in self.values(self.target, "workers"), "the restored lease expires", pause=1)
        self.assertEqual(self.values(self.target, "workers"), {2: 3, 3: 4})
        self.assertEqual((table.scan(), table.on("copy").scan()), ([(2, 3)], [(1, 1), (2, 3), (3, 4)]))
