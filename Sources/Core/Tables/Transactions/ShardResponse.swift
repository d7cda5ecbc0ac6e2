import FSEncoding
import FSPrimitives

/// A shard's response to a `ShardRequest`.
package enum ShardResponse: Hashable, Sendable {
  /// For `get`, `lock` and `leaseVersion`: the first rows of the request, at least one.
  case rows([RowState], ShardID)
  /// For `scan`, `checkRange` and `checkTable`: the part of the range that was examined, and for a scan the rows in it. For
  /// `listChanges`, it has the keys with empty rows.
  case page([KeyedRow], covered: KeyRange)
  /// For `scanRanges`: the rows of the first ranges, at least one, and the part of the last of these that was examined.
  indirect case pages([[KeyedRow]], covered: KeyRange)
  /// For `evaluate`.
  indirect case evaluated(ScanResult, covered: KeyRange)
  /// For `evaluate`, if the limit allows several results and there are that many. They are in scan order.
  indirect case evaluatedPages([ScanResult], covered: KeyRange)
  /// For `survey`.
  indirect case surveyed(RangeSurvey, covered: KeyRange)
  /// For `check`: the number of rows that were confirmed, at least one.
  case checked(Int)
  /// For `reclaim`: the term in which the transaction now holds the locks.
  case reclaimed(LockTerm)
  /// For `write`: the number of rows that were stored, and the command's timestamp. For `preventPrepare`: the part's timestamp.
  case written(Int, ShardID, at: Timestamp)
  /// For `stage`.
  indirect case staged(RunResponse)
  /// For `commit`, `decide` and `abort`. `spanEnd` is the key at which the next shard starts, or empty.
  case status(TransactionStatus, spanEnd: [UInt8])
  /// For `abort`: the outcome depends on the other parts of a parallel commit. Nothing was changed.
  indirect case undecided(UndecidedCommit)
  /// For `decide`: the idempotency key was used before, or cannot be recorded. The transaction is aborted.
  indirect case notExecuted(CommandResult)
  /// For `lockTable`. `spanEnd` is the key at which the next shard starts, or empty.
  case tableLocked(ShardID, spanEnd: [UInt8])
  /// For `raiseSchemaEpoch`. `spanEnd` is the key at which the next shard starts, or empty.
  case schemaEpochRaised(spanEnd: [UInt8])
  /// For `changeFence`. `spanEnd` is the key at which the next shard starts, or empty.
  case fenceChanged(spanEnd: [UInt8])
  /// For `leaseTable`.
  indirect case tableLeased(TableLease)
  /// For `readRecords`.
  indirect case records(RecordPage)
  /// For `sequence`.
  case sequence(SequenceValues)
  /// For `takeSnapshot`.
  indirect case snapshot(SnapshotResponse)
  /// For `resolve`, `forget`, `checkActive`, `releaseTable` and `revokeLeases`.
  case done
  /// For `takeSnapshot`, `leaseVersion`, `revokeLeases`, `leaseTable`, `changeFence` and `listChanges`: the shard cannot do that now.
  case declined

  /// The transaction cannot continue.
  case conflict(Conflict)
  /// For `commit` and a `CommitPart`: nothing was changed, and a more general protocol may succeed.
  case commitDeclined(CommitDecline)
  case tableDropped
  /// The cluster accepts no writes of this kind: a client's on a standby, or a replicated one on a primary.
  case fenced
  /// The shard was lost in a quorum recovery.
  case shardLost
  /// The shard does not own the request's key. The router retries, so the sender never sees this.
  case wrongShard
  /// Another transaction has an intent on the row. The leader waits for it, so the sender never sees this.
  case blocked(by: TransactionID, key: [UInt8])
}

/// Why a shard has declined a commit in one phase, or a part of a commit. The encoding of a response omits it, so a coordinator must
/// treat all reasons alike.
package enum CommitDecline: Hashable, Sendable {
  /// Some of the rows are in another shard.
  case keysMoved
  /// One command cannot take all rows now.
  case lacksSpace
  case epochRaised
  /// See `CommitDeadline`.
  case deadlinePassed
  /// A last agent's command has got a timestamp below that of a prepared part.
  case timestampTooLow
  /// The shard has another part of the transaction, as after a merge.
  case hasOtherPart
  /// The shard has a `TableLock`.
  case hasTableLock
  /// The response has been decoded.
  case unreported
}

