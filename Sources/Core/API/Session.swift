import FSPrimitives
import FSSchema
import FSTables

// The interface between SQL and its node (Docs/Decisions/0054). A session sends one request at a time. Keys are state keys,
// and rows are encoded for their tables.

/// A client's session on this node.
package struct SessionID: Hashable, Comparable, Sendable {
  package let rawValue: UInt64

  package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// Identifies a statement that must not see its transaction's later writes (Docs/Decisions/0124). Zero stands for none.
package typealias CommandNumber = UInt32

/// One step of a request.
package enum SessionCall: Sendable {
  /// Begins a transaction, whose begin timestamp is also its first snapshot. The result is `began`.
  case begin(Isolation, user: String)
  /// Begins a read committed transaction that has no snapshot until `takeSnapshot` or `useSnapshot`, and so need not wait for
  /// the oracle. The result is `began`, with a timestamp that only identifies the transaction.
  case beginWithoutSnapshot(user: String)
  /// Continues a transaction of the row API that this node coordinates. The session cannot end it. The result is `began`.
  case join(TransactionID)
  /// Makes later reads see everything that has committed by now. The result is `snapshot`.
  case takeSnapshot
  /// Asks a shard's leader for a local snapshot, which the slot then holds as in `LocalReads.takeLocalSnapshot`. It needs
  /// no transaction. The result is `leaderSnapshot`, or `done` if that is not possible.
  indirect case takeLeaderSnapshot(SnapshotRead)
  /// Makes later reads use this timestamp.
  case useSnapshot(Timestamp)
  /// Lets garbage collection pass the snapshots that a read committed slot has used so far. It needs no transaction.
  case releaseSnapshot
  /// Makes a transaction that has not read yet continue as if it had begun at this snapshot. Fails with `mismatch` unless the
  /// transaction that began at `exporter`, and protects the snapshot, is known to be active. Without an exporter, the versions
  /// may be gone, and reads then fail with `snapshot-too-old`.
  indirect case importSnapshot(Timestamp, exporter: Timestamp?)
  /// Lists the commands that may still read, oldest first. Each sees the writes before the first call that has listed it.
  case setCommands([CommandNumber])
  /// Fails with `mismatch` unless the key has this row. Without a lock, the key must be that of a catalog's version. With a lock,
  /// a change since the snapshot is no conflict in itself.
  case expect([UInt8], row: [UInt8]?, SessionRead)
  /// Reads rows at the snapshot. The result is `rows`.
  case get([[UInt8]])
  /// Reads rows with their versions. The result is `states`.
  case inspect([[UInt8]], SessionRead)
  /// Reads the latest version of each row separately, outside any transaction. The result is `states`.
  case getLatest([[UInt8]])
  /// Locks rows and reads their latest versions. The result is `rows`.
  case lock([[UInt8]], SessionLock)
  /// Reads the start of a range at the snapshot. The result is `page`.
  case scan(KeyRange, limit: Int, ReadValidation)
  /// Reads the first of some ranges of one table at the snapshot, with one request to each of their shards. The limit applies to
  /// each request. The result is `pages`.
  case scanRanges([KeyRange], limit: Int, ReadValidation)
  /// Runs a program on the start of each range, in parallel and at the snapshot. It does not see the transaction's own writes.
  /// A limit that is a multiple of `ScanResult.countMax` allows that many results for each range. The result is `evaluated`.
  case evaluate([KeyRange], ScanProgram, limit: Int)
  /// Samples the keys at the start of an ascending range, or without a rate estimates the size of its first shard's part. It sees
  /// neither the snapshot nor the transaction's own writes, and needs cluster version 4. The result is `surveyed`.
  indirect case survey(KeyRange, RowSampleRate?)
  /// Divides a range at some of the boundaries of its shards. It needs no transaction. The result is `parts`.
  case divide(KeyRange)
  /// Asks whether ascending ranges have the same committed rows at this timestamp and at the snapshot. The result is `unchanged`,
  /// which is false if that is not certain.
  case checkUnchanged([KeyRange], since: Timestamp)
  /// Asks in which keys of an ascending range the transaction may see other rows than were committed at this timestamp. The result is
  /// `changedKeys`.
  indirect case listChanges(KeyRange, since: Timestamp)
  /// Makes the shard of this key decide the commit. It must precede all writes and `commitOnce`.
  case setAnchor([UInt8])
  /// Writes rows that are locked for update. A nil row is a deletion.
  case write([(key: [UInt8], row: [UInt8]?)])
  /// Stores the buffered writes as intents. The first of them chooses the shard that decides the commit.
  case storeWrites
  /// Queues runs, which the node then stores as intents without locks. They are numbered from `firstNumber` on, and have the
  /// effect of writes at the time of the call. Later locks and reads of their tables wait for them.
  indirect case stage([SortedRun], firstNumber: Int)
  /// Waits until all runs are finished, or else until the queue has space for more. The result is `runs`. A commit fails unless
  /// this call has reported the end of all runs.
  case awaitRuns(all: Bool)
  /// Stops all other writers of a table, and drops the table if the transaction commits. A rollback to a savepoint cancels
  /// the drop, but keeps the lock.
  case lockTable(TableID)
  /// Waits until no lane has a lease on a catalog's version, which the transaction has locked for update. It must
  /// precede every write of that row.
  case revokeLeases([UInt8])
  /// Locks a table's schema key, unless its shard has been lost. See `SchemaEpoch`.
  case lockSchemaKey(TableID, SessionLock)
  /// Waits until the transactions whose locks on a key now conflict with a mode have released them. It takes no lock, and delays no
  /// other request.
  case awaitHolders([UInt8], LockMode)
  /// Fails as the commit would if the transaction has lost the lock on a row that it has not written.
  case confirmLocks
  /// Raises the schema epoch in all shards of a table, after `lockSchemaKey`.
  case raiseSchemaEpoch(TableID)
  /// Raises the `TableFence` in all shards of a table whose descriptor the transaction has locked against writers.
  case raiseFence(TableID, to: FenceLevel)
  /// Exempts the transaction's writes from the fence of a table whose descriptor it locks. It must precede all of them.
  case passFence(TableID)
  /// Waits until no follower read can miss a fence that has been raised. A transaction calls it at most once.
  case expireFreshness
  /// Reads idempotency records of a locked table. The result is `records`.
  case readRecords(RecordPosition)
  case savepoint(String)
  case rollBackTo(savepoint: String)
  case release(savepoint: String)
  /// The result is `committed`.
  case commit
  /// Commits and records the result, unless the idempotency key has been used. If the result is a failure, the transaction is
  /// rolled back instead; `.row(.malformed)` is not even recorded. The result is `recorded`.
  case commitOnce(IdempotentWrite, CommandResult)

  /// These take effect immediately and are not part of the transaction. Creating an existing table and dropping a missing
  /// one succeed.
  case createTable(TableDescription)
  case dropTable(String)
  /// Lowers the `TableFence` in all shards of a table, or fails with `mismatch`. It needs no transaction.
  case lowerFence(TableID, to: FenceLevel, unlessRaisedSince: Timestamp)
  /// Waits until the reply's directory has every change that was acknowledged before the call.
  case refreshDirectory
  /// Takes or reads values of the sequence whose counter has this key. The result is `sequence`.
  indirect case sequence([UInt8], SequenceOperation)
  indirect case advisory(AdvisoryCall)
  /// Runs an operation of the API on the stored tables. The result is `reply`.
  case perform(Operation)
}

extension SessionCall {
  /// Whether the call only reads, and does so at the transaction's snapshot.
  package var usesSnapshot: Bool {
    switch self {
    case .get, .scan, .scanRanges, .evaluate, .checkUnchanged, .expect(_, _, .snapshot), .inspect(_, .snapshot): true
    case .survey, .listChanges: true
    default: false
    }
  }

  /// Whether the call returns rows, or what a program computes from them, as of the snapshot.
  package var readsRows: Bool {
    switch self {
    case .get, .scan, .scanRanges, .evaluate: true
    default: false
    }
  }

  /// Whether the call reads or locks rows of these tables, and sees the transaction's own writes there.
  package func seesWrites(in tables: [TableID]) -> Bool {
    guard !tables.isEmpty else { return false }
    return switch self {
    case .get(let keys), .inspect(let keys, _), .lock(let keys, _):
      keys.contains { tables.contains(StateKey.table(of: $0)) }
    case .expect(let key, _, _): tables.contains(StateKey.table(of: key))
    case .scan(let range, _, _): tables.contains(StateKey.table(of: range.lower))
    case .scanRanges(let ranges, _, _): tables.contains(StateKey.table(of: ranges[0].lower))
    default: false
    }
  }

  /// Whether the call locks rows.
  package var locks: Bool {
    switch self {
    case .lock, .expect(_, _, .locked), .inspect(_, .locked): true
    default: false
    }
  }

  /// Whether the call may wait for another transaction's lock of any kind.
  package var mayWaitForLock: Bool {
    switch self {
    case .advisory, .lockTable, .lockSchemaKey, .awaitHolders, .awaitRuns: true
    default: locks
    }
  }

  /// Whether the call neither locks nor writes. A slot with a local snapshot can execute it without a transaction.
  package var onlyReads: Bool {
    switch self {
    case .useSnapshot, .expect(_, _, .latest), .inspect(_, .latest): true
    default: usesSnapshot
    }
  }
}

/// Which version of a row is read. The transaction's own writes always take precedence.
package enum SessionRead: Equatable, Sendable {
  case snapshot
  case latest
  /// The latest version. A serializable transaction that writes commits only if the row is still the same then.
  case validatedLatest
  /// The latest version, once the row is locked.
  case locked(LockMode)
}

/// Identifies a write of the row API that must take effect only once.
package struct IdempotentWrite: Sendable {
  package var key: IdempotencyKey
  /// The state key of the write's first row, whose shard stores the record.
  package var anchor: [UInt8]
  /// A hash of the request.
  package var fingerprint: UInt64
  /// The same write on the stored tables, if the node could execute it without a fence. It replaces `fingerprint`, so that a retry
  /// matches the record on either path.
  package var equivalent: TypedWrite?

  package init(key: IdempotencyKey, anchor: [UInt8], fingerprint: UInt64) {
    (self.key, self.anchor, self.fingerprint) = (key, anchor, fingerprint)
  }
}

package struct SessionLock: Sendable {
  package var mode: LockMode
  /// If false, a row that another transaction has locked fails the call with `locked`.
  package var waits: Bool
  /// If true, a row that has changed since the transaction's snapshot is no conflict.
  package var ignoresSnapshot: Bool
  /// If true, a row that exists is returned once its writer has ended, but may be left unlocked.
  package var skipsExisting = false
  /// If set, the call fails with `locked` after this time in a row's queue.
  package var timeoutMilliseconds: UInt16?

  package init(_ mode: LockMode, waits: Bool = true, ignoresSnapshot: Bool = false) {
    (self.mode, self.waits, self.ignoresSnapshot) = (mode, waits, ignoresSnapshot)
  }
}

/// Whether a commit checks that a range has not changed since the transaction began.
package enum ReadValidation: Sendable {
  case ifSerializable, always, never
}

package struct SessionRequest: Sendable {
  /// A session can have one transaction in each slot.
  package enum Slot: Hashable, Comparable, Sendable {
    case main
    /// Commits independently of the main one, as sequences require.
    case autonomous
  }

  package var slot: Slot
  /// Executed in order until one fails. Consecutive calls that have `readsRows` are executed at the same time.
  package var calls: [SessionCall]
  /// The longest time for a read or a lock wait, if the client has set one. Exceeding it fails with `deadline-exceeded`.
  package var readTimeout: Nanoseconds?
  package var lockTimeout: Nanoseconds?
  /// Whether the reply lists the shards that the calls have read.
  package var reportsShards = false
  /// Whether the calls belong to a statement that drops or truncates. See `ShardRequest.freesSpace`.
  package var freesSpace = false
  /// If `setCommands` has listed this command, reads at the snapshot ignore the transaction's writes since then.
  package var command: CommandNumber = 0
  /// The span of the statement, if it is traced.
  package var trace: SpanContext?

  /// The calls that are executed at the same time.
  package static let concurrentReadsMax = 32
  /// A `command` that need not be listed, and whose reads ignore all of the transaction's writes.
  package static var commandBeforeAllWrites: CommandNumber { .max }

  package init(_ slot: Slot, _ calls: [SessionCall]) { (self.slot, self.calls) = (slot, calls) }
}

package enum SessionResult: Sendable {
  case done
  case began(Timestamp)
  case snapshot(Timestamp)
  /// The snapshot, the result of the read's target as for the corresponding call, and `SnapshotResponse.indexedRows`. The
  /// target has no result if the leader has read only a part of it.
  indirect case leaderSnapshot(Timestamp, SessionResult?, indexedRows: [KeyedRow])
  case committed(Timestamp)
  /// The result of this write, or of an earlier one with its idempotency key.
  /// `committedAt` is set only if this transaction has committed.
  indirect case recorded(CommandResult, committedAt: Timestamp?)
  indirect case reply(Reply)
  case states([RowState])
  /// One element for each key; nil if there is no row.
  case rows([[UInt8]?])
  /// The rest is nil if the range is exhausted.
  case page([KeyedRow], rest: KeyRange?)
  indirect case pages(ScannedRanges)
  /// In scan order.
  case parts([KeyRange])
  /// One element for each range.
  case evaluated([EvaluatedRange])
  /// The rest is nil if the survey covers the whole range.
  indirect case surveyed(RangeSurvey, rest: KeyRange?)
  case unchanged(Bool)
  indirect case changedKeys(ChangedKeys)
  indirect case records(RecordPage)
  case sequence(SequenceValues)
  indirect case runs(RunProgress)
}

/// The state keys of a range whose rows may have changed since a timestamp. They are in no order, and can repeat.
package struct ChangedKeys: Sendable {
  /// Includes all keys whose committed rows differ between that timestamp and the snapshot, whichever is earlier. Nil if they are not
  /// known. Before cluster version 4, they are known only if there are none.
  package var committed: [[UInt8]]?
  /// The keys that the transaction has written. Nil if they are too many, or some have become intents.
  package var own: [[UInt8]]?

  package init(committed: [[UInt8]]?, own: [[UInt8]]?) {
    self.committed = committed
    self.own = own
  }
}

/// An `insert` entry of a run that was not stored, because its row exists.
package struct RunDuplicate: Equatable, Sendable {
  /// The number of the run, and the position of the entry in it.
  package var run: Int
  package var position: Int

  package init(run: Int, position: Int) {
    self.run = run
    self.position = position
  }
}

package struct RunProgress: Sendable {
  /// The number of the first run that is not finished; nil if all are.
  package var firstUnfinished: Int?
  /// The duplicates of the runs before that one, in order. Each is reported once.
  package var duplicates: [RunDuplicate]

  package init(firstUnfinished: Int? = nil, duplicates: [RunDuplicate] = []) {
    self.firstUnfinished = firstUnfinished
    self.duplicates = duplicates
  }
}

/// The rows of the first of some ranges.
package struct ScannedRanges: Sendable {
  /// In the order of the ranges.
  package private(set) var rows: [KeyedRow] = []
  /// The number of ranges that were read to their end.
  package private(set) var completed = 0
  /// What is left of the next range, if a part of it was read.
  package private(set) var rest: KeyRange?

  package init() {}

  /// A page of one range.
  package init(_ page: [KeyedRow], rest: KeyRange?) {
    rows = page
    completed = rest == nil ? 1 : 0
    self.rest = rest
  }

  /// Reads ranges with `scan` until they have `limit` rows or fill a response, or one of them is incomplete.
  package init(
    _ ranges: [KeyRange], limit: Int, scan: (KeyRange, _ limit: Int) throws -> (rows: [KeyedRow], rest: KeyRange?)
  ) rethrows {
    var bytes = 0
    while completed < ranges.count, rest == nil, rows.count < limit, bytes < TransactionLimits.responseBytes {
      let page = try scan(ranges[completed], limit - rows.count)
      for row in page.rows { bytes += row.key.count + row.row.count }
      append(page.rows, rest: page.rest)
    }
  }

  /// Adds a page of the next range.
  package mutating func append(_ page: [KeyedRow], rest: KeyRange?) {
    precondition(self.rest == nil, "only the last range is incomplete")
    rows += page
    self.rest = rest
    if rest == nil { completed += 1 }
  }
}

package struct EvaluatedRange: Sendable {
  package var result: ScanResult
  /// The results that follow it, if the limit has allowed several.
  package var laterResults: [ScanResult] = []
  /// The part of the range that was examined.
  package var covered: KeyRange
  /// The remainder in scan order, divided at some of the boundaries of its shards.
  package var rest: [KeyRange]

  package init(_ result: ScanResult, covered: KeyRange, rest: [KeyRange]) {
    (self.result, self.covered, self.rest) = (result, covered, rest)
  }
}

package enum SessionFailure: Error, Equatable, Sendable {
  case mismatch
  case locked
  /// A read or a lock wait was cancelled, or the session was closed.
  case cancelled
  case problem(Problem)
}

package struct SessionReply: Sendable {
  /// The results of the calls that succeeded.
  package var results: [SessionResult]
  package var failure: SessionFailure?
  package var directory: TableDirectory
  /// After `refreshDirectory`: the oldest timestamp at which a transaction or a statement in the cluster may still read.
  package var oldestSnapshot: Timestamp?
  /// Set after `refreshDirectory`.
  package var retention: Retention?
  /// See `SessionRequest.reportsShards`. Iterated only where the order does not matter.
  package var shards: Set<ShardID> = []

  package init(
    results: [SessionResult], failure: SessionFailure?, directory: TableDirectory, oldestSnapshot: Timestamp?
  ) {
    (self.results, self.failure, self.directory, self.oldestSnapshot) = (
      results, failure, directory, oldestSnapshot
    )
  }
}
