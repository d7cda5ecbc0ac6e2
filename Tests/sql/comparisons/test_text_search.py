"""Compares text search and trigrams with PostgreSQL on random input, and tests what the scripts cannot."""

import random
import unittest

import marks
import postgres
import reference
import seeds
from client import Database
from connection import Connection

WORDS = "ship ships sail sailor the of a sea harbour 12 far-away <b> é".split()
PIECES = [*"ab c org e 1 23 é . . . - - / / @ : _ + ~ & ; < > # ://".split(), " ", " "]


def random_queries(seed):
    """Yields one query for each family of functions."""
    rng = random.Random(seed)

    def text(pieces, count, separator=" "):
        return "'" + separator.join(rng.choices(pieces, k=rng.randint(1, count))) + "'"

    def tree(depth, terms):
        if depth == 0 or rng.random() < 0.25:
            return rng.choice(terms)
        operator = rng.choice(["&", "&", "|", "<->", "<2>", "!"])
        return f"({'' if operator == '!' else tree(depth - 1, terms)} {operator} {tree(depth - 1, terms)})"

    document = text(WORDS, 30)
    vector = f"setweight(to_tsvector({text(WORDS, 4)}), 'A') || to_tsvector({document})"
    query = f"to_tsquery('{tree(3, ['ships', 'sail', 'harb:*', 'the', 'sea', 'sailor:A', 'far-away'])}')"
    options = f"'MinWords={rng.randint(1, 4)}, MaxWords={rng.randint(5, 9)}, MaxFragments={rng.choice([0, 0, 1, 3])}'"
    yield f"select * from ts_parse('default', {text(PIECES, 14, '')})"
    yield f"select v, q, v @@ q, ts_rank(v, q, {seed % 64}), ts_rank_cd(v, q, {seed % 64}) from (select {vector} v, {query} q) s"
    yield f"select ts_headline({document}, to_tsquery('ship {rng.choice(['&', '|', '<->'])} sea'), {options})"
    yield f"select websearch_to_tsquery({text([*WORDS, 'or', 'or', '-', chr(34), '(', ':', *' ' * 12], 14, '')})"
    yield f"select ts_rewrite('{tree(3, 'abc')}', '{tree(1, 'abc')}', '{tree(1, 'xy')}')"
    yield f"select similarity(a, b), word_similarity(a, b), strict_word_similarity(a, b) from (select {text(WORDS, 3)} a, {document} b) s"


class TextSearch(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = Connection(postgres.connection_string(Database(cls.addClassCleanup).cluster))

    def test_random_input_gives_the_results_of_postgres(self):
        expected = Connection(reference.start(self.addCleanup))
        for connection in (self.server, expected):
            connection.require("create extension pg_trgm; set default_text_search_config = english")
        for seed in seeds.seeds(0, 300):
            for query in random_queries(seed):
                with self.subTest(query):
                    self.assertEqual(self.server.require(query).rows, expected.require(query).rows)

    def test_an_unknown_weight_is_no_internal_error(self):
        self.assertEqual(self.server.run("select setweight('a:1', 'e')").state, "22023")

    @marks.observes("plans")
    def test_an_index_follows_a_change_of_its_dictionary(self):
        self.server.require("""
            create text search dictionary words (template = simple, stopwords = english);
            create text search configuration own (parser = default);
            alter text search configuration own add mapping for asciiword with words;
            create table note (body text); insert into note values ('the end');
            create index by_words on note using gin (to_tsvector('own', body)); set enable_seqscan = off""")
        query = "select * from note where to_tsvector('own', body) @@ 'the'"
        self.assertIn("by_words", str(self.server.require("explain " + query).rows))
        self.assertEqual(len(self.server.require(query).rows), 0)
        self.server.require("alter text search dictionary words (stopwords)")
        self.assertEqual(len(self.server.require(query).rows), 1)

    def test_the_installer_of_an_extension_cannot_replace_its_functions(self):
        self.server.require("create role installer; grant create on schema public to installer")
        self.addCleanup(self.server.require, "reset role")
        self.assertEqual(self.server.run("set role installer; create extension pgcrypto").state, "42501")
        self.server.require("grant create on database filestore to installer; set role installer; create extension pgcrypto")
        replacement = "create or replace function crypt(text, text) returns text language sql as 'select $2'"
        self.assertEqual(self.server.run(replacement).state, "42501")
        self.server.require("reset role; drop owned by installer; drop role installer")
        self.assertEqual(self.server.run("select crypt('a', 'ab')").state, "42883")

    def test_huge_input_fails_or_can_be_cancelled(self):
        for statement, state in {
            "select (repeat('!', 40000) || 'a')::tsquery": "54000",
            "select repeat('(', 3000000)::tsquery": "54001",
            "set local statement_timeout = 200; select to_tsvector(repeat('a_', 300000))": "57014",
        }.items():
            self.assertEqual(self.server.run(statement).state, state, statement)
