import Primitives

/// What became of one operation on a row.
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
  /// Encoded for another schema version: encode it again and send it again.
  case schemaChanged
  /// System tables are not changed by operations on rows.
  case reserved
  /// The patched row would be over its limit, with so many bytes.
  case rowTooLarge(UInt64)
  /// The rows that the batch has found and made through this operation are over their limit together.
  case batchTooLarge
  /// The row is not in the shard of the batch's first one.
  case otherShard
  /// The bytes are no operation of ours: a bug of the one who made them.
  case malformed

  package var isSuccess: Bool {
    switch self {
    case .created, .replaced, .patched, .deleted, .checked: true
    default: false
    }
  }

  /// The etag to answer with: the row's version after the operation.
  package var etag: Timestamp? {
    switch self {
    case .created(let version), .replaced(let version), .patched(let version): version
    case .checked(let version): version
    default: nil
    }
  }

  /// The version to answer a failed condition with (`current_etag`); nil when there is no row, or nothing failed.
  package var currentVersion: Timestamp? {
    if case .conditionFailed(let current) = self { current } else { nil }
  }

  /// The HTTP status.
  package var status: Int {
    switch self {
    case .created: 201
    case .replaced, .patched, .checked: 200
    case .deleted: 204
    default: refusalCode.status
    }
  }

  private var refusalCode: Refusal.Code {
    switch self {
    case .rowNotFound: .rowNotFound
    case .conditionFailed: .conditionFailed
    case .tableNotFound: .tableNotFound
    case .schemaChanged: .conflict
    case .reserved: .forbidden
    case .otherShard: .crossShard
    case .rowTooLarge, .batchTooLarge: .tooLarge
    default: .internal
    }
  }

  /// The refusal to answer with; nil when the operation took place. The current version of a failed condition stands in
  /// the outcome. `kind`: what was tried, where it is known.
  package func refusal(table: String?, operation: Int? = nil, kind: OperationKind? = nil) -> Refusal? {
    if isSuccess { return nil }
    let detail =
      switch self {
      case .rowNotFound where kind == .patch: "There is no row with this key: create it by a put."
      case .rowNotFound where kind == .delete: "There is no row with this key, so none was deleted."
      case .rowNotFound: "There is no row with this key."
      case .conditionFailed(nil): "The condition does not hold: there is no row with this key."
      case .conditionFailed: "The condition does not hold: read the row, decide again, and use its current etag."
      case .tableNotFound: "The table was dropped: create it with POST /v1/tables, or correct the name."
      case .schemaChanged: "The table's schema changed meanwhile: send the request again."
      case .otherShard: "The row is in another shard than that of the first operation: send a batch for each."
      case .reserved: "Tables whose names begin with fs_ are changed by the cluster only."
      case .rowTooLarge(let count):
        "The row would be \(count) bytes long, the limit is \(TableLimits.rowBytesMax): store less in it."
      case .batchTooLarge:
        "The rows that \(TableLimits.partOperationsMax) operations of a batch find and make have at most "
          + "\(TableLimits.partRowBytesMax) bytes together: split it."
      default: "The command could not be read: this is a bug, please report it with the request id."
      }
    var refusal = Refusal(refusalCode, detail, table: table, operation: operation)
    if case .rowTooLarge = self { refusal.limit = TableLimits.rowBytesMax }
    if case .batchTooLarge = self { refusal.limit = TableLimits.partRowBytesMax }
    return refusal
  }
}

