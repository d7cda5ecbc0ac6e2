// Interactive transactions across tables and shards.

extension FileStore {
  /// An isolation level. Each forbids the anomalies that PostgreSQL's level of the same name forbids.
  public enum Isolation: String, Sendable {
    /// Each call sees the rows that were committed before it started.
    case readCommitted = "read-committed"
    /// All calls see one snapshot. Writing a row that has changed since then aborts the transaction.
    case repeatableRead = "repeatable-read"
    /// Transactions behave as if they ran one at a time, in an order that agrees with real time.
    case serializable
  }

  /// The lock that a read takes on its rows. The transaction holds it until it ends.
  public enum LockMode: String, Sendable {
    /// Excludes writers. Several transactions can hold it.
    case share
    /// Excludes writers and all other locks.
    case update
  }

  /// A running transaction. It is valid only inside the closure that receives it. Concurrent calls run one at a time.
  public struct Transaction: Sendable {
    let session: TransactionSession

    /// The ID under which errors and `fscluster transactions` name the transaction. It is empty until the first call
    /// has begun the transaction.
    public var id: String { session.id ?? "" }

    /// Returns a typed handle to a table, whose calls take part in this transaction.
    public func table<Row>(_ name: String, of type: Row.Type = Row.self) -> FileStore.TransactionTable<Row> {
      var base = session.store.table(name, of: type)
      base.session = session
      return FileStore.TransactionTable(base: base)
    }

    /// Runs `body` under a savepoint. If `body` throws, its writes are undone, its locks are released, and the error is
    /// rethrown. The transaction can then continue, unless the error has ended it. Savepoints can be nested.
    @discardableResult
    public func savepoint<Value>(_ body: () async throws -> Value) async throws -> Value {
      let name = try await session.addSavepoint()
      let value: Value
      do { value = try await body() } catch {
        try await session.release(savepoint: name, rollingBack: true)
        throw error
      }
      try await session.release(savepoint: name, rollingBack: false)
      return value
    }
  }

  /// Runs `body` in a transaction, and commits it when `body` returns. If `body` throws or the task is cancelled, the
  /// transaction is rolled back. It begins with the first call in `body`, and a write with `commit` commits it early.
  ///
  /// **`body` may run several times**, so it must have no effects outside the transaction. It runs again, after a random
  /// pause, if a conflict, a deadlock or a failure has ended the transaction and it has certainly not committed. This
  /// also happens if `body` catches that error.
  ///
  /// - Parameter retryFor: No further run starts after this time. The default is the configured timeout, and zero
  ///   allows one run.
  /// - Returns: The result of the run that committed.
  /// - Throws: The error of the last run, which is that of `body` or a ``FileStoreError``. The transaction has had no
  ///   effect, unless the error is ``FileStoreError/outcomeUnknown(_:)``: the outcome of its commit could not be
  ///   determined before the configured timeout.
  @discardableResult
  public func transaction<Value>(
    isolation level: Isolation = .serializable, readOnly: Bool = false, retryFor: Duration? = nil,
    _ body: (Transaction) async throws -> Value
  ) async throws -> Value {
    let deadline = ContinuousClock.now + (retryFor ?? configuration.timeout)
    var pauseMax = Duration.milliseconds(4)
    while true {
      let session = TransactionSession(self, level, isReadOnly: readOnly)
      let pause = pauseMax * Double.random(in: 0.5...1)
      do {
        let value = try await body(Transaction(session: session))
        try await session.commit()
        return value
      } catch {
        await session.rollBack()
        guard session.canRunAgain, ContinuousClock.now + pause < deadline else { throw error }
      }
      do { try await Task.sleep(for: pause) } catch { throw FileStoreError.cancelled }
      pauseMax = min(pauseMax * 2, .seconds(1))
    }
  }
}
