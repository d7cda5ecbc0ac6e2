"""Tests databases with their own locale, the tables with password verifiers, and archives of tables of the row API."""

import tempfile
import unittest

import psycopg

import marks
import postgres
from client import Database

database = cluster = None


def setUpModule():
    global database, cluster
    database = Database(unittest.addModuleCleanup)
    cluster = database.cluster


class CatalogCase(unittest.TestCase):
    def connect(self, **changes):
        connection = postgres.connect(cluster, **changes)
        self.addCleanup(connection.close)
        return connection

    def create_database(self, name, options=""):
        self.connect().execute(f"create database {name} {options}")
        return self.connect(dbname=name, node=2)

    def assert_fails(self, state, connection, statement):
        with self.assertRaises(psycopg.Error) as caught:
            connection.execute(statement)
        self.assertEqual(caught.exception.sqlstate, state, statement)


class Locales(CatalogCase):
    REPORT = """select datcollate, datctype, current_setting('lc_collate'), current_setting('lc_ctype')
        from pg_database where datname = current_database()"""
    LETTERS = r"""select upper('éa'), lower('ÉA'), initcap('éa bé'), 'é' ilike 'É', 'é' ~* 'É', 'éa' ~* 'éA', 'é' ~ '\w',
        'é' ~ '[[:alpha:]]', 'é' ~ '^.$', to_tsvector('simple', 'ÉA')::text"""
    ASCII = ("éA", "Éa", "éA Bé", False, False, True, False, False, True, "'Éa':1")
    UNICODE = ("ÉA", "éa", "Éa Bé", True, True, True, True, True, True, "'éa':1")

    def test_the_locale_is_reported_and_decides_what_a_letter_is(self):
        cases = {"": ("C.UTF-8", "C.UTF-8"), "locale 'C'": ("C", "C"), "locale 'POSIX'": ("C", "C"),
                 "lc_collate 'C'": ("C", "C.UTF-8"), "lc_ctype 'C' locale 'C.utf8'": ("C.utf8", "C")}
        for number, (options, locale) in enumerate(cases.items()):
            with self.subTest(options):
                connection = self.create_database(f"locale_{number}", f"template template0 {options}")
                self.assertEqual(connection.execute(self.REPORT).fetchone(), locale * 2)
                self.assertEqual(connection.execute(self.LETTERS).fetchone(), self.ASCII if locale[1] == "C" else self.UNICODE)

    def test_the_locale_is_not_listed_as_a_choice_of_the_session(self):
        connection = self.create_database("listed", "template template0 locale 'C'")
        listed = connection.execute("select setting, reset_val, source from pg_settings where name in ('lc_collate', 'lc_ctype')")
        self.assertEqual(listed.fetchall(), [("C", "C", "default")] * 2)
        for statement in ("set lc_ctype = 'C.UTF-8'", "reset lc_collate"):
            self.assert_fails("55P02", connection, statement)

    def test_indexes_and_collations_in_the_locale_c(self):
        connection = self.create_database("indexed", "template template0 locale 'C'")
        connection.execute("create table t (name text); create unique index on t (lower(name)); insert into t values ('é'), ('É'), ('a')")
        self.assert_fails("23505", connection, "insert into t values ('A')")
        self.assertEqual(connection.execute("""select upper('é' collate "C.utf8"), upper('é' collate "default")""").fetchone(), ("É", "é"))
        self.assertIn("LOCALE = 'C';", postgres.run(cluster, "pg_dump", "--create", "--schema-only", "indexed"))

    @marks.observes("plans")
    def test_a_database_that_sorts_by_a_language(self):
        ordered = "select array(select w from unnest(array['z', 'ä', 'B']) w order by w), upper('ß'), 'a'::name < 'B'"
        cases = {"": ("Bzä", "ß"), "locale 'en_US.UTF-8'": ("äBz", "ß"), "locale_provider icu icu_locale 'de'": ("äBz", "SS")}
        for number, (options, (order, upper)) in enumerate(cases.items()):
            with self.subTest(options):
                connection = self.create_database(f"language_{number}", options)
                self.assertEqual(connection.execute(ordered).fetchone(), (list(order), upper, False))
                connection.execute("create table t (w text primary key); insert into t values ('z'), ('ä'), ('B')")
                query = f"select w from t where w > '{order[0]}' order by w"
                self.assertEqual([word for (word,) in connection.execute(query)], list(order[1:]))
                plan = str(connection.execute(f"explain {query}").fetchall())
                self.assertIn("Index Cond", plan)
                self.assertNotIn("Sort", plan)

    def test_no_option_is_ignored(self):
        connection = self.connect()
        for options in ("encoding 'LATIN1'", "tablespace other", "oid 20000"):
            self.assert_fails("0A000", connection, f"create database refused {options}")
        for state, options in ("42809", "locale 'xx_YY'"), ("22023", "locale_provider icu"), ("42P17", "icu_locale 'de'"):
            self.assert_fails(state, connection, f"create database refused {options}")
        self.assert_fails("42601", connection, "create database refused locale 'C' locale 'C.UTF-8'")
        connection.execute("create database usual locale_provider libc connection limit -1 is_template false tablespace pg_default")


class Verifiers(CatalogCase):
    def test_only_superusers_read_password_verifiers(self):
        admin = self.connect()
        admin.execute("create user reader password 'secret' in role pg_read_all_data")
        (verifier,) = admin.execute("select rolpassword from pg_authid where rolname = 'reader'").fetchone()
        admin.execute(f"create user twin password '{verifier}'")
        self.connect(user="twin", password="secret")
        reader = self.connect(user="reader", password="secret")
        for table in ("pg_authid", "pg_shadow"):
            self.assert_fails("42501", reader, f"select * from {table}")
        self.assertEqual(reader.execute("select passwd from pg_user where usename = 'twin'").fetchone(), ("********",))


class Archives(CatalogCase):
    def test_a_table_of_the_row_api_survives_dump_and_restore(self):
        values = {"bool": True, "int64": -2**63, "float64": 0.1, "decimal": "-12345678901234567890.120", "text": "héllo\t\\N\n'",
                  "bytes": "AP8=", "timestamp": "1969-12-31T23:59:59.000001Z", "uuid": "00000000-0000-0000-0000-000000000007",
                  "json": {"b": [1, None], "a": "\\"}}
        columns = [{"name": "name", "type": "text"}, {"name": "version", "type": "int64"},
                   {"name": "size", "type": "int64", "nullable": True, "default": 7},
                   *({"name": kind, "type": kind, "nullable": True} for kind in values)]
        database.client.call("POST", "/v1/tables", {"name": "packages", "columns": columns, "primary_key": ["name", "version"]})
        database.client.call("PUT", "/v1/tables/packages/rows/full,1", values)
        database.client.call("PUT", "/v1/tables/packages/rows/empty,2", {"size": 0})
        source, target = self.connect(), self.create_database("restored")
        with tempfile.NamedTemporaryFile() as archive:
            postgres.run(cluster, "pg_dump", "--format=custom", f"--file={archive.name}")
            postgres.run(cluster, "pg_restore", "--exit-on-error", "--dbname=restored", archive.name)
        for query, count in (("select p::text from packages p order by name", 2),
                             ("select indexdef from pg_indexes where tablename = 'packages'", 1),
                             ("select column_name, data_type, is_nullable, column_default from information_schema.columns "
                              "where table_name = 'packages' order by ordinal_position", len(columns))):
            expected = source.execute(query).fetchall()
            self.assertEqual((target.execute(query).fetchall(), len(expected)), (expected, count))