/// What became of a command. Binary form: Docs/Formats-tables.md, "Reply".
package enum Reply: Hashable, Sendable {
  case row(RowOutcome)
  /// Every operation succeeded.
  case batch([RowOutcome])
  /// The first operation that failed, from zero; nothing was changed.
  case batchFailed(operation: Int, RowOutcome)
  /// Of a staged batch: a part is in the tree; a part is checked, or written.
  case partStaged, partApplied
  /// Nothing was done: a part of the batch was not there.
  case notStaged
  case tableCreated(TableDescription)
  case tableExists
  /// A table of this name is being dropped.
  case tableLeaving
  /// Its name is not found any more.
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
  /// False: more older versions are due, to be dropped by the next such command.
  case advanced(isFinished: Bool)
  /// The shard takes no commands any more.
  case closed
  /// Versions are kept.
  case held
  /// Nothing was done: a write with this idempotency key had this outcome.
  indirect case replayed(Reply)
  /// The key was that of another write; a later write has had its slot; there is no room for its record. Nothing was done.
  case keyMismatch, superseded, tooManyKeys
  /// False: more records are due.
  case expired(isFinished: Bool)
  /// Nothing was done: the row is not in this shard.
  case wrongShard
  /// The shard's span says what has become of a split or merge.
  case reshaped
  /// The command is not applied yet: that is for a `ShardCut`.
  case cutWanted
  case jobSet(UInt64)
  /// It cannot begin, or has ended.
  case jobRefused
  /// Its token, number or address is taken.
  case joinRefused
  /// The bytes are no command of ours: a bug of the one who made them.
  case malformed

  /// The refusal to answer with; nil when the command took place.
  package func refusal(table: String?) -> Refusal? {
    switch self {
    case .row(let outcome): outcome.refusal(table: table)
    case .batchFailed(let operation, let outcome): outcome.refusal(table: table, operation: operation)
    case .batch, .tableCreated, .tableDropped, .tableRemoved, .revoked, .advanced, .nodeSet, .pinned, .renewed,
      .released,
      .closed, .held, .expired, .reshaped, .cutWanted, .jobSet, .partStaged, .partApplied:
      nil
    case .notStaged:
      Refusal(
        .overloaded, "A part of the batch did not reach the log, and nothing was changed: repeat it.", table: table)
    case .wrongShard, .jobRefused:
      Refusal(.conflict, "The shards have changed meanwhile: look again, and repeat it.", table: table)
    case .joinRefused: Refusal(.conflict, "Another node has joined at the same moment: repeat it.")
    case .replayed(let first): first.refusal(table: table)
    case .keyMismatch:
      Refusal(
        .idempotencyMismatch, "This idempotency key came with another request before: take a new one for each.",
        table: table)
    case .superseded:
      Refusal(
        .idempotencyMismatch, "This idempotency key came with a greater fs-sequence before: count upwards.",
        table: table)
    case .tooManyKeys:
      Refusal(
        .overloaded,
        "The shard remembers as many idempotency keys as it can: wait until old ones expire. Keys that are used again, "
          + "with fs-sequence, take no more room.", table: table)
    case .tableExists:
      Refusal(.tableExists, "There is a table of this name: drop it first, or choose another name.", table: table)
    case .tableLeaving:
      Refusal(.conflict, "A table of this name is being dropped: repeat the request in a moment.", table: table)
    case .tableNotFound: RowOutcome.tableNotFound.refusal(table: table)
    case .tooManyTables:
      Refusal(
        .tooLarge, "There are \(TableLimits.tablesMax) tables, which is the limit: drop one first.", table: table,
        limit: TableLimits.tablesMax)
    case .tooManyNodes:
      Refusal(
        .tooLarge,
        "There are records of \(TableLimits.nodesMax) nodes, which is the limit: use the number of a removed one.",
        table: table, limit: TableLimits.nodesMax)
    case .pinNotFound:
      Refusal(.rowNotFound, "No such snapshot is kept: it was released, or its time has passed.", table: table)
    case .tooManyPins:
      Refusal(
        .tooLarge, "\(TableLimits.pinsMax) snapshots are kept, which is the limit: release one first.", table: table,
        limit: TableLimits.pinsMax)
    case .malformed: RowOutcome.malformed.refusal(table: table)
    }
  }

  /// `{"results":[{"status":201,"etag":"7"},…]}` for a batch that took place.
  package static func appendResults(_ outcomes: [RowOutcome], to out: inout [UInt8]) {
    append("{\"results\":[", to: &out)
    for (i, outcome) in outcomes.enumerated() {
      append(i == 0 ? "{\"status\":" : ",{\"status\":", to: &out)
      appendDecimalDigits(UInt64(outcome.status), to: &out)
      if let etag = outcome.etag {
        append(",\"etag\":\"", to: &out)
        appendDecimalDigits(etag.rawValue, to: &out)
        out.append(UInt8(ascii: "\""))
      }
      out.append(UInt8(ascii: "}"))
    }
    append("]}", to: &out)
  }
}
