"""Prints the statistics that ADBC reads of the schema public. The environment has libpq's variables."""

import adbc_driver_postgresql.dbapi

with adbc_driver_postgresql.dbapi.connect("postgresql://") as connection:
    (catalog,) = connection.adbc_get_statistics(db_schema_filter="public", approximate=True).read_all().to_pylist()
    print("\n".join(sorted(map(str, catalog["catalog_db_schemas"][0]["db_schema_statistics"]))))
