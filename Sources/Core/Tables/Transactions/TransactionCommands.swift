import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The commands of transactions. Each one checks everything before it stages a change, and may be applied more than
/// once.
///
///     one shard        commit (`OnePhaseCommit`)
///     several shards   write (prepares) in each ─► decide at the anchor ─► resolve in each ─► forget at the anchor
///     a last agent     write (prepares) in the others ─► commit at the anchor ─► resolve in the others ─► forget at the anchor
///
/// If the prepares are the parts of a parallel commit (`CommitPart`), the transaction is committed as soon as all are applied.
///
/// The commit timestamp is the largest timestamp of the prepares, or that of a `commit`. Intents are resolved by later commands, so a row's
/// version can be older than the command that wrote it.
struct TransactionCommands {
  let area: StagingArea
  /// Whether the oracle has marked the command's entry. See `LinkCommands`.
  let rejectsClientWrites: Bool

  private var rowIntents: RowIntents { RowIntents(area: area) }
  private var storedLocks: StoredLocks { StoredLocks(area: area) }
  private var locks: TableLockLookup { TableLockLookup(applied: area.applied) }
  private var parts: PartLookup { PartLookup(applied: area.applied) }
  private var lockCommands: TableLockCommands { TableLockCommands(area: area) }
  private var fences: TableFenceCommands { TableFenceCommands(area: area) }
  private var idempotency: IdempotentWrites { IdempotentWrites(area: area) }
  private var changeIndex: ChangeCapture { ChangeCapture(area: area) }
  private var replicatedRows: ReplicatedRowWriter { ReplicatedRowWriter(area: area) }
  private var transactionEntries: TransactionEntryWriter { TransactionEntryWriter(area: area) }
  private var transactions: TransactionLookup { TransactionLookup(applied: area.applied) }

  func transaction(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    // A tree that is being reassembled may have intents without their participant.
    guard !area.state.isReplaying else { return .malformed }
    if let (id, commit) = ShardRequest.commit(in: reader) {
      return try OnePhaseCommit(area: area, rejectsClientWrites: rejectsClientWrites).commit(commit, of: id, version)
    }
    guard let request = try? ShardRequest(from: &reader), reader.isAtEnd, request.isWrite else { return .malformed }
    let id = request.transaction
    if let response = area.state.misrouting(of: request) { return .transaction(id, response) }
    if case .write(let write) = request.action, let part = write.part,
      let response = try staging({ () throws(PageMissing) in try parts.earlyResponse(to: write, part, of: id) })
    {
      return .transaction(id, response)
    }
    if area.totals.transactions.hasTableLocks,
      let response = try staging({ () throws(PageMissing) in try locks.tableLockObstacle(to: request) })
    {
      return .transaction(id, response)
    }
    if area.state.hasRaisedFences, let response = fences.obstacle(to: request.action) {
      return .transaction(id, response)
    }
    area.buffers.staging.isBatch = true
    let response: ShardResponse
    switch request.action {
    case .write(let write):
      guard write.rows.allSatisfy({ area.state.owns($0.key) }) else { return .transaction(id, .wrongShard) }
      guard write.isReplicated ? replicatedRows.areValidReplicated(write.rows) : isValid(write) else {
        return .malformed
      }
      guard write.isReplicated == rejectsClientWrites else { return .transaction(id, .fenced) }
      response = try storeIntents(write, request, version)
    case .stage(let run):
      guard area.state.owns(run.entries.lastKey) else { return .transaction(id, .wrongShard) }
      let stager = RunStager(area: area)
      guard stager.isValid(run.entries) else { return .malformed }
      response = rejectsClientWrites ? .fenced : try stager.stage(run, request, version)
    case .commit: preconditionFailure("a commit that can be decoded has a view")
    case .decide(let decision):
      guard decision.timestamp ?? .zero < version else { return .malformed }
      response = try decide(decision, request, version)
    case .abort: response = try abortUnlessUndecided(request, version)
    case .forceAbort: response = status(try abort(request, version))
    case .preventPrepare(_, let number): response = try preventPrepare(ofPart: number, request, version)
    case .resolve(_, let timestamp):
      guard timestamp ?? .zero < version else { return .malformed }
      try resolve(committedAt: timestamp, request, version)
      response = .done
    case .lockTable(_, let anchor, let generation):
      guard !area.catalog.isSystemCatalog else { return .malformed }
      response =
        rejectsClientWrites ? .fenced : try lockCommands.lockTable(request, anchor: anchor, generation: generation)
    case .raiseSchemaEpoch(let key, let epoch):
      guard !area.catalog.isSystemCatalog else { return .malformed }
      // The epoch is raised in any case, so that no further parts delay the schema change.
      let writer = try staging { () throws(PageMissing) in try parts.undecidedWriter(of: request.table, before: epoch) }
      try transactionEntries.raiseSchemaEpoch(of: request.table, to: epoch)
      response = writer.map { .blocked(by: $0, key: key) } ?? .schemaEpochRaised(spanEnd: area.span.end)
    case .changeFence(_, let change):
      guard !area.catalog.isSystemCatalog else { return .malformed }
      response = try fences.change(change, request, version)
    case .releaseTable:
      try lockCommands.releaseTable(request.table)
      response = .done
    case .forgetAll(_, let ids):
      for finished in ids { try transactionEntries.forgetOthers(of: finished) }
      response = .done
    default:
      try transactionEntries.forgetOthers(of: id)
      response = .done
    }
    return .transaction(id, response)
  }

