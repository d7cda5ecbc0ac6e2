import Placement
import Primitives
import Raft
import Tables

// Writes on the leader: planned into commands, gathered into one entry a turn, answered when applied.

extension Node {
  /// Makes a write's command and puts it into the turn's batch. What the catalog refuses is refused only when the
  /// catalog is certainly current.
  func plan(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    if replica.raft.isTransferring { return requests.setStage(.waitingForLeader, of: handle) }
    if !staged.isEmpty, waitsToStage(handle, request.operation) { return }
    do throws(Refusal) {
      try encode(replica, request.operation)
      append(replica, handle)
    } catch {
      guard replica.canRead(at: now) else { return read(replica, handle) }
      finish(handle, Reply(problem(error, of: request.operation)))
    }
  }

  /// The catalog is current: what it refuses now is refused.
  func planConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    if membersPlanned(replica, handle, request) { return }
    if case .pinSnapshot = request.operation, !request.isPrepared { return holdTables(handle, request) }
    do throws(Refusal) {
      try encode(replica, request.operation)
      append(replica, handle)
    } catch {
      finish(handle, Reply(problem(error, of: request.operation)))
    }
  }

  /// Leaves the command in `commands.bytes`.
  private func encode(_ replica: Replica, _ operation: Operation) throws(Refusal) {
    let catalog = replica.machine.catalog
    switch operation {
    case .put(let path, let body, let condition):
      let table = try catalog.find(path.table)
      try withBytes(path.key, body) { (key, body) throws(Refusal) in
        try commands.put(table, path: key, json: body, condition: condition)
      }
    case .patch(let path, let body, let condition):
      let table = try catalog.find(path.table)
      try withBytes(path.key, body) { (key, body) throws(Refusal) in
        try commands.patch(table, path: key, json: body, condition: condition)
      }
    case .delete(let path, let condition):
      let table = try catalog.find(path.table)
      try withBytes(path.key, []) { (key, _) throws(Refusal) in
        try commands.delete(table, path: key, condition: condition)
      }
    case .batch(let body):
      do throws(Refusal) {
        try withBytes(body, []) { (body, _) throws(Refusal) in try commands.batch(json: body, catalog: catalog) }
      } catch { throw crossShard(replica, error) ?? error }
    case .once(let key, let write):
      try encode(replica, write)
      makeOnce(key)
    default: try encodeCatalogChange(replica, operation, catalog)
    }
  }

  /// Another table than that of the first operation is in another shard.
  private func crossShard(_ replica: Replica, _ refusal: Refusal) -> Refusal? {
    guard refusal.code == .tableNotFound, let name = refusal.table, replica !== system,
      let other = system.machine.catalog.table(named: name)
    else { return nil }
    if other.id.isSystem {
      return Refusal(
        .forbidden, "Table \(name) belongs to the system and is changed by the cluster only.", table: name,
        operation: refusal.operation)
    }
    return Refusal(
      .crossShard,
      "\(name) is in shard \(other.id.shard.rawValue), the table of the first operation in shard \(replica.shard.rawValue): "
        + "send a batch for each table.", table: name, operation: refusal.operation)
  }

  private func encodeCatalogChange(
    _ replica: Replica, _ operation: Operation, _ catalog: Catalog
  ) throws(Refusal) {
    switch operation {
    case .createTable(let body):
      let description = try TableDescription.parse(body)
      commands.createTable(description, founders: try founders(Int(description.replicas)).map(\.founder))
    case .dropTable(let name):
      let table = try catalog.find(name)
      guard !table.id.isSystem else {
        throw Refusal(.forbidden, "Table \(name) belongs to the system and cannot be dropped.", table: name)
      }
      commands.dropTable(table.id)
    case .revoke(let kind, let serial):
      try commands.revoke(Revocation(kind, spelled: serial))
    case .setNode(let record): try commands.setNode(record)
    case .pinSnapshot(let owner, let milliseconds): try commands.pin(owner: owner, milliseconds: milliseconds)
    case .renewSnapshot(let snapshot, let milliseconds): try commands.renew(snapshot, milliseconds: milliseconds)
    case .releaseSnapshot(let snapshot): commands.release(snapshot)
    case .removeNode(let node):
      guard var record = knownRecord(of: node) else { throw Refusal(.conflict, "The address book has no \(node).") }
      record.isRemoved = true
      try commands.setNode(record)
    case .steer(let shard, _) where replica === system || shard != replica.shard: throw noShard(shard)
    case .steer(_, .hold(let milliseconds, _)): commands.hold(milliseconds: milliseconds)
    case .steer(_, .close): commands.close()
    case .steer(_, .reshape(let order)): commands.reshape(try checked(order, replica))
    default: preconditionFailure("only writes are planned")
    }
  }

  /// This node may have had no room for its replica yet.
  private func noShard(_ shard: ShardID) -> Refusal {
    system.machine.catalog.shard(shard) == nil
      ? Refusal(.tableNotFound, "The table is gone.") : Refusal(.conflict, "The table's shard is not here yet.")
  }

  func append(_ replica: Replica, _ handle: RequestHandle) {
    // Applying decides; this keeps tries that are bound to fail out of the log.
    if !replica.machine.span.isPristine, commands.bytes.withBytes({ replica.machine.isOfAnotherShard($0) }) {
      return finish(handle, .staleRoute)
    }
    countLoad(replica, bytes: commands.bytes.count)
    let patchedPages = commands.hasPatches ? patchedPages(replica) : 0
    if commands.needsStaging(partOperations: settings.limits.partOperations) {
      return queueToStage(replica, handle, patchedPages)
    }
    if isTaken(replica, handle, patchedPages) { batchCommand(replica, handle, patchedPages) }
  }

  /// Whether there is room for the command in `commands`. If not, its request is answered.
  func isTaken(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int) -> Bool {
    if let problem = wantOfRoom(replica, patchedPages) {
      finish(handle, Reply(problem))
      return false
    }
    guard isFlooded(replica) else { return true }
    statistics.overloaded += 1
    finish(handle, Reply(.overloaded))
    return false
  }

  func batchCommand(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int) {
    if !replica.batch.hasRoom(for: commands.bytes) { proposeBatch(replica) }
    replica.batch.append(commands.bytes)
    replica.batchHandles.append(handle)
    replica.batchPatchedPages += patchedPages
    noteClaim(of: replica)
    touch(replica)
    requests.setStage(.batched, of: handle)
  }

  // MARK: - One entry a turn

  /// Ends the batch, and appends to the log what has its timestamps. Its requests are then `.appended`.
  func proposeBatch(_ replica: Replica) {
    if !replica.batch.isEmpty {
      replica.unstampedBytes += replica.batch.byteCount
      replica.unstamped.append(
        UnstampedBatch(
          payload: replica.batch.finish(), handles: replica.batchHandles, patchedPages: replica.batchPatchedPages))
      replica.batchHandles.removeAll(keepingCapacity: replica.batchHandles.count > 1)
      replica.patchedPages += replica.batchPatchedPages
      replica.batchPatchedPages = 0
    }
    proposeUnstamped(replica)
  }

  func proposeUnstamped(_ replica: Replica) {
    while let count = replica.unstamped.first?.handles.count, windowRoom(of: replica) > 0 {
      guard let first = takeTimestamps(count, for: replica) else { return awaitTimestamps(replica) }
      // What an answer may still bring for those behind it is older.
      if replica.unstamped[0].isAsked { replica.forgetAsked() }
      proposeFirst(of: replica, first)
    }
  }

  /// The commands of its first batch have these timestamps.
  func proposeFirst(of replica: Replica, _ first: Timestamp) {
    var batch = replica.unstamped.removeFirst()
    replica.unstampedBytes -= batch.payload.count
    EntryBuilder.stamp(&batch.payload, first)
    jobs.census.own &+= UInt64(batch.handles.count)
    do throws(ProposeRefusal) {
      let proposal = try replica.raft.propose(batch.payload, at: now, into: &raftEffects)
      for case .some(let handle) in batch.handles { requests.setStage(.appended(proposal.index), of: handle) }
      replica.appended.append(
        AppendedEntry(
          index: proposal.index, term: proposal.term, handles: batch.handles, patchedPages: batch.patchedPages))
      carryOutRaft(replica)
    } catch {
      replica.patchedPages -= batch.patchedPages
      notProposed(replica, batch.handles, error)
    }
  }

  private func notProposed(_ replica: Replica, _ handles: [RequestHandle?], _ refusal: ProposeRefusal) {
    let hasOwn = handles.contains { $0 == nil }
    if hasOwn { tables.closing.removeAll() }
    replica.advanceInFlight = replica.advanceInFlight && !hasOwn
    for case .some(let handle) in handles {
      switch refusal {
      case .notLeader, .transferring: requests.setStage(.waitingForLeader, of: handle)
      case .overloaded, .tooLarge:
        statistics.overloaded += 1
        finish(handle, Reply(.overloaded))
      }
    }
    if case .notLeader = refusal { routeWaiting(replica) }
  }

  /// The command in `commands`, which nobody waits for.
  func proposeOwn(_ replica: Replica) {
    batchOwn(replica)
    proposeBatch(replica)
  }

  /// The same, with the other commands of this turn.
  func batchOwn(_ replica: Replica) {
    if !replica.batch.hasRoom(for: commands.bytes) { proposeBatch(replica) }
    replica.batch.append(commands.bytes)
    replica.batchHandles.append(nil)
    touch(replica)
  }

  /// Older versions age by the log: the leader says how much time has passed, and drops what is old a bounded step at a
  /// time. While there is nothing old, nothing is said.
  func proposeAdvance(_ replica: Replica) {
    guard now >= replica.advanceAt, replica.isLeader else { return }
    replica.advanceAt = now + settings.advanceInterval
    guard !replica.raft.isTransferring, !replica.advanceInFlight, hasRoomForOwnWork(of: replica) else { return }
    guard isHistoryAging(replica) else {
      _ = replica.takeElapsed(now)
      return
    }
    // What goes is no kept snapshot's by the list that this node has: after a start, or away from the others, that may be an old one.
    guard replica === system || staleness(of: system) != nil else {
      replica.advanceAt = now + .seconds(1)
      return askHowFresh(system)
    }
    proposeAdvanceNow(replica)
  }

  func proposeAdvanceNow(_ replica: Replica) {
    replica.advanceInFlight = true
    if replica.machine.totals.history.isHeld, isShortOfPages(replica), system.machine.catalog.pins.isEmpty {
      commands.hold(milliseconds: 0)
      proposeOwn(replica)
    }
    commands.advance(
      elapsed: replica.takeElapsed(now), retention: settings.historyRetention.wholeMilliseconds,
      pinned: replica === system ? nil : system.machine.catalog.pins.first?.version)
    proposeOwn(replica)
  }

  /// There is something old, or what is kept is not what shall be.
  func isHistoryAging(_ replica: Replica) -> Bool {
    // The log of a new shard has no command that is older than its rows.
    guard !replica.isVacant else { return false }
    let history = replica.machine.totals.history
    let pins = system.machine.catalog.pins
    return history.records > 0 || history.isKept != (settings.historyRetention > .zero || !pins.isEmpty)
      || replica === system && !pins.isEmpty
  }

  /// A command of the node's own was applied.
  func ownApplied(_ replica: Replica, _ outcome: Tables.Reply) {
    switch outcome {
    case .advanced(let isFinished):
      replica.advanceInFlight = false
      if !isFinished { replica.advanceAt = now }
    case .expired(let isFinished): replica.expiry.isUnfinished = !isFinished
    case .tableRemoved(let table): tableRemoved(table)
    case .jobSet(let id): jobChanged(id)
    case .tableNotFound: tables.closing.removeAll()
    default: break
    }
  }

  // MARK: - Answers

  /// The command of a request was applied: answers it.
  func commandApplied(_ handle: RequestHandle, _ outcome: Tables.Reply) {
    guard let request = requests[handle] else { return }
    switch outcome {
    case .row(.schemaChanged), .batchFailed(_, .schemaChanged):
      // Nothing was changed, and the catalog now knows better: encode it again.
      requests.setStage(.waitingForLeader, of: handle)
      route(handle)
    case .partStaged: requests.setStage(.waitingToStage, of: handle)
    case .held, .reshaped, .cutWanted: finish(handle, steered(request))
    case .jobSet(let id):
      jobChanged(id)
      finish(handle, jobs(.one(id), status: 202))
    case .tableCreated(let description): requests.setStage(.waitingForTable(description.id), of: handle)
    case .tableDropped(let table): requests.setStage(.waitingForRemoval(table), of: handle)
    default: finish(handle, reply(outcome, to: request.operation))
    }
  }

  private func steered(_ request: PendingRequest) -> Reply {
    guard let replica = replica(request.shard) else { return Reply(.noQuorum) }
    if case .steer(_, .hold(_, let epoch)) = request.operation, epoch != replica.machine.span.epoch {
      return Reply(Problem(.conflict, "A shard is being split or merged."))
    }
    noteChanged(replica)
    var writer = ByteWriter()
    replica.machine.span.encode(into: &writer)
    return Reply(status: 200, body: writer.bytes)
  }

  private func reply(_ outcome: Tables.Reply, to operation: Operation) -> Reply {
    if case .once(_, let write) = operation { return reply(outcome, to: write) }
    switch outcome {
    case .replayed(let first):
      statistics.writesReplayed += 1
      var reply = reply(first, to: operation)
      reply.isReplayed = true
      return reply
    case .wrongShard: return .staleRoute
    case .keyMismatch, .superseded, .tooManyKeys, .jobRefused, .joinRefused, .notStaged:
      guard let refusal = outcome.refusal(table: operation.table) else { preconditionFailure("these are refusals") }
      return Reply(problem(refusal, of: operation))
    case .row(let row): return reply(row, to: operation)
    case .batch(let rows):
      var reply = Reply(status: 200)
      Tables.Reply.appendResults(rows, to: &reply.body)
      return reply
    case .batchFailed(let position, let row): return reply(row, to: operation, position: position)
    case .tableCreated(let description): return created(description)
    case .tableDropped, .tableRemoved, .revoked, .nodeSet, .renewed, .released, .closed, .held:
      return Reply(status: 204)
    case .pinned(let pin): return pinned(pin)
    case .pinNotFound: return Reply(.snapshotNotKept)
    case .tooManyPins:
      return Reply(Problem(.tooLarge, "\(TableLimits.pinsMax) snapshots are kept, the most there may be. Release one."))
    case .tableExists:
      return refused(.tableExists, "Choose another name, or drop the table first with DELETE.", operation)
    case .tableLeaving:
      return refused(.conflict, "A table of this name is being dropped: repeat the request in a moment.", operation)
    case .tableNotFound: return refused(.tableNotFound, "The table was dropped meanwhile.", operation)
    case .tooManyTables: return Reply(Problem(.tooLarge, "The limit of tables is reached. Drop one first."))
    case .tooManyNodes:
      return Reply(Problem(.tooLarge, "The limit of recorded nodes is reached. Use the number of a removed one."))
    case .advanced, .expired, .reshaped, .cutWanted, .jobSet, .partStaged, .partApplied, .malformed:
      return Reply(Problem(.internalError, "The command was not understood. Please report this with the request id."))
    }
  }

  func created(_ description: TableDescription) -> Reply {
    var reply = Reply(status: 201)
    description.appendJSON(to: &reply.body)
    reply.location = Array(URLText.tablePath(description.name).utf8)
    return reply
  }

  private func refused(_ code: ErrorCode, _ detail: String, _ operation: Operation) -> Reply {
    var problem = Problem(code, detail)
    problem.table = operation.table ?? operation.createdTable
    return Reply(problem)
  }

  private func reply(_ row: RowOutcome, to operation: Operation, position: Int? = nil) -> Reply {
    let kind = operation.kind ?? position.flatMap { place($0, in: operation)?.kind }
    if let refusal = row.refusal(table: operation.table, operation: position, kind: kind) {
      var problem = problem(refusal, of: operation)
      if case .conditionFailed(let current) = row { problem.currentETag = current }
      return Reply(problem)
    }
    var reply = Reply(status: UInt16(row.status), etag: row.etag)
    if case .created = row, case .put(let path, _, _) = operation {
      reply.location = URLText.rowTarget(table: path.table, pathKey: path.key)
    }
    return reply
  }
}

