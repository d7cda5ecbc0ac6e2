// Rows in the order of their keys.

extension FileStore.Table {
  /// The rows from `start` and before `end`, or with a `prefix`, whose last value may be the beginning of a text or of bytes.
  /// `pageRows` is 1 to 10 000.
  public func scan(
    from start: (any FileStoreKey)? = nil, before end: (any FileStoreKey)? = nil, prefix: (any FileStoreKey)? = nil,
    descending: Bool = false, columns: [String]? = nil, pageRows: Int = 1000
  ) -> Scan {
    var path = "\(rowsPath)?limit=\(pageRows)"
    for (name, key) in [("start_key", start), ("end_key", end), ("prefix_key", prefix)] {
      if let key { path += "&\(name)=\(key.fileStoreKey.inQuery)" }
    }
    if descending { path += "&order=desc" }
    if let columns { path += "&columns=" + Self.list(columns) }
    return Scan(table: self, path: path)
  }

  /// Rows as they were at one moment. There may be few, or none, and yet more behind them.
  public struct Page: Decodable, Sendable {
    public let rows: [Row]
    /// Where the scan goes on, for any client; nil at its end.
    public let cursor: String?
  }

  /// A page is fetched when the one before is used up: a slow reader holds one page, and nothing of a node's. Each page is a call with
  /// its own timeout and repeats, so a scan outlives nodes and leaders. No key comes twice; different pages show different moments,
  /// unless the table is `at` a snapshot.
  public struct Scan: AsyncSequence, Sendable {
    let table: FileStore.Table<Row>
    let path: String

    /// The first page, or the one at the cursor of another: for who keeps its place itself.
    public func page(at cursor: String? = nil) async throws(FileStoreError) -> Page {
      let request = ClientRequest(.get, path + (cursor.map { "&cursor=" + $0.percentEncoded } ?? ""))
      return try RowCoding.decode(Page.self, await table.send("scan", request).body)
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(scan: self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
      let scan: Scan
      var rows: ArraySlice<Row> = []
      var cursor: String?
      var hasMore = true

      public mutating func next(isolation actor: isolated (any Actor)?) async throws(FileStoreError) -> Row? {
        while rows.isEmpty, hasMore {
          hasMore = false  // an error ends the sequence
          let page = try await scan.page(at: cursor)
          (rows, cursor, hasMore) = (page.rows[...], page.cursor, page.cursor != nil)
        }
        return rows.popFirst()
      }
    }
  }
}
