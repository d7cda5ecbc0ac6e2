"""The workload of functions, triggers, partitions, exclusion constraints, policies, notifications and slots.

Each transaction calls `visit` once. That adds a night to one stay, moves the stay to the partition in another group, and changes a booking.
A trigger copies the nights to the tenant's total. The visits are numbered in commit order, so a consumer can tell that it has missed one.
"""

import asyncio
import time

from pgoutput import Decoder, lsn_text
from session import Session, Transient
from sites import OPERATION_TIMEOUT, Stuck, until
from workload import SQL_ERRORS, SQLClient

STAYS, TENANTS, BOOKINGS = 4, 2, 10
SLOT = "soak"

SCHEMA = f"""do $schema$ begin
    if to_regclass('stays') is not null then return; end if;
    perform set_config('filestore.shard_by', 'partition', true);
    create table stays (k int, floor int, tenant int, nights bigint, primary key (k, floor)) partition by list (floor);
    create table stays_0 partition of stays for values in (0);
    create table stays_1 partition of stays default;
    create table totals (tenant int primary key, nights bigint);
    create table bookings (k int primary key, during int4range, constraint apart exclude using gist (during with &&));
    create table visits (k int primary key, number bigint);
    insert into stays select k, 0, k % {TENANTS}, 0 from generate_series(0, {STAYS - 1}) k;
    insert into totals select distinct tenant, 0 from stays;
    insert into bookings select k, 'empty' from generate_series(0, {BOOKINGS - 1}) k;
    insert into visits values (0, 0);

    create function count_nights() returns trigger language plpgsql security definer as $$ begin
        update totals set nights = nights + coalesce(new.nights, 0) - coalesce(old.nights, 0)
            where tenant = coalesce(new.tenant, old.tenant);
        return null;
    end $$;
    create trigger count_nights after insert or update or delete on stays for each row execute function count_nights();

    create function visit(stay int, booking int, arrival int, out moved int, out is_booked boolean) language plpgsql as $$
    declare latest bigint;
    begin
        update stays set floor = 1 - floor, nights = nights + 1 where k = stay;
        get diagnostics moved = row_count;
        begin
            update bookings set during = int4range(arrival, arrival + 3) where k = booking;
            is_booked := true;
        exception when exclusion_violation then is_booked := false;
        end;
        update visits set number = number + 1 returning number into latest;
        perform pg_notify('visits', latest::text);
    end $$;

    alter table stays enable row level security;
    create policy own on stays to app using (tenant = current_setting('app.tenant')::int);
    grant select, update on stays, bookings, visits to app;
    alter role consumer replication bypassrls;
    create publication hotel for table stays, visits with (publish_via_partition_root);
end $schema$"""

PROBLEMS = f"""
    select 'partitions', format('%s stays have %s nights after %s visits', count(*), sum(nights), min(number)) from stays, visits
        having count(*) <> {STAYS} or sum(nights) <> min(number)
    union all select 'partitions', format('stay %s is in the wrong partition', k) from stays
        where (floor = 0) <> (tableoid = 'stays_0'::regclass)
    union all select 'triggers', format('tenant %s has the wrong total %s', tenant, nights) from totals
        where nights is distinct from (select sum(nights) from stays where tenant = totals.tenant)
    union all select 'exclusion', format('bookings %s and %s overlap', a.k, b.k) from bookings a, bookings b
        where a.k < b.k and lower(a.during) < upper(b.during) and lower(b.during) < upper(a.during)"""


async def query(site, what, statement):
    """Runs a statement as the administrator, and returns its rows. It must be safe to repeat."""
    with Session(site) as session:
        return (await until(what, session.sql, statement)).json.get("rows")


async def create(site):
    await query(site, "create the hotel", SCHEMA)
    await query(site, "create the slot", f"""
        select pg_create_logical_replication_slot('{SLOT}', 'pgoutput')::text where not exists (select from pg_replication_slots)""")


async def check_invariants(site):
    problems = await query(site, f"check the hotel on the {site.name}", PROBLEMS)
    for check in ("partitions", "triggers", "exclusion"):
        site.results.check(check, [f"on the {site.name}, {text}" for name, text in problems if name == check])


