"""Points, polygons and cubes in the row API and in restores. Tests/sql/comparisons/test_geometry.py compares them with PostgreSQL's."""

import marks
from test_restore import RestoreCase

TOWNS = """
    create extension earthdistance cascade;
    create table town (k text primary key, v point, border polygon default '(0,0,1,1)', place earth default ll_to_earth(0, 0));
    create index on town using gist (place)"""
NEAR = "select k from {} where earth_box(ll_to_earth(0, 0), 1) @> place"


@marks.full
class Interfaces(RestoreCase):
    def test_the_row_api_has_the_text_of_a_value(self):
        session = self.connect()
        session.execute(TOWNS)
        table = self.client.on("town")
        table.put("a", "1.50, 2")
        self.assertEqual(table.get("a"), "(1.5,2)")
        self.assertEqual(session.execute(NEAR.format("town")).fetchall(), [("a",)])

    def test_a_restore_keeps_or_installs_the_extensions(self):
        session = self.new_database("towns", TOWNS + "; insert into town values ('a', '(1,2)')")
        self.create()
        self.restore("--database towns --as restored")
        self.assertEqual(self.definitions("restored"), self.definitions("towns"))
        self.assertEqual(self.connect("restored").execute(NEAR.format("town")).fetchall(), [("a",)])
        for name, change in ("beside", "create extension earthdistance cascade"), ("alone", "select"):
            session.execute(f"drop extension cube cascade; {change}")
            self.restore(f"--database towns --table town --as {name}")
            self.assertEqual(session.execute(NEAR.format(name)).fetchall(), [("a",)])
            self.assertEqual(session.execute(f"select pg_typeof(place)::text from {name}").fetchall(), [("earth",)])
