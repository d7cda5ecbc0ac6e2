import FSEncoding

// Atomic batches of writes.

extension FileStore.Table {
  /// One operation of a batch. Patching or deleting a missing row fails the batch.
  public enum Operation: Sendable {
    case put(any FileStoreKey, Row, if: FileStore.Condition? = nil)
    case patch(any FileStoreKey, FileStore.Changes, if: FileStore.Condition? = nil)
    case delete(any FileStoreKey, if: FileStore.Condition? = nil)
    /// Checks a condition without writing. Without a condition, it checks that the row exists.
    case check(any FileStoreKey, if: FileStore.Condition? = nil)
    case increment(any FileStoreKey, by: FileStore.Amounts, create: Bool = false, if: FileStore.Version? = nil)
    case insert(Row)
    case deleteRange(FileStore.RowRange, limit: Int? = nil)

    /// Nil if the operation names no row.
    var key: (any FileStoreKey)? {
      switch self {
      case .put(let key, _, _), .patch(let key, _, _), .delete(let key, _), .check(let key, _),
        .increment(let key, _, _, _):
        key
      case .insert, .deleteRange: nil
      }
    }
  }

  /// Applies up to 10 000 operations atomically. Each operation sees the effects of the earlier ones. On failure, the
  /// problem's `operation` identifies the cause. A batch that spans shards needs a two-phase commit, which
  /// `batchByShard` avoids.
  ///
  /// - Returns: The row's version for each operation that reports one, which includes every put and patch.
  @discardableResult
  public func batch(_ operations: [Operation]) async throws(FileStoreError) -> [FileStore.Version?] {
    try await batchWithResults(operations).map { $0.version }
  }

  /// Like `batch`, but returns the result of each operation, with its new values or its generated key.
  public func batchWithResults(_ operations: [Operation]) async throws(FileStoreError) -> [FileStore.WriteResult] {
    guard !operations.isEmpty else { return [] }
    let results: [FileStore.WriteResult]? = try await sendBatch(operations).body.withUnsafeBytes { text in
      JSONPart(text)["results"]?.elements.map { one in
        FileStore.WriteResult(
          status: Int(clamping: one["status"]?.unsigned ?? 0), etag: one["etag"]?.string, row: one["row"], deletion: one
        )
      }
    }
    guard let results else { throw .outcomeUnknown("the response could not be parsed") }
    return results
  }

  /// There must be an operation.
  func sendBatch(_ operations: [Operation]) async throws(FileStoreError) -> ClientResponse {
    let body = try RowCoding.encode(["operations": operations.map(step)])
    var request = ClientRequest(.post, "/v1/batch", body: body)
    request.firstKey = operations[0].key
    return try await send("batch", request)
  }

  private func step(_ operation: Operation) -> [String: AnyValue] {
    switch operation {
    case .put(let key, let row, let condition): step("put", key, row, condition)
    case .patch(let key, let changes, let condition): step("patch", key, changes.mapValues(AnyValue.init), condition)
    case .delete(let key, let condition): step("delete", key, nil, condition)
    case .check(let key, let condition): step("check", key, nil, condition)
    case .increment(let key, let amounts, let create, let version):
      step("increment", key, nil, version.map { .version($0) }).merging(
        ["by": AnyValue(value: amounts.mapValues { AnyValue(value: $0) }), "create": AnyValue(value: create)]) { $1 }
    case .insert(let row): step("insert", nil, row, nil)
    case .deleteRange(let range, let limit): deletion(of: range, limit: limit)
    }
  }

  private func deletion(of range: FileStore.RowRange, limit: Int?) -> [String: AnyValue] {
    var members = step("delete_range", nil, nil, nil)
    for (name, key) in range.bounds { members[name] = key.inBody }
    if case .all = range { members["all"] = AnyValue(value: true) }
    if let limit { members["limit"] = AnyValue(value: limit) }
    return members
  }

  private func step(
    _ kind: String, _ key: (any FileStoreKey)?, _ row: (any Encodable & Sendable)?, _ condition: FileStore.Condition?
  ) -> [String: AnyValue] {
    var members: [String: any Encodable & Sendable] = ["op": kind, "table": name]
    members["key"] = key?.fileStoreKey.inBody
    members["row"] = row
    switch condition {
    case .absent: members["if_none_match"] = true
    case .version(let version): members["if_match"] = version.etag
    case nil: break
    }
    return members.mapValues(AnyValue.init)
  }
}
