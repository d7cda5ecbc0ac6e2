"""The clients. Each has its own registers, and sends requests at random times that are fixed in advance.

A slow cluster therefore does not reduce the load, and the time that a request waits for its client counts as latency.
"""

import asyncio
import importlib
import pathlib
import random
import struct
import subprocess
import sys
import tempfile
import time

import asyncpg

from model import ACCOUNTS, CUSTOMERS, ORDERS, Register, register_row
from pool import Pool, PooledSession
from results import DEADLINE
from session import ATTEMPT, CONFLICTS, GRACE
from sites import OPERATION_TIMEOUT, Stuck, until

REGISTERS_PER_CLIENT = 4
TELLERS, SQL_CLIENTS, GUESTS, CLERKS = 24, 12, 4, 4
# The shares of all requests. The rest are single calls of the row API.
TRANSFER_SHARE, SQL_SHARE, GUEST_SHARE, CLERK_SHARE = 0.04, 0.03, 0.01, 0.04
SQL_ERRORS = (asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError, OSError)


def compile_messages():
    docs = pathlib.Path(__file__).resolve().parents[2] / "Docs"
    with tempfile.TemporaryDirectory(prefix="filestore-soak-") as place:
        subprocess.run(["protoc", f"-I{docs}", f"--python_out={place}", "filestore.proto"], check=True)
        sys.path.append(place)
        return importlib.import_module("filestore_pb2")


messages = compile_messages()


class Client:
    """The schedule of a client. Subclasses implement `request`, which returns its kind, and its error or None.

    A request of the kind None is not measured.
    """

    def __init__(self, site, seed):
        self.site, self.results, self.random = site, site.results, random.Random(seed)
        self.is_idle, self.is_stopping = True, False

    async def run(self, rate):
        due = time.monotonic()
        while not self.is_stopping:
            due += self.random.expovariate(rate)
            self.is_idle = True
            await self.wait_until(due)
            self.is_idle = False
            if time.monotonic() > due + DEADLINE:
                kind, error = self.KIND, "its client was busy until the deadline"
            else:
                kind, error = await self.request(due + DEADLINE)
            if kind:
                self.results.request(kind, due, error)

    async def wait_until(self, due):
        await asyncio.sleep(due - time.monotonic())


class HTTPClient(Client):
    def __init__(self, pool, seed, token):
        super().__init__(pool.site, seed)
        self.session = PooledSession(pool, token, self.random.choice(self.site.nodes), self.results.failed_attempt)

    def close(self):
        self.session.close()

    async def wait_until(self, due):
        # Clients leave a node that fails, so some must return to it. Their connections are replaced as well.
        if self.random.random() < 0.01:
            if self.session.is_connected:
                self.session.connection.close()
            self.session.move(self.random.choice(self.site.nodes))
        self.session.close()
        await super().wait_until(due)

    def error_of(self, reply, *expected):
        """Returns the reply's error as text, unless there is none or it is expected."""
        if reply.code is None or reply.code in expected:
            return None
        if reply.retry == "never":
            self.results.check("responses", [str(reply)])
        return str(reply)


