// Atomic batches of writes.

extension FileStore.Table {
  /// One operation of a batch. Patching or deleting a missing row fails the batch.
  public enum Operation: Sendable {
    case put(any FileStoreKey, Row, if: FileStore.Condition? = nil)
    case patch(any FileStoreKey, FileStore.Changes, if: FileStore.Condition? = nil)
    case delete(any FileStoreKey, if: FileStore.Condition? = nil)
    /// Checks a condition without writing. Without a condition, it checks that the row exists.
    case check(any FileStoreKey, if: FileStore.Condition? = nil)

    var key: any FileStoreKey {
      switch self {
      case .put(let key, _, _), .patch(let key, _, _), .delete(let key, _), .check(let key, _): key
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
    guard !operations.isEmpty else { return [] }
    let body = try RowCoding.encode(["operations": operations.map(step)])
    var request = ClientRequest(.post, "/v1/batch", body: body)
    request.firstKey = operations[0].key
    let response = try await send("batch", request)
    guard let decoded = try? RowCoding.decode(BatchResults.self, response.body) else {
      throw .outcomeUnknown("the response could not be parsed")
    }
    return decoded.results.map { $0.etag.map(FileStore.Version.init) }
  }

  private func step(_ operation: Operation) -> [String: AnyValue] {
    switch operation {
    case .put(let key, let row, let condition): step("put", key, row, condition)
    case .patch(let key, let changes, let condition): step("patch", key, changes.mapValues(AnyValue.init), condition)
    case .delete(let key, let condition): step("delete", key, nil, condition)
    case .check(let key, let condition): step("check", key, nil, condition)
    }
  }

  private func step(
    _ kind: String, _ key: any FileStoreKey, _ row: (any Encodable & Sendable)?, _ condition: FileStore.Condition?
  ) -> [String: AnyValue] {
    var members: [String: any Encodable & Sendable] = ["op": kind, "table": name, "key": key.fileStoreKey.inBody]
    members["row"] = row
    switch condition {
    case .absent: members["if_none_match"] = true
    case .version(let version): members["if_match"] = version.etag
    case nil: break
    }
    return members.mapValues(AnyValue.init)
  }
}

private struct BatchResults: Decodable {
  struct Result: Decodable { var etag: String? }
  var results: [Result]
}
