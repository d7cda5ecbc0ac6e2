// Large values (Docs/Decisions/0104 and 0350).
//
// When a row is too large, its largest values are cut into chunks, which are compressed one by one and written as further
// rows of the same stored table. The row keeps a `ValuePointer` for each:
//
//     key of the row          ─►  02 | pointers | the other columns
//     FF | value's id | 0     ─►  chunk
//     FF | value's id | 1     ─►  chunk
//
// `ValuePlacement` decides which values leave. From cluster version 4, that begins with rows of 2 KiB, and the chunks of a *medium*
// value, which has at most 64 KiB, are so small that they share the leaves of the store.
//
// The layers below SQL see only rows of a bounded size, so transactions, splits, backups and the standby need no special case.
//
// # Invariants
//
// 1. A chunk is never changed, and an id is never used again: it consists of a time in microseconds that only grows within a
//    process, and of that process's random number. A read that finds all chunks of a value therefore has that value, whatever
//    its timestamp.
// 2. Exactly one row points to a value. Its chunks are written and deleted by the transaction that writes and removes the
//    pointer, which holds the row's lock. So every snapshot has the chunks of its rows, and no others.
// 3. A chunk is written before its pointer, and deleted after it. A transaction thus also finds the values of the rows that it
//    has written itself.

import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The sizes that decide which values leave their rows. The simulator makes them small.
package struct LargeValueSettings: Sendable {
  /// A larger row moves values out until it has this size. By default, that is the most that a direct read returns.
  package var inlineRowBytes = 64 << 10
  /// The size of a chunk before compression.
  package var chunkBytes = 256 << 10
  /// Whether the cluster's version and the table allow the rules of Docs/Decisions/0350.
  private(set) var movesMediumValues = false

  /// From this size, a row moves the values out that compress.
  static var compressedRowBytes: Int { 2 << 10 }
  /// A row or a chunk of this size is stored in its leaf, also as an intent, and four of them fit in one.
  static var leafBytes: Int { 3_960 }
  /// A larger value is handled on a worker thread, and its chunks can have overflow pages.
  package static var mediumValueBytesMax: Int { 64 << 10 }

  package init() {}

  package init(inlineRowBytes: Int, chunkBytes: Int) {
    precondition(inlineRowBytes >= SQLLimits.smallValueBytes, "small rows are not examined")
    precondition((1..<KeyValueTable.valueBytesMax).contains(chunkBytes), "a chunk fits in a row")
    self.inlineRowBytes = inlineRowBytes
    self.chunkBytes = chunkBytes
  }

  /// Returns the settings for a cluster at this version.
  package func at(_ version: ClusterVersion) -> LargeValueSettings {
    var settings = self
    settings.movesMediumValues = version >= .fourth
    return settings
  }

  /// Returns the settings for one table. A hashed table keeps its medium values in their rows: it is meant to spread its writes, and
  /// all chunks would reach its last shard.
  package func applied(to table: TableDescriptor) -> LargeValueSettings {
    var settings = self
    if table.isHashed { settings.movesMediumValues = false }
    return settings
  }

  /// A row of at most this size keeps all its values.
  package var wholeRowBytes: Int { movesMediumValues ? min(inlineRowBytes, Self.compressedRowBytes) : inlineRowBytes }

  /// Whether a value outside its row is a `PackedValue`.
  func packs(valueBytes: Int) -> Bool { movesMediumValues && valueBytes <= min(chunkBytes, Self.mediumValueBytesMax) }

  /// The chunks of a statement beyond this size bypass the transaction's write buffer.
  var bufferedBytes: Int { 2 * chunkBytes }

  /// Returns whether a value should leave a row that still has `rowBytes`. A short value leaves only a row that could not be
  /// stored otherwise, because each value costs a chunk.
  func moves(valueBytes: Int, rowBytes: Int) -> Bool {
    if rowBytes > TableLimits.rowBytesMax { return valueBytes >= SQLLimits.smallValueBytes }
    return rowBytes > inlineRowBytes && valueBytes >= inlineRowBytes / 8
  }
}

/// The chunks that one request locks, writes or reads.
struct ChunkGroup {
  private(set) var keys: [[UInt8]] = []
  private(set) var bytes = 0

  private static let keysMax = 256
  private static let bytesMax = 1 << 20

  var isFull: Bool { keys.count >= Self.keysMax || bytes >= Self.bytesMax }

  /// `bytes` is at least the size of the stored chunk.
  mutating func add(_ key: [UInt8], bytes: Int) {
    keys.append(key)
    self.bytes += bytes
  }
}

extension StorageEnvironment {
  /// Accounts for the compression or decompression of values with this total size. Only medium ones are handled on the lane.
  func noteLargeValues(bytes: Int) {
    guard bytes <= LargeValueSettings.mediumValueBytesMax else { return leaveLane() }
    // This multiplies the work by the size.
    noteValue(bytes: bytes)
    charge(work: 16)
  }
}
