import FSPrimitives

/// What EXPLAIN ANALYZE measures for each node of a plan. A node's time and shards include those of its inputs.
final class Profile {
  struct Measurement {
    var rows = 0
    /// How often the node was started.
    var loops = 0
    var time = Nanoseconds.zero
    /// Iterated only where the order does not matter.
    var shards: Set<ShardID> = []
  }

  private let session: SessionState
  /// By the id of the node. Never iterated.
  private(set) var measurements: [Int: Measurement] = [:]
  private(set) var total = Measurement()

  /// Runs a statement, and discards its rows.
  init(running plan: StatementPlan, parameters: [Datum], _ session: SessionState) throws {
    self.session = session
    var total = Measurement()
    try measure(&total) {
      let execution = try Execution(plan, parameters: parameters, profile: self, session)
      while try execution.next(Batch.sizeMax) != nil {}
    }
    self.total = total
  }

  private func measure<Result>(_ measurement: inout Measurement, _ body: () throws -> Result) rethrows -> Result {
    let (start, outer) = (session.host.now, exchange(&session.shardsRead, with: []))
    defer {
      measurement.time = measurement.time + (session.host.now - start)
      measurement.shards.formUnion(session.shardsRead ?? [])
      session.shardsRead = outer?.union(session.shardsRead ?? [])
    }
    return try body()
  }

  func measuring(_ source: Operator, as id: Int, counting rows: @escaping (Batch) -> Int = { $0.count }) -> Operator {
    var isStarted = false
    return Operator(session) { [self] wanted in
      var measurement = measurements[id] ?? Measurement()
      let batch = try measure(&measurement) { try source.next(wanted) }
      measurement.rows += batch.map(rows) ?? 0
      if !exchange(&isStarted, with: true) { measurement.loops += 1 }
      measurements[id] = measurement
      return batch
    }
  }
}
