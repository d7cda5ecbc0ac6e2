import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Estimates how much smaller the storage of a table's rows or of one index would be after a rebuild (Docs/Decisions/0364).
///
/// It encodes a random sample again as a rebuild would, and compares the space of both forms. A sample that is already in today's
/// format therefore gives exactly no saving. Only stored bytes are decoded and encoded, so no expression is evaluated and no user's
/// code runs. The cluster must be at version 4.
struct RebuildEstimate {
  /// The sums over a sample, in bytes.
  private struct Comparison {
    var oldSpace = 0
    var newSpace = 0
    /// The values that are outside their rows already, and those among them that belong to dropped columns.
    var outside = 0
    var dropped = 0
  }

  private let old: TableLayout
  /// The layout that new storage would have, with the prefix of the old one.
  private let new: TableLayout
  /// The layout of the rows to which the entries of an index point. Nil for a table.
  private let indexed: TableLayout?
  private let largeValues: LargeValueSettings
  private let node: NodeClient

  /// The rows in the sample of a whole relation, and the least in that of a partition.
  private static let sampleRows = 16...256
  /// A sample of large rows is smaller, so that it has about this size.
  private static let sampleBytes = 4 << 20
  private static let rowsPerRequest = 8
  /// The usual size of the key of a chunk.
  private static let chunkKeyBytes = 28
  /// Leaves count as sparse below this share of use. A split leaves them half full, so new storage is never sparse.
  private static let sparseFill = 0.4
  /// The share of use in leaves that were filled in a random order.
  private static let usualFill = 0.7
  /// In fewer leaves, the first and the last one of a shard weigh too much.
  private static let sparseLeavesPerShardMin = 16

  /// The table has rows of its own, and is not temporary.
  init(of table: TableDescriptor, index: IndexDescriptor?, _ view: SystemView) throws {
    // No key is computed, so the versions of collators do not matter.
    let rows = try view.transaction.layout(of: table.ignoringCollatorVersions)
    largeValues = view.session.statement.largeValueSettings.applied(to: table)
    node = view.node
    guard var rebuilt = index else {
      var rewritten = table
      rewritten.typedStorage = nil
      old = rows
      new = TableLayout(rewritten, index: table.primaryKey, in: rows.stored)
      indexed = nil
      return
    }
    guard let stored = table.storedTable(of: index, in: view.node.directory) else {
      throw SQLError(
        .serializationFailure, "could not serialize access due to a concurrent change of index \"\(rebuilt.name)\"")
    }
    rebuilt.entryFormat = rebuilt.newestEntryFormat
    old = TableLayout(table, index: index, in: stored)
    new = TableLayout(table, index: rebuilt, in: stored)
    indexed = rows
  }

  /// Returns the share of the pages that a rebuild would free, from 0 to 1. `weight` is this storage's share of a partitioned
  /// relation, and scales the sample.
  func savedShare(weight: Double) throws -> Double {
    node.leaveLane()
    // The reads must not count among those of the session's transaction.
    return try node.autonomously { (storage: StorageTransaction) throws -> Double in
      let size = try storage.estimateSize(of: old.wholeRange)
      guard size.rows > 0 else { return 0 }
      let isCurrentIndex = indexed != nil && old.index?.entryFormat == new.index?.entryFormat
      let sample = try isCurrentIndex ? Comparison() : compareSample(of: size, weight: weight, storage)
      let formatRatio: Double = sample.oldSpace > 0 ? Double(sample.newSpace) / Double(sample.oldSpace) : 1
      var saved = Double(size.pages) * (1 - formatRatio * packingRatio(of: size))
      var pages = Double(size.pages)
      if indexed == nil, old.table.typedStorage == nil {
        let chunkPages = Double(try storage.estimateSize(of: TableLayout.chunkRange(of: old.stored.id)).pages)
        saved += chunkPages * Double(sample.dropped) / Double(max(1, sample.outside))
        pages += chunkPages
      }
      return max(0, saved / max(1, pages))
    }
  }

