import FSTables

/// Confirms that a transaction still holds the locks on which one of its requests relies, in at least their modes. A write with
/// `takesLock` needs none yet.
struct HeldLocks {
  private let locks: LockTable
  private let holder: LockTable.Holder?

  init(of id: TransactionID, in locks: LockTable) {
    self.locks = locks
    holder = locks.holder(id)
  }

  func include(_ key: [UInt8], _ mode: LockMode) -> Bool { locks.mode(of: key, heldBy: holder)?.covers(mode) == true }

  /// Returns the response for the first of these locks that has been lost.
  func firstLost(among wanted: some Sequence<(key: [UInt8], mode: LockMode)>) -> ShardResponse? {
    wanted.first { !include($0.key, $0.mode) }.map { .conflict(Conflict(.lockLost, key: $0.key)) }
  }

  /// Returns the response to a write if the shard does not own all its rows, or a lock has been lost.
  func obstacle(to write: WriteRequest, in machine: ShardMachine) -> ShardResponse? {
    var lost: [UInt8]?
    for rows in [write.rows, write.part?.locks ?? []] {
      for row in rows where !include(row.key, row.mode) {
        guard machine.owns(row.key) else { return .commitDeclined(.keysMoved) }
        if !row.takesLock { lost = lost ?? row.key }
      }
    }
    return lost.map { .conflict(Conflict(.lockLost, key: $0)) }
  }

  /// Returns the response to a commit in one phase if the shard does not own all its rows, or a lock has been lost.
  func obstacleToCommit(_ writes: [RowWrite], _ checks: [RowCheck], in machine: ShardMachine) -> ShardResponse? {
    var lost: [UInt8]?
    // A locked row is almost always owned. Applying makes the final decision.
    for write in writes where !include(write.key, write.mode) {
      guard machine.owns(write.key) else { return .commitDeclined(.keysMoved) }
      if !write.takesLock { lost = lost ?? write.key }
    }
    // The schema epoch stands for the lock on a schema key, which may be in another shard.
    for check in checks where !SchemaEpoch.isSchemaKey(check.key) {
      if let mode = check.mode, include(check.key, mode) { continue }
      guard machine.owns(check.key) else { return .commitDeclined(.keysMoved) }
      if check.mode != nil { lost = lost ?? check.key }
    }
    return lost.map { .conflict(Conflict(.lockLost, key: $0)) }
  }
}
