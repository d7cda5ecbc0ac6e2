import FSPrimitives
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Draws random rows of a large table from a bounded number of its pages, and estimates the number of all rows (Docs/Decisions/0362).
///
/// The shards choose keys, and the rows are then read at the snapshot like any others.
struct PageSampler {
  /// The table, or each of its partitions.
  private let parts: [(range: KeyRange, size: RangeSize)]
  /// The same for each row of all parts.
  private let probability: Double
  private let storage: StorageTransaction

  /// The shards do not sample intents, so there may be at most one for this many rows.
  private static let rowsPerIntentMin = 20
  /// With fewer hits, a part's `RangeSize` is the better estimate of its rows.
  private static let hitsMin = 100
  private static let batchRows = 64

  /// The bytes of rows from which on a table is worth the requests of `init`.
  static var probedBytesMin: Int { SessionConstants.current.analyzedPagesMax << 10 }

  /// Prepares a sample of about `count` rows. Returns nil if the tables should be read completely, because they are small, have many
  /// rows that are not in their leaves yet, or the cluster is at version 3.
  init?(of layouts: [TableLayout], count: Int, _ editor: SchemaEditor) throws {
    let storage = editor.transaction.storage
    guard !layouts.contains(where: { storage.hasWritten(to: $0.stored.id) }), try editor.node.isFinalized(at: .fourth)
    else { return nil }
    let parts = try layouts.map { (range: $0.wholeRange, size: try storage.estimateSize(of: $0.wholeRange)) }
    var total = RangeSize()
    for part in parts { total.add(part.size) }
    guard total.pages > SessionConstants.current.analyzedPagesMax, total.rows > 2 * count,
      total.intents <= total.rows / Self.rowsPerIntentMin
    else { return nil }
    self.parts = parts
    probability = Double(count) / Double(total.rows)
    self.storage = storage
  }

  /// Calls `visit` with each row of the sample and the position of its layout. Returns the estimated number of all rows.
  func draw(seed: UInt64, visit: (KeyedRow, _ part: Int) throws -> Void) throws -> Int {
    var random = SeededRandom(seed: seed)
    var storedRows = 0.0
    var keyCount = 0
    var rowCount = 0
    for (position, part) in parts.enumerated() {
      var total = RowSample()
      let rate = RowSampleRate(probability: probability, in: part.size, seed: random.next())
      try storage.sampleKeys(in: part.range, at: rate) { sample in
        total.leaves += sample.leaves
        total.hits += sample.hits
        total.hitRecords += sample.hitRecords
        keyCount += sample.keys.count
        rowCount += try read(sample.keys) { try visit($0, position) }
      }
      let meanRows = Double(total.hitRecords) / Double(max(1, total.hits))
      storedRows += total.hits < Self.hitsMin ? Double(part.size.rows) : Double(total.leaves) * meanRows
    }
    // The snapshot lacks the rows that were inserted after it, and those whose deletion is still an intent.
    let visibleShare = keyCount == 0 ? 1 : Double(rowCount) / Double(keyCount)
    return max(rowCount, Int((storedRows * visibleShare).rounded()))
  }

  /// Visits the rows that the snapshot has, and returns their number.
  private func read(_ keys: [[UInt8]], visit: (KeyedRow) throws -> Void) throws -> Int {
    var count = 0
    for start in stride(from: 0, to: keys.count, by: Self.batchRows) {
      let batch = Array(keys[start...].prefix(Self.batchRows))
      for case (let key, let row?) in zip(batch, try storage.getWithoutValidation(batch)) {
        count += 1
        try visit(KeyedRow(key: key, row: row))
      }
    }
    return count
  }
}
