import FSAPI
import FSEncoding
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// Renders the node statuses collected in one round as the responses of `/v1/cluster` and `/v1/nodes`.
struct ClusterView {
  private static let unavailableMax = 100

  let settings: NodeSettings
  let directory: NodeDirectory
  let generation: Generation
  let configuration: Configuration
  /// The number of shards that have replicas on removed nodes, or too few replicas.
  let following: Int
  let catalog: Catalog
  private let wallTime: DateTime
  private let replicaSet: ReplicaSet
  private let placementAdvisor: PlacementAdvisor
  /// The collected statuses, sorted by node.
  let heard: [NodeStatus]

  init(
    lane: Lane, replicaSet: ReplicaSet, directory: NodeDirectory, placementAdvisor: PlacementAdvisor,
    heard: [NodeStatus]
  ) {
    settings = lane.settings
    self.directory = directory
    generation = lane.generation
    configuration = lane.system.raft.configuration
    catalog = lane.catalog
    wallTime = lane.wallTime
    self.replicaSet = replicaSet
    self.placementAdvisor = placementAdvisor
    let targets = ReplicaTargets(catalog)
    following = catalog.servingShards.count { [catalog, configuration] record in
      let target = catalog.table(record.table).map { targets.count(of: $0.description) } ?? 0
      let wanted = min(target, configuration.voters.count)
      guard let members = replicaSet.replica(record.id)?.members else { return false }
      return members.voters.count < wanted || !members.members.allSatisfy(configuration.contains)
    }
    self.heard = heard.sorted { $0.node < $1.node }
  }

  /// The leader that a majority of the voters agree on.
  private var leader: NodeID? {
    for status in heard {
      guard let replica = status.replicas.first, replica.role == "leader" else { continue }
      let followers = heard.count { $0.replicas.first?.leader == status.node && voters.contains($0.node) }
      if followers > voters.count / 2 { return status.node }
    }
    return nil
  }

  private var voters: [NodeID] { configuration.voters.map(\.node) }
  private var healthy: Int { heard.filter { $0.state == "up" && voters.contains($0.node) }.count }
  /// The number of further node failures that the most vulnerable shard can survive.
  private var toleratedFailures: Int {
    let up = heard.filter { $0.state == "up" }.map(\.node)
    let spare = replicaSet.replicas.map(\.members.voters).map { voters in
      voters.count { up.contains($0.node.host) } - (voters.count / 2 + 1)
    }
    return leader == nil ? 0 : max(0, spare.min() ?? 0)
  }

  private func databases(lost: Set<ShardID>) -> DatabaseHealth {
    let up = heard.filter { $0.state == "up" }.map(\.node)
    return DatabaseHealth(catalog, system: configuration, up: up, voting: voting, lost: lost) {
      replicaSet.replica($0)?.members
    }
  }

  /// The shards whose leaders list them as unrecoverable among their problems, which they do at every cluster version.
  private var lostShards: Set<ShardID> {
    guard generation > .zero else { return [] }
    let reported = Set(heard.flatMap(\.limits))
    return Set(catalog.servingShards.map(\.id).filter { reported.contains(Problem.unrecoverable($0).detail) })
  }

  /// The nodes that count towards a quorum, although some of them may not be `up`.
  private var voting: [NodeID] { heard.filter { NodeHealth.isVoting(in: $0.state) }.map(\.node) }

  /// The shards of which too few voters persist entries. Unlike a missing leader, an election does not end this.
  private var shardsWithoutQuorum: Set<ShardID> {
    let voting = voting
    return Set(
      replicaSet.replicas.filter { $0.members.isKnown && DatabaseHealth.margin(of: $0.members, up: voting) < 0 }.map(
        \.shard))
  }

  /// Names what is stored in these shards: `database GROUP` for an SQL database's own colocation group and for each of its automatic
  /// ones, and otherwise `table NAME`. The server replaces both with the names that users know.
  private func subjects(in shards: Set<ShardID>) -> [String] {
    guard !shards.isEmpty else { return [] }
    var seen: Set<String> = []
    var databases = shards.contains(.system) ? ["the system shard"] : []
    var groups: [String] = []
    var tables: [String] = []
    for table in catalog.listedTables
    where catalog.servingShards(of: table.id).contains(where: { shards.contains($0.id) }) {
      guard let database = table.description.owningDatabase, let group = table.description.colocation?.group,
        group == database || group.utf8.starts(with: KeyValueTable.prefixOfUnnamedGroups(in: database).utf8)
      else {
        tables.append("table \(table.name)")
        continue
      }
      guard seen.insert(group).inserted else { continue }
      if group == database { databases.append("database \(group)") } else { groups.append("database \(group)") }
    }
    return databases + groups + tables
  }

