import ArgumentParser
import Node

/// `fscluster remove NODE`: the node has no replica any more, and the others forget it.
struct Remove: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Take a node out of the cluster, whether it runs or not.",
    discussion: """
      The other nodes stop counting on it. If it is in the directory of a cluster on this machine, its process is stopped and \
      cluster.yaml forgets it; its own directory stays. Repeated, it goes on where it was.
      """)

  @Argument(help: "The node that is to go.") var node: String
  @Flag(help: "Show the shards that would move, and change nothing.") var plan = false
  @Flag(help: "Do not ask, though fewer than three members are left.") var yes = false
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var wait: WaitOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let place = try MemberPlace(connection, about: node)
    let members = place.members
    try place.check(node)
    if plan { return try showPlan(members.cluster, place.sight) }
    if place.sight.node(node)?.member == "voter", place.sight.voters.count <= 3, !yes {
      let danger = "without \(node) the cluster survives no failure of a node"
      let refusal = CommandError.usage(danger, next: "Give --yes, or keep three members: `fscluster replace \(node)`.")
      try Console.confirm(by: node, "Type \(node) to confirm: \(danger).", elsewhere: refusal)
    }
    if let known = place.sight.node(node), known.member != nil || place.sight.change?.isDecided == true {
      let order = MemberOrder(remove: node)
      if let index = try members.begin(order) {
        try ChangeWait(members: members, order: order, seconds: wait.seconds).end(of: index)
      }
    }
    let left = try Leaving(members: members, directory: place.directory).finish(node)
    if json { return Console.out(Console.json(left)) }
    for line in left.lines { Console.out(line) }
    try place.warn(members)
  }

  private func showPlan(_ cluster: Cluster, _ sight: MemberSight) throws(CommandError) {
    struct Plan: Encodable {
      var node: String
      var shards: [ShardLine]
      var bytes: UInt64
      /// That one node needs to send them.
      var seconds: Double
      /// Shards that only a member could take that is away. One that is short of room is not seen here.
      var unplaceable: [UInt64]
    }
    let shards = try ShardLine.all(cluster).filter { $0.mayHaveReplica(on: node) }
    let bytes = shards.compactMap(\.bytes).reduce(0, +)
    let seconds = Double(bytes) / Double(NodeLimits().snapshotBytesPerSecond)
    let stuck = shards.filter { shard in
      let others = sight.voters.filter { voter in !shard.mayHaveReplica(on: voter.id) }
      return !others.isEmpty && others.allSatisfy { $0.state != "up" }
    }.map(\.id)
    let plan = Plan(node: node, shards: shards, bytes: bytes, seconds: seconds, unplaceable: stuck)
    if json { return Console.out(Console.json(plan)) }
    for line in ShardLine.table(shards) + [""] { Console.out(line) }
    Console.out(
      "\(Humane.count(shards.count, "shard")) with \(Humane.bytes(bytes)) of rows would leave \(node). Nothing was changed."
    )
    Console.out("Each is copied to a member that does not have it; where there is none, it has one replica less.")
    if !stuck.isEmpty { Console.out("The members that could take these are away: \(stuck). See `fscluster status`.") }
    Console.out(
      "One node would send that in \(Humane.seconds(seconds)) at the default catch-up-rate; the removal itself tells how long it has left."
    )
  }
}

/// Where a change of members is asked for that is about one node: never at that node.
struct MemberPlace {
  /// Nil: the cluster was found otherwise.
  let directory: ClusterDirectory?
  let sight: MemberSight
  let members: Members

  init(_ connection: ConnectionOptions, about node: String) throws(CommandError) {
    directory = try connection.place.localDirectory()
    try directory?.checkIsNotAlone(node)
    let configuration = try connection.clientConfiguration()
    let avoided = try directory.map { directory throws(CommandError) in
      try directory.addresses(of: [node] + directory.joiningNodes)
    }
    let first = try Members(configuration, avoiding: avoided ?? [])
    sight = try first.look()
    let known = try sight.node(node).map { known throws(CommandError) in try NodeAddress(known.hostAndPort) }
    members = try known.map { known throws(CommandError) in try first.avoiding([known]) } ?? first
  }

  /// A node that there is, and that no change brings just now.
  func check(_ node: String) throws(CommandError) {
    guard let known = sight.node(node) else {
      if directory?.file.nodes[node] != nil { return }
      throw .usage("there is no node `\(node)`", next: "There are \(sight.nodes.map(\.id).joined(separator: ", ")).")
    }
    guard known.member != "joining", known.member != "learner" else {
      throw .usage(
        "\(node) is joining just now",
        next: "Give that up first, with `fscluster members --cancel`, or wait for its end.")
    }
  }

  /// Says so when the members that are left tolerate nothing any more.
  func warn(_ members: Members) throws(CommandError) {
    let voters = try members.look().voters.count
    guard voters < 3 else { return }
    Console.note(
      "\(Humane.count(voters, "voting member")) left: the cluster survives no failure of a node. `fscluster join` adds one."
    )
  }
}
