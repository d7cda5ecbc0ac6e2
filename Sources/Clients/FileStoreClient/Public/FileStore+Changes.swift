import FoundationEssentials

// Change feeds and bookmarks (Docs/API/Changes.md), and watches (Docs/API/Watches.md).

extension FileStore {
  /// Returns the changes of one table, or of all tables. The sequence for one table ends when that table is dropped.
  ///
  ///     for try await event in store.changes(of: "people", from: .snapshot) {
  ///       if case .row(let change) = event { print(try change.after(as: Person.self)) }
  ///     }
  ///
  /// A checkpoint can be resumed from for the nodes' `change-retention`, five minutes by default. For longer, use a
  /// bookmark.
  public func changes(of table: String? = nil, from start: ChangeStart = .default) -> ChangeFeed {
    var feed = ChangeFeed(self, start)
    feed.options.table = table
    return feed
  }

  /// Returns the changes after a bookmark. Call ``acknowledge(_:bookmark:)`` to release those that were processed.
  public func changes(bookmark: String, from start: ChangeStart = .default) -> ChangeFeed {
    var feed = ChangeFeed(self, start)
    feed.options.subscription = bookmark
    return feed
  }

  public enum ChangeStart: Sendable {
    /// After the bookmark's cursor or, without a bookmark, now.
    case `default`
    /// With the current rows, as changes with the operation `read`.
    case snapshot
    /// After a checkpoint's timestamp.
    case after(UInt64)
  }

  public enum ChangeEvent: Sendable {
    case row(RowChange)
    /// A table was created. A snapshot of all tables also reports each existing table in this way.
    case created(Schema)
    /// The columns or the name of a table of SQL have changed.
    case altered(Schema)
    case dropped(Schema)
    /// The feed has returned every change up to `timestamp`, and no later one. A copy that has applied them is consistent.
    case checkpoint(timestamp: UInt64, time: Date)
  }

  /// The net effect of one transaction or write on one row.
  public struct RowChange: Sendable {
    public enum Operation: String, Decodable, Sendable {
      case create = "c"
      case update = "u"
      case delete = "d"
      /// A row of the snapshot.
      case read = "r"
    }

    public let operation: Operation
    public let table: String
    /// The commit timestamp. All changes of a transaction have the same one.
    public let timestamp: UInt64
    /// The wall-clock time of the commit, up to about a second late.
    public let time: Date
    fileprivate let json: [UInt8]

    /// The row's version after the change, for conditional writes; nil after a delete.
    public var version: Version? { operation == .delete ? nil : Version(etag: String(timestamp)) }

    /// Decodes the row before an update or a delete. Throws `coding` if it does not fit the type.
    public func before<Row: Decodable>(as type: Row.Type = Row.self) throws(FileStoreError) -> Row? {
      try RowCoding.decode(Before<Row>.self, json).before
    }

    /// Decodes the row after any change but a delete. Throws `coding` if it does not fit the type.
    public func after<Row: Decodable>(as type: Row.Type = Row.self) throws(FileStoreError) -> Row? {
      try RowCoding.decode(After<Row>.self, json).after
    }

    private struct Before<Row: Decodable>: Decodable { var before: Row? }
    private struct After<Row: Decodable>: Decodable { var after: Row? }
  }

  /// A sequence of changes that continues through node failures, and returns each event once. The changes of one row are
  /// in order.
  ///
  /// It throws `unavailable` if no node serves it within the client's timeout, or if its node fails during the snapshot,
  /// and `rejected` with the code `cursor-too-old` if changes are no longer retained. Each iterator has a thread and a
  /// connection of its own, until it is deinitialized or its task is cancelled.
  public struct ChangeFeed: AsyncSequence, Sendable {
    private let configuration: ClientConfiguration
    fileprivate var options = ChangeStream.Options()

    fileprivate init(_ store: FileStore, _ start: ChangeStart) {
      configuration = store.configuration.clientConfiguration
      options.timeoutMilliseconds = store.configuration.timeout.clampedMilliseconds
      if case .after(let timestamp) = start { options.after = timestamp }
      if case .snapshot = start { options.startsWithSnapshot = true }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(ChangeThread(configuration, options)) }

    public final class AsyncIterator: AsyncIteratorProtocol {
      /// Nil after the end or an error.
      private var thread: ChangeThread?
      private var lines: ArraySlice<ChangeStream.Line> = []

      fileprivate init(_ thread: ChangeThread) { self.thread = thread }

      deinit { thread?.stop() }

      public func next(isolation actor: isolated (any Actor)?) async throws(FileStoreError) -> ChangeEvent? {
        if lines.isEmpty, let running = thread {
          let result = await running.next()
          if case .success(let found?) = result { lines = found[...] } else { thread.take()?.stop() }
          _ = try result.get()
        }
        guard let line = lines.popFirst() else { return nil }
        return try ChangeEvent(line)
      }
    }
  }

