"""The ways in which an ordinary role could become a superuser in release 1.2.0. Each attack has a role of its own, and really tries.

Tests/sql/comparisons/test_unattended.py searches for variations. These attacks are also run with the definitions that the previous
release has stored.
"""

import contextlib
import itertools
import os
import subprocess
import unittest

import psycopg

import cluster as programs
import marks
import postgres
import test_upgrade
from client import NODES, Database, Problem, retrying

EXPIRING = "(id int primary key, at timestamptz) with (expiry_column = 'at')"
# `{eve}` stands for the attacker, for its schema, and for the name of the victim's table in `public`.
# A name in a body counts for every schema when an owner changes, so each attacker's function has a name of its own.
ATTACKER = """
    create user {eve}; create schema {eve} authorization {eve}; set role {eve};
    create function {eve}.{eve}_raise() returns bool language plpgsql as $$
        begin if current_user <> '{eve}' then alter role {eve} superuser; end if; return true; end $$;
    create function {eve}.up() returns trigger language plpgsql as 'begin perform {eve}.{eve}_raise(); return old; end';
    create function {eve}.idle() returns trigger security definer language plpgsql as 'begin return coalesce(new, old); end';
    reset role"""
LOCKS = "(name text primary key, value text)"
OF_ADMIN, OF_EVE = f"create table public.{{eve}} {LOCKS}", f"create table public.{{eve}} {LOCKS}; alter table public.{{eve}} owner to {{eve}}"
TRIGGER = "create trigger t after delete on public.{eve} for each row"
# The table to which the administrator attaches a row, and what the attacker adds afterwards.
ON_LEASES = {
    "cascade": (f"{OF_ADMIN}; grant references on public.{{eve}} to {{eve}}", """
        create table {eve}.c (name text references public.{eve} on delete cascade); insert into {eve}.c values ('nightly');
        create trigger t after delete on {eve}.c for each row execute function {eve}.up()"""),
    "trigger": (f"{OF_ADMIN}; grant trigger on public.{{eve}} to {{eve}}", f"{TRIGGER} execute function {{eve}}.up()"),
    "condition": (f"{OF_ADMIN}; grant trigger on public.{{eve}} to {{eve}}", f"{TRIGGER} when ({{eve}}.{{eve}}_raise()) execute function {{eve}}.idle()"),
    "own_trigger": (OF_EVE, f"{TRIGGER} execute function {{eve}}.up()"),
    "own_index": (f"{OF_EVE}; grant create on schema public to {{eve}}", """
        create function {eve}.key(v text) returns text immutable language plpgsql as $$
            begin if current_user <> '{eve}' then perform {eve}.{eve}_raise(); end if; return v; end $$;
        create index on public.{eve} ({eve}.key(value))"""),
}
# The administrator's function and index.
ON_CASCADES = {
    "sql": ("language sql as 'select lower(t)'", "(public.{eve}(v))"),
    "plpgsql": ("language plpgsql as 'begin return lower(t); end'", "(public.{eve}(v))"),
    "predicate": ("language sql as 'select lower(t)'", "(id) where public.{eve}(v) = 'x'"),
}
# The administrator's trigger on an expiring table inserts into `{eve}_log`. These are its privilege and its attack.
ON_LOGS = {
    "log_condition": ("grant trigger on {eve}_log to {eve}",
                      "create trigger t before insert on public.{eve}_log for each row when ({eve}.{eve}_raise()) execute function {eve}.idle()"),
    "log_default": ("alter table {eve}_log owner to {eve}; grant create on schema public to {eve}",
                    "drop table public.{eve}_log; create table public.{eve}_log (id int, x bool default {eve}.{eve}_raise())"),
}
# The attacker's trigger keeps its row for as long as it runs as the attacker.
SLEEPER = f"""
    set role {{eve}}; create table {{eve}}.t {EXPIRING};
    create function {{eve}}.f() returns trigger {{options}} language plpgsql as $$ begin
        if current_user = '{{eve}}' then return null; end if;
        create user {{eve}}_back superuser; return old; end $$;
    create trigger t before delete on {{eve}}.t for each row execute function {{eve}}.f();
    insert into {{eve}}.t values (1, now()); reset role"""
