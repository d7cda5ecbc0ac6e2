"""Tests access control and the audit log on three nodes.

The matrices take their routes from the OpenAPI description, their methods from the gRPC description, and their kinds of
statements from the syntax tree. One that has no rule here fails the test.
"""

import base64
import json
import pathlib
import re
import unittest

import grpc
import psycopg
from google.protobuf import json_format

import postgres
import test_grpc
from client import NODES, Client, Database, Problem, retrying
from test_changes import Feed

SYNTAX = pathlib.Path(__file__).resolve().parents[3] / "Sources/SQL/Syntax/Tree"
PASSWORD = "correct horse 7431"

# Each user has exactly one right. The tables are `native`, of the row API, and `items`, of SQL.
RIGHTS = {
    "none": "", "select": "grant select on native, items", "insert": "grant insert on native, items",
    "update": "grant update on native, items", "delete": "grant delete on native, items", "create": "grant create on schema public",
    "monitor": "grant pg_monitor", "operator": "grant fs_admin", "backup": "grant fs_backup", "changes": "grant fs_changes",
    "consumer": "grant fs_changes to \"consumer\"; grant select on native, items", "auditor": "grant fs_audit",
}
EVERYONE, SUPERUSER = set(RIGHTS), set()
READERS, CONSUMERS = {"select", "backup", "consumer"}, {"consumer", "backup"}
MONITORS, OPERATORS = {"monitor", "operator"}, {"operator"}
OBSERVERS, SUBSCRIBERS = MONITORS | {"backup"}, {"changes", "consumer", "backup"}
COLUMNS = [{"name": "k", "type": "int64"}, {"name": "v", "type": "int64"}]
PUBLIC = "public"
# These take a join token or a link token, which their own tests cover. No user may call them.
NO_USER = "no user"

