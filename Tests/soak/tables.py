"""Creates the tables and roles of a run, and reads the tables back."""

import contextlib

from model import ACCOUNTS, COLUMNS, CUSTOMERS, OPENING_BALANCE
from session import Session, Transient
from sites import until

STATEMENTS = (
    "alter system set audit_log = on",
    f"insert into accounts select k, {OPENING_BALANCE} from generate_series(0, {ACCOUNTS - 1}) k on conflict do nothing",
    "create table if not exists customers (k bigint primary key, balance bigint not null)",
    f"insert into customers select k, 0 from generate_series(0, {CUSTOMERS - 1}) k on conflict do nothing",
    """create table if not exists orders (
         k bigint primary key, customer bigint not null references customers, amount bigint not null check (amount > 0),
         code text not null unique)""",
    "create index if not exists orders_by_customer on orders (customer)",
    "grant select, insert, update, delete on registers, accounts, customers, orders to app",
    "grant fs_changes, pg_read_all_data to consumer",
)


async def create(site):
    integer = {"type": "int64"}
    with Session(site) as session:
        for name, types in (("registers", (integer, integer, {"type": "text"})), ("accounts", (integer, integer))):
            columns = [{"name": column, **kind} for column, kind in zip(COLUMNS[name], types)]
            body = {"name": name, "columns": columns, "primary_key": ["k"]}
            await until(f"create {name}", session.expect, "POST", "/v1/tables", body, None, ("table-exists",))
        for user in ("app", "consumer"):
            await until(f"create {user}", create_user, session, user)
        for statement in STATEMENTS:
            await until(statement, session.sql, statement)


async def create_user(session, name):
    reply = await session.attempt("POST", "/v1/sql", {"statement": f"create user {name}"})
    if reply.code and not (reply.body and reply.json.get("sqlstate") == "42710"):
        raise Transient(str(reply))


class Snapshot:
    """A read-only transaction. `timestamp` is set when it has ended. The methods raise `Transient`."""

    def __init__(self, session, transaction):
        self.session, self.timestamp = session, None
        self._headers = {"fs-transaction": transaction}

    async def scan(self, table, index=None):
        query = f"columns={','.join(COLUMNS[table])}" + (f"&index={index}" if index else "")
        rows, cursor = [], ""
        while True:
            page = (await self.session.expect("GET", f"/v1/tables/{table}/rows?{query}{cursor}", headers=self._headers)).json
            rows += page["rows"]
            if "cursor" not in page:
                return rows
            cursor = f"&cursor={page['cursor']}"


@contextlib.asynccontextmanager
async def snapshot(session):
    transaction = (await session.expect("POST", "/v1/transactions", {"read_only": True})).json["id"]
    view = Snapshot(session, transaction)
    try:
        yield view
        view.timestamp = (await session.expect("POST", f"/v1/transactions/{transaction}/commit")).json["timestamp"]
    except Transient:
        await session.attempt("POST", f"/v1/transactions/{transaction}/rollback")
        raise


async def read_state(site, tables=tuple(COLUMNS)):
    """Returns the state of these tables in one snapshot, and the snapshot's timestamp."""

    async def read():
        async with snapshot(session) as view:
            state = {table: {row["k"]: row for row in await view.scan(table)} for table in tables}
        return state, view.timestamp

    with Session(site) as session:
        return await until(f"read the tables of the {site.name}", read)


async def index_differences(site):
    """Compares each index of `orders` with the table. No index may be under construction."""

    async def compare():
        indexes = (await session.expect("GET", "/v1/tables/orders")).json["indexes"]
        async with snapshot(session) as view:
            rows = await view.scan("orders")
            entries = {index["name"]: await view.scan("orders", index["name"]) for index in indexes}
        return [f"{name} on the {site.name} has {len(found)} entries, which differ from the {len(rows)} rows"
                for name, found in entries.items() if sorted(found, key=lambda row: row["k"]) != rows]

    with Session(site) as session:
        return await until(f"read the indexes of the {site.name}", compare)
