import ArgumentParser
import FSAdmin
import FSPrimitives

/// `fscluster remove NODE`: moves all replicas off a node and removes it from the node directory.
struct Remove: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Remove a node from the cluster, whether or not it is running.",
    discussion: """
      Moves the node's replicas to other members and removes it from the cluster. If the node belongs to a local \
      cluster directory, its process is stopped and it is removed from cluster.yaml; its files are not deleted. If the \
      command is interrupted, run it again to resume.
      """)

  @Argument(help: "The node to remove.") var node: String
  @Flag(help: "Show the shards that would move, and change nothing.") var plan = false
  @Flag(help: "Do not ask for confirmation if fewer than three members would remain.") var yes = false
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var wait: WaitOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let place = try MemberConnection(connection, about: node)
    let members = place.members
    try place.check(node)
    if plan { return try showPlan(members.cluster, place.view) }
    if place.view.node(node)?.member == "voter", place.view.voters.count <= 3, !yes {
      let danger = "without \(node), the cluster cannot tolerate a node failure"
      let unconfirmed = CommandError.usage(
        danger, next: "Pass --yes, or use `fscluster replace \(node)` to keep three members.")
      try Console.confirm(by: node, "Type \(node) to confirm: \(danger).", orThrow: unconfirmed)
    }
    if let known = place.view.node(node), known.member != nil || place.view.change?.isDecided == true {
      let request = MembershipRequest(remove: node)
      if let index = try members.begin(request) {
        try ChangeWait(members: members, request: request, seconds: wait.seconds).end(of: index)
      }
    }
    let left = try NodeRemoval(members: members, directory: place.directory).finish(node)
    if json { return Console.out(Console.json(left)) }
    for line in left.lines { Console.out(line) }
    try place.warn(members)
  }

  private func showPlan(_ cluster: Cluster, _ view: MembershipView) throws(CommandError) {
    struct Plan: Encodable {
      var node: String
      var shards: [ShardLine]
      var bytes: UInt64
      /// The time that a single node would need to send the shards.
      var seconds: Double
      /// Shards whose only possible destinations are unavailable members. Lack of disk space is not considered.
      var unplaceable: [UInt64]
    }
    // A shared shard is listed once for each of its tables.
    var seen = Set<UInt64>()
    let shards = try ShardLine.all(cluster).filter { $0.mayHaveReplica(on: node) && seen.insert($0.id).inserted }
    let bytes = shards.compactMap(\.bytes).reduce(0, +)
    let seconds = Double(bytes) / Double(defaultSnapshotBytesPerSecond)
    let stuck = shards.filter { shard in
      let others = view.voters.filter { voter in !shard.mayHaveReplica(on: voter.id) }
      return !others.isEmpty && others.allSatisfy { $0.state != "up" }
    }.map(\.id)
    let plan = Plan(node: node, shards: shards, bytes: bytes, seconds: seconds, unplaceable: stuck)
    if json { return Console.out(Console.json(plan)) }
    guard !shards.isEmpty else { return Console.out("No shard would move off \(node). Nothing was changed.") }
    for line in ShardLine.table(shards) + [""] { Console.out(line) }
    Console.out(
      "\(Pretty.count(shards.count, "shard")) with \(Pretty.bytes(bytes)) of rows would move off \(node). Nothing was changed."
    )
    Console.out("Each shard is copied to a member without a replica of it. If there is none, it loses a replica.")
    if !stuck.isEmpty { Console.out("No available member can take shards \(stuck). See `fscluster status`.") }
    Console.out(
      "Estimated transfer time from one node at the default catch-up-rate: \(Pretty.seconds(seconds))."
    )
  }
}

/// The connection for a membership change that concerns one node. Requests are never sent to that node.
struct MemberConnection {
  /// Nil if the cluster was not specified by a directory.
  let directory: ClusterDirectory?
  let view: MembershipView
  let members: Members

  init(_ connection: ConnectionOptions, about node: String) throws(CommandError) {
    directory = try connection.place.localDirectory()
    try directory?.checkIsNotAlone(node)
    let configuration = try connection.clientConfiguration()
    let avoided = try directory.map { directory throws(CommandError) in
      try directory.addresses(of: [node] + directory.joiningNodes)
    }
    let first = try Members(configuration, avoiding: avoided ?? [])
    view = try first.fetchView()
    let known = try view.node(node).map { known throws(CommandError) in try NodeAddress(known.hostAndPort) }
    members = try known.map { known throws(CommandError) in try first.avoiding([known]) } ?? first
  }

  /// Throws unless the node exists and is not currently joining.
  func check(_ node: String) throws(CommandError) {
    guard let known = view.node(node) else {
      if directory?.file.nodes[node] != nil { return }
      throw .usage(
        "node `\(node)` does not exist", next: "Known nodes: \(view.nodes.map(\.id).joined(separator: ", ")).")
    }
    guard known.member != "joining", known.member != "learner" else {
      throw .usage(
        "\(node) is still joining",
        next: "Wait for the join to finish, or cancel it with `fscluster members --cancel`.")
    }
  }

  /// Warns if the remaining members cannot tolerate a failure.
  func warn(_ members: Members) throws(CommandError) {
    let voters = try members.fetchView().voters.count
    guard voters < 3 else { return }
    Console.note(
      "warning: \(Pretty.count(voters, "voter")) left, so no node failure is tolerated. Add one with `fscluster join`."
    )
  }
}