class RowClient(HTTPClient):
    """Reads and writes its registers through the JSON API, and with `uses_grpc` also through gRPC.

    A write in doubt cannot take effect after a later one: single writes share one idempotency slot per register, and a batch is
    conditional on the etags.
    """

    KIND = "write"

    def __init__(self, pool, seed, token, registers, uses_grpc):
        super().__init__(pool, seed, token)
        self.registers, self.uses_grpc = registers, uses_grpc

    async def request(self, deadline):
        register, draw = self.random.choice(self.registers), self.random.random()
        if draw < 0.40:
            return "read", await self.get(register, deadline)
        if draw < 0.47:
            return "read", await self.look_up(deadline)
        if draw < 0.50:
            return "read", await self.scan(register, deadline)
        if draw < 0.58:
            # Without retries, faults leave writes rejected or in doubt.
            await self.put(register, deadline=0)
            return None, None
        if draw < 0.60:
            return "write", await self.put_with_false_condition(register, deadline)
        certain = [one for one in self.registers if one.etag and not one.in_doubt]
        if draw < 0.65 and register in certain:
            return "write", await self.delete(register, deadline)
        if draw < 0.70 and len(certain) > 1:
            return "write", await self.batch(certain, deadline)
        return "write", await self.put(register, deadline, is_conditional=draw < 0.85 and register in certain)

    async def grpc(self, deadline, method, message, headers=None):
        data = message.SerializeToString()
        headers = {"content-type": "application/grpc", "te": "trailers", **(headers or {})}
        return await self.session.call(deadline, "POST", f"/filestore.v1.Rows/{method}", struct.pack(">BI", 0, len(data)) + data, headers)

    async def get(self, register, deadline):
        row = None
        if self.uses_grpc:
            reply = await self.grpc(deadline, "Get", messages.GetRequest(table="registers", key=self.grpc_key(register)))
            if not reply.code:
                columns = messages.GetResponse.FromString(reply.body[5:]).row.columns
                row = {name: getattr(value, value.WhichOneof("kind")) for name, value in columns.items()}
        else:
            reply = await self.session.call(deadline, "GET", f"/v1/tables/registers/rows/{register.key}")
            row = None if reply.code else reply.json
        error = self.error_of(reply, "row-not-found")
        if not error:
            self.results.check("writes", register.observe(row))
        return error

    async def look_up(self, deadline):
        reply = await self.session.call(deadline, "POST", "/v1/lookup", {"table": "registers", "keys": [one.key for one in self.registers]})
        for register, row in zip(self.registers, () if reply.code else reply.json["rows"]):
            self.results.check("writes", register.observe(row))
        return self.error_of(reply)

    async def scan(self, register, deadline):
        reply = await self.session.call(deadline, "GET", f"/v1/tables/registers/rows?start={register.key}&limit=10")
        # An empty page proves nothing, because a page may end anywhere.
        if not reply.code and (rows := reply.json["rows"]):
            self.results.check("writes", register.observe(rows[0] if rows[0]["k"] == register.key else None))
        return self.error_of(reply)

    @staticmethod
    def grpc_key(register):
        return messages.Key(values=[messages.Value(int64_value=register.key)])

    @staticmethod
    def slot(register):
        return {"idempotency-key": f"register-{register.key}", "fs-sequence": str(register.sequence)}

    async def send_put(self, register, deadline, etag):
        """Sends the register's latest write. Returns the reply and the new etag."""
        row = register_row(register.key, register.sequence)
        if self.uses_grpc:
            columns = {"v": messages.Value(int64_value=row["v"]), "padding": messages.Value(text_value=row["padding"])}
            message = messages.WriteRequest(
                table="registers", key=self.grpc_key(register), row=messages.Row(columns=columns), if_match=etag)
            reply = await self.grpc(deadline, "Put", message, self.slot(register))
            return reply, None if reply.code else messages.WriteResponse.FromString(reply.body[5:]).etag
        headers = {**self.slot(register), **({"if-match": f'"{etag}"'} if etag else {})}
        reply = await self.session.call(deadline, "PUT", f"/v1/tables/registers/rows/{register.key}", row, headers)
        return reply, None if reply.code else int(reply.headers["etag"].strip('"'))

    async def put(self, register, deadline, is_conditional=False):
        register.begin()
        return self.conclude([register], *await self.send_put(register, deadline, register.etag if is_conditional else None))

    async def put_with_false_condition(self, register, deadline):
        sequence = register.begin()
        reply, _ = await self.send_put(register, deadline, etag=1)
        self.results.check("writes", register.reject(sequence) if reply.code else [f"register {register.key}: a false condition held"])
        return self.error_of(reply, "condition-failed")

    async def delete(self, register, deadline):
        register.begin(deletes=True)
        headers = {**self.slot(register), "if-match": f'"{register.etag}"'}
        return self.conclude([register], await self.session.call(deadline, "DELETE", f"/v1/tables/registers/rows/{register.key}", None, headers))

    async def batch(self, registers, deadline):
        operations = [
            {"op": "put", "table": "registers", "key": one.key, "row": register_row(one.key, one.begin()), "if_match": str(one.etag)}
            for one in registers]
        reply = await self.session.call(deadline, "POST", "/v1/batch", {"operations": operations}, self.slot(registers[0]))
        return self.conclude(registers, reply, None if reply.code else int(reply.json["results"][0]["etag"]))

    def conclude(self, registers, reply, etag=None):
        """Records the outcome of the latest write of these registers."""
        if reply.code == "condition-failed":
            self.results.check("writes", [f"registers {[one.key for one in registers]} lost their acknowledged etags: {reply}"])
        for register in registers:
            if not reply.code:
                register.acknowledge(register.sequence, etag)
            elif not reply.is_in_doubt:
                self.results.check("writes", register.reject(register.sequence))
        return self.error_of(reply)


