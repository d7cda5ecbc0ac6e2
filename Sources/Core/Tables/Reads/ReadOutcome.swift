import FSPrimitives
import FSSchema

/// The result of a read. Its JSON is in the buffer passed to `ShardMachine.read`.
package enum ReadOutcome: Hashable, Sendable {
  /// One row and its version. The JSON is the row.
  case row(Timestamp)
  case rowNotFound
  /// A lookup or one page of a scan. The JSON is `{"rows":[…]}`, which also contains the cursor, or one row per line.
  /// `cursor` is base64url, and nil at the end of the scan.
  case rows(cursor: [UInt8]?)
  case tableNotFound
  /// The read was encoded for another schema version. Encode it again and retry.
  case schemaChanged
  /// The lookup's rows exceed the page size limit.
  case tooLarge
  /// The lookup's rows exceed the memory currently available for the response.
  case overBudget
  /// The first row to return is stored in this many bytes, which is more than the caller allowed.
  case rowTooLong(bytes: Int)
  /// A key, or the start of the scan, is not in this shard.
  case wrongShard
  /// The prepared transaction that began at this timestamp has written one of the rows. Run the read again when it is resolved.
  case blocked(by: Timestamp)
  /// The snapshot's versions have been garbage-collected or were never retained.
  case snapshotTooOld(horizon: Timestamp)
  /// No command has this version yet.
  case snapshotInFuture(latestVersion: Timestamp)
  /// The read cannot be decoded, which indicates a bug in the sender.
  case malformed

  package var isSuccess: Bool {
    switch self {
    case .row, .rows: true
    default: false
    }
  }

  /// Returns the error to report. Returns nil on success, and for outcomes caused by the caller's memory limits.
  package func rejection(table: String?) -> Rejection? {
    switch self {
    case .row, .rows, .overBudget, .rowTooLong: nil
    case .wrongShard, .blocked: CommandResult.wrongShard.rejection(table: table)
    case .rowNotFound: Rejection(.rowNotFound, "There is no row with this key.", table: table)
    case .tableNotFound: RowOutcome.tableNotFound.rejection(table: table)
    case .schemaChanged: RowOutcome.schemaChanged.rejection(table: table)
    case .tooLarge:
      Rejection(
        .tooLarge,
        "The rows found are over \(TableLimits.pageBytesMax) bytes: request fewer keys or columns at a time.",
        table: table, limit: TableLimits.pageBytesMax)
    case .snapshotTooOld(let horizon):
      Rejection(
        .snapshotTooOld,
        "The snapshot is too old: the oldest readable timestamp is \(horizon). Start again with a new "
          + "snapshot, or increase the history-retention setting.", table: table)
    case .snapshotInFuture(let latestVersion):
      Rejection(
        .invalidArgument, "The snapshot is in the future: the latest is \(latestVersion). Use one from a response.",
        table: table)
    case .malformed: RowOutcome.malformed.rejection(table: table)
    }
  }
}