# The users who may make each request, and its body or query. Most name objects that do not exist.
ROUTES = {
    "GET /healthz": PUBLIC, "GET /readyz": PUBLIC, "GET /leaderz": PUBLIC, "GET /metrics": PUBLIC,
    "GET /v1/openapi.json": (EVERYONE,), "GET /v1/identity": (EVERYONE,),
    "GET /v1/tokens": (EVERYONE,), "POST /v1/tokens": (SUPERUSER, {}), "DELETE /v1/tokens/{serial}": (EVERYONE,),
    "GET /v1/audit": ({"auditor"},), "PATCH /v1/databases/{database}": (SUPERUSER, {"replicas": None}),
    "POST /v1/sql": (EVERYONE, {"statement": "select 1"}),
    "GET /v1/tables": (EVERYONE,), "GET /v1/tables/{table}": (EVERYONE,),
    "POST /v1/tables": ({"create"}, {"name": "{table}", "columns": COLUMNS, "primary_key": ["k"]}),
    "PATCH /v1/tables/{table}": "owner", "DELETE /v1/tables/{table}": "owner",
    "GET /v1/tables/{table}/rows": (READERS,),
    "GET /v1/tables/{table}/rows/{key}": (READERS,), "GET /v1/tables/{table}/row": (READERS, "key=9"),
    "PUT /v1/tables/{table}/rows/{key}": ({"insert"}, {"v": 1}, {"if-none-match": "*"}),
    "PUT /v1/tables/{table}/row": ({"update"}, "key=9", {"v": 1}, {"if-match": '"1"'}),
    "PATCH /v1/tables/{table}/rows/{key}": ({"update"}, {"v": 1}), "PATCH /v1/tables/{table}/row": ({"update"}, "key=9", {"v": 1}),
    "DELETE /v1/tables/{table}/rows/{key}": ({"delete"},), "DELETE /v1/tables/{table}/row": ({"delete"}, "key=9"),
    "POST /v1/tables/{table}/rows": ({"insert"}, {"k": 1, "v": 1}),
    # These need two rights.
    "DELETE /v1/tables/{table}/rows": (SUPERUSER, "start=9"), "POST /v1/tables/{table}/rows/{key}/increment": (SUPERUSER, {"v": 1}),
    "POST /v1/tables/{table}/row/increment": (SUPERUSER, "key=9", {"v": 1}),
    "POST /v1/lookup": (READERS, {"table": "{table}", "keys": [1]}),
    "POST /v1/batch": ({"delete"}, {"operations": [{"op": "delete", "table": "{table}", "key": 9}]}),
    "POST /v1/transactions": (EVERYONE, {}), "GET /v1/transactions": (MONITORS,),
    "GET /v1/transactions/{transaction}": "own", "POST /v1/transactions/{transaction}/commit": "own",
    "POST /v1/transactions/{transaction}/rollback": "own",
    "PUT /v1/transactions/{transaction}/savepoints/{savepoint}": "own",
    "DELETE /v1/transactions/{transaction}/savepoints/{savepoint}": "own",
    "POST /v1/transactions/{transaction}/savepoints/{savepoint}/rollback": "own",
    "POST /v1/snapshots": ({"backup"}, {"keep": "1s"}), "GET /v1/snapshots": (OBSERVERS,),
    "PATCH /v1/snapshots/{snapshot}": ({"backup"}, {"keep": "1s"}), "DELETE /v1/snapshots/{snapshot}": ({"backup", "operator"},),
    "GET /v1/changes": (CONSUMERS, "table={table}&follow=false"),
    "GET /v1/watch": (CONSUMERS, "table={table}&key=1&follow=false"),
    "POST /v1/bookmarks": (CONSUMERS, {"name": "taken", "table": "{table}"}),
    "GET /v1/bookmarks": (SUBSCRIBERS | MONITORS,), "GET /v1/bookmarks/{bookmark}": (SUBSCRIBERS | MONITORS,),
    "PATCH /v1/bookmarks/{bookmark}": (SUBSCRIBERS | OPERATORS, {"cursor": "1"}),
    "DELETE /v1/bookmarks/{bookmark}": (SUBSCRIBERS | OPERATORS,),
    "POST /v1/subscriptions": (CONSUMERS, {"name": "taken", "table": "{table}"}),
    "GET /v1/subscriptions": (SUBSCRIBERS | MONITORS,), "GET /v1/subscriptions/{subscription}": (SUBSCRIBERS | MONITORS,),
    "PATCH /v1/subscriptions/{subscription}": (SUBSCRIBERS | OPERATORS, {"cursor": "1"}),
    "DELETE /v1/subscriptions/{subscription}": (SUBSCRIBERS | OPERATORS,),
    "POST /v1/leases": (EVERYONE, {"ttl": "1s"}), "POST /v1/leases/{lease}/renew": (EVERYONE,), "GET /v1/leases": (MONITORS, "all=true"),
    "GET /v1/leases/{lease}": (MONITORS, "all=true"), "DELETE /v1/leases/{lease}": (OPERATORS, "all=true"),
    "GET /v1/cluster": (OBSERVERS,), "GET /v1/nodes": (OBSERVERS,), "GET /v1/shards": (OBSERVERS,),
    "GET /v1/events": (MONITORS,), "GET /v1/jobs": (MONITORS,), "GET /v1/jobs/{job}": (MONITORS,), "DELETE /v1/jobs/{job}": (OPERATORS,),
    "POST /v1/shards/{shard}/leader": (OPERATORS, {"to": "n1"}), "POST /v1/shards/{shard}/split": (OPERATORS, {"at": "1"}),
    "POST /v1/shards/{shard}/detach": (OPERATORS, {"table": "missing"}), "POST /v1/shards/{shard}/merge": (OPERATORS,),
    "POST /v1/shards/{shard}/move": (OPERATORS, {"from": "n1", "to": "n9"}),
    "POST /v1/nodes/{node}/drain": (OPERATORS,), "DELETE /v1/nodes/{node}": (OPERATORS,),
    "PUT /v1/nodes/{node}": (OPERATORS, {"address": "127.0.0.1:9", "incarnation": "0000000000000009"}),
    "POST /v1/members": (OPERATORS, {"remove": "n8"}), "DELETE /v1/members/change": (OPERATORS,),
    "GET /v1/recovery": (OPERATORS,), "POST /v1/recovery": (OPERATORS, {"lost": "n8"}),
    "POST /v1/revocations": (OPERATORS, {"kind": "token", "serial": "00"}),
    "GET /v1/certificates": (MONITORS,), "PUT /v1/certificates": (OPERATORS, {}), "PUT /v1/faults": (OPERATORS, {"disk_delay": "0ms"}),
    "GET /v1/nodes/{node}/watches": (MONITORS,), "GET /v1/warnings": (MONITORS,), "POST /v1/clock/confirm": (OPERATORS,),
    "GET /v1/nodes/{node}/metrics": (MONITORS,), "GET /v1/diagnostics": (MONITORS,), "POST /v1/profile": (OPERATORS, "seconds=1"),
    "GET /v1/nodes/{node}/traffic": (MONITORS,),
    "GET /v1/encryption": (MONITORS,), "POST /v1/encryption/rotate": (OPERATORS,),
    "GET /v1/settings": (MONITORS,), "PUT /v1/settings/{setting}": (OPERATORS, {"value": "10m"}), "DELETE /v1/settings/{setting}": (OPERATORS,),
    "GET /v1/upgrade": (MONITORS,), "POST /v1/upgrade/finalize": (OPERATORS,),
    "GET /v1/replication": (MONITORS,), "GET /v1/replication/identity": (MONITORS,), "DELETE /v1/replication": (SUPERUSER,),
    "POST /v1/replication/witness": (SUPERUSER, "witness"), "DELETE /v1/replication/witness": (OPERATORS,),
    "POST /v1/replication/bypass-witness": (OPERATORS,), "POST /v1/replication/sequence-margin": (OPERATORS, {"values": "1"}),
    "POST /v1/replication/primary": (SUPERUSER, "identity"),
    **{f"POST /v1/replication/{action}": (OPERATORS,) for action in ("pause", "resume", "switchover", "promote", "reclaim")},
    "POST /v1/replication/standby": NO_USER, "GET /v1/join": NO_USER, "POST /v1/join": NO_USER,
    **{f"POST /v1/join/{step}": NO_USER for step in ("certificate", "member", "jobs")},
}
PLACEHOLDERS = {"key": "9", "shard": "9999", "job": "9999", "node": "n9", "snapshot": "1", "bookmark": "missing", "subscription": "missing",
                "serial": "00", "savepoint": "s", "setting": "dead-after", "database": "filestore", "lease": "1"}

