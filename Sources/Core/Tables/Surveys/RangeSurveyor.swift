import FSEncoding
import FSStore

/// Executes the request `survey`. It reads a bounded number of pages, and never waits for a transaction.
struct RangeSurveyor {
  let applied: ShardView

  /// The number of intents only has to show whether there are many.
  private static let intentProbes = 4

  /// Samples the start of an ascending range, or without a rate estimates the size of the shard's part of it. Throws if a page has to
  /// be loaded first.
  func survey(_ whole: KeyRange, at rate: RowSampleRate?) throws(PageMissing) -> ShardResponse {
    var here = whole.divided(by: applied.span).here
    guard let rate else { return .surveyed(.size(try size(of: here)), covered: here) }
    let (sample, end) = try withBytes(here.lower, here.upper) { (lower, upper) throws(PageMissing) in
      try applied.store.sampleKeys(applied.shard, from: lower, to: upper, at: rate)
    }
    if let end { here.upper = end }
    return .surveyed(.sample(sample), covered: here)
  }

  private func size(of range: KeyRange) throws(PageMissing) -> RangeSize {
    let rows = try withBytes(range.lower, range.upper) { (lower, upper) throws(PageMissing) in
      try applied.store.estimateSize(applied.shard, from: lower, to: upper)
    }
    var size = RangeSize()
    size.rows = rows.records
    size.bytes = rows.bytes
    size.leaves = rows.leaves
    size.overflowPages = rows.overflowPages
    size.leafRowsMax = rows.leafRecordsMax
    guard applied.totals.transactions.participants > 0 else { return size }
    // The key of an intent starts with that of its row, under another kind.
    let kind = [TransactionKey.intentKind]
    size.intents = try withBytes(kind + range.lower.dropFirst(), kind + range.upper.dropFirst()) {
      (lower, upper) throws(PageMissing) in
      try applied.store.estimateSize(applied.shard, from: lower, to: upper, probes: Self.intentProbes).records
    }
    return size
  }
}
