"""Reads the system tables and the keywords of a server, and generates Swift's copy of PostgreSQL's.

    python3 Tests/sql/generators/system_tables.py 'host=… user=… dbname=…'

rewrites Sources/SQL/Catalog/Builtins/PostgresTables+Generated.swift from a PostgreSQL 15 server. With two further
connection strings, for servers of versions 16 and 17, it also rewrites PostgresTables+Later.swift.
"""

import sys
import textwrap
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from connection import Connection  # noqa: E402

GENERATED = Path(__file__).resolve().parents[3] / "Sources/SQL/Catalog/Builtins/PostgresTables+Generated.swift"
LATER = GENERATED.with_name("PostgresTables+Later.swift")
# PostgreSQL fixes only the OIDs below this one. Its other relations are numbered in the order of their names.
FIXED_OIDS_END = 10_000
FIRST_NUMBERED_OID = 14_000

COLUMNS = """
    select c.oid, n.nspname, c.relname, a.attname, coalesce(base.typname, t.typname)
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
    join pg_attribute a on a.attrelid = c.oid and a.attnum > 0
    join pg_type t on t.oid = a.atttypid left join pg_type base on base.oid = t.typbasetype
    where n.nspname in ('pg_catalog', 'information_schema') and c.relkind in ('r', 'v')
    order by n.nspname, c.relname, a.attnum"""
INDEXES = "select relname from pg_class where relnamespace = 'pg_catalog'::regnamespace and relkind = 'i' order by 1"
KEYWORDS = "select word, catcode, barelabel from pg_get_keywords() order by word collate \"C\""

TEMPLATE = '''\
// Generated from PostgreSQL 15 by Tests/sql/generators/system_tables.py. Do not edit.

extension PostgresTables {{
  /// For each table or view: its OID, its schema, its name, its columns as `name:type`, and a semicolon.
  static let tableText = """
{tables}
    """

  /// The names of the indexes in `pg_catalog`.
  static let indexText = """
{indexes}
    """

  /// For each keyword: `word:category`, and `:as` if it can be a column's label only after AS.
  static let keywordText = """
{keywords}
    """
}}
'''

LATER_TEMPLATE = '''\
// Generated from PostgreSQL 16 and 17 by Tests/sql/generators/system_tables.py. Do not edit.

extension PostgresTables {{
  /// For each table or view that differs from version 15: its name, its columns as `name:type`, and a semicolon.
  static let changesIn16 = """
{}
    """

  static let changesIn17 = """
{}
    """
}}
'''


def tables(connection):
    """Returns {(schema, name): (oid, [(column, type)])}. A domain is given as its base type."""
    found = {}
    for oid, schema, name, column, kind in connection.require(COLUMNS).rows:
        found.setdefault((schema, name), (int(oid), []))[1].append((column, kind))
    return found


def wrapped(words):
    return textwrap.fill(" ".join(words), 120, initial_indent="    ", subsequent_indent="    ", break_long_words=False)


def generate(connection):
    """Returns the text of the Swift file."""
    entries = []
    for number, ((schema, name), (oid, columns)) in enumerate(tables(connection).items()):
        oid = oid if oid < FIXED_OIDS_END else FIRST_NUMBERED_OID + number
        entries.append(f"{oid} {schema} {name} {' '.join(f'{column}:{kind}' for column, kind in columns)};")
    keywords = (f"{word}:{category}{'' if is_bare == 't' else ':as'}" for word, category, is_bare in connection.require(KEYWORDS).rows)
    indexes = (name for (name,) in connection.require(INDEXES).rows)
    return TEMPLATE.format(tables=wrapped(entries), indexes=wrapped(indexes), keywords=wrapped(keywords))


def changes(original, later):
    """Returns the text for the tables that a later server has added or changed."""
    known = {key: columns for key, (_, columns) in tables(original).items()}
    return wrapped(f"{name} {' '.join(f'{column}:{kind}' for column, kind in columns)};"
                   for (schema, name), (_, columns) in tables(later).items() if columns != known.get((schema, name)))


if __name__ == "__main__":
    first, *others = map(Connection, sys.argv[1:])
    GENERATED.write_text(generate(first))
    if others:
        LATER.write_text(LATER_TEMPLATE.format(*(changes(first, other) for other in others)))