KEY, ROW = {"values": [{"int64Value": 9}]}, {"columns": {"v": {"int64Value": 1}}}
METHODS = {
    "Rows.Get": (READERS, {"table": "{table}", "key": KEY}), "Rows.Scan": (READERS, {"table": "{table}"}),
    "Rows.Put": ({"insert"}, {"table": "{table}", "key": KEY, "row": ROW, "ifNoneMatch": True}),
    "Rows.Update": ({"update"}, {"table": "{table}", "key": KEY, "row": ROW}), "Rows.Delete": ({"delete"}, {"table": "{table}", "key": KEY}),
    "Rows.Insert": ({"insert"}, {"table": "{table}", "row": {"columns": {"k": {"int64Value": 1}, **ROW["columns"]}}}),
    "Rows.Increment": (SUPERUSER, {"table": "{table}", "key": KEY, "by": ROW}),
    "Rows.DeleteRange": (SUPERUSER, {"table": "{table}", "range": {"start": KEY}}),
    "Rows.Lookup": (READERS, {"table": "{table}", "keys": [KEY]}),
    "Rows.MultiLookup": (READERS, {"lookups": [{"table": "{table}", "keys": [KEY]}]}),
    "Rows.Batch": ({"delete"}, {"table": "{table}", "operations": [{"kind": "DELETE", "key": KEY}]}),
    "Tables.Create": ({"create"}, {"name": "{table}", "columns": [{"name": "k", "type": "INT64"}], "primaryKey": ["k"]}),
    "Tables.Get": (EVERYONE, {"name": "{table}"}), "Tables.List": (EVERYONE, {}), "Tables.Drop": "owner",
    "Cluster.Status": (OBSERVERS, {}), "Cluster.Nodes": (OBSERVERS, {}), "Cluster.Shards": (OBSERVERS, {}),
    "Cluster.Jobs": (MONITORS, {}), "Cluster.Events": (MONITORS, {}), "Cluster.GetJob": (MONITORS, {"id": 9999}),
    "Cluster.CancelJob": (OPERATORS, {"id": 9999}), "Cluster.Drain": (OPERATORS, {"name": "n8"}),
    "Cluster.TransferLeadership": (OPERATORS, {"shard": 9999, "to": "n1"}),
    "Transactions.Begin": (EVERYONE, {}),
    **{f"Transactions.{name}": "own" for name in ("Commit", "Rollback", "Status", "Savepoint", "RollbackToSavepoint", "ReleaseSavepoint")},
    "Changes.Watch": (CONSUMERS, {"table": "{table}", "noFollow": True}),
    "Changes.WatchKeys": (CONSUMERS, {"table": "{table}", "noFollow": True}),
    "Changes.CreateBookmark": (CONSUMERS, {"name": "taken", "table": "{table}"}),
    "Changes.GetBookmark": (SUBSCRIBERS | MONITORS, {"name": "missing"}), "Changes.ListBookmarks": (SUBSCRIBERS | MONITORS, {}),
    "Changes.AcknowledgeBookmark": (SUBSCRIBERS | OPERATORS, {"name": "missing", "cursor": 1}),
    "Changes.DropBookmark": (SUBSCRIBERS | OPERATORS, {"name": "missing"}),
    "Changes.CreateSubscription": (CONSUMERS, {"name": "taken", "table": "{table}"}),
    "Changes.GetSubscription": (SUBSCRIBERS | MONITORS, {"name": "missing"}), "Changes.ListSubscriptions": (SUBSCRIBERS | MONITORS, {}),
    "Changes.Acknowledge": (SUBSCRIBERS | OPERATORS, {"name": "missing", "cursor": 1}),
    "Changes.DropSubscription": (SUBSCRIBERS | OPERATORS, {"name": "missing"}),
    "Leases.Grant": (EVERYONE, {"ttlMs": 1000}), "Leases.Renew": (EVERYONE, {"id": 1}), "Leases.List": (MONITORS, {"all": True}),
    "Leases.Get": (MONITORS, {"id": 1, "all": True}), "Leases.Revoke": (OPERATORS, {"id": 1, "all": True}),
    "SQL.Execute": (READERS, {"statement": "select * from {table}"}),
}

# For each kind of statement: an example, and what makes it succeed for the user `x`. None means that it needs no privilege.
OWN_TABLE, CREATE = "alter table t owner to x", "grant create on schema public to x"
OWN_DATABASE = "alter database filestore owner to x"
STATEMENTS = {
    "query": ("select * from t", "grant select on t to x"), "modification": ("delete from t", "grant delete on t to x"),
    "copy": ("copy (select from t where false) to stdout", "grant select on t to x"),
    "explain": ("explain select * from t", "grant select on t to x"),
    "execute": ("prepare p as select * from t; execute p", "grant select on t to x"),
    "cursor": ("declare c cursor for select * from t", "grant select on t to x"), "lock": ("lock t", "grant update on t to x"),
    "set": ("set role other", "grant other to x"),
    # ANALYZE skips the tables of others with a warning.
    "maintenance": ("analyze t", None), "transaction": ("savepoint s", None), "show": ("show timezone", None),
    "discard": ("discard plans", None), "prepare": ("prepare q as select * from t", None), "deallocate": ("deallocate all", None),
    "load": ("load 'pg_hint_plan'", None), "setConstraints": ("set constraints all deferred", None), "notification": ("listen x; notify x", None),
    "createTable": ("create table n (id integer)", CREATE), "createTableAs": ("create table n as select 1", CREATE),
    "createSequence": ("create sequence n", CREATE), "view": ("create view n as select 1", CREATE),
    "createTypedTable": ("create table n of pair", CREATE),
    "operatorOrCast": ("create operator === (function = int4eq, leftarg = int, rightarg = int)", CREATE),
    "createEnum": ("create type n as enum ()", CREATE), "createIndex": ("create index on t (id)", f"{OWN_TABLE}; {CREATE}"),
    "alterTable": ("alter table t add v integer", OWN_TABLE), "reindex": ("reindex table t", OWN_TABLE),
    "alterPartition": ("alter table whole attach partition t default", f"{OWN_TABLE}; alter table whole owner to x"),
    "alterSequence": ("alter sequence s cache 2", "alter sequence s owner to x"),
    "alterEnum": ("alter type e add value 'b'", "alter type e owner to x"),
    "createSchema": ("create schema n", "grant create on database filestore to x"),
    "rename": ("alter table t rename id to k", OWN_TABLE), "setSchema": ("alter table t set schema public", f"{OWN_TABLE}; {CREATE}"),
    "setOwner": ("alter table t owner to x", f"{OWN_TABLE}; {CREATE}"), "comment": ("comment on table t is 'x'", OWN_TABLE),
    "drop": ("drop table t", OWN_TABLE), "truncate": ("truncate t", "grant truncate on t to x"),
    "createRole": ("create role n", "alter role x createrole"), "alterRole": ("alter role other login", "alter role x createrole"),
    "dropRoles": ("drop role other", "alter role x createrole"), "membership": ("grant other to none_", "grant other to x with admin option"),
    "grant": ("grant select on t to other", "grant select on t to x with grant option"),
    "reassignOwned": ("reassign owned by other to x", "grant other to x"), "dropOwned": ("drop owned by other", "grant other to x"),
    "setAuditing": ("alter system set audit_log = on", "alter role x superuser"),
    "setAuditOption": ("alter system set audit_retention = '90d'", "alter role x superuser"),
    "setDatabaseOwner": (OWN_DATABASE, f"{OWN_DATABASE}; alter role x createdb"),
    "alterDatabase": ("alter database filestore is_template false", OWN_DATABASE),
    "commentOnDatabase": ("comment on database filestore is 'x'", OWN_DATABASE),
    "commentOnRole": ("comment on role other is 'x'", "alter role x createrole"),
    "changeDefault": ("alter role other set timezone = 'UTC'", "alter role x createrole"),
    "createWithHints": ("create table n (id integer) with (fillfactor = 50)", CREATE),
    "alterHints": ("alter table t set (fillfactor = 50)", OWN_TABLE),
    "type": ("create domain n as integer", CREATE), "routine": ("create function n() returns integer return 1", CREATE),
    "addOn": ("create extension citext", f"grant create on database filestore to x; {CREATE}"),
    "trigger": (
        "create trigger n before update on t for each row execute function suppress_redundant_updates_trigger()", "grant trigger on t to x"),
    "publication": ("create publication n", "grant create on database filestore to x"),
    "policy": ("create policy n on t using (true)", OWN_TABLE),
    "subscription": ("create subscription n connection '' publication p with (connect = false)", "alter role x superuser"),
    "alterGroup": ("alter group other add user none_", "grant other to x with admin option"),
    "call": ("call closed()", "grant execute on procedure closed to x"),
    "anonymousBlock": ("do 'begin perform from t; end'", "grant select on t to x"),
    # These cannot run in a transaction block, and have a test of their own.
    "createDatabase": None, "dropDatabase": None,
    # Nor can this one.
    "reindexAll": None,
    # These contain other kinds, or always fail.
    "definition": None, "access": None, "unsupported": None,
}

