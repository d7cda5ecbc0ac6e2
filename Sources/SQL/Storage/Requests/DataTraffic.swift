import FSAPI

/// The data that a session has moved, as `EXPLAIN (BUFFERS)` reports it. Only differences between two readings are meaningful.
package struct DataTraffic {
  /// The results that shards have returned, each rounded up to whole blocks. Counted only during EXPLAIN ANALYZE.
  package private(set) var blocksReceived = 0
  package var temporaryBytesRead = 0
  package var temporaryBytesWritten = 0
  /// How often a plan has run that hides rows by a policy or a security barrier view. Unless this is zero, the other counts can show
  /// whether hidden rows match the reader's conditions.
  package var restrictedSteps = 0

  /// The size of PostgreSQL's blocks, with which plan viewers convert the counts.
  private static var blockBytes: Int { 8 << 10 }

  package init() {}

  package static func blocks(_ bytes: Int) -> Int { (bytes + blockBytes - 1) / blockBytes }

  /// Adds the traffic between two readings.
  package mutating func add(from start: DataTraffic, to end: DataTraffic) {
    blocksReceived += end.blocksReceived - start.blocksReceived
    temporaryBytesRead += end.temporaryBytesRead - start.temporaryBytesRead
    temporaryBytesWritten += end.temporaryBytesWritten - start.temporaryBytesWritten
    restrictedSteps += end.restrictedSteps - start.restrictedSteps
  }

  package mutating func count(_ result: SessionResult) {
    var bytes = 0
    switch result {
    case .states(let states): for state in states { bytes += state.row?.count ?? 0 }
    case .rows(let rows): for row in rows { bytes += row?.count ?? 0 }
    case .page(let rows, _): for row in rows { bytes += row.key.count + row.row.count }
    case .pages(let scanned): for row in scanned.rows { bytes += row.key.count + row.row.count }
    case .evaluated(let ranges):
      for range in ranges { bytes += range.laterResults.reduce(range.result.byteCount) { $0 + $1.byteCount } }
    case .leaderSnapshot(_, let target, let indexedRows):
      if let target { count(target) }
      if !indexedRows.isEmpty { count(.page(indexedRows, rest: nil)) }
      return
    default: return
    }
    blocksReceived += max(1, Self.blocks(bytes))
  }
}
