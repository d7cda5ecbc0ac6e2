"""Rows and indexes in the formats of release 1.2.0, whose two programs are in the directory FS_PREVIOUS_RELEASE.

PostgreSQL is the model: it runs the same statements, and each table and each index must then give the same answers in both.
"""

import json
import os
import pathlib
import unittest
import unittest.mock

import psycopg

import marks
import postgres
from client import NODES, Database
from postgres_server import PostgresServer
from test_backup import key_file
from test_upgrade import OLD, Case

# `prose` compresses to about a tenth. `noise` is hexadecimal, and does not compress once it has been decoded.
FUNCTIONS = """
    create type mood as enum ('sad', 'calm', 'glad');
    create function noise(seed bigint, bytes int) returns text immutable
        return (select left(string_agg(md5(seed || '.' || g), '' order by g), bytes) from generate_series(0, bytes / 32) g);
    create function prose(seed bigint, bytes int) returns text immutable
        return (select left(string_agg(format('Line %s of message %s says what the line before it has said. ', g, seed), '' order by g), bytes)
                from generate_series(0, bytes / 50) g);
    create function size_of(n bigint) returns int immutable
        return (array[10, 1900, 2100, 3000, 4000, 4200, 8000, 16400, 20000, 40000, 65000, 66000, 300000])[1 + n % 13]"""
TABLES = """
    create table kinds (
        id int primary key, small int2, big int8, amount numeric, ratio float8, single float4, label text, code char(6), token uuid, day date,
        stamp timestamptz, span interval, flag bool, bytes bytea, tags int[], doc jsonb, words tsvector, during int4range, address inet, mood mood);
    create table pairs (name text, n int, note text, primary key (name, n));
    create table keyless (n int, note text);
    create table mails (id int primary key, views int, body text, doc jsonb, attachment bytea);
    create table letters (id int primary key, body text);
    create table serials (id int primary key, serial text);
    create table events (id int primary key, kind text, payload text) partition by range (id);
    create table early_events partition of events for values from (minvalue) to (15);
    create table late_events partition of events default"""
HASHED = "create table hashed (id int primary key, label text, body text)"
TYPED = "create table typed (k bigint primary key, v bigint not null, padding text)"