class Guest(SQLClient):
    """Guests wait for each other on purpose, so their requests do not count for the availability."""

    KIND = None

    async def write(self, plan, sequence):
        stay = plan.randrange(STAYS)
        await self.check_policy(stay % TENANTS)
        moved, is_booked = await self.execute("select * from visit($1, $2, $3)", stay, plan.randrange(BOOKINGS), plan.randrange(5 * BOOKINGS))
        self.results.check("partitions", [] if moved == 1 else [f"an update of stay {stay} has found {moved} rows"])
        self.results.operations["accepted bookings" if is_booked else "rejected bookings"] += 1
        await asyncio.sleep(plan.uniform(0, 0.1))

    async def check_policy(self, tenant):
        """Chooses the tenant for the open transaction."""
        await self.execute("select set_config('app.tenant', $1, true)", str(tenant))
        own, seen = await self.execute("select count(*) filter (where tenant = $1), count(*) from stays", tenant)
        self.results.check("policies", [] if own == seen == STAYS // TENANTS else [f"tenant {tenant} sees {seen} stays, and owns {own} of them"])


class Consumer(SQLClient):
    """Receives the numbers of the visits. Subclasses name their `CHECK`, and implement `poll`."""

    def __init__(self, site, seed):
        super().__init__(site, f"{seed}/{self.CHECK}", site.token_of("consumer"), receipt=None, user="consumer")
        self.number = 0

    async def follow(self):
        """Runs until it is cancelled."""
        succeeded_at = time.monotonic()
        try:
            while True:
                try:
                    await self.poll()
                    succeeded_at = time.monotonic()
                except SQL_ERRORS as error:
                    await self.recover(self.note_error(error), str(error))
                    if time.monotonic() > succeeded_at + OPERATION_TIMEOUT:
                        raise Stuck(f"could not read the {self.CHECK} for {OPERATION_TIMEOUT} s: {error}") from None
                await asyncio.sleep(0.5)
        finally:
            self.close()

    def receive(self, number):
        self.results.check(self.CHECK, [] if number == self.number + 1 else [f"visit {number} follows visit {self.number}"])
        self.number = number

    async def catch_up(self):
        [[last]] = await query(self.site, "count the visits", "select number from visits")

        async def check():
            if self.number < int(last):
                raise Transient(f"the last one was {self.number}")

        await until(f"receive visit {last} from the {self.CHECK}", check)


class Listener(Consumer):
    """A connection must get each visit that commits after its LISTEN."""

    CHECK = "notifications"

    async def poll(self):
        if not self.is_connected:
            await self.connect()
            self._inbox = inbox = []
            self._has_received = False
            try:
                async with asyncio.timeout(self.seconds):
                    await self.connection.add_listener("visits", lambda *arguments: inbox.append(int(arguments[-1])))
                [self.number] = await self.execute("select number from visits where k = $1", 0)
            except SQL_ERRORS:
                self.close()
                raise
        while self._inbox:
            number = self._inbox.pop(0)
            # Visits can commit between LISTEN and the query.
            if self._has_received or number > self.number:
                self._has_received = True
                self.receive(number)


class SlotConsumer(Consumer):
    """Keeps a copy of the stays. Only transactions whose confirmation has failed may arrive again."""

    CHECK = "slot"
    # The slot stays in use for a while after the failure of its consumer's node.
    TRANSIENT = (*Consumer.TRANSIENT, "55006")
    seconds = 20

    def __init__(self, site, seed):
        super().__init__(site, seed)
        self._nights = {(str(k), "0"): 0 for k in range(STAYS)}
        self._applied = self._confirmed = 0

    async def poll(self):
        await self.connect()
        # For an array, asyncpg would run a large query of the catalog on each new connection.
        [messages] = await self.execute("""
            select coalesce(string_agg(encode(data, 'hex'), ' '), '')
            from pg_logical_slot_peek_binary_changes($1, null, 1000, 'proto_version', '1', 'publication_names', 'hotel')""", SLOT)
        changes = []
        for message in map(Decoder().decode, map(bytes.fromhex, messages.split())):
            if message.kind in "IUD":
                changes.append(message)
            elif message.kind == "C":
                self._commit(changes, end=message.fields[1])
                changes = []
        if self._confirmed < self._applied:
            await self.execute(f"select from pg_replication_slot_advance('{SLOT}', '{lsn_text(self._applied)}')")
            self._confirmed = self._applied

    def _commit(self, changes, end):
        if end <= self._applied:
            self.results.check("slot", [f"the confirmed transaction {lsn_text(end)} has arrived again"] if end <= self._confirmed else [])
            return
        self._applied = end
        for change in changes:
            table, *_, row = change.fields
            if table == "visits":
                self.receive(int(row[1]))
            elif change.kind == "D":
                self._nights.pop(row[:2], None)
            else:
                self._nights[row[:2]] = int(row[3])
        is_whole = (len(self._nights), sum(self._nights.values())) == (STAYS, self.number)
        self.results.check("slot", [] if is_whole else [f"after visit {self.number}, the copy of the stays is {self._nights}"])