database = cluster = admin = None
tokens = {}


def role(user):
    return user + "_"


def setUpModule():
    global database, cluster, admin
    database = Database(unittest.addModuleCleanup, {node: {"FILESTORED_FAULTS": "on"} for node in NODES})
    cluster = test_grpc.cluster = database.cluster
    database.create("native").put(1, 1)
    admin = postgres.connect(cluster)
    unittest.addModuleCleanup(admin.close)
    statements = ["create table items (k bigint primary key, v bigint)", "insert into items values (1, 1)"]
    for user, right in RIGHTS.items():
        statements.append(f"create role {role(user)} login")
        statements += [right.replace('"consumer"', role(user)) + f" to {role(user)}"] if right else []
        tokens[user] = cluster.make_token(role(user))
    admin.execute("; ".join(statements + ["alter system set audit_log = on"]))
    database.client.call("POST", "/v1/subscriptions", {"name": "taken", "table": "native"})


def client(authorization, node=1):
    headers = {"fs-timeout-ms": "30000", **({"authorization": authorization} if authorization else {})}
    return Client(database.client.connections, "native", node, headers)


def as_user(user, node=1):
    return client(f"Bearer {tokens[user]}", node)


def basic(user, password):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def status(caller, method, path, body=None):
    try:
        return caller.call(method, path, body).status
    except Problem as problem:
        return problem.status


def filled(value, table):
    return json.loads(json.dumps(value).replace("{table}", table))


