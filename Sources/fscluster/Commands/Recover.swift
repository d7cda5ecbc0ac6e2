import ArgumentParser
import FileStoreClient
import Foundation

/// `fscluster recover`: the nodes that are left go on without a majority that is lost for good.
struct Recover: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Go on with the nodes that are left, after a majority is lost for good. May lose acknowledged writes.",
    discussion: """
      Start every node that can be started first: each one more may have writes that the others lack. The lost nodes must never \
      serve again: together they are still a majority, and stop only when they reach a survivor. If it is interrupted, run it again.
      """)

  @Flag(help: "Show who is lost and what may be lost with them; change nothing.") var plan = false
  @Option(
    help: ArgumentHelp(
      "The nodes that are stopped for good, separated by commas. Needed with --yes.", valueName: "nodes"))
  var lost: String?
  @Flag(help: "Do not ask.") var yes = false
  @Flag(help: "Print the plan, or the report, as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private static let patienceSeconds = 60.0

  func run() throws(CommandError) {
    let members = try Members(connection.clientConfiguration())
    let planned = try RecoveryReport(members.order(.get, RecoveryReport.path))
    if plan { return show(planned) }
    guard !planned.shards.isEmpty else {
      throw .usage("every shard has its majority", next: "`fscluster remove` takes a node out, and loses nothing.")
    }
    let body = Array(Console.json(["lost": try confirmed(planned)]).utf8)
    let report = try RecoveryReport(members.order(.post, RecoveryReport.path, body))
    show(report)
    try awaitLeaders(members)
    for node in report.lost {
      _ = try Leaving(members: members, directory: connection.place.localDirectory()).finish(node)
    }
    Console.note("The cluster serves again, in generation \(report.generation). `fscluster join` adds nodes.")
  }

  private func show(_ report: RecoveryReport) {
    for line in json ? [Console.json(report)] : report.lines { Console.out(line) }
  }

  /// The names of the lost nodes, by the operator.
  private func confirmed(_ planned: RecoveryReport) throws(CommandError) -> String {
    let names = planned.lost.joined(separator: ",")
    if let lost, Set(lost.split(separator: ",").map(String.init)) != Set(planned.lost) {
      throw .usage("the members that do not serve are \(names), not \(lost)", next: "See `fscluster recover --plan`.")
    }
    // Before anything is done: the answer with the report may get lost.
    for line in planned.lines { Console.note(line) }
    if yes, lost != nil { return names }
    let refusal = CommandError.usage(
      "this may lose acknowledged writes", next: "Make sure that they never run again, then give --lost \(names) --yes."
    )
    if yes { throw refusal }
    try Console.confirm(
      by: names, "Type \(names) to confirm that these nodes will never run again:", elsewhere: refusal)
    return names
  }

  /// Until every shard has the survivors as its voters, at all of them.
  private func awaitLeaders(_ members: Members) throws(CommandError) {
    let end = Monotonic.now() + Self.patienceSeconds
    while true {
      let left = try RecoveryReport(members.order(.get, RecoveryReport.path))
      let replicas = try members.look().nodes.filter { left.survivors.contains($0.id) }.flatMap(\.replicas)
      if left.shards.isEmpty, left.lost.isEmpty, replicas.allSatisfy({ $0.leader != nil }) { return }
      guard Monotonic.now() < end else {
        throw .failed(
          "not all shards have a leader after \(Humane.seconds(Self.patienceSeconds))",
          next:
            "All survivors have to run and reach each other (`fscluster status`). Keep the report, and run this again.")
      }
      usleep(100_000)
    }
  }
}

/// The answer of `/v1/recovery`: a plan before, the report of what may be lost afterwards.
struct RecoveryReport: Codable {
  struct Shard: Codable {
    var id: UInt64
    var table: String?
    var keptThrough: String
    var uncertainEntries: UInt64

    enum CodingKeys: String, CodingKey {
      case id, table
      case keptThrough = "kept_through"
      case uncertainEntries = "uncertain_entries"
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
    guard !shards.isEmpty else { return ["Every shard has its majority: there is nothing to recover."] }
    let rows = shards.map {
      ["\($0.id)", $0.table ?? ($0.id == 1 ? "(catalog)" : "(a new one)"), $0.keptThrough, "\($0.uncertainEntries)"]
    }
    return ["survivors: \(survivors.joined(separator: ", ")); lost: \(lost.joined(separator: ", "))", ""]
      + Humane.table([["shard", "table", "kept through", "uncertain entries"]] + rows, right: [0, 2, 3])
      + [
        "", "Writes with an etag up to `kept through` are kept. Later ones may be lost, though they were acknowledged.",
      ]
  }
}
