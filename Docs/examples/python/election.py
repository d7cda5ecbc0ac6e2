"""A leader election. One candidate at a time does the work, and its fencing token keeps a former leader from doing harm.

A leader can lose its lease during a long pause without noticing. The ledger therefore remembers the highest token that it has seen,
and rejects lower ones in the transaction that writes.

    . Cluster/.local/env && python Docs/examples/python/election.py
"""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import filestore
from filestore import Column, FencingToken


@dataclass
class Ledger:
    epoch: int
    version: int
    entries: list[str]


def append(client: filestore.Client, token: FencingToken, entry: str) -> bool:
    """Adds an entry, unless a later leader has written."""

    def write(transaction: filestore.Transaction) -> bool:
        table = transaction.table("ledgers", Ledger)
        ledger = table.get("main", lock="update") or Ledger(0, 0, [])
        if token < FencingToken(ledger.epoch, ledger.version):
            return False
        table.put("main", Ledger(token.epoch, token.version, [*ledger.entries, entry]))
        return True

    return client.transaction(write)


def run_candidate(client: filestore.Client, name: str) -> FencingToken:
    """Waits in the queue of candidates to become the leader, writes two entries, and resigns."""
    with client.election("ledger").campaign(name) as leadership:
        for _ in range(2):
            if leadership.lease.is_alive:
                append(client, leadership.token, name)
        return leadership.token


def main() -> None:
    with filestore.Client(filestore.Configuration.from_environment()) as client, ThreadPoolExecutor() as threads:
        columns = [Column("name", "text"), Column("epoch", "int64"), Column("version", "int64"), Column("entries", "json")]
        client.create_table("ledgers", columns, ["name"], if_absent=True)
        tokens = list(threads.map(lambda name: run_candidate(client, name), ["ann", "bob", "eve"]))
        ledger = client.table("ledgers", Ledger).get("main")
        assert ledger is not None
        entries = ledger.row.entries
        changes = sum(earlier != later for earlier, later in zip(entries, entries[1:]))
        print(f"{len(entries)} entries, {changes} changes of leader")
        print("the first leader can still write:", append(client, min(tokens), "late"))
        client.drop_table("ledgers")


if __name__ == "__main__":
    main()
