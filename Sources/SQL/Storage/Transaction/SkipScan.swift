import FSAPI
import FSSQLTypes
import FSTables

/// Reads many ranges of one stored table, most of which are small or empty.
///
/// Each read continues beyond its range until it has a page of rows. The page shows which of the following ranges are empty, and
/// those need no read. The ranges should therefore come in ascending order.
package struct SkipScan {
  private let storage: StorageTransaction
  private let end: [UInt8]
  private let validation: ReadValidation
  /// The page has all rows with keys in `covered`.
  private var page: [KeyedRow] = []
  private var covered = KeyRange(lower: [], upper: [])

  private static let firstPageRows = 32

  /// No range may extend beyond `end`.
  package init(until end: [UInt8], _ validation: ReadValidation, _ storage: StorageTransaction) {
    self.storage = storage
    self.end = end
    self.validation = validation
  }

  /// Visits the rows of a range for as long as `visit` returns true. The visitor has no restrictions.
  package mutating func forEach(in range: KeyRange, visit: (KeyedRow) throws -> Bool) throws {
    var start = range.lower
    var limit = Self.firstPageRows
    while start.compare(range.upper) < 0 {
      if start.compare(covered.lower) < 0 || start.compare(covered.upper) >= 0 {
        try storage.session.checkInterrupt()
        let read = try storage.execute([.scan(KeyRange(lower: start, upper: end), limit: limit, validation)])[0].page
        page = read.rows
        covered = KeyRange(lower: start, upper: read.rest?.lower ?? end)
        limit = min(2 * limit, SQLLimits.batchRowsMax)
      }
      storage.session.charge(work: 1 + page.count / 8)
      for row in page.drop(while: { $0.key.compare(start) < 0 }) {
        guard row.key.compare(range.upper) < 0, try visit(row) else { return }
      }
      start = covered.upper
    }
  }
}
