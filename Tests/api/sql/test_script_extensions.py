"""Extensions that are installed from the files in `extension-directory`."""

import pathlib
import tempfile
import textwrap
import unittest

import marks
import postgres
import psycopg
from client import Database
from test_restore import RestoreCase

FILES = {
    "shop.control": """
        # A comment.
        comment = 'The shop''s objects'
        default_version '2'
        relocatable = true  # Another one.
        requires = 'base, citext'""",
    "shop--1.sql": r"""
        \echo Use CREATE EXTENSION. \quit
        create type size as enum ('small', 'large');
        create domain price as integer check (value >= 0);
        create table setting (id serial primary key, name citext, size size, is_builtin boolean default false);
        create index on setting (name);
        create view settings as select name from setting;
        create function cost(size) returns price language sql as 'select 1';
        create function obsolete() returns integer return unit();
        create operator ### (rightarg = size, function = cost);
        create table loose ();
        alter extension shop drop table loose;
        insert into setting (name, is_builtin) values ('given', true);
        select pg_extension_config_dump('setting', 'where not is_builtin'), pg_extension_config_dump('setting_id_seq', '');
        grant select on settings to public;
        set work_mem = '1234kB';""",
    "shop--1--2.sql": """
        drop function obsolete;
        create or replace function cost(size) returns price language sql as 'select 2';
        do $$ begin create schema shop_private; create table shop_private.log (); end $$;""",
    "shop--2--3.sql": "create table partial (); select 1 / 0",
    "base.control": "default_version = 1.0\nschema = base",
    "base--1.0.sql": "create function unit() returns integer return 1; create function home() returns text return '@extschema@ @extowner@'",
    "open.control": "default_version = 1\nsuperuser = false",
    "open--1.sql": "create or replace function greet() returns text return '@extschema@'; create table if not exists greeting ()",
    "trusted.control": "default_version = 1\ntrusted = true",
    "trusted--1.sql": "",
    "loop.control": "default_version = 1\nrequires = loop",
    "loop--1.sql": "",
    "committing.control": "default_version = 1",
    "committing--1.sql": "create table committed (); commit",
    "broken.control": "default_version = '1",
}


def write_files(case):
    directory = pathlib.Path(case.enterClassContext(tempfile.TemporaryDirectory()))
    for name, text in FILES.items():
        (directory / name).write_text(textwrap.dedent(text))
    return {"FILESTORED_EXTENSION_DIRECTORY": str(directory)}


