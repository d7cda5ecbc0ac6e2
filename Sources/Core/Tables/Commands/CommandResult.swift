import FSPrimitives
import FSSchema

/// The result of one row operation.
package enum RowOutcome: Hashable, Sendable {
  case created(Timestamp)
  case replaced(Timestamp)
  case patched(Timestamp)
  /// The version of the delete itself.
  case deleted(Timestamp)
  /// The row's version; nil when its absence was what was checked.
  case checked(Timestamp?)
  case rowNotFound
  /// The row's version; nil when there is no row.
  case conditionFailed(current: Timestamp?)
  case tableNotFound
  /// The operation was encoded for another schema version. Encode it again and retry.
  case schemaChanged
  /// Row operations cannot change system tables.
  case reserved
  /// The patched row would exceed the size limit. The payload is its size in bytes.
  case rowTooLarge(UInt64)
  /// The rows that the batch has read and written, up to this operation, together exceed the size limit.
  case batchTooLarge
  /// The row is in a different shard than the batch's first row.
  case otherShard
  /// The transaction that began at this timestamp has an intent on the row. Retry when it is resolved.
  case locked(by: Timestamp)
  /// The operation cannot be decoded, which indicates a bug in the sender.
  case malformed

  package var isSuccess: Bool {
    switch self {
    case .created, .replaced, .patched, .deleted, .checked: true
    default: false
    }
  }

  /// The etag for the response, which is the row's version after the operation.
  package var etag: Timestamp? {
    switch self {
    case .created(let version), .replaced(let version), .patched(let version): version
    case .checked(let version): version
    default: nil
    }
  }

  /// The `current_etag` to report for a failed condition; nil if the row does not exist or no condition failed.
  package var currentVersion: Timestamp? {
    if case .conditionFailed(let current) = self { current } else { nil }
  }

  private var rejectionCode: Rejection.Code {
    switch self {
    case .rowNotFound: .rowNotFound
    case .conditionFailed: .conditionFailed
    case .tableNotFound: .tableNotFound
    case .schemaChanged, .otherShard, .locked: .conflict
    case .reserved: .forbidden
    case .rowTooLarge, .batchTooLarge: .tooLarge
    default: .internal
    }
  }

  /// Returns the error to report, or nil if the operation succeeded. `kind` is the attempted operation, if known. For a
  /// failed condition, see also `currentVersion`.
  package func rejection(table: String?, operation: Int? = nil, kind: OperationKind? = nil) -> Rejection? {
    if isSuccess { return nil }
    let detail =
      switch self {
      case .rowNotFound where kind == .patch: "There is no row with this key: create it with a put."
      case .rowNotFound where kind == .delete: "There is no row with this key, so none was deleted."
      case .rowNotFound: "There is no row with this key."
      case .conditionFailed(nil): "The condition failed: there is no row with this key."
      case .conditionFailed:
        "The condition failed: a row with this key exists. To change it, read it and retry with its current etag."
      case .tableNotFound: "The table was dropped: create it with POST /v1/tables, or correct the name."
      case .schemaChanged: "The table's schema changed concurrently: retry the request."
      case .otherShard: "The shards changed concurrently: retry the request."
      case .locked: "A transaction is writing the row: retry the request."
      case .reserved: "Tables whose names begin with fs_ are read-only system tables."
      case .rowTooLarge(let count):
        "The row would be \(count) bytes, but the limit is \(TableLimits.rowBytesMax): reduce its size."
      case .batchTooLarge:
        "The rows read and written by \(TableLimits.partOperationsMax) operations of a batch exceed "
          + "\(TableLimits.partRowBytesMax) bytes: split the batch."
      default: "The command could not be decoded. This is a bug: please report it with the request id."
      }
    var rejection = Rejection(rejectionCode, detail, table: table, operation: operation)
    if case .rowTooLarge = self { rejection.limit = TableLimits.rowBytesMax }
    if case .batchTooLarge = self { rejection.limit = TableLimits.partRowBytesMax }
    return rejection
  }
}

