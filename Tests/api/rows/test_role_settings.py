"""Tests that the values of ALTER ROLE and ALTER DATABASE apply to the calls of the row API, whose sessions serve all users."""

import pathlib

import grpc

import postgres
import test_grpc
from client import Database, TransactionCase

# The key says what the trigger does. It stores the value of `app.name`, and the schema in which it has found `found`.
SCHEMA = """
    create schema one; create schema two; create schema closed; grant usage on schema one, two to public;
    create function public.found() returns text return 'public';
    create function one.found() returns text return 'one';
    create function two.found() returns text return 'two';
    create function closed.found() returns text return 'closed';
    create function work() returns trigger language plpgsql as $$ begin
        if new.k = 'sort' then perform count(*) from (select md5(g::text) from generate_series(1, 30000) g order by 1 offset 0) sorted; end if;
        if new.k = 'sleep' then perform pg_sleep(20); end if;
        if new.k = 'set' then perform set_config('app.name', 'left behind', false); end if;
        new.text := concat(found(), ':', current_setting('app.name', true));
        return new;
    end $$;
    create table t (k text primary key, text text);
    create trigger work before insert or update on t for each row execute function work();
    grant all on t to public"""


class RoleSettings(TransactionCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.cluster = cls.database.cluster
        cls.sql = cls.enterClassContext(postgres.connect(cls.cluster))
        cls.sql.execute(SCHEMA)

    def user(self, name, **settings):
        """Creates a user with these settings, in whose names `_dot_` stands for a dot. Returns its client."""
        self.sql.execute("; ".join([f"create user {name}", *(
            f"alter role {name} set {key.replace('_dot_', '.')} = {value}" for key, value in settings.items())]))
        return self.database.client.on("t").using({"authorization": f"Bearer {self.cluster.make_token(name)}"})

    def seen(self, client, key="plain"):
        """Returns what the trigger has seen in a call of this client."""
        client.row("PUT", key, {})
        return client.row("GET", key).json["text"]

    def grpc_put(self, client, key):
        trust = grpc.ssl_channel_credentials(pathlib.Path(f"{self.cluster.path}/ca/nodes.pem").read_bytes())
        with grpc.secure_channel(f"127.0.0.1:{self.cluster.ports[0]}", trust, [("grpc.enable_http_proxy", 0)]) as channel:
            test_grpc.services.RowsStub(channel).Put(test_grpc.write(key), metadata=[("authorization", client.headers["authorization"])], timeout=30)

    def test_the_limit_on_temporary_files(self):
        limited, free = self.user("limited", temp_file_limit="'64kB'", work_mem="'64kB'"), self.user("free", work_mem="'64kB'")
        transaction = limited.begin()
        for client in (limited, limited.via(2), transaction):
            with self.assertRaisesRegex(AssertionError, "temp_file_limit"):
                client.row("PUT", "sort", {})
        transaction.rollback()
        with self.assertRaisesRegex(grpc.RpcError, "temp_file_limit"):
            self.grpc_put(limited, "sort")
        free.row("PUT", "sort", {})

    def test_the_timeouts(self):
        hasty, impatient = self.user("hasty", statement_timeout="'1s'"), self.user("impatient", lock_timeout="'50ms'")
        # The trigger would end before the deadline of the request.
        self.fails("deadline-exceeded", hasty.using({"fs-timeout-ms": "100000"}).row, "PUT", "sleep", {})
        # A longer value does not extend that deadline.
        self.fails("deadline-exceeded", self.user("patient", statement_timeout="'1h'").using({"fs-timeout-ms": "500"}).row, "PUT", "sleep", {})
        self.seen(impatient, "locked")
        with self.sql.transaction():
            self.sql.execute("select from t where k = 'locked' for update")
            with self.assertRaisesRegex(AssertionError, "lock timeout"):
                impatient.row("PUT", "locked", {})

    def test_each_call_has_the_settings_of_its_own_user(self):
        first, second = self.user("first", search_path="one", app_dot_name="'a'"), self.user("second", search_path="closed, two")
        plain = self.user("plain")
        for _ in range(3):
            self.assertEqual([self.seen(client) for client in (first, second, plain)], ["one:a", "two:", "public:"])
            self.assertEqual([self.seen(first, "set"), self.seen(first), self.seen(plain)], ["one:left behind", "one:a", "public:"])
        transaction = first.begin()
        self.assertEqual([self.seen(transaction, "1"), self.seen(second, "2"), self.seen(transaction, "3")], ["one:a", "two:", "one:a"])
        transaction.commit()
        self.grpc_put(first, "by-grpc")
        self.assertEqual(plain.row("GET", "by-grpc").json["text"], "one:a")

    def test_a_change_takes_effect_with_the_precedence_of_sql(self):
        self.sql.execute("create database shop")
        with postgres.connect(self.cluster, dbname="shop") as shop:
            shop.execute(SCHEMA)
        outside = self.user("changing").via(3)
        inside = outside.using({"fs-database": "shop"})
        for change, in_shop, elsewhere in (("database shop set app.name = 'database'", "database", ""),
                                           ("role changing set app.name = 'role'", "role", "role"),
                                           ("role changing in database shop set app.name = 'both'", "both", "role"),
                                           ("role changing reset all", "both", "")):
            self.sql.execute(f"alter {change}")
            self.assertEqual((self.seen(inside), self.seen(outside)), (f"public:{in_shop}", f"public:{elsewhere}"), change)

    def test_a_policy_reads_the_settings_of_the_user(self):
        self.sql.execute("""create table notes (k int primary key, v int); insert into notes values (1, 7), (2, 8); grant select on notes to public;
                            alter table notes enable row level security; create policy own on notes using (v = current_setting('app.tenant')::int)""")
        seven, eight = (self.user(f"tenant{number}", app_dot_tenant=number).on("notes") for number in (7, 8))
        self.assertEqual([seven.scan(), eight.scan(), seven.lookup(1, 2)], [[(1, 7)], [(2, 8)], [7, None]])

    def test_the_formats_the_role_and_the_kind_of_transaction_stay_those_of_the_api(self):
        # The index keeps the calls from being served without a session.
        self.sql.execute("""create role other; create table formats (k int primary key, day date, span interval, times tstzrange, author text default current_user);
                            create index on formats (day); grant all on formats to public""")
        local = self.user("local", timezone="'Asia/Tokyo'", datestyle="'German'", intervalstyle="'iso_8601'", default_transaction_read_only="on")
        self.sql.execute("grant other to local; alter role local set role = other")
        row = {"day": "2020-01-02", "span": "1 day", "times": "[2020-01-02 03:00,)"}
        local.on("formats").row("PUT", 1, row)
        self.database.client.on("formats").row("PUT", 2, row)
        self.assertEqual(local.on("formats").row("GET", 1).json, self.database.client.on("formats").row("GET", 2).json | {"k": 1, "author": "local"})
