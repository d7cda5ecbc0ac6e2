import ArgumentParser
import FSAdmin
import FSBackup
import FileStoreClient
import Glibc

/// `fscluster recover`: restores service on the surviving nodes after a quorum is permanently lost.
struct Recover: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Recover from permanent quorum loss. May lose acknowledged writes.",
    discussion: """
      Continues with the surviving nodes. First start every node that can be started, because each may have writes \
      that the others lack. The lost nodes must never run again: together they still form a quorum, and they stop only \
      when they reach a survivor. If the command is interrupted, run it again.

      After all nodes were restored from copies of their disks, run it with --new-history. That loses nothing.
      """)

  @Flag(help: "Show the lost nodes and the writes at risk, without changing anything.") var plan = false
  @Option(
    help: ArgumentHelp(
      "The permanently lost nodes, separated by commas. Required with --yes.", valueName: "nodes"))
  var lost: String?
  @Flag(help: "With all nodes: raise timestamps and fencing tokens, and end all change feeds and replication slots.")
  var newHistory = false
  @Option(
    help: ArgumentHelp(
      "With --new-history: the highest generation that an earlier cluster with this data has reached.",
      valueName: "number"))
  var afterGeneration: UInt8?
  @Flag(help: "Do not ask for confirmation.") var yes = false
  @Flag(help: "Print the plan, or the report, as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private static let timeoutSeconds = 60.0

  func validate() throws {
    if newHistory, plan || lost != nil { throw ValidationError("--new-history takes neither --plan nor --lost.") }
    if !newHistory, afterGeneration != nil { throw ValidationError("--after-generation requires --new-history.") }
  }

  func run() throws(CommandError) {
    if newHistory { return try beginHistory() }
    let members = try Members(connection.clientConfiguration())
    let planned = try RecoveryReport(members.sendToLeader(.get, RecoveryReport.path))
    if plan { return show(planned) }
    guard !planned.shards.isEmpty else {
      throw .usage(
        "nothing to recover: all shards have a quorum", next: "To remove a node safely, use `fscluster remove`.")
    }
    let body = Array(Console.json(["lost": try confirmed(planned)]).utf8)
    let report = try RecoveryReport(members.sendToLeader(.post, RecoveryReport.path, body))
    show(report)
    try awaitLeaders(members)
    for node in report.lost {
      _ = try NodeRemoval(members: members, directory: connection.place.localDirectory()).finish(node)
    }
    Console.note("The cluster is available again (generation \(report.generation)). Add nodes with `fscluster join`.")
  }

  private func beginHistory() throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    if !yes {
      let danger = "a new history ends all change feeds, replication slots and chains of backups"
      try Console.confirm(by: "yes", "Type yes to confirm: \(danger).", orThrow: .usage(danger, next: "Pass --yes."))
    }
    let generation = try NewHistory(cluster).begin(afterGeneration: afterGeneration ?? 0)
    Console.out(
      json
        ? Console.json(["generation": generation])
        : "The cluster has begun a new history (generation \(generation)). Take a full backup to a new destination.")
  }

  private func show(_ report: RecoveryReport) {
    for line in json ? [Console.json(report)] : report.lines { Console.out(line) }
  }

  /// Returns the names of the lost nodes once the operator has confirmed them.
  private func confirmed(_ planned: RecoveryReport) throws(CommandError) -> String {
    let names = planned.lost.joined(separator: ",")
    if let lost, Set(lost.split(separator: ",").map(String.init)) != Set(planned.lost) {
      throw .usage("the unavailable members are \(names), not \(lost)", next: "See `fscluster recover --plan`.")
    }
    // Print the plan before acting, because the response with the report may get lost.
    for line in planned.lines { Console.note(line) }
    if yes, lost != nil { return names }
    let unconfirmed = CommandError.usage(
      "recovery may lose acknowledged writes",
      next: "Make sure that the lost nodes never run again, then pass --lost \(names) --yes."
    )
    if yes { throw unconfirmed }
    try Console.confirm(
      by: names, "Type \(names) to confirm that these nodes will never run again:", orThrow: unconfirmed)
    return names
  }

  /// Waits until every survivor sees the survivors as the voters of every shard.
  private func awaitLeaders(_ members: Members) throws(CommandError) {
    let end = Monotonic.now() + Self.timeoutSeconds
    while true {
      let left = try RecoveryReport(members.sendToLeader(.get, RecoveryReport.path))
      let replicas = try members.fetchView().nodes.filter { left.survivors.contains($0.id) }.flatMap(\.replicas)
      if left.shards.isEmpty, left.lost.isEmpty, replicas.allSatisfy({ $0.leader != nil }) { return }
      guard Monotonic.now() < end else {
        throw .failed(
          "not all shards have a leader after \(Pretty.seconds(Self.timeoutSeconds))",
          next:
            "All survivors must be running and connected (`fscluster status`). Save the report and retry.")
      }
      usleep(100_000)
    }
  }
}

/// The response of `/v1/recovery`: the plan before a recovery, and the report of possible data loss after it.
struct RecoveryReport: Codable {
  struct Shard: Codable {
    var id: UInt64
    var table: String?
    var colocation: String?
    var preservedThrough: String
    var uncertainEntries: UInt64

    enum CodingKeys: String, CodingKey {
      case id, table, colocation
      case preservedThrough = "preserved_through"
      case uncertainEntries = "uncertain_entries"
    }

    var contents: String {
      if let colocation { return "(tables of \(Pretty.printable(colocation)))" }
      return table ?? (id == 1 ? "(catalog)" : "(new)")
    }
  }

  static let path = "/v1/recovery"

  var generation: UInt64
  var survivors: [String]
  var lost: [String]
  var shards: [Shard]

  init(_ response: ClientResponse) throws(CommandError) {
    if let problem = response.problem { throw Cluster.error(problem) }
    self = try Cluster.decode(RecoveryReport.self, response.body, of: Self.path)
  }

  var lines: [String] {
    guard !shards.isEmpty else { return ["Nothing to recover: all shards have a quorum."] }
    let rows = shards.map {
      ["\($0.id)", $0.contents, $0.preservedThrough, "\($0.uncertainEntries)"]
    }
    let empty = shards.filter { $0.preservedThrough == "0" }.map(\.id)
    return ["survivors: \(survivors.joined(separator: ", ")); lost: \(lost.joined(separator: ", "))", ""]
      + Pretty.table([["shard", "table", "preserved through", "uncertain entries"]] + rows, right: [0, 2, 3])
      + [
        "", "Writes with an etag up to `preserved through` survive. Later writes may be lost, even if acknowledged.",
      ] + (empty.isEmpty ? [] : ["No write survives in the shards \(empty). All their rows are lost."])
  }
}
