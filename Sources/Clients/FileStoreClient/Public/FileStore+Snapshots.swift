// Snapshot reads, which see all shards and tables at one timestamp.

extension FileStore {
  /// A consistent snapshot of the whole cluster.
  public struct Snapshot: Hashable, Sendable {
    /// The snapshot's timestamp. Another process can use it to read the same snapshot.
    public let number: UInt64

    public init(number: UInt64) { self.number = number }
  }

  /// Pins the current state of all tables for use with ``Table/at(_:)``. `time` is in whole seconds, up to a week.
  /// Writes continue, but the versions they replace are retained, so release the snapshot when you are done. Fails with
  /// `too-large` if 64 snapshots are already pinned. After `outcomeUnknown`, a snapshot may remain pinned until it
  /// expires.
  public func pinSnapshot(for time: Duration = .seconds(3600)) async throws(FileStoreError) -> Snapshot {
    struct Pinned: Decodable { var snapshot: String }
    let body = try RowCoding.encode(["keep": "\(time.components.seconds)s"])
    let response = try await send("pinSnapshot", ClientRequest(.post, "/v1/snapshots", body: body))
    guard let number = UInt64(try RowCoding.decode(Pinned.self, response.body).snapshot) else {
      throw .outcomeUnknown("the response could not be parsed")
    }
    return Snapshot(number: number)
  }

  /// Makes a pinned snapshot expire after `time` (whole seconds, up to a week), counted from now. A long reader pins a
  /// snapshot for a short time and renews it, so that a crash does not leave it pinned. Throws `not-found` if it has
  /// already expired.
  public func renew(_ snapshot: Snapshot, for time: Duration) async throws(FileStoreError) {
    let body = try RowCoding.encode(["keep": "\(time.components.seconds)s"])
    let request = ClientRequest(.patch, "/v1/snapshots/\(snapshot.number)", body: body, isSafeToRetry: true)
    _ = try await send("renewSnapshot", request)
  }

  /// Releases a pinned snapshot. Does nothing if it is no longer pinned.
  public func release(_ snapshot: Snapshot) async throws(FileStoreError) {
    let request = ClientRequest(.delete, "/v1/snapshots/\(snapshot.number)", isSafeToRetry: true)
    do { _ = try await send("releaseSnapshot", request) } catch {
      guard error.problem?.code == "not-found" else { throw error }
    }
  }
}

extension FileStore.Table {
  /// Returns a view of the table at a snapshot. `get`, `lookup` and every page of a `scan` read at that timestamp in
  /// all shards. They fail with `snapshot-too-old` if its versions are no longer retained. Writes fail with
  /// `invalid-argument`.
  public func at(_ snapshot: FileStore.Snapshot) -> Self {
    Self(store: store, name: name, timeout: timeout, snapshot: snapshot)
  }
}