  // MARK: Bookmarks

  /// A named claim on changes, which are retained until they are acknowledged or exceed `change-retention-size`.
  public struct Bookmark: Equatable, Sendable {
    public let name: String
    /// Nil stands for all tables.
    public let table: String?
    /// The changes after this timestamp are retained.
    public let cursor: UInt64
  }

  /// Creates a bookmark that retains the changes from now on. Throws `subscription-exists`, also if an earlier attempt of this
  /// call has succeeded.
  @discardableResult
  public func createBookmark(_ name: String, table: String? = nil) async throws(FileStoreError) -> Bookmark {
    let request = ClientRequest(.post, Self.bookmarksPath, body: try RowCoding.encode(["name": name, "table": table]))
    return try RowCoding.decode(BookmarkJSON.self, await send("createBookmark", request).body).bookmark
  }

  public func bookmarks() async throws(FileStoreError) -> [Bookmark] {
    struct List: Decodable { var subscriptions: [BookmarkJSON] }
    let response = try await send("bookmarks", ClientRequest(.get, Self.bookmarksPath))
    return try RowCoding.decode(List.self, response.body).subscriptions.map(\.bookmark)
  }

  /// Moves a bookmark's cursor forward to a checkpoint's timestamp. Throws `subscription-not-found`.
  public func acknowledge(_ checkpoint: UInt64, bookmark: String) async throws(FileStoreError) {
    let body = try RowCoding.encode(["cursor": String(checkpoint)])
    let request = ClientRequest(.patch, Self.path(ofBookmark: bookmark), body: body, isSafeToRetry: true)
    _ = try await send("acknowledge", request)
  }

  /// Drops a bookmark and releases its changes. Throws `subscription-not-found`.
  public func dropBookmark(_ name: String) async throws(FileStoreError) {
    _ = try await send("dropBookmark", ClientRequest(.delete, Self.path(ofBookmark: name)))
  }

  /// The path of release 1.1, so that the client also works during an upgrade.
  private static var bookmarksPath: String { "/v1/subscriptions" }

  private static func path(ofBookmark name: String) -> String { bookmarksPath + "/" + name.percentEncoded }
}

extension FileStore.Table {
  /// Returns the changes of one row. A node serves many more watches than feeds, and with less delay.
  ///
  ///     for try await event in locks.watch("leader", from: .snapshot) {
  ///       if case .row(let change) = event, change.operation == .delete { break }
  ///     }
  ///
  /// A watch from the present starts with a checkpoint. An invalid key makes the sequence throw `invalid-key`.
  public func watch(_ key: some FileStoreKey, from start: FileStore.ChangeStart = .default) -> FileStore.ChangeFeed {
    watch(selection: ["key=" + key.fileStoreKey.inQuery], from: start)
  }

  /// Returns the changes of the rows that a scan with these bounds covers: from `start` (inclusive) to `end` (exclusive), or
  /// with a key `prefix`. Without bounds, it watches the whole table.
  public func watch(
    start: (any FileStoreKey)? = nil, end: (any FileStoreKey)? = nil, prefix: (any FileStoreKey)? = nil,
    from position: FileStore.ChangeStart = .default
  ) -> FileStore.ChangeFeed {
    var selection: [String] = []
    for (name, key) in [("start_key", start), ("end_key", end), ("prefix_key", prefix)] {
      if let key { selection.append("\(name)=\(key.fileStoreKey.inQuery)") }
    }
    return watch(selection: selection, from: position)
  }

  private func watch(selection: [String], from start: FileStore.ChangeStart) -> FileStore.ChangeFeed {
    var feed = store.changes(of: name, from: start)
    feed.options.selection = selection
    return feed
  }
}

private struct BookmarkJSON: Decodable {
  var name: String
  var table: String?
  var cursor: String

  var bookmark: FileStore.Bookmark { .init(name: name, table: table, cursor: UInt64(cursor) ?? 0) }
}

extension FileStore.ChangeEvent {
  fileprivate init(_ line: ChangeStream.Line) throws(FileStoreError) {
    struct Fields: Decodable {
      var op: FileStore.RowChange.Operation?
      var schema: String?
      var table: String?
      var time: Date
    }
    let fields = try RowCoding.decode(Fields.self, line.json)
    if line.isCheckpoint {
      self = .checkpoint(timestamp: line.timestamp, time: fields.time)
    } else if let operation = fields.op, let table = fields.table {
      self = .row(
        .init(operation: operation, table: table, timestamp: line.timestamp, time: fields.time, json: line.json))
    } else {
      let schema = try FileStore.Schema(describedIn: line.json)
      self = fields.schema == "drop" ? .dropped(schema) : fields.schema == "alter" ? .altered(schema) : .created(schema)
    }
  }
}
