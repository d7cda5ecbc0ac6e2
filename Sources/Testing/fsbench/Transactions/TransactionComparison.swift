/// Runs the transaction workloads in interleaved rounds, and pairs each FileStore workload with its reference.
struct TransactionComparison {
  /// The workloads, in an order that keeps each one next to its reference.
  private enum Workload: String, CaseIterable {
    case oneShard = "one shard"
    case etcd = "one shard, etcd"
    case conditional = "one shard, conditional writes"
    case twoShards = "two shards"
    case singleWrite = "single-row writes"
    case hotRow = "hot row"
    case postgres = "hot row, PostgreSQL"
  }

  let fileStore: FileStoreCounters
  let etcd: EtcdCounters?
  let postgres: PostgresCounters?

  /// Returns the medians over all rounds. Every second round runs the workloads in reverse order.
  func measure(rounds: Int, on machine: Machine) throws(BenchError) -> [BenchMeasurement] {
    var values: [Workload: [Double]] = [:]
    for round in 1...rounds {
      for workload in round % 2 == 1 ? Workload.allCases : Workload.allCases.reversed() {
        let value = try machine.measure { () throws(BenchError) in try run(workload, seed: UInt64(round)) }
        guard let value else { continue }
        note("round \(round): \(workload.rawValue): \(BenchMeasurement.number(value))")
        values[workload, default: []].append(value)
      }
    }
    func measurement(
      _ name: String, _ unit: BenchMeasurement.Unit, _ ours: Workload, _ reference: Workload, named: String
    ) -> BenchMeasurement {
      BenchMeasurement(
        name: name, value: values[ours, default: []].median, unit: unit,
        reference: values[reference].map { BenchMeasurement.Reference(name: named, value: $0.median) })
    }
    return [
      measurement("tx/one-shard", .perSecond, .oneShard, .etcd, named: "etcd"),
      measurement("tx/one-shard/conditional", .perSecond, .conditional, .etcd, named: "etcd"),
      measurement("tx/two-shard/latency", .seconds, .twoShards, .singleWrite, named: "one write"),
      measurement("tx/hot-row", .perSecond, .hotRow, .postgres, named: "PostgreSQL"),
    ]
  }

  /// Returns commits per second or a median latency in seconds, or nil if the workload's system was not specified.
  private func run(_ workload: Workload, seed: UInt64) throws(BenchError) -> Double? {
    switch workload {
    case .oneShard: try fileStore.incrementRandomRows(.serializable, seed: seed).perSecond
    case .etcd: try etcd?.incrementRandomRows(seed: seed).perSecond
    case .conditional: try fileStore.incrementRandomRows(.conditional, seed: seed).perSecond
    case .twoShards: try fileStore.insertRows(.twoShardInsert).latencies.percentile(0.5)
    case .singleWrite: try fileStore.insertRows(.insert).latencies.percentile(0.5)
    case .hotRow: try fileStore.incrementHotRow().perSecond
    case .postgres: try postgres?.incrementHotRow().perSecond
    }
  }
}
