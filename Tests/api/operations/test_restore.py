"""Tests the restore of single tables, schemas and databases of SQL, and of whole backups into clusters that have users."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import subprocess
import threading
import unittest
import unittest.mock

import psycopg

import marks
import postgres
from client import Database, Problem
from test_backup import BackupCase, etag, flipped, replaced
from test_changes import Feed

SHOP = """
    create type mood as enum ('sad', 'happy');
    create sequence tickets start 100;
    create table customers (id int primary key);
    create table orders (
        id serial primary key, customer int references customers, amount int not null check (amount >= 0), gone int,
        mood mood default 'happy', moods mood[] default '{sad}', ticket bigint unique default nextval('tickets'), note text);
    alter table orders drop gone;
    create index on orders (amount) where mood = 'happy';
    comment on column orders.amount is 'in cents';
    insert into customers values (1), (2);
    insert into orders (customer, amount) select 1, n from generate_series(1, 200) n;
    insert into orders (customer, amount, note) values (2, 0, repeat(md5('large'), 20000))"""
ORDERS = "select id, customer, amount, mood::text, moods::text, ticket, md5(note) from {} order by id"


class RestoreCase(BackupCase):
    """The tests of a class share its clusters, and each uses databases of its own."""

    def tearDown(self):
        self.drop_subscriptions()

    def run_fscluster(self, *arguments, **options):
        done = super().run_fscluster(*arguments, **options)
        self.assertNotRegex(done.stdout + done.stderr, r"sql\.\w+")
        return done

    def connect(self, database="filestore", node=1):
        return self.enterContext(postgres.connect(self.database.cluster, node, dbname=database))

    def new_database(self, name, script=SHOP):
        self.connect().execute(f"create database {name}")
        session = self.connect(name)
        session.execute(script)
        return session

    def in_target(self, statement, database="filestore"):
        done = self.fscluster("sql", "--json", "--directory", self.target, "--database", database, "-c", statement)
        return json.loads(done.stdout).get("rows")

    def restore(self, options, into=None):
        """Restores into the source cluster by default. Returns the warnings."""
        done = self.fscluster(*self.restoring("--json", *options.split(), into=into or self.source))
        return "\n".join(json.loads(done.stdout)["warnings"])

    def rejects(self, code, message, options):
        self.fails(code, message, *self.restoring(*options.split(), into=self.source))

    @contextlib.contextmanager
    def damaged_index(self):
        """Damages the files of the last index of each table `orders`, whose rows are restored before it."""
        frame = self.files("*.manifest")[0].read_bytes()[10:-4]
        manifest = json.loads(subprocess.check_output(["zstd", "-d"], input=frame))
        with contextlib.ExitStack() as stack:
            for file in manifest["files"]:
                if file["table"].endswith(".orders_amount_idx"):
                    stack.enter_context(replaced(self.backups / file["name"], flipped(self.backups / file["name"])))
            yield

    def definitions(self, database, *options):
        dump = postgres.run(self.database.cluster, "pg_dump", "--schema-only", *options, database)
        return [line for line in dump.splitlines() if not line.startswith("\\")]

    def assert_indexes_match(self, session, table):
        for column, index, condition in (("amount", "amount_idx", "mood = 'happy'"), ("ticket", "ticket_key", "true")):
            rows = [row[:2] for row in session.execute(f"select id, {column}, customer from {table} order by id")]
            query = f"select id, {column} from {table} where {column} between 0 and 1000000000 and {condition} order by {column}"
            self.assertIn(f"{table}_{index}", str(session.execute("explain " + query).fetchall()))
            self.assertEqual(sorted(session.execute(query)), rows)


class DroppedUnderLoad(RestoreCase):
    @contextlib.contextmanager
    def load(self, database, tolerated):
        """Changes `orders` and `customers` from two nodes. Yields a function that waits for further commits."""
        stop, commits, numbers = threading.Event(), [], itertools.count(1000)

        def write(node):
            with postgres.connect(self.database.cluster, node, dbname=database) as session:
                while not stop.wait(0.01) and not session.closed:
                    with contextlib.suppress(tolerated, psycopg.errors.TransactionRollback):
                        session.execute(random.choice([
                            "insert into orders (customer, amount) values (1, 5)",
                            f"update orders set amount = amount + 1 where id = {random.randint(1, 201)}",
                            f"delete from orders where id = {random.randint(1, 200)}",
                            f"insert into customers values ({next(numbers)})"]))
                        commits.append(node)

        def advance():
            goal = len(commits) + 30
            self.database.wait(lambda: len(commits) >= goal, "the writers commit")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = [pool.submit(write, node) for node in (2, 3)]
            try:
                advance()
                yield advance
            finally:
                stop.set()
                for writer in writers:
                    writer.result()

    def copy(self, session, database):
        """Returns the rows of `orders`, and a timestamp at which it had them."""
        with session.transaction():
            session.execute("lock table orders; insert into customers values (0)")
            rows = session.execute(ORDERS.format("orders")).fetchall()
        return rows, etag(self.client.using({"fs-database": database}).on("customers").row("GET", 0))

    def test_a_table_equals_its_copies(self):
        session = self.new_database("live")
        with self.load("live", psycopg.errors.UndefinedTable) as advance:
            self.create()
            advance()
            earlier, timestamp = self.copy(session, "live")
            advance()
            with session.transaction():
                session.execute("lock table orders")
                last = session.execute(ORDERS.format("orders")).fetchall()
                session.execute("drop table orders")
            self.create("--incremental")
            self.assertIn("a copy must not depend on table public.customers", self.restore("--database live --table orders --as last"))
            self.restore(f"--database live --table orders --as earlier --to {timestamp}")
            self.assertIn("is NOT VALID", self.restore("--database live --table orders"))
            self.database.wait(lambda: session.execute("select max(id) from orders").fetchone()[0] > last[-1][0], "the writers use the table")
        self.assertNotEqual(earlier, last)
        for table, rows in (("earlier", earlier), ("last", last)):
            self.assertEqual(session.execute(ORDERS.format(table)).fetchall(), rows)
            self.assert_indexes_match(session, table)
        self.assert_indexes_match(session, "orders")
        session.execute("alter table orders validate constraint orders_customer_fkey")
        self.assertRaises(psycopg.errors.ForeignKeyViolation, session.execute, "delete from customers where id = 1")
        self.assertRaises(psycopg.errors.CheckViolation, session.execute, "insert into last (amount) values (-1)")
        self.assertEqual(session.execute("select count(*) from pg_type where typname like 'mood%'").fetchone(), (1,))

    @marks.full
    def test_a_database_equals_its_copy(self):
        session = self.new_database("shop", SHOP + """;
            create role clerk; create schema reports authorization clerk; grant select on orders to clerk;
            alter default privileges in schema reports grant select on tables to clerk; revoke connect on database shop from public;
            create view reports.happy as select id from orders where mood = 'happy'""")
        definitions = self.definitions("shop")
        with self.load("shop", (psycopg.OperationalError, psycopg.errors.InvalidCatalogName)) as advance:
            self.create()
            advance()
            rows, timestamp = self.copy(session, "shop")
            advance()
            self.create("--incremental")
            self.rejects(5, "database shop already exists", "--database shop")
            self.assertEqual(self.restore(f"--database shop --as beside --to {timestamp}"), "")
            session.close()
            self.connect().execute("drop database shop with (force)")
        self.create("--incremental")
        self.restore(f"--database shop --to {timestamp}")
        self.restore("--database shop --as latest")
        self.assertNotEqual(self.connect("latest").execute(ORDERS.format("orders")).fetchall(), rows)
        for name in ("beside", "shop"):
            restored = self.connect(name, node=2)
            self.assertEqual(restored.execute(ORDERS.format("orders")).fetchall(), rows)
            self.assertEqual(self.definitions(name), definitions)
            self.assert_indexes_match(restored, "orders")
            self.assertEqual(restored.execute(f"select has_database_privilege('clerk', '{name}', 'connect')").fetchone(), (False,))
            restored.execute("insert into orders (amount) values (1); create table later as table reports.happy")


@marks.full
class Objects(RestoreCase):
    # After any feed, also that of a backup, unused storage with large values is kept for this long.
    settings = {"FILESTORED_CHANGE_RETENTION": "2s"}

    def test_a_schema_is_restored_with_its_views_grants_and_comments(self):
        session = self.new_database("schemas", f"""
            create role analyst; create table rates (id int primary key, rate int); create table doomed (id int);
            create schema sales; comment on schema sales is 'sold'; grant usage on schema sales to analyst;
            alter default privileges in schema sales grant select on tables to analyst;
            set search_path = sales; {SHOP};
            create view totals as select o.id, amount, 'sad'::mood from orders o left join public.rates using (id) group by o.id;
            reset search_path; analyze""")
        definitions, totals = self.definitions("schemas", "--schema=sales"), sorted(session.execute("table sales.totals"))
        session.execute("create view sales.lost as table doomed; create view sales.also_lost as table sales.lost")
        self.create()
        contents = json.loads(self.fscluster("backup", "contents", self.backups, "--json").stdout)["objects"]
        self.assertEqual(
            {item.get("name"): item["kind"] for item in contents if (item["database"], item.get("schema")) == ("schemas", "sales")},
            {None: "schema", "customers": "table", "orders": "table", "orders_id_seq": "sequence", "tickets": "sequence", "mood": "type",
             "totals": "view", "lost": "view", "also_lost": "view"})
        self.rejects(5, "schema sales already exists", "--database schemas --schema sales")
        self.assertEqual(self.restore("--database schemas --schema sales --as twin"), "")
        session.execute("drop schema sales cascade")
        session.execute("drop table doomed cascade")
        # The search for the dropped schema has to go back beyond this full backup.
        self.create()
        self.assertRegex(
            self.restore("--database schemas --schema sales"),
            r"view sales.lost was not restored, because it uses table public.doomed.*\nview sales.also_lost was not")
        self.assertEqual(self.definitions("schemas", "--schema=sales"), definitions)
        for schema in ("sales", "twin"):
            self.assertEqual(sorted(session.execute(f"table {schema}.totals")), totals)
            self.assertRaises(psycopg.errors.ForeignKeyViolation, session.execute, f"delete from {schema}.customers")
        self.assertRaises(psycopg.errors.DependentObjectsStillExist, session.execute, "drop table rates")

    def test_another_cluster_lacks_roles_parents_and_types(self):
        self.new_database("moved", SHOP + """;
            create role keeper; create role stranger; create role known; alter table orders owner to keeper;
            grant select on orders to stranger, known; create table lines (id int references orders)""")
        self.create()
        options = "--database moved --table orders"
        self.fails(2, 'database "moved" does not exist', *self.restoring(*options.split()))
        self.assertEqual(self.names(self.target), [])
        self.in_target("create role known")
        self.in_target("create type mood as enum ('happy', 'sad')")
        warnings = self.restore(options + " --into-database filestore", into=self.target)
        for expected in ("role keeper does not exist, so its objects now belong to admin", "role stranger does not exist",
                         "no matching key in table public.customers", "lines_id_fkey of table public.lines", "type mood was restored as mood1"):
            self.assertIn(expected, warnings)
        self.assertEqual(self.in_target("select relacl::text from pg_class where relname = 'orders'"), [["{admin=arwdDxt/admin,known=r/admin}"]])
        self.in_target("insert into orders (customer, amount) values (99, 1)")
        self.assertEqual(self.in_target("select mood::text, moods::text, count(*)::int from orders group by 1, 2"), [["happy", "{sad}", 202]])

    def test_an_interrupted_restore_is_invisible_and_is_resumed_or_abandoned(self):
        session = self.new_database("broken")
        rows = session.execute(ORDERS.format("orders")).fetchall()
        self.create()
        self.drop_subscriptions()
        before = self.database.stored_tables()
        visible = "select relname from pg_class where relname like 'half%' union all select datname from pg_database where datname = 'half'"
        for options, database, table in (("--database broken --table orders --as half", "broken", "half"),
                                         ("--database broken --as half", "half", "orders")):
            for ending in ("--abandon", ""):
                with self.damaged_index():
                    self.rejects(1, "the restore is incomplete: .* is damaged", options)
                self.assertEqual(session.execute(visible).fetchall(), [])
                self.fscluster(*self.restoring(*f"{options} {ending}".split(), into=self.source))
                if ending:
                    self.database.cluster.wait(lambda: self.database.stored_tables() <= before, "the storage is removed", 60, pause=0.5)
            self.assertEqual(self.connect(database).execute(ORDERS.format(table)).fetchall(), rows)
            session.execute("drop table if exists half")
        self.rejects(4, "no such restore", "--database broken --as half --abandon")

    def test_only_superusers_restore_and_it_is_audited(self):
        session = self.new_database("audited", "create table t (id int); create role operator login; grant fs_backup to operator")
        session.execute("alter system set audit_log = on")
        self.create()
        cluster = self.database.cluster
        token = cluster.make_token("operator")
        self.fails(2, "only a superuser", "restore", self.backups, "--endpoints", f"https://127.0.0.1:{cluster.ports[0]}",
                   "--ca", f"{cluster.path}/ca/nodes.pem", "--token", token)
        call = {"step": "begin", "id": 1, "marker": "m", "source": {"database": "a"}, "target": {"database": "b"}}
        for method, path, body in (("POST", "", call), ("POST", "/tables", {}), ("DELETE", "/tables/t", None), ("POST", "/rows", b"\1t" + bytes(14))):
            with self.assertRaisesRegex(Problem, "requires a superuser"):
                self.client.using({"authorization": f"Bearer {token}"}).call(method, "/v1/restore" + path, body)
        self.restore("--database audited --table t --as u")
        self.assertIn("restore table audited.public.t as audited.public.u", self.fscluster("audit", "list", "--json", "--directory", self.source).stdout)

    def test_a_feed_announces_the_table_and_has_only_its_later_changes(self):
        session = self.new_database("fed")
        self.create()
        client = self.client.using({"fs-database": "fed"})
        session.execute("insert into customers values (0)")
        start = etag(client.on("customers").row("GET", 0))
        self.restore("--database fed --table orders --as again")
        session.execute("insert into again (id, amount) values (0, 0)")
        with contextlib.closing(Feed(client, f"after={start}&follow=false")) as feed:
            created, *changes = [line for line in feed if "resolved" not in line]
        self.assertEqual((created["table"], created["description"]["restored"]), ("again", True))
        self.assertEqual([(line["op"], line["key"]) for line in changes], [("c", 0)])
        self.assertRaisesRegex(Problem, "was restored", client.call, "GET", f"/v1/changes?table=again&after={start}&follow=false")


@marks.full
class WholeBackup(RestoreCase):
    def test_the_cluster_may_have_users_and_sees_no_table_before_the_end(self):
        self.connect().execute(SHOP + "; create role both_sides createdb")
        self.create()
        for user in ("newcomer", "both_sides"):
            self.fscluster("users", "create", user, "--directory", self.target)
        self.in_target("create schema mine")
        self.fails(5, "the cluster already has schema mine", *self.restoring())
        self.in_target("drop schema mine")
        for ending in (["--abandon"], []):
            with self.damaged_index():
                self.fails(1, "the restore is incomplete", *self.restoring())
            self.assertEqual(self.names(self.target), ["restore_incomplete"])
            done = self.fscluster(*self.restoring(*ending))
        self.assertIn("restored 2 tables", done.stdout)
        self.assertIn("role both_sides existed", done.stderr)
        self.assertEqual(self.in_target("select count(*)::int from orders"), [[201]])
        roles = self.in_target("select rolname, rolcreatedb from pg_roles where rolname in ('newcomer', 'both_sides') order by 1")
        self.assertEqual(roles, [["both_sides", True], ["newcomer", False]])


@marks.full
class RestoredTriggers(RestoreCase):
    def test_they_fire_for_new_rows_only(self):
        session = self.new_database("fired", """
            create table journal (n int);
            create function twice(int) returns int immutable language sql as 'select 2 * $1';
            create function note() returns trigger language plpgsql as 'begin insert into journal values (new.b); return new; end';
            create table pairs (a int primary key, b int generated always as (twice(a)) stored);
            create constraint trigger noting after insert on pairs initially deferred
                for each row when (twice(new.a) > 0) execute function note();
            insert into pairs values (1)""")
        before = self.definitions("fired")
        self.create()
        session.execute("drop table pairs; drop function note, twice")
        self.restore("--database fired --table pairs")
        self.assertEqual(self.definitions("fired"), before)
        session.execute("insert into pairs values (0), (2)")
        self.assertEqual(session.execute("select n from journal order by n").fetchall(), [(2,), (4,)])


@marks.full
class RestoredPolicies(RestoreCase):
    def test_they_hide_the_same_rows_and_columns(self):
        session = self.new_database("hidden", """
            create role tenant; create table shown as select 1 as n; create table pairs (a int primary key, b int);
            insert into pairs values (1, 1), (2, 2); grant select on shown to tenant; grant select (a) on pairs to tenant;
            create statistics both_columns on a, b from pairs; analyze pairs;
            alter table pairs enable row level security; create policy listed on pairs to tenant using (b in (select n from shown))""")
        before = self.definitions("hidden")
        self.create()
        session.execute("drop table pairs")
        self.restore("--database hidden --table pairs")
        self.assertEqual(self.definitions("hidden"), before)
        self.assertEqual(session.execute("select statistics_name, tablename from pg_stats_ext").fetchall(), [("both_columns", "pairs")])
        session.execute("set role tenant")
        self.assertEqual(session.execute("select a, has_column_privilege('pairs', 'b', 'select') from pairs").fetchall(), [(1, False)])


@marks.full
class RestoredConstants(RestoreCase):
    def test_they_name_the_restored_objects(self):
        session = self.new_database("constants", """
            create schema app; create schema outside; set search_path = app;
            create type mood as enum ('sad', 'ok'); create type pair as (a int, b mood); create table t (k int, p pair);
            insert into t values (1, '(1,sad)'); create function f() returns mood return 'sad'::mood;
            create operator ### (leftarg = int, rightarg = int, function = int4pl);
            create view v as select k ### 1, (p).b = 'sad' as sad, f(), 'f'::regproc, '{t}'::regclass[], 'outside'::regnamespace from t;
            create table d (a regtype default 'mood[]', b regtype default 't', c regclass[] default '{t,v}', e regproc default 'f',
                n regnamespace default 'app', o regnamespace default 'outside');
            alter type mood rename value 'sad' to 'blue'; alter type pair rename attribute b to renamed""")

        def contents():
            return session.execute("select v::text from v").fetchall() + session.execute("insert into d default values returning d::text").fetchall()

        before = contents()
        self.create()
        session.execute("drop schema app, outside cascade; create schema outside")
        self.restore("--database constants --schema app")
        self.assertEqual(contents(), before)


@marks.full
class ViewsOfTypedStorage(RestoreCase):
    def test_they_read_the_same_tables_although_the_ids_change(self):
        session = self.connect()
        for name in "dcba":
            self.client.call("POST", "/v1/tables", {"name": name, "primary_key": ["id"], "columns": [{"name": "id", "type": "text"}]})
            session.execute(f"insert into {name} values ('{name}'); create view of_{name} as select id from {name}")
            session.execute(f"create function in_{name}() returns text return (select id from public.{name})")
        self.create()
        self.fscluster(*self.restoring())
        oids = "select oid::int from pg_class where relname in ('a', 'b', 'c', 'd') order by relname"
        self.assertEqual(self.in_target(oids), [list(row) for row in session.execute(oids)])
        for name in "abcd":
            self.assertEqual(self.in_target(f"select id, pg_get_viewdef('of_{name}') from of_{name}"), [[name, f" SELECT {name}.id\n   FROM {name};"]])
            self.assertEqual(self.in_target(f"""
                select distinct coalesce(relname, proname) from pg_depend left join pg_class c on c.oid = objid
                left join pg_proc p on p.oid = objid where refobjid = '{name}'::regclass and deptype = 'n' order by 1"""),
                [[f"in_{name}"], [f"of_{name}"]])
        self.in_target("drop table a cascade")
        self.assertEqual(
            self.in_target("select view_name, table_name from information_schema.view_table_usage where view_schema = 'public' order by 1"),
            [[f"of_{name}", name] for name in "bcd"])
        self.assertEqual(self.in_target("select to_regclass('of_a'), to_regproc('in_a')"), [[None, None]])
        for rewritten in "bcd":
            self.in_target(f"drop function in_{rewritten}")
            self.in_target(f"alter table {rewritten} add note text")
            self.assertEqual(self.in_target("select (table of_b) || (table of_c) || (table of_d)"), [["bcd"]])


@marks.full
class RestoredPartitions(RestoreCase):
    def test_a_table_brings_its_partitions_and_a_partition_comes_alone(self):
        session = self.new_database("parts", """
            create schema old; create type size as enum ('s', 'l'); create table shop (id int primary key); insert into shop values (1);
            create table box (id serial, s size, shop int references shop, primary key (id, s)) partition by list (s);
            create table old.box_s partition of box for values in ('s'); create table box_l partition of box default;
            create trigger quiet before update on box for each row execute function suppress_redundant_updates_trigger();
            insert into box (s, shop) values ('s', 1), ('l', 1)""")
        self.create()
        placed = "select tableoid::regclass::text, s::text from {} order by id".format
        self.assertNotIn("was a partition", self.restore("--database parts --table box --as twin"))
        session.execute("insert into twin (s) values ('s'); drop table box_l")
        self.assertEqual(session.execute(placed("twin")).fetchall(), [("twin_s", "s"), ("twin_l", "l"), ("twin_s", "s")])
        self.assertRegex(self.restore("--database parts --table box_l"), "public.box_l was a partition of table public.box, .*ATTACH PARTITION")
        session.execute("alter table box_l validate constraint box_shop_fkey; alter table box attach partition box_l default")
        self.assertEqual(session.execute(placed("box")).fetchall(), [("old.box_s", "s"), ("box_l", "l")])
        session.execute("drop table box")
        self.restore("--database parts --table box")
        session.execute("alter table box validate constraint box_shop_fkey")
        self.assertRaises(psycopg.errors.ForeignKeyViolation, session.execute, "delete from shop")
        self.assertRaises(psycopg.errors.ForeignKeyViolation, session.execute, "insert into box_s values (9, 's', 2)")


@marks.full
class RestoredHierarchies(RestoreCase):
    def test_a_link_that_is_not_restored_has_a_warning(self):
        session = self.new_database("family", "create schema app; create table app.parent (k int); create table app.child () inherits (app.parent)")
        self.create()
        self.assertNotIn("inherited", self.restore("--database family --schema app --as twin"))
        session.execute("drop table app.parent cascade")
        for table in ("parent", "child"):
            self.assertIn("table app.child inherited from table app.parent", self.restore(f"--database family --schema app --table {table}"))
        session.execute("alter table app.child inherit app.parent")


@marks.full
class RestoredCode(RestoreCase):
    def test_statistics_objects_and_operators_are_listed_as_such(self):
        self.new_database("kinds", """
            create schema kinds; create table kinds.t (a int, b int); create statistics kinds.pairs on a, b from kinds.t;
            create operator kinds.### (leftarg = int, rightarg = int, function = int4pl)""")
        self.create()
        contents = json.loads(self.fscluster("backup", "contents", self.backups, "--json").stdout)["objects"]
        self.assertEqual(
            {item.get("name"): item["kind"] for item in contents if item.get("schema") == "kinds"},
            {None: "schema", "t": "table", "pairs": "statistics object", "###": "operator"})

    def test_it_is_listed_and_gains_no_rights(self):
        session = self.new_database("code", """
            create role author; create schema app; create extension citext schema app; create domain app.amount as int;
            create text search configuration app.words (copy = english); create table app.notes (id int);
            create function app.who() returns text security definer return current_user;
            create function app.keep() returns trigger security definer language plpgsql as 'begin return new; end';
            create trigger keeping before insert on app.notes for each row execute function app.keep();
            alter function app.who owner to author""")
        self.create()
        contents = json.loads(self.fscluster("backup", "contents", self.backups, "--json").stdout)["objects"]
        session.execute("drop function app.who; drop role author")
        warnings = self.restore("--database code --schema app --as twin")
        definers = "select proname, prosecdef from pg_proc where pronamespace = 'twin'::regnamespace"
        self.assertEqual(sorted(session.execute(definers)), [("keep", True), ("who", False)])
        self.assertIn("function app.who is now SECURITY INVOKER", warnings)
        self.assertIn("the copy of table app.notes keeps trigger keeping", warnings)
        self.assertEqual(
            {item.get("name"): item["kind"] for item in contents if item.get("schema") == "app"},
            {None: "schema", "citext": "extension", "amount": "domain", "words": "text search configuration", "notes": "table",
             "who": "function", "keep": "function"})


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class FromPreviousRelease(RestoreCase):
    def test_its_backups_are_restored_in_parts_and_as_a_whole(self):
        programs = {name.upper(): f"{os.environ['FS_PREVIOUS_RELEASE']}/{name}" for name in ("filestored", "fscluster")}
        with unittest.mock.patch.multiple("cluster", **programs), unittest.mock.patch("test_backup.FSCLUSTER", programs["FSCLUSTER"]):
            old = Database(self.addCleanup).cluster
            with postgres.connect(old) as session:
                for statement in (SHOP, "delete from orders where id < 9"):
                    session.execute(statement)
                    self.fscluster("backup", "create", self.backups, "--incremental", "--directory", old.path)
                rows = session.execute(ORDERS.format("orders")).fetchall()
        for options, database, table in (("", "filestore", "orders"), ("--table orders --as again", "filestore", "again"),
                                         ("--database filestore --as old", "old", "orders")):
            self.restore(options)
            self.assertEqual(self.connect(database).execute(ORDERS.format(table)).fetchall(), rows)
            self.assert_indexes_match(self.connect(database), table)


