import FSEncoding

// Writes whose rows or values the server determines.

extension FileStore {
  /// What an increment adds to each column: an integer, a `Double` or a ``FileStore/Decimal``.
  public typealias Amounts = [String: any Encodable & Sendable]

  /// The rows to delete. A bound is a whole key or its leading values.
  public enum RowRange: Sendable {
    /// From `start` (inclusive) to `end` (exclusive). At least one is required.
    case keys(from: (any FileStoreKey)? = nil, before: (any FileStoreKey)? = nil)
    /// The last value may be partial text or bytes. The prefix must not be empty.
    case prefix(any FileStoreKey)
    case all

    /// The parameters that are keys.
    var bounds: [(name: String, key: Key)] {
      switch self {
      case .keys(let start, let end):
        [("start_key", start), ("end_key", end)].compactMap { name, key in key.map { (name, $0.fileStoreKey) } }
      case .prefix(let key): [("prefix_key", key.fileStoreKey)]
      case .all: []
      }
    }
  }

  /// What a write has done.
  public struct WriteResult: Sendable {
    /// The version of the row. It is nil in a transaction, and after a deletion.
    public let version: Version?
    public let isCreated: Bool
    /// The number of rows that were deleted from a range, and whether the limit has left rows in it.
    public let deleted: Int
    public let hasMore: Bool
    /// A JSON object. It is empty unless the write is an increment or an insert.
    private let row: [UInt8]

    /// `deletion` is an object that may have the members `deleted` and `more`.
    init(status: Int, etag: String?, row: JSONPart?, deletion: JSONPart?) {
      version = etag.map(Version.init)
      isCreated = status == 201
      deleted = Int(clamping: deletion?["deleted"]?.unsigned ?? 0)
      hasMore = deletion?["more"]?.text.equals("true") ?? false
      self.row = row.map { Array($0.text) } ?? Array("{}".utf8)
    }

    /// Returns the new value of an incremented column, or a key column of an inserted row. Throws `coding` if the result has
    /// no such column, or it does not fit the type. The write has taken effect even then.
    public func value<Value: Decodable>(_ column: String, as type: Value.Type = Value.self) throws(FileStoreError)
      -> Value
    {
      guard let json = row.withUnsafeBytes({ JSONPart($0)[column].map { Array($0.text) } }) else {
        throw .coding("the result has no column \(column)")
      }
      return try RowCoding.decode(Value.self, json)
    }
  }
}

extension FileStore.Table {
  /// Adds amounts to numeric columns atomically. A null counts as zero. The result has the new values.
  ///
  ///     let hits: Int = try await pages.increment("/", by: ["hits": 1], create: true).value("hits")
  ///
  /// Fails with `type-mismatch` if a sum is out of range, and with `row-not-found` if there is no row and `create` is false.
  @discardableResult
  public func increment(
    _ key: some FileStoreKey, by amounts: FileStore.Amounts, create: Bool = false, if version: FileStore.Version? = nil
  ) async throws(FileStoreError) -> FileStore.WriteResult {
    let path = "/v1/tables/\(name.percentEncoded)/row/increment?key=\(key.fileStoreKey.inQuery)&create=\(create)"
    var request = ClientRequest(.post, path, body: try RowCoding.encode(amounts.mapValues { AnyValue(value: $0) }))
    request.firstKey = key
    return try await send("increment", request, if: version.map { .version($0) }).result(hasRow: true)
  }

  /// Inserts a row that may lack key columns. The result has the whole key.
  ///
  /// A key column that is omitted gets its default or identity. Without one, the last key column is generated if it is an
  /// `int64`, a `uuid` or a `text`.
  @discardableResult
  public func insert(_ row: Row) async throws(FileStoreError) -> FileStore.WriteResult {
    try await send("insert", ClientRequest(.post, rowsPath, body: RowCoding.encode(row))).result(hasRow: true)
  }

  /// Deletes the rows in a range atomically, or the first `limit` of them in key order. One attempt has to delete them all, so
  /// delete a large range in parts.
  @discardableResult
  public func deleteRange(_ range: FileStore.RowRange, limit: Int? = nil) async throws(FileStoreError)
    -> FileStore.WriteResult
  {
    var parameters = range.bounds.map { "\($0.name)=\($0.key.inQuery)" }
    if case .all = range { parameters.append("all=true") }
    if let limit { parameters.append("limit=\(limit)") }
    let request = ClientRequest(.delete, rowsPath + "?" + parameters.joined(separator: "&"))
    return try await send("deleteRange", request).result(hasRow: false)
  }
}

extension ClientResponse {
  fileprivate func result(hasRow: Bool) -> FileStore.WriteResult {
    body.withUnsafeBytes { text in
      FileStore.WriteResult(
        status: status, etag: etag, row: hasRow ? JSONPart(text) : nil, deletion: hasRow ? nil : JSONPart(text))
    }
  }
}