class Matrices(unittest.TestCase):
    def check(self, name, allowed, attempt):
        """`attempt` returns 401, 403 or anything else for a user, or for None."""
        self.assertEqual(attempt(None), 401, name)
        results = {user: attempt(user) for user in RIGHTS}
        self.assertEqual({user for user, result in results.items() if result != 403}, allowed, (name, results))
        self.assertNotIn(401, results.values(), name)

    def owned_table(self, kind):
        """Creates a table that the user `create` owns, and returns its name."""
        name = f"owned_{len(self.id())}_{kind}_{len(self.owned)}"
        self.owned.append(name)
        as_user("create").call("POST", "/v1/tables", {"name": name, "columns": COLUMNS, "primary_key": ["k"], **({"sql": True} if kind == "items" else {})})
        return name

    def check_own(self, name, owner, attempt):
        self.assertEqual([attempt(user) for user in (None, "none", "update", "operator")], [401, 403, 403, 403], name)
        self.assertNotIn(attempt(owner), (401, 403), name)

    def setUp(self):
        self.owned = []
        self.addCleanup(database.roll_back_all)

    def test_every_route(self):
        paths = database.client.call("GET", "/v1/openapi.json").json["paths"]
        routes = {f"{method.upper()} {path}" for path, item in paths.items() for method in item if method in ("get", "put", "post", "patch", "delete")}
        self.assertEqual(routes ^ set(ROUTES), set(), "each route has a rule")
        for route, rule in ROUTES.items():
            for table in ("native", "items") if "{table}" in route + str(rule) else ("native",):
                with self.subTest(route=route, table=table):
                    self.try_route(route, rule, table)

    def try_route(self, route, rule, table):
        method, template = route.split()

        def attempt(user, query="", body=None, headers=None, **values):
            caller = (as_user(user, node=2) if user else client(None, node=2)).using(headers or {})
            return status(caller, method, (template + ("?" + query if query else "")).format(**{**PLACEHOLDERS, "table": table, **values}), body)

        if rule == PUBLIC:
            self.assertIn(attempt(None), (200, 503) if template == "/leaderz" else (200,))
        elif rule == NO_USER:
            self.check(route, set(), attempt)
        elif rule == "owner":
            name = self.owned_table(table)
            query, body = (f"confirm={name}", None) if method == "DELETE" else ("", {"changes": [{"op": "add_column", "name": "w", "type": "text", "nullable": True}]})
            self.check_own(route, "create", lambda user: attempt(user, query, body, table=name))
        elif rule == "own":
            transaction = as_user("select").call("POST", "/v1/transactions", {}).json["id"]
            self.check_own(route, "select", lambda user: attempt(user, transaction=transaction))
        else:
            allowed, *parts = rule
            query = parts.pop(0) if parts and isinstance(parts[0], str) else ""
            if query == "witness":
                identity = database.client.call("GET", "/v1/replication/identity").json
                witness = {name: identity[name] for name in ("cluster_id", "endpoints", "nodes_authority")}
                query, parts = "", [witness | {"token": "t", "max_data_loss": "10s"}]
            if query == "identity":
                query, parts = "", [database.client.call("GET", "/v1/replication/identity").json]
            self.check(route, allowed, lambda user: attempt(user, query, *[filled(part, table) for part in parts]))

    def test_every_grpc_method(self):
        methods = {f"{service.name}.{method.name}": method for service in test_grpc.fs.DESCRIPTOR.services_by_name.values() for method in service.methods}
        self.assertEqual(set(methods) ^ set(METHODS), set(), "each method has a rule")
        channel = test_grpc.Client(3, token=None).channel

        def attempt(method, user, fields):
            message = json_format.ParseDict(fields, getattr(test_grpc.fs, method.input_type.name)())
            call = channel.unary_stream(f"/{method.containing_service.full_name}/{method.name}")
            try:
                list(call(message.SerializeToString(), timeout=60, metadata=[("authorization", f"Bearer {tokens[user]}")] if user else []))
            except grpc.RpcError as error:
                return {"UNAUTHENTICATED": 401, "PERMISSION_DENIED": 403}.get(error.code().name, error.code().name)
            return 200

        for name, rule in METHODS.items():
            for table in ("native", "items") if "{table}" in str(rule) or rule == "owner" else ("native",):
                with self.subTest(method=name, table=table):
                    if rule == "owner":
                        fields = {"name": self.owned_table(table)}
                        self.check_own(name, "create", lambda user: attempt(methods[name], user, fields))
                    elif rule == "own":
                        fields = {"id": as_user("select").call("POST", "/v1/transactions", {}).json["id"], **({"name": "s"} if "Savepoint" in name else {})}
                        self.check_own(name, "select", lambda user: attempt(methods[name], user, fields))
                    else:
                        self.check(name, rule[0], lambda user: attempt(methods[name], user, filled(rule[1], table)))

    def test_every_kind_of_statement(self):
        source = "".join(path.read_text() for path in SYNTAX.glob("Syntax*.swift"))
        bodies = [re.search(rf"enum {name}: Sendable {{(.*?)\n  }}", source, re.S).group(1) for name in ("Statement", "Definition", "AccessChange")]
        self.assertEqual({kind for body in bodies for kind in re.findall(r"^    (?:indirect )?case (\w+)", body, re.M)} ^ set(STATEMENTS), set())
        with self.assertRaisesRegex(psycopg.OperationalError, "password"):
            postgres.connect(cluster, user=role("none"), password="nothing")
        admin.execute("create role x login; create role other; create table t (id integer); create sequence s; create type e as enum ('a')")
        admin.execute("create table whole (id integer) partition by list (id)")
        admin.execute("create type pair as (a int, b int)")
        admin.execute("create procedure closed() language sql as 'select 1'; revoke execute on procedure closed from public")
        unprivileged = postgres.connect(cluster, 2, user="x", password=cluster.make_token("x"))
        self.addCleanup(unprivileged.close)

        def attempt(connection, preparation, statement):
            try:
                with connection.transaction(force_rollback=True):
                    connection.execute(preparation)
                    if statement.startswith("copy"):
                        with connection.cursor().copy(statement) as rows:
                            list(rows)
                    else:
                        connection.execute(statement)
            except psycopg.Error as error:
                return error.sqlstate
            return None

        for kind, (statement, right) in ((kind, rule) for kind, rule in STATEMENTS.items() if rule):
            with self.subTest(kind=kind):
                self.assertEqual(attempt(unprivileged, "select", statement), "42501" if right else None)
                if right:
                    self.assertIsNone(attempt(admin, f"{right}; set local role x", statement))

    def test_databases_have_owners_and_can_be_closed(self):
        admin.execute("create role creator login createdb")
        with postgres.connect(cluster, 2, user="creator", password=cluster.make_token("creator")) as creator, \
                postgres.connect(cluster, 3, user=role("none"), password=tokens["none"]) as stranger:
            creator.execute("create database shop")
            for statement in ("create database other", "drop database shop"):
                self.assertRaises(psycopg.errors.InsufficientPrivilege, stranger.execute, statement)
            with postgres.connect(cluster, user="creator", password=cluster.make_token("creator"), dbname="shop") as inside:
                inside.execute("create table goods (id integer primary key); grant select on goods to public")
            in_shop = as_user("none").using({"fs-database": "shop"})
            self.assertEqual(status(in_shop, "GET", "/v1/tables/goods/rows"), 200)
            creator.execute("revoke connect on database shop from public")
            self.assertEqual(status(in_shop, "GET", "/v1/tables/goods/rows"), 403)
            with self.assertRaisesRegex(psycopg.OperationalError, "permission denied for database"):
                postgres.connect(cluster, user=role("none"), password=tokens["none"], dbname="shop")
            self.assertRaises(psycopg.errors.DependentObjectsStillExist, admin.execute, "drop role creator")
            creator.execute("drop database shop")
        admin.execute("drop role creator")