/// The result of a command. The binary format is in Docs/Internals/Formats-tables.md.
package enum CommandResult: Hashable, Sendable {
  case row(RowOutcome)
  /// Every operation succeeded.
  case batch([RowOutcome])
  /// The zero-based position and outcome of the first failed operation. Nothing was changed.
  case batchFailed(operation: Int, RowOutcome)
  /// Like `batch`, for a session's write whose response has values that a retry could not compute again. No command of the node
  /// returns it. It is stored in idempotency records from cluster version 3 on.
  indirect case returned([RowOutcome], ReturnedValues)
  /// A part of a staged batch was stored (`partStaged`), or was checked or written (`partApplied`).
  case partStaged, partApplied
  /// A part of the staged batch was missing. Nothing was changed.
  case notStaged
  case tableCreated(TableDescription)
  case tableExists
  /// A table of this name is being dropped.
  case tableDropping
  /// The table's name no longer resolves.
  case tableDropped(TableID)
  case tableRemoved(TableID)
  case tableNotFound
  case tooManyTables
  case revoked
  case nodeSet
  case tooManyNodes
  case pinned(SnapshotPin)
  case renewed
  case released
  case pinNotFound
  case tooManyPins
  /// If `isFinished` is false, more old versions are due for garbage collection by the next advance command.
  case advanced(isFinished: Bool)
  /// The shard, or the table in a shared shard, no longer accepts commands.
  case closed
  /// The command is not applied yet. The caller must complete it with `ShardMachine.define`.
  case definitionPending(TableID)
  /// The shared shard has not defined the table yet. Nothing was changed.
  case tableNotDefined
  /// Some rows of a closed table were removed, or none were left.
  case purged
  /// A command for the change index was applied.
  case captured
  case subscription(SubscriptionResult)
  /// The table is dropped and its name is free, but its changes are kept.
  case tableRetained(TableID)
  /// The cluster is a standby or has been fenced. Nothing was changed.
  case fenced
  case linkSet
  /// The link's record is not the one that the command was based on. Nothing was changed.
  case linkChanged
  case laneLeaseApplied
  case upgradeApplied
  case settingApplied
  case replicaRuleApplied
  /// A node was added, or the link changed, after the checks for finalizing. Nothing was changed.
  case upgradeOutdated
  /// The hold command was applied.
  case held
  /// The recorded reply to an earlier write with the same idempotency key. Nothing was changed.
  indirect case replayed(CommandResult)
  /// The key belongs to a different write, a later write has used the slot, or there is no space for the record.
  /// Nothing was changed.
  case keyMismatch, superseded, tooManyKeys
  /// If `isFinished` is false, more records are due to expire.
  case expired(isFinished: Bool)
  /// The row is not in this shard. Nothing was changed.
  case wrongShard
  /// A split or merge command was applied. The shard's span shows the result.
  case splitMergeApplied
  /// The command is not applied yet. The caller must complete it with a `ShardSplitter`.
  case splitPending
  case jobSet(UInt64)
  /// The job cannot start, or has already finished.
  case jobRejected
  /// The join token, node number or address is already in use.
  case joinRejected
  /// The response to a transaction's command.
  indirect case transaction(TransactionID, ShardResponse)
  /// The shard cannot be split, frozen or closed before its transactions are resolved. Nothing was changed.
  case transactionsPending
  /// If `isFinished` is false, more transaction records may be due.
  case recordsExpired(isFinished: Bool)
  /// The command has a format or a kind that this version does not know. The replica must not continue, or it would
  /// diverge from those that know it.
  case unknownCommand
  /// The command cannot be decoded, which indicates a bug in the sender.
  case malformed

  /// Returns the error to report, or nil if the command succeeded.
  package func rejection(table: String?) -> Rejection? {
    switch self {
    case .row(let outcome): outcome.rejection(table: table)
    case .batchFailed(let operation, let outcome): outcome.rejection(table: table, operation: operation)
    case .batch, .tableCreated, .tableDropped, .tableRemoved, .revoked, .advanced, .nodeSet, .pinned, .renewed,
      .released,
      .closed, .held, .expired, .splitMergeApplied, .splitPending, .jobSet, .partStaged, .partApplied, .transaction,
      .recordsExpired, .definitionPending, .purged, .captured, .subscription, .tableRetained, .linkSet:
      nil
    case .upgradeApplied, .laneLeaseApplied, .settingApplied, .replicaRuleApplied: nil
    case .returned: nil
    case .upgradeOutdated: Rejection(.conflict, "The nodes or the link changed while the upgrade was finalized: retry.")
    case .fenced: Rejection(.conflict, "The cluster is not the primary.", table: table)
    case .linkChanged: Rejection(.conflict, "The link changed concurrently: retry.")
    case .tableNotDefined: Rejection(.conflict, "The table is still being created: retry shortly.", table: table)
    case .transactionsPending:
      Rejection(.conflict, "Transactions are writing to the shard: waiting for them to end.", table: table)
    case .notStaged:
      Rejection(
        .overloaded, "A part of the batch did not reach the log, and nothing was changed: retry.", table: table)
    case .wrongShard, .jobRejected:
      Rejection(.conflict, "The shards changed concurrently: refresh the shard map and retry.", table: table)
    case .joinRejected: Rejection(.conflict, "Another node joined concurrently: retry.")
    case .replayed(let first): first.rejection(table: table)
    case .keyMismatch:
      Rejection(
        .idempotencyMismatch, "This idempotency key was used for another request: use a new key for each.",
        table: table)
    case .superseded:
      Rejection(
        .idempotencyMismatch, "This idempotency key was used with a higher fs-sequence: increase it.",
        table: table)
    case .tooManyKeys:
      Rejection(
        .overloaded,
        "The shard has reached its limit on idempotency keys: wait for old ones to expire. Keys that are reused "
          + "with fs-sequence need no additional space.", table: table)
    case .tableExists:
      Rejection(.tableExists, "A table with this name already exists: drop it or choose another name.", table: table)
    case .tableDropping:
      Rejection(.conflict, "A table with this name is being dropped: retry shortly.", table: table)
    case .tableNotFound: RowOutcome.tableNotFound.rejection(table: table)
    case .tooManyTables:
      Rejection(
        .tooLarge,
        "The limit of \(TableLimits.tablesMax) tables, or \(TableCapacity.storedTablesMax) with those of SQL, is reached: "
          + "drop one first.", table: table, limit: TableLimits.tablesMax)
    case .tooManyNodes:
      Rejection(
        .tooLarge,
        "The limit of \(TableLimits.nodesMax) node records is reached: reuse the number of a removed node.",
        table: table, limit: TableLimits.nodesMax)
    case .pinNotFound:
      Rejection(.rowNotFound, "The snapshot is not pinned: it was released or has expired.", table: table)
    case .tooManyPins:
      Rejection(
        .tooLarge, "The limit of \(TableLimits.pinsMax) pinned snapshots is reached: release one first.", table: table,
        limit: TableLimits.pinsMax)
    case .malformed, .unknownCommand: RowOutcome.malformed.rejection(table: table)
    }
  }
}
