import Tables

// Rows, one at a time and by their keys.

extension FileStore {
  /// One state of one row. It never comes again, not even when the row is deleted and made anew.
  public struct Version: Hashable, Sendable {
    /// With its quotes, as HTTP has it.
    public let etag: String

    /// With quotes, as in a header, or without, as in a body.
    public init(etag: String) { self.etag = etag.first == "\"" ? etag : "\"\(etag)\"" }
  }

  /// What a write asks of the row, at the moment at which it takes effect.
  public enum Condition: Equatable, Sendable {
    case absent
    case version(Version)
  }

  /// New values by the names of their columns; nil is null.
  public typealias Changes = [String: (any Encodable & Sendable)?]

  /// A table whose columns are the coding keys of `Row` (``ColumnType`` has their types). `Row` may leave the key columns out.
  public struct Table<Row: Codable & Sendable>: Sendable {
    let store: FileStore
    public let name: String
    let timeout: Duration
    var snapshot: Snapshot?

    /// The same table, with another timeout for each call than the configuration's.
    public func withTimeout(_ timeout: Duration) -> Table {
      Table(store: store, name: name, timeout: timeout, snapshot: snapshot)
    }
  }
}

extension FileStore.Table {
  /// Nil when there is no such row. `columns`: only these are fetched.
  public func get(
    _ key: some FileStoreKey, columns: [String]? = nil
  ) async throws(FileStoreError) -> (row: Row, version: FileStore.Version)? {
    var request = rowRequest(.get, key)
    if let columns {
      request.path += (request.path.utf8.contains(UInt8(ascii: "?")) ? "&" : "?") + "columns=" + Self.list(columns)
    }
    do throws(FileStoreError) {
      let response = try await send("get", request)
      guard let etag = response.etag else { throw .coding("the answer has no etag") }
      return (try RowCoding.decode(Row.self, response.body), FileStore.Version(etag: etag))
    } catch {
      guard error.problem?.code == "row-not-found" else { throw error }
      return nil
    }
  }

  /// Creates or replaces a row. A column that is not encoded, as Swift does with nil, takes its default, or null: so a null that was
  /// read and is put back becomes the default. `patch` keeps it.
  @discardableResult
  public func put(
    _ key: some FileStoreKey, _ row: Row, if condition: FileStore.Condition? = nil
  ) async throws(FileStoreError) -> FileStore.Version {
    let request = rowRequest(.put, key, body: try RowCoding.encode(row))
    return try await send("put", request, if: condition).writtenVersion()
  }

  /// Changes some columns of a row. Refused with `row-not-found` when there is none.
  @discardableResult
  public func patch(
    _ key: some FileStoreKey, _ changes: FileStore.Changes, if condition: FileStore.Condition? = nil
  ) async throws(FileStoreError) -> FileStore.Version {
    let request = rowRequest(.patch, key, body: try RowCoding.encode(changes.mapValues(AnyValue.init)))
    return try await send("patch", request, if: condition).writtenVersion()
  }

  /// False when there was no such row.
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
    request.takesEffectOnce = !request.isRead
    switch condition {
    case .absent: request.headers = [Header("if-none-match", "*")]
    case .version(let version):
      guard version.etag.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else { throw .coding("the version is no etag") }
      request.headers = [Header("if-match", version.etag)]
    case nil: break
    }
    if let snapshot { request.headers.append(Header("fs-read", "snapshot=\(snapshot.number)")) }
    return try await store.send(operation, request, timeout: timeout)
  }
}

extension ClientResponse {
  fileprivate func writtenVersion() throws(FileStoreError) -> FileStore.Version {
    guard let etag else { throw .outcomeUnknown("the answer has no etag") }
    return FileStore.Version(etag: etag)
  }
}
