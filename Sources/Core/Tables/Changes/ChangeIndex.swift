import FSEncoding
import FSPrimitives
import FSSchema

// The change index, which lists a shard's row changes in the order of their commit timestamps (Docs/Decisions/0051). It
// shares the tree with the rows, and is written only while a subscription covers one of the shard's tables.
//
//     state key                                                   value
//     2D | timestamp 8 | the row's state key without its kind | 00    the stored value before the change
//     2D | timestamp 8 | the row's state key without its kind | 01    the row after the change
//     2D | timestamp 8 | the row's state key without its kind | 02    a `CarriedRecord`, for a standby
//     2D | timestamp 8 | the row's state key without its kind | 03    the text of a `ChangeNote`, for replication slots
//     2D | timestamp 8                                            only in the system shard: a `TimeMark`'s time, 8 bytes
//
// An insert has only the second entry, a delete only the first, and an update both. Several writes of one row at one
// timestamp therefore combine into their net effect. The entries are copies, so they do not hold back the MVCC history.

enum ChangeKey {
  static let kind: UInt8 = 0x2D
  /// The bytes before the table's ID.
  static let prefixBytes = 9
  static let bytesMax = prefixBytes + StateKey.bytesMax

  enum Side: UInt8 { case before, after, record, note }

  /// Returns a key that sorts before all changes at `timestamp`, and after all earlier ones.
  static func start(of timestamp: Timestamp) -> [UInt8] {
    var key = [kind]
    key.appendBigEndian(timestamp.rawValue)
    return key
  }

  static func key(_ timestamp: Timestamp, _ stateKey: UnsafeRawBufferPointer, _ side: Side) -> [UInt8] {
    var key = [kind]
    key.reserveCapacity(prefixBytes + stateKey.count)
    key.appendBigEndian(timestamp.rawValue)
    key.append(contentsOf: stateKey.rest(1))
    key.append(side.rawValue)
    return key
  }

  /// Returns nil if the key is not in the change index.
  static func timestamp(of key: UnsafeRawBufferPointer) -> Timestamp? { HistoryKey.version(key, of: kind) }

  /// Returns the table and the encoded key of a change's row.
  static func row(of key: UnsafeRawBufferPointer) -> (table: TableID, key: UnsafeRawBufferPointer) {
    (TableID(key.bigEndian(prefixBytes)), key.part(prefixBytes + 4, key.count - prefixBytes - 5))
  }

  /// Whether the entry is well formed. It does not check a row against its table, which may have been dropped.
  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    guard timestamp(of: key) != nil else { return false }
    guard key.count > prefixBytes else { return value.count == 8 }
    guard key.count >= prefixBytes + StateKey.rowPrefixBytes, let side = Side(rawValue: key[key.count - 1]) else {
      return false
    }
    return side != .before || StoredValue.hasHeader(value)
  }
}

/// The part of a shard's totals that concerns its change index.
///
///     flags 1 (bit 0: capturing, bit 1: trimming) | complete after 8 | catalog version 8 | bytes 8        little-endian
package struct ChangeTotals: Equatable, Sendable {
  /// Whether writes are added to the index.
  package var isCapturing = false
  /// Whether the index has entries that are due for removal.
  package var isTrimming = false
  /// While the shard is capturing, the index has every change after this timestamp.
  package var completeAfter = Timestamp.zero
  /// The version of the catalog on which the last `CaptureCommand` was based.
  package var catalogVersion = Timestamp.zero
  /// The total size of the entries' keys and values.
  package var bytes: UInt64 = 0

  package init(isCapturing: Bool = false) { self.isCapturing = isCapturing }

  /// Whether the shard's leader has to maintain the index.
  @inline(__always) package var isActive: Bool { isCapturing || bytes > 0 }

  package func encode(into writer: inout ByteWriter) {
    writer.write(UInt8((isCapturing ? 1 : 0) | (isTrimming ? 2 : 0)))
    for number in [completeAfter.rawValue, catalogVersion.rawValue, bytes] { writer.write(number) }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    let flags: UInt8 = try reader.read()
    guard flags <= 3 else { throw .invalid("unknown flags of a change index") }
    (isCapturing, isTrimming) = (flags & 1 != 0, flags & 2 != 0)
    (completeAfter, catalogVersion) = (try reader.readTimestamp() ?? .zero, try reader.readTimestamp() ?? .zero)
    bytes = try reader.read()
  }
}

/// Starts or stops a shard's change index, and removes a bounded number of its oldest entries. Retries and late delivery
/// are safe, because a shard ignores what was decided from an older catalog than the last command.
///
///     capturing 1 | catalog version 8 | needed after 8 | byte limit 8
package struct CaptureCommand: Equatable, Sendable {
  package var isCapturing: Bool
  package var catalogVersion: Timestamp
  /// No subscription needs the changes up to this timestamp.
  package var neededAfter: Timestamp
  /// Beyond this size the oldest changes are removed, even if they are needed.
  package var bytesMax: UInt64

  package init(isCapturing: Bool, catalogVersion: Timestamp, neededAfter: Timestamp = .zero, bytesMax: UInt64 = .max) {
    (self.isCapturing, self.catalogVersion) = (isCapturing, catalogVersion)
    (self.neededAfter, self.bytesMax) = (neededAfter, bytesMax)
  }

  package func encode(into writer: inout ByteWriter) {
    writer.writeBool(isCapturing)
    for number in [catalogVersion.rawValue, neededAfter.rawValue, bytesMax] { writer.write(number) }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(
      isCapturing: try reader.readBool(), catalogVersion: try reader.readTimestamp() ?? .zero,
      neededAfter: try reader.readTimestamp() ?? .zero, bytesMax: try reader.read())
  }
}

/// A reading of the wall clock, taken when every timestamp up to `timestamp` had been issued.
package struct TimeMark: Hashable, Sendable {
  package var timestamp: Timestamp
  package var time: DateTime

  package init(_ timestamp: Timestamp, _ time: DateTime) { (self.timestamp, self.time) = (timestamp, time) }

  package func encode(into writer: inout ByteWriter) {
    writer.writeTimestamp(timestamp)
    writer.write(time.microseconds)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(try reader.readTimestamp() ?? .zero, DateTime(microseconds: try reader.read()))
    guard time.isPrintable else { throw .invalid("a time that is out of range") }
  }
}

/// The net change of one row at one timestamp. At least one of `before`, `after`, `record` and `note` is set.
package struct RowChange: Equatable, Sendable {
  package var table: TableID
  /// The encoded key, without the table prefix.
  package var key: [UInt8]
  /// The commit timestamp, which is the row's version after the change.
  package var timestamp: Timestamp
  /// The encoded rows.
  package var before: [UInt8]?
  package var after: [UInt8]?
  /// The etags of `before` and `after`. The latter is the timestamp, except in a snapshot of replicated rows.
  package var beforeETag = Timestamp.zero
  package var etag: Timestamp
  /// The encoded `CarriedRecord` of an idempotent write whose first row this is.
  package var record: [UInt8]?
  /// The text of the `ChangeNote` that was written to this key. Such a key has no `record`.
  package var note: [UInt8]?

  package init(table: TableID, key: [UInt8], timestamp: Timestamp, before: [UInt8]? = nil, after: [UInt8]? = nil) {
    (self.table, self.key, self.timestamp, self.before, self.after) = (table, key, timestamp, before, after)
    etag = timestamp
  }
}
