import FSTables

/// The most recent ends of a coordinator's transactions, which spare a repeated call the search through all shards.
///
/// Every transaction adds one and few are ever looked up, so this is a ring buffer that is searched from the newest.
struct EndedTransactions {
  private var ends: [(id: TransactionID, end: TransactionEnd)] = []
  /// The position of the oldest, once the buffer is full.
  private var oldest = 0

  private static let countMax = 8_192

  mutating func add(_ end: TransactionEnd, of id: TransactionID) {
    guard ends.count == Self.countMax else { return ends.append((id, end)) }
    ends[oldest] = (id, end)
    oldest = (oldest + 1) % Self.countMax
  }

  subscript(id: TransactionID) -> TransactionEnd? {
    let position = ends[..<oldest].lastIndex { $0.id == id } ?? ends[oldest...].lastIndex { $0.id == id }
    return position.map { ends[$0].end }
  }
}
