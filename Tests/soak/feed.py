"""The consumer of the change feed."""

import asyncio
import json
import time

from model import Mirror, broken_invariants
from session import Reply, Session
from sites import OPERATION_TIMEOUT, Stuck, until

SUBSCRIPTION = "soak"
# Seconds. An idle feed sends a checkpoint every second, so after `SILENCE_MAX` the consumer tries another node.
SILENCE_MAX, ACKNOWLEDGE_EVERY = 10, 2


class Feed:
    """Keeps a `Mirror` of all tables through a subscription, and checks it at every checkpoint."""

    def __init__(self, site, registers):
        self.mirror = Mirror(registers)
        self.has_snapshot = asyncio.Event()
        self._site, self._results, self._token = site, site.results, site.token_of("consumer")
        self._cursor, self._advanced = None, time.monotonic()

    async def run(self):
        """Runs until it is cancelled."""
        with Session(self._site, self._token) as reader, Session(self._site, self._token, seconds=SILENCE_MAX) as writer:
            await until("subscribe", writer.expect, "POST", "/v1/subscriptions", {"name": SUBSCRIPTION}, None, ("subscription-exists",))
            async with asyncio.TaskGroup() as group:
                group.create_task(self._follow(reader))
                group.create_task(self._acknowledge(writer))

    async def _acknowledge(self, session):
        await self.has_snapshot.wait()
        while True:
            await session.attempt("PATCH", f"/v1/subscriptions/{SUBSCRIPTION}", {"cursor": self._cursor})
            await asyncio.sleep(ACKNOWLEDGE_EVERY)
            if time.monotonic() > self._advanced + OPERATION_TIMEOUT:
                raise Stuck(f"the feed has sent no checkpoint for {OPERATION_TIMEOUT} s")

    async def _follow(self, session):
        while True:
            if await session.connect():
                try:
                    await self._read(session)
                except (ConnectionError, TimeoutError):
                    pass
                session.move()
                self._results.operations["feed resumptions"] += 1
            await asyncio.sleep(0.2)

    async def _read(self, session):
        start = f"after={self._cursor}" if self._cursor else "snapshot=true"
        await session.send("GET", f"/v1/changes?subscription={SUBSCRIPTION}&{start}")
        connection, lines = session.connection, []
        while not connection.has_ended:
            async with asyncio.timeout(SILENCE_MAX):
                await connection.receive()
            if connection.headers.get(":status") != "200":
                continue
            *texts, connection.body = connection.body.split(b"\n")
            for line in map(json.loads, texts):
                if "resolved" in line:
                    self._reach_checkpoint(line["resolved"], lines)
                    lines = []
                else:
                    lines.append(line)
        reply = Reply(connection.headers, connection.body)
        if reply.retry == "never":
            self._results.check("feed", [str(reply)])
            raise Stuck("the feed cannot be resumed")

    def _reach_checkpoint(self, cursor, lines):
        problems = [f"checkpoint {cursor} follows {self._cursor}"] if int(cursor) < int(self._cursor or 0) else []
        self._results.check("feed", problems + self.mirror.apply(lines))
        if any(line["table"] != "registers" for line in lines):
            self._results.check("invariants", [f"in the feed at {cursor}, {one}" for one in broken_invariants(self.mirror.state)])
        self._results.operations["changes in the feed"] += len(lines)
        self._cursor, self._advanced = cursor, time.monotonic()
        self.has_snapshot.set()
