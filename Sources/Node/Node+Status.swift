import Journal
import Primitives
import Raft
import Store
import Tables

// `/v1/cluster` and `/v1/nodes`: a node asks the others how they are, waits a short while, and says what it heard.

/// One question to all nodes, and the requests that wait for its end.
struct StatusRound {
  let id: UInt64
  let handle: RequestHandle
  let deadline: Instant
  var waiting: [NodeID]
  var heard: [NodeStatus]
}

extension Node {
  func startStatusRound(_ handle: RequestHandle) {
    requests.setStage(.waitingForStatus, of: handle)
    statusSequence += 1
    let open = peers.filter(\.isOpen).map(\.node)
    statusRounds.append(
      StatusRound(
        id: statusSequence, handle: handle, deadline: now + settings.limits.statusWait, waiting: open,
        heard: [ownStatus()]))
    for node in open { send(.statusRequest(id: statusSequence), to: node) }
    finishStatusRounds()
  }

  func receivedStatus(id: UInt64, _ status: NodeStatus, from node: NodeID) {
    guard status.node == node, let index = statusRounds.firstIndex(where: { $0.id == id }) else { return }
    guard statusRounds[index].waiting.contains(node) else { return }
    statusRounds[index].heard.append(status)
    statusPeer(node, answeredIn: index)
    finishStatusRounds()
  }

  private func statusPeer(_ node: NodeID, answeredIn index: Int) {
    statusRounds[index].waiting.removeAll { $0 == node }
  }

  func statusPeerLost(_ node: NodeID) {
    for index in statusRounds.indices { statusPeer(node, answeredIn: index) }
    finishStatusRounds()
  }

  func expireStatusRounds() { finishStatusRounds() }

  private func finishStatusRounds() {
    let finished = statusRounds.filter { $0.waiting.isEmpty || $0.deadline <= now }
    guard !finished.isEmpty else { return }
    statusRounds.removeAll { $0.waiting.isEmpty || $0.deadline <= now }
    for round in finished {
      guard let request = requests[round.handle] else { continue }
      if case .recover(let lost) = request.operation {
        finish(round.handle, recover(without: lost, heard: round.heard))
        continue
      }
      let view = ClusterView(node: self, heard: round.heard)
      let body = request.operation == .nodesStatus ? view.nodesJSON() : view.clusterJSON()
      finish(round.handle, Reply(status: 200, body: body))
    }
  }

  package func ownStatus() -> NodeStatus {
    var status = NodeStatus(
      node: settings.me.node, version: settings.version, state: stateName, limits: limitsNow(),
      replicas: replicas.filter { !$0.place.isElsewhere || !$0.isVacant && $0.appliedIndex > .zero }.map(replicaStatus),
      disk: diskStatus, scrub: scrubStatus, memory: memory)
    status.incarnation = settings.me.incarnation
    return status
  }

  /// Entries that the table of pages has now.
  package var pageTableEntries: Int { store.tablePages }
  /// Memory for pages that the next checkpoint may want beside what there is.
  package var bytesToCopy: Int { store.framesToCopy * Store.pageBytes }

  package var diskStatus: DiskStatus {
    let pages = store.statistics
    var disk = DiskStatus()
    disk.data = UInt64(pages.livePages * Store.pageBytes)
    disk.garbage = UInt64(pages.garbagePages * Store.pageBytes)
    disk.free = UInt64(max(0, pages.filePages - pages.livePages - pages.garbagePages) * Store.pageBytes)
    disk.log = journal.fileBytes
    disk.limit = settings.limits.diskBytesMax ?? 0
    return disk
  }

  private var stateName: String {
    if fault != nil { return "failed" }
    return isDraining ? "draining" : "up"
  }

  /// What limits this node now, in words.
  private func limitsNow() -> [String] {
    var limits: [String] = []
    if let fault { limits.append("\(settings.me.node) serves no more: \(fault.text)") }
    switch shortage {
    case .cap:
      limits.append("\(settings.me.node): the log is full (\(journal.liveBytes) bytes); writes are refused (disk-full)")
    case .disk: limits.append("\(settings.me.node): the disk has no room; writes are refused (disk-full)")
    case .pages: limits.append("\(settings.me.node): the data fill disk-limit; writes are refused (disk-full)")
    case nil: break
    }
    return limits + replicas.flatMap(laggards)
  }

