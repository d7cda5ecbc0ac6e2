"""What replication slots and subscribers see of an online rewrite, and of a distributed table."""

import json

import psycopg
import psycopg.sql

import marks
import postgres
import test_slots
import test_subscriber
from test_distributed_tables import DISTRIBUTE, LAYOUT_CHANGES, hold_before_exchange, rows, start_postgresql, value
from test_slots import create, messages, transactions


class Slots(test_slots.Case):
    def setUp(self):
        super().setUp()
        self.a.execute("alter table t rename id to k; insert into t select n, 'old' from generate_series(1, 20) n")
        messages(self.b)

    def open_slot(self, name, plugin):
        self.a.execute(f"select pg_create_logical_replication_slot('{name}', '{plugin}')")

    def lines(self, slot, options=""):
        return [line for line, in rows(self.b, f"select data from pg_logical_slot_get_changes('{slot}', null, null{options})")]

    def test_each_plugin_sends_each_change_once_under_the_name_of_the_table(self):
        self.open_slot("text", "test_decoding")
        self.open_slot("json", "wal2json")
        keys = iter(range(21, 100))
        cancelled = hold_before_exchange(self.a)
        self.a.execute(f"insert into t values ({next(keys)}, 'new')")
        self.a.execute(f"call fs_cancel_rewrite({cancelled})")
        for change in (*LAYOUT_CHANGES, "call fs_rewrite('t')"):
            job = rows(self.a, change.replace(")", ", pause_before => 'exchange')"))[0][0]
            self.a.execute(f"insert into t values ({next(keys)}, 'new')")
            self.a.execute(f"call fs_resume_rewrite({job})")
            self.a.execute(f"insert into t values ({next(keys)}, 'new')")
        inserted = range(21, next(keys))
        self.assertEqual(transactions(messages(self.b)), [[f"I t {key},new"] for key in inserted])
        self.assertEqual([line for line in self.lines("text") if not line.startswith(("BEGIN", "COMMIT"))],
                         [f"table public.t: INSERT: k[integer]:{key} v[text]:'new'" for key in inserted])
        changes = [change for line in self.lines("json") for change in json.loads(line)["change"]]
        self.assertEqual([(change["table"], change["columnvalues"]) for change in changes], [("t", [key, "new"]) for key in inserted])

    def test_the_copy_is_not_even_an_empty_transaction(self):
        job = rows(self.a, "call fs_distribute('{t:k}', groups => 2, pause_before => 'copy')")[0][0]
        self.open_slot("text", "test_decoding")
        self.a.execute(f"call fs_resume_rewrite({job}, pause_before => 'exchange')")
        self.assertEqual(self.lines("text"), [])
        self.a.execute(f"call fs_cancel_rewrite({job})")

    def test_a_slot_can_be_created_in_the_middle_of_a_job(self):
        job = rows(self.a, "call fs_distribute('{t:k}', groups => 2, pause_before => 'copy')")[0][0]
        create(self.a, "later")
        self.a.execute("update t set v = 'during' where k = 1")
        self.a.execute(f"call fs_resume_rewrite({job})")
        self.a.execute("delete from t where k = 1")
        self.assertEqual(transactions(messages(self.b, "later")), [["U t 1,during"], ["D t 1,"]])

    def test_the_filter_the_columns_and_the_identity_are_those_of_the_table(self):
        self.a.execute("drop publication p; create publication p for table t (k) where (k > 10)")
        self.a.execute(DISTRIBUTE)
        self.assertEqual(rows(self.a, "select tablename, attnames, rowfilter from pg_publication_tables"), [("t", ["k"], "(k > 10)")])
        other = value(self.a, "min(k) from t where k > 10 and tableoid <> (select tableoid from t where k = 20)")
        self.assert_decodes(
            (f"delete from t where k in (1, {other})", f"D t {other}"),
            (f"update t set k = {other} where k = 20", "D t 20", f"I t {other}"),
            ("alter publication p set table t where (k > 0); alter table t replica identity full",),
            ("delete from t where k = 2", "D t 2,old"),
            ("truncate t", "T t"),
            ("alter publication p set table t; alter table t replica identity nothing; insert into t values (1, 'x')", "I t 1,x"))
        self.assertEqual(test_slots.state(self.a.execute, "delete from t"), "55000")

    @marks.full
    def test_a_publication_of_the_schema_lists_the_table(self):
        self.a.execute("create publication q for tables in schema public")
        for change in LAYOUT_CHANGES:
            self.a.execute(change)
            self.assertEqual(sorted(rows(self.a, "select pubname, tablename from pg_publication_tables")), [("p", "t"), ("q", "t")])

    def test_a_change_of_type_sends_a_new_relation_message(self):
        self.a.execute("delete from t where k = 1")
        self.a.execute("call fs_rewrite('t', 'ALTER k TYPE bigint')")
        self.a.execute("delete from t where k = 2")
        sent = messages(self.b)
        self.assertEqual(transactions(sent), [["D t 1,"], ["D t 2,"]])
        types = [int.from_bytes(data.partition(b"k\0")[2][:4], "big") for data in (data[5:] for _, data in sent if data[:1] == b"R")]
        self.assertEqual(types, [23, 20])

    def test_a_blocking_rewrite_with_other_changes_sends_the_whole_table_again(self):
        self.a.execute(DISTRIBUTE)
        self.a.execute("delete from t where k = 1; alter table t alter v type int using 0")
        (sent,) = transactions(messages(self.b))
        self.assertEqual((sent[0], sorted(sent[1:])), ("T t", sorted(f"I t {key},0" for key in range(2, 21))))

    @marks.full
    def test_a_postgresql_subscriber_copies_and_follows_the_table(self):
        self.a.execute(DISTRIBUTE)
        # The subscriber runs as another user, who can read neither the CA of the cluster nor the home directory.
        source = psycopg.conninfo.make_conninfo(
            **postgres.settings(self.cluster, dbname=self.name, sslmode="require", sslrootcert="absent", sslcert="absent"))
        target = self.enterContext(psycopg.connect(start_postgresql(self.addCleanup), autocommit=True))
        target.execute("create table t (k int primary key, v text)")
        target.execute(psycopg.sql.SQL("create subscription sub connection {} publication p").format(source))
        self.addCleanup(target.execute, "drop subscription sub")
        contents = "select * from t order by k"
        for change in LAYOUT_CHANGES[1:]:
            self.a.execute(change)
            self.a.execute("update t set k = k + 100 where k % 3 = 0")
            self.cluster.wait(lambda: rows(target, contents) == rows(self.a, contents), "the subscriber has the same rows", pause=0.2)


@marks.full
class Subscriber(test_subscriber.Case):
    def test_changes_are_applied_while_the_table_is_distributed(self):
        self.both(test_subscriber.SIMPLE)
        self.source.execute("insert into t select n, 'old' from generate_series(1, 20) n")
        self.subscribe()
        for change in LAYOUT_CHANGES:
            job = rows(self.target, change.replace(")", ", pause_before => 'exchange')"))[0][0]
            for step in ("select", f"call fs_resume_rewrite({job})"):
                self.target.execute(step)
                self.source.execute("update t set k = k + 100 where k % 3 = 0; update t set v = v || '.'; delete from t where k = (select min(k) from t)")
                self.assert_equal("t")
