import FSPrimitives
import FSSQLPlanner
import FSSQLTypes

/// What EXPLAIN ANALYZE measures for each node of a plan. A node's time and shards include those of its inputs.
package final class Profile {
  package struct Measurement {
    package var rows = 0
    /// How often the node was started.
    package var loops = 0
    package var time = Nanoseconds.zero
    /// Iterated only where the order does not matter.
    package var shards: Set<ShardID> = []
  }

  private let environment: any ExecutionEnvironment
  /// By the id of the node. Never iterated.
  package private(set) var measurements: [Int: Measurement] = [:]
  package private(set) var total = Measurement()

  /// Runs a statement, and discards its rows.
  package init(running plan: StatementPlan, parameters: [Datum], _ environment: any ExecutionEnvironment) throws {
    self.environment = environment
    var total = Measurement()
    try measure(&total) {
      let execution = try Execution(plan, parameters: parameters, profile: self, environment)
      while try execution.next(Batch.sizeMax) != nil {}
    }
    self.total = total
  }

  private func measure<Result>(_ measurement: inout Measurement, _ body: () throws -> Result) rethrows -> Result {
    let (start, outer) = (environment.now, exchange(&environment.shardsRead, with: []))
    defer {
      measurement.time = measurement.time + (environment.now - start)
      measurement.shards.formUnion(environment.shardsRead ?? [])
      environment.shardsRead = outer?.union(environment.shardsRead ?? [])
    }
    return try body()
  }

  func measuring(_ source: Operator, as id: Int, counting rows: @escaping (Batch) -> Int = { $0.count }) -> Operator {
    var isStarted = false
    return Operator(environment) { [self] wanted in
      var measurement = measurements[id] ?? Measurement()
      let batch = try measure(&measurement) { try source.next(wanted) }
      measurement.rows += batch.map(rows) ?? 0
      if !exchange(&isStarted, with: true) { measurement.loops += 1 }
      measurements[id] = measurement
      return batch
    }
  }
}