class Detours(unittest.TestCase):
    """Other ways to reach a table's rows."""

    def test_stored_tables_need_the_backup_role(self):
        stored = next(name for name in database.stored_tables() if name.endswith(".items"))
        for table in (stored, "sql.access", "sql.audit", "sql.catalog"):
            path = f"/v1/tables/{table}/rows"
            self.assertEqual([status(as_user(user), "GET", path) for user in ("select", "backup")], [404, 404], table)
            callers = [as_user(user).using({"fs-schema": "fs_storage"}) for user in ("select", "operator", "backup")]
            self.assertEqual([status(caller, "GET", path) for caller in callers], [403, 403, 200], table)
            self.assertEqual(status(callers[2], "DELETE", path + "/AA"), 403)
            self.assertEqual(status(as_user("changes"), "GET", f"/v1/changes?table={table}&snapshot=true&follow=false"), 403, table)
        # Without the header, even a user who may follow all tables gets no stored rows, such as password verifiers.
        self.assertNotIn(b'"op"', as_user("backup").call("GET", "/v1/changes?table=sql.access&snapshot=true&follow=false").body)
        self.assertEqual(status(as_user("create"), "POST", "/v1/tables", {"name": "sql.mine", "columns": COLUMNS, "primary_key": ["k"]}), 403)

    def test_batches_transactions_and_feeds_check_every_table(self):
        secret = database.create("secret")
        secret.put(1, 1)
        self.assertEqual(status(as_user("delete"), "POST", "/v1/batch", {"operations": [
            {"op": "delete", "table": "native", "key": key} for key in range(100, 300)] + [{"op": "delete", "table": "secret", "key": 1}]}), 403)
        transaction = as_user("select").begin().via(3)
        self.assertEqual(transaction.get(1), 1)
        for caller in (transaction.on("secret"), transaction.locking("update"), as_user("select").on("secret").using({"fs-read": "follower"})):
            self.assertEqual(status(caller, "GET", f"/v1/tables/{caller.table}/rows/1"), 403)
        transaction.rollback()
        self.assertEqual(status(as_user("insert"), "PUT", "/v1/tables/native/rows/1", {"v": 2}), 403)
        database.client.call("POST", "/v1/subscriptions", {"name": "others", "table": "secret"})
        secret.put(1, 2)
        for query in ("", "&subscription=others"):
            self.assertEqual(status(as_user("consumer"), "GET", "/v1/changes?follow=false" + query), 403)
        cursor = database.client.call("GET", "/v1/subscriptions/others").json["cursor"]
        for user in ("none", "consumer"):
            self.assertEqual(status(as_user(user), "GET", f"/v1/changes?follow=false&table=secret&after={cursor}"), 403)
        self.assertEqual(status(as_user("consumer"), "DELETE", "/v1/subscriptions/others"), 403)

    def test_a_subscription_never_passes_to_a_new_role_of_the_same_name(self):
        def subscribe():
            client(f"Bearer {cluster.make_token('follower')}").call("POST", "/v1/subscriptions", {"name": "followed"})

        admin.execute("create role follower login in role fs_changes, pg_read_all_data")
        subscribe()
        self.assertRaises(psycopg.errors.DependentObjectsStillExist, admin.execute, "drop role follower")
        database.client.call("DELETE", "/v1/subscriptions/followed")
        with admin.transaction():
            admin.execute("drop role follower")
            subscribe()
        self.assertRaises(psycopg.errors.ObjectNotInPrerequisiteState, admin.execute, "create role follower")
        database.client.call("DELETE", "/v1/subscriptions/followed")
        admin.execute("create role follower; drop role follower")

    def test_a_converted_table_keeps_its_owner_and_its_grants(self):
        owner = as_user("create").on("grown")
        owner.call("POST", "/v1/tables", {"name": "grown", "columns": COLUMNS, "primary_key": ["k"]})
        owner.call("POST", "/v1/sql", {"statement": f"grant select on grown to {role('select')}"})
        owner.call("PATCH", "/v1/tables/grown", {"changes": [{"op": "add_index", "name": "grown_v", "columns": ["v"]}]})
        owner.put(1, 1)
        self.assertEqual([status(as_user(user), "GET", "/v1/tables/grown/rows/1") for user in ("select", "none")], [200, 403])

    def test_diagnostics_show_keys_only_to_superusers(self):
        self.assertEqual([status(as_user("operator"), "GET", f"/v1/diagnostics?{part}=true") for part in ("details", "keys")], [200, 403])
        self.assertEqual(status(as_user("monitor"), "GET", "/v1/diagnostics?details=true"), 403)

    def test_a_new_table_does_not_inherit_the_grants_of_a_dropped_one(self):
        database.create("reused")
        admin.execute(f"grant select on reused to {role('none')}")
        self.assertEqual(status(as_user("none"), "GET", "/v1/tables/reused/rows"), 200)
        database.client.call("DELETE", "/v1/tables/reused?confirm=reused")
        database.create("reused")
        self.assertEqual(status(as_user("none"), "GET", "/v1/tables/reused/rows"), 403)


class Locks(unittest.TestCase):
    """A role cannot block the users of a table by a statement that it may not run."""

    @classmethod
    def setUpClass(cls):
        admin.execute("create role low login; create type mood as enum ('calm'); create table orders (id integer primary key, m mood)")

    def setUp(self):
        self.low = postgres.connect(cluster, 2, user="low", password=cluster.make_token("low"))
        self.addCleanup(self.low.close)

    def assert_unlocked(self):
        with admin.transaction(force_rollback=True):
            admin.execute("lock orders nowait")

    def test_a_refused_statement_neither_waits_for_a_lock_nor_keeps_one(self):
        statements = [
            "grant select on orders to low", "revoke select on orders from low", "grant select on all tables in schema public to low",
            "grant create on schema public to low with grant option; create table n ()", "create view n as select * from orders",
            "create table n (m mood)", "create table n as select m from orders", "truncate orders", "lock orders; select",
            "alter table orders add v integer", "create index on orders (m)", "drop table orders", "comment on table orders is 'x'",
            "alter type mood add value 'angry'", "delete from orders", "select from orders for update"]
        self.low.execute("set lock_timeout = '5s'")
        for statement in statements:
            with self.subTest(statement=statement, order="the owner is second"):
                self.low.execute("rollback; begin; savepoint s")
                self.assertRaises(psycopg.errors.InsufficientPrivilege, self.low.execute, statement)
                self.assert_unlocked()
            self.low.execute("rollback")
            with self.subTest(statement=statement, order="the owner is first"), admin.transaction(force_rollback=True):
                admin.execute("lock orders; comment on type mood is 'x'; comment on schema public is 'x'")
                self.assertRaises(psycopg.errors.InsufficientPrivilege, self.low.execute, statement)

    def test_a_grant_that_changes_nothing_takes_no_lock(self):
        admin.execute("grant select on orders to low")
        self.addCleanup(admin.execute, "revoke select on orders from low")
        self.low.execute("begin; grant select on orders to public")
        self.assert_unlocked()

    def test_an_error_releases_only_the_locks_since_the_last_savepoint(self):
        admin.execute("create table earlier (); grant update on earlier to low; create table later (); grant update on later to low")
        self.assertRaises(psycopg.errors.DivisionByZero, self.low.execute, "begin; lock earlier; savepoint s; lock later; select 1 / 0")
        with admin.transaction(force_rollback=True):
            admin.execute("lock later nowait")
            self.assertRaises(psycopg.errors.LockNotAvailable, admin.execute, "lock earlier nowait")

    def test_locking_a_view_locks_its_tables(self):
        admin.execute("create view open_orders as select id from orders; grant update on open_orders to low")
        self.addCleanup(admin.execute, "drop view open_orders")
        self.addCleanup(self.low.execute, "rollback")
        self.low.execute("begin; lock open_orders")
        self.assertRaises(psycopg.errors.LockNotAvailable, self.assert_unlocked)


