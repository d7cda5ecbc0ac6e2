import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// The rows of one cached table that a transaction has found by the check of a foreign key, and has not locked.
final class ReferencedRows {
  /// How the rows are protected from a writer.
  fileprivate enum Protection {
    case lease
    /// The lease has ended, and the leader has been asked for locks.
    case locking
    /// That request has ended, whether or not it has got all locks.
    case locks
  }

  fileprivate let table: TableID
  fileprivate let period: TableLease.Period
  fileprivate let descriptor: ReferencedDescriptor
  /// Each with the generation of its first check. Iterated only if followed by a sort.
  fileprivate var keys: [[UInt8]: UInt32] = [:]
  fileprivate var protection = Protection.lease

  fileprivate init(_ table: TableID, _ period: TableLease.Period, descriptor: ReferencedDescriptor) {
    self.table = table
    self.period = period
    self.descriptor = descriptor
  }

  fileprivate var sortedKeys: [[UInt8]] { keys.keys.sorted(by: [UInt8].precedes) }

  /// Forgets the checks that a rollback to a savepoint has undone.
  func rollBack(from generation: UInt32) { keys = keys.filter { $0.value < generation } }
}

/// Checks foreign keys against the copies of tables. The lease replaces the KEY SHARE locks that such a check would take:
///
/// | Event | What happens to the referenced rows |
/// |---|---|
/// | The transaction commits in one phase, and the lease is valid | Nothing. The command has a `CommitDeadline` |
/// | The lease is revoked, or cannot be renewed | They are locked in the background, before the revocation is confirmed |
/// | Any other commit | They are locked again, and must still exist |
///
/// A writer that removes a key thus waits for ordinary locks, which the wait graph knows. As with all locks, the ones in the background
/// only provide waiting, and the commit provides safety.
///
/// Invariant: the timer runs while a transaction is listed.
package final class CachedReferences {
  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let statements: StatementRunner
  private let copies: TableCopies

  /// Those that have checked a key, oldest first. Some have ended.
  private var transactions: [Transaction] = []
  private var isTimerRunning = false

  /// The rows of one transaction, and the size of each. They fit in one request and its response.
  private static let rowsMax = 500
  private static let rowBytesMax = 16 << 10
  private static let checkInterval = Nanoseconds.milliseconds(100)

  init(
    lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, statements: StatementRunner,
    copies: TableCopies
  ) {
    self.lane = lane
    self.client = client
    self.coordinator = coordinator
    self.statements = statements
    self.copies = copies
  }

  // MARK: - Checking

  /// Executes `LocalWrites.reference`.
  func add(_ keys: [[UInt8]], descriptor: ReferencedDescriptor, to transaction: Transaction) -> Bool {
    let table = StateKey.table(of: keys[0])
    lane.hooks.tableLeaseHolder.noteDemand(for: table)
    let earlier = transaction.leased?.references ?? []
    let known = earlier.first { $0.table == table }
    guard transaction.end == nil, !transaction.isCommitting, let copy = copies.current(table)?.copy,
      known.map({ $0.period == copy.period && $0.protection == .lease }) ?? true,
      earlier.reduce(keys.count, { $0 + $1.keys.count }) <= Self.rowsMax,
      keys.allSatisfy({ key in key.withBytes { copy.state(of: $0) }.row?.count ?? .max <= Self.rowBytesMax })
    else { return false }
    let rows = known ?? ReferencedRows(table, copy.period, descriptor: descriptor)
    if known == nil {
      let leased = transaction.leased ?? LeasedState()
      transaction.leased = leased
      leased.references.append(rows)
      if earlier.isEmpty { transactions.append(transaction) }
      startTimer()
    }
    for key in keys where rows.keys[key] == nil { rows.keys[key] = transaction.buffer.generation }
    lane.statistics.tableCacheReferences += UInt64(keys.count)
    return true
  }

  /// Whether the lease has protected the rows from their check until now.
  func isLeased(_ rows: ReferencedRows) -> Bool {
    rows.protection == .lease && copies.current(rows.table)?.lease.period == rows.period
  }

  /// Keeps the leases of idle transactions renewed, because a writer would not wait for them otherwise.
  private func startTimer() {
    guard !isTimerRunning, !transactions.isEmpty else { return }
    isTimerRunning = true
    lane.noteWork()
    lane.tasks.at(lane.now + Self.checkInterval) { [self] in
      isTimerRunning = false
      transactions.removeAll { $0.end != nil }
      for transaction in transactions where !transaction.isCommitting {
        for rows in transaction.leased?.references ?? [] where !isLeased(rows) { lockSoon(rows, of: transaction) }
      }
      startTimer()
    }
  }

  // MARK: - Revocation

  /// Replaces the lease on a table with locks. Returns whether no transaction relies on it any more.
  func release(_ table: TableID) -> Bool {
    var isReleased = true
    for transaction in transactions where transaction.end == nil {
      guard let rows = transaction.leased?.references.first(where: { $0.table == table }) else { continue }
      if !transaction.isCommitting { lockSoon(rows, of: transaction) }
      if rows.protection != .locks { isReleased = false }
    }
    return isReleased
  }

  /// A statement of the transaction may be running, so these locks are not entered in its buffer. They last until its end.
  private func lockSoon(_ rows: ReferencedRows, of transaction: Transaction) {
    guard rows.protection == .lease else { return }
    // A schema change waits for the lock on the schema key.
    let wanted: [[UInt8]] = rows.keys.isEmpty ? [] : [SchemaEpoch.schemaKey(of: rows.table)] + rows.sortedKeys
    let keys = wanted.filter { transaction.buffer[$0] == nil }
    rows.protection = keys.isEmpty ? .locks : .locking
    guard !keys.isEmpty else { return }
    client.sendAll(keys, until: lane.now + RevocableLease.duration) { [client] keys in
      transaction.noteLocks(in: client.shard(of: keys[0]))
      var lock = LockRequest(
        rows: keys.map { LockRequest.Row(key: $0, isHeld: false) }, mode: .keyShare, generation: 0, since: nil,
        returnsRows: false)
      lock.waits = false
      return transaction.request(.lock(lock))
    } take: { response, _ in
      guard case .rows(let states, let shard) = response else { return nil }
      transaction.noteLocks(in: shard)
      return states.count
    } then: { [coordinator] _ in
      rows.protection = .locks
      // The message that released the transaction's locks may have arrived before the request.
      if transaction.end != nil { coordinator.unlock(transaction, generations: nil) }
    }
  }

  // MARK: - Committing without the lease

  /// Gives a transaction that is committing the locks that its checks would have taken. It fails if a row has been removed.
  ///
  /// - Parameter bySchemaKeys: Whether the tables are locked by their schema keys instead of their descriptors. After a revocation, a schema
  ///   change may hold the descriptor and wait for this transaction.
  func lockAll(
    of transaction: Transaction, bySchemaKeys: Bool, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    // These few locks need not be stored, which is not possible during a commit.
    transaction.lockSpillThreshold = .max
    let references = (transaction.leased?.references ?? []).filter { !$0.keys.isEmpty }
    client.forEach(references, width: 1) { rows, next in
      let table = bySchemaKeys ? SchemaEpoch.schemaKey(of: rows.table) : rows.descriptor.key
      self.lock(rows, and: table, of: transaction, until: deadline, then: next)
    } then: {
      done($0)
    }
  }

  private func lock(
    _ rows: ReferencedRows, and table: [UInt8], of transaction: Transaction, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    // The request in the background could release a lock that this one is granted.
    guard rows.protection != .locking else {
      return lane.resume(at: lane.now + .milliseconds(1)) {
        self.lock(rows, and: table, of: transaction, until: deadline, then: done)
      }
    }
    let keys = [table] + rows.sortedKeys
    statements.lock(keys, SessionLock(.keyShare, ignoresSnapshot: true), in: transaction, until: deadline) {
      [self] result in
      func fail(_ key: [UInt8]) { done(Problem(Conflict(.changed, key: key), lane.catalog)) }
      let states: [RowState]
      switch result {
      case .failure(let problem): return done(problem)
      case .success(let found): states = found
      }
      // If the transaction has deleted a row itself, it has also handled the references to it.
      for (key, state) in zip(keys, states).dropFirst() where state.row == nil && !state.isOwn { return fail(key) }
      let wasLeased = isLeased(rows)
      rows.protection = .locks
      guard !wasLeased else { return done(nil) }
      // A schema change may have moved the rows to another stored table.
      statements.get([rows.descriptor.key], at: nil, isTracked: false, in: transaction, until: deadline) { result in
        switch result {
        case .failure(let problem): done(problem)
        case .success(let found):
          if found[0].isOwn || rows.descriptor.hasSameStorage(as: found[0].row) {
            done(nil)
          } else {
            fail(SchemaEpoch.schemaKey(of: rows.table))
          }
        }
      }
    }
  }
}
