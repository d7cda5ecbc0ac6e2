import FSPrimitives
import FSSchema

/// A request that a transaction's coordinator, or another shard, sends to a shard's leader.
///
/// Requests are addressed by state key and never by shard, so they follow splits and merges. Lists of keys are sorted, except
/// in a lock request. A shard handles the longest prefix that it owns and that fits its limits, and the sender continues with the rest.
package struct ShardRequest: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    /// Reads rows as of a timestamp. Without one, it reads the latest version of the first key only.
    case get([[UInt8]], at: Timestamp?)
    /// Reads at most `limit` rows from the start of a range.
    case scan(KeyRange, limit: Int, at: Timestamp)
    /// Like `scan` for each of some ranges of one table, until they have `limit` rows together.
    case scanRanges([KeyRange], limit: Int, at: Timestamp)
    /// Runs a program on the committed rows at the start of a range, until it has returned `limit` rows. From cluster version 3 on,
    /// the limit may be that of several results.
    indirect case evaluate(KeyRange, ScanProgram, limit: Int, at: Timestamp)
    /// Samples the keys at the start of an ascending range, or without a rate estimates its size. It needs cluster version 4. The
    /// state must be complete through the timestamp, but later changes count too.
    indirect case survey(KeyRange, RowSampleRate?, at: Timestamp)
    /// Locks rows, waiting if necessary, and reads their latest versions.
    case lock(LockRequest)
    /// Takes locks again that the shard's previous leader has granted.
    indirect case reclaim(ReclaimRequest)
    /// Confirms that rows read at `since` are unchanged through the commit timestamp, and that their locks are held.
    case check([RowCheck], since: Timestamp?, through: Timestamp?)
    /// Confirms that nothing in a range changed between two timestamps.
    case checkRange(KeyRange, since: Timestamp, through: Timestamp)
    /// Like `checkRange`, but it reads no rows and never waits. It also fails if other rows of the table may have changed.
    case checkTable(KeyRange, since: Timestamp, through: Timestamp)
    /// Lists keys at the start of an ascending range, among which are all whose rows differ between two timestamps, or is declined.
    /// They are in no order, and can repeat. It never waits, and needs cluster version 4.
    case listChanges(KeyRange, since: Timestamp, through: Timestamp)
    /// Confirms that the shard has not recorded the transaction as aborted.
    case checkActive([UInt8])
    /// Reads the idempotency records of a table that the transaction has locked.
    case readRecords(RecordPosition)
    /// Takes or reads values of the sequence whose counter has this key. The request's transaction is ignored. It is not a
    /// write, because repeating it at most skips values.
    indirect case sequence([UInt8], SequenceOperation)
    /// Takes a local snapshot and reads at it, or is declined.
    indirect case takeSnapshot(SnapshotRead)
    /// Returns a catalog's version with a lease for the transaction's coordinator, or is declined.
    case leaseVersion([UInt8])
    /// Revokes the leases on a catalog's version, which the transaction has locked. It is declined until they are all gone.
    case revokeLeases([UInt8])
    /// Returns a `TableLease` on the key's table for the transaction's coordinator, or is declined.
    case leaseTable([UInt8])

    /// Stores writes as intents.
    case write(WriteRequest)
    /// Stores the first entries of a run as intents, without locks.
    indirect case stage(RunRequest)
    /// Commits a transaction with a single command. Its rows are all in this shard, or else see `preparedParts`.
    case commit([RowWrite], [RowCheck])
    /// Commits a prepared transaction at its anchor.
    indirect case decide(CommitDecision)
    /// Prevents the transaction from committing in this shard unless it already has, and returns its status. The anchor of a parallel
    /// commit responds with `undecided` instead.
    case abort([UInt8])
    /// Like `abort`, for a sender who knows that no commit has been or will be reported on the strength of the prepares alone.
    case forceAbort([UInt8])
    /// Returns the timestamp of a `CommitPart` if it is prepared, and is otherwise like `abort`.
    case preventPrepare([UInt8], part: Int)
    /// Applies the transaction's outcome to some of its intents. A nil timestamp means that it was aborted.
    case resolve([UInt8], committedAt: Timestamp?)
    /// Tells the anchor that all other participants have recorded the commit.
    case forget([UInt8])
    /// Like `forget`, for some transactions of one anchor. The request's transaction is the first.
    case forgetAll([UInt8], [TransactionID])
    /// Takes the `TableLock` of the key's table in the key's shard, waiting for other transactions' intents.
    case lockTable([UInt8], anchor: [UInt8], generation: UInt32)
    /// Tells a shard that the catalog has recorded the drop of its sealed table.
    case releaseTable([UInt8])
    /// Raises the `SchemaEpoch` of the key's shard, unless it is already that high.
    case raiseSchemaEpoch([UInt8], to: Timestamp)
    /// Changes the `TableFence` of the key's table in the key's shard. Raising it waits for other transactions' intents.
    case changeFence([UInt8], TableFence.Change)
  }

  package var transaction: TransactionID
  package var action: Action
  /// The generations of writes that were rolled back to a savepoint after they had become intents.
  package var discarded: [Range<UInt32>]
  /// Set for the `commit` of a last agent (Docs/Internals/Commits.md): the other shards have prepared these parts.
  package var preparedParts: PreparedParts?
  /// The number of intents that the command may resolve. The leader lowers it when disk space is short.
  package var intentsMax = TransactionLimits.resolvedIntentsMax
  /// Whether the transaction drops or truncates something, so that a full disk admits its writes of SQL's metadata. It is
  /// sent to the leader, but not logged.
  package var freesSpace = false
  /// Whether the node reads or locks for a call of the row API, so that a `TableFence` gives `tableDropped`. It is not logged either.
  package var obeysFences = false
  /// How much of its usual rows and bytes `evaluate` may examine, from 1 to 100. The lane that reads sets it, and it is never sent.
  package var effortPercent: UInt8 = 100

  package init(_ transaction: TransactionID, _ action: Action, discarded: [Range<UInt32>] = []) {
    (self.transaction, self.action, self.discarded) = (transaction, action, discarded)
  }

  /// The state key that determines the shard.
  package var key: [UInt8] {
    switch action {
    case .get(let keys, _): keys[0]
    case .scan(let range, _, _), .evaluate(let range, _, _, _): range.lower
    case .scanRanges(let ranges, _, _): ranges[0].lower
    case .survey(let range, _, _): range.lower
    case .checkRange(let range, _, _), .checkTable(let range, _, _), .listChanges(let range, _, _): range.lower
    case .lock(let lock): lock.rows[0].key
    case .reclaim(let reclaim): reclaim.claims[0].key
    case .check(let checks, _, _): checks[0].key
    case .write(let write): write.key
    case .stage(let run): run.entries.firstKey
    case .commit(let writes, _): writes[0].key
    case .decide(let decision): decision.anchor
    case .checkActive(let key), .abort(let key), .resolve(let key, _), .forget(let key): key
    case .lockTable(let key, _, _), .releaseTable(let key), .raiseSchemaEpoch(let key, _), .sequence(let key, _): key
    case .forceAbort(let key), .preventPrepare(let key, _), .forgetAll(let key, _): key
    case .readRecords(let position): position.shardKey
    case .takeSnapshot(let read): read.key
    case .leaseVersion(let key), .revokeLeases(let key), .leaseTable(let key), .changeFence(let key, _): key
    }
  }

  package var table: TableID { StateKey.table(of: key) }

  /// The position in the table at which the request starts.
  package var place: KeyPlace { scannedRange?.beginning ?? .at(Array(key.dropFirst(StateKey.rowPrefixBytes))) }

  /// The first range whose rows the request reads.
  package var scannedRange: KeyRange? {
    switch action {
    case .scan(let range, _, _), .evaluate(let range, _, _, _): range
    case .scanRanges(let ranges, _, _): ranges[0]
    case .survey(let range, _, _): range
    case .takeSnapshot(let read): read.range
    default: nil
    }
  }

  /// Whether the request is a command for the shard's log.
  package var isWrite: Bool {
    switch action {
    case .get, .scan, .evaluate, .lock, .check, .checkRange, .checkTable, .checkActive, .readRecords, .sequence: false
    case .scanRanges, .takeSnapshot, .leaseVersion, .revokeLeases, .leaseTable, .reclaim, .survey, .listChanges: false
    case .write, .stage, .commit, .decide, .abort, .resolve, .forget, .lockTable, .releaseTable, .raiseSchemaEpoch: true
    case .changeFence, .forceAbort, .preventPrepare, .forgetAll: true
    }
  }

  /// Whether the leader can respond as soon as its applied state is current.
  package var isPlainRead: Bool {
    switch action {
    case .lock, .reclaim, .sequence: false
    default: !isWrite
    }
  }

  /// The timestamp through which the shard's state must be complete before the request runs.
  package var readTimestamp: Timestamp? {
    switch action {
    case .get(_, let timestamp), .check(_, _, let timestamp): timestamp
    case .scanRanges(_, _, let timestamp), .survey(_, _, let timestamp): timestamp
    case .scan(_, _, let timestamp), .evaluate(_, _, _, let timestamp): timestamp
    case .checkRange(_, _, let timestamp), .checkTable(_, _, let timestamp): timestamp
    case .listChanges(_, _, let timestamp): timestamp
    default: nil
    }
  }

  /// The approximate memory that the request holds, in bytes.
  package var byteCount: Int {
    switch action {
    case .get(let keys, _): keys.reduce(64) { $0 + $1.count }
    case .scanRanges(let ranges, _, _): ranges.reduce(64) { $0 + $1.lower.count + $1.upper.count }
    case .evaluate(_, let program, _, _): 64 + 32 * program.registerCount
    case .takeSnapshot(let read): read.byteCount
    case .lock(let lock): lock.rows.reduce(64) { $0 + $1.key.count }
    case .reclaim(let reclaim): reclaim.claims.reduce(64) { $0 + $1.key.count }
    case .check(let checks, _, _): checks.reduce(64) { $0 + $1.key.count }
    case .stage(let run): 64 + run.entries.byteCount
    case .write(let write):
      write.rows.reduce(64) { $0 + $1.byteCount } + (write.part?.locks ?? []).reduce(0) { $0 + $1.byteCount }
    case .commit(let writes, let checks):
      writes.reduce(64) { $0 + $1.byteCount } + checks.reduce(0) { $0 + $1.key.count }
    default: 64
    }
  }
}

