import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Executes one call of an SQL session.
///
/// It has no state of its own.
final class SessionCalls {
  typealias Completion = (Result<SessionResult, SessionFailure>) -> Void

  /// A session's transaction, and the timestamp at which it currently reads.
  final class Slot {
    fileprivate(set) var transaction: Transaction?
    fileprivate var snapshot = Timestamp.zero
  }

  /// The client's timeouts, and whether it still waits.
  struct Limits {
    let statement: Instant
    let lock: Instant
    let isWanted: () -> Bool
  }

  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let statements: StatementRunner

  /// The time for a call without a timeout. It covers a failover. A lock wait is renewed after it.
  private static let callTime = Nanoseconds.seconds(30)

  init(lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, statements: StatementRunner) {
    (self.lane, self.client, self.coordinator, self.statements) = (lane, client, coordinator, statements)
  }

  private var deadline: Instant { lane.now + Self.callTime }

  func execute(_ call: SessionCall, in slot: Slot?, _ limits: Limits, then done: @escaping Completion) {
    func finish(_ problem: Problem?) { done(problem.map { .failure(.problem($0)) } ?? .success(.done)) }
    switch call {
    case .begin(let isolation, let user):
      coordinator.begin(user: user, isolation, isReadOnly: false, until: min(deadline, limits.statement)) {
        [self] result in
        guard case .success(let transaction) = result else {
          return done(result.map { _ in .done }.mapError(SessionFailure.problem))
        }
        guard limits.isWanted() else { return coordinator.rollBack(transaction) }
        // The session's connection, and not a timeout, shows whether the client is still there.
        transaction.isBusy = true
        slot?.transaction = transaction
        slot?.snapshot = transaction.id.begin
        done(.success(.began(transaction.id.begin)))
      }
    case .getLatest(let keys): getLatest(keys, until: min(deadline, limits.statement), then: done)
    case .createTable(let description):
      var json: [UInt8] = []
      description.appendJSON(to: &json)
      changeTables(.createTable(body: json), allowing: .tableExists, until: deadline, then: finish)
    case .dropTable(let name): changeTables(.dropTable(name), allowing: .tableNotFound, until: deadline, then: finish)
    case .refreshDirectory: client.refreshCatalog(until: min(deadline, limits.statement), then: finish)
    default:
      guard let slot, let transaction = slot.transaction else { return finish(.expired("has ended")) }
      if let problem = Self.problem(after: transaction.end) ?? coordinator.abortIfOverMemory(transaction) {
        return finish(problem)
      }
      execute(call, slot, transaction, limits) { [self] result in
        if case .failure(.problem(let problem)) = result, problem.endsTransaction {
          coordinator.abort(transaction, because: problem)
        }
        coordinator.recount(transaction)
        if case .commit = call { return done(result) }
        if let problem = Self.problem(after: transaction.end) { finish(problem) } else { done(result) }
      }
    }
  }

  /// Returns nil for a transaction that is active or has committed.
  private static func problem(after end: TransactionEnd?) -> Problem? {
    switch end {
    case nil, .committed: nil
    case .aborted(let problem): problem.retry == .unknown ? problem.asRollback : problem
    case .rolledBack: .expired("was rolled back through the HTTP API")
    case .inDoubt, .notExecuted: .commitInDoubt
    }
  }

