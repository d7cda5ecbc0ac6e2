"""Compares regular expressions with PostgreSQL's: generated patterns, the character classes, and large input."""

import platform
import unittest

import marks
import pattern_forms
import postgres
import reference
import seeds
from client import Database
from connection import Connection

COLLATIONS = ['"C.utf8"', '"default"', '"und-x-icu"', '"C"']
# The whole matches, their captures, a search that starts inside the text, and the operator, which needs no captures.
OUTCOMES = r"""
    select regexp_replace(t, p, '<\&>', f || 'g'), array(select m::text from regexp_matches(t, p, f || 'g') m),
      regexp_instr(t, p, 2, 1, 0, f), regexp_like(t, p, f) from (select {text} collate {collation} t, {pattern} p, {flags} f) s"""
CHARACTERS = "(select c, chr(c) collate {} s from generate_series(1, 1114111) c where c not between 55296 and 57343 and {}) s"


def quoted(text):
    return "'" + text.replace("'", "''") + "'::text"


class Patterns(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.ours = Connection(postgres.connection_string(Database(cls.addClassCleanup).cluster))
        cls.theirs = Connection(reference.start(cls.addClassCleanup))

    def difference(self, query):
        """Returns the two outcomes if they differ."""
        ours, theirs = (result.state or result.rows for result in (self.ours.run(query), self.theirs.run(query)))
        return None if ours == theirs else f"{query}\n  FileStore:  {ours!s:.300}\n  PostgreSQL: {theirs!s:.300}"

    def compare(self, queries):
        differences = sorted(filter(None, map(self.difference, queries)), key=len)
        self.assertEqual(len(differences), 0, "\n" + "\n".join(differences[:5]))

    def compare_generated(self, start, stop):
        def query(seed):
            pattern, flags, text = map(quoted, pattern_forms.case(seed))
            return OUTCOMES.format(text=text, collation=COLLATIONS[seed % 4], pattern=pattern, flags=flags)

        self.compare(map(query, seeds.seeds(start, stop)))

    def test_generated_patterns(self):
        self.compare_generated(0, 3_000)

    @marks.full
    def test_many_generated_patterns(self):
        self.compare_generated(3_000, 103_000)

    def compare_classes(self, condition):
        icu = self.theirs.require("select collversion from pg_collation where collname = 'und-x-icu'").rows
        if platform.libc_ver() != ("glibc", "2.36") or icu != (("153.120",),):
            self.skipTest("PostgreSQL's classes are FileStore's only with glibc 2.36 and ICU 72")
        tests = [f"s ~ '[[:{name}:]]'" for name in pattern_forms.CLASSES] + [r"s ~ '\W'", "s ~* '[[:upper:]]'", r"s ~* '[\u00c0-\u1fff]'"]
        sums = ", ".join(f"count(*) filter (where {test}), sum(c::bigint * c) filter (where {test})" for test in tests)
        self.compare(f"select {sums} from {CHARACTERS.format(collation, condition)}" for collation in COLLATIONS[1:])

    def test_members_of_the_classes_in_a_sample(self):
        self.compare_classes("(c < 2048 or c % 31 = 0)")

    @marks.full
    def test_members_of_the_classes(self):
        self.compare_classes("true")

    def test_letters_match_their_other_cases(self):
        letters = "".join(chr(c) for c in range(0x80, 0x2200) if chr(c).lower() != chr(c) or chr(c).upper() != chr(c)) + "iIkKsS"
        self.compare(f"""select l, array(select regexp_matches('{letters}' collate {collation}, l, 'gi'))
            from regexp_split_to_table('{letters[::7]}ǅİıſ\u212a', '') l""" for collation in COLLATIONS[1:])

    def test_a_name_has_the_collation_c(self):
        self.compare(f"select {expression} from (values ('tä'::name)) v (n)" for expression in (
            r"n ~ '^\w+$', n ~* 'Ä', n::text ~ '^\w+$'", r"regexp_replace(n, '\W', '_')", "n similar to '[[:alpha:]]+'",
            r'''n collate "default" ~ '^\w+$' '''))

    def test_input_on_which_backtracking_fails(self):
        words = "(select string_agg('w' || g, '|') from generate_series(1, 5000) g)"
        self.compare(f"select {expression}" for expression in (
            r"(repeat('The quick brown fox ', 5000) || '!') ~ '^(\w+\s?)*$'",
            "repeat('word ', 200) similar to '%w%o%r%d%(x|y)'",
            r"""length(substring('"' || repeat('x', 60000) || '"' from '^"(([^"\\]|\\.)*)"$'))""",
            f"regexp_match('a w4999 b', {words})",
            # The states of this one do not fit in the cache.
            "regexp_count(translate(b, '01', 'ab'), 'a[ab]{12}aaa') from (select string_agg(g::bit(16)::text, '' order by g) b from generate_series(1, 9000) g) s",
            "regexp_match(repeat('ab', 150), repeat('(.)', 300))",
            "regexp_count(repeat('<a>', 50000), '<.*?>')",
            "'x' ~ '((a{255}){255}){255}'"))

    def test_a_long_search_can_be_stopped(self):
        for expression in (
            "repeat('a', 100000) ~ '(a{255}){255}b'",
            r"(repeat('a', 2001) || 'c') ~ '^(a*)(a*)(a*)\1\2\3c'",
            r"'a' ~ ('[' || repeat('\w', 500000) || ']')",
        ):
            self.assertEqual(self.ours.run(f"set local statement_timeout = 100; select {expression}").state, "57014", expression)

    def test_the_memory_of_a_pattern_is_limited(self):
        self.assertIn(self.ours.run("select 'a' ~ repeat('(a)', 20000000)").state, ("53200", "2201B"))
        self.assertEqual(self.ours.require("select 'a' ~ repeat('()', 10000)").rows, (("t",),))