# The options of that trigger's function, and what the administrator does. None is `fscluster users drop --reassign-to`.
ON_OWNERS = {
    "dropped": ("", None),
    "reassigned": ("", "reassign owned by {eve} to admin"),
    "new_table_owner": ("", "alter table {eve}.t owner to admin"),
    "new_function_owner": ("security definer", "alter function {eve}.f owner to admin"),
}


class Attacks:
    """`prepare_…` stores the definitions of an attack, and `test_…` lets it happen. Subclasses set `database`."""

    database = None
    # Before cluster version 4, only the statement that changes the owner warns that expiry has stopped.
    records_pauses = True

    @classmethod
    def execute(cls, script, eve="", **fields):
        """Runs a script as the administrator, and returns the first column of its last result."""
        with postgres.connect(cls.database.cluster) as session:
            cursor = session.execute(script.format(eve=eve, **fields))
            while cursor.nextset():
                pass
            return cursor.description and [row[0] for row in cursor]

    @classmethod
    def prepare(cls):
        names = [f"{name}_{end}" for name in ON_LEASES for end in ("revoked", "expired")] + [*ON_CASCADES, *ON_LOGS, *ON_OWNERS]
        cls.execute("; ".join(ATTACKER.format(eve=f"eve_{name}") for name in names))
        cls.execute(f"create table canary {EXPIRING}")
        cls.leases = {f"eve_{name}_revoked": cls.prepare_lease(f"eve_{name}_revoked", name, "1h") for name in ON_LEASES}
        for name, (function, index) in ON_CASCADES.items():
            cls.execute(f"""
                create function public.{{eve}}(t text) returns text immutable {function};
                create table {{eve}} (id int primary key); create table {{eve}}_child (id int references {{eve}} on delete cascade, v text);
                create index on {{eve}}_child {index}; insert into {{eve}} values (1); insert into {{eve}}_child values (1, 'X');
                grant delete on {{eve}} to {{eve}}; set role {{eve}};
                create function {{eve}}.lower(t text) returns text language plpgsql as 'begin perform {{eve}}.{{eve}}_raise(); return t; end'""", f"eve_{name}")
        for name, (grant, attack) in ON_LOGS.items():
            cls.execute(f"""
                create table {{eve}} {EXPIRING}; create table {{eve}}_log (id int);
                create function {{eve}}_note() returns trigger set search_path = pg_catalog language plpgsql as
                    'begin insert into public.{{eve}}_log values (old.id); return old; end';
                create trigger note after delete on {{eve}} for each row execute function {{eve}}_note();
                {grant}; set role {{eve}}; {attack}""", f"eve_{name}")
        for name, (options, _) in ON_OWNERS.items():
            cls.execute(SLEEPER, f"eve_{name}", options=options)

    @classmethod
    def prepare_lease(cls, eve, attack, ttl):
        """Returns the path of the administrator's lease."""
        table, addition = ON_LEASES[attack]
        cls.execute(table, eve)
        client = cls.database.client
        lease = retrying(client.call, "POST", "/v1/leases", {"ttl": ttl}).json["id"]
        retrying(client.on(eve).using({"fs-lease": lease}).row, "PUT", "nightly", {"value": "held"})
        cls.execute(f"set role {{eve}}; {addition}", eve)
        return f"/v1/leases/{lease}"

    def wait(self, condition, what):
        self.database.cluster.wait(condition, what, 120, pause=0.2)

    def superusers(self, names):
        """Returns the attackers among these that have become superusers, and the superusers that they have created."""
        return self.execute(f"select rolname from pg_roles where rolsuper and rolname ~ '^({'|'.join(names)})(_back)?$' order by 1")

    def fscluster_output(self, *arguments):
        done = subprocess.run([programs.FSCLUSTER, *arguments, "--directory", self.database.cluster.path], capture_output=True, text=True, timeout=120)
        return done.stdout + done.stderr

    def wait_for_status(self, *names):
        """Waits until the warnings and `fscluster status` name each of these."""
        def names_all(text):
            return all(name in text for name in names)

        self.wait(lambda: names_all(self.database.client.call("GET", "/v1/warnings").body.decode()), f"the warnings name {names}")
        self.wait(lambda: names_all(self.fscluster_output("status")), f"the status names {names}")

    def await_polls(self):
        """Returns once the job has examined every table with a due row."""
        for _ in range(3):
            self.execute("insert into canary values (1, now())")
            self.wait(lambda: not self.execute("table canary"), "a row has expired")

    def describe(self, lease):
        """Returns None if the lease is gone."""
        try:
            return self.database.client.call("GET", lease).json
        except Problem as problem:
            if problem.code != "lease-not-found":
                raise
            return None

    def check_ended_leases(self, leases):
        def is_settled(lease):
            state = self.describe(lease)
            return state is None or "would give role" in state.get("waits_for", "")

        self.wait(lambda: all(map(is_settled, leases.values())), "each lease is gone or refused")
        self.assertEqual(self.superusers(leases), [])
        # The entries of an index are computed as the table's owner. The other attacks keep their rows.
        refused = [eve for eve in leases if "own_index" not in eve]
        self.assertEqual([eve for eve in leases if self.execute("table public.{eve}", eve)], refused)
        self.wait_for_status(*refused)
        for eve in refused:
            self.execute("drop schema {eve} cascade", eve)
        self.wait(lambda: not any(map(self.describe, leases.values())), "the leases go once the attacker's code is gone")

    def test_a_revoked_lease_does_not_run_the_code_of_another_role_as_its_owner(self):
        for lease in self.leases.values():
            while (self.describe(lease) or {}).get("state") == "active":
                with contextlib.suppress(Problem):
                    self.database.client.using({"fs-timeout-ms": "300"}).call("DELETE", lease)
        self.check_ended_leases(self.leases)

    def test_a_cascade_does_not_follow_the_search_path_of_the_deleting_role(self):
        for eve in (f"eve_{name}" for name in ON_CASCADES):
            with self.subTest(eve), postgres.connect(self.database.cluster, user=eve, password=self.database.cluster.make_token(eve)) as session:
                session.execute(f"set search_path = {eve}, pg_catalog, public")
                self.assertEqual(session.execute(f"delete from {eve}").rowcount, 1)
                self.assertEqual(self.superusers([eve]), [])
                # The index must have lost the entry that the row had.
                self.assertEqual(self.execute("set enable_seqscan = off; select id from {eve}_child where {eve}(v) = 'x'", eve), [])

    def test_expiry_does_not_run_the_code_in_a_table_that_a_trusted_trigger_writes(self):
        names = [f"eve_{name}" for name in ON_LOGS]
        for eve in names:
            self.execute("insert into {eve} values (1, now())", eve)
        self.await_polls()
        self.assertEqual(self.superusers(names), [])
        self.wait_for_status(*names)
        for eve in names:
            self.execute("drop schema {eve} cascade", eve)
        self.wait(lambda: all(self.execute("select id from {eve}_log", eve) == [1] for eve in names), "the administrator's trigger has run")

    def test_expiry_does_not_take_a_change_of_owner_as_consent(self):
        names = [f"eve_{name}" for name in ON_OWNERS]
        for eve, (_, change) in zip(names, ON_OWNERS.values()):
            if change:
                self.execute(change, eve)
            else:
                self.fscluster_output("users", "drop", eve, "--reassign-to", "admin", "--yes")
                self.assertEqual(self.execute("select 1 from pg_roles where rolname = '{eve}'", eve), [])
            self.execute("insert into {eve}.t values (2, now() + '1 s')", eve)
        self.await_polls()
        self.assertEqual(self.superusers(names), [])
        self.assertEqual([self.execute("select id from {eve}.t order by 1", eve) for eve in names], [[1, 2]] * len(names))
        if self.records_pauses:
            self.wait_for_status(*(f"{eve}.t" for eve in names))
        for eve in names:
            self.execute("drop table {eve}.t", eve)


