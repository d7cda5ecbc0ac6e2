"""Extensions and text search in drivers, the row API, feeds, dumps and restores.

Tests/Unit/SQLTests/Scripts has their statements, in extensions.sql and text_search.sql.
"""

import json

import marks
from test_restore import RestoreCase

LIBRARY = """
    create extension citext; create extension pg_trgm; create extension unaccent; create extension "uuid-ossp";
    create text search configuration plain (copy = french);
    alter text search configuration plain alter mapping for word with unaccent, french_stem;
    create table book (id uuid default uuid_generate_v4(), author citext primary key, title text);
    create index on book using gin (to_tsvector('plain', title), title gin_trgm_ops);
    insert into book (author, title) values ('Ann', 'Les forêts')"""
SEARCH = "select author::text from book where to_tsvector('plain', title) @@ 'foret' and title % 'les forets'"


@marks.full
class ExtensionObjects(RestoreCase):
    def test_a_language_keeps_its_owner_with_a_notice(self):
        session, notices = self.new_database("languages", "create role linguist superuser"), []
        session.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        session.execute("alter procedural language plpgsql owner to linguist")
        self.assertRegex("".join(notices), "its owner was not changed")

    def test_dumps_and_restores_keep_the_definitions(self):
        session = self.new_database("library", LIBRARY)
        definitions = self.definitions("library")
        self.new_database("loaded", "\n".join(definitions))
        self.create()
        self.restore("--database library --as restored")
        self.assertEqual(self.restore("--database library --table book --as beside"), "")
        session.execute('drop table book, beside; drop extension citext, pg_trgm, unaccent, "uuid-ossp" cascade')
        self.restore("--database library --table book")
        for name in "loaded", "restored", "library":
            self.assertEqual(self.definitions(name), definitions)
        for name in "restored", "library":
            session = self.connect(name)
            session.execute("set enable_seqscan = off; insert into book (author, title) values ('bob', unaccent('les forêts'))")
            self.assertEqual(sorted(session.execute(SEARCH)), [("Ann",), ("bob",)])

    def test_values_pass_through_the_row_api_a_feed_and_binary_copy(self):
        session = self.connect()
        session.execute("""create extension citext;
            create table page (k citext primary key, v tsvector, q tsquery default '!a:*B <2> b', c regconfig default 'german')""")
        table = self.client.on("page")
        table.call("POST", "/v1/subscriptions", {"name": "pages", "table": "page"})
        table.put("Home", "b:2A a")
        self.assertEqual(table.get("HOME"), "'a' 'b':2A")
        row = {"k": "Home", "v": "'a' 'b':2A", "q": "!'a':*B <2> 'b'", "c": "german"}
        lines = map(json.loads, table.call("GET", "/v1/changes?follow=false&subscription=pages").body.splitlines())
        self.assertEqual([line["after"] for line in lines if "op" in line], [row])
        with session.cursor().copy("copy page to stdout (format binary)") as stream:
            data = b"".join(stream)
        session.execute("delete from page")
        with session.cursor().copy("copy page from stdin (format binary)") as stream:
            stream.write(data)
        self.assertEqual(session.execute("select to_json(page) from page").fetchall(), [(row,)])
