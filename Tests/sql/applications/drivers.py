"""The part of sqlalchemy_schema.py that uses the drivers directly: connection pools and named cursors."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import asyncpg
from psycopg.conninfo import conninfo_to_dict
from psycopg_pool import ConnectionPool

from scenario import Cursor, check_equal, connect, step

NUMBERS = "select n from numbers order by n"


def create_tables(connection):
    connection.execute("create type color as enum ('red', 'green')")
    connection.execute("create table counters (id integer primary key, value integer not null default 0, color color)")
    connection.execute("insert into counters (id, color) values (1, 'red'), (2, 'green')")
    connection.execute("create table numbers as select generate_series(1, 1000) as n")


def use_named_cursors(connection):
    with connection.transaction(), connection.cursor("forward") as cursor:
        cursor.execute("select n from numbers where n > %s order by n", [10])
        check_equal("first rows", cursor.fetchmany(2), [(11,), (12,)])
        cursor.scroll(8)
        check_equal("remaining rows", [n for (n,) in cursor], list(range(21, 1001)))
    with connection.cursor("held", withhold=True) as cursor:
        with connection.transaction():
            cursor.execute(NUMBERS)
            check_equal("row before the commit", cursor.fetchone(), (1,))
        check_equal("rows after the commit", [n for (n,) in cursor], list(range(2, 1001)))
    with connection.transaction(), connection.cursor("scrolling", scrollable=True, binary=True) as cursor:
        cursor.execute(NUMBERS)
        cursor.scroll(500, mode="absolute")
        cursor.scroll(-100)
        check_equal("row after scrolling backwards", cursor.fetchone(), (401,))


def use_psycopg_pool(settings):
    def increment(_):
        with pool.connection() as connection:
            connection.execute("select pg_advisory_xact_lock(1)")
            (value,) = connection.execute("select value from counters where id = 1").fetchone()
            connection.execute("update counters set value = %s where id = 1", [value + 1])
        return value

    options = {"kwargs": {"cursor_factory": Cursor}, "check": ConnectionPool.check_connection, "timeout": 300}
    with ConnectionPool(settings, min_size=4, **options) as pool, ThreadPoolExecutor(8) as threads:
        check_equal("values read under an advisory lock", sorted(threads.map(increment, range(40))), list(range(40)))


async def fetch(connection, statement, *parameters):
    """Returns the first column of the result."""
    try:
        return [row[0] for row in await connection.fetch(statement, *parameters)]
    except asyncpg.PostgresError as error:
        error.add_note(f"SQLSTATE {error.sqlstate} in: {statement}")
        raise


async def check_reset(pool):
    """The pool must reset a session when it takes the connection back."""
    async with pool.acquire() as observer:
        async with pool.acquire() as holder:
            await fetch(holder, "select pg_advisory_lock(2)")
            check_equal("attempt on a held lock", await fetch(observer, "select pg_try_advisory_lock(2)"), [False])
        check_equal("attempt on a released lock", await fetch(observer, "select pg_try_advisory_lock(2)"), [True])


async def check_schema_change(connection):
    """The driver must prepare a cached statement again when its result type has changed."""
    statement = "select * from numbers where n = $1"
    await fetch(connection, statement, 1)
    await fetch(connection, "alter table numbers add column label text default 'new'")
    check_equal("row after adding a column", tuple(await connection.fetchrow(statement, 1)), (1, "new"))


async def use_asyncpg_pool(settings):
    async with asyncpg.create_pool(f"postgresql://?{urlencode(conninfo_to_dict(settings))}", min_size=2, max_size=4) as pool:
        increments = (fetch(pool, "update counters set value = value + 1 where id = $1 returning value", 2) for _ in range(40))
        check_equal("incremented values", sorted(value for (value,) in await asyncio.gather(*increments)), list(range(1, 41)))
        check_equal("enum array", await fetch(pool, "select color from counters where color = any($1)", ["green"]), ["green"])
        await check_reset(pool)
        async with pool.acquire() as connection:
            async with connection.transaction():
                check_equal("rows of a cursor", [row["n"] async for row in connection.cursor(NUMBERS)], list(range(1, 1001)))
            await check_schema_change(connection)


def run(settings):
    with connect(settings) as connection:
        create_tables(connection)
        step("named cursors")
        use_named_cursors(connection)
    step("psycopg's pool")
    use_psycopg_pool(settings)
    step("asyncpg's pool")
    asyncio.run(use_asyncpg_pool(settings))