class Abort(Exception):
    """Ends an attempt of a transaction, and carries the reason."""


class TransactionClient:
    """The retry loop of a transaction. Subclasses implement `attempt`, which raises `Abort` unless it reaches its end.

    Each attempt first locks and reads the client's `receipt`, which settles the outcome of earlier attempts, and then writes
    it. A transaction that is lost, or that commits despite an error or a rollback, therefore shows in that register.
    """

    async def request(self, deadline):
        plan, first = random.Random(self.random.random()), self.receipt.sequence + 1
        rolls_back = plan.random() < 0.05
        while True:
            try:
                await self.attempt(plan, first, rolls_back)
                return self.KIND, None
            except Abort as error:
                if time.monotonic() > deadline:
                    return self.KIND, str(error)
            await asyncio.sleep(plan.uniform(0.01, 0.1))

    def has_committed(self, row, first):
        """Checks the locked receipt. Returns whether it is from an attempt of this request, the first of which wrote `first`."""
        self.results.check("writes", self.receipt.observe(row, is_final=True))
        return (self.receipt.value or 0) >= first

    def reject(self, sequence):
        if sequence:
            self.results.check("writes", self.receipt.reject(sequence))


class Teller(TransactionClient, HTTPClient):
    """Transfers money between accounts in transactions of the row API, at all isolation levels."""

    KIND = "transaction"

    def __init__(self, pool, seed, token, receipt):
        super().__init__(pool, seed, token)
        self.receipt = receipt

    async def step(self, method, path, body=None, headers=None):
        reply = await self.session.attempt(method, path, body, headers)
        if reply.code:
            self.error_of(reply, "transaction-not-found", *CONFLICTS)
            if reply.retry == "later" and reply.code not in CONFLICTS:
                await asyncio.sleep(reply.pause)
            raise Abort(reply)
        return reply

    async def attempt(self, plan, first, rolls_back):
        isolation = plan.choice(("serializable", "repeatable-read", "read-committed"))
        transaction = (await self.step("POST", "/v1/transactions", {"isolation": isolation})).json["id"]
        inside = {"fs-transaction": transaction}
        locking = {**inside, "fs-lock": "update"}
        sequence = None
        try:
            [row] = (await self.step("POST", "/v1/lookup", {"table": "registers", "keys": [self.receipt.key]}, locking)).json["rows"]
            if not self.has_committed(row, first):
                lookup = {"table": "accounts", "keys": plan.sample(range(ACCOUNTS), 2)}
                rows = (await self.step("POST", "/v1/lookup", lookup, locking if isolation == "read-committed" else inside)).json["rows"]
                amount, sequence = plan.randint(1, 100), self.receipt.begin()
                operations = [
                    {"op": "put", "table": "accounts", "key": row["k"], "row": {"balance": row["balance"] + change}}
                    for row, change in zip(rows, (-amount, amount))]
                operations.append({"op": "put", "table": "registers", "key": self.receipt.key, "row": register_row(self.receipt.key, sequence)})
                await self.step("POST", "/v1/batch", {"operations": operations}, inside)
        except Abort as error:
            self.reject(sequence)
            if error.args[0].code not in CONFLICTS:
                await self.roll_back(transaction)
            raise
        if sequence and not rolls_back:
            await self.commit(transaction, sequence)
        else:
            self.reject(sequence)
            await self.roll_back(transaction)

    async def roll_back(self, transaction):
        """Repeats a rollback until it is answered. Returns None if the transaction is aborted, or else the error code."""
        end = time.monotonic() + OPERATION_TIMEOUT
        while True:
            reply = await self.session.attempt("POST", f"/v1/transactions/{transaction}/rollback")
            if reply.code in (None, "transaction-finished", "transaction-not-found"):
                return reply.code
            if time.monotonic() > end:
                raise Stuck(f"could not learn the outcome of transaction {transaction} within {OPERATION_TIMEOUT} s: {reply}")
            await asyncio.sleep(reply.pause)

    async def commit(self, transaction, sequence):
        """Follows "If the commit fails" in Docs/API/Transactions.md."""
        reply = await self.session.attempt("POST", f"/v1/transactions/{transaction}/commit")
        if reply.code in CONFLICTS:
            self.reject(sequence)
            raise Abort(reply)
        if reply.code:
            outcome = await self.roll_back(transaction)
            if outcome is None:
                self.reject(sequence)
            if outcome != "transaction-finished":
                raise Abort(reply)
        self.receipt.acknowledge(sequence)


