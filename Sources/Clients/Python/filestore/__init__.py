"""The Python client of FileStore. Docs/API/Python.md is its guide.

    with filestore.Client(filestore.Configuration.from_environment()) as client:
        people = client.table("people")
        version = people.put("ada", {"born": 1816}, if_absent=True)
        people.patch("ada", {"born": 1815}, if_version=version)

`AsyncClient` has the same calls for asyncio, and is the only implementation. `Client` runs one on a thread of its own.

The modules, from the application down to the network:

    _blocking, _portal        `Client` and its tables, and the thread on which their calls run
    _client, _tables          `AsyncClient` and its tables
    _transactions, _watches   the calls that consist of several requests
    _leases, _locks           leases and their renewal, locks and elections
    _calls, _coding           builds each request and parses its response; pure
    _dispatcher               sends one request until it has a final result
    _router                   chooses the node for an attempt, and fetches shard maps
    _routes, _keys, _retries  the cache of leaders, the encoding of keys, and the rules for retries; pure
    _pool, _connection        HTTP/2

To add a call, describe it in `_calls`, and give it a method in the asyncio class and in the blocking one. Background
work is a task on the client's event loop, which also runs while a blocking application is busy.
"""

from ._blocking import Client, Election, HeldLock, Lease, Table, Transaction, TransactionTable
from ._calls import (
    Amounts,
    Check,
    Column,
    ColumnType,
    Delete,
    DeleteRange,
    Increment,
    Insert,
    Operation,
    Page,
    Patch,
    Put,
    RangeOptions,
    Result,
    ScanOptions,
    SQLResult,
    Versioned,
)
from ._client import AsyncClient, AsyncTransaction
from ._coding import Key, KeyValue
from ._configuration import CallReport, Certificate, Configuration, Password, Token
from ._errors import (
    Aborted,
    Closed,
    CodingError,
    ConditionFailed,
    ConfigurationError,
    FileStoreError,
    LockTaken,
    OutcomeUnknown,
    Problem,
    Rejected,
    Unavailable,
)
from ._leases import AsyncLease
from ._locks import AsyncElection, AsyncHeldLock, FencingToken, Leader
from ._tables import AsyncTable, AsyncTransactionTable
from ._watches import Change, Checkpoint, Dropped, Event, WatchOptions

__all__ = [
    "Aborted", "Amounts", "AsyncClient", "AsyncElection", "AsyncHeldLock", "AsyncLease", "AsyncTable",
    "AsyncTransaction", "AsyncTransactionTable", "CallReport", "Certificate", "Change", "Check", "Checkpoint", "Client",
    "Closed", "CodingError", "Column", "ColumnType", "ConditionFailed", "Configuration", "ConfigurationError", "Delete",
    "DeleteRange", "Dropped", "Election", "Event", "FencingToken", "FileStoreError", "HeldLock", "Increment", "Insert",
    "Key", "KeyValue", "Leader", "Lease", "LockTaken", "Operation", "OutcomeUnknown", "Page", "Password", "Patch",
    "Problem", "Put", "RangeOptions", "Rejected", "Result", "SQLResult", "ScanOptions", "Table", "Token", "Transaction",
    "TransactionTable", "Unavailable", "Versioned", "WatchOptions",
]
