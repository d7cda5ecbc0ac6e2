import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// Turns the outcomes of commands, and listings of the catalog, into replies.
///
/// It has no state of its own and does not end requests.
package final class ReplyRenderer {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet

  package init(lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
  }

  package var subscriptions: SubscriptionRenderer { SubscriptionRenderer(lane: lane, replicaSet: replicaSet) }

  // MARK: - Shard listings

  // `GET /v1/shards` names the leader of each shard, for clients that do their own routing.

  /// Lists the shards of one table, or of all, from this node's local knowledge. The table need not exist.
  package func knownShardsJSON(table name: String?) -> [UInt8] {
    guard let name else { return shardsJSON(of: lane.catalog.listedTables) }
    return shardsJSON(of: lane.catalog.table(named: name).map { [$0] } ?? [])
  }

  /// Lists the shards of the stored tables that hold a partitioned table's rows, each with its table's position in `leaves`.
  /// `partitioning` is JSON, which the listing includes.
  package func knownShardsJSON(leaves: [String], partitioning: [UInt8]) -> [UInt8] {
    let shards = leaves.enumerated().flatMap { (leaf: Int, name: String) -> [[UInt8]] in
      lane.catalog.table(named: name).map { shardsJSON(in: $0, leaf: leaf) } ?? []
    }
    var json = listing(of: shards)
    json.add("partitioning", json: partitioning)
    return json.finish()
  }

  /// How long after a restart or a new shard a listing waits to learn the replicas of shards that other nodes hold.
  private static let membersTimeout = Nanoseconds.seconds(3)

  /// Lists the shards of one table, or of all. While their replicas are about to become known, the request is retried.
  func listShards(of table: Table?) -> Reply {
    let catalog = lane.catalog
    let listed = table.map { [$0] } ?? catalog.listedTables
    if replicaSet.catalogSeen != catalog.generation || lane.now < replicaSet.replicaAddedAt + Self.membersTimeout {
      let shards = listed.lazy.filter { !$0.id.isSystem }.flatMap { catalog.servingShards(of: $0.id) }
      if shards.contains(where: { self.knownMembers(of: $0.id) == nil }) { return .staleRoute }
    }
    return Reply(outcome: .result, body: shardsJSON(of: listed))
  }

  /// Returns nil if this node holds no replica of the shard and has not heard from its leader since it started.
  private func knownMembers(of shard: ShardID) -> Configuration? {
    replicaSet.replica(shard).map(\.members).flatMap { $0.members.isEmpty ? nil : $0 }
  }

  private func shardsJSON(of tables: [Table]) -> [UInt8] {
    var json = listing(of: tables.flatMap { shardsJSON(in: $0, leaf: nil) })
    return json.finish()
  }

  private func listing(of shards: [[UInt8]]) -> JSONObjectWriter {
    var json = JSONObjectWriter()
    // The version of the last catalog change. A listing with a lower epoch may be out of date.
    json.add("epoch", lane.system.latestVersion.rawValue)
    json.add("shards", shards)
    json.add(
      "nodes",
      peerSet.nodeDirectory.addresses.map { node, address in
        var json = JSONObjectWriter()
        json.add("id", node.description)
        json.add("address", "\(lane.settings.scheme)://\(address)")
        return json.finish()
      })
    return json
  }

  private func shardsJSON(in table: Table, leaf: Int?) -> [[UInt8]] {
    guard !table.id.isSystem else { return [shardJSON(lane.system.shard, ShardSpan(), table, leaf: nil)] }
    return lane.catalog.servingShards(of: table.id).map { shardJSON($0.id, $0.span, table, leaf: leaf) }
  }

  private func shardJSON(_ shard: ShardID, _ span: ShardSpan, _ table: Table, leaf: Int?) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", shard.rawValue)
    json.add("table", table.name)
    if let leaf { json.add("leaf", UInt64(leaf)) }
    json.add("start", ShardSpan.text(span.start))
    json.add("end", ShardSpan.text(span.end))
    json.add("leader", replicaSet.replica(shard)?.leaderName)
    if let leader = replicaSet.replica(shard)?.leader, hasSeveralLanes(leader.host) {
      json.add("leader_lane", UInt64(leader.lane.rawValue))
    }
    if let members = knownMembers(of: shard) {
      json.add(
        "replicas",
        members.members.filter { $0.node.isHost || shard != .system }.sorted(by: Self.isOrdered).map {
          replicaJSON($0, members)
        })
    } else {
      json.add("replicas", String?.none)
    }
    json.add("epoch", span.epoch)
    if lane.catalog.sharedShard(of: table.id) != nil { json.add("colocation", table.description.colocation?.group) }
    return json.finish()
  }

  /// The lanes after a node's first are learners of the system shard.
  private func hasSeveralLanes(_ node: NodeID) -> Bool {
    lane.system.raft.configuration.learners.contains { $0.node.host == node && !$0.node.isHost }
  }

  private static func isOrdered(_ a: Member, _ b: Member) -> Bool { (a.node.host, a.node) < (b.node.host, b.node) }

  private func replicaJSON(_ member: Member, _ configuration: Configuration?) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("node", member.node.host.description)
    if !member.node.isHost { json.add("lane", UInt64(member.node.lane.rawValue)) }
    json.add("role", configuration?.isVoter(member) == true ? "voter" : "learner")
    return json.finish()
  }

  // MARK: - Outcomes of commands

  func reply(_ outcome: CommandResult, to operation: Operation) -> Reply {
    if case .idempotent(_, let write) = operation { return reply(outcome, to: write) }
    switch outcome {
    case .replayed(let first):
      lane.statistics.writesReplayed += 1
      var reply = reply(operation.kind == nil ? first : first.asSingleWrite, to: operation)
      reply.isReplayed = true
      return reply
    // A record from another datacenter matches any request with its key.
    case .returned: return reply(CommandResult.keyMismatch, to: operation)
    case .wrongShard: return .staleRoute
    case .fenced: return Reply(.standby(lane.catalog.link))
    case .upgradeApplied, .laneLeaseApplied, .settingApplied, .replicaRuleApplied: return Reply(outcome: .done)
    case .upgradeOutdated, .keyMismatch, .superseded, .tooManyKeys, .jobRejected, .joinRejected, .notStaged,
      .transactionsPending,
      .tableNotDefined, .linkChanged:
      guard let rejection = outcome.rejection(table: operation.table) else {
        preconditionFailure("these outcomes are rejections")
      }
      return Reply(problem(rejection, of: operation))
    case .row(let row): return reply(row, to: operation)
    case .batch:
      if case .write(let write) = operation, write.packed != nil { return Reply(outcome: .done) }
      return Reply(outcome: .batch, body: outcome.encoded())
    case .batchFailed(let position, let row): return reply(row, to: operation, position: position)
    case .tableCreated(let description): return created(description)
    case .tableDropped, .tableRemoved, .revoked, .nodeSet, .renewed, .released, .closed, .held, .definitionPending,
      .purged, .captured, .tableRetained, .linkSet:
      return Reply(outcome: .done)
    case .subscription(let result):
      guard case .subscription(let command) = operation else { preconditionFailure("the result matches the command") }
      return subscriptions.reply(result, to: command)
    case .pinned(let pin): return pinned(pin)
    case .pinNotFound: return Reply(.snapshotNotPinned)
    case .tooManyPins:
      return Reply(Problem(.tooLarge, "The limit of \(TableLimits.pinsMax) pinned snapshots is reached. Release one."))
    case .tableExists:
      return rejectedReply(.tableExists, "Choose another name, or drop the table first with DELETE.", operation)
    case .tableDropping:
      return rejectedReply(.conflict, "A table of this name is being dropped. Retry shortly.", operation)
    case .tableNotFound: return rejectedReply(.tableNotFound, "The table was dropped concurrently.", operation)
    case .tooManyTables:
      let remedy = lane.catalog.capacity.warning ?? "drop one first"
      return Reply(Problem(.tooLarge, "The maximum number of tables is reached: \(remedy)."))
    case .tooManyNodes:
      return Reply(Problem(.tooLarge, "The node directory is full. Reuse the number of a removed node."))
    case .advanced, .expired, .splitMergeApplied, .splitPending, .jobSet, .partStaged, .partApplied, .malformed,
      .transaction, .recordsExpired, .unknownCommand:
      return Reply(Problem(.internalError, "The command was not understood. Please report this with the request id."))
    }
  }

  func created(_ description: TableDescription) -> Reply {
    var reply = Reply(outcome: .created)
    description.appendJSON(to: &reply.body)
    reply.resource = .table(description.name)
    return reply
  }

  private func rejectedReply(_ code: ErrorCode, _ detail: String, _ operation: Operation) -> Reply {
    var problem = Problem(code, detail)
    problem.table = operation.table ?? operation.createdTable
    return Reply(problem)
  }

  func reply(_ row: RowOutcome, to operation: Operation, position: Int? = nil) -> Reply {
    let kind = operation.kind ?? position.flatMap { place($0, in: operation)?.kind }
    if let rejection = row.rejection(table: operation.table, operation: position, kind: kind) {
      var problem = problem(rejection, of: operation)
      if case .conditionFailed(let current) = row { problem.currentETag = current }
      return Reply(problem)
    }
    var reply = Reply(outcome: Reply.Outcome(row), etag: row.etag)
    if case .created = row, case .put(let path, _, _) = operation { reply.resource = .row(path) }
    return reply
  }

  /// Converts a rejection from Tables to an API error. For a batch, the error names the affected row.
  func problem(_ rejection: Rejection, of operation: Operation) -> Problem {
    if case .idempotent(_, let write) = operation { return self.problem(rejection, of: write) }
    var problem = Problem(rejection, of: operation)
    guard let position = rejection.operation, let place = place(position, in: operation) else { return problem }
    problem.table = place.table
    problem.key = place.key.map { String(decoding: $0, as: UTF8.self) }
    return problem
  }

  private func place(_ position: Int, in operation: Operation) -> BatchPlace? {
    if case .write(let write) = operation, write.changes.indices.contains(position) {
      return BatchPlace(kind: write.changes[position].kind, table: write.changes[position].table.name)
    }
    guard case .batch(let body) = operation else { return nil }
    return body.withBytes { lane.catalog.place(position, inBatch: $0) }
  }

  private func pinned(_ pin: SnapshotPin) -> Reply {
    var reply = Reply(outcome: .created, body: json(pin, at: pin.since))
    reply.resource = .snapshot(pin.version)
    return reply
  }

  /// Lists the pinned snapshots, oldest first, and the versions retained for them and for `history-retention`.
  func listPinnedSnapshots() -> Reply {
    let clock = lane.system.machine.totals.history.clock
    var json = JSONObjectWriter()
    json.add("snapshots", lane.catalog.pins.map { self.json($0, at: clock) })
    json.add("retained_versions", replicaSet.retained.versions)
    json.add("retained_bytes", replicaSet.retained.versionBytes)
    return Reply(outcome: .result, body: json.finish())
  }

  private func json(_ pin: SnapshotPin, at clock: UInt64) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("snapshot", "\(pin.version.rawValue)")
    json.add("owner", pin.owner)
    json.add("age_seconds", (clock - pin.since) / 1000)
    json.add("expires_in_seconds", (max(pin.until, clock) - clock + 999) / 1000)
    return json.finish()
  }

  package func created(_ id: TableID) -> Reply {
    guard let table = lane.catalog.table(id) else {
      return Reply(.outcomeUnknown("The table was created and then dropped concurrently."))
    }
    return created(table.description)
  }
}
