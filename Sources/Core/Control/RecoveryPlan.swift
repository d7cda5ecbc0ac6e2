import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// The consequences of recovering with only the responding nodes, computed from their current status.
struct RecoveryPlan {
  /// A shard that no survivor leads, or in which the survivors are not a majority of the voters.
  struct Shard {
    let id: ShardID
    /// Nil for the catalog, for the shard of a colocation group, and for a table that only other survivors know.
    let table: String?
    /// The group whose tables share the shard.
    let colocation: String?
    /// Every write up to this version is preserved. Later writes may be lost even if they were acknowledged.
    let preservedThrough: Timestamp
    /// The number of later entries in the longest surviving log. It is unknown whether they were committed.
    let uncertainEntries: UInt64
  }

  /// The generation that the recovery would start.
  var generation: Generation
  let survivors: [Member]
  /// The lost nodes, in ascending order.
  let lost: [NodeID]
  let shards: [Shard]
  private let statuses: [NodeStatus]

  /// Computes the plan. Throws if another node has more recent knowledge of the membership.
  /// - Parameter linked: The lanes with an open link. Those beyond `cores` can have replicas without being in the system shard.
  init(lane: Lane, replicaSet: ReplicaSet, heard: [NodeStatus], linked: [NodeID]) throws(Problem) {
    try Self.checkIsFurthest(lane, of: heard)
    let candidates = heard.filter { $0.survives(beside: lane.system.raft) }.sorted { $0.node < $1.node }
    let statuses = candidates.filter { status in candidates.contains { $0.node == status.node.host } }
    let survivors = statuses.map(\.member)
    guard survivors.contains(lane.settings.me) else { throw .removed }
    (self.statuses, self.survivors) = (statuses, survivors)
    generation = Generation(min(lane.generation, .last).rawValue + 1)
    let all = Set(replicaSet.replicas.flatMap(\.members.members))
    lost = Set(all.subtracting(survivors).map(\.node.host)).subtracting(survivors.map(\.node)).sorted()
    let expected = survivors.flatMap { lane.system.raft.configuration.lanes(of: $0.node) }.map(\.node) + linked
    let silent = expected.first { id in survivors.contains { $0.node == id.host } && !heard.contains { $0.node == id } }
    if let silent {
      throw Problem(.notReady, "Lane \(silent) has not responded. Retry, or restart \(silent.host).")
    }
    let copies = Dictionary(grouping: statuses.flatMap(\.replicas), by: \.shard)
    shards = Set(copies.keys).union(replicaSet.replicas.map(\.shard)).sorted().compactMap { id in
      let copies = copies[id] ?? []
      let isLed = copies.contains { $0.role == RaftGroup.Role.leader.text }
      if isLed, replicaSet.replica(id)?.hasMajority(in: survivors) != false { return nil }
      return Shard(id, copies, table: lane.catalog.table(of: id))
    }
  }

  private static func checkIsFurthest(_ lane: Lane, of heard: [NodeStatus]) throws(Problem) {
    // With a leader, the log is still advancing and this node will catch up shortly.
    var own = (lane.generation, lane.system.leader == nil ? lane.system.raft.commitIndex : LogIndex(.max))
    // A client cannot choose the lane, so only whole nodes are compared.
    for system in heard.filter({ $0.node.host == lane.settings.me.node.host }).compactMap(\.replicas.first)
    where (Generation(of: system.term), system.commitIndex) > own {
      own = (Generation(of: system.term), system.commitIndex)
    }
    for status in heard where status.state == "up" {
      guard let system = status.replicas.first, (Generation(of: system.term), system.commitIndex) > own else {
        continue
      }
      var problem = Problem(
        .notReady, "\(status.node.host) has a newer catalog. Send the request to that node.", retry: .elsewhere)
      problem.leader = status.node.host.description
      throw problem
    }
  }

  /// Throws unless recovery is necessary and the operator has confirmed exactly the lost nodes of this plan.
  func check(lost confirmed: [NodeID]) throws(Problem) {
    guard !shards.isEmpty else {
      throw Problem(.conflict, "Every shard has a quorum. Use `fscluster remove` to remove a node without data loss.")
    }
    guard confirmed.sorted() == lost else {
      throw Problem(
        .conflict, "The unavailable members are now \(lost), not \(confirmed). Review the plan again.")
    }
    for status in statuses {
      guard let leader = status.replicas.compactMap(\.leader?.host).first(where: lost.contains) else { continue }
      throw Problem(.conflict, "\(status.node) was just in contact with \(leader). Stop \(leader) permanently first.")
    }
    try checkGeneration()
  }

  /// Throws unless every member of every shard takes part.
  func checkNothingIsLost() throws(Problem) {
    guard lost.isEmpty else {
      throw Problem(
        .notReady,
        "A new history needs all nodes, but \(lost) did not respond as healthy members. Start or remove them.")
    }
    try checkGeneration()
  }

  private func checkGeneration() throws(Problem) {
    guard generation <= .last else {
      throw Problem(
        .tooLarge, "A cluster can be recovered at most \(Generation.last) times. Export it with `fscluster dump`.")
    }
  }

  var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("generation", UInt64(generation.rawValue))
    json.add("survivors", survivors.filter(\.node.isHost).map(\.node.description))
    json.add("lost", lost.map(\.description))
    json.add("shards", shards.map(\.json))
    return json.finish()
  }
}

extension RecoveryPlan.Shard {
  fileprivate init(_ id: ShardID, _ copies: [ReplicaStatus], table: Table?) {
    let (applied, last) = (copies.map(\.appliedIndex).max() ?? .zero, copies.map(\.lastIndex).max() ?? .zero)
    let group = table?.description.isParent == true ? table?.description.colocation?.group : nil
    self.init(
      id: id, table: group == nil ? table?.name : nil, colocation: group,
      preservedThrough: copies.map(\.latestVersion).max() ?? .zero,
      uncertainEntries: max(last, applied).rawValue - applied.rawValue)
  }

  fileprivate var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", id.rawValue)
    json.add("table", table)
    if let colocation { json.add("colocation", colocation) }
    json.add("preserved_through", preservedThrough.description)
    json.add("uncertain_entries", uncertainEntries)
    return json.finish()
  }
}

extension NodeStatus {
  fileprivate var member: Member { Member(node: node, incarnation: incarnation) }

  /// Returns whether the node counts as a survivor. A node that has left the system shard counts too, because it may
  /// have the only copy of a table, unless an earlier recovery excluded it.
  fileprivate func survives(beside system: RaftGroup) -> Bool {
    guard state == "up", let own = replicas.first else { return false }
    return system.configuration.contains(member)
      || own.lastIndex > .zero && Generation(of: own.term) >= Generation(of: system.lastTerm)
  }
}
