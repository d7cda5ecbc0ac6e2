import FSRing

/// One run of a transaction, from its begin to its commit or rollback.
///
/// **Invariants.** Requests are sent one at a time, in the order of the calls. After the first failure that leaves the
/// transaction's state uncertain or ended, only a rollback is sent, so a statement with an unknown outcome is never
/// committed.
///
/// The first call begins the transaction. It does so in the same request only if it takes no lock: if its response were lost,
/// nobody could release that lock before the idle timeout.
final class TransactionSession: @unchecked Sendable {
  let store: FileStore
  private let level: FileStore.Isolation
  private let isReadOnly: Bool

  private let lock = SystemLock()
  // Protected by `lock`.
  /// Nil until the first call. Its node is the one that last served a request, which is the coordinator unless the client
  /// failed to reach that.
  private var begun: BegunTransaction?
  private var hasCommitted = false
  /// The reason why the transaction cannot continue.
  private var failure: FileStoreError?
  /// Fulfilled when the most recent call has ended.
  private var lastCall: Promise<Void>?
  private var savepoints = 0

  /// The pause before a commit that the node could not start is sent again.
  private static let commitPause = Duration.milliseconds(250)

  private struct Began: Decodable { var id: String }
  private struct Status: Decodable { var state: String }

  init(_ store: FileStore, _ level: FileStore.Isolation, isReadOnly: Bool) {
    self.store = store
    self.level = level
    self.isReadOnly = isReadOnly
  }

  /// Nil until the transaction has begun.
  var id: String? { lock.withLock { begun?.id } }

  /// Whether the transaction has certainly not committed, for a reason that a new one may avoid.
  var canRunAgain: Bool {
    switch lock.withLock({ failure }) {
    case .aborted?, .unavailable?: true
    case .rejected(let problem)?: problem.isFromStandby && store.configuration.otherDatacenter != nil
    default: false
    }
  }

  // MARK: - Statements

  /// Sends a row call as part of the transaction.
  func execute(
    _ operation: String, _ request: ClientRequest, timeout: Duration
  ) async throws(FileStoreError) -> ClientResponse {
    try await call { () async throws(FileStoreError) -> ClientResponse in
      let takesLocks = !request.isRead || request.headers.contains { $0.name.description == "fs-lock" }
      if id == nil, !takesLocks { return try await begin(with: request, operation, timeout: timeout) }
      return try await send(operation, request.joining(try await begin()), timeout: timeout)
    }
  }

  /// Sends a write, and commits the transaction if it succeeds.
  func executeLast(_ operation: String, _ request: ClientRequest, timeout: Duration) async throws(FileStoreError) {
    try await call { () async throws(FileStoreError) -> Void in
      let id = try await begin()
      try await commit(with: request.joining(id + "; commit"), operation, timeout: timeout)
    }
  }

  /// Waits for the earlier calls, and ends the transaction if an error of `body` has ended it or left it uncertain.
  private func call<Value>(_ body: () async throws(FileStoreError) -> Value) async throws(FileStoreError) -> Value {
    let turn = try await takeTurn()
    defer { turn.fulfil(()) }
    do throws(FileStoreError) { return try await body() } catch {
      if case .aborted = error { throw fail(error) }
      if error.problem?.isFromStandby == true { throw fail(error) }
      throw error.mayHaveExecuted ? fail(error.uncommitted) : error
    }
  }

  // MARK: - Beginning