extension Node {
  /// What Tables refused, as the API says it; of a batch with the row that it is about.
  func problem(_ refusal: Refusal, of operation: Operation) -> Problem {
    if case .once(_, let write) = operation { return self.problem(refusal, of: write) }
    var problem = Problem(refusal, of: operation)
    guard let position = refusal.operation, let place = place(position, in: operation) else { return problem }
    problem.table = place.table
    if refusal.code == .crossShard, refusal.table == nil, let key = place.key {
      let other = shard(of: .get(RowPath(table: place.table, key: key), columns: nil))
      if other != shard(of: operation) {
        problem.detail += " They are \(shard(of: operation).rawValue) and \(other.rawValue)."
      }
    }
    problem.key = place.key.map { String(decoding: $0, as: UTF8.self) }
    return problem
  }

  private func place(_ position: Int, in operation: Operation) -> BatchPlace? {
    guard case .batch(let body) = operation else { return nil }
    return body.withBytes { system.machine.catalog.place(position, inBatch: $0) }
  }
}

extension Revocation {
  /// Tools print serials in either case, and that of a certificate, which is a number, with zeros in front. It is kept, and
  /// looked for, in one spelling.
  init(_ kind: Kind, spelled serial: String) {
    let lower = serial.lowercased()
    let digits = lower.drop { $0 == "0" }
    self.init(kind, kind == .certificate && !digits.isEmpty ? String(digits) : lower)
  }
}

