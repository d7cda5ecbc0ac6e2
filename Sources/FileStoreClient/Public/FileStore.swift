/// A FileStore cluster, for an application. Make one and share it among all tasks.
///
///     let store = try await FileStore(.fromEnvironment())
///     let people = store.table("people", of: Person.self)
///     try await people.put("ada", Person(name: "ada", born: 1815), if: .absent)
///     for try await person in people.scan(prefix: "a") { … }
///
/// **How it works.** A thread of its own holds one HTTP/2 connection to each node that is needed, by io_uring or, where that is
/// refused, by epoll. A call goes to the leader of its shard, or through another node while the leader cannot be reached, and is
/// repeated until its timeout as the answers allow. Rows are encoded and decoded by the calling task.
///
/// **Invariants.** Reads are linearizable. A write of rows takes effect at most once, however often it is sent. A call that throws
/// has changed nothing and will not, unless the error is ``FileStoreError/outcomeUnknown(_:)``. A call whose task is cancelled ends at
/// once.
///
/// **What it does not do.** Reads at followers; administration; a new token without a new client.
public final class FileStore: Sendable {
  public let configuration: Configuration
  private let thread: ClientThread

  /// Reads the files that the configuration names. Connections are opened when calls need them.
  public init(_ configuration: Configuration) async throws(FileStoreError) {
    self.configuration = configuration
    thread = try await ClientThread.start(configuration.ofClient)
  }

  deinit { thread.stop() }

  /// Ends open calls as cancellation would, and waits until the connections are closed. A client that is dropped closes by itself.
  public func close() async {
    thread.stop()
    await thread.ended.value()
  }

  /// The rows of a table as values of a type. Asks nothing of the cluster.
  public func table<Row>(_ name: String, of type: Row.Type = Row.self) -> Table<Row> {
    Table(store: self, name: name, timeout: configuration.timeout)
  }

  func ranges(of table: String) async -> KeyRanges { await thread.ranges(of: table) }

  /// The way of every call. Returns only an answer of success; `operation` is for metrics.
  package func send(
    _ operation: String, _ request: ClientRequest, timeout: Duration? = nil
  ) async throws(FileStoreError) -> ClientResponse {
    // HTTP/2 would not send it, which would look like a node that cannot be reached.
    guard request.path.utf8.count <= 48 << 10 else { throw .coding("a key has at most 4 KiB") }
    var sent = request
    sent.timeoutMilliseconds = (timeout ?? configuration.timeout).clampedMilliseconds
    sent.attemptMilliseconds = configuration.attemptTimeout.clampedMilliseconds
    if !configuration.routesToLeaders { sent.table = nil }
    let begun = ContinuousClock.now
    let answer = await thread.perform(sent)
    let result = answer.result.flatMap { FileStoreError($0, to: request).map(Result.failure) ?? .success($0) }
    if let observe = configuration.onCall {
      var metrics = answer.metrics
      (metrics.operation, metrics.table, metrics.duration) = (operation, request.table, .now - begun)
      if case .failure(let error) = result { metrics.error = error }
      observe(metrics)
    }
    return try result.get()
  }
}