  /// Begins the transaction with a request of its own, unless it has begun. Returns its ID.
  private func begin() async throws(FileStoreError) -> String {
    if let id { return id }
    let body = Array(#"{"isolation":"\#(level.rawValue)","read_only":\#(isReadOnly)}"#.utf8)
    // Safe to retry: a duplicate holds no locks, and expires.
    let request = ClientRequest(.post, "/v1/transactions", body: body, isSafeToRetry: true)
    let response: ClientResponse
    do throws(FileStoreError) { response = try await store.send("begin", request) } catch { throw error.uncommitted }
    let id = try RowCoding.decode(Began.self, response.body).id
    lock.withLock { begun = BegunTransaction(id: id, coordinator: response.endpoint) }
    return id
  }

  /// Sends a read that begins the transaction.
  private func begin(with read: ClientRequest, _ operation: String, timeout: Duration) async throws(FileStoreError)
    -> ClientResponse
  {
    let request = read.joining("begin; isolation=\(level.rawValue)" + (isReadOnly ? "; read-only" : ""))
    let response: ClientResponse
    do throws(FileStoreError) { response = try await send(operation, request, timeout: timeout) } catch {
      lock.withLock { begun = error.problem?.began }
      throw error
    }
    guard let began = response.began else { throw .coding("the response does not name the transaction") }
    lock.withLock { begun = began }
    return response
  }

  // MARK: - Savepoints

  /// Sets a savepoint and returns its name.
  func addSavepoint() async throws(FileStoreError) -> String {
    let number: Int = lock.withLock {
      savepoints += 1
      return savepoints
    }
    try await call { () async throws(FileStoreError) -> Void in
      _ = try await begin()
      _ = try await send("savepoint", ClientRequest(.put, "\(path)/savepoints/s\(number)"), timeout: nil)
    }
    return "s\(number)"
  }

  /// Releases a savepoint, after undoing the writes since then if `rollingBack` is true. A failure ends the transaction,
  /// because the caller would otherwise commit writes that it believes to be undone.
  func release(savepoint name: String, rollingBack: Bool) async throws(FileStoreError) {
    guard !lock.withLock({ hasCommitted }) else { return }
    let savepoint = "\(path)/savepoints/\(name)"
    do throws(FileStoreError) {
      try await call { () async throws(FileStoreError) -> Void in
        if rollingBack {
          _ = try await send("rollbackToSavepoint", ClientRequest(.post, savepoint + "/rollback"), timeout: nil)
        }
        _ = try await send("releaseSavepoint", ClientRequest(.delete, savepoint), timeout: nil)
      }
    } catch { throw fail(error) }
  }

  // MARK: - Ending

  /// Commits the transaction. Once the commit has started, cancellation does not interrupt it, so that the caller learns
  /// the outcome.
  func commit() async throws(FileStoreError) {
    guard !lock.withLock({ hasCommitted }) else { return }
    let turn = try await takeTurn()
    defer { turn.fulfil(()) }
    guard !Task.isCancelled else { throw fail(.cancelled) }
    if id != nil, let error = await Task(operation: { await self.commitUntilDecided() }).value { throw fail(error) }
    noteCommit()
  }

  /// Sends a write that commits the transaction. Cancellation does not interrupt it.
  private func commit(with write: ClientRequest, _ operation: String, timeout: Duration) async throws(FileStoreError) {
    guard !Task.isCancelled else { throw .cancelled }
    let task = Task { () -> FileStoreError? in
      do throws(FileStoreError) { _ = try await self.send(operation, write, timeout: timeout) } catch {
        return error.mayHaveExecuted ? await self.resolve(error) : error
      }
      return nil
    }
    if let error = await task.value { throw error }
    noteCommit()
  }

  /// Returns nil if a write with a commit has taken effect despite `doubt`. It may not be sent again, so a rollback makes the
  /// outcome final.
  private func resolve(_ doubt: FileStoreError) async -> FileStoreError? {
    do throws(FileStoreError) {
      _ = try await send("rollback", ClientRequest(.post, path + "/rollback", isSafeToRetry: true), timeout: nil)
      return fail(doubt.uncommitted)
    } catch { return error.problem?.code == "transaction-finished" ? nil : fail(doubt) }
  }

  private func noteCommit() {
    lock.withLock { hasCommitted = true }
    let problem = #"{"code":"transaction-finished","detail":"The transaction has committed. Begin a new one."}"#
    _ = fail(.rejected(ClientProblem(status: 409, body: Array(problem.utf8))))
  }

  /// Returns nil if the transaction has committed.
  private func commitUntilDecided() async -> FileStoreError? {
    let deadline = ContinuousClock.now + store.configuration.timeout
    var timeLeft: Duration { ContinuousClock.now.duration(to: deadline) }
    var request = ClientRequest(.post, path + "/commit", isSafeToRetry: true)
    // `retry: later` is also the response for a commit that was rolled back. Only the status tells the two apart.
    request.retriesLater = false
    var doubt: FileStoreError?
    while true {
      let cause: FileStoreError
      do throws(FileStoreError) {
        _ = try await send("commit", request, timeout: timeLeft)
        return nil
      } catch { cause = error }
      switch cause {
      case .aborted: return cause
      case .outcomeUnknown: doubt = cause
      case .unavailable: break
      default: return doubt ?? cause
      }
      let state = await fetchState(timeout: timeLeft)
      if state == "committed" { return nil }
      if state == "aborted" { return cause.uncommitted }
      guard state == "active", timeLeft > Self.commitPause else { return doubt ?? cause }
      try? await Task.sleep(for: Self.commitPause)
    }
  }

  /// Returns `active`, `committed` or `aborted`, or nil if the cluster cannot tell in time.
  private func fetchState(timeout: Duration) async -> String? {
    guard timeout > .zero else { return nil }
    do throws(FileStoreError) {
      let response = try await send("transactionStatus", ClientRequest(.get, path), timeout: timeout)
      return try RowCoding.decode(Status.self, response.body).state
    } catch { return nil }
  }

  /// Rolls the transaction back unless it has committed, even in a cancelled task. If no node responds in time, the
  /// coordinator's idle timeout releases the locks.
  func rollBack() async {
    if case .aborted? = lock.withLock({ failure }) { return }
    guard lock.withLock({ begun != nil && !hasCommitted }) else { return }
    let request = ClientRequest(.post, path + "/rollback", isSafeToRetry: true)
    let task = Task { _ = try? await self.send("rollback", request, timeout: self.store.configuration.attemptTimeout) }
    await task.value
  }

  // MARK: - Requests

  private var path: String { "/v1/transactions/" + (id ?? "").percentEncoded }

  /// Waits for the earlier calls. The caller fulfils the promise when its own call has ended. Throws if the transaction
  /// cannot continue.
  private func takeTurn() async throws(FileStoreError) -> Promise<Void> {
    let turn = Promise<Void>()
    let previous: Promise<Void>? = lock.withLock { exchange(&lastCall, with: turn) }
    if let previous { await previous.value() }
    guard let cause = lock.withLock({ failure }) else { return turn }
    turn.fulfil(())
    throw cause
  }

  /// Ends the transaction for all further calls, and returns the first reason for that.
  private func fail(_ error: FileStoreError) -> FileStoreError {
    lock.withLock {
      let first = failure ?? error
      failure = first
      return first
    }
  }

  private func send(
    _ operation: String, _ request: ClientRequest, timeout: Duration?
  ) async throws(FileStoreError) -> ClientResponse {
    var request = request
    request.coordinator = lock.withLock { begun?.coordinator }
    let response: ClientResponse
    do throws(FileStoreError) { response = try await store.send(operation, request, timeout: timeout) } catch {
      guard case .rejected(let problem) = error, problem.endsTransaction else { throw error }
      throw FileStoreError.aborted(problem)
    }
    lock.withLock { begun?.coordinator = response.endpoint }
    return response
  }
}

extension ClientRequest {
  fileprivate func joining(_ transaction: String) -> ClientRequest {
    var request = self
    request.headers.append(Header("fs-transaction", transaction))
    return request
  }
}

extension FileStoreError {
  /// The error for a transaction that certainly does not commit, so that no outcome within it is unknown.
  fileprivate var uncommitted: FileStoreError {
    guard case .outcomeUnknown(let reason) = self else { return self }
    return Task.isCancelled ? .cancelled : .unavailable("the transaction was not committed: \(reason)")
  }
}
