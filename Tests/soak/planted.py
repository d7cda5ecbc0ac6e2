"""`--plant`: damages a cluster after its load, to show that the final checks can fail."""

import base64

import hotel
from model import register_row
from session import Session

# The checks that must fail, and some words of a violation that each must report.
EXPECTED = (
    ("writes", "an acknowledged write is lost"), ("writes", "has appeared"), ("invariants", "accounts hold"),
    ("invariants", "has the balance"), ("indexes", "orders_by_customer"), ("feed", "lacks the acknowledged write"),
    ("feed", "rows of accounts differ"), ("standby", "rows of accounts differ"), ("backup", "rows of accounts differ"),
    ("audit", "changed"), ("descriptors", "n1: sockets on its own port"), ("locks", "row_locks"), ("snapshots", "snapshots_pinned"),
    ("triggers", "wrong total"), ("partitions", "nights after"), ("exclusion", "overlap"), ("policies", "sees"),
    ("notifications", "follows visit"), ("slot", "follows visit"), ("slot", "copy of the stays"),
    ("groups", "have the cash"), ("groups", "wrong rows"), ("caches", "removed product"), ("consistency", "missing-entry"),
)
STORAGE = {"fs-schema": "fs_storage"}


async def plant(primary, standby, registers):
    """Call this after the last backup, and with the feed stopped. Returns an open session, for `leak`."""
    await standby.fscluster("dc", "pause")
    session = Session(primary)
    lost, appearing, unfed = [one for one in registers if one.value and not one.in_doubt][:3]

    async def put(register, value):
        await session.expect("PUT", f"/v1/tables/registers/rows/{register.key}", register_row(register.key, value))

    await session.expect("DELETE", f"/v1/tables/registers/rows/{lost.key}")
    appearing.reject(appearing.begin())
    await put(appearing, appearing.sequence)
    await put(unfed, unfed.begin())
    unfed.acknowledge(unfed.sequence)
    await session.sql("update accounts set balance = balance + 1 where k = 0")
    await session.sql("update customers set balance = balance + 1 where k = 0")
    await session.sql("update shops set cash = cash + 1 where k = 0")
    await session.sql("alter table sales drop constraint if exists sales_product_fkey")
    await session.sql("insert into sales values (0, -1, -1) on conflict do nothing")

    async def first_row(table, query=""):
        return (await session.expect("GET", f"/v1/tables/{table}/rows?limit=1{query}", headers=STORAGE)).json["rows"][0]

    async def write_stored(table, **operation):
        await session.expect("POST", "/v1/batch", {"operations": [{"table": table, **operation}]}, STORAGE)

    # Storage that a rewrite has replaced has the same suffix until it is removed.
    for table in (await session.expect("GET", "/v1/tables", headers=STORAGE)).json["tables"]:
        if table["name"].endswith(".orders_by_customer"):
            await write_stored(table["name"], op="delete", key=(await first_row(table["name"]))["key"])
    record = await first_row("sql.audit", "&start=" + base64.urlsafe_b64encode(b"log/00").decode())
    forged = base64.b64decode(record["value"]).replace(b'"user":"', b'"user":"x')
    await write_stored("sql.audit", op="put", key=record["key"], row={"value": base64.b64encode(forged).decode()})
    return session


async def plant_in_hotel(primary):
    """Call this while the consumers run."""
    await hotel.query(primary, "damage the hotel", """do $$ begin
        alter table bookings drop constraint if exists apart;
        update bookings set during = '[-2,-1)' where k < 2;
        alter table stays disable row level security;
        update totals set nights = -1 where tenant = 0;
        update visits set number = number + 2;
        perform pg_notify('visits', number::text) from visits;
    end $$""")
    guest = hotel.Guest(primary, 0, primary.token_of("app"), receipt=None)
    await guest.connect()
    await guest.execute("begin")
    await guest.check_policy(0)
    guest.close()


async def leak(session):
    """Leaves a pinned snapshot, a lock and the session's connection behind."""
    await session.expect("POST", "/v1/snapshots", {})
    transaction = (await session.expect("POST", "/v1/transactions")).json["id"]
    await session.expect("GET", "/v1/tables/accounts/rows/1", headers={"fs-transaction": transaction, "fs-lock": "update"})


def missed(results):
    """Returns the planted discrepancies that no check has reported."""
    return [f"{name}: {words}" for name, words in EXPECTED if not any(words in one for one in results.checks[name].examples)]
