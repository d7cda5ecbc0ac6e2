import FSTables

extension ShardRequest {
  /// What a range counts as if the number of its rows is not known.
  fileprivate static let rangeRows = 500

  /// The number of rows that the leader may have to handle for the request, apart from applying it.
  var rowCount: Int {
    switch action {
    case .get(let keys, _): keys.count
    case .lock(let lock): lock.rows.count
    case .reclaim(let reclaim): reclaim.claims.count
    case .check(let checks, _, _): checks.count
    case .write(let write): write.rowCount
    // An entry of a run is neither copied nor locked.
    case .stage(let run): run.entries.count / 2 + 1
    case .commit(let writes, let checks): writes.count + checks.count
    case .scan(_, let limit, _): limit
    case .scanRanges(let ranges, let limit, _): max(ranges.count, limit)
    case .evaluate, .checkRange, .survey: Self.rangeRows
    default: 1
    }
  }

  var work: Work { .rows(rowCount) }
}

extension ShardResponse {
  /// Returns about how many rows the shard has read for this response, counted as lookups of single rows.
  func rowCount(for request: ShardRequest) -> Int {
    switch (self, request.action) {
    case (.rows(let rows, _), _): rows.count
    case (.checked(let count), _): count
    case (.reclaimed, _): request.rowCount
    case (.page(_, let covered), .checkRange(let range, _, _)),
      (.evaluated(_, let covered), .evaluate(let range, _, _, _)):
      covered == range ? 1 : ShardRequest.rangeRows
    // The rows of a range need no search each.
    case (.page(let rows, _), _): rows.count / 2
    case (.pages(let pages, _), _): pages.reduce(pages.count) { $0 + $1.count / 2 }
    case (.surveyed, _): ShardRequest.rangeRows
    case (.evaluatedPages(let results, _), _): results.count * ShardRequest.rangeRows
    default: 1
    }
  }
}