  /// Who is behind, and what is done about it.
  private func laggards(_ replica: Replica) -> [String] {
    let shard = "shard \(replica.shard.rawValue)"
    var limits: [String] = []
    for follower in replica.raft.followers where replica.raft.configuration.isVoter(follower.member) {
      let behind = replica.raft.lastIndex.rawValue - min(replica.raft.lastIndex, follower.match).rawValue
      if follower.awaitsSnapshot {
        limits.append(
          "\(shard): \(follower.member.node) lacks entries that the log no longer has; \(sent(replica, to: follower))")
      } else if behind > 10_000 {
        limits.append("\(shard): \(behind) log entries are kept for \(follower.member.node), which lacks them")
      }
    }
    if isForfeit(replica) { limits.append(Problem.forfeit(replica.shard).detail) }
    if let limit = lostMerge(of: replica) { limits.append(limit) }
    if let lost = replica.lost {
      limits.append("\(shard): \(settings.me.node) gets a new copy of it, since \(lost.text)")
    }
    // A learner's copy is no loss to anybody.
    if let incoming = replica.receiving.incoming, replica === system || replica.members.isVoter(settings.me) {
      limits.append(
        "\(shard): a snapshot comes from \(incoming.from): \(incoming.bytes) of \(incoming.offer.bytes) bytes are here")
    }
    return limits
  }

  private func sent(_ replica: Replica, to follower: RaftGroup.FollowerStatus) -> String {
    guard let outgoing = replica.sending.outgoing,
      let receiver = outgoing.receivers.first(where: { $0.node == follower.member.node })
    else { return "a snapshot is made for it" }
    if !isLinkOpen(receiver.node) { return "a snapshot waits for it to be reached" }
    return "\(receiver.sentBytes) of \(outgoing.tree.bytes) bytes of a snapshot are sent"
  }

  private func replicaStatus(_ replica: Replica) -> ReplicaStatus {
    let raft = replica.raft
    return ReplicaStatus(
      shard: replica.shard, role: raft.role.text, term: raft.term, leader: raft.leader?.node,
      commitIndex: raft.commitIndex, appliedIndex: replica.appliedIndex, lastIndex: raft.lastIndex,
      heldByAll: raft.heldByAll, stateHash: replica.stateHash, rows: replica.machine.totals.rows,
      logBytes: journal.liveBytes, logBytesMax: journal.capBytes,
      presentVersion: replica.hasLostState ? .zero : replica.presentVersion)
  }
}

/// What one round heard, as the API says it.
struct ClusterView {
  let settings: NodeSettings
  let directory: NodeDirectory
  let generation: Generation
  let configuration: Configuration
  /// Shards with replicas on nodes that have left, or with too few.
  let following: Int
  let catalog: Catalog
  private let node: Node
  /// In order of node.
  let heard: [NodeStatus]

  init(node: Node, heard: [NodeStatus]) {
    settings = node.settings
    directory = node.nodeDirectory
    generation = node.generation
    configuration = node.system.raft.configuration
    catalog = node.system.machine.catalog
    self.node = node
    following = catalog.servingShards.count { [catalog, configuration] record in
      let wanted = min(Int(catalog.table(record.table)?.description.replicas ?? 0), configuration.voters.count)
      guard let members = node.replica(record.id)?.members else { return false }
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
  /// By the shard that is worst off.
  private var toleratedFailures: Int {
    let up = heard.filter { $0.state == "up" }.map(\.node)
    let spare = node.replicas.map(\.members.voters).map { voters in
      voters.count { up.contains($0.node) } - (voters.count / 2 + 1)
    }
    return leader == nil ? 0 : max(0, spare.min() ?? 0)
  }

  private var health: String {
    if leader == nil { return "down" }
    return healthy == voters.count && limits.isEmpty ? "ok" : "degraded"
  }

  private var limits: [String] {
    var limits = heard.flatMap(\.limits)
    for (node, address) in directory.addresses where !heard.contains(where: { $0.node == node }) {
      limits.append("\(node) at \(address) does not answer\(repair(of: node))")
    }
    if leader == nil { limits.append("no leader is followed by a majority of the nodes") }
    return limits + tablesWithoutLeader
  }

  /// What becomes of a silent node's replicas; nothing, where no other member could take one, or there is no majority to copy from.
  private func repair(of silent: NodeID) -> String {
    let up = heard.filter { $0.state == "up" && voters.contains($0.node) }.map(\.node)
    let count = node.replicas.count { replica in
      let holders = replica.members.voters.map(\.node)
      return holders.contains(silent) && !up.allSatisfy(holders.contains)
        && holders.count(where: up.contains) > holders.count / 2
    }
    guard count > 0, voters.contains(silent) else { return "" }
    let seconds = settings.placement.deadAfter.wholeMilliseconds / 1000
    return "; \(count) of its replicas are made anew on others when it has been silent for \(seconds) s (dead-after)"
  }

  /// Some of them by name.
  private var tablesWithoutLeader: [String] {
    let led = Set(heard.flatMap(\.replicas).filter { $0.role == "leader" }.map(\.shard))
    let names = catalog.userTables.filter { table in
      catalog.shards(of: table.id).contains { !$0.isPending && !led.contains($0.id) }
    }.map(\.name)
    if names.isEmpty { return [] }
    let more = names.count > 3 ? " and \(names.count - 3) more" : ""
    return ["nobody leads the table \(names.prefix(3).joined(separator: ", "))\(more)"]
  }

  func clusterJSON() -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("name", settings.clusterName)
    json.add("id", settings.clusterID)
    json.add("version", settings.version)
    json.add("generation", UInt64(generation.rawValue))
    json.add("health", health)
    json.add("failures_tolerated", UInt64(toleratedFailures))
    json.add("limits", limits)
    if let leader { json.add("leader", leader.description) }
    return json.finish()
  }

  func nodesJSON() -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("nodes", directory.addresses.map { nodeJSON($0.node, $0.address) })
    let obstacle = following == 0 ? nil : node.lackOfPlaces(among: node.nodeViews) { !configuration.contains($0) }
    if let change = configuration.changeJSON(following: following, obstacle: obstacle) {
      json.add("change", json: change)
    } else {
      json.add("change", nil)
    }
    return json.finish()
  }