  private func execute(
    _ call: SessionCall, _ slot: Slot, _ transaction: Transaction, _ limits: Limits, then done: @escaping Completion
  ) {
    func finish(_ problem: Problem?) { done(problem.map { .failure(.problem($0)) } ?? .success(.done)) }
    /// Completes a read. The shards discard the intents of a coordinator that seems lost, and the read may have missed them.
    func deliver(_ result: Result<SessionResult, SessionFailure>) {
      guard case .success = result, let anchor = transaction.anchor else { return done(result) }
      let request = transaction.request(.checkActive(anchor))
      client.send(request, until: deadline) {
        $0 == .success(.done) ? done(result) : finish(self.client.problem($0, for: request))
      }
    }
    let readDeadline = min(deadline, limits.statement)
    switch call {
    case .takeSnapshot:
      client.takeTimestamp(until: readDeadline) { result in
        if case .success(let timestamp) = result, limits.isWanted() { slot.snapshot = timestamp }
        done(result.map { _ in .done }.mapError(SessionFailure.problem))
      }
    case .expect(let key, let row, let locks):
      let check: Completion = { result in
        guard case .success(.rows(let rows)) = result else { return done(result) }
        done(rows == [row] ? .success(.done) : .failure(.mismatch))
      }
      guard !locks else { return lock([key], SessionLock(.share), in: transaction, limits, then: check) }
      statements.get([key], at: slot.snapshot, isTracked: false, in: transaction, until: readDeadline) {
        check(Self.rows($0))
      }
    case .get(let keys):
      statements.get(keys, at: slot.snapshot, isTracked: transaction.tracksReads, in: transaction, until: readDeadline)
      { deliver(Self.rows($0)) }
    case .lock(let keys, let request): lock(keys, request, in: transaction, limits, then: deliver)
    case .scan(let range, let limit, let validation):
      let isTracked = validation == .always || validation == .ifSerializable && transaction.tracksReads
      statements.scan(
        range, limit: limit, at: slot.snapshot, isTracked: isTracked, in: transaction, until: readDeadline
      ) {
        deliver($0.map { .page($0.rows, rest: $0.rest) }.mapError(SessionFailure.problem))
      }
    case .write(let changes):
      if let problem = statements.buffer(changes, in: transaction) { return finish(problem) }
      coordinator.relieveMemory(transaction, until: deadline, then: finish)
    case .savepoint(let name): finish(coordinator.addSavepoint(name, to: transaction))
    case .rollBackTo(let name): finish(coordinator.rollBack(transaction, toSavepoint: name))
    case .release(let name): finish(coordinator.release(savepoint: name, of: transaction))
    case .commit: coordinator.commit(transaction, until: deadline) { finish(Self.problem(after: $0)) }
    case .begin, .getLatest, .createTable, .dropTable, .refreshDirectory:
      preconditionFailure("these calls need no transaction")
    }
  }

  private static func rows(_ result: Result<[RowState], Problem>) -> Result<SessionResult, SessionFailure> {
    result.map { .rows($0.map(\.row)) }.mapError(SessionFailure.problem)
  }

  private func lock(
    _ keys: [[UInt8]], _ request: SessionLock, in transaction: Transaction, _ limits: Limits,
    then done: @escaping Completion
  ) {
    statements.lock(keys, request, in: transaction, until: min(deadline, limits.statement, limits.lock)) {
      [self] result in
      guard case .failure(let problem) = result else { return done(Self.rows(result)) }
      let isLate = problem.code == .deadlineExceeded
      if problem == .rowLocked || isLate && lane.now >= limits.lock { return done(.failure(.locked)) }
      guard isLate, lane.now < limits.statement, limits.isWanted(), transaction.end == nil else {
        return done(Self.rows(result))
      }
      lock(keys, request, in: transaction, limits, then: done)
    }
  }

  private func getLatest(_ keys: [[UInt8]], until deadline: Instant, then done: @escaping Completion) {
    var rows = [[UInt8]?](repeating: nil, count: keys.count)
    // No transaction has this id, so the read sees no intents.
    let reader = TransactionID(begin: .zero, coordinator: lane.settings.me.node, user: "")
    client.forEach(Array(keys.indices)) { [self] position, next in
      let request = ShardRequest(reader, .get([keys[position]], at: nil))
      client.send(request, until: deadline) { [self] result in
        guard case .success(.rows(let states, _)) = result else { return next(client.problem(result, for: request)) }
        rows[position] = states.first?.row
        next(nil)
      }
    } then: {
      done($0.map { .failure(.problem($0)) } ?? .success(.rows(rows)))
    }
  }

  /// Repeats an operation whose outcome is unknown, which is safe because its repetition fails with `allowed`.
  private func changeTables(
    _ operation: Operation, allowing allowed: ErrorCode, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    client.call(operation, until: deadline) { [self] reply in
      guard let problem = reply.problem, problem.code != allowed else {
        return client.refreshCatalog(until: self.deadline, then: done)
      }
      guard problem.retry == .unknown, lane.now + .milliseconds(50) < deadline else {
        return done(problem.retry == .unknown ? .noQuorum : problem)
      }
      lane.tasks.at(lane.now + .milliseconds(50)) {
        self.changeTables(operation, allowing: allowed, until: deadline, then: done)
      }
    }
  }
}
