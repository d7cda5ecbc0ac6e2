import Primitives

/// What a read found. Its JSON stands in the buffer that was handed to `ShardMachine.read`.
package enum ReadOutcome: Hashable, Sendable {
  /// A row, with its version; the JSON is the row.
  case row(Timestamp)
  case rowNotFound
  /// A lookup or a page of a scan; the JSON is `{"rows":[…]}`, or one row a line. Where the scan goes on, as base64url;
  /// nil when nothing is left. (The frame holds the cursor too.)
  case rows(cursor: [UInt8]?)
  case tableNotFound
  /// Encoded for another schema version: encode it again.
  case schemaChanged
  /// The lookup's rows are more than a page may have.
  case tooLarge
  /// The lookup's rows are more than there is memory for now.
  case noRoom
  /// The first row to return is stored in this many bytes, which is more than the caller allowed.
  case rowTooLong(bytes: Int)
  /// A key, or the beginning of the scan, is not in this shard.
  case wrongShard
  /// The versions of that time are dropped already, or were never kept.
  case snapshotTooOld(horizon: Timestamp)
  /// No command has this version yet.
  case snapshotInFuture(present: Timestamp)
  /// The bytes are no read of ours: a bug of the one who made them.
  case malformed

  package var isSuccess: Bool {
    switch self {
    case .row, .rows: true
    default: false
    }
  }

  /// The refusal to answer with; nil when there is JSON, or no room for it.
  package func refusal(table: String?) -> Refusal? {
    switch self {
    case .row, .rows, .noRoom, .rowTooLong: nil
    case .wrongShard: Reply.wrongShard.refusal(table: table)
    case .rowNotFound: Refusal(.rowNotFound, "There is no row with this key.", table: table)
    case .tableNotFound: RowOutcome.tableNotFound.refusal(table: table)
    case .schemaChanged: RowOutcome.schemaChanged.refusal(table: table)
    case .tooLarge:
      Refusal(
        .tooLarge,
        "The rows found are over \(TableLimits.pageBytesMax) bytes: ask for fewer keys or columns at a time.",
        table: table, limit: TableLimits.pageBytesMax)
    case .snapshotTooOld(let horizon):
      Refusal(
        .snapshotTooOld,
        "Versions as old as this snapshot are not kept: the oldest that can be read is \(horizon). Begin again with a new "
          + "one, or keep older versions for longer (setting history-retention).", table: table)
    case .snapshotInFuture(let present):
      Refusal(
        .invalidArgument, "The snapshot lies in the future: the newest is \(present). Take it from an answer.",
        table: table)
    case .malformed: RowOutcome.malformed.refusal(table: table)
    }
  }
}
