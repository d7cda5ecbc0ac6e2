import Node
import Primitives

// Tables beside the one whose history is checked: in some seeds clients create, use and drop a few all the time, in some hundreds.
// Each has a shard of its own. In the end all replicas of all of them are equal, and each takes a write.

extension Simulation {
  /// A hundred at once, five times a second.
  func createTables(_ count: Int) {
    for number in 0..<count {
      ask(
        .createTable(body: Array(Workload.description(of: "t\(number)").utf8)),
        after: .milliseconds(UInt64(number / 100) * 200))
    }
  }

  /// Nil when it is something else's turn.
  func drawTableOperation(_ index: Int) -> ClientOperation? {
    let isCrowd = traits.tablesMax > 100
    guard traits.tablesMax > 0, clients[index].random.chance(isCrowd ? 30 : 10, outOf: 100) else { return nil }
    let name = "t\(clients[index].random.below(traits.tablesMax))"
    let path = RowPath(table: name, key: Array("key".utf8))
    switch clients[index].random.below(isCrowd ? 20 : 8) {
    case 0: return .dropTable(name)
    case 1, 2: return .put(path, body: Workload.row(1, padding: 0), .none)
    case 3: return .get(path, columns: nil)
    default: return .createTable(body: Array(Workload.description(of: name).utf8))
    }
  }

  /// Those that are there, as somebody sees it who is up.
  var tableNames: [String] { (members.lazy.compactMap(\.node).first?.tableNames ?? []).filter { $0 != Workload.table } }

  /// Writes to each table that has not taken one since everything healed.
  func probeTables() {
    let names = tableNames
    let unanswered = names.filter { !answeredTables.contains($0) }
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

  func tableProbeAnswered(_ number: UInt64, _ reply: NodeReply) {
    guard let name = tableProbes.removeValue(forKey: number) else { return }
    if reply.status == 200 || reply.status == 201 { answeredTables.insert(name) }
  }

  var allTablesAnswered: Bool { tableNames.allSatisfy(answeredTables.contains) }
}