  private func isValid(_ request: WriteRequest) -> Bool {
    guard !area.catalog.isSystemCatalog else { return false }
    // A lock needs no key that a row could have.
    return request.storesLocks
      || request.rows.allSatisfy { write in
        withBytes(write.key, write.row ?? []) { area.state.isValidWrite(of: write.row == nil ? nil : $1, at: $0) }
      }
  }

  private func status(_ status: TransactionStatus) -> ShardResponse { .status(status, spanEnd: area.span.end) }

  // MARK: Several shards

  private func storeIntents(_ write: WriteRequest, _ request: ShardRequest, _ version: Timestamp)
    throws(PrepareFailure) -> ShardResponse
  {
    let id = request.transaction
    var own =
      try staging { () throws(PageMissing) in try transactions.participant(begunAt: id.begin) }
      ?? Participant(id, anchor: write.anchor, key: write.key)
    let obstacle = try staging { () throws(PageMissing) -> Conflict? in
      guard own.id == id, !own.isDecided, try transactions.recordedStatus(of: id) == nil else {
        return Conflict(.aborted, key: write.key)
      }
      if let part = write.part, let conflict = try storedLocks.conflict(with: part.locks) { return conflict }
      return try write.storesLocks ? storedLocks.conflict(with: write.rows) : rowIntents.conflict(with: write, of: id)
    }
    if let obstacle {
      let takesLock = write.rows.contains { $0.takesLock && $0.key == obstacle.key }
      return takesLock ? obstacle.responseToDeferredLock : .conflict(obstacle)
    }
    if write.storesLocks {
      try storedLocks.store(write.rows, for: &own)
    } else {
      try rowIntents.store(write, for: &own)
    }
    if var part = write.part {
      try storedLocks.store(part.locks, for: &own)
      part.locks = []
      own.part = part
    }
    if write.prepares {
      own.preparedAt = own.preparedAt ?? version
      own.discarded = request.discarded
    }
    try transactionEntries.save(own)
    return .written(write.rows.count, area.shard, at: version)
  }

  private func decide(_ decision: CommitDecision, _ request: ShardRequest, _ version: Timestamp)
    throws(PrepareFailure) -> ShardResponse
  {
    let id = request.transaction
    let found = try staging { () throws(PageMissing) in try transactions.participant(id) }
    var recorded = try staging { () throws(PageMissing) in try transactions.recordedStatus(of: id) }
    if let timestamp = found?.committedAt { return status(.committed(timestamp, isResolving: true)) }
    if let recorded, case .committed = recorded { return status(recorded) }
    if let result = decision.result, let earlier = try idempotency.obstacle(to: result) {
      _ = try abort(request, version)
      return .notExecuted(earlier)
    }
    guard let timestamp = decision.timestamp else {
      if let result = decision.result, result.reply.isRowOutcome { try idempotency.remember(result, version) }
      return .done
    }
    #if PLANTED_BUGS
      if PlantedBug.commitAfterAbort.isPlanted, found == nil || found?.isDecided == true {
        try transactionEntries.record(id, committedAt: timestamp)
        return status(.committed(timestamp, isResolving: false))
      }
    #endif
    // A merge can bring a record of an abort, and the horizon can pass. Neither undoes a parallel commit that has been reported.
    if found?.undecidedCommit != nil { recorded = nil }
    guard var own = found, !own.isDecided, recorded == nil, let preparedAt = own.preparedAt, preparedAt <= timestamp
    else {
      recorded = try abort(request, version)
      return status(recorded ?? .aborted)
    }
    own.isDecided = true
    own.committedAt = timestamp
    own.others = decision.participants.filter { !area.state.owns($0) }.map(StateKey.routingPrefix)
    if let result = decision.result {
      try idempotency.remember(result, version)
      try decision.anchor.withBytes { (key) throws(PrepareFailure) in
        try changeIndex.capture(result, of: key, at: timestamp)
      }
    }
    try transactionEntries.record(id, committedAt: timestamp)
    try resolveIntents(of: &own, request.intentsMax, version)
    return status(.committed(timestamp, isResolving: !own.isFinished))
  }

