import FSAPI
import FSNode
import FSPrimitives
import FSTables

// Additional tables, whose histories are not checked. In some seeds, clients keep creating, using and dropping a few
// tables, or hundreds. Unless the seed colocates them, each table has its own shard. At the end, all replicas must be equal and each table must accept
// a write.

extension Simulation {
  /// The colocation group of the tables whose histories are checked.
  var mainGroup: String? { traits.colocates ? "main" : nil }

  /// Half of the colocated tables share the main group's shard. The others form small groups that come and go.
  private func creation(of number: UInt64) -> ClientOperation {
    let joinsMain = number % 2 == 0
    let description = Workload.description(
      of: "t\(number)", replicas: traits.colocates && joinsMain && !traits.hasPlacement ? 5 : 3,
      group: joinsMain ? mainGroup : mainGroup.map { _ in "g\(number / 4)" })
    return .createTable(body: Array(description.utf8))
  }

  /// Creates tables in groups of a hundred, five groups per second.
  func createTables(_ count: Int) {
    for number in 0..<count {
      sendAsOperator(
        creation(of: UInt64(number)),
        after: .milliseconds(UInt64(number / 100) * 200))
    }
  }

  /// Returns a random operation on an additional table, or nil if the client should do something else.
  func drawTableOperation(_ index: Int) -> ClientOperation? {
    let isCrowd = traits.tablesMax > 100
    guard traits.tablesMax > 0, clients[index].random.chance(isCrowd ? 30 : 10, outOf: 100) else { return nil }
    let number = clients[index].random.below(traits.tablesMax)
    let name = "t\(number)"
    let path = RowPath(table: name, key: Array("key".utf8))
    switch clients[index].random.below(isCrowd ? 20 : 8) {
    case 0: return .dropTable(name)
    case 1, 2: return .put(path, body: Workload.row(1, padding: 0), .none)
    case 3: return .get(path, columns: nil)
    default: return creation(of: number)
    }
  }

  /// The additional tables, according to a running member.
  var tableNames: [String] {
    (members.lazy.compactMap(\.node).first?.tableNames ?? []).filter {
      ![Workload.table, LockWorkload.table, RunWorkload.table, SnapshotWorkload.typedTable].contains($0)
        && !FencedTable.names.contains($0)
        && !SQLWorkload.isStorage($0) && !ConversionWorkload.owns($0) && $0 != FailoverRecord.Witness.table
    }
  }

  /// Writes to each table that has not accepted a write since healing.
  func probeTables() {
    let names = tableNames
    let unanswered = names.filter { !probedTables.contains($0) }
    for name in unanswered {
      requestNumber += 1
      tableProbes[requestNumber] = name
      let operation = ClientOperation.put(
        RowPath(table: name, key: Array("probe".utf8)), body: Workload.row(1, padding: 0), .none)
      let node = members[Int(random.below(UInt64(members.count)))].index
      queue.add(
        .requestArrives(
          ClientRequest(
            number: requestNumber, client: Client.probeIndex, node: node, operation: operation, timeout: .seconds(2))),
        at: now + .microseconds(100 + random.below(10_000)))
    }
  }

  func handleTableProbeReply(_ number: UInt64, _ reply: NodeReply) {
    guard let name = tableProbes.removeValue(forKey: number) else { return }
    if passesProbe(reply) { probedTables.insert(name) }
  }

  var allTablesProbed: Bool { tableNames.allSatisfy(probedTables.contains) }
}