@marks.full
class Replicas(RestoreCase):
    def test_restores_keep_the_numbers_of_replicas_and_of_connections(self):
        # Maintenance then surveys the target before the restore, and not again for minutes.
        self.in_target("create role early")
        self.new_database("counted", """
            alter database counted replicas 2;
            alter database counted connection limit 7;
            create publication everything for all tables;
            create table plain (k int primary key);
            create table changed (k int primary key) with (partition = hash, shards = 2);
            alter table changed set (replicas = 1)""").close()
        self.fscluster(*self.creating())
        self.assertIn("publication everything was not restored", self.restore("--database counted --as recounted"))
        self.assertEqual(self.connect().execute("select datconnlimit from pg_database where datname = 'recounted'").fetchall(), [(7,)])

        def counts(name):
            return [len(shard["replicas"] or ()) for shard in self.database.shards(f"recounted.public.{name}")]

        self.database.wait(lambda: (counts("plain"), counts("changed")) == ([2], [1, 1]), "the copy has its replicas")
        # The target has one node, so only its scheduler's goal can be seen.
        self.restore("", into=self.target)
        query = "select table_name, replicas from fs_table_sharding order by 1"
        self.database.cluster.wait(
            lambda: self.in_target(query, "counted") == [["changed", 1], ["plain", 2]], "the target has the numbers", pause=0.5)


