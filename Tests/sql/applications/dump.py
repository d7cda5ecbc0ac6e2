"""Loads a pg_dump of PostgreSQL into the server, and a pg_dump of the server into PostgreSQL.
Then restores the server's archives of each format into the server.

Replaces the databases dump_original, dump_loaded, dump_returned and dump_restored. dump.sql has the schema and the data.
"""

import re
import tempfile
from pathlib import Path

import psycopg

from scenario import check_equal, connect, create_database, parse_options, run, step

RELATIONS = ("customers", "products", "orders", "order_lines", 'archive."Mixed Values"', "order_totals", "archive.large_orders")
QUERIES = (
    *(f"select * from {relation}" for relation in RELATIONS),
    "select id from orders where customer_id = 4 and state = 'new'",
    "select state from orders where invoice = 1500",
    "select id from customers where lower(email) = 'user7@example.com'",
    "select id from customers where name = 'Customer 9'",
    "select id from products where tags @> array['group 3']",
    "select id from products where attributes @> '{\"size\": 2}'",
    "select id from products where to_tsvector('simple', description) @@ plainto_tsquery('simple', 'part 17')",
    "select * from notes where author = 'ANN' and words @@ to_tsquery('plain', 'forêt') and body like '%for%'",
)
# These writes show whether sequences, defaults and constraints work after loading. Each has its expected SQLSTATE.
WRITES = {
    "insert into customers (email, name, joined) values ('new@example.com', 'New', '2025-01-01 00:00+00')": None,
    "insert into products (code, price) values ('NEW', 1)": None,
    "insert into orders (customer_id, placed) values (1, '2025-01-01')": None,
    "delete from orders where id = 5": None,
    "update orders set id = 5000 where id = 6": None,
    "delete from customers where id = 100": "23503",
    "insert into order_lines values (1, 99999)": "23503",
    "update customers set email = 'USER1@example.com' where id = 2": "23505",
    "update notes set author = 'NOBODY'": "23514",
    "update products set price = 0": "23514",
    "update orders set state = 'lost'": "22P02",
}


def load(settings, script):
    run("psql", ["psql", "--no-psqlrc", "--quiet", "--echo-errors", "--set=ON_ERROR_STOP=1", "--dbname", settings], input=script)


def dump(settings, *options):
    return run("pg_dump", ["pg_dump", "--no-owner", "--no-acl", *options, "--dbname", settings])


def schema(settings):
    """Returns the schema's dump without the random key of psql's restricted mode."""
    return re.sub(r"(?m)^\\(un)?restrict .*$", "", dump(settings, "--schema-only"))


def sorted_rows(settings, query):
    with connect(settings) as connection, connection.cursor().copy(f"copy ({query}) to stdout") as copy:
        return "\n".join(sorted(b"".join(copy).decode().splitlines()))


def compare_data(settings, original):
    for query in QUERIES:
        expected = sorted_rows(original, query)
        assert expected, f"PostgreSQL returns no rows for: {query}"
        try:
            check_equal(f"result of {query}", sorted_rows(settings, query), expected)
        except psycopg.Error as error:
            error.add_note(f"in: {query}")
            raise


def write(settings):
    with connect(settings) as connection:
        for statement, state in WRITES.items():
            try:
                connection.execute(statement)
            except psycopg.Error as error:
                if state is None or error.sqlstate != state:
                    raise
            else:
                assert state is None, f"expected SQLSTATE {state} from: {statement}"


def restore_archives(server, loaded, original):
    """Restores an archive of each format into another database, and one with --create in place of the dumped database."""
    def restore(settings, archive, *options):
        run("pg_restore", ["pg_restore", "--exit-on-error", *options, "--dbname", settings, archive])

    def check(restored):
        compare_data(restored, original)
        check_equal("schema after pg_restore", schema(restored), expected)

    expected = schema(loaded)
    with tempfile.TemporaryDirectory() as directory:
        for form, options in (("custom", ["--single-transaction"]), ("directory", ["--jobs=2"]), ("tar", [])):
            step(f"dump and restore the {form} format")
            archive = f"{directory}/{form}"
            run("pg_dump", ["pg_dump", f"--format={form}", f"--file={archive}", "--dbname", loaded])
            restored = create_database(server, "dump_restored")
            restore(restored, archive, *options)
            check(restored)
        step("restore with --create")
        restore(server, f"{directory}/custom", "--clean", "--create")
        check(loaded)


def main():
    options = parse_options(__doc__)
    original = create_database(options.reference, "dump_original")
    loaded = create_database(options.server, "dump_loaded")
    returned = create_database(options.reference, "dump_returned")
    load(original, Path(__file__).with_suffix(".sql").read_text())
    step("load PostgreSQL's dump into the server")
    load(loaded, dump(original))
    compare_data(loaded, original)
    step("load the server's dump into PostgreSQL")
    load(returned, dump(loaded))
    compare_data(returned, original)
    check_equal("schema after the round trip", schema(returned), schema(original))
    restore_archives(options.server, loaded, original)
    step("write to all three databases")
    for settings in (original, loaded, returned):
        write(settings)
    for settings in (loaded, returned):
        compare_data(settings, original)


if __name__ == "__main__":
    main()
