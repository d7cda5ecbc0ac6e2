import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Writes the rows of advisory queues, and removes void tickets from them in the background.
///
/// Invariant: a table has a backlog exactly while one of its transactions or pauses is in progress. An unavailable shard
/// therefore delays only its own database.
final class AdvisoryQueueWriter {
  private struct Removal {
    let keys: [[UInt8]]
    let deadline: Instant
    var done: (() -> Void)?
  }

  private let lane: Lane
  private let coordinator: TransactionCoordinator
  private let statements: StatementRunner
  private let leases: LaneLeaseHolder
  private let tickets: AdvisoryTickets

  /// Oldest first. Never iterated.
  private var backlogs: [TableID: [Removal]] = [:]

  /// The queues that one transaction changes.
  static let keysMax = 128
  /// The time for one transaction, and after which a caller no longer waits for a further one. It covers a failover.
  private static let attemptTime = Nanoseconds.seconds(3)
  private static let retryPause = Nanoseconds.milliseconds(100)

  init(
    lane: Lane, coordinator: TransactionCoordinator, statements: StatementRunner, leases: LaneLeaseHolder,
    tickets: AdvisoryTickets
  ) {
    self.lane = lane
    self.coordinator = coordinator
    self.statements = statements
    self.leases = leases
    self.tickets = tickets
  }

  var isIdle: Bool { backlogs.isEmpty }

  /// Drops the completions, which hold references to the sessions that are waiting.
  func cancelAll() { backlogs = [:] }

  /// Writes rows that a transaction has locked, and ends the transaction.
  func commit(
    _ changes: [(key: [UInt8], row: [UInt8]?)], in transaction: Transaction, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    guard transaction.end == nil else { return done(.expired("has ended")) }
    if let problem = statements.buffer(changes[...], in: transaction) { return done(problem) }
    coordinator.commit(transaction, until: deadline) { end in
      switch end {
      case .committed: done(nil)
      case .aborted(let problem): done(problem)
      case .rolledBack, .notExecuted, .inDoubt: done(.commitInDoubt)
      }
    }
  }

  /// Removes the void tickets from queues of one table. Calls `done` when that has committed, or has failed for some time.
  func prune(_ keys: [[UInt8]], then done: (() -> Void)? = nil) {
    guard let first = keys.first else {
      done?()
      return
    }
    let table = StateKey.table(of: first)
    if backlogs[table] == nil { lane.tasks.soon { self.proceed(in: table) } }
    for start in stride(from: 0, to: keys.count, by: Self.keysMax) {
      let part = keys[start...].prefix(Self.keysMax)
      backlogs[table, default: []].append(
        Removal(
          keys: Array(part), deadline: lane.now + Self.attemptTime, done: part.endIndex == keys.count ? done : nil))
    }
  }

  /// Combines the oldest removals in one transaction.
  private func proceed(in table: TableID) {
    var keys: [[UInt8]] = []
    var count = 0
    for removal in backlogs[table] ?? [] {
      guard keys.count + removal.keys.count <= Self.keysMax else { break }
      keys += removal.keys
      count += 1
    }
    guard count > 0 else { return backlogs[table] = nil }
    rewrite(keys) { [self, count] problem in
      // Without a lease of this process, all other nodes know that the tickets are void.
      guard problem == nil || leases.ownLeases.isEmpty || problem?.code == .tableNotFound else {
        return retryLater(in: table)
      }
      let finished = Array(backlogs[table, default: []].prefix(count))
      backlogs[table]?.removeFirst(count)
      for removal in finished { removal.done?() }
      proceed(in: table)
    }
  }

  private func retryLater(in table: TableID) {
    for (index, removal) in (backlogs[table] ?? []).enumerated() where lane.now >= removal.deadline {
      backlogs[table]?[index].done = nil
      removal.done?()
    }
    lane.tasks.at(lane.now + Self.retryPause) { self.proceed(in: table) }
  }

  private func rewrite(_ keys: [[UInt8]], then done: @escaping ShardClient.Completion) {
    let deadline = lane.now + Self.attemptTime
    // A shard that drains its locks admits this user, whom a lock holder may be waiting for.
    coordinator.begin(user: SequenceService.user, for: .system, .readCommitted, isReadOnly: false, until: deadline) {
      [self] result in
      switch result {
      case .failure(let problem): done(problem)
      case .success(let transaction): rewrite(keys, in: transaction, until: deadline, then: done)
      }
    }
  }

  private func rewrite(
    _ keys: [[UInt8]], in transaction: Transaction, until deadline: Instant, then done: @escaping ShardClient.Completion
  ) {
    transaction.isBusy = true
    transaction.freesSpace = true
    statements.lock(keys, SessionLock(.update), in: transaction, until: deadline) { [self] result in
      switch result {
      case .failure(let problem):
        coordinator.rollBack(transaction)
        done(problem)
      case .success(let states):
        var changes: [(key: [UInt8], row: [UInt8]?)] = []
        for (key, state) in zip(keys, states) {
          let row = tickets.queue(key, row: state.row).row
          if row != state.row { changes.append((key, row)) }
        }
        commit(changes, in: transaction, until: deadline, then: done)
      }
    }
  }
}