  private func problems(withoutQuorum: Set<ShardID>, _ unavailable: [String], _ unrecoverable: [String]) -> [String] {
    var problems: [String] = []
    if leader == nil {
      problems.append(HealthProblem.noLeader(asked: [settings.me.node.host.description]).summary)
    } else if !unavailable.isEmpty {
      problems.append(HealthProblem.noQuorum(subjects: unavailable).summary)
    }
    if !unrecoverable.isEmpty {
      let problem = HealthProblem.unrecoverable(subjects: unrecoverable)
      problems.append("\(problem.summary). \(problem.remedy)")
    }
    // Several nodes report the same rejected peer.
    var seen: Set<String> = []
    problems += heard.flatMap(\.limits).filter { seen.insert($0).inserted }
    for (node, address) in directory.addresses where !heard.contains(where: { $0.node == node }) {
      problems.append("\(node) at \(address) is not responding\(repair(of: node))")
    }
    if let warning = catalog.capacity.warning { problems.append(warning) }
    let led = Set(heard.flatMap(\.replicas).filter { $0.role == "leader" }.map(\.shard))
    let electing = subjects(in: Set(catalog.servingShards.map(\.id)).subtracting(led).subtracting(withoutQuorum))
    if !electing.isEmpty { problems.append("no leader for \(HealthProblem.list(electing, countMax: 3))") }
    return problems
  }

  /// Describes when the replicas of an unresponsive node will be rebuilt. Returns an empty string if no other member
  /// can take one, or if there is no quorum to copy from.
  private func repair(of silent: NodeID) -> String {
    let up = heard.filter { $0.state == "up" && voters.contains($0.node) }.map(\.node)
    let count = replicaSet.replicas.count { replica in
      let holders = replica.members.voters.map(\.node.host)
      return holders.contains(silent) && !up.allSatisfy(holders.contains)
        && holders.count(where: up.contains) > holders.count / 2
    }
    guard count > 0, voters.contains(silent) else { return "" }
    let seconds = settings.placement.deadAfter.wholeMilliseconds / 1000
    return
      "; \(count) of its replicas will be rebuilt on other nodes once it has been down for \(seconds) s (dead-after)"
  }

  func clusterJSON() -> [UInt8] {
    let withoutQuorum = shardsWithoutQuorum
    let unavailable = subjects(in: withoutQuorum)
    let lost = lostShards
    let unrecoverable = subjects(in: lost)
    let limits = problems(withoutQuorum: withoutQuorum, unavailable, unrecoverable)
    let health =
      if leader == nil || !unavailable.isEmpty { "down" } else if healthy < voters.count || !limits.isEmpty {
        "degraded"
      } else { "ok" }
    var json = JSONObjectWriter()
    json.add("name", settings.clusterName)
    json.add("id", settings.clusterID)
    json.add("version", settings.version)
    json.add("cluster_version", catalog.clusterVersion)
    json.add(settings.supportedVersions)
    json.add("generation", UInt64(generation.rawValue))
    json.add("health", health)
    json.add("failures_tolerated", UInt64(toleratedFailures))
    json.add("databases", databases(lost: lost).json)
    json.add("limits", limits)
    json.add("unavailable", Array(unavailable.prefix(Self.unavailableMax)))
    json.add("unrecoverable", Array(unrecoverable.prefix(Self.unavailableMax)))
    json.add("node", settings.me.node.host.description)
    if let leader { json.add("leader", leader.description) }
    json.add("role", catalog.link?.role ?? "primary")
    if let link = catalog.link, link.peer != nil { json.add("replication", json: replicationJSON(link)) }
    return json.finish()
  }

