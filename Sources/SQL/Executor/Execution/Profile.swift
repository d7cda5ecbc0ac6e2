import FSPrimitives
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// What EXPLAIN ANALYZE measures for each node of a plan. A node's time, traffic and shards include those of its inputs.
package final class Profile {
  package struct Measurement {
    package var rows = 0
    /// How often the node was started.
    package var loops = 0
    package var time = Nanoseconds.zero
    /// The part of the time that the first batch of each loop has taken.
    package var startupTime = Nanoseconds.zero
    package var traffic = DataTraffic()
    /// Iterated only where the order does not matter.
    package var shards: Set<ShardID> = []

    package init() {}
  }

  private let environment: any ExecutionEnvironment
  /// By the id of the node. Never iterated.
  package private(set) var measurements: [Int: Measurement] = [:]
  package private(set) var total = Measurement()

  /// Runs a statement, and passes its rows to `take`.
  package init(
    running plan: StatementPlan, parameters: [Datum], _ environment: any ExecutionEnvironment,
    take: (Batch) throws -> Void
  ) throws {
    self.environment = environment
    var total = Measurement()
    try measure(&total) {
      let execution = try Execution(plan, parameters: parameters, profile: self, environment)
      while let batch = try execution.next(Batch.sizeMax) { try take(batch) }
    }
    self.total = total
  }

  private func measure<Result>(_ measurement: inout Measurement, _ body: () throws -> Result) rethrows -> Result {
    let start = environment.now
    let traffic = environment.traffic
    let outer = exchange(&environment.shardsRead, with: [])
    defer {
      measurement.time = measurement.time + (environment.now - start)
      measurement.traffic.add(from: traffic, to: environment.traffic)
      measurement.shards.formUnion(environment.shardsRead ?? [])
      environment.shardsRead = outer?.union(environment.shardsRead ?? [])
    }
    return try body()
  }

  /// Pulls a batch from the operator of a node, and adds it to the node's measurement.
  fileprivate func measure(node id: Int, isFirst: Bool, _ pull: () throws -> Int) throws {
    var measurement = measurements[id] ?? Measurement()
    let earlier = measurement.time
    let rows = try measure(&measurement, pull)
    measurement.rows += rows
    if isFirst {
      measurement.loops += 1
      measurement.startupTime = measurement.startupTime + Nanoseconds(measurement.time.rawValue - earlier.rawValue)
    }
    measurements[id] = measurement
  }
}

/// Passes on the rows of its input, and records their number and their time in a `Profile`.
final class MeasuredOperator: UnaryOperator {
  private let id: Int
  /// If set, the number of rows that each row of the input stands for.
  private let weights: Vector?
  private let profile: Profile
  private var isFirstBatch = true

  init(_ input: Operator, as id: Int, weights: Vector?, _ profile: Profile) {
    self.id = id
    self.weights = weights
    self.profile = profile
    super.init(input, passingOn: input.output)
  }

  override func expect(_ limit: RowSorter.Limit) { input.expect(limit) }

  override func produce(wanted: Int) throws -> Int? {
    var count: Int?
    try profile.measure(node: id, isFirst: exchange(&isFirstBatch, with: false)) {
      count = try input.next(wanted)
      guard let weights else { return count ?? 0 }
      return (0..<(count ?? 0)).reduce(0) { $0 + weights[$1].index }
    }
    return count
  }

  override func release() {
    super.release()
    isFirstBatch = true
  }
}
