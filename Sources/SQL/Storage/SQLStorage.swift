// SQLStorage: the stored form of rows, and the ways in which they reach the node and come back. It runs no plan, and evaluates no
// expression.
//
//     reads     the node ─► RangeReader, KeyReader ─► a block of stored rows ─► BlockDecoder ─► Vectors
//     writes    Datums ─► TableLayout ─► WriteSet ─► StorageTransaction ─► the node's write buffer
//     loads     Vectors ─► VectorEncoder ─► EntryBuffer ─► BulkLoad ─► StorageTransaction ─► runs in the shards
//
// The module reaches its statement only through `StorageEnvironment`, and the node only through `StorageSession`. SQLExecutor calls it
// once for each batch, row or key. Only `Vector` is used for each value, so its accessors are `@inlinable` (Docs/Decisions/0079).
//
// - Transaction/: the node's transaction, with its reads, locks and writes. Start with StorageTransaction.swift.
// - Requests/: the node's requests and errors in SQL's terms, such as the privileges that an operation needs.
// - Layout/: the keys and the encoding of rows and index entries (Docs/Internals/Formats-sql.md).
// - Vectors/: the values of one column for a batch of rows (Docs/Decisions/0098).
// - LargeValues/: values that are stored outside their rows (Docs/Decisions/0104).
// - KeyChanges/: leads a statement to the rows whose primary keys have changed since its snapshot (Docs/Decisions/0155).
// - ChangeRecords/: the order of a transaction's changes, for replication slots (Docs/Decisions/0237).
// - Bulk/: sorts the entries of a load or a large change, and sends them as runs (Docs/Decisions/0103).
// - Scans/: reads a range with several helpers, or by a program on the shards, and sorts the row keys of a long index scan.
// - Search/: finds the keys of rows in the posting lists of an inverted index (Docs/Decisions/0181), and by the codes of an
//   approximate one (Docs/Decisions/0234).
// - Copy/: converts the fields of COPY FROM into vectors.
// - Sorting/: sorts vectors of rows, in memory or through files (Docs/Decisions/0100).
// - Files/: encrypted temporary files of bytes and of rows.
// - Temporary/: the rows of temporary tables, which never reach the node (Docs/Decisions/0133).
//
// # Invariants
//
// 1. A key is locked before it is written, unless it is part of a run. A write that relies on `PendingLocks` reaches the node only
//    after them.
// 2. Stored bytes are not trusted. An invalid row is an error, never a trap.
