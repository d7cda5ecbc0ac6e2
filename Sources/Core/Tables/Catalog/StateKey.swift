import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

// The key layout of a shard's tree, and the totals maintained over it.
//
//     state key     20 | table id, 4 bytes big-endian | key           a row
//     stored value  version 8 | previous 2 | row                      little-endian
//
// The first byte is the kind. Old versions (MVCC/HistoryKey.swift) and idempotency records
// (Idempotency/IdempotencyRecord.swift) have their own kinds, and so do the entries of transactions
// (Transactions/TransactionEntries.swift), table definitions (Colocation/TableEntries.swift) and the change index
// (Changes/ChangeIndex.swift). 00 and FF are unused, so that some key sorts before and after every kind.
//
// *previous* links to the preceding version, which is stored in the history under (version, previous). FFFF means that
// none is retained. FFFE means the same, and that the row is preceded by its etag in the datacenter that wrote it (8).

package enum StateKey {
  package static let rowKind: UInt8 = 0x20
  /// A key that sorts after all rows and before all other entries.
  package static let rowsEnd = [rowKind + 1]
  /// Bytes before the encoded key of a row.
  package static let rowPrefixBytes = 5
  package static let bytesMax = rowPrefixBytes + TableLimits.keyBytesMax

  /// Appends the prefix shared by the state keys of all rows of a table.
  package static func appendRowPrefix(_ table: TableID, to out: inout [UInt8]) {
    out.append(rowKind)
    out.appendBigEndian(table.rawValue)
  }

  /// Whether the state key has the table's row prefix.
  static func hasRowPrefix(_ key: UnsafeRawBufferPointer, _ table: TableID) -> Bool {
    key.count >= rowPrefixBytes && key[0] == rowKind && key.bigEndian(1, as: UInt32.self) == table.rawValue
  }

  package static func rowPrefix(_ table: TableID) -> [UInt8] {
    var out: [UInt8] = []
    appendRowPrefix(table, to: &out)
    return out
  }

  /// Returns a key that sorts after the rows of a table and before those of the next one.
  package static func rowsEnd(of table: TableID) -> [UInt8] { prefixEnd(rowPrefix(table)) }
}

package enum StoredValue {
  /// Bytes before the row.
  package static let headerBytes = 10
  package static let bytesMax = headerBytes + 8 + TableLimits.rowBytesMax
  /// The value of `previous` when no earlier version is retained.
  static let noPrevious: UInt16 = 0xFFFF
  static let hasOrigin: UInt16 = 0xFFFE

  package static func version(_ value: UnsafeRawBufferPointer) -> Timestamp {
    Timestamp(value.littleEndian(0, as: UInt64.self))
  }
  static func previous(_ value: UnsafeRawBufferPointer) -> UInt16 {
    isReplicated(value) ? noPrevious : value.littleEndian(8, as: UInt16.self)
  }
  package static func row(_ value: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer { value.rest(rowOffset(value)) }
  static func rowOffset(_ value: UnsafeRawBufferPointer) -> Int { headerBytes + (isReplicated(value) ? 8 : 0) }

  /// Returns the etag of a row that was written in another datacenter.
  static func origin(_ value: UnsafeRawBufferPointer) -> Timestamp? {
    isReplicated(value) ? Timestamp(value.littleEndian(headerBytes)) : nil
  }
  static func etag(_ value: UnsafeRawBufferPointer) -> Timestamp { origin(value) ?? version(value) }

  /// Whether the value is long enough for its header.
  package static func hasHeader(_ value: UnsafeRawBufferPointer) -> Bool {
    value.count >= headerBytes && value.count >= rowOffset(value)
  }

  @inline(__always) private static func isReplicated(_ value: UnsafeRawBufferPointer) -> Bool {
    value.littleEndian(8, as: UInt16.self) == hasOrigin
  }

  /// Writes a stored value into `target`, which must have exactly the right size.
  static func write(
    _ version: Timestamp, previous: UInt16, _ row: UnsafeRawBufferPointer, to target: UnsafeMutableRawBufferPointer
  ) {
    precondition(target.count == headerBytes + row.count, "the target must have exactly the value's size")
    target.storeBytes(of: version.rawValue.littleEndian, as: UInt64.self)
    target.storeBytes(of: previous.littleEndian, toByteOffset: 8, as: UInt16.self)
    UnsafeMutableRawBufferPointer(rebasing: target[headerBytes...]).copyMemory(from: row)
  }
}

/// Returns a tree entry's contribution to the state hash.
package func entryHash(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> UInt64 {
  stableHash(value, seed: stableHash(key))
}

/// Totals over the whole shard, updated by every change. The node saves them with the applied index.
@usableFromInline package struct ShardTotals: Equatable, Sendable {
  /// Sum modulo 2^64 of `entryHash` over all entries: independent of the order of changes, equal on equal replicas.
  package var stateHash: UInt64 = 0
  /// The number of live rows in all tables, including system tables.
  package var rows: UInt64 = 0
  package var history = HistoryTotals()
  /// Empty in most shards, so `encode` omits it. The shard record stores it as an optional field.
  package var idempotency = IdempotencyTotals()
  /// Stored like `idempotency`.
  package var transactions = TransactionTotals()
  /// Stored like `idempotency`.
  package var tables = TableTotals()
  /// Stored like `idempotency`.
  package var changes = ChangeTotals()

  package static let encodedBytes = 16 + HistoryTotals.encodedBytes

  /// Creates the totals of an empty shard, which with `retainsHistory` can be read at any timestamp from the start.
  package init(retainsHistory: Bool = false) { history.isRetained = retainsHistory }

  package func encode(into writer: inout ByteWriter) {
    writer.write(stateHash)
    writer.write(rows)
    history.encode(into: &writer)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    stateHash = try reader.read()
    rows = try reader.read()
    history = try HistoryTotals(from: &reader)
  }
}

extension TableLimits {
  /// Bytes of a state key of any kind.
  package static let stateKeyBytesMax = StoreLimits.keyCountMax
}
