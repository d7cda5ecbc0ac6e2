"""Objects with regular expressions that were built at cluster version 3 keep PCRE2 until they are converted (Docs/Operating/Upgrading.md)."""

import json
import os
import re
import subprocess
import unittest
import unittest.mock

from psycopg import errors

import postgres
from cluster import FSCLUSTER
from test_upgrade import OLD, Case, ClusterAtVersion3

# Only PCRE2 takes １２ for digits, only the current regular expressions take किताब for a word, and only they prefer `ab` to `a`.
SCHEMA = r"""
    create function is_word(s text) returns boolean immutable language plpgsql as 'begin return (select s ~ ''^\w+$''); end';
    create domain digits as text constraint only_digits check (value ~ '^\d+$');
    create table words (id int primary key, s text, n digits, code text constraint numeric_code check (code ~ '^\d+$'),
                        head text generated always as (substring(s from 'a|ab')) stored);
    create index numbers on words (id) where s ~ '^\d+$';
    create unique index heads on words (substring(s from 'a|ab'));
    create index by_function on words (is_word(s));
    insert into words values (1, '12', '1', '1'), (2, '１２', '１', '１'), (3, 'किताब', null, null), (4, 'ab', null, null);
    create table parts (s text) partition by list ((s ~ '^\d+$'));
    create table numeric_parts partition of parts for values in (true);
    create table other_parts partition of parts default;
    insert into parts values ('１２'), ('a')"""
OBJECTS = ["check constraint public.words.numeric_code", "domain constraint public.digits.only_digits", "generated column public.words.head",
           "index public.by_function", "index public.heads", "index public.numbers", "partition key public.parts"]
# Each condition, the index that can serve it, and the rows that it selects from cluster version 4 on.
CONDITIONS = [(r"s ~ '^\d+$'", "numbers", [1]), ("substring(s from 'a|ab') = 'ab'", "heads", [4]), ("is_word(s) = true and id <> 2", "by_function", [1, 3, 4])]


class Upgrading(Case):
    def finalize_and_convert(self, site):
        self.assertEqual(self.execute(site, 2, r"select id from words where s ~ '^\d+$' order by 1"), [(1,), (2,)])
        self.assertEqual(self.findings(site), [], "nothing can be converted yet")
        session = self.enterContext(postgres.connect(site.cluster, 2))
        constant = r"select '１２' ~ '^\d+$', is_word('किताब')"
        with session.transaction():
            self.assertEqual(session.execute(constant, prepare=True).fetchone(), (True, False))
            self.fscluster(0, "upgrade", "finalize", "--yes", site=site, release=OLD)
            site.wait(lambda: site.metrics("cluster_version") == [12], "all nodes know the version")
            self.assertEqual(session.execute(constant, prepare=True).fetchone(), (True, False), "a transaction keeps its version")
        self.assertEqual(session.execute(constant, prepare=True).fetchone(), (False, True))

        session.execute("set enable_seqscan = off")
        self.assert_answers(site, session, uses_indexes=False)
        self.assertRaises(errors.UniqueViolation, session.execute, "insert into words values (5, 'a')")
        self.assertEqual(session.execute("insert into words values (5, 'a') on conflict (substring(s from 'a|ab')) do nothing").rowcount, 0)
        session.execute("delete from words where id > 1")
        session.execute("insert into words values (2, '１２', '１', '１'), (3, 'किताब', null, null), (4, 'ab', null, null)")
        self.assertEqual(session.execute("select head from words where id = 4").fetchone(), ("a",))
        self.assert_answers(site, session, uses_indexes=False)

        findings = self.findings(site)
        self.assertEqual(sorted(re.match("The (.*) in the database", finding["cause"])[1] for finding in findings), OBJECTS)
        self.assertRaises(errors.CheckViolation, session.execute, "reindex table parts")
        session.execute("update words set n = null, code = null; delete from numeric_parts")
        for finding in findings:
            session.execute(re.search("`(.*)`", finding["remedy"])[1])
        session.execute("insert into parts values ('１２')")
        self.assertEqual(self.findings(site), [])
        self.assert_answers(site, session, uses_indexes=True)
        self.assertEqual(session.execute("select head from words where id = 4").fetchone(), ("ab",))
        session.execute("insert into words values (5, 'a')")
        for column in ("n", "code"):
            self.assertRaises(errors.CheckViolation, session.execute, f"update words set {column} = '１'")

    def assert_answers(self, site, session, uses_indexes):
        for condition, index, ids in CONDITIONS:
            query = f"select id from words where {condition}"
            self.assertEqual(sorted(id for id, in session.execute(query)), ids, condition)
            self.assertEqual(any(f"using {index} " in line for line, in session.execute(f"explain {query}")), uses_indexes, condition)
        self.assertEqual(session.execute(r"select count(*) from parts where not s ~ '^\d+$'").fetchone(), (2,))
        self.assertEqual(json.loads(self.fscluster(0, "check", "--json", site=site, release=OLD))["problems"], [])

    def findings(self, site):
        done = subprocess.run([FSCLUSTER, "doctor", "--json", "--directory", site.cluster.path], capture_output=True, text=True, timeout=120)
        return [finding for finding in json.loads(done.stdout)["findings"] if finding["kind"] == "old-patterns"]


class OldPatterns(Upgrading):
    def test_objects_of_cluster_version_3_stay_right_and_can_be_converted(self):
        with unittest.mock.patch("client.Cluster", ClusterAtVersion3):
            site = self.site()
        site.wait(lambda: self.status(site)["cluster_version"] == 3, "the version is recorded")
        self.execute(site, 1, SCHEMA)
        self.assert_calls_of_pcre2_are_bounded(site)
        self.finalize_and_convert(site)

    def assert_calls_of_pcre2_are_bounded(self, site):
        """No input here is slow: each only reaches a limit."""
        items = "'[' || (select string_agg(chr(19968 + 2 * g), '') from generate_series(1, 3000) g) || ']'"
        # The pattern is invalid, and so never reaches the library.
        unclosed = "repeat('[a-' || chr(1000000) || ']', 40) || '('"
        with postgres.connect(site.cluster, 1) as session:
            self.assertEqual(session.execute(f"select repeat('a', 100000) ~ ({items})").fetchone(), (False,))
            for expression, message in ((f"repeat('a', 1000000) ~ ({items})", "too many items"), (f"'a' ~ ({unclosed})", "not balanced"),
                                        (f"'a' ~* ({unclosed})", "too complex")):
                self.assertRaisesRegex(errors.InvalidRegularExpression, message, session.execute, f"select {expression}")


@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class OldPatternsFromPreviousRelease(Upgrading):
    def test_objects_of_release_1_2_stay_right_also_after_a_restore_and_can_be_converted(self):
        with self.previous_release():
            site = self.site()
            self.execute(site, 1, SCHEMA)
            backup = f"{site.cluster.directory}/backup"
            self.fscluster(0, "backup", "create", backup, site=site, release=OLD)
        self.restart(site, OLD)
        self.finalize_and_convert(site)
        site.cluster.kill_all()

        restored = self.site()
        self.fscluster(0, "restore", backup, site=restored, release=OLD)
        with postgres.connect(restored.cluster, 1) as session:
            session.execute("set enable_seqscan = off")
            self.assert_answers(restored, session, uses_indexes=False)
        self.assertEqual(len(self.findings(restored)), len(OBJECTS))