class ScriptExtensions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # The third node has no files.
        cls.cluster = Database(cls.addClassCleanup, dict.fromkeys((1, 2), write_files(cls))).cluster
        with postgres.connect(cls.cluster) as connection:
            connection.execute("create role guest")

    def setUp(self):
        self.name = self._testMethodName[:50]
        self.session = self.new_database(self.name)

    def new_database(self, name):
        with postgres.connect(self.cluster) as connection:
            connection.execute(f"create database {name}")
        return self.enterContext(postgres.connect(self.cluster, dbname=name))

    def rows(self, query, session=None):
        return (session or self.session).execute(query).fetchall()

    def fails(self, state, statement, session=None):
        with self.assertRaises(psycopg.Error, msg=statement) as caught:
            (session or self.session).execute(statement)
        self.assertEqual(caught.exception.sqlstate, state, caught.exception)

    def members(self, name):
        return sorted(text for text, in self.rows(f"""
            select pg_describe_object(classid, objid, 0) from pg_depend
            where deptype = 'e' and refobjid = (select oid from pg_extension where extname = '{name}')"""))

    def test_install_update_move_and_drop(self):
        self.fails("42704", "create extension shop")
        self.session.execute("create extension shop version '1' cascade")
        self.assertEqual(self.rows("select base.home(), ### 'small', current_setting('work_mem')"), [("base admin", 1, "64MB")])
        self.assertEqual(self.members("shop"), [
            "function cost(size)", "function obsolete()", "operator ###(NONE,size)", "sequence setting_id_seq", "table setting", "type price",
            "type size", "view settings"])
        for member in "table setting", "view settings", "function obsolete", "type size", "operator ### (none, size)":
            self.fails("2BP01", f"drop {member} cascade")
        self.fails("2BP01", "drop extension base")
        self.fails("22012", "alter extension shop update to '3'")
        self.fails("22023", "alter extension shop update to '4'")
        self.session.execute("alter extension shop update")
        self.assertEqual(self.rows("select ### 'small', to_regproc('obsolete'), to_regclass('partial')"), [(2, None, None)])
        self.assertEqual(self.rows("select installed_version, comment from pg_available_extensions where name = 'shop'"),
                         [("2", "The shop's objects")])
        self.fails("2BP01", "drop schema shop_private cascade")

        self.session.execute("create schema moved; alter extension shop set schema moved; alter extension shop add table loose")
        self.fails("0A000", "alter extension base set schema moved")
        self.fails("55000", "alter extension base add table loose")
        self.assertEqual(self.rows("select name::text, moved.cost('small') from moved.settings"), [("given", 2)])
        self.session.execute("create table own (s moved.size)")
        self.fails("2BP01", "drop extension shop")
        self.session.execute("drop table own; drop extension shop, base; drop schema moved, base")
        self.assertEqual(self.rows("select to_regnamespace('shop_private'), to_regclass('loose')"), [(None, None)])

    def test_a_node_without_the_files_can_use_and_drop_it(self):
        other = self.enterContext(postgres.connect(self.cluster, 3, dbname=self.name))
        self.fails("0A000", "create extension base", other)
        self.session.execute("create extension base")
        self.assertEqual(self.rows("select base.unit(), extversion from pg_extension where extname = 'base'", other), [(1, "1.0")])
        other.execute("create extension if not exists base; drop extension base")

    def test_a_script_has_only_the_rights_of_its_caller(self):
        self.session.execute("grant create on schema public to guest; set role guest")
        self.fails("42501", "create extension trusted")
        self.session.execute("create extension open")
        self.assertEqual(self.rows("select proowner::regrole::text from pg_proc where proname = 'greet'"), [("guest",)])
        self.session.execute("drop extension open")
        for planted in "function greet() returns text return ''", "table greeting ()":
            self.session.execute(f"set role guest; create {planted}; reset role")
            self.fails("55000", "create extension open")
            self.session.execute("drop owned by guest; grant create on schema public to guest")
        self.session.execute("""create schema "it's" """)
        self.fails("22P02", """create extension open schema "it's" """)

    def test_bad_names_and_files(self):
        for state, rest in ("22023", '"../shop"'), ("22023", "shop version '../1'"), ("42601", "broken"), ("42P19", "loop cascade"), \
                ("0A000", "committing"), ("0A000", "base schema public"):
            self.fails(state, "create extension " + rest)
        self.assertEqual(self.rows("select extname from pg_extension"), [("plpgsql",)])
        self.fails("0A000", "select pg_extension_config_dump('pg_class', '')")
        self.assertEqual(self.rows("select version, requires from pg_available_extension_versions where name = 'shop'"),
                         [(version, ["base", "citext"]) for version in "123"])
        self.assertEqual(self.rows("select path from pg_extension_update_paths('shop') where source = '1'"), [("1--2",), ("1--2--3",)])

    def test_a_dump_has_only_what_has_changed(self):
        self.session.execute("create extension shop cascade; insert into setting (name) values ('own'); revoke select on settings from public")
        dump = postgres.run(self.cluster, "pg_dump", self.name)
        self.assertNotRegex(dump, "CREATE (FUNCTION|VIEW|TYPE|DOMAIN|INDEX|OPERATOR|SEQUENCE)|shop_private|given")
        # The script would create this table again.
        dump = dump.replace("CREATE TABLE public.loose", "CREATE TABLE IF NOT EXISTS public.loose")
        copy = self.new_database("loaded")
        postgres.run(self.cluster, "psql", "-X", "--set=ON_ERROR_STOP=1", "loaded", data=dump)
        self.assertEqual(self.rows("select id, name::text from setting order by id", copy), [(1, "given"), (2, "own")])
        self.assertEqual(self.rows("select has_table_privilege('guest', 'settings', 'select'), nextval('setting_id_seq')", copy), [(False, 3)])


@marks.full
class Restores(RestoreCase):
    @classmethod
    def setUpClass(cls):
        cls.settings = write_files(cls)
        super().setUpClass()

    def test_an_extension_is_restored_only_as_a_whole(self):
        session = self.new_database("shops", "create extension shop cascade")
        definitions = self.definitions("shops")
        self.create()
        self.restore("--database shops --as restored")
        self.assertEqual(self.definitions("restored"), definitions)
        self.connect("restored").execute("drop extension shop; create type size as (a int)")
        self.assertIn("ordinary objects", self.restore("--database shops --schema base --as beside"))
        session.execute("drop function beside.unit; drop extension shop, base; drop schema base")
        self.assertEqual(self.restore("--database shops --schema base"), "")
        self.assertRaises(psycopg.errors.DependentObjectsStillExist, session.execute, "drop function base.unit")
