import FSRing

/// One run of a transaction, from its begin to its commit or rollback.
///
/// **Invariants.** Requests are sent one at a time, in the order of the calls. After the first failure that leaves the
/// transaction's state uncertain or ended, only a rollback is sent, so a statement with an unknown outcome is never
/// committed.
final class TransactionSession: @unchecked Sendable {
  let id: String
  let store: FileStore

  private let lock = SystemLock()
  // Protected by `lock`.
  /// The node that last served a request. It is the coordinator, unless the client failed to reach that node.
  private var endpoint: Int
  /// The reason why the transaction cannot continue.
  private var failure: FileStoreError?
  /// Fulfilled when the most recent call has ended.
  private var lastCall: Promise<Void>?
  private var savepoints = 0

  /// The pause before a commit that the node could not start is sent again.
  private static let commitPause = Duration.milliseconds(250)

  private struct Began: Decodable { var id: String }
  private struct Status: Decodable { var state: String }

  private init(id: String, store: FileStore, endpoint: Int) {
    self.id = id
    self.store = store
    self.endpoint = endpoint
  }

  static func begin(
    _ store: FileStore, _ level: FileStore.Isolation, isReadOnly: Bool
  ) async throws(FileStoreError) -> TransactionSession {
    let body = Array(#"{"isolation":"\#(level.rawValue)","read_only":\#(isReadOnly)}"#.utf8)
    // Safe to retry: a duplicate holds no locks, and expires.
    let request = ClientRequest(.post, "/v1/transactions", body: body, isSafeToRetry: true)
    let response: ClientResponse
    do throws(FileStoreError) { response = try await store.send("begin", request) } catch { throw error.uncommitted }
    let id = try RowCoding.decode(Began.self, response.body).id
    return TransactionSession(id: id, store: store, endpoint: response.endpoint)
  }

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
    var request = request
    request.headers.append(Header("fs-transaction", id))
    return try await call(operation, request, timeout: timeout)
  }

  private func call(
    _ operation: String, _ request: ClientRequest, timeout: Duration? = nil
  ) async throws(FileStoreError) -> ClientResponse {
    let turn = try await takeTurn()
    defer { turn.fulfil(()) }
    do throws(FileStoreError) { return try await send(operation, request, timeout: timeout) } catch {
      if case .aborted = error { throw fail(error) }
      if error.problem?.isFromStandby == true { throw fail(error) }
      throw error.mayHaveExecuted ? fail(error.uncommitted) : error
    }
  }

  // MARK: - Savepoints

  /// Sets a savepoint and returns its name.
  func addSavepoint() async throws(FileStoreError) -> String {
    let number: Int = lock.withLock {
      savepoints += 1
      return savepoints
    }
    _ = try await call("savepoint", ClientRequest(.put, "\(path)/savepoints/s\(number)"))
    return "s\(number)"
  }

  /// Releases a savepoint, after undoing the writes since then if `rollingBack` is true. A failure ends the transaction,
  /// because the caller would otherwise commit writes that it believes to be undone.
  func release(savepoint name: String, rollingBack: Bool) async throws(FileStoreError) {
    do throws(FileStoreError) {
      if rollingBack {
        _ = try await call("rollbackToSavepoint", ClientRequest(.post, "\(path)/savepoints/\(name)/rollback"))
      }
      _ = try await call("releaseSavepoint", ClientRequest(.delete, "\(path)/savepoints/\(name)"))
    } catch { throw fail(error) }
  }

  // MARK: - Ending

  /// Commits the transaction. Once the commit has started, cancellation does not interrupt it, so that the caller learns
  /// the outcome.
  func commit() async throws(FileStoreError) {
    let turn = try await takeTurn()
    defer { turn.fulfil(()) }
    guard !Task.isCancelled else { throw fail(.cancelled) }
    let task = Task { await self.commitUntilDecided() }
    if let error = await task.value { throw fail(error) }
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
    let request = ClientRequest(.post, path + "/rollback", isSafeToRetry: true)
    let task = Task { _ = try? await self.send("rollback", request, timeout: self.store.configuration.attemptTimeout) }
    await task.value
  }

  // MARK: - Requests

  private var path: String { "/v1/transactions/" + id.percentEncoded }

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
    request.coordinator = lock.withLock { endpoint }
    let response: ClientResponse
    do throws(FileStoreError) { response = try await store.send(operation, request, timeout: timeout) } catch {
      guard case .rejected(let problem) = error, problem.endsTransaction else { throw error }
      throw FileStoreError.aborted(problem)
    }
    lock.withLock { endpoint = response.endpoint }
    return response
  }
}

extension FileStoreError {
  /// The error for a transaction that certainly does not commit, so that no outcome within it is unknown.
  fileprivate var uncommitted: FileStoreError {
    guard case .outcomeUnknown(let reason) = self else { return self }
    return Task.isCancelled ? .cancelled : .unavailable("the transaction was not committed: \(reason)")
  }
}
