"""mypy checks this file. With --strict, an `ignore` that is not needed is an error, so each one marks a misuse that is caught."""

from dataclasses import dataclass
from typing import Any, assert_type

import filestore


@dataclass
class Person:
    name: str
    born: int


def blocking(client: filestore.Client) -> None:
    people = client.table("people", Person)
    assert_type(people.get("ada"), filestore.Versioned[Person] | None)
    assert_type(next(people.scan(prefix="a")), Person)
    assert_type(client.table("people").lookup(["ada"]), list[dict[str, Any] | None])
    assert_type(client.transaction(lambda transaction: transaction.table("people", Person).get("ada")), Person | None)
    for event in people.watch(snapshot=True):
        if isinstance(event, filestore.Change):
            assert_type(event.after, Person | None)
    assert_type(people.delete_range(prefix="a").deleted, int)
    people.increment("ada", {"born": "1"})  # type: ignore[dict-item]
    people.put("ada", {"born": 1815})  # type: ignore[arg-type]
    people.get(1.5)  # type: ignore[arg-type]
    people.scan(prefx="a")  # type: ignore[call-arg]
    client.transaction(lambda _: None, isolation="snapshot")  # type: ignore[arg-type]


async def asynchronous(client: filestore.AsyncClient) -> None:
    people = client.table("people", Person)
    assert_type(await people.put("ada", Person("ada", 1815)), int)
    assert_type(await client.transaction(lambda transaction: transaction.table("people", Person).get("ada")), Person | None)
    async for person in people.scan():
        assert_type(person, Person)
    await people.get("ada", lock="update")  # type: ignore[call-arg]


def locks(client: filestore.Client) -> None:
    with client.lock("payroll", wait=1) as held:
        assert_type(held.token, filestore.FencingToken)
        client.table("people").put("ada", {}, lease=held.lease.id)
        client.table("people").put("ada", {}, lease=held.lease)  # type: ignore[arg-type]
    assert_type(next(client.election("scheduler").observe()), filestore.Leader | None)