  private func replicationJSON(_ link: LinkRecord) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("state", link.state)
    if let position = heard.compactMap(\.replicated).max(by: { $0.timestamp < $1.timestamp }) {
      json.add("replicated_timestamp", position.timestamp.description)
      json.add("lag_ms", position.lagMilliseconds(at: wallTime))
    }
    return json.finish()
  }

  /// `labels` returns what a node has last reported about its place, if anything.
  func nodesJSON(labels: (NodeID) -> NodeLabels?) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("nodes", directory.addresses.map { nodeJSON($0.node, $0.address, labels($0.node)) })
    let obstacle =
      following == 0
      ? nil : placementAdvisor.placementProblem(among: placementAdvisor.nodeViews) { !configuration.contains($0) }
    if let change = configuration.changeJSON(following: following, obstacle: obstacle) {
      json.add("change", json: change)
    } else {
      json.add("change", nil)
    }
    return json.finish()
  }

  private func nodeJSON(_ node: NodeID, _ address: String, _ labels: NodeLabels?) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", node.description)
    json.add("address", "\(settings.scheme)://\(address)")
    json.add("member", configuration.membership(of: node)?.rawValue)
    if let labels, !labels.datacenter.isEmpty { json.add("datacenter", labels.datacenter) }
    if let labels, !labels.zone.isEmpty { json.add("zone", labels.zone) }
    guard let status = heard.first(where: { $0.node == node }) else {
      json.add("version", nil)
      json.add("state", "down")
      json.add("replicas", [] as [[UInt8]])
      return json.finish()
    }
    json.add("version", status.version)
    json.add("state", status.state)
    json.add("lanes", UInt64(status.laneCount))
    json.add("replicas", status.replicas.map(replicaJSON))
    json.add("disk", json: diskJSON(status.disk))
    json.add("scrub", json: scrubJSON(status.scrub))
    json.add("memory", json: memoryJSON(status.memory))
    return json.finish()
  }

  private func scrubJSON(_ scrub: ScrubStatus) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("state", scrub.state.text)
    if scrub.state == .running { json.add("percent", scrub.percent) } else { json.add("percent", nil) }
    json.add("passes", scrub.passes)
    if let before = scrub.timeSinceLastPass {
      json.add("finished_seconds_ago", before.rawValue / 1_000_000_000)
    } else {
      json.add("finished_seconds_ago", nil)
    }
    json.add("damage_found", scrub.damage)
    json.add("damage_rewritten", scrub.rewritten)
    return json.finish()
  }

  private func diskJSON(_ disk: DiskStatus) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("data_bytes", disk.data)
    json.add("garbage_bytes", disk.garbage)
    json.add("free_bytes", disk.free)
    json.add("log_bytes", disk.log)
    if disk.limit == 0 { json.add("limit_bytes", nil) } else { json.add("limit_bytes", disk.limit) }
    return json.finish()
  }

  private func memoryJSON(_ memory: MemoryStatus) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("resident_bytes", memory.resident)
    json.add("budget_bytes", memory.budget)
    return json.finish()
  }

  private func replicaJSON(_ replica: ReplicaStatus) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("shard", replica.shard.rawValue)
    json.add("table", catalog.table(of: replica.shard)?.name)
    json.add("lane", UInt64(replica.lane.rawValue))
    json.add("role", replica.role)
    json.add("term", replica.term.rawValue)
    json.add("leader", replica.leader?.host.description)
    json.add("commit_index", replica.commitIndex.rawValue)
    json.add("applied_index", replica.appliedIndex.rawValue)
    json.add("last_index", replica.lastIndex.rawValue)
    json.add("held_by_all_index", replica.heldByAll.rawValue)
    json.add("state_hash", replica.stateHash.map { Hex.encode(number: $0) })
    json.add("rows", replica.rows)
    if replica.role == RaftGroup.Role.leader.text, let report = replicaSet.replica(replica.shard)?.place.report {
      json.add("bytes", report.bytes)
      json.add("requests_per_second", report.load)
      if report.hasHotKey { json.add("note", "one hot key or sequential keys: a split would not divide the load") }
    }
    json.add("log_bytes", replica.logBytes)
    json.add("log_bytes_max", replica.logBytesMax)
    return json.finish()
  }

}

extension ScrubStatus.State {
  var text: String {
    switch self {
    case .off: "off"
    case .waiting: "waiting"
    case .running: "running"
    }
  }
}
