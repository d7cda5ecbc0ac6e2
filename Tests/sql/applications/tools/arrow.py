"""Prints what ADBC reads of the schema of objects.sql, and of a table that it loads. The environment has libpq's variables."""

import datetime

import adbc_driver_postgresql.dbapi
import pyarrow

with adbc_driver_postgresql.dbapi.connect("postgresql://") as connection, connection.cursor() as cursor:
    print(connection.adbc_get_table_schema("owner"))
    (catalog,) = connection.adbc_get_objects(catalog_filter="tools", db_schema_filter="public", table_name_filter="owner").read_all().to_pylist()
    catalog["catalog_db_schemas"][0]["db_schema_tables"][0]["table_constraints"].sort(key=str)
    print(catalog)
    cursor.execute("select * from owner where id < $1 order by id", (3,))
    print(cursor.fetch_arrow_table().to_pylist())
    table = pyarrow.table({"n": [1, None], "word": ["é", ""], "day": [datetime.date(2020, 2, 29), None], "list": [[1.5], []]})
    for name, is_temporary in (("loaded", False), ("scratch", True)):
        cursor.adbc_ingest(name, table, temporary=is_temporary)
        cursor.execute(f"select * from {name} order by n")
        print(cursor.fetch_arrow_table().to_pylist())
    connection.rollback()