extension Operation {
  /// The table that a row's path names.
  var table: String? {
    switch self {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _): path.table
    case .scan(let query): query.table
    case .snapshot(_, let read), .follower(let read): read.table
    case .once(_, let write): write.table
    case .describeTable(let name), .dropTable(let name): name
    default: nil
    }
  }

  /// The name in the description of a table that is to be made.
  var createdTable: String? {
    guard case .createTable(let body) = self else { return nil }
    do throws(Refusal) {
      return try body.withBytes { (body) throws(Refusal) in try TableDescription.parse(body).name }
    } catch { return nil }
  }

  /// What is done to the one row that a path names.
  var kind: OperationKind? {
    switch self {
    case .put: .put
    case .patch: .patch
    case .delete: .delete
    default: nil
    }
  }

  /// The key as the path gave it.
  var keyText: String? {
    switch self {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _):
      String(decoding: path.key, as: UTF8.self)
    case .snapshot(_, let read), .follower(let read): read.keyText
    default: nil
    }
  }
}

extension Problem {
  /// What Tables refused, as the API says it.
  init(_ refusal: Refusal, of operation: Operation) {
    self.init(ErrorCode(refusal.code), refusal.detail)
    table = refusal.table ?? operation.table
    key = operation.keyText
    self.operation = refusal.operation
  }
}

