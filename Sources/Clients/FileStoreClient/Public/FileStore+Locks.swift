import Synchronization

// Locks and elections, which are rows under a lease (Docs/API/Leases.md).

extension FileStore {
  /// Increases with each holder of a lock. A resource that rejects any token below the highest that it has seen is safe from a
  /// former holder that does not know of its loss yet.
  public struct FencingToken: Hashable, Comparable, Sendable {
    /// Increases when a standby becomes the primary.
    public let epoch: UInt64
    /// The etag with which the holder has created the lock's row.
    public let etag: UInt64

    public static func < (a: Self, b: Self) -> Bool { (a.epoch, a.etag) < (b.epoch, b.etag) }
  }

  /// A named lock. Its holder is also the leader of an election, and publishes a value such as its address.
  public struct Lock: Sendable {
    /// A row of the table of locks, without its key.
    package struct Row: Codable, Equatable, Sendable {
      var lease: String
      var value: String

      package init(lease: UInt64, value: String) {
        self.lease = String(lease)
        self.value = value
      }
    }

    /// A row of the table of locks, with its key.
    package struct Entry: Codable, Sendable {
      package var name: String
      package var lease: String
      package var value: String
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
  /// One wait for the lock, under one lease.
  private final class Attempt: Sendable {
    let hasAcquired = Mutex(false)
  }

  /// Waits for the lock, and runs `body` while holding it. Waiters are served in their order of arrival. Cancel the task to
  /// stop waiting.
  ///
  ///     try await store.lock("scheduler").whileHeld(value: address) { token in try await schedule(token) }
  ///
  /// If the lock's lease is lost, or its row is deleted, `body` is cancelled, and the call throws ``FileStore/LeaseLost``.
  ///
  /// - Parameters:
  ///   - value: What ``holder()`` and ``observe(_:)`` report meanwhile.
  ///   - timeToLive: How long the lock outlasts a holder or a waiter that has failed.
  public func whileHeld<Value: Sendable>(
    value: String = "", timeToLive: Duration = .seconds(10),
    _ body: @escaping @Sendable (FileStore.FencingToken) async throws -> Value
  ) async throws -> Value {
    let queue = try LockQueue(of: name)
    while true {
      let attempt = Attempt()
      do {
        return try await table.store.withLease(for: timeToLive) { lease -> Value in
          let token = try await acquire(in: queue, under: lease, value: value)
          attempt.hasAcquired.withLock { $0 = true }
          return try await hold(under: lease) { try await body(token) }
        }
      } catch {
        // A waiter that has lost its lease has lost only its place in the queue.
        let isLost = error is FileStore.LeaseLost || (error as? FileStoreError)?.problem?.code == "lease-not-found"
        let wasWaiting = attempt.hasAcquired.withLock { !$0 }
        guard isLost, wasWaiting else { throw error }
      }
    }
  }

  /// Returns the value of the present holder, or nil if the lock is free.
  public func holder() async throws(FileStoreError) -> String? {
    try await read()?.row.value
  }

  /// Calls `body` with the value of the present holder and then of each later one, and with nil whenever the lock is free, until it
  /// returns false. Throws `table-not-found` before the first acquisition in the table.
  ///
  /// It continues when the table is moved or rewritten, but can miss a holder that has come and gone meanwhile.
  public func observe(_ body: (String?) async throws -> Bool) async throws {
    try await follow(name) { try await body($0?.value) }
  }

  /// Calls `body` with a row and then with each different state of it, and with nil for its absence, until it returns false.
  private func follow(_ key: String, _ body: (Row?) async throws -> Bool) async throws {
    var hasReported = false
    var reported: Row?
    var hasState = false
    var events = table.watch(key, from: .snapshot).makeAsyncIterator()
    while true {
      let event: FileStore.ChangeEvent?
      do throws(FileStoreError) { event = try await events.next(isolation: #isolation) } catch {
        // The table has moved after the watch's snapshot was read, or before.
        guard error.problem?.code == "cursor-too-old" || error.problem?.code == "snapshot-too-old" else { throw error }
        try await Task.sleep(for: .milliseconds(50))
        events = table.watch(key, from: .snapshot).makeAsyncIterator()
        hasState = false
        continue
      }
      let row: Row?
      switch event {
      case nil: return
      case .row(let change)?: row = try change.after(as: Row.self)
      case .checkpoint? where !hasState: row = nil
      default: continue
      }
      hasState = true
      if hasReported, row == reported { continue }
      hasReported = true
      reported = row
      guard try await body(row) else { return }
    }
  }

  /// Enters the queue, and returns once this client holds the lock.
  private func acquire(
    in queue: LockQueue, under lease: FileStore.Lease, value: String
  ) async throws -> FileStore.FencingToken {
    let row = Row(lease: lease.id, value: value)
    let place = queue.key(of: lease.id)
    let leased = table.attaching(to: lease.id)
    do throws(FileStoreError) { try await leased.put(place, row) } catch {
      guard error.problem?.code == "table-not-found" else { throw error }
      try await createTable()
      try await leased.put(place, row)
    }
    while true {
      let predecessor = try await lastKey(from: queue.start, before: place)
      if predecessor == nil, let token = try await take(row, under: lease) { return token }
      do { try await follow(predecessor ?? name) { $0 != nil } } catch FileStoreError.unavailable {
        // The watch was interrupted before its first checkpoint. If the cluster is down, the next request reports that.
      }
    }
  }

  private func lastKey(from start: String, before end: String) async throws(FileStoreError) -> String? {
    let entries = table.store.table(table.name, of: Entry.self)
    var rows = entries.scan(from: start, before: end, descending: true, pageRows: 1).makeAsyncIterator()
    return try await rows.next(isolation: #isolation)?.name
  }

  /// Returns nil if another client holds the lock.
  private func take(_ row: Row, under lease: FileStore.Lease) async throws -> FileStore.FencingToken? {
    var condition = FileStore.Condition.absent
    while true {
      let epoch = lease.epoch
      let version: FileStore.Version
      do throws(FileStoreError) {
        version = try await table.attaching(to: lease.id).put(name, row, if: condition)
      } catch {
        guard case .conditionFailed = error else { throw error }
        // A rewrite of the table changes etags and forgets idempotency keys, so the obstacle can be this client's own row.
        guard let found = try await read(), found.row.lease == row.lease else { return nil }
        condition = .version(found.version)
        continue
      }
      // The etag belongs to this epoch only if the epoch has been the same before and after the write.
      try await lease.renew()
      guard let etag = UInt64(version.etag.dropFirst().dropLast()) else { throw FileStoreError.coding("invalid etag") }
      if lease.epoch == epoch { return FileStore.FencingToken(epoch: epoch, etag: etag) }
      condition = .version(version)
    }
  }

  /// Runs `body`. Cancels it and throws `LeaseLost` once the lock's row is gone or names another lease.
  private func hold<Value: Sendable>(
    under lease: FileStore.Lease, _ body: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    try await withThrowingTaskGroup(of: Value?.self) { group in
      group.addTask { .some(try await body()) }
      group.addTask {
        while (try? await Task.sleep(for: lease.timeToLive / 3)) != nil {
          guard await mayBeHeld(under: lease) else { throw FileStore.LeaseLost(id: lease.id) }
        }
        return .none
      }
      defer { group.cancelAll() }
      for try await case let result? in group { return result }
      throw CancellationError()
    }
  }

  /// A row that cannot be read is no sign of a loss.
  private func mayBeHeld(under lease: FileStore.Lease) async -> Bool {
    do { return try await read()?.row.lease == String(lease.id) } catch { return true }
  }

  private func read() async throws(FileStoreError) -> (row: Row, version: FileStore.Version)? {
    do { return try await table.get(name) } catch {
      guard error.problem?.code == "table-not-found" else { throw error }
      return nil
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