  /// Returns the share of the pages that would remain if leaves that deletions have emptied were filled as usual.
  private func packingRatio(of size: RangeSize) -> Double {
    let leavesMin = Self.sparseLeavesPerShardMin * Int(old.table.sharding.shards)
    guard size.leaves >= leavesMin, let fill = RowSpace.fill(of: size), fill < Self.sparseFill else { return 1 }
    return fill / Self.usualFill
  }

  private func compareSample(of size: RangeSize, weight: Double, _ storage: StorageTransaction) throws -> Comparison {
    let affordable = min(Self.sampleRows.upperBound, Self.sampleBytes / max(1, size.bytes / size.rows))
    let count = max(Self.sampleRows.lowerBound, Int(Double(affordable) * weight))
    // A fixed seed gives the same estimate for as long as the table is unchanged.
    let rate = RowSampleRate(probability: min(1, Double(count) / Double(size.rows)), in: size, seed: 0)
    var comparison = Comparison()
    var previousKey: [UInt8] = []
    try storage.sampleKeys(in: old.wholeRange, at: rate) { sample in
      for start in stride(from: 0, to: sample.keys.count, by: Self.rowsPerRequest) {
        try node.checkInterrupt()
        let keys = Array(sample.keys[start...].prefix(Self.rowsPerRequest))
        for case (let key, let row?) in zip(keys, try storage.get(keys)) {
          let stored = KeyedRow(key: key, row: row)
          comparison.oldSpace += RowSpace.bytes(keyCount: key.count, rowCount: row.count)
          do {
            if let indexed {
              comparison.newSpace += try space(ofEntry: stored, after: previousKey, of: indexed)
              previousKey = key
            } else {
              try compare(row: stored, &comparison)
            }
          } catch let error as SQLError where error.state == .dataCorrupted {
            // The row is newer than the session's definition of the table, and can have a wider type.
            comparison.newSpace += RowSpace.bytes(keyCount: key.count, rowCount: row.count)
          }
        }
      }
    }
    return comparison
  }

  /// Returns the space of an entry in the newest format, which has the same key.
  private func space(ofEntry entry: KeyedRow, after previousKey: [UInt8], of rows: TableLayout) throws -> Int {
    let rowKey = try rows.rowKey(in: entry)
    var values = [Datum](repeating: .null, count: old.table.columns.count)
    if !old.decoder.isEmpty {
      for (position, value) in zip(old.decoder.positions, try old.decode(key: entry.key, row: entry.row)) {
        values[position] = value
      }
    }
    // An entry with a null ends with the key of its row, also in a unique index.
    let suffix = rowKey.dropFirst(StateKey.rowPrefixBytes)
    let isUnique = old.index?.isUnique == true && !entry.key.suffix(suffix.count).elementsEqual(suffix)
    var buffer: [UInt8] = []
    let encoded = try new.entry(for: values, rowKey: rowKey, isUnique: isUnique, buffer: &buffer)
    return RowSpace.bytes(entryKey: entry.key, neighbour: previousKey, rowCount: encoded.count)
  }

  /// The values that are outside the row already are not read. A rewrite would store them in the same way.
  private func compare(row stored: KeyedRow, _ comparison: inout Comparison) throws {
    let pointers = try old.pointers(in: stored.row)
    let kept = pointers.filter { old.decoder.index(ofColumn: $0.column) != nil }
    let outsideBytes: Int = pointers.reduce(0) { $0 + $1.byteCount }
    let keptBytes: Int = kept.reduce(0) { $0 + $1.byteCount }
    comparison.outside += outsideBytes
    comparison.dropped += outsideBytes - keptBytes
    let values = try old.decodeInline(key: stored.key, row: stored.row)
    let encoded: [UInt8]
    do { encoded = try new.encode(values) } catch let error as SQLError where error.isDataException {
      // Typed storage has some values that the key-value format rejects.
      comparison.newSpace += RowSpace.bytes(keyCount: stored.key.count, rowCount: stored.row.count)
      return
    }
    let sizes = try largeValues.storedSizes(of: encoded, keeping: kept, in: new)
    comparison.newSpace += RowSpace.bytes(keyCount: stored.key.count, rowCount: sizes.row)
    for count in sizes.chunks { comparison.newSpace += RowSpace.bytes(keyCount: Self.chunkKeyBytes, rowCount: count) }
  }
}
