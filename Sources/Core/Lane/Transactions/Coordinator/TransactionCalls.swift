import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Handles clients' calls about transactions. A call goes to its transaction's coordinator, or to the shards if the
/// coordinator is unreachable or no longer knows the transaction.
///
/// It has no state of its own.
package final class TransactionCalls {
  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let coordinator: TransactionCoordinator
  private let rows: TransactionRows
  private let sqlTables: SQLTableRequests
  private let statusSearch: StatusSearch
  private let monitor: TransactionMonitor

  init(
    lane: Lane, peerSet: PeerSet, router: RequestRouter, coordinator: TransactionCoordinator, rows: TransactionRows,
    sqlTables: SQLTableRequests, statusSearch: StatusSearch, monitor: TransactionMonitor
  ) {
    self.lane = lane
    self.peerSet = peerSet
    self.router = router
    self.coordinator = coordinator
    self.rows = rows
    self.sqlTables = sqlTables
    self.statusSearch = statusSearch
    self.monitor = monitor
  }

  package func handle(_ handle: RequestHandle, _ request: RoutedRequest, _ call: TransactionCall) {
    if case .on(let id, _) = call.action, case .client = request.origin, canForward(to: id.coordinator) {
      return router.forward(handle, request, to: id.coordinator)
    }
    router.setStage(.coordinating(mayTakeEffect: false), of: handle)
    switch call.action {
    case .list: router.finish(handle, Reply(outcome: .result, body: monitor.listJSON))
    case .begin(let isolation, let isReadOnly, let now):
      coordinator.beginInteractive(user: call.user, isolation, isReadOnly: isReadOnly, until: request.deadline) {
        [self] result in
        switch result {
        case .failure(let problem): router.finish(handle, Reply(problem))
        case .success(let transaction):
          if router.requests[handle] == nil { coordinator.rollBack(transaction) }
          router.finish(handle, began(transaction, at: now))
        }
      }
    case .beginWith(let operation, let lock, let isolation, let isReadOnly):
      coordinator.beginInteractive(user: call.user, isolation, isReadOnly: isReadOnly, until: request.deadline) {
        [self] result in
        switch result {
        case .failure(let problem): router.finish(handle, Reply(problem))
        case .success(let transaction): runFirst(operation, lock, in: transaction, handle, request)
        }
      }
    case .on(let id, let step):
      guard id.belongs(to: call.user), coordinator.transaction(id)?.user ?? call.user == call.user else {
        let exists = coordinator.transaction(id) != nil || coordinator.end(of: id) != nil
        let problem =
          exists
          ? Problem(.forbidden, "The transaction belongs to another user.")
          : Problem(.transactionNotFound, "You have no transaction with this ID. POST /v1/transactions begins one.")
        return router.finish(handle, Reply(problem))
      }
      if let transaction = coordinator.transaction(id) {
        return run(step, commits: call.commitsAfterStatement, in: transaction, handle, request)
      }
      if let end = coordinator.end(of: id) { return router.finish(handle, reply(to: step, after: end)) }
      handleWithoutCoordinator(step, id, handle, until: request.deadline)
    }
  }

  /// A node that was removed from the cluster may still be running, but rejects all calls.
  private func canForward(to node: NodeID) -> Bool {
    node != lane.settings.me.node && peerSet.isHeard(node) && lane.system.raft.configuration.membership(of: node) != nil
  }

  private func began(_ transaction: Transaction, at now: DateTime) -> Reply {
    var expires: [UInt8] = []
    let lifetime = min(lane.settings.transactions.idleTimeout, lane.settings.transactions.timeout)
    DateTime(microseconds: now.microseconds + Int64(lifetime.rawValue / 1000)).appendText(to: &expires)
    var json = JSONObjectWriter()
    json.add("id", transaction.id.description)
    json.add("expires", String(decoding: expires, as: UTF8.self))
    var reply = Reply(outcome: .created, body: json.finish())
    reply.resource = .transaction(transaction.id)
    return reply
  }

  // MARK: - Active transactions

  /// Runs the statement that has begun a transaction. The transaction stays open only if the reply can name it, and the client has
  /// no reason to send the call again.
  private func runFirst(
    _ operation: Operation, _ lock: LockMode?, in transaction: Transaction, _ handle: RequestHandle,
    _ request: RoutedRequest
  ) {
    guard router.requests[handle] != nil else { return coordinator.rollBack(transaction) }
    execute(operation, lock, in: transaction, handle, request) { [self] result in
      var reply = result
      if transaction.end == nil, router.requests[handle] != nil, reply.problem?.retry ?? .never == .never {
        reply.transactionChange = .began(transaction.id)
      } else {
        coordinator.rollBack(transaction)
      }
      router.finish(handle, reply)
    }
  }

  /// Commits a transaction whose last statement has succeeded. That statement's reply stands for both.
  private func commit(_ transaction: Transaction, after last: Reply, _ handle: RequestHandle, until deadline: Instant) {
    router.setStage(.coordinating(mayTakeEffect: true), of: handle)
    coordinator.commit(transaction, until: deadline) { [self] end in
      guard case .committed(let timestamp) = end else { return router.finish(handle, reply(to: .commit, after: end)) }
      var reply = last
      reply.transactionChange = .committed(timestamp)
      router.finish(handle, reply)
    }
  }

  private func run(
    _ step: TransactionCall.Step, commits: Bool, in transaction: Transaction, _ handle: RequestHandle,
    _ request: RoutedRequest
  ) {
    func finish(_ problem: Problem?) { router.finish(handle, problem.map(Reply.init) ?? Reply(outcome: .done)) }
    if step == .status { return router.finish(handle, Self.state("active")) }
    transaction.usedAt = lane.now
    switch step {
    case .commit where !transaction.isBusy, .rollback where transaction.isCommitting:
      router.setStage(.coordinating(mayTakeEffect: true), of: handle)
      coordinator.commit(transaction, until: request.deadline) {
        self.router.finish(handle, self.reply(to: step, after: $0))
      }
    case .rollback:
      coordinator.rollBack(transaction)
      router.finish(handle, reply(to: step, after: .rolledBack))
    case _ where transaction.isBusy || transaction.isCommitting:
      finish(Problem(.transactionBusy, "A transaction runs one request at a time. Wait for the other one, then retry."))
    case .execute(let operation, let lock):
      execute(operation, lock, in: transaction, handle, request) { [self] reply in
        // A request that has ended may have reported to its client that nothing was executed.
        guard commits, reply.problem == nil, router.requests[handle] != nil else { return router.finish(handle, reply) }
        commit(transaction, after: reply, handle, until: request.deadline)
      }
    case .savepoint(let name): finish(coordinator.addSavepoint(name, to: transaction))
    case .rollBackTo(let name): finish(coordinator.rollBack(transaction, toSavepoint: name))
    case .release(let name): finish(coordinator.release(savepoint: name, of: transaction))
    case .commit, .status: preconditionFailure("these steps are handled above")
    }
  }

  /// `done` gets a reply without a problem only while the transaction is active.
  private func execute(
    _ operation: Operation, _ lock: LockMode?, in transaction: Transaction, _ handle: RequestHandle,
    _ request: RoutedRequest, then done: @escaping (Reply) -> Void
  ) {
    guard !transaction.isReadOnly || !operation.isWrite && lock == nil else {
      let text = "A read-only transaction cannot write or lock rows. Begin one without `read_only`."
      return done(Reply(Problem(.readOnlyTransaction, text)))
    }
    if let problem = coordinator.abortIfOverMemory(transaction) { return done(Reply(problem)) }
    transaction.isBusy = true
    let call = TransactionRows.Call(
      transaction: transaction, operation: operation, lock: lock, handle: handle, deadline: request.deadline,
      responseBytesMax: request.responseBytesMax)
    func finish(_ reply: Reply) {
      (transaction.isBusy, transaction.usedAt) = (false, lane.now)
      if let problem = reply.problem, problem.endsTransaction { coordinator.abort(transaction, because: problem) }
      coordinator.recount(transaction)
      done(transaction.end.map { self.reply(to: .execute(operation, lock: lock), after: $0) } ?? reply)
    }
    func runInSQL(wasRejected: Bool = false) {
      let joined = SQLTableRequest.Transaction(id: transaction.id, isolation: transaction.isolation, lock: lock)
      sqlTables.run(operation, of: handle, request, in: joined, wasRejected: wasRejected) { [self] reply in
        // A session that has trapped may have written a row without its index entries.
        if let problem = reply.problem, problem.code == .internalError {
          coordinator.abort(transaction, because: problem)
        }
        finish(reply)
      }
    }
    let scope = request.operation.scope
    guard !sqlTables.concernsSQL(operation.scoped(scope)) else { return runInSQL() }
    // The node's own write would pass the fence together with the session's.
    if !transaction.passedFences.isEmpty, operation.isWrite, scope != .storage { return runInSQL() }
    transaction.obeysFences = scope != .storage && lane.catalog.clusterVersion >= .third
    rows.run(call) { [self] reply in
      transaction.obeysFences = false
      scope == nil && transaction.end == nil && sqlTables.mayConcernSQL(reply, to: operation)
        ? runInSQL(wasRejected: true) : finish(reply)
    }
  }

  // MARK: - Ended transactions

  private static func state(_ name: String, at timestamp: Timestamp? = nil) -> Reply {
    var json = JSONObjectWriter()
    json.add("state", name)
    if let timestamp { json.add("timestamp", timestamp.description) }
    return Reply(outcome: .result, body: json.finish())
  }

  private func reply(to step: TransactionCall.Step, after end: TransactionEnd) -> Reply {
    switch (end, step) {
    case (.committed(let timestamp), .commit), (.committed(let timestamp), .status):
      Self.state("committed", at: timestamp)
    case (.committed, _): Reply(Problem(.transactionFinished, "The transaction has committed. Begin a new one."))
    case (.inDoubt, _), (.notExecuted, _): Reply(.commitInDoubt)
    case (_, .rollback), (_, .status): Self.state("aborted")
    case (.rolledBack, _): Reply(Problem(.transactionFinished, "The transaction was rolled back. Begin a new one."))
    case (.aborted(let problem), _): Reply(problem.asRollback)
    }
  }

  private func handleWithoutCoordinator(
    _ step: TransactionCall.Step, _ id: TransactionID, _ handle: RequestHandle, until deadline: Instant
  ) {
    guard step == .commit || step == .rollback || step == .status else {
      let why =
        id.coordinator == lane.settings.me.node
        ? "It has ended, or this node has restarted." : "Its coordinator, \(id.coordinator), is unreachable."
      return router.finish(
        handle, Reply(Problem(.transactionNotFound, "The transaction cannot be continued. \(why) Begin a new one.")))
    }
    router.setStage(.coordinating(mayTakeEffect: step == .commit), of: handle)
    statusSearch.find(id, until: deadline) { [self] result in
      let end: TransactionEnd
      switch result {
      case .success(.committed(let timestamp, _)): end = .committed(timestamp)
      case .success(.aborted): end = .aborted(.expired("had not committed when its coordinator lost it"))
      case .success(.forgotten):
        let text =
          "No shard has a record of the transaction. It never existed, ended long ago, ran in another datacenter, "
          + "or a table was dropped since it began."
        return router.finish(handle, Reply(Problem(.transactionNotFound, text, retry: .unknown)))
      case .failure(let problem): return router.finish(handle, Reply(step == .commit ? .commitInDoubt : problem))
      }
      router.finish(handle, reply(to: step, after: end))
    }
  }
}