package struct LockRequest: Equatable, Sendable {
  package struct Row: Equatable, Sendable {
    /// How a row differs from the others of its request.
    package struct Options: OptionSet, Sendable {
      package let rawValue: UInt8

      package init(rawValue: UInt8) { self.rawValue = rawValue }

      /// The row stays locked only if it does not exist, or if it was locked before.
      package static var skipsExisting: Options { Options(rawValue: 1) }
      /// A change since the snapshot is no conflict.
      package static var ignoresSnapshot: Options { Options(rawValue: 2) }
      /// The row is not locked. Its latest version is read once the other rows are.
      package static var onlyReads: Options { Options(rawValue: 4) }
    }

    package var key: [UInt8]
    /// Whether the transaction locked the row before. The request fails if that lock has been lost.
    package var isHeld: Bool
    package var options: Options
    /// Replaces the request's mode.
    package var mode: LockMode?
    /// Set for an upgrade: the mode that is held. The lock returns to it while the request waits for an intent or a stored lock.
    package var upgradedMode: LockMode?

    package init(key: [UInt8], isHeld: Bool, options: Options = [], mode: LockMode? = nil) {
      self.mode = mode
      self.key = key
      self.isHeld = isHeld
      self.options = options
    }

    /// Returns the row's lock in a request for `requested`, or nil if it gets none.
    package func mode(in requested: LockMode) -> LockMode? {
      options.contains(.onlyReads) ? nil : mode ?? requested
    }

    /// Returns whether `Options.skipsExisting` leaves the row unlocked. From cluster version 3 on, a row whose own mode is
    /// `accessShare` only waits, and is left unlocked even if it does not exist.
    package func isSkipped(_ state: RowState) -> Bool {
      options.contains(.skipsExisting) && !isHeld && (state.row != nil || mode == .accessShare)
    }
  }

  /// How a request waits for the holders of conflicting locks. (Docs/Internals/Locks.md).
  package enum Queueing: Equatable, Sendable {
    case untilGranted
    /// It leaves a row's queue after this time, and the row is then a conflict.
    case briefly(milliseconds: UInt16)
    /// It locks and reads nothing, and delays nobody. The response is `done` once the present holders of its first row are gone.
    case outsideQueue
    /// Whatever the request would wait for is a conflict. Unlike NOWAIT, that includes a committing writer with a compatible lock, so a
    /// row is never older than an acknowledged commit.
    case never
  }

  /// They are locked in this order.
  package var rows: [Row]
  package var mode: LockMode
  /// The transaction's current generation, by which a rollback to a savepoint releases the locks.
  package var generation: UInt32
  /// If set, a row that has changed since this snapshot is a conflict.
  package var since: Timestamp?
  /// If false, the response has an empty row for each row that exists.
  package var returnsRows: Bool
  /// If false, a row that another transaction has locked or written is a conflict.
  package var waits = true
  package var queueing = Queueing.untilGranted
  /// A table whose schema key the leader may also lock, in the mode `share` and in the next generation. The response then has a further
  /// row. The request never waits for it.
  package var ahead: TableID?

  /// False if the shard responds with a conflict instead of making the request wait for another transaction.
  package var mayWait: Bool { waits && queueing != .never }

  package init(rows: [Row], mode: LockMode, generation: UInt32, since: Timestamp?, returnsRows: Bool) {
    (self.rows, self.mode, self.generation) = (rows, mode, generation)
    (self.since, self.returnsRows) = (since, returnsRows)
  }
}

