import FSEncoding
import FSPrimitives
import FSSchema

// A table lock stops the writers of a table in one shard, so that a transaction can replace the table
// (Docs/Decisions/0067).
//
//     held ─► sealed ─► released ─► closed
//       └─► (removed)                        the transaction was aborted, or rolled back to a savepoint
//
//     state key          value
//     37 | table id 4    state 1 | transaction id 16 | generation 4 | committed at 8        little-endian
//                        committed at 8                                                     once the table is closed

/// A transaction's lock on a table in one shard, and what remains of it after the commit.
package struct TableLock: Equatable, Sendable {
  package enum State: UInt8, Sendable {
    /// Acts like an intent on every row, and is resolved with the transaction's other intents.
    case held = 1
    /// The transaction has committed. The shard reports the table as dropped, and its leader tells the catalog.
    case sealed
    /// The catalog has recorded the drop, so the table may be closed.
    case released
  }

  package let table: TableID
  package internal(set) var state = State.held
  package let holder: TransactionID
  var generation: UInt32
  /// Zero while the lock is held.
  package internal(set) var committedAt = Timestamp.zero

  static let kind: UInt8 = 0x37
  /// A closed table keeps only the commit timestamp, which change feeds still need.
  static let closedBytes = 8

  static func key(_ table: TableID) -> [UInt8] { [kind] + StateKey.rowPrefix(table).dropFirst() }

  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    key.count == StateKey.rowPrefixBytes && (value.count == closedBytes || TableLock(key, value) != nil)
  }

  var encoded: [UInt8] {
    var writer = ByteWriter(capacity: 32)
    writer.write(state.rawValue)
    holder.encode(into: &writer)
    writer.write(generation)
    writer.write(committedAt.rawValue)
    return writer.bytes
  }

  var encodedAsClosed: [UInt8] { encoded.suffix(Self.closedBytes) }
}

extension TableLock {
  /// Decodes an entry. Returns nil if it is malformed, or the table is closed.
  init?(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    var reader = ByteReader(value)
    do throws(DecodeError) {
      guard let state = State(rawValue: try reader.read()) else { return nil }
      self.init(
        table: TableID(key.bigEndian(1)), state: state, holder: try TransactionID(from: &reader),
        generation: try reader.read(), committedAt: try reader.readTimestamp() ?? .zero)
    } catch { return nil }
    guard reader.isAtEnd else { return nil }
  }
}

/// Where a read of a table's idempotency records continues.
package struct RecordPosition: Hashable, Sendable {
  /// A state key of the table, which selects the shard.
  package var shardKey: [UInt8]
  /// The key of the shard's next record; empty for its first.
  package var record: [UInt8]

  package init(shardKey: [UInt8], record: [UInt8] = []) { (self.shardKey, self.record) = (shardKey, record) }

  func encode(into writer: inout ByteWriter) {
    writer.writeSized(shardKey)
    writer.writeSized(record)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    (shardKey, record) = (try reader.readKey(), Array(try reader.readSized(limit: TableLimits.stateKeyBytesMax)))
  }
}

/// Some idempotency records of a table. Their lifetimes are the remaining ones.
package struct RecordPage: Hashable, Sendable {
  package var records: [RecordedResult]
  /// Nil after the table's last shard.
  package var next: RecordPosition?

  package init(records: [RecordedResult], next: RecordPosition?) { (self.records, self.next) = (records, next) }
}

extension RecordedResult {
  /// See `IdempotencyKey.name`.
  package var name: [UInt8] { key.suffix(IdempotencyKey.nameBytes) }

  /// The encoded key of the write's first row, without the table's prefix. Nil for a slot, which belongs to no row.
  package var firstRow: [UInt8]? {
    sequence == 0 ? Array(key.dropFirst(StateKey.rowPrefixBytes).dropLast(IdempotencyKey.nameBytes)) : nil
  }
}

extension IdempotencyKey {
  /// The hash of the user and the key, which is all that a record has of them.
  package var name: [UInt8] {
    var name: [UInt8] = []
    appendName(to: &name)
    return name
  }
}