extension ErrorCode {
  init(_ code: Refusal.Code) {
    switch code {
    case .invalidJSON: self = .invalidJSON
    case .invalidKey: self = .invalidKey
    case .invalidRow: self = .invalidRow
    case .invalidArgument: self = .invalidArgument
    case .unknownColumn: self = .unknownColumn
    case .typeMismatch: self = .typeMismatch
    case .tableNotFound: self = .tableNotFound
    case .rowNotFound: self = .rowNotFound
    case .tooLarge: self = .tooLarge
    case .tableExists: self = .tableExists
    case .conditionFailed: self = .conditionFailed
    case .forbidden: self = .forbidden
    case .notSupported: self = .notSupported
    case .conflict: self = .conflict
    case .internal: self = .internalError
    case .snapshotTooOld: self = .snapshotTooOld
    case .crossShard: self = .crossShard
    case .idempotencyMismatch: self = .idempotencyMismatch
    case .overloaded: self = .overloaded
    }
  }
}

/// Two byte strings as pointers, for the time of `body`.
func withBytes<T>(
  _ first: [UInt8], _ second: [UInt8],
  _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(Refusal) -> T
) throws(Refusal) -> T {
  try first.withBytes { first throws(Refusal) in
    try second.withBytes { second throws(Refusal) in try body(first, second) }
  }
}

extension Catalog {
  /// By name as text; see `find` for bytes.
  func find(_ name: String) throws(Refusal) -> Table {
    if let table = table(named: name) { return table }
    return try Array(name.utf8).withBytes { bytes throws(Refusal) in try find(bytes) }
  }
}
