import ArgumentParser
import FileStoreClient
import Foundation
import Tables

/// `fscluster status`: health, nodes and what limits now.
struct Status: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show health, nodes and what limits now. Exit code 3: degraded.")

  @Flag(help: "Show it again every second, until interrupted.") var watch = false
  @Flag(help: "Print the result as JSON, one object a line.") var json = false
  @OptionGroup var connection: ConnectionOptions

  struct Report {
    var cluster: ClusterAnswer
    var nodes: [NodeList.Node]
    var change: NodeList.Change?
    /// Nil when the leader of the system's shard did not say.
    var running: RunningJobs?
    /// The answers as they came.
    var json: String
  }

  func run() throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    guard watch else {
      let report = try ask(cluster)
      show(report)
      if report.cluster.health != "ok" { throw .silent(.degraded) }
      return
    }
    while true {
      do throws(CommandError) {
        let report = try ask(cluster)
        if !json, Console.outputIsTerminal { Console.write(Array("\u{1B}[H\u{1B}[2J".utf8), to: 1) }
        show(report)
      } catch {
        Console.write(Array(error.text.utf8), to: 2)
      }
      sleep(1)
    }
  }

  private func ask(_ cluster: Cluster) throws(CommandError) -> Report {
    let about = try cluster.send(request("/v1/cluster")).body
    let nodes = try cluster.send(request("/v1/nodes")).body
    let list = try Cluster.decode(NodeList.self, nodes, of: "/v1/nodes")
    let answer = try Cluster.decode(ClusterAnswer.self, about, of: "/v1/cluster")
    let running = answer.health == "down" ? nil : runningJobs(cluster)
    let parts = [
      "\"cluster\":\(String(decoding: about, as: UTF8.self))", "\"nodes\":\(Status.value("nodes", nodes) ?? "[]")",
      "\"change\":\(Status.value("change", nodes) ?? "null")", "\"placement\":\(running.map(Console.json) ?? "null")",
    ]
    return Report(
      cluster: answer, nodes: list.nodes, change: list.change, running: running,
      json: "{\(parts.joined(separator: ","))}")
  }

  /// All else is shown without a leader too, and does not wait long for one.
  private func runningJobs(_ cluster: Cluster) -> RunningJobs? {
    var request = ClientRequest(.get, "/v1/jobs")
    request.timeoutMilliseconds = 1000
    return try? Cluster.decode(RunningJobs.self, cluster.send(request).body, of: request.path)
  }

  /// Somebody waits before the screen.
  private func request(_ path: String) -> ClientRequest {
    var request = ClientRequest(.get, path)
    request.timeoutMilliseconds = 5000
    return request
  }

  /// A member of an answer, with all that the server says.
  private static func value(_ name: String, _ body: [UInt8]) -> String? {
    guard case .object(let members)? = try? JSONValue.parse(body) else { return nil }
    return members.first { $0.name == name }.map { String(decoding: $0.value.bytes, as: UTF8.self) }
  }

  private func show(_ report: Report) {
    if json { return Console.out(report.json) }
    for line in Status.lines(report) { Console.out(line) }
  }

  static func lines(_ report: Report) -> [String] {
    let cluster = report.cluster
    var lines = [
      "cluster \(cluster.name)  \(cluster.health), \(tolerance(cluster.failuresTolerated))",
      "version \(cluster.version)  id \(cluster.id)", "",
    ]
    var table = [["node", "address", "state", "member", "leads", "log"]]
    for node in report.nodes {
      let leads = node.replicas.count { $0.role == "leader" }
      let log = node.replicas.first?.logBytes.map(Humane.bytes) ?? "-"
      // What the node says itself is newer than the scheduler's "down".
      let standing = report.running?.state(of: node.id).flatMap {
        node.state != "up" || $0 == "down" || $0 == "dead" ? nil : $0
      }
      table.append([
        node.id, node.address, standing ?? node.state, node.member ?? "-",
        node.replicas.isEmpty ? "-" : "\(leads) of \(node.replicas.count)", log,
      ])
    }
    lines += Humane.table(table, right: [5]) + [""] + shards(report.nodes) + [""]
    if let change = report.change { lines += [MembersCommand.words(change), ""] }
    if let running = report.running, !running.balanced { lines += ["Not balanced yet: \(running.progress).", ""] }
    lines += disks(report.nodes) + scrubs(report.nodes) + memory(report.nodes)
    lines.append(cluster.limits.isEmpty ? "Nothing limits now." : "Limits now:")
    lines += cluster.limits.prefix(limitsMax).map { "- " + $0 }
    if cluster.limits.count > limitsMax {
      lines.append("… and \(cluster.limits.count - limitsMax) more: --json shows all")
    }
    return lines
  }

  /// So many shards and limits are shown; `--json` has all.
  private static let shardsMax = 20
  private static let limitsMax = 20

  /// The system's shard and the first of the others, each with the nodes that have it.
  private static func shards(_ nodes: [NodeList.Node]) -> [String] {
    var table = [["shard", "table", "node", "role", "term", "applied", "state hash", "rows"]]
    let all = Set(nodes.flatMap(\.replicas).map(\.shard)).sorted()
    for shard in all.prefix(shardsMax) {
      for node in nodes {
        guard let replica = node.replicas.first(where: { $0.shard == shard }) else { continue }
        table.append(
          [String(shard), replica.table ?? "(system)", node.id, replica.role, String(replica.term)] + [
            String(replica.appliedIndex), replica.stateHash ?? "-", replica.rows.map { Humane.count(Int($0)) } ?? "-",
          ])
      }
    }
    let lines = Humane.table(table, right: [0, 4, 5, 7])
    return all.count > shardsMax
      ? lines + ["… and \(all.count - shardsMax) more: `fscluster shards` and --json show all"] : lines
  }

  private static func disks(_ nodes: [NodeList.Node]) -> [String] {
    var table = [["disk", "data", "garbage", "free", "log", "limit"]]
    for node in nodes {
      guard let disk = node.disk else { continue }
      let bytes = [disk.data, disk.garbage, disk.free, disk.log].map(Humane.bytes)
      table.append([node.id] + bytes + [disk.limit.map(Humane.bytes) ?? "none"])
    }
    return table.count > 1 ? Humane.table(table, right: [1, 2, 3, 4, 5]) + [""] : []
  }

  private static func scrubs(_ nodes: [NodeList.Node]) -> [String] {
    var table = [["scrub", "state", "done", "passes", "last finished", "damage found", "rewritten"]]
    for node in nodes {
      guard let scrub = node.scrub else { continue }
      let last = scrub.finishedSecondsAgo.map { Humane.seconds(Double($0)) + " ago" } ?? "-"
      table.append([
        node.id, scrub.state, scrub.percent.map { "\($0) %" } ?? "-", String(scrub.passes), last,
        String(scrub.damageFound), String(scrub.damageRewritten),
      ])
    }
    return table.count > 1 ? Humane.table(table, right: [2, 3, 4, 5, 6]) + [""] : []
  }

  private static func memory(_ nodes: [NodeList.Node]) -> [String] {
    var table = [["memory", "resident", "budget"]]
    for node in nodes {
      guard let memory = node.memory else { continue }
      table.append([node.id, Humane.bytes(memory.resident), Humane.bytes(memory.budget)])
    }
    return table.count > 1 ? Humane.table(table, right: [1, 2]) + [""] : []
  }

  private static func tolerance(_ failures: Int) -> String {
    switch failures {
    case ..<1: "survives no further failure"
    case 1: "survives the failure of one node"
    default: "survives the failure of \(failures) nodes"
    }
  }
}
