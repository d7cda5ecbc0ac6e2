import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Commits a transaction whose rows are all in one shard. The command's timestamp is the commit timestamp.
///
/// Each row is looked up once, both to confirm that it is the version that the transaction saw and to stage its
/// replacement. A conflict discards what has been staged. The transaction's record makes a repeated command harmless.
///
/// The command of a *last agent* also decides for other shards, which have prepared their parts (Docs/Internals/Commits.md). It leaves the
/// `Participant` that a decision in two phases leaves once its own intents are resolved, so the transaction is completed in the same way.
struct OnePhaseCommit {
  let area: StagingArea
  /// Whether the oracle has marked the command's entry. See `LinkCommands`.
  let rejectsClientWrites: Bool

  private var versions: VersionWriter { VersionWriter(area: area) }
  private var locks: TableLockLookup { TableLockLookup(applied: area.applied) }
  private var changeIndex: ChangeCapture { ChangeCapture(area: area) }
  private var transactionEntries: TransactionEntryWriter { TransactionEntryWriter(area: area) }
  private var transactions: TransactionLookup { TransactionLookup(applied: area.applied) }

  func commit(_ commit: CommitView, of id: TransactionID, _ version: Timestamp) throws(PrepareFailure) -> CommandResult
  {
    if let rejection = try staging({ () throws(PageMissing) in try rejection(of: commit, id, version) }) {
      return rejection
    }
    // The keys are distinct, so only the change index looks for a staged row.
    area.buffers.staging.isBatch = area.totals.changes.isCapturing
    if let obstacle = try stage(commit, of: id, version) {
      area.abandon()
      return .transaction(id, obstacle)
    }
    try transactionEntries.addRecord(id, committedAt: version)
    if let parts = commit.preparedParts {
      try addParticipant(id, at: commit.writes[0].key, others: parts.keys, version)
    }
    return .transaction(
      id, .status(.committed(version, isResolving: commit.preparedParts != nil), spanEnd: area.span.end))
  }

  @inline(never) private func addParticipant(
    _ id: TransactionID, at key: UnsafeRawBufferPointer, others: [[UInt8]], _ version: Timestamp
  ) throws(PrepareFailure) {
    #if PLANTED_BUGS
      if PlantedBug.lastAgentKeepsNoList.isPlanted { return }
    #endif
    let anchor = Array(key)
    var own = Participant(id, anchor: anchor, key: anchor)
    own.preparedAt = version
    own.isDecided = true
    own.committedAt = version
    own.others = others
    try transactionEntries.add(own)
  }

  /// Returns the result of a command that fails, or has already been applied, whatever its rows' versions are.
  private func rejection(of commit: CommitView, _ id: TransactionID, _ version: Timestamp) throws(PageMissing)
    -> CommandResult?
  {
    if let response = area.state.misrouting(ofKey: commit.writes[0].key) { return .transaction(id, response) }
    if area.totals.transactions.hasTableLocks,
      let response = try locks.tableLockObstacle(to: ShardRequest(id, commit.copied))
    {
      return .transaction(id, response)
    }
    guard commit.writes.dropFirst().allSatisfy({ area.state.owns($0.key) }),
      commit.checks.allSatisfy({ SchemaEpoch.isSchemaKey($0.key) || area.state.owns($0.key) })
    else { return .transaction(id, .commitDeclined(.keysMoved)) }
    guard commit.writes.allSatisfy({ area.state.isValidWrite(of: $0.row, at: $0.key) }) else { return .malformed }
    guard !rejectsClientWrites else { return .transaction(id, .fenced) }
    if let status = try transactions.recordedStatus(of: id) {
      return .transaction(id, .status(status, spanEnd: area.span.end))
    }
    guard let parts = commit.preparedParts else { return nil }
    // An oracle whose clock was paused can issue an old timestamp under its lease. Atomicity must not depend on that.
    guard parts.timestamp < version else { return .transaction(id, .commitDeclined(.timestampTooLow)) }
    // After a merge, one of the prepared parts may be here.
    return try transactions.participant(begunAt: id.begin) == nil
      ? nil : .transaction(id, .commitDeclined(.hasOtherPart))
  }

  /// Stages the writes and confirms the checks. Returns the first obstacle, if there is one.
  private func stage(_ commit: CommitView, of id: TransactionID, _ version: Timestamp) throws(PrepareFailure)
    -> ShardResponse?
  {
    var mayMeetWriters = area.totals.transactions.participants > 0
    if mayMeetWriters { mayMeetWriters = try staging { () throws(PageMissing) in try transactions.hasWriters() } }
    for write in commit.writes {
      if let conflict = try stage(write, of: id, mayMeetWriters: mayMeetWriters, version) {
        return write.takesLock ? conflict.responseToDeferredLock : .conflict(conflict)
      }
    }
    for check in commit.checks {
      if let obstacle = try staging({ () throws(PageMissing) in try obstacle(to: check, version) }) { return obstacle }
    }
    return nil
  }

  private func stage(_ write: RowWriteView, of id: TransactionID, mayMeetWriters: Bool, _ version: Timestamp)
    throws(PrepareFailure) -> Conflict?
  {
    let key = write.key
    if area.state.hasRaisedFences, !write.passesFence, area.state.fencesWrites(to: StateKey.table(of: key)) {
      return Conflict(.tableChanged, key: Array(key))
    }
    if mayMeetWriters,
      let other = try staging({ () throws(PageMissing) in try transactions.writer(of: key) }), other.id != id
    {
      return Conflict(.beingChanged, key: Array(key), other: other.id)
    }
    if write.takesLock, area.totals.transactions.participants > 0,
      let conflict = try staging({ () throws(PageMissing) in
        try StoredLockLookup(area.applied)?.conflict(withDeferredLockOn: Array(key), write.mode, of: id)
      })
    {
      return conflict
    }
    let found = try area.findApplied(key)
    guard found?.version == write.version else {
      return Conflict(.changed, key: Array(key), committedAt: found?.version)
    }
    guard let row = write.row, !ChangeNote.isNote(row) else {
      if let found { try versions.delete(key, found, version) }
      if let note = write.row { try changeIndex.capture(note: note, on: key, at: version) }
      return nil
    }
    let new = versions.beginPut(replacing: found, version)
    area.buffers.staging.appendValue(row)
    try versions.finishPut(new, at: key, version)
    try changeIndex.capture(key, at: version)
    return nil
  }

  private func obstacle(to check: RowCheckView, _ version: Timestamp) throws(PageMissing) -> ShardResponse? {
    if SchemaEpoch.isSchemaKey(check.key) {
      if CommitDeadline.isDeadline(check.key) {
        return version <= check.version ?? .zero ? nil : .commitDeclined(.deadlinePassed)
      }
      // The coordinator then validates the lock itself, and reports its loss.
      return try SchemaEpoch.admits(check.version, of: StateKey.table(of: check.key), in: area.applied)
        ? nil : .commitDeclined(.epochRaised)
    }
    if check.mode?.isValidatedByHolder == true {
      // The leader has checked the lock, under which the row may change but not vanish.
      guard check.version != nil, try area.applied.get(check.key) == nil else { return nil }
      return .conflict(Conflict(.changed, key: Array(check.key)))
    }
    if area.totals.transactions.participants > 0, let other = try transactions.writer(of: check.key),
      other.blocksRead(at: nil)
    {
      return .blocked(by: other.id, key: Array(check.key))
    }
    let latest = try area.applied.get(check.key).map(StoredValue.version)
    return latest == check.version ? nil : .conflict(Conflict(.changed, key: Array(check.key), committedAt: latest))
  }
}