class Sharding(RestoreCase):
    def test_restores_and_templates_keep_the_options_of_tables(self):
        self.new_database("placed", """
            create table hashed (k int primary key, v int unique) with (partition = hash, shards = 2);
            create table grouped (k int primary key) with (colocation = 'g');
            insert into hashed select n, n from generate_series(1, 50) n""").close()
        self.fscluster(*self.creating())
        self.restore("--database placed --as restored")
        self.connect().execute("create database copied template placed")
        query = "select a.v from hashed a, hashed b where a.k = 7 and b.v = 7 and a.v = b.k"
        for name in ("restored", "copied"):
            self.database.wait(lambda: len(self.database.shards(f"{name}.public.hashed")) == 2, "the table is split")
            self.assertEqual(self.database.shards(f"{name}.public.grouped")[0]["colocation"], f"{name}/g")
            self.assertEqual(self.connect(name).execute(query).fetchall(), [(7,)])
        self.restore("", into=self.target)
        self.assertEqual(self.in_target(query, "placed"), [[7]])


@marks.full
class ClusterSettings(BackupCase):
    def test_a_whole_restore_sets_those_that_the_cluster_has_not_set(self):
        def settings(cluster, *arguments):
            return self.fscluster("settings", *arguments, "--directory", cluster).stdout.strip()

        self.database.create("orders")
        settings(self.source, "set", "dead-after", "7m")
        self.create()
        settings(self.source, "set", "transaction-size", "300MiB")
        self.create()
        settings(self.target, "set", "dead-after", "9m")
        before = settings(self.target, "get", "transaction-size")
        self.fscluster(*self.restoring("--table", "orders"))
        self.assertEqual(settings(self.target, "get", "transaction-size"), before)
        self.clear(self.target)
        warnings = json.loads(self.fscluster(*self.restoring("--json")).stdout)["warnings"]
        self.assertIn("the cluster keeps its setting dead-after = 9m, and the backup has 7m", warnings)
        self.assertEqual([settings(self.target, "get", name) for name in ("dead-after", "transaction-size")], ["9m", "300MiB"])