# For each table, the number of rows in one generation, and their values. Equal keys have different forms, such as 1.0 and 1.00, or 0 and -0.
ROWS = {
    "kinds": (600, r"""
        n, nullif(n % 200 - 100, 0), (n - 300) * 10000000019, round((n % 50) / 4.0, n % 4), case n % 40 when 0 then '-0' when 1 then '0' when 2 then 'NaN'
        else n::float8 / 8 end, (n % 90) / 4.0, case when n % 11 > 0 then (array['a', 'B', 'é', ''])[1 + n % 4] || n % 170 end, 'c' || n % 30,
        md5(n::text)::uuid, date '1999-12-01' + n, timestamptz '2020-01-01 00:00+00' + n * interval '61.5 minutes',
        case n % 2 when 0 then n % 9 * interval '1 day' else n % 9 * interval '24 hours' end, n % 3 = 0,
        decode('0001ff' || lpad(to_hex(n % 256), 2, '0'), 'hex'),
        array[n % 7, n % 13], jsonb_build_object('n', n % 20, 'tag', 't' || n % 3), ('w' || n % 17 || ' all')::tsvector, int4range(3 * n, 3 * n + 2),
        ('10.0.' || n % 5 || '.' || n % 250)::inet, (array['sad', 'calm', 'glad']::mood[])[1 + n % 3]"""),
    "pairs": (300, "'name ' || n % 40, n, 'note ' || n % 25"),
    "keyless": (300, "n % 100, case when n % 50 = 0 then prose(n, 5000) else 'note' end"),
    "mails": (26, """n, n % 5, prose(n, size_of(n)), jsonb_build_object('id', n, 'text', prose(n, size_of(n + 4) / 2)),
        case when n % 2 = 0 then decode(noise(n, size_of(n + 7) / 2 * 2), 'hex') end"""),
    "letters": (40, "n, prose(n, 3000 + 200 * (n % 40))"),
    "serials": (3000, "n, 'serial number ' || lpad(n::text, 40, '0')"),
    "events": (26, "n, 'kind ' || n % 4, prose(n, size_of(n))"),
    "hashed": (100, "n, 'label ' || n % 10, case when n % 10 = 0 then prose(n, size_of(n)) end"),
    "typed": (100, "n, n % 10, case when n % 10 = 0 then prose(n, size_of(n)) end"),
}
# For each index, its definition, and a query that reads it. Most queries need nothing but the index.
INDEXES = {
    "by_small": ("index {} on kinds (small desc nulls last)", "select small, id from kinds where small < 50"),
    "by_big": ("unique index {} on kinds (big)", "select big, id from kinds where big < 3000000000000"),
    "by_amount": ("index {} on kinds (amount)", "select amount, id from kinds where amount > 1"),
    "by_floats": ("index {} on kinds (ratio, single)", "select ratio, single, id from kinds where ratio >= 0"),
    "by_label": ("index {} on kinds (label) include (day)", "select label, day, id from kinds where label >= ''"),
    "by_collated": ('index {} on kinds (label collate "en-x-icu")', """select label, id from kinds where label collate "en-x-icu" > 'b'"""),
    "by_code": ("index {} on kinds (code, flag)", "select code, flag, id from kinds where code > 'c2'"),
    "by_token": ("unique index {} on kinds (token)", "select token, id from kinds where token > '40000000-0000-0000-0000-000000000000'"),
    "by_times": ("index {} on kinds (day, stamp desc)", "select day, stamp, id from kinds where day > '2000-02-01'"),
    "by_span": ("index {} on kinds (span)", "select span, id from kinds where span > '2 days'"),
    "by_bytes": ("index {} on kinds (bytes)", r"select bytes, id from kinds where bytes > '\x0001ff00'"),
    "by_others": ("index {} on kinds (mood, address)", "select mood, address, id from kinds where mood > 'sad'"),
    "by_expression": ("index {} on kinds ((id % 97)) where flag", "select id, label from kinds where id % 97 = 6 and flag"),
    "by_hash": ("index {} on kinds using hash (single)", "select id, label from kinds where single = 2.5::float4"),
    "by_tags": ("index {} on kinds using gin (tags)", "select id from kinds where tags @> '{3}'"),
    "by_doc": ("index {} on kinds using gin (doc)", """select id from kinds where doc @> '{"n": 7}'"""),
    "by_words": ("index {} on kinds using gin (words)", "select id from kinds where words @@ 'w5'::tsquery"),
    "by_during": ("index {} on kinds using gist (during)", "select id from kinds where during && int4range(100, 2000)"),
    "by_stamp": ("index {} on kinds using brin (stamp)", "select id from kinds where stamp < '2020-01-09 00:00+00'"),
    "by_note": ("index {} on pairs (note desc)", "select note, name, n from pairs where note > 'note 2'"),
    "by_n": ("index {} on keyless (n)", "select n, md5(note) from keyless where n < 60"),
    "by_views": ("index {} on mails (views)", "select views, id, md5(body) from mails where views > 1"),
    "by_length": ("index {} on mails (length(body))", "select id from mails where length(body) > 4100"),
    "by_serial": ("index {} on serials (serial)", "select serial, id from serials where serial > 'serial number ' || lpad('2500', 40, '0')"),
    "by_kind": ("index {} on events (kind)", "select kind, id from events where kind > 'kind 0'"),
    "by_hashed_label": ("index {} on hashed (label)", "select label, id from hashed where label > 'label 3'"),
    "by_v": ("index {} on typed (v)", "select v, k from typed where v > 2"),
}
# The plan of a partitioned table names the indexes of the partitions.
NAMES_IN_PLANS = {"by_kind": "early_events_kind_idx"}
# Each takes the number of its generation.
CHANGES = (
    "update kinds set small = -small, amount = amount * 1.0, ratio = -ratio, label = label || '+', tags = tags || 3, span = span * 2 where id % 7 = {}",
    "update kinds set id = -id where id % 31 = {} and id > 0",
    "delete from kinds where id % 23 = {}",
    "update pairs set name = name || '!', note = 'note 3' where n % 9 = {}",
    "update keyless set n = n + 1 where n % 10 = {}",
    "delete from keyless where n % 17 = {}",
    "update mails set views = views + 1 where id % 2 = {} % 2",
    "update mails set body = prose(id + 1000, size_of(id + {})) where id % 3 = 0 and id > 0",
    "update mails set id = -id, doc = doc || '{{\"moved\": true}}' where id % 11 = {} and id > 0",
    "delete from mails where id % 12 = {}",
    "update events set id = -id, kind = 'kind moved' where id % 6 = {} and id > 0",
    "update hashed set label = 'label 9', body = body || '.' where id % 4 = {} % 4",
    "update typed set v = v + 1, padding = padding || '.' where k % 4 = {} % 4",
    "delete from typed where k % 19 = {}",
)
# The tables and indexes that are split, each with a key.
SPLITS = {"kinds": "300", "mails": "10", "by_big": "0", "by_note": "note%202", "typed": "50"}