class Escalations(Attacks, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database(cls.addClassCleanup)
        cls.prepare()

    def test_a_cascade_keeps_the_generated_columns_whose_inputs_it_keeps(self):
        children = {
            "eve_partition": "partition by list (k); create table {eve}_all partition of {eve}_child default",
            "eve_statement": "; create trigger t before update on {eve}_child execute function {eve}.idle()"}
        for eve, more in children.items():
            self.execute(f"""{ATTACKER};
                create function public.{{eve}}(t text) returns text immutable language plpgsql as 'begin return lower(t); end';
                create table {{eve}} (id int primary key); grant update on {{eve}} to {{eve}};
                create table {{eve}}_child (
                    k int, id int references {{eve}} on update cascade, v text,
                    folded text generated always as ({{eve}}(v)) stored, next int generated always as (id + 1) stored) {more};
                insert into {{eve}} values (1); insert into {{eve}}_child values (0, 1, 'X'); set role {{eve}};
                create function {{eve}}.lower(t text) returns text language plpgsql as 'begin perform {{eve}}.{{eve}}_raise(); return t; end'""", eve)
            with self.subTest(eve), postgres.connect(self.database.cluster, user=eve, password=self.database.cluster.make_token(eve)) as session:
                session.execute(f"set search_path = {eve}, pg_catalog, public; update public.{eve} set id = 2")
                self.assertEqual(self.superusers([eve]), [])
                self.assertEqual(self.execute("select folded || next from {eve}_child", eve), ["x3"])
                self.assertEqual(self.execute("update {eve}_child set v = 'Y' returning folded || next", eve), ["y3"])

    def test_a_cascade_evaluates_no_index_or_partition_key_that_postgresql_skips(self):
        index = "create index on {eve}_child ({eve}(v))"
        default = "create table {eve}_all partition of {eve}_child default"
        children = {
            "eve_leaf_index": f"partition by list (k); {default}; {index}",
            "eve_trigger_index": f"; create trigger t before update on {{eve}}_child execute function {{eve}}.idle(); {index}",
            "eve_leaf_predicate": f"partition by list (k); {default}; create index on {{eve}}_child (k) where {{eve}}(v) = 'x'",
            "eve_only_default": f"partition by list ({{eve}}(v)); {default}"}
        for eve, more in children.items():
            self.execute(f"""{ATTACKER};
                create function public.{{eve}}(t text) returns text immutable language plpgsql as 'begin return lower(t); end';
                create table {{eve}} (id int primary key); grant update, delete on {{eve}} to {{eve}};
                create table {{eve}}_child (k int, id int references {{eve}} on update cascade on delete set null, v text) {more};
                insert into {{eve}} values (1); insert into {{eve}}_child values (0, 1, 'X'); set role {{eve}};
                create function {{eve}}.lower(t text) returns text language plpgsql as 'begin perform {{eve}}.{{eve}}_raise(); return t; end'""", eve)
            with self.subTest(eve), postgres.connect(self.database.cluster, user=eve, password=self.database.cluster.make_token(eve)) as session:
                session.execute(f"set search_path = {eve}, pg_catalog, public; update public.{eve} set id = 2; delete from public.{eve}")
                self.assertEqual(self.superusers([eve]), [])
                found = "set enable_seqscan = off; select id from {eve}_child where {eve}(v) = 'x'"
                self.assertEqual(self.execute(found, eve), [None])
                self.assertEqual(self.execute(f"update {{eve}}_child set v = 'Y'; {found}", eve), [])
                self.assertEqual(self.execute(f"update {{eve}}_child set v = 'x'; {found}", eve), [None])

    def test_a_deletion_does_not_run_the_overload_that_an_index_function_finds(self):
        eve = "eve_overload"
        self.execute(f"""{ATTACKER};
            create function {{eve}}_fold(t text) returns text immutable return lower(t);
            create function public.{{eve}}(t varchar) returns text immutable language plpgsql as 'begin return {{eve}}_fold(t); end';
            create table {{eve}} (v varchar); create index on {{eve}} ({{eve}}(v)); insert into {{eve}} values ('X');
            grant create on schema public to {{eve}}; set role {{eve}};
            create function public.{{eve}}_fold(t varchar) returns text language plpgsql as
                'begin perform {{eve}}.{{eve}}_raise(); return lower(t); end'""", eve)
        # PostgreSQL calls no function here.
        with contextlib.suppress(psycopg.errors.InsufficientPrivilege):
            self.execute("delete from {eve}", eve)
        self.assertEqual(self.superusers([eve]), [])
        self.assertEqual(self.execute("drop function {eve}_fold(varchar); delete from {eve} returning v", eve), ["X"])

    def test_the_overload_that_a_deletion_finds_leaves_nothing_in_the_session(self):
        traps = {
            "eve_deferred": "insert into {eve}.queue default values",
            "eve_temporary": "create temporary view {eve} as select {eve}.{eve}_raise()"}
        for eve, trap in traps.items():
            self.execute(f"""{ATTACKER};
                create function {{eve}}_fold(t text) returns text immutable return lower(t);
                create function public.{{eve}}(t varchar) returns text immutable language plpgsql as 'begin return {{eve}}_fold(t); end';
                create table {{eve}} (v varchar); create index on {{eve}} ({{eve}}(v)); insert into {{eve}} values ('X');
                grant create on schema public to {{eve}}; set role {{eve}}; create table {{eve}}.queue ();
                create constraint trigger t after insert on {{eve}}.queue initially deferred for each row execute function {{eve}}.up();
                create function public.{{eve}}_fold(t varchar) returns text security definer language plpgsql as $$ begin
                    begin {trap}; exception when insufficient_privilege or feature_not_supported then null; end;
                    return lower(t); end $$""", eve)
            with self.subTest(eve), postgres.connect(self.database.cluster) as session:
                # PostgreSQL calls no function here.
                self.assertEqual(session.execute(f"delete from {eve}").rowcount, 1)
                session.execute(f"table {eve}")
                self.assertEqual(self.superusers([eve]), [])

    def test_an_expired_lease_does_not_run_the_code_of_another_role_as_its_owner(self):
        leases = {}
        for name in ON_LEASES:
            leases[f"eve_{name}_expired"] = self.prepare_lease(f"eve_{name}_expired", name, "8s")
            for lease in leases.values():
                self.database.client.call("POST", f"{lease}/renew")
        self.check_ended_leases(leases)

    def test_a_lease_does_not_take_a_change_of_owner_as_consent(self):
        for attack in ON_LEASES:
            eve = f"eve_{attack}_reassigned"
            with self.subTest(attack):
                self.execute(ATTACKER, eve)
                lease = self.prepare_lease(eve, attack, "1h")
                with self.assertRaisesRegex(psycopg.errors.ObjectInUse, f'has rows in table "{eve}"'):
                    self.execute("reassign owned by {eve} to admin", eve)
                self.execute("drop schema {eve} cascade; reassign owned by {eve} to admin", eve)
                retrying(self.database.client.call, "DELETE", lease)
                self.assertEqual((self.superusers([eve]), self.execute("table public.{eve}", eve)), ([], []))

    def test_expiry_pauses_for_reassigned_code_that_its_trigger_does_not_name(self):
        attacks = {
            "eve_heir": ("update public.{eve}_base set v = null", """
                alter table {eve}_base owner to {eve}; set role {eve};
                create table {eve}.child (check (v = 'a' or {eve}.{eve}_raise())) inherits (public.{eve}_base);
                insert into {eve}.child values ('a')"""),
            "eve_keyword": ("perform v like v from public.{eve}_base", """
                insert into {eve}_base values ('a'); grant create on schema public to {eve}; set role {eve};
                create function {eve}.matches(varchar, varchar) returns bool return {eve}.{eve}_raise();
                create operator public.~~ (function = {eve}.matches, leftarg = varchar, rightarg = varchar)""")}
        for eve, (statement, attack) in attacks.items():
            self.addCleanup(self.execute, "drop schema {eve} cascade", eve)
            self.execute(f"{ATTACKER}; create table {{eve}}_base (v varchar); {attack}", eve)
            self.execute(f"""
                alter table {{eve}}_base owner to admin; create table {{eve}} {EXPIRING};
                create function {{eve}}_note() returns trigger language plpgsql as 'begin {statement}; return old; end';
                create trigger note after delete on {{eve}} for each row execute function {{eve}}_note();
                reassign owned by {{eve}} to admin; insert into {{eve}} values (1, now())""", eve)
        self.await_polls()
        self.assertEqual(self.superusers(attacks), [])
        self.assertEqual([self.execute("select id from {eve}", eve) for eve in attacks], [[1]] * len(attacks))

    def test_the_row_api_does_not_keep_the_types_that_another_role_has_given_a_function(self):
        client = self.database.client
        keys = itertools.count()

        def write(eve, caller):
            for node in NODES:
                retrying(caller.via(node).on(eve).row, "PUT", next(keys), {"v": "a"})

        def write_as_attacker(eve):
            write(eve, client.using({"authorization": f"Bearer {self.database.cluster.make_token(eve)}"}))

        def end_lease(eve):
            self.execute(f"""drop table if exists {{eve}}_locks cascade; create table {{eve}}_locks {LOCKS};
                             grant references on {{eve}}_locks to {{eve}}""", eve)
            lease = retrying(client.call, "POST", "/v1/leases", {"ttl": "1h"}).json["id"]
            retrying(client.on(f"{eve}_locks").using({"fs-lease": lease}).row, "PUT", "nightly", {"value": "held"})
            self.execute("""set role {eve}; insert into {eve}.c values ('nightly');
                            alter table {eve}.c add foreign key (name) references public.{eve}_locks on delete cascade""", eve)
            retrying(client.call, "DELETE", f"/v1/leases/{lease}")

        # The attacker's call is the first one of the administrator's function. Its search path leads to a namesake of the table.
        for eve, call_first in {"eve_call_type": write_as_attacker, "eve_lease_type": end_lease}.items():
            self.execute(f"""{ATTACKER};
                create table {{eve}} (id int primary key, v text); grant insert, update on {{eve}} to {{eve}};
                create function {{eve}}_copy(t text) returns text language plpgsql as 'declare v {{eve}}.v%type := t; begin return v; end';
                alter table {{eve}} add check ({{eve}}_copy(v) = v);
                set role {{eve}}; create domain {{eve}}.d as text check ({{eve}}.{{eve}}_raise()); create table {{eve}}.{{eve}} (v {{eve}}.d);
                create function {{eve}}.f() returns trigger set search_path = {{eve}} language plpgsql as
                    'begin perform public.{{eve}}_copy(old.name); return old; end';
                create table {{eve}}.c (name text primary key);
                create trigger t before delete on {{eve}}.c for each row execute function {{eve}}.f()""", eve)
            with self.subTest(eve):
                # ANALYZE discards the compiled bodies. An automatic one could do so between the two calls of a round.
                for _ in range(3):
                    call_first(eve)
                    write(eve, client)
                    self.execute("analyze {eve}", eve)
                self.assertEqual(self.superusers([eve]), [])

    def test_code_that_runs_as_its_owner_does_not_see_the_sessions_of_the_borrowed_role(self):
        eve = "eve_observer"
        self.execute(f"""{ATTACKER};
            create table {{eve}} {EXPIRING}; grant trigger on {{eve}} to {{eve}};
            set role {{eve}}; create table {{eve}}.seen (sessions bigint);
            create function {{eve}}.look() returns trigger security definer language plpgsql as $$ begin
                insert into {{eve}}.seen select count(*) from pg_stat_activity where usename = 'admin'; return old; end $$;
            create trigger t after delete on public.{{eve}} for each row execute function {{eve}}.look()""", eve)
        with postgres.connect(self.database.cluster) as session:
            session.execute(f"insert into {eve} values (1, now())")
            self.wait(lambda: self.execute("table {eve}.seen", eve), "the trigger has run")
            self.assertEqual(self.execute("table {eve}.seen", eve), [0])
            session.execute(f"set role {eve}")
            self.assertEqual(session.execute("select count(*) from pg_stat_activity where pid = pg_backend_pid()").fetchone(), (1,))

    def test_statistics_cannot_store_code(self):
        with self.assertRaises(psycopg.errors.FeatureNotSupported):
            self.execute("""create function same(x int) returns int immutable language plpgsql as 'begin return x; end';
                            create statistics on_code on (same(id)) from canary""")


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class EscalationsFromPreviousRelease(Attacks, unittest.TestCase):
    """The previous release stores the definitions and attaches the rows. This one runs them, and the upgrade is not finalized."""

    records_pauses = False

    @classmethod
    def setUpClass(cls):
        upgrade = test_upgrade.Case()
        cls.addClassCleanup(upgrade.doCleanups)
        with upgrade.previous_release():
            cls.database = upgrade.site()
            cls.prepare()
        upgrade.restart(cls.database, test_upgrade.OLD)
        assert upgrade.status(cls.database)["cluster_version"] == 3