class SQLClient(TransactionClient, Client):
    """Places, replaces and cancels orders, and adjusts the customers' balances, over PostgreSQL's protocol."""

    KIND = "sql"
    # The SQLSTATEs and classes that faults explain: connections, rollbacks, resources, operator intervention, lock timeouts.
    TRANSIENT = ("08", "40", "53", "57", "55P03")
    ROLLED_BACK = ("40001", "40P01")
    # The timeout of a statement.
    seconds = ATTEMPT

    def __init__(self, site, seed, token, receipt, user="app"):
        super().__init__(site, seed)
        self.token, self.receipt, self.user = token, receipt, user
        self.node, self.connection = self.random.choice(site.nodes), None

    @property
    def is_connected(self):
        return self.connection is not None and not self.connection.is_closed()

    async def connect(self):
        if self.is_connected:
            return
        connecting = asyncio.create_task(asyncpg.connect(
            host="127.0.0.1", port=self.site.ports[self.node - 1], user=self.user, password=self.token, database="filestore",
            ssl=self.site.sql_context, server_settings={"statement_timeout": f"{self.seconds}s"}))
        # asyncpg 0.27 leaks its socket if it is cancelled while it negotiates TLS, so a late connection is closed afterwards.
        await asyncio.wait([connecting], timeout=ATTEMPT)
        if not connecting.done():
            connecting.add_done_callback(lambda task: task.cancelled() or task.exception() or task.result().terminate())
            raise TimeoutError
        self.connection = connecting.result()

    async def execute(self, statement, *parameters):
        """Returns the first row of a statement with parameters. Closes the connection if the node does not respond."""
        watchdog = asyncio.get_running_loop().call_later(self.seconds + GRACE, self.close)
        try:
            return await (self.connection.fetchrow if parameters else self.connection.execute)(statement, *parameters)
        except AttributeError as error:
            # asyncpg 0.27 raises this if the connection is closed between the round trips of one statement.
            if not self.connection.is_closed():
                raise
            raise ConnectionAbortedError("the connection was closed during a statement") from error
        finally:
            watchdog.cancel()

    def close(self):
        if self.connection:
            self.connection.terminate()

    async def attempt(self, plan, first, rolls_back):
        sequence, is_committing = None, False
        try:
            await self.connect()
            await self.execute(f"begin isolation level {plan.choice(('serializable', 'repeatable read', 'read committed'))}")
            row = await self.execute("select k, v, padding from registers where k = $1 for update", self.receipt.key)
            if not self.has_committed(row and dict(row), first):
                sequence = self.receipt.begin()
                await self.execute(
                    "insert into registers (k, v, padding) values ($1, $2, $3) on conflict (k) do update set v = $2, padding = $3",
                    *register_row(self.receipt.key, sequence).values())
                await self.write(plan, sequence)
            is_committing = bool(sequence) and not rolls_back
            await self.execute("commit" if is_committing else "rollback")
        except SQL_ERRORS as error:
            state = self.note_error(error)
            if not is_committing or state in self.ROLLED_BACK:
                self.reject(sequence)
            await self.recover(state, str(error))
            raise Abort(f"{state or type(error).__name__}: {error}") from None
        if is_committing:
            self.receipt.acknowledge(sequence)
        else:
            self.reject(sequence)

    def note_error(self, error):
        """Records a failed attempt, and returns its SQLSTATE or None."""
        state = getattr(error, "sqlstate", None)
        self.results.failed_attempt(f"SQL {state or type(error).__name__}")
        if state and not state.startswith(self.TRANSIENT):
            self.results.check("responses", [f"SQLSTATE {state} at n{self.node}: {error}"])
        return state

    async def write(self, plan, sequence):
        key = plan.randrange(ORDERS // SQL_CLIENTS) * SQL_CLIENTS + self.receipt.key % SQL_CLIENTS
        adjust = "update customers set balance = balance + $2 where k = $1"
        if old := await self.execute("select customer, amount from orders where k = $1", key):
            await self.execute(adjust, old["customer"], -old["amount"])
        if old and plan.random() < 0.3:
            await self.execute("delete from orders where k = $1", key)
            return
        customer, amount = plan.randrange(CUSTOMERS), plan.randint(1, 100)
        await self.execute(adjust, customer, amount)
        await self.execute(
            "update orders set customer = $2, amount = $3, code = $4 where k = $1" if old else
            "insert into orders (k, customer, amount, code) values ($1, $2, $3, $4)", key, customer, amount, f"{key}-{sequence}")

    async def recover(self, state, message):
        """Ends the failed transaction. After anything but a conflict, the next attempt uses another node."""
        if state in self.ROLLED_BACK and not message.startswith("a shard is unavailable"):
            try:
                return await self.execute("rollback")
            except SQL_ERRORS:
                pass
        self.close()
        self.node = self.node % len(self.site.nodes) + 1


class Workload:
    """All clients. `connections` of them make single calls, and the tellers, SQL clients, guests (hotel.py) and clerks (shops.py) come in addition."""

    def __init__(self, site, seed, connections, make_guest, make_clerk):
        token, count = site.token_of("app"), connections * REGISTERS_PER_CLIENT
        self.registers = [Register(key) for key in range(count + TELLERS + SQL_CLIENTS + GUESTS)]
        receipts = self.registers[count:]
        self._pool = Pool(site, connections + TELLERS)
        # A client's registers are far apart, so that its batches and lookups span shards.
        rows = [RowClient(self._pool, f"{seed}/row/{number}", token, self.registers[number:count:connections], uses_grpc=number % 5 == 0)
                for number in range(connections)]
        tellers = [Teller(self._pool, f"{seed}/teller/{one.key}", token, one) for one in receipts[:TELLERS]]
        sql = [SQLClient(site, f"{seed}/sql/{one.key}", token, one) for one in receipts[TELLERS:-GUESTS]]
        guests = [make_guest(site, f"{seed}/guest/{one.key}", token, one) for one in receipts[-GUESTS:]]
        clerks = [make_clerk(site, f"{seed}/clerk/{number}", token) for number in range(CLERKS)]
        self._sql = sql + guests + clerks
        others = ((tellers, TRANSFER_SHARE), (sql, SQL_SHARE), (guests, GUEST_SHARE), (clerks, CLERK_SHARE))
        self._groups = ((rows, 1 - sum(share for _, share in others)), *others)
        self._clients = rows + tellers + self._sql
        self._tasks = {}

    @property
    def open_connections(self):
        return len(self._pool) + sum(client.is_connected for client in self._sql)

    async def connect(self):
        await until("open the clients' connections", self._pool.fill)

    async def run(self, rate):
        """Sends `rate` requests per second until `stop` is called and the requests in progress have ended."""
        try:
            async with asyncio.TaskGroup() as group:
                maintenance = group.create_task(self._pool.maintain())
                for clients, share in self._groups:
                    self._tasks |= {client: group.create_task(client.run(rate * share / len(clients))) for client in clients}
                await asyncio.wait(self._tasks.values())
                maintenance.cancel()
            # The load needs few connections at a time, so it would not notice a node that no longer accepts them all.
            await self.connect()
        finally:
            for client in self._clients:
                client.close()
            self._pool.close()

    def stop(self):
        for client, task in self._tasks.items():
            client.is_stopping = True
            if client.is_idle:
                task.cancel()
