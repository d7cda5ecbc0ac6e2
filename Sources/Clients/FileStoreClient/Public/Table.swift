import FSSchema

// Single-row operations by primary key.

extension FileStore {
  /// Identifies one version of a row. A version is never reused, even if the row is deleted and recreated.
  public struct Version: Hashable, Sendable {
    /// The etag, including its quotes.
    public let etag: String

    /// Creates a version from a quoted etag (as in a header) or an unquoted one (as in a body).
    public init(etag: String) { self.etag = etag.first == "\"" ? etag : "\"\(etag)\"" }
  }

  /// A precondition that the row must satisfy when the write is applied.
  public enum Condition: Equatable, Sendable {
    case absent
    case version(Version)
  }

  /// New values by column name. A nil value sets the column to null.
  public typealias Changes = [String: (any Encodable & Sendable)?]

  /// A table whose columns are the coding keys of `Row`. ``ColumnType`` lists their types. `Row` may omit the key
  /// columns.
  public struct Table<Row: Codable & Sendable>: Sendable {
    let store: FileStore
    public let name: String
    var timeout: Duration
    var snapshot: Snapshot?
    /// The transaction that the calls take part in, and the lock that its reads take.
    var session: TransactionSession?
    var lock: LockMode?
    /// Whether a write in the transaction also commits it. Its response is then empty.
    var commits = false
    /// The lease to which writes attach their rows.
    var lease: UInt64?

    /// Returns a copy of this handle that overrides the configured timeout for each call.
    public func withTimeout(_ timeout: Duration) -> Table {
      var table = self
      table.timeout = timeout
      return table
    }
  }
}

extension FileStore.Table {
  /// Returns a row and its version, or nil if the row does not exist. Pass `columns` to fetch only those columns.
  public func get(
    _ key: some FileStoreKey, columns: [String]? = nil
  ) async throws(FileStoreError) -> (row: Row, version: FileStore.Version)? {
    guard let found = try await find(key, columns: columns) else { return nil }
    guard let version = found.version else { throw .coding("the response has no etag") }
    return (found.row, version)
  }

  /// Creates or replaces a row. An omitted column gets its default, or null. Swift omits nil properties when encoding,
  /// so reading a null and putting it back stores the default. Use `patch` to preserve nulls.
  @discardableResult
  public func put(
    _ key: some FileStoreKey, _ row: Row, if condition: FileStore.Condition? = nil
  ) async throws(FileStoreError) -> FileStore.Version {
    try await sendPut(key, row, if: condition).writtenVersion()
  }

  /// Updates some columns of a row. Fails with `row-not-found` if the row does not exist.
  @discardableResult
  public func patch(
    _ key: some FileStoreKey, _ changes: FileStore.Changes, if condition: FileStore.Condition? = nil
  ) async throws(FileStoreError) -> FileStore.Version {
    try await sendPatch(key, changes, if: condition).writtenVersion()
  }

  /// Deletes a row. Returns false if it did not exist.
  @discardableResult
  public func delete(
    _ key: some FileStoreKey, if condition: FileStore.Condition? = nil
  ) async throws(FileStoreError) -> Bool {
    do { _ = try await send("delete", rowRequest(.delete, key), if: condition) } catch {
      guard error.problem?.code == "row-not-found" else { throw error }
      return false
    }
    return true
  }

  // MARK: requests

  /// Like `get`, but also returns a row without a version, which a transaction's own write is.
  func find(
    _ key: some FileStoreKey, columns: [String]?
  ) async throws(FileStoreError) -> (row: Row, version: FileStore.Version?)? {
    var request = rowRequest(.get, key)
    if let columns {
      request.path += (request.path.utf8.contains(UInt8(ascii: "?")) ? "&" : "?") + "columns=" + Self.list(columns)
    }
    do throws(FileStoreError) {
      let response = try await send("get", request)
      return (try RowCoding.decode(Row.self, response.body), response.etag.map(FileStore.Version.init))
    } catch {
      guard error.problem?.code == "row-not-found" else { throw error }
      return nil
    }
  }

  func sendPut(
    _ key: some FileStoreKey, _ row: Row, if condition: FileStore.Condition?
  ) async throws(FileStoreError) -> ClientResponse {
    let request = rowRequest(.put, key, body: try RowCoding.encode(row))
    return try await send("put", request, if: condition)
  }

  func sendPatch(
    _ key: some FileStoreKey, _ changes: FileStore.Changes, if condition: FileStore.Condition?
  ) async throws(FileStoreError) -> ClientResponse {
    let request = rowRequest(.patch, key, body: try RowCoding.encode(changes.mapValues(AnyValue.init)))
    return try await send("patch", request, if: condition)
  }

  var rowsPath: String { "/v1/tables/\(name.percentEncoded)/rows" }
  static func list(_ columns: [String]) -> String { columns.map(\.percentEncoded).joined(separator: ",") }

  private func rowRequest(_ method: ClientRequest.Method, _ key: some FileStoreKey, body: [UInt8] = []) -> ClientRequest
  {
    let key = key.fileStoreKey
    let target = URLText.rowTarget(table: name, pathKey: Array(key.inPath.utf8))
    var request = ClientRequest(method, String(decoding: target, as: UTF8.self), body: body)
    if target.contains(UInt8(ascii: "?")) { request.firstKey = key }
    return request
  }

  func send(
    _ operation: String, _ request: ClientRequest, if condition: FileStore.Condition? = nil
  ) async throws(FileStoreError) -> ClientResponse {
    var request = request
    request.table = name
    request.usesIdempotencyKey = !request.isRead && session == nil
    switch condition {
    case .absent: request.headers = [Header("if-none-match", "*")]
    case .version(let version):
      guard version.etag.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else {
        throw .coding("the version is not a valid etag")
      }
      request.headers = [Header("if-match", version.etag)]
    case nil: break
    }
    if let snapshot { request.headers.append(Header("fs-read", "snapshot=\(snapshot.number)")) }
    if let lock { request.headers.append(Header("fs-lock", lock.rawValue)) }
    if let lease, ["put", "patch", "increment", "insert", "batch"].contains(operation) {
      request.headers.append(Header("fs-lease", "\(lease)"))
    }
    if let session, commits {
      try await session.executeLast(operation, request, timeout: timeout)
      return ClientResponse(status: 204)
    }
    if let session { return try await session.execute(operation, request, timeout: timeout) }
    return try await store.send(operation, request, timeout: timeout)
  }
}

extension ClientResponse {
  fileprivate func writtenVersion() throws(FileStoreError) -> FileStore.Version {
    guard let etag else { throw .outcomeUnknown("the response has no etag") }
    return FileStore.Version(etag: etag)
  }
}
