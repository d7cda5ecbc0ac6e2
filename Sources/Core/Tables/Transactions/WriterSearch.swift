import FSStore

/// Finds the transactions that write the rows of one request.
///
/// Each participant records the range of its intents. A large request reads the participants once, and looks for an intent only if
/// a row lies in one of those ranges. A statement that changes a table in key order is thus never slowed by its own intents.
struct WriterSearch {
  private let transactions: TransactionLookup
  private let ignored: TransactionID?
  /// The participants that may be in the way. Nil if each row is looked up.
  private let candidates: [Participant]?

  /// The participants are read only if there are fewer of them than this, and at least as many rows.
  private static let countMin = 16

  /// Prepares the search for `rowCount` rows. It does not report the transaction `ignored`. Throws if a page has to be loaded first.
  init(rowCount: Int, besides ignored: TransactionID? = nil, in applied: ShardView) throws(PageMissing) {
    let transactions = TransactionLookup(applied: applied)
    self.transactions = transactions
    self.ignored = ignored
    // The total also counts table locks, each as a large number.
    guard rowCount >= Self.countMin, applied.totals.transactions.participants < UInt64(Self.countMin) else {
      candidates = nil
      return
    }
    candidates = try transactions.participants().filter { $0.id != ignored && $0.intents > 0 }
  }

  /// See `TransactionLookup.writer(of:)`.
  func writer(of row: [UInt8]) throws(PageMissing) -> Participant? {
    if let candidates, !candidates.contains(where: { $0.mayHaveIntent(on: row) }) { return nil }
    guard let writer = try transactions.writer(of: row), writer.id != ignored else { return nil }
    return writer
  }
}

extension Participant {
  fileprivate func mayHaveIntent(on row: [UInt8]) -> Bool {
    row.withBytes { row in
      lowest.withBytes { row.order($0) >= 0 }
        && highest.withBytes { row.part(0, min(row.count, $0.count)).order($0) <= 0 }
    }
  }
}
