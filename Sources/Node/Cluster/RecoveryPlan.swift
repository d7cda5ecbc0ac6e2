import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// What going on with the nodes that answer would mean, by what they have just said of themselves.
struct RecoveryPlan {
  /// A shard that no survivor leads, or of whose voters the survivors are no majority.
  struct Shard {
    let id: ShardID
    /// Nil for the catalog, and for a table of which only other survivors know.
    let table: String?
    /// Every write with a version up to this one is kept. Later ones may have been acknowledged, and be lost.
    let keptThrough: Timestamp
    /// Entries behind that in the longest log of a survivor. Nobody knows whether they were committed.
    let uncertainEntries: UInt64
  }

  /// The one that it would begin.
  let generation: Generation
  let survivors: [Member]
  /// Ascending.
  let lost: [NodeID]
  let shards: [Shard]
  private let statuses: [NodeStatus]

  /// Throws where another node knows better who the members are.
  init(lane: Lane, replicaSet: ReplicaSet, heard: [NodeStatus]) throws(Problem) {
    try Self.checkIsFurthest(lane, of: heard)
    let statuses = heard.filter { $0.survives(beside: lane.system.raft) }.sorted { $0.node < $1.node }
    let survivors = statuses.map(\.member)
    guard survivors.contains(lane.settings.me) else { throw .removed }
    (self.statuses, self.survivors) = (statuses, survivors)
    generation = Generation(min(lane.generation, .last).rawValue + 1)
    let all = Set(replicaSet.replicas.flatMap(\.members.members))
    lost = Set(all.subtracting(survivors).map(\.node)).subtracting(survivors.map(\.node)).sorted()
    let copies = Dictionary(grouping: statuses.flatMap(\.replicas), by: \.shard)
    shards = Set(copies.keys).union(replicaSet.replicas.map(\.shard)).sorted().compactMap { id in
      let copies = copies[id] ?? []
      let isLed = copies.contains { $0.role == RaftGroup.Role.leader.text }
      if isLed, replicaSet.replica(id)?.hasMajority(in: survivors) != false { return nil }
      return Shard(id, copies, table: lane.catalog.table(of: id))
    }
  }

  private static func checkIsFurthest(_ lane: Lane, of heard: [NodeStatus]) throws(Problem) {
    // Under a leader the log goes on, and everybody hears of it in a moment.
    let own = (lane.generation, lane.system.leader == nil ? lane.system.raft.commitIndex : LogIndex(.max))
    for status in heard where status.state == "up" {
      guard let system = status.replicas.first, (Generation(of: system.term), system.commitIndex) > own else {
        continue
      }
      var problem = Problem(
        .notReady, "\(status.node) knows more of the cluster than this node: ask it.", retry: .elsewhere)
      problem.leader = status.node.description
      throw problem
    }
  }

  /// Throws unless it is needed, and the operator has confirmed just this.
  func check(lost confirmed: [NodeID]) throws(Problem) {
    guard !shards.isEmpty else {
      throw Problem(.conflict, "Every shard has its majority: `fscluster remove` takes a node out, and loses nothing.")
    }
    guard confirmed.sorted() == lost else {
      throw Problem(
        .conflict, "The members that do not serve now are \(lost), not \(confirmed): look at the plan again.")
    }
    for status in statuses {
      guard let leader = status.replicas.compactMap(\.leader).first(where: lost.contains) else { continue }
      throw Problem(.conflict, "\(status.node) has heard from \(leader) a moment ago: stop that node for good first.")
    }
    guard generation <= .last else {
      throw Problem(
        .tooLarge, "A cluster is recovered \(Generation.last) times at most: `fscluster dump` takes its rows out.")
    }
  }

  var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("generation", UInt64(generation.rawValue))
    json.add("survivors", survivors.map(\.node.description))
    json.add("lost", lost.map(\.description))
    json.add("shards", shards.map(\.json))
    return json.finish()
  }
}

extension RecoveryPlan.Shard {
  fileprivate init(_ id: ShardID, _ copies: [ReplicaStatus], table: Table?) {
    let (applied, last) = (copies.map(\.appliedIndex).max() ?? .zero, copies.map(\.lastIndex).max() ?? .zero)
    self.init(
      id: id, table: table?.name, keptThrough: copies.map(\.presentVersion).max() ?? .zero,
      uncertainEntries: max(last, applied).rawValue - applied.rawValue)
  }

  fileprivate var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", id.rawValue)
    json.add("table", table)
    json.add("kept_through", keptThrough.description)
    json.add("uncertain_entries", uncertainEntries)
    return json.finish()
  }
}

extension NodeStatus {
  fileprivate var member: Member { Member(node: node, incarnation: incarnation) }

  /// Also one that has left the system's shard, unless a recovery has left it behind: it may have the only copy of a table.
  fileprivate func survives(beside system: RaftGroup) -> Bool {
    guard state == "up", let own = replicas.first else { return false }
    return system.configuration.contains(member)
      || own.lastIndex > .zero && Generation(of: own.term) >= Generation(of: system.lastTerm)
  }
}

extension Replica {
  /// As far as it knows its voters.
  fileprivate func hasMajority(in survivors: [Member]) -> Bool {
    !members.isKnown || raft.isRecovering || members.outcome(granted: survivors, rejected: []) == .won
  }
}