/// A row that a transaction has read or locked but not written.
package struct RowCheck: Equatable, Sendable {
  package var key: [UInt8]
  /// The version that the transaction saw; nil if there was no row.
  package var version: Timestamp?
  /// The mode that the transaction must still hold; nil if it has only read the row.
  package var mode: LockMode?

  package init(key: [UInt8], version: Timestamp?, mode: LockMode?) {
    self.key = key
    self.version = version
    self.mode = mode
  }
}

/// A write of a row that the transaction has locked.
package struct RowWrite: Equatable, Sendable {
  package var key: [UInt8]
  /// The committed version that the transaction saw under its lock; nil if there was no row.
  package var version: Timestamp?
  /// The encoded row; nil deletes it.
  package var row: [UInt8]?
  /// Orders the transaction's writes of one row. It increases at every savepoint and after intents were stored.
  package var generation: UInt32
  /// Whether the intent replaces the row's lock in the leader's memory.
  package var releasesLock = false
  /// The mode of the row's lock, which an intent records.
  package var mode = LockMode.update
  /// Whether a session has written the row under a lock on its descriptor, so that no `TableFence` applies.
  package var passesFence = false
  /// Whether the transaction has not locked the new row, so that the leader does so before it proposes the command.
  package var takesLock = false

  package init(key: [UInt8], version: Timestamp?, row: [UInt8]?, generation: UInt32) {
    (self.key, self.version, self.row, self.generation) = (key, version, row, generation)
  }

  package var byteCount: Int { key.count + (row?.count ?? 0) + 24 }
}