def answers(session):
    """Returns the rows of all tables, and of the query of each index, as sorted text. Long rows are given by their digests."""
    session.execute("set timezone = 'UTC'")
    queries = {table: f"table {table}" for table in ROWS} | {name: query for name, (_, query) in INDEXES.items()}
    text = "case when length(r::text) > 500 then left(r::text, 40) || md5(r::text) else r::text end"
    return {name: sorted(row for row, in session.execute(f"select {text} from ({query}) r")) for name, query in queries.items()}


@marks.full
@marks.observes("plans", "storage")
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class StorageFromPreviousRelease(Case):
    """Nodes 1 and 2 of the old cluster encrypt their data, and node 3 does not."""

    def setUp(self):
        server = PostgresServer(self.addCleanup, settings={"fsync": False, "jit": False})
        server.start()
        self.model = self.enterContext(psycopg.connect(server.connection_string(), autocommit=True))
        self.generation = 0
        self.keys = {node: key_file(server.directory / f"n{node}.key") for node in (1, 2)}
        self.enterContext(unittest.mock.patch.dict(os.environ, FS_BACKUP_KEY_FILE=key_file(server.directory / "backup.key")))
        with self.previous_release():
            self.old = Database(self.addCleanup, {node: self.settings(node) for node in NODES})

    def settings(self, node):
        return {"FILESTORED_ENCRYPTION_KEY_FILE": self.keys[node]} if node in self.keys else {}

    def command(self, *arguments, site=None):
        return self.fscluster(0, *arguments, site=site or self.old, release=OLD)

    def both(self, statement):
        self.model.execute(statement)
        self.execute(self.old, 1, statement)

    def create_tables(self):
        self.both(FUNCTIONS)
        self.both(TABLES)
        self.model.execute(f"{HASHED}; {TYPED}")
        self.execute(self.old, 1, HASHED + " with (partition = 'hash')")
        self.old.create("typed")

    def create_indexes(self, names):
        for name in names:
            self.both("create " + INDEXES[name][0].format(name))

    def write(self):
        """Adds a generation of rows, and then changes some rows of all generations."""
        for table, (count, values) in ROWS.items():
            self.both(f"insert into {table} select {values} from generate_series({self.generation * count + 1}, {(self.generation + 1) * count}) n")
        self.generation += 1
        for change in CHANGES:
            self.both(change.format(self.generation))

    def reload(self, table):
        """Empties a table, and loads its rows in the same transaction."""
        with self.model.cursor().copy(f"copy (table {table}) to stdout") as source:
            data = b"".join(source)
        with postgres.connect(self.old.cluster) as session, session.transaction():
            session.execute(f"truncate {table}")
            with session.cursor().copy(f"copy {table} from stdin") as target:
                target.write(data)

    def assert_equal(self, step, site=None, expected=None):
        """Compares a cluster with the model, or with its earlier answers."""
        site, expected = site or self.old, expected or answers(self.model)
        with postgres.connect(site.cluster, 1 + self.generation % 3) as session:
            session.execute("set enable_seqscan = off")
            found = answers(session)
            for name, (_, query) in INDEXES.items():
                plan = "\n".join(line for line, in session.execute(f"explain {query}"))
                self.assertIn(NAMES_IN_PLANS.get(name, name), plan, step)
        for name, rows in expected.items():
            self.assertTrue(rows, f"{step}: {name} has no rows")
            self.assertEqual(found[name], rows, f"{step}: {name}")

    def assert_intact(self, step, site=None, expected=None):
        self.assert_equal(step, site, expected)
        result = json.loads(self.command("check", "--json", site=site))
        self.assertEqual((result["problems"], result["notes"]), ([], []), step)
        self.assertGreaterEqual(result["totals"]["indexes"], len(INDEXES), step)

    def stop_all(self):
        for node in NODES:
            self.old.cluster.stop(node)

    def start_all(self):
        self.old.cluster.start()
        self.old.cluster.wait_ready()
        self.execute(self.old, 1, "select 1")

    def verify_files(self):
        for node in NODES:
            key = ["--encryption-key-file", self.keys[node]] if node in self.keys else []
            self.fscluster(0, "verify", "--data", f"{self.old.cluster.path}/n{node}/data", *key, release=OLD)

    def checkpoints(self):
        return [pathlib.Path(self.old.cluster.log_path(node)).read_text().count("checkpoint finished") for node in NODES]

    def split(self):
        for name, key in SPLITS.items():
            if self.old.shards(name)[0].get("colocation"):
                self.command("detach", name)
            self.command("split", name, "--at", key)
            self.assertEqual(len(self.old.shards(name)), 2, name)

    def restore(self, backups, expected, step):
        """Restores into a new cluster, which stores plaintext."""
        site = self.site()
        self.command("restore", backups, site=site)
        self.assertEqual(self.status(site)["cluster_version"], 4)
        self.assert_intact(step, site, expected)
        site.cluster.kill_all()

    def convert(self):
        """Follows the advice of `fscluster sizes`, which must then have no more. After that, it rebuilds all the rest."""
        before, rebuilds = self.sizes()
        advised = {one.get("command", one["statement"]): one for one in rebuilds}
        self.assertLessEqual({"fscluster rewrite public.letters", "REINDEX INDEX CONCURRENTLY public.by_serial"}, advised.keys())
        for one in rebuilds:
            self.execute(self.old, 1, one["statement"])
        self.assert_intact("converted as advised")
        self.old.cluster.wait(lambda: not self.sizes()[1], "no further rebuild is advised", pause=1)
        after, _ = self.sizes()
        for name in ("letters", "by_serial"):
            saved = before[name]["bytes"] - after[name]["bytes"]
            self.assertTrue(before[name]["saving"] / 3 < saved < before[name]["saving"] * 3, (before[name], after[name]))
        for table in ROWS:
            self.command("rewrite", table)

    def sizes(self):
        report = json.loads(self.command("sizes", "--json"))
        return {one["name"]: one for one in report["relations"]}, report["rebuilds"]

    def test_old_data_is_read_updated_split_backed_up_restored_and_converted(self):
        old_backup, chain = (f"{self.old.cluster.directory}/{name}" for name in ("old-backup", "chain"))
        with self.previous_release():
            self.create_tables()
            # Some indexes are filled by the writes, and the others by a build.
            self.create_indexes(list(INDEXES)[::2])
            self.write()
            self.create_indexes(list(INDEXES)[1::2])
            at_old_backup = answers(self.model)
            for place in (old_backup, chain):
                self.command("backup", "create", place, "--incremental")
            self.assert_equal("written")
            self.stop_all()
        self.start_all()
        self.assertIn("cluster version 4", self.command("upgrade", "finalize", "--yes"))
        self.assert_intact("read")

        self.write()
        self.assert_intact("updated")
        self.split()
        self.assert_intact("split")
        self.restore(old_backup, at_old_backup, "the backup of 1.2.0 is restored")

        # The chain gets changes of old indexes, and then whole new tables.
        self.command("backup", "create", chain, "--incremental")
        self.convert()
        self.assert_intact("converted")
        self.write()
        self.assert_intact("updated after the conversion")
        self.command("backup", "create", chain, "--incremental")
        self.old.cluster.wait_equal(1)
        self.stop_all()
        self.verify_files()
        self.restore(chain, answers(self.model), "the chain of both releases is restored")

    def test_the_previous_release_reads_all_that_is_written_before_finalizing(self):
        backups = f"{self.old.cluster.directory}/backups"
        with self.previous_release():
            self.create_tables()
            self.create_indexes(list(INDEXES)[::2])
            self.write()
            self.stop_all()

        self.start_all()
        self.write()
        self.create_indexes(list(INDEXES)[1::2])
        self.execute(self.old, 1, "reindex index concurrently by_amount")
        self.execute(self.old, 1, "reindex table pairs")
        self.both("alter table hashed alter id type bigint")
        for table in ("kinds", "mails"):
            self.reload(table)
        self.both("analyze")
        # A detach makes each node take a checkpoint.
        earlier = self.checkpoints()
        self.split()
        self.old.wait(lambda: all(now > before for now, before in zip(self.checkpoints(), earlier)), "all nodes have a new checkpoint")
        self.assert_intact("written at version 3")
        sizes, rebuilds = self.sizes()
        self.assertEqual((sizes["letters"]["bytes"] > 0, sizes["letters"].get("saving"), rebuilds), (True, None, []))
        self.assertEqual(self.status(self.old)["cluster_version"], 3)

        # The nodes are killed, so the previous release has to replay these writes from the log.
        self.write()
        self.reload("events")
        self.execute(self.old, 1, "reindex table keyless")
        self.command("backup", "create", backups)
        self.old.cluster.wait_equal(1)
        self.old.cluster.kill_all()

        with self.previous_release():
            self.verify_files()
            self.start_all()
            self.assert_equal("rolled back")
            self.fscluster(0, "backup", "verify", backups, release=OLD)
            self.write()
            self.assert_equal("updated after the rollback")
            self.old.cluster.wait_equal(1)
            self.stop_all()
        self.start_all()
        self.assert_intact("upgraded again")
