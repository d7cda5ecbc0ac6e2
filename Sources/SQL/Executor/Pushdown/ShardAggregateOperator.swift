import FSSQLStorage

/// An aggregation over a scan whose shards can compute partial aggregates (Docs/Decisions/0057).
///
/// Whether they can is known only when the plan runs: the transaction must not have written to the table, and the constants must
/// fit into the program. Each run therefore chooses one of two aggregations, which fill the same vectors.
final class ShardAggregateOperator: Operator {
  private let partialRows: any PartialRowSource
  /// The aggregation of `partialRows`, and that of the table's rows.
  private let combining: AggregateOperator
  private let plain: AggregateOperator
  /// Whether so few rows are expected that setting up the program takes longer than aggregating them.
  private let isShort: Bool
  private var chosen: AggregateOperator?
  /// Whether the scan may start before the first row is pulled (`FanOut`).
  var mayStartEarly = false

  static let shortRowsMax = 32.0

  init(_ partialRows: any PartialRowSource, combining: AggregateOperator, plain: AggregateOperator, isShort: Bool) {
    self.isShort = isShort
    self.partialRows = partialRows
    self.combining = combining
    self.plain = plain
    super.init(passingOn: plain.output, plain.context)
  }

  override func produce(wanted: Int) throws -> Int? {
    if chosen == nil { chosen = try choose() }
    return try chosen?.next(wanted)
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    if chosen == nil {
      guard mayStartEarly else { return }
      guard try FanOut.startsEarly({ chosen = try choose() }) else { return release() }
    }
    try chosen?.offerReads(to: reads, wanted: wanted)
  }

  private func choose() throws -> AggregateOperator {
    if !isShort || context.environment.storage.session.local == nil {
      try combining.open()
      if try partialRows.startScan() { return combining }
      combining.close()
    }
    try plain.open()
    return plain
  }

  override func release() {
    combining.close()
    plain.close()
    chosen = nil
  }
}