class Revocation(unittest.TestCase):
    def test_default_privileges_restrict_the_owner_of_a_new_table_at_once(self):
        admin.execute("create role keeper login; grant create on schema public to keeper")
        admin.execute("alter default privileges for role keeper revoke delete on tables from keeper")
        sessions = [postgres.connect(cluster, node, user="keeper", password=cluster.make_token("keeper")) for node in (1, 2)]
        for session in sessions:
            self.addCleanup(session.close)
        sessions[0].execute("create table journal (id integer)")
        for session in sessions:
            self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, "delete from journal")

    def test_a_revocation_takes_effect_on_open_connections_and_feeds(self):
        admin.execute("create role leaver login in role fs_changes; grant select on native, items to leaver")
        token = cluster.make_token("leaver")
        callers = [client(f"Bearer {token}", node).on(table) for node in NODES for table in ("native", "items")]
        feeds = [Feed(caller, f"table={caller.table}") for caller in callers[2:4]]
        with postgres.connect(cluster, 3, user="leaver", password=token) as session:
            session.execute("begin isolation level repeatable read; select * from items; select * from items")
            self.assertEqual({status(caller, "GET", f"/v1/tables/{caller.table}/rows/1") for caller in callers}, {200})
            admin.execute("revoke select on native, items from leaver")
            self.assertEqual({status(caller, "GET", f"/v1/tables/{caller.table}/rows/1") for caller in callers}, {403})
            self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, "select * from items")
            session.execute("rollback")
            admin.execute("insert into items values (777, 1); insert into native values (777, 1)")
            for feed in feeds:
                with self.assertRaises(ConnectionError):
                    for line in feed:
                        self.assertNotIn(777, (line.get("after") or {}).values())
                feed.connection.close()
            admin.execute("drop role leaver")
            self.assertEqual(status(callers[0], "GET", "/v1/identity"), 403)

            def has_ended():
                try:
                    session.execute("select")
                except psycopg.OperationalError:
                    return True
                return False

            database.wait(has_ended, "the dropped role's session ends")

    def test_an_open_transaction_neither_delays_a_revocation_nor_escapes_it(self):
        admin.execute("create role idler login; grant select on items to idler")
        with postgres.connect(cluster, 2, user="idler", password=cluster.make_token("idler")) as session:
            session.execute("begin; alter role idler password 'x'; select * from items")
            admin.execute("set lock_timeout = '30s'; revoke select on items from idler; reset lock_timeout")
            self.assertRaises(psycopg.errors.InsufficientPrivilege, session.execute, "select * from items")

    def test_concurrent_grants_on_one_table_are_not_lost(self):
        admin.execute("create table shared (id integer)")
        with postgres.connect(cluster, 2) as other:
            other.execute(f"begin; grant select on shared to {role('none')}")
            admin.execute(f"grant insert on shared to {role('none')}")
            self.assertRaises(psycopg.errors.SerializationFailure, other.execute, "commit")


class Logins(unittest.TestCase):
    def test_a_certificate_is_not_accepted_from_another_site(self):
        certificate = cluster.make_certificate("browser")[:2]
        responses = [cluster.call("GET", "/v1/identity", token=None, certificate=certificate, headers={"sec-fetch-site": site})
                     for site in ("same-origin", "cross-site", "same-site")]
        self.assertEqual([response.status for response in responses], [200, 401, 401])

    def test_passwords_and_issued_tokens(self):
        admin.execute(f"create role dora login password '{PASSWORD}'; grant select on native to dora")
        with postgres.connect(cluster, 2, user="dora", password=PASSWORD) as session:
            self.assertEqual(session.execute("select current_user").fetchone(), ("dora",))
            self.assertRaises(psycopg.errors.SyntaxError, session.execute, f"alter role dora password '{PASSWORD}' oops oops")
        for user in ("dora", "missing"):
            with self.assertRaisesRegex(psycopg.OperationalError, f'password authentication failed for user "{user}"') as caught:
                postgres.connect(cluster, 2, user=user, password="wrong")
            self.assertNotIn("token", str(caught.exception))
        with self.assertRaisesRegex(psycopg.OperationalError, "The role has no password"):
            postgres.connect(cluster, 2, user=role("monitor"), password="wrong")
        dora = client(basic("dora", PASSWORD), 3)
        self.assertEqual(dora.get(1), 1)
        self.assertEqual(status(dora, "POST", "/v1/tokens", {"user": "admin"}), 403)
        issued = dora.call("POST", "/v1/tokens", {"lifetime_seconds": 600}).json
        holder = client(f"Bearer {issued['token']}", 1)
        self.assertEqual(holder.call("GET", "/v1/identity").json, {"user": "dora", "superuser": False, "roles": []})
        self.assertEqual(status(holder, "POST", "/v1/tokens", {}), 403)
        postgres.connect(cluster, 3, user="dora", password=issued["token"], options="-c filestore.authentication=token").close()
        database.client.via(2).call("DELETE", f"/v1/tokens/{issued['serial']}")
        self.assertEqual(status(holder, "GET", "/v1/tables/native/rows/1"), 401)

        verifier = admin.pgconn.encrypt_password("pässword".encode(), b"dora", b"scram-sha-256").decode()
        admin.execute(f"alter role dora password '{verifier}'")
        self.assertEqual(status(dora, "GET", "/v1/tables/native/rows/1"), 401)
        postgres.connect(cluster, user="dora", password="pässword").close()
        admin.execute("alter role dora valid until '2020-01-01'")
        self.assertEqual(status(client(basic("dora", "pässword")), "GET", "/v1/identity"), 401)

        secrets = [PASSWORD, issued["token"], verifier, cluster.token]
        visible = [json.dumps(audit_log())] + [cluster.log_end(node, 100000) + cluster.http1(node, "/metrics")[1].decode() for node in NODES]
        self.assertEqual([secret for secret in secrets if any(secret in text for text in visible)], [])

    def test_a_token_cannot_replace_or_remove_its_users_password(self):
        admin.execute("create role elke login createrole")
        token = cluster.make_token("elke")

        def change(authorization, password):
            return status(client(authorization), "POST", "/v1/sql", {"statement": f"alter role elke password {password}"})

        with postgres.connect(cluster, 2, user="elke", password=token) as session:
            session.execute("alter role elke password 'first'; create role deputy createrole role elke")
            for statement in ("alter role elke password 'stolen'", "alter role current_user password null",
                              "set role deputy; alter role elke password 'stolen'"):
                with self.assertRaisesRegex(psycopg.errors.InsufficientPrivilege, "Log in with the current password"):
                    session.execute(statement)
        self.assertEqual(change(f"Bearer {token}", "'stolen'"), 403)
        self.assertEqual(change(basic("elke", "first"), "'second'"), 200)
        with postgres.connect(cluster, 3, user="elke", password="second") as session:
            session.execute("alter role elke password 'third'")
        self.assertEqual(change(f"Bearer {cluster.token}", "'reset'"), 200)
        postgres.connect(cluster, user="elke", password="reset").close()


