// The row calls of a transaction.

extension FileStore {
  /// A table within a transaction. Its calls work like those of ``FileStore/Table``, with these differences:
  ///
  /// - Reads see the transaction's own writes, and can lock their rows. Writes always lock theirs.
  /// - A call waits for another transaction's lock until its timeout.
  /// - A written row has no version before the commit.
  /// - A write with `commit` is the transaction's last call. If it succeeds, the transaction has committed, which saves a
  ///   request. Like a commit, it can throw `outcomeUnknown`.
  /// - No other call throws `outcomeUnknown`. If the response to a write is lost, the whole transaction is rolled back.
  public struct TransactionTable<Row: Codable & Sendable>: Sendable {
    let base: FileStore.Table<Row>

    public var name: String { base.name }

    /// Returns a copy of this handle that overrides the configured timeout for each call.
    public func withTimeout(_ timeout: Duration) -> Self { Self(base: base.withTimeout(timeout)) }
  }
}

extension FileStore.TransactionTable {
  /// Returns a row, or nil if it does not exist. The version is nil if this transaction has written the row. `lock` also
  /// locks the key of a missing row.
  public func get(
    _ key: some FileStoreKey, columns: [String]? = nil, lock: FileStore.LockMode? = nil
  ) async throws(FileStoreError) -> (row: Row, version: FileStore.Version?)? {
    try await locking(lock).find(key, columns: columns)
  }

  /// Returns up to 10 000 rows in the order of `keys`, with nil for each missing row.
  public func lookup(
    _ keys: [some FileStoreKey], columns: [String]? = nil, lock: FileStore.LockMode? = nil
  ) async throws(FileStoreError) -> [Row?] {
    guard !keys.isEmpty else { return [] }
    return try await locking(lock).lookup(keys, columns: columns)
  }

  /// Scans rows as `Table.scan` does. `lock` locks the rows of each page that is fetched, but not the gaps between them.
  public func scan(
    from start: (any FileStoreKey)? = nil, before end: (any FileStoreKey)? = nil, prefix: (any FileStoreKey)? = nil,
    descending: Bool = false, columns: [String]? = nil, pageRows: Int = 1000, lock: FileStore.LockMode? = nil
  ) -> FileStore.Table<Row>.Scan {
    locking(lock).scan(
      from: start, before: end, prefix: prefix, descending: descending, columns: columns, pageRows: pageRows)
  }

  /// Creates or replaces a row.
  public func put(
    _ key: some FileStoreKey, _ row: Row, if condition: FileStore.Condition? = nil, commit: Bool = false
  ) async throws(FileStoreError) {
    _ = try await committing(commit).sendPut(key, row, if: condition)
  }

  /// Updates some columns of a row. Fails with `row-not-found` if the row does not exist.
  public func patch(
    _ key: some FileStoreKey, _ changes: FileStore.Changes, if condition: FileStore.Condition? = nil,
    commit: Bool = false
  ) async throws(FileStoreError) {
    _ = try await committing(commit).sendPatch(key, changes, if: condition)
  }

  /// Deletes a row. Returns false if it did not exist, and `commit` then has no effect.
  @discardableResult
  public func delete(
    _ key: some FileStoreKey, if condition: FileStore.Condition? = nil, commit: Bool = false
  ) async throws(FileStoreError) -> Bool {
    try await committing(commit).delete(key, if: condition)
  }

  /// Applies up to 10 000 operations with one request. If one fails, none is applied, and the transaction can continue.
  public func batch(_ operations: [FileStore.Table<Row>.Operation], commit: Bool = false) async throws(FileStoreError) {
    if !operations.isEmpty { _ = try await committing(commit).sendBatch(operations) }
  }

  /// Like `batch`, and returns the result of each operation.
  public func batchWithResults(_ operations: [FileStore.Table<Row>.Operation]) async throws(FileStoreError)
    -> [FileStore.WriteResult]
  {
    try await base.batchWithResults(operations)
  }

  /// See ``FileStore/Table/increment(_:by:create:if:)``.
  @discardableResult
  public func increment(
    _ key: some FileStoreKey, by amounts: FileStore.Amounts, create: Bool = false, if version: FileStore.Version? = nil
  ) async throws(FileStoreError) -> FileStore.WriteResult {
    try await base.increment(key, by: amounts, create: create, if: version)
  }

  /// See ``FileStore/Table/insert(_:)``.
  @discardableResult
  public func insert(_ row: Row) async throws(FileStoreError) -> FileStore.WriteResult { try await base.insert(row) }

  /// See ``FileStore/Table/deleteRange(_:limit:)``.
  @discardableResult
  public func deleteRange(_ range: FileStore.RowRange, limit: Int? = nil) async throws(FileStoreError)
    -> FileStore.WriteResult
  {
    try await base.deleteRange(range, limit: limit)
  }

  private func committing(_ commits: Bool) -> FileStore.Table<Row> {
    var table = base
    table.commits = commits
    return table
  }

  private func locking(_ mode: FileStore.LockMode?) -> FileStore.Table<Row> {
    var table = base
    table.lock = mode
    return table
  }
}