  private func abortUnlessUndecided(_ request: ShardRequest, _ version: Timestamp) throws(PrepareFailure)
    -> ShardResponse
  {
    let found = try staging { () throws(PageMissing) in try transactions.participant(request.transaction) }
    if let commit = found?.undecidedCommit { return .undecided(commit) }
    return status(try abort(request, version))
  }

  private func preventPrepare(ofPart number: Int, _ request: ShardRequest, _ version: Timestamp) throws(PrepareFailure)
    -> ShardResponse
  {
    let id = request.transaction
    if let timestamp = try staging({ () throws(PageMissing) in try parts.preparedAt(part: number, of: id) }) {
      return .written(0, area.shard, at: timestamp)
    }
    #if PLANTED_BUGS
      // After `status`, the leader would release the transaction's locks, which stops most late parts too.
      if PlantedBug.recoveryDoesNotPrevent.isPlanted { return .tableDropped }
    #endif
    return status(try abort(request, version))
  }

  /// Only the anchor can abort a participant. Any other shard just records that it accepts no further writes.
  private func abort(_ request: ShardRequest, _ version: Timestamp) throws(PrepareFailure) -> TransactionStatus {
    let id = request.transaction
    guard id.begin < version else { return .forgotten }
    let found = try staging { () throws(PageMissing) in try transactions.participant(id) }
    let recorded = try staging { () throws(PageMissing) in try transactions.recordedStatus(of: id) }
    if let timestamp = found?.committedAt { return .committed(timestamp, isResolving: true) }
    if let recorded, case .committed = recorded { return recorded }
    if recorded == nil { try transactionEntries.record(id, committedAt: nil) }
    guard var own = found, area.state.owns(own.anchor) else { return recorded ?? .aborted }
    own.isDecided = true
    try resolveIntents(of: &own, request.intentsMax, version)
    return .aborted
  }

  private func resolve(committedAt timestamp: Timestamp?, _ request: ShardRequest, _ version: Timestamp)
    throws(PrepareFailure)
  {
    guard var own = try staging({ () throws(PageMissing) in try transactions.participant(request.transaction) }) else {
      return
    }
    if !own.isDecided {
      // Intents that were not prepared before the commit come from a delayed duplicate.
      let isPart = own.preparedAt.map { $0 <= timestamp ?? .zero } ?? false
      own.isDecided = true
      own.committedAt = isPart ? timestamp : nil
      #if PLANTED_BUGS
        if PlantedBug.resolutionBelowCommit.isPlanted, isPart, own.part != nil { own.committedAt = own.preparedAt }
      #endif
      if own.hasFills { try rejectLateFills(of: own) }
    }
    try resolveIntents(of: &own, request.intentsMax, version)
  }

  /// Records the outcome in a shard other than the anchor. A delayed fill would otherwise be applied after the participant is gone, and
  /// would bring back a row that has been deleted. Delayed intents need no such record, because they are never committed.
  private func rejectLateFills(of own: Participant) throws(PrepareFailure) {
    guard try staging({ () throws(PageMissing) in try transactions.recordedStatus(of: own.id) }) == nil else { return }
    try transactionEntries.record(own.id, committedAt: own.committedAt)
  }

  /// Applies or discards the participant's first intents, the listed ones before those of its runs, and saves the participant.
  private func resolveIntents(of own: inout Participant, _ countMax: Int, _ version: Timestamp) throws(PrepareFailure) {
    let before = own.intents
    try rowIntents.resolve(of: &own, countMax: countMax, version)
    if own.hasRuns, own.intents == before {
      try RunResolver(area: area).resolveExtent(of: &own, intentsMax: countMax, version)
    }
    // Readers wait for the other intents, so stored locks come after them. Those of a parallel commit are few, and share the command.
    let intentsLeft = own.part == nil ? before : own.intents
    let locksMax = countMax - Int(before - own.intents)
    if own.storedLocks > 0, intentsLeft - own.storedLocks == own.lockedTables.count, locksMax > 0 {
      try storedLocks.remove(of: &own, countMax: locksMax)
    }
    if own.intents == own.lockedTables.count {
      try lockCommands.resolveTableLocks(of: &own, max(0, countMax - Int(before - own.intents)))
    }
    try transactionEntries.save(own)
  }
}
