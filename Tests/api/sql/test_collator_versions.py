"""Tests a node whose ICU has changed. A preloaded library gives each collator another version and other keys."""

import subprocess
import unittest

import psycopg

import postgres
from cluster import Cluster, free_ports

OTHER_ICU = """
#include <string.h>
#include <unicode/ucol.h>

void ucol_getVersion(const UCollator *collator, UVersionInfo version) { memset(version, 1, U_MAX_VERSION_LENGTH); }

int32_t ucol_getSortKey(const UCollator *collator, const UChar *text, int32_t length, uint8_t *key, int32_t capacity) {
  for (int i = 0; i <= length && i < capacity; i++) key[i] = i < length ? 255 - text[i] : 0;
  return length + 1;
}
"""


class CollatorVersions(unittest.TestCase):
    def start(self, cluster):
        cluster.start(1)
        cluster.wait_ready(1)
        return self.enterContext(postgres.connect(cluster))

    def test_indexes_of_another_version_are_refused_until_they_are_rebuilt(self):
        cluster = Cluster(ports=free_ports(1))
        self.addCleanup(cluster.destroy, keep=False)
        connection = self.start(cluster)
        for table, constraint in ("keyed", "primary key"), ("indexed", "unique"):
            connection.execute(f"""create table {table} (w text collate "en_US" {constraint}); insert into {table} values ('a'), ('b')""")
        connection.execute("create table child (w text references keyed)")
        computed = {"partial": "(n) where w < 'b'", "compared": "((w < 'b'))", "mapped": "(length(upper(w)))",
                    "matched": "(n) where w ilike any ('{a}')", "inverted": "using gin ((array[lower(w)]))"}
        computed.update({f"{table}_online": index for table, index in computed.items()})
        for table, index in {**computed, "bytewise": "(length(w)) where w <> ''"}.items():
            connection.execute(f"""create table {table} (n int, w text collate "en-x-icu"); create index on {table} {index};
                                   insert into {table} values (1, 'a'), (1, 'c')""")
        connection.close()
        cluster.stop(1)

        library = f"{cluster.directory}/other.so"
        subprocess.run(["clang", "-shared", "-fPIC", "-xc", "-", "-o", library], input=OTHER_ICU, text=True, check=True)
        cluster.settings[1] = {"LD_PRELOAD": library}
        connection = self.start(cluster)
        refused = psycopg.errors.ObjectNotInPrerequisiteState
        self.assertRaises(refused, connection.execute, "insert into child values ('a')")
        for table, remedy in ("keyed", "reindex table keyed"), ("indexed", "reindex index concurrently indexed_w_key"):
            for statement in f"select * from {table} where w = 'a'", f"insert into {table} values ('a')", f"delete from {table}":
                with self.assertRaisesRegex(refused, f"(?s)this node has 1.1.1.1.*REINDEX TABLE {table}", msg=statement):
                    connection.execute(statement)
            self.assertCountEqual(connection.execute(f"table {table}").fetchall(), [("a",), ("b",)])
            connection.execute(remedy)
            self.assertEqual(connection.execute(f"select w from {table} where w < 'a'").fetchall(), [("b",)])
            self.assertRaises(psycopg.errors.UniqueViolation, connection.execute, f"insert into {table} values ('a')")
        connection.execute("insert into child values ('a')")

        connection.execute("insert into bytewise values (2, 'b')")
        search = "select w from partial where n = 1 and w < 'b'"
        self.assertRaises(refused, connection.execute, search)
        for table in computed:
            connection.execute(f"alter table {table} alter n type int")
            self.assertRaises(refused, connection.execute, f"insert into {table} values (2, 'b')")
            connection.execute(f"reindex table {'concurrently' if table.endswith('_online') else ''} {table}")
            connection.execute(f"insert into {table} values (2, 'b')")
        self.assertEqual(connection.execute(search).fetchall(), [("c",)])