package struct WriteRequest: Equatable, Sendable {
  /// The first row's key or, without rows, any key of the shard.
  package var key: [UInt8]
  package var rows: [RowWrite]
  /// A key in the shard that decides the transaction's outcome.
  package var anchor: [UInt8]
  /// Whether the transaction is committing. Its intents then block readers too.
  package var prepares: Bool
  /// Whether the rows are `ReplicatedRow`s. They need no locks, and only the anchor's version is checked.
  package var isReplicated = false
  /// Whether the rows are not written, and only their locks are stored (`StoredLocks`).
  package var storesLocks = false
  /// Set if the request prepares a part of a parallel commit. The shard then stores all rows or none.
  package var part: CommitPart?

  package init(key: [UInt8], rows: [RowWrite], anchor: [UInt8], prepares: Bool) {
    (self.key, self.rows, self.anchor, self.prepares) = (key, rows, anchor, prepares)
  }
}

package struct CommitDecision: Equatable, Sendable {
  package var anchor: [UInt8]
  /// The commit timestamp. It is nil for a failed batch, of which only the result is recorded.
  package var timestamp: Timestamp?
  /// One key in each participating shard.
  package var participants: [[UInt8]]
  package var result: RecordedResult?

  package init(anchor: [UInt8], timestamp: Timestamp?, participants: [[UInt8]], result: RecordedResult?) {
    (self.anchor, self.timestamp, self.participants, self.result) = (anchor, timestamp, participants, result)
  }
}

/// The idempotency record of a batch that spans shards. The anchor stores it together with the decision.
package struct RecordedResult: Hashable, Sendable {
  var key: [UInt8]
  package internal(set) var sequence: UInt64
  var fingerprint: UInt64
  package internal(set) var ttlMilliseconds: UInt32
  var bytesMax: UInt64
  package internal(set) var reply: CommandResult

  package func with(_ reply: CommandResult) -> RecordedResult {
    var result = self
    result.reply = reply
    return result
  }
}

/// The limits on one request to a shard, and on what a shard stores for one transaction.
package enum TransactionLimits {
  /// The rows in one command, and the keys in one read.
  package static let writtenRowsMax = 500
  package static let keysMax = 1_000
  /// A read stops after the row that takes it beyond this many bytes.
  package static let responseBytes = 1 << 20
  /// The results of a scan program in one response.
  package static let resultsMax = 16
  /// The changes that are listed for a cache. Reading more rows by their keys would rarely be faster than filling it again.
  package static let changedKeysMax = 4_000
  /// The entries that one scan or range check may examine.
  static let examinedMax = 4_000
  /// The intents that one command resolves. Each takes up to five changes to the tree.
  package static let resolvedIntentsMax = 200
  /// The new rows of a run that a command can resolve in place of one such intent, if they are adjacent.
  package static let sweptPerListedIntent = 5
  /// The shards that one transaction may write to.
  package static let participantsMax = 2_048
  /// The ranges in `ShardRequest.discarded`.
  package static let discardedMax = 1_024
  /// The transactions in one `forgetAll`.
  package static let forgottenMax = 32
  /// The transaction records that one command removes.
  static let expiredRecordsMax = 1_000
}
