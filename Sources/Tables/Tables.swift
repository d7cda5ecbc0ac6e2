// Tables: the state machine that a shard runs.
//
// # Purpose
//
// A shard replicates opaque commands (Raft) and stores opaque keys and values (Store). This target gives them meaning:
// column types, schemas, order-preserving keys, compact rows, JSON conversion, commands and replies. The deterministic
// `ShardMachine.apply` turns one command into changes to the tree.
//
// # The path of a write
//
//     PUT /v1/tables/packages/rows/bash  {"size": 7}
//       │  Catalog.table(named:)                      name → Table (description and layout), in memory
//       │  CommandWriter.put                          path → key bytes, JSON → row bytes, one command
//       ▼  … the log …
//     ShardMachine.apply(command, version, store)     stage: find, evaluate, prepare; PageMissing → load, retry
//       │                                             commit: change the tree; cannot fail
//       ▼
//     Reply                                           created(version), conditionFailed(current), …
//
// Reads are similar: `ReadWriter` encodes a request, and `ShardMachine.read` returns JSON.
//
// # Components, from the bottom up
//
// - *Cell*: the canonical bytes of one value. Every conversion goes through a cell: JSON → cell → row, path text → cell
//   → key, key → cell → JSON. (`Values/`)
// - *Key*: the cells of the primary key, encoded so that memcmp order is value order. (`Keys/`)
// - *Row*: the cells of all other columns, each readable without parsing the rest. (`Rows/`)
// - *Table*: an immutable, shared description and its layout. *Catalog*: the tables of a shard. The first shard holds
//   the system tables, and every other shard holds one user table. (`Schema/`)
// - *State key*: kind byte, table id, key. *Stored value*: version, row. (`Schema/StateKey.swift`)
// - *Command* and *Reply*: versioned binary formats. (`Commands/`)
// - *MVCC history*: retained row versions, their garbage collection, and pinned snapshots. (`MVCC/`)
// - *Span*: the keys that a shard owns. *Job*: the catalog's record of a split, merge or move. (`Shards/`)
// - *Idempotency record*: the outcome of a write that may be retried. (`Idempotency/`)
// - *Staged batch*: a batch that is too large for one command, divided into parts. (`Batches/`)
//
// Docs/Formats-tables.md documents the byte layouts, and golden tests fail when they change.
//
// # Invariants
//
// 1. `apply` reads only the command and the shard's own state, so replicas that apply the same log are identical.
// 2. `apply` changes nothing before its last possible `PageMissing`, and nothing at all when it rejects a command.
// 3. The in-memory catalog equals what `ShardMachine.restore` would load from the tree.
// 4. `totals.stateHash` is the sum modulo 2^64 of `entryHash` over every key and value of the shard.
// 5. Every row in the tree was validated against its table's layout when it was applied, so readers may trap on an
//    invalid row.
//
// # Limitations
//
// An existing table's schema cannot be changed, so its schema version is always 1. MVCC covers rows but not tables: a
// snapshot does not keep a dropped table readable. Text sorts by its UTF-8 bytes, without collation.

/// The limits of this target. API.md documents those that users see; the others bound memory use.
package enum TableLimits {
  /// Bytes of an encoded key.
  package static let keyBytesMax = 4096
  /// Bytes of an encoded row, without its version.
  package static let rowBytesMax = 1 << 20
  package static let columnsMax = 1000
  package static let nameBytesMax = 63
  package static let batchOperationsMax = 10_000
  /// Bytes of an encoded batch.
  package static let batchBytesMax = 16 << 20
  /// The operations and bytes that one batch command may have. A larger batch is staged in parts.
  package static let partOperationsMax = 1000
  package static let partBytesMax = 1 << 20
  /// Bytes of the rows that those operations read and write, all of which are in memory at once.
  package static let partRowBytesMax = 8 << 20
  /// Bytes of any command, enough for a maximum-size row and its key.
  package static let commandBytesMax = rowBytesMax + keyBytesMax + 1024
  /// Bytes of an encoded table description.
  package static let descriptionBytesMax = 256 << 10
  /// Bytes of a description's JSON. The JSON and binary forms must fit in one catalog row together, and escaping can
  /// turn one byte into six.
  package static let descriptionJSONBytesMax = 512 << 10
  package static let tablesMax = 10_000
  /// The total number of shards in all split tables.
  static let shardsMax = 10_000
  static let hashShardsMax = 256
  package static let replicasMax = 9
  /// Running jobs. `jobsMax` also counts finished jobs that are still recorded.
  package static let runningJobsMax = 256
  static let jobsMax = 1024
  package static let lookupKeysMax = 10_000
  /// Keys of a lookup whose pages are requested together.
  static let keysAheadMax = 1_000
  package static let scanRowsMax = 10_000
  package static let scanRowsDefault = 1000
  /// Keys that one page of a snapshot scan may skip for lack of a visible row, which takes about 20 ms.
  static let skippedKeysMax = 10_000
  /// Bytes of JSON in one page of a scan, or in one lookup.
  package static let pageBytesMax = 16 << 20
  /// Nesting depth of arrays and objects in any JSON.
  package static let jsonDepthMax = 128
  /// Initial replicas of a shard.
  package static let initialVotersMax = 64
  /// Deletions whose tombstones one advance command removes.
  static let advanceStepsMax = 256
  /// Idempotency records that one expire command examines. They are not adjacent, so each may touch its own pages.
  static let expireStepsMax = 8
  /// The most that one command can advance a shard's clock, in milliseconds (one hour).
  package static let advanceMax: UInt32 = 3_600_000
  package static let serialBytesMax = 128
  /// Snapshots pinned at the same time, and bytes in the name of a pin's owner.
  package static let pinsMax = 64
  package static let pinOwnerBytesMax = 256
  /// The longest hold on a shard's history before a snapshot is pinned, in milliseconds.
  package static let holdMillisecondsMax: UInt32 = 600_000
  /// The longest lifetime of a pin, in milliseconds (one week).
  package static let pinMillisecondsMax: UInt32 = 604_800_000
  /// Node records, including those of removed nodes, which are never deleted.
  package static let nodesMax = 256
  /// Bytes of a node's address: the longest host name in brackets, a colon and a port.
  package static let addressBytesMax = 261
  package static let decimalDigitsMax = 38
}
