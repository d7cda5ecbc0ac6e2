"""Restores tables that inherit from others, and values of the extensions ltree and intarray."""

import marks
from test_restore import RestoreCase

PLACES = """
    create extension ltree; create extension intarray;
    create table place (path ltree, tags int[] check (tags <@ '{1,2}'));
    create table town (mayor text) inherits (place);
    create index on town using gist (path);
    insert into place values ('a', '{1}'); insert into town values ('a.b', '{2}', 'Ann')"""


@marks.full
class Hierarchies(RestoreCase):
    def test_a_restore_keeps_the_links_between_the_restored_tables(self):
        session = self.new_database("places", PLACES)
        self.create()
        self.restore("--database places --as restored")
        self.assertEqual(self.definitions("restored"), self.definitions("places"))
        query = "select path::text from {} where path <@ 'a' order by 1"
        self.assertEqual(self.connect("restored").execute(query.format("place")).fetchall(), [("a",), ("a.b",)])
        for table in "place", "town":
            self.restore(f"--database places --table {table} --as {table}_copy")
        for table, paths in ("place", [("a",), ("a.b",)]), ("place_copy", [("a",)]), ("town_copy", [("a.b",)]):
            self.assertEqual(session.execute(query.format(table)).fetchall(), paths)
        session.execute("alter table town_copy drop tags")