  private func nodeJSON(_ node: NodeID, _ address: String) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", node.description)
    json.add("address", "\(settings.scheme)://\(address)")
    json.add("member", configuration.membership(of: node)?.rawValue)
    guard let status = heard.first(where: { $0.node == node }) else {
      json.add("version", nil)
      json.add("state", "down")
      json.add("replicas", [] as [[UInt8]])
      return json.finish()
    }
    json.add("version", status.version)
    json.add("state", status.state)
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
    if let before = scrub.finishedBefore {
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
    json.add("role", replica.role)
    json.add("term", replica.term.rawValue)
    json.add("leader", replica.leader?.description)
    json.add("commit_index", replica.commitIndex.rawValue)
    json.add("applied_index", replica.appliedIndex.rawValue)
    json.add("last_index", replica.lastIndex.rawValue)
    json.add("held_by_all_index", replica.heldByAll.rawValue)
    json.add("state_hash", replica.stateHash.map(hex))
    json.add("rows", replica.rows)
    if replica.role == RaftGroup.Role.leader.text, let report = node.replica(replica.shard)?.place.report {
      json.add("bytes", report.bytes)
      json.add("requests_per_second", report.load)
      if report.hasHotKey { json.add("note", "one hot key, or keys that only grow: no split divides its load") }
    }
    json.add("log_bytes", replica.logBytes)
    json.add("log_bytes_max", replica.logBytesMax)
    return json.finish()
  }

  private func hex(_ value: UInt64) -> String {
    let digits = String(value, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
  }
}

/// Writes one JSON object, field by field. For answers about the cluster, not for rows.
package struct JSONObjectWriter {
  private var bytes: [UInt8] = [UInt8(ascii: "{")]

  package init() {}

  private mutating func name(_ name: String) {
    if bytes.count > 1 { bytes.append(UInt8(ascii: ",")) }
    appendJSONString(name, to: &bytes)
    bytes.append(UInt8(ascii: ":"))
  }

  package mutating func add(_ field: String, _ text: String?) {
    name(field)
    guard let text else { return bytes.append(contentsOf: Array("null".utf8)) }
    appendJSONString(text, to: &bytes)
  }

  package mutating func add(_ field: String, _ number: UInt64) {
    name(field)
    appendDecimalDigits(number, to: &bytes)
  }

  package mutating func add(_ field: String, _ texts: [String]) {
    add(
      field,
      texts.map { text in
        var item: [UInt8] = []
        appendJSONString(text, to: &item)
        return item
      })
  }

  /// Values that are JSON already.
  package mutating func add(_ field: String, _ values: [[UInt8]]) {
    name(field)
    bytes.append(UInt8(ascii: "["))
    for (index, value) in values.enumerated() {
      if index > 0 { bytes.append(UInt8(ascii: ",")) }
      bytes.append(contentsOf: value)
    }
    bytes.append(UInt8(ascii: "]"))
  }

  package mutating func add(_ field: String, json: [UInt8]) {
    name(field)
    bytes.append(contentsOf: json)
  }

  package mutating func finish() -> [UInt8] {
    bytes.append(UInt8(ascii: "}"))
    return bytes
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

extension RaftGroup.Role {
  var text: String {
    switch self {
    case .follower: "follower"
    case .preCandidate, .candidate: "candidate"
    case .leader: "leader"
    }
  }
}
