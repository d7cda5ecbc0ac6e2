// Locks and elections, which are rows under a lease (Docs/API/Leases.md).

extension FileStore {
  /// Increases with each holder of a lock. A resource that rejects any token below the highest that it has seen is safe from a
  /// former holder that does not know of its loss yet.
  public struct FencingToken: Hashable, Comparable, Sendable {
    /// Increases when a standby becomes the primary.
    public let epoch: UInt64
    /// The etag of the lock's row.
    public let etag: UInt64

    public static func < (a: Self, b: Self) -> Bool { (a.epoch, a.etag) < (b.epoch, b.etag) }
  }

  /// A named lock. Its holder is also the leader of an election, and publishes a value such as its address.
  public struct Lock: Sendable {
    /// A row of the table of locks, without its key.
    package struct Row: Codable, Sendable {
      var lease: String
      var value: String

      package init(lease: UInt64, value: String) {
        self.lease = String(lease)
        self.value = value
      }
    }

    package static let defaultTable = "locks"

    /// The body of the request that creates a table of locks.
    package static func description(ofTable name: String) throws(FileStoreError) -> [UInt8] {
      let columns = ["name", "lease", "value"].map { Column($0, .text) }
      return try Schema(name, columns: columns, primaryKey: ["name"]).body(statingReplicas: false)
    }

    public let name: String
    fileprivate let table: Table<Row>
  }

  /// Returns a lock without contacting the cluster. Its first acquisition creates the table if necessary.
  public func lock(_ name: String, table: String = "locks") -> Lock { Lock(name: name, table: self.table(table)) }
}

extension FileStore.Lock {
  /// Waits for the lock, and runs `body` while holding it. Waiters are not served in order. Cancel the task to stop waiting.
  ///
  ///     try await store.lock("scheduler").whileHeld(value: address) { token in try await schedule(token) }
  ///
  /// If the lock's lease is lost, `body` is cancelled, and the call throws ``FileStore/LeaseLost``.
  ///
  /// - Parameters:
  ///   - value: What ``holder()`` and ``observe(_:)`` report meanwhile.
  ///   - timeToLive: How long the lock outlasts a holder that has failed.
  public func whileHeld<Value: Sendable>(
    value: String = "", timeToLive: Duration = .seconds(10),
    _ body: @escaping @Sendable (FileStore.FencingToken) async throws -> Value
  ) async throws -> Value {
    while true {
      let result: Value? = try await table.store.withLease(for: timeToLive) { lease -> Value? in
        guard let token = try await acquire(under: lease, value: value) else { return nil }
        return .some(try await body(token))
      }
      if let result { return result }
      do { try await observe { $0 != nil } } catch FileStoreError.unavailable {
        // The watch was interrupted before its first checkpoint. If the cluster is down, the next grant reports that.
      }
    }
  }

  /// Returns the value of the present holder, or nil if the lock is free.
  public func holder() async throws(FileStoreError) -> String? {
    do { return try await table.get(name)?.row.value } catch {
      guard error.problem?.code == "table-not-found" else { throw error }
      return nil
    }
  }

  /// Calls `body` with the value of the present holder and then of each later one, and with nil whenever the lock is free, until it
  /// returns false. Throws `table-not-found` before the first acquisition in the table.
  public func observe(_ body: (String?) async throws -> Bool) async throws {
    var hasReported = false
    for try await event in table.watch(name, from: .snapshot) {
      let holder: String?
      switch event {
      case .row(let change): holder = try change.after(as: Row.self)?.value
      case .checkpoint where !hasReported: holder = nil
      default: continue
      }
      hasReported = true
      guard try await body(holder) else { return }
    }
  }

  /// Returns nil if another client holds the lock.
  private func acquire(under lease: FileStore.Lease, value: String) async throws -> FileStore.FencingToken? {
    let leased = table.attaching(to: lease.id)
    var condition = FileStore.Condition.absent
    var mayCreateTable = true
    while true {
      let epoch = lease.epoch
      let version: FileStore.Version
      do throws(FileStoreError) {
        version = try await leased.put(name, Row(lease: lease.id, value: value), if: condition)
      } catch {
        if case .conditionFailed = error { return nil }
        guard error.problem?.code == "table-not-found", mayCreateTable else { throw error }
        mayCreateTable = false
        try await createTable()
        continue
      }
      // The etag belongs to this epoch only if the epoch has been the same before and after the write.
      try await lease.renew()
      guard let etag = UInt64(version.etag.dropFirst().dropLast()) else { throw FileStoreError.coding("invalid etag") }
      if lease.epoch == epoch { return FileStore.FencingToken(epoch: epoch, etag: etag) }
      condition = .version(version)
    }
  }

  private func createTable() async throws(FileStoreError) {
    let request = ClientRequest(
      .post, "/v1/tables", body: try Self.description(ofTable: table.name), isSafeToRetry: true)
    do { _ = try await table.store.send("createTable", request) } catch {
      guard error.problem?.code == "table-exists" || error.mayHaveExecuted else { throw error }
    }
  }
}
