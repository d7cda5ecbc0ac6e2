// Schema: column types, values, keys, rows and table descriptions.
//
// This target converts between JSON, URL text and the stored forms of keys and rows. It does not depend on the storage
// engine, so clients can use it too.
//
// - *Cell*: the canonical bytes of one value. Every conversion goes through a cell: JSON → cell → row, path text → cell
//   → key, key → cell → JSON. (`Values/`)
// - *Key*: the cells of the primary key, encoded so that memcmp order is value order. (`Keys/`)
// - *Row*: the cells of all other columns, each readable without parsing the rest. (`Rows/`)
// - *Table*: an immutable, shared description and its layout. (`Descriptors/`)
//
// Invalid input is reported as a `Rejection`. Docs/Internals/Formats-tables.md documents the byte layouts, and golden tests fail
// when they change.

/// The limits of tables and of operations on them. API.md documents those that users see; the others bound memory use.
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
  package static let shardsMax = 10_000
  static let hashShardsMax = 256
  package static let replicasMax = 9
  /// Running jobs. `jobsMax` also counts finished jobs that are still recorded.
  package static let runningJobsMax = 256
  package static let jobsMax = 1024
  package static let lookupKeysMax = 10_000
  /// Keys of a lookup whose pages are requested together.
  package static let keysAheadMax = 1_000
  package static let scanRowsMax = 10_000
  package static let scanRowsDefault = 1000
  /// Keys that one page of a snapshot scan may skip for lack of a visible row, which takes about 20 ms.
  package static let skippedKeysMax = 10_000
  /// Bytes of JSON in one page of a scan, or in one lookup.
  package static let pageBytesMax = 16 << 20
  /// Initial replicas of a shard.
  package static let initialVotersMax = 64
  /// Deletions whose tombstones one advance command removes.
  package static let advanceStepsMax = 256
  /// Idempotency records that one expire command examines. They are not adjacent, so each may touch its own pages.
  package static let expireStepsMax = 8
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
