// Reads of the past, of all shards and tables at one moment.

extension FileStore {
  /// A moment of the whole cluster.
  public struct Snapshot: Hashable, Sendable {
    /// For another process to read the same one.
    public let number: UInt64

    public init(number: UInt64) { self.number = number }
  }

  /// Keeps all tables as they are now, for ``Table/at(_:)``, for whole seconds up to a week. Writes go on, and keep what they replace until then: so
  /// release it when it is read. Refused with `too-large` while 64 are kept. After `outcomeUnknown` one may be kept until its time is over.
  public func keepSnapshot(for time: Duration = .seconds(3600)) async throws(FileStoreError) -> Snapshot {
    struct Kept: Decodable { var snapshot: String }
    let body = try RowCoding.encode(["keep": "\(time.components.seconds)s"])
    let response = try await send("keepSnapshot", ClientRequest(.post, "/v1/snapshots", body: body))
    guard let number = UInt64(try RowCoding.decode(Kept.self, response.body).snapshot) else {
      throw .outcomeUnknown("the answer is not understood")
    }
    return Snapshot(number: number)
  }

  /// Makes a pinned snapshot expire after `time` (whole seconds, up to a week), counted from now. A long reader pins a snapshot
  /// for a short time and renews it, so that a crash does not leave it pinned. Throws `not-found` if it has already expired.
  public func renew(_ snapshot: Snapshot, for time: Duration) async throws(FileStoreError) {
    let body = try RowCoding.encode(["keep": "\(time.components.seconds)s"])
    let request = ClientRequest(.patch, "/v1/snapshots/\(snapshot.number)", body: body, mayRepeat: true)
    _ = try await send("renewSnapshot", request)
  }

  /// Does nothing when it is not kept any more.
  public func release(_ snapshot: Snapshot) async throws(FileStoreError) {
    let request = ClientRequest(.delete, "/v1/snapshots/\(snapshot.number)", mayRepeat: true)
    do { _ = try await send("releaseSnapshot", request) } catch {
      guard error.problem?.code == "not-found" else { throw error }
    }
  }
}

extension FileStore.Table {
  /// The same table as it was: `get`, `lookup` and all pages of a `scan` show that one moment, in all shards. They are refused with
  /// `snapshot-too-old` when it is not kept any more; writes are refused with `invalid-argument`.
  public func at(_ snapshot: FileStore.Snapshot) -> Self {
    Self(store: store, name: name, timeout: timeout, snapshot: snapshot)
  }
}