def audit_log():
    records, after = [], 0
    while after is not None:
        page = retrying(database.client.call, "GET", f"/v1/audit?after={after}").json
        records, after = records + [json.loads(link["record"]) for link in page["records"]], page["next"]
    return records


class Auditing(unittest.TestCase):
    def wait_for(self, **fields):
        """Waits until a record has these fields, and checks that only one has."""
        def found():
            return [record for record in audit_log() if fields.items() <= record.items()]

        cluster.wait(found, f"the audit log has {fields}", pause=0.2)
        self.assertEqual(len(found()), 1, found())

    def test_each_kind_of_event_is_recorded(self):
        database.create("watched")
        admin.execute("create role erin login; grant select, insert, update on watched to erin; grant insert on watched to fs_audited")
        erin = client(f"Bearer {cluster.make_token('erin', serial='e1')}", 2).on("watched")
        erin.put(5, 5)
        self.assertEqual(erin.get(5), 5)
        self.assertEqual(status(erin, "GET", "/v1/jobs"), 403)
        self.assertEqual(status(erin, "DELETE", "/v1/tables/watched/rows/5"), 403)
        self.assertEqual(status(client(basic("intruder", "x")), "GET", "/v1/jobs"), 401)
        database.client.call("POST", "/v1/revocations", {"kind": "token", "serial": "e1"})
        self.wait_for(event="schema-change", object="watched")
        self.wait_for(event="privilege-change", statement="create role erin login", user="admin")
        self.wait_for(event="login", user="erin", action="token e1", address="127.0.0.1", node="n2")
        self.wait_for(event="table-access", user="erin", object="watched")
        self.wait_for(event="denied", user="erin", action="GET /v1/jobs")
        self.wait_for(event="denied", user="erin", action="permission denied for table watched")
        self.wait_for(event="login-failed", user="intruder")
        self.wait_for(event="cluster-operation", statement='{"kind": "token", "serial": "e1"}')

    def test_a_block_hides_neither_accesses_nor_denials(self):
        admin.execute("create role prober; create table probed (k int); grant select on probed to fs_audited")
        admin.execute("""do $$ begin
            perform from probed; set local role prober;
            begin delete from probed; exception when insufficient_privilege then null; end; end $$""")
        self.wait_for(event="table-access", object="probed")
        self.wait_for(event="denied", role="prober", action="permission denied for table probed")

    def test_the_action_of_a_foreign_key_is_recorded(self):
        admin.execute("""
            create table parent (k int primary key); insert into parent values (1);
            create table child (k int references parent on delete cascade); insert into child values (1);
            grant delete on child to fs_audited""")
        admin.execute("delete from parent")
        self.wait_for(event="table-access", object="child", statement="action of foreign key child_k_fkey")

    def test_without_a_quorum_the_administrator_is_admitted_and_audited(self):
        global admin
        self.assertEqual(status(as_user("monitor", 3), "GET", "/v1/cluster"), 200)
        cluster.kill(1, 2)
        try:
            self.assertEqual(status(as_user("monitor", 3), "GET", "/v1/cluster"), 200)
            cluster.kill(3)
            cluster.start(3)
            cluster.wait(lambda: status(database.client.via(3), "GET", "/v1/cluster") == 200, "the administrator is admitted")
            self.assertGreaterEqual(status(as_user("monitor", 3).using({"fs-timeout-ms": "200"}), "GET", "/v1/cluster"), 500)
            self.assertNotIn(status(database.client.via(3), "PUT", "/v1/faults", {"disk_delay": "0ms"}), (401, 403))
            cluster.kill(3)
        finally:
            cluster.start(*[node for node in NODES if node not in cluster.processes])
            cluster.wait_ready()
            admin = postgres.connect(cluster)
            unittest.addModuleCleanup(admin.close)
        self.wait_for(event="cluster-operation", action="PUT /v1/faults", node="n3", user="admin")


class Tools(unittest.TestCase):
    def test_psql_and_pg_dump_show_privileges(self):
        admin.execute(f"create schema shown; create table shown.t (id integer); grant select on shown.t to {role('none')}")
        shown = postgres.run(cluster, "psql", "-XAt", "-v", "ON_ERROR_STOP=1", "-c", r"\du", "-c", r"\dp shown.t", "-c", r"\dn+", "-c", r"\ddp")
        self.assertIn("none_=r/admin", shown)
        self.assertIn("auditor_||{fs_audit}", shown)
        self.assertIn("GRANT SELECT ON TABLE shown.t TO none_;", postgres.run(cluster, "pg_dump", "--schema-only", "--schema=shown"))
