import Synchronization

// Leases (Docs/API/Leases.md).

extension FileStore {
  /// A lease that this client has been granted. When it ends, the cluster deletes the rows that are attached to it.
  public final class Lease: Sendable {
    /// Another client of the same role can attach rows with this ID.
    public let id: UInt64
    public let timeToLive: Duration
    private let store: FileStore
    private let known: Mutex<(until: ContinuousClock.Instant, epoch: UInt64)>

    /// The lease lasts at least until this time, unless it is revoked.
    public var validUntil: ContinuousClock.Instant { known.withLock { $0.until } }
    /// The first part of a fencing token, as of the last renewal.
    var epoch: UInt64 { known.withLock { $0.epoch } }

    fileprivate init(_ granted: LeaseJSON, sentAt: ContinuousClock.Instant, _ store: FileStore) throws(FileStoreError) {
      guard let id = UInt64(granted.id) else { throw .outcomeUnknown("the response could not be parsed") }
      self.id = id
      self.store = store
      timeToLive = .milliseconds(granted.milliseconds)
      known = Mutex((sentAt + .milliseconds(granted.milliseconds), granted.epoch))
    }

    /// Makes the lease last for its whole time from now. Throws `lease-not-found` if it has ended.
    public func renew(timeout: Duration? = nil) async throws(FileStoreError) {
      let sentAt = ContinuousClock.now
      let request = ClientRequest(.post, "/v1/leases/\(id)/renew", isSafeToRetry: true)
      let renewed = try RowCoding.decode(LeaseJSON.self, await store.send("renewLease", request, timeout: timeout).body)
      known.withLock { $0 = (max($0.until, sentAt + timeToLive), max($0.epoch, renewed.epoch)) }
    }

    /// Ends the lease, and returns once its rows are deleted. Does nothing if that has already happened.
    public func revoke(timeout: Duration? = nil) async throws(FileStoreError) {
      let request = ClientRequest(.delete, "/v1/leases/\(id)", isSafeToRetry: true)
      do { _ = try await store.send("revokeLease", request, timeout: timeout) } catch {
        guard error.problem?.code == "lease-not-found" else { throw error }
      }
    }

    /// Renews the lease after each third of its time. Returns when it may have ended, or the task is cancelled.
    fileprivate func keepAlive() async {
      var next = validUntil - timeToLive * 2 / 3
      while (try? await Task.sleep(until: min(next, validUntil))) != nil, ContinuousClock.now < validUntil {
        do throws(FileStoreError) {
          // A node that hangs must leave time for another one.
          try await renew(timeout: timeToLive / 5)
          next = validUntil - timeToLive * 2 / 3
        } catch {
          guard error.problem?.code != "lease-not-found", error != .closed else { return }
          next = .now + .milliseconds(50)
        }
      }
    }

    /// Returns when no renewal has succeeded for the lease's whole time, even if one is still in progress.
    fileprivate func waitForLapse() async {
      while ContinuousClock.now < validUntil, (try? await Task.sleep(until: validUntil)) != nil {}
    }
  }

  /// Thrown if a lease has ended, or could not be renewed in time, while its work was running. A lock also throws it if its row is gone.
  public struct LeaseLost: Error, Equatable, Sendable {
    public let id: UInt64
  }

  /// Grants a lease for 1 second to a week. The caller renews it. Fails with `too-large` if there are too many leases.
  public func grantLease(for timeToLive: Duration) async throws(FileStoreError) -> Lease {
    let sentAt = ContinuousClock.now
    let body = try RowCoding.encode(["ttl": "\(timeToLive.clampedMilliseconds)ms"])
    // If an attempt's response is lost, its lease expires unused.
    let request = ClientRequest(.post, "/v1/leases", body: body, isSafeToRetry: true)
    return try Lease(RowCoding.decode(LeaseJSON.self, await send("grantLease", request).body), sentAt: sentAt, self)
  }

  /// Runs `body` with a new lease, renews the lease meanwhile, and revokes it afterwards.
  ///
  ///     try await store.withLease(for: .seconds(10)) { lease in
  ///       try await workers.attaching(to: lease.id).put(name, Worker(address: address))
  ///       try await serve()
  ///     }
  ///
  /// If the lease is lost, `body` is cancelled, and the call throws ``LeaseLost`` once it has returned.
  public func withLease<Value: Sendable>(
    for timeToLive: Duration, _ body: @escaping @Sendable (Lease) async throws -> Value
  ) async throws -> Value {
    let lease = try await grantLease(for: timeToLive)
    let result: Result<Value, any Error> = await withTaskGroup(of: Result<Value, any Error>?.self) { group in
      group.addTask { do { return .success(try await body(lease)) } catch { return .failure(error) } }
      for watch in [lease.keepAlive, lease.waitForLapse] {
        group.addTask {
          await watch()
          return Task.isCancelled ? nil : .failure(LeaseLost(id: lease.id))
        }
      }
      defer { group.cancelAll() }
      for await case let first? in group { return first }
      return .failure(CancellationError())
    }
    // A cancelled task must revoke too. If the revocation fails, the lease expires.
    await Task { try? await lease.revoke(timeout: min(timeToLive, configuration.timeout)) }.value
    return try result.get()
  }
}

extension FileStore.Table {
  /// Returns a copy of this handle whose puts, patches and batches attach their rows to a lease. They fail with
  /// `lease-not-found` once it has ended. Any other write of a row detaches it.
  public func attaching(to lease: UInt64) -> Self {
    var table = self
    table.lease = lease
    return table
  }
}

extension FileStore.TransactionTable {
  /// See ``FileStore/Table/attaching(to:)``.
  public func attaching(to lease: UInt64) -> Self { Self(base: base.attaching(to: lease)) }
}

private struct LeaseJSON: Decodable {
  var id: String
  var milliseconds: Int64
  var epoch: UInt64

  private enum CodingKeys: String, CodingKey {
    case id, epoch
    case milliseconds = "ttl_ms"
  }
}
