// Scans in key order.

extension FileStore.Table {
  /// Scans the rows from `start` (inclusive) to `end` (exclusive), or those with a key `prefix`. The last value of a
  /// prefix may be partial text or bytes. `pageRows` is 1 to 10 000.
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

  /// One page of rows, consistent at one timestamp. A page may be short or empty even if more rows follow.
  public struct Page: Decodable, Sendable {
    public let rows: [Row]
    /// The cursor for the next page, usable by any client; nil at the end of the scan.
    public let cursor: String?
  }

  /// A sequence of rows that fetches each page on demand, so a slow reader holds one page and no server resources. Each
  /// page is a separate call with its own timeout and retries, so a scan survives node failures and leader changes. No
  /// key is returned twice. Pages are read at different timestamps unless the table is `at` a snapshot, or in a
  /// transaction above read committed.
  public struct Scan: AsyncSequence, Sendable {
    let table: FileStore.Table<Row>
    let path: String

    /// Returns the first page, or the page at `cursor`. Use it to manage pagination yourself.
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
