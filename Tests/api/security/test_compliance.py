"""Tests the security commands of fscluster on real nodes: users, grants, tokens, the audit log and compliance."""

import base64
import hashlib
import json
import os
import pathlib
import pty
import re
import secrets
import shlex
import subprocess
import time
import unittest

from cluster import FSCLUSTER, Cluster, free_ports

ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("FS_")}
CHECKS = ("tls", "faults", "encryption", "certificates", "audit", "roles", "grants", "tokens", "backup")


class SecurityTest(unittest.TestCase):
    """One cluster for each class. Commands run as admin, unless they are given a user's environment."""

    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("security")
        cls.addClassCleanup(cls.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        cls.place = pathlib.Path(cls.cluster.directory)
        cls.cluster.settings = dict(cls.settings)
        cls.cluster.start()
        cls.cluster.wait_ready()

    def fscluster(self, *arguments, code=0, input="", env=None):
        done = subprocess.run(
            [FSCLUSTER, *arguments], input=input, capture_output=True, encoding="utf-8", timeout=180, cwd=self.place,
            env={**ENVIRONMENT, **(env or {"FS_DIRECTORY": self.cluster.path})}, check=False)
        if code is not None:
            self.assertEqual(done.returncode, code, (arguments, done.stdout, done.stderr))
        return done

    def json(self, *arguments, **options):
        return json.loads(self.fscluster(*arguments, "--json", **options).stdout)

    def sql(self, statement, database="filestore", **options):
        return self.fscluster("sql", "--database", database, "-c", statement, **options)

    def remote(self, **credentials):
        """Returns the environment of a machine that does not have the cluster's directory."""
        return {"FS_ENDPOINTS": self.cluster.url(2, ""), "FS_CA": f"{self.cluster.path}/ca/nodes.pem", **credentials}

    def user(self, name, *options, **more):
        """Creates a user, and returns an environment with its token."""
        self.fscluster("users", "create", name, *options, **more)
        return self.remote(FS_TOKEN=self.fscluster("token", "--user", name).stdout.strip())


class AccessCommands(SecurityTest):
    def test_a_user_gets_and_loses_access_to_one_table(self):
        name, table = 'Ada "O\'Neil"; --', 'or"ders'
        ada = self.user(name)
        self.fscluster("tables", "create", table, "id:int64", "--key", "id")
        self.assertIn("403", self.fscluster("put", table, '{"id":1}', env=ada, code=2).stderr)
        self.fscluster("roles", "create", "clerks")
        self.fscluster("grant", "select,insert", "update", "--table", table, "--to", "clerks")
        self.fscluster("grant", "clerks", "--to", name)
        self.fscluster("put", table, '{"id":1}', env=ada)
        self.fscluster("import", table, "-", "--format", "ndjson", input='{"id":2}\n', env=ada)
        self.assertEqual(self.fscluster("scan", table, "--json", env=ada).stdout, '{"id":1}\n{"id":2}\n')
        self.assertIn("403", self.fscluster("status", env=ada, code=None).stderr)
        # SQL would only warn.
        refused = self.fscluster("revoke", "select", "--table", table, "--from", "clerks", env=ada, code=1)
        self.assertIn("permission denied", refused.stderr)
        self.assertIn(
            {"name": name, "login": True, "superuser": False, "createdb": False, "createrole": False, "password": False,
             "roles": ["clerks"]}, self.json("users", "list")["users"])
        self.assertNotIn("clerks", [one["name"] for one in self.json("users")["users"]])
        self.assertRegex(self.fscluster("roles").stdout, r"(?m)^fs_backup +fs_changes, fs_history, pg_read_all_data$")
        self.fscluster("revoke", "insert", "--all-tables", "--from", "clerks")
        self.fscluster("put", table, '{"id":3}', env=ada, code=2)
        self.fscluster("get", table, "1", env=ada)
        self.fscluster("revoke", "clerks", "--from", name)
        self.fscluster("get", table, "1", env=ada, code=2)
        self.fscluster("roles", "create", "clerks", code=5)
        self.fscluster("grant", "select", "--table", "missing", "--to", name, code=4)

    def test_the_search_path_of_a_database_does_not_apply_to_the_commands(self):
        self.sql("create database shadowed")
        self.addCleanup(self.sql, "drop database shadowed with (force)")
        for statement in ("create table t (k int)", "create function has_table_privilege(oid, text) returns bool language sql as 'select false'",
                          "alter database shadowed set search_path = public, pg_catalog"):
            self.sql(statement, "shadowed")
        self.fscluster("grant", "select", "--table", "t", "--database", "shadowed", "--to", "public")

    def test_the_default_role_of_a_database_does_not_apply_to_the_commands(self):
        self.fscluster("roles", "create", "landlord")
        self.addCleanup(self.sql, "drop role landlord")
        self.sql("create database rented")
        self.addCleanup(self.sql, "drop database rented with (force)")
        for statement in ("create table t (k int)", "grant select on t to landlord with grant option", "alter database rented set role = landlord"):
            self.sql(statement, "rented")
        self.fscluster("revoke", "select", "--table", "t", "--database", "rented", "--from", "landlord")
        query = "select has_table_privilege('landlord', 't', 'select')"
        self.assertEqual(self.json("sql", "--database", "rented", "-c", query)["rows"], [[False]])

    def test_dropping_a_user_keeps_its_tables(self):
        bob = self.user("bob")
        self.sql("create database shop")
        self.fscluster("grant", "all", "--database", "shop", "--to", "bob")
        self.fscluster("grant", "create", "--database", "shop", "--schema", "public", "--to", "bob")
        self.sql("create table t (id serial)", "shop", env=bob)
        self.fscluster("grant", "usage", "--database", "shop", "--sequence", "t_id_seq", "--to", "public", env=bob)
        self.assertIn("--yes", self.fscluster("users", "drop", "bob", code=2).stderr)
        self.assertIn("2BP01", self.fscluster("users", "drop", "bob", "--yes", code=1).stderr)
        self.fscluster("users", "drop", "bob", "--yes", "--reassign-to", "admin")
        self.assertIn("admin", self.sql("select tableowner from pg_tables where tablename = 't'", "shop").stdout)
        self.sql("select 1", env=bob, code=1)
        self.fscluster("users", "drop", "bob", "--yes", code=4)

    def test_a_password_is_set_changed_and_removed(self):
        first, second = (self.remote(FS_USER="cy", FS_PASSWORD=password) for password in ("it's: one", "two"))
        self.assertIn("--password-stdin", self.fscluster("users", "create", "cy", "--password", code=2).stderr)
        self.fscluster("users", "create", "cy", "--password-stdin", input="it's: one\n")
        self.assertIn("cy", self.sql("select current_user", env=first).stdout)
        self.assertIn("401", self.sql("select 1", env=second, code=1).stderr)
        holder = self.remote(FS_TOKEN=self.cluster.make_token("cy"))
        self.assertIn("token", self.fscluster("users", "passwd", "cy", "--password-stdin", input="two\n", env=holder, code=1).stderr)
        self.assertNotIn("two", self.type_passwords(["users", "passwd", "cy"], first, "two", "two"))
        self.sql("select 1", env=second)
        self.sql("select 1", env=first, code=1)
        self.assertIn("do not match", self.type_passwords(["users", "passwd", "cy"], second, "three", "four"))
        self.fscluster("users", "alter", "cy", "--no-login")
        self.sql("select 1", env=second, code=1)
        self.fscluster("users", "alter", "cy", "--login")
        self.sql("select 1", env=second)
        self.fscluster("users", "passwd", "cy", "--remove")
        self.sql("select 1", env=second, code=1)

    def type_passwords(self, arguments, env, *passwords):
        """Runs a command in a terminal, and returns what the terminal has shown."""
        terminal, child = pty.openpty()
        self.addCleanup(os.close, terminal)
        shown = b""
        with subprocess.Popen([FSCLUSTER, *arguments], stdin=child, stdout=child, stderr=child, env={**ENVIRONMENT, **env}):
            os.close(child)
            for prompt, password in zip((b"New password: ", b"again: "), passwords):
                while not shown.endswith(prompt):
                    shown += os.read(terminal, 4096)
                os.write(terminal, password.encode() + b"\n")
            try:
                while chunk := os.read(terminal, 4096):
                    shown += chunk
            except OSError:
                pass
        return shown.decode()

    def test_the_cluster_issues_lists_and_revokes_tokens(self):
        self.fscluster("users", "create", "di", "--password-stdin", input="secret\n")
        di, admin = self.remote(FS_USER="di", FS_PASSWORD="secret"), self.remote(FS_TOKEN=self.cluster.token)
        issued = [
            self.json("token", "--user", "di", *options, env=env)
            for env, options in ((admin, ()), (None, ("--online",)), (di, ("--expires", "1h")))]
        self.assertEqual([one["token"][:5] for one in issued], ["fst2."] * 3)
        self.assertIn("403", self.fscluster("token", "--user", "admin", env=di, code=1).stderr)
        self.assertEqual({one["serial"] for one in self.json("token", "--list")["tokens"]}, {one["serial"] for one in issued})
        signed = self.json("token", "--user", "di")
        self.assertEqual(signed["token"][:5], "fst3.")
        for one, field, env in ((issued[0], "serial", admin), (issued[1], "token", admin), (issued[2], "serial", di),
                                (signed, "serial", admin)):
            holder = self.remote(FS_TOKEN=one["token"])
            self.sql("select 1", env=holder)
            self.fscluster("token", "--revoke", one[field], env=env)
            self.cluster.wait(lambda: "401" in self.sql("select 1", env=holder, code=None).stderr, "the token is rejected")
        self.assertEqual(self.json("token", "--list"), {"tokens": []})
        self.fscluster("token", "--revoke", issued[1]["token"], code=4)

    def test_the_backup_role_suffices_for_backups_and_exports(self):
        nightly = self.user("nightly", "--role", "fs_backup")
        self.sql("create table saved (id int primary key)")
        self.fscluster("backup", "create", "nightly", env=nightly)
        self.sql("insert into saved values (1)")
        self.fscluster("backup", "create", "nightly", "--incremental", env=nightly)
        self.assertEqual(self.fscluster("export", "saved", "-", "--format", "ndjson", env=nightly).stdout, '{"id":1}\n')


class AuditStorage:
    """Changes the stored audit log, as an intruder who controls a node could."""

    def __init__(self, cluster):
        self.cluster = cluster

    def call(self, method, path, body=None):
        response = self.cluster.call(method, path, body, headers={"fs-schema": "fs_storage"})
        assert response.status == 200, response.body
        return response.json

    def read(self):
        rows = self.call("GET", "/v1/tables/sql.audit/rows?limit=10000")["rows"]
        return {base64.b64decode(row["key"]).decode(): base64.b64decode(row["value"]).decode() for row in rows}

    def replace(self, rows):
        def text(value):
            return base64.b64encode(value.encode()).decode()

        old = self.read()
        operations = [{"op": "delete", "table": "sql.audit", "key": text(key)} for key in old if key not in rows]
        operations += [{"op": "put", "table": "sql.audit", "key": text(key), "row": {"value": text(value)}}
                       for key, value in rows.items() if old.get(key) != value]
        self.call("POST", "/v1/batch", {"operations": operations})

    @staticmethod
    def key(sequence):
        return f"log/{sequence:020}"

    @classmethod
    def chain(cls, texts):
        """Returns the rows of a consistent log."""
        rows, digest = {}, bytes(32)
        for sequence, text in enumerate(texts, 1):
            digest = hashlib.sha256(digest + text.encode()).digest()
            rows[cls.key(sequence)] = digest.hex() + text
        return rows | {"head": json.dumps({"hash": digest.hex(), "sequence": len(texts)})}


class AuditCommands(SecurityTest):
    # For `AuditStorage`.
    settings = {1: {"FILESTORED_FAULTS": "on"}}

    def records(self, *options, **more):
        return [json.loads(line) for line in self.fscluster("audit", "--json", *options, **more).stdout.splitlines()]

    def test_records_are_listed_and_each_kind_of_tampering_is_detected(self):
        self.assertEqual(self.json("audit", "verify"), {"enabled": False, "verified": {"sequence": 0, "hash": "0" * 64}})
        self.fscluster("audit", "enable")
        eve, auditor = self.user("eve", "--password-stdin", input="hunter2\n"), self.user("auditor", "--role", "fs_audit")
        self.sql("create table t (id int)")
        self.fscluster("audit", env=eve, code=1)
        self.fscluster("audit", "disable", env=auditor, code=1)
        self.cluster.wait(lambda: self.records("--user", "eve", "--event", "denied"), "the denial is recorded")
        self.assertEqual([one["action"] for one in self.records("--event", "schema-change", env=auditor)], ["CREATE TABLE"])
        self.assertEqual({one["user"] for one in self.records("--user", "eve", "--since", "1h")}, {"eve"})
        self.assertEqual(self.records("--since", "2999-01-01T00:00:00Z"), [])
        self.assertEqual(self.records("--since", "2999-01-01 00:00:00+00"), [])
        listed = self.fscluster("audit").stdout
        self.assertIn('CREATE ROLE "eve"', listed)
        self.assertNotIn("SCRAM", listed)
        self.fscluster("audit", "checkpoint", "checkpoint.json", env=auditor)

        # Without new records, nothing but the test changes the log.
        self.fscluster("audit", "disable")
        storage = AuditStorage(self.cluster)
        self.cluster.wait(lambda: self.has_settled(storage), "all records are in the log", pause=0)
        self.fscluster("audit", "checkpoint", "checkpoint.json", env=auditor)
        checkpoint = (self.place / "checkpoint.json").read_text()
        original, key, last = storage.read(), storage.key, json.loads(checkpoint)["sequence"]
        texts = [original[key(sequence)][64:] for sequence in range(1, last + 1)]
        forged = [text.replace('"user":"', '"user":"x') for text in texts]
        others = {name: value for name, value in original.items() if not name.startswith("log/")}

        def without(sequence):
            return {name: value for name, value in original.items() if name != key(sequence)}

        for kind, sequence, needs_checkpoint, rows in (
                ("changed", 2, False, original | {key(2): original[key(2)][:64] + forged[1]}),
                ("removed", 3, False, without(3)),
                ("reordered", 2, False, original | {key(2): original[key(3)], key(3): original[key(2)]}),
                ("truncated", last, False, without(last)),
                ("truncated", last - 1, True, others | storage.chain(texts[:-2])),
                ("rewritten", last, True, others | storage.chain(texts[:1] + forged[1:]))):
            with self.subTest(kind=kind, sequence=sequence):
                storage.replace(rows)
                found = self.json("audit", "verify", "--checkpoint", "checkpoint.json", env=auditor, code=3)["tampering"]
                self.assertEqual((found["kind"], found["sequence"]), (kind, sequence))
                self.fscluster("audit", "verify", code=0 if needs_checkpoint else 3)
                self.fscluster("audit", "checkpoint", "checkpoint.json", code=3)
                self.assertEqual((self.place / "checkpoint.json").read_text(), checkpoint)
        skipped = [f"--skip={check}" for check in CHECKS if check != "audit"]
        report = self.json("compliance", *skipped, "--checkpoint", "checkpoint.json", code=3)
        self.assertEqual([one["rule"] for one in report["findings"]], ["audit-disabled", "audit-tampered"])
        storage.replace(original)
        self.assertIn("is intact", self.fscluster("audit", "verify", "--checkpoint", "checkpoint.json").stdout)

    def has_settled(self, storage):
        """Returns whether the log stays unchanged for longer than nodes keep their records."""
        self.records()
        before = storage.read()
        time.sleep(4)
        self.records()
        return storage.read() == before


class Compliance(SecurityTest):
    def findings(self, check, *options, **more):
        skipped = [f"--skip={other}" for other in CHECKS if other != check]
        done = self.fscluster("compliance", "--json", *skipped, *options, code=None, **more)
        self.assertIn(done.returncode, (0, 3), done.stderr)
        report = json.loads(done.stdout)
        self.assertEqual((done.returncode, report["passed"]), (3, []) if report["findings"] else (0, [check]))
        return report["findings"]

    def rules(self, check, *options, **more):
        return [one["rule"] for one in self.findings(check, *options, **more)]

    def fix(self, check, *options):
        """Runs the command that each finding recommends, after which the check must pass."""
        for finding in self.findings(check, *options):
            self.fscluster(*shlex.split(re.search("`fscluster (.*?)`", finding["fix"])[1]))
        self.assertEqual(self.findings(check, *options), [])

    def restart(self, node, **settings):
        self.cluster.stop(node)
        self.cluster.settings[node] = self.cluster.settings.get(node, {}) | settings
        self.cluster.start(node)
        self.cluster.wait_ready(node)

    def test_a_cluster_without_tls(self):
        self.assertEqual(self.rules("tls"), [])
        plain = {"FS_DIRECTORY": str(self.place / "plain")}
        self.fscluster("init", "plain", "--insecure", f"--node=127.0.0.1:{free_ports(1)[0]}")
        self.addCleanup(self.fscluster, "stop", "--force", env=plain)
        self.fscluster("start", env=plain)
        self.assertEqual(self.rules("tls", env=plain), ["no-tls"])

    def test_fault_injection_and_a_node_that_is_down(self):
        self.restart(3, FILESTORED_FAULTS="on")
        self.assertEqual([one["problem"] for one in self.findings("faults")], ["n3 accepts injected faults"])
        self.cluster.stop(3)
        self.assertEqual(self.rules("faults"), ["not-checked"])
        self.cluster.settings[3].pop("FILESTORED_FAULTS")
        self.cluster.start(3)
        self.cluster.wait_ready()
        self.assertEqual(self.rules("faults"), [])

    def test_encryption(self):
        self.assertEqual(self.rules("encryption"), ["not-encrypted"] * 3)
        key = self.place / "master.key"
        key.touch(0o600)
        key.write_text(secrets.token_hex(32) + "\n")
        for node in (1, 2):
            self.restart(node, FILESTORED_ENCRYPTION_KEY_FILE=str(key))
        self.cluster.stop(3)
        self.cluster.settings[3] = {"FILESTORED_ENCRYPTION_KEY_FILE": str(key), "FILESTORED_FAULTS": "on"}
        self.cluster.start(3)
        # A directory in the place of its temporary file keeps the node from recording the end of its re-encryption.
        keys = pathlib.Path(self.cluster.path, "n3/data/keys")
        obstacle = keys.with_suffix(".new")
        self.cluster.wait(lambda: keys.exists() and obstacle.mkdir() is None, "n3 has a data key", pause=0.001)
        self.await_encryption(["plaintext-left"])
        obstacle.rmdir()
        self.await_encryption([])
        self.assertEqual(self.cluster.call("PUT", "/v1/faults", {"disk_delay": "2000ms"}, node=3).status, 204)
        self.assertEqual(self.cluster.call("POST", "/v1/encryption/rotate", node=3).status, 200)
        self.await_encryption(["old-keys-in-use"])
        self.restart(3, FILESTORED_FAULTS="off")
        self.await_encryption([])
        self.await_encryption(["old-key"] * 3, "--max-key-age", "1s")

    def await_encryption(self, rules, *options):
        self.cluster.wait(lambda: self.rules("encryption", *options) == rules, f"the findings are {rules}", seconds=180, pause=1)

    def test_certificates(self):
        self.assertEqual(self.rules("certificates"), [])
        self.cluster.wait(
            lambda: self.rules("certificates", "--max-certificate-age", "1s") == ["old-certificate"] * 3, "they are old", pause=1)
        self.fscluster("certs", "renew", "n2", "--expires", "10d")
        self.assertEqual(self.rules("certificates"), ["certificate-expiring"])
        self.fix("certificates")

    def test_the_audit_log(self):
        self.addCleanup(self.fscluster, "audit", "disable")
        self.assertEqual(self.rules("audit"), ["audit-disabled"])
        self.fix("audit")

    def test_broad_roles(self):
        self.fscluster("roles", "create", "loaders", "--role", "pg_write_all_data")
        for name, *options in (("a", "--superuser"), ("b's", "--createrole"), ("c", "--role", "loaders"), ("d",)):
            self.fscluster("users", "create", name, *options)
        self.assertEqual(self.rules("roles"), ["superuser", "createrole", "writes-all-data"])
        self.assertEqual(self.rules("roles", "--administrator", "a"), ["createrole", "writes-all-data"])
        self.fix("roles")

    def test_grants_to_public(self):
        self.fscluster("tables", "create", "native", "id:int64", "--key", "id")
        self.sql("create database other")
        self.sql("""create table "it's" (id serial)""", "other")
        self.assertEqual(self.rules("grants"), [])
        self.fscluster("grant", "delete", "--table", "native", "--to", "public")
        for options in (("select", "--all-tables"), ("usage", "--all-sequences"), ("create", "--schema", "public"), ("create",)):
            self.fscluster("grant", *options, "--database", "other", "--to", "public")
        self.assertEqual(self.rules("grants"), ["public-grant"] * 5)
        self.fix("grants")

    def test_tokens(self):
        monitor = self.user("monitor", "--role", "pg_monitor")
        for lifetime in ("90d", "91d"):
            self.fscluster("token", "--online", "--user", "monitor", "--expires", lifetime)
        self.assertEqual(self.rules("tokens"), ["long-lived-token"])
        self.assertEqual(self.rules("tokens", env=monitor), ["not-checked"])
        self.fix("tokens")

    def test_backups(self):
        backups = self.place / "backups"
        backups.mkdir()
        self.assertEqual(self.rules("backup"), ["not-checked"])
        self.assertEqual(self.rules("backup", "--backup", "backups"), ["no-backup"])
        self.sql("create table saved as select 1 as id")
        self.fix("backup", "--backup", "backups")
        self.cluster.wait(
            lambda: self.rules("backup", "--backup", "backups", "--max-backup-age", "1s") == ["old-backup"], "it is old", pause=1)
        next(backups.glob("*.data")).unlink()
        self.assertEqual(self.rules("backup", "--backup", "backups"), ["damaged-backup"])
        shown = self.fscluster("compliance", "--backup", "backups", code=3).stdout
        self.assertRegex(shown, r"(?m)^backup \(damaged-backup\): .*\n  Fix: Run `fscluster backup create ")
