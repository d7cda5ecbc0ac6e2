import FSEncoding
import FSSQLExecutor
import FSSQLSession
import FSSQLTypes

/// A `SortedSpool` for the rows of one transaction, whose first values are distinct bytes. Most transactions are so small that setting up
/// the executor's sort would cost more than sorting them.
final class ChangeSorter {
  private let width: Int
  private let statement: StatementContext
  /// After `finish`, last first.
  private var rows: [[Datum]] = []
  private var byteCount = 0
  private var spool: SortedSpool?

  private static let smallBytesMax = 64 << 10
  /// The memory of a row apart from its values.
  private static let rowBytes = 128

  init(width: Int, _ statement: StatementContext) {
    self.width = width
    self.statement = statement
  }

  /// Throws 53200 or 53100.
  func append(_ row: [Datum]) throws {
    if let spool { return try spool.append(row) }
    rows.append(row)
    byteCount += row.reduce(Self.rowBytes) { $0 + $1.byteCount }
    guard byteCount > Self.smallBytesMax else { return }
    let large = SortedSpool(width: width, statement)
    spool = large
    for earlier in exchange(&rows, with: []) { try large.append(earlier) }
  }

  func finish() throws {
    try spool?.finish()
    statement.charge(work: 4 * rows.count)
    rows.sort { first, second in withBytes(first[0].bytes, second[0].bytes) { $0.order($1) > 0 } }
  }

  /// Returns nil after the last row.
  func next() throws -> [Datum]? { if let spool { try spool.next() } else { rows.popLast() } }
}
