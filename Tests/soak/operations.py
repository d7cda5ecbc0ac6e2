"""What operators do while the load runs: schema changes, shard jobs, key rotations, role changes, backups and verifications."""

import asyncio
import contextlib
import itertools
import json
import random
import secrets

import hotel
import shops
import tables
from model import ACCOUNTS, broken_invariants, differences
from session import Session, Transient
from sites import until, write_secret

# Each step is safe to repeat from its first statement.
SCHEMA_CHANGES = (
    ("drop index if exists orders_by_amount", "create index concurrently orders_by_amount on orders (amount, customer)"),
    ("alter table orders add column if not exists extra integer not null default 7",),
    ("alter table orders alter column extra type bigint",),
    ("create table if not exists scratch (k bigint primary key)", "insert into scratch values (1) on conflict do nothing"),
    ("alter table orders drop column if exists extra",),
    ("drop index if exists orders_by_amount", "drop table if exists scratch"),
)
SHARDS_PER_TABLE_MAX = 6
FULL_BACKUP_EVERY, RESTORE_EVERY = 15, 10


class Operations:
    """`make_site` returns a new, empty cluster that is not started yet. `chain` is the `Shops` of the run."""

    def __init__(self, primary, standby, make_site, seed, register_count, chain):
        self._primary, self._standby, self._make_site, self._results = primary, standby, make_site, primary.results
        self._random = random.Random(f"{seed}/shards")
        self._key_counts = {"registers": register_count, "accounts": ACCOUNTS}
        self._backups = (f"{primary.directory}/backups", "--encryption-key-file", f"{primary.directory}/backup.key")
        write_secret(self._backups[-1], [secrets.token_hex(32)])
        self._chain, self._stopping = chain, asyncio.Event()

    async def run(self, seconds):
        """Repeats each operation until `stop` is called, and finishes it at least once. `seconds` is the planned length."""
        scale = max(0.2, min(1, seconds / 600))
        pauses = {
            self._change_schema: 20, self._change_shards: 30, self._check_snapshots: 15, self._back_up: 60,
            self._change_roles: 120, self._rotate_keys: 90, self.verify_standby: 180,
            # A table that changes more often than once a minute is cached less and less.
            self._chain.change_products: 80}
        async with asyncio.TaskGroup() as group:
            for position, (operation, pause) in enumerate(pauses.items()):
                group.create_task(self._repeat(operation, position * 10 * scale, pause * scale))

    def stop(self):
        self._stopping.set()

    async def _repeat(self, operation, delay, pause):
        for number in itertools.count():
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._stopping.wait(), pause if number else delay)
            if number and self._stopping.is_set():
                return
            await operation(number)

    def _count(self, name):
        self._results.operations[name] += 1

    async def _change_schema(self, number):
        async def change():
            for statement in SCHEMA_CHANGES[number % len(SCHEMA_CHANGES)]:
                await session.sql(statement)

        with Session(self._primary, node=number % len(self._primary.nodes) + 1) as session:
            await until("change the schema", change)
        self._count("schema changes")
        self._results.check("indexes", await tables.index_differences(self._primary))

    async def _check_snapshots(self, _):
        for site in (self._primary, self._standby):
            state, _ = await tables.read_state(site, ("accounts", "customers", "orders"))
            self._results.check("invariants", [f"on the {site.name}, {problem}" for problem in broken_invariants(state)])
            await hotel.check_invariants(site)
            await shops.check_invariants(site)

    # -- shards

    async def _change_shards(self, number):
        table = list(self._key_counts)[number % 2]
        with Session(self._primary) as session:
            await until(f"split {table}", self._split, session, table)
            await until("move a replica", self._move, session)
            # A shard that retains many old versions or changes is not merged.
            with contextlib.suppress(Transient):
                shards = await self._shards(session, table)
                if len(shards) > 3:
                    await self._run_job(session, "merges", self._random.choice(shards[:-1]), "merge", None)

    @staticmethod
    async def _shards(session, table=None):
        return (await session.expect("GET", "/v1/shards" + (f"?table={table}" if table else ""))).json["shards"]

    async def _split(self, session, table):
        shards = await self._shards(session, table)
        if len(shards) >= SHARDS_PER_TABLE_MAX:
            return
        body = {"at": str(self._random.randrange(1, self._key_counts[table]))}
        for shard in shards:
            # Only the shard that contains the key accepts it.
            if await self._run_job(session, "splits", shard, "split", body):
                return
        raise Transient(f"no shard can be split at {body['at']}")

    async def _move(self, session):
        nodes = {f"n{node}" for node in self._primary.nodes}
        shards = [shard for shard in await self._shards(session) if 0 < len(shard["replicas"] or ()) < len(nodes)]
        if not shards:
            raise Transient("no replicas are known")
        shard = self._random.choice(shards)
        holders = sorted(replica["node"] for replica in shard["replicas"])
        body = {"from": self._random.choice(holders), "to": min(nodes.difference(holders))}
        if not await self._run_job(session, "moves", shard, "move", body):
            raise Transient(f"shard {shard['id']} does not accept the move {body}")

    async def _run_job(self, session, name, shard, action, body):
        """Returns False if the request is invalid for the shard. Raises `Transient` if it is rejected or cancelled."""

        async def ended():
            job = (await session.expect("GET", f"/v1/jobs/{reply.json['id']}")).json
            if job["state"] not in ("done", "cancelled"):
                raise Transient(job)
            return job

        reply = await session.expect("POST", f"/v1/shards/{shard['id']}/{action}", body, allow=("invalid-argument",))
        if reply.code:
            return False
        job = await until(f"finish a {action}", ended)
        if job["state"] != "done":
            raise Transient(job)
        self._count(name)
        return True

    # -- security

    async def _rotate_keys(self, number):
        """Replaces the master key and the data key of one node, and destroys the old master key."""
        nodes = [(site, node) for site in (self._primary, self._standby) for node in site.nodes]
        site, node = nodes[number % len(nodes)]
        path, key = site.key_file(node), secrets.token_hex(32)
        write_secret(path, [key, *path.read_text().split()])
        await until(f"rotate the keys of {site.label(node)}", site.fscluster, "keys", "rotate", f"n{node}", "--wait")
        write_secret(path, [key])
        self._count("key rotations")

    async def _change_roles(self, number):
        site, name = self._primary, f"visitor{number}"

        async def find_record():
            _, output = await site.fscluster("audit", "--event", "privilege-change", "--since", "1h", "--json")
            records = [one for one in map(json.loads, output.splitlines()) if one.get("statement") == f"create user {name}"]
            if not records:
                raise Transient("there is none")
            return records

        with Session(site) as admin, Session(site, site.token_of(name), node=2) as visitor:
            await until("create a role", tables.create_user, admin, name)
            for statement, expected in ((f"grant select on accounts to {name}", None), (f"revoke select on accounts from {name}", "forbidden")):
                await until(statement, admin.sql, statement)
                reply = await until("read as a visitor", visitor.expect, "GET", "/v1/tables/accounts/rows/0", None, None, ("forbidden",))
                self._results.check("access", [] if reply.code == expected else [f"after {statement}, a read gets {reply}"])
            await until("drop a role", admin.sql, f"drop role if exists {name}")
        records = await until(f"find the audit record of {name}", find_record)
        self._results.check("audit", [] if len(records) == 1 else [f"the creation of {name} has {len(records)} records"])
        self._count("role changes")
        await self.verify_audit_log()

    async def verify_audit_log(self):
        """Verifies the chain, and that it continues the one that the last verification saw."""
        code, output = await until("verify the audit log", lambda: self._primary.fscluster("audit", "checkpoint", "audit.checkpoint", allow=(3,)))
        self._results.check("audit", [output] if code else [])

    # -- copies

    async def verify_standby(self, _=None):
        code, output = await until("verify the standby", lambda: self._standby.fscluster("dc", "verify", allow=(3,)))
        self._results.check("standby", [output] if code else [])
        self._count("standby verifications")

    async def _back_up(self, number):
        if number % FULL_BACKUP_EVERY == 0:
            await self.take_backup(is_full=True)
            await until("prune the backups", lambda: self._primary.fscluster("backup", "prune", *self._backups, "--keep", "1s", connects=False))
        if number % RESTORE_EVERY == 0:
            state, timestamp = await tables.read_state(self._primary)
            await self.take_backup()
            await self.verify_restore(state, "--to", timestamp)
        else:
            await self.take_backup()

    async def take_backup(self, is_full=False):
        await until("take a backup", self._primary.fscluster, "backup", "create", *self._backups, *([] if is_full else ["--incremental"]))
        self._count("full backups" if is_full else "incremental backups")

    async def verify_restore(self, expected, *options):
        """Restores the backups into a new cluster, and compares it with the state `expected`."""
        site = await asyncio.to_thread(self._make_site)
        try:
            await site.launch(*site.nodes)
            await site.wait_healthy()
            await until("restore the backups", site.fscluster, "restore", *self._backups, *options)
            state, _ = await tables.read_state(site)
            self._results.check("backup", differences(expected, state))
            await hotel.check_invariants(site)
            await shops.check_invariants(site)
        finally:
            site.destroy(keep=False)
        self._count("restores")