/// A row as a transaction sees it.
package struct RowState: Hashable, Sendable {
  /// The committed version; nil if there is no committed row.
  package var version: Timestamp?
  /// The size of the committed row in the tree.
  package var storedBytes: Int
  /// The encoded row; nil if the transaction sees none.
  package var row: [UInt8]?
  /// Whether `row` is the transaction's own write.
  package var isOwn: Bool
  /// The committed row's etag, if it was written in another datacenter.
  package var origin: Timestamp?

  package init(version: Timestamp?, storedBytes: Int, row: [UInt8]?, isOwn: Bool, origin: Timestamp? = nil) {
    self.origin = origin
    (self.version, self.storedBytes, self.row, self.isOwn) = (version, storedBytes, row, isOwn)
  }

  /// The version of `row`. An own write has no version before the commit, and zero stands for it.
  package var visibleVersion: Timestamp? { row == nil ? nil : isOwn ? .zero : origin ?? version }

  /// Nil if there is no row, or if it is not committed yet.
  package var etag: Timestamp? { isOwn ? nil : visibleVersion }
}

package struct KeyedRow: Hashable, Sendable {
  package var key: [UInt8]
  package var row: [UInt8]

  package init(key: [UInt8], row: [UInt8]) { (self.key, self.row) = (key, row) }
}

package enum TransactionStatus: Hashable, Sendable {
  /// `isResolving` is true while the shard that answered still has work to do for the transaction.
  case committed(Timestamp, isResolving: Bool)
  /// The transaction has not committed in this shard and never will.
  case aborted
  /// The transaction cannot commit any more, but it is too old for the shard to know whether it did.
  case forgotten
}

extension TransactionStatus {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .committed(let timestamp, let isResolving):
      writer.write(UInt8(isResolving ? 2 : 1))
      writer.write(timestamp.rawValue)
    case .aborted: writer.write(3 as UInt8)
    case .forgotten: writer.write(4 as UInt8)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let tag: UInt8 = try reader.read()
    switch tag {
    case 1, 2: self = .committed(Timestamp(try reader.read()), isResolving: tag == 2)
    case 3: self = .aborted
    case 4: self = .forgotten
    default: throw .invalid("an unknown transaction status")
    }
  }
}

/// The reason why a transaction has to be rolled back.
package struct Conflict: Hashable, Sendable {
  package enum Reason: UInt8, Sendable {
    /// A committed transaction has changed the row.
    case changed = 1
    /// An older transaction is about to change the row.
    case beingChanged
    /// The row's lock was lost in a leader change, a split or a merge, or it expired.
    case lockLost
    case deadlock
    /// Another node has aborted the transaction, because its coordinator did not respond.
    case aborted
    case snapshotTooOld
    /// A request that does not wait has met a lock. The transaction can continue.
    case locked
    /// The row was written without a session, and its table's fence has been raised since.
    case tableChanged
    /// For `reclaim`: the new leader has granted a conflicting lock, or has written the row.
    case lockTaken
    /// For `reclaim`: the shard has a record of the transaction, usually because its coordinator was silent.
    case lockExpired
    /// For `reclaim`: the leader no longer knows what it has granted, or another leader came before it.
    case reclaimTooLate
  }

  package var reason: Reason
  package var key: [UInt8]
  /// The other transaction, if it is still running.
  package var other: TransactionID?
  /// The other transaction's commit timestamp, if it has committed.
  package var committedAt: Timestamp?

  package init(_ reason: Reason, key: [UInt8], other: TransactionID? = nil, committedAt: Timestamp? = nil) {
    (self.reason, self.key, self.other, self.committedAt) = (reason, key, other, committedAt)
  }

  /// The response if the row's write has `takesLock`. No lock request has waited for the intents and the stored locks on that row, so
  /// the command does. They may belong to a transaction that has ended, and whose intent on the row's parent is already resolved.
  var responseToDeferredLock: ShardResponse {
    guard reason == .beingChanged, let other else { return .conflict(self) }
    return .blocked(by: other, key: key)
  }
}

extension KeyRange {
  /// Returns `rows`, which are in scan order, with the writes that fall into this range applied. A nil row is a deletion. The
  /// writes have distinct keys, and are sorted first unless they are in scan order too.
  package func overlay(_ rows: [KeyedRow], with writes: [(key: [UInt8], row: [UInt8]?)]) -> [KeyedRow] {
    func order(_ a: [UInt8], _ b: [UInt8]) -> Int { withBytes(a, b) { $0.order($1) } }
    func scanOrder(_ a: [UInt8], _ b: [UInt8]) -> Int { isDescending ? order(b, a) : order(a, b) }
    var inside = writes.filter { order($0.key, lower) >= 0 && order($0.key, upper) < 0 }
    guard !inside.isEmpty else { return rows }
    if (1..<inside.count).contains(where: { scanOrder(inside[$0 - 1].key, inside[$0].key) > 0 }) {
      inside.sort { scanOrder($0.key, $1.key) < 0 }
    }
    var merged: [KeyedRow] = []
    merged.reserveCapacity(rows.count + inside.count)
    var next = 0
    for write in inside {
      while next < rows.count, case let position = scanOrder(rows[next].key, write.key), position <= 0 {
        if position < 0 { merged.append(rows[next]) }
        next += 1
      }
      if let row = write.row { merged.append(KeyedRow(key: write.key, row: row)) }
    }
    merged += rows[next...]
    return merged
  }
}
