/// A client for a FileStore cluster. Create one and share it among all tasks.
///
///     let store = try await FileStore(.fromEnvironment())
///     let people = store.table("people", of: Person.self)
///     try await people.put("ada", Person(name: "ada", born: 1815), if: .absent)
///     for try await person in people.scan(prefix: "a") { … }
///
/// **How it works.** A dedicated thread holds one HTTP/2 connection to each node in use. It uses io_uring, or epoll
/// where io_uring is unavailable. A call goes to its shard's leader, or through another node while the leader is
/// unreachable. Retryable failures are retried until the call times out. The calling task encodes and decodes the rows.
///
/// **Invariants.** Reads are linearizable. A row write takes effect at most once, however often it is sent. A call that
/// throws has had no effect and never will, unless the error is ``FileStoreError/outcomeUnknown(_:)``. Cancelling a
/// task ends its call immediately, except that a transaction waits for its commit or rollback.
///
/// **Limitations.** The client does not support follower reads or administration. A new token requires a new client.
public final class FileStore: Sendable {
  public let configuration: Configuration
  private let thread: ClientThread

  /// Creates a client and reads the files named in the configuration. Connections are opened on demand.
  public init(_ configuration: Configuration) async throws(FileStoreError) {
    self.configuration = configuration
    thread = try await ClientThread.start(configuration.followingConfiguration)
  }

  deinit { thread.stop() }

  /// Ends open calls as if they were cancelled, and waits for the connections to close. A client also closes when it is
  /// deinitialized.
  public func close() async {
    thread.stop()
    await thread.ended.value()
  }

  /// Returns a typed handle to a table, without contacting the cluster.
  public func table<Row>(_ name: String, of type: Row.Type = Row.self) -> Table<Row> {
    Table(store: self, name: name, timeout: configuration.timeout)
  }

  func ranges(of table: String) async -> KeyRanges { await thread.ranges(of: table) }

  /// Sends a request on behalf of any public call, and throws unless the response is a success. `operation` labels the
  /// metrics.
  package func send(
    _ operation: String, _ request: ClientRequest, timeout: Duration? = nil
  ) async throws(FileStoreError) -> ClientResponse {
    // The HTTP/2 layer would not send such a long path, and the node would appear unreachable.
    guard request.path.utf8.count <= 48 << 10 else { throw .coding("the key exceeds the limit of 4 KiB") }
    var sent = request
    sent.timeoutMilliseconds = (timeout ?? configuration.timeout).clampedMilliseconds
    sent.attemptMilliseconds = configuration.attemptTimeout.clampedMilliseconds
    if !configuration.routesToLeaders || request.coordinator != nil { sent.table = nil }
    if let parent = configuration.traceparent?(), parent.utf8.allSatisfy("0123456789abcdef-".utf8.contains) {
      sent.headers.append(Header("traceparent", parent))
    }
    let begun = ContinuousClock.now
    let outcome = await thread.perform(sent)
    let result = outcome.result.flatMap { FileStoreError($0, to: request).map(Result.failure) ?? .success($0) }
    if let observe = configuration.onCall {
      var metrics = outcome.metrics
      (metrics.operation, metrics.table, metrics.duration) = (operation, request.table, .now - begun)
      if case .failure(let error) = result { metrics.error = error }
      observe(metrics)
    }
    return try result.get()
  }
}
